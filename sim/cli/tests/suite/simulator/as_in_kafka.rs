//! Tests that failovers and clients behave as observed with Kafka 4.4.0. All times are simulated, in
//! microseconds.

use plan::Plan;
use plan::seed::Seed;
use reports::model::Verdict;
use run::{RunOptions, RunOutcome, RunSetup, simulate};
use simulator::language::LANGUAGE;

const SECOND: u64 = 1_000_000;

fn run(text: &str, seed: u64) -> RunOutcome {
    let parsed = LANGUAGE.parse("test.toml", &format!("format = 1\nname = \"test\"\n{text}"));
    let plan = Plan::build(&parsed.unwrap_or_else(|report| panic!("{report}")), Seed(seed)).unwrap();
    simulate(&plan, &RunSetup::kafka(), RunOptions::default())
}

/// Runs a failover in which broker 0 is the leader and the fault fires after five seconds.
fn failover(machine: &str, fault: &str, seconds: u64, seed: u64) -> RunOutcome {
    let text = format!(
        r#"cluster = {{ controllers = 1, mode = "isolated", machine = "{machine}" }}
        topic = [{{ name = "t", assignment = [[0, 1, 2]] }}]
        producer = [{{ topic = "t", rate = "10/s" }}]
        fault = [{{ at = "5s", for = "{seconds}s", {fault} }}]
        phase = [{{ name = "run", for = "{}s" }}]"#,
        seconds + 6
    );
    let outcome = run(&text, seed);
    assert_eq!(outcome.conclusion.verdict, Verdict::Pass);
    outcome
}

fn longest_pause(outcome: &RunOutcome) -> u64 {
    let windows = &outcome.check_results.measurements.availability["t/0"].windows;
    windows.iter().map(|window| window.to_us - window.from_us).max().unwrap_or(0)
}

#[test]
fn a_jvm_takes_seconds_to_boot() {
    for (machine, wanted) in [("jvm", 21..=22), ("instant", 17..=17)] {
        let outcome = failover(machine, r#"crash = "broker(0)""#, 12, 1);
        let back = outcome.check_results.measurements.isr_changes.last().unwrap().t_us;
        assert!(wanted.contains(&(back / SECOND)), "{machine}: {back}");
    }
}

#[test]
fn sessions_are_checked_for_expiry_every_eighth_of_the_timeout() {
    let text = r#"cluster = { controllers = 1, mode = "isolated" }
        topic = [{ name = "t", assignment = [[0, 2], [1, 2]] }]
        producer = [{ topic = "t", rate = "1/s" }]
        fault = [{ at = "5s", crash = "broker(0)" }, { at = "10s", crash = "broker(1)" }]
        phase = [{ name = "run", for = "22s" }]"#;
    let failovers = run(text, 1).check_results.measurements.failovers;
    let between = failovers[1].detected_us.unwrap() - failovers[0].detected_us.unwrap();
    let period = 9 * SECOND / 8;
    assert!(between.abs_diff((between + period / 2) / period * period) < SECOND / 10, "{between}");
}

#[test]
fn a_follower_that_is_ahead_of_its_new_leader_stops_writes_for_a_second() {
    let stops =
        |seed: &u64| longest_pause(&failover("jvm", r#"shutdown = "broker(0)""#, 3, *seed)) > SECOND * 8 / 10;
    let count = (1..=36).filter(stops).count();
    assert!((9..=30).contains(&count), "{count} of 36, where Kafka had 7 of 12");
}

#[test]
fn tcp_backoff_outlasts_an_isolation() {
    let outcome = failover("jvm", r#"partition = { isolate = "broker(0)", from = "clients" }"#, 20, 1);
    let seconds = longest_pause(&outcome) / SECOND;
    assert!(
        (26..=30).contains(&seconds),
        "expected a little over 0.2 s, doubled six times, found {seconds} s"
    );
}

#[test]
fn librdkafka_accepts_records_in_an_outage_where_java_blocks() {
    let acked = |client: &str| {
        let text = format!(
            r#"cluster = {{ brokers = 1 }}
            topic = [{{ name = "t" }}]
            producer = [{{ topic = "t", rate = "10/s", client = "{client}" }}]
            fault = [{{ at = "5s", for = "20s", crash = "broker(0)" }}]
            phase = [{{ name = "run", for = "40s" }}]"#
        );
        run(&text, 1).stats.acked
    };
    assert!(acked("librdkafka") >= 395);
    assert!(acked("java") < 250);
}

#[test]
fn a_transaction_timeout_is_fatal_for_librdkafka() {
    for (client, deaths) in [("librdkafka", 1), ("java", 0)] {
        let text = format!(
            r#"broker.config = {{ offsets.topic.num.partitions = 1, transaction.state.log.num.partitions = 1 }}
            topic = [{{ name = "in" }}, {{ name = "out" }}]
            producer = [{{ topic = "in", rate = "5/s" }}]
            fault = [{{ at = "10s", for = "15s", hold = {{ message = "TxnOffsetCommit request" }} }}]
            phase = [{{ name = "run", for = "30s" }}]
            [[transform]]
            client = "{client}"
            from = "in"
            to = "out"
            config = {{ auto.offset.reset = "earliest", transaction.timeout.ms = 2000, session.timeout.ms = 6000 }}"#
        );
        let outcome = run(&text, 1);
        let is_fatal = |(_, _, reason): &&(_, _, String)| reason.contains("_FENCED");
        assert_eq!(outcome.stats.halts.iter().filter(is_fatal).count(), deaths, "{client}");
        assert_ne!(outcome.conclusion.verdict, Verdict::Violation, "{client}");
    }
}
