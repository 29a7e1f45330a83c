//! Completes, retries or expires batches on responses, errors and timeouts (`Sender.completeBatch`).

use broker::collections::VecMap;
use broker::ids::{TopicId, TopicPartition};
use broker::time::Instant;
use broker::wire::messages::ProduceResponse;
use broker::wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use broker::wire::{ApiKey, ClientError, ErrorCode, NO_ERROR, Response};
use plan::history::{HistoryEvent, RetryLimit, UNCOUNTED_ERRORS, UNLIMITED_RETRIES};

use super::batch::{BatchId, ProducerBatch};
use super::sender::{InFlightBatch, Producer};
use super::sequences::Sequences;
use crate::client::errors::{is_config_error, is_rejected_before_append};
use crate::client::metadata::LeaderHint;
use crate::client::network::RequestFailure;
use crate::client::reactions::{ClientKind, Reaction, exit};
use crate::host::Outputs;

impl Producer {
    /// Returns how this producer reacts to an error.
    pub(super) fn reaction(&self, api: ApiKey, error: ErrorCode) -> Reaction {
        let client = match (&self.transactions, &self.sequences) {
            (Some(_), _) => ClientKind::Transactional,
            (None, Some(_)) => ClientKind::Idempotent,
            (None, None) => ClientKind::Plain,
        };
        Reaction::of(self.library, client, api, error)
    }

    pub(super) fn on_producer_id(
        &mut self,
        result: Result<Response, RequestFailure>,
        now: Instant,
        out: &mut Outputs,
    ) {
        self.id_request.is_in_flight = false;
        if let (Ok(Response::InitProducerId(given)), Some(sequences)) = (&result, &mut self.sequences)
            && given.error_code == NO_ERROR
        {
            sequences.set_producer(given.producer_id.0, given.producer_epoch);
            out.history.push(HistoryEvent::ProducerIdAssigned { producer_id: given.producer_id.0 });
            self.id_request.failures = 0;
            return;
        }
        if let Ok(Response::InitProducerId(given)) = &result
            && let Some(error) = ErrorCode::try_from_code(given.error_code)
            && self.reaction(ApiKey::InitProducerId, error).is_fatal
        {
            exit(error, out);
        }
        self.id_request.failures += 1;
        self.id_request.not_before = now + self.retry.after(self.id_request.failures, &mut self.rng);
    }

    pub(super) fn on_produce_response(
        &mut self,
        sent: &[InFlightBatch],
        result: Result<Response, RequestFailure>,
        now: Instant,
        out: &mut Outputs,
    ) {
        match result {
            Ok(Response::Produce(response)) => {
                let by_partition: VecMap<_, _> = response
                    .responses
                    .iter()
                    .flat_map(|topic| {
                        let id = self.topic_id(topic);
                        topic.partition_responses.iter().map(move |p| ((id, p.index), p))
                    })
                    .collect();
                self.apply_leader_hints(&response);
                for sent_batch in sent {
                    match by_partition.get(&(sent_batch.topic_id, sent_batch.partition)) {
                        Some(entry) => self.complete_batch(sent_batch, entry, now, out),
                        None => self.on_request_failed(sent_batch.batch, RequestFailure::Malformed, now, out),
                    }
                }
            }
            Ok(_) => {
                for sent_batch in sent.iter() {
                    self.on_request_failed(sent_batch.batch, RequestFailure::Malformed, now, out);
                }
            }
            Err(reason) => {
                for sent_batch in sent.iter() {
                    self.on_request_failed(sent_batch.batch, reason, now, out);
                }
            }
        }
    }

    /// Applies the leader hints of a Produce response (KIP-951).
    fn apply_leader_hints(&mut self, response: &ProduceResponse) {
        for topic in &response.responses {
            let topic_id = self.topic_id(topic);
            let Some(name) = self.cluster.metadata().name_of(topic_id).cloned() else { continue };
            for entry in &topic.partition_responses {
                let leader = entry.current_leader.leader_id;
                let epoch = entry.current_leader.leader_epoch;
                let endpoint = response.node_endpoints.iter().find(|endpoint| endpoint.node_id == leader);
                let endpoint = endpoint.map(|endpoint| (endpoint.host.as_str(), endpoint.port));
                if let Some(hint) = LeaderHint::from_response(leader.0, epoch, endpoint) {
                    let partition = TopicPartition::new(name.clone(), entry.index);
                    self.cluster.apply_leader_hint(&partition, topic_id, &hint);
                }
            }
        }
    }

    fn complete_batch(
        &mut self,
        sent: &InFlightBatch,
        entry: &PartitionProduceResponse,
        now: Instant,
        out: &mut Outputs,
    ) {
        let id = sent.batch;
        match ErrorCode::try_from_code(entry.error_code) {
            None => {
                // An offset in a deleted topic means nothing in the re-created topic of the same name.
                let has_offset = entry.base_offset >= 0 && !self.is_topic_recreated(sent);
                self.acknowledge(id, has_offset.then_some(entry.base_offset), out);
            }
            Some(error) => {
                if let Some(batch) = self.accumulator.get_mut(id) {
                    batch.is_uncertain |= !is_rejected_before_append(error);
                    if error == ErrorCode::OutOfOrderSequenceNumber
                        && let Some(sent_as) = batch.identity
                    {
                        let identity = (sent_as.producer_id, sent_as.producer_epoch, sent_as.base_sequence);
                        let partition = batch.partition.clone();
                        let first = batch.values[0];
                        out.history.push(HistoryEvent::OutOfSequence {
                            partition,
                            first,
                            identity,
                            by: sent.to,
                        });
                    }
                }
                self.on_batch_error(id, error, entry.log_start_offset, now, out);
            }
        }
    }

    /// Returns whether the batch's topic is known to have been re-created since the batch was sent.
    fn is_topic_recreated(&self, sent: &InFlightBatch) -> bool {
        let Some(batch) = self.accumulator.get(sent.batch) else { return false };
        let last_id = self.cluster.metadata().last_id(&batch.partition.topic);
        last_id.is_some_and(|last_id| last_id != sent.topic_id)
    }

    fn on_request_failed(&mut self, id: BatchId, reason: RequestFailure, now: Instant, out: &mut Outputs) {
        if self.drops_disconnected_batches && reason == RequestFailure::Disconnected {
            self.accumulator.remove(id);
            return;
        }
        if let Some(batch) = self.accumulator.get_mut(id) {
            batch.is_uncertain = true;
        }
        let error = match reason {
            RequestFailure::TimedOut => ErrorCode::RequestTimedOut,
            RequestFailure::Disconnected | RequestFailure::Malformed => ErrorCode::NetworkException,
        };
        self.on_batch_error(id, error, -1, now, out);
    }

    pub(super) fn on_batch_error(
        &mut self,
        id: BatchId,
        error: ErrorCode,
        log_start: i64,
        now: Instant,
        out: &mut Outputs,
    ) {
        let reaction = self.reaction(ApiKey::Produce, error);
        if reaction.refreshes {
            self.cluster.request_update();
        }
        // A batch that expired while in flight has already been removed.
        let Some(batch) = self.accumulator.get_mut(id) else { return };
        let reuses_sequences = self.library.behaviour().reuses_sequences;
        if reuses_sequences && let Some(sequences) = self.sequences.as_mut() {
            sequences.take_back(batch);
        }
        batch.uncounted_attempts +=
            u32::from(self.library.is_librdkafka() && UNCOUNTED_ERRORS.contains(&error));
        // A batch behind one that failed is always out of order, so the table applies only to the first.
        let is_consequence = error == ErrorCode::OutOfOrderSequenceNumber
            && self.sequences.as_ref().is_some_and(|sequences| !sequences.is_next(batch));
        if reaction.is_fatal && !is_consequence {
            return self.on_fatal_error(error, out);
        }
        // Only Java splits a batch (KIP-126). Other libraries fail all its records.
        if error == ErrorCode::MessageTooLarge && batch.values.len() > 1 && self.library.is_java() {
            let partition = batch.partition.clone();
            self.report_retry(id, error, out);
            let parts = self.accumulator.split(id, now);
            if let Some(sequences) = &mut self.sequences {
                sequences.on_split(&partition, id, &parts);
            }
            return;
        }
        let is_in_time = now - batch.created_at < self.batch_timeout;
        let has_retries = batch.attempts.saturating_sub(batch.uncounted_attempts) <= self.config.retries;
        if is_in_time
            && has_retries
            && (is_consequence || !reaction.fails)
            && self.may_retry(id, error, log_start)
        {
            self.report_retry(id, error, out);
            return self.reenqueue(id, now);
        }
        if error == ErrorCode::DuplicateSequenceNumber {
            // The broker appended it but no longer knows where.
            return self.acknowledge(id, None, out);
        }
        let setting = match (is_in_time, has_retries) {
            (false, _) => Some(RetryLimit::DeliveryTimeout(self.config.delivery_timeout)),
            (true, false) if error.is_retriable() => Some(RetryLimit::Retries(self.config.retries)),
            (true, _) => None,
        };
        self.fail_batch_with(id, error, setting, has_retries, out);
    }

    fn may_retry(&mut self, id: BatchId, error: ErrorCode, log_start: i64) -> bool {
        // The last transaction is still being completed (KIP-890).
        if error == ErrorCode::ConcurrentTransactions {
            return true;
        }
        let may_retry = match (&mut self.sequences, self.accumulator.get(id)) {
            (Some(sequences), Some(batch)) if !self.library.behaviour().reuses_sequences => {
                sequences.may_retry(batch, error, log_start)
            }
            _ => error.is_retriable(),
        };
        // A transaction with a sequence gap cannot be recovered.
        let is_broken =
            self.transactions.is_some() && self.sequences.as_mut().is_some_and(Sequences::take_reset_request);
        may_retry && !is_broken
    }

    fn report_retry(&self, id: BatchId, error: ErrorCode, out: &mut Outputs) {
        let matters = self.sequences.is_none()
            || self.config.retries < UNLIMITED_RETRIES
            || self.library.behaviour().reuses_sequences
            || error == ErrorCode::MessageTooLarge;
        if !matters {
            return;
        }
        let Some(batch) = self.accumulator.get(id) else { return };
        let partition = batch.partition.clone();
        let records = (batch.values[0], batch.values[batch.values.len() - 1]);
        out.history.push(HistoryEvent::Retried { partition, records, error: error.into() });
    }

    fn reenqueue(&mut self, id: BatchId, now: Instant) {
        let Some(batch) = self.accumulator.get(id) else { return };
        let cached_leader = self.cluster.metadata().leader(&batch.partition);
        // Retry without backoff if a newer leader is known (KIP-951).
        let has_new_leader = cached_leader.is_some_and(|(_, epoch)| epoch > batch.leader_epoch)
            && !self.library.behaviour().connection_uses_retry;
        let pause = self.retry.after(batch.attempts, &mut self.rng);
        let retry_at = if has_new_leader { now } else { now + pause };
        // Other libraries than Java's keep the order of retries also without idempotence (`rd_kafka_retry_msgq`).
        self.accumulator.reenqueue(id, !self.library.is_java(), retry_at);
    }

    /// Completes a batch as acknowledged. With acks=0 this happens as soon as it is sent.
    pub(super) fn acknowledge(&mut self, id: BatchId, base_offset: Option<i64>, out: &mut Outputs) {
        let Some(batch) = self.accumulator.remove(id) else { return };
        if let Some(sequences) = &mut self.sequences {
            sequences.on_acked(&batch);
        }
        out.history.push(HistoryEvent::Acked {
            values: batch.values,
            partition: batch.partition,
            acks: self.config.acks,
            is_idempotent: self.sequences.is_some(),
            base_offset,
        });
    }

    pub(super) fn fail_batch_with(
        &mut self,
        id: BatchId,
        error: ErrorCode,
        setting: Option<RetryLimit>,
        has_retries: bool,
        out: &mut Outputs,
    ) {
        let Some(batch) = self.accumulator.remove(id) else { return };
        if let Some(transactions) = &mut self.transactions {
            transactions.fail_batch();
            transactions.config_error =
                transactions.config_error.or(Some(error).filter(|error| is_config_error(*error)));
        }
        if let Some(sequences) = &mut self.sequences {
            // If the retries ran out, the sequence may or may not have been used, so it must not be reused.
            sequences.on_failed(&batch, error, has_retries);
        }
        let is_definite = !batch.is_uncertain;
        report_failure(batch, is_definite, error.into(), setting, out);
    }

    /// Fails every batch that is older than `delivery.timeout.ms`, including those in flight (KIP-91). librdkafka
    /// queues single records, and fails each by its own age (`rd_kafka_msgq_age_scan`).
    ///
    /// Differs from Kafka (affects results): the records of a librdkafka producer time out up to a second early, instead of up to
    /// a second late.
    pub(super) fn expire(&mut self, now: Instant, out: &mut Outputs) {
        let is_by_record = self.library.is_librdkafka();
        while let Some(batch) = self.accumulator.take_expired(self.batch_timeout, is_by_record, now) {
            if let Some(transactions) = &mut self.transactions {
                transactions.fail_batch();
            }
            if let Some(sequences) = &mut self.sequences {
                sequences.on_failed(&batch, ErrorCode::RequestTimedOut, false);
                if batch.is_in_retry() {
                    sequences.on_expired_in_retry(&batch);
                }
            }
            let is_definite = batch.attempts == 0;
            let setting = Some(RetryLimit::DeliveryTimeout(self.config.delivery_timeout));
            report_failure(batch, is_definite, ClientError::Timeout, setting, out);
        }
    }

    /// Fails all unfinished batches if `includes_sent`, otherwise only those never sent.
    pub(super) fn drop_batches(&mut self, includes_sent: bool, reason: ClientError, out: &mut Outputs) {
        for id in self.accumulator.unfinished(includes_sent) {
            if let Some(batch) = self.accumulator.remove(id) {
                let is_definite = batch.attempts == 0;
                report_failure(batch, is_definite, reason, None, out);
            }
        }
    }

    /// Returns the id of a topic in a Produce response. Before `transaction.version` 2, transactional
    /// responses carry the name instead.
    fn topic_id(&self, topic: &TopicProduceResponse) -> TopicId {
        let named = self.transactions.as_ref().and_then(|_| self.cluster.metadata().last_id(&topic.name));
        named.unwrap_or(topic.topic_id)
    }
}

fn report_failure(
    batch: ProducerBatch,
    is_definite: bool,
    error: ClientError,
    setting: Option<RetryLimit>,
    out: &mut Outputs,
) {
    let partition = batch.partition;
    let values = batch.values;
    out.history.push(HistoryEvent::Failed { partition, is_definite, error, setting, values });
}
