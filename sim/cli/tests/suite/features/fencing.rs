//! Producers that share a `transactional.id`, or fence themselves.

use crate::support::{assert_remedy, directory, kafkasim, scenario};

/// Returns a scenario with two producers that have these keys and one id, and with these further tables.
fn replicas(keys: &str, tables: &str) -> String {
    scenario(&format!("count = 2\nconfig.transactional.id = 'tx'\n{keys}"), tables)
}

/// Returns a scenario in which `p-1` starts after 13 s, while `p-0` has an open transaction.
fn overlap(keys: &str, tables: &str) -> String {
    replicas(keys, &format!("[[fault]]\nat = '0s'\ncrash = 'client(p-1)'\nfor = '13s'\n{tables}"))
}

#[test]
fn an_id_for_each_producer_prevents_fencing() {
    assert_remedy(&overlap("", ""), "a transactional.id for each");
}

#[test]
fn a_transform_cannot_share_its_id() {
    let transform = "[[transform]]\nname = 'copy'\nmembers = 2\nfrom = 't'\nto = 'out'";
    let text = scenario("config.transactional.id = 'copy-1'", transform)
        .replace("{ name = 't' }", "{ name = 't' }, { name = 'out' }");
    let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]);
    assert!(ended.err.contains("transactional.id=copy-1 is already used"), "{ended:?}");
}
