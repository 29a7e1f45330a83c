//! The names in the language that the simulator defines: what it checks, counts, plants and says about itself. They are
//! declared where they are acted upon, and come here as one value, so that the language has no copies.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::catalogue::{Configs, Section};
use crate::diagnostic::Diagnostic;
use crate::model::{ConfigMap, Stream};

/// The scenario language. Its grammar is this crate's; the names in it are those of the simulator that acts upon them.
///
/// The doors are [`Language::parse`], [`Language::load`] and [`Language::schema`].
#[derive(Debug, Default, PartialEq)]
pub struct Language {
    /// Checks that `[checks]` may list and `[expect]` may name, in the order of reports.
    pub checks: Vec<CheckName>,
    /// Anomalies of `[expect] accept`.
    pub anomalies: Vec<&'static str>,
    /// Goals of `[expect] reach`.
    pub goals: Vec<&'static str>,
    /// Defects that can be planted, in order of museum id.
    pub defects: Vec<DefectName>,
    /// Kafka's APIs by name, with their keys: what `hold` and `drop` may name. All of Kafka's, whether or not the broker answers
    /// them: a message that nobody sends makes its fault unfired, not its file wrong.
    pub apis: Vec<(String, i16)>,
    /// Points: what a node says about itself, at which `on` lets a fault strike; each with one line about it.
    pub points: &'static [(&'static str, &'static str)],
    /// The points that random faults wait for unless `[swarm] points` names others.
    pub turning_points: &'static [&'static str],
    /// Features of a cluster (KIP-584), with the levels with which it can begin.
    pub features: Vec<(&'static str, RangeInclusive<i16>)>,
    /// Kafka's configs, and which of them have an effect.
    pub configs: Configs,
    /// What the `sql` of a `[[stream]]` means.
    pub sql: SqlReader,
    /// What else they must obey.
    pub config_rule: Option<ConfigRule>,
}

/// Says why brokers refuse a table of configs of which each has the right type.
#[derive(Debug, Clone, Copy)]
pub struct ConfigRule(pub fn(Section, &ConfigMap) -> Result<(), String>);

impl PartialEq for ConfigRule {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::fn_addr_eq(self.0, other.0)
    }
}

/// Topics, each with its number of partitions.
pub type Partitions = BTreeMap<String, u32>;

/// Given an application and the topics that exist: those that it uses, or its mistakes, with places in its `sql`.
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

/// A check as files name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckName {
    /// Its id.
    pub id: &'static str,
    /// Bounds: name and whether it is a duration (otherwise a count).
    pub bounds: &'static [(&'static str, bool)],
}

/// A defect that can be planted (`defects = ["R01"]`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DefectName {
    /// Id in the museum of historic Kafka bugs.
    pub id: &'static str,
    /// Canonical name, the one in [`crate::model::Scenario::defects`].
    pub name: &'static str,
}

impl Language {
    /// The check with this id.
    pub fn check(&self, id: &str) -> Option<&CheckName> {
        self.checks.iter().find(|check| check.id == id)
    }

    /// The defect with this museum id or name.
    pub fn defect(&self, id_or_name: &str) -> Option<&DefectName> {
        self.defects.iter().find(|defect| defect.id == id_or_name || defect.name == id_or_name)
    }

    /// The key of the API with this name.
    pub(crate) fn api_key(&self, name: &str) -> Option<i16> {
        self.apis.iter().find(|(known, _)| known == name).map(|(_, key)| *key)
    }

    /// The levels with which a cluster can have this feature from the beginning.
    pub(crate) fn feature_levels(&self, name: &str) -> Option<&RangeInclusive<i16>> {
        self.features.iter().find(|(known, _)| *known == name).map(|(_, levels)| levels)
    }

    pub(crate) fn point_names(&self) -> Vec<&'static str> {
        self.points.iter().map(|(name, _)| *name).collect()
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::catalogue::{ConfigKind, ConfigSpec, Effect, Section};

    /// Few words, enough to read files with.
    pub(crate) static SMALL: std::sync::LazyLock<Language> = std::sync::LazyLock::new(|| Language {
        config_rule: None,
        checks: vec![CheckName { id: "liveness", bounds: &[("settle_within", true)] }],
        sql: SqlReader::default(),
        anomalies: vec!["lost"],
        goals: vec!["crashes"],
        defects: vec![DefectName { id: "R06", name: "no-maximal-isr" }],
        apis: vec![("Fetch".to_owned(), 1)],
        points: &[("isr.proposed", "a leader asked for another ISR"), ("broker.fenced", "a broker is out")],
        turning_points: &["isr.proposed"],
        features: vec![("group.version", 0..=1)],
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
    fn defects_answer_to_both_names() {
        assert!(SMALL.defect("R06").is_some());
        assert_eq!(SMALL.defect("R06"), SMALL.defect("no-maximal-isr"));
        assert_eq!(SMALL.defect("R99"), None);
    }
}
