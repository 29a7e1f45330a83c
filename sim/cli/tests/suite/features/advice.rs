//! The suggestions for common effects, each confirmed by its rerun.

use reports::model::ChangeStatus;

use crate::support::{
    assert_remedy, directory, execute, fault, group, read, rerun, root, scenario, with_broker,
};

fn shipped(name: &str) -> String {
    read(&root(), &format!("scenarios/{name}.toml"))
}

/// Returns a scenario with one partition on these brokers, and one fault that lasts 12 seconds.
fn with_fault(replicas: &str, fault: &str) -> String {
    format!(
        "format = 1
         name = 'a'
         topic = [{{ name = 't', assignment = [{replicas}] }}]
         producer = [{{ topic = 't', rate = '2/s', config = {{ request.timeout.ms = 1000, delivery.timeout.ms = 5000 }} }}]
         phase = [{{ name = 'run', for = '20s' }}]
         fault = [{{ at = '6s', for = '12s', {fault} }}]"
    )
}

fn crashed_member(keys: &str) -> String {
    scenario("", &(fault("crash = 'members(g)'\nfor = '1s'") + &group(keys)))
}

fn stream(keys: &str, action: &str) -> String {
    let table = "[[stream]]
        name = 's'
        instances = 2
        sql = \"\"\"CREATE STREAM t (id VARCHAR KEY, a BIGINT) WITH (kafka_topic='t', value_format='json');
                 CREATE TABLE o AS SELECT id, SUM(a) AS n FROM t GROUP BY id EMIT CHANGES;\"\"\"";
    let producer = "keys = { dist = 'uniform', n = 20 }\nvalues.a.uniform = [1, 9]";
    scenario(producer, &format!("{}{table}\n{keys}", fault(&format!("{action}\nfor = 'forever'"))))
        .replace("name = 't'", "name = 't', partitions = 2")
}

#[test]
fn the_remedy_for_each_config_that_blocks_a_group_works() {
    let reader = |keys| scenario("", &group(keys));
    let transform = |keys: &str| {
        let table = "[[transform]]\nname = 'c'\nmembers = 1\nfrom = 't'\nto = 'u'\nconfig.auto.offset.reset = 'earliest'";
        scenario("", &format!("{table}\n{keys}")).replace("{ name = 't' }", "{ name = 't' }, { name = 'u' }")
    };
    for (text, remedy) in [
        (reader("").replace("earliest", "none"), "auto.offset.reset=earliest"),
        (
            reader("").replace("topic.replication.factor = 1", "topic.replication.factor = 3"),
            "offsets.topic.replication.factor=1",
        ),
        (reader("config.session.timeout.ms = 5000"), "session.timeout.ms=6000"),
        (reader("processing = '8s'\nconfig.max.poll.interval.ms = 6000"), "max.poll.interval.ms=16000"),
        (
            reader("config.fetch.max.wait.ms = 40000\nconfig.fetch.min.bytes = 900000"),
            "fetch.max.wait.ms=7500",
        ),
        (reader("config.request.timeout.ms = 100\n[network]\nlatency = '60ms'"), "request.timeout.ms=1240"),
        (transform("config.transaction.timeout.ms = 3600000"), "transaction.timeout.ms=900000"),
        (
            transform("processing = '20s'\nconfig.transaction.timeout.ms = 5000"),
            "transaction.timeout.ms=40000",
        ),
    ] {
        assert_remedy(&text, remedy);
    }
}

#[test]
#[ignore = "a campaign"]
fn shipped_deployments_have_their_remedies() {
    for (name, change) in [
        (
            "one-topic-fills-every-disk",
            "topic clicks: retention.bytes=1048576, segment.bytes=1048576; brokers: log.retention.check.interval.ms=5000",
        ),
        ("patching-with-two-replicas", "replication_factor=3"),
        ("scale-down-without-reassignment", "reassigned off brokers [3, 4, 5] first"),
        ("stretch-two-and-a-half", "min.insync.replicas=3"),
    ] {
        assert_remedy(&shipped(&format!("deployments/{name}")), change);
    }
}

#[test]
#[ignore = "a campaign"]
fn the_changes_for_shipped_scenarios_are_valid() {
    let mut invalid = Vec::new();
    for folder in ["recipes", "deployments"] {
        for file in scenarios::shipped::files(&root().join("scenarios").join(folder)).unwrap() {
            let changes = rerun(&shipped(&format!("{folder}/{}", file.name)), 3).changes.into_iter();
            invalid.extend(
                changes
                    .filter(|change| change.status == ChangeStatus::Invalid)
                    .map(|change| (file.name.clone(), change.description)),
            );
        }
    }
    assert_eq!(invalid, []);
}

#[test]
fn a_restart_after_a_scale_down_needs_a_reassignment() {
    let text = with_fault("[0, 1, 3]", "shutdown = 'broker(0)' }, { at = '4s', shutdown = 'broker(3)'")
        .replace("name = 't',", "name = 't', config.min.insync.replicas = 2,");
    assert_remedy(&(text + "\ncluster.brokers = 4"), "topics: reassigned off brokers [3] first");
}

#[test]
fn a_timeout_outlasts_the_isolation_of_a_producer() {
    let report = assert_remedy(
        &with_fault("[0]", "partition = { isolate = 'clients' }"),
        "delivery.timeout.ms=120000",
    );
    assert_eq!(report.changes[0].reductions[0].size, 0);
}

#[test]
fn a_shorter_session_comes_with_the_settings_that_kafka_needs_for_it() {
    assert_remedy(
        &with_broker(
            &crashed_member("config.heartbeat.interval.ms = 15000"),
            "group.min.session.timeout.ms = 30000",
        ),
        "group g: session.timeout.ms=10000, heartbeat.interval.ms=3000; brokers: group.min.session.timeout.ms=10000",
    );
    assert_remedy(
        &crashed_member("config.group.protocol = 'consumer'"),
        "brokers: group.consumer.session.timeout.ms=10000, group.consumer.min.session.timeout.ms=10000",
    );
}

#[test]
fn a_longer_session_outlasts_the_absence_of_the_member() {
    let cut = fault("partition = { isolate = 'client(g-0)' }\nfor = '25s'");
    let members = group("config.session.timeout.ms = 6000").replace("members = 1", "members = 2");
    assert_remedy(&scenario("", &(cut + &members)).replace("2/s", "20/s"), "session.timeout.ms=40000");
}

#[test]
fn a_stream_instance_leaves_its_group_at_a_clean_close() {
    assert_remedy(
        &stream("", "shutdown = 'client(s-0)'"),
        "stream s: leaves_group=true (CloseOptions.leaveGroup)",
    );
}

#[test]
fn a_lower_transaction_timeout_releases_the_readers_of_a_stopped_producer() {
    let other = "[[producer]]\nname = 'q'\ntopic = 't'\nrate = '1/s'\n";
    let tables = group("config.isolation.level = 'read_committed'")
        + other
        + &fault("crash = 'client(p-0)'\nfor = 'forever'");
    assert_remedy(
        &scenario("config.transactional.id = 'job'", &tables),
        "producer p: transaction.timeout.ms=10000",
    );
}

#[test]
fn a_quota_is_raised_to_twice_the_write_rate() {
    let quota = fault("admin.quota = { client = 'p-0', producer_byte_rate = 1000 }");
    let producer = "value_bytes = 9900\nconfig = { delivery.timeout.ms = 6000, request.timeout.ms = 3000 }";
    assert_remedy(&scenario(producer, &quota), "producer_byte_rate=40000");
}

#[test]
fn librdkafka_stores_offsets_after_processing() {
    let member = group("client = 'librdkafka'\nprocessing = '8s'\nconfig.auto.commit.interval.ms = 500");
    let text = scenario("", &(member + "[[fault]]\nat = '18s'\ncrash = 'members(g)'\nfor = '1s'"));
    assert_remedy(&text, "group g: enable.auto.offset.store=false");
}

#[test]
fn harm_that_needs_no_fault_is_not_blamed_on_one() {
    let summary = |producer: &str| {
        let text = format!(
            "format = 1
             name = 'a'
             topic = [{{ name = 't', assignment = [[0]] }}]
             producer = [{{ topic = 't', rate = '2/s', {producer} }}]
             phase = [{{ name = 'run', for = '15s' }}]
             fault = [{{ at = '3s', for = '8s', crash = 'broker(0)' }}]"
        );
        let ended = execute(directory(&[("a.toml", &text)]).path(), &["run", "a.toml:1", "--reruns", "1"]);
        assert_eq!(ended.code, Some(1), "{ended:?}");
        ended.out.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let too_large = summary("value_bytes = 2000, config.max.request.size = 1000");
    assert!(too_large.contains("records failed also without any fault"), "{too_large}");
    let expired = summary("config = { request.timeout.ms = 1000, delivery.timeout.ms = 2000 }");
    assert!(!expired.contains("without any fault"), "{expired}");
}
