//! Holds requests that would open a transaction in a partition until the transaction coordinator has verified
//! them (`AddPartitionsToTxnManager`, KIP-890).
//!
//! With `transaction.version` 2, the partition leader adds the partition to the transaction on the producer's
//! behalf. For older producers it only verifies that they have added it.
//!
//! While the producer's previous transaction is still ending, the coordinator refuses to add a partition with
//! CONCURRENT_TRANSACTIONS. The leader then retries for a Produce request, but not for TxnOffsetCommit.

use super::broker_role::BrokerRole;
use super::find_coordinator::coordinator_of;
use crate::collections::VecMap;
use crate::config::BrokerConfig;
use crate::group::{OFFSETS_TOPIC, partition_in};
use crate::io::{ConnectionId, Disk, Listener};
use crate::metadata::MetadataImage;
use crate::replica::{ADDING_PRODUCE_VERSION, Verification, VerificationResults};
use crate::rpc::{Call, CallResult, Caller, Outbox, ReplyTo};
use crate::time::{Duration, Instant, TimerQueue};
use crate::transaction::TRANSACTION_STATE_TOPIC;
use crate::wire::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use crate::wire::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, ProduceRequest, TopicName, TransactionalId,
    TxnOffsetCommitRequest,
};
use crate::wire::{ErrorCode, NO_ERROR, Response, StrBytes};

/// The first TxnOffsetCommit version in which the leader adds the partition to the transaction.
const ADDING_COMMIT_VERSION: i16 = 5;
/// The first TxnOffsetCommit and Produce versions that support TRANSACTION_ABORTABLE.
const ABORTABLE_COMMIT_VERSION: i16 = 4;
const ABORTABLE_PRODUCE_VERSION: i16 = 11;

/// A request that is waiting for verification.
#[derive(Debug)]
enum HeldRequest {
    Produce(ProduceRequest),
    Commit(TxnOffsetCommitRequest),
}

#[derive(Debug)]
struct PendingVerification {
    to: ReplyTo,
    request: HeldRequest,
    /// Whether the leader adds the partitions to the transaction (`transaction.version` 2) instead of only
    /// verifying them.
    is_adding: bool,
    verifications: Vec<Verification>,
    received_at: Instant,
}

impl HeldRequest {
    fn transactional_id(&self) -> TransactionalId {
        match self {
            HeldRequest::Produce(request) => request.transactional_id.clone().unwrap_or_default(),
            HeldRequest::Commit(request) => request.transactional_id.clone(),
        }
    }
}

/// The requests that are waiting for the transaction coordinator's verification.
#[derive(Debug)]
pub(super) struct Verifications {
    timeout: Duration,
    retry_backoff: Duration,
    /// The age of a request from which CONCURRENT_TRANSACTIONS is no longer retried.
    retry_max: Duration,
    last_call: u64,
    /// The requests by the id of their latest call.
    waiting: VecMap<u64, PendingVerification>,
    /// When to repeat the calls that failed with CONCURRENT_TRANSACTIONS.
    retries: TimerQueue<u64>,
}

impl Verifications {
    /// Creates an empty set.
    pub fn new(config: &BrokerConfig) -> Self {
        Verifications {
            timeout: config.request_timeout,
            // A backoff of zero, which Kafka rejects, would retry forever at one instant.
            retry_backoff: config.add_partitions_retry_backoff.max(Duration::from_millis(1)),
            retry_max: config.add_partitions_retry_max.min(config.request_timeout),
            last_call: 0,
            waiting: VecMap::new(),
            retries: TimerQueue::default(),
        }
    }

    /// Returns when the next retry is due.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.retries.next_deadline()
    }

    /// Returns whether to try again to add the partitions. Source: `ReplicaManager.handleProduceAppend`.
    fn is_retried(&self, waiting: &PendingVerification, results: &VerificationResults, now: Instant) -> bool {
        waiting.is_adding
            && matches!(waiting.request, HeldRequest::Produce(_))
            && now < waiting.received_at + self.retry_max
            && results.iter().any(|(_, result)| *result == Err(ErrorCode::ConcurrentTransactions))
    }

    /// Drops the waiting requests of a closed client connection.
    pub fn connection_closed(&mut self, connection: ConnectionId) {
        self.waiting.retain(|_, waiting| waiting.to.connection != connection);
    }

    /// Sends AddPartitionsToTxn to the transaction coordinator. Returns the request back if there is no
    /// coordinator.
    fn send_request(
        &mut self,
        waiting: PendingVerification,
        image: &MetadataImage,
        out: &mut Outbox,
    ) -> Option<PendingVerification> {
        let id = &waiting.request.transactional_id();
        let Some((to, ..)) = coordinator_of(id, TRANSACTION_STATE_TOPIC, image) else { return Some(waiting) };
        self.last_call += 1;
        out.call(Call {
            caller: Caller::TransactionVerifications,
            id: self.last_call,
            to,
            listener: Listener::Replication,
            request: verification_request(id, waiting.is_adding, &waiting.verifications).into(),
            timeout: self.timeout,
        });
        self.waiting.insert(self.last_call, waiting);
        None
    }
}

fn verification_request(
    id: &str,
    is_adding: bool,
    verifications: &[Verification],
) -> AddPartitionsToTxnRequest {
    let mut topics: VecMap<&str, Vec<i32>> = VecMap::new();
    for Verification { partition, .. } in verifications {
        topics.entry(&partition.topic).or_default().push(partition.partition);
    }
    let topics = topics.into_iter().map(|(name, partitions)| {
        let name = TopicName(StrBytes::from_string(name.to_owned()));
        AddPartitionsToTxnTopic::default().with_name(name).with_partitions(partitions)
    });
    let (producer_id, producer_epoch) =
        verifications.first().map_or((-1, -1), |verification| verification.producer);
    let transaction = AddPartitionsToTxnTransaction::default()
        .with_transactional_id(TransactionalId(StrBytes::from_string(id.to_owned())))
        .with_producer_id(producer_id.into())
        .with_producer_epoch(producer_epoch)
        .with_verify_only(!is_adding)
        .with_topics(topics.collect());
    AddPartitionsToTxnRequest::default().with_transactions(vec![transaction])
}

/// Extracts each partition's verification result from the coordinator's response.
fn results_of(verifications: &[Verification], result: CallResult) -> VerificationResults {
    let all = |error| verifications.iter().map(|verification| (verification.key, Err(error))).collect();
    let response: Box<AddPartitionsToTxnResponse> = match result {
        Ok(Response::AddPartitionsToTxn(response)) => response,
        _ => return all(ErrorCode::NetworkException),
    };
    if let Some(error) = ErrorCode::try_from_code(response.error_code) {
        return all(error);
    }
    let topics = response.results_by_transaction.iter().flat_map(|result| &result.topic_results);
    let refused: VecMap<(&str, i32), ErrorCode> = topics
        .flat_map(|topic| topic.results_by_partition.iter().map(|result| (topic.name.as_str(), result)))
        .filter(|(_, result)| result.partition_error_code != NO_ERROR)
        .filter_map(|(topic, result)| {
            let error = ErrorCode::try_from_code(result.partition_error_code)?;
            Some(((topic, result.partition_index), error))
        })
        .collect();
    let result = |verification: &Verification| {
        let partition = (&*verification.partition.topic, verification.partition.partition);
        (verification.key, refused.get(&partition).map_or(Ok(verification.guard), |error| Err(*error)))
    };
    verifications.iter().map(result).collect()
}

/// Maps a verification error to the Produce error for this API version. Transient coordinator errors become
/// errors that the producer retries (`ReplicaManager.handleProduceAppend`).
fn produce_error(error: ErrorCode, version: i16) -> ErrorCode {
    match error {
        ErrorCode::NetworkException
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::OperationNotAttempted
        | ErrorCode::NotCoordinator => ErrorCode::NotEnoughReplicas,
        ErrorCode::ConcurrentTransactions if version < ADDING_PRODUCE_VERSION => ErrorCode::NotEnoughReplicas,
        ErrorCode::TransactionAbortable if version < ABORTABLE_PRODUCE_VERSION => ErrorCode::InvalidTxnState,
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        other => other,
    }
}

impl BrokerRole {
    /// Handles a Produce request: verifies its transaction if needed, then passes it to the replica manager.
    pub fn produce(
        &mut self,
        to: ReplyTo,
        request: ProduceRequest,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        let verifications = if request.transactional_id.as_ref().is_none_or(|id| id.is_empty()) {
            Vec::new()
        } else {
            self.replica.verifications(&request, to.api_version, &self.image)
        };
        let is_adding = to.api_version >= ADDING_PRODUCE_VERSION;
        self.verify_and_execute(
            PendingVerification {
                to,
                request: HeldRequest::Produce(request),
                is_adding,
                verifications,
                received_at: now,
            },
            now,
            disk,
            out,
        );
    }

    /// Handles a TxnOffsetCommit request: verifies its transaction if needed, then passes it to the group
    /// coordinator.
    pub fn txn_offset_commit(
        &mut self,
        to: ReplyTo,
        request: TxnOffsetCommitRequest,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        // A request that commits no offsets opens no transaction.
        let has_any = request.topics.iter().any(|requested| {
            let topic = self.image.topic_by_name(&requested.name);
            topic.is_some_and(|topic| {
                requested
                    .partitions
                    .iter()
                    .any(|partition| topic.partitions.contains_key(&partition.partition_index))
            })
        });
        let topic = if has_any { self.image.topic_by_name(OFFSETS_TOPIC) } else { None };
        let is_adding = to.api_version >= ADDING_COMMIT_VERSION;
        let verification = topic.and_then(|topic| {
            let offsets_partition = partition_in(topic, &request.group_id, &self.image);
            self.replica.verification_of(
                (topic.id, offsets_partition),
                (request.producer_id.0, request.producer_epoch),
                is_adding,
            )
        });
        let verifications = verification.into_iter().collect();
        self.verify_and_execute(
            PendingVerification {
                to,
                request: HeldRequest::Commit(request),
                is_adding,
                verifications,
                received_at: now,
            },
            now,
            disk,
            out,
        );
    }

    /// Executes a request immediately if it opens no transaction, and otherwise once the coordinator has
    /// responded.
    fn verify_and_execute(
        &mut self,
        waiting: PendingVerification,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        if waiting.verifications.is_empty() {
            return self.execute_verified(
                waiting.to,
                waiting.request,
                &VerificationResults::new(),
                now,
                disk,
                out,
            );
        }
        if let Some(waiting) = self.verifications.send_request(waiting, &self.image, out) {
            let error = Err(ErrorCode::CoordinatorNotAvailable);
            let verified =
                waiting.verifications.iter().map(|verification| (verification.key, error)).collect();
            self.execute_verified(waiting.to, waiting.request, &verified, now, disk, out);
        }
    }

    /// Handles the result of a verification call and executes the request that waited for it, or schedules a
    /// retry.
    pub fn on_verification_result(
        &mut self,
        call: u64,
        result: CallResult,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        let Some(mut waiting) = self.verifications.waiting.remove(&call) else { return };
        if waiting.is_adding {
            // The previous transaction may have ended in this partition meanwhile. Its records had an older
            // producer epoch, so they cannot be confused with these.
            for verification in &mut waiting.verifications {
                verification.guard = self.replica.guard(&verification.key, verification.producer.0);
            }
        }
        let results = results_of(&waiting.verifications, result);
        if self.verifications.is_retried(&waiting, &results, now) {
            self.verifications.retries.schedule(call, now + self.verifications.retry_backoff);
            self.verifications.waiting.insert(call, waiting);
            return;
        }
        self.execute_verified(waiting.to, waiting.request, &results, now, disk, out);
    }

    /// Repeats the verifications whose backoff has passed.
    pub fn retry_verifications(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        while let Some(call) = self.verifications.retries.pop_due(now) {
            if let Some(waiting) = self.verifications.waiting.remove(&call) {
                self.verify_and_execute(waiting, now, disk, out);
            }
        }
    }

    fn execute_verified(
        &mut self,
        to: ReplyTo,
        request: HeldRequest,
        verified: &VerificationResults,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        match request {
            HeldRequest::Produce(request) => {
                let map_error =
                    |result: &Result<_, _>| result.map_err(|error| produce_error(error, to.api_version));
                let verified = verified.iter().map(|(key, result)| (*key, map_error(result))).collect();
                self.with_replica(now, disk, out, |replica, scope| {
                    replica.produce(to, request, &verified, scope)
                });
            }
            HeldRequest::Commit(request) => {
                let producer = (request.producer_id.0, request.producer_epoch);
                let result = verified.iter().next().map_or(Ok(()), |(key, result)| {
                    let is_late = self
                        .replica
                        .verification_of(*key, producer, to.api_version >= ADDING_COMMIT_VERSION)
                        .is_some_and(|now| Ok(now.guard) != *result);
                    result.and(if is_late { Err(ErrorCode::InvalidTxnState) } else { Ok(()) })
                });
                // Clients retry on COORDINATOR_LOAD_IN_PROGRESS without rediscovering the group coordinator
                // (`handleOperationException`).
                let result = result.map_err(|error| match error {
                    ErrorCode::NetworkException => ErrorCode::CoordinatorLoadInProgress,
                    ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
                    ErrorCode::TransactionAbortable if to.api_version < ABORTABLE_COMMIT_VERSION => {
                        ErrorCode::InvalidTxnState
                    }
                    other => other,
                });
                self.with_groups(now, disk, out, |groups, scope| {
                    groups.commit_offsets_in_transaction(to, &request, result, scope);
                });
            }
        }
    }
}
