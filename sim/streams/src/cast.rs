//! Conversions between types: `CAST`, and the text of a value as Java writes it.

use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bigdecimal::num_bigint::BigInt;
use bigdecimal::{BigDecimal, RoundingMode, ToPrimitive};

use crate::time::{self, DAY};
use crate::types::Type;
use crate::value::Value;

/// The most digits of a decimal. Source: this project's choice.
pub(crate) const MAX_PRECISION: u32 = 1_000;

/// Converts a value as `CAST` does. Returns `None` if it is malformed or too large for the new type.
pub(crate) fn cast(value: &Value, from: &Type, to: &Type) -> Option<Value> {
    Some(match (value, from, to) {
        (Value::Null, ..) => Value::Null,
        (_, _, Type::String) => to_text(value, from).into(),
        (Value::Text(text), ..) => parse(text.trim(), to)?,
        (_, Type::Timestamp, Type::Date) => value.int()?.div_euclid(DAY).into(),
        (_, Type::Timestamp, Type::Time) => value.int()?.rem_euclid(DAY).into(),
        (_, Type::Date, Type::Timestamp) => value.int()?.checked_mul(DAY)?.into(),
        (Value::Double(_), _, Type::Int) => i64::from(value.number()? as i32).into(),
        (Value::Double(_), _, Type::Bigint) => (value.number()? as i64).into(),
        (_, _, Type::Int) => i64::from(low_bits(value)? as i32).into(),
        (_, _, Type::Bigint) => low_bits(value)?.into(),
        (_, _, Type::Double) => value.number()?.into(),
        (Value::Double(_), _, Type::Decimal { precision, .. }) => {
            let exact = BigDecimal::try_from(value.number()?).ok()?;
            rounded(&exact.with_prec((*precision).into()), to)?
        }
        (_, _, Type::Decimal { .. }) => rounded(&value.decimal()?, to)?,
        (Value::Row(_), ..) => cast_nested(value, from, to)?,
        _ => value.clone(),
    })
}

fn cast_nested(value: &Value, from: &Type, to: &Type) -> Option<Value> {
    match (from, to) {
        (Type::Array(from), Type::Array(to)) => {
            value.fields().iter().map(|inner| cast(inner, from, to)).collect::<Option<_>>().map(Value::Row)
        }
        (Type::Map(from_key, from), Type::Map(to_key, to)) => {
            let entry = |(key, inner)| cast(&key, from_key, to_key).zip(cast(&inner, from, to));
            value.entries().map(entry).collect::<Option<Vec<_>>>().map(Value::map)
        }
        (Type::Struct(from), Type::Struct(to)) => {
            let fields = to.iter().map(|field| match from.iter().position(|old| old.name == field.name) {
                Some(n) => cast(&value.field(n), &from[n].kind, &field.kind),
                None => Some(Value::Null),
            });
            fields.collect::<Option<_>>().map(Value::Row)
        }
        _ => None,
    }
}

/// Returns the lowest 64 bits of the whole part of an integer or decimal.
pub(crate) fn low_bits(value: &Value) -> Option<i64> {
    value.int().or_else(|| {
        let (whole, _) = value.decimal()?.with_scale(0).into_bigint_and_exponent();
        (whole & BigInt::from(u64::MAX)).to_u64().map(|bits| bits as i64)
    })
}

/// Parses the text of a value that is not nested.
pub(crate) fn parse(text: &str, to: &Type) -> Option<Value> {
    Some(match to {
        Type::Boolean => parse_boolean(text).unwrap_or(false).into(),
        Type::Int => i64::from(text.parse::<i32>().ok()?).into(),
        Type::Bigint => Value::Int(text.parse().ok()?),
        Type::Double => Value::double(text.parse().ok().filter(|number: &f64| number.is_finite())?),
        Type::Decimal { .. } => rounded(&parse_decimal(text)?, to)?,
        Type::Bytes => decode_base64(text)?.into(),
        Type::Date => time::parse_iso_date(text)?.into(),
        Type::Time => time::parse_iso_time(text)?.into(),
        Type::Timestamp => time::parse_iso_timestamp(text)?.into(),
        _ => text.into(),
    })
}

/// Decodes Base64, in which the padding is optional.
pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let config = GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    GeneralPurpose::new(&base64::alphabet::STANDARD, config).decode(text).ok()
}

/// Parses any beginning of `true`, `yes`, `false` or `no`.
pub(crate) fn parse_boolean(text: &str) -> Option<bool> {
    let text = text.trim().to_lowercase();
    let mut words = [("true", true), ("yes", true), ("false", false), ("no", false)].into_iter();
    words.find(|(word, _)| !text.is_empty() && word.starts_with(&text)).map(|(_, truth)| truth)
}

/// Parses a decimal whose digits and exponent are within [`MAX_PRECISION`].
pub(crate) fn parse_decimal(text: &str) -> Option<BigDecimal> {
    let limit = u64::from(MAX_PRECISION);
    if text.len() as u64 > limit || text.contains('_') {
        return None;
    }
    let number: BigDecimal = text.parse().ok()?;
    (number.fractional_digit_count().unsigned_abs() <= limit).then_some(number)
}

/// Returns the narrowest decimal type of a number.
pub(crate) fn type_of_decimal(number: &BigDecimal) -> Type {
    let scale = number.fractional_digit_count();
    Type::decimal((number.digits() as i64 - scale).max(1) as u32, scale.max(0) as u32)
}

/// Rounds a number half up to the scale of a decimal type. Returns `None` if it has too many whole digits.
pub(crate) fn rounded(number: &BigDecimal, to: &Type) -> Option<Value> {
    let (whole, scale) = to.digits()?;
    let limit = BigDecimal::new(1.into(), -i64::from(whole));
    if number.abs() < limit {
        Some(number.with_scale_round(scale.into(), RoundingMode::HalfUp).into())
    } else {
        None
    }
}

/// Converts a number to a decimal type. Returns `None` if that would change it.
pub(crate) fn exactly(number: &BigDecimal, to: &Type) -> Option<Value> {
    rounded(number, to).filter(|value| value.decimal().as_ref() == Some(number))
}

/// Returns the text of a value, as `CAST(value AS STRING)` does.
pub(crate) fn to_text(value: &Value, kind: &Type) -> String {
    let list = |parts: &mut dyn Iterator<Item = String>, separator| {
        parts.into_iter().collect::<Vec<_>>().join(separator)
    };
    match (value, kind) {
        (Value::Int(count), _) if kind.is_time() => {
            time::iso_text(*count, kind).unwrap_or_else(|| value.to_string())
        }
        (Value::Double(_), _) => double_text(value.number().unwrap_or_default()),
        (Value::Row(all), Type::Array(element)) => {
            format!("[{}]", list(&mut all.iter().map(|inner| to_text(inner, element)), ", "))
        }
        (Value::Row(_), Type::Map(key_kind, kind)) => {
            let entry = |(key, inner)| format!("{}={}", to_text(&key, key_kind), to_text(&inner, kind));
            format!("{{{}}}", list(&mut in_hash_order(value).into_iter().map(entry), ", "))
        }
        (Value::Row(all), Type::Struct(fields)) => {
            let non_null = fields.iter().zip(all.iter()).filter(|(_, inner)| !inner.is_null());
            let mut texts =
                non_null.map(|(field, inner)| format!("{}={}", field.name, to_text(inner, &field.kind)));
            format!("Struct{{{}}}", list(&mut texts, ","))
        }
        _ => value.to_string(),
    }
}

/// Formats a number as Java's `Double.toString` does.
fn double_text(number: f64) -> String {
    if number.is_infinite() {
        return format!("{}Infinity", if number < 0.0 { "-" } else { "" });
    }
    if number == 0.0 || number.is_nan() || (1e-3..1e7).contains(&number.abs()) {
        return format!("{number:?}");
    }
    let text = format!("{number:E}");
    if text.contains('.') { text } else { text.replace('E', ".0E") }
}

/// Returns the entries of a map in the order of Java's `HashMap`, in which ksqlDB lists them.
///
/// Differs from ksqlDB: there the order also depends on the capacity with which a function creates a map.
pub(crate) fn in_hash_order(map: &Value) -> Vec<(Value, Value)> {
    let buckets = (map.fields().len() * 4).div_ceil(3).next_power_of_two();
    let bucket = |key: &Value| {
        let step = |hash: u32, unit: u16| hash.wrapping_mul(31).wrapping_add(unit.into());
        let hash =
            key.int().map_or_else(|| key.to_string().encode_utf16().fold(0, step), |whole| whole as u32);
        (hash ^ hash >> 16) as usize % buckets
    };
    let order = |entry: &Value| if let Value::Inserted(order) = entry.field(2) { order.0 } else { 0 };
    let mut entries = map.fields().to_vec();
    entries.sort_by_key(|entry| (bucket(&entry.field(0)), order(entry)));
    entries.iter().map(|entry| (entry.field(0), entry.field(1))).collect()
}
