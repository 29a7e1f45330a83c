//! The `candidates-kept` check (CTL-5, ELR-1): the controller does not discard a replica that could lead
//! without data loss.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, NodeId};
use broker::time::Instant;
use broker::trace::{Election, MetadataEvent, Observation, PartitionSnapshot};
use plan::HostId;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::{EndOfRun, LogModel, Model, ModelStep, PartitionStep, effective_min_isr};
use thiserror::Error;

use super::is_candidate;
use crate::{Check, Findings, Interest, Problem, Violation};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum ElectionViolation {
    #[error("the ISR has {isr_size} members after an unclean election, expected only broker {leader}")]
    IsrAfterUncleanElection { isr_size: usize, leader: NodeId },
    #[error(
        "a later replica is elected, expected broker {node}, which comes first and has as many committed \
         records"
    )]
    EarlierReplicaSkipped { node: NodeId },
    #[error("broker {leader} is elected uncleanly, expected a clean election of broker {node}")]
    NeedlessUncleanElection { leader: NodeId, node: NodeId },
    #[error(
        "the ISR is below min.insync.replicas={min_isr}, expected broker {node} to be an eligible leader \
         replica"
    )]
    NotKeptEligible { min_isr: i32, node: NodeId },
    #[error("the controller removes broker {node} from the ISR, expected a working replica to stay")]
    WorkingReplicaRemoved { node: NodeId },
}

/// An unclean election is the last resort: it happens only if no member of the ISR and no eligible leader
/// replica can lead. While the ISR is smaller than `min.insync.replicas`, its former members and the eligible
/// leader replicas stay eligible. Source: CTL-5, ELR-1; KIP-966, `PartitionChangeBuilder`.
///
/// A new leader is the first replica in the assignment that can be elected, and after an unclean election
/// it is alone in the ISR. The controller removes a member of the ISR only if its broker has failed or the leader asks for it.
///
/// The record that fences or registers a broker can follow the partition changes that it causes. A change is
/// therefore decided after the other records of its batch, which are committed at the same instant.
#[derive(Debug, Default)]
pub struct CandidatesKept {
    /// The simulated time at which the latest metadata record was committed.
    at: Instant,
    /// The brokers that were fenced or entered controlled shutdown in the latest committed metadata records
    /// (those committed at time `at`). An election in those records may skip these brokers.
    stopped: VecSet<NodeId>,
    /// The brokers that were registered or unregistered in the metadata records committed at time `at`. These
    /// brokers may have lost data.
    registered: VecSet<NodeId>,
    /// The topics whose eligible leader replicas were cleared at time `at` by a change of `min.insync.replicas`
    /// or of a feature (ELR-5); `None` stands for all topics.
    cleared: Vec<Option<String>>,
    pending_violations: Vec<(NodeId, Omission, Violation)>,
    /// The members of an ISR, by log, whose brokers have registered again since they joined it.
    removable: VecSet<(usize, NodeId)>,
    /// The members whose removal a leader has proposed, with its leader epoch.
    proposed: VecMap<(usize, NodeId), LeaderEpoch>,
    /// The brokers that are shutting down, or have a failed log directory.
    failing: VecSet<HostId>,
}

#[derive(Debug)]
enum Omission {
    /// It was not elected, or not kept in the ISR.
    NotUsed,
    NotEligible {
        topic: Arc<str>,
    },
}

/// Returns whether the controller has no reason to keep this replica from leading.
fn can_lead(node: NodeId, log: &LogModel, model: &Model) -> bool {
    let replica = model.replica_on(log, node);
    model.is_serving(node)
        && model.cluster().broker(node).is_some_and(|broker| !broker.is_shutting_down)
        && replica.is_some_and(|replica| !replica.is_offline && !replica.has_stale_directory)
}

/// Returns the replica that should have been elected in place of a new leader.
fn skipped_replica(
    before: &PartitionSnapshot,
    now: &PartitionSnapshot,
    log: &LogModel,
    model: &Model,
) -> Option<NodeId> {
    let leader =
        now.leader.filter(|leader| before.leader != Some(*leader) && before.last_known_elr != [*leader])?;
    let held = |node| {
        model
            .replica_on(log, node)
            .map_or(0, |replica| replica.chain.divergence_offset(&log.committed))
            .max(log.start)
    };
    let mut earlier = now.replicas.iter().copied().take_while(|node| *node != leader);
    earlier.find(|node| {
        let is_in_sync = before.isr.contains(node) && now.isr.contains(node);
        let is_preferable = is_in_sync || (!is_candidate(before, leader) && held(*node) > held(leader));
        is_preferable && !now.removing.contains(node) && can_lead(*node, log, model)
    })
}

impl CandidatesKept {
    fn on_partition_changed(
        &mut self,
        event: &TraceEvent,
        change: &PartitionStep,
        model: &Model,
        findings: &mut Findings,
    ) {
        let log = model.log(change.log);
        let (Some(before), Some(now)) = (&change.before, &log.partition) else { return };
        findings.count_comparison(1);
        let violation = |problem: ElectionViolation| {
            Violation::detected_at(event, model, Some(change.log), Problem::about(&log.id, problem))
        };
        let unclean_leader = now.leader.filter(|leader| {
            change.election == Election::Unclean || now.is_recovering && !is_candidate(before, *leader)
        });
        if let Some(leader) = unclean_leader
            && now.isr != [leader]
        {
            findings.violation(violation(ElectionViolation::IsrAfterUncleanElection {
                isr_size: now.isr.len(),
                leader,
            }));
        }
        let is_failing = |node| model.host_of(node).is_none_or(|host| self.failing.contains(&host));
        if let Some(node) = skipped_replica(before, now, log, model)
            && !is_failing(node)
        {
            let problem = ElectionViolation::EarlierReplicaSkipped { node };
            self.pending_violations.push((node, Omission::NotUsed, violation(problem)));
        }
        let is_too_small = now.isr.len() < effective_min_isr(now);
        for &node in before.isr.iter().chain(&before.elr).filter(|node| now.replicas.contains(node)) {
            let key = (change.log, node);
            let replica = model.replica_on(log, node);
            let works = can_lead(node, log, model)
                && replica.is_some_and(|replica| replica.unclean_shutdown.is_none());
            let is_proposed = self.proposed.get(&key) == Some(&before.leader_epoch);
            let has_registered_again = self.removable.contains(&key);
            let is_reassigned = now.removing.contains(&node) || now.adding.contains(&node);
            let may_leave =
                !works || is_failing(node) || has_registered_again || is_proposed || is_reassigned;
            let (omission, problem) = match unclean_leader {
                Some(leader) if works => {
                    (Omission::NotUsed, ElectionViolation::NeedlessUncleanElection { leader, node })
                }
                None if is_too_small && model.cluster().has_elr() && !is_candidate(now, node) => (
                    Omission::NotEligible { topic: log.id.partition.topic.clone() },
                    ElectionViolation::NotKeptEligible { min_isr: now.min_isr, node },
                ),
                None if !may_leave && before.isr.contains(&node) && !now.isr.contains(&node) => {
                    (Omission::NotUsed, ElectionViolation::WorkingReplicaRemoved { node })
                }
                _ => continue,
            };
            self.pending_violations.push((node, omission, violation(problem)));
        }
        for node in before.isr.iter().filter(|node| !now.isr.contains(node)) {
            self.removable.remove(&(change.log, *node));
        }
    }

    /// Notes why replicas may leave their ISRs. The ZooKeeper controller can act on a reason much later.
    fn track_reasons(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model) {
        match &event.data {
            EventData::World(WorldEvent::Started { .. }) => {
                self.failing.retain(|host| Some(*host) != event.host)
            }
            EventData::Node(
                Observation::BrokerState { state: broker::SHUTTING_DOWN } | Observation::LogDirFailed { .. },
            ) => self.failing.extend(event.host),
            EventData::Node(Observation::IsrProposed { leader_epoch, from, to, .. })
                if let Some(log) = step.log =>
            {
                for node in from.iter().filter(|node| !to.contains(node)) {
                    let epoch = self.proposed.entry((log, *node)).or_default();
                    *epoch = (*epoch).max(*leader_epoch);
                }
            }
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::BrokerRegistered { broker, .. },
                ..
            }) if step.is_new_metadata => {
                let logs = model.logs().filter(|(_, log)| {
                    log.partition.as_ref().is_some_and(|state| state.isr.contains(broker))
                });
                self.removable.extend(logs.map(|(index, _)| (index, *broker)));
            }
            _ => {}
        }
    }

    /// Reports the omissions that no record of the last instant justifies.
    fn report_pending(&mut self, findings: &mut Findings) {
        for (node, omission, violation) in self.pending_violations.drain(..) {
            let is_justified = match omission {
                Omission::NotUsed => self.stopped.contains(&node),
                Omission::NotEligible { topic } => self
                    .cleared
                    .iter()
                    .any(|cleared| cleared.as_deref().is_none_or(|cleared| *cleared == *topic)),
            };
            if !is_justified && !self.registered.contains(&node) {
                findings.violation(violation);
            }
        }
    }
}

impl Check for CandidatesKept {
    fn interest(&self) -> Interest {
        Interest::METADATA
            .and(Interest::ISR_PROPOSED)
            .and(Interest::OTHER_NODE)
            .and(Interest::STARTED)
            .and(Interest::TICK)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        self.track_reasons(event, step, model);
        let (EventData::Node(Observation::MetadataCommitted { record, .. }), true) =
            (&event.data, step.is_new_metadata)
        else {
            return;
        };
        if event.at > self.at {
            self.report_pending(findings);
            self.at = event.at;
            self.stopped = VecSet::new();
            self.registered = VecSet::new();
            self.cleared = Vec::new();
        }
        match record {
            MetadataEvent::BrokerFenced { broker } | MetadataEvent::BrokerShuttingDown { broker } => {
                _ = self.stopped.insert(*broker)
            }
            MetadataEvent::BrokerRegistered { broker, .. } | MetadataEvent::BrokerUnregistered { broker } => {
                _ = self.registered.insert(*broker)
            }
            MetadataEvent::FeatureChanged { .. } => self.cleared.push(None),
            MetadataEvent::ConfigChanged { resource, name, .. } if name == "min.insync.replicas" => {
                self.cleared.push(resource.topic().map(str::to_owned))
            }
            _ => {
                if let Some(change) = &step.partition {
                    self.on_partition_changed(event, change, model, findings);
                }
            }
        }
    }

    fn tick(&mut self, event: &TraceEvent, _model: &Model, findings: &mut Findings) {
        if event.at > self.at {
            self.report_pending(findings);
        }
    }

    fn finish(&mut self, end: &EndOfRun, _model: &Model, findings: &mut Findings) {
        if end.at > self.at {
            self.report_pending(findings);
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::ConfigResource;

    use super::*;
    use crate::fixture::Outcome::{self, Held, Violated};
    use crate::fixture::*;

    /// Runs a trace that changes the partition and commits `record` in the same batch.
    fn outcome(
        mut trace: TraceBuilder,
        change: impl FnOnce(&mut PartitionSnapshot),
        record: MetadataEvent,
    ) -> Outcome {
        trace.wait(10).register_partition(change).at_same_time().commit_metadata(record);
        run_quorum(&mut trace, 0..1);
        trace.outcome("candidates-kept")
    }

    /// Shrinks the ISR at the request of broker 0.
    fn shrink_isr(trace: &mut TraceBuilder, isr: &[i32]) {
        trace.propose_isr(&[0, 1, 2], isr).elect(Some(0), 0, isr);
    }

    #[test]
    fn an_election_keeps_the_working_members_of_the_isr() {
        for (isr, expected) in [(&[1, 2][..], Held), (&[1], Violated)] {
            let elect = |state: &mut PartitionSnapshot| {
                state.leader = Some(NodeId(1));
                state.isr = nodes(isr);
            };
            let fenced = MetadataEvent::BrokerFenced { broker: NodeId(0) };
            assert_eq!(outcome(TraceBuilder::started(config()), elect, fenced), expected);
        }
    }

    #[test]
    fn an_unclean_election_does_not_skip_a_replica_that_has_more() {
        for (follower, expected) in [(2, Held), (1, Violated)] {
            let mut trace = TraceBuilder::started(config());
            shrink_isr(&mut trace, &[0]);
            trace.write(0, &[follower], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            trace.commit_metadata(MetadataEvent::BrokerFenced { broker: NodeId(0) }).elect(Some(2), 1, &[2]);
            run_quorum(&mut trace, 0..2);
            assert_eq!(trace.outcome("candidates-kept"), expected);
        }
    }

    #[test]
    fn an_unclean_election_needs_every_member_of_the_isr_to_be_unavailable() {
        for (isr, expected) in [(&[0][..], Held), (&[0, 1], Violated)] {
            let mut trace = TraceBuilder::started(config());
            shrink_isr(&mut trace, isr);
            let elect = |state: &mut PartitionSnapshot| {
                state.leader = Some(NodeId(2));
                state.isr = nodes(&[2]);
                state.is_recovering = true;
                state.leader_epoch += 1;
            };
            assert_eq!(
                outcome(trace, elect, MetadataEvent::BrokerFenced { broker: NodeId(0) }),
                expected,
                "{isr:?}"
            );
        }
    }

    #[test]
    fn a_replica_stays_eligible_unless_its_broker_registers_again_or_min_isr_changes() {
        let broker = NodeId(1);
        let min_isr_of = |topic| MetadataEvent::ConfigChanged {
            resource: ConfigResource::Topic(String::from(topic)),
            name: "min.insync.replicas".to_owned(),
            value: None,
        };
        for (elr, record, expected) in [
            (&[1][..], MetadataEvent::BrokerFenced { broker }, Held),
            (&[], MetadataEvent::BrokerFenced { broker }, Violated),
            (&[], min_isr_of("orders"), Held),
            (&[], min_isr_of("other"), Violated),
            (&[], MetadataEvent::BrokerRegistered { broker, broker_epoch: 99 }, Held),
        ] {
            let mut trace = TraceBuilder::started(config());
            shrink_isr(trace.feature("eligible.leader.replicas.version", 1), &[0, 1]);
            let shrink = |state: &mut PartitionSnapshot| {
                state.isr = nodes(&[0]);
                state.elr = nodes(elr);
            };
            assert_eq!(outcome(trace, shrink, record), expected, "{elr:?}");
        }
    }
}
