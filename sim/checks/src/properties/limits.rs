//! The `within-limits` check: what clients experienced stays within the limits that the scenario sets.

use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use reports::model::{MirrorFlow, SiteFailover, WITHIN_LIMITS};
use reports::render::counted;
use reports::time::seconds;
use state::{CheckerConfig, EndOfRun, Model, ModelStep};

use crate::measure::readers::ReaderProgress;
use crate::{Check, Findings, Interest, Measurements, Violation};

/// A measured value with its description and the consumer group concerned.
type Measured = (u64, String, Option<String>);

/// Checks the limits of `[expect]` against the measurements of the report. Source: ours.
///
/// Limit (several clusters): `max_unavailable` also limits the recovery time of a failover. If a client never
/// resumes, a run within that limit is inconclusive.
#[derive(Debug, Default)]
pub struct WithinLimits {
    /// The exits of clients with an error, each as a sentence.
    exits: Vec<String>,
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
            self.exits.push(format!("{} exited: {reason}", model.name(host)));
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
            listed(&self.exits, "error exit"),
            listed(&endless_stalls(measured, end, model), "endless stall"),
        ];
        for ((name, is_duration), mut values) in Self::BOUNDS.iter().zip(all) {
            let Some(limit) = model.config().bound(WITHIN_LIMITS, name) else { continue };
            let unreachable = end.sites.as_ref().map(|sites| sites.unreachable_records()).unwrap_or_default();
            if *name == "max_lag" {
                for (id, count) in &unreachable {
                    let seen =
                        format!("the lag of group {id} on the cluster of its producers reached {count}");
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
            if let Some((_, seen, group)) = values.into_iter().max().filter(|(value, ..)| *value > limit) {
                let limit = if *is_duration { seconds(limit) } else { limit.to_string() };
                let summary = format!("{seen}, expected at most {limit} ({name})");
                // The timeline is the evidence, not the last events of the run.
                findings.violation(Violation {
                    steps: Vec::new(),
                    group,
                    ..Violation::detected_at_end(end, model, None, summary)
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
        let writes = availability
            .windows
            .iter()
            .map(|window| (window.to_us - window.from_us, window.subject() + " to"));
        for (us, what) in
            [writes.max().unwrap_or_default(), (availability.unreadable_us, "reads of".to_owned())]
        {
            all.push((us, format!("{what} {partition} were unavailable for {}", seconds(us)), None));
        }
    }
    for reader in &measured.readers {
        for stall in &reader.stalls {
            let us = stall.duration_us();
            let seen = match &reader.group {
                Some(id) => stall.describe(id),
                None => format!("reads of {} were unavailable for {}", stall.partition, seconds(us)),
            };
            all.push((us, seen, reader.group.clone()));
        }
    }
    for MirrorFlow { from, to, longest_stall_us: us, .. } in flows(measured) {
        all.push((*us, format!("the flow from {from} to {to} made no progress for {}", seconds(*us)), None));
    }
    for SiteFailover { to, writes_unavailable_us, groups, .. } in failovers(measured) {
        let stopped = |what: &str, us| {
            (us, format!("{what} stopped for {} in the failover to {to}", seconds(us)), None)
        };
        all.extend(writes_unavailable_us.map(|us| stopped("writes", us)));
        all.extend(
            groups
                .iter()
                .filter_map(|(id, group)| Some(stopped(&format!("group {id}"), group.unavailable_us?))),
        );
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
            format!("the lag of the flow from {from} to {to} reached {}", max_lag.records),
            None,
        ));
    }
    for ReaderProgress { name, group, max_lag, .. } in &measured.readers {
        all.push((max_lag.records, format!("the lag of {name} reached {}", max_lag.records), group.clone()));
    }
    all
}

fn dropped(measured: &Measurements) -> Vec<Measured> {
    let count = measured.dropped_records.iter().map(|dropped| dropped.count).sum();
    vec![(
        count,
        format!("the number of records lost in a producer's buffer or deleted early by retention is {count}"),
        None,
    )]
}

/// Returns what the settle phase has given up on, or else the stalled readers that it has not waited for.
fn endless_stalls(measured: &Measurements, end: &EndOfRun, model: &Model) -> Vec<String> {
    if !end.unsettled.is_empty() || !end.is_final() {
        return end.unsettled.clone();
    }
    let mut stalls = Vec::new();
    for reader in &measured.readers {
        if reader.group.as_ref().is_some_and(|group| model.is_on_other_cluster(group)) {
            continue;
        }
        let open = reader.stalls.iter().filter(|stall| !stall.is_resolved);
        stalls.extend(open.map(|stall| format!("{} is stuck on {}", reader.name, stall.partition)));
    }
    // A member that is still processing its last poll is not stuck.
    if !stalls.is_empty() && model.ledger().totals(end, model).readers.values().all(|own| own.pending == 0) {
        stalls.clear();
    }
    stalls
}

/// Returns the number of these things, with the first as an example.
fn listed(all: &[String], noun: &str) -> Vec<Measured> {
    let count = all.len() as u64;
    let first = all.first().map_or("", String::as_str);
    vec![(count, format!("{first}; found {}", counted(count, noun)), None)]
}
