//! Rebuilds a batch with fewer records, preserving its offsets, epoch, producer and sequence numbers
//! (`MemoryRecords.filterTo`).

use crate::log::batch::{COMPRESSION_MASK, DELETE_HORIZON_BIT};
use crate::log::compression::compressed;
use crate::log::record::{put_varlong, varlong_bytes};
use crate::log::{Batch, BatchError, BatchHeader, HEADER_BYTES, Record};

/// Rebuilds the batch with only `records`, using the same codec. A delete horizon, in milliseconds since the
/// Unix epoch, replaces the base timestamp (KIP-534). Fails if compression fails.
pub(super) fn with_records(
    old: &BatchHeader,
    records: &[Record<'_>],
    horizon: Option<i64>,
) -> Result<Batch, BatchError> {
    let mut header = BatchHeader { record_count: records.len() as i32, ..*old };
    let mut bytes = vec![0; HEADER_BYTES];
    let Some(first) = records.first() else {
        header.attributes &= !(COMPRESSION_MASK | DELETE_HORIZON_BIT);
        header.base_timestamp = -1;
        return Batch::parse(&header.sealed(bytes));
    };
    header.attributes |= horizon.map_or(0, |_| DELETE_HORIZON_BIT);
    header.base_timestamp = horizon.unwrap_or(first.timestamp);
    header.max_timestamp = records.iter().map(|record| record.timestamp).fold(first.timestamp, i64::max);
    for record in records {
        let delta = record.timestamp.wrapping_sub(header.base_timestamp);
        put_varlong(&mut bytes, (1 + varlong_bytes(delta) + record.after_timestamp.len()) as i64);
        bytes.push(0); // record attributes: unused in v2
        put_varlong(&mut bytes, delta);
        bytes.extend_from_slice(record.after_timestamp);
    }
    if let codec @ 1.. = header.compression() {
        let body = compressed(codec, &bytes[HEADER_BYTES..]).ok_or(BatchError::Compressed(codec))?;
        bytes = vec![0; HEADER_BYTES];
        bytes.extend_from_slice(&body);
    }
    Batch::parse(&header.sealed(bytes))
}
