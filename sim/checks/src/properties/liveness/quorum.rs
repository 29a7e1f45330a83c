//! Liveness checks of the metadata quorum.
//!
//! - `quorum-leader-elected` (L-Q1): the metadata quorum has a leader.
//! - `voter-changes-complete` (L-Q3): every change of the voter set completes.
//! - `metadata-converges` (L-P3): every node catches up with the committed metadata.
//! - `quorum-progress` (L-Q2): the records that the quorum leader appends are committed.
//! - `prospective-leaves` (L-Q4): no voter stays in the Prospective (pre-vote) state indefinitely.

use std::collections::VecDeque;

use broker::collections::VecMap;
use broker::ids::{NodeId, Offset};
use broker::time::Instant;
use broker::trace::{Observation, QuorumRole};
use plan::HostId;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{EndOfRun, Model, ModelStep, QuorumState, node_ids};

use super::{Conditions, GRACE_PERIOD, must_recover, running_nodes};
use crate::{Check, Findings, Interest};

/// Checks that at the end a running node leads the metadata quorum in the newest known epoch, and every other
/// running voter follows it. A failure is permitted if the latency between controllers exceeds their
/// timeouts. Source: L-Q1, VK 853, VK 996 `EventuallyLeaderElected`.
#[derive(Debug, Default)]
pub struct QuorumLeaderElected;

impl Check for QuorumLeaderElected {
    fn interest(&self) -> Interest {
        Interest::NOTHING
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        let voters: Vec<_> = model.controllers().filter(|host| must_recover(model, *host)).collect();
        let quorum_states: Vec<&QuorumState> =
            voters.iter().filter_map(|host| model.quorum_state(*host)).collect();
        let Some(newest) = quorum_states.iter().map(|quorum_state| quorum_state.epoch).max() else { return };
        let is_leader = |quorum_state: &&&QuorumState| {
            quorum_state.role == QuorumRole::Leader && quorum_state.epoch == newest
        };
        let Some(leader) = quorum_states.iter().find(is_leader) else {
            let description = format!("the metadata quorum has no leader in its newest epoch {newest}");
            return conditions.require(None, Some((Instant::ZERO, description)));
        };
        for host in &voters {
            let Some(quorum_state) = model.quorum_state(*host) else { continue };
            let follows_leader = quorum_state.epoch == newest && quorum_state.leader == leader.leader;
            let name = model.name(*host);
            let description = format!(
                "{name} is {:?} in quorum epoch {}, expected it to follow the leader of epoch {newest}",
                quorum_state.role, quorum_state.epoch
            );
            conditions.require(None, (!follows_leader).then_some((quorum_state.since, description)));
        }
        let inactive = (
            leader.since,
            format!("the leader of the quorum in epoch {newest} is not the active controller"),
        );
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
    known: VecMap<HostId, VoterSetView>,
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
                let before = self.known.insert(host, now);
                self.has_changed |= before.is_some_and(|before| before.voters != *voters);
            }
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                self.known.remove(&host);
            }
            _ => {}
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        if !self.has_changed {
            return;
        }
        let known = || self.known.iter().filter(|(host, _)| must_recover(model, **host));
        let Some((_, newest)) = known().max_by_key(|(_, known)| known.offset) else { return };
        let committed = model.metadata_log().map_or(0, |(_, log)| log.committed.end());
        let open = format!(
            "the voter set {:?} at offset {} is not committed",
            node_ids(&newest.voters),
            newest.offset
        );
        conditions.require(None, (newest.offset >= committed).then_some((newest.since, open)));
        for (host, known) in known() {
            let (name, own) = (model.name(*host), node_ids(&known.voters));
            let description =
                format!("{name} has the voter set {own:?}, expected {:?}", node_ids(&newest.voters));
            conditions.require(None, (known.voters != newest.voters).then_some((newest.since, description)));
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
        let Some(log) = step.log.map(|log| model.log(log)) else { return };
        if !log.id.is_metadata() {
            return;
        }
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
            let (name, known) =
                (model.name(host), log.replica(host).map_or(0, |replica| replica.high_watermark));
            let description = format!(
                "{name} has metadata only up to offset {known}, although offset {wanted} was committed long before"
            );
            conditions.require(Some(index), (known < wanted).then_some((Instant::ZERO, description)));
        }
    }
}

/// Checks that at the end the quorum leader has no record that has stayed uncommitted for long. Source: L-Q2,
/// VK 853 `ValuesEventuallyAcked`.
#[derive(Debug, Default)]
pub struct QuorumProgress {
    /// The time of the last commit.
    committed_at: Option<Instant>,
}

impl Check for QuorumProgress {
    fn interest(&self) -> Interest {
        Interest::QUORUM_HIGH_WATERMARK
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let is_quorum = step.log.is_some_and(|log| model.log(log).id.is_metadata());
        if is_quorum && step.is_current_leader {
            self.committed_at = Some(event.at);
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        let Some((index, log)) = model.metadata_log() else { return };
        let leads = |host: plan::HostId| {
            model
                .quorum_state(host)
                .is_some_and(|s| s.role == QuorumRole::Leader && s.epoch >= log.newest_epoch)
        };
        let leader = running_nodes(model).map(|(host, _)| host).find(|host| leads(*host));
        let Some(leader) = leader else { return };
        let written = log.replica(leader).map_or(0, |replica| replica.chain.end());
        let committed = log.committed.end();
        let name = model.name(leader);
        let description = format!(
            "{name} has appended to the metadata log up to offset {written}, but it is committed only up to {committed}"
        );
        let since = self.committed_at.unwrap_or(Instant::ZERO);
        conditions.require(Some(index), (written > committed).then_some((since, description)));
    }
}

/// Checks that at the end no running quorum node has been requesting pre-votes for long: each is a follower,
/// the leader or a candidate. Source: L-Q4, KIP-996, VK 996 `NotStuckInProspective`.
#[derive(Debug, Default)]
pub struct ProspectiveLeaves {
    /// The number of times that a node left the Prospective state.
    left: u64,
}

impl Check for ProspectiveLeaves {
    fn interest(&self) -> Interest {
        Interest::QUORUM_ROLE
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, _model: &Model, _findings: &mut Findings) {
        if let EventData::Node(Observation::QuorumRoleChanged { role, .. }) = &event.data {
            let was_prospective =
                step.quorum_state_before.is_some_and(|before| before.role == QuorumRole::Prospective);
            self.left += u64::from(was_prospective && *role != QuorumRole::Prospective);
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let mut conditions = Conditions { end, model, findings };
        let quorum_states =
            running_nodes(model).filter_map(|(host, _)| Some((host, model.quorum_state(host)?)));
        let prospective =
            quorum_states.filter(|(_, quorum_state)| quorum_state.role == QuorumRole::Prospective);
        for (host, quorum_state) in prospective {
            let description = format!(
                "{} is still Prospective (requesting pre-votes) in epoch {}",
                model.name(host),
                quorum_state.epoch
            );
            conditions.require(None, Some((quorum_state.since, description)));
        }
        conditions.count_met(self.left);
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::NodeId;
    use broker::trace::{AppendRole, ConfigResource, MetadataEvent, Observation};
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
                let (epoch, role, leader) = (*epoch, *role, leader.map(NodeId));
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
            let too_short =
                Misconfiguration::with_suggestion("controller.quorum.request.timeout.ms=2000", "another");
            for (blocking_setting, was_led, wanted) in [
                (Some(too_short.clone()), false, Outcome::Harm),
                (Some(too_short), true, Outcome::Violated),
                (None, false, Outcome::Violated),
            ] {
                let mut trace = TraceBuilder::with(CheckerConfig {
                    quorum_blocking_setting: blocking_setting,
                    ..quorum()
                });
                trace.world(0, WorldEvent::Started { incarnation: 0 });
                if was_led {
                    let (resource, name) =
                        (ConfigResource::Topic("orders".into()), "min.insync.replicas".to_owned());
                    trace.commit_metadata(MetadataEvent::ConfigChanged { resource, name, value: None });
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

    mod quorum_progress {
        use super::*;

        /// Runs a trace in which node 0 leads, has committed everything, and then appends more if
        /// `writes_more`.
        fn outcome(writes_more: bool) -> Outcome {
            let mut trace = committed_quorum();
            trace.world(0, WorldEvent::Started { incarnation: 0 });
            let leader = Some(NodeId(0));
            trace.node(0, Observation::QuorumRoleChanged { epoch: 1, role: QuorumRole::Leader, leader });
            if writes_more {
                trace.quorum_append(0, AppendRole::Leader(1), batch(1, 1, 1, 2));
            }
            trace.verdict_after(60_000, "quorum-progress").outcome()
        }

        #[test]
        fn a_log_that_is_committed_is_accepted() {
            assert_eq!(outcome(false), Outcome::Held);
        }

        #[test]
        fn l_q2_a_record_that_is_never_committed_is_rejected() {
            assert_eq!(outcome(true), Outcome::Violated);
        }
    }

    mod prospective {
        use super::*;

        fn prospective() -> TraceBuilder {
            let mut trace = TraceBuilder::with(quorum());
            trace.world(1, WorldEvent::Started { incarnation: 0 });
            trace.node(
                1,
                Observation::QuorumRoleChanged { epoch: 2, role: QuorumRole::Prospective, leader: None },
            );
            trace
        }

        #[test]
        fn a_node_that_finds_its_leader_is_accepted() {
            let mut trace = prospective();
            let leader = Some(NodeId(0));
            trace.node(1, Observation::QuorumRoleChanged { epoch: 2, role: QuorumRole::Follower, leader });
            assert_eq!(trace.verdict_after(60_000, "prospective-leaves").outcome(), Outcome::Held);
        }

        #[test]
        fn l_q4_a_node_stuck_in_prospective_is_rejected() {
            assert_eq!(
                prospective().verdict_after(60_000, "prospective-leaves").outcome(),
                Outcome::Violated
            );
        }
    }
}
