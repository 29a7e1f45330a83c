//! `application-recovers`: a command exits only because of a fault, and resumes without help.

use std::ops::Range;

use broker::time::{Duration, Instant};
use reports::model::ProcessExit;
use reports::time::rounded_seconds;
use state::ranges::RangeSet;
use state::{CommandStall, EndOfRun, Model, ProcessEnd};
use thiserror::Error;

use crate::{Check, Findings, Interest, Violation};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum RecoveryViolation {
    #[error("the command failed: {error}")]
    CommandFailed { error: String },
    #[error("{host} is in a crash loop from {}: {error}", rounded_seconds(since.0))]
    CrashLoop { host: String, since: Instant, error: String },
    #[error("{host} exited at {} without a fault: {error}", rounded_seconds(at.0))]
    ExitWithoutFault { host: String, at: Instant, error: String },
    #[error(
        "group {group} was stuck from {} until {host} was stopped at {}",
        rounded_seconds(from.0),
        rounded_seconds(to.0)
    )]
    Stuck { group: String, from: Instant, host: String, to: Instant },
}

/// How long a running consumer may stall while no fault is active.
const RECOVERY_TIME: Duration = Duration::from_micros(reports::model::WARNING_US);

/// Checks that no instance of a command exits with an error unless a fault was active shortly before, that none is in a
/// crash loop, and that no consumer stalls until the scenario restarts it. Source: ours.
#[derive(Debug, Default)]
pub struct ApplicationRecovers;

impl Check for ApplicationRecovers {
    fn interest(&self) -> Interest {
        Interest::NOTHING
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let plan = &model.config().plan;
        if !plan.runs_command {
            return;
        }
        let progress = &model.external().progress;
        let mut problems = Vec::new();
        for instance in &plan.applications {
            findings.count_comparison(1);
            let process_ends = progress.process_ends.iter().filter(|stop| stop.host == instance.host);
            let exits: Vec<&ProcessEnd> = process_ends.filter(|stop| stop.error.is_some()).collect();
            if instance.once {
                problems.extend(exits.first().map(|exit| {
                    (*exit, RecoveryViolation::CommandFailed { error: error_of(exit).to_owned() })
                }));
            } else if plan.expect.max_exits.is_none() {
                problems.extend(wrong_exit(&exits, model));
            }
        }
        let stalls = progress.stalls(end, model);
        problems.extend(stalls.iter().filter_map(|stall| dead_consumer(stall, model)).take(1));
        problems.sort_by_key(|(stop, _)| stop.event);
        for (stop, problem) in problems {
            // The timeline is the evidence, not the last events of the run.
            let violation = Violation::detected_at_end(end, model, None, problem);
            findings.violation(Violation {
                event: stop.event,
                at: stop.at,
                host: Some(stop.host),
                steps: Vec::new(),
                ..violation
            });
        }
    }
}

fn error_of(exit: &ProcessEnd) -> &str {
    exit.error.as_deref().unwrap_or_default()
}

/// Returns the crash loop of an instance, or else its first exit without a fault.
fn wrong_exit<'a>(exits: &[&'a ProcessEnd], model: &Model) -> Option<(&'a ProcessEnd, RecoveryViolation)> {
    let times_us: Vec<u64> = exits.iter().map(|exit| exit.at.0).collect();
    if let Some(exit) = ProcessExit::crash_loop_start(&times_us).map(|index| exits[index]) {
        return Some((
            exit,
            RecoveryViolation::CrashLoop {
                host: model.name(exit.host),
                since: exit.at,
                error: error_of(exit).to_owned(),
            },
        ));
    }
    let has_no_fault = |exit: &&&ProcessEnd| {
        let since = exit.at.saturating_sub(Duration::from_micros(ProcessExit::FAULT_WINDOW_US));
        model.faults_during(&(since..exit.at)).is_empty()
    };
    let exit = exits.iter().find(has_no_fault)?;
    Some((
        exit,
        RecoveryViolation::ExitWithoutFault {
            host: model.name(exit.host),
            at: exit.at,
            error: error_of(exit).to_owned(),
        },
    ))
}

/// Returns the problem of a stall in which the last consumer of the partition ran on without a fault, until the
/// scenario stopped it.
fn dead_consumer<'a>(stall: &CommandStall, model: &'a Model) -> Option<(&'a ProcessEnd, RecoveryViolation)> {
    let Range { start, end } = stall.period;
    let mut stops = model.external().progress.process_ends.iter();
    let stop = stops.find(|stop| Some(stop.host) == stall.last_host && stop.at >= start)?;
    let without_faults = time_without_faults(start..stop.at, model);
    if stop.at > end || stop.error.is_some() || without_faults <= RECOVERY_TIME {
        return None;
    }
    let problem = RecoveryViolation::Stuck {
        group: stall.subject.to_string(),
        from: start,
        host: model.name(stop.host),
        to: stop.at,
    };
    Some((stop, problem))
}

fn time_without_faults(period: Range<Instant>, model: &Model) -> Duration {
    let active: RangeSet =
        model.fault_periods().map(|(_, period)| period.start.0 as i64..period.end.0 as i64).collect();
    let gaps = active.gaps(period.start.0 as i64, period.end.0 as i64);
    Duration::from_micros(gaps.into_iter().map(|(from, to)| (to - from) as u64).sum())
}
