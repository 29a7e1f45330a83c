//! Serialization of records. User topics follow their declared schema, and internal topics use a binary
//! format of this project.
//!
//! | file | purpose |
//! |---|---|
//! | `encoding.rs` | the formats of keys and values |
//! | `json.rs` | values as JSON |
//! | `binary.rs` | the format of internal topics |
//!
//! Differs from ksqlDB: a window is appended to its key as `@start/end`.

mod binary;
mod encoding;
pub mod json;

use jiff::tz::TimeZone;

use self::binary::{pack, unpack};
pub use self::encoding::Encoding;
use crate::cast::to_text;
use crate::time::{LETTERS, Pattern};
use crate::types::Column;
use crate::value::{Key, Millis, Position, Record, Value};

/// The columns and serialization format of a user topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schema {
    pub keys: Vec<Column>,
    pub values: Vec<Column>,
    pub key_encoding: Encoding,
    pub value_encoding: Encoding,
    pub is_windowed: bool,
    pub timestamp: Option<TimestampColumn>,
    /// Whether the rows that queries see have `ROWPARTITION` and `ROWOFFSET`. They are left out unless the script uses them.
    pub has_position: bool,
}

/// The column that holds a record's event time (`TIMESTAMP`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimestampColumn {
    /// The index among the key columns followed by the value columns.
    pub index: usize,
    /// The pattern of a `STRING` column (`TIMESTAMP_FORMAT`).
    pub pattern: Option<String>,
}

/// A serialized record, as stored in Kafka.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RawRecord {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub timestamp: Millis,
}

/// The limit from which timestamps (beyond the year 10000) are treated as invalid, so that window arithmetic
/// cannot overflow. Source: this project's choice.
pub const MAX_TIMESTAMP: Millis = 1 << 48;

/// The serialization of one topic's records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Codec {
    /// A source or sink topic with a declared schema. A record's row holds the value columns.
    Declared(Schema),
    /// A repartition topic. The value holds the whole record, including the old row that it replaces.
    Repartition,
    /// A changelog topic. A record holds a store's key and row, and a tombstone deletes the row.
    Changelog,
}

impl Codec {
    /// Serializes a record.
    pub fn encode(&self, record: &Record) -> RawRecord {
        let Record { key, value, old, timestamp } = record;
        let non_null = (!value.is_null()).then_some(value);
        let (key, value) = match self {
            Codec::Declared(schema) => (
                schema.write_key(key),
                non_null.and_then(|row| schema.value_encoding.write(&schema.values, row.fields())),
            ),
            Codec::Repartition => (key_bytes(&key.value), Some(pack(&[&key.value, value, old]))),
            Codec::Changelog => {
                let key = match key.window {
                    Some((start, end)) => pack(&[&key.value, &Value::Int(start), &Value::Int(end)]),
                    None => pack(&[&key.value]),
                };
                (Some(key), non_null.map(|row| pack(&[row])))
            }
        };
        RawRecord { key, value, timestamp: *timestamp }
    }

    /// Deserializes a record. Returns `None` if it is malformed or has no valid timestamp. ksqlDB skips such
    /// records.
    pub fn decode(&self, raw: &RawRecord) -> Option<Record> {
        let key = raw.key.as_deref();
        let value = raw.value.as_deref();
        let timestamp = raw.timestamp;
        match self {
            Codec::Declared(schema) => {
                let key = key.map_or(Some(Key::default()), |key| schema.read_key(key))?;
                let row = value
                    .map_or(Some(Value::Null), |value| schema.value_encoding.read(&schema.values, value))?;
                let column = if row.is_null() { None } else { schema.timestamp.as_ref() };
                let timestamp =
                    column.map_or(Some(timestamp), |column| schema.event_time(column, &key, &row))?;
                if (0..MAX_TIMESTAMP).contains(&timestamp) {
                    Some(Record::new(key, row, timestamp))
                } else {
                    None
                }
            }
            Codec::Repartition => {
                let rest = &mut value?;
                Some(Record {
                    key: unpack(rest)?.into(),
                    value: unpack(rest)?,
                    old: unpack(rest)?,
                    timestamp,
                })
            }
            Codec::Changelog => {
                let rest = &mut key?;
                let mut key = Key::from(unpack(rest)?);
                if !rest.is_empty() {
                    key.window = Some((unpack(rest)?.int()?, unpack(rest)?.int()?));
                }
                Some(Record::new(
                    key,
                    value.map_or(Some(Value::Null), |mut row| unpack(&mut row))?,
                    timestamp,
                ))
            }
        }
    }
}

/// Returns the bytes from which a key's partition is computed: the key without its window
/// (`WindowedStreamPartitioner`).
///
/// Differs from ksqlDB: they do not depend on the key's format, so topics of different formats are co-partitioned.
pub fn key_bytes(key: &Value) -> Option<Vec<u8>> {
    match key {
        Value::Null => None,
        Value::Text(text) => Some(text.as_bytes().to_vec()),
        other => Some(json::untyped(other).to_string().into_bytes()),
    }
}

impl Schema {
    /// Creates a schema with JSON values, and keys that are plain text if they have one column.
    pub fn new(keys: Vec<Column>, values: Vec<Column>) -> Schema {
        let key_encoding = match &keys[..] {
            [only] if !only.kind.is_nested() => Encoding::Kafka,
            _ => Encoding::Json { is_wrapped: keys.len() > 1 },
        };
        let value_encoding = Encoding::Json { is_wrapped: true };
        Schema {
            keys,
            values,
            key_encoding,
            value_encoding,
            is_windowed: false,
            timestamp: None,
            has_position: false,
        }
    }

    /// Returns the values of a key's columns.
    pub fn key_fields(&self, key: &Key) -> impl Iterator<Item = Value> {
        (0..self.keys.len())
            .map(|n| if self.keys.len() == 1 { key.value.clone() } else { key.value.field(n) })
    }

    /// Converts a record to the form that queries see, whose row has the key columns, the value columns, `ROWTIME` and,
    /// if the schema has them, `ROWPARTITION` and `ROWOFFSET`.
    pub fn widen(&self, record: Record, position: Position) -> Record {
        if record.value.is_null() {
            return record;
        }
        let pseudo = [record.timestamp, position.partition.into(), position.offset].map(Value::Int);
        let fields = self.key_fields(&record.key).chain(record.value.fields().iter().cloned());
        let value = Value::row(fields.chain(pseudo.into_iter().take(if self.has_position { 3 } else { 1 })));
        Record { value, ..record }
    }

    /// Returns a key as JSON: an object, or the value of its only column unless the format is Protobuf.
    pub fn key_json(&self, key: &Key) -> String {
        match &self.keys[..] {
            [only] if self.key_encoding == Encoding::Protobuf && !key.value.is_null() => {
                json::write_object(std::slice::from_ref(only), std::slice::from_ref(&key.value))
            }
            [only] => json::write(&key.value, &only.kind),
            several => {
                if key.value.is_null() {
                    "null".to_owned()
                } else {
                    json::write_object(several, key.value.fields())
                }
            }
        }
    }

    /// Returns a row of value columns as JSON: an object, unless the format is JSON without one.
    pub fn value_json(&self, row: &Value) -> String {
        if row.is_null() {
            return "null".to_owned();
        }
        match self.value_encoding {
            Encoding::Json { is_wrapped: false } => json::write(&row.field(0), &self.values[0].kind),
            _ => json::write_object(&self.values, row.fields()),
        }
    }

    fn write_key(&self, key: &Key) -> Option<Vec<u8>> {
        if key.value.is_null() || self.keys.is_empty() {
            return None;
        }
        let fields: Vec<_> = self.key_fields(key).collect();
        let mut bytes = self.key_encoding.write(&self.keys, &fields)?;
        bytes.extend(key.window.iter().flat_map(|(start, end)| format!("@{start}/{end}").into_bytes()));
        Some(bytes)
    }

    fn read_key(&self, mut bytes: &[u8]) -> Option<Key> {
        let mut window = None;
        if self.is_windowed {
            let (key, bounds) = str::from_utf8(bytes).ok()?.rsplit_once('@')?;
            let (start, end) = bounds.split_once('/')?;
            bytes = key.as_bytes();
            window = Some((start.parse().ok()?, end.parse().ok()?));
        }
        let value = match self.keys.len() {
            0 => Value::Null,
            // Also without its message, because a producer computes the partition from the key as it writes it.
            1 if self.key_encoding == Encoding::Protobuf && !bytes.starts_with(b"{") => {
                Encoding::Json { is_wrapped: false }.read(&self.keys, bytes)?.field(0)
            }
            1 => self.key_encoding.read(&self.keys, bytes)?.field(0),
            _ => self.key_encoding.read(&self.keys, bytes)?,
        };
        Some(Key { value, window })
    }

    fn event_time(&self, column: &TimestampColumn, key: &Key, row: &Value) -> Option<Millis> {
        let value = self.key_fields(key).chain(row.fields().iter().cloned()).nth(column.index)?;
        match &column.pattern {
            Some(pattern) => Pattern::new(pattern, LETTERS)?.parse(value.text()?, &TimeZone::UTC),
            None => value.int(),
        }
    }
}

/// Returns the text of each field for a table, in which nested values are JSON.
pub fn cells<'a>(
    columns: impl IntoIterator<Item = &'a Column>,
    fields: impl IntoIterator<Item = Value>,
) -> impl Iterator<Item = String> {
    let cell = |(Column { kind, .. }, field): (&Column, Value)| {
        if kind.is_nested() { json::write(&field, kind) } else { to_text(&field, kind) }
    };
    columns.into_iter().zip(fields).map(cell)
}
