//! Leader discovery hints (KIP-951). A rejected Produce or Fetch returns the current leader, its epoch and
//! its endpoint, so that the client can retry without refreshing metadata.

use crate::ids::{LeaderEpoch, NO_EPOCH, NodeId};
use crate::io::{Address, Listener};
use crate::metadata::{BrokerRegistration, MetadataImage};
use crate::replica::PartitionKey;
use crate::replica::partitions::Partitions;
use crate::rpc::ReplyTo;
use crate::wire::messages::produce_response::PartitionProduceResponse;
use crate::wire::messages::{FetchResponse, ProduceResponse, fetch_response, produce_response};
use crate::wire::{ErrorCode, StrBytes};

/// The first Produce version whose response includes the current leader.
const PRODUCE_VERSION: i16 = 10;
/// The first Fetch version whose response includes the current leader's endpoint.
const FETCH_VERSION: i16 = 16;
/// The node id that means "no leader".
const NO_LEADER: NodeId = NodeId(-1);

/// The leader of a partition as known to this broker, with id -1 if there is none.
#[derive(Debug, Clone, Copy)]
pub(super) struct LeaderHint<'a> {
    leader: NodeId,
    leader_epoch: LeaderEpoch,
    /// The leader's registration, if it is unfenced. Only then is its endpoint returned.
    broker: Option<&'a BrokerRegistration>,
}

/// Returns a partition's current leader according to the local replica, or to the metadata if there is no
/// local replica (`KafkaApis.getCurrentLeader`).
pub(super) fn leader_hint<'a>(
    partitions: &Partitions,
    key: &PartitionKey,
    image: &'a MetadataImage,
) -> LeaderHint<'a> {
    let (leader, leader_epoch) = match (partitions.get(key), image.partition(&key.0, key.1)) {
        (Some(partition), _) => (partition.leader(), partition.leader_epoch()),
        (None, Some(registration)) => (registration.leader, registration.leader_epoch),
        (None, None) => return LeaderHint::no_leader(),
    };
    let broker = leader.and_then(|id| image.broker(id)).filter(|broker| !broker.fenced);
    LeaderHint { leader: leader.unwrap_or(NO_LEADER), leader_epoch, broker }
}

impl LeaderHint<'_> {
    /// Returns the hint for an unknown leader.
    pub(super) fn no_leader() -> Self {
        LeaderHint { leader: NO_LEADER, leader_epoch: NO_EPOCH, broker: None }
    }

    fn endpoint(&self, listener: Listener) -> Option<(Address, Option<StrBytes>)> {
        let broker = self.broker?;
        Some((broker.address(listener)?, broker.rack.clone().map(StrBytes::from_string)))
    }

    /// Adds the leader to the entry at `at` (topic index, partition index) of a Produce response. Does
    /// nothing unless the error is NOT_LEADER_OR_FOLLOWER and the request version supports hints.
    pub(super) fn add_to_produce_response(
        &self,
        response: &mut ProduceResponse,
        at: (usize, usize),
        to: &ReplyTo,
    ) {
        let partitions = response.responses.get_mut(at.0).map(|topic| &mut topic.partition_responses);
        if let Some(partition) = partitions.and_then(|partitions| partitions.get_mut(at.1))
            && self.set_current_leader(partition, to)
        {
            self.add_produce_endpoint(&mut response.node_endpoints, to);
        }
    }

    fn set_current_leader(&self, partition: &mut PartitionProduceResponse, to: &ReplyTo) -> bool {
        let needs_hint = to.api_version >= PRODUCE_VERSION
            && partition.error_code == ErrorCode::NotLeaderOrFollower.code();
        if needs_hint {
            partition.current_leader = produce_response::LeaderIdAndEpoch::default()
                .with_leader_id(self.leader.0.into())
                .with_leader_epoch(self.leader_epoch);
        }
        needs_hint
    }

    fn add_produce_endpoint(&self, endpoints: &mut Vec<produce_response::NodeEndpoint>, to: &ReplyTo) {
        if endpoints.iter().any(|endpoint| endpoint.node_id.0 == self.leader.0) {
            return;
        }
        let endpoint = self.endpoint(to.listener).map(|(address, rack)| {
            produce_response::NodeEndpoint::default()
                .with_node_id(self.leader.0.into())
                .with_host(StrBytes::from_string(address.host.to_string()))
                .with_port(i32::from(address.port))
                .with_rack(rack)
        });
        endpoints.extend(endpoint);
    }

    /// Adds the leader to one partition of a Fetch response, and its endpoint to the response. Does nothing
    /// unless the error is NOT_LEADER_OR_FOLLOWER or FENCED_LEADER_EPOCH and the request version supports
    /// hints.
    pub(super) fn add_to_fetch_response(
        &self,
        data: &mut fetch_response::PartitionData,
        response: &mut FetchResponse,
        to: &ReplyTo,
    ) {
        let needs_hint = matches!(
            ErrorCode::try_from_code(data.error_code),
            Some(ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch)
        );
        if to.api_version < FETCH_VERSION || !needs_hint {
            return;
        }
        data.current_leader = fetch_response::LeaderIdAndEpoch::default()
            .with_leader_id(self.leader.0.into())
            .with_leader_epoch(self.leader_epoch);
        if response.node_endpoints.iter().any(|endpoint| endpoint.node_id.0 == self.leader.0) {
            return;
        }
        let endpoint = self.endpoint(to.listener).map(|(address, rack)| {
            fetch_response::NodeEndpoint::default()
                .with_node_id(self.leader.0.into())
                .with_host(StrBytes::from_string(address.host.to_string()))
                .with_port(i32::from(address.port))
                .with_rack(rack)
        });
        response.node_endpoints.extend(endpoint);
    }
}
