//! A batch of records for one partition (`ProducerBatch`).

use broker::ids::{LeaderEpoch, NO_EPOCH, ProducerEpoch, ProducerId, TopicPartition};
use broker::log::{Batch, BatchBuilder, HEADER_BYTES, Header, Record};
use broker::time::{Duration, Instant};
use bytes::Bytes;
use plan::history::Value;

use super::sequences::advance;

/// A batch's id. Ids increase in creation order, with gaps for the parts of a split batch.
pub(super) type BatchId = u64;

/// The distance between the ids of consecutive batches.
pub(super) const BATCH_ID_STEP: BatchId = 1 << 32;

/// The interval at which librdkafka looks for records that have timed out (`rd_kafka_topic_scan_all`).
const EXPIRY_SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// A record to be appended to a batch.
#[derive(Debug, Clone, Copy)]
pub struct NewRecord<'a> {
    /// The unique id by which the history identifies the record.
    pub id: Value,
    /// The record's timestamp, in milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// The record's key, if any.
    pub key: Option<&'a [u8]>,
    /// The record's value; `None` for a tombstone.
    pub value: Option<&'a [u8]>,
    /// The record's headers. With `None`, a header carries the record id unless the value starts with it.
    pub headers: Option<&'a [Header<'a>]>,
}

impl<'a> NewRecord<'a> {
    /// Returns a record that was already encoded with this id.
    fn decoded((id, record): &'a (Value, Record<'a>)) -> NewRecord<'a> {
        let timestamp_ms = record.timestamp;
        let headers = Some(&record.headers[..]);
        NewRecord { id: *id, timestamp_ms, key: record.key, value: record.value, headers }
    }

    /// Returns an upper bound of the record's encoded size (`DefaultRecord.recordSizeUpperBound`).
    pub(super) fn size_bound(&self) -> usize {
        const OVERHEAD: usize = 21;
        const IDENTITY_HEADER: usize = 12;
        // Each length is a varint with a sign bit.
        let field = |bytes: &[u8]| bytes.len() + (bytes.len() * 2).max(1).ilog2() as usize / 7 + 1;
        let header_sizes = self
            .headers
            .into_iter()
            .flatten()
            .map(|(key, value)| field(key) + field(value.unwrap_or_default()));
        let headers = if self.has_id_header() { IDENTITY_HEADER } else { header_sizes.sum() };
        OVERHEAD + self.key.map_or(0, <[u8]>::len) + self.value.map_or(0, <[u8]>::len) + headers
    }

    fn has_id_header(&self) -> bool {
        self.headers.is_none() && self.value.and_then(<[u8]>::first_chunk) != Some(&self.id.0.to_be_bytes())
    }
}

/// The producer id, epoch and base sequence of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) producer_id: ProducerId,
    pub(super) producer_epoch: ProducerEpoch,
    pub(super) base_sequence: i32,
}

/// A batch of records and its delivery state.
#[derive(Debug)]
pub(super) struct ProducerBatch {
    pub(super) id: BatchId,
    pub(super) partition: TopicPartition,
    /// The ids of the records, in order.
    pub(super) values: Vec<Value>,
    /// The encoded records.
    builder: BatchBuilder,
    /// An upper bound of the encoded size.
    pub(super) size_bytes: usize,
    /// The amount of `buffer.memory` that the batch holds.
    pub(super) memory: u64,
    pub(super) created_at: Instant,
    /// The index and time of each record that begins a further [`EXPIRY_SCAN_INTERVAL`] after `created_at`.
    intervals: Vec<(usize, Instant)>,
    /// The number of send attempts.
    pub(super) attempts: u32,
    /// The number of those that do not count towards `retries`.
    pub(super) uncounted_attempts: u32,
    /// The leader epoch known at the last attempt.
    pub(super) leader_epoch: LeaderEpoch,
    /// The end of the retry backoff.
    pub(super) retry_at: Option<Instant>,
    /// The producer id, epoch and sequence; `None` before the first attempt or without idempotence.
    pub(super) identity: Option<Identity>,
    /// Whether the sequence was reset since the last attempt (KIP-360, `reopened`).
    pub(super) is_sequence_reset: bool,
    /// Whether the batch is in flight.
    pub(super) is_in_flight: bool,
    /// Whether an attempt may have been appended although it was not acknowledged.
    pub(super) is_uncertain: bool,
    /// Whether the batch resulted from a split; it then accepts no more records.
    is_split: bool,
    /// The number of batch ids reserved for the parts of this batch, in case it is split.
    id_span: BatchId,
}

impl ProducerBatch {
    pub(super) fn new(id: BatchId, partition: TopicPartition, memory: u64, now: Instant) -> Self {
        ProducerBatch {
            id,
            partition,
            values: Vec::new(),
            builder: BatchBuilder::new(),
            size_bytes: HEADER_BYTES,
            memory,
            created_at: now,
            intervals: Vec::new(),
            attempts: 0,
            uncounted_attempts: 0,
            leader_epoch: NO_EPOCH,
            retry_at: None,
            identity: None,
            is_sequence_reset: false,
            is_in_flight: false,
            is_uncertain: false,
            is_split: false,
            id_span: BATCH_ID_STEP,
        }
    }

    /// Returns whether a record of this size can be added. The first record always can.
    pub(super) fn can_fit(&self, size: usize, batch_size: usize) -> bool {
        self.attempts == 0
            && !self.is_split
            && (self.values.is_empty() || self.size_bytes + size <= batch_size)
    }

    /// Adds a record that the application sends at `now`.
    pub(super) fn append(&mut self, record: NewRecord, now: Instant) {
        if now - self.intervals.last().map_or(self.created_at, |(_, start)| *start) >= EXPIRY_SCAN_INTERVAL {
            self.intervals.push((self.values.len(), now));
        }
        self.push(record);
    }

    /// Adds copies of the last record, each with the next id at the start of its value.
    pub(super) fn repeat(&mut self, record: NewRecord, count: usize) {
        if count == 0 {
            return;
        }
        let Some(mut value) = record.value.map(<[u8]>::to_vec) else { return };
        let first = record.id.0 + 1;
        value[..8].copy_from_slice(&first.to_be_bytes());
        self.builder.reserve((self.memory as usize).saturating_sub(self.size_bytes));
        self.builder.push_run(record.timestamp_ms, &value, count);
        self.size_bytes += count * record.size_bound();
        self.values.extend((first..first + count as u64).map(Value));
    }

    fn push(&mut self, record: NewRecord) {
        self.size_bytes += record.size_bound();
        let id = record.id.0.to_be_bytes();
        let header = record.has_id_header().then_some((&b"id"[..], Some(&id[..])));
        self.builder.push(
            record.timestamp_ms,
            record.key,
            record.value,
            record.headers.unwrap_or(header.as_slice()),
        );
        self.values.push(record.id);
    }

    /// Encodes the batch with its current producer id, epoch and sequence.
    pub(super) fn encode(&self, is_transactional: bool) -> Bytes {
        let mut builder = self.builder.clone();
        if is_transactional {
            builder = builder.transactional();
        }
        if let Some(identity) = self.identity {
            builder = builder.producer(identity.producer_id, identity.producer_epoch, identity.base_sequence);
        }
        builder.build()
    }

    /// Removes the records of the oldest [`EXPIRY_SCAN_INTERVAL`] and returns them as a batch. Returns `None` if the
    /// batch has been sent or has no later records.
    pub(super) fn take_oldest(&mut self) -> Option<ProducerBatch> {
        if self.attempts != 0 {
            return None;
        }
        let (count, start) = *self.intervals.first()?;
        let bytes = self.builder.clone().build();
        let whole = Batch::parse(&bytes).ok()?;
        let mut oldest = ProducerBatch::new(self.id, self.partition.clone(), 0, self.created_at);
        let mut rest = ProducerBatch::new(self.id, self.partition.clone(), self.memory, start);
        rest.intervals = self.intervals[1..].iter().map(|(index, at)| (index - count, *at)).collect();
        for (index, record) in self.records(&whole).iter().map(NewRecord::decoded).enumerate() {
            if index < count { oldest.push(record) } else { rest.push(record) }
        }
        *self = rest;
        Some(oldest)
    }

    /// Returns the records of this batch, given its parsed encoding.
    fn records<'a>(&self, encoded: &'a Batch) -> Vec<(Value, Record<'a>)> {
        self.values.iter().copied().zip(encoded.records().flatten()).collect()
    }

    /// Splits the records into new, unsent batches: of `batch_size` for an original batch, otherwise of half
    /// the current size. Source: `RecordAccumulator.splitAndReenqueue`, KAFKA-8350.
    pub(super) fn split(self, batch_size: usize) -> Vec<ProducerBatch> {
        let bytes = self.builder.clone().build();
        let Ok(whole) = Batch::parse(&bytes) else { return Vec::new() };
        let decoded = self.records(&whole);
        let records: Vec<_> = decoded.iter().map(NewRecord::decoded).collect();
        let largest = records.iter().map(NewRecord::size_bound).max().unwrap_or(0);
        let limit = if self.is_split { largest.max(self.size_bytes / 2) } else { batch_size };
        let mut parts: Vec<ProducerBatch> = Vec::new();
        for record in records {
            let last = parts.last_mut().filter(|part| part.can_fit(record.size_bound(), limit));
            if let Some(part) = last {
                part.push(record);
                continue;
            }
            let mut part = ProducerBatch::new(0, self.partition.clone(), 0, self.created_at);
            part.push(record);
            parts.push(part);
        }
        let id_span = self.id_span / parts.len().max(1) as u64;
        let mut sent = 0;
        for (part, place) in parts.iter_mut().zip(0..) {
            part.id = self.id + place * id_span;
            part.id_span = id_span;
            part.is_split = true;
            part.memory = part.size_bytes as u64;
            part.is_uncertain = self.is_uncertain;
            part.identity = self
                .identity
                .map(|whole| Identity { base_sequence: advance(whole.base_sequence, sent), ..whole });
            sent += part.values.len();
        }
        parts
    }

    /// Returns whether the batch has been re-enqueued for a retry at least once (`inRetry`).
    pub(super) fn is_in_retry(&self) -> bool {
        self.attempts > u32::from(self.is_in_flight)
    }
}
