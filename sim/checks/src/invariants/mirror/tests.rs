//! Each check across clusters, with a trace that holds and traces that violate it.

use state::sites::RecordDigest;

use super::fixture::Trace;
use crate::fixture::Outcome::{Harm, Held, UnknownHarm, Violated};

#[test]
fn copies_are_in_the_order_of_the_reads() {
    let result = |trace: &mut Trace| trace.finding("mirror-copies-once").outcome();
    assert_eq!(result(Trace::new().read(0..4).write(0..2).write(2..4)), Held);
    assert_eq!(result(Trace::new().read(0..4).write(2..4).write(0..2)), UnknownHarm);
    assert_eq!(Trace::new().read(0..4).write(0..5).finding("mirror-tasks").outcome(), Violated);
}

#[test]
fn a_stalled_write_explains_only_the_records_that_are_lost_behind_it() {
    let finding = |first, seconds| {
        Trace::new().copy(first..4).read(4..6).wait(seconds).lose_source().finding("mirror-copies-all")
    };
    let is_named = |seconds| finding(0, seconds).harms[0].reason.contains("the target did not accept");
    assert_eq!([is_named(1), is_named(10)], [false, true]);
    assert_eq!([0, 1].map(|first| finding(first, 10).outcome()), [Harm, UnknownHarm]);
}

#[test]
fn a_sync_names_a_record_and_its_copy() {
    let result = |downstream| {
        Trace::new().copy(3..6).sync(5, downstream).wait(200).finding("mirror-offset-syncs").outcome()
    };
    assert_eq!([result(2), result(5)], [Held, Violated]);
}

#[test]
fn a_later_deletion_does_not_explain_a_skip() {
    let result = |trace: &mut Trace| trace.finding("mirror-copies-all").outcome();
    assert_eq!(result(Trace::new().delete_below(4).copy(4..10)), Harm);
    assert_eq!(result(Trace::new().copy(4..10).delete_below(4)), UnknownHarm);
}

#[test]
fn a_position_is_stored_after_its_acknowledgement() {
    assert_eq!(Trace::new().read(0..10).store(9).write(0..10).finding("mirror-tasks").outcome(), Violated);
}

#[test]
fn a_checkpoint_follows_from_a_sync() {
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
}

#[test]
fn only_checkpoints_are_committed_and_no_offset_is_lowered() {
    let result = |commits: [i64; 2]| {
        let mut trace = Trace::with("sync.group.offsets.enabled = true");
        trace.copy(0..10).sync(4, 4).checkpoint(4, 4).checkpoint(8, 5);
        trace.commit(1, commits[0]).commit(1, commits[1]).finding("mirror-translation").outcome()
    };
    assert_eq!([[4, 5], [5, 4], [4, 6]].map(result), [Held, Violated, Violated]);
}

#[test]
fn an_excluded_config_is_not_copied() {
    let result = |name| {
        Trace::new().configure(0, name, "2").configure(1, name, "2").finding("mirror-topic-configs").outcome()
    };
    assert_eq!(["retention.ms", "min.insync.replicas"].map(result), [Held, Violated]);
}

#[test]
fn a_copy_has_the_content_of_its_original() {
    let original = RecordDigest { offset: 0, timestamp: 5, hashes: [1, 2, 3] };
    let finding = |timestamp, hashes, timestamp_type| {
        let mut trace = Trace::new();
        trace.digests = Some([original, RecordDigest { timestamp, hashes, ..original }]);
        trace.configure(1, "message.timestamp.type", timestamp_type).copy(0..10).finding("mirror-tasks")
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
