//! Each check across clusters, with a trace that holds and traces that violate it.

use broker::ids::{LogId, TopicId, TopicPartition};
use broker::trace::{BatchSummary, Observation, TransactionState, TruncationReason};
use broker::wire::ErrorCode;
use plan::history::{MirrorEvent, PositionReason};
use state::sites::RecordDigest;

use super::fixture::{Trace, log, source};
use crate::fixture::Outcome::{Harm, Held, UnknownHarm, Violated};
use crate::fixture::batch;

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
    let result = |seconds| {
        let mut trace = Trace::with("exactly.once.source.support = 'enabled'");
        trace
            .node(1, state(TransactionState::Ongoing))
            .wait(seconds)
            .node(1, state(TransactionState::PrepareAbort));
        trace
            .mirror(MirrorEvent::TaskStopped { task: 0, error: Some("PRODUCER_FENCED".to_owned()) })
            .finding("mirror-copies-all")
            .outcome()
    };
    assert_eq!(result(60), Harm);
    assert_eq!(result(50), UnknownHarm);
}

/// A transaction has the offsets 10 and 11 and a marker. A new leader lacks the marker, or only a later record.
#[test]
fn an_aborted_record_may_be_copied_only_if_its_marker_was_lost() {
    let result = |kept| {
        let mut trace = Trace::with("consumer.isolation.level = 'read_committed'");
        trace.lead(log(0), 0, 0);
        for (base, records, is_control) in [(10, 2, false), (12, 1, true), (13, 1, false)] {
            let batch = BatchSummary { producer_id: 1, is_control, ..batch(base, records, 0, 0) };
            trace.commit_batch(log(0), batch);
        }
        let truncated = Observation::Truncated {
            log: log(0),
            from: 14,
            to: kept,
            reason: TruncationReason::DivergingEpoch,
        };
        let marker = BatchSummary { producer_id: 1, is_control: true, ..batch(kept, 1, 1, 0) };
        trace.copy(0..12).node(0, truncated).lead(log(0), 1, kept).commit_batch(log(0), marker);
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
            .outcome()
    };
    assert_eq!([result(12), result(13)], [Harm, UnknownHarm]);
}

#[test]
fn copies_are_in_the_order_of_the_reads() {
    let result = |trace: &mut Trace| trace.finding("mirror-copies-once").outcome();
    assert_eq!(result(Trace::new().read(0..4).write(0..2).write(2..4)), Held);
    assert_eq!(result(Trace::new().read(0..4).write(2..4).write(0..2)), UnknownHarm);
    assert_eq!(result(Trace::new().read(0..4).write(0..5)), Violated);
}

#[test]
fn a_retry_explains_only_the_duplicates_of_its_batch() {
    let result = |again| {
        let retry = MirrorEvent::Retried {
            partition: source(),
            upstream: (2, 3),
            error: ErrorCode::NetworkException.into(),
        };
        Trace::new().copy(0..4).mirror(retry).write(again).finding("mirror-copies-once").outcome()
    };
    assert_eq!([result(2..4), result(1..4)], [Harm, UnknownHarm]);
}

#[test]
fn a_retry_is_overtaken_only_with_several_requests_in_flight() {
    let result = |requests, upstream| {
        let retry = MirrorEvent::Retried {
            partition: source(),
            upstream,
            error: ErrorCode::NotEnoughReplicas.into(),
        };
        let mut trace = Trace::with(&format!("producer.max.in.flight.requests.per.connection = {requests}"));
        trace.read(0..4).mirror(retry).write(2..4).write(0..2).finding("mirror-copies-once").outcome()
    };
    assert_eq!([result(5, (0, 1)), result(5, (0, 0)), result(1, (0, 1))], [Harm, UnknownHarm, UnknownHarm]);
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
            .outcome()
    };
    for (configs, inside, outside) in [
        ("consumer.auto.offset.reset = 'latest'", (4, 4), (5, 5)),
        ("consumer.auto.offset.reset = 'none'", (10, 10), (4, 4)),
        ("producer.acks = 0", (0, 4), (4, 4)),
    ] {
        assert_eq!(result(configs, inside.0, inside.1), Harm, "{configs}");
        assert_eq!(
            [result(configs, outside.0, outside.1), result("", inside.0, inside.1)],
            [UnknownHarm; 2],
            "{configs}"
        );
    }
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
    assert_eq!(finding.outcome(), UnknownHarm);
}

#[test]
fn the_loss_of_the_copies_does_not_explain_a_dropped_record() {
    let losses: [fn(&mut Trace) -> &mut Trace; 2] =
        [Trace::delete_copy, |trace| trace.lose_source().lose_target()];
    for lose in losses {
        let result = |rest| lose(Trace::new().copy(0..3).copy(rest)).finding("mirror-copies-all").outcome();
        assert_eq!([result(3..10), result(4..10)], [Harm, UnknownHarm]);
    }
}

#[test]
fn a_stalled_write_explains_only_the_records_that_are_lost_behind_it() {
    let finding = |first, seconds| {
        Trace::new().copy(first..4).read(4..6).wait(seconds).lose_source().finding("mirror-copies-all")
    };
    let is_named = |seconds| finding(0, seconds).permitted[0].reason.contains("the target did not accept");
    assert_eq!([is_named(1), is_named(10)], [false, true]);
    assert_eq!([0, 1].map(|first| finding(first, 10).outcome()), [Harm, UnknownHarm]);
}

#[test]
fn a_sync_names_a_record_and_its_copy() {
    let result = |downstream| {
        let sync = MirrorEvent::SyncSent { partition: source(), upstream: 5, downstream };
        Trace::new().copy(3..10).mirror(sync).finding("mirror-offset-syncs").outcome()
    };
    assert_eq!([result(2), result(5)], [Held, Violated]);
}

const SMALL_REQUESTS: &str = "producer.max.request.size = 100";

#[test]
fn a_task_may_fail_only_at_a_limit_of_the_plan() {
    let result = |config| {
        let stop = MirrorEvent::TaskStopped { task: 0, error: Some("MESSAGE_TOO_LARGE".to_owned()) };
        Trace::with(config).copy(0..6).mirror(stop).finding("mirror-copies-all").outcome()
    };
    assert_eq!([SMALL_REQUESTS, "producer.retries = 3", ""].map(result), [Harm, Harm, UnknownHarm]);
}

#[test]
fn a_rejection_explains_only_the_order_of_its_batch() {
    let result = |upstream, config| {
        let failed =
            MirrorEvent::BatchFailed { partition: source(), upstream, error: "MESSAGE_TOO_LARGE".to_owned() };
        let mut trace = Trace::with(config);
        trace
            .read(0..4)
            .mirror(failed)
            .write(2..4)
            .restart()
            .copy(0..2)
            .finding("mirror-copies-once")
            .outcome()
    };
    assert_eq!(result((0, 1), SMALL_REQUESTS), Harm);
    assert_eq!([result((0, 0), SMALL_REQUESTS), result((0, 1), "")], [UnknownHarm; 2]);
}

#[test]
fn a_later_deletion_does_not_explain_a_skip() {
    let result = |trace: &mut Trace| trace.finding("mirror-copies-all").outcome();
    assert_eq!(result(Trace::new().delete_below(4).copy(4..10)), Harm);
    assert_eq!(result(Trace::new().copy(4..10).delete_below(4)), UnknownHarm);
}

#[test]
fn a_position_is_stored_after_its_acknowledgement_and_within_the_interval() {
    assert_eq!(
        Trace::new().read(0..10).store(9).write(0..10).finding("mirror-copies-all").outcome(),
        Violated
    );
    let result =
        |position| Trace::new().copy(0..10).store(position).wait(100).finding("mirror-copies-once").outcome();
    assert_eq!([9, 8].map(result), [Held, Violated]);
}

#[test]
fn a_checkpoint_follows_from_a_sync_and_keeps_up_with_the_group() {
    let result = |upstream, downstream| {
        Trace::new()
            .copy(0..10)
            .sync(4, 4)
            .checkpoint(upstream, downstream)
            .finding("mirror-translation")
            .outcome()
    };
    assert_eq!([result(4, 4), result(8, 5)], [Held; 2]);
    assert_eq!([result(4, 5), result(8, 8), result(3, 4)], [Violated; 3]);
    let finding = Trace::new().copy(0..10).sync(4, 4).commit(0, 8).wait(720).finding("mirror-translation");
    assert!(finding.violations[0].summary.contains("wrote no checkpoint for offset 8"));
}

#[test]
fn each_checkpoint_is_committed_and_no_offset_is_lowered() {
    let finding = |commits: &[i64], seconds| {
        let mut trace = Trace::with("sync.group.offsets.enabled = true");
        trace.copy(0..10).sync(4, 4).checkpoint(4, 4).checkpoint(8, 5);
        for offset in commits {
            trace.commit(1, *offset);
        }
        trace.wait(seconds).finding("mirror-translation")
    };
    assert_eq!(
        [[4, 5], [5, 4], [4, 6]].map(|commits| finding(&commits, 0).outcome()),
        [Held, Violated, Violated]
    );
    let has_stopped =
        |last| finding(&[last], 100).violations.iter().any(|found| found.summary.contains("did not commit"));
    assert_eq!([4, 5].map(has_stopped), [true, false]);
}

#[test]
fn a_copy_follows_the_configs_that_are_not_excluded() {
    let result = |name, copied| {
        let mut trace = Trace::new();
        trace
            .configure(0, name, "2")
            .configure(1, name, copied)
            .wait(700)
            .finding("mirror-topic-configs")
            .outcome()
    };
    assert_eq!(result("retention.ms", "2"), Held);
    assert_eq!([result("retention.ms", "3"), result("min.insync.replicas", "2")], [Violated; 2]);
}

#[test]
fn a_copy_has_the_content_of_its_original() {
    let original = RecordDigest { offset: 0, timestamp: 5, hashes: [1, 2, 3] };
    let finding = |timestamp, hashes, timestamp_type| {
        let mut trace = Trace::new();
        trace.digests = Some([original, RecordDigest { timestamp, hashes, ..original }]);
        trace.configure(1, "message.timestamp.type", timestamp_type).copy(0..10).finding("mirror-copies-once")
    };
    assert_eq!(finding(5, [1, 2, 3], "CreateTime").outcome(), Held);
    assert_eq!(finding(6, [1, 2, 3], "LogAppendTime").outcome(), Held);
    for (part, timestamp, hashes) in [
        ("key", 5, [0, 2, 3]),
        ("value", 5, [1, 0, 3]),
        ("headers", 5, [1, 2, 0]),
        ("timestamp", 6, [1, 2, 3]),
    ] {
        let summary = &finding(timestamp, hashes, "CreateTime").violations[0].summary;
        assert!(summary.contains(&format!("changed the {part} of offset 0")), "{summary}");
    }
}

#[test]
fn heartbeats_begin_and_do_not_stop() {
    let finding = |count| {
        let heartbeats =
            LogId { partition: TopicPartition::new("heartbeats", 0), topic_id: TopicId::from_u128(8) };
        let mut trace = Trace::with("emit.heartbeats.enabled = true");
        trace.copy(0..10).lead(heartbeats.clone(), 0, 0);
        for second in 0..90 {
            if second < count {
                trace.commit_batch(heartbeats.clone(), batch(second, 1, 0, 0));
            }
            trace.wait(1);
        }
        trace.finding("mirror-copies-all")
    };
    assert_eq!(finding(90).outcome(), Held);
    for count in [0, 60] {
        assert!(finding(count).violations[0].summary.contains("wrote nothing to heartbeats"));
    }
}

#[test]
fn a_sync_that_is_not_due_waits_for_an_offset_flush() {
    let result = |config| {
        Trace::with(config)
            .copy(0..3)
            .sync(0, 0)
            .sync(1, 1)
            .sync(2, 2)
            .finding("mirror-offset-syncs")
            .outcome()
    };
    assert_eq!(["offset.lag.max = 0", "offset.lag.max = 100"].map(result), [Held, Violated]);
}

#[test]
fn a_task_must_stop_when_another_node_takes_its_partition() {
    for (stops, expected) in [(true, Held), (false, Violated)] {
        let mut trace = Trace::with_nodes(2, "");
        trace.copy(0..10).store(9);
        if stops {
            trace.mirror(MirrorEvent::TaskStopped { task: 0, error: None });
        }
        assert_eq!(trace.start_elsewhere().wait(600).finding("mirror-copies-once").outcome(), expected);
    }
}
