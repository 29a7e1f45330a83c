//! Seeded random walks with three brokers, one partition, a controller and injected faults. Acknowledged
//! records must be in the log of every in-sync replica (P-3), and committed prefixes must agree (P-5).
//! Crashes keep the page cache here. Data loss on power failure is tested elsewhere.
//!
//! With a known defect enabled, the same walks must detect it, which shows that the model is effective.

use kafkasim_broker::defects::{Defect, DefectSet};
use kafkasim_broker::ids::NodeId;

use crate::replica_cluster::{Model, TOPIC};

const STEPS: usize = 1000;

/// Runs random requests and faults with no injected bug, then stops injecting faults. All replicas must
/// rejoin the ISR, and a record must be acknowledged.
fn heals(seed: u64) -> Result<(), String> {
    let mut model = Model::new(seed, DefectSet::none());
    for _ in 0..STEPS {
        model.step();
    }
    let acknowledged = model.acknowledged.len();
    for round in 0..2_000 {
        for id in (1..=3).map(NodeId) {
            model.apply_metadata(id);
            model.unfence(id);
        }
        while !model.calls.messages.is_empty() {
            model.deliver();
        }
        if round % 200 == 100
            && let Some(leader) = model.registration().and_then(|state| state.leader)
        {
            model.produce(leader);
        }
        model.advance_time();
        model.check()?;
    }
    let state = model.registration().expect("the partition exists");
    let logs: Vec<_> = (1..=3).map(|id| model.content(NodeId(id))).collect();
    if state.isr.len() < 3
        || model.acknowledged.len() == acknowledged
        || logs.iter().any(|log| *log != logs[0])
    {
        let states: Vec<_> =
            (1..=3).map(|id| model.brokers[&NodeId(id)].machine.running().partition(&TOPIC, 0)).collect();
        return Err(format!("seed {seed}: not healed: {state:?}\n{states:#?}"));
    }
    Ok(())
}

/// Runs one seeded sequence of random requests and faults. Returns the number of acknowledged records, or a
/// description of the violation.
fn walk(seed: u64, defects: DefectSet) -> Result<usize, String> {
    let mut model = Model::new(seed, defects);
    for step in 0..STEPS {
        model.step();
        model.check().map_err(|what| format!("seed {seed}, step {step}: {what}"))?;
    }
    Ok(model.acknowledged.len())
}

#[test]
fn what_was_acknowledged_is_never_lost() {
    let mut acknowledged = 0;
    for seed in 0..300 {
        acknowledged += walk(seed, DefectSet::none()).unwrap();
    }
    assert!(acknowledged > 300, "only {acknowledged} records were acknowledged: the walks prove nothing");
}

#[test]
fn the_cluster_heals_once_faults_stop() {
    for seed in 0..60 {
        heals(seed).unwrap();
    }
}

/// Returns the violation from the first seed in `seeds` whose random run detects the injected bug.
fn found_within(mut seeds: std::ops::Range<u64>, defect: Defect) -> Option<String> {
    seeds.find_map(|seed| walk(seed, DefectSet::of([defect])).err())
}

#[test]
fn truncation_to_the_high_watermark_is_found() {
    assert!(found_within(0..50, Defect::TruncateToHighWatermark).is_some());
}

#[test]
fn joining_below_the_epoch_start_is_found() {
    assert!(found_within(0..50, Defect::IsrExpandIgnoresEpochStart).is_some());
}

#[test]
fn a_high_watermark_without_the_maximal_isr_is_found() {
    assert!(found_within(0..50, Defect::NoMaximalIsr).is_some());
}

#[test]
fn a_comparison_of_offsets_alone_is_found() {
    assert!(found_within(0..50, Defect::OffsetOnlyDivergence).is_some());
}

#[test]
fn the_start_of_the_next_epoch_in_place_of_the_end_of_a_known_one_is_found() {
    assert!(found_within(0..100, Defect::NextEpochLookup).is_some());
}

#[test]
fn fetch_progress_from_a_diverging_log_is_found() {
    assert!(found_within(0..50, Defect::FetchStateOnDivergence).is_some());
}
