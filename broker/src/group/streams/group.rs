//! The state of a streams group, which is derived entirely from its records.

use std::sync::Arc;

use super::record::{CurrentTasks, MemberMetadata, StreamsEpoch, StreamsRecord};
use crate::collections::{VecMap, VecSet};
use crate::group::consumer::{COMMIT_VERSION, MemberState, TargetEpoch};
use crate::ids::{LogId, TopicId, TopicPartition};
use crate::metadata::MetadataImage;
use crate::trace::{MemberSnapshot, Observation};
use crate::wire::ErrorCode;
use crate::wire::streams::{Subtopology, Task, TaskAssignment, Topology};

/// A group that uses the streams rebalance protocol (KIP-1071).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsGroup {
    /// The group epoch, with the topic metadata and assignor configs of that epoch.
    pub epoch: StreamsEpoch,
    /// The group epoch for which the target assignment was computed. The target is stale if this is not the
    /// current epoch.
    pub target: TargetEpoch,
    /// The topology that the first member sent.
    pub topology: Option<Topology>,
    /// The members by `member.id`.
    pub members: VecMap<Arc<str>, StreamsMember>,
    /// The target assignment by member. A member without an entry has an empty target.
    pub targets: VecMap<Arc<str>, TaskAssignment>,
}

/// A member of a streams group: one stream thread of an application.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsMember {
    /// The metadata that the member has reported.
    pub metadata: MemberMetadata,
    /// The member's current task assignment.
    pub current: CurrentTasks,
}

impl StreamsGroup {
    /// Creates a group with no records. It starts in epoch 1, with an empty target assignment (KIP-1263).
    pub fn initial() -> Self {
        StreamsGroup {
            epoch: StreamsEpoch { epoch: 1, ..StreamsEpoch::default() },
            target: TargetEpoch { epoch: 1, timestamp_ms: 0 },
            ..Self::default()
        }
    }

    /// Applies one record to the group. In a compacted log a member's records may come in any order.
    pub fn replay(&mut self, record: &StreamsRecord) {
        match record.clone() {
            StreamsRecord::Group { value } => self.epoch = value.unwrap_or_default(),
            StreamsRecord::TargetEpoch { value } => self.target = value.unwrap_or_default(),
            StreamsRecord::Topology { value } => self.topology = value,
            StreamsRecord::Member { member, value: Some(value) } => {
                self.members.entry(member).or_default().metadata = value;
            }
            StreamsRecord::Member { member, value: None } => _ = self.members.remove(&member),
            StreamsRecord::Target { member, value: Some(value) } => _ = self.targets.insert(member, value),
            StreamsRecord::Target { member, value: None } => _ = self.targets.remove(&member),
            StreamsRecord::Current { member, value: Some(value) } => {
                self.members.entry(member).or_default().current = value;
            }
            StreamsRecord::Current { member, value: None } => {
                if let Some(state) = self.members.get_mut(&member) {
                    state.current = CurrentTasks::default();
                }
            }
        }
    }

    /// Returns the subtopologies of the group's topology.
    pub fn subtopologies(&self) -> impl Iterator<Item = &Subtopology> {
        self.topology.iter().flat_map(|topology| &topology.subtopologies)
    }

    /// Returns all topics that the group's tasks read.
    pub fn sources(&self) -> VecSet<Arc<str>> {
        self.subtopologies().flat_map(Subtopology::sources).cloned().collect()
    }

    /// Returns the input partitions of these tasks, whether or not they exist.
    fn input_partitions<'a>(&self, tasks: impl IntoIterator<Item = &'a Task>) -> Vec<TopicPartition> {
        let of_task = |(id, number): &'a Task| {
            let sources = self
                .subtopologies()
                .filter(|subtopology| subtopology.id == *id)
                .flat_map(Subtopology::sources);
            sources.map(|name| TopicPartition::new(name.clone(), *number))
        };
        tasks.into_iter().flat_map(of_task).collect()
    }

    /// Returns the input partitions of these tasks that exist in `image`.
    pub fn partitions<'a>(
        &self,
        tasks: impl IntoIterator<Item = &'a Task>,
        image: &MetadataImage,
    ) -> Vec<TopicPartition> {
        let mut all = self.input_partitions(tasks);
        all.retain(|partition| {
            image
                .topic_by_name(&partition.topic)
                .is_some_and(|topic| topic.partitions.contains_key(&partition.partition))
        });
        all
    }

    /// Returns Kafka's name for the group's state (`StreamsGroupState`).
    pub fn state(&self) -> &'static str {
        let is_done = |member: &StreamsMember| {
            member.current.state == MemberState::Stable && member.current.epoch == self.target.epoch
        };
        if self.members.is_empty() {
            "Empty"
        } else if self.epoch.validated.0.is_none() {
            "NotReady"
        } else if self.epoch.epoch > self.target.epoch {
            "Assigning"
        } else if self.members.values().all(is_done) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// Checks that a member may commit offsets in this epoch (OFF-1). A non-member may commit only while the
    /// group is empty. An older epoch is accepted for tasks that the member has owned since that epoch
    /// (KIP-1251).
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID, STALE_MEMBER_EPOCH or UNSUPPORTED_VERSION.
    pub fn check_commit<'a>(
        &self,
        id: &str,
        epoch: i32,
        version: i16,
        mut partitions: impl Iterator<Item = (&'a str, i32)>,
    ) -> Result<(), ErrorCode> {
        if epoch < 0 && self.members.is_empty() {
            return Ok(());
        }
        let current = &self.members.get(id).ok_or(ErrorCode::UnknownMemberId)?.current;
        if version < COMMIT_VERSION {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let owned_since_epoch = |(topic, number): (&str, i32)| {
            let subtopology = self
                .subtopologies()
                .find(|subtopology| subtopology.sources().any(|source| **source == *topic));
            let since = subtopology
                .and_then(|subtopology| current.assignment_epochs.get(&(subtopology.id.clone(), number)));
            since.is_some_and(|since| *since <= epoch)
        };
        let is_allowed = epoch == current.epoch || epoch < current.epoch && partitions.all(owned_since_epoch);
        if is_allowed { Ok(()) } else { Err(ErrorCode::StaleMemberEpoch) }
    }

    /// Checks that a member may fetch offsets in this epoch. A request without a member id and epoch is
    /// always allowed.
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID or STALE_MEMBER_EPOCH.
    pub fn check_fetch(&self, id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        if id.is_none() && epoch < 0 {
            return Ok(());
        }
        let member = id.and_then(|id| self.members.get(id)).ok_or(ErrorCode::UnknownMemberId)?;
        if member.current.epoch == epoch { Ok(()) } else { Err(ErrorCode::StaleMemberEpoch) }
    }

    /// Returns the trace events for `records`, which must already have been applied. They are the events of a
    /// consumer group whose members own the input partitions of their active tasks.
    pub fn events(
        &self,
        id: &Arc<str>,
        records: &[StreamsRecord],
        image: &MetadataImage,
    ) -> Vec<Observation> {
        if records.contains(&StreamsRecord::Group { value: None }) {
            return vec![self.membership_snapshot(id)];
        }
        let mut events = Vec::new();
        if records.iter().any(|record| matches!(record, StreamsRecord::TargetEpoch { value: Some(_) })) {
            let targets = self.members.keys().map(|member| {
                let tasks = self.targets.get(member).into_iter().flat_map(|target| &target.active);
                (member.clone(), self.partitions(tasks, image))
            });
            let group = id.clone();
            let group_epoch = self.target.epoch;
            events.push(Observation::GroupTarget { group, group_epoch, assignment: targets.collect() });
        }
        let touched = records.iter().filter_map(|record| match record {
            StreamsRecord::Current { member, .. } => Some(member),
            _ => None,
        });
        let touched: VecSet<&Arc<str>> = touched.collect();
        if !touched.is_empty() {
            events.push(self.members_event(id, touched.into_iter(), false));
        }
        events
    }

    /// Returns a trace event with the group's complete membership, for observers that may have missed
    /// updates. For an empty group it resets what they know.
    pub fn membership_snapshot(&self, id: &Arc<str>) -> Observation {
        self.members_event(id, self.members.keys(), true)
    }

    fn members_event<'a>(
        &self,
        id: &Arc<str>,
        members: impl Iterator<Item = &'a Arc<str>>,
        is_all: bool,
    ) -> Observation {
        let members = members.map(|member| {
            let current = self.members.get(member).map(|state| &state.current);
            let read = self
                .input_partitions(current.into_iter().flat_map(|current| current.assignment_epochs.keys()));
            MemberSnapshot {
                member: member.clone(),
                instance: self.members.get(member).and_then(|state| state.metadata.instance_id.clone()),
                epoch: current.map(|current| current.epoch),
                partitions: read
                    .into_iter()
                    .map(|partition| LogId { partition, topic_id: TopicId::nil() })
                    .collect(),
            }
        });
        let group = id.clone();
        let group_epoch = self.epoch.epoch;
        Observation::GroupMembers { group, group_epoch, is_all, members: members.collect() }
    }
}
