//! Each check across clusters, with a trace that holds and traces that violate it.

use engine::history::MirrorEvent;

use super::fixture::{Trace, source};
use crate::CheckResult::{Held, PermittedLoss, Violated};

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
