//! The interface through which a search strategy steers a run in progress.

use broker::time::Instant;
use engine::nemesis::ClusterView;
use engine::world::Control;
use plan::trace::EventData;
use plan::{HostId, Plan};

/// Observes a run and adds faults to it while it is in progress, in order to find failures.
pub trait SearchStrategy: Send {
    /// Observes one event. The cluster view has already been updated with it.
    fn observe(&mut self, run_state: &RunState<'_>, host: Option<HostId>, data: &EventData);
    /// Called after each event, before any fault fires. If it returns a plan update, the run continues as if
    /// it had followed the new plan from the start.
    fn steer(&mut self, run_state: &RunState<'_>, world: &dyn Control) -> Option<PlanUpdate>;
    /// Returns the time at which the strategy must be called even if no event occurs.
    fn next_deadline(&self) -> Option<Instant>;
    /// Returns whether the run should stop immediately.
    fn is_done(&self) -> bool {
        false
    }
}

/// The current state of a run, as a search strategy sees it.
#[derive(Clone, Copy)]
pub struct RunState<'a> {
    /// The simulated time.
    pub now: Instant,
    /// The plan that the run currently follows.
    pub plan: &'a Plan,
    /// The cluster state that conditions are evaluated against.
    pub view: &'a ClusterView,
    /// Whether an admin operation or a migration is in progress.
    pub is_operator_busy: bool,
}

/// An update to the plan of a run in progress.
#[derive(Debug, Clone, PartialEq)]
pub struct PlanUpdate {
    /// The new plan: the previous one with faults appended, and possibly other ends for the remaining phases.
    pub plan: Plan,
    /// The index in the plan of a fault whose injection point has just been reached. It fires at this event.
    pub due: Option<usize>,
}
