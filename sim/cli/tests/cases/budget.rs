//! Limits on simulated events. Unlike time, they are the same on every machine; 70,000 take about a CPU-second.

use std::sync::atomic::{AtomicU64, Ordering};

/// The budget of the tests that run by default.
pub static DEFAULT: Budget = Budget { each: 250_000, total: 20_000_000, spent: AtomicU64::new(0) };

/// The budget of the tests that run with `--ignored`.
pub static IGNORED: Budget = Budget { each: 600_000, total: 24_000_000, spent: AtomicU64::new(0) };

/// The most events of each test of a group, and of all together.
pub struct Budget {
    each: u64,
    total: u64,
    spent: AtomicU64,
}

impl Budget {
    /// Counts the events of a test, and fails if they are too many.
    pub fn spend(&self, events: u64) -> Result<(), String> {
        self.spent.fetch_add(events, Ordering::Relaxed);
        if events > self.each {
            return Err(format!(
                "expected at most {} events, found {events}: shorten the scenario",
                self.each
            ));
        }
        Ok(())
    }

    /// Prints the events of the tests that ran, and returns whether they are within the budget.
    pub fn verify_total(&self) -> bool {
        let spent = self.spent.load(Ordering::Relaxed);
        let total = self.total;
        if spent > total {
            eprintln!(
                "error: expected at most {total} simulated events in all, found {spent}: see {}",
                file!()
            );
        } else if spent > 0 {
            eprintln!("{spent} simulated events, of a budget of {total}");
        }
        spent <= total
    }
}
