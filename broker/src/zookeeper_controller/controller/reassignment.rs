//! Partition reassignment (KIP-455, `onPartitionReassignment`).
//!
//! The assignment first becomes the target replicas followed by the other original ones, and the new replicas
//! start. Once all target replicas are in the ISR, the leader moves if it must, the old replicas leave the ISR
//! and are deleted, and last the target is written as the assignment.

use super::context::Replica;
use super::event::Handled;
use super::leaders::Strategy;
use super::replica_machine::ReplicaState;
use super::term::Term;
use crate::collections::{VecMap, VecSet};
use crate::controller::reassignment::{Assignment, ongoing};
use crate::ids::{NodeId, TopicPartition};
use crate::wire::messages::alter_partition_reassignments_request::ReassignablePartition;
use crate::wire::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use crate::wire::messages::list_partition_reassignments_response::OngoingTopicReassignment;
use crate::wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, TopicName,
};
use crate::wire::{ErrorCode, StrBytes};

fn without(all: &[NodeId], excluded: &[NodeId]) -> Vec<NodeId> {
    all.iter().copied().filter(|broker| !excluded.contains(broker)).collect()
}

fn on_brokers(id: &TopicPartition, brokers: &[NodeId]) -> Vec<Replica> {
    brokers.iter().map(|broker| (id.clone(), *broker)).collect()
}

impl Term {
    /// Starts, replaces or cancels reassignments. Errors per partition: UNKNOWN_TOPIC_OR_PARTITION,
    /// INVALID_REPLICA_ASSIGNMENT, NO_REASSIGNMENT_IN_PROGRESS.
    pub(super) async fn alter_reassignments(
        &mut self,
        request: &AlterPartitionReassignmentsRequest,
    ) -> Handled<AlterPartitionReassignmentsResponse> {
        let mut topics = Vec::new();
        for topic in &request.topics {
            let mut results = Vec::new();
            for requested in &topic.partitions {
                let id = TopicPartition::new(topic.name.as_str(), requested.partition_index);
                let result = ReassignablePartitionResponse::default().with_partition_index(id.partition);
                results.push(match self.requested_assignment(&id, requested) {
                    Ok(assignment) => {
                        self.reassign(&id, assignment).await?;
                        result.with_error_message(None)
                    }
                    Err((error, message)) => {
                        result.with_error_code(error.code()).with_error_message(Some(message.into()))
                    }
                });
            }
            topics.push(
                ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(results),
            );
        }
        Ok(AlterPartitionReassignmentsResponse::default().with_error_message(None).with_responses(topics))
    }

    /// Returns the assignment during the requested reassignment. A cancellation is a reassignment to the
    /// original replicas.
    fn requested_assignment(
        &self,
        id: &TopicPartition,
        requested: &ReassignablePartition,
    ) -> Result<Assignment, (ErrorCode, &'static str)> {
        let partition =
            if self.context.is_being_deleted(&id.topic) { None } else { self.context.partitions.get(id) };
        let unknown = (ErrorCode::UnknownTopicOrPartition, "The partition does not exist.");
        let current = &partition.ok_or(unknown)?.assignment;
        let original = without(&current.replicas, &current.adding);
        let target: Vec<NodeId> = match &requested.replicas {
            Some(replicas) => replicas.iter().map(|broker| NodeId(broker.0)).collect(),
            None if current.is_reassigning() => original.clone(),
            None => return Err((ErrorCode::NoReassignmentInProgress, "No reassignment is in progress.")),
        };
        let adding = without(&target, &original);
        let removing = without(&original, &target);
        if target.is_empty() || target.iter().collect::<VecSet<_>>().len() < target.len() {
            return Err((
                ErrorCode::InvalidReplicaAssignment,
                "The replica list is empty or has duplicates.",
            ));
        }
        if !adding.iter().all(|broker| self.context.is_live(*broker)) {
            return Err((ErrorCode::InvalidReplicaAssignment, "The broker of a new replica is not alive."));
        }
        Ok(Assignment { replicas: [target, removing.clone()].concat(), adding, removing })
    }

    /// Lists the reassignments in progress. A null topic list means all topics.
    pub(super) fn list_reassignments(
        &self,
        request: &ListPartitionReassignmentsRequest,
    ) -> ListPartitionReassignmentsResponse {
        let mut topics: VecMap<&str, Vec<_>> = VecMap::new();
        for (id, partition) in self.context.partitions.iter() {
            let is_requested = request.topics.as_ref().is_none_or(|requested| {
                requested.iter().any(|topic| {
                    *topic.name.as_str() == *id.topic && topic.partition_indexes.contains(&id.partition)
                })
            });
            if is_requested && partition.assignment.is_reassigning() {
                topics.entry(&id.topic).or_default().push(ongoing(id.partition, &partition.assignment));
            }
        }
        let topics = topics.into_iter().map(|(topic, partitions)| {
            let name = TopicName(StrBytes::from_string(topic.to_owned()));
            OngoingTopicReassignment::default().with_name(name).with_partitions(partitions)
        });
        ListPartitionReassignmentsResponse::default().with_error_message(None).with_topics(topics.collect())
    }

    /// Returns whether any partition of a topic is being reassigned.
    pub(super) fn is_reassigning(&self, topic: &str) -> bool {
        self.context
            .partitions
            .iter()
            .any(|(id, partition)| *id.topic == *topic && partition.assignment.is_reassigning())
    }

    /// Continues the reassignments that have a target replica on one of `brokers`, or all.
    pub(super) async fn resume_reassignments(&mut self, brokers: Option<&[NodeId]>) -> Handled {
        for id in self.context.select(|_, partition| partition.assignment.is_reassigning()) {
            let Some(assignment) = self.reassignment_of(&id) else { continue };
            let target = without(&assignment.replicas, &assignment.removing);
            if brokers.is_none_or(|brokers| brokers.iter().any(|broker| target.contains(broker))) {
                self.reassign(&id, assignment).await?;
            }
        }
        Ok(())
    }

    /// Completes a partition's reassignment if all target replicas are in the ISR.
    pub(super) async fn complete_reassignment_if_in_sync(&mut self, id: &TopicPartition) -> Handled {
        let Some(assignment) = self.reassignment_of(id) else { return Ok(()) };
        if self.is_in_sync(id, &assignment).await? {
            self.complete_reassignment(id, assignment).await
        } else {
            Ok(())
        }
    }

    fn reassignment_of(&self, id: &TopicPartition) -> Option<Assignment> {
        Some(&self.context.partitions.get(id)?.assignment)
            .filter(|assignment| assignment.is_reassigning())
            .cloned()
    }

    async fn is_in_sync(&self, id: &TopicPartition, assignment: &Assignment) -> Handled<bool> {
        let target = without(&assignment.replicas, &assignment.removing);
        let states = self.read_states(std::slice::from_ref(id)).await?;
        Ok(states.iter().any(|(_, leadership)| without(&target, &leadership.state.isr).is_empty()))
    }

    async fn reassign(&mut self, id: &TopicPartition, assignment: Assignment) -> Handled {
        self.block_deletion(&id.topic);
        if self.context.partitions.get(id).is_some_and(|partition| partition.assignment != assignment) {
            // These are the new replicas of a reassignment that is replaced or cancelled.
            let unneeded = without(self.context.assigned(id), &assignment.replicas);
            self.context.update(id, |partition| partition.assignment = assignment.clone());
            self.write_assignment(&id.topic).await?;
            self.remove_replicas(id, &unneeded).await?;
        }
        if !assignment.is_reassigning() || self.is_in_sync(id, &assignment).await? {
            return self.complete_reassignment(id, assignment).await;
        }
        self.raise_leader_epoch(id, &assignment).await?;
        self.move_replicas(&on_brokers(id, &assignment.adding), ReplicaState::New);
        Ok(())
    }

    async fn complete_reassignment(&mut self, id: &TopicPartition, assignment: Assignment) -> Handled {
        self.move_replicas(&on_brokers(id, &assignment.adding), ReplicaState::Online);
        let target = Assignment::stable(without(&assignment.replicas, &assignment.removing));
        self.context.update(id, |partition| partition.assignment = target.clone());
        let leader = self.context.leadership(id).map(|leadership| leadership.state.leader);
        if leader
            .is_some_and(|leader| target.replicas.contains(&leader) && self.context.is_online(id, leader))
        {
            self.raise_leader_epoch(id, &target).await?;
        } else {
            self.elect(std::slice::from_ref(id), Strategy::Reassign).await?;
        }
        self.remove_replicas(id, &assignment.removing).await?;
        self.write_assignment(&id.topic).await?;
        self.send_metadata(&self.context.broker_ids(), std::slice::from_ref(id));
        self.unblock_deletions([id.topic.clone()].into()).await
    }

    /// Raises the leader epoch, without which the replicas would ignore the new assignment, and sends it.
    async fn raise_leader_epoch(&mut self, id: &TopicPartition, assignment: &Assignment) -> Handled {
        let mut remaining = vec![id.clone()];
        while let Some((id, current)) = self.read_states_to_change(&remaining).await?.pop() {
            let next = current.next_epoch(current.state.leader, current.state.isr.clone());
            remaining = self.write_states(vec![(id, next)]).await?.conflicts;
        }
        self.add_leader_and_isr(&assignment.replicas, id, false);
        self.add_leader_and_isr(&assignment.adding, id, true);
        self.send_batch();
        Ok(())
    }

    /// Removes replicas from the ISR and deletes them, without waiting for their brokers.
    async fn remove_replicas(&mut self, id: &TopicPartition, brokers: &[NodeId]) -> Handled {
        let replicas = on_brokers(id, brokers);
        self.take_offline(&replicas).await?;
        for state in
            [ReplicaState::DeletionStarted, ReplicaState::DeletionSuccessful, ReplicaState::NonExistent]
        {
            self.move_replicas(&replicas, state);
        }
        Ok(())
    }
}
