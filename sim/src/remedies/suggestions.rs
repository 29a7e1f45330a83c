//! Tests the settings that a run suggests: each must make the effect that it is printed for clearly smaller.

use std::collections::BTreeMap;

use crate::diagnosis::{Change, Remedy, Symptom};
use crate::run::Outcome;
use crate::workload::group_misconfiguration;

/// The share of an effect that may remain with a suggested setting. Suggestions aim at half or less; the rest
/// allows for the different timing of a rerun.
const MAX_REMAINING_PERCENT: u64 = 80;

/// Returns the measured effects of a run, and its anomalies by topic and cause.
pub(super) fn symptoms(outcome: &Outcome) -> Vec<Symptom> {
    let mut anomalies: BTreeMap<String, Symptom> = BTreeMap::new();
    for (_, loss) in outcome.losses() {
        let cause = loss.cause.outage().map_or(loss.cause.kind().name(), |outage| outage.label());
        let name = format!("the {} records of {} ({cause})", loss.anomaly, loss.partition.topic);
        let all = anomalies.entry(name.clone()).or_insert(Symptom::of_records(name, 0, None));
        all.size += loss.records;
        if let Remedy::Suggestion(suggestion) = outcome.diagnosis.remedy(loss) {
            all.suggestion.get_or_insert(suggestion.clone());
        }
    }
    outcome.diagnosis.symptoms.iter().cloned().chain(anomalies.into_values()).collect()
}

/// Returns each set of suggested settings with its symptoms. Of those with the same name, such as the outages
/// of one topic, the largest counts.
pub(super) fn claimed(outcome: &Outcome) -> BTreeMap<Vec<Change>, Vec<Symptom>> {
    let (all, mut claims) = (symptoms(outcome), BTreeMap::<_, Vec<Symptom>>::new());
    for symptom in &all {
        let Some(suggestion) = symptom.suggestion.as_ref().filter(|one| !one.changes.is_empty()) else {
            continue;
        };
        let size = largest(&symptom.name, &all);
        let known = claims.entry(suggestion.changes.clone()).or_default();
        if known.iter().all(|one| one.name != symptom.name) {
            known.push(Symptom { size, ..symptom.clone() });
        }
    }
    claims
}

fn largest(name: &str, symptoms: &[Symptom]) -> u64 {
    symptoms.iter().filter(|one| one.name == name).map(|one| one.size).max().unwrap_or(0)
}

/// Describes a symptom that is not clearly smaller among those of the rerun.
pub(super) fn persistence(symptom: &Symptom, after: &[Symptom]) -> Option<String> {
    let Symptom { name, size, unit, .. } = symptom;
    let seen = largest(name, after);
    let limit = size.saturating_mul(MAX_REMAINING_PERCENT) / 100;
    (seen > limit)
        .then(|| format!("expected {name} to fall from {size} to at most {limit} {unit}, got {seen}"))
}

/// Describes a config that blocks a client only in the rerun. A group that cannot join has no other reason to
/// wait.
pub(super) fn new_blocking_setting(original: &Outcome, rerun: &Outcome) -> Option<String> {
    let blocking_setting = |run: &Outcome| {
        let mut groups = run.plan.members.iter().map(|member| &member.group);
        groups.find_map(|group| group_misconfiguration(&run.plan, group))
    };
    let new = blocking_setting(rerun).filter(|_| blocking_setting(original).is_none())?;
    Some(format!("expected a run without a config that blocks a group, got: {}", new.reason))
}
