//! Membership in a streams group, whose coordinator assigns the tasks of a topology (KIP-1071,
//! `StreamsGroupHeartbeatRequestManager`). Joining, heartbeats and leaving are in `consumer_protocol.rs`;
//! this module fills and interprets the task-specific fields.

use std::sync::Arc;

use broker::collections::VecSet;
use broker::ids::TopicPartition;
use broker::io::ExitReason;
use broker::wire::streams::{
    Status, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TaskAssignment, TaskOffset, Tasks,
    Topology,
};
use serde::{Deserialize, Serialize};

use super::GroupConsumer;
use super::coordinator::Coordinator;

/// Number of consecutive MISSING_SOURCE_TOPICS responses after which the application fails: two heartbeat
/// intervals.
const MAX_MISSING_TOPIC_RESPONSES: u32 = 3;

/// A member's task assignment, or the error that ends its application.
pub type TaskAssignmentResult = Result<TaskAssignment, InvalidTopics>;

/// Why the tasks of an application cannot be assigned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvalidTopics {
    /// Whether a topic is missing. Otherwise one has the wrong partition count.
    pub is_missing: bool,
    /// The assignor's message.
    pub message: String,
}

impl From<InvalidTopics> for ExitReason {
    fn from(InvalidTopics { is_missing, message }: InvalidTopics) -> Self {
        ExitReason::InvalidTopics { is_missing, message }
    }
}

/// The tasks of one member.
#[derive(Debug)]
pub(super) struct StreamsMembership {
    topology: Topology,
    process: Arc<str>,
    /// The changelog offsets of the member's local state stores.
    offsets: Vec<TaskOffset>,
    /// The target assignment, until it is applied.
    target: Option<TaskAssignmentResult>,
    owned: TaskAssignment,
    /// Number of consecutive responses that reported a missing source topic.
    misses: u32,
    /// Whether the coordinator reported that the assignment is delayed.
    is_delayed: bool,
}

impl StreamsMembership {
    /// Adds the topology and process id to a joining heartbeat, and the owned tasks if they have changed.
    pub fn fill_request(
        &self,
        request: &mut StreamsGroupHeartbeatRequest,
        is_joining: bool,
        has_changed: bool,
    ) {
        if is_joining {
            request.topology = Some(self.topology.clone());
            request.process_id = Some(self.process.clone());
        }
        if has_changed {
            let TaskAssignment { active, standby } = self.owned.clone();
            request.active_tasks = Some(active);
            request.standby_tasks = Some(standby);
            request.warmup_tasks = Some(Tasks::new());
            request.task_offsets = Some(self.offsets.clone());
        }
    }

    /// Applies a heartbeat response. Returns whether it brought a new target assignment or a fatal status.
    pub fn on_response(&mut self, response: &StreamsGroupHeartbeatResponse) -> bool {
        let status = |code: i8| response.status.iter().flatten().find(|status| status.code == code);
        let missing = status(Status::MISSING_SOURCE_TOPICS);
        self.misses = missing.map_or(0, |_| self.misses + 1);
        self.is_delayed = status(Status::ASSIGNMENT_DELAYED).is_some();
        let fatal = status(Status::INCORRECTLY_PARTITIONED_TOPICS)
            .or(missing.filter(|_| self.misses >= MAX_MISSING_TOPIC_RESPONSES));
        let assignment = response.active_tasks.clone().zip(response.standby_tasks.clone());
        let assignment = assignment.map(|(active, standby)| Ok(TaskAssignment { active, standby }));
        let invalid = |status: &Status| InvalidTopics {
            is_missing: status.code == Status::MISSING_SOURCE_TOPICS,
            message: status.detail.to_string(),
        };
        let Some(target) = fatal.map(|status| Err(invalid(status))).or(assignment) else {
            return false;
        };
        self.target = Some(target);
        true
    }

    /// Returns the source partitions of the target tasks. The outer `None` means no target; the inner one
    /// that the metadata lacks a partition.
    pub fn target(&self, coordinator: &Coordinator) -> Option<Option<VecSet<TopicPartition>>> {
        let target = self.target.as_ref()?;
        let counts = coordinator.partition_counts();
        let of_tasks = target.iter().flat_map(|assignment| &assignment.active).map(|(id, number)| {
            let parts = self.topology.subtopologies.iter().filter(|part| part.id == *id);
            let sources = parts.flat_map(|part| part.sources());
            let partition_of = |topic: &Arc<str>| {
                if counts.get(topic)? > number {
                    Some(TopicPartition::new(topic.clone(), *number))
                } else {
                    None
                }
            };
            sources.map(partition_of).collect::<Option<Vec<_>>>()
        });
        Some(of_tasks.collect::<Option<Vec<_>>>().map(|all| all.into_iter().flatten().collect()))
    }

    /// Applies the target assignment and returns whether there was one.
    pub fn apply_target(&mut self) -> bool {
        self.target.take().map(|assignment| self.owned = assignment.unwrap_or_default()).is_some()
    }

    /// Clears the owned and the target tasks.
    pub fn forget(&mut self) {
        self.target = None;
        self.owned = TaskAssignment::default();
    }
}

impl GroupConsumer {
    /// Lets the coordinator assign the tasks of this topology. The config must have `group.protocol=streams`.
    pub fn with_tasks(mut self, topology: Topology, process: &str) -> Self {
        if let Some(remote) = &mut self.membership.remote {
            let process = process.into();
            let offsets = Vec::new();
            let owned = TaskAssignment::default();
            let state = StreamsMembership {
                topology,
                process,
                offsets,
                target: None,
                owned,
                misses: 0,
                is_delayed: false,
            };
            remote.tasks = Some(state);
        }
        self
    }

    /// Sets the task offsets to report, in case the next poll joins or applies an assignment.
    pub fn set_task_offsets(&mut self, offsets: impl FnOnce() -> Vec<TaskOffset>) {
        let may_send = self.membership.needs_rejoin(&self.coordinator) || self.membership.has_new_assignment;
        let state = self.membership.remote.as_mut().and_then(|remote| remote.tasks.as_mut());
        if may_send && let Some(state) = state {
            state.offsets = offsets();
        }
    }

    /// Returns the task assignment that the next poll will apply, with the tasks' source partitions.
    pub fn next_tasks(&self) -> Option<(TaskAssignmentResult, VecSet<TopicPartition>)> {
        if !self.membership.has_new_assignment {
            return None;
        }
        let state = self.streams_membership()?;
        Some((state.target.clone()?, self.membership.last_assignment.partitions.clone()))
    }

    /// Returns whether the coordinator is delaying the assignment; `None` if it does not assign tasks.
    pub fn is_assignment_delayed(&self) -> Option<bool> {
        self.streams_membership().map(|state| state.is_delayed)
    }

    fn streams_membership(&self) -> Option<&StreamsMembership> {
        self.membership.remote.as_ref()?.tasks.as_ref()
    }
}
