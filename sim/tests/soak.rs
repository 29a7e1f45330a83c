//! Tests on random plans: a safe configuration loses nothing, and any other loses only what its settings
//! permit.

use std::sync::atomic::AtomicBool;

use kafkasim::run::suite;
use kafkasim::soak::{Kind, Trial};

#[test]
fn random_plans_show_only_permitted_anomalies() {
    soak(&[Kind::Safe, Kind::Any], 50);
}

#[test]
fn random_deployments_show_only_permitted_anomalies() {
    soak(&[Kind::Deployments], 24);
}

#[test]
fn random_plans_in_zookeeper_mode_show_only_permitted_anomalies() {
    soak(&[Kind::ZooKeeper], 12);
}

#[test]
fn random_migrations_show_only_permitted_anomalies() {
    soak(&[Kind::Migration], 4);
}

/// Plan 3 joins a result whose key format is `JSON`, on two partitions.
#[test]
fn random_queries_give_the_results_of_their_plain_evaluation() {
    soak(&[Kind::Queries], 12);
}

#[test]
fn random_plans_with_mirrors_show_only_permitted_anomalies() {
    soak(&[Kind::Mirrors], 6);
}

#[test]
fn random_plans_with_tiered_topics_show_only_permitted_anomalies() {
    soak(&[Kind::Tiered], 12);
}

#[test]
fn random_plans_with_share_groups_show_only_permitted_anomalies() {
    soak(&[Kind::Shares], 12);
}

/// Both plans lose records after the takeover, where a KRaft cluster would be told to enable the feature.
#[test]
fn a_migrating_cluster_is_not_told_to_enable_eligible_leader_replicas() {
    for seed in [7021, 7029] {
        let trial = Trial::run(Kind::Migration, seed).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(trial.problem.map(|problem| problem.cause()), None, "plan {seed}");
    }
}

/// In the first plan a topic is deleted during the copy. In the second the controller fails right after it.
#[test]
fn an_unavoidable_breakdown_of_a_migration_is_listed_without_failing() {
    for (seed, reason) in
        [(2_027_010_100_009, "accepted the deletion"), (2_027_010_100_416, "committed the copy")]
    {
        let trial = Trial::run(Kind::Migration, seed).unwrap_or_else(|error| panic!("{error}"));
        assert!(trial.permitted.iter().any(|one| one.contains(reason)), "{trial:?}");
        assert_eq!((trial.problem, trial.exit_code), (None, 0), "plan {seed}");
    }
}

/// The only replica loses power, so that records are discarded with or without unclean elections.
#[test]
fn a_divergent_remote_read_after_a_crash_has_no_certain_remedy() {
    let trial = Trial::run(Kind::Tiered, 2_027_010_101_777).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(trial.problem.map(|problem| problem.cause()), None);
}

#[test]
#[ignore = "a campaign"]
fn many_random_plans_show_only_permitted_anomalies() {
    soak(&[Kind::Safe, Kind::Any], 250);
}

/// Runs this many plans of each kind.
fn soak(kinds: &[Kind], plans: usize) {
    let go = AtomicBool::new(false);
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let finds = suite::parallel_map(kinds.len() * plans, workers, &go, |index| {
        let kind = kinds[index % kinds.len()];
        let trial =
            Trial::run(kind, 1 + (index / kinds.len()) as u64).unwrap_or_else(|error| panic!("{error}"));
        trial.problem.map(|find| {
            format!("kafkasim soak --kind {kind} --first {} --plans 1: {}", trial.seed, find.cause())
        })
    });
    let finds: Vec<String> = finds.into_iter().flatten().flatten().collect();
    assert!(finds.is_empty(), "{}", finds.join("\n"));
}
