//! AlterPartition: a leader changes its ISR (KIP-497). The leader epoch stays the same, and only
//! UpdateMetadata is sent.

use super::context::Leadership;
use super::event::{Handled, Output};
use super::store::Written;
use super::term::Term;
use crate::collections::{VecMap, sort_by_key};
use crate::controller::alter_partition::proposed_isr;
use crate::defects::Defect;
use crate::ids::{NodeId, TopicPartition};
use crate::wire::ErrorCode;
use crate::wire::messages::alter_partition_request::PartitionData;
use crate::wire::messages::alter_partition_response::{
    PartitionData as PartitionResult, TopicData as TopicResult,
};
use crate::wire::messages::{AlterPartitionRequest, AlterPartitionResponse, BrokerId};
use crate::zookeeper_controller::znodes::PartitionState;

/// The error for each partition of a request, or `None` if its cached state is the requested one.
type Errors = VecMap<TopicPartition, Option<ErrorCode>>;

impl Term {
    /// Handles the request and responds. Then completes the reassignments that have waited for the new ISRs.
    pub(super) async fn alter_partition(&mut self, version: i16, request: &AlterPartitionRequest) -> Handled {
        let sender = NodeId(request.broker_id.0);
        if self.context.brokers.get(&sender).is_none_or(|broker| broker.epoch != request.broker_epoch) {
            let response =
                AlterPartitionResponse::default().with_error_code(ErrorCode::StaleBrokerEpoch.code());
            self.host.output(Output::Reply(response.into()));
            return Ok(());
        }
        let mut errors = Errors::new();
        let mut changes = Vec::new();
        for topic in &request.topics {
            let Some(name) = self.context.topic_name(topic.topic_id) else { continue };
            for requested in &topic.partitions {
                let id = TopicPartition::new(name.clone(), requested.partition_index);
                let checked = self.check_change(&id, proposal(sender, version, requested));
                let error = checked.map(|change| {
                    changes.push((id.clone(), change?));
                    Some(ErrorCode::UnknownServerError)
                });
                errors.insert(id, error.unwrap_or_else(Some));
            }
        }
        let Written { done, conflicts } = self.write_states(changes).await?;
        for id in conflicts {
            let cached = self.context.leadership(&id).map_or(0, |leadership| leadership.partition_epoch);
            self.abandon_write(id.clone(), cached.wrapping_add(1));
            errors.insert(id, Some(ErrorCode::InvalidUpdateVersion));
        }
        errors.extend(done.into_iter().map(|id| (id, None)));
        let ids: Vec<TopicPartition> = errors.keys().cloned().collect();
        self.send_metadata(&self.context.broker_ids(), &ids);
        self.host.output(Output::Reply(self.alter_partition_response(request, &errors).into()));
        for (id, error) in errors {
            if error.is_none() {
                self.complete_reassignment_if_in_sync(&id).await?;
            }
        }
        Ok(())
    }

    /// Runs the checks of `tryProcessAlterPartition`, in Kafka's order. Returns the state to write, or `None`
    /// if the partition has it already. Unlike with KRaft, the members' broker epochs are not checked.
    fn check_change(
        &self,
        id: &TopicPartition,
        mut proposed: Leadership,
    ) -> Result<Option<Leadership>, ErrorCode> {
        let current = self.context.leadership(id).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        // Kafka's leader keeps the order of the ISR and appends a new member. Ours sends the ids sorted.
        let place = |member: &NodeId| current.state.isr.iter().position(|old| old == member);
        sort_by_key(&mut proposed.state.isr, |member| place(member).unwrap_or(usize::MAX));
        let new = &proposed.state;
        let old = &current.state;
        let is_ahead =
            proposed.partition_epoch > current.partition_epoch || new.leader_epoch > old.leader_epoch;
        if is_ahead && !self.host.defects.has(Defect::StaleControllerFencesLeader) {
            // The leader has a later state than this controller, so there is a later controller.
            return Err(ErrorCode::NotController);
        }
        if new.leader_epoch != old.leader_epoch {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if (new.leader, &new.isr, new.leader_recovery_state)
            == (old.leader, &old.isr, old.leader_recovery_state)
        {
            return Ok(None);
        }
        if self.host.defects.has(Defect::AlterPartitionSkipsPartitionEpoch) {
            proposed.partition_epoch = current.partition_epoch;
        }
        if proposed.partition_epoch != current.partition_epoch {
            return Err(ErrorCode::InvalidUpdateVersion);
        }
        if new.leader_recovery_state != 0 && (new.isr.len() > 1 || old.leader_recovery_state == 0) {
            return Err(ErrorCode::InvalidRequest);
        }
        let is_eligible = new.isr.iter().all(|member| self.context.is_live(*member));
        if !is_eligible && !self.host.defects.has(Defect::FencedReplicaMayJoin) {
            return Err(ErrorCode::IneligibleReplica);
        }
        Ok(Some(proposed))
    }

    fn alter_partition_response(
        &self,
        request: &AlterPartitionRequest,
        errors: &Errors,
    ) -> AlterPartitionResponse {
        let state_of = |topic_id, number| {
            let name = self.context.topic_name(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
            let id = TopicPartition::new(name.clone(), number);
            let state = self.context.leadership(&id).ok_or(ErrorCode::UnknownTopicOrPartition);
            errors.get(&id).copied().flatten().map_or(state, Err)
        };
        let topics = request.topics.iter().map(|topic| {
            let numbers = topic.partitions.iter().map(|requested| requested.partition_index);
            let results = numbers.map(|number| partition_result(number, state_of(topic.topic_id, number)));
            TopicResult::default().with_topic_id(topic.topic_id).with_partitions(results.collect())
        });
        AlterPartitionResponse::default().with_topics(topics.collect())
    }
}

/// Returns the state that a leader proposes. Its controller epoch is set when it is written.
fn proposal(leader: NodeId, version: i16, requested: &PartitionData) -> Leadership {
    let state = PartitionState {
        leader,
        leader_epoch: requested.leader_epoch,
        isr: proposed_isr(version, requested).into_iter().map(|(member, _)| member).collect(),
        controller_epoch: 0,
        leader_recovery_state: requested.leader_recovery_state,
    };
    Leadership { state, partition_epoch: requested.partition_epoch }
}

fn partition_result(number: i32, outcome: Result<&Leadership, ErrorCode>) -> PartitionResult {
    let result = PartitionResult::default().with_partition_index(number);
    match outcome {
        Ok(Leadership { state, partition_epoch }) => result
            .with_leader_id(BrokerId(state.leader.0))
            .with_leader_epoch(state.leader_epoch)
            .with_isr(state.isr.iter().map(|member| BrokerId(member.0)).collect())
            .with_leader_recovery_state(state.leader_recovery_state)
            .with_partition_epoch(*partition_epoch),
        Err(error) => result.with_error_code(error.code()),
    }
}
