//! Record batches to delivered records (`CompletedFetch`).

use broker::ids::{Offset, TopicId};
use broker::log::{BatchError, batches};
use bytes::Bytes;

use super::aborted::{Aborted, AbortedFilter};
use super::position::Position;
use crate::history::Value;

/// What a record that is too short to carry its identity counts as.
const NO_VALUE: Value = Value(u64::MAX);

/// What an answer brought of one partition.
#[derive(Debug, Clone)]
pub(super) struct Fetched {
    pub(super) records: Bytes,
    /// Of which transactions nothing is delivered.
    pub(super) aborted: Aborted,
    /// Of which topic of this name it is.
    pub(super) topic_id: Option<TopicId>,
}

/// Takes what can be read into `position` and returns it, at most `limit` records. Records below the position are skipped: a
/// fetch from the middle of a batch brings the whole batch. Control records and those of aborted transactions move the position
/// and are not delivered. A torn tail is no error: the answer was cut at its size limit. Errors: the bytes after the returned
/// records are damaged.
pub(super) fn read(
    position: &mut Position,
    fetched: &Fetched,
    is_crc_checked: bool,
    limit: usize,
) -> (Vec<(Offset, Value)>, Result<(), BatchError>) {
    let mut delivered = Vec::new();
    let result = read_into(position, fetched, is_crc_checked, limit, &mut delivered);
    (delivered, result)
}

fn read_into(
    position: &mut Position,
    fetched: &Fetched,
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
        let is_aborted = !fetched.aborted.is_empty() && aborted.holds(&batch);
        if batch.header.next_offset() <= position.offset {
            continue;
        }
        if is_crc_checked {
            batch.validate()?;
        }
        if !batch.header.is_control() && !is_aborted {
            for record in batch.records() {
                let record = record?;
                if delivered.len() == limit {
                    return Ok(());
                }
                if record.offset >= position.offset {
                    delivered.push((record.offset, Value::of_record(&record).unwrap_or(NO_VALUE)));
                    position.offset = record.offset + 1;
                    position.offset_epoch = batch.header.leader_epoch;
                }
            }
        }
        position.offset = batch.header.next_offset();
        position.offset_epoch = batch.header.leader_epoch;
    }
    Ok(())
}
