//! Runs promtool, and reads its output.
//!
//! promtool has no command that lists alerts. So it gets a unit test that expects each query to have no result, and its
//! failure report has the results.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};
use simulator::metrics::Series;

use super::AlertError;
use super::scrape::Schedule;
use super::selector::{Labels, NAME, Scanner};

/// Selects the pending and firing alerts, with the time as their value. The series without labels shows that the
/// evaluation took place.
const ALERTS_QUERY: &str = "ALERTS * time() or vector(time())";

/// The promtool executable.
#[derive(Debug, Clone)]
pub struct Promtool {
    /// Its path, or a name on the `PATH`.
    pub program: PathBuf,
}

/// One evaluation of rules over a run.
#[derive(Debug, Clone, Copy)]
pub struct Test<'a> {
    /// The rule groups, in the order in which they are evaluated.
    pub groups: &'a [Value],
    /// The scraped series.
    pub series: &'a [&'a Series],
    /// The names of the recorded metrics whose series are wanted.
    pub recorded: &'a [&'a str],
    /// The times of the scrapes and evaluations.
    pub schedule: Schedule,
}

/// The results of the queries of a test.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Results {
    /// The series of `ALERTS` at each evaluation, by promtool's time in seconds.
    pub alerts: BTreeMap<u64, Vec<Labels>>,
    /// The recorded series that existed at any time.
    pub recorded: Vec<Labels>,
}

/// A rule whose evaluation failed. promtool stops at the first such time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedRule {
    /// The name of the alert or the recorded metric.
    pub name: String,
    /// Prometheus's message.
    pub error: String,
}

impl Promtool {
    /// Validates the text of a rule file. `path` names the file in the error, which has line numbers if `has_lines`.
    pub fn check(&self, text: &str, path: &str, has_lines: bool) -> Result<(), AlertError> {
        let output = self.run(&["check", "rules", "rules.yml"], &[("rules.yml", text)])?;
        if output.status.success() {
            return Ok(());
        }
        let mut errors = Vec::new();
        for line in String::from_utf8_lossy(&output.stderr).lines().map(str::trim) {
            let mut error = line.strip_prefix("rules.yml: ").unwrap_or(line);
            if !has_lines {
                error = error.trim_start_matches(|c: char| c.is_ascii_digit() || ": ".contains(c));
            }
            if !error.is_empty() && error != "FAILED:" {
                errors.push(format!("\n  {error}"));
            }
        }
        let reason = format!("promtool rejects the rules ({}):{}", output.status, errors.concat());
        Err(AlertError::Invalid { path: path.to_owned(), reason })
    }

    /// Evaluates the rules of a test, and returns the results or the rule that failed.
    pub fn evaluate(&self, test: &Test<'_>) -> Result<Result<Results, FailedRule>, AlertError> {
        let rules = json!({ "groups": test.groups }).to_string();
        let unit_test = test.to_json().to_string();
        let output =
            self.run(&["test", "rules", "test.yml"], &[("rules.yml", &rules), ("test.yml", &unit_test)])?;
        // The exit code is 1 both for the expected failure and for an error.
        let report = String::from_utf8_lossy(&output.stderr);
        match parse_report(&report) {
            Ok(results) if !results.alerts.keys().copied().eq(test.schedule.evaluations()) => {
                let start: String = report.trim().chars().take(500).collect();
                Err(AlertError::Output(format!("{}: {start}", output.status)))
            }
            result => Ok(result),
        }
    }

    /// Runs promtool in a temporary directory with these files, given as name and text.
    fn run(&self, arguments: &[&str], files: &[(&str, &str)]) -> Result<Output, AlertError> {
        let directory = tempfile::tempdir().map_err(AlertError::TemporaryFile)?;
        for (name, text) in files {
            std::fs::write(directory.path().join(name), text).map_err(AlertError::TemporaryFile)?;
        }
        let failed = |source| AlertError::NoPromtool { program: self.program.clone(), source };
        let is_on_path = self.program.parent() == Some(Path::new(""));
        let program = if is_on_path {
            self.program.clone()
        } else {
            std::path::absolute(&self.program).map_err(failed)?
        };
        let mut command = Command::new(program);
        // promtool keeps its samples in a temporary directory, which it leaves behind if it is killed.
        command.args(arguments).current_dir(directory.path()).env("TMPDIR", directory.path());
        // After Ctrl-C, a suite finishes the runs that have begun.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        command.stdin(Stdio::null()).output().map_err(failed)
    }
}

impl Test<'_> {
    /// Returns the file of `promtool test rules`.
    fn to_json(self) -> Value {
        let schedule = self.schedule;
        let mut input = Vec::new();
        for series in self.series {
            let labels: Vec<_> =
                series.labels.iter().map(|(label, value)| format!("{label}={}", json!(value))).collect();
            let name = format!("{}{{{}}}", series.name, labels.join(","));
            input.push(json!({ "series": name, "values": schedule.values(series) }));
        }
        let query =
            |expression: &str, time_s: u64| json!({ "expr": expression, "eval_time": format!("{time_s}s") });
        let mut queries: Vec<_> = schedule.evaluations().map(|time_s| query(ALERTS_QUERY, time_s)).collect();
        for name in self.recorded {
            queries.push(query(
                &format!("last_over_time({name}[{}s])", schedule.length_s + 1),
                schedule.length_s,
            ));
        }
        let group_names: Value = self.groups.iter().map(|group| group["name"].clone()).collect();
        json!({
            "rule_files": ["rules.yml"],
            "evaluation_interval": format!("{}s", schedule.evaluation_s),
            "group_eval_order": group_names,
            "tests": [{
                "interval": format!("{}s", schedule.step_s()),
                "input_series": input,
                "promql_expr_test": queries,
            }],
        })
    }
}

/// Reads the failure report of a test.
pub fn parse_report(report: &str) -> Result<Results, FailedRule> {
    let mut results = Results::default();
    for line in report.lines().map(str::trim) {
        if let Some((name, rest)) = line.strip_prefix("rule: ").and_then(|rest| rest.split_once(", time: ")) {
            let error = rest.split_once("err: ").map_or(rest, |(_, error)| error);
            // A list of series, in no fixed order, may precede the explanation.
            let error = error.rsplit_once("];").map_or(error, |(_, explanation)| explanation);
            return Err(FailedRule { name: name.to_owned(), error: error.to_owned() });
        }
        let Some(samples) = line.strip_prefix("got: ") else { continue };
        let mut scanner = Scanner::new(samples);
        while scanner.peek() == Some('{') {
            let labels: Labels =
                scanner.matchers().into_iter().map(|matcher| (matcher.label, matcher.value)).collect();
            let value = scanner.take_while(|c| c != ',').trim().parse::<f64>();
            scanner.skip_past(',');
            if labels.contains_key(NAME) {
                results.recorded.push(labels);
            } else if let Ok(time_s) = value {
                let alerts = results.alerts.entry(time_s as u64).or_default();
                if !labels.is_empty() {
                    alerts.push(labels);
                }
            }
        }
    }
    Ok(results)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_gives_the_alerts_of_each_evaluation_and_the_recorded_series() {
        let report = r#"  FAILED:
    expr: "ALERTS * time() or vector(time())", time: 0s,
        exp: nil
        got: {} 0E+00
    expr: "ALERTS * time() or vector(time())", time: 1m30s,
        exp: nil
        got: {} 9E+01, {alertname="A b", alertstate="firing", s="q\"é, x} 1"} 9E+01, {alertname="B", alertstate="firing"} 9E+01
    expr: "last_over_time(a:b[100s])", time: 1m30s,
        exp: nil
        got: {__name__="a:b", pod="b1"} 2E+22, {__name__="a:b", pod="b2"} 2E+00"#;
        let results = parse_report(report).unwrap();
        assert_eq!(
            results.alerts.iter().map(|(t, all)| (*t, all.len())).collect::<Vec<_>>(),
            [(0, 0), (90, 2)]
        );
        assert_eq!(results.alerts[&90][0]["s"], "q\"é, x} 1");
        assert_eq!(results.recorded.iter().map(|labels| &labels["pod"]).collect::<Vec<_>>(), ["b1", "b2"]);
    }

    #[test]
    fn a_rule_that_fails_is_named() {
        let report = r#"  FAILED:
    rule: B, time: 15s, err: found duplicate series for the match group {} on the right hand-side of the operation: [{__name__="x", pod="b2"}, {__name__="x", pod="b1"}];many-to-many matching not allowed"#;
        let expected = FailedRule { name: "B".into(), error: "many-to-many matching not allowed".into() };
        assert_eq!(parse_report(report), Err(expected));
    }
}
