//! AddPartitionsToTxn version 4 and later, which a partition leader sends to verify or add its partition
//! before a transactional write (KIP-890).

use std::sync::Arc;

use super::metadata::{ProducerIdAndEpoch, TransactionMetadata};
use super::requests::add_partitions_failed;
use super::service::{CoordinatorContext, PendingResponse, TransactionCoordinator};
use crate::collections::VecSet;
use crate::ids::TopicPartition;
use crate::rpc::ReplyTo;
use crate::wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction;
use crate::wire::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use crate::wire::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use crate::wire::{ErrorCode, NO_ERROR};

impl TransactionMetadata {
    /// Verifies that a partition is part of the producer's open transaction. Fails with
    /// INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, CONCURRENT_TRANSACTIONS while the last transaction is
    /// completing, or TRANSACTION_ABORTABLE if the partition was not added.
    fn check_partition(
        &self,
        producer: ProducerIdAndEpoch,
        partition: &TopicPartition,
    ) -> Result<(), ErrorCode> {
        self.check(producer)?;
        if self.state.is_prepared() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        if self.partitions.contains(partition) { Ok(()) } else { Err(ErrorCode::TransactionAbortable) }
    }
}

/// Builds the result for one transaction, taking each partition's error code from `check`.
fn results(
    transaction: &AddPartitionsToTxnTransaction,
    check: impl Fn(&TopicPartition) -> Result<(), ErrorCode>,
) -> AddPartitionsToTxnResult {
    let topics = transaction.topics.iter().map(|topic| {
        let name: Arc<str> = Arc::from(topic.name.as_str());
        let partitions = topic.partitions.iter().map(|&partition| {
            let checked = check(&TopicPartition::new(name.clone(), partition));
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(partition)
                .with_partition_error_code(checked.err().map_or(NO_ERROR, |error| error.code()))
        });
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name.clone())
            .with_results_by_partition(partitions.collect())
    });
    let topics = topics.collect();
    AddPartitionsToTxnResult::default()
        .with_transactional_id(transaction.transactional_id.clone())
        .with_topic_results(topics)
}

impl TransactionCoordinator {
    /// Handles AddPartitionsToTxn from a partition leader: verifies that each partition is in its
    /// transaction, or adds it. A request for several transactions fails with INVALID_REQUEST unless all are
    /// verify-only.
    ///
    /// Differs from Kafka: from version 4, which only brokers send, an AddPartitionsToTxn request can change
    /// at most one transaction. A leader sends one request per transaction.
    pub fn add_for_leader(
        &mut self,
        to: ReplyTo,
        request: &AddPartitionsToTxnRequest,
        context: &mut CoordinatorContext<'_>,
    ) {
        let response = AddPartitionsToTxnResponse::default();
        if let [transaction] = &request.transactions[..]
            && !transaction.verify_only
            && unknown_partition_result(transaction, context).is_none()
        {
            let names = transaction.topics.iter().map(|topic| (Arc::<str>::from(topic.name.as_str()), topic));
            let partitions: VecSet<_> = names
                .flat_map(|(name, topic)| {
                    topic.partitions.iter().map(move |n| TopicPartition::new(name.clone(), *n))
                })
                .collect();
            let done = response.with_results_by_transaction(vec![results(transaction, |_| Ok(()))]).into();
            let client = PendingResponse { to, response: done, on_error: add_partitions_failed };
            return self.change(&transaction.transactional_id, client, context, |value, now_ms| {
                value.with_partitions(producer_of(transaction), &partitions, now_ms)
            });
        }
        if request.transactions.len() > 1
            && request.transactions.iter().any(|transaction| !transaction.verify_only)
        {
            return context.out.reply(to, response.with_error_code(ErrorCode::InvalidRequest.code()));
        }
        let responses = request
            .transactions
            .iter()
            .map(|transaction| {
                unknown_partition_result(transaction, context)
                    .unwrap_or_else(|| self.verify(transaction, context))
            })
            .collect();
        context.out.reply(to, response.with_results_by_transaction(responses));
    }

    fn verify(
        &self,
        transaction: &AddPartitionsToTxnTransaction,
        context: &CoordinatorContext<'_>,
    ) -> AddPartitionsToTxnResult {
        let metadata = self.find(&transaction.transactional_id, context.image);
        let metadata = metadata.and_then(|(_, metadata)| metadata.ok_or(ErrorCode::InvalidProducerIdMapping));
        results(transaction, |partition| match metadata.as_ref() {
            Err(error) => Err(*error),
            Ok(metadata) => metadata.check_partition(producer_of(transaction), partition),
        })
    }
}

fn producer_of(transaction: &AddPartitionsToTxnTransaction) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: transaction.producer_id.0, epoch: transaction.producer_epoch }
}

/// Returns the error result if one of the partitions does not exist. The others then get
/// OPERATION_NOT_ATTEMPTED.
fn unknown_partition_result(
    transaction: &AddPartitionsToTxnTransaction,
    context: &CoordinatorContext<'_>,
) -> Option<AddPartitionsToTxnResult> {
    let exists = |topic: &str, partition| {
        context
            .image
            .topic_by_name(topic)
            .is_some_and(|registered| registered.partitions.contains_key(&partition))
    };
    let error = |partition: &TopicPartition| {
        if exists(&partition.topic, partition.partition) {
            Err(ErrorCode::OperationNotAttempted)
        } else {
            Err(ErrorCode::UnknownTopicOrPartition)
        }
    };
    let is_known = transaction
        .topics
        .iter()
        .all(|topic| topic.partitions.iter().all(|index| exists(&topic.name, *index)));
    if is_known { None } else { Some(results(transaction, error)) }
}
