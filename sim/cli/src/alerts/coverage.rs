//! Decides which rules can be evaluated. One that selects nothing would look silent, or fire through `absent()`.

use std::collections::{BTreeMap, BTreeSet};

use broker::metrics::Metric;
use broker::wire::{ErrorCode, error_name};

use super::rules::Rule;
use super::selector::{Labels, Matcher, NAME, Selector};

/// A number above all of Kafka's error codes.
const MAX_ERROR_CODE: i16 = 255;

/// The reason why each rule cannot be evaluated, by the index of the rule.
pub type Gaps = BTreeMap<usize, String>;

/// The series that rules can select.
#[derive(Debug, Clone, Copy)]
pub struct Available<'a> {
    /// The names of all simulated metrics, whether or not the run has them.
    pub names: &'a BTreeSet<String>,
    /// The series of the run.
    pub scraped: &'a [Labels],
    /// The series that the recording rules have written; `None` before they are evaluated.
    pub recorded: Option<&'a [Labels]>,
}

impl Available<'_> {
    /// Adds the rules that lack a series, and those that depend on a recording rule with a gap.
    pub fn add_gaps(&self, rules: &[Rule], gaps: &mut Gaps) {
        loop {
            let gaps_before = gaps.len();
            for (index, rule) in rules.iter().enumerate() {
                if !gaps.contains_key(&index)
                    && let Some(reason) =
                        rule.selectors.iter().find_map(|selector| self.gap(selector, rules, gaps))
                {
                    gaps.insert(index, reason);
                }
            }
            if gaps.len() == gaps_before {
                return;
            }
        }
    }

    /// Returns why a selector has no meaningful result.
    fn gap(&self, selector: &Selector, rules: &[Rule], gaps: &Gaps) -> Option<String> {
        let is_produce = |matcher: &Matcher| matcher.requires("request", "Produce");
        if selector.name().starts_with(Metric::RequestErrors.name())
            && self.names.contains(selector.name())
            && !selector.label_matchers().any(is_produce)
        {
            return Some(format!(r#"{} is simulated only with request="Produce""#, selector.name()));
        }
        if self.scraped.iter().any(|labels| selector.matches(labels)) {
            return None;
        }
        let mut is_recorded = false;
        for (index, rule) in rules.iter().enumerate() {
            if !rule.is_alert && selector.accepts_name(&rule.name) {
                if let Some(reason) = gaps.get(&index) {
                    return Some(format!("{reason}, for the recording rule {}", rule.name));
                }
                is_recorded = true;
            }
        }
        if is_recorded {
            // A recording rule with a comparison may rightly have no result.
            let recorded = self.recorded?;
            selector.label_matchers().next()?;
            let is_matched = recorded.iter().any(|labels| selector.matches(labels));
            return if !is_matched {
                Some(format!("the recording rules have written no series {selector}"))
            } else {
                None
            };
        }
        match self.names.iter().find(|name| selector.accepts_name(name)) {
            None => Some(self.unknown(selector.name())),
            // These series appear with the first error of their kind.
            Some(name) if name.starts_with(Metric::RequestErrors.name()) => {
                mismatch(selector, &self.possible_errors(name, selector))
            }
            Some(_) => mismatch(selector, self.scraped),
        }
    }

    /// Describes a name that no metric has.
    fn unknown(&self, name: &str) -> String {
        for (suffix, style, current) in [("_total", "total", "persec"), ("persec", "persec", "_total")] {
            if name.strip_suffix(suffix).is_some_and(|stem| self.names.contains(&format!("{stem}{current}")))
            {
                return format!("{name} needs --metric-names {style}");
            }
        }
        format!("{name} is not simulated")
    }

    /// Returns the series that brokers would have after a Produce request has failed with a selected error.
    fn possible_errors(&self, name: &str, selector: &Selector) -> Vec<Labels> {
        let mut errors = (-1..=MAX_ERROR_CODE).filter_map(ErrorCode::try_from_code).map(error_name);
        let is_selected = |error: &String| {
            selector.label_matchers().all(|matcher| matcher.label != "error" || matcher.accepts(error))
        };
        let Some(error) = errors.find(is_selected) else { return Vec::new() };
        let mut possible = Vec::new();
        for of_broker in self.scraped.iter().filter(|labels| labels[NAME] == Metric::BrokerState.name()) {
            let mut labels = of_broker.clone();
            for (label, value) in [(NAME, name), ("request", "Produce"), ("error", &error)] {
                labels.insert(label.to_owned(), value.to_owned());
            }
            possible.push(labels);
        }
        possible
    }
}

/// Returns why a selector matches none of these series; `None` if it matches one.
fn mismatch(selector: &Selector, series: &[Labels]) -> Option<String> {
    let same_name: Vec<_> = series.iter().filter(|labels| selector.accepts_name(&labels[NAME])).collect();
    if same_name.iter().any(|labels| selector.matches(labels)) {
        return None;
    }
    let name = selector.name();
    let is_unmatched = |matcher: &&Matcher| same_name.iter().all(|labels| !matcher.matches(labels));
    let unmatched = if same_name.is_empty() { None } else { selector.label_matchers().find(is_unmatched) };
    let Some(matcher) = unmatched else {
        return Some(format!("the run has no series {selector}"));
    };
    Some(match same_name.iter().find_map(|labels| labels.get(&matcher.label)) {
        Some(value) => format!("no series of {name} has {matcher}; one has {}={value:?}", matcher.label),
        None => format!("no series has {matcher}; add the label with --metric-label"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::rules::RuleFile;
    use crate::alerts::selector::Scanner;

    fn series(text: &str) -> Labels {
        Scanner::new(text).matchers().into_iter().map(|matcher| (matcher.label, matcher.value)).collect()
    }

    /// Returns the gap of an alert with this expression.
    fn gap(expression: &str) -> Option<String> {
        let text = format!(
            "groups: [{{rules: [{{alert: A, expr: '{expression}'}}, {{record: outer, expr: inner}},
             {{record: inner, expr: cpu}}, {{record: total, expr: sum(up)}}, {{record: down, expr: up == 0}}]}}]"
        );
        let names =
            BTreeSet::from(["up", "lag", "kafka_network_requestmetrics_errors_total"].map(String::from));
        let scraped =
            ["up", Metric::BrokerState.name()].map(|name| series(&format!("{{'{name}', job='kafka'}}")));
        let recorded = [series("{'total'}")];
        let mut gaps = Gaps::new();
        Available { names: &names, scraped: &scraped, recorded: Some(&recorded) }
            .add_gaps(&RuleFile::parse(&text).unwrap().rules, &mut gaps);
        gaps.remove(&0)
    }

    #[test]
    fn a_selector_without_series_is_a_gap() {
        for (expression, reason) in [
            ("up == 0 or absent(cpu)", "cpu is not simulated"),
            ("kafka_network_requestmetrics_errorspersec", "needs --metric-names persec"),
            ("lag > 0", "the run has no series lag"),
            (r#"up{job="broker"}"#, r#"no series of up has job="broker"; one has job="kafka""#),
            (r#"up{env=~"prod.*"}"#, r#"no series has env=~"prod.*"; add the label with --metric-label"#),
            ("outer", "cpu is not simulated, for the recording rule inner, for the recording rule outer"),
            (r#"total{job="kafka"}"#, r#"have written no series total{job="kafka"}"#),
            (
                r#"kafka_network_requestmetrics_errors_total{request="Fetch"}"#,
                r#"only with request="Produce""#,
            ),
            (
                r#"kafka_network_requestmetrics_errors_total{request="Produce",env="prod"}"#,
                r#"has env="prod""#,
            ),
            (r#"kafka_network_requestmetrics_errors_total{error!="NONE"}"#, r#"only with request="Produce""#),
            (
                r#"kafka_network_requestmetrics_errors_total{request="Produce",error="MISSPELLED"}"#,
                "the run has no series",
            ),
        ] {
            assert!(gap(expression).is_some_and(|gap| gap.contains(reason)), "{:?}", gap(expression));
        }
    }

    #[test]
    fn series_that_appear_only_in_a_failure_are_no_gap() {
        let errors = r#"kafka_network_requestmetrics_errors_total{job="kafka",request="Produce",error="REQUEST_TIMED_OUT"}"#;
        for expression in [r#"up{job="kafka", env!="test"}"#, "total < 3", "down", errors] {
            assert_eq!(gap(expression), None, "{expression}");
        }
    }
}
