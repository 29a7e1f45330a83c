//! Describes effects: one alone, several of one kind together, and their range over seeds.

use crate::model::{Anomaly, EffectKind, EffectSubject, EffectUnit, Report, RunEffect, WaitReason};

/// Returns the worst harm of a run, together with the harm of its kind that has other subjects or reasons.
pub fn worst_harm(report: &Report) -> Option<RunEffect> {
    let index = report.effects.iter().position(|effect| effect.kind.is_harm())?;
    Some(total(index, report))
}

/// Returns the effect with this index together with the lesser ones of its kind. For harmed records, the size is that in
/// the report's `figures`. For the time of several subjects, it is the range of all subjects.
pub(crate) fn total(index: usize, report: &Report) -> RunEffect {
    let worst = &report.effects[index];
    let is_count =
        worst.kind.anomaly().is_some() && matches!(worst.unit, EffectUnit::Records | EffectUnit::Partitions);
    if !is_count && worst.smallest.is_none() {
        return worst.clone();
    }
    let mut sum = worst.clone();
    let mut subjects = worst.subject.members().to_vec();
    for other in report.effects[index + 1..].iter().filter(|other| other.is_counted_with(worst)) {
        if other.subject.noun() != worst.subject.noun() {
            continue;
        }
        sum.size = sum.unit.combine(sum.size, other.size);
        sum.smallest = sum.smallest.map(|_| 0);
        sum.wait = sum.wait.filter(|wait| other.wait == Some(*wait));
        sum.cause = sum.cause.filter(|cause| other.cause == Some(*cause));
        sum.occurs_without_faults &= other.occurs_without_faults;
        for member in other.subject.members() {
            if !subjects.contains(member) {
                subjects.push(member.clone());
            }
        }
    }
    sum.size = report.figures.records_of(worst).unwrap_or(sum.size);
    if subjects.len() > 1 {
        sum.subject = EffectSubject::Several(subjects);
    }
    RunEffect { description: describe(&sum), ..sum }
}

/// Describes an effect with its size.
pub fn describe(effect: &RunEffect) -> String {
    describe_size(effect, &[effect.size])
}

/// Describes an effect with the range of its sizes on several seeds. A description in the words of its source stays.
pub(crate) fn describe_range(effect: &RunEffect, sizes: &[u64]) -> String {
    if effect.description != describe(effect) {
        return effect.description.clone();
    }
    describe_size(effect, sizes)
}

fn describe_size(effect: &RunEffect, sizes: &[u64]) -> String {
    let size = effect.unit.format_range(&[sizes, effect.smallest.as_slice()].concat());
    let label = effect.kind.label();
    match (effect.kind, effect.unit) {
        (EffectKind::Anomaly(Anomaly::Unavailable), _) => format!("{size} left {label}"),
        (EffectKind::Behind, _) if effect.is_permanent => format!("fell {size} {label}, growing"),
        (EffectKind::Behind, _) => format!("fell {size} {label}"),
        (_, EffectUnit::Times) => format!("{label} {size}"),
        (_, EffectUnit::Microseconds) if effect.is_permanent => {
            let state = if effect.wait == Some(WaitReason::Throttled) { "ongoing" } else { "stuck" };
            format!("{label} for {size}, {state}")
        }
        (_, EffectUnit::Microseconds) => format!("{label} for {size}"),
        _ => format!("{size} {label}"),
    }
}
