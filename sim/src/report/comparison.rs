//! Compares the rerun of a changed scenario with the original run of the same seed.

use std::collections::BTreeSet;

use reports::effects::row_of;
use reports::model::{
    AdvisedChange, Anomaly, ChangeStatus, EffectKind, EffectLevel, EffectUnit, EndReason, ProcessExit,
    Reduction, Report, RerunResult, RunEffect, SeedRerun, Verdict, WITHIN_LIMITS,
};

use crate::remedies::Candidate;

/// The share of an effect that a remedy may leave. A smaller difference can come from the timing of a rerun.
const MAX_REMAINING_PERCENT: u64 = 80;

/// Returns what a candidate has achieved in its rerun.
pub(super) fn compare(candidate: &Candidate, report: &Report, rerun: &Report) -> AdvisedChange {
    let mut result = candidate.untested();
    for &index in &candidate.effects {
        result.reductions.extend(reduction(index, report, rerun));
    }
    // Sends that have expired during an outage are saved by what ends the outage.
    for (index, effect) in report.effects.iter().enumerate() {
        let rest = remainder(index, report, rerun);
        if effect.kind == EffectKind::Anomaly(Anomaly::Failed)
            && rest.size == 0
            && !result.reductions.is_empty()
            && !result.effects.contains(&index)
        {
            result.effects.push(index);
            result.reductions.push(rest);
        }
    }
    result.effects.sort_unstable();
    result.reductions.sort_by_key(|rest| rest.effect);
    result.new_effects =
        rerun.effects.iter().filter(|effect| is_new(effect, report, rerun)).cloned().collect();
    let is_loss = |effect: &RunEffect| effect.kind == EffectKind::Anomaly(Anomaly::Lost);
    result.status = match result.reductions.first() {
        None => ChangeStatus::Ineffective,
        Some(rest) if result.new_effects.iter().any(is_loss) && !is_loss(&report.effects[rest.effect]) => {
            ChangeStatus::Harmful
        }
        Some(_) => ChangeStatus::Remedy,
    };
    result
}

/// Returns what a remedy for `report` has achieved with the seed of `other`. `rerun` is `None` if that did not run.
pub(super) fn compare_other_seed(
    remedy: &AdvisedChange,
    report: &Report,
    other: &Report,
    rerun: Option<&Report>,
) -> SeedRerun {
    let seed = other.seed;
    let Some(rerun) = rerun.filter(|rerun| is_comparable(rerun, other)) else {
        return SeedRerun { seed, result: RerunResult::Inconclusive, reductions: Vec::new(), harm: None };
    };
    let mut reductions = Vec::new();
    for row in remedy.reductions.iter().map(|rest| rest.effect) {
        if let Some(index) = index_of_row(row, report, other)
            && let Some(rest) = reduction(index, other, rerun)
        {
            reductions.push(Reduction { effect: row, ..rest });
        }
    }
    let main_row = remedy.reductions[0].effect;
    let has_effect = index_of_row(main_row, report, other).is_some();
    // The price that the report names for a remedy is no objection on a seed that needs the remedy.
    let is_named = |effect: &RunEffect| remedy.new_effects.iter().any(|named| named.kind == effect.kind);
    let is_serious = |effect: &RunEffect| effect.kind.is_harm() || effect.level <= EffectLevel::Warning;
    let mut new = rerun.effects.iter().filter(|effect| is_serious(effect) && is_new(effect, other, rerun));
    let harm = new.find(|effect| !(has_effect && is_named(effect))).cloned();
    let exceeds_limit = rerun.verdict == Verdict::Violation && other.verdict != Verdict::Violation;
    let result = if harm.is_some() || exceeds_limit {
        RerunResult::Harmed
    } else if !has_effect {
        RerunResult::Unharmed
    } else if reductions.iter().any(|rest| rest.effect == main_row) {
        RerunResult::Helped
    } else {
        RerunResult::NotHelped
    };
    SeedRerun { seed, result, reductions, harm }
}

/// Returns the index in the effects of `other` of the one that belongs to this row of the effects of `report`.
pub(super) fn index_of_row(row: usize, report: &Report, other: &Report) -> Option<usize> {
    other.effects.iter().position(|effect| row_of(effect, report) == Some(row))
}

/// Returns what a rerun has of an effect, if that is clearly less.
fn reduction(index: usize, original: &Report, rerun: &Report) -> Option<Reduction> {
    let effect = &original.effects[index];
    let rest = remainder(index, original, rerun);
    let is_narrower = is_smaller(rest.partitions.into(), effect.partitions.into());
    let is_reduced = is_smaller(rest.size, effect.size) || is_narrower && !is_smaller(effect.size, rest.size);
    is_reduced.then_some(rest)
}

fn is_smaller(size: u64, other: u64) -> bool {
    size < other && size.saturating_mul(100) <= other.saturating_mul(MAX_REMAINING_PERCENT)
}

/// Returns whether a rerun had the scripted faults of the original, and came to a sound end. Otherwise it proves nothing
/// by lacking an effect.
pub(super) fn is_comparable(rerun: &Report, original: &Report) -> bool {
    let fired = BTreeSet::from_iter(rerun.faults.iter().map(|fault| &fault.id));
    let lacks = |id: &String| {
        id != ProcessExit::PROBE
            && !fired.contains(id)
            && rerun.unfired_faults.iter().any(|fault| fault.id == *id)
    };
    rerun.end_reason == EndReason::Settled
        && rerun.panics.is_empty()
        && rerun.violated().all(|check| check.name == WITHIN_LIMITS)
        && (rerun.clients.produced > 0 || original.clients.produced == 0)
        && !original.faults.iter().any(|fault| lacks(&fault.id))
}

/// Returns what a rerun has of an effect, for whatever reason. It leaves out what the original run had beside that effect.
fn remainder(index: usize, original: &Report, rerun: &Report) -> Reduction {
    let effect = &original.effects[index];
    let mut rest = Reduction { effect: index, ..Reduction::default() };
    for own in rerun.effects.iter().filter(|own| own.measures_same(effect)) {
        let beside = original.effects.iter().find(|other| other.is_same(own) && !other.is_same(effect));
        let size = match beside {
            Some(other) if effect.unit != EffectUnit::Microseconds => own.size.saturating_sub(other.size),
            Some(other) if !is_smaller(other.size, effect.size) => continue,
            _ => own.size,
        };
        rest.size = effect.unit.combine(rest.size, size);
        rest.partitions = rest.partitions.max(own.partitions);
    }
    rest
}

/// Returns whether an effect of a rerun matters, and is clearly larger than in the original run.
fn is_new(effect: &RunEffect, original: &Report, rerun: &Report) -> bool {
    let total = |report: &Report| {
        // An outage of writes stands for that of reads too.
        let implies = |other: &RunEffect| {
            (other.kind, effect.kind) == (EffectKind::NoWrites, EffectKind::NoReads)
                && other.subject == effect.subject
        };
        let same = report.effects.iter().filter(|other| other.measures_same(effect) || implies(other));
        same.fold(0, |total, other| effect.unit.combine(total, other.size))
    };
    effect.level < EffectLevel::Minor && is_smaller(total(original), total(rerun))
}
