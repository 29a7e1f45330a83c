//! The rolling digest of a run, computed over every delivered input and every event, in order.

use std::hash::{Hash, Hasher};

use broker::time::Instant;
use serde::{Deserialize, Serialize};

/// The digest after a number of events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The number of events hashed so far.
    pub event: u64,
    /// The simulated time of the last hashed event.
    pub at: Instant,
    /// `b3:` and 64 hexadecimal digits.
    pub hash: String,
}

/// A rolling digest with a checkpoint every [`Fingerprint::INTERVAL`] events. Source: ours.
#[derive(Debug, Clone)]
pub struct Fingerprint {
    /// The hash state; `None` if events are only counted.
    sink: Option<Sink>,
    events: u64,
    last_at: Instant,
    checkpoints: Vec<Checkpoint>,
}

/// Buffers hashed bytes into blocks: a derived `Hash` writes a few bytes at a time, and BLAKE3 is several
/// times faster with whole blocks. The digest does not depend on how the bytes were split.
#[derive(Debug, Clone, Default)]
struct Sink {
    hasher: blake3::Hasher,
    /// The buffered bytes; always shorter than [`Sink::BLOCK`].
    buffer: Vec<u8>,
}

impl Sink {
    /// Sixteen BLAKE3 chunks, the most that it processes at once.
    const BLOCK: usize = 16 * blake3::CHUNK_LEN;

    fn write_blocks(&mut self, mut bytes: &[u8]) {
        while self.buffer.len() + bytes.len() >= Self::BLOCK {
            let (now, later) = bytes.split_at(Self::BLOCK - self.buffer.len());
            self.buffer.extend_from_slice(now);
            self.hasher.update(&self.buffer);
            self.buffer.clear();
            bytes = later;
        }
        self.buffer.extend_from_slice(bytes);
    }

    fn digest(&self) -> blake3::Hash {
        self.hasher.clone().update(&self.buffer).finalize()
    }
}

impl Hasher for Sink {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        if self.buffer.len() + bytes.len() < Self::BLOCK {
            self.buffer.extend_from_slice(bytes);
        } else {
            self.write_blocks(bytes);
        }
    }

    fn finish(&self) -> u64 {
        u64::from_le_bytes(self.digest().as_bytes()[..8].try_into().expect("a digest has 32 bytes"))
    }
}

impl Default for Fingerprint {
    fn default() -> Fingerprint {
        Fingerprint { sink: Some(Sink::default()), ..Fingerprint::counting() }
    }
}

impl Fingerprint {
    /// Events between two checkpoints.
    pub const INTERVAL: u64 = 65_536;

    /// Creates a fingerprint that only numbers events and has no digest, for a run that is not reproducible.
    pub fn counting() -> Fingerprint {
        Fingerprint { sink: None, events: 0, last_at: Instant::default(), checkpoints: Vec::new() }
    }

    /// Hashes one event and returns its number, counting from 1.
    pub(super) fn update(&mut self, at: Instant, what: &impl Hash) -> u64 {
        self.events += 1;
        self.last_at = at;
        let Some(sink) = &mut self.sink else { return self.events };
        at.0.hash(sink);
        what.hash(sink);
        if self.events.is_multiple_of(Self::INTERVAL) {
            let checkpoint = Checkpoint { event: self.events, at, hash: self.digest() };
            self.checkpoints.push(checkpoint);
        }
        self.events
    }

    /// Returns the number of events so far.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Returns the current digest; empty if events are only counted.
    pub fn digest(&self) -> String {
        self.sink.as_ref().map_or_else(String::new, |sink| format!("b3:{}", sink.digest().to_hex()))
    }

    /// Returns the checkpoints so far.
    pub fn checkpoints(&self) -> &[Checkpoint] {
        &self.checkpoints
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_does_not_depend_on_how_bytes_are_split() {
        let bytes: Vec<u8> = (0..3 * Sink::BLOCK + 5).map(|i| (i % 251) as u8).collect();
        for cut in [1, 8, 1_000, Sink::BLOCK - 1, Sink::BLOCK, Sink::BLOCK + 1, bytes.len()] {
            let mut sink = Sink::default();
            for (i, part) in bytes.chunks(cut).enumerate() {
                sink.write(part);
                let so_far = bytes.len().min((i + 1) * cut);
                if i % 999 == 0 {
                    assert_eq!(
                        sink.digest(),
                        blake3::hash(&bytes[..so_far]),
                        "after part {i} of {cut} bytes"
                    );
                }
            }
            assert_eq!(sink.digest(), blake3::hash(&bytes), "in parts of {cut} bytes");
        }
    }

    #[test]
    fn order_and_content_both_count() {
        let digest = |events: &[(u64, u32)]| {
            let mut fingerprint = Fingerprint::default();
            for (at, what) in events {
                fingerprint.update(Instant(*at), what);
            }
            fingerprint.digest()
        };
        assert_eq!(digest(&[(1, 7), (2, 8)]), digest(&[(1, 7), (2, 8)]));
        assert_ne!(digest(&[(1, 7), (2, 8)]), digest(&[(1, 8), (2, 7)]));
        assert_ne!(digest(&[(1, 7)]), digest(&[(2, 7)]));
    }
}
