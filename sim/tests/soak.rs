//! Tests on random plans: a safe configuration loses nothing, and any other loses only what its settings
//! permit.

use std::sync::atomic::AtomicBool;

use kafkasim::run::suite;
use kafkasim::soak::{Kind, Trial};

#[test]
fn random_plans_show_only_permitted_anomalies() {
    soak(50);
}

#[test]
#[ignore = "a campaign"]
fn many_random_plans_show_only_permitted_anomalies() {
    soak(250);
}

/// Runs this many plans of each kind.
fn soak(plans: usize) {
    let go = AtomicBool::new(false);
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let finds = suite::parallel_map(2 * plans, workers, &go, |index| {
        let kind = [Kind::Safe, Kind::Any][index % 2];
        let trial = Trial::run(kind, 1 + index as u64 / 2).unwrap_or_else(|error| panic!("{error}"));
        trial.problem.map(|find| {
            format!("kafkasim soak --kind {kind} --first {} --plans 1: {}", trial.seed, find.cause())
        })
    });
    let finds: Vec<String> = finds.into_iter().flatten().flatten().collect();
    assert!(finds.is_empty(), "{}", finds.join("\n"));
}
