//! The table of advised changes.

use crate::model::{
    AdvisedChange, ChangeStatus, EffectLevel, EffectSubject, EffectUnit, Reduction, Report, RerunResult,
    RunEffect,
};

/// Returns the title of the column that has these changes.
pub(super) fn title(changes: &[&AdvisedChange]) -> String {
    if changes.iter().any(|change| change.status != ChangeStatus::Remedy) {
        return "change".to_owned();
    }
    let seeds = || changes.iter().map(|change| change.other_seeds.len() + 1);
    match seeds().min() {
        None | Some(1) => "change (each was rerun)".to_owned(),
        Some(fewest) if seeds().all(|count| count == fewest) => {
            format!("change (each was rerun on {fewest} seeds)")
        }
        Some(fewest) => format!("change (each was rerun on {fewest} or more seeds)"),
    }
}

/// Describes what is known about a change: `no reads 185s -> 30s`.
pub(crate) fn result(change: &AdvisedChange, report: &Report) -> String {
    if let Some(text) = objection(change, report) {
        return text;
    }
    let mut text = match (change.status, change.reductions.first()) {
        (_, Some(rest)) if let Some(effect) = report.effects.get(rest.effect) => {
            reduction(change, effect, rest, report)
        }
        (ChangeStatus::Inconclusive, _) => "rerun inconclusive".to_owned(),
        (ChangeStatus::Ineffective, _) => "did not help".to_owned(),
        (ChangeStatus::Invalid, _) => "not valid here".to_owned(),
        _ => "untested".to_owned(),
    };
    if let Some(worst) = change.new_effects.first() {
        // Unlike the reduction, its size is that of one seed.
        if change.other_seeds.is_empty() {
            text += &format!(", but {worst}");
        } else {
            text += &format!(", but on seed {} {worst}", report.run.seed);
        }
    } else if let Some((seed, price)) =
        change.other_seeds.iter().find_map(|rerun| Some((rerun.seed, rerun.harm.as_ref()?)))
    {
        text += &format!(", but on seed {seed} {price}");
    }
    text
}

/// Says why the reruns of other seeds do not confirm a change, if that is so.
fn objection(change: &AdvisedChange, report: &Report) -> Option<String> {
    let worst = change.other_seeds.iter().min_by_key(|rerun| rerun.result)?;
    let count = |result| change.other_seeds.iter().filter(|rerun| rerun.result == result).count();
    match worst.result {
        RerunResult::Harmed => match &worst.harm {
            Some(harm) => Some(format!("harms seed {}: {harm}", worst.seed)),
            None => Some(format!("exceeds a limit on seed {}", worst.seed)),
        },
        RerunResult::NotHelped => {
            let helped = count(RerunResult::Helped) + 1;
            let label = report.effects.get(change.reductions.first()?.effect)?.kind.label();
            Some(format!("{label}: helped on {helped} of {} seeds", helped + count(RerunResult::NotHelped)))
        }
        RerunResult::Inconclusive => Some(format!("inconclusive on seed {}", worst.seed)),
        RerunResult::Unharmed | RerunResult::Helped => None,
    }
}

/// Describes the first reduction of a change. It gives the most that remains on any seed.
fn reduction(change: &AdvisedChange, effect: &RunEffect, first: &Reduction, report: &Report) -> String {
    let unit = effect.unit;
    let is_time = unit == EffectUnit::Microseconds;
    // The counts of different subjects are added up, as in the verdict line.
    let mut rows = vec![first.effect];
    for rest in &change.reductions[1..] {
        let other = &report.effects[rest.effect];
        let is_new_subject = rows.iter().all(|row| !report.effects[*row].subject.overlaps(&other.subject));
        if !is_time && other.is_counted_with(effect) && is_new_subject {
            rows.push(rest.effect);
        }
    }
    let sum = |reductions: &[Reduction]| {
        reductions.iter().filter(|rest| rows.contains(&rest.effect)).map(|rest| rest.size).sum::<u64>()
    };
    let before: u64 =
        change.reductions.iter().filter(|rest| rows.contains(&rest.effect)).map(|rest| rest.before).sum();
    let after = sum(&change.reductions);
    if (1..effect.partitions).contains(&first.partitions) && after > before / 5 * 4 {
        return format!("stalled partitions {} -> {}", effect.partitions, first.partitions);
    }
    let format = |size: u64| match size {
        0 if is_time => "none".to_owned(),
        size if is_time => unit.format(size),
        size => size.to_string(),
    };
    if unit == EffectUnit::Times && effect.subject == EffectSubject::Deployment && after == 0 {
        return format!("prevents: {}", effect.description);
    }
    let largest = change.other_seeds.iter().map(|rerun| sum(&rerun.reductions)).fold(after, u64::max);
    let bound = if format(largest) == format(after) { "" } else { "up to " };
    format!("{} {} -> {bound}{}", effect.kind.label(), format(before), format(largest))
}

/// Returns the changes for the summary: the first one for each effect, and then the other remedies.
pub(crate) fn best(report: &Report) -> Vec<&AdvisedChange> {
    let mut first = Vec::new();
    let mut others = Vec::new();
    let mut covered = Vec::new();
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
