//! The verdicts of random scenarios follow from their checks. The cases do the same for every shipped scenario.

#[path = "../../cases/derived_verdict.rs"]
mod derived_verdict;

use plan::Plan;
use plan::seed::Seed;
use run::{RunOptions, RunSetup, simulate};
use search::random_scenarios::{Kind, file};
use simulator::language::LANGUAGE;
use simulator::report::{ScenarioSource, report_with_suggestions};

use super::runs::rotated;
use crate::support::root;

fn assert_derived(seeds: impl Iterator<Item = u64>) {
    let problem = |seed: u64| {
        let parsed = LANGUAGE.parse("plan.toml", &file(Kind::Any, seed)).unwrap();
        let outcome =
            simulate(&Plan::build(&parsed, Seed(seed)).unwrap(), &RunSetup::kafka(), RunOptions::default());
        let (report, _) =
            report_with_suggestions(&outcome, &ScenarioSource::new(parsed, &root(), kafkasim::tool()));
        derived_verdict::verify(&report).map(|problem| format!("any-{seed}: {problem}"))
    };
    assert_eq!(seeds.filter_map(problem).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn the_verdict_follows_from_the_checks() {
    assert_derived(1..4);
}

#[test]
#[ignore = "a campaign"]
fn the_verdict_follows_from_the_checks_in_500_random_scenarios() {
    assert_derived(rotated(1..=500));
}
