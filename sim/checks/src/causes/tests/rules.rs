//! The rules that hold for every cause.

use broker::ids::NodeId;
use broker::time::Instant;
use broker::trace::Observation;
use broker::wire::ErrorCode;
use plan::history::HistoryEvent;
use plan::trace::CrashMode;
use reports::model::CauseKind;

use super::{assert_explained, assert_unexplained, under_replicated};
use crate::fixture::*;
use crate::{Finding, Findings};

#[test]
fn an_unclean_election_that_loses_nothing_explains_nothing() {
    type Misbehave = fn(&mut TraceBuilder) -> &mut TraceBuilder;
    let cases: [(&str, Misbehave); 6] = [
        ("offsets-consistent", |trace| trace.ack(3, values(9..10))),
        ("no-duplicates", |trace| trace.poll(4, values(3..4))),
        ("producer-order", |trace| trace.poll(4, values(5..6)).poll(5, values(4..5))),
        ("reads-monotonic", |trace| trace.poll(5, values(5..6))),
        ("high-watermark-visible", |trace| {
            trace.client(CONSUMER, HistoryEvent::EndOffset { partition: partition(), offset: 3 })
        }),
        ("acked-writes-durable", |trace| {
            trace.ack(4, values(4..6)).elect(Some(1), 1, &[1, 2]).elect(Some(2), 2, &[2]).lead(2, 2, 2)
        }),
    ];
    for (check, misbehave) in cases {
        let mut trace = under_replicated();
        trace.append(1, broker::trace::AppendRole::Follower, batch(2, 2, 0, 2)).elect_unclean(4);
        misbehave(trace.write(1, &[], batch(4, 2, 1, 3)).commit(1, 1, 4, 6));
        let finding = trace.verdict(check);
        assert_unexplained(&finding);
        assert_eq!(finding.explained, 0, "{check}");
    }
}

/// Two replicas lose offsets 2 and 3 with their power. One may lead in its old epoch, and the third truncates.
fn truncated_in_old_epoch(has_leader: bool, to: i64) -> Finding {
    let mut trace = TraceBuilder::started(config());
    let kept = batch(0, 2, 0, 1);
    trace.write(0, &[1, 2], kept).write(0, &[1, 2], batch(2, 2, 0, 2)).commit(0, 0, 0, 4);
    trace.crash(0, CrashMode::Power).crash(2, CrashMode::Power).open(0, 1, &[kept]).open(2, 1, &[kept]);
    trace.elect(Some(0), 1, &[0, 1]);
    if has_leader {
        trace.lead(0, 0, 2);
    }
    trace.node(1, Observation::FetcherChanged { log: log(), leader_epoch: 0, leader: Some(NodeId(0)) });
    trace.truncate(1, 4, to);
    trace.verdict("candidates-complete")
}

#[test]
fn a_follower_may_truncate_only_what_its_stale_leader_has_lost() {
    let finding = truncated_in_old_epoch(true, 2);
    assert!(finding.violations.is_empty() && finding.explained > 0, "{finding:?}");
    assert_unexplained(&truncated_in_old_epoch(true, 0));
    assert_unexplained(&truncated_in_old_epoch(false, 2));
}

#[test]
fn a_cause_does_not_explain_an_anomaly_that_was_detected_before_it() {
    let mut trace = under_replicated();
    trace.ack(2, values(10..12)).elect_unclean(2);
    assert_unexplained(&trace.verdict("offsets-consistent"));
}

/// An input record is copied a second time, before or after a stale coordinator returns an old offset. Both
/// copies are delivered after that.
fn copied_twice(is_before: bool) -> Finding {
    let mut trace = TraceBuilder::started(transform_config());
    trace.write(0, &[1, 2], batch(0, 1, 0, 1)).commit(0, 0, 0, 1).create(
        "copies",
        broker::ids::TopicId::from_u128(9),
        2,
    );
    trace.coordinate(0).transform_input(0..1, 0).commit_input(1).coordinate(1);
    let group = "copy".into();
    let offsets = vec![(partition(), Some(0))];
    let stale = HistoryEvent::OffsetsFetched { group, by: NodeId(0), sent_at: Instant::ZERO, offsets };
    if is_before {
        trace.transform_input(0..1, 1).client(PRODUCER, stale);
    } else {
        trace.client(PRODUCER, stale).transform_input(0..1, 1);
    };
    trace.poll_output(0, values(0..2));
    trace.verdict("exactly-once")
}

#[test]
fn a_cause_does_not_explain_an_anomaly_that_happened_before_it_and_was_detected_later() {
    assert_explained(&copied_twice(false), CauseKind::StaleAuthority);
    assert_unexplained(&copied_twice(true));
}

#[test]
fn every_explained_reason_is_kept_and_counted() {
    for reasons in [Findings::MAX_VIOLATIONS as u64 + 1, 300] {
        let mut trace = TraceBuilder::started(config());
        trace.elect(Some(0), 0, &[0]).send(values(0..2 * reasons)).wait(120_000);
        for n in 0..2 * reasons {
            trace.fail(ErrorCode::Unknown((n % reasons) as i16).into(), values(n..n + 1));
        }
        let finding = trace.verdict("writes-succeed");
        assert_explained(&finding, CauseKind::SendFailed);
        assert_eq!((finding.harms.len() as u64, finding.count), (reasons, 2 * reasons));
        for (n, loss) in finding.harms.iter().enumerate() {
            assert!(loss.reason.contains(&format!("then UNKNOWN({n}) ")) && loss.records == 2, "{loss:?}");
        }
    }
}

#[test]
fn every_cause_is_described() {
    let mut kinds: Vec<_> = crate::Cause::situations().iter().map(|row| row.kind).collect();
    kinds.dedup();
    assert_eq!(kinds, CauseKind::ALL);
}

#[test]
fn causes_are_similar_if_they_differ_only_in_their_values() {
    use crate::causes::retention::RetentionRule::{Age, Bytes};
    let by_size = crate::Cause::Retention(Bytes(1));
    assert!(by_size.is_similar_to(&Bytes(2).into()));
    assert!(!by_size.is_similar_to(&Age { ms: 1, is_backdated: false }.into()));
}
