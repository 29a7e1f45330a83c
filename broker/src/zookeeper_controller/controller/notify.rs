//! Adds the cached states of partitions to the request batch, and sends it.

use super::batch::Sender;
use super::event::Output;
use super::term::Term;
use crate::ids::{NO_EPOCH, NodeId, TopicPartition};
use crate::wire::control::{
    EPOCH_DURING_DELETE, LEADER_DURING_DELETE, LeaderAndIsrPartition, StopReplicaPartition,
    UpdateMetadataPartition,
};

impl Term {
    /// Adds LeaderAndIsr for `recipients`, and UpdateMetadata for all brokers, if the partition has a state.
    pub(super) fn add_leader_and_isr(&mut self, recipients: &[NodeId], id: &TopicPartition, is_new: bool) {
        let Some(partition) = self.context.partitions.get(id) else { return };
        let Some(leadership) = &partition.leadership else { return };
        let state = &leadership.state;
        let assignment = &partition.assignment;
        for recipient in recipients {
            let described = LeaderAndIsrPartition {
                partition_index: id.partition,
                controller_epoch: state.controller_epoch,
                leader: state.leader,
                leader_epoch: state.leader_epoch,
                isr: state.isr.clone(),
                partition_epoch: leadership.partition_epoch,
                replicas: assignment.replicas.clone(),
                adding_replicas: assignment.adding.clone(),
                removing_replicas: assignment.removing.clone(),
                is_new,
                leader_recovery_state: state.leader_recovery_state,
            };
            self.batch.add_leader_and_isr(*recipient, self.context.topic_of(id), described);
        }
        self.batch.add_metadata_recipients(self.context.brokers.keys().copied());
        self.add_metadata(id);
    }

    /// Adds StopReplica for one replica.
    pub(super) fn add_stop_replica(&mut self, id: &TopicPartition, broker: NodeId, delete_partition: bool) {
        let leader_epoch = if self.context.is_being_deleted(&id.topic) {
            EPOCH_DURING_DELETE
        } else {
            self.context.leadership(id).map_or(NO_EPOCH, |leadership| leadership.state.leader_epoch)
        };
        let described =
            StopReplicaPartition { partition_index: id.partition, leader_epoch, delete_partition };
        self.batch.add_stop_replica(broker, self.context.topic_of(id), described);
    }

    fn add_metadata(&mut self, id: &TopicPartition) {
        let Some(leadership) = self.context.leadership(id) else { return };
        let replicas = self.context.assigned(id);
        let mut described = UpdateMetadataPartition {
            partition_index: id.partition,
            controller_epoch: leadership.state.controller_epoch,
            leader: leadership.state.leader,
            leader_epoch: leadership.state.leader_epoch,
            isr: leadership.state.isr.clone(),
            partition_epoch: leadership.partition_epoch,
            replicas: replicas.to_vec(),
            offline_replicas: replicas
                .iter()
                .copied()
                .filter(|replica| !self.context.is_online(id, *replica))
                .collect(),
        };
        if self.context.is_being_deleted(&id.topic) {
            described.leader = LEADER_DURING_DELETE;
            described.leader_epoch = 0;
            described.partition_epoch = 0;
        }
        self.batch.add_metadata(self.context.topic_of(id), described);
    }

    /// Sends UpdateMetadata with the registered brokers and these partitions.
    pub(super) fn send_metadata(&mut self, recipients: &[NodeId], partitions: &[TopicPartition]) {
        self.batch.add_metadata_recipients(recipients.iter().copied());
        for id in partitions {
            self.add_metadata(id);
        }
        self.send_batch();
    }

    /// Queues the requests of the batch for their brokers.
    pub(super) fn send_batch(&mut self) {
        let sender = Sender {
            controller_id: self.host.node_id,
            controller_epoch: self.fence.epoch,
            is_kraft_controller: false,
            request_type: 0,
        };
        for (to, request) in std::mem::take(&mut self.batch).build(sender, &self.context.brokers) {
            self.host.output(Output::Send(to, request));
        }
    }
}
