//! Topic deletion (`TopicDeletionManager`).
//!
//! Brokers first drop the topic from their metadata, then stop its replicas, then delete them. The znodes are
//! removed once every replica's broker has confirmed. A deletion waits while a replica is offline or a
//! partition is being reassigned.

use std::sync::Arc;

use super::context::Replica;
use super::event::Handled;
use super::partition_machine::PartitionPhase;
use super::replica_machine::ReplicaState::{self, DeletionIneligible, DeletionStarted, DeletionSuccessful};
use super::term::Term;
use crate::collections::VecSet;
use crate::ids::{NodeId, TopicPartition};
use crate::wire::NO_ERROR;
use crate::wire::control::{StopReplicaRequest, StopReplicaResponse};
use crate::zookeeper_controller::znodes;

impl Term {
    /// Reads the deletion markers, removes those of unknown topics, and deletes the other topics.
    pub(super) async fn on_topic_deletion(&mut self) -> Handled {
        let markers = self.watch_children(znodes::DELETE_TOPICS).await?;
        let (known, unknown): (Vec<_>, Vec<_>) =
            markers.into_iter().partition(|topic| self.context.topics.contains_key(topic));
        let paths = unknown.iter().map(|topic| znodes::delete_topic(topic)).collect();
        self.delete(paths).await?;
        if known.is_empty() {
            return Ok(());
        }
        for topic in known {
            // As in Kafka, a reassignment blocks only a deletion that was queued earlier.
            let is_blocked = self.context.is_being_deleted(&topic) && self.is_reassigning(&topic);
            self.context.deletions.entry(topic).or_default().is_blocked |= is_blocked;
        }
        self.resume_deletions().await
    }

    /// Makes a topic's deletion wait, if it is being deleted.
    pub(super) fn block_deletion(&mut self, topic: &str) {
        if let Some(deletion) = self.context.deletions.get_mut(topic) {
            deletion.is_blocked = true;
        }
    }

    /// Resumes the deletion of those of `topics` that are being deleted.
    pub(super) async fn unblock_deletions(&mut self, topics: VecSet<Arc<str>>) -> Handled {
        let mut is_any = false;
        for (_, deletion) in self.context.deletions.iter_mut().filter(|(topic, _)| topics.contains(*topic)) {
            deletion.is_blocked = false;
            is_any = true;
        }
        if is_any { self.resume_deletions().await } else { Ok(()) }
    }

    /// Records that these replicas of topics which are being deleted cannot be deleted now.
    pub(super) async fn fail_replica_deletion(&mut self, replicas: &[Replica]) -> Handled {
        if replicas.is_empty() {
            return Ok(());
        }
        self.move_replicas(replicas, DeletionIneligible);
        for (id, _) in replicas {
            self.block_deletion(&id.topic);
        }
        self.resume_deletions().await
    }

    /// Records which replicas of deleted topics a broker has deleted, and for which it has failed to.
    pub(super) async fn on_stop_replica_response(
        &mut self,
        from: NodeId,
        request: &StopReplicaRequest,
        response: &StopReplicaResponse,
    ) -> Handled {
        let mut succeeded = VecSet::new();
        for result in response.partition_errors.iter().filter(|result| result.error_code == NO_ERROR) {
            succeeded.insert(TopicPartition::new(result.topic_name.clone(), result.partition_index));
        }
        let mut deleted = Vec::new();
        let mut failed = Vec::new();
        for topic in &request.topic_states {
            let has_started =
                self.context.deletions.get(&topic.topic_name).is_some_and(|deletion| deletion.has_started);
            for state in topic.partition_states.iter().filter(|state| has_started && state.delete_partition) {
                let id = TopicPartition::new(topic.topic_name.clone(), state.partition_index);
                let is_deleted = response.error_code == NO_ERROR && succeeded.contains(&id);
                if is_deleted { deleted.push((id, from)) } else { failed.push((id, from)) }
            }
        }
        self.fail_replica_deletion(&failed).await?;
        if deleted.is_empty() {
            return Ok(());
        }
        self.move_replicas(&deleted, DeletionSuccessful);
        self.resume_deletions().await
    }

    /// Completes, retries or starts each deletion that is not waiting for a broker's response.
    pub(super) async fn resume_deletions(&mut self) -> Handled {
        let topics: Vec<Arc<str>> = self.context.deletions.keys().cloned().collect();
        let mut ineligible = Vec::new();
        let mut eligible = VecSet::new();
        for topic in topics {
            if self.replicas_of(&topic, |state| state != DeletionSuccessful).is_empty() {
                self.complete_deletion(&topic).await?;
            } else if self.replicas_of(&topic, |state| state == DeletionStarted).is_empty() {
                ineligible.extend(self.replicas_of(&topic, |state| state == DeletionIneligible));
                if self.context.deletions.get(&topic).is_some_and(|deletion| !deletion.is_blocked) {
                    eligible.insert(topic);
                }
            }
        }
        self.take_offline(&ineligible).await?;
        if eligible.is_empty() { Ok(()) } else { self.start_deletions(eligible).await }
    }

    /// Returns a topic's replicas whose state satisfies a condition.
    fn replicas_of(&self, topic: &str, keep: impl Fn(ReplicaState) -> bool) -> Vec<Replica> {
        self.context
            .replicas(|id, broker| *id.topic == *topic && keep(self.context.replica_state(id, broker)))
    }

    async fn start_deletions(&mut self, topics: VecSet<Arc<str>>) -> Handled {
        for topic in topics.iter() {
            self.context.deletions.entry(topic.clone()).or_default().has_started = true;
        }
        let partitions = self.context.select(|id, _| topics.contains(&id.topic));
        self.set_phase(&partitions, PartitionPhase::NonExistent);
        self.send_metadata(&self.context.broker_ids(), &partitions);
        let (online, offline): (Vec<_>, Vec<_>) = self
            .context
            .replicas(|id, _| topics.contains(&id.topic))
            .into_iter()
            .partition(|(id, broker)| self.context.is_online(id, *broker));
        self.move_replicas(&offline, DeletionIneligible);
        self.take_offline(&online).await?;
        self.move_replicas(&online, DeletionStarted);
        for (id, _) in &offline {
            self.block_deletion(&id.topic);
        }
        Ok(())
    }

    /// Removes a topic's znodes. The marker goes last, so that the next controller can finish the work.
    async fn complete_deletion(&mut self, topic: &str) -> Handled {
        self.delete_recursively(znodes::topic(topic)).await?;
        self.delete(vec![znodes::topic_config(topic)]).await?;
        self.delete(vec![znodes::delete_topic(topic)]).await?;
        self.context.remove_topic(topic);
        Ok(())
    }
}
