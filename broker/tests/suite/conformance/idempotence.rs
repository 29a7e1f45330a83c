//! Idempotent produce over the wire (KIP-98, IDM-1..4): the responses to a retrying producer, across leader
//! changes.

use bytes::Bytes;
use kafkasim_broker::ids::NodeId;
use kafkasim_broker::log::BatchBuilder;
use kafkasim_broker::time::{Duration, START_UNIX_MS};
use kafkasim_broker::wire::{ErrorCode, Response};

use super::samples::Fixture;
use crate::harness::net::init_producer_id;

/// Records per batch.
const RECORDS: i32 = 2;

fn batch(producer_id: i64, epoch: i16, sequence: i32) -> Bytes {
    let mut batch = BatchBuilder::new().producer(producer_id, epoch, sequence);
    for _ in 0..RECORDS {
        batch.push(START_UNIX_MS, None, Some(b"x"), &[]);
    }
    batch.build()
}

/// Returns a test cluster and the id of a producer that has written seven batches in `epoch`.
fn produced(epoch: i16) -> (Fixture, i64) {
    let mut fixture = Fixture::new();
    let Some(Response::InitProducerId(response)) = fixture.cluster.call(NodeId(0), init_producer_id()) else {
        panic!("a producer id")
    };
    let producer_id = response.producer_id.0;
    for number in 0..7 {
        let reply = fixture.produce(batch(producer_id, epoch, number * RECORDS));
        assert_eq!(reply, (0, i64::from(number * RECORDS)));
    }
    (fixture, producer_id)
}

/// Checks the log's producer state with requests that append nothing, then appends the next batch.
fn check(fixture: &mut Fixture, producer_id: i64, epoch: i16, end: i32) {
    for number in 2..7 {
        let sequence = number * RECORDS;
        let response = fixture.produce(batch(producer_id, epoch, sequence));
        assert_eq!(response, (0, i64::from(sequence)), "the original offset of a duplicate");
    }
    let rejected = |error: ErrorCode| (error.code(), -1);
    let out_of_order = rejected(ErrorCode::OutOfOrderSequenceNumber);
    assert_eq!(fixture.produce(batch(producer_id, epoch, 0)), out_of_order, "older than five batches");
    assert_eq!(fixture.produce(batch(producer_id, epoch, end + RECORDS)), out_of_order, "a gap");
    let fenced = rejected(ErrorCode::InvalidProducerEpoch);
    assert_eq!(fixture.produce(batch(producer_id, epoch - 1, end)), fenced, "an older epoch");
    assert_eq!(fixture.produce(batch(producer_id, epoch + 1, end)), out_of_order, "a new epoch begins at 0");
}

#[test]
fn a_leader_detects_duplicates_of_the_last_five_batches() {
    let (mut fixture, producer_id) = produced(3);
    check(&mut fixture, producer_id, 3, 7 * RECORDS);
    assert_eq!(fixture.produce(batch(producer_id, 3, 7 * RECORDS)), (0, i64::from(7 * RECORDS)));
    assert_eq!(fixture.produce(batch(producer_id, 4, 0)), (0, i64::from(8 * RECORDS)));
}

#[test]
fn a_new_leader_detects_duplicates() {
    let (mut fixture, producer_id) = produced(3);
    let old = fixture.leader;
    fixture.cluster.crash(old);
    fixture.cluster.run_for(Duration::from_secs(15));
    fixture.refresh(fixture.follower);
    assert_ne!(fixture.leader, old);
    check(&mut fixture, producer_id, 3, 7 * RECORDS);
    assert_eq!(fixture.produce(batch(producer_id, 3, 7 * RECORDS)), (0, i64::from(7 * RECORDS)));
}

#[test]
fn duplicates_are_detected_after_all_brokers_restart() {
    let (mut fixture, producer_id) = produced(3);
    for broker in 0..3 {
        fixture.cluster.crash(NodeId(broker));
    }
    for broker in 0..3 {
        fixture.cluster.restart(NodeId(broker));
    }
    fixture.cluster.run_for(Duration::from_secs(30));
    fixture.refresh(NodeId(0));
    check(&mut fixture, producer_id, 3, 7 * RECORDS);
    assert_eq!(fixture.produce(batch(producer_id, 3, 7 * RECORDS)), (0, i64::from(7 * RECORDS)));
}

#[test]
fn a_returning_leader_detects_duplicates_of_batches_it_missed() {
    let (mut fixture, producer_id) = produced(3);
    let old = fixture.leader;
    fixture.cluster.crash(old);
    fixture.cluster.run_for(Duration::from_secs(15));
    fixture.refresh(fixture.follower);
    assert_eq!(fixture.produce(batch(producer_id, 3, 7 * RECORDS)), (0, i64::from(7 * RECORDS)));
    fixture.cluster.restart(old);
    fixture.cluster.run_for(Duration::from_secs(15));
    fixture.cluster.crash(fixture.leader);
    fixture.cluster.run_for(Duration::from_secs(15));
    fixture.refresh(old);
    let again = fixture.produce(batch(producer_id, 3, 7 * RECORDS));
    assert_eq!(again, (0, i64::from(7 * RECORDS)), "led by {}", fixture.leader);
}
