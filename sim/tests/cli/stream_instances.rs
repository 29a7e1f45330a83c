//! What a stream instance has besides its tasks: several threads, processing time, global tables and pull queries.

use serde_json::Value as Json;

use crate::applications::assert_caught;
use crate::summary::{assert_has, run};
use crate::support::{directory, kafkasim, read, root};

/// Returns a shipped scenario without its checks and variants.
fn shipped(name: &str) -> String {
    let text = read(&root(), &format!("scenarios/streams/{name}.toml"));
    text.split_once("[checks]").unwrap().0.to_owned()
}

fn fault(keys: &str) -> String {
    format!("\n[[fault]]\n{keys}\n")
}

/// Runs a scenario that passes, twice with the same fingerprint, and returns its report.
fn report(text: &str) -> Json {
    let ended = kafkasim(
        directory(&[("a.toml", text)]).path(),
        &["run", "a.toml", "--determinism-check", "--format=json"],
    );
    assert_eq!(ended.code, Some(0), "{ended:?}");
    serde_json::from_str(&ended.out).unwrap()
}

fn migrations(report: &Json) -> &[Json] {
    report["streams"]["revenue"]["task_migrations"].as_array().unwrap()
}

/// Returns a scenario whose instances have two threads, and whose records take no time.
fn with_threads(instances: u32) -> String {
    let text = shipped("thread-stalls-on-a-record").replace("slow_record =", "# slow_record =");
    text.replace("instances   = 1", &format!("instances = {instances}"))
}

#[test]
fn a_task_waits_for_the_lock_of_a_stalled_thread() {
    let out = run(&shipped("thread-stalls-on-a-record"), 0);
    assert_has(
        &out,
        &["the thread was still processing records", "still had the task's state directory locked"],
    );
}

#[test]
fn a_task_that_waits_for_a_slow_record_of_its_thread_is_not_reported_as_restoring() {
    let out = run(&read(&root(), "scenarios/regressions/301-slow-record-delays-a-new-task.toml"), 0);
    assert_has(&out, &["for about 15s the thread was still processing records"]);
}

#[test]
fn a_crash_stops_all_threads_and_a_standby_is_in_another_instance() {
    let text = with_threads(2)
        .replace("partitions = 2", "partitions = 4")
        .replace("[stream.config]", "[stream.config]\nnum.standby.replicas = 1");
    let report = report(&(text + &fault("at = '20s'\ncrash = 'client(revenue-0)'")));
    let moved =
        Vec::from_iter(migrations(&report).iter().filter(|one| one["t_us"].as_u64() < Some(40_000_000)));
    let mut from = Vec::from_iter(moved.iter().map(|one| one["from"].as_str().unwrap()));
    from.sort_unstable();
    assert_eq!(from, ["revenue-0", "revenue-0-StreamThread-2"]);
    assert!(moved.iter().all(|one| one["restored_records"] == 0), "{moved:?}");
    assert_eq!(report["faults"][0]["targets"], serde_json::json!(["revenue-0"]));
}

#[test]
fn the_failure_of_any_thread_ends_the_process_and_its_policy_restarts_it() {
    let error = "at = '10s'\nfor = '3s'\nerror = { request = 'OffsetCommit', code = 'OFFSET_METADATA_TOO_LARGE', client_id = 'revenue-0-StreamThread-2' }";
    let rest = "[[restart_policy]]\ntarget = 'clients'\nrestart = true\nbackoff = '5s'\n[expect]\naccept = ['duplicated', 'failed']";
    let text = with_threads(1).replace("exactly_once_v2", "at_least_once") + &fault(error) + rest;
    let out = run(&text, 0);
    assert_has(&out, &["revenue-0-StreamThread-2 exited with OFFSET_METADATA_TOO_LARGE", "2 task restarts"]);
    assert!(!out.contains("revenue-0 exited"), "{out}");
}

#[test]
fn threads_share_the_processing_time() {
    let lag = |threads: u32| {
        let text = shipped("slow-processing")
            .replace("[stream.config]", &format!("[stream.config]\nnum.stream.threads = {threads}"));
        report(&text)["groups"]["revenue"]["max_lag"]["records"].as_u64().unwrap()
    };
    assert!(lag(2) * 4 < lag(1) * 3);
    assert_has(&run(&shipped("slow-processing"), 0), &["it can process 1500 of the 3000 records per minute"]);
}

#[test]
fn the_backlog_of_a_repartition_topic_gets_no_estimate_of_threads() {
    let text = shipped("slow-processing").replace(
        "shop, SUM(amount) AS total FROM orders GROUP BY shop",
        "amount, COUNT(*) AS n FROM orders GROUP BY amount",
    );
    assert_has(&run(&text, 0), &["behind (the thread was still processing records)"]);
}

#[test]
fn a_longer_poll_interval_repairs_a_record_that_is_always_too_slow() {
    let text = shipped("thread-stalls-on-a-record")
        .replace(", once = true", "")
        .replace("exactly_once_v2", "at_least_once");
    assert_has(
        &run(&text, 1),
        &["PERMITTED", "longer than max.poll.interval.ms=10000; max.poll.interval.ms=50000 prevents it"],
    );
    assert_has(&run(&text.replace("interval.ms  = 10000", "interval.ms = 50000"), 0), &["PASS"]);
}

#[test]
fn slow_processing_does_not_explain_skipped_records() {
    let few = "[stream.config]\nmax.poll.records = 2";
    for name in ["slow-processing", "thread-stalls-on-a-record"] {
        assert_caught(&shipped(name).replace("[stream.config]", few), "C05", "stream-results");
    }
}

/// Returns a scenario in which the only replica of a global table's topic stops for good, and then an instance restarts.
fn with_offline_global_table(instances: u32) -> String {
    let text = shipped("global-table").replace("partitions = 3", "partitions = 1\nreplication_factor = 1");
    let text = text.replace("instances     = 2", &format!("instances = {instances}"));
    text.replace("\"12s\"", "'20s'") + &fault("at = '4s'\ncrash = 'leader(products/0)'")
}

#[test]
fn an_instance_cannot_start_while_its_global_table_is_unavailable() {
    let out = run(&with_offline_global_table(1), 1);
    assert_has(&out, &["PERMITTED", "no instance had restored its global tables yet"]);
}

#[test]
fn an_unavailable_global_table_does_not_explain_the_stall_of_a_running_instance() {
    let text = with_offline_global_table(2);
    assert!(!run(&text, 1).contains("never consumed"));
    assert_caught(&text, "C11", "groups-converge");
}

#[test]
fn a_global_table_is_named_as_in_the_script() {
    let text = shipped("global-table")
        .replace("TABLE products", "TABLE prices")
        .replace("[\"products\"]", "['PRICES']");
    run(&text.replace("JOIN products ON product = products.id", "JOIN prices ON product = prices.id"), 0);
}

#[test]
fn the_run_does_not_wait_for_the_global_thread_of_an_instance_that_has_exited() {
    let text = shipped("global-table").replace("global_tables =", "static = true\nglobal_tables =");
    let text = text
        .replace("session.timeout.ms    = 6000\nheartbeat.interval.ms = 1000", "group.protocol = 'streams'");
    assert_has(&run(&text, 0), &["pricing-0 exited with UNRELEASED_INSTANCE_ID"]);
}

#[test]
fn a_record_that_always_outlasts_the_transaction_timeout_is_explained() {
    let text =
        shipped("pull-queries-in-failover").replace("crash = \"client(revenue-0)\"", "pause = 'client(p-0)'");
    let text =
        text.replace("pull_queries = { rate = \"5/s\" }", "slow_record = { at = '5s', takes = '25s' }");
    let text = text.replace("[stream.config]", "[stream.config]\nstatestore.cache.max.bytes = 0");
    assert_has(&run(&text, 1), &["PERMITTED", "longer than transaction.timeout.ms=10000"]);
    assert_caught(
        &text.replace("[stream.config]", "[stream.config]\nmax.poll.records = 2"),
        "C05",
        "group-reads-all",
    );
}

#[test]
fn many_tasks_with_short_records_do_not_put_the_poll_interval_at_risk() {
    let text =
        shipped("slow-processing").replace("\"40ms\"", "'10ms'").replace("partitions = 2", "partitions = 8");
    let out = run(&text, 0);
    assert!(!out.contains("leaves the group during each poll"), "{out}");
}

#[test]
fn the_startup_is_no_outage_of_pull_queries_unless_a_fault_prolongs_it() {
    let text = shipped("pull-queries-in-failover");
    let early = pull_queries(&(text.clone() + &fault("at = '4s'\ncrash = 'members(revenue)'\nfor = '5s'")));
    assert!(early["outages"][0]["t_us"].as_u64() < Some(4_500_000), "{early}");
    let once = pull_queries(&text.replace("\"5/s\"", "'1/m'"));
    assert_eq!(once["outages"][0]["duration_us"], 0, "{once}");
}

#[test]
fn a_global_store_is_compared_with_its_topic() {
    let transactions = "name   = \"catalog\"\nconfig.transactional.id = 'catalog'\ncommit_interval = '2s'";
    let text = shipped("global-table").replace("name   = \"catalog\"", transactions)
        + &fault("at = '5s'\ncrash = 'client(catalog-0)'\nfor = '1s'");
    assert_caught(&text, "W06", "store-restored");
}

#[test]
fn invalid_global_tables_and_pull_queries_are_refused_with_a_reason() {
    let (global, pull) = (shipped("global-table"), shipped("pull-queries-in-failover"));
    for (text, expected) in [
        (global.replace("[\"products\"]", "['orders']"), "the script has no table named orders"),
        (
            global.replace("global_tables =", "pull_queries = {}\nglobal_tables ="),
            "the script has no pull query",
        ),
        (
            pull.replace(
                "GROUP BY shop EMIT CHANGES",
                "WINDOW TUMBLING (SIZE 1 DAY) GROUP BY shop EMIT FINAL",
            ),
            "cannot query totals",
        ),
    ] {
        let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]);
        assert!(ended.code == Some(65) && ended.err.contains(expected), "{expected}: {ended:?}");
    }
}

fn pull_queries(text: &str) -> Json {
    report(text)["streams"]["revenue"]["pull_queries"].take()
}

fn with_standby_reads(text: &str) -> String {
    let text = text.replace("[stream.config]", "[stream.config]\nnum.standby.replicas = 1");
    text.replace("rate = \"5/s\"", "rate = '5/s', standby_reads = true")
}

#[test]
fn standby_reads_turn_the_outage_of_a_failover_into_staleness() {
    let text = shipped("pull-queries-in-failover");
    let (active, standby) = (pull_queries(&text), pull_queries(&with_standby_reads(&text)));
    let is_one_session = |us: &Json| (5_000_000..8_000_000).contains(&us.as_u64().unwrap());
    assert!(
        is_one_session(&active["outages"][0]["duration_us"])
            && active["max_staleness_us"].as_u64() < Some(500_000),
        "{active}"
    );
    assert!(standby["failed"] == 0 && is_one_session(&standby["max_staleness_us"]), "{standby}");
    assert!(active["rolled_back"].as_u64() > Some(0) && active["from_standby"] == 0, "{active}");
    let bounded = with_standby_reads(&text)
        + "[checks]\npull-query-availability = { level = 'error', max_staleness = '2s' }";
    assert_has(&run(&bounded, 1), &["FAIL", "a result was stale by", "max_staleness = 2.000s"]);
}

#[test]
fn an_instance_that_is_cut_off_from_the_brokers_keeps_responding_with_old_rows() {
    let cut = "partition = { isolate = 'client(revenue-0)', from = 'brokers' }";
    let measured =
        pull_queries(&shipped("pull-queries-in-failover").replace("crash = \"client(revenue-0)\"", cut));
    assert!(
        measured["max_staleness_us"].as_u64() > Some(4_000_000) && measured["from_standby"] == 0,
        "{measured}"
    );
}

#[test]
fn one_restoring_task_makes_the_other_stores_of_its_thread_unavailable() {
    let text = shipped("pull-queries-in-failover")
        .replace("instances    = 3", "instances = 2")
        .replace("partitions = 3", "partitions = 2");
    // The task with the key k1 stays where it is, and its thread also gets the other task.
    let text = text.replace("SELECT * FROM totals;", "");
    let measured = pull_queries(&format!("{text}\n[data]\ntask_state = '500MB'\nrestore_rate = '100MB/s'"));
    let outage = &measured["outages"][0];
    assert_eq!(outage["reason"], "the thread that had the task was restoring tasks", "{measured}");
    assert!((4_000_000..6_000_000).contains(&outage["duration_us"].as_u64().unwrap()), "{measured}");
}

#[test]
fn a_standby_that_responds_with_uncommitted_rows_is_reported() {
    let text = with_standby_reads(&shipped("pull-queries-in-failover"));
    let text = text.replace("[stream.config]", "[stream.config]\nstatestore.cache.max.bytes = 0");
    assert_caught(&text, "W06", "pull-query-results");
}

#[test]
fn a_slow_record_does_not_explain_skipped_records() {
    let text = shipped("thread-stalls-on-a-record")
        .replace("[stream.config]", "[stream.config]\nmax.poll.records = 2");
    assert_caught(&text, "C05", "group-reads-all");
}
