//! Collects the client operations of a run from its trace.
//!
//! Brokers contribute only what a history cannot show: which topics were deleted, which logs were compacted,
//! where logs start, and the order in which commits were accepted.
//!
//! The history of a topic ends with its deletion, as it does for the simulator's checks. A broker with stale
//! metadata may serve the topic for longer, but clients then mix its offsets with those of its successor.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use broker::trace::{MetadataEvent, Observation};
use broker::wire::ErrorCode;

use super::keys::{KeyId, Keys};
use crate::history::{HistoryEvent, PositionReason, Value};
use crate::plan::{HostId, Plan};
use crate::trace::{EventData, TraceEvent, WorldEvent};

/// One incarnation of a client.
#[derive(Clone, Default)]
pub struct Process {
    pub name: String,
    pub is_read_committed: bool,
    /// Whether the client belongs to no group and reads its partitions from their start.
    reads_everything: bool,
    group: Option<(Arc<str>, i32)>,
    /// The host whose `group.instance.id` this member also uses.
    replaces: Option<usize>,
    /// The client's open transaction, as an index into [`Collector::writes`].
    transaction: Option<usize>,
}

/// A single send, or a transaction.
pub struct Write {
    pub process: usize,
    pub is_transaction: bool,
    /// The records of this send or transaction, as indices into [`Collector::sends`].
    pub sends: Vec<usize>,
    /// `None` if the client never learned the outcome.
    pub is_ok: Option<bool>,
    pub is_completed: bool,
}

/// A record that was handed to a producer.
pub struct Send {
    pub value: Value,
    pub key: KeyId,
    pub offset: Option<Offset>,
    /// The send or transaction that contains this record, as an index into [`Collector::writes`].
    pub write: usize,
}

/// A consumer operation on one history key.
pub enum Read {
    Poll(Vec<(Offset, Value)>),
    Seek(Offset),
    Commit(Offset),
}

/// One line of the history. `Invoke` and `Complete` hold an index into [`Collector::writes`].
pub enum Entry {
    Invoke(usize),
    Complete(usize),
    Read { process: usize, group: Option<(Arc<str>, i32)>, key: KeyId, read: Read },
    LogStart(KeyId, Offset),
}

/// The client operations of a run so far.
#[derive(Default)]
pub struct Collector {
    pub keys: Keys,
    /// The first incarnation of every host in order of host ids, then the later incarnations.
    pub processes: Vec<Process>,
    pub writes: Vec<Write>,
    pub sends: Vec<Send>,
    /// The index into `sends` of each produced record, by its unique value.
    pub by_value: BTreeMap<Value, usize>,
    pub entries: Vec<Entry>,
    /// For each host, its running incarnation, as an index into `processes`.
    current: Vec<usize>,
    /// For each process and partition, the history key in which the process last had a position.
    positioned: VecMap<(usize, TopicPartition), KeyId>,
    /// The positions that an injected OFFSET_OUT_OF_RANGE may reset.
    forced_resets: VecSet<(usize, TopicPartition)>,
    /// The offsets to which an operator has asked to reset a group.
    requested_resets: VecSet<(Arc<str>, TopicPartition, Offset)>,
    deleted_groups: VecSet<Arc<str>>,
    /// The last offset that a coordinator has accepted for each group and partition.
    stored_offsets: VecMap<(Arc<str>, TopicPartition), Offset>,
    /// The consumers of topics that no client writes, such as dead-letter topics. A history has no sends for those.
    ignored: VecSet<HostId>,
}

impl Collector {
    pub fn new(plan: &Plan) -> Collector {
        let named = plan.hosts.iter().map(|host| Process { name: host.name.clone(), ..Process::default() });
        let mut processes: Vec<Process> = named.collect();
        let consumers = plan.consumers.iter().map(|consumer| (consumer.host, consumer.config.typed(), true));
        let members = plan.members.iter().map(|member| (member.host, &member.config.typed().consumer, false));
        for (host, config, is_standalone) in consumers.chain(members) {
            let process = &mut processes[host.0 as usize];
            process.is_read_committed = config.is_read_committed;
            process.reads_everything = is_standalone && config.skipping_reset_policy().is_none();
        }
        for member in &plan.members {
            let is_owner = |name: &String| member.instance_id.as_ref() == Some(name);
            processes[member.host.0 as usize].replaces =
                plan.hosts.iter().position(|host| is_owner(&host.name));
        }
        let outputs = plan.members.iter().flat_map(|member| member.writes());
        let written = Vec::from_iter(plan.producers.iter().map(|producer| &producer.topic).chain(outputs));
        let mut ignored = VecSet::new();
        for consumer in plan.consumers.iter().filter(|consumer| !written.contains(&&consumer.topic)) {
            processes[consumer.host.0 as usize].reads_everything = false;
            ignored.insert(consumer.host);
        }
        Collector { current: (0..processes.len()).collect(), processes, ignored, ..Collector::default() }
    }

    pub fn observe(&mut self, event: &TraceEvent) {
        match (&event.data, event.host) {
            (EventData::Client(history), Some(host)) if !self.ignored.contains(&host) => {
                self.client(host, history)
            }
            (EventData::Node(observation), _) => self.broker(observation),
            (EventData::World(WorldEvent::Started { incarnation }), Some(host)) => {
                self.start(host, *incarnation)
            }
            (EventData::World(WorldEvent::ErrorInjected { error, .. }), Some(host))
                if *error == ErrorCode::OffsetOutOfRange =>
            {
                let process = self.current[host.0 as usize];
                self.forced_resets.extend(self.positioned.keys().filter(|(own, _)| *own == process).cloned());
            }
            _ => {}
        }
    }

    fn start(&mut self, host: HostId, incarnation: u32) {
        let first = &self.processes[host.0 as usize];
        let name = format!("{}.{incarnation}", first.name);
        let process = Process { name, ..first.clone() };
        self.current[host.0 as usize] = self.processes.len();
        self.processes.push(Process { group: None, transaction: None, ..process });
        self.keys.on_client_restart(host);
    }

    /// Gives the static member that this process has replaced an older generation, by which a history identifies a
    /// zombie. In Kafka the replacement starts no new generation (KIP-345).
    fn mark_replaced_member(&mut self, number: usize) {
        let Some(old) = self.processes[number].replaces.map(|host| self.current[host]) else { return };
        if self.processes[old].group == self.processes[number].group
            && let Some((_, generation)) = &mut self.processes[old].group
        {
            *generation -= 1;
        }
    }

    fn broker(&mut self, observation: &Observation) {
        match observation {
            Observation::MetadataCommitted {
                record: MetadataEvent::TopicCreated { topic, topic_id },
                ..
            } => {
                self.keys.on_topic_created(topic, *topic_id);
            }
            Observation::MetadataCommitted {
                record: MetadataEvent::TopicDeleted { topic_id, .. }, ..
            } => {
                self.keys.deleted.insert(*topic_id);
            }
            Observation::GroupDeleted { group } => _ = self.deleted_groups.insert(group.clone()),
            Observation::OffsetCommitAccepted { group, partition, offset, .. } => {
                let before = self.stored_offsets.insert((group.clone(), partition.clone()), *offset);
                if let Some(before) = before.filter(|before| before > offset)
                    && let Some(key) = self.keys.all.iter_mut().rfind(|key| key.log.partition == *partition)
                {
                    key.uncommitted.push(*offset..before);
                }
            }
            Observation::CleaningBegan { log, .. } => {
                let key = self.keys.of(&log.partition, log.topic_id);
                self.keys.all[key].is_compacted = true;
            }
            Observation::LogStartAdvanced { log, to, .. } if !log.is_metadata() => {
                let key = self.keys.of(&log.partition, log.topic_id);
                self.keys.all[key].start = self.keys.all[key].start.max(*to);
                self.entries.push(Entry::LogStart(key, *to));
            }
            Observation::LogOpened { log, log_start, .. } => {
                if let Some(key) =
                    self.keys.all.iter_mut().find(|key| key.log == *log && key.start > *log_start)
                {
                    key.undeleted.push(*log_start..key.start);
                }
            }
            _ => {}
        }
    }

    fn client(&mut self, host: HostId, event: &HistoryEvent) {
        let number = self.current[host.0 as usize];
        let (keys, process) = (&mut self.keys, &mut self.processes[number]);
        match event {
            HistoryEvent::TopicFound { topic, topic_id }
            | HistoryEvent::TopicReplaced { topic, topic_id } => {
                keys.on_client_metadata(host, topic, *topic_id);
            }
            HistoryEvent::GroupAssigned { group, generation, .. } => {
                process.group = Some((group.clone(), *generation));
                self.mark_replaced_member(number);
            }
            HistoryEvent::TransactionBegun => {
                self.processes[number].transaction = Some(self.invoke(number, true));
            }
            HistoryEvent::TransactionEnded { is_committed } => {
                if let Some(write) = process.transaction.take() {
                    self.complete(write, *is_committed);
                }
            }
            HistoryEvent::Sent { partition, values } => {
                let (key, transaction) = (keys.of_client(host, partition), process.transaction);
                for value in values.iter() {
                    let write = transaction.unwrap_or_else(|| self.invoke(number, false));
                    self.by_value.insert(value, self.sends.len());
                    self.writes[write].sends.push(self.sends.len());
                    self.sends.push(Send { value, key, offset: None, write });
                }
            }
            HistoryEvent::Acked { partition, base_offset, values, .. } => {
                let key = keys.of_client(host, partition);
                // An end that a reader saw before this write is not the final one.
                keys.all[key].end.take_if(|end| base_offset.is_none_or(|base| base >= *end));
                let base_offset = if keys.is_deleted(key) { None } else { *base_offset };
                for (n, value) in (0..).zip(values) {
                    let offset = base_offset.filter(|base| *base >= 0).map(|base| base + n);
                    // The outcome is unknown with acks=0, and in a deleted topic.
                    self.resolve(*value, key, offset, base_offset.map(|_| true));
                }
            }
            HistoryEvent::Failed { partition, is_definite, values, .. } => {
                let key = keys.of_client(host, partition);
                for value in values.iter() {
                    self.resolve(*value, key, None, is_definite.then_some(false));
                }
            }
            HistoryEvent::Polled { partition, topic_id, records } => {
                let key = match *topic_id {
                    Some(topic_id) => keys.of(partition, topic_id),
                    None => keys.of_client(host, partition),
                };
                // A consumer that keeps its position when its topic is re-created has, in effect, sought
                // there.
                if let Some((first, _)) = records.first()
                    && self.positioned.insert((number, partition.clone()), key) != Some(key)
                    && self.keys.all[key].is_recreated
                {
                    self.read(number, key, Read::Seek(*first));
                }
                let polled_to = &mut self.keys.all[key].polled_to;
                *polled_to = records.last().map_or(0, |(offset, _)| offset + 1).max(*polled_to);
                self.read(number, key, Read::Poll(records.clone()));
            }
            HistoryEvent::Positioned { partition, offset, reason } => {
                let key = keys.of_client(host, partition);
                self.positioned.insert((number, partition.clone()), key);
                self.read(number, key, Read::Seek(*offset));
                // The scenario has asked for this rewind, which a history expresses as a commit from which
                // the member resumes.
                if self.is_forced_position(number, partition, *offset, *reason) {
                    self.read(number, key, Read::Commit(*offset));
                    self.read(number, key, Read::Seek(*offset));
                }
            }
            HistoryEvent::ResetRequested { group, offsets, .. } => {
                let requested =
                    offsets.iter().map(|(partition, offset)| (group.clone(), partition.clone(), *offset));
                self.requested_resets.extend(requested);
            }
            HistoryEvent::OffsetsCommitted { offsets, .. } => {
                for (partition, offset) in offsets {
                    let key = self.keys.of_client(host, partition);
                    self.keys.all[key].uncommitted.retain(|offsets| offsets.start != *offset);
                    // The event does not say which incarnation of the topic the offset belongs to.
                    if !self.keys.all[key].is_recreated {
                        self.read(number, key, Read::Commit(*offset));
                    }
                }
            }
            HistoryEvent::CaughtUp { partition, offset } if process.reads_everything => {
                let key = keys.of_client(host, partition);
                let key = &mut keys.all[key];
                key.end = (!key.is_recreated).then_some(*offset);
            }
            _ => {}
        }
    }

    /// Returns whether a member's new position follows from an injected error or from an operator's request.
    fn is_forced_position(
        &mut self,
        process: usize,
        partition: &TopicPartition,
        offset: Offset,
        reason: PositionReason,
    ) -> bool {
        let is_injected = self.forced_resets.remove(&(process, partition.clone()));
        let Some((group, _)) = &self.processes[process].group else { return false };
        match reason {
            PositionReason::Reset => is_injected,
            PositionReason::Start => self.deleted_groups.contains(group),
            PositionReason::Committed => {
                self.requested_resets.contains(&(group.clone(), partition.clone(), offset))
            }
            PositionReason::TruncationDetected | PositionReason::Sought => false,
        }
    }

    fn invoke(&mut self, process: usize, is_transaction: bool) -> usize {
        let write = self.writes.len();
        self.writes.push(Write {
            process,
            is_transaction,
            sends: Vec::new(),
            is_ok: None,
            is_completed: false,
        });
        self.entries.push(Entry::Invoke(write));
        write
    }

    fn complete(&mut self, write: usize, is_ok: Option<bool>) {
        (self.writes[write].is_ok, self.writes[write].is_completed) = (is_ok, true);
        self.entries.push(Entry::Complete(write));
    }

    /// Records the result of one send. Within a transaction only the end of the transaction completes the
    /// write.
    fn resolve(&mut self, value: Value, key: KeyId, offset: Option<Offset>, is_ok: Option<bool>) {
        let Some(send) = self.by_value.get(&value).map(|send| &mut self.sends[*send]) else { return };
        (send.key, send.offset) = (key, offset);
        let write = send.write;
        if !self.writes[write].is_transaction {
            self.complete(write, is_ok);
        }
    }

    fn read(&mut self, process: usize, key: KeyId, read: Read) {
        if self.keys.is_deleted(key) {
            return;
        }
        let group = self.processes[process].group.clone();
        self.entries.push(Entry::Read { process, group, key, read });
    }
}
