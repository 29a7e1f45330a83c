//! Passes requests, timers and partition changes to the share coordinator and to the leader's part of share groups.

use super::broker_role::BrokerRole;
use super::coordinators::InternalLog;
use crate::group::CoordinatorContext;
use crate::io::Disk;
use crate::rpc::Outbox;
use crate::share::{LeaderContext, SHARE_STATE_TOPIC, ShareCoordinator, SharePartitionManager};
use crate::time::Instant;

impl BrokerRole {
    /// Runs `call` with the share coordinator and its context.
    pub(super) fn with_share_coordinator<R>(
        &mut self,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
        call: impl FnOnce(&mut ShareCoordinator, &mut CoordinatorContext<'_>) -> R,
    ) -> R {
        let topic = SHARE_STATE_TOPIC;
        let replica = &mut self.replica;
        let image = &self.image;
        let mut log = InternalLog { topic, replica, image, now, disk };
        call(
            &mut self.share_coordinator,
            &mut CoordinatorContext { log: &mut log, image, now, out, access: None },
        )
    }

    /// Runs `call` with the share-partition manager and its context, if any member has used this broker.
    pub(super) fn with_shares(
        &mut self,
        now: Instant,
        disk: &dyn Disk,
        out: &mut Outbox,
        call: impl FnOnce(&mut SharePartitionManager, &mut LeaderContext<'_>),
    ) {
        if let Some(shares) = &mut self.shares {
            call(shares, &mut LeaderContext { replica: &self.replica, image: &self.image, now, disk, out });
        }
    }

    /// Notifies the share-partition manager of the partitions whose high watermark or role has changed.
    pub(super) fn update_shares(&mut self, now: Instant, disk: &dyn Disk, out: &mut Outbox) {
        while let Some(key) = self.replica.next_changed_partition() {
            self.with_shares(now, disk, out, |shares, context| shares.partition_changed(key, context));
        }
    }

    /// Runs the timers of share groups that are due, and prunes the state topic.
    pub(super) fn handle_share_timers(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        self.with_shares(now, disk, out, SharePartitionManager::handle_timer);
        if self.share_coordinator.next_deadline().is_none_or(|at| now < at) {
            return;
        }
        for (partition, offset) in self.with_share_coordinator(now, disk, out, ShareCoordinator::handle_timer)
        {
            self.with_replica(now, disk, out, |replica, scope| {
                replica.prune(SHARE_STATE_TOPIC, partition, offset, scope)
            });
        }
    }
}
