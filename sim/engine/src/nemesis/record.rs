//! What the nemesis says afterwards.

use broker::time::Instant;
use scenarios::model::PhaseKind;

/// A phase that began.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PhaseRecord {
    /// Its name.
    pub name: String,
    /// Its place.
    pub kind: PhaseKind,
    /// When it began.
    pub start: Instant,
    /// When it ended; `None` if the run ended first.
    pub end: Option<Instant>,
    /// Whether what it waited for came in time.
    pub is_met: bool,
}
