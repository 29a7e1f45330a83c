//! New topics and partitions. A request handler writes the assignment, and the controller is notified of it.

use std::sync::Arc;

use super::context::Replica;
use super::event::Handled;
use super::leaders::Strategy;
use super::replica_machine::ReplicaState;
use super::term::Term;
use crate::ids::TopicPartition;
use crate::zookeeper_controller::znodes::{self, TopicAssignment};

impl Term {
    /// Reads and watches the assignments of topics. Adds the partitions that are not cached, and returns them.
    pub(super) async fn load_topics(&mut self, topics: Vec<Arc<str>>) -> Handled<Vec<TopicPartition>> {
        let paths = topics.iter().map(|topic| znodes::topic(topic)).collect();
        let assignments = self.read::<TopicAssignment>(paths, true).await?;
        let mut added = Vec::new();
        for (topic, assignment) in topics.iter().zip(assignments) {
            if let Some((assignment, _)) = assignment {
                added.extend(self.context.add_partitions(topic, assignment));
            }
        }
        Ok(added)
    }

    /// Compares the topics in ZooKeeper with the cache, and starts the partitions of the new ones.
    pub(super) async fn on_topic_change(&mut self) -> Handled {
        let mut topics = self.watch_children(znodes::TOPICS).await?;
        let gone: Vec<_> =
            self.context.topics.keys().filter(|topic| !topics.contains(topic)).cloned().collect();
        for topic in gone {
            self.context.remove_topic(&topic);
        }
        topics.retain(|topic| !self.context.topics.contains_key(topic));
        let added = self.load_topics(topics).await?;
        self.start_partitions(added).await
    }

    /// Starts the partitions that were added to a topic. If the topic is being deleted, removes them again.
    pub(super) async fn on_partition_modifications(&mut self, topic: Arc<str>) -> Handled {
        if !self.context.topics.contains_key(&topic) {
            return Ok(());
        }
        let added = self.load_topics(vec![topic.clone()]).await?;
        if added.is_empty() || !self.context.is_being_deleted(&topic) {
            return self.start_partitions(added).await;
        }
        self.context.partitions.retain(|id, _| !added.contains(id));
        self.write_assignment(&topic).await
    }

    async fn start_partitions(&mut self, ids: Vec<TopicPartition>) -> Handled {
        let mut replicas: Vec<Replica> = Vec::new();
        for id in &ids {
            replicas.extend(self.context.assigned(id).iter().map(|broker| (id.clone(), *broker)));
        }
        self.move_replicas(&replicas, ReplicaState::New);
        self.elect(&ids, Strategy::Offline).await?;
        self.move_replicas(&replicas, ReplicaState::Online);
        Ok(())
    }
}
