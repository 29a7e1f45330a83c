//! How the aggregates of a group change when a row is added or subtracted, or when two sessions merge.

use std::collections::BTreeMap;

use crate::query::{Aggregate, Grouping, Limit};
use crate::value::{Key, Value};

/// Returns a group's aggregates after adding one row. A new group is null.
pub(super) fn add_row(grouping: &Grouping, group: &Value, row: &Value) -> Value {
    let aggregates = grouping.aggregates.iter().enumerate();
    Value::row(aggregates.map(|(n, (aggregate, argument))| {
        match (aggregate, argument.eval(&Key::default(), row)) {
            (Aggregate::Earliest { keeps_nulls: true }, next) if group.is_null() => next,
            (_, next) => add(*aggregate, group.field(n), next),
        }
    }))
}

/// Returns the aggregates of a table's group after subtracting one of its rows.
pub(super) fn subtract_row(grouping: &Grouping, group: &Value, row: &Value) -> Value {
    Value::row(grouping.aggregates.iter().enumerate().map(|(n, (aggregate, argument))| {
        let so_far = group.field(n);
        let old = argument.eval(&Key::default(), row);
        match aggregate {
            Aggregate::Count => sum(&so_far, &Value::Int((!old.is_null()).into()), -1),
            Aggregate::Sum => sum(&so_far, &old, -1),
            Aggregate::Histogram => count_in(&so_far, old, -1),
            _ => {
                let mut all = so_far.fields().to_vec();
                all.iter().rposition(|element| *element == old).map(|last| all.remove(last));
                Value::row(all)
            }
        }
    }))
}

/// Returns the aggregates of two sessions together. The first may be null.
pub(super) fn merge(grouping: &Grouping, earlier: &Value, later: &Value) -> Value {
    Value::row(grouping.aggregates.iter().enumerate().map(|(n, (aggregate, _))| {
        let so_far = earlier.field(n);
        let next = later.field(n);
        if earlier.is_null() {
            next
        } else {
            match aggregate {
                Aggregate::Count | Aggregate::Sum => sum(&so_far, &next, 1),
                Aggregate::Min | Aggregate::Max => add(*aggregate, so_far, next),
                Aggregate::Histogram => next
                    .entries()
                    .fold(so_far, |all, (value, count)| count_in(&all, value, count.int().unwrap_or(0))),
                _ => next.fields().iter().fold(so_far, |all, element| add(*aggregate, all, element.clone())),
            }
        }
    }))
}

fn add(aggregate: Aggregate, so_far: Value, next: Value) -> Value {
    match aggregate {
        Aggregate::Count => sum(&so_far, &Value::Int((!next.is_null()).into()), 1),
        Aggregate::Sum => sum(&so_far, &next, 1),
        Aggregate::Histogram => count_in(&so_far, next, 1),
        Aggregate::List { .. } | Aggregate::Set | Aggregate::Top { .. } => {
            Value::row(collect(aggregate, so_far.fields().to_vec(), next))
        }
        Aggregate::Earliest { keeps_nulls: true } => so_far,
        Aggregate::Latest { keeps_nulls: true } => next,
        Aggregate::Min => ignoring_nulls(so_far, next, Value::min),
        Aggregate::Max => ignoring_nulls(so_far, next, Value::max),
        Aggregate::Earliest { .. } => ignoring_nulls(so_far, next, |so_far, _| so_far),
        Aggregate::Latest { .. } => ignoring_nulls(so_far, next, |_, next| next),
    }
}

/// Chooses one of two values. If one is null, returns the other.
fn ignoring_nulls(so_far: Value, next: Value, choose: fn(Value, Value) -> Value) -> Value {
    if so_far.is_null() {
        next
    } else if next.is_null() {
        so_far
    } else {
        choose(so_far, next)
    }
}

/// Adds a value to an aggregate that is an array.
fn collect(aggregate: Aggregate, mut all: Vec<Value>, next: Value) -> Vec<Value> {
    let rank = |element: &Value| element.fields().first().unwrap_or(element).clone();
    match aggregate {
        Aggregate::List { keeps_nulls: false, .. } if next.is_null() => {}
        Aggregate::List { limit: Limit::First(count), .. } if all.len() == count => {}
        Aggregate::List { limit: Limit::Last(count), .. } if all.len() == count => {
            all.remove(0);
            all.push(next);
        }
        Aggregate::Set | Aggregate::Top { is_distinct: true, .. } if all.contains(&next) => {}
        Aggregate::Top { .. } if rank(&next).is_null() => {}
        Aggregate::Top { count, .. } => {
            all.insert(all.partition_point(|element| rank(element) >= rank(&next)), next);
            all.truncate(count);
        }
        _ => all.push(next),
    }
    all
}

/// Returns `so_far + sign * next`, where null stands for 0.
fn sum(so_far: &Value, next: &Value, sign: i64) -> Value {
    match (so_far, next) {
        (Value::Null, _) => sum(&Value::Int(0), next, sign),
        (_, Value::Null) => so_far.clone(),
        (Value::Int(total), Value::Int(other)) => Value::Int(total.wrapping_add(other.wrapping_mul(sign))),
        (_, Value::Decimal(other)) => {
            so_far.decimal().map(|total| total + &**other * bigdecimal::BigDecimal::from(sign)).into()
        }
        _ => so_far.number().zip(next.number()).map(|(total, other)| total + other * sign as f64).into(),
    }
}

/// Changes the count of a value in a histogram, and removes it at 0.
fn count_in(histogram: &Value, value: Value, change: i64) -> Value {
    let mut counts: BTreeMap<_, _> = histogram.entries().collect();
    let count = counts.remove(&value).and_then(|count| count.int()).unwrap_or(0) + change;
    if count > 0 {
        counts.insert(value, count.into());
    }
    Value::map(counts)
}
