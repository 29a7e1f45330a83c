//! AddPartitionsToTxn version 4 and later, which a partition leader sends to verify or add its partition
//! before a transactional write (KIP-890).

use std::sync::Arc;

use super::metadata::{ProducerIdAndEpoch, TransactionMetadata};
use super::requests::add_partitions_failed;
use super::service::{Client, Scope, TransactionCoordinator};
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
        self.partitions.contains(partition).then_some(()).ok_or(ErrorCode::TransactionAbortable)
    }
}

/// Builds the result for one transaction, taking each partition's error code from `check`.
fn results(
    asked: &AddPartitionsToTxnTransaction,
    check: impl Fn(&TopicPartition) -> Result<(), ErrorCode>,
) -> AddPartitionsToTxnResult {
    let topics = asked.topics.iter().map(|topic| {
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
        .with_transactional_id(asked.transactional_id.clone())
        .with_topic_results(topics)
}

impl TransactionCoordinator {
    /// Handles AddPartitionsToTxn from a partition leader: verifies that each partition is in its
    /// transaction, or adds it. A request for several transactions fails with INVALID_REQUEST unless all are
    /// verify-only.
    ///
    /// Differs from Kafka: a leader sends one request per transaction.
    pub fn add_for_leader(
        &mut self,
        to: ReplyTo,
        request: &AddPartitionsToTxnRequest,
        scope: &mut Scope<'_>,
    ) {
        let response = AddPartitionsToTxnResponse::default();
        if let [asked] = &request.transactions[..]
            && !asked.verify_only
            && with_unknown(asked, scope).is_none()
        {
            let names = asked.topics.iter().map(|topic| (Arc::<str>::from(topic.name.as_str()), topic));
            let partitions: VecSet<_> = names
                .flat_map(|(name, topic)| {
                    topic.partitions.iter().map(move |n| TopicPartition::new(name.clone(), *n))
                })
                .collect();
            let done = response.with_results_by_transaction(vec![results(asked, |_| Ok(()))]).into();
            let client = Client { to, done, failed: add_partitions_failed };
            return self.change(&asked.transactional_id, client, scope, |value, now_ms| {
                value.with_partitions(producer_of(asked), &partitions, now_ms)
            });
        }
        if request.transactions.len() > 1 && request.transactions.iter().any(|asked| !asked.verify_only) {
            return scope.out.reply(to, response.with_error_code(ErrorCode::InvalidRequest.code()));
        }
        let answers = request
            .transactions
            .iter()
            .map(|asked| with_unknown(asked, scope).unwrap_or_else(|| self.verified(asked, scope)))
            .collect();
        scope.out.reply(to, response.with_results_by_transaction(answers));
    }

    fn verified(&self, asked: &AddPartitionsToTxnTransaction, scope: &Scope<'_>) -> AddPartitionsToTxnResult {
        let known = self.find(&asked.transactional_id, scope.image);
        let known = known.and_then(|(_, known)| known.ok_or(ErrorCode::InvalidProducerIdMapping));
        results(asked, |partition| match known.as_ref() {
            Err(error) => Err(*error),
            Ok(known) => known.check_partition(producer_of(asked), partition),
        })
    }
}

fn producer_of(asked: &AddPartitionsToTxnTransaction) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: asked.producer_id.0, epoch: asked.producer_epoch }
}

/// Returns the error result if one of the partitions does not exist. The others then get
/// OPERATION_NOT_ATTEMPTED.
fn with_unknown(
    asked: &AddPartitionsToTxnTransaction,
    scope: &Scope<'_>,
) -> Option<AddPartitionsToTxnResult> {
    let exists = |topic: &str, partition| {
        scope.image.topic_by_name(topic).is_some_and(|known| known.partitions.contains_key(&partition))
    };
    let refusal = |one: &TopicPartition| match exists(&one.topic, one.partition) {
        true => Err(ErrorCode::OperationNotAttempted),
        false => Err(ErrorCode::UnknownTopicOrPartition),
    };
    let is_known =
        asked.topics.iter().all(|topic| topic.partitions.iter().all(|one| exists(&topic.name, *one)));
    (!is_known).then(|| results(asked, refusal))
}
