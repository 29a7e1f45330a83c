//! Tests the remedies that a run prints: applies each one to the scenario, and runs it again.

mod apply;

use reports::model::{CauseKind, EndReason, OutageCause, Verdict};
use scenarios::Parsed;

use crate::checks::{Change, OutageRemedy, PermittedLoss, Remedy};
use crate::run::{Outcome, RunOptions, RunSetup, simulate};

/// The shortest outage that is printed with its remedy, in microseconds.
const MIN_OUTAGE_US: u64 = 1_000_000;

/// The result of running a scenario again with one remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemedyTest {
    /// The remedy, as it is printed.
    pub remedy: String,
    /// Why the remedy failed, or `None` if it prevented everything that it was printed for.
    pub failure: Option<String>,
}

/// Tests every remedy of `outcome`, which must be a run of `parsed`.
pub fn test_all(parsed: &Parsed, outcome: &Outcome) -> Vec<RemedyTest> {
    let test = |remedy: &Remedy| {
        let failure = match apply::changed_plan(parsed, &outcome.plan, remedy.changes()) {
            Ok(plan) => {
                let rerun = simulate(&plan, &RunSetup::kafka(), RunOptions::default());
                recurrence(remedy, outcome, &rerun).or_else(|| new_failure(outcome, &rerun))
            }
            Err(error) => Some(format!("expected a valid scenario, got: {error}")),
        };
        RemedyTest { remedy: remedy.prevented_by().unwrap_or_default(), failure }
    };
    claimed(outcome).into_iter().map(test).collect()
}

/// Returns the distinct remedies that are claimed to prevent an anomaly or an outage of a run.
pub fn claimed(outcome: &Outcome) -> Vec<&Remedy> {
    let of_losses = outcome.losses().into_iter().map(|(_, loss)| &loss.remedy);
    let mut remedies = Vec::new();
    for remedy in of_losses.chain(outages(outcome).map(|outage| &outage.remedy)) {
        if !remedy.changes().is_empty() && !remedies.contains(&remedy) {
            remedies.push(remedy);
        }
    }
    remedies
}

fn outages(outcome: &Outcome) -> impl Iterator<Item = &OutageRemedy> {
    outcome.check_results.outages.iter().filter(|outage| has_outage(outcome, &outage.topic, outage.cause))
}

fn has_outage(outcome: &Outcome, topic: &str, cause: OutageCause) -> bool {
    let partitions = outcome.check_results.measurements.availability.iter();
    partitions
        .filter(|(partition, _)| partition.rsplit_once('/').is_some_and(|(name, _)| name == topic))
        .flat_map(|(_, availability)| &availability.windows)
        .any(|window| window.cause == Some(cause) && window.to_us - window.from_us >= MIN_OUTAGE_US)
}

/// Describes an anomaly or outage of the rerun that the remedy should have prevented.
fn recurrence(remedy: &Remedy, original: &Outcome, rerun: &Outcome) -> Option<String> {
    let before = original.losses();
    let is_repeated = |new| before.iter().any(|(_, old)| old.remedy == *remedy && has_same_cause(old, new));
    if let Some((_, loss)) = rerun.losses().into_iter().find(|(_, new)| is_repeated(new)) {
        let PermittedLoss { anomaly, partition, records, reason, .. } = loss;
        return Some(format!(
            "expected no {anomaly} records in {}, got {records}: {reason}",
            partition.topic
        ));
    }
    let outage =
        outages(original).find(|one| one.remedy == *remedy && has_outage(rerun, &one.topic, one.cause))?;
    Some(format!("expected no outage of {}, got: {}", outage.topic, outage.cause.label()))
}

/// Describes a rerun that fails or does not settle, unlike the original run. Such a run proves nothing by lacking
/// the anomaly.
fn new_failure(original: &Outcome, rerun: &Outcome) -> Option<String> {
    let is_sound =
        |run: &Outcome| run.conclusion.verdict != Verdict::Violation && run.end_reason == EndReason::Settled;
    (is_sound(original) && !is_sound(rerun)).then(|| {
        format!(
            "expected a run that settles, got {}: {}",
            rerun.conclusion.verdict,
            rerun.conclusion.reasons.join("; ")
        )
    })
}

/// Returns whether an anomaly of the rerun is one that the remedy of `old` is meant to prevent.
fn has_same_cause(old: &PermittedLoss, new: &PermittedLoss) -> bool {
    let is_covered = match old.remedy.changes().first() {
        // More copies must prevent every loss, and a timeout every expiry, whatever the reason.
        Some(Change::MinIsr { .. } | Change::Replicas { .. }) => {
            old.cause.kind() == CauseKind::CommittedSuffixLost
        }
        Some(Change::Clients(name, _)) => new.cause.exceeded_config() == Some(*name),
        _ => false,
    };
    (old.anomaly, old.cause.kind(), &old.partition.topic)
        == (new.anomaly, new.cause.kind(), &new.partition.topic)
        && (is_covered || old.cause.is_similar_to(&new.cause) || old.remedy.changes_same_setting(&new.remedy))
}
