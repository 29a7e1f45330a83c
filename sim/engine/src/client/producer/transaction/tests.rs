//! Tests of a transactional producer against scripted coordinators.

use std::sync::Arc;

use broker::ids::TopicPartition;
use broker::log::batches;
use broker::time::Instant;
use broker::wire::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use broker::wire::messages::find_coordinator_response::Coordinator;
use broker::wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use broker::wire::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use broker::wire::messages::{
    AddOffsetsToTxnResponse, AddPartitionsToTxnResponse, BrokerId, EndTxnResponse, FindCoordinatorResponse,
    InitProducerIdResponse, ProduceResponse, ProducerId, TopicName, TxnOffsetCommitResponse,
};
use broker::wire::{ErrorCode, NO_ERROR, Request, StrBytes};
use plan::history::{HistoryEvent, Value};

use super::TransactionStage;
use crate::client::testing::{FakeCluster, ReceivedRequest, TOPIC, bootstrap, topic, values};
use crate::client::{GroupMetadata, Producer, ProducerConfig, SendError};

type Fake = FakeCluster<Producer>;

const EPOCH: i16 = 4;

/// A producer of `transaction.version` 1 that was given its epoch.
fn ready(configs: &[(&str, &str)]) -> Fake {
    ready_in(1, configs)
}

fn ready_in(transaction_version: i16, configs: &[(&str, &str)]) -> Fake {
    let config = ProducerConfig::from_map(&values(configs)).unwrap();
    let producer = Producer::new(config, "copy-0", &bootstrap(), 7, Instant(1_000_000));
    let producer = producer.transactional("tx", transaction_version);
    let mut cluster = FakeCluster::new(producer);
    cluster.act(|producer, now, out| {
        producer.add_topic(&topic());
        producer.pump(now, out);
    });
    cluster.advance_ms(300);
    found(&mut cluster, "tx", 1, 2);
    given_epoch(&mut cluster, (-1, -1), EPOCH);
    assert_eq!(cluster.client.transaction(), Some(TransactionStage::Ready));
    cluster
}

/// Responds to FindCoordinator with this broker.
fn found(cluster: &mut Fake, key: &str, key_type: i8, broker: i32) {
    let received = cluster.next();
    let Request::FindCoordinator(request) = &received.request else { panic!("{received:?}") };
    assert_eq!((request.coordinator_keys[0].as_str(), request.key_type), (key, key_type));
    let coordinator = Coordinator::default()
        .with_node_id(BrokerId(broker))
        .with_host(StrBytes::from_string(format!("b{broker}")))
        .with_port(9092);
    cluster.respond(&received, FindCoordinatorResponse::default().with_coordinators(vec![coordinator]));
}

fn given_epoch(cluster: &mut Fake, before: (i64, i16), epoch: i16) {
    let received = cluster.next();
    let Request::InitProducerId(request) = &received.request else { panic!("{received:?}") };
    assert_eq!(request.transactional_id.as_ref().map(|id| id.as_str()), Some("tx"));
    assert_eq!((request.producer_id.0, request.producer_epoch), before);
    let given = InitProducerIdResponse::default().with_producer_id(ProducerId(9)).with_producer_epoch(epoch);
    cluster.respond(&received, given);
}

fn begin_and_send(cluster: &mut Fake, n: u64) {
    cluster.act(|producer, now, out| {
        producer.begin(out);
        producer.send(now, &topic(), None, &n.to_be_bytes(), Value(n), out).unwrap();
        producer.pump(now, out);
    });
}

fn added(cluster: &mut Fake, error: i16) {
    let received = cluster.next();
    let Request::AddPartitionsToTxn(request) = &received.request else { panic!("{received:?}") };
    assert_eq!((request.v3_and_below_producer_id.0, received.head.api_version, received.broker), (9, 3, 2));
    let partition = AddPartitionsToTxnPartitionResult::default().with_partition_error_code(error);
    let response = AddPartitionsToTxnTopicResult::default()
        .with_name(TopicName(StrBytes::from_static_str(TOPIC)))
        .with_results_by_partition(vec![partition]);
    cluster.respond(
        &received,
        AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(vec![response]),
    );
}

/// Responds to a batch and returns its epoch and base sequence.
fn produced(cluster: &mut Fake, error: i16) -> (i16, i32) {
    let received = cluster.next();
    let Request::Produce(request) = &received.request else { panic!("{received:?}") };
    assert_eq!(request.transactional_id.as_ref().map(|id| id.as_str()), Some("tx"));
    let records = request.topic_data[0].partition_data[0].records.clone().unwrap();
    let header = batches(records).next().unwrap().unwrap().header;
    assert!(header.is_transactional() && header.producer_epoch >= EPOCH);
    let partition = PartitionProduceResponse::default().with_error_code(error).with_base_offset(0);
    let response = TopicProduceResponse::default()
        .with_name(request.topic_data[0].name.clone())
        .with_topic_id(request.topic_data[0].topic_id)
        .with_partition_responses(vec![partition]);
    cluster.respond(&received, ProduceResponse::default().with_responses(vec![response]));
    (header.producer_epoch, header.base_sequence)
}

/// Responds to EndTxn and returns whether it requested a commit.
fn ended(cluster: &mut Fake, error: i16) -> bool {
    let received = cluster.next();
    let Request::EndTxn(request) = &received.request else { panic!("{received:?}") };
    let is_committed = request.committed;
    cluster.respond(&received, EndTxnResponse::default().with_error_code(error));
    is_committed
}

fn member() -> GroupMetadata {
    GroupMetadata { group: Arc::from("g"), generation: 6, member_id: Arc::from("m"), instance_id: None }
}

fn send_offsets_and_commit(cluster: &mut Fake) {
    cluster.act(|producer, now, out| {
        producer.send_offsets(now, [(TopicPartition::new("in", 0), (17, 3))], member());
        producer.commit(now, out);
    });
}

/// Runs the protocol up to the TxnOffsetCommit request and returns that request.
fn offset_commit_request(cluster: &mut Fake) -> ReceivedRequest {
    let received = cluster.next();
    assert!(
        matches!(&received.request, Request::AddOffsetsToTxn(request) if request.group_id.as_str() == "g")
    );
    cluster.respond(&received, AddOffsetsToTxnResponse::default());
    found(cluster, "g", 0, 3);
    cluster.next()
}

fn respond_to_offset_commit(cluster: &mut Fake, received: &ReceivedRequest, error: i16) {
    let partition = TxnOffsetCommitResponsePartition::default().with_error_code(error);
    let topic = TxnOffsetCommitResponseTopic::default().with_partitions(vec![partition]);
    cluster.respond(received, TxnOffsetCommitResponse::default().with_topics(vec![topic]));
}

fn outcomes(cluster: &Fake) -> Vec<Option<bool>> {
    let outcome = |event: &HistoryEvent| match event {
        HistoryEvent::TransactionEnded { is_committed } => Some(*is_committed),
        _ => None,
    };
    cluster.history.iter().filter_map(outcome).collect()
}

#[test]
fn records_and_offsets_are_committed_together() {
    let mut cluster = ready(&[]);
    begin_and_send(&mut cluster, 1);
    cluster.advance_ms(50);
    assert_eq!(cluster.received.len(), 1, "nothing is sent before its partition is in the transaction");
    added(&mut cluster, NO_ERROR);
    send_offsets_and_commit(&mut cluster);
    produced(&mut cluster, NO_ERROR);
    let received = offset_commit_request(&mut cluster);
    let Request::TxnOffsetCommit(request) = &received.request else { panic!("{received:?}") };
    assert_eq!(
        (request.generation_id_or_member_epoch, request.member_id.as_str(), received.broker),
        (6, "m", 3)
    );
    assert_eq!(request.topics[0].partitions[0].committed_offset, 17);
    assert!(outcomes(&cluster).is_empty());
    respond_to_offset_commit(&mut cluster, &received, NO_ERROR);
    assert!(ended(&mut cluster, NO_ERROR));
    assert_eq!(outcomes(&cluster), [Some(true)]);
    let offsets = vec![(TopicPartition::new("in", 0), 17)];
    assert!(cluster.history.contains(&HistoryEvent::OffsetsCommitted { group: Arc::from("g"), offsets }));
    assert_eq!(cluster.client.transaction(), Some(TransactionStage::Ready));
}

#[test]
fn from_version_2_on_leaders_add_partitions_and_each_end_brings_another_epoch() {
    let mut cluster = ready_in(2, &[]);
    begin_and_send(&mut cluster, 1);
    cluster.advance_ms(10);
    produced(&mut cluster, ErrorCode::ConcurrentTransactions.code());
    cluster.advance_ms(400);
    assert_eq!(produced(&mut cluster, NO_ERROR), (EPOCH, 0));
    send_offsets_and_commit(&mut cluster);
    found(&mut cluster, "g", 0, 3);
    let received = cluster.next();
    assert!(matches!(&received.request, Request::TxnOffsetCommit(_)), "{received:?}");
    respond_to_offset_commit(&mut cluster, &received, NO_ERROR);
    let received = cluster.next();
    assert!(matches!(&received.request, Request::EndTxn(_)), "{received:?}");
    let ended = EndTxnResponse::default().with_producer_id(ProducerId(9)).with_producer_epoch(EPOCH + 1);
    cluster.respond(&received, ended);
    assert_eq!(outcomes(&cluster), [Some(true)]);
    begin_and_send(&mut cluster, 2);
    cluster.advance_ms(10);
    assert_eq!(produced(&mut cluster, NO_ERROR), (EPOCH + 1, 0));
}

#[test]
fn retriable_errors_are_retried_with_the_right_coordinator() {
    let mut cluster = ready(&[]);
    begin_and_send(&mut cluster, 1);
    added(&mut cluster, ErrorCode::ConcurrentTransactions.code());
    assert!(cluster.received.is_empty(), "not at once");
    cluster.advance_ms(200);
    added(&mut cluster, ErrorCode::NotCoordinator.code());
    cluster.advance_ms(400);
    found(&mut cluster, "tx", 1, 2);
    added(&mut cluster, NO_ERROR);
    cluster.advance_ms(10);
    produced(&mut cluster, NO_ERROR);
    cluster.act(|producer, now, out| producer.commit(now, out));
    let lost = cluster.next();
    cluster.disconnect(&lost);
    cluster.advance_ms(2_000);
    found(&mut cluster, "tx", 1, 2);
    assert!(ended(&mut cluster, NO_ERROR));
    assert_eq!(outcomes(&cluster), [Some(true)]);
}

#[test]
fn a_zombie_aborts() {
    let mut cluster = ready(&[]);
    begin_and_send(&mut cluster, 1);
    added(&mut cluster, NO_ERROR);
    cluster.advance_ms(10);
    produced(&mut cluster, NO_ERROR);
    send_offsets_and_commit(&mut cluster);
    let received = offset_commit_request(&mut cluster);
    respond_to_offset_commit(&mut cluster, &received, ErrorCode::IllegalGeneration.code());
    assert_eq!(cluster.client.transaction(), Some(TransactionStage::Failed));
    assert!(cluster.received.is_empty(), "the application decides whether to abort");
    cluster.act(|producer, now, out| producer.abort(now, out));
    assert!(!ended(&mut cluster, NO_ERROR));
    assert_eq!(outcomes(&cluster), [Some(false)]);
    assert!(!cluster.history.iter().any(|event| matches!(event, HistoryEvent::OffsetsCommitted { .. })));
}

#[test]
fn offsets_of_a_deleted_topic_time_out_after_max_block() {
    let mut cluster = ready(&[("max.block.ms", "1000")]);
    begin_and_send(&mut cluster, 1);
    added(&mut cluster, NO_ERROR);
    cluster.advance_ms(10);
    produced(&mut cluster, NO_ERROR);
    send_offsets_and_commit(&mut cluster);
    let mut received = offset_commit_request(&mut cluster);
    for _ in 0..2 {
        respond_to_offset_commit(&mut cluster, &received, ErrorCode::UnknownTopicOrPartition.code());
        assert_eq!(
            cluster.client.transaction(),
            Some(TransactionStage::Committing),
            "the request is retried"
        );
        cluster.advance_ms(400);
        received = cluster.next();
    }
    cluster.advance_ms(1_000);
    assert_eq!(cluster.client.transaction(), Some(TransactionStage::Fenced));
    assert_eq!(outcomes(&cluster), [Some(false)]);
}

#[test]
fn a_fenced_producer_restarts_with_a_new_epoch() {
    let mut cluster = ready(&[]);
    begin_and_send(&mut cluster, 1);
    added(&mut cluster, NO_ERROR);
    cluster.act(|producer, now, out| producer.commit(now, out));
    produced(&mut cluster, NO_ERROR);
    assert!(ended(&mut cluster, ErrorCode::ProducerFenced.code()));
    assert_eq!(cluster.client.transaction(), Some(TransactionStage::Fenced));
    assert_eq!(outcomes(&cluster), [None], "an earlier attempt may have succeeded");
    let refused = cluster.act(|producer, now, out| {
        producer.begin(out);
        producer.send(now, &topic(), None, b"12345678", Value(2), out)
    });
    assert_eq!(refused, Err(SendError::NoTransaction));
    cluster.act(|producer, now, out| producer.restart(now, out));
    found(&mut cluster, "tx", 1, 2);
    given_epoch(&mut cluster, (-1, -1), EPOCH + 1);
    assert_eq!(cluster.client.transaction(), Some(TransactionStage::Ready));
}

#[test]
fn a_lost_batch_costs_the_transaction_and_the_epoch() {
    let mut cluster = ready(&[]);
    begin_and_send(&mut cluster, 1);
    added(&mut cluster, NO_ERROR);
    cluster.advance_ms(10);
    produced(&mut cluster, ErrorCode::MessageTooLarge.code());
    assert_eq!(cluster.client.transaction(), Some(TransactionStage::Failed));
    cluster.act(|producer, now, out| producer.abort(now, out));
    assert!(!ended(&mut cluster, NO_ERROR));
    given_epoch(&mut cluster, (9, EPOCH), EPOCH + 1);
    assert_eq!(cluster.client.transaction(), Some(TransactionStage::Ready));
    assert_eq!(outcomes(&cluster), [Some(false)]);
}

#[test]
fn unsent_batches_are_dropped_on_abort() {
    let mut cluster = ready(&[]);
    cluster.leaders.insert(0, (-1, 2));
    cluster.act(|producer, now, out| {
        producer.begin(out);
        producer.abort(now, out);
    });
    assert!(cluster.received.is_empty());
    assert_eq!(outcomes(&cluster), [Some(false)]);
    begin_and_send(&mut cluster, 1);
    cluster.act(|producer, now, out| producer.abort(now, out));
    // The partition may already be in the transaction, so the coordinator is contacted before the abort
    // completes.
    added(&mut cluster, NO_ERROR);
    assert!(!ended(&mut cluster, NO_ERROR));
    assert_eq!(outcomes(&cluster), [Some(false); 2]);
    let failed = |event: &&HistoryEvent| matches!(event, HistoryEvent::Failed { is_definite: true, .. });
    assert_eq!(cluster.history.iter().filter(failed).count(), 1);
}
