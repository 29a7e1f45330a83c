//! What the summary says about incidents of clients and applications.

use crate::summary::{assert_has, run};

/// Returns a scenario with one broker, a producer `p` with these further keys, and these further tables.
pub fn scenario(producer: &str, tables: &str) -> String {
    format!(
        "format = 1
         name = 'a'
         cluster.brokers = 1
         topic = [{{ name = 't' }}]
         [broker.config]
         offsets.topic.num.partitions = 1
         offsets.topic.replication.factor = 1
         transaction.state.log.num.partitions = 1
         transaction.state.log.replication.factor = 1
         transaction.state.log.min.isr = 1
         [[producer]]
         topic = 't'
         rate = '2/s'
         {producer}
         {tables}"
    )
}

pub fn with_broker(text: &str, configs: &str) -> String {
    text.replace("[broker.config]", &format!("[broker.config]\n{configs}"))
}

pub fn group(keys: &str) -> String {
    format!(
        "[[group]]\nid = 'g'\nmembers = 1\ntopics = ['t']\nconfig.auto.offset.reset = 'earliest'\n{keys}\n"
    )
}

pub fn fault(keys: &str) -> String {
    format!("[[fault]]\nat = '12s'\n{keys}\n")
}

#[test]
fn a_backlog_makes_polls_exceed_their_interval() {
    let slow = "processing_per_record = '200ms'\nconfig.max.poll.interval.ms = 6000";
    let text = |keys| scenario("", &(fault("shutdown = 'members(g)'\nfor = '30s'") + &group(slow) + keys));
    assert_has(
        &run(&text("config.max.poll.records = 40"), 1),
        &[
            "longer than max.poll.interval.ms=6000",
            "max.poll.records=15 prevents it",
            "(a poll that can exceed max.poll.interval.ms=6000)",
            "consumed 40 records more than once",
        ],
    );
    assert_has(&run(&text(""), 0), &["WARNING: group g committed no offset of t/0 for the last"]);
    for keys in ["config.max.poll.records = 15", "client = 'librdkafka'\nconfig.session.timeout.ms = 6000"] {
        let out = run(&text(keys), 0);
        assert!(!out.contains("more than once") && !out.contains("a full poll"), "{out}");
    }
}

#[test]
fn a_replay_names_the_expired_offsets() {
    let text = scenario("", &(group("") + &fault("shutdown = 'members(g)'\nfor = '70s'")));
    let text =
        with_broker(&text, "offsets.retention.minutes = 1\noffsets.retention.check.interval.ms = 5000");
    assert_has(
        &run(&text, 0),
        &["more than once (its committed offsets had expired after offsets.retention.minutes=1"],
    );
}

#[test]
fn an_idle_producer_loses_its_transactional_id() {
    let text = scenario("records = 2\nconfig.transactional.id = 'x'", "").replace("2/s", "2/m");
    let configs = "transactional.id.expiration.ms = 10000
                   transaction.remove.expired.transaction.cleanup.interval.ms = 5000";
    assert_has(
        &run(&with_broker(&text, configs), 1),
        &["PERMITTED", "INVALID_PRODUCER_ID_MAPPING", "idle for transactional.id.expiration.ms=10000"],
    );
}

#[test]
fn a_transaction_that_is_left_open_names_its_timeout_and_the_stall() {
    let tables = group("config.isolation.level = 'read_committed'")
        + &fault("crash = 'client(p-0)'\nfor = '45s'")
        + "[[producer]]\ntopic = 't'\nrate = '1/s'";
    let text = scenario("config = { transactional.id = 'x', transaction.timeout.ms = 25000 }", &tables);
    assert_has(
        &run(&text, 1),
        &[
            "lost with an aborted transaction",
            "allows it; group g made no progress",
            "down until transaction.timeout.ms=25000",
        ],
    );
    assert!(!run(&text.replace("45s", "5s"), 1).contains("down until"));
}

#[test]
fn librdkafka_refuses_records_only_while_its_queue_is_full() {
    for limit in ["queue.buffering.max.messages=5", "queue.buffering.max.kbytes=1"] {
        let producer = format!("client = 'librdkafka'\nvalue_bytes = 200\nconfig.{limit}");
        let out = run(&scenario(&producer, &fault("pause = 'broker(0)'\nfor = '6s'")), 1);
        assert_has(&out, &["PERMITTED", &format!("Local: Queue full ({limit}, which all partitions share)")]);
        run(&scenario(&producer, ""), 0);
    }
}

#[test]
fn a_rebalance_waits_for_a_static_member_that_was_renamed() {
    let update = fault("rolling_restart = { target = 'members(g)', replace_with = 'v2' }");
    let text = scenario("", &(update + &group("static = true") + &group("static = true\nname = 'v2'")));
    assert_has(&run(&text, 0), &["the static member g-0, which was down: session.timeout.ms=45000"]);
    assert!(!run(&(text + "instances_of = 'g'"), 0).contains("rebalance waited"));
}

#[test]
fn a_member_with_another_assignor_is_refused_until_the_old_one_leaves() {
    let update = fault("rolling_restart = { target = 'members(g)', replace_with = 'v2', surge = true }");
    let new = group(
        "name = 'v2'\nclient = 'librdkafka'\nconfig.partition.assignment.strategy = 'cooperative-sticky'",
    );
    let out = run(&scenario("", &(update + &group("client = 'librdkafka'") + &new)), 0);
    assert_has(&out, &["group g refused 1 member with INCONSISTENT_GROUP_PROTOCOL"]);
}

#[test]
fn late_records_name_timestamps_from_the_future() {
    let keys = "keys = { dist = 'uniform', n = 3 }\nvalues.amount = [1]\nrecords = 10";
    let tables = format!(
        "[[producer]]\ntopic = 't'\ntimestamps.ahead = '30m'\n{keys}
         [[stream]]
         name = 's'
         sql = '''CREATE STREAM t (id VARCHAR KEY, amount BIGINT) WITH (kafka_topic='t', value_format='json');
                  CREATE TABLE totals AS SELECT id, SUM(amount) AS total FROM t
                  WINDOW TUMBLING (SIZE 10 SECONDS, GRACE PERIOD 10 SECONDS) GROUP BY id;'''"
    );
    let text = scenario(keys, &tables);
    assert_has(&run(&text, 1), &["LogAppendTime", "wrong by up to 1800s"]);
    run(&with_broker(&text, "log.message.timestamp.type = 'LogAppendTime'"), 0);
}

#[test]
fn a_long_backoff_is_capped_or_else_waited_for() {
    let text = scenario("", &group("config.retry.backoff.ms = 120000"));
    assert!(!run(&text, 0).contains("no progress"));
    assert_has(&run(&(text + "config.retry.backoff.max.ms = 120000"), 0), &["group g made no progress"]);
}

/// Asserts that a check fails when this planted bug is enabled in a scenario.
pub fn assert_caught(text: &str, bug: &str, check: &str) {
    let text = format!("defects = ['{bug}']\nchecks = {{ default = 'warn', {check} = 'error' }}\n{text}");
    assert_has(&run(&text, 1), &["FAIL", check]);
}

#[test]
fn a_slow_poll_does_not_explain_skipped_records() {
    let slow =
        "processing_per_record = '200ms'\nconfig.max.poll.interval.ms = 6000\nconfig.max.poll.records = 40";
    let text = scenario("", &(fault("shutdown = 'members(g)'\nfor = '30s'") + &group(slow)));
    assert_caught(&text, "C05", "group-reads-all");
}

#[test]
fn a_full_queue_does_not_explain_an_early_expiry() {
    let producer =
        "client = 'librdkafka'\nconfig = { queue.buffering.max.messages = 5, request.timeout.ms = 2000 }";
    assert_caught(&scenario(producer, &fault("pause = 'broker(0)'\nfor = '6s'")), "C09", "writes-succeed");
}

#[test]
fn an_idle_transactional_id_does_not_explain_another_error() {
    let producer = "records = 2\nconfig.transactional.id = 'x'";
    let text = scenario(producer, &fault("shutdown = 'broker(0)'\nfor = '1s'")).replace("2/s", "2/m");
    assert_caught(&with_broker(&text, "transactional.id.expiration.ms = 10000"), "C13", "writes-succeed");
}

#[test]
fn the_exit_of_an_idle_transform_does_not_explain_earlier_missing_output() {
    let transform = "[[transform]]
        name = 'copy'
        members = 1
        client = 'librdkafka'
        from = 't'
        to = 'out'
        config = { auto.offset.reset = 'earliest', max.poll.records = 2 }";
    let configs = "transactional.id.expiration.ms = 10000
                   transaction.remove.expired.transaction.cleanup.interval.ms = 5000";
    let text = scenario("", &(fault("pause = 'client(p-0)'\nfor = '30s'") + transform));
    let text = with_broker(&text, configs).replace("{ name = 't' }", "{ name = 't' }, { name = 'out' }");
    assert_has(&run(&text, 1), &["PERMITTED: copy-0 exited with INVALID_PRODUCER_ID_MAPPING"]);
    assert_caught(&text, "C05", "exactly-once");
}

#[test]
fn a_stream_application_exits_again_if_it_restarts_without_its_source_topic() {
    for protocol in ["classic", "streams"] {
        let stream = format!(
            "[[stream]]
             name = 's'
             instances = 1
             sql = 'CREATE STREAM t (id STRING KEY, shop STRING); SELECT * FROM t'
             config.group.protocol = '{protocol}'"
        );
        let text = scenario("values.shop = ['a']", &(fault("admin.delete_topic = 't'") + &stream));
        let text = with_broker(&text, "auto.create.topics.enable = false");
        assert_has(&run(&text, 1), &["PERMITTED: s-0 exited", "2 times"]);
    }
}

#[test]
fn a_failed_abort_is_repeated() {
    let error = fault("error = { request = 'EndTxn', code = 'UNKNOWN_SERVER_ERROR' }\nfor = '3s'");
    let text =
        scenario("client = 'librdkafka'\ncommit_interval = '2s'\nconfig.transactional.id = 'x'", &error);
    let out = run(&text, 1);
    assert!(out.starts_with("PERMITTED") && !out.contains("exited"), "{out}");
}

#[test]
fn a_group_that_is_processing_when_the_run_ends_is_not_stuck() {
    let tables = fault("crash = 'members(g)'\nfor = '10s'") + &group("processing = '20s'");
    let out = run(&scenario("", &tables), 0);
    assert!(out.contains("session.timeout.ms=45000") && !out.contains("stuck"), "{out}");
}

#[test]
fn a_hot_partition_is_named_as_the_reason_for_lag() {
    for (keys, is_hot) in [("dist = 'zipf', s = 3", true), ("dist = 'uniform'", false)] {
        let producer = format!("records = 200\nkeys = {{ n = 50, {keys} }}");
        let text = scenario(&producer, &group("processing_per_record = '500ms'"));
        let out = run(&text.replace("2/s", "10/s").replace("name = 't'", "name = 't', partitions = 4"), 0);
        assert_has(&out, &["still processing records"]);
        assert_eq!(out.contains("only one member can read it"), is_hot, "{out}");
    }
}

fn abandoned_transaction(timeout_ms: u64) -> String {
    let producer = format!(
        "checkpoints = true\nconfig = {{ transactional.id = 'job', transaction.timeout.ms = {timeout_ms} }}"
    );
    let tables =
        fault("crash = 'client(p-0)'\nfor = 'forever'") + &group("config.isolation.level = 'read_committed'");
    scenario(&producer, &tables)
}

#[test]
fn the_run_waits_for_the_abort_of_an_abandoned_transaction() {
    let out = run(&abandoned_transaction(900_000), 1);
    assert_has(&out, &["PERMITTED", "aborted after transaction.timeout.ms=900000; try restarting p-0"]);
}

#[test]
fn the_wait_for_an_abort_hides_no_aborted_read() {
    assert_caught(&abandoned_transaction(300_000), "C04", "no-aborted-reads");
}

#[test]
fn a_transaction_that_outlasts_the_time_limit_is_inconclusive() {
    let text = with_broker(&abandoned_transaction(86_400_000), "transaction.max.timeout.ms = 86400000");
    assert_has(&run(&text, 2), &["INCONCLUSIVE", "raise time_limit"]);
}

#[test]
fn librdkafka_skips_no_record_if_the_application_stores_offsets() {
    let text = |keys: &str| {
        let member = "client = 'librdkafka'\nprocessing = '9s'\nconfig.auto.commit.interval.ms = 1000";
        scenario("records = 4", &(fault("crash = 'members(g)'\nfor = '1s'") + &group(member) + keys))
    };
    assert_has(&run(&text(""), 1), &["4 records were never consumed", "enable.auto.offset.store=true"]);
    let out = run(&text("config.enable.auto.offset.store = false"), 0);
    assert!(out.starts_with("PASS") && !out.contains("committed no offset"), "{out}");
}

#[test]
fn stored_offsets_allow_a_redelivery_after_a_rebalance_but_no_gap() {
    let member = "client = 'librdkafka'\nprocessing = '3s'\nin_background = true\nconfig.enable.auto.offset.store = false";
    let tables =
        group(member).replace("members = 1", "members = 2") + &fault("shutdown = 'client(g-1)'\nfor = '9s'");
    assert_has(&run(&scenario("", &tables), 0), &["consumed more than once"]);
    let small_polls = tables.replace("in_background", "config.max.poll.records = 2\nin_background");
    assert_caught(&scenario("", &small_polls), "C05", "group-reads-all");
}

#[test]
fn no_longer_timeout_is_advised_for_a_job_that_exits_without_its_commit() {
    let producer = "flush_on_exit = false\ncheckpoints = true\nconfig.transactional.id = 'job'";
    assert_has(&run(&scenario(producer, ""), 1), &["; try a commit before p-0 exits"]);
}

#[test]
fn retention_that_overtakes_a_throttled_group_names_the_quota() {
    let tables = group("config.max.partition.fetch.bytes = 500")
        + &fault("admin.quota = { client = 'g-0', consumer_byte_rate = 50 }");
    let text = with_broker(&scenario("", &tables), "log.retention.check.interval.ms = 1000")
        .replace("name = 't'", "name = 't', config = { retention.ms = 5000, segment.ms = 1000 }");
    assert_has(&run(&text, 1), &["but consumer_byte_rate=50 still throttles the consumers"]);
}

#[test]
fn a_paused_member_explains_a_wait_only_until_its_session_expires() {
    let text = "format = 1
        name = 'a'
        cluster = { brokers = 3, coordination = 'zookeeper' }
        broker.config.offsets.topic.num.partitions = 1
        topic = [{ name = 't' }]
        producer = [{ topic = 't', rate = '2/s' }]
        fault = [
            { at = '12s', for = '40s', pause = 'client(g-0)' },
            { at = '18s', for = '15s', partition.isolate = 'broker(2)' },
        ]";
    let members = group("config.session.timeout.ms = 10000").replace("members = 1", "members = 2");
    let out = run(&format!("{text}\n{members}"), 0);
    assert_has(&out, &["g-0 was paused", "its partition of __consumer_offsets waited for a follower"]);
}

#[test]
fn a_member_keeps_its_partition_of_a_recreated_topic() {
    let pause = fault("pause = 'client(g-0)'\nfor = '20s'").replace("12s", "25s");
    let tables =
        [group("").replace("members = 1", "members = 2"), fault("admin.recreate_topic = 't'"), pause];
    assert_has(
        &run(&scenario("", &tables.concat()), 1),
        &["g-0 was paused and still assigned the partition"],
    );
}
