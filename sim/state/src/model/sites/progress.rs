//! Whether the flows and the moved groups have caught up. A planned failover and the end of a run wait for that.

use broker::time::Instant;

use super::SiteLog;
use super::{Flow, SiteModel};

/// How many of a partition's last acknowledgements and copies are examined. Those of several writers interleave.
const RECENT: usize = 1_000;

impl SiteModel {
    /// Returns when a flow last copied a record.
    pub fn progress_at(&self) -> Instant {
        self.progress_at
    }

    /// Returns whether the flows that `is_selected` by their source and target have copied all that they can.
    pub fn have_flows_caught_up(&self, is_selected: impl Fn(usize, usize) -> bool) -> bool {
        let mut flows = self.flows.iter().filter(|flow| is_selected(flow.planned.from, flow.planned.to));
        flows.all(|flow| {
            let mut logs = self.newest[flow.planned.from].values().map(|log| &self.logs[*log]);
            self.is_lost(flow.planned.to) || logs.all(|log| self.has_copied(flow, log))
        })
    }

    fn has_copied(&self, flow: &Flow, log: &SiteLog) -> bool {
        let history = flow.partitions.get(&log.id.partition);
        let is_wanted =
            |offset, value| log.has_kept(offset, value) && !log.is_aborted(offset) && !log.is_removed(offset);
        let recent = log.acks.iter().rev().filter(|ack| is_wanted(ack.offset, ack.value)).take(RECENT);
        let newest = recent.max_by_key(|ack| ack.offset);
        // The offsets of records with `acks=0` are unknown, but below this one.
        let unacknowledged_end = log.non_idempotent_end.min(log.high_watermark);
        let last = match self.is_lost(log.cluster) {
            _ if !flow.topics.contains_key(&log.id.partition.topic) => None,
            true => history
                .and_then(|own| own.reads.last().filter(|read| own.passes[read.pass].is_running()))
                .map(|read| read.value),
            false
                if !log.sent_without_acks.is_empty()
                    && !log.is_removed(unacknowledged_end - 1)
                    && newest.is_none_or(|ack| ack.offset < unacknowledged_end) =>
            {
                match history.and_then(|own| own.reads.last()) {
                    Some(read) if read.offset + 1 >= unacknowledged_end => Some(read.value),
                    _ => return history.is_some_and(|own| own.failure().is_some()),
                }
            }
            false => newest.map(|ack| ack.value),
        };
        let Some((last, history)) = last.zip(history) else { return last.is_none() };
        let mut copies = history.copies.iter().rev().take(RECENT).filter(|copy| copy.record.value == last);
        history.failure().is_some()
            || copies.any(|copy| {
                !flow.config().is_exactly_once || self.logs[copy.log].is_committed(copy.record.downstream)
            })
    }

    /// Returns whether every offset of the movable groups has a translation that nothing will improve.
    pub fn are_offsets_synced(&self, from: usize, to: usize) -> bool {
        let flow = self.flows.iter().find(|flow| (flow.planned.from, flow.planned.to) == (from, to));
        let Some(flow) = flow.filter(|flow| flow.config().syncs_group_offsets && !self.is_lost(from)) else {
            return true;
        };
        let own = self
            .offsets
            .iter()
            .filter(|((cluster, group, _), _)| *cluster == from && self.groups.contains_key(group));
        own.filter(|((_, group, _), _)| flow.config().mirrors_group(group)).all(
            |((_, group, partition), (offset, _))| {
                let copies = flow.partitions.get(partition).into_iter().flat_map(|own| &own.copies);
                let last_read = copies.map(|copy| copy.record).rfind(|copy| copy.upstream < *offset);
                let translated =
                    flow.copy_of(partition).and_then(|copy| self.offsets.get(&(to, group.clone(), copy)));
                last_read.is_none_or(|last| {
                    translated.is_some_and(|(translated, _)| *translated > last.downstream)
                })
            },
        )
    }

    /// Returns whether the movable groups have read their partitions on a cluster to the end, as far as they can.
    pub fn have_groups_caught_up(&self, cluster: usize) -> bool {
        self.is_lost(cluster)
            || self
                .groups
                .iter()
                .all(|(id, group)| group.exit.is_some() || self.has_group_caught_up(cluster, id))
    }

    pub(super) fn has_group_caught_up(&self, cluster: usize, id: &str) -> bool {
        let (group, members) = (&self.groups[id], &self.sites.all[cluster].standby_members);
        let is_read = |topic: &str| match self.groups_at {
            Some(_) => members.iter().any(|one| one.group == id && one.topics.iter().any(|own| own == topic)),
            None => group.topics.contains(topic),
        };
        let mut logs = self.newest[cluster].iter().filter(|(partition, _)| is_read(&partition.topic));
        logs.all(|(_, log)| {
            self.logs[*log].is_deleted
                || group.caught_up.get(log).copied().unwrap_or(0) >= self.logs[*log].high_watermark
        })
    }
}
