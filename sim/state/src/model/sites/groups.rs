//! The consumer groups that a failover can move.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use plan::history::Value;

use super::{CopiedPartition, Flow, Record, SiteModel};
use crate::ContributingEvent;

/// The records of one poll and one partition.
#[derive(Debug, Clone)]
pub struct Delivery {
    pub log: usize,
    pub records: Vec<(Offset, Value)>,
    pub at: Instant,
}

/// A position that a group has got from `auto.offset.reset`, an operator or a deleted topic.
#[derive(Debug, Clone)]
pub struct Jump {
    pub log: usize,
    pub offset: Offset,
    pub event: ContributingEvent,
}

/// One group of the first cluster, wherever its members run.
#[derive(Debug, Clone, Default)]
pub struct MovableGroup {
    pub topics: VecSet<String>,
    /// The setting, as in `auto.offset.reset=latest`, unless its value is `earliest`.
    pub reset_policy: Option<String>,
    /// Whether that value is `none`.
    pub needs_offsets: bool,
    /// Whether it has `group.protocol=consumer`, which ZooKeeper mode lacks.
    pub needs_kraft: bool,
    pub deliveries: Vec<Delivery>,
    /// By log of the first cluster, the position before the first failover. That cluster's checks cover what is below it.
    pub passed: VecMap<usize, Offset>,
    /// By log, the high watermark that its current members have reached.
    pub caught_up: VecMap<usize, Offset>,
    /// The resets by `auto.offset.reset` since the first failover.
    pub resets: Vec<Jump>,
    /// The positions, since the first failover, at offsets that it had committed in a deleted topic of the same name.
    pub stale_positions: Vec<Jump>,
    /// The resets by an operator.
    pub requested_resets: Vec<Jump>,
    /// The delivered records that an operator has told the group to read again.
    pub replays: BTreeSet<Value>,
    /// The error with which one of its current members has exited.
    pub exit: Option<String>,
    /// The times at which it first received a record after a failover, or found that it had none to read.
    pub resumptions: Vec<Instant>,
    /// Whether that has yet to happen after the last failover.
    pub(super) is_resuming: bool,
}

impl MovableGroup {
    pub(super) fn resume(&mut self, now: Instant) {
        self.resumptions.extend(std::mem::take(&mut self.is_resuming).then_some(now));
    }

    /// Notes that an operator moves the group's offset, so that it must read the records from there on again.
    pub(super) fn reset_by_request(&mut self, jump: Jump) {
        for delivery in self.deliveries.iter_mut().filter(|delivery| delivery.log == jump.log) {
            let kept = delivery.records.partition_point(|(offset, _)| *offset < jump.offset);
            self.replays.extend(delivery.records.drain(kept..).map(|(_, value)| value));
        }
        self.requested_resets.push(jump);
    }

    /// Returns the records that were delivered in a period.
    pub fn delivered(&self, period: impl std::ops::RangeBounds<Instant>) -> BTreeSet<Value> {
        let deliveries = self.deliveries.iter().filter(|delivery| period.contains(&delivery.at));
        deliveries.flat_map(|delivery| &delivery.records).map(|(_, value)| *value).collect()
    }
}

/// The reason why a group has no offset on the target of a flow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MissingOffset {
    /// The topic is not a copy.
    OwnTopic,
    /// `sync.group.offsets.enabled` is false.
    SyncDisabled,
    /// The flow's `groups` or `groups.exclude` leaves the group out.
    Excluded,
    /// The group has the streams protocol.
    StreamsGroup,
    /// The flow has sent no offset sync for the partition.
    NoSync,
    /// The flow has written no checkpoint for the group. The values are the seconds between two listings of the groups,
    /// and between two checkpoints.
    NoCheckpoint(u64, u64),
    /// The checkpoint was not committed. The value is the seconds between two commits.
    NotCommitted(u64),
}

impl fmt::Display for MissingOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MissingOffset::OwnTopic => f.write_str("it had never read this topic on its new cluster"),
            MissingOffset::SyncDisabled => f.write_str("sync.group.offsets.enabled=false"),
            MissingOffset::Excluded => f.write_str("the flow excludes the group"),
            MissingOffset::NoSync => f.write_str("MirrorMaker had sent no offset sync for the partition"),
            MissingOffset::StreamsGroup => {
                f.write_str("MirrorMaker does not list groups with group.protocol=streams")
            }
            MissingOffset::NoCheckpoint(refresh, interval) => write!(
                f,
                "it had no checkpoint yet: refresh.groups.interval.seconds={refresh}, emit.checkpoints.interval.seconds={interval}"
            ),
            MissingOffset::NotCommitted(interval) => write!(
                f,
                "a checkpoint is committed every sync.group.offsets.interval.seconds={interval}, and only while the group has no member on the target"
            ),
        }
    }
}

impl SiteModel {
    /// Returns why a flow has not committed an offset of a group for a source partition by this time.
    pub fn why_no_offset(
        &self,
        flow: &Flow,
        group: &str,
        partition: &TopicPartition,
        at: Instant,
    ) -> MissingOffset {
        let config = flow.config();
        let first = flow.partitions.get(partition).and_then(|own| own.checkpoints.get(group)?.first());
        let first_sync = flow.partitions.get(partition).and_then(|own| own.syncs.first());
        match () {
            () if self.streams_groups.contains(group) => MissingOffset::StreamsGroup,
            () if !config.syncs_group_offsets => MissingOffset::SyncDisabled,
            () if !config.mirrors_group(group) => MissingOffset::Excluded,
            () if first_sync.is_none_or(|sync| sync.at > at) => MissingOffset::NoSync,
            () if first.is_some_and(|first| first.at < at) => {
                MissingOffset::NotCommitted(config.group_sync_interval.as_secs())
            }
            () => MissingOffset::NoCheckpoint(
                config.refresh_groups_interval.as_secs(),
                config.checkpoint_interval.as_secs(),
            ),
        }
    }

    /// Returns the partitions that producers have written for a moved group, each with its index and with the copies on
    /// the group's last cluster. If only the producers have moved, these are the partitions of the other clusters.
    pub fn inputs_of<'a>(
        &'a self,
        group: &'a MovableGroup,
    ) -> impl Iterator<Item = (usize, &'a CopiedPartition)> {
        let cluster = self.groups_at.filter(|cluster| !self.lost.contains_key(cluster));
        self.copied.iter().enumerate().filter(move |(_, one)| {
            let leads_there = |flow: &Flow| {
                (flow.planned.from, Some(flow.planned.to)) == (one.cluster, cluster)
                    && flow.topics.contains_key(&one.partition.topic)
            };
            let is_left_behind = self.groups_at.is_none() && !self.failovers.is_empty() && one.cluster != 0;
            (cluster.is_some() || is_left_behind)
                && self.sites.accepts_clients(one.cluster)
                && group.topics.contains(&*one.partition.topic)
                && one.flow == self.flows.iter().position(leads_there)
        })
    }

    /// Returns each reader that cannot move with its partitions on the other surviving clusters, and their indexes.
    pub fn inputs_left_behind(&self) -> impl Iterator<Item = (&Arc<str>, usize, &CopiedPartition)> {
        self.unmovable_readers.iter().flat_map(move |(id, topic)| {
            let own = self.copied.iter().enumerate().filter(move |(_, one)| {
                one.flow.is_none()
                    && one.cluster != 0
                    && !self.is_lost(one.cluster)
                    && *one.partition.topic == **topic
            });
            own.map(move |(index, one)| (id, index, one))
        })
    }

    /// Returns whether a producer has written this record after a failover.
    pub fn is_of_moved_producer(&self, record: &Record) -> bool {
        let site = &self.sites.all[self.logs[record.log].cluster];
        site.standby_producers.iter().any(|one| one.number == record.value().load())
    }

    /// Returns the number of groups and other readers that were on a site when it was lost, and have not moved since.
    pub fn lost_readers(&self) -> usize {
        let unmovable = BTreeSet::from_iter(self.unmovable_readers.iter().map(|(id, _)| id)).len();
        let others = self
            .sites
            .others
            .iter()
            .map(|plan| BTreeSet::from_iter(plan.members.iter().map(|one| &one.group)).len());
        let all = [(0, unmovable), (self.groups_at.unwrap_or(0), self.groups.len())]
            .into_iter()
            .chain((1..).zip(others));
        all.filter(|(cluster, _)| self.is_lost(*cluster)).map(|(_, count)| count).sum()
    }

    /// Returns whether a moved group must receive a record of one of [its inputs](SiteModel::inputs_of). A record that
    /// is lost with its site, or that a flow has not copied, is reported as such.
    pub fn is_due(&self, group: &MovableGroup, input: &CopiedPartition, record: &Record) -> bool {
        let exists = match (input.flow, input.target) {
            (None, _) => !self.lost.contains_key(&input.cluster),
            (_, target) => target
                .is_some_and(|log| record.copies.iter().any(|copy| !self.logs[log].is_compacted_at(*copy))),
        };
        (exists && !self.had_expired_at_loss(record) || record.survives_elsewhere)
            && record.is_durable
            && group.passed.get(&record.log) <= Some(&record.offset)
    }
}
