//! Tests the keys, column names and bytes of the records that queries write.

use kafkasim_streams::Driver;
use kafkasim_streams::format::RawRecord;

/// Pipes records, each as its topic, key and value, and returns those of the topic `o` as `key value`.
fn output(sql: &str, input: &[(&str, &str, &str)]) -> Vec<String> {
    let topology = crate::topology(sql);
    let mut driver = Driver::new(&topology);
    let sink = topology.find("o").unwrap();
    let bytes = |text: &str| (text != "-").then(|| text.into());
    let text =
        |bytes: Option<Vec<u8>>| bytes.map_or("-".to_owned(), |bytes| String::from_utf8(bytes).unwrap());
    let written = input.iter().flat_map(|(topic, key, value)| {
        driver.pipe(
            topology.find(topic).unwrap(),
            RawRecord { key: bytes(key), value: bytes(value), timestamp: 0 },
        )
    });
    let raw = written
        .filter(|(topic, _)| *topic == sink)
        .map(|(_, record)| topology.topics[sink].codec.encode(&record));
    raw.map(|raw| format!("{} {}", text(raw.key), text(raw.value))).collect()
}

#[test]
fn a_key_of_several_columns_is_an_object_and_may_have_nulls() {
    let sql = "CREATE STREAM v (site INT KEY, page INT KEY, ms INT) WITH (format='JSON');
        CREATE TABLE o AS SELECT site, page, COUNT(*) AS c FROM v GROUP BY site, page";
    assert_eq!(
        output(sql, &[("v", r#"{"site":7,"page":3}"#, r#"{"ms":40}"#)]),
        [r#"{"SITE":7,"PAGE":3} {"C":1}"#]
    );
    let sql = "CREATE STREAM v (who STRING, site INT, page INT) WITH (format='JSON');
        CREATE STREAM o AS SELECT * FROM v PARTITION BY site, page";
    assert_eq!(
        output(sql, &[("v", "-", r#"{"who":"x","site":7,"page":null}"#)]),
        [r#"{"SITE":7,"PAGE":null} {"WHO":"x"}"#]
    );
}

#[test]
fn a_record_without_a_value_keeps_the_part_of_a_new_key_that_comes_from_the_old_one() {
    let sql = "CREATE STREAM v (k INT KEY, w STRING) WITH (format='JSON');
        CREATE STREAM o AS SELECT k + 1 AS a, IFNULL(w, 'x') AS b, w FROM v PARTITION BY k + 1, IFNULL(w, 'x')";
    assert_eq!(output(sql, &[("v", "4", "-")]), [r#"{"A":5,"B":null} -"#]);
}

#[test]
fn joins_name_their_columns_and_keys_as_ksqldb_does() {
    let tables =
        "CREATE TABLE a (id INT PRIMARY KEY, colour STRING); CREATE TABLE b (id INT PRIMARY KEY, size INT);
        CREATE TABLE c (id INT PRIMARY KEY, rowkey INT); CREATE TABLE o AS SELECT";
    let input =
        [("a", "1", r#"{"colour":"red"}"#), ("b", "1", r#"{"size":4}"#), ("c", "1", r#"{"rowkey":9}"#)];
    for (select, key, value) in [
        ("* FROM a JOIN b ON a.id = b.id", "A_ID", r#"{"A_COLOUR":"red","B_ID":1,"B_SIZE":4}"#),
        ("b.id, colour, size + 1 FROM a JOIN b ON a.id = b.id", "B_ID", r#"{"COLOUR":"red","KSQL_COL_0":5}"#),
        (
            "ROWKEY, colour, size FROM a FULL OUTER JOIN b ON a.id = b.id",
            "ROWKEY",
            r#"{"COLOUR":"red","SIZE":4}"#,
        ),
        (
            "* FROM a FULL JOIN c ON a.id = c.id",
            "ROWKEY_1",
            r#"{"A_ID":1,"A_COLOUR":"red","C_ID":1,"C_ROWKEY":9}"#,
        ),
        (
            "c.*, size FROM a JOIN b ON a.id = b.id JOIN c ON b.id = c.id",
            "C_ID",
            r#"{"C_ROWKEY":9,"SIZE":4}"#,
        ),
    ] {
        let sql = format!("{tables} {select}");
        assert_eq!(crate::topology(&sql).script.relations[3].schema.keys[0].name, key, "{select}");
        assert_eq!(output(&sql, &input).last().unwrap(), &format!("1 {value}"), "{select}");
    }
}

#[test]
fn each_format_reads_and_writes_its_own_bytes() {
    for (columns, properties, value, expected) in [
        (
            "a STRING, b DECIMAL(3, 2), c INT",
            "value_format='DELIMITED'",
            r#""x,""y""",1.5,"#,
            Some(r#""x,""y""",1.50,"#),
        ),
        ("a STRING, b TIME", "value_format='DELIMITED', value_delimiter='|'", "x,y|5", Some("x,y|5")),
        ("a STRING, b INT", "value_format='DELIMITED'", "x", None),
        ("a DECIMAL(3, 1)", "value_format='JSON'", r#"{"a":1.25}"#, None),
        (
            "a INT, b STRING, `c` BOOLEAN",
            "value_format='JSON'",
            r#"{"a":"5","b":{"z": 1.0},"C":true}"#,
            Some(r#"{"A":5,"B":"{\"z\":1.0}","c":null}"#),
        ),
        ("a ARRAY<INT>", "wrap_single_value=false", "[1, 2.9]", Some(r#"{"A":[1,2]}"#)),
        ("a INT", "value_format='AVRO'", r#"{"a":1}"#, Some(r#"{"A":1}"#)),
    ] {
        let sql =
            format!("CREATE STREAM v ({columns}) WITH ({properties}); CREATE STREAM o AS SELECT * FROM v");
        assert_eq!(
            output(&sql, &[("v", "-", value)]),
            expected.map(|value| format!("- {value}")).into_iter().collect::<Vec<_>>(),
            "{sql}"
        );
    }
}

#[test]
fn a_windowed_stream_keeps_its_window_and_a_column_can_be_its_time() {
    let sql = "CREATE STREAM v (k STRING KEY, at STRING) WITH (window_type='session', timestamp='at', timestamp_format='mm:ss');
        CREATE STREAM o AS SELECT k, WINDOWEND - WINDOWSTART AS length, ROWTIME AS time FROM v";
    assert_eq!(
        output(sql, &[("v", "a@3/10", r#"{"at":"01:02"}"#), ("v", "a@3/10", "{}")]),
        [r#"a@3/10 {"LENGTH":7,"TIME":62000}"#]
    );
}

#[test]
fn protobuf_has_defaults_instead_of_nulls_and_wraps_its_key() {
    let sql = "CREATE STREAM v (id INT KEY, w STRING, l ARRAY<INT>, p STRUCT<x DOUBLE>, q STRUCT<x DOUBLE>) WITH (format='protobuf');
        CREATE STREAM o AS SELECT id, w IS NULL AS missing, l, p, q, NULLIF(id, 4) AS n FROM v";
    let expected = r#"{"ID":4} {"MISSING":false,"L":[],"P":{"X":0.0},"Q":null,"N":0}"#;
    for key in [r#"{"id":4}"#, "4"] {
        assert_eq!(output(sql, &[("v", key, r#"{"p":{}}"#)]), [expected]);
    }
}

#[test]
fn entries_in_one_hash_bucket_keep_their_order_but_the_maps_are_equal() {
    // Java's `HashMap` with four buckets has `a` and `e` in the same one.
    let sql = "CREATE STREAM v (m MAP<STRING, INT>, other MAP<STRING, INT>);
        CREATE STREAM o AS SELECT MAP_KEYS(m) AS own, MAP_KEYS(other) AS others, m = other AS same FROM v";
    let value = r#"{"m":{"e":1,"a":2},"other":{"a":2,"e":1}}"#;
    assert_eq!(output(sql, &[("v", "-", value)]), [r#"- {"OWN":["e","a"],"OTHERS":["a","e"],"SAME":true}"#]);
}
