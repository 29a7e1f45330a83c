//! Functions of arrays and maps, and of nulls.

use std::collections::BTreeSet;

use super::{Arguments, MAX_LENGTH};
use crate::cast::{in_hash_order, to_text};
use crate::types::Type;
use crate::value::Value;

functions! {
    "ARRAY_CONCAT" "(ARRAY<T>, ARRAY<T>) ARRAY<T>" "Concatenates the arrays that are not null."
        |a| a.known(0).next().map(|_| Value::row([a[0].fields(), a[1].fields()].concat()));
    "ARRAY_CONTAINS" "(ARRAY<T>, T) BOOLEAN" "Whether the array has this element." |a| a[0].fields().contains(&a[1]);
    "ARRAY_DISTINCT" "(ARRAY<T>) ARRAY<T>" "The first occurrence of each element." |a| distinct(a.items(0)?, |_| true);
    "ARRAY_EXCEPT" "(ARRAY<T>, ARRAY<T>) ARRAY<T>" "The distinct elements that only the first array has."
        |a| a.items(0).zip(a.items(1)).map(|(all, others)| distinct(all, |element| !others.contains(element)));
    "ARRAY_INTERSECT" "(ARRAY<T>, ARRAY<T>) ARRAY<T>" "The distinct elements that both arrays have."
        |a| a.items(0).zip(a.items(1)).map(|(all, others)| distinct(all, |element| others.contains(element)));
    "ARRAY_JOIN" "(ARRAY<P>, STRING?) STRING" "Concatenates the elements with a delimiter, by default a comma."
        |a| a.items(0)?.iter().map(|element| to_text(element, &Type::Null)).collect::<Vec<_>>().join(a.text_or(1, ",").unwrap_or(""));
    "ARRAY_LENGTH" "(ARRAY<T>) INT" "The number of elements." |a| a.items(0)?.len();
    "ARRAY_MAX" "(ARRAY<P>) P" "The highest element that is not null." |a| a.items(0)?.iter().max().cloned();
    "ARRAY_MIN" "(ARRAY<P>) P" "The lowest element that is not null." |a| a.items(0)?.iter().filter(|element| !element.is_null()).min().cloned();
    "ARRAY_REMOVE" "(ARRAY<T>, T) ARRAY<T>" "Removes all occurrences of an element." |a| Value::row(a.items(0)?.iter().filter(|element| **element != a[1]).cloned());
    "ARRAY_SORT" "(ARRAY<P>, STRING?) ARRAY<P>" "Sorts in the direction `ASC` (the default) or `DESC`, with nulls last." |a| sorted(a.items(0)?, a.text_or(1, "ASC")?);
    "ARRAY_UNION" "(ARRAY<T>, ARRAY<T>) ARRAY<T>" "The distinct elements of both arrays." |a| distinct(&[a.items(0)?, a.items(1)?].concat(), |_| true);
    "AS_MAP" "(ARRAY<STRING>, ARRAY<T>) MAP<STRING, T>" "Pairs keys with values."
        |a| Value::map(a.items(0)?.iter().cloned().zip(a.items(1)?.iter().cloned().chain(std::iter::repeat(Value::Null))));
    "AS_VALUE" "(T) T" "The argument. It copies a key column into the value." |a| a[0].clone();
    "COALESCE" "(T, T...) T" "The first argument that is not null." |a| a.known(0).next();
    "CUBE_EXPLODE" "(ARRAY<T>) ARRAY<T>" "Gives one row for each way to replace elements with null." |a| cube(a.items(0)?)?;
    "ENTRIES" "(MAP<STRING, P>, BOOLEAN) ARRAY<STRUCT<K STRING, V P>>" "The entries, in key order if the second argument is true."
        |a| if a[1] == Value::Bool(true) { a[0].clone() } else { Value::row(items(a)?.into_iter().map(Value::row)) };
    "EXPLODE" "(ARRAY<T>) T" "Gives one row for each element. Several such functions in a query advance together." |a| a[0].clone();
    "FILTER" "(ARRAY<T>, (T) => BOOLEAN) ARRAY<T> | (MAP<K, V>, (K, V) => BOOLEAN) MAP<K, V>" "The elements or entries for which the lambda is true." |a| filter(a)?;
    "GENERATE_SERIES" "(INT, INT, INT?) ARRAY<INT> | (BIGINT, BIGINT, INT?) ARRAY<BIGINT>" "The numbers from the first up to the second, with a step." |a| series(a)?;
    "IFNULL" "(T, T) T" "The first argument, or the second if that is null." |a| a.known(0).next();
    "MAP_KEYS" "(MAP<STRING, T>) ARRAY<STRING>" "The keys." |a| Value::row(items(a)?.into_iter().map(|entry| entry[0].clone()));
    "MAP_UNION" "(MAP<STRING, T>, MAP<STRING, T>) MAP<STRING, T>" "The entries of both maps. Those of the second take precedence."
        |a| a.known(0).next().map(|_| Value::map(a[0].entries().chain(a[1].entries())));
    "MAP_VALUES" "(MAP<STRING, T>) ARRAY<T>" "The values." |a| Value::row(items(a)?.into_iter().map(|entry| entry[1].clone()));
    "NULLIF" "(T, T) T" "The first argument, or null if both are equal." |a| (a[0] != a[1]).then(|| a[0].clone());
    "REDUCE" "(ARRAY<T>, A, (A, T) => A) A | (MAP<K, V>, A, (A, K, V) => A) A" "Starts with the second argument, and applies the lambda to each element or entry."
        |a| items(a).unwrap_or_default().into_iter().try_fold(a.known(1).next()?, |state, item| a.apply(2, &[vec![state], item].concat()))?;
    "SLICE" "(ARRAY<T>, INT, INT) ARRAY<T>" "The elements from one position to another, both inclusive and counted from 1." |a| slice(a);
    "TRANSFORM" "(ARRAY<T>, (T) => R) ARRAY<R> | (MAP<K, V>, (K, V) => R, (K, V) => T) MAP<R, T>" "Applies a lambda to each element, or two to each entry." |a| transform(a)?;
}

fn distinct(all: &[Value], is_kept: impl Fn(&Value) -> bool) -> Value {
    let mut seen = BTreeSet::new();
    Value::row(all.iter().filter(|element| is_kept(element) && seen.insert(*element)).cloned())
}

fn sorted(all: &[Value], direction: &str) -> Option<Value> {
    let mut sorted: Vec<_> = all.iter().filter(|element| !element.is_null()).cloned().collect();
    sorted.sort_unstable();
    match direction.to_uppercase().as_str() {
        "ASC" | "ASCENDING" => {}
        "DESC" | "DESCENDING" => sorted.reverse(),
        _ => return None,
    }
    sorted.resize(all.len(), Value::Null);
    Some(Value::row(sorted))
}

fn cube(all: &[Value]) -> Option<Value> {
    let mut rows = vec![Vec::new()];
    if all.len() > MAX_LENGTH.ilog2() as usize {
        return None;
    }
    for element in all {
        let options = BTreeSet::from([Value::Null, element.clone()]);
        rows = rows
            .iter()
            .flat_map(|row| options.iter().map(|last| [row, std::slice::from_ref(last)].concat()))
            .collect();
    }
    Some(Value::row(rows.into_iter().map(Value::row)))
}

/// Returns the parameters that a lambda gets for each item of the first argument: an element, or a key and a value.
fn items(a: &Arguments<'_>) -> Option<Vec<Vec<Value>>> {
    let all = a.items(0)?;
    Some(match a.kind(0) {
        Type::Map(..) => in_hash_order(&a[0]).into_iter().map(|(key, value)| vec![key, value]).collect(),
        _ => all.iter().map(|element| vec![element.clone()]).collect(),
    })
}

fn filter(a: &Arguments<'_>) -> Option<Value> {
    let mut kept = Vec::new();
    for element in a.items(0)? {
        let parameters = if let Type::Map(..) = a.kind(0) {
            &element.fields()[..2]
        } else {
            std::slice::from_ref(element)
        };
        let Value::Bool(is_kept) = a.apply(1, parameters)? else { return None };
        if is_kept {
            kept.push(element.clone());
        }
    }
    Some(Value::row(kept))
}

/// Fails for a map that would have a key twice, or a null value.
fn transform(a: &Arguments<'_>) -> Option<Value> {
    let all = items(a)?;
    let results = |n| all.iter().map(|item| a.apply(n, item)).collect::<Option<Vec<_>>>();
    if a.len() == 2 {
        return results(1).map(Value::row);
    }
    let values = results(2).filter(|values| !values.contains(&Value::Null))?;
    Some(Value::map(results(1)?.into_iter().zip(values))).filter(|map| map.fields().len() == all.len())
}

fn series(a: &Arguments<'_>) -> Option<Value> {
    let first = a.int(0)?;
    let distance = a.int(1)?.checked_sub(a.int(0)?)?;
    let step = a
        .int_or(2, if distance > 0 { 1 } else { -1 })
        .filter(|step| step.signum() * distance.signum() >= 0)?;
    let steps = distance.checked_div(step).filter(|steps| *steps < MAX_LENGTH)?;
    Some(Value::row((0..=steps).map(|n| Value::Int(first + n * step))))
}

fn slice(a: &Arguments<'_>) -> Option<Value> {
    let all = a.items(0)?;
    let from = a.int(1).unwrap_or(1) - 1;
    let to = a.int(2).unwrap_or(all.len() as i64);
    all.get(usize::try_from(from).ok()?..usize::try_from(to).ok()?).map(|part| Value::Row(part.into()))
}
