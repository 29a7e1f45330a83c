//! Tests of stalls and lag on constructed traces.

use checks::fixture::{TraceBuilder, batch, partition, values};
use checks::invariants::group::fixture::{GROUP, group_config};
use reports::model::{Group, StallKind};

use crate::tests::diagnosed;

/// Returns a trace in which the group owns a partition with ten committed records.
fn ten_records() -> TraceBuilder {
    let mut trace = TraceBuilder::started(group_config());
    trace.owns(1, vec![partition()]).write(0, &[1, 2], batch(0, 10, 0, 1)).commit(0, 0, 0, 10);
    trace
}

fn measured(trace: TraceBuilder) -> Group {
    diagnosed(&trace).0.groups.remove(GROUP).expect("one group")
}

fn stalls(group: &Group) -> Vec<(StallKind, u64, bool)> {
    group
        .stalls
        .iter()
        .map(|stall| (stall.kind, stall.duration_us() / 1_000_000, stall.is_resolved))
        .collect()
}

#[test]
fn joining_and_time_without_waiting_records_are_not_stalls() {
    let mut trace = ten_records();
    trace.wait(3_000).poll(0, values(0..10)).commit_acked(10).wait(60_000);
    trace.write(0, &[1, 2], batch(10, 1, 0, 2)).commit(0, 0, 10, 11).poll(10, values(10..11));
    assert_eq!(stalls(&measured(trace)), []);
}

#[test]
fn a_redelivery_is_not_progress() {
    let mut trace = ten_records();
    trace.poll(0, values(0..4));
    for _ in 0..5 {
        trace.wait(4_000).poll(0, values(0..4));
    }
    trace.poll(4, values(4..10)).commit_acked(10);
    let group = measured(trace);
    assert_eq!(stalls(&group), [(StallKind::Processing, 20, true)]);
    assert_eq!(group.stalls[0].reason.as_deref(), Some("the same records were delivered again"));
}

#[test]
fn a_group_that_reads_everything_and_never_commits_is_stuck() {
    let mut trace = ten_records();
    trace.poll(0, values(0..10)).wait(30_000).commit_acked(0);
    let group = measured(trace);
    assert_eq!((stalls(&group), group.final_lag), (vec![(StallKind::Commit, 30, false)], 10));
}

#[test]
fn the_maximum_lag_is_found_between_samples() {
    let mut trace = ten_records();
    trace.commit_acked(7).wait(10_000).write(0, &[1, 2], batch(10, 20, 0, 2)).commit(0, 0, 10, 30);
    trace.commit_acked(25).wait(10_000).commit_acked(29);
    let group = measured(trace);
    let samples: Vec<u64> = group.lag.iter().map(|lag| lag.records).collect();
    assert_eq!((samples, group.max_lag.records, group.final_lag), (vec![3, 5], 23, 1));
}

#[test]
fn a_long_run_has_fewer_samples_further_apart() {
    let mut trace = ten_records();
    trace.wait(1_000_000).commit_acked(10);
    let times: Vec<u64> = measured(trace).lag.iter().map(|lag| lag.t_us / 1_000_000).collect();
    assert_eq!(times, (1..=50).map(|n| 20 * n).collect::<Vec<_>>());
}
