//! Sequences of requests, with what Apache Kafka 4.4.0 responded and what it stored in `__share_group_state`. Each ran
//! twice on 2026-12-26, with the same responses.
//!
//! Each member sends ShareFetch v2 and ShareAcknowledge v2 on its own connection. `3-5 x2` is an acquired range with
//! delivery count 2, and `sent` lists the record batches in the response.

use kafkasim_broker::ids::NodeId;
use kafkasim_broker::time::Duration;

use super::group::ShareGroup;
use super::{DEAD_LETTERS, EARLIEST};

/// In the default mode MaxRecords is rounded up to the end of a producer batch, on redelivery too. In record-limit
/// mode it is exact. Either way the whole producer batch is sent.
#[test]
fn batch_optimised_and_record_limit_members_share_a_partition() {
    let mut group = ShareGroup::new(&[EARLIEST], &[0]);
    assert_eq!(group.write(100), 0..=99);
    assert_eq!(group.write(100), 100..=199);
    assert_eq!(group.write(100), 200..=299);
    assert_eq!(group.fetch_up_to("A", 10), "0-99 x1; sent: 0-99");
    assert_eq!(group.fetch_with_record_limit("B", 10), "100-109 x1; sent: 100-199");
    assert_eq!(group.fetch_with_record_limit("B", 10), "110-119 x1; sent: 100-199");
    assert_eq!(group.fetch_up_to("C", 10), "120-199 x1; sent: 100-199");
    assert_eq!(group.acknowledge("A", "ACCEPT 0-99"), "NONE");
    assert_eq!(group.fetch_up_to("A", 10), "200-299 x1; sent: 200-299");
    assert_eq!(group.acknowledge("A", "RELEASE 200-209, ACCEPT 210-299"), "NONE");
    assert_eq!(group.fetch_with_record_limit("B", 4), "200-203 x2; sent: 200-299");
    assert_eq!(group.fetch_up_to("C", 2), "204-209 x2; sent: 200-299");
    assert_eq!(group.offsets(), "start 100, lag 110");
    group.assert_stored(&[
        "snapshot state-epoch=2 leader-epoch=0 start=-1 complete=-1 []",
        "update leader-epoch=0 start=0 complete=100 [0-99 ACKNOWLEDGED x1]",
        "update leader-epoch=0 start=100 complete=90 [200-209 AVAILABLE x1, 210-299 ACKNOWLEDGED x1]",
    ]);
}

/// The acknowledgement is answered once ARCHIVING is stored. The broker then writes the dead letter and stores
/// ARCHIVED. Key and value are copied only on request; the original headers and timestamp never are.
///
/// Each dead letter has the time of its own writing and exactly six headers, all text: `__dlq.errors.topic`,
/// `.partition`, `.offset`, `.group`, `.delivery.count` and `.message`. In one of the two runs on Kafka, "1
/// ARCHIVING" was stored before "0 ARCHIVED", with start offset 0: the dead-letter write runs beside later
/// requests.
#[test]
fn rejected_and_exhausted_records_go_to_the_dead_letter_topic_in_two_steps() {
    let mut group = ShareGroup::new(&[EARLIEST, DEAD_LETTERS, ("share.delivery.count.limit", "2")], &[0]);
    group.create_dead_letter_topic();
    assert_eq!(group.write(4), 0..=3);
    assert_eq!(group.fetch("A"), "0-3 x1; sent: 0-3");
    assert_eq!(group.acknowledge("A", "REJECT 0, RELEASE 1, ACCEPT 2"), "NONE");
    assert_eq!(group.fetch("A"), "1 x2; sent: 0-3");
    assert_eq!(group.acknowledge("A", "RELEASE 1"), "NONE");
    group.wait(Duration::from_millis(1_500));
    assert_eq!(
        group.dead_letters(),
        [
            "(offset 0, count 1, key null, value null, rejected)",
            "(offset 1, count 2, key null, value null, limit reached)"
        ]
    );
    assert_eq!(group.offsets(), "start 1, lag 1");
    assert_eq!(group.configure(&[("errors.deadletterqueue.copy.record.enable", "true")]), "NONE");
    assert_eq!(group.acknowledge("A", "REJECT 3"), "NONE");
    group.wait(Duration::from_millis(1_500));
    assert_eq!(
        group.dead_letters(),
        [
            "(offset 0, count 1, key null, value null, rejected)",
            "(offset 1, count 2, key null, value null, limit reached)",
            "(offset 3, count 1, key k3, value v3, rejected)"
        ]
    );
    assert_eq!(group.offsets(), "start 3, lag 0");
    group.assert_stored(&[
        "snapshot state-epoch=2 leader-epoch=0 start=-1 complete=-1 []",
        "update leader-epoch=0 start=0 complete=1 [0 ARCHIVING x1, 1 AVAILABLE x1, 2 ACKNOWLEDGED x1]",
        "update leader-epoch=0 start=0 complete=2 [0 ARCHIVED x1]",
        "update leader-epoch=0 start=1 complete=1 [1 ARCHIVING x2]",
        "update leader-epoch=0 start=1 complete=2 [1 ARCHIVED x2]",
        "update leader-epoch=0 start=3 complete=0 [3 ARCHIVING x1]",
        "update leader-epoch=0 start=3 complete=1 [3 ARCHIVED x1]",
    ]);
}

/// While the record is in flight, only its holder can acknowledge it. Once the start offset has passed it, any
/// acknowledgement of any type is answered NONE and changes nothing. A lock is identified by the member alone: a
/// member that has acquired the record again can settle it.
#[test]
fn a_late_acknowledgement_fails_until_another_member_has_finished_the_record() {
    let mut group = ShareGroup::new(&[EARLIEST, ("share.record.lock.duration.ms", "3000")], &[0]);
    assert_eq!(group.write(5), 0..=4);
    assert_eq!(group.fetch("A"), "0-4 x1; sent: 0-4");
    assert_eq!(group.fetch("B"), "nothing");
    group.wait(Duration::from_secs(3));
    assert_eq!(group.acknowledge("A", "ACCEPT 0-4"), "INVALID_RECORD_STATE");
    assert_eq!(group.fetch("B"), "0-4 x2; sent: 0-4");
    assert_eq!(group.acknowledge("A", "ACCEPT 0-4"), "INVALID_RECORD_STATE");
    assert_eq!(group.acknowledge("A", "RENEW 0-4"), "INVALID_RECORD_STATE");
    assert_eq!(group.acknowledge("B", "ACCEPT 0-4"), "NONE");
    assert_eq!(group.acknowledge("A", "ACCEPT 0-4"), "NONE");
    assert_eq!(group.acknowledge("A", "RENEW 0-4"), "NONE");
    assert_eq!(group.acknowledge("A", "RELEASE 0-4"), "NONE");
    assert_eq!(group.acknowledge("A", "REJECT 0-4"), "NONE");
    assert_eq!(group.fetch("B"), "nothing");
    assert_eq!(group.offsets(), "start 0, lag 0");
    assert_eq!(group.write(2), 5..=6);
    assert_eq!(group.fetch("A"), "5-6 x1; sent: 5-6");
    group.wait(Duration::from_millis(3_500));
    assert_eq!(group.fetch("A"), "5-6 x2; sent: 5-6");
    assert_eq!(group.acknowledge("A", "ACCEPT 5-6"), "NONE");
    assert_eq!(group.acknowledge("A", "ACCEPT 7"), "INVALID_RECORD_STATE");
    assert_eq!(group.offsets(), "start 5, lag 0");
    group.assert_stored(&[
        "snapshot state-epoch=2 leader-epoch=0 start=-1 complete=-1 []",
        "update leader-epoch=0 start=0 complete=0 [0-4 AVAILABLE x1]",
        "update leader-epoch=0 start=0 complete=5 [0-4 ACKNOWLEDGED x2]",
        "update leader-epoch=0 start=5 complete=0 [5-6 AVAILABLE x1]",
        "update leader-epoch=0 start=5 complete=2 [5-6 ACKNOWLEDGED x2]",
    ]);
}

/// In two of the acknowledgements one of two ranges is valid, and neither is applied.
#[test]
fn one_bad_range_fails_the_whole_partition() {
    let mut group = ShareGroup::new(&[EARLIEST, ("share.record.lock.duration.ms", "4000")], &[0]);
    assert_eq!(group.write(3), 0..=2);
    assert_eq!(group.fetch("A"), "0-2 x1; sent: 0-2");
    group.wait(Duration::from_millis(2_500));
    assert_eq!(group.write(3), 3..=5);
    assert_eq!(group.fetch("A"), "3-5 x1; sent: 3-5");
    group.wait(Duration::from_secs(2));
    assert_eq!(group.acknowledge("A", "ACCEPT 0-2, ACCEPT 3-5"), "INVALID_RECORD_STATE");
    assert_eq!(group.acknowledge("A", "ACCEPT 3-4"), "NONE");
    assert_eq!(group.acknowledge("A", "ACCEPT 4-5"), "INVALID_RECORD_STATE");
    assert_eq!(group.acknowledge_in_epoch("B", 0, "ACCEPT 5"), "top-level INVALID_SHARE_SESSION_EPOCH");
    assert_eq!(group.fetch("B"), "0-2 x2; sent: 0-2");
    assert_eq!(group.acknowledge("B", "ACCEPT 0-2, ACCEPT 5"), "INVALID_RECORD_STATE");
    group.wait(Duration::from_millis(2_500));
    assert_eq!(group.fetch("B"), "5 x2; sent: 3-5");
    assert_eq!(group.acknowledge("B", "ACCEPT 0-2, ACCEPT 5"), "NONE");
    assert_eq!(group.offsets(), "start 0, lag 0");
}

/// The start offset that the leader chooses is not stored. When the last session of the group leaves the broker,
/// the leader forgets it and later chooses the new log end: offsets 2-4 are never delivered. After the first
/// acknowledgement the position is durable.
#[test]
fn latest_is_resolved_again_until_the_first_state_write() {
    let mut group = ShareGroup::new(&[("share.auto.offset.reset", "latest")], &[0]);
    assert_eq!(group.write(2), 0..=1);
    assert_eq!(group.fetch("A"), "nothing");
    assert_eq!(group.offsets(), "start -1, no lag");
    assert_eq!(group.close_session("A", ""), "NONE");
    group.disconnect("A");
    assert_eq!(group.write(3), 2..=4);
    assert_eq!(group.fetch("A"), "nothing");
    assert_eq!(group.write(1), 5..=5);
    assert_eq!(group.fetch("A"), "5 x1; sent: 5");
    assert_eq!(group.offsets(), "start -1, no lag");
    assert_eq!(group.acknowledge("A", "ACCEPT 5"), "NONE");
    assert_eq!(group.offsets(), "start 5, lag 0");
    assert_eq!(group.close_session("A", ""), "NONE");
    group.disconnect("A");
    assert_eq!(group.write(2), 6..=7);
    assert_eq!(group.fetch("A"), "6-7 x1; sent: 6-7");
    group.assert_stored(&[
        "snapshot state-epoch=2 leader-epoch=0 start=-1 complete=-1 []",
        "update leader-epoch=0 start=5 complete=1 [5 ACKNOWLEDGED x1]",
    ]);
}

/// Offset 1 is held on its third delivery, 3 and 5 on their first. The new leader hands them out at once, with the
/// same counts again. The old leader answers an acknowledgement with UNKNOWN_TOPIC_OR_PARTITION, not
/// NOT_LEADER_OR_FOLLOWER.
///
/// Also measured, and not tested here: if the leader is killed instead, an acknowledgement in the old session fails
/// with SHARE_SESSION_NOT_FOUND, and a new session acquires the same records. The stored leader epoch is 1 if a
/// follower takes over, and 2 if the only replica restarts.
#[test]
fn a_new_leader_forgets_acquisitions_and_keeps_stored_delivery_counts() {
    let mut group = ShareGroup::new(&[EARLIEST], &[1, 2]);
    assert_eq!(group.write(6), 0..=5);
    assert_eq!(group.fetch("A"), "0-5 x1; sent: 0-5");
    assert_eq!(group.acknowledge("A", "ACCEPT 0, RELEASE 1, REJECT 2, ACCEPT 4"), "NONE");
    assert_eq!(group.fetch("A"), "1 x2; sent: 0-5");
    assert_eq!(group.acknowledge("A", "RELEASE 1"), "NONE");
    assert_eq!(group.fetch("A"), "1 x3; sent: 0-5");
    assert_eq!(group.move_leader(&[2, 1]), (NodeId(2), 1));
    assert_eq!(group.acknowledge("A", "ACCEPT 3"), "UNKNOWN_TOPIC_OR_PARTITION");
    assert_eq!(group.fetch("A"), "NOT_LEADER_OR_FOLLOWER, current leader 2, epoch 1");
    assert_eq!(group.fetch("B"), "1 x3, 3 x1, 5 x1; sent: 0-5");
    assert_eq!(group.offsets(), "start 1, lag 3");
    group.assert_stored(&["snapshot state-epoch=2 leader-epoch=0 start=-1 complete=-1 []", "update leader-epoch=0 start=0 complete=3 [0 ACKNOWLEDGED x1, 1 AVAILABLE x1, 2 ARCHIVED x1, 4 ACKNOWLEDGED x1]", "update leader-epoch=0 start=1 complete=2 [1 AVAILABLE x2]", "update leader-epoch=1 start=1 complete=2 []"]);
}

/// Leaving the group releases nothing. Closing the connection or the session does, and the attempt counts. Opening
/// a new session in place of a live one keeps the locks.
#[test]
fn locks_belong_to_the_share_session_and_not_to_group_membership() {
    let mut group = ShareGroup::new(&[EARLIEST], &[0]);
    assert_eq!(group.write(4), 0..=3);
    assert_eq!(group.fetch("A"), "0-3 x1; sent: 0-3");
    assert_eq!(group.fetch("B"), "nothing");
    assert_eq!(group.acknowledge("A", "ACCEPT 0"), "NONE");
    assert_eq!(group.leave("A"), -1);
    assert_eq!(group.fetch("B"), "nothing");
    assert_eq!(group.acknowledge("A", "ACCEPT 1"), "NONE");
    group.disconnect("A");
    group.wait(Duration::from_secs(1));
    assert_eq!(group.fetch("B"), "2-3 x2; sent: 0-3");
    assert_eq!(group.acknowledge_in_epoch("A", 3, "ACCEPT 2-3"), "top-level SHARE_SESSION_NOT_FOUND");
    assert_eq!(group.acknowledge_in_epoch("B", 9, "ACCEPT 2"), "top-level INVALID_SHARE_SESSION_EPOCH");
    assert_eq!(group.fetch_in_new_session("B"), "nothing");
    assert_eq!(group.close_session("B", "ACCEPT 2"), "NONE");
    group.wait(Duration::from_secs(1));
    assert_eq!(group.fetch("A"), "3 x3; sent: 0-3");
    group.assert_stored(&[
        "snapshot state-epoch=2 leader-epoch=0 start=-1 complete=-1 []",
        "update leader-epoch=0 start=0 complete=1 [0 ACKNOWLEDGED x1]",
        "update leader-epoch=0 start=1 complete=1 [1 ACKNOWLEDGED x1]",
        "update leader-epoch=0 start=2 complete=0 [2-3 AVAILABLE x1]",
        "update leader-epoch=0 start=2 complete=1 [2 ACKNOWLEDGED x2]",
        "update leader-epoch=0 start=3 complete=0 [3 AVAILABLE x2]",
    ]);
}

/// The limit on record locks is the distance from the start offset to the highest acquired offset, accepted records
/// included. It is checked before an acquisition and overshot to the end of a producer batch. A record inside the
/// window can still be redelivered.
#[test]
fn one_held_record_stops_the_partition() {
    let mut group = ShareGroup::new(&[EARLIEST, ("share.partition.max.record.locks", "100")], &[0]);
    assert_eq!(group.write_batches(8, 30), 0..=239);
    assert_eq!(group.fetch_up_to("A", 30), "0-29 x1; sent: 0-29");
    assert_eq!(group.acknowledge("A", "ACCEPT 1-29"), "NONE");
    assert_eq!(group.fetch_up_to("B", 30), "30-59 x1; sent: 30-59");
    assert_eq!(group.acknowledge("B", "ACCEPT 30-59"), "NONE");
    assert_eq!(group.fetch_up_to("B", 30), "60-89 x1; sent: 60-89");
    assert_eq!(group.acknowledge("B", "ACCEPT 60-89"), "NONE");
    assert_eq!(group.fetch_up_to("B", 30), "90-119 x1; sent: 90-119");
    assert_eq!(group.acknowledge("B", "ACCEPT 90-119"), "NONE");
    assert_eq!(group.fetch_up_to("B", 30), "nothing");
    assert_eq!(group.fetch_up_to("B", 30), "nothing");
    assert_eq!(group.offsets(), "start 0, lag 121");
    assert_eq!(group.acknowledge("A", "RELEASE 0"), "NONE");
    assert_eq!(group.fetch_up_to("B", 30), "0 x2; sent: 0-29");
    assert_eq!(group.acknowledge("B", "ACCEPT 0"), "NONE");
    assert_eq!(group.offsets(), "start 0, lag 120");
    assert_eq!(group.fetch("B"), "120-239 x1; sent: 120-149, 150-179, 180-209, 210-239");
    assert_eq!(group.offsets(), "start 0, lag 120");
}

/// The consumer dies (its connection closes) whenever it receives offset 7. From the fourth delivery the broker
/// halves the acquisition, and the last delivery is of one record. Only offset 7 is lost, but nine healthy records
/// were on their last attempt too.
#[test]
fn a_poison_record_is_isolated_by_smaller_acquisitions() {
    let mut group = ShareGroup::new(&[EARLIEST], &[0]);
    assert_eq!(group.write(20), 0..=19);
    assert_eq!(group.fetch_and_disconnect("A"), "0-19 x1");
    assert_eq!(group.fetch_and_disconnect("A"), "0-19 x2");
    assert_eq!(group.fetch_and_disconnect("A"), "0-19 x3");
    assert_eq!(group.fetch_and_disconnect("A"), "0-9 x4");
    assert_eq!(group.fetch_and_accept("A"), "0 x5");
    assert_eq!(group.fetch_and_accept("A"), "1 x5");
    assert_eq!(group.fetch_and_accept("A"), "2 x5");
    assert_eq!(group.fetch_and_accept("A"), "3 x5");
    assert_eq!(group.fetch_and_accept("A"), "4 x5");
    assert_eq!(group.fetch_and_accept("A"), "5 x5");
    assert_eq!(group.fetch_and_accept("A"), "6 x5");
    assert_eq!(group.fetch_and_disconnect("A"), "7 x5");
    assert_eq!(group.fetch_and_accept("A"), "8 x5");
    assert_eq!(group.fetch_and_accept("A"), "9 x5");
    assert_eq!(group.fetch_and_accept("A"), "10-14 x4");
    assert_eq!(group.fetch_and_accept("A"), "15-19 x4");
    assert_eq!(group.fetch("A"), "nothing");
    assert_eq!(group.offsets(), "start 15, lag 0");
}

/// Aborted records are sent but not acquired, and are never written to the state topic. Markers are acquired like
/// records and count as lag until a member acknowledges them as GAP. Lag is measured from the high watermark, so it
/// includes the open transaction.
#[test]
fn the_broker_archives_aborted_records_and_the_client_acknowledges_markers_as_gaps() {
    let mut group = ShareGroup::new(&[EARLIEST, ("share.isolation.level", "read_committed")], &[0]);
    assert_eq!(group.write(1), 0..=0);
    assert_eq!(group.write_in_transaction(2), 1..=2);
    assert_eq!(group.abort(), 3);
    assert_eq!(group.write_in_transaction(2), 4..=5);
    assert_eq!(group.write(1), 6..=6);
    assert_eq!(group.fetch("A"), "0 x1, 3 x1; sent: 0, 1-2, 3 (marker)");
    assert_eq!(group.acknowledge("A", "ACCEPT 0, GAP 3"), "NONE");
    assert_eq!(group.fetch("A"), "nothing");
    assert_eq!(group.offsets(), "start 0, lag 3");
    assert_eq!(group.commit(), 7);
    assert_eq!(group.fetch("A"), "4-7 x1; sent: 4-5, 6, 7 (marker)");
    assert_eq!(group.acknowledge("A", "ACCEPT 4-6"), "NONE");
    assert_eq!(group.offsets(), "start 4, lag 1");
    assert_eq!(group.acknowledge("A", "GAP 7"), "NONE");
    assert_eq!(group.offsets(), "start 7, lag 0");
    group.assert_stored(&[
        "snapshot state-epoch=2 leader-epoch=0 start=-1 complete=-1 []",
        "update leader-epoch=0 start=0 complete=4 [0 ACKNOWLEDGED x1, 3 ARCHIVED x1]",
        "update leader-epoch=0 start=4 complete=3 [4-6 ACKNOWLEDGED x1]",
        "update leader-epoch=0 start=7 complete=1 [7 ARCHIVED x1]",
    ]);
}

/// The leader notices only at the next fetch, which returns nothing and no error. The lag is stale until the next
/// state write. While records are still in flight, the next acquisition starts at the base of the producer batch,
/// so the deleted offsets 8 and 9 are delivered.
///
/// If A accepts all of 0-3 in its first acknowledgement, nothing is in flight at the deletion, and the second fetch
/// after it acquires 10-11 only.
#[test]
fn delete_records_passes_the_start_offset() {
    let mut group = ShareGroup::new(&[EARLIEST], &[0]);
    assert_eq!(group.write(4), 0..=3);
    assert_eq!(group.write(4), 4..=7);
    assert_eq!(group.write(4), 8..=11);
    assert_eq!(group.fetch_up_to("A", 4), "0-3 x1; sent: 0-3");
    assert_eq!(group.acknowledge("A", "ACCEPT 0, RELEASE 1"), "NONE");
    assert_eq!(group.offsets(), "start 0, lag 11");
    assert_eq!(group.delete_records(10), 10);
    assert_eq!(group.offsets(), "start 0, lag 11");
    assert_eq!(group.fetch("B"), "nothing");
    assert_eq!(group.fetch("B"), "8-11 x1; sent: 8-11");
    assert_eq!(group.acknowledge("A", "ACCEPT 2, RELEASE 3"), "NONE");
    assert_eq!(group.offsets(), "start 0, lag 11");
    assert_eq!(group.acknowledge("B", "ACCEPT 10-11"), "NONE");
    assert_eq!(group.fetch("B"), "nothing");
    assert_eq!(group.offsets(), "start 10, lag 0");
    group.assert_stored(&[
        "snapshot state-epoch=2 leader-epoch=0 start=-1 complete=-1 []",
        "update leader-epoch=0 start=0 complete=1 [0 ACKNOWLEDGED x1, 1 AVAILABLE x1]",
        "update leader-epoch=0 start=10 complete=2 [10-11 ACKNOWLEDGED x1]",
    ]);
}
