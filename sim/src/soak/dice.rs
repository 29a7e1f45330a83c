//! Choices for a generator.

use crate::plan::below;
use crate::seed::{ChaCha8Rng, Seed};

/// One random stream.
pub struct Dice(ChaCha8Rng);

impl Dice {
    /// The stream of this seed with this name.
    pub fn new(seed: Seed, name: &str) -> Dice {
        Dice(seed.stream(name))
    }

    /// Other dice, whose throws change none of these.
    pub fn aside(&self) -> Dice {
        let mut other = self.0.clone();
        other.set_stream(!self.0.get_stream());
        Dice(other)
    }

    /// A number from `low` to `high`, each equally likely.
    pub fn between(&mut self, low: u32, high: u32) -> u32 {
        low + below(u64::from(high - low) + 1, &mut self.0) as u32
    }

    /// True once in `n` times.
    pub fn one_in(&mut self, n: u32) -> bool {
        self.between(1, n) == 1
    }

    /// One of them, each equally likely. There must be one.
    pub fn pick<'a, T: ?Sized>(&mut self, items: &[&'a T]) -> &'a T {
        items[self.place(items.len())]
    }

    /// One of these numbers.
    pub fn number(&mut self, numbers: &[u32]) -> u32 {
        numbers[self.place(numbers.len())]
    }

    /// The place of one of so many things. There must be one.
    pub fn place(&mut self, count: usize) -> usize {
        below(count as u64, &mut self.0) as usize
    }

    /// So many different numbers below `end`, in random order; all of them if there are fewer.
    pub fn distinct(&mut self, count: u32, end: u32) -> Vec<u32> {
        let mut left: Vec<u32> = (0..end).collect();
        (0..count.min(end)).map(|_| left.remove(self.place(left.len()))).collect()
    }
}
