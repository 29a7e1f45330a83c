//! The settle phase's wait for consumers that fetch from a removed leader.
//!
//! In ZooKeeper mode, a leader that a reassignment removes keeps its role if it misses StopReplica. It answers
//! fetches without an error, so its consumers find the new leader only after `metadata.max.age.ms`.
//! Source: `findings/zookeeper-removed-leader-keeps-its-role.sh`.

use broker::time::Instant;

use super::Director;
use crate::nemesis::ClusterView;

impl Director {
    /// Extends a settle phase that has reached its deadline until the next consumer must have refreshed its
    /// metadata. Everything but the reads of such partitions must have recovered by the ordinary deadline.
    pub(super) fn wait_for_metadata_refresh(&mut self, view: &ClusterView, start: Instant, now: Instant) {
        if now < self.settle_deadline(start) {
            return;
        }
        let partitions = view.partitions_with_removed_leader();
        if partitions.is_empty() || !view.all_isr_full() || !view.drained_except_reads_of(partitions) {
            return;
        }
        let refreshes = self.plan.consumer_configs().map(|(_, config)| start + config.metadata_max_age);
        if let Some(due) = refreshes.map(|at| at + self.settle_timeout()).filter(|due| *due > now).min() {
            self.extended_deadline = due;
        }
    }
}
