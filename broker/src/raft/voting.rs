//! Handles Vote, BeginQuorumEpoch and EndQuorumEpoch requests (KIP-595).

use super::follower::Follower;
use super::messages::{
    Candidacy, begin_response, end_response, read_begin_request, read_end_request, read_leader_endpoint,
    read_vote_request, read_voter_directory, vote_response, with_vote_endpoint,
};
use super::roles::Role;
use super::state::RaftState;
use super::{Leadership, RaftError};
use crate::ids::NodeId;
use crate::time::Instant;
use crate::trace::Observation;
use crate::wire::ErrorCode;
use crate::wire::messages::{
    BeginQuorumEpochRequest, BeginQuorumEpochResponse, BrokerId, EndQuorumEpochRequest,
    EndQuorumEpochResponse, VoteRequest, VoteResponse,
};

/// Handles a Vote request.
pub fn on_vote_request(
    request: &VoteRequest,
    role: &mut Role,
    state: &mut RaftState,
    now: Instant,
) -> VoteResponse {
    let refuse = |error: ErrorCode| VoteResponse::default().with_error_code(error.code());
    if let Some(error) = state.recipient_error(request.cluster_id.as_ref(), request.voter_id) {
        return refuse(error);
    }
    let Some(candidacy) = read_vote_request(request) else {
        return refuse(ErrorCode::InvalidRequest);
    };
    if candidacy.pre_vote && !state.has_pre_vote {
        return refuse(ErrorCode::UnsupportedVersion);
    }
    let error = if candidacy.epoch < state.quorum.epoch {
        Some(ErrorCode::FencedLeaderEpoch)
    } else if !read_voter_directory(request).is_nil() && read_voter_directory(request) != state.directory_id {
        // This node id now has another disk, so it is not the voter that the request addresses (KIP-853).
        Some(ErrorCode::InvalidVoterKey)
    } else {
        None
    };
    let mut granted = false;
    if error.is_none() {
        if candidacy.epoch > state.quorum.epoch {
            role.become_unattached(candidacy.epoch, state, now);
        }
        granted = if candidacy.pre_vote {
            grants_pre_vote(&candidacy, role, state)
        } else {
            grants_vote(&candidacy, state)
        };
        if granted && !candidacy.pre_vote && state.quorum.voted_for.is_none() {
            role.become_voted(candidacy.candidate, state, now);
        }
    }
    if granted {
        let epoch = candidacy.epoch;
        let candidate = candidacy.candidate;
        state.held.emit(if candidacy.pre_vote {
            Observation::PreVoteGranted { epoch, candidate }
        } else {
            Observation::VoteGranted { epoch, candidate }
        });
    }
    let at = role.leadership(state);
    with_vote_endpoint(vote_response(error, at, granted), state.leader_endpoint_hint(at))
}

/// Returns whether a candidate in the current epoch gets the vote. A node that has voted grants it only to
/// the same candidate, and one that knows a leader rejects it. Otherwise the candidate's log must be at least
/// as up to date as this one (Raft §5.4.1).
fn grants_vote(candidacy: &Candidacy, state: &RaftState) -> bool {
    if let Some(voted_for) = state.quorum.voted_for {
        return voted_for == candidacy.candidate && state.quorum.leader.is_none();
    }
    state.quorum.leader.is_none() && is_up_to_date(candidacy, state)
}

/// Returns whether to grant a pre-vote (KIP-996). A leader rejects it, as does a follower that has fetched
/// from its leader. Otherwise the candidate's log must be up to date. A pre-vote is not persisted, is not
/// binding, and resets no timer.
fn grants_pre_vote(candidacy: &Candidacy, role: &Role, state: &RaftState) -> bool {
    let has_leader = matches!(role, Role::Leader(_) | Role::Follower(Follower { has_fetched: true, .. }));
    !has_leader && is_up_to_date(candidacy, state)
}

fn is_up_to_date(candidacy: &Candidacy, state: &RaftState) -> bool {
    (candidacy.last_epoch, candidacy.end_offset) >= (state.log.last_epoch(), state.log.end())
}

/// Handles a BeginQuorumEpoch request, with which a new leader announces itself.
pub fn on_begin_request(
    request: &BeginQuorumEpochRequest,
    role: &mut Role,
    state: &mut RaftState,
    now: Instant,
) -> Result<BeginQuorumEpochResponse, RaftError> {
    let refuse = |error: ErrorCode| BeginQuorumEpochResponse::default().with_error_code(error.code());
    if let Some(error) = state.recipient_error(request.cluster_id.as_ref(), request.voter_id) {
        return Ok(refuse(error));
    }
    let Some((epoch, leader)) = read_begin_request(request) else {
        return Ok(refuse(ErrorCode::InvalidRequest));
    };
    let error = claim_error(epoch, leader, state);
    if error.is_none() {
        if let Some(address) = read_leader_endpoint(request) {
            state.membership.learn_addresses([(leader, address)]);
        }
        role.maybe_transition(Leadership { epoch, leader: Some(leader) }, state, now)?;
    }
    Ok(begin_response(error, role.leadership(state)))
}

/// Handles an EndQuorumEpoch request from a resigning leader. A follower starts an election without waiting
/// for its fetch timeout, and the first preferred successor does so immediately.
pub fn on_end_request(
    request: &EndQuorumEpochRequest,
    role: &mut Role,
    state: &mut RaftState,
    now: Instant,
) -> Result<EndQuorumEpochResponse, RaftError> {
    let refuse = |error: ErrorCode| EndQuorumEpochResponse::default().with_error_code(error.code());
    if let Some(error) = state.recipient_error(request.cluster_id.as_ref(), BrokerId(-1)) {
        return Ok(refuse(error));
    }
    let Some((epoch, leader, successors)) = read_end_request(request) else {
        return Ok(refuse(ErrorCode::InvalidRequest));
    };
    let error = claim_error(epoch, leader, state);
    if error.is_none() {
        role.maybe_transition(Leadership { epoch, leader: Some(leader) }, state, now)?;
        if let Role::Follower(Follower { fetch_deadline, .. }) = role
            && state.membership.is_voter()
        {
            let position = successors.iter().position(|n| *n == state.me);
            let wait = state.timing.succession_backoff(position, successors.len());
            *fetch_deadline = (*fetch_deadline).min(now + wait);
        }
    }
    Ok(end_response(error, role.leadership(state)))
}

/// Returns the error for an invalid claim to lead `epoch`. A second leader in one epoch means a bogus request
/// or a broken quorum, so the request is rejected and this node keeps its state.
fn claim_error(epoch: i32, leader: NodeId, state: &RaftState) -> Option<ErrorCode> {
    if epoch < state.quorum.epoch {
        Some(ErrorCode::FencedLeaderEpoch)
    } else if leader == state.me
        || (epoch == state.quorum.epoch && state.quorum.leader.is_some_and(|l| l != leader))
    {
        Some(ErrorCode::InvalidRequest)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::super::fetch_messages::FetchOutcome;
    use super::super::messages::{begin_request, end_request, vote_request, with_voter_directory};
    use super::super::testing::{Harness, THREE, TWO, batch, calls};
    use super::*;
    use crate::ids::Uuid;
    use crate::rpc::Outgoing;
    use crate::wire::Response;

    #[test]
    fn one_vote_per_epoch_and_the_same_again_for_the_same_candidate() {
        let mut harness = Harness::new(1);
        assert!(harness.vote(TWO, 5, 0, 0));
        assert!(harness.vote(TWO, 5, 0, 0), "a repeated request gets the same response");
        assert!(!harness.vote(THREE, 5, 0, 0));
        assert!(harness.vote(THREE, 6, 0, 0), "a new epoch is a new vote");
    }

    #[test]
    fn a_vote_is_sent_only_when_durable_and_survives_a_restart() {
        let mut harness = Harness::new(1);
        let candidacy = Candidacy { candidate: TWO, epoch: 5, last_epoch: 0, end_offset: 0, pre_vote: false };
        assert!(harness.send(vote_request("c", NodeId(1), &candidacy)).is_empty());
        let released = harness.sync();
        let names: Vec<_> = released
            .iter()
            .map(|o| match o {
                Outgoing::Event(Observation::QuorumStatePersisted { .. }) => "persisted",
                Outgoing::Event(Observation::VoteGranted { .. }) => "granted",
                Outgoing::Reply { .. } => "reply",
                _ => "other",
            })
            .filter(|name| *name != "other")
            .collect();
        assert_eq!(names, ["persisted", "granted", "reply"]);
        harness.restart();
        harness.sync();
        assert!(!harness.vote(THREE, 5, 0, 0));
        assert!(harness.vote(TWO, 5, 0, 0));
    }

    #[test]
    fn state_read_at_boot_is_not_trusted_until_it_is_durable() {
        let mut harness = Harness::unsynced(1);
        assert_eq!(harness.raft.next_deadline(), None);
        let candidacy = Candidacy { candidate: TWO, epoch: 5, last_epoch: 0, end_offset: 0, pre_vote: false };
        assert!(harness.send(vote_request("c", NodeId(1), &candidacy)).is_empty());
    }

    #[test]
    fn a_less_up_to_date_log_gets_no_vote() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        assert_eq!(harness.raft.log_end_offset(), 1);
        assert!(!harness.vote(TWO, epoch + 1, epoch - 1, 9), "an older last epoch, however long");
        assert!(!harness.vote(TWO, epoch + 2, epoch, 0), "a shorter log of the same epoch");
        assert!(harness.vote(TWO, epoch + 3, epoch, 1));
    }

    #[test]
    fn a_node_that_knows_a_leader_does_not_vote_in_its_epoch() {
        let mut harness = Harness::new(1);
        assert!(harness.send_and_sync(begin_request("c", NodeId(1), TWO, 5)).is_some());
        assert_eq!(harness.raft.leader(), Some(TWO));
        assert!(!harness.vote(THREE, 5, 4, 99));
        assert!(harness.vote(THREE, 6, 4, 99));
        assert_eq!((harness.raft.leader(), harness.raft.epoch()), (None, 6));
    }

    fn begin_error(harness: &mut Harness, request: BeginQuorumEpochRequest) -> (i16, i16) {
        match harness.send_and_sync(request) {
            Some(Response::BeginQuorumEpoch(r)) => {
                (r.error_code, r.topics.first().map_or(0, |t| t.partitions[0].error_code))
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn leadership_claims_are_validated() {
        let mut harness = Harness::new(1);
        let me = NodeId(1);
        assert_eq!(begin_error(&mut harness, begin_request("c", me, TWO, 5)), (0, 0));
        for (request, expected) in [
            (begin_request("c", me, TWO, 5), (0, 0)),
            (begin_request("c", me, THREE, 5), (0, ErrorCode::InvalidRequest.code())),
            (begin_request("c", me, me, 6), (0, ErrorCode::InvalidRequest.code())),
            (begin_request("c", me, THREE, 4), (0, ErrorCode::FencedLeaderEpoch.code())),
            (begin_request("other", me, TWO, 6), (ErrorCode::InconsistentClusterId.code(), 0)),
            (begin_request("c", THREE, TWO, 6), (ErrorCode::InvalidVoterKey.code(), 0)),
            (BeginQuorumEpochRequest::default(), (ErrorCode::InvalidRequest.code(), 0)),
        ] {
            assert_eq!(begin_error(&mut harness, request.clone()), expected, "{request:?}");
        }
        assert_eq!((harness.raft.leader(), harness.raft.epoch()), (Some(TWO), 5));
    }

    #[test]
    fn a_vote_request_for_another_directory_id_is_rejected() {
        let mut harness = Harness::new(1);
        let candidacy = Candidacy { candidate: TWO, epoch: 5, last_epoch: 0, end_offset: 0, pre_vote: false };
        let request = vote_request("c", NodeId(1), &candidacy);
        let of_disk = |id| with_voter_directory(request.clone(), id);
        let error = |harness: &mut Harness, request| match harness.send_and_sync(request) {
            Some(Response::Vote(r)) => r.topics[0].partitions[0].error_code,
            other => panic!("{other:?}"),
        };
        assert_eq!(error(&mut harness, of_disk(Uuid::from_u128(4))), ErrorCode::InvalidVoterKey.code());
        let directory_id = harness.raft.state.directory_id;
        assert_eq!(error(&mut harness, of_disk(directory_id)), 0);
    }

    #[test]
    fn a_node_that_does_not_know_the_candidate_yet_votes_for_it() {
        let mut harness = Harness::new(1);
        assert!(harness.vote(NodeId(9), 5, 0, 0));
        harness.send_and_sync(begin_request("c", NodeId(1), NodeId(9), 5));
        assert_eq!(harness.raft.leader(), Some(NodeId(9)));
    }

    #[test]
    fn the_first_successor_stands_for_election_at_once() {
        let mut harness = Harness::new(1);
        harness.send_and_sync(begin_request("c", NodeId(1), TWO, 5));
        harness.send_and_sync(end_request("c", TWO, 5, &[NodeId(1), THREE]));
        let began = harness.now;
        assert_eq!(calls(&harness.tick()).len(), 2);
        assert_eq!(harness.now, began);
    }

    #[test]
    fn a_pre_vote_is_granted_to_an_up_to_date_log_unless_the_leader_is_alive() {
        let mut harness = Harness::new(1);
        assert!(harness.pre_vote(TWO, 0, 0, 0));
        let list = harness.send(begin_request("c", NodeId(1), TWO, 5));
        assert!(calls(&list).is_empty());
        let fetch = calls(&harness.sync()).pop().unwrap();
        assert!(harness.pre_vote(THREE, 5, 5, 0), "a leader that was only announced");
        harness.fetched(&fetch, 5, FetchOutcome::Records(batch(0, 5)), Some(0));
        let before = (harness.raft.epoch(), harness.raft.leader(), harness.disk.pending_syncs());
        assert!(!harness.pre_vote(THREE, 5, 5, 1), "the leader responded to a fetch");
        assert_eq!((harness.raft.epoch(), harness.raft.leader()), (before.0, before.1));
        assert!(!harness.vote(THREE, 6, 4, 9), "a shorter log");
        assert!(harness.pre_vote(THREE, 6, 5, 1), "a higher epoch has no leader yet");
        let mut leader = Harness::new(1);
        let epoch = leader.elect();
        assert!(!leader.pre_vote(TWO, epoch, epoch, 9) && leader.raft.is_leader());
    }
}
