//! Reading any record batch yields records or an error, and never more records than its header declares.

use bytes::Bytes;
use kafkasim_broker::log::{BatchBuilder, batches};
use proptest::collection::vec;
use proptest::prelude::*;

use super::mutations::{mutated, mutation};
use super::{assert_bounded_memory, cases};

const AT_CRC: usize = 17;
const AT_ATTRIBUTES: usize = 21;

fn batch() -> Bytes {
    let mut builder = BatchBuilder::new().producer(1, 0, 0);
    builder.push(5, Some(b"key"), Some(b"a longer value"), &[(b"a", None), (b"a", Some(b"2"))]);
    builder.push(6, None, None, &[]);
    builder.build()
}

/// Reads all records, whether or not the checksum is right.
pub fn read_batches(bytes: Bytes) {
    for batch in batches(bytes).flatten() {
        let _ = batch.validate();
        let count = batch.records().filter(Result::is_ok).count();
        assert!(count <= batch.header.record_count as usize);
    }
}

proptest! {
    #![proptest_config(cases(3_000))]

    #[test]
    fn mutated_batches_are_handled_and_detected_by_the_checksum(changes in vec(mutation(), 1..4), is_sealed: bool) {
        let good = batch();
        let mut bytes = mutated(&good, &changes);
        if is_sealed && bytes.len() > AT_ATTRIBUTES {
            let crc = crc32c::crc32c(&bytes[AT_ATTRIBUTES..]);
            bytes[AT_CRC..AT_ATTRIBUTES].copy_from_slice(&crc.to_be_bytes());
        }
        let bytes = bytes.freeze();
        if !is_sealed {
            for batch in batches(bytes.clone()).flatten().filter(|batch| batch.validate().is_ok()) {
                prop_assert_eq!(&batch.bytes[AT_ATTRIBUTES..], &good[AT_ATTRIBUTES..]);
            }
        }
        assert_bounded_memory(&bytes, read_batches);
    }

    #[test]
    fn arbitrary_bytes_parse_or_fail_cleanly(bytes in vec(any::<u8>(), 0..200), is_batch: bool) {
        // After a valid header, the random bytes are parsed as records.
        let head = if is_batch { batch().slice(..61) } else { Bytes::new() };
        let mut bytes = [&head[..], &bytes[..]].concat();
        if is_batch {
            let length = bytes.len() as u32 - 12;
            bytes[8..12].copy_from_slice(&length.to_be_bytes());
        }
        assert_bounded_memory(&bytes.into(), read_batches);
    }
}
