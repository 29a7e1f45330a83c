//! Tests of shrinking and of branch points: properties of any result, and museum scenarios as cases with a known
//! answer.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use plan::Plan;
use plan::seed::Seed;
use proptest::prelude::*;
use run::{BranchPoint, RunOptions, RunOutcome, RunSetup, median, simulate, suite};
use scenarios::Parsed;
use simulator::language::LANGUAGE;
use simulator::shrink::{Shrinker, Symptom, run_traced};

/// A scenario in which the only broker with every record is isolated. The rest of the file is irrelevant to
/// the failure.
const CROWDED: &str = r#"
format = 1
name = "crowded"
about = "Records that one copy was enough for."
[cluster]
brokers = 4
[[topic]]
name = "orders"
replication_factor = 2
config = { min.insync.replicas = 2 }
[[topic]]
name = "others"
[[producer]]
topic = "orders"
rate = "20/s"
config = { acks = "1", linger.ms = 5 }
[[producer]]
topic = "others"
[[fault]]
at = "2s"
crash = "broker(3)"
for = "1s"
[[fault]]
id = "cut"
at = "5s"
partition = { isolate = "leader(orders/0)", from = "brokers" }
for = "20s"
[expect]
accept = ["lost"]
"#;

fn parse(text: &str) -> Parsed {
    LANGUAGE.parse("test.toml", text).unwrap_or_else(|report| panic!("{report}"))
}

fn shipped(name: &str) -> Parsed {
    LANGUAGE
        .load(&Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../scenarios/{name}.toml")))
        .unwrap()
}

fn with_defect(base: &str, defect: &str) -> Parsed {
    shipped(&format!("museum/swarm-{base}")).apply_set("defects", &format!("[\"{defect}\"]")).unwrap()
}

fn run(parsed: &Parsed, seed: u64) -> RunOutcome {
    run_traced(&Plan::build(parsed, Seed(seed)).unwrap())
}

/// Returns the runs with a violation, from this seed on.
fn finds(parsed: &Parsed, first: u64) -> impl Iterator<Item = RunOutcome> {
    let runs = (first..first + 300).map(|seed| run(parsed, seed));
    runs.filter(|outcome| outcome.check_results.findings.iter().any(|finding| finding.is_violated()))
}

fn shrunk(parsed: &Parsed, outcome: &RunOutcome, runs: u64) -> Shrinker {
    let mut shrinker =
        Shrinker::new(parsed, outcome, &Symptom::main(&parsed.scenario, outcome).expect("the run fails"));
    shrinker.shrink(&mut |shrinker| shrinker.runs < runs);
    shrinker
}

/// Shrinks to completion and returns the file. Asserts that it is no larger, fails on every seed that it
/// names, and does not change when shrunk again.
fn shrinks_well(parsed: &Parsed, outcome: &RunOutcome) -> String {
    let small = shrunk(parsed, outcome, u64::MAX);
    let symptom = Symptom::main(&parsed.scenario, outcome).unwrap();
    let text = small.file();
    let file = parse(&small.file());
    assert!(small.is_done && small.size() <= small.original, "{text}");
    let rerun = run(&file, file.scenario.seed.unwrap());
    assert_eq!((rerun.conclusion.exit_code, rerun.events), (1, small.size().events), "{text}");
    let named = file.scenario.about.split_once("seeds that show it:").map_or("", |(_, seeds)| seeds);
    for seed in named.split([' ', ',', '.']).filter_map(|seed| seed.parse().ok()).chain(file.scenario.seed) {
        assert!(symptom.find_in(&run(&file, seed)).is_some(), "seed {seed} of {text}");
    }
    assert_eq!(shrunk(&file, &rerun, u64::MAX).file(), text);
    text
}

#[test]
#[ignore = "a campaign"]
fn shrinking_removes_irrelevant_parts() {
    let parsed = parse(&CROWDED.replace("20/s", "100/s"));
    let text = shrinks_well(&parsed, &run(&parsed, 1));
    assert!(!text.contains("others") && !text.contains("crash") && !text.contains("100/s"), "{text}");
    assert!(text.contains("acks=1") && text.contains("isolate"), "{text}");
}

#[test]
fn shrinking_an_explained_loss_does_not_weaken_the_configuration() {
    let parsed = shipped("replaced-disk");
    let small = run(&parse(&shrunk(&parsed, &run(&parsed, 1), u64::MAX).file()), 1);
    assert_eq!((small.plan.topics[0].replication_factor, small.stats.faults.len()), (2, 3));
}

/// The loss needs only `acks=1`, so without the rule the other settings would return to their defaults.
#[test]
fn shrinking_keeps_the_durability_settings() {
    let parsed = parse(
        "format = 1
        name = 'a'
        topic = [{ name = 't', replication_factor = 3, config.min.insync.replicas = 2 }]
        producer = [{ topic = 't', rate = '2/s', config = { acks = 1, linger.ms = 7 } }]
        fault = [
            { at = '3s', partition = { isolate = 'leader(t/0)', from = 'brokers' }, for = '14s' },
            { at = '30s', alter = { topic = 't', config = { min.insync.replicas = 1 } } },
        ]",
    );
    let text = shrunk(&parsed, &run(&parsed, 1), u64::MAX).file();
    let plan = Plan::build(&parse(&text), Seed(1)).unwrap();
    assert_eq!(plan.topics[0].replication_factor, 3, "{text}");
    assert_eq!(plan.topic_config(&plan.topics[0]).min_insync_replicas, 2, "{text}");
    assert!(!text.contains("linger.ms") && !text.contains("alter"), "{text}");
}

#[test]
#[ignore = "a campaign"]
fn shrinking_introduces_no_second_cause() {
    let parsed = shipped("recipes/P11-work-in-background");
    let text = shrinks_well(&parsed, &run(&parsed, 1));
    assert!(text.contains("in_background") && text.contains("earliest"), "{text}");
}

#[test]
#[ignore = "a campaign"]
fn random_faults_are_pinned_as_they_fired() {
    let parsed = with_defect("replication", "R01");
    let mut kinds = std::collections::BTreeSet::new();
    for outcome in finds(&parsed, 1).take(8) {
        let file = parse(&shrunk(&parsed, &outcome, 3).file());
        let again = run(&file, outcome.plan.seed.0);
        assert!(again.plan.faults.iter().all(|fault| !fault.is_chaos), "{}", file.text);
        for (old, new) in outcome.stats.faults.iter().zip(&again.stats.faults) {
            assert!(
                old.kind == new.kind && old.fired_at_us.abs_diff(new.fired_at_us) <= 1,
                "{old:?} {new:?}"
            );
            kinds.insert(new.kind.clone());
        }
    }
    assert_eq!(kinds.len(), 7, "each fault type of this base scenario was seen: {kinds:?}");
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 8, max_shrink_iters: 0, failure_persistence: None, rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    #[ignore = "a campaign"]
    fn any_failure_shrinks_well(defect in prop::sample::select(&["R01", "R06", "R07", "R09", "R11", "K15"][..]), first in 1..1_000_000_u64) {
        let parsed = with_defect("replication", defect);
        shrinks_well(&parsed, &finds(&parsed, first).next().expect("random faults reach it"));
    }
}

/// Prints each result with `--nocapture`.
#[test]
#[ignore = "a campaign"]
fn forty_failures_shrink_to_four_faults_and_a_fifth_of_their_events() {
    // Each defect that random faults reveal within about twenty seeds. Every fourth contributes a second
    // failure.
    let grounds = [
        ("quorum", "K01 K02 K03 K04 K04b K05 K06"),
        ("groups", "G03 G05 G08 G09 G10 G11"),
        ("transactions", "G06 G07"),
        ("coordinators", "G02"),
        ("replication", "K13 K14 K15 R01 R02 R06 R07 R09 R10 R11 R12 R12b R13 R14 R16 R18"),
    ];
    let defects =
        || grounds.iter().flat_map(|(base, defects)| defects.split(' ').map(move |defect| (*base, defect)));
    let all: Vec<_> =
        defects().map(|case| (case, 0)).chain(defects().step_by(4).map(|case| (case, 1))).collect();
    let sizes = suite::parallel_map(all.len(), 2, &AtomicBool::new(false), |n| {
        let ((base, defect), nth) = all[n];
        let parsed = with_defect(base, defect);
        let small = shrunk(&parsed, &finds(&parsed, 1).nth(nth).expect("random faults reach it"), 200);
        println!("{defect}: {:?} -> {:?} in {} runs", small.original, small.size(), small.runs);
        (small.size().faults, (100 * small.size().events).div_ceil(small.original.events))
    });
    let faults = median(sizes.iter().map(|size| size.map(|(faults, _)| faults))).unwrap();
    let per_cent = median(sizes.iter().map(|size| size.map(|(_, per_cent)| per_cent))).unwrap();
    println!("medians: {faults} faults, {per_cent} % of the events");
    assert!(sizes.len() == 40 && faults <= 4 && per_cent <= 20);
}

#[test]
fn a_run_is_unchanged_up_to_a_branch_point_and_differs_after_it() {
    let plain = run(&parse(CROWDED), 1);
    let after = plain.stats.faults[0].event;
    let branch_point = |seed| {
        let branch_point = Some(BranchPoint { after, seed: Seed(seed) });
        simulate(
            &plain.plan,
            &RunSetup::kafka(),
            RunOptions { branch_point, trace_until: Some(after), ..RunOptions::default() },
        )
    };
    let [first, same, other] = [7, 7, 8].map(branch_point);
    let before = first.trace.as_deref().unwrap();
    assert!(before.last().unwrap().event == after && plain.trace.as_deref().unwrap().starts_with(before));
    assert!(first.fingerprint == same.fingerprint && first.fingerprint != other.fingerprint);
}
