//! Categories of state change.

/// A bit set of the kinds of state that changed, so that a condition is evaluated only when its inputs may
/// have changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StateChanges(u8);

impl StateChanges {
    /// No change.
    pub const NONE: StateChanges = StateChanges(0);
    /// A leader, an ISR, a broker's fencing or the active controller changed.
    pub const METADATA: StateChanges = StateChanges(1);
    /// A log end offset or high watermark changed.
    pub const OFFSETS: StateChanges = StateChanges(2);
    /// A client's acknowledged records or pending operations changed.
    pub const CLIENTS: StateChanges = StateChanges(4);
    /// A host started, stopped or paused, or a fault was injected or healed.
    pub const HOSTS: StateChanges = StateChanges(8);
    /// Simulated time reached a scheduled instant.
    pub const TIME: StateChanges = StateChanges(16);
    /// All kinds of change.
    pub const ALL: StateChanges = StateChanges(31);

    /// Returns the union of two sets.
    pub const fn union(self, other: StateChanges) -> StateChanges {
        StateChanges(self.0 | other.0)
    }

    /// Returns whether two sets intersect.
    pub fn intersects(self, other: StateChanges) -> bool {
        self.0 & other.0 != 0
    }
}
