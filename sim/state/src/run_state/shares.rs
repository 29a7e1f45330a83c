//! How far share groups have got.

use broker::collections::VecMap;
use broker::ids::{LogId, Offset, TopicPartition};
use broker::share::{ShareChange, ShareEvent};
use plan::history::ShareMemberEvent;
use plan::{HostId, PlannedShareGroup};

use super::{ClusterState, StateChanges};

/// A share group. One of external clients has no planned members.
#[derive(Debug, Clone, Default)]
pub(super) struct ShareProgress {
    pub planned: PlannedShareGroup,
    /// For each partition, the offset below which each broker last had nothing to deliver.
    pub starts: VecMap<LogId, VecMap<HostId, Offset>>,
}

impl ClusterState {
    pub(super) fn on_share_event(&mut self, broker: HostId, event: &ShareEvent) -> StateChanges {
        let (ShareChange::Loaded { start_offset: start, .. }
        | ShareChange::StartAdvanced { complete_to: start, .. }
        | ShareChange::NoStartOffset { end: start }) = event.change
        else {
            return StateChanges::NONE;
        };
        let group = match self.share_groups.get_mut(&*event.group) {
            Some(group) => group,
            None => self.share_groups.entry(event.group.to_string()).or_default(),
        };
        let starts = group.starts.get_or_insert_with(&event.log, VecMap::new);
        self.progress_count += u64::from(starts.values().all(|previous| *previous < start));
        starts.insert(broker, start);
        StateChanges::CLIENTS
    }

    pub(super) fn on_share_member_event(&mut self, host: HostId, event: &ShareMemberEvent) -> StateChanges {
        match event {
            ShareMemberEvent::Assigned { .. } => _ = self.members.has_joined.insert(host, true),
            ShareMemberEvent::Polled { records, .. } => {
                *self.records.in_flight.entry(host).or_default() += records.len() as u64
            }
            ShareMemberEvent::Processed { records, .. } => {
                self.progress_count += 1;
                self.records.resolve(host, records.len() as u64);
            }
            ShareMemberEvent::Closing
            | ShareMemberEvent::Hidden { .. }
            | ShareMemberEvent::Acknowledged { .. }
            | ShareMemberEvent::AcknowledgeFailed { .. } => {
                return StateChanges::NONE;
            }
        }
        StateChanges::CLIENTS
    }

    /// Returns whether a host runs a member of a share group.
    pub fn is_share_member(&self, host: HostId) -> bool {
        self.share_groups.values().flat_map(|group| &group.planned.members).any(|member| member.host == host)
    }

    /// Returns whether a share group has yet to fetch for the first time. That takes two heartbeats, with nothing in between.
    pub fn awaits_share_fetch(&self) -> bool {
        self.share_groups.values().any(|group| group.starts.is_empty())
    }

    /// Returns the number of offsets from the start offsets of a share group to the high watermarks. It is unknown for any
    /// other group, before the first fetch, and while a partition has no leader.
    pub fn share_lag(&self, id: &str) -> Option<u64> {
        let is_current =
            |log: &LogId| self.partitions.get(&log.partition).is_some_and(|current| current.log == *log);
        let loaded = self.share_groups.get(id)?.starts.iter().filter(|(log, _)| is_current(log));
        let lags = loaded.map(|(log, starts)| {
            Some((self.high_watermark(&log.partition, None)? - starts.values().max()?).max(0) as u64)
        });
        lags.reduce(|sum, lag| Some(sum? + lag?))?
    }

    /// Returns the partitions in which a share group has records left, and an awaited subscriber.
    pub fn unfinished_shares(&self) -> impl Iterator<Item = (&String, &TopicPartition)> {
        self.share_groups.iter().flat_map(move |(id, group)| {
            let is_unfinished = move |partition: &&TopicPartition| {
                let mut awaited = group.planned.members.iter().filter(|member| self.is_awaited(member.host));
                awaited.any(|member| member.topics.iter().any(|topic| **topic == *partition.topic))
                    && self.is_finished(group, partition) != Some(true)
            };
            self.expected.keys().filter(is_unfinished).map(move |partition| (id, partition))
        })
    }

    /// Returns whether the leader's start offset is at the end of the partition, or `None` if either is unknown.
    fn is_finished(&self, group: &ShareProgress, partition: &TopicPartition) -> Option<bool> {
        let end = self.high_watermark(partition, None)?;
        let current = self.partitions.get(partition)?;
        let leader = self.host_of(current.state.leader?)?;
        Some(end == 0 || *group.starts.get(&current.log)?.get(&leader)? >= end)
    }
}
