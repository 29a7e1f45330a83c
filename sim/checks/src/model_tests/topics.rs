//! Tests of deleted and re-created topics.

use broker::ids::TopicId;
use broker::trace::MetadataEvent;
use plan::history::HistoryEvent;

use crate::fixture::*;

const OLD: TopicId = TopicId::from_u128(8);
const NEW: TopicId = TopicId::from_u128(9);

/// Returns a trace in which two records are acknowledged and read, and the topic is then deleted.
fn deleted(is_requested: bool) -> TraceBuilder {
    let mut trace = TraceBuilder::started(config());
    trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
    trace.ack(0, values(1..3)).poll(0, values(1..3));
    if is_requested {
        trace.fire_admin_fault(DELETE_TOPIC);
    }
    trace.delete_topic();
    trace
}

/// Returns [`deleted`] after the topic was created again.
fn recreated() -> TraceBuilder {
    let mut trace = deleted(true);
    trace.commit_metadata(MetadataEvent::TopicCreated { topic: "orders".to_owned(), topic_id: NEW });
    trace
}

fn notify_clients(trace: &mut TraceBuilder) {
    for host in [PRODUCER, CONSUMER] {
        trace.client(host, HistoryEvent::TopicReplaced { topic: "orders".to_owned(), topic_id: NEW });
    }
}

#[test]
fn records_of_a_topic_deleted_on_request_are_an_explained_loss() {
    let result = deleted(true).verdict("acked-writes-durable");
    assert_eq!(result.outcome(), Outcome::Harm);
    assert_eq!((result.harms[0].records, result.harms[0].offsets), (2, (0, 1)));
    assert_eq!(result.harms[0].responsible[0].fault.as_deref(), Some("drop#1"));
}

#[test]
fn an_unrequested_topic_deletion_is_a_violation() {
    let result = deleted(false).verdict("acked-writes-durable");
    assert_eq!((result.outcome(), result.count), (Outcome::Violated, 2));
    assert!(result.violations[0].summary.contains("no request"), "{}", result.violations[0].summary);
}

#[test]
fn late_responses_about_the_old_topic_do_not_apply_to_the_new_one() {
    for is_notified in [false, true] {
        let mut trace = recreated();
        if is_notified {
            notify_clients(&mut trace);
        }
        trace.ack(0, values(7..9)).poll(0, values(7..9));
        // The second acknowledgement and read contradict the first.
        trace.ack(0, values(8..9));
        let result = trace.verdict("offsets-consistent");
        assert_eq!(result.outcome() == Outcome::Violated, is_notified, "{result:?}");
    }
}

#[test]
fn a_client_that_never_knew_the_old_topic_refers_to_the_new_one() {
    let mut trace = recreated();
    for host in [PRODUCER, CONSUMER] {
        trace.client(host, HistoryEvent::TopicFound { topic: "orders".to_owned(), topic_id: NEW });
    }
    trace.ack(0, values(7..9)).ack(0, values(8..9));
    assert_eq!(trace.outcome("offsets-consistent"), Outcome::Violated);
}

fn polled_from(topic_id: TopicId) -> HistoryEvent {
    HistoryEvent::Polled {
        topic_id: Some(topic_id),
        partition: partition(),
        records: (0..).zip(values(1..3)).collect(),
    }
}

#[test]
fn records_fetched_from_the_old_topic_may_be_delivered_late() {
    for (topic_id, wanted) in [(OLD, Outcome::Held), (NEW, Outcome::Violated)] {
        let mut trace = recreated();
        notify_clients(&mut trace);
        trace.ack(0, values(7..9));
        trace.client(CONSUMER, polled_from(topic_id));
        assert_eq!(trace.outcome("offsets-consistent"), wanted, "{topic_id}");
    }
}

#[test]
fn records_fetched_from_the_new_topic_count_even_after_stale_metadata() {
    let mut trace = recreated();
    for (host, topic_id) in [(PRODUCER, NEW), (CONSUMER, NEW), (CONSUMER, OLD)] {
        trace.client(host, HistoryEvent::TopicReplaced { topic: "orders".to_owned(), topic_id });
    }
    trace.ack(0, values(7..9));
    trace.client(CONSUMER, polled_from(NEW));
    assert_eq!(trace.outcome("offsets-consistent"), Outcome::Violated);
}

#[test]
fn a_leader_of_the_old_topic_may_continue_after_its_followers_are_deleted() {
    let moves = |mut trace: TraceBuilder| {
        trace.write(0, &[], batch(2, 1, 0, 5)).commit(0, 0, 2, 3);
        trace.outcome("high-watermark-on-quorum")
    };
    assert_eq!(moves(deleted(true)), Outcome::Held);
    let mut trace = TraceBuilder::started(config());
    trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
    assert_eq!(moves(trace), Outcome::Violated);
}

#[test]
fn offsets_restart_in_the_new_topic() {
    let mut trace = recreated();
    notify_clients(&mut trace);
    trace.ack(0, values(3..5)).poll(0, values(3..5));
    let checks = trace.finish().findings;
    for name in ["offsets-consistent", "no-duplicates", "producer-order", "reads-monotonic"] {
        let result = checks.iter().find(|check| check.check == name).expect("it exists");
        assert!(!result.is_unexplained(), "{name}: {result:?}");
    }
}
