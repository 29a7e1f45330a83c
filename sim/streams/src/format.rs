//! Serialization of records. User topics follow their declared schema, and internal topics use a binary
//! format of this project.
//!
//! Differs from ksqlDB: a key is written as text whatever its type, a multi-column key is a JSON array, and a
//! window is appended as `@start/end`. `DELIMITED` does not support quoting.

use serde_json::Value as Json;

use crate::value::{Key, Millis, Record, Type, Value};

/// The serialization format of record values (`VALUE_FORMAT`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// A JSON object. Field names match case-insensitively.
    Json,
    /// Comma-separated fields. An empty field is null.
    Delimited,
    /// The text of the only column.
    Kafka,
}

/// A column's name and type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub kind: Type,
}

/// The columns and serialization format of a user topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schema {
    pub keys: Vec<Column>,
    pub values: Vec<Column>,
    pub format: Format,
    pub is_windowed: bool,
    /// The index of the value column that holds the record's event time (`TIMESTAMP`), if any.
    pub timestamp: Option<usize>,
}

/// A serialized record, as stored in Kafka.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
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
            Codec::Declared(schema) => {
                let mut bytes = key_bytes(&key.value);
                if let (Some(bytes), Some((start, end))) = (&mut bytes, key.window) {
                    bytes.extend(format!("@{start}/{end}").bytes());
                }
                (bytes, non_null.and_then(|row| schema.write(row)))
            }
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
        let (key, value, timestamp) = (raw.key.as_deref(), raw.value.as_deref(), raw.timestamp);
        match self {
            Codec::Declared(schema) => {
                let key = key.map_or(Some(Key::default()), |key| schema.read_key(key))?;
                let row = value.map_or(Some(Value::Null), |value| schema.read(value))?;
                let column = schema.timestamp.filter(|_| !row.is_null());
                let timestamp = column.map_or(Some(timestamp), |column| row.field(column).int())?;
                (0..MAX_TIMESTAMP).contains(&timestamp).then(|| Record::new(key, row, timestamp))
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
pub fn key_bytes(key: &Value) -> Option<Vec<u8>> {
    match key {
        Value::Null => None,
        Value::Text(text) => Some(text.as_bytes().to_vec()),
        other => Some(to_json(other).to_string().into_bytes()),
    }
}

impl Schema {
    /// Returns the number of fields in the rows that [`Schema::widen`] produces.
    pub fn width(&self) -> usize {
        self.keys.len() + self.values.len() + 1
    }

    /// Returns the values of a key's columns.
    pub fn key_fields(&self, key: &Key) -> impl Iterator<Item = Value> {
        (0..self.keys.len())
            .map(|n| if self.keys.len() == 1 { key.value.clone() } else { key.value.field(n) })
    }

    /// Converts a record to the form that queries see, whose row has the key columns, the value columns and
    /// `ROWTIME`.
    pub fn widen(&self, record: Record) -> Record {
        if record.value.is_null() {
            return record;
        }
        let fields = self.key_fields(&record.key).chain(record.value.fields().iter().cloned());
        Record { value: Value::row(fields.chain([Value::Int(record.timestamp)])), ..record }
    }

    fn read_key(&self, bytes: &[u8]) -> Option<Key> {
        let (mut text, mut window) = (str::from_utf8(bytes).ok()?, None);
        if self.is_windowed {
            let (key, bounds) = text.rsplit_once('@')?;
            let (start, end) = bounds.split_once('/')?;
            (text, window) = (key, Some((start.parse().ok()?, end.parse().ok()?)));
        }
        let value = match &self.keys[..] {
            [] => Value::Null,
            [only] => Value::from(text).cast(only.kind)?,
            several => typed(several, serde_json::from_str::<Vec<Json>>(text).ok()?.iter().map(from_json))?,
        };
        Some(Key { value, window })
    }

    fn read(&self, bytes: &[u8]) -> Option<Value> {
        let text = str::from_utf8(bytes).ok()?;
        match self.format {
            Format::Kafka => typed(&self.values, [text.into()].into_iter()),
            Format::Delimited => typed(
                &self.values,
                text.split(',').map(|one| if one.is_empty() { Value::Null } else { one.into() }),
            ),
            Format::Json => {
                let object: serde_json::Map<String, Json> = serde_json::from_str(text).ok()?;
                let field = |column: &Column| {
                    let found = object.iter().find(|(name, _)| name.eq_ignore_ascii_case(&column.name));
                    found.map_or(Value::Null, |(_, field)| from_json(field))
                };
                typed(&self.values, self.values.iter().map(field))
            }
        }
    }

    fn write(&self, row: &Value) -> Option<Vec<u8>> {
        let text = |field: &Value| if field.is_null() { String::new() } else { field.to_string() };
        match self.format {
            Format::Kafka => key_bytes(&row.field(0)),
            Format::Delimited => {
                Some(row.fields().iter().map(text).collect::<Vec<_>>().join(",").into_bytes())
            }
            Format::Json => Some(self.object(row).to_string().into_bytes()),
        }
    }

    /// Converts a row of value columns to a JSON object with the columns' names.
    pub fn object(&self, row: &Value) -> Json {
        let fields =
            self.values.iter().zip(row.fields()).map(|(column, one)| (column.name.clone(), to_json(one)));
        if row.is_null() { Json::Null } else { Json::Object(fields.collect()) }
    }
}

/// Builds a row by casting the fields to the columns' types. Returns `None` if the counts differ or a cast
/// fails.
fn typed(columns: &[Column], mut fields: impl Iterator<Item = Value>) -> Option<Value> {
    let row = columns.iter().map(|column| fields.next()?.cast(column.kind)).collect::<Option<_>>()?;
    fields.next().is_none().then_some(Value::Row(row))
}

/// Converts a value to JSON. A row becomes an array.
pub fn to_json(value: &Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(truth) => (*truth).into(),
        Value::Int(number) => (*number).into(),
        Value::Double(_) => value.number().into(),
        Value::Text(text) => (**text).into(),
        Value::Row(fields) => fields.iter().map(to_json).collect(),
    }
}

/// Converts JSON to a value. Arrays and objects become their JSON text.
fn from_json(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(truth) => Value::Bool(*truth),
        Json::Number(one) => {
            one.as_i64().map(Value::Int).or(one.as_f64().map(Value::double)).unwrap_or_default()
        }
        Json::String(text) => text.as_str().into(),
        nested => nested.to_string().as_str().into(),
    }
}

/// Serializes each value as a type letter followed by its big-endian payload.
fn pack(values: &[&Value]) -> Vec<u8> {
    fn put(value: &Value, out: &mut Vec<u8>) {
        let mut head = |letter: u8, rest: &[u8]| {
            out.push(letter);
            out.extend_from_slice(rest);
        };
        match value {
            Value::Null => head(b'n', &[]),
            Value::Bool(truth) => head(b'b', &[u8::from(*truth)]),
            Value::Int(number) => head(b'i', &number.to_be_bytes()),
            Value::Double(bits) => head(b'd', &bits.to_be_bytes()),
            Value::Text(text) => {
                head(b't', &(text.len() as u32).to_be_bytes());
                out.extend_from_slice(text.as_bytes());
            }
            Value::Row(fields) => {
                head(b'r', &(fields.len() as u32).to_be_bytes());
                fields.iter().for_each(|field| put(field, out));
            }
        }
    }
    let mut out = Vec::with_capacity(64);
    values.iter().for_each(|value| put(value, &mut out));
    out
}

fn unpack(rest: &mut &[u8]) -> Option<Value> {
    fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
        rest.split_off(..N)?.try_into().ok()
    }
    Some(match &take(rest)? {
        b"n" => Value::Null,
        b"b" => Value::Bool(take(rest)? == [1]),
        b"i" => Value::Int(i64::from_be_bytes(take(rest)?)),
        b"d" => Value::Double(i64::from_be_bytes(take(rest)?)),
        b"t" => {
            let length = u32::from_be_bytes(take(rest)?) as usize;
            str::from_utf8(rest.split_off(..length)?).ok()?.into()
        }
        b"r" => {
            Value::Row((0..u32::from_be_bytes(take(rest)?)).map(|_| unpack(rest)).collect::<Option<_>>()?)
        }
        _ => return None,
    })
}
