//! Explains why a run failed by continuing it in different ways.
//!
//! A continuation repeats the run up to an event and then diverges with another seed ([`BranchPoint`]). It
//! counts as failing if it has the same anomaly or violation.
//!
//! | file | contents |
//! |---|---|
//! | `curve.rs` | when the failure became inevitable |
//! | `what_if.rs` | tries changing each setting and removing each fault |
//! | `settings.rs` | the relevant settings and their alternative values |
//! | `lines.rs` | the six most informative events |

mod curve;
mod lines;
mod settings;
mod what_if;

use std::sync::atomic::AtomicBool;

use broker::collections::VecSet;
use reports::json::Document;
use reports::model::{EndReason, Explanation, Fault, Step, UnfiredReason};

use super::{Symptom, clients_start_event};
use crate::nemesis::SuppressedFaults;
use crate::plan::Plan;
use crate::report::{ScenarioSource, TraceLevel, TracePrinter, report};
use crate::run::{BranchPoint, Outcome, RunOptions, RunSetup, simulate, suite};
use crate::seed::Seed;
use crate::trace::TraceEvent;

/// The usual variation of a period of unavailability between runs, in microseconds.
const UNAVAILABILITY_NOISE_US: u64 = 2_000_000;

/// Options for how much work an explanation does. Only `runs` affects the result.
pub struct ExplainOptions<'a> {
    /// The number of continuations (reruns that diverge randomly after a given event) for each point in time,
    /// setting and fault that is examined.
    pub runs: u32,
    /// The number of simulations that run in parallel.
    pub workers: usize,
    /// Once this is set no new run starts.
    pub interrupted: &'a AtomicBool,
    /// A callback that receives a description of the next experiment.
    pub progress: &'a (dyn Fn(&str) + Sync),
}

/// Returns the part of an explanation that needs no reruns, for a violation or permitted anomaly of a
/// [`run_traced`](super::run_traced) run: the events that led to it, and its known remedy.
pub fn chain_of_events(
    origin: &ScenarioSource,
    outcome: &Outcome,
    symptom: &Symptom,
    effort: &ExplainOptions<'_>,
) -> Explanation {
    let report = report(outcome, origin);
    Explanation {
        schema: Explanation::SCHEMA.to_owned(),
        verdict: symptom.verdict(),
        check: symptom.check.to_owned(),
        summary: symptom.summary(),
        events: lines::choose(&ExplainContext { outcome, symptom, effort }, &report, &[]),
        prevented_by: symptom.remedy().and_then(checks::Remedy::prevented_by),
        runs: effort.runs,
        failure_curve: Vec::new(),
        critical_event: None,
        baseline_failed: 0,
        settings: Vec::new(),
        faults: Vec::new(),
        is_incomplete: true,
        replay: format!("kafkasim replay {}", origin.cli_args(report.seed)),
        scenario: report.scenario,
        seed: report.seed,
    }
}

/// Completes the [`chain_of_events`] by reruns, which find the faults and settings behind the symptom. After an
/// interrupt, the explanation has the results until then.
pub fn explain(
    origin: &ScenarioSource,
    outcome: &Outcome,
    symptom: &Symptom,
    effort: &ExplainOptions<'_>,
) -> Explanation {
    let context = ExplainContext { outcome, symptom, effort };
    let mut explanation = chain_of_events(origin, outcome, symptom, effort);
    explanation.is_incomplete = add_experiments(&context, origin, &mut explanation).is_none();
    explanation.events = lines::choose(&context, &report(outcome, origin), &explanation.faults);
    explanation
}

/// Adds the results of each kind of rerun. Returns `None` if interrupted.
fn add_experiments(
    context: &ExplainContext<'_>,
    origin: &ScenarioSource,
    explanation: &mut Explanation,
) -> Option<()> {
    (explanation.failure_curve, explanation.critical_event) = curve::measure(context)?;
    let start = clients_start_event(context.outcome);
    explanation.baseline_failed =
        context.run_continuations(&context.outcome.plan, start, SuppressedFaults::Nothing)?.failed;
    what_if::faults(context, &mut explanation.faults)?;
    what_if::settings(context, &origin.parsed, explanation.baseline_failed, &mut explanation.settings)
}

/// The run and symptom that are being explained.
struct ExplainContext<'a> {
    outcome: &'a Outcome,
    symptom: &'a Symptom,
    effort: &'a ExplainOptions<'a>,
}

/// The results of the reruns that match the failing run up to one event and then diverge randomly.
struct ContinuationResults {
    failed: u32,
    /// The number of non-failing continuations that are inconclusive: a fault never fired, or they did not
    /// complete.
    inconclusive: u32,
    /// Other problems in the continuations that did not fail.
    other_problems: VecSet<String>,
}

impl ExplainContext<'_> {
    fn run_continuations(
        &self,
        plan: &Plan,
        after: u64,
        left_out: SuppressedFaults,
    ) -> Option<ContinuationResults> {
        let ExplainOptions { runs, workers, interrupted, .. } = *self.effort;
        let ends = suite::parallel_map(runs as usize, workers, interrupted, |n| {
            let outcome = continuation(plan, after, left_out, n);
            (!self.symptom.has_same_effect_in(&outcome))
                .then(|| (self.is_inconclusive(&outcome), self.side_effects(&outcome)))
        });
        let passing: Vec<_> = ends.into_iter().collect::<Option<Vec<_>>>()?.into_iter().flatten().collect();
        Some(ContinuationResults {
            failed: runs - passing.len() as u32,
            inconclusive: passing.iter().filter(|(is_inconclusive, _)| *is_inconclusive).count() as u32,
            other_problems: passing.into_iter().flat_map(|(_, side_effects)| side_effects).collect(),
        })
    }

    /// Returns whether a continuation is inconclusive. A fault that matched no target or had no effect still
    /// counts as having been tried.
    fn is_inconclusive(&self, outcome: &Outcome) -> bool {
        let mut waiting = outcome
            .unfired
            .iter()
            .filter(|one| !matches!(one.reason, UnfiredReason::NoTarget | UnfiredReason::NoEffect));
        let has_fired = |faults: &[Fault], id: &str| faults.iter().any(|firing| firing.id == id);
        outcome.end_reason != EndReason::Settled
            || waiting
                .any(|one| has_fired(self.firings(), &one.id) && !has_fired(&outcome.stats.faults, &one.id))
    }

    /// Describes what else went wrong in a rerun that avoided the original failure.
    fn side_effects(&self, outcome: &Outcome) -> Vec<String> {
        let worst = Symptom::all(outcome).into_iter().next().map(|symptom| match symptom.anomaly() {
            Some(anomaly) => format!("records {anomaly}"),
            None => format!("{} violated", symptom.check),
        });
        let [before, now] = [self.outcome, outcome].map(|run| {
            run.check_results
                .measurements
                .availability
                .values()
                .map(|one| one.unwritable_us)
                .max()
                .unwrap_or(0)
        });
        let is_longer = now > before + before / 4 + UNAVAILABILITY_NOISE_US;
        worst.into_iter().chain(is_longer.then(|| "writes are unavailable for longer".to_owned())).collect()
    }

    /// Returns all events up to the symptom.
    fn trace(&self) -> &[TraceEvent] {
        let trace = self.outcome.trace.as_deref().unwrap_or_default();
        &trace[..trace.partition_point(|event| event.event <= self.symptom.event())]
    }

    /// Returns the faults that fired before the symptom, in order.
    fn firings(&self) -> &[Fault] {
        let firings = &self.outcome.stats.faults;
        &firings[..firings.partition_point(|firing| firing.event <= self.symptom.event())]
    }

    /// Formats an event as the trace does.
    fn step(&self, event: &TraceEvent) -> Step {
        match self.firings().iter().find(|firing| firing.event == event.event) {
            Some(firing) => fault_step(firing),
            None => TracePrinter::new(&self.outcome.plan, TraceLevel::Debug)
                .step(event)
                .expect("the debug level prints every event"),
        }
    }
}

/// Reruns a plan unchanged up to an event, and from there with the n-th set of other random choices.
fn continuation(plan: &Plan, after: u64, left_out: SuppressedFaults, n: usize) -> Outcome {
    let seed = Seed(plan.seed.derive(&format!("continuation/{n}")));
    let options =
        RunOptions { branch_point: Some(BranchPoint { after, seed, left_out }), ..RunOptions::default() };
    simulate(plan, &RunSetup::kafka(), options)
}

fn fault_step(firing: &Fault) -> Step {
    Step::new(firing.event, firing.fired_at_us, "fault", &firing.description)
}
