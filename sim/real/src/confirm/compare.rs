//! Compares a real run with the range of simulated ones.

use std::collections::BTreeSet;

use engine::world::Timing;
use plan::Plan;
use reports::json::Document;
use reports::model::{
    ComparedLimit, ComparedMeasure, ComparedPartition, Confirmation, LeaderAndIsr, Observed, Quantity,
    RealRun, SimulatedVerdict,
};

use super::SimulatedRun;

/// How far a real outage may lie outside the simulated range. A count may differ by the records of that time.
const TOLERANCE_MS: u64 = 3_000;
/// The same, relative to the nearer end of the range. The larger tolerance applies.
const TOLERANCE_PERCENT: u64 = 20;

/// Compares the runs of a plan, and adds the [comparison of its limits](super::compare_limits).
pub fn compare(
    plan: &Plan,
    real: &RealRun,
    simulated: &[SimulatedRun],
    limits: Vec<ComparedLimit>,
) -> Confirmation {
    let runs: Vec<_> = simulated.iter().map(|run| &run.observed).collect();
    let records =
        plan.producers.iter().map(|producer| TOLERANCE_MS * 1000 / producer.interval_us.max(1)).sum();
    let verdict =
        |run: &SimulatedRun| SimulatedVerdict { reported: run.verdict, observed: run.observed.verdict() };
    Confirmation {
        schema: Confirmation::SCHEMA.to_owned(),
        verdicts: simulated.iter().map(verdict).collect(),
        measures: measures(&real.observed, &runs, records),
        partitions: partitions(&real.observed, &runs),
        limits,
        faults_with_other_targets: faults_with_other_targets(&real.observed, &runs),
        default_restart_ms: (Timing::JVM.boot.0 / 1000, Timing::JVM.boot.1 / 1000),
        real: real.clone(),
    }
}

fn faults_with_other_targets(real: &Observed, runs: &[&Observed]) -> Vec<String> {
    let mut ids = Vec::new();
    for fault in &real.faults {
        let mut simulated = runs.iter().flat_map(|run| &run.faults);
        if !simulated.any(|other| other.id == fault.id && other.targets == fault.targets) {
            ids.push(fault.id.clone());
        }
    }
    ids.dedup();
    ids
}

fn measures(real: &Observed, runs: &[&Observed], record_tolerance: u64) -> Vec<ComparedMeasure> {
    let mut keys = BTreeSet::new();
    for (subject, values) in runs.iter().chain([&real]).flat_map(|run| &run.measures) {
        keys.extend(values.keys().map(|quantity| (*quantity, subject)));
    }
    let mut measures = Vec::new();
    for (quantity, subject) in keys {
        let values = runs.iter().map(|run| run.value(subject, quantity));
        let min = values.clone().min().unwrap_or(0);
        let max = values.max().unwrap_or(0);
        let real = real.value(subject, quantity);
        // A wait that is within the tolerance of no wait is not an outage.
        if !quantity.is_outage() || real.max(max) > TOLERANCE_MS {
            let agrees = agrees(quantity, real, real.clamp(min, max), record_tolerance);
            measures.push(ComparedMeasure { subject: subject.clone(), quantity, real, min, max, agrees });
        }
    }
    measures
}

/// Returns whether a real value is close enough to the nearest simulated one.
fn agrees(quantity: Quantity, real: u64, simulated: u64, record_tolerance: u64) -> bool {
    let tolerance = match quantity {
        Quantity::NoWritesMs | Quantity::NoReadsMs => TOLERANCE_MS,
        Quantity::Offline | Quantity::Exited => return real == simulated,
        _ => {
            if real == 0 || simulated == 0 {
                // One lost or redelivered record is not close to none.
                return real == simulated;
            } else {
                record_tolerance
            }
        }
    };
    real.abs_diff(simulated) <= tolerance.max(simulated * TOLERANCE_PERCENT / 100)
}

fn partitions(real: &Observed, runs: &[&Observed]) -> Vec<ComparedPartition> {
    let names: BTreeSet<_> = runs.iter().chain([&real]).flat_map(|run| run.partitions.keys()).collect();
    let mut partitions = Vec::new();
    for name in names {
        let states = |run: &Observed| run.partitions.get(name).cloned().unwrap_or_default();
        let real = states(real);
        let distance = |other: &Vec<_>| {
            (
                leaders(other) != leaders(&real),
                final_isr(other) != final_isr(&real),
                removed_from_isr(other) != removed_from_isr(&real),
                *other != real,
                other.len().abs_diff(real.len()),
            )
        };
        let simulated = runs.iter().map(|run| states(run)).min_by_key(distance).unwrap_or_default();
        if real.len() > 1 || simulated != real {
            let has_same_leaders = leaders(&real) == leaders(&simulated);
            let has_same_final_isr = final_isr(&real) == final_isr(&simulated);
            let has_same_isr_removals = removed_from_isr(&real) == removed_from_isr(&simulated);
            let partition = name.clone();
            partitions.push(ComparedPartition {
                partition,
                real,
                simulated,
                has_same_leaders,
                has_same_final_isr,
                has_same_isr_removals,
            });
        }
    }
    partitions
}

fn final_isr(states: &[LeaderAndIsr]) -> Option<&Vec<i32>> {
    states.last().map(|LeaderAndIsr(_, isr)| isr)
}

/// Returns the replicas that have left the ISR at some time.
fn removed_from_isr(states: &[LeaderAndIsr]) -> BTreeSet<i32> {
    let changes =
        states.array_windows().map(|[LeaderAndIsr(_, before), LeaderAndIsr(_, after)]| (before, after));
    changes.flat_map(|(before, after)| before.iter().copied().filter(|id| !after.contains(id))).collect()
}

fn leaders(states: &[LeaderAndIsr]) -> Vec<Option<i32>> {
    let mut leaders: Vec<_> = states.iter().map(|LeaderAndIsr(leader, _)| *leader).collect();
    leaders.dedup();
    leaders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_may_differ_by_3_seconds_or_20_percent() {
        for (real, simulated, expected) in
            [(12_000, 9_000, true), (12_001, 9_000, false), (40_000, 50_000, true), (39_999, 50_000, false)]
        {
            assert_eq!(agrees(Quantity::NoWritesMs, real, simulated, 0), expected, "{real} and {simulated}");
        }
    }

    #[test]
    fn harm_on_only_one_side_is_a_difference() {
        assert!(agrees(Quantity::Lost, 1, 61, 60));
        assert!(!agrees(Quantity::Lost, 1, 62, 60));
        assert!(!agrees(Quantity::Lost, 1, 0, 60));
        assert!(!agrees(Quantity::Duplicated, 0, 1, 60));
    }
}
