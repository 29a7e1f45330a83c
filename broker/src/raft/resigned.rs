//! The Resigned state of a leader that is shutting down, is no longer a voter, or lost contact with a
//! majority (KIP-595, KAFKA-15489).

use super::messages::end_request;
use super::peer_calls::PeerCalls;
use super::state::RaftState;
use crate::ids::NodeId;
use crate::time::Instant;

/// The state of a leader that resigned within its epoch. It may neither vote in that epoch nor lead it again:
/// it may have lost unflushed records, and an (offset, epoch) pair must never be assigned twice.
#[derive(Debug, Clone)]
pub struct Resigned {
    /// The time at which the node moves on to the next epoch.
    pub election_deadline: Instant,
    /// The EndQuorumEpoch requests to the other voters.
    pub calls: PeerCalls,
    /// The preferred successors, most preferred first. Empty after a restart.
    pub successors: Vec<NodeId>,
}

impl Resigned {
    /// Sends the EndQuorumEpoch requests that are due.
    pub fn drive(&mut self, state: &mut RaftState, now: Instant) {
        for voter in self.calls.due(now) {
            let request = end_request(&state.cluster_id, state.me, state.quorum.epoch, &self.successors);
            self.calls.sent(voter, state.call(voter, request));
        }
    }

    /// Handles the completion of an EndQuorumEpoch call. It is retried if the voter did not respond.
    pub fn on_response(&mut self, voter: NodeId, has_responded: bool, state: &RaftState, now: Instant) {
        if has_responded {
            self.calls.done(voter);
        } else {
            self.calls.retry_at(voter, now + state.timing.fetch_timeout / 2);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::RaftEvent;
    use super::super::fetch_messages::FetchOutcome;
    use super::super::machine::SHUTDOWN_TIMEOUT;
    use super::super::messages::{begin_request, read_end_request};
    use super::super::testing::{Harness, THREE, TWO, batch, calls};
    use super::*;
    use crate::rpc::Outbox;
    use crate::wire::Request;

    fn shut_down(harness: &mut Harness) -> Outbox {
        let now = harness.now;
        let mut out = Outbox::default();
        harness.raft.shut_down(now, &mut harness.disk, &mut out);
        harness.events.extend(harness.raft.take_events());
        out
    }

    #[test]
    fn a_leader_that_shuts_down_names_its_successors_and_waits_for_one() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        harness.fetch(3, epoch, 1, epoch);
        let requests = calls(&shut_down(&mut harness).list);
        assert!(harness.events.contains(&RaftEvent::Resigned { epoch }));
        let Request::EndQuorumEpoch(request) = &requests[0].request else { panic!("{requests:?}") };
        assert_eq!(read_end_request(request), Some((epoch, NodeId(1), vec![THREE, TWO])));
        assert!(!harness.raft.is_shut_down(harness.now));
        harness.send_and_sync(begin_request("c", NodeId(1), THREE, epoch + 1));
        assert!(harness.raft.is_shut_down(harness.now));
    }

    #[test]
    fn a_node_that_shuts_down_waits_five_seconds_at_most_and_never_stands_for_election() {
        let mut harness = Harness::new(1);
        harness.elect();
        let began = harness.now;
        shut_down(&mut harness);
        let mut epochs = Vec::new();
        while !harness.raft.is_shut_down(harness.now) {
            harness.tick();
            harness.sync();
            epochs.push(harness.raft.epoch());
        }
        assert_eq!(harness.now.saturating_since(began), SHUTDOWN_TIMEOUT);
        assert_eq!(epochs.into_iter().max(), Some(2), "it leaves the epoch that it led, and goes no further");
    }

    #[test]
    fn a_follower_or_observer_shuts_down_immediately() {
        let mut harness = Harness::new(1);
        assert!(!harness.raft.is_shut_down(harness.now), "no shutdown was requested");
        harness.send_and_sync(begin_request("c", NodeId(1), TWO, 5));
        shut_down(&mut harness);
        assert!(harness.raft.is_shut_down(harness.now));
        let mut observer = Harness::new(4);
        shut_down(&mut observer);
        assert!(observer.raft.is_shut_down(observer.now));
    }

    #[test]
    fn an_observer_that_shuts_down_waits_until_its_log_is_on_the_disk() {
        let mut harness = Harness::unsynced(4);
        let request = calls(&harness.sync()).pop().unwrap();
        harness.fetched(&request, 5, FetchOutcome::Records(Default::default()), None);
        let fetch = calls(&harness.sync()).pop().unwrap();
        harness.fetched(&fetch, 5, FetchOutcome::Records(batch(0, 5)), Some(1));
        harness.sync();
        assert!(
            harness.raft.state.log.flushed() < harness.raft.state.log.end(),
            "an observer does not need to flush"
        );
        shut_down(&mut harness);
        assert!(!harness.raft.is_shut_down(harness.now));
        harness.sync();
        assert!(harness.raft.is_shut_down(harness.now));
    }

    #[test]
    fn a_resigned_leader_grants_pre_votes_but_does_not_vote_in_its_epoch() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        shut_down(&mut harness);
        assert!(!harness.vote(TWO, epoch, 0, 9));
        assert!(harness.pre_vote(TWO, epoch, epoch, 1));
        assert!(!harness.pre_vote(TWO, epoch, epoch, 0), "but not to a shorter log");
    }
}
