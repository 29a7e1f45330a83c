//! Categories of state change.

/// A bit set of the kinds of state that changed, so that a condition is evaluated only when its inputs may
/// have changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Change(u8);

impl Change {
    /// No change.
    pub const NONE: Change = Change(0);
    /// A leader, an ISR, a broker's fencing or the active controller changed.
    pub const METADATA: Change = Change(1);
    /// A log end offset or high watermark changed.
    pub const OFFSETS: Change = Change(2);
    /// A client's acknowledged records or pending operations changed.
    pub const CLIENTS: Change = Change(4);
    /// A host started, stopped or paused, or a fault was injected or healed.
    pub const HOSTS: Change = Change(8);
    /// Simulated time reached a scheduled instant.
    pub const TIME: Change = Change(16);
    /// All kinds of change.
    pub const ALL: Change = Change(31);

    /// Returns the union of two sets.
    pub const fn union(self, other: Change) -> Change {
        Change(self.0 | other.0)
    }

    /// Returns whether two sets intersect.
    pub fn intersects(self, other: Change) -> bool {
        self.0 & other.0 != 0
    }
}
