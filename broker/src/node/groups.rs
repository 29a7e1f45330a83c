//! Passes group requests, timers and topic changes to the group coordinator.

use super::broker_role::BrokerRole;
use super::coordinators::InternalLog;
use crate::group::{CoordinatorContext, GroupCoordinator, OFFSETS_TOPIC};
use crate::io::Disk;
use crate::metadata::MetadataDelta;
use crate::rpc::Outbox;
use crate::share::ShareCoordinator;
use crate::time::Instant;

impl BrokerRole {
    /// Runs `call` with the group coordinator and its scope (log, metadata, time, outbox).
    pub(super) fn with_groups(
        &mut self,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
        call: impl FnOnce(&mut GroupCoordinator, &mut CoordinatorContext<'_>),
    ) {
        let topic = OFFSETS_TOPIC;
        let replica = &mut self.replica;
        let image = &self.image;
        let mut log = InternalLog { topic, replica, image, now, disk };
        call(&mut self.groups, &mut CoordinatorContext { log: &mut log, image, now, out, access: None });
    }

    /// Notifies the coordinators of created and deleted topics. Offsets and share state of deleted topics are
    /// dropped, and new topics may match subscriptions.
    pub(super) fn topics_changed(
        &mut self,
        delta: &MetadataDelta,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        let deleted: Vec<_> = delta.deleted_topics.iter().map(|(_, name)| name.clone()).collect();
        if !deleted.is_empty() {
            self.with_share_coordinator(now, disk, out, ShareCoordinator::topics_deleted);
        }
        if !deleted.is_empty() || self.groups.topic_count() != self.image.topics.len() {
            self.with_groups(now, disk, out, |groups, scope| groups.topics_changed(&deleted, scope));
        }
    }

    /// Runs the group coordinator's timers that are due.
    pub(super) fn handle_group_timers(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        if self.groups.next_deadline().is_some_and(|at| at <= now) {
            self.with_groups(now, disk, out, GroupCoordinator::handle_timer);
        }
    }
}
