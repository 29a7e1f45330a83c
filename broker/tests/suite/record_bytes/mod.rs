//! The bytes of every record that a node writes for its own kind: metadata, groups, transactions. Each sample stands in
//! `bytes.txt`, key and value, comes back as it was, and is refused when it is cut short.

mod samples;

use broker::coordinator::Shard;
use broker::group::GroupShard;
use broker::metadata::MetadataRecord;
use broker::transaction::TransactionShard;
use bytes::Bytes;
use proptest::prelude::*;

fn hex(bytes: Option<&Bytes>) -> String {
    bytes.map_or("-".to_string(), |bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

/// The record, and its line.
fn metadata(record: MetadataRecord) -> (String, String) {
    let value = record.encode();
    assert_eq!(MetadataRecord::decode(value.clone()).as_ref(), Ok(&record));
    for cut in 0..value.len() {
        assert!(MetadataRecord::decode(value.slice(..cut)).is_err(), "{record:?}: cut at {cut}");
    }
    (format!("{record:?}"), format!("- {}", hex(Some(&value))))
}

/// The record, and its line.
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

/// What a byte of hostile input may cost: the smallest parts of a record take one or two, and up to 100 in memory.
const BYTES_PER_BYTE: u64 = 200;

proptest! {
    #[test]
    fn any_bytes_are_survived(kind in 0u8..24, version in 0u8..4, rest: Vec<u8>) {
        let metadata: Bytes = [&[1, kind, version], &rest[..]].concat().into();
        // A key with a name that is no longer than the rest, so that some of them are read to their end.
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
    fn what_is_read_is_what_was_written(at: prop::sample::Index, byte: u8, which: prop::sample::Index) {
        // One wrong byte is an error or another record, and that one reads back as itself.
        let mut bytes = which.get(&samples::metadata()).encode().to_vec();
        *at.get_mut(&mut bytes) = byte;
        if let Ok(record) = MetadataRecord::decode(bytes.into()) {
            prop_assert_eq!(MetadataRecord::decode(record.encode()), Ok(record));
        }
    }
}
