//! The offsets that groups find on the target.

use broker::wire::messages::join_group_request::JoinGroupRequestProtocol;
use broker::wire::messages::{ConsumerGroupHeartbeatRequest, GroupId, JoinGroupRequest};
use broker::wire::streams::StreamsGroupHeartbeatRequest;

use super::*;
use crate::client::mirror::translation::{KeptSyncs, OffsetPair};

const SYNCS: &str = "mm2-offset-syncs.B.internal";
const COMMITTED: [Offset; 8] = [10_000, 50_000, 70_000, 90_000, 99_000, 99_900, 99_990, 100_000];

/// Commits each of [`COMMITTED`] for a new group after an offset flush, and returns the offsets on B.
fn translate_all(sites: &mut Sites) -> [Offset; 8] {
    sites.pass(60);
    for offset in COMMITTED {
        sites.commit(A, &format!("g{offset}"), offset);
    }
    sites.pass(7);
    COMMITTED.map(|offset| sites.committed(B, &format!("g{offset}")).unwrap())
}

/// `sim/interop/run offsite` checks the file against the real class.
#[test]
fn translations_equal_those_of_the_real_offset_sync_store() {
    assert_eq!(compare_translations(include_str!("translations.tsv")), 569);
}

/// `sim/interop/run offsite --update` records the syncs and translations of two runs of the real MirrorMaker.
#[test]
fn translations_equal_those_of_the_real_mirror_maker() {
    assert_eq!(compare_translations(include_str!("measured_translations.tsv")), 50);
}

/// Asserts that the syncs in each line of a file give its translations, and returns their number.
fn compare_translations(file: &str) -> usize {
    let mut count = 0;
    for line in file.lines().skip(1) {
        let (runs, translations) = line.split_once('\t').unwrap();
        let mut syncs = runs.split(' ').flat_map(|run| {
            let numbers: Vec<i64> = run.split(',').map(|number| number.parse().unwrap()).collect();
            let [upstream, downstream, step, count] = numbers[..] else { panic!("{run}") };
            (0..count)
                .map(move |n| OffsetPair { upstream: upstream + n * step, downstream: downstream + n * step })
        });
        let mut kept = KeptSyncs::new(syncs.next().unwrap());
        for sync in syncs {
            kept.add(sync);
        }
        for (committed, expected) in map(translations) {
            let translated = kept.translate(committed.parse().unwrap(), &Default::default());
            assert_eq!(translated.unwrap_or(-1).to_string(), expected, "{committed} after {runs}");
            count += 1;
        }
    }
    count
}

/// Another real run, whose syncs are not known, gave four results that are 202 higher. These are the regular syncs
/// without the two that follow the first ten,
/// as when the limit of syncs in flight is reached while their producer starts.
#[test]
fn two_replaced_syncs_explain_the_measured_translations() {
    let sync = |offset| OffsetPair { upstream: offset, downstream: offset };
    let mut kept = KeptSyncs::new(sync(0));
    for offset in (1..10).chain(12..991).map(|n| n * 101).chain([99_999]) {
        kept.add(sync(offset));
    }
    let translated =
        COMMITTED.into_iter().chain([95_000]).filter_map(|x| kept.translate(x, &Default::default()));
    assert_eq!(
        translated.into_iter().collect::<Vec<_>>(),
        [1, 1, 51_915, 77_771, 98_779, 99_890, 99_990, 100_000, 93_931]
    );
}

/// No sync is replaced here, so the results are those of the first line of `measured_translations.tsv`.
#[test]
fn a_lagging_group_is_translated_coarsely_and_not_at_all_after_compaction() {
    let mut sites = Sites::mirrored("", 100_000);
    assert_eq!(translate_all(&mut sites), [1, 1, 51_713, 77_569, 98_577, 99_890, 99_990, 100_000]);
    assert_eq!(sites.end(A, SYNCS), 992);
    sites.stop(NODE);
    sites.start(NODE);
    assert_eq!(sites.translate("old", 50_000), Some(1));

    // As after a compaction, only the last sync remains. A new group restarts the task.
    sites.alter(A, SYNCS, "cleanup.policy=delete");
    sites.delete_records(SYNCS, 991);
    assert_eq!(sites.translate("old", 95_000), Some(93_729));
    assert_eq!(sites.translate("new", 99_000), None);
    assert_eq!(sites.translate("old", 99_900), Some(93_729));
    assert_eq!(sites.translate("old", 100_000), Some(100_000));
}

/// Which syncs find a free slot depends on timing. Two real runs translated 70,000 to 51,310 and to 54,710.
#[test]
fn offset_lag_max_of_zero_is_not_exact() {
    let mut sites = Sites::mirrored("offset.lag.max=0", 100_000);
    assert_eq!(translate_all(&mut sites), [1, 1, 51_210, 89_610, 97_610, 99_810, 99_910, 100_000]);
    assert_eq!(sites.end(A, SYNCS), 10_001);
}

/// With `offset.lag.max=0` the real run, whose batches had other sizes, gave 877.
#[test]
fn the_last_records_get_their_sync_at_the_offset_flush() {
    for (configs, count, early) in [("", 1_000, 910), ("offset.lag.max=0", 1_000, 910), ("", 50, 1)] {
        let mut sites = Sites::mirrored(configs, count as u64);
        assert_eq!(sites.translate("g", count), Some(early), "{configs}");
        sites.pass(55);
        assert_eq!(sites.committed(B, "g"), Some(count), "{configs}");
    }
}

#[test]
fn an_offset_below_the_first_copied_record_has_no_translation() {
    let mut sites = Sites::new("", "", "");
    sites.write(0..1_000);
    sites.delete_records("t", 500);
    sites.start(NODE);
    assert_eq!((sites.translate("g", 500), sites.translate("h", 400)), (Some(0), None));
}

#[test]
fn a_member_on_the_target_delays_the_commit_until_it_has_left() {
    let classic = JoinGroupRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_group_instance_id(Some(text("member")))
        .with_session_timeout_ms(45_000)
        .with_rebalance_timeout_ms(45_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text("range"))]);
    let consumer = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId(text("g")))
        .with_member_id(text("member"))
        .with_rebalance_timeout_ms(45_000)
        .with_subscribed_topic_names(Some(vec![TopicName(text("other"))]))
        .with_topic_partitions(Some(Vec::new()));
    for join in [Request::from(classic), consumer.into()] {
        let mut sites = Sites::mirrored("", 1_000);
        sites.send(B, join);
        assert_eq!((sites.translate("g", 909), sites.checkpoints()), (None, vec![(909, 909)]));
        sites.pass(41);
        assert_eq!(sites.committed(B, "g"), Some(909));
        sites.commit(B, "g", 950);
        assert_eq!(sites.translate("g", 910), Some(950));
    }
}

#[test]
fn neither_a_reset_on_the_target_nor_a_rewind_on_the_source_lasts() {
    let mut sites = Sites::mirrored("offset.flush.interval.ms=1000", 1_000);
    assert_eq!(sites.translate("g", 1_000), Some(1_000));
    sites.commit(B, "g", 5);
    sites.pass(3);
    assert_eq!(sites.committed(B, "g"), Some(1_000));
    assert_eq!(sites.translate("g", 0), Some(1_000));
    assert_eq!(sites.checkpoints(), [(1_000, 1_000), (0, 0)]);
}

#[test]
fn streams_groups_and_excluded_groups_get_no_offsets() {
    let mut sites = Sites::mirrored("", 100);
    assert_eq!(sites.translate("console-consumer-1", 100), None);
    let none = Some(Default::default());
    let join = StreamsGroupHeartbeatRequest {
        group_id: "app".into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 45_000,
        process_id: Some("process".into()),
        topology: Some(Default::default()),
        active_tasks: none.clone(),
        standby_tasks: none.clone(),
        warmup_tasks: none,
        ..Default::default()
    };
    sites.send(A, join);
    sites.pass(50);
    assert_eq!((sites.translate("app", 100), sites.translate("g", 100)), (None, Some(100)));
}

#[test]
fn failing_back_translates_nothing() {
    let mut sites = Sites::mirrored("", 1_000);
    sites.start(REVERSE_NODE);
    sites.translate("g", 500).unwrap();
    sites.commit(B, "g", 1_000);
    sites.pass(10);
    assert_eq!((sites.committed(A, "g"), sites.checkpoints().len()), (Some(500), 1));
}

#[test]
fn the_last_checkpoint_is_committed_after_the_source_is_lost() {
    let mut sites = Sites::mirrored("sync.group.offsets.interval.seconds=20", 1_000);
    assert_eq!(sites.translate("g", 909), None);
    sites.bench.crash(A);
    sites.pass(130);
    assert_eq!((sites.committed(B, "g"), sites.failures().len()), (Some(909), 0));
}
