//! Tests of the commands.

use kafkasim::console::{Captured, capture};
use reports::model::MuseumReport;

use super::*;

/// Executes a command line in a new directory, whose `scenarios/museum/` has these files.
fn dev(line: &str, files: &[(&str, &str)]) -> (Exit, Captured) {
    let directory = tempfile::tempdir().unwrap();
    let museum = directory.path().join("scenarios/museum");
    std::fs::create_dir_all(&museum).unwrap();
    for (name, text) in files {
        std::fs::write(museum.join(name), text).unwrap();
    }
    let command = Command::try_parse_from(["dev"].into_iter().chain(line.split(' '))).unwrap();
    capture(directory.path(), || command.execute()).unwrap()
}

#[test]
fn a_built_in_defect_is_caught_beside_a_local_museum_scenario() {
    let (exit, output) = dev("museum --campaigns 0 --only R06 --seeds 1..1", &[("own.toml", "format = 1")]);
    assert_eq!(exit, Exit::AsExpected, "{output:?}");
    assert!(output.out.starts_with("PASS  1 of 1 known defects caught\n"), "{output:?}");
}

#[test]
#[ignore = "a campaign"]
fn campaigns_report_the_seeds_to_failure_and_the_check() {
    let (_, output) = dev("museum --campaigns 1 --only R01 --seeds 1..1 --seed-limit 20 --format json", &[]);
    let result = &reports::json::read::<MuseumReport>(&output.out).unwrap().defects[0];
    assert!(result.is_caught(), "{result:?}");
    assert_eq!(result.campaigns_detected, 1, "{result:?}");
    assert!(result.seeds_to_detect_median.is_some_and(|seeds| (1..=20).contains(&seeds)), "{result:?}");
    assert!(result.cpu_s_to_detect_median.is_some() && result.first_check.is_some(), "{result:?}");
}

#[test]
fn a_defect_that_is_not_caught_fails() {
    let text = include_str!("../../../scenarios/museum/R06-no-maximal-isr.toml").replace("[\"R06\"]", "[]");
    let (exit, output) =
        dev("museum --campaigns 0 --only R06 --seeds 1..1", &[("R06-no-maximal-isr.toml", &text)]);
    assert_eq!(exit, Exit::Unexpected, "{output:?}");
    assert!(output.out.starts_with("FAIL  0 of 1 known defects caught\n"), "{output:?}");
}

#[test]
fn an_unknown_defect_selects_nothing() {
    assert_eq!(dev("museum --only no-such-defect", &[]).0, Exit::NothingSelected);
}

/// The scenario is quiet between the end of a crashed broker's session and the controller's next check.
#[test]
fn skipping_does_not_delay_the_fencing_of_a_broker() {
    let (exit, output) = dev("skipping --runs 1 --first 2027010101497", &[]);
    assert!(exit == Exit::AsExpected && output.out.contains(" 1 scenario skipped"), "{output:?}");
}
