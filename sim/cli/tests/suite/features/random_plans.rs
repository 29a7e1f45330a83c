//! Random plans have summaries that fit on a screen, and that agree with their reports.

#[path = "../../cases/screen.rs"]
mod screen;

use search::random_scenarios::Kind;

use crate::support::rerun;

fn assert_summaries_are_true(seeds: std::ops::Range<u64>) {
    let mut failures = Vec::new();
    for seed in seeds {
        let report = rerun(&search::random_scenarios::file(Kind::Mixed, seed), 1);
        for failure in screen::verify(&report).into_iter().chain(screen::verify_ledger(&report)) {
            failures.push(format!("soak/mixed-{seed}: {failure}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_summaries_of_some_random_plans_agree_with_their_reports() {
    assert_summaries_are_true(1..4);
}

#[test]
#[ignore = "a campaign"]
fn the_summaries_of_500_random_plans_agree_with_their_reports() {
    assert_summaries_are_true(1..501);
}
