//! `replay` and `shrink` with nothing but a report, and the filters of the trace.

use std::sync::LazyLock;

use reports::model::Step;
use reports::{Report, json};
use tempfile::TempDir;

use super::stored::ISOLATED;
use crate::support::{assert_has, directory, ends, rerun};

/// The report of a run that loses records after a fault at a random time.
static REPORT: LazyLock<String> = LazyLock::new(|| {
    let text = ISOLATED.replace(r#"at = "5s""#, r#"at = { uniform = ["4s", "6s"] }"#);
    ends(directory(&[("a.toml", &text)]).path(), "run a.toml --format json", 1).out
});

fn alone(report: &str) -> TempDir {
    directory(&[("report.json", report)])
}

/// Returns the report as another build would have written it, after a change.
fn of_other_build(change: impl Fn(&mut Report)) -> TempDir {
    let mut report: Report = json::read(&REPORT).unwrap();
    report.run.tool.source_digest = Some("b3:0123456789ab".to_owned());
    change(&mut report);
    alone(&serde_json::to_string(&report).unwrap())
}

fn trace(options: &str) -> Vec<Step> {
    let ended = ends(alone(&REPORT).path(), &format!("replay report.json --format jsonl {options}"), 1);
    ended.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn a_report_replays_and_shrinks_in_an_empty_directory() {
    let dir = alone(&REPORT);
    std::fs::copy(dir.path().join("report.json"), dir.path().join("REPORT.TXT")).unwrap();
    assert_has(&ends(dir.path(), "replay REPORT.TXT --trace off", 1).err, &["the run matches the report"]);
    let ended = ends(dir.path(), "replay report.json --trace off", 1);
    assert_has(&ended.out, &["records lost", "kafkasim replay report.json"]);
    assert_has(&ends(dir.path(), "shrink report.json --runs 3", 0).out, &["acked-writes-durable"]);
}

#[test]
fn a_replay_shows_the_tested_changes_of_its_report() {
    let report = serde_json::to_string(&rerun(ISOLATED, 1)).unwrap();
    assert_has(&ends(alone(&report).path(), "replay report.json --trace off", 1).out, &["each was rerun"]);
}

#[test]
fn a_report_without_its_scenario_file_prints_commands_that_need_none() {
    let out = ends(alone(&REPORT).path(), "report report.json -v", 1).out;
    assert_has(&out, &["rerun   kafkasim replay report.json", "kafkasim replay report.json --until"]);
}

#[test]
fn another_build_says_whether_the_run_is_identical() {
    let ended = ends(of_other_build(|_| {}).path(), "replay report.json --trace off", 1);
    assert_has(&ended.err, &["the run matches the report", "although another build wrote it"]);
    let dir = of_other_build(|report| report.run.fingerprint.last = "b3:0".to_owned());
    assert_has(
        &ends(dir.path(), "replay report.json --trace off", 1).err,
        &["the run differs", "still there on seed 1"],
    );
}

#[test]
fn another_build_injects_the_faults_at_the_times_of_the_report() {
    // Another seed stands for a build that draws other numbers.
    let dir = of_other_build(|report| report.run.seed.0 = 2);
    let ended = ends(dir.path(), "replay report.json --format json", 1);
    assert_has(&ended.err, &["the run differs", "still there on seed 2, with the faults of the report"]);
    let times = |text: &str| {
        json::read::<Report>(text).unwrap().faults.iter().map(|fault| fault.fired_at_us).collect::<Vec<_>>()
    };
    assert_eq!(times(&ended.out), times(&REPORT));
}

#[test]
fn another_build_says_that_the_symptom_is_gone() {
    let dir = of_other_build(|report| {
        let text = report.run.scenario.text.as_mut().unwrap();
        *text = text.replace("acks = 1", "acks = 'all'");
    });
    assert_has(
        &ends(dir.path(), "replay report.json --trace off", 0).err,
        &["the symptom is on none of the seeds 1 to"],
    );
}

#[test]
fn the_trace_of_a_record_has_its_send_its_append_and_its_truncation() {
    let report: Report = json::read(&REPORT).unwrap();
    let record = report.anomalies[0].responsible.iter().find_map(|event| event.facts.record.clone()).unwrap();
    let steps = trace(&format!("--record {record}"));
    let lines: Vec<&str> = steps.iter().map(|step| step.description.as_str()).collect();
    assert_has(&lines.join("\n"), &[&format!("sends {record}"), "append Leader", "truncated", "links cut"]);
    assert!(lines.len() < 12, "{lines:#?}");
    let append = steps.iter().find(|step| step.description.contains("append Leader")).unwrap();
    assert_eq!((append.offset, append.leader_epoch), (Some(report.anomalies[0].offsets[0]), Some(0)));
}

#[test]
fn the_trace_is_filtered_by_partition_client_and_time() {
    let steps = trace("--partition orders/0 --client p-0 --from 6s --trace debug");
    let (of_client, others): (Vec<_>, Vec<_>) = steps.iter().partition(|step| step.node == "p-0");
    assert!(steps.iter().all(|step| step.t_us >= 6_000_000));
    assert!(
        of_client.len() > 20 && of_client.iter().all(|step| step.description.contains("orders/0")),
        "{of_client:#?}"
    );
    assert!(
        others.iter().all(|step| step.node == "world" || step.description.contains("p-0")),
        "{others:#?}"
    );
    for (option, message) in [
        ("--partition orders/1", "no such partition"),
        ("--client q", "no such client"),
        ("--record p-0#999", "no such record"),
    ] {
        assert_has(&ends(alone(&REPORT).path(), &format!("replay report.json {option}"), 64).err, &[message]);
    }
}

#[test]
fn the_trace_has_the_errors_between_brokers() {
    let text = ISOLATED.replace(
        "partition = { isolate = \"leader(orders/0)\", from = \"brokers + controllers\" }",
        "pause = 'leader(orders/0)'",
    );
    let ended = ends(directory(&[("a.toml", &text)]).path(), "replay a.toml@acks-all:1", 0);
    let is_between_brokers =
        |line: &&str| line.contains(" broker-") && line.contains("answers ") && line.contains(" of broker-");
    assert!(ended.out.lines().any(|line| is_between_brokers(&line)), "{}", ended.out);
}
