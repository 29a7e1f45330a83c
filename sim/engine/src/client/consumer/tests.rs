//! Tests of the consumer against a scripted cluster.

use broker::ids::NodeId;
use broker::log::BatchBuilder;
use broker::wire::messages::fetch_request::FetchPartition;
use broker::wire::messages::fetch_response::{
    FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use broker::wire::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use broker::wire::messages::offset_for_leader_epoch_response::{
    EpochEndOffset as EpochEnd, OffsetForLeaderTopicResult,
};
use broker::wire::messages::{FetchResponse, ListOffsetsResponse, OffsetForLeaderEpochResponse};
use broker::wire::{ErrorCode, Request, StrBytes};
use bytes::{Bytes, BytesMut};
use plan::history::{HistoryEvent, PositionReason, Value};

use super::Consumer;
use crate::client::ConsumerConfig;
use crate::client::testing::{FakeCluster, ReceivedRequest, TOPIC_ID, bootstrap, topic, values};

type Fake = FakeCluster<Consumer>;

/// Returns a consumer of partition 0 that has sent its first request.
fn fake(configs: &[(&str, &str)]) -> Fake {
    let config = ConsumerConfig::from_map(&values(configs)).unwrap();
    FakeCluster::new(Consumer::new(config, "c-0", &bootstrap(), topic(), Some(vec![0]), 7))
}

/// Returns a consumer at offset 0 with its first fetch in flight.
fn reading(configs: &[(&str, &str)]) -> Fake {
    let mut configs = configs.to_vec();
    configs.push(("auto.offset.reset", "earliest"));
    let mut cluster = fake(&configs);
    let received = cluster.next();
    offsets(&mut cluster, &received, 0, 0);
    cluster
}

fn offsets(cluster: &mut Fake, received: &ReceivedRequest, error: i16, offset: i64) {
    let partition = ListOffsetsPartitionResponse::default().with_error_code(error).with_offset(offset);
    let response = ListOffsetsTopicResponse::default().with_partitions(vec![partition]);
    cluster.respond(received, ListOffsetsResponse::default().with_topics(vec![response]));
}

fn fetch(received: &ReceivedRequest) -> FetchPartition {
    match &received.request {
        Request::Fetch(request) => {
            assert_eq!((request.session_id, request.session_epoch), (0, 0), "no fetch session is expected");
            assert_eq!(request.topics[0].topic_id, TOPIC_ID);
            request.topics[0].partitions[0].clone()
        }
        other => panic!("expected a fetch request, got {other:?}"),
    }
}

/// Returns one batch with offsets `from..to`; each record's id is ten times its offset.
fn records(from: i64, to: i64, epoch: i32) -> Bytes {
    let mut builder = BatchBuilder::new().base_offset(from).leader_epoch(epoch);
    for offset in from..to {
        builder.push(0, None, Some(&(offset as u64 * 10).to_be_bytes()), &[]);
    }
    builder.build()
}

fn respond(cluster: &mut Fake, received: &ReceivedRequest, data: PartitionData) {
    let topic = FetchableTopicResponse::default().with_topic_id(TOPIC_ID).with_partitions(vec![data]);
    cluster.respond(received, FetchResponse::default().with_responses(vec![topic]));
}

fn deliver(cluster: &mut Fake, received: &ReceivedRequest, bytes: Bytes, high_watermark: i64) {
    let data = PartitionData::default().with_records(Some(bytes)).with_high_watermark(high_watermark);
    respond(cluster, received, data);
}

fn refuse(cluster: &mut Fake, received: &ReceivedRequest, error: ErrorCode) {
    respond(cluster, received, PartitionData::default().with_error_code(error.code()));
}

fn polled(cluster: &Fake) -> Vec<(i64, u64)> {
    let mut all = Vec::new();
    for event in &cluster.history {
        if let HistoryEvent::Polled { records, .. } = event {
            all.extend(records.iter().map(|(offset, value)| (*offset, value.0)));
        }
    }
    all
}

fn positioned(cluster: &Fake) -> Vec<(i64, PositionReason)> {
    let mut all = Vec::new();
    for event in &cluster.history {
        if let HistoryEvent::Positioned { offset, reason, .. } = event {
            all.push((*offset, *reason));
        }
    }
    all
}

fn caught_up(cluster: &Fake) -> Vec<i64> {
    let at = |event: &HistoryEvent| match event {
        HistoryEvent::CaughtUp { offset, .. } => Some(*offset),
        _ => None,
    };
    cluster.history.iter().filter_map(at).collect()
}

#[test]
fn the_first_position_comes_from_the_reset_policy() {
    for (policy, timestamp) in [("earliest", -2), ("latest", -1)] {
        let mut cluster = fake(&[("auto.offset.reset", policy)]);
        let received = cluster.next();
        let Request::ListOffsets(request) = &received.request else { panic!("{:?}", received.request) };
        let partition = &request.topics[0].partitions[0];
        assert_eq!((partition.timestamp, partition.current_leader_epoch), (timestamp, 1));
        offsets(&mut cluster, &received, 0, 33);
        assert_eq!(positioned(&cluster), [(33, PositionReason::Start)]);
        let received = cluster.next();
        let partition = fetch(&received);
        assert_eq!((partition.fetch_offset, partition.current_leader_epoch), (33, 1));
        assert_eq!(partition.last_fetched_epoch, -1);
    }
}

#[test]
fn without_a_policy_a_consumer_gets_no_position_and_fetches_nothing() {
    let mut cluster = fake(&[("auto.offset.reset", "none")]);
    assert_eq!(positioned(&cluster), []);
    cluster.advance_ms(10_000);
    assert!(cluster.received.is_empty());
}

#[test]
fn records_are_delivered_once_and_the_next_fetch_follows_at_once() {
    let mut cluster = reading(&[("max.poll.records", "2")]);
    let received = cluster.next();
    deliver(&mut cluster, &received, records(0, 5, 1), 7);
    assert_eq!(polled(&cluster), [(0, 0), (1, 10), (2, 20), (3, 30), (4, 40)]);
    let sizes: Vec<_> = cluster
        .history
        .iter()
        .filter_map(|event| match event {
            HistoryEvent::Polled { records, .. } => Some(records.len()),
            _ => None,
        })
        .collect();
    assert_eq!(sizes, [2, 2, 1]);
    assert!(caught_up(&cluster).is_empty());
    let received = cluster.next();
    assert_eq!((fetch(&received).fetch_offset, fetch(&received).last_fetched_epoch), (5, -1));
    deliver(&mut cluster, &received, records(5, 7, 1), 7);
    let received = cluster.next();
    deliver(&mut cluster, &received, Bytes::new(), 7);
    assert_eq!(caught_up(&cluster), [7], "reported once");
}

#[test]
fn records_below_the_position_are_skipped() {
    let mut cluster = fake(&[("auto.offset.reset", "latest")]);
    let received = cluster.next();
    offsets(&mut cluster, &received, 0, 3);
    let received = cluster.next();
    // The batch that holds offset 3 begins at 1; before it comes one that ends below the position.
    let mut bytes = BytesMut::from(&records(0, 1, 1)[..]);
    bytes.extend_from_slice(&records(1, 5, 1));
    deliver(&mut cluster, &received, bytes.freeze(), 5);
    assert_eq!(polled(&cluster), [(3, 30), (4, 40)]);
}

#[test]
fn an_incomplete_last_batch_is_fetched_again() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    let mut bytes = BytesMut::from(&records(0, 2, 1)[..]);
    bytes.extend_from_slice(&records(2, 4, 1)[..40]);
    deliver(&mut cluster, &received, bytes.freeze(), 4);
    assert_eq!(polled(&cluster).len(), 2);
    let received = cluster.next();
    assert_eq!(fetch(&received).fetch_offset, 2);
}

#[test]
fn damaged_records_are_not_delivered_while_checksums_are_checked() {
    let mut damaged = BytesMut::from(&records(0, 2, 1)[..]);
    let last = damaged.len() - 2;
    damaged[last] ^= 0xff;
    for (check, delivered, found) in [("true", 0, 1), ("false", 2, 0)] {
        let mut cluster = reading(&[("check.crcs", check)]);
        let received = cluster.next();
        deliver(&mut cluster, &received, damaged.clone().freeze(), 2);
        assert_eq!((polled(&cluster).len(), cluster.client.corrupt_responses()), (delivered, found));
        cluster.advance_ms(1_500);
        let received = cluster.next();
        assert_eq!(fetch(&received).fetch_offset, delivered as i64, "fetched again after the backoff");
    }
}

#[test]
fn out_of_range_resets_by_policy() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    refuse(&mut cluster, &received, ErrorCode::OffsetOutOfRange);
    let received = cluster.next();
    offsets(&mut cluster, &received, 0, 50);
    assert_eq!(positioned(&cluster)[1..], [(50, PositionReason::Reset)]);
}

#[test]
fn an_error_refreshes_metadata_and_backs_off() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    cluster.leaders.insert(0, (3, 2));
    let before = cluster.metadata_requests;
    refuse(&mut cluster, &received, ErrorCode::NotLeaderOrFollower);
    assert!(cluster.received.is_empty(), "no request before the back-off is over");
    cluster.advance_ms(2_000);
    assert!(cluster.metadata_requests > before);
    // Nothing was read yet, so there is nothing to validate.
    let received = cluster.next();
    assert_eq!((received.broker, fetch(&received).current_leader_epoch), (3, 2));
}

/// Reads offsets 0 to 5 in epoch 1, then learns of a leader in epoch 2 and asks it where epoch 1 ended.
fn after_leader_change() -> (Fake, ReceivedRequest) {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    deliver(&mut cluster, &received, records(0, 5, 1), 5);
    let received = cluster.next();
    cluster.leaders.insert(0, (2, 2));
    refuse(&mut cluster, &received, ErrorCode::FencedLeaderEpoch);
    cluster.advance_ms(2_000);
    let received = cluster.next();
    let Request::OffsetForLeaderEpoch(request) = &received.request else { panic!("{:?}", received.request) };
    let partition = &request.topics[0].partitions[0];
    assert_eq!((request.replica_id.0, received.broker), (-1, 2));
    assert_eq!((partition.leader_epoch, partition.current_leader_epoch), (1, 2));
    (cluster, received)
}

fn epoch_end(cluster: &mut Fake, received: &ReceivedRequest, epoch: i32, end_offset: i64) {
    let end = EpochEnd::default().with_leader_epoch(epoch).with_end_offset(end_offset);
    let response = OffsetForLeaderTopicResult::default().with_partitions(vec![end]);
    cluster.respond(received, OffsetForLeaderEpochResponse::default().with_topics(vec![response]));
}

#[test]
fn a_new_leader_with_the_same_history_changes_nothing() {
    let (mut cluster, received) = after_leader_change();
    epoch_end(&mut cluster, &received, 1, 5);
    assert_eq!(positioned(&cluster).len(), 1);
    let received = cluster.next();
    assert_eq!((fetch(&received).fetch_offset, fetch(&received).current_leader_epoch), (5, 2));
}

#[test]
fn a_different_leader_in_the_same_epoch_triggers_validation() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    deliver(&mut cluster, &received, records(0, 5, 1), 5);
    let received = cluster.next();
    cluster.leaders.insert(0, (2, 1));
    refuse(&mut cluster, &received, ErrorCode::NotLeaderOrFollower);
    cluster.advance_ms(2_000);
    let received = cluster.next();
    assert!(matches!(&received.request, Request::OffsetForLeaderEpoch(_)), "{:?}", received.request);
}

#[test]
fn a_truncation_below_the_position_is_detected() {
    let (mut cluster, received) = after_leader_change();
    epoch_end(&mut cluster, &received, 1, 3);
    assert_eq!(positioned(&cluster)[1..], [(3, PositionReason::TruncationDetected)]);
    let received = cluster.next();
    assert_eq!((fetch(&received).fetch_offset, fetch(&received).last_fetched_epoch), (3, -1));
    deliver(&mut cluster, &received, records(3, 4, 2), 4);
    assert_eq!(polled(&cluster).last(), Some(&(3, 30)), "offset 3 is read again, from the new history");
}

#[test]
fn a_leader_without_an_old_enough_epoch_resets_the_position() {
    let (mut cluster, received) = after_leader_change();
    epoch_end(&mut cluster, &received, -1, -1);
    let received = cluster.next();
    offsets(&mut cluster, &received, 0, 9);
    assert_eq!(positioned(&cluster)[1..], [(9, PositionReason::Reset)]);
}

/// This happens when the topic is re-created and restarts at epoch 0; only a metadata refresh makes progress.
#[test]
fn an_unknown_leader_epoch_refreshes_metadata_and_switches_leader() {
    let (mut cluster, received) = after_leader_change();
    cluster.leaders.insert(0, (3, 3));
    let end = EpochEnd::default().with_error_code(ErrorCode::UnknownLeaderEpoch.code());
    let response = OffsetForLeaderTopicResult::default().with_partitions(vec![end]);
    cluster.respond(&received, OffsetForLeaderEpochResponse::default().with_topics(vec![response]));
    cluster.advance_ms(2_000);
    assert_eq!(cluster.next().broker, 3);
}

#[test]
fn a_lost_connection_is_opened_again_and_reading_goes_on() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    cluster.disconnect(&received);
    cluster.advance_ms(2_000);
    let received = cluster.next();
    deliver(&mut cluster, &received, records(0, 1, 1), 1);
    assert_eq!(polled(&cluster), [(0, 0)]);
}

#[test]
fn a_response_to_an_outdated_request_is_ignored() {
    let mut cluster = reading(&[]);
    let old = cluster.next();
    deliver(&mut cluster, &old, records(0, 2, 1), 2);
    let from_old_leader = cluster.next();
    // While the fetch is parked the consumer learns of a newer leader.
    cluster.act(|consumer, _, _| consumer.positions.get_mut(&0).unwrap().on_leader((NodeId(3), 2)));
    deliver(&mut cluster, &from_old_leader, records(2, 4, 1), 4);
    assert_eq!(polled(&cluster).len(), 2, "the stale leader's records are not delivered");
}

/// Returns a consumer that read offsets 0 and 1 and was then redirected by the leader, broker 1, to broker 2.
fn at_replica(configs: &[(&str, &str)]) -> (Fake, ReceivedRequest) {
    let mut configs = configs.to_vec();
    configs.push(("client.rack", "b"));
    let mut cluster = reading(&configs);
    let received = cluster.next();
    deliver(&mut cluster, &received, records(0, 2, 1), 4);
    let received = cluster.next();
    let Request::Fetch(request) = &received.request else { panic!("{:?}", received.request) };
    assert_eq!((received.broker, request.rack_id.as_str()), (1, "b"));
    respond(&mut cluster, &received, PartitionData::default().with_preferred_read_replica(2.into()));
    let received = cluster.next();
    assert_eq!((received.broker, fetch(&received).fetch_offset), (2, 2));
    (cluster, received)
}

#[test]
fn kip_392_reads_from_the_preferred_replica() {
    let (mut cluster, received) = at_replica(&[]);
    deliver(&mut cluster, &received, records(2, 4, 1), 4);
    assert_eq!(polled(&cluster).len(), 4);
    assert_eq!(cluster.next().broker, 2);
}

#[test]
fn kip_392_returns_to_the_leader_when_the_replica_fails() {
    let (mut cluster, received) = at_replica(&[]);
    refuse(&mut cluster, &received, ErrorCode::OffsetOutOfRange);
    let received = cluster.next();
    assert_eq!((received.broker, fetch(&received).fetch_offset), (1, 2), "without a reset");

    let (mut cluster, received) = at_replica(&[]);
    refuse(&mut cluster, &received, ErrorCode::NotLeaderOrFollower);
    cluster.advance_ms(2_000);
    assert_eq!(cluster.next().broker, 1);

    let (mut cluster, received) = at_replica(&[]);
    cluster.disconnect(&received);
    assert_eq!(cluster.next().broker, 1);
}

#[test]
fn kip_392_the_preferred_replica_expires_with_the_metadata_age() {
    let (mut cluster, received) = at_replica(&[("metadata.max.age.ms", "5000")]);
    cluster.advance_ms(5_000);
    deliver(&mut cluster, &received, Bytes::new(), 4);
    assert_eq!(cluster.next().broker, 1);
}

#[test]
fn a_short_value_counts_as_no_identity() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    let mut builder = BatchBuilder::new().base_offset(0).leader_epoch(1);
    builder.push(0, None, Some(b"short"), &[]).push(0, None, None, &[]);
    deliver(&mut cluster, &received, builder.build(), 2);
    assert_eq!(polled(&cluster), [(0, Value(u64::MAX).0), (1, u64::MAX)]);
}

/// Responds with `error` and a hint that `leader` leads in `epoch`.
fn redirect(cluster: &mut Fake, received: &ReceivedRequest, error: ErrorCode, leader: i32, epoch: i32) {
    let hint = LeaderIdAndEpoch::default().with_leader_id(leader.into()).with_leader_epoch(epoch);
    let data = PartitionData::default().with_error_code(error.code()).with_current_leader(hint);
    let topic = FetchableTopicResponse::default().with_topic_id(TOPIC_ID).with_partitions(vec![data]);
    let endpoint = NodeEndpoint::default()
        .with_node_id(leader.into())
        .with_host(StrBytes::from_string(format!("b{leader}")))
        .with_port(9092);
    let response = FetchResponse::default().with_responses(vec![topic]).with_node_endpoints(vec![endpoint]);
    cluster.respond(received, response);
}

#[test]
fn kip_951_a_leader_hint_is_followed_immediately() {
    for error in [ErrorCode::NotLeaderOrFollower, ErrorCode::FencedLeaderEpoch] {
        let mut cluster = reading(&[]);
        let received = cluster.next();
        assert_eq!(received.broker, 1);
        redirect(&mut cluster, &received, error, 3, 2);
        let received = cluster.next();
        assert_eq!((received.broker, fetch(&received).current_leader_epoch), (3, 2), "{error:?}");
    }
}

#[test]
fn kip_951_the_position_is_validated_with_the_hinted_leader() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    deliver(&mut cluster, &received, records(0, 2, 1), 2);
    let received = cluster.next();
    redirect(&mut cluster, &received, ErrorCode::NotLeaderOrFollower, 2, 2);
    let received = cluster.next();
    assert!(matches!(received.request, Request::OffsetForLeaderEpoch(_)), "{:?}", received.request);
    assert_eq!(received.broker, 2);
}

#[test]
fn kip_951_a_hint_without_a_newer_epoch_is_ignored() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    redirect(&mut cluster, &received, ErrorCode::NotLeaderOrFollower, 2, 1);
    assert!(cluster.received.is_empty());
    cluster.advance_ms(200);
    assert_eq!(cluster.next().broker, 1);
}

/// Responds within fetch session 9, with or without partition data.
fn in_session(cluster: &mut Fake, received: &ReceivedRequest, data: Option<PartitionData>) {
    let topic = |data| FetchableTopicResponse::default().with_topic_id(TOPIC_ID).with_partitions(vec![data]);
    let topics = data.map(topic).into_iter().collect();
    cluster.respond(received, FetchResponse::default().with_session_id(9).with_responses(topics));
}

/// Session, epoch, and the offset asked for, if any.
fn session(received: &ReceivedRequest) -> (i32, i32, Option<i64>) {
    let Request::Fetch(request) = &received.request else { panic!("{:?}", received.request) };
    let partition = request.topics.first().map(|topic| topic.partitions[0].fetch_offset);
    (request.session_id, request.session_epoch, partition)
}

#[test]
fn kip_227_an_incremental_fetch_lists_only_changed_partitions() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    assert_eq!(session(&received), (0, 0, Some(0)));
    let data = PartitionData::default().with_records(Some(records(0, 2, 1))).with_high_watermark(2);
    in_session(&mut cluster, &received, Some(data));
    let received = cluster.next();
    assert_eq!(session(&received), (9, 1, Some(2)));
    in_session(&mut cluster, &received, None);
    let received = cluster.next();
    assert_eq!(session(&received), (9, 2, None));
    let data = PartitionData::default().with_records(Some(records(2, 3, 1))).with_high_watermark(3);
    in_session(&mut cluster, &received, Some(data));
    assert_eq!((polled(&cluster).len(), caught_up(&cluster)), (3, vec![2, 3]));
}

#[test]
fn kip_227_a_reassigned_partition_gets_its_end_offset_from_the_session() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    let data = PartitionData::default().with_records(Some(records(0, 2, 1))).with_high_watermark(2);
    in_session(&mut cluster, &received, Some(data));
    let received = cluster.next();
    cluster.act(|consumer, now, out| {
        consumer.unassign(0);
        consumer.assign(0, Some((2, 1)), out);
        consumer.pump(now, out);
    });
    in_session(&mut cluster, &received, None);
    let received = cluster.next();
    epoch_end(&mut cluster, &received, 1, 2);
    let received = cluster.next();
    assert_eq!(session(&received), (9, 2, None), "nothing has changed for the session");
    in_session(&mut cluster, &received, None);
    assert_eq!(caught_up(&cluster), [2, 2]);
}

#[test]
fn kip_227_a_lost_session_causes_an_immediate_full_fetch() {
    for (error, id) in [(ErrorCode::FetchSessionIdNotFound, 0), (ErrorCode::InvalidFetchSessionEpoch, 9)] {
        let mut cluster = reading(&[]);
        let received = cluster.next();
        in_session(&mut cluster, &received, Some(PartitionData::default()));
        let received = cluster.next();
        cluster.respond(&received, FetchResponse::default().with_error_code(error.code()));
        assert_eq!(session(&cluster.next()), (id, 0, Some(0)));
    }
}

#[test]
fn a_seek_rereads_records_and_discards_the_fetch_in_flight() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    deliver(&mut cluster, &received, records(0, 4, 1), 8);
    let late = cluster.next();
    cluster.act(|consumer, now, out| {
        consumer.seek(0, 2, 1, out);
        consumer.pump(now, out);
    });
    deliver(&mut cluster, &late, records(4, 8, 1), 8);
    assert_eq!(polled(&cluster).len(), 4);
    let received = cluster.next();
    assert_eq!(fetch(&received).fetch_offset, 2);
    deliver(&mut cluster, &received, records(0, 4, 1), 8);
    let offsets: Vec<i64> = polled(&cluster).iter().map(|(offset, _)| *offset).collect();
    assert_eq!(offsets, [0, 1, 2, 3, 2, 3]);
}

#[test]
fn a_paused_partition_delivers_nothing_until_resumed() {
    let mut cluster = reading(&[]);
    let received = cluster.next();
    cluster.act(|consumer, _, _| {
        consumer.deliver_on_poll();
        consumer.pause(0, true);
    });
    deliver(&mut cluster, &received, records(0, 4, 1), 4);
    let mut poll = |is_paused| {
        cluster.act(|consumer, now, out| {
            consumer.pause(0, is_paused);
            consumer.poll(3, now, out).iter().map(|records| records.count).sum::<usize>()
        })
    };
    assert_eq!([poll(true), poll(false), poll(true), poll(false)], [0, 3, 0, 1]);
}

/// One record of a transactional producer, or its marker.
fn transactional(offset: i64, producer: i64, marker: Option<i16>) -> Bytes {
    let builder = BatchBuilder::new().base_offset(offset).leader_epoch(1).transactional();
    let mut builder = builder.producer(producer, 0, if marker.is_some() { -1 } else { 0 });
    match marker {
        Some(kind) => {
            builder = builder.control();
            builder.push(0, Some(&[[0, 0], kind.to_be_bytes()].concat()), Some(&[0; 6]), &[]);
        }
        None => {
            builder.push(0, None, Some(&(offset as u64 * 10).to_be_bytes()), &[]);
        }
    }
    builder.build()
}

#[test]
fn of_transactions_only_committed_records_are_delivered() {
    use broker::wire::messages::ProducerId;
    use broker::wire::messages::fetch_response::AbortedTransaction;
    let commit = Some(1);
    let abort = Some(0);
    // Producer 5 aborts and then commits, producer 6 commits in between.
    let log = [
        (5, None),
        (6, None),
        (5, None),
        (5, abort),
        (5, None),
        (6, commit),
        (5, commit),
        (5, None),
        (5, abort),
    ];
    let log = log.iter().enumerate().flat_map(|(n, (id, marker))| transactional(n as i64, *id, *marker));
    let log: Bytes = log.collect();
    for limit in ["1", "500"] {
        for (isolation, read) in [("read_committed", vec![1, 4]), ("read_uncommitted", vec![0, 1, 2, 4, 7])] {
            let mut cluster = reading(&[("isolation.level", isolation), ("max.poll.records", limit)]);
            let received = cluster.next();
            let aborted = [7, 0].map(|first| {
                AbortedTransaction::default().with_producer_id(ProducerId(5)).with_first_offset(first)
            });
            let aborted = (isolation == "read_committed").then(|| aborted.to_vec());
            let data = PartitionData::default()
                .with_records(Some(log.clone()))
                .with_aborted_transactions(aborted)
                .with_last_stable_offset(9)
                .with_high_watermark(9);
            respond(&mut cluster, &received, data);
            let offsets: Vec<i64> = polled(&cluster).iter().map(|(offset, _)| *offset).collect();
            assert_eq!((offsets, caught_up(&cluster)), (read, vec![9]), "{isolation}, {limit} at a time");
        }
    }
}
