//! Tests that a config which sets a period belongs to a timer whose phase the seed decides.

use broker::timing::Periodic;

use super::rules::read;
use crate::support::root;

/// How the name of a config ends if it sets a period.
const ENDINGS: [&str; 3] = [".interval.ms", ".interval.seconds", ".max.age.ms"];
/// The endings of the configs that count from an event, and so have no phase.
const NOT_PERIODIC: [&str; 3] =
    ["max.poll.interval.ms", ".assignment.interval.ms", "probing.rebalance.interval.ms"];

#[test]
fn every_config_of_a_period_has_a_periodic_timer() {
    let mut code = String::new();
    for directory in ["broker/src", "scenarios/src", "sim/engine/src"] {
        read(&root().join(directory), &mut code);
    }
    let mut periods = 0;
    for name in code.split('"') {
        let is_name = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'.');
        let ends_with_any = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));
        if is_name && ends_with_any(&ENDINGS) && !ends_with_any(&NOT_PERIODIC) {
            // A group's own config has the name of the broker's, without `group.`.
            let is_known = |name: &str| Periodic::CONFIGS.contains(&name);
            assert!(is_known(name) || is_known(&format!("group.{name}")), "expected a `Periodic` for {name}");
            periods += 1;
        }
    }
    assert!(periods > Periodic::CONFIGS.len(), "expected to find the configs, found {periods}");
}
