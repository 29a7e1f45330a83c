//! Metadata changes carried out on the partitions of this broker (REP-1, REP-2).

use crate::defects::Defect;
use crate::io::Disk;
use crate::log::{LogDir, LogError, PartitionLog};
use crate::metadata::{MetadataDelta, MetadataImage, PartitionRegistration, TopicImage};
use crate::replica::alter_partition::AlterPartitions;
use crate::replica::follower::Fetchers;
use crate::replica::log_dirs::Moves;
use crate::replica::partitions::{Event, Partitions};
use crate::replica::reads::Reads;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;

/// The parts that a change of metadata concerns, for as long as it is carried out.
pub(super) struct Reconciler<'a> {
    pub partitions: &'a mut Partitions,
    pub fetchers: &'a mut Fetchers,
    pub proposals: &'a mut AlterPartitions,
    pub reads: &'a mut Reads,
    pub moves: &'a mut Moves,
}

impl Reconciler<'_> {
    /// Carries out what has changed.
    pub fn apply_delta(&mut self, delta: &MetadataDelta, scope: &mut Scope<'_>) {
        // First what goes, then what comes: a topic may be deleted and created again under its name.
        for (topic_id, _) in &delta.deleted_topics {
            for key in self.partitions.of_topic(*topic_id) {
                self.drop_partition(&key, scope.disk, scope.out);
            }
        }
        let reconfigured = self.reconfigure(scope.image, delta);
        for key in &delta.changed_partitions {
            self.reconcile(*key, scope);
        }
        // With a smaller `min.insync.replicas` the high watermark may move although nobody fetches.
        for key in &reconfigured {
            self.partitions.advance_high_watermark(key, scope);
        }
    }

    /// Carries out the whole image. Logs of which it does not speak any more are deleted.
    pub fn apply_image(&mut self, scope: &mut Scope<'_>) {
        if self.partitions.rules().defects.has(Defect::OldLogForNewTopic) {
            self.partitions.mistake_namesakes(scope);
        }
        self.partitions.configure_broker(scope.image);
        if self.partitions.log_dirs().has_failed() {
            self.partitions.take_missing_for_offline(scope.image);
        }
        for key in self.partitions.strays(scope.image) {
            self.drop_partition(&key, scope.disk, scope.out);
        }
        for (topic, number, _) in scope.image.partitions() {
            self.reconcile((topic.id, number), scope);
        }
    }

    /// Makes one partition what its registration says.
    fn reconcile(&mut self, key: PartitionKey, scope: &mut Scope<'_>) {
        let registration = scope.image.partition(&key.0, key.1);
        let Some((topic, registration)) = scope.image.topic(&key.0).zip(registration) else {
            return self.drop_partition(&key, scope.disk, scope.out);
        };
        if !registration.replicas.contains(&self.partitions.rules().me) {
            return self.drop_partition(&key, scope.disk, scope.out);
        }
        if self.partitions.get(&key).is_none() && !self.partitions.is_offline(&key) {
            self.partitions.host(key, topic, scope);
        }
        if let Err(error) = self.take_role(key, registration, scope) {
            let log_dir = self.partitions[&key].log.log_dir();
            scope
                .out
                .fail(log_dir, format!("failed to change the role of {}-{}: {error}", topic.name, key.1));
        }
    }

    fn take_role(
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
            self.partitions.note(key, Event::Changed);
        }
        if after.1 != before.1 {
            self.partitions.note(key, Event::HighWatermark);
        }
        // Who left the ISR without a new leader epoch must be looked at again: it may join.
        self.reads.touch(self.partitions, &key);
        Ok(())
    }

    /// Gives partitions the settings that they have now, and returns which may have others than before.
    ///
    /// Differs from Kafka: there partitions change before settings do. A leader that hears at once of a larger
    /// `min.insync.replicas` and of an ISR that has become too small for it commits records by the old number, which an eligible
    /// replica does not have (KIP-966).
    fn reconfigure(&mut self, image: &MetadataImage, delta: &MetadataDelta) -> Vec<PartitionKey> {
        let topics: Vec<&TopicImage> = if delta.changed_cluster && self.partitions.configure_broker(image) {
            self.fetchers.touch_all();
            image.topics.values().collect()
        } else {
            delta.changed_configs.iter().filter_map(|name| image.topic_by_name(name)).collect()
        };
        topics.into_iter().flat_map(|topic| self.partitions.configure_topic(topic, image)).collect()
    }

    /// The partition is not here any more: its log goes, and who waits for it is told.
    fn drop_partition(&mut self, key: &PartitionKey, disk: &mut dyn Disk, out: &mut Outbox) {
        self.moves.forget(self.partitions, key, disk, out);
        self.partitions.forget_offline(key, out);
        let Some(log) = self.stop_serving(key, out) else { return };
        let log_dir = log.log_dir();
        if let Err(error) = log.delete(disk, out) {
            out.fail(log_dir, format!("failed to delete a log: {error}"));
        }
    }

    /// The replicas in a log directory go offline (`ReplicaManager.handleLogDirFailure`).
    pub fn fail_log_dir(&mut self, log_dir: LogDir, reason: String, scope: &mut Scope<'_>) {
        self.moves.cancel_where(self.partitions, |other| other == log_dir, scope.disk, scope.out);
        for key in self.partitions.fail_log_dir(log_dir, reason, scope.out) {
            self.stop_serving(&key, scope.out);
        }
    }

    fn stop_serving(&mut self, key: &PartitionKey, out: &mut Outbox) -> Option<PartitionLog> {
        let (log, leader_epoch) = self.partitions.remove(key)?;
        self.fetchers.fetch_from(*key, log.id().clone(), leader_epoch, None, out);
        self.proposals.withdraw(key, None);
        self.partitions.note(*key, Event::Changed);
        Some(log)
    }
}
