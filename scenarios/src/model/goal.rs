//! What the run is judged by: check levels, the expected verdict, goals, variants.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Compare, Micros, PartitionRef, Span};
use crate::table::table;

/// `[checks]`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ChecksConfig {
    /// Level of checks that are not listed. Default error.
    pub default: Level,
    /// Checks that are listed, by id ([`crate::Language::checks`]).
    pub checks: BTreeMap<String, CheckConfig>,
}

impl ChecksConfig {
    /// The level of this check.
    pub fn level(&self, check: &str) -> Level {
        self.checks.get(check).map_or(self.default, |config| config.level)
    }

    /// A bound of this check, if the file sets it.
    pub fn bound(&self, check: &str, bound: &str) -> Option<Bound> {
        self.checks.get(check)?.bounds.get(bound).copied()
    }
}

/// How one check is judged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckConfig {
    /// Its level. Default error.
    pub level: Level,
    /// Its bounds by name, such as `settle_within` of `liveness`. Default: those of the check.
    pub bounds: BTreeMap<String, Bound>,
    /// Key and value.
    pub span: Span,
}

pub(crate) const LEVELS: &[&str] = &["error", "warn", "off"];

/// What a failed check does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// It makes the verdict a violation.
    #[default]
    Error,
    /// It is reported and does not change the verdict.
    Warn,
    /// It is not evaluated.
    Off,
}

/// A bound of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Bound {
    /// A count.
    Count(u64),
    /// A duration in microseconds.
    Duration(Micros),
}

const VERDICTS: &[&str] = &["pass", "violation", "permitted-loss", "inconclusive"];
const QUANTIFIERS: &[&str] = &["every", "some"];
pub(crate) const UNFIRED: &[&str] = &["inconclusive", "accepted"];

table! {
    /// What must come out.
    EXPECT "[expect]" => struct Expect or Default {
        /// How the run must end.
        verdict: ExpectedVerdict = one_of(VERDICTS) as Word(VERDICTS), "pass", ExpectedVerdict::Pass;
        /// The check that must be violated, or whose loss must be permitted.
        check: Option<String> = check_name() as Text, "none";
        /// Where, as topic/number.
        partition: Option<PartitionRef> = partition() as Text, "any";
        /// How often.
        /// All of them hold.
        count: Vec<Comparison> = comparisons() as Comparisons, ">= 1", Vec::new();
        /// Whether each seed must show it.
        seeds: SeedQuantifier = one_of(QUANTIFIERS) as Word(QUANTIFIERS), "every", SeedQuantifier::Every;
        /// Goals; a run that misses one is inconclusive.
        /// By name: [`crate::Language::goals`].
        reach: BTreeMap<String, Vec<Comparison>> = reach() as Reach, "{}", BTreeMap::new();
        /// Anomalies that may come where the configuration permits them: lost, doubled, reordered, unread, aborted, damaged, failed.
        /// As in [`crate::Language::anomalies`]: a run in which nothing else happens passes.
        accept: BTreeSet<String> = anomalies() as Texts, "[]", BTreeSet::new();
        /// What a fault makes of the run that never did anything: inconclusive, or accepted.
        accepts_unfired "unfired": bool = accepts_unfired() as Word(UNFIRED), "inconclusive", false;
        rule expect_rules();
    }
}

/// What the run is expected to end with. Any other violation than the named one still fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExpectedVerdict {
    /// Every check holds.
    #[default]
    Pass,
    /// The named check is violated.
    Violation,
    /// The named check finds a loss that the configuration permits.
    PermittedLoss,
    /// The run cannot be judged.
    Inconclusive,
}

/// How many seeds must behave as expected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SeedQuantifier {
    /// Each of them.
    #[default]
    Every,
    /// At least one of those that ran.
    Some,
}

/// `">= 5"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// The operator.
    pub op: Compare,
    /// What is compared with.
    pub value: u64,
}

impl Comparison {
    /// Whether `got op value` holds.
    pub fn holds(&self, got: u64) -> bool {
        self.op.holds(&got, &self.value)
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.op.symbol(), self.value)
    }
}

table! {
    /// The same file with some values replaced.
    VARIANT "[[variant]]" => struct Variant {
        /// Unique name.
        name: String = name() as Text;
        /// Dotted path to new value, as for --set.
        set: BTreeMap<String, serde_json::Value> = new_values() as Map, "{}", BTreeMap::new();
        /// What must come out then.
        /// It replaces the whole expectation of the file.
        expect: Option<Expect> = expectation() as Table(&EXPECT.spec), "that of the file";
        ..span
    }
}

table! {
    /// What `kafkasim sweep` compares.
    SWEEP "[sweep]" => struct Sweep or Default {
        /// How many seeds.
        seeds: Option<u32> = small_int(1, u32::MAX) as Int, "the command decides";
        /// Dotted path, as for --set, or `variant`, to the list of its values: each combination is run.
        /// In file order, values as `--set` takes them.
        matrix: Vec<(String, Vec<String>)> = matrix() as Map, "{}", Vec::new();
    }
}
