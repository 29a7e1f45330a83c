//! Mutations that corrupt valid bytes at arbitrary positions.

use bytes::{BufMut, BytesMut};
use proptest::prelude::*;
use proptest::sample::Index;

/// One mutation of a byte string.
#[derive(Debug, Clone)]
pub enum Mutation {
    /// Flips bits in one byte.
    Flip(Index, u8),
    /// Writes a number that is invalid as a length or count.
    BadLength(Index, &'static [u8]),
    /// Truncates the bytes.
    Truncate(Index),
    /// Duplicates a range.
    Duplicate(Index, Index),
    /// Zeroes a range.
    Zero(Index, Index),
}

/// Boundary values that break lengths and sums, in the encodings of Kafka's messages.
const BAD_LENGTHS: [&[u8]; 7] = [
    &i32::MAX.to_be_bytes(),
    &i32::MIN.to_be_bytes(),
    &i16::MAX.to_be_bytes(),
    &i64::MAX.to_be_bytes(),
    &[0xff, 0xff, 0xff, 0xff, 0x0f],
    &[0xff, 0x7f],
    &[0, 0, 0xff, 0xff],
];

/// Returns a strategy that generates any mutation.
pub fn mutation() -> impl Strategy<Value = Mutation> {
    let place = any::<Index>;
    prop_oneof![
        4 => (place(), 1u8..).prop_map(|(at, mask)| Mutation::Flip(at, mask)),
        4 => (place(), prop::sample::select(&BAD_LENGTHS[..])).prop_map(|(at, lie)| Mutation::BadLength(at, lie)),
        1 => place().prop_map(Mutation::Truncate),
        1 => (place(), place()).prop_map(|(from, to)| Mutation::Duplicate(from, to)),
        1 => (place(), place()).prop_map(|(from, to)| Mutation::Zero(from, to)),
    ]
}

/// Returns the bytes with all `mutations` applied.
pub fn mutated(bytes: &[u8], mutations: &[Mutation]) -> BytesMut {
    let mut bytes = BytesMut::from(bytes);
    for mutation in mutations {
        mutation.apply(&mut bytes);
    }
    bytes
}

impl Mutation {
    fn apply(&self, bytes: &mut BytesMut) {
        if bytes.is_empty() {
            return;
        }
        let range = |first: &Index, second: &Index| {
            let first = first.index(bytes.len());
            let second = second.index(bytes.len());
            first.min(second)..first.max(second) + 1
        };
        match self {
            Mutation::Flip(at, mask) => {
                let at = at.index(bytes.len());
                bytes[at] ^= mask;
            }
            Mutation::BadLength(at, lie) => {
                let at = at.index(bytes.len());
                let rest = bytes.split_off(at);
                bytes.put_slice(lie);
                bytes.put_slice(&rest[lie.len().min(rest.len())..]);
            }
            Mutation::Truncate(at) => bytes.truncate(at.index(bytes.len())),
            Mutation::Duplicate(first, second) => {
                let range = range(first, second);
                let rest = bytes.split_off(range.end);
                let chunk = bytes[range].to_vec();
                bytes.put_slice(&chunk);
                bytes.put_slice(&rest);
            }
            Mutation::Zero(first, second) => {
                let range = range(first, second);
                bytes[range].fill(0);
            }
        }
    }
}
