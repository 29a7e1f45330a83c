//! Record summaries for the cleaner's events. They are read from the bytes, independently of the cleaner's
//! decisions.

use crc32c::{crc32c, crc32c_append};

use crate::log::compression::DecompressedBatch;
use crate::log::{Batch, BatchError, Marker};
use crate::trace::{RecordKind, RecordSummary};

/// Appends a summary of each record in the batch to `summaries`. Fails if the batch cannot be decoded.
pub(super) fn summarize_records(batch: &Batch, summaries: &mut Vec<RecordSummary>) -> Result<(), BatchError> {
    let marker = Marker::of(batch);
    let header = &batch.header;
    for record in DecompressedBatch::of(batch)?.records() {
        let record = record?;
        let kind = match (marker, record.key.map(digest), record.value) {
            (Some(Marker { is_commit, .. }), ..) => RecordKind::Marker { is_commit },
            (None, None, _) => RecordKind::Keyless,
            (None, Some(key), Some(_)) => RecordKind::Value { key },
            (None, Some(key), None) => RecordKind::Tombstone { key },
        };
        summaries.push(RecordSummary {
            offset: record.offset,
            kind,
            transaction: header.is_transactional().then_some(header.producer_id),
            content: crc32c_append(crc32c(&record.timestamp.to_be_bytes()), record.value.unwrap_or_default()),
        });
    }
    Ok(())
}

/// Hashes a key with 64-bit FNV-1a. A 32-bit hash would collide among a million keys.
fn digest(key: &[u8]) -> u64 {
    key.iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}
