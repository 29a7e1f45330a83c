//! The changes that a report advises, and the results of reruns.

use serde::{Deserialize, Serialize};

use super::{EffectKind, RunEffect, Seed};

/// A change that may reduce effects of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AdvisedChange {
    /// The change with the keys to write, e.g. `topic logs: replication_factor=3`.
    pub description: String,
    /// Whether it was rerun, and with which result.
    pub status: ChangeStatus,
    /// The indexes in `effects` of those that it is meant to reduce.
    pub effects: Vec<usize>,
    /// Those of them that were clearly smaller in the rerun.
    pub reductions: Vec<Reduction>,
    /// The effects that were new or clearly larger in the rerun, the worst first.
    pub new_effects: Vec<RunEffect>,
}

impl AdvisedChange {
    /// Returns whether the rerun had a new anomaly, or a new effect that never ended.
    pub fn has_new_anomaly(&self) -> bool {
        self.new_effects
            .iter()
            .any(|effect| effect.is_permanent || matches!(effect.kind, EffectKind::Anomaly(_)))
    }
}

/// What is known about a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ChangeStatus {
    /// A rerun with the same seed and faults has reduced an effect that the change is for.
    Remedy,
    /// It was not rerun.
    Untested,
    /// It cannot be rerun, because it changes the application, the hardware or a procedure.
    Manual,
    /// The rerun proves nothing: it failed, did not settle or lacked a fault.
    Inconclusive,
    /// The rerun has reduced a lesser effect, and has lost records instead.
    Harmful,
    /// The rerun has reduced none of its effects.
    Ineffective,
    /// Kafka or the simulator refuses the changed scenario.
    Invalid,
}

/// What remains of an effect in a rerun.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Reduction {
    /// The index of the effect in `effects`.
    pub effect: usize,
    /// Its size in the rerun, in its own unit; 0 if it is gone.
    pub size: u64,
    /// The number of partitions that it has affected in the rerun.
    pub partitions: u32,
}

/// The results of the seeds that were tried after a run had passed its faults.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct OtherSeeds {
    /// The number of seeds that ran, that of the report included.
    pub seeds: u32,
    /// The worst anomaly that the reported run lacks, by its kind and cause; null if there was none.
    pub effect: Option<RunEffect>,
    /// The seeds with an anomaly of that kind and cause.
    pub affected_seeds: Vec<Seed>,
    /// The seeds that violated a check or a limit.
    pub violating_seeds: Vec<Seed>,
    /// The seeds that gave no verdict.
    pub inconclusive_seeds: Vec<Seed>,
}

impl OtherSeeds {
    /// Returns whether another seed had a violation or a new anomaly.
    pub fn is_worse(&self) -> bool {
        self.effect.is_some() || !self.violating_seeds.is_empty()
    }
}

/// The first entry of `changes` for an anomaly or an outage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Advice {
    /// The change with which a rerun did not have it; null if there was no such rerun.
    #[serde(default)]
    pub prevented_by: Option<String>,
    /// The worst new effect of that rerun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trade_off: Option<String>,
    /// A change that was not rerun, or that has only reduced it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suggestion: Option<String>,
    /// Whether it is the direct effect of a request, so that no setting prevents it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unavoidable: bool,
}
