//! Tests the migration from ZooKeeper to KRaft: the operator's steps, their summary, and what is refused.

use crate::support::{assert_has, directory, kafkasim, run};

/// Returns a small scenario in ZooKeeper mode. The first fault is at 8 s.
fn scenario(faults: &str) -> String {
    format!(
        "format = 1
         name = 'a'
         cluster = {{ brokers = 2, controllers = 1, coordination = 'zookeeper', machine = 'instant' }}
         topic = [{{ name = 't', replication_factor = 2, config.min.insync.replicas = 1 }}]
         producer = [{{ topic = 't', rate = '2/s' }}]
         [[fault]]
         id = 'first'
         at = '8s'
         {faults}"
    )
}

/// Returns the names of the stages that a summary lists.
fn stages(out: &str) -> String {
    let words = out.split_once("- migration: ").map_or("", |(_, rest)| rest).split_whitespace();
    let words: Vec<_> = words.into_iter().collect();
    let stages =
        words.as_chunks::<2>().0.iter().take_while(|pair| pair[1].starts_with(|c: char| c.is_ascii_digit()));
    stages.map(|pair| pair[0]).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_rollback_interrupts_the_migration_and_a_second_attempt_completes() {
    let faults = "migrate = 'finalized'
        [[fault]]\nid = 'back'\non.point = 'migration.roll_kraft'\nmigrate = 'zookeeper'
        [[fault]]\nafter = 'back'\nmigrate = { gap = '1s' }";
    let out = run(&scenario(faults), 0);
    let attempt = "provision roll_migrating copy dual_write roll_kraft";
    let rollback = "roll_migrating remove_quorum delete_znodes roll_zookeeper";
    assert!(stages(&out).starts_with(&format!("{attempt} {rollback} {attempt} finalize finalized")), "{out}");
}

#[test]
fn what_does_not_fit_a_migration_is_refused_with_a_remedy() {
    let cases = [
        (scenario("migrate = 'zookeeper'"), "there is no migration to roll back"),
        (scenario("migrate = { keep_migration_znode = true }"), "applies to a rollback"),
        (scenario("migrate = 'hybrid'").replace("'zookeeper'", "'kraft'"), "`migrate` needs ZooKeeper"),
    ];
    for (text, message) in cases {
        let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]);
        assert_eq!(ended.code, Some(65), "{ended:?}");
        assert_has(&ended.err, &[message]);
    }
}

#[test]
fn the_shipped_hazards_name_their_outages() {
    let cases = [
        ("migration/zookeeper-outage", "did not get the KRaft controller's changes"),
        ("migration/high-quorum-epoch", "the rollback left a higher epoch"),
        ("migration/recreated-topic", "broker-2 refused its replica of orders/0"),
    ];
    for (name, outage) in cases {
        let ended = kafkasim(directory(&[]).path(), &["run", name]);
        assert_eq!(ended.code, Some(0), "{ended:?}");
        assert_has(&ended.out.split_whitespace().collect::<Vec<_>>().join(" "), &[outage]);
    }
}

/// Found by the random plan migration-7249. The former controller hears of the takeover late.
#[test]
fn a_config_change_during_the_copy_is_not_lost() {
    let faults = "migrate = { to = 'kraft_brokers', gap = '0s' }
        [[fault]]\non.point = 'migration.takeover'\nlink = { between = ['brokers', 'zookeepers'], delay = '300ms' }\nfor = '2s'
        [[fault]]\non.point = 'migration.takeover'\nalter = { topic = 't', config.retention.ms = 86400000 }";
    let dir = directory(&[("a.toml", &scenario(faults))]);
    let ended = kafkasim(dir.path(), &["replay", "a.toml:1", "--trace", "info"]);
    let mut changes = ended.out.lines().filter(|line| line.contains("retention.ms = 86400000"));
    assert!(changes.next().is_some_and(|line| line.contains("controller-0")), "{ended:?}");
}

#[test]
fn a_partition_whose_elections_a_rollback_blocks_may_stay_without_its_leader() {
    let dir = directory(&[]);
    let ended = kafkasim(dir.path(), &["run", "migration/high-quorum-epoch@leader-lost"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    let out = ended.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_has(&out, &["left unavailable no leader or ISR change (the rollback left"]);
}

#[test]
fn an_outage_of_zookeeper_in_the_hybrid_phase_hides_no_missing_election() {
    let command = ["run", "migration/zookeeper-outage", "--set", "defects=[\"C10\"]"];
    let ended = kafkasim(directory(&[]).path(), &command);
    assert!(ended.code == Some(1) && ended.out.contains("x leader-elected"), "{ended:?}");
}
