//! Tests of compressed old records.

use broker::trace::{AppendRole, BatchSummary, Observation, ProducerSummary};
use plan::trace::CrashMode;
use state::{CheckerConfig, SUMMARISED};

use crate::fixture::*;

const BATCHES: i64 = 600;

fn batches() -> Vec<BatchSummary> {
    (0..BATCHES).map(|n| batch(2 * n, 2, 0, 1)).collect()
}

/// Returns a trace in which every batch is replicated, acknowledged and read.
fn long() -> TraceBuilder {
    written(8, 0)
}

fn written(recent_records: i64, interval_ms: u64) -> TraceBuilder {
    let mut config = config().with_unclean_elections();
    config.plan.faults.clear();
    let mut trace = TraceBuilder::started(CheckerConfig { recent_records: Some(recent_records), ..config });
    for batch in batches() {
        let base = batch.base_offset;
        let records = values(batch.base_offset as u64..batch.last_offset as u64 + 1);
        trace.write(0, &[1, 2], batch).commit(0, 0, base, base + 2);
        for host in [1, 2] {
            trace.high_watermark(host, base, base + 2, base + 2, None);
        }
        trace.ack(base, records.clone()).poll(base, records).wait(interval_ms);
    }
    trace
}

#[test]
fn only_recent_batches_are_kept() {
    let trace = long();
    let (_, log) = trace.model().logs().find(|(_, state)| state.id == log()).unwrap();
    let chains = log.replicas.values().map(|replica| &replica.chain).chain([&log.committed]);
    let kept = chains.map(|chain| chain.batch_count()).chain([log.appends_by_epoch[&0].batches.len()]).max();
    assert!(kept < Some(16), "{kept:?}");
    assert_eq!(trace.outcome("acked-writes-durable"), Outcome::Held);
}

#[test]
fn a_quiet_log_is_summarised_after_hours_and_a_duplicate_is_still_found() {
    for (minutes, summarised) in [(0, 0..1), (2, 700..730)] {
        let mut trace = written(10_000, minutes * 60_000);
        let end = trace.model().logs().find(|(_, state)| state.id == log()).unwrap().1.summary.end;
        assert!(summarised.contains(&end), "{end}");
        trace.poll(2 * BATCHES, values(5..6));
        assert_eq!(trace.outcome("no-duplicates"), Outcome::UnknownHarm);
    }
}

#[test]
fn an_old_batch_that_changed_during_recovery_is_found() {
    for (crc, expected) in [(1, Outcome::Held), (2, Outcome::Violated)] {
        let mut trace = long();
        let mut batches = batches();
        batches[3].crc = crc;
        trace.crash(1, CrashMode::Process).open(1, 1, &batches);
        assert_eq!(trace.outcome("recovery-is-prefix"), expected);
    }
}

#[test]
fn wrong_producer_state_is_found_after_a_reopened_log_was_summarised_again() {
    let with_producer = |batch: &BatchSummary| BatchSummary {
        producer_id: 7,
        producer_epoch: 0,
        base_sequence: batch.base_offset as i32,
        ..*batch
    };
    let batches: Vec<_> = batches().iter().map(with_producer).collect();
    let log_end = 2 * BATCHES;
    let states = |last_offset| {
        let last_sequence = last_offset as i32;
        let state = ProducerSummary { producer_id: 7, producer_epoch: 0, last_sequence, last_offset };
        Observation::ProducerStates { log: log(), log_end, states: vec![state] }
    };
    for (last_offset, expected) in [(log_end - 1, Outcome::Held), (5, Outcome::Violated)] {
        let mut trace = long();
        trace.crash(1, CrashMode::Process).open(1, 1, &batches);
        trace.node(1, states(log_end - 1)).node(1, states(last_offset));
        assert_eq!(trace.outcome("producer-state-is-fold"), expected);
    }
}

#[test]
fn an_old_batch_that_is_fetched_again_with_other_content_is_found() {
    for (crc, expected) in [(1, Outcome::Held), (2, Outcome::Violated)] {
        let mut trace = long();
        let mut batches = batches();
        batches[3].crc = crc;
        trace.crash(1, CrashMode::Wipe).open(1, 1, &[]);
        for batch in batches {
            trace.append(1, AppendRole::Follower, batch);
        }
        assert_eq!(trace.outcome("log-matching"), expected);
    }
}

#[test]
fn a_duplicate_of_an_old_record_is_found() {
    let mut trace = long();
    trace.poll(2 * BATCHES, values(5..6));
    assert_eq!(trace.outcome("no-duplicates"), Outcome::UnknownHarm);
}

#[test]
fn a_loss_of_old_records_is_counted_exactly() {
    let mut trace = long();
    trace.crash(1, CrashMode::Power).open(1, 1, &batches()[..5]);
    trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1]).lead(1, 1, 10);
    let finding = trace.verdict("acked-writes-durable");
    let lost = &finding.harms[0];
    assert_eq!((finding.outcome(), lost.offsets), (Outcome::Harm, (10, 2 * BATCHES - 1)));
}

#[test]
fn old_records_that_are_read_again_are_reported_as_skipped() {
    let mut trace = long();
    trace.poll(0, values(0..4));
    assert_eq!(trace.verdict("offsets-consistent").skipped.get(SUMMARISED), Some(&4));
}
