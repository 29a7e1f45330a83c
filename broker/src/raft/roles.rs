//! The roles of a node in the quorum, and every transition between them.

use super::candidate::Candidate;
use super::election::Election;
use super::follower::{Fetcher, Follower};
use super::leader::Leader;
use super::peer_calls::PeerCalls;
use super::prospective::Prospective;
use super::quorum_state::QuorumState;
use super::resigned::Resigned;
use super::response::RaftResponse;
use super::state::RaftState;
use super::{Leadership, RaftError};
use crate::defects::Defect;
use crate::ids::{LeaderEpoch, NodeId};
use crate::io::Disk;
use crate::time::{Instant, earliest};
use crate::trace::{Observation, QuorumRole};

/// A node's Raft state in the current epoch.
#[derive(Debug, Clone)]
pub enum Role {
    /// The node knows no leader.
    Unattached {
        /// The time at which a voter starts an election. Always `None` on an observer.
        election_deadline: Option<Instant>,
        /// The fetch loop with which an observer discovers the leader.
        fetcher: Fetcher,
    },
    /// The node fetches from the leader.
    Follower(Follower),
    /// The node is running a pre-vote.
    Prospective(Prospective),
    /// The node is requesting votes.
    Candidate(Candidate),
    /// The node is the leader.
    Leader(Box<Leader>),
    /// The node was the leader of this epoch and has resigned.
    Resigned(Resigned),
}

impl Role {
    /// Returns the role as it is reported in the trace.
    fn quorum_role(&self) -> QuorumRole {
        match self {
            Role::Unattached { .. } => QuorumRole::Unattached,
            Role::Follower(_) => QuorumRole::Follower,
            Role::Prospective(_) => QuorumRole::Prospective,
            Role::Candidate(_) => QuorumRole::Candidate,
            Role::Leader(_) => QuorumRole::Leader,
            Role::Resigned(_) => QuorumRole::Resigned,
        }
    }

    /// Returns the time of the role's next timer, not counting its next fetch.
    pub fn next_deadline(&self) -> Option<Instant> {
        match self {
            Role::Unattached { election_deadline, .. } => *election_deadline,
            Role::Follower(follower) => Some(follower.fetch_deadline),
            Role::Prospective(prospective) => prospective.next_deadline(),
            Role::Candidate(candidate) => candidate.next_deadline(),
            Role::Leader(leader) => leader.next_deadline(),
            Role::Resigned(r) => earliest(Some(r.election_deadline), r.calls.next_deadline()),
        }
    }

    /// Returns the role's election deadline. Moving to another epoch does not extend it, so that nodes with a
    /// stale log cannot keep the others from starting an election (KIP-595).
    fn election_deadline(&self) -> Option<Instant> {
        match self {
            Role::Unattached { election_deadline, .. } => *election_deadline,
            Role::Follower(follower) => Some(follower.fetch_deadline),
            Role::Prospective(prospective) => Some(prospective.election_deadline),
            Role::Candidate(candidate) => Some(candidate.election_deadline),
            Role::Leader(_) => None,
            Role::Resigned(resigned) => Some(resigned.election_deadline),
        }
    }

    /// Returns the epoch and leader that this node reports to others. A resigned node reports no leader.
    pub fn leadership(&self, state: &RaftState) -> Leadership {
        let leader = if matches!(self, Role::Resigned(_)) { None } else { state.quorum.leader };
        Leadership { epoch: state.quorum.epoch, leader }
    }

    /// Returns the leader state, if this node is the leader.
    pub fn leader(&self) -> Option<&Leader> {
        if let Role::Leader(leader) = self { Some(leader) } else { None }
    }

    /// Returns the leader state mutably, if this node is the leader.
    pub fn leader_mut(&mut self) -> Option<&mut Leader> {
        if let Role::Leader(leader) = self { Some(leader) } else { None }
    }

    /// Returns the role's fetch loop, if it has one.
    pub fn fetcher(&self) -> Option<&Fetcher> {
        match self {
            Role::Unattached { fetcher, .. } | Role::Follower(Follower { fetcher, .. }) => Some(fetcher),
            _ => None,
        }
    }

    /// Returns whether call `id` to `peer` is an in-flight request of this role.
    pub fn is_waiting_for(&self, id: u64, peer: NodeId) -> bool {
        match self {
            Role::Unattached { fetcher, .. } | Role::Follower(Follower { fetcher, .. }) => {
                fetcher.is_waiting_for(id)
            }
            Role::Prospective(Prospective { election, .. }) | Role::Candidate(Candidate { election, .. }) => {
                election.is_waiting_for(id, peer)
            }
            Role::Leader(leader) => leader.is_waiting_for(id, peer),
            Role::Resigned(resigned) => resigned.calls.is_waiting_for(id, peer),
        }
    }

    /// Does the role's pending work: sends the requests that are due and makes the transitions that need no
    /// input. A single voter wins with its own vote.
    pub fn drive(
        &mut self,
        state: &mut RaftState,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        match self {
            Role::Unattached { fetcher, .. } | Role::Follower(Follower { fetcher, .. }) => {
                fetcher.drive(state, now, disk)
            }
            Role::Prospective(prospective) if prospective.election.is_won() => {
                let retries = prospective.retries;
                self.become_candidate(retries, state, now);
            }
            Role::Prospective(prospective) => prospective.election.request_votes(true, state, now),
            Role::Candidate(candidate) if candidate.election.is_won() => {
                let granting = candidate.election.granting();
                self.become_leader(granting, state, now);
            }
            Role::Candidate(candidate) if candidate.backing_off_until.is_some() => {}
            Role::Candidate(candidate) => candidate.election.request_votes(false, state, now),
            Role::Leader(leader) => {
                leader.drive(state, now, disk)?;
                if leader.is_removed(state) {
                    self.resign_leadership(state, now);
                }
            }
            Role::Resigned(resigned) => resigned.drive(state, now),
        }
        Ok(())
    }

    /// Handles the role's expired timeouts. A node that is shutting down starts no election.
    pub fn on_timer(&mut self, state: &mut RaftState, now: Instant) {
        match self {
            Role::Leader(leader) if leader.has_lost_quorum(now) => self.resign_leadership(state, now),
            Role::Resigned(resigned) if resigned.election_deadline <= now => self.leave_led_epoch(state, now),
            _ => {
                if state.shutdown_deadline.is_none() {
                    self.on_election_timer(state, now);
                }
            }
        }
    }

    /// Handles the expired timeouts that lead to an election, or to a search for the leader.
    fn on_election_timer(&mut self, state: &mut RaftState, now: Instant) {
        match self {
            Role::Unattached { election_deadline: Some(at), .. } if *at <= now => {
                self.start_election(0, state, now)
            }
            Role::Follower(follower) if follower.fetch_deadline <= now => {
                if state.membership.is_voter() {
                    self.start_election(0, state, now)
                } else {
                    // An observer stays with its leader, and asks other voters only when a fetch fails.
                    follower.fetch_deadline = now + state.timing.fetch_timeout
                }
            }
            Role::Prospective(prospective) if prospective.election_deadline <= now => {
                self.pre_vote_lost(state, now)
            }
            Role::Candidate(candidate) if candidate.backing_off_until.is_some_and(|at| at <= now) => {
                let retries = candidate.retries + 1;
                self.start_election(retries, state, now);
            }
            Role::Candidate(candidate) if candidate.election_deadline <= now => {
                candidate.start_backoff(&mut state.timing, now)
            }
            _ => {}
        }
    }

    /// Handles the completion of one of this role's calls. The epoch and leader in the response are processed
    /// first, and may end the role.
    pub fn on_response(
        &mut self,
        from: NodeId,
        response: Option<RaftResponse>,
        state: &mut RaftState,
        now: Instant,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        if let Some(reported) = response.as_ref().and_then(|response| response.head().leadership)
            && self.maybe_transition(reported, state, now)?
        {
            return Ok(());
        }
        let error = response.as_ref().map(|response| response.head().error);
        let is_unsupported = error == Some(crate::wire::ErrorCode::UnsupportedVersion.code());
        match self {
            Role::Unattached { fetcher, .. } => _ = fetcher.finish(state, now),
            Role::Follower(follower) => follower.on_response(from, response, state, now, disk)?,
            // A voter of a release without pre-vote cannot answer (`KafkaRaftClient.handleVoteResponse`).
            Role::Prospective(prospective) if is_unsupported => {
                let retries = prospective.retries;
                self.become_candidate(retries, state, now);
            }
            Role::Prospective(prospective) => {
                prospective.election.on_response(from, response, state, now);
                if prospective.election.is_lost() {
                    self.pre_vote_lost(state, now);
                }
            }
            Role::Candidate(candidate) => {
                candidate.election.on_response(from, response, state, now);
                if candidate.election.is_lost() {
                    candidate.start_backoff(&mut state.timing, now);
                }
            }
            Role::Leader(leader) => leader.on_response(from, state, now),
            Role::Resigned(resigned) => resigned.on_response(from, response.is_some(), state, now),
        }
        Ok(())
    }

    /// Enters the initial role at boot (KIP-595). A higher epoch in the log overrides the `quorum-state`
    /// file. A node recorded as the leader becomes Resigned, and one that voted for itself resumes as
    /// Candidate.
    pub fn enter_boot_role(&mut self, recorded: QuorumState, state: &mut RaftState, now: Instant) {
        let log_epoch = state.log.last_epoch();
        state.quorum = recorded;
        if log_epoch > recorded.epoch {
            self.become_unattached(log_epoch, state, now);
        } else if recorded.leader == Some(state.me) {
            if state.defects.has(Defect::LeaderResumesItsEpoch) {
                self.become_leader(vec![state.me], state, now)
            } else {
                self.become_resigned(Vec::new(), state, now)
            }
        } else if state.membership.is_voter()
            && recorded.leader.is_none()
            && recorded.voted_for == Some(state.me)
        {
            self.enter_candidacy(0, state, now);
        } else if let Some(leader) = recorded.leader.filter(|l| state.membership.voters().contains(l)) {
            self.become_follower(recorded.epoch, leader, state, now);
        } else {
            let election_deadline =
                if state.membership.is_voter() { Some(initial_election_deadline(state, now)) } else { None };
            self.wait_for_leader(election_deadline, state, now);
        }
    }

    /// Processes the epoch and leader reported by a peer (KIP-595). Returns whether the node changed its
    /// role.
    ///
    /// # Errors
    ///
    /// Fails if the peer reports a second leader for the current epoch.
    pub fn maybe_transition(
        &mut self,
        reported: Leadership,
        state: &mut RaftState,
        now: Instant,
    ) -> Result<bool, RaftError> {
        // Ignore a report that names this node as the leader (possible after it lost its disk). The leader
        // need not be a known voter: the record that adds it may not have arrived yet (KIP-853).
        let leader = reported.leader.filter(|l| *l != state.me);
        if reported.epoch > state.quorum.epoch {
            match leader {
                Some(leader) => self.become_follower(reported.epoch, leader, state, now),
                None => self.become_unattached(reported.epoch, state, now),
            }
            return Ok(true);
        }
        if reported.epoch < state.quorum.epoch {
            return Ok(false);
        }
        match (state.quorum.leader, leader) {
            (Some(known), Some(claimed)) if known != claimed => {
                Err(RaftError::InconsistentLeader { epoch: reported.epoch, known, claimed })
            }
            (None, Some(leader)) => {
                self.become_follower(reported.epoch, leader, state, now);
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// Enters `epoch` without a leader and without a vote.
    pub fn become_unattached(&mut self, epoch: LeaderEpoch, state: &mut RaftState, now: Instant) {
        let left = self.election_deadline();
        let election_deadline = if !state.membership.is_voter() {
            None
        } else {
            match left {
                Some(deadline) => Some(deadline),
                None => Some(initial_election_deadline(state, now)),
            }
        };
        state.quorum = QuorumState { epoch, leader: None, voted_for: None };
        self.set_role(Role::Unattached { election_deadline, fetcher: Fetcher::new(now) }, state);
    }

    /// Becomes Unattached in the current epoch.
    fn wait_for_leader(&mut self, election_deadline: Option<Instant>, state: &mut RaftState, now: Instant) {
        state.quorum.leader = None;
        self.set_role(Role::Unattached { election_deadline, fetcher: Fetcher::new(now) }, state);
    }

    /// Records a vote for `candidate` in the current epoch and resets the election timeout.
    pub fn become_voted(&mut self, candidate: NodeId, state: &mut RaftState, now: Instant) {
        let election_deadline =
            if state.membership.is_voter() { Some(now + state.timing.election_timeout()) } else { None };
        state.quorum.voted_for = Some(candidate);
        self.set_role(Role::Unattached { election_deadline, fetcher: Fetcher::new(now) }, state);
    }

    /// Follows `leader` in `epoch`.
    fn become_follower(&mut self, epoch: LeaderEpoch, leader: NodeId, state: &mut RaftState, now: Instant) {
        let voted_for = if epoch == state.quorum.epoch { state.quorum.voted_for } else { None };
        state.quorum = QuorumState { epoch, leader: Some(leader), voted_for };
        let fetch_deadline = now + state.timing.fetch_timeout;
        self.set_role(
            Role::Follower(Follower { fetch_deadline, has_fetched: false, fetcher: Fetcher::new(now) }),
            state,
        );
    }

    /// Starts an election after a timeout. The voter runs a pre-vote first, and becomes a candidate if a
    /// majority grants it.
    fn start_election(&mut self, retries: u32, state: &mut RaftState, now: Instant) {
        if !state.has_pre_vote || state.defects.has(Defect::NoPreVote) {
            return self.become_candidate(retries, state, now);
        }
        self.become_prospective(retries, state, now);
    }

    /// Starts a pre-vote in the current epoch. The epoch, vote and leader are unchanged (KIP-996).
    fn become_prospective(&mut self, retries: u32, state: &mut RaftState, now: Instant) {
        let election_deadline = now + state.timing.election_timeout();
        let election = Election::new(state.me, state.membership.voters(), now);
        self.set_role(Role::Prospective(Prospective { election, retries, election_deadline }), state);
    }

    /// Handles a lost pre-vote: follows the known leader again, or else becomes Unattached. Either way the
    /// next attempt waits a full timeout, so that the node does not flap between two roles (KAFKA-16164).
    fn pre_vote_lost(&mut self, state: &mut RaftState, now: Instant) {
        match state.quorum.leader {
            Some(leader) => self.become_follower(state.quorum.epoch, leader, state, now),
            None => {
                let election_deadline = Some(now + state.timing.election_timeout());
                self.wait_for_leader(election_deadline, state, now);
            }
        }
    }

    /// Becomes a candidate in the next epoch. `retries` is the number of consecutive elections lost so far.
    fn become_candidate(&mut self, retries: u32, state: &mut RaftState, now: Instant) {
        let Some(epoch) = state.quorum.epoch.checked_add(1) else {
            // A peer claimed the maximum epoch, so no further election is possible. This must not panic.
            return self.wait_for_leader(None, state, now);
        };
        state.quorum = QuorumState { epoch, leader: None, voted_for: Some(state.me) };
        self.enter_candidacy(retries, state, now);
    }

    fn enter_candidacy(&mut self, retries: u32, state: &mut RaftState, now: Instant) {
        let election_deadline = now + state.timing.election_timeout();
        let election = Election::new(state.me, state.membership.voters(), now);
        let candidate = Candidate { election, retries, election_deadline, backing_off_until: None };
        self.set_role(Role::Candidate(candidate), state);
    }

    /// Becomes the leader of the current epoch, elected by the voters in `granting`. Nothing is appended
    /// until the new state is durable.
    fn become_leader(&mut self, granting: Vec<NodeId>, state: &mut RaftState, now: Instant) {
        state.quorum.leader = Some(state.me);
        let timeout = state.timing.check_quorum_timeout();
        let end = state.log.end();
        let defects = &state.defects;
        let leader = Leader::new(state.me, state.membership.voters(), granting, end, timeout, defects, now);
        self.set_role(Role::Leader(Box::new(leader)), state);
    }

    /// Resigns within the current epoch, if this node is the leader.
    pub fn resign_leadership(&mut self, state: &mut RaftState, now: Instant) {
        if let Role::Leader(leader) = self {
            let successors = leader.successors();
            self.become_resigned(successors, state, now);
        }
    }

    /// Enters the Resigned state. It is not persisted: `quorum-state` still names this node as the leader,
    /// which makes it resign again after a restart.
    fn become_resigned(&mut self, successors: Vec<NodeId>, state: &mut RaftState, now: Instant) {
        let others = state.membership.voters().iter().copied().filter(|n| *n != state.me);
        let calls = PeerCalls::to_all(others, now);
        let election_deadline = initial_election_deadline(state, now);
        self.set_role(Role::Resigned(Resigned { election_deadline, calls, successors }), state);
    }

    /// Moves a resigned node to the next epoch after its timeout, since it can neither vote nor follow in the
    /// epoch it led. The expired election deadline carries over, so it then starts an election.
    fn leave_led_epoch(&mut self, state: &mut RaftState, now: Instant) {
        match state.quorum.epoch.checked_add(1) {
            Some(epoch) => self.become_unattached(epoch, state, now),
            // A peer claimed the maximum epoch, so no further election is possible. This must not panic.
            None => self.wait_for_leader(None, state, now),
        }
    }

    /// Replaces the role and emits the role change event. The old role's fetches are dropped, and a leader
    /// fails its parked requests.
    fn set_role(&mut self, role: Role, state: &mut RaftState) {
        let old = std::mem::replace(self, role);
        let at = self.leadership(state);
        state.held.emit(Observation::QuorumRoleChanged {
            epoch: at.epoch,
            role: self.quorum_role(),
            leader: at.leader,
        });
        if let Role::Leader(old) = old {
            old.step_down(at, state);
        }
    }
}

/// Returns when a voter that knows no leader starts an election. A single voter starts immediately.
fn initial_election_deadline(state: &mut RaftState, now: Instant) -> Instant {
    if state.membership.voters().len() == 1 { now } else { now + state.timing.election_timeout() }
}

#[cfg(test)]
mod tests {
    use super::super::RaftEvent;
    use super::super::testing::Harness;
    use super::*;

    #[test]
    fn a_leader_that_sees_a_higher_epoch_resigns_immediately() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        harness.fetch(2, epoch, 1, epoch);
        assert!(harness.vote(NodeId(3), epoch + 1, epoch, 1));
        assert!(harness.events.contains(&RaftEvent::Resigned { epoch }));
        assert_eq!(harness.events.last(), Some(&RaftEvent::LeaderChanged { leader: None, epoch: epoch + 1 }));
    }

    #[test]
    fn k02_resumes_leading_its_epoch_after_a_restart() {
        let mut harness = Harness::with_defects(1, [Defect::LeaderResumesItsEpoch]);
        let epoch = harness.elect();
        harness.restart();
        harness.sync();
        assert_eq!((harness.raft.epoch(), harness.raft.is_leader()), (epoch, true));
        assert_eq!(harness.raft.log_end_offset(), 2, "a second LeaderChange of the same epoch");
    }

    #[test]
    fn a_recorded_leader_boots_resigned() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        harness.restart();
        harness.sync();
        assert_eq!(
            (harness.raft.epoch(), harness.raft.is_leader(), harness.raft.leader()),
            (epoch, false, None)
        );
        assert!(!harness.vote(NodeId(2), epoch, 0, 0));
        harness.tick();
        harness.sync();
        assert_eq!(harness.raft.epoch(), epoch + 1);
    }
}
