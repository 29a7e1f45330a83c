//! The common type of the values of `IN`, or of the elements of an array or map.

use crate::cast::{parse, parse_boolean, parse_decimal, type_of_decimal};
use crate::expression::{Expr, Operator};
use crate::types::{Column, Type};

/// Returns the type that holds the values of `target` and a value of `kind`. Literals are converted more freely than other
/// values, so `written` is that value's expression if it is known.
pub(super) fn unify(target: &Type, kind: &Type, written: Option<&Expr>) -> Option<Type> {
    let parts = match written {
        Some(Expr::Call(call)) if matches!(call.operator, Operator::Row | Operator::Map) => {
            &call.arguments[..]
        }
        _ => &[],
    };
    let literal = if let Some(Expr::Literal(value)) = written { Some(value) } else { None };
    let is_scalar = |kind: &Type| kind.is_number() || *kind == Type::Boolean;
    if *target == Type::Null {
        return Some(kind.clone());
    }
    if *kind == Type::Null || literal.is_some_and(|value| value.is_null()) {
        return Some(target.clone());
    }
    match (target, kind, literal.and_then(|value| value.text())) {
        (Type::Array(target), Type::Array(kind), _) => {
            Some(Type::Array(unify_all(target, kind, parts.iter())?.into()))
        }
        (Type::Map(target_key, target), Type::Map(key, kind), _) => Some(Type::Map(
            unify_all(target_key, key, parts.iter().step_by(2))?.into(),
            unify_all(target, kind, parts.iter().skip(1).step_by(2))?.into(),
        )),
        (Type::Struct(target), Type::Struct(fields), _) => unify_fields(target, fields, parts),
        (Type::Boolean, _, Some(text)) => parse_boolean(text).map(|_| Type::Boolean),
        (_, _, Some(text)) if target.is_number() => target.wider(&type_of_number(text.trim())?),
        (Type::String, _, _) if literal.is_some() && is_scalar(kind) => Some(Type::String),
        (time, Type::String, _) | (Type::String, time, _) if time.is_time() => Some(time.clone()),
        (Type::Date, Type::Timestamp, _) | (Type::Timestamp, Type::Date, _) => Some(Type::Timestamp),
        _ => target.wider(kind).or_else(|| if target == kind { Some(target.clone()) } else { None }),
    }
}

fn unify_all<'a>(target: &Type, kind: &Type, parts: impl Iterator<Item = &'a Expr>) -> Option<Type> {
    let mut parts = parts.peekable();
    match parts.peek() {
        Some(_) => parts.try_fold(target.clone(), |so_far, part| unify(&so_far, kind, Some(part))),
        None => unify(target, kind, None),
    }
}

/// Returns a struct with the fields of both.
fn unify_fields(target: &[Column], fields: &[Column], parts: &[Expr]) -> Option<Type> {
    let mut all = target.to_vec();
    for (n, field) in fields.iter().enumerate() {
        match all.iter_mut().find(|existing| existing.name == field.name) {
            Some(existing) => existing.kind = unify(&existing.kind, &field.kind, parts.get(n))?,
            None => all.push(field.clone()),
        }
    }
    Some(Type::Struct(all.into()))
}

fn type_of_number(text: &str) -> Option<Type> {
    let whole = [Type::Int, Type::Bigint].into_iter().find(|kind| parse(text, kind).is_some());
    whole.or_else(|| parse_decimal(text).map(|number| type_of_decimal(&number)))
}
