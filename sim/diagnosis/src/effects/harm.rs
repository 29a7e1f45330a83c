//! Converts the harm of a run to parts of effects. The ledger has already settled which records are lost.

use reports::model::{
    Anomaly, CauseKind, EffectKind, EffectSubject, EffectUnit, HarmSubject, Report, ReportedAnomaly,
    RunEffect,
};
use reports::render::counted;

use super::sources::{Part, part};

const LOST: EffectKind = EffectKind::Anomaly(Anomaly::Lost);

/// Returns a part for each entry of `anomalies`, and one for each topic that has lost further records. Their loss has
/// violated an invariant.
pub(super) fn all(report: &Report) -> Vec<RunEffect> {
    let mut parts: Vec<RunEffect> = report.anomalies.iter().map(|harm| of_harm(harm, report)).collect();
    let Some(ledger) = report.ledger.as_ref().filter(|_| report.clients.external.clients.is_empty()) else {
        return parts;
    };
    for (topic, lost) in &ledger.lost_by_topic {
        let all = part(&EffectSubject::Topic(topic.clone()), LOST, *lost, EffectUnit::Records);
        let with_cause: u64 =
            parts.iter().filter(|part| part.measures_same(&all)).map(|part| part.size).sum();
        if with_cause < *lost {
            let reason = "no behaviour of Kafka explains it".to_owned();
            parts.push(RunEffect { size: lost - with_cause, ..all }.because(reason));
        }
    }
    parts
}

fn of_harm(harm: &ReportedAnomaly, report: &Report) -> RunEffect {
    let unit = harm.unit();
    let size = if matches!(unit, EffectUnit::Times | EffectUnit::Partitions) { 1 } else { harm.count };
    let effect = part(&harm.subject.effect_subject(), harm.kind(), size, unit)
        .described(description(harm, report).unwrap_or_default())
        .because(reason(harm));
    RunEffect { cause: harm.cause, wait: harm.outage, ..effect }
}

/// Describes a harm that has no count.
fn description(harm: &ReportedAnomaly, report: &Report) -> Option<String> {
    use HarmSubject::*;
    match harm.subject {
        MetadataLog if harm.anomaly == Anomaly::Failed => Some("no controller was ever elected".to_owned()),
        MetadataLog => {
            let records = counted(report.clients.acked, "acknowledged record");
            Some(format!("the cluster lost its metadata, and {records}"))
        }
        Znodes | Migration => harm.subject.breakdown().map(str::to_owned),
        Host(_) | Quorum | IsrChanges(_) => Some("left unavailable".to_owned()),
        Partition(_) | Topic(_) | Group(_) | Unnamed => {
            (harm.effect == Some(EffectKind::EmptyOutput)).then(|| "no output".to_owned())
        }
    }
}

/// Returns the reason of a harm. For records that the ledger has found, it also says that they exist.
fn reason(harm: &ReportedAnomaly) -> String {
    match (harm.kind(), harm.cause) {
        (EffectKind::Missing, _) => format!("{}; a copy exists at the end", harm.reason),
        (EffectKind::NotMirrored, Some(CauseKind::NotMirrored)) => {
            format!("they are only on the source: {}", harm.reason)
        }
        _ => harm.reason.clone(),
    }
}
