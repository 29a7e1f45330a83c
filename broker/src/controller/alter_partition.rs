//! AlterPartition: a partition leader requests an ISR change.

use super::brokers::check_broker_epoch;
use super::elections::PartitionChangeBuilder;
use super::{ControllerContext, ControllerResult};
use crate::collections::VecSet;
use crate::defects::Defect;
use crate::ids::{BrokerEpoch, NodeId, TopicId};
use crate::metadata::{LeaderRecoveryState, MetadataRecord, PartitionRegistration};
use crate::wire::messages::alter_partition_request::PartitionData;
use crate::wire::messages::alter_partition_response::{
    PartitionData as PartitionResult, TopicData as TopicResult,
};
use crate::wire::messages::{AlterPartitionRequest, AlterPartitionResponse, BrokerId};
use crate::wire::{ErrorCode, NO_ERROR};

/// The first AlterPartition version that sends ISR members with their broker epochs (KIP-903).
const WITH_BROKER_EPOCHS: i16 = 3;

/// Handles an AlterPartition request of the given version. Each partition succeeds or fails independently.
/// Source: CTL-4, KIP-497, KIP-841.
pub(super) fn alter_partition(
    context: ControllerContext<'_>,
    version: i16,
    request: &AlterPartitionRequest,
) -> ControllerResult {
    let sender = NodeId(request.broker_id.0);
    if let Err(code) = check_broker_epoch(context.image, sender, request.broker_epoch) {
        let response = AlterPartitionResponse::default().with_error_code(code.code());
        return ControllerResult { records: Vec::new(), response: response.into() };
    }
    let mut records = Vec::new();
    let mut seen = VecSet::new();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for requested in &topic.partitions {
            let first = seen.insert((topic.topic_id, requested.partition_index));
            let change = if first {
                alter_one(context, sender, version, &topic.topic_id, requested)
            } else {
                Err(ErrorCode::InvalidRequest)
            };
            let result = PartitionResult::default().with_partition_index(requested.partition_index);
            partitions.push(match change {
                Ok((state, record)) => {
                    records.extend(record);
                    // The change completed a reassignment that moves leadership away from the sender, which
                    // learns the new state from the metadata log. As in Kafka, this both returns an error and
                    // writes a record (CTL-7).
                    if state.leader == Some(sender) {
                        describe(result, &state)
                    } else {
                        result.with_error_code(ErrorCode::NewLeaderElected.code())
                    }
                }
                Err(code) => result.with_error_code(code.code()),
            });
        }
        topics.push(TopicResult::default().with_topic_id(topic.topic_id).with_partitions(partitions));
    }
    let response = AlterPartitionResponse::default().with_error_code(NO_ERROR).with_topics(topics);
    ControllerResult { records, response: response.into() }
}

fn describe(result: PartitionResult, state: &PartitionRegistration) -> PartitionResult {
    result
        .with_error_code(NO_ERROR)
        .with_leader_id(BrokerId(state.leader.map_or(-1, |n| n.0)))
        .with_leader_epoch(state.leader_epoch)
        .with_isr(state.isr.iter().map(|n| BrokerId(n.0)).collect())
        .with_leader_recovery_state(state.leader_recovery_state.code())
        .with_partition_epoch(state.partition_epoch)
}

/// Returns the partition's state after the requested change, and the record to write (`None` if nothing
/// changes).
fn alter_one(
    context: ControllerContext<'_>,
    sender: NodeId,
    version: i16,
    topic_id: &TopicId,
    requested: &PartitionData,
) -> Result<(PartitionRegistration, Option<MetadataRecord>), ErrorCode> {
    let topic = context.image.topic(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    let partition =
        topic.partitions.get(&requested.partition_index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let isr = proposed_isr(version, requested);
    let recovery = validate(context, partition, sender, requested, &isr)?;
    let change = PartitionChangeBuilder::new(context, topic, requested.partition_index, partition)
        .target_isr(isr.iter().map(|(n, _)| *n).collect())
        .target_recovery(recovery)
        .build(|n| context.image.is_active(n));
    let mut state = partition.clone();
    if let Some(change) = &change {
        state.merge(change);
    }
    Ok((state, change.map(Into::into)))
}

/// Returns the proposed ISR members, each with the broker epoch that the leader sent (-1 if it sent none).
pub(crate) fn proposed_isr(version: i16, requested: &PartitionData) -> Vec<(NodeId, BrokerEpoch)> {
    if version >= WITH_BROKER_EPOCHS {
        requested.new_isr_with_epochs.iter().map(|b| (NodeId(b.broker_id.0), b.broker_epoch)).collect()
    } else {
        requested.new_isr.iter().map(|b| (NodeId(b.0), -1)).collect()
    }
}

/// Runs the checks of `ReplicationControlManager.validateAlterPartitionData`, in Kafka's order (CTL-4).
fn validate(
    context: ControllerContext<'_>,
    partition: &PartitionRegistration,
    sender: NodeId,
    requested: &PartitionData,
    isr: &[(NodeId, BrokerEpoch)],
) -> Result<LeaderRecoveryState, ErrorCode> {
    if requested.leader_epoch > partition.leader_epoch
        || requested.partition_epoch > partition.partition_epoch
    {
        // The leader has newer epochs than this controller, so another controller must be active.
        return Err(ErrorCode::NotController);
    }
    if requested.leader_epoch < partition.leader_epoch {
        return Err(ErrorCode::FencedLeaderEpoch);
    }
    if partition.leader != Some(sender) {
        return Err(ErrorCode::InvalidRequest);
    }
    let is_stale = requested.partition_epoch < partition.partition_epoch;
    if is_stale && !context.defects.has(Defect::AlterPartitionSkipsPartitionEpoch) {
        return Err(ErrorCode::InvalidUpdateVersion);
    }
    let members: VecSet<NodeId> = isr.iter().map(|(n, _)| *n).collect();
    let well_formed = members.len() == isr.len() && members.iter().all(|n| partition.replicas.contains(n));
    if !well_formed || !members.contains(&sender) {
        return Err(ErrorCode::InvalidRequest);
    }
    let recovery =
        LeaderRecoveryState::from_code(requested.leader_recovery_state).ok_or(ErrorCode::InvalidRequest)?;
    let recovering = recovery == LeaderRecoveryState::Recovering;
    if recovering && (isr.len() > 1 || partition.leader_recovery_state == LeaderRecoveryState::Recovered) {
        return Err(ErrorCode::InvalidRequest);
    }
    if !isr.iter().all(|(n, epoch)| is_eligible(context, *n, *epoch)) {
        return Err(ErrorCode::IneligibleReplica);
    }
    Ok(recovery)
}

/// Returns whether a broker may be in an ISR: it is neither fenced nor shutting down (KIP-841), and `epoch`
/// matches its registered broker epoch (KIP-903). An `epoch` of -1 matches any.
fn is_eligible(context: ControllerContext<'_>, broker: NodeId, epoch: BrokerEpoch) -> bool {
    let Some(registered) = context.image.broker(broker) else { return false };
    let may_join = registered.is_active() || context.defects.has(Defect::FencedReplicaMayJoin);
    let is_same = epoch == -1 || epoch == registered.broker_epoch;
    may_join && (is_same || context.defects.has(Defect::AlterPartitionSkipsBrokerEpoch))
}
