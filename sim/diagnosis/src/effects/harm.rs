//! Converts the harm of a run to parts of effects. The ledger has already settled which records are lost.

use reports::model::{
    Anomaly, CauseKind, Check, CheckLevel, EffectKind, EffectSubject, EffectUnit, HarmSubject, Report,
    ReportedAnomaly, RunEffect,
};
use reports::render::counted;

use super::sources::{Part, part};

const LOST: EffectKind = EffectKind::Anomaly(Anomaly::Lost);

/// Returns a part for each entry of `anomalies`, and one for each topic that has lost further records. Their loss has
/// violated an invariant, or its check is off.
pub(super) fn all(report: &Report) -> Vec<RunEffect> {
    let mut parts: Vec<RunEffect> = report.anomalies.iter().map(|harm| of_harm(harm, report)).collect();
    let Some(ledger) = report.ledger.as_ref().filter(|_| report.clients.external.clients.is_empty()) else {
        return parts;
    };
    let is_off = |check: &Check| check.name == "acked-writes-durable" && check.level == CheckLevel::Info;
    let reason = if report.checks.iter().any(is_off) {
        "reason unknown, because acked-writes-durable is off"
    } else {
        "no behaviour of Kafka explains it"
    };
    for (topic, lost) in &ledger.lost_by_topic {
        let all = part(&EffectSubject::Topic(topic.clone()), LOST, *lost, EffectUnit::Records);
        let with_cause: u64 =
            parts.iter().filter(|part| part.measures_same(&all)).map(|part| part.size).sum();
        if with_cause < *lost {
            parts.push(RunEffect { size: lost - with_cause, ..all }.because(reason.to_owned()));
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
        MetadataLog => Some(match report.ledger.as_ref().map_or(0, |ledger| ledger.lost) {
            0 => "the cluster lost its metadata".to_owned(),
            lost => format!("the cluster lost its metadata, and {}", counted(lost, "acknowledged record")),
        }),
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
