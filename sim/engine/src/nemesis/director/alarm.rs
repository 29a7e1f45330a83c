//! When the director must take its next step.

use broker::time::Instant;

use crate::nemesis::StateChanges;

/// The times, events and changes that wake the director.
pub(super) struct Alarm {
    /// Whether a node event that a fault trigger or a condition waits for has occurred since the last step.
    pub(super) is_hit: bool,
    /// The changes of the cluster state that need a step.
    pub(super) interest: StateChanges,
    /// The time of the next step; `None` if it must be computed again.
    pub(super) wake: Option<Instant>,
    /// An additional wake-up time requested by the caller.
    pub(super) extra_wake: Option<Instant>,
}

impl Alarm {
    /// Creates an alarm that is due at once.
    pub(super) fn new() -> Alarm {
        Alarm { is_hit: false, interest: StateChanges::ALL, wake: None, extra_wake: None }
    }

    /// Returns whether a step is due at this time or after this change, and clears `is_hit`.
    pub(super) fn take_due(&mut self, now: Instant, change: StateChanges) -> bool {
        let is_time = self.wake.is_none_or(|wake| now >= wake);
        let is_hit = std::mem::take(&mut self.is_hit);
        is_time || is_hit || change.intersects(self.interest)
    }

    /// Replaces the caller's wake-up time.
    pub(super) fn set_extra_wake(&mut self, at: Option<Instant>) {
        if self.extra_wake != at {
            self.extra_wake = at;
            self.wake = None;
        }
    }
}
