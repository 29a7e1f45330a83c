//! Random sampling helpers for the plan generators.

use plan::below;
use plan::seed::{ChaCha8Rng, Seed};

/// A named, seeded random number generator.
pub struct SimRng(ChaCha8Rng);

impl SimRng {
    /// Creates the generator for the stream of this seed with this name.
    pub fn new(seed: Seed, name: &str) -> SimRng {
        SimRng(seed.stream(name))
    }

    /// Samples a number uniformly from `low` to `high`, inclusive.
    pub fn between(&mut self, low: u32, high: u32) -> u32 {
        low + below(u64::from(high - low) + 1, &mut self.0) as u32
    }

    /// Returns true with probability 1/`n`.
    pub fn one_in(&mut self, n: u32) -> bool {
        self.between(1, n) == 1
    }

    /// Samples one item uniformly. `items` must not be empty.
    pub fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.index(items.len())].clone()
    }

    /// Replaces each `<a|b|c>` in a template by one of its alternatives, which may be empty.
    pub fn expand(&mut self, mut template: &str) -> String {
        let mut text = String::new();
        while let Some((before, rest)) = template.split_once('<')
            && let Some((alternatives, after)) = rest.split_once('>')
        {
            text += before;
            text += self.pick(&alternatives.split('|').collect::<Vec<_>>());
            template = after;
        }
        text + template
    }

    /// Samples an index below `count` uniformly. `count` must not be zero.
    pub fn index(&mut self, count: usize) -> usize {
        below(count as u64, &mut self.0) as usize
    }

    /// Samples `count` distinct numbers below `end`, in random order; all of them if there are fewer.
    pub fn distinct(&mut self, count: u32, end: u32) -> Vec<u32> {
        let mut left: Vec<u32> = (0..end).collect();
        (0..count.min(end)).map(|_| left.remove(self.index(left.len()))).collect()
    }
}
