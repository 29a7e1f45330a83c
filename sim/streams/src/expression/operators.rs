//! The operators that evaluate all of their arguments.

use std::cmp::Ordering;

use bigdecimal::{BigDecimal, Zero};

use super::{Call, Operator};
use crate::cast::{cast, exactly, parse};
use crate::types::Type;
use crate::value::Value;

/// Applies an operator to the values of its arguments. Returns `None` if it fails.
pub(super) fn apply(call: &Call, values: &[Value]) -> Option<Value> {
    let first = &values[0];
    let has_null = |n: usize| values[0].is_null() || values[n].is_null();
    let order = |n: usize| compare(first, &call.types[0], &values[n], &call.types[n]);
    // As in Java, NaN is neither below, equal to nor above a number.
    let has_nan = |n: usize| [first, &values[n]].contains(&&Value::double(f64::NAN));
    let holds =
        |n, accepted: &dyn Fn(Ordering) -> bool| Some(!has_null(n) && !has_nan(n) && accepted(order(n)?));
    Some(match call.operator {
        Operator::Arithmetic(symbol) => arithmetic(symbol, first, &values[1], &call.result)?,
        Operator::Compare(accepted) => holds(1, &|order| accepted.contains(&order))?.into(),
        Operator::Between => (holds(1, &Ordering::is_ge)? && holds(2, &Ordering::is_le)?).into(),
        Operator::IsDistinct if has_null(1) => (*first != values[1]).into(),
        Operator::IsDistinct => holds(1, &Ordering::is_ne)?.into(),
        Operator::In => (!first.is_null() && values[1..].contains(first)).into(),
        Operator::Like(escape) => is_like(first.text()?, values[1].text()?, escape)?.into(),
        Operator::IsNull => first.is_null().into(),
        Operator::Field(n) => first.field(n),
        Operator::Subscript if matches!(call.types[0], Type::Map(..)) => {
            first.entries().find(|(key, _)| *key == values[1]).map(|(_, value)| value).into()
        }
        Operator::Subscript => {
            let n = values[1].int()?;
            let n = if n < 0 { first.fields().len() as i64 + n } else { n - 1 };
            usize::try_from(n).map_or(Value::Null, |n| first.field(n))
        }
        _ => return None,
    })
}

/// Integers wrap on overflow, and a decimal result must be exact.
fn arithmetic(symbol: char, left: &Value, right: &Value, result: &Type) -> Option<Value> {
    match result {
        // As in Java, a null operand is concatenated as the text "null".
        Type::String => Some(format!("{left}{right}").into()),
        Type::Double => Some(calculate(symbol, left.number()?, right.number()?).into()),
        Type::Decimal { .. } => {
            let right = right.decimal().filter(|divisor| !divisor.is_zero() || !"/%".contains(symbol))?;
            exactly(&calculate::<BigDecimal>(symbol, left.decimal()?, right), result)
        }
        _ => {
            let right = right.int().filter(|divisor| *divisor != 0 || !"/%".contains(symbol))?;
            let wide = calculate(symbol, i128::from(left.int()?), right.into());
            Some(Value::Int(if *result == Type::Int { (wide as i32).into() } else { wide as i64 }))
        }
    }
}

fn calculate<T: bigdecimal::Num>(symbol: char, left: T, right: T) -> T {
    match symbol {
        '+' => left + right,
        '-' => left - right,
        '*' => left * right,
        '/' => left / right,
        _ => left % right,
    }
}

/// Compares two values that are not null. Returns `None` if one is a string that is not the time that the other needs.
fn compare(left: &Value, left_kind: &Type, right: &Value, right_kind: &Type) -> Option<Ordering> {
    let is_decimal = |kind: &Type| matches!(kind, Type::Decimal { .. });
    Some(if left_kind == right_kind {
        left.cmp(right)
    } else if is_decimal(left_kind) || is_decimal(right_kind) {
        left.decimal()?.cmp(&right.decimal()?)
    } else {
        match (left_kind, right_kind) {
            (Type::Double, _) | (_, Type::Double) => left.number()?.total_cmp(&right.number()?),
            (Type::String, _) => parse(left.text()?, right_kind)?.cmp(right),
            (_, Type::String) => left.cmp(&parse(right.text()?, left_kind)?),
            (Type::Date, _) => cast(left, left_kind, right_kind)?.cmp(right),
            (_, Type::Date) => left.cmp(&cast(right, right_kind, left_kind)?),
            _ => left.cmp(right),
        }
    })
}

/// Returns whether the text matches, or `None` if the pattern ends with its escape character.
fn is_like(text: &str, pattern: &str, escape: Option<char>) -> Option<bool> {
    let text: Vec<_> = text.chars().collect();
    let mut pattern = pattern.chars();
    // The lengths of the text's prefixes that the pattern so far can match, in ascending order.
    let mut lengths = vec![0];
    while let Some(next) = pattern.next() {
        let (wanted, is_literal) = if Some(next) == escape { (pattern.next()?, true) } else { (next, false) };
        let fits =
            |at: &usize| text.get(*at).is_some_and(|found| wanted == '_' && !is_literal || *found == wanted);
        lengths = match (wanted, lengths.first()) {
            ('%', Some(least)) if !is_literal => (*least..=text.len()).collect(),
            _ => lengths.into_iter().filter(fits).map(|at| at + 1).collect(),
        };
    }
    Some(lengths.contains(&text.len()))
}
