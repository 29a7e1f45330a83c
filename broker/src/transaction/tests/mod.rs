//! Tests of the transaction coordinator, ordered by rule.

mod any_order;
mod harness;

use super::state::TransactionState::{self, *};
use crate::group::OFFSETS_TOPIC;
use crate::ids::Uuid;
use crate::ids::{NodeId, ProducerEpoch, TopicPartition};
use crate::metadata::{MetadataDelta, PartitionChangeRecord, RemoveTopicRecord};
use crate::rpc::CallError;
use crate::testing::text;
use crate::time::Duration;
use crate::trace::Observation;
use crate::wire::messages::{
    DescribeTransactionsRequest, ListTransactionsRequest, ProducerId, TransactionalId,
};
use crate::wire::{ErrorCode, NO_ERROR, Request};
use harness::*;

#[test]
fn txn_1_only_these_transitions_are_legal() {
    let all = [Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort, Dead];
    let after = |before: TransactionState| all.into_iter().filter(move |next| next.may_follow(before));
    let after = |before| after(before).collect::<Vec<_>>();
    assert_eq!(after(Empty), [Empty, Ongoing, PrepareAbort, Dead]);
    assert_eq!(after(Ongoing), [Ongoing, PrepareCommit, PrepareAbort]);
    assert_eq!(after(PrepareCommit), [CompleteCommit]);
    assert_eq!(after(PrepareAbort), [CompleteAbort]);
    assert_eq!(after(CompleteCommit), [Empty, Ongoing, PrepareAbort, Dead]);
    assert_eq!(after(CompleteAbort), [Empty, Ongoing, PrepareAbort, Dead]);
    assert_eq!(after(Dead), []);
}

#[test]
fn txn_1_end_txn_is_rejected_in_the_wrong_state() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    assert_eq!(
        harness.round_trip(end(producer, true)),
        Err(ErrorCode::InvalidTxnState),
        "no transaction is open"
    );
    harness.transact(producer, &[0], true);
    assert_eq!(
        harness.round_trip(end(producer, false)),
        Err(ErrorCode::InvalidTxnState),
        "it has the opposite outcome"
    );
    assert_eq!(harness.round_trip(end(producer, true)), Err(ErrorCode::ConcurrentTransactions));
    harness.respond_to_markers(NO_ERROR);
    assert_eq!(harness.round_trip(end(producer, false)), Err(ErrorCode::InvalidTxnState), "still");
    assert!(harness.round_trip(end(producer, true)).is_ok(), "the first response may have been lost");
    assert_eq!(harness.states(), [Empty, Ongoing, PrepareCommit, CompleteCommit]);
}

#[test]
fn txn_2_one_change_at_a_time_and_a_failed_append_changes_nothing() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.responses.clear();
    harness.send(3, add(producer, &[0]));
    assert!(harness.responses.is_empty(), "not committed yet");
    for request in [Request::from(add(producer, &[1])), end(producer, true).into(), init(None).into()] {
        harness.send(3, request);
        assert_eq!(
            harness.responses.pop().map(|response| code(&response)),
            Some(ErrorCode::ConcurrentTransactions.code())
        );
    }
    harness.replicate();
    assert_eq!(harness.responses.len(), 1);
    harness.log.append_errors.push_back(ErrorCode::NotEnoughReplicas);
    assert_eq!(harness.round_trip(end(producer, true)), Err(ErrorCode::CoordinatorNotAvailable));
    assert!(harness.round_trip(end(producer, false)).is_ok(), "the failed EndTxn had no effect");
    assert_eq!(harness.states(), [Empty, Ongoing, PrepareAbort]);
}

#[test]
fn txn_3_a_second_producer_fences_the_first() {
    let mut harness = Harness::new();
    let first = harness.init(None).unwrap();
    assert_eq!(first, (FIRST_ID, 0));
    harness.round_trip(add(first, &[0])).unwrap();
    assert_eq!(
        harness.init(None),
        Err(ErrorCode::ConcurrentTransactions),
        "an open transaction is aborted first"
    );
    assert_eq!(harness.init(None), Err(ErrorCode::ConcurrentTransactions), "the markers are not written yet");
    harness.respond_to_markers(NO_ERROR);
    let second = harness.init(None).unwrap();
    assert_eq!(second, (FIRST_ID, 2), "epoch 1 is used only for fencing");
    assert_eq!(harness.round_trip(end(first, true)), Err(ErrorCode::ProducerFenced));
    assert_eq!(harness.round_trip(add(first, &[0])), Err(ErrorCode::ProducerFenced));
    harness.send(1, end(first, true));
    assert_eq!(
        harness.responses.pop().map(|response| code(&response)),
        Some(ErrorCode::InvalidProducerEpoch.code())
    );
    assert_eq!(harness.states(), [Empty, Ongoing, PrepareAbort, CompleteAbort, Empty]);
}

#[test]
fn txn_3_a_repeated_init_is_recognised_and_a_late_one_fenced() {
    let mut harness = Harness::new();
    let first = harness.init(None).unwrap();
    let second = harness.init(Some(first)).unwrap();
    assert_eq!(second, (FIRST_ID, 1));
    assert_eq!(harness.init(Some(first)), Ok(second), "its response may have been lost");
    let third = harness.init(Some(second)).unwrap();
    assert_eq!(third, (FIRST_ID, 2));
    assert_eq!(harness.init(Some(first)), Err(ErrorCode::ProducerFenced));
    assert_eq!(harness.init(Some((7, 0))), Err(ErrorCode::ProducerFenced), "not its id");
    assert_eq!(harness.init(None), Ok((FIRST_ID, 3)));
    assert_eq!(
        harness.init(Some(third)),
        Err(ErrorCode::ProducerFenced),
        "another producer has initialised since"
    );
}

#[test]
fn txn_3_a_producer_with_an_exhausted_epoch_gets_a_new_id() {
    let mut harness = Harness::new();
    let mut producer = harness.init(None).unwrap();
    while producer.1 < ProducerEpoch::MAX - 1 {
        producer = harness.init(Some(producer)).unwrap();
        harness.events.clear();
    }
    let next = harness.init(Some(producer)).unwrap();
    assert_eq!(next, (FIRST_ID + 1, 0));
    assert_eq!(harness.init(Some(producer)), Ok(next), "repeated");
}

#[test]
fn txn_3_invalid_requests_are_rejected() {
    let mut harness = Harness::new();
    let timeout = |ms| init(None).with_transaction_timeout_ms(ms);
    assert_eq!(harness.round_trip(timeout(0)), Err(ErrorCode::InvalidTransactionTimeout));
    assert_eq!(harness.round_trip(timeout(900_001)), Err(ErrorCode::InvalidTransactionTimeout));
    let nameless = init(None).with_transactional_id(Some(TransactionalId::default()));
    assert_eq!(harness.round_trip(nameless), Err(ErrorCode::InvalidRequest));
    assert_eq!(harness.init(Some((5, -1))), Err(ErrorCode::InvalidRequest));
    harness.has_ids(false);
    assert_eq!(harness.init(None), Err(ErrorCode::CoordinatorLoadInProgress));
    harness.has_ids(true);
    assert_eq!(harness.init(None), Ok((FIRST_ID, 0)));
}

#[test]
fn txn_4_partitions_are_added_by_the_producer_that_has_the_id() {
    let mut harness = Harness::new();
    assert_eq!(
        harness.round_trip(add((FIRST_ID, 0), &[0])),
        Err(ErrorCode::InvalidProducerIdMapping),
        "unknown"
    );
    let (id, epoch) = harness.init(None).unwrap();
    assert_eq!(harness.round_trip(add((id + 1, epoch), &[0])), Err(ErrorCode::InvalidProducerIdMapping));
    assert_eq!(harness.round_trip(add((id, epoch + 1), &[0])), Err(ErrorCode::ProducerFenced));
    assert_eq!(
        harness.round_trip(add((id, epoch), &[0, 9])),
        Err(ErrorCode::OperationNotAttempted),
        "all or none"
    );
    harness.round_trip(add((id, epoch), &[1])).unwrap();
    harness.round_trip(add_offsets((id, epoch))).unwrap();
    let length = harness.log.batches(0).len();
    harness.round_trip(add((id, epoch), &[1])).unwrap();
    assert_eq!(harness.log.batches(0).len(), length, "the partition was already added");
    let Some(Observation::TransactionChanged { partitions, .. }) = harness.events.last() else {
        panic!("no event")
    };
    assert_eq!(*partitions, [TopicPartition::new(OFFSETS_TOPIC, 0), TopicPartition::new("orders", 1)]);
}

#[test]
fn txn_5_the_client_gets_its_response_first_and_markers_are_retried_until_acknowledged() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.transact(producer, &[0, 1], true);
    assert_eq!(harness.calls.iter().map(|call| call.to).collect::<Vec<_>>(), [NodeId(1), NodeId(2)]);
    // One broker does not respond, and the other is not the leader.
    let silent = harness.calls.remove(0);
    harness.coordinator.handle_result(silent.id, silent.to, Err(CallError::TimedOut), harness.now);
    assert_eq!(harness.respond_to_markers(ErrorCode::NotLeaderOrFollower.code()), 1);
    assert!(harness.calls.is_empty(), "both channels back off");
    assert_eq!(harness.round_trip(add(producer, &[0])), Err(ErrorCode::ConcurrentTransactions));
    let due = harness.coordinator.next_deadline().expect("it tries again");
    harness.wait(due - harness.now);
    assert_eq!(harness.respond_to_markers(NO_ERROR), 2);
    assert_eq!(harness.states(), [Empty, Ongoing, PrepareCommit, CompleteCommit]);
    assert!(harness.round_trip(add(producer, &[0])).is_ok(), "the next transaction");
}

#[test]
fn txn_5_markers_follow_the_leader_and_end_with_the_topic() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.transact(producer, &[1], false);
    harness.respond_to_markers(ErrorCode::NotLeaderOrFollower.code());
    let topic_id = Uuid::from_u128(3);
    let partition = 1;
    let moved = PartitionChangeRecord {
        leader: Some(Some(NodeId(3))),
        ..PartitionChangeRecord::new(topic_id, partition)
    };
    harness.image.apply(90, &moved.into(), &mut MetadataDelta::default());
    harness.update_leadership();
    assert_eq!(harness.calls[0].to, NodeId(3), "the marker goes to the new leader immediately");
    harness.image.apply(91, &RemoveTopicRecord { topic_id }.into(), &mut MetadataDelta::default());
    harness.update_leadership();
    harness.replicate();
    assert_eq!(harness.states().last(), Some(&CompleteAbort), "a deleted topic needs no markers");
}

#[test]
fn txn_5_completion_is_retried_and_a_fenced_coordinator_stops() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.transact(producer, &[0], true);
    harness.log.append_errors.push_back(ErrorCode::NotEnoughReplicas);
    harness.respond_to_markers(NO_ERROR);
    assert_eq!(harness.states().last(), Some(&PrepareCommit));
    harness.wait(Duration::from_millis(50));
    harness.replicate();
    assert_eq!(harness.states().last(), Some(&CompleteCommit));
    harness.transact(producer, &[0], true);
    harness.respond_to_markers(ErrorCode::TransactionCoordinatorFenced.code());
    harness.wait(Duration::from_secs(1));
    assert!(harness.calls.is_empty(), "a newer coordinator completes it");
}

#[test]
fn txn_8_the_next_coordinator_completes_a_prepared_transaction() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.round_trip(add(producer, &[0, 1])).unwrap();
    harness.send(4, end(producer, true));
    assert!(harness.calls.is_empty(), "no marker is sent before the prepare record is committed");
    harness.fail_over();
    assert_eq!(harness.responses.last().map(code), Some(ErrorCode::NotCoordinator.code()));
    assert!(harness.calls.is_empty(), "not even now");
    harness.replicate();
    harness.update_leadership();
    harness.events.clear();
    harness.fail_over();
    let Request::WriteTxnMarkers(request) = &harness.calls[0].request else { panic!("no marker") };
    let marker = &request.markers[0];
    assert_eq!((marker.transaction_result, marker.coordinator_epoch), (true, 3));
    assert_eq!(harness.respond_to_markers(NO_ERROR), 2);
    assert_eq!(harness.states(), [PrepareCommit, CompleteCommit], "it starts from the state that it loaded");
    assert!(harness.round_trip(end(producer, true)).is_ok(), "the client retries");
}

#[test]
fn txn_8_an_overdue_transaction_is_aborted_and_its_producer_fenced() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.round_trip(add(producer, &[0])).unwrap();
    harness.wait(Duration::from_secs(60));
    harness.replicate();
    assert_eq!(harness.states().last(), Some(&Ongoing));
    harness.wait(Duration::from_secs(10));
    harness.replicate();
    assert_eq!(harness.round_trip(end(producer, true)), Err(ErrorCode::ProducerFenced));
    harness.respond_to_markers(NO_ERROR);
    assert_eq!(harness.states(), [Empty, Ongoing, PrepareAbort, CompleteAbort]);
    assert_eq!(harness.init(Some((producer.0, 1))), Ok((FIRST_ID, 2)));
}

#[test]
fn txn_8_an_unused_transactional_id_expires() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.wait(Duration::from_secs(7 * 86_400 - 1));
    harness.replicate();
    assert_eq!(harness.states(), [Empty]);
    harness.wait(Duration::from_secs(3_600));
    harness.replicate();
    assert_eq!(harness.states(), [Empty, Dead]);
    assert_eq!(harness.round_trip(add(producer, &[0])), Err(ErrorCode::InvalidProducerIdMapping));
    assert_eq!(harness.init(None), Ok((FIRST_ID + 1, 0)));
}

#[test]
fn admin_requests_see_only_committed_state() {
    let mut harness = Harness::new();
    let producer = harness.init(None).unwrap();
    harness.round_trip(add(producer, &[1, 0])).unwrap();
    harness.now += Duration::from_secs(5);
    let ids = ["t", "x", ""].map(|id| TransactionalId(text(id)));
    let request = DescribeTransactionsRequest::default().with_transactional_ids(ids.into());
    harness.call(|coordinator, context| {
        let all = coordinator.describe(&request, context).transaction_states;
        let codes = [NO_ERROR, ErrorCode::TransactionalIdNotFound.code(), ErrorCode::InvalidRequest.code()];
        assert_eq!(all.iter().map(|result| result.error_code).collect::<Vec<_>>(), codes);
        assert_eq!((&*all[0].transaction_state, all[0].producer_id.0), ("Ongoing", FIRST_ID));
        assert_eq!(all[0].topics[0].partitions, [0, 1]);
    });
    let all = ListTransactionsRequest::default;
    let mut count = |request: ListTransactionsRequest| {
        let mut count = 0;
        harness.call(|coordinator, context| {
            count = coordinator.list(&request, context).transaction_states.len()
        });
        count
    };
    assert_eq!(count(all()), 1);
    assert_eq!(count(all().with_state_filters(vec![text("Empty")])), 0);
    assert_eq!(count(all().with_producer_id_filters(vec![ProducerId(FIRST_ID)])), 1);
    assert_eq!(count(all().with_producer_id_filters(vec![ProducerId(7)])), 0);
    assert_eq!((count(all().with_duration_filter(4_999)), count(all().with_duration_filter(5_000))), (1, 0));
    assert_eq!(count(all().with_transactional_id_pattern(Some(text("[a-t]")))), 1);
    assert_eq!(count(all().with_transactional_id_pattern(Some(text("tt*t")))), 0);
    harness.call(|coordinator, context| {
        let request = all().with_state_filters(vec![text("Open"), text("Ongoing")]);
        assert_eq!(coordinator.list(&request, context).unknown_state_filters, [text("Open")]);
        let request = all().with_transactional_id_pattern(Some(text("(")));
        assert_eq!(
            coordinator.list(&request, context).error_code,
            ErrorCode::InvalidRegularExpression.code()
        );
    });
}
