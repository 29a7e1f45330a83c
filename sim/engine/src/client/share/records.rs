//! Reads the acquired records of a ShareFetch response, and encodes acknowledgements.

use broker::collections::VecMap;
use broker::ids::{LogId, Offset};
use broker::log::readable_batches;
use broker::wire::share::{AcknowledgementBatch, FetchedPartition};
use plan::history::Value;

/// Some acquired records of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareRecords {
    /// The partition.
    pub log: LogId,
    /// The offset and the id of each record.
    pub records: Vec<(Offset, Value)>,
}

/// The acknowledge type of each offset of a partition.
pub(super) type Acknowledgements = VecMap<Offset, i8>;

/// Returns the acquired records of a response, one list for each producer batch, and the acquired offsets without a record.
pub(super) fn read(fetched: &FetchedPartition) -> (Vec<Vec<(Offset, Value)>>, Vec<Offset>) {
    let ranges = fetched.acquired_records.iter();
    let mut acquired = ranges.flat_map(|range| range.first_offset..=range.last_offset).peekable();
    let mut lists = Vec::new();
    let mut gaps = Vec::new();
    for batch in readable_batches(fetched.records.clone()).filter(|batch| !batch.header.is_control()) {
        let mut records = Vec::new();
        for (first, count) in batch.records().runs().map_while(Result::ok) {
            let Value(id) = Value::of_record(&first).unwrap_or(Value::NONE);
            while let Some(offset) = acquired.next_if(|offset| *offset < first.offset + count as Offset) {
                match u64::try_from(offset - first.offset) {
                    Ok(distance) => records.push((offset, Value(id.saturating_add(distance)))),
                    Err(_) => gaps.push(offset),
                }
            }
        }
        if !records.is_empty() {
            lists.push(records);
        }
    }
    gaps.extend(acquired);
    (lists, gaps)
}

/// Returns one batch for each run of consecutive offsets with the same type.
pub(super) fn encode(acknowledgements: &Acknowledgements) -> Vec<AcknowledgementBatch> {
    let mut batches: Vec<AcknowledgementBatch> = Vec::new();
    for (&offset, &kind) in acknowledgements.iter() {
        match batches.last_mut() {
            Some(last) if last.last_offset + 1 == offset && last.acknowledge_types == [kind] => {
                last.last_offset = offset
            }
            _ => batches.push(AcknowledgementBatch {
                first_offset: offset,
                last_offset: offset,
                acknowledge_types: vec![kind],
            }),
        }
    }
    batches
}

#[cfg(test)]
mod tests {
    use broker::log::BatchBuilder;
    use broker::wire::share::AcquiredRecords;

    use super::*;

    #[test]
    fn only_acquired_records_are_read_and_the_other_acquired_offsets_are_gaps() {
        let mut batch = BatchBuilder::new();
        for id in [10_u64, 11, 20] {
            batch.push(0, None, Some(&id.to_be_bytes()), &[]);
        }
        let acquired_records = vec![AcquiredRecords { first_offset: 1, last_offset: 4, delivery_count: 1 }];
        let fetched = FetchedPartition { records: batch.build(), acquired_records, ..Default::default() };
        assert_eq!(read(&fetched), (vec![vec![(1, Value(11)), (2, Value(20))]], vec![3, 4]));
    }

    #[test]
    fn a_batch_ends_at_another_type_or_a_missing_offset() {
        let batches = encode(&VecMap::from([(1, 1), (2, 1), (3, 2), (5, 2)]));
        let ranges =
            batches.iter().map(|batch| (batch.first_offset, batch.last_offset, batch.acknowledge_types[0]));
        assert_eq!(ranges.into_iter().collect::<Vec<_>>(), [(1, 2, 1), (3, 3, 2), (5, 5, 2)]);
    }
}
