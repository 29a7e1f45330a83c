//! Tests the changes that a report advises, and tries further seeds after a run that may have been lucky.
//!
//! Which reruns happen depends only on the report and their limit, so the number of workers changes no result.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;

use reports::effects::{copy_advice, rank};
use reports::model::{
    AdvisedChange, Anomaly, ChangeStatus, EffectKind, EffectLevel, EffectUnit, EndReason, OtherSeeds,
    ProcessExit, Reduction, Report, RunEffect, Verdict, WITHIN_LIMITS,
};
use scenarios::Parsed;
use scenarios::draft::Draft;

use super::{ScenarioSource, report_with_candidates, without_alerts};
use crate::language::LANGUAGE;
use crate::plan::Plan;
use crate::remedies::{Candidate, Change};
use crate::run::suite::parallel_map;
use crate::run::{RunOptions, RunSetup, simulate_cancellable};
use crate::seed::Seed;

/// The most reruns by default.
const DEFAULT_RUNS: u64 = 20;
/// The simulated events that they may take together by default: about half a CPU-minute.
const DEFAULT_EVENTS: u64 = 6_000_000;
/// The number of further seeds after a run that has passed its faults.
const OTHER_SEEDS: usize = 9;
/// The share of an effect that a remedy may leave. A smaller difference can come from the timing of a rerun.
const MAX_REMAINING_PERCENT: u64 = 80;

/// The further runs after one report.
pub struct Reruns<'a> {
    /// The scenario of the report.
    pub origin: &'a ScenarioSource,
    /// The most runs.
    pub limit: usize,
    /// The number of threads.
    pub workers: usize,
    /// Receives the progress.
    pub on_progress: &'a (dyn Fn(RerunEvent) + Sync),
    /// Ends the runs when it is set. The results are then incomplete.
    pub cancelled: &'a AtomicBool,
}

/// A step in the progress of [`Reruns`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RerunEvent {
    /// This many further runs begin.
    Planned(usize),
    /// A run has ended.
    Finished,
}

impl Reruns<'_> {
    /// Returns the number of reruns for a report without `--reruns`.
    pub fn default_limit(report: &Report) -> usize {
        (DEFAULT_EVENTS / report.fingerprint.events.max(1)).min(DEFAULT_RUNS) as usize
    }

    /// Adds the results of reruns to a report with these candidates. Returns every change that the report then lists.
    pub fn add_to(&self, report: &mut Report, candidates: Vec<Candidate>) -> Vec<Change> {
        let wanted_seeds = if report.has_passed_faults() { OTHER_SEEDS } else { 0 };
        let kept = wanted_seeds.min(self.limit / 3);
        let (used, changes) = self.try_changes(report, candidates, self.limit - kept);
        let seeds = wanted_seeds.min(self.limit - used);
        if seeds > 0 {
            report.other_seeds = Some(self.try_seeds(report, seeds));
        }
        copy_advice(report);
        changes
    }

    /// Tries the next candidate of each effect in rounds, until every effect has a remedy. Returns the number of runs
    /// and all changes.
    fn try_changes(
        &self,
        report: &mut Report,
        mut open: Vec<Candidate>,
        limit: usize,
    ) -> (usize, Vec<Change>) {
        let mut tried: Vec<AdvisedChange> = Vec::new();
        let mut known = Vec::from_iter(open.iter().map(|candidate| candidate.change.clone()));
        loop {
            let round = next_round(&mut open, &tried, report, limit - tried.len());
            if round.is_empty() {
                break;
            }
            for (result, further) in self.in_parallel(round.len(), |index| self.test(&round[index], report)) {
                tried.push(result);
                if let Some(next) =
                    further.filter(|next| !known.iter().any(|change| change.is_same(&next.change)))
                {
                    known.push(next.change.clone());
                    open.push(next);
                }
            }
        }
        let count = tried.len();
        tried.extend(open.iter().map(Candidate::untested));
        // Of equally good remedies, the one that reduces most effects comes first, and then the simplest.
        tried.sort_by_key(|change| {
            change
                .reductions
                .first()
                .map(|_| (std::cmp::Reverse(change.reductions.len()), change.description.len()))
        });
        tried.sort_by_key(|change| match change.reductions.first() {
            Some(rest) => {
                (rest.effect, change.status, change.has_new_anomaly(), rest.size, change.new_effects.len())
            }
            None => (change.effects[0], change.status, false, 0, 0),
        });
        report.changes = tried;
        (count, known)
    }

    /// Reruns one candidate. One cause can hide another, so it also returns the combination with the rerun's own
    /// first candidate for what remains.
    fn test(&self, candidate: &Candidate, report: &Report) -> (AdvisedChange, Option<Candidate>) {
        let with = |status| AdvisedChange { status, ..candidate.untested() };
        let draft = candidate.change.apply(Draft::of(&self.origin.parsed));
        let changed = LANGUAGE.parse("changed.toml", &draft.to_string()).ok();
        let Some((rerun, next)) = changed.and_then(|parsed| self.run(parsed, report.seed.0, report)) else {
            return (with(ChangeStatus::Invalid), None);
        };
        if !is_comparable(&rerun, report) {
            return (with(ChangeStatus::Inconclusive), None);
        }
        let result = compare(candidate, report, &rerun);
        let mut open = candidate.effects.clone();
        open.retain(|index| !is_sufficient(&result, *index, report));
        let is_uncovered = |own: &usize| {
            let own = &rerun.effects[*own];
            open.iter().map(|index| &report.effects[*index]).any(|effect| {
                own.measures_same(effect) && own.reason != effect.reason
                    || result.status == ChangeStatus::Remedy
                        && own.subject == effect.subject
                        && result.new_effects.contains(own)
            })
        };
        let mut for_rest = next.iter().filter(|next| next.effects.iter().any(is_uncovered));
        let further = for_rest.find_map(|next| candidate.change.followed_by(&next.change));
        (result, further.map(|change| Candidate { change, effects: candidate.effects.clone() }))
    }

    /// Runs the scenario with the `count` seeds that follow that of the report.
    fn try_seeds(&self, report: &Report, count: usize) -> OtherSeeds {
        let seed = |index: usize| report.seed.0.wrapping_add(index as u64 + 1);
        let runs = self.in_parallel(count, |index| self.run(self.origin.parsed.clone(), seed(index), report));
        let others: Vec<Report> = runs.into_iter().flatten().map(|(other, _)| other).collect();
        let seeds_with = |is_selected: &dyn Fn(&Report) -> bool| {
            others.iter().filter(|other| is_selected(other)).map(|other| other.seed).collect()
        };
        let new_anomalies = others
            .iter()
            .flat_map(|other| &other.effects)
            .filter(|effect| matches!(effect.kind, EffectKind::Anomaly(_)) && !has_similar(report, effect));
        let worst = new_anomalies.min_by_key(|effect| rank(effect));
        OtherSeeds {
            seeds: others.len() as u32 + 1,
            effect: worst.cloned(),
            affected_seeds: seeds_with(&|other| worst.is_some_and(|worst| has_similar(other, worst))),
            violating_seeds: seeds_with(&|other| other.verdict == Verdict::Violation),
            inconclusive_seeds: seeds_with(&|other| other.verdict == Verdict::Inconclusive),
        }
    }

    /// Runs a scenario for at most a few times the events of the original run.
    fn run(&self, parsed: Parsed, seed: u64, original: &Report) -> Option<(Report, Vec<Candidate>)> {
        let plan = without_alerts(Plan::build(&parsed, Seed(seed)).ok()?);
        let until =
            Some(crate::run::Until::Event(original.fingerprint.events * 5 + DEFAULT_EVENTS / DEFAULT_RUNS));
        let options = RunOptions { until, ..RunOptions::default() };
        let outcome = simulate_cancellable(&plan, &RunSetup::kafka(), options, self.cancelled, &drop)?;
        Some(report_with_candidates(
            &outcome,
            &ScenarioSource { parsed, path: self.origin.path.clone(), until: None },
        ))
    }

    fn in_parallel<T: Send>(&self, count: usize, work: impl Fn(usize) -> T + Sync) -> Vec<T> {
        (self.on_progress)(RerunEvent::Planned(count));
        let counted = |index| {
            let result = work(index);
            (self.on_progress)(RerunEvent::Finished);
            result
        };
        parallel_map(count, self.workers, self.cancelled, counted).into_iter().flatten().collect()
    }
}

/// Returns whether a run has an effect of this kind and with this cause. `[expect] accept` tells no others apart.
fn has_similar(report: &Report, effect: &RunEffect) -> bool {
    report.effects.iter().any(|other| other.kind == effect.kind && other.cause == effect.cause)
}

/// Returns what a candidate has achieved in its rerun.
fn compare(candidate: &Candidate, report: &Report, rerun: &Report) -> AdvisedChange {
    let mut result = candidate.untested();
    for &index in &candidate.effects {
        let (effect, rest) = (&report.effects[index], remainder(index, report, rerun));
        let is_narrower = is_smaller(rest.partitions.into(), effect.partitions.into());
        if is_smaller(rest.size, effect.size) || is_narrower && !is_smaller(effect.size, rest.size) {
            result.reductions.push(rest);
        }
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

/// Removes and returns up to `limit` candidates: the next two for the worst effect without a remedy, and the next one for
/// each of the others.
fn next_round(
    open: &mut Vec<Candidate>,
    tried: &[AdvisedChange],
    report: &Report,
    limit: usize,
) -> Vec<Candidate> {
    let mut round: Vec<Candidate> = Vec::new();
    for effect in 0..report.effects.len() {
        if tried.iter().any(|change| is_sufficient(change, effect, report)) {
            continue;
        }
        let wanted = if round.is_empty() { 2 } else { 1 };
        let is_own =
            |candidate: &Candidate| !candidate.change.is_manual() && candidate.effects.contains(&effect);
        while round.len() < limit
            && round.iter().filter(|own| is_own(own)).count() < wanted
            && let Some(index) = open.iter().position(is_own)
        {
            round.push(open.remove(index));
        }
    }
    round
}

/// Returns whether a change has removed an effect, or halved a wait, without a new anomaly or another effect on its subject.
fn is_sufficient(change: &AdvisedChange, index: usize, report: &Report) -> bool {
    let effect = &report.effects[index];
    let tolerated = if effect.unit == EffectUnit::Microseconds { effect.size / 2 } else { 0 };
    !change.has_new_anomaly()
        && change.new_effects.iter().all(|new| new.subject != effect.subject)
        && change.reductions.iter().any(|rest| rest.effect == index && rest.size <= tolerated)
}

fn is_smaller(size: u64, other: u64) -> bool {
    size < other && size.saturating_mul(100) <= other.saturating_mul(MAX_REMAINING_PERCENT)
}

/// Returns whether a rerun had the scripted faults of the original, and came to a sound end. Otherwise it proves nothing
/// by lacking an effect.
fn is_comparable(rerun: &Report, original: &Report) -> bool {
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
    let (effect, mut rest) = (&original.effects[index], Reduction { effect: index, ..Reduction::default() });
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
