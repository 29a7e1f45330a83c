//! A group consumer as librdkafka's application sees it: one event at a time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::marker::PhantomData;
use std::sync::Arc;

use application::client::Client;
use broker::defects::DefectSet;
use broker::ids::{LeaderEpoch, NO_EPOCH, TopicPartition};
use broker::io::{Address, Input};
use broker::log::{Batch, Record, readable_batches};
use broker::time::Instant;
use broker::timing::ProcessTiming;
use engine::client::{ConsumerConfig, GroupConsumer, GroupMember, GroupMetadata, Polled};
use engine::world::Outputs;
use plan::history::HistoryEvent;
use scenarios::catalogue::Section;
use scenarios::model::ClientLibrary;

use super::config::invalid;
use super::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use super::message::{BorrowedMessage, Header, OwnedHeaders, OwnedMessage};
use super::{ClientConfig, Message, Offset, Timestamp, TopicPartitionList};

/// The most records that are decoded ahead of the application.
const DECODED_RECORDS: usize = 500;

/// The offset of the next record, and the leader epoch of the one before it.
pub(crate) type Position = (i64, LeaderEpoch);

/// What a poll gives to the application.
pub(crate) enum Event {
    /// These partitions are about to be revoked; [`Member::release`] must follow.
    Revoke(Vec<TopicPartition>),
    /// These partitions are about to be assigned; the caller adds them to [`Member::assigned`].
    Assign(Vec<TopicPartition>),
    Commit(KafkaResult<()>, TopicPartitionList),
    Received(KafkaResult<BorrowedMessage<'static>>),
}

/// The state of a `StreamConsumer`.
pub(crate) struct Member {
    pub identity: GroupMember,
    config: ConsumerConfig,
    bootstrap: Vec<Address>,
    seed: u64,
    timing: ProcessTiming,
    /// `enable.auto.offset.store`.
    pub stores_deliveries: bool,
    /// The consumer, from the subscription until a fatal error.
    group: Option<GroupConsumer>,
    /// The partitions that the application has been given.
    pub assigned: BTreeSet<TopicPartition>,
    /// Whether the partitions that are being revoked may already belong to other members.
    pub is_lost: bool,
    has_new_assignment: bool,
    paused: BTreeSet<TopicPartition>,
    records: VecDeque<BorrowedMessage<'static>>,
    events: VecDeque<Event>,
    /// The offset after the last delivered record of each partition.
    pub positions: BTreeMap<TopicPartition, i64>,
    pub stored: BTreeMap<TopicPartition, Position>,
    /// When the application got the record that it is processing.
    delivered_at: Option<Instant>,
    /// The error of the first commit that has failed since [`Member::commit`].
    commit_error: Option<Code>,
}

impl Member {
    pub fn new(config: &ClientConfig, name: &str, seed: u64) -> KafkaResult<Member> {
        let (given, bootstrap) = config.translate(Section::Consumer)?;
        let no_group = || KafkaError::ClientCreation("a simulated consumer needs a group.id".to_owned());
        let identity = GroupMember {
            client_id: name.to_owned(),
            group: given.get("group.id").ok_or_else(no_group)?.as_str().into(),
            instance_id: given.get("group.instance.id").map(|id| id.as_str().into()),
            topics: Vec::new(),
            pattern: None,
            library: ClientLibrary::Librdkafka,
            may_outlive_offsets: false,
            defects: DefectSet::none(),
        };
        let mut config =
            ConsumerConfig::from_map(&identity.library.member_config(&given)).map_err(invalid)?;
        Ok(Member {
            // The consumer's own position is ahead of the application, so it commits only stored offsets.
            stores_deliveries: std::mem::take(&mut config.auto_offset_store),
            identity,
            config,
            bootstrap,
            seed,
            timing: ProcessTiming::REGULAR,
            group: None,
            assigned: BTreeSet::new(),
            is_lost: false,
            has_new_assignment: false,
            paused: BTreeSet::new(),
            records: VecDeque::new(),
            events: VecDeque::new(),
            positions: BTreeMap::new(),
            stored: BTreeMap::new(),
            delivered_at: None,
            commit_error: None,
        })
    }

    pub fn subscribe(&mut self, topics: &[&str], now: Instant, out: &mut Outputs) -> KafkaResult<()> {
        let problem = match topics {
            [] => "the list of topics is empty",
            _ => {
                if !self.identity.topics.is_empty() {
                    "a change of the subscription is not simulated"
                } else if topics.iter().any(|topic| topic.starts_with('^')) {
                    "patterns are not simulated"
                } else {
                    self.identity.topics = topics
                        .iter()
                        .collect::<BTreeSet<_>>()
                        .into_iter()
                        .map(|topic| Arc::from(*topic))
                        .collect();
                    let identity = self.identity.clone();
                    let config = self.config.clone();
                    let mut group = GroupConsumer::new(identity, config, &self.bootstrap, self.seed);
                    group.set_timing(self.timing);
                    self.group = Some(group);
                    self.with_group(out, |group, out| group.pump(now, out));
                    return Ok(());
                }
            }
        };
        Err(KafkaError::Subscription(problem.to_owned()))
    }

    /// Calls the consumer, if there is one, and turns what it reports into events.
    fn with_group<T>(
        &mut self,
        out: &mut Outputs,
        call: impl FnOnce(&mut GroupConsumer, &mut Outputs) -> T,
    ) -> Option<T> {
        let result = call(self.group.as_mut()?, out);
        for event in out.history.drain(..) {
            match event {
                HistoryEvent::GroupAssigned { .. } => self.has_new_assignment = true,
                HistoryEvent::OffsetsCommitted { offsets, .. } => {
                    let offsets =
                        offsets.into_iter().map(|(partition, offset)| (partition, Offset::Offset(offset)));
                    self.events.push_back(Event::Commit(Ok(()), TopicPartitionList::of(offsets)));
                }
                HistoryEvent::CommitFailed { error } => {
                    self.fail_commit(Code::of_error(error).unwrap_or(Code::Unknown));
                }
                _ => {}
            }
        }
        if let Some(code) = Code::fatal_in(out) {
            self.group = None;
            self.events.push_back(Event::Received(Err(KafkaError::MessageConsumptionFatal(code))));
        }
        Some(result)
    }

    fn fail_commit(&mut self, code: Code) {
        self.commit_error.get_or_insert(code);
        self.events
            .push_back(Event::Commit(Err(KafkaError::ConsumerCommit(code)), TopicPartitionList::new()));
    }

    /// Polls, and returns the next event if there is one.
    pub fn next_event(&mut self, now: Instant, out: &mut Outputs) -> Option<Event> {
        if self.delivered_at.take().is_some_and(|at| now - at >= self.config.max_poll_interval) {
            return Some(Event::Received(Err(KafkaError::MessageConsumption(Code::PollExceeded))));
        }
        self.events.pop_front().or_else(|| self.rebalance(now, out)).or_else(|| self.deliver(now))
    }

    /// Polls the consumer, and returns the change of its assignment that the application must see next.
    fn rebalance(&mut self, now: Instant, out: &mut Outputs) -> Option<Event> {
        let (mut revoked, is_lost) = self.group.as_mut()?.pending_revocation();
        revoked.retain(|partition| self.assigned.contains(partition));
        self.is_lost = is_lost && !revoked.is_empty();
        if !revoked.is_empty() {
            return Some(Event::Revoke(revoked));
        }
        let limit = if self.next_record().is_some() { 0 } else { DECODED_RECORDS };
        let (records, owned) = self.with_group(out, |group, out| {
            let polled = group.poll_at_most(limit, now, out);
            (decode(&polled, &out.history), group.readable_partitions())
        })?;
        self.records.extend(records);
        let revoked: Vec<_> =
            self.assigned.iter().filter(|partition| !owned.contains(partition)).cloned().collect();
        if !revoked.is_empty() {
            return Some(Event::Revoke(revoked));
        }
        let added: Vec<_> =
            owned.into_iter().filter(|partition| !self.assigned.contains(partition)).collect();
        let is_assigned = std::mem::take(&mut self.has_new_assignment) || !added.is_empty();
        if is_assigned { Some(Event::Assign(added)) } else { self.events.pop_front() }
    }

    fn next_record(&self) -> Option<usize> {
        self.records.iter().position(|message| !self.paused.contains(&message.record.place))
    }

    fn deliver(&mut self, now: Instant) -> Option<Event> {
        let index = self.next_record()?;
        self.group.as_mut()?.begin_processing(now);
        let message = self.records.remove(index)?;
        let partition = message.record.place.clone();
        let next = message.offset() + 1;
        if self.stores_deliveries {
            self.store(partition.clone(), (next, message.leader_epoch));
        }
        self.positions.insert(partition, next);
        self.delivered_at = Some(now);
        Some(Event::Received(Ok(message)))
    }

    /// Stops reading partitions that are being revoked.
    pub fn release(&mut self, partitions: &[TopicPartition], now: Instant, out: &mut Outputs) {
        self.with_group(out, |group, out| group.release(partitions, now, out));
        self.records.retain(|message| !partitions.contains(&message.record.place));
        for partition in partitions {
            self.assigned.remove(partition);
            self.paused.remove(partition);
            self.positions.remove(partition);
            self.stored.remove(partition);
        }
    }

    /// Stores an offset for the next commit. Returns `false` if the partition is not assigned.
    pub fn store(&mut self, partition: TopicPartition, position: Position) -> bool {
        if !self.assigned.contains(&partition) {
            return false;
        }
        let Some(group) = self.group.as_mut() else {
            return false;
        };
        group.store([(partition.clone(), position)]);
        self.stored.insert(partition, position);
        true
    }

    /// Begins a commit. Its result becomes an event, and the value of [`Member::commit_result`].
    pub fn commit(&mut self, positions: Vec<(TopicPartition, Position)>, now: Instant, out: &mut Outputs) {
        self.commit_error = None;
        if positions.is_empty() {
            self.fail_commit(Code::NoOffset);
            return;
        }
        match self.why_unable_to_commit() {
            Some(code) => self.fail_commit(code),
            None => _ = self.with_group(out, |group, out| group.commit_unchecked(positions, now, out)),
        }
    }

    /// Returns the result of the last commit, once it is known.
    pub fn commit_result(&self) -> Option<KafkaResult<()>> {
        match self.commit_error.or_else(|| self.why_unable_to_commit()) {
            Some(code) => Some(Err(KafkaError::ConsumerCommit(code))),
            None => self.group.as_ref().filter(|group| !group.awaits_commit()).map(|_| Ok(())),
        }
    }

    fn why_unable_to_commit(&self) -> Option<Code> {
        match &self.group {
            Some(group) => group.commit_refusal().map(|error| Code::of_code(error.code())),
            None if self.identity.topics.is_empty() => Some(Code::State),
            None => Some(Code::Fatal),
        }
    }

    /// Moves the position of a partition. Returns `None` while the consumer is still finding its first
    /// position.
    pub fn seek(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        now: Instant,
        out: &mut Outputs,
    ) -> Option<KafkaResult<()>> {
        let assigning_group =
            if offset >= 0 && self.assigned.contains(partition) { self.group.as_ref() } else { None };
        let Some(group) = assigning_group else {
            return Some(Err(KafkaError::Seek(format!(
                "{partition} is not assigned, or offset {offset} is negative"
            ))));
        };
        if !group.has_position(partition) {
            return None;
        }
        self.records.retain(|message| message.record.place != *partition);
        self.with_group(out, |group, out| {
            group.seek(partition, (offset, NO_EPOCH), out);
            group.pump(now, out);
        });
        Some(Ok(()))
    }

    pub fn pause(
        &mut self,
        partitions: &TopicPartitionList,
        is_paused: bool,
        now: Instant,
        out: &mut Outputs,
    ) {
        for (partition, _) in partitions.entries() {
            self.with_group(out, |group, _| group.pause(&partition, is_paused));
            self.paused.remove(&partition);
            if is_paused && self.assigned.contains(&partition) {
                self.paused.insert(partition);
            }
        }
        self.with_group(out, |group, out| group.pump(now, out));
    }

    pub fn metadata(&mut self) -> GroupMetadata {
        let group = self.identity.group.clone();
        let instance_id = self.identity.instance_id.clone();
        let unjoined = GroupMetadata { group, generation: -1, member_id: "".into(), instance_id };
        self.group.as_mut().map_or(unjoined, GroupConsumer::metadata)
    }
}

impl Client for Member {
    fn set_timing(&mut self, timing: ProcessTiming) {
        self.timing = timing;
    }

    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        self.with_group(out, |group, out| group.step(now, input, out));
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.group.as_ref()?.next_deadline()
    }

    fn close(&mut self, now: Instant, out: &mut Outputs) {
        self.with_group(out, |group, out| group.close(now, out));
    }

    fn is_closed(&self) -> bool {
        self.group.as_ref().is_none_or(GroupConsumer::is_closed)
    }
}

/// Returns the records of a poll. Its batches also hold aborted and earlier records, so `history` selects
/// them.
fn decode(polled: &[Polled], history: &[HistoryEvent]) -> Vec<BorrowedMessage<'static>> {
    let mut messages = Vec::new();
    for fetched in polled {
        let lists = history.iter().filter_map(|event| match event {
            HistoryEvent::Polled { partition, records, .. } if *partition == fetched.partition => {
                Some(records)
            }
            _ => None,
        });
        let mut wanted = lists.flatten().map(|(offset, _)| *offset).peekable();
        let all = [&fetched.batches]
            .into_iter()
            .chain(&fetched.later_batches)
            .flat_map(|bytes| readable_batches(bytes.clone()));
        for batch in all.filter(|batch| batch.header.next_offset() > fetched.first) {
            let records = batch.records().map_while(Result::ok);
            let records = records.filter(|record| wanted.next_if_eq(&record.offset).is_some());
            messages.extend(records.map(|record| message(&fetched.partition, &batch, &record)));
            if wanted.peek().is_none() {
                break;
            }
        }
    }
    messages
}

fn message(partition: &TopicPartition, batch: &Batch, record: &Record<'_>) -> BorrowedMessage<'static> {
    let headers = record.headers.iter().fold(None, |all: Option<OwnedHeaders>, (key, value)| {
        Some(all.unwrap_or_default().insert(Header { key: &String::from_utf8_lossy(key), value: *value }))
    });
    let timestamp = if batch.header.is_log_append_time() {
        Timestamp::LogAppendTime(batch.header.max_timestamp)
    } else {
        Timestamp::CreateTime(record.timestamp)
    };
    let payload = record.value.map(<[u8]>::to_vec);
    let key = record.key.map(<[u8]>::to_vec);
    let topic = partition.topic.to_string();
    let number = partition.partition;
    let record = OwnedMessage::new(payload, key, topic, timestamp, number, record.offset, headers);
    BorrowedMessage { record, leader_epoch: batch.header.leader_epoch, consumer: PhantomData }
}
