//! Requests from transactional producers: InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn.

use std::sync::Arc;

use super::metadata::{ProducerIdAndEpoch, TransactionMetadata};
use super::service::{CoordinatorContext, PendingResponse, TransactionCoordinator};
use super::state::TransactionState;
use crate::collections::VecSet;
use crate::group::{OFFSETS_TOPIC, partition_in, partition_of};
use crate::ids::TopicPartition;
use crate::rpc::ReplyTo;
use crate::trace::Observation;
use crate::wire::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use crate::wire::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    EndTxnRequest, EndTxnResponse, InitProducerIdRequest, InitProducerIdResponse,
};
use crate::wire::{ApiKey, ErrorCode, NO_ERROR, Response};

/// The first AddPartitionsToTxn version that is sent by partition leaders instead of clients (KIP-890).
const LEADERS_VERSION: i16 = 4;
/// The first EndTxn version that bumps the producer epoch (KIP-890).
const BUMPING_VERSION: i16 = 5;

/// Returns whether the request's version supports the PRODUCER_FENCED error (KIP-588).
fn supports_producer_fenced(to: ReplyTo) -> bool {
    to.api_version >= if to.api_key == ApiKey::InitProducerId { 4 } else { 2 }
}

/// Maps PRODUCER_FENCED to INVALID_PRODUCER_EPOCH for request versions that do not support it.
fn error_for_version(to: ReplyTo, error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::ProducerFenced if !supports_producer_fenced(to) => ErrorCode::InvalidProducerEpoch,
        other => other,
    }
}

fn init_failed(_: Response, error: ErrorCode) -> Response {
    InitProducerIdResponse::default().with_error_code(error.code()).with_producer_epoch(-1).into()
}

fn add_offsets_failed(_: Response, error: ErrorCode) -> Response {
    AddOffsetsToTxnResponse::default().with_error_code(error.code()).into()
}

pub(super) fn end_failed(_: Response, error: ErrorCode) -> Response {
    EndTxnResponse::default().with_error_code(error.code()).into()
}

/// Sets `error` on every partition of an AddPartitionsToTxn response.
pub(super) fn add_partitions_failed(response: Response, error: ErrorCode) -> Response {
    let Response::AddPartitionsToTxn(mut response) = response else { return response };
    let by_leaders = response.results_by_transaction.iter_mut().flat_map(|result| &mut result.topic_results);
    let topics = response.results_by_topic_v3_and_below.iter_mut().chain(by_leaders);
    for partition in topics.flat_map(|topic| &mut topic.results_by_partition) {
        partition.partition_error_code = error.code();
    }
    Response::AddPartitionsToTxn(response)
}

impl TransactionCoordinator {
    /// Handles InitProducerId for a transactional id, fencing any earlier producer (TXN-3). The response may
    /// carry INVALID_REQUEST, INVALID_TRANSACTION_TIMEOUT, COORDINATOR_LOAD_IN_PROGRESS while no new producer
    /// id is available, or an error from [`TransactionMetadata::prepare_init`].
    pub fn init_producer_id(
        &mut self,
        to: ReplyTo,
        request: &InitProducerIdRequest,
        context: &mut CoordinatorContext<'_>,
    ) {
        let client =
            PendingResponse { to, response: InitProducerIdResponse::default().into(), on_error: init_failed };
        match self.prepare_init(request, context) {
            Err(error) => self.reject(client, error, context),
            Ok((coordinator_partition, id, value)) => {
                let done = match value.state {
                    TransactionState::Empty => InitProducerIdResponse::default()
                        .with_producer_id(value.producer.id.into())
                        .with_producer_epoch(value.producer.epoch)
                        .into(),
                    // An open transaction must be aborted first, so the client has to retry.
                    _ => init_failed(client.response, ErrorCode::ConcurrentTransactions),
                };
                let producer = (value.producer.id, value.producer.epoch);
                let is_abort = value.state != TransactionState::Empty;
                let client = PendingResponse { response: done, ..client };
                if self.write(coordinator_partition, id, Some(value), Some(client), context) {
                    context.out.emit(Observation::ProducerInitialized {
                        connection: to.connection,
                        producer,
                        is_abort,
                    });
                }
            }
        }
    }

    fn prepare_init(
        &self,
        request: &InitProducerIdRequest,
        context: &mut CoordinatorContext<'_>,
    ) -> Result<(i32, Arc<str>, TransactionMetadata), ErrorCode> {
        let id: Arc<str> = Arc::from(request.transactional_id.as_deref().map_or("", |id| id.as_str()));
        let expected = match (request.producer_id.0, request.producer_epoch) {
            (-1, -1) => None,
            (-1, _) | (_, -1) => return Err(ErrorCode::InvalidRequest),
            (id, epoch) => Some(ProducerIdAndEpoch { id, epoch }),
        };
        let timeout_ms = request.transaction_timeout_ms;
        if !(1..=self.config.transaction_max_timeout_ms).contains(&timeout_ms) && !id.is_empty() {
            return Err(ErrorCode::InvalidTransactionTimeout);
        }
        let (coordinator_partition, metadata) = self.find(&id, context.image)?;
        let now_ms = context.now.as_unix_ms();
        let version = context.transaction_version();
        let mut new_id = || (context.new_producer_id)().ok_or(ErrorCode::CoordinatorLoadInProgress);
        let value = match metadata {
            Some(metadata) => metadata.prepare_init(expected, timeout_ms, version, now_ms, new_id)?,
            None => TransactionMetadata::new(new_id()?, timeout_ms, now_ms),
        };
        Ok((coordinator_partition, id, value))
    }

    /// Handles AddPartitionsToTxn, which adds either all partitions or none (TXN-4). An unknown partition
    /// gets UNKNOWN_TOPIC_OR_PARTITION and the others OPERATION_NOT_ATTEMPTED. Other errors come from
    /// [`TransactionMetadata::with_partitions`].
    pub fn add_partitions(
        &mut self,
        to: ReplyTo,
        request: &AddPartitionsToTxnRequest,
        context: &mut CoordinatorContext<'_>,
    ) {
        if to.api_version >= LEADERS_VERSION {
            return self.add_for_leader(to, request, context);
        }
        let mut partitions = VecSet::new();
        let mut is_known = true;
        let mut results = Vec::new();
        for topic in &request.v3_and_below_topics {
            let name: Arc<str> = Arc::from(topic.name.as_str());
            let image = context.image.topic_by_name(&topic.name);
            let result = |&partition: &i32| {
                partitions.insert(TopicPartition::new(name.clone(), partition));
                let exists = image.is_some_and(|topic| topic.partitions.contains_key(&partition));
                is_known &= exists;
                let error = if exists {
                    ErrorCode::OperationNotAttempted
                } else {
                    ErrorCode::UnknownTopicOrPartition
                };
                AddPartitionsToTxnPartitionResult::default()
                    .with_partition_index(partition)
                    .with_partition_error_code(error.code())
            };
            let results_by_partition = topic.partitions.iter().map(result).collect();
            results.push(
                AddPartitionsToTxnTopicResult::default()
                    .with_name(topic.name.clone())
                    .with_results_by_partition(results_by_partition),
            );
        }
        let mut response = AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(results);
        if !is_known {
            return context.out.reply(to, response);
        }
        let results = response.results_by_topic_v3_and_below.iter_mut();
        for result in results.flat_map(|topic| &mut topic.results_by_partition) {
            result.partition_error_code = NO_ERROR;
        }
        let client = PendingResponse { to, response: response.into(), on_error: add_partitions_failed };
        let producer = ProducerIdAndEpoch {
            id: request.v3_and_below_producer_id.0,
            epoch: request.v3_and_below_producer_epoch,
        };
        self.change(&request.v3_and_below_transactional_id, client, context, |value, now_ms| {
            value.with_partitions(producer, &partitions, now_ms)
        });
    }

    /// Handles AddOffsetsToTxn, which adds the group's `__consumer_offsets` partition to the transaction.
    /// Errors come from [`TransactionMetadata::with_partitions`].
    pub fn add_offsets(
        &mut self,
        to: ReplyTo,
        request: &AddOffsetsToTxnRequest,
        context: &mut CoordinatorContext<'_>,
    ) {
        let client = PendingResponse {
            to,
            response: AddOffsetsToTxnResponse::default().into(),
            on_error: add_offsets_failed,
        };
        // The producer's next request, FindCoordinator for the group, creates a missing offsets topic.
        let coordinator_partition = match context.image.topic_by_name(OFFSETS_TOPIC) {
            Some(topic) => partition_in(topic, &request.group_id, context.image),
            None => partition_of(&request.group_id, self.config.offsets_topic_partitions),
        };
        let partitions: VecSet<_> = [TopicPartition::new(OFFSETS_TOPIC, coordinator_partition)].into();
        let producer = ProducerIdAndEpoch { id: request.producer_id.0, epoch: request.producer_epoch };
        self.change(&request.transactional_id, client, context, |value, now_ms| {
            value.with_partitions(producer, &partitions, now_ms)
        });
    }

    /// Handles EndTxn. The response is sent once the `Prepare*` record is committed, and the markers are
    /// written afterwards (TXN-5). Errors come from [`TransactionMetadata::prepare_end`].
    pub fn end(&mut self, to: ReplyTo, request: &EndTxnRequest, context: &mut CoordinatorContext<'_>) {
        if to.api_version >= BUMPING_VERSION {
            return self.end_and_bump(to, request, context);
        }
        let client = PendingResponse { to, response: EndTxnResponse::default().into(), on_error: end_failed };
        let producer = ProducerIdAndEpoch { id: request.producer_id.0, epoch: request.producer_epoch };
        self.change(&request.transactional_id, client, context, |value, now_ms| {
            value.prepare_end(producer, request.committed, now_ms)
        });
    }

    /// Applies `change` to a transactional id, persists the result and responds to the client. If `change`
    /// returns `None`, responds immediately. The response carries the error of `change`, or
    /// INVALID_PRODUCER_ID_MAPPING for an unknown id.
    pub(super) fn change(
        &mut self,
        id: &str,
        client: PendingResponse,
        context: &mut CoordinatorContext<'_>,
        change: impl FnOnce(&TransactionMetadata, i64) -> Result<Option<TransactionMetadata>, ErrorCode>,
    ) {
        let changed = self.find(id, context.image).and_then(|(coordinator_partition, metadata)| {
            let metadata = metadata.ok_or(ErrorCode::InvalidProducerIdMapping)?;
            Ok((coordinator_partition, change(&metadata, context.now.as_unix_ms())?))
        });
        match changed {
            Err(error) => self.reject(client, error, context),
            Ok((_, None)) => context.out.reply(client.to, client.response),
            Ok((coordinator_partition, value)) => {
                self.write(coordinator_partition, Arc::from(id), value, Some(client), context);
            }
        }
    }

    pub(super) fn reject(
        &self,
        client: PendingResponse,
        error: ErrorCode,
        context: &mut CoordinatorContext<'_>,
    ) {
        let PendingResponse { to, response: done, on_error: failed } = client;
        context.out.reply(to, failed(done, error_for_version(to, error)));
    }
}
