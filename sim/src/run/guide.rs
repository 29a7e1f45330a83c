//! Who takes part in a run while it lasts.

use broker::time::Instant;

use crate::nemesis::ClusterView;
use crate::plan::{HostId, Plan};
use crate::trace::Fact;
use crate::world::Control;

/// Decides in the middle of a run how it goes on.
pub trait Guide: Send {
    /// Takes one fact in. The view knows it already.
    fn observe(&mut self, moment: &Moment<'_>, host: Option<HostId>, fact: &Fact);
    /// Called after each event, before any fault strikes. With a course the run goes on as if it had followed that plan from
    /// the beginning.
    fn steer(&mut self, moment: &Moment<'_>, world: &dyn Control) -> Option<Course>;
    /// When it wants to be called although nothing happens.
    fn wake(&self) -> Option<Instant>;
    /// Has it seen enough? Then the run is cut where it is.
    fn is_done(&self) -> bool {
        false
    }
}

/// Where the run stands.
#[derive(Clone, Copy)]
pub struct Moment<'a> {
    /// World time.
    pub now: Instant,
    /// What it follows so far.
    pub plan: &'a Plan,
    /// What conditions can see.
    pub view: &'a ClusterView,
}

/// How a run goes on.
#[derive(Debug, Clone, PartialEq)]
pub struct Course {
    /// The plan until now with more faults behind those that it had, and perhaps other ends of the phases to come.
    pub plan: Plan,
    /// The fault whose point was just reached, by its place in the plan: it strikes at this event.
    pub due: Option<usize>,
}
