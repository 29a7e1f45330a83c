//! Checks of votes and epochs in the metadata quorum.
//!
//! - `quorum-election-safety`: each epoch has at most one leader.
//! - `one-vote`: a node casts one vote per epoch, and persists it before granting it.
//! - `quorum-epoch-monotone`: quorum epochs never decrease.

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, NodeId};
use broker::trace::{AppendRole, Observation, QuorumRole};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum VoteViolation {
    #[error("voted for node {first} and then for node {vote} in quorum epoch {epoch}, expected one vote")]
    VotedTwice { first: NodeId, vote: NodeId, epoch: LeaderEpoch },
    #[error("{host}: nodes {first} and {leader} both lead the metadata quorum in epoch {epoch}")]
    TwoLeaders { host: String, first: NodeId, leader: NodeId, epoch: LeaderEpoch },
    #[error("grants its vote for epoch {epoch} to node {candidate} before the vote is durable")]
    VoteNotDurable { epoch: LeaderEpoch, candidate: NodeId },
    #[error("goes back to quorum epoch {epoch} from epoch {newest_epoch} (metadata quorum)")]
    EpochDecreased { epoch: LeaderEpoch, newest_epoch: LeaderEpoch },
    #[error(
        "is {role:?} in epoch {epoch}, but has {} on disk (metadata quorum)",
        durable.map_or("nothing".to_owned(), |epoch| format!("epoch {epoch}"))
    )]
    EpochNotPersisted { role: QuorumRole, epoch: LeaderEpoch, durable: Option<LeaderEpoch> },
    #[error("persists quorum epoch {epoch} after the newer epoch {before} (metadata quorum)")]
    PersistedEpochDecreased { epoch: LeaderEpoch, before: LeaderEpoch },
}

/// Returns a problem if two votes in one epoch differ.
fn check_same_vote(first: NodeId, vote: NodeId, epoch: LeaderEpoch) -> Option<VoteViolation> {
    if first == vote {
        return None;
    }

    Some(VoteViolation::VotedTwice { first, vote, epoch })
}

/// In every epoch of the metadata quorum at most one node leads: in memory, in `quorum-state` files and in
/// the log. Source: Q-1, KIP-595, KIP-996 `ElectionSafety`.
#[derive(Debug, Default)]
pub struct QuorumElectionSafety {
    leaders: VecMap<LeaderEpoch, NodeId>,
    reported: VecSet<LeaderEpoch>,
}

impl Check for QuorumElectionSafety {
    fn interest(&self) -> Interest {
        Interest::QUORUM_ROLE.and(Interest::QUORUM_STATE).and(Interest::QUORUM_APPENDED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return };
        let node = model.node_of(host);
        let (epoch, leader) = match observation {
            Observation::QuorumRoleChanged { epoch, role: QuorumRole::Leader, .. }
            | Observation::Appended { role: AppendRole::Leader(epoch), .. } => (*epoch, node),
            Observation::QuorumRoleChanged { epoch, leader: Some(leader), .. }
            | Observation::QuorumStatePersisted { epoch, leader: Some(leader), .. } => {
                (*epoch, Some(*leader))
            }
            _ => return,
        };
        findings.examined += 1;
        let Some(leader) = leader else { return };
        findings.evaluations += 1;
        let first = *self.leaders.entry(epoch).or_insert(leader);
        if first != leader && !model.cluster().may_elect_again(epoch) && self.reported.insert(epoch) {
            let name = model.name(host);
            let problem = VoteViolation::TwoLeaders { host: name, first, leader, epoch };
            findings.report(event, model, None, problem);
        }
    }
}

/// A quorum node votes for at most one candidate per epoch, even across restarts, and persists its vote
/// before it grants it. Source: Q-2, KIP-595, AK `QuorumState`.
///
/// A node whose disk was replaced has lost its votes and is treated as new.
#[derive(Debug, Default)]
pub struct OneVote {
    /// The first vote that each node has persisted, by generation of its metadata log and epoch.
    persisted_votes: VecMap<(HostId, u32, LeaderEpoch), NodeId>,
    /// The granted votes, by host, disk and epoch.
    granted_votes: VecMap<(HostId, u32, LeaderEpoch), NodeId>,
}

impl Check for OneVote {
    fn interest(&self) -> Interest {
        Interest::QUORUM_STATE.and(Interest::VOTE)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return };
        let problem = match observation {
            Observation::QuorumStatePersisted { epoch, voted_for: Some(vote), .. } => {
                let key = (host, model.metadata_log_generation(host), *epoch);
                check_same_vote(*self.persisted_votes.entry(key).or_insert(*vote), *vote, *epoch)
            }
            Observation::VoteGranted { epoch, candidate } => {
                let key = (host, model.metadata_log_generation(host), *epoch);
                let first = *self.granted_votes.entry(key).or_insert(*candidate);
                let early = if self.persisted_votes.get(&key) != Some(candidate) {
                    Some(VoteViolation::VoteNotDurable { epoch: *epoch, candidate: *candidate })
                } else {
                    None
                };
                check_same_vote(first, *candidate, *epoch).or(early)
            }
            _ => return,
        };
        let problem = problem.map(|problem| Problem::by(model.name(host), problem));
        findings.compared(event, model, None, problem);
    }
}

/// Neither the epoch in a node's `quorum-state` nor the epoch that it acts in ever decreases. A node is
/// leader, follower or candidate only in an epoch that it has persisted. Source: Q-3, AK `MonotonicEpoch`.
///
/// A node whose disk was replaced is treated as new.
#[derive(Debug, Default)]
pub struct QuorumEpochMonotone {
    /// The epoch that each node has persisted last, by generation of its metadata log. A replaced disk starts empty.
    persisted_epochs: VecMap<(HostId, u32), LeaderEpoch>,
}

impl QuorumEpochMonotone {
    fn check_role_epoch(
        &self,
        host: HostId,
        epoch: LeaderEpoch,
        role: QuorumRole,
        step: &ModelStep,
        model: &Model,
    ) -> Option<VoteViolation> {
        let durable = self.persisted_epochs.get(&(host, model.metadata_log_generation(host))).copied();
        let before = step.quorum_state_before.map(|before| before.epoch);
        if let Some(newest) = before.max(durable).filter(|newest| *newest > epoch) {
            return Some(VoteViolation::EpochDecreased { epoch, newest_epoch: newest });
        }
        let needs_persisted_epoch =
            matches!(role, QuorumRole::Leader | QuorumRole::Candidate | QuorumRole::Follower);
        if !needs_persisted_epoch || durable == Some(epoch) {
            return None;
        }
        Some(VoteViolation::EpochNotPersisted { role, epoch, durable })
    }
}

impl Check for QuorumEpochMonotone {
    fn interest(&self) -> Interest {
        Interest::QUORUM_STATE.and(Interest::QUORUM_ROLE)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return };
        let problem = match observation {
            Observation::QuorumStatePersisted { epoch, .. } => {
                let key = (host, model.metadata_log_generation(host));
                let higher_epoch = self.persisted_epochs.insert(key, *epoch).filter(|before| before > epoch);
                higher_epoch.map(|before| VoteViolation::PersistedEpochDecreased { epoch: *epoch, before })
            }
            Observation::QuorumRoleChanged { epoch, role, .. } => {
                self.check_role_epoch(host, *epoch, *role, step, model)
            }
            _ => return,
        };
        let problem = problem.map(|problem| Problem::by(model.name(host), problem));
        findings.compared(event, model, None, problem);
    }
}

#[cfg(test)]
mod tests {
    use plan::trace::{CrashMode, WorldEvent};

    use super::*;
    use crate::fixture::*;

    fn persisted(epoch: LeaderEpoch, vote: i32) -> Observation {
        Observation::QuorumStatePersisted { epoch, voted_for: Some(NodeId(vote)), leader: None }
    }

    fn granted(epoch: LeaderEpoch, candidate: i32) -> Observation {
        Observation::VoteGranted { epoch, candidate: NodeId(candidate) }
    }

    mod election {
        use super::*;

        const NAME: &str = "quorum-election-safety";

        fn leads(epoch: LeaderEpoch, leader: i32) -> Observation {
            let leader = Some(NodeId(leader));
            Observation::QuorumRoleChanged { epoch, role: QuorumRole::Leader, leader }
        }

        #[test]
        fn a_durable_vote_and_one_leader_are_accepted() {
            let mut trace = TraceBuilder::new();
            trace
                .node(1, persisted(1, 0))
                .node(1, granted(1, 0))
                .node(0, leads(1, 0))
                .node(1, persisted(2, 1));
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn q_1_two_leaders_of_one_epoch_are_rejected() {
            let mut trace = TraceBuilder::new();
            trace.node(0, leads(1, 0)).node(1, leads(1, 1));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn only_an_epoch_in_which_a_voter_forgot_its_vote_may_have_a_second_leader() {
            for (voted_in, wanted) in [(1, Outcome::Held), (0, Outcome::Violated)] {
                let mut trace = TraceBuilder::new();
                trace.node(2, persisted(voted_in, 0)).node(0, leads(1, 0)).crash(2, CrashMode::Wipe);
                trace.node(1, leads(1, 1));
                assert_eq!(trace.outcome(NAME), wanted, "{voted_in}");
            }
        }

        #[test]
        fn voter_with_a_replaced_disk_may_vote_again() {
            let mut trace = TraceBuilder::new();
            trace
                .node(1, persisted(3, 0))
                .crash(1, CrashMode::Wipe)
                .node(1, persisted(2, 0))
                .node(1, granted(2, 0));
            assert_eq!(trace.outcome("quorum-epoch-monotone"), Outcome::Held);
            let mut trace = TraceBuilder::new();
            trace.node(1, persisted(3, 0)).crash(1, CrashMode::Power).node(1, persisted(2, 0));
            assert_eq!(trace.outcome("quorum-epoch-monotone"), Outcome::Violated);
        }
    }

    mod one_vote {
        use super::*;

        const NAME: &str = "one-vote";

        #[test]
        fn a_durable_vote_that_is_repeated_is_accepted() {
            let mut trace = TraceBuilder::with(quorum());
            trace.node(1, persisted(1, 0)).node(1, granted(1, 0)).crash(1, CrashMode::Process);
            trace
                .world(1, WorldEvent::Started { incarnation: 1 })
                .node(1, granted(1, 0))
                .node(1, persisted(2, 2));
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn q_2_a_second_vote_is_rejected_across_restarts() {
            let mut trace = TraceBuilder::with(quorum());
            trace.node(1, persisted(1, 0)).node(1, granted(1, 0)).crash(1, CrashMode::Power);
            trace.world(1, WorldEvent::Started { incarnation: 1 }).node(1, persisted(1, 2));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn q_2_a_vote_that_is_given_before_it_is_durable_is_rejected() {
            let mut trace = TraceBuilder::with(quorum());
            trace.node(1, granted(1, 0)).node(1, persisted(1, 0));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }
    }

    mod epoch {
        use super::*;

        fn persisted(epoch: LeaderEpoch) -> Observation {
            Observation::QuorumStatePersisted { epoch, voted_for: None, leader: None }
        }

        fn is(epoch: LeaderEpoch, role: QuorumRole) -> Observation {
            Observation::QuorumRoleChanged { epoch, role, leader: None }
        }

        fn outcome(events: &[Observation]) -> Outcome {
            let mut trace = TraceBuilder::with(quorum());
            for data in events.iter() {
                trace.node(1, data.clone());
            }
            trace.outcome("quorum-epoch-monotone")
        }

        #[test]
        fn epochs_that_rise_on_disk_first_are_accepted() {
            let events = [
                is(0, QuorumRole::Unattached),
                persisted(1),
                is(1, QuorumRole::Candidate),
                is(1, QuorumRole::Leader),
                persisted(3),
                is(3, QuorumRole::Follower),
                is(3, QuorumRole::Prospective),
            ];
            assert_eq!(outcome(&events), Outcome::Held);
        }

        #[test]
        fn q_3_epochs_that_fall_are_rejected() {
            assert_eq!(outcome(&[persisted(3), persisted(2)]), Outcome::Violated);
            let higher_epoch = [persisted(3), is(3, QuorumRole::Follower), is(2, QuorumRole::Unattached)];
            assert_eq!(outcome(&higher_epoch), Outcome::Violated);
        }

        #[test]
        fn q_3_candidacy_in_an_unpersisted_epoch_is_rejected() {
            assert_eq!(outcome(&[persisted(1), is(2, QuorumRole::Candidate)]), Outcome::Violated);
        }

        #[test]
        fn q_3_persisted_epoch_is_checked_across_restarts() {
            let mut trace = TraceBuilder::with(quorum());
            trace.node(1, persisted(4)).crash(1, CrashMode::Power);
            trace.world(1, WorldEvent::Started { incarnation: 1 }).node(1, is(2, QuorumRole::Unattached));
            assert_eq!(trace.outcome("quorum-epoch-monotone"), Outcome::Violated);
        }
    }
}
