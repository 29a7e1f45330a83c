//! Settings of the clients: Kafka's names, defaults and units (Kafka 4.1).
//!
//! The typed fields are what the clients act upon; names that are not acted upon are passed over. Values that contradict
//! each other are resolved or refused as the Java client does it (KAFKA-13598 for idempotence).

use std::collections::BTreeMap;

use broker::config::{ConfigError, ConfigKind, INT, LONG, POSITIVE, flag, ms};
use broker::metadata::{GROUP_VERSION, STREAMS_VERSION};
use broker::settings;
use broker::time::Duration;
use scenarios::catalogue::by_duration;

use super::backoff::Backoff;
use super::group::Assignor;
use crate::history::Acks;

settings! {
    /// Settings of a producer.
    ProducerConfig {
        /// Who must have a record before it is acknowledged.
        acks: Acks = acks("acks", "all", "none", ConfigKind::Acks),
        /// Whether retries may neither duplicate nor reorder.
        enable_idempotence: bool = flag("enable.idempotence", "true", "none", ConfigKind::Bool),
        /// How often a batch is sent again.
        retries: u32 = count("retries", "2147483647", "count", INT),
        /// Unanswered requests to one broker.
        max_in_flight_requests_per_connection: u32 = positive("max.in.flight.requests.per.connection", "5", "count", POSITIVE),
        /// Time in which a record is acknowledged or failed.
        delivery_timeout: Duration = ms("delivery.timeout.ms", "120000", "ms", INT),
        /// How long a request waits for its response.
        request_timeout: Duration = ms("request.timeout.ms", "30000", "ms", INT),
        /// How long a batch waits for more records.
        linger: Duration = ms("linger.ms", "5", "ms", LONG),
        /// Largest batch that is waited for.
        batch_size: u32 = count("batch.size", "16384", "bytes", INT),
        /// Records that may wait to be sent.
        buffer_memory: u64 = bytes("buffer.memory", "33554432", "bytes", LONG),
        /// How long a full buffer or missing metadata blocks the caller.
        max_block: Duration = ms("max.block.ms", "60000", "ms", LONG),
        /// Largest request.
        max_request_size: u32 = count("max.request.size", "1048576", "bytes", INT),
        /// First pause before a request is sent again.
        retry_backoff: Duration = ms("retry.backoff.ms", "100", "ms", LONG),
        /// Longest pause before a request is sent again.
        retry_backoff_max: Duration = ms("retry.backoff.max.ms", "1000", "ms", LONG),
        /// First pause before a broker is connected again.
        reconnect_backoff: Duration = ms("reconnect.backoff.ms", "50", "ms", LONG),
        /// Longest pause before a broker is connected again.
        reconnect_backoff_max: Duration = ms("reconnect.backoff.max.ms", "1000", "ms", LONG),
        /// Age at which metadata is fetched again.
        metadata_max_age: Duration = ms("metadata.max.age.ms", "300000", "ms", LONG),
        /// What a producer does that reaches no broker: forget all metadata, so that the caller is blocked, or nothing.
        rebootstraps: bool = recovery("metadata.recovery.strategy", "rebootstrap", "none", ConfigKind::OneOf(&["none", "rebootstrap"])),
        /// Whether records with a key go to any partition.
        partitioner_ignore_keys: bool = flag("partitioner.ignore.keys", "false", "none", ConfigKind::Bool),
        /// After how long the coordinator aborts a transaction and fences its producer; of a [[transform]].
        transaction_timeout: Duration = ms("transaction.timeout.ms", "60000", "ms", INT),
    }
}

settings! {
    /// Settings of a consumer.
    ConsumerConfig {
        /// Where to begin without an offset, and after an offset out of range.
        auto_offset_reset: OffsetReset = offset_reset("auto.offset.reset", "latest", "none", ConfigKind::OffsetReset),
        /// Whether records of open and aborted transactions are read.
        is_read_committed: bool = isolation("isolation.level", "read_uncommitted", "none", ConfigKind::OneOf(&["read_uncommitted", "read_committed"])),
        /// Where the consumer stands: with a rack-aware replica.selector.class it reads from a replica there.
        client_rack: String = text("client.rack", "", "none", ConfigKind::Text),
        /// How much data a fetch waits for.
        fetch_min_bytes: u32 = count("fetch.min.bytes", "1", "bytes", INT),
        /// How long a fetch waits for data.
        fetch_max_wait: Duration = ms("fetch.max.wait.ms", "500", "ms", INT),
        /// Largest response to a fetch.
        fetch_max_bytes: u32 = count("fetch.max.bytes", "52428800", "bytes", INT),
        /// Data per partition in a fetch.
        max_partition_fetch_bytes: u32 = count("max.partition.fetch.bytes", "1048576", "bytes", INT),
        /// Records that one poll returns.
        max_poll_records: u32 = positive("max.poll.records", "500", "count", POSITIVE),
        /// Whether batches are checked for corruption.
        check_crcs: bool = flag("check.crcs", "true", "none", ConfigKind::Bool),
        /// Whether offsets are committed in the background.
        enable_auto_commit: bool = flag("enable.auto.commit", "true", "none", ConfigKind::Bool),
        /// How often.
        auto_commit_interval: Duration = ms("auto.commit.interval.ms", "5000", "ms", INT),
        /// How long a silent member stays in its group.
        session_timeout: Duration = ms("session.timeout.ms", "45000", "ms", INT),
        /// How often a member tells the coordinator that it is alive.
        heartbeat_interval: Duration = ms("heartbeat.interval.ms", "3000", "ms", INT),
        /// Longest time between two polls.
        max_poll_interval: Duration = ms("max.poll.interval.ms", "300000", "ms", POSITIVE),
        /// Client-side assignors.
        assignors: Vec<Assignor> = assignors("partition.assignment.strategy", "range,cooperative-sticky", "none", ConfigKind::List),
        /// Who assigns: a member of the group, or its coordinator (KIP-848).
        protocol: GroupProtocol = group_protocol("group.protocol", "classic", "none", ConfigKind::OneOf(&["classic", "consumer"])),
        /// The coordinator's assignor that the member asks for, with group.protocol=consumer.
        remote_assignor: Option<String> = remote_assignor("group.remote.assignor", "null", "none", ConfigKind::Text),
        /// How long a request waits for its response.
        request_timeout: Duration = ms("request.timeout.ms", "30000", "ms", INT),
        /// First pause before a request is sent again.
        retry_backoff: Duration = ms("retry.backoff.ms", "100", "ms", LONG),
        /// Longest pause before a request is sent again.
        retry_backoff_max: Duration = ms("retry.backoff.max.ms", "1000", "ms", LONG),
        /// First pause before a broker is connected again.
        reconnect_backoff: Duration = ms("reconnect.backoff.ms", "50", "ms", LONG),
        /// Longest pause before a broker is connected again.
        reconnect_backoff_max: Duration = ms("reconnect.backoff.max.ms", "1000", "ms", LONG),
        /// Age at which metadata is fetched again.
        metadata_max_age: Duration = ms("metadata.max.age.ms", "300000", "ms", LONG),
    }
}

settings! {
    /// Settings of an admin client.
    AdminConfig {
        /// How long a request waits for its response.
        request_timeout: Duration = ms("request.timeout.ms", "30000", "ms", INT),
        /// First pause before a request is sent again.
        retry_backoff: Duration = ms("retry.backoff.ms", "100", "ms", LONG),
        /// Longest pause before a request is sent again.
        retry_backoff_max: Duration = ms("retry.backoff.max.ms", "1000", "ms", LONG),
        /// First pause before a broker is connected again.
        reconnect_backoff: Duration = ms("reconnect.backoff.ms", "50", "ms", LONG),
        /// Longest pause before a broker is connected again.
        reconnect_backoff_max: Duration = ms("reconnect.backoff.max.ms", "1000", "ms", LONG),
        /// Age at which metadata is fetched again.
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
    /// The application decides: see [`super::Consumer`].
    None,
}

impl ProducerConfig {
    /// Defaults with `values` on top. Idempotence that was not asked for gives way to `acks` or `retries` that rule it out; a
    /// `delivery.timeout.ms` that was not asked for is raised to hold one linger and one request. Errors: a value cannot be
    /// used, two that were asked for exclude each other, or an idempotent producer has more than 5 requests in flight.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let mut config = Self::over_defaults(values)?;
        let is_asked_for = values.contains_key("enable.idempotence");
        let in_flight = config.max_in_flight_requests_per_connection;
        let excluded = [
            (
                in_flight > 5,
                true,
                "max.in.flight.requests.per.connection",
                "at most 5, because enable.idempotence is true",
            ),
            (config.acks != Acks::All, is_asked_for, "acks", "all, because enable.idempotence is true"),
            (config.retries == 0, is_asked_for, "retries", "more than 0, because enable.idempotence is true"),
        ];
        for (is_excluded, is_error, name, expected) in excluded {
            if !config.enable_idempotence || !is_excluded {
                continue;
            }
            if is_error {
                return Err(refuse(name, values.get(name).map_or("", String::as_str), expected));
            }
            config.enable_idempotence = false;
        }
        let one_attempt = config.linger + config.request_timeout;
        if config.delivery_timeout < one_attempt {
            if let Some(given) = values.get("delivery.timeout.ms") {
                return Err(refuse("delivery.timeout.ms", given, "at least linger.ms + request.timeout.ms"));
            }
            config.delivery_timeout = one_attempt;
        }
        Ok(config)
    }

    /// Between attempts.
    pub fn retry(&self) -> Backoff {
        Backoff { initial: self.retry_backoff, max: self.retry_backoff_max }
    }
}

impl ConsumerConfig {
    /// `auto.offset.reset` with its value, if that passes records over where there is no offset.
    pub fn skips(&self) -> Option<String> {
        let name = "auto.offset.reset";
        let skips = matches!(self.auto_offset_reset, OffsetReset::Latest | OffsetReset::ByDuration(_));
        skips.then(|| format!("{name}={}", self.given.get(name).map_or("latest", String::as_str)))
    }

    /// Defaults with `values` on top. Errors: a value cannot be used.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        Self::over_defaults(values)
    }

    /// Between attempts.
    pub fn retry(&self) -> Backoff {
        Backoff { initial: self.retry_backoff, max: self.retry_backoff_max }
    }
}

impl AdminConfig {
    /// Defaults with `values` on top. Errors: a value cannot be used.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        Self::over_defaults(values)
    }

    /// Between attempts.
    pub fn retry(&self) -> Backoff {
        Backoff { initial: self.retry_backoff, max: self.retry_backoff_max }
    }
}

fn refuse(name: &str, value: &str, expected: &'static str) -> ConfigError {
    ConfigError { name: name.into(), value: value.into(), expected }
}

fn number(name: &str, value: &str, min: u64, max: u64, expected: &'static str) -> Result<u64, ConfigError> {
    match value.trim().parse::<u64>() {
        Ok(n) if (min..=max).contains(&n) => Ok(n),
        _ => Err(refuse(name, value, expected)),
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
        _ => Err(refuse(name, value, "all, -1, 0 or 1")),
    }
}

fn offset_reset(name: &str, value: &str) -> Result<OffsetReset, ConfigError> {
    match value.trim() {
        "earliest" => Ok(OffsetReset::Earliest),
        "latest" => Ok(OffsetReset::Latest),
        "none" => Ok(OffsetReset::None),
        other => by_duration(other)
            .map(OffsetReset::ByDuration)
            .ok_or_else(|| refuse(name, value, "earliest, latest, none or by_duration:PT1H")),
    }
}

fn assignors(name: &str, value: &str) -> Result<Vec<Assignor>, ConfigError> {
    let found: Option<Vec<Assignor>> = value.split(',').map(|word| Assignor::find(word.trim())).collect();
    found.ok_or_else(|| {
        refuse(name, value, "range, roundrobin, sticky or cooperative-sticky, or several with commas")
    })
}

/// Who assigns: a member of the group, or its coordinator (KIP-848).
/// `group.protocol`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupProtocol {
    /// A member assigns.
    Classic,
    /// The coordinator assigns partitions (KIP-848).
    Consumer,
    /// The coordinator assigns tasks (KIP-1071): only for stream applications.
    Streams,
}

impl GroupProtocol {
    /// The feature of the cluster without which coordinators do not speak it.
    pub fn feature(self) -> Option<&'static str> {
        match self {
            GroupProtocol::Classic => None,
            GroupProtocol::Consumer => Some(GROUP_VERSION),
            GroupProtocol::Streams => Some(STREAMS_VERSION),
        }
    }
}

impl ConsumerConfig {
    /// Does the coordinator of its group assign?
    pub fn is_assigned_by_broker(&self) -> bool {
        self.protocol != GroupProtocol::Classic
    }
}

pub(super) fn group_protocol(name: &str, value: &str) -> Result<GroupProtocol, ConfigError> {
    match value.trim() {
        "classic" => Ok(GroupProtocol::Classic),
        "consumer" => Ok(GroupProtocol::Consumer),
        "streams" => Ok(GroupProtocol::Streams),
        _ => Err(refuse(name, value, "classic, consumer or streams")),
    }
}

fn remote_assignor(name: &str, value: &str) -> Result<Option<String>, ConfigError> {
    match value.trim() {
        "null" | "" => Ok(None),
        known @ ("uniform" | "range") => Ok(Some(known.to_owned())),
        _ => Err(refuse(name, value, "uniform, range or null")),
    }
}

/// What a client does that knows no broker that can be reached (KIP-899).
fn recovery(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value.trim() {
        "rebootstrap" => Ok(true),
        "none" => Ok(false),
        _ => Err(refuse(name, value, "rebootstrap or none")),
    }
}

fn text(_name: &str, value: &str) -> Result<String, ConfigError> {
    Ok(value.trim().to_string())
}

fn isolation(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value.trim() {
        "read_committed" => Ok(true),
        "read_uncommitted" => Ok(false),
        _ => Err(refuse(name, value, "read_committed or read_uncommitted")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(values: &[(&str, &str)]) -> BTreeMap<String, String> {
        values.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect()
    }

    #[test]
    fn defaults_are_kafkas() {
        let config = ProducerConfig::from_map(&map(&[])).unwrap();
        assert_eq!(config, ProducerConfig::default());
        assert!(config.enable_idempotence && config.acks == Acks::All);
        assert_eq!(ConsumerConfig::default().auto_offset_reset, OffsetReset::Latest);
        assert_eq!(AdminConfig::default().request_timeout, Duration::from_secs(30));
    }

    #[test]
    fn idempotence_gives_way_unless_it_was_asked_for() {
        for (name, value) in [("acks", "1"), ("retries", "0")] {
            assert!(!ProducerConfig::from_map(&map(&[(name, value)])).unwrap().enable_idempotence, "{name}");
            let error =
                ProducerConfig::from_map(&map(&[(name, value), ("enable.idempotence", "true")])).unwrap_err();
            assert_eq!((error.name.as_str(), error.value.as_str()), (name, value));
        }
    }

    #[test]
    fn more_than_five_in_flight_need_a_word_against_idempotence() {
        let in_flight = ("max.in.flight.requests.per.connection", "6");
        for also in [("acks", "all"), ("acks", "1")] {
            assert!(ProducerConfig::from_map(&map(&[in_flight, also])).is_err(), "{also:?}");
        }
        let config = ProducerConfig::from_map(&map(&[in_flight, ("enable.idempotence", "false")])).unwrap();
        assert_eq!(config.max_in_flight_requests_per_connection, 6);
    }

    #[test]
    fn the_delivery_timeout_holds_one_attempt() {
        let raised = ProducerConfig::from_map(&map(&[("request.timeout.ms", "200000")])).unwrap();
        assert_eq!(raised.delivery_timeout, Duration::from_millis(200_005));
        assert!(ProducerConfig::from_map(&map(&[("delivery.timeout.ms", "1000")])).is_err());
    }

    #[test]
    fn a_bad_value_says_what_would_do() {
        let error = ConsumerConfig::from_map(&map(&[("auto.offset.reset", "newest")])).unwrap_err();
        assert_eq!(
            error.to_string(),
            "config auto.offset.reset = \"newest\": earliest, latest, none or by_duration:PT1H"
        );
    }
}
