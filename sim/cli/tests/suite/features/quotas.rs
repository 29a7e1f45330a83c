//! Clients that share a quota, because they have the same `client.id`.

use crate::support::{directory, fault, kafkasim, scenario};

const RUN: &str = "[[phase]]\nname = 'run'\nfor = '80s'\n";

/// Returns a scenario with a quiet and a busy producer that have this `client.id`, and this quota.
fn producers(id: &str, quota: &str) -> String {
    let id = format!("config.client.id = '{id}'\n");
    let busy = format!("[[producer]]\nname = 'busy'\ntopic = 't'\nrate = '2/s'\nvalue_bytes = 20000\n{id}");
    scenario(&id, &(busy + &fault(&format!("admin.quota = {{ {quota}producer_byte_rate = 20000 }}")) + RUN))
}

#[test]
fn a_quota_must_name_an_id_of_the_scenario() {
    let text = producers("shop", "client = 'busy-0', ");
    let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]);
    assert!(ended.err.contains("unknown client.id `busy-0`") && ended.err.contains("shop"), "{ended:?}");
}
