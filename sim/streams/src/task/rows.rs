//! The operators that turn one row, or a pair of joined rows, into others.

use crate::expression::Expr;
use crate::query::Join;
use crate::value::{Key, Record, Value};

/// Evaluates the expressions into a new row. A null row gives null.
pub(super) fn project(columns: &[Expr], key: &Key, row: &Value) -> Value {
    if row.is_null() { Value::Null } else { Value::row(columns.iter().map(|expr| expr.eval(key, row))) }
}

/// Returns one record for each position in the longest of these arrays, with the element of each array appended as an extra
/// field (`flatMapValues`).
pub(super) fn explode(arrays: &[Expr], record: &Record) -> Vec<Record> {
    let arrays = project(arrays, &record.key, &record.value);
    let longest = arrays.fields().iter().map(|array| array.fields().len()).max().unwrap_or(0);
    let row = |n| {
        record.value.fields().iter().cloned().chain(arrays.fields().iter().map(move |array| array.field(n)))
    };
    (0..longest).map(|n| Record { value: Value::row(row(n)), ..record.clone() }).collect()
}

/// Evaluates the expressions of `GROUP BY`. The key is null if the row or any of the values is null.
pub(super) fn group_key(columns: &[Expr], key: &Key, row: &Value) -> Value {
    match columns {
        [only] if !row.is_null() => only.eval(key, row),
        _ => Some(project(columns, key, row)).filter(|key| !key.fields().contains(&Value::Null)).into(),
    }
}

/// Evaluates the expressions of `PARTITION BY`. For a null row, only those that read none of its fields have a value.
pub(super) fn partition_key(columns: &[Expr], key: &Key, row: &Value) -> Key {
    let part = |expr: &Expr| {
        if row.is_null() && !expr.columns().is_empty() { Value::Null } else { expr.eval(key, row) }
    };
    let value = match columns {
        [] => Value::Null,
        [only] => part(only),
        several => Value::row(several.iter().map(part)),
    };
    Key { value, window: key.window }
}

/// Concatenates the left and right rows, with nulls for a missing side. Returns null if the join type requires the
/// missing side.
pub(super) fn join_rows(join: &Join, rows: [&Value; 2]) -> Value {
    let is_kept = |side: usize| !rows[side].is_null() && (join.is_outer[side] || !rows[1 - side].is_null());
    let fields = |side: usize| (0..join.widths[side]).map(move |n| rows[side].field(n));
    if is_kept(0) || is_kept(1) { Value::row(fields(0).chain(fields(1))) } else { Value::Null }
}
