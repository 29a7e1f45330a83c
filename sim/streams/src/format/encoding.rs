//! The formats of keys and values (`KEY_FORMAT`, `VALUE_FORMAT`).

use super::json;
use crate::cast::{exactly, parse, parse_decimal, to_text};
use crate::time::DAY;
use crate::types::{Column, Type};
use crate::value::Value;

/// How the columns of a key or of a value are serialized.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// A JSON object, or the JSON of the only column if it is not wrapped.
    ///
    /// Differs from ksqlDB: a `STRING` that is not wrapped may also be plain text.
    Json { is_wrapped: bool },
    /// A JSON object with the values of a Protobuf message: a null number, string, array or map becomes its default.
    Protobuf,
    /// Fields with this delimiter, quoted as in RFC 4180. An empty field is null.
    Delimited(char),
    /// The only column.
    ///
    /// Differs from ksqlDB: a number is text, as the producers of a scenario write it.
    Kafka,
}

impl Encoding {
    /// Returns whether a row is written as a JSON object.
    pub fn is_object(self) -> bool {
        matches!(self, Encoding::Json { is_wrapped: true } | Encoding::Protobuf)
    }

    /// Deserializes a row. Returns `None` if the bytes do not match the columns.
    pub(super) fn read(self, columns: &[Column], bytes: &[u8]) -> Option<Value> {
        let text = str::from_utf8(bytes).ok()?;
        let first = columns.first().map_or(&Type::Null, |column| &column.kind);
        if columns.is_empty() {
            return Some(Value::row([]));
        }
        match self {
            Encoding::Json { is_wrapped: true } => json::read_object(text, columns),
            Encoding::Protobuf => json::read_object(text, columns).map(|row| with_defaults(&row, columns)),
            Encoding::Json { .. } => {
                let plain = || if *first == Type::String { Some(text.into()) } else { None };
                let only = json::validated(text).map_or_else(plain, |text| json::read(text, first))?;
                Some(if only.is_null() { only } else { Value::row([only]) })
            }
            Encoding::Kafka => Some(Value::row([read_field(text, first)?])),
            Encoding::Delimited(delimiter) => {
                let fields = split(text, delimiter).filter(|fields| fields.len() == columns.len())?;
                let read = |(field, column): (&String, &Column)| match field.as_str() {
                    "" => Some(Value::Null),
                    field => read_field(field, &column.kind),
                };
                fields.iter().zip(columns).map(read).collect::<Option<_>>().map(Value::Row)
            }
        }
    }

    /// Serializes a row. Returns `None` if its only field is null and the format has no way to write that.
    pub(super) fn write(self, columns: &[Column], fields: &[Value]) -> Option<Vec<u8>> {
        let only = || fields.first().filter(|field| !field.is_null());
        let text = match self {
            Encoding::Json { is_wrapped: true } => json::write_object(columns, fields),
            Encoding::Protobuf => {
                json::write_object(columns, with_defaults(&Value::row(fields.to_vec()), columns).fields())
            }
            Encoding::Json { .. } => json::write(only()?, &columns[0].kind),
            Encoding::Kafka => field_text(only()?),
            Encoding::Delimited(delimiter) => {
                let texts = fields.iter().map(|field| {
                    if field.is_null() { String::new() } else { quoted(field_text(field), delimiter) }
                });
                texts.into_iter().collect::<Vec<_>>().join(&delimiter.to_string())
            }
        };
        Some(text.into_bytes())
    }
}

/// Replaces the nulls of a row that Protobuf cannot represent.
fn with_defaults(row: &Value, columns: &[Column]) -> Value {
    let field = |(n, column): (usize, &Column)| or_default(&row.field(n), &column.kind);
    if row.is_null() { Value::Null } else { Value::row(columns.iter().enumerate().map(field)) }
}

/// Returns a value with Protobuf's defaults. Structs, decimals and times are messages, which can be absent.
fn or_default(value: &Value, kind: &Type) -> Value {
    match (value, kind) {
        (_, Type::Struct(fields)) => with_defaults(value, fields),
        (_, Type::Array(element)) => {
            Value::row(value.fields().iter().map(|inner| or_default(inner, element)))
        }
        (_, Type::Map(_, kind)) => {
            Value::map(value.entries().map(|(key, inner)| (key, or_default(&inner, kind))))
        }
        (Value::Null, Type::Boolean) => false.into(),
        (Value::Null, Type::Int | Type::Bigint) => Value::Int(0),
        (Value::Null, Type::Double) => Value::double(0.0),
        (Value::Null, Type::String) => "".into(),
        (Value::Null, Type::Bytes) => Vec::<u8>::new().into(),
        _ => value.clone(),
    }
}

/// Parses a field that is not nested. Unlike in a cast, times are numbers and decimals are not rounded.
pub(super) fn read_field(text: &str, kind: &Type) -> Option<Value> {
    match kind {
        Type::Boolean => Some(text.eq_ignore_ascii_case("true").into()),
        Type::Double => text.trim().parse().ok().map(Value::double),
        Type::Decimal { .. } => exactly(&parse_decimal(text)?, kind),
        Type::Time => text.parse().ok().filter(|time| (0..DAY).contains(time)).map(Value::Int),
        Type::Date | Type::Timestamp => parse(text, &Type::Bigint),
        _ => parse(text, kind),
    }
}

/// Returns the text of a field that is not nested, in which a time is its number.
pub(super) fn field_text(field: &Value) -> String {
    to_text(field, &Type::Null)
}

fn quoted(text: String, delimiter: char) -> String {
    let is_special = text.contains([delimiter, '"', '\r', '\n'])
        || text.starts_with(|first| first <= '#')
        || text.ends_with(|last| last <= ' ');
    if is_special { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
}

/// Returns the fields of the first line. Returns `None` if its quotes are malformed.
fn split(text: &str, delimiter: char) -> Option<Vec<String>> {
    let mut fields = Vec::new();
    let mut rest = text.chars().peekable();
    let is_end = |next: &char| [delimiter, '\r', '\n'].contains(next);
    loop {
        let mut field = String::new();
        if rest.next_if_eq(&'"').is_some() {
            while let Some(next) = rest.next() {
                // Two quotes stand for one.
                let is_closing_quote = next == '"' && rest.next_if_eq(&'"').is_none();
                if is_closing_quote {
                    break;
                }
                field.push(next);
            }
        } else {
            field.extend(std::iter::from_fn(|| rest.next_if(|next| !is_end(next))));
        }
        fields.push(field);
        match rest.next() {
            Some(next) if next == delimiter => {}
            next => return next.as_ref().is_none_or(is_end).then_some(fields),
        }
    }
}
