//! Finds the series selectors of a PromQL expression, and matches them against labels.
//!
//! This is not a parser of PromQL. It relies on promtool having accepted the expression.

use std::collections::BTreeMap;
use std::fmt;

use regex_lite::Regex;

/// The labels of a series, with its name under [`NAME`].
pub type Labels = BTreeMap<String, String>;

/// The label that holds the name of a metric.
pub const NAME: &str = "__name__";

/// The keywords that a list of label names in parentheses may follow.
const GROUPINGS: [&str; 6] = ["by", "without", "on", "ignoring", "group_left", "group_right"];
/// The other words that are neither a function nor a metric.
const KEYWORDS: [&str; 8] = ["and", "or", "unless", "atan2", "bool", "offset", "inf", "nan"];

/// A condition on one label, such as `job=~"kafka.*"`.
#[derive(Debug, Clone)]
pub struct Matcher {
    /// The name of the label.
    pub label: String,
    /// The value or the regular expression, without quotes and escapes.
    pub value: String,
    /// One of `=`, `!=`, `=~` and `!~`.
    operator: &'static str,
    /// The compiled `value` of `=~` and `!~`, unless it needs a feature such as Unicode classes.
    pattern: Option<Regex>,
}

impl Matcher {
    fn new(label: &str, operator: &'static str, value: String) -> Matcher {
        let pattern = if operator.ends_with('~') { Regex::new(&format!("^(?:{value})$")).ok() } else { None };
        Matcher { label: label.to_owned(), value, operator, pattern }
    }

    /// Returns whether a value of the label meets the condition. A label that a series lacks has the empty value.
    pub fn accepts(&self, value: &str) -> bool {
        match (self.operator, &self.pattern) {
            ("=", _) => value == self.value,
            ("!=", _) => value != self.value,
            (operator, Some(pattern)) => pattern.is_match(value) == (operator == "=~"),
            (_, None) => false,
        }
    }

    /// Returns whether the condition is that this label has exactly this value.
    pub fn requires(&self, label: &str, value: &str) -> bool {
        self.label == label && self.value == value && self.accepts(value)
    }

    /// Returns whether a series meets the condition.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.accepts(labels.get(&self.label).map_or("", String::as_str))
    }
}

impl fmt::Display for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{:?}", self.label, self.operator, self.value)
    }
}

/// A series selector, such as `up{job="kafka"}`.
#[derive(Debug, Clone, Default)]
pub struct Selector {
    /// Its conditions. The name of the metric is one on [`NAME`].
    pub matchers: Vec<Matcher>,
}

impl Selector {
    /// Returns whether it selects a series.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.matchers.iter().all(|matcher| matcher.matches(labels))
    }

    /// Returns whether it can select series of the metric with this name.
    pub fn accepts_name(&self, name: &str) -> bool {
        self.matchers.iter().all(|matcher| matcher.label != NAME || matcher.accepts(name))
    }

    /// Returns its conditions on labels other than the name.
    pub fn label_matchers(&self) -> impl Iterator<Item = &Matcher> {
        self.matchers.iter().filter(|matcher| matcher.label != NAME)
    }

    /// Returns the name of its metric, or the pattern for it.
    pub fn name(&self) -> &str {
        self.matchers.iter().find(|matcher| matcher.label == NAME).map_or("any metric", |name| &name.value)
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let matchers: Vec<_> = self.label_matchers().map(Matcher::to_string).collect();
        f.write_str(self.name())?;
        if matchers.is_empty() { Ok(()) } else { write!(f, "{{{}}}", matchers.join(",")) }
    }
}

/// Returns whether an expression calls a function of the date or the time of day.
pub fn uses_calendar(expression: &str) -> bool {
    let call = Regex::new(r"\b(minute|hour|day_of_(week|month|year)|days_in_month|month|year)\s*\(");
    call.expect("the pattern is valid").is_match(expression)
}

/// Returns the selectors of a valid expression.
pub fn selectors(expression: &str) -> Vec<Selector> {
    let mut scanner = Scanner::new(expression);
    let mut found = Vec::new();
    while let Some(next) = scanner.peek() {
        match next {
            '"' | '\'' | '`' => _ = scanner.string(),
            '[' => scanner.skip_past(']'),
            '{' => found.push(Selector { matchers: scanner.matchers() }),
            // A number or a duration, such as `1e3` or `5m`.
            '0'..='9' | '.' => _ = scanner.take_while(|c| c.is_ascii_alphanumeric() || c == '.'),
            _ => {
                if is_name_character(next) {
                    found.extend(scanner.named_selector())
                } else {
                    _ = scanner.next_character();
                }
            }
        }
    }
    found
}

fn is_name_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == ':'
}

/// Reads the tokens of an expression, or of a series as promtool prints it.
#[derive(Debug, Clone, Copy)]
pub struct Scanner<'a> {
    rest: &'a str,
}

impl<'a> Scanner<'a> {
    /// Creates a scanner at the start of a text.
    pub fn new(text: &'a str) -> Scanner<'a> {
        Scanner { rest: text }
    }

    /// Skips spaces and comments, and returns the next character.
    pub fn peek(&mut self) -> Option<char> {
        self.rest = self.rest.trim_start();
        while self.rest.starts_with('#') {
            self.skip_past('\n');
            self.rest = self.rest.trim_start();
        }
        self.rest.chars().next()
    }

    /// Consumes the characters that meet a condition, and returns them.
    pub fn take_while(&mut self, condition: impl Fn(char) -> bool) -> &'a str {
        let (taken, rest) = self.rest.split_at(self.rest.find(|c| !condition(c)).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Consumes everything up to and including a character.
    pub fn skip_past(&mut self, end: char) {
        self.rest = self.rest.split_once(end).map_or("", |(_, rest)| rest);
    }

    fn next_character(&mut self) -> Option<char> {
        let next = self.rest.chars().next()?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    fn word(&mut self) -> &'a str {
        self.peek();
        self.take_while(is_name_character)
    }

    /// Consumes a word, and returns the selector that it begins, unless it is a keyword or a function.
    fn named_selector(&mut self) -> Option<Selector> {
        let word = self.word();
        let is_one_of = |word: &str, list: &[&str]| list.contains(&word.to_ascii_lowercase().as_str());
        if is_one_of(word, &GROUPINGS) {
            if self.peek() == Some('(') {
                self.skip_past(')');
            }
            return None;
        }
        // An aggregation may have its grouping before its argument: `sum by (pod) (...)`.
        let mut ahead = *self;
        if is_one_of(word, &KEYWORDS)
            || self.peek() == Some('(')
            || is_one_of(ahead.word(), &["by", "without"])
        {
            return None;
        }
        let mut matchers = vec![Matcher::new(NAME, "=", word.to_owned())];
        if self.peek() == Some('{') {
            matchers.extend(self.matchers());
        }
        Some(Selector { matchers })
    }

    /// Consumes a list of conditions in braces.
    pub fn matchers(&mut self) -> Vec<Matcher> {
        let mut matchers = Vec::new();
        self.skip_past('{');
        while let Some(next) = self.peek() {
            let label = match next {
                '"' | '\'' | '`' => self.string(),
                _ => {
                    if is_name_character(next) {
                        self.word().to_owned()
                    } else if self.next_character() == Some('}') {
                        break;
                    } else {
                        continue;
                    }
                }
            };
            self.peek();
            let written = self.take_while(|c| "=!~".contains(c));
            match ["=", "!=", "=~", "!~"].into_iter().find(|operator| *operator == written) {
                Some(operator) => matchers.push(Matcher::new(&label, operator, self.string())),
                // Since Prometheus 3, the name of the metric can be in the braces.
                None => matchers.push(Matcher::new(NAME, "=", label)),
            }
        }
        matchers
    }

    /// Consumes a quoted string, and returns its content.
    fn string(&mut self) -> String {
        self.peek();
        let quote = self.next_character();
        let mut content = String::new();
        while let Some(next) = self.next_character().filter(|next| Some(*next) != quote) {
            if next != '\\' || quote == Some('`') {
                content.push(next);
                continue;
            }
            match self.next_character() {
                Some('n') => content.push('\n'),
                Some('t') => content.push('\t'),
                other => content.extend(other),
            }
        }
        content
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(expression: &str) -> Vec<String> {
        selectors(expression).iter().map(|selector| selector.name().to_owned()).collect()
    }

    #[test]
    fn functions_keywords_labels_and_numbers_are_not_metrics() {
        for (expression, expected) in [
            ("sum by (pod, job) (rate(a_total[5m] offset 1h30m)) > bool 1e3", &["a_total"][..]),
            ("SUM(a) WITHOUT (x) / on (pod) group_left (y) b:c", &["a", "b:c"]),
            ("a * ignoring(x) group_right b unless (c or d) > Inf", &["a", "b", "c", "d"]),
            ("max_over_time((a - .5)[10m:1m] @ end()) # not_this\n and b", &["a", "b"]),
            (r#"label_replace(a{x="}\"", y='{'}, "not_this", `b\`, "", "é") + c"#, &["a", "c"]),
            (r#"{__name__=~"a.*"} or {"b", x="y"}"#, &["a.*", "b"]),
            ("vector(1)", &[]),
        ] {
            assert_eq!(names(expression), expected, "{expression}");
        }
    }

    #[test]
    fn patterns_match_whole_values_and_a_missing_label_is_empty() {
        let labels = Labels::from([(NAME, "up"), ("job", "kafka")].map(|(a, b)| (a.into(), b.into())));
        for (expression, expected) in [
            (r#"up{job="kafka"}"#, true),
            (r#"up{ job != "kafka", }"#, false),
            (r#"up{job=~"kaf|zookeeper"}"#, false),
            (r#"up{job=~"\\w+", env=""}"#, true),
            (r#"up{job!~"z.*", env!="test"}"#, true),
            (r#"up{env=~".+"}"#, false),
            ("down", false),
        ] {
            assert_eq!(selectors(expression)[0].matches(&labels), expected, "{expression}");
        }
    }

    #[test]
    fn every_prefix_of_an_expression_is_scanned_to_its_end() {
        let expression = r#"sum by (é) (a{é=~"(", 'x'!`y`, ==}[5m]) # é"#;
        for (end, _) in expression.char_indices() {
            selectors(&expression[..end]);
        }
    }
}
