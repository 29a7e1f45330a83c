//! Where two runs part, and why.

use std::collections::BTreeMap;

use reports::Report;
use reports::json::Document;
use reports::model::{Difference, RunDiff, Step};

use super::{booted, substance};
use crate::report::{Origin, Printer, TraceLevel};
use crate::run::Outcome;

/// Compares two runs: each one's scenario, its outcome as [`traced`](super::traced) gives it now, and its report. A report of another run
/// than that is compared by its results alone: its events are gone.
pub fn diff(runs: [(&Origin, &Outcome, &Report); 2]) -> RunDiff {
    let reports = runs.map(|(_, _, report)| report);
    let is_replayed = runs.iter().all(|(_, outcome, report)| outcome.fingerprint == report.fingerprint.last);
    let parting = |steps: fn(&Outcome) -> Vec<Step>, is_same: fn(&Step, &Step) -> bool| {
        let [one, other] = runs.map(|(_, outcome, _)| steps(outcome));
        let same = one.iter().zip(&other).take_while(|(one, other)| is_same(one, other)).count();
        let first = [one, other].map(|steps| steps.get(same).cloned());
        (is_replayed && first != [None, None]).then_some(first)
    };
    RunDiff {
        schema: RunDiff::SCHEMA.to_owned(),
        runs: reports.map(Report::key),
        has_same_events: reports[0].fingerprint == reports[1].fingerprint,
        is_replayed,
        causes: Difference::between(runs.map(|(origin, _, report)| given(origin, report, is_replayed))),
        first_event: parting(
            |outcome| steps(outcome, TraceLevel::Debug),
            |a, b| (a.t_us, &a.node, &a.what) == (b.t_us, &b.node, &b.what),
        ),
        first_turn: parting(turns, |a, b| (&a.node, &a.what) == (&b.node, &b.what)),
        results: Difference::between(reports.map(Report::figures)),
    }
}

/// Everything that a run is a function of, by path.
fn given(origin: &Origin, report: &Report, is_replayed: bool) -> Vec<(String, String)> {
    let leaves =
        substance(&origin.parsed).parts().into_iter().filter(|part| part.is_leaf && part.value != "[]");
    let mut given: BTreeMap<String, String> = leaves.map(|part| (part.path, part.value)).collect();
    given.insert("seed".to_owned(), report.seed.to_string());
    given.insert("version of kafkasim".to_owned(), report.tool.build());
    if !is_replayed {
        given.insert("digest of the file".to_owned(), report.scenario.digest.chars().take(15).collect());
    }
    given.into_iter().collect()
}

fn steps(outcome: &Outcome, level: TraceLevel) -> Vec<Step> {
    let mut printer = Printer::new(&outcome.plan, level);
    outcome.trace.iter().flatten().filter_map(|event| printer.step(event)).collect()
}

/// What is worth a line once the cluster is up, clients apart. Where a record stands in the metadata log, and who sees it first, changes nothing.
fn turns(outcome: &Outcome) -> Vec<Step> {
    let begin = booted(outcome);
    let plain = |step: Step| match step.what.strip_prefix('@').and_then(|rest| rest.split_once(' ')) {
        Some((_, what)) => Step::new(step.event, step.t_us, "controllers", what),
        None => step,
    };
    steps(outcome, TraceLevel::Info)
        .into_iter()
        .filter(|step| step.event > begin && outcome.plan.client(&step.node).is_none())
        .map(plain)
        .collect()
}
