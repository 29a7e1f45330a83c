//! Tests on random plans: a safe configuration loses nothing, and any other loses only what its settings
//! permit.

use kafkasim::soak::{Kind, Trial};

use crate::support::saved_trial;

/// `.ci/nightly` runs many more.
#[test]
fn a_random_plan_of_each_kind_shows_only_permitted_anomalies() {
    use Kind::*;
    for kind in [Safe, Any, Deployments, ZooKeeper, Migration, Queries, Mirrors, Tiered, Shares, Everyday] {
        let trial = Trial::run(kind, 3).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(trial.problem, None, "kafkasim explore --kind {kind} --seed 3 --runs 1");
    }
}

/// In the first plan a topic is deleted during the copy. In the second the controller fails right after it.
#[test]
fn an_unavoidable_breakdown_of_a_migration_is_listed_without_failing() {
    for (seed, reason) in
        [(2_027_010_100_009, "accepted the deletion"), (2_027_010_100_416, "committed the copy")]
    {
        let trial = saved_trial(Kind::Migration, seed);
        assert!(trial.permitted.iter().any(|permitted| permitted.contains(reason)), "{trial:?}");
        assert_eq!((trial.problem, trial.exit_code), (None, 0), "plan {seed}");
    }
}
