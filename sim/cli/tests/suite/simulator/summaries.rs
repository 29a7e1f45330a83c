//! Tests that summarising old records changes no verdict and no count of anomalies. Few runs are long enough to trigger it, so these
//! tests keep only a few recent records.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use plan::Plan;
use plan::seed::Seed;
use reports::model::Verdict;
use run::{KafkaChecker, RunChecker, RunOptions, RunSetup, simulate, suite};
use scenarios::Overrides;
use search::random_scenarios::{Kind, file};
use simulator::language::LANGUAGE;
use state::CheckerConfig;

use super::runs::{planned_runs, rotated, scenario};

fn forgetful(plan: &Plan) -> Box<dyn RunChecker> {
    Box::new(KafkaChecker::adjusted(plan, |config| CheckerConfig { recent_records: Some(8), ..config }))
}

/// Returns the checks that are violated, or have found harm with the cause `unknown`.
fn violations(plan: &Plan, stage: &RunSetup<'_>) -> Vec<&'static str> {
    let outcome = simulate(plan, stage, RunOptions::default());
    let violated = outcome.check_results.findings.iter().filter(|finding| finding.is_unexplained());
    violated.map(|finding| finding.check).collect()
}

fn assert_none(count: usize, problem: impl Fn(usize, &RunSetup<'_>) -> Option<String> + Sync) {
    let stage = || RunSetup { checker: &forgetful, ..RunSetup::kafka() };
    let problems = suite::parallel_map(count, 2, &AtomicBool::new(false), |index| problem(index, &stage()));
    let problems: Vec<String> = problems.into_iter().flatten().flatten().collect();
    assert!(problems.is_empty(), "\n{}", problems.join("\n"));
}

/// Returns the verdict, and the number of records of each explained anomaly.
fn results(plan: &Plan, stage: &RunSetup<'_>) -> (Verdict, BTreeMap<String, u64>) {
    let outcome = simulate(plan, stage, RunOptions::default());
    let mut records = BTreeMap::new();
    for loss in &outcome.harms {
        *records.entry(format!("{} in {}", loss.anomaly, loss.subject)).or_default() += loss.records;
    }
    (outcome.conclusion.verdict, records)
}

fn assert_same_results(seeds: impl Iterator<Item = u64>) {
    let seeds: Vec<_> = seeds.into_iter().collect();
    assert_none(seeds.len(), |index, stage| {
        let seed = seeds[index];
        let parsed =
            LANGUAGE.parse("plan.toml", &file(Kind::Any, seed)).expect("a random scenario is a valid file");
        let plan = Plan::build(&parsed, Seed(seed)).expect("a random scenario is a valid plan");
        let found = results(&plan, stage);
        let expected = results(&plan, &RunSetup::kafka());
        if found == expected && found.0 != Verdict::Violation {
            return None;
        }
        Some(format!("any-{seed}: expected no violation and {expected:?}, found {found:?}"))
    });
}

#[test]
fn summaries_change_no_result() {
    assert_same_results(1..6);
}

#[test]
fn a_tiered_replica_can_restart_after_its_records_are_summarised() {
    assert_same_results([962].into_iter());
}

#[test]
fn a_consumer_can_read_summarised_records_again() {
    assert_same_results([140, 1336].into_iter());
}

#[test]
fn a_deletion_into_a_batch_counts_its_deleted_records() {
    let text = "format = 1
        name = 'a'
        cluster = { brokers = 1 }
        topic = [{ name = 't', replication_factor = 1 }]
        producer = [{ topic = 't', rate = '100/s', records = 100, config.linger.ms = 200 }]
        fault = [
            { at = '5s', admin.delete_records = { partition = 't/0', before = 3 } },
            { at = '6s', admin.delete_records = { partition = 't/0', before = 7 } },
        ]";
    for acks in ["all", "1"] {
        let text = text.replace("config.linger", &format!("config.acks = '{acks}', config.linger"));
        let parsed = LANGUAGE.parse("a.toml", &text).unwrap_or_else(|report| panic!("{report}"));
        let plan = Plan::build(&parsed, Seed(1)).unwrap();
        for setup in [RunSetup::kafka(), RunSetup { checker: &forgetful, ..RunSetup::kafka() }] {
            assert_eq!(
                results(&plan, &setup).1,
                BTreeMap::from([("lost in t/0".to_owned(), 7)]),
                "acks={acks}"
            );
        }
    }
}

#[test]
#[ignore = "a campaign"]
fn summaries_change_no_result_in_many_plans() {
    assert_same_results(rotated(6..2_000));
}

#[test]
#[ignore = "a campaign"]
fn summaries_hide_no_museum_bug() {
    let defects: Vec<_> = rotated(broker::defects::Defect::ALL).collect();
    assert_none(defects.len(), |index, stage| {
        let name = format!("museum/{}-{}.toml", defects[index].id(), defects[index].name());
        let planned_runs = planned_runs(&scenario(&name, &Overrides::default()), 1..=3);
        let is_caught = |plan: &Plan, stage: &RunSetup<'_>| {
            violations(plan, stage).iter().any(|check| Some(*check) == plan.expect.check.as_deref())
        };
        let hidden = planned_runs
            .iter()
            .find(|planned| !is_caught(&planned.plan, stage) && is_caught(&planned.plan, &RunSetup::kafka()));
        hidden.map(|planned| format!("{name} passes on seed {}", planned.plan.seed))
    });
}
