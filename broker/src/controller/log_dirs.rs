//! Tracks each replica's log directory, and which directories are offline (KIP-858) or cordoned (KIP-1066).

use super::brokers::check_broker_epoch;
use super::elections::PartitionChangeBuilder;
use super::{ControllerContext, ControllerResult};
use crate::collections::VecMap;
use crate::ids::{NodeId, TopicId, Uuid};
use crate::metadata::{BrokerRegistrationChangeRecord, MetadataImage, MetadataRecord};
use crate::wire::messages::assign_replicas_to_dirs_response::{DirectoryData, PartitionData, TopicData};
use crate::wire::messages::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, BrokerHeartbeatRequest,
};
use crate::wire::{ErrorCode, NO_ERROR};

/// Handles an AssignReplicasToDirs request. Errors: STALE_BROKER_EPOCH, and per partition UNKNOWN_TOPIC_ID,
/// UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER. Source:
/// `ReplicationControlManager.handleAssignReplicasToDirs`.
pub(super) fn assign(
    context: ControllerContext<'_>,
    request: &AssignReplicasToDirsRequest,
) -> ControllerResult {
    let mut response = AssignReplicasToDirsResponse::default();
    let broker = match check_broker_epoch(context.image, NodeId(request.broker_id.0), request.broker_epoch) {
        Ok(broker) => broker,
        Err(error) => {
            return ControllerResult {
                records: Vec::new(),
                response: response.with_error_code(error.code()).into(),
            };
        }
    };
    let mut assigned = VecMap::new();
    for directory in &request.directories {
        let topics = directory.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|requested| {
                let number = requested.partition_index;
                let error = check_replica(context.image, topic.topic_id, number, broker.id).err();
                if error.is_none() {
                    assigned.insert((topic.topic_id, number), directory.id);
                }
                PartitionData::default()
                    .with_partition_index(number)
                    .with_error_code(error.map_or(NO_ERROR, |error| error.code()))
            });
            TopicData::default().with_topic_id(topic.topic_id).with_partitions(partitions.collect())
        });
        response
            .directories
            .push(DirectoryData::default().with_id(directory.id).with_topics(topics.collect()));
    }
    let changes = context.image.partitions().filter_map(|(topic, number, partition)| {
        let directory = *assigned.get(&(topic.id, number))?;
        PartitionChangeBuilder::new(context, topic, number, partition)
            .directory(broker.id, directory, broker.has_online_dir(directory))
            .build(|id| context.image.is_active(id))
    });
    ControllerResult { records: changes.map(MetadataRecord::from).collect(), response: response.into() }
}

fn check_replica(
    image: &MetadataImage,
    topic: TopicId,
    number: i32,
    broker: NodeId,
) -> Result<(), ErrorCode> {
    image.topic(&topic).ok_or(ErrorCode::UnknownTopicId)?;
    let partition = image.partition(&topic, number).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    if partition.replicas.contains(&broker) { Ok(()) } else { Err(ErrorCode::NotLeaderOrFollower) }
}

/// Returns the records for the newly offline or cordoned log directories in a heartbeat. Replicas in a failed
/// directory leave their ISRs and lose leadership. Source: `handleDirectoriesOffline`,
/// `handleDirectoriesCordoned`.
pub(super) fn heartbeat_records(
    context: ControllerContext<'_>,
    request: &BrokerHeartbeatRequest,
) -> Vec<MetadataRecord> {
    let Ok(broker) = check_broker_epoch(context.image, NodeId(request.broker_id.0), request.broker_epoch)
    else {
        return Vec::new();
    };
    let unchanged = || BrokerRegistrationChangeRecord::new(broker.id, broker.broker_epoch);
    let mut records = Vec::new();
    let (failed, log_dirs): (Vec<Uuid>, Vec<Uuid>) =
        broker.log_dirs.iter().partition(|id| request.offline_log_dirs.contains(id));
    if !failed.is_empty() {
        let changes = context.image.partitions().filter_map(|(topic, number, partition)| {
            let directory = Some(partition.directory(broker.id)).filter(|id| failed.contains(id))?;
            PartitionChangeBuilder::new(context, topic, number, partition)
                .directory(broker.id, directory, false)
                .build(|id| context.image.is_active(id))
        });
        records.extend(changes.map(MetadataRecord::from));
        records.push(BrokerRegistrationChangeRecord { log_dirs, ..unchanged() }.into());
    }
    let cordoned = request.cordoned_log_dirs.clone().unwrap_or_default();
    if cordoned != broker.cordoned_log_dirs {
        records
            .push(BrokerRegistrationChangeRecord { cordoned_log_dirs: Some(cordoned), ..unchanged() }.into());
    }
    records
}
