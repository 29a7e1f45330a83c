//! Client configs, with the names, defaults and units of Kafka 4.1.
//!
//! The typed fields are the configs that the clients implement; other names are ignored. Conflicting values
//! are resolved or rejected as in the Java client (KAFKA-13598 for idempotence).

use std::collections::BTreeMap;

use broker::config::{
    ConfigError, ConfigKind, INT, LONG, LONG_OR_NONE, LONG_POSITIVE, POSITIVE, flag, ms, ms_or_unlimited,
};
use broker::io::Listener;
use broker::metadata::{GROUP_VERSION, STREAMS_VERSION};
use broker::settings;
use broker::time::Duration;
use scenarios::catalogue::by_duration;

use super::{Assignor, Backoff, KeyHash, Partitioning, Rebootstrap};

/// The producer's `acks` setting: what an acknowledgement guarantees.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Acks {
    /// `acks=0`: no guarantee.
    None,
    /// `acks=1`: the leader had the record.
    Leader,
    /// `acks=all`: all in-sync replicas had the record.
    All,
}

settings! {
    /// Settings of a producer.
    ProducerConfig {
        /// The brokers that the client first connects to, such as broker-0:9092; by default all of them.
        bootstrap_servers: Option<Vec<usize>> = broker_numbers("bootstrap.servers", "null", "none", ConfigKind::List),
        /// The id by which brokers apply quotas; by default the client's name, for which {client} stands.
        client_id: Option<String> = client_id("client.id", "", "none", ConfigKind::Text),
        /// Which replicas must have a record before it is acknowledged.
        acks: Acks = acks("acks", "all", "none", ConfigKind::Acks),
        /// Whether the producer prevents retries from duplicating or reordering records.
        enable_idempotence: bool = flag("enable.idempotence", "true", "none", ConfigKind::Bool),
        /// Maximum number of retries of a batch.
        retries: u32 = count("retries", "2147483647", "count", INT),
        /// Maximum number of unacknowledged requests per broker connection.
        max_in_flight_requests_per_connection: u32 = positive("max.in.flight.requests.per.connection", "5", "count", POSITIVE),
        /// Maximum time until a record is acknowledged or fails.
        delivery_timeout: Duration = ms("delivery.timeout.ms", "120000", "ms", INT),
        /// How long a leader waits for its replicas. In Java, also how long a request waits for its response.
        request_timeout: Duration = ms("request.timeout.ms", "30000", "ms", INT),
        /// librdkafka only: how long a request waits for its response; by default 60000.
        socket_timeout: Option<Duration> = optional_ms("socket.timeout.ms", "null", "ms", POSITIVE),
        /// How long a batch waits for more records.
        linger: Duration = ms("linger.ms", "5", "ms", LONG),
        /// Size at which a batch is sent without waiting for more records.
        batch_size: u32 = count("batch.size", "16384", "bytes", INT),
        /// Total size of the records that may be buffered for sending.
        buffer_memory: u64 = bytes("buffer.memory", "33554432", "bytes", LONG),
        /// How long a full buffer or missing metadata blocks the caller.
        max_block: Duration = ms("max.block.ms", "60000", "ms", LONG),
        /// Java only: whether records without a key prefer the partitions with few queued batches (KIP-794).
        is_adaptive: bool = flag("partitioner.adaptive.partitioning.enable", "true", "none", ConfigKind::Bool),
        /// Java only: how long a leader may take no records before those without a key avoid it; 0 means any time (KIP-794).
        availability_timeout: Duration = ms("partitioner.availability.timeout.ms", "0", "ms", LONG),
        /// Maximum size of a request.
        max_request_size: u32 = count("max.request.size", "1048576", "bytes", INT),
        /// Initial backoff before a request is retried.
        retry_backoff: Duration = ms("retry.backoff.ms", "100", "ms", LONG),
        /// Maximum backoff before a request is retried. It also limits the initial backoff (KIP-580).
        retry_backoff_max: Duration = ms("retry.backoff.max.ms", "1000", "ms", LONG),
        /// Initial backoff before reconnecting to a broker.
        reconnect_backoff: Duration = ms("reconnect.backoff.ms", "50", "ms", LONG),
        /// Maximum backoff before reconnecting to a broker. If only reconnect.backoff.ms is set, the backoff is constant.
        reconnect_backoff_max: Duration = ms("reconnect.backoff.max.ms", "1000", "ms", LONG),
        /// How long the first attempt to connect to a broker may take. In Java it doubles with each failure (KIP-601).
        setup_timeout: Duration = ms("socket.connection.setup.timeout.ms", "10000", "ms", LONG_POSITIVE),
        /// Java only: how long any attempt to connect to a broker may take.
        setup_timeout_max: Duration = ms("socket.connection.setup.timeout.max.ms", "30000", "ms", LONG_POSITIVE),
        /// Age at which metadata is refreshed.
        metadata_max_age: Duration = ms("metadata.max.age.ms", "300000", "ms", LONG),
        /// Idle time after which the client closes a connection.
        max_idle: Option<Duration> = ms_or_unlimited("connections.max.idle.ms", "540000", "ms", LONG_OR_NONE),
        /// librdkafka only: whether sockets send TCP keepalive probes; by default false. Java's always do.
        keepalive: Option<bool> = optional_flag("socket.keepalive.enable", "null", "none", ConfigKind::Bool),
        /// Whether a client that cannot reach any known broker returns to bootstrap.servers (KIP-899). In Java, send then blocks.
        rebootstraps: bool = recovery("metadata.recovery.strategy", "rebootstrap", "none", ConfigKind::OneOf(&["none", "rebootstrap"])),
        /// Time without a Metadata response after which the client returns to bootstrap.servers (KIP-1102).
        rebootstrap_trigger: Duration = ms("metadata.recovery.rebootstrap.trigger.ms", "300000", "ms", LONG),
        /// Whether record keys are ignored when choosing a partition.
        partitioner_ignore_keys: bool = flag("partitioner.ignore.keys", "false", "none", ConfigKind::Bool),
        /// librdkafka only: how keys map to partitions; by default consistent_random (CRC32). Java uses murmur2.
        partitioner: Option<Partitioning> = partitioner("partitioner", "null", "none", ConfigKind::OneOf(Partitioning::NAMES)),
        /// librdkafka only: how long records without a key go to the same partition.
        sticky_linger: Duration = ms("sticky.partitioning.linger.ms", "10", "ms", INT),
        /// librdkafka only: the number of unacknowledged records at which sends fail; 0 means no limit.
        queue_max_messages: u32 = count("queue.buffering.max.messages", "100000", "count", INT),
        /// librdkafka only: how long records wait for a topic that brokers do not know, before they fail.
        metadata_propagation_max: Duration = ms("topic.metadata.propagation.max.ms", "30000", "ms", INT),
        /// The identity of a producer that writes in transactions, which it keeps across restarts.
        transactional_id: Option<String> = optional_text("transactional.id", "null", "none", ConfigKind::Text),
        /// Time after which the coordinator aborts a transaction and fences its producer.
        transaction_timeout: Duration = ms("transaction.timeout.ms", "60000", "ms", INT),
    }
}

settings! {
    /// Settings of a consumer.
    ConsumerConfig {
        /// The brokers that the client first connects to, such as broker-0:9092; by default all of them.
        bootstrap_servers: Option<Vec<usize>> = broker_numbers("bootstrap.servers", "null", "none", ConfigKind::List),
        /// The id by which brokers apply quotas; by default the client's name, for which {client} stands.
        client_id: Option<String> = client_id("client.id", "", "none", ConfigKind::Text),
        /// Where to start when there is no committed offset or the offset is out of range.
        auto_offset_reset: OffsetReset = offset_reset("auto.offset.reset", "latest", "none", ConfigKind::OffsetReset),
        /// Whether records of open and aborted transactions are read.
        is_read_committed: bool = isolation("isolation.level", "read_uncommitted", "none", ConfigKind::OneOf(&["read_uncommitted", "read_committed"])),
        /// The consumer's rack: with a rack-aware replica.selector.class it reads from a replica in that rack.
        client_rack: String = text("client.rack", "", "none", ConfigKind::Text),
        /// How much data a fetch waits for.
        fetch_min_bytes: u32 = count("fetch.min.bytes", "1", "bytes", INT),
        /// How long a fetch waits for data.
        fetch_max_wait: Duration = ms("fetch.max.wait.ms", "500", "ms", INT),
        /// Maximum size of a Fetch response.
        fetch_max_bytes: u32 = count("fetch.max.bytes", "52428800", "bytes", INT),
        /// Maximum data per partition in a Fetch response.
        max_partition_fetch_bytes: u32 = count("max.partition.fetch.bytes", "1048576", "bytes", INT),
        /// Maximum number of records that one poll returns.
        max_poll_records: u32 = positive("max.poll.records", "500", "count", POSITIVE),
        /// librdkafka only: the number of undelivered records at which it stops fetching.
        queued_min_messages: u32 = positive("queued.min.messages", "100000", "count", POSITIVE),
        /// librdkafka only: the size of the undelivered records at which it stops fetching, in KiB.
        queued_max_kbytes: u32 = positive("queued.max.messages.kbytes", "65536", "count", POSITIVE),
        /// Whether batches are checked for corruption.
        check_crcs: bool = flag("check.crcs", "true", "none", ConfigKind::Bool),
        /// Whether the consumer asks brokers to create a topic that it reads and that is missing (KIP-361).
        allow_auto_create_topics: bool = flag("allow.auto.create.topics", "true", "none", ConfigKind::Bool),
        /// Whether offsets are committed in the background.
        enable_auto_commit: bool = flag("enable.auto.commit", "true", "none", ConfigKind::Bool),
        /// librdkafka only: whether automatic commits cover delivered records, rather than only processed ones.
        auto_offset_store: bool = flag("enable.auto.offset.store", "true", "none", ConfigKind::Bool),
        /// Interval between automatic offset commits.
        auto_commit_interval: Duration = ms("auto.commit.interval.ms", "5000", "ms", INT),
        /// Java only: how long an application waits for its own offset commit.
        api_timeout: Duration = ms("default.api.timeout.ms", "60000", "ms", INT),
        /// How long a member stays in its group without sending a heartbeat.
        session_timeout: Duration = ms("session.timeout.ms", "45000", "ms", INT),
        /// Interval between heartbeats to the group coordinator.
        heartbeat_interval: Duration = ms("heartbeat.interval.ms", "3000", "ms", INT),
        /// Longest time between two polls.
        max_poll_interval: Duration = ms("max.poll.interval.ms", "300000", "ms", POSITIVE),
        /// Client-side assignors.
        assignors: Vec<Assignor> = assignors("partition.assignment.strategy", "range,cooperative-sticky", "none", ConfigKind::List),
        /// Whether a group member (classic) or the coordinator (KIP-848) computes assignments.
        protocol: GroupProtocol = group_protocol("group.protocol", "classic", "none", ConfigKind::OneOf(&["classic", "consumer"])),
        /// The server-side assignor that the member requests, with group.protocol=consumer.
        remote_assignor: Option<String> = remote_assignor("group.remote.assignor", "null", "none", ConfigKind::Text),
        /// Java only: how long a request waits for its response.
        request_timeout: Duration = ms("request.timeout.ms", "30000", "ms", INT),
        /// librdkafka only: how long a request waits for its response; by default 60000.
        socket_timeout: Option<Duration> = optional_ms("socket.timeout.ms", "null", "ms", POSITIVE),
        /// Initial backoff before a request is retried.
        retry_backoff: Duration = ms("retry.backoff.ms", "100", "ms", LONG),
        /// Maximum backoff before a request is retried. It also limits the initial backoff (KIP-580).
        retry_backoff_max: Duration = ms("retry.backoff.max.ms", "1000", "ms", LONG),
        /// Initial backoff before reconnecting to a broker.
        reconnect_backoff: Duration = ms("reconnect.backoff.ms", "50", "ms", LONG),
        /// Maximum backoff before reconnecting to a broker. If only reconnect.backoff.ms is set, the backoff is constant.
        reconnect_backoff_max: Duration = ms("reconnect.backoff.max.ms", "1000", "ms", LONG),
        /// How long the first attempt to connect to a broker may take. In Java it doubles with each failure (KIP-601).
        setup_timeout: Duration = ms("socket.connection.setup.timeout.ms", "10000", "ms", LONG_POSITIVE),
        /// Java only: how long any attempt to connect to a broker may take.
        setup_timeout_max: Duration = ms("socket.connection.setup.timeout.max.ms", "30000", "ms", LONG_POSITIVE),
        /// Age at which metadata is refreshed.
        metadata_max_age: Duration = ms("metadata.max.age.ms", "300000", "ms", LONG),
        /// Idle time after which the client closes a connection.
        max_idle: Option<Duration> = ms_or_unlimited("connections.max.idle.ms", "540000", "ms", LONG_OR_NONE),
        /// librdkafka only: whether sockets send TCP keepalive probes; by default false. Java's always do.
        keepalive: Option<bool> = optional_flag("socket.keepalive.enable", "null", "none", ConfigKind::Bool),
        /// Whether a client that cannot reach any known broker returns to bootstrap.servers (KIP-899).
        rebootstraps: bool = recovery("metadata.recovery.strategy", "rebootstrap", "none", ConfigKind::OneOf(&["none", "rebootstrap"])),
        /// Time without a Metadata response after which the client returns to bootstrap.servers (KIP-1102).
        rebootstrap_trigger: Duration = ms("metadata.recovery.rebootstrap.trigger.ms", "300000", "ms", LONG),
    }
}

settings! {
    /// Settings of an admin client.
    AdminConfig {
        /// How long a request waits for its response.
        request_timeout: Duration = ms("request.timeout.ms", "30000", "ms", INT),
        /// Initial backoff before a request is retried.
        retry_backoff: Duration = ms("retry.backoff.ms", "100", "ms", LONG),
        /// Maximum backoff before a request is retried. It also limits the initial backoff (KIP-580).
        retry_backoff_max: Duration = ms("retry.backoff.max.ms", "1000", "ms", LONG),
        /// Initial backoff before reconnecting to a broker.
        reconnect_backoff: Duration = ms("reconnect.backoff.ms", "50", "ms", LONG),
        /// Maximum backoff before reconnecting to a broker. If only reconnect.backoff.ms is set, the backoff is constant.
        reconnect_backoff_max: Duration = ms("reconnect.backoff.max.ms", "1000", "ms", LONG),
        /// How long the first attempt to connect to a broker may take. It doubles with each failure (KIP-601).
        setup_timeout: Duration = ms("socket.connection.setup.timeout.ms", "10000", "ms", LONG_POSITIVE),
        /// How long any attempt to connect to a broker may take.
        setup_timeout_max: Duration = ms("socket.connection.setup.timeout.max.ms", "30000", "ms", LONG_POSITIVE),
        /// Age at which metadata is refreshed.
        metadata_max_age: Duration = ms("metadata.max.age.ms", "300000", "ms", LONG),
    }
}

/// Where to read when there is no position (`auto.offset.reset`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the log start offset.
    Earliest,
    /// At the high watermark.
    Latest,
    /// At the first record that is no older than this (KIP-1106).
    ByDuration(Duration),
    /// No automatic reset: the application has to choose a position.
    None,
}

/// Returns the reconnect backoff, which is constant if only its initial value is given
/// (`CommonClientConfigs.postProcessReconnectBackoffConfigs`). The other libraries' defaults include a maximum.
fn reconnect(initial: Duration, max: Duration, given: &BTreeMap<String, String>) -> Backoff {
    let is_constant =
        given.contains_key("reconnect.backoff.ms") && !given.contains_key("reconnect.backoff.max.ms");
    Backoff { initial, max: if is_constant { initial } else { max } }
}

impl ProducerConfig {
    /// Builds the config from the defaults overridden by `values`. Idempotence is disabled if it was not set
    /// explicitly and `acks` or `retries` rule it out. In Java, a default `delivery.timeout.ms` is raised to
    /// at least `linger.ms` + `request.timeout.ms`.
    ///
    /// # Errors
    ///
    /// Fails if a value is invalid, two explicit values conflict, or an idempotent producer allows more than
    /// 5 requests in flight.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let mut config = Self::over_defaults(values)?;
        let is_explicit = values.contains_key("enable.idempotence");
        let in_flight = config.max_in_flight_requests_per_connection;
        let excluded = [
            (
                in_flight > 5,
                true,
                "max.in.flight.requests.per.connection",
                "at most 5, because enable.idempotence is true",
            ),
            (config.acks != Acks::All, is_explicit, "acks", "all, because enable.idempotence is true"),
            (config.retries == 0, is_explicit, "retries", "more than 0, because enable.idempotence is true"),
        ];
        for (is_excluded, is_error, name, expected) in excluded {
            if !config.enable_idempotence || !is_excluded {
                continue;
            }
            if is_error {
                return Err(invalid(name, values.get(name).map_or("", String::as_str), expected));
            }
            config.enable_idempotence = false;
        }
        // Source: `KafkaProducer.configureDeliveryTimeout`, which limits the sum to an `int`.
        let one_attempt = (config.linger + config.request_timeout).min(Duration::from_millis(INT_MAX));
        if config.delivery_timeout < one_attempt && config.is_java() {
            if let Some(given) = values.get("delivery.timeout.ms") {
                return Err(invalid("delivery.timeout.ms", given, "at least linger.ms + request.timeout.ms"));
            }
            config.delivery_timeout = one_attempt;
        }
        Ok(config)
    }

    /// Returns the backoff between attempts to connect.
    pub fn reconnect(&self) -> Backoff {
        reconnect(self.reconnect_backoff, self.reconnect_backoff_max, &self.given)
    }

    /// Returns the backoff between retries.
    pub fn retry(&self) -> Backoff {
        Backoff { initial: self.retry_backoff.min(self.retry_backoff_max), max: self.retry_backoff_max }
    }

    /// Returns whether these are the configs of a Java producer. Only those of librdkafka have both
    /// `socket.timeout.ms` and `socket.keepalive.enable`.
    pub fn is_java(&self) -> bool {
        self.socket_timeout.is_none() || self.keepalive.is_none()
    }

    /// Returns how the producer returns to `bootstrap.servers`, or `None` if it never does.
    pub fn rebootstrap(&self) -> Option<Rebootstrap> {
        let discards_topics = self.is_java();
        if !self.rebootstraps {
            return None;
        }
        Some(Rebootstrap { trigger: self.rebootstrap_trigger, discards_topics })
    }

    /// Returns how long a request waits for its response at most.
    pub fn response_timeout(&self) -> Duration {
        self.socket_timeout.unwrap_or(self.request_timeout)
    }

    /// Returns the `client.id` of the client with this name.
    pub fn client_id_of(&self, name: &str) -> String {
        scenarios::model::client_id(self.client_id.as_deref(), name)
    }

    /// Returns the hash that decides the partition of a key; `None` if keys are ignored.
    pub fn key_hash(&self) -> Option<KeyHash> {
        if self.partitioner_ignore_keys {
            return None;
        }
        self.partitioner.map_or(Some(KeyHash::Murmur2), |partitioner| partitioner.hash)
    }
}

impl ConsumerConfig {
    /// Returns how long a request waits for its response, unless its API has a timeout of its own.
    pub fn response_timeout(&self) -> Duration {
        self.socket_timeout.unwrap_or(self.request_timeout)
    }

    /// Returns how long the consumer keeps a preferred read replica (KIP-392), if no config changes that. Source:
    /// `rd_kafka_toppar_fetch_decide`; the Java client uses `metadata.max.age.ms`.
    pub fn fixed_replica_lease(&self) -> Option<Duration> {
        self.socket_timeout.map(|_| Duration::from_secs(300))
    }

    /// Returns how the consumer returns to `bootstrap.servers`, or `None` if it never does.
    pub fn rebootstrap(&self) -> Option<Rebootstrap> {
        if !self.rebootstraps {
            return None;
        }
        Some(Rebootstrap { trigger: self.rebootstrap_trigger, discards_topics: false })
    }

    /// Returns how long a Fetch waits for its response. Source for librdkafka:
    /// `rd_kafka_broker_fetch_toppars`.
    pub fn fetch_timeout(&self) -> Duration {
        self.socket_timeout.map_or(self.request_timeout, |timeout| timeout + self.fetch_max_wait)
    }

    /// Returns the `client.id` of the client with this name.
    pub fn client_id_of(&self, name: &str) -> String {
        scenarios::model::client_id(self.client_id.as_deref(), name)
    }

    /// Returns `auto.offset.reset=<value>` if that setting skips existing records when there is no committed
    /// offset.
    pub fn skipping_reset_policy(&self) -> Option<String> {
        let name = "auto.offset.reset";
        let skipping_reset_policy =
            matches!(self.auto_offset_reset, OffsetReset::Latest | OffsetReset::ByDuration(_));
        if !skipping_reset_policy {
            return None;
        }
        Some(format!("{name}={}", self.given.get(name).map_or("latest", String::as_str)))
    }

    /// Builds the config from the defaults overridden by `values`.
    ///
    /// # Errors
    ///
    /// Fails if a value is invalid.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        Self::over_defaults(values)
    }

    /// Returns the backoff between attempts to connect.
    pub fn reconnect(&self) -> Backoff {
        reconnect(self.reconnect_backoff, self.reconnect_backoff_max, &self.given)
    }

    /// Returns the backoff between retries.
    pub fn retry(&self) -> Backoff {
        Backoff { initial: self.retry_backoff.min(self.retry_backoff_max), max: self.retry_backoff_max }
    }
}

impl AdminConfig {
    /// Builds the config from the defaults overridden by `values`.
    ///
    /// # Errors
    ///
    /// Fails if a value is invalid.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        Self::over_defaults(values)
    }

    /// Returns the backoff between attempts to connect.
    pub fn reconnect(&self) -> Backoff {
        reconnect(self.reconnect_backoff, self.reconnect_backoff_max, &self.given)
    }

    /// Returns the backoff between retries.
    pub fn retry(&self) -> Backoff {
        Backoff { initial: self.retry_backoff.min(self.retry_backoff_max), max: self.retry_backoff_max }
    }
}

fn invalid(name: &str, value: &str, expected: &'static str) -> ConfigError {
    ConfigError { name: name.into(), value: value.into(), expected }
}

fn number(name: &str, value: &str, min: u64, max: u64, expected: &'static str) -> Result<u64, ConfigError> {
    match value.trim().parse::<u64>() {
        Ok(n) if (min..=max).contains(&n) => Ok(n),
        _ => Err(invalid(name, value, expected)),
    }
}

const INT_MAX: u64 = i32::MAX as u64;

fn count(name: &str, value: &str) -> Result<u32, ConfigError> {
    number(name, value, 0, INT_MAX, "a whole number from 0 to 2147483647").map(|n| n as u32)
}

fn positive(name: &str, value: &str) -> Result<u32, ConfigError> {
    number(name, value, 1, INT_MAX, "a whole number from 1 to 2147483647").map(|n| n as u32)
}

fn bytes(name: &str, value: &str) -> Result<u64, ConfigError> {
    number(name, value, 0, i64::MAX as u64, "a whole number of bytes")
}

fn acks(name: &str, value: &str) -> Result<Acks, ConfigError> {
    match value.trim() {
        "all" | "-1" => Ok(Acks::All),
        "1" => Ok(Acks::Leader),
        "0" => Ok(Acks::None),
        _ => Err(invalid(name, value, "all, -1, 0 or 1")),
    }
}

fn offset_reset(name: &str, value: &str) -> Result<OffsetReset, ConfigError> {
    match value.trim() {
        "earliest" => Ok(OffsetReset::Earliest),
        "latest" => Ok(OffsetReset::Latest),
        "none" => Ok(OffsetReset::None),
        other => by_duration(other)
            .map(OffsetReset::ByDuration)
            .ok_or_else(|| invalid(name, value, "earliest, latest, none or by_duration:PT1H")),
    }
}

fn assignors(name: &str, value: &str) -> Result<Vec<Assignor>, ConfigError> {
    let found: Option<Vec<Assignor>> = value.split(',').map(|word| Assignor::find(word.trim())).collect();
    found.ok_or_else(|| {
        invalid(name, value, "range, roundrobin, sticky or cooperative-sticky, or several with commas")
    })
}

/// The value of `group.protocol`: whether a group member or the coordinator (KIP-848) computes assignments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupProtocol {
    /// The group leader assigns partitions.
    Classic,
    /// The coordinator assigns partitions (KIP-848).
    Consumer,
    /// The coordinator assigns tasks (KIP-1071): only for stream applications.
    Streams,
}

impl GroupProtocol {
    /// Returns the cluster feature that coordinators need in order to support this protocol.
    pub fn feature(self) -> Option<&'static str> {
        match self {
            GroupProtocol::Classic => None,
            GroupProtocol::Consumer => Some(GROUP_VERSION),
            GroupProtocol::Streams => Some(STREAMS_VERSION),
        }
    }
}

impl ConsumerConfig {
    /// Returns whether the group coordinator computes this consumer's assignment.
    pub fn is_assigned_by_broker(&self) -> bool {
        self.protocol != GroupProtocol::Classic
    }

    /// Returns the name and the value of the config that limits a member's session.
    pub fn session(&self, broker: &broker::config::BrokerConfig) -> (String, Duration) {
        let (name, time) = match self.protocol {
            GroupProtocol::Consumer => {
                ("group.consumer.session.timeout.ms", broker.group_consumer_session_timeout)
            }
            GroupProtocol::Streams => {
                ("group.streams.session.timeout.ms", broker.group_streams_session_timeout)
            }
            GroupProtocol::Classic => ("session.timeout.ms", self.session_timeout),
        };
        (name.to_owned(), time)
    }

    /// Returns whether members of a classic group keep their partitions during a rebalance, which requires every
    /// configured assignor to be cooperative.
    pub fn is_cooperative(&self) -> bool {
        self.assignors.iter().all(|assignor| *assignor == Assignor::CooperativeSticky)
    }
}

pub(super) fn group_protocol(name: &str, value: &str) -> Result<GroupProtocol, ConfigError> {
    match value.trim() {
        "classic" => Ok(GroupProtocol::Classic),
        "consumer" => Ok(GroupProtocol::Consumer),
        "streams" => Ok(GroupProtocol::Streams),
        _ => Err(invalid(name, value, "classic, consumer or streams")),
    }
}

fn remote_assignor(name: &str, value: &str) -> Result<Option<String>, ConfigError> {
    match value.trim() {
        "null" | "" => Ok(None),
        assignor @ ("uniform" | "range") => Ok(Some(assignor.to_owned())),
        _ => Err(invalid(name, value, "uniform, range or null")),
    }
}

/// Parses `metadata.recovery.strategy` (KIP-899); `true` means rebootstrap.
fn recovery(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value.trim() {
        "rebootstrap" => Ok(true),
        "none" => Ok(false),
        _ => Err(invalid(name, value, "rebootstrap or none")),
    }
}

/// Parses `bootstrap.servers`, and returns the `n` of each `broker-n`. As in librdkafka, the port is optional.
fn broker_numbers(name: &str, value: &str) -> Result<Option<Vec<usize>>, ConfigError> {
    if value.trim() == "null" {
        return Ok(None);
    }
    let port = format!(":{}", Listener::Client.port());
    let number =
        |server: &str| server.strip_suffix(&port).unwrap_or(server).strip_prefix("broker-")?.parse().ok();
    let numbers: Option<Vec<usize>> = value.split(',').map(str::trim).map(number).collect();
    let expected =
        "brokers of the scenario, such as broker-0:9092,broker-1:9092; or omit it to list all brokers";
    numbers.map(Some).ok_or_else(|| invalid(name, value, expected))
}

fn text(_name: &str, value: &str) -> Result<String, ConfigError> {
    Ok(value.trim().to_string())
}

fn optional_text(_name: &str, value: &str) -> Result<Option<String>, ConfigError> {
    Ok(Some(value.trim()).filter(|text| !matches!(*text, "" | "null")).map(str::to_owned))
}

/// Parses `client.id`.
///
/// Differs from Kafka: a `client.id` has at most 255 bytes, not 32,767.
fn client_id(name: &str, value: &str) -> Result<Option<String>, ConfigError> {
    if value.len() > 255 {
        Err(invalid(name, value, "at most 255 bytes"))
    } else {
        optional_text(name, value)
    }
}

fn optional_flag(name: &str, value: &str) -> Result<Option<bool>, ConfigError> {
    optional_text(name, value)?.map(|text| flag(name, &text)).transpose()
}

fn optional_ms(name: &str, value: &str) -> Result<Option<Duration>, ConfigError> {
    optional_text(name, value)?.map(|text| ms(name, &text)).transpose()
}

fn partitioner(name: &str, value: &str) -> Result<Option<Partitioning>, ConfigError> {
    let find = |text: String| {
        Partitioning::find(&text).ok_or_else(|| invalid(name, value, "a partitioner of librdkafka"))
    };
    optional_text(name, value)?.map(find).transpose()
}

fn isolation(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value.trim() {
        "read_committed" => Ok(true),
        "read_uncommitted" => Ok(false),
        _ => Err(invalid(name, value, "read_committed or read_uncommitted")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(values: &[(&str, &str)]) -> BTreeMap<String, String> {
        values.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect()
    }

    #[test]
    fn defaults_match_kafka() {
        let config = ProducerConfig::from_map(&map(&[])).unwrap();
        assert_eq!(config, ProducerConfig::default());
        assert!(config.enable_idempotence && config.acks == Acks::All);
        assert_eq!(ConsumerConfig::default().auto_offset_reset, OffsetReset::Latest);
        assert_eq!(AdminConfig::default().request_timeout, Duration::from_secs(30));
    }

    #[test]
    fn idempotence_is_disabled_by_conflicts_unless_set_explicitly() {
        for (name, value) in [("acks", "1"), ("retries", "0")] {
            assert!(!ProducerConfig::from_map(&map(&[(name, value)])).unwrap().enable_idempotence, "{name}");
            let error =
                ProducerConfig::from_map(&map(&[(name, value), ("enable.idempotence", "true")])).unwrap_err();
            assert_eq!((error.name.as_str(), error.value.as_str()), (name, value));
        }
    }

    #[test]
    fn more_than_five_in_flight_requires_disabling_idempotence() {
        let in_flight = ("max.in.flight.requests.per.connection", "6");
        for also in [("acks", "all"), ("acks", "1")] {
            assert!(ProducerConfig::from_map(&map(&[in_flight, also])).is_err(), "{also:?}");
        }
        let config = ProducerConfig::from_map(&map(&[in_flight, ("enable.idempotence", "false")])).unwrap();
        assert_eq!(config.max_in_flight_requests_per_connection, 6);
    }

    #[test]
    fn delivery_timeout_covers_one_attempt() {
        let raised = ProducerConfig::from_map(&map(&[("request.timeout.ms", "200000")])).unwrap();
        assert_eq!(raised.delivery_timeout, Duration::from_millis(200_005));
        assert!(ProducerConfig::from_map(&map(&[("delivery.timeout.ms", "1000")])).is_err());
    }

    #[test]
    fn an_invalid_value_lists_the_valid_ones() {
        let error = ConsumerConfig::from_map(&map(&[("auto.offset.reset", "newest")])).unwrap_err();
        assert_eq!(
            error.to_string(),
            "config auto.offset.reset = \"newest\": earliest, latest, none or by_duration:PT1H"
        );
    }

    /// Source: `CommonClientConfigs.postProcessReconnectBackoffConfigs` of Kafka 4.4.0.
    #[test]
    fn a_reconnect_backoff_without_a_maximum_is_constant() {
        let given = BTreeMap::from([("reconnect.backoff.ms".to_owned(), "200".to_owned())]);
        assert_eq!(ProducerConfig::from_map(&given).unwrap().reconnect().max, Duration::from_millis(200));
        assert_eq!(ProducerConfig::default().reconnect().max, Duration::from_secs(1));
    }
}
