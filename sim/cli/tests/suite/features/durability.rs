//! The settings that `shrink` keeps, and that a cell of a sweep must share with one that it dominates.

use plan::seed::Seed;
use plan::{Durability, Plan};
use simulator::language::LANGUAGE;

const BASE: &str = "format = 1
    name = 'a'
    topic = [{ name = 't', replication_factor = 3 }, { name = 'u' }]
    producer = [{ topic = 't' }, { topic = 'u' }]
    group = [{ id = 'g', members = 1, topics = ['t'] }]
    fault = [{ at = '5s', crash = 'broker(0)', for = '5s' }]";

/// Returns the settings of the base scenario with one override.
fn durability(path: &str, value: &str) -> Durability {
    let base = LANGUAGE.parse("a.toml", BASE).unwrap();
    let changed = base.apply_set(path, value).unwrap_or_else(|error| panic!("{error}"));
    Durability::of(&Plan::build(&changed, Seed(1)).unwrap(), |_| true)
}

fn original() -> Durability {
    durability("about", "unchanged")
}

#[test]
fn a_setting_counts_wherever_it_is_made() {
    for (path, value) in [
        ("topic.t.replication_factor", "2"),
        ("topic.t.config.min.insync.replicas", "2"),
        ("controller.config.min.insync.replicas", "2"),
        ("topic.t.config.unclean.leader.election.enable", "true"),
        ("broker.config.offsets.topic.replication.factor", "1"),
        ("producer.0.config.acks", "1"),
        ("producer.0.config.enable.idempotence", "false"),
        // Its default is no idempotence.
        ("producer.0.client", "librdkafka"),
        ("fault", "[{ at = '5s', alter = { topic = 't', config = { min.insync.replicas = 2 } } }]"),
        ("fault", "[{ at = '5s', reassign = { partition = 't/0', replicas = [0, 1] } }]"),
        ("fault", "[{ at = '5s', reassign = { partition = 't/0', replicas = 'broker(0)' } }]"),
    ] {
        let changed = durability(path, value);
        assert!(!changed.is_kept_from(&original()), "{path}={value}");
        assert!(!original().is_kept_from(&changed), "{path}={value}");
    }
}

#[test]
fn other_settings_do_not_count() {
    for (path, value) in [
        ("cluster.brokers", "5"),
        ("topic.t.partitions", "4"),
        ("producer.0.count", "2"),
        ("producer.0.config.acks", "all"),
        ("producer.0.config.linger.ms", "50"),
        ("fault", "[{ at = '5s', reassign = { partition = 't/0', replicas = [2, 1, 0] } }]"),
    ] {
        assert_eq!(durability(path, value).without_repeats(), original(), "{path}={value}");
    }
}

#[test]
fn a_plan_with_fewer_clients_keeps_the_settings() {
    for (path, value) in [("group", "[]"), ("producer", "[{ topic = 't' }]")] {
        let smaller = durability(path, value);
        assert!(smaller.is_kept_from(&original()) && smaller != original(), "{path}={value}");
    }
}

#[test]
fn a_writer_cannot_take_the_settings_of_another() {
    let with_acks = |first: &str, second: &str| {
        let producer = |name, acks| format!("{{ name = '{name}', topic = 't', config.acks = '{acks}' }}");
        durability("producer", &format!("[{}, {}]", producer("a", first), producer("b", second)))
    };
    assert!(!with_acks("1", "1").is_kept_from(&with_acks("all", "1")));
    assert_ne!(with_acks("1", "all").without_repeats(), with_acks("all", "1").without_repeats());
}
