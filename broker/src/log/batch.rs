//! Record batch format v2 (KIP-98): header parsing, validation, and in-place assignment of offsets and
//! timestamps.

use bytes::{BufMut, Bytes, BytesMut};

use super::compression::decompressed;
use super::record::{Record, Records};
use crate::ids::*;
use crate::trace::BatchSummary;

/// Size of the batch header in bytes.
pub const HEADER_BYTES: usize = 61;
/// Bytes that `batch_length` does not count: the base offset and the length itself.
const LENGTH_EXCLUDES: usize = 12;
const MAGIC: u8 = 2;

const AT_LEADER_EPOCH: usize = 12;
const AT_MAGIC: usize = 16;
const AT_CRC: usize = 17;
/// Position of the attributes. The CRC covers everything from here to the end of the batch.
const AT_ATTRIBUTES: usize = 21;
const AT_MAX_TIMESTAMP: usize = 35;

pub(super) const COMPRESSION_MASK: i16 = 0x07;
pub(super) const TIMESTAMP_TYPE_BIT: i16 = 0x08;
pub(super) const TRANSACTIONAL_BIT: i16 = 0x10;
pub(super) const CONTROL_BIT: i16 = 0x20;
pub(super) const DELETE_HORIZON_BIT: i16 = 0x40;

/// An error in parsing or validating a record batch.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// The bytes end in the middle of the batch: a torn write, or a Fetch response that hit its size limit.
    #[error("incomplete batch: {have} of {need} bytes")]
    Incomplete { have: usize, need: usize },
    /// `batch_length` is smaller than a header.
    #[error("impossible batch length {0}")]
    Length(i32),
    /// Not message format v2.
    #[error("unsupported magic {0}")]
    Magic(u8),
    /// CRC mismatch: the bytes changed after the producer computed the checksum.
    #[error("checksum {computed:08x} differs from the stored {stored:08x}")]
    Checksum { stored: u32, computed: u32 },
    /// The record count or last offset delta is negative, or the two are inconsistent.
    #[error("record count {record_count} is inconsistent with last offset delta {last_offset_delta}")]
    Count { record_count: i32, last_offset_delta: i32 },
    /// The base offset is negative or the last offset overflows.
    #[error("impossible base offset {0}")]
    BaseOffset(i64),
    /// A record in the batch is malformed.
    #[error("malformed record: {0}")]
    Record(&'static str),
    /// The records are compressed with this codec and cannot be read.
    #[error("compressed records (codec {0})")]
    Compressed(i16),
}

/// The header of a batch, field by field in the order of the format. Source: KIP-98, `DefaultRecordBatch`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct BatchHeader {
    /// Offset of the first record.
    pub base_offset: i64,
    /// Bytes that follow this field.
    pub batch_length: i32,
    /// Epoch of the leader that first appended the batch. Not covered by the CRC.
    pub leader_epoch: i32,
    /// CRC32C of everything from `attributes` to the end.
    pub crc: u32,
    /// Bits 0-2 codec, 3 timestamp type, 4 transactional, 5 control, 6 delete horizon.
    pub attributes: i16,
    /// `last offset - base offset`. Compaction preserves it.
    pub last_offset_delta: i32,
    /// Base of the records' timestamp deltas, in milliseconds since the Unix epoch.
    pub base_timestamp: i64,
    /// Largest record timestamp, or the append time (`LogAppendTime`), in milliseconds since 1970.
    pub max_timestamp: i64,
    /// Producer id, or -1 if the producer is not idempotent.
    pub producer_id: i64,
    /// Producer epoch, or -1 if the producer is not idempotent.
    pub producer_epoch: i16,
    /// Sequence of the first record, -1 if none.
    pub base_sequence: i32,
    /// Number of records; 0 is legal (an emptied batch that keeps producer state).
    pub record_count: i32,
}

fn be<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut field = [0; N];
    field.copy_from_slice(&bytes[at..at + N]);
    field
}

impl BatchHeader {
    /// Parses the header at the start of `bytes`, which need not contain the records. Validates only what is
    /// needed to find the end of the batch and to compute its offsets safely.
    ///
    /// # Errors
    ///
    /// `Incomplete`, `Length`, `Magic`, `Count` or `BaseOffset`.
    pub fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        if bytes.len() < HEADER_BYTES {
            return Err(BatchError::Incomplete { have: bytes.len(), need: HEADER_BYTES });
        }
        let header = BatchHeader {
            base_offset: i64::from_be_bytes(be(bytes, 0)),
            batch_length: i32::from_be_bytes(be(bytes, 8)),
            leader_epoch: i32::from_be_bytes(be(bytes, AT_LEADER_EPOCH)),
            crc: u32::from_be_bytes(be(bytes, AT_CRC)),
            attributes: i16::from_be_bytes(be(bytes, AT_ATTRIBUTES)),
            last_offset_delta: i32::from_be_bytes(be(bytes, 23)),
            base_timestamp: i64::from_be_bytes(be(bytes, 27)),
            max_timestamp: i64::from_be_bytes(be(bytes, AT_MAX_TIMESTAMP)),
            producer_id: i64::from_be_bytes(be(bytes, 43)),
            producer_epoch: i16::from_be_bytes(be(bytes, 51)),
            base_sequence: i32::from_be_bytes(be(bytes, 53)),
            record_count: i32::from_be_bytes(be(bytes, 57)),
        };
        if header.batch_length < (HEADER_BYTES - LENGTH_EXCLUDES) as i32 {
            return Err(BatchError::Length(header.batch_length));
        }
        if bytes[AT_MAGIC] != MAGIC {
            return Err(BatchError::Magic(bytes[AT_MAGIC]));
        }
        if header.record_count < 0 || header.last_offset_delta < 0 {
            return Err(header.count_error());
        }
        // Stay below the maximum so that the next offset is representable too.
        if header.base_offset < 0 || header.base_offset >= i64::MAX - i64::from(header.last_offset_delta) {
            return Err(BatchError::BaseOffset(header.base_offset));
        }
        Ok(header)
    }

    fn count_error(&self) -> BatchError {
        BatchError::Count { record_count: self.record_count, last_offset_delta: self.last_offset_delta }
    }

    /// Returns the offset of the last record (inclusive), even if compaction removed that record.
    pub fn last_offset(&self) -> Offset {
        self.base_offset + i64::from(self.last_offset_delta)
    }

    /// Returns the first offset after the batch.
    pub fn next_offset(&self) -> Offset {
        self.last_offset() + 1
    }

    /// Returns the size of the whole batch in bytes.
    pub fn size_bytes(&self) -> usize {
        self.batch_length as usize + LENGTH_EXCLUDES
    }

    /// Returns whether this is a control batch, which brokers write and applications never see (KIP-98).
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL_BIT != 0
    }

    /// Returns whether the batch is part of a transaction (KIP-98).
    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL_BIT != 0
    }

    /// Returns whether the records carry the broker's append time (`message.timestamp.type=LogAppendTime`,
    /// KIP-32).
    pub fn is_log_append_time(&self) -> bool {
        self.attributes & TIMESTAMP_TYPE_BIT != 0
    }

    /// Returns the compression codec: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.
    pub fn compression(&self) -> i16 {
        self.attributes & COMPRESSION_MASK
    }

    /// Returns the time from which the cleaner may remove the batch's tombstones or transaction marker, in
    /// milliseconds since the Unix epoch (KIP-534).
    pub fn delete_horizon(&self) -> Option<i64> {
        (self.attributes & DELETE_HORIZON_BIT != 0).then_some(self.base_timestamp)
    }

    /// Writes this header into `batch` and computes the length and CRC. `batch` holds space for the header,
    /// followed by the records.
    pub(super) fn sealed(&self, mut batch: Vec<u8>) -> Bytes {
        let header = BatchHeader { batch_length: (batch.len() - LENGTH_EXCLUDES) as i32, ..*self };
        batch[..HEADER_BYTES].copy_from_slice(&header.encode());
        seal(&mut batch);
        batch.into()
    }

    /// Returns the bytes from which [`BatchHeader::parse`] reads this header.
    pub(super) fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        let mut out = &mut bytes[..];
        out.put_i64(self.base_offset);
        out.put_i32(self.batch_length);
        out.put_i32(self.leader_epoch);
        out.put_u8(MAGIC);
        out.put_u32(self.crc);
        out.put_i16(self.attributes);
        out.put_i32(self.last_offset_delta);
        out.put_i64(self.base_timestamp);
        out.put_i64(self.max_timestamp);
        out.put_i64(self.producer_id);
        out.put_i16(self.producer_epoch);
        out.put_i32(self.base_sequence);
        out.put_i32(self.record_count);
        bytes
    }

    /// Returns whether the batch has a producer id.
    pub fn has_producer(&self) -> bool {
        self.producer_id >= 0
    }

    /// Returns the summary of the batch that is included in events.
    pub fn summary(&self) -> BatchSummary {
        BatchSummary {
            base_offset: self.base_offset,
            last_offset: self.last_offset(),
            leader_epoch: self.leader_epoch,
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            base_sequence: self.base_sequence,
            crc: self.crc,
            is_control: self.is_control(),
            bytes: self.size_bytes() as u32,
            max_timestamp: self.max_timestamp,
        }
    }

    /// Verifies the CRC of the whole batch against the one in this header.
    pub(super) fn check_crc(&self, batch: &[u8]) -> Result<(), BatchError> {
        let computed = crc32c::crc32c(&batch[AT_ATTRIBUTES..]);
        if computed == self.crc { Ok(()) } else { Err(BatchError::Checksum { stored: self.crc, computed }) }
    }
}

/// A complete record batch with its parsed header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// The parsed header.
    pub header: BatchHeader,
    /// All bytes of the batch, including the header.
    pub bytes: Bytes,
}

impl Batch {
    /// Parses the first batch in `bytes`.
    ///
    /// # Errors
    ///
    /// The errors of [`BatchHeader::parse`], and `Incomplete` if `bytes` ends before the batch does.
    pub fn parse(bytes: &Bytes) -> Result<Batch, BatchError> {
        let header = BatchHeader::parse(bytes)?;
        if bytes.len() < header.size_bytes() {
            return Err(BatchError::Incomplete { have: bytes.len(), need: header.size_bytes() });
        }
        Ok(Batch { header, bytes: bytes.slice(..header.size_bytes()) })
    }

    /// Verifies the CRC, and that the record count does not exceed the batch's offset range.
    ///
    /// Source: `DefaultRecordBatch.ensureValid`, which does not check the count.
    ///
    /// # Errors
    ///
    /// `Checksum` or `Count`.
    pub fn validate(&self) -> Result<(), BatchError> {
        self.header.check_crc(&self.bytes)?;
        if i64::from(self.header.record_count) > i64::from(self.header.last_offset_delta) + 1 {
            return Err(self.header.count_error());
        }
        Ok(())
    }

    /// Returns an iterator that decodes the records and stops after the first error. It never allocates based
    /// on untrusted length fields.
    pub fn records(&self) -> Records<'_> {
        Records::new(&self.header, self.body())
    }

    /// Applies `map` to each record, decompressing the batch if necessary. The records of a compressed batch
    /// have no headers. Returns `None` if the batch is malformed.
    pub fn map_records<T>(&self, map: impl Fn(&Record<'_>) -> T) -> Option<Vec<T>> {
        let map_all = |records: Records<'_>| records.map(|record| Some(map(&record.ok()?))).collect();
        match self.header.compression() {
            0 => map_all(self.records()),
            codec => map_all(Records::of_decompressed(&self.header, &decompressed(codec, self.body())?)),
        }
    }

    /// Returns the encoded records, which may be compressed.
    pub(super) fn body(&self) -> &[u8] {
        &self.bytes[HEADER_BYTES..]
    }
}

/// Splits `records` into batches. The iterator stops after the first error.
///
/// An incomplete last batch yields `Err(Incomplete)`, then `None`. Readers of Fetch responses must ignore
/// that error.
pub fn batches(records: Bytes) -> Batches {
    Batches { rest: records }
}

/// The iterator behind [`batches`].
#[derive(Debug, Clone)]
pub struct Batches {
    rest: Bytes,
}

impl Iterator for Batches {
    type Item = Result<Batch, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let batch = Batch::parse(&self.rest);
        match &batch {
            Ok(batch) => self.rest = self.rest.slice(batch.bytes.len()..),
            Err(_) => self.rest = Bytes::new(),
        }
        Some(batch)
    }
}

/// Sets the base offset and leader epoch of one batch. The CRC covers neither.
///
/// Works in place unless the buffer is shared, in which case it copies once. Input shorter than a header is
/// returned unchanged. Source: `LogValidator.assignOffsetsNonCompressed`.
pub fn stamp(batch: Bytes, base_offset: Offset, leader_epoch: LeaderEpoch) -> Bytes {
    if batch.len() < HEADER_BYTES {
        return batch;
    }
    let mut bytes = into_mut(batch);
    stamp_header(&mut bytes, base_offset, leader_epoch);
    bytes.freeze()
}

/// Makes the buffer mutable, copying it only if it is shared.
pub(super) fn into_mut(bytes: Bytes) -> BytesMut {
    bytes.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..]))
}

/// Applies [`stamp`] to a slice that starts with a batch header.
pub(super) fn stamp_header(batch: &mut [u8], base_offset: Offset, leader_epoch: LeaderEpoch) {
    batch[..8].copy_from_slice(&base_offset.to_be_bytes());
    batch[AT_LEADER_EPOCH..AT_MAGIC].copy_from_slice(&leader_epoch.to_be_bytes());
}

/// Sets the timestamp type to `LogAppendTime` and the timestamp to `unix_ms`, and updates the CRC. `batch`
/// must be exactly one batch. Source: KIP-32, `message.timestamp.type`.
pub(super) fn stamp_append_time(batch: &mut [u8], unix_ms: i64) {
    let attributes = i16::from_be_bytes(be(batch, AT_ATTRIBUTES)) | TIMESTAMP_TYPE_BIT;
    batch[AT_ATTRIBUTES..AT_ATTRIBUTES + 2].copy_from_slice(&attributes.to_be_bytes());
    stamp_max_timestamp(batch, unix_ms);
}

/// Sets the max timestamp and updates the CRC. `batch` must be exactly one batch.
pub(super) fn stamp_max_timestamp(batch: &mut [u8], unix_ms: i64) {
    batch[AT_MAX_TIMESTAMP..AT_MAX_TIMESTAMP + 8].copy_from_slice(&unix_ms.to_be_bytes());
    seal(batch);
}

/// Computes the CRC of a batch and stores it in the header.
pub(super) fn seal(batch: &mut [u8]) {
    let crc = crc32c::crc32c(&batch[AT_ATTRIBUTES..]);
    batch[AT_CRC..AT_ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::fixture::{batch, fill, idempotent_batch};
    use super::super::{BatchBuilder, Record};
    use super::*;

    fn parsed(bytes: &Bytes) -> Batch {
        let batch = Batch::parse(bytes).unwrap();
        batch.validate().unwrap();
        batch
    }

    #[test]
    fn the_codec_of_the_protocol_crate_reads_the_same_records() {
        let mut builder = BatchBuilder::new().base_offset(40).leader_epoch(3).producer(9, 2, 17);
        builder.push(1_000, Some(b"key"), Some(b"value"), &[(b"h", Some(b"1"))]);
        builder.push(990, None, None, &[(b"empty", None)]);
        let ours = builder.build();
        let mut bytes = ours.clone();
        let theirs = kafka_protocol::records::RecordBatchDecoder::decode(&mut bytes).unwrap().records;
        let ours = parsed(&ours);
        let records: Vec<Record> = ours.records().map(Result::unwrap).collect();
        assert_eq!(theirs.len(), records.len());
        for (theirs, ours) in theirs.iter().zip(&records) {
            assert_eq!((theirs.offset, theirs.timestamp), (ours.offset, ours.timestamp));
            assert_eq!((theirs.key.as_deref(), theirs.value.as_deref()), (ours.key, ours.value));
            assert_eq!((theirs.producer_id, theirs.producer_epoch), (9, 2));
            assert_eq!(theirs.partition_leader_epoch, 3);
            assert_eq!(theirs.headers.len(), ours.headers.len());
        }
    }

    #[test]
    fn each_kind_of_corruption_has_its_own_error() {
        let good = batch(2, 3);
        let damaged = |at: usize, value: u8| {
            let mut bytes = good.to_vec();
            bytes[at] = value;
            Batch::parse(&bytes.into()).and_then(|batch| batch.validate())
        };
        assert!(matches!(damaged(good.len() - 1, 99), Err(BatchError::Checksum { .. })));
        assert_eq!(damaged(AT_MAGIC, 1), Err(BatchError::Magic(1)));
        assert_eq!(damaged(11, 10), Err(BatchError::Length(10)));
        assert_eq!(damaged(8, 0x80), Err(BatchError::Length(i32::MIN + (good.len() - 12) as i32)));
        assert!(matches!(damaged(0, 0xff), Err(BatchError::BaseOffset(_))));
        assert!(matches!(damaged(57, 0xff), Err(BatchError::Count { .. })));
        assert_eq!(damaged(0, 0), Ok(()));
    }

    #[test]
    fn more_records_than_offsets_are_refused_even_with_a_good_checksum() {
        let mut bytes = BytesMut::from(&batch(1, 1)[..]);
        bytes[57..61].copy_from_slice(&2i32.to_be_bytes());
        seal(&mut bytes);
        let batch = Batch::parse(&bytes.freeze()).unwrap();
        assert_eq!(batch.validate(), Err(BatchError::Count { record_count: 2, last_offset_delta: 0 }));
    }

    #[test]
    fn a_torn_tail_is_reported_once() {
        let first = batch(1, 5);
        let second = batch(2, 5);
        let mut all = BytesMut::from(&first[..]);
        all.extend_from_slice(&second[..second.len() - 1]);
        let mut truncated = batches(all.freeze());
        assert_eq!(truncated.next().unwrap().unwrap().bytes, first);
        let need = second.len();
        assert_eq!(truncated.next(), Some(Err(BatchError::Incomplete { have: need - 1, need })));
        assert_eq!(truncated.next(), None);
    }

    #[test]
    fn stamping_keeps_the_checksum_and_copies_only_a_shared_buffer() {
        let alone = idempotent_batch(5, 1, 7, 3);
        let address = alone.as_ptr();
        let stamped = stamp(alone, 1_000, 8);
        assert_eq!(stamped.as_ptr(), address);
        let header = parsed(&stamped).header;
        assert_eq!((header.base_offset, header.last_offset(), header.leader_epoch), (1_000, 1_002, 8));
        assert_eq!((header.producer_id, header.producer_epoch, header.base_sequence), (5, 1, 7));

        let shared = stamped.clone();
        let other = stamp(stamped, 0, 0);
        assert_ne!(other.as_ptr(), address);
        assert_eq!(parsed(&shared).header.base_offset, 1_000, "the other holder sees no change");
    }

    #[test]
    fn the_append_time_replaces_every_record_time() {
        let mut bytes = into_mut(batch(2, 1));
        stamp_append_time(&mut bytes, 77);
        let batch = parsed(&bytes.freeze());
        assert!(batch.header.is_log_append_time());
        assert!(batch.records().all(|record| record.unwrap().timestamp == 77));
    }

    #[test]
    fn empty_and_control_batches_exist() {
        let empty = parsed(&BatchBuilder::new().producer(1, 0, 4).build());
        assert_eq!((empty.header.record_count, empty.header.last_offset()), (0, 0));
        assert_eq!(empty.records().count(), 0);
        let control = parsed(&fill(BatchBuilder::new().control().transactional(), 1, 4)).header;
        assert!(control.is_control() && control.is_transactional() && control.summary().is_control);
        assert!(!parsed(&batch(1, 1)).header.is_control());
    }

    /// Asserts that parsing arbitrary bytes neither panics nor yields more records than the header declares.
    fn digest(bytes: Bytes) {
        for batch in batches(bytes).flatten() {
            let _ = batch.validate();
            let count = batch.records().filter(Result::is_ok).count();
            assert!(count <= batch.header.record_count as usize);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            digest(bytes.into());
        }

        #[test]
        fn mutation_of_a_valid_batch_is_detected_without_panic(
            changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
            reseal in any::<bool>(),
        ) {
            let mut builder = BatchBuilder::new();
            builder.push(5, Some(b"k"), Some(b"a longer value"), &[(b"a", None), (b"a", Some(b"2"))]);
            builder.push(6, None, None, &[]);
            let good = builder.build();
            let mut bytes = BytesMut::from(&good[..]);
            for (index, value) in &changes {
                let at = index.index(bytes.len());
                bytes[at] = *value;
            }
            let is_changed = bytes[AT_ATTRIBUTES..] != good[AT_ATTRIBUTES..];
            if reseal {
                seal(&mut bytes);
            } else if is_changed {
                let unnoticed = Batch::parse(&bytes.clone().freeze()).is_ok_and(|b| b.validate().is_ok());
                prop_assert!(!unnoticed);
            }
            digest(bytes.freeze());
        }
    }
}
