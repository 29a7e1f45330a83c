//! What a client does when none of the brokers that it knows is available (`metadata.recovery.strategy`).

use broker::time::Duration;

/// The default of `metadata.recovery.rebootstrap.trigger.ms`.
const DEFAULT_TRIGGER: Duration = Duration::from_secs(300);

/// When and how a client returns to `bootstrap.servers`. It does so when it needs metadata and all known brokers
/// are in reconnect backoff (KIP-899), or after `trigger` without a Metadata response (KIP-1102).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rebootstrap {
    /// `metadata.recovery.rebootstrap.trigger.ms`.
    pub trigger: Duration,
    /// Whether the client discards its topics along with its brokers. Java's producer does, and its `send` then
    /// blocks. Java's other clients do too, which their callers do not notice.
    pub discards_topics: bool,
}

impl Rebootstrap {
    /// The default of Java's admin client.
    pub const ADMIN: Rebootstrap = Rebootstrap { trigger: DEFAULT_TRIGGER, discards_topics: false };
}
