//! Why a run went wrong, found out by continuing it in other ways.
//!
//! A continuation is the run itself up to a moment, and from there another one ([`Detour`]). It fails if it does the same harm.
//!
//! | file | what |
//! |---|---|
//! | `curve.rs` | when it became inevitable |
//! | `what_if.rs` | each setting changed, each fault left out |
//! | `settings.rs` | the settings that matter, and what else they could be |
//! | `lines.rs` | the six events that say most |

mod curve;
mod lines;
mod settings;
mod what_if;

use std::sync::atomic::AtomicBool;

use broker::collections::VecSet;
use reports::json::Document;
use reports::model::{EndReason, Explanation, Fault, Step, UnfiredReason};

use super::{Symptom, booted};
use crate::nemesis::LeftOut;
use crate::plan::Plan;
use crate::report::{Origin, Printer, TraceLevel, report};
use crate::run::{Detour, Outcome, RunOptions, Stage, simulate, suite};
use crate::seed::Seed;
use crate::trace::TraceEvent;

/// A standstill differs by so much from one run to the next, in microseconds.
const NOTICED_US: u64 = 2_000_000;

/// How much is tried. Only `runs` changes the answer.
pub struct Effort<'a> {
    /// Continuations for each moment, setting and fault.
    pub runs: u32,
    /// How many of them run at once.
    pub workers: usize,
    /// No run is begun after this is set.
    pub interrupted: &'a AtomicBool,
    /// Is told what is tried next.
    pub progress: &'a (dyn Fn(&str) + Sync),
}

/// Explains a symptom of a run that was [`traced`](super::traced). `None`: it was interrupted.
pub fn explain(
    origin: &Origin,
    outcome: &Outcome,
    symptom: &Symptom,
    effort: &Effort<'_>,
) -> Option<Explanation> {
    let inquiry = Inquiry { outcome, symptom, effort };
    let report = report(outcome, origin);
    let (curve, turn) = curve::measure(&inquiry)?;
    let faults = what_if::faults(&inquiry)?;
    let as_it_is = inquiry.continued(&outcome.plan, booted(outcome), LeftOut::Nothing)?.failed;
    Some(Explanation {
        schema: Explanation::SCHEMA.to_owned(),
        verdict: symptom.verdict(),
        check: symptom.check.to_owned(),
        summary: symptom.sentence(),
        lines: lines::choose(&inquiry, &report, &faults),
        prevented_by: symptom.remedy().map(str::to_owned),
        runs: effort.runs,
        curve,
        turn,
        failed_as_it_is: as_it_is,
        settings: what_if::settings(&inquiry, &origin.parsed, as_it_is)?,
        faults,
        replay: format!("kafkasim replay {}", origin.choice(report.seed)),
        scenario: report.scenario,
        seed: report.seed,
    })
}

/// The run that is to be explained.
struct Inquiry<'a> {
    outcome: &'a Outcome,
    symptom: &'a Symptom,
    effort: &'a Effort<'a>,
}

/// What came of the continuations from one moment.
struct Tally {
    failed: u32,
    /// Of the others, those that prove nothing: a fault never struck, or they did not come to their end.
    void: u32,
    /// What else went wrong in those that did not fail.
    instead: VecSet<String>,
}

impl Inquiry<'_> {
    fn continued(&self, plan: &Plan, after: u64, left_out: LeftOut) -> Option<Tally> {
        let Effort { runs, workers, interrupted, .. } = *self.effort;
        let ends = suite::spread(runs as usize, workers, interrupted, |n| {
            let outcome = continuation(plan, after, left_out, n);
            (!self.symptom.harms(&outcome)).then(|| (self.is_void(&outcome), self.troubles(&outcome)))
        });
        let saved: Vec<_> = ends.into_iter().collect::<Option<Vec<_>>>()?.into_iter().flatten().collect();
        Some(Tally {
            failed: runs - saved.len() as u32,
            void: saved.iter().filter(|(is_void, _)| *is_void).count() as u32,
            instead: saved.into_iter().flat_map(|(_, troubles)| troubles).collect(),
        })
    }

    /// A fault that finds nobody to strike, or nothing to do, has had its turn.
    fn is_void(&self, outcome: &Outcome) -> bool {
        let mut waiting = outcome
            .unfired
            .iter()
            .filter(|one| !matches!(one.reason, UnfiredReason::NoTarget | UnfiredReason::NoEffect));
        let has_struck = |faults: &[Fault], id: &str| faults.iter().any(|strike| strike.id == id);
        outcome.end_reason != EndReason::Settled
            || waiting
                .any(|one| has_struck(self.strikes(), &one.id) && !has_struck(&outcome.tally.faults, &one.id))
    }

    /// What a continuation that does not fail pays for it, a few words each.
    fn troubles(&self, outcome: &Outcome) -> Vec<String> {
        let worst = Symptom::all(outcome).into_iter().next().map(|symptom| match symptom.anomaly() {
            Some(anomaly) => format!("records {anomaly}"),
            None => format!("{} violated", symptom.check),
        });
        let [before, now] = [self.outcome, outcome].map(|run| {
            run.judgement.measurements.availability.values().map(|one| one.unwritable_us).max().unwrap_or(0)
        });
        let is_longer = now > before + before / 4 + NOTICED_US;
        worst.into_iter().chain(is_longer.then(|| "writes stand still longer".to_owned())).collect()
    }

    /// Every fact up to the symptom.
    fn trace(&self) -> &[TraceEvent] {
        let trace = self.outcome.trace.as_deref().unwrap_or_default();
        &trace[..trace.partition_point(|event| event.event <= self.symptom.event())]
    }

    /// What struck before the symptom, in order.
    fn strikes(&self) -> &[Fault] {
        let strikes = &self.outcome.tally.faults;
        &strikes[..strikes.partition_point(|strike| strike.event <= self.symptom.event())]
    }

    /// A fact in the words of the trace.
    fn step(&self, event: &TraceEvent) -> Step {
        match self.strikes().iter().find(|strike| strike.event == event.event) {
            Some(strike) => struck(strike),
            None => {
                Printer::new(&self.outcome.plan, TraceLevel::Debug).step(event).expect("that level tells all")
            }
        }
    }
}

/// The n-th way in which a run can go on after an event.
fn continuation(plan: &Plan, after: u64, left_out: LeftOut, n: usize) -> Outcome {
    let seed = Seed(plan.seed.derive(&format!("continuation/{n}")));
    let options = RunOptions { detour: Some(Detour { after, seed, left_out }), ..RunOptions::default() };
    simulate(plan, &Stage::kafka(), options)
}

fn struck(strike: &Fault) -> Step {
    Step::new(strike.event, strike.fired_at_us, "fault", &strike.what)
}
