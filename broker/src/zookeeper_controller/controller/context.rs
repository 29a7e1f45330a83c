//! The metadata that the controller caches, and its states that exist only in memory (`ControllerContext`).

use std::sync::Arc;

use super::batch::{Broker, Topic};
use super::partition_machine::PartitionPhase;
use super::replica_machine::ReplicaState;
use crate::collections::{VecMap, VecSet};
use crate::controller::reassignment::Assignment;
use crate::ids::{NodeId, PartitionEpoch, TopicId, TopicPartition};
use crate::zookeeper_controller::znodes::{PartitionState, TopicAssignment};

/// One replica of a partition.
pub(super) type Replica = (TopicPartition, NodeId);

/// The content and version of a partition's state znode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Leadership {
    pub(super) state: PartitionState,
    pub(super) partition_epoch: PartitionEpoch,
}

impl Leadership {
    /// Returns the state with this leader and ISR, in the next leader epoch.
    pub(super) fn next_epoch(&self, leader: NodeId, isr: Vec<NodeId>) -> Leadership {
        let leader_epoch = self.state.leader_epoch.saturating_add(1);
        Leadership { state: PartitionState { leader, leader_epoch, isr, ..self.state }, ..*self }
    }
}

#[derive(Debug)]
pub(super) struct Partition {
    pub(super) assignment: Assignment,
    /// `None` until the state znode has been created.
    pub(super) leadership: Option<Leadership>,
    pub(super) phase: PartitionPhase,
    /// The states of the replicas. Those without an entry are `NonExistent`.
    pub(super) replicas: VecMap<NodeId, ReplicaState>,
}

impl Partition {
    /// Returns the cached leader, which may be -1, or `None` if the partition has no state yet.
    pub(super) fn leader(&self) -> Option<NodeId> {
        self.leadership.as_ref().map(|leadership| leadership.state.leader)
    }
}

/// The progress of a topic's deletion.
#[derive(Debug, Default)]
pub(super) struct Deletion {
    pub(super) has_started: bool,
    /// Whether the deletion waits for a replica that is offline, or for a reassignment.
    pub(super) is_blocked: bool,
}

#[derive(Debug, Default)]
pub(super) struct Context {
    /// The registered brokers, including those that are shutting down.
    pub(super) brokers: VecMap<NodeId, Broker>,
    pub(super) shutting_down: VecSet<NodeId>,
    pub(super) topics: VecMap<Arc<str>, TopicId>,
    pub(super) partitions: VecMap<TopicPartition, Partition>,
    /// The replicas in failed log directories (KIP-112).
    pub(super) in_offline_dirs: VecSet<Replica>,
    /// The topics that have a deletion marker.
    pub(super) deletions: VecMap<Arc<str>, Deletion>,
}

impl Context {
    /// Returns whether a broker is registered and not shutting down.
    pub(super) fn is_live(&self, broker: NodeId) -> bool {
        self.brokers.contains_key(&broker) && !self.shutting_down.contains(&broker)
    }

    /// Returns whether a replica's broker is live and its log directory has not failed.
    pub(super) fn is_online(&self, id: &TopicPartition, broker: NodeId) -> bool {
        self.is_live(broker) && !self.is_in_offline_dir(id, broker)
    }

    pub(super) fn is_in_offline_dir(&self, id: &TopicPartition, broker: NodeId) -> bool {
        self.in_offline_dirs.contains(&(id.clone(), broker))
    }

    /// Returns those of `replicas` that are online, in the same order.
    pub(super) fn online(&self, id: &TopicPartition, replicas: &[NodeId]) -> Vec<NodeId> {
        replicas.iter().copied().filter(|broker| self.is_online(id, *broker)).collect()
    }

    pub(super) fn is_being_deleted(&self, topic: &str) -> bool {
        self.deletions.contains_key(topic)
    }

    pub(super) fn broker_ids(&self) -> Vec<NodeId> {
        self.brokers.keys().copied().collect()
    }

    /// Returns the name and id of a partition's topic.
    pub(super) fn topic_of(&self, id: &TopicPartition) -> Topic {
        (id.topic.clone(), self.topics.get(&id.topic).copied().unwrap_or_default())
    }

    pub(super) fn topic_name(&self, id: TopicId) -> Option<&Arc<str>> {
        self.topics.iter().find(|(_, topic_id)| **topic_id == id).map(|(name, _)| name)
    }

    /// Returns a partition's replicas; none if it does not exist.
    pub(super) fn assigned(&self, id: &TopicPartition) -> &[NodeId] {
        self.partitions.get(id).map_or(&[], |partition| &partition.assignment.replicas)
    }

    pub(super) fn leadership(&self, id: &TopicPartition) -> Option<&Leadership> {
        self.partitions.get(id)?.leadership.as_ref()
    }

    /// Changes a partition, if it exists.
    pub(super) fn update(&mut self, id: &TopicPartition, change: impl FnOnce(&mut Partition)) {
        if let Some(partition) = self.partitions.get_mut(id) {
            change(partition);
        }
    }

    /// Returns the partitions that satisfy a condition.
    pub(super) fn select(&self, keep: impl Fn(&TopicPartition, &Partition) -> bool) -> Vec<TopicPartition> {
        self.partitions
            .iter()
            .filter(|(id, partition)| keep(id, partition))
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// Returns the assigned replicas that satisfy a condition.
    pub(super) fn replicas(&self, keep: impl Fn(&TopicPartition, NodeId) -> bool) -> Vec<Replica> {
        let mut replicas = Vec::new();
        for (id, partition) in self.partitions.iter() {
            let kept = partition.assignment.replicas.iter().filter(|broker| keep(id, **broker));
            replicas.extend(kept.map(|broker| (id.clone(), *broker)));
        }
        replicas
    }

    pub(super) fn replica_state(&self, id: &TopicPartition, broker: NodeId) -> ReplicaState {
        let state = self.partitions.get(id).and_then(|partition| partition.replicas.get(&broker));
        state.copied().unwrap_or(ReplicaState::NonExistent)
    }

    /// Adds the partitions of a topic's znode that are not cached yet, and returns them.
    pub(super) fn add_partitions(&mut self, topic: &Arc<str>, znode: TopicAssignment) -> Vec<TopicPartition> {
        let TopicAssignment { topic_id, partitions, mut adding_replicas, mut removing_replicas } = znode;
        self.topics.insert(topic.clone(), topic_id);
        let mut added = Vec::new();
        for (number, replicas) in partitions {
            let id = TopicPartition::new(topic.clone(), number);
            if self.partitions.contains_key(&id) {
                continue;
            }
            let adding = adding_replicas.remove(&number).unwrap_or_default();
            let removing = removing_replicas.remove(&number).unwrap_or_default();
            let assignment = Assignment { replicas, adding, removing };
            let phase = PartitionPhase::New;
            let replicas = VecMap::new();
            self.partitions.insert(id.clone(), Partition { assignment, leadership: None, phase, replicas });
            added.push(id);
        }
        added
    }

    /// Returns the content of a topic's znode according to the cache.
    pub(super) fn topic_znode(&self, topic: &str) -> TopicAssignment {
        let topic_id = self.topics.get(topic).copied().unwrap_or_default();
        let mut znode = TopicAssignment { topic_id, ..TopicAssignment::default() };
        for (id, partition) in self.partitions.iter().filter(|(id, _)| *id.topic == *topic) {
            let Assignment { replicas, adding, removing } = partition.assignment.clone();
            znode.partitions.insert(id.partition, replicas);
            if !adding.is_empty() {
                znode.adding_replicas.insert(id.partition, adding);
            }
            if !removing.is_empty() {
                znode.removing_replicas.insert(id.partition, removing);
            }
        }
        znode
    }

    pub(super) fn remove_topic(&mut self, topic: &str) {
        self.topics.remove(topic);
        self.deletions.remove(topic);
        self.partitions.retain(|id, _| *id.topic != *topic);
    }
}
