//! Named random streams derived from one seed.
//!
//! Every user of randomness has its own ChaCha8 stream derived from (seed, stable name): `net/link/1-2`,
//! `disk/3`, `fault/chase-leader`, `client/p-0`, `node/2`. Sampling one more value from a stream does not
//! affect any other stream. Source: ours.

use rand::{RngCore, SeedableRng};
pub use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// The seed of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Seed(pub u64);

impl Seed {
    /// Returns the random stream with this name. Every call returns the same stream from its start.
    pub fn stream(self, name: &str) -> ChaCha8Rng {
        let mut hasher = blake3::Hasher::new_derive_key("kafkasim named random stream v1");
        hasher.update(&self.0.to_le_bytes());
        hasher.update(name.as_bytes());
        ChaCha8Rng::from_seed(*hasher.finalize().as_bytes())
    }

    /// Derives a seed for a component that owns its random stream, such as a node.
    pub fn derive(self, name: &str) -> u64 {
        self.stream(name).next_u64()
    }
}

impl std::fmt::Display for Seed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_depend_on_seed_and_name_only() {
        let draw = |seed, name: &str| Seed(seed).stream(name).next_u64();
        assert_eq!(draw(1, "a"), draw(1, "a"));
        assert_ne!(draw(1, "a"), draw(1, "b"));
        assert_ne!(draw(1, "a"), draw(2, "a"));
    }
}
