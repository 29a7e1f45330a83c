//! Formats and parses dates and times, in ISO 8601 and with the patterns of Java's `DateTimeFormatter`.
//!
//! Differs from ksqlDB: names are English, the machine's time zone is UTC, and years are between -9999 and 9999.

use jiff::civil::{Date, DateTime};
use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, ZonedDateTime};

use crate::types::Type;
use crate::value::Millis;

pub(crate) const DAY: Millis = 86_400_000;
/// The years after which the calendar repeats, and their length. `jiff` ends just before the last day of the year 9999, which is a
/// common placeholder, so times from [`LATE`] on are calculated one such cycle earlier.
const CYCLE: (i16, Millis) = (400, 146_097 * DAY);
/// The year 9000, and its start.
const LATE: (i16, Millis) = (9_000, 221_845_392_000_000);
/// The most digits of a field, as in Java.
const MAX_WIDTH: usize = 19;
/// The units of durations.
pub(crate) const UNITS: [(&str, Millis); 5] =
    [("MILLISECOND", 1), ("SECOND", 1_000), ("MINUTE", 60_000), ("HOUR", 3_600_000), ("DAY", DAY)];

/// The supported letters of a pattern.
pub(crate) const LETTERS: &str = "yuMdDEaHhmsSzZXxV";
pub(crate) const DATE_LETTERS: &str = "yuMdDE";
pub(crate) const TIME_LETTERS: &str = "aHhmsS";
const ISO_TIMESTAMP: &str = "yyyy-MM-dd'T'HH:mm:ss.SSS";
/// The zones that the abbreviations of North America stand for in Java.
const ABBREVIATIONS: [(&str, &str, &str); 4] = [
    ("EST", "EDT", "America/New_York"),
    ("CST", "CDT", "America/Chicago"),
    ("MST", "MDT", "America/Denver"),
    ("PST", "PDT", "America/Los_Angeles"),
];

/// Returns the milliseconds of a unit such as `HOUR` or `HOURS`.
pub(crate) fn unit(name: &str) -> Option<Millis> {
    UNITS
        .into_iter()
        .find(|(unit, _)| name.strip_suffix('S').unwrap_or(name) == *unit)
        .map(|(_, length)| length)
}

/// Returns the zone with this IANA name or offset.
pub(crate) fn zone(name: &str) -> Option<TimeZone> {
    let offset =
        ["UTC", "GMT", "Z", "z"].into_iter().find_map(|prefix| name.strip_prefix(prefix)).unwrap_or(name);
    let Some(digits) = offset.strip_prefix(['+', '-']).map(|digits| digits.replace(':', "")) else {
        return if offset.is_empty() && !name.is_empty() {
            Some(TimeZone::UTC)
        } else {
            TimeZone::get(name).ok()
        };
    };
    let (hours, minutes) = digits.split_at_checked(2).unwrap_or((&digits, ""));
    let minutes: u8 = if minutes.is_empty() { 0 } else { minutes.parse().ok()? };
    let seconds = i32::from(hours.parse::<u8>().ok()?) * 3_600 + i32::from(minutes) * 60;
    Offset::from_seconds(if offset.starts_with('-') { -seconds } else { seconds }).ok().map(TimeZone::fixed)
}

/// Returns how far a zone is ahead of UTC at this time.
pub(crate) fn offset(at: Millis, zone: &TimeZone) -> Option<Millis> {
    Some(Millis::from(zone.to_offset(timestamp(at)?.0).seconds()) * 1_000)
}

/// Returns the time to calculate with, and the years that it is too early by.
fn timestamp(at: Millis) -> Option<(Timestamp, i16)> {
    let (years, shift) = if at >= LATE.1 { CYCLE } else { (0, 0) };
    Timestamp::from_millisecond(at - shift).ok().zip(Some(years))
}

#[derive(Clone, Copy)]
enum Part {
    Literal(char),
    /// A letter, and how often it is repeated.
    Field(char, usize),
}

/// A pattern such as `yyyy-MM-dd'T'HH:mm`.
pub(crate) struct Pattern(Vec<Part>);

impl Pattern {
    /// Parses a pattern. Returns `None` if it has an optional section, an open quote, or a letter that is not in `letters`.
    pub fn new(text: &str, letters: &str) -> Option<Pattern> {
        let mut parts = Vec::new();
        let mut is_quoted = false;
        let mut rest = text.chars().peekable();
        while let Some(next) = rest.next() {
            match next {
                '\'' if rest.next_if_eq(&'\'').is_none() => is_quoted = !is_quoted,
                _ => {
                    if is_quoted || !next.is_ascii_alphabetic() && !"[]{}#".contains(next) {
                        parts.push(Part::Literal(next))
                    } else if letters.contains(next) {
                        parts.push(Part::Field(
                            next,
                            1 + std::iter::from_fn(|| rest.next_if_eq(&next)).count(),
                        ))
                    } else {
                        return None;
                    }
                }
            }
        }
        let is_too_wide =
            parts.iter().any(|part| matches!(part, Part::Field(_, width) if *width > MAX_WIDTH));
        if !is_quoted && !is_too_wide { Some(Pattern(parts)) } else { None }
    }

    /// Formats a time as it is in a zone.
    pub fn format(&self, at: Millis, zone: &TimeZone) -> Option<String> {
        let (time, years) = timestamp(at)?;
        let time = time.to_zoned_datetime(zone.clone());
        let text = |part: &Part| match *part {
            Part::Literal(letter) => letter.to_string(),
            Part::Field('y' | 'u', width @ (1 | 3..)) => format!("{:0width$}", time.year() + years),
            Part::Field(letter, width) => format_field(&time, letter, width),
        };
        Some(self.0.iter().map(text).collect())
    }

    /// Parses a time. Missing fields are those of the Unix epoch, and `zone` applies unless the text has one.
    pub fn parse(&self, text: &str, zone: &TimeZone) -> Option<Millis> {
        self.parse_start(text, zone).filter(|(_, rest)| rest.is_empty()).map(|(at, _)| at)
    }

    /// Parses the time at the start of a text, and also returns the rest.
    pub fn parse_start<'a>(&self, mut text: &'a str, zone: &TimeZone) -> Option<(Millis, &'a str)> {
        let mut fields =
            Fields { year: 1970, month: 1, day: 1, zone: Some(zone.clone()), ..Fields::default() };
        for part in &self.0 {
            match *part {
                Part::Literal(letter) => {
                    text = text.strip_prefix(|next: char| next.eq_ignore_ascii_case(&letter))?
                }
                Part::Field(letter, width) => fields.parse(&mut text, letter, width)?,
            }
        }
        fields.resolve().zip(Some(text))
    }
}

fn format_field(time: &ZonedDateTime, letter: char, width: usize) -> String {
    let number = |number: i16| format!("{number:0width$}");
    let directive = match (letter, width) {
        ('y' | 'u', _) => "%y",
        ('M', ..3) => return number(time.month().into()),
        ('d', _) => return number(time.day().into()),
        ('D', _) => return number(time.day_of_year()),
        ('H', _) => return number(time.hour().into()),
        ('h', _) => return number(((time.hour() + 11) % 12 + 1).into()),
        ('m', _) => return number(time.minute().into()),
        ('s', _) => return number(time.second().into()),
        ('S', _) => return format!("{:09}", time.subsec_nanosecond()).chars().take(width).collect(),
        ('M', 3) => "%b",
        ('M', _) => "%B",
        ('E', ..4) => "%a",
        ('E', _) => "%A",
        ('a', _) => "%p",
        ('z', _) => "%Z",
        ('V', _) => "%:Q",
        ('X', _) | ('Z', 5) if time.offset().is_zero() => "Z",
        ('X' | 'x', 1) if time.offset().seconds() % 3_600 == 0 => "%:::z",
        ('X' | 'x', 3 | 5) | ('Z', 5) => "%:z",
        _ => "%z",
    };
    time.strftime(directive).to_string()
}

/// The parsed fields of a time.
#[derive(Default)]
struct Fields {
    year: i16,
    month: i8,
    day: i8,
    day_of_year: Option<i16>,
    hour: i8,
    /// The hour on a clock of 12 hours, which counts only together with AM or PM.
    clock_hour: Option<i8>,
    is_afternoon: Option<bool>,
    minute: i8,
    second: i8,
    nanosecond: i32,
    zone: Option<TimeZone>,
}

fn take_while<'a>(text: &mut &'a str, limit: usize, fits: impl Fn(u8) -> bool) -> &'a str {
    let (taken, rest) = text.split_at(text.bytes().take(limit).take_while(|byte| fits(*byte)).count());
    *text = rest;
    taken
}

/// Takes a number of exactly `width` digits, or of any number of digits if that is 1.
fn take_number<T: std::str::FromStr>(text: &mut &str, width: usize) -> Option<T> {
    let digits = take_while(text, if width == 1 { usize::MAX } else { width }, |byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| digits.len() >= width)
}

impl Fields {
    fn parse(&mut self, text: &mut &str, letter: char, width: usize) -> Option<()> {
        let mut word = || take_while(text, usize::MAX, |byte| byte.is_ascii_alphabetic()).to_uppercase();
        match (letter, width) {
            ('E', _) => _ = word(),
            ('a', _) => {
                self.is_afternoon =
                    Some(word()).filter(|half| half == "AM" || half == "PM").map(|half| half == "PM")
            }
            ('M', 3..) => {
                self.month =
                    jiff::fmt::strtime::parse(if width == 3 { "%b" } else { "%B" }, word()).ok()?.month()?
            }
            ('M', _) => self.month = take_number(text, width)?,
            ('y' | 'u', _) => {
                self.year = take_number::<i16>(text, width)? + if width == 2 { 2000 } else { 0 }
            }
            ('d', _) => self.day = take_number(text, width)?,
            ('D', _) => self.day_of_year = Some(take_number(text, width)?),
            ('H', _) => self.hour = take_number(text, width)?,
            ('h', _) => {
                self.clock_hour = Some(take_number(text, width).filter(|hour| (1..=12).contains(hour))?)
            }
            ('m', _) => self.minute = take_number(text, width)?,
            ('s', _) => self.second = take_number(text, width)?,
            ('S', _) => {
                self.nanosecond = take_number::<i32>(text, width)?
                    .checked_mul(10_i32.pow(9_u32.checked_sub(width as u32)?))?
            }
            _ => {
                let name = take_while(text, usize::MAX, |byte| {
                    byte.is_ascii_alphanumeric() || b"+-:/_".contains(&byte)
                });
                let alias =
                    ABBREVIATIONS.iter().find(|(winter, summer, _)| [*winter, *summer].contains(&name));
                self.zone = zone(alias.map_or(name, |(.., zone)| zone));
            }
        }
        Some(())
    }

    /// As in Java, a day up to 31 beyond the end of its month is the last one, and 24:00 is the next midnight.
    fn resolve(self) -> Option<Millis> {
        let (years, shift) = if self.year >= LATE.0 { CYCLE } else { (0, 0) };
        let last_day = Date::new(self.year - years, self.month, 1).ok()?.days_in_month();
        let date = Date::new(
            self.year - years,
            self.month,
            if self.day <= 31 { self.day.min(last_day) } else { self.day },
        )
        .ok()?;
        let date = self.day_of_year.map_or(Ok(date), |day| date.with().day_of_year(day).build()).ok()?;
        let hour = self
            .clock_hour
            .zip(self.is_afternoon)
            .map_or(self.hour, |(hour, is_afternoon)| hour % 12 + 12 * i8::from(is_afternoon));
        let is_day_end = (hour, self.minute, self.second, self.nanosecond) == (24, 0, 0, 0);
        let (date, hour) = if is_day_end { (date.tomorrow().ok()?, 0) } else { (date, hour) };
        let time = jiff::civil::Time::new(hour, self.minute, self.second, self.nanosecond).ok()?;
        Some(self.zone?.to_timestamp(DateTime::from_parts(date, time)).ok()?.as_millisecond() + shift)
    }
}

/// Returns `text`, followed by the part of `template` that it is too short for.
fn completed(text: &str, template: &str) -> String {
    format!("{text}{}", template.get(text.len()..).unwrap_or(""))
}

/// Parses any beginning of `2020-05-26T23:59:58.000`, with an optional offset after the time.
pub(crate) fn parse_iso_timestamp(text: &str) -> Option<Millis> {
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let (time, offset) = time.split_at(time.find(['+', '-', 'Z']).unwrap_or(time.len()));
    let text = format!("{}T{}", completed(date, "    -01-01"), completed(time, "00:00:00.000"));
    Pattern::new(ISO_TIMESTAMP, LETTERS)?
        .parse(&text, &zone(&format!("UTC{}", offset.trim_start_matches('Z')))?)
}

/// Parses any beginning of `2020-05-26` into days since the Unix epoch.
pub(crate) fn parse_iso_date(text: &str) -> Option<i64> {
    if text.contains('T') {
        return None;
    }
    parse_iso_timestamp(text).map(|at| at / DAY)
}

/// Parses `23:59`, with optional seconds and milliseconds, into milliseconds since midnight.
pub(crate) fn parse_iso_time(text: &str) -> Option<Millis> {
    if text.len() < 5 || text.contains(['+', '-', 'Z']) {
        return None;
    }
    parse_iso_timestamp(&format!("1970-01-01T{text}"))
}

/// Formats a `DATE`, `TIME` or `TIMESTAMP`. A `TIME` has no milliseconds, and no seconds if they are zero.
pub(crate) fn iso_text(count: i64, kind: &Type) -> Option<String> {
    let (at, pattern) = match kind {
        Type::Date => (count.checked_mul(DAY)?, "yyyy-MM-dd"),
        Type::Time => (count, if count % 60_000 < 1_000 { "HH:mm" } else { "HH:mm:ss" }),
        _ => (count, ISO_TIMESTAMP),
    };
    Pattern::new(pattern, LETTERS)?.format(at, &TimeZone::UTC)
}
