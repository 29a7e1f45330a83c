//! Identifies the batches of a Fetch response that belong to aborted transactions (`CompletedFetch`, KIP-98).

use broker::collections::VecSet;
use broker::ids::{Offset, ProducerId};
use broker::log::Batch;
use broker::wire::messages::fetch_response::PartitionData;

/// `ControlRecordType.ABORT`, the second half of a marker's key.
const ABORT: [u8; 2] = [0, 0];

/// Aborted transactions as (first offset, producer id), sorted.
pub type AbortedTransactions = Vec<(Offset, ProducerId)>;

/// Returns the aborted transactions listed in a Fetch response. There are none with `read_uncommitted`.
pub fn aborted_in(data: &PartitionData) -> AbortedTransactions {
    let named = data.aborted_transactions.iter().flatten();
    let mut aborted: AbortedTransactions =
        named.map(|transaction| (transaction.first_offset, transaction.producer_id.0)).collect();
    aborted.sort_unstable();
    aborted
}

/// Tracks aborted transactions while iterating over the batches of one Fetch response in order.
#[derive(Debug)]
pub struct AbortedFilter<'a> {
    /// The aborted transactions that start after the current batch.
    upcoming: &'a [(Offset, ProducerId)],
    /// Producers with an aborted transaction in progress at the current batch.
    open: VecSet<ProducerId>,
}

impl<'a> AbortedFilter<'a> {
    pub fn new(aborted: &'a [(Offset, ProducerId)]) -> Self {
        AbortedFilter { upcoming: aborted, open: VecSet::new() }
    }

    /// Returns whether the next batch belongs to an aborted transaction.
    pub fn is_aborted(&mut self, batch: &Batch) -> bool {
        while let Some(((first, producer), later)) = self.upcoming.split_first()
            && *first <= batch.header.last_offset()
        {
            self.open.insert(*producer);
            self.upcoming = later;
        }
        if batch.header.is_control() {
            if is_abort(batch) {
                self.open.remove(&batch.header.producer_id);
            }
            return false;
        }
        batch.header.is_transactional() && self.open.contains(&batch.header.producer_id)
    }
}

fn is_abort(marker: &Batch) -> bool {
    let key = marker.records().next().and_then(Result::ok).and_then(|record| record.key);
    key.and_then(|key| key.get(2..4)).is_some_and(|kind| kind == ABORT)
}
