//! Parses the values of `--until` and `--at`: a simulated time or an event number.

use broker::time::Instant;
use run::Until;
use scenarios::model::Micros;

use super::{Exit, Failure};

/// Parses a time such as `12s`, `49.6s` or `250ms`, or an event number such as `151002`.
///
/// # Errors
///
/// Returns a usage error that names `option` and the accepted forms.
pub fn parse(option: &str, text: &str) -> Result<Until, Failure> {
    let is_number = !text.is_empty() && text.chars().all(|c| c.is_ascii_digit());
    let read = if is_number { text.parse().ok().map(Until::Event) } else { time(text).map(Until::Time) };
    read.ok_or_else(|| {
        let help = "expected a simulated time such as 12s, 49.6s, 250ms, or an event number such as 151002";
        Failure::new(Exit::Usage, format!("{option} {text}: {help}").trim_start())
    })
}

/// Parses the duration that was given for `option`, in microseconds.
pub fn duration_us(option: &str, text: &str) -> Result<u64, Failure> {
    match parse(option, text) {
        Ok(Until::Time(time)) => Ok(time.as_micros()),
        _ => {
            let message = format!("{option} {text}: expected a time such as 90s, 10m or 2h");
            Err(Failure::new(Exit::Usage, message))
        }
    }
}

fn time(text: &str) -> Option<Instant> {
    Some(Instant(text.parse::<Micros>().ok()?.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_event_numbers_are_parsed() {
        for (text, wanted) in [
            ("12s", Until::Time(Instant(12_000_000))),
            ("49.6s", Until::Time(Instant(49_600_000))),
            ("250ms", Until::Time(Instant(250_000))),
            ("1.5m", Until::Time(Instant(90_000_000))),
            ("7us", Until::Time(Instant(7))),
            ("151002", Until::Event(151_002)),
        ] {
            assert_eq!(parse("--until", text).unwrap(), wanted, "{text}");
        }
    }

    #[test]
    fn anything_else_is_a_usage_error() {
        for text in ["", "s", "12 parsecs", "-1s", ".5s", "1.s", "1e3s", "99999999999999999999"] {
            assert_eq!(parse("--until", text).unwrap_err().exit, Exit::Usage, "{text}");
        }
    }
}
