//! `isr-shrinks` (REP-7): a follower that makes no progress is removed from the ISR within a bounded time.

use std::collections::BTreeMap;

use broker::ids::{LeaderEpoch, LogId, NodeId};
use broker::time::{Duration, Instant};
use broker::trace::{AppendRole, Observation};
use plan::HostId;
use plan::trace::{EventData, HostState, TraceEvent, WorldEvent};
use state::dense_map::slot;
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum ShrinkViolation {
    #[error(
        "broker {member} stayed in the ISR of {log} although it had replicated nothing since {since}, \
         longer than replica.lag.time.max.ms allows"
    )]
    LaggingMemberKept { member: NodeId, log: LogId, since: Instant },
}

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
            let problem =
                ShrinkViolation::LaggingMemberKept { member, log: model.log(log).id.clone(), since };
            findings.report(event, model, Some(log), problem);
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
        if let (EventData::World(_), Some(host)) = (&event.data, event.host) {
            self.on_world_event(host, event, model, findings);
        }
        let Some((observation, log, host)) = step.replica_event(event) else { return };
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
            Observation::BecameLeader { leader_epoch, .. }
            | Observation::IsrCommitted { leader_epoch, .. }
                if *leader_epoch == newest =>
            {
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
            // The controller has changed the partition, which ends the wait.
            Observation::MetadataCommitted { .. } if step.partition.is_some() => {
                self.evaluate(log, None, event, model, findings);
                self.mark_lagging(log, event.at, model);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use plan::HostId;
    use plan::trace::CrashMode;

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
            for (knows_new_epoch, leader_end) in [(false, Outcome::NotChecked), (true, Outcome::Violated)] {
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
}
