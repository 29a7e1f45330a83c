//! Tests that the generator covers the whole scenario language and produces only valid files.

use std::collections::BTreeSet;

use clap::ValueEnum;
use plan::Plan;
use plan::seed::Seed;
use scenarios::names;
use simulator::language::LANGUAGE;

use super::{Kind, file};

#[test]
fn every_file_gives_a_plan_without_a_warning() {
    assert_files_are_valid(20);
}

#[test]
#[ignore = "a campaign"]
fn many_files_give_plans_without_a_warning() {
    assert_files_are_valid(200);
}

fn assert_files_are_valid(seeds: u64) {
    for &kind in Kind::value_variants() {
        for seed in 0..seeds {
            let text = file(kind, seed);
            let parsed =
                LANGUAGE.parse("plan.toml", &text).unwrap_or_else(|report| panic!("{report}\n{text}"));
            // A ZooKeeper cluster and a KRaft cluster share `[broker.config]`, and each ignores a part of it.
            let is_shared = |code: &str| code == "scn::unmodelled_config" && text.contains("[[cluster]]");
            let warnings = &parsed.warnings;
            assert!(warnings.diagnostics.iter().all(|warning| is_shared(warning.code)), "{warnings}\n{text}");
            Plan::build(&parsed, Seed(seed)).unwrap_or_else(|error| panic!("{error}\n{text}"));
        }
    }
}

/// Covers fault keys, `admin` tasks and target functions. Fails for anything added to the language until the
/// generator produces it.
#[test]
fn every_fault_type_trigger_and_target_is_generated() {
    let mut texts: Vec<String> = (0..3_000).map(|seed| file(Kind::Mixed, seed)).collect();
    texts.extend((0..1_000).map(|seed| file(Kind::ZooKeeper, seed)));
    let faults: String =
        texts.iter().map(|text| text.split("[[phase]]").next().unwrap_or_default()).collect();
    let words: BTreeSet<&str> = faults.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
    // Random scenarios have no external clients.
    let keys =
        names::actions().chain(names::triggers()).map(|(name, _)| name).filter(|name| *name != "expire");
    let missed: Vec<&str> = keys.chain(TASKS).chain(TARGETS).filter(|word| !words.contains(word)).collect();
    assert_eq!(missed, Vec::<&str>::new());
}

const TASKS: [&str; 13] = [
    "move_log",
    "compact",
    "recreate_topic",
    "add_partitions",
    "delete_records",
    "unregister",
    "update_feature",
    "quota",
    "add_voter",
    "remove_voter",
    "power",
    "wipe",
    "unclean",
];

const TARGETS: [&str; 20] = [
    "zookeeper",
    "zookeepers",
    "zookeeper_leader",
    "broker",
    "controller",
    "client",
    "rack",
    "leader",
    "follower",
    "isr_follower",
    "non_isr",
    "replica",
    "preferred_leader",
    "active_controller",
    "coordinator",
    "members",
    "brokers",
    "controllers",
    "clients",
    "random",
];

#[test]
fn a_plan_is_a_function_of_its_seed() {
    assert_eq!(file(Kind::Any, 7), file(Kind::Any, 7));
    assert_ne!(file(Kind::Any, 7), file(Kind::Any, 8));
    assert_ne!(file(Kind::Any, 7), file(Kind::Safe, 7));
}

#[test]
fn harm_without_a_cause_is_a_problem_although_its_kind_is_accepted() {
    let check = |defects: &str| {
        let text = format!(
            "format = 1\nname = 'a'\ndefects = [{defects}]\ncluster.brokers = 1\ntopic = [{{ name = 't' }}]
            producer = [{{ topic = 't', rate = '2/s' }}]\nphase = [{{ name = 'run', for = '5s' }}]
            fault = [{{ at = '2s', error = {{ request = 'Produce', code = 'REQUEST_TIMED_OUT', applied = true, nth = 1 }} }}]
            checks = {{ default = 'warn', no-duplicates = 'error' }}\nexpect.accept = ['duplicated', 'reordered']"
        );
        let plan = Plan::build(&LANGUAGE.parse("a.toml", &text).unwrap(), Seed(1)).unwrap();
        let outcome = run::simulate(&plan, &run::RunSetup::kafka(), run::RunOptions::default());
        super::Problem::of(&outcome).map(|problem| problem.check)
    };
    assert_eq!([check(""), check("'C01'")], [None, Some("unknown-cause".to_owned())]);
}
