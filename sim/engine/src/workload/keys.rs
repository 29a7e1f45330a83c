//! Record keys: none, uniform or skewed.

use bytes::Bytes;
use plan::history::{DEFAULT_KEY_FORMAT, key_text};
use plan::seed::ChaCha8Rng;
use rand::Rng;

/// The distribution of record keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Keys {
    /// Records have no key: the sticky partitioner spreads them.
    None,
    /// `n` equally likely keys.
    Uniform { n: u32 },
    /// `n` keys, the k-th with a weight of 1/k^s.
    Zipf { n: u32, s: u32 },
}

/// Samples keys for one workload. Weights are integers, so that results are the same on every machine.
#[derive(Debug)]
pub(super) struct KeySampler {
    n: u32,
    /// Running sums of the weights; empty unless skewed.
    sums: Vec<u64>,
    format: Option<String>,
}

const MAX_WEIGHT: u64 = 1_000_000_000;

impl KeySampler {
    pub(super) fn new(keys: &Keys) -> Self {
        match keys {
            Keys::None => KeySampler { n: 0, sums: Vec::new(), format: None },
            Keys::Uniform { n } => KeySampler { n: (*n).max(1), sums: Vec::new(), format: None },
            Keys::Zipf { n, s } => {
                let n = (*n).max(1);
                let weight = |k: u32| (MAX_WEIGHT / u64::from(k).saturating_pow(*s)).max(1);
                let sums = (1..=n).scan(0, |sum, k| {
                    *sum += weight(k);
                    Some(*sum)
                });
                KeySampler { n, sums: sums.collect(), format: None }
            }
        }
    }

    /// Sets the text of keys, in which `{n}` is the number of the key. `None` is `k{n}`.
    pub(super) fn with_format(self, format: Option<String>) -> Self {
        KeySampler { format, ..self }
    }

    /// Samples the next key; `None` if records have no keys.
    pub(super) fn next(&self, rng: &mut ChaCha8Rng) -> Option<Bytes> {
        if self.n == 0 {
            return None;
        }
        let number = match self.sums.last() {
            None => rng.gen_range(0..self.n) as usize,
            Some(total) => {
                let at = rng.gen_range(0..*total);
                self.sums.partition_point(|sum| *sum <= at)
            }
        };
        Some(key_text(self.format.as_deref().unwrap_or(DEFAULT_KEY_FORMAT), number as u32).into())
    }
}

#[cfg(test)]
mod tests {
    use broker::collections::VecMap;
    use plan::history::key_number;
    use plan::seed::Seed;

    use super::*;

    fn samples(keys: &Keys, times: usize) -> VecMap<Bytes, usize> {
        let draw = KeySampler::new(keys);
        let mut rng = Seed(5).stream("test");
        let mut counts = VecMap::new();
        for _ in 0..times {
            let key = draw.next(&mut rng).unwrap();
            assert!(key_number(DEFAULT_KEY_FORMAT, &key).is_some_and(|number| number < draw.n), "{key:?}");
            *counts.entry(key).or_default() += 1;
        }
        counts
    }

    #[test]
    fn the_number_of_a_key_is_found_in_any_format() {
        for format in ["k{n}", "{n}", "account-{n}7", "{n}/{n}"] {
            assert_eq!(key_number(format, key_text(format, 120).as_bytes()), Some(120), "{format}");
        }
        assert_eq!(key_number("all", b"all"), Some(0));
        assert_eq!(key_number("account-{n}", b"k1"), None);
    }

    #[test]
    fn even_keys_are_even_and_skewed_keys_are_not() {
        let even = samples(&Keys::Uniform { n: 10 }, 10_000);
        assert_eq!(even.len(), 10);
        assert!(even.values().all(|count| (800..1_200).contains(count)), "{even:?}");
        let skewed = samples(&Keys::Zipf { n: 10, s: 1 }, 10_000);
        // 1/1 against the tenth harmonic number, 2.93.
        assert!((3_200..3_650).contains(&skewed[&Bytes::from("k0")]), "{skewed:?}");
        assert!(skewed[&Bytes::from("k0")] > 5 * skewed[&Bytes::from("k9")]);
    }

    #[test]
    fn keyless_records_get_no_key() {
        assert_eq!(KeySampler::new(&Keys::None).next(&mut Seed(1).stream("test")), None);
    }
}
