//! The `candidates-kept` check (CTL-5, ELR-1): the controller does not discard a replica that could lead
//! without data loss.

use std::sync::Arc;

use broker::collections::VecSet;
use broker::ids::NodeId;
use broker::time::Instant;
use broker::trace::{MetadataEvent, Observation, PartitionSnapshot};
use plan::trace::{EventData, TraceEvent};
use state::{EndOfRun, LogModel, Model, PartitionStep, Step};

use crate::{Check, Findings, Interest, Violation};

/// An unclean election is the last resort: it happens only if no member of the ISR and no eligible leader
/// replica can lead. While the ISR is smaller than `min.insync.replicas`, its former members and the eligible
/// leader replicas stay eligible. Source: CTL-5, ELR-1; KIP-966, `PartitionChangeBuilder`.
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
}

#[derive(Debug)]
enum Omission {
    NotElected,
    NotEligible { topic: Arc<str> },
}

/// Returns whether the controller has no reason to keep this replica from leading.
fn can_lead(node: NodeId, log: &LogModel, model: &Model) -> bool {
    let replica = model.host_of(node).and_then(|host| log.replica(host));
    model.is_serving(node)
        && model.cluster().broker(node).is_some_and(|broker| !broker.is_shutting_down)
        && replica.is_some_and(|replica| !replica.is_offline && replica.unclean_shutdown.is_none())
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
        let candidates =
            before.isr.iter().chain(&before.elr).copied().filter(|node| now.replicas.contains(node));
        let is_unclean = |leader: &NodeId| now.is_recovering && !is_candidate(before, *leader);
        let unclean_leader = now.leader.filter(is_unclean);
        let is_too_small = (now.isr.len() as i32) < now.min_isr.min(now.replicas.len() as i32);
        if unclean_leader.is_none() && !(is_too_small && model.cluster().has_elr()) {
            return;
        }
        findings.count_comparison(1);
        for node in candidates {
            let (omission, description) = match unclean_leader {
                Some(leader) if can_lead(node, log, model) => (
                    Omission::NotElected,
                    format!(
                        "broker {leader} is elected uncleanly, expected a clean election of broker {node}"
                    ),
                ),
                None if !is_candidate(now, node) => (
                    Omission::NotEligible { topic: log.id.partition.topic.clone() },
                    format!(
                        "the ISR is below min.insync.replicas={}, expected broker {node} to be an eligible leader replica",
                        now.min_isr
                    ),
                ),
                _ => continue,
            };
            let summary = format!("{}: {description}", log.id);
            self.pending_violations.push((
                node,
                omission,
                Violation::detected_at(event, model, Some(change.log), summary),
            ));
        }
    }

    /// Reports the omissions that no record of the last instant justifies.
    fn report_pending(&mut self, findings: &mut Findings) {
        for (node, omission, violation) in self.pending_violations.drain(..) {
            let is_justified = match omission {
                Omission::NotElected => self.stopped.contains(&node),
                Omission::NotEligible { topic } => {
                    self.cleared.iter().any(|one| one.as_deref().is_none_or(|one| *one == *topic))
                }
            };
            if !is_justified && !self.registered.contains(&node) {
                findings.violation(violation);
            }
        }
    }
}

fn is_candidate(state: &PartitionSnapshot, node: NodeId) -> bool {
    state.isr.contains(&node) || state.elr.contains(&node)
}

impl Check for CandidatesKept {
    fn interest(&self) -> Interest {
        Interest::METADATA.and(Interest::TICK)
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, findings: &mut Findings) {
        let (EventData::Node(Observation::MetadataCommitted { record, .. }), true) =
            (&event.data, step.is_new_metadata)
        else {
            return;
        };
        if event.at > self.at {
            self.report_pending(findings);
            *self = CandidatesKept { at: event.at, ..CandidatesKept::default() };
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
            _ => step
                .partition
                .iter()
                .for_each(|change| self.on_partition_changed(event, change, model, findings)),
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
    use crate::CheckResult::{self, Held, Violated};
    use crate::fixture::*;

    /// Runs a trace that changes the partition and commits `record` in the same batch.
    fn outcome(
        mut trace: TraceBuilder,
        change: impl FnOnce(&mut PartitionSnapshot),
        record: MetadataEvent,
    ) -> CheckResult {
        trace.wait(10).register_partition(change).at_same_time().commit_metadata(record);
        run_quorum(&mut trace, 0..1);
        trace.outcome("candidates-kept")
    }

    #[test]
    fn an_unclean_election_needs_every_member_of_the_isr_to_be_unavailable() {
        for (isr, expected) in [(&[0][..], Held), (&[0, 1], Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, isr);
            let elect = |state: &mut PartitionSnapshot| {
                (state.leader, state.isr, state.is_recovering) = (Some(NodeId(2)), nodes(&[2]), true);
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
            trace.feature("eligible.leader.replicas.version", 1).elect(Some(0), 0, &[0, 1]);
            let shrink = |state: &mut PartitionSnapshot| (state.isr, state.elr) = (nodes(&[0]), nodes(elr));
            assert_eq!(outcome(trace, shrink, record), expected, "{elr:?}");
        }
    }
}
