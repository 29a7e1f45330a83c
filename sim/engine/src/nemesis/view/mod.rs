//! The questions that faults and phases ask about the state of the cluster.

mod distance;
mod settled;
mod steady;

use plan::Plan;
use state::run_state::ClusterState;

/// The queries of a [`ClusterState`], and those that only the nemesis has: whether the cluster has settled, and how
/// close it is to a loss.
#[derive(Debug, Clone)]
pub struct ClusterView {
    /// The state, to which the owner of the view passes every event.
    pub state: ClusterState,
    last_unsettled: settled::LastUnsettled,
}

impl ClusterView {
    /// Creates the view of a world in which nothing has happened yet.
    pub fn new(plan: &Plan) -> ClusterView {
        let state = ClusterState::new(plan);
        ClusterView { last_unsettled: settled::LastUnsettled::new(state.groups.len()), state }
    }
}

impl std::ops::Deref for ClusterView {
    type Target = ClusterState;

    fn deref(&self) -> &ClusterState {
        &self.state
    }
}
