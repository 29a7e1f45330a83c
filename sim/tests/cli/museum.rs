//! `kafkasim dev museum`.

use reports::model::MuseumReport;

use super::support::{directory, kafkasim, read, root};

#[test]
fn a_defect_that_is_caught_is_0_and_says_so() {
    let ended = kafkasim(&root(), &["dev", "museum", "--campaigns", "0", "--only", "R06", "--seeds", "1..2"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert!(ended.out.starts_with("PASS  1 of 1 known defects caught\n"), "{ended:?}");
}

#[test]
fn campaigns_report_the_seeds_to_failure_and_the_check() {
    let args = "dev museum --campaigns 1 --only R01 --seeds 1..1 --seed-limit 20 --format json";
    let ended = kafkasim(&root(), &args.split(' ').collect::<Vec<_>>());
    let report: MuseumReport =
        reports::json::read(&ended.out).unwrap_or_else(|error| panic!("{error}: {ended:?}"));
    let result = report.defects.first().expect("the report has the selected defect");
    assert!(result.is_caught(), "{result:?}");
    assert_eq!(result.campaigns_detected, 1, "{result:?}");
    assert!(result.seeds_to_detect_median.is_some_and(|seeds| (1..=20).contains(&seeds)), "{result:?}");
    assert!(result.cpu_s_to_detect_median.is_some() && result.first_check.is_some(), "{result:?}");
}

#[test]
fn a_defect_that_is_not_caught_is_1() {
    let path = "scenarios/museum/R06-no-maximal-isr.toml";
    let dir = directory(&[(path, &read(&root(), path).replace("[\"R06\"]", "[]"))]);
    let ended =
        kafkasim(dir.path(), &["dev", "museum", "--campaigns", "0", "--only", "R06", "--seeds", "1..1"]);
    assert_eq!(ended.code, Some(1), "{ended:?}");
    assert!(ended.out.starts_with("FAIL  0 of 1 known defects caught\n"), "{ended:?}");
}

#[test]
fn no_such_defect_is_4() {
    let ended = kafkasim(&root(), &["dev", "museum", "--only", "no such defect"]);
    assert_eq!(ended.code, Some(4), "{ended:?}");
}
