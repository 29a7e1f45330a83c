//! Liveness checks of the metadata quorum.
//!
//! - `quorum-leader-elected` (L-Q1): the metadata quorum has a leader.
//! - `voter-changes-complete` (L-Q3): every change of the voter set completes.
//! - `metadata-converges` (L-P3): every node catches up with the committed metadata.

use std::collections::VecDeque;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NodeId, Offset};
use broker::time::Instant;
use broker::trace::{Observation, QuorumRole};
use plan::HostId;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{EndOfRun, Model, ModelStep, QuorumState, node_ids};
use thiserror::Error;

use super::{Conditions, GRACE_PERIOD, running_nodes};
use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum QuorumConvergenceViolation {
    #[error("the metadata quorum has no leader in its newest epoch {newest_epoch}")]
    NoLeader { newest_epoch: LeaderEpoch },
    #[error(
        "{host} is {role:?} in quorum epoch {epoch}, expected it to follow the leader of epoch \
         {newest_epoch}"
    )]
    NotFollowing { host: String, role: QuorumRole, epoch: LeaderEpoch, newest_epoch: LeaderEpoch },
    #[error("the leader of the quorum in epoch {newest_epoch} is not the active controller")]
    LeaderNotActive { newest_epoch: LeaderEpoch },
    #[error("the voter set {voters:?} at offset {offset} is not committed")]
    VoterSetUncommitted { voters: Vec<i32>, offset: Offset },
    #[error("{host} has the voter set {voters:?}, expected {expected:?}")]
    VoterSetDiffers { host: String, voters: Vec<i32>, expected: Vec<i32> },
    #[error(
        "{host} has metadata only up to offset {high_watermark}, although offset {wanted} was committed \
         long before"
    )]
    MetadataBehind { host: String, high_watermark: Offset, wanted: Offset },
}

/// Checks that at the end a running node leads the metadata quorum in the newest known epoch, and every other
/// running voter follows it. Source: L-Q1, L-Q4, VK 853, VK 996 `EventuallyLeaderElected` and `NotStuckInProspective`.
#[derive(Debug, Default)]
pub struct QuorumLeaderElected;

impl Check for QuorumLeaderElected {
    fn interest(&self) -> Interest {
        Interest::NOTHING
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        let voters: Vec<_> = model.controllers().filter(|host| model.is_running(*host)).collect();
        let quorum_states: Vec<&QuorumState> =
            voters.iter().filter_map(|host| model.quorum_state(*host)).collect();
        let Some(newest) = quorum_states.iter().map(|quorum_state| quorum_state.epoch).max() else { return };
        let is_leader = |quorum_state: &&&QuorumState| {
            quorum_state.role == QuorumRole::Leader && quorum_state.epoch == newest
        };
        let Some(leader) = quorum_states.iter().find(is_leader) else {
            let problem = QuorumConvergenceViolation::NoLeader { newest_epoch: newest }.into();
            return conditions.require(None, Some((Instant::ZERO, problem)));
        };
        for host in &voters {
            let Some(quorum_state) = model.quorum_state(*host) else { continue };
            let follows_leader = quorum_state.epoch == newest && quorum_state.leader == leader.leader;
            let name = model.name(*host);
            let problem = QuorumConvergenceViolation::NotFollowing {
                host: name,
                role: quorum_state.role,
                epoch: quorum_state.epoch,
                newest_epoch: newest,
            }
            .into();
            conditions.require(None, (!follows_leader).then_some((quorum_state.since, problem)));
        }
        let inactive =
            (leader.since, QuorumConvergenceViolation::LeaderNotActive { newest_epoch: newest }.into());
        conditions.require(None, model.cluster().kraft_controller().is_none().then_some(inactive));
    }
}

/// A node's view of the voter set.
#[derive(Debug, Clone)]
struct VoterSetView {
    offset: Offset,
    voters: Vec<NodeId>,
    since: Instant,
}

/// Checks that at the end the newest voter set that any running node knows is committed, and every running
/// node that knows a voter set knows this one. Source: L-Q3, KIP-853, VK 853 `ReconfigurationNotStuck`.
#[derive(Debug, Default)]
pub struct VoterChangesComplete {
    views: VecMap<HostId, VoterSetView>,
    has_changed: bool,
}

impl Check for VoterChangesComplete {
    fn interest(&self) -> Interest {
        Interest::VOTERS.and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, _model: &Model, _findings: &mut Findings) {
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Node(
                Observation::VotersKnown { offset, voters } | Observation::VotersChanged { offset, voters },
            ) => {
                let now = VoterSetView { offset: *offset, voters: voters.clone(), since: event.at };
                let before = self.views.insert(host, now);
                self.has_changed |= before.is_some_and(|before| before.voters != *voters);
            }
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                self.views.remove(&host);
            }
            _ => {}
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        if !self.has_changed {
            return;
        }
        let running = || self.views.iter().filter(|(host, _)| model.is_running(**host));
        let Some((_, newest)) = running().max_by_key(|(_, view)| view.offset) else { return };
        let committed = model.metadata_log().map_or(0, |(_, log)| log.committed.end());
        let uncommitted = QuorumConvergenceViolation::VoterSetUncommitted {
            voters: node_ids(&newest.voters),
            offset: newest.offset,
        }
        .into();
        conditions.require(None, (newest.offset >= committed).then_some((newest.since, uncommitted)));
        for (host, view) in running() {
            let name = model.name(*host);
            let voters = node_ids(&view.voters);
            let problem = QuorumConvergenceViolation::VoterSetDiffers {
                host: name,
                voters,
                expected: node_ids(&newest.voters),
            }
            .into();
            conditions.require(None, (view.voters != newest.voters).then_some((newest.since, problem)));
        }
    }
}

/// Checks that at the end every running node's metadata high watermark has reached what was committed a grace
/// period earlier. Source: L-P3, VK 966 `MetadataConverges`.
#[derive(Debug, Default)]
pub struct MetadataConverges {
    /// The recent history of the metadata log's committed offset.
    committed: VecDeque<(Instant, Offset)>,
}

impl MetadataConverges {
    /// Returns the committed offset at this time, or 0 if the history does not reach back that far.
    fn committed_at(&self, at: Instant) -> Offset {
        let before = self.committed.iter().take_while(|(then, _)| *then <= at).last();
        before.map_or(0, |(_, end)| *end)
    }
}

impl Check for MetadataConverges {
    fn interest(&self) -> Interest {
        Interest::QUORUM_HIGH_WATERMARK
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        if !step.is_current_leader {
            return;
        }
        let Some((_, log)) = model.metadata_log() else { return };
        self.committed.push_back((event.at, log.committed.end()));
        // One entry older than the grace period is enough.
        while self.committed.get(1).is_some_and(|(then, _)| event.at.saturating_since(*then) > GRACE_PERIOD) {
            self.committed.pop_front();
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        let Some((index, log)) = model.metadata_log() else { return };
        let then = Instant(end.at.as_micros().saturating_sub(GRACE_PERIOD.as_micros() as u64));
        let wanted = self.committed_at(then);
        for (host, _) in running_nodes(model) {
            if model.cluster().is_zookeeper_broker(host) && model.quorum_state(host).is_none() {
                continue;
            }
            let name = model.name(host);
            let high_watermark = log.replica(host).map_or(0, |replica| replica.high_watermark);
            let problem =
                QuorumConvergenceViolation::MetadataBehind { host: name, high_watermark, wanted }.into();
            conditions.require(Some(index), (high_watermark < wanted).then_some((Instant::ZERO, problem)));
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::NodeId;
    use plan::trace::WorldEvent;
    use state::CheckerConfig;

    use super::*;
    use crate::fixture::*;

    mod quorum_leader {
        use plan::Misconfiguration;

        use super::*;

        fn outcome(quorum_states: &[(i32, QuorumRole, Option<i32>)]) -> Outcome {
            let mut trace = TraceBuilder::with(quorum());
            for (host, (epoch, role, leader)) in quorum_states.iter().enumerate() {
                trace.world(host as u32, WorldEvent::Started { incarnation: 0 });
                let epoch = *epoch;
                let role = *role;
                let leader = leader.map(NodeId);
                trace.node(host as u32, Observation::QuorumRoleChanged { epoch, role, leader });
                // The leader of epoch 9 never becomes the active controller.
                if role == QuorumRole::Leader && epoch != 9 {
                    trace.node(host as u32, Observation::ControllerActive { epoch, active: true });
                }
            }
            trace.verdict_after(60_000, "quorum-leader-elected").outcome()
        }

        #[test]
        fn a_leader_that_is_not_the_active_controller_is_a_violation() {
            let follows = (9, QuorumRole::Follower, Some(0));
            assert_eq!(outcome(&[(9, QuorumRole::Leader, Some(0)), follows, follows]), Outcome::Violated);
        }

        #[test]
        fn a_leader_that_all_voters_follow_is_accepted() {
            let follows = (2, QuorumRole::Follower, Some(0));
            assert_eq!(outcome(&[(2, QuorumRole::Leader, Some(0)), follows, follows]), Outcome::Held);
        }

        #[test]
        fn only_timeouts_that_are_too_short_permit_a_quorum_that_never_forms() {
            let too_short = Misconfiguration::without_fix("controller.quorum.request.timeout.ms=2000");
            for (blocking_setting, was_led, wanted) in [
                (Some(too_short.clone()), false, Outcome::Harm),
                (Some(too_short), true, Outcome::Violated),
                (None, false, Outcome::Violated),
            ] {
                let mut trace = TraceBuilder::with(CheckerConfig {
                    quorum_blocking_setting: blocking_setting,
                    ..quorum()
                });
                for host in 0..3 {
                    trace.world(host, WorldEvent::Started { incarnation: 0 });
                }
                if was_led {
                    trace.commit_setting("min.insync.replicas", None);
                }
                let role = QuorumRole::Unattached;
                trace.node(0, Observation::QuorumRoleChanged { epoch: 2, role, leader: None });
                let result = trace.verdict_after(60_000, "quorum-leader-elected").outcome();
                assert_eq!(result, wanted, "{was_led}");
            }
        }

        #[test]
        fn l_q1_a_quorum_without_a_leader_or_with_a_detached_voter_is_rejected() {
            let unattached = (2, QuorumRole::Unattached, None);
            assert_eq!(outcome(&[unattached, unattached, unattached]), Outcome::Violated);
            let follows = (2, QuorumRole::Follower, Some(0));
            assert_eq!(outcome(&[(2, QuorumRole::Leader, Some(0)), follows, unattached]), Outcome::Violated);
            let stale = (1, QuorumRole::Leader, Some(2));
            assert_eq!(outcome(&[(2, QuorumRole::Leader, Some(0)), follows, stale]), Outcome::Violated);
        }
    }

    mod voter_changes {
        use super::*;

        /// Runs a trace in which nodes 0 and 1 are voters and one offset is committed. Node 2 is then added
        /// at `offset`, and the nodes in `caught_up` learn of it.
        fn outcome(offset: Offset, caught_up: &[u32]) -> Outcome {
            let mut trace = committed_quorum();
            for host in 0..3 {
                trace.world(host, WorldEvent::Started { incarnation: 0 });
                trace.node(host, Observation::VotersKnown { offset: -1, voters: nodes(&[0, 1]) });
            }
            for host in caught_up {
                trace.node(*host, Observation::VotersChanged { offset, voters: nodes(&[0, 1, 2]) });
            }
            trace.verdict_after(60_000, "voter-changes-complete").outcome()
        }

        #[test]
        fn a_committed_change_known_to_all_nodes_is_accepted() {
            assert_eq!(outcome(0, &[0, 1, 2]), Outcome::Held);
            assert_eq!(outcome(0, &[]), Outcome::Vacuous);
        }

        #[test]
        fn l_q3_a_change_that_is_stuck_or_unknown_to_a_node_is_rejected() {
            assert_eq!(outcome(1, &[0, 1, 2]), Outcome::Violated);
            assert_eq!(outcome(0, &[0, 1]), Outcome::Violated);
        }
    }

    mod metadata_converges {
        use super::*;

        const NAME: &str = "metadata-converges";

        /// Runs a trace in which node 0 commits, and of the other running nodes only those in `caught_up`
        /// learn of it.
        fn outcome(caught_up: &[u32]) -> Outcome {
            let mut trace = committed_quorum();
            for host in 0..3 {
                trace.world(host, WorldEvent::Started { incarnation: 0 });
            }
            for host in caught_up {
                trace.quorum_high_watermark(*host, 0, 1, None);
            }
            trace.verdict_after(60_000, NAME).outcome()
        }

        #[test]
        fn nodes_that_have_caught_up_are_accepted() {
            assert_eq!(outcome(&[1, 2]), Outcome::Held);
        }

        #[test]
        fn l_p3_a_node_that_stays_behind_is_rejected() {
            assert_eq!(outcome(&[1]), Outcome::Violated);
        }
    }
}
