//! The expectations of a case: its `#>` lines. `README.md` has their syntax.

use reports::{Report, render};
use serde_json::{Value, json};

/// Returns what expectations are compared with: the fields of the report, and `summary` for the output of `-v`.
pub fn observed(report: &Report) -> Value {
    // The name of a case must not satisfy its expectations.
    let mut unnamed = report.clone();
    unnamed.run.scenario = Default::default();
    unnamed.run.reproduce = Default::default();
    let style = render::Style { has_details: true, width: 10_000, colour: false };
    let text = render::run(&unnamed, &style);
    // The tables that follow name every check.
    let text = text.split("\nchecks\n").next().unwrap_or_default();
    let mut fields = json!(report);
    fields["summary"] = json!({
        "verdict": render::verdict_line(report).0,
        "text": text.split_whitespace().collect::<Vec<_>>().join(" "),
    });
    fields
}

/// Verifies one expectation, given without its `#>`.
pub fn verify(line: &str, observed: &Value) -> Result<(), String> {
    let (is_wanted, pattern) = line.strip_prefix("not ").map_or((true, line), |rest| (false, rest));
    let expected: Value = toml::from_str(pattern).map_err(|error| error.to_string())?;
    let Some(key) = expected.as_object().and_then(|fields| fields.keys().next()) else {
        return Err("expected FIELD = VALUE".to_owned());
    };
    let seen = select(&expected, observed);
    // Any other negation would also hold if it were misspelled.
    let absent =
        expected["summary"]["text"].as_str().and_then(|text| text.strip_prefix('*')?.strip_suffix('*'));
    if !is_wanted && absent.is_none_or(|text| text.contains('*')) {
        return Err("expected `not summary.text = \"*TEXT*\"`; for a field, state its value".to_owned());
    }
    if matches(&expected, observed) != is_wanted {
        return Err(format!("expected {line}, found {key} = {}", seen[key]));
    }
    Ok(())
}

fn matches(expected: &Value, seen: &Value) -> bool {
    match (expected, seen) {
        (Value::Array(expected), Value::Array(seen)) => {
            expected.len() == seen.len()
                && expected.iter().zip(seen).all(|(expected, seen)| matches(expected, seen))
        }
        (_, Value::Array(items)) => items.iter().any(|item| matches(expected, item)),
        (Value::Object(fields), Value::Object(_)) => {
            fields.iter().all(|(key, value)| matches(value, &seen[key]))
        }
        (Value::String(pattern), Value::String(text)) => matches_text(pattern, text),
        (Value::String(range), Value::Number(number)) => is_in_range(range, number.as_i64()) == Some(true),
        _ => expected == seen,
    }
}

/// Returns whether a text equals a pattern that may start and end with `*`.
fn matches_text(pattern: &str, text: &str) -> bool {
    let part = pattern.trim_matches('*');
    match (pattern.starts_with('*'), pattern.ends_with('*')) {
        (true, true) => text.contains(part),
        (true, false) => text.ends_with(part),
        (false, true) => text.starts_with(part),
        (false, false) => text == part,
    }
}

/// Returns whether a number is in `LOW..HIGH`, which excludes `HIGH`, or `None` if that is no range.
fn is_in_range(range: &str, number: Option<i64>) -> Option<bool> {
    let (low, high) = range.split_once("..")?;
    let bound =
        |text: &str, open| if text.is_empty() { Some(open) } else { text.replace('_', "").parse().ok() };
    Some((bound(low, i64::MIN)?..bound(high, i64::MAX)?).contains(&number?))
}

/// Returns the fields of `seen` that `expected` names. Of a list, it keeps the item with the expected `name`, if any.
fn select(expected: &Value, seen: &Value) -> Value {
    match (expected, seen) {
        (Value::Object(fields), Value::Array(items)) => {
            match items.iter().find(|item| fields.get("name") == Some(&item["name"])) {
                Some(named) => select(expected, named),
                None => items.iter().map(|item| select(expected, item)).collect(),
            }
        }
        (Value::Object(fields), Value::Object(_)) => {
            fields.iter().map(|(key, value)| (key.clone(), select(value, &seen[key]))).collect()
        }
        _ => seen.clone(),
    }
}

/// Tests that each form of an expectation can hold and can fail.
pub fn self_test() -> Result<(), libtest_mimic::Failed> {
    let observed = json!({ "n": 5, "summary": { "text": "a b c" }, "text": "a b c", "list": [{ "x": 1, "y": 2 }, { "x": 3, "y": 4 }] });
    for (holds, fails) in [
        ("n = 5", "n = 6"),
        ("n = '5..6'", "n = '..5'"),
        ("n = '1..'", "n = '5'"),
        ("text = 'a b c'", "text = 'b'"),
        ("text = 'a*'", "text = 'b*'"),
        ("text = '*c'", "text = '*b'"),
        ("text = '*b*'", "txt = '*'"),
        ("list = { x = 3, y = 4 }", "list = { x = 1, y = 4 }"),
        ("list = [{ x = 1 }, { x = 3 }]", "list = [{ x = 1 }]"),
        ("not summary.text = '*d*'", "not summary.text = '*b*'"),
        ("not summary.text = '*a c*'", "not summary.text = '*a*c*'"),
        ("list.x = 1", "not list.x = 2"),
        ("list.y = 2", ""),
    ] {
        verify(holds, &observed)?;
        assert!(verify(fails, &observed).is_err(), "expected `{fails}` to fail");
    }
    Ok(())
}
