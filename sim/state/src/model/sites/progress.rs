//! Whether the flows and the moved groups have caught up. A planned failover and the end of a run wait for that.

use broker::collections::VecSet;
use broker::time::Instant;

use super::{Flow, SiteLog, SiteModel};

/// How many of a partition's last acknowledgements and copies are examined. Those of several writers interleave.
const RECENT: usize = 1_000;

impl SiteModel {
    /// Returns whether the flows that `is_selected` by their source and target have copied all that they can.
    pub fn have_flows_caught_up(&self, is_selected: impl Fn(usize, usize) -> bool) -> bool {
        let mut flows = self.flows.iter().filter(|flow| is_selected(flow.planned.from, flow.planned.to));
        flows.all(|flow| {
            let mut logs = self.newest_logs(flow.planned.from);
            self.is_lost(flow.planned.to) || logs.all(|log| self.has_copied(flow, log))
        })
    }

    fn has_copied(&self, flow: &Flow, log: SiteLog<'_>) -> bool {
        let history = flow.partitions.get(&log.id.partition);
        let is_wanted = |offset, value| {
            log.has_kept(offset, value) && !log.is_aborted(offset) && log.removed_at(offset).is_none()
        };
        let recent =
            log.history.acks.iter().rev().filter(|ack| is_wanted(ack.offset, ack.value)).take(RECENT);
        let newest = recent.max_by_key(|ack| ack.offset);
        // The offsets of records with `acks=0` are unknown, but below this one.
        let last_plain = log.batches_from(log.start).rfind(|batch| batch.producer_id < 0);
        let unacknowledged_end = last_plain.map_or(0, |batch| batch.end().min(log.committed.end()));
        let last = if !flow.topics.contains_key(&log.id.partition.topic) {
            None
        } else {
            if self.is_lost(log.key.cluster) {
                history
                    .and_then(|mirrored| {
                        mirrored.reads.last().filter(|read| mirrored.passes[read.pass].is_running())
                    })
                    .map(|read| read.value)
            } else if !log.history.sent_without_acks.is_empty()
                && !log.is_deleted
                && log.start < unacknowledged_end
                && newest.is_none_or(|ack| ack.offset < unacknowledged_end)
            {
                match history.and_then(|mirrored| mirrored.reads.last()) {
                    Some(read) if read.offset + 1 >= unacknowledged_end => Some(read.value),
                    _ => return history.is_some_and(|mirrored| mirrored.failure().is_some()),
                }
            } else {
                newest.map(|ack| ack.value)
            }
        };
        let Some((last, history)) = last.zip(history) else { return last.is_none() };
        let mut copies = history.copies.iter().rev().take(RECENT).filter(|copy| copy.record.value == last);
        history.failure().is_some()
            || copies.any(|copy| {
                !flow.config().is_exactly_once || self.log(copy.log).is_committed(copy.record.downstream)
            })
    }

    /// Returns whether every offset of the movable groups has a translation that nothing will improve.
    pub fn are_offsets_synced(&self, from: usize, to: usize) -> bool {
        let flow = self.flows.iter().find(|flow| (flow.planned.from, flow.planned.to) == (from, to));
        let Some(flow) = flow.filter(|flow| flow.config().syncs_group_offsets && !self.is_lost(from)) else {
            return true;
        };
        self.commits.keys().all(|(cluster, group, partition)| {
            if *cluster != from
                || !self.groups.contains_key(group)
                || !flow.config().mirrors_group(group)
                || self.is_streams_group(flow, group)
            {
                return true;
            }
            let offset = self.offset_at(from, group, partition, Instant::NEVER);
            let copies = flow.partitions.get(partition).into_iter().flat_map(|mirrored| &mirrored.copies);
            let last_read = copies.map(|copy| copy.record).rfind(|copy| Some(copy.upstream) < offset);
            let translated =
                flow.copy_of(partition).and_then(|copy| self.offset_at(to, group, &copy, Instant::NEVER));
            last_read.is_none_or(|last| translated > Some(last.downstream))
        })
    }

    /// Returns whether the movable groups have read their partitions on a cluster to the end, as far as they can.
    pub fn have_groups_caught_up(&self, cluster: usize) -> bool {
        self.is_lost(cluster)
            || self.groups.iter().all(|(id, group)| group.has_exited || self.has_group_caught_up(cluster, id))
    }

    pub(super) fn has_group_caught_up(&self, cluster: usize, id: &str) -> bool {
        let plan = &self.plans[cluster];
        let model = &self.models[cluster];
        let members = plan.all_members().filter(|(group, host, _)| {
            *group == id
                && !plan.standby.contains(host)
                && plan.multi_cluster.moved_clients.contains(host) == self.groups_at.is_some()
        });
        let topics: VecSet<_> = members.flat_map(|(.., topics)| topics).map(String::as_str).collect();
        self.logs(cluster).filter(|log| !log.is_deleted && topics.contains(&*log.id.partition.topic)).all(
            |log| {
                let end = log.committed.end();
                match model.shares().partitions.get(&(id.into(), log.key.index)) {
                    Some(share) => {
                        share.max_start >= end || log.first_readable(share.max_start, end, true).is_none()
                    }
                    None => self.groups[id].caught_up.get(&log.key).copied().unwrap_or(0) >= end,
                }
            },
        )
    }
}
