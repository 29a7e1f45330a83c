//! The values of librdkafka's `partitioner`.

/// A hash function that maps keys to partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyHash {
    /// The hash of the Java client.
    Murmur2,
    /// The default of librdkafka.
    Crc32,
    /// 32-bit FNV-1a.
    Fnv1a,
}

impl KeyHash {
    /// Returns the usual name of the function.
    pub fn name(self) -> &'static str {
        match self {
            KeyHash::Murmur2 => "murmur2",
            KeyHash::Crc32 => "CRC32",
            KeyHash::Fnv1a => "FNV-1a",
        }
    }
}

/// One of librdkafka's partitioners.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Partitioning {
    /// The hash of keys; `None` if keys are ignored.
    pub hash: Option<KeyHash>,
    /// Whether records without a key go to random partitions, and not to that of the empty key.
    pub spreads_keyless: bool,
}

impl Partitioning {
    /// The name of every partitioner.
    pub const NAMES: &[&str] =
        &["random", "consistent", "consistent_random", "murmur2", "murmur2_random", "fnv1a", "fnv1a_random"];

    /// Returns the partitioner with this name.
    pub fn find(name: &str) -> Option<Partitioning> {
        let hash = match name {
            "random" => None,
            "consistent" | "consistent_random" => Some(KeyHash::Crc32),
            "murmur2" | "murmur2_random" => Some(KeyHash::Murmur2),
            "fnv1a" | "fnv1a_random" => Some(KeyHash::Fnv1a),
            _ => return None,
        };
        Some(Partitioning { hash, spreads_keyless: name.ends_with("random") })
    }
}
