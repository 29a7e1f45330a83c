//! What becomes of the records of producers, other than the loss of acknowledged ones.
//!
//! | file | checks |
//! |---|---|
//! | `no_duplicates.rs` | `no-duplicates` |
//! | `order.rs` | `producer-order`, `key-order` |
//! | `writes_succeed.rs` | `writes-succeed`, `no-fatal-errors` |

mod no_duplicates;
mod order;
mod writes_succeed;

pub use no_duplicates::NoDuplicates;
pub use order::{KeyOrder, ProducerOrder};
pub use writes_succeed::{NoFatalErrors, WritesSucceed};

use std::collections::BTreeMap;

use broker::ids::Offset;
use plan::history::Value;

use state::{EndOfRun, FinalLog, LogModel};

/// Returns the records that the final history of a log has held, in no particular order: those that are still
/// there, and those of [`LogModel::delivered`] and [`LogModel::acked_records`] that were deleted or compacted
/// away.
fn written_records<'a>(log: &'a LogModel, end: &'a EndOfRun) -> impl Iterator<Item = (Offset, Value)> {
    let final_log = if log.is_deleted { None } else { end.logs.get(&log.id.partition) };
    let is_removed = move |offset: Offset| final_log.is_none_or(|log| log.value_at(offset).is_none());
    let delivered = log.delivered.iter().copied().filter(|(offset, _)| !log.is_forked_at(*offset));
    let removed: BTreeMap<Offset, Value> =
        log.acked_records().chain(delivered).filter(|(offset, _)| is_removed(*offset)).collect();
    final_log.into_iter().flat_map(FinalLog::iter).map(|record| (record.offset, record.value)).chain(removed)
}
