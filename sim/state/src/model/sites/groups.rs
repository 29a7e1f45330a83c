//! The consumer groups, transforms, stream applications and share groups that a failover can move.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use plan::history::Value;
use plan::{GroupProtocol, Plan};
use scenarios::model::Target;

use super::{CopiedPartition, Flow, LogKey, Record, SiteModel};
use crate::{CheckerConfig, ContributingEvent, LogModel};

/// The records of one poll and one partition.
#[derive(Debug, Clone)]
pub struct Delivery {
    pub log: LogKey,
    pub records: Vec<(Offset, Value)>,
    pub at: Instant,
}

/// A position that a group has got from `auto.offset.reset`, an operator or a deleted topic.
#[derive(Debug, Clone)]
pub struct Jump {
    pub log: LogKey,
    pub offset: Offset,
    pub event: ContributingEvent,
}

/// A change of a group's committed offset, as its coordinator has accepted it.
#[derive(Debug, Clone, Copy)]
pub struct GroupCommit {
    /// `None` if the offset was deleted.
    pub offset: Option<Offset>,
    /// The partition's log at that time.
    pub log: LogKey,
    /// Whether it came neither from a member nor from an operator.
    pub is_by_mirror: bool,
    pub at: Instant,
}

/// One group of the first cluster, wherever its members run.
#[derive(Debug, Clone, Default)]
pub struct MovableGroup {
    /// The topics that it subscribes to, and those from which it restores its stores.
    pub topics: VecSet<String>,
    /// Those of `topics` that are changelogs or global tables.
    pub state_topics: VecSet<String>,
    /// Whether it is a stream application, which reads no copy that has another name than its topic.
    is_stream: bool,
    /// Whether it commits its offsets in transactions.
    is_transactional: bool,
    /// The setting, as in `auto.offset.reset=latest`, unless its value is `earliest`.
    pub reset_policy: Option<String>,
    pub deliveries: Vec<Delivery>,
    /// By log of the first cluster, the position before the first failover. That cluster's checks cover what is below it.
    pub passed: VecMap<LogKey, Offset>,
    /// By log, its first position after the last failover, with its time. Its new cluster's checks cover what follows.
    pub first_positions: VecMap<LogKey, (Offset, Instant)>,
    /// By log, the high watermark that its current members have reached.
    pub caught_up: VecMap<LogKey, Offset>,
    /// The resets by `auto.offset.reset` since the first failover.
    pub resets: Vec<Jump>,
    /// The positions, since the first failover, at offsets that it had committed in a deleted topic of the same name.
    pub stale_positions: Vec<Jump>,
    /// The resets by an operator.
    pub requested_resets: Vec<Jump>,
    /// The delivered records that an operator has told the group to read again.
    pub replays: BTreeSet<Value>,
    /// Whether one of its current members has exited with an error.
    pub(super) has_exited: bool,
    /// The times at which it first received a record after a failover, or found that it had none to read.
    pub resumptions: Vec<Instant>,
    /// Whether that has yet to happen after the last failover.
    pub(super) is_resuming: bool,
}

impl MovableGroup {
    /// Returns the groups of the first cluster.
    pub(super) fn all(plan: &Plan, config: &CheckerConfig) -> VecMap<Arc<str>, MovableGroup> {
        let mut groups: VecMap<Arc<str>, MovableGroup> = VecMap::new();
        for (id, host, topics) in plan.all_members() {
            if plan.standby.contains(&host) || plan.multi_cluster.moved_clients.contains(&host) {
                continue;
            }
            let group = groups.entry(id.as_str().into()).or_default();
            group.topics.extend(topics.iter().cloned());
            if let Some(member) = plan.members.iter().find(|member| member.host == host) {
                let policy = member.config.typed().consumer.skipping_reset_policy();
                group.reset_policy = group.reset_policy.take().or(policy.map(|policy| policy.to_string()));
                group.is_transactional = member.transactional_id().is_some();
            } else if let policy = plan.share_groups[id].reset_policy()
                && policy != "earliest"
            {
                group.reset_policy = Some(format!("share.auto.offset.reset={policy}"));
            }
            if let Some(spec) = config.streams.get(id) {
                let names = spec.topology.topics.iter().map(|topic| topic.name.to_string());
                group
                    .state_topics
                    .extend(names.filter(|name| spec.is_changelog(name) || spec.is_global(name)));
                group.topics.extend(group.state_topics.iter().cloned());
                group.is_stream = true;
            }
        }
        groups
    }

    /// Returns whether it reads a log that has one of its topics, or a copy of one.
    pub fn reads(&self, log: &LogModel) -> bool {
        !self.is_stream || self.topics.contains(&*log.id.partition.topic)
    }

    pub(super) fn resume(&mut self, now: Instant) {
        if std::mem::take(&mut self.is_resuming) {
            self.resumptions.push(now);
        }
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
    /// It is a share group.
    ShareGroup,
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
            MissingOffset::ShareGroup => f.write_str("MirrorMaker does not copy the state of share groups"),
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
    /// Forgets what transactional groups have received beyond their offsets, because a failover ends their members.
    pub(super) fn discard_open_transactions(&mut self) {
        let mut groups = std::mem::take(&mut self.groups);
        for (id, group) in groups.iter_mut().filter(|(_, group)| group.is_transactional) {
            for Delivery { log, records, .. } in &mut group.deliveries {
                let commits = self.commits_of(log.cluster, id, &self.log(*log).id.partition).iter();
                let end =
                    commits.filter(|commit| commit.log == *log).filter_map(|commit| commit.offset).max();
                records.retain(|(offset, _)| Some(*offset) < end);
            }
        }
        self.groups = groups;
    }

    /// Returns whether a group has `group.protocol=streams` on the source of a flow, which then does not list it.
    pub fn is_streams_group(&self, flow: &Flow, group: &str) -> bool {
        let mut members = self.plans[flow.planned.from].members.iter().filter(|member| member.group == group);
        members.any(|member| member.config.typed().consumer.protocol == GroupProtocol::Streams)
    }

    /// Returns the committed offset of a group at a time.
    pub fn offset_at(
        &self,
        cluster: usize,
        group: &Arc<str>,
        partition: &TopicPartition,
        time: Instant,
    ) -> Option<Offset> {
        let last = self.commits_of(cluster, group, partition).iter().rfind(|commit| commit.at <= time)?;
        let offset = last.offset?;
        let is_deleted = self.log(last.log).history.deleted_at.is_some_and(|at| at <= time);
        if is_deleted { None } else { Some(offset) }
    }

    /// Returns the changes of a group's offset, oldest first.
    pub fn commits_of(&self, cluster: usize, group: &Arc<str>, partition: &TopicPartition) -> &[GroupCommit] {
        self.commits.get(&(cluster, group.clone(), partition.clone())).map_or(&[], Vec::as_slice)
    }

    /// Returns whether a member of a group had started on the target of a flow by this time.
    pub fn has_run_on_target(&self, flow: &Flow, group: &str, time: Instant) -> bool {
        let members = self.plans[flow.planned.to].static_members(&Target::Members(group.to_owned()));
        members.iter().any(|host| self.client_starts.get(host).is_some_and(|start| *start <= time))
    }

    /// Returns why a flow has not committed an offset of a group for a source partition by this time.
    pub fn why_no_offset(
        &self,
        flow: &Flow,
        group: &str,
        partition: &TopicPartition,
        at: Instant,
    ) -> MissingOffset {
        let config = flow.config();
        let first =
            flow.partitions.get(partition).and_then(|mirrored| mirrored.checkpoints.get(group)?.first());
        let first_sync = flow.partitions.get(partition).and_then(|mirrored| mirrored.syncs.first());
        if self.is_streams_group(flow, group) {
            return MissingOffset::StreamsGroup;
        }
        if !config.syncs_group_offsets {
            return MissingOffset::SyncDisabled;
        }
        if !config.mirrors_group(group) {
            return MissingOffset::Excluded;
        }
        if first_sync.is_none_or(|sync| sync.at > at) {
            return MissingOffset::NoSync;
        }
        match first {
            Some(first) if first.at < at => MissingOffset::NotCommitted(config.group_sync_interval.as_secs()),
            _ => MissingOffset::NoCheckpoint(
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
        self.copied.iter().enumerate().filter(move |(_, copied)| {
            let leads_there = |flow: &Flow| {
                (flow.planned.from, Some(flow.planned.to)) == (copied.cluster, cluster)
                    && flow.topics.contains_key(&copied.partition.topic)
            };
            let is_left_behind =
                self.groups_at.is_none() && !self.failovers.is_empty() && copied.cluster != 0;
            let has_failed_over = cluster.is_some() || is_left_behind;
            let is_subscribed = || group.topics.contains(&*copied.partition.topic);
            has_failed_over
                && self.sites.accepts_clients(copied.cluster)
                && is_subscribed()
                && copied.flow == self.flows.iter().position(leads_there)
        })
    }

    /// Returns the groups that stayed when their producers moved, each with the number of records that it never got.
    pub fn unreachable_records(&self) -> Vec<(&Arc<str>, u64)> {
        let mut all = Vec::new();
        if self.groups_at.is_some() || self.failovers.is_empty() {
            return all;
        }
        for (id, group) in &self.groups {
            let delivered = group.delivered(..);
            let mut count = 0;
            for (_, input) in self.inputs_of(group) {
                let due = input.records.iter().filter(|record| self.is_due(group, input, record));
                count += due.filter(|record| !delivered.contains(&record.value())).count() as u64;
            }
            if count > 0 {
                all.push((id, count));
            }
        }
        all
    }

    /// Returns whether a record or its copy is at or after the offset at which a group began on its last cluster.
    pub fn is_ahead_of(&self, id: &Arc<str>, input: &CopiedPartition, record: &Record) -> bool {
        let copy = input.target.zip(record.copies.last().copied());
        let (log, offset) = copy.unwrap_or((record.log, record.offset));
        let committed = self.commits_of(log.cluster, id, &self.log(log).id.partition).last();
        let first = self.groups[id].first_positions.get(&log).map(|(first, _)| *first);
        Some(log.cluster) == self.groups_at
            && !self.log(log).is_deleted
            && self.groups[id].reads(&self.log(log))
            && first.or(committed.and_then(|commit| commit.offset)) <= Some(offset)
    }

    /// Returns whether a moved group must receive a record of one of [its inputs](SiteModel::inputs_of). A record that
    /// is lost with its site, or that a flow has not copied, is reported as such.
    pub fn is_due(&self, group: &MovableGroup, input: &CopiedPartition, record: &Record) -> bool {
        let exists = match (input.flow, input.target) {
            (None, _) => !self.lost.contains_key(&input.cluster),
            (_, target) => target
                .is_some_and(|log| record.copies.iter().any(|copy| !self.log(log).is_compacted_at(*copy))),
        };
        let is_readable = (exists && !self.had_expired_at_loss(record)) || record.survives_elsewhere;
        let was_passed = || group.passed.get(&record.log) > Some(&record.offset);
        is_readable && record.is_durable && !was_passed()
    }
}
