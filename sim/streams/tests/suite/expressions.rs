//! Tests the values of expressions and functions.

use kafkasim_streams::Driver;
use kafkasim_streams::format::RawRecord;
use kafkasim_streams::functions::sections;

const SOURCE: &str = "CREATE STREAM s (k STRING KEY, n INT, w STRING, none INT, d DECIMAL(5, 2), at TIMESTAMP, b BYTES, l ARRAY<INT>,
    m MAP<STRING, INT>, p STRUCT<x INT, `y` STRING>);";
const RECORD: &str = r#"{"n": 7, "w": "Käse", "d": 12.5, "at": 1700000000123, "b": "AAABAg==", "l": [3, null, 1, 3], "m": {"b": 2, "a": 1}, "p": {"x": 4, "y": "z"}}"#;

/// Expressions, and the JSON of their values for [`RECORD`].
const OPERATORS: &[(&str, &str)] = &[
    ("ROUND(9.5), ARRAY[CEIL(9.9)], CAST(9.99 AS DECIMAL(2, 1))", "10,[10.0],10.0"),
    (
        "SQRT(-1) > 1, SQRT(-1) = SQRT(-1), SIGN(SQRT(-1)), ROUND(SQRT(-1)), CAST('QQ' AS BYTES)",
        r#"false,false,0,0,"QQ==""#,
    ),
    (
        "at < '9999-12-31', CAST('9999-12-31' AS DATE), CAST(FROM_DAYS(2932896) AS STRING), CAST('1970-01-01T24' AS TIMESTAMP)",
        r#"true,2932896,"9999-12-31",86400000"#,
    ),
    (
        "REDUCE(GENERATE_SERIES(1, 40), w, (t, e) => t + t), REPLACE(LPAD('', 9999, 'a'), 'a', LPAD('', 9999, 'a'))",
        "null,null",
    ),
    ("FORMAT_TIMESTAMP(at, LPAD('', 70000, 'y'))", "null"),
    (
        "1 + n * 2, n / 2, n / 2e0, n % 4, -n, n / 0, none + 1, ROWTIME, ROWPARTITION, ROWOFFSET",
        "15,3,3.5,3,-7,null,null,5,0,0",
    ),
    ("2147483647 + n, 2147483648 + n, n / 0e0", r#"-2147483642,2147483655,"Infinity""#),
    ("d + 0.125, d * 2, d / 4, d / 3, d % 5, -d", "12.625,25.00,3.1250000000000,null,2.50,-12.50"),
    (
        "n > 6.5, none = none, none IS NULL, n NOT IN (1, '7'), n BETWEEN 7 AND 8, n IS DISTINCT FROM none",
        "true,false,true,false,true,true",
    ),
    (
        "(none + 1) IS NULL, NOT none + 1 > 0, UCASE(CAST(none AS STRING)) IS NULL, ARRAY[none + 1, 2]",
        "null,null,true,[null,2]",
    ),
    (
        "w LIKE 'K_%e', w LIKE '%s', '5%' LIKE '_!%' ESCAPE '!', '55' LIKE '_!%' ESCAPE '!'",
        "true,false,true,false",
    ),
    (
        "CASE WHEN n < 0 THEN 'a' WHEN n > 0 THEN 'b' END, CASE WHEN n < 0 THEN 1 END, w + 'x' || k",
        r#""b",null,"Käsexa""#,
    ),
    (
        "at > '2023-11-14', at < '2023-11-14T23:13:20+0100', ROWTIME < '1970-01-01T00:00:01'",
        "true,false,true",
    ),
    ("l[1], l[-2], l[9], m['b'], p->x, p->`y`, STRUCT(u := 1, v := w)->*", r#"3,1,null,2,4,"z",1,"Käse""#),
    ("ARRAY[1, 2.5], MAP('k' := n), STRUCT(a := n, `b` := l[1])", r#"[1.0,2.5],{"k":7},{"A":7,"b":3}"#),
    (
        "CAST(w AS INT), CAST(' 12 ' AS BIGINT), CAST(d AS INT), CAST(2.675e0 AS DECIMAL(3, 1)), CAST(d AS DECIMAL(2, 1))",
        "null,12,12,2.7,null",
    ),
    (
        "CAST(1e10 AS STRING), CAST(l AS STRING), CAST(m AS STRING), CAST(p AS STRING)",
        r#""1.0E10","[3, null, 1, 3]","{a=1, b=2}","Struct{X=4,y=z}""#,
    ),
    (
        "CAST(at AS STRING), CAST(at AS DATE), CAST(CAST(at AS TIME) AS STRING), CAST('2020-02' AS DATE)",
        r#""2023-11-14T22:13:20.123",19675,"22:13:20",18293"#,
    ),
    (
        "CAST(l AS ARRAY<STRING>), CAST(p AS STRUCT<z INT, x DOUBLE>), CAST('Y' AS BOOLEAN)",
        r#"["3",null,"1","3"],{"Z":null,"X":4.0},true"#,
    ),
];
const FUNCTIONS: &[(&str, &str)] = &[
    (
        "ABS(-n), ABS(-d), CEIL(d), FLOOR(-1.5e0), SIGN(-n), GREATEST(n, none, 9), LEAST(d, 3.125)",
        "7,12.50,13.00,-2.0,-1,9,3.125",
    ),
    (
        "ROUND(d), ROUND(-2.5e0), ROUND(1250e0, -2), ROUND(1.25, 1), TRUNC(d), TRUNC(1.29e0, 1)",
        "13,-2,1300.0,1.30,12,1.2",
    ),
    (
        "SQRT(9), CBRT(8), POWER(2, 10), EXP(1), LN(1), LOG(2, 8), LOG(1, 8)",
        r#"3.0,2.0,1024.0,2.718281828459045,0.0,3.0,"NaN""#,
    ),
    (
        "SIN(PI() / 2), COS(PI()), ROUND(TAN(1), 3), ROUND(COT(1), 3), DEGREES(ASIN(1)), DEGREES(ACOS(-1)), DEGREES(ATAN(1))",
        "1.0,-1.0,1.557,0.642,90.0,180.0,45.0",
    ),
    (
        "ATAN2(1, 0) = RADIANS(90), ROUND(SINH(1), 3), ROUND(COSH(1), 3), ROUND(TANH(1), 3)",
        "true,1.175,1.543,0.762",
    ),
    (
        "ROUND(GEO_DISTANCE(0, 0, 0, 90)), ROUND(GEO_DISTANCE(0, 0, 90, 0, 'miles')), GEO_DISTANCE(91, 0, 0, 0)",
        "10008,6219,null",
    ),
    (
        "UCASE(w), LCASE(w), LEN(w), LEN(b), TRIM(' x '), INITCAP('to BE'), REPLACE(w, 'ä', 'ae'), CHR(65)",
        r#""KÄSE","käse",4,4,"x","To Be","Kaese","A""#,
    ),
    (
        "SUBSTRING(w, 2, 2), SUBSTRING(w, -1), SUBSTRING(b, 3), LPAD(w, 7, 'ab'), RPAD(w, 2, 'a')",
        r#""äs","e","AQI=","abaKäse","Kä""#,
    ),
    (
        "INSTR('abab', 'b'), INSTR('abab', 'ab', -1), INSTR('abab', 'a', 1, 2), INSTR(w, 'x'), ELT(2, k, w), FIELD(w, k, w)",
        r#"2,3,3,0,"Käse",2"#,
    ),
    (
        "CONCAT(k, NULL, w), CONCAT_WS('-', k, NULL, w), SPLIT('a,,b', ','), SPLIT('ab', ''), SPLIT_TO_MAP('a=1;b', ';', '=')",
        r#""aKäse","a-Käse",["a","","b"],["a","b"],{"a":"1"}"#,
    ),
    (
        "MASK('Ab-1'), MASK_LEFT(w, 1), MASK_RIGHT(w, 1), MASK_KEEP_LEFT(w, 1), MASK_KEEP_RIGHT(w, 1, '*', NULL, NULL, NULL)",
        r#""Xx-n","Xäse","Käsx","Kxxx","*äse""#,
    ),
    (
        "ENCODE('6869', 'hex', 'utf8'), FROM_BYTES(TO_BYTES('z', 'ascii'), 'hex'), INT_FROM_BYTES(b), INT_FROM_BYTES(b, 'LITTLE_ENDIAN')",
        r#""hi","7A",258,33619968"#,
    ),
    (
        "BIGINT_FROM_BYTES(CONCAT(b, b)), BIGINT_FROM_BYTES(b), DOUBLE_FROM_BYTES(TO_BYTES('4000000000000000', 'hex'))",
        "1108101562626,null,2.0",
    ),
    (
        r"REGEXP_EXTRACT('(\d)x', '1x2x', 1), REGEXP_EXTRACT_ALL('\d', '1x2'), REGEXP_REPLACE('ab', '(a)', '$1x'), REGEXP_SPLIT_TO_ARRAY('a1b', '\d')",
        r#""1",["1","2"],"axb",["a","b"]"#,
    ),
    (
        "URL_EXTRACT_PROTOCOL('http://h'), URL_EXTRACT_HOST('http://u@h.org:81/'), URL_EXTRACT_PORT('http://h:81'), URL_EXTRACT_PATH('http://h/a%20b?q')",
        r#""http","h.org",81,"/a b""#,
    ),
    (
        "URL_EXTRACT_QUERY('/?a=1#f'), URL_EXTRACT_FRAGMENT('/#f'), URL_EXTRACT_PARAMETER('/?a=1&b=2', 'b'), URL_ENCODE_PARAM('a b&'), URL_DECODE_PARAM('a+%26')",
        r#""a=1","f","2","a+b%26","a &""#,
    ),
    (
        r#"EXTRACTJSONFIELD('{"a": [{"b": 1.50}]}', '$.a[0].b'), IS_JSON_STRING('{'), JSON_ARRAY_CONTAINS('[1, "2"]', 2), JSON_ARRAY_LENGTH('[1, 2]')"#,
        r#""1.50",false,false,2"#,
    ),
    (
        r#"JSON_CONCAT('{"b": 1}', '{"a": 2, "b": 3}'), JSON_CONCAT('[1]', '2'), JSON_ITEMS('[[1, 2]]'), JSON_KEYS('{"b": 1, "a": 2}')"#,
        r#""{\"b\":3,\"a\":2}","[1,2]",["[1,2]"],["b","a"]"#,
    ),
    (
        r#"JSON_RECORDS('{"a": "x"}'), TO_JSON_STRING(STRUCT(z := CAST(at AS DATE), a := d))"#,
        r#"{"a":"x"},"{\"A\":12.50,\"Z\":\"2023-11-14\"}""#,
    ),
    (
        "FORMAT_TIMESTAMP(at, 'EEE d MMM yy, h:mm a z', 'America/Los_Angeles'), TIMESTAMPTOSTRING(0, 'yyyy''T''HH:mm:ss.SSSXXX', '+05:30')",
        r#""Tue 14 Nov 23, 2:13 PM PST","1970T05:30:00.000+05:30""#,
    ),
    (
        "FORMAT_DATE(FROM_DAYS(31), 'MM/dd'), DATETOSTRING(0, 'HH'), FORMAT_TIME(CAST(at AS TIME), 'HHmm'), UNIX_DATE(PARSE_DATE('1970-03', 'yyyy-MM'))",
        r#""02/01",null,"2213",59"#,
    ),
    (
        "PARSE_TIMESTAMP('1970-07-01 1 pm', 'yyyy-MM-dd h a', 'Europe/London'), STRINGTOTIMESTAMP('1970 +0100', 'yyyy Z'), STRINGTODATE('1970-2-30', 'yyyy-M-dd'), PARSE_TIME('00:01', 'HH:mm')",
        "15681600000,-3600000,58,60000",
    ),
    (
        "UNIX_TIMESTAMP(CONVERT_TZ(FROM_UNIXTIME(0), 'UTC', 'Asia/Tokyo')), TIMESTAMPADD(SECONDS, 1, at), TIMESTAMPSUB(DAYS, 1, at)",
        "32400000,1700000001123,1699913600123",
    ),
    (
        "DATEADD(HOURS, 49, FROM_DAYS(1)), DATESUB(DAYS, 3, FROM_DAYS(1)), TIMEADD(HOURS, 2, '23:00'), TIMESUB(MINUTES, 1, '00:00')",
        "3,-2,3600000,86340000",
    ),
    (
        "COALESCE(none, n), IFNULL(none, 0), NULLIF(n, 7), AS_VALUE(k), ARRAY_LENGTH(l), ARRAY_CONTAINS(l, 1), ARRAY_MAX(l), ARRAY_MIN(l)",
        r#"7,0,null,"a",4,true,3,1"#,
    ),
    (
        "ARRAY_DISTINCT(l), ARRAY_SORT(l, 'desc'), ARRAY_REMOVE(l, 3), ARRAY_JOIN(l), SLICE(l, 2, 3), GENERATE_SERIES(5, 1, -2)",
        r#"[3,null,1],[3,3,1,null],[null,1],"3,null,1,3",[null,1],[5,3,1]"#,
    ),
    (
        "ARRAY_CONCAT(l, ARRAY[1]), ARRAY_UNION(l, ARRAY[2]), ARRAY_EXCEPT(l, ARRAY[3]), ARRAY_INTERSECT(l, ARRAY[3])",
        "[3,null,1,3,1],[3,null,1,2],[null,1],[3]",
    ),
    (
        "MAP_KEYS(m), MAP_VALUES(m), MAP_UNION(m, AS_MAP(ARRAY['a'], l)), ENTRIES(m, true)[2]",
        r#"["a","b"],[1,2],{"a":3,"b":2},{"K":"b","V":2}"#,
    ),
    (
        "FILTER(l, e => e > 1), FILTER(m, (x, y) => y = 1), TRANSFORM(l, e => e > 1), TRANSFORM(m, (x, y) => x + x, (x, y) => y * n)",
        r#"[3,3],{"a":1},[true,false,false,true],{"aa":7,"bb":14}"#,
    ),
    (
        "REDUCE(m, 0, (t, x, y) => t + y), REDUCE(l, 0, (t, e) => t + e), TRANSFORM(ARRAY[1, 2], e => FILTER(l, f => f > e))",
        "3,null,[[3,3],[3,3]]",
    ),
    (
        "EXPLODE(ARRAY[1, 2]), CUBE_EXPLODE(ARRAY[n, none, 5])",
        "1,[null,null,null];2,[null,null,5];null,[7,null,null];null,[7,null,5]",
    ),
];
/// Aggregates, and their last values for the rows of `l`.
const AGGREGATES: &[(&str, &str)] = &[
    (
        "COUNT(*), COUNT(e), COUNT_DISTINCT(e), SUM(e), SUM(e * 0.5), AVG(e), MIN(e), MAX(e), ATTR(e), ATTR(k)",
        r#"4,3,2,7,3.5,2.3333333333333335,1,3,null,"a""#,
    ),
    (
        "COLLECT_LIST(e), COLLECT_SET(e), TOPK(e, 2), TOPKDISTINCT(e, 2), TOPK(e, ROWOFFSET, 1)",
        r#"[3,null,1,3],[3,null,1],[3,3],[3,1],[{"sort_col":3,"col0":0}]"#,
    ),
    (
        "EARLIEST_BY_OFFSET(e, 2), EARLIEST_BY_OFFSET(e, 2, false), LATEST_BY_OFFSET(NULLIF(e, 3)), LATEST_BY_OFFSET(NULLIF(e, 3), false)",
        "[3,1],[3,null],1,null",
    ),
    ("LATEST_BY_OFFSET(e, 2), HISTOGRAM(CAST(IFNULL(e, 1) AS STRING))", r#"[1,3],{"1":2,"3":2}"#),
];

/// Returns the JSON of the values of each row that the last query gives.
fn rows(sql: &str) -> Vec<String> {
    let topology = crate::topology(&format!("{SOURCE}{sql}"));
    let (last, relation) = topology.script.relations.iter().enumerate().next_back().unwrap();
    let written = Driver::new(&topology)
        .pipe(0, RawRecord { key: Some("a".into()), value: Some(RECORD.into()), timestamp: 5 });
    let row = |row: &kafkasim_streams::Value| {
        let fields = row.fields().iter().zip(&relation.schema.values);
        fields
            .map(|(field, column)| kafkasim_streams::format::json::write(field, &column.kind))
            .collect::<Vec<_>>()
            .join(",")
    };
    written.iter().filter(|(topic, _)| *topic == last).map(|(_, record)| row(&record.value)).collect()
}

#[test]
fn expressions_have_their_values() {
    let wrong = OPERATORS.iter().chain(FUNCTIONS).filter_map(|(select, expected)| {
        let found = rows(&format!("SELECT {select} FROM s")).join(";");
        if found != *expected {
            Some(format!("{select}: expected {expected}, but it is {found}\n"))
        } else {
            None
        }
    });
    assert_eq!(wrong.into_iter().collect::<String>(), "");
}

#[test]
fn aggregates_have_their_values() {
    for (select, expected) in AGGREGATES {
        let sql =
            format!("CREATE STREAM t AS SELECT k, EXPLODE(l) AS e FROM s; SELECT {select} FROM t GROUP BY k");
        assert_eq!(rows(&sql).last().unwrap(), expected, "{select}");
    }
}

#[test]
fn every_function_has_an_example() {
    let calls = FUNCTIONS.iter().chain(AGGREGATES).flat_map(|(select, _)| {
        select.split(|character: char| !character.is_alphanumeric() && character != '_')
    });
    let calls: Vec<_> = calls.into_iter().collect();
    let all = sections().into_iter().flat_map(|(_, functions)| functions);
    assert_eq!(
        all.map(|header| header.name).filter(|name| !calls.contains(name)).collect::<Vec<_>>(),
        [""; 0]
    );
}
