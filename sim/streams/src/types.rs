//! The types of columns and expressions, and which of them can be converted to which.

use std::fmt;
use std::sync::Arc;

/// A SQL type of ksqlDB. Each variant says which [`Value`](crate::value::Value) represents it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Type {
    /// The type of the literal `NULL`. No column has it.
    Null,
    Boolean,
    /// An `Int` of 32 bits.
    Int,
    Bigint,
    /// A `Decimal` with `precision` digits, `scale` of which follow the decimal point.
    Decimal {
        precision: u32,
        scale: u32,
    },
    Double,
    String,
    Bytes,
    /// An `Int` of days since the Unix epoch.
    Date,
    /// An `Int` of milliseconds since midnight.
    Time,
    /// An `Int` of milliseconds since the Unix epoch.
    Timestamp,
    /// A `Row` of elements.
    Array(Arc<Type>),
    /// A `Row` of entries in key order, each a `Row` of the key and the value.
    Map(Arc<Type>, Arc<Type>),
    /// A `Row` of fields.
    Struct(Arc<[Column]>),
}

/// The name and type of a column, or of a field of a struct.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    /// The name, which is in upper case unless it was quoted.
    pub name: String,
    pub kind: Type,
}

impl Column {
    /// Creates a column.
    pub fn new(name: impl Into<String>, kind: Type) -> Column {
        Column { name: name.into(), kind }
    }
}

impl Type {
    /// The types without parameters, by their names. The first name of a type is the one in messages.
    pub(crate) const NAMED: [(&str, Type); 11] = [
        ("BOOLEAN", Type::Boolean),
        ("INT", Type::Int),
        ("INTEGER", Type::Int),
        ("BIGINT", Type::Bigint),
        ("DOUBLE", Type::Double),
        ("STRING", Type::String),
        ("VARCHAR", Type::String),
        ("BYTES", Type::Bytes),
        ("DATE", Type::Date),
        ("TIME", Type::Time),
        ("TIMESTAMP", Type::Timestamp),
    ];

    /// Returns the position of a numeric type in the order in which numbers are implicitly converted.
    pub(crate) fn numeric_rank(&self) -> Option<u8> {
        match self {
            Type::Int => Some(0),
            Type::Bigint => Some(1),
            Type::Decimal { .. } => Some(2),
            Type::Double => Some(3),
            _ => None,
        }
    }

    pub(crate) fn is_number(&self) -> bool {
        self.numeric_rank().is_some()
    }

    pub(crate) fn is_time(&self) -> bool {
        matches!(self, Type::Date | Type::Time | Type::Timestamp)
    }

    /// Returns whether the type is an array, a map or a struct.
    pub fn is_nested(&self) -> bool {
        matches!(self, Type::Array(_) | Type::Map(..) | Type::Struct(_))
    }

    /// Returns whether the condition holds for this type or for any type inside it.
    pub(crate) fn contains(&self, condition: &impl Fn(&Type) -> bool) -> bool {
        condition(self)
            || match self {
                Type::Array(element) => element.contains(condition),
                Type::Map(key, value) => key.contains(condition) || value.contains(condition),
                Type::Struct(fields) => fields.iter().any(|field| field.kind.contains(condition)),
                _ => false,
            }
    }

    /// Returns the digits before and after the decimal point that an integer or decimal type needs.
    pub(crate) fn digits(&self) -> Option<(u32, u32)> {
        match self {
            Type::Int => Some((10, 0)),
            Type::Bigint => Some((19, 0)),
            Type::Decimal { precision, scale } => Some((precision - scale, *scale)),
            _ => None,
        }
    }

    /// Returns the decimal type with these digits before and after the decimal point.
    pub(crate) fn decimal(whole: u32, scale: u32) -> Type {
        Type::Decimal { precision: (whole + scale).max(1), scale }
    }

    /// Returns the type with one more whole digit in each decimal.
    pub(crate) fn with_carry_digit(&self) -> Type {
        match self {
            Type::Decimal { precision, scale } => Type::Decimal { precision: precision + 1, scale: *scale },
            Type::Array(element) => Type::Array(element.with_carry_digit().into()),
            Type::Map(key, value) => Type::Map(key.clone(), value.with_carry_digit().into()),
            Type::Struct(fields) => Type::Struct(
                fields.iter().map(|field| Column::new(&field.name, field.kind.with_carry_digit())).collect(),
            ),
            other => other.clone(),
        }
    }

    /// Returns the numeric type that can hold the values of both types, if both are numeric.
    pub(crate) fn wider(&self, other: &Type) -> Option<Type> {
        let wider = if self.numeric_rank()? < other.numeric_rank()? { other } else { self };
        let Type::Decimal { .. } = wider else { return Some(wider.clone()) };
        let own = self.digits()?;
        let other = other.digits()?;
        Some(Type::decimal(own.0.max(other.0), own.1.max(other.1)))
    }

    /// Returns whether `CAST` converts this type to another.
    pub(crate) fn can_cast(&self, to: &Type) -> bool {
        if self == to || self.is_number() && to.is_number() {
            return true;
        }
        match (self, to) {
            (Type::Null, _) | (Type::Timestamp, Type::Date | Type::Time) | (Type::Date, Type::Timestamp) => {
                true
            }
            (from, Type::String) => *from != Type::Bytes,
            (Type::String, to) => !to.is_nested(),
            (Type::Array(from), Type::Array(to)) => from.can_cast(to),
            (Type::Map(key, value), Type::Map(to_key, to_value)) => {
                key.can_cast(to_key) && value.can_cast(to_value)
            }
            (Type::Struct(from), Type::Struct(to)) => from.iter().all(|field| {
                to.iter().all(|other| other.name != field.name || field.kind.can_cast(&other.kind))
            }),
            _ => false,
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Type::Decimal { precision, scale } => write!(f, "DECIMAL({precision}, {scale})"),
            Type::Array(element) => write!(f, "ARRAY<{element}>"),
            Type::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            Type::Struct(fields) => {
                write!(f, "STRUCT<{}>", fields.iter().map(Column::to_string).collect::<Vec<_>>().join(", "))
            }
            _ => f.write_str(
                Type::NAMED.iter().find(|(_, kind)| kind == self).map_or("NULL", |(name, _)| name),
            ),
        }
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name, self.kind)
    }
}
