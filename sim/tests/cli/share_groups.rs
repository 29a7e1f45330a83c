//! Scenarios with share groups.

use serde_json::Value as Json;

use crate::applications::{assert_caught, fault, scenario, with_broker};
use crate::guides::follow;
use crate::summary::{assert_has, run};
use crate::support::{directory, kafkasim, read, root};

const EXPLICIT: &str = "config.share.acknowledgement.mode = 'explicit'\n";

/// Returns a scenario with one broker and the share group `g`, followed by these keys and tables.
fn with_group(more: &str) -> String {
    let group = "[[share_group]]\nid = 'g'\ntopics = ['t']\nconfig.share.auto.offset.reset = 'earliest'";
    let state = ["num.partitions", "replication.factor", "min.isr"]
        .map(|name| format!("share.coordinator.state.topic.{name} = 1"));
    with_broker(&scenario("", &format!("{group}\n{more}")), &state.join("\n"))
}

/// Runs a scenario that passes, twice with the same fingerprint, and returns the results of `g`.
fn results(more: &str) -> Json {
    let dir = directory(&[("a.toml", &with_group(more))]);
    let ended = kafkasim(dir.path(), &["run", "a.toml", "--determinism-check", "--format=json"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    serde_json::from_str::<Json>(&ended.out).unwrap()["share_groups"]["g"].take()
}

/// Runs a command in an empty directory, and returns its output on one line.
fn output(arguments: &[&str]) -> String {
    Vec::from_iter(kafkasim(directory(&[]).path(), arguments).out.split_whitespace()).join(" ")
}

#[test]
fn close_releases_the_last_poll_only_in_implicit_mode() {
    let rest = "processing = '3s'\n".to_owned() + &fault("shutdown = 'members(g)'\nfor = '5s'");
    assert_ne!(results(&rest)["redeliveries"], 0);
    assert_eq!(results(&format!("{EXPLICIT}{rest}"))["redeliveries"], 0);
}

#[test]
fn two_members_process_a_long_job_unless_its_lock_is_renewed() {
    let job = "members = 2\nslow_record = { at = '20s', takes = '40s', once = true }\n";
    let expired = results(job);
    assert_eq!([&expired["redeliveries"], &expired["processed_concurrently"]], [1, 1]);
    assert_eq!(expired["longest_wait_us"].as_u64().unwrap() / 1_000_000, 30);
    let renewed = results(&format!("{job}{EXPLICIT}renew_every = '10s'\ncommit_sync = true"));
    assert_eq!([&renewed["redeliveries"], &renewed["processed_concurrently"]], [0, 0]);
}

#[test]
fn a_rolling_update_replaces_the_members() {
    let update =
        "rolling_restart = { target = 'members(g)', replace_with = 'v', surge = true, await_ready = true }";
    let new = "[[share_group]]\nid = 'g'\nname = 'v'\nmembers = 2\ntopics = ['t']\n";
    let out = run(&with_group(&format!("members = 2\n{new}{}", fault(update))), 0);
    assert_has(&out, &["rolling update of g-0, g-1 to v", "rolling restart ends", " 0 redelivered"]);
}

#[test]
fn a_record_that_crashes_its_member_reaches_the_delivery_limit() {
    let text =
        with_group("poison = { at = '20s', on_failure = 'crash' }\n[[restart_policy]]\ntarget = 'clients'");
    let loss =
        "1 record never consumed in t/0: share.delivery.count.limit=5 was reached by the poison record";
    assert_has(&run(&text, 1), &["(an uncaught exception) 5 times", loss, "1 dropped without a dead letter"]);
}

#[test]
fn a_fault_can_wait_for_a_backlog_and_target_the_share_coordinator() {
    let fault = "[[fault]]\nwhen = 'lag(g) > 30'\ncrash = 'coordinator(share:g:t/0)'\nfor = '2s'";
    let slow = format!("slow_record = {{ at = '10s', takes = '20s', once = true }}\n{fault}");
    assert_has(&run(&with_group(&slow), 0), &["process crash of broker-0"]);
}

#[test]
fn any_broker_may_create_the_state_topic_with_its_own_minimum_isr() {
    let others = "[[broker.override]]\nbrokers = [1, 2]\nconfig.share.coordinator.state.topic.min.isr = 2";
    let text = with_group(others)
        .replace("cluster.brokers = 1", "cluster.brokers = 3")
        .replace("state.topic.replication.factor = 1", "state.topic.replication.factor = 3");
    (1..=3).for_each(|seed| assert_has(&run(&format!("seed = {seed}\n{text}"), 0), &["PASS"]));
    assert_caught(&text.replace("min.isr = 1", "min.isr = 3"), "C12", "isr-legal");
}

#[test]
fn a_mistake_is_reported_with_its_remedy() {
    for (keys, problem, remedy) in [
        ("releases = 0.1", "needs explicit acknowledgement", "share.acknowledgement.mode"),
        (
            "config.isolation.level = 'read_committed'",
            "cannot set `isolation.level`",
            "`share.isolation.level`",
        ),
        ("config.errors.deadletterqueue.topic.name = 't'", "clients cannot use `t`", "a topic of their own"),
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
fn explain_shows_both_loads_and_the_setting_that_helps() {
    let loads =
        ["start offset 0 (from share.auto.offset.reset)", "start offset 50 (from share.auto.offset.reset)"];
    let out = output(&["explain", "recipes/P38-share-start-offset"]);
    assert_has(&out, &loads);
    assert_has(&out, &["0 of 2 fail with share.auto.offset.reset=earliest"]);
}

#[test]
fn latest_skips_the_records_between_the_start_of_a_member_and_its_first_fetch() {
    let out = run(&with_group("").replace("'earliest'", "'latest'"), 1);
    assert_has(&out, &["never consumed in t/0: share.auto.offset.reset=latest applied at the first fetch"]);
}

#[test]
fn by_duration_skips_records_that_are_too_old_for_any_start_offset() {
    let text = with_group("").replace("'earliest'", "'by_duration:PT1S'");
    let text = text.replace("[[producer]]", "[[producer]]\nrecords = 2");
    assert_has(
        &run(&text, 1),
        &["2 records never consumed in t/0: share.auto.offset.reset=by_duration:PT1S"],
    );
}

#[test]
fn slow_polls_are_reported_with_their_expired_locks() {
    let out = run(&with_group("slow_record = { at = '10s', takes = '40s', once = true }"), 0);
    assert_has(&out, &["1 lock expired", "1 record was consumed more than once"]);
}

#[test]
fn a_dead_letter_topic_that_needs_keys_is_a_risk_and_a_cause() {
    let keys = format!("{EXPLICIT}rejects = 0.1\nconfig.errors.deadletterqueue.topic.name = 'dlq.g'");
    let topic = "{ name = 'dlq.g', config = { errors.deadletterqueue.group.enable = true, cleanup.policy = 'compact' } }";
    let out = run(&with_group(&keys).replace("{ name = 't' }", &format!("{{ name = 't' }}, {topic}")), 1);
    assert_has(
        &out,
        &["INVALID_RECORD; try cleanup.policy=delete for dlq.g", "(cleanup.policy=compact of dlq.g)"],
    );
}

#[test]
fn a_fetch_quota_is_reported_as_not_simulated() {
    let out = run(&with_group(&fault("admin.quota.consumer_byte_rate = 10")), 0);
    assert_has(&out, &["NOT SIMULATED: consumer_byte_rate (share_group)"]);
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
