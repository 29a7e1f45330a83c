//! The `__consumer_offsets` records of a streams group, in Kafka's formats.

use std::sync::Arc;

use crate::collections::VecMap;
use crate::group::consumer::{MemberState, TargetEpoch};
use crate::records::{Field, FieldReader, FieldWriter, Malformed, coordinator_records, record};
use crate::wire::streams::{Endpoint, Pairs, Task, TaskAssignment, Tasks, Topology};

coordinator_records! {
    /// A record of a streams group. Every key starts with the group id. A value of `None` is a tombstone.
    pub enum StreamsRecord {
        /// The group's epoch. Its tombstone deletes the group (`StreamsGroupMetadataKey`).
        Group {} = 17 => StreamsEpoch, flexible 0;
        /// A member's metadata (`StreamsGroupMemberMetadataKey`).
        Member { member: Arc<str> } = 19 => MemberMetadata, flexible 0;
        /// The group epoch for which the target assignment was computed
        /// (`StreamsGroupTargetAssignmentMetadataKey`).
        TargetEpoch {} = 20 => TargetEpoch, flexible 0;
        /// A member's target assignment (`StreamsGroupTargetAssignmentMemberKey`).
        Target { member: Arc<str> } = 21 => TaskAssignment, flexible 0;
        /// A member's current assignment (`StreamsGroupCurrentMemberAssignmentKey`).
        Current { member: Arc<str> } = 22 => CurrentTasks, flexible 0;
        /// The group's topology, as sent by its first member (`StreamsGroupTopologyKey`).
        Topology {} = 23 => Topology, flexible 0;
    }
}

record! {
    /// A streams group's epoch, with the topic metadata and assignor configs of that epoch.
    #[derive(Default)]
    pub struct StreamsEpoch {
        /// The group epoch, which is bumped when a member or one of the other fields changes.
        epoch: i32,
        /// The hash of the metadata of the topology's topics (KIP-1101).
        metadata_hash: i64,
    } tagged {
        /// The validated topology epoch, which is set only if the topology can run.
        0 => validated: ValidatedEpoch,
        /// The configs passed to the assignor.
        1 => assignment_configs: Option<Pairs>,
    }
}

/// The topology's epoch, or `None` if a topic that it needs is missing or has the wrong partition count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ValidatedEpoch(pub Option<i32>);

impl Field for ValidatedEpoch {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.0.unwrap_or(-1));
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        Ok(ValidatedEpoch(Some(from.get()?).filter(|epoch| *epoch != -1)))
    }
}

record! {
    /// The metadata that a streams group member reports (`StreamsGroupMemberMetadataValue`).
    #[derive(Default)]
    pub struct MemberMetadata {
        /// `group.instance.id` of a static member (KIP-345).
        instance_id: Option<Arc<str>>,
        /// The member's `client.rack`.
        rack_id: Option<Arc<str>>,
        /// The member's `client.id`.
        client_id: Arc<str>,
        // Client hosts are not modelled, so the client id is stored instead.
        [client_host: Arc<str> = |member| member.client_id.clone()],
        /// The time that the member may take to revoke tasks (`max.poll.interval.ms`).
        rebalance_timeout_ms: i32,
        /// The epoch of the topology with which the member joined.
        topology_epoch: i32,
        /// The id of the process (application instance) that this thread belongs to. Threads of one process
        /// share its disk.
        process_id: Arc<str>,
        /// The endpoint for interactive queries (`application.server`).
        user_endpoint: Option<Endpoint>,
        /// The `client.tag.*` configs, sorted.
        client_tags: Pairs,
    }
}

/// Active tasks, each with the epoch in which it was assigned to its member (KIP-1251).
pub type TaskEpochs = VecMap<Task, i32>;

/// A member's current task assignment and reconciliation state (`StreamsGroupCurrentMemberAssignmentValue`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CurrentTasks {
    /// The member epoch: the group epoch whose target the member follows. It is 0 before the first target,
    /// and -2 while a static member has left temporarily.
    pub epoch: i32,
    /// The previous member epoch, which a member that missed the last response still sends.
    pub previous_epoch: i32,
    /// The member's progress towards its target assignment.
    pub state: MemberState,
    /// The tasks assigned to the member.
    pub assigned: TaskAssignment,
    /// The tasks that the member was told to revoke and has not yet acknowledged.
    pub revoking: TaskAssignment,
    /// The assignment epoch of each active task in `assigned` and `revoking`.
    pub assignment_epochs: TaskEpochs,
}

record! {
    /// The tasks of one subtopology, with their assignment epochs.
    struct TasksWithEpochs {
        subtopology: Arc<str>,
        partitions: Vec<i32>,
    } tagged {
        0 => assignment_epochs: Option<Vec<i32>>,
    }
}

/// In this record the state codes start at 1. Missing assignment epochs default to the member epoch.
impl Field for CurrentTasks {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.epoch).put(&self.previous_epoch).put(&(self.state.code() + 1));
        for assignment in [&self.assigned, &self.revoking] {
            let all: Vec<_> = assignment.active.iter().collect();
            let active = all.chunk_by(|a, b| a.0 == b.0).map(|same| TasksWithEpochs {
                subtopology: same[0].0.clone(),
                partitions: same.iter().map(|task| task.1).collect(),
                assignment_epochs: same
                    .iter()
                    .map(|task| self.assignment_epochs.get(*task).copied())
                    .collect(),
            });
            out.put(&active.collect::<Vec<_>>()).put(&assignment.standby).put(&Tasks::new());
        }
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let epoch: i32 = from.get()?;
        let previous_epoch = from.get()?;
        let state: i8 = from.get()?;
        let state =
            MemberState::from_code(state.wrapping_sub(1)).ok_or(Malformed("a member in an unknown state"))?;
        let mut current = CurrentTasks { epoch, previous_epoch, state, ..Default::default() };
        for assignment in [&mut current.assigned, &mut current.revoking] {
            for TasksWithEpochs { subtopology, partitions, assignment_epochs } in from.get::<Vec<_>>()? {
                let mut epochs = assignment_epochs.into_iter().flatten();
                for task in partitions.into_iter().map(|partition| (subtopology.clone(), partition)) {
                    assignment.active.insert(task.clone());
                    current.assignment_epochs.insert(task, epochs.next().unwrap_or(epoch.max(0)));
                }
            }
            assignment.standby = from.get()?;
            let _warmup: Tasks = from.get()?;
        }
        Ok(current)
    }
}
