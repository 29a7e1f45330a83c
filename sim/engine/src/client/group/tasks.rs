//! Membership in a streams group, whose coordinator assigns the tasks of a topology (KIP-1071,
//! `StreamsGroupHeartbeatRequestManager`). Joining, heartbeats and leaving are in `remote.rs`; this module
//! fills and interprets the task-specific fields.

use std::sync::Arc;

use broker::collections::VecSet;
use broker::ids::TopicPartition;
use broker::wire::streams::{
    Status, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TaskAssignment, TaskOffset, Tasks,
    Topology,
};

use super::GroupConsumer;
use super::coordinator::Coordinator;

/// Number of consecutive MISSING_SOURCE_TOPICS responses after which the application fails: two heartbeat
/// intervals.
const MISSES_MAX: u32 = 3;

/// A member's task assignment, or the error that ends its application.
pub type TaskShare = Result<TaskAssignment, Arc<str>>;

/// The tasks of one member.
#[derive(Debug)]
pub(super) struct TaskSide {
    topology: Topology,
    process: Arc<str>,
    /// The changelog offsets of the member's local state stores.
    offsets: Vec<TaskOffset>,
    /// The target assignment, until it is applied.
    wanted: Option<TaskShare>,
    owned: TaskAssignment,
    /// Number of consecutive responses that reported a missing source topic.
    misses: u32,
    /// Whether the coordinator reported that the assignment is delayed.
    is_delayed: bool,
}

impl TaskSide {
    /// Adds the topology and process id to a joining heartbeat, and the owned tasks if they have changed.
    pub fn tell(&self, request: &mut StreamsGroupHeartbeatRequest, is_joining: bool, is_news: bool) {
        if is_joining {
            (request.topology, request.process_id) =
                (Some(self.topology.clone()), Some(self.process.clone()));
        }
        if is_news {
            let TaskAssignment { active, standby } = self.owned.clone();
            (request.active_tasks, request.standby_tasks) = (Some(active), Some(standby));
            (request.warmup_tasks, request.task_offsets) = (Some(Tasks::new()), Some(self.offsets.clone()));
        }
    }

    /// Applies a heartbeat response. Returns whether it brought a new target assignment or a fatal status.
    pub fn hear(&mut self, response: &StreamsGroupHeartbeatResponse) -> bool {
        let status = |code: i8| response.status.iter().flatten().find(|status| status.code == code);
        let missing = status(Status::MISSING_SOURCE_TOPICS);
        self.misses = missing.map_or(0, |_| self.misses + 1);
        self.is_delayed = status(Status::ASSIGNMENT_DELAYED).is_some();
        let fatal =
            status(Status::INCORRECTLY_PARTITIONED_TOPICS).or(missing.filter(|_| self.misses >= MISSES_MAX));
        let share = response.active_tasks.clone().zip(response.standby_tasks.clone());
        let share = share.map(|(active, standby)| Ok(TaskAssignment { active, standby }));
        let Some(told) = fatal.map(|status| Err(status.detail.clone())).or(share) else { return false };
        self.wanted = Some(told);
        true
    }

    /// Returns the source partitions of the target tasks. The outer `None` means no target; the inner one
    /// that the metadata lacks a partition.
    pub fn wanted(&self, coordinator: &Coordinator) -> Option<Option<VecSet<TopicPartition>>> {
        let (wanted, counts) = (self.wanted.as_ref()?, coordinator.partition_counts());
        let of_tasks = wanted.iter().flat_map(|share| &share.active).map(|(id, number)| {
            let parts = self.topology.subtopologies.iter().filter(|part| part.id == *id);
            let sources = parts.flat_map(|part| part.sources());
            let known = |topic: &Arc<str>| {
                (counts.get(topic)? > number).then(|| TopicPartition::new(topic.clone(), *number))
            };
            sources.map(known).collect::<Option<Vec<_>>>()
        });
        Some(of_tasks.collect::<Option<Vec<_>>>().map(|all| all.into_iter().flatten().collect()))
    }

    /// Applies the target assignment and returns whether there was one.
    pub fn take_over(&mut self) -> bool {
        self.wanted.take().map(|share| self.owned = share.unwrap_or_default()).is_some()
    }

    /// Clears the owned and the target tasks.
    pub fn forget(&mut self) {
        (self.wanted, self.owned) = (None, TaskAssignment::default());
    }
}

impl GroupConsumer {
    /// Lets the coordinator assign the tasks of this topology. The config must have `group.protocol=streams`.
    pub fn with_tasks(mut self, topology: Topology, process: &str) -> Self {
        if let Some(remote) = &mut self.membership.remote {
            let (process, offsets, owned) = (process.into(), Vec::new(), TaskAssignment::default());
            let side =
                TaskSide { topology, process, offsets, wanted: None, owned, misses: 0, is_delayed: false };
            remote.tasks = Some(side);
        }
        self
    }

    /// Sets the task offsets to report, in case the next poll joins or applies an assignment.
    pub fn offer_offsets(&mut self, offsets: impl FnOnce() -> Vec<TaskOffset>) {
        let may_tell = self.membership.wants_to_join(&self.coordinator) || self.membership.is_given;
        let side = self.membership.remote.as_mut().and_then(|remote| remote.tasks.as_mut());
        if let Some(side) = side.filter(|_| may_tell) {
            side.offsets = offsets();
        }
    }

    /// Returns the task assignment that the next poll will apply, with the tasks' source partitions.
    pub fn next_tasks(&self) -> Option<(TaskShare, VecSet<TopicPartition>)> {
        let side = self.task_side().filter(|_| self.membership.is_given)?;
        Some((side.wanted.clone()?, self.membership.last.partitions.clone()))
    }

    /// Returns whether the coordinator is delaying the assignment; `None` if it does not assign tasks.
    pub fn is_assignment_delayed(&self) -> Option<bool> {
        self.task_side().map(|side| side.is_delayed)
    }

    fn task_side(&self) -> Option<&TaskSide> {
        self.membership.remote.as_ref()?.tasks.as_ref()
    }
}
