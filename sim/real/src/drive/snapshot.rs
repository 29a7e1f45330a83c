//! Polls the brokers in turn for the leaders and ISRs of the run's partitions.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

use broker::collections::VecMap;
use broker::ids::{TopicId, TopicPartition};
use broker::wire::messages::TopicName;
use broker::wire::messages::metadata_response::MetadataResponsePartition;
use plan::Plan;
use scenarios::model::Target;

use super::TargetCluster;
use super::progress::partitions;
use super::run::LoopMessage;
use crate::remote::{ClusterClient, name_of};

const PERIOD: Duration = Duration::from_millis(200);
/// The request timeout. It is short so that a paused broker does not block polling of the others.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A recent snapshot of the cluster's metadata. Nodes have their real ids.
#[derive(Debug, Clone, Default)]
pub struct ClusterSnapshot {
    /// The partitions' metadata, keyed by their names in the plan.
    pub partitions: VecMap<TopicPartition, MetadataResponsePartition>,
    /// The topic ids, keyed by the topics' names in the cluster.
    pub topics: VecMap<TopicName, TopicId>,
    /// The current node of the active controller and of each coordinator that a fault targets.
    pub roles: Vec<(Target, Option<i32>)>,
}

impl ClusterSnapshot {
    /// Returns whether every partition has a leader and a full ISR.
    pub fn is_fully_replicated(&self, plan: &Plan) -> bool {
        let is_fully_replicated = |partition: &MetadataResponsePartition| {
            partition.leader_id.0 >= 0 && partition.isr_nodes.len() >= partition.replica_nodes.len()
        };
        partitions(plan).all(|partition| self.partitions.get(&partition).is_some_and(is_fully_replicated))
    }

    fn refresh(&mut self, remote: &mut ClusterClient, topics: &[String], prefix: &str) {
        let Ok(metadata) = remote.metadata(Some(topics)) else { return self.partitions.clear() };
        for topic in metadata.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
            self.topics.insert(topic.name.clone().unwrap_or_default(), topic.topic_id);
            for reported in &topic.partitions {
                let partition =
                    TopicPartition::new(name_of(topic).trim_start_matches(prefix), reported.partition_index);
                if self
                    .partitions
                    .get(&partition)
                    .is_none_or(|partition_state| partition_state.leader_epoch <= reported.leader_epoch)
                {
                    self.partitions.insert(partition, reported.clone());
                }
            }
        }
        for (role, node) in &mut self.roles {
            *node = match role {
                Target::Coordinator(group) => remote.coordinator(&format!("{prefix}{group}"), false),
                Target::TransactionCoordinator(id) => remote.coordinator(&format!("{prefix}{id}"), true),
                _ => remote.quorum().map(|(leader, _)| leader),
            };
        }
    }
}

/// Starts a thread that sends metadata snapshots until the returned handle is dropped.
pub fn watch(cluster: &TargetCluster, arrivals: Sender<LoopMessage>) -> Sender<()> {
    let mut snapshot = ClusterSnapshot::default();
    for target in cluster.plan.faults.iter().flat_map(|fault| fault.action.targets()) {
        target.walk(&mut |role| {
            if matches!(
                role,
                Target::ActiveController | Target::Coordinator(_) | Target::TransactionCoordinator(_)
            ) {
                snapshot.roles.push((role.clone(), None));
            }
        });
    }
    let topics: Vec<String> = cluster.plan.topics.iter().map(|topic| cluster.prefixed(&topic.name)).collect();
    let mut remote = cluster.remote(TIMEOUT);
    let prefix = cluster.prefix.clone();
    let (handle, dropped) = channel();
    std::thread::spawn(move || {
        while dropped.recv_timeout(PERIOD) == Err(RecvTimeoutError::Timeout) {
            snapshot.refresh(&mut remote, &topics, &prefix);
            remote.next_broker();
            let _ = arrivals.send(LoopMessage::ClusterSnapshot(snapshot.clone()));
        }
    });
    handle
}
