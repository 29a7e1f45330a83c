//! Tests that a config which sets a period belongs to a timer whose phase the seed decides.

use std::collections::BTreeSet;

use broker::timing::Periodic;
use scenarios::catalogue::{Effect, Section};
use simulator::language::LANGUAGE;

/// How the name of a config ends if it sets a period.
const ENDINGS: [&str; 3] = [".interval.ms", ".interval.seconds", ".max.age.ms"];
/// The endings of the configs that count from an event, and so have no phase.
const NOT_PERIODIC: [&str; 5] = [
    "log.flush.interval.ms",
    "max.poll.interval.ms",
    ".assignment.interval.ms",
    "probing.rebalance.interval.ms",
    "purge.interval.ms",
];

#[test]
fn every_config_of_a_period_has_a_periodic_timer() {
    let sections = Section::ALL.into_iter().chain([Section::Stream, Section::ShareGroup, Section::Mirror]);
    let configs = sections.flat_map(|section| LANGUAGE.configs.of(section));
    let mut periods: BTreeSet<&str> =
        configs.filter(|config| config.effect == Effect::Modelled).map(|config| config.name).collect();
    periods.retain(|name| ENDINGS.iter().any(|ending| name.ends_with(ending)));
    periods.retain(|name| !NOT_PERIODIC.iter().any(|ending| name.ends_with(ending)));
    assert!(periods.contains("broker.heartbeat.interval.ms"), "expected to find the configs in {periods:?}");
    // MirrorMaker passes these on to its clients, whose own configs are in the set.
    periods.retain(|name| {
        !name.ends_with("consumer.metadata.max.age.ms") && !name.ends_with("producer.metadata.max.age.ms")
    });
    // A group's own config has the name of the broker's, without `group.`.
    periods.retain(|name| {
        !Periodic::CONFIGS.iter().any(|known| known == name || known.strip_prefix("group.") == Some(name))
    });
    assert_eq!(periods, BTreeSet::new(), "expected a `Periodic` for each of these configs");
}
