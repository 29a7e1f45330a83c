//! Share groups on whole nodes. `recorded.rs` replays sequences that were recorded on Kafka 4.4.0. The tests here cover
//! failures and the passage of time, which those and `sim/interop/run kafka` leave out.

pub mod admin;
mod group;
mod queue;
mod recorded;

use kafkasim_broker::ids::NodeId;
use kafkasim_broker::log::BatchBuilder;
use kafkasim_broker::share::ShareStateRecord;
use kafkasim_broker::testing::text;
use kafkasim_broker::wire::messages::{DeleteGroupsRequest, GroupId};
use kafkasim_broker::wire::share::*;

use crate::conformance::samples::{alter_config, create_partitions, delete_topics, update_features};
use crate::harness::net;
use queue::{Configs, FIRST, Queue, SECOND, call, error_name};

const EARLIEST: (&str, &str) = ("share.auto.offset.reset", "earliest");
const DEAD_LETTERS: (&str, &str) = ("errors.deadletterqueue.topic.name", "dlq.t");
const ACCEPTS: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");

/// Returns a queue with the offsets 0-5, which A holds. `replicas` are those of the topic and of the state topic.
fn held(broker: Configs<'_>, group: Configs<'_>, replicas: [&[i32]; 2]) -> Queue {
    let mut queue = Queue::new(broker, &[group, &[EARLIEST]].concat(), replicas);
    queue.write(6, BatchBuilder::new());
    assert_eq!(queue.fetch("A"), "0-5 x1");
    queue
}

#[test]
fn a_crash_of_the_leader_forgets_sessions_and_locks_but_not_stored_counts() {
    for (replicas, next_leader, epoch) in [(&[1, 2][..], 2, 1), (&[1], 1, 2)] {
        let mut queue = held(&[], &[], [replicas, &[0]]);
        assert_eq!(queue.acknowledge("A", "ACCEPT 0, RELEASE 1, REJECT 2, ACCEPT 4"), "NONE");
        assert_eq!(
            [queue.fetch("A"), queue.acknowledge("A", "RELEASE 1"), queue.fetch("A")],
            ["1 x2", "NONE", "1 x3"]
        );
        queue.cluster.crash(NodeId(1));
        queue.cluster.run_for(SECOND * 15);
        queue.cluster.restart(NodeId(1));
        queue.cluster.run_for(SECOND * 5);
        queue.disconnect("A");
        queue.leader = NodeId(next_leader);
        assert_eq!(queue.acknowledge_in("A", Some(5), "ACCEPT 3"), "top-level SHARE_SESSION_NOT_FOUND");
        assert_eq!(queue.fetch("A"), "1 x3, 3 x1, 5 x1");
        let last = queue.stored().pop();
        assert!(
            matches!(&last, Some(ShareStateRecord::Update { value: Some(update), .. }) if update.leader_epoch == epoch),
            "{last:?}"
        );
    }
}

#[test]
fn an_acknowledgement_waits_for_the_next_share_coordinator() {
    let mut queue = held(&[], &[], [&[0], &[1, 2]]);
    queue.cluster.crash(NodeId(1));
    let before = queue.cluster.now();
    assert_eq!(queue.acknowledge("A", "ACCEPT 0-2"), "NONE");
    assert_eq!((queue.cluster.now() - before).as_secs(), 14);
    queue.disconnect("A");
    assert_eq!(queue.fetch("B"), "3-5 x2");
}

#[test]
fn an_acknowledgement_that_cannot_be_stored_is_undone() {
    let mut queue = held(&[], &[("share.record.lock.duration.ms", "60000")], [&[0], &[1]]);
    queue.cluster.crash(NodeId(1));
    assert_eq!(queue.acknowledge("A", "ACCEPT 0-2"), "COORDINATOR_NOT_AVAILABLE");
    assert_eq!([queue.fetch("B"), queue.acknowledge("B", "ACCEPT 0")], ["", "INVALID_RECORD_STATE"]);
    queue.cluster.run_for(SECOND * 30);
    assert_eq!(queue.fetch("B"), "0-5 x2");
}

#[test]
fn a_renewal_starts_the_lock_again_unless_the_group_forbids_it() {
    let mut queue = held(&[], &[], [&[0], &[0]]);
    queue.cluster.run_for(SECOND * 20);
    assert_eq!(queue.acknowledge("A", "RENEW 1"), "NONE");
    queue.cluster.run_for(SECOND * 20);
    assert_eq!(queue.fetch("B"), "0 x2, 2-5 x2");
    queue.configure(&[("share.renew.acknowledge.enable", "false")]);
    assert_eq!(
        [queue.acknowledge("A", "RENEW 1"), queue.acknowledge("A", "ACCEPT 1")],
        ["INVALID_RECORD_STATE", "NONE"]
    );
}

#[test]
fn records_at_offsets_that_an_unclean_election_reuses_are_never_delivered() {
    let mut queue = held(&[], &[], [&[1, 2], &[0]]);
    queue.cluster.call(FIRST, alter_config("t", "unclean.leader.election.enable", "true"));
    queue.cluster.crash(NodeId(2));
    queue.cluster.run_for(SECOND * 15);
    queue.write(4, BatchBuilder::new());
    assert_eq!([queue.fetch("A"), queue.acknowledge("A", "ACCEPT 0-9")], ["6-9 x1", "NONE"]);
    queue.cluster.crash(NodeId(1));
    queue.cluster.restart(NodeId(2));
    queue.cluster.run_for(SECOND * 320);
    queue.leader = NodeId(2);
    assert_eq!([queue.fetch("B"), queue.offsets()], ["", "start 0, no lag"]);
    assert_eq!(queue.write(6, BatchBuilder::new()), 6);
    assert_eq!(queue.fetch("B"), "10-11 x1");
}

#[test]
fn a_dead_letter_is_dropped_unless_its_topic_takes_it() {
    let cases: [(Configs<'_>, Option<Configs<'_>>, usize); 5] = [
        (&[], Some(&[ACCEPTS]), 1),
        (&[], Some(&[]), 0),
        (&[], Some(&[ACCEPTS, ("max.message.bytes", "100")]), 0),
        (&[("errors.deadletterqueue.topic.name.prefix", "dead.")], Some(&[ACCEPTS]), 0),
        (
            &[
                ("errors.deadletterqueue.auto.create.topics.enable", "true"),
                ("default.replication.factor", "3"),
            ],
            None,
            1,
        ),
    ];
    for (broker, topic, letters) in cases {
        let mut queue = held(broker, &[DEAD_LETTERS], [&[0], &[0]]);
        if let Some(configs) = topic {
            queue.create("dlq.t", &[0], configs);
        }
        assert_eq!(queue.acknowledge("A", "REJECT 0, ACCEPT 1-5"), "NONE");
        queue.cluster.run_for(SECOND * 5);
        assert_eq!(
            (queue.dead_letters().len(), queue.offsets()),
            (letters, "start 0, lag 0".into()),
            "{broker:?} {topic:?}"
        );
    }
}

#[test]
fn the_last_delivery_gets_its_dead_letter_with_its_reason_even_if_the_only_member_dies() {
    let mut queue = held(&[], &[DEAD_LETTERS, ("share.delivery.count.limit", "2")], [&[0], &[0]]);
    queue.create("dlq.t", &[0], &[ACCEPTS]);
    assert_eq!([queue.acknowledge("A", "RELEASE 0-1, ACCEPT 2-5"), queue.fetch("A")], ["NONE", "0-1 x2"]);
    assert_eq!(queue.acknowledge("A", "REJECT 0"), "NONE");
    queue.disconnect("A");
    queue.cluster.run_for(SECOND);
    let letters = [
        "(offset 0, count 2, key null, value null, rejected)",
        "(offset 1, count 2, key null, value null, limit reached)",
    ];
    assert_eq!(queue.dead_letters(), letters);
    assert!(queue.offsets().ends_with("lag 0"));
}

#[test]
fn a_fetch_takes_one_batch_beyond_its_byte_limit_and_counts_unread_bytes_as_available() {
    let mut queue = Queue::new(&[], &[EARLIEST], [&[0], &[0]]);
    for _ in 0..3 {
        queue.write(2, BatchBuilder::new());
    }
    let group_id = Some("g".into());
    let member_id = Some("A".into());
    let topics = vec![(queue.topic, vec![(0, Vec::new())])];
    let request = ShareFetchRequest {
        group_id,
        member_id,
        topics,
        max_wait_ms: 9_000,
        max_records: 9,
        ..Default::default()
    };
    let before = queue.cluster.now();
    let fetched =
        call!(queue, FIRST, ShareFetch, ShareFetchRequest { min_bytes: 150, max_bytes: 10, ..request });
    assert_eq!(queue::ranges(&fetched.responses[0].1[0].acquired_records), "0-1 x1");
    assert!(queue.cluster.now() - before < SECOND);
}

#[test]
fn an_id_that_no_record_can_hold_is_refused() {
    let mut queue = Queue::new(&[], &[], [&[0], &[0]]);
    assert_eq!(error_name(queue.heartbeat(&"m".repeat(40_000), 0).error_code), "INVALID_REQUEST");
}

#[test]
fn a_new_leader_writes_the_dead_letters_that_the_old_one_had_begun() {
    let mut queue = held(&[], &[DEAD_LETTERS], [&[1, 0], &[0]]);
    queue.create("dlq.t", &[2], &[ACCEPTS]);
    queue.cluster.crash(NodeId(2));
    assert_eq!(queue.acknowledge("A", "REJECT 0, ACCEPT 1-5"), "NONE");
    queue.cluster.crash(NodeId(1));
    queue.cluster.run_for(SECOND * 15);
    assert_eq!(queue.offsets(), "start 0, lag 1");
    queue.cluster.restart(NodeId(2));
    queue.cluster.run_for(SECOND * 5);
    queue.leader = FIRST;
    assert_eq!([queue.fetch("B"), queue.offsets()], ["", "start 0, lag 0"]);
    assert_eq!(
        queue.cluster.call(NodeId(2), net::list_end_offset("dlq.t")).and_then(net::listed_offset),
        Some(1)
    );
}

#[test]
fn the_state_topic_is_pruned_to_the_last_snapshot_and_loads_again() {
    let mut queue =
        held(&[("share.coordinator.snapshot.update.records.per.snapshot", "2")], &[], [&[0], &[0]]);
    for step in ["ACCEPT 0", "RELEASE 1", "ACCEPT 3", "ACCEPT 4-5", "RELEASE 2"] {
        assert_eq!(queue.acknowledge("A", step), "NONE");
    }
    let kinds = |queue: &mut Queue| -> String {
        queue
            .stored()
            .iter()
            .map(|record| if matches!(record, ShareStateRecord::Snapshot { .. }) { 'S' } else { 'u' })
            .collect()
    };
    assert_eq!(kinds(&mut queue), "SuuSuu");
    queue.cluster.run_for(SECOND * 300);
    assert_eq!(kinds(&mut queue), "Suu");
    queue.cluster.run_for(SECOND * 1_000);
    assert_eq!(kinds(&mut queue), "S");
    queue.cluster.crash(FIRST);
    queue.cluster.restart(FIRST);
    queue.cluster.run_for(SECOND * 20);
    assert_eq!(queue.fetch("B"), "1-2 x2");
}

#[test]
fn partitions_are_assigned_once_initialized_and_an_added_one_begins_at_zero() {
    let mut queue = Queue::new(&[], &[], [&[0], &[0]]);
    let mut epoch = 2;
    let mut assigned = |queue: &mut Queue| {
        queue.cluster.run_for(SECOND * 2);
        let response = queue.heartbeat("A", epoch);
        epoch = response.member_epoch;
        response.assignment.unwrap().partitions.len()
    };
    assert_eq!(assigned(&mut queue), 1);
    queue.cluster.call(FIRST, create_partitions("t", 2));
    assert_eq!([assigned(&mut queue), assigned(&mut queue)], [1, 2]);
    let starts = queue.stored().into_iter().filter_map(|record| match record {
        ShareStateRecord::Snapshot { partition, value, .. } => Some((partition, value?.start_offset)),
        ShareStateRecord::Update { .. } => None,
    });
    assert_eq!(starts.into_iter().collect::<Vec<_>>(), [(0, -1), (1, 0)]);
}

#[test]
fn a_silent_member_is_removed_also_by_a_new_coordinator_and_an_empty_group_stays() {
    let mut queue = Queue::new(&[("offsets.retention.minutes", "1")], &[], [&[0], &[0]]);
    let state = |queue: &mut Queue, after: u32| {
        queue.cluster.run_for(SECOND * after);
        let request = admin::describe("g");
        call!(queue, FIRST, ShareGroupDescribe, request).groups[0].group_state.to_string()
    };
    queue.cluster.crash(FIRST);
    queue.cluster.restart(FIRST);
    assert_eq!(
        [state(&mut queue, 40), state(&mut queue, 25), state(&mut queue, 700)],
        ["Stable", "Empty", "Empty"]
    );
}

#[test]
fn altering_the_offsets_fences_the_leader() {
    let mut queue = held(&[], &[], [&[0], &[0]]);
    let alter = admin::alter_offset("g", "t", 0, 4);
    assert_eq!(
        error_name(call!(queue, FIRST, AlterShareGroupOffsets, alter.clone()).error_code),
        "NON_EMPTY_GROUP"
    );
    queue.heartbeat("A", -1);
    assert_eq!(call!(queue, FIRST, AlterShareGroupOffsets, alter).error_code, 0);
    assert_eq!(
        [queue.offsets(), queue.acknowledge("A", "ACCEPT 0-5")],
        ["start 4, lag 2", "NOT_LEADER_OR_FOLLOWER"]
    );
    assert_eq!(queue.fetch("A"), "4-5 x1");
}

/// Source: `GroupMetadataManager.buildInitializeShareGroupStateRequest` of Kafka 4.4.0.
#[test]
fn altering_only_a_missing_partition_makes_the_others_start_at_zero() {
    let mut queue = Queue::new(&[], &[], [&[0], &[0]]);
    queue.heartbeat("A", -1);
    let delete = admin::delete_offsets("g", "t");
    assert_eq!(call!(queue, FIRST, DeleteShareGroupOffsets, delete).error_code, 0);
    queue.write(3, BatchBuilder::new());
    let alter = admin::alter_offset("g", "t", 7, 1);
    assert_eq!(call!(queue, FIRST, AlterShareGroupOffsets, alter).error_code, 0);
    queue.heartbeat("B", 0);
    queue.cluster.run_for(SECOND);
    assert_eq!(queue.fetch("B"), "0-2 x1", "although share.auto.offset.reset is latest");
}

#[test]
fn deleting_the_group_or_the_topic_writes_a_tombstone() {
    for request in [
        DeleteGroupsRequest::default().with_groups_names(vec![GroupId(text("g"))]).into(),
        delete_topics("t", 6),
    ] {
        let mut queue = Queue::new(&[], &[], [&[0], &[0]]);
        queue.heartbeat("A", -1);
        queue.cluster.call(FIRST, request);
        queue.cluster.run_for(SECOND);
        assert!(matches!(queue.stored()[..], [_, ShareStateRecord::Snapshot { value: None, .. }]));
    }
}

#[test]
fn a_reset_by_duration_fails_until_a_record_is_young_enough() {
    let mut queue = Queue::new(&[], &[("share.auto.offset.reset", "by_duration:PT1M")], [&[0], &[0]]);
    queue.write(3, BatchBuilder::new());
    queue.cluster.run_for(SECOND * 70);
    assert_eq!(queue.fetch("A"), "OFFSET_NOT_AVAILABLE");
    queue.write(2, BatchBuilder::new());
    assert_eq!(queue.fetch("A"), "3-4 x1");
    assert_eq!(queue.configure(&[("share.auto.offset.reset", "by_duration:1h")]), "INVALID_CONFIG");
}

#[test]
fn lower_feature_levels_turn_off_dead_letters_and_then_share_groups() {
    let mut queue = held(&[], &[DEAD_LETTERS], [&[0], &[0]]);
    queue.create("dlq.t", &[0], &[ACCEPTS]);
    let downgrade = |queue: &mut Queue, level| {
        let kafkasim_broker::wire::Request::UpdateFeatures(mut request) =
            update_features("share.version", level, 2)
        else {
            unreachable!()
        };
        request.feature_updates[0].upgrade_type = 2;
        assert_eq!(call!(queue, FIRST, UpdateFeatures, *request).error_code, 0);
        queue.cluster.run_for(SECOND);
    };
    downgrade(&mut queue, 1);
    assert_eq!((queue.acknowledge("A", "REJECT 0"), queue.dead_letters().len()), ("NONE".into(), 0));
    downgrade(&mut queue, 0);
    assert_eq!(queue.acknowledge("A", "ACCEPT 1"), "top-level UNSUPPORTED_VERSION");
    assert_eq!(error_name(queue.heartbeat("A", 0).error_code), "UNSUPPORTED_VERSION");
}
