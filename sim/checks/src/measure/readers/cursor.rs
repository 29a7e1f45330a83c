//! An offset that should advance while records are waiting.

use broker::ids::Offset;
use broker::time::Instant;
use state::LogModel;

/// A period in which records wait and a cursor does not advance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wait {
    /// The start of the period.
    pub since: Instant,
    /// The first offset that waits.
    pub offset: Offset,
}

/// The offset below which a reader has processed, or committed, a partition.
#[derive(Debug, Clone, Copy, Default)]
pub struct Cursor {
    /// The first offset that the reader has not finished.
    pub next: Offset,
    /// The current wait, if records are waiting.
    pub wait: Option<Wait>,
}

impl Cursor {
    /// Starts a wait if there is none and the log has records between the cursor and `end`.
    pub fn expect(&mut self, log: &LogModel, end: Offset, now: Instant) {
        let from = self.next.max(log.start);
        if self.wait.is_none() && from < end {
            let first = log.committed.first_data_offset(from, end);
            self.wait = first.map(|offset| Wait { since: now, offset });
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
