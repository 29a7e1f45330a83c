//! Handles coordinator responses for a transactional producer (`TxnRequestHandler`).

use broker::ids::TopicPartition;
use broker::io::Address;
use broker::time::Instant;
use broker::wire::{ClientError, ErrorCode, Response, first_error};
use plan::history::HistoryEvent;

use super::TransactionStage;
use super::state::{PendingOffsets, Step, TransactionTag};
use crate::client::network::RequestFailure;
use crate::client::producer::Producer;
use crate::client::producer::sequences::Sequences;
use crate::client::reactions::exit;
use crate::host::Outputs;

impl Producer {
    /// Handles the response, or its loss, for a request sent by [`Producer::send_transaction_request`].
    pub(in crate::client::producer) fn on_transaction_response(
        &mut self,
        tag: TransactionTag,
        result: Result<Response, RequestFailure>,
        now: Instant,
        out: &mut Outputs,
    ) {
        let failure = result.as_ref().ok().and_then(|response| {
            first_error(response).map(|error| (error, self.reaction(response.api_key(), error)))
        });
        let Some(transactions) =
            self.transactions.as_mut().filter(|transactions| transactions.incarnation == tag.incarnation)
        else {
            return;
        };
        transactions.is_in_flight = false;
        let Ok(response) = result else {
            transactions.forget_coordinator(tag.step);
            return self.schedule_retry(now);
        };
        match failure {
            None => {
                transactions.failures = 0;
                self.on_success(tag.step, &response, out);
            }
            Some((error, reaction)) if reaction.is_fatal => self.on_fatal_error(error, out),
            Some((error, reaction)) if !reaction.fails => {
                // Measured: the backoff does not grow while the coordinator aborts the open transaction.
                if (tag.step, error) == (Step::InitProducerId, ErrorCode::ConcurrentTransactions) {
                    transactions.failures = 0;
                }
                // librdkafka gives up the partitions that it has not added (`rd_kafka_txn_op_begin_abort`).
                if (tag.step, error) == (Step::AddPartitions, ErrorCode::UnknownTopicOrPartition)
                    && transactions.stage == TransactionStage::Aborting
                    && !self.library.is_java()
                {
                    transactions.pending_partitions.clear();
                }
                if reaction.rediscovers {
                    transactions.forget_coordinator(tag.step);
                }
                self.schedule_retry(now);
            }
            Some(_) if tag.step != (Step::End { is_committed: false }) => transactions.on_abortable_error(),
            // The coordinator has no transaction to abort. Continue with a new epoch.
            Some((ErrorCode::InvalidProducerIdMapping | ErrorCode::UnknownProducerId, _)) => {
                transactions.on_abortable_error();
                transactions.needs_epoch = true;
                let outcome = transactions.likely_outcome();
                self.finish(outcome, out);
            }
            // The transaction is still open, so the application aborts it again.
            Some(_) => self.schedule_retry(now),
        }
    }

    fn schedule_retry(&mut self, now: Instant) {
        if let Some(transactions) = &mut self.transactions {
            transactions.back_off(self.retry, now, &mut self.rng);
        }
    }

    fn on_success(&mut self, step: Step, response: &Response, out: &mut Outputs) {
        let Some(transactions) = &mut self.transactions else { return };
        match (step, response) {
            (
                Step::FindTransactionCoordinator | Step::FindGroupCoordinator,
                Response::FindCoordinator(found),
            ) => {
                let Some(found) = found.coordinators.first() else { return };
                let Ok(port) = u16::try_from(found.port) else { return };
                let node = broker::ids::NodeId(found.node_id.0);
                self.cluster.set_address(node, Address::new(found.host.as_str(), port));
                match (step, &mut transactions.offsets) {
                    (Step::FindGroupCoordinator, Some(offsets)) => offsets.coordinator.node = Some(node),
                    (Step::FindGroupCoordinator, None) => {}
                    _ => transactions.coordinator.node = Some(node),
                }
            }
            (Step::InitProducerId, Response::InitProducerId(given)) => {
                transactions.needs_epoch = false;
                self.sequences = Some(Sequences::of(given.producer_id.0, given.producer_epoch));
                out.history.push(HistoryEvent::ProducerIdAssigned { producer_id: given.producer_id.0 });
                transactions.stage = TransactionStage::Ready;
            }
            (Step::AddPartitions, _) => {
                transactions.is_begun = true;
                let added = |(partition, is_requested): (&TopicPartition, &bool)| {
                    if *is_requested { Some(partition.clone()) } else { None }
                };
                transactions.added.extend(transactions.pending_partitions.iter().filter_map(added));
                transactions.pending_partitions.retain(|_, is_requested| !*is_requested);
            }
            (Step::AddOffsets, _) => {
                transactions.is_begun = true;
                if transactions.stage == TransactionStage::Aborting {
                    transactions.offsets = None;
                }
                if let Some(offsets) = &mut transactions.offsets {
                    offsets.is_group_added = true;
                }
            }
            (Step::CommitOffsets, _) => {
                let accepted = |offsets: PendingOffsets| {
                    let positions =
                        offsets.positions.into_iter().map(|(partition, (offset, _))| (partition, offset));
                    (offsets.member.group, positions.collect())
                };
                transactions.accepted = transactions.offsets.take().map(accepted);
            }
            (Step::End { is_committed }, Response::EndTxn(ended)) => {
                if transactions.is_added_by_leaders() {
                    transactions.needs_epoch = false;
                    self.sequences = Some(Sequences::of(ended.producer_id.0, ended.producer_epoch));
                }
                self.finish(Some(is_committed), out);
            }
            _ => {}
        }
    }

    /// Handles a fatal error. If a new producer can recover from it (`ApplicationRecoverableException`,
    /// KIP-1050), the application decides what follows; otherwise the process exits.
    pub(in crate::client::producer) fn on_fatal_error(&mut self, error: ErrorCode, out: &mut Outputs) {
        use ErrorCode::*;
        let is_fenced = matches!(
            error,
            ProducerFenced | InvalidProducerEpoch | InvalidProducerIdMapping | InvalidTxnState
        );
        match &mut self.transactions {
            Some(transactions) if is_fenced => {
                tracing::debug!(target: "requests", "{} fails with {error:?}", transactions.coordinator.key);
                transactions.fenced_by = Some(error);
                self.fail_fatally(ClientError::Fenced, out);
            }
            _ => exit(error, out),
        }
    }

    /// Fails the producer permanently: [`TransactionStage::Fenced`].
    pub(super) fn fail_fatally(&mut self, error: ClientError, out: &mut Outputs) {
        let Some(transactions) = &mut self.transactions else { return };
        let was_open = !matches!(transactions.stage, TransactionStage::Starting | TransactionStage::Ready);
        let outcome = transactions.likely_outcome();
        self.drop_batches(true, error, out);
        if was_open {
            self.finish(outcome, out);
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.stage = TransactionStage::Fenced;
        }
    }
}
