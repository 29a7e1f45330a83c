//! The `cleanup.policy` config, and parsers for the log cleaner's configs.

use super::{ConfigError, fail};

/// A parsed `cleanup.policy`. If neither flag is set, all records are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// Whether old records are deleted by age, by size and by DeleteRecords (`delete`).
    pub deletes: bool,
    /// Whether records are removed once a newer record has the same key (`compact`). Every record then needs
    /// a key.
    pub compacts: bool,
}

impl Default for CleanupPolicy {
    fn default() -> Self {
        CleanupPolicy { deletes: true, compacts: false }
    }
}

/// Parses a comma-separated list of `delete` and `compact`.
pub(super) fn cleanup_policy(name: &str, value: &str) -> Result<CleanupPolicy, ConfigError> {
    let mut policy = CleanupPolicy { deletes: false, compacts: false };
    for word in value.split(',').map(str::trim).filter(|word| !word.is_empty()) {
        match word {
            "delete" => policy.deletes = true,
            "compact" => policy.compacts = true,
            _ => return fail(name, value, "delete, compact, or both with a comma"),
        }
    }
    Ok(policy)
}

/// The denominator of ratios, which are stored as integer parts per million.
pub const MILLION: u64 = 1_000_000;

/// Parses a non-negative decimal number and returns it times ten to the power of `shift`, rounded and
/// saturating at `u64::MAX`.
fn scaled(value: &str, shift: i32) -> Option<u64> {
    let (digits, exponent) = value.trim().split_once(['e', 'E']).unwrap_or((value.trim(), "0"));
    let number: f64 =
        format!("{digits}e{}", exponent.parse::<i32>().ok()?.checked_add(shift)?).parse().ok()?;
    (number >= 0.0).then_some(number.round() as u64)
}

/// Parses a ratio from 0 to 1 into parts per million.
pub(super) fn ratio(name: &str, value: &str) -> Result<u64, ConfigError> {
    scaled(value, 6)
        .filter(|ppm| *ppm <= MILLION)
        .map_or_else(|| fail(name, value, "a number from 0 to 1"), Ok)
}

/// Parses a positive rate in bytes per second.
pub(super) fn byte_rate(name: &str, value: &str) -> Result<u64, ConfigError> {
    scaled(value, 0).filter(|rate| *rate > 0).map_or_else(|| fail(name, value, "a number from 1 up"), Ok)
}
