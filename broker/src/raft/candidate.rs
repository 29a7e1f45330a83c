//! Asking for votes (KIP-595, Raft §5.2).

use super::election::Election;
use super::timing::Timing;
use crate::time::{Instant, earliest};

/// A node that asks for votes in the current epoch.
#[derive(Debug, Clone)]
pub struct Candidate {
    /// Who voted how.
    pub election: Election,
    /// How many elections were lost in a row before this one.
    pub retries: u32,
    /// When the election counts as lost.
    pub election_deadline: Instant,
    /// Set once the election is lost: when the node goes on.
    pub backing_off_until: Option<Instant>,
}

impl Candidate {
    /// Too many said no, or time is over: it rests before it asks again.
    pub fn give_up(&mut self, timing: &mut Timing, now: Instant) {
        self.backing_off_until.get_or_insert_with(|| now + timing.election_backoff(self.retries + 1));
    }

    /// When it wants to be called next.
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

    /// Node 1, candidate in its first epoch by the consent of 2, and what it asks.
    fn candidate() -> (Harness, Vec<crate::rpc::Call>) {
        let mut harness = Harness::new(1);
        let asked = calls(&harness.tick());
        harness.voted(&asked[0], 0, true);
        let asked = calls(&harness.sync());
        (harness, asked)
    }

    #[test]
    fn a_candidate_that_loses_rests_and_asks_in_its_own_epoch() {
        let (mut harness, asked) = candidate();
        assert_eq!((harness.raft.epoch(), asked.len()), (1, 2));
        harness.voted(&asked[0], 1, false);
        harness.voted(&asked[1], 1, false);
        let again = calls(&harness.tick());
        assert_eq!(again.iter().map(|c| c.to).collect::<Vec<_>>(), [TWO, THREE]);
        assert_eq!(harness.raft.epoch(), 1, "nobody's epoch grows by asking");
        harness.voted(&again[1], 1, true);
        harness.sync();
        assert_eq!(harness.raft.epoch(), 2);
    }

    #[test]
    fn an_answer_of_another_epoch_is_no_vote() {
        let (mut harness, asked) = candidate();
        let at = Leadership { epoch: 0, leader: None };
        harness.result(&asked[0], Ok(vote_response(None, at, true).into()));
        assert!(!harness.raft.is_leader());
        harness.voted(&asked[1], 1, true);
        harness.sync();
        assert!(harness.raft.is_leader());
        let led = RaftEvent::LeaderChanged { leader: Some(NodeId(1)), epoch: 1 };
        assert!(harness.events.contains(&led));
    }
}
