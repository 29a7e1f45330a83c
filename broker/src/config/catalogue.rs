//! The catalogue of all configs that Kafka documents, for reading and altering configs at run time (KIP-226,
//! KIP-339).
//!
//! The typed settings in [`crate::config`] are the ones that affect behaviour. This catalogue also lists the
//! configs that have no effect here, so that they can be set, validated and read back. `documented.tsv` is
//! generated from the released jars by `sim/interop/run kafka --configs`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::{BrokerConfig, ConfigKind, SocketLimits, TopicConfig, is_security_config};
use crate::collections::sort_by_key;

/// Kafka's config types, in the order of their codes, starting at 1 (`DescribeConfigsResponse.ConfigType`).
const TYPES: [&str; 9] = ["boolean", "string", "int", "short", "long", "double", "list", "class", "password"];

/// Kafka's definition of one config (`ConfigDef.ConfigKey`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConfigDef {
    /// The config's scope: `broker`, `topic`, `group`, `client-metrics`, `producer` or `consumer`, or
    /// `throttle` for broker configs that can only be set dynamically (KIP-73).
    pub scope: &'static str,
    /// The config's name in Kafka.
    pub name: &'static str,
    /// The default value as Kafka prints it, or `null` if there is none.
    pub default: &'static str,
    type_name: &'static str,
    /// The valid values: `[1,...,9]`, `[0,...]`, `[compact,delete]`, or empty if unrestricted.
    valid: &'static str,
    update_mode: &'static str,
    synonyms: &'static str,
}

static DOCUMENTED: LazyLock<Vec<ConfigDef>> = LazyLock::new(|| {
    let lines = include_str!("documented.tsv").lines().filter(|line| !line.starts_with('#'));
    let rows = lines.map(|line| {
        let mut cells = line.split('\t');
        let [scope, name, type_name, default, valid, update_mode, synonyms] =
            [(); 7].map(|()| cells.next().unwrap_or(""));
        ConfigDef { scope, name, default, type_name, valid, update_mode, synonyms }
    });
    let mut rows: Vec<_> = rows.collect();
    sort_by_key(&mut rows, |row| (row.scope, row.name));
    rows
});

impl ConfigDef {
    /// Returns all configs of one scope ([`ConfigDef::scope`]), sorted by name.
    pub fn all(scope: &str) -> impl Iterator<Item = &'static ConfigDef> {
        DOCUMENTED.iter().filter(move |row| row.scope == scope)
    }

    /// Returns the definition of the config with this scope and name.
    pub fn find(scope: &str, name: &str) -> Option<&'static ConfigDef> {
        let at = DOCUMENTED.binary_search_by_key(&(scope, name), |row| (row.scope, row.name));
        match at {
            Ok(at) => Some(&DOCUMENTED[at]),
            Err(_) if scope == "broker" => Self::find("throttle", name),
            Err(_) => None,
        }
    }

    /// Returns whether the config is read-only, so that a change needs a broker restart.
    pub fn is_read_only(&self) -> bool {
        self.update_mode == "read-only"
    }

    /// Returns whether the config is a password, whose value is never returned to clients.
    pub fn is_sensitive(&self) -> bool {
        self.type_name == "password"
    }

    /// Returns a description of the config for DescribeConfigs (KIP-569).
    ///
    /// Differs from Kafka: DescribeConfigs documents configs in this project's words, and only those that
    /// have an effect here. Kafka has no text for the replication throttle rates.
    pub fn documentation(&self) -> &'static str {
        let (rows, name): (&[&[super::ConfigRow]], _) = match self.scope {
            "topic" => (&[TopicConfig::ROWS], self.name),
            "group" => (&[BrokerConfig::ROWS], self.synonyms().next().unwrap_or_default()),
            _ => (&[BrokerConfig::ROWS, SocketLimits::ROWS], self.name),
        };
        match rows.iter().copied().flatten().find(|row| row.name == name) {
            Some(row) => row.about.trim(),
            None if is_security_config(name) => {
                "A security config. Only `kafkasim serve --security` sets those."
            }
            None => "Setting this config of Apache Kafka has no effect in kafkasim.",
        }
    }

    /// Returns Kafka's code for the config's type.
    pub fn type_code(&self) -> i8 {
        (1..).zip(TYPES).find(|(_, name)| *name == self.type_name).map_or(0, |(code, _)| code)
    }

    /// Returns the broker configs from which this config takes its value, in order of precedence.
    pub fn synonyms(&self) -> impl Iterator<Item = &'static str> + Clone + use<> {
        let names =
            if self.scope == "broker" && self.synonyms.is_empty() { self.name } else { self.synonyms };
        split_list(names)
    }

    /// Returns the config's type, with the valid range if it is an integer.
    pub fn kind(&self) -> ConfigKind {
        let (min, max) = self.range().unwrap_or_default();
        match self.type_name {
            "boolean" => ConfigKind::Bool,
            "short" | "int" => {
                ConfigKind::Int { min: min.parse().unwrap_or(i32::MIN), max: max.parse().unwrap_or(i32::MAX) }
            }
            "long" => ConfigKind::Long { min: min.parse().unwrap_or(i64::MIN) },
            "double" => ConfigKind::Decimal,
            "list" => ConfigKind::List,
            _ => ConfigKind::Text,
        }
    }

    /// Returns a value in the form in which Kafka prints it after parsing.
    pub fn canonical(&self, value: &str) -> String {
        match self.kind() {
            ConfigKind::Bool => value.trim().to_lowercase(),
            ConfigKind::Decimal if value.parse::<i32>().is_ok() => format!("{value}.0"),
            ConfigKind::List => split_list(value).collect::<Vec<_>>().join(","),
            _ => value.trim().to_owned(),
        }
    }

    /// Returns the valid values without the enclosing brackets.
    ///
    /// Differs from Kafka: segments may be smaller than 1 MiB, so that a short run can have many.
    fn valid(&self) -> Option<&'static str> {
        if self.name.ends_with("segment.bytes") {
            return None;
        }
        self.valid.strip_prefix('[')?.strip_suffix(']')
    }

    fn range(&self) -> Option<(&'static str, &'static str)> {
        self.valid()?.split_once(",...").map(|(min, max)| (min, max.trim_start_matches(',')))
    }

    fn accepts(&self, value: &str) -> bool {
        // For a value like `by_duration:PnDTnHnMn.nS`, only the part before the colon is compared.
        let is_word = |word: &str| {
            let is_match = |valid: &str| valid.split(':').next() == word.split(':').next();
            self.valid().is_none_or(|valid| split_list(valid).any(is_match))
        };
        match self.kind() {
            ConfigKind::Bool => matches!(value, "true" | "false"),
            ConfigKind::Int { min, max } => value.parse().is_ok_and(|n| (min..=max).contains(&n)),
            ConfigKind::Long { min } => value.parse::<i64>().is_ok_and(|n| n >= min),
            ConfigKind::Decimal => {
                let (min, max) = self.range().unwrap_or_default();
                let range = min.parse().unwrap_or(f64::MIN)..=max.parse().unwrap_or(f64::MAX);
                value.parse().is_ok_and(|n| range.contains(&n))
            }
            ConfigKind::List if self.name.ends_with("throttled.replicas") => {
                let is_number = |text: &str| text.parse::<u32>().is_ok();
                let is_replica =
                    |pair: &str| pair.split_once(':').is_some_and(|(a, b)| is_number(a) && is_number(b));
                value == "*" || split_list(value).all(is_replica)
            }
            ConfigKind::List => split_list(value).all(is_word),
            _ => is_word(value),
        }
    }
}

/// Splits a comma-separated list into its trimmed, non-empty items.
pub fn split_list(list: &str) -> impl Iterator<Item = &str> + Clone {
    list.split(',').map(str::trim).filter(|word| !word.is_empty())
}

/// The reason why a broker rejects configs with `INVALID_CONFIG`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidConfig {
    /// A value has the wrong type or is out of range.
    #[error("Invalid value {value} for configuration {name}: expected {expected}")]
    Value { name: String, value: String, expected: String },
    /// The resource type has no config of this name.
    #[error("Unknown {scope} config name: {name}")]
    UnknownName { scope: String, name: String },
    /// The minimum compaction lag, in milliseconds, exceeds the maximum.
    #[error("min.compaction.lag.ms ({min}) is above max.compaction.lag.ms ({max})")]
    CompactionLag { min: i64, max: i64 },
    /// A value that affects the simulation cannot be parsed.
    #[error(transparent)]
    Parse(#[from] super::ConfigError),
}

/// Validates config values for one scope ([`ConfigDef::scope`]). A broker accepts unknown names, since
/// plugins have configs too. Source: `LogConfig.validate`, `DynamicBrokerConfig.validateConfigs`.
///
/// # Errors
///
/// Fails on the first invalid config.
pub fn check_configs(scope: &str, values: &BTreeMap<String, String>) -> Result<(), InvalidConfig> {
    for (name, value) in values {
        let is_modelled = || scope == "topic" && TopicConfig::ROWS.iter().any(|row| row.name == name);
        match ConfigDef::find(scope, name) {
            Some(definition) if !definition.accepts(&definition.canonical(value)) => {
                let valid = format!("{} {}", definition.type_name, definition.valid);
                let name = name.clone();
                let value = value.clone();
                let expected = valid.trim().to_owned();
                return Err(InvalidConfig::Value { name, value, expected });
            }
            None if scope != "broker" && !is_modelled() => {
                return Err(InvalidConfig::UnknownName { scope: scope.to_owned(), name: name.clone() });
            }
            _ => {}
        }
    }
    let number = |name: &str| values.get(name)?.trim().parse::<i64>().ok();
    if let (Some(min), Some(max)) = (number("min.compaction.lag.ms"), number("max.compaction.lag.ms"))
        && min > max
    {
        return Err(InvalidConfig::CompactionLag { min, max });
    }
    let parsed = match scope {
        "topic" => TopicConfig::from_map(values).map(drop),
        "broker" => BrokerConfig::from_map(values).map(drop),
        _ => Ok(()),
    };
    Ok(parsed?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(scope: &str, name: &str, value: &str) -> Result<(), String> {
        check_configs(scope, &BTreeMap::from([(name.into(), value.into())]))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn every_default_is_valid() {
        for config in ["broker", "topic", "group"]
            .into_iter()
            .flat_map(ConfigDef::all)
            .filter(|config| config.default != "null")
        {
            assert_eq!(check(config.scope, config.name, config.default), Ok(()));
        }
    }

    #[test]
    fn values_are_checked_for_their_type_and_range() {
        for (name, good, bad) in [
            ("retention.ms", "-1", "-2"),
            ("flush.ms", "0", "-1"),
            ("preallocate", "TRUE", "maybe"),
            ("cleanup.policy", "compact, delete", "compact,burn"),
            ("compression.type", "lz4", "rar"),
            ("min.cleanable.dirty.ratio", "1", "1.5"),
            ("leader.replication.throttled.replicas", "0:1,1:2", "0"),
        ] {
            assert_eq!(check("topic", name, good), Ok(()));
            assert!(check("topic", name, bad).is_err(), "{name}");
        }
        let unknown = check("topic", "retention.years", "1");
        assert_eq!(unknown, Err("Unknown topic config name: retention.years".into()));
        assert!(check("broker", "log.retention.ms", "soon").is_err());
        assert_eq!(check("broker", "my.plugin.size", "large"), Ok(()));
    }
}
