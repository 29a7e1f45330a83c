//! Settings of a node and of a topic: Kafka's names, defaults and units.
//!
//! The typed fields are what the core acts upon. Text comes in through [`BrokerConfig::from_map`] and
//! [`TopicConfig::from_map`] with Kafka's names verbatim; a topic's own value wins over the broker's twin.

mod catalogue;
mod cleanup;
mod delays;
mod kind;
mod migration;
mod socket;

use std::collections::BTreeMap;

use crate::collections::VecMap;
use crate::defects::DefectSet;
use crate::ids::NodeId;
use crate::io::Address;
use crate::time::Duration;

pub use catalogue::{ConfigDef, check_configs, words};
pub use cleanup::{CleanupPolicy, MILLION};
pub use delays::{Delay, Delays};
pub use kind::{CONTROLLERS, ConfigKind, ConfigRow, INT, LONG, LONG_OR_NONE, LONG_POSITIVE, POSITIVE};
pub use migration::MigrationPolicy;
pub use socket::SocketLimits;

use cleanup::{byte_rate, cleanup_policy, ratio};
use migration::migration_policy;

/// A config value that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("config {name} = {value:?}: {expected}")]
pub struct ConfigError {
    /// Kafka's name.
    pub name: String,
    /// What was given.
    pub value: String,
    /// What would be accepted.
    pub expected: &'static str,
}

/// Everything that a node is told about itself at boot. Layout (ids, addresses, roles) comes from the plan, the rest
/// from Kafka's configs.
#[derive(Debug, Clone)]
pub struct NodeConfig {
    /// `node.id`.
    pub node_id: NodeId,
    /// `cluster.id`.
    pub cluster_id: String,
    /// Has the broker role (`process.roles`).
    pub is_broker: bool,
    /// Has the controller role (`process.roles`).
    pub is_controller: bool,
    /// The host under which all listeners of this node are reached.
    pub host: std::sync::Arc<str>,
    /// `advertised.listeners`, for clients: where they are told to connect. `None`: to `host` like everybody.
    pub advertised: Option<Address>,
    /// `controller.quorum.voters`: id and controller listener of each voter.
    pub voters: VecMap<NodeId, Address>,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Levels with which the cluster's features begin, by name; those not named begin with Kafka's
    /// (`kafka-storage format --feature`). Only the first active controller of a cluster looks.
    pub features: VecMap<String, i16>,
    /// Broker and controller settings.
    pub broker: BrokerConfig,
    /// How long it takes for its own work.
    pub delays: Delays,
    /// Historic bugs that are present.
    pub defects: DefectSet,
}

/// A struct of typed settings, and a table of them: everything about a config is one row. The sentence is for people who read
/// `kafkasim list configs` or the scenario schema; then come field, type and parser, Kafka's name and default, the unit, what a
/// value may be, and `CONTROLLERS` if only they act upon it. Brokers, topics and clients declare theirs with it.
#[macro_export]
macro_rules! settings {
    ($(#[$doc:meta])* $type:ident {
        $(#[doc = $about:literal] $field:ident: $ftype:ty =
            $parse:ident($name:literal, $default:literal, $unit:literal, $kind:expr $(, $reader:ident)?)),+ $(,)?
    }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct $type {
            $(#[doc = $about] #[doc = concat!("\n`", $name, "`, default `", $default, "`.")] pub $field: $ftype,)+
            /// The values that were set as text, by Kafka's name.
            pub given: ::std::collections::BTreeMap<String, String>,
        }

        impl Default for $type {
            fn default() -> Self {
                static PARSED: ::std::sync::LazyLock<$type> = ::std::sync::LazyLock::new(|| $type {
                    $($field: $parse($name, $default).expect("defaults parse: tested"),)+
                    given: ::std::collections::BTreeMap::new(),
                });
                PARSED.clone()
            }
        }

        impl $type {
            /// Every setting that is acted upon.
            pub const ROWS: &'static [$crate::config::ConfigRow] = &[$($crate::config::ConfigRow {
                name: $name,
                default: $default,
                about: $about,
                unit: $unit,
                kind: $kind,
                is_for_controllers: { let readers: &[bool] = &[$($reader)?]; !readers.is_empty() },
            }),+];

            /// Sets one value by Kafka's name. `Ok(false)`: not acted upon. Errors: the value cannot be used.
            pub fn set(&mut self, name: &str, value: &str) -> Result<bool, $crate::config::ConfigError> {
                match name {
                    $($name => self.$field = $parse($name, value)?,)+
                    _ => return Ok(false),
                }
                self.given.insert(name.to_string(), value.to_string());
                Ok(true)
            }

            /// Defaults with `values` on top; names that are not acted upon are passed over. Errors: a value cannot be used.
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

fn fail<T>(name: &str, value: &str, expected: &'static str) -> Result<T, ConfigError> {
    Err(ConfigError { name: name.into(), value: value.into(), expected })
}

/// A time in milliseconds.
pub fn ms(name: &str, value: &str) -> Result<Duration, ConfigError> {
    match value.trim().parse::<u64>() {
        Ok(n) if n <= i64::MAX as u64 / 1_000 => Ok(Duration::from_millis(n)),
        _ => fail(name, value, "a whole number of milliseconds"),
    }
}

/// A time in seconds.
pub fn seconds(name: &str, value: &str) -> Result<Duration, ConfigError> {
    match value.trim().parse::<u32>() {
        Ok(n) => Ok(Duration::from_secs(u64::from(n))),
        _ => fail(name, value, "a whole number of seconds"),
    }
}

/// A time in minutes.
pub fn minutes(name: &str, value: &str) -> Result<Duration, ConfigError> {
    match value.trim().parse::<u32>() {
        Ok(n) if n >= 1 => Ok(Duration::from_secs(u64::from(n) * 60)),
        _ => fail(name, value, "a whole number of minutes from 1 up"),
    }
}

fn int(name: &str, value: &str) -> Result<i32, ConfigError> {
    match value.trim().parse::<i32>() {
        Ok(n) if n >= 0 => Ok(n),
        _ => fail(name, value, "a whole number from 0 to 2147483647"),
    }
}

fn positive(name: &str, value: &str) -> Result<i32, ConfigError> {
    match value.trim().parse::<i32>() {
        Ok(n) if n >= 1 => Ok(n),
        _ => fail(name, value, "a whole number from 1 to 2147483647"),
    }
}

/// A number of which -1 means: no limit.
fn limit(name: &str, value: &str) -> Result<i64, ConfigError> {
    match value.trim().parse::<i64>() {
        Ok(n) if n >= -1 => Ok(n),
        _ => fail(name, value, "a whole number from -1 up, -1 for no limit"),
    }
}

/// A size of which anything below 0 means: no limit.
fn size_limit(name: &str, value: &str) -> Result<i64, ConfigError> {
    long(name, value).map(|bytes| bytes.max(-1))
}

fn at_least_0(name: &str, value: &str) -> Result<i64, ConfigError> {
    match value.trim().parse::<i64>() {
        Ok(n) if n >= 0 => Ok(n),
        _ => fail(name, value, "a whole number from 0 up"),
    }
}

fn at_least_1(name: &str, value: &str) -> Result<i64, ConfigError> {
    match value.trim().parse::<i64>() {
        Ok(n) if n >= 1 => Ok(n),
        _ => fail(name, value, "a whole number from 1 up"),
    }
}

fn maybe_at_least_1(name: &str, value: &str) -> Result<Option<i64>, ConfigError> {
    if value.trim() == "null" { Ok(None) } else { at_least_1(name, value).map(Some) }
}

fn maybe_limit(name: &str, value: &str) -> Result<Option<i64>, ConfigError> {
    if value.trim() == "null" { Ok(None) } else { limit(name, value).map(Some) }
}

fn long(name: &str, value: &str) -> Result<i64, ConfigError> {
    match value.trim().parse::<i64>() {
        Ok(n) => Ok(n),
        Err(_) => fail(name, value, "a whole number"),
    }
}

fn paths(name: &str, value: &str) -> Result<Vec<String>, ConfigError> {
    let paths: Vec<String> = words(value).filter(|word| *word != "null").map(str::to_owned).collect();
    let is_repeated = paths.iter().enumerate().any(|(place, path)| paths[..place].contains(path));
    if is_repeated || paths.is_empty() && name == "log.dir" {
        fail(name, value, "paths, each once")
    } else {
        Ok(paths)
    }
}

/// `true` or `false`.
pub fn flag(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value.trim().to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => fail(name, value, "true or false"),
    }
}

settings! {
    /// Settings of a broker or controller (server.properties).
    BrokerConfig {
        /// How often a broker tells the controller that it is alive.
        heartbeat_interval: Duration = ms("broker.heartbeat.interval.ms", "2000", "ms", POSITIVE),
        /// How long a silent broker stays unfenced: failure detection.
        session_timeout: Duration = ms("broker.session.timeout.ms", "9000", "ms", POSITIVE, CONTROLLERS),
        /// How long a candidate waits for votes.
        quorum_election_timeout: Duration = ms("controller.quorum.election.timeout.ms", "1000", "ms", POSITIVE, CONTROLLERS),
        /// How long a voter waits for the leader before it runs for election.
        quorum_fetch_timeout: Duration = ms("controller.quorum.fetch.timeout.ms", "2000", "ms", POSITIVE),
        /// Upper bound of the random wait after a lost election.
        quorum_election_backoff_max: Duration = ms("controller.quorum.election.backoff.max.ms", "1000", "ms", INT, CONTROLLERS),
        /// How long the quorum leader gathers records into a batch.
        quorum_append_linger: Duration = ms("controller.quorum.append.linger.ms", "25", "ms", INT, CONTROLLERS),
        /// How long a quorum request waits for its response.
        quorum_request_timeout: Duration = ms("controller.quorum.request.timeout.ms", "2000", "ms", POSITIVE),
        /// Pause before a quorum request is sent again.
        quorum_retry_backoff: Duration = ms("controller.quorum.retry.backoff.ms", "20", "ms", INT),
        /// Metadata log between two snapshots.
        snapshot_max_bytes: i64 = long("metadata.log.max.record.bytes.between.snapshots", "20971520", "bytes", LONG_POSITIVE),
        /// Time between two metadata snapshots.
        snapshot_interval: Duration = ms("metadata.log.max.snapshot.interval.ms", "3600000", "ms", LONG),
        /// Size at which the metadata log begins a new segment.
        metadata_segment_bytes: i32 = int("metadata.log.segment.bytes", "1073741824", "bytes", INT),
        /// How often an idle controller writes a no-op record; 0 never.
        metadata_max_idle_interval: Duration = ms("metadata.max.idle.interval.ms", "500", "ms", INT, CONTROLLERS),
        /// Replicas of a topic that does not say.
        default_replication_factor: i32 = int("default.replication.factor", "1", "count", ConfigKind::Int { min: 1, max: 32767 }),
        /// Partitions of a topic that does not say.
        num_partitions: i32 = int("num.partitions", "1", "count", POSITIVE),
        /// Smallest ISR with which acks=all is accepted.
        min_insync_replicas: i32 = positive("min.insync.replicas", "1", "count", POSITIVE),
        /// Whether a replica outside of the ISR may lead: available, and lossy.
        unclean_leader_election: bool = flag("unclean.leader.election.enable", "false", "none", ConfigKind::Bool, CONTROLLERS),
        /// How often unclean elections are looked for.
        unclean_leader_election_interval: Duration = ms("unclean.leader.election.interval.ms", "300000", "ms", LONG_POSITIVE, CONTROLLERS),
        /// Whether a topic is made when a client asks about it and allows that; those of scenarios do not.
        auto_create_topics: bool = flag("auto.create.topics.enable", "true", "none", ConfigKind::Bool),
        /// Whether leadership moves back to the preferred replica.
        auto_leader_rebalance: bool = flag("auto.leader.rebalance.enable", "true", "none", ConfigKind::Bool, CONTROLLERS),
        /// How often leader imbalance is looked for.
        leader_imbalance_check_interval: Duration = seconds("leader.imbalance.check.interval.seconds", "300", "seconds", LONG_POSITIVE, CONTROLLERS),
        /// How long a follower may lag before it leaves the ISR.
        replica_lag_time_max: Duration = ms("replica.lag.time.max.ms", "30000", "ms", LONG_POSITIVE),
        /// How long a follower's fetch waits for data.
        replica_fetch_wait_max: Duration = ms("replica.fetch.wait.max.ms", "500", "ms", INT),
        /// How much data a follower's fetch waits for.
        replica_fetch_min_bytes: i32 = int("replica.fetch.min.bytes", "1", "bytes", INT),
        /// Data per partition in a follower's fetch.
        replica_fetch_max_bytes: i32 = int("replica.fetch.max.bytes", "1048576", "bytes", INT),
        /// Data in the whole response to a follower's fetch.
        replica_fetch_response_max_bytes: i32 = int("replica.fetch.response.max.bytes", "10485760", "bytes", INT),
        /// Pause of a follower after a failed fetch.
        replica_fetch_backoff: Duration = ms("replica.fetch.backoff.ms", "1000", "ms", INT),
        /// Where logs are kept; the first has the metadata log too.
        log_dirs: Vec<String> = paths("log.dirs", "null", "none", ConfigKind::List),
        /// Where logs are kept if log.dirs does not say.
        log_dir: Vec<String> = paths("log.dir", "/tmp/kafka-logs", "none", ConfigKind::List),
        /// Log directories that get no new logs, or * for all (KIP-1066).
        cordoned_log_dirs: Vec<String> = paths("cordoned.log.dirs", "", "none", ConfigKind::List),
        /// How long a broker goes on that cannot tell the controller of a failed log directory.
        log_dir_failure_timeout: Duration = ms("log.dir.failure.timeout.ms", "30000", "ms", LONG_POSITIVE),
        /// How much may be copied between log directories in a second.
        move_bytes_per_second: i64 = at_least_0("replica.alter.log.dirs.io.max.bytes.per.second", "9223372036854775807", "bytes", LONG),
        /// How often high watermarks are written to disk.
        high_watermark_checkpoint_interval: Duration = ms("replica.high.watermark.checkpoint.interval.ms", "5000", "ms", LONG_POSITIVE),
        /// How often recovery points are written to disk.
        flush_offset_checkpoint_interval: Duration = ms("log.flush.offset.checkpoint.interval.ms", "60000", "ms", INT),
        /// Size at which a segment is rolled.
        segment_bytes: i32 = int("log.segment.bytes", "1073741824", "bytes", ConfigKind::Int { min: 14, max: i32::MAX }),
        /// Old records: delete by age and size, compact by key, or both.
        cleanup_policy: CleanupPolicy = cleanup_policy("log.cleanup.policy", "delete", "none", ConfigKind::List),
        /// How long records are kept.
        retention_ms: Option<i64> = maybe_limit("log.retention.ms", "null", "ms", LONG_OR_NONE),
        /// How long records are kept.
        retention_minutes: Option<i64> = maybe_limit("log.retention.minutes", "null", "minutes", ConfigKind::Int { min: -1, max: i32::MAX }),
        /// How long records are kept.
        retention_hours: i64 = limit("log.retention.hours", "168", "hours", ConfigKind::Int { min: -1, max: i32::MAX }),
        /// How many bytes a partition keeps.
        retention_bytes: i64 = size_limit("log.retention.bytes", "-1", "bytes", LONG_OR_NONE),
        /// How often retention is applied.
        retention_check_interval: Duration = ms("log.retention.check.interval.ms", "300000", "ms", LONG_POSITIVE),
        /// Age at which a segment is rolled.
        roll_ms: Option<i64> = maybe_at_least_1("log.roll.ms", "null", "ms", LONG_POSITIVE),
        /// Age at which a segment is rolled.
        roll_hours: i64 = at_least_1("log.roll.hours", "168", "hours", POSITIVE),
        /// Share of a log that must be new before it is compacted.
        min_dirty_ppm: u64 = ratio("log.cleaner.min.cleanable.ratio", "0.5", "none", ConfigKind::Decimal),
        /// How old a record must be before it is compacted.
        min_compaction_lag_ms: i64 = at_least_0("log.cleaner.min.compaction.lag.ms", "0", "ms", LONG),
        /// Age at which a closed segment is compacted, however little is new.
        max_compaction_lag_ms: i64 = at_least_1("log.cleaner.max.compaction.lag.ms", "9223372036854775807", "ms", LONG_POSITIVE),
        /// How long a tombstone stays after the first compaction that met it.
        delete_retention_ms: i64 = at_least_0("log.cleaner.delete.retention.ms", "86400000", "ms", LONG),
        /// Size of an index at which its segment is rolled.
        index_bytes: i32 = int("log.index.size.max.bytes", "10485760", "bytes", ConfigKind::Int { min: 4, max: i32::MAX }),
        /// Data between two entries of an index.
        index_interval_bytes: i32 = int("log.index.interval.bytes", "4096", "bytes", INT),
        /// Whether logs are compacted at all.
        cleaner_enable: bool = flag("log.cleaner.enable", "true", "none", ConfigKind::Bool),
        /// Pause of the cleaner when no log is to be compacted.
        cleaner_backoff: Duration = ms("log.cleaner.backoff.ms", "15000", "ms", LONG),
        /// How much the cleaner may read and write in a second.
        cleaner_bytes_per_second: u64 = byte_rate("log.cleaner.io.max.bytes.per.second", "1.7976931348623157E308", "none", ConfigKind::Decimal),
        /// How long after a boot retention is first applied, at the latest.
        initial_task_delay: Duration = ms("log.initial.task.delay.ms", "30000", "ms", LONG),
        /// How often silent producers are looked for.
        producer_id_expiration_check: Duration = ms("producer.id.expiration.check.interval.ms", "600000", "ms", POSITIVE),
        /// Whose clock stamps records.
        log_append_time: bool = timestamp_type("log.message.timestamp.type", "CreateTime", "none", ConfigKind::OneOf(&["CreateTime", "LogAppendTime"])),
        /// How far a timestamp may lie in the past.
        timestamp_before_max_ms: i64 = long("log.message.timestamp.before.max.ms", "9223372036854775807", "ms", LONG),
        /// How far a timestamp may lie in the future.
        timestamp_after_max_ms: i64 = long("log.message.timestamp.after.max.ms", "3600000", "ms", LONG),
        /// Records after which a partition is synced to disk.
        flush_interval_messages: i64 = long("log.flush.interval.messages", "9223372036854775807", "count", LONG_POSITIVE),
        /// Largest record batch.
        message_max_bytes: i32 = int("message.max.bytes", "1048588", "bytes", INT),
        /// Largest response to a fetch.
        fetch_max_bytes: i32 = int("fetch.max.bytes", "57671680", "bytes", ConfigKind::Int { min: 1024, max: i32::MAX }),
        /// Fetch sessions that a broker keeps.
        fetch_session_cache_slots: i32 = int("max.incremental.fetch.session.cache.slots", "1000", "count", INT),
        /// How long the state of a silent producer is kept.
        producer_id_expiration: Duration = ms("producer.id.expiration.ms", "86400000", "ms", POSITIVE),
        /// How long a broker waits for the response to a request of its own.
        request_timeout: Duration = ms("request.timeout.ms", "30000", "ms", POSITIVE),
        /// Samples over which a client's rate is taken.
        quota_window_num: i32 = positive("quota.window.num", "11", "count", POSITIVE),
        /// Length of one such sample.
        quota_window_size_seconds: i32 = positive("quota.window.size.seconds", "1", "seconds", POSITIVE),
        /// How long a new group waits for members.
        group_initial_rebalance_delay: Duration = ms("group.initial.rebalance.delay.ms", "3000", "ms", INT),
        /// Shortest session timeout of a member.
        group_min_session_timeout: Duration = ms("group.min.session.timeout.ms", "6000", "ms", INT),
        /// Longest session timeout of a member.
        group_max_session_timeout: Duration = ms("group.max.session.timeout.ms", "1800000", "ms", INT),
        /// How long a member of a consumer group (KIP-848) may be silent.
        group_consumer_session_timeout: Duration = ms("group.consumer.session.timeout.ms", "45000", "ms", POSITIVE),
        /// How often members of consumer groups (KIP-848) are to be heard of.
        group_consumer_heartbeat_interval: Duration = ms("group.consumer.heartbeat.interval.ms", "5000", "ms", POSITIVE),
        /// Least time between two target assignments of a consumer group (KIP-1263).
        group_consumer_assignment_interval: Duration = ms("group.consumer.assignment.interval.ms", "1000", "ms", INT),
        /// How many members a consumer group (KIP-848) may have.
        group_consumer_max_size: i32 = positive("group.consumer.max.size", "2147483647", "none", POSITIVE),
        /// Assignors of the group coordinator, the default first: uniform, range.
        group_consumer_assignors: Vec<String> = assignors("group.consumer.assignors", "uniform,range", "none", ConfigKind::List),
        /// Which way a group with members may change its protocol (KIP-848).
        group_consumer_migration_policy: MigrationPolicy = migration_policy("group.consumer.migration.policy", "bidirectional", "none", ConfigKind::OneOf(&["disabled", "downgrade", "upgrade", "bidirectional"])),
        /// How long a member of a streams group (KIP-1071) may be silent.
        group_streams_session_timeout: Duration = ms("group.streams.session.timeout.ms", "45000", "ms", POSITIVE),
        /// How often members of streams groups are to be heard of.
        group_streams_heartbeat_interval: Duration = ms("group.streams.heartbeat.interval.ms", "5000", "ms", POSITIVE),
        /// Least time between two target assignments of a streams group (KIP-1263).
        group_streams_assignment_interval: Duration = ms("group.streams.assignment.interval.ms", "1000", "ms", INT),
        /// How long the first members of a streams group wait for more.
        group_streams_initial_rebalance_delay: Duration = ms("group.streams.initial.rebalance.delay.ms", "3000", "ms", INT),
        /// How many members a streams group may have.
        group_streams_max_size: i32 = positive("group.streams.max.size", "2147483647", "none", POSITIVE),
        /// Other instances of a streams group that keep a copy of the stores of a task.
        group_streams_standby_replicas: i32 = int("group.streams.num.standby.replicas", "0", "count", INT),
        /// Largest metadata of a committed offset.
        offset_metadata_max_bytes: i32 = int("offset.metadata.max.bytes", "4096", "bytes", INT),
        /// How long an offset commit waits for replication.
        offsets_commit_timeout: Duration = ms("offsets.commit.timeout.ms", "5000", "ms", POSITIVE),
        /// How long offsets of an empty group are kept.
        offsets_retention: Duration = minutes("offsets.retention.minutes", "10080", "minutes", POSITIVE),
        /// How often old offsets are looked for.
        offsets_retention_check_interval: Duration = ms("offsets.retention.check.interval.ms", "600000", "ms", LONG_POSITIVE),
        /// Partitions of the offsets topic.
        offsets_topic_partitions: i32 = positive("offsets.topic.num.partitions", "50", "count", POSITIVE),
        /// Replicas of the offsets topic.
        offsets_topic_replication_factor: i32 = positive("offsets.topic.replication.factor", "3", "count", ConfigKind::Int { min: 1, max: 32767 }),
        /// Segment size of the offsets topic.
        offsets_topic_segment_bytes: i32 = positive("offsets.topic.segment.bytes", "104857600", "bytes", POSITIVE),
        /// Longest transaction.
        transaction_max_timeout_ms: i32 = positive("transaction.max.timeout.ms", "900000", "ms", POSITIVE),
        /// How often overdue transactions are aborted.
        transaction_abort_interval: Duration = ms("transaction.abort.timed.out.transaction.cleanup.interval.ms", "10000", "ms", POSITIVE),
        /// How long an unused transactional id is kept.
        transactional_id_expiration: Duration = ms("transactional.id.expiration.ms", "604800000", "ms", POSITIVE),
        /// How often unused transactional ids are looked for.
        transactional_id_expiration_interval: Duration = ms("transaction.remove.expired.transaction.cleanup.interval.ms", "3600000", "ms", POSITIVE),
        /// Partitions of the transaction topic.
        transaction_topic_partitions: i32 = positive("transaction.state.log.num.partitions", "50", "count", POSITIVE),
        /// Replicas of the transaction topic.
        transaction_topic_replication_factor: i32 = positive("transaction.state.log.replication.factor", "3", "count", ConfigKind::Int { min: 1, max: 32767 }),
        /// Smallest ISR of the transaction topic.
        transaction_topic_min_isr: i32 = positive("transaction.state.log.min.isr", "2", "count", POSITIVE),
        /// Segment size of the transaction topic.
        transaction_topic_segment_bytes: i32 = positive("transaction.state.log.segment.bytes", "104857600", "bytes", POSITIVE),
        /// How a consumer's nearest replica is chosen.
        is_rack_aware: bool = rack_aware("replica.selector.class", "null", "none", ConfigKind::Text),
    }
}

settings! {
    /// Settings of a topic. Values not given come from the broker's twin: see [`TopicConfig::over`].
    TopicConfig {
        /// Smallest ISR with which acks=all is accepted.
        min_insync_replicas: i32 = positive("min.insync.replicas", "1", "count", POSITIVE),
        /// Whether a replica outside of the ISR may lead: available, and lossy.
        unclean_leader_election: bool = flag("unclean.leader.election.enable", "false", "none", ConfigKind::Bool),
        /// Size at which a segment is rolled.
        segment_bytes: i32 = int("segment.bytes", "1073741824", "bytes", ConfigKind::Int { min: 14, max: i32::MAX }),
        /// Largest record batch.
        max_message_bytes: i32 = int("max.message.bytes", "1048588", "bytes", INT),
        /// Records after which a partition is synced to disk.
        flush_messages: i64 = long("flush.messages", "9223372036854775807", "count", LONG_POSITIVE),
        /// Whose clock stamps records.
        log_append_time: bool = timestamp_type("message.timestamp.type", "CreateTime", "none", ConfigKind::OneOf(&["CreateTime", "LogAppendTime"])),
        /// How far a timestamp may lie in the past.
        timestamp_before_max_ms: i64 = long("message.timestamp.before.max.ms", "9223372036854775807", "ms", LONG),
        /// How far a timestamp may lie in the future.
        timestamp_after_max_ms: i64 = long("message.timestamp.after.max.ms", "3600000", "ms", LONG),
        /// Old records: delete by age and size, compact by key, or both.
        cleanup_policy: CleanupPolicy = cleanup_policy("cleanup.policy", "delete", "none", ConfigKind::List),
        /// How long records are kept.
        retention_ms: i64 = limit("retention.ms", "604800000", "ms", LONG_OR_NONE),
        /// How many bytes a partition keeps.
        retention_bytes: i64 = size_limit("retention.bytes", "-1", "bytes", LONG_OR_NONE),
        /// Age at which a segment is rolled.
        segment_ms: i64 = at_least_1("segment.ms", "604800000", "ms", LONG_POSITIVE),
        /// Share of a log that must be new before it is compacted.
        min_dirty_ppm: u64 = ratio("min.cleanable.dirty.ratio", "0.5", "none", ConfigKind::Decimal),
        /// How old a record must be before it is compacted.
        min_compaction_lag_ms: i64 = at_least_0("min.compaction.lag.ms", "0", "ms", LONG),
        /// Age at which a closed segment is compacted, however little is new.
        max_compaction_lag_ms: i64 = at_least_1("max.compaction.lag.ms", "9223372036854775807", "ms", LONG_POSITIVE),
        /// How long a tombstone stays after the first compaction that met it.
        delete_retention_ms: i64 = at_least_0("delete.retention.ms", "86400000", "ms", LONG),
        /// Size of an index at which its segment is rolled.
        index_bytes: i32 = int("segment.index.bytes", "10485760", "bytes", ConfigKind::Int { min: 4, max: i32::MAX }),
        /// Data between two entries of an index.
        index_interval_bytes: i32 = int("index.interval.bytes", "4096", "bytes", INT),
    }
}

impl BrokerConfig {
    /// Defaults with `values` on top; names that are not acted upon are only kept. Errors: a value cannot be used.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        Ok(Self { given: values.clone(), ..Self::over_defaults(values)? })
    }

    /// These settings with `layers` of dynamic values on top, the last one winning (KIP-226). Values that cannot be used
    /// are passed over; they are checked before they get that far.
    pub fn overlaid<'a>(&self, layers: impl IntoIterator<Item = &'a BTreeMap<String, String>>) -> Self {
        let mut settings = self.clone();
        for (name, value) in layers.into_iter().flatten() {
            let _ = settings.set(name, value);
        }
        settings
    }

    /// How long records are kept, in milliseconds: the finest unit that is given counts; -1 for ever.
    pub fn effective_retention_ms(&self) -> i64 {
        let minutes = |n: i64| if n < 0 { -1 } else { n.saturating_mul(60_000) };
        let hours =
            if self.retention_hours < 0 { -1 } else { self.retention_hours.saturating_mul(3_600_000) };
        self.retention_ms.or(self.retention_minutes.map(minutes)).unwrap_or(hours)
    }

    /// What the log directories are called; at least one.
    pub fn effective_log_dirs(&self) -> &[String] {
        if self.log_dirs.is_empty() { &self.log_dir } else { &self.log_dirs }
    }

    /// The age at which a segment is rolled, in milliseconds.
    pub fn effective_roll_ms(&self) -> i64 {
        self.roll_ms.unwrap_or(self.roll_hours.saturating_mul(3_600_000))
    }
}

/// Kafka's two selectors, without and with racks. An own class cannot be loaded here.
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

/// Names of assignors of the group coordinator, the default first. An own class cannot be loaded here.
fn assignors(name: &str, value: &str) -> Result<Vec<String>, ConfigError> {
    let names: Vec<String> = value.split(',').map(|name| name.trim().to_owned()).collect();
    match names.iter().all(|name| matches!(name.as_str(), "uniform" | "range")) {
        true => Ok(names),
        false => fail(name, value, "uniform, range, or both with a comma"),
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
    /// Defaults with `values` on top; names that are not acted upon are passed over. Errors: a value cannot be used.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        Self::over_defaults(values)
    }

    /// A topic's effective settings: its own values over the broker's twins over Kafka's defaults.
    /// Errors: a value cannot be used.
    pub fn over(broker: &BrokerConfig, own: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let mut settings = TopicConfig {
            min_insync_replicas: broker.min_insync_replicas,
            unclean_leader_election: broker.unclean_leader_election,
            segment_bytes: broker.segment_bytes,
            max_message_bytes: broker.message_max_bytes,
            flush_messages: broker.flush_interval_messages,
            log_append_time: broker.log_append_time,
            timestamp_before_max_ms: broker.timestamp_before_max_ms,
            timestamp_after_max_ms: broker.timestamp_after_max_ms,
            cleanup_policy: broker.cleanup_policy,
            retention_ms: broker.effective_retention_ms(),
            retention_bytes: broker.retention_bytes,
            segment_ms: broker.effective_roll_ms(),
            min_dirty_ppm: broker.min_dirty_ppm,
            min_compaction_lag_ms: broker.min_compaction_lag_ms,
            max_compaction_lag_ms: broker.max_compaction_lag_ms,
            delete_retention_ms: broker.delete_retention_ms,
            index_bytes: broker.index_bytes,
            index_interval_bytes: broker.index_interval_bytes,
            given: BTreeMap::new(),
        };
        for (name, value) in own {
            settings.set(name, value)?;
        }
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
    fn a_topic_value_wins_over_the_brokers_twin() {
        let broker = BrokerConfig { min_insync_replicas: 2, ..BrokerConfig::default() };
        let own = BTreeMap::from([("segment.bytes".to_string(), "4096".to_string())]);
        let topic = TopicConfig::over(&broker, &own).unwrap();
        assert_eq!((topic.min_insync_replicas, topic.segment_bytes), (2, 4096));
    }

    #[test]
    fn the_finest_unit_that_is_given_counts_and_topics_inherit_it() {
        let broker = |values: &[(&str, &str)]| {
            let values = values.iter().map(|(n, v)| (n.to_string(), v.to_string()));
            BrokerConfig::from_map(&values.collect()).unwrap()
        };
        assert_eq!(broker(&[]).effective_retention_ms(), 604_800_000);
        let minutes = broker(&[("log.retention.minutes", "2"), ("log.retention.hours", "1")]);
        assert_eq!(minutes.effective_retention_ms(), 120_000);
        let ms = minutes.overlaid([&BTreeMap::from([("log.retention.ms".to_string(), "5".to_string())])]);
        assert_eq!(TopicConfig::over(&ms, &BTreeMap::new()).unwrap().retention_ms, 5);
        assert_eq!(broker(&[("log.retention.hours", "-1")]).effective_retention_ms(), -1);
    }

    #[test]
    fn a_bad_value_names_the_config_and_the_remedy() {
        let own = BTreeMap::from([("min.insync.replicas".to_string(), "two".to_string())]);
        let error = TopicConfig::from_map(&own).unwrap_err();
        assert_eq!(
            error.to_string(),
            "config min.insync.replicas = \"two\": a whole number from 1 to 2147483647"
        );
    }
}
