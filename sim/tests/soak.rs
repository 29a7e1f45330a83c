//! Random plans that nobody has seen: a safe configuration keeps everything, and what any other one loses is permitted by it.

use std::sync::atomic::AtomicBool;

use sim::run::suite;
use sim::soak::{Kind, Trial};

#[test]
fn random_plans_show_nothing_that_is_not_promised_or_permitted() {
    soak(50);
}

#[test]
#[ignore = "a campaign"]
fn many_random_plans_show_nothing_that_is_not_promised_or_permitted() {
    soak(250);
}

/// Runs this many plans of each kind.
fn soak(plans: usize) {
    let go = AtomicBool::new(false);
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    let finds = suite::spread(2 * plans, workers, &go, |index| {
        let kind = [Kind::Safe, Kind::Any][index % 2];
        let trial = Trial::run(kind, 1 + index as u64 / 2).unwrap_or_else(|error| panic!("{error}"));
        trial.find.map(|find| {
            format!("kafkasim soak --kind {kind} --first {} --plans 1: {}", trial.seed, find.cause())
        })
    });
    let finds: Vec<String> = finds.into_iter().flatten().flatten().collect();
    assert!(finds.is_empty(), "{}", finds.join("\n"));
}
