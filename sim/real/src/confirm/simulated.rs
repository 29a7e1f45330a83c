//! Simulates a plan from the state in which its real run started.

use std::collections::BTreeMap;
use std::sync::mpsc::{Sender, channel};

use broker::config::Delay;
use broker::time::Instant;
use checks::CheckResults;
use diagnosis::Diagnosis;
use plan::history::UnansweredRequest;
use plan::seed::Seed;
use plan::trace::TraceEvent;
use plan::{HostId, Plan};
use reports::model::{Observed, ObservedVerdict, Quantity, RealRun, Verdict, scenario_key};
use run::{
    BranchPoint, FinalState, KafkaChecker, KafkaPrograms, ProgramFactory, RunChecker, RunOptions, RunOutcome,
    RunSetup, Until, simulate,
};
use scenarios::draft::Draft;
use scenarios::model::{Expect, PhaseKind};
use simulator::report::{ScenarioSource, report};
use state::run_state::ClusterState;

use super::measure::Measurement;
use super::topics::InitialTopics;

/// Removes the expected results and the limits from a plan, so that its verdict tells what has happened and not whether that was expected.
pub fn without_expectations(mut plan: Plan) -> Plan {
    plan.expect = Expect { accepts_unfired: plan.expect.accepts_unfired, ..Expect::default() };
    plan.checks.named.clear();
    plan.checks.bounds.clear();
    plan
}

/// Returns `SCENARIO[@VARIANT]:SEED`.
pub(super) fn run_name(plan: &Plan) -> String {
    format!("{}:{}", scenario_key(&plan.source.scenario, plan.source.variant.as_deref()), plan.seed)
}

/// Returns the digest of the values in a scenario that can change a run on Kafka.
pub fn scenario_digest(source: &ScenarioSource) -> String {
    let mut draft = Draft::of(&source.parsed);
    for key in ["about", "tags", "refs", "seed", "allow", "defects", "checks", "expect"] {
        draft.remove(key);
    }
    let mut values = BTreeMap::new();
    for part in draft.parts().into_iter().filter(|part| part.is_leaf) {
        values.insert(part.path, part.value);
    }
    reports::digest::of_json(&values)
}

/// Returns when the clients start and when the run ends in a simulation.
pub(super) fn schedule(plan: &Plan) -> (Instant, Instant) {
    let outcome = simulate(plan, &RunSetup::kafka(), RunOptions::default());
    let first = outcome.phases.iter().find(|phase| phase.kind == PhaseKind::Run);
    (first.map_or(Instant::ZERO, |phase| phase.start), outcome.at)
}

/// The result of one simulation.
pub struct SimulatedRun {
    pub(super) verdict: ObservedVerdict,
    pub(super) observed: Observed,
}

/// The simulations of a real run. All have its replica assignment, its first active controller and its restart times.
/// They choose `random(...)` targets as it did, and differ in the timing of the nodes, the network and the disks.
pub struct Simulations<'a> {
    plan: &'a Plan,
    source: &'a ScenarioSource,
    topics: InitialTopics,
    controller: Option<i32>,
    restart_time: Option<Delay>,
    /// Whether the real run has measured the order of keys.
    has_key_order: bool,
}

impl<'a> Simulations<'a> {
    /// The most seeds that are tried for one run, and the time by which each has elected a controller.
    const ATTEMPTS: u32 = 40;
    const ELECTED: Instant = Instant(4_000_000);

    /// Returns `None` if the real run is of another scenario or seed, or the scenario has changed since.
    pub fn new(plan: &'a Plan, source: &'a ScenarioSource, real: &RealRun) -> Option<Self> {
        let has_changed =
            real.scenario_digest.as_ref().is_some_and(|digest| *digest != scenario_digest(source));
        if real.scenario != run_name(plan) || has_changed {
            return None;
        }
        let topics = InitialTopics::of(plan).with_assignment(&real.assignment)?;
        let restart_time = real
            .restart_range_ms()
            .map(|(min, max)| Delay(min.saturating_mul(1000), max.saturating_mul(1000)));
        Some(Simulations {
            plan,
            source,
            topics,
            controller: real.observed.controller,
            restart_time,
            has_key_order: !real.is_partial(),
        })
    }

    /// Runs the simulation with this number.
    pub fn run(&self, number: usize) -> SimulatedRun {
        let seed_of = |attempt| Seed(self.plan.seed.derive(&format!("confirm/{number}/{attempt}")));
        let elects_same = |seed: &Seed| {
            self.simulate(*seed, Some(Until::Time(Self::ELECTED))).1.controller == self.controller
        };
        let seed = (0..Self::ATTEMPTS).map(seed_of).find(elects_same).unwrap_or(seed_of(0));
        let (outcome, mut observed) = self.simulate(seed, None);
        for values in observed.measures.values_mut() {
            values.retain(|quantity, _| self.has_key_order || *quantity != Quantity::KeyMoved);
        }
        let report = report(&outcome, self.source);
        let verdict = match report.verdict {
            Verdict::Violation => ObservedVerdict::Fail,
            Verdict::Inconclusive => ObservedVerdict::Inconclusive,
            Verdict::Harm => ObservedVerdict::Anomaly,
            Verdict::Pass if reports::render::is_pass(&report) => ObservedVerdict::Pass,
            Verdict::Pass => ObservedVerdict::Warning,
        };
        tracing::info!("simulation {number}: {}", reports::render::run(&report, &Default::default()));
        SimulatedRun { verdict, observed }
    }

    fn simulate(&self, seed: Seed, until: Option<Until>) -> (RunOutcome, Observed) {
        let branch_point = Some(BranchPoint { after: 0, seed });
        let options =
            RunOptions { branch_point, until, restart_time: self.restart_time, ..RunOptions::default() };
        simulate_and_measure(self.plan, &self.topics, options)
    }
}

/// Measures the run that `kafkasim run` makes of a plan.
pub fn observe(plan: &Plan) -> Observed {
    simulate_and_measure(plan, &KafkaPrograms, RunOptions::default()).1
}

fn simulate_and_measure(
    plan: &Plan,
    factory: &dyn ProgramFactory,
    options: RunOptions,
) -> (RunOutcome, Observed) {
    let (sender, result) = channel();
    let checker = |plan: &Plan| -> Box<dyn RunChecker> {
        Box::new(MeasuringChecker {
            checker: KafkaChecker::boxed(plan),
            state: ClusterState::new(plan),
            measurement: Measurement::new(plan),
            result: sender.clone(),
        })
    };
    let outcome = simulate(plan, &RunSetup { factory, checker: &checker }, options);
    (outcome, result.try_recv().unwrap_or_default())
}

/// The standard checker, beside the measurement of a real run.
struct MeasuringChecker {
    checker: Box<dyn RunChecker>,
    state: ClusterState,
    measurement: Measurement,
    result: Sender<Observed>,
}

impl RunChecker for MeasuringChecker {
    fn observe(&mut self, event: &TraceEvent) {
        self.checker.observe(event);
        self.state.observe(event.host, &event.data);
        self.measurement.observe(&self.state, event.at, event.host, &event.data);
    }

    fn on_unanswered(&mut self, at: Instant, host: HostId, request: &UnansweredRequest) {
        self.checker.on_unanswered(at, host, request);
    }

    fn finish(&mut self, ending: &FinalState) -> (CheckResults, Diagnosis) {
        let _ = self.result.send(self.measurement.finish(&self.state, &ending.logs, ending.at));
        self.checker.finish(ending)
    }
}
