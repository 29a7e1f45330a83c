//! The configs of nodes and topics, with Kafka's names, defaults and units.
//!
//! The typed fields are the configs that affect behaviour. [`BrokerConfig::from_map`] and
//! [`TopicConfig::from_map`] parse them from text under Kafka's exact names. A topic-level value overrides
//! the corresponding broker default.

mod catalogue;
mod cleanup;
mod data;
mod delays;
mod kind;
mod migration;
mod parse;
mod security;
mod socket;
mod throttle;
mod tiering;

use std::collections::BTreeMap;

use crate::collections::VecMap;
use crate::defects::DefectSet;
use crate::ids::NodeId;
use crate::io::{Address, Listener};
use crate::log::Codec;
use crate::metadata::{Endpoint, listener_name};
use crate::release::{Coordination, Release};
use crate::time::Duration;
use crate::timing::ProcessTiming;

pub use catalogue::{ConfigDef, InvalidConfig, check_configs, split_list};
pub use cleanup::{CleanupPolicy, MILLION};
pub use data::DataVolumes;
pub use delays::{Delay, Delays, MeasuredDelay};
pub use kind::{CONTROLLERS, ConfigKind, ConfigRow, INT, LONG, LONG_OR_NONE, LONG_POSITIVE, POSITIVE};
pub use migration::MigrationPolicy;
pub use parse::{flag, minutes, ms, seconds};
pub use security::{AuthorizerConfig, SaslConfig, SecurityConfig, is_security_config};
pub use socket::{SocketLimits, ms_or_unlimited};
pub use throttle::{ThrottleSide, ThrottledReplicas};
pub use tiering::{AS_RETENTION, InvalidTiering, Tiering, check_tiering};

use cleanup::{byte_rate, cleanup_policy, ratio};
use migration::migration_policy;
use parse::{
    at_least_0, at_least_1, fail, int, limit, long, maybe_at_least_1, maybe_limit, maybe_long, paths,
    positive, size_limit,
};
use throttle::throttled_replicas;
use tiering::LOCAL_LIMIT;

/// The error for an invalid config value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("config {name} = {value:?}: {expected}")]
pub struct ConfigError {
    /// The config's name in Kafka.
    pub name: String,
    /// The rejected value.
    pub value: String,
    /// A description of the accepted values.
    pub expected: &'static str,
}

/// The configuration with which a node starts. The layout (ids, addresses, roles) comes from the scenario's
/// plan, and the rest from Kafka's configs.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// The `node.id`.
    pub node_id: NodeId,
    /// The `cluster.id`.
    pub cluster_id: String,
    /// Whether the node has the broker role (`process.roles`).
    pub is_broker: bool,
    /// Whether the node has the controller role (`process.roles`).
    pub is_controller: bool,
    /// The host name of all listeners of this node.
    pub host: std::sync::Arc<str>,
    /// The address advertised to clients (`advertised.listeners`). With `None`, clients connect to `host`, as
    /// other nodes do.
    pub advertised: Option<Address>,
    /// The id and controller listener address of each voter (`controller.quorum.voters`).
    pub voters: VecMap<NodeId, Address>,
    /// The client ports of the ZooKeeper servers (`zookeeper.connect`). Empty in KRaft mode, except on
    /// the controllers of a migration: see [`NodeConfig::is_migrating`].
    pub zookeeper: Vec<Address>,
    /// The `broker.rack`.
    pub rack: Option<String>,
    /// The initial feature levels by name (`kafka-storage format --feature`). Features not listed start at
    /// Kafka's defaults. Only the cluster's first active controller uses them.
    pub features: VecMap<String, i16>,
    /// Broker and controller settings.
    pub broker: BrokerConfig,
    /// How external clients are authenticated and authorized. With `None`, they may do everything.
    pub security: Option<std::sync::Arc<SecurityConfig>>,
    /// The node's simulated processing delays.
    pub delays: Delays,
    /// The phases of its timers, and the orders that Kafka leaves open.
    pub timing: ProcessTiming,
    /// The data sizes and read rates that determine how long log recovery and coordinator loading take. With
    /// `None`, both take no time.
    pub data: Option<DataVolumes>,
    /// The known Kafka bugs that are injected into this node.
    pub defects: DefectSet,
    /// How far the wall clock has been set back when the node boots.
    pub wall_clock_lag: Duration,
    /// Whether the node has run before, with this disk or another one.
    pub is_restart: bool,
}

impl NodeConfig {
    /// Returns the address under which this node registers one of its listeners.
    pub fn endpoint(&self, listener: Listener) -> Endpoint {
        let advertised = if listener == Listener::Client { self.advertised.clone() } else { None };
        let Address { host, port } =
            advertised.unwrap_or_else(|| Address::new(self.host.clone(), listener.port()));
        Endpoint { name: listener_name(listener).to_owned(), host, port, security_protocol: 0 }
    }

    /// Returns the listeners that a broker registers. In ZooKeeper mode it also has one for the controller.
    pub fn broker_endpoints(&self) -> Vec<Endpoint> {
        let control = (!self.zookeeper.is_empty()).then_some(Listener::Controller);
        let listeners = [Listener::Client, Listener::Replication].into_iter().chain(control);
        listeners.map(|listener| self.endpoint(listener)).collect()
    }

    /// Returns whether the node takes part in a migration from ZooKeeper to KRaft
    /// (`zookeeper.metadata.migration.enable`): it knows both ZooKeeper and the quorum. Such a node is either a
    /// broker in ZooKeeper mode or a dedicated KRaft controller.
    pub fn is_migrating(&self) -> bool {
        !self.zookeeper.is_empty() && !self.voters.is_empty()
    }

    /// Returns the system that keeps this node's metadata.
    pub fn coordination(&self) -> Coordination {
        if self.is_broker && !self.zookeeper.is_empty() {
            Coordination::ZooKeeper
        } else {
            Coordination::KRaft
        }
    }
}

/// Declares a struct of typed settings and a table that describes them, with one row per config. Broker,
/// topic and client configs are all declared with it.
///
/// A row starts with a one-line doc comment, which is shown by `kafkasim list configs` and in the scenario
/// schema. Then come the field, its type and parser, Kafka's name and default, the unit, the valid values,
/// and `CONTROLLERS` if only controllers use the config. A field after `..` is no config, and has its type's default.
#[macro_export]
macro_rules! settings {
    ($(#[$doc:meta])* $type:ident {
        $(#[doc = $about:literal] $field:ident: $ftype:ty =
            $parse:ident($name:literal, $default:literal, $unit:literal, $kind:expr $(, $reader:ident)?)),+ $(,)?
        $(.. #[doc = $other_about:literal] $other:ident: $other_type:ty)?
    }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $type {
            $(#[doc = $about] #[doc = concat!("\n`", $name, "`, default `", $default, "`.")] pub $field: $ftype,)+
            $(#[doc = $other_about] pub $other: $other_type,)?
            /// The explicitly set values as text, by Kafka's config name.
            pub given: ::std::collections::BTreeMap<String, String>,
        }

        impl Default for $type {
            fn default() -> Self {
                static PARSED: ::std::sync::LazyLock<$type> = ::std::sync::LazyLock::new(|| $type {
                    $($field: $parse($name, $default).expect("every default parses, which a test checks"),)+
                    $($other: Default::default(),)?
                    given: ::std::collections::BTreeMap::new(),
                });
                PARSED.clone()
            }
        }

        impl $type {
            /// The descriptions of all configs that affect behaviour.
            pub const ROWS: &'static [$crate::config::ConfigRow] = &[$($crate::config::ConfigRow {
                name: $name,
                default: $default,
                about: $about,
                unit: $unit,
                kind: $kind,
                is_for_controllers: { let readers: &[bool] = &[$($reader)?]; !readers.is_empty() },
            }),+];

            /// Sets one config by its Kafka name. Returns `Ok(false)` if the name is not one of these
            /// settings.
            ///
            /// # Errors
            ///
            /// Fails if the value is invalid.
            pub fn set(&mut self, name: &str, value: &str) -> Result<bool, $crate::config::ConfigError> {
                match name {
                    $($name => self.$field = $parse($name, value)?,)+
                    _ => return Ok(false),
                }
                self.given.insert(name.to_string(), value.to_string());
                Ok(true)
            }

            /// Builds the settings from the defaults, overridden by `values`. Ignores unknown names, and
            /// fails on an invalid value.
            fn over_defaults(
                values: &::std::collections::BTreeMap<String, String>,
            ) -> Result<Self, $crate::config::ConfigError> {
                let mut settings = Self::default();
                for (name, value) in values {
                    settings.set(name, value)?;
                }
                Ok(settings)
            }
        }
    };
}

settings! {
    /// Settings of a broker or controller (server.properties).
    BrokerConfig {
        /// Interval between a broker's heartbeats to the controller.
        heartbeat_interval: Duration = ms("broker.heartbeat.interval.ms", "2000", "ms", POSITIVE),
        /// Time without a heartbeat after which the controller fences a broker.
        session_timeout: Duration = ms("broker.session.timeout.ms", "9000", "ms", POSITIVE, CONTROLLERS),
        /// Time after its start at which a broker exits if it has not registered with the controller.
        registration_timeout: Duration = ms("initial.broker.registration.timeout.ms", "60000", "ms", INT),
        /// How long a broker waits for the controller's response before it looks for another controller.
        controller_socket_timeout: Duration = ms("controller.socket.timeout.ms", "30000", "ms", POSITIVE),
        /// How long the first attempt to connect to another node may take. It doubles with each failure (KIP-601).
        connection_setup_timeout: Duration = ms("socket.connection.setup.timeout.ms", "10000", "ms", LONG_POSITIVE),
        /// How long any attempt to connect to another node may take.
        connection_setup_timeout_max: Duration = ms("socket.connection.setup.timeout.max.ms", "30000", "ms", LONG_POSITIVE),
        /// Whether a broker has its leaderships moved away before it shuts down.
        controlled_shutdown: bool = flag("controlled.shutdown.enable", "true", "none", ConfigKind::Bool),
        /// Number of request handlers. One is blocked for as long as its append waits for a slow disk.
        io_threads: i32 = positive("num.io.threads", "8", "count", POSITIVE),
        /// Time without contact after which ZooKeeper expires a broker's session.
        zookeeper_session_timeout: Duration = ms("zookeeper.session.timeout.ms", "18000", "ms", POSITIVE),
        /// Number of attempts at a controlled shutdown in ZooKeeper mode.
        controlled_shutdown_max_retries: i32 = int("controlled.shutdown.max.retries", "3", "count", INT),
        /// Backoff between two attempts at a controlled shutdown in ZooKeeper mode.
        controlled_shutdown_retry_backoff: Duration = ms("controlled.shutdown.retry.backoff.ms", "5000", "ms", LONG),
        /// Share of a broker's preferred partitions that others may lead in ZooKeeper mode before leadership moves back.
        leader_imbalance_percentage: i32 = int("leader.imbalance.per.broker.percentage", "10", "percent", INT),
        /// How long a candidate waits for votes.
        quorum_election_timeout: Duration = ms("controller.quorum.election.timeout.ms", "1000", "ms", POSITIVE, CONTROLLERS),
        /// How long a voter waits for the leader before it runs for election.
        quorum_fetch_timeout: Duration = ms("controller.quorum.fetch.timeout.ms", "2000", "ms", POSITIVE),
        /// Maximum random backoff after a lost election.
        quorum_election_backoff_max: Duration = ms("controller.quorum.election.backoff.max.ms", "1000", "ms", INT, CONTROLLERS),
        /// How long the quorum leader accumulates records before appending a batch.
        quorum_append_linger: Duration = ms("controller.quorum.append.linger.ms", "25", "ms", INT, CONTROLLERS),
        /// How long a quorum request waits for its response.
        quorum_request_timeout: Duration = ms("controller.quorum.request.timeout.ms", "2000", "ms", POSITIVE),
        /// Backoff before a quorum request is retried.
        quorum_retry_backoff: Duration = ms("controller.quorum.retry.backoff.ms", "20", "ms", INT),
        /// Maximum bytes of metadata log between two snapshots.
        snapshot_max_bytes: i64 = long("metadata.log.max.record.bytes.between.snapshots", "20971520", "bytes", LONG_POSITIVE),
        /// Maximum time between two metadata snapshots.
        snapshot_interval: Duration = ms("metadata.log.max.snapshot.interval.ms", "3600000", "ms", LONG),
        /// Size at which a segment of the metadata log is rolled.
        metadata_segment_bytes: i32 = int("metadata.log.segment.bytes", "1073741824", "bytes", INT),
        /// How often an idle controller writes a no-op record; 0 disables it.
        metadata_max_idle_interval: Duration = ms("metadata.max.idle.interval.ms", "500", "ms", INT, CONTROLLERS),
        /// Replication factor of a topic created without one.
        default_replication_factor: i32 = int("default.replication.factor", "1", "count", ConfigKind::Int { min: 1, max: 32767 }),
        /// Partition count of a topic created without one.
        num_partitions: i32 = int("num.partitions", "1", "count", POSITIVE),
        /// Minimum ISR size for accepting a write with acks=all.
        min_insync_replicas: i32 = positive("min.insync.replicas", "1", "count", POSITIVE),
        /// Whether a replica outside the ISR may become leader, at the risk of data loss.
        unclean_leader_election: bool = flag("unclean.leader.election.enable", "false", "none", ConfigKind::Bool, CONTROLLERS),
        /// How often the controller checks for partitions that need an unclean election.
        unclean_leader_election_interval: Duration = ms("unclean.leader.election.interval.ms", "300000", "ms", LONG_POSITIVE, CONTROLLERS),
        /// Whether a client may auto-create a topic; scenario clients ask for that after a `delete_topic`.
        auto_create_topics: bool = flag("auto.create.topics.enable", "true", "none", ConfigKind::Bool),
        /// Whether topics can be deleted.
        delete_topics: bool = flag("delete.topic.enable", "true", "none", ConfigKind::Bool, CONTROLLERS),
        /// Whether leadership moves back to the preferred replica.
        auto_leader_rebalance: bool = flag("auto.leader.rebalance.enable", "true", "none", ConfigKind::Bool, CONTROLLERS),
        /// How often the controller checks for leader imbalance.
        leader_imbalance_check_interval: Duration = seconds("leader.imbalance.check.interval.seconds", "300", "seconds", LONG_POSITIVE, CONTROLLERS),
        /// How long a follower may lag before it is removed from the ISR.
        replica_lag_time_max: Duration = ms("replica.lag.time.max.ms", "30000", "ms", LONG_POSITIVE),
        /// How long a follower's fetch waits for data.
        replica_fetch_wait_max: Duration = ms("replica.fetch.wait.max.ms", "500", "ms", INT),
        /// Minimum bytes that a follower's fetch waits for.
        replica_fetch_min_bytes: i32 = int("replica.fetch.min.bytes", "1", "bytes", INT),
        /// Maximum bytes per partition in a follower's fetch.
        replica_fetch_max_bytes: i32 = int("replica.fetch.max.bytes", "1048576", "bytes", INT),
        /// Maximum bytes in the whole response to a follower's fetch.
        replica_fetch_response_max_bytes: i32 = int("replica.fetch.response.max.bytes", "10485760", "bytes", INT),
        /// Backoff of a follower after a failed fetch.
        replica_fetch_backoff: Duration = ms("replica.fetch.backoff.ms", "1000", "ms", INT),
        /// Bytes per second above which a leader sends nothing to throttled replicas outside the ISR.
        leader_throttled_rate: i64 = at_least_0("leader.replication.throttled.rate", "9223372036854775807", "bytes", LONG),
        /// Bytes per second above which a broker stops fetching for throttled replicas that lag.
        follower_throttled_rate: i64 = at_least_0("follower.replication.throttled.rate", "9223372036854775807", "bytes", LONG),
        /// Number of samples over which throttled replication is measured.
        replication_quota_window_num: i32 = positive("replication.quota.window.num", "11", "count", POSITIVE),
        /// Length of one sample of throttled replication.
        replication_quota_window_size_seconds: i32 = positive("replication.quota.window.size.seconds", "1", "seconds", POSITIVE),
        /// Threads for each log directory that recover logs after an unclean stop.
        recovery_threads: i32 = positive("num.recovery.threads.per.data.dir", "2", "count", POSITIVE),
        /// The log directories; the first also holds the metadata log.
        log_dirs: Vec<String> = paths("log.dirs", "null", "none", ConfigKind::List),
        /// The log directory to use if log.dirs is not set.
        log_dir: Vec<String> = paths("log.dir", "/tmp/kafka-logs", "none", ConfigKind::List),
        /// Log directories that get no new logs, or * for all (KIP-1066).
        cordoned_log_dirs: Vec<String> = paths("cordoned.log.dirs", "", "none", ConfigKind::List),
        /// How long a broker keeps running if it cannot report a failed log directory.
        log_dir_failure_timeout: Duration = ms("log.dir.failure.timeout.ms", "30000", "ms", LONG_POSITIVE),
        /// Maximum bytes per second copied between log directories.
        move_bytes_per_second: i64 = at_least_0("replica.alter.log.dirs.io.max.bytes.per.second", "9223372036854775807", "bytes", LONG),
        /// How often high watermarks are written to disk.
        high_watermark_checkpoint_interval: Duration = ms("replica.high.watermark.checkpoint.interval.ms", "5000", "ms", LONG_POSITIVE),
        /// How often recovery points are written to disk.
        flush_offset_checkpoint_interval: Duration = ms("log.flush.offset.checkpoint.interval.ms", "60000", "ms", INT),
        /// How often log start offsets are written to disk. A crash before that undoes a DeleteRecords.
        start_offset_checkpoint_interval: Duration = ms("log.flush.start.offset.checkpoint.interval.ms", "60000", "ms", INT),
        /// Size at which a segment is rolled.
        segment_bytes: i32 = int("log.segment.bytes", "1073741824", "bytes", ConfigKind::Int { min: 14, max: i32::MAX }),
        /// How old records are removed: delete (by age and size), compact (by key), or both.
        cleanup_policy: CleanupPolicy = cleanup_policy("log.cleanup.policy", "delete", "none", ConfigKind::List),
        /// How long records are retained; overrides log.retention.minutes.
        retention_ms: Option<i64> = maybe_long("log.retention.ms", "null", "ms", ANY_LONG),
        /// How long records are retained; overrides log.retention.hours.
        retention_minutes: Option<i64> = maybe_limit("log.retention.minutes", "null", "minutes", ConfigKind::Int { min: -1, max: i32::MAX }),
        /// How long records are retained, unless set in minutes or milliseconds.
        retention_hours: i64 = limit("log.retention.hours", "168", "hours", ConfigKind::Int { min: -1, max: i32::MAX }),
        /// Size of a partition above which old segments are deleted.
        retention_bytes: i64 = size_limit("log.retention.bytes", "-1", "bytes", ANY_LONG),
        /// How long a deleted segment stays on the disk.
        file_delete_delay: Duration = ms("log.segment.delete.delay.ms", "60000", "ms", LONG),
        /// The codec with which batches are stored; producer keeps that of each batch.
        codec: Option<Codec> = stored_codec("compression.type", "producer", "none", STORED_CODECS),
        /// How often retention is applied.
        retention_check_interval: Duration = ms("log.retention.check.interval.ms", "300000", "ms", LONG_POSITIVE),
        /// Age at which a segment is rolled; overrides log.roll.hours.
        roll_ms: Option<i64> = maybe_at_least_1("log.roll.ms", "null", "ms", LONG_POSITIVE),
        /// Age at which a segment is rolled, unless log.roll.ms is set.
        roll_hours: i64 = at_least_1("log.roll.hours", "168", "hours", POSITIVE),
        /// Minimum dirty (uncompacted) fraction of a log before it is compacted.
        min_dirty_ppm: u64 = ratio("log.cleaner.min.cleanable.ratio", "0.5", "none", ConfigKind::Decimal),
        /// How old a record must be before it is compacted.
        min_compaction_lag_ms: i64 = at_least_0("log.cleaner.min.compaction.lag.ms", "0", "ms", LONG),
        /// Age at which a closed segment is compacted regardless of the dirty ratio.
        max_compaction_lag_ms: i64 = at_least_1("log.cleaner.max.compaction.lag.ms", "9223372036854775807", "ms", LONG_POSITIVE),
        /// How long a tombstone is retained after the first compaction that sees it.
        delete_retention_ms: i64 = at_least_0("log.cleaner.delete.retention.ms", "86400000", "ms", LONG),
        /// Size of an index at which its segment is rolled.
        index_bytes: i32 = int("log.index.size.max.bytes", "10485760", "bytes", ConfigKind::Int { min: 4, max: i32::MAX }),
        /// Bytes of log between two index entries.
        index_interval_bytes: i32 = int("log.index.interval.bytes", "4096", "bytes", INT),
        /// Whether the log cleaner runs.
        cleaner_enable: bool = flag("log.cleaner.enable", "true", "none", ConfigKind::Bool),
        /// Backoff of the log cleaner when there is no log to compact.
        cleaner_backoff: Duration = ms("log.cleaner.backoff.ms", "15000", "ms", LONG),
        /// Maximum bytes per second that the log cleaner reads and writes.
        cleaner_bytes_per_second: u64 = byte_rate("log.cleaner.io.max.bytes.per.second", "1.7976931348623157E308", "none", ConfigKind::Decimal),
        /// Delay from a restart to the first retention check.
        initial_task_delay: Duration = ms("log.initial.task.delay.ms", "30000", "ms", LONG),
        /// How often the broker checks for expired producer ids.
        producer_id_expiration_check: Duration = ms("producer.id.expiration.check.interval.ms", "600000", "ms", POSITIVE),
        /// Whether record timestamps come from the producer or from the broker.
        log_append_time: bool = timestamp_type("log.message.timestamp.type", "CreateTime", "none", ConfigKind::OneOf(&["CreateTime", "LogAppendTime"])),
        /// How far a timestamp may lie in the past.
        timestamp_before_max_ms: i64 = long("log.message.timestamp.before.max.ms", "9223372036854775807", "ms", LONG),
        /// How far a timestamp may lie in the future.
        timestamp_after_max_ms: i64 = long("log.message.timestamp.after.max.ms", "3600000", "ms", LONG),
        /// Number of records after which a partition is synced to disk.
        flush_interval_messages: i64 = long("log.flush.interval.messages", "9223372036854775807", "count", LONG_POSITIVE),
        /// Time after its last sync at which the flush scheduler syncs a partition; by default the scheduler's interval.
        flush_interval_ms: Option<i64> = maybe_limit("log.flush.interval.ms", "null", "ms", LONG),
        /// How often the flush scheduler looks for partitions to sync; by default never.
        flush_scheduler_interval: Duration = ms("log.flush.scheduler.interval.ms", "9223372036854775807", "ms", LONG),
        /// Maximum size of a record batch.
        message_max_bytes: i32 = int("message.max.bytes", "1048588", "bytes", INT),
        /// Maximum size of a fetch response.
        fetch_max_bytes: i32 = int("fetch.max.bytes", "57671680", "bytes", ConfigKind::Int { min: 1024, max: i32::MAX }),
        /// Maximum number of fetch sessions that a broker caches.
        fetch_session_cache_slots: i32 = int("max.incremental.fetch.session.cache.slots", "1000", "count", INT),
        /// How long the state of an inactive producer is kept.
        producer_id_expiration: Duration = ms("producer.id.expiration.ms", "86400000", "ms", POSITIVE),
        /// How long a broker waits for the response to a request of its own.
        request_timeout: Duration = ms("request.timeout.ms", "30000", "ms", POSITIVE),
        /// Number of samples over which a client's rate is measured for quotas.
        quota_window_num: i32 = positive("quota.window.num", "11", "count", POSITIVE),
        /// Length of one quota sample.
        quota_window_size_seconds: i32 = positive("quota.window.size.seconds", "1", "seconds", POSITIVE),
        /// How long the first rebalance of an empty group waits for more members.
        group_initial_rebalance_delay: Duration = ms("group.initial.rebalance.delay.ms", "3000", "ms", INT),
        /// Minimum session timeout that a member of a classic group may request.
        group_min_session_timeout: Duration = ms("group.min.session.timeout.ms", "6000", "ms", INT),
        /// Maximum session timeout that a member of a classic group may request.
        group_max_session_timeout: Duration = ms("group.max.session.timeout.ms", "1800000", "ms", INT),
        /// Maximum number of members of a classic group.
        group_max_size: i32 = positive("group.max.size", "2147483647", "none", POSITIVE),
        /// Session timeout of members of consumer groups (KIP-848).
        group_consumer_session_timeout: Duration = ms("group.consumer.session.timeout.ms", "45000", "ms", POSITIVE),
        /// Heartbeat interval of members of consumer groups (KIP-848).
        group_consumer_heartbeat_interval: Duration = ms("group.consumer.heartbeat.interval.ms", "5000", "ms", POSITIVE),
        /// Minimum time between two target assignments of a consumer group (KIP-1263).
        group_consumer_assignment_interval: Duration = ms("group.consumer.assignment.interval.ms", "1000", "ms", INT),
        /// How many members a consumer group (KIP-848) may have.
        group_consumer_max_size: i32 = positive("group.consumer.max.size", "2147483647", "none", POSITIVE),
        /// Assignors of the group coordinator, the default first: uniform, range.
        group_consumer_assignors: Vec<String> = assignors("group.consumer.assignors", "uniform,range", "none", ConfigKind::List),
        /// Directions in which a non-empty group may change its protocol (KIP-848).
        group_consumer_migration_policy: MigrationPolicy = migration_policy("group.consumer.migration.policy", "bidirectional", "none", ConfigKind::OneOf(&["disabled", "downgrade", "upgrade", "bidirectional"])),
        /// Session timeout of members of streams groups (KIP-1071).
        group_streams_session_timeout: Duration = ms("group.streams.session.timeout.ms", "45000", "ms", POSITIVE),
        /// Heartbeat interval of members of streams groups.
        group_streams_heartbeat_interval: Duration = ms("group.streams.heartbeat.interval.ms", "5000", "ms", POSITIVE),
        /// Minimum time between two target assignments of a streams group (KIP-1263).
        group_streams_assignment_interval: Duration = ms("group.streams.assignment.interval.ms", "1000", "ms", INT),
        /// How long the first assignment of a streams group waits for more members.
        group_streams_initial_rebalance_delay: Duration = ms("group.streams.initial.rebalance.delay.ms", "3000", "ms", INT),
        /// How many members a streams group may have.
        group_streams_max_size: i32 = positive("group.streams.max.size", "2147483647", "none", POSITIVE),
        /// Number of standby replicas of each stateful task in a streams group.
        group_streams_standby_replicas: i32 = int("group.streams.num.standby.replicas", "0", "count", INT),
        /// Session timeout of members of share groups (KIP-932).
        group_share_session_timeout: Duration = ms("group.share.session.timeout.ms", "45000", "ms", POSITIVE),
        /// Heartbeat interval of members of share groups.
        group_share_heartbeat_interval: Duration = ms("group.share.heartbeat.interval.ms", "5000", "ms", POSITIVE),
        /// Minimum time between two target assignments of a share group (KIP-1263).
        group_share_assignment_interval: Duration = ms("group.share.assignment.interval.ms", "1000", "ms", INT),
        /// How many members a share group may have.
        group_share_max_size: i32 = positive("group.share.max.size", "200", "none", ConfigKind::Int { min: 1, max: 1000 }),
        /// How many share sessions a broker keeps.
        group_share_max_sessions: i32 = positive("group.share.max.share.sessions", "2000", "count", POSITIVE),
        /// How long a member of a share group holds the records that it acquires.
        group_share_lock_duration: Duration = ms("group.share.record.lock.duration.ms", "30000", "ms", ConfigKind::Int { min: 1000, max: 3_600_000 }),
        /// How often a record is delivered to a share group at most.
        group_share_delivery_limit: i32 = positive("group.share.delivery.count.limit", "5", "count", ConfigKind::Int { min: 2, max: 10 }),
        /// Maximum distance from the start offset of a share-partition to its highest acquired record.
        group_share_max_record_locks: i32 = positive("group.share.partition.max.record.locks", "2000", "count", ConfigKind::Int { min: 100, max: 10_000 }),
        /// Partition count of the share group state topic.
        share_topic_partitions: i32 = positive("share.coordinator.state.topic.num.partitions", "50", "count", POSITIVE),
        /// Replication factor of the share group state topic.
        share_topic_replication_factor: i32 = positive("share.coordinator.state.topic.replication.factor", "3", "count", ConfigKind::Int { min: 1, max: 32767 }),
        /// Minimum ISR size for writes to the share group state topic.
        share_topic_min_isr: i32 = positive("share.coordinator.state.topic.min.isr", "2", "count", POSITIVE),
        /// Segment size of the share group state topic.
        share_topic_segment_bytes: i32 = positive("share.coordinator.state.topic.segment.bytes", "104857600", "bytes", POSITIVE),
        /// How long a write of the share coordinator waits for replication.
        share_write_timeout: Duration = ms("share.coordinator.write.timeout.ms", "5000", "ms", POSITIVE),
        /// Number of updates of a share-partition after which the share coordinator writes a snapshot.
        share_updates_per_snapshot: i32 = int("share.coordinator.snapshot.update.records.per.snapshot", "500", "count", ConfigKind::Int { min: 0, max: 500 }),
        /// Prefix that the name of a dead-letter topic must have (KIP-1191).
        dead_letter_prefix: String = text("errors.deadletterqueue.topic.name.prefix", "dlq.", "none", ConfigKind::Text),
        /// Whether a missing dead-letter topic is created.
        dead_letter_auto_create: bool = flag("errors.deadletterqueue.auto.create.topics.enable", "false", "none", ConfigKind::Bool),
        /// Maximum size of the metadata of a committed offset.
        offset_metadata_max_bytes: i32 = int("offset.metadata.max.bytes", "4096", "bytes", INT),
        /// How long an offset commit waits for replication.
        offsets_commit_timeout: Duration = ms("offsets.commit.timeout.ms", "5000", "ms", POSITIVE),
        /// How long offsets of an empty group are kept.
        offsets_retention: Duration = minutes("offsets.retention.minutes", "10080", "minutes", POSITIVE),
        /// How often the group coordinator checks for expired offsets.
        offsets_retention_check_interval: Duration = ms("offsets.retention.check.interval.ms", "600000", "ms", LONG_POSITIVE),
        /// Partition count of the offsets topic.
        offsets_topic_partitions: i32 = positive("offsets.topic.num.partitions", "50", "count", POSITIVE),
        /// Replication factor of the offsets topic.
        offsets_topic_replication_factor: i32 = positive("offsets.topic.replication.factor", "3", "count", ConfigKind::Int { min: 1, max: 32767 }),
        /// Segment size of the offsets topic.
        offsets_topic_segment_bytes: i32 = positive("offsets.topic.segment.bytes", "104857600", "bytes", POSITIVE),
        /// Maximum transaction timeout that a producer may request.
        transaction_max_timeout_ms: i32 = positive("transaction.max.timeout.ms", "900000", "ms", POSITIVE),
        /// Backoff before a leader retries to add a partition while the previous transaction is ending.
        add_partitions_retry_backoff: Duration = ms("add.partitions.to.txn.retry.backoff.ms", "20", "ms", POSITIVE),
        /// How long a leader retries that before it returns CONCURRENT_TRANSACTIONS to the producer.
        add_partitions_retry_max: Duration = ms("add.partitions.to.txn.retry.backoff.max.ms", "100", "ms", INT),
        /// Whether a leader asks the coordinator before a write opens a transaction, unless `transaction.version` is 2.
        verifies_transactions: bool = flag("transaction.partition.verification.enable", "true", "none", ConfigKind::Bool),
        /// How often timed-out transactions are aborted.
        transaction_abort_interval: Duration = ms("transaction.abort.timed.out.transaction.cleanup.interval.ms", "10000", "ms", POSITIVE),
        /// How long an unused transactional id is kept.
        transactional_id_expiration: Duration = ms("transactional.id.expiration.ms", "604800000", "ms", POSITIVE),
        /// How often the coordinator checks for expired transactional ids.
        transactional_id_expiration_interval: Duration = ms("transaction.remove.expired.transaction.cleanup.interval.ms", "3600000", "ms", POSITIVE),
        /// Partition count of the transaction state topic.
        transaction_topic_partitions: i32 = positive("transaction.state.log.num.partitions", "50", "count", POSITIVE),
        /// Replication factor of the transaction state topic.
        transaction_topic_replication_factor: i32 = positive("transaction.state.log.replication.factor", "3", "count", ConfigKind::Int { min: 1, max: 32767 }),
        /// Minimum ISR size for writes to the transaction state topic.
        transaction_topic_min_isr: i32 = positive("transaction.state.log.min.isr", "2", "count", POSITIVE),
        /// Segment size of the transaction state topic.
        transaction_topic_segment_bytes: i32 = positive("transaction.state.log.segment.bytes", "104857600", "bytes", POSITIVE),
        /// The selector that chooses a consumer's preferred read replica.
        is_rack_aware: bool = rack_aware("replica.selector.class", "null", "none", ConfigKind::Text),
        /// Whether topics may use tiered storage (KIP-405).
        has_tiered_storage: bool = flag("remote.log.storage.system.enable", "false", "none", ConfigKind::Bool),
        /// How long uploaded records stay on the broker's disk; -2 for the total retention.
        local_retention_ms: i64 = long("log.local.retention.ms", "-2", "ms", LOCAL_LIMIT),
        /// Local size of a partition above which uploaded segments leave the disk; -2 for the total retention.
        local_retention_bytes: i64 = long("log.local.retention.bytes", "-2", "bytes", LOCAL_LIMIT),
        /// Age at which a closed segment is uploaded; -1 for the local retention (KIP-1241).
        copy_lag_ms: i64 = limit("log.remote.copy.lag.ms", "0", "ms", LONG_OR_NONE),
        /// Bytes of newer records at which a closed segment is uploaded; -1 for the local retention.
        copy_lag_bytes: i64 = limit("log.remote.copy.lag.bytes", "-1", "bytes", LONG_OR_NONE),
        /// Pause between two runs of the tasks that upload and delete remote segments.
        remote_task_interval: Duration = ms("remote.log.manager.task.interval.ms", "30000", "ms", LONG_POSITIVE),
        /// How many segments a broker uploads at once.
        remote_copier_threads: i32 = positive("remote.log.manager.copier.thread.pool.size", "10", "count", POSITIVE),
        /// How many remote segments a broker deletes at once.
        remote_expiration_threads: i32 = positive("remote.log.manager.expiration.thread.pool.size", "10", "count", POSITIVE),
        /// How many remote reads a broker runs at once.
        remote_reader_threads: i32 = positive("remote.log.reader.threads", "10", "count", POSITIVE),
        /// How many remote reads may wait for a thread; further ones fail.
        remote_reader_max_pending: i32 = positive("remote.log.reader.max.pending.tasks", "100", "count", POSITIVE),
        /// How long a fetch waits for remote reads; a later result is discarded.
        remote_fetch_max_wait: Duration = ms("remote.fetch.max.wait.ms", "500", "ms", POSITIVE),
        /// How long ListOffsets waits for remote reads, unless the request has a timeout.
        remote_list_offsets_timeout: Duration = ms("remote.list.offsets.request.timeout.ms", "30000", "ms", LONG_POSITIVE),
        /// Whether an empty follower copies only the records that are not uploaded yet (KIP-1023).
        starts_at_last_tiered_offset: bool = flag("follower.fetch.last.tiered.offset.enable", "false", "none", ConfigKind::Bool),
        /// Partition count of the remote log metadata topic.
        remote_topic_partitions: i32 = positive("rlmm.config.remote.log.metadata.topic.num.partitions", "50", "count", POSITIVE),
        /// Replication factor of the remote log metadata topic.
        remote_topic_replication_factor: i32 = positive("rlmm.config.remote.log.metadata.topic.replication.factor", "3", "count", ConfigKind::Int { min: 1, max: 32767 }),
        /// Minimum ISR size for writes to the remote log metadata topic.
        remote_topic_min_isr: i32 = positive("rlmm.config.remote.log.metadata.topic.min.isr", "2", "count", POSITIVE),
        /// How long a broker tries to create the remote log metadata topic before it stops.
        remote_topic_timeout: Duration = ms("rlmm.config.remote.log.metadata.initialization.retry.max.timeout.ms", "120000", "ms", LONG),
        ..
        /// The release of the node's binaries.
        release: Release
    }
}

settings! {
    /// Settings of a topic. Values that are not set come from the corresponding broker config: see [`TopicConfig::resolve`].
    TopicConfig {
        /// Minimum ISR size for accepting a write with acks=all.
        min_insync_replicas: i32 = positive("min.insync.replicas", "1", "count", POSITIVE),
        /// Whether a replica outside the ISR may become leader, at the risk of data loss.
        unclean_leader_election: bool = flag("unclean.leader.election.enable", "false", "none", ConfigKind::Bool),
        /// Size at which a segment is rolled.
        segment_bytes: i32 = int("segment.bytes", "1073741824", "bytes", ConfigKind::Int { min: 14, max: i32::MAX }),
        /// Maximum size of a record batch.
        max_message_bytes: i32 = int("max.message.bytes", "1048588", "bytes", INT),
        /// Number of records after which a partition is synced to disk.
        flush_messages: i64 = long("flush.messages", "9223372036854775807", "count", LONG_POSITIVE),
        /// Time after its last sync at which a partition is synced, if log.flush.scheduler.interval.ms is set.
        flush_interval: Duration = ms("flush.ms", "9223372036854775807", "ms", LONG),
        /// Whether record timestamps come from the producer or from the broker.
        log_append_time: bool = timestamp_type("message.timestamp.type", "CreateTime", "none", ConfigKind::OneOf(&["CreateTime", "LogAppendTime"])),
        /// How far a timestamp may lie in the past.
        timestamp_before_max_ms: i64 = long("message.timestamp.before.max.ms", "9223372036854775807", "ms", LONG),
        /// How far a timestamp may lie in the future.
        timestamp_after_max_ms: i64 = long("message.timestamp.after.max.ms", "3600000", "ms", LONG),
        /// How old records are removed: delete (by age and size), compact (by key), or both.
        cleanup_policy: CleanupPolicy = cleanup_policy("cleanup.policy", "delete", "none", ConfigKind::List),
        /// How long records are retained.
        retention_ms: i64 = limit("retention.ms", "604800000", "ms", LONG_OR_NONE),
        /// Size of a partition above which old segments are deleted.
        retention_bytes: i64 = size_limit("retention.bytes", "-1", "bytes", ANY_LONG),
        /// How long a deleted segment stays on the disk.
        file_delete_delay: Duration = ms("file.delete.delay.ms", "60000", "ms", LONG),
        /// The codec with which batches are stored; producer keeps that of each batch.
        codec: Option<Codec> = stored_codec("compression.type", "producer", "none", STORED_CODECS),
        /// Age at which a segment is rolled.
        segment_ms: i64 = at_least_1("segment.ms", "604800000", "ms", LONG_POSITIVE),
        /// Minimum dirty (uncompacted) fraction of a log before it is compacted.
        min_dirty_ppm: u64 = ratio("min.cleanable.dirty.ratio", "0.5", "none", ConfigKind::Decimal),
        /// How old a record must be before it is compacted.
        min_compaction_lag_ms: i64 = at_least_0("min.compaction.lag.ms", "0", "ms", LONG),
        /// Age at which a closed segment is compacted regardless of the dirty ratio.
        max_compaction_lag_ms: i64 = at_least_1("max.compaction.lag.ms", "9223372036854775807", "ms", LONG_POSITIVE),
        /// How long a tombstone is retained after the first compaction that sees it.
        delete_retention_ms: i64 = at_least_0("delete.retention.ms", "86400000", "ms", LONG),
        /// Size of an index at which its segment is rolled.
        index_bytes: i32 = int("segment.index.bytes", "10485760", "bytes", ConfigKind::Int { min: 4, max: i32::MAX }),
        /// Bytes of log between two index entries.
        index_interval_bytes: i32 = int("index.interval.bytes", "4096", "bytes", INT),
        /// Whether share groups may write dead letters to the topic (KIP-1191).
        accepts_dead_letters: bool = flag("errors.deadletterqueue.group.enable", "false", "none", ConfigKind::Bool),
        /// Replicas that are throttled as leaders: PARTITION:BROKER pairs, or * for all.
        leader_throttled_replicas: ThrottledReplicas = throttled_replicas("leader.replication.throttled.replicas", "", "none", ConfigKind::List),
        /// Replicas that are throttled as followers: PARTITION:BROKER pairs, or * for all.
        follower_throttled_replicas: ThrottledReplicas = throttled_replicas("follower.replication.throttled.replicas", "", "none", ConfigKind::List),
        /// Whether closed segments are uploaded to the object store (KIP-405).
        is_tiered: bool = flag("remote.storage.enable", "false", "none", ConfigKind::Bool),
        /// How long uploaded records stay on the broker's disk; -2 for retention.ms.
        local_retention_ms: i64 = long("local.retention.ms", "-2", "ms", LOCAL_LIMIT),
        /// Local size of a partition above which uploaded segments leave the disk; -2 for retention.bytes.
        local_retention_bytes: i64 = long("local.retention.bytes", "-2", "bytes", LOCAL_LIMIT),
        /// Age at which a closed segment is uploaded; -1 for local.retention.ms (KIP-1241).
        copy_lag_ms: i64 = limit("remote.copy.lag.ms", "0", "ms", LONG_OR_NONE),
        /// Bytes of newer records at which a closed segment is uploaded; -1 for local.retention.bytes.
        copy_lag_bytes: i64 = limit("remote.copy.lag.bytes", "-1", "bytes", LONG_OR_NONE),
        /// Whether uploads stop while the remote segments stay readable (KIP-950).
        is_copy_disabled: bool = flag("remote.log.copy.disable", "false", "none", ConfigKind::Bool),
        /// Whether tiered storage may be turned off, which deletes the remote segments (KIP-950).
        deletes_on_disable: bool = flag("remote.log.delete.on.disable", "false", "none", ConfigKind::Bool),
    }
}

impl BrokerConfig {
    /// Builds the settings from the defaults, overridden by `values`. Configs that have no effect here are
    /// only stored.
    ///
    /// # Errors
    ///
    /// Fails if a value is invalid.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        Ok(Self { given: values.clone(), ..Self::over_defaults(values)? })
    }

    /// Returns the settings that a node of another release gets from the same file: it has that release's defaults,
    /// and ignores the configs that were added later.
    pub fn in_release(&self, release: Release) -> Self {
        let given = self.given.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let supported = given.filter(|(name, _)| !release.predates_config("broker", name));
        let mut settings = BrokerConfig { release, ..BrokerConfig::default() };
        for (name, value) in release.broker_defaults().into_iter().chain(supported) {
            // An old default may be invalid now, such as the class name of an assignor. The newest then applies.
            let _ = settings.set(name, value);
        }
        BrokerConfig { given: self.given.clone(), ..settings }
    }

    /// Returns these settings overridden by `layers` of dynamic configs, with later layers taking precedence
    /// (KIP-226). Invalid values are skipped, but validation rejects them earlier.
    pub fn with_overrides<'a>(&self, layers: impl IntoIterator<Item = &'a BTreeMap<String, String>>) -> Self {
        let mut settings = self.clone();
        for (name, value) in layers.into_iter().flatten() {
            let _ = settings.set(name, value);
        }
        settings
    }

    /// Returns the retention time in milliseconds, or -1 for unlimited. The config with the finest unit that
    /// is set takes precedence.
    pub fn effective_retention_ms(&self) -> i64 {
        let minutes = |n: i64| if n < 0 { -1 } else { n.saturating_mul(60_000) };
        let hours =
            if self.retention_hours < 0 { -1 } else { self.retention_hours.saturating_mul(3_600_000) };
        self.retention_ms.or(self.retention_minutes.map(minutes)).unwrap_or(hours).max(-1)
    }

    /// Returns whether `log.flush.scheduler.interval.ms` is set, without which `flush.ms` has no effect.
    pub fn has_flush_scheduler(&self) -> bool {
        self.flush_scheduler_interval < parse::LONGEST
    }

    /// Returns the log directories: `log.dirs`, or else `log.dir`. There is always at least one.
    pub fn effective_log_dirs(&self) -> &[String] {
        if self.log_dirs.is_empty() { &self.log_dir } else { &self.log_dirs }
    }

    /// Returns the age at which a segment is rolled, in milliseconds.
    pub fn effective_roll_ms(&self) -> i64 {
        self.roll_ms.unwrap_or(self.roll_hours.saturating_mul(3_600_000))
    }
}

/// Parses `replica.selector.class` and returns whether it is the rack-aware selector. Custom classes are not
/// supported.
fn rack_aware(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value.trim() {
        "" | "null" | "org.apache.kafka.common.replica.LeaderSelector" => Ok(false),
        "org.apache.kafka.common.replica.RackAwareReplicaSelector" => Ok(true),
        _ => fail(
            name,
            value,
            "org.apache.kafka.common.replica.RackAwareReplicaSelector, LeaderSelector or null",
        ),
    }
}

/// Parses the list of server-side assignor names, with the default first. Custom classes are not supported.
fn assignors(name: &str, value: &str) -> Result<Vec<String>, ConfigError> {
    let names: Vec<String> = value.split(',').map(|name| name.trim().to_owned()).collect();
    if names.iter().all(|name| matches!(name.as_str(), "uniform" | "range")) {
        Ok(names)
    } else {
        fail(name, value, "uniform, range, or both with a comma")
    }
}

fn text(_name: &str, value: &str) -> Result<String, ConfigError> {
    Ok(value.trim().to_owned())
}

/// Kafka takes any negative limit of retention for -1.
const ANY_LONG: ConfigKind = ConfigKind::Long { min: i64::MIN };

const STORED_CODECS: ConfigKind =
    ConfigKind::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]);

/// Parses `compression.type`. Returns `None` for `producer`.
fn stored_codec(name: &str, value: &str) -> Result<Option<Codec>, ConfigError> {
    match value.trim() {
        "producer" => Ok(None),
        "uncompressed" => Ok(Some(Codec::None)),
        "gzip" => Ok(Some(Codec::Gzip)),
        "snappy" => Ok(Some(Codec::Snappy)),
        "lz4" => Ok(Some(Codec::Lz4)),
        "zstd" => Ok(Some(Codec::Zstd)),
        _ => fail(name, value, "uncompressed, zstd, lz4, snappy, gzip or producer"),
    }
}

fn timestamp_type(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value.trim() {
        "CreateTime" => Ok(false),
        "LogAppendTime" => Ok(true),
        _ => fail(name, value, "CreateTime or LogAppendTime"),
    }
}

impl TopicConfig {
    /// Builds the settings from the defaults, overridden by `values`. Configs that have no effect here are
    /// ignored.
    ///
    /// # Errors
    ///
    /// Fails if a value is invalid.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        Self::over_defaults(values)
    }

    /// Returns a topic's effective settings: its own values, then the corresponding broker configs, then
    /// Kafka's defaults.
    ///
    /// # Errors
    ///
    /// Fails if a value is invalid.
    pub fn resolve(broker: &BrokerConfig, overrides: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let mut settings = TopicConfig {
            min_insync_replicas: broker.min_insync_replicas,
            unclean_leader_election: broker.unclean_leader_election,
            segment_bytes: broker.segment_bytes,
            max_message_bytes: broker.message_max_bytes,
            flush_messages: broker.flush_interval_messages,
            flush_interval: broker
                .flush_interval_ms
                .map_or(broker.flush_scheduler_interval, |ms| Duration::from_millis(ms.unsigned_abs())),
            log_append_time: broker.log_append_time,
            timestamp_before_max_ms: broker.timestamp_before_max_ms,
            timestamp_after_max_ms: broker.timestamp_after_max_ms,
            cleanup_policy: broker.cleanup_policy,
            retention_ms: broker.effective_retention_ms(),
            retention_bytes: broker.retention_bytes,
            file_delete_delay: broker.file_delete_delay,
            codec: broker.codec,
            segment_ms: broker.effective_roll_ms(),
            min_dirty_ppm: broker.min_dirty_ppm,
            min_compaction_lag_ms: broker.min_compaction_lag_ms,
            max_compaction_lag_ms: broker.max_compaction_lag_ms,
            delete_retention_ms: broker.delete_retention_ms,
            index_bytes: broker.index_bytes,
            index_interval_bytes: broker.index_interval_bytes,
            accepts_dead_letters: false,
            is_tiered: false,
            local_retention_ms: broker.local_retention_ms,
            local_retention_bytes: broker.local_retention_bytes,
            copy_lag_ms: broker.copy_lag_ms,
            copy_lag_bytes: broker.copy_lag_bytes,
            is_copy_disabled: false,
            deletes_on_disable: false,
            leader_throttled_replicas: ThrottledReplicas::Listed(Vec::new()),
            follower_throttled_replicas: ThrottledReplicas::Listed(Vec::new()),
            given: BTreeMap::new(),
        };
        for (name, value) in overrides {
            settings.set(name, value)?;
        }
        settings.unclean_leader_election &= broker.release.behaviour().elects_uncleanly;
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_default_parses() {
        assert_eq!(BrokerConfig::default().session_timeout, Duration::from_secs(9));
        assert_eq!(TopicConfig::default().min_insync_replicas, 1);
    }

    #[test]
    fn a_topic_value_overrides_the_broker_default() {
        let broker = BrokerConfig { min_insync_replicas: 2, ..BrokerConfig::default() };
        let overrides = BTreeMap::from([("segment.bytes".to_string(), "4096".to_string())]);
        let topic = TopicConfig::resolve(&broker, &overrides).unwrap();
        assert_eq!((topic.min_insync_replicas, topic.segment_bytes), (2, 4096));
    }

    #[test]
    fn the_finest_unit_that_is_set_takes_precedence_and_topics_inherit_it() {
        let broker = |values: &[(&str, &str)]| {
            let values = values.iter().map(|(n, v)| (n.to_string(), v.to_string()));
            BrokerConfig::from_map(&values.collect()).unwrap()
        };
        assert_eq!(broker(&[]).effective_retention_ms(), 604_800_000);
        let minutes = broker(&[("log.retention.minutes", "2"), ("log.retention.hours", "1")]);
        assert_eq!(minutes.effective_retention_ms(), 120_000);
        let ms =
            minutes.with_overrides([&BTreeMap::from([("log.retention.ms".to_string(), "5".to_string())])]);
        assert_eq!(TopicConfig::resolve(&ms, &BTreeMap::new()).unwrap().retention_ms, 5);
        assert_eq!(broker(&[("log.retention.hours", "-1")]).effective_retention_ms(), -1);
    }

    #[test]
    fn a_bad_value_names_the_config_and_the_remedy() {
        let overrides = BTreeMap::from([("min.insync.replicas".to_string(), "two".to_string())]);
        let error = TopicConfig::from_map(&overrides).unwrap_err();
        assert_eq!(
            error.to_string(),
            "config min.insync.replicas = \"two\": a whole number from 1 to 2147483647"
        );
    }
}
