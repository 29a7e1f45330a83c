//! Stream applications whose calls time out in an outage (KIP-572), and their exception handler (KIP-671).

use crate::support::{assert_has, assert_remedy, directory, fault, kafkasim, run, scenario};

const COPY: &str = "CREATE STREAM o AS SELECT * FROM t;";
const COUNT: &str = "CREATE TABLE o AS SELECT id, COUNT(*) AS n FROM t GROUP BY id;";
const EXACTLY_ONCE: &str = "config.processing.guarantee = 'exactly_once_v2'\n";

/// Returns a scenario with the timeouts of the comparison with Kafka Streams 4.4.0, and these further keys
/// and tables after those of the application.
fn application(query: &str, rest: &str) -> String {
    let producer = "keys = { dist = 'uniform', n = 9 }\nvalues = { n = [1] }";
    let stream = format!(
        "[[stream]]
         name = 's'
         sql = \"CREATE STREAM t (id VARCHAR KEY, n BIGINT) WITH (kafka_topic='t', value_format='json'); {query}\"
         config.task.timeout.ms = 20000
         config.default.api.timeout.ms = 6000
         config.request.timeout.ms = 3000
         config.max.block.ms = 8000
         config.commit.interval.ms = 7000
         config.session.timeout.ms = 10000
         {rest}"
    );
    scenario(producer, &stream) + "[expect]\naccept = ['duplicated', 'failed']\n"
}

fn outage(query: &str, keys: &str, time: &str) -> String {
    application(query, &format!("{keys}\n{}", fault(&format!("crash = 'brokers'\nfor = '{time}'"))))
}

#[test]
fn the_advice_against_the_exit_works() {
    assert_remedy(&outage(COPY, "", "90s"), "task.timeout.ms=600000");
    assert_remedy(&outage(COUNT, EXACTLY_ONCE, "70s"), "uncaught_exception_handler=replace_thread");
    let out = run(&outage(COPY, "uncaught_exception_handler = 'replace_thread'", "70s"), 0);
    assert_has(&out, &["s-0 replaced its thread once after a TimeoutException"]);
    let out = run(&outage(COPY, "[[restart_policy]]\ntarget = 'members(s)'", "70s"), 0);
    assert!(out.contains("1 restart") && !out.contains("[[restart_policy]]"), "{out}");
}

#[test]
fn an_api_timeout_below_the_request_timeout_is_an_error() {
    let text = application(COPY, "").replace("= 3000", "= 9000");
    let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml"]);
    assert_has(&ended.err, &["`default.api.timeout.ms` is less than `request.timeout.ms`"]);
}
