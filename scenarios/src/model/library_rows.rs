//! The client libraries that are described by data alone: defaults for Java's configs, and a [`ClientBehaviour`].
//!
//! Defaults are those in each library's source. `sim/interop/run libraries` compares each row with the real library.
//!
//! Limit (simulation): apart from their defaults and parameters, sarama, kafka-go, KafkaJS, franz-go and
//! kafka-python are simulated as the Java client. That includes when they refresh metadata, how they react to
//! error codes, and how soon a member finds a new coordinator.

/// What a producer holds back while a batch waits for its retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryUnit {
    /// The later batches of its partition wait too.
    Partition,
    /// Each send has a timer of its own, and later sends overtake it.
    Send,
}

/// When a member with `enable.auto.commit` commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitPoint {
    /// In the first poll after `auto.commit.interval.ms`.
    NextPoll,
    /// After `auto.commit.interval.ms`, also while the application processes records.
    Timer,
    /// As soon as the application has processed the records of a poll.
    AfterProcessing,
    /// Before a poll returns its record. The poll waits for the commit, and discards the record if it fails
    /// (kafka-go's `Reader.ReadMessage`).
    BeforeProcessing,
}

/// Whether a member sends heartbeats while its application processes records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Heartbeats {
    /// It does, and leaves its group after `max.poll.interval.ms` (KIP-62).
    UntilPollInterval,
    /// It does without a limit. `max.poll.interval.ms` is only the rebalance timeout.
    Always,
    /// It does between two records, and while some broker has no records for it. Otherwise a slow record ends its
    /// session (KafkaJS's `Runner.fetch`).
    BetweenRecords,
}

/// The behaviour of a client library that no config describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientBehaviour {
    /// Whether an attempt that finds no leader, or cannot connect to it, counts towards `retries`. Such a producer does
    /// not end its backoff early for a new leader.
    pub connection_uses_retry: bool,
    /// What waits for the retry of a batch.
    pub retry_unit: RetryUnit,
    /// Whether an idempotent producer gives the sequence number of a failed request to its next request.
    pub reuses_sequences: bool,
    /// Whether a producer with `acks=0` notices that a broker has closed a connection only after a further write.
    pub writes_to_closed_connection: bool,
    /// When offsets are committed automatically.
    pub commit_point: CommitPoint,
    /// Whether a consumer validates its position by leader epoch (KIP-320).
    pub validates_position: bool,
    /// Whether a consumer keeps a position beyond the log end offset, and resets any other to the log start offset.
    pub waits_beyond_log_end: bool,
    /// Whether a group rebalances when the partition count of a known topic changes. If not, a row does not cover
    /// added partitions.
    pub watches_partitions: bool,
    /// Whether a consumer with `read_committed` drops the records of aborted transactions.
    pub drops_aborted: bool,
    /// Whether heartbeats continue during processing.
    pub heartbeats: Heartbeats,
}

impl ClientBehaviour {
    /// The behaviour of the Java client.
    pub const JAVA: ClientBehaviour = ClientBehaviour {
        connection_uses_retry: false,
        retry_unit: RetryUnit::Partition,
        reuses_sequences: false,
        writes_to_closed_connection: false,
        commit_point: CommitPoint::NextPoll,
        validates_position: true,
        waits_beyond_log_end: false,
        watches_partitions: true,
        drops_aborted: true,
        heartbeats: Heartbeats::UntilPollInterval,
    };
}

/// Names and values of configs, under Java's names.
pub type ConfigList = &'static [(&'static str, &'static str)];

/// One client library.
#[derive(Debug)]
pub struct LibraryRow {
    /// The value of `client`.
    pub name: &'static str,
    /// The release that the row describes.
    pub version: &'static str,
    /// The behaviour that no config describes.
    pub behaviour: ClientBehaviour,
    /// The defaults of the producer that differ from Java's.
    pub producer: ConfigList,
    /// The defaults that `enable.idempotence=true` changes.
    pub idempotent_producer: ConfigList,
    /// The defaults of the consumer that differ from Java's.
    pub consumer: ConfigList,
    /// The producer configs that a scenario can set, besides [`COMMON_CONFIGS`]. `name=value` allows one value.
    pub producer_configs: &'static [&'static str],
    /// The consumer configs that a scenario can set, in the same form.
    pub consumer_configs: &'static [&'static str],
    /// Whether the row covers the deletion of a client's topic.
    pub covers_topic_deletion: bool,
}

/// The configs that every row covers.
pub const COMMON_CONFIGS: &[&str] = &[
    "auto.offset.reset=earliest",
    "auto.offset.reset=latest",
    "bootstrap.servers",
    "client.id",
    "enable.auto.commit",
    "fetch.max.wait.ms",
    "fetch.min.bytes",
    "heartbeat.interval.ms",
    "isolation.level",
    "max.poll.interval.ms",
    "session.timeout.ms",
];

const UNLIMITED: &str = "2147483647";
const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";

pub(super) const SARAMA: LibraryRow = LibraryRow {
    name: "sarama",
    version: "1.62.0",
    behaviour: ClientBehaviour {
        connection_uses_retry: true,
        commit_point: CommitPoint::Timer,
        validates_position: false,
        heartbeats: Heartbeats::Always,
        ..ClientBehaviour::JAVA
    },
    producer: &[
        ("acks", "1"),
        ("batch.size", "1048576"),
        ("buffer.memory", "1073741824"),
        ("connections.max.idle.ms", "-1"),
        ("delivery.timeout.ms", UNLIMITED),
        ("enable.idempotence", "false"),
        ("linger.ms", "0"),
        ("metadata.max.age.ms", "600000"),
        ("partitioner", "fnv1a_random"),
        ("reconnect.backoff.max.ms", "50"),
        // `Producer.Timeout`, for which a leader waits for its replicas.
        ("request.timeout.ms", "10000"),
        ("retries", "3"),
        // `Net.ReadTimeout`.
        ("socket.timeout.ms", "30000"),
        ("sticky.partitioning.linger.ms", "0"),
    ],
    idempotent_producer: &[("acks", "all"), (IN_FLIGHT, "1")],
    consumer: &[
        ("auto.commit.interval.ms", "1000"),
        ("connections.max.idle.ms", "-1"),
        ("enable.auto.offset.store", "false"),
        ("max.poll.interval.ms", "60000"),
        ("metadata.max.age.ms", "600000"),
        ("partition.assignment.strategy", "range"),
        ("session.timeout.ms", "10000"),
    ],
    producer_configs: &[
        "acks=1",
        "acks=all",
        "enable.idempotence",
        "linger.ms",
        "metadata.max.age.ms",
        "request.timeout.ms",
        "retries",
        "retry.backoff.ms",
    ],
    consumer_configs: &[
        "auto.commit.interval.ms",
        "metadata.max.age.ms",
        "partition.assignment.strategy=range",
        "partition.assignment.strategy=roundrobin",
        "partition.assignment.strategy=sticky",
    ],
    covers_topic_deletion: true,
};

pub(super) const KAFKA_GO: LibraryRow = LibraryRow {
    name: "kafka-go",
    version: "0.4.51",
    behaviour: ClientBehaviour {
        connection_uses_retry: true,
        writes_to_closed_connection: true,
        commit_point: CommitPoint::BeforeProcessing,
        validates_position: false,
        waits_beyond_log_end: true,
        watches_partitions: false,
        drops_aborted: false,
        heartbeats: Heartbeats::Always,
        ..ClientBehaviour::JAVA
    },
    producer: &[
        ("acks", "0"),
        ("batch.size", "1048576"),
        ("buffer.memory", "1073741824"),
        ("connections.max.idle.ms", "30000"),
        ("delivery.timeout.ms", UNLIMITED),
        ("enable.idempotence", "false"),
        ("linger.ms", "1000"),
        (IN_FLIGHT, "1"),
        ("metadata.max.age.ms", "6000"),
        ("partitioner", "random"),
        ("reconnect.backoff.max.ms", "50"),
        ("request.timeout.ms", "10000"),
        ("retries", "9"),
        ("retry.backoff.max.ms", "1000"),
        ("sticky.partitioning.linger.ms", "0"),
    ],
    idempotent_producer: &[],
    consumer: &[
        ("auto.offset.reset", "earliest"),
        ("fetch.max.wait.ms", "10000"),
        ("max.poll.interval.ms", "30000"),
        ("max.poll.records", "1"),
        ("partition.assignment.strategy", "range,roundrobin"),
        ("session.timeout.ms", "30000"),
    ],
    producer_configs: &[
        "acks",
        "linger.ms",
        "metadata.max.age.ms",
        "request.timeout.ms",
        "retries",
        "retry.backoff.max.ms",
        "retry.backoff.ms",
    ],
    consumer_configs: &["partition.assignment.strategy=range", "partition.assignment.strategy=roundrobin"],
    covers_topic_deletion: true,
};

pub(super) const KAFKAJS: LibraryRow = LibraryRow {
    name: "kafkajs",
    version: "2.2.4",
    behaviour: ClientBehaviour {
        connection_uses_retry: true,
        retry_unit: RetryUnit::Send,
        reuses_sequences: true,
        commit_point: CommitPoint::AfterProcessing,
        validates_position: false,
        heartbeats: Heartbeats::BetweenRecords,
        ..ClientBehaviour::JAVA
    },
    producer: &[
        ("batch.size", "0"),
        ("buffer.memory", "1073741824"),
        ("connections.max.idle.ms", "-1"),
        ("delivery.timeout.ms", UNLIMITED),
        ("enable.idempotence", "false"),
        ("linger.ms", "0"),
        (IN_FLIGHT, "1000000"),
        ("reconnect.backoff.max.ms", "50"),
        ("retries", "5"),
        ("retry.backoff.max.ms", "30000"),
        ("retry.backoff.ms", "300"),
    ],
    idempotent_producer: &[(IN_FLIGHT, "1")],
    consumer: &[
        ("connections.max.idle.ms", "-1"),
        ("fetch.max.wait.ms", "5000"),
        ("isolation.level", "read_committed"),
        ("max.poll.interval.ms", "60000"),
        ("partition.assignment.strategy", "roundrobin"),
        ("session.timeout.ms", "30000"),
    ],
    producer_configs: &[
        "acks=1",
        "acks=all",
        "enable.idempotence",
        "metadata.max.age.ms",
        "request.timeout.ms",
        "retries",
        "retry.backoff.max.ms",
        "retry.backoff.ms",
    ],
    consumer_configs: &["metadata.max.age.ms"],
    covers_topic_deletion: true,
};

pub(super) const FRANZ_GO: LibraryRow = LibraryRow {
    name: "franz-go",
    version: "1.22.5",
    behaviour: ClientBehaviour { heartbeats: Heartbeats::Always, ..ClientBehaviour::JAVA },
    producer: &[
        ("batch.size", "1000012"),
        ("buffer.memory", "1073741824"),
        ("connections.max.idle.ms", "30000"),
        ("delivery.timeout.ms", UNLIMITED),
        ("linger.ms", "10"),
        // `ProduceRequestTimeout`.
        ("request.timeout.ms", "10000"),
        ("retry.backoff.max.ms", "5000"),
        ("retry.backoff.ms", "250"),
    ],
    idempotent_producer: &[],
    consumer: &[
        ("auto.offset.reset", "earliest"),
        ("fetch.max.wait.ms", "5000"),
        ("max.poll.interval.ms", "60000"),
        ("partition.assignment.strategy", "cooperative-sticky"),
        // A fetch may take `RequestTimeoutOverhead` longer than its wait.
        ("request.timeout.ms", "15000"),
    ],
    producer_configs: &["linger.ms", "metadata.max.age.ms", "request.timeout.ms"],
    consumer_configs: &[
        "auto.commit.interval.ms",
        "max.poll.records",
        "metadata.max.age.ms",
        "partition.assignment.strategy",
    ],
    covers_topic_deletion: false,
};

pub(super) const KAFKA_PYTHON: LibraryRow = LibraryRow {
    name: "kafka-python",
    version: "3.0.13",
    behaviour: ClientBehaviour::JAVA,
    producer: &[("linger.ms", "0"), ("reconnect.backoff.max.ms", "30000")],
    idempotent_producer: &[],
    consumer: &[("partition.assignment.strategy", "range,roundrobin"), ("reconnect.backoff.max.ms", "30000")],
    producer_configs: &[
        "acks",
        "batch.size",
        "connections.max.idle.ms",
        "delivery.timeout.ms",
        "enable.idempotence",
        "linger.ms",
        "max.block.ms",
        IN_FLIGHT,
        "max.request.size",
        "metadata.max.age.ms",
        "request.timeout.ms",
        "retries",
    ],
    consumer_configs: &[
        "auto.commit.interval.ms",
        "connections.max.idle.ms",
        "max.poll.records",
        "metadata.max.age.ms",
        "partition.assignment.strategy=range",
        "partition.assignment.strategy=roundrobin",
        "partition.assignment.strategy=sticky",
        "request.timeout.ms",
    ],
    covers_topic_deletion: false,
};

impl LibraryRow {
    /// Returns the configs that a scenario can set for a producer or else a consumer, as `name` or `name=value`.
    pub fn configs(&self, is_producer: bool) -> impl Iterator<Item = &'static str> + use<> {
        let of_role = if is_producer { self.producer_configs } else { self.consumer_configs };
        COMMON_CONFIGS.iter().chain(of_role).copied()
    }

    /// Returns whether a scenario can give this value to a config of a producer, or else of a consumer.
    pub fn covers(&self, is_producer: bool, name: &str, value: &str) -> bool {
        self.configs(is_producer).any(|entry| entry == name || entry.split_once('=') == Some((name, value)))
    }
}
