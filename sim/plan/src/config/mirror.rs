//! The configs of one MirrorMaker 2 flow, and the topic names and filters that follow from them.

use std::ops::Deref;

use broker::config::{
    ConfigError, ConfigKind, ConfigRow, INT, LONG, LONG_POSITIVE, POSITIVE, TopicConfig, flag, ms, seconds,
};
use broker::settings;
use broker::time::Duration;
use regex_lite::Regex;
use scenarios::catalogue::librdkafka::{OWN_CONSUMER_CONFIGS, OWN_PRODUCER_CONFIGS};
use scenarios::model::ConfigMap;

use super::streams::number;
use super::{ConsumerConfig, FromConfigMap, ProducerConfig};

/// What follows the source's alias in the group id of a flow.
const GROUP_SUFFIX: &str = "-mm2";
/// What stands between that group id and the number of a task in its `transactional.id`.
const TASK_INFIX: &str = "-MirrorSourceConnector-";

const FACTOR: ConfigKind = ConfigKind::Int { min: -1, max: 32_767 };
const CLUSTER: ConfigKind = ConfigKind::OneOf(&["source", "target"]);
const HEARTBEATS: &str = "heartbeats";

settings! {
    /// The settings of MirrorMaker's connectors and of the Connect worker that runs them.
    MirrorSettings {
        /// Regular expressions for the topics to copy.
        topics: NameFilter = filter("topics", ".*", "none", ConfigKind::List),
        /// Regular expressions for topics that are not copied.
        excluded_topics: NameFilter = filter("topics.exclude", r"mm2.*\.internal,.*\.replica,__.*", "none", ConfigKind::List),
        /// Regular expressions for the groups whose offsets are translated.
        groups: NameFilter = filter("groups", ".*", "none", ConfigKind::List),
        /// Regular expressions for groups whose offsets are not translated.
        excluded_groups: NameFilter = filter("groups.exclude", "console-consumer-.*,connect-.*,__.*", "none", ConfigKind::List),
        /// Regular expressions for topic configs that are not copied.
        excluded_configs: NameFilter = filter("config.properties.exclude", r"follower\.replication\.throttled\.replicas,leader\.replication\.throttled\.replicas,message\.timestamp\.difference\.max\.ms,message\.timestamp\.type,unclean\.leader\.election\.enable,min\.insync\.replicas", "none", ConfigKind::List),
        /// Whose default a copy gets for a config that its source topic does not set.
        uses_source_defaults: bool = is_source("use.defaults.from", "target", "none", CLUSTER),
        /// Whether a copy is named after its source cluster (DefaultReplicationPolicy) or not (IdentityReplicationPolicy).
        is_identity_policy: bool = is_identity("replication.policy.class", "org.apache.kafka.connect.mirror.DefaultReplicationPolicy", "none", ConfigKind::Text),
        /// The text between the name of the source cluster and that of the topic.
        separator: String = separator("replication.policy.separator", ".", "none", ConfigKind::Text),
        /// Maximum number of source tasks, and of checkpoint tasks.
        max_tasks: usize = number("tasks.max", "1", "count", ConfigKind::Int { min: 1, max: 1_000 }),
        /// Whether records and positions are written in transactions (KIP-618).
        is_exactly_once: bool = is_enabled("exactly.once.source.support", "disabled", "none", ConfigKind::OneOf(&["disabled", "preparing", "enabled"])),
        /// Number of records between two offset syncs.
        offset_lag_max: i64 = number("offset.lag.max", "100", "count", LONG),
        /// Interval at which a source task stores its positions and sends its delayed offset syncs.
        offset_flush_interval: Duration = ms("offset.flush.interval.ms", "60000", "ms", LONG_POSITIVE),
        /// How long a task that stops waits for its records, and then for its positions.
        offset_flush_timeout: Duration = ms("offset.flush.timeout.ms", "5000", "ms", LONG),
        /// The cluster that has the topic of offset syncs.
        has_syncs_on_source: bool = is_source("offset-syncs.topic.location", "source", "none", CLUSTER),
        /// Whether committed offsets are translated.
        emits_checkpoints: bool = flag("emit.checkpoints.enabled", "true", "none", ConfigKind::Bool),
        /// Interval at which committed offsets are translated.
        checkpoint_interval: Duration = seconds("emit.checkpoints.interval.seconds", "60", "seconds", LONG_POSITIVE),
        /// Whether translated offsets are committed on the target.
        syncs_group_offsets: bool = flag("sync.group.offsets.enabled", "false", "none", ConfigKind::Bool),
        /// Interval at which translated offsets are committed on the target.
        group_sync_interval: Duration = seconds("sync.group.offsets.interval.seconds", "60", "seconds", LONG_POSITIVE),
        /// Whether topics and partitions are listed again after the start.
        refreshes_topics: bool = flag("refresh.topics.enabled", "true", "none", ConfigKind::Bool),
        /// Interval at which new topics and partitions are found.
        refresh_topics_interval: Duration = seconds("refresh.topics.interval.seconds", "600", "seconds", LONG_POSITIVE),
        /// Whether groups are listed again after the start.
        refreshes_groups: bool = flag("refresh.groups.enabled", "true", "none", ConfigKind::Bool),
        /// Interval at which new groups are found.
        refresh_groups_interval: Duration = seconds("refresh.groups.interval.seconds", "600", "seconds", LONG_POSITIVE),
        /// Whether topic configs are copied again after a copy is created.
        syncs_topic_configs: bool = flag("sync.topic.configs.enabled", "true", "none", ConfigKind::Bool),
        /// Interval at which topic configs are copied.
        config_sync_interval: Duration = seconds("sync.topic.configs.interval.seconds", "600", "seconds", LONG_POSITIVE),
        /// Whether records are written to the topic heartbeats.
        emits_heartbeats: bool = flag("emit.heartbeats.enabled", "true", "none", ConfigKind::Bool),
        /// Interval between the records of the topic heartbeats.
        heartbeat_record_interval: Duration = seconds("emit.heartbeats.interval.seconds", "1", "seconds", LONG_POSITIVE),
        /// Whether heartbeats are copied whatever the topic filters say.
        copies_heartbeats: bool = flag("heartbeats.replication.enabled", "true", "none", ConfigKind::Bool),
        /// Replicas of a copy; -1: default.replication.factor of the target.
        replication_factor: i16 = number("replication.factor", "2", "count", FACTOR),
        /// Replicas of the topic of offset syncs.
        syncs_factor: i16 = number("offset-syncs.topic.replication.factor", "3", "count", FACTOR),
        /// Replicas of the topic of checkpoints.
        checkpoints_factor: i16 = number("checkpoints.topic.replication.factor", "3", "count", FACTOR),
        /// Replicas of the topic heartbeats.
        heartbeats_factor: i16 = number("heartbeats.topic.replication.factor", "3", "count", FACTOR),
        /// Replicas of the topic of stored positions.
        positions_factor: i16 = number("offset.storage.replication.factor", "3", "count", FACTOR),
        /// How long the tasks of a lost node stay unassigned (KIP-415).
        rebalance_delay: Duration = ms("scheduled.rebalance.max.delay.ms", "300000", "ms", INT),
        /// How long a node stays in its group without sending a heartbeat.
        session_timeout: Duration = ms("session.timeout.ms", "10000", "ms", POSITIVE),
        /// Interval between a node's heartbeats to its group coordinator.
        heartbeat_interval: Duration = ms("heartbeat.interval.ms", "3000", "ms", POSITIVE),
    }
}

/// A list of regular expressions, of which one must match a whole name.
#[derive(Debug, Clone)]
pub struct NameFilter(Regex);

impl PartialEq for NameFilter {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl Eq for NameFilter {}

/// The typed configs of one flow. It dereferences to its [`MirrorSettings`].
#[derive(Debug, Clone)]
pub struct MirrorConfig {
    settings: MirrorSettings,
    /// The config of the consumer of a source task.
    pub consumer: ConsumerConfig,
    /// The config of the producer of a source task.
    pub producer: ProducerConfig,
}

/// A topic that MirrorMaker creates for its own use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MirrorTopic {
    /// Whether the topic is on the source cluster, rather than the target.
    pub is_on_source: bool,
    /// The topic's name.
    pub name: String,
    /// The number of partitions.
    pub partitions: u32,
    /// The number of replicas; -1 for the cluster's default.
    pub replication_factor: i16,
    /// The name of the config that sets `replication_factor`.
    pub factor_config: &'static str,
    /// The topic's configs.
    pub config: ConfigMap,
}

impl MirrorTopic {
    fn compacted(
        is_on_source: bool,
        name: String,
        replication_factor: i16,
        factor_config: &'static str,
    ) -> Self {
        let config = ConfigMap::from([("cleanup.policy".to_owned(), "compact".to_owned())]);
        MirrorTopic { is_on_source, name, partitions: 1, replication_factor, factor_config, config }
    }
}

/// A retention config with which a copy keeps less than its source. MirrorMaker copies no defaults of brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShorterRetention {
    /// `retention.ms` or `retention.bytes`.
    pub name: &'static str,
    /// The effective value on the source; -1 for no limit.
    pub source: i64,
    /// The effective value on the copy.
    pub copy: i64,
}

impl ShorterRetention {
    /// Compares the effective configs of a topic and of its copy.
    pub fn of(source: &TopicConfig, copy: &TopicConfig) -> Option<ShorterRetention> {
        let limits = |topic: &TopicConfig| {
            if topic.cleanup_policy.deletes { [topic.retention_ms, topic.retention_bytes] } else { [-1, -1] }
        };
        let pairs = limits(source).into_iter().zip(limits(copy));
        let all = ["retention.ms", "retention.bytes"].into_iter().zip(pairs);
        all.map(|(name, (source, copy))| ShorterRetention { name, source, copy }).find(|retention| {
            retention.copy >= 0 && (retention.source < 0 || retention.copy < retention.source)
        })
    }
}

impl std::fmt::Display for ShorterRetention {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}={} on the copy, and {} on the source", self.name, self.copy, self.source)
    }
}

impl Deref for MirrorConfig {
    type Target = MirrorSettings;

    fn deref(&self) -> &MirrorSettings {
        &self.settings
    }
}

impl FromConfigMap for MirrorConfig {
    fn from_config_map(values: &ConfigMap) -> Result<Self, ConfigError> {
        let settings = MirrorSettings::over_defaults(values)?;
        let consumer = [("auto.offset.reset", "earliest")];
        // Source: `Worker.baseProducerConfigs`.
        let producer = [
            ("enable.idempotence", if settings.is_exactly_once { "true" } else { "false" }),
            ("max.in.flight.requests.per.connection", "1"),
            ("delivery.timeout.ms", "2147483647"),
            ("max.block.ms", "9223372036854775807"),
        ];
        Ok(MirrorConfig {
            consumer: client_config(&consumer, Self::CONSUMER_PREFIXES, values)?,
            producer: client_config(&producer, Self::PRODUCER_PREFIXES, values)?,
            settings,
        })
    }
}

/// Builds a client's config from `defaults`, overridden by the values with each prefix in turn.
fn client_config<T: FromConfigMap>(
    defaults: &[(&str, &str)],
    prefixes: [&str; 2],
    values: &ConfigMap,
) -> Result<T, ConfigError> {
    let overrides = prefixes.into_iter().flat_map(|prefix| {
        values.iter().filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str())))
    });
    let mut configs = ConfigMap::new();
    configs.extend(
        defaults.iter().copied().chain(overrides).map(|(name, value)| (name.to_owned(), value.to_owned())),
    );
    T::from_config_map(&configs)
        .map_err(|error| ConfigError { name: format!("{}{}", prefixes[0], error.name), ..error })
}

impl MirrorConfig {
    /// Returns the id of the group on the target in which the nodes of a flow from this cluster share the tasks.
    pub fn group_id(source: &str) -> String {
        format!("{source}{GROUP_SUFFIX}")
    }

    /// Returns the `transactional.id` of a source task of a flow from this cluster (KIP-618).
    pub fn transactional_id(source: &str, task: usize) -> String {
        format!("{}{TASK_INFIX}{task}", Self::group_id(source))
    }

    /// The prefixes of the configs of a source task's consumer. The later one has precedence.
    const CONSUMER_PREFIXES: [&str; 2] = ["consumer.", "source.consumer."];
    /// The prefixes of the configs of a source task's producer. The later one has precedence.
    const PRODUCER_PREFIXES: [&str; 2] = ["producer.", "target.producer."];
    /// Common configs of MirrorMaker that have no effect in a simulation.
    pub const IGNORED: &[&str] = &[
        "config.storage.replication.factor",
        "dedicated.mode.enable.internal.rest",
        "offset.storage.partitions",
        "producer.compression.type",
        "status.storage.partitions",
        "status.storage.replication.factor",
        "sync.topic.acls.enabled",
        "sync.topic.acls.interval.seconds",
        "target.producer.compression.type",
    ];

    /// Returns the name of each client config that a flow can override, with the client's description of it.
    pub fn client_overrides() -> Vec<(String, &'static ConfigRow)> {
        // The clients are Java's, have no group, choose no partitions, and get their identity from the flow.
        const UNUSED: [&str; 10] = [
            "auto.commit.",
            "bootstrap.",
            "connections.",
            "enable.auto.",
            "group.",
            "heartbeat.",
            "max.poll.interval.",
            "partition",
            "session.",
            "transactional.",
        ];
        let is_used = |row: &&ConfigRow| {
            !OWN_PRODUCER_CONFIGS.contains(&row.name)
                && !OWN_CONSUMER_CONFIGS.contains(&row.name)
                && !UNUSED.iter().any(|start| row.name.starts_with(start))
        };
        let mut all = Vec::new();
        for (prefixes, rows) in
            [(Self::CONSUMER_PREFIXES, ConsumerConfig::ROWS), (Self::PRODUCER_PREFIXES, ProducerConfig::ROWS)]
        {
            for row in rows.iter().filter(is_used) {
                all.extend(prefixes.map(|prefix| (format!("{prefix}{}", row.name), row)));
            }
        }
        all
    }

    /// Returns whether a topic is copied: it passes the filters, is not internal, and its name does not show
    /// that it came from the target.
    pub fn mirrors_topic(&self, topic: &str, target_alias: &str) -> bool {
        let separator = self.separator.as_str();
        let is_hidden = topic.starts_with("__") || topic.starts_with('.');
        let is_of_mirror_maker = topic.starts_with("mm2") && topic.ends_with(&format!("{separator}internal"));
        let is_internal =
            is_hidden || is_of_mirror_maker || topic.ends_with(&self.checkpoints_topic("").name);
        let is_cycle =
            self.is_renamed(topic) && topic.rsplit(separator).skip(1).any(|alias| alias == target_alias);
        let is_selected =
            self.selects_topic(topic) || self.copies_heartbeats && self.is_heartbeats_topic(topic);
        is_selected && !is_internal && !is_cycle
    }

    /// Returns whether a topic passes `topics` and `topics.exclude`.
    pub fn selects_topic(&self, topic: &str) -> bool {
        self.topics.0.is_match(topic) && !self.excluded_topics.0.is_match(topic)
    }

    /// Returns whether a group passes `groups` and `groups.exclude`.
    pub fn mirrors_group(&self, group: &str) -> bool {
        self.groups.0.is_match(group) && !self.excluded_groups.0.is_match(group)
    }

    /// Returns whether a topic config passes `config.properties.exclude`.
    pub fn copies_config(&self, name: &str) -> bool {
        !self.excluded_configs.0.is_match(name)
    }

    /// Returns whether a topic is `heartbeats` or a copy of it.
    pub fn is_heartbeats_topic(&self, topic: &str) -> bool {
        topic.strip_suffix(HEARTBEATS).is_some_and(|rest| rest.is_empty() || rest.ends_with(&self.separator))
    }

    /// Returns the name of a topic's copy.
    pub fn remote_topic(&self, source_alias: &str, topic: &str) -> String {
        if self.is_renamed(topic) {
            format!("{source_alias}{}{topic}", self.separator)
        } else {
            topic.to_owned()
        }
    }

    fn is_renamed(&self, topic: &str) -> bool {
        !self.is_identity_policy || self.is_heartbeats_topic(topic)
    }

    /// Returns the topics that a flow creates, other than the copies of the user's topics.
    pub fn created_topics(&self, source_alias: &str, target_alias: &str) -> Vec<MirrorTopic> {
        let mut topics =
            vec![self.positions_topic(source_alias), self.syncs_topic(source_alias, target_alias)];
        if self.emits_checkpoints {
            topics.push(self.checkpoints_topic(source_alias));
        }
        if self.emits_heartbeats {
            topics.push(self.heartbeats_topic());
        }
        if self.emits_heartbeats && self.mirrors_topic(HEARTBEATS, target_alias) {
            let name = self.remote_topic(source_alias, HEARTBEATS);
            topics.push(MirrorTopic::compacted(false, name, self.replication_factor, "replication.factor"));
        }
        topics
    }

    /// Returns the topic of stored positions.
    ///
    /// Differs from Kafka: MirrorMaker's topic of stored positions has one partition, not
    /// `offset.storage.partitions` (25).
    pub fn positions_topic(&self, source_alias: &str) -> MirrorTopic {
        let name = format!("mm2-offsets.{source_alias}.internal");
        MirrorTopic::compacted(false, name, self.positions_factor, "offset.storage.replication.factor")
    }

    /// Returns the topic of offset syncs, which is named after the cluster that does not have it.
    pub fn syncs_topic(&self, source_alias: &str, target_alias: &str) -> MirrorTopic {
        let other = if self.has_syncs_on_source { target_alias } else { source_alias };
        let name = ["mm2-offset-syncs", other, "internal"].join(&self.separator);
        MirrorTopic::compacted(
            self.has_syncs_on_source,
            name,
            self.syncs_factor,
            "offset-syncs.topic.replication.factor",
        )
    }

    /// Returns the topic of checkpoints.
    pub fn checkpoints_topic(&self, source_alias: &str) -> MirrorTopic {
        let name = [source_alias, "checkpoints", "internal"].join(&self.separator);
        MirrorTopic::compacted(false, name, self.checkpoints_factor, "checkpoints.topic.replication.factor")
    }

    /// Returns the topic of heartbeats.
    ///
    /// Differs from Kafka: only the source has the topic `heartbeats`. MirrorMaker in dedicated mode also
    /// writes heartbeats to the target.
    pub fn heartbeats_topic(&self) -> MirrorTopic {
        MirrorTopic::compacted(
            true,
            HEARTBEATS.to_owned(),
            self.heartbeats_factor,
            "heartbeats.topic.replication.factor",
        )
    }
}

fn invalid<T>(name: &str, value: &str, expected: &'static str) -> Result<T, ConfigError> {
    Err(ConfigError { name: name.into(), value: value.into(), expected })
}

fn filter(name: &str, value: &str) -> Result<NameFilter, ConfigError> {
    let patterns: Vec<&str> = value.split(',').map(str::trim).collect();
    Regex::new(&format!("^(?:{})$", patterns.join("|"))).map(NameFilter).or_else(|_| {
        invalid(name, value, "regular expressions with commas between them, without look-around")
    })
}

fn separator(name: &str, value: &str) -> Result<String, ConfigError> {
    if value.is_empty() || !value.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) {
        return invalid(
            name,
            value,
            "characters of a topic name; IdentityReplicationPolicy keeps names unchanged",
        );
    }
    Ok(value.to_owned())
}

fn is_source(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value {
        "source" => Ok(true),
        "target" => Ok(false),
        _ => invalid(name, value, "source or target"),
    }
}

fn is_identity(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value.trim_start_matches("org.apache.kafka.connect.mirror.") {
        "IdentityReplicationPolicy" => Ok(true),
        "DefaultReplicationPolicy" => Ok(false),
        _ => invalid(name, value, "DefaultReplicationPolicy or IdentityReplicationPolicy"),
    }
}

fn is_enabled(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value {
        "enabled" => Ok(true),
        "disabled" | "preparing" => Ok(false),
        _ => invalid(name, value, "disabled, preparing or enabled"),
    }
}
