//! Checks of topic deletion in ZooKeeper mode (`TopicDeletionManager`).

use std::sync::Arc;

use broker::collections::VecSet;
use broker::ids::{NodeId, TopicPartition};
use broker::zookeeper_controller::{ZkModeEvent, ZnodeWrite};
use plan::trace::TraceEvent;
use state::{Model, ModelStep};
use thiserror::Error;

use super::convergence::{Goal, UnmetGoal};
use super::{Writes, zk_mode_event};
use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum DeletionViolation {
    #[error(
        "topic {topic} was removed from ZooKeeper, expected broker {broker} to delete its replica of \
         {partition} first"
    )]
    RemovedBeforeReplicas { topic: String, broker: NodeId, partition: TopicPartition },
    #[error("topic {topic} is still marked for deletion, although all brokers serve")]
    StillMarked { topic: String },
}

/// Checks that a topic's znode is removed only after the broker of every replica has confirmed its deletion.
#[derive(Debug, Default)]
pub struct DeletionConfirmed {
    writes: Writes,
    /// The partitions that have had a state, so that brokers may have logs of them.
    started: VecSet<TopicPartition>,
    /// The replicas that were deleted after their topic had been marked for deletion.
    deleted: VecSet<(TopicPartition, NodeId)>,
}

impl Check for DeletionConfirmed {
    fn interest(&self) -> Interest {
        Interest::OTHER_NODE
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let Some(ZkModeEvent::ReplicasDeleted { partitions }) = zk_mode_event(event)
            && let Some(broker) = event.host.and_then(|host| model.node_of(host))
        {
            self.deleted.extend(partitions.iter().map(|partition| (partition.clone(), broker)));
        }
        match self.writes.first_report(event) {
            Some(ZnodeWrite::State { partition, .. }) => _ = self.started.insert(partition.clone()),
            Some(ZnodeWrite::DeletionMarker { topic, exists: true }) => {
                self.deleted.retain(|(partition, _)| partition.topic != *topic);
            }
            Some(ZnodeWrite::TopicRemoved { topic, replicas }) => {
                findings.count_comparison(replicas.len() as u64);
                let is_kept =
                    |replica: &&(_, _)| self.started.contains(&replica.0) && !self.deleted.contains(*replica);
                if let Some((partition, broker)) = replicas.iter().find(is_kept) {
                    let problem = DeletionViolation::RemovedBeforeReplicas {
                        topic: topic.to_string(),
                        broker: *broker,
                        partition: partition.clone(),
                    };
                    findings.report(event, model, None, problem);
                }
                self.started.retain(|partition| partition.topic != *topic);
            }
            _ => {}
        }
    }
}

/// The goal that no topic stays marked for deletion while all brokers serve with all their log directories.
#[derive(Debug, Default)]
pub struct DeletionsComplete {
    writes: Writes,
    marked: VecSet<Arc<str>>,
}

impl Goal for DeletionsComplete {
    const INTEREST: Interest = Interest::OTHER_NODE;

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep) {
        if let Some(ZnodeWrite::DeletionMarker { topic, exists }) = self.writes.first_report(event) {
            if *exists {
                self.marked.insert(topic.clone())
            } else {
                self.marked.remove(topic)
            };
        }
    }

    fn problem(&self, model: &Model) -> Option<UnmetGoal> {
        let topic = self.marked.first()?;
        let cluster = model.cluster();
        let mut brokers = cluster
            .nodes()
            .filter(|(_, host)| cluster.is_zookeeper_broker(*host) && cluster.has_booted(*host));
        let all_serve = brokers.all(|(node, host)| model.is_serving(node) && !cluster.needs_restart(host));
        if !all_serve {
            return None;
        }

        Some((None, DeletionViolation::StillMarked { topic: topic.to_string() }.into()))
    }
}
