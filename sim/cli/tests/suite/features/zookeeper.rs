//! Tests the ZooKeeper twins of scenarios: their faults, their summaries and what they refuse.

use crate::support::{assert_has, directory, ends, kafkasim};

/// Returns a scenario in ZooKeeper mode in which broker 0 leads the partition. The first fault is at 8 s.
fn twin(brokers: u32, fault: &str) -> String {
    let replicas: Vec<_> = (0..brokers).collect();
    format!(
        "format = 1
         name = 'a'
         cluster = {{ brokers = {brokers}, coordination = 'zookeeper' }}
         broker.config.zookeeper.session.timeout.ms = 6000
         topic = [{{ name = 't', assignment = [{replicas:?}], config.min.insync.replicas = {} }}]
         producer = [{{ topic = 't', rate = '20/s' }}]
         [[fault]]
         at = '8s'
         {fault}",
        brokers.min(2)
    )
}

#[test]
fn what_only_kraft_has_is_refused() {
    let text = twin(3, "admin = { remove_voter = 'controller(0)' }");
    let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]);
    assert_eq!(ended.code, Some(65), "{ended:?}");
    assert_has(&ended.err, &["`remove_voter` does not exist in ZooKeeper mode"]);
}

/// Each seed once failed. A change of the fingerprints may require other seeds with the same events.
#[test]
fn rare_races_of_the_chaos_scenarios_are_explained() {
    let cases = [
        ("chaos/zookeeper", "3184", "PASS"),
        ("chaos/migration", "1715", "the replicas of orders/0 have different records"),
    ];
    for (name, seed, message) in cases {
        let ended =
            kafkasim(directory(&[]).path(), &["run", name, "--seed", seed, "--set", "timing=regular", "-v"]);
        assert_eq!(ended.code, Some(0), "{ended:?}");
        assert_has(&ended.out.split_whitespace().collect::<Vec<_>>().join(" "), &[message]);
    }
}

#[test]
fn racks_for_only_some_brokers_are_refused() {
    let line = "run zookeeper/ensemble-outage --set cluster.racks={a=[0,1]}";
    assert_has(&ends(directory(&[]).path(), line, 65).err, &["broker-2 has no rack", "[cluster] racks"]);
}
