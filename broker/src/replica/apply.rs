//! Metadata changes carried out on the partitions of this broker (REP-1, REP-2).

use crate::config::BrokerConfig;
use crate::defects::Defect;
use crate::ids::{LeaderEpoch, LogId, NO_EPOCH, NodeId, TopicPartition};
use crate::io::Disk;
use crate::log::{LogError, PartitionLog, RecoveryHints};
use crate::metadata::{MetadataDelta, MetadataImage, PartitionRegistration, TopicImage};
use crate::replica::follower::Fetcher;
use crate::replica::manager::{Event, ReplicaManager, log_settings, topic_config};
use crate::replica::partition::Partition;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;
use crate::trace::Observation;

impl ReplicaManager {
    /// Carries out what changed in the metadata: `image` is the state after `delta`.
    ///
    /// Until the image contains this broker's own registration nothing is done: a replay of history would make the broker
    /// lead in epochs that are long over. From then on every change counts, and the first one brings all of the image.
    pub fn apply(&mut self, delta: &MetadataDelta, scope: &mut Scope<'_>) {
        if self.is_stopping {
            return;
        }
        self.internal.learn(scope.image);
        if self.is_caught_up {
            // First what goes, then what comes: a topic may be deleted and created again under its name.
            for (topic_id, _) in &delta.deleted_topics {
                let last = (*topic_id, i32::MAX);
                let gone: Vec<_> =
                    self.partitions.range((*topic_id, i32::MIN)..=last).map(|(key, _)| *key).collect();
                for key in gone {
                    self.drop_partition(&key, scope.disk, scope.out);
                }
            }
            let reconfigured = self.reconfigure(scope.image, delta);
            for key in &delta.changed_partitions {
                self.reconcile(*key, scope);
            }
            self.advance_high_watermarks(&reconfigured, scope);
            if !delta.changed_brokers.is_empty() {
                // A replica whose broker is gone is not waited for.
                self.events.extend(self.deletes.keys().into_iter().map(|key| (key, Event::LogStart)));
            }
        } else {
            self.catch_up(scope);
        }
        self.send_fetches(scope.now, scope.out);
        self.settle(scope);
    }

    /// Carries out the whole image, once it contains this broker's own registration. Logs of which the metadata does not
    /// speak any more are deleted.
    pub(super) fn catch_up(&mut self, scope: &mut Scope<'_>) {
        let is_recent = self.broker_epoch >= 0
            && scope
                .image
                .broker(self.rules.me)
                .is_some_and(|broker| broker.broker_epoch >= self.broker_epoch);
        if self.is_caught_up || self.is_stopping || !is_recent {
            return;
        }
        self.is_caught_up = true;
        if self.rules.defects.has(Defect::OldLogForNewTopic) {
            self.mistake_namesakes(scope);
        }
        self.config = self.effective_config(scope.image);
        let is_mine = |registration: &PartitionRegistration| registration.replicas.contains(&self.rules.me);
        let strays: Vec<_> = self
            .found
            .keys()
            .filter(|key| !scope.image.partition(&key.0, key.1).is_some_and(is_mine))
            .copied()
            .collect();
        for key in strays {
            self.drop_partition(&key, scope.disk, scope.out);
        }
        for (topic, number, _) in scope.image.partitions() {
            self.reconcile((topic.id, number), scope);
        }
    }

    /// R22 (KAFKA-14616): a log is taken for that of the topic that has its name now, whatever incarnation it belongs to.
    fn mistake_namesakes(&mut self, scope: &mut Scope<'_>) {
        for (key, log) in std::mem::take(&mut self.found) {
            let namesake = scope.image.topic_id(&log.id().partition.topic).filter(|id| *id != key.0);
            let namesake = namesake.filter(|id| scope.image.partition(id, key.1).is_some());
            let adopted = match namesake {
                Some(id) => log.taken_for(id, scope.disk, scope.out).map(|log| ((id, key.1), log)),
                None => Ok((key, log)),
            };
            match adopted {
                Ok((key, log)) => {
                    self.found.insert(key, log);
                }
                Err(error) => scope.out.halt(format!("failed to rename a log: {error}")),
            }
        }
    }

    /// Makes one partition what its registration says.
    fn reconcile(&mut self, key: PartitionKey, scope: &mut Scope<'_>) {
        let registration = scope.image.partition(&key.0, key.1);
        let Some((topic, registration)) = scope.image.topic(&key.0).zip(registration) else {
            return self.drop_partition(&key, scope.disk, scope.out);
        };
        if !registration.replicas.contains(&self.rules.me) {
            return self.drop_partition(&key, scope.disk, scope.out);
        }
        if !self.partitions.contains_key(&key)
            && let Err(error) = self.open(key, topic, scope)
        {
            return scope.out.halt(format!("failed to open {}-{}: {error}", topic.name, key.1));
        }
        if let Err(error) = self.take_role(key, registration, scope) {
            scope.out.halt(format!("failed to change the role of {}-{}: {error}", topic.name, key.1));
        }
    }

    fn open(&mut self, key: PartitionKey, topic: &TopicImage, scope: &mut Scope<'_>) -> Result<(), LogError> {
        let config = topic_config(&self.config, scope.image.topic_config(&topic.name));
        let settings = log_settings(&self.config, &config, &self.rules.defects);
        let log = match self.found.remove(&key) {
            Some(mut log) => {
                log.update_settings(settings);
                log
            }
            None => {
                let partition = TopicPartition::new(topic.name.clone(), key.1);
                let id = LogId { partition, topic_id: key.0 };
                PartitionLog::open(id, settings, RecoveryHints::default(), scope.now, scope.disk, scope.out)?
            }
        };
        self.partitions.insert(key, Partition::new(log, &config));
        Ok(())
    }

    fn take_role(
        &mut self,
        key: PartitionKey,
        registration: &PartitionRegistration,
        scope: &mut Scope<'_>,
    ) -> Result<(), LogError> {
        let Some(partition) = self.partitions.get_mut(&key) else { return Ok(()) };
        let before = (partition.leader_epoch(), partition.log.high_watermark());
        if registration.leader == Some(self.rules.me) {
            partition.become_leader(registration, &self.rules, scope)?;
            let has_pending = partition.leadership().is_some_and(|state| state.isr.pending().is_some());
            if !has_pending {
                self.alter.withdraw(&key, None);
            }
        } else {
            partition.become_follower(registration, &self.rules, scope.disk, scope.out)?;
            self.alter.withdraw(&key, None);
        }
        let after = (partition.leader_epoch(), partition.log.high_watermark());
        let source = partition.leader().filter(|leader| *leader != self.rules.me);
        if after.0 != before.0 {
            let log = partition.log.id().clone();
            self.fetch_from(key, log, after.0, source, scope.out);
            self.events.push((key, Event::Changed));
        }
        if after.1 != before.1 {
            self.events.push((key, Event::HighWatermark));
        }
        // Who left the ISR without a new leader epoch must be looked at again: it may join.
        self.wake_readers(&key, None);
        Ok(())
    }

    /// The settings given at boot, under those set for all brokers, under those set for this one (KIP-226).
    fn effective_config(&self, image: &MetadataImage) -> BrokerConfig {
        let layers = [image.broker_config(None), image.broker_config(Some(self.rules.me))];
        self.static_config.overlaid(layers)
    }

    /// Gives partitions the settings that they have now, and returns which may have others than before.
    ///
    /// Differs from Kafka: there partitions change before settings do. A leader that hears at once of a larger
    /// `min.insync.replicas` and of an ISR that has become too small for it commits records by the old number, which an eligible
    /// replica does not have (KIP-966).
    fn reconfigure(&mut self, image: &MetadataImage, delta: &MetadataDelta) -> Vec<PartitionKey> {
        let config = delta.changed_cluster.then(|| self.effective_config(image));
        let topics: Vec<&TopicImage> = match config.filter(|config| *config != self.config) {
            None => delta.changed_configs.iter().filter_map(|name| image.topic_by_name(name)).collect(),
            Some(config) => {
                self.config = config;
                self.fetchers.values_mut().for_each(Fetcher::touch_all);
                image.topics.values().collect()
            }
        };
        let mut reconfigured = Vec::new();
        for topic in topics {
            let config = topic_config(&self.config, image.topic_config(&topic.name));
            let keys = (topic.id, i32::MIN)..=(topic.id, i32::MAX);
            for (key, partition) in self.partitions.range_mut(keys) {
                partition.configure(&config);
                partition.log.update_settings(log_settings(&self.config, &config, &self.rules.defects));
                reconfigured.push(*key);
            }
        }
        reconfigured
    }

    /// With a smaller `min.insync.replicas` the high watermark may move although nobody fetches.
    fn advance_high_watermarks(&mut self, keys: &[PartitionKey], scope: &mut Scope<'_>) {
        for key in keys {
            if let Some(partition) = self.partitions.get_mut(key)
                && partition.advance_high_watermark(&self.rules, scope)
            {
                self.events.push((*key, Event::HighWatermark));
            }
        }
    }

    /// The partition is not here any more: its log goes, and who waits for it is told.
    fn drop_partition(&mut self, key: &PartitionKey, disk: &mut dyn Disk, out: &mut Outbox) {
        let (log, leader_epoch) = match self.partitions.remove(key) {
            Some(partition) => {
                let leader_epoch = partition.leader_epoch();
                (Some(partition.log), leader_epoch)
            }
            None => (self.found.remove(key), NO_EPOCH),
        };
        let Some(log) = log else { return };
        self.fetch_from(*key, log.id().clone(), leader_epoch, None, out);
        self.alter.withdraw(key, None);
        self.events.push((*key, Event::Changed));
        if let Err(error) = log.delete(disk, out) {
            out.halt(format!("failed to delete a log: {error}"));
        }
    }

    /// From now on the partition is fetched from `source` in this epoch, or from nobody (P-17).
    ///
    /// A conversation about nothing ends; an answer that is still to come is nobody's. A fetcher that got its partition
    /// back in a new epoch goes on: its fetch in flight stays the only one.
    fn fetch_from(
        &mut self,
        key: PartitionKey,
        log: LogId,
        leader_epoch: LeaderEpoch,
        source: Option<NodeId>,
        out: &mut Outbox,
    ) {
        let mut was_fetched = false;
        for fetcher in self.fetchers.values_mut() {
            was_fetched |= fetcher.remove(&key);
        }
        if let Some(source) = source {
            self.fetchers.entry(source).or_default().add(key, leader_epoch);
        }
        self.fetchers.retain(|_, fetcher| !fetcher.is_empty());
        if was_fetched || source.is_some() {
            out.fact(Observation::FetcherChanged { log, leader_epoch, leader: source });
        }
    }
}
