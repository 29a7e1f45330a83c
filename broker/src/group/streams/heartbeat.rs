//! The steps by which a heartbeat updates a streams group (`GroupMetadataManager.streamsGroupHeartbeat`).
//! Each step reads the group's latest written state and returns what to write next.
//!
//! | step | what it decides |
//! |---|---|
//! | [`StreamsGroup::admit`] | the member's identity, whether its topology can run, and whether to bump the group epoch |
//! | [`StreamsGroup::assign`] | the target assignment for that epoch |
//! | [`StreamsGroup::reconcile`] | this member's next assignment |

use std::sync::Arc;

use super::assignor::{self, MemberSpec};
use super::configured_topology::ConfiguredTopology;
use super::group::{StreamsGroup, StreamsMember};
use super::record::{CurrentTasks, MemberMetadata, StreamsEpoch, StreamsRecord, ValidatedEpoch};
use crate::collections::{VecSet, sort, sort_by_key};
use crate::group::OFFSETS_TOPIC;
use crate::group::consumer::{JOIN_EPOCH, LEAVE_STATIC_EPOCH, TargetEpoch};
use crate::ids::topic_name_error;
use crate::metadata::MetadataImage;
use crate::time::Instant;
use crate::timing::ProcessTiming;
use crate::wire::ErrorCode;
use crate::wire::streams::{
    StreamsGroupHeartbeatRequest, Subtopology, TaskAssignment, TaskOffset, Tasks, Topology,
};

/// The name of the only config that is passed to the assignor.
const STANDBYS: &str = "num.standby.replicas";

/// A heartbeat from a member that joins or stays in the group.
#[derive(Debug)]
pub struct MemberHeartbeat<'a> {
    /// The original request.
    pub request: &'a StreamsGroupHeartbeatRequest,
    /// The member's `client.id`.
    pub client_id: &'a str,
}

/// Validates the fields and topology of a StreamsGroupHeartbeat request.
///
/// # Errors
///
/// INVALID_REQUEST or STREAMS_INVALID_TOPOLOGY.
pub fn check_request(request: &StreamsGroupHeartbeatRequest) -> Result<(), ErrorCode> {
    let subtopologies = || request.topology.iter().flat_map(|topology| &topology.subtopologies);
    let changelogs = || subtopologies().flat_map(|subtopology| &subtopology.state_changelog_topics);
    let mut names = subtopologies()
        .flat_map(|subtopology| subtopology.sources().chain(&subtopology.repartition_sink_topics))
        .chain(changelogs().map(|topic| &topic.name));
    let is_internal = |name: &str| {
        [OFFSETS_TOPIC, crate::transaction::TRANSACTION_STATE_TOPIC, crate::share::SHARE_STATE_TOPIC]
            .contains(&name)
    };
    if names.any(|name| is_internal(name) || topic_name_error(name).is_some()) {
        return Err(ErrorCode::StreamsInvalidTopology);
    }
    let tasks = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let fields_valid = match request.member_epoch {
        JOIN_EPOCH => {
            let owns_nothing = tasks.iter().all(|tasks| tasks.as_ref().is_some_and(Tasks::is_empty));
            request.rebalance_timeout_ms != -1 && owns_nothing && request.topology.is_some()
        }
        LEAVE_STATIC_EPOCH => request.instance_id.is_some() && request.topology.is_none(),
        epoch => epoch > LEAVE_STATIC_EPOCH && request.topology.is_none(),
    };
    let ids = [
        Some(&request.group_id),
        Some(&request.member_id),
        request.instance_id.as_ref(),
        request.rack_id.as_ref(),
    ];
    let is_named = ids.into_iter().flatten().all(|id| !id.trim().is_empty());
    let is_whole = tasks.iter().all(|kind| kind.is_some() == tasks[0].is_some());
    if !(fields_valid
        && is_named
        && is_whole
        && subtopologies().all(|subtopology| subtopology.source_topic_regex.is_empty()))
    {
        return Err(ErrorCode::InvalidRequest);
    }
    let is_unique = subtopologies().map(|subtopology| &subtopology.id).collect::<VecSet<_>>().len()
        == subtopologies().count();
    let is_valid = is_unique && changelogs().all(|topic| topic.partitions == 0);
    if is_valid { Ok(()) } else { Err(ErrorCode::StreamsInvalidTopology) }
}

impl MemberHeartbeat<'_> {
    /// Returns the tasks that the member reports as owned, if the request includes them.
    pub fn owned(&self) -> Option<TaskAssignment> {
        Some(TaskAssignment {
            active: self.request.active_tasks.clone()?,
            standby: self.request.standby_tasks.clone()?,
        })
    }

    fn is_joining(&self) -> bool {
        self.request.member_epoch == JOIN_EPOCH
    }

    /// Returns the `known` member metadata, updated with the fields that this heartbeat sets.
    fn updated(&self, previous: MemberMetadata) -> MemberMetadata {
        let request = self.request;
        let mut client_tags = request.client_tags.clone().unwrap_or(previous.client_tags);
        sort(&mut client_tags);
        MemberMetadata {
            instance_id: request.instance_id.clone().or(previous.instance_id),
            rack_id: request.rack_id.clone().or(previous.rack_id),
            client_id: Arc::from(self.client_id),
            rebalance_timeout_ms: match request.rebalance_timeout_ms {
                -1 => previous.rebalance_timeout_ms,
                given => given,
            },
            topology_epoch: request
                .topology
                .as_ref()
                .map_or(previous.topology_epoch, |topology| topology.epoch),
            process_id: request.process_id.clone().unwrap_or(previous.process_id),
            user_endpoint: match &request.user_endpoint {
                Some(endpoint) => Some(endpoint.clone()),
                None if self.is_joining() => None,
                None => previous.user_endpoint,
            },
            client_tags,
        }
    }

    /// Accepts a join, the member's current epoch, or its previous epoch if it owns only tasks that are
    /// assigned to it, which means that it missed a response. Fails with FENCED_MEMBER_EPOCH otherwise.
    fn check_epoch(&self, current: &CurrentTasks) -> Result<(), ErrorCode> {
        let epoch = self.request.member_epoch;
        let assigned = &current.assigned;
        let is_within = |owned: TaskAssignment| {
            owned.active.is_subset(&assigned.active) && owned.standby.is_subset(&assigned.standby)
        };
        let has_missed =
            epoch == current.previous_epoch && epoch < current.epoch && self.owned().is_some_and(is_within);
        if self.is_joining() || epoch == current.epoch || has_missed {
            Ok(())
        } else {
            Err(ErrorCode::FencedMemberEpoch)
        }
    }

    /// Fails with INVALID_REQUEST if the request names a task that the topology does not have.
    fn check_tasks(&self, configured: &ConfiguredTopology) -> Result<(), ErrorCode> {
        let reported = [&self.request.active_tasks, &self.request.standby_tasks, &self.request.warmup_tasks];
        let exists =
            |(id, n): &(Arc<str>, i32)| configured.tasks.get(id).is_some_and(|all| (0..*all).contains(n));
        let fields_valid =
            configured.not_ready.is_some() || reported.into_iter().flatten().flatten().all(exists);
        if fields_valid { Ok(()) } else { Err(ErrorCode::InvalidRequest) }
    }
}

impl StreamsGroup {
    /// Validates the member's id, epoch and topology. Returns the records that update its metadata, and the
    /// resolved topology. The records bump the group epoch if the members, the topics or `standbys` have
    /// changed.
    ///
    /// # Errors
    ///
    /// - UNKNOWN_MEMBER_ID.
    /// - FENCED_MEMBER_EPOCH: the member must revoke all tasks and rejoin.
    /// - FENCED_INSTANCE_ID, UNRELEASED_INSTANCE_ID: another member holds the instance id.
    /// - INVALID_REQUEST, STREAMS_INVALID_TOPOLOGY.
    pub(in crate::group) fn admit(
        &self,
        heartbeat: &MemberHeartbeat<'_>,
        standbys: usize,
        image: &MetadataImage,
    ) -> Result<(Vec<StreamsRecord>, ConfiguredTopology), ErrorCode> {
        let member = heartbeat.request.member_id.clone();
        let mut records = Vec::new();
        let before = self.resolve_member(heartbeat, &mut records)?.map(|existing| &existing.metadata);
        let topology = self.resolve_topology(heartbeat.request.topology.as_ref(), &mut records)?;
        let configured = ConfiguredTopology::new(topology, image)?;
        heartbeat.check_tasks(&configured)?;
        let now = heartbeat.updated(before.cloned().unwrap_or_default());
        let member_changed = before.is_none_or(|before| match heartbeat.request.instance_id {
            None => *before != now,
            Some(_) => placement(before) != placement(&now),
        });
        if before != Some(&now) {
            records.push(StreamsRecord::Member { member, value: Some(now) });
        }
        let found = StreamsEpoch {
            epoch: self.epoch.epoch,
            metadata_hash: configured.metadata_hash,
            validated: ValidatedEpoch(configured.not_ready.is_none().then_some(topology.epoch)),
            assignment_configs: Some(vec![(STANDBYS.into(), standbys.to_string().into())]),
        };
        if member_changed || found != self.epoch {
            records
                .push(StreamsRecord::Group { value: Some(StreamsEpoch { epoch: found.epoch + 1, ..found }) });
        }
        Ok((records, configured))
    }

    /// Looks up and validates the heartbeat's member. For a static member that rejoins, adds the records that
    /// move its state to the new member id (KIP-345).
    fn resolve_member(
        &self,
        heartbeat: &MemberHeartbeat<'_>,
        records: &mut Vec<StreamsRecord>,
    ) -> Result<Option<&StreamsMember>, ErrorCode> {
        let id = &heartbeat.request.member_id;
        let instance = heartbeat.request.instance_id.as_deref();
        if !heartbeat.is_joining() {
            let existing = self.validate_member(id, instance)?;
            return heartbeat.check_epoch(&existing.current).map(|()| Some(existing));
        }
        let Some((before, existing)) = instance.and_then(|instance| self.static_member(instance)) else {
            return Ok(self.members.get(id));
        };
        if existing.current.epoch != LEAVE_STATIC_EPOCH {
            return Err(ErrorCode::UnreleasedInstanceId);
        }
        let current =
            CurrentTasks { epoch: JOIN_EPOCH, previous_epoch: JOIN_EPOCH, ..existing.current.clone() };
        records.extend(member_tombstones(before));
        records.extend([
            StreamsRecord::Member { member: id.clone(), value: Some(existing.metadata.clone()) },
            StreamsRecord::Target { member: id.clone(), value: self.targets.get(before).cloned() },
            StreamsRecord::Current { member: id.clone(), value: Some(current) },
        ]);
        Ok(Some(existing))
    }

    /// Returns the group's topology, which is the first one that a member sent. A later member must send the
    /// same topology or one with an older epoch.
    fn resolve_topology<'a>(
        &'a self,
        received: Option<&'a Topology>,
        records: &mut Vec<StreamsRecord>,
    ) -> Result<&'a Topology, ErrorCode> {
        let subtopologies = |topology: &'a Topology| {
            let mut subtopologies: Vec<&Subtopology> = topology.subtopologies.iter().collect();
            sort_by_key(&mut subtopologies, |subtopology| &subtopology.id);
            (topology.epoch, subtopologies)
        };
        match (&self.topology, received) {
            (Some(stored), None) => Ok(stored),
            (Some(stored), Some(received))
                if received.epoch < stored.epoch || subtopologies(received) == subtopologies(stored) =>
            {
                Ok(stored)
            }
            (None, Some(received)) => {
                records.push(StreamsRecord::Topology { value: Some(received.clone()) });
                Ok(received)
            }
            _ => Err(ErrorCode::InvalidRequest),
        }
    }

    /// Returns the member that currently holds this `group.instance.id`.
    pub fn static_member(&self, instance: &str) -> Option<(&Arc<str>, &StreamsMember)> {
        self.members.iter().find(|(_, member)| member.metadata.instance_id.as_deref() == Some(instance))
    }

    /// Returns the member that a request identifies.
    ///
    /// # Errors
    ///
    /// UNKNOWN_MEMBER_ID or FENCED_INSTANCE_ID.
    pub fn validate_member(&self, id: &str, instance: Option<&str>) -> Result<&StreamsMember, ErrorCode> {
        match instance.map(|instance| self.static_member(instance)) {
            None => self.members.get(id).ok_or(ErrorCode::UnknownMemberId),
            Some(None) => Err(ErrorCode::UnknownMemberId),
            Some(Some((holder, member))) if **holder == *id => Ok(member),
            Some(Some(_)) => Err(ErrorCode::FencedInstanceId),
        }
    }

    /// Returns the records of the target assignment for the current group epoch. `offsets` returns the state
    /// store offsets that a member has reported.
    pub fn assign<'a>(
        &'a self,
        configured: &ConfiguredTopology,
        standbys: usize,
        offsets: impl Fn(&str) -> &'a [TaskOffset],
        timing: ProcessTiming,
        now: Instant,
    ) -> Vec<StreamsRecord> {
        let tasks = self.subtopologies().flat_map(|subtopology| {
            let numbers = 0..configured.tasks.get(&subtopology.id).copied().unwrap_or(0);
            numbers.map(|n| ((subtopology.id.clone(), n), !subtopology.state_changelog_topics.is_empty()))
        });
        let candidates = self.members.iter().map(|(id, member)| MemberSpec {
            process: &member.metadata.process_id,
            assigned: &member.current.assigned,
            offsets: offsets(id),
        });
        let assignments =
            assignor::assign(&tasks.collect::<Vec<_>>(), &candidates.collect::<Vec<_>>(), standbys, timing);
        let changed = self
            .members
            .keys()
            .zip(assignments)
            .filter(|(id, assignment)| self.targets.get(*id) != Some(assignment));
        let records = changed
            .map(|(id, assignment)| StreamsRecord::Target { member: id.clone(), value: Some(assignment) });
        let target_epoch = TargetEpoch { epoch: self.epoch.epoch, timestamp_ms: now.as_unix_ms() };
        records.chain([StreamsRecord::TargetEpoch { value: Some(target_epoch) }]).collect()
    }

    /// Returns the records that remove a member and bump the group epoch, so that its tasks are reassigned.
    /// Removing the last member also advances the target epoch, since there is nothing to assign.
    pub fn remove(&self, member: &Arc<str>) -> Vec<StreamsRecord> {
        let epoch = self.epoch.epoch + 1;
        let mut records = member_tombstones(member).to_vec();
        records.push(StreamsRecord::Group { value: Some(StreamsEpoch { epoch, ..self.epoch.clone() }) });
        if self.members.len() == 1 {
            records.push(StreamsRecord::TargetEpoch { value: Some(TargetEpoch { epoch, timestamp_ms: 0 }) });
        }
        records
    }

    /// Returns the tombstones that delete the group.
    pub fn tombstones(&self) -> Vec<StreamsRecord> {
        let group_tombstones = [
            StreamsRecord::TargetEpoch { value: None },
            StreamsRecord::Topology { value: None },
            StreamsRecord::Group { value: None },
        ];
        self.members.keys().flat_map(member_tombstones).chain(group_tombstones).collect()
    }
}

impl StreamsMember {
    /// Returns the assignment state of a static member that leaves temporarily. It keeps its tasks, and those
    /// pending revocation are released.
    pub fn after_temporary_leave(&self) -> CurrentTasks {
        CurrentTasks {
            epoch: LEAVE_STATIC_EPOCH,
            revoking: TaskAssignment::default(),
            assignment_epochs: self
                .current
                .assigned
                .active
                .iter()
                .map(|task| (task.clone(), JOIN_EPOCH))
                .collect(),
            ..self.current.clone()
        }
    }
}

/// Returns the member fields that can affect the assignment. A static member can change its other fields
/// without a new group epoch.
fn placement(member: &MemberMetadata) -> impl PartialEq {
    (member.topology_epoch, &member.rack_id, &member.client_tags, &member.process_id)
}

/// Returns the tombstones that delete a member.
fn member_tombstones(member: &Arc<str>) -> [StreamsRecord; 3] {
    [
        StreamsRecord::Current { member: member.clone(), value: None },
        StreamsRecord::Target { member: member.clone(), value: None },
        StreamsRecord::Member { member: member.clone(), value: None },
    ]
}
