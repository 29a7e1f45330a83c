//! The groups that this broker coordinates: looks them up, writes their records, and completes pending
//! operations when the records are committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::classic::{ClassicGroup, GroupContext, GroupState, GroupTimer, Store};
use super::consumer::{ConsumerGroup, ConsumerRecord, everything, facts};
use super::deletions::Deletions;
use super::readers::GroupSummary;
use super::record::GroupRecord;
use super::scope::{OFFSETS_TOPIC, Scope, partition_of, told};
use super::shard::GroupShard;
use super::streams::{StreamsGroup, StreamsMember, StreamsRecord, TransientState};
use crate::collections::VecMap;
use crate::config::{BrokerConfig, NodeConfig};
use crate::coordinator::{Runtime, WriteBatch};
use crate::defects::{Defect, DefectSet};
use crate::ids::Offset;
use crate::metadata::MetadataImage;
use crate::rpc::ReplyTo;
use crate::time::{Duration, Instant, TimerQueue, earliest};
use crate::trace::Observation;
use crate::wire::{ErrorCode, Response};

/// An operation to complete once its records are committed.
#[derive(Debug)]
pub(super) enum PendingOperation {
    /// A write for which no request waits.
    NoResponse,
    /// A client request. The response is `done` on success; on failure `failed` turns it into an error
    /// response.
    Client { to: ReplyTo, done: Response, failed: fn(Response, ErrorCode) -> Response },
    /// The SyncGroup requests of a classic group's members, waiting for this generation's assignment.
    Members { group: Arc<str>, generation: i32 },
    /// The JoinGroup request of a static member that rejoined with member id `id`, replacing `before`.
    Returned { group: Arc<str>, id: Arc<str>, before: Arc<str> },
    /// Trace events to emit once the records are committed.
    Facts(Vec<Observation>),
    /// One group of a DeleteGroups request. See [`Deletions`].
    Deleted { deletion: u64, place: usize },
}

/// The in-memory state of a classic group, with its `__consumer_offsets` partition.
#[derive(Debug)]
pub(super) struct LoadedGroup {
    pub(super) partition: i32,
    pub(super) group: ClassicGroup,
}

/// The classic, consumer and streams groups of this coordinator. The state of consumer and streams groups is
/// the result of replaying their records. Classic groups are kept in memory.
#[derive(Debug)]
pub(super) struct Groups {
    pub config: BrokerConfig,
    pub defects: DefectSet,
    pub runtime: Runtime<GroupShard, PendingOperation>,
    pub classic: BTreeMap<Arc<str>, LoadedGroup>,
    pub streams: VecMap<Arc<str>, TransientState>,
    pub deletions: Deletions,
    timers: TimerQueue<GroupTimer>,
}

impl Groups {
    /// Creates an empty set of groups.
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

    /// Restores the classic groups of a newly loaded partition and starts their members' session timers.
    pub fn open(&mut self, partition: i32, scope: &mut Scope<'_>) {
        let Ok(shard) = self.runtime.shard(partition) else { return };
        let mut turn = turn(&self.config, &self.defects, &mut self.timers, scope);
        for (id, stored) in &shard.written.groups {
            let group = ClassicGroup::of_stored(id.clone(), stored, &mut turn);
            self.classic.insert(id.clone(), LoadedGroup { partition, group });
        }
    }

    /// Unloads the groups of a partition that this broker no longer leads. Pending JoinGroup and SyncGroup
    /// requests fail with NOT_COORDINATOR.
    pub fn close(&mut self, partition: i32, scope: &mut Scope<'_>) {
        self.streams.retain(|_, unwritten| unwritten.coordinator_partition != partition);
        let is_gone = |_: &Arc<str>, live: &mut LoadedGroup| live.partition == partition;
        let gone: Vec<_> = self.classic.extract_if(.., is_gone).collect();
        let mut turn = turn(&self.config, &self.defects, &mut self.timers, scope);
        gone.into_iter().for_each(|(_, live)| live.group.close(ErrorCode::NotCoordinator, &mut turn));
    }

    /// Removes a classic group that was converted to another protocol. Its pending requests fail with
    /// REBALANCE_IN_PROGRESS, so that the members rejoin.
    pub fn close_classic(&mut self, id: &str, scope: &mut Scope<'_>) {
        if let Some(live) = self.classic.remove(id) {
            live.group.close(
                ErrorCode::RebalanceInProgress,
                &mut turn(&self.config, &self.defects, &mut self.timers, scope),
            );
        }
    }

    /// Returns the earliest deadline of a pending write or a classic group's timer.
    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(self.timers.next_deadline(), self.runtime.next_deadline())
    }

    /// Times out overdue writes and fires the classic groups' timers that are due.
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

    /// Returns whether this broker coordinates no groups.
    pub fn is_empty(&self) -> bool {
        self.classic.is_empty()
            && self.runtime.partitions().all(|(_, shard)| shard.written.assigned_groups().next().is_none())
    }

    /// Returns the `__consumer_offsets` partition that stores a group.
    ///
    /// # Errors
    ///
    /// NOT_COORDINATOR if this broker is not the group's coordinator.
    pub fn coordinator_partition(&self, group: &str, image: &MetadataImage) -> Result<i32, ErrorCode> {
        let topic = image.topic_by_name(OFFSETS_TOPIC).ok_or(ErrorCode::NotCoordinator)?;
        let partition = partition_of(group, topic.partitions.len() as i32);
        self.runtime.shard(partition).map(|_| partition)
    }

    /// Returns a consumer group's latest state, including uncommitted records.
    pub fn consumer_group(&self, coordinator_partition: i32, id: &str) -> Option<&ConsumerGroup> {
        self.runtime.shard(coordinator_partition).ok()?.written.consumers.get(id)
    }

    /// Returns a streams group's latest state, including uncommitted records.
    pub fn streams_group(&self, coordinator_partition: i32, id: &str) -> Option<&StreamsGroup> {
        self.runtime.shard(coordinator_partition).ok()?.written.streams.get(id)
    }

    /// Returns a member (a stream thread) of a streams group.
    pub fn thread(&self, coordinator_partition: i32, id: &str, member: &str) -> Option<&StreamsMember> {
        self.streams_group(coordinator_partition, id)?.members.get(member)
    }

    /// Returns the state of a streams group that is kept only in memory, creating it if necessary.
    pub fn unwritten(&mut self, coordinator_partition: i32, id: &Arc<str>) -> &mut TransientState {
        self.streams
            .entry(id.clone())
            .or_insert_with(|| TransientState { coordinator_partition, ..TransientState::default() })
    }

    /// Returns whether the group has reached `group.consumer.max.size`.
    pub fn is_full(&self, group: &ConsumerGroup) -> bool {
        group.members.len() >= self.config.group_consumer_max_size as usize
    }

    /// Returns the ids of all groups that this broker coordinates.
    pub fn group_ids(&self) -> Vec<Arc<str>> {
        let assigned = self.runtime.partitions().flat_map(|(_, shard)| shard.written.assigned_groups());
        self.classic.keys().chain(assigned).cloned().collect()
    }

    /// Returns a summary of a group's membership and subscriptions, if the group exists and this broker
    /// coordinates it.
    pub fn readers(&self, id: &str, image: &MetadataImage) -> Option<GroupSummary> {
        let coordinator_partition = self.coordinator_partition(id, image).ok()?;
        if let Some(group) = self.consumer_group(coordinator_partition, id) {
            let topics = group.subscribed_topics().into_iter().cloned().collect();
            return Some(GroupSummary {
                coordinator_partition,
                is_empty: group.members.is_empty(),
                is_rebalancing: false,
                topics: Some(topics),
            });
        }
        if let Some(group) = self.streams_group(coordinator_partition, id) {
            return Some(GroupSummary {
                coordinator_partition,
                is_empty: group.members.is_empty(),
                is_rebalancing: false,
                topics: Some(group.sources()),
            });
        }
        let group = &self.classic.get(id)?.group;
        let is_empty = group.state() == GroupState::Empty;
        let is_rebalancing = !is_empty && group.state() != GroupState::Stable;
        Some(GroupSummary {
            coordinator_partition,
            is_empty,
            is_rebalancing,
            topics: group.subscribed_topics(),
        })
    }

    /// Runs an operation on a classic group and persists the group's metadata if the operation asks for it.
    pub fn act(
        &mut self,
        group: &Arc<str>,
        scope: &mut Scope<'_>,
        act: impl FnOnce(&mut ClassicGroup, &mut GroupContext<'_>) -> Store,
    ) {
        let Some(live) = self.classic.get_mut(group) else { return };
        let mut turn = turn(&self.config, &self.defects, &mut self.timers, scope);
        let who = match act(&mut live.group, &mut turn) {
            Store::No => return,
            Store::State => PendingOperation::NoResponse,
            Store::Return { id, before } => PendingOperation::Returned { group: group.clone(), id, before },
            Store::Assignment => {
                PendingOperation::Members { group: group.clone(), generation: live.group.generation() }
            }
        };
        let value = Some(live.group.to_stored(scope.now));
        let (partition, record) = (live.partition, GroupRecord::Group { group: group.clone(), value });
        self.write(partition, vec![record], who, scope);
    }

    /// Calls `decide` on a consumer group's latest state and appends the records that it returns. The
    /// matching events are emitted once the records are committed. Returns whether there were any records.
    ///
    /// # Errors
    ///
    /// The error of `decide` or of a failed append. The group is then unchanged.
    pub fn advance(
        &mut self,
        coordinator_partition: i32,
        id: &Arc<str>,
        scope: &mut Scope<'_>,
        decide: impl FnOnce(&ConsumerGroup) -> Result<Vec<ConsumerRecord>, ErrorCode>,
    ) -> Result<bool, ErrorCode> {
        let group = self.consumer_group(coordinator_partition, id);
        let is_new = group.is_none();
        let records = decide(group.unwrap_or(&ConsumerGroup::blank()))?;
        if records.is_empty() {
            return Ok(false);
        }
        let written =
            records.iter().map(|record| GroupRecord::Consumer { group: id.clone(), record: record.clone() });
        self.append(coordinator_partition, written.collect(), scope)?;
        let empty = ConsumerGroup::default();
        let group = self.consumer_group(coordinator_partition, id).unwrap_or(&empty);
        // For a new group, first reset whatever observers know of an earlier group of this name.
        let first = is_new.then(|| everything(id, &empty, scope.image));
        let facts = first.into_iter().chain(facts(id, group, &records, scope.image)).collect();
        self.state(coordinator_partition, facts, scope);
        Ok(true)
    }

    /// Appends records of a streams group. The matching events are emitted once the records are committed.
    ///
    /// # Errors
    ///
    /// The error of a failed append. The group is then unchanged.
    pub fn write_streams(
        &mut self,
        coordinator_partition: i32,
        id: &Arc<str>,
        records: Vec<StreamsRecord>,
        scope: &mut Scope<'_>,
    ) -> Result<(), ErrorCode> {
        if records.is_empty() {
            return Ok(());
        }
        let empty = StreamsGroup::default();
        // For a new group, first reset whatever observers know of an earlier group of this name.
        let first = self.streams_group(coordinator_partition, id).is_none().then(|| empty.everything(id));
        let written =
            records.iter().map(|record| GroupRecord::Streams { group: id.clone(), record: record.clone() });
        self.append(coordinator_partition, written.collect(), scope)?;
        let facts =
            self.streams_group(coordinator_partition, id).unwrap_or(&empty).facts(id, &records, scope.image);
        self.state(coordinator_partition, first.into_iter().chain(facts).collect(), scope);
        Ok(())
    }

    /// Writes the tombstones of a consumer or streams group. Does nothing for other groups.
    ///
    /// # Errors
    ///
    /// The error of a failed append.
    pub fn dissolve(
        &mut self,
        coordinator_partition: i32,
        id: &Arc<str>,
        scope: &mut Scope<'_>,
    ) -> Result<(), ErrorCode> {
        if self.consumer_group(coordinator_partition, id).is_some() {
            self.advance(coordinator_partition, id, scope, |group| Ok(group.dissolve()))?;
        }
        if let Some(group) = self.streams_group(coordinator_partition, id) {
            self.write_streams(coordinator_partition, id, group.dissolve(), scope)?;
            self.streams.remove(id);
        }
        Ok(())
    }

    /// Deletes an empty group but keeps its committed offsets.
    pub fn forget_group(&mut self, coordinator_partition: i32, id: &Arc<str>, scope: &mut Scope<'_>) {
        // If the append fails the empty group remains, which is harmless.
        let _ = self.dissolve(coordinator_partition, id, scope);
        self.classic.remove(id);
        let is_stored = self
            .runtime
            .shard(coordinator_partition)
            .is_ok_and(|shard| shard.written.groups.contains_key(id));
        if is_stored {
            let gone = GroupRecord::Group { group: id.clone(), value: None };
            self.write(coordinator_partition, vec![gone], PendingOperation::NoResponse, scope);
        }
    }

    /// Emits trace events once all records written so far are committed, without a timeout.
    pub fn state(&mut self, coordinator_partition: i32, facts: Vec<Observation>, scope: &mut Scope<'_>) {
        if !facts.is_empty() {
            self.write_within(
                Duration::MAX,
                coordinator_partition,
                Vec::new(),
                PendingOperation::Facts(facts),
                scope,
            );
        }
    }

    /// Writes records to a partition. The operation `who` completes when they are committed, or fails
    /// immediately if they cannot be appended.
    pub fn write(
        &mut self,
        partition: i32,
        writing: impl Into<WriteBatch<GroupRecord>>,
        who: PendingOperation,
        scope: &mut Scope<'_>,
    ) {
        self.write_within(self.config.offsets_commit_timeout, partition, writing, who, scope);
    }

    /// Appends records without waiting for their commit.
    ///
    /// # Errors
    ///
    /// The error of a failed append. The state is then unchanged.
    pub fn append(
        &mut self,
        partition: i32,
        records: Vec<GroupRecord>,
        scope: &mut Scope<'_>,
    ) -> Result<(), ErrorCode> {
        let (empty, timeout) = (PendingOperation::NoResponse, self.config.offsets_commit_timeout);
        let written = self.runtime.write(partition, records, empty, timeout, scope.log, scope.now, scope.out);
        written.map_err(|(error, _)| error)
    }

    /// Writes records like [`Groups::write`], but with the given commit timeout.
    fn write_within(
        &mut self,
        timeout: Duration,
        partition: i32,
        writing: impl Into<WriteBatch<GroupRecord>>,
        who: PendingOperation,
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

    /// Completes pending operations with the result of their write.
    pub fn finish(
        &mut self,
        waiting: Vec<PendingOperation>,
        result: Result<(), ErrorCode>,
        scope: &mut Scope<'_>,
    ) {
        let result = result.map_err(told);
        for who in waiting {
            match (who, result) {
                (PendingOperation::NoResponse, _) | (PendingOperation::Facts(_), Err(_)) => {}
                (PendingOperation::Facts(facts), Ok(())) => {
                    facts.into_iter().for_each(|fact| scope.out.fact(fact))
                }
                (PendingOperation::Client { to, done, .. }, Ok(())) => scope.out.reply(to, done),
                (PendingOperation::Client { to, done, failed }, Err(error)) => {
                    scope.out.reply(to, failed(done, error))
                }
                (PendingOperation::Members { group, generation }, result) => {
                    self.act(&group, scope, |group, turn| group.assigned(generation, result, turn));
                }
                (PendingOperation::Returned { group, id, before }, result) => {
                    self.act(&group, scope, |group, turn| group.returned(&id, before, result, turn));
                }
                (PendingOperation::Deleted { deletion, place }, result) => {
                    self.deletions.settle(deletion, place, result, scope.out);
                }
            }
        }
    }
}

/// Builds the context for an operation on a classic group.
fn turn<'a>(
    config: &BrokerConfig,
    defects: &'a DefectSet,
    timers: &'a mut TimerQueue<GroupTimer>,
    scope: &'a mut Scope<'_>,
) -> GroupContext<'a> {
    let initial_delay = config.group_initial_rebalance_delay;
    GroupContext { now: scope.now, initial_delay, timers, out: scope.out, defects }
}
