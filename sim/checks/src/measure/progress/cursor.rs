//! An offset that should advance while records are waiting.

use broker::ids::Offset;
use broker::time::{Duration, Instant};
use state::LogModel;

use super::reason::Reason;

/// A period in which records wait and a cursor does not advance.
#[derive(Debug, Clone)]
pub(super) struct Wait {
    pub since: Instant,
    /// The first offset that waits.
    pub offset: Offset,
    /// The last time at which a fault or a rebalance was seen to delay the records.
    pub blocked_at: Option<Instant>,
    /// How often the partition was assigned again after its owner had given it up.
    pub reassignments: u32,
    /// When a remote read last failed, and the `remote.fetch.max.wait.ms` that it exceeded, if it timed out.
    pub failed_remote_read: Option<(Instant, Option<Duration>)>,
    /// How long each condition has held, in the order of their first occurrence.
    reasons: Vec<(Option<Reason>, Duration)>,
}

impl Wait {
    /// Returns the condition that held longest.
    pub fn reason(&self) -> Option<&Reason> {
        self.reasons.iter().max_by_key(|(reason, time)| (*time, reason))?.0.as_ref()
    }

    /// Records that a condition has held for a further period.
    pub fn attribute(&mut self, reason: Option<Reason>, time: Duration) {
        match self.reasons.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, total)) => *total += time,
            None => self.reasons.push((reason, time)),
        }
    }

    /// Returns the known conditions that have held for at least `min`, each with its total time.
    pub fn reasons_lasting(&self, min: Duration) -> impl Iterator<Item = (&Reason, Duration)> {
        let long = self.reasons.iter().filter(move |(_, time)| *time >= min);
        long.filter_map(|(reason, time)| Some((reason.as_ref()?, *time)))
    }
}

/// The offset below which a reader has processed, or committed, a partition.
#[derive(Debug, Clone, Default)]
pub(super) struct Cursor {
    pub next: Offset,
    pub wait: Option<Wait>,
}

impl Cursor {
    /// Starts a wait if there is none and the log has records between the cursor and `end`.
    pub fn expect(&mut self, log: &LogModel, end: Offset, now: Instant) {
        let from = self.next.max(log.start);
        if self.wait.is_none() && from < end {
            let first = log.committed.first_data_offset(from, end);
            self.wait = first.map(|offset| Wait {
                since: now,
                offset,
                blocked_at: None,
                reassignments: 0,
                failed_remote_read: None,
                reasons: Vec::new(),
            });
        }
    }

    /// Moves the cursor to `to` if that is ahead, and returns the wait that this ends. Fetched records that were
    /// deleted since, below `log_start`, are progress too.
    pub fn advance(&mut self, to: Offset, log_start: Offset) -> Option<Wait> {
        let is_behind_start = self.next < to && to <= log_start;
        self.next = self.next.max(to);
        self.wait.take_if(|wait| wait.offset < to || is_behind_start)
    }

    /// Moves the cursor back to the offset from which the log has lost its records.
    pub fn rewind(&mut self, to: Offset) {
        self.next = self.next.min(to);
        self.wait.take_if(|wait| wait.offset >= to);
    }
}
