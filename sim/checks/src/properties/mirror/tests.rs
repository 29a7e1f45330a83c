//! Each check across clusters, with a trace that holds and traces that violate it.

use broker::trace::{AppendRole, BatchSummary, LeaderView, Observation, TransactionState};
use plan::history::{MirrorEvent, PositionReason};

use super::fixture::{Trace, log, source};
use crate::CheckResult::{Held, PermittedLoss, Violated};
use crate::fixture::batch;

#[test]
fn a_flow_that_stops_needs_an_error_that_a_record_can_cause() {
    let stopped = |error: Option<&str>| {
        let stop = MirrorEvent::TaskStopped { task: 0, error: error.map(str::to_owned) };
        Trace::new().copy(0..6).mirror(stop).finding("mirror-copies-all")
    };
    assert_eq!(Trace::new().copy(0..10).finding("mirror-copies-all").result, Held);
    assert_eq!((stopped(None).result, stopped(None).count), (Violated, 4));
    assert_eq!(stopped(Some("MESSAGE_TOO_LARGE")).result, PermittedLoss);
    assert_eq!(stopped(Some("NOT_LEADER_OR_FOLLOWER")).result, Violated);
}

#[test]
fn a_task_may_be_fenced_only_after_its_transaction_has_timed_out() {
    let state = |state| Observation::TransactionChanged {
        transactional_id: "a-mm2-MirrorSourceConnector-0".into(),
        producer_id: 1,
        producer_epoch: 0,
        state,
        coordinator_epoch: 0,
        partitions: Vec::new(),
    };
    let result = |seconds, error: &str| {
        let mut trace = Trace::with("exactly.once.source.support = 'enabled'");
        trace
            .node(1, state(TransactionState::Ongoing))
            .wait(seconds)
            .node(1, state(TransactionState::PrepareAbort));
        trace
            .mirror(MirrorEvent::TaskStopped { task: 0, error: Some(error.to_owned()) })
            .finding("mirror-copies-all")
            .result
    };
    assert_eq!(result(60, "PRODUCER_FENCED"), PermittedLoss);
    assert_eq!(result(50, "PRODUCER_FENCED"), Violated);
    assert_eq!(result(60, "NOT_COORDINATOR"), Violated);
}

/// A transaction has the offsets 10 and 11 and a marker. A new leader lacks the marker, or only a later record.
#[test]
fn an_aborted_record_may_be_copied_only_if_its_marker_was_lost() {
    let lead = |leader_epoch, epoch_start| Observation::BecameLeader {
        log: log(0),
        leader_epoch,
        partition_epoch: 0,
        epoch_start,
    };
    let result = |kept| {
        let mut trace = Trace::with("consumer.isolation.level = 'read_committed'");
        trace.node(0, lead(0, 0));
        for (base, records, is_control) in [(10, 2, false), (12, 1, true), (13, 1, false)] {
            let batch = BatchSummary { producer_id: 1, is_control, ..batch(base, records, 0, 0) };
            trace.node(0, Observation::Appended { log: log(0), role: AppendRole::Leader(0), batch });
        }
        let leader =
            Some(LeaderView { leader_epoch: 0, isr: Vec::new(), maximal_isr: Vec::new(), min_isr: 1 });
        let committed =
            Observation::HighWatermark { log: log(0), from: 0, to: 14, log_start: 0, log_end: 14, leader };
        trace.node(0, committed).copy(0..12).node(0, lead(1, kept));
        trace
            .node(
                0,
                Observation::TransactionAborted {
                    log: log(0),
                    producer_id: 1,
                    first_offset: 10,
                    last_offset: 12,
                },
            )
            .finding("mirror-copies-once")
            .result
    };
    assert_eq!([result(12), result(13)], [PermittedLoss, Violated]);
}

#[test]
fn copies_are_in_the_order_of_the_reads() {
    let result = |trace: &mut Trace| trace.finding("mirror-copies-once").result;
    assert_eq!(result(Trace::new().read(0..4).write(0..2).write(2..4)), Held);
    assert_eq!(result(Trace::new().read(0..4).write(2..4).write(0..2)), Violated);
    assert_eq!(result(Trace::new().read(0..4).write(0..5)), Violated);
}

#[test]
fn a_retry_explains_only_the_duplicates_of_its_batch() {
    let result = |again| {
        let retry = MirrorEvent::Retried {
            partition: source(),
            upstream: (2, 3),
            error: "NETWORK_EXCEPTION".to_owned(),
        };
        Trace::new().copy(0..4).mirror(retry).write(again).finding("mirror-copies-once").result
    };
    assert_eq!([result(2..4), result(1..4)], [PermittedLoss, Violated]);
}

#[test]
fn a_retry_is_overtaken_only_with_several_requests_in_flight() {
    let result = |requests, upstream| {
        let retry =
            MirrorEvent::Retried { partition: source(), upstream, error: "NOT_ENOUGH_REPLICAS".to_owned() };
        let mut trace = Trace::with(&format!("producer.max.in.flight.requests.per.connection = {requests}"));
        trace.read(0..4).mirror(retry).write(2..4).write(0..2).finding("mirror-copies-once").result
    };
    assert_eq!(
        [result(5, (0, 1)), result(5, (0, 0)), result(1, (0, 1))],
        [PermittedLoss, Violated, Violated]
    );
}

#[test]
fn an_override_explains_only_the_records_that_it_can_lose() {
    let result = |configs, read, written| {
        let start = MirrorEvent::Positioned { partition: source(), offset: 4, reason: PositionReason::Start };
        Trace::with(configs)
            .mirror(start)
            .read(read..10)
            .write(written..10)
            .finding("mirror-copies-all")
            .result
    };
    for (configs, inside, outside) in [
        ("consumer.auto.offset.reset = 'latest'", (4, 4), (5, 5)),
        ("consumer.auto.offset.reset = 'none'", (10, 10), (4, 4)),
        ("producer.acks = 0", (0, 4), (4, 4)),
    ] {
        assert_eq!(result(configs, inside.0, inside.1), PermittedLoss, "{configs}");
        assert_eq!(
            [result(configs, outside.0, outside.1), result("", inside.0, inside.1)],
            [Violated; 2],
            "{configs}"
        );
    }
}

#[test]
fn a_task_gives_up_only_if_a_config_limits_its_retries() {
    for setting in ["delivery.timeout.ms=40000", "retries=3"] {
        let result = |configs: &str| {
            let stop =
                MirrorEvent::TaskStopped { task: 0, error: Some(format!("TimeoutException ({setting})")) };
            Trace::with(configs).wait(40).mirror(stop).finding("mirror-copies-all").result
        };
        assert_eq!(
            [result(&format!("producer.{setting}")), result("")],
            [PermittedLoss, Violated],
            "{setting}"
        );
    }
}

#[test]
fn a_rejection_explains_only_the_order_of_its_batch() {
    let result = |upstream, error: &str| {
        let failed = MirrorEvent::BatchFailed { partition: source(), upstream, error: error.to_owned() };
        Trace::new()
            .read(0..4)
            .mirror(failed)
            .write(2..4)
            .restart()
            .copy(0..2)
            .finding("mirror-copies-once")
            .result
    };
    assert_eq!(result((0, 1), "RECORD_LIST_TOO_LARGE"), PermittedLoss);
    assert_eq!(result((0, 0), "RECORD_LIST_TOO_LARGE"), Violated);
    assert_eq!(result((0, 1), "NOT_LEADER_OR_FOLLOWER"), Violated);
}

#[test]
fn a_deletion_does_not_explain_late_copies_by_the_same_node() {
    let finding = Trace::new()
        .read(0..2)
        .delete_below(2)
        .restart()
        .copy(2..10)
        .write(0..2)
        .finding("mirror-copies-once");
    assert_eq!(finding.result, Violated);
}

#[test]
fn the_loss_of_the_copies_does_not_explain_a_dropped_record() {
    let losses: [fn(&mut Trace) -> &mut Trace; 2] =
        [Trace::delete_copy, |trace| trace.lose_source().lose_target()];
    for lose in losses {
        let result = |rest| lose(Trace::new().copy(0..3).copy(rest)).finding("mirror-copies-all").result;
        assert_eq!([result(3..10), result(4..10)], [PermittedLoss, Violated]);
    }
}

#[test]
fn a_stalled_write_explains_only_the_records_that_are_lost_behind_it() {
    let finding = |first, seconds| {
        Trace::new().copy(first..4).read(4..6).wait(seconds).lose_source().finding("mirror-copies-all")
    };
    let is_named = |seconds| finding(0, seconds).permitted[0].reason.contains("the target did not accept");
    assert_eq!([is_named(1), is_named(10)], [false, true]);
    assert_eq!([0, 1].map(|first| finding(first, 10).result), [PermittedLoss, Violated]);
}

#[test]
fn a_sync_names_a_record_and_its_copy() {
    let result = |downstream| {
        let sync = MirrorEvent::SyncSent { partition: source(), upstream: 5, downstream };
        Trace::new().copy(3..10).mirror(sync).finding("mirror-offset-syncs").result
    };
    assert_eq!([result(2), result(5)], [Held, Violated]);
}

#[test]
fn a_translation_skips_only_records_that_a_restart_has_not_copied_again() {
    let result = |trace: &mut Trace| trace.finding("mirror-translation").result;
    assert_eq!(result(Trace::new().copy(0..10).checkpoint(5, 1).checkpoint(5, 5).checkpoint(10, 10)), Held);
    assert_eq!(result(Trace::new().copy(0..10).checkpoint(5, 6)), Violated);
    assert_eq!(result(Trace::new().copy(0..10).checkpoint(10, 11)), Violated);
    assert_eq!(result(Trace::new().copy(0..10).restart().copy(0..2).checkpoint(5, 11)), PermittedLoss);
    assert_eq!(result(Trace::new().copy(0..10).restart().copy(0..10).checkpoint(5, 16)), Violated);
}

#[test]
fn only_a_checkpoint_is_committed_and_it_lowers_no_offset() {
    let result = |downstream, current| {
        let commit =
            MirrorEvent::GroupOffsetSent { group: "g".into(), partition: source(), downstream, current };
        Trace::new().copy(0..10).checkpoint(5, 3).mirror(commit).finding("mirror-translation").result
    };
    assert_eq!([result(3, Some(2)), result(3, Some(4)), result(4, None)], [Held, Violated, Violated]);
}

#[test]
fn a_config_sync_leaves_excluded_configs_alone() {
    let result = |name: &str| {
        let (set, deleted) = (Default::default(), vec![name.to_owned()]);
        let sync = MirrorEvent::TopicConfigsSent { topic: "t".into(), is_creation: false, set, deleted };
        Trace::new().mirror(sync).finding("mirror-topic-configs").result
    };
    assert_eq!([result("retention.ms"), result("min.insync.replicas")], [Held, Violated]);
}
