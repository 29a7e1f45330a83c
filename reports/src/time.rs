//! Formats simulated time without floating-point arithmetic.

/// Formats microseconds as seconds with three decimals: `40.512s`. It rounds down, so that a printed time is
/// never later than its event.
pub fn seconds(us: u64) -> String {
    format!("{}.{:03}s", us / 1_000_000, us % 1_000_000 / 1_000)
}

/// Formats microseconds as seconds with two or more significant digits: `185s`, `9.3s`, `0.034s`.
pub fn rounded_seconds(us: u64) -> String {
    let tenths = us.saturating_add(50_000) / 100_000;
    if (1..950_000).contains(&us) {
        return seconds(us);
    }
    match tenths {
        ..100 if !tenths.is_multiple_of(10) => format!("{}.{}s", tenths / 10, tenths % 10),
        _ => format!("{}s", us.saturating_add(500_000) / 1_000_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_are_rounded_down_to_three_decimals() {
        assert_eq!(seconds(0), "0.000s");
        assert_eq!(seconds(999), "0.000s");
        assert_eq!(seconds(1_000), "0.001s");
        assert_eq!(seconds(40_511_999), "40.511s");
        assert_eq!(seconds(u64::MAX), "18446744073709.551s");
    }
}
