//! A task's timer for `task.timeout.ms` (KIP-572, `AbstractTask.maybeInitTaskTimeoutOrThrow`).

use broker::time::{Duration, Instant};
use plan::history::BlockingCall;

/// Starts at a task's first timeout, and is reset when the task makes progress. Only a later timeout ends the
/// thread, so a task that is idle, or blocked in a call without a timeout, never does.
#[derive(Debug, Default)]
pub(super) struct TaskTimer {
    /// The call that the task needs in order to start, and when its current attempt times out.
    pub awaited: Option<(BlockingCall, Instant)>,
    first_timeout: Option<Instant>,
}

impl TaskTimer {
    /// Sets the call that the task is waiting for, with its timeout. Returns the call if an attempt has timed
    /// out now. Any other call than before means that the previous one has succeeded.
    ///
    /// Differs from Kafka: the tasks of a thread wait for their blocking calls concurrently. In Kafka a thread
    /// makes some of these calls for one task at a time.
    pub fn wait_for(&mut self, call: Option<(BlockingCall, Duration)>, now: Instant) -> Option<BlockingCall> {
        let attempt = call.map(|(call, timeout)| (call, now + timeout));
        if self.awaited.map(|(call, _)| call) != call.map(|(call, _)| call) {
            *self = TaskTimer { awaited: attempt, first_timeout: None };
        }
        let (call, _) = self.awaited.filter(|(_, until)| *until <= now)?;
        self.awaited = attempt;
        Some(call)
    }

    /// Records a timeout, and returns whether the task has now been timing out for `limit`.
    pub fn expires(&mut self, limit: Duration, now: Instant) -> bool {
        let is_expired = self.first_timeout.is_some_and(|first| now - first >= limit);
        self.first_timeout.get_or_insert(now);
        is_expired
    }

    /// Records that the task has processed a record or committed.
    pub fn reset(&mut self) {
        self.first_timeout = None;
    }
}
