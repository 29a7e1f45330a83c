//! Tests of SQL statements, and errors with their locations.

use kafkasim_streams::format::RawRecord;
use kafkasim_streams::{Driver, Record, Topology, compile};

use crate::topology;

const SOURCES: &str = "CREATE STREAM s (k STRING KEY, n BIGINT, w STRING, none INT);\nCREATE TABLE t (k STRING PRIMARY KEY, n INT);\n";

/// Returns the contents of the last relation after processing one record of `s`.
fn results(sql: &str) -> Vec<Record> {
    let topology = topology(&format!("{SOURCES}{sql}"));
    let raw =
        RawRecord { key: Some("a".into()), value: Some(r#"{"N": 7, "w": "Käse"}"#.into()), timestamp: 5 };
    let written = Driver::new(&topology).pipe(0, raw).into_iter();
    written
        .filter(|(topic, _)| topic + 1 == topology.script.relations.len())
        .map(|(_, record)| record)
        .collect()
}

fn errors(sql: &str) -> Vec<String> {
    let text = format!("{SOURCES}{sql}");
    compile(&text, &[])
        .unwrap_err()
        .into_iter()
        .map(|error| format!("[{}] {}", &text[error.span], error.message))
        .collect()
}

#[test]
fn boilerplate_from_tutorials_is_accepted() {
    let sql = "SET 'auto.offset.reset' = 'earliest';
        CREATE OR REPLACE TABLE IF NOT EXISTS c WITH (replicas=2) AS SELECT k, COUNT() FROM s
        WINDOW TUMBLING (SIZE 1 SECOND, RETENTION 2 DAYS, GRACE PERIOD 1 SECOND) GROUP BY k";
    assert_eq!(results(sql)[0].value.to_string(), "(1)");
    assert_eq!(topology(&format!("{SOURCES}{sql}")).script.relations[2].replicas, Some(2));
}

#[test]
fn queries_can_be_chained_and_a_table_can_be_pull_queried() {
    let sql = "CREATE STREAM u WITH (value_format='delimited') AS SELECT w, n FROM s PARTITION BY w;
        INSERT INTO u SELECT w, n * 10 AS n FROM s PARTITION BY w;
        CREATE TABLE v AS SELECT w, SUM(n) total FROM u WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY w;
        SELECT * FROM v WHERE w = 'Käse'; SELECT * FROM v WHERE w = 'Brot'";
    let script = topology(&format!("{SOURCES}{sql}")).script;
    assert_eq!(script.pulls[0].evaluate(&script, results(sql))[0].to_string(), "(Käse, 0, 1000, 77)");
    assert_eq!(script.pulls[1].evaluate(&script, results(sql)), []);
}

#[test]
fn words_are_counted() {
    let sql = "CREATE STREAM unused (tags ARRAY<STRING>);
        CREATE STREAM lines AS SELECT k, SPLIT(w + ' und ' + w, ' ') AS words FROM s;
        CREATE STREAM words AS SELECT k, LCASE(EXPLODE(words)) AS word FROM lines WHERE words[-2] = SPLIT('und,', ',')[1];
        CREATE TABLE counts AS SELECT word, COUNT(*) FROM words GROUP BY word";
    let changes: Vec<String> =
        results(sql).iter().map(|record| format!("{} {}", record.key, record.value)).collect();
    assert_eq!(changes, ["käse (1)", "und (1)", "käse (2)"]);
}

#[test]
fn every_error_is_reported_once_with_its_location() {
    let sql = "CREATE STREAM a AS SELECT k, COUNT(*), n FROM s WHERE n + 1 GROUP BY k EMIT FINAL; SELECT 'ä' + nn, SUM(w) FROM s GROUP BY k;
        CREATE TABLE b AS SELECT k FROM s WINDOW TUMBLING (SIZE 1 WEEK) GROUP BY k;
        SELECT x FROM b; SELECT (n + ) FROM s; SELECT n FROM s JOIN t ON s.none = t.n; SELECT MAX(n), LENN(k) FROM t GROUP BY k;
        CREATE TABLE c (x DAY) WITH (value_format='xml'); INSERT INTO s SELECT * FROM s; SELECT * FROM ss";
    let expected = [
        "[a] this query produces a table",
        "[n] column `N` is neither grouped nor aggregated",
        "[n + 1] a condition must be BOOLEAN, not BIGINT",
        "[FINAL] EMIT FINAL needs WINDOW",
        "[nn] unknown column `nn`",
        "[SUM] `SUM` does not accept arguments of type (STRING)",
        "[WEEK] expected MILLISECONDS, SECONDS, MINUTES, HOURS or DAYS, found `WEEK`",
        "[)] expected an expression, found `)`",
        "[n] column `n` is ambiguous",
        "[s.none = t.n] the right table must be joined on its primary key",
        "[MAX] this aggregate is not supported on a table",
        "[LENN] unknown function `LENN`",
        "[c] a table needs a primary key",
        "[DAY] unknown type `DAY`",
        "['xml'] VALUE_FORMAT cannot be `xml`",
        "[s] this query would read its own output",
        "[ss] unknown stream or table `ss`",
    ];
    assert_eq!(errors(sql), expected);
}

#[test]
fn what_ksqldb_refuses_is_refused() {
    for (sql, expected) in [
        (
            "CREATE TABLE o AS SELECT COUNT(*) FROM s GROUP BY w",
            "[COUNT(*)] the key column `W` is missing from the projection",
        ),
        (
            "CREATE STREAM o AS SELECT s.k, w FROM s JOIN t ON w + 'x' = t.k",
            "[s.k, w] the key column `T_K` is missing",
        ),
        ("CREATE STREAM o AS SELECT k, k AS again, n FROM s", "[k] this key column is selected twice"),
        ("CREATE STREAM o AS SELECT k FROM s", "[k] the projection has no value column"),
        ("CREATE STREAM o AS SELECT k, ROWTIME FROM s", "[ROWTIME] `ROWTIME` is a reserved column name"),
        (
            "CREATE TABLE o AS SELECT k, w, COUNT(*) FROM s GROUP BY k, w",
            "[o] the KAFKA format supports only one column",
        ),
        (
            "CREATE STREAM o (m MAP<STRING, INT> KEY, n INT) WITH (format='json')",
            "[o] a key cannot contain a map",
        ),
        ("CREATE TABLE o (k INT KEY, n INT)", "[k] the key of a table is a PRIMARY KEY"),
        (
            "CREATE SOURCE STREAM o (k STRING KEY, n BIGINT); INSERT INTO o SELECT k, n FROM s",
            "[o] a SOURCE stream is read-only",
        ),
        ("CREATE STREAM o (n INT) WITH (kafka_topic='o')", "[o] VALUE_FORMAT is missing"),
        (
            "CREATE STREAM o (n INT) WITH (format='avro')",
            "[o] there is no schema registry that has the key columns",
        ),
        (
            "CREATE STREAM o (n INT) WITH (value_format='protobuf', wrap_single_value=false)",
            "[false] WRAP_SINGLE_VALUE cannot",
        ),
        (
            "SELECT COUNT(*) FROM s WINDOW SESSION (2 DAYS, RETENTION 1 DAY) GROUP BY k",
            "[SESSION (2 DAYS, RETENTION 1 DAY)] RETENTION is 86400000 ms",
        ),
        ("SELECT w FROM s GROUP BY w", "[w] GROUP BY needs an aggregate"),
        ("SELECT GREATEST(n, none) FROM s", "[GREATEST] several signatures"),
        ("SELECT n = NULL FROM s", "[n = NULL] BIGINT cannot be compared with NULL"),
        ("SELECT ARRAY[n, 'x'] FROM s", "['x'] this value cannot be converted from STRING to BIGINT"),
        ("SELECT CAST(w AS ARRAY<STRING>) FROM s", "[CAST(w AS ARRAY<STRING>)] STRING cannot be cast"),
        ("SELECT TOPK(n, none) FROM s GROUP BY k", "[TOPK] the options of TOPK are invalid"),
    ] {
        assert!(matches!(&errors(sql)[..], [only] if only.starts_with(expected)), "{sql}: {:?}", errors(sql));
    }
}

#[test]
fn what_is_missing_is_refused_by_name() {
    let deep = format!("SELECT {}n FROM s", "(".repeat(5_000));
    let long = format!("SELECT n{} FROM s", " + n".repeat(5_000));
    for (sql, expected) in [
        ("DROP STREAM s", "[DROP] DROP is not supported"),
        ("CREATE STREAM o (h BYTES HEADER('id'))", "[HEADER] HEADER is not supported"),
        ("SELECT REGEXP_EXTRACT('a(?=b)', w) FROM s", "['a(?=b)'] this regular expression is not supported"),
        ("SELECT TIMESTAMPTOSTRING(n, 'ww') FROM s", "['ww'] this pattern is not supported"),
        (&deep, "[(] this statement is nested too deeply"),
        (&long, "[+] this expression has too many levels"),
    ] {
        assert_eq!(errors(sql), [expected]);
    }
}

#[test]
fn a_statement_with_any_part_removed_runs_or_has_an_error_inside_the_text() {
    let whole = "CREATE TABLE u WITH ( partitions = 2 ) AS SELECT s . w , SUM ( t . n + 1 ) x FROM s LEFT JOIN t ON s . w = t . k \
                 WINDOW HOPPING ( SIZE 2 SECONDS , ADVANCE BY 1 SECOND ) WHERE w <> ' é ' GROUP BY w HAVING COUNT ( * ) > 0 EMIT CHANGES";
    let words: Vec<&str> = whole.split(' ').collect();
    for (from, to) in (0..words.len()).flat_map(|from| (from..=words.len()).map(move |to| (from, to))) {
        let sql = [&words[..from], &words[to..]].concat().join(" ");
        let text = format!("{SOURCES}{sql}");
        match compile(&text, &[]) {
            Ok(_) => assert!(results(&sql).len() <= 1, "{sql}"),
            Err(all) => assert!(all.into_iter().all(|error| text.get(error.span).is_some()), "{sql}"),
        }
    }
}

#[test]
fn joined_topics_must_be_copartitioned_unless_one_is_repartitioned() {
    let partitions = |on: &str| {
        let topology = topology(&format!("{SOURCES} SELECT w FROM s JOIN t ON {on} = t.k"));
        topology
            .partitions(|name| [("s", 2), ("t", 3)].iter().find(|topic| topic.0 == name).map(|topic| topic.1))
    };
    assert_eq!(
        partitions("s.k"),
        Err((1, "joined topics s (2) and t (3) have different partition counts".to_owned()))
    );
    assert_eq!(partitions("w"), Ok(vec![2, 3, 2, 3, 3]));
}

#[test]
fn a_final_result_is_lost_if_its_window_leaves_the_retention_as_it_closes() {
    for (retention, expected) in [("", &[0, 50][..]), (", RETENTION 40 MILLISECONDS", &[0, 10, 50])] {
        let sql = format!(
            "SELECT COUNT(*) FROM s WINDOW TUMBLING (SIZE 10 MILLISECONDS{retention}) GROUP BY k EMIT FINAL"
        );
        let topology = topology(&format!("{SOURCES}{sql}"));
        let mut driver = Driver::new(&topology);
        let written = [3, 19, 59, 60].into_iter().flat_map(|timestamp| {
            driver.pipe(0, RawRecord { key: Some("a".into()), value: Some("{}".into()), timestamp })
        });
        let starts =
            written.filter(|(topic, _)| *topic == 2).filter_map(|(_, result)| Some(result.key.window?.0));
        assert_eq!(starts.into_iter().collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_join_with_a_global_table_is_repartitioned_only_for_a_later_join() {
    let topics = |joins: &str| {
        let script = compile(
            &format!("{SOURCES} CREATE TABLE u (k STRING PRIMARY KEY, n INT); SELECT w FROM s {joins}"),
            &[],
        )
        .unwrap();
        let global = vec![script.global_table("T").unwrap()];
        let topics = Topology::with_global_tables("app", script, global).topics;
        topics.iter().filter(|topic| topic.name.ends_with("-repartition")).count()
    };
    assert_eq!(topics("JOIN t ON w = t.k"), 0);
    assert_eq!(topics("JOIN t ON s.k = t.k JOIN u ON s.k = u.k"), 0);
    assert_eq!(topics("JOIN t ON w = t.k JOIN u ON w = u.k"), 1);
}

#[test]
fn only_a_declared_table_that_is_joined_with_streams_can_be_global() {
    for (sql, name, expected) in [
        ("SELECT w FROM s", "s", "the script has no table named s"),
        ("SELECT w FROM s", "t", "no query joins a stream with t"),
        ("CREATE TABLE c AS SELECT * FROM t", "t", "c reads t without joining a stream with it"),
        ("CREATE TABLE c AS SELECT * FROM t", "c", "c is the result of a query"),
    ] {
        assert_eq!(
            compile(&format!("{SOURCES}{sql}"), &[]).unwrap().global_table(name),
            Err(expected.to_owned())
        );
    }
}

#[test]
fn a_pull_query_looks_up_one_key_only_if_its_condition_requires_that_key() {
    for (condition, key) in [
        ("k = 'a'", Some("a")),
        ("n > 1 AND 'b' = k", Some("b")),
        ("k = 'a' OR n > 1", None),
        ("k <> 'a'", None),
    ] {
        let script = compile(&format!("{SOURCES} SELECT * FROM t WHERE {condition}"), &[]).unwrap();
        assert_eq!(script.pulls[0].key(&script), key.map(Into::into), "{condition}");
    }
}
