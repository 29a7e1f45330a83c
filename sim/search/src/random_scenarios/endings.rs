//! Branches the run of a random scenario into endings: right after some of its transitions, and after its last fault.

use std::sync::{Arc, Mutex, PoisonError};

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use engine::nemesis::{point_of, target_of};
use engine::world::Control;
use plan::seed::Seed;
use plan::trace::{EventData, WorldEvent};
use plan::{HostId, Plan};
use run::{PlanUpdate, RunState, SearchStrategy};
use scenarios::faults;
use scenarios::model::{Fault, FaultAction, Micros, Point, Target, Trigger};

use super::script::CHAOS;
use super::{RandomScenario, SimRng};
use crate::endings::{self, Ending};
use crate::tree::Chooser;

/// The name of the phase of an ending that follows the last fault.
const PHASE: &str = "ending";
/// The transitions that count beside the rare branches.
const ROLE_CHANGES: [&str; 3] = ["replica.became_leader", "isr.expand_proposed", "controller.active"];
/// The most endings that branch from the transitions of one run, besides the one at the aim of its sequence.
const MAX_AT_TRANSITIONS: u32 = 2;
/// One in this many transitions gets an ending: if it is the first of its kind in the run, and otherwise.
const ODDS: [u32; 2] = [6, 32];

/// What an ending adds to the file of its scenario.
#[derive(Debug, Clone)]
pub(super) struct EndingScript {
    /// The end of the file's name, such as `kill-2`.
    pub name: String,
    pub faults: Vec<Fault>,
    /// The tables of the phases before the settle phase.
    pub phases: String,
}

/// The ending of the current branch, which is read after the run.
pub(super) type ChosenEnding = Arc<Mutex<Option<EndingScript>>>;

/// The search strategy that branches a run into endings. The last branch is the scenario itself.
pub(super) struct Endings {
    scenario: Arc<RandomScenario>,
    chooser: Chooser,
    chosen: ChosenEnding,
    rng: SimRng,
    /// When the phase with the faults ends. It is `None` outside of that phase, and within an ending.
    chaos_end: Option<Instant>,
    /// How often each transition has occurred in that phase.
    counts: VecMap<String, u32>,
    /// The transition of the current event at which the run branches, with the node that has made it.
    transition: Option<(Point, Target)>,
    branched: u32,
}

impl Endings {
    pub fn new(scenario: Arc<RandomScenario>, chooser: Chooser, chosen: ChosenEnding) -> Endings {
        let rng = SimRng::new(Seed(scenario.seed), "soak/endings");
        Endings {
            scenario,
            chooser,
            chosen,
            rng,
            chaos_end: None,
            counts: VecMap::new(),
            transition: None,
            branched: 0,
        }
    }

    /// Samples an ending that begins at a transition. A safe scenario loses no data there, because other faults may be active.
    fn at_transition(&mut self, point: Point, node: Target, plan: &Plan) -> EndingScript {
        let power = self.rng.pick(&[node.clone(), node.clone(), plan.servers_target()]);
        let mut choices = vec![(Ending::Kill, faults::crash(node)); 3];
        choices
            .extend(endings::readers(plan).map(|readers| (Ending::RestartReaders, faults::crash(readers))));
        if !self.scenario.base.has.safety {
            choices.extend(vec![(Ending::PowerLoss, faults::power_loss(power)); 3]);
        }
        let (ending, action) = self.rng.pick(&choices);
        let duration = self.rng.pick(&[Some(100), Some(1_500), None]).map(Micros::from_millis);
        let fault = Fault::new(Trigger::on(point), action, duration);
        self.script(ending, CHAOS, vec![fault], String::new())
    }

    /// Samples the endings that follow the last fault.
    fn at_end(&mut self, run_state: &RunState<'_>) -> Vec<EndingScript> {
        let plan = run_state.plan;
        let has = self.scenario.base.has;
        let mut all = Vec::new();
        // What an operator has begun may need the hosts that stay down.
        if has.safety && !run_state.is_operator_busy {
            // Members stop first, so that a new coordinator can inherit them.
            let nodes = endings::minority(plan, &mut self.rng).into_iter().map(|node| (node, true));
            let minority = nodes.chain(endings::spare_members(plan).map(|member| (member, false)));
            let stop = |(target, is_node): (Target, bool)| {
                let at_ms = if is_node { self.rng.pick(&[0, 0, 300, 1_500]) } else { 0 };
                let action =
                    if self.rng.one_in(5) { faults::shutdown(target) } else { faults::crash(target) };
                Fault {
                    is_permanent: true,
                    ..Fault::new(Trigger::at(Micros::from_millis(at_ms)), action, None)
                }
            };
            let faults: Vec<Fault> = minority.map(stop).collect();
            if !faults.is_empty() {
                all.push(self.script(
                    Ending::StayDown,
                    PHASE,
                    faults,
                    recovery(run_state) + &last_phase(3_500),
                ));
            }
        }
        let (ending, action, before) = match endings::readers(plan).filter(|_| self.rng.one_in(3)) {
            Some(readers) => (Ending::RestartReaders, faults::crash(readers), String::new()),
            // In ZooKeeper mode, a controller that returns before its successor takes over stays in the ISRs without its data.
            None if self.rng.one_in(3) || has.safety && has.zookeeper => {
                (Ending::Kill, faults::crash(endings::busy_broker(plan, &mut self.rng)), String::new())
            }
            None if !has.safety => {
                (Ending::PowerLoss, faults::power_loss(plan.servers_target()), String::new())
            }
            // Kafka survives the loss of a replica's data while the others are in sync.
            None => (
                Ending::PowerLoss,
                faults::power_loss(endings::busy_broker(plan, &mut self.rng)),
                recovery(run_state),
            ),
        };
        if all.is_empty() || self.rng.one_in(2) {
            all.push(self.briefly(ending, action, &before));
        }
        all
    }

    /// Returns an ending with one short fault, which follows these phases.
    fn briefly(&mut self, ending: Ending, action: FaultAction, before: &str) -> EndingScript {
        let fault = Fault::new(Trigger::at(Micros(0)), action, Some(Micros::from_millis(500)));
        self.script(ending, PHASE, vec![fault], before.to_owned() + &last_phase(2_000))
    }

    fn script(
        &mut self,
        ending: Ending,
        phase: &str,
        mut faults: Vec<Fault>,
        phases: String,
    ) -> EndingScript {
        self.branched += 1;
        for (number, fault) in (1..).zip(&mut faults) {
            fault.id = format!("{}-{number}", ending.name());
            fault.phase = Some(phase.to_owned());
        }
        EndingScript { name: format!("{}-{}", ending.name(), self.branched), faults, phases }
    }

    /// Branches the run. Returns the new plan in the branch of an ending, and `None` in the one that goes on.
    fn branch(&mut self, endings: &[EndingScript]) -> Option<Plan> {
        let ending = endings.get(self.chooser.choose(endings.len() as u32 + 1) as usize)?;
        self.chaos_end = None;
        *self.chosen.lock().unwrap_or_else(PoisonError::into_inner) = Some(ending.clone());
        // The trial reports the error when it builds this plan again.
        self.scenario.plan(Some(ending)).ok()
    }
}

fn last_phase(length_ms: u32) -> String {
    format!("[[phase]]\nname = \"{PHASE}\"\nfor = \"{length_ms}ms\"\n\n")
}

/// Returns a phase that heals all faults, and lasts until every replica is known to be in sync. A broker that has just
/// stopped stays in the ISRs for its session, which begins anew if a controller has yet to be elected.
fn recovery(run_state: &RunState<'_>) -> String {
    let plan = run_state.plan;
    let session = plan.broker_session_timeout() + Duration::from_secs(1);
    let known_at = run_state.now + session;
    // The controller of ZooKeeper mode stays active without a quorum, and applies the ISR changes of that time afterwards.
    let leaders = if plan.is_zookeeper_mode() {
        Some("state(zookeeper_leader) == running && state(active_controller) == running")
    } else {
        run_state.view.active_controller().is_none().then_some("state(active_controller) == running")
    };
    let election = leaders.map_or(String::new(), |leaders| {
        format!(
            "[[phase]]\nname = \"election\"\nheal = \"all\"\nuntil = \"{leaders}\"\nwithin = \"3m\"\n\n\
             [[phase]]\nname = \"sessions\"\nfor = \"{}ms\"\n\n",
            session.as_millis()
        )
    });
    let started = plan.hosts().map(|(host, _)| host).filter(|host| !plan.standby.contains(host));
    let nodes = endings::union(started.filter_map(|host| target_of(host, plan))).unwrap_or(Target::Brokers);
    format!(
        "{election}[[phase]]\nname = \"recovery\"\nheal = \"all\"\nuntil = \"time() >= {}ms && all_isr_full && state({nodes}) == running\"\n\
         within = \"3m\"\n\n",
        known_at.as_micros() / 1_000
    )
}

impl SearchStrategy for Endings {
    fn observe(&mut self, run_state: &RunState<'_>, host: Option<HostId>, data: &EventData) {
        if matches!(data, EventData::World(WorldEvent::PhaseStarted { name }) if name == CHAOS) {
            self.chaos_end = Some(run_state.now + Duration::from_millis(self.scenario.script.chaos_ms));
        }
        let (EventData::Node(event), Some(host), Some(end)) = (data, host, self.chaos_end) else { return };
        let point = match event {
            Observation::BranchTaken(branch) => Some(branch.name().to_owned()),
            _ => {
                point_of(&ROLE_CHANGES, host, event, run_state.plan, run_state.view).map(|point| point.point)
            }
        };
        let Some(point) = point else { return };
        let nth = self.counts.entry(point.clone()).or_default();
        *nth += 1;
        let is_aim =
            *nth == 1 && self.scenario.base.has.sequence.is_some_and(|sequence| sequence.aim.name() == point);
        let is_drawn = self.branched < MAX_AT_TRANSITIONS && self.rng.one_in(ODDS[usize::from(*nth > 1)]);
        if (is_aim || is_drawn) && self.transition.is_none() && run_state.now < end {
            let point = Point { point, node: None, partition: None, nth: *nth };
            self.transition = target_of(host, run_state.plan).map(|node| (point, node));
        }
    }

    fn steer(&mut self, run_state: &RunState<'_>, _: &dyn Control) -> Option<PlanUpdate> {
        if let Some((point, node)) = self.transition.take() {
            let ending = self.at_transition(point, node, run_state.plan);
            let plan = self.branch(&[ending])?;
            return Some(PlanUpdate { due: Some(plan.faults.len() - 1), plan });
        }
        self.chaos_end.take_if(|end| run_state.now >= *end)?;
        let endings = self.at_end(run_state);
        Some(PlanUpdate { plan: self.branch(&endings)?, due: None })
    }

    fn next_deadline(&self) -> Option<Instant> {
        None
    }
}
