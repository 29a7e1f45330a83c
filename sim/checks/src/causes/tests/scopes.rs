//! Three traces for each cause whose scope must be exact: the fault budget, deletions, known defects, and what safe random
//! plans accept. Each function writes the trace of one [`Case`] and returns the finding of the check concerned. The
//! other causes are labels, which the cases test.

use broker::ids::NodeId;
use broker::wire::ClientError;
use plan::history::HistoryEvent;
use reports::model::CauseKind;
use state::CheckerConfig;

use self::Case::{After, Inside, Outside};
use super::tiered::{divergent_remote_read, stale_upload_offset, tiering_reenabled};
use super::{assert_explained, assert_unexplained, under_replicated};
use crate::Finding;
use crate::fixture::*;
use crate::invariants::group::fixture::group_config;

/// Where the anomaly of a trace is, relative to the label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Case {
    /// Inside the label's scope: the cause explains the anomaly.
    Inside,
    /// Just outside the label's scope: a violation.
    Outside,
    /// After the label closed, or its range or condition ended: a violation. For a label that never ends,
    /// another kind of anomaly is used.
    After,
}

/// Generates the three tests of each cause whose scope must be exact.
macro_rules! exact_scopes {
    ($($cause:ident => $traces:ident,)+) => {
        $(mod $traces {
            use super::*;

            #[test]
            fn explains_an_anomaly_inside_its_scope() {
                assert_explained(&$traces(Inside), CauseKind::$cause);
            }

            #[test]
            fn does_not_explain_one_just_outside() {
                assert_unexplained(&$traces(Outside));
            }

            #[test]
            fn does_not_explain_one_after_its_end() {
                assert_unexplained(&$traces(After));
            }
        })+
    };
}

exact_scopes! {
    CommittedSuffixLost => committed_suffix_lost,
    Retention => retention,
    DeletedByRequest => deleted_by_request,
    StaleAuthority => stale_authority,
    SequenceReset => sequence_reset,
    SendFailed => send_failed,
    TieringReenabled => tiering_reenabled,
    DivergentRemoteRead => divergent_remote_read,
    StaleUploadOffset => stale_upload_offset,
}

/// Returns a trace in which `batches` batches of two records are committed and acknowledged.
fn acked(config: CheckerConfig, batches: i64) -> TraceBuilder {
    let mut trace = TraceBuilder::started(config);
    for n in 0..batches {
        ack_batch(&mut trace, 2 * n);
    }
    trace
}

fn ack_batch(trace: &mut TraceBuilder, base: i64) {
    trace.write(0, &[1, 2], batch(base, 2, 0, 1)).commit(0, 0, base, base + 2);
    trace.ack(base, values(base as u64..base as u64 + 2));
}

/// Builds a trace in which offsets 2..4 are lost and an offset is reused for a second record.
fn committed_suffix_lost(case: Case) -> Finding {
    let mut trace = under_replicated();
    trace.elect_unclean(2).write(1, &[], batch(2, 4, 1, 3)).commit(1, 1, 2, 6);
    match case {
        Inside => trace.ack(2, values(10..12)),
        Outside => trace.ack(1, values(10..11)),
        // The label closes when broker 0 has truncated the branch and the consumer has passed it.
        After => {
            trace.truncate(0, 4, 2).poll(2, values(10..14));
            trace.poll(2, values(10..14)).poll(2, values(20..21))
        }
    };
    trace.verdict("offsets-consistent")
}

/// Builds a trace in which `retention.bytes` allows the first of three batches to be deleted.
fn retention(case: Case) -> Finding {
    let mut trace = acked(config().with_setting("retention.bytes", &(4 * RECORD_BYTES).to_string()), 3);
    match case {
        Inside => trace.expire(0, 2),
        Outside => trace.expire(0, 4),
        After => trace.expire(0, 2).expire(2, 4),
    };
    trace.verdict("acked-writes-durable")
}

/// An operator deletes the records below offset 2, or in `After` everything that is committed until the
/// response.
fn deleted_by_request(case: Case) -> Finding {
    let mut trace = acked(config().with_records_deletion((case != After).then_some(2)), 2);
    trace.fire_admin_fault(DELETE_RECORDS);
    match case {
        Inside => trace.advance_start(0, 0, 2),
        Outside => trace.advance_start(0, 0, 4),
        After => {
            let response = HistoryEvent::Operated {
                fault: DELETE_RECORDS.to_owned(),
                n: 1,
                refused: None,
                message: None,
            };
            ack_batch(trace.advance_start(0, 0, 4).client(PRODUCER, response), 4);
            trace.advance_start(0, 4, 6)
        }
    };
    trace.verdict("acked-writes-durable")
}

/// Broker 0 returns offset 5 after offset 9 was committed.
fn stale_authority(case: Case) -> Finding {
    let mut trace = TraceBuilder::started(group_config());
    trace.coordinate(0).accepted("a", 1, 5).accepted("a", 1, 9).commit_acked(9);
    if case != Outside {
        trace.coordinate(1);
    }
    let now = trace.at();
    trace.offset_fetched(now, Some(5));
    if case == After {
        let now = trace.elect_coordinator(Some(0), 2).become_coordinator(0, 2, 0).at();
        trace.offset_fetched(now, Some(5));
    }
    trace.verdict("committed-offsets-durable")
}

/// A stale leader rejects the sequence of record 1, the only one in flight.
fn sequence_reset(case: Case) -> Finding {
    let mut trace = TraceBuilder::started(config());
    trace.send(values(0..2)).ack(0, values(0..1)).poll(0, values(0..2));
    let partition = partition();
    let first = values(1..2)[0];
    let by = NodeId(1);
    trace.client(PRODUCER, HistoryEvent::OutOfSequence { partition, first, identity: (7, 0, 1), by });
    match case {
        Inside => trace.poll(2, values(1..2)),
        Outside => trace.poll(2, values(0..1)),
        After => trace.send(values(2..3)).poll(2, values(2..3)).poll(3, values(2..3)),
    };
    trace.verdict("no-duplicates")
}

/// A send expires below `min.insync.replicas`, with `delivery.timeout.ms=120000`.
fn send_failed(case: Case) -> Finding {
    let mut trace = TraceBuilder::started(config());
    trace.elect(Some(0), 0, &[0]).send(values(0..1)).wait(if case == Outside { 119_998 } else { 119_999 });
    trace.fail(ClientError::Timeout, values(0..1));
    if case == After {
        trace.send(values(1..2)).fail(ClientError::Timeout, values(1..2));
    }
    trace.verdict("writes-succeed")
}
