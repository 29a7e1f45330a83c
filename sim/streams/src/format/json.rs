//! Values as JSON. Text is taken apart one level at a time, which keeps the order of fields and the digits of numbers.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::encoding::{field_text, read_field};
use crate::cast::{cast, low_bits, parse_decimal};
use crate::types::{Column, Type};
use crate::value::Value;

/// Returns the text without surrounding white space, if it is valid JSON.
pub fn validated(text: &str) -> Option<&str> {
    serde_json::from_str::<&RawValue>(text).ok().map(RawValue::get)
}

/// Returns the first JSON value of a text. As in ksqlDB, anything may follow it.
pub(crate) fn leading(text: &str) -> Option<&str> {
    serde_json::Deserializer::from_str(text).into_iter::<&RawValue>().next()?.ok().map(RawValue::get)
}

/// Returns the names and the JSON of the fields of an object, in their order.
pub fn members(text: &str) -> Option<Vec<(Cow<'_, str>, &str)>> {
    struct Members;
    impl<'a> Visitor<'a> for Members {
        type Value = Vec<(&'a RawValue, &'a RawValue)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<M: MapAccess<'a>>(self, mut map: M) -> Result<Self::Value, M::Error> {
            std::iter::from_fn(|| map.next_entry().transpose()).collect()
        }
    }
    let all = serde_json::Deserializer::from_str(text).deserialize_map(Members).ok()?;
    all.into_iter().map(|(name, value)| Some((string(name.get())?, value.get()))).collect()
}

/// Returns the JSON of the elements of an array.
pub(crate) fn elements(text: &str) -> Option<Vec<&str>> {
    serde_json::from_str::<Vec<&RawValue>>(text).ok().map(|all| all.into_iter().map(RawValue::get).collect())
}

/// Returns the content of a valid JSON string.
fn string(text: &str) -> Option<Cow<'_, str>> {
    let content = text.strip_prefix('"')?.strip_suffix('"')?;
    if content.contains('\\') {
        serde_json::from_str(text).ok().map(Cow::Owned)
    } else {
        Some(content.into())
    }
}

/// Returns the content of a string, and any other valid JSON without white space.
pub fn unquoted(text: &str) -> String {
    string(text).map_or_else(|| compact(text), Cow::into_owned)
}

/// Removes the white space between the tokens of valid JSON.
pub(crate) fn compact(text: &str) -> String {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let is_kept = |next: &char| {
        is_quoted ^= *next == '"' && !is_escaped;
        is_escaped = *next == '\\' && !is_escaped;
        is_quoted || !next.is_ascii_whitespace()
    };
    text.chars().filter(is_kept).collect()
}

/// Returns text as a JSON string.
pub fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Converts valid JSON to a value of a type, as ksqlDB's deserializer does. Returns `None` if it does not match.
pub(crate) fn read(text: &str, kind: &Type) -> Option<Value> {
    let list =
        |element| elements(text)?.into_iter().map(|inner| read(inner, element)).collect::<Option<Vec<_>>>();
    match (text.as_bytes().first()?, kind) {
        (b'n', _) => Some(Value::Null),
        (b'[', Type::Array(element)) => list(element).map(Value::row),
        (b'[', Type::String) => Some(
            format!("[{}]", list(kind)?.iter().map(Value::to_string).collect::<Vec<_>>().join(",")).into(),
        ),
        (b'{', Type::Struct(fields)) => read_object(text, fields),
        (b'{', Type::Map(_, kind)) => {
            let entries =
                members(text)?.into_iter().map(|(key, inner)| Some(((*key).into(), read(inner, kind)?)));
            entries.collect::<Option<Vec<_>>>().map(Value::map)
        }
        (_, Type::String) => Some(unquoted(text).into()),
        (b't' | b'f', Type::Boolean) => read_field(text, kind),
        (_, Type::Boolean | Type::Array(_) | Type::Map(..) | Type::Struct(_)) => None,
        (b'"', _) => read_field(&string(text)?, kind),
        (_, Type::Bytes) => None,
        (_, Type::Double | Type::Decimal { .. }) => read_field(text, kind),
        // Integers lose their fraction and their highest bits.
        _ => read_field(text, kind).or_else(|| {
            let whole = low_bits(&parse_decimal(text)?.into())?;
            if kind.is_time() {
                read_field(&whole.to_string(), kind)
            } else {
                cast(&whole.into(), &Type::Bigint, kind)
            }
        }),
    }
}

/// Converts an object to a row. A field has the name of its column, or has it when converted to upper case.
pub(super) fn read_object(text: &str, columns: &[Column]) -> Option<Value> {
    let Some(members) = members(text) else { return (text.trim() == "null").then_some(Value::Null) };
    let field = |column: &Column| {
        let exact = members.iter().rfind(|(name, _)| *name == column.name);
        let is_match = |name: &str| {
            if name.is_ascii() {
                name.bytes().map(|byte| byte.to_ascii_uppercase()).eq(column.name.bytes())
            } else {
                name.chars().flat_map(char::to_uppercase).eq(column.name.chars())
            }
        };
        let found = exact.or_else(|| members.iter().rfind(|(name, _)| is_match(name)));
        found.map_or(Some(Value::Null), |(_, text)| read(text, &column.kind))
    };
    // Collecting into an `Option` would allocate twice.
    let mut is_valid = true;
    let row = Value::row(columns.iter().map(field).map(|parsed| {
        is_valid &= parsed.is_some();
        parsed.unwrap_or_default()
    }));
    is_valid.then_some(row)
}

/// Joins the JSON of elements to an array.
pub(crate) fn array(elements: impl IntoIterator<Item = String>) -> String {
    format!("[{}]", elements.into_iter().collect::<Vec<_>>().join(","))
}

/// Joins names and the JSON of fields to an object.
pub fn object(fields: impl IntoIterator<Item = (impl AsRef<str>, String)>) -> String {
    let fields = fields.into_iter().map(|(name, field)| quoted(name.as_ref()) + ":" + &field);
    format!("{{{}}}", fields.into_iter().collect::<Vec<_>>().join(","))
}

/// Returns a value as JSON. Times are numbers, and bytes are Base64.
pub fn write(value: &Value, kind: &Type) -> String {
    match (value, kind) {
        (Value::Row(all), Type::Array(element)) => array(all.iter().map(|inner| write(inner, element))),
        (Value::Row(_), Type::Map(_, kind)) => {
            object(value.entries().map(|(key, inner)| (key.to_string(), write(&inner, kind))))
        }
        (Value::Row(all), Type::Struct(fields)) => write_object(fields, all),
        (Value::Decimal(_), _) => value.to_string(),
        _ => untyped(value).to_string(),
    }
}

/// Returns a row as a JSON object.
pub fn write_object(columns: &[Column], fields: &[Value]) -> String {
    object(columns.iter().zip(fields).map(|(column, field)| (&column.name, write(field, &column.kind))))
}

/// Converts a value to JSON without its type. Every row becomes an array, and a number that JSON lacks a string.
pub fn untyped(value: &Value) -> serde_json::Value {
    match value {
        Value::Null => serde_json::Value::Null,
        Value::Bool(truth) => (*truth).into(),
        Value::Int(number) => (*number).into(),
        Value::Double(_) if value.number().is_some_and(f64::is_finite) => value.number().into(),
        Value::Row(fields) => fields.iter().map(untyped).collect(),
        _ => field_text(value).into(),
    }
}
