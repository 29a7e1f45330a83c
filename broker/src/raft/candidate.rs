//! The Candidate state: requesting votes (KIP-595, Raft §5.2).

use super::election::Election;
use super::timing::Timing;
use crate::time::{Instant, earliest};

/// The state of a node that is requesting votes in the current epoch.
#[derive(Debug, Clone)]
pub struct Candidate {
    /// The votes received so far.
    pub election: Election,
    /// The number of consecutive elections lost before this one.
    pub retries: u32,
    /// The time at which the election times out.
    pub election_deadline: Instant,
    /// The end of the backoff after a lost election. `None` until the election is lost.
    pub backing_off_until: Option<Instant>,
}

impl Candidate {
    /// Starts the election backoff, after too many rejections or the election timeout.
    ///
    /// Differs from Kafka: in Kafka 4.4 a candidate that has lost waits out its election timeout, and then starts a
    /// pre-vote without a backoff. After a split vote that is 0.1 to 0.2 s sooner.
    pub fn start_backoff(&mut self, timing: &mut Timing, now: Instant) {
        self.backing_off_until.get_or_insert_with(|| now + timing.election_backoff(self.retries + 1));
    }

    /// Returns the time of the candidate's next timer.
    pub fn next_deadline(&self) -> Option<Instant> {
        match self.backing_off_until {
            Some(at) => Some(at),
            None => earliest(Some(self.election_deadline), self.election.next_deadline()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::messages::vote_response;
    use super::super::testing::{Harness, THREE, TWO, calls};
    use super::super::{Leadership, RaftEvent};
    use crate::ids::NodeId;

    /// Returns node 1 as a candidate in its first epoch, after a pre-vote from node 2, and the Vote requests
    /// it sent.
    fn candidate() -> (Harness, Vec<crate::rpc::Call>) {
        let mut harness = Harness::new(1);
        let requests = calls(&harness.tick());
        harness.voted(&requests[0], 0, true);
        let requests = calls(&harness.sync());
        (harness, requests)
    }

    #[test]
    fn a_losing_candidate_backs_off_and_sends_pre_votes_in_the_same_epoch() {
        let (mut harness, requests) = candidate();
        assert_eq!((harness.raft.epoch(), requests.len()), (1, 2));
        harness.voted(&requests[0], 1, false);
        harness.voted(&requests[1], 1, false);
        let again = calls(&harness.tick());
        assert_eq!(again.iter().map(|c| c.to).collect::<Vec<_>>(), [TWO, THREE]);
        assert_eq!(harness.raft.epoch(), 1, "a pre-vote does not bump the epoch");
        harness.voted(&again[1], 1, true);
        harness.sync();
        assert_eq!(harness.raft.epoch(), 2);
    }

    #[test]
    fn a_response_from_another_epoch_does_not_count_as_a_vote() {
        let (mut harness, requests) = candidate();
        let at = Leadership { epoch: 0, leader: None };
        harness.result(&requests[0], Ok(vote_response(None, at, true).into()));
        assert!(!harness.raft.is_leader());
        harness.voted(&requests[1], 1, true);
        harness.sync();
        assert!(harness.raft.is_leader());
        let led = RaftEvent::LeaderChanged { leader: Some(NodeId(1)), epoch: 1 };
        assert!(harness.events.contains(&led));
    }
}
