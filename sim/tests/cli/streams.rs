//! `kafkasim sql`, `[[stream]]`, and `docs/guides/streams.md`.

use serde_json::Value as Json;

use super::applications::assert_caught;
use super::summary::{assert_has, run};
use super::support::{directory, kafkasim, read, root};

/// Returns the text of the guide between two markers.
fn of_guide(from: &str, to: &str) -> String {
    read(&root(), "docs/guides/streams.md").split_once(from).unwrap().1.split_once(to).unwrap().0.to_owned()
}

fn scenario() -> String {
    let topic = "[[topic]]\nname = \"orders\"\n[[phase]]\nname = \"run\"\nfor = \"5s\"";
    format!("format = 1\nname = \"s\"\n{topic}\n{}", of_guide("```toml\n", "```"))
}

#[test]
fn the_query_of_the_guide_prints_the_documented_output() {
    let ended = kafkasim(
        &root(),
        &["sql", &of_guide("$ kafkasim sql '", "'"), "--topic-file", "docs/guides/orders.jsonl"],
    );
    assert_eq!(ended.out, of_guide("```text\n", "```"), "{ended:?}");
}

#[test]
fn until_limits_a_pull_query_and_an_invalid_line_is_reported() {
    let dir = directory(&[("a.jsonl", "{\"n\": 1}\n{\"n\": 2.5}\n{\"n\": 4}\n"), ("b.jsonl", "{}\n{")]);
    let sql = "CREATE TABLE t AS SELECT SUM(n) s FROM a GROUP BY 1; SELECT s FROM t";
    let ended = kafkasim(dir.path(), &["sql", sql, "--topic-file=a.jsonl", "--until=2", "--format=json"]);
    assert_eq!(ended.out, "{\"S\":3.5}\n", "{ended:?}");
    let ended = kafkasim(dir.path(), &["sql", sql, "--topic-file=b.jsonl"]);
    assert!(ended.code == Some(65) && ended.err.contains("b.jsonl:2: invalid JSON"), "{ended:?}");
}

#[test]
fn the_application_of_the_guide_passes_and_serves_queries() {
    let dir = directory(&[("s.toml", &scenario())]);
    let ended =
        kafkasim(dir.path(), &["run", "s.toml", "--determinism-check", "--set=checks.stream-results=error"]);
    assert!(ended.out.starts_with("PASS") && ended.out.contains("\n  query "), "{ended:?}");
}

#[test]
fn sql_errors_have_positions_in_the_scenario_file() {
    let dir = directory(&[(
        "s.toml",
        &scenario().replace("SUM(amount)", "SUM(amonut)").replace("* FROM revenue", "* FROM revenu"),
    )]);
    let ended = kafkasim(dir.path(), &["run", "s.toml"]);
    for expected in ["s.toml:20:42", "did you mean `AMOUNT`?", "s.toml:22:15", "2 errors"] {
        assert!(ended.err.contains(expected), "{expected}: {}", ended.err);
    }
}

#[test]
fn a_line_has_a_window_and_a_position_and_a_registry_format_has_a_note() {
    let line =
        r#"{"key": {"a": 1, "b": 2}, "value": {"n": 1.50}, "window": [0, 5], "partition": 3, "offset": 8}"#;
    let sql =
        "CREATE STREAM v (a INT KEY, b INT KEY, n DECIMAL(3, 2)) WITH (format='avro', window_type='session');
        SELECT n, ROWPARTITION + ROWOFFSET AS place FROM v";
    let ended = kafkasim(
        directory(&[("v.jsonl", line)]).path(),
        &["sql", sql, "--topic-file=v.jsonl", "--format=json"],
    );
    let expected = r#"{"after":1,"topic":"query_1","key":{"A":1,"B":2},"value":{"N":1.50,"PLACE":11},"timestamp":0,"window":[0,5]}"#;
    assert_eq!(
        (ended.out.trim(), ended.err.contains("the AVRO encoding of v is not simulated")),
        (expected, true)
    );
}

#[test]
fn several_joins_and_collecting_aggregates_are_exact_after_a_crash() {
    let text = read(&root(), "scenarios/streams/enriched-orders.toml");
    let out = run(&text.replace("value_format='json'", "value_format='avro'"), 0);
    assert_has(&out, &["PASS: ", "the AVRO encoding of orders is not simulated"]);
    // The bug needs uncommitted aggregates in a changelog at the crash, as about half of the seeds have.
    let unchecked = format!("seed = '2'\n{}", text.replace("[checks]\nstream-results = \"error\"", ""));
    assert_caught(&unchecked, "W06", "stream-results");
}

#[test]
fn a_standby_shortens_restoration_and_tasks_move_back() {
    let (dir, file) = (directory(&[]), root().join("scenarios/streams/rolling-deployment.toml"));
    let most_restored = |standbys: u32| {
        let set = format!("--set=stream.revenue.config.num.standby.replicas={standbys}");
        let ended = kafkasim(
            dir.path(),
            &["run", file.to_str().unwrap(), &set, "--set=checks.tasks-balanced=error", "--format=json"],
        );
        assert_eq!(ended.code, Some(0), "{ended:?}");
        let report: Json = serde_json::from_str(&ended.out).unwrap();
        let task_migrations = report["streams"]["revenue"]["task_migrations"].as_array().unwrap();
        task_migrations.iter().map(|one| one["restored_records"].as_u64().unwrap()).max().unwrap()
    };
    assert!(most_restored(1) * 3 < most_restored(0));
}

#[test]
fn an_application_blocked_by_its_configuration_is_permitted() {
    for guarantee in ["exactly_once_v2", "at_least_once"] {
        let text = scenario().replace("exactly_once_v2", guarantee);
        for (text, why) in [
            (text.replace("num.standby.replicas = 1", "max.request.size = 100"), "RecordTooLargeException"),
            (
                text + "[broker.config]\noffsets.topic.replication.factor = 4",
                "offsets.topic.replication.factor=4",
            ),
        ] {
            let ended = kafkasim(directory(&[("s.toml", &text)]).path(), &["run", "s.toml"]);
            assert!(ended.out.starts_with("PERMITTED") && ended.out.contains(why), "{ended:?}");
        }
    }
}

#[test]
fn plain_lines_keep_their_timestamps_and_unqueried_outputs_are_printed() {
    let lines = "{\"key\": \"a\", \"value\": 5, \"unit\": \"x\", \"timestamp\": 90}\n";
    let dir = directory(&[("a.jsonl", lines), ("b.jsonl", "{\"key\": \"k\", \"value\": \"plain\"}\n")]);
    let sql = "SELECT ROWVAL FROM b EMIT CHANGES; CREATE TABLE t AS SELECT MAX(ROWTIME + value) m FROM a GROUP BY unit; SELECT m FROM t";
    let ended =
        kafkasim(dir.path(), &["sql", sql, "--topic-file=a.jsonl", "--topic-file=b.jsonl", "--format=json"]);
    assert!(
        ended.out.contains("{\"ROWVAL\":\"plain\"}") && ended.out.ends_with("}\n{\"M\":95}\n"),
        "{ended:?}"
    );
}

#[test]
fn late_skipped_or_uncheckable_records_neither_pass_nor_fail() {
    let late = scenario().replace("1 MINUTE, GRACE PERIOD 10 SECONDS", "1 SECOND, GRACE PERIOD 0 SECONDS");
    let deleted = scenario().replace("for = \"5s\"", "for = \"10s\"")
        + "[[fault]]\nat = \"10s\"\nadmin = { delete_records = { partition = \"orders/0\", before = 1 } }";
    for (text, word, why) in [
        (late, "PERMITTED", "windows had closed"),
        (
            scenario().replace("shop VARCHAR", "shop BIGINT").replace("shop = 'a'", "shop = 1"),
            "PERMITTED",
            "do not match the columns",
        ),
        (
            deleted + "\n[expect]\naccept = [\"lost\", \"unread\"]",
            "INCONCLUSIVE",
            "revenue cannot be checked",
        ),
    ] {
        let ended = kafkasim(directory(&[("s.toml", &text)]).path(), &["run", "s.toml"]);
        let output = ended.out.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(output.starts_with(word) && output.contains(why), "{ended:?}");
    }
}

/// The application starts after the deletion of its input, and reads it from an isolated leader.
const READS_A_DELETED_TOPIC: &str = r#"
format = 1
name = "a"
seed = "2026123000421"
cluster = { coordination = "zookeeper", brokers = 4, controllers = 1 }
network = { latency = { dist = "lognormal", median = "20ms", p99 = "200ms" } }
controller.config = { zookeeper.session.timeout.ms = 4000 }
broker.config = { offsets.topic.num.partitions = 1, group.initial.rebalance.delay.ms = 500 }
topic = [{ name = "orders" }]
producer = [{ topic = "orders", rate = "20/s", values = { shop = ["a"] } }, { topic = "orders", rate = "5/s" }]
group = [{ id = "billing", members = 2, topics = ["orders"] }]
fault = [
    { at = "4s", admin = { recreate_topic = "orders" } },
    { on = { point = "replica.became_follower", node = "broker(2)" }, reset = "controller(0)" },
    { at = "3s", partition = { isolate = "random(2, brokers)", from = "brokers + controllers" } },
]
phase = [{ name = "chaos", for = "7s" }]

[[stream]]
name = "tally"
instances = 2
sql = "CREATE STREAM orders (id STRING KEY, shop STRING); SELECT COUNT(*) FROM orders GROUP BY shop"
config = { replication.factor = 3 }
"#;

#[test]
fn results_from_a_topic_that_was_read_after_its_deletion_cannot_be_checked() {
    let out = run(READS_A_DELETED_TOPIC, 2);
    assert_has(&out, &["INCONCLUSIVE", "query_1 cannot be checked"]);
}

/// The application starts after its input was re-created, and reads only the new topic.
const READS_A_RECREATED_TOPIC: &str = r#"
format = 1
name = "a"
cluster = { coordination = "zookeeper", brokers = 3 }
topic = [{ name = "orders", replication_factor = 3 }]
producer = [{ topic = "orders", rate = "20/s", values = { shop = ["a"] } }]
fault = [
    { at = "0s", partition = { isolate = "client(tally-0)", from = "brokers" }, for = "10s" },
    { at = "5s", admin = { recreate_topic = "orders" } },
    { at = "18s", crash = "client(tally-0)", for = "1s" },
]
phase = [{ name = "run", for = "25s" }]
expect = { accept = ["topic-replaced", "deleted-by-request"] }

[[stream]]
name = "tally"
sql = "CREATE STREAM orders (id STRING KEY, shop STRING); SELECT COUNT(*) FROM orders GROUP BY shop"
config = { processing.guarantee = "exactly_once_v2", max.poll.records = 2 }
"#;

#[test]
fn a_deleted_topic_that_was_not_read_does_not_explain_missing_results() {
    let out = run(READS_A_RECREATED_TOPIC, 0);
    assert!(!out.contains("stream-results skipped"), "{out}");
    assert_caught(READS_A_RECREATED_TOPIC, "C05", "stream-results");
}
