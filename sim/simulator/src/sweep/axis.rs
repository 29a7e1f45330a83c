//! The axes of a sweep: the settings that are varied.

use reports::model::Axis;
use scenarios::model::Scenario;

use super::SweepError;

/// Returns the settings that a sweep varies (its axes): those of the scenario file, followed by those of
/// `set` (paths with comma-separated values). An axis in `set` replaces the file's axis of the same path.
///
/// # Errors
///
/// Fails if there is no axis, a path or value is duplicated, or a value is empty.
pub fn axes(scenario: &Scenario, set: &[(String, String)]) -> Result<Vec<Axis>, SweepError> {
    let mut axes: Vec<Axis> =
        scenario.sweep.matrix.iter().cloned().map(|(path, values)| Axis { path, values }).collect();
    for (place, (path, list)) in set.iter().enumerate() {
        let values = split(list);
        let refused = |why: &str| Err(SweepError::Usage(format!("--set {path}={list}: {why}")));
        if set[..place].iter().any(|(other, _)| other == path) {
            return refused("this path is set twice; name all its values at once, as A,B,C");
        }
        if values.iter().enumerate().any(|(place, value)| value.is_empty() || values[..place].contains(value))
        {
            return refused("a value is empty or duplicated; expected A,B,C");
        }
        match axes.iter_mut().find(|axis| axis.path == *path) {
            Some(axis) => axis.values = values,
            None => axes.push(Axis { path: path.clone(), values }),
        }
    }
    if axes.is_empty() {
        let help = "add --set PATH=A,B,C, such as cluster.controllers=3,5, or a [sweep.matrix] to the file";
        return Err(SweepError::Usage(format!("nothing is varied in {}: {help}", scenario.name)));
    }
    Ok(axes)
}

/// Splits a list at the commas that are outside quotes and brackets.
fn split(list: &str) -> Vec<String> {
    let mut depth = 0;
    let mut quote = None;
    let mut is_escaped = false;
    let is_between = |c: char| {
        if is_escaped {
            is_escaped = false;
        } else {
            match (quote, c) {
                (Some('"'), '\\') => is_escaped = true,
                (Some(open), _) if open == c => quote = None,
                (None, '"' | '\'') => quote = Some(c),
                (None, '(' | '[' | '{') => depth += 1,
                (None, ')' | ']' | '}') => depth -= 1,
                _ => {}
            }
        }
        c == ',' && depth == 0 && quote.is_none()
    };
    list.split(is_between).map(|value| value.trim().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn a_value_may_hold_commas() {
        let values = ["1", "[[0, 1]]", "{ a = 1, b = 2 }", "replica(t/0, 1)", r#""a\",(b""#, "'c,d'"];
        assert_eq!(split(&values.join(", ")), values);
    }
}
