//! Tests the encoding of all internal records: metadata, groups and transactions. Each sample's key and value
//! must match `bytes.txt`, round-trip, and be rejected when truncated.

mod samples;

use bytes::Bytes;
use kafkasim_broker::group::GroupShard;
use kafkasim_broker::metadata::MetadataRecord;
use kafkasim_broker::testing::{Shard, TransactionShard};
use proptest::prelude::*;

fn hex(bytes: Option<&Bytes>) -> String {
    bytes.map_or("-".to_string(), |bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

/// Checks a metadata record's encoding, and returns its debug text and its line in `bytes.txt`.
fn metadata(record: MetadataRecord) -> (String, String) {
    let value = record.encode();
    assert_eq!(MetadataRecord::decode(value.clone()).as_ref(), Ok(&record));
    for cut in 0..value.len() {
        assert!(MetadataRecord::decode(value.slice(..cut)).is_err(), "{record:?}: cut at {cut}");
    }
    (format!("{record:?}"), format!("- {}", hex(Some(&value))))
}

/// Checks a coordinator record's encoding, and returns its debug text and its line in `bytes.txt`.
fn coordinated<S: Shard<Record: PartialEq>>(record: S::Record) -> (String, String) {
    let (key, value) = S::encode(&record);
    assert_eq!(S::decode(&key, value.as_deref()).unwrap().as_ref(), Some(&record));
    for cut in 0..key.len() {
        assert!(S::decode(&key[..cut], None).is_err(), "{record:?}: key cut at {cut}");
    }
    for cut in 0..value.as_ref().map_or(0, Bytes::len) {
        let value = value.as_ref().map(|value| &value[..cut]);
        assert!(S::decode(&key, value).is_err(), "{record:?}: value cut at {cut}");
    }
    (format!("{record:?}"), format!("{} {}", hex(Some(&key)), hex(value.as_ref())))
}

#[test]
fn every_record_has_kafkas_bytes() {
    let metadata = samples::metadata().into_iter().map(metadata);
    let groups = samples::groups().into_iter().map(coordinated::<GroupShard>);
    let transactions = samples::transactions().into_iter().map(coordinated::<TransactionShard>);
    let (records, lines): (Vec<_>, Vec<_>) = metadata.chain(groups).chain(transactions).unzip();
    let wanted: Vec<_> = include_str!("bytes.txt").lines().collect();
    let differs = |n: &usize| wanted.get(*n) != Some(&lines[*n].as_str());
    let changed: Vec<_> = (0..lines.len()).filter(differs).map(|n| &records[n]).collect();
    assert!(changed.is_empty(), "other bytes: {changed:#?}\nall of them:\n{}", lines.join("\n"));
}

/// The memory allowed per byte of hostile input. The smallest parts of a record take one or two bytes, and up
/// to 100 in memory.
const BYTES_PER_BYTE: u64 = 200;

proptest! {
    #[test]
    fn arbitrary_bytes_decode_or_fail_cleanly(kind in 0u8..24, version in 0u8..4, rest: Vec<u8>) {
        let metadata: Bytes = [&[1, kind, version], &rest[..]].concat().into();
        // The key has short valid names, so that some inputs decode completely.
        let key = [&[0, kind, 0, 1, b'g', 0, 1, b't'], &rest[..]].concat();
        let value = [&[0, version], &rest[..]].concat();
        let cost = allocation_counter::measure(|| {
            let _ = MetadataRecord::decode(metadata);
            let _ = GroupShard::decode(&key, Some(&value));
            let _ = TransactionShard::decode(&key, Some(&value));
        });
        prop_assert!(cost.bytes_max <= BYTES_PER_BYTE * (key.len() as u64), "{cost:?}");
    }

    #[test]
    fn a_mutated_record_fails_or_round_trips(at: prop::sample::Index, byte: u8, which: prop::sample::Index) {
        // A changed byte gives an error or another record, which must itself round-trip.
        let mut bytes = which.get(&samples::metadata()).encode().to_vec();
        *at.get_mut(&mut bytes) = byte;
        if let Ok(record) = MetadataRecord::decode(bytes.into()) {
            prop_assert_eq!(MetadataRecord::decode(record.encode()), Ok(record));
        }
    }
}
