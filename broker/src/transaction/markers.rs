//! Sends the commit and abort markers of prepared transactions to their partitions
//! (`TransactionMarkerChannelManager`, TXN-5).
//!
//! Each broker has at most one WriteTxnMarkers request in flight, with all markers for the partitions that it
//! leads. Unacknowledged markers are resent to the current leader until every partition has its marker.

use std::sync::Arc;

use super::metadata::{ProducerIdAndEpoch, TransactionMetadata};
use super::state::TransactionState;
use crate::collections::{VecMap, VecSet};
use crate::config::NodeConfig;
use crate::defects::ReleasedDefect;
use crate::ids::{LeaderEpoch, NodeId, Offset, TopicPartition};
use crate::io::Listener;
use crate::metadata::{MetadataImage, PartitionRegistration};
use crate::rpc::{Call, CallResult, Caller, Outbox};
use crate::time::{Duration, Instant};
use crate::trace::Observation;
use crate::wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use crate::wire::messages::write_txn_markers_response::WritableTxnMarkerResult;
use crate::wire::messages::{TopicName, WriteTxnMarkersRequest};
use crate::wire::{ErrorCode, NO_ERROR, Response, StrBytes};

/// The backoff after a failed WriteTxnMarkers request or a failed append.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// A transaction in `PrepareCommit` or `PrepareAbort` whose markers are being written.
#[derive(Debug)]
struct PreparedTransaction {
    /// The transaction's `__transaction_state` partition.
    coordinator_partition: i32,
    coordinator_epoch: LeaderEpoch,
    producer: ProducerIdAndEpoch,
    is_commit: bool,
    /// Whether the marker has a higher epoch than the transaction's records.
    ends_with_bump: bool,
    /// The partitions that have not acknowledged the marker, each with the broker to which a request is in
    /// flight, if any.
    unacknowledged: VecMap<TopicPartition, Option<NodeId>>,
    /// The earliest time to retry writing the `Complete*` record after a failed append.
    retry_at: Instant,
}

/// The state of the marker channel to one broker.
#[derive(Debug)]
enum Channel {
    /// A request with the markers of these transactions is in flight.
    InFlight { call: u64, transactional_ids: Vec<Arc<str>> },
    /// The channel is backing off after a failure.
    BackingOff { until: Instant },
}

/// All transaction markers that this coordinator still has to write.
#[derive(Debug)]
pub(super) struct MarkerChannelManager {
    request_timeout: Duration,
    /// Whether the coordinator has KAFKA-20734.
    skips_markers: bool,
    prepared: VecMap<Arc<str>, PreparedTransaction>,
    channels: VecMap<NodeId, Channel>,
    last_call: u64,
    /// Whether a transaction was prepared or a WriteTxnMarkers request completed since markers were last
    /// sent.
    is_dirty: bool,
    /// The metadata log offset that was applied when markers were last sent.
    metadata_offset: Offset,
}

fn registration<'a>(
    image: &'a MetadataImage,
    partition: &TopicPartition,
) -> Option<&'a PartitionRegistration> {
    image.topic_by_name(&partition.topic)?.partitions.get(&partition.partition)
}

impl MarkerChannelManager {
    /// Creates the state with no pending markers.
    pub(super) fn new(config: &NodeConfig) -> Self {
        let has_defect = config.broker.release.behaviour().skips_markers;
        MarkerChannelManager {
            request_timeout: config.broker.request_timeout,
            skips_markers: has_defect && !config.defects.corrects(ReleasedDefect::MarkerSkipped),
            prepared: VecMap::new(),
            channels: VecMap::new(),
            last_call: 0,
            is_dirty: false,
            metadata_offset: 0,
        }
    }

    /// Queues the markers of a transaction whose `Prepare*` record is committed.
    pub(super) fn prepared(
        &mut self,
        coordinator_partition: i32,
        id: Arc<str>,
        transaction: &TransactionMetadata,
        coordinator_epoch: LeaderEpoch,
    ) {
        let prepared = PreparedTransaction {
            coordinator_partition,
            coordinator_epoch,
            producer: transaction.producer,
            is_commit: transaction.state == TransactionState::PrepareCommit,
            ends_with_bump: transaction.ends_with_bump,
            unacknowledged: transaction
                .partitions
                .iter()
                .map(|partition| (partition.clone(), None))
                .collect(),
            retry_at: Instant::ZERO,
        };
        self.prepared.insert(id, prepared);
        self.is_dirty = true;
    }

    /// Drops the pending markers of a `__transaction_state` partition that this broker no longer leads.
    pub(super) fn on_resignation(&mut self, coordinator_partition: i32) {
        self.prepared.retain(|_, prepared| prepared.coordinator_partition != coordinator_partition);
    }

    /// Returns whether there may be markers to send or transactions to complete now.
    pub(super) fn is_due(&self, image: &MetadataImage, now: Instant) -> bool {
        !self.prepared.is_empty()
            && (self.is_dirty
                || self.metadata_offset != image.applied_offset
                || self.next_deadline().is_some_and(|at| at <= now))
    }

    /// Returns the time at which the next backoff ends.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let channels = self.channels.values().filter_map(|channel| match channel {
            Channel::InFlight { .. } => None,
            Channel::BackingOff { until } => Some(*until),
        });
        let retries =
            self.prepared.values().map(|prepared| prepared.retry_at).filter(|at| *at > Instant::ZERO);
        if self.prepared.is_empty() { None } else { channels.chain(retries).min() }
    }

    /// Drops the markers that are to be sent to a partition without a leader, as Kafka 4.3 and 4.4 do (KAFKA-20734).
    /// The producer's next marker in that partition then decides about the records of both transactions.
    pub(super) fn skip_offline_partitions(&mut self, image: &MetadataImage, out: &mut Outbox) {
        if !self.skips_markers {
            return;
        }
        for (id, prepared) in &mut self.prepared {
            prepared.unacknowledged.retain(|partition, in_flight_to| {
                let is_offline = registration(image, partition).is_some_and(|state| state.leader.is_none());
                if in_flight_to.is_some() || !is_offline {
                    return true;
                }
                out.emit(Observation::MarkerSkipped {
                    transactional_id: id.clone(),
                    producer_id: prepared.producer.id,
                    partition: partition.clone(),
                    is_commit: prepared.is_commit,
                });
                false
            });
        }
    }

    /// Returns the transactions whose partitions have all acknowledged the marker or been deleted, each with
    /// its `__transaction_state` partition.
    pub(super) fn acknowledged(&mut self, image: &MetadataImage, now: Instant) -> Vec<(i32, Arc<str>)> {
        for prepared in self.prepared.values_mut() {
            prepared.unacknowledged.retain(|partition, _| registration(image, partition).is_some());
        }
        let done = self
            .prepared
            .iter()
            .filter(|(_, prepared)| prepared.unacknowledged.is_empty() && prepared.retry_at <= now);
        done.map(|(id, prepared)| (prepared.coordinator_partition, id.clone())).collect()
    }

    /// Finishes a transaction whose `Complete*` record was appended, or schedules a retry if `is_written` is
    /// false.
    pub(super) fn completed(&mut self, id: &str, is_written: bool, now: Instant) {
        if is_written {
            self.prepared.remove(id);
        } else if let Some(prepared) = self.prepared.get_mut(id) {
            prepared.retry_at = now + RETRY_BACKOFF;
        }
    }

    /// Sends the pending markers to each partition leader that has no request in flight and is not in
    /// backoff.
    pub(super) fn send(&mut self, image: &MetadataImage, now: Instant, out: &mut Outbox) {
        self.is_dirty = false;
        self.metadata_offset = image.applied_offset;
        self.channels.retain(|_, channel| !matches!(channel, Channel::BackingOff { until } if *until <= now));
        let mut requests: VecMap<NodeId, Vec<(Arc<str>, WritableTxnMarker)>> = VecMap::new();
        for (id, prepared) in &mut self.prepared {
            let mut by_leader: VecMap<NodeId, VecSet<TopicPartition>> = VecMap::new();
            for (partition, in_flight_to) in
                prepared.unacknowledged.iter_mut().filter(|(_, in_flight_to)| in_flight_to.is_none())
            {
                let leader = registration(image, partition).and_then(|registration| registration.leader);
                if let Some(leader) = leader.filter(|leader| !self.channels.contains_key(leader)) {
                    *in_flight_to = Some(leader);
                    by_leader.entry(leader).or_default().insert(partition.clone());
                }
            }
            for (leader, partitions) in by_leader {
                requests.entry(leader).or_default().push((id.clone(), prepared.marker(&partitions)));
            }
        }
        for (to, markers) in requests {
            let (transactional_ids, markers) = markers.into_iter().unzip();
            self.last_call += 1;
            self.channels.insert(to, Channel::InFlight { call: self.last_call, transactional_ids });
            out.call(Call {
                caller: Caller::TransactionMarkers,
                id: self.last_call,
                to,
                listener: Listener::Replication,
                request: WriteTxnMarkersRequest::default().with_markers(markers).into(),
                timeout: self.request_timeout,
            });
        }
    }

    /// Handles the response to a WriteTxnMarkers request, or its failure.
    pub(super) fn handle_result(&mut self, call: u64, from: NodeId, result: CallResult, now: Instant) {
        let Some(Channel::InFlight { call: last, transactional_ids }) = self.channels.get_mut(&from) else {
            return;
        };
        if *last != call {
            return;
        }
        let transactional_ids = std::mem::take(transactional_ids);
        self.channels.remove(&from);
        self.is_dirty = true;
        let responses = match result {
            Ok(Response::WriteTxnMarkers(response)) => response.markers,
            _ => Vec::new(),
        };
        for id in transactional_ids {
            let Some(prepared) = self.prepared.get_mut(&id) else { continue };
            match prepared.apply_response(from, &responses) {
                MarkerResult::Written => {}
                MarkerResult::NotWritten => {
                    self.channels.insert(from, Channel::BackingOff { until: now + RETRY_BACKOFF });
                }
                MarkerResult::Fenced => {
                    self.prepared.remove(&id);
                }
            }
        }
    }
}

/// The result of a WriteTxnMarkers request for one transaction.
enum MarkerResult {
    /// The broker wrote all markers.
    Written,
    /// At least one marker was not written.
    NotWritten,
    /// There is a newer coordinator epoch or producer epoch, so this coordinator must drop the transaction.
    Fenced,
}

impl PreparedTransaction {
    fn marker(&self, partitions: &VecSet<TopicPartition>) -> WritableTxnMarker {
        let mut topics: Vec<WritableTxnMarkerTopic> = Vec::new();
        for TopicPartition { topic, partition } in partitions {
            match topics.last_mut().filter(|last| **last.name == **topic) {
                Some(last) => last.partition_indexes.push(*partition),
                None => topics.push(
                    WritableTxnMarkerTopic::default()
                        .with_name(TopicName(StrBytes::from_string(topic.to_string())))
                        .with_partition_indexes(vec![*partition]),
                ),
            }
        }
        WritableTxnMarker::default()
            .with_transaction_version(if self.ends_with_bump { 2 } else { 0 })
            .with_producer_id(self.producer.id.into())
            .with_producer_epoch(self.producer.epoch)
            .with_transaction_result(self.is_commit)
            .with_coordinator_epoch(self.coordinator_epoch)
            .with_topics(topics)
    }

    /// Applies a broker's response to the partitions whose markers were sent to it.
    fn apply_response(&mut self, from: NodeId, responses: &[WritableTxnMarkerResult]) -> MarkerResult {
        let of_producer = responses.iter().filter(|response| response.producer_id == self.producer.id);
        let errors: VecMap<(&str, i32), i16> = of_producer
            .flat_map(|response| &response.topics)
            .flat_map(|topic| topic.partitions.iter().map(move |result| (&**topic.name, result)))
            .map(|(topic, result)| ((topic, result.partition_index), result.error_code))
            .collect();
        let mut outcome = MarkerResult::Written;
        let fenced = [ErrorCode::TransactionCoordinatorFenced, ErrorCode::InvalidProducerEpoch];
        self.unacknowledged.retain(|TopicPartition { topic, partition }, in_flight_to| {
            if *in_flight_to != Some(from) {
                return true;
            }
            *in_flight_to = None;
            match errors.get(&(&**topic, *partition)) {
                Some(&NO_ERROR) => return false,
                Some(code) if fenced.iter().any(|error| error.code() == *code) => {
                    outcome = MarkerResult::Fenced
                }
                _ => {
                    if !matches!(outcome, MarkerResult::Fenced) {
                        outcome = MarkerResult::NotWritten;
                    }
                }
            }
            true
        });
        outcome
    }
}
