//! What the judge found.

use broker::collections::{sort, sort_by_key};
use reports::model as m;
use reports::model::Offset;
use scenarios::model::Level;

use crate::check::{self, EvidenceStep, Finding, Question, Story, Violation, explain};
use crate::plan::{HostId, Plan};
use crate::run::Outcome;

/// Shown in the place of a machine for what concerns the whole world.
const WORLD: &str = "world";

pub(super) fn checks(outcome: &Outcome) -> Vec<m::Check> {
    outcome.judgement.findings.iter().map(|finding| check(outcome, finding)).collect()
}

fn check(outcome: &Outcome, finding: &Finding) -> m::Check {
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
        skipped: finding
            .skipped
            .iter()
            .map(|(reason, count)| m::Skipped { count: *count, reason: (*reason).to_owned() })
            .collect(),
        summary: finding.summary(),
        witness: finding.violations.first().map(|violation| witness(outcome, finding.check, violation)),
    }
}

/// The first violation in full: it is the cause, later ones follow from it more often than not.
fn witness(outcome: &Outcome, check: &str, violation: &Violation) -> m::Witness {
    let plan = &outcome.plan;
    let told = story(outcome, &Question::of_violation(check, violation));
    let Story { steps, records } =
        told.unwrap_or_else(|| Story { steps: violation.steps.clone(), ..Story::default() });
    let row = check::CHECKS.iter().find(|row| row.name == check);
    let is_history = row.is_some_and(|row| row.kind == check::CheckKind::History);
    let seen = Some(violation.event);
    m::Witness {
        partition: violation.partition.as_ref().map(ToString::to_string),
        offsets: violation.offsets.map(|(first, last)| [Offset(first), Offset(last)]),
        keys_sample: records,
        steps: steps.iter().map(|step| self::step(plan, step)).collect(),
        spec: row.map(|row| row.source.to_owned()),
        // A state check sees it where it becomes inevitable, a history check where a client could see it.
        first_bad_event: if is_history { None } else { seen },
        final_bad_event: if is_history { seen } else { None },
    }
}

/// A piece of evidence as a report tells it.
pub(crate) fn step(plan: &Plan, step: &EvidenceStep) -> m::Step {
    m::Step {
        event: step.event,
        t_us: step.at.0,
        node: node(plan, step.host),
        what: step.what.clone(),
        offset: step.facts.offset.map(Offset),
        leader_epoch: step.facts.leader_epoch,
        partition_epoch: step.facts.partition_epoch,
        hw: step.facts.high_watermark.map(Offset),
        leo: step.facts.log_end.map(Offset),
    }
}

/// The story of a finding, if the trace was kept and reaches so far.
fn story(outcome: &Outcome, question: &Question<'_>) -> Option<Story> {
    explain(&outcome.plan, outcome.trace.as_deref()?, question)
}

/// Where something happened.
pub(crate) fn node(plan: &Plan, host: Option<HostId>) -> String {
    host.map_or(WORLD, |host| plan.host_name(host)).to_owned()
}

/// Losses that the configuration allows, each with its story.
pub(super) fn permitted_losses(outcome: &Outcome) -> Vec<m::PermittedLoss> {
    let losses = outcome.losses().into_iter().enumerate();
    losses
        .map(|(index, (check, loss))| permitted_loss(outcome, (index < STORIES).then_some(check), loss))
        .collect()
}

/// Each story costs a pass over the trace, so later losses list only the events that their cause names.
const STORIES: usize = 64;

/// `check` is the check whose story is told, if one is.
fn permitted_loss(outcome: &Outcome, check: Option<&str>, loss: &check::PermittedLoss) -> m::PermittedLoss {
    let known = loss.responsible.iter().map(|cause| m::Responsible {
        fault: cause.fault.clone(),
        event: cause.event,
        t_us: cause.at.0,
        what: cause.what.clone(),
    });
    let told =
        check.filter(|_| loss.has_story()).and_then(|check| story(outcome, &Question::of_loss(check, loss)));
    let mut responsible: Vec<m::Responsible> = match told {
        // The last step is the clause that allows it, which the loss says itself.
        Some(story) => {
            story.steps.iter().rev().skip(1).rev().map(|step| cause(&outcome.plan, step)).collect()
        }
        None => Vec::new(),
    };
    // The clause names who is responsible; the story tells how it came to that.
    for cause in known {
        if !responsible.iter().any(|told| told.event == cause.event) {
            responsible.push(cause);
        }
    }
    sort_by_key(&mut responsible, |cause| cause.event);
    m::PermittedLoss {
        anomaly: loss.anomaly,
        cause: Some(loss.cause),
        partition: loss.place(),
        offsets: [Offset(loss.offsets.0), Offset(loss.offsets.1)],
        count: loss.records,
        reason: loss.reason.clone(),
        prevented_by: loss.prevented_by.clone(),
        responsible,
    }
}

/// One step as a cause; a fault says itself whom it strikes.
fn cause(plan: &Plan, step: &EvidenceStep) -> m::Responsible {
    let what = match &step.fault {
        // Who is responsible has its own field.
        Some(_) => step.what.rsplit_once(" (").map_or(&*step.what, |(what, _)| what).to_owned(),
        None => format!("{}: {}", node(plan, step.host), step.what),
    };
    m::Responsible { fault: step.fault.clone(), event: step.event, t_us: step.at.0, what }
}

/// The goals of the language are the probes: what of them a run has seen.
pub(super) fn coverage(outcome: &Outcome) -> m::Coverage {
    let counts = outcome.judgement.coverage.all();
    let missed = counts.iter().filter(|(_, count)| *count == 0).map(|(name, _)| (*name).to_owned());
    let mut missed: Vec<String> = missed.collect();
    sort(&mut missed);
    let probes_total = counts.len() as u64;
    m::Coverage { probes_hit: probes_total - missed.len() as u64, probes_total, missed }
}
