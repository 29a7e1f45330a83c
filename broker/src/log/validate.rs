//! Leader-side validation of produced records (`LogValidator`).

use std::ops::RangeInclusive;

use super::batch::Batch;
use super::compression::{ZSTD, decompressed};
use super::error::{AppendError, RecordValidationError};
use super::record::{Record, Records};

/// Maximum number of invalid records reported for one batch.
///
/// Differs from Kafka: a Produce response lists at most 1,000 invalid records of a batch. Kafka lists all of
/// them.
///
/// Differs from Kafka: a batch that cannot be decompressed gets INVALID_RECORD instead of
/// UNKNOWN_SERVER_ERROR. Neither is retriable.
///
/// Differs from Kafka: trailing bytes after a produced batch are rejected, since the client meant to write
/// more. Kafka silently drops them.
///
/// Differs from Kafka: internal topics are created without `compression.type`. Their batches are never compressed.
const MAX_RECORD_ERRORS: usize = 1_000;

/// A topic's validation rules for each record.
pub(super) struct RecordRules {
    /// Whether records must have a key, because the topic is compacted.
    pub needs_keys: bool,
    /// The accepted timestamps, in milliseconds since the Unix epoch.
    pub timestamps: RangeInclusive<i64>,
}

impl RecordRules {
    fn check(&self, record: &Record<'_>) -> Option<RecordValidationError> {
        if self.needs_keys && record.key.is_none() {
            return Some(RecordValidationError::NoKey);
        }
        let timestamp = record.timestamp;
        let earliest = *self.timestamps.start();
        let latest = *self.timestamps.end();
        if timestamp >= 0 && !self.timestamps.contains(&timestamp) {
            Some(RecordValidationError::Timestamp { timestamp, earliest, latest })
        } else {
            None
        }
    }
}

/// Validates a client's batch beyond its CRC, and returns the largest record timestamp. Source:
/// `LogValidator.validateBatch`, `validateKey`.
pub(super) fn validate_content(batch: &Batch, rules: &RecordRules) -> Result<i64, AppendError> {
    let header = &batch.header;
    if header.record_count == 0 || header.record_count - 1 != header.last_offset_delta {
        return Err(AppendError::InvalidRecord("record count and last offset delta disagree"));
    }
    if header.has_producer() && header.producer_epoch < 0 {
        return Err(AppendError::InvalidRecord("producer without an epoch"));
    }
    if header.is_transactional() && !header.has_producer() {
        return Err(AppendError::InvalidRecord("transactional batch without a producer id"));
    }
    if header.is_log_append_time() {
        return Err(AppendError::InvalidRecord("only the broker sets the append time"));
    }
    match header.compression() {
        0 => validate_records(batch, batch.records(), rules),
        codec @ 1..=ZSTD => {
            let body = decompressed(codec, batch.body())
                .ok_or(AppendError::InvalidRecord("the batch cannot be decompressed"))?;
            validate_records(batch, Records::of_decompressed(header, &body), rules)
        }
        unknown => Err(AppendError::UnknownCompression(unknown)),
    }
}

fn validate_records(batch: &Batch, records: Records<'_>, rules: &RecordRules) -> Result<i64, AppendError> {
    let mut errors = Vec::new();
    let mut largest = -1;
    let mut index = 0;
    for run in records.runs() {
        let (record, count) = run.map_err(|_| AppendError::InvalidRecord("malformed record"))?;
        if record.offset != batch.header.base_offset + i64::from(index) {
            return Err(AppendError::InvalidRecord("offsets are not consecutive"));
        }
        largest = largest.max(record.timestamp);
        if let Some(error) = rules.check(&record) {
            errors.extend(
                (index..).zip(std::iter::repeat_n(error, count.min(MAX_RECORD_ERRORS - errors.len()))),
            );
        }
        index += count as i32;
    }
    if !errors.is_empty() {
        return Err(AppendError::Records(errors));
    }
    Ok(largest)
}
