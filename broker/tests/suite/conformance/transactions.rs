//! Transaction requests: one transaction from InitProducerId to its outcome in every version, and late
//! writes.

use kafkasim_broker::config::BrokerConfig;
use kafkasim_broker::ids::{NodeId, TopicId};
use kafkasim_broker::io::Listener;
use kafkasim_broker::log::BatchBuilder;
use kafkasim_broker::testing::text;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use kafkasim_broker::wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafkasim_broker::wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{ApiKey, ErrorCode, NO_ERROR, Request, Response};

use super::samples::{Fixture, TOPIC, produce_request, topic_name};
use super::versions::error_of;
use crate::harness::net::TestCluster;

/// The first AddPartitionsToTxn version that is sent by partition leaders.
const LEADERS_VERSION: i16 = 4;
/// `CoordinatorType` of a transactional id.
const TRANSACTION: i8 = 1;

fn id(name: &str) -> TransactionalId {
    TransactionalId(text(name))
}

/// Returns a well-formed request of this API for a transaction that was never started.
pub fn sample(api_key: ApiKey, version: i16) -> Request {
    match api_key {
        ApiKey::AddPartitionsToTxn if version >= LEADERS_VERSION => {
            let transaction = AddPartitionsToTxnTransaction::default()
                .with_transactional_id(id("t"))
                .with_topics(vec![first_partition()]);
            AddPartitionsToTxnRequest::default().with_transactions(vec![transaction]).into()
        }
        ApiKey::TxnOffsetCommit => {
            let topic = TxnOffsetCommitRequestTopic::default()
                .with_name(topic_name(TOPIC))
                .with_partitions(vec![TxnOffsetCommitRequestPartition::default()]);
            let request = TxnOffsetCommitRequest::default().with_transactional_id(id("t"));
            request.with_group_id(GroupId(text("g"))).with_topics(vec![topic]).into()
        }
        ApiKey::AddPartitionsToTxn => add("t", ProducerId(7), 0),
        ApiKey::AddOffsetsToTxn => AddOffsetsToTxnRequest::default().with_transactional_id(id("t")).into(),
        ApiKey::EndTxn => end("t", ProducerId(7), 0),
        ApiKey::WriteTxnMarkers => {
            let topic = WritableTxnMarkerTopic::default()
                .with_name(topic_name(TOPIC))
                .with_partition_indexes(vec![0]);
            let marker =
                WritableTxnMarker::default().with_producer_id(ProducerId(7)).with_topics(vec![topic]);
            WriteTxnMarkersRequest::default().with_markers(vec![marker]).into()
        }
        ApiKey::DescribeTransactions => describe("t"),
        ApiKey::ListTransactions => ListTransactionsRequest::default().into(),
        other => panic!("{other:?} is not about transactions"),
    }
}

fn init(name: &str) -> Request {
    let request = InitProducerIdRequest::default().with_transactional_id(Some(id(name)));
    request.with_transaction_timeout_ms(60_000).with_producer_id((-1).into()).with_producer_epoch(-1).into()
}

fn first_partition() -> AddPartitionsToTxnTopic {
    AddPartitionsToTxnTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![0])
}

fn add(name: &str, producer: ProducerId, epoch: i16) -> Request {
    AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(id(name))
        .with_v3_and_below_producer_id(producer)
        .with_v3_and_below_producer_epoch(epoch)
        .with_v3_and_below_topics(vec![first_partition()])
        .into()
}

fn end(name: &str, producer: ProducerId, epoch: i16) -> Request {
    EndTxnRequest::default()
        .with_transactional_id(id(name))
        .with_producer_id(producer)
        .with_producer_epoch(epoch)
        .with_committed(true)
        .into()
}

fn describe(name: &str) -> Request {
    DescribeTransactionsRequest::default().with_transactional_ids(vec![id(name)]).into()
}

/// Retries FindCoordinator until there is a coordinator.
fn coordinator(fixture: &mut Fixture, name: &str) -> NodeId {
    let request = FindCoordinatorRequest::default().with_key_type(TRANSACTION).with_key(text(name)).into();
    for _ in 0..50 {
        let target = fixture.target(Listener::Client);
        let Some(Response::FindCoordinator(found)) = fixture.call(target, Listener::Client, &request, 3)
        else {
            panic!("no response")
        };
        if found.error_code == NO_ERROR {
            return NodeId(found.node_id.0);
        }
        fixture.cluster.run_for(Duration::from_millis(200));
    }
    panic!("no coordinator for {name}")
}

/// Initializes a producer in epoch 0 and returns its id.
fn begun(call: &mut dyn FnMut(Request) -> Response, name: &str) -> ProducerId {
    // The first request may arrive before the broker has a block of producer ids.
    let mut response = call(init(name));
    if error_of(&response) != NO_ERROR {
        response = call(init(name));
    }
    let Response::InitProducerId(reported) = response else { panic!("{response:?}") };
    assert_eq!((reported.error_code, reported.producer_epoch), (NO_ERROR, 0), "{name}");
    reported.producer_id
}

/// Builds a transactional Produce request with one record.
pub fn produce(name: &str, producer: ProducerId, sequence: i32, version: i16) -> Request {
    produce_in_epoch(name, producer, 0, sequence, version)
}

fn produce_in_epoch(name: &str, producer: ProducerId, epoch: i16, sequence: i32, version: i16) -> Request {
    let mut batch = BatchBuilder::new().producer(producer.0, epoch, sequence).transactional();
    batch.push(0, None, Some(b"value"), &[]);
    let Request::Produce(request) = produce_request(TopicId::default(), version, -1, batch.build()) else {
        panic!("a produce")
    };
    request.with_transactional_id(Some(id(name))).into()
}

/// KAFKA-14402: a batch that arrives after its transaction ended must not open a hanging transaction.
#[test]
fn a_write_after_the_transaction_ended_is_rejected() {
    let mut fixture = Fixture::new();
    for (version, refusal) in [(10, ErrorCode::InvalidTxnState), (11, ErrorCode::TransactionAbortable)] {
        let name = format!("late-{version}");
        let node = coordinator(&mut fixture, &name);
        let leader = fixture.leader;
        let mut call = |node, request: Request, version: i16| {
            let response = fixture.call(node, Listener::Client, &request, version).expect("a response");
            fixture.cluster.run_for(Duration::from_millis(50));
            response
        };
        let producer = begun(&mut |request| call(node, request, 5), &name);
        let mut send =
            |sequence| error_of(&call(leader, produce(&name, producer, sequence, version), version));
        assert_eq!(send(0), refusal.code(), "the transaction has not started");
        call(node, add(&name, producer, 0), 3);
        let mut send =
            |sequence| error_of(&call(leader, produce(&name, producer, sequence, version), version));
        assert_eq!((send(0), send(1)), (NO_ERROR, NO_ERROR));
        assert_eq!(error_of(&call(node, end(&name, producer, 0), 4)), NO_ERROR);
        let late = call(leader, produce(&name, producer, 2, version), version);
        assert_eq!(error_of(&late), refusal.code(), "it is over");
    }
}

/// KIP-1228, as in `ProducerAppendInfo.checkProducerEpoch` of Kafka 4.4.0.
#[test]
fn a_marker_in_the_epoch_of_the_open_transaction_is_rejected_at_version_2() {
    for (transaction_version, expected) in [(2, ErrorCode::InvalidProducerEpoch.code()), (1, NO_ERROR)] {
        let mut fixture = Fixture::new();
        let node = coordinator(&mut fixture, "t");
        let leader = fixture.leader;
        let mut call = |node, request: Request, version| {
            fixture.cluster.run_for(Duration::from_millis(50));
            fixture.call(node, Listener::Client, &request, version).expect("a response")
        };
        let producer = begun(&mut |request| call(node, request, 5), "t");
        assert_eq!(error_of(&call(leader, produce("t", producer, 0, 12), 12)), NO_ERROR);
        let Request::WriteTxnMarkers(mut request) = sample(ApiKey::WriteTxnMarkers, 2) else {
            panic!("not a marker")
        };
        request.markers[0].producer_id = producer;
        request.markers[0].transaction_version = transaction_version;
        let response = fixture.call(leader, Listener::Replication, &Request::WriteTxnMarkers(request), 2);
        let Some(Response::WriteTxnMarkers(response)) = response else { panic!("no response") };
        assert_eq!(response.markers[0].topics[0].partitions[0].error_code, expected);
    }
}

#[test]
fn the_leader_retries_while_the_previous_transaction_is_ending() {
    for (retry_max_ms, expected) in [(0, ErrorCode::ConcurrentTransactions.code()), (100, NO_ERROR)] {
        let add_partitions_retry_max = Duration::from_millis(retry_max_ms);
        let config = BrokerConfig { add_partitions_retry_max, ..BrokerConfig::default() };
        let mut fixture = Fixture::of(TestCluster::configured(3, 3, &config));
        let node = coordinator(&mut fixture, "t");
        let leader = fixture.leader;
        let mut call = |node, request: Request, version| {
            fixture.cluster.run_for(Duration::from_millis(if request.api_key() == ApiKey::Produce {
                0
            } else {
                50
            }));
            fixture.call(node, Listener::Client, &request, version).expect("a response")
        };
        let producer = begun(&mut |request| call(node, request, 5), "t");
        assert_eq!(error_of(&call(leader, produce("t", producer, 0, 12), 12)), NO_ERROR);
        assert_eq!(error_of(&call(node, end("t", producer, 0), 5)), NO_ERROR);
        let next = call(leader, produce_in_epoch("t", producer, 1, 0, 12), 12);
        assert_eq!(error_of(&next), expected, "with retries for {retry_max_ms} ms");
    }
}

#[test]
fn a_transaction_is_decided_in_every_version() {
    let mut fixture = Fixture::new();
    for version in 0..=5 {
        let name = format!("t-{version}");
        let node = coordinator(&mut fixture, &name);
        let mut call = |request: Request, newest: i16| {
            let response =
                fixture.call(node, Listener::Client, &request, version.min(newest)).expect("a response");
            fixture.cluster.run_for(Duration::from_millis(50));
            response
        };
        let producer = begun(&mut |request| call(request, 5), &name);
        for request in [add(&name, producer, 0), end(&name, producer, 0)] {
            let newest = if request.api_key() == ApiKey::EndTxn { 5 } else { 3 };
            assert_eq!(error_of(&call(request, newest)), NO_ERROR, "v{version}");
        }
        let Response::DescribeTransactions(reported) = call(describe(&name), 0) else {
            panic!("not described")
        };
        let state = &*reported.transaction_states[0].transaction_state;
        assert!(state.ends_with("Commit"), "v{version}: {state}");
    }
    fixture.assert_healthy();
}
