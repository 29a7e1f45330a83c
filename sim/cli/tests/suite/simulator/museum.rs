//! Tests that the checker can be trusted: an injected defect is caught by the check that its scenario names, the
//! same run without the defect passes, explained losses are counted exactly, and no scenario proves anything
//! without its faults.
//!
//! Scenarios are found by walking the directories, so a new known-bug scenario is covered automatically. The
//! harness in `cases/` runs each on one seed; the campaigns (`-- --ignored`, as in `.ci/nightly`) use twenty.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};

use checks::Finding;
use plan::Plan;
use plan::seed::Seed;
use reports::model::{CheckResult, Outcome, Verdict};
use run::suite::{self, SuiteOptions};
use run::{RunOptions, RunOutcome, RunSetup, simulate};
use scenarios::model::ExpectedVerdict;
use scenarios::{Overrides, Parsed};
use simulator::language::LANGUAGE;
use simulator::report::report;

use super::runs::{PlannedRun, planned_runs, rotated, run_all, scenario};

/// The seeds on which a campaign runs every scenario.
const CAMPAIGN: RangeInclusive<u64> = 1..=20;
const WORKERS: usize = 2;

/// Returns the paths, relative to `scenarios/`, of all scenarios in this directory; of all scenarios if it is
/// empty.
fn files(directory: &str) -> Vec<String> {
    let shipped = crate::support::root().join("scenarios");
    let found = scenarios::shipped::files(&shipped).unwrap_or_else(|error| panic!("{error}"));
    let below = |path: &std::path::Path| {
        let path = path.strip_prefix(&shipped).expect("found below it");
        path.to_str().expect("shipped names are plain").to_owned()
    };
    let found: Vec<String> = found.iter().map(|file| below(&file.path)).collect();
    let found: Vec<String> = found.into_iter().filter(|file| file.starts_with(directory)).collect();
    assert!(!found.is_empty(), "no scenario was found in scenarios/{directory}");
    found
}

fn variant(file: &str, name: &str) -> Parsed {
    scenario(file, &Overrides { variant: Some(name.to_owned()), ..Overrides::default() })
}

/// Returns the check that the file's `[expect]` names.
fn expected(parsed: &Parsed) -> String {
    let check = parsed.scenario.expect.check.clone();
    check.unwrap_or_else(|| panic!("{} names no check", parsed.file_name))
}

fn result_of(outcome: &RunOutcome, check: &str) -> Option<CheckResult> {
    outcome.check_results.findings.iter().find(|finding| finding.check == check).map(|finding| finding.result)
}

/// Returns whether a check of any level has found a violation, or harm with the cause `unknown`.
fn has_caught(finding: &Finding) -> bool {
    finding.result == CheckResult::Violated || finding.is_unexplained()
}

fn is_caught_by(outcome: &RunOutcome, check: &str) -> bool {
    outcome.check_results.findings.iter().any(|finding| finding.check == check && has_caught(finding))
}

/// Returns a line for each run that has an unexpected result or an inconsistent report.
fn failures(parsed: &Parsed, want: Verdict, extra: impl Fn(&RunOutcome) -> bool + Sync) -> Vec<String> {
    let evaluate = |planned: &PlannedRun, outcome: &RunOutcome| {
        let got = &outcome.conclusion;
        // A scenario that expects a pass may accept harm.
        let has_verdict = got.verdict == want || want == Verdict::Pass && got.verdict == Verdict::Harm;
        let is_right = has_verdict && got.outcome == Outcome::AsExpected && got.exit_code == 0;
        let contradictions = report(outcome, &planned.origin).contradictions();
        if is_right && extra(outcome) && contradictions.is_empty() {
            return None;
        }
        let word = got.outcome;
        let reasons = &got.reasons;
        Some(format!("{}: {} {word:?} {reasons:?} {contradictions:?}", outcome.key(), got.verdict))
    };
    let planned_runs = planned_runs(parsed, CAMPAIGN);
    run_all(&planned_runs, WORKERS, RunOptions::default(), evaluate).into_iter().flatten().collect()
}

#[test]
fn every_defect_has_a_museum_scenario_that_expects_a_check_to_catch_it() {
    for defect in broker::defects::Defect::ALL {
        let file = format!("museum/{}-{}.toml", defect.id(), defect.name());
        let expect = scenario(&file, &Overrides::default()).scenario.expect;
        let is_found = matches!(expect.verdict, ExpectedVerdict::Violation | ExpectedVerdict::Harm);
        assert!(is_found && expect.check.is_some(), "{file}: {expect:?}");
    }
}

#[test]
#[ignore = "a campaign"]
fn every_museum_scenario_fails_on_every_seed_and_its_control_passes() {
    defects_are_caught();
    controls_pass();
}

/// Why the ZooKeeper twin of a known-bug scenario does not fail its check on seed 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Twin {
    /// The run is the same as without the defect: ZooKeeper mode lacks that code, or the schedule does not
    /// reach it.
    NoEffect,
    /// The defect changes the run, but the schedule does not go on to the harm.
    Harmless,
    /// Another check fails before the schedule gets to the harm.
    CaughtBy(&'static str),
}

const UNCAUGHT_TWINS: &[(Twin, &[&str])] = &[
    // The defect is in the KRaft quorum or controller.
    (Twin::NoEffect, &["K01", "K02", "K03", "K04", "K04b", "K05", "K06", "K07", "K12", "K13", "K15"]),
    // The ZooKeeper controller does not read `min.insync.replicas`, and has no eligible leader replicas. It
    // behaves like R08 and R10 by design, and a broker rejects LeaderAndIsr for a log with another topic id
    // (R22).
    (Twin::NoEffect, &["C12", "R08", "R10", "R12", "R12b", "R22"]),
    // The schedule depends on KRaft's fencing, its metadata log or its leader epochs.
    (Twin::NoEffect, &["H01", "R05", "R06", "R14", "R16", "R18", "R19", "R23", "T02"]),
    // The brokers finish their controlled shutdowns one after another, so none leads right after its restart.
    (Twin::NoEffect, &["T04"]),
    // G02: the next LeaderAndIsr request loads the groups again. R15: the schedule needs eligible leader
    // replicas. S02: the start that fails on the old session closes the logs cleanly.
    (Twin::Harmless, &["G02", "R15", "S02"]),
    // `replication-throttled` applies only with KRaft.
    (Twin::Harmless, &["C20"]),
    (Twin::CaughtBy("high-watermark-on-quorum"), &["R11"]),
];

/// Checks that accept more in ZooKeeper mode must not hide a bug that they find with KRaft.
#[test]
#[ignore = "a campaign"]
fn every_zookeeper_twin_fails_its_check_unless_it_is_listed() {
    let mut wrong = Vec::new();
    for file in known_bug_scenarios() {
        let run = |more: &[(&str, &str)]| {
            let set = [&[("cluster.coordination", "zookeeper")], more].concat();
            let set = set.iter().map(|(path, value)| (path.to_string(), value.to_string())).collect();
            let path = crate::support::root().join("scenarios").join(&file);
            let parsed = LANGUAGE.load_with(&path, &Overrides { variant: None, set }).ok()?;
            Some(simulate(&Plan::build(&parsed, Seed(1)).ok()?, &RunSetup::kafka(), RunOptions::default()))
        };
        // A scenario that uses what only KRaft has is refused.
        let Some(outcome) = run(&[]) else { continue };
        let is_caught = |check: &str| is_caught_by(&outcome, check);
        let is_own = |id: &&str| file.starts_with(&format!("museum/{id}-"));
        let listed = UNCAUGHT_TWINS.iter().find(|(_, ids)| ids.iter().any(is_own)).map(|(twin, _)| *twin);
        let is_caught_as_expected = outcome.plan.expect.check.as_deref().is_some_and(is_caught);
        let seen = if is_caught_as_expected {
            None
        } else {
            match listed {
                Some(Twin::CaughtBy(check)) if is_caught(check) => listed,
                _ => {
                    if run(&[("defects", "[]")])
                        .is_some_and(|control| control.fingerprint == outcome.fingerprint)
                    {
                        Some(Twin::NoEffect)
                    } else {
                        Some(Twin::Harmless)
                    }
                }
            }
        };
        if seen != listed {
            wrong.push(format!("{file}: expected {listed:?}, got {seen:?}"));
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

fn known_bug_scenarios() -> impl Iterator<Item = String> {
    let has_defect = |file: &String| !file.contains("/swarm-") && !file.contains("/base-");
    rotated(files("museum/").into_iter().filter(has_defect))
}

fn defects_are_caught() {
    let mut wrong = Vec::new();
    for file in known_bug_scenarios() {
        let directed = scenario(&file, &Overrides::default());
        let check = expected(&directed);
        let verdict = match directed.scenario.expect.verdict {
            ExpectedVerdict::Harm => Verdict::Harm,
            _ => Verdict::Violation,
        };
        wrong.extend(failures(&directed, verdict, |outcome| is_caught_by(outcome, &check)));
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

fn controls_pass() {
    let mut wrong = Vec::new();
    for file in known_bug_scenarios() {
        let is_clean = |outcome: &RunOutcome| {
            let findings = &outcome.check_results.findings;
            !findings.iter().any(has_caught)
        };
        wrong.extend(failures(&variant(&file, "control"), Verdict::Pass, is_clean));
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
#[ignore = "a campaign"]
fn every_recipe_shows_what_it_permits_on_every_seed() {
    let mut wrong = Vec::new();
    for file in rotated(files("recipes/")) {
        let recipe = scenario(&file, &Overrides::default());
        let safe = variant(&file, "safe");
        let expect = &recipe.scenario.expect;
        match expect.verdict {
            // No guarantee applied, so the amount lost is stated as a separate goal.
            ExpectedVerdict::Pass => {
                assert!(!expect.reach.is_empty(), "{file} does not say what comes of it");
                wrong.extend(failures(&recipe, Verdict::Pass, |_| true));
                wrong.extend(failures(&safe, Verdict::Pass, |_| true));
            }
            ExpectedVerdict::Harm => {
                let check = expected(&recipe);
                let counts = &expect.count;
                assert!(!counts.is_empty(), "{file} does not say how much it loses");
                let is_exact = |outcome: &RunOutcome| {
                    let found = outcome.check_results.findings.iter().find(|finding| finding.check == check);
                    found.is_some_and(|finding| {
                        finding.result == CheckResult::Harm
                            && counts.iter().all(|wanted| wanted.holds(finding.count))
                    })
                };
                wrong.extend(failures(&recipe, Verdict::Harm, is_exact));
                let is_kept = |outcome: &RunOutcome| result_of(outcome, &check) == Some(CheckResult::Held);
                wrong.extend(failures(&safe, Verdict::Pass, is_kept));
            }
            // An outage that is longer than the recipe's own bound.
            _ => {
                let check = expected(&recipe);
                let is = |result| {
                    move |outcome: &RunOutcome, check: &str| result_of(outcome, check) == Some(result)
                };
                let is_out = is(CheckResult::Violated);
                let is_kept = is(CheckResult::Held);
                wrong.extend(failures(&recipe, Verdict::Violation, |outcome| is_out(outcome, &check)));
                wrong.extend(failures(&safe, Verdict::Pass, |outcome| is_kept(outcome, &check)));
            }
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

/// The checks that a lost acknowledged record violates, the earliest first.
const LOSS_CHECKS: [&str; 3] = ["candidates-complete", "leader-complete", "acked-writes-durable"];

/// Returns the lowest seed on which random faults reveal an injected defect, among the seeds run until one
/// did.
fn shown_by_random_faults(defect: &str, seeds: u64) -> Option<u64> {
    let set = vec![("defects".to_owned(), format!("[\"{defect}\"]"))];
    let parsed = scenario("chaos/random-faults.toml", &Overrides { set, ..Overrides::default() });
    let plans: Vec<Plan> = planned_runs(&parsed, 1..=seeds).into_iter().map(|planned| planned.plan).collect();
    let is_shown = AtomicBool::new(false);
    let options = SuiteOptions { workers: WORKERS, run: RunOptions::default(), interrupted: &is_shown };
    let results = suite::run(&plans, &RunSetup::kafka(), &options, |_, outcome| {
        let is_violated = |check: &&str| result_of(&outcome, check) == Some(CheckResult::Violated);
        let seed = LOSS_CHECKS.iter().any(is_violated).then_some(outcome.plan.seed.0);
        is_shown.fetch_or(seed.is_some(), Ordering::Relaxed);
        seed
    });
    results.into_iter().flatten().flatten().min()
}

#[test]
#[ignore = "a campaign"]
fn random_faults_also_find_injected_defects() {
    // Measured over seeds 1..200: 99 reveal R01 (first: seed 3) and 16 reveal R06 (first: seed 2). None
    // reveals R05: its leader must crash while a follower that joined the ISR too early still lacks
    // acknowledged records, and failing one broker at a time rarely opens that window. Its scripted scenario
    // covers it.
    for defect in ["R01", "R06"] {
        let shown = shown_by_random_faults(defect, 200);
        assert!(shown.is_some(), "{defect} went unnoticed on 200 seeds of random faults");
    }
}

/// The runs that fail even without faults, because of an injected defect or a client's setting. Another variant
/// of each provides the contrast instead.
const NEED_NO_FAULT: &[&str] = &[
    "deployments/offsets-reset@planted-bug",
    // Without the update, no member subscribes to the second topic.
    "deployments/rolling-update",
    "deployments/rolling-update@consumer-protocol",
    "deployments/rolling-update@planted-bug",
    "deployments/shutdown-flushes@no-flush",
    "museum/C12-controller-ignores-min-isr",
    "museum/C19-flush-messages-ignored",
    "museum/C21-zookeeper-ack-before-sync",
    "museum/K01-vote-not-durable",
    "museum/K06-no-pre-vote",
    "museum/K07-fixed-election-timeout",
    "museum/K08-metadata-deleted-without-snapshot",
    "museum/M03-zero-offset-not-checkpointed",
    "museum/M03-zero-offset-not-checkpointed@control",
    "museum/M06-position-before-acknowledgement",
    "museum/Q06-added-partition-reset@control",
    "recipes/P38-share-start-offset@planted-bug",
    "recipes/P41-share-dead-letters@planted-bug",
    "recipes/P42-share-unclean-election@planted-bug",
];

#[test]
#[ignore = "a campaign"]
fn nothing_is_proven_without_faults() {
    let mut plans = Vec::new();
    for file in rotated(files("")) {
        let parsed = scenario(&file, &Overrides::default());
        let variants = parsed.scenario.variants.iter().map(|declared| variant(&file, &declared.name));
        let all: Vec<Parsed> = variants.chain([parsed.clone()]).collect();
        plans.extend(all.iter().flat_map(|parsed| planned_runs(parsed, [1])));
    }
    plans.retain(|planned| !planned.plan.faults.is_empty());
    assert!(plans.len() > 10, "the shipped scenarios break nothing any more");
    let inert = RunOptions { inert_faults: true, ..RunOptions::default() };
    let wrong = run_all(&plans, WORKERS, inert, |_, outcome| {
        let got = &outcome.conclusion;
        let needs_no_fault = NEED_NO_FAULT.iter().any(|run| outcome.key() == format!("{run}/seed-1"));
        if needs_no_fault || outcome.plan.expect.accepts_unfired {
            return None;
        }
        // A scenario that expects an inconclusive run exits with 0.
        let exit_code = if outcome.plan.expect.verdict == ExpectedVerdict::Inconclusive { 0 } else { 2 };
        if got.verdict == Verdict::Inconclusive
            && got.exit_code == exit_code
            && outcome.stats.faults.is_empty()
        {
            return None;
        }
        Some(format!("{}: {} {:?}", outcome.key(), got.verdict, got.reasons))
    });
    let wrong: Vec<String> = wrong.into_iter().flatten().collect();
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}
