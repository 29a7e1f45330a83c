//! The coordinator requests of a transactional producer.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NO_EPOCH, NodeId, Offset, ProducerEpoch, TopicPartition};
use broker::time::Instant;
use broker::wire::Request;
use broker::wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use broker::wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use broker::wire::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, FindCoordinatorRequest, GroupId,
    InitProducerIdRequest, ProducerId, TopicName, TransactionalId, TxnOffsetCommitRequest,
};

use super::state::{PendingOffsets, Step, TransactionManager, TransactionTag};
use crate::client::producer::Producer;
use crate::client::producer::sender::{RequestTag, text};
use crate::host::Outputs;

/// `CoordinatorType` of a group, and of a transactional id.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// A producer id and its epoch.
type Identity = (i64, ProducerEpoch);

impl Producer {
    /// Sends the next coordinator request, if one can be sent now.
    pub(super) fn send_transaction_request(&mut self, now: Instant, out: &mut Outputs) {
        let is_flushed = self.accumulator.is_empty();
        let Some(transactions) = &mut self.transactions else { return };
        if transactions.is_in_flight || transactions.not_before > now {
            return;
        }
        let Some(step) = transactions.next_step(is_flushed) else { return };
        if matches!(step, Step::End { .. }) && !transactions.is_begun {
            // No coordinator knows of this transaction, so EndTxn is not needed.
            let is_committed = step == Step::End { is_committed: true };
            return self.finish(Some(is_committed), out);
        }
        let node = match step {
            Step::FindTransactionCoordinator | Step::FindGroupCoordinator => self.cluster.any_ready(now, out),
            _ => transactions.coordinator(step).filter(|node| self.cluster.ready(*node, now, out)),
        };
        let Some(node) = node else {
            let coordinator = transactions.coordinator(step);
            if coordinator.is_some_and(|node| self.cluster.is_unavailable(node, now)) {
                // The coordinator may have moved.
                transactions.forget_coordinator(step);
                transactions.back_off(self.retry, now, &mut self.rng);
            }
            return;
        };
        let identity = self.sequences.as_ref().and_then(|sequences| sequences.producer());
        let timeout_ms = i32::try_from(self.config.transaction_timeout.as_millis()).unwrap_or(i32::MAX);
        let request = transactions.request(step, identity.unwrap_or((-1, -1)), timeout_ms);
        transactions.is_in_flight = true;
        let tag = TransactionTag { step, incarnation: transactions.incarnation };
        self.cluster.send(node, request, RequestTag::Transaction(tag), now, out);
    }
}

impl TransactionManager {
    /// Returns the coordinator that this step's request goes to, if known.
    fn coordinator(&self, step: Step) -> Option<NodeId> {
        match step {
            Step::FindTransactionCoordinator | Step::FindGroupCoordinator => None,
            Step::CommitOffsets => self.offsets.as_ref().and_then(|offsets| offsets.coordinator.node),
            _ => self.coordinator.node,
        }
    }

    /// Forgets this step's coordinator, because it has moved or is unreachable.
    pub(super) fn forget_coordinator(&mut self, step: Step) {
        match (step, &mut self.offsets) {
            (Step::CommitOffsets, Some(offsets)) => offsets.coordinator.node = None,
            _ => self.coordinator.node = None,
        }
    }

    fn request(&mut self, step: Step, (id, epoch): Identity, timeout_ms: i32) -> Request {
        let transactional_id = self.id();
        let id = ProducerId(id);
        match (step, &mut self.offsets) {
            (Step::FindGroupCoordinator, Some(offsets)) => find(&offsets.coordinator.key, GROUP),
            (Step::AddOffsets, Some(offsets)) => {
                offsets.is_group_requested = true;
                AddOffsetsToTxnRequest::default()
                    .with_transactional_id(transactional_id)
                    .with_producer_id(id)
                    .with_producer_epoch(epoch)
                    .with_group_id(GroupId(text(&offsets.member.group)))
                    .into()
            }
            (Step::CommitOffsets, Some(offsets)) => {
                commit_request(transactional_id, id, epoch, offsets).into()
            }
            (Step::InitProducerId, _) => InitProducerIdRequest::default()
                .with_transactional_id(Some(transactional_id))
                .with_transaction_timeout_ms(timeout_ms)
                .with_producer_id(id)
                .with_producer_epoch(epoch)
                .into(),
            (Step::AddPartitions, _) => {
                for is_requested in self.pending_partitions.values_mut() {
                    *is_requested = true;
                }
                let topics = by_topic(
                    self.pending_partitions.keys().map(|partition| (partition, partition.partition)),
                );
                let topics = topics.into_iter().map(|(topic, partitions)| {
                    AddPartitionsToTxnTopic::default()
                        .with_name(TopicName(text(topic)))
                        .with_partitions(partitions)
                });
                AddPartitionsToTxnRequest::default()
                    .with_v3_and_below_transactional_id(transactional_id)
                    .with_v3_and_below_producer_id(id)
                    .with_v3_and_below_producer_epoch(epoch)
                    .with_v3_and_below_topics(topics.collect())
                    .into()
            }
            (Step::End { is_committed }, _) => {
                self.is_commit_sent |= is_committed;
                EndTxnRequest::default()
                    .with_transactional_id(transactional_id)
                    .with_producer_id(id)
                    .with_producer_epoch(epoch)
                    .with_committed(is_committed)
                    .into()
            }
            _ => find(&self.coordinator.key, TRANSACTION),
        }
    }
}

fn by_topic<'a, T>(all: impl Iterator<Item = (&'a TopicPartition, T)>) -> VecMap<&'a Arc<str>, Vec<T>> {
    let mut topics: VecMap<&Arc<str>, Vec<T>> = VecMap::new();
    for (partition, value) in all {
        topics.entry(&partition.topic).or_default().push(value);
    }
    topics
}

fn find(key: &str, key_type: i8) -> Request {
    let request = FindCoordinatorRequest::default().with_key_type(key_type);
    request.with_coordinator_keys(vec![text(key)]).into()
}

/// Builds TxnOffsetCommit with the member's identity, so that the coordinator can fence a zombie (KIP-447).
fn commit_request(
    transactional_id: TransactionalId,
    id: ProducerId,
    epoch: ProducerEpoch,
    offsets: &PendingOffsets,
) -> TxnOffsetCommitRequest {
    let to_commit = |(partition, (offset, leader_epoch)): (&TopicPartition, &(Offset, LeaderEpoch))| {
        TxnOffsetCommitRequestPartition::default()
            .with_partition_index(partition.partition)
            .with_committed_offset(*offset)
            .with_committed_leader_epoch((*leader_epoch).max(NO_EPOCH))
            .with_committed_metadata(Some(text("")))
    };
    let topics = by_topic(offsets.positions.iter().map(|place| (place.0, to_commit(place))));
    let topics = topics.into_iter().map(|(topic, partitions)| {
        TxnOffsetCommitRequestTopic::default().with_name(TopicName(text(topic))).with_partitions(partitions)
    });
    let member = &offsets.member;
    TxnOffsetCommitRequest::default()
        .with_transactional_id(transactional_id)
        .with_group_id(GroupId(text(&member.group)))
        .with_producer_id(id)
        .with_producer_epoch(epoch)
        .with_generation_id_or_member_epoch(member.generation)
        .with_member_id(text(&member.member_id))
        .with_group_instance_id(member.instance_id.as_deref().map(text))
        .with_topics(topics.collect())
}
