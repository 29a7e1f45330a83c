//! Tests of branching runs. A branch is the same run whether it is forked, replayed or loaded from its file,
//! on any number of workers, and deduplication hides no failure.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use broker::time::Duration;
use plan::Plan;
use plan::seed::Seed;
use run::{RunOptions, RunSetup, simulate};
use search::explore::{
    BranchMode, Branching, EnumerationQuery, Leaf, Merging, SearchSpace, With, WorkerPool, search_for_defect,
};
use search::random_scenarios::{Kind, Trial, file_named};
use simulator::language::LANGUAGE;

/// A forked process has only one thread, so no other test may run concurrently.
static ALONE: Mutex<()> = Mutex::new(());

/// Returns a search space with short timeouts and few records. `more` is added to its scenario.
fn search_space(more: &str) -> SearchSpace {
    search_space_of("isolated", more)
}

fn search_space_of(mode: &str, more: &str) -> SearchSpace {
    let text = format!(
        r#"
        format = 1
        name   = "small"
        {more}

        [cluster]
        brokers     = 3
        controllers = 1
        mode        = "{mode}"

        [controller.config]
        broker.session.timeout.ms = 900

        [broker.config]
        broker.heartbeat.interval.ms = 150
        replica.lag.time.max.ms      = 800
        replica.fetch.wait.max.ms    = 200

        [[topic]]
        name               = "orders"
        replication_factor = 3
        config             = {{ min.insync.replicas = 1 }}

        [[producer]]
        topic  = "orders"
        rate   = "20/s"
        config = {{ acks = "1", linger.ms = 0 }}
        "#
    );
    let parsed = LANGUAGE.parse("small.toml", &text).unwrap_or_else(|report| panic!("{report}"));
    SearchSpace::of(&parsed).unwrap()
}

const FEW: Branching = Branching { first_steps: 2, sequences: 4, near_loss: 1, endings: 0, steps: 6 };

/// Returns the leaves of a random walk, using this branching mechanism.
fn walk(seed: u64, means: BranchMode) -> Vec<Leaf> {
    search_space("").walk(Seed(seed), FEW, means).unwrap().leaves
}

#[test]
fn a_branch_is_the_run_that_its_file_describes() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    for seed in 1..=2 {
        let leaves = walk(seed, BranchMode::BEST);
        assert_eq!(leaves.len(), 8);
        assert_eq!(leaves, walk(seed, BranchMode::Replay), "seed {seed}");
        let different: BTreeSet<&str> = leaves.iter().map(|leaf| leaf.fingerprint.as_str()).collect();
        assert!(different.len() > 4, "seed {seed}");
        for leaf in leaves {
            assert_file_reproduces(&search_space(""), Seed(seed), &leaf);
        }
    }
}

#[test]
fn the_endings_of_a_walk_are_the_runs_that_their_files_describe() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let search_space = search_space("group = [{ id = 'g', members = 2, topics = ['orders'] }]");
    let branching = Branching { first_steps: 1, sequences: 1, endings: 4, ..FEW };
    let leaves = search_space.walk(Seed(1), branching, BranchMode::BEST).unwrap().leaves;
    assert_eq!(leaves.len(), 5);
    let last_faults: Vec<_> =
        leaves.iter().filter_map(|leaf| leaf.steps.faults.rsplit("[[fault]]").next()).collect();
    for text in ["forever", "power", "\"members(g)\""] {
        assert!(last_faults.iter().any(|fault| fault.contains(text)), "{text}: {last_faults:?}");
    }
    for leaf in &leaves {
        assert_file_reproduces(&search_space, Seed(1), leaf);
    }
}

#[test]
fn each_ending_of_a_random_scenario_is_the_run_that_its_file_describes() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let mut names = String::new();
    for seed in 1..=8 {
        for trial in Trial::run_with_files(Kind::Mixed, seed, BranchMode::BEST).unwrap() {
            let file = trial.file.unwrap();
            let parsed =
                LANGUAGE.parse("ending.toml", &file).unwrap_or_else(|report| panic!("{report}\n{file}"));
            let outcome = simulate(
                &Plan::build(&parsed, Seed(seed)).unwrap(),
                &RunSetup::kafka(),
                RunOptions::default(),
            );
            assert_eq!(
                (outcome.fingerprint, outcome.conclusion.verdict),
                (trial.fingerprint, trial.verdict),
                "{file}"
            );
            names += &trial.name;
            if seed == 1 {
                assert_eq!(file_named(&format!("soak/{}", trial.name)), Some(file));
            }
        }
    }
    for ending in ["stay-down", "kill", "power-loss", "restart-readers"] {
        assert!(names.contains(ending), "{ending}: {names}");
    }
}

/// Asserts that the file written for a leaf reproduces its run.
fn assert_file_reproduces(search_space: &SearchSpace, seed: Seed, leaf: &Leaf) {
    let file = search_space.file("find", seed, &leaf.steps);
    let parsed = LANGUAGE.parse("find.toml", &file).unwrap_or_else(|report| panic!("{report}\n{file}"));
    assert_eq!(parsed.scenario.seed, Some(seed.0));
    let plan = Plan::build(&parsed, seed).unwrap();
    let options = RunOptions { until_violation: true, ..RunOptions::default() };
    let outcome = simulate(&plan, &RunSetup::kafka(), options);
    assert_eq!(outcome.fingerprint, leaf.fingerprint, "seed {seed}\n{file}");
}

/// Returns the search space of a small cluster whose migration is rolled back on a fault that a search leaves out.
fn migration() -> SearchSpace {
    let text = "format = 1
        name = 'migration'
        cluster = { coordination = 'zookeeper', brokers = 2, zookeepers = 1, controllers = 1, machine = 'instant' }
        broker.config.zookeeper.session.timeout.ms = 4000
        topic = [{ name = 'orders', replication_factor = 2, config.min.insync.replicas = 1 }]
        producer = [{ topic = 'orders', rate = '2/s' }]
        fault = [
            { at = '9s', migrate = { gap = '0s' } },
            { id = 'crash', on.point = 'migration.dual_write', crash = 'broker(0)', for = '1s' },
            { after = 'crash', migrate = { to = 'zookeeper', gap = '0s' } },
        ]";
    SearchSpace::of(&LANGUAGE.parse("migration.toml", text).unwrap_or_else(|report| panic!("{report}")))
        .unwrap()
}

#[test]
fn a_fault_is_injected_at_every_stage_of_a_migration_and_of_its_rollback() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let window = Duration::from_secs(3_600);
    let merging = Merging::Runs;
    let query = EnumerationQuery { kind: 0, number: 0, with: With::Alone, window, merging, budget_us: None };
    let (tree, points) = migration().enumeration(Seed(1), &query, BranchMode::BEST).unwrap();
    assert!(!points.is_incomplete);
    let at = |point: &str| {
        tree.leaves
            .iter()
            .filter(|leaf| leaf.steps.faults.contains(&format!("\"{point}\"")))
            .collect::<Vec<_>>()
    };
    for point in ["migration.takeover", "migration.copy", "migration.copied", "migration.dual_write"] {
        assert_eq!(at(point).len(), 1, "{point}");
    }
    // Each of the two brokers restarts twice, and twice more in the rollback.
    assert!(at("broker.fenced").len() >= 8, "{points:?}");
    assert!(
        tree.leaves.iter().all(|leaf| !leaf.problem.as_ref().is_some_and(|problem| problem.is_violation()))
    );
    assert_file_reproduces(&migration(), Seed(1), at("migration.copied")[0]);
}

#[test]
fn a_random_walk_through_a_migration_is_the_run_that_its_file_describes() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let branching = Branching { first_steps: 1, sequences: 2, ..FEW };
    for leaf in migration().walk(Seed(1), branching, BranchMode::BEST).unwrap().leaves {
        assert!(migration().file("find", Seed(1), &leaf.steps).contains("kraft_brokers"));
        assert_file_reproduces(&migration(), Seed(1), &leaf);
    }
}

#[test]
fn a_run_near_data_loss_branches_more() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let walk =
        |means| search_space("").walk(Seed(1), Branching { near_loss: 2, ..FEW }, means).unwrap().leaves;
    let leaves = walk(BranchMode::BEST);
    assert!(leaves.len() > 8, "{}", leaves.len());
    assert!(leaves.iter().any(|leaf| leaf.steps.min_distance.is_some_and(|steps| steps < 2)));
    assert_eq!(leaves, walk(BranchMode::Replay));
}

#[test]
fn a_violation_before_the_last_step_is_in_its_file() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let search_space = search_space("defects = [\"R07\"]");
    let mut leaves =
        search_space.walk(Seed(1), Branching { steps: 20, ..FEW }, BranchMode::BEST).unwrap().leaves;
    leaves.retain(|leaf| leaf.steps.count < 20);
    assert!(!leaves.is_empty());
    for leaf in &leaves {
        assert_file_reproduces(&search_space, Seed(1), leaf);
    }
}

#[test]
#[ignore = "a campaign"]
fn records_deleted_by_a_step_do_not_count_against_the_configuration() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let path = format!("{}/../../scenarios/quickstart.toml", env!("CARGO_MANIFEST_DIR"));
    let search_space = SearchSpace::of(&LANGUAGE.load(std::path::Path::new(&path)).unwrap()).unwrap();
    let leaves = search_space.walk(Seed(1), Branching::DEFAULT, BranchMode::BEST).unwrap().leaves;
    assert!(
        leaves
            .iter()
            .any(|leaf| leaf.steps.faults.contains("recreate_topic") && !leaf.affected_records.is_empty())
    );
    let mut reasons = leaves.iter().flat_map(|leaf| &leaf.labeled);
    assert_eq!(reasons.find(|reason| reason.contains("deletion of")), None);
}

#[test]
fn an_easy_defect_is_found_by_the_first_runs() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let spaces = [search_space("defects = [\"R07\"]")];
    let mut runs = [1, 2, 3, 4, 5].map(|seed| {
        let result = search_for_defect(&spaces, Seed(seed), u64::MAX, BranchMode::BEST).unwrap();
        assert!(result.violated_check.is_some(), "{result:?}");
        result.runs
    });
    runs.sort_unstable();
    assert!(runs[2] <= 3, "expected a median of at most 3 runs, found {runs:?}");
    assert_eq!([0, 3, 40].map(|starts| Branching::after(starts).sequences), [1, 8, 8]);
}

/// Steps on voters, groups and internal topics can also be expressed in a scenario file.
#[test]
#[ignore = "a campaign"]
fn steps_are_valid_on_the_museum_base_scenarios() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    for name in ["quorum", "groups", "storage", "streams"] {
        let path = format!("{}/../../scenarios/museum/base-{name}.toml", env!("CARGO_MANIFEST_DIR"));
        let search_space = SearchSpace::of(&LANGUAGE.load(std::path::Path::new(&path)).unwrap()).unwrap();
        for leaf in
            search_space.walk(Seed(1), Branching { steps: 12, ..FEW }, BranchMode::BEST).unwrap().leaves
        {
            assert!(leaf.problem.as_ref().is_none_or(|find| find.is_harm()), "{leaf:?}");
            assert_file_reproduces(&search_space, Seed(1), &leaf);
        }
    }
}

/// A combined broker and controller appends to both the metadata log and its partitions' logs, and `nth`
/// counts across all of them.
#[test]
fn an_injection_point_of_certify_is_reproduced_by_its_file() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let search_space = search_space_of("combined", "");
    let kind = search_space
        .certified_faults(Seed(1))
        .unwrap()
        .iter()
        .position(|fault| fault.name.starts_with("power loss of all"));
    let kind = kind.unwrap();
    let number = 0;
    let window = Duration::from_millis(150);
    let query = EnumerationQuery {
        kind,
        number,
        with: With::Alone,
        window,
        merging: Merging::InjectionPoints,
        budget_us: None,
    };
    let (grown, _) = search_space.enumeration(Seed(1), &query, BranchMode::BEST).unwrap();
    assert!(grown.leaves.iter().any(|leaf| leaf.steps.faults.contains("log.appended.leader")));
    for leaf in &grown.leaves {
        assert_file_reproduces(&search_space, Seed(1), leaf);
    }
}

#[test]
fn certify_also_covers_the_fault_types_of_the_file() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let usual = search_space("").certified_faults(Seed(1)).unwrap().len();
    for (action, more) in [("shutdown", 1), ("pause", 2), ("fence", 1), ("metadata_lag", 1), ("crash", 0)] {
        let search_space =
            search_space(&format!("[[fault]]\nat = \"1s\"\n{action} = \"broker(0)\"\nfor = \"1s\""));
        assert_eq!(search_space.certified_faults(Seed(1)).unwrap().len(), usual + more, "{action}");
        for kind in usual..usual + more {
            let window = Duration::from_millis(5);
            let merging = Merging::InjectionPoints;
            let query =
                EnumerationQuery { kind, number: 0, with: With::Alone, window, merging, budget_us: None };
            let first = &search_space.enumeration(Seed(1), &query, BranchMode::BEST).unwrap().0.leaves[0];
            assert!(first.steps.faults.contains(action), "{first:?}");
            assert_file_reproduces(&search_space, Seed(1), first);
        }
    }
}

#[test]
fn any_other_fault_of_the_file_becomes_a_fault_type_as_written() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let usual = search_space("").certified_faults(Seed(1)).unwrap().len();
    for (word, action) in [
        ("hold", "{ message = \"Fetch response\" }\nfor = \"1s\""),
        ("disk", "{ target = \"leader(orders/0)\", mode = \"stall\" }\nfor = \"1s\""),
        ("crash", "\"brokers\"\nfor = \"3s\""),
        ("clock", "{ target = \"broker(0)\", jump = \"1h\" }"),
        ("move_leader", "{ partition = \"orders/0\", to = \"broker(1)\" }"),
    ] {
        let fault = format!("[[fault]]\nat = \"1s\"\n{word} = {action}\n");
        let search_space = search_space(&fault.repeat(2));
        let certified_faults = search_space.certified_faults(Seed(1)).unwrap();
        assert_eq!(certified_faults.len(), usual + 1, "{word}: a duplicate fault counts once");
        assert_eq!(certified_faults[usual].name, format!("the file's {word} (fault-1)"));
        let window = Duration::from_millis(5);
        let merging = Merging::InjectionPoints;
        let query =
            EnumerationQuery { kind: usual, number: 0, with: With::Alone, window, merging, budget_us: None };
        let first = &search_space.enumeration(Seed(1), &query, BranchMode::BEST).unwrap().0.leaves[0];
        assert!(first.steps.faults.contains(&format!("{word} = ")), "{first:?}");
        assert_file_reproduces(&search_space, Seed(1), first);
    }
}

#[test]
fn each_kind_of_response_to_members_can_be_dropped() {
    let response_kinds = |more: &str| {
        let certified_faults = search_space(more).certified_faults(Seed(1)).unwrap();
        certified_faults
            .iter()
            .find(|fault_type| fault_type.name.contains("member"))
            .map(|fault_type| fault_type.count)
    };
    assert_eq!(response_kinds(""), None);
    let group = "[[group]]\nid = \"a\"\ntopics = [\"orders\"]";
    assert_eq!(response_kinds(group), Some(3), "JoinGroup, SyncGroup, OffsetCommit");
    assert_eq!(response_kinds(&format!("{group}\nconfig = {{ group.protocol = \"consumer\" }}")), Some(2));
}

/// Some of these faults take effect only after a delay.
#[test]
#[ignore = "a campaign"]
fn every_fault_that_changes_the_leader_loses_acks_1_writes() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    for (action, name) in
        [("crash", "isolated"), ("shutdown", "shutdown"), ("pause", "machine paused"), ("fence", "fenced")]
    {
        let search_space =
            search_space(&format!("[[fault]]\nat = \"1s\"\n{action} = \"broker(0)\"\nfor = \"1s\""));
        let certified_faults = search_space.certified_faults(Seed(1)).unwrap();
        let kind = certified_faults.iter().position(|fault_type| fault_type.name.ends_with(name)).unwrap();
        let loses = |number| {
            let with = With::ReplicationDelay;
            let window = Duration::from_millis(5);
            let merging = Merging::Runs;
            let query = EnumerationQuery { kind, number, with, window, merging, budget_us: None };
            let leaves = search_space.enumeration(Seed(1), &query, BranchMode::BEST).unwrap().0.leaves;
            leaves.iter().any(|leaf| leaf.affected_records.contains_key(&reports::model::Anomaly::Lost))
        };
        assert!(certified_faults[kind].moves_leaders && (0..3).any(loses), "{name}");
    }
}

#[test]
fn results_do_not_depend_on_the_number_of_workers() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    let found = |workers| {
        let mut found = Vec::new();
        let pool = WorkerPool::new(5, workers, |start| walk(10 + start as u64, BranchMode::BEST)).unwrap();
        pool.receive(|| false, |leaves: Vec<Leaf>| found.push(leaves)).unwrap();
        found
    };
    let alone = found(1);
    assert_eq!(alone.len(), 5);
    assert_eq!(found(3), alone);
}

/// Returns the results that a broker crash can have, and the number of runs that were completed to find them.
fn crashes(more: &str, with: With, merging: Merging) -> (BTreeSet<String>, usize) {
    let search_space = search_space(more);
    let certified_faults = search_space.certified_faults(Seed(1)).unwrap();
    let kind = certified_faults.iter().position(|fault_type| fault_type.name == "any 1 crash").unwrap();
    let mut seen = BTreeSet::new();
    let mut runs = 0;
    // Only the brokers; the last machine is the controller.
    for number in 0..certified_faults[kind].count - 1 {
        let query = EnumerationQuery {
            kind,
            number,
            with,
            window: Duration::from_millis(250),
            merging,
            budget_us: None,
        };
        let (grown, points) = search_space.enumeration(Seed(1), &query, BranchMode::BEST).unwrap();
        if (merging, with, number) == (Merging::Runs, With::Alone, 0) {
            let (replayed, again) = search_space.enumeration(Seed(1), &query, BranchMode::Replay).unwrap();
            assert!((&replayed.leaves, again) == (&grown.leaves, points));
        }
        if with == With::Alone {
            assert_eq!(
                grown.leaves.len() as u64,
                points.tried + 1,
                "one run per injection point, and one without a fault"
            );
        }
        assert_eq!(points.merged > 0, merging != Merging::Nothing);
        for leaf in grown.leaves.into_iter().filter(|leaf| !leaf.steps.is_pruned || leaf.problem.is_some()) {
            runs += 1;
            seen.extend(leaf.affected_records.keys().map(ToString::to_string));
            seen.extend(leaf.problem.filter(|find| !find.is_harm()).map(|find| find.check));
        }
    }
    (seen, runs)
}

#[test]
#[ignore = "a campaign"]
fn deduplication_hides_no_failure() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    // With delayed replication it takes two steps, and all pairs of injection points would be too many. R02
    // shows only long after runs are compared.
    for (defect, with, least, check) in [
        ("R07", With::Alone, Merging::Nothing, "high-watermark-on-quorum"),
        ("R06", With::ReplicationDelay, Merging::InjectionPoints, "high-watermark-on-quorum"),
        ("R02", With::ReplicationDelay, Merging::InjectionPoints, "replicas-converge"),
    ] {
        let more = format!("defects = [\"{defect}\"]");
        let [(all, many), (merged, few)] =
            [least, Merging::Runs].map(|merging| crashes(&more, with, merging));
        assert!(many > few, "{defect}: {many} and {few} runs");
        assert!(all.contains(check), "{defect}: only {all:?} was there to be hidden");
        assert_eq!(merged, all, "{defect}");
    }
}

#[test]
fn one_crash_loses_acks_1_writes() {
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    assert!(crashes("", With::ReplicationDelay, Merging::Runs).0.contains("lost"));
}

#[test]
fn a_scenario_that_is_written_out_means_the_same() {
    let shipped = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios");
    let plan = |parsed: &scenarios::Parsed| {
        let mut plan =
            Plan::build(parsed, Seed(1)).unwrap_or_else(|error| panic!("{}: {error}", parsed.file_name));
        plan.source.digest = String::new();
        plan.source.variant = None;
        plan
    };
    for file in scenarios::shipped::files(&shipped).unwrap() {
        let base = LANGUAGE.load(&file.path).unwrap_or_else(|error| panic!("{error}"));
        let variants =
            base.scenario.variants.iter().map(|variant| base.apply_variant(&variant.name).unwrap());
        for parsed in std::iter::once(base.clone()).chain(variants) {
            let text = parsed.to_toml(|key| key != "variant");
            let again = LANGUAGE.parse("again.toml", &text);
            let again = again.unwrap_or_else(|report| panic!("{}: {report}\n{text}", file.name));
            assert!(plan(&again) == plan(&parsed), "{}: {text}", file.name);
        }
    }
}
