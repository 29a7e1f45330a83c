//! Functions of strings and bytes. As in Java, lengths and positions in a string count UTF-16 code units.

use std::ops::Range;

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{Arguments, MAX_LENGTH};
use crate::cast::decode_base64;
use crate::types::Type;
use crate::value::Value;

functions! {
    "BIGINT_FROM_BYTES" "(BYTES, STRING?) BIGINT" "Decodes 8 bytes, in the order `BIG_ENDIAN` (the default) or `LITTLE_ENDIAN`."
        |a| i64::from_be_bytes(big_endian(a)?);
    "CHR" "(INT) STRING | (STRING) STRING" "The character with a code point, or with an escape sequence such as `\\u0041`." |a| character(&a[0]);
    "CONCAT" "(S...) S" "Concatenates the arguments that are not null." |a| of_units(a, &a.iter().filter_map(units).collect::<Vec<_>>().concat());
    "CONCAT_WS" "(S, S, S...) S" "Concatenates the further arguments that are not null, with the first between them."
        |a| of_units(a, &a[1..].iter().filter_map(units).collect::<Vec<_>>().join(&units(&a[0])?[..]));
    "DOUBLE_FROM_BYTES" "(BYTES, STRING?) DOUBLE" "Like `BIGINT_FROM_BYTES`." |a| f64::from_be_bytes(big_endian(a)?);
    "ELT" "(INT, STRING...) STRING" "The string at a position, counted from 1."
        |a| usize::try_from(a.int(0)? - 1).ok().and_then(|n| a.get(n + 1).cloned());
    "ENCODE" "(STRING, STRING, STRING) STRING" "Converts a string from one of the encodings `hex`, `utf8`, `ascii` and `base64` to another."
        |a| encode(&decode(a.text(0)?, a.text(1)?)?, a.text(2)?).filter(|_| a[1] != a[2])?;
    "FIELD" "(STRING, STRING...) INT" "The position of the first argument among the others, or 0."
        |a| a[1..].iter().position(|candidate| !candidate.is_null() && *candidate == a[0]).map_or(0, |n| n + 1);
    "FROM_BYTES" "(BYTES, STRING) STRING" "Converts bytes to a string in an encoding of `ENCODE`."
        |a| encode(a.bytes(0)?, a.text(1)?).map(|text| if a.text(1) == Some("hex") { text.to_uppercase() } else { text })?;
    "INITCAP" "(STRING) STRING" "Converts the first letter of each word to upper case, and the others to lower case." |a| capitalized(a.text(0)?);
    "INSTR" "(STRING, STRING, INT?, INT?) INT"
        "The position of the second string in the first, or 0. The search starts at a position, backwards if that is negative, and finds an occurrence."
        |a| position(a).unwrap_or(0);
    "INT_FROM_BYTES" "(BYTES, STRING?) INT" "Like `BIGINT_FROM_BYTES`, for 4 bytes." |a| i64::from(i32::from_be_bytes(big_endian(a)?));
    "LCASE" "(STRING) STRING" "Converts to lower case." |a| a.text(0)?.to_lowercase();
    "LEN" "(S) INT" "The length." |a| units(&a[0])?.len();
    "LPAD" "(S, INT, S) S" "Truncates to a length, or extends to it by repeating the padding at the start." |a| padded(a, true);
    "MASK" "(STRING) STRING | (STRING, STRING, STRING, STRING, STRING) STRING"
        "Replaces upper-case letters, lower-case letters, digits and other characters, by default with `X`, `x`, `n` and `-`."
        |a| masked(a, |length, _| 0..length)?;
    "MASK_KEEP_LEFT" "(STRING, INT) STRING | (STRING, INT, STRING, STRING, STRING, STRING) STRING" "Masks all but the first characters."
        |a| masked(a, |length, count| count..length)?;
    "MASK_KEEP_RIGHT" "(STRING, INT) STRING | (STRING, INT, STRING, STRING, STRING, STRING) STRING" "Masks all but the last characters."
        |a| masked(a, |length, count| 0..length - count)?;
    "MASK_LEFT" "(STRING, INT) STRING | (STRING, INT, STRING, STRING, STRING, STRING) STRING" "Masks the first characters."
        |a| masked(a, |_, count| 0..count)?;
    "MASK_RIGHT" "(STRING, INT) STRING | (STRING, INT, STRING, STRING, STRING, STRING) STRING" "Masks the last characters."
        |a| masked(a, |length, count| length - count..length)?;
    "REPLACE" "(STRING, STRING, STRING) STRING" "Replaces each occurrence of the second string with the third."
        |a| a.text(0)?.replace(a.text(1)?, a.replacement(a.text(0)?.matches(a.text(1)?).count())?);
    "RPAD" "(S, INT, S) S" "Truncates to a length, or extends to it by repeating the padding at the end." |a| padded(a, false);
    "SPLIT" "(S, S) ARRAY<S>" "Splits at a delimiter, or into single characters if that is empty." |a| split(a)?;
    "SPLIT_TO_MAP" "(STRING, STRING, STRING) MAP<STRING, STRING>" "Splits into entries at the first delimiter, and each into a key and a value at the second."
        |a| split_to_map(a.text(0)?, a.text(1)?, a.text(2)?);
    "SUBSTRING" "(S, INT, INT?) S" "The part from a position, counted from 1 or from the end if negative, with at most a length." |a| substring(a)?;
    "TO_BYTES" "(STRING, STRING) BYTES" "Converts a string in an encoding of `ENCODE` to bytes." |a| decode(a.text(0)?, a.text(1)?)?;
    "TRIM" "(STRING) STRING" "Removes spaces and control characters from both ends." |a| a.text(0)?.trim_matches(|character| character <= ' ');
    "UCASE" "(STRING) STRING" "Converts to upper case." |a| a.text(0)?.to_uppercase();
}

/// Returns the code units of a string, or the bytes of a `BYTES`.
fn units(value: &Value) -> Option<Vec<u16>> {
    match value {
        Value::Bytes(bytes) => Some(bytes.iter().map(|byte| u16::from(*byte)).collect()),
        other => Some(other.text()?.encode_utf16().collect()),
    }
}

/// Converts [`units`] back to the type of the function's arguments. Half of a surrogate pair becomes `?`.
fn of_units(a: &Arguments<'_>, units: &[u16]) -> Value {
    if a.call.types.contains(&Type::Bytes) {
        units.iter().map(|unit| *unit as u8).collect::<Vec<_>>().into()
    } else {
        char::decode_utf16(units.iter().copied())
            .map(|decoded| decoded.unwrap_or('?'))
            .collect::<String>()
            .into()
    }
}

fn big_endian<const N: usize>(a: &Arguments<'_>) -> Option<[u8; N]> {
    let mut bytes: [u8; N] = a.bytes(0)?.try_into().ok()?;
    match a.text_or(1, "BIG_ENDIAN")?.to_uppercase().as_str() {
        "BIG_ENDIAN" => {}
        "LITTLE_ENDIAN" => bytes.reverse(),
        _ => return None,
    }
    Some(bytes)
}

fn character(code: &Value) -> Option<String> {
    let Some(escapes) = code.text() else {
        return char::from_u32(code.int()?.try_into().ok()?).map(String::from);
    };
    let unit = |digits: &str| u16::from_str_radix(digits, 16).ok().filter(|_| digits.len() == 4);
    String::from_utf16(&escapes.strip_prefix("\\u")?.split("\\u").map(unit).collect::<Option<Vec<_>>>()?).ok()
}

fn decode(text: &str, encoding: &str) -> Option<Vec<u8>> {
    match encoding.to_lowercase().as_str() {
        "utf8" => Some(text.into()),
        "ascii" => Some(
            text.chars().map(|character| if character.is_ascii() { character as u8 } else { b'?' }).collect(),
        ),
        "base64" => decode_base64(&text.replace(['\r', '\n'], "")),
        "hex" => match text.strip_prefix("0x") {
            Some(digits) => hex::decode("0".repeat(digits.len() % 2) + digits).ok(),
            None => {
                let quoted = text
                    .strip_prefix(['x', 'X'])
                    .and_then(|rest| rest.strip_prefix('\'')?.strip_suffix('\''));
                hex::decode(quoted.unwrap_or(text)).ok()
            }
        },
        _ => None,
    }
}

fn encode(bytes: &[u8], encoding: &str) -> Option<String> {
    match encoding.to_lowercase().as_str() {
        "utf8" => Some(String::from_utf8_lossy(bytes).into_owned()),
        "ascii" => Some(
            bytes.iter().map(|byte| if byte.is_ascii() { char::from(*byte) } else { '\u{fffd}' }).collect(),
        ),
        "base64" => Some(BASE64_STANDARD.encode(bytes)),
        "hex" => Some(hex::encode(bytes)),
        _ => None,
    }
}

/// Capitalizes each word. White space before the first one is dropped.
fn capitalized(text: &str) -> String {
    let word = |word: &str| {
        let mut letters = word.chars();
        letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect::<String>()
    };
    text.trim_ascii_start()
        .to_lowercase()
        .split_inclusive(|character: char| character.is_ascii_whitespace())
        .map(word)
        .collect()
}

fn position(a: &Arguments<'_>) -> Option<usize> {
    let whole = units(&a[0])?;
    let part = units(&a[1])?;
    let from = a.int_or(2, 1)?;
    let earlier = usize::try_from(a.int_or(3, 1)? - 1).ok()?;
    let skipped = (from.unsigned_abs() as usize).checked_sub(1).filter(|skipped| *skipped < whole.len())?;
    let starts = 0..=whole.len().checked_sub(skipped + part.len())?;
    let is_match = |start: &usize| whole[*start..].starts_with(&part);
    let start = if from < 0 {
        starts.rev().filter(is_match).nth(earlier)
    } else {
        starts.map(|start| start + skipped).filter(is_match).nth(earlier)
    };
    Some(start? + 1)
}

fn padded(a: &Arguments<'_>, is_left: bool) -> Option<Value> {
    let length = a.int(1).filter(|length| (0..=MAX_LENGTH).contains(length))? as usize;
    let mut content = units(&a[0])?;
    let padding = units(&a[2]).filter(|padding| !padding.is_empty())?;
    content.truncate(length);
    let at = if is_left { 0 } else { content.len() };
    content.splice(at..at, padding.into_iter().cycle().take(length - content.len()));
    Some(of_units(a, &content))
}

/// Masks the characters in the range that `part` gives for their number and for the function's count.
fn masked(a: &Arguments<'_>, part: fn(usize, usize) -> Range<usize>) -> Option<String> {
    let text = a.text(0)?;
    let first_mask = 2 - a.len() % 2;
    let length = text.chars().count();
    let count = if first_mask == 2 { usize::try_from(a.int(1)?).ok()?.min(length) } else { 0 };
    let mask = |(n, character): (usize, char)| {
        let class = [character.is_uppercase(), character.is_lowercase(), character.is_numeric(), true]
            .iter()
            .position(|is_in| *is_in)?;
        let mask = a
            .text_or(first_mask + class, &"Xxn-"[class..=class])
            .filter(|_| part(length, count).contains(&n));
        mask.map_or(Some(character), |mask| mask.parse().ok())
    };
    text.chars().enumerate().map(mask).collect()
}

fn split(a: &Arguments<'_>) -> Option<Value> {
    let whole = units(&a[0])?;
    let delimiter = units(&a[1])?;
    if delimiter.is_empty() && !whole.is_empty() {
        return Some(Value::row(whole.chunks(1).map(|unit| of_units(a, unit))));
    }
    let mut parts = Vec::new();
    let mut rest = &whole[..];
    while let Some(at) = rest.windows(delimiter.len().max(1)).position(|window| *window == delimiter) {
        parts.push(of_units(a, &rest[..at]));
        rest = &rest[at + delimiter.len()..];
    }
    Some(Value::row(parts.into_iter().chain([of_units(a, rest)])))
}

fn split_to_map(text: &str, between: &str, within: &str) -> Option<Value> {
    let entry = |entry: &str| {
        let mut parts = entry.split(within).map(Value::from);
        parts.next().zip(parts.next())
    };
    if between.is_empty() || within.is_empty() || between == within {
        return None;
    }
    Some(Value::map(text.split(between).filter_map(entry)))
}

fn substring(a: &Arguments<'_>) -> Option<Value> {
    let whole = units(&a[0])?;
    let from = a.int(1)?;
    let length = whole.len() as i64;
    let start = if from < 0 { length + from } else { from - 1 }.clamp(0, length);
    let end = (start + a.int_or(2, length)?).clamp(start, length);
    Some(of_units(a, &whole[start as usize..end as usize]))
}
