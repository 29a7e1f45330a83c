//! A config that keeps a client or the quorum from making progress, and its remedy.

/// A config that prevents progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Misconfiguration {
    /// The config with its value, and why it prevents progress.
    pub reason: String,
    /// The change that should allow progress.
    pub suggestion: Suggestion,
}

/// A change that should correct a [`Misconfiguration`], and that was not run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Suggestion {
    /// The name and the new value of a client config.
    Client(&'static str, String),
    /// The name and the new value of a broker config.
    Broker(&'static str, String),
    /// No config is known to be sufficient.
    Unknown,
}

impl Misconfiguration {
    /// Creates a misconfiguration that a new value of a client config fixes.
    pub fn of_client(reason: String, name: &'static str, value: impl ToString) -> Self {
        Misconfiguration { reason, suggestion: Suggestion::Client(name, value.to_string()) }
    }

    /// Creates the misconfiguration of a group that has `auto.offset.reset=none` and no committed offsets.
    pub fn no_reset_policy() -> Self {
        Self::of_client("auto.offset.reset=none".to_owned(), "auto.offset.reset", "earliest")
    }

    /// Creates a misconfiguration that no config is known to fix.
    pub fn without_fix(reason: impl Into<String>) -> Self {
        Misconfiguration { reason: reason.into(), suggestion: Suggestion::Unknown }
    }
}
