//! The records that arrive on the target.

use super::*;

/// Kills the node after a flush at 350 records and 2,460 in all, restarts it, and writes up to 2,690.
fn crash_between_flushes(configs: &str) -> Sites {
    let mut sites = Sites::mirrored(configs, 350);
    sites.pass(60);
    let how = Write { padding: 100, ..Write::default() };
    sites.write_with(350..1_000, how);
    sites.translate("g", 900);
    sites.write_with(1_000..2_460, how);
    sites.bench.crash(NODE);
    sites.write_with(2_460..2_690, how);
    sites.start(NODE);
    sites.pass(16);
    sites
}

#[test]
fn a_crash_repeats_the_records_since_the_last_flush() {
    let mut sites = crash_between_flushes("");
    assert_eq!(sites.copy(0), [(0, 2_459), (350, 2_689)]);
    assert_eq!(sites.checkpoints(), [(900, 809), (900, 2_461)]);
}

#[test]
fn a_crash_repeats_nothing_in_exactly_once_mode() {
    let mut sites = crash_between_flushes(EXACTLY_ONCE);
    assert_eq!(sites.copy(0), [(0, 2_689)]);
    assert_eq!(sites.translate("g", 2_690), Some(sites.end(B, "A.t") - 1));
}

#[test]
fn aborted_records_are_committed_unless_the_consumer_reads_committed() {
    for (level, first) in [("read_uncommitted", 0), ("read_committed", 10)] {
        let mut sites =
            Sites::mirrored(&format!("{EXACTLY_ONCE} source.consumer.isolation.level={level}"), 0);
        sites.write_with(0..10, Write { is_aborted: true, ..Write::default() });
        sites.write(10..20);
        assert_eq!(sites.copy(0), [(first, 19)]);
    }
}

/// Returns clusters with two nodes, each of which copies one partition.
fn two_nodes(configs: &str) -> Sites {
    let mut sites = Sites::new(&format!("tasks.max=2 {configs}"), "", "");
    sites.add_partitions(2);
    sites.start(NODE);
    sites.write_with(0..10, Write { partition: 1, ..Write::default() });
    sites.start(SECOND_NODE);
    sites.pass(6);
    sites
}

#[test]
fn the_task_of_a_lost_node_waits_for_the_session_and_the_rebalance_delay() {
    let mut sites = two_nodes("");
    sites.bench.crash(SECOND_NODE);
    sites.write(20..30);
    sites.write_with(10..20, Write { partition: 1, ..Write::default() });
    assert_eq!(sites.copy(0), [(20, 29)]);
    sites.pass(303);
    assert_eq!(sites.copy(1), [(0, 9)]);
    sites.pass(8);
    assert_eq!(sites.copy(1), [(0, 19)]);
}

#[test]
fn a_frozen_node_repeats_records_unless_it_is_fenced() {
    for (configs, expected) in [("", &[(0, 19), (10, 19)][..]), (EXACTLY_ONCE, &[(0, 19)])] {
        let mut sites = two_nodes(&format!("scheduled.rebalance.max.delay.ms=0 {configs}"));
        let resume = sites.bench.freeze(SECOND_NODE);
        sites.write_with(10..20, Write { partition: 1, ..Write::default() });
        sites.pass(15);
        resume(&mut sites.bench);
        sites.pass(15);
        assert_eq!(sites.copy(1), expected);
        sites.write_with(30..31, Write { partition: 1, ..Write::default() });
        assert_eq!(sites.copy(1)[expected.len()..], [(30, 30)]);
    }
}

/// Without its coordinator the node revokes its tasks (`WorkerCoordinator.poll`), which then start at their stored offsets.
#[test]
fn a_node_waits_for_a_cluster_that_is_down() {
    for (configs, expected) in [("", vec![(0, 9), (0, 19)]), (EXACTLY_ONCE, vec![(0, 19)])] {
        let mut sites = Sites::new(configs, "", "");
        sites.write(0..10);
        sites.bench.crash(A);
        sites.start(NODE);
        sites.pass(70);
        sites.bench.boot(A);
        sites.pass(20);
        sites.bench.crash(B);
        sites.write(10..20);
        sites.pass(130);
        sites.bench.boot(B);
        sites.pass(20);
        assert_eq!((sites.copy(0), sites.failures().len()), (expected, 0), "{configs}");
    }
}

#[test]
fn records_that_are_deleted_while_the_node_is_down_are_skipped() {
    let mut sites = Sites::mirrored("", 1_000);
    sites.stop(NODE);
    sites.write(1_000..2_000);
    sites.delete_records("t", 1_500);
    sites.start(NODE);
    assert_eq!((sites.copy(0), sites.failures().len()), (vec![(0, 999), (1_500, 1_999)], 0));
}

#[test]
fn a_recreated_topic_is_read_from_the_old_position_if_that_is_in_range() {
    for (is_down, count, first) in [(false, 300, 0), (true, 300, 0), (true, 1_500, 1_000)] {
        let mut sites = Sites::mirrored("", 1_000);
        if is_down {
            sites.stop(NODE);
        }
        sites.delete();
        sites.create("");
        sites.write(5_000..5_000 + count);
        if is_down {
            sites.start(NODE)
        } else {
            sites.pass(4)
        }
        assert_eq!(sites.copy(0), [(0, 999), (5_000 + first, 4_999 + count)]);
    }
}

#[test]
fn the_consumer_creates_a_deleted_topic_again() {
    let mut sites = Sites::new("refresh.topics.interval.seconds=600", "retention.ms=-1", "");
    sites.start(NODE);
    sites.delete();
    sites.pass(1);
    assert_eq!(sites.overrides(A, "t"), map(""));
}

#[test]
fn the_copy_of_a_compacted_topic_has_no_gaps() {
    let mut sites =
        Sites::new("", "cleanup.policy=compact segment.ms=500 min.cleanable.dirty.ratio=0.01", "");
    let keyed = |keys| Write { keys, ..Write::default() };
    sites.write_with(0..50, keyed(50));
    sites.write_with(50..100, keyed(2));
    sites.write_with(100..101, Write { is_tombstone: true, ..keyed(200) });
    sites.write_with(101..102, keyed(200));
    sites.pass(5);
    sites.start(NODE);
    assert_eq!((sites.copy(0), sites.end(B, "A.t")), (vec![(2, 49), (98, 101)], 52));
    assert_eq!(sites.read(B, "A.t", 0, false), sites.read(A, "t", 0, false));
    assert_eq!(sites.overrides(B, "A.t"), sites.overrides(A, "t"));
    assert_eq!(sites.translate("g", 98), Some(48));
}

#[test]
fn added_partitions_are_copied_after_the_next_refresh() {
    let mut sites = Sites::mirrored("refresh.topics.interval.seconds=20", 10);
    sites.add_partitions(3);
    sites.write_with(10..20, Write { partition: 2, ..Write::default() });
    assert_eq!(sites.events().filter(|event| matches!(event, MirrorEvent::Copied { .. })).count(), 1);
    sites.pass(20);
    assert_eq!([sites.copy(0), sites.copy(2)], [[(0, 9)], [(10, 19)]]);
}

#[test]
fn a_record_above_max_request_size_stops_all_partitions_of_its_task() {
    let mut sites = Sites::new("", "max.message.bytes=3000000", "");
    sites.add_partitions(2);
    sites.start(NODE);
    sites.write(0..10);
    sites.write_with(10..11, Write { partition: 1, padding: 2_000_000, ..Write::default() });
    sites.write(11..20);
    assert_eq!(sites.translate("g", 10), Some(10));
    assert_eq!((sites.copy(0), sites.failures()), (vec![(0, 9)], vec!["RecordTooLargeException"]));
}

#[test]
fn only_the_default_policy_prevents_a_cycle() {
    for (policy, expected) in [("Default", 1..2), ("Identity", 100..1_000)] {
        let mut sites = Sites::mirrored(&format!("replication.policy.class={policy}ReplicationPolicy"), 1);
        sites.start(REVERSE_NODE);
        let copies = sites.events().filter(|event| matches!(event, MirrorEvent::Copied { .. })).count();
        assert!(expected.contains(&copies), "{policy}: {copies}");
    }
}

#[test]
fn heartbeats_are_copied_without_events_and_only_the_listed_topics_are_created() {
    let mut sites = Sites::mirrored("emit.heartbeats.enabled=true topics=other", 1);
    let before = sites.end(B, "A.heartbeats");
    sites.pass(10);
    assert_eq!(sites.end(B, "A.heartbeats") - before, 10);
    assert_eq!(
        sites.events().collect::<Vec<_>>(),
        [&MirrorEvent::TaskStarted { task: 0, partitions: Vec::new() }]
    );
    let mut listed: Vec<_> = sites
        .config
        .created_topics("A", "B")
        .into_iter()
        .map(|topic| (topic.is_on_source, topic.name))
        .collect();
    let mut found = Vec::new();
    for site in [A, B] {
        let topics = sites.run(site, |_, mut admin| async move { admin.metadata().await }).unwrap().topics;
        found.extend(topics.into_iter().map(|topic| (site == A, topic.name.unwrap().as_str().to_owned())));
    }
    found.retain(|(_, name)| name != "t" && !name.starts_with("__"));
    found.sort();
    listed.sort();
    assert_eq!(found, listed);
}
