//! The groups that fall on this broker: which there are, how what they decide is written, and who hears of it when it is committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::classic::{ClassicGroup, GroupState, GroupTimer, Store, Turn};
use super::consumer::{ConsumerGroup, ConsumerRecord, everything, facts};
use super::deletions::Deletions;
use super::readers::Readers;
use super::record::GroupRecord;
use super::scope::{OFFSETS_TOPIC, Scope, partition_of, told};
use super::shard::GroupShard;
use super::streams::{StreamsGroup, StreamsMember, StreamsRecord, Unwritten};
use crate::collections::VecMap;
use crate::config::{BrokerConfig, NodeConfig};
use crate::coordinator::{Runtime, Writing};
use crate::defects::{Defect, DefectSet};
use crate::ids::Offset;
use crate::metadata::MetadataImage;
use crate::rpc::ReplyTo;
use crate::time::{Duration, Instant, TimerQueue, earliest};
use crate::trace::Observation;
use crate::wire::{ErrorCode, Response};

/// Who waits for records to become committed.
#[derive(Debug)]
pub(super) enum Waiting {
    /// Nobody.
    Nobody,
    /// A client: gets `done`, or `failed` with an error filled in.
    Client { to: ReplyTo, done: Response, failed: fn(Response, ErrorCode) -> Response },
    /// The members of a group, who want to know their part in this generation.
    Members { group: Arc<str>, generation: i32 },
    /// A static member that came back to its group with this id, and had that one before.
    Returned { group: Arc<str>, id: Arc<str>, before: Arc<str> },
    /// Observers: these are facts then.
    Facts(Vec<Observation>),
    /// The operator who wants groups deleted, of which this is one: see [`Deletions`].
    Deleted { deletion: u64, place: usize },
}

/// A group whose members are known, and the partition on which it falls.
#[derive(Debug)]
pub(super) struct Live {
    pub(super) partition: i32,
    pub(super) group: ClassicGroup,
}

/// Groups of all three protocols. Those whose coordinator assigns are what their records add up to; classic ones live in memory.
#[derive(Debug)]
pub(super) struct Groups {
    pub config: BrokerConfig,
    pub defects: DefectSet,
    pub runtime: Runtime<GroupShard, Waiting>,
    pub classic: BTreeMap<Arc<str>, Live>,
    pub streams: VecMap<Arc<str>, Unwritten>,
    pub deletions: Deletions,
    timers: TimerQueue<GroupTimer>,
}

impl Groups {
    /// None yet.
    pub fn new(config: &NodeConfig) -> Self {
        Groups {
            config: config.broker.clone(),
            defects: config.defects.clone(),
            runtime: Runtime::new(GroupShard::blank(config.defects.clone()), &config.defects),
            classic: BTreeMap::new(),
            streams: VecMap::new(),
            deletions: Deletions::default(),
            timers: TimerQueue::default(),
        }
    }

    /// The classic groups of a partition that was just read: their members have a session to be heard of.
    pub fn open(&mut self, partition: i32, scope: &mut Scope<'_>) {
        let Ok(shard) = self.runtime.shard(partition) else { return };
        let mut turn = turn(&self.config, &self.defects, &mut self.timers, scope);
        for (id, stored) in &shard.written.groups {
            let group = ClassicGroup::of_stored(id.clone(), stored, &mut turn);
            self.classic.insert(id.clone(), Live { partition, group });
        }
    }

    /// The groups of a partition are somebody else's now: who waits is told so.
    pub fn close(&mut self, partition: i32, scope: &mut Scope<'_>) {
        self.streams.retain(|_, unwritten| unwritten.home != partition);
        let is_gone = |_: &Arc<str>, live: &mut Live| live.partition == partition;
        let gone: Vec<_> = self.classic.extract_if(.., is_gone).collect();
        let mut turn = turn(&self.config, &self.defects, &mut self.timers, scope);
        gone.into_iter().for_each(|(_, live)| live.group.close(ErrorCode::NotCoordinator, &mut turn));
    }

    /// A classic group is one of another protocol now: who waits in it is told to join again.
    pub fn close_classic(&mut self, id: &str, scope: &mut Scope<'_>) {
        if let Some(live) = self.classic.remove(id) {
            live.group.close(
                ErrorCode::RebalanceInProgress,
                &mut turn(&self.config, &self.defects, &mut self.timers, scope),
            );
        }
    }

    /// When a write or a classic group has waited long enough.
    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(self.timers.next_deadline(), self.runtime.next_deadline())
    }

    /// Does what is due for them.
    pub fn handle_timer(&mut self, scope: &mut Scope<'_>) {
        let late = self.runtime.expire(scope.now);
        self.finish(late, Err(ErrorCode::RequestTimedOut), scope);
        while let Some(timer) = self.timers.pop_due(scope.now) {
            match timer {
                GroupTimer::Join(group) => self.act(&group, scope, ClassicGroup::join_due),
                GroupTimer::Sync(group) => self.act(&group, scope, ClassicGroup::sync_due),
                GroupTimer::Session(group, member) => {
                    self.act(&group, scope, |group, turn| group.session_due(&member, turn));
                }
            }
        }
    }

    /// Is there none?
    pub fn is_empty(&self) -> bool {
        self.classic.is_empty()
            && self.runtime.partitions().all(|(_, shard)| shard.written.assigned_groups().next().is_none())
    }

    /// Where a group is kept. Errors: NOT_COORDINATOR.
    pub fn home(&self, group: &str, image: &MetadataImage) -> Result<i32, ErrorCode> {
        let topic = image.topic_by_name(OFFSETS_TOPIC).ok_or(ErrorCode::NotCoordinator)?;
        let partition = partition_of(group, topic.partitions.len() as i32);
        self.runtime.shard(partition).map(|_| partition)
    }

    /// The consumer group as it is written.
    pub fn consumer_group(&self, home: i32, id: &str) -> Option<&ConsumerGroup> {
        self.runtime.shard(home).ok()?.written.consumers.get(id)
    }

    /// The streams group as it is written.
    pub fn streams_group(&self, home: i32, id: &str) -> Option<&StreamsGroup> {
        self.runtime.shard(home).ok()?.written.streams.get(id)
    }

    /// One member of it.
    pub fn thread(&self, home: i32, id: &str, member: &str) -> Option<&StreamsMember> {
        self.streams_group(home, id)?.members.get(member)
    }

    /// What is known of it beside that.
    pub fn unwritten(&mut self, home: i32, id: &Arc<str>) -> &mut Unwritten {
        self.streams.entry(id.clone()).or_insert_with(|| Unwritten { home, ..Unwritten::default() })
    }

    /// Does the group take nobody else in?
    pub fn is_full(&self, group: &ConsumerGroup) -> bool {
        group.members.len() >= self.config.group_consumer_max_size as usize
    }

    /// Every group that this broker coordinates.
    pub fn group_ids(&self) -> Vec<Arc<str>> {
        let assigned = self.runtime.partitions().flat_map(|(_, shard)| shard.written.assigned_groups());
        self.classic.keys().chain(assigned).cloned().collect()
    }

    /// Who is in a group, if it exists and is here.
    pub fn readers(&self, id: &str, image: &MetadataImage) -> Option<Readers> {
        let home = self.home(id, image).ok()?;
        if let Some(group) = self.consumer_group(home, id) {
            let topics = group.subscribed_topics().into_iter().cloned().collect();
            return Some(Readers {
                home,
                is_empty: group.members.is_empty(),
                is_rebalancing: false,
                topics: Some(topics),
            });
        }
        if let Some(group) = self.streams_group(home, id) {
            return Some(Readers {
                home,
                is_empty: group.members.is_empty(),
                is_rebalancing: false,
                topics: Some(group.sources()),
            });
        }
        let group = &self.classic.get(id)?.group;
        let is_empty = group.state() == GroupState::Empty;
        let is_rebalancing = !is_empty && group.state() != GroupState::Stable;
        Some(Readers { home, is_empty, is_rebalancing, topics: group.subscribed_topics() })
    }

    /// Lets a group act, and writes down what came of it.
    pub fn act(
        &mut self,
        group: &Arc<str>,
        scope: &mut Scope<'_>,
        act: impl FnOnce(&mut ClassicGroup, &mut Turn<'_>) -> Store,
    ) {
        let Some(live) = self.classic.get_mut(group) else { return };
        let mut turn = turn(&self.config, &self.defects, &mut self.timers, scope);
        let who = match act(&mut live.group, &mut turn) {
            Store::No => return,
            Store::State => Waiting::Nobody,
            Store::Return { id, before } => Waiting::Returned { group: group.clone(), id, before },
            Store::Assignment => {
                Waiting::Members { group: group.clone(), generation: live.group.generation() }
            }
        };
        let value = Some(live.group.to_stored(scope.now));
        let (partition, record) = (live.partition, GroupRecord::Group { group: group.clone(), value });
        self.write(partition, vec![record], who, scope);
    }

    /// Lets a group decide on what is written, and writes that down. Was there anything? What it means is a fact when it is
    /// committed. Errors: those of the decision, and of the log: then nothing has changed.
    pub fn advance(
        &mut self,
        home: i32,
        id: &Arc<str>,
        scope: &mut Scope<'_>,
        decide: impl FnOnce(&ConsumerGroup) -> Result<Vec<ConsumerRecord>, ErrorCode>,
    ) -> Result<bool, ErrorCode> {
        let group = self.consumer_group(home, id);
        let is_new = group.is_none();
        let records = decide(group.unwrap_or(&ConsumerGroup::blank()))?;
        if records.is_empty() {
            return Ok(false);
        }
        let written =
            records.iter().map(|record| GroupRecord::Consumer { group: id.clone(), record: record.clone() });
        self.append(home, written.collect(), scope)?;
        let nobody = ConsumerGroup::default();
        let group = self.consumer_group(home, id).unwrap_or(&nobody);
        // What the group was before, under whatever protocol, is over.
        let first = is_new.then(|| everything(id, &nobody, scope.image));
        let facts = first.into_iter().chain(facts(id, group, &records, scope.image)).collect();
        self.state(home, facts, scope);
        Ok(true)
    }

    /// Writes down what a group has decided; what it means is a fact when it is committed. Errors: those of the log: then nothing
    /// has changed.
    pub fn write_streams(
        &mut self,
        home: i32,
        id: &Arc<str>,
        records: Vec<StreamsRecord>,
        scope: &mut Scope<'_>,
    ) -> Result<(), ErrorCode> {
        if records.is_empty() {
            return Ok(());
        }
        let nobody = StreamsGroup::default();
        // What the group was before, under whatever protocol, is over.
        let first = self.streams_group(home, id).is_none().then(|| nobody.everything(id));
        let written =
            records.iter().map(|record| GroupRecord::Streams { group: id.clone(), record: record.clone() });
        self.append(home, written.collect(), scope)?;
        let facts = self.streams_group(home, id).unwrap_or(&nobody).facts(id, &records, scope.image);
        self.state(home, first.into_iter().chain(facts).collect(), scope);
        Ok(())
    }

    /// Writes the tombstones of a group whose coordinator assigns, if this is one. Errors: those of the log.
    pub fn dissolve(&mut self, home: i32, id: &Arc<str>, scope: &mut Scope<'_>) -> Result<(), ErrorCode> {
        if self.consumer_group(home, id).is_some() {
            self.advance(home, id, scope, |group| Ok(group.dissolve()))?;
        }
        if let Some(group) = self.streams_group(home, id) {
            self.write_streams(home, id, group.dissolve(), scope)?;
            self.streams.remove(id);
        }
        Ok(())
    }

    /// Nothing is left of a group without members but its offsets, if it has any.
    pub fn forget_group(&mut self, home: i32, id: &Arc<str>, scope: &mut Scope<'_>) {
        // A log that takes nothing now keeps the group, which costs nobody anything.
        let _ = self.dissolve(home, id, scope);
        self.classic.remove(id);
        let is_stored = self.runtime.shard(home).is_ok_and(|shard| shard.written.groups.contains_key(id));
        if is_stored {
            let gone = GroupRecord::Group { group: id.clone(), value: None };
            self.write(home, vec![gone], Waiting::Nobody, scope);
        }
    }

    /// States facts when everything that is written by now is committed, however long that takes.
    pub fn state(&mut self, home: i32, facts: Vec<Observation>, scope: &mut Scope<'_>) {
        if !facts.is_empty() {
            self.write_within(Duration::MAX, home, Vec::new(), Waiting::Facts(facts), scope);
        }
    }

    /// Writes records of a partition; whoever waits hears of it when they are committed, or at once if they cannot be
    /// written.
    pub fn write(
        &mut self,
        partition: i32,
        writing: impl Into<Writing<GroupRecord>>,
        who: Waiting,
        scope: &mut Scope<'_>,
    ) {
        self.write_within(self.config.offsets_commit_timeout, partition, writing, who, scope);
    }

    /// Writes records for which nobody waits. Errors: those of the log: then nothing has changed.
    pub fn append(
        &mut self,
        partition: i32,
        records: Vec<GroupRecord>,
        scope: &mut Scope<'_>,
    ) -> Result<(), ErrorCode> {
        let (nobody, timeout) = (Waiting::Nobody, self.config.offsets_commit_timeout);
        let written =
            self.runtime.write(partition, records, nobody, timeout, scope.log, scope.now, scope.out);
        written.map_err(|(error, _)| error)
    }

    /// As [`Groups::write`], and whoever waits does so for this long.
    fn write_within(
        &mut self,
        timeout: Duration,
        partition: i32,
        writing: impl Into<Writing<GroupRecord>>,
        who: Waiting,
        scope: &mut Scope<'_>,
    ) {
        let writing = writing.into();
        let is_new = !writing.records.is_empty();
        let written = self.runtime.write(partition, writing, who, timeout, scope.log, scope.now, scope.out);
        match written {
            Err((error, who)) => self.finish(vec![who], Err(error), scope),
            Ok(()) if self.defects.has(Defect::CommitAckedBeforeReplication) => {
                let waiting = self.runtime.committed(partition, Offset::MAX);
                self.finish(waiting, Ok(()), scope);
            }
            Ok(()) if is_new => {}
            Ok(()) => {
                let waiting = self.runtime.settled(partition);
                self.finish(waiting, Ok(()), scope);
            }
        }
    }

    /// Tells those who waited what became of their records.
    pub fn finish(&mut self, waiting: Vec<Waiting>, result: Result<(), ErrorCode>, scope: &mut Scope<'_>) {
        let result = result.map_err(told);
        for who in waiting {
            match (who, result) {
                (Waiting::Nobody, _) | (Waiting::Facts(_), Err(_)) => {}
                (Waiting::Facts(facts), Ok(())) => facts.into_iter().for_each(|fact| scope.out.fact(fact)),
                (Waiting::Client { to, done, .. }, Ok(())) => scope.out.reply(to, done),
                (Waiting::Client { to, done, failed }, Err(error)) => {
                    scope.out.reply(to, failed(done, error))
                }
                (Waiting::Members { group, generation }, result) => {
                    self.act(&group, scope, |group, turn| group.assigned(generation, result, turn));
                }
                (Waiting::Returned { group, id, before }, result) => {
                    self.act(&group, scope, |group, turn| group.returned(&id, before, result, turn));
                }
                (Waiting::Deleted { deletion, place }, result) => {
                    self.deletions.settle(deletion, place, result, scope.out);
                }
            }
        }
    }
}

/// What a classic group may use.
fn turn<'a>(
    config: &BrokerConfig,
    defects: &'a DefectSet,
    timers: &'a mut TimerQueue<GroupTimer>,
    scope: &'a mut Scope<'_>,
) -> Turn<'a> {
    let initial_delay = config.group_initial_rebalance_delay;
    Turn { now: scope.now, initial_delay, timers, out: scope.out, defects }
}
