//! Selects the six most informative events: the symptom, the first violated rule, the replicas that had the
//! records, the leader election and its reason, and the faults that were necessary.

use broker::collections::sort_by_key;
use broker::trace::Observation;
use reports::Report;
use reports::model::{Anomaly, Effect, Experiment, Fault, Step};

use super::{ExplainContext, fired};
use crate::check::{self, Kind};
use crate::history::HistoryEvent;
use crate::plan::Plan;
use crate::report::{node, step};
use crate::trace::{Fact, TraceEvent};
use crate::triage::{Symptom, booted};

const LINES: usize = 6;

/// Selects the events of the explanation, in time order. The last one is the symptom.
pub(super) fn choose(context: &ExplainContext<'_>, report: &Report, faults: &[Experiment]) -> Vec<Step> {
    let plan = &context.outcome.plan;
    let rule = first_broken_rule(context);
    let cause = rule.as_ref().unwrap_or(context.symptom);
    let (evidence_steps, of_cause) =
        (evidence_steps(context, context.symptom, report), evidence_steps(context, cause, report));
    let of = |evidence_steps: &[(Kind, Step)], kinds: &[Kind]| -> Vec<Step> {
        evidence_steps
            .iter()
            .rev()
            .filter(|(kind, _)| kinds.contains(kind))
            .map(|(_, step)| step.clone())
            .collect()
    };
    // The first of each kind, then the second of each, and so on.
    let kinds = [
        vec![seen(plan, context.symptom)],
        rule.iter().map(|rule| seen(plan, rule)).collect(),
        of(&evidence_steps, &[Kind::Ack]),
        of(&evidence_steps, &[Kind::Election]).into_iter().take(1).collect(),
        needed(context, faults, cause),
        of(&evidence_steps, &[Kind::Cut, Kind::Lost]),
        of_clients(context),
        of(&of_cause, &[Kind::Change, Kind::Proposal, Kind::Quorum]),
    ];
    let mut lines: Vec<Step> = Vec::new();
    for step in (0..LINES).flat_map(|nth| kinds.iter().filter_map(move |steps| steps.get(nth))) {
        add(&mut lines, step);
    }
    sort_by_key(&mut lines, |line| line.event);
    lines
}

/// Returns the faults that may have been necessary for the symptom. Those before the cause come first. Among
/// them, held messages and data loss come first, since the other lines do not reveal them; then the most
/// recent.
fn needed(context: &ExplainContext<'_>, faults: &[Experiment], cause: &Symptom) -> Vec<Step> {
    let is_idle = |event| faults.iter().any(|row| row.event == Some(event) && row.effect == Effect::None);
    let mut needed: Vec<&Fault> = context.firings().iter().rev().filter(|one| !is_idle(one.event)).collect();
    let is_telling =
        |one: &Fault| one.kind == "hold" || one.mode.as_ref().is_some_and(|mode| mode != "process");
    sort_by_key(&mut needed, |one| (one.event > cause.event(), !is_telling(one)));
    needed.into_iter().map(fired).collect()
}

/// Adds a step, merging steps on the same node at the same time into one line.
fn add(lines: &mut Vec<Step>, step: &Step) {
    let has_room = lines.len() < LINES;
    match lines.iter_mut().find(|line| (line.t_us, &line.node) == (step.t_us, &step.node)) {
        Some(line) if line.description.contains(&step.description) => {}
        Some(line) if step.event <= line.event => {
            line.description = format!("{}; {}", step.description, line.description)
        }
        Some(line) => {
            (line.description, line.event) =
                (format!("{}; {}", line.description, step.description), step.event)
        }
        None if has_room => lines.push(step.clone()),
        None => {}
    }
}

/// Returns the first violation before the symptom, of a check at any level. It names the mechanism.
fn first_broken_rule(context: &ExplainContext<'_>) -> Option<Symptom> {
    let all = context.outcome.check_results.findings.iter().flat_map(Symptom::of_finding);
    all.filter(|one| one.anomaly().is_none() && one.event() < context.symptom.event())
        .min_by_key(Symptom::event)
}

fn seen(plan: &Plan, symptom: &Symptom) -> Step {
    Step::new(symptom.event(), symptom.at().0, &node(plan, symptom.question().host), &symptom.sentence())
}

/// Returns the steps of the symptom's evidence, with the reason for each ISR change.
fn evidence_steps(context: &ExplainContext<'_>, symptom: &Symptom, report: &Report) -> Vec<(Kind, Step)> {
    let plan = &context.outcome.plan;
    let evidence = check::evidence(plan, context.trace(), &symptom.question()).unwrap_or_default();
    let told = |(kind, evidence)| {
        let mut step = step(plan, &evidence);
        if let Some(change) = report.isr_changes.iter().find(|change| change.event == Some(step.event)) {
            step.description = format!("{} ({})", step.description, change.reason);
        }
        (kind, step)
    };
    // The initial creation of a partition explains nothing.
    let begin = booted(context.outcome);
    evidence
        .into_iter()
        .filter(|(kind, step)| *kind != Kind::Change || step.event > begin)
        .map(told)
        .collect()
}

/// Returns the relevant client events, latest first: assignments, revocations and offset commits if the
/// symptom concerns a group; position resets if records are unread; failed sends if records are failed or
/// duplicated.
fn of_clients(context: &ExplainContext<'_>) -> Vec<Step> {
    let sentence = context.symptom.sentence();
    let (anomaly, place) = (context.symptom.anomaly(), context.symptom.question().partition);
    let is_about = |event: &&TraceEvent| match &event.fact {
        Fact::Client(
            HistoryEvent::GroupAssigned { group, .. } | HistoryEvent::GroupRevoked { group, .. },
        )
        | Fact::Node(Observation::GroupTarget { group, .. }) => sentence.contains(&format!("group {group}")),
        Fact::Node(Observation::OffsetCommitAccepted { group, partition, .. }) => {
            sentence.contains(&format!("group {group}, {partition}"))
        }
        Fact::Client(HistoryEvent::Positioned { partition, .. }) => {
            anomaly == Some(Anomaly::Unread) && place == Some(partition)
        }
        Fact::Client(HistoryEvent::Failed { .. } | HistoryEvent::Refused { .. }) => {
            matches!(anomaly, Some(Anomaly::Failed | Anomaly::Duplicated))
        }
        _ => false,
    };
    let mut events: Vec<&TraceEvent> = context.trace().iter().rev().filter(is_about).collect();
    // Keep only the latest event of each host.
    let mut hosts = std::collections::BTreeSet::new();
    events.retain(|event| hosts.insert(event.host));
    events.into_iter().map(|event| context.step(event)).collect()
}
