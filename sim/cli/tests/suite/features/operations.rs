//! Permanent faults, the length of a run, restart policies and liveness probes.

use reports::model::{Anomaly, Report, Verdict};

use crate::support::{directory, kafkasim};

const BASE: &str = r#"
format   = 1
name     = "operations"
cluster  = { controllers = 1, mode = "isolated" }
broker   = { config = { offsets.topic.num.partitions = 1 } }
topic    = [{ name = "t", assignment = [[0, 1, 2]], config = { min.insync.replicas = 2 } }]
producer = [{ topic = "t", rate = "1/s", records = 8, config = { request.timeout.ms = 5000, delivery.timeout.ms = 20000 } }]
"#;
const SHORT: &str = r#"phase = [{ name = "run", for = "10s" }]"#;
const GROUP: &str = r#"group = [{ id = "g", members = 1, topics = ["t"], config = { auto.offset.reset = "earliest", session.timeout.ms = 6000 } }]"#;

fn run_text(text: &str) -> Report {
    let output = kafkasim(directory(&[("s.toml", text)]).path(), &["run", "s.toml", "--format", "json"]);
    serde_json::from_str(&output.out).unwrap_or_else(|error| panic!("{error}: {output:?}"))
}

fn run(lines: &[&str]) -> Report {
    run_text(&format!("{BASE}{}", lines.join("\n")))
}

fn unavailable(report: &Report) -> Vec<String> {
    let all = report.anomalies.iter().filter(|loss| loss.anomaly == Anomaly::Unavailable);
    all.map(|loss| loss.subject.to_string()).collect()
}

#[test]
fn stopped_nodes_stay_down_unless_the_file_heals_them() {
    let stop = r#"fault = [{ at = "8s", shutdown = "broker(0) + broker(1)" }]"#;
    let forever = stop.replace(" }", r#", for = "forever" }"#);
    let heal = SHORT.replace(']', r#", { name = "settle", heal = "all" }]"#);
    assert_eq!(unavailable(&run(&[stop, SHORT])), ["t/0"]);
    assert_eq!(run(&[stop, &heal]).verdict, Verdict::Pass);
    assert_eq!(unavailable(&run(&[&forever, &heal])), ["t/0"]);
}

#[test]
fn a_node_that_another_fault_restarted_does_not_count_as_stopped() {
    let faults = r#"fault = [{ at = "5s", shutdown = "broker(2)" }, { at = "5.5s", crash = "broker(2)", for = "1s" }]"#;
    let report = run(&[faults, SHORT]);
    assert_eq!((report.faults.len(), report.run.operations.is_empty()), (2, true));
}

#[test]
fn a_lost_quorum_is_reported_while_partitions_keep_working() {
    let report = run(&[r#"fault = [{ at = "8s", crash = "controllers" }]"#, SHORT]);
    assert_eq!((report.verdict, report.clients.acked), (Verdict::Pass, 8));
    assert_eq!(unavailable(&report), ["the metadata quorum"]);
}

#[test]
fn the_delay_of_a_crash_loop_doubles_up_to_its_maximum() {
    let policy = r#"restart_policy = [{ target = "brokers", backoff = "3s", max_backoff = "20s", probe = { initial_delay = "1s", period = "1s" } }]"#;
    let fault = r#"fault = [{ at = "8s", crash = "broker(2)" }]"#;
    let report = run(&[policy, fault, SHORT]);
    let exit = &report.run.operations.exits[0];
    assert_eq!(exit.times_us[..4], [14_000_000, 23_000_000, 38_000_000, 61_000_000]);
    assert!(exit.crash_loop && exit.is_final());
    assert_eq!(unavailable(&report), ["broker-2"]);
    let patient = run(&[&policy.replace(r#"delay = "1s""#, r#"delay = "20s""#), fault, SHORT]);
    assert_eq!((patient.verdict, patient.run.operations.is_empty()), (Verdict::Pass, true));
}

#[test]
fn a_probe_kills_a_client_only_while_records_wait_for_it() {
    let policy = r#"restart_policy = [{ target = "members(g)", probe = { period = "3s" } }]"#;
    for (at, kills) in [("6s", 1), ("15s", 0)] {
        let fault =
            format!(r#"fault = [{{ at = "{at}", partition = {{ isolate = "members(g)" }}, for = "15s" }}]"#);
        assert_eq!(run(&[GROUP, policy, &fault]).run.operations.exits.len(), kills, "{at}");
    }
}
