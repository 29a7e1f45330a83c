//! Functions of regular expressions and URLs.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use regex_lite::{Captures, Regex};

use super::Arguments;
use crate::value::Value;

/// The characters that `application/x-www-form-urlencoded` escapes, apart from the space.
const FORM: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*').remove(b' ');

functions! {
    "REGEXP_EXTRACT" "(REGEX, STRING, INT?) STRING" "The first match, or a group of it." |a| matches(a)?.field(0);
    "REGEXP_EXTRACT_ALL" "(REGEX, STRING, INT?) ARRAY<STRING>" "All matches, or a group of each." |a| matches(a)?;
    "REGEXP_REPLACE" "(STRING, REGEX, STRING) STRING" "Replaces all matches. In the replacement, `$1` stands for a group." |a| replace(a)?;
    "REGEXP_SPLIT_TO_ARRAY" "(STRING, REGEX) ARRAY<STRING>" "Splits at each match." |a| split(a.text(0)?, &Regex::new(a.text(1)?).ok()?);
    "URL_DECODE_PARAM" "(STRING) STRING" "Decodes `application/x-www-form-urlencoded` text." |a| decoded(&a.text(0)?.replace('+', " "))?;
    "URL_ENCODE_PARAM" "(STRING) STRING" "Encodes text as `application/x-www-form-urlencoded`."
        |a| utf8_percent_encode(a.text(0)?, FORM).to_string().replace(' ', "+");
    "URL_EXTRACT_FRAGMENT" "(STRING) STRING" "The decoded part after `#`." |a| url_part(a, "fragment")?;
    "URL_EXTRACT_HOST" "(STRING) STRING" "The host." |a| url_part(a, "host")?;
    "URL_EXTRACT_PARAMETER" "(STRING, STRING) STRING" "The first value of a parameter of the query."
        |a| url_part(a, "query")?.and_then(|query| parameter(&query, a.text(1)?));
    "URL_EXTRACT_PATH" "(STRING) STRING" "The decoded path." |a| url_part(a, "path")?;
    "URL_EXTRACT_PORT" "(STRING) INT" "The port, if the URL has one." |a| url_part(a, "port")?.and_then(|port| port.parse::<i32>().ok()).map(i64::from);
    "URL_EXTRACT_PROTOCOL" "(STRING) STRING" "The scheme." |a| url_part(a, "scheme")?;
    "URL_EXTRACT_QUERY" "(STRING) STRING" "The decoded part after `?`." |a| url_part(a, "query")?;
}

/// Returns an array with the wanted group of each match, or null if the pattern has no such group.
fn matches(a: &Arguments<'_>) -> Option<Value> {
    let pattern = Regex::new(a.text(0)?).ok()?;
    let text = a.text(1)?;
    let group = usize::try_from(a.int_or(2, 0)?).ok()?;
    let groups = pattern.captures_iter(text).map(|found| found.get(group).map(|part| part.as_str()).into());
    let matches = if group < pattern.captures_len() { Some(Value::row(groups)) } else { None };
    Some(matches.into())
}

/// Replaces matches with Java's syntax, in which a group has one digit and a backslash escapes the next character.
fn replace(a: &Arguments<'_>) -> Option<String> {
    let pattern = Regex::new(a.text(1)?).ok()?;
    let syntax = Regex::new(r"\\(.)|\$(\d)").ok()?;
    let replacement =
        syntax.replace_all(a.replacement(pattern.find_iter(a.text(0)?).count())?, |found: &Captures<'_>| {
            match found.get(1) {
                Some(escaped) => escaped.as_str().replace('$', "$$"),
                None => format!("${{{}}}", &found[2]),
            }
        });
    Some(pattern.replace_all(a.text(0)?, &*replacement).into_owned())
}

/// Splits text. A pattern that matches the empty string gives no empty parts at either end.
fn split(text: &str, pattern: &Regex) -> Value {
    let mut parts: Vec<_> = pattern.split(text).collect();
    if pattern.is_match("") {
        while parts.len() > 1 && parts.pop_if(|last| last.is_empty()).is_some() {}
        if parts.len() > 1 && pattern.find(text).is_some_and(|first| first.end() == 0) {
            parts.remove(0);
        }
    }
    Value::row(parts.into_iter().map(Value::from))
}

/// Decodes percent signs. Returns `None` if one is not followed by two hexadecimal digits.
fn decoded(text: &str) -> Option<String> {
    let is_escape = |rest: &str| rest.get(..2).is_some_and(|digits| hex::decode(digits).is_ok());
    if text.split('%').skip(1).all(is_escape) {
        Some(percent_decode_str(text).decode_utf8_lossy().into_owned())
    } else {
        None
    }
}

/// Returns a decoded part of a URL, if it has that part. Returns `None` if the URL is malformed (RFC 3986).
fn url_part(a: &Arguments<'_>, name: &str) -> Option<Option<String>> {
    let syntax = r"^(?:(?<scheme>[A-Za-z][A-Za-z0-9+.-]*):)?(?://(?:[^/?#@]*@)?(?:(?<host>[A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(?::(?<port>\d*))?|[^/?#]*))?(?<path>/[^?#]*|[^:/?#][^?#]*|)(?:\?(?<query>[^#]*))?(?:#(?<fragment>[^#]*))?$";
    let url = a
        .text(0)
        .filter(|url| !url.contains(|character| character <= ' ' || "\"<>\\^`{|}".contains(character)))?;
    decoded(url)?;
    Some(Regex::new(syntax).ok()?.captures(url)?.name(name).and_then(|part| decoded(part.as_str())))
}

fn parameter(query: &str, name: &str) -> Option<String> {
    let mut all = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    all.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
}
