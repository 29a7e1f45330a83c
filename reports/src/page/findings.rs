//! The findings and cluster events on the page of a run, worded as on the terminal.

use serde::Serialize;

use crate::model::{CheckLevel, HarmSubject, Report, ResponsibleEvent, Step};
use crate::render::{style::Tone, timeline, verdict, witness};

/// A violation, a panic or an anomaly.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    kind: Kind,
    /// The title of the finding: the name of the violated check, `panic of NODE`, or `harm`.
    name: String,
    /// A one-sentence summary.
    text: String,
    /// What is affected, if that is known.
    #[serde(rename = "partition")]
    pub subject: Option<HarmSubject>,
    /// The source of the violated rule.
    spec: Option<String>,
    /// The event at which the finding was observed.
    event: u64,
    t_us: u64,
    steps: Vec<FindingEvent>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    /// A violation that fails the run.
    Violated,
    /// A violation that does not affect the verdict.
    Warning,
    Harm,
}

/// One event that led to a finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct FindingEvent {
    event: u64,
    t_us: u64,
    node: String,
    description: String,
}

/// An entry in the page's list of faults, elections and ISR changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct ClusterEvent {
    event: Option<u64>,
    t_us: u64,
    node: String,
    description: String,
    is_bad: bool,
}

/// Returns the findings of a run, most severe first.
pub(super) fn collect(report: &Report) -> Vec<Finding> {
    let panics = report.cluster.panics.iter().map(|panic| Finding {
        kind: Kind::Violated,
        name: format!("panic of {}", panic.node),
        text: panic.text(),
        subject: None,
        spec: None,
        event: panic.event,
        t_us: panic.t_us,
        steps: Vec::new(),
    });
    panics.chain(violated(report)).chain(harm(report)).collect()
}

fn violated(report: &Report) -> impl Iterator<Item = Finding> {
    witness::violated_by_importance(report).into_iter().map(|check| {
        let witness = check.witness.clone().unwrap_or_default();
        let seen = witness.final_bad_event.or(witness.first_bad_event);
        let shown = witness.steps.iter().find(|step| Some(step.event) == seen).or(witness.steps.last());
        Finding {
            kind: if check.level == CheckLevel::Error { Kind::Violated } else { Kind::Warning },
            name: check.name.clone(),
            text: verdict::check_summary(check),
            event: shown.map_or(report.run.fingerprint.events, |step| step.event),
            t_us: shown.map_or(report.run.time.end_us, |step| step.t_us),
            subject: witness.partition.map(HarmSubject::Partition),
            spec: witness.spec,
            steps: witness.steps.iter().map(of_step).collect(),
        }
    })
}

fn of_step(step: &Step) -> FindingEvent {
    FindingEvent {
        event: step.event,
        t_us: step.t_us,
        node: step.node.clone(),
        description: step.description.clone(),
    }
}

fn harm(report: &Report) -> impl Iterator<Item = Finding> {
    report.effects.iter().filter_map(|effect| {
        let losses: Vec<_> = report.anomalies_of(effect).map(|(_, loss)| loss).collect();
        let mut steps: Vec<_> = losses.iter().flat_map(|loss| &loss.responsible).map(of_cause).collect();
        steps.sort_by_key(|step| step.event);
        steps.dedup();
        let last = steps.last();
        Some(Finding {
            kind: Kind::Harm,
            name: "harm".to_owned(),
            text: effect.to_string(),
            subject: Some(losses.first()?.subject.clone()),
            spec: None,
            event: last.map_or(report.run.fingerprint.events, |step| step.event),
            t_us: last.map_or(report.run.time.end_us, |step| step.t_us),
            steps,
        })
    })
}

fn of_cause(cause: &ResponsibleEvent) -> FindingEvent {
    let node = cause.subject.as_deref();
    let description = cause.action.as_str();
    FindingEvent {
        event: cause.event,
        t_us: cause.t_us,
        node: node.unwrap_or("fault").to_owned(),
        description: description.to_owned(),
    }
}

/// Returns the faults, elections and ISR changes in chronological order, and the number of omitted entries.
pub(super) fn cluster_events(report: &Report) -> (Vec<ClusterEvent>, usize) {
    /// The maximum number of entries on the page.
    const LIMIT: usize = 400;
    let (entries, omitted) = timeline::entries(report, LIMIT);
    let convert = |entry: timeline::Entry| ClusterEvent {
        event: entry.event,
        t_us: entry.t_us,
        node: entry.node,
        description: entry.description,
        is_bad: entry.tone == Tone::Bad,
    };
    (entries.into_iter().map(convert).collect(), omitted)
}
