//! Who leads the metadata quorum, follows or stands for election.
//!
//! - `pre-vote-quiet`: nobody disturbs a quorum that works.
//! - `quorum-roles-legal`: nodes of the metadata quorum change their roles as the protocol allows.
//! - `single-active-controller` (KAFKA-15489): two controllers are not active at the same time for long.

use broker::collections::{VecMap, VecSet, sort_by_key};
use broker::ids::{LeaderEpoch, NodeId};
use broker::time::{Duration, Instant};
use broker::trace::{Observation, QuorumRole};
use engine::plan::{HostId, HostKind};
use engine::trace::{Fact, StopKind, TraceEvent, WorldFact};

use crate::{
    Check, EndOfRun, EvidenceStep, Findings, Interest, JudgeConfig, Model, QuorumState, Step, Violation,
};

/// A node raises the epoch and stands for election only after a majority of those whom it takes for the voters said, in the epoch before, that it would
/// be elected; and a leader never says so of somebody else. Therefore the epoch does not change as long as a majority
/// hears of its leader. Source: Q-18, KIP-996, KAFKA-16164.
///
/// A node that boots with its own vote on disk takes its candidacy up again without asking: the epoch is not new.
#[derive(Debug, Default)]
pub struct PreVoteQuiet {
    /// Who said yes, by candidate, in the candidate's epoch.
    granted: VecMap<NodeId, (LeaderEpoch, VecSet<HostId>)>,
}

impl PreVoteQuiet {
    fn said_yes(
        &mut self,
        host: HostId,
        epoch: LeaderEpoch,
        candidate: NodeId,
        model: &Model,
        found: &mut Findings,
    ) -> Option<String> {
        found.evaluations += 1;
        let (in_epoch, hosts) = self.granted.entry(candidate).or_default();
        if *in_epoch < epoch {
            (*in_epoch, *hosts) = (epoch, VecSet::new());
        }
        // Who was paused answers questions of epochs that are over.
        if *in_epoch == epoch {
            hosts.insert(host);
        }
        let leads =
            model.quorum_state(host).is_some_and(|quorum_state| quorum_state.role == QuorumRole::Leader);
        leads.then(|| format!("leads epoch {epoch} and would vote for {candidate}"))
    }

    /// A node stands for election in `epoch`.
    fn stands(
        &mut self,
        host: HostId,
        epoch: LeaderEpoch,
        step: &Step,
        model: &Model,
        found: &mut Findings,
    ) -> Option<String> {
        let before = step.quorum_state_before.filter(|before| before.epoch < epoch)?;
        found.evaluations += 1;
        let (node, voters) = (model.node_of(host)?, model.voters(host));
        let others = self.granted.get(&node).filter(|(asked, _)| *asked == before.epoch);
        // Its own vote counts only if it has one (KIP-853).
        let said_yes = |voter: &&NodeId| {
            let other = model.host_of(**voter);
            **voter == node || others.zip(other).is_some_and(|((_, hosts), other)| hosts.contains(&other))
        };
        let (yes, all) = (voters.iter().filter(said_yes).count(), voters.len());
        (2 * yes <= all)
            .then(|| format!("raises the epoch to {epoch} although {yes} of {all} voters would vote for it"))
    }
}

impl Check for PreVoteQuiet {
    fn interest(&self) -> Interest {
        Interest::PRE_VOTE.and(Interest::QUORUM_ROLE)
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, found: &mut Findings) {
        let (Fact::Node(observation), Some(host)) = (&event.fact, event.host) else { return };
        let wrong = match observation {
            Observation::PreVoteGranted { epoch, candidate } => {
                self.said_yes(host, *epoch, *candidate, model, found)
            }
            Observation::QuorumRoleChanged { epoch, role: QuorumRole::Candidate, .. } => {
                self.stands(host, *epoch, step, model, found)
            }
            Observation::QuorumRoleChanged { role, .. } => {
                if *role == QuorumRole::Prospective {
                    // A new question: what was said to an earlier one does not count.
                    self.granted.extend(model.node_of(host).map(|node| (node, Default::default())));
                }
                return;
            }
            _ => return,
        };
        found.examined += 1;
        if let Some(what) = wrong {
            let summary = format!("{}: {what}", model.name(host));
            found.violation(Violation::seen_at(event, model, None, summary));
        }
    }
}

/// A pure broker only follows or looks for a leader; each role names the leader that belongs to it; nobody goes from one
/// role to another in a way that the protocol does not know (above all: nobody takes up an epoch that it led before it
/// booted); and no node hears of two leaders of one epoch. Source, K02, VK 996 `ValidRolesAndStates`,
/// AK `QuorumState`, `hasConsistentLeader`.
#[derive(Debug, Default)]
pub struct QuorumRolesLegal {
    /// The leader of its newest epoch that each node has heard of.
    heard: VecMap<HostId, (LeaderEpoch, NodeId)>,
    reported: VecSet<HostId>,
}

impl QuorumRolesLegal {
    fn two_leaders(&mut self, host: HostId, now: &QuorumState, model: &Model) -> Option<String> {
        let leader = now.leader?;
        let (epoch, known) = self.heard.insert(host, (now.epoch, leader))?;
        (epoch == now.epoch && known != leader && !model.cluster().may_elect_again(epoch))
            .then(|| format!("takes {known} and then {leader} for the leader of epoch {epoch}"))
    }
}

/// Does the role name the leader that belongs to it?
fn names_its_leader(now: &QuorumState, node: NodeId) -> bool {
    match now.role {
        QuorumRole::Leader => now.leader == Some(node),
        QuorumRole::Follower => now.leader.is_some_and(|leader| leader != node),
        QuorumRole::Candidate | QuorumRole::Unattached => now.leader.is_none(),
        QuorumRole::Prospective | QuorumRole::Resigned => true,
    }
}

/// May a node go from `before` (`None`: it boots) to `now`?
fn is_known(before: Option<&QuorumState>, now: &QuorumState) -> bool {
    use QuorumRole::{Candidate, Follower, Leader, Prospective, Resigned, Unattached};
    let Some(before) = before else { return now.role != Leader };
    if now.epoch != before.epoch {
        // Whoever leads or gives up does so in the epoch in which it was a candidate, or led.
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

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, found: &mut Findings) {
        let (Fact::Node(Observation::QuorumRoleChanged { .. }), Some(host)) = (&event.fact, event.host)
        else {
            return;
        };
        let (Some(now), Some(node)) = (model.quorum_state(host).copied(), model.node_of(host)) else {
            return;
        };
        found.compared(1);
        let kind = model.config().hosts.get(host.0 as usize);
        let may_vote = !matches!(kind, Some(HostKind::Node { is_controller: false, .. }));
        let role = now.role;
        let epoch = now.epoch;
        let twice = self.two_leaders(host, &now, model);
        let what = if !may_vote && !matches!(role, QuorumRole::Unattached | QuorumRole::Follower) {
            format!("is no voter and becomes {role:?}")
        } else if !names_its_leader(&now, node) {
            let leader = now.leader.map_or("nobody".to_owned(), |leader| leader.to_string());
            format!("becomes {role:?} in epoch {epoch} with {leader} as leader")
        } else if !is_known(step.quorum_state_before.as_ref(), &now) {
            let before = step.quorum_state_before;
            let from =
                before.map_or("at boot".to_owned(), |b| format!("from {:?} in epoch {}", b.role, b.epoch));
            format!("becomes {role:?} in epoch {epoch} {from}")
        } else if let Some(twice) = twice {
            twice
        } else {
            return;
        };
        if self.reported.insert(host) {
            let summary = format!("{} {what} (metadata quorum)", model.name(host));
            found.violation(Violation::seen_at(event, model, None, summary));
        }
    }
}

/// A leader of the metadata quorum that is cut off gives up 1.5 fetch time-outs after a majority fetched last; a new one
/// cannot be elected earlier than one fetch time-out after that. So two running nodes may both be the active controller for
/// a moment, but not for longer than [`SingleActive::FETCH_TIMEOUTS`] fetch time-outs. Source: K05, KAFKA-15489, Q-1.
///
/// A machine that is paused does not count: it answers nobody.
#[derive(Debug, Default)]
pub struct SingleActive {
    bound: Duration,
    /// By host: does it say that it is active?
    active: Vec<bool>,
    /// Since when two are.
    since: Option<(Instant, [HostId; 2])>,
}

impl SingleActive {
    /// How many fetch time-outs two controllers may both be active.
    const FETCH_TIMEOUTS: u32 = 3;

    /// Who is active and runs, if there are two.
    fn two(&self, model: &Model) -> Option<[HostId; 2]> {
        let runs = |host: &HostId| model.runs(*host);
        let said = self.active.iter().enumerate().filter(|(_, active)| **active);
        let mut both = said.map(|(index, _)| HostId(index as u32)).filter(runs);
        Some([both.next()?, both.next()?])
    }

    /// What is wrong about the time that ends now.
    fn over(&self, now: Instant, model: &Model) -> Option<(Instant, String)> {
        let (since, [one, other]) = self.since?;
        let lasted = now - since;
        (lasted > self.bound).then(|| {
            let (one, other) = (model.name(one), model.name(other));
            let (ms, bound) = (lasted.as_millis(), self.bound.as_millis());
            let what = format!(
                "{one} and {other} are both the active controller for {ms} ms ({bound} ms are allowed)"
            );
            (since, what)
        })
    }

    fn look(&mut self, event: &TraceEvent, model: &Model, found: &mut Findings) {
        match (self.two(model), self.since) {
            (Some(_), Some(_)) | (None, None) => {}
            (Some(both), None) => self.since = Some((event.at, both)),
            (None, Some(_)) => {
                if let Some((since, summary)) = self.over(event.at, model) {
                    found.violation(begun(Violation::seen_at(event, model, None, summary), since));
                }
                self.since = None;
            }
        }
    }
}

fn begun(mut violation: Violation, since: Instant) -> Violation {
    let what = "from here on two controllers are active".to_owned();
    violation.steps.push(EvidenceStep::new(violation.event, since, None, what));
    sort_by_key(&mut violation.steps, |step| step.at);
    violation
}

impl Check for SingleActive {
    fn new(config: &JudgeConfig) -> Self {
        let active = vec![false; config.hosts.len()];
        let bound = config.quorum_fetch_timeout * Self::FETCH_TIMEOUTS + config.clocks_lose;
        SingleActive { bound, active, ..SingleActive::default() }
    }

    fn interest(&self) -> Interest {
        Interest::CONTROLLER.and(Interest::STARTED).and(Interest::STOPPED).and(Interest::PAUSED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, found: &mut Findings) {
        let Some(host) = event.host else { return };
        let Some(active) = self.active.get_mut(host.0 as usize) else { return };
        match &event.fact {
            Fact::Node(Observation::ControllerActive { active: says, .. }) => {
                *active = *says;
                found.evaluations += u64::from(*says);
                found.examined += 1;
            }
            // The end of the run stops everybody: that is judged with the rest of the end.
            Fact::World(WorldFact::Stopped { kind: StopKind::End }) => return,
            Fact::World(WorldFact::Stopped { .. } | WorldFact::Started { .. }) => *active = false,
            _ => {}
        }
        self.look(event, model, found);
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        if let Some((since, summary)) = self.over(end.at, model) {
            found.violation(begun(Violation::seen_at_end(end, model, None, summary), since));
        }
    }
}

#[cfg(test)]
mod tests {
    use QuorumRole::{Candidate, Follower, Leader, Prospective, Resigned, Unattached};

    use super::*;
    use crate::fixture::*;
    use crate::{CheckResult, JudgeConfig};

    mod pre_vote {
        use super::*;

        const NAME: &str = "pre-vote-quiet";

        fn role(epoch: i32, role: QuorumRole) -> Observation {
            Observation::QuorumRoleChanged { epoch, role, leader: None }
        }

        fn yes(epoch: i32, candidate: i32) -> Observation {
            Observation::PreVoteGranted { epoch, candidate: NodeId(candidate) }
        }

        /// Three nodes, each of which takes `voters` for the voters.
        fn booted(voters: &[i32]) -> TraceBuilder {
            let mut trace = TraceBuilder::with(quorum());
            for host in 0..3 {
                trace.node(host, Observation::VotersKnown { offset: -1, voters: nodes(voters) });
            }
            trace
        }

        /// Node 1 lost its leader in epoch 3 and asks.
        fn asking() -> TraceBuilder {
            let mut trace = booted(&[0, 1, 2]);
            trace.node(0, role(3, QuorumRole::Leader)).node(2, role(3, QuorumRole::Unattached));
            trace.node(1, role(3, QuorumRole::Follower)).node(1, role(3, QuorumRole::Prospective));
            trace
        }

        #[test]
        fn a_candidate_that_a_majority_would_elect_is_accepted() {
            let mut trace = asking();
            trace.node(2, yes(3, 1)).node(1, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), CheckResult::Held);
        }

        #[test]
        fn a_late_answer_to_an_earlier_question_takes_nothing_away() {
            let mut trace = booted(&[0, 1, 2]);
            trace.node(1, role(3, QuorumRole::Follower)).node(1, role(3, QuorumRole::Prospective));
            trace.node(2, yes(3, 1)).node(0, yes(2, 1)).node(1, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), CheckResult::Held);
        }

        #[test]
        fn q_18_a_candidate_that_nobody_or_an_earlier_question_supports_is_rejected() {
            let mut trace = asking();
            trace.node(1, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
            let mut trace = asking();
            trace
                .node(2, yes(3, 1))
                .node(1, role(3, QuorumRole::Follower))
                .node(1, role(3, QuorumRole::Prospective));
            trace.node(1, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn q_18_a_candidate_in_a_quorum_where_nobody_asks_first_is_rejected() {
            let mut trace = booted(&[0, 1, 2]);
            trace.node(1, role(3, QuorumRole::Follower)).node(1, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn kip_853_those_count_who_vote_now() {
            for (voters, now, expected) in [
                (&[0, 1, 2, 3][..], None, CheckResult::Violated),
                (&[0, 1, 2, 3], Some(&[0, 1, 2][..]), CheckResult::Held),
                (&[0, 1, 2], Some(&[0, 1, 2, 3]), CheckResult::Violated),
                (&[0, 1, 2], Some(&[0, 2, 3]), CheckResult::Violated),
            ] {
                let mut trace = booted(voters);
                if let Some(now) = now {
                    trace.node(1, Observation::VotersChanged { offset: 5, voters: nodes(now) });
                }
                trace.node(1, role(3, QuorumRole::Follower)).node(1, role(3, QuorumRole::Prospective));
                trace.node(2, yes(3, 1)).node(1, role(4, QuorumRole::Candidate));
                assert_eq!(trace.outcome(NAME), expected, "{voters:?} {now:?}");
            }
        }

        #[test]
        fn q_18_a_leader_that_would_vote_for_another_is_rejected() {
            let mut trace = asking();
            trace.node(0, yes(3, 1));
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn a_candidacy_taken_up_again_at_boot_is_accepted() {
            let mut trace = asking();
            trace.node(2, yes(3, 1)).node(0, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), CheckResult::Violated, "it was the leader");
            let mut trace = TraceBuilder::with(quorum());
            trace.node(1, yes(3, 2)).node(0, role(4, QuorumRole::Candidate));
            assert_eq!(trace.outcome(NAME), CheckResult::Held);
        }
    }

    mod roles {
        use super::*;

        fn outcome(config: JudgeConfig, host: u32, roles: &[(i32, QuorumRole, Option<i32>)]) -> CheckResult {
            let mut trace = TraceBuilder::with(config);
            for (epoch, role, leader) in roles {
                let (epoch, role, leader) = (*epoch, *role, leader.map(NodeId));
                trace.node(host, Observation::QuorumRoleChanged { epoch, role, leader });
            }
            trace.outcome("quorum-roles-legal")
        }

        #[test]
        fn a_life_of_a_voter_is_accepted() {
            let life = [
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
            assert_eq!(outcome(quorum(), 1, &life), CheckResult::Held);
        }

        #[test]
        fn q_13_steps_that_the_protocol_does_not_know_are_rejected() {
            for life in [
                &[(1, Leader, Some(1))][..],
                &[(1, Unattached, None), (2, Leader, Some(1))],
                &[(1, Candidate, None), (1, Leader, Some(1)), (1, Follower, Some(2))],
                &[(1, Follower, Some(2)), (1, Follower, Some(0))],
                &[(1, Follower, Some(2)), (1, Candidate, None)],
                &[(1, Follower, Some(1))],
                &[(1, Candidate, None), (1, Leader, Some(2))],
                &[(1, Follower, Some(2)), (0, Unattached, None)],
            ] {
                assert_eq!(outcome(quorum(), 1, life), CheckResult::Violated, "{life:?}");
            }
        }

        #[test]
        fn q_12_a_broker_that_stands_for_election_is_rejected() {
            assert_eq!(outcome(config(), 1, &[(1, Follower, Some(3000))]), CheckResult::Held);
            assert_eq!(outcome(config(), 1, &[(1, Prospective, None)]), CheckResult::Violated);
        }
    }

    mod single_active {
        use super::*;

        const NAME: &str = "single-active-controller";

        fn active(epoch: i32, active: bool) -> Observation {
            Observation::ControllerActive { epoch, active }
        }

        /// Node 0 is active, then node 1 too; node 0 gives up after so many milliseconds.
        fn overlap(ms: u64) -> TraceBuilder {
            let mut trace = TraceBuilder::with(quorum());
            (0..3).for_each(|host| {
                trace.world(host, WorldFact::Started { incarnation: 0 });
            });
            trace.node(0, active(1, true)).node(1, active(2, true)).wait(ms);
            trace
        }

        #[test]
        fn k05_a_short_overlap_is_accepted_and_a_long_one_rejected() {
            for (ms, expected) in [(5_000, CheckResult::Held), (7_000, CheckResult::Violated)] {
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
            for fact in
                [WorldFact::Paused, WorldFact::Stopped { kind: StopKind::Halt { reason: String::new() } }]
            {
                let mut trace = overlap(1_000);
                trace.world(0, fact).wait(60_000).node(1, active(2, false));
                assert_eq!(trace.outcome(NAME), CheckResult::Held);
            }
        }
    }
}
