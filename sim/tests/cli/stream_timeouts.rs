//! Stream applications whose calls time out in an outage (KIP-572), and their exception handler (KIP-671).

use crate::applications::{assert_caught, fault, scenario};
use crate::suggested_settings::assert_suggests;
use crate::summary::{assert_has, run};
use crate::support::{directory, kafkasim};

const COPY: &str = "CREATE STREAM o AS SELECT * FROM t;";
const COUNT: &str = "CREATE TABLE o AS SELECT id, COUNT(*) AS n FROM t GROUP BY id;";
const EXACTLY_ONCE: &str = "config.processing.guarantee = 'exactly_once_v2'\n";
const REPLACE: &str = "REPLACE_THREAD (`uncaught_exception_handler = \"replace_thread\"`)";

/// Returns a scenario with the timeouts of the comparison with Kafka Streams 4.4.0, and these further keys
/// and tables after those of the application.
fn application(query: &str, rest: &str) -> String {
    let producer = "keys = { dist = 'uniform', n = 9 }\nvalues = { n = [1] }";
    let stream = format!(
        "[[stream]]
         name = 's'
         sql = \"CREATE STREAM t (id VARCHAR KEY, n BIGINT) WITH (kafka_topic='t', value_format='json'); {query}\"
         config.task.timeout.ms = 20000
         config.default.api.timeout.ms = 6000
         config.request.timeout.ms = 3000
         config.max.block.ms = 8000
         config.commit.interval.ms = 7000
         config.session.timeout.ms = 10000
         {rest}"
    );
    scenario(producer, &stream) + "[expect]\naccept = ['duplicated', 'failed']\n"
}

fn outage(query: &str, keys: &str, time: &str) -> String {
    application(query, &format!("{keys}\n{}", fault(&format!("crash = 'brokers'\nfor = '{time}'"))))
}

#[test]
fn an_instance_exits_once_a_task_has_timed_out_for_task_timeout_ms() {
    for (query, keys, call) in [
        (COPY, "", "the offset commit"),
        (COUNT, "", "the lookup of changelog end offsets"),
        (COPY, EXACTLY_ONCE, "the lookup of committed offsets"),
    ] {
        let reason = format!("within task.timeout.ms=20000: {call} timed out (no replica eligible to lead)");
        assert_has(&run(&outage(query, keys, "70s"), 0), &["s-0 exited with TimeoutException", &reason]);
        assert!(!run(&outage(query, keys, "8s"), 0).contains("exited"));
    }
}

#[test]
fn an_idle_instance_and_one_that_waits_for_a_flush_survive() {
    let idle = outage(COUNT, "", "70s").replace("rate = '2/s'", "rate = '2/s'\nrecords = 2");
    let flushing = outage(COPY, &format!("{EXACTLY_ONCE}config.linger.ms = 7000"), "70s");
    for text in [idle, flushing] {
        assert!(!run(&text, 0).contains("exited"));
    }
}

#[test]
fn a_commit_that_fails_with_an_application_error_ends_the_instance() {
    let error =
        fault("error = { request = 'OffsetCommit', code = 'OFFSET_METADATA_TOO_LARGE' }\nfor = '10s'");
    let restart = "[[restart_policy]]\ntarget = 'clients'\nrestart = true\nbackoff = '1s'\n";
    let output = run(&application(COPY, &format!("{error}\n{restart}")), 0);
    assert_has(&output, &["s-0 exited with OFFSET_METADATA_TOO_LARGE"]);
}

#[test]
fn processing_resets_the_timer() {
    let drop = fault("drop = { message = 'OffsetCommit request' }\nfor = '70s'");
    let text = application(COPY, &drop);
    assert!(!run(&text, 0).contains("exited"));
    assert_has(
        &run(&text.replace("rate = '2/s'", "rate = '2/s'\nrecords = 24"), 0),
        &["the offset commit timed out"],
    );
}

#[test]
fn with_exactly_once_a_send_that_times_out_is_fatal_at_once() {
    let expiring = format!("{EXACTLY_ONCE}config.linger.ms = 7000\nconfig.delivery.timeout.ms = 10000");
    for (query, keys, limit) in
        [(COUNT, EXACTLY_ONCE, "max.block.ms"), (COPY, &expiring, "delivery.timeout.ms")]
    {
        let advice = format!("try {limit}=600000");
        assert_has(
            &run(&outage(query, keys, "20s"), 0),
            &["s-0 exited with TransactionAbortableException", &advice],
        );
    }
}

#[test]
fn the_largest_task_timeout_overflows() {
    let text = outage(COPY, "", "30s").replace("20000", "9223372036854775807");
    assert_has(&run(&text, 0), &["Long.MAX_VALUE, which overflows"]);
}

#[test]
fn the_advice_against_the_exit_works() {
    let restart = "exiting in the state ERROR, with a [[restart_policy]] for members(s)";
    assert_suggests(&outage(COPY, "", "90s"), &["task.timeout.ms=600000", REPLACE, restart]);
    assert_suggests(&outage(COUNT, EXACTLY_ONCE, "70s"), &["max.block.ms=600000", REPLACE, restart]);
    let out = run(&outage(COPY, "uncaught_exception_handler = 'replace_thread'", "70s"), 0);
    assert_has(&out, &["s-0 replaced its thread once after a TimeoutException"]);
    let out = run(&outage(COPY, "[[restart_policy]]\ntarget = 'members(s)'", "70s"), 0);
    assert!(out.contains("1 restart") && !out.contains("[[restart_policy]]"), "{out}");
}

#[test]
fn no_timeout_is_suggested_against_an_outage_that_does_not_end() {
    let text = application(COPY, EXACTLY_ONCE) + "[[phase]]\nname = 'a'\nfor = '70s'\n";
    let text = text.replace("transaction.state.log.replication.factor = 1", "");
    assert_has(&run(&text, 1), &["initTransactions timed out (no coordinator); try REPLACE_THREAD"]);
}

#[test]
fn an_exit_after_timeouts_does_not_explain_wrong_results() {
    let text = outage(COUNT, &format!("{EXACTLY_ONCE}config.statestore.cache.max.bytes = 0"), "70s");
    assert_has(&run(&text, 0), &["s-0 exited with TimeoutException"]);
    assert_caught(&text, "W01", "stream-results");
}

#[test]
fn an_api_timeout_below_the_request_timeout_is_an_error() {
    let text = application(COPY, "").replace("= 3000", "= 9000");
    let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]);
    assert_has(&ended.err, &["`default.api.timeout.ms` is less than `request.timeout.ms`"]);
}

#[test]
fn a_commit_that_a_rebalance_refuses_is_repeated() {
    let error = "[[fault]]\nat = '1s'\nfor = '9s'
                 error = { request = 'OffsetCommit', code = 'REBALANCE_IN_PROGRESS', nth = 1 }\n";
    let text = application(COPY, error).replace("rate = '2/s'", "rate = '2/s'\nrecords = 2");
    assert_has(&run(&text, 0), &["1 REBALANCE_IN_PROGRESS"]);
}

#[test]
fn a_coordinator_that_has_lost_records_explains_an_exit_and_no_wrong_store() {
    let text = include_str!("lost-producer-epoch.toml");
    assert_has(
        &run(text, 1),
        &["PERMITTED", "initTransactions timed out (its coordinator had lost committed records)"],
    );
    assert_caught(text, "W01", "standby-committed");
}
