//! Tests the changes that a report advises: with its own seed, and then with other seeds.
//!
//! Which reruns happen depends only on the reports and the limit, so the number of workers changes no result.

use std::sync::atomic::AtomicBool;

use plan::Plan;
use plan::seed::Seed;
use reports::model::{
    AdvisedChange, ChangeStatus, EffectLevel, EffectUnit, EndReason, Reduction, Report, RerunResult,
    SeedRerun,
};
use run::suite::parallel_map;
use run::{RunOptions, RunSetup, simulate_cancellable};
use scenarios::draft::Draft;

use super::comparison::{
    compare, compare_other_seed, index_of_row, is_comparable, mark_effects_without_faults,
};
use super::{ScenarioSource, report_with_suggestions, without_alerts};
use crate::language::LANGUAGE;
use crate::remedies::{Change, Suggestion};

/// The most changes that are tested by default.
const DEFAULT_CHANGES: u64 = 20;
/// The simulated events that their reruns with the seed of the report may take by default: about half a CPU-minute.
const DEFAULT_EVENTS: u64 = 6_000_000;
/// The events of the longest run whose best change is still tested by default.
const BEST_CHANGE_EVENTS: u64 = 12_000_000;
/// The simulated events that their reruns with other seeds may take by default.
const OTHER_SEED_EVENTS: u64 = 12_000_000;
/// The number of seeds without its effect on which a remedy is rerun.
const UNAFFECTED_SEEDS: usize = 2;

/// The further runs after one report.
pub struct Reruns<'a> {
    /// The scenario of the report.
    pub origin: &'a ScenarioSource,
    /// The reports of the scenario's other seeds, on which a remedy must hold too.
    pub other_seeds: &'a [Report],
    /// The most changes to test. Without it, the events of the runs decide.
    pub limit: Option<usize>,
    /// The number of threads.
    pub workers: usize,
    /// Receives the progress.
    pub on_progress: &'a (dyn Fn(RerunEvent) + Sync),
    /// Ends the runs when it is set. The results are then incomplete.
    pub cancelled: &'a AtomicBool,
}

/// A step in the progress of the runs after the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RerunEvent {
    /// This many further runs begin.
    Planned(usize),
    /// A run has ended.
    Finished,
}

impl Reruns<'_> {
    /// Reruns a seed that has a serious effect without its faults, and marks the effects that occur anyway.
    pub fn add_control_run(&self, report: &mut Report) {
        let is_serious = report.effects.first().is_some_and(|effect| effect.level <= EffectLevel::Warning);
        if !is_serious || report.faults.is_empty() || report.run.fingerprint.events > DEFAULT_EVENTS {
            return;
        }
        let options = RunOptions { inert_faults: true, ..RunOptions::default() };
        if let Some((control, _)) = self.run_with(&Change::default(), options, report)
            && control.run.end_reason == EndReason::Settled
        {
            mark_effects_without_faults(report, &control);
        }
    }

    /// Adds the results of reruns to a report with these suggestions. Returns every change that the report then lists.
    ///
    /// It tries the next suggestion of each effect in rounds, until every effect has a remedy.
    pub fn add_to(&self, report: &mut Report, mut open: Vec<Suggestion>) -> Vec<Change> {
        let mut tried: Vec<AdvisedChange> = Vec::new();
        let mut listed: Vec<_> = open.iter().map(|suggestion| suggestion.change.clone()).collect();
        loop {
            let round = next_round(&mut open, &tried, report, self.affordable_changes(&tried, report));
            if round.is_empty() {
                break;
            }
            let tests = self.in_parallel(round.len(), |index| self.test(&round[index], report));
            let (mut results, further): (Vec<_>, Vec<_>) = tests.into_iter().unzip();
            self.test_other_seeds(&round, &mut results, report);
            tried.extend(results);
            for next in further.into_iter().flatten() {
                if !listed.iter().any(|change| change.is_same(&next.change)) {
                    listed.push(next.change.clone());
                    open.push(next);
                }
            }
        }
        tried.extend(open.iter().map(Suggestion::untested));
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
        listed
    }

    /// Returns the number of changes that may still be tested.
    fn affordable_changes(&self, tried: &[AdvisedChange], report: &Report) -> usize {
        if let Some(limit) = self.limit {
            return limit - tried.len();
        }
        let events = report.run.fingerprint.events.max(1);
        let minimum = u64::from(events <= BEST_CHANGE_EVENTS);
        let limit = (DEFAULT_EVENTS / events).clamp(minimum, DEFAULT_CHANGES);
        let mut spent = 0;
        let mut events_per_change = 0;
        for other in self.other_seeds {
            let reruns = tried.iter().flat_map(|change| &change.other_seeds);
            spent += other.run.fingerprint.events
                * reruns.filter(|rerun| rerun.seed == other.run.seed).count() as u64;
            events_per_change += other.run.fingerprint.events;
        }
        let affordable = OTHER_SEED_EVENTS.saturating_sub(spent) / events_per_change.max(1);
        affordable.min(limit - tried.len() as u64) as usize
    }

    /// Reruns one suggestion. One cause can hide another, so it also returns the combination with the rerun's own
    /// first suggestion for what remains.
    fn test(&self, suggestion: &Suggestion, report: &Report) -> (AdvisedChange, Option<Suggestion>) {
        let with = |status| AdvisedChange { status, ..suggestion.untested() };
        let Some((rerun, next)) = self.run(&suggestion.change, report) else {
            return (with(ChangeStatus::Invalid), None);
        };
        if !is_comparable(&rerun, report) {
            return (with(ChangeStatus::Inconclusive), None);
        }
        let result = compare(suggestion, report, &rerun);
        let mut open = suggestion.effects.clone();
        open.retain(|index| !is_sufficient(&result, *index, report));
        let is_uncovered = |rerun_index: &usize| {
            let in_rerun = &rerun.effects[*rerun_index];
            open.iter().map(|index| &report.effects[*index]).any(|effect| {
                let has_other_reason = in_rerun.measures_same(effect) && in_rerun.reason != effect.reason;
                let is_side_effect_of_remedy = result.status == ChangeStatus::Remedy
                    && in_rerun.subject.overlaps(&effect.subject)
                    && result.new_effects.contains(in_rerun);
                has_other_reason || is_side_effect_of_remedy
            })
        };
        let mut for_rest = next.iter().filter(|next| next.effects.iter().any(is_uncovered));
        let further = for_rest.find_map(|next| suggestion.change.followed_by(&next.change));
        (result, further.map(|change| Suggestion { change, effects: suggestion.effects.clone() }))
    }

    /// Reruns the remedies among the results of a round with other seeds, and keeps what holds on all of them.
    fn test_other_seeds(&self, round: &[Suggestion], results: &mut [AdvisedChange], report: &Report) {
        let mut tests = Vec::new();
        for (index, result) in results.iter().enumerate() {
            if result.status == ChangeStatus::Remedy {
                tests.extend(self.seeds_for(result, report).into_iter().map(|other| (index, other)));
            }
        }
        let reruns = self.in_parallel(tests.len(), |number| {
            let (index, other) = tests[number];
            let rerun = self.run(&round[index].change, other).map(|(rerun, _)| rerun);
            compare_other_seed(&results[index], report, other, rerun.as_ref())
        });
        for ((index, _), rerun) in tests.iter().zip(reruns) {
            results[*index].other_seeds.push(rerun);
        }
        for result in results {
            self.revise(result, report);
        }
    }

    /// Returns the other seeds that have an effect that a remedy reduces, and the first few that lack the main one.
    fn seeds_for(&self, remedy: &AdvisedChange, report: &Report) -> Vec<&Report> {
        let mut seeds = Vec::new();
        let mut unaffected = 0;
        for other in self.other_seeds {
            let has_effect = |row: usize| index_of_row(row, report, other).is_some();
            // The rerun of a seed that has failed by itself would prove nothing.
            let is_unaffected = !has_effect(remedy.reductions[0].effect) && is_comparable(other, other);
            if remedy.reductions.iter().any(|rest| has_effect(rest.effect))
                || is_unaffected && unaffected < UNAFFECTED_SEEDS
            {
                seeds.push(other);
                unaffected += usize::from(is_unaffected);
            }
        }
        seeds
    }

    /// Lowers the status of a change that other seeds do not confirm, or else drops the lesser reductions that they do not.
    fn revise(&self, change: &mut AdvisedChange, report: &Report) {
        let is_confirmed = |row: usize, rerun: &SeedRerun| {
            let mut others = self.other_seeds.iter().filter(|other| other.run.seed == rerun.seed);
            rerun.reductions.iter().any(|rest| rest.effect == row)
                || others.all(|other| index_of_row(row, report, other).is_none())
        };
        match change.other_seeds.iter().map(|rerun| rerun.result).min() {
            Some(RerunResult::Harmed) => change.status = ChangeStatus::Harmful,
            Some(RerunResult::NotHelped | RerunResult::Inconclusive) => {
                change.status = ChangeStatus::Unconfirmed;
            }
            Some(RerunResult::Unharmed | RerunResult::Helped) | None => {
                let reruns = &change.other_seeds;
                change.reductions.retain(|rest| reruns.iter().all(|rerun| is_confirmed(rest.effect, rerun)));
            }
        }
    }

    /// Runs the changed scenario with the seed of the original run, for at most a few times its events.
    fn run(&self, change: &Change, original: &Report) -> Option<(Report, Vec<Suggestion>)> {
        self.run_with(change, RunOptions::default(), original)
    }

    fn run_with(
        &self,
        change: &Change,
        options: RunOptions,
        original: &Report,
    ) -> Option<(Report, Vec<Suggestion>)> {
        let draft = change.apply(Draft::of(&self.origin.parsed));
        let parsed = LANGUAGE.parse("changed.toml", &draft.to_string()).ok()?;
        let plan = without_alerts(Plan::build(&parsed, Seed(original.run.seed.0)).ok()?);
        let until =
            Some(run::Until::Event(original.run.fingerprint.events * 5 + DEFAULT_EVENTS / DEFAULT_CHANGES));
        let options = RunOptions { until, ..options };
        let outcome = simulate_cancellable(&plan, &RunSetup::kafka(), options, self.cancelled, &drop)?;
        Some(report_with_suggestions(&outcome, &self.origin.with_scenario(parsed)))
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

/// Removes and returns up to `limit` suggestions: the next two for the worst effect without a remedy, and the next one for
/// each of the others.
fn next_round(
    open: &mut Vec<Suggestion>,
    tried: &[AdvisedChange],
    report: &Report,
    limit: usize,
) -> Vec<Suggestion> {
    let mut round: Vec<Suggestion> = Vec::new();
    for effect in 0..report.effects.len() {
        if tried.iter().any(|change| is_sufficient(change, effect, report)) {
            continue;
        }
        let wanted = if round.is_empty() { 2 } else { 1 };
        let is_own = |suggestion: &Suggestion| suggestion.effects.contains(&effect);
        while round.len() < limit
            && round.iter().filter(|chosen| is_own(chosen)).count() < wanted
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
    let Some(Reduction { before, .. }) = change.reductions.iter().find(|rest| rest.effect == index) else {
        return false;
    };
    let tolerated =
        if effect.unit == EffectUnit::Microseconds { before / 2 } else { before.saturating_sub(effect.size) };
    change.status == ChangeStatus::Remedy
        && !change.has_new_anomaly()
        && change.new_effects.iter().all(|new| !new.subject.overlaps(&effect.subject))
        && change.largest_remainder(index).is_some_and(|size| size <= tolerated)
}
