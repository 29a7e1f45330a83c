//! Collects partition states into LeaderAndIsr, UpdateMetadata and StopReplica requests
//! (`AbstractControllerBrokerRequestBatch`).

use std::sync::Arc;

use crate::collections::{VecMap, VecSet};
use crate::ids::{BrokerEpoch, NodeId, TopicId};
use crate::io::{Address, Listener};
use crate::metadata::{Endpoint, listener_name};
use crate::wire::Request;
use crate::wire::control::{
    LeaderAndIsrPartition, LeaderAndIsrRequest, LeaderAndIsrTopic, LiveBroker, LiveEndpoint, LiveLeader,
    StopReplicaPartition, StopReplicaRequest, StopReplicaTopic, UpdateMetadataPartition,
    UpdateMetadataRequest, UpdateMetadataTopic,
};

/// A broker's registration.
#[derive(Debug, Clone)]
pub(crate) struct Broker {
    pub(crate) epoch: BrokerEpoch,
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) rack: Option<Arc<str>>,
}

impl Broker {
    /// Returns the address of one of the broker's listeners.
    pub(crate) fn address(&self, listener: Listener) -> Option<Address> {
        let endpoint = self.endpoints.iter().find(|endpoint| endpoint.name == listener_name(listener))?;
        Some(Address::new(endpoint.host.clone(), endpoint.port))
    }

    fn describe(&self, id: NodeId) -> LiveBroker {
        let endpoints = self.endpoints.iter().map(|endpoint| LiveEndpoint {
            port: endpoint.port.into(),
            host: endpoint.host.clone(),
            listener: endpoint.name.as_str().into(),
            security_protocol: endpoint.security_protocol,
        });
        LiveBroker { id, endpoints: endpoints.collect(), rack: self.rack.clone() }
    }
}

/// The fields that all requests of a batch have in common.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sender {
    pub(crate) controller_id: NodeId,
    pub(crate) controller_epoch: i32,
    pub(crate) is_kraft_controller: bool,
    pub(crate) request_type: i8,
}

/// A topic's name and id.
pub(crate) type Topic = (Arc<str>, TopicId);

/// Partition states by topic and partition number.
type States<T> = VecMap<Topic, VecMap<i32, T>>;

/// The requests that result from one state change. A later state of a partition replaces an earlier one.
#[derive(Debug, Default)]
pub(crate) struct RequestBatch {
    leader_and_isr: VecMap<NodeId, States<LeaderAndIsrPartition>>,
    stop_replica: VecMap<NodeId, States<StopReplicaPartition>>,
    metadata: States<UpdateMetadataPartition>,
    metadata_recipients: VecSet<NodeId>,
}

impl RequestBatch {
    /// Adds a partition to a broker's LeaderAndIsr request.
    pub(crate) fn add_leader_and_isr(&mut self, to: NodeId, topic: Topic, mut state: LeaderAndIsrPartition) {
        let states = self.leader_and_isr.entry(to).or_default().entry(topic).or_default();
        state.is_new |= states.get(&state.partition_index).is_some_and(|earlier| earlier.is_new);
        states.insert(state.partition_index, state);
    }

    /// Adds a partition to a broker's StopReplica request.
    pub(crate) fn add_stop_replica(&mut self, to: NodeId, topic: Topic, state: StopReplicaPartition) {
        let states = self.stop_replica.entry(to).or_default().entry(topic).or_default();
        states.insert(state.partition_index, state);
    }

    /// Adds a partition to the UpdateMetadata request, which is the same for all its recipients.
    pub(crate) fn add_metadata(&mut self, topic: Topic, state: UpdateMetadataPartition) {
        self.metadata.entry(topic).or_default().insert(state.partition_index, state);
    }

    /// Adds recipients of the UpdateMetadata request.
    pub(crate) fn add_metadata_recipients(&mut self, brokers: impl IntoIterator<Item = NodeId>) {
        self.metadata_recipients.extend(brokers);
    }

    /// Returns the requests in the order in which they are sent: LeaderAndIsr, UpdateMetadata, StopReplica.
    /// Only the registered `brokers` get any.
    pub(crate) fn build(self, sender: Sender, brokers: &VecMap<NodeId, Broker>) -> Vec<(NodeId, Request)> {
        let mut requests = Vec::new();
        for (to, states) in self.leader_and_isr {
            let Some(broker) = brokers.get(&to) else { continue };
            requests.push((to, leader_and_isr(sender, broker.epoch, states, brokers).into()));
        }
        let metadata = update_metadata(sender, self.metadata, brokers);
        for to in self.metadata_recipients {
            let Some(broker) = brokers.get(&to) else { continue };
            requests
                .push((to, UpdateMetadataRequest { broker_epoch: broker.epoch, ..metadata.clone() }.into()));
        }
        for (to, states) in self.stop_replica {
            let Some(broker) = brokers.get(&to) else { continue };
            requests.push((to, stop_replica(sender, broker.epoch, states).into()));
        }
        requests
    }
}

fn leader_and_isr(
    sender: Sender,
    broker_epoch: BrokerEpoch,
    states: States<LeaderAndIsrPartition>,
    brokers: &VecMap<NodeId, Broker>,
) -> LeaderAndIsrRequest {
    let leaders: VecSet<NodeId> =
        states.values().flat_map(VecMap::values).map(|state| state.leader).collect();
    let live_leaders = leaders.into_iter().filter_map(|broker_id| {
        let address = brokers.get(&broker_id)?.address(Listener::Replication)?;
        Some(LiveLeader { broker_id, host_name: address.host, port: address.port.into() })
    });
    let topics = states.into_iter().map(|((topic_name, topic_id), states)| LeaderAndIsrTopic {
        topic_name,
        topic_id,
        partition_states: states.into_values().collect(),
    });
    LeaderAndIsrRequest {
        controller_id: sender.controller_id,
        is_kraft_controller: sender.is_kraft_controller,
        controller_epoch: sender.controller_epoch,
        broker_epoch,
        request_type: sender.request_type,
        topic_states: topics.collect(),
        live_leaders: live_leaders.collect(),
    }
}

/// Builds the request without its broker epoch.
fn update_metadata(
    sender: Sender,
    states: States<UpdateMetadataPartition>,
    brokers: &VecMap<NodeId, Broker>,
) -> UpdateMetadataRequest {
    let topics = states.into_iter().map(|((topic_name, topic_id), states)| UpdateMetadataTopic {
        topic_name,
        topic_id,
        partition_states: states.into_values().collect(),
    });
    UpdateMetadataRequest {
        controller_id: sender.controller_id,
        is_kraft_controller: sender.is_kraft_controller,
        controller_epoch: sender.controller_epoch,
        broker_epoch: -1,
        topic_states: topics.collect(),
        live_brokers: brokers.iter().map(|(id, broker)| broker.describe(*id)).collect(),
        request_type: sender.request_type,
    }
}

fn stop_replica(
    sender: Sender,
    broker_epoch: BrokerEpoch,
    states: States<StopReplicaPartition>,
) -> StopReplicaRequest {
    let topics = states.into_iter().map(|((topic_name, _), states)| StopReplicaTopic {
        topic_name,
        partition_states: states.into_values().collect(),
    });
    StopReplicaRequest {
        controller_id: sender.controller_id,
        is_kraft_controller: sender.is_kraft_controller,
        controller_epoch: sender.controller_epoch,
        broker_epoch,
        topic_states: topics.collect(),
    }
}
