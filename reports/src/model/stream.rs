//! What stream applications went through.

use serde::{Deserialize, Serialize};

/// One application.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Stream {
    /// Every time that a task ran again, in order.
    pub takeovers: Vec<Takeover>,
    /// To its pull queries, when the run is over.
    pub answers: Vec<Answer>,
}

/// A task runs again, after it was lost or handed over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Takeover {
    /// Sub-topology and partition: `1_0`.
    pub task: String,
    /// The instance that ran it before.
    pub from: String,
    /// The one that runs it now.
    pub to: String,
    /// When it began to.
    pub t_us: u64,
    /// Since the instance before gave it up, died or fell asleep.
    pub stood_still_us: u64,
    /// The part of that since it was assigned.
    pub restore_us: u64,
    /// Read from its changelogs meanwhile.
    pub restored_records: u64,
}

/// What a table says to a `SELECT`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Answer {
    /// As it was written.
    pub query: String,
    /// Their names.
    pub columns: Vec<String>,
    /// Each with a text for each column.
    pub rows: Vec<Vec<String>>,
}
