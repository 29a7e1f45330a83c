//! Scenarios with share groups.

use serde_json::Value as Json;

use crate::commands::guides::follow;
use crate::support::{assert_has, directory, kafkasim, read, root, run, scenario, with_broker};

/// Returns a scenario with one broker and the share group `g`, followed by these keys and tables.
fn with_group(more: &str) -> String {
    let group = "[[share_group]]\nid = 'g'\ntopics = ['t']\nconfig.share.auto.offset.reset = 'earliest'";
    let state = ["num.partitions", "replication.factor", "min.isr"]
        .map(|name| format!("share.coordinator.state.topic.{name} = 1"));
    with_broker(&scenario("", &format!("{group}\n{more}")), &state.join("\n"))
}

/// Runs a command in an empty directory, and returns its output on one line.
fn output(arguments: &[&str]) -> String {
    kafkasim(directory(&[]).path(), arguments).out.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_mistake_is_reported_with_its_remedy() {
    for (keys, problem, remedy) in [
        ("[[fault]]\nat = '5s'\nadmin.quota.consumer_byte_rate = 10", "is not simulated", "`client`"),
        ("releases = 0.1", "needs explicit acknowledgement", "share.acknowledgement.mode"),
        (
            "config.isolation.level = 'read_committed'",
            "cannot set `isolation.level`",
            "`share.isolation.level`",
        ),
        (
            "config.errors.deadletterqueue.topic.name = 't'",
            "other groups can use `t`",
            "a topic of their own",
        ),
        ("config.share.record.lock.duration.ms = 2000", "INVALID_CONFIG", "group.share.min.record.lock"),
        ("[[fault]]\nat = '1s'\ncrash = 'coordinator(share:g)'", "needs a partition", "share:g:orders/0"),
        ("[[fault]]\nwhen = 'group_size(g) > 1'\ncrash = 'clients'", "is a share group", "`lag`"),
    ] {
        let ended = kafkasim(directory(&[("a.toml", &with_group(keys))]).path(), &["run", "a.toml"]);
        assert_eq!(ended.code, Some(65), "{ended:?}");
        assert_has(&ended.err, &[problem, remedy]);
    }
}

#[test]
fn the_details_of_a_loss_show_both_loads() {
    let loads =
        ["start offset 0 (from share.auto.offset.reset)", "start offset 50 (from share.auto.offset.reset)"];
    let out = output(&["run", "recipes/P38-share-start-offset", "-v"]);
    assert_has(&out, &loads);
    assert_has(&out, &["share_group jobs: share.auto.offset.reset=earliest"]);
}

#[test]
fn certify_goes_on_until_the_group_has_its_first_records() {
    let dir = directory(&[("a.toml", &with_group(""))]);
    let ended = kafkasim(dir.path(), &["certify", "a.toml", "--only", "application", "--format=json"]);
    let result = &serde_json::from_str::<Json>(&ended.out).unwrap()["results"][0];
    assert!(ended.code == Some(0) && result["span_us"].as_u64() > Some(5_000_000), "{ended:?}");
}

#[test]
fn the_guide_works() {
    const GUIDE: &str = "docs/guides/share-groups.md";
    follow(GUIDE);
    let text = read(&root(), GUIDE);
    let example = text.split("```toml").nth(1).and_then(|rest| rest.split("```").next()).unwrap();
    assert_has(&run(example, 0), &["PASS", "share group jobs"]);
}
