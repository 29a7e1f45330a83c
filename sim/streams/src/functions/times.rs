//! Functions of dates and times.

use jiff::tz::TimeZone;

use super::Arguments;
use crate::time::{DATE_LETTERS, DAY, LETTERS, Pattern, TIME_LETTERS, offset, zone};
use crate::value::Millis;

functions! {
    "CONVERT_TZ" "(TIMESTAMP, STRING, STRING) TIMESTAMP" "Converts a local time from one time zone to another."
        |a| a.int(0)? + offset(a.int(0)?, &zone(a.text(2)?)?)? - offset(a.int(0)?, &zone(a.text(1)?)?)?;
    "DATEADD" "(UNIT, INT, DATE) DATE" "Adds an interval." |a| shifted(a, DAY, 1)? / DAY;
    "DATESUB" "(UNIT, INT, DATE) DATE" "Subtracts an interval." |a| shifted(a, DAY, -1)? / DAY;
    "DATETOSTRING" "(INT, PATTERN) STRING" "Formats days since the Unix epoch." |a| format(a, DAY, DATE_LETTERS)?;
    "FORMAT_DATE" "(DATE, PATTERN) STRING" "Formats a date." |a| format(a, DAY, DATE_LETTERS)?;
    "FORMAT_TIME" "(TIME, PATTERN) STRING" "Formats a time of day." |a| format(a, 1, TIME_LETTERS)?;
    "FORMAT_TIMESTAMP" "(TIMESTAMP, PATTERN, STRING?) STRING" "Formats a timestamp in a time zone, by default GMT." |a| format(a, 1, LETTERS)?;
    "FROM_DAYS" "(INT) DATE" "Converts days since the Unix epoch." |a| a.int(0)?;
    "FROM_UNIXTIME" "(BIGINT) TIMESTAMP" "Converts milliseconds since the Unix epoch." |a| a.int(0)?;
    "PARSE_DATE" "(STRING, PATTERN) DATE" "Parses the date at the start of a text."
        |a| Pattern::new(a.text(1)?, LETTERS)?.parse_start(a.text(0)?, &TimeZone::UTC).filter(|(at, _)| at % DAY == 0)?.0 / DAY;
    "PARSE_TIME" "(STRING, PATTERN) TIME" "Parses a time of day." |a| parse(a, TIME_LETTERS)?;
    "PARSE_TIMESTAMP" "(STRING, PATTERN, STRING?) TIMESTAMP" "Parses a timestamp in a time zone, by default GMT." |a| parse(a, LETTERS)?;
    "STRINGTODATE" "(STRING, PATTERN) INT" "Parses a date into days since the Unix epoch." |a| parse(a, LETTERS)?.div_euclid(DAY);
    "STRINGTOTIMESTAMP" "(STRING, PATTERN, STRING?) BIGINT" "Like `PARSE_TIMESTAMP`, but gives milliseconds since the Unix epoch." |a| parse(a, LETTERS)?;
    "TIMEADD" "(UNIT, INT, TIME) TIME" "Adds an interval, and wraps at midnight." |a| shifted(a, 1, 1)?.rem_euclid(DAY);
    "TIMESTAMPADD" "(UNIT, INT, TIMESTAMP) TIMESTAMP" "Adds an interval." |a| shifted(a, 1, 1)?;
    "TIMESTAMPSUB" "(UNIT, INT, TIMESTAMP) TIMESTAMP" "Subtracts an interval." |a| shifted(a, 1, -1)?;
    "TIMESTAMPTOSTRING" "(BIGINT, PATTERN, STRING?) STRING" "Like `FORMAT_TIMESTAMP`, for milliseconds since the Unix epoch." |a| format(a, 1, LETTERS)?;
    "TIMESUB" "(UNIT, INT, TIME) TIME" "Subtracts an interval, and wraps at midnight." |a| shifted(a, 1, -1)?.rem_euclid(DAY);
    "UNIX_DATE" "(DATE) INT" "The days since the Unix epoch." |a| a.int(0)?;
    "UNIX_TIMESTAMP" "(TIMESTAMP) BIGINT" "The milliseconds since the Unix epoch." |a| a.int(0)?;
}

/// Adds an interval with this sign to the third argument, which counts this `unit`.
fn shifted(a: &Arguments<'_>, unit: Millis, sign: i64) -> Option<Millis> {
    a.int(2)?.checked_mul(unit)?.checked_add(sign * a.int(0)? * a.int(1)?)
}

fn zone_of(a: &Arguments<'_>) -> Option<TimeZone> {
    zone(a.text_or(2, "Etc/GMT")?)
}

fn format(a: &Arguments<'_>, unit: Millis, letters: &str) -> Option<String> {
    Pattern::new(a.text(1)?, letters)?.format(a.int(0)?.checked_mul(unit)?, &zone_of(a)?)
}

fn parse(a: &Arguments<'_>, letters: &str) -> Option<Millis> {
    Pattern::new(a.text(1)?, letters)?.parse(a.text(0)?, &zone_of(a)?)
}
