//! Values, keys and records.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use bigdecimal::BigDecimal;

/// A timestamp in milliseconds since the Unix epoch, or a duration in milliseconds.
pub type Millis = i64;

/// A SQL value: a single field or a row of fields. Values of the same type are ordered as in SQL.
/// [`Type`](crate::types::Type) says how times and nested types are represented.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Value {
    #[default]
    Null,
    Bool(bool),
    Int(i64),
    /// A double, stored as bits that sort in numeric order. See [`Value::double`] and [`Value::number`].
    Double(i64),
    Text(Arc<str>),
    Row(Arc<[Value]>),
    /// A decimal, with the scale of its type.
    Decimal(Arc<BigDecimal>),
    Bytes(Arc<[u8]>),
    /// The third field of a map's entry, after its key and value.
    Inserted(InsertionOrder),
}

/// The number of entries that were inserted into a map before an entry. It affects the order in which Java iterates
/// over the map, but not whether two maps are equal, so all values of this type are equal.
#[derive(Debug, Clone, Copy, Eq)]
pub struct InsertionOrder(pub u32);

impl PartialEq for InsertionOrder {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Ord for InsertionOrder {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}

impl PartialOrd for InsertionOrder {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for InsertionOrder {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// Flips the bits of negative doubles so that they sort in numeric order. It is its own inverse.
fn ordered(bits: i64) -> i64 {
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

impl Value {
    /// Creates a `DOUBLE`. All NaNs become the same one, which is above every number.
    ///
    /// Differs from ksqlDB: -0 becomes 0.
    pub fn double(number: f64) -> Value {
        Value::Double(ordered(if number.is_nan() { f64::NAN } else { number + 0.0 }.to_bits() as i64))
    }

    /// Creates a map. Of entries with equal keys, the last one is kept.
    pub fn map(entries: impl IntoIterator<Item = (Value, Value)>) -> Value {
        let mut sorted = BTreeMap::new();
        for ((key, value), order) in entries.into_iter().zip(0..) {
            sorted.entry(key).or_insert((Value::Null, InsertionOrder(order))).0 = value;
        }
        Value::row(
            sorted.into_iter().map(|(key, (value, order))| Value::row([key, value, Value::Inserted(order)])),
        )
    }

    /// Returns the keys and values of a map, in key order.
    pub fn entries(&self) -> impl Iterator<Item = (Value, Value)> {
        self.fields().iter().map(|entry| (entry.field(0), entry.field(1)))
    }

    /// Creates a row from these fields.
    pub fn row(fields: impl IntoIterator<Item = Value>) -> Value {
        Value::Row(fields.into_iter().collect())
    }

    /// Returns whether the value is null.
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// Returns the fields of a row, or an empty slice for any other value.
    pub fn fields(&self) -> &[Value] {
        if let Value::Row(fields) = self { fields } else { &[] }
    }

    /// Returns the field of a row at index `n`, or null if there is none.
    pub fn field(&self, n: usize) -> Value {
        self.fields().get(n).cloned().unwrap_or_default()
    }

    /// Returns the integer that represents the value, if one does.
    pub fn int(&self) -> Option<i64> {
        if let Value::Int(number) = self { Some(*number) } else { None }
    }

    /// Returns the string if the value is a `STRING`.
    pub fn text(&self) -> Option<&str> {
        if let Value::Text(text) = self { Some(text) } else { None }
    }

    /// Returns the value as a float if it is a number.
    pub fn number(&self) -> Option<f64> {
        match self {
            Value::Int(number) => Some(*number as f64),
            Value::Double(bits) => Some(f64::from_bits(ordered(*bits) as u64)),
            Value::Decimal(number) => number.to_plain_string().parse().ok(),
            _ => None,
        }
    }

    /// Returns the value as a decimal if it is a finite number. A double gives its shortest representation.
    pub fn decimal(&self) -> Option<BigDecimal> {
        match self {
            Value::Int(number) => Some((*number).into()),
            Value::Decimal(number) => Some((**number).clone()),
            other => other.number()?.to_string().parse().ok(),
        }
    }
}

macro_rules! conversions {
    ($($from:ty: $convert:expr;)+) => {
        $(impl From<$from> for Value {
            fn from(value: $from) -> Value {
                ($convert)(value)
            }
        })+
    };
}

conversions! {
    bool: Value::Bool;
    i64: Value::Int;
    usize: |count| Value::Int(count as i64);
    f64: Value::double;
    BigDecimal: |number| Value::Decimal(Arc::new(number));
    &str: |text: &str| Value::Text(text.into());
    String: |text: String| Value::Text(text.into());
    Vec<u8>: |bytes: Vec<u8>| Value::Bytes(bytes.into());
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Value {
        value.map_or(Value::Null, Into::into)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Null => f.write_str("null"),
            Value::Bool(truth) => write!(f, "{truth}"),
            Value::Int(number) => write!(f, "{number}"),
            Value::Double(_) => write!(f, "{:?}", self.number().unwrap_or_default()),
            Value::Decimal(number) => f.write_str(&number.to_plain_string()),
            Value::Text(text) => f.write_str(text),
            Value::Bytes(bytes) => f.write_str(&BASE64_STANDARD.encode(bytes)),
            Value::Row(fields) => {
                let shown = fields.iter().filter(|field| !matches!(field, Value::Inserted(_)));
                write!(f, "({})", shown.map(Value::to_string).collect::<Vec<_>>().join(", "))
            }
            Value::Inserted(_) => Ok(()),
        }
    }
}

/// A window's start and end. The end is exclusive for tumbling and hopping windows, and inclusive for sliding
/// and session windows.
pub type Window = (Millis, Millis);

/// The key of a record or of a store's row, with its window if it has one (`Windowed`).
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// The value of the key column, or a row of values if there are several.
    pub value: Value,
    pub window: Option<Window>,
}

impl Key {
    /// Returns the same key with the given window.
    pub fn with_window(&self, window: Window) -> Key {
        Key { value: self.value.clone(), window: Some(window) }
    }
}

impl From<Value> for Key {
    fn from(value: Value) -> Key {
        Key { value, window: None }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.value)?;
        self.window.map_or(Ok(()), |(start, end)| write!(f, "@{start}/{end}"))
    }
}

/// An event of a stream, or a change of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Record {
    pub key: Key,
    /// The row. In a table, null deletes the key.
    pub value: Value,
    /// The table row that this record replaces (`Change.oldValue`).
    pub old: Value,
    pub timestamp: Millis,
}

impl Record {
    /// Creates a record with no old value.
    pub fn new(key: impl Into<Key>, value: Value, timestamp: Millis) -> Record {
        Record { key: key.into(), value, old: Value::Null, timestamp }
    }
}

/// The location of a record in its topic: `ROWPARTITION` and `ROWOFFSET`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Position {
    pub partition: i32,
    pub offset: i64,
}
