//! Compares two runs: where they diverge, and why.

use std::collections::BTreeMap;

use broker::trace::Observation;
use reports::Report;
use reports::json::Document;
use reports::model::{Difference, RunDiff, Step};

use super::{clients_start_event, without_labels};
use crate::report::{ScenarioSource, TraceLevel, TracePrinter, metadata_record};
use crate::run::RunOutcome;
use crate::trace::{EventData, TraceEvent};

/// Compares two runs, each given as its scenario, its current outcome from [`run_traced`](super::run_traced),
/// and its report. If a report does not match the replayed outcome, its events are unavailable and only the
/// results are compared.
pub fn diff(runs: [(&ScenarioSource, &RunOutcome, &Report); 2]) -> RunDiff {
    let reports = runs.map(|(_, _, report)| report);
    let is_replayed = runs.iter().all(|(_, outcome, report)| outcome.fingerprint == report.fingerprint.last);
    let first_difference = |steps: fn(&RunOutcome) -> Vec<Step>, is_same: fn(&Step, &Step) -> bool| {
        let [left, right] = runs.map(|(_, outcome, _)| {
            let mut all = Vec::from_iter(outcome.clusters().flat_map(steps));
            all.sort_by_key(|step| step.event);
            all
        });
        let same = left.iter().zip(&right).take_while(|(left, right)| is_same(left, right)).count();
        let first = [left, right].map(|steps| steps.get(same).cloned());
        if !is_replayed || first == [None, None] {
            return None;
        }
        Some(first)
    };
    RunDiff {
        schema: RunDiff::SCHEMA.to_owned(),
        runs: reports.map(Report::key),
        has_same_events: reports[0].fingerprint == reports[1].fingerprint,
        is_replayed,
        inputs: Difference::between(runs.map(|(origin, _, report)| inputs(origin, report, is_replayed))),
        first_event: first_difference(steps, |a, b| {
            (a.t_us, &a.node, &a.description) == (b.t_us, &b.node, &b.description)
        }),
        first_major_event: first_difference(state_changes, |a, b| {
            (&a.node, &a.description) == (&b.node, &b.description)
        }),
        results: Difference::between(reports.map(Report::main_results)),
    }
}

/// Returns every input that determines a run, by path.
fn inputs(origin: &ScenarioSource, report: &Report, is_replayed: bool) -> Vec<(String, String)> {
    let leaves =
        without_labels(&origin.parsed).parts().into_iter().filter(|part| part.is_leaf && part.value != "[]");
    let mut inputs: BTreeMap<String, String> = leaves.map(|part| (part.path, part.value)).collect();
    inputs.insert("seed".to_owned(), report.seed.to_string());
    inputs.insert("version of kafkasim".to_owned(), report.tool.build());
    if !is_replayed {
        inputs.insert("digest of the file".to_owned(), report.scenario.digest.chars().take(15).collect());
    }
    inputs.into_iter().collect()
}

fn steps(outcome: &RunOutcome) -> Vec<Step> {
    let mut printer = TracePrinter::new(&outcome.plan, TraceLevel::Debug);
    outcome.trace.iter().flatten().filter_map(|event| printer.step(event)).collect()
}

/// Returns the info-level events of nodes after the cluster is up. The offset of a metadata record, and the
/// node that saw it first, are removed as irrelevant.
fn state_changes(outcome: &RunOutcome) -> Vec<Step> {
    let begin = clients_start_event(outcome);
    let mut printer = TracePrinter::new(&outcome.plan, TraceLevel::Info);
    let change = |event: &TraceEvent| {
        let step = printer
            .step(event)
            .filter(|step| step.event > begin && outcome.plan.client(&step.node).is_none())?;
        Some(match &event.data {
            EventData::Node(Observation::MetadataCommitted { record, .. }) => {
                // The nodes of a further cluster end with its name.
                let cluster = step.node.find('.').map_or("", |dot| &step.node[dot..]);
                Step::new(step.event, step.t_us, &format!("controllers{cluster}"), &metadata_record(record).1)
            }
            _ => step,
        })
    };
    outcome.trace.iter().flatten().filter_map(change).collect()
}
