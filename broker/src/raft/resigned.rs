//! Giving up leadership: on shutdown, or because no majority can be heard (KIP-595, KAFKA-15489).

use super::RaftError;
use super::machine::Raft;
use super::messages::{end_request, read_end_response};
use super::peer_calls::PeerCalls;
use super::roles::Role;
use crate::ids::NodeId;
use crate::io::Disk;
use crate::rpc::{CallResult, Outbox};
use crate::time::{Duration, Instant};
use crate::wire::Response;

/// How long a node that shuts down waits for somebody else to lead (`KafkaRaftManager.shutdown`).
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// A leader that gave up within its epoch. It may not vote in it, nor lead it again: its page cache may have lost what it
/// wrote, and an (offset, epoch) pair must never be issued twice.
#[derive(Debug, Clone)]
pub struct Resigned {
    /// When it leaves the epoch.
    pub election_deadline: Instant,
    /// Who is to be told, with EndQuorumEpoch.
    pub calls: PeerCalls,
    /// The voters, who should follow first comes first; empty after a restart.
    pub successors: Vec<NodeId>,
}

impl Raft {
    /// Gives up leading, in an orderly way: tells the voters, who should follow first comes first. Nothing happens if the
    /// node does not lead.
    pub fn resign(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        if !self.halted {
            self.give_up_leading(now);
            self.settle(Ok(()), now, disk, out);
        }
    }

    /// Begins an orderly end: a leader resigns, nobody stands for election any more, and the log is flushed, also that of an
    /// observer, which flushes at no other time (`KafkaRaftClient.close`). See [`Raft::is_shut_down`].
    pub fn shut_down(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        if self.shutdown_deadline.is_none() {
            self.shutdown_deadline = Some(now + SHUTDOWN_TIMEOUT);
            self.resign(now, disk, out);
        }
    }

    /// May a node that shuts down end now? Its log must be on the disk. A voter stays until somebody else leads, so that its
    /// vote helps with the election. Nobody waits for ever.
    pub fn is_shut_down(&self, now: Instant) -> bool {
        let Some(deadline) = self.shutdown_deadline else { return false };
        let others_vote = self.membership.voters().iter().any(|voter| *voter != self.me);
        let has_other_leader = self.leader().is_some_and(|leader| leader != self.me);
        let is_needed = self.membership.is_voter() && others_vote && !has_other_leader;
        deadline <= now || self.halted || !is_needed && self.log.flushed() == self.log.end()
    }

    /// The leader gives up within its epoch.
    pub(super) fn give_up_leading(&mut self, now: Instant) {
        if let Role::Leader(leader) = &self.role {
            let successors = leader.successors();
            self.become_resigned(successors, now);
        }
    }

    /// The wait of a node that resigned is over. It leaves the epoch that it led, since it can neither vote nor follow in it;
    /// the election deadline that has passed makes it ask for the next one.
    pub(super) fn leave_led_epoch(&mut self, now: Instant) {
        match self.quorum.epoch.checked_add(1) {
            Some(epoch) => self.become_unattached(epoch, now),
            // A peer claimed the last epoch there is: nobody can be elected any more, and nobody must panic over it.
            None => self.wait_for_leader(None, now),
        }
    }

    /// Tells the voters that this node has resigned.
    pub(super) fn drive_resigned(&mut self, now: Instant) {
        let Role::Resigned(resigned) = &self.role else { return };
        let successors = resigned.successors.clone();
        for voter in resigned.calls.due(now) {
            let id = self.call(voter, end_request(&self.cluster_id, self.me, self.quorum.epoch, &successors));
            if let Role::Resigned(resigned) = &mut self.role {
                resigned.calls.sent(voter, id);
            }
        }
    }

    /// Takes the answer to EndQuorumEpoch.
    pub(super) fn on_end_result(
        &mut self,
        from: NodeId,
        result: CallResult,
        now: Instant,
    ) -> Result<(), RaftError> {
        let head = match &result {
            Ok(Response::EndQuorumEpoch(response)) => read_end_response(response),
            _ => None,
        };
        if self.learn_from(head, now)? {
            return Ok(());
        }
        let retry_at = now + self.timing.fetch_timeout / 2;
        let Role::Resigned(resigned) = &mut self.role else { return Ok(()) };
        match head {
            Some(_) => resigned.calls.done(from),
            None => resigned.calls.again(from, retry_at),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::RaftEvent;
    use super::super::fetch_messages::FetchAnswer;
    use super::super::messages::{begin_request, read_end_request};
    use super::super::testing::{Harness, THREE, TWO, batch, calls};
    use super::*;
    use crate::wire::Request;

    fn shut_down(harness: &mut Harness) -> Outbox {
        let (now, mut out) = (harness.now, Outbox::default());
        harness.raft.shut_down(now, &mut harness.disk, &mut out);
        harness.events.extend(harness.raft.take_events());
        out
    }

    #[test]
    fn a_leader_that_shuts_down_names_its_successors_and_waits_for_one() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        harness.fetch(3, epoch, 1, epoch);
        let told = calls(&shut_down(&mut harness).list);
        assert!(harness.events.contains(&RaftEvent::Resigned { epoch }));
        let Request::EndQuorumEpoch(request) = &told[0].request else { panic!("{told:?}") };
        assert_eq!(read_end_request(request), Some((epoch, NodeId(1), vec![THREE, TWO])));
        assert!(!harness.raft.is_shut_down(harness.now));
        harness.answer(begin_request("c", NodeId(1), THREE, epoch + 1));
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
    fn whoever_follows_or_observes_ends_at_once() {
        let mut harness = Harness::new(1);
        assert!(!harness.raft.is_shut_down(harness.now), "nobody asked for it");
        harness.answer(begin_request("c", NodeId(1), TWO, 5));
        shut_down(&mut harness);
        assert!(harness.raft.is_shut_down(harness.now));
        let mut observer = Harness::new(4);
        shut_down(&mut observer);
        assert!(observer.raft.is_shut_down(observer.now));
    }

    #[test]
    fn an_observer_that_shuts_down_waits_until_its_log_is_on_the_disk() {
        let mut harness = Harness::unsynced(4);
        let asked = calls(&harness.sync()).pop().unwrap();
        harness.fetched(&asked, 5, FetchAnswer::Records(Default::default()), None);
        let fetch = calls(&harness.sync()).pop().unwrap();
        harness.fetched(&fetch, 5, FetchAnswer::Records(batch(0, 5)), Some(1));
        harness.sync();
        assert!(harness.raft.log.flushed() < harness.raft.log.end(), "nobody counts on what an observer has");
        shut_down(&mut harness);
        assert!(!harness.raft.is_shut_down(harness.now));
        harness.sync();
        assert!(harness.raft.is_shut_down(harness.now));
    }

    #[test]
    fn a_resigned_leader_consents_to_others_but_does_not_vote_in_its_epoch() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        shut_down(&mut harness);
        assert!(!harness.vote(TWO, epoch, 0, 9));
        assert!(harness.pre_vote(TWO, epoch, epoch, 1));
        assert!(!harness.pre_vote(TWO, epoch, epoch, 0), "but not to a shorter log");
    }
}
