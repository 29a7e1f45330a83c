//! Tests that every shipped scenario yields a plan for each of the seeds tried.

use std::path::{Path, PathBuf};

use plan::Plan;
use plan::seed::Seed;
use simulator::language::LANGUAGE;

fn scenario_files(directory: &Path, found: &mut Vec<PathBuf>) {
    let mut entries: Vec<PathBuf> =
        std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    for path in entries {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if path.is_dir() && !["src", "tests", "schema"].contains(&name) {
            scenario_files(&path, found);
        } else if name.ends_with(".toml") && name != "Cargo.toml" {
            found.push(path);
        }
    }
}

#[test]
fn every_shipped_scenario_has_a_plan() {
    assert_plans(1);
}

#[test]
#[ignore = "a campaign"]
fn every_shipped_scenario_has_a_plan_on_many_seeds() {
    assert_plans(20);
}

fn assert_plans(seeds: u64) {
    let mut files = Vec::new();
    scenario_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios"), &mut files);
    assert!(files.len() >= 9, "the scenarios were not found");
    for file in &files {
        let parsed = LANGUAGE.load(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        for seed in 1..=seeds {
            let plan = Plan::build(&parsed, Seed(seed))
                .unwrap_or_else(|error| panic!("{}: {error}", file.display()));
            let back: Plan = serde_json::from_str(&plan.to_json()).unwrap();
            assert_eq!(back, plan, "{}", file.display());
            for fault in &parsed.scenario.faults {
                assert!(plan.faults.iter().any(|planned| planned.id == fault.id), "{}", fault.id);
            }
        }
    }
}

#[test]
fn only_a_network_within_the_timeouts_is_steady() {
    // Two fetches must fit into six seconds, and a heartbeat's round trip into seven.
    for (latency_ms, wanted) in [(1, true), (1_200, true), (1_300, false)] {
        let text = format!(
            "format = 1\nname = 'a'\nbroker.config.replica.lag.time.max.ms = 6000\nnetwork.latency = '{latency_ms}ms'"
        );
        let plan = Plan::build(&LANGUAGE.parse("a.toml", &text).unwrap(), Seed(1)).unwrap();
        assert_eq!(run::is_network_steady(&plan), wanted, "{latency_ms}");
    }
}
