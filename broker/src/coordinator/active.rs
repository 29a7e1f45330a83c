//! The state of one internal topic partition that this broker coordinates.

use std::collections::VecDeque;

use super::entry::Entry;
use super::runtime::Shard;
use crate::ids::{LeaderEpoch, Offset};
use crate::time::Instant;

/// An operation that waits until all offsets below `required` are committed.
#[derive(Debug)]
struct Waiter<W> {
    required: Offset,
    deadline: Instant,
    operation: W,
}

/// A coordinator's state for one loaded partition of its internal topic, and the operations that wait for its
/// records to be committed.
#[derive(Debug)]
pub struct LoadedShard<S: Shard, W> {
    /// The coordinator epoch: the leader epoch in which this broker leads the partition.
    pub epoch: LeaderEpoch,
    /// The state with all written records, committed or not. Write operations are decided on it.
    pub written: S,
    /// The state with only committed records, which a later coordinator will also have. Read operations use
    /// it.
    pub committed: S,
    /// The entries that are written but not yet committed, each with its end offset.
    uncommitted: VecDeque<(Offset, Entry<S::Record>)>,
    end: Offset,
    high_watermark: Offset,
    /// The waiting operations, sorted by `required` since the end offset only grows.
    waiting: VecDeque<Waiter<W>>,
}

impl<S: Shard, W> LoadedShard<S, W> {
    pub(super) fn new(epoch: LeaderEpoch, empty: &S) -> Self {
        LoadedShard {
            epoch,
            written: empty.clone(),
            committed: empty.clone(),
            uncommitted: VecDeque::new(),
            end: 0,
            high_watermark: 0,
            waiting: VecDeque::new(),
        }
    }

    /// Returns the offset after the last written record.
    pub(super) fn end(&self) -> Offset {
        self.end
    }

    /// Returns the offset after the last committed record.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Applies to the written state a batch that is now in the log and ends at offset `end`.
    pub(super) fn apply_written(&mut self, end: Offset, entry: Entry<S::Record>) {
        entry.replay_into(&mut self.written);
        self.end = end;
        self.uncommitted.push_back((end, entry));
    }

    /// Discards all state, as if the log were empty. Used only by injected bug G02.
    pub(super) fn reset(&mut self, empty: &S) {
        self.written = empty.clone();
        self.committed = empty.clone();
        self.uncommitted.clear();
    }

    /// Registers an operation to complete once all records written so far are committed.
    pub(super) fn wait(&mut self, operation: W, deadline: Instant) {
        self.waiting.push_back(Waiter { required: self.end, deadline, operation });
    }

    /// Advances the committed state to `high_watermark` and returns the operations that this completes, in
    /// order.
    pub(super) fn commit(&mut self, high_watermark: Offset) -> Vec<W> {
        self.high_watermark = high_watermark;
        while let Some((end, _)) = self.uncommitted.front()
            && *end <= high_watermark
            && let Some((_, entry)) = self.uncommitted.pop_front()
        {
            entry.replay_into(&mut self.committed);
        }
        let count = self.waiting.iter().take_while(|waiting| waiting.required <= high_watermark).count();
        self.waiting.drain(..count).map(|waiting| waiting.operation).collect()
    }

    /// Removes and returns the operations whose records are already committed.
    pub(super) fn take_completed(&mut self) -> Vec<W> {
        self.commit(self.high_watermark)
    }

    /// Removes and returns the operations that have timed out. Their records may still be committed later.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<W> {
        let (expired, rest): (VecDeque<_>, VecDeque<_>) =
            std::mem::take(&mut self.waiting).into_iter().partition(|waiting| waiting.deadline <= now);
        self.waiting = rest;
        expired.into_iter().map(|waiting| waiting.operation).collect()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.waiting.iter().map(|waiting| waiting.deadline).filter(|at| *at < Instant::NEVER).min()
    }

    /// Returns all operations that are still waiting, for when leadership is lost.
    pub(super) fn into_waiting(self) -> Vec<W> {
        self.waiting.into_iter().map(|waiting| waiting.operation).collect()
    }
}
