//! Selects the stalls that a report shows.

use broker::collections::{VecMap, VecSet};
use broker::time::Instant;
use checks::measure::micros;
use checks::measure::readers::GRACE;
use reports::model::{Stall, StallKind, WaitReason};

use super::reader::Wait;

/// The kind of a stall, whether it was resolved, and whether it was a wait for a rebalance.
type Class = (StallKind, bool, bool);

/// A wait for processing in one log.
#[derive(Debug, Clone)]
struct Period {
    log: usize,
    from: Instant,
    to: Instant,
    reason: Option<WaitReason>,
}

impl Period {
    fn of(log: usize, wait: &Wait, to: Instant) -> Period {
        Period { log, from: wait.since, to, reason: wait.kind() }
    }

    /// Returns whether another log waited for the same reason during at least half of this period.
    fn is_shared_by(&self, other: &Period) -> bool {
        let overlap = self.to.min(other.to).saturating_since(self.from.max(other.from));
        other.log != self.log && other.reason == self.reason && overlap * 2 >= self.to - self.from
    }
}

/// The stalls of one reader.
#[derive(Debug, Clone, Default)]
pub(super) struct Stalls {
    /// The longest stall of each class.
    longest: VecMap<Class, (Stall, Period)>,
    /// Every wait for processing that lasted [`GRACE`].
    long_waits: Vec<Period>,
}

fn class(kind: StallKind, is_resolved: bool, wait: &Wait) -> Class {
    (kind, is_resolved, kind == StallKind::Processing && wait.kind() == Some(WaitReason::Unassigned))
}

impl Stalls {
    /// Notes a wait that ends at `to`, and returns whether it is the longest of its class.
    pub fn note(&mut self, kind: StallKind, is_resolved: bool, log: usize, wait: &Wait, to: Instant) -> bool {
        if kind == StallKind::Processing && to - wait.since >= GRACE {
            self.long_waits.push(Period::of(log, wait, to));
        }
        self.longest
            .get(&class(kind, is_resolved, wait))
            .is_none_or(|(longest, _)| longest.duration_us() < micros(to - wait.since))
    }

    /// Keeps a stall as the longest of its class.
    pub fn keep(&mut self, stall: Stall, log: usize, wait: &Wait) {
        let period = Period::of(log, wait, Instant(stall.to_us));
        let class = class(stall.kind, stall.is_resolved, wait);
        self.longest.insert(class, (stall, period));
    }

    /// Returns the number of other times at which a log waited at least half as long for the same reason.
    fn recurrences(&self, period: &Period) -> u32 {
        let is_similar = |wait: &&Period| {
            wait.reason == period.reason
                && (wait.to - wait.from) * 2 >= period.to - period.from
                && (wait.to <= period.from || wait.from >= period.to)
        };
        // The waits are in the order of their ends.
        let mut count = 0;
        let mut end = Instant::ZERO;
        for wait in self.long_waits.iter().filter(is_similar) {
            if wait.from >= end {
                count += 1;
                end = wait.to;
            }
        }
        count
    }

    /// Returns the longest stall of each class. Of two that differ only in their reason, the shorter one must be long.
    pub fn finish(&self) -> Vec<Stall> {
        let shown = self.longest.iter().filter(|((kind, is_resolved, is_rebalance), (stall, _))| {
            let other = self.longest.get(&(*kind, *is_resolved, !is_rebalance));
            stall.duration_us() >= micros(GRACE * 3 / 2)
                || other.is_none_or(|(other, _)| {
                    (other.duration_us(), *is_rebalance) < (stall.duration_us(), true)
                })
        });
        let with_others = |(stall, period): &(Stall, Period)| {
            if stall.kind != StallKind::Processing {
                return Stall { other_partitions: 0, recurrences: 0, ..stall.clone() };
            }
            let logs: VecSet<usize> = self
                .long_waits
                .iter()
                .filter(|wait| period.is_shared_by(wait))
                .map(|wait| wait.log)
                .collect();
            let recurrences = self.recurrences(period);
            Stall { other_partitions: logs.len() as u32, recurrences, ..stall.clone() }
        };
        shown.map(|(_, kept)| with_others(kept)).collect()
    }
}
