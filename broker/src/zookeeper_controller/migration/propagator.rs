//! Converts changes of the metadata into requests to the brokers in ZooKeeper mode (`MigrationPropagator`).
//!
//! Only unfenced brokers get requests. They are told that every registered broker is alive, also a fenced one.

use super::driver::Output;
use crate::collections::VecMap;
use crate::ids::NodeId;
use crate::io::Listener;
use crate::metadata::{BrokerRegistration, MetadataDelta, MetadataImage, PartitionRegistration, TopicImage};
use crate::wire::control::{
    EPOCH_DURING_DELETE, FULL_REQUEST, LEADER_DURING_DELETE, LeaderAndIsrPartition, StopReplicaPartition,
    UpdateMetadataPartition,
};
use crate::zookeeper_controller::controller::batch::{Broker, RequestBatch, Sender, Topic};
use crate::zookeeper_controller::znodes::NO_LEADER;

/// One partition of an image.
type Partition<'a> = (&'a TopicImage, i32, &'a PartitionRegistration);

/// The brokers that have a channel, and the requests that are being collected for them.
pub(super) struct Propagator {
    sender: Sender,
    recipients: Vec<NodeId>,
    batch: RequestBatch,
    outputs: Vec<Output>,
}

impl Propagator {
    pub fn new(sender: Sender) -> Propagator {
        Propagator { sender, recipients: Vec::new(), batch: RequestBatch::default(), outputs: Vec::new() }
    }

    /// Returns the requests that give every broker all metadata, and then its roles as a full request.
    pub fn send_image(&mut self, image: &MetadataImage) -> Vec<Output> {
        self.update_channels(image);
        let all = self.recipients.clone();
        self.add_metadata(&all, image.partitions(), image);
        self.flush(0, image);
        for partition in image.partitions() {
            self.add_roles(&all, partition, image);
        }
        self.flush(FULL_REQUEST, image);
        std::mem::take(&mut self.outputs)
    }

    /// Returns the requests for one change. A broker whose registration has changed gets all metadata and roles.
    pub fn send_change(&mut self, before: &MetadataImage, after: &MetadataImage) -> Vec<Output> {
        self.update_channels(after);
        let all = self.recipients.clone();
        let delta = MetadataDelta::between(before, after);
        let (changed, others): (Vec<_>, Vec<_>) =
            all.iter().partition(|id| delta.changed_brokers.contains(*id));
        if !delta.changed_brokers.is_empty() {
            self.add_metadata(&others, [], after);
            self.flush(0, after);
        }
        if !changed.is_empty() {
            self.add_metadata(&changed, after.partitions(), after);
            self.flush(0, after);
            for partition in after.partitions() {
                self.add_roles(&changed, partition, after);
            }
        }
        for topic in delta.deleted_topics.iter().filter_map(|(id, _)| before.topic(id)) {
            self.add_deletion(topic, after);
        }
        for (id, number) in &delta.changed_partitions {
            let Some((topic, state)) = after.topic(id).zip(after.partition(id, *number)) else { continue };
            self.add_roles(&all, (topic, *number, state), after);
            let former = before.partition(id, *number).into_iter().flat_map(|old| &old.replicas);
            for removed in former.filter(|replica| !state.replicas.contains(replica)) {
                self.batch.add_stop_replica(
                    *removed,
                    name_and_id(topic),
                    deletion(*number, state.leader_epoch),
                );
            }
        }
        self.flush(0, after);
        std::mem::take(&mut self.outputs)
    }

    fn update_channels(&mut self, image: &MetadataImage) {
        let is_recipient = |broker: &&BrokerRegistration| broker.is_migrating_zk_broker && !broker.fenced;
        let current: Vec<_> = image.brokers.values().filter(is_recipient).collect();
        let gone = self.recipients.iter().filter(|id| current.iter().all(|broker| broker.id != **id));
        self.outputs.extend(gone.map(|id| Output::CloseChannel(*id)));
        let new = current.iter().filter(|broker| !self.recipients.contains(&broker.id));
        self.outputs
            .extend(new.map(|broker| Output::OpenChannel(broker.id, broker.address(Listener::Controller))));
        self.recipients = current.iter().map(|broker| broker.id).collect();
    }

    fn add_metadata<'a>(
        &mut self,
        to: &[NodeId],
        partitions: impl IntoIterator<Item = Partition<'a>>,
        image: &MetadataImage,
    ) {
        self.batch.add_metadata_recipients(to.iter().copied());
        for (topic, number, state) in partitions {
            self.batch.add_metadata(name_and_id(topic), metadata(number, state, image));
        }
    }

    /// Adds LeaderAndIsr for the partition's replicas among `to`, and UpdateMetadata for all of `to`.
    fn add_roles(&mut self, to: &[NodeId], partition: Partition<'_>, image: &MetadataImage) {
        let (topic, number, state) = partition;
        for replica in state.replicas.iter().filter(|replica| to.contains(replica)) {
            let described = LeaderAndIsrPartition {
                partition_index: number,
                controller_epoch: image.applied_epoch,
                leader: state.leader.unwrap_or(NO_LEADER),
                leader_epoch: state.leader_epoch,
                isr: state.isr.clone(),
                partition_epoch: state.partition_epoch,
                replicas: state.replicas.clone(),
                adding_replicas: state.adding.clone(),
                removing_replicas: state.removing.clone(),
                is_new: true,
                leader_recovery_state: state.leader_recovery_state.code(),
            };
            self.batch.add_leader_and_isr(*replica, name_and_id(topic), described);
        }
        self.add_metadata(to, [partition], image);
    }

    fn add_deletion(&mut self, topic: &TopicImage, image: &MetadataImage) {
        self.batch.add_metadata_recipients(self.recipients.iter().copied());
        for (number, state) in &topic.partitions {
            for replica in &state.replicas {
                self.batch.add_stop_replica(
                    *replica,
                    name_and_id(topic),
                    deletion(*number, EPOCH_DURING_DELETE),
                );
            }
            let described =
                UpdateMetadataPartition { leader: LEADER_DURING_DELETE, ..metadata(*number, state, image) };
            self.batch.add_metadata(name_and_id(topic), described);
        }
    }

    fn flush(&mut self, request_type: i8, image: &MetadataImage) {
        let describe = |broker: &BrokerRegistration| Broker {
            epoch: broker.broker_epoch,
            endpoints: broker.endpoints.clone(),
            rack: broker.rack.as_deref().map(Into::into),
        };
        let brokers: VecMap<_, _> =
            image.brokers.values().map(|broker| (broker.id, describe(broker))).collect();
        let requests =
            std::mem::take(&mut self.batch).build(Sender { request_type, ..self.sender }, &brokers);
        self.outputs.extend(requests.into_iter().map(|(to, request)| Output::Send(to, request)));
    }
}

fn name_and_id(topic: &TopicImage) -> Topic {
    (topic.name.clone(), topic.id)
}

fn deletion(partition_index: i32, leader_epoch: i32) -> StopReplicaPartition {
    StopReplicaPartition { partition_index, leader_epoch, delete_partition: true }
}

fn metadata(number: i32, state: &PartitionRegistration, image: &MetadataImage) -> UpdateMetadataPartition {
    UpdateMetadataPartition {
        partition_index: number,
        controller_epoch: image.applied_epoch,
        leader: state.leader.unwrap_or(NO_LEADER),
        leader_epoch: state.leader_epoch,
        isr: state.isr.clone(),
        partition_epoch: state.partition_epoch,
        replicas: state.replicas.clone(),
        offline_replicas: state.replicas.iter().copied().filter(|id| image.broker(*id).is_none()).collect(),
    }
}
