//! One batch on its way from the application to a partition (`ProducerBatch`).

use broker::ids::{LeaderEpoch, NO_EPOCH, ProducerEpoch, ProducerId, TopicPartition};
use broker::log::{Batch, BatchBuilder, HEADER_BYTES};
use broker::time::Instant;
use bytes::Bytes;

use super::sequences::advance;
use crate::history::Value;

/// Numbers batches of one producer in the order of creation, far enough apart for the parts of one that is split.
pub(super) type BatchId = u64;

/// From one batch to the next.
pub(super) const STEP: BatchId = 1 << 32;

/// A record on its way into a batch.
#[derive(Debug, Clone, Copy)]
pub struct NewRecord<'a> {
    /// Which record it is.
    pub id: Value,
    /// Milliseconds since 1970.
    pub timestamp_ms: i64,
    /// `None`: no key.
    pub key: Option<&'a [u8]>,
    /// `None`: a tombstone. Unless the value begins with the identity, a header has that.
    pub value: Option<&'a [u8]>,
}

impl NewRecord<'_> {
    /// No record of this key and value takes more bytes (`DefaultRecord.recordSizeUpperBound`).
    pub(super) fn size_bound(&self) -> usize {
        const OVERHEAD: usize = 21;
        const IDENTITY_HEADER: usize = 12;
        let header = if self.has_header() { IDENTITY_HEADER } else { 0 };
        OVERHEAD + self.key.map_or(0, <[u8]>::len) + self.value.map_or(0, <[u8]>::len) + header
    }

    fn has_header(&self) -> bool {
        self.value.and_then(<[u8]>::first_chunk) != Some(&self.id.0.to_be_bytes())
    }
}

/// Under which producer id, epoch and sequence a batch goes out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) producer_id: ProducerId,
    pub(super) producer_epoch: ProducerEpoch,
    pub(super) base_sequence: i32,
}

/// One batch.
#[derive(Debug)]
pub(super) struct ProducerBatch {
    pub(super) id: BatchId,
    pub(super) partition: TopicPartition,
    /// Identities of its records, in order.
    pub(super) values: Vec<Value>,
    /// The records themselves, already in the form in which they go out.
    builder: BatchBuilder,
    /// Upper bound of its size on the wire.
    pub(super) size_bytes: usize,
    /// What it takes of `buffer.memory`.
    pub(super) memory: u64,
    pub(super) created_at: Instant,
    /// Times that it was sent.
    pub(super) attempts: u32,
    /// The leader epoch that the client knew when it was sent last.
    pub(super) leader_epoch: LeaderEpoch,
    /// Not to be sent again before this.
    pub(super) retry_at: Option<Instant>,
    /// None until it is first sent, or without idempotence.
    pub(super) identity: Option<Identity>,
    /// Its sequence was changed since it was last sent (KIP-360, `reopened`).
    pub(super) is_sequence_reset: bool,
    /// It waits for an answer now.
    pub(super) is_on_wire: bool,
    /// Some attempt may have been appended although no acknowledgement came.
    pub(super) is_uncertain: bool,
    /// It is a part of one that was too large, and takes no more records.
    is_part: bool,
    /// Ids up to the next batch.
    room: BatchId,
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
            attempts: 0,
            leader_epoch: NO_EPOCH,
            retry_at: None,
            identity: None,
            is_sequence_reset: false,
            is_on_wire: false,
            is_uncertain: false,
            is_part: false,
            room: STEP,
        }
    }

    /// May a record of this size be added? The first always may.
    pub(super) fn has_room(&self, size: usize, batch_size: usize) -> bool {
        self.attempts == 0
            && !self.is_part
            && (self.values.is_empty() || self.size_bytes + size <= batch_size)
    }

    pub(super) fn push(&mut self, record: NewRecord) {
        self.size_bytes += record.size_bound();
        let id = record.id.0.to_be_bytes();
        let header = record.has_header().then_some((&b"id"[..], Some(&id[..])));
        self.builder.push(record.timestamp_ms, record.key, record.value, header.as_slice());
        self.values.push(record.id);
    }

    /// The batch as bytes, under its present identity.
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

    /// Its records in several batches, as if they had never been sent: of `batch_size` if it comes from the application, else half as
    /// large as it is. Source: `RecordAccumulator.splitAndReenqueue`, KAFKA-8350.
    pub(super) fn split(self, batch_size: usize) -> Vec<ProducerBatch> {
        let bytes = self.builder.clone().build();
        let Ok(whole) = Batch::parse(&bytes) else { return Vec::new() };
        let records: Vec<NewRecord<'_>> = self
            .values
            .iter()
            .zip(whole.records().flatten())
            .map(|(id, record)| NewRecord {
                id: *id,
                timestamp_ms: record.timestamp,
                key: record.key,
                value: record.value,
            })
            .collect();
        let largest = records.iter().map(NewRecord::size_bound).max().unwrap_or(0);
        let limit = if self.is_part { largest.max(self.size_bytes / 2) } else { batch_size };
        let mut parts: Vec<ProducerBatch> = Vec::new();
        for record in records {
            let last = parts.last_mut().filter(|part| part.has_room(record.size_bound(), limit));
            if let Some(part) = last {
                part.push(record);
                continue;
            }
            let mut part = ProducerBatch::new(0, self.partition.clone(), 0, self.created_at);
            part.push(record);
            parts.push(part);
        }
        let room = self.room / parts.len().max(1) as u64;
        let mut sent = 0;
        for (part, place) in parts.iter_mut().zip(0..) {
            (part.id, part.room, part.is_part) = (self.id + place * room, room, true);
            (part.memory, part.is_uncertain) = (part.size_bytes as u64, self.is_uncertain);
            part.identity = self
                .identity
                .map(|whole| Identity { base_sequence: advance(whole.base_sequence, sent), ..whole });
            sent += part.values.len();
        }
        parts
    }

    /// Was it sent and given back at least once (`inRetry`)?
    pub(super) fn was_given_back(&self) -> bool {
        self.attempts > u32::from(self.is_on_wire)
    }
}
