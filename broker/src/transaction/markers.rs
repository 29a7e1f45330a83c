//! Sends the commit and abort markers of prepared transactions to their partitions
//! (`TransactionMarkerChannelManager`, TXN-5).
//!
//! Each broker has at most one WriteTxnMarkers request in flight, with all markers for the partitions that it
//! leads. Unacknowledged markers are resent to the current leader until every partition has its marker.

use std::sync::Arc;

use super::metadata::{ProducerIdAndEpoch, TransactionMetadata};
use super::state::TransactionState;
use crate::collections::{VecMap, VecSet};
use crate::ids::{LeaderEpoch, NodeId, Offset, TopicPartition};
use crate::io::Listener;
use crate::metadata::{MetadataImage, PartitionRegistration};
use crate::rpc::{Call, CallResult, Caller, Outbox};
use crate::time::{Duration, Instant};
use crate::wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use crate::wire::messages::write_txn_markers_response::WritableTxnMarkerResult;
use crate::wire::messages::{TopicName, WriteTxnMarkersRequest};
use crate::wire::{ErrorCode, NO_ERROR, Response, StrBytes};

/// The backoff after a failed WriteTxnMarkers request or a failed append.
const RETRY: Duration = Duration::from_millis(50);

/// A transaction in `PrepareCommit` or `PrepareAbort` whose markers are being written.
#[derive(Debug)]
struct PreparedTransaction {
    /// The transaction's `__transaction_state` partition.
    coordinator_partition: i32,
    coordinator_epoch: LeaderEpoch,
    producer: ProducerIdAndEpoch,
    is_commit: bool,
    /// The partitions that have not acknowledged the marker, each with the broker to which a request is in
    /// flight, if any.
    left: VecMap<TopicPartition, Option<NodeId>>,
    /// The earliest time to retry writing the `Complete*` record after a failed append.
    retry_at: Instant,
}

/// The state of the marker channel to one broker.
#[derive(Debug)]
enum Channel {
    /// A request with the markers of these transactions is in flight.
    Busy { call: u64, told: Vec<Arc<str>> },
    /// The channel is backing off after a failure.
    Paused { until: Instant },
}

/// All transaction markers that this coordinator still has to write.
#[derive(Debug)]
pub(super) struct Markers {
    request_timeout: Duration,
    decided: VecMap<Arc<str>, PreparedTransaction>,
    channels: VecMap<NodeId, Channel>,
    last_call: u64,
    /// Whether a transaction was prepared or a WriteTxnMarkers request completed since markers were last
    /// sent.
    has_news: bool,
    /// The metadata log offset that was applied when markers were last sent.
    seen: Offset,
}

fn registration<'a>(
    image: &'a MetadataImage,
    partition: &TopicPartition,
) -> Option<&'a PartitionRegistration> {
    image.topic_by_name(&partition.topic)?.partitions.get(&partition.partition)
}

impl Markers {
    /// Creates the state with no pending markers.
    pub(super) fn new(request_timeout: Duration) -> Self {
        let (decided, channels) = (VecMap::new(), VecMap::new());
        Markers { request_timeout, decided, channels, last_call: 0, has_news: false, seen: 0 }
    }

    /// Queues the markers of a transaction whose `Prepare*` record is committed.
    pub(super) fn decided(
        &mut self,
        coordinator_partition: i32,
        id: Arc<str>,
        transaction: &TransactionMetadata,
        coordinator_epoch: LeaderEpoch,
    ) {
        let decided = PreparedTransaction {
            coordinator_partition,
            coordinator_epoch,
            producer: transaction.producer,
            is_commit: transaction.state == TransactionState::PrepareCommit,
            left: transaction.partitions.iter().map(|partition| (partition.clone(), None)).collect(),
            retry_at: Instant::ZERO,
        };
        self.decided.insert(id, decided);
        self.has_news = true;
    }

    /// Drops the pending markers of a `__transaction_state` partition that this broker no longer leads.
    pub(super) fn resigned(&mut self, coordinator_partition: i32) {
        self.decided.retain(|_, decided| decided.coordinator_partition != coordinator_partition);
    }

    /// Returns whether there may be markers to send or transactions to complete now.
    pub(super) fn is_due(&self, image: &MetadataImage, now: Instant) -> bool {
        !self.decided.is_empty()
            && (self.has_news
                || self.seen != image.applied_offset
                || self.next_deadline().is_some_and(|at| at <= now))
    }

    /// Returns the time at which the next backoff ends.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let channels = self.channels.values().filter_map(|channel| match channel {
            Channel::Busy { .. } => None,
            Channel::Paused { until } => Some(*until),
        });
        let retries = self.decided.values().map(|decided| decided.retry_at).filter(|at| *at > Instant::ZERO);
        channels.chain(retries).min().filter(|_| !self.decided.is_empty())
    }

    /// Returns the transactions whose partitions have all acknowledged the marker or been deleted, each with
    /// its `__transaction_state` partition.
    pub(super) fn acknowledged(&mut self, image: &MetadataImage, now: Instant) -> Vec<(i32, Arc<str>)> {
        for decided in self.decided.values_mut() {
            decided.left.retain(|partition, _| registration(image, partition).is_some());
        }
        let done =
            self.decided.iter().filter(|(_, decided)| decided.left.is_empty() && decided.retry_at <= now);
        done.map(|(id, decided)| (decided.coordinator_partition, id.clone())).collect()
    }

    /// Finishes a transaction whose `Complete*` record was appended, or schedules a retry if `is_written` is
    /// false.
    pub(super) fn completed(&mut self, id: &str, is_written: bool, now: Instant) {
        if is_written {
            self.decided.remove(id);
        } else if let Some(decided) = self.decided.get_mut(id) {
            decided.retry_at = now + RETRY;
        }
    }

    /// Sends the pending markers to each partition leader that has no request in flight and is not in
    /// backoff.
    pub(super) fn send(&mut self, image: &MetadataImage, now: Instant, out: &mut Outbox) {
        (self.has_news, self.seen) = (false, image.applied_offset);
        self.channels.retain(|_, channel| !matches!(channel, Channel::Paused { until } if *until <= now));
        let mut requests: VecMap<NodeId, Vec<(Arc<str>, WritableTxnMarker)>> = VecMap::new();
        for (id, decided) in &mut self.decided {
            let mut shares: VecMap<NodeId, VecSet<TopicPartition>> = VecMap::new();
            for (partition, asked) in decided.left.iter_mut().filter(|(_, asked)| asked.is_none()) {
                let leader = registration(image, partition).and_then(|registration| registration.leader);
                if let Some(leader) = leader.filter(|leader| !self.channels.contains_key(leader)) {
                    *asked = Some(leader);
                    shares.entry(leader).or_default().insert(partition.clone());
                }
            }
            for (leader, share) in shares {
                requests.entry(leader).or_default().push((id.clone(), decided.marker(&share)));
            }
        }
        for (to, markers) in requests {
            let (told, markers) = markers.into_iter().unzip();
            self.last_call += 1;
            self.channels.insert(to, Channel::Busy { call: self.last_call, told });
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
        let Some(Channel::Busy { call: last, told }) = self.channels.get_mut(&from) else { return };
        if *last != call {
            return;
        }
        let told = std::mem::take(told);
        self.channels.remove(&from);
        self.has_news = true;
        let answers = match result {
            Ok(Response::WriteTxnMarkers(response)) => response.markers,
            _ => Vec::new(),
        };
        for id in told {
            let Some(decided) = self.decided.get_mut(&id) else { continue };
            match decided.heard(from, &answers) {
                MarkerResult::Written => {}
                MarkerResult::NotWritten => {
                    self.channels.insert(from, Channel::Paused { until: now + RETRY });
                }
                MarkerResult::Fenced => {
                    self.decided.remove(&id);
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
            .with_producer_id(self.producer.id.into())
            .with_producer_epoch(self.producer.epoch)
            .with_transaction_result(self.is_commit)
            .with_coordinator_epoch(self.coordinator_epoch)
            .with_topics(topics)
    }

    /// Applies a broker's response to the partitions whose markers were sent to it.
    fn heard(&mut self, from: NodeId, answers: &[WritableTxnMarkerResult]) -> MarkerResult {
        let own = answers.iter().filter(|answer| answer.producer_id == self.producer.id);
        let errors: VecMap<(&str, i32), i16> = own
            .flat_map(|answer| &answer.topics)
            .flat_map(|topic| topic.partitions.iter().map(move |result| (&**topic.name, result)))
            .map(|(topic, result)| ((topic, result.partition_index), result.error_code))
            .collect();
        let mut heard = MarkerResult::Written;
        let fenced = [ErrorCode::TransactionCoordinatorFenced, ErrorCode::InvalidProducerEpoch];
        self.left.retain(|TopicPartition { topic, partition }, asked| {
            if *asked != Some(from) {
                return true;
            }
            *asked = None;
            match errors.get(&(&**topic, *partition)) {
                Some(&NO_ERROR) => return false,
                Some(code) if fenced.iter().any(|error| error.code() == *code) => {
                    heard = MarkerResult::Fenced
                }
                _ if matches!(heard, MarkerResult::Fenced) => {}
                _ => heard = MarkerResult::NotWritten,
            }
            true
        });
        heard
    }
}
