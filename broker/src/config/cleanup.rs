//! `cleanup.policy`: what becomes of old records.

use super::{ConfigError, fail};

/// What may happen to old records; if nothing may, all of them stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// They go by age, by size, and when a client asks for it.
    pub deletes: bool,
    /// Those with a newer one of the same key go. So each needs a key.
    pub compacts: bool,
}

impl Default for CleanupPolicy {
    fn default() -> Self {
        CleanupPolicy { deletes: true, compacts: false }
    }
}

/// Any of Kafka's two words.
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

/// Ratios are whole millionths.
pub const MILLION: u64 = 1_000_000;

/// A decimal number times ten to the `shift`, rounded; the largest one where it is larger.
fn scaled(value: &str, shift: i32) -> Option<u64> {
    let (digits, exponent) = value.trim().split_once(['e', 'E']).unwrap_or((value.trim(), "0"));
    let number: f64 =
        format!("{digits}e{}", exponent.parse::<i32>().ok()?.checked_add(shift)?).parse().ok()?;
    (number >= 0.0).then_some(number.round() as u64)
}

/// A share, in millionths.
pub(super) fn ratio(name: &str, value: &str) -> Result<u64, ConfigError> {
    scaled(value, 6)
        .filter(|ppm| *ppm <= MILLION)
        .map_or_else(|| fail(name, value, "a number from 0 to 1"), Ok)
}

/// Bytes in a second.
pub(super) fn byte_rate(name: &str, value: &str) -> Result<u64, ConfigError> {
    scaled(value, 0).filter(|rate| *rate > 0).map_or_else(|| fail(name, value, "a number from 1 up"), Ok)
}
