//! End-to-end tests of runs with Kafka nodes and faults, but no client workload.

use std::sync::atomic::AtomicBool;

use broker::io::{Disk, Input};
use broker::time::Instant;
use engine::client::SlowRecordsSeen;
use engine::world::{Boot, Machine, Outputs, Program, StartError};
use plan::seed::Seed;
use plan::trace::{EventData, WorldEvent};
use plan::{HostId, Plan};
use reports::model::{EndReason, Verdict};
use run::determinism::{self, Comparison};
use run::suite::{self, SuiteOptions};
use run::{
    NoChecker, ProgramFactory, RunError, RunOptions, RunOutcome, RunSetup, Until, node_program, simulate,
};
use simulator::language::LANGUAGE;

/// A program factory for Kafka nodes, with clients that do nothing.
struct Nodes;

struct Idle;

impl Machine for Idle {
    fn step(&mut self, _now: Instant, _input: Input, _disk: &mut dyn Disk, _out: &mut Outputs) {}
    fn next_deadline(&self) -> Option<Instant> {
        None
    }
}

impl Program for Idle {
    fn boot(&self, _boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        Ok(Box::new(Idle))
    }
}

impl ProgramFactory for Nodes {
    fn program(&self, plan: &Plan, host: HostId, _: &SlowRecordsSeen) -> Result<Box<dyn Program>, RunError> {
        match plan.node_id(host) {
            Some(_) => node_program(plan, host, None, None),
            None => Ok(Box::new(Idle)),
        }
    }
}

const SCENARIO: &str = r#"
format = 1
name = "test/controllers"

[cluster]
brokers = 3

[[phase]]
name = "run"
for = "15s"

[[fault]]
id = "kill"
at = "6s"
crash = "active_controller"
for = "3s"
"#;

fn plan(seed: u64) -> Plan {
    let parsed = LANGUAGE.parse("test.toml", SCENARIO).unwrap_or_else(|report| panic!("{report}"));
    let mut plan = Plan::build(&parsed, Seed(seed)).unwrap();
    // No client creates topics here.
    plan.topics.clear();
    plan.consumers.clear();
    plan.producers.clear();
    plan
}

fn stage() -> RunSetup<'static> {
    RunSetup { factory: &Nodes, checker: &|_| Box::new(NoChecker) }
}

fn run(plan: &Plan, options: RunOptions) -> RunOutcome {
    simulate(plan, &stage(), options)
}

#[test]
fn a_run_goes_through_its_phases_and_targets_faults_by_role() {
    let outcome = run(&plan(1), RunOptions { trace_until: Some(u64::MAX), ..RunOptions::default() });
    assert_eq!(outcome.failure, None);
    assert_eq!(outcome.end_reason, EndReason::Settled, "{:?}", outcome.phases);
    let phases: Vec<&str> = outcome.phases.iter().map(|phase| phase.name.as_str()).collect();
    assert_eq!(phases, ["start", "run", "settle"]);
    assert_eq!(outcome.unfired, []);
    assert_eq!(outcome.stats.panics, []);
    let fault = &outcome.stats.faults[0];
    assert_eq!((fault.fired_at_us, fault.targets.len()), (6_000_000, 1));
    assert_eq!(fault.healed_at_us, Some(9_000_000));
    let trace = outcome.trace.expect("a trace was requested");
    let stopped = |data: &EventData| matches!(data, EventData::World(WorldEvent::Stopped { .. }));
    assert!(trace.iter().any(|event| stopped(&event.data) && event.at.0 == fault.fired_at_us));
    assert!(trace.windows(2).all(|pair| pair[0].event < pair[1].event && pair[0].at <= pair[1].at));
}

#[test]
fn a_run_without_a_checker_is_inconclusive() {
    let outcome = run(&plan(1), RunOptions::default());
    assert_eq!((outcome.conclusion.verdict, outcome.conclusion.exit_code), (Verdict::Inconclusive, 2));
    assert_eq!(outcome.conclusion.reasons, ["no check was ever evaluated"]);
}

#[test]
fn one_plan_repeats_exactly_and_different_seeds_differ() {
    let fingerprint = |seed| match determinism::check(&plan(seed), &stage(), RunOptions::default()) {
        Comparison::Same { fingerprint } => fingerprint,
        Comparison::Differs(divergence) => panic!("seed {seed}: {divergence:#?}"),
    };
    assert_ne!(fingerprint(1), fingerprint(2));
}

#[test]
fn results_do_not_depend_on_the_number_of_workers() {
    let plans: Vec<Plan> = (1..=6).map(plan).collect();
    let go = AtomicBool::new(false);
    let fingerprints = |workers| {
        let options = SuiteOptions { workers, run: RunOptions::default(), interrupted: &go };
        suite::run(&plans, &stage(), &options, |_, outcome| outcome.fingerprint)
    };
    assert_eq!(fingerprints(1), fingerprints(3));
}

#[test]
fn a_run_stopped_early_is_a_prefix_of_the_full_run() {
    let whole = run(&plan(3), RunOptions { trace_until: Some(u64::MAX), ..RunOptions::default() });
    let until = Some(Until::Time(Instant(7_000_000)));
    let part = run(&plan(3), RunOptions { until, trace_until: Some(u64::MAX), ..RunOptions::default() });
    assert_eq!(part.conclusion.verdict, Verdict::Inconclusive);
    assert!(part.events < whole.events);
    let whole = whole.trace.unwrap();
    let part = part.trace.unwrap();
    let common = part.iter().take_while(|event| event.at < Instant(7_000_000)).count();
    assert!(common > 0);
    assert_eq!(part[..common], whole[..common]);
}

#[test]
fn inert_faults_leave_the_run_inconclusive_and_all_nodes_up() {
    let outcome = run(&plan(1), RunOptions { inert_faults: true, ..RunOptions::default() });
    assert_eq!(outcome.stats.faults, []);
    assert_eq!(outcome.unfired.len(), 1);
    assert_eq!(outcome.conclusion.verdict, Verdict::Inconclusive);
}
