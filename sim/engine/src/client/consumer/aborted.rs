//! Which batches of an answer belong to aborted transactions (`CompletedFetch`, KIP-98).

use broker::collections::VecSet;
use broker::ids::{Offset, ProducerId};
use broker::log::Batch;
use broker::wire::messages::fetch_response::PartitionData;

/// `ControlRecordType.ABORT`, the second half of a marker's key.
const ABORT: [u8; 2] = [0, 0];

/// Aborted transactions: their first offsets, and who wrote them, in that order.
pub(super) type Aborted = Vec<(Offset, ProducerId)>;

/// Those that an answer names. It names none to who reads everything.
pub(super) fn aborted_in(data: &PartitionData) -> Aborted {
    let named = data.aborted_transactions.iter().flatten();
    let mut aborted: Aborted = named.map(|one| (one.first_offset, one.producer_id.0)).collect();
    aborted.sort_unstable();
    aborted
}

/// Goes through the batches of one answer, from the first on.
#[derive(Debug)]
pub(super) struct AbortedFilter<'a> {
    /// Those that begin later.
    coming: &'a [(Offset, ProducerId)],
    /// Producers whose batches are part of an aborted transaction here.
    open: VecSet<ProducerId>,
}

impl<'a> AbortedFilter<'a> {
    pub fn new(aborted: &'a [(Offset, ProducerId)]) -> Self {
        AbortedFilter { coming: aborted, open: VecSet::new() }
    }

    /// Is the next batch one of an aborted transaction?
    pub fn holds(&mut self, batch: &Batch) -> bool {
        while let Some(((first, producer), later)) = self.coming.split_first()
            && *first <= batch.header.last_offset()
        {
            self.open.insert(*producer);
            self.coming = later;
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
