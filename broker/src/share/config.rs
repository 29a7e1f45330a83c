//! The effective settings of a share group: its dynamic group configs, or else those of the broker.

use std::sync::Arc;

use crate::config::BrokerConfig;
use crate::group::{group_config, group_duration_config};
use crate::metadata::{MetadataImage, SHARE_VERSION};
use crate::time::Duration;
use crate::wire::ErrorCode;

/// The level of `share.version` that adds dead-letter topics (KIP-1191).
const DEAD_LETTER_LEVEL: i16 = 2;

fn level(image: &MetadataImage) -> i16 {
    image.features.get(SHARE_VERSION).copied().unwrap_or(0)
}

/// Fails with UNSUPPORTED_VERSION unless the `share.version` feature is enabled.
pub(crate) fn check_enabled(image: &MetadataImage) -> Result<(), ErrorCode> {
    if level(image) > 0 { Ok(()) } else { Err(ErrorCode::UnsupportedVersion) }
}

/// Where a share-partition without a stored start offset begins (`share.auto.offset.reset`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OffsetReset {
    Earliest,
    Latest,
    /// At the first record that is at most this old (KIP-1106).
    ByDuration(Duration),
}

impl OffsetReset {
    /// Parses `earliest`, `latest`, or `by_duration:` with an ISO 8601 duration of days, hours, minutes and seconds.
    pub fn parse(text: &str) -> Option<OffsetReset> {
        match text.trim() {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            other => {
                iso_duration(&other.strip_prefix("by_duration:")?.to_uppercase()).map(OffsetReset::ByDuration)
            }
        }
    }
}

fn iso_duration(text: &str) -> Option<Duration> {
    let parts = text.strip_prefix('P').filter(|rest| !rest.is_empty() && !rest.ends_with('T'))?;
    let (date, time) = parts.split_once('T').unwrap_or((parts, ""));
    let mut seconds = 0.0;
    for (mut rest, units) in
        [(date, &[('D', 86_400.0)][..]), (time, &[('H', 3_600.0), ('M', 60.0), ('S', 1.0)])]
    {
        for (unit, factor) in units {
            if let Some((number, after)) = rest.split_once(*unit) {
                seconds += number.parse::<f64>().ok()? * factor;
                rest = after;
            }
        }
        if !rest.is_empty() {
            return None;
        }
    }
    Duration::try_from_secs_f64(seconds).ok()
}

/// The settings that a partition leader applies to a share group.
#[derive(Debug, Clone)]
pub(crate) struct ShareGroupConfig {
    pub lock_duration: Duration,
    pub delivery_limit: i16,
    /// The most offsets from the start offset to the highest acquired one.
    pub max_record_locks: i64,
    pub offset_reset: OffsetReset,
    pub is_read_committed: bool,
    pub allows_renewal: bool,
    pub dead_letter_topic: Option<Arc<str>>,
    /// Whether a dead letter has the key and value of its record.
    pub copies_dead_letters: bool,
}

impl ShareGroupConfig {
    /// Returns the settings of a group, which need not exist.
    pub fn of(group: &str, broker: &BrokerConfig, image: &MetadataImage) -> ShareGroupConfig {
        let text = |name| group_config(group, name, image).map(str::trim);
        let number = |name, default: i32| text(name).and_then(|value| value.parse().ok()).unwrap_or(default);
        let flag = |name, default| text(name).map_or(default, |value| value.eq_ignore_ascii_case("true"));
        let delivery_limit = number("share.delivery.count.limit", broker.group_share_delivery_limit);
        ShareGroupConfig {
            lock_duration: group_duration_config(group, "share.record.lock.duration.ms", image)
                .unwrap_or(broker.group_share_lock_duration),
            delivery_limit: i16::try_from(delivery_limit).unwrap_or(i16::MAX),
            max_record_locks: number("share.partition.max.record.locks", broker.group_share_max_record_locks)
                .into(),
            offset_reset: text("share.auto.offset.reset")
                .and_then(OffsetReset::parse)
                .unwrap_or(OffsetReset::Latest),
            is_read_committed: text("share.isolation.level") == Some("read_committed"),
            allows_renewal: flag("share.renew.acknowledge.enable", true),
            dead_letter_topic: text("errors.deadletterqueue.topic.name")
                .filter(|name| !name.is_empty() && level(image) >= DEAD_LETTER_LEVEL)
                .map(Arc::from),
            copies_dead_letters: flag("errors.deadletterqueue.copy.record.enable", false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reset_duration_is_in_iso_8601() {
        let parse = |duration: &str| OffsetReset::parse(&format!("by_duration:{duration}"));
        assert_eq!(parse("P1DT2H3M4.5S"), Some(OffsetReset::ByDuration(Duration::from_millis(93_784_500))));
        assert_eq!(parse("pt1h"), Some(OffsetReset::ByDuration(Duration::from_secs(3_600))));
        for invalid in ["", "P", "PT", "1h", "P1H", "PT1S1M", "PT-1S"] {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }
}
