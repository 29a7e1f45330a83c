//! The reasons that the summary gives for stalls, and whether its suggestions shorten them.

use crate::support::{assert_has, fault, group, read, root, run, scenario};

/// Returns the length of the first stall in a summary in whole seconds, or 0 if there is none.
fn stall_seconds(out: &str) -> u64 {
    let Some((_, rest)) = out.split_once("made no progress on ") else { return 0 };
    rest.split([' ', '.']).nth(2).and_then(|number| number.parse().ok()).expect(out)
}

/// Asserts that the summary of `text` has these parts, and that the stall of `changed` is less than half as long.
#[track_caller]
fn assert_shortened(text: &str, parts: &[&str], changed: &str) {
    let before = run(text, 0);
    let after = run(changed, 0);
    assert_has(&before, parts);
    assert!(stall_seconds(&after) * 2 < stall_seconds(&before), "{before}\n{after}");
}

#[test]
fn a_lower_value_of_the_suggested_setting_shortens_the_stall() {
    let added = fault("admin.add_partitions = { topic = 't', count = 2 }");
    for (tables, name, value, reason) in [
        (
            fault("crash = 'members(g)'\nfor = '1s'") + &group(""),
            "session.timeout.ms",
            10_000,
            "still assigned the partition: session.timeout.ms=40000",
        ),
        (added + &group(""), "metadata.max.age.ms", 5_000, "no member was assigned the partition"),
    ] {
        let producer = "keys = { dist = 'uniform', n = 1000000 }\nconfig.metadata.max.age.ms = 1000";
        let text = |ms: u32| scenario(producer, &format!("{tables}config.{name} = {ms}"));
        assert_shortened(&text(40_000), &[reason, &format!(": {name}={value}")], &text(value));
    }
}

/// Returns a stream application in which one of two instances loses a state that takes 30 s to restore.
fn lost_state(lines: &str) -> String {
    let stream = "[data]
        task_state = '600MB'
        [[stream]]
        name = 's'
        instances = 2
        sql = \"\"\"CREATE STREAM t (id VARCHAR KEY, a BIGINT) WITH (kafka_topic='t', value_format='json');
                 CREATE TABLE o AS SELECT id, SUM(a) AS n FROM t GROUP BY id EMIT CHANGES;\"\"\"
        config.processing.guarantee = 'exactly_once_v2'
        config.session.timeout.ms = 12000";
    let crash = fault("crash = { target = 'client(s-0)', mode = 'wipe' }\nfor = '1s'");
    let producer = "keys = { dist = 'uniform', n = 20 }\nvalues.a.uniform = [1, 9]";
    scenario(producer, &format!("{crash}{stream}\n{lines}"))
        .replace("name = 't'", "name = 't', partitions = 2")
}

#[test]
fn a_stall_names_both_the_session_timeout_and_the_restoration() {
    let parts = [
        "s-0 stopped and was still assigned",
        "the task had not restored its state yet",
        ": num.standby.replicas=1",
    ];
    assert_shortened(&lost_state(""), &parts, &lost_state("config.num.standby.replicas = 1"));
}

#[test]
fn fresher_metadata_moves_a_consumer_off_a_lagging_replica_sooner() {
    let text = read(&root(), "scenarios/deployments/closest-replica-falls-behind.toml");
    let text = text.split("[expect]").next().unwrap().to_owned();
    let changed = text.replace("metadata.max.age.ms = 40000", "metadata.max.age.ms = 5000");
    assert_shortened(&text, &[": metadata.max.age.ms=5000"], &changed);
}

#[test]
fn a_restoration_that_waits_for_a_transaction_needs_a_lower_timeout() {
    let text = |ms: u32| {
        let text = lost_state(&format!(
            "config.statestore.cache.max.bytes = 0\nconfig.commit.interval.ms = 9000\nconfig.transaction.timeout.ms = {ms}"
        ));
        text.replace("600MB", "0MB").replace("for = '1s'", "for = 'forever'")
    };
    let parts = ["the task had not restored its state yet", "transaction.timeout.ms=10000"];
    assert_shortened(&text(120_000), &parts, &text(27_000));
}

#[test]
fn a_fetch_from_a_broker_without_power_waits_for_the_request_timeout() {
    let text = |ms: u32| {
        let text = read(&root(), "scenarios/deployments/closest-replica-falls-behind.toml");
        let cluster = text.split("[[fault]]").next().unwrap();
        cluster.replace("metadata.max.age.ms = 40000", &format!("request.timeout.ms = {ms}"))
            + &fault("crash = { target = 'rack(b)', mode = 'power' }\nfor = '45s'")
    };
    let parts = ["Fetch to broker-1 got no response", ": request.timeout.ms=10000"];
    assert_shortened(&text(40_000), &parts, &text(10_000));
}
