//! Values, keys and records.

use std::fmt;
use std::sync::Arc;

/// A timestamp in milliseconds since the Unix epoch, or a duration in milliseconds.
pub type Millis = i64;

/// The type of a column. Differs from ksqlDB: `INT` is `BIGINT`; there are no decimals, dates, maps or
/// structs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    Boolean,
    Bigint,
    Double,
    Varchar,
    /// `ARRAY<VARCHAR>`, the only supported array type. Its values are [`Value::Row`].
    Array,
    /// The type of `NULL` and of expressions with errors. It is compatible with every type.
    Unknown,
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_uppercase())
    }
}

/// A SQL value: a single field or a row of fields. Values of the same type are ordered as in SQL.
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
}

/// Flips the bits of negative doubles so that they sort in numeric order. It is its own inverse.
fn ordered(bits: i64) -> i64 {
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

impl Value {
    /// Creates a `DOUBLE`. NaN and the infinities, which JSON cannot represent, become null, and -0 becomes
    /// 0.
    pub fn double(number: f64) -> Value {
        if number.is_finite() { Value::Double(ordered((number + 0.0).to_bits() as i64)) } else { Value::Null }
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

    /// Returns the integer if the value is a `BIGINT`.
    pub fn int(&self) -> Option<i64> {
        if let Value::Int(number) = self { Some(*number) } else { None }
    }

    /// Returns the string if the value is a `VARCHAR`.
    pub fn text(&self) -> Option<&str> {
        if let Value::Text(text) = self { Some(text) } else { None }
    }

    /// Returns the value as a float if it is a `BIGINT` or a `DOUBLE`.
    pub fn number(&self) -> Option<f64> {
        match self {
            Value::Int(number) => Some(*number as f64),
            Value::Double(bits) => Some(f64::from_bits(ordered(*bits) as u64)),
            _ => None,
        }
    }

    /// Converts the value as SQL's `CAST` does. Returns `None` if it cannot be converted.
    pub fn cast(&self, to: Type) -> Option<Value> {
        Some(match (self, to) {
            (Value::Null, _)
            | (_, Type::Unknown)
            | (Value::Int(_), Type::Bigint)
            | (Value::Row(_), Type::Array)
            | (Value::Bool(_), Type::Boolean)
            | (Value::Text(_), Type::Varchar) => self.clone(),
            (_, Type::Varchar) => self.to_string().as_str().into(),
            (Value::Text(text), Type::Bigint) => Value::Int(text.trim().parse().ok()?),
            (Value::Text(text), Type::Double) => Value::double(text.trim().parse().ok()?),
            (_, Type::Array) => {
                let texts: Vec<Option<String>> = serde_json::from_str(self.text()?).ok()?;
                Value::row(texts.iter().map(|one| one.as_deref().map_or(Value::Null, Value::from)))
            }
            (_, Type::Boolean) => Value::Bool(self.text()?.to_lowercase().parse().ok()?),
            (_, Type::Bigint) => Value::Int(self.number()? as i64),
            (_, Type::Double) => Value::double(self.number()?),
        })
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(text.into())
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Null => f.write_str("null"),
            Value::Bool(truth) => write!(f, "{truth}"),
            Value::Int(number) => write!(f, "{number}"),
            Value::Double(_) => write!(f, "{:?}", self.number().unwrap_or_default()),
            Value::Text(text) => f.write_str(text),
            Value::Row(fields) => {
                write!(f, "({})", fields.iter().map(Value::to_string).collect::<Vec<_>>().join(", "))
            }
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
