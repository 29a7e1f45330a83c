//! Lists the ISR changes, the truncations and the controller elections of a run.

use broker::collections::VecMap;
use broker::ids::{LogId, NodeId, TopicPartition};
use broker::trace::{Election, MetadataEvent, Observation, PartitionSnapshot, TruncationReason};
use checks::causes::Observed;
use plan::trace::{EventData, TraceEvent};
use reports::model::{ControllerElection, IsrChange, Truncation};
use state::{Model, ModelStep, PartitionStep, node_ids};

/// The changes so far, each in order of time.
#[derive(Debug, Default)]
pub struct ReplicationMeter {
    pub isr_changes: Vec<IsrChange>,
    pub truncations: Vec<Truncation>,
    pub controller_elections: Vec<ControllerElection>,
    /// The leader's last proposal of an ISR, until it is committed.
    proposed: VecMap<TopicPartition, Vec<NodeId>>,
}

impl ReplicationMeter {
    /// Processes one event.
    pub fn observe(&mut self, Observed { event, step, model }: Observed<'_>) {
        let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return };
        if let Some(log) = step.log {
            self.on_log_event(event, log, observation, step, model);
        }
        match observation {
            Observation::MetadataCommitted { record, .. } if step.is_new_metadata => {
                self.on_metadata_record(event, record, step, model)
            }
            Observation::IsrProposed { log, to, .. } => {
                _ = self.proposed.insert(log.partition.clone(), to.clone())
            }
            Observation::ControllerActive { epoch, active: true } => {
                if let Some(NodeId(leader)) = model.node_of(host) {
                    let t_us = event.at.0;
                    let node = model.name(host);
                    let event = Some(event.event);
                    let election = ControllerElection { t_us, epoch: *epoch, leader, node, event };
                    self.controller_elections.push(election);
                }
            }
            _ => {}
        }
    }

    fn on_metadata_record(
        &mut self,
        event: &TraceEvent,
        record: &MetadataEvent,
        step: &ModelStep,
        model: &Model,
    ) {
        if let MetadataEvent::TopicDeleted { topic, .. } = record {
            self.proposed.retain(|partition, _| *partition.topic != **topic);
        }
        let MetadataEvent::PartitionChanged { log: LogId { partition, .. }, state, .. } = record else {
            return;
        };
        let Some(change @ PartitionStep { before: Some(before), .. }) = &step.partition else { return };
        let proposed = self.proposed.entry(partition.clone()).or_default();
        if before.isr != state.isr {
            let reason = isr_reason(proposed, before, state, change, model);
            if has_same_members(proposed, &state.isr) {
                proposed.clear();
            }
            self.isr_changes.push(IsrChange {
                t_us: event.at.0,
                partition: partition.to_string(),
                from: node_ids(&before.isr),
                to: node_ids(&state.isr),
                reason: reason.to_owned(),
                event: Some(event.event),
            });
        }
    }

    /// Tracks the truncations of a partition's replicas.
    fn on_log_event(
        &mut self,
        event: &TraceEvent,
        index: usize,
        observation: &Observation,
        step: &ModelStep,
        model: &Model,
    ) {
        let log = model.log(index);
        let removed = match observation {
            // Recovery knows only the batches whose headers are left. The log that it then opens shows the whole range.
            Observation::Truncated { reason: TruncationReason::Recovery, .. } => None,
            Observation::Truncated { from, to, .. } => Some(*to..*from),
            _ => step.reopened.as_ref().map(|reopened| reopened.unchanged_end..reopened.previous_end),
        };
        if let Some((removed, host)) =
            removed.filter(|removed| !removed.is_empty() && !log.id.is_metadata()).zip(event.host)
        {
            self.truncations.push(Truncation {
                t_us: event.at.0,
                event: event.event,
                node: model.name(host),
                partition: log.id.partition.to_string(),
                offsets: [removed.start, removed.end - 1].map(reports::model::Offset),
                is_recovery: step.reopened.is_some(),
            });
        }
    }
}

fn has_same_members(left: &[NodeId], right: &[NodeId]) -> bool {
    left.len() == right.len() && left.iter().all(|node| right.contains(node))
}

/// Returns the reason for an ISR change.
fn isr_reason(
    proposed: &[NodeId],
    before: &PartitionSnapshot,
    state: &PartitionSnapshot,
    change: &PartitionStep,
    model: &Model,
) -> &'static str {
    let leaves = |node: &&NodeId| !state.isr.contains(node);
    let is_leaving =
        |node: &NodeId| model.cluster().broker(*node).is_some_and(|broker| broker.is_shutting_down);
    // The last member leaves without a proposal, because no leader is left to make one.
    let is_zookeeper_mode = model.cluster().is_zookeeper_mode();
    let is_proposed = if is_zookeeper_mode {
        before.leader_epoch == state.leader_epoch && !has_same_members(&before.isr, &state.isr)
    } else {
        !proposed.is_empty() && has_same_members(proposed, &state.isr)
    };
    let is_released =
        |node: &NodeId| state.removing.contains(node) && model.cluster().is_fenced(*node) == Some(false);
    let joins = |node: &NodeId| !before.isr.contains(node);
    match (is_proposed, change.election) {
        (_, Election::Unclean) if state.isr == before.last_known_elr => "last known leader",
        (_, Election::Unclean) => "unclean election",
        (true, _) if state.isr.len() > before.isr.len() => "caught up",
        (true, _) => "replica.lag.time.max.ms",
        (false, _) if before.replicas != state.replicas => "reassignment",
        (false, _) if state.isr.iter().any(joins) => "elected from the ELR",
        (false, _) if before.isr.iter().filter(leaves).any(is_leaving) => "controlled shutdown",
        (false, _)
            if before
                .isr
                .iter()
                .filter(leaves)
                .any(|node| model.is_offline(model.log(change.log), *node)) =>
        {
            "log directory failed"
        }
        (false, _) if is_zookeeper_mode && before.isr.iter().filter(leaves).any(is_released) => {
            "reassignment"
        }
        (false, _) if is_zookeeper_mode => "session expired",
        (false, _) => "fenced",
    }
}
