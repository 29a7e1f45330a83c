//! `kafkasim sql`, `[[stream]]`, and `docs/guides/streams.md`.

use serde_json::Value as Json;

use crate::support::{directory, kafkasim, read, root};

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
    assert!(ended.out.starts_with("PASS") && ended.out.contains("\n  - SELECT "), "{ended:?}");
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
fn a_standby_shortens_restoration_and_tasks_move_back() {
    let dir = directory(&[]);
    let file = root().join("scenarios/streams/rolling-deployment.toml");
    let most_restored = |standbys: u32| {
        let set = format!("--set=stream.revenue.config.num.standby.replicas={standbys}");
        let ended = kafkasim(dir.path(), &["run", file.to_str().unwrap(), &set, "--format=json"]);
        assert_eq!(ended.code, Some(0), "{ended:?}");
        let report: Json = serde_json::from_str(&ended.out).unwrap();
        let task_migrations = report["clients"]["streams"]["revenue"]["task_migrations"].as_array().unwrap();
        task_migrations.iter().map(|migration| migration["restored_records"].as_u64().unwrap()).max().unwrap()
    };
    assert!(most_restored(1) * 3 < most_restored(0));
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
