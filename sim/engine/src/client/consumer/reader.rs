//! Decodes record batches into delivered records (`CompletedFetch`).

use broker::ids::{Offset, TopicId};
use broker::log::{BatchError, batches};
use bytes::Bytes;
use plan::history::Value;
use plan::history::aborted::{AbortedFilter, AbortedTransactions};

use super::position::Position;
use super::prefetch::QueueMark;

/// The data of one partition from a Fetch response.
#[derive(Debug, Clone)]
pub(super) struct CompletedFetch {
    pub(super) records: Bytes,
    /// The aborted transactions, whose records are not delivered.
    pub(super) aborted: AbortedTransactions,
    /// The id of the topic that the data came from.
    pub(super) topic_id: Option<TopicId>,
    /// Where the data ends, if more may be fetched before it is delivered.
    pub(super) end: Option<QueueMark>,
}

/// Returns at most `limit` records and advances `position`. Records below the position are skipped, because a
/// fetch from the middle of a batch returns the whole batch. Control records and aborted records advance the
/// position but are not delivered. An incomplete last batch is not an error: the response was truncated at
/// its size limit.
///
/// # Errors
///
/// The second result is an error if the data after the returned records is corrupt.
pub(super) fn read(
    position: &mut Position,
    fetched: &CompletedFetch,
    is_crc_checked: bool,
    limit: usize,
) -> (Vec<(Offset, Value)>, Result<(), BatchError>) {
    let mut delivered = Vec::new();
    let result = read_into(position, fetched, is_crc_checked, limit, &mut delivered);
    (delivered, result)
}

fn read_into(
    position: &mut Position,
    fetched: &CompletedFetch,
    is_crc_checked: bool,
    limit: usize,
    delivered: &mut Vec<(Offset, Value)>,
) -> Result<(), BatchError> {
    let mut aborted = AbortedFilter::new(&fetched.aborted);
    for batch in batches(fetched.records.clone()) {
        let batch = match batch {
            Err(BatchError::Incomplete { .. }) => return Ok(()),
            other => other?,
        };
        let is_aborted = !fetched.aborted.is_empty() && aborted.is_aborted(&batch);
        if batch.header.next_offset() <= position.offset {
            continue;
        }
        if is_crc_checked {
            batch.validate()?;
        }
        let batch = batch.decompress()?;
        if !batch.header.is_control() && !is_aborted {
            for run in batch.records().runs() {
                let (first, count) = run?;
                let Value(id) = Value::of_record(&first).unwrap_or(Value::NONE);
                let from = first.offset.max(position.offset);
                let end = first.offset + count as Offset;
                let remaining = limit - delivered.len();
                let to = end.min(from.saturating_add_unsigned(remaining as u64));
                if from < to {
                    delivered.extend(
                        (from..to).map(|offset| (offset, Value(id + (offset - first.offset) as u64))),
                    );
                    position.offset = to;
                    position.offset_epoch = batch.header.leader_epoch;
                }
                if remaining == 0 || to < end {
                    return Ok(());
                }
            }
        }
        position.offset = batch.header.next_offset();
        position.offset_epoch = batch.header.leader_epoch;
    }
    Ok(())
}
