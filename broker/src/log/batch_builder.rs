//! Builds one batch from records.

use bytes::Bytes;

use super::batch::{BatchHeader, CONTROL_BIT, HEADER_BYTES, TRANSACTIONAL_BIT};
use super::record::{put_varlong, varlong_bytes};
use super::successors::{ID_BYTES, Layout, advance_id};
use crate::ids::*;

/// A builder for one uncompressed v2 batch with `CreateTime` timestamps. The leader assigns the offset and
/// epoch on append. Source: KIP-98, `MemoryRecordsBuilder`.
#[derive(Debug, Clone)]
pub struct BatchBuilder {
    base_offset: Offset,
    leader_epoch: LeaderEpoch,
    producer: (ProducerId, ProducerEpoch, i32),
    attributes: i16,
    base_timestamp: i64,
    max_timestamp: i64,
    count: i32,
    /// Space for the header, followed by the encoded records.
    bytes: Vec<u8>,
}

impl Default for BatchBuilder {
    fn default() -> Self {
        BatchBuilder {
            base_offset: 0,
            leader_epoch: NO_EPOCH,
            producer: (-1, -1, -1),
            attributes: 0,
            base_timestamp: -1,
            max_timestamp: -1,
            count: 0,
            bytes: vec![0; HEADER_BYTES],
        }
    }
}

impl BatchBuilder {
    /// Creates a builder for an empty batch at offset 0, without a leader epoch or producer id.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the offset of the first record.
    pub fn base_offset(mut self, offset: Offset) -> Self {
        self.base_offset = offset;
        self
    }

    /// Sets the leader epoch.
    pub fn leader_epoch(mut self, epoch: LeaderEpoch) -> Self {
        self.leader_epoch = epoch;
        self
    }

    /// Sets the producer id, producer epoch and base sequence.
    pub fn producer(mut self, id: ProducerId, epoch: ProducerEpoch, base_sequence: i32) -> Self {
        self.producer = (id, epoch, base_sequence);
        self
    }

    /// Marks the batch as a control batch.
    pub fn control(mut self) -> Self {
        self.attributes |= CONTROL_BIT;
        self
    }

    /// Marks the batch as transactional.
    pub fn transactional(mut self) -> Self {
        self.attributes |= TRANSACTIONAL_BIT;
        self
    }

    /// Adds a record; its timestamp is in milliseconds since 1970.
    pub fn push(
        &mut self,
        timestamp_ms: i64,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(&[u8], Option<&[u8]>)],
    ) -> &mut Self {
        if self.count == 0 {
            self.base_timestamp = timestamp_ms;
            self.max_timestamp = timestamp_ms;
        }
        self.max_timestamp = self.max_timestamp.max(timestamp_ms);
        let timestamp_delta = timestamp_ms.wrapping_sub(self.base_timestamp);
        let headers_bytes: usize =
            headers.iter().map(|(key, value)| field_bytes(Some(*key)) + field_bytes(*value)).sum();
        let length = 1
            + varlong_bytes(timestamp_delta)
            + varlong_bytes(i64::from(self.count))
            + field_bytes(key)
            + field_bytes(value)
            + varlong_bytes(headers.len() as i64)
            + headers_bytes;
        let out = &mut self.bytes;
        out.reserve(length + 5);
        put_varlong(out, length as i64);
        out.push(0); // record attributes: unused in v2
        put_varlong(out, timestamp_delta);
        put_varlong(out, i64::from(self.count));
        put_field(out, key);
        put_field(out, value);
        put_varlong(out, headers.len() as i64);
        for (key, value) in headers {
            put_field(out, Some(*key));
            put_field(out, *value);
        }
        self.count += 1;
        self
    }

    /// Adds `count` records without keys and headers. The first has this value, which must start with an id of eight
    /// bytes, and each further one has the next id.
    pub fn push_run(&mut self, timestamp_ms: i64, value: &[u8], mut count: usize) {
        crate::invariant!(value.len() >= ID_BYTES, "a value of {} bytes has no id", value.len());
        let mut value = value.to_vec();
        while count > 0 {
            let start = self.bytes.len();
            let offset_bytes = varlong_bytes(self.count.into());
            self.push(timestamp_ms, None, Some(&value), &[]);
            // The null key and the number of headers take one byte each.
            let len = self.bytes.len() - start;
            let layout =
                Layout::new(len, len - 2 - field_bytes(Some(&value)) - offset_bytes, len - 1 - value.len());
            let successors = layout.put_successors(&mut self.bytes, count - 1);
            self.count += successors as i32;
            count -= 1 + successors;
            advance_id(&mut value, 1 + successors);
        }
    }

    /// Allocates space for further records of this total size, in bytes.
    pub fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    /// Returns the number of records added.
    pub fn len(&self) -> usize {
        self.count as usize
    }

    /// Returns whether no record has been added.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the size in bytes that the batch would have if built now.
    pub fn size_bytes_estimate(&self) -> usize {
        self.bytes.len()
    }

    /// Builds the batch. A batch without records occupies one offset.
    pub fn build(self) -> Bytes {
        let (producer_id, producer_epoch, base_sequence) = self.producer;
        let header = BatchHeader {
            base_offset: self.base_offset,
            batch_length: 0,
            leader_epoch: self.leader_epoch,
            crc: 0,
            attributes: self.attributes,
            last_offset_delta: (self.count - 1).max(0),
            base_timestamp: self.base_timestamp,
            max_timestamp: self.max_timestamp,
            producer_id,
            producer_epoch,
            base_sequence,
            record_count: self.count,
        };
        header.sealed(self.bytes)
    }
}

fn field_bytes(field: Option<&[u8]>) -> usize {
    match field {
        Some(bytes) => varlong_bytes(bytes.len() as i64) + bytes.len(),
        None => 1,
    }
}

#[inline]
fn put_field(out: &mut Vec<u8>, field: Option<&[u8]>) {
    match field {
        Some(bytes) => {
            put_varlong(out, bytes.len() as i64);
            out.extend_from_slice(bytes);
        }
        None => put_varlong(out, -1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_is_the_size() {
        let mut builder = BatchBuilder::new();
        assert!(builder.is_empty());
        for i in 0..200 {
            builder.push(i * 1_000, Some(&[1; 70]), None, &[(b"name", Some(&[2; 300]))]);
        }
        assert_eq!(builder.len(), 200);
        let estimate = builder.size_bytes_estimate();
        assert_eq!(builder.build().len(), estimate);
    }
}
