//! Tests of SQL expressions, statements, and errors with their locations.

use kafkasim_streams::driver::Driver;
use kafkasim_streams::format::RawRecord;
use kafkasim_streams::sql::compile;
use kafkasim_streams::value::Record;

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
        .map(|one| format!("[{}] {}", &text[one.span], one.message))
        .collect()
}

#[test]
fn expressions_have_their_values() {
    for (select, row) in [
        (
            "1 + n * 2, n / 2, n / 2.0, n % 4, -n, n / 0, none + 1, ROWTIME",
            "(15, 3, 3.5, 3, -7, null, null, 5)",
        ),
        (
            "n > 6.5, none = none, none IS NULL, n NOT IN (1, 7), n BETWEEN 7 AND 8",
            "(true, false, true, false, true)",
        ),
        (
            "-2.5 < -1.5, n != 7 OR NOT false, w LIKE 'K_%e', w LIKE '%s', n IS DISTINCT FROM none",
            "(true, true, true, false, true)",
        ),
        (
            "CASE WHEN n < 0 THEN 0.5 WHEN n > 0 THEN n END, COALESCE(none, n), NULLIF(n, 7), LEAST(n, none, 9)",
            "(7.0, 7, null, 7)",
        ),
        (
            "UCASE(w), LEN(w), SUBSTRING(w, 2, 2), SUBSTRING(w, -1), INSTR(w, 's'), TRIM(' x ') || k",
            "(KÄSE, 4, äs, e, 3, xa)",
        ),
        (
            "ABS(-n), CEIL(1.2), FLOOR(n), ROUND(-2.5), SIGN(-n), SQRT(9), CAST(w AS INT), CAST(n AS STRING) + w",
            "(7, 2.0, 7, -2, -1, 3.0, null, 7Käse)",
        ),
        (
            "ROUND(n / 3.0, 2), ROUND(1250.0, -2), +n, CASE n WHEN 1 THEN 'x' WHEN 7 THEN 'y' END, CONCAT_WS('-', k, w)",
            "(2.33, 1300.0, 7, y, a-Käse)",
        ),
        ("ARRAY_LENGTH(SPLIT(w, 's')), ARRAY_CONTAINS(SPLIT(w, 's'), 'e')", "(2, true)"),
    ] {
        assert_eq!(results(&format!("SELECT {select} FROM s"))[0].value.to_string(), row, "{select}");
    }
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
        INSERT INTO u SELECT w, n * 10 FROM s PARTITION BY w;
        CREATE TABLE v AS SELECT w, SUM(n) total FROM u WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY w;
        SELECT * FROM v WHERE w = 'Käse'; SELECT * FROM v WHERE w = 'Brot'";
    let script = topology(&format!("{SOURCES}{sql}")).script;
    assert_eq!(script.pulls[0].evaluate(&script, results(sql))[0].to_string(), "(Käse, 77, 0, 1000)");
    assert_eq!(script.pulls[1].evaluate(&script, results(sql)), []);
}

#[test]
fn words_are_counted() {
    let sql = "CREATE STREAM unused (tags ARRAY<STRING>);
        CREATE STREAM lines AS SELECT SPLIT(w + ' und ' + w, ' ') AS words FROM s;
        CREATE STREAM words AS SELECT LCASE(EXPLODE(words)) AS word FROM lines WHERE words[-2] = SPLIT('und,', ',')[1];
        CREATE TABLE counts AS SELECT word, COUNT(*) FROM words GROUP BY word";
    let changes: Vec<String> = results(sql).iter().map(|one| format!("{} {}", one.key, one.value)).collect();
    assert_eq!(changes, ["käse (1)", "und (1)", "käse (2)"]);
}

#[test]
fn every_error_is_reported_once_with_its_location() {
    let sql = "CREATE STREAM a AS SELECT 'ä' + nn, SUM(w), n FROM s WHERE n + 1 GROUP BY k EMIT FINAL;
        CREATE TABLE b AS SELECT k FROM s WINDOW TUMBLING (SIZE 1 WEEK) GROUP BY k;
        SELECT x FROM b; SELECT (n + ) FROM s; SELECT n FROM s JOIN t ON s.n = t.n; SELECT MAX(n), LENN(k) FROM t GROUP BY k;
        CREATE TABLE c (x DATE) WITH (value_format='avro'); INSERT INTO s SELECT * FROM s; SELECT * FROM ss";
    let expected = [
        "[a] this query produces a table",
        "[nn] unknown column `nn`",
        "[SUM] SUM takes a number, not VARCHAR",
        "[n] column `n` is neither grouped nor aggregated",
        "[n + 1] a condition must be BOOLEAN, not BIGINT",
        "[FINAL] EMIT FINAL needs WINDOW",
        "[WEEK] expected MILLISECONDS, SECONDS, MINUTES, HOURS or DAYS, found `WEEK`",
        "[)] expected an expression, found )",
        "[n] column `n` is ambiguous",
        "[s.n = t.n] the right table must be joined on its primary key",
        "[MAX] this aggregate is not supported on a table",
        "[LENN] unknown function `LENN`",
        "[c] a table needs a primary key",
        "[DATE] unknown type `DATE`",
        "['avro'] VALUE_FORMAT cannot be `avro`",
        "[s] this query would read its own output",
        "[ss] unknown stream or table `ss`",
    ];
    assert_eq!(errors(sql), expected);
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
            Err(all) => assert!(all.into_iter().all(|one| text.get(one.span).is_some()), "{sql}"),
        }
    }
}

#[test]
fn joined_topics_must_be_copartitioned_unless_one_is_repartitioned() {
    let partitions = |on: &str| {
        let topology = topology(&format!("{SOURCES} SELECT w FROM s JOIN t ON {on} = t.k"));
        topology.partitions(|name| [("s", 2), ("t", 3)].iter().find(|one| one.0 == name).map(|one| one.1))
    };
    assert_eq!(
        partitions("s.k"),
        Err((1, "joined topics s (2) and t (3) have different partition counts".to_owned()))
    );
    assert_eq!(partitions("w"), Ok(vec![2, 3, 2, 3, 3]));
}
