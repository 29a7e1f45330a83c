//! Runs the continuations of an explanation: a fixed number for each question, or as few as answer it.

use std::sync::atomic::Ordering;

use broker::collections::VecSet;
use broker::time::Instant;
use reports::model::{EndReason, Fault, Sample, UnfiredReason};

use super::ExplainContext;
use crate::nemesis::SuppressedFaults;
use crate::plan::Plan;
use crate::run::{BranchPoint, RunOptions, RunOutcome, RunSetup, Until, simulate, suite};
use crate::seed::Seed;
use crate::triage::Symptom;

/// Without `--runs`, no rerun starts once the reruns have had this many times the events of the explained run. That
/// keeps the command within 40 times the cost of `kafkasim run`, which simulates a run with a finding twice.
const BUDGET_RUNS: u64 = 66;

/// The usual variation of a period of unavailability between runs, in microseconds.
const UNAVAILABILITY_NOISE_US: u64 = 2_000_000;

/// Reruns that repeat a plan up to an event, and from there make other random choices.
#[derive(Clone, Copy)]
pub(super) struct Continuation<'a> {
    pub plan: &'a Plan,
    pub after: u64,
    pub left_out: SuppressedFaults,
    /// The time at which the reruns stop; `None`: at their end.
    pub until: Option<Instant>,
}

/// The results of the reruns of one [`Continuation`].
#[derive(Default)]
pub(super) struct Reruns {
    pub sample: Sample,
    /// The number of reruns that did not fail and are inconclusive: a fault never fired, or they did not complete.
    pub inconclusive: u32,
    /// Other problems in the reruns that did not fail.
    pub other_problems: VecSet<String>,
}

impl Reruns {
    fn add(&mut self, more: Reruns) {
        self.sample.failed += more.sample.failed;
        self.sample.runs += more.sample.runs;
        self.inconclusive += more.inconclusive;
        self.other_problems.extend(more.other_problems);
    }
}

impl ExplainContext<'_> {
    /// Returns whether another rerun may start. If the budget forbids it, the explanation will say so.
    pub(super) fn may_rerun(&self) -> bool {
        let is_spent = self.spent_events.load(Ordering::Relaxed) >= BUDGET_RUNS * self.outcome.events;
        let is_over_budget = self.effort.runs.is_none() && is_spent;
        self.is_over_budget.store(is_over_budget, Ordering::Relaxed);
        !is_over_budget && !self.effort.interrupted.load(Ordering::Relaxed)
    }

    /// Runs a plan, and counts it against the budget.
    pub(super) fn simulate(&self, plan: &Plan, options: RunOptions) -> RunOutcome {
        let outcome = simulate(plan, &RunSetup::kafka(), options);
        self.spent_events.fetch_add(outcome.events, Ordering::Relaxed);
        outcome
    }

    /// Runs the `n`-th rerun of a continuation. It stops at the symptom if that was the first violation.
    pub(super) fn rerun(&self, continuation: Continuation<'_>, n: u32) -> RunOutcome {
        let Continuation { plan, after, left_out, until } = continuation;
        let seed = Seed(plan.seed.derive(&format!("continuation/{n}")));
        let branch_point = Some(BranchPoint { after, seed, left_out });
        let options = RunOptions { branch_point, until: until.map(Until::Time), ..RunOptions::default() };
        if first_violated_check(self.outcome) == Some(self.symptom.check) && self.symptom.anomaly().is_none()
        {
            let short = self.simulate(plan, RunOptions { until_violation: true, ..options });
            if self.symptom.has_same_effect_in(&short) || first_violated_check(&short).is_none() {
                return short;
            }
        }
        self.simulate(plan, options)
    }

    /// Returns the results of a single rerun.
    pub(super) fn evaluate(&self, outcome: &RunOutcome) -> Reruns {
        match self.symptom.has_same_effect_in(outcome) {
            true => Reruns { sample: Sample { failed: 1, runs: 1 }, ..Reruns::default() },
            false => Reruns {
                sample: Sample { failed: 0, runs: 1 },
                inconclusive: self.is_inconclusive(outcome).into(),
                other_problems: self.side_effects(outcome).into_iter().collect(),
            },
        }
    }

    /// Adds reruns: up to `--runs` in all, or without that option one by one until `is_clear` accepts them. Adds fewer
    /// after an interrupt, or when the budget is spent.
    pub(super) fn sample(
        &self,
        continuation: Continuation<'_>,
        reruns: &mut Reruns,
        is_clear: &dyn Fn(&Reruns) -> bool,
    ) {
        let run = |n| self.evaluate(&self.rerun(continuation, n));
        let Some(runs) = self.effort.runs else {
            while !is_clear(reruns) && self.may_rerun() {
                reruns.add(run(reruns.sample.runs));
            }
            return;
        };
        let (done, workers) = (reruns.sample.runs, self.effort.workers);
        let count = runs.saturating_sub(done) as usize;
        let results = suite::parallel_map(count, workers, self.effort.interrupted, |n| run(done + n as u32));
        for rerun in results.into_iter().flatten() {
            reruns.add(rerun);
        }
    }

    /// Returns whether a continuation is inconclusive. A fault that matched no target or had no effect still
    /// counts as having been tried.
    fn is_inconclusive(&self, outcome: &RunOutcome) -> bool {
        let mut waiting = outcome
            .unfired
            .iter()
            .filter(|unfired| !matches!(unfired.reason, UnfiredReason::NoTarget | UnfiredReason::NoEffect));
        let has_fired = |faults: &[Fault], id: &str| faults.iter().any(|firing| firing.id == id);
        outcome.end_reason != EndReason::Settled
            || waiting.any(|unfired| {
                has_fired(self.firings(), &unfired.id) && !has_fired(&outcome.stats.faults, &unfired.id)
            })
    }

    /// Describes what else went wrong in a rerun that avoided the original failure.
    fn side_effects(&self, outcome: &RunOutcome) -> Vec<String> {
        let worst = Symptom::all(outcome).into_iter().next().map(|symptom| match symptom.anomaly() {
            Some(anomaly) => format!("records {anomaly}"),
            None => format!("{} violated", symptom.check),
        });
        let [before, now] = [self.outcome, outcome].map(|run| {
            run.measurements()
                .flat_map(|measured| measured.availability.values())
                .map(|availability| availability.unwritable_us)
                .max()
                .unwrap_or(0)
        });
        let is_longer = now > before + before / 4 + UNAVAILABILITY_NOISE_US;
        let mut harms = Vec::from_iter(worst);
        if is_longer {
            harms.push("writes are unavailable for longer".to_owned());
        }
        harms
    }
}

fn first_violated_check(outcome: &RunOutcome) -> Option<&'static str> {
    let violations = Symptom::all(outcome).into_iter().filter(|symptom| symptom.anomaly().is_none());
    violations.min_by_key(Symptom::event).map(|first| first.check)
}
