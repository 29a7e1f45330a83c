//! A broker's limits on client connections and requests. The host that owns the sockets enforces them, not
//! this crate.

use std::collections::BTreeMap;

use super::{ConfigError, LONG_OR_NONE, POSITIVE, fail, ms};
use crate::settings;
use crate::time::Duration;

settings! {
    /// The connection and request limits of a broker's client listener.
    SocketLimits {
        /// Maximum size of a request.
        request_max_bytes: u32 = count("socket.request.max.bytes", "104857600", "bytes", POSITIVE),
        /// Maximum number of connections to a broker.
        connections_max: u32 = count("max.connections", "2147483647", "count", POSITIVE),
        /// Maximum number of connections from one client address.
        connections_per_ip_max: u32 = count("max.connections.per.ip", "2147483647", "count", POSITIVE),
        /// Idle time after which a client's connection is closed.
        idle_max: Option<Duration> = ms_or_unlimited("connections.max.idle.ms", "600000", "ms", LONG_OR_NONE),
        /// Maximum memory for requests that have no response yet.
        queued_request_bytes_max: Option<u32> = bytes_or_unlimited("queued.max.request.bytes", "-1", "bytes", LONG_OR_NONE),
    }
}

impl SocketLimits {
    /// Builds the limits from the defaults, overridden by `values`. Source: `KafkaConfig`, KIP-72.
    ///
    /// # Errors
    ///
    /// Fails if a value is invalid.
    pub fn from_map(values: &BTreeMap<String, String>) -> Result<SocketLimits, ConfigError> {
        let limits = Self::over_defaults(values)?;
        let is_too_small = |bytes: u32| bytes < limits.request_max_bytes;
        if limits.queued_request_bytes_max.is_some_and(is_too_small) {
            let value = values.get("queued.max.request.bytes").map_or("", String::as_str);
            return fail("queued.max.request.bytes", value, "-1, or at least socket.request.max.bytes");
        }
        Ok(limits)
    }
}

fn count(name: &str, value: &str) -> Result<u32, ConfigError> {
    match value.trim().parse::<i32>() {
        Ok(n) if n >= 1 => Ok(n as u32),
        _ => fail(name, value, "a whole number from 1 to 2147483647"),
    }
}

/// Parses milliseconds, where -1 means no limit.
///
/// # Errors
///
/// Fails if the value is neither -1 nor a number of milliseconds.
pub fn ms_or_unlimited(name: &str, value: &str) -> Result<Option<Duration>, ConfigError> {
    if value.trim() == "-1" {
        return Ok(None);
    }
    ms(name, value).map(Some)
}

/// Parses a byte limit, where zero or less means no limit.
///
/// Differs from Kafka: a limit of the socket server, such as `queued.max.request.bytes`, also means no limit
/// if it is above 4 GiB.
fn bytes_or_unlimited(name: &str, value: &str) -> Result<Option<u32>, ConfigError> {
    match value.trim().parse::<i64>() {
        Ok(n) if n <= 0 => Ok(None),
        Ok(n) => Ok(u32::try_from(n).ok()),
        Err(_) => fail(name, value, "a number of bytes, -1 for no limit"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_request_must_fit_into_memory_for_requests() {
        let limits = |bytes: &str| {
            SocketLimits::from_map(&BTreeMap::from([(
                "queued.max.request.bytes".to_owned(),
                bytes.to_owned(),
            )]))
        };
        assert_eq!(limits("104857600").unwrap().queued_request_bytes_max, Some(104_857_600));
        assert_eq!(limits("-1").unwrap().queued_request_bytes_max, None);
        assert!(limits("104857599").unwrap_err().to_string().contains("socket.request.max.bytes"));
    }
}
