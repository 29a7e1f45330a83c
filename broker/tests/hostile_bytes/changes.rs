//! Mutations that corrupt valid bytes at arbitrary positions.

use bytes::{BufMut, BytesMut};
use proptest::prelude::*;
use proptest::sample::Index;

/// One mutation of a byte string.
#[derive(Debug, Clone)]
pub enum Change {
    /// Flips bits in one byte.
    Flip(Index, u8),
    /// Writes a number that is invalid as a length or count.
    Lie(Index, &'static [u8]),
    /// Truncates the bytes.
    Cut(Index),
    /// Duplicates a range.
    Double(Index, Index),
    /// Zeroes a range.
    Zero(Index, Index),
}

/// Boundary values that break lengths and sums, in the encodings of Kafka's messages.
const LIES: [&[u8]; 7] = [
    &i32::MAX.to_be_bytes(),
    &i32::MIN.to_be_bytes(),
    &i16::MAX.to_be_bytes(),
    &i64::MAX.to_be_bytes(),
    &[0xff, 0xff, 0xff, 0xff, 0x0f],
    &[0xff, 0x7f],
    &[0, 0, 0xff, 0xff],
];

/// Returns a strategy that generates any mutation.
pub fn change() -> impl Strategy<Value = Change> {
    let place = any::<Index>;
    prop_oneof![
        4 => (place(), 1u8..).prop_map(|(at, mask)| Change::Flip(at, mask)),
        4 => (place(), prop::sample::select(&LIES[..])).prop_map(|(at, lie)| Change::Lie(at, lie)),
        1 => place().prop_map(Change::Cut),
        1 => (place(), place()).prop_map(|(from, to)| Change::Double(from, to)),
        1 => (place(), place()).prop_map(|(from, to)| Change::Zero(from, to)),
    ]
}

/// Returns the bytes with all `changes` applied.
pub fn changed(bytes: &[u8], changes: &[Change]) -> BytesMut {
    let mut bytes = BytesMut::from(bytes);
    changes.iter().for_each(|change| change.apply(&mut bytes));
    bytes
}

impl Change {
    fn apply(&self, bytes: &mut BytesMut) {
        if bytes.is_empty() {
            return;
        }
        let range = |one: &Index, other: &Index| {
            let (one, other) = (one.index(bytes.len()), other.index(bytes.len()));
            one.min(other)..one.max(other) + 1
        };
        match self {
            Change::Flip(at, mask) => {
                let at = at.index(bytes.len());
                bytes[at] ^= mask;
            }
            Change::Lie(at, lie) => {
                let at = at.index(bytes.len());
                let rest = bytes.split_off(at);
                bytes.put_slice(lie);
                bytes.put_slice(&rest[lie.len().min(rest.len())..]);
            }
            Change::Cut(at) => bytes.truncate(at.index(bytes.len())),
            Change::Double(one, other) => {
                let range = range(one, other);
                let rest = bytes.split_off(range.end);
                let piece = bytes[range].to_vec();
                bytes.put_slice(&piece);
                bytes.put_slice(&rest);
            }
            Change::Zero(one, other) => {
                let range = range(one, other);
                bytes[range].fill(0);
            }
        }
    }
}
