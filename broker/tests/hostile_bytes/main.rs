//! Bytes from outside never hurt. Whatever is in a frame, in a record batch or in the files of a log, the answer is a value
//! or an error: no panic, and no memory out of proportion to the bytes.
//!
//! | file | what |
//! |---|---|
//! | `changes.rs` | what becomes of good bytes |
//! | `frames.rs` | good frames of every API in every version |
//! | `decoding.rs` | frames, and the messages of group members to each other |
//! | `records.rs` | record batches |
//! | `compressed.rs` | what compressed ones become |
//! | `recovery.rs` | logs whose files were damaged |
//!
//! What a whole node does with such frames is in `suite/conformance/hostile.rs`.
//!
//! *Invariant:* the allocator of this test counts what is allocated; nothing is estimated.

mod changes;
mod compressed;
mod decoding;
mod frames;
mod records;
mod recovery;

use bytes::Bytes;
use proptest::prelude::ProptestConfig;
use proptest::test_runner::RngSeed;

/// Memory that bytes may cost whatever they are: 16,384 elements are believed in, see `wire/bounded.rs`.
const FREE_BYTES: u64 = 8 << 20;
/// What one byte may cost: the smallest parts of a message take a few bytes in a frame, and up to 300 in memory.
const BYTES_PER_BYTE: u64 = 100;

/// The same commit gives the same verdict. `PROPTEST_CASES` asks for more cases, as `.ci/nightly` does.
fn cases(fewest: u32) -> ProptestConfig {
    let asked = ProptestConfig::default();
    ProptestConfig {
        cases: asked.cases.max(fewest),
        rng_seed: RngSeed::Fixed(5),
        failure_persistence: None,
        ..asked
    }
}

/// Runs `read` and checks what it allocated.
fn frugal(bytes: &Bytes, read: impl FnOnce(Bytes)) {
    let input = bytes.clone();
    let most = allocation_counter::measure(|| read(input)).bytes_max;
    let allowed = FREE_BYTES + BYTES_PER_BYTE * bytes.len() as u64;
    assert!(most <= allowed, "{} bytes cost {most}, allowed are {allowed}", bytes.len());
}
