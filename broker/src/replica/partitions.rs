//! The partitions that a broker hosts, the settings that they are under, and what has happened to them.

use std::collections::BTreeMap;
use std::ops::Index;

use crate::collections::VecMap;
use crate::config::{BrokerConfig, NodeConfig, TopicConfig};
use crate::defects::DefectSet;
use crate::ids::{BrokerEpoch, LeaderEpoch, LogId, NO_EPOCH, TopicId, TopicPartition, Uuid};
use crate::io::Disk;
use crate::log::{
    CompactionSettings, Home, LogDir, LogError, LogSettings, PartitionLog, RecoveryHints, find_logs,
};
use crate::metadata::{LOST_DIR, MetadataImage, PartitionRegistration, TopicImage};
use crate::replica::checkpoints::Left;
use crate::replica::log_dirs::LogDirs;
use crate::replica::partition::{IsrProposal, Partition, Rules};
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::trace::Observation;
use crate::wire::ErrorCode;

/// What happened to a partition that somebody may wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    /// The leader's log grew.
    Appended,
    /// The high watermark moved.
    HighWatermark,
    /// The log of a replica begins higher.
    LogStart,
    /// The role or the epoch changed, or the partition is gone.
    Changed,
}

/// What every part of the replica manager works on. Whoever changes a partition notes an [`Event`], and need not know who waits.
#[derive(Debug)]
pub(super) struct Partitions {
    hosted: VecMap<PartitionKey, Partition>,
    /// Logs found at boot that no metadata spoke of yet.
    found: VecMap<PartitionKey, PartitionLog>,
    log_dirs: LogDirs,
    /// Replicas that cannot be used, with the ids of their failed directories.
    offline: VecMap<PartitionKey, (LogId, Uuid)>,
    /// Where an operator wants replicas that are not here yet.
    preferred: VecMap<PartitionKey, LogDir>,
    events: Vec<(PartitionKey, Event)>,
    config: BrokerConfig,
    /// The settings given at boot, on which the dynamic ones lie.
    static_config: BrokerConfig,
    rules: Rules,
    broker_epoch: BrokerEpoch,
    is_stopping: bool,
    date_behind: Duration,
}

impl Partitions {
    /// None yet.
    pub fn new(config: &NodeConfig) -> Partitions {
        Partitions {
            hosted: VecMap::new(),
            found: VecMap::new(),
            log_dirs: LogDirs::new(&config.broker),
            offline: VecMap::new(),
            preferred: VecMap::new(),
            events: Vec::new(),
            config: config.broker.clone(),
            static_config: config.broker.clone(),
            rules: Rules {
                me: config.node_id,
                lag_time_max: config.broker.replica_lag_time_max,
                defects: config.defects.clone(),
            },
            broker_epoch: -1,
            is_stopping: false,
            date_behind: Duration::ZERO,
        }
    }

    /// Opens every log on the disk, and hosts none of them yet. Returns the broker epoch of the last run if every directory says that it
    /// ended cleanly. Errors: the first directory cannot be used.
    pub fn open(
        &mut self,
        seed: u64,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<Option<BrokerEpoch>, LogError> {
        let settings = log_settings(
            &self.config,
            &topic_config(&self.config, &BTreeMap::new()),
            &self.rules.defects,
            self.date_behind,
        );
        let (logs, mut epochs) = (find_logs(disk), Vec::new());
        for log_dir in (0..self.log_dirs.all().len() as u32).map(LogDir) {
            let mut open = || {
                // First: the marker must not outlive a boot at which the directory is full.
                let left = Left::take(log_dir, disk)?;
                self.log_dirs.identify(log_dir, seed, disk)?;
                for (id, home) in
                    logs.iter().filter(|(id, home)| home.log_dir == log_dir && !id.is_metadata())
                {
                    let log = PartitionLog::open_at(
                        *home,
                        id.clone(),
                        settings.clone(),
                        left.hints(&id.partition),
                        now,
                        disk,
                        out,
                    )?;
                    self.found.insert((id.topic_id, id.partition.partition), log);
                }
                Ok(left.clean_shutdown)
            };
            epochs.push(match open() {
                Err(LogError::Disk(error)) if log_dir != LogDir::FIRST => {
                    out.fail(log_dir, format!("failed to open its logs: {error}"));
                    None
                }
                result => result?,
            });
        }
        Ok(epochs[0].filter(|_| epochs.iter().all(|epoch| *epoch == epochs[0])))
    }

    /// The broker's log directories.
    pub fn log_dirs(&self) -> &LogDirs {
        &self.log_dirs
    }

    /// The open logs in one of them.
    pub fn logs_in(&self, log_dir: LogDir) -> impl Iterator<Item = &PartitionLog> {
        self.logs().map(|(_, log)| log).filter(move |log| log.log_dir() == log_dir)
    }

    /// One of them is offline from now on. Returns its partitions, which the caller has to [remove](Self::remove).
    pub fn fail_log_dir(&mut self, log_dir: LogDir, reason: String, out: &mut Outbox) -> Vec<PartitionKey> {
        self.log_dirs.fail(log_dir);
        let (dir, key) = (self.log_dirs.get(log_dir), |log: &LogId| (log.topic_id, log.partition.partition));
        let logs: Vec<LogId> = self.logs_in(log_dir).map(|log| log.id().clone()).collect();
        self.offline.extend(logs.iter().map(|log| (key(log), (log.clone(), dir.id))));
        let keys = logs.iter().map(key).collect();
        tracing::error!("log directory {} is offline: {reason}", dir.path);
        out.fact(Observation::LogDirFailed { path: dir.path.clone(), reason, logs });
        keys
    }

    /// With a directory that has failed during the boot, any replica that was not found may lie there.
    pub fn take_missing_for_offline(&mut self, image: &MetadataImage) {
        for (topic, number, registration) in image.partitions() {
            if registration.replicas.contains(&self.rules.me) && !self.found.contains_key(&(topic.id, number))
            {
                let log =
                    LogId { partition: TopicPartition::new(topic.name.clone(), number), topic_id: topic.id };
                self.offline.insert((topic.id, number), (log, LOST_DIR));
            }
        }
    }

    /// Does a replica lie in a directory that has failed?
    pub fn is_offline(&self, key: &PartitionKey) -> bool {
        self.offline.contains_key(key)
    }

    /// If so, it is this broker's no more. Its files go at the next boot that can reach them.
    pub fn forget_offline(&mut self, key: &PartitionKey, out: &mut Outbox) {
        if let Some((log, _)) = self.offline.remove(key) {
            out.fact(Observation::LogDeleted { log });
        }
    }

    /// The answer about a partition that exists and is not hosted.
    pub fn why_absent(&self, key: &PartitionKey) -> ErrorCode {
        if self.is_offline(key) { ErrorCode::KafkaStorageError } else { ErrorCode::NotLeaderOrFollower }
    }

    /// The id of the directory of a replica that is hosted or offline.
    pub fn directory_id(&self, key: &PartitionKey) -> Option<Uuid> {
        let hosted = self.get(key).map(|partition| self.log_dirs.get(partition.log.log_dir()).id);
        hosted.or_else(|| Some(self.offline.get(key)?.1))
    }

    /// Should this replica come, it is to lie there.
    pub fn prefer(&mut self, key: PartitionKey, log_dir: LogDir) {
        self.preferred.insert(key, log_dir);
    }

    fn new_home(&mut self, key: &PartitionKey, scope: &Scope<'_>) -> Home {
        if !self.log_dirs.are_several() {
            return Home::default();
        }
        let assigned =
            scope.image.partition(&key.0, key.1).map_or(LOST_DIR, |known| known.directory(self.rules.me));
        let wanted = self.preferred.remove(key).map_or(assigned, |place| self.log_dirs.get(place).id);
        let log_dir = self.log_dirs.choose(wanted, &self.config, |place| self.logs_in(place).count());
        Home { since: scope.now.as_micros(), log_dir }
    }

    /// The broker's settings in force.
    pub fn config(&self) -> &BrokerConfig {
        &self.config
    }

    /// What all partitions have in common.
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// Under which epoch the broker is registered; -1 until it is.
    pub fn broker_epoch(&self) -> BrokerEpoch {
        self.broker_epoch
    }

    /// The broker is registered.
    pub fn set_broker_epoch(&mut self, broker_epoch: BrokerEpoch) {
        self.broker_epoch = broker_epoch;
    }

    /// See [`LogSettings::date_behind`].
    pub fn set_date_behind(&mut self, date_behind: Duration) {
        self.date_behind = date_behind;
        for (_, log) in self.logs_mut() {
            log.update_settings(LogSettings { date_behind, ..log.settings().clone() });
        }
    }

    /// Does the broker shut down? Then its logs take nothing more.
    pub fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    /// The broker shuts down.
    pub fn stop(&mut self) {
        self.is_stopping = true;
    }

    /// A hosted partition.
    pub fn get(&self, key: &PartitionKey) -> Option<&Partition> {
        self.hosted.get(key)
    }

    /// The same, to be changed.
    pub fn get_mut(&mut self, key: &PartitionKey) -> Option<&mut Partition> {
        self.hosted.get_mut(key)
    }

    /// The same, with the rules by which it changes.
    pub fn with_rules(&mut self, key: &PartitionKey) -> Option<(&mut Partition, &Rules)> {
        Some((self.hosted.get_mut(key)?, &self.rules))
    }

    /// The hosted partitions of a topic.
    pub fn of_topic(&self, topic: TopicId) -> Vec<PartitionKey> {
        self.hosted.range((topic, i32::MIN)..=(topic, i32::MAX)).map(|(key, _)| *key).collect()
    }

    /// Every open log: the hosted ones, then those that were only found.
    pub fn logs(&self) -> impl Iterator<Item = (&PartitionKey, &PartitionLog)> {
        self.hosted.iter().map(|(key, partition)| (key, &partition.log)).chain(&self.found)
    }

    /// The same, to be changed.
    pub fn logs_mut(&mut self) -> impl Iterator<Item = (&PartitionKey, &mut PartitionLog)> {
        self.hosted.iter_mut().map(|(key, partition)| (key, &mut partition.log)).chain(&mut self.found)
    }

    /// One of them.
    pub fn log_mut(&mut self, key: &PartitionKey) -> Option<&mut PartitionLog> {
        self.hosted.get_mut(key).map(|partition| &mut partition.log).or_else(|| self.found.get_mut(key))
    }

    /// Something happened to a partition.
    pub fn note(&mut self, key: PartitionKey, event: Event) {
        self.events.push((key, event));
    }

    /// Takes what happened since the last call, in order.
    pub fn take_events(&mut self) -> Vec<(PartitionKey, Event)> {
        std::mem::take(&mut self.events)
    }

    /// Moves a leader's high watermark as far as it may go; did it move?
    pub fn advance_high_watermark(&mut self, key: &PartitionKey, scope: &mut Scope<'_>) -> bool {
        let Some(partition) = self.hosted.get_mut(key) else { return false };
        let has_moved = partition.advance_high_watermark(&self.rules, scope);
        if has_moved {
            self.note(*key, Event::HighWatermark);
        }
        has_moved
    }

    /// What leaders propose because members of their ISRs fell behind.
    pub fn shrink_isrs(&mut self, scope: &mut Scope<'_>) -> Vec<(PartitionKey, IsrProposal)> {
        let hosted = self.hosted.iter_mut();
        hosted.filter_map(|(key, partition)| Some((*key, partition.shrink(&self.rules, scope)?))).collect()
    }

    /// The logs found at boot that by the metadata do not belong here.
    pub fn strays(&self, image: &MetadataImage) -> Vec<PartitionKey> {
        let is_mine = |registration: &PartitionRegistration| registration.replicas.contains(&self.rules.me);
        self.found
            .keys()
            .filter(|key| !image.partition(&key.0, key.1).is_some_and(is_mine))
            .copied()
            .collect()
    }

    /// R22 (KAFKA-14616): a log is taken for that of the topic that has its name now, whatever incarnation it belongs to.
    pub fn mistake_namesakes(&mut self, scope: &mut Scope<'_>) {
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

    /// Hosts a partition, with the log that was found or a new one. If that cannot be made its directory fails, and it is offline.
    pub fn host(&mut self, key: PartitionKey, topic: &TopicImage, scope: &mut Scope<'_>) {
        let config = topic_config(&self.config, scope.image.topic_config(&topic.name));
        let settings = log_settings(&self.config, &config, &self.rules.defects, self.date_behind);
        let log = match self.found.remove(&key) {
            Some(mut log) => {
                log.update_settings(settings);
                log
            }
            None => {
                let partition = TopicPartition::new(topic.name.clone(), key.1);
                let id = LogId { partition, topic_id: key.0 };
                let (home, hints) = (self.new_home(&key, scope), RecoveryHints::default());
                match PartitionLog::open_at(
                    home,
                    id.clone(),
                    settings,
                    hints,
                    scope.now,
                    scope.disk,
                    scope.out,
                ) {
                    Ok(log) => log,
                    Err(error) => {
                        self.offline.insert(key, (id, self.log_dirs.get(home.log_dir).id));
                        return scope
                            .out
                            .fail(home.log_dir, format!("failed to open {}-{}: {error}", topic.name, key.1));
                    }
                }
            }
        };
        self.hosted.insert(key, Partition::new(log, &config));
    }

    /// Does the cleaner look after this log?
    pub fn is_for_cleaner(&self, log: &PartitionLog) -> bool {
        self.config.cleaner_enable && log.settings().cleanup_policy.compacts
    }

    /// Applies retention to those of these that are hosted.
    pub fn apply_retention(&mut self, keys: Vec<PartitionKey>, scope: &mut Scope<'_>) {
        for key in &keys {
            let Some(partition) = self.hosted.get_mut(key) else { continue };
            let before = partition.log.log_start_offset();
            if let Err(error) = partition.log.apply_retention(scope.now, scope.disk, scope.out) {
                scope.out.fail(
                    partition.log.log_dir(),
                    format!("failed to apply retention to {}: {error}", partition.log.id()),
                );
            }
            if partition.log.log_start_offset() != before {
                self.events.push((*key, Event::LogStart));
            }
        }
    }

    /// Gives up a partition, hosted or found: its log and its last leader epoch.
    pub fn remove(&mut self, key: &PartitionKey) -> Option<(PartitionLog, LeaderEpoch)> {
        let Some(partition) = self.hosted.remove(key) else {
            return Some((self.found.remove(key)?, NO_EPOCH));
        };
        let leader_epoch = partition.leader_epoch();
        Some((partition.log, leader_epoch))
    }

    /// Puts in force the settings given at boot, under those set for all brokers, under those set for this one (KIP-226). Are they
    /// others than before?
    pub fn configure_broker(&mut self, image: &MetadataImage) -> bool {
        let layers = [image.broker_config(None), image.broker_config(Some(self.rules.me))];
        let before = std::mem::replace(&mut self.config, self.static_config.overlaid(layers));
        self.config != before
    }

    /// Gives the partitions of a topic the settings that they have now, and returns which they are.
    pub fn configure_topic(&mut self, topic: &TopicImage, image: &MetadataImage) -> Vec<PartitionKey> {
        let config = topic_config(&self.config, image.topic_config(&topic.name));
        for (_, partition) in self.hosted.range_mut((topic.id, i32::MIN)..=(topic.id, i32::MAX)) {
            partition.configure(&config);
            partition.log.update_settings(log_settings(
                &self.config,
                &config,
                &self.rules.defects,
                self.date_behind,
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

/// The effective settings of a topic. Values that cannot be used do not reach the metadata; should one do so, the
/// broker's own apply.
fn topic_config(broker: &BrokerConfig, own: &BTreeMap<String, String>) -> TopicConfig {
    TopicConfig::over(broker, own).unwrap_or_else(|_| {
        TopicConfig::over(broker, &BTreeMap::new()).expect("without own values nothing is parsed")
    })
}

/// The settings of a topic's logs.
fn log_settings(
    broker: &BrokerConfig,
    topic: &TopicConfig,
    defects: &DefectSet,
    date_behind: Duration,
) -> LogSettings {
    LogSettings {
        date_behind,
        segment_bytes: topic.segment_bytes,
        max_message_bytes: topic.max_message_bytes,
        flush_messages: topic.flush_messages,
        producer_id_expiration: broker.producer_id_expiration,
        log_append_time: topic.log_append_time,
        defects: defects.clone(),
        timestamp_before_max_ms: topic.timestamp_before_max_ms,
        timestamp_after_max_ms: topic.timestamp_after_max_ms,
        segment_ms: topic.segment_ms,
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
