//! The names that the simulator contributes to the language: checks, goals, defects, injection points and
//! configs. They are declared where they are implemented and passed in as one value, so this crate needs no
//! copies.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::catalogue::{Configs, Section};
use crate::diagnostic::Diagnostic;
use crate::model::{ConfigMap, Coordination, Stream};

/// The scenario language. This crate defines its grammar, and the simulator supplies the names in it.
///
/// The entry points are [`Language::parse`], [`Language::load`] and [`Language::schema`].
#[derive(Debug, Default, PartialEq)]
pub struct Language {
    /// The checks that `[checks]` and `[expect]` may name, in report order.
    pub checks: Vec<CheckName>,
    /// The anomalies (such as `lost`) and the causes of anomalies that a scenario may tolerate with
    /// `[expect] accept`.
    pub anomalies: Vec<&'static str>,
    /// The event counters (such as `crashes`) on which a scenario may set a goal with `[expect] reach`.
    pub goals: Vec<&'static str>,
    /// The known bugs that a scenario can enable, sorted by id (such as `R01`).
    pub defects: Vec<DefectName>,
    /// The names and keys of the APIs that `hold` and `drop` may name. All of Kafka's APIs are listed,
    /// implemented or not: a fault on a message that is never sent is unfired rather than invalid.
    pub apis: Vec<(String, i16)>,
    /// The keys of the APIs whose requests `error` may answer.
    pub rejectable_apis: Vec<i16>,
    /// The names and numbers of Kafka's error codes.
    pub errors: Vec<(String, i16)>,
    /// The injection points: the node events on which `on` can trigger a fault, each with a one-line
    /// description.
    pub points: &'static [(&'static str, &'static str)],
    /// The node events, mostly role changes, that random faults may wait for unless `[swarm] points` names
    /// others.
    pub transition_points: &'static [&'static str],
    /// The cluster features (KIP-584), each with its valid initial levels.
    pub features: Vec<(&'static str, RangeInclusive<i16>)>,
    /// Kafka's configs, and which of them have an effect.
    pub configs: Configs,
    /// The broker configs that one kind of cluster lacks: the kind, the name, and what applies instead.
    pub missing_configs: Vec<(Coordination, &'static str, &'static str)>,
    /// The Kafka releases, oldest first.
    pub releases: Vec<KafkaRelease>,
    /// The rules for versions and feature levels.
    pub release_rules: ReleaseRules,
    /// The function that compiles the `sql` of a `[[stream]]`.
    pub sql: SqlReader,
    /// An additional validation of config tables, beyond the type of each value.
    pub config_rule: Option<ConfigRule>,
    /// Whether external clients take part, so that faults and conditions may name topics, groups, transactional
    /// ids and clients that the file does not declare.
    pub has_external_clients: bool,
}

/// A Kafka release that a scenario can name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaRelease {
    /// The major and minor version, such as `3.9`.
    pub name: &'static str,
    /// Whether it can be simulated in ZooKeeper mode.
    pub has_zookeeper_mode: bool,
    /// Whether its KRaft controller honours `unclean.leader.election.enable`.
    pub elects_uncleanly: bool,
    /// The highest level of each feature that it knows.
    pub max_levels: BTreeMap<&'static str, i16>,
    /// The broker and topic configs that were added in later releases.
    pub later_configs: Vec<(Section, &'static str)>,
}

impl KafkaRelease {
    pub(crate) fn max_level(&self, feature: &str) -> i16 {
        self.max_levels.get(feature).copied().unwrap_or(0)
    }

    /// Returns whether a config was added in a later release.
    pub(crate) fn predates(&self, section: Section, name: &str) -> bool {
        let section = if section == Section::Controller { Section::Broker } else { section };
        self.later_configs.contains(&(section, name))
    }
}

/// The simulator's rules for versions and feature levels.
#[derive(Debug, Clone, Copy)]
pub struct ReleaseRules {
    /// Returns the name of a version's release, or else of the nearest one.
    pub find: fn(&str) -> Result<&'static str, &'static str>,
    /// Takes a release, a feature and the levels that a cluster is formatted with, and returns the feature's level.
    pub initial_level: fn(&str, &str, &BTreeMap<String, i16>) -> i16,
    /// Returns the lowest `metadata.version` at which a feature can have a level.
    pub required_metadata_version: fn(&str, i16) -> i16,
}

impl Default for ReleaseRules {
    fn default() -> Self {
        ReleaseRules {
            find: |_| Err("none"),
            initial_level: |_, _, _| 0,
            required_metadata_version: |_, _| 0,
        }
    }
}

impl PartialEq for ReleaseRules {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::fn_addr_eq(self.find, other.find)
    }
}

/// A function that returns why brokers would reject a table of configs whose values all have the right type.
#[derive(Debug, Clone, Copy)]
pub struct ConfigRule(pub fn(Section, &ConfigMap) -> Result<(), RuleError>);

/// The error of a [`ConfigRule`]. Its type is up to the simulator, on which this crate does not depend.
pub type RuleError = Box<dyn std::error::Error>;

impl PartialEq for ConfigRule {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::fn_addr_eq(self.0, other.0)
    }
}

/// The partition count of each topic, by name.
pub type Partitions = BTreeMap<String, u32>;

/// A function that takes a stream application and the existing topics, and returns the topics that the
/// application uses, or errors with spans in its `sql`.
#[derive(Debug)]
pub struct SqlReader(pub fn(&Stream, &Partitions) -> Result<Partitions, Vec<Diagnostic>>);

impl Default for SqlReader {
    fn default() -> Self {
        SqlReader(|_, _| Err(vec![Diagnostic::error("scn::sql", "this language has no SQL")]))
    }
}

impl PartialEq for SqlReader {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::fn_addr_eq(self.0, other.0)
    }
}

/// A check that scenario files can name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckName {
    /// The check's id.
    pub id: &'static str,
    /// The check's configurable limits, each with its name and whether it is a duration (otherwise a count).
    pub bounds: &'static [(&'static str, bool)],
}

/// A known bug that a scenario can enable (`defects = ["R01"]`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DefectName {
    /// The defect's id in the museum of historic Kafka bugs.
    pub id: &'static str,
    /// The canonical name, as used in [`crate::model::Scenario::defects`].
    pub name: &'static str,
}

impl Language {
    /// Returns the check with this id.
    pub fn check(&self, id: &str) -> Option<&CheckName> {
        self.checks.iter().find(|check| check.id == id)
    }

    /// Returns the known bug with this id (such as `R01`) or name.
    pub fn defect(&self, id_or_name: &str) -> Option<&DefectName> {
        self.defects.iter().find(|defect| defect.id == id_or_name || defect.name == id_or_name)
    }

    /// Returns the key of the API with this name.
    pub(crate) fn api_key(&self, name: &str) -> Option<i16> {
        self.apis.iter().find(|(api, _)| api == name).map(|(_, key)| *key)
    }

    /// Returns the valid initial levels of this feature.
    pub(crate) fn feature_levels(&self, name: &str) -> Option<&RangeInclusive<i16>> {
        self.features.iter().find(|(feature, _)| *feature == name).map(|(_, levels)| levels)
    }

    /// Returns what applies instead of a broker config, if this kind of cluster lacks it.
    pub(crate) fn lacks_config(&self, coordination: Coordination, name: &str) -> Option<&'static str> {
        self.missing_configs
            .iter()
            .find(|(kind, config, _)| *kind == coordination && *config == name)
            .map(|row| row.2)
    }

    pub(crate) fn point_names(&self) -> Vec<&'static str> {
        self.points.iter().map(|(name, _)| *name).collect()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::catalogue::{ConfigKind, ConfigSpec, Effect, Section};

    /// A minimal language for tests.
    pub(crate) static SMALL: std::sync::LazyLock<Language> = std::sync::LazyLock::new(|| Language {
        config_rule: None,
        has_external_clients: false,
        checks: vec![CheckName { id: "liveness", bounds: &[("settle_within", true)] }],
        sql: SqlReader::default(),
        anomalies: vec!["lost"],
        goals: vec!["crashes"],
        defects: vec![DefectName { id: "R06", name: "no-maximal-isr" }],
        apis: vec![("Fetch".to_owned(), 1)],
        rejectable_apis: vec![1],
        errors: vec![("CORRUPT_MESSAGE".to_owned(), 2)],
        points: &[("isr.proposed", "a leader asked for another ISR"), ("broker.fenced", "a broker is out")],
        transition_points: &["isr.proposed"],
        features: vec![("group.version", 0..=1)],
        missing_configs: Vec::new(),
        releases: Vec::new(),
        release_rules: ReleaseRules::default(),
        configs: Configs::new([(
            Section::Topic,
            ConfigSpec {
                name: "min.insync.replicas",
                default: "1",
                kind: ConfigKind::Int { min: 1, max: 9 },
                unit: "count",
                doc: "Smallest ISR.",
                effect: Effect::Modelled,
                is_for_controllers: false,
                is_read_only: false,
            },
        )]),
    });

    #[test]
    fn defects_are_found_by_id_and_by_name() {
        assert!(SMALL.defect("R06").is_some());
        assert_eq!(SMALL.defect("R06"), SMALL.defect("no-maximal-isr"));
        assert_eq!(SMALL.defect("R99"), None);
    }
}
