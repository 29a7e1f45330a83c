//! Explains why a run failed by continuing it in different ways.
//!
//! A continuation repeats the run up to an event and then diverges with another seed ([`BranchPoint`](crate::run::BranchPoint)). It
//! counts as failing if it has the same anomaly or violation.
//!
//! | file | contents |
//! |---|---|
//! | `reruns.rs` | runs continuations, as many as are needed and affordable |
//! | `curve.rs` | when the failure became inevitable |
//! | `what_if.rs` | tries changing each setting and removing each fault |
//! | `lines.rs` | the six most informative events |

mod curve;
mod lines;
mod reruns;
mod what_if;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use reports::json::Document;
use reports::model::{Explanation, Fault, Sample, Step, StopReason};

use super::Symptom;
use crate::report::{ScenarioSource, TraceLevel, TracePrinter, report};
use crate::run::RunOutcome;
use crate::trace::TraceEvent;

/// Options for how much work an explanation does. Only `runs` affects the result.
pub struct ExplainOptions<'a> {
    /// The number of continuations (reruns that diverge randomly after a given event) for each point in time,
    /// setting and fault that is examined. With `None`, each question gets as few as answer it, within a budget.
    pub runs: Option<u32>,
    /// The number of simulations that run in parallel.
    pub workers: usize,
    /// Once this is set no new run starts.
    pub interrupted: &'a AtomicBool,
    /// A callback that receives a description of the next experiment.
    pub progress: &'a (dyn Fn(&str) + Sync),
}

/// Returns the part of an explanation that needs no reruns, for a violation or permitted anomaly of a
/// [`run_traced`](super::run_traced) run: the events that led to it.
pub fn chain_of_events(
    origin: &ScenarioSource,
    outcome: &RunOutcome,
    symptom: &Symptom,
    effort: &ExplainOptions<'_>,
) -> Explanation {
    let report = report(outcome, origin);
    Explanation {
        schema: Explanation::SCHEMA.to_owned(),
        verdict: symptom.verdict(),
        check: symptom.check.to_owned(),
        summary: symptom.summary(),
        events: lines::choose(&ExplainContext::new(outcome, symptom, effort), &report, &[]),
        prevented_by: None,
        failure_curve: Vec::new(),
        critical_event: None,
        baseline: Sample::default(),
        settings: Vec::new(),
        faults: Vec::new(),
        not_tried: Vec::new(),
        stop_reason: Some(StopReason::Interrupted),
        replay: format!("kafkasim replay {}", origin.cli_args(report.seed)),
        scenario: report.scenario,
        seed: report.seed,
    }
}

/// Completes the [`chain_of_events`] by reruns, which find the faults and settings behind the symptom. After an
/// interrupt, the explanation has the results until then.
pub fn explain(
    origin: &ScenarioSource,
    outcome: &RunOutcome,
    symptom: &Symptom,
    effort: &ExplainOptions<'_>,
) -> Explanation {
    let context = ExplainContext::new(outcome, symptom, effort);
    let mut explanation = chain_of_events(origin, outcome, symptom, effort);
    // The most useful answers come first, in case the reruns stop early.
    explanation.baseline = what_if::baseline(&context);
    what_if::settings(&context, origin, &mut explanation);
    (explanation.failure_curve, explanation.critical_event) = curve::measure(&context);
    what_if::faults(&context, &mut explanation);
    explanation.stop_reason = match effort.interrupted.load(Ordering::Relaxed) {
        true => Some(StopReason::Interrupted),
        false => {
            if context.is_over_budget.load(Ordering::Relaxed) {
                Some(StopReason::Budget)
            } else {
                None
            }
        }
    };
    explanation.events = lines::choose(&context, &report(outcome, origin), &explanation.faults);
    explanation
}

/// The run and symptom that are being explained.
struct ExplainContext<'a> {
    outcome: &'a RunOutcome,
    symptom: &'a Symptom,
    effort: &'a ExplainOptions<'a>,
    /// The number of events of all reruns so far.
    spent_events: AtomicU64,
    /// Whether a rerun was left out to stay within the budget.
    is_over_budget: AtomicBool,
}

impl<'a> ExplainContext<'a> {
    fn new(outcome: &'a RunOutcome, symptom: &'a Symptom, effort: &'a ExplainOptions<'a>) -> Self {
        ExplainContext { outcome, symptom, effort, spent_events: 0.into(), is_over_budget: false.into() }
    }

    /// Returns the events of all clusters up to the symptom.
    fn trace(&self) -> Vec<&TraceEvent> {
        let mut all = Vec::from_iter(self.outcome.clusters().flat_map(|cluster| self.trace_of(cluster)));
        all.sort_by_key(|event| event.event);
        all
    }

    /// Returns the events of one cluster up to the symptom.
    fn trace_of(&self, cluster: &'a RunOutcome) -> &[TraceEvent] {
        let trace = cluster.trace.as_deref().unwrap_or_default();
        &trace[..trace.partition_point(|event| event.event <= self.symptom.event())]
    }

    /// Returns the faults that fired before the symptom, in order.
    fn firings(&self) -> &[Fault] {
        let firings = &self.outcome.stats.faults;
        &firings[..firings.partition_point(|firing| firing.event <= self.symptom.event())]
    }

    /// Formats an event as the trace does.
    fn step(&self, event: &TraceEvent) -> Step {
        let (_, plan) = self.outcome.traced_event(event.event).expect("the event is from a trace");
        match self.firings().iter().find(|firing| firing.event == event.event) {
            Some(firing) => fault_step(firing),
            None => TracePrinter::new(plan, TraceLevel::Debug)
                .step(event)
                .expect("the debug level prints every event"),
        }
    }
}

fn fault_step(firing: &Fault) -> Step {
    Step::new(firing.event, firing.fired_at_us, "fault", &firing.description)
}
