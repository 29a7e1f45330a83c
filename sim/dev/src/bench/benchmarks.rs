//! The table of benchmarks: the definition, threshold and measurement of each.

use reports::model::{Limit, Measurement, Threshold};
use scenarios::model::Level;

use broker::time::Duration;

use super::memory::measure_peak_rss;
use super::workloads::{self, BenchScenario};
use super::{BenchError, Stopwatch, history, storage};
use kafkasim::checks::CHECKS;
use kafkasim::explore::{BranchMode, EnumerationQuery, ExploreError, Merging, With};
use kafkasim::host::bench::{bare_loop, messages};
use kafkasim::plan::Plan;
use kafkasim::run::{RunOptions, RunOutcome, RunSetup, simulate};
use kafkasim::seed::Seed;

/// Number of messages in the bare-loop and network benchmarks, which run no Kafka code.
const LOOP_MESSAGES: u64 = 2_000_000;
/// Number of runs in the failover benchmark.
const FAILOVER_SEEDS: u64 = 40;
/// Maximum factor by which the simulated network may be slower than the bare event loop.
const LOOP_RATIO: u64 = 25;

/// The definition of one benchmark.
pub struct Benchmark {
    /// The benchmark's stable name.
    pub name: &'static str,
    unit: &'static str,
    definition: &'static str,
    threshold: Option<Threshold>,
    value: fn() -> Result<u64, BenchError>,
}

impl Benchmark {
    /// Runs the benchmark and returns the measured figure.
    pub fn measure(&self) -> Result<Measurement, BenchError> {
        Ok(Measurement {
            name: self.name.to_owned(),
            value: (self.value)()?,
            unit: self.unit.to_owned(),
            definition: self.definition.to_owned(),
            threshold: self.threshold,
        })
    }
}

const fn at_most(value: u64) -> Option<Threshold> {
    Some(Threshold { limit: Limit::AtMost, value })
}

const fn at_least(value: u64) -> Option<Threshold> {
    Some(Threshold { limit: Limit::AtLeast, value })
}

/// All benchmarks, in the order in which they run.
pub const BENCHMARKS: &[Benchmark] = &[
    Benchmark {
        name: "bare_loop_events_per_cpu_s",
        unit: "1/cpu_s",
        definition: "messages popped from a binary heap and pushed back at a random later time, 100 in flight: an upper bound \
                     for any simulator",
        threshold: None,
        value: bare,
    },
    Benchmark {
        name: "messages_per_cpu_s",
        unit: "1/cpu_s",
        definition: "frames of 200 bytes delivered by the simulated network among 3 hosts, 100 in flight, no faults",
        threshold: at_least(1_500_000),
        value: network,
    },
    Benchmark {
        name: "bare_loop_per_message",
        unit: "ratio",
        definition: "bare_loop_events_per_cpu_s divided by messages_per_cpu_s, both measured now, rounded up",
        threshold: at_most(LOOP_RATIO),
        value: ratio,
    },
    Benchmark {
        name: "acked_requests_per_cpu_s",
        unit: "1/cpu_s",
        definition: "acknowledged produce requests of 1 record of 100 bytes: 3 brokers, 3 controllers, RF 3, acks=all, \
                     idempotent, 3 producers with 5 requests in flight each, a consumer, 3 leader crashes, checks on",
        threshold: at_least(10_000),
        value: requests,
    },
    Benchmark {
        name: "records_per_cpu_s",
        unit: "1/cpu_s",
        definition: "acknowledged records of 100 bytes in batches of about 100; otherwise the same cluster, faults and \
                     checks as acked_requests_per_cpu_s",
        threshold: at_least(500_000),
        value: records,
    },
    Benchmark {
        name: "aggregated_records_per_cpu_s",
        unit: "1/cpu_s",
        definition: "records that a [[stream]] sums over 100 keys: exactly_once_v2, default cache, 3 brokers, RF 3, \
                     including their producer, checks on",
        threshold: None,
        value: || inputs_per_second(&workloads::AGGREGATION),
    },
    Benchmark {
        name: "aggregation_per_copy",
        unit: "percent",
        definition: "aggregated_records_per_cpu_s in percent of the same records through a [[transform]]; both measured now",
        threshold: at_least(50),
        value: || {
            Ok(inputs_per_second(&workloads::AGGREGATION)? * 100
                / inputs_per_second(&workloads::COPY)?.max(1))
        },
    },
    Benchmark {
        name: "failover_seeds_per_cpu_min",
        unit: "1/cpu_min",
        definition: "whole runs, one after the other: 3 brokers, 3 controllers, 100 requests, one crash of a leader, \
                     settled, checks on",
        threshold: at_least(1_500),
        value: seeds,
    },
    Benchmark {
        name: "branch_speedup",
        unit: "percent",
        definition: "CPU time of full runs from the start, in percent of the same runs as branches of one run that stop \
                     when their states converge: the cluster of failover_seeds_per_cpu_min, a crash of broker 0 at \
                     every distinct injection point; both measured now",
        threshold: None,
        value: branches,
    },
    Benchmark {
        name: "peak_rss_bytes_per_seed",
        unit: "bytes",
        definition: "VmHWM in /proc/self/status of a process of its own after one run of failover_seeds_per_cpu_min, the \
                     program itself included",
        threshold: at_most(50_000_000),
        value: memory,
    },
    Benchmark {
        name: "check_overhead_ratio",
        unit: "percent",
        definition: "CPU time of acked_requests_per_cpu_s's run with every check on, in percent of the same run with every \
                     check off; both measured now",
        threshold: at_most(200),
        value: check_overhead,
    },
    Benchmark {
        name: "zookeeper_mode_ratio",
        unit: "percent",
        definition: "CPU time of 20 seeds of the quickstart in ZooKeeper mode, in percent of the same seeds with KRaft; \
                     measured in turn",
        threshold: at_most(120),
        value: || cpu_percent(&workloads::QUICKSTART_ZOOKEEPER, &workloads::QUICKSTART, 20),
    },
    Benchmark {
        name: "mirror_ratio",
        unit: "percent",
        definition: "CPU time of the quickstart with a second cluster and MirrorMaker, in percent of the same with one cluster; \
                     20 seeds, measured in turn",
        threshold: at_most(250),
        value: || cpu_percent(&workloads::QUICKSTART_MIRRORED, &workloads::QUICKSTART, 20),
    },
    Benchmark {
        name: "share_group_ratio",
        unit: "percent",
        definition: "CPU time of 100,000 records that a share group of 3 members reads, in percent of the same with a consumer \
                     group; 3 seeds, measured in turn",
        threshold: at_most(200),
        value: || cpu_percent(&workloads::SHARE_GROUP, &workloads::CONSUMER_GROUP, 3),
    },
    Benchmark {
        name: "history_json_cpu_ms",
        unit: "cpu_ms",
        definition: "what `kafkasim check` does, from text in memory to the report: 200,000 events in JSON lines, with 114,000 \
                     sends to 970 keys and 2.86 million reads",
        threshold: at_most(500),
        value: || history::cpu_ms(false),
    },
    Benchmark {
        name: "history_edn_cpu_ms",
        unit: "cpu_ms",
        definition: "the same history in Jepsen's EDN",
        threshold: at_most(500),
        value: || history::cpu_ms(true),
    },
    Benchmark {
        name: "history_peak_rss_bytes",
        unit: "bytes",
        definition: "VmHWM of a process of its own after history_json_cpu_ms, the text included",
        threshold: at_most(300_000_000),
        value: || measure_peak_rss(history::NAME),
    },
    Benchmark {
        name: "cluster_10x1000_cpu_ms",
        unit: "cpu_ms",
        definition: "10 brokers, 1,000 partitions, RF 3, no clients: boot, one broker lost for 14 s and back, until every \
                     partition has a leader and a full ISR; checks on",
        threshold: at_most(1_000),
        value: small_cluster,
    },
    Benchmark {
        name: "cluster_100x10000_cpu_s",
        unit: "cpu_s",
        definition: "like cluster_10x1000_cpu_ms, but with 100 brokers and 10,000 partitions, rounded up to seconds",
        threshold: at_most(10),
        value: large_cluster,
    },
    Benchmark {
        name: "cluster_100x10000_peak_rss_bytes",
        unit: "bytes",
        definition: "VmHWM of a process of its own after the run of cluster_100x10000_cpu_s",
        threshold: at_most(4_000_000_000),
        value: large_cluster_memory,
    },
    Benchmark {
        name: "group_100x1000_cpu_ms",
        unit: "cpu_ms",
        definition: "a consumer group (KIP-848) of 100 members and 1,000 partitions, from empty to stable, a tenth of the \
                     members killed, stable again: 60 s plus settling; 3 brokers, no producers, checks on",
        threshold: None,
        value: group,
    },
    Benchmark {
        name: "group_1000x10000_cpu_s",
        unit: "cpu_s",
        definition: "like group_100x1000_cpu_ms, but with 1,000 members and 10,000 partitions, rounded up to seconds",
        threshold: at_most(10),
        value: large_group,
    },
    Benchmark {
        name: "cleaned_records_per_cpu_s",
        unit: "1/cpu_s",
        definition: "records processed by one pass of the log cleaner: a million of 100 bytes with 100,000 keys, in batches of 10 and \
                     segments of 1 MiB, on an in-memory disk",
        threshold: None,
        value: storage::cleaning,
    },
    Benchmark {
        name: "recovery_1000_partitions_cpu_ms",
        unit: "cpu_ms",
        definition: "opening 1,000 logs after a crash, each with 1,000 records of 100 bytes in batches of 10, every checksum \
                     compared, on a disk in memory",
        threshold: None,
        value: storage::recovery,
    },
];

fn bare() -> Result<u64, BenchError> {
    Ok(bare_loop(LOOP_MESSAGES).per_second())
}

fn network() -> Result<u64, BenchError> {
    Ok(messages(LOOP_MESSAGES).per_second())
}

fn ratio() -> Result<u64, BenchError> {
    Ok(bare()?.div_ceil(network()?.max(1)))
}

fn requests() -> Result<u64, BenchError> {
    acked_per_second(&workloads::REQUESTS)
}

fn records() -> Result<u64, BenchError> {
    acked_per_second(&workloads::RECORDS)
}

/// Returns the acknowledged records per second of CPU time.
fn acked_per_second(scenario: &BenchScenario) -> Result<u64, BenchError> {
    let plan = scenario.plan(1)?;
    let clock = Stopwatch::start();
    let outcome = run_plan(&plan);
    Ok(outcome.stats.acked.saturating_mul(1_000_000) / clock.cpu_us().max(1))
}

/// Returns the records that the scenario's producers send per second of CPU time.
fn inputs_per_second(scenario: &BenchScenario) -> Result<u64, BenchError> {
    let plan = scenario.plan(1)?;
    let records: u64 = plan.producers.iter().filter_map(|producer| producer.records).sum();
    let clock = Stopwatch::start();
    run_plan(&plan);
    Ok(records * 1_000_000 / clock.cpu_us().max(1))
}

fn seeds() -> Result<u64, BenchError> {
    let plans =
        (1..=FAILOVER_SEEDS).map(|seed| workloads::FAILOVER.plan(seed)).collect::<Result<Vec<_>, _>>()?;
    let clock = Stopwatch::start();
    for plan in &plans {
        run_plan(plan);
    }
    Ok(FAILOVER_SEEDS.saturating_mul(60_000_000) / clock.cpu_us().max(1))
}

/// Runs a plan. Prints a warning if the verdict is not the expected one, because the measurement is then less
/// meaningful.
pub fn run_plan(plan: &Plan) -> RunOutcome {
    let outcome = simulate(plan, &RunSetup::kafka(), RunOptions::default());
    if outcome.conclusion.exit_code != 0 {
        let reasons = outcome.conclusion.reasons.join("; ");
        eprintln!("kafkasim: {} is {}: {reasons}", outcome.key(), outcome.conclusion.verdict);
    }
    outcome
}

fn cpu_us(plan: &Plan) -> u64 {
    let clock = Stopwatch::start();
    run_plan(plan);
    clock.cpu_us().max(1)
}

fn branches() -> Result<u64, BenchError> {
    let failed = |error: ExploreError| BenchError::BenchScenario {
        name: workloads::FAILOVER.name,
        why: error.to_string(),
    };
    let search_space = workloads::FAILOVER.search_space()?;
    // Use the first fault of the first fault type.
    let cpu_us = |mode, merging| {
        let window = Duration::from_secs(10);
        let query =
            EnumerationQuery { kind: 0, number: 0, with: With::Alone, window, merging, budget_us: None };
        search_space.enumeration(Seed(1), &query, mode).map(|(tree, _)| tree.cpu_us.max(1)).map_err(failed)
    };
    Ok(cpu_us(BranchMode::Replay, Merging::InjectionPoints)? * 100 / cpu_us(BranchMode::BEST, Merging::Runs)?)
}

fn check_overhead() -> Result<u64, BenchError> {
    let plan = workloads::REQUESTS.plan(1)?;
    let mut unchecked = plan.clone();
    unchecked.checks.levels = CHECKS.iter().map(|check| (check.name.to_owned(), Level::Off)).collect();
    let without = {
        let clock = Stopwatch::start();
        // No check runs, so the verdict is inconclusive by design: do not warn about it.
        simulate(&unchecked, &RunSetup::kafka(), RunOptions::default());
        clock.cpu_us().max(1)
    };
    Ok(cpu_us(&plan) * 100 / without)
}

/// Returns the CPU time of some seeds of a scenario, in percent of that of a baseline.
fn cpu_percent(
    scenario: &workloads::BenchScenario,
    baseline: &workloads::BenchScenario,
    seeds: u64,
) -> Result<u64, BenchError> {
    let (mut baseline_us, mut own_us) = (0, 0);
    for seed in 1..=seeds {
        baseline_us += cpu_us(&baseline.plan(seed)?);
        own_us += cpu_us(&scenario.plan(seed)?);
    }
    Ok(own_us * 100 / baseline_us.max(1))
}

fn small_cluster() -> Result<u64, BenchError> {
    Ok(cpu_us(&workloads::SMALL_CLUSTER.plan(1)?).div_ceil(1_000))
}

fn large_cluster() -> Result<u64, BenchError> {
    Ok(cpu_us(&workloads::LARGE_CLUSTER.plan(1)?).div_ceil(1_000_000))
}

fn group() -> Result<u64, BenchError> {
    Ok(cpu_us(&workloads::GROUP.plan(1)?).div_ceil(1_000))
}

fn large_group() -> Result<u64, BenchError> {
    Ok(cpu_us(&workloads::LARGE_GROUP.plan(1)?).div_ceil(1_000_000))
}

fn memory() -> Result<u64, BenchError> {
    measure_peak_rss(workloads::FAILOVER.name)
}

fn large_cluster_memory() -> Result<u64, BenchError> {
    measure_peak_rss(workloads::LARGE_CLUSTER.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique() {
        let mut names: Vec<&str> = BENCHMARKS.iter().map(|row| row.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), BENCHMARKS.len());
    }
}
