//! The Prospective state: a pre-vote round, held before any epoch is bumped (KIP-996).
//!
//! A voter that is partitioned from a healthy leader loses its pre-votes, so it does not disrupt the quorum
//! when it returns. Neither the sender nor the voters persist anything for a pre-vote.

use super::election::Election;
use crate::time::{Instant, earliest};

/// The state of a voter that is running a pre-vote. It keeps its epoch, its vote and its known leader.
#[derive(Debug, Clone)]
pub struct Prospective {
    /// The pre-votes received so far.
    pub election: Election,
    /// The number of consecutive elections lost before this one.
    pub retries: u32,
    /// The time at which the pre-vote round times out.
    pub election_deadline: Instant,
}

impl Prospective {
    /// Returns the time of this state's next timer.
    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(Some(self.election_deadline), self.election.next_deadline())
    }
}

#[cfg(test)]
mod tests {
    use super::super::messages::{begin_request, read_vote_request, with_leader_endpoint};
    use super::super::testing::{Harness, THREE, TWO, calls};
    use crate::defects::Defect;
    use crate::ids::NodeId;
    use crate::io::Address;
    use crate::rpc::{Call, Outgoing};
    use crate::trace::{Observation, QuorumRole};
    use crate::wire::Request;

    fn is_pre_vote(call: &Call) -> bool {
        matches!(&call.request, Request::Vote(r) if read_vote_request(r).is_some_and(|candidacy| candidacy.pre_vote))
    }

    /// Returns a follower of node 2 in epoch 5 whose fetch timeout expired, and the requests it sent.
    fn timed_out_follower(defects: impl IntoIterator<Item = Defect>) -> (Harness, Vec<Call>) {
        let mut harness = Harness::with_defects(1, defects);
        harness.send_and_sync(begin_request("c", NodeId(1), TWO, 5));
        let mut requests = calls(&harness.tick());
        requests.extend(calls(&harness.sync()));
        (harness, requests)
    }

    #[test]
    fn a_pre_vote_persists_nothing_and_a_majority_makes_a_candidate() {
        let (mut harness, requests) = timed_out_follower([]);
        assert!(requests.iter().all(is_pre_vote) && requests.len() == 2);
        assert!(harness.disk.pending_syncs().is_empty(), "the role lives in memory only");
        assert_eq!((harness.raft.epoch(), harness.raft.leader()), (5, Some(TWO)));
        let list = harness.voted(&requests[1], 5, true);
        assert!(calls(&list).is_empty(), "the own vote is not durable yet");
        let requests = calls(&harness.sync());
        assert!(requests.len() == 2 && !requests.iter().any(is_pre_vote));
        assert_eq!((harness.raft.epoch(), harness.raft.leader()), (6, None));
    }

    #[test]
    fn a_voter_that_loses_a_pre_vote_follows_again_and_retries_after_a_full_timeout() {
        let (mut harness, requests) = timed_out_follower([]);
        harness.voted(&requests[0], 5, false);
        let list = harness.voted(&requests[1], 5, false);
        let role = |o: &Outgoing| match o {
            Outgoing::Event(Observation::QuorumRoleChanged { role, .. }) => Some(*role),
            _ => None,
        };
        assert_eq!(list.iter().filter_map(role).collect::<Vec<_>>(), [QuorumRole::Follower]);
        let refused_at = harness.now;
        let mut roles = Vec::new();
        while roles.is_empty() {
            roles.extend(harness.tick().iter().filter_map(role));
        }
        assert_eq!(roles, [QuorumRole::Prospective]);
        assert_eq!(harness.now.saturating_since(refused_at).as_millis(), 2_000);
        assert_eq!(harness.raft.epoch(), 5);
    }

    #[test]
    fn kip_853_a_rejection_carries_the_endpoint_of_an_unconfigured_leader() {
        let newcomer = NodeId(9);
        let address = Address::new("nine", 9093);
        let mut peer = Harness::new(2);
        peer.send_and_sync(with_leader_endpoint(begin_request("c", TWO, newcomer, 6), Some(&address)));
        let (mut harness, requests) = timed_out_follower([]);
        let refusal = peer.send_and_sync(requests[0].request.clone()).unwrap();
        harness.result(&requests[0], Ok(refusal));
        assert_eq!(
            (harness.raft.leader(), harness.raft.address_of(newcomer)),
            (Some(newcomer), Some(&address))
        );
    }

    #[test]
    fn a_voter_without_responses_keeps_retrying() {
        let mut harness = Harness::new(1);
        let mut requests = 0;
        for _ in 0..20 {
            requests += calls(&harness.tick()).len();
        }
        assert!(requests >= 6, "it asks again and again: {requests}");
        assert_eq!(harness.raft.epoch(), 0);
    }

    #[test]
    fn a_prospective_voter_still_grants_votes_and_pre_votes() {
        let mut harness = Harness::new(1);
        harness.tick();
        assert!(
            harness.pre_vote(TWO, 0, 0, 0) && harness.pre_vote(THREE, 0, 0, 0),
            "a pre-vote is not binding"
        );
        assert!(harness.vote(TWO, 1, 0, 0));
    }

    #[test]
    fn k06_bumps_the_epoch_without_a_pre_vote() {
        let (harness, requests) = timed_out_follower([Defect::NoPreVote]);
        assert!(!requests.iter().any(is_pre_vote));
        assert_eq!((harness.raft.epoch(), harness.raft.leader()), (6, None));
    }
}
