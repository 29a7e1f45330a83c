//! Building and parsing Vote, BeginQuorumEpoch and EndQuorumEpoch messages.
//!
//! Each message carries exactly one topic with one partition. Anything else is malformed.

use super::Leadership;
use crate::ids::{LeaderEpoch, METADATA_TOPIC, NodeId, Offset, Uuid};
use crate::io::{Address, Listener};
use crate::metadata::listener_name;
use crate::wire::messages::{
    BeginQuorumEpochRequest, BeginQuorumEpochResponse, BrokerId, EndQuorumEpochRequest,
    EndQuorumEpochResponse, TopicName, VoteRequest, VoteResponse, begin_quorum_epoch_request,
    begin_quorum_epoch_response, end_quorum_epoch_request, end_quorum_epoch_response, vote_request,
    vote_response,
};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// The fields common to all Raft responses: the error, and the epoch and leader known to the responder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResponseHead {
    /// Kafka's error code, 0 if none.
    pub error: i16,
    /// The epoch and leader known to the responder. `None` if it rejected the whole request (wrong cluster
    /// id, malformed request).
    pub leadership: Option<Leadership>,
}

impl ResponseHead {
    /// Builds the common part of a Raft response from its error code, epoch and leader id. A negative epoch
    /// means that none was sent.
    pub fn new(error: i16, epoch: LeaderEpoch, leader: i32) -> Self {
        let leadership = (epoch >= 0).then_some(Leadership { epoch, leader: node(leader) });
        ResponseHead { error, leadership }
    }

    /// Builds the common part of a Raft response that has only a top-level error and no partition.
    pub fn refused(error: i16) -> Self {
        ResponseHead { error, leadership: None }
    }
}

/// Converts a node id from the wire, where -1 means no node.
pub fn node(id: i32) -> Option<NodeId> {
    (id >= 0).then_some(NodeId(id))
}

/// Converts a node id to its wire form, where -1 means no node.
pub fn wire_id(node: Option<NodeId>) -> BrokerId {
    BrokerId(node.map_or(-1, |n| n.0))
}

/// Converts an optional error to its wire code.
pub fn code(error: Option<ErrorCode>) -> i16 {
    error.map_or(NO_ERROR, |e| e.code())
}

/// Returns the metadata topic's name in its wire form.
pub fn metadata_topic() -> TopicName {
    TopicName(StrBytes::from_static_str(METADATA_TOPIC))
}

/// Extracts the partition from a message that contains only the metadata partition.
macro_rules! metadata_partition {
    ($topics:expr) => {
        match $topics.as_slice() {
            [topic] if topic.topic_name.0.as_str() == METADATA_TOPIC => match topic.partitions.as_slice() {
                [partition] if partition.partition_index == 0 => Some(partition),
                _ => None,
            },
            _ => None,
        }
    };
}

/// The content of a Vote request (KIP-595).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Candidacy {
    /// The node that requests the vote.
    pub candidate: NodeId,
    /// The epoch in which the vote is requested.
    pub epoch: LeaderEpoch,
    /// Epoch of the last record in the candidate's log, 0 if it is empty.
    pub last_epoch: LeaderEpoch,
    /// The candidate's log end offset.
    pub end_offset: Offset,
    /// Whether this is a pre-vote, which the candidate sends without bumping its epoch (KIP-996, v2).
    pub pre_vote: bool,
}

/// Sets the voter's directory id in a Vote request. It is nil if the candidate does not know it (KIP-853,
/// v1).
pub fn with_voter_directory(mut request: VoteRequest, directory_id: Uuid) -> VoteRequest {
    for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.voter_directory_id = directory_id;
    }
    request
}

/// Returns the voter directory id in a Vote request, or nil if the candidate does not know it.
pub fn read_voter_directory(request: &VoteRequest) -> Uuid {
    let partition = request.topics.first().and_then(|topic| topic.partitions.first());
    partition.map_or(Uuid::nil(), |partition| partition.voter_directory_id)
}

/// Builds a Vote request to `voter`.
pub fn vote_request(cluster_id: &str, voter: NodeId, candidacy: &Candidacy) -> VoteRequest {
    let partition = vote_request::PartitionData::default()
        .with_replica_id(BrokerId(candidacy.candidate.0))
        .with_replica_epoch(candidacy.epoch)
        .with_last_offset_epoch(candidacy.last_epoch)
        .with_last_offset(candidacy.end_offset)
        .with_pre_vote(candidacy.pre_vote);
    let topic =
        vote_request::TopicData::default().with_topic_name(metadata_topic()).with_partitions(vec![partition]);
    VoteRequest::default()
        .with_cluster_id(Some(StrBytes::from_string(cluster_id.to_string())))
        .with_voter_id(BrokerId(voter.0))
        .with_topics(vec![topic])
}

/// Parses a Vote request. Returns `None` if it is malformed. A candidate cannot have a record of the epoch it
/// wants to lead, except in a pre-vote (KIP-996).
pub fn read_vote_request(request: &VoteRequest) -> Option<Candidacy> {
    let partition = metadata_partition!(request.topics)?;
    let candidacy = Candidacy {
        candidate: node(partition.replica_id.0)?,
        epoch: partition.replica_epoch,
        last_epoch: partition.last_offset_epoch,
        end_offset: partition.last_offset,
        pre_vote: partition.pre_vote,
    };
    let last_possible = if candidacy.pre_vote { candidacy.epoch } else { candidacy.epoch.saturating_sub(1) };
    let is_sane =
        candidacy.last_epoch >= 0 && candidacy.end_offset >= 0 && candidacy.last_epoch <= last_possible;
    is_sane.then_some(candidacy)
}

/// Builds a Vote response for the metadata partition.
pub fn vote_response(error: Option<ErrorCode>, at: Leadership, granted: bool) -> VoteResponse {
    let partition = vote_response::PartitionData::default()
        .with_error_code(code(error))
        .with_leader_id(wire_id(at.leader))
        .with_leader_epoch(at.epoch)
        .with_vote_granted(granted);
    let topic = vote_response::TopicData::default()
        .with_topic_name(metadata_topic())
        .with_partitions(vec![partition]);
    VoteResponse::default().with_topics(vec![topic])
}

/// Adds the leader's endpoint to a Vote response. A node that was offline during a voter change has no other
/// way to learn it (KIP-853).
pub fn with_vote_endpoint(response: VoteResponse, leader: Option<(NodeId, &Address)>) -> VoteResponse {
    let endpoint = |(leader, address): (NodeId, &Address)| {
        vote_response::NodeEndpoint::default()
            .with_node_id(BrokerId(leader.0))
            .with_host(StrBytes::from_string(address.host.to_string()))
            .with_port(address.port)
    };
    response.with_node_endpoints(leader.map(endpoint).into_iter().collect())
}

/// Returns the node endpoints listed in a Vote response.
pub fn read_vote_endpoints(response: &VoteResponse) -> impl Iterator<Item = (NodeId, Address)> {
    let endpoints = response.node_endpoints.iter();
    endpoints.filter_map(|at| Some((node(at.node_id.0)?, Address::new(at.host.as_str(), at.port))))
}

/// Parses a Vote response into its error, epoch and leader, and whether the vote was granted. Returns `None`
/// if it is malformed.
pub fn read_vote_response(response: &VoteResponse) -> Option<(ResponseHead, bool)> {
    if response.error_code != NO_ERROR {
        return Some((ResponseHead::refused(response.error_code), false));
    }
    let p = metadata_partition!(response.topics)?;
    Some((
        ResponseHead::new(p.error_code, p.leader_epoch, p.leader_id.0),
        p.vote_granted && p.error_code == NO_ERROR,
    ))
}

/// Builds the BeginQuorumEpoch request that announces `me` to `voter` as the leader.
pub fn begin_request(
    cluster_id: &str,
    voter: NodeId,
    me: NodeId,
    epoch: LeaderEpoch,
) -> BeginQuorumEpochRequest {
    let partition = begin_quorum_epoch_request::PartitionData::default()
        .with_leader_id(BrokerId(me.0))
        .with_leader_epoch(epoch);
    let topic = begin_quorum_epoch_request::TopicData::default()
        .with_topic_name(metadata_topic())
        .with_partitions(vec![partition]);
    BeginQuorumEpochRequest::default()
        .with_cluster_id(Some(StrBytes::from_string(cluster_id.to_string())))
        .with_voter_id(BrokerId(voter.0))
        .with_topics(vec![topic])
}

/// Adds the leader's endpoint to a BeginQuorumEpoch request, for voters that do not know it (KIP-853, v1).
pub fn with_leader_endpoint(
    request: BeginQuorumEpochRequest,
    address: Option<&Address>,
) -> BeginQuorumEpochRequest {
    let endpoint = |address: &Address| {
        begin_quorum_epoch_request::LeaderEndpoint::default()
            .with_name(StrBytes::from_static_str(listener_name(Listener::Controller)))
            .with_host(StrBytes::from_string(address.host.to_string()))
            .with_port(address.port)
    };
    request.with_leader_endpoints(address.iter().copied().map(endpoint).collect())
}

/// Returns the leader's endpoint from a BeginQuorumEpoch request, if it has one.
pub fn read_leader_endpoint(request: &BeginQuorumEpochRequest) -> Option<Address> {
    request.leader_endpoints.first().map(|endpoint| Address::new(endpoint.host.as_str(), endpoint.port))
}

/// Parses the epoch and leader of a BeginQuorumEpoch request. Returns `None` if it is malformed.
pub fn read_begin_request(request: &BeginQuorumEpochRequest) -> Option<(LeaderEpoch, NodeId)> {
    let p = metadata_partition!(request.topics)?;
    (p.leader_epoch >= 0).then_some((p.leader_epoch, node(p.leader_id.0)?))
}

/// Builds a BeginQuorumEpoch response for the metadata partition.
pub fn begin_response(error: Option<ErrorCode>, at: Leadership) -> BeginQuorumEpochResponse {
    let partition = begin_quorum_epoch_response::PartitionData::default()
        .with_error_code(code(error))
        .with_leader_id(wire_id(at.leader))
        .with_leader_epoch(at.epoch);
    let topic = begin_quorum_epoch_response::TopicData::default()
        .with_topic_name(metadata_topic())
        .with_partitions(vec![partition]);
    BeginQuorumEpochResponse::default().with_topics(vec![topic])
}

/// Parses a BeginQuorumEpoch response. Returns `None` if it is malformed.
pub fn read_begin_response(response: &BeginQuorumEpochResponse) -> Option<ResponseHead> {
    if response.error_code != NO_ERROR {
        return Some(ResponseHead::refused(response.error_code));
    }
    let p = metadata_partition!(response.topics)?;
    Some(ResponseHead::new(p.error_code, p.leader_epoch, p.leader_id.0))
}

/// Builds the EndQuorumEpoch request with which a leader resigns. `successors` are the voters, most preferred
/// first.
pub fn end_request(
    cluster_id: &str,
    me: NodeId,
    epoch: LeaderEpoch,
    successors: &[NodeId],
) -> EndQuorumEpochRequest {
    let candidates = successors
        .iter()
        .map(|n| end_quorum_epoch_request::ReplicaInfo::default().with_candidate_id(BrokerId(n.0)))
        .collect();
    let partition = end_quorum_epoch_request::PartitionData::default()
        .with_leader_id(BrokerId(me.0))
        .with_leader_epoch(epoch)
        .with_preferred_candidates(candidates);
    let topic = end_quorum_epoch_request::TopicData::default()
        .with_topic_name(metadata_topic())
        .with_partitions(vec![partition]);
    EndQuorumEpochRequest::default()
        .with_cluster_id(Some(StrBytes::from_string(cluster_id.to_string())))
        .with_topics(vec![topic])
}

/// Parses an EndQuorumEpoch request into the epoch, the resigning leader and the preferred successors.
/// Returns `None` if it is malformed.
pub fn read_end_request(request: &EndQuorumEpochRequest) -> Option<(LeaderEpoch, NodeId, Vec<NodeId>)> {
    let p = metadata_partition!(request.topics)?;
    let successors = if p.preferred_candidates.is_empty() {
        p.preferred_successors.iter().map(|id| NodeId(*id)).collect()
    } else {
        p.preferred_candidates.iter().map(|c| NodeId(c.candidate_id.0)).collect()
    };
    (p.leader_epoch >= 0).then_some((p.leader_epoch, node(p.leader_id.0)?, successors))
}

/// Builds an EndQuorumEpoch response for the metadata partition.
pub fn end_response(error: Option<ErrorCode>, at: Leadership) -> EndQuorumEpochResponse {
    let partition = end_quorum_epoch_response::PartitionData::default()
        .with_error_code(code(error))
        .with_leader_id(wire_id(at.leader))
        .with_leader_epoch(at.epoch);
    let topic = end_quorum_epoch_response::TopicData::default()
        .with_topic_name(metadata_topic())
        .with_partitions(vec![partition]);
    EndQuorumEpochResponse::default().with_topics(vec![topic])
}

/// Parses an EndQuorumEpoch response. Returns `None` if it is malformed.
pub fn read_end_response(response: &EndQuorumEpochResponse) -> Option<ResponseHead> {
    if response.error_code != NO_ERROR {
        return Some(ResponseHead::refused(response.error_code));
    }
    let p = metadata_partition!(response.topics)?;
    Some(ResponseHead::new(p.error_code, p.leader_epoch, p.leader_id.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Leadership = Leadership { epoch: 4, leader: Some(NodeId(2)) };

    #[test]
    fn requests_round_trip() {
        let candidacy =
            Candidacy { candidate: NodeId(1), epoch: 5, last_epoch: 4, end_offset: 17, pre_vote: false };
        let in_advance = Candidacy { last_epoch: 5, pre_vote: true, ..candidacy };
        for candidacy in [candidacy, in_advance] {
            assert_eq!(read_vote_request(&vote_request("c", NodeId(2), &candidacy)), Some(candidacy));
        }
        assert_eq!(read_begin_request(&begin_request("c", NodeId(2), NodeId(1), 5)), Some((5, NodeId(1))));
        let successors = vec![NodeId(3), NodeId(2)];
        let end = end_request("c", NodeId(1), 5, &successors);
        assert_eq!(read_end_request(&end), Some((5, NodeId(1), successors)));
        let head = ResponseHead { error: 0, leadership: Some(AT) };
        assert_eq!(read_vote_response(&vote_response(None, AT, true)), Some((head, true)));
        assert_eq!(read_begin_response(&begin_response(None, AT)), Some(head));
        assert_eq!(read_end_response(&end_response(None, AT)), Some(head));
    }

    #[test]
    fn an_impossible_candidacy_is_malformed() {
        let fine =
            Candidacy { candidate: NodeId(1), epoch: 5, last_epoch: 4, end_offset: 17, pre_vote: false };
        for bad in [
            Candidacy { last_epoch: 5, ..fine },
            Candidacy { last_epoch: -1, ..fine },
            Candidacy { end_offset: -1, ..fine },
            Candidacy { candidate: NodeId(-1), ..fine },
            Candidacy { epoch: i32::MIN, last_epoch: i32::MIN, ..fine },
            Candidacy { last_epoch: 6, pre_vote: true, ..fine },
        ] {
            assert_eq!(read_vote_request(&vote_request("c", NodeId(2), &bad)), None, "{bad:?}");
        }
        assert_eq!(read_vote_request(&VoteRequest::default()), None);
    }

    #[test]
    fn a_vote_with_an_error_is_no_vote() {
        let response = vote_response(Some(ErrorCode::FencedLeaderEpoch), AT, true);
        assert_eq!(read_vote_response(&response).map(|(_, granted)| granted), Some(false));
    }
}
