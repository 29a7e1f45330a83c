//! The partitions that a broker hosts, with their configs and pending events.

use std::collections::BTreeMap;
use std::ops::Index;
use std::sync::Arc;

use crate::collections::VecMap;
use crate::config::{BrokerConfig, NodeConfig, TopicConfig};
use crate::defects::DefectSet;
use crate::ids::{BrokerEpoch, LeaderEpoch, LogId, NO_EPOCH, TopicId, TopicPartition, Uuid};
use crate::io::{Disk, ExitReason};
use crate::log::{
    CompactionSettings, LogDir, LogError, LogLocation, LogSettings, PartitionLog, RecoveryHints, find_logs,
};
use crate::metadata::{LOST_DIR, MetadataImage, PartitionRegistration, TopicImage};
use crate::release::Coordination;
use crate::replica::checkpoints::PreviousRun;
use crate::replica::log_dirs::LogDirs;
use crate::replica::partition::{IsrProposal, Partition, ReplicaSettings};
use crate::replica::remote::RemoteState;
use crate::replica::throttle::Throttles;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::timing::ProcessTiming;
use crate::trace::Observation;
use crate::wire::ErrorCode;

/// A change to a partition that delayed operations may be waiting for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PartitionEvent {
    /// The leader's log grew.
    Appended,
    /// The high watermark moved.
    HighWatermark,
    /// A replica's log start offset advanced.
    LogStart,
    /// The role or the epoch changed, or the partition is gone.
    Changed,
}

/// The partition state shared by all components of the replica manager. Code that changes a partition queues
/// an [`PartitionEvent`] and need not know which operations wait for it.
#[derive(Debug)]
pub(super) struct Partitions {
    pub throttles: Throttles,
    pub remote: RemoteState,
    /// They are boxed, so that a search among hundreds reads little memory.
    hosted: VecMap<PartitionKey, Box<Partition>>,
    /// Logs found at boot that have not yet been matched with metadata.
    found: VecMap<PartitionKey, PartitionLog>,
    log_dirs: LogDirs,
    /// Replicas that cannot be used, with the ids of their failed directories.
    offline: VecMap<PartitionKey, (LogId, Uuid)>,
    /// Log directories requested with AlterReplicaLogDirs for replicas that do not exist here yet.
    preferred: VecMap<PartitionKey, LogDir>,
    events: Vec<(PartitionKey, PartitionEvent)>,
    config: BrokerConfig,
    /// The static config given at boot, which dynamic configs override.
    static_config: BrokerConfig,
    rules: ReplicaSettings,
    broker_epoch: BrokerEpoch,
    is_stopping: bool,
    wall_clock_lag: Duration,
    /// The phases of its timers, and the orders that Kafka leaves open.
    pub timing: ProcessTiming,
}

impl Partitions {
    /// Creates an empty set of partitions.
    pub fn new(config: &NodeConfig) -> Partitions {
        Partitions {
            throttles: Throttles::new(&config.broker, &config.defects),
            remote: RemoteState::default(),
            hosted: VecMap::new(),
            found: VecMap::new(),
            log_dirs: LogDirs::new(&config.broker),
            offline: VecMap::new(),
            preferred: VecMap::new(),
            events: Vec::new(),
            config: config.broker.clone(),
            static_config: config.broker.clone(),
            rules: ReplicaSettings {
                me: config.node_id,
                lag_time_max: config.broker.replica_lag_time_max,
                defects: config.defects.clone(),
            },
            broker_epoch: -1,
            is_stopping: false,
            wall_clock_lag: config.wall_clock_lag,
            timing: config.timing,
        }
    }

    /// Opens every log on the disk without hosting any yet. Returns the previous broker epoch if every log
    /// directory has a matching clean shutdown marker.
    ///
    /// # Errors
    ///
    /// Fails if the only log directory is unusable, or with KRaft the first one.
    pub fn open(
        &mut self,
        coordination: Coordination,
        seed: u64,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<Option<BrokerEpoch>, LogError> {
        let settings = log_settings(
            &self.config,
            &topic_config(&self.config, &BTreeMap::new()),
            &self.rules.defects,
            self.wall_clock_lag,
            self.timing,
        );
        let logs = find_logs(disk);
        let needs_first = coordination == Coordination::KRaft || !self.log_dirs.is_jbod();
        let mut epochs = Vec::new();
        for log_dir in (0..self.log_dirs.all().len() as u32).map(LogDir) {
            let mut open = || {
                // Remove the marker first, so that it does not survive a boot that fails on a full directory.
                let previous = PreviousRun::take(log_dir, disk)?;
                self.log_dirs.load_directory_id(log_dir, seed, disk)?;
                for (id, location) in
                    logs.iter().filter(|(id, location)| location.log_dir == log_dir && !id.is_metadata())
                {
                    let log = PartitionLog::open_at(
                        *location,
                        id.clone(),
                        settings.clone(),
                        previous.hints(&id.partition),
                        now,
                        disk,
                        out,
                    )?;
                    self.found.insert((id.topic_id, id.partition.partition), log);
                }
                Ok(previous.clean_shutdown)
            };
            epochs.push(match open() {
                Err(LogError::Disk(error)) if log_dir != LogDir::FIRST || !needs_first => {
                    out.fail_log_dir(log_dir, "failed to open its logs", error);
                    None
                }
                result => result?,
            });
        }
        let are_equal = epochs.iter().all(|epoch| *epoch == epochs[0]);
        Ok(if are_equal { epochs[0] } else { None })
    }

    /// Returns the broker's log directories.
    pub fn log_dirs(&self) -> &LogDirs {
        &self.log_dirs
    }

    /// Returns the open logs in `log_dir`.
    pub fn logs_in(&self, log_dir: LogDir) -> impl Iterator<Item = &PartitionLog> {
        self.logs().map(|(_, log)| log).filter(move |log| log.log_dir() == log_dir)
    }

    /// Marks a log directory as offline. Returns its partitions, which the caller must
    /// [remove](Self::remove).
    pub fn fail_log_dir(&mut self, log_dir: LogDir, reason: String, out: &mut Outbox) -> Vec<PartitionKey> {
        self.log_dirs.fail(log_dir);
        let dir = self.log_dirs.get(log_dir);
        let key = |log: &LogId| (log.topic_id, log.partition.partition);
        // These have just failed to open.
        let unopened: Vec<_> =
            self.offline.values().filter(|(_, id)| *id == dir.id).map(|(log, _)| log.clone()).collect();
        let logs: Vec<LogId> = self.logs_in(log_dir).map(|log| log.id().clone()).collect();
        self.offline.extend(logs.iter().map(|log| (key(log), (log.clone(), dir.id))));
        let keys = logs.iter().map(key).collect();
        tracing::error!("log directory {} is offline: {reason}", dir.path);
        out.emit(Observation::LogDirFailed {
            path: dir.path.clone(),
            reason,
            logs: [logs, unopened].concat(),
        });
        keys
    }

    /// Marks every assigned replica that was not found as offline, because it may be in a log directory that
    /// failed during boot.
    pub fn mark_missing_offline(&mut self, image: &MetadataImage) {
        for (topic, number, registration) in image.partitions() {
            if registration.replicas.contains(&self.rules.me) && !self.found.contains_key(&(topic.id, number))
            {
                let log =
                    LogId { partition: TopicPartition::new(topic.name.clone(), number), topic_id: topic.id };
                self.offline.insert((topic.id, number), (log, LOST_DIR));
            }
        }
    }

    /// Returns whether the replica is in a failed log directory.
    pub fn is_offline(&self, key: &PartitionKey) -> bool {
        self.offline.contains_key(key)
    }

    /// Returns whether a log with this name is in a failed log directory.
    pub fn has_offline_log(&self, partition: &TopicPartition) -> bool {
        self.offline.values().any(|(log, _)| log.partition == *partition)
    }

    /// Returns whether the partition has a log on this broker: hosted, found at boot, or offline.
    pub fn has_log(&self, key: &PartitionKey) -> bool {
        self.hosted.contains_key(key) || self.found.contains_key(key) || self.is_offline(key)
    }

    /// Removes an offline replica from this broker. Its files are deleted at the next boot that can access
    /// them.
    pub fn remove_offline(&mut self, key: &PartitionKey, out: &mut Outbox) {
        if let Some((log, _)) = self.offline.remove(key) {
            out.emit(Observation::LogDeleted { log });
        }
    }

    /// Returns the error code for a partition that exists but is not hosted here.
    pub fn error_for_absent(&self, key: &PartitionKey) -> ErrorCode {
        if self.is_offline(key) { ErrorCode::KafkaStorageError } else { ErrorCode::NotLeaderOrFollower }
    }

    /// The id of the directory of a replica that is hosted or offline.
    pub fn directory_id(&self, key: &PartitionKey) -> Option<Uuid> {
        if let [only] = self.log_dirs.all() {
            return Some(only.id);
        }
        let hosted = self.get(key).map(|partition| self.log_dirs.get(partition.log.log_dir()).id);
        hosted.or_else(|| Some(self.offline.get(key)?.1))
    }

    /// Sets the log directory to use if this replica is later assigned to the broker.
    pub fn set_preferred_log_dir(&mut self, key: PartitionKey, log_dir: LogDir) {
        self.preferred.insert(key, log_dir);
    }

    fn choose_location(&mut self, key: &PartitionKey, scope: &Scope<'_>) -> LogLocation {
        if !self.log_dirs.is_jbod() {
            return LogLocation::default();
        }
        let assigned = scope
            .image
            .partition(&key.0, key.1)
            .map_or(LOST_DIR, |registration| registration.directory(self.rules.me));
        let wanted = self.preferred.remove(key).map_or(assigned, |dir| self.log_dirs.get(dir).id);
        let log_dir = self.log_dirs.choose(wanted, &self.config, |dir| self.logs_in(dir).count());
        LogLocation { since: scope.now.as_micros(), log_dir }
    }

    /// Ends the calls to the object store whose time is over.
    pub fn poll_store(&mut self, scope: &mut Scope<'_>) {
        self.remote.calls.poll(&self.config, scope.now, scope.disk, scope.out);
    }

    /// Returns the effective broker config.
    pub fn config(&self) -> &BrokerConfig {
        &self.config
    }

    /// Returns the settings shared by all partitions.
    pub fn rules(&self) -> &ReplicaSettings {
        &self.rules
    }

    /// Returns the broker epoch, or -1 before registration.
    pub fn broker_epoch(&self) -> BrokerEpoch {
        self.broker_epoch
    }

    /// Sets the broker epoch after registration.
    pub fn set_broker_epoch(&mut self, broker_epoch: BrokerEpoch) {
        self.broker_epoch = broker_epoch;
    }

    /// Sets, for all logs, how far the machine's wall clock has been set back.
    pub fn set_wall_clock_lag(&mut self, wall_clock_lag: Duration) {
        self.wall_clock_lag = wall_clock_lag;
        for (_, log) in self.logs_mut() {
            log.update_settings(LogSettings { wall_clock_lag, ..log.settings().clone() });
        }
    }

    /// Returns whether the broker is shutting down, in which case its logs accept no appends.
    pub fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    /// Marks the broker as shutting down.
    pub fn stop(&mut self) {
        self.is_stopping = true;
    }

    /// Returns a hosted partition.
    pub fn get(&self, key: &PartitionKey) -> Option<&Partition> {
        self.hosted.get(key).map(Box::as_ref)
    }

    /// Returns a hosted partition mutably.
    pub fn get_mut(&mut self, key: &PartitionKey) -> Option<&mut Partition> {
        self.hosted.get_mut(key).map(Box::as_mut)
    }

    /// Returns a hosted partition mutably, together with the shared settings.
    pub fn with_rules(&mut self, key: &PartitionKey) -> Option<(&mut Partition, &ReplicaSettings)> {
        Some((self.hosted.get_mut(key)?, &self.rules))
    }

    /// The hosted partitions of a topic.
    pub fn of_topic(&self, topic: TopicId) -> Vec<PartitionKey> {
        self.hosted.range((topic, i32::MIN)..=(topic, i32::MAX)).map(|(key, _)| *key).collect()
    }

    /// Returns all open logs: first the hosted ones, then those found at boot and not yet hosted.
    pub fn logs(&self) -> impl Iterator<Item = (&PartitionKey, &PartitionLog)> {
        self.hosted.iter().map(|(key, partition)| (key, &partition.log)).chain(&self.found)
    }

    /// Returns all open logs mutably.
    pub fn logs_mut(&mut self) -> impl Iterator<Item = (&PartitionKey, &mut PartitionLog)> {
        self.hosted.iter_mut().map(|(key, partition)| (key, &mut partition.log)).chain(&mut self.found)
    }

    /// Returns a partition's open log mutably, whether or not it is hosted.
    pub fn log_mut(&mut self, key: &PartitionKey) -> Option<&mut PartitionLog> {
        self.hosted.get_mut(key).map(|partition| &mut partition.log).or_else(|| self.found.get_mut(key))
    }

    /// Records a change to a partition, so that the delayed requests that wait on it are re-evaluated.
    pub fn push_event(&mut self, key: PartitionKey, event: PartitionEvent) {
        self.events.push((key, event));
    }

    /// Removes and returns the recorded partition changes, in order.
    pub fn take_events(&mut self) -> Vec<(PartitionKey, PartitionEvent)> {
        std::mem::take(&mut self.events)
    }

    /// Advances a leader's high watermark as far as possible. Returns whether it advanced.
    pub fn advance_high_watermark(&mut self, key: &PartitionKey, scope: &mut Scope<'_>) -> bool {
        let Some(partition) = self.hosted.get_mut(key) else { return false };
        let has_moved = partition.advance_high_watermark(&self.rules, scope);
        if has_moved {
            self.push_event(*key, PartitionEvent::HighWatermark);
        }
        has_moved
    }

    /// Returns ISR shrink proposals for all leader partitions with lagging followers.
    pub fn shrink_isrs(&mut self, scope: &mut Scope<'_>) -> Vec<(PartitionKey, IsrProposal)> {
        let hosted = self.hosted.iter_mut();
        hosted
            .filter_map(|(key, partition)| Some((*key, partition.maybe_shrink_isr(&self.rules, scope)?)))
            .collect()
    }

    /// Returns whether a member of an ISR that this broker leads lacks some of the leader's records.
    pub fn has_lagging_follower(&self) -> bool {
        self.hosted.values().any(|partition| partition.has_lagging_follower())
    }

    /// Returns the stray logs: those found at boot that the metadata does not assign to this broker.
    pub fn strays(&self, image: &MetadataImage) -> Vec<PartitionKey> {
        let is_mine = |registration: &PartitionRegistration| registration.replicas.contains(&self.rules.me);
        self.found
            .keys()
            .filter(|key| !image.partition(&key.0, key.1).is_some_and(is_mine))
            .copied()
            .collect()
    }

    /// Reproduces the known bug R22 (KAFKA-14616): reuses the log of a deleted topic for a re-created topic
    /// with the same name.
    pub fn reuse_logs_by_name(&mut self, scope: &mut Scope<'_>) {
        for (key, log) in std::mem::take(&mut self.found) {
            let recreated_id = scope.image.topic_id(&log.id().partition.topic).filter(|id| *id != key.0);
            let recreated_id = recreated_id.filter(|id| scope.image.partition(id, key.1).is_some());
            let adopted = match recreated_id {
                Some(id) => {
                    log.with_reassigned_topic_id(id, scope.disk, scope.out).map(|log| ((id, key.1), log))
                }
                None => Ok((key, log)),
            };
            match adopted {
                Ok((key, log)) => {
                    self.found.insert(key, log);
                }
                Err(error) => scope.out.halt(ExitReason::failed("failed to rename a log", error)),
            }
        }
    }

    /// Creates this broker's replica of a partition, using the log found at boot or a new one. If the log
    /// cannot be created, its log directory fails and the replica is offline.
    pub fn create_partition(&mut self, key: PartitionKey, topic: &Arc<str>, scope: &mut Scope<'_>) {
        let config = topic_config(&self.config, scope.image.topic_config(topic));
        let settings =
            log_settings(&self.config, &config, &self.rules.defects, self.wall_clock_lag, self.timing);
        let log = match self.found.remove(&key) {
            Some(mut log) => {
                log.update_settings(settings);
                log
            }
            None => {
                let partition = TopicPartition::new(topic.clone(), key.1);
                let id = LogId { partition, topic_id: key.0 };
                let location = self.choose_location(&key, scope);
                let hints = RecoveryHints::default();
                match PartitionLog::open_at(
                    location,
                    id.clone(),
                    settings,
                    hints,
                    scope.now,
                    scope.disk,
                    scope.out,
                ) {
                    Ok(log) => log,
                    Err(error) => {
                        self.offline.insert(key, (id, self.log_dirs.get(location.log_dir).id));
                        return scope.out.fail_log_dir(
                            location.log_dir,
                            format!("failed to open {topic}-{}", key.1),
                            error,
                        );
                    }
                }
            }
        };
        self.throttles.configure(key, &config, self.rules.me);
        self.hosted.insert(key, Box::new(Partition::new(log, &config)));
    }

    /// Returns whether the log cleaner is responsible for this log.
    pub fn is_cleanable(&self, log: &PartitionLog) -> bool {
        self.config.cleaner_enable && log.settings().cleanup_policy.compacts
    }

    /// Applies retention to the hosted partitions among `keys`.
    pub fn apply_retention(&mut self, keys: Vec<PartitionKey>, scope: &mut Scope<'_>) {
        for key in &keys {
            let Some(partition) = self.hosted.get_mut(key) else { continue };
            let before = partition.log.log_start_offset();
            if let Err(error) = partition.log.apply_retention(scope.now, scope.disk, scope.out) {
                scope.out.fail_log_dir(
                    partition.log.log_dir(),
                    format!("failed to apply retention to {}", partition.log.id()),
                    error,
                );
            }
            if partition.log.log_start_offset() != before {
                self.events.push((*key, PartitionEvent::LogStart));
            }
        }
    }

    /// Removes a partition, hosted or only found at boot. Returns its log and last leader epoch.
    pub fn remove(&mut self, key: &PartitionKey) -> Option<(PartitionLog, LeaderEpoch)> {
        let Some(partition) = self.hosted.remove(key) else {
            return Some((self.found.remove(key)?, NO_EPOCH));
        };
        let leader_epoch = partition.leader_epoch();
        Some((partition.log, leader_epoch))
    }

    /// Recomputes the broker config: the static config, overridden by cluster-wide and then per-broker
    /// dynamic configs (KIP-226). Returns whether it changed.
    pub fn configure_broker(&mut self, image: &MetadataImage) -> bool {
        let layers = [image.broker_config(None), image.broker_config(Some(self.rules.me))];
        let before = std::mem::replace(&mut self.config, self.static_config.with_overrides(layers));
        self.config != before
    }

    /// Applies the current config to a topic's hosted partitions and returns their keys.
    pub fn configure_topic(&mut self, topic: &TopicImage, image: &MetadataImage) -> Vec<PartitionKey> {
        let config = topic_config(&self.config, image.topic_config(&topic.name));
        for (key, partition) in self.hosted.range_mut((topic.id, i32::MIN)..=(topic.id, i32::MAX)) {
            partition.configure(&config);
            self.throttles.configure(*key, &config, self.rules.me);
            partition.log.update_settings(log_settings(
                &self.config,
                &config,
                &self.rules.defects,
                self.wall_clock_lag,
                self.timing,
            ));
        }
        self.of_topic(topic.id)
    }
}

impl Index<&PartitionKey> for Partitions {
    type Output = Partition;

    fn index(&self, key: &PartitionKey) -> &Partition {
        &self.hosted[key]
    }
}

/// Returns a topic's effective config. Invalid values should never reach the metadata. If one does, the
/// broker defaults apply.
fn topic_config(broker: &BrokerConfig, overrides: &BTreeMap<String, String>) -> TopicConfig {
    TopicConfig::resolve(broker, overrides).unwrap_or_else(|_| {
        TopicConfig::resolve(broker, &BTreeMap::new())
            .expect("an empty set of overrides cannot fail to parse")
    })
}

/// The settings of a topic's logs.
fn log_settings(
    broker: &BrokerConfig,
    topic: &TopicConfig,
    defects: &DefectSet,
    wall_clock_lag: Duration,
    timing: ProcessTiming,
) -> LogSettings {
    LogSettings {
        timing,
        wall_clock_lag,
        tiering: if broker.has_tiered_storage { topic.tiering() } else { None },
        accepts_dead_letters: topic.accepts_dead_letters,
        segment_bytes: topic.segment_bytes,
        max_message_bytes: topic.max_message_bytes,
        flush_messages: topic.flush_messages,
        flush_interval: topic.flush_interval,
        producer_id_expiration: broker.producer_id_expiration,
        log_append_time: topic.log_append_time,
        defects: defects.clone(),
        timestamp_before_max_ms: topic.timestamp_before_max_ms,
        timestamp_after_max_ms: topic.timestamp_after_max_ms,
        segment_ms: topic.segment_ms,
        file_delete_delay: topic.file_delete_delay,
        codec: topic.codec,
        cleanup_policy: topic.cleanup_policy,
        retention_ms: topic.retention_ms,
        retention_bytes: topic.retention_bytes,
        index_bytes: topic.index_bytes,
        index_interval_bytes: topic.index_interval_bytes,
        producer_id_expiration_check: broker.producer_id_expiration_check,
        compaction: CompactionSettings {
            min_dirty_ppm: topic.min_dirty_ppm,
            min_lag_ms: topic.min_compaction_lag_ms,
            max_lag_ms: topic.max_compaction_lag_ms,
            delete_retention_ms: topic.delete_retention_ms,
            bytes_per_second: broker.cleaner_bytes_per_second,
        },
    }
}
