//! Tests that summarising old records changes no verdict. Few runs are long enough to trigger it, so these
//! tests keep only a few recent records.

#[expect(dead_code, reason = "shared with the museum tests")]
mod proof;

use std::ops::Range;
use std::sync::atomic::AtomicBool;

use kafkasim::checks::CheckerConfig;
use kafkasim::language::LANGUAGE;
use kafkasim::plan::Plan;
use kafkasim::run::{KafkaChecker, RunChecker, RunOptions, RunSetup, simulate, suite};
use kafkasim::seed::Seed;
use kafkasim::soak::{Kind, file};
use reports::model::CheckResult;
use scenarios::Overrides;

fn forgetful(plan: &Plan) -> Box<dyn RunChecker> {
    Box::new(KafkaChecker::adjusted(plan, |config| CheckerConfig { recent_records: Some(8), ..config }))
}

/// Returns the violated checks, each with its first message.
fn violations(plan: &Plan, stage: &RunSetup<'_>) -> Vec<(&'static str, String)> {
    let outcome = simulate(plan, stage, RunOptions::default());
    let violated = outcome.check_results.findings.iter().filter(|one| one.result == CheckResult::Violated);
    violated.map(|one| (one.check, one.summary().unwrap_or_default().to_owned())).collect()
}

fn assert_none(count: usize, problem: impl Fn(usize, &RunSetup<'_>) -> Option<String> + Sync) {
    let stage = || RunSetup { checker: &forgetful, ..RunSetup::kafka() };
    let problems = suite::parallel_map(count, 2, &AtomicBool::new(false), |index| problem(index, &stage()));
    let problems: Vec<String> = problems.into_iter().flatten().flatten().collect();
    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}

fn assert_no_false_alarm(seeds: Range<u64>) {
    assert_none(seeds.clone().count(), |index, stage| {
        let seed = seeds.start + index as u64;
        let parsed = LANGUAGE.parse("plan.toml", &file(Kind::Any, seed)).expect("soak writes valid files");
        let found = violations(&Plan::build(&parsed, Seed(seed)).expect("soak writes valid plans"), stage);
        (!found.is_empty()).then(|| format!("any-{seed}: {found:?}"))
    });
}

#[test]
fn summaries_raise_no_false_alarm() {
    assert_no_false_alarm(1..31);
}

#[test]
#[ignore = "a campaign"]
fn summaries_raise_no_false_alarm_in_many_plans() {
    assert_no_false_alarm(31..2_000);
}

#[test]
#[ignore = "a campaign"]
fn summaries_hide_no_museum_bug() {
    let defects = broker::defects::Defect::ALL;
    assert_none(defects.len(), |index, stage| {
        let name = format!("museum/{}-{}.toml", defects[index].id(), defects[index].name());
        let planned_runs = proof::planned_runs(&proof::scenario(&name, &Overrides::default()), 1..=3);
        let is_caught = |plan: &Plan, stage: &RunSetup<'_>| {
            violations(plan, stage).iter().any(|(check, _)| Some(*check) == plan.expect.check.as_deref())
        };
        let hidden = planned_runs
            .iter()
            .find(|one| !is_caught(&one.plan, stage) && is_caught(&one.plan, &RunSetup::kafka()));
        hidden.map(|one| format!("{name} passes on seed {}", one.plan.seed))
    });
}
