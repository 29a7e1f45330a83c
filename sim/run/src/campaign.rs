//! Measures how many random seeds it takes to find a failing run.

use broker::collections::sort_by_key;
use checks::{CheckResults, Finding};
use plan::Plan;

use super::RunOutcome;
use super::simulate::{RunOptions, RunSetup, simulate};

/// The result of running consecutive seeds until one violates a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Campaign {
    /// The number of seeds that were run.
    pub seeds: u64,
    /// The number of simulated events, as a measure of effort.
    pub events: u64,
    /// The first check that was violated, or `None` if every seed up to the limit passed.
    pub failed_check: Option<String>,
}

/// Runs the plans in order until a check of level `error` finds a violation, or harm with an unknown cause. A run
/// stops soon after a violation.
pub fn campaign(plans: impl Iterator<Item = Plan>, setup: &RunSetup<'_>) -> Campaign {
    let mut campaign = Campaign { seeds: 0, events: 0, failed_check: None };
    let options = RunOptions { until_violation: true, ..RunOptions::default() };
    for plan in plans {
        let outcome = simulate(&plan, setup, options);
        campaign.seeds += 1;
        campaign.events += outcome.events;
        campaign.failed_check = failed_check(&outcome);
        if campaign.failed_check.is_some() {
            break;
        }
    }
    campaign
}

/// Returns the first violated check of a failing run, or `panic` if a broker broke one of its own invariants.
fn failed_check(outcome: &RunOutcome) -> Option<String> {
    let violated = first_unexplained(&outcome.check_results);
    violated.or_else(|| outcome.stats.panics.first().map(|_| "panic".to_owned()))
}

/// Returns the check with the earliest violation, or else one that has found harm with an unknown
/// cause. On a tie, the check that comes first in the table wins.
fn first_unexplained(check_results: &CheckResults) -> Option<String> {
    let findings = check_results.findings.iter();
    let unexplained = findings.filter(|finding| finding.is_unexplained());
    let event = |finding: &&Finding| finding.violations.first().map_or(u64::MAX, |first| first.event);
    unexplained.min_by_key(event).map(|finding| finding.check.to_owned())
}

/// Returns the median (the upper one for an even count). `None` stands for a search that found no failure,
/// and counts as the largest value. Returns `None` if that is the median or there are no values.
pub fn median<T: Ord + Copy>(efforts: impl IntoIterator<Item = Option<T>>) -> Option<T> {
    let mut efforts: Vec<Option<T>> = efforts.into_iter().collect();
    sort_by_key(&mut efforts, |effort| (effort.is_none(), *effort));
    efforts.get(efforts.len() / 2).copied().flatten()
}

#[cfg(test)]
mod tests {
    use super::median;

    #[test]
    fn the_median_counts_campaigns_without_a_failure_as_longest() {
        assert_eq!(median([Some(3), None, Some(1)]), Some(3));
        assert_eq!(median([Some(3), None, Some(1), None]), None);
        assert_eq!(median([Some(4), Some(2)]), Some(4));
        assert_eq!(median([None, Some(1)]), None);
        assert_eq!(median::<u64>([]), None);
    }
}
