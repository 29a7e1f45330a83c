//! Fuzz tests for untrusted bytes. Any frame, record batch or log file must yield a value or an error, with
//! no panic and no allocation out of proportion to its size.
//!
//! | file | content |
//! |---|---|
//! | `mutations.rs` | mutations of valid bytes |
//! | `frames.rs` | valid frames of every API in every version |
//! | `decoding.rs` | frames, and the consumer protocol messages between group members |
//! | `records.rs` | record batches |
//! | `compressed.rs` | compressed batches |
//! | `recovery.rs` | logs with corrupt files |
//!
//! How a whole node handles such frames is tested in `suite/conformance/hostile.rs`.
//!
//! *Invariant:* memory is measured by this test's counting allocator, not estimated.

mod compressed;
mod decoding;
mod frames;
pub mod mutations;
mod records;
mod recovery;

use bytes::Bytes;
use proptest::prelude::ProptestConfig;
use proptest::test_runner::RngSeed;

/// The memory that any input may use, regardless of size. Array lengths up to 16,384 are trusted: see
/// `wire/bounded.rs`.
const FREE_BYTES: u64 = 8 << 20;
/// The memory allowed per input byte. The smallest message parts take a few bytes in a frame and up to 300 in
/// memory.
const BYTES_PER_BYTE: u64 = 100;

/// Returns a deterministic proptest config. `PROPTEST_CASES` raises the number of cases and
/// `PROPTEST_RNG_SEED` selects others, as in `.ci/nightly`.
fn cases(fewest: u32) -> ProptestConfig {
    let requested = ProptestConfig::default();
    ProptestConfig {
        cases: requested.cases.max(fewest),
        rng_seed: if requested.rng_seed == RngSeed::Random { RngSeed::Fixed(5) } else { requested.rng_seed },
        failure_persistence: None,
        ..requested
    }
}

/// Runs `read` and asserts that its allocations stay within the limit.
fn assert_bounded_memory(bytes: &Bytes, read: impl FnOnce(Bytes)) {
    let input = bytes.clone();
    let most = allocation_counter::measure(|| read(input)).bytes_max;
    let allowed = FREE_BYTES + BYTES_PER_BYTE * bytes.len() as u64;
    assert!(most <= allowed, "{} bytes of input allocated {most} bytes, the limit is {allowed}", bytes.len());
}
