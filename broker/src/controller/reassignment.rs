//! Partition reassignment (KIP-455).
//!
//! A reassignment takes two records. The first sets the replicas to the target replicas plus those being
//! removed. The leader then adds the new replicas to the ISR like any other follower. The change that adds
//! the last of them is the second record: it leaves only target replicas in the replica list and the ISR
//! (CTL-7). If the target is already in sync, only the second record is written.

use super::api_error::ApiError;
use super::elections::{Election, PartitionChangeBuilder, effective_topic_config};
use super::topic_rules::check_replicas;
use super::{ControllerContext, ControllerResult, elr};
use crate::collections::VecSet;
use crate::defects::{DefectSet, Hang};
use crate::ids::NodeId;
use crate::metadata::{
    LeaderRecoveryState, MetadataImage, MetadataRecord, PartitionChangeRecord, PartitionRegistration,
    TopicImage,
};
use crate::wire::messages::alter_partition_reassignments_request::ReassignablePartition;
use crate::wire::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use crate::wire::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use crate::wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, BrokerId,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, TopicName,
};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// A partition's replicas, and which of them a reassignment is adding or removing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Assignment {
    /// All replicas, with the preferred leader first.
    pub(crate) replicas: Vec<NodeId>,
    /// The replicas that a reassignment is adding.
    pub(crate) adding: Vec<NodeId>,
    /// The replicas that a reassignment is removing.
    pub(crate) removing: Vec<NodeId>,
}

impl Assignment {
    /// Returns the partition's current assignment.
    pub(super) fn of(partition: &PartitionRegistration) -> Self {
        Assignment {
            replicas: partition.replicas.clone(),
            adding: partition.adding.clone(),
            removing: partition.removing.clone(),
        }
    }

    /// Returns an assignment with no reassignment in progress.
    pub(crate) fn stable(replicas: Vec<NodeId>) -> Self {
        Assignment { replicas, adding: Vec::new(), removing: Vec::new() }
    }

    /// Returns whether a reassignment is in progress.
    pub(crate) fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Returns the intermediate assignment of a reassignment to `target`: the target replicas, then those
    /// being removed. The replicas that an earlier reassignment is adding count as present, and its lists are
    /// replaced only by lists that are not empty (`ReplicationControlManager.changePartitionReassignment`).
    /// A replica can therefore be both added and removed, and then the reassignment never completes.
    fn reassigning_to(target: &[NodeId], partition: &PartitionRegistration, defects: &DefectSet) -> Self {
        let current = &partition.replicas;
        let adding: Vec<NodeId> = target.iter().copied().filter(|n| !current.contains(n)).collect();
        let removing: Vec<NodeId> = current.iter().copied().filter(|n| !target.contains(n)).collect();
        let is_corrected = defects.corrects(Hang::ReplacedReassignment);
        let still_adding = partition.adding.iter().copied().filter(|n| !is_corrected || target.contains(n));
        Assignment {
            replicas: target.iter().chain(&removing).copied().collect(),
            adding: if adding.is_empty() { still_adding.collect() } else { adding },
            removing: if removing.is_empty() { partition.removing.clone() } else { removing },
        }
    }

    /// Writes into `record` the differences from the partition's current assignment. Removing a replica bumps
    /// the leader epoch even if the leader is unchanged, because the removed replica may still consider
    /// itself in sync (CTL-7, KAFKA-14190).
    pub(super) fn record_changes(
        &self,
        partition: &PartitionRegistration,
        record: &mut PartitionChangeRecord,
    ) {
        let changed = |new: &Vec<NodeId>, old: &Vec<NodeId>| (new != old).then(|| new.clone());
        record.replicas = changed(&self.replicas, &partition.replicas);
        record.adding = changed(&self.adding, &partition.adding);
        record.removing = changed(&self.removing, &partition.removing);
        let removes_replica = partition.replicas.iter().any(|n| !self.replicas.contains(n));
        if removes_replica && record.leader.is_none() {
            record.leader = Some(partition.leader);
        }
    }
}

/// Returns the final replicas and ISR if the reassignment can complete with `isr`. All added replicas must be
/// in the ISR, and so must all remaining replicas if the replication factor decreases or with `awaits_all`.
/// Otherwise a remaining replica that is out of sync does not delay completion. Source:
/// `PartitionReassignmentReplicas.maybeCompleteReassignment`.
pub(super) fn try_complete(
    assignment: &Assignment,
    isr: &[NodeId],
    awaits_all: bool,
) -> Option<(Vec<NodeId>, Vec<NodeId>)> {
    if !assignment.is_reassigning() {
        return None;
    }
    let staying = |list: &[NodeId]| -> Vec<NodeId> {
        list.iter().copied().filter(|n| !assignment.removing.contains(n)).collect()
    };
    let replicas = staying(&assignment.replicas);
    let isr = staying(isr);
    let shrinks = assignment.adding.len() < assignment.removing.len();
    let awaited = if shrinks || awaits_all { &replicas } else { &assignment.adding };
    let is_in_sync = !isr.is_empty() && awaited.iter().all(|n| isr.contains(n));
    if is_in_sync { Some((replicas, isr)) } else { None }
}

/// Handles an AlterPartitionReassignments request. Each partition succeeds or fails independently, and a null
/// replica list cancels its reassignment. Errors per partition: UNKNOWN_TOPIC_OR_PARTITION,
/// INVALID_REPLICA_ASSIGNMENT, INVALID_REPLICATION_FACTOR, NO_REASSIGNMENT_IN_PROGRESS, INVALID_REQUEST.
/// Source: KIP-455, KIP-860, `alterPartitionReassignments`.
///
/// Differs from Kafka: if a partition appears twice in AlterPartitionReassignments, the second entry is
/// rejected.
pub(super) fn alter_reassignments(
    context: ControllerContext<'_>,
    request: &AlterPartitionReassignmentsRequest,
) -> ControllerResult {
    let mut records: Vec<MetadataRecord> = Vec::new();
    let mut responses = Vec::with_capacity(request.topics.len());
    let mut seen = VecSet::new();
    for topic in &request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for requested in &topic.partitions {
            let name = topic.name.as_str();
            let change = if seen.insert((name, requested.partition_index)) {
                let keep_count = !request.allow_replication_factor_change;
                alter_one(context, name, requested, keep_count)
            } else {
                Err(ApiError::new(ErrorCode::InvalidRequest, "The partition is named more than once."))
            };
            let result =
                ReassignablePartitionResponse::default().with_partition_index(requested.partition_index);
            partitions.push(match change {
                Ok(record) => {
                    records.extend(record.map(MetadataRecord::from));
                    result.with_error_code(NO_ERROR).with_error_message(None)
                }
                Err(error) => result
                    .with_error_code(error.code.code())
                    .with_error_message(Some(StrBytes::from_string(error.message))),
            });
        }
        responses.push(
            ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions),
        );
    }
    let response = AlterPartitionReassignmentsResponse::default()
        .with_allow_replication_factor_change(request.allow_replication_factor_change)
        .with_error_message(None)
        .with_responses(responses);
    ControllerResult { records, response: response.into() }
}

fn alter_one(
    context: ControllerContext<'_>,
    topic: &str,
    requested: &ReassignablePartition,
    keep_count: bool,
) -> Result<Option<PartitionChangeRecord>, ApiError> {
    let found = context.image.topic_by_name(topic).and_then(|topic| {
        let partition = topic.partitions.get(&requested.partition_index)?;
        Some((topic, partition))
    });
    let Some((topic, partition)) = found else {
        let message = format!("Unable to find partition {topic}:{}.", requested.partition_index);
        return Err(ApiError::new(ErrorCode::UnknownTopicOrPartition, message));
    };
    let change = PartitionChangeBuilder::new(context, topic, requested.partition_index, partition);
    let change = change.election(Election::Online);
    let change = match &requested.replicas {
        None => cancel(context, topic, partition, change)?,
        Some(target) => {
            let target: Vec<NodeId> = target.iter().map(|b| NodeId(b.0)).collect();
            check_replicas(context.image, &target)?;
            check_replication_factor(partition, &target, keep_count)?;
            change.target_assignment(Assignment::reassigning_to(&target, partition, context.defects))
        }
    };
    Ok(change.build(|n| context.image.is_active(n)))
}

/// Rejects a change of the replication factor if `keep` is set, that is, if `allow_replication_factor_change`
/// is false (KIP-860).
fn check_replication_factor(
    partition: &PartitionRegistration,
    target: &[NodeId],
    keep: bool,
) -> Result<(), ApiError> {
    let current = partition.replicas.len() - partition.adding.len();
    if keep && current != target.len() {
        let message = format!(
            "The replication factor is changed from {current} to {} and that is not allowed.",
            target.len()
        );
        return Err(ApiError::new(ErrorCode::InvalidReplicationFactor, message));
    }
    Ok(())
}

/// Cancels a reassignment by reverting to the original replicas (`PartitionReassignmentRevert`). If none of
/// them is in sync, the first becomes the ISR. That is an unclean election and requires
/// `unclean.leader.election.enable`.
fn cancel<'a>(
    context: ControllerContext<'_>,
    topic: &TopicImage,
    partition: &PartitionRegistration,
    change: PartitionChangeBuilder<'a>,
) -> Result<PartitionChangeBuilder<'a>, ApiError> {
    if partition.adding.is_empty() && partition.removing.is_empty() {
        let message = "No partition reassignment is in progress.";
        return Err(ApiError::new(ErrorCode::NoReassignmentInProgress, message));
    }
    let original = |list: &[NodeId]| -> Vec<NodeId> {
        list.iter().copied().filter(|n| !partition.adding.contains(n)).collect()
    };
    let replicas = original(&partition.replicas);
    let isr = original(&partition.isr);
    let may_lose = effective_topic_config(context, &topic.name).unclean_leader_election;
    if isr.is_empty() && !may_lose {
        let message = "Unable to revert the assignment, because it would require an unclean leader election.";
        return Err(ApiError::new(ErrorCode::InvalidReplicaAssignment, message));
    }
    if isr.is_empty() && elr::is_enabled(context) {
        // The ISR may stay empty until an original replica can lead. A fenced replica must not be put in it.
        let change = change.target_isr(Vec::new()).election(Election::Unclean);
        return Ok(change.target_assignment(Assignment::stable(replicas)));
    }
    if isr.is_empty() {
        let first = replicas[..1].to_vec();
        let change = change
            .target_isr(first)
            .target_recovery(LeaderRecoveryState::Recovering)
            .election(Election::Unclean);
        return Ok(change.target_assignment(Assignment::stable(replicas)));
    }
    Ok(change.target_isr(isr).target_assignment(Assignment::stable(replicas)))
}

/// Handles a ListPartitionReassignments request. A null topic list means all topics. Topics and partitions
/// that do not exist or are not being reassigned are omitted. Source: KIP-455, `listPartitionReassignments`.
pub(super) fn list_reassignments(
    image: &MetadataImage,
    request: &ListPartitionReassignmentsRequest,
) -> ControllerResult {
    let of_topic = |topic: &TopicImage, only: Option<&[i32]>| {
        let partitions: Vec<_> = topic
            .partitions
            .iter()
            .filter(|(number, p)| {
                only.is_none_or(|only| only.contains(number))
                    && !(p.adding.is_empty() && p.removing.is_empty())
            })
            .map(|(number, p)| ongoing(*number, &Assignment::of(p)))
            .collect();
        let name = TopicName(StrBytes::from_string(topic.name.to_string()));
        let result = OngoingTopicReassignment::default().with_name(name).with_partitions(partitions);
        if result.partitions.is_empty() { None } else { Some(result) }
    };
    let topics = match &request.topics {
        None => image.topics.values().filter_map(|topic| of_topic(topic, None)).collect(),
        Some(topics) => topics
            .iter()
            .filter_map(|requested| {
                of_topic(image.topic_by_name(&requested.name)?, Some(&requested.partition_indexes))
            })
            .collect(),
    };
    let response = ListPartitionReassignmentsResponse::default().with_error_message(None).with_topics(topics);
    ControllerResult { records: Vec::new(), response: response.into() }
}

/// Describes a partition's reassignment for ListPartitionReassignments.
pub(crate) fn ongoing(number: i32, assignment: &Assignment) -> OngoingPartitionReassignment {
    let ids = |nodes: &[NodeId]| nodes.iter().map(|n| BrokerId(n.0)).collect();
    OngoingPartitionReassignment::default()
        .with_partition_index(number)
        .with_replicas(ids(&assignment.replicas))
        .with_adding_replicas(ids(&assignment.adding))
        .with_removing_replicas(ids(&assignment.removing))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::elections::change_of;

    fn nodes(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn partition(replicas: &[i32], isr: &[i32], leader: i32) -> PartitionRegistration {
        crate::controller::elections::registration(replicas, isr, Some(leader))
    }

    fn reassign(p: &mut PartitionRegistration, target: &[i32]) -> Option<PartitionChangeRecord> {
        let change = change_of(p);
        let change = change
            .target_assignment(Assignment::reassigning_to(&nodes(target), p, &DefectSet::none()))
            .build(|_| true);
        if let Some(change) = &change {
            p.merge(change);
        }
        change
    }

    fn alter_isr(p: &mut PartitionRegistration, isr: &[i32]) {
        let change = change_of(p).target_isr(nodes(isr)).build(|_| true);
        p.merge(&change.expect("the ISR changes"));
    }

    #[test]
    fn ctl_7_a_reassignment_adds_replicas_first_and_removes_them_on_completion() {
        let mut p = partition(&[1, 2, 3], &[1, 2, 3], 1);
        reassign(&mut p, &[4, 5, 1]);
        assert_eq!(
            (&p.replicas, &p.adding, &p.removing),
            (&nodes(&[4, 5, 1, 2, 3]), &nodes(&[4, 5]), &nodes(&[2, 3]))
        );
        assert_eq!((p.leader, p.leader_epoch), (Some(NodeId(1)), 1), "no replica is removed yet");
        alter_isr(&mut p, &[1, 2, 3, 4]);
        assert_eq!(p.replicas.len(), 5);
        alter_isr(&mut p, &[1, 2, 3, 4, 5]);
        assert_eq!((&p.replicas, &p.isr), (&nodes(&[4, 5, 1]), &nodes(&[1, 4, 5])));
        assert!(p.adding.is_empty() && p.removing.is_empty());
        assert_eq!(
            (p.leader, p.leader_epoch),
            (Some(NodeId(1)), 2),
            "the epoch bump fences the removed replicas"
        );
    }

    #[test]
    fn ctl_7_a_removed_leader_is_replaced_in_the_same_record() {
        let mut p = partition(&[1, 2], &[1, 2], 1);
        reassign(&mut p, &[3, 4]);
        alter_isr(&mut p, &[1, 2, 3, 4]);
        assert_eq!((p.replicas, p.isr), (nodes(&[3, 4]), nodes(&[3, 4])));
        assert_eq!((p.leader, p.leader_epoch), (Some(NodeId(3)), 2));
    }

    #[test]
    fn fewer_replicas_or_another_order_are_done_at_once() {
        let mut p = partition(&[1, 2, 3], &[1, 2, 3], 1);
        reassign(&mut p, &[2, 1]);
        assert_eq!((&p.replicas, &p.isr, p.leader_epoch), (&nodes(&[2, 1]), &nodes(&[1, 2]), 2));
        reassign(&mut p, &[1, 2]);
        assert_eq!((&p.replicas, p.leader, p.leader_epoch), (&nodes(&[1, 2]), Some(NodeId(1)), 2));
        assert_eq!(reassign(&mut p, &[1, 2]), None);
    }

    #[test]
    fn fewer_replicas_wait_until_those_that_stay_are_in_sync() {
        let mut p = partition(&[1, 2, 3], &[1], 1);
        reassign(&mut p, &[2, 3]);
        assert_eq!((&p.replicas, &p.removing), (&nodes(&[2, 3, 1]), &nodes(&[1])));
        alter_isr(&mut p, &[1, 2]);
        assert_eq!((p.replicas.len(), p.leader), (3, Some(NodeId(1))));
        alter_isr(&mut p, &[1, 2, 3]);
        assert_eq!((p.replicas, p.leader), (nodes(&[2, 3]), Some(NodeId(2))));
    }

    #[test]
    fn an_out_of_sync_remaining_replica_does_not_delay_completion() {
        let mut p = partition(&[1, 2, 3], &[1, 3], 1);
        reassign(&mut p, &[2, 3, 4]);
        alter_isr(&mut p, &[1, 3, 4]);
        assert_eq!((&p.replicas, &p.isr), (&nodes(&[2, 3, 4]), &nodes(&[3, 4])));
        assert_eq!((p.leader, p.leader_epoch), (Some(NodeId(3)), 2));
    }

    #[test]
    fn a_second_reassignment_counts_the_replicas_of_the_first_as_present() {
        let mut p = partition(&[1, 2], &[1, 2], 1);
        reassign(&mut p, &[1, 3]);
        reassign(&mut p, &[1, 3, 4]);
        assert_eq!((&p.adding, &p.removing), (&nodes(&[4]), &nodes(&[2])));
    }

    /// Source: Kafka 4.4.0 (`findings/replaced-reassignment-keeps-old-lists.sh`).
    #[test]
    fn a_reassignment_back_to_the_original_replicas_never_completes() {
        let mut p = partition(&[0], &[0], 0);
        reassign(&mut p, &[1]);
        reassign(&mut p, &[0]);
        alter_isr(&mut p, &[0, 1]);
        assert_eq!((p.replicas, p.adding, p.removing), (nodes(&[0, 1]), nodes(&[1]), nodes(&[1])));
    }

    /// Source: Kafka 4.4.0 (`findings/replaced-reassignment-keeps-old-lists.sh`).
    #[test]
    fn a_second_reassignment_keeps_the_lists_that_it_would_empty() {
        let mut p = partition(&[0], &[0], 0);
        reassign(&mut p, &[1]);
        reassign(&mut p, &[0, 1]);
        alter_isr(&mut p, &[0, 1]);
        assert_eq!((p.replicas, p.adding, p.removing), (nodes(&[1]), vec![], vec![]));
    }
}
