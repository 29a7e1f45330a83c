//! The parsers of numbers, durations and flags in configs.

use super::{ConfigError, split_list};
use crate::time::Duration;

pub(super) fn fail<T>(name: &str, value: &str, expected: &'static str) -> Result<T, ConfigError> {
    Err(ConfigError { name: name.into(), value: value.into(), expected })
}

/// The longest duration of a config, 100 years. Longer ones, such as `Long.MAX_VALUE` ms, are reduced to it:
/// no run lasts that long, and sums and multiples of it do not overflow.
pub(super) const LONGEST: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Parses a duration in milliseconds. The result is at most 100 years.
///
/// # Errors
///
/// Fails unless the value is a non-negative integer.
pub fn ms(name: &str, value: &str) -> Result<Duration, ConfigError> {
    match value.trim().parse() {
        Ok(n) => Ok(Duration::from_millis(n).min(LONGEST)),
        _ => fail(name, value, "a whole number of milliseconds"),
    }
}

/// Parses a duration in seconds. The result is at most 100 years.
///
/// # Errors
///
/// Fails unless the value is a non-negative integer.
pub fn seconds(name: &str, value: &str) -> Result<Duration, ConfigError> {
    match value.trim().parse() {
        Ok(n) => Ok(Duration::from_secs(n).min(LONGEST)),
        _ => fail(name, value, "a whole number of seconds"),
    }
}

/// Parses a duration in minutes.
///
/// # Errors
///
/// Fails unless the value is a positive 32-bit integer.
pub fn minutes(name: &str, value: &str) -> Result<Duration, ConfigError> {
    match value.trim().parse::<u32>() {
        Ok(n) if n >= 1 => Ok(Duration::from_secs(u64::from(n) * 60)),
        _ => fail(name, value, "a whole number of minutes from 1 up"),
    }
}

pub(super) fn int(name: &str, value: &str) -> Result<i32, ConfigError> {
    match value.trim().parse::<i32>() {
        Ok(n) if n >= 0 => Ok(n),
        _ => fail(name, value, "a whole number from 0 to 2147483647"),
    }
}

pub(super) fn positive(name: &str, value: &str) -> Result<i32, ConfigError> {
    match value.trim().parse::<i32>() {
        Ok(n) if n >= 1 => Ok(n),
        _ => fail(name, value, "a whole number from 1 to 2147483647"),
    }
}

/// Parses a limit, where -1 means no limit.
pub(super) fn limit(name: &str, value: &str) -> Result<i64, ConfigError> {
    match value.trim().parse::<i64>() {
        Ok(n) if n >= -1 => Ok(n),
        _ => fail(name, value, "a whole number from -1 up, -1 for no limit"),
    }
}

/// Parses a size limit, where any negative value means no limit.
pub(super) fn size_limit(name: &str, value: &str) -> Result<i64, ConfigError> {
    long(name, value).map(|bytes| bytes.max(-1))
}

pub(super) fn at_least_0(name: &str, value: &str) -> Result<i64, ConfigError> {
    match value.trim().parse::<i64>() {
        Ok(n) if n >= 0 => Ok(n),
        _ => fail(name, value, "a whole number from 0 up"),
    }
}

pub(super) fn at_least_1(name: &str, value: &str) -> Result<i64, ConfigError> {
    match value.trim().parse::<i64>() {
        Ok(n) if n >= 1 => Ok(n),
        _ => fail(name, value, "a whole number from 1 up"),
    }
}

pub(super) fn maybe_at_least_1(name: &str, value: &str) -> Result<Option<i64>, ConfigError> {
    if value.trim() == "null" { Ok(None) } else { at_least_1(name, value).map(Some) }
}

pub(super) fn maybe_limit(name: &str, value: &str) -> Result<Option<i64>, ConfigError> {
    if value.trim() == "null" { Ok(None) } else { limit(name, value).map(Some) }
}

pub(super) fn maybe_long(name: &str, value: &str) -> Result<Option<i64>, ConfigError> {
    if value.trim() == "null" { Ok(None) } else { long(name, value).map(Some) }
}

pub(super) fn long(name: &str, value: &str) -> Result<i64, ConfigError> {
    match value.trim().parse::<i64>() {
        Ok(n) => Ok(n),
        Err(_) => fail(name, value, "a whole number"),
    }
}

pub(super) fn paths(name: &str, value: &str) -> Result<Vec<String>, ConfigError> {
    let paths: Vec<String> = split_list(value).filter(|word| *word != "null").map(str::to_owned).collect();
    let is_repeated = paths.iter().enumerate().any(|(place, path)| paths[..place].contains(path));
    if is_repeated || paths.is_empty() && name == "log.dir" {
        fail(name, value, "paths, each once")
    } else {
        Ok(paths)
    }
}

/// Parses a boolean, ignoring case.
///
/// # Errors
///
/// Fails unless the value is `true` or `false`.
pub fn flag(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value.trim().to_ascii_lowercase().as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => fail(name, value, "true or false"),
    }
}
