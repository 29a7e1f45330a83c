//! The length and the reason of waits in which several faults or conditions overlap.

use crate::applications::{fault, group, scenario, with_broker};
use crate::summary::{assert_has, run};

#[test]
fn an_outage_starts_before_a_later_leader_change() {
    let faults = fault("partition = { isolate = 'clients', from = 'brokers' }\nfor = '20s'")
        + &fault("reassign = { partition = 't/0', replicas = [1] }").replace("12s", "26s")
        + &fault("reassign = { partition = 't/0', replicas = [0] }").replace("12s", "29s");
    let text = scenario("", &(faults + "[[phase]]\nname = 'run'\nfor = '50s'"))
        .replace("cluster.brokers = 1", "cluster.brokers = 2");
    assert_has(&run(&text, 0), &["writes were unavailable for 2", "(a network fault at the producer)"]);
}

#[test]
fn writes_wait_for_a_follower_whose_log_directory_has_failed() {
    let failure = fault("disk = { target = 'broker(0)', dir = '/b', mode = 'error' }")
        + "[[phase]]\nname = 'run'\nfor = '60s'";
    let text = with_broker(&scenario("keys = { dist = 'uniform', n = 50 }", &failure), "log.dirs = '/a,/b'")
        .replace("cluster.brokers = 1", "cluster = { brokers = 3, mode = 'isolated' }")
        .replace("name = 't'", "name = 't', partitions = 6, replication_factor = 3");
    assert_has(&run(&text, 0), &["whose log directory had failed (replica.lag.time.max.ms=30000)"]);
}

#[test]
fn records_that_are_rejected_for_their_content_are_no_outage() {
    let change = "alter = { topic = 't', config.cleanup.policy = 'compact' }";
    let out = run(&scenario("", &(fault(change) + "[[phase]]\nname = 'run'\nfor = '40s'")), 1);
    assert!(out.contains("INVALID_RECORD") && !out.contains("unavailable"), "{out}");
}

#[test]
fn a_fetch_stays_unanswered_after_its_broker_has_restarted_from_a_power_loss() {
    let outage = fault("crash = { target = 'leader(t/0)', mode = 'power' }\nfor = '2s'");
    let text = scenario("", &(group("") + &outage + "[[phase]]\nname = 'run'\nfor = '60s'"))
        .replace("cluster.brokers = 1", "cluster = { brokers = 3, mode = 'isolated' }")
        .replace("factor = 1", "factor = 3")
        .replace("name = 't'", "name = 't', replication_factor = 3")
        .replace("topic = 't'", "topic = 't'\nconfig.request.timeout.ms = 2000");
    assert_has(&run(&text, 0), &["got no response: request.timeout.ms=30000"]);
}

#[test]
fn a_running_exactly_once_instance_restores_a_task_that_it_has_lost() {
    let stream = "[data]\ntask_state = '1GB'\n[[stream]]\nname = 'a'\ninstances = 2
        config.processing.guarantee = 'exactly_once_v2'
        sql = \"CREATE STREAM t (id STRING KEY, a INT) WITH (kafka_topic = 't', value_format = 'json'); \
        CREATE TABLE n AS SELECT id, COUNT(*) AS n FROM t GROUP BY id;\"\n";
    let cut = fault("partition = { isolate = 'client(a-0)+client(a-1)', from = 'brokers' }\nfor = '80s'");
    let text = scenario("keys = { dist = 'uniform', n = 50 }\nvalues.a = [1]", &format!("{stream}{cut}"))
        .replace("name = 't'", "name = 't', partitions = 4")
        .replace("2/s", "10/s")
        + "[[phase]]\nname = 'run'\nfor = '240s'";
    assert_has(&run(&text, 0), &["discards the state of a task whose transaction fails"]);
}

/// Returns a scenario with three brokers and a replicated topic with these configs, and the producer's keys.
fn replicated(configs: &str, producer: &str, tables: &str) -> String {
    scenario(producer, &format!("{tables}[[phase]]\nname = 'run'\nfor = '100s'"))
        .replace("cluster.brokers = 1", "cluster = { brokers = 3, mode = 'isolated' }")
        .replace(
            "name = 't'",
            &format!("name = 't', replication_factor = 3, config.min.insync.replicas = 2{configs}"),
        )
}

#[test]
fn an_outage_counts_although_its_records_are_rejected_afterwards() {
    let producer = "client = 'librdkafka'\nvalue_bytes = 5000";
    let text = replicated(
        ", config.max.message.bytes = 12000",
        producer,
        &fault("crash = 'leader(t/0)'\nfor = '20s'"),
    );
    assert_has(&run(&text, 1), &["MESSAGE_TOO_LARGE", "writes to t/0 unavailable for 1"]);
}

#[test]
fn limited_bandwidth_between_brokers_is_not_an_unreachable_leader() {
    let link = fault("link = { between = ['brokers', 'brokers'], bandwidth = '80kbit' }\nfor = '60s'");
    let out = run(&replicated("", "value_bytes = 15000", &link), 0);
    assert!(!out.contains("leader unreachable"), "{out}");
    assert_has(&out, &["followers on links with limited bandwidth"]);
}

#[test]
fn a_rolling_restart_with_an_offline_log_directory_names_it() {
    let faults = fault("disk = { target = 'broker(2)', dir = '/b', mode = 'error' }\nfor = '8s'")
        + &fault("rolling_restart = { target = 'brokers', down = '8s', gap = '2s' }").replace("12s", "45s");
    let text = replicated(", partitions = 4", "keys = { dist = 'uniform', n = 50 }", &faults);
    let out = run(&with_broker(&text, "log.dirs = '/a,/b'"), 0);
    assert_has(
        &out,
        &["log directory /b of broker-2 was offline", "restarting the broker with the offline log directory"],
    );
}

#[test]
fn processing_fetched_records_that_were_deleted_since_is_progress() {
    let member =
        group("client = 'librdkafka'\nprocessing_per_record = '2s'") + "[[phase]]\nname = 'run'\nfor = '60s'";
    let text = with_broker(
        &scenario("", &member),
        "log.retention.check.interval.ms = 2000\nlog.initial.task.delay.ms = 0",
    )
    .replace("name = 't'", "name = 't', config = { retention.ms = 10000, segment.ms = 5000 }");
    let out = run(&text, 0);
    assert!(
        out.contains("behind") && !out.contains("no progress on t/0 for 1") && !out.contains("new reads"),
        "{out}"
    );
}

#[test]
fn a_record_that_is_skipped_after_a_crash_is_lost_to_the_offset_reset() {
    let keys = "client = 'librdkafka'\nconfig.enable.auto.commit = false\npoison = { at = '31s', on_failure = 'crash' }";
    let tables = group(keys).replace("'earliest'", "'latest'")
        + "[[restart_policy]]\ntarget = 'members(g)'\n[[phase]]\nname = 'run'\nfor = '100s'";
    let out = run(&scenario("records = 2", &tables).replace("2/s", "2/m"), 1);
    assert_has(&out, &["2 records never consumed in t/0: the group had no committed offset"]);
    assert!(!out.contains("always fails"), "{out}");
}

#[test]
fn a_shorter_socket_timeout_is_not_advised_alone_if_records_expire_first() {
    let producer = "client = 'librdkafka'\nconfig.message.timeout.ms = 5000";
    let text =
        replicated("", producer, &fault("crash = { target = 'leader(t/0)', mode = 'power' }\nfor = '40s'"));
    let text = format!("controller.config.broker.session.timeout.ms = 5500\n{text}");
    assert_has(
        &run(&text, 1),
        &["a higher message.timeout.ms, which ends that wait now, together with a lower socket.timeout.ms"],
    );
}

#[test]
fn a_lost_quorum_is_reported_although_no_client_notices_it() {
    let text = |target: &str| replicated("", "", &fault(&format!("shutdown = '{target}'\nfor = '40s'")));
    assert_has(&run(&text("controller(0)+controller(1)"), 0), &["the controllers had no quorum for 4"]);
    assert!(!run(&text("controller(0)"), 0).contains("quorum"));
}

#[test]
fn too_few_running_replicas_are_the_cause_even_without_a_quorum() {
    let stop = |n: u8, at: &str| fault(&format!("shutdown = 'broker({n})'\nfor = '40s'")).replace("12s", at);
    let text = replicated("", "", &(stop(0, "12s") + &stop(2, "12s"))).replace("isolated", "combined");
    assert_has(&run(&text, 0), &["(ISR below min.insync.replicas)"]);
}

#[test]
fn the_lag_of_a_transaction_marker_is_explained() {
    let member = group("config.enable.auto.commit = false");
    let text = |producer| scenario(producer, &member);
    assert_has(
        &run(&text("records = 40\nconfig.transactional.id = 'x'"), 0),
        &["kafka-consumer-groups shows 1 more"],
    );
    assert!(!run(&text("records = 40"), 0).contains("kafka-consumer-groups"));
}

#[test]
fn a_changelog_that_only_restorations_read_has_no_read_outage() {
    let out = run(PAUSED_STREAM, 0);
    assert!(out.contains("aborted 1 transaction") && !out.contains("-changelog/0 reads stop"), "{out}");
    assert!(!out.contains("reads were unavailable"), "{out}");
}

/// An exactly-once application that restores a task at its start, and again after a pause within a transaction.
const PAUSED_STREAM: &str = r#"
format = 1
name = "a"
[broker.config]
min.insync.replicas = 2
default.replication.factor = 3
[[topic]]
name = "orders"
partitions = 3
replication_factor = 3
config = {}
[[producer]]
topic = "orders"
rate = "10/s"
keys = {dist="uniform",n=50}
values = {shop=["a","b","c","d","e"],amount={uniform=[1,100]}}
[[stream]]
name = "st"
instances = 2
config = {processing.guarantee="exactly_once_v2",statestore.cache.max.bytes=0}
sql = """
CREATE STREAM orders (id VARCHAR KEY, shop VARCHAR, amount BIGINT) WITH (kafka_topic='orders', value_format='json');
CREATE TABLE totals AS SELECT id, SUM(amount) AS total FROM orders GROUP BY id EMIT CHANGES;
"""
[[fault]]
when = "time() >= 30s && lso(totals/0) < hw(totals/0)"
pause = "members(st)"
for = "25s"
[[phase]]
name = "run"
for = "100s"
[data]
task_state = "1GB"
"#;

#[test]
fn a_deleted_topic_is_the_reason_for_an_outage_and_for_a_transaction_timeout() {
    let deletion = fault("admin.delete_topic = 't'") + "[[phase]]\nname = 'run'\nfor = '40s'";
    let out = |seconds: u32| {
        let producer = format!(
            "client = 'librdkafka'\nconfig = {{ transactional.id = 'x', transaction.timeout.ms = {seconds}000 }}"
        );
        run(&with_broker(&scenario(&producer, &deletion), "auto.create.topics.enable = false"), 1)
    };
    assert_has(&out(15), &["writes were unavailable for 36", "(the topic was deleted)"]);
    let timed_out = out(8);
    assert!(
        timed_out.contains("aborted after deletion of t") && !timed_out.contains("ms=900000"),
        "{timed_out}"
    );
}

#[test]
fn librdkafka_writes_to_a_re_created_topic_before_it_learns_the_new_id() {
    let out = run(&kafkasim::soak::file(kafkasim::soak::Kind::Deployments, 304), 0);
    assert!(out.contains("a client re-created orders") && !out.contains("were unavailable"), "{out}");
}

#[test]
fn an_outage_ends_when_its_producer_writes_to_another_partition() {
    let text = "format = 1
        name = 'a'
        topic = [{ name = 't', partitions = 3, replication_factor = 3, config.min.insync.replicas = 2 }]
        producer = [{ topic = 't', rate = '10/s', config.delivery.timeout.ms = 30010 }]
        fault = [{ at = '10s', for = '60s', partition = { isolate = 'clients', from = 'brokers' } }]";
    let out = run(text, 1);
    assert!(out.contains("writes were unavailable for 61.") && !out.contains("have not resumed"), "{out}");
}

#[test]
fn an_outage_ends_when_a_stale_leader_acknowledges_the_last_records() {
    let text = "format = 1
        name = 'a'
        cluster = { brokers = 3, mode = 'isolated' }
        topic = [{ name = 't', assignment = [[0, 1, 2]] }]
        producer = [{ topic = 't', rate = '500/s', records = 1200, config = { acks = '1', enable.idempotence = false } }]
        fault = [
          { at = '4.5s', pause = 'client(p-0)', for = '11s' },
          { at = '5s', partition = { isolate = 'broker(0)', from = 'brokers + controllers' }, for = '20s' },
        ]
        phase = [{ name = 'run', for = '40s' }]
        expect.accept = ['lost']";
    assert_has(&run(text, 0), &["writes to t/0 unavailable for 10."]);
}

#[test]
fn reads_that_resume_in_the_last_instant_have_resumed() {
    let text = "format = 1
        name = 'a'
        seed = '7'
        topic = [{ name = 't', partitions = 2, replication_factor = 3, config.min.insync.replicas = 2 }]
        producer = [{ topic = 't', rate = '200/s' }]
        consumer = [{ topic = 't', config.auto.offset.reset = 'earliest' }]
        fault = [{ at = '4s', crash = { target = 'brokers', mode = 'power' }, for = '1s' }]
        phase = [{ name = 'run', for = '5s' }]
        expect.accept = ['lost']";
    let out = run(text, 0);
    assert!(out.contains("reads resume") && !out.contains("have not resumed"), "{out}");
}

#[test]
fn retries_behind_an_expired_batch_prolong_an_outage() {
    let producer = "config = { delivery.timeout.ms = 30000, request.timeout.ms = 3000 }";
    let faults = fault("error = { request = 'Produce', code = 'OUT_OF_ORDER_SEQUENCE_NUMBER' }\nfor = '20s'");
    let out = run(&scenario(producer, &(faults + "[[phase]]\nname = 'run'\nfor = '50s'")), 0);
    assert_has(&out, &["the producer kept retrying after OUT_OF_ORDER_SEQUENCE_NUMBER"]);
}

#[test]
fn a_group_without_offsets_and_a_reset_policy_names_both() {
    let tables = group("").replace("earliest", "none") + &fault("shutdown = 'members(g)'\nfor = '30s'");
    assert_has(
        &run(&scenario("", &tables), 1),
        &["the group had no committed offset, and auto.offset.reset=none"],
    );
}

#[test]
fn a_controlled_shutdown_waits_for_a_controller() {
    let faults = fault("crash = 'controllers'\nfor = '50s'")
        + &fault("shutdown = 'broker(0)'\nfor = '1s'").replace("12s", "20s");
    let cluster = "cluster = { brokers = 1, controllers = 1, mode = 'isolated' }";
    let out = run(&scenario("", &faults).replace("cluster.brokers = 1", cluster), 0);
    assert_has(&out, &["the controlled shutdown of broker-0 took 50"]);
}

#[test]
fn an_idle_partition_with_a_new_leader_has_a_consumer() {
    let cut = fault(
        "partition = { groups = ['broker(0)+client(p-0)', 'broker(1)+broker(2)+controllers+members(g)'] }\nfor = '50s'",
    );
    let text = scenario("", &(group("") + &cut))
        .replace("cluster.brokers = 1", "cluster = { brokers = 3, controllers = 1, mode = 'isolated' }")
        .replace("factor = 1", "factor = 3")
        .replace("name = 't'", "name = 't', assignment = [[0, 1, 2]], config.min.insync.replicas = 2");
    let out = run(&text, 0);
    assert!(!out.contains("had no consumer"), "{out}");
}

#[test]
fn a_dns_outage_affects_only_new_connections() {
    let dns = fault("partition = { isolate = 'clients', links = 'new' }\nfor = '30s'");
    assert!(!run(&scenario("", &dns), 0).contains("unavailable"));
    let out = run(&scenario("", &(dns + &fault("reset = 'clients'").replace("12s", "20s"))), 0);
    assert_has(&out, &["writes were unavailable for 2", "(a network fault at the producer)"]);
}

#[test]
fn an_outage_lasts_until_its_idle_producer_is_reachable_again() {
    let cut = fault("partition = { isolate = 'clients' }\nfor = '25s'").replace("12s", "70s")
        + "[[phase]]\nname = 'run'\nfor = '170s'";
    let text = scenario("config = { delivery.timeout.ms = 6000, request.timeout.ms = 3000 }", &cut)
        .replace("2/s", "45/h");
    let out = run(&text, 1);
    assert_has(&out, &["writes to t/0 unavailable for 14."]);
}

#[test]
fn a_follower_on_a_half_open_connection_is_not_taken_for_a_producer_that_waits() {
    let faults = fault("half_open = { between = ['broker(1)', 'broker(2)'] }")
        + &fault("partition = { isolate = 'broker(2)', from = 'broker(0)' }\nfor = '2s'")
        + &fault("crash = 'broker(0)'\nfor = '60s'").replace("12s", "13s");
    let text = scenario("", &faults)
        .replace("cluster.brokers = 1", "cluster = { brokers = 3, mode = 'isolated' }")
        .replace("name = 't'", "name = 't', assignment = [[0, 1, 2]] }, { name = 'u', assignment = [[1, 2]]");
    let out = run(&text, 0);
    assert!(out.contains("did not fetch from the new leader") && !out.contains("former leader"), "{out}");
}
