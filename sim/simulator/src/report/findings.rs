//! Converts the checker's results for the report: checks, witnesses, harm and coverage.

use broker::collections::{sort, sort_by_key};
use checks::{Finding, Violation};
use diagnosis::{ExplainQuery, Explanation, explain};
use plan::{HostId, Plan};
use reports::model as m;
use reports::model::Offset;
use run::RunOutcome;
use scenarios::model::Level;
use state::EvidenceStep;

/// The node name shown for events that belong to no machine.
const WORLD: &str = "world";

pub(super) fn checks(outcome: &RunOutcome) -> Vec<m::Check> {
    outcome.check_results.findings.iter().map(|finding| check(outcome, finding)).collect()
}

fn check(outcome: &RunOutcome, finding: &Finding) -> m::Check {
    m::Check {
        name: finding.check.to_owned(),
        level: match finding.level {
            Level::Error => m::CheckLevel::Error,
            Level::Warn => m::CheckLevel::Warn,
            Level::Off => m::CheckLevel::Info,
        },
        result: finding.result,
        count: finding.count,
        examined: finding.examined,
        evaluations: finding.evaluations,
        explained: finding.explained,
        causes: finding.causes.iter().copied().collect(),
        anomalies: m::Anomaly::ALL
            .into_iter()
            .filter(|kind| finding.harms.iter().any(|harm| harm.anomaly == *kind))
            .collect(),
        skipped: finding
            .skipped
            .iter()
            .map(|(reason, count)| m::Skipped { count: *count, reason: (*reason).to_owned() })
            .collect(),
        summary: finding.summary(),
        further_violations: further_violations(outcome, finding),
        witness: finding.violations.first().map(|violation| witness(outcome, finding.check, violation)),
    }
}

/// Returns the summaries of a check's later violations, if the clients are real. Each of them may have its own bug.
fn further_violations(outcome: &RunOutcome, finding: &Finding) -> Vec<String> {
    let is_of_clients = checks::CHECKS.iter().any(|row| row.name == finding.check && row.external.is_some());
    if outcome.plan.served.is_none() || !is_of_clients {
        return Vec::new();
    }
    finding.violations.iter().skip(1).map(|violation| violation.summary.clone()).collect()
}

/// Builds the witness of a violation. Only a check's first violation gets one, since later ones usually
/// follow from it.
fn witness(outcome: &RunOutcome, check: &str, violation: &Violation) -> m::Witness {
    let plan = &outcome.plan;
    let explained = explanation(outcome, &ExplainQuery::of_violation(check, violation));
    let Explanation { steps, records } =
        explained.unwrap_or_else(|| Explanation { steps: violation.steps.clone(), ..Explanation::default() });
    let row = checks::CHECKS.iter().find(|row| row.name == check);
    let is_history = row.is_some_and(|row| row.kind == checks::CheckKind::History);
    let seen = Some(violation.event);
    m::Witness {
        partition: violation.partition.as_ref().map(state::partition_name),
        offsets: violation.offsets.map(|(first, last)| [Offset(first), Offset(last)]),
        keys_sample: records,
        steps: steps.iter().map(|step| self::step(plan, step)).collect(),
        spec: row.map(|row| row.source.to_owned()),
        // A state check detects a violation when it becomes inevitable, a history check when a client can
        // observe it.
        first_bad_event: if is_history { None } else { seen },
        final_bad_event: if is_history { seen } else { None },
    }
}

/// Converts a step of the checker's evidence to a report step.
pub(crate) fn step(plan: &Plan, step: &EvidenceStep) -> m::Step {
    m::Step {
        event: step.event,
        t_us: step.at.0,
        node: node(plan, step.host),
        description: match &step.label {
            Some(label) => format!("{} ({label})", step.description),
            None => step.description.clone(),
        },
        offset: step.state.offset.map(Offset),
        leader_epoch: step.state.leader_epoch,
        partition_epoch: step.state.partition_epoch,
        hw: step.state.high_watermark.map(Offset),
        leo: step.state.log_end.map(Offset),
    }
}

/// Returns the events that explain a finding, if the trace was kept and includes the finding.
fn explanation(outcome: &RunOutcome, query: &ExplainQuery<'_>) -> Option<Explanation> {
    let cluster = outcome.cluster_of(query);
    explain(&cluster.plan, cluster.trace.as_deref()?, query)
}

/// Returns the name of a host, or `world` for an event that belongs to no host.
pub fn node(plan: &Plan, host: Option<HostId>) -> String {
    host.map_or(WORLD, |host| plan.host_name(host)).to_owned()
}

/// Returns the harm, each with the events responsible.
pub(super) fn anomalies(outcome: &RunOutcome) -> Vec<m::ReportedAnomaly> {
    let harms = outcome.harms.iter().enumerate();
    harms.map(|(index, harm)| reported_anomaly(outcome, harm, index < MAX_EXPLAINED)).collect()
}

/// The maximum number of losses that are explained from the trace, which costs one pass each. Later losses
/// list only the events that their cause names.
const MAX_EXPLAINED: usize = 64;

/// Converts a harm. With `uses_trace`, it is also explained from the trace.
fn reported_anomaly(outcome: &RunOutcome, loss: &checks::Harm, uses_trace: bool) -> m::ReportedAnomaly {
    let responsible_events = loss.responsible.iter().map(|cause| {
        let partition = cause.partition.as_ref().map(ToString::to_string);
        m::ResponsibleEvent::new(cause.fault.clone(), cause.event, cause.at.0, partition, &cause.description)
    });
    let explained = if uses_trace && loss.has_explanation() {
        explanation(outcome, &ExplainQuery::of_harm(loss))
    } else {
        None
    };
    let mut responsible: Vec<m::ResponsibleEvent> = match explained {
        // Skip the last step, which repeats the loss's `reason`.
        Some(explanation) => {
            explanation.steps.iter().rev().skip(1).rev().map(|step| cause(&outcome.plan, step)).collect()
        }
        None => Vec::new(),
    };
    // Add the events that the cause names, unless the explanation already has them.
    for cause in responsible_events {
        if !responsible.iter().any(|explained| explained.event == cause.event) {
            responsible.push(cause);
        }
    }
    sort_by_key(&mut responsible, |cause| cause.event);
    m::ReportedAnomaly {
        anomaly: loss.anomaly,
        cause: Some(loss.cause.kind()),
        subject: loss.subject.clone(),
        offsets: [Offset(loss.offsets.0), Offset(loss.offsets.1)],
        count: loss.records,
        reason: loss.reason.clone(),
        outage: loss.cause.outage(),
        effect: loss.effect,
        is_written_by_mirror: loss.is_written_by_mirror,
        responsible,
    }
}

/// Converts a step to a responsible event. The node is prepended, except for a fault, which names its own
/// targets.
fn cause(plan: &Plan, step: &EvidenceStep) -> m::ResponsibleEvent {
    let node = step.fault.is_none().then(|| node(plan, step.host));
    m::ResponsibleEvent::new(step.fault.clone(), step.event, step.at.0, node, &step.description)
}

/// Returns the coverage of a run. The probes are the counters that `[expect] reach` can name.
pub(super) fn coverage(outcome: &RunOutcome) -> m::Coverage {
    let counts = outcome.check_results.coverage.all();
    let missed = counts.iter().filter(|(_, count)| *count == 0).map(|(name, _)| (*name).to_owned());
    let mut missed: Vec<String> = missed.collect();
    sort(&mut missed);
    let counters_total = counts.len() as u64;
    m::Coverage { counters_hit: counters_total - missed.len() as u64, counters_total, missed }
}
