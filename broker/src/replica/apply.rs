//! Applies metadata changes to this broker's partitions (REP-1, REP-2).

use std::sync::Arc;

use crate::defects::Defect;
use crate::io::Disk;
use crate::log::{LogDir, LogError, PartitionLog};
use crate::metadata::{MetadataDelta, MetadataImage, PartitionRegistration, TopicImage};
use crate::replica::alter_partition::AlterPartitionManager;
use crate::replica::follower::ReplicaFetcherManager;
use crate::replica::log_dirs::LogDirMoves;
use crate::replica::partitions::{PartitionEvent, Partitions};
use crate::replica::reads::FetchManager;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;

/// The parts of the replica manager that a metadata change affects, borrowed while it is applied.
pub(super) struct Reconciler<'a> {
    pub partitions: &'a mut Partitions,
    pub fetchers: &'a mut ReplicaFetcherManager,
    pub proposals: &'a mut AlterPartitionManager,
    pub reads: &'a mut FetchManager,
    pub moves: &'a mut LogDirMoves,
}

impl Reconciler<'_> {
    /// Applies a metadata delta.
    pub fn apply_delta(&mut self, delta: &MetadataDelta, scope: &mut Scope<'_>) {
        // Apply deletions first: a topic may be deleted and re-created with the same name.
        for (topic_id, _) in &delta.deleted_topics {
            for key in self.partitions.of_topic(*topic_id) {
                self.drop_partition(&key, scope.disk, scope.out);
            }
        }
        for key in &delta.changed_partitions {
            self.reconcile(*key, scope);
        }
        let reconfigured = self.reconfigure(scope.image, delta);
        // A lower `min.insync.replicas` may advance the high watermark without any fetch.
        for key in &reconfigured {
            self.partitions.advance_high_watermark(key, scope);
        }
    }

    /// Applies a full metadata image, and deletes logs that the image no longer assigns to this broker.
    pub fn apply_image(&mut self, scope: &mut Scope<'_>) {
        if self.partitions.rules().defects.has(Defect::OldLogForNewTopic) {
            self.partitions.reuse_logs_by_name(scope);
        }
        self.partitions.configure_broker(scope.image);
        if self.partitions.log_dirs().has_failed() {
            self.partitions.mark_missing_offline(scope.image);
        }
        for key in self.partitions.strays(scope.image) {
            self.drop_partition(&key, scope.disk, scope.out);
        }
        for (topic, number, _) in scope.image.partitions() {
            self.reconcile((topic.id, number), scope);
        }
    }

    /// Brings one partition in line with its registration in the metadata image.
    fn reconcile(&mut self, key: PartitionKey, scope: &mut Scope<'_>) {
        let registration = scope.image.partition(&key.0, key.1);
        let Some((topic, registration)) = scope.image.topic(&key.0).zip(registration) else {
            return self.drop_partition(&key, scope.disk, scope.out);
        };
        if !registration.replicas.contains(&self.partitions.rules().me) {
            return self.drop_partition(&key, scope.disk, scope.out);
        }
        self.host(key, &topic.name, registration, scope);
    }

    /// Gives a replica the role in its registration, after creating its log if necessary.
    pub fn host(
        &mut self,
        key: PartitionKey,
        topic: &Arc<str>,
        registration: &PartitionRegistration,
        scope: &mut Scope<'_>,
    ) {
        if self.partitions.get(&key).is_none() && !self.partitions.is_offline(&key) {
            self.partitions.create_partition(key, topic, scope);
        }
        if let Err(error) = self.apply_role(key, registration, scope) {
            let log_dir = self.partitions[&key].log.log_dir();
            scope.out.fail_log_dir(log_dir, format!("failed to change the role of {topic}-{}", key.1), error);
        }
    }

    fn apply_role(
        &mut self,
        key: PartitionKey,
        registration: &PartitionRegistration,
        scope: &mut Scope<'_>,
    ) -> Result<(), LogError> {
        let Some((partition, rules)) = self.partitions.with_rules(&key) else { return Ok(()) };
        let before = (partition.leader_epoch(), partition.log.high_watermark());
        if registration.leader == Some(rules.me) {
            partition.become_leader(registration, rules, scope)?;
            let has_pending = partition.leadership().is_some_and(|state| state.isr.pending().is_some());
            if !has_pending {
                self.proposals.withdraw(&key, None);
            }
        } else {
            partition.become_follower(registration, rules, scope.disk, scope.out)?;
            self.proposals.withdraw(&key, None);
        }
        let after = (partition.leader_epoch(), partition.log.high_watermark());
        let source = partition.leader().filter(|leader| *leader != rules.me);
        if after.0 != before.0 {
            let log = partition.log.id().clone();
            self.fetchers.fetch_from(key, log, after.0, source, scope.out);
            self.partitions.push_event(key, PartitionEvent::Changed);
        }
        if after.1 != before.1 {
            self.partitions.push_event(key, PartitionEvent::HighWatermark);
        }
        // Re-evaluate followers that left the ISR without a leader epoch bump, because they may be able to
        // rejoin.
        self.reads.touch(self.partitions, &key, scope.now);
        Ok(())
    }

    /// Applies config changes to the partitions, and returns those whose settings may have changed.
    ///
    /// They apply after the partition changes of their delta (`BrokerMetadataPublisher`). A leader that
    /// learns at once of a higher `min.insync.replicas` and of an ISR too small for it therefore commits
    /// records under the old value, which an eligible leader replica does not have (KIP-966).
    fn reconfigure(&mut self, image: &MetadataImage, delta: &MetadataDelta) -> Vec<PartitionKey> {
        let topics: Vec<&TopicImage> = if delta.changed_cluster && self.partitions.configure_broker(image) {
            self.fetchers.mark_all_changed();
            image.topics.values().collect()
        } else {
            delta.changed_configs.iter().filter_map(|name| image.topic_by_name(name)).collect()
        };
        topics.into_iter().flat_map(|topic| self.partitions.configure_topic(topic, image)).collect()
    }

    /// Removes a partition from this broker: deletes its log and wakes the requests that wait on it.
    pub fn drop_partition(&mut self, key: &PartitionKey, disk: &mut dyn Disk, out: &mut Outbox) {
        self.moves.remove_partition(self.partitions, key, disk, out);
        self.partitions.remove_offline(key, out);
        let Some(log) = self.stop_serving(key, out) else { return };
        let log_dir = log.log_dir();
        if let Err(error) = log.delete(disk, out) {
            out.fail_log_dir(log_dir, "failed to delete a log", error);
        }
    }

    /// Takes the replicas in a log directory offline (`ReplicaManager.handleLogDirFailure`).
    pub fn fail_log_dir(&mut self, log_dir: LogDir, reason: String, scope: &mut Scope<'_>) {
        self.moves.cancel_in(self.partitions, log_dir, scope.disk, scope.out);
        for key in self.partitions.fail_log_dir(log_dir, reason, scope.out) {
            self.stop_serving(&key, scope.out);
        }
    }

    fn stop_serving(&mut self, key: &PartitionKey, out: &mut Outbox) -> Option<PartitionLog> {
        let (log, leader_epoch) = self.partitions.remove(key)?;
        self.fetchers.fetch_from(*key, log.id().clone(), leader_epoch, None, out);
        self.proposals.withdraw(key, None);
        self.partitions.push_event(*key, PartitionEvent::Changed);
        Some(log)
    }
}
