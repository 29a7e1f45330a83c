//! Asking whether one would be elected, before anybody's epoch is raised (KIP-996).
//!
//! A voter that is cut off from a healthy leader hears "no" here and disturbs nobody when it returns. The role lives in
//! memory only: nothing is recorded, neither by who asks nor by who consents.

use super::election::Election;
use crate::time::{Instant, earliest};

/// A voter that asks in advance; it keeps its epoch, its vote and the leader that it knows of.
#[derive(Debug, Clone)]
pub struct Prospective {
    /// Who consents.
    pub election: Election,
    /// How many elections were lost in a row before.
    pub retries: u32,
    /// When too few have consented in time.
    pub election_deadline: Instant,
}

impl Prospective {
    /// When it wants to be called next.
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
        matches!(&call.request, Request::Vote(r) if read_vote_request(r).is_some_and(|asked| asked.pre_vote))
    }

    /// A follower of 2 in epoch 5 whose leader fell silent, and what it asks.
    fn abandoned(defects: impl IntoIterator<Item = Defect>) -> (Harness, Vec<Call>) {
        let mut harness = Harness::with_defects(1, defects);
        harness.answer(begin_request("c", NodeId(1), TWO, 5));
        let mut asked = calls(&harness.tick());
        asked.extend(calls(&harness.sync()));
        (harness, asked)
    }

    #[test]
    fn nothing_is_recorded_by_asking_and_a_majority_makes_a_candidate() {
        let (mut harness, asked) = abandoned([]);
        assert!(asked.iter().all(is_pre_vote) && asked.len() == 2);
        assert!(harness.disk.pending_syncs().is_empty(), "the role lives in memory only");
        assert_eq!((harness.raft.epoch(), harness.raft.leader()), (5, Some(TWO)));
        let list = harness.voted(&asked[1], 5, true);
        assert!(calls(&list).is_empty(), "the own vote is not durable yet");
        let asked = calls(&harness.sync());
        assert!(asked.len() == 2 && !asked.iter().any(is_pre_vote));
        assert_eq!((harness.raft.epoch(), harness.raft.leader()), (6, None));
    }

    #[test]
    fn a_voter_that_is_refused_follows_on_and_asks_again_a_whole_time_out_later() {
        let (mut harness, asked) = abandoned([]);
        harness.voted(&asked[0], 5, false);
        let list = harness.voted(&asked[1], 5, false);
        let role = |o: &Outgoing| match o {
            Outgoing::Fact(Observation::QuorumRoleChanged { role, .. }) => Some(*role),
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
    fn kip_853_a_refusal_says_where_a_leader_is_that_no_configuration_names() {
        let (newcomer, address) = (NodeId(9), Address::new("nine", 9093));
        let mut peer = Harness::new(2);
        peer.answer(with_leader_endpoint(begin_request("c", TWO, newcomer, 6), Some(&address)));
        let (mut harness, asked) = abandoned([]);
        let refusal = peer.answer(asked[0].request.clone()).unwrap();
        harness.result(&asked[0], Ok(refusal));
        assert_eq!(
            (harness.raft.leader(), harness.raft.address_of(newcomer)),
            (Some(newcomer), Some(&address))
        );
    }

    #[test]
    fn a_voter_that_nobody_answers_is_not_stuck() {
        let mut harness = Harness::new(1);
        let mut asked = 0;
        for _ in 0..20 {
            asked += calls(&harness.tick()).len();
        }
        assert!(asked >= 6, "it asks again and again: {asked}");
        assert_eq!(harness.raft.epoch(), 0);
    }

    #[test]
    fn a_prospective_voter_still_votes_and_consents() {
        let mut harness = Harness::new(1);
        harness.tick();
        assert!(harness.pre_vote(TWO, 0, 0, 0) && harness.pre_vote(THREE, 0, 0, 0), "consent binds nobody");
        assert!(harness.vote(TWO, 1, 0, 0));
    }

    #[test]
    fn k06_raises_the_epoch_without_asking() {
        let (harness, asked) = abandoned([Defect::NoPreVote]);
        assert!(!asked.iter().any(is_pre_vote));
        assert_eq!((harness.raft.epoch(), harness.raft.leader()), (6, None));
    }
}
