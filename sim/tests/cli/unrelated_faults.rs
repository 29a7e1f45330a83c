//! Planted bugs next to faults that cannot have caused their effect. Each scenario has no violation without the bug.

use crate::applications::{assert_caught, fault, group, scenario};
use crate::summary::{assert_has, run};

/// Another topic and its consumer, `o-0`.
const BYSTANDER: &str = "[[consumer]]\nname = 'o'\ntopic = 'other'\n";

/// Repeated faults that concern only the other topic and its consumer.
const UNRELATED: [&str; 3] = [
    "crash = 'client(o-0)'\nfor = '1s'",
    "partition = { isolate = 'client(o-0)' }\nfor = '1s'",
    "alter = { topic = 'other', config = { retention.ms = 9000000 } }",
];

fn repeated(action: &str) -> String {
    format!("[[fault]]\nevery = '10s'\ncount = 6\n{action}\n")
}

/// Returns a scenario with three brokers and a dedicated controller, in which `t` has these further keys.
fn cluster(topic: &str, tables: &str) -> String {
    let topics = format!("{{ name = 't', {topic} }}, {{ name = 'other', assignment = [[2]] }}");
    scenario("", &format!("{BYSTANDER}{tables}"))
        .replace("cluster.brokers = 1", "cluster = { brokers = 3, controllers = 1, mode = 'isolated' }")
        .replace("{ name = 't' }", &topics)
}

fn dead_leader(action: &str) -> String {
    cluster("assignment = [[0, 1]]", &(fault("crash = 'broker(0)'\nfor = '40s'") + &repeated(action)))
}

fn dead_member(action: &str) -> String {
    let group = group("config.session.timeout.ms = 6000").replace("members = 1", "members = 2");
    cluster("assignment = [[0]]", &(group + &fault("crash = 'client(g-0)'\nfor = '55s'") + &repeated(action)))
}

/// Asserts that a check reports skipped comparisons with a bug, and none without it.
#[track_caller]
fn assert_skipped(text: &str, bug: &str, check: &str) {
    let skipped = format!("{check} skipped");
    assert!(!run(text, 0).contains(&skipped));
    assert_has(&run(&format!("defects = ['{bug}']\n{text}"), 0), &[&skipped]);
}

#[test]
fn an_unrelated_fault_does_not_extend_the_time_for_an_election() {
    for action in UNRELATED.into_iter().chain(["pause = 'broker(2)'\nfor = '1s'"]) {
        run(&dead_leader(action), 0);
        assert_caught(&dead_leader(action), "C10", "leader-elected");
    }
}

#[test]
fn a_late_election_between_pauses_is_reported_as_not_checked() {
    for action in ["pause = 'controllers'\nfor = '100ms'", "pause = 'broker(1)'\nfor = '2s'"] {
        assert_skipped(&dead_leader(action), "C10", "leader-elected");
    }
}

#[test]
fn an_unrelated_fault_does_not_extend_the_time_for_a_rebalance() {
    for action in UNRELATED {
        run(&dead_member(action), 0);
        assert_caught(&dead_member(action), "C11", "partitions-reassigned");
    }
}

#[test]
fn a_late_rebalance_between_faults_of_a_broker_is_reported_as_not_checked() {
    for action in ["reset = 'broker(2)'", "pause = 'coordinator(group:g)'\nfor = '1s'"] {
        let text =
            dead_member(action).replace("members = 2", "members = 2\nconfig.max.poll.interval.ms = 10000");
        assert_skipped(&text, "C11", "partitions-reassigned");
    }
}

#[test]
fn the_clock_of_another_broker_does_not_explain_early_retention() {
    let topic = "assignment = [[0]], config = { segment.ms = 6000, retention.ms = 10000 }";
    let text = cluster(topic, "[[fault]]\nat = '2s'\nclock = { target = 'broker(1)', jump = '1m' }")
        .replace("[broker.config]", "[broker.config]\nlog.retention.check.interval.ms = 1000")
        + "\n[expect]\naccept = ['retention']";
    run(&text, 0);
    run(&text.replace("broker(1)", "broker(0)"), 0);
    assert_caught(&text, "C07", "retention-legal");
}

#[test]
fn an_earlier_clock_jump_does_not_explain_expired_offsets() {
    let tables = group("config.auto.commit.interval.ms = 80000\nconfig.session.timeout.ms = 6000")
        + &fault("clock = { target = 'coordinator(group:g)', jump = '1m' }")
        + "[[fault]]\nat = '165s'\ncrash = 'members(g)'\nfor = '1s'";
    let retention =
        "[broker.config]\noffsets.retention.minutes = 1\noffsets.retention.check.interval.ms = 5000";
    let text = cluster("assignment = [[0]]", &tables).replace("[broker.config]", retention);
    run(&text, 0);
    assert_caught(&text, "G04", "committed-offsets-durable");
}

#[test]
fn old_timestamps_do_not_explain_a_duplicate_between_two_checks_for_expired_producers() {
    let text =
        scenario("timestamps.behind = '25h'", &fault("drop = { message = 'Produce response', nth = 1 }"))
            .replace("[broker.config]", "[broker.config]\nproducer.id.expiration.check.interval.ms = 8000");
    run(&text, 0);
    assert_has(&run(&text.replace("= 8000", "= 1"), 1), &["PERMITTED", "producer.id.expiration.ms"]);
    assert_caught(&text, "C01", "no-duplicates");
}

/// Returns a scenario in which the transactional application `g` copies `t` to `out`.
fn copying(keys: &str, faults: &str) -> String {
    let copy = "[[transform]]\nname = 'g'\nfrom = 't'\nto = 'out'\nconfig.auto.offset.reset = 'earliest'";
    cluster("assignment = [[0]] }, { name = 'out', assignment = [[1]]", &format!("{copy}\n{keys}\n{faults}"))
        .replace("replication.factor = 1", "replication.factor = 3")
}

const TWO_MEMBERS: &str =
    "members = 2\nconfig.session.timeout.ms = 6000\nconfig.max.poll.interval.ms = 10000\n";

#[test]
fn an_offline_topic_of_another_application_does_not_extend_the_time_for_a_rebalance() {
    let faults = fault("shutdown = 'broker(2)'\nfor = '90s'")
        + "[[fault]]\nat = '30s'\ncrash = 'client(g-0)'\nfor = '70s'";
    let text = copying(TWO_MEMBERS, &faults);
    run(&text, 0);
    assert_caught(&text, "C11", "partitions-reassigned");
}

#[test]
fn rejected_timestamps_block_an_application_but_do_not_explain_a_late_rebalance() {
    let faults = fault("clock = { target = 'broker(1)', back = '2h' }")
        + "[[fault]]\nat = '30s'\ncrash = 'client(g-0)'\nfor = '70s'";
    let text = copying(&format!("{TWO_MEMBERS}client = 'librdkafka'"), &faults);
    assert_has(&run(&text, 1), &["PERMITTED", "writes to out fail with INVALID_TIMESTAMP"]);
    assert_caught(&text, "C11", "partitions-reassigned");
}

#[test]
fn a_failed_send_does_not_explain_a_group_that_stays_without_an_owner() {
    let faults = fault(
        "error = { request = 'Produce', code = 'NOT_ENOUGH_REPLICAS', from = 'members(g)' }\nfor = '2s'",
    );
    let text = copying(
        "config.session.timeout.ms = 6000\nconfig.request.timeout.ms = 500\nconfig.delivery.timeout.ms = 1000",
        &(faults + "[[fault]]\nat = '15s'\ncrash = 'client(g-0)'\nfor = '2s'"),
    );
    run(&text, 0);
    assert_caught(&text, "C11", "groups-converge");
}

#[test]
fn an_empty_partition_needs_an_owner_if_no_request_was_lost() {
    let tables = group("config.session.timeout.ms = 6000").replace("['t']", "['other']")
        + &fault("crash = 'client(g-0)'\nfor = '2s'")
        + "[[phase]]\nname = 'run'\nfor = '40s'\n"
        + "[[phase]]\nname = 'settle'\nuntil = 'drained && time() >= 70s'\nwithin = '2m'";
    let text = cluster("assignment = [[0]]", &tables);
    run(&text, 0);
    assert_caught(&text, "C11", "groups-converge");
}

#[test]
fn an_offset_fetch_of_a_removed_member_does_not_explain_expired_offsets_of_an_active_group() {
    let regression = include_str!("../../../scenarios/regressions/285-offset-fetch-before-rejoining.toml");
    let text = regression.split("[[phase]]").next().unwrap().to_owned()
        + &group("config.auto.commit.interval.ms = 80000\nconfig.session.timeout.ms = 6000")
            .replace("'g'", "'h'")
            .replace("'t'", "'a'")
        + "[[fault]]\nat = '160s'\ncrash = 'members(h)'\nfor = '1s'";
    assert_has(&run(&text, 1), &["PERMITTED"]);
    assert_caught(&text, "G04", "committed-offsets-durable");
}

#[test]
fn an_empty_partition_needs_an_owner_once_a_lost_join_has_timed_out() {
    let text = |seconds: u32| {
        let tables = group("config.session.timeout.ms = 6000\nconfig.max.poll.interval.ms = 100000")
            .replace("['t']", "['other']")
            + &fault("crash = 'client(g-0)'\nfor = '50s'")
            + &fault("pause = 'coordinator(group:g)'\nfor = '1s'")
            + "[[phase]]\nname = 'run'\nfor = '65s'\n"
            + &format!(
                "[[phase]]\nname = 'settle'\nuntil = 'drained && time() >= {seconds}s'\nwithin = '2m'"
            );
        cluster("assignment = [[0]]", &tables)
    };
    assert_skipped(&text(110), "C11", "groups-converge");
    run(&text(140), 0);
    assert_caught(&text(140), "C11", "groups-converge");
}
