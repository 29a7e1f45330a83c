use broker::share::{ShareChange, Trigger};
use broker::trace::Observation;
use broker::wire::ErrorCode;
use broker::wire::share::RecordState;
use plan::history::{ProcessingOutcome, ShareMemberEvent};
use reports::model::CauseKind;

use super::fixture::*;
use crate::fixture::{batch, log, partition, values};

fn held_by_a() -> Trace {
    let mut trace = Trace::new(&[EARLIEST]);
    trace.acquire("a", 0..5, 1);
    trace
}

#[test]
fn a_record_has_one_holder_until_its_lock_expires() {
    const CHECK: &str = "share-one-holder";
    let available = || state(0..5, RecordState::Available, 1);
    held_by_a().expire(30_000, available()).acquire("b", 0..5, 2).holds(CHECK);
    held_by_a().load(0, 0, &[]).acquire("b", 0..5, 1).holds(CHECK);
    held_by_a().acquire("b", 4..6, 1).violates(CHECK, "b acquires offset 4, expected it to stay with a");
    held_by_a()
        .accept("b", 2..3)
        .violates(CHECK, "b acknowledges offset 2, expected an error, because a holds it");
    held_by_a().expire(32_000, available()).violates(CHECK, "still locked after 32001 ms");
    held_by_a().expire(29_000, available()).violates(CHECK, "expires after 29001 ms, expected 30000 ms");
    held_by_a().begin("a", Trigger::Release, available()).acquire("b", 0..5, 2).violates(CHECK, "is stored");
}

#[test]
fn a_renewal_restarts_the_lock_and_needs_the_holder() {
    let renew = |member: &str| {
        let mut trace = held_by_a();
        trace.0.wait(20_000);
        trace.emit(ShareChange::Renewed { member: member.into(), offsets: (0, 4), lock_duration: LOCK });
        trace
    };
    renew("a").expire(30_000, state(0..5, RecordState::Available, 1)).holds("share-one-holder");
    renew("a").expire(10_000, state(0..5, RecordState::Available, 1)).violates("share-one-holder", "expires");
    renew("b").violates("share-one-holder", "because a holds it");
}

#[test]
fn a_delivery_count_rises_by_one_up_to_the_limit() {
    const CHECK: &str = "share-delivery-counts";
    let available = |count| state(0..5, RecordState::Available, count);
    Trace::new(&[]).exhaust(0..5, RecordState::Archived).holds(CHECK);
    held_by_a().load(0, 0, &[]).acquire("b", 0..5, 1).holds(CHECK);
    held_by_a().expire(30_000, available(1)).acquire("b", 0..5, 1).violates(CHECK, "count 1, expected 2");
    held_by_a().load(0, 0, &[available(1)]).acquire("b", 0..5, 1).violates(CHECK, "count 1, expected 2");
    held_by_a()
        .load(0, 0, &[available(2)])
        .acquire("b", 0..5, 3)
        .violates(CHECK, "count 3, expected at most 2");
    held_by_a()
        .expire(30_000, state(0..5, RecordState::Archived, 1))
        .violates(CHECK, "expected Available after 1 of 2");
    Trace::new(&[]).exhaust(0..5, RecordState::Available).violates(CHECK, "expected Archived after 2 of 2");
    held_by_a().begin("a", Trigger::Accept, available(1)).violates(CHECK, "expected Acknowledged");
    held_by_a().expire(30_000, available(0)).violates(CHECK, "with count 0");
    let mut released = held_by_a();
    crate::fixture::run_quorum(&mut released.expire(30_000, available(1)).0, 0..5);
    released.load(0, 0, &[]).violates(CHECK, "stored with delivery count 0, expected 1");
}

#[test]
fn only_a_successful_acknowledgement_forbids_a_delivery() {
    const CHECK: &str = "share-acknowledged-once";
    let accepting = |error| {
        let mut trace = held_by_a();
        trace.begin("a", Trigger::Accept, state(0..5, RecordState::Acknowledged, 1)).written(error);
        trace.load(0, 0, &[]).acquire("b", 3..6, 1);
        trace
    };
    accepting(Some(ErrorCode::CoordinatorNotAvailable)).holds(CHECK);
    accepting(None).violates(CHECK, "b acquires offset 3, expected no delivery");
}

#[test]
fn a_replaced_leader_may_deliver_a_record_but_not_store_its_acknowledgement() {
    const CHECK: &str = "share-acknowledged-once";
    held_by_a().load(1, 0, &[]).acquire("b", 0..5, 1).at(0).accept("a", 0..5).violates(CHECK, "fenced");
    let stale = || {
        let mut trace = Trace::new(&[EARLIEST]);
        trace.load(1, 0, &[]).complete(0..5).at(0).acquire("b", 0..5, 1);
        trace
    };
    stale().permits(CHECK, CauseKind::StaleAuthority, 5);
    stale().load(2, 0, &[]).acquire("c", 0..5, 1).violates(CHECK, "c acquires offset 0");
}

#[test]
fn the_start_offset_passes_only_complete_records() {
    const CHECK: &str = "share-start-offset";
    let accepted = state(0..5, RecordState::Acknowledged, 1);
    held_by_a().accept("a", 0..5).advance(5).load(0, 0, &[accepted]).holds(CHECK);
    held_by_a().accept("a", 0..4).advance(5).violates(CHECK, "offset 4, which is still in flight");
    held_by_a().accept("a", 0..5).advance(6).violates(CHECK, "offset 5, which was never delivered");
    held_by_a().begin("a", Trigger::Accept, accepted).advance(5).violates(CHECK, "is not stored yet");
    held_by_a().load(0, 1, &[]).violates(CHECK, "the stored start offset is 1, expected at most 0");
    held_by_a().load(0, 0, &[accepted]).violates(CHECK, "offset 0 is stored as complete");
}

#[test]
fn read_committed_acquires_nothing_that_is_aborted_or_not_committed() {
    const CHECK: &str = "share-reads-committed";
    let aborted = |level| {
        let mut trace = Trace::new(&[EARLIEST, ("share.isolation.level", level)]);
        trace.0.transaction(10, true).commit(0, 0, 10, 12);
        trace
    };
    aborted("read_committed").acquire("a", 0..10, 1).holds(CHECK);
    aborted("read_committed").acquire("a", 0..11, 1).violates(CHECK, "offset 10 of an aborted transaction");
    aborted("read_uncommitted").acquire("a", 0..13, 1).violates(CHECK, "below the high watermark 12");
    aborted("read_uncommitted").complete(0..11).permits(CHECK, CauseKind::ClientSetting, 1);
}

#[test]
fn an_accepted_record_must_have_been_processed() {
    Trace::new(&[]).complete(0..10).advance(10).holds(DELIVERS_ALL);
    Trace::new(&[]).complete(0..9).advance(9).harms(DELIVERS_ALL, "delivery stopped at offset 9");
    held_by_a()
        .accept("a", 0..5)
        .complete(5..10)
        .advance(10)
        .harms(DELIVERS_ALL, "no member processed offset 0");
}

#[test]
fn earliest_explains_no_skip() {
    Trace::new(&[EARLIEST]).reset(4).complete(4..10).advance(10).harms(DELIVERS_ALL, "offset 0");
}

#[test]
fn a_rejected_record_needs_its_dead_letter() {
    let rejected = || {
        let mut trace = Trace::new(&[DEAD_LETTERS]);
        trace.reject(0..1).complete(1..10);
        trace
    };
    const CHECK: &str = "share-dead-letters";
    for check in [CHECK, DELIVERS_ALL] {
        rejected().write_letter("dlq.jobs", "1", None).dead_letter(0, None).advance(10).holds(check);
    }
    rejected().dead_letter(0, None).advance(10).violates(CHECK, "offset 0");
    rejected().dead_letter(0, None).advance(10).harms(DELIVERS_ALL, "offset 0");
    rejected().write_letter("dlq.other", "1", None).violates(CHECK, "is in dlq.other/0");
    rejected().write_letter("dlq.jobs", "2", None).violates(CHECK, "has delivery count 2");
    rejected().write_letter("dlq.jobs", "1", Some(b"secret")).violates(CHECK, "has a key or a value");
    Trace::new(&[DEAD_LETTERS])
        .exhaust(0..1, RecordState::Archiving)
        .write_letter("dlq.jobs", "2", None)
        .violates(CHECK, "gives a REJECT");
    rejected().advance(10).harms(DELIVERS_ALL, "offset 0");
}

#[test]
fn a_leader_applies_the_settings_of_the_plan() {
    const CHECK: &str = "share-settings-applied";
    held_by_a().holds(CHECK);
    for name in ["share.delivery.count.limit", "share.record.lock.duration.ms"] {
        Trace::new(&[(name, "7")]).acquire("a", 0..5, 1).violates(CHECK, "expected 7");
    }
    for (policy, start) in
        [("earliest", 0), ("latest", 10), ("by_duration:PT1H", 0), ("by_duration:PT0S", 10)]
    {
        let trace = || Trace::new(&[("share.auto.offset.reset", policy)]);
        trace().reset(start).holds(CHECK);
        trace().reset(10 - start).violates(CHECK, policy);
    }
    let window = || {
        let mut trace = Trace::new(&[("share.partition.max.record.locks", "5")]);
        trace.0.write(0, &[1, 2], batch(10, 1, 0, 2)).commit(0, 0, 10, 11);
        trace
    };
    window().acquire("a", 0..10, 1).holds(CHECK);
    window().acquire("a", 0..11, 1).violates(CHECK, "offset 10 is acquired");
}

#[test]
fn a_delivery_ends_as_the_application_decides() {
    const CHECK: &str = "share-members-agree";
    let available = state(0..5, RecordState::Available, 1);
    let polled = |count| {
        let mut trace = Trace::new(&[EARLIEST]);
        trace.member(ShareMemberEvent::Assigned { member: "a".into(), partitions: vec![partition()] });
        trace
            .acquire("a", 0..5, 1)
            .member(ShareMemberEvent::Polled { log: log(), records: (0..).zip(values(0..count)).collect() });
        trace
    };
    polled(6).violates(CHECK, "receives offset 5");
    polled(5).process(0..5, ProcessingOutcome::Released).begin("a", Trigger::Release, available).holds(CHECK);
    polled(5)
        .process(0..5, ProcessingOutcome::Accepted)
        .begin("a", Trigger::Release, available)
        .violates(CHECK, "RELEASE");
    polled(5).begin("a", Trigger::Gap, state(0..5, RecordState::Archived, 1)).violates(CHECK, "GAP");
}

#[test]
fn a_fetch_exceeds_max_poll_records_only_within_its_last_batch() {
    let acquired = |offsets| {
        let mut trace = Trace::new(&[EARLIEST]);
        trace
            .0
            .write(0, &[1, 2], batch(10, 600, 0, 2))
            .write(0, &[1, 2], batch(610, 1, 0, 3))
            .commit(0, 0, 10, 611);
        trace.member(ShareMemberEvent::Assigned { member: "a".into(), partitions: vec![partition()] });
        trace.complete(offsets);
        trace
    };
    acquired(0..610).holds("share-members-agree");
    acquired(0..611).violates("share-members-agree", "max.poll.records=500");
}

#[test]
fn a_former_follower_reads_the_stored_state_again() {
    let resigned = || {
        let mut trace = Trace::new(&[EARLIEST]);
        trace.0.node(0, Observation::BecameFollower { log: log(), leader_epoch: 1, leader: None });
        trace
    };
    resigned().load(0, 0, &[]).acquire("a", 0..5, 1).holds("share-one-holder");
    resigned().acquire("a", 0..5, 1).violates("share-one-holder", "at a former follower");
}

#[test]
fn an_acknowledgement_succeeds_only_if_its_write_does() {
    let confirmed = |error| {
        let mut trace = held_by_a();
        trace.begin("a", Trigger::Accept, state(0..1, RecordState::Acknowledged, 1)).written(error);
        trace.member(ShareMemberEvent::Acknowledged { log: log(), offsets: vec![0] });
        trace
    };
    confirmed(None).holds("share-acknowledged-once");
    confirmed(Some(ErrorCode::NotCoordinator)).violates("share-acknowledged-once", "was not stored");
}
