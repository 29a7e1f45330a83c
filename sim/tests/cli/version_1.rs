//! The commands read documents of schema version 1. The last build that wrote that version wrote the files in
//! `version_1/`; only whitespace was removed. Do not regenerate them.

use reports::model::{Anomaly, Certificate, EndReason};
use reports::{Report, SuiteReport, json};

use super::support::{directory, kafkasim};

const SCENARIO: &str = include_str!("version_1/retry.toml");
const DUPLICATE: &str = include_str!("version_1/duplicate.json");
const SUITE: &str = include_str!("version_1/suite.json");
const CERTIFICATE: &str = include_str!("version_1/certificate.json");

/// Runs a command in a directory with the files, asserts its exit code, and returns its output.
fn output(line: &str, code: i32) -> String {
    let dir = directory(&[
        ("retry.toml", SCENARIO),
        ("s/retry.toml", SCENARIO),
        ("duplicate.json", DUPLICATE),
        ("stopped.json", include_str!("version_1/stopped.json")),
        ("suite.json", SUITE),
        ("certificate.json", CERTIFICATE),
    ]);
    let ended = kafkasim(dir.path(), &Vec::from_iter(line.split(' ')));
    assert_eq!(ended.code, Some(code), "{line}: {ended:?}");
    ended.out
}

#[test]
fn a_report_with_a_permitted_duplicate_is_replayed() {
    let old: Report = json::read(DUPLICATE).unwrap();
    let new: Report = json::read(&output("replay duplicate.json --format json", 0)).unwrap();
    assert_eq!(new.reproduce.command, "kafkasim run retry.toml@accepted:3 --set producer.0.rate=10/s");
    assert_eq!([&old, &new].map(|report| report.permitted_anomalies[0].anomaly), [Anomaly::Duplicated; 2]);
    assert_eq!((old.schema, old.expected, old.goals), (new.schema, new.expected, new.goals));
    assert_eq!(old.faults[0].description, "pause of broker-0");
    assert!(old.guarantees.iter().any(|guarantee| guarantee.risk.is_some() && guarantee.reason.is_some()));
}

#[test]
fn the_replay_of_a_stopped_run_stops_too() {
    let new: Report = json::read(&output("replay stopped.json --format json", 2)).unwrap();
    assert_eq!(new.end_reason, EndReason::StopRequested);
}

#[test]
fn a_report_is_explained_shrunk_and_compared() {
    for (line, code) in [
        ("explain duplicate.json --runs 4", 0),
        ("shrink duplicate.json --runs 2", 0),
        ("diff duplicate.json retry.toml", 1),
    ] {
        let text = output(line, code);
        assert!(text.contains("duplicated"), "{line}: {text}");
    }
}

#[test]
fn a_suite_is_rendered_and_serves_as_a_baseline() {
    let suite: SuiteReport = json::read(SUITE).unwrap();
    assert_eq!(suite.items[0].failure.as_ref().unwrap().file, "s/retry.toml");
    output("replay suite.json --html suite.html", 0);
    assert!(output("suite s --changed-since suite.json", 1).starts_with("PERMITTED"));
}

#[test]
fn a_certificate_serves_as_the_expectation() {
    let certificate: Certificate = json::read(CERTIFICATE).unwrap();
    assert!(certificate.results[0].anomalies.contains_key(&Anomaly::Duplicated));
    output("certify retry.toml --only written --expect certificate.json", 0);
}
