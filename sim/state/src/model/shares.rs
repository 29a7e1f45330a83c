//! What has happened in each share-partition (KIP-932): at its leaders, and in the applications of its members.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, Offset, TopicId};
use broker::share::{SHARE_STATE_TOPIC, ShareChange, ShareEvent, Trigger, coordinator_key};
use broker::time::{Duration, Instant};
use broker::wire::share::{RecordState, StateBatch};
use plan::history::{ProcessingOutcome, ShareMemberEvent};
use plan::trace::{TraceEvent, offset_runs};
use plan::{HostId, PlannedShareMember};

use super::{DeadLetter, LogModel, Model};
use crate::ranges::{RangeMap, RangeSet};

/// After a disturbance, the time for the requests of members and leaders to time out and to be retried. Source: ours.
const RECOVERY: Duration = Duration::from_secs(120);

/// A share-partition: the group id, and the index of the log.
pub type ShareKey = (Arc<str>, usize);

/// An acquisition lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lock {
    pub member: Arc<str>,
    /// When it was acquired or last renewed.
    pub since: Instant,
    pub duration: Duration,
}

/// The state of an in-flight record at one leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InFlight {
    pub state: RecordState,
    pub delivery_count: i16,
    /// The lock of an acquired record. It is kept during `write`.
    pub lock: Option<Lock>,
    /// The write that must succeed for `state` to stay.
    pub write: Option<u64>,
}

/// A share-partition as one broker has it, from one read of the stored state on.
#[derive(Debug, Clone, Default)]
pub struct Load {
    /// The trace event of the read.
    pub event: u64,
    pub leader_epoch: LeaderEpoch,
    pub start: Offset,
    /// The offset after the last stored batch that it has read.
    pub stored_end: Offset,
    pub acquired: RangeSet,
    pub records: RangeMap<InFlight>,
}

/// The records that their holder has accepted or rejected in one request.
#[derive(Debug, Clone)]
pub struct Acknowledgement {
    /// The trace event at which the leader began to store it.
    pub event: u64,
    pub at: Instant,
    pub leader_epoch: LeaderEpoch,
    pub offsets: Vec<Range<Offset>>,
}

/// What the last event of a leader has replaced or completed.
#[derive(Debug, Clone, Default)]
pub struct ShareStep {
    /// The earlier states of the event's records, in the order of the event. Those without one were never delivered.
    pub before: Vec<(Range<Offset>, Option<InFlight>)>,
    /// [`SharePartition::max_start`] before the event.
    pub max_start: Offset,
    /// The acknowledgement whose write has succeeded.
    pub stored: Option<Acknowledgement>,
}

/// The history of one share-partition.
#[derive(Debug, Clone, Default)]
pub struct SharePartition {
    /// The last load on each broker.
    pub loads: VecMap<HostId, Load>,
    /// The acknowledgements that are being stored, by broker and write.
    pub pending: VecMap<(HostId, u64), Acknowledgement>,
    /// The acknowledgements that were stored, oldest first.
    pub acknowledgements: Vec<Acknowledgement>,
    /// The offsets of `acknowledgements`.
    pub acknowledged: RangeSet,
    /// The state epoch of the last initialization, if the trace has one.
    pub state_epoch: Option<i32>,
    /// The start offset of the first load.
    pub first_start: Option<Offset>,
    /// The highest start offset of any leader or initialization.
    pub max_start: Offset,
    /// The highest delivery limit so far.
    pub max_limit: i16,
    /// The offsets that any leader has acknowledged or archived, whether that was stored or not.
    pub completed: RangeSet,
    /// Those of them that a member has accepted.
    pub accepted: RangeSet,
    /// Those of them that a member has rejected.
    pub rejected: RangeSet,
    /// Those of them that have reached the delivery limit.
    pub exhausted: RangeSet,
    /// The number of deliveries whose locks have expired.
    pub expired_locks: u64,
    /// The offsets whose dead letters were committed to their topic.
    pub dead_letters: RangeSet,
    /// The offsets that a poll has returned.
    pub polled: RangeSet,
    /// The offsets that an application has processed successfully.
    pub processed: RangeSet,
    /// Those of them that it has processed more than once.
    pub processed_again: RangeSet,
    /// The offsets that an application has found impossible to process.
    pub unprocessable: RangeSet,
    /// The offsets of the poison record.
    pub poison: RangeSet,
}

/// The share-partitions of all groups.
#[derive(Debug, Clone, Default)]
pub struct Shares {
    pub partitions: VecMap<ShareKey, SharePartition>,
    /// The ids of the records that each group has processed successfully.
    pub processed_values: VecMap<Arc<str>, RangeSet>,
    /// The effect of the last event of a leader.
    pub step: ShareStep,
    /// The dead letters that a leader has appended and not committed.
    pub(super) uncommitted_letters: Vec<DeadLetter>,
    /// The committed end of each log, by its index, when the first member of a group started.
    ends_at_start: VecMap<Arc<str>, Vec<Offset>>,
    /// The number of partitions that a topic had when a group's coordinator first stored that the group has state for it.
    known_partitions: VecMap<(Arc<str>, TopicId), i32>,
}

/// Returns the offsets of a batch.
pub fn batch_offsets(batch: &StateBatch) -> Range<Offset> {
    batch.first_offset..batch.last_offset + 1
}

impl Load {
    /// Replaces the state of some records, and notes what it was.
    fn update(
        &mut self,
        offsets: Range<Offset>,
        step: &mut ShareStep,
        new: impl Fn(Option<InFlight>) -> Option<InFlight>,
    ) {
        for (part, old) in self.records.parts(offsets) {
            self.records.set(part.clone(), new(old.clone()));
            step.before.push((part, old));
        }
    }

    fn apply(&mut self, change: &ShareChange, now: Instant, step: &mut ShareStep) {
        let lock = |member: &Arc<str>, duration| Some(Lock { member: member.clone(), since: now, duration });
        match change {
            ShareChange::Acquired { member, records, lock_duration, .. } => {
                for range in records {
                    let state = RecordState::Acquired;
                    let delivery_count = range.delivery_count;
                    let new =
                        InFlight { state, delivery_count, lock: lock(member, *lock_duration), write: None };
                    self.update(range.first_offset..range.last_offset + 1, step, |_| Some(new.clone()));
                    self.acquired.insert_range(range.first_offset, range.last_offset + 1);
                }
            }
            ShareChange::Renewed { member, offsets: (first, last), lock_duration } => {
                let renewed = |old| InFlight { lock: lock(member, *lock_duration), ..old };
                self.update(self.start.max(*first)..last + 1, step, |old| old.map(renewed));
            }
            ShareChange::Changed { write, records, .. } => {
                for (_, batch @ StateBatch { state, delivery_count, .. }) in records {
                    let keeps_lock = write.is_some() || *state == RecordState::Acquired;
                    self.update(batch_offsets(batch), step, |old| {
                        let lock = if keeps_lock { old.and_then(|old| old.lock) } else { None };
                        Some(InFlight { state: *state, delivery_count: *delivery_count, lock, write: *write })
                    });
                }
            }
            ShareChange::Written { write, error: None } => self.records.retain(|_, record| {
                if record.write == Some(*write) {
                    record.write = None;
                    record.lock = None;
                }
                true
            }),
            ShareChange::StartAdvanced { to, .. } => {
                step.before = self.records.parts(std::mem::replace(&mut self.start, *to)..*to);
                self.records.retain(|offsets, record| offsets.end > *to || !record.state.is_terminal());
            }
            ShareChange::DeadLettered { offsets: (first, last), .. } => {
                let archive = |old: InFlight| match old.state {
                    RecordState::Archiving => InFlight { state: RecordState::Archived, ..old },
                    _ => old,
                };
                self.update(*first..last + 1, step, |old| old.map(archive));
            }
            ShareChange::Initialized { .. }
            | ShareChange::Loaded { .. }
            | ShareChange::NoStartOffset { .. }
            | ShareChange::Written { .. } => {}
        }
    }
}

impl SharePartition {
    fn apply(&mut self, host: HostId, change: &ShareChange, event: &TraceEvent) -> ShareStep {
        let mut step = ShareStep { max_start: self.max_start, ..ShareStep::default() };
        match change {
            ShareChange::Initialized { state_epoch, start_offset } => {
                self.state_epoch = Some(*state_epoch);
                self.max_start = self.max_start.max(*start_offset);
            }
            ShareChange::Loaded { leader_epoch, start_offset: start, batches, .. } => {
                let mut load = Load {
                    event: event.event,
                    leader_epoch: *leader_epoch,
                    start: *start,
                    stored_end: batches.last().map_or(*start, |batch| batch.last_offset + 1),
                    ..Load::default()
                };
                for batch @ &StateBatch { state, delivery_count, .. } in batches {
                    load.records.set(
                        batch_offsets(batch),
                        Some(InFlight { state, delivery_count, lock: None, write: None }),
                    );
                }
                self.loads.insert(host, load);
                self.max_start = self.max_start.max(*start);
            }
            ShareChange::Acquired { delivery_limit, .. } => {
                self.max_limit = self.max_limit.max(*delivery_limit)
            }
            ShareChange::Changed { write, records, .. } => {
                let offsets: Vec<_> =
                    records.iter().filter_map(|(trigger, batch)| self.complete(*trigger, batch)).collect();
                if let Some((write, load)) = write.zip(self.loads.get(&host)) {
                    let at = event.at;
                    let event = event.event;
                    let leader_epoch = load.leader_epoch;
                    self.pending.insert((host, write), Acknowledgement { event, at, leader_epoch, offsets });
                }
            }
            ShareChange::Written { write, error } => {
                let pending = self.pending.remove(&(host, *write));
                step.stored = if error.is_none() { pending } else { None };
                for stored in step.stored.iter().filter(|stored| !stored.offsets.is_empty()) {
                    self.acknowledged.extend(stored.offsets.iter().cloned());
                    self.acknowledgements.push(stored.clone());
                }
            }
            ShareChange::StartAdvanced { to, .. } => self.max_start = self.max_start.max(*to),
            ShareChange::NoStartOffset { .. }
            | ShareChange::Renewed { .. }
            | ShareChange::DeadLettered { .. } => {}
        }
        if let Some(load) = self.loads.get_mut(&host) {
            load.apply(change, event.at, &mut step);
        }
        step
    }

    /// Notes records with a new state. Returns their offsets if the holder has accepted or rejected them.
    fn complete(&mut self, trigger: Trigger, batch: &StateBatch) -> Option<Range<Offset>> {
        if trigger == Trigger::Expiry {
            self.expired_locks += batch_offsets(batch).count() as u64;
        }
        if batch.state <= RecordState::Acquired {
            return None;
        }
        let offsets = batch_offsets(batch);
        self.completed.insert_range(offsets.start, offsets.end);
        let set = match trigger {
            Trigger::Accept => &mut self.accepted,
            Trigger::Reject => &mut self.rejected,
            _ => {
                if trigger != Trigger::Gap && batch.delivery_count >= self.max_limit {
                    &mut self.exhausted
                } else {
                    return None;
                }
            }
        };
        set.insert_range(offsets.start, offsets.end);
        if !matches!(trigger, Trigger::Accept | Trigger::Reject) {
            return None;
        }
        Some(offsets)
    }

    /// Returns the stored acknowledgements of some offsets, each with the first range that they have in common.
    pub fn acknowledgements_of(
        &self,
        offsets: Range<Offset>,
    ) -> impl Iterator<Item = (&Acknowledgement, Range<Offset>)> {
        let is_any = !self.acknowledged.overlaps(offsets.start, offsets.end).is_empty();
        self.acknowledgements.iter().take_while(move |_| is_any).filter_map(move |acknowledgement| {
            let mut common = acknowledgement
                .offsets
                .iter()
                .map(|range| range.start.max(offsets.start)..range.end.min(offsets.end));
            Some((acknowledgement, common.find(|range| !range.is_empty())?))
        })
    }
}

impl crate::CheckerConfig {
    /// Returns whether the scenario has a share group.
    pub fn has_share_groups(&self) -> bool {
        !self.share_groups.is_empty()
    }

    /// Returns the id of the share group that has a member on this host, and that member.
    pub fn share_group_of(&self, host: HostId) -> Option<(&Arc<str>, &PlannedShareMember)> {
        self.share_groups
            .iter()
            .find_map(|(id, group)| Some((id, group.members.iter().find(|member| member.host == host)?)))
    }
}

impl Model {
    /// Returns the share-partitions.
    pub fn shares(&self) -> &Shares {
        &self.shares
    }

    /// Returns the share-partition of an event that the model has seen.
    pub fn share_partition(&self, event: &ShareEvent) -> Option<(ShareKey, &SharePartition)> {
        let key = (event.group.clone(), self.index_of(&event.log)?);
        self.shares.partitions.get(&key).map(|partition| (key, partition))
    }

    /// Returns the index of the log that stores the state of a share-partition.
    pub fn share_state_log(&self, (group, log): &ShareKey) -> Option<usize> {
        self.coordinator_log(SHARE_STATE_TOPIC, &coordinator_key(group, &self.log(*log).id))
    }

    /// Returns whether no recent fault or leader change can make a request fail that a leader sends for a share group.
    pub fn do_share_requests_succeed(&self) -> bool {
        let is_stable = |log: &LogModel| {
            self.is_writable(log) && (log.newest_epoch == 0 || self.now - log.changed_at > RECOVERY)
        };
        self.is_fault_free_for(RECOVERY) && self.logs().all(|(_, log)| log.id.is_metadata() || is_stable(log))
    }

    /// Returns whether a partition was added to its topic after the state of a share group had been initialized for that.
    pub fn is_added_share_partition(&self, (group, log): &ShareKey) -> bool {
        let id = &self.log(*log).id;
        let known = self.shares.known_partitions.get(&(group.clone(), id.topic_id));
        known.is_some_and(|count| id.partition.partition >= *count)
    }

    /// Returns the offset from which a share group must get every record of a log, once that is known. As for a consumer
    /// group, these are at least the records that were committed after its first member started.
    pub fn first_share_start(&self, key: &ShareKey) -> Option<Offset> {
        let is_earliest =
            self.config.share_groups.get(&key.0).is_some_and(|spec| spec.reset_policy() == "earliest");
        let first_start = self.shares.partitions.get(key).and_then(|partition| partition.first_start);
        // `failover-reads-all` covers what was deleted before a group has moved here.
        if is_earliest && self.group_moves.arrivals.contains_key(&*key.0) {
            return first_start.or(Some(0));
        }
        if is_earliest || self.is_added_share_partition(key) {
            return Some(0);
        }
        let at_start =
            self.shares.ends_at_start.get(&key.0).map(|ends| ends.get(key.1).copied().unwrap_or(0));
        at_start.into_iter().chain(first_start).min()
    }

    /// Notes the start of a process that may be the first member of a share group.
    pub(super) fn on_share_member_start(&mut self, host: HostId) {
        if let Some((group, _)) = self.config.share_group_of(host) {
            let ends = self.logs.iter().map(|log| log.committed.end()).collect();
            self.shares.ends_at_start.entry(group.clone()).or_insert(ends);
        }
    }

    pub(super) fn on_share_event(&mut self, event: &TraceEvent, host: HostId, share: &ShareEvent) {
        let key = (share.group.clone(), self.index(&share.log));
        let partition = self.shares.partitions.entry(key).or_default();
        match share.change {
            // An external client has altered or deleted the offsets of its group, so earlier acknowledgements do not count.
            ShareChange::Initialized { .. } if !self.config.share_groups.contains_key(&*share.group) => {
                (partition.pending, partition.acknowledgements, partition.acknowledged) = Default::default();
            }
            ShareChange::Loaded { start_offset, .. } => _ = partition.first_start.get_or_insert(start_offset),
            _ => {}
        }
        self.shares.step = partition.apply(host, &share.change, event);
    }

    pub(super) fn on_share_topic_initialized(&mut self, group: &Arc<str>, topic: TopicId) {
        let count = self.logs().filter(|(_, log)| log.id.topic_id == topic).count();
        self.shares.known_partitions.entry((group.clone(), topic)).or_insert(count as i32);
    }

    pub(super) fn on_share_member_event(&mut self, host: HostId, event: &ShareMemberEvent) {
        let (ShareMemberEvent::Polled { log, records } | ShareMemberEvent::Processed { log, records, .. }) =
            event
        else {
            return;
        };
        let Some(key) = self.share_key(host, log) else { return };
        let partition = self.shares.partitions.entry(key.clone()).or_default();
        match event {
            ShareMemberEvent::Processed { outcome: ProcessingOutcome::Accepted, .. } => {
                for (from, to) in
                    offset_runs(records).flat_map(|run| partition.processed.overlaps(run.start, run.end))
                {
                    partition.processed_again.insert_range(from, to);
                }
                partition.processed.insert_polled(records);
                let values = self.shares.processed_values.entry(key.0).or_default();
                for run in records.chunk_by(|record, next| record.1.0.wrapping_add(1) == next.1.0) {
                    values.insert_range(run[0].1.0 as i64, run[0].1.0 as i64 + run.len() as i64);
                }
            }
            ShareMemberEvent::Processed { outcome: ProcessingOutcome::Released, .. } => {}
            ShareMemberEvent::Processed { outcome, .. } => {
                partition.unprocessable.insert_polled(records);
                if *outcome == ProcessingOutcome::Poison {
                    partition.poison.insert_polled(records);
                }
            }
            _ => partition.polled.insert_polled(records),
        }
    }

    /// Returns the share-partition of a log for the group that has a member on this host.
    pub fn share_key(&self, member: HostId, log: &broker::ids::LogId) -> Option<ShareKey> {
        Some((self.config.share_group_of(member)?.0.clone(), self.index_of(log)?))
    }
}
