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

/// Kafka's 32-bit murmur2 (`Utils.murmur2`), seed 0x9747b28c.
pub fn murmur2(data: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let mut h = 0x9747_b28c ^ data.len() as u32;
    let (chunks, tail) = data.as_chunks::<4>();
    for chunk in chunks {
        let mut k = u32::from_le_bytes(*chunk).wrapping_mul(M);
        k ^= k >> 24;
        h = h.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    if !tail.is_empty() {
        for (i, byte) in tail.iter().enumerate() {
            h ^= u32::from(*byte) << (8 * i);
        }
        h = h.wrapping_mul(M);
    }
    h ^= h >> 13;
    h = h.wrapping_mul(M);
    h ^ (h >> 15)
}

impl KeyHash {
    /// Returns the hash of a key, made non-negative as the clients do.
    pub fn of(self, key: &[u8]) -> u32 {
        match self {
            KeyHash::Murmur2 => murmur2(key) & 0x7fff_ffff,
            KeyHash::Crc32 => crc32fast::hash(key),
            KeyHash::Fnv1a => {
                let mix = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
                (key.iter().fold(0x811c_9dc5, mix) as i32).unsigned_abs()
            }
        }
    }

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
