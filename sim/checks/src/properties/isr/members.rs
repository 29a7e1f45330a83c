//! Checks of ISR shrinking.
//!
//! - `isr-shrinks` (REP-7): a follower that makes no progress is removed from the ISR within a bounded time.
//! - `isr-stable`: without faults, no replica repeatedly drops out of the ISR.

use std::collections::BTreeMap;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NodeId};
use broker::time::{Duration, Instant};
use broker::trace::{AppendRole, Election, Observation};
use plan::HostId;
use plan::trace::{EventData, HostState, StopKind, TraceEvent, WorldEvent};
use state::dense_map::slot;
use state::{EndOfRun, Model, ModelStep, PartitionStep};

use crate::{Check, Findings, Interest};

/// What is known of the leader of one partition.
#[derive(Debug, Clone, Default)]
struct LeaderState {
    /// The leader of the newest epoch, while it runs.
    host: Option<HostId>,
    /// The leader epoch, as known to the leader.
    epoch: LeaderEpoch,
    /// Whether the leader has proposed an ISR change and is waiting for the response.
    has_pending_proposal: bool,
    /// The ISR members that lag and make no progress, each with the time since when.
    stuck: BTreeMap<NodeId, Instant>,
}

/// Checks that a leader proposes to remove an ISR member that has lagged without progress for 1.5 times
/// `replica.lag.time.max.ms`. Until it does, nothing is committed. Source: REP-6, REP-7.
///
/// Not checked while the leader is paused or waits for the response to an earlier proposal. The leader learns
/// what a follower lost in a crash only from its next fetch. Until then, the follower lacks only what was
/// written since (`Replica.isCaughtUp`).
#[derive(Debug, Default)]
pub struct IsrShrinks {
    /// The leader's state, by log.
    leader_state: Vec<LeaderState>,
}

impl IsrShrinks {
    /// The extra time allowed for a fetch in flight and for a late timer.
    const SLACK: Duration = Duration::from_secs(2);

    /// Starts tracking a leader that has no pending ISR change.
    fn begin(&mut self, log: usize, host: HostId, now: Instant, model: &Model) {
        let epoch = model.log(log).newest_epoch;
        *slot(&mut self.leader_state, log) =
            LeaderState { host: Some(host), epoch, ..LeaderState::default() };
        self.mark_lagging(log, now, model);
    }

    /// Marks lagging ISR members as stuck from now on, unless they already are.
    fn mark_lagging(&mut self, log: usize, now: Instant, model: &Model) {
        let leader_state = slot(&mut self.leader_state, log);
        let (Some(leader), Some(state)) = (leader_state.host, &model.log(log).partition) else { return };
        // A stale leader cannot change the ISR, and the new leader (possibly the same broker in a new epoch)
        // may not know yet that it leads.
        let is_stale =
            state.leader != model.node_of(leader) || leader_state.epoch != model.log(log).newest_epoch;
        if is_stale || leader_state.has_pending_proposal || model.cluster().state(leader) == HostState::Paused
        {
            return;
        }
        let replica = |host| model.log(log).replica(host);
        let leader_end = replica(leader).map_or(0, |replica| replica.chain.end());
        // The leader still assumes the log end offset of the last fetch, even if a crash has lost records
        // since.
        let known_end = |member: NodeId| {
            let replica = model.host_of(member).and_then(replica)?;
            let lost = if model.is_serving(member) { None } else { replica.lost.as_ref() };
            Some(replica.chain.end().max(lost.map_or(0, |lost| lost.to)))
        };
        for member in &state.isr {
            if !leader_state.stuck.contains_key(member) && known_end(*member).unwrap_or(0) < leader_end {
                leader_state.stuck.insert(*member, now);
            }
        }
    }

    /// Ends the wait for this member, or for all members, and reports a violation if it took too long.
    fn evaluate(
        &mut self,
        log: usize,
        member: Option<NodeId>,
        event: &TraceEvent,
        model: &Model,
        findings: &mut Findings,
    ) {
        if slot(&mut self.leader_state, log).stuck.is_empty() {
            return;
        }
        let max_lag =
            model.config().broker().replica_lag_time_max * 3 / 2 + Self::SLACK + model.nodes_clock_loss();
        let leader_state = slot(&mut self.leader_state, log);
        let is_match = |id: &NodeId, _: &mut Instant| member.is_none_or(|member| member == *id);
        let over: Vec<(NodeId, Instant)> = leader_state.stuck.extract_if(.., is_match).collect();
        let leader = leader_state.host.and_then(|host| model.node_of(host));
        if model.log(log).is_deleted || leader.is_some_and(|leader| model.is_offline(model.log(log), leader))
        {
            return;
        }
        findings.evaluations += over.len() as u64;
        for (member, since) in over.into_iter().filter(|(_, since)| event.at - *since > max_lag) {
            let summary = format!(
                "broker {member} stayed in the ISR of {} although it had replicated nothing since {since}, \
                 longer than replica.lag.time.max.ms allows",
                model.log(log).id
            );
            findings.report(event, model, Some(log), summary);
        }
    }

    fn on_node_event(
        &mut self,
        event: &TraceEvent,
        observation: &Observation,
        step: &ModelStep,
        model: &Model,
        findings: &mut Findings,
    ) {
        let (Some(log), Some(host)) = (step.log, event.host) else { return };
        let is_leader = |leader_state: &LeaderState| leader_state.host == Some(host);
        let newest = model.log(log).newest_epoch;
        match observation {
            Observation::Appended { role: AppendRole::Leader(_), .. }
                if is_leader(slot(&mut self.leader_state, log)) =>
            {
                self.mark_lagging(log, event.at, model);
            }
            Observation::Appended { role: AppendRole::Follower, .. } => {
                self.evaluate(log, model.node_of(host), event, model, findings);
                self.mark_lagging(log, event.at, model);
            }
            Observation::BecameLeader { leader_epoch, .. } if *leader_epoch == newest => {
                self.begin(log, host, event.at, model);
            }
            Observation::IsrProposed { leader_epoch, .. } if *leader_epoch == newest => {
                *slot(&mut self.leader_state, log) = LeaderState {
                    host: Some(host),
                    epoch: newest,
                    has_pending_proposal: true,
                    ..LeaderState::default()
                };
            }
            Observation::IsrCommitted { leader_epoch, .. } if *leader_epoch == newest => {
                self.begin(log, host, event.at, model);
            }
            // The controller has changed the partition, which ends the wait.
            Observation::MetadataCommitted { .. } if step.partition.is_some() => {
                self.evaluate(log, None, event, model, findings);
                self.mark_lagging(log, event.at, model);
            }
            _ => {}
        }
    }

    /// Re-evaluates follower lag in the partitions whose leader stops, pauses or resumes. Those partitions
    /// then wait for the leader, not for its followers.
    fn on_world_event(&mut self, host: HostId, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let led: Vec<usize> =
            (0..self.leader_state.len()).filter(|log| self.leader_state[*log].host == Some(host)).collect();
        for log in led {
            self.evaluate(log, None, event, model, findings);
            match &event.data {
                EventData::World(WorldEvent::Stopped { .. }) => {
                    self.leader_state[log] = LeaderState::default()
                }
                _ => self.mark_lagging(log, event.at, model),
            }
        }
    }
}

impl Check for IsrShrinks {
    fn interest(&self) -> Interest {
        Interest::PARTITION_APPENDED
            .and(Interest::METADATA)
            .and(Interest::BECAME_LEADER)
            .and(Interest::LEADER_ISR)
            .and(Interest::STOPPED)
            .and(Interest::PAUSED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        findings.examined += 1;
        match (&event.data, event.host) {
            (EventData::Node(observation), _) => {
                self.on_node_event(event, observation, step, model, findings)
            }
            (EventData::World(_), Some(host)) => self.on_world_event(host, event, model, findings),
            _ => {}
        }
    }
}

/// Checks that no broker is removed twice from the ISR of a partition during fault-free periods. Source: ours
/// (ISR flapping; liveness of REP-6, REP-7).
///
/// A fault-free period begins `IsrStable::RECOVERY_TIME` plus `replica.lag.time.max.ms` after the last
/// fault fired or healed, or a host started. There is none if network latency alone can make a follower or a
/// heartbeat late. A broker in controlled shutdown leaves before it stops, which does not count.
#[derive(Debug, Default)]
pub struct IsrStable {
    last_fault_at: Instant,
    /// How often each replica left the ISR during fault-free periods.
    left: VecMap<(usize, NodeId), u32>,
    was_fault_free: bool,
}

impl IsrStable {
    /// How long the cluster may take to recover from the last fault: sessions, registrations, elections.
    const RECOVERY_TIME: Duration = Duration::from_secs(20);
    /// How often a replica may leave the ISR in fault-free periods. Once can be due to a slow link.
    const ALLOWED_SHRINKS: u32 = 1;
    fn is_fault_free(&self, now: Instant, model: &Model) -> bool {
        let hosts = 0..model.config().plan.hosts.len() as u32;
        let mut nodes = hosts.map(plan::HostId).filter(|host| model.is_server(*host));
        model.config().has_steady_network
            && !model.is_disturbed(|host| model.is_server(host))
            && now - self.last_fault_at >= Self::RECOVERY_TIME + model.config().broker().replica_lag_time_max
            && nodes.all(|node| model.is_running(node))
    }

    /// Counts the replicas that this change removes from the ISR. Describes one that has now left too often
    /// without a fault.
    fn count_shrinks(
        &mut self,
        change: &PartitionStep,
        model: &Model,
        findings: &mut Findings,
    ) -> Option<String> {
        let log = model.log(change.log);
        let (before, now) = (change.before.as_ref()?, log.partition.as_ref()?);
        if change.election == Election::Unclean {
            return None;
        }
        let removed =
            before.isr.iter().filter(|member| !now.isr.contains(member) && now.replicas.contains(member));
        let is_shutting_down =
            |member: NodeId| model.cluster().broker(member).is_some_and(|broker| broker.is_shutting_down);
        let mut flapping = None;
        for member in removed.filter(|member| !is_shutting_down(**member)) {
            findings.evaluations += 1;
            let times = self.left.entry((change.log, *member)).or_default();
            *times += 1;
            if *times == Self::ALLOWED_SHRINKS + 1 {
                flapping = Some(*member);
            }
        }
        let member = flapping?;
        let times = Self::ALLOWED_SHRINKS + 1;
        Some(format!("broker {member} left the ISR of {} {times} times while no fault was active", log.id))
    }
}

impl Check for IsrStable {
    fn interest(&self) -> Interest {
        Interest::METADATA.and(Interest::FAULT).and(Interest::HOST_STATE)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let EventData::World(data) = &event.data {
            // The end of the run stops every host, which must not end the fault-free period.
            let is_end = matches!(data, WorldEvent::Stopped { kind: StopKind::End });
            if !is_end && step.fault.as_ref().is_none_or(|fault| fault.size.is_none()) {
                self.last_fault_at = event.at;
            }
            return;
        }
        let Some(change) = &step.partition else { return };
        findings.examined += 1;
        if !self.is_fault_free(event.at, model) {
            return;
        }
        self.was_fault_free = true;
        if let Some(summary) = self.count_shrinks(change, model, findings) {
            findings.report(event, model, Some(change.log), summary);
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        // A fault-free period in which no replica left the ISR counts as an evaluation.
        if self.was_fault_free || self.is_fault_free(end.at, model) {
            findings.evaluations += model.logs().filter(|(_, log)| log.partition.is_some()).count() as u64;
        }
    }
}

#[cfg(test)]
mod tests {
    use plan::HostId;
    use plan::trace::CrashMode;
    use scenarios::model::FaultType;
    use state::CheckerConfig;

    use super::*;
    use crate::fixture::*;

    mod shrinks {
        use super::*;

        const NAME: &str = "isr-shrinks";

        /// Returns a trace in which broker 0 leads and broker 2 stops replicating.
        fn stuck() -> TraceBuilder {
            let mut trace = TraceBuilder::started(config());
            trace.isr_committed(0, 0, &[0, 1, 2]).write(0, &[1, 2], batch(0, 1, 0, 1));
            trace.write(0, &[1], batch(1, 1, 0, 2));
            trace
        }

        #[test]
        fn rep_7_a_stalled_member_that_stays_in_the_isr_is_rejected() {
            for (ms, leader_end) in [(16_000, Outcome::Held), (18_000, Outcome::Violated)] {
                let mut trace = stuck();
                trace.wait(ms).append(2, AppendRole::Follower, batch(1, 1, 0, 2));
                assert_eq!(trace.outcome(NAME), leader_end, "{ms}");
            }
        }

        #[test]
        fn a_leader_does_not_know_what_a_crashed_member_lost_until_it_fetches() {
            for (is_written, leader_end) in [(false, Outcome::Held), (true, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(config());
                trace.write(0, &[1, 2], batch(0, 1, 0, 1)).write(0, &[1, 2], batch(1, 1, 0, 2));
                trace.crash(2, CrashMode::Power).open(2, 1, &[batch(0, 1, 0, 1)]);
                trace.isr_committed(0, 0, &[0, 1, 2]);
                if is_written {
                    trace.write(0, &[1], batch(2, 1, 0, 3));
                }
                trace.wait(18_000).elect(Some(0), 0, &[0, 1]);
                assert_eq!(trace.outcome(NAME), leader_end, "{is_written}");
            }
        }

        /// The new leader never learns of its election, so no broker leads. Found by chaos/two-of-five-down,
        /// seed 205023.
        #[test]
        fn a_stale_leader_need_not_shrink_the_isr() {
            let mut trace = stuck();
            trace.elect(Some(1), 1, &[1, 2]).wait(60_000).elect(Some(2), 2, &[2]);
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        /// The leader continues in its old epoch, and its followers get nothing from it. Found by the random
        /// plan any-640024259.
        #[test]
        fn a_leader_unaware_of_its_next_epoch_need_not_shrink_the_isr() {
            for (knows_new_epoch, leader_end) in [(false, Outcome::Vacuous), (true, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(config());
                trace.elect(Some(0), 1, &[0, 1, 2]);
                if knows_new_epoch {
                    trace.lead(0, 1, 0);
                }
                trace.write(0, &[1], batch(0, 1, 0, 1)).wait(60_000);
                trace.append(2, AppendRole::Follower, batch(0, 1, 0, 1));
                assert_eq!(trace.outcome(NAME), leader_end, "{knows_new_epoch}");
            }
        }

        #[test]
        fn a_leader_with_a_pending_proposal_or_a_pause_is_accepted() {
            let proposes = Observation::IsrProposed {
                log: log(),
                leader_epoch: 0,
                from: nodes(&[0, 1, 2]),
                to: nodes(&[0, 1]),
            };
            let exemptions: [EventData; 2] =
                [EventData::Node(proposes), EventData::World(WorldEvent::Paused)];
            for exemption in exemptions {
                let mut trace = stuck();
                trace.wait(12_000).event(Some(HostId(0).0), exemption);
                trace.wait(60_000).append(2, AppendRole::Follower, batch(1, 1, 0, 2));
                assert_eq!(trace.outcome(NAME), Outcome::Held);
            }
        }
    }

    mod stable {
        use super::*;

        const NAME: &str = "isr-stable";

        fn flap(trace: &mut TraceBuilder, times: usize) {
            for _ in 0..times {
                trace.wait(1_000).elect(Some(0), 0, &[0, 1]).wait(1_000).elect(Some(0), 0, &[0, 1, 2]);
            }
        }

        #[test]
        fn a_member_that_leaves_once_is_accepted() {
            let mut trace = TraceBuilder::started(config());
            flap(trace.wait(60_000), 1);
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn a_fault_free_period_without_isr_shrinks_counts_at_the_end_of_the_run() {
            for (ms, expected) in [(60_000, Outcome::Held), (1_000, Outcome::Vacuous)] {
                let mut trace = TraceBuilder::started(config());
                trace.wait(ms).world(0, WorldEvent::Stopped { kind: StopKind::End });
                assert_eq!(trace.outcome(NAME), expected, "{ms}");
            }
        }

        #[test]
        fn a_member_that_leaves_repeatedly_is_reported_once() {
            let mut trace = TraceBuilder::started(config());
            flap(trace.wait(60_000), 5);
            assert_eq!(trace.verdict(NAME).count, 1);
        }

        #[test]
        fn only_the_broker_in_controlled_shutdown_may_leave_again() {
            for (broker, expected) in [(2, Outcome::Held), (1, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(config());
                flap(trace.wait(60_000), 1);
                trace.commit_metadata(broker::trace::MetadataEvent::BrokerShuttingDown {
                    broker: NodeId(broker),
                });
                trace.wait(1_000).elect(Some(0), 0, &[0, 1]);
                assert_eq!(trace.outcome(NAME), expected, "broker {broker}");
            }
        }

        #[test]
        fn a_network_slower_than_the_timeouts_is_not_checked() {
            let mut trace = TraceBuilder::started(CheckerConfig { has_steady_network: false, ..config() });
            flap(trace.wait(60_000), 5);
            assert_eq!(trace.outcome(NAME), Outcome::NotApplicable);
        }

        #[test]
        fn isr_shrinks_during_and_soon_after_faults_are_not_checked() {
            let mut trace = TraceBuilder::started(config());
            flap(&mut trace, 5);
            let fired = WorldEvent::FaultFired {
                id: "slow".to_owned(),
                n: 1,
                kind: FaultType::Link,
                what: String::new(),
                targets: vec![HostId(2)],
            };
            trace.event(None, EventData::World(fired));
            flap(trace.wait(60_000), 5);
            assert_eq!(trace.outcome(NAME), Outcome::Vacuous);
        }

        #[test]
        fn a_host_that_is_down_counts_as_a_fault() {
            let mut trace = TraceBuilder::started(config());
            trace.wait(60_000).crash(2, CrashMode::Process);
            flap(trace.wait(60_000), 5);
            assert_eq!(trace.outcome(NAME), Outcome::Vacuous);
        }
    }
}
