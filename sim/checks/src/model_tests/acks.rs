//! Tests of acknowledged offsets.

use plan::history::Acks;
use state::NotIdempotent;

use crate::fixture::*;

/// Returns a trace in which successive leaders acknowledge one record at offsets 0 and 1, without a retry.
fn acknowledged_twice(is_overwritten: bool) -> TraceBuilder {
    let mut trace = TraceBuilder::started(config().with_producer(|producer| {
        producer.acks = Acks::Leader;
        producer.not_idempotent = Some(NotIdempotent::Disabled);
    }));
    let followers: &[u32] = if is_overwritten { &[] } else { &[1] };
    trace.write(0, followers, batch(0, 1, 0, 1)).ack_as(Acks::Leader, 0, values(1..2));
    trace.elect(Some(1), 1, &[1, 2]).lead(1, 1, i64::from(!is_overwritten));
    if is_overwritten {
        trace.write(1, &[], batch(0, 1, 1, 2));
    }
    trace.write(1, &[], batch(1, 1, 1, 3)).ack_as(Acks::Leader, 1, values(1..2));
    trace
}

#[test]
fn a_duplicate_in_a_deleted_topic_is_found_unless_the_first_copy_was_overwritten() {
    for (is_overwritten, expected) in [(false, Outcome::UnknownHarm), (true, Outcome::Held)] {
        let mut trace = acknowledged_twice(is_overwritten);
        trace.fire_admin_fault(DELETE_TOPIC).delete_topic();
        assert_eq!(trace.outcome("no-duplicates"), expected, "{is_overwritten}");
    }
}

#[test]
fn a_log_without_comparable_hashes_keeps_every_record_that_was_not_overwritten() {
    for (is_overwritten, expected) in [(false, vec![0, 1]), (true, vec![1])] {
        let mut trace = acknowledged_twice(is_overwritten);
        trace.commit(1, 1, 0, 2);
        let model = trace.model();
        let mut log = model.log(model.log_of(&partition()).unwrap()).clone();
        log.committed.unanchor();
        let offsets: Vec<_> = log.acked_records().map(|(offset, _)| offset).collect();
        assert_eq!(offsets, expected, "{is_overwritten}");
    }
}
