//! Functions of JSON text.

use super::Arguments;
use crate::cast::to_text;
use crate::format::json::{self, array, compact, elements, leading, members, object, unquoted};
use crate::types::Type;
use crate::value::Value;

functions! {
    "EXTRACTJSONFIELD" "(STRING, STRING) STRING" "The part at a path such as `$.items[0].name`. A string loses its quotes."
        |a| extract(leading(a.text(0)?)?, a.text(1)?.strip_prefix('$')?);
    "IS_JSON_STRING" "(STRING) BOOLEAN" "Whether the text is valid JSON." |a| a.text(0).and_then(leading).is_some();
    "JSON_ARRAY_CONTAINS" "(STRING, ANY) BOOLEAN" "Whether the text is an array with this element."
        |a| elements(a.text(0)?).unwrap_or_default().into_iter().any(|inner| is_equal(inner, &a[1], a.kind(1)));
    "JSON_ARRAY_LENGTH" "(STRING) INT" "The number of elements of an array." |a| elements(leading(a.text(0)?)?).map(|all| all.len());
    "JSON_CONCAT" "(STRING, STRING...) STRING" "Merges objects. If any argument is not one, concatenates all as arrays." |a| concatenate(a)?;
    "JSON_ITEMS" "(STRING) ARRAY<STRING>" "The JSON of each element of an array."
        |a| Value::row(elements(a.text(0)?)?.into_iter().map(|inner| compact(inner).into()));
    "JSON_KEYS" "(STRING) ARRAY<STRING>" "The names of the fields of an object."
        |a| members(leading(a.text(0)?)?).map(|all| Value::row(all.iter().map(|(name, _)| (**name).into())));
    "JSON_RECORDS" "(STRING) MAP<STRING, STRING>" "The fields of an object. Strings lose their quotes."
        |a| members(leading(a.text(0)?)?).map(|all| Value::map(all.iter().map(|(name, inner)| ((**name).into(), unquoted(inner).into()))));
    "TO_JSON_STRING" "(ANY) STRING" "The value as JSON, with times in ISO 8601 and fields in the order of their names." |a| to_json(&a[0], a.kind(0));
}

fn extract(mut text: &str, mut path: &str) -> Option<String> {
    while !path.is_empty() {
        let (step, rest) = match path.strip_prefix("[\"") {
            Some(quoted) => quoted.split_once("\"]")?,
            None if path.starts_with('[') => path[1..].split_once(']')?,
            None => path
                .strip_prefix('.')
                .map(|rest| rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len())))?,
        };
        text = match elements(text) {
            Some(all) => all.get(step.parse::<usize>().ok()?)?,
            None => members(text)?.into_iter().rfind(|(name, _)| name == step)?.1,
        };
        path = rest;
    }
    Some(unquoted(text))
}

/// Returns whether JSON has this value and is of its type, which must not be nested.
fn is_equal(text: &str, value: &Value, kind: &Type) -> bool {
    let is_same_kind = match value {
        Value::Text(_) => text.starts_with('"'),
        Value::Double(_) => !text.starts_with('"') && text.contains(['.', 'e', 'E']),
        _ => {
            return !kind.is_time()
                && !matches!(value, Value::Decimal(_) | Value::Row(_))
                && text == value.to_string();
        }
    };
    is_same_kind && json::read(text, kind).as_ref() == Some(value)
}

fn concatenate(a: &Arguments<'_>) -> Option<String> {
    let texts = a.iter().map(|argument| leading(argument.text()?)).collect::<Option<Vec<_>>>()?;
    let Some(objects) = texts.iter().map(|text| members(text)).collect::<Option<Vec<_>>>() else {
        let all = texts.iter().flat_map(|text| elements(text).unwrap_or_else(|| vec![text]));
        return Some(if let [only] = texts[..] { compact(only) } else { array(all.map(compact)) });
    };
    let mut merged = Vec::<(_, String)>::new();
    for (name, field) in objects.into_iter().flatten() {
        match merged.iter_mut().find(|(key, _)| *key == name) {
            Some((_, old)) => *old = compact(field),
            None => merged.push((name, compact(field))),
        }
    }
    Some(object(merged))
}

fn to_json(value: &Value, kind: &Type) -> String {
    let mut fields: Vec<(String, String)> = match (value, kind) {
        (Value::Int(_), _) if kind.is_time() => return json::quoted(&to_text(value, kind)),
        (Value::Double(_), _) if value.number().is_some_and(f64::is_finite) => return to_text(value, kind),
        (Value::Row(all), Type::Array(element)) => {
            return array(all.iter().map(|inner| to_json(inner, element)));
        }
        (Value::Row(_), Type::Map(key_kind, kind)) => {
            value.entries().map(|(key, inner)| (to_text(&key, key_kind), to_json(&inner, kind))).collect()
        }
        (Value::Row(all), Type::Struct(fields)) => fields
            .iter()
            .zip(all.iter())
            .map(|(field, inner)| (field.name.clone(), to_json(inner, &field.kind)))
            .collect(),
        _ => return json::write(value, kind),
    };
    fields.sort_unstable();
    object(fields)
}
