//! One round of Vote requests to all voters, for a pre-vote or a real vote.

use super::messages::{Candidacy, vote_request, with_voter_directory};
use super::peer_calls::PeerCalls;
use super::response::RaftResponse;
use super::state::RaftState;
use super::voters::majority;
use crate::collections::{VecMap, VecSet};
use crate::ids::{NodeId, Uuid};
use crate::time::Instant;
use crate::wire::NO_ERROR;

/// The votes of one round, for a candidate (KIP-595) or for a prospective one (KIP-996).
#[derive(Debug, Clone)]
pub struct Election {
    votes: VecMap<NodeId, bool>,
    voters: usize,
    calls: PeerCalls,
}

impl Election {
    /// Starts a round of voting in which `me` has only its own vote, or no vote if it is no longer a voter
    /// (KIP-853).
    pub fn new(me: NodeId, voters: &VecSet<NodeId>, now: Instant) -> Self {
        Election {
            votes: voters.iter().filter(|n| **n == me).map(|n| (*n, true)).collect(),
            voters: voters.len(),
            calls: PeerCalls::to_all(voters.iter().copied().filter(|n| *n != me), now),
        }
    }

    /// Returns the voters that granted their vote.
    pub fn granting(&self) -> Vec<NodeId> {
        self.votes.iter().filter(|(_, granted)| **granted).map(|(voter, _)| *voter).collect()
    }

    /// Returns whether a majority granted the vote.
    pub fn is_won(&self) -> bool {
        self.granting().len() >= majority(self.voters)
    }

    /// Returns whether so many voters rejected the vote that a majority is impossible.
    pub fn is_lost(&self) -> bool {
        let rejected = self.votes.values().filter(|granted| !**granted).count();
        self.voters.saturating_sub(rejected) < majority(self.voters)
    }

    /// Sends a Vote request to every voter for which one is due.
    pub fn request_votes(&mut self, pre_vote: bool, state: &mut RaftState, now: Instant) {
        let candidacy = Candidacy {
            candidate: state.me,
            epoch: state.quorum.epoch,
            last_epoch: state.log.last_epoch(),
            end_offset: state.log.end(),
            pre_vote,
        };
        for voter in self.calls.due(now) {
            let set = state.membership.sets().latest();
            let directory_id = set.get(&voter).map_or(Uuid::nil(), |voter| voter.directory_id);
            let request = vote_request(&state.cluster_id, voter, &candidacy);
            self.calls.sent(voter, state.call(voter, with_voter_directory(request, directory_id)));
        }
    }

    /// Counts a Vote response from the current epoch. If there was no usable response, or the request failed
    /// as a whole, it is retried after a backoff.
    pub fn on_response(
        &mut self,
        voter: NodeId,
        response: Option<RaftResponse>,
        state: &RaftState,
        now: Instant,
    ) {
        match response {
            Some(RaftResponse::Vote(head, granted))
                if head.leadership.is_some_and(|reported| reported.epoch == state.quorum.epoch)
                    && (granted || head.error == NO_ERROR) =>
            {
                self.record(voter, granted);
            }
            _ => self.calls.retry_at(voter, now + state.timing.retry_backoff),
        }
    }

    fn record(&mut self, voter: NodeId, granted: bool) {
        self.votes.insert(voter, granted);
        self.calls.done(voter);
    }

    /// Returns whether call `id` to `voter` is an in-flight request of this round.
    pub fn is_waiting_for(&self, id: u64, voter: NodeId) -> bool {
        self.calls.is_waiting_for(id, voter)
    }

    /// Returns when the next Vote request is due.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.calls.next_deadline()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_elects_and_a_majority_rejects() {
        let voters: VecSet<_> = [1, 2, 3, 4, 5].map(NodeId).into_iter().collect();
        let mut election = Election::new(NodeId(1), &voters, Instant(0));
        election.record(NodeId(2), true);
        assert!(!election.is_won() && !election.is_lost());
        election.record(NodeId(3), false);
        election.record(NodeId(4), false);
        assert!(!election.is_won() && !election.is_lost());
        let mut lost = election.clone();
        lost.record(NodeId(5), false);
        assert!(lost.is_lost());
        election.record(NodeId(5), true);
        assert!(election.is_won());
        assert_eq!(election.granting(), [1, 2, 5].map(NodeId));
    }

    #[test]
    fn a_lone_voter_wins_at_once() {
        assert!(Election::new(NodeId(1), &VecSet::from([NodeId(1)]), Instant(0)).is_won());
    }
}
