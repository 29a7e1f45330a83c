//! Tiered storage in the situations that were measured with Kafka 4.4.0. All sizes are a hundredth of the measured ones.

mod topic;

use kafkasim_broker::Node;
use kafkasim_broker::ids::NodeId;
use kafkasim_broker::tiered::StoreOperation::{Delete, Read, Write};
use kafkasim_broker::wire::ErrorCode::{InvalidConfig, UnknownServerError};

use topic::Topic;

const SMALL: &str = "local.retention.bytes=10000";
const OFF: &str = "remote.storage.enable=false remote.log.delete.on.disable=true";

/// Returns a topic whose leader has offsets 0-24, and the frozen former leader, which has uploaded 0-69.
fn after_unclean_election() -> (Topic, Node) {
    let mut t = Topic::create("", "unclean.leader.election.enable=true", &[&[1, 2]]).unwrap();
    t.write(b'a', 25).wait(1).cluster.crash(NodeId(2));
    let frozen = t.wait(12).write(b'a', 50).wait(4).cluster.freeze(NodeId(1));
    t.wait(12).cluster.restart(NodeId(2));
    t.wait(8).leader = NodeId(2);
    (t, frozen)
}

#[test]
fn an_idle_topic_leaves_the_disk_and_stays_readable() {
    let mut t = Topic::new("local.retention.ms=15000", 35);
    assert_eq!((t.remote(), t.starts()), (vec![0, 10, 20], [0, 0]));
    assert_eq!(t.wait(11).starts(), [0, 30]);
    assert_eq!((t.wait(4).remote(), t.starts()), (vec![0, 10, 20, 30], [0, 35]));
    assert_eq!(t.read(0), "a0-34");
    assert_eq!([-3, -5, -6].map(|timestamp| t.offset(timestamp).unwrap()), [-1, 34, -1]);
    t.cluster.crash(NodeId(1));
    t.wait(12).cluster.restart(NodeId(1));
    assert_eq!((t.wait(8).starts(), t.read(0)), ([0, 35], "a0-34".into()));
}

#[test]
fn delete_records_moves_the_log_start_before_remote_segments_go() {
    let mut t = Topic::new(SMALL, 55);
    assert_eq!((t.remote(), t.starts()), (vec![0, 10, 20, 30, 40], [0, 40]));
    assert_eq!([t.offset(-5), t.offset(-6)], [Ok(49), Ok(50)]);
    assert_eq!((t.delete_before(25).starts(), t.read(24)), ([25, 40], "OffsetOutOfRange".into()));
    assert_eq!((t.wait(4).remote(), t.offset(0)), (vec![20, 30, 40], Ok(25)));
}

#[test]
fn a_timestamp_in_the_future_keeps_segments_on_the_disk() {
    let mut t = Topic::new("local.retention.ms=1000", 0);
    let ahead = t.cluster.now().as_unix_ms() + 50 * 60_000;
    t.write(b'a', 15).write_at(b'a', ahead).write(b'a', 29).wait(10);
    assert_eq!((t.remote(), t.starts()), (vec![0, 10, 20, 30], [0, 10]));
}

#[test]
fn the_copy_lag_in_bytes_applies_only_with_a_lag_in_time() {
    let configs = "remote.copy.lag.bytes=20000 local.retention.bytes=40000";
    let mut t = Topic::new(&format!("{configs} remote.copy.lag.ms=-1"), 55);
    assert_eq!((t.remote(), t.starts()), (vec![0, 10, 20], [0, 10]));
    assert_eq!(Topic::new(configs, 55).remote().len(), 5);
}

#[test]
fn enabling_uploads_all_closed_segments() {
    let mut t = Topic::new("remote.storage.enable=false", 55);
    assert_eq!((t.remote().len(), t.alter("remote.storage.enable=true")), (0, Ok(())));
    assert_eq!(t.wait(4).remote(), [0, 10, 20, 30, 40]);
}

#[test]
fn a_compacted_topic_cannot_be_tiered() {
    assert_eq!(Topic::create("", "cleanup.policy=compact,delete", &[&[1]]).err(), Some(InvalidConfig));
    let mut t = Topic::new("remote.storage.enable=false cleanup.policy=compact", 0);
    assert_eq!(t.alter("remote.storage.enable=true"), Err(InvalidConfig));
    assert_eq!(t.alter("remote.storage.enable=true cleanup.policy=delete"), Ok(()));
    assert_eq!(t.alter("cleanup.policy=compact"), Err(InvalidConfig));
}

#[test]
fn one_fetch_reads_as_many_remote_partitions_as_its_size_allows() {
    let mut t = Topic::create("", "local.retention.ms=1000", &[&[1][..]; 10]).unwrap();
    for partition in 0..10 {
        t.partition = partition;
        t.write(b'a', 10);
    }
    let mut served = |max_bytes| {
        t.wait(10).fetch(&[0; 10], max_bytes).iter().flatten().filter(|read| !read.is_empty()).count()
    };
    // Kafka's first poll had nine of them.
    assert_eq!([served(50 << 20), served(4_000)], [10, 1]);
}

#[test]
fn a_time_lookup_covers_remote_segments_but_the_largest_timestamp_does_not() {
    let mut t = Topic::new(SMALL, 0);
    let now = t.cluster.now().as_unix_ms();
    for offset in 0..55 {
        t.write_at(b'a', now + if offset == 17 { 100 } else { offset });
    }
    assert_eq!([t.wait(6).offset(now + 13), t.offset(now + 60), t.offset(-3)], [Ok(13), Ok(17), Ok(54)]);
}

#[test]
fn failing_reads_affect_only_remote_offsets() {
    let mut t = Topic::create("", SMALL, &[&[1], &[1]]).unwrap();
    t.write(b'a', 35).partition = 1;
    t.wait(6).fail(&[Read]).write(b'b', 2);
    assert_eq!(t.fetch(&[0, 0], i32::MAX), [Err(UnknownServerError), Ok("bb".into())]);
    assert_eq!(t.offset(0), Err(UnknownServerError));
}

#[test]
fn a_read_that_exceeds_the_wait_returns_neither_records_nor_an_error() {
    for (wait, delay, expected) in [(500, 300, "a0-29"), (500, 700, ""), (2_000, 700, "a0-29")] {
        let mut t = Topic::create(&format!("remote.fetch.max.wait.ms={wait}"), SMALL, &[&[1]]).unwrap();
        t.write(b'a', 30).wait(6).delay(delay);
        assert_eq!([t.read(0), t.wait(1).read(0)], [expected; 2]);
    }
}

#[test]
fn retention_waits_for_failing_uploads() {
    let mut t = Topic::new("retention.ms=10000", 0);
    assert_eq!(t.fail(&[Write]).write(b'a', 35).wait(30).starts(), [0, 0]);
    assert_eq!((t.fail(&[Delete]).wait(10).remote(), t.starts()), (vec![0, 10, 20, 30], [35, 35]));
    assert_eq!(t.fail(&[]).wait(4).remote(), [0; 0]);
}

#[test]
fn size_retention_counts_both_tiers_once() {
    let mut t = Topic::new("retention.bytes=30000 local.retention.bytes=20000", 55);
    assert_eq!((t.remote(), t.starts()), (vec![20, 30, 40], [20, 30]));
}

#[test]
fn a_new_replica_waits_for_the_store() {
    let mut t = Topic::new(SMALL, 55);
    assert_eq!(t.fail(&[Read, Write, Delete]).reassign(&[1, 2]).wait(20).isr_size(), 1);
    assert_eq!(t.fail(&[]).wait(2).isr_size(), 2);
}

#[test]
fn a_topic_that_is_deleted_during_an_outage_leaves_its_objects() {
    assert_eq!(Topic::new(SMALL, 35).delete().wait(2).remote(), [0; 0]);
    assert_eq!(
        Topic::new(SMALL, 35).fail(&[Delete]).delete().wait(2).fail(&[]).wait(30).remote(),
        [0, 10, 20]
    );
}

#[test]
fn disabled_copies_keep_remote_segments_until_they_expire() {
    let mut t = Topic::new(SMALL, 55);
    assert_eq!(t.alter("remote.log.copy.disable=true"), Err(InvalidConfig));
    t.alter("remote.log.copy.disable=true local.retention.bytes=-2").unwrap();
    assert_eq!((t.wait(1).write(b'b', 20).wait(6).remote().len(), t.read(0)), (5, "a0-54 b55-74".into()));
    t.alter("retention.bytes=65000").unwrap();
    assert_eq!(t.wait(4).remote(), [10, 20, 30, 40]);
    t.alter(&format!("remote.log.copy.disable=false {SMALL}")).unwrap();
    assert_eq!((t.wait(6).starts(), t.read(10)), ([10, 60], "a10-54 b55-74".into()));
}

#[test]
fn turning_it_off_deletes_the_remote_segments() {
    let mut t = Topic::new(SMALL, 55);
    assert_eq!([t.alter("remote.storage.enable=false"), t.alter(OFF)], [Err(InvalidConfig), Ok(())]);
    assert_eq!((t.wait(2).remote(), t.starts()), (vec![], [40, 40]));
}

#[test]
fn turning_it_off_and_on_loses_records() {
    for restarts in [false, true] {
        let mut t = Topic::new("", 55);
        t.alter(OFF).unwrap();
        t.wait(2).write(b'a', 20);
        if restarts {
            t.cluster.shut_down(NodeId(1));
            t.wait(10).cluster.restart(NodeId(1));
        }
        t.wait(5).alter("remote.storage.enable=true").unwrap();
        t.wait(4).alter(SMALL).unwrap();
        assert_eq!((t.wait(6).remote(), t.starts()), (vec![50, 60], [0, 60]));
        assert_eq!([0, 49, 50].map(|from| t.read(from)), ["OffsetOutOfRange", "OffsetOutOfRange", "a50-74"]);
    }
}

#[test]
fn a_new_replica_copies_only_the_local_log_or_what_is_not_uploaded() {
    for (is_enabled, start) in [(false, 70), (true, 100)] {
        let broker = format!("follower.fetch.last.tiered.offset.enable={is_enabled}");
        let mut t = Topic::create(&broker, "local.retention.bytes=30000", &[&[1]]).unwrap();
        assert_eq!(t.write(b'a', 105).wait(6).reassign(&[1, 2]).wait(3).isr_size(), 2);
        assert_eq!((t.elect(&[2, 1]).starts(), t.read(0)), ([0, start], "a0-104".into()));
    }
}

#[test]
fn a_leader_change_interrupts_an_upload() {
    let mut t = Topic::create("", SMALL, &[&[1, 2]]).unwrap();
    t.delay(10_000).write(b'a', 35).wait(4).elect(&[2, 1]).delay(0).wait(15);
    assert_eq!((t.remote(), t.read(0)), (vec![0, 10, 20], "a0-34".into()));
}

#[test]
fn an_upload_that_a_former_leader_completes_stays_in_the_store() {
    let mut t = Topic::create("", SMALL, &[&[1, 2]]).unwrap();
    let frozen = t.delay(10_000).write(b'a', 35).wait(4).cluster.freeze(NodeId(1));
    t.delay(0).wait(15).cluster.thaw(NodeId(1), frozen);
    t.leader = NodeId(2);
    assert_eq!(t.wait(10).remote(), [0, 0, 10, 20]);
    assert_eq!(t.delete_before(20).wait(8).remote(), [0, 20]);
}

#[test]
fn remote_copies_rescue_nothing_after_an_unclean_election() {
    let (mut t, _) = after_unclean_election();
    assert_eq!([t.offset(-1), t.offset(-5)], [Ok(25), Ok(24)]);
    t.write(b'b', 35).alter(SMALL).unwrap();
    assert_eq!((t.wait(6).starts(), t.read(0)), ([0, 50], "a0-24 b25-59".into()));
    assert_eq!(t.delete_before(40).wait(4).remote(), [20, 40]);
}

#[test]
fn a_remote_read_continues_into_the_discarded_records() {
    let (mut t, _) = after_unclean_election();
    t.alter("local.retention.ms=1000").unwrap();
    t.wait(6).write(b'b', 35).wait(10);
    assert_eq!([t.read(0), t.read(25)], ["a0-29 b30-59", "b25-59"]);
}

#[test]
fn a_former_leader_deletes_records_that_were_never_uploaded() {
    let (mut t, frozen) = after_unclean_election();
    t.fail(&[Write]).write(b'b', 35).cluster.thaw(NodeId(1), frozen);
    t.wait(10).alter(SMALL).unwrap();
    t.wait(4).elect(&[1, 2]).fail(&[]).write(b'b', 5).wait(6).elect(&[2, 1]);
    assert_eq!([25, 35, 45].map(|from| t.read(from)), ["OffsetOutOfRange"; 3]);
    assert_eq!(t.read(50), "b50-64");
}
