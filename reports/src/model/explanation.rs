//! Why a run went wrong: `kafkasim.explanation/1`.

use serde::{Deserialize, Serialize};

use super::{Scenario, Seed, Step, Verdict};

/// What `kafkasim explain` found by continuing one run in many ways. A continuation fails if it does the same harm.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Explanation {
    /// Always `kafkasim.explanation/1`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.explanation/1")))]
    pub schema: String,
    /// The scenario.
    pub scenario: Scenario,
    /// The seed.
    pub seed: Seed,
    /// A violation, or something that the configuration permits.
    pub verdict: Verdict,
    /// The check that saw it.
    pub check: String,
    /// What it saw, in one sentence.
    pub summary: String,
    /// At most six events, in order of time; the last one is what the check saw.
    pub lines: Vec<Step>,
    /// What prevents it according to the rule that permits it; not measured.
    pub prevented_by: Option<String>,
    /// Every number of failed continuations here is out of so many.
    pub runs: u32,
    /// Continuations with other randomness and no further fault, in order of the moment from which they go on.
    pub curve: Vec<CurvePoint>,
    /// Where the curve rises most; null if no single event raises it by more than luck.
    pub turn: Option<Turn>,
    /// How many fail with all faults, and other randomness from when clients begin.
    pub failed_as_it_is: u32,
    /// The same with one setting changed. Empty if too few fail as it is to tell a cure from luck.
    pub settings: Vec<WhatIf>,
    /// Each fault left out, in order of time; the run is continued from just before it.
    pub faults: Vec<WhatIf>,
    /// With `--at EVENT` this command shows the cluster at any of these events.
    pub replay: String,
}

/// One moment from which a run was continued.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CurvePoint {
    /// The last event that all have in common.
    pub event: u64,
    /// Its time.
    pub t_us: u64,
    /// How many failed.
    pub failed: u32,
}

/// The event that decided most.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Turn {
    /// The event.
    pub step: Step,
    /// How many failed from the fact before it.
    pub before: u32,
    /// How many failed from just after it.
    pub after: u32,
}

/// One thing changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct WhatIf {
    /// In words: `with min.insync.replicas=2`.
    pub change: String,
    /// Of a setting: each `PATH=VALUE` for `--set`.
    pub set: Vec<String>,
    /// Of a fault: the event at which it first struck.
    pub event: Option<u64>,
    /// How many failed with the change.
    pub failed: u32,
    /// How many failed without it.
    pub failed_otherwise: u32,
    /// The two compared.
    pub effect: Effect,
    /// What else went wrong in some of those that did not fail, a few words each.
    pub instead: Vec<String>,
}

/// What a change does to this scenario. Other faults may still do the harm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// None fails, and that is more than luck.
    Prevents,
    /// Fewer fail, and that is more than luck.
    Rarer,
    /// No fewer fail than luck explains.
    None,
    /// Too few fail without the change to tell, or too many with it prove nothing.
    Unknown,
}

impl Effect {
    /// Of so many `runs` each. More than luck is a difference of 2.5 standard errors (z-test of two proportions): a dozen changes are
    /// tried, and none should look good by chance.
    pub fn of(failed: u32, otherwise: u32, runs: u32) -> Effect {
        let is_fewer = |failed: u32| {
            let (fewer, both, all) = (otherwise.saturating_sub(failed), failed + otherwise, 2 * runs);
            let [fewer, both, all] = [fewer, both, all].map(u128::from);
            fewer > 0 && 4 * fewer * fewer * all >= 25 * both * (all - both)
        };
        match failed {
            _ if !is_fewer(0) => Effect::Unknown,
            0 => Effect::Prevents,
            _ if is_fewer(failed) => Effect::Rarer,
            _ => Effect::None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Effect;

    #[test]
    fn luck_is_no_cure() {
        assert_eq!(Effect::of(0, 6, 20), Effect::Prevents);
        assert_eq!(Effect::of(0, 5, 20), Effect::Unknown);
        assert_eq!(Effect::of(0, 0, 20), Effect::Unknown);
        assert_eq!(Effect::of(10, 20, 20), Effect::Rarer);
        assert_eq!(Effect::of(7, 12, 20), Effect::None);
        assert_eq!(Effect::of(20, 20, 20), Effect::None);
    }
}
