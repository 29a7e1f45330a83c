//! Tests that skipping steady state changes no result, by running a plan with and without it.
//!
//! The two runs draw different latencies, so a close race may end differently. A result with skipping is wrong
//! only if no run without it has that result.

use std::collections::BTreeSet;
use std::ops::Range;

use broker::collections::sort;
use broker::time::Duration;
use broker::trace::{Observation, TransactionState};
use checks::CheckResults;
use plan::Plan;
use plan::seed::Seed;
use plan::trace::{EventData, TraceEvent};
use run::{BranchPoint, RunOptions, RunOutcome, RunSetup, simulate};
use search::random_scenarios::labeled;

/// The number of reruns without skipping that keep the intervals of heartbeats and fetches.
const UNCHANGED_RERUNS: usize = 30;

/// The milliseconds by which the other reruns shorten them. Each moves the phase at a late fault by about 200 ms, so
/// a coarser step can return to the same few phases.
const SHORTENINGS_MS: Range<u64> = 1..60;

/// The number of reruns without skipping that have another seed from the start.
const OTHER_SEEDS: usize = 10;

/// The results of one plan with and without skipping.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    /// The verdict with skipping.
    pub verdict: reports::model::Verdict,
    /// The simulated time, the part of it that was skipped, and the part in which records were batched, in microseconds.
    pub time_us: [u64; 3],
    /// The number of results that were compared.
    pub results: usize,
    /// Whether the first two runs differed, so that others were tried.
    pub needed_reruns: bool,
    /// Each result that only runs with skipping have, or only runs without it.
    pub differences: Vec<String>,
    /// The value of each of [`QUANTITIES`], with and without skipping.
    pub quantities: Vec<[Option<u64>; 2]>,
}

/// Runs a plan with and without skipping, and compares the results.
pub fn compare(plan: &Plan) -> Comparison {
    let with = run(plan, None);
    let without = run(&Plan { simulates_steady_state: true, ..plan.clone() }, None);
    let actual = results(&with);
    let expected = results(&without);
    Comparison {
        verdict: with.conclusion.verdict,
        time_us: [with.at.0, with.skipped_us, with.stats.batched.as_micros() as u64],
        results: expected.len(),
        needed_reruns: actual != expected,
        differences: differences(&actual, &without),
        quantities: QUANTITIES
            .iter()
            .map(|(_, of)| [&with, &without].map(|run| of(&run.check_results)))
            .collect(),
    }
}

/// Describes where the results with skipping differ from the run `without` it and from all its reruns.
///
/// Most reruns have the same seed until the clients start, so that the same brokers are leaders and coordinators. They
/// draw other latencies, and most give the heartbeats and empty fetches another phase, as skipping does. The last ones have
/// other seeds, because batching also changes the clients' own choices, such as the sticky partition.
fn differences(with: &BTreeSet<String>, without: &RunOutcome) -> Vec<String> {
    let clients_start =
        without.trace.iter().flatten().find(|event| matches!(event.data, EventData::Client(_)));
    let after = clients_start.map_or(0, |event| event.event);
    let seed = |n: usize| Seed(without.plan.seed.derive(&format!("skipping/{n}")));
    let branched = SHORTENINGS_MS.chain([0; UNCHANGED_RERUNS]).enumerate().map(|(n, ms)| {
        run(&with_shorter_intervals(&without.plan, ms), Some(BranchPoint { after, seed: seed(n) }))
    });
    let reseeded = (0..OTHER_SEEDS).map(|n| run(&Plan { seed: seed(n), ..without.plan.clone() }, None));
    let mut reruns = branched.chain(reseeded);
    let mut open = with ^ &results(without);
    while !open.is_empty()
        && let Some(rerun) = reruns.next()
    {
        let other = results(&rerun);
        open.retain(|result| other.contains(result) != with.contains(result));
    }
    let side = |result| if with.contains(result) { "with" } else { "without" };
    open.iter().map(|result| format!("only {} skipping: {result}", side(result))).collect()
}

/// Shortens the heartbeat intervals of brokers and group members, and the wait of a follower's fetch, by `ms`. Over
/// time, that adds up to another phase.
fn with_shorter_intervals(plan: &Plan, ms: u64) -> Plan {
    let shorter = |interval: Duration| (interval.as_millis() as u64).saturating_sub(ms).max(1).to_string();
    let mut plan = plan.clone();
    let valid = "a shorter interval is valid";
    for host in plan.hosts.iter_mut().filter(|host| host.kind.node_id().is_some()) {
        let interval = shorter(host.config.typed().heartbeat_interval);
        host.config = host.config.with("broker.heartbeat.interval.ms", &interval).expect(valid);
        let wait = shorter(host.config.typed().replica_fetch_wait_max);
        host.config = host.config.with("replica.fetch.wait.max.ms", &wait).expect(valid);
    }
    for member in &mut plan.members {
        let interval = shorter(member.config.typed().consumer.heartbeat_interval);
        member.config = member.config.with("heartbeat.interval.ms", &interval).expect(valid);
    }
    plan
}

fn run(plan: &Plan, branch_point: Option<BranchPoint>) -> RunOutcome {
    simulate(
        plan,
        &RunSetup::kafka(),
        RunOptions { trace_until: Some(u64::MAX), branch_point, ..RunOptions::default() },
    )
}

/// Returns what must not depend on skipping: the conclusions, and what was deleted or has expired.
fn results(outcome: &RunOutcome) -> BTreeSet<String> {
    let removals = outcome.trace.iter().flatten().filter_map(|event| removal(event, &outcome.plan));
    conclusions(outcome).into_iter().chain(removals).collect()
}

/// Returns the verdict, the violated checks and the causes.
fn conclusions(outcome: &RunOutcome) -> Vec<String> {
    let violated = outcome.check_results.findings.iter().filter(|finding| finding.is_violated());
    let mut all = vec![format!("the verdict is {}", outcome.conclusion.verdict)];
    all.extend(violated.map(|finding| format!("{} is violated", finding.check)));
    all.extend(labeled(outcome, |_| true));
    all
}

/// Describes an event in which a broker removes records or state. The metadata log is left out, because it lacks
/// the skipped no-op records.
fn removal(event: &TraceEvent, plan: &Plan) -> Option<String> {
    let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return None };
    let host = plan.host_name(host);
    let second = event.at.0 / 1_000_000;
    Some(match observation {
        Observation::SegmentsExpired { log, segments } if !log.is_metadata() => {
            format!("{host} deletes {} segments of {} in second {second}", segments.len(), log.partition)
        }
        Observation::LogStartAdvanced { log, to, .. } if !log.is_metadata() => {
            format!("{} starts at {to}", log.partition)
        }
        Observation::SegmentCleaned { log, to, records, .. } => {
            format!(
                "{host} compacts a segment of {} that ends at {to} to {} records",
                log.partition,
                records.len()
            )
        }
        Observation::ProducersExpired { log } => {
            format!("producers of {} expire on {host} in second {second}", log.partition)
        }
        Observation::OffsetForgotten { group, partition } => {
            format!("the offset of {group} in {partition} expires in second {second}")
        }
        Observation::GroupDeleted { group } => format!("group {group} is deleted in second {second}"),
        Observation::SessionExpired { group } => format!("a session in group {group} expires"),
        Observation::TransactionChanged { transactional_id, state: TransactionState::Dead, .. } => {
            format!("transactional id {transactional_id} expires in second {second}")
        }
        _ => return None,
    })
}

/// A name, and a function that returns the value in a run that has one.
type Quantity = (&'static str, fn(&CheckResults) -> Option<u64>);

/// The quantities whose distributions must not depend on skipping. Zeros are left out, so that they do not hide a
/// difference among the runs that have a loss or an outage.
pub const QUANTITIES: [Quantity; 6] = [
    ("failover times", |run| {
        run.measurements
            .failovers
            .iter()
            .find_map(|failover| failover.elected_us?.checked_sub(failover.fault_us?))
    }),
    ("lost records", |run| highest(run.ledger.iter().map(|ledger| ledger.lost))),
    ("redeliveries", |run| highest(run.measurements.groups.values().map(|group| group.duplicates))),
    ("highest lags", |run| highest(run.measurements.groups.values().map(|group| group.max_lag.records))),
    ("write outages", |run| {
        highest(run.measurements.availability.values().map(|availability| availability.unwritable_us))
    }),
    ("stalls of readers", |run| {
        let stalls = run.measurements.readers.iter().flat_map(|reader| &reader.stalls);
        highest(stalls.map(|stall| stall.to_us - stall.from_us))
    }),
];

fn highest(values: impl Iterator<Item = u64>) -> Option<u64> {
    values.max().filter(|value| *value > 0)
}

/// The result of a two-sample Kolmogorov-Smirnov test.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Distance {
    /// The largest difference between the two distribution functions, from 0 to 1.
    pub statistic: f64,
    /// The difference from which the test tells the samples apart, at a significance level of 1 %.
    pub limit: f64,
}

impl Distance {
    /// Compares two samples. Returns `None` if one is empty.
    pub fn between(mut samples: [Vec<u64>; 2]) -> Option<Distance> {
        /// `sqrt(-ln(0.01 / 2) / 2)`.
        const FACTOR: f64 = 1.628;
        for sample in &mut samples {
            sort(sample);
        }
        let share = |sample: &[u64], value: u64| {
            sample.partition_point(|sampled| *sampled <= value) as f64 / sample.len() as f64
        };
        let [first, second] = &samples;
        let differences =
            first.iter().chain(second).map(|value| (share(first, *value) - share(second, *value)).abs());
        let limit = FACTOR * (1.0 / first.len() as f64 + 1.0 / second.len() as f64).sqrt();
        if !limit.is_finite() {
            return None;
        }
        Some(Distance { statistic: differences.fold(0.0, f64::max), limit })
    }
}

#[cfg(test)]
mod tests {
    use simulator::language::LANGUAGE;

    use super::*;

    /// Returns the differences if skipping reversed whether the session of a static member expires. The member is
    /// down for `down`, and its session timeout is 10 s.
    fn differences_in_expiry(down: &str) -> Vec<String> {
        let text = format!(
            "format = 1
             name = 'a'
             skip_steady_state = false
             cluster = {{ brokers = 1 }}
             broker.config.offsets.topic.num.partitions = 1
             broker.config.offsets.topic.replication.factor = 1
             topic = [{{ name = 't', replication_factor = 1 }}]
             producer = [{{ topic = 't', rate = '0.2/s' }}]
             group = [{{ id = 'g', members = 1, topics = ['t'], static = true, config.session.timeout.ms = 10000 }}]
             fault = [{{ at = '152s', crash = 'client(g-0)', for = '{down}' }}]
             phase = [{{ name = 'run', for = '170s' }}]"
        );
        let parsed = LANGUAGE.parse("a.toml", &text).unwrap_or_else(|report| panic!("{report}"));
        let without = run(&Plan::build(&parsed, Seed(1)).unwrap(), None);
        let expiry = "a session in group g expires".to_owned();
        differences(&(&results(&without) ^ &BTreeSet::from([expiry])), &without)
    }

    #[test]
    fn an_expiry_that_depends_on_the_last_heartbeat_is_no_difference() {
        assert_eq!(differences_in_expiry("8500ms"), Vec::<String>::new());
    }

    #[test]
    #[ignore = "a campaign"]
    fn an_expiry_that_no_heartbeat_explains_is_a_difference() {
        assert_eq!(differences_in_expiry("6s"), ["only with skipping: a session in group g expires"]);
        assert_eq!(differences_in_expiry("11s"), ["only without skipping: a session in group g expires"]);
    }

    #[test]
    fn a_shifted_distribution_is_told_apart() {
        for (shift, statistic, is_apart) in [(0, 0.0, false), (50, 0.05, false), (100, 0.1, true)] {
            let distance =
                Distance::between([(0..1_000).collect(), (shift..shift + 1_000).collect()]).unwrap();
            assert!((distance.statistic - statistic).abs() < 1e-9, "{distance:?}");
            assert_eq!(distance.statistic > distance.limit, is_apart, "{distance:?}");
        }
        assert_eq!(Distance::between([vec![], vec![1]]), None);
    }
}
