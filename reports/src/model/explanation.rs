//! The causes of a finding: `kafkasim.explanation/2`.

use serde::{Deserialize, Serialize};

use super::{Scenario, Seed, Step, Verdict};

/// The result of `kafkasim explain`, which reruns a run with variations to find the causes of a finding (a
/// violation or a permitted anomaly). A rerun fails if it shows the same finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Explanation {
    /// Always `kafkasim.explanation/2`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.explanation/2")))]
    pub schema: String,
    /// The scenario of the explained run.
    pub scenario: Scenario,
    /// The random seed of the explained run.
    pub seed: Seed,
    /// Whether the finding is a violation or a permitted anomaly.
    pub verdict: Verdict,
    /// The check that reported the finding.
    pub check: String,
    /// A one-sentence summary of the finding.
    pub summary: String,
    /// At most six events that led to the finding, in chronological order. The last is the finding itself.
    pub events: Vec<Step>,
    /// The known remedy for the cause of the anomaly. It is not measured by reruns.
    pub prevented_by: Option<String>,
    /// The number of reruns in each experiment. All failure counts are out of this number.
    pub runs: u32,
    /// How likely the finding was as the run progressed: for several events in order, the number of reruns
    /// that still fail when they continue from there with different randomness and no further faults.
    pub failure_curve: Vec<CurvePoint>,
    /// The event that most increases the number of failing reruns; null if no single event does so
    /// significantly.
    pub critical_event: Option<CriticalEvent>,
    /// The number of reruns that fail with all faults unchanged and different randomness from the start of
    /// the clients.
    pub baseline_failed: u32,
    /// The results of rerunning with one setting changed. Empty if too few unchanged reruns fail to measure
    /// an effect.
    pub settings: Vec<Experiment>,
    /// The results of omitting each fault, in chronological order. These reruns start just before the fault.
    pub faults: Vec<Experiment>,
    /// Whether the reruns were interrupted, so that the curve or some experiments are missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_incomplete: bool,
    /// The replay command. With `--at EVENT` it shows the cluster at any event of the explanation.
    pub replay: String,
}

/// The result of the reruns that follow the original run up to one event and then use different randomness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CurvePoint {
    /// The last event that the reruns share with the original run.
    pub event: u64,
    /// The simulated time at which the reruns leave the original run, in microseconds.
    pub t_us: u64,
    /// The number of reruns that failed.
    pub failed: u32,
}

/// The event that raises the failure rate of reruns the most.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CriticalEvent {
    /// The id, time and description of the event that made the failure likely.
    pub step: Step,
    /// The number of failures among reruns that start just before the event.
    pub before: u32,
    /// The number of failures among reruns that start just after the event.
    pub after: u32,
}

/// The result of rerunning with one setting changed or one fault omitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Experiment {
    /// A description of the change, e.g. `with min.insync.replicas=2`.
    pub change: String,
    /// For a changed setting, the `PATH=VALUE` arguments of `--set`.
    pub set: Vec<String>,
    /// For an omitted fault, the event at which it first fired.
    pub event: Option<u64>,
    /// The number of reruns that failed with the change.
    pub failed: u32,
    /// The number of reruns that failed without the change.
    pub baseline_failed: u32,
    /// The effect of the change, from comparing the two failure counts.
    pub effect: Effect,
    /// Other problems seen in the reruns that did not fail.
    pub other_findings: Vec<String>,
}

/// Whether changing a setting or omitting a fault makes fewer reruns fail. It holds only for the faults of
/// this scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// No rerun fails, and the difference is statistically significant.
    Prevents,
    /// Significantly fewer reruns fail.
    Reduces,
    /// The failure count is not significantly lower.
    None,
    /// Too few reruns fail without the change, or too many with it are inconclusive.
    Unknown,
}

impl Effect {
    /// Compares the failure counts with and without a change, each out of `runs`. A difference is significant
    /// from 2.5 standard errors (two-proportion z-test), so that none of a dozen changes should look
    /// effective by chance.
    pub fn of(failed: u32, baseline: u32, runs: u32) -> Effect {
        let is_fewer = |failed: u32| {
            let (fewer, both, all) = (baseline.saturating_sub(failed), failed + baseline, 2 * runs);
            let [fewer, both, all] = [fewer, both, all].map(u128::from);
            fewer > 0 && 4 * fewer * fewer * all >= 25 * both * (all - both)
        };
        match failed {
            _ if !is_fewer(0) => Effect::Unknown,
            0 => Effect::Prevents,
            _ if is_fewer(failed) => Effect::Reduces,
            _ => Effect::None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Effect;

    #[test]
    fn an_effect_must_be_statistically_significant() {
        assert_eq!(Effect::of(0, 6, 20), Effect::Prevents);
        assert_eq!(Effect::of(0, 5, 20), Effect::Unknown);
        assert_eq!(Effect::of(0, 0, 20), Effect::Unknown);
        assert_eq!(Effect::of(10, 20, 20), Effect::Reduces);
        assert_eq!(Effect::of(7, 12, 20), Effect::None);
        assert_eq!(Effect::of(20, 20, 20), Effect::None);
    }
}
