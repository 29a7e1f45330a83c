//! Finds and writes sequences of similar records without decoding or encoding each one.
//!
//! The value of a generated record is its id followed by zeros. A *successor* of an encoded record has the next offset
//! and the next id, and differs in only one byte of each.

/// The size of the id at the start of a generated value.
pub(super) const ID_BYTES: usize = 8;

/// The size of an encoded record, and the positions of the two bytes in which its successor differs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    len: usize,
    offset_at: usize,
    id_at: usize,
}

impl Layout {
    /// Creates the layout of a record of `len` bytes, given where its offset delta and its id start.
    pub fn new(len: usize, offset_start: usize, id_start: usize) -> Layout {
        // A varint starts with its lowest bits, and the id ends with them.
        Layout { len, offset_at: offset_start, id_at: id_start + ID_BYTES - 1 }
    }

    /// Returns how many successors a record can have before either byte overflows. The offset is zigzag-encoded.
    fn max_successors(self, record: &[u8]) -> usize {
        usize::from((!record[self.offset_at] & 0x7f) / 2).min(usize::from(!record[self.id_at]))
    }

    /// Counts the successors, up to `limit`, that follow the record at the start of `bytes`.
    pub fn count_successors(self, bytes: &[u8], limit: usize) -> usize {
        let Layout { len, offset_at, id_at } = self;
        let (first, rest) = bytes.split_at(self.len);
        let has_same_other_bytes = |next: &[u8]| {
            next[..offset_at] == first[..offset_at]
                && next[offset_at + 1..id_at] == first[offset_at + 1..id_at]
                && next[id_at + 1..] == first[id_at + 1..]
        };
        let is_successor = |(next, distance): &(&[u8], u8)| {
            let follows =
                next[id_at] == first[id_at] + distance && next[offset_at] == first[offset_at] + 2 * distance;
            follows && has_same_other_bytes(next)
        };
        rest.chunks_exact(len)
            .take(limit.min(self.max_successors(first)))
            .zip(1..)
            .take_while(is_successor)
            .count()
    }

    /// Appends up to `limit` successors of the last record of `out`, and returns their number.
    pub fn put_successors(self, out: &mut Vec<u8>, limit: usize) -> usize {
        let first = out.len() - self.len..out.len();
        let count = limit.min(self.max_successors(&out[first.clone()]));
        for distance in 1..=count as u8 {
            let start = out.len();
            out.extend_from_within(first.clone());
            out[start + self.offset_at] += 2 * distance;
            out[start + self.id_at] += distance;
        }
        count
    }
}

/// Adds to the id at the start of a value.
pub(super) fn advance_id(value: &mut [u8], count: usize) {
    if let Some(id) = value.first_chunk_mut::<ID_BYTES>() {
        *id = u64::from_be_bytes(*id).wrapping_add(count as u64).to_be_bytes();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use crate::log::{Batch, BatchBuilder, BatchError, HEADER_BYTES, Record};

    fn value(id: u64) -> Vec<u8> {
        [&id.to_be_bytes()[..], &[0; 4]].concat()
    }

    /// Returns a record's fields after `distance` is added to its offset and id.
    fn fields(record: &Record<'_>, distance: usize) -> String {
        let mut value = record.value.map(<[u8]>::to_vec);
        if let Some(value) = &mut value {
            super::advance_id(value, distance);
        }
        format!(
            "{:?}",
            (record.offset + distance as i64, record.timestamp, record.key, value, &record.headers)
        )
    }

    #[test]
    fn a_run_is_written_like_single_records_and_read_in_few_steps() {
        let mut run = BatchBuilder::new();
        let mut single = BatchBuilder::new();
        run.push_run(7, &value(250), 200);
        for id in 250..450 {
            single.push(7, None, Some(&value(id)), &[]);
        }
        let bytes = run.build();
        assert_eq!(bytes, single.build());
        let batch = Batch::parse(&bytes).unwrap();
        assert_eq!(batch.records().runs().map(|run| run.unwrap().1).collect::<Vec<_>>(), [6, 58, 64, 64, 8]);
    }

    proptest! {
            #[test]
            fn runs_have_the_same_records_and_errors_whichever_byte_is_changed(
                at in any::<prop::sample::Index>(),
                byte in any::<u8>(),
                record_count in 5..9,
                last_offset_delta in 4..8,
            ) {
                let mut builder = BatchBuilder::new();
                builder.push_run(7, &value(250), 7);
                let mut bytes = builder.build().to_vec();
                let at = HEADER_BYTES + at.index(bytes.len() - HEADER_BYTES);
                bytes[at] = byte;
                let mut batch = Batch::parse(&bytes.into()).unwrap();
                batch.header.record_count = record_count;
    batch.header.last_offset_delta = last_offset_delta;
                let expand = |run: Result<(Record<'_>, usize), BatchError>| match run {
                    Ok((first, count)) => (0..count).map(|distance| Ok(fields(&first, distance))).collect::<Vec<_>>(),
                    Err(error) => vec![Err(error)],
                };
                let single: Vec<_> = batch.records().map(|record| Ok(fields(&record?, 0))).collect();
                prop_assert_eq!(batch.records().runs().flat_map(expand).collect::<Vec<_>>(), single);
            }
        }
}
