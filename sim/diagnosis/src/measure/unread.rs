//! Measures how long a partition had no consumer in a group.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use scenarios::model::FaultType;
use state::{GroupPartition, GroupSpec, Model};

/// The longest period in which no member of a group read a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnreadPeriod {
    /// The start of the period.
    pub since: Instant,
    /// The length of the period.
    pub time: Duration,
    /// The timeout setting that kept the partition assigned to a departed member, if that was the reason.
    pub because: Option<String>,
}

/// The fault types that isolate a running member from its brokers.
const ISOLATING_FAULTS: [FaultType; 3] = [FaultType::Partition, FaultType::HalfOpen, FaultType::Hold];

/// The time from which undelivered records show that a partition is not being read. Source: ours.
const LONG_DELIVERY: Duration = Duration::from_secs(1);

/// The time since which a partition has had no reader, and whether that is because a departed member is still
/// in the group.
type Since = (Instant, bool);

/// Returns the setting that explains why a partition had no reader for `time` after its member left: the
/// longest timeout that had elapsed, unless the period was much longer than that.
fn timeout_setting(group: &GroupSpec, time: Duration) -> Option<String> {
    let (name, session) = &group.session_timeout;
    let settings = [(name.as_str(), *session), ("max.poll.interval.ms", group.rebalance_timeout)];
    let over = settings.into_iter().filter(|(_, setting)| *setting <= time);
    let (name, longest) = over.reduce(|longest, other| if other.1 > longest.1 { other } else { longest })?;
    if time > longest + *session * 2 {
        return None;
    }
    Some(format!("{name}={}", longest.as_millis()))
}

/// A tracker of which members read which partitions. It starts at a group's first assignment; the time until
/// then is measured separately.
#[derive(Debug, Clone, Default)]
pub(super) struct ReaderTracker {
    assignments: VecMap<HostId, VecSet<TopicPartition>>,
    /// The assignments of paused members.
    paused: VecMap<HostId, VecSet<TopicPartition>>,
    /// The number of running members that are assigned each partition.
    readers: VecMap<GroupPartition, usize>,
    unassigned_since: VecMap<GroupPartition, Since>,
    /// The groups in which a fault has isolated a member from its brokers, so that an assignment does not
    /// prove that a partition is read.
    isolated: VecSet<Arc<str>>,
    /// For those groups, the time since which each partition has had undelivered records.
    undelivered_since: VecMap<GroupPartition, Instant>,
    /// Once there is such a group, the highest high watermark of each log. A new leader's starts below it.
    committed: VecMap<usize, Offset>,
    longest: VecMap<GroupPartition, UnreadPeriod>,
}

impl ReaderTracker {
    /// Processes one event.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        self.track_records(event, model);
        self.track_assignments(event, model);
        if matches!(event.data, EventData::World(_)) {
            self.unassigned_since.retain(|(group, _), _| !model.is_on_other_cluster(group));
            self.undelivered_since.retain(|(group, _), _| !model.is_on_other_cluster(group));
        }
    }

    fn track_records(&mut self, event: &TraceEvent, model: &Model) {
        match &event.data {
            EventData::World(WorldEvent::FaultFired { kind, targets, .. })
                if ISOLATING_FAULTS.contains(kind) =>
            {
                let groups = targets.iter().filter_map(|host| model.config().group_of(*host));
                self.isolated.extend(groups.map(Arc::from));
                self.committed.extend(model.logs().map(|(index, log)| (index, log.committed.end())));
            }
            _ if self.isolated.is_empty() => {}
            EventData::Node(Observation::HighWatermark { log, from, to, leader: Some(_), .. }) => {
                let Some((index, host)) = model.log_of(&log.partition).zip(event.host) else { return };
                let from = self
                    .committed
                    .insert(index, model.log(index).committed.end())
                    .map_or(*from, |end| end.max(*from));
                let replica = if from < *to { model.log(index).replica(host) } else { None };
                if replica.is_none_or(|replica| replica.chain.first_data_offset(from, *to).is_none()) {
                    return;
                }
                let all = self.isolated.iter().map(|group| (group.clone(), log.partition.clone()));
                for key in all.filter(|key| self.readers.get(key).is_some_and(|readers| *readers > 0)) {
                    self.undelivered_since.entry(key).or_insert(event.at);
                }
            }
            EventData::Client(HistoryEvent::Polled { partition, .. }) => {
                let Some(group) = event.host.and_then(|host| model.config().group_of(host)) else { return };
                let key = (Arc::from(group), partition.clone());
                if let Some(since) =
                    self.undelivered_since.remove(&key).filter(|since| event.at - *since >= LONG_DELIVERY)
                {
                    self.record_unread_period(key, (since, false), event.at, model);
                }
            }
            _ => {}
        }
    }

    fn track_assignments(&mut self, event: &TraceEvent, model: &Model) {
        let changes_assignment = matches!(
            &event.data,
            EventData::Client(
                HistoryEvent::GroupAssigned { .. }
                    | HistoryEvent::GroupRevoked { .. }
                    | HistoryEvent::LeftPaused { .. }
            ) | EventData::World(WorldEvent::Stopped { .. } | WorldEvent::Paused | WorldEvent::Resumed)
        );
        let Some(host) = event.host else { return };
        if !changes_assignment {
            return;
        }
        let Some(group) = model.config().group_of(host).map(Arc::<str>::from) else { return };
        match &event.data {
            EventData::Client(HistoryEvent::GroupAssigned { partitions, .. }) => {
                let assigned: VecSet<TopicPartition> = partitions.iter().cloned().collect();
                let before = self.assignments.insert(host, assigned.clone()).unwrap_or_default();
                for partition in assigned.difference(&before) {
                    self.add_reader(&group, partition, event.at, model);
                }
                for partition in before.difference(&assigned) {
                    self.remove_reader(&group, partition, (event.at, false));
                }
            }
            EventData::Client(HistoryEvent::LeftPaused { partition }) => {
                self.assignments.entry(host).or_default().remove(partition);
                self.remove_reader(&group, partition, (event.at, false));
            }
            EventData::Client(HistoryEvent::GroupRevoked { .. }) => {
                self.revoke_all(host, &group, (event.at, false));
            }
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                // A dynamic member leaves the group if it stops cleanly. There must also be another member
                // that could have taken over.
                let spec = &model.config().groups[&*group];
                let mut others = spec.members.iter().filter(|member| **member != host);
                let stays_in_group = (spec.is_static || !kind.is_controlled_shutdown())
                    && others.any(|member| self.assignments.contains_key(member));
                self.revoke_all(host, &group, (event.at, stays_in_group));
                self.paused.remove(&host);
            }
            // A paused member keeps its assignment but reads nothing.
            EventData::World(WorldEvent::Paused) => {
                let assigned = self.revoke_all(host, &group, (event.at, true));
                self.paused.insert(host, assigned);
            }
            EventData::World(WorldEvent::Resumed) => {
                let assigned = self.paused.remove(&host).unwrap_or_default();
                for partition in assigned.iter() {
                    self.add_reader(&group, partition, event.at, model);
                }
                self.assignments.insert(host, assigned);
            }
            _ => {}
        }
    }

    fn revoke_all(&mut self, host: HostId, group: &Arc<str>, since: Since) -> VecSet<TopicPartition> {
        let assigned = self.assignments.remove(&host).unwrap_or_default();
        for partition in assigned.iter() {
            self.remove_reader(group, partition, since);
        }
        assigned
    }

    fn add_reader(&mut self, group: &Arc<str>, partition: &TopicPartition, now: Instant, model: &Model) {
        let key = (group.clone(), partition.clone());
        *self.readers.entry(key.clone()).or_default() += 1;
        if let Some(since) = self.unassigned_since.remove(&key) {
            self.record_unread_period(key, since, now, model);
        }
    }

    fn remove_reader(&mut self, group: &Arc<str>, partition: &TopicPartition, since: Since) {
        let key = (group.clone(), partition.clone());
        let readers = self.readers.entry(key.clone()).or_default();
        *readers = readers.saturating_sub(1);
        if *readers == 0 {
            self.unassigned_since.entry(key).or_insert(since);
        }
    }

    /// Records a period without a reader. Time before the partition's first write does not count, nor does a
    /// partition that no longer exists.
    fn record_unread_period(
        &mut self,
        key: GroupPartition,
        (since, stays_in_group): Since,
        now: Instant,
        model: &Model,
    ) {
        let log = model.log_of(&key.1).map(|log| model.log(log)).filter(|log| !log.is_deleted);
        let lines = log.map(|log| &log.appends_by_epoch);
        let Some((_, first)) = lines.and_then(|lines| lines.first_key_value()) else { return };
        let time = now - since.max(first.at);
        let because =
            if stays_in_group { timeout_setting(&model.config().groups[&*key.0], time) } else { None };
        let longest = self.longest.entry(key).or_default();
        if time > longest.time {
            *longest = UnreadPeriod { since: since.max(first.at), time, because };
        }
    }

    /// Records that a partition exists. If it is new to a group that is already consuming, it has no reader
    /// yet.
    pub fn on_partition_seen(&mut self, partition: &TopicPartition, now: Instant, model: &Model) {
        for (group, spec) in &model.config().groups {
            let key: GroupPartition = (Arc::from(group.as_str()), partition.clone());
            let has_begun = spec.members.iter().any(|member| self.assignments.contains_key(member));
            if spec.subscribes_to(&partition.topic) && has_begun && !self.readers.contains_key(&key) {
                self.readers.insert(key.clone(), 0);
                self.unassigned_since.insert(key, (now, false));
            }
        }
    }

    /// Ends the run and returns the longest periods, by group and partition.
    pub fn finish(mut self, now: Instant, model: &Model) -> VecMap<GroupPartition, UnreadPeriod> {
        for (key, since) in std::mem::take(&mut self.unassigned_since) {
            self.record_unread_period(key, since, now, model);
        }
        self.longest
    }
}
