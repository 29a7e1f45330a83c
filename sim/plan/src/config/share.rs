//! The configs of a share consumer.

use broker::config::{ConfigError, ConfigKind};
use broker::settings;
use scenarios::model::ConfigMap;

use super::{ConsumerConfig, FromConfigMap};

settings! {
    /// The settings that only a share consumer has.
    ShareModes {
        /// Whether a poll accepts the records of the previous one, or the application acknowledges each.
        is_explicit: bool = is_explicit("share.acknowledgement.mode", "implicit", "none", ConfigKind::OneOf(&["implicit", "explicit"])),
        /// Whether max.poll.records is rounded up to the end of a batch, or is exact (KIP-1206).
        is_record_limit: bool = is_record_limit("share.acquire.mode", "batch_optimized", "none", ConfigKind::OneOf(&["batch_optimized", "record_limit"])),
    }
}

/// The typed configs of a member of a share group.
#[derive(Debug, Clone)]
pub struct ShareConsumerConfig {
    /// The settings that every consumer has.
    pub consumer: ConsumerConfig,
    /// How it acquires and acknowledges records.
    pub modes: ShareModes,
}

impl FromConfigMap for ShareConsumerConfig {
    fn from_config_map(values: &ConfigMap) -> Result<Self, ConfigError> {
        Ok(ShareConsumerConfig {
            consumer: ConsumerConfig::from_map(values)?,
            modes: ShareModes::over_defaults(values)?,
        })
    }
}

fn is_explicit(name: &str, value: &str) -> Result<bool, ConfigError> {
    is_second(["implicit", "explicit"], "implicit or explicit", name, value)
}

fn is_record_limit(name: &str, value: &str) -> Result<bool, ConfigError> {
    is_second(["batch_optimized", "record_limit"], "batch_optimized or record_limit", name, value)
}

fn is_second(words: [&str; 2], expected: &'static str, name: &str, value: &str) -> Result<bool, ConfigError> {
    let index = words.iter().position(|word| *word == value);
    index.map(|index| index == 1).ok_or_else(|| ConfigError {
        name: name.into(),
        value: value.into(),
        expected,
    })
}
