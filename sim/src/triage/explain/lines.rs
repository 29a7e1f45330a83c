//! Selects the six most informative events: the symptom, the first violated rule, the replicas that had the
//! records, the leader election and its reason, and the faults that were necessary.

use broker::collections::sort_by_key;
use broker::trace::Observation;
use reports::Report;
use reports::model::{Anomaly, Effect, Experiment, Fault, Step};

use super::{ExplainContext, fault_step};
use crate::checks::EvidenceKind;
use crate::history::HistoryEvent;
use crate::plan::Plan;
use crate::report::{node, step};
use crate::trace::{EventData, TraceEvent};
use crate::triage::{Symptom, clients_start_event};

const LINES: usize = 6;

/// Selects the events of the explanation, in time order. The last one is the symptom.
pub(super) fn choose(context: &ExplainContext<'_>, report: &Report, faults: &[Experiment]) -> Vec<Step> {
    let plan = &context.outcome.plan;
    let rule = first_violation(context);
    let cause = rule.as_ref().unwrap_or(context.symptom);
    let (evidence_steps, of_cause) =
        (evidence_steps(context, context.symptom, report), evidence_steps(context, cause, report));
    let of = |evidence_steps: &[(EvidenceKind, Step)], kinds: &[EvidenceKind]| -> Vec<Step> {
        evidence_steps
            .iter()
            .rev()
            .filter(|(kind, _)| kinds.contains(kind))
            .map(|(_, step)| step.clone())
            .collect()
    };
    // The first of each kind, then the second of each, and so on.
    let kinds = [
        vec![symptom_step(plan, context.symptom)],
        rule.iter().map(|rule| symptom_step(plan, rule)).collect(),
        of(&evidence_steps, &[EvidenceKind::Ack]),
        of(&evidence_steps, &[EvidenceKind::Election]).into_iter().take(1).collect(),
        needed(context, faults, cause),
        of(&evidence_steps, &[EvidenceKind::Share, EvidenceKind::Tiering]),
        of(&evidence_steps, &[EvidenceKind::Truncation, EvidenceKind::Lost]),
        steps_across_clusters(context),
        client_steps(context),
        of(&of_cause, &[EvidenceKind::Change, EvidenceKind::Proposal, EvidenceKind::Quorum]),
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
/// recent. Restarts come last, because they only undo other faults.
fn needed(context: &ExplainContext<'_>, faults: &[Experiment], cause: &Symptom) -> Vec<Step> {
    let is_idle = |event| faults.iter().any(|row| row.event == Some(event) && row.effect == Effect::None);
    let mut needed: Vec<&Fault> =
        context.firings().iter().rev().filter(|fault| !is_idle(fault.event)).collect();
    let is_informative =
        |fault: &Fault| fault.kind == "hold" || fault.mode.as_ref().is_some_and(|mode| mode != "process");
    sort_by_key(&mut needed, |fault| {
        (fault.event > cause.event(), !is_informative(fault), fault.kind == "restart")
    });
    needed.into_iter().map(fault_step).collect()
}

/// Returns the events that a finding names, latest first, if they may be outside of the first cluster's trace.
fn steps_across_clusters(context: &ExplainContext<'_>) -> Vec<Step> {
    let (outcome, symptom) = (context.outcome, context.symptom);
    let is_shown =
        |event| event == symptom.event() || context.firings().iter().any(|firing| firing.event == event);
    let named = symptom
        .named_events()
        .into_iter()
        .rev()
        .filter(|(event, ..)| outcome.plan.has_other_clusters() && !is_shown(*event));
    let host = |number| outcome.traced_event(number).map(|(event, plan)| node(plan, event.host));
    named
        .filter_map(|(event, at, description)| Some(Step::new(event, at.0, &host(event)?, description)))
        .collect()
}

/// Adds a step, merging steps on the same node at the same time into one line.
fn add(lines: &mut Vec<Step>, step: &Step) {
    let has_capacity = lines.len() < LINES;
    match lines.iter_mut().find(|line| (line.t_us, &line.node) == (step.t_us, &step.node)) {
        Some(line) if line.description.contains(&step.description) => {}
        Some(line) if step.event <= line.event => {
            line.description = format!("{}; {}", step.description, line.description)
        }
        Some(line) => {
            (line.description, line.event) =
                (format!("{}; {}", line.description, step.description), step.event)
        }
        None if has_capacity => lines.push(step.clone()),
        None => {}
    }
}

/// Returns the first violation before the symptom, of a check at any level. It names the mechanism.
fn first_violation(context: &ExplainContext<'_>) -> Option<Symptom> {
    let all = context.outcome.check_results.findings.iter().flat_map(Symptom::of_finding);
    all.filter(|symptom| symptom.anomaly().is_none() && symptom.event() < context.symptom.event())
        .min_by_key(Symptom::event)
}

fn symptom_step(plan: &Plan, symptom: &Symptom) -> Step {
    Step::new(
        symptom.event(),
        symptom.at().0,
        &node(plan, symptom.explain_query().host),
        &symptom.event_summary(),
    )
}

/// Returns the steps of the symptom's evidence, with the reason for each ISR change.
fn evidence_steps(
    context: &ExplainContext<'_>,
    symptom: &Symptom,
    report: &Report,
) -> Vec<(EvidenceKind, Step)> {
    let query = symptom.explain_query();
    let cluster = context.outcome.cluster_of(&query);
    let plan = &cluster.plan;
    let evidence = diagnosis::evidence(plan, context.trace_of(cluster), &query).unwrap_or_default();
    let with_reason = |(kind, evidence)| {
        let mut step = step(plan, &evidence);
        if let Some(change) = report.isr_changes.iter().find(|change| change.event == Some(step.event)) {
            step.description = format!("{} ({})", step.description, change.reason);
        }
        (kind, step)
    };
    // The initial creation of a partition explains nothing.
    let begin = clients_start_event(context.outcome);
    evidence
        .into_iter()
        .filter(|(kind, step)| *kind != EvidenceKind::Change || step.event > begin)
        .map(with_reason)
        .collect()
}

/// Returns the relevant client events, latest first: assignments, revocations and offset commits if the
/// symptom concerns a group; position resets if records are unread; failed sends if records are failed or
/// duplicated.
fn client_steps(context: &ExplainContext<'_>) -> Vec<Step> {
    let symptom = context.symptom;
    let query = symptom.explain_query();
    let cluster = context.outcome.cluster_of(&query);
    let (anomaly, place) = (symptom.anomaly(), query.partition);
    let is_of_share_group = context.outcome.plan.share_groups.keys().any(|id| symptom.is_about_group(id));
    let is_about = |event: &&TraceEvent| match &event.data {
        EventData::Client(
            HistoryEvent::GroupAssigned { group, .. } | HistoryEvent::GroupRevoked { group, .. },
        )
        | EventData::Node(Observation::GroupTarget { group, .. }) => symptom.is_about_group(group),
        EventData::Node(Observation::OffsetCommitAccepted { group, partition, .. }) => {
            symptom.is_about_stored_offset() && symptom.is_about_group(group) && place == Some(partition)
        }
        EventData::Client(HistoryEvent::Positioned { partition, .. }) => {
            anomaly == Some(Anomaly::Unread) && place == Some(partition) && !is_of_share_group
        }
        EventData::Client(HistoryEvent::Failed { .. } | HistoryEvent::Refused { .. }) => {
            matches!(anomaly, Some(Anomaly::Failed | Anomaly::Duplicated))
        }
        _ => false,
    };
    let mut events: Vec<&TraceEvent> = context.trace_of(cluster).iter().rev().filter(is_about).collect();
    // Keep only the latest event of each host.
    let mut hosts = std::collections::BTreeSet::new();
    events.retain(|event| hosts.insert(event.host));
    events.into_iter().map(|event| context.step(event)).collect()
}
