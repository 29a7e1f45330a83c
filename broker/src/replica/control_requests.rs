//! Applies LeaderAndIsr and StopReplica, with which the controller in ZooKeeper mode sets the roles of this
//! broker's replicas (`ReplicaManager.becomeLeaderOrFollower`, `stopReplicas`).

use super::apply::Reconciler;
use super::{PartitionKey, Scope};
use crate::collections::{VecMap, VecSet};
use crate::ids::{LogId, NO_EPOCH, TopicId, TopicPartition};
use crate::metadata::{LeaderRecoveryState, PartitionRegistration};
use crate::trace::Observation;
use crate::wire::control::{
    EPOCH_DURING_DELETE, FULL_REQUEST, LeaderAndIsrPartition, LeaderAndIsrPartitionError,
    LeaderAndIsrRequest, LeaderAndIsrResponse, LeaderAndIsrTopic, LeaderAndIsrTopicErrors,
    StopReplicaPartition, StopReplicaPartitionError, StopReplicaRequest, StopReplicaResponse,
};
use crate::wire::{ErrorCode, NO_ERROR};
use crate::zookeeper_controller::ZkModeEvent;

/// The topic id of each log on this broker, by name.
type LogIds = VecMap<TopicPartition, TopicId>;

fn code(result: Result<(), ErrorCode>) -> i16 {
    result.map_or_else(|error| error.code(), |()| NO_ERROR)
}

impl Reconciler<'_> {
    fn log_ids(&self) -> LogIds {
        self.partitions.logs().map(|(key, log)| (log.id().partition.clone(), key.0)).collect()
    }

    /// Applies a LeaderAndIsr request. Logs that it does not name stay as they are, unless it is a KRaft
    /// controller's full request.
    pub fn leader_and_isr(
        &mut self,
        request: &LeaderAndIsrRequest,
        scope: &mut Scope<'_>,
    ) -> LeaderAndIsrResponse {
        if request.request_type == FULL_REQUEST {
            self.drop_strays(request, scope);
        }
        let logs = self.log_ids();
        let mut response = LeaderAndIsrResponse::default();
        for topic in &request.topic_states {
            let mut partition_errors = Vec::new();
            for state in &topic.partition_states {
                let key = (topic.topic_id, state.partition_index);
                let result = self.check(topic, state, &logs, request.is_kraft_controller).and_then(|()| {
                    self.host(key, &topic.topic_name, &registration(state), scope);
                    self.check_online(&key)
                });
                if result == Err(ErrorCode::InconsistentTopicId) {
                    let partition = TopicPartition::new(topic.topic_name.clone(), key.1);
                    let log = LogId { partition, topic_id: key.0 };
                    scope.out.emit(Observation::ZkMode(ZkModeEvent::TopicIdRefused { log }));
                }
                partition_errors
                    .push(LeaderAndIsrPartitionError { partition_index: key.1, error_code: code(result) });
            }
            response.topics.push(LeaderAndIsrTopicErrors { topic_id: topic.topic_id, partition_errors });
        }
        response
    }

    /// Deletes the logs that a full request does not name, such as those of a topic whose deletion was pending
    /// when the migration began (`LogManager.findStrayReplicas`).
    ///
    /// Differs from Kafka: during a migration, a broker in ZooKeeper mode deletes stray logs. Kafka renames
    /// their directories, which stay on the disk.
    fn drop_strays(&mut self, request: &LeaderAndIsrRequest, scope: &mut Scope<'_>) {
        let named: VecSet<PartitionKey> = (request.topic_states.iter())
            .flat_map(|topic| {
                topic.partition_states.iter().map(|state| (topic.topic_id, state.partition_index))
            })
            .collect();
        let logs = self.log_ids().into_iter().map(|(id, topic_id)| (topic_id, id.partition));
        for key in logs.filter(|key| !named.contains(key)) {
            self.drop_partition(&key, scope.disk, scope.out);
        }
    }

    /// Checks that a state is for this log, and has a higher leader epoch than the last one applied. An equal one
    /// is enough from a KRaft controller.
    fn check(
        &self,
        topic: &LeaderAndIsrTopic,
        state: &LeaderAndIsrPartition,
        logs: &LogIds,
        is_kraft: bool,
    ) -> Result<(), ErrorCode> {
        let key = (topic.topic_id, state.partition_index);
        self.check_online(&key)?;
        let current = self.partitions.get(&key).map_or(NO_EPOCH, |partition| partition.leader_epoch());
        match logs.get(&TopicPartition::new(topic.topic_name.clone(), key.1)) {
            Some(id) if *id != key.0 => Err(ErrorCode::InconsistentTopicId),
            // The log may be in a directory that failed before this process could list it (KIP-112).
            None if !state.is_new && self.partitions.log_dirs().has_failed() => {
                Err(ErrorCode::KafkaStorageError)
            }
            _ => {
                if state.leader_epoch < current || state.leader_epoch == current && !is_kraft {
                    Err(ErrorCode::StaleControllerEpoch)
                } else if !state.replicas.contains(&self.partitions.rules().me) {
                    Err(ErrorCode::UnknownTopicOrPartition)
                } else {
                    Ok(())
                }
            }
        }
    }

    fn check_online(&self, key: &PartitionKey) -> Result<(), ErrorCode> {
        if self.partitions.is_offline(key) { Err(ErrorCode::KafkaStorageError) } else { Ok(()) }
    }

    /// Applies a StopReplica request, which names partitions without their topic ids.
    pub fn stop_replicas(
        &mut self,
        request: &StopReplicaRequest,
        scope: &mut Scope<'_>,
    ) -> StopReplicaResponse {
        let logs = self.log_ids();
        let mut response = StopReplicaResponse::default();
        for topic in &request.topic_states {
            for state in &topic.partition_states {
                let id = TopicPartition::new(topic.topic_name.clone(), state.partition_index);
                let result = match logs.get(&id) {
                    Some(topic_id) => self.stop_replica((*topic_id, id.partition), state, scope),
                    None if self.partitions.has_offline_log(&id) => Err(ErrorCode::KafkaStorageError),
                    None => Ok(()),
                };
                response.partition_errors.push(StopReplicaPartitionError {
                    topic_name: id.topic,
                    partition_index: id.partition,
                    error_code: code(result),
                });
            }
        }
        response
    }

    /// Stops fetching, or deletes the log. A replica that is only stopped keeps its role.
    fn stop_replica(
        &mut self,
        key: PartitionKey,
        state: &StopReplicaPartition,
        scope: &mut Scope<'_>,
    ) -> Result<(), ErrorCode> {
        let partition = self.partitions.get(&key);
        let is_fenced = partition.is_some_and(|partition| state.leader_epoch < partition.leader_epoch());
        if is_fenced && ![EPOCH_DURING_DELETE, NO_EPOCH].contains(&state.leader_epoch) {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if state.delete_partition {
            self.drop_partition(&key, scope.disk, scope.out);
        } else if let Some(partition) = partition {
            self.fetchers.fetch_from(
                key,
                partition.log.id().clone(),
                partition.leader_epoch(),
                None,
                scope.out,
            );
        }
        Ok(())
    }
}

fn registration(state: &LeaderAndIsrPartition) -> PartitionRegistration {
    PartitionRegistration {
        replicas: state.replicas.clone(),
        isr: state.isr.clone(),
        leader: Some(state.leader).filter(|leader| leader.0 >= 0),
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        leader_recovery_state: LeaderRecoveryState::from_code(state.leader_recovery_state)
            .unwrap_or_default(),
        adding: state.adding_replicas.clone(),
        removing: state.removing_replicas.clone(),
        ..Default::default()
    }
}
