//! What is remembered of a streams group, in Kafka's own formats.

use std::sync::Arc;

use crate::collections::VecMap;
use crate::group::consumer::{MemberState, TargetEpoch};
use crate::records::{Field, Malformed, Reader, Writer, coordinator_records, record};
use crate::wire::streams::{Endpoint, Pairs, Share, Task, Tasks, Topology};

coordinator_records! {
    /// One record about a streams group, whose name comes first in each key. `None` as a value is a tombstone.
    pub enum StreamsRecord {
        /// The group itself: without it nothing is left of the group (`StreamsGroupMetadataKey`).
        Group {} = 17 => StreamsEpoch, flexible 0;
        /// What a member says about itself (`StreamsGroupMemberMetadataKey`).
        Member { member: Arc<str> } = 19 => MemberMetadata, flexible 0;
        /// The group epoch for which the targets were made (`StreamsGroupTargetAssignmentMetadataKey`).
        TargetEpoch {} = 20 => TargetEpoch, flexible 0;
        /// What a member is to have (`StreamsGroupTargetAssignmentMemberKey`).
        Target { member: Arc<str> } = 21 => Share, flexible 0;
        /// What a member has (`StreamsGroupCurrentMemberAssignmentKey`).
        Current { member: Arc<str> } = 22 => CurrentTasks, flexible 0;
        /// What the first member brought (`StreamsGroupTopologyKey`).
        Topology {} = 23 => Topology, flexible 0;
    }
}

record! {
    /// The epoch of a group, and what it began with.
    #[derive(Default)]
    pub struct StreamsEpoch {
        /// Rises whenever one of the other fields or a member changes.
        epoch: i32,
        /// Stands for the topics of the topology (KIP-1101).
        metadata_hash: i64,
    } tagged {
        /// Whether the topology can run.
        0 => validated: ValidatedEpoch,
        /// What the assignor is told.
        1 => assignment_configs: Option<Pairs>,
    }
}

/// The epoch of the topology, if all its topics are as it needs them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ValidatedEpoch(pub Option<i32>);

impl Field for ValidatedEpoch {
    fn write(&self, out: &mut Writer) {
        out.put(&self.0.unwrap_or(-1));
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(ValidatedEpoch(Some(from.get()?).filter(|epoch| *epoch != -1)))
    }
}

record! {
    /// What a member says about itself (`StreamsGroupMemberMetadataValue`).
    #[derive(Default)]
    pub struct MemberMetadata {
        /// `group.instance.id` of a static member (KIP-345).
        instance_id: Option<Arc<str>>,
        /// `client.rack`.
        rack_id: Option<Arc<str>>,
        /// `client.id`.
        client_id: Arc<str>,
        // Not told apart from the client here.
        [client_host: Arc<str> = |member| member.client_id.clone()],
        /// `max.poll.interval.ms`: how long it may take to give tasks up.
        rebalance_timeout_ms: i32,
        /// Of the topology with which it joined.
        topology_epoch: i32,
        /// The instance of which it is a thread. Threads of one instance share its disk.
        process_id: Arc<str>,
        /// `application.server`.
        user_endpoint: Option<Endpoint>,
        /// `client.tag.*`, in order.
        client_tags: Pairs,
    }
}

/// Active tasks, each with the epoch in which its member was given it (KIP-1251).
pub type TaskEpochs = VecMap<Task, i32>;

/// What a member has (`StreamsGroupCurrentMemberAssignmentValue`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CurrentTasks {
    /// The group epoch whose target it follows; 0 before the first one, -2 while a static member is away.
    pub epoch: i32,
    /// The one before: a member that missed the last answer still comes with it.
    pub previous_epoch: i32,
    /// How far it is.
    pub state: MemberState,
    /// It may have these.
    pub assigned: Share,
    /// It was told to give these up and has not said that it did.
    pub revoking: Share,
    /// Of the active tasks of the two.
    pub since: TaskEpochs,
}

record! {
    /// Tasks of one sub-topology.
    struct Dated {
        subtopology: Arc<str>,
        partitions: Vec<i32>,
    } tagged {
        0 => assignment_epochs: Option<Vec<i32>>,
    }
}

/// States count from 1 here. Where there are no assignment epochs they are the member's.
impl Field for CurrentTasks {
    fn write(&self, out: &mut Writer) {
        out.put(&self.epoch).put(&self.previous_epoch).put(&(self.state.code() + 1));
        for share in [&self.assigned, &self.revoking] {
            let all: Vec<_> = share.active.iter().collect();
            let active = all.chunk_by(|a, b| a.0 == b.0).map(|same| Dated {
                subtopology: same[0].0.clone(),
                partitions: same.iter().map(|task| task.1).collect(),
                assignment_epochs: same.iter().map(|task| self.since.get(*task).copied()).collect(),
            });
            out.put(&active.collect::<Vec<_>>()).put(&share.standby).put(&Tasks::new());
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let (epoch, previous_epoch, state): (i32, _, i8) = (from.get()?, from.get()?, from.get()?);
        let state =
            MemberState::of_code(state.wrapping_sub(1)).ok_or(Malformed("a member in an unknown state"))?;
        let mut current = CurrentTasks { epoch, previous_epoch, state, ..Default::default() };
        for share in [&mut current.assigned, &mut current.revoking] {
            for Dated { subtopology, partitions, assignment_epochs } in from.get::<Vec<_>>()? {
                let mut epochs = assignment_epochs.into_iter().flatten();
                for task in partitions.into_iter().map(|partition| (subtopology.clone(), partition)) {
                    share.active.insert(task.clone());
                    current.since.insert(task, epochs.next().unwrap_or(epoch.max(0)));
                }
            }
            (share.standby, _) = (from.get()?, from.get::<Tasks>()?);
        }
        Ok(current)
    }
}
