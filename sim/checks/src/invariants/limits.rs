//! The `within-limits` check: what clients experienced stays within the limits that the scenario sets.

use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use reports::model::{MirrorFlow, SiteFailover, Stall, WITHIN_LIMITS};
use reports::render::counted;
use reports::time::seconds;
use state::{CheckerConfig, EndOfRun, Model, ModelStep, Unsettled};
use thiserror::Error;

use crate::measure::readers::ReaderProgress;
use crate::problem::display_or;
use crate::{Check, Findings, Interest, Measurements, Violation};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum LimitViolation {
    #[error("{seen}, expected at most {} (max_unavailable)", seconds(*limit_us))]
    Unavailable { seen: Measurement, limit_us: u64 },
    #[error("{seen}, expected at most {limit} (max_lag)")]
    Lag { seen: Measurement, limit: u64 },
    #[error("{seen}, expected at most {limit} (max_dropped)")]
    Dropped { seen: Measurement, limit: u64 },
    #[error("{seen}, expected at most {limit} (max_exits)")]
    Exits { seen: Measurement, limit: u64 },
    #[error("{seen}, expected at most {limit} (max_stuck)")]
    Stuck { seen: Measurement, limit: u64 },
}

/// A value that a limit applies to.
#[derive(Debug, Error)]
enum Measurement {
    #[error("the lag of group {group} on the cluster of its producers reached {count}")]
    UnreachableLag { group: String, count: u64 },
    #[error("{writes} {partition} were unavailable for {}", seconds(*us))]
    WritesUnavailable { writes: String, partition: String, us: u64 },
    #[error("reads of {partition} were unavailable for {}", seconds(*us))]
    ReadsUnavailable { partition: String, us: u64 },
    #[error("{}", stall.describe(group))]
    GroupStalled { group: String, stall: Box<Stall> },
    #[error("the flow from {from} to {to} made no progress for {}", seconds(*us))]
    FlowStalled { from: String, to: String, us: u64 },
    #[error("writes stopped for {} in the failover to {to}", seconds(*us))]
    WritesInFailover { us: u64, to: String },
    #[error("group {group} stopped for {} in the failover to {to}", seconds(*us))]
    GroupInFailover { group: String, us: u64, to: String },
    #[error("the lag of the flow from {from} to {to} reached {records}")]
    FlowLag { from: String, to: String, records: u64 },
    #[error("the lag of {reader} reached {records}")]
    ReaderLag { reader: String, records: u64 },
    #[error("the number of records lost in a producer's buffer or deleted early by retention is {count}")]
    DroppedRecords { count: u64 },
    #[error("{host} exited: {reason}; found {}", counted(*count, "error exit"))]
    Exits { host: String, reason: String, count: u64 },
    #[error("{}; found {}", display_or(first, "nothing is stuck"), counted(*count, "endless stall"))]
    EndlessStalls { first: Option<Unsettled>, count: u64 },
}

/// A measured value, what it measures, and the consumer group concerned.
type Measured = (u64, Measurement, Option<String>);

/// Checks the limits of `[expect]` against the measurements of the report. Source: ours.
///
/// Limit (several clusters): `max_unavailable` also limits the recovery time of a failover. If a client never
/// resumes, a run within that limit is inconclusive.
#[derive(Debug, Default)]
pub struct WithinLimits {
    /// The name and the reason of each client that has exited with an error.
    exits: Vec<(String, String)>,
}

impl WithinLimits {
    /// The name of each limit, and whether it is a duration.
    pub const BOUNDS: &[(&str, bool)] = &[
        ("max_unavailable", true),
        ("max_lag", false),
        ("max_dropped", false),
        ("max_exits", false),
        ("max_stuck", false),
    ];

    /// Why `max_lag` is not verified in a cluster without a reader.
    pub const NO_GROUP: &str = "max_lag cannot be checked: no consumer group ran";

    /// Returns whether the scenario sets a limit.
    pub fn is_bounded(config: &CheckerConfig) -> bool {
        config.bounds.contains_key(WITHIN_LIMITS)
    }
}

impl Check for WithinLimits {
    fn interest(&self) -> Interest {
        Interest::STOPPED
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, _findings: &mut Findings) {
        if let (EventData::World(WorldEvent::Stopped { kind: kind @ StopKind::Halt { reason } }), Some(host)) =
            (&event.data, event.host)
            && kind.is_error_exit()
            && !model.is_server(host)
        {
            self.exits.push((model.name(host), reason.to_string()));
        }
    }

    fn check_measurements(
        &mut self,
        measured: &Measurements,
        end: &EndOfRun,
        model: &Model,
        findings: &mut Findings,
    ) {
        let all = [
            outages(measured),
            lags(measured),
            dropped(measured),
            exits(&self.exits),
            stuck(&endless_stalls(measured, end, model)),
        ];
        for ((name, is_duration), mut values) in Self::BOUNDS.iter().zip(all) {
            let Some(limit) = model.config().bound(WITHIN_LIMITS, name) else { continue };
            let unreachable = end.sites.as_ref().map(|sites| sites.unreachable_records()).unwrap_or_default();
            if *name == "max_lag" {
                for (id, count) in &unreachable {
                    let seen = Measurement::UnreachableLag { group: id.to_string(), count: *count };
                    values.push((*count, seen, Some(id.to_string())));
                }
            }
            let has_lost_readers = end.sites.as_ref().is_some_and(|sites| sites.lost_readers() > 0);
            if *is_duration
                && (has_lost_readers
                    || !unreachable.is_empty()
                    || failovers(measured).any(|failover| failover.recovery_time_us.is_none()))
            {
                let reason = "a client never resumed after a failover or the loss of its site";
                findings.unverified.push(format!("{name} cannot be confirmed: {reason}"));
            } else if values.is_empty() && *name == "max_lag" {
                findings.unverified.push(Self::NO_GROUP.to_owned());
                continue;
            }
            findings.count_comparison(values.len() as u64);
            // Of equal values, the one whose description sorts last is reported.
            let highest = values
                .into_iter()
                .max_by_key(|(value, seen, group)| (*value, seen.to_string(), group.clone()));
            if let Some((_, seen, group)) = highest.filter(|(value, ..)| *value > limit) {
                let problem = match *name {
                    "max_unavailable" => LimitViolation::Unavailable { seen, limit_us: limit },
                    "max_lag" => LimitViolation::Lag { seen, limit },
                    "max_dropped" => LimitViolation::Dropped { seen, limit },
                    "max_exits" => LimitViolation::Exits { seen, limit },
                    _ => LimitViolation::Stuck { seen, limit },
                };
                // The timeline is the evidence, not the last events of the run.
                findings.violation(Violation {
                    steps: Vec::new(),
                    group,
                    ..Violation::detected_at_end(end, model, None, problem)
                });
            }
        }
    }
}

impl Measurements {
    /// Returns the longest outage or stall that `max_unavailable` limits, in microseconds.
    pub fn longest_outage_us(&self) -> u64 {
        outages(self).into_iter().map(|(us, ..)| us).max().unwrap_or(0)
    }
}

fn outages(measured: &Measurements) -> Vec<Measured> {
    let mut all = Vec::new();
    for (partition, availability) in &measured.availability {
        let windows = availability
            .windows
            .iter()
            .map(|window| (window.to_us - window.from_us, window.subject() + " to"));
        let (us, writes) = windows.max().unwrap_or_default();
        all.push((us, Measurement::WritesUnavailable { writes, partition: partition.to_string(), us }, None));
        let us = availability.unreadable_us;
        all.push((us, Measurement::ReadsUnavailable { partition: partition.to_string(), us }, None));
    }
    for reader in &measured.readers {
        for stall in &reader.stalls {
            let us = stall.duration_us();
            let seen = match &reader.group {
                Some(id) => Measurement::GroupStalled { group: id.clone(), stall: Box::new(stall.clone()) },
                None => Measurement::ReadsUnavailable { partition: stall.partition.to_string(), us },
            };
            all.push((us, seen, reader.group.clone()));
        }
    }
    for MirrorFlow { from, to, longest_stall_us: us, .. } in flows(measured) {
        all.push((*us, Measurement::FlowStalled { from: from.clone(), to: to.clone(), us: *us }, None));
    }
    for SiteFailover { to, writes_unavailable_us, groups, .. } in failovers(measured) {
        if let Some(us) = *writes_unavailable_us {
            all.push((us, Measurement::WritesInFailover { us, to: to.clone() }, None));
        }
        for (id, group) in groups {
            if let Some(us) = group.unavailable_us {
                all.push((us, Measurement::GroupInFailover { group: id.clone(), us, to: to.clone() }, None));
            }
        }
    }
    all
}

fn flows(measured: &Measurements) -> impl Iterator<Item = &MirrorFlow> {
    measured.mirroring.iter().flat_map(|all| &all.flows)
}

fn failovers(measured: &Measurements) -> impl Iterator<Item = &SiteFailover> {
    measured.mirroring.iter().flat_map(|all| &all.failovers)
}

fn lags(measured: &Measurements) -> Vec<Measured> {
    let mut all = Vec::new();
    for MirrorFlow { from, to, max_lag, .. } in flows(measured) {
        all.push((
            max_lag.records,
            Measurement::FlowLag { from: from.clone(), to: to.clone(), records: max_lag.records },
            None,
        ));
    }
    for ReaderProgress { name, group, max_lag, .. } in &measured.readers {
        all.push((
            max_lag.records,
            Measurement::ReaderLag { reader: name.clone(), records: max_lag.records },
            group.clone(),
        ));
    }
    all
}

fn dropped(measured: &Measurements) -> Vec<Measured> {
    let count = measured.dropped_records.iter().map(|dropped| dropped.count).sum();
    vec![(count, Measurement::DroppedRecords { count }, None)]
}

/// Returns what the settle phase has given up on, or else the stalled readers that it has not waited for.
fn endless_stalls(measured: &Measurements, end: &EndOfRun, model: &Model) -> Vec<Unsettled> {
    if !end.unsettled.is_empty() || !end.is_final() {
        return end.unsettled.clone();
    }
    let mut stalls = Vec::new();
    for reader in &measured.readers {
        if reader.group.as_ref().is_some_and(|group| model.is_on_other_cluster(group)) {
            continue;
        }
        for stall in reader.stalls.iter().filter(|stall| !stall.is_resolved) {
            let partition = stall.partition.to_string();
            stalls.push(Unsettled::ReaderStalled { reader: reader.name.clone(), partition });
        }
    }
    // A member that is still processing its last poll is not stuck.
    if !stalls.is_empty() && model.ledger().readers(end, model).values().all(|reader| reader.pending == 0) {
        stalls.clear();
    }
    stalls
}

/// Returns the number of exits, with the first as an example.
fn exits(all: &[(String, String)]) -> Vec<Measured> {
    let count = all.len() as u64;
    let (host, reason) = all.first().cloned().unwrap_or_default();
    vec![(count, Measurement::Exits { host, reason, count }, None)]
}

/// Returns the number of endless stalls, with the first as an example.
fn stuck(all: &[Unsettled]) -> Vec<Measured> {
    let count = all.len() as u64;
    let first = all.first().cloned();
    vec![(count, Measurement::EndlessStalls { first, count }, None)]
}
