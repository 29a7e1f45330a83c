//! How often and how large the results of a run are over all seeds.

use std::collections::BTreeMap;

use super::effects::describe_range;
use super::style::Tone;
use super::verdict::word;
use crate::model::{EffectLevel, MAX_SEEDS, Report, ResultKind, RunEffect, Seed, SeedResult, rank};

/// Returns the results of the seeds beside that of the report.
pub(super) fn others(report: &Report) -> &[SeedResult] {
    report.other_seeds.as_deref().unwrap_or_default()
}

/// Returns the other seeds that have the same kind of result as the report.
pub(super) fn with_same_result(report: &Report) -> impl Iterator<Item = &SeedResult> {
    let result = ResultKind::of(report);
    others(report).iter().filter(move |other| other.result == result)
}

/// Says how many seeds have the result of the report, if several ran: `on 3 of 10 seeds`.
pub(super) fn frequency(report: &Report) -> Option<String> {
    if others(report).is_empty() {
        return None;
    }
    Some(share(with_same_result(report).count() + 1, report))
}

fn share(count: usize, report: &Report) -> String {
    format!("on {count} of {} seeds", others(report).len() + 1)
}

/// Describes an effect of the report with its range, and with its frequency unless every seed has it.
pub(crate) fn description(effect: &RunEffect, report: &Report) -> String {
    let sizes = sizes(effect, report);
    let text = describe_range(effect, &sizes);
    if sizes.len() > others(report).len() { text } else { format!("{text} {}", share(sizes.len(), report)) }
}

/// Returns the size of an effect of the report on each seed that has it.
pub(super) fn sizes(effect: &RunEffect, report: &Report) -> Vec<u64> {
    let row = report.effects.iter().position(|listed| listed == effect);
    let mut sizes = vec![effect.size];
    for other in others(report) {
        let parts = other.effects.iter().filter(|part| report.row_of(part) == row);
        sizes.extend(parts.map(|part| part.size).reduce(|sum, size| effect.unit.combine(sum, size)));
    }
    sizes
}

/// Returns what the other seeds add to the run shown, the most important first.
pub(crate) fn notes(report: &Report) -> Vec<(Tone, String)> {
    let mut notes = Vec::new();
    for (effect, seeds) in further_effects(report) {
        let tone = if effect.level <= EffectLevel::Warning { Tone::Warning } else { Tone::Plain };
        let frequency = share(seeds.len(), report);
        notes.push((tone, format!("also {frequency}, such as seed {}: {effect}", seeds[0])));
    }
    let serious = notes.iter().filter(|(tone, _)| *tone == Tone::Warning).count();
    if let Some(text) = further_results(report) {
        notes.insert(serious.min(1), (Tone::Plain, text));
    }
    notes.extend(budget_note(report));
    notes
}

/// Says that fewer seeds ran than `run` tries, if that is so.
fn budget_note(report: &Report) -> Option<(Tone, String)> {
    let count = report.other_seeds.as_ref()?.len() as u64 + 1;
    let rest = format!("fitted the budget of events; try others with --seeds {}..{MAX_SEEDS}", count + 1);
    match count {
        1 => Some((Tone::Warning, format!("only one seed {rest}"))),
        ..MAX_SEEDS => Some((Tone::Plain, format!("only {count} seeds {rest}"))),
        _ => None,
    }
}

/// Returns the effects that matter and that only other seeds have, the worst first. Each is the worst of its kind, and
/// comes with the seeds that have that kind, its own first.
fn further_effects(report: &Report) -> Vec<(&RunEffect, Vec<Seed>)> {
    let mut parts = Vec::new();
    for other in others(report) {
        let further = other.effects.iter().filter(|effect| report.row_of(effect).is_none());
        parts.extend(further.map(|effect| (effect, other.seed)));
    }
    parts.sort_by_key(|(effect, _)| rank(effect));
    let mut effects: Vec<(&RunEffect, Vec<Seed>)> = Vec::new();
    for (part, seed) in parts {
        match effects.iter_mut().find(|(listed, _)| listed.is_like(part)) {
            Some((_, seeds)) if seeds.contains(&seed) => {}
            Some((_, seeds)) => seeds.push(seed),
            None => effects.push((part, vec![seed])),
        }
    }
    effects.retain(|(effect, _)| effect.level < EffectLevel::Minor);
    effects
}

/// Counts the seeds whose result differs from that of the report: `other seeds: WARNING on 2, PASS on 5`.
fn further_results(report: &Report) -> Option<String> {
    let mut counts = BTreeMap::<ResultKind, usize>::new();
    for other in others(report) {
        *counts.entry(other.result).or_default() += 1;
    }
    counts.remove(&ResultKind::of(report));
    let mut parts = Vec::new();
    for (result, count) in counts {
        let name = match result {
            ResultKind::ToleratedHarm => "expected or accepted HARM",
            ResultKind::FoundByOtherSeed => "no expected finding",
            other => word(other),
        };
        parts.push(format!("{name} on {count}"));
    }
    if parts.is_empty() { None } else { Some(format!("other seeds: {}", parts.join(", "))) }
}
