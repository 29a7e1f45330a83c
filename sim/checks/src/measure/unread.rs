//! Measures how long a partition had no consumer in a group.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use engine::history::HistoryEvent;
use engine::plan::HostId;
use engine::trace::{Fact, StopKind, TraceEvent, WorldFact};

use crate::model::GroupPartition;
use crate::{GroupSpec, Model};

/// The longest period in which no member of a group read a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Unread {
    /// The length of the period.
    pub time: Duration,
    /// The timeout setting that kept the partition assigned to a departed member, if that was the reason.
    pub because: Option<String>,
}

/// The fault types that isolate a running member from its brokers.
const HINDERING: [&str; 3] = ["partition", "half_open", "hold"];

/// The time since which a partition has had no reader, and whether that is because a departed member is still
/// in the group.
type Since = (Instant, bool);

/// Returns the setting that explains why a partition had no reader for `time` after its member left: the
/// longest timeout that had elapsed, unless the period was much longer than that.
fn reason(group: &GroupSpec, time: Duration) -> Option<String> {
    let (name, session) = &group.session;
    let settings = [(name.as_str(), *session), ("max.poll.interval.ms", group.rejoin)];
    let over = settings.into_iter().filter(|(_, setting)| *setting <= time);
    let (name, longest) = over.reduce(|one, other| if other.1 > one.1 { other } else { one })?;
    (time <= longest + *session * 2).then(|| format!("{name}={}", longest.as_millis()))
}

/// A tracker of which members read which partitions. It starts at a group's first assignment; the time until
/// then is measured separately.
#[derive(Debug, Clone, Default)]
pub(super) struct Readers {
    shares: VecMap<HostId, VecSet<TopicPartition>>,
    /// The assignments of paused members.
    paused: VecMap<HostId, VecSet<TopicPartition>>,
    /// The number of running members that are assigned each partition.
    readers: VecMap<GroupPartition, usize>,
    alone: VecMap<GroupPartition, Since>,
    /// The groups in which a fault has isolated a member from its brokers, so that an assignment does not
    /// prove that a partition is read.
    hindered: VecSet<Arc<str>>,
    /// For those groups, the time since which each partition has had undelivered records.
    due: VecMap<GroupPartition, Instant>,
    longest: VecMap<GroupPartition, Unread>,
}

impl Readers {
    /// Processes one event.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        self.follow_records(event, model);
        self.follow_shares(event, model);
    }

    fn follow_records(&mut self, event: &TraceEvent, model: &Model) {
        match &event.fact {
            Fact::World(WorldFact::FaultFired { kind, targets, .. })
                if HINDERING.contains(&kind.as_str()) =>
            {
                let groups = targets.iter().filter_map(|host| model.config().group_of(*host));
                self.hindered.extend(groups.map(Arc::from));
            }
            _ if self.hindered.is_empty() => {}
            Fact::Node(Observation::HighWatermark { log, from, to, leader: Some(_), .. }) => {
                let replica = model.log_of(&log.partition).zip(event.host);
                let replica = replica.and_then(|(log, host)| model.log(log).replica(host));
                if replica.is_none_or(|replica| replica.chain.first_data(*from, *to).is_none()) {
                    return;
                }
                let all = self.hindered.iter().map(|group| (group.clone(), log.partition.clone()));
                for of in all.filter(|of| self.readers.get(of).is_some_and(|readers| *readers > 0)) {
                    self.due.entry(of).or_insert(event.at);
                }
            }
            Fact::Client(HistoryEvent::Polled { partition, .. }) => {
                let Some(group) = event.host.and_then(|host| model.config().group_of(host)) else { return };
                let of = (Arc::from(group), partition.clone());
                if let Some(since) = self.due.remove(&of) {
                    self.was_alone(of, (since, false), event.at, model);
                }
            }
            _ => {}
        }
    }

    fn follow_shares(&mut self, event: &TraceEvent, model: &Model) {
        let is_about_shares = matches!(
            &event.fact,
            Fact::Client(
                HistoryEvent::GroupAssigned { .. }
                    | HistoryEvent::GroupRevoked { .. }
                    | HistoryEvent::LeftPaused { .. }
            ) | Fact::World(WorldFact::Stopped { .. } | WorldFact::Paused | WorldFact::Resumed)
        );
        let Some(host) = event.host.filter(|_| is_about_shares) else { return };
        let Some(group) = model.config().group_of(host).map(Arc::<str>::from) else { return };
        match &event.fact {
            Fact::Client(HistoryEvent::GroupAssigned { partitions, .. }) => {
                let share: VecSet<TopicPartition> = partitions.iter().cloned().collect();
                let before = self.shares.insert(host, share.clone()).unwrap_or_default();
                share.difference(&before).for_each(|one| self.gains(&group, one, event.at, model));
                before.difference(&share).for_each(|one| self.loses(&group, one, (event.at, false)));
            }
            Fact::Client(HistoryEvent::LeftPaused { partition }) => {
                self.shares.entry(host).or_default().remove(partition);
                self.loses(&group, partition, (event.at, false));
            }
            Fact::Client(HistoryEvent::GroupRevoked { .. }) => {
                self.gives_up(host, &group, (event.at, false));
            }
            Fact::World(WorldFact::Stopped { kind }) if *kind != StopKind::End => {
                // A dynamic member leaves the group if it stops cleanly. There must also be another member
                // that could have taken over.
                let facts = &model.config().groups[&*group];
                let mut others = facts.members.iter().filter(|member| **member != host);
                let keeps_place = (facts.is_static || !kind.is_orderly())
                    && others.any(|member| self.shares.contains_key(member));
                self.gives_up(host, &group, (event.at, keeps_place));
                self.paused.remove(&host);
            }
            // A paused member keeps its assignment but reads nothing.
            Fact::World(WorldFact::Paused) => {
                let share = self.gives_up(host, &group, (event.at, true));
                self.paused.insert(host, share);
            }
            Fact::World(WorldFact::Resumed) => {
                let share = self.paused.remove(&host).unwrap_or_default();
                share.iter().for_each(|one| self.gains(&group, one, event.at, model));
                self.shares.insert(host, share);
            }
            _ => {}
        }
    }

    fn gives_up(&mut self, host: HostId, group: &Arc<str>, since: Since) -> VecSet<TopicPartition> {
        let share = self.shares.remove(&host).unwrap_or_default();
        share.iter().for_each(|one| self.loses(group, one, since));
        share
    }

    fn gains(&mut self, group: &Arc<str>, partition: &TopicPartition, now: Instant, model: &Model) {
        let of = (group.clone(), partition.clone());
        *self.readers.entry(of.clone()).or_default() += 1;
        if let Some(since) = self.alone.remove(&of) {
            self.was_alone(of, since, now, model);
        }
    }

    fn loses(&mut self, group: &Arc<str>, partition: &TopicPartition, since: Since) {
        let of = (group.clone(), partition.clone());
        let readers = self.readers.entry(of.clone()).or_default();
        *readers = readers.saturating_sub(1);
        if *readers == 0 {
            self.alone.entry(of).or_insert(since);
        }
    }

    /// Records a period without a reader. Time before the partition's first write does not count.
    fn was_alone(&mut self, of: GroupPartition, (since, keeps_place): Since, now: Instant, model: &Model) {
        let lines = model.log_of(&of.1).map(|log| &model.log(log).lines);
        let Some((_, first)) = lines.and_then(|lines| lines.first_key_value()) else { return };
        let time = now - since.max(first.at);
        let because = if keeps_place { reason(&model.config().groups[&*of.0], time) } else { None };
        let longest = self.longest.entry(of).or_default();
        if time > longest.time {
            *longest = Unread { time, because };
        }
    }

    /// Records that a partition exists. If it is new to a group that is already consuming, it has no reader
    /// yet.
    pub fn exists(&mut self, partition: &TopicPartition, now: Instant, model: &Model) {
        for (group, facts) in &model.config().groups {
            let of: GroupPartition = (Arc::from(group.as_str()), partition.clone());
            let has_begun = facts.members.iter().any(|member| self.shares.contains_key(member));
            if facts.wants(&partition.topic) && has_begun && !self.readers.contains_key(&of) {
                self.readers.insert(of.clone(), 0);
                self.alone.insert(of, (now, false));
            }
        }
    }

    /// Forgets the open periods of a deleted topic.
    pub fn topic_gone(&mut self, topic: &str) {
        self.alone.retain(|(_, partition), _| *partition.topic != *topic);
        self.due.retain(|(_, partition), _| *partition.topic != *topic);
    }

    /// Ends the run and returns the longest periods, by group and partition.
    pub fn finish(mut self, now: Instant, model: &Model) -> VecMap<GroupPartition, Unread> {
        for (of, since) in std::mem::take(&mut self.alone) {
            self.was_alone(of, since, now, model);
        }
        self.longest
    }
}
