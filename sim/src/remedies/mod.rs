//! Tests the remedies and the suggested settings that a run prints: applies each one to the scenario, and
//! runs it again.

mod apply;
pub(crate) mod cluster;
mod suggestions;

use reports::model::{CauseKind, EndReason, OutageCause, Verdict};
use scenarios::Parsed;

use crate::checks::PermittedLoss;
use crate::diagnosis::{Change, OutageRemedy, Remedy, Symptom, describe_changes};
use crate::run::{Outcome, RunOptions, RunSetup, simulate};

pub use apply::apply;

/// The shortest outage that is printed with its remedy, in microseconds.
const MIN_OUTAGE_US: u64 = 1_000_000;

/// The result of running a scenario again with one remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemedyTest {
    /// The settings of the remedy or suggestion, as they are printed.
    pub remedy: String,
    /// Why the remedy failed, or `None` if it helped against everything that it was printed for.
    pub failure: Option<String>,
}

/// A set of settings that a run prints, once or for several topics.
#[derive(Debug, Clone)]
pub struct AdvisedSettings {
    /// The settings as they are printed.
    pub text: String,
    /// The changes for every place at which they are printed.
    pub changes: Vec<Change>,
}

/// Tests every remedy of `outcome`, which must be a run of `parsed`.
pub fn test_all(parsed: &Parsed, outcome: &Outcome) -> Vec<RemedyTest> {
    let test =
        |remedy: &Remedy| test(parsed, outcome, remedy.changes(), |rerun| recurrence(remedy, outcome, rerun));
    claimed(outcome).into_iter().map(test).collect()
}

/// Tests every setting that `outcome` suggests, with one rerun for all the effects that it is suggested
/// against.
pub fn test_suggestions(parsed: &Parsed, outcome: &Outcome) -> Vec<RemedyTest> {
    let test = |(changes, symptoms): (&Vec<Change>, &Vec<Symptom>)| {
        test(parsed, outcome, changes, |rerun| {
            let after = suggestions::symptoms(rerun);
            (symptoms.iter().find_map(|symptom| suggestions::persistence(symptom, &after)))
                .or_else(|| suggestions::new_blocking_setting(outcome, rerun))
        })
    };
    suggestions::claimed(outcome).iter().map(test).collect()
}

/// Returns each distinct set of settings that a run prints: first the remedies, then the suggestions.
pub fn advised_settings(outcome: &Outcome) -> Vec<AdvisedSettings> {
    let remedies = claimed(outcome).into_iter().map(|remedy| remedy.changes().to_vec());
    let mut all: Vec<AdvisedSettings> = Vec::new();
    for changes in remedies.chain(suggestions::claimed(outcome).into_keys()) {
        let text = describe_changes(&changes).unwrap_or_default();
        match all.iter_mut().find(|known| known.text == text) {
            Some(known) => known.changes.extend(changes),
            None => all.push(AdvisedSettings { text, changes }),
        }
    }
    all
}

/// Runs the scenario again with these changes. `failure` describes what they have not achieved.
fn test(
    parsed: &Parsed,
    outcome: &Outcome,
    changes: &[Change],
    failure: impl Fn(&Outcome) -> Option<String>,
) -> RemedyTest {
    let failure = match apply(parsed, &outcome.plan, changes) {
        Ok((_, plan)) => {
            let rerun = simulate(&plan, &RunSetup::kafka(), RunOptions::default());
            failure(&rerun).or_else(|| new_failure(outcome, &rerun))
        }
        Err(error) => Some(format!("expected a valid scenario, got: {error}")),
    };
    RemedyTest { remedy: describe_changes(changes).unwrap_or_default(), failure }
}

/// Returns the distinct remedies that are claimed to prevent an anomaly or an outage of a run.
fn claimed(outcome: &Outcome) -> Vec<&Remedy> {
    let of_losses = outcome.losses().into_iter().map(|(_, loss)| outcome.diagnosis.remedy(loss));
    let mut remedies = Vec::new();
    for remedy in of_losses.chain(outages(outcome).map(|outage| &outage.remedy)) {
        if !remedy.changes().is_empty() && !remedies.contains(&remedy) {
            remedies.push(remedy);
        }
    }
    remedies
}

fn outages(outcome: &Outcome) -> impl Iterator<Item = &OutageRemedy> {
    outcome.diagnosis.outages.iter().filter(|outage| has_outage(outcome, &outage.topic, outage.cause))
}

fn has_outage(outcome: &Outcome, topic: &str, cause: OutageCause) -> bool {
    let partitions = outcome.measurements().flat_map(|measured| &measured.availability);
    partitions
        .filter(|(partition, _)| partition.rsplit_once('/').is_some_and(|(name, _)| name == topic))
        .flat_map(|(_, availability)| &availability.windows)
        .any(|window| window.cause == Some(cause) && window.to_us - window.from_us >= MIN_OUTAGE_US)
}

/// Describes an anomaly or outage of the rerun that the remedy should have prevented.
fn recurrence(remedy: &Remedy, original: &Outcome, rerun: &Outcome) -> Option<String> {
    let before = original.losses();
    let is_repeated = |new| {
        before.iter().any(|(_, old)| {
            original.diagnosis.remedy(old) == remedy && has_same_cause(old, remedy, new, rerun)
        })
    };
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
fn has_same_cause(old: &PermittedLoss, remedy: &Remedy, new: &PermittedLoss, rerun: &Outcome) -> bool {
    let is_covered = match remedy.changes().first() {
        // More copies must prevent every loss, and a timeout every expiry, whatever the reason.
        Some(Change::MinIsr { .. } | Change::Replicas { .. }) => {
            old.cause.kind() == CauseKind::CommittedSuffixLost
        }
        Some(Change::Clients(name, _)) => new.cause.exceeded_config() == Some(*name),
        _ => false,
    };
    (old.anomaly, old.cause.kind(), &old.partition.topic)
        == (new.anomaly, new.cause.kind(), &new.partition.topic)
        && (is_covered
            || old.cause.is_similar_to(&new.cause)
            || remedy.changes_same_setting(rerun.diagnosis.remedy(new)))
}
