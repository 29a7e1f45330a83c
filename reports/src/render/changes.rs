//! The table of advised changes, and the result of further seeds.

use super::style::counted;
use crate::model::{
    AdvisedChange, ChangeStatus, EffectLevel, EffectUnit, OtherSeeds, Reduction, Report, RunEffect, Seed,
};

/// Describes what is known about a change: `no reads 185s -> 30s`.
pub(crate) fn result(change: &AdvisedChange, report: &Report) -> String {
    let mut text = match (change.status, change.reductions.first()) {
        (_, Some(rest)) if let Some(effect) = report.effects.get(rest.effect) => {
            let (mut effect, mut rest) = (effect.clone(), rest.clone());
            // Counts of one kind are added up, as in the verdict line.
            for other in &change.reductions[1..] {
                if let Some(own) = report.effects.get(other.effect)
                    && (own.kind, own.unit) == (effect.kind, effect.unit)
                    && own.unit != EffectUnit::Microseconds
                {
                    effect.size += own.size;
                    rest.size += other.size;
                }
            }
            reduction(&effect, &rest)
        }
        (ChangeStatus::Inconclusive, _) => "rerun inconclusive".to_owned(),
        (ChangeStatus::Ineffective, _) => "did not help".to_owned(),
        (ChangeStatus::Invalid, _) => "not valid here".to_owned(),
        _ => "untested".to_owned(),
    };
    if let Some(worst) = change.new_effects.first() {
        text += &format!(", but {worst}");
    }
    text
}

fn reduction(effect: &RunEffect, rest: &Reduction) -> String {
    let (label, unit) = (effect.kind.label(), effect.unit);
    match unit {
        _ if (1..effect.partitions).contains(&rest.partitions) && rest.size > effect.size / 5 * 4 => {
            format!("stalled partitions {} -> {}", effect.partitions, rest.partitions)
        }
        EffectUnit::Microseconds if rest.size == 0 => format!("{label} {} -> none", unit.format(effect.size)),
        EffectUnit::Microseconds => {
            format!("{label} {} -> {}", unit.format(effect.size), unit.format(rest.size))
        }
        _ => format!("{label} {} -> {}", effect.size, rest.size),
    }
}

/// Returns the changes for the summary: the first one for each effect, and then the other remedies.
pub(crate) fn best(report: &Report) -> Vec<&AdvisedChange> {
    let (mut first, mut others, mut covered) = (Vec::new(), Vec::new(), Vec::new());
    for change in report.changes.iter().filter(|change| change.status <= ChangeStatus::Inconclusive) {
        let mut effects = change.effects.clone();
        if change.status == ChangeStatus::Remedy {
            effects = change.reductions.iter().map(|rest| rest.effect).collect();
        }
        if effects.first().is_some_and(|worst| !covered.contains(worst)) {
            first.push(change);
            covered.extend(effects);
        } else if change.status == ChangeStatus::Remedy && !change.has_new_anomaly() {
            others.push(change);
        }
    }
    // What was rerun comes first, unless it is for an effect that is neither serious nor the worst.
    let level = |change: &AdvisedChange| Some(report.effects.get(*change.effects.first()?)?.level);
    let serious = first.first().and_then(|change| level(change)).max(Some(EffectLevel::Warning));
    first.sort_by_key(|change| (level(change) > serious, change.status));
    [first, others].concat()
}

/// Describes the results of further seeds.
pub(crate) fn other_seeds(others: &OtherSeeds) -> String {
    let share = |seeds: &[Seed]| {
        let example = seeds.first().map(|seed| format!(", such as seed {seed}")).unwrap_or_default();
        format!("on {} of {} seeds{example}", seeds.len(), others.seeds)
    };
    let mut findings = Vec::new();
    if !others.violating_seeds.is_empty() {
        findings.push(format!("FAIL {}", share(&others.violating_seeds)));
    }
    if let Some(effect) = &others.effect {
        let reason = effect.reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
        findings.push(format!("records {} {}{reason}", effect.kind.label(), share(&others.affected_seeds)));
    }
    if others.is_worse() {
        return format!("this seed was lucky: {}", findings.join("; "));
    }
    if !others.inconclusive_seeds.is_empty() {
        return format!("INCONCLUSIVE {}; the others have no new anomaly", share(&others.inconclusive_seeds));
    }
    format!("no new anomaly on {}", counted(u64::from(others.seeds).saturating_sub(1), "other seed"))
}
