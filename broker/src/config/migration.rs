//! The `group.consumer.migration.policy` config: whether non-empty groups may change their protocol
//! (KIP-848).

use super::{ConfigError, fail};

/// A parsed `group.consumer.migration.policy`: the directions in which a non-empty group may migrate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MigrationPolicy {
    /// Whether a classic group may be upgraded to the consumer protocol.
    pub upgrades: bool,
    /// Whether a consumer group may be downgraded to the classic protocol.
    pub downgrades: bool,
}

/// Parses `disabled`, `upgrade`, `downgrade` or `bidirectional`, ignoring case.
pub(super) fn migration_policy(name: &str, value: &str) -> Result<MigrationPolicy, ConfigError> {
    let (upgrades, downgrades) = match value.trim().to_ascii_lowercase().as_str() {
        "disabled" => (false, false),
        "upgrade" => (true, false),
        "downgrade" => (false, true),
        "bidirectional" => (true, true),
        _ => return fail(name, value, "disabled, upgrade, downgrade or bidirectional"),
    };
    Ok(MigrationPolicy { upgrades, downgrades })
}
