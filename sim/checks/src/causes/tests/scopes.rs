//! Three traces for each cause. Each function writes the trace of one [`Case`] and returns the finding of the
//! check concerned.

use std::sync::Arc;

use broker::ids::{LogId, NodeId, TopicId};
use broker::metadata::GROUP_VERSION;
use broker::share::DeadLetterDrop;
use broker::time::Duration;
use broker::trace::{AppendRole, ConfigResource, MetadataEvent, Observation, QuorumRole};
use broker::wire::ClientError;
use broker::wire::share::RecordState;
use plan::history::{Acks, HistoryEvent, PositionReason, Value};
use plan::trace::{CrashMode, WorldEvent};
use reports::model::CauseKind;
use scenarios::model::Operation;
use state::{CheckerConfig, EndOfRun, ProducerSpec, StreamContents, StreamSpec};
use streams::Topology;
use streams::format::RawRecord;

use self::Case::{After, Inside, Outside};
use super::tiered::{divergent_remote_read, stale_upload_offset, tiering_reenabled};
use super::{assert_explained, assert_unexplained, under_replicated};
use crate::Finding;
use crate::fixture::*;
use crate::properties::group::fixture::{GROUP, group_config};
use crate::properties::mirror::fixture::Trace as MirrorTrace;
use crate::properties::share::fixture::{DEAD_LETTERS, DELIVERS_ALL, Trace};
use crate::properties::zk_mode::tests as zk_mode;

/// Where the anomaly of a trace is, relative to the taint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Case {
    /// Inside the taint's scope: the cause explains the anomaly.
    Inside,
    /// Just outside the taint's scope: a violation.
    Outside,
    /// After the taint closed, or its range or condition ended: a violation. For a taint that never ends,
    /// another kind of anomaly is used.
    After,
}

/// Generates the three tests of each cause. The match does not compile if a cause is missing.
macro_rules! cases {
    ($($cause:ident => $traces:ident,)+) => {
        fn finding(cause: CauseKind, case: Case) -> Finding {
            match cause {
                $(CauseKind::$cause => $traces(case),)+
                CauseKind::Unknown => unreachable!("it is what lies outside of every scope"),
            }
        }

        $(mod $traces {
            use super::*;

            #[test]
            fn explains_an_anomaly_inside_its_scope() {
                assert_explained(&finding(CauseKind::$cause, Inside), CauseKind::$cause);
            }

            #[test]
            fn does_not_explain_one_just_outside() {
                assert_unexplained(&finding(CauseKind::$cause, Outside));
            }

            #[test]
            fn does_not_explain_one_after_its_end() {
                assert_unexplained(&finding(CauseKind::$cause, After));
            }
        })+
    };
}

cases! {
    CommittedSuffixLost => committed_suffix_lost,
    WeakAck => weak_ack,
    Retention => retention,
    DeletedByRequest => deleted_by_request,
    TopicReplaced => topic_replaced,
    StaleAuthority => stale_authority,
    SequenceReset => sequence_reset,
    ClientSetting => client_setting,
    SendFailed => send_failed,
    StateExpired => state_expired,
    Repartitioned => repartitioned,
    NoEligibleLeader => no_eligible_leader,
    Blocked => blocked,
    MetadataLost => metadata_lost,
    DiskDamaged => disk_damaged,
    QuerySemantics => query_semantics,
    OffsetsReset => offsets_reset,
    ResentWrite => resent_write,
    PartialMetadata => partial_metadata,
    NotMirrored => not_mirrored,
    MirrorGap => mirror_gap,
    MirroredAgain => mirrored_again,
    GroupMoved => group_moved,
    ShareStartReset => share_start_reset,
    DeliveryLimit => delivery_limit,
    DeadLetterDropped => dead_letter_dropped,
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
        // The taint closes when broker 0 has truncated the branch and the consumer has passed it.
        After => {
            trace.truncate(0, 4, 2).poll(2, values(10..14));
            trace.poll(2, values(10..14)).poll(2, values(20..21))
        }
    };
    trace.verdict("offsets-consistent")
}

/// The taint lasts for the whole run. `Outside`: a producer with `acks=all` loses a record. `After`: a
/// consumer skips a record.
fn weak_ack(case: Case) -> Finding {
    let mut config = config();
    config.producers.push(ProducerSpec { number: 2, ..config.producers[0].clone() });
    let mut trace = TraceBuilder::started(config.with_producer(|producer| producer.acks = Acks::Leader));
    trace.write(0, &[], batch(0, 3, 0, 1));
    match case {
        Inside => trace.ack_as(Acks::Leader, 0, values(0..3)),
        Outside => trace.ack(0, (0..3).map(|n| Value::new(2 * Value::INCARNATIONS, n)).collect()),
        After => {
            trace.commit(0, 0, 0, 3).poll(0, values(0..1)).poll(2, values(2..3));
            return trace.verdict("reads-monotonic");
        }
    };
    trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 0);
    trace.verdict("acked-writes-durable")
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

/// A topic that ended at offset 4 in leader epoch 2 is re-created with ten records.
fn topic_replaced(case: Case) -> Finding {
    let mut trace = acked(group_config(), 2);
    let (topic, topic_id) = ("orders".to_owned(), TopicId::from_u128(9));
    trace.poll(0, values(0..4));
    trace
        .elect(Some(0), 2, &[0, 1, 2])
        .fire_admin_fault(DELETE_TOPIC)
        .delete_topic()
        .create(&topic, topic_id, 10);
    trace.client(CONSUMER, HistoryEvent::TopicReplaced { topic, topic_id });
    let reason = PositionReason::Committed;
    trace.client(CONSUMER, HistoryEvent::Positioned { partition: partition(), offset: 4, reason });
    match case {
        Inside => trace.poll(4, values(24..30)),
        Outside => trace.poll(5, values(25..30)),
        // The old leader epoch blocks the member only until it receives records.
        After => trace.poll(4, values(24..26)),
    };
    trace.verdict("group-reads-all")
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
    let (partition, first, by) = (partition(), values(1..2)[0], NodeId(1));
    trace.client(PRODUCER, HistoryEvent::OutOfSequence { partition, first, identity: (7, 0, 1), by });
    match case {
        Inside => trace.poll(2, values(1..2)),
        Outside => trace.poll(2, values(0..1)),
        After => trace.send(values(2..3)).poll(2, values(2..3)).poll(3, values(2..3)),
    };
    trace.verdict("no-duplicates")
}

/// `auto.offset.reset=latest` moves a group from its expired offset 2 to offset 8.
fn client_setting(case: Case) -> Finding {
    let skips = Some("auto.offset.reset=latest".to_owned());
    let mut trace =
        acked(group_config().with_group(|group| group.skipping_reset_policy.clone_from(&skips)), 5);
    let (before, after) = match case {
        Inside => (0..2, 8..10),
        Outside => (0..1, 8..10),
        After => (0..2, 9..10),
    };
    trace.coordinate(0).positioned(0).poll(0, values(before)).accepted("a", 1, 2).commit_acked(2);
    trace
        .crash(CONSUMER, CrashMode::Process)
        .wait(60_000)
        .world(CONSUMER, WorldEvent::Started { incarnation: 1 });
    trace.positioned(8).poll(after.start as i64, values(after));
    trace.verdict("group-reads-all")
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

/// A group is without members for `offsets.retention.minutes=1`, and OffsetFetch returns no offset.
fn state_expired(case: Case) -> Finding {
    let mut trace = TraceBuilder::started(group_config());
    trace.coordinate(0).accepted("a", 1, 5).commit_acked(5).crash(CONSUMER, CrashMode::Process);
    trace.wait(if case == Outside { 59_000 } else { 60_000 });
    trace.world(CONSUMER, WorldEvent::Started { incarnation: 1 });
    if case == After {
        trace.accepted("a", 1, 9).commit_acked(9);
    }
    let now = trace.at();
    trace.offset_fetched(now, None);
    trace.verdict("committed-offsets-durable")
}

/// A partition is added after record 2 was sent. The taint never ends. `After`: records are reordered within
/// a partition.
fn repartitioned(case: Case) -> Finding {
    let mut trace = TraceBuilder::keyed(config());
    trace.send(values(0..3)).grow().send(values(3..5));
    let first_moved = match case {
        Inside => 3,
        Outside => 2,
        After => {
            trace.poll(0, values(4..5)).poll(1, values(3..4));
            return trace.verdict("producer-order");
        }
    };
    trace.add_final_records(0, Some(7), values(0..first_moved)).add_final_records(
        1,
        Some(7),
        values(first_moved..5),
    );
    trace.verdict("key-order")
}

/// A change of `min.insync.replicas` clears the eligible leader replicas, and the consumer does not read to
/// the end.
fn no_eligible_leader(case: Case) -> Finding {
    let mut trace = acked(config(), 1);
    trace.register_partition(|state| {
        (state.leader, state.leader_epoch, state.isr, state.elr) = (None, 1, vec![], nodes(&[0]));
    });
    let name = if case == Outside { "retention.ms" } else { "min.insync.replicas" };
    let (resource, name, value) =
        (ConfigResource::Topic("orders".into()), name.to_owned(), Some("2".to_owned()));
    trace.wait(10).commit_metadata(MetadataEvent::ConfigChanged { resource, name, value });
    trace.at_same_time().register_partition(|state| state.elr = vec![]);
    if case == After {
        trace.elect(Some(0), 2, &[0, 1, 2]).lead(0, 2, 2);
    }
    trace.verdict("liveness")
}

/// The feature that a group needs is turned off, and the group reads nothing.
fn blocked(case: Case) -> Finding {
    let mut trace = acked(group_config(), 1);
    trace.feature(GROUP_VERSION, 1);
    match case {
        Inside => trace.feature(GROUP_VERSION, 0),
        Outside => trace.feature("transaction.version", 0),
        After => trace.feature(GROUP_VERSION, 0).feature(GROUP_VERSION, 1),
    };
    trace.verdict("group-reads-all")
}

/// Voter 1 comes back from a crash, and voter 2, which lacks a committed record, is elected.
fn metadata_lost(case: Case) -> Finding {
    let mut trace = committed_quorum();
    let (record, log) = (batch(0, 1, 1, 1), LogId::metadata());
    let (mode, batches) =
        if case == Outside { (CrashMode::Power, vec![record]) } else { (CrashMode::Wipe, Vec::new()) };
    let log_end = batches.len() as i64;
    trace.crash(1, mode).world(1, WorldEvent::Started { incarnation: 1 });
    trace.node(1, Observation::LogOpened { log, log_start: 0, log_end, high_watermark: 0, batches });
    if case == After {
        trace.quorum_append(1, AppendRole::Follower, record).quorum_flush(1, 1);
    }
    trace.node(
        2,
        Observation::QuorumRoleChanged { epoch: 2, role: QuorumRole::Leader, leader: Some(NodeId(2)) },
    );
    trace.verdict("quorum-commit-durable")
}

/// A batch is damaged. The taint covers only the damage in a closed segment. `After`: the replica has fetched
/// the batch again, and it is damaged in the active segment.
fn disk_damaged(case: Case) -> Finding {
    let mut trace = acked(config(), 2);
    let batches = [batch(0, 2, 0, 1), batch(2, 2, 0, 1)];
    let damage =
        |is_in_open_segment| WorldEvent::BatchDamaged { log: log(), batch: batches[1], is_in_open_segment };
    if case == After {
        trace.crash(1, CrashMode::Power).world(1, damage(false)).open(1, 1, &batches[..1]);
    }
    trace.crash(1, CrashMode::Power).world(1, damage(case != Inside)).open(1, 1, &batches);
    trace.verdict("recovery-finds-damage")
}

/// An application writes no output for its only input record, which is malformed except in `Outside`. The
/// taint lasts for the whole run. `After`: the application never commits the record.
fn query_semantics(case: Case) -> Finding {
    const SQL: &str = "CREATE STREAM orders (amount BIGINT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
        CREATE STREAM copies AS SELECT amount FROM orders;";
    let topology = Topology::new(GROUP, streams::compile(SQL, &[]).expect("the script is valid"));
    let spec = StreamSpec {
        topology,
        is_exactly_once: true,
        has_cache: true,
        probing_interval: Duration::from_secs(60),
    };
    let mut trace =
        TraceBuilder::started(CheckerConfig { streams: [(GROUP.to_owned(), spec)].into(), ..group_config() });
    trace.write(0, &[1, 2], batch(0, 1, 0, 1)).commit(0, 0, 0, 1).positioned(0);
    trace.poll(0, values(0..1));
    if case != After {
        trace.commit_acked(1);
    }
    let value = if case == Outside { r#"{"amount":1}"# } else { "not JSON" };
    let mut contents = StreamContents::new();
    contents.insert(
        partition(),
        vec![(0, Some(values(0..1)[0]), RawRecord { key: None, value: Some(value.into()), timestamp: 1 })],
    );
    let end = EndOfRun { contents: Arc::new(contents), ..trace.end() };
    trace.verdict_at(&end, "stream-results")
}

/// A group has committed offset 2, and an operator resets it to 4. `Outside`: the group continues at 5.
/// `After`: a second reset returns it to 3, where it starts and then skips a record.
fn offsets_reset(case: Case) -> Finding {
    let operation = Operation::ResetOffsets {
        group: GROUP.to_owned(),
        partition: None,
        to: scenarios::model::ResetTo::Latest,
    };
    let mut trace = acked(group_config().with_operation("reset", operation), 3);
    trace.positioned(0).poll(0, values(0..2)).accepted("a", 1, 2).commit_acked(2).fire_admin_fault("reset");
    let resets: &[i64] = if case == After { &[4, 3] } else { &[4] };
    for offset in resets {
        let (fault, group, offsets) = ("reset".to_owned(), GROUP.into(), vec![(partition(), *offset)]);
        trace.client(PRODUCER, HistoryEvent::ResetRequested { fault, n: 1, group, offsets });
        trace.accepted("", -1, *offset);
    }
    let (offset, reason) = (resets[resets.len() - 1], PositionReason::Committed);
    trace.client(CONSUMER, HistoryEvent::Positioned { partition: partition(), offset, reason });
    let next = if case == Outside { 5 } else { 4 };
    trace.poll(next, values(next as u64..6));
    trace.verdict("group-reads-all")
}

/// ZooKeeper applies a shrink, the controller gives up its write, and the follower never returns to the ISR.
/// `Outside`: the controller has not lost its connection. `After`: a new leader epoch has begun.
fn resent_write(case: Case) -> Finding {
    let mut trace = zk_mode::started();
    trace.propose_isr(&[0, 1]).elect(Some(0), 0, &[0, 1]).abandon_write(case != Outside);
    if case == After {
        trace.elect(Some(0), 1, &[0, 1]).lead(0, 1, 0);
    }
    trace.verdict("isr-full")
}

/// A broker gets only one of two partitions from a new controller, and a key moves. `Outside`: it gets them
/// after its registration, when it must get all. `After`: records of one partition are reordered.
fn partial_metadata(case: Case) -> Finding {
    let mut trace =
        zk_mode::started_with(config().with_producer(|producer| producer.partitions_by_key = true));
    trace.add_partition().send(values(0..3)).active(0, 1, false).active(1, 2, true);
    trace.update_metadata(2, 2, case == Outside).update_metadata(2, 2, true).send(values(3..5));
    if case == After {
        trace.poll(0, values(4..5)).poll(1, values(3..4));
        return trace.verdict("producer-order");
    }
    trace.add_final_records(0, Some(7), values(0..3)).add_final_records(1, Some(7), values(3..5));
    trace.verdict("key-order")
}

/// The source is lost when 0..6 are copied. `Outside`: offset 3 is missing too. `After`: a record is duplicated.
fn not_mirrored(case: Case) -> Finding {
    let mut trace = MirrorTrace::new();
    trace.copy(0..3).copy(if case == Outside { 4..6 } else { 3..6 }).lose_source();
    if case == After {
        trace.write(5..6).finding("mirror-copies-once")
    } else {
        trace.finding("mirror-copies-all")
    }
}

/// The source deletes 0..4 before they are copied. `After`: the flow had read and dropped them.
fn mirror_gap(case: Case) -> Finding {
    let mut trace = MirrorTrace::new();
    match case {
        Inside => trace.delete_below(4).copy(4..10),
        Outside => trace.delete_below(4).copy(5..10),
        After => trace.read(0..4).store(3).restart().copy(4..10).delete_below(4),
    };
    trace.finding("mirror-copies-all")
}

/// A task restarts when 0..6 are copied and 0..3 are stored. `After`: it writes a later record twice.
fn mirrored_again(case: Case) -> Finding {
    let mut trace = MirrorTrace::new();
    trace.copy(0..6).store(2).restart().copy(if case == Outside { 2..10 } else { 3..10 });
    trace.write(if case == After { 9..10 } else { 0..0 }).finding("mirror-copies-once")
}

/// `latest` starts the moved group at offset 6. `Outside`: a later failover skips offset 7. `After`: 6 was committed for it.
fn group_moved(case: Case) -> Finding {
    let reason = if case == After { PositionReason::Committed } else { PositionReason::Start };
    let mut trace = MirrorTrace::new();
    trace.copy(0..10).fail_over((6, reason), 6..7);
    if case == Outside {
        trace.fail_over((8, PositionReason::Committed), 8..10);
    }
    trace.finding("failover-reads-all")
}

/// `latest` is resolved again, as offset 4. `After`: an acknowledgement has stored the start offset.
fn share_start_reset(case: Case) -> Finding {
    let mut trace = Trace::new(&[]);
    match case {
        Inside => trace.reset(4).complete(4..10),
        Outside => trace.reset(4).complete(5..10),
        After => trace.complete(0..1).reset(4).complete(4..10),
    };
    trace.advance(10).finding(DELIVERS_ALL)
}

/// Offsets 0..3 reach the limit. `After`: they lack the dead letters that they should have.
fn delivery_limit(case: Case) -> Finding {
    let mut trace = Trace::new(if case == After { &[DEAD_LETTERS] } else { &[] });
    trace.exhaust(0..3, RecordState::Archived).complete(if case == Outside { 4..10 } else { 3..10 });
    trace.advance(10).finding(DELIVERS_ALL)
}

/// The dead letter of offset 0 is dropped. `Outside`: that of offset 1 is missing too. `After`: the record is delivered again.
fn dead_letter_dropped(case: Case) -> Finding {
    let (mut trace, end) = (Trace::new(&[DEAD_LETTERS]), if case == Outside { 2 } else { 1 });
    trace.reject(0..end).dead_letter(0, Some(DeadLetterDrop::InvalidTopic)).complete(end..10);
    match case {
        After => trace.acquire("b", 0..1, 2).finding("share-acknowledged-once"),
        _ => trace.advance(10).finding(DELIVERS_ALL),
    }
}
