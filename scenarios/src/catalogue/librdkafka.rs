//! The configs of librdkafka and the clients built on it (confluent-kafka, kcat), and their Java equivalents.
//!
//! `librdkafka.tsv` is measured by `sim/interop/run librdkafka`.

use super::{ConfigKind, InvalidValue};
use crate::model::ConfigMap;

/// The names that differ, as (librdkafka's, Java's).
pub const JAVA_NAMES: &[(&str, &str)] = &[
    ("compression.codec", "compression.type"),
    ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
    ("max.in.flight", "max.in.flight.requests.per.connection"),
    ("message.max.bytes", "max.request.size"),
    ("message.send.max.retries", "retries"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("metadata.broker.list", "bootstrap.servers"),
    ("queue.buffering.max.kbytes", "buffer.memory"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    ("topic.metadata.refresh.interval.ms", "metadata.max.age.ms"),
];

/// The simulated producer configs that the Java client does not have.
pub const OWN_PRODUCER_CONFIGS: &[&str] = &[
    "partitioner",
    "queue.buffering.max.messages",
    "socket.keepalive.enable",
    "socket.timeout.ms",
    "sticky.partitioning.linger.ms",
    "topic.metadata.propagation.max.ms",
];

/// The simulated consumer configs that the Java client does not have.
pub const OWN_CONSUMER_CONFIGS: &[&str] = &[
    "enable.auto.offset.store",
    "queued.max.messages.kbytes",
    "queued.min.messages",
    "socket.keepalive.enable",
    "socket.timeout.ms",
];

/// One config of librdkafka.
#[derive(Debug, Clone, Copy)]
pub struct Property {
    /// The name in librdkafka.
    pub name: &'static str,
    /// The minimum and the maximum of a number.
    range: Option<(i64, i64)>,
    /// The default, if there is one.
    pub default: Option<&'static str>,
}

/// Returns every config of librdkafka, except those of TLS and SASL.
pub fn properties() -> impl Iterator<Item = Property> {
    include_str!("librdkafka.tsv").lines().skip(1).filter_map(|line| {
        let mut cells = line.split('\t');
        let name = cells.next()?;
        let range = cells.next()?;
        let default = cells.next()?;
        let range = range.split_once("..").and_then(|(min, max)| min.parse().ok().zip(max.parse().ok()));
        Some(Property { name, range, default: (default != "-").then_some(default) })
    })
}

/// Returns the config with this name.
pub fn find(name: &str) -> Option<Property> {
    properties().find(|property| property.name == name)
}

/// Returns the value of a numeric config in `config`, or else librdkafka's default.
pub(crate) fn number(config: &ConfigMap, name: &str) -> i64 {
    let text = config.get(name).map(String::as_str).or_else(|| find(name)?.default);
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// Returns whether librdkafka has a config of this name. All names of TLS and SASL count.
pub fn is_known(name: &str) -> bool {
    name.starts_with("ssl.") || name.starts_with("sasl.") || find(name).is_some()
}

/// Returns Java's name for a config of librdkafka; `name` itself unless they differ.
pub fn java_name(name: &str) -> &str {
    JAVA_NAMES.iter().find(|(librdkafka, _)| *librdkafka == name).map_or(name, |(_, java)| java)
}

/// Converts a value of librdkafka's config `name` to the words and units of its Java equivalent. Fractions of
/// a millisecond are rounded up.
///
/// # Errors
///
/// Fails if a number is outside librdkafka's range.
pub fn java_value(name: &str, value: &str) -> Result<String, InvalidValue> {
    let range = find(name).and_then(|property| property.range);
    let Some(((min, max), number)) = range.zip(value.parse::<f64>().ok()) else {
        return Ok(match (name, value) {
            ("auto.offset.reset", "smallest" | "beginning") => "earliest".to_owned(),
            ("auto.offset.reset", "largest" | "end") => "latest".to_owned(),
            ("auto.offset.reset", "error") => "none".to_owned(),
            ("security.protocol", _) => value.to_ascii_uppercase(),
            _ => value.to_owned(),
        });
    };
    let text = ConfigKind::Int { min, max }.canonical(&number.ceil().to_string())?;
    Ok(match (java_name(name), text.as_str()) {
        // These values turn the timer off.
        ("delivery.timeout.ms", "0") | ("metadata.max.age.ms", "-1" | "0") => i32::MAX.to_string(),
        ("connections.max.idle.ms", "0") => "-1".to_owned(),
        ("buffer.memory", _) => (number as i64 * 1024).to_string(),
        _ => text,
    })
}

/// Returns help text if `name` is librdkafka's name for a client config.
pub(super) fn help(name: &str) -> Option<String> {
    let java = java_name(find(name)?.name);
    let other = if java == name { String::new() } else { format!(", or use the Java client's `{java}`") };
    Some(format!("that is librdkafka's name: set `client = \"librdkafka\"`{other}"))
}
