//! Types of config values. A value is kept as its canonical text, the one that Kafka prints.

use std::time::Duration;

use serde::Serialize;

/// The type of a config value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ConfigKind {
    /// An integer in this range, both ends included.
    Int { min: i64, max: i64 },
    /// A decimal number, not negative.
    Decimal,
    /// `true` or `false`.
    Bool,
    /// One of the given words.
    OneOf(&'static [&'static str]),
    /// `acks`: `0`, `1` or `all` (`-1` is `all`).
    Acks,
    /// `auto.offset.reset`: `latest`, `earliest`, `none`, or what [`by_duration`] reads.
    OffsetReset,
    /// A comma-separated list. A TOML array is joined with commas.
    List,
    /// Any text.
    Text,
}

/// A config value that does not have the type or range of its config.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}")]
pub struct InvalidValue {
    /// A description of the accepted values.
    pub expected: String,
}

impl ConfigKind {
    /// Returns the canonical text of a value.
    ///
    /// # Errors
    ///
    /// Fails if the text is not a value of this kind.
    pub fn canonical(self, text: &str) -> Result<String, InvalidValue> {
        let text = text.trim();
        match self {
            ConfigKind::Int { min, max } => match text.replace('_', "").parse::<i64>() {
                Ok(n) if (min..=max).contains(&n) => Ok(n.to_string()),
                _ => Err(InvalidValue { expected: format!("an integer from {min} to {max}") }),
            },
            ConfigKind::Decimal => match text.parse::<f64>() {
                Ok(number) if number.is_finite() && number >= 0.0 => Ok(text.to_owned()),
                _ => Err(InvalidValue { expected: "a decimal number, not negative".to_owned() }),
            },
            ConfigKind::Bool => match text.to_ascii_lowercase().as_str() {
                "true" => Ok("true".to_owned()),
                "false" => Ok("false".to_owned()),
                _ => Err(InvalidValue { expected: "`true` or `false`".to_owned() }),
            },
            ConfigKind::OneOf(words) => match words.iter().find(|word| **word == text) {
                Some(word) => Ok((*word).to_owned()),
                None => Err(InvalidValue { expected: format!("one of {}", words.join(", ")) }),
            },
            ConfigKind::Acks => match text {
                "all" | "-1" => Ok("all".to_owned()),
                "0" | "1" => Ok(text.to_owned()),
                _ => Err(InvalidValue { expected: "`0`, `1` or `all`".to_owned() }),
            },
            ConfigKind::OffsetReset => {
                if matches!(text, "latest" | "earliest" | "none") || by_duration(text).is_some() {
                    Ok(text.to_owned())
                } else {
                    Err(InvalidValue {
                        expected: "one of latest, earliest, none, or as by_duration:P1DT2H30M".to_owned(),
                    })
                }
            }
            ConfigKind::List => {
                let words: Vec<&str> =
                    text.split(',').map(str::trim).filter(|word| !word.is_empty()).collect();
                Ok(words.join(","))
            }
            ConfigKind::Text => Ok(text.to_owned()),
        }
    }
}

/// Parses the duration in `by_duration:PnDTnHnMn.nS`. Returns `None` for any other text. Source: KIP-1106,
/// `java.time.Duration`.
pub fn by_duration(text: &str) -> Option<Duration> {
    let text = text.strip_prefix("by_duration:")?.to_ascii_uppercase();
    let text = text.strip_prefix('P').filter(|rest| rest.ends_with(['D', 'H', 'M', 'S']))?;
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let mut sum = Duration::ZERO;
    for (mut rest, units) in [(date, &[('D', 86_400)][..]), (time, &[('H', 3_600), ('M', 60), ('S', 1)])] {
        for &(unit, seconds) in units {
            let Some((count, after)) = rest.split_once(unit) else { continue };
            let (whole, fraction) = match count.split_once('.') {
                Some(parts) if unit == 'S' => parts,
                _ => (count, ""),
            };
            sum += Duration::from_secs(seconds) * whole.parse().ok()?
                + Duration::from_nanos(format!("{fraction:0<9.9}").parse().ok()?);
            rest = after;
        }
        if !rest.is_empty() {
            return None;
        }
    }
    Some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_those_of_java() {
        let ms = |text| by_duration(&format!("by_duration:{text}")).map(|time| time.as_millis());
        assert_eq!(["PT5S", "P1DT1H1M", "pt0.25s"].map(ms), [5_000, 90_060_000, 250].map(Some));
        assert_eq!(["", "P", "PT", "P1M", "P1DT", "PT-1S", "PT1S1H", "PT1.5H", "5s"].map(ms), [None; 9]);
    }

    #[test]
    fn values_are_canonical() {
        for (kind, text, expected) in [
            (ConfigKind::Acks, "-1", Some("all")),
            (ConfigKind::Acks, "1", Some("1")),
            (ConfigKind::Acks, "2", None),
            (ConfigKind::Bool, "TRUE", Some("true")),
            (ConfigKind::Bool, "1", None),
            (ConfigKind::Int { min: 1, max: 9 }, "0", None),
            (ConfigKind::Int { min: 1, max: 9 }, "10", None),
            (ConfigKind::Int { min: -1, max: 9 }, "-1", Some("-1")),
            (ConfigKind::OneOf(&["a", "b"]), "b", Some("b")),
            (ConfigKind::OneOf(&["a", "b"]), "c", None),
            (ConfigKind::List, " a, b ,", Some("a,b")),
            (ConfigKind::Decimal, "0.5", Some("0.5")),
            (ConfigKind::Decimal, "nan", None),
        ] {
            assert_eq!(kind.canonical(text).ok().as_deref(), expected, "{kind:?} {text}");
        }
    }
}
