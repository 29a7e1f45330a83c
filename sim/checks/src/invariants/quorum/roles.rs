//! Checks of the roles of nodes in the metadata quorum.
//!
//! - `pre-vote-quiet`: no node disrupts a healthy quorum with an election.
//! - `quorum-roles-legal`: nodes change roles only as the protocol allows.
//! - `single-active-controller` (KAFKA-15489): two controllers are never both active for long.

use broker::collections::{VecMap, VecSet, sort_by_key};
use broker::ids::{LeaderEpoch, NodeId};
use broker::time::{Duration, Instant};
use broker::trace::{Observation, QuorumRole};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use plan::{HostId, HostKind};
use state::{EndOfRun, EvidenceStep, Model, ModelStep, QuorumState};
use thiserror::Error;

use crate::problem::display_or;
use crate::{Check, Findings, Interest, Problem, Violation};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum RoleViolation {
    #[error("leads epoch {epoch} but grants a pre-vote to {candidate}")]
    LeaderGrantsPreVote { epoch: LeaderEpoch, candidate: NodeId },
    #[error("bumps the quorum epoch to {epoch} with pre-votes from only {grants} of {voters} voters")]
    CandidateWithoutMajority { epoch: LeaderEpoch, grants: usize, voters: usize },
    #[error("recognizes first {first} and then {leader} as the leader of epoch {epoch} (metadata quorum)")]
    TwoLeadersInEpoch { first: NodeId, leader: NodeId, epoch: LeaderEpoch },
    #[error("is not a voter but becomes {role:?} (metadata quorum)")]
    ObserverActsAsVoter { role: QuorumRole },
    #[error(
        "becomes {role:?} in epoch {epoch} with leader id {}, which contradicts that role (metadata quorum)",
        display_or(leader, "none")
    )]
    InconsistentLeader { role: QuorumRole, epoch: LeaderEpoch, leader: Option<NodeId> },
    #[error(
        "becomes {role:?} in epoch {epoch} {}, which is not a legal transition (metadata quorum)",
        before.map_or("at boot".to_owned(), |state| format!("from {:?} in epoch {}", state.role, state.epoch))
    )]
    IllegalTransition { role: QuorumRole, epoch: LeaderEpoch, before: Option<QuorumState> },
    #[error(
        "{first} and {second} are both the active controller for {} ms ({} ms are allowed)",
        lasted.as_millis(),
        bound.as_millis()
    )]
    TwoActiveControllers { first: String, second: String, lasted: Duration, bound: Duration },
}

/// A node bumps the epoch and becomes a candidate only after a majority of its voter set granted it a
/// pre-vote in the previous epoch, and a leader never grants a pre-vote. The epoch therefore stays the same
/// while a majority can reach the leader. Source: Q-18, KIP-996, KAFKA-16164.
///
/// A node that boots with a persisted vote for itself resumes its candidacy without a pre-vote, because the
/// epoch is not new. So does a node of a release without pre-vote, and one that has asked such a node.
#[derive(Debug, Default)]
pub struct PreVoteQuiet {
    /// For each candidate, its epoch and the nodes that granted it a pre-vote in that epoch.
    granted: VecMap<NodeId, (LeaderEpoch, VecSet<HostId>)>,
    /// The nodes that began their last pre-vote while a voter ran a release without pre-vote.
    asked_old_voter: VecSet<HostId>,
}

/// Returns whether a node, or one of the voters that it knows, runs a release without pre-vote.
fn lacks_pre_vote(host: HostId, model: &Model) -> bool {
    let voters = model.voters(host).iter().filter_map(|voter| model.host_of(*voter));
    voters
        .chain([host])
        .any(|node| !model.cluster().release_of(node, &model.config().plan).behaviour().has_pre_vote)
}

impl PreVoteQuiet {
    fn granted_pre_vote(
        &mut self,
        host: HostId,
        epoch: LeaderEpoch,
        candidate: NodeId,
        model: &Model,
        findings: &mut Findings,
    ) -> Option<RoleViolation> {
        findings.evaluations += 1;
        let (in_epoch, hosts) = self.granted.entry(candidate).or_default();
        if *in_epoch < epoch {
            *in_epoch = epoch;
            *hosts = VecSet::new();
        }
        // A node that was paused may respond to requests from past epochs.
        if *in_epoch == epoch {
            hosts.insert(host);
        }
        if !model.leads_quorum(host) {
            return None;
        }
        Some(RoleViolation::LeaderGrantsPreVote { epoch, candidate })
    }

    /// Checks that a node that becomes a candidate in `epoch` had a majority of pre-votes.
    fn check_candidacy(
        &mut self,
        host: HostId,
        epoch: LeaderEpoch,
        step: &ModelStep,
        model: &Model,
        findings: &mut Findings,
    ) -> Option<RoleViolation> {
        let before = step.quorum_state_before.filter(|before| before.epoch < epoch)?;
        if self.asked_old_voter.contains(&host) || lacks_pre_vote(host, model) {
            return None;
        }
        findings.evaluations += 1;
        let node = model.node_of(host)?;
        let voters = model.voters(host);
        let others = self.granted.get(&node).filter(|(grant_epoch, _)| *grant_epoch == before.epoch);
        // The candidate's own vote counts only if it is a voter (KIP-853).
        let granted_pre_vote = |voter: &&NodeId| {
            let other = model.host_of(**voter);
            **voter == node || others.zip(other).is_some_and(|((_, hosts), other)| hosts.contains(&other))
        };
        let grants = voters.iter().filter(granted_pre_vote).count();
        let all = voters.len();
        if 2 * grants > all {
            return None;
        }

        Some(RoleViolation::CandidateWithoutMajority { epoch, grants, voters: all })
    }
}

impl Check for PreVoteQuiet {
    fn interest(&self) -> Interest {
        Interest::PRE_VOTE.and(Interest::QUORUM_ROLE)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return };
        let problem = match observation {
            Observation::PreVoteGranted { epoch, candidate } => {
                self.granted_pre_vote(host, *epoch, *candidate, model, findings)
            }
            Observation::QuorumRoleChanged { epoch, role: QuorumRole::Candidate, .. } => {
                self.check_candidacy(host, *epoch, step, model, findings)
            }
            Observation::QuorumRoleChanged { role, .. } => {
                if *role == QuorumRole::Prospective {
                    // A new pre-vote round starts, so earlier grants no longer count.
                    self.granted.extend(model.node_of(host).map(|node| (node, Default::default())));
                    self.asked_old_voter.remove(&host);
                    if lacks_pre_vote(host, model) {
                        self.asked_old_voter.insert(host);
                    }
                }
                return;
            }
            _ => return,
        };
        findings.examined += 1;
        if let Some(problem) = problem {
            let problem = Problem::about(model.name(host), problem);
            findings.report(event, model, None, problem);
        }
    }
}

/// A broker-only node is only ever a follower or unattached. Each role has the leader id that it implies.
/// Every role transition is one that the protocol allows; in particular, no node resumes leading an epoch
/// after a restart. No node sees two leaders in one epoch. Source, K02, VK 996
/// `ValidRolesAndStates`, AK `QuorumState`, `hasConsistentLeader`.
#[derive(Debug, Default)]
pub struct QuorumRolesLegal {
    /// For each node, the latest epoch in which it knew a leader, and that leader.
    known_leaders: VecMap<HostId, (LeaderEpoch, NodeId)>,
    reported: VecSet<HostId>,
}

impl QuorumRolesLegal {
    fn check_single_leader(
        &mut self,
        host: HostId,
        now: &QuorumState,
        model: &Model,
    ) -> Option<RoleViolation> {
        let leader = now.leader?;
        let (epoch, first) = self.known_leaders.insert(host, (now.epoch, leader))?;
        if epoch == now.epoch && first != leader && !model.cluster().may_elect_again(epoch) {
            Some(RoleViolation::TwoLeadersInEpoch { first, leader, epoch })
        } else {
            None
        }
    }
}

/// Returns whether the node's known leader is consistent with its role.
fn has_consistent_leader(now: &QuorumState, node: NodeId) -> bool {
    match now.role {
        QuorumRole::Leader => now.leader == Some(node),
        QuorumRole::Follower => now.leader.is_some_and(|leader| leader != node),
        QuorumRole::Candidate | QuorumRole::Unattached => now.leader.is_none(),
        QuorumRole::Prospective | QuorumRole::Resigned => true,
    }
}

/// Returns whether the protocol allows the transition from `before` (`None` at boot) to `now`.
fn is_legal_transition(before: Option<&QuorumState>, now: &QuorumState) -> bool {
    use QuorumRole::{Candidate, Follower, Leader, Prospective, Resigned, Unattached};
    let Some(before) = before else { return now.role != Leader };
    if now.epoch != before.epoch {
        // A node becomes leader only in the epoch of its candidacy, and resigns only in the epoch that it
        // led.
        return now.epoch > before.epoch && !matches!(now.role, Leader | Resigned);
    }
    match (before.role, now.role) {
        (_, Leader) => before.role == Candidate,
        (_, Resigned) => before.role == Leader,
        (Leader, _) => false,
        (Resigned, Follower | Candidate) => false,
        (Follower, Unattached | Candidate) => false,
        (Unattached | Prospective, Candidate) => false,
        (Candidate, Candidate) => false,
        _ => true,
    }
}

impl Check for QuorumRolesLegal {
    fn interest(&self) -> Interest {
        Interest::QUORUM_ROLE
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Node(Observation::QuorumRoleChanged { .. }), Some(host)) = (&event.data, event.host)
        else {
            return;
        };
        let (Some(now), Some(node)) = (model.quorum_state(host).copied(), model.node_of(host)) else {
            return;
        };
        findings.count_comparison(1);
        let kind = model.config().kinds().nth(host.0 as usize);
        let may_vote = !matches!(kind, Some(HostKind::Node { is_controller: false, .. }));
        let role = now.role;
        let epoch = now.epoch;
        let twice = self.check_single_leader(host, &now, model);
        let problem = if !may_vote && !matches!(role, QuorumRole::Unattached | QuorumRole::Follower) {
            RoleViolation::ObserverActsAsVoter { role }
        } else if !has_consistent_leader(&now, node) {
            RoleViolation::InconsistentLeader { role, epoch, leader: now.leader }
        } else if !is_legal_transition(step.quorum_state_before.as_ref(), &now) {
            RoleViolation::IllegalTransition { role, epoch, before: step.quorum_state_before }
        } else if let Some(twice) = twice {
            twice
        } else {
            return;
        };
        if self.reported.insert(host) {
            let problem = Problem::by(model.name(host), problem);
            findings.report(event, model, None, problem);
        }
    }
}

/// Two running nodes are never both the active controller for longer than
/// `SingleActiveController::FETCH_TIMEOUTS` fetch timeouts. A short overlap is normal: an isolated leader
/// resigns 1.5 fetch timeouts after a majority last fetched, and a new one can be elected after one fetch
/// timeout. Source: K05, KAFKA-15489, Q-1.
///
/// A paused machine does not count, because it serves no requests.
#[derive(Debug, Default)]
pub struct SingleActiveController {
    /// The hosts that report themselves as the active controller.
    active: VecSet<HostId>,
    /// The start of the current overlap, and the two active controllers.
    since: Option<(Instant, [HostId; 2])>,
}

impl SingleActiveController {
    /// The longest allowed overlap of two active controllers, in fetch timeouts.
    const FETCH_TIMEOUTS: u32 = 3;

    /// Returns two controllers that are both active and running, if there are two.
    fn active_pair(&self, model: &Model) -> Option<[HostId; 2]> {
        let mut both = self.active.iter().copied().filter(|host| model.is_running(*host));
        Some([both.next()?, both.next()?])
    }

    /// Returns the start and the problem of the current overlap if it exceeds the bound at `now`.
    fn exceeded_bound(&self, now: Instant, model: &Model) -> Option<(Instant, RoleViolation)> {
        let (since, [first, second]) = self.since?;
        let lasted = now - since;
        let timeout = model.config().plan.first_controller_config().quorum_fetch_timeout;
        let bound = timeout * Self::FETCH_TIMEOUTS
            + model.clock_drift(first, since).1
            + model.clock_drift(second, since).1;
        if lasted <= bound {
            return None;
        }
        let first = model.name(first);
        let second = model.name(second);
        let problem = RoleViolation::TwoActiveControllers { first, second, lasted, bound };
        Some((since, problem))
    }

    fn update_overlap(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        match (self.active_pair(model), self.since) {
            (Some(_), Some(_)) | (None, None) => {}
            (Some(both), None) => self.since = Some((event.at, both)),
            (None, Some(_)) => {
                if let Some((since, problem)) = self.exceeded_bound(event.at, model) {
                    findings.violation(with_overlap_start(
                        Violation::detected_at(event, model, None, problem),
                        since,
                    ));
                }
                self.since = None;
            }
        }
    }
}

fn with_overlap_start(mut violation: Violation, since: Instant) -> Violation {
    let description = "two controllers are now active at the same time".to_owned();
    violation.steps.push(EvidenceStep::new(violation.event, since, None, description));
    sort_by_key(&mut violation.steps, |step| step.at);
    violation
}

impl Check for SingleActiveController {
    fn interest(&self) -> Interest {
        Interest::CONTROLLER.and(Interest::HOST_STATE)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        // A ZooKeeper controller stays active for as long as it is cut off; the controller epoch fences it.
        let Some(host) = event.host.filter(|host| !model.cluster().is_zookeeper_broker(*host)) else {
            return;
        };
        match &event.data {
            EventData::Node(Observation::ControllerActive { active: is_active, .. }) => {
                if *is_active {
                    self.active.insert(host);
                } else {
                    self.active.remove(&host);
                }
                findings.evaluations += u64::from(*is_active);
                findings.examined += 1;
            }
            // The end of the run stops every node. `finish` checks an overlap that lasts until then.
            EventData::World(WorldEvent::Stopped { kind: StopKind::End }) => return,
            EventData::World(WorldEvent::Stopped { .. } | WorldEvent::Started { .. }) => {
                _ = self.active.remove(&host)
            }
            _ => {}
        }
        self.update_overlap(event, model, findings);
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        if let Some((since, problem)) = self.exceeded_bound(end.at, model) {
            findings
                .violation(with_overlap_start(Violation::detected_at_end(end, model, None, problem), since));
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::io::ExitReason;
    use state::CheckerConfig;

    use super::*;
    use crate::fixture::*;
    use QuorumRole::{Candidate, Follower, Leader, Prospective, Resigned, Unattached};

    mod pre_vote {
        use super::*;

        const NAME: &str = "pre-vote-quiet";

        fn role(epoch: i32, role: QuorumRole) -> Observation {
            Observation::QuorumRoleChanged { epoch, role, leader: None }
        }

        fn grant_pre_vote(epoch: i32, candidate: i32) -> Observation {
            Observation::PreVoteGranted { epoch, candidate: NodeId(candidate) }
        }

        /// Returns a trace of three nodes that each have `voters` as their voter set.
        fn booted(voters: &[i32]) -> TraceBuilder {
            let mut trace = TraceBuilder::with(quorum());
            for host in 0..3 {
                trace.node(host, Observation::VotersKnown { offset: -1, voters: nodes(voters) });
            }
            trace
        }

        /// Returns a trace in which node 1 lost its leader in epoch 3 and requests pre-votes.
        fn prospective() -> TraceBuilder {
            let mut trace = booted(&[0, 1, 2]);
            trace.node(0, role(3, QuorumRole::Leader)).node(2, role(3, QuorumRole::Unattached));
            trace.node(1, role(3, QuorumRole::Follower)).node(1, role(3, QuorumRole::Prospective));
            trace
        }

        #[test]
        fn a_candidate_that_a_majority_would_elect_is_accepted() {
            let mut trace = prospective();
            trace.node(2, grant_pre_vote(3, 1)).node(1, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn late_grant_from_an_earlier_epoch_does_not_discard_current_grants() {
            let mut trace = booted(&[0, 1, 2]);
            trace.node(1, role(3, QuorumRole::Follower)).node(1, role(3, QuorumRole::Prospective));
            trace
                .node(2, grant_pre_vote(3, 1))
                .node(0, grant_pre_vote(2, 1))
                .node(1, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn q_18_candidate_without_current_pre_votes_is_rejected() {
            let mut trace = prospective();
            trace.node(1, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
            let mut trace = prospective();
            trace
                .node(2, grant_pre_vote(3, 1))
                .node(1, role(3, QuorumRole::Follower))
                .node(1, role(3, QuorumRole::Prospective));
            trace.node(1, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn q_18_candidate_in_a_quorum_without_pre_vote_is_rejected() {
            let mut trace = booted(&[0, 1, 2]);
            trace.node(1, role(3, QuorumRole::Follower)).node(1, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn kip_853_only_current_voters_count() {
            for (voters, now, expected) in [
                (&[0, 1, 2, 3][..], None, Outcome::Violated),
                (&[0, 1, 2, 3], Some(&[0, 1, 2][..]), Outcome::Held),
                (&[0, 1, 2], Some(&[0, 1, 2, 3]), Outcome::Violated),
                (&[0, 1, 2], Some(&[0, 2, 3]), Outcome::Violated),
            ] {
                let mut trace = booted(voters);
                if let Some(now) = now {
                    trace.node(1, Observation::VotersChanged { offset: 5, voters: nodes(now) });
                }
                trace.node(1, role(3, QuorumRole::Follower)).node(1, role(3, QuorumRole::Prospective));
                trace.node(2, grant_pre_vote(3, 1)).node(1, role(4, QuorumRole::Candidate));
                assert_eq!(trace.outcome(NAME), expected, "{voters:?} {now:?}");
            }
        }

        #[test]
        fn q_18_a_leader_that_would_vote_for_another_is_rejected() {
            let mut trace = prospective();
            trace.node(0, grant_pre_vote(3, 1));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn a_candidacy_taken_up_again_at_boot_is_accepted() {
            let mut trace = prospective();
            trace.node(2, grant_pre_vote(3, 1)).node(0, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), Outcome::Violated, "it was the leader");
            let mut trace = TraceBuilder::with(quorum());
            trace.node(1, grant_pre_vote(3, 2)).node(0, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }
    }

    mod roles {
        use super::*;

        fn outcome(config: CheckerConfig, host: u32, roles: &[(i32, QuorumRole, Option<i32>)]) -> Outcome {
            let mut trace = TraceBuilder::with(config);
            for (epoch, role, leader) in roles {
                let epoch = *epoch;
                let role = *role;
                let leader = leader.map(NodeId);
                trace.node(host, Observation::QuorumRoleChanged { epoch, role, leader });
            }
            trace.outcome("quorum-roles-legal")
        }

        #[test]
        fn legal_role_sequence_of_a_voter_is_accepted() {
            let transitions = [
                (0, Unattached, None),
                (0, Prospective, None),
                (1, Candidate, None),
                (1, Prospective, None),
                (2, Candidate, None),
                (2, Leader, Some(1)),
                (2, Resigned, Some(1)),
                (3, Unattached, None),
                (3, Follower, Some(2)),
                (3, Prospective, Some(2)),
                (3, Follower, Some(2)),
                (5, Follower, Some(0)),
            ];
            assert_eq!(outcome(quorum(), 1, &transitions), Outcome::Held);
        }

        #[test]
        fn q_13_illegal_role_transitions_are_rejected() {
            for transitions in [
                &[(1, Leader, Some(1))][..],
                &[(1, Unattached, None), (2, Leader, Some(1))],
                &[(1, Candidate, None), (1, Leader, Some(1)), (1, Follower, Some(2))],
                &[(1, Follower, Some(2)), (1, Follower, Some(0))],
                &[(1, Follower, Some(2)), (1, Candidate, None)],
                &[(1, Follower, Some(1))],
                &[(1, Candidate, None), (1, Leader, Some(2))],
                &[(1, Follower, Some(2)), (0, Unattached, None)],
            ] {
                assert_eq!(outcome(quorum(), 1, transitions), Outcome::Violated, "{transitions:?}");
            }
        }

        #[test]
        fn q_12_a_broker_that_becomes_a_candidate_is_rejected() {
            assert_eq!(outcome(config(), 1, &[(1, Follower, Some(3000))]), Outcome::Held);
            assert_eq!(outcome(config(), 1, &[(1, Prospective, None)]), Outcome::Violated);
        }
    }

    mod single_active {
        use super::*;

        const NAME: &str = "single-active-controller";

        fn active(epoch: i32, active: bool) -> Observation {
            Observation::ControllerActive { epoch, active }
        }

        /// Node 0 is active, then node 1 becomes active too, and node 0 resigns after `ms` milliseconds.
        fn overlap(ms: u64) -> TraceBuilder {
            let mut trace = TraceBuilder::with(quorum());
            for host in 0..3 {
                trace.world(host, WorldEvent::Started { incarnation: 0 });
            }
            trace.node(0, active(1, true)).node(1, active(2, true)).wait(ms);
            trace
        }

        #[test]
        fn k05_a_short_overlap_is_accepted_and_a_long_one_rejected() {
            for (ms, expected) in [(5_000, Outcome::Held), (7_000, Outcome::Violated)] {
                let mut trace = overlap(ms);
                trace.node(0, active(1, false));
                assert_eq!(trace.outcome(NAME), expected, "{ms} ms");
            }
        }

        #[test]
        fn k05_an_overlap_to_the_end_is_rejected() {
            let result = overlap(7_000).verdict(NAME);
            assert_eq!(result.count, 1);
            assert!(result.violations[0].summary.contains("node 0 and node 1"), "{:?}", result.violations);
        }

        #[test]
        fn a_paused_or_dead_one_does_not_count() {
            for data in [
                WorldEvent::Paused,
                WorldEvent::Stopped { kind: StopKind::Halt { reason: ExitReason::fatal(String::new()) } },
            ] {
                let mut trace = overlap(1_000);
                trace.world(0, data).wait(60_000).node(1, active(2, false));
                assert_eq!(trace.outcome(NAME), Outcome::Held);
            }
        }
    }
}
