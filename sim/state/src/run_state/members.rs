//! What the members of groups have been assigned, and whether they are processing records.

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::wire::ClientError;
use plan::history::{HistoryEvent, PositionReason};
use plan::{HostId, Plan};

/// The members of the plan's groups, as they see themselves.
#[derive(Debug, Clone, Default)]
pub(super) struct Members {
    /// The current assignment of each group member.
    pub(super) assignments: VecMap<HostId, VecSet<TopicPartition>>,
    /// Whether each group member has received an assignment, which may be empty, since it started.
    pub(super) has_joined: VecMap<HostId, bool>,
    /// The last error with which the coordinator refused each member that kept trying to join.
    pub(super) refusals: VecMap<HostId, ClientError>,
    /// The group members whose applications take simulated time to process records.
    pub(super) workers: VecSet<HostId>,
    /// The `workers` that have not finished the records of their last poll.
    pub(super) busy_workers: VecSet<HostId>,
    /// The `workers` with a `failure_period`, of whose work only the end tells whether it succeeds.
    pub(super) fallible_workers: VecSet<HostId>,
}

impl Members {
    pub(super) fn new(plan: &Plan) -> Members {
        let consumers = plan.members.iter().map(|member| member.host);
        let share_consumers = plan.share_members().map(|(_, member)| member.host);
        let workers = plan.members.iter().filter(|member| member.work().is_some());
        let fallible =
            workers.clone().filter(|member| member.work().is_some_and(|work| work.failure_period.is_some()));
        Members {
            fallible_workers: fallible.map(|member| member.host).collect(),
            has_joined: consumers.chain(share_consumers).map(|host| (host, false)).collect(),
            workers: workers.map(|member| member.host).collect(),
            ..Members::default()
        }
    }

    /// Notes that a member has begun or finished the processing of a poll.
    pub(super) fn track_processing(&mut self, host: HostId, event: &HistoryEvent) {
        match event {
            HistoryEvent::Polled { .. } if self.workers.contains(&host) => _ = self.busy_workers.insert(host),
            HistoryEvent::Processed { .. }
            | HistoryEvent::ProcessingFailed { .. }
            | HistoryEvent::Positioned { reason: PositionReason::Sought, .. }
            | HistoryEvent::TransactionEnded { .. }
            | HistoryEvent::Stream(_) => _ = self.busy_workers.remove(&host),
            _ => {}
        }
    }

    /// Notes that a host has stopped. A member keeps its assignment until it gets a new one.
    pub(super) fn on_host_down(&mut self, host: HostId) {
        self.busy_workers.remove(&host);
        if let Some(has_joined) = self.has_joined.get_mut(&host) {
            *has_joined = false;
        }
    }
}
