//! Tests of the producer against a scripted cluster.

use broker::log::{Batch, BatchHeader, batches};
use broker::wire::messages::produce_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, TopicProduceResponse,
};
use broker::wire::messages::{ProduceRequest, ProduceResponse};
use broker::wire::{ErrorCode, Request, StrBytes};
use plan::history::{Acks, HistoryEvent, Value};
use scenarios::model::ClientLibrary;

use super::{Producer, SendError};
use crate::client::ProducerConfig;
use crate::client::testing::{FakeCluster, ReceivedRequest, TOPIC_ID, bootstrap, topic, values};

type Fake = FakeCluster<Producer>;

fn fake(configs: &[(&str, &str)]) -> Fake {
    let config = ProducerConfig::from_map(&values(configs)).unwrap();
    let now = broker::time::Instant(1_000_000);
    let mut cluster = FakeCluster::new(Producer::new(config, "p-0", &bootstrap(), 7, now));
    cluster.act(|producer, now, out| {
        producer.add_topic(&topic());
        producer.pump(now, out);
    });
    cluster.advance_ms(300);
    cluster
}

/// Sends record `n` with a value of `size` bytes.
fn send_sized(cluster: &mut Fake, n: u64, size: usize) -> Result<(), SendError> {
    cluster.act(|producer, now, out| {
        let mut value = n.to_be_bytes().to_vec();
        value.resize(size, 0);
        let sent = producer.send(now, &topic(), None, &value, Value(n), out);
        producer.pump(now, out);
        sent.map(|_| ())
    })
}

fn send(cluster: &mut Fake, n: u64) {
    send_sized(cluster, n, 8).unwrap();
}

fn produce(received: &ReceivedRequest) -> &ProduceRequest {
    match &received.request {
        Request::Produce(request) => request,
        other => panic!("expected a produce request, got {other:?}"),
    }
}

fn batch(received: &ReceivedRequest) -> Batch {
    let records = produce(received).topic_data[0].partition_data[0].records.clone().unwrap();
    let batch = batches(records).next().unwrap().unwrap();
    batch.validate().unwrap();
    batch
}

fn header(received: &ReceivedRequest) -> BatchHeader {
    batch(received).header
}

fn respond(cluster: &mut Fake, received: &ReceivedRequest, error: i16, base_offset: i64) {
    let topics = produce(received).topic_data.iter().map(|topic| {
        let partitions = topic.partition_data.iter().map(|data| {
            PartitionProduceResponse::default()
                .with_index(data.index)
                .with_error_code(error)
                .with_base_offset(base_offset)
        });
        TopicProduceResponse::default().with_topic_id(TOPIC_ID).with_partition_responses(partitions.collect())
    });
    let response = ProduceResponse::default().with_responses(topics.collect());
    cluster.respond(received, response);
}

/// Acknowledges a batch with a throttle time.
fn accept_and_throttle(cluster: &mut Fake, received: &ReceivedRequest, throttle_time_ms: i32) {
    let partition = PartitionProduceResponse::default().with_base_offset(0);
    let topic =
        TopicProduceResponse::default().with_topic_id(TOPIC_ID).with_partition_responses(vec![partition]);
    let response = ProduceResponse::default().with_responses(vec![topic]);
    cluster.respond(received, response.with_throttle_time_ms(throttle_time_ms));
}

fn accept(cluster: &mut Fake, received: &ReceivedRequest, base_offset: i64) {
    respond(cluster, received, 0, base_offset);
}

fn refuse(cluster: &mut Fake, received: &ReceivedRequest, error: ErrorCode) {
    respond(cluster, received, error.code(), -1);
}

fn acked(cluster: &Fake) -> Vec<(u64, Option<i64>)> {
    let mut all = Vec::new();
    for event in &cluster.history {
        if let HistoryEvent::Acked { base_offset, values, .. } = event {
            all.extend(
                values.iter().enumerate().map(|(i, v)| (v.0, base_offset.map(|base| base + i as i64))),
            );
        }
    }
    all
}

fn failed(cluster: &Fake) -> Vec<(u64, bool)> {
    let mut all = Vec::new();
    for event in &cluster.history {
        if let HistoryEvent::Failed { is_definite, values, .. } = event {
            all.extend(values.iter().map(|v| (v.0, *is_definite)));
        }
    }
    all
}

#[test]
fn java_expires_a_whole_batch_and_librdkafka_each_record_by_its_age() {
    for (library, expired) in [(ClientLibrary::Java, vec![1, 2, 3]), (ClientLibrary::Librdkafka, vec![1])] {
        let mut cluster = fake(&[("delivery.timeout.ms", "31000"), ("metadata.recovery.strategy", "none")]);
        cluster.act(|producer, _, _| producer.library = library);
        cluster.all_down();
        for n in 1..=3 {
            send(&mut cluster, n);
            cluster.advance_ms(11_000);
        }
        assert_eq!(failed(&cluster).iter().map(|(n, _)| *n).collect::<Vec<_>>(), expired, "{library:?}");
        cluster.advance_ms(21_000);
        assert_eq!(failed(&cluster), [(1, true), (2, true), (3, true)], "{library:?}");
    }
}

#[test]
fn kip_899_rebootstrap_discards_metadata_and_blocks_the_caller() {
    for (strategy, blocks) in [("rebootstrap", true), ("none", false)] {
        let mut cluster = fake(&[("metadata.recovery.strategy", strategy), ("linger.ms", "0")]);
        send(&mut cluster, 1);
        cluster.all_down();
        cluster.advance_ms(5_000);
        let sent = send_sized(&mut cluster, 2, 8);
        assert_eq!(sent, if blocks { Err(SendError::NoMetadata) } else { Ok(()) }, "{strategy}");
        cluster.down.clear();
        cluster.advance_ms(5_000);
        let received = cluster.next();
        assert_eq!(header(&received).base_sequence, 0, "what was taken before is sent again");
        send(&mut cluster, 3);
    }
}

#[test]
fn records_linger_and_travel_as_one_batch() {
    let mut cluster = fake(&[]);
    for n in 1..=3 {
        send(&mut cluster, n);
    }
    assert!(cluster.received.is_empty(), "sent before linger.ms");
    cluster.advance_ms(4);
    assert!(cluster.received.is_empty(), "sent before linger.ms");
    cluster.advance_ms(1);
    let received = cluster.next();
    assert_eq!(produce(&received).acks, -1);
    let header = header(&received);
    assert_eq!((header.record_count, header.producer_epoch, header.base_sequence), (3, 0, 0));
    let batch = batch(&received);
    let ids: Vec<_> = batch.records().map(|r| r.unwrap().value.unwrap()).collect();
    assert_eq!(ids[2][..8], 3u64.to_be_bytes());
    accept(&mut cluster, &received, 40);
    assert_eq!(acked(&cluster), [(1, Some(40)), (2, Some(41)), (3, Some(42))]);
    assert!(cluster.client.is_idle());
}

#[test]
fn a_full_batch_does_not_linger() {
    let mut cluster = fake(&[("batch.size", "300"), ("linger.ms", "1000")]);
    for n in 1..=4 {
        send_sized(&mut cluster, n, 100).unwrap();
    }
    // Two fit into a batch: the first is full, the second waits for more.
    let received = cluster.next();
    assert_eq!(header(&received).record_count, 1);
    assert!(cluster.received.len() <= 3);
    accept(&mut cluster, &received, 0);
    cluster.advance_ms(1_000);
    assert_eq!(cluster.received.iter().map(|a| header(a).record_count).sum::<i32>(), 3);
}

/// Sends `n` batches of one record each.
fn fill(cluster: &mut Fake, n: u64) {
    for i in 1..=n {
        send_sized(cluster, i, 60).unwrap();
    }
    cluster.advance_ms(5);
}

const ONE_RECORD_EACH: (&str, &str) = ("batch.size", "1");

#[test]
fn no_more_requests_are_in_flight_than_allowed() {
    let mut cluster = fake(&[ONE_RECORD_EACH]);
    fill(&mut cluster, 7);
    assert_eq!(cluster.received.len(), 5);
    let sequences: Vec<_> = cluster.received.iter().map(|a| header(a).base_sequence).collect();
    assert_eq!(sequences, [0, 1, 2, 3, 4]);
    let first = cluster.next();
    accept(&mut cluster, &first, 0);
    assert_eq!(cluster.received.len(), 5);
    assert_eq!(header(&cluster.received[4]).base_sequence, 5);
}

#[test]
fn retries_keep_the_order_of_sequences() {
    let mut cluster = fake(&[ONE_RECORD_EACH]);
    fill(&mut cluster, 3);
    let lost = cluster.next();
    refuse(&mut cluster, &lost, ErrorCode::NotEnoughReplicas);
    for _ in 0..2 {
        let behind = cluster.next();
        refuse(&mut cluster, &behind, ErrorCode::OutOfOrderSequenceNumber);
    }
    send_sized(&mut cluster, 4, 60).unwrap();
    for (sequence, offset) in [(0, 10), (1, 11), (2, 12), (3, 13)] {
        cluster.advance_ms(2_000);
        let again = cluster.next();
        let header = header(&again);
        assert_eq!((header.base_sequence, header.producer_epoch), (sequence, 0), "no new epoch is needed");
        assert!(sequence >= 2 || cluster.received.is_empty(), "one retry at a time");
        accept(&mut cluster, &again, offset);
    }
    assert_eq!(acked(&cluster).len(), 4);
    assert!(failed(&cluster).is_empty());
}

#[test]
fn a_record_that_never_arrived_raises_the_epoch() {
    let mut cluster = fake(&[ONE_RECORD_EACH]);
    fill(&mut cluster, 3);
    let too_large = cluster.next();
    refuse(&mut cluster, &too_large, ErrorCode::MessageTooLarge);
    assert_eq!(failed(&cluster), [(1, true)]);
    for _ in 0..2 {
        let behind = cluster.next();
        refuse(&mut cluster, &behind, ErrorCode::OutOfOrderSequenceNumber);
    }
    for (sequence, n) in [(0, 2), (1, 3)] {
        cluster.advance_ms(2_000);
        let again = cluster.next();
        let header = header(&again);
        assert_eq!((header.producer_epoch, header.base_sequence), (1, sequence));
        accept(&mut cluster, &again, 100 + sequence as i64);
        assert_eq!(acked(&cluster).last(), Some(&(n, Some(100 + i64::from(sequence)))));
    }
    fill(&mut cluster, 1);
    assert_eq!(
        (header(&cluster.received[0]).producer_epoch, header(&cluster.received[0]).base_sequence),
        (1, 2)
    );
}

#[test]
fn a_gap_after_an_expired_batch_raises_the_epoch() {
    let mut cluster = fake(&[
        ONE_RECORD_EACH,
        ("delivery.timeout.ms", "2000"),
        ("request.timeout.ms", "1000"),
        ("linger.ms", "0"),
    ]);
    fill(&mut cluster, 1);
    let lost = cluster.next();
    cluster.disconnect(&lost);
    // The retry stays unanswered until the batch is too old; only then is its loss settled.
    cluster.advance_ms(2_500);
    assert_eq!(failed(&cluster), [(1, false)]);
    cluster.received.clear();
    send(&mut cluster, 2);
    cluster.advance_ms(1_500);
    let next = cluster.next();
    assert_eq!((header(&next).producer_epoch, header(&next).base_sequence), (1, 0));
}

#[test]
fn a_batch_that_was_never_sent_fails_definitely() {
    let mut cluster = fake(&[("delivery.timeout.ms", "31000")]);
    cluster.leaders.insert(0, (-1, 2));
    send(&mut cluster, 1);
    cluster.advance_ms(5);
    let received = cluster.next();
    refuse(&mut cluster, &received, ErrorCode::NotLeaderOrFollower);
    cluster.advance_ms(1_000);
    for n in 2..=4 {
        send(&mut cluster, n);
        cluster.advance_ms(10);
    }
    cluster.advance_ms(40_000);
    let outcomes = failed(&cluster);
    assert_eq!(outcomes, [(1, false), (2, true), (3, true), (4, true)]);
    assert!(cluster.client.is_idle());
}

#[test]
fn a_timed_out_request_closes_its_connection_and_is_retried() {
    let mut cluster = fake(&[("request.timeout.ms", "1000"), ("acks", "1")]);
    send(&mut cluster, 1);
    cluster.advance_ms(5);
    let first = cluster.next();
    assert_eq!((produce(&first).acks, header(&first).producer_id), (1, -1));
    cluster.advance_ms(3_000);
    let again = cluster.next();
    assert_ne!(again.connection, first.connection);
    accept(&mut cluster, &again, 5);
    assert_eq!(acked(&cluster), [(1, Some(5))]);
}

#[test]
fn a_moved_leader_is_followed_and_an_older_epoch_is_ignored() {
    let mut cluster = fake(&[]);
    send(&mut cluster, 1);
    cluster.advance_ms(5);
    let received = cluster.next();
    assert_eq!(received.broker, 1);
    cluster.leaders.insert(0, (2, 2));
    let before = cluster.metadata_requests;
    refuse(&mut cluster, &received, ErrorCode::NotLeaderOrFollower);
    cluster.advance_ms(1_000);
    assert!(cluster.metadata_requests > before);
    let again = cluster.next();
    assert_eq!(again.broker, 2);
    // A lagging broker still names the stale leader.
    cluster.leaders.insert(0, (1, 1));
    refuse(&mut cluster, &again, ErrorCode::NotLeaderOrFollower);
    cluster.advance_ms(1_000);
    assert_eq!(cluster.next().broker, 2);
}

#[test]
fn acks_zero_completes_without_a_response() {
    let mut cluster = fake(&[("acks", "0")]);
    send(&mut cluster, 9);
    cluster.advance_ms(5);
    assert_eq!(produce(&cluster.next()).acks, 0);
    let expected = |event: &HistoryEvent| matches!(event, HistoryEvent::Acked { acks: Acks::None, .. });
    assert!(cluster.history.iter().any(expected));
    assert_eq!(acked(&cluster), [(9, None)]);
    assert!(cluster.client.is_idle());
}

#[test]
fn a_duplicate_sequence_is_a_success_without_an_offset() {
    let mut cluster = fake(&[]);
    send(&mut cluster, 1);
    cluster.advance_ms(5);
    let received = cluster.next();
    refuse(&mut cluster, &received, ErrorCode::DuplicateSequenceNumber);
    assert_eq!(acked(&cluster), [(1, None)]);
}

#[test]
fn an_error_after_the_append_is_not_definite() {
    let mut cluster = fake(&[("retries", "1"), ("enable.idempotence", "false")]);
    send(&mut cluster, 1);
    cluster.advance_ms(5);
    let received = cluster.next();
    refuse(&mut cluster, &received, ErrorCode::NotEnoughReplicasAfterAppend);
    cluster.advance_ms(1_000);
    let received = cluster.next();
    refuse(&mut cluster, &received, ErrorCode::NotEnoughReplicas);
    assert_eq!(failed(&cluster), [(1, false)]);
}

#[test]
fn a_full_buffer_refuses_and_recovers() {
    let mut cluster = fake(&[("buffer.memory", "2000"), ("batch.size", "1000"), ("linger.ms", "1000")]);
    let mut taken = 0;
    let refusal = loop {
        match send_sized(&mut cluster, taken + 1, 400) {
            Ok(()) => taken += 1,
            Err(refusal) => break refusal,
        }
    };
    assert_eq!((taken, refusal), (4, SendError::BufferFull));
    assert!(refusal.would_block());
    while let Some(received) = cluster.received.pop_front() {
        accept(&mut cluster, &received, 0);
    }
    assert!(send_sized(&mut cluster, 9, 400).is_ok());
    assert!(matches!(send_sized(&mut cluster, 10, 5_000), Err(SendError::RecordTooLarge { .. })));
}

#[test]
fn an_unknown_topic_is_refused_until_metadata_knows_it() {
    let mut cluster = fake(&[]);
    cluster.is_topic_known = false;
    let config = ProducerConfig::default();
    cluster.client = Producer::new(config, "p-1", &bootstrap(), 8, cluster.now);
    assert_eq!(send_sized(&mut cluster, 1, 8), Err(SendError::NoMetadata));
    cluster.advance_ms(3_000);
    assert_eq!(send_sized(&mut cluster, 1, 8), Err(SendError::NoMetadata));
    cluster.is_topic_known = true;
    cluster.advance_ms(3_000);
    assert_eq!(send_sized(&mut cluster, 1, 8), Ok(()));
    let sent = cluster.history.iter().filter(|event| matches!(event, HistoryEvent::Sent { .. }));
    assert_eq!(sent.count(), 1, "refused records leave no trace");
}

#[test]
fn closing_sends_what_lingers() {
    let mut cluster = fake(&[("linger.ms", "10000")]);
    send(&mut cluster, 1);
    assert!(cluster.received.is_empty());
    cluster.act(|producer, now, out| {
        producer.close();
        producer.pump(now, out);
    });
    let received = cluster.next();
    accept(&mut cluster, &received, 0);
    assert!(cluster.client.is_idle());
    assert_eq!(send_sized(&mut cluster, 2, 8), Err(SendError::Closed));
}

/// Rejects a request with a hint that `leader` leads in `epoch`.
fn redirect(cluster: &mut Fake, received: &ReceivedRequest, leader: i32, epoch: i32) {
    let hint = LeaderIdAndEpoch::default().with_leader_id(leader.into()).with_leader_epoch(epoch);
    let data = PartitionProduceResponse::default()
        .with_error_code(ErrorCode::NotLeaderOrFollower.code())
        .with_base_offset(-1)
        .with_current_leader(hint);
    let topic = TopicProduceResponse::default().with_topic_id(TOPIC_ID).with_partition_responses(vec![data]);
    let endpoint = NodeEndpoint::default()
        .with_node_id(leader.into())
        .with_host(StrBytes::from_string(format!("b{leader}")))
        .with_port(9092);
    let response = ProduceResponse::default().with_responses(vec![topic]).with_node_endpoints(vec![endpoint]);
    cluster.respond(received, response);
}

#[test]
fn kip_951_a_leader_hint_is_followed_immediately() {
    let mut cluster = fake(&[("linger.ms", "0")]);
    send(&mut cluster, 1);
    let first = cluster.next();
    assert_eq!(first.broker, 1);
    redirect(&mut cluster, &first, 2, 2);
    let second = cluster.next();
    assert_eq!((second.broker, header(&second).base_sequence), (2, 0), "no back-off, no metadata first");
    accept(&mut cluster, &second, 5);
    assert_eq!(acked(&cluster), [(1, Some(5))]);
}

#[test]
fn kip_951_a_hint_without_a_newer_epoch_keeps_the_backoff() {
    for (leader, epoch) in [(2, 1), (3, 0), (-1, 7)] {
        let mut cluster = fake(&[("linger.ms", "0")]);
        send(&mut cluster, 1);
        let first = cluster.next();
        redirect(&mut cluster, &first, leader, epoch);
        assert!(cluster.received.is_empty(), "{leader} in epoch {epoch}");
        cluster.advance_ms(200);
        assert_eq!(cluster.next().broker, 1);
    }
}

#[test]
fn kip_951_metadata_with_a_new_leader_ends_the_backoff() {
    let long_backoff = [("linger.ms", "0"), ("retry.backoff.ms", "5000"), ("retry.backoff.max.ms", "5000")];
    for (leader, epoch, is_retried) in [(3, 2, true), (1, 1, false)] {
        let mut cluster = fake(&long_backoff);
        cluster.advance_ms(10_000);
        send(&mut cluster, 1);
        let first = cluster.next();
        cluster.leaders.insert(0, (leader, epoch));
        refuse(&mut cluster, &first, ErrorCode::NotLeaderOrFollower);
        cluster.advance_ms(100);
        let brokers: Vec<i32> = cluster.received.iter().map(|received| received.broker).collect();
        assert_eq!(brokers, if is_retried { vec![leader] } else { vec![] });
    }
}

#[test]
fn kip_219_throttling_delays_requests_and_extends_in_flight_timeouts() {
    let mut cluster = fake(&[("linger.ms", "0"), ("request.timeout.ms", "2000")]);
    send(&mut cluster, 1);
    send(&mut cluster, 2);
    let first = cluster.next();
    let second = cluster.next();
    accept_and_throttle(&mut cluster, &first, 5_000);
    send(&mut cluster, 3);
    cluster.advance_ms(4_900);
    assert!(cluster.received.is_empty(), "nothing is sent before its time, and the second has not timed out");
    accept(&mut cluster, &second, 1);
    assert!(cluster.received.is_empty());
    cluster.advance_ms(100);
    let third = cluster.next();
    accept(&mut cluster, &third, 2);
    assert_eq!(acked(&cluster), [(1, Some(0)), (2, Some(1)), (3, Some(2))]);
}

/// KAFKA-8350: the first time the batch is sent again as it is, then in halves.
#[test]
fn a_batch_that_is_too_large_for_its_topic_is_split_until_it_fits() {
    let mut cluster = fake(&[("batch.size", "1000"), ("linger.ms", "5")]);
    for n in 1..=5 {
        send_sized(&mut cluster, n, 100).unwrap();
    }
    cluster.advance_ms(5);
    let counts = |received: &ReceivedRequest| (header(received).base_sequence, header(received).record_count);
    for _ in 0..2 {
        let whole = cluster.next();
        assert_eq!(counts(&whole), (0, 5));
        refuse(&mut cluster, &whole, ErrorCode::MessageTooLarge);
    }
    for (sequence, count) in [(0, 2), (2, 2), (4, 1)] {
        let part = cluster.next();
        assert_eq!(counts(&part), (sequence, count));
        accept(&mut cluster, &part, 10 + i64::from(sequence));
    }
    assert_eq!(acked(&cluster).len(), 5);
    assert!(failed(&cluster).is_empty());
}
