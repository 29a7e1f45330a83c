//! Readers of single values. Each returns the value, or reports an error and returns `None`.

use serde::de::value::{Error, StrDeserializer};
use serde::de::{DeserializeOwned, IntoDeserializer};

use super::Walk;
use crate::diagnostic::Diagnostic;
use crate::model::{Comparison, Micros, Milli, Ppm, Rate, Value};
use crate::syntax::scalar;
use crate::syntax::tree::{Node, Val};

impl Walk<'_> {
    pub(crate) fn positive_duration(&mut self, node: &Node) -> Option<Micros> {
        let duration = self.duration(node)?;
        if duration == Micros(0) {
            self.bad_value(node.span, "this duration must be greater than 0");
            return None;
        }
        Some(duration)
    }

    pub(crate) fn text(&mut self, node: &Node) -> Option<String> {
        match node.as_str() {
            Some(text) => Some(text.to_owned()),
            None => {
                self.wrong_type(node, "this must be a string");
                None
            }
        }
    }

    /// Reads a name that expressions can refer to.
    pub(crate) fn name(&mut self, node: &Node) -> Option<String> {
        let name = self.text(node)?;
        if name.is_empty()
            || !name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.'))
        {
            self.bad_value(node.span, "a name must consist of letters, digits, dots, dashes and underscores");
            return None;
        }
        Some(name)
    }

    pub(crate) fn boolean(&mut self, node: &Node) -> Option<bool> {
        match node.value {
            Val::Bool(b) => Some(b),
            _ => {
                self.wrong_type(node, "this must be `true` or `false`");
                None
            }
        }
    }

    pub(crate) fn int(&mut self, node: &Node, min: u64, max: u64) -> Option<u64> {
        match &node.value {
            Val::Int(n) => match u64::try_from(*n) {
                Ok(n) if (min..=max).contains(&n) => Some(n),
                _ => {
                    self.bad_value(node.span, format!("{n} is out of range: expected {min} to {max}"));
                    None
                }
            },
            _ => {
                self.wrong_type(node, "this must be an integer");
                None
            }
        }
    }

    pub(crate) fn small_int(&mut self, node: &Node, min: u32, max: u32) -> Option<u32> {
        self.int(node, u64::from(min), u64::from(max)).and_then(|n| u32::try_from(n).ok())
    }

    pub(crate) fn word<'w>(&mut self, node: &Node, words: &[&'w str]) -> Option<&'w str> {
        let text = self.text(node)?;
        let found = words.iter().find(|word| **word == text);
        if found.is_none() {
            self.unknown_word("scn::unknown_word", "word", &text, words, node.span);
        }
        found.copied()
    }

    /// Reads one of `words` and deserializes it to the value of that name.
    pub(crate) fn one_of<T: DeserializeOwned>(&mut self, node: &Node, words: &[&str]) -> Option<T> {
        let word: StrDeserializer<'_, Error> = self.word(node, words)?.into_deserializer();
        T::deserialize(word).ok()
    }

    pub(crate) fn some_of<T: DeserializeOwned>(&mut self, node: &Node, words: &[&str]) -> Option<Vec<T>> {
        let items = self.list(node, "this must be a list of strings")?;
        items.iter().map(|item| self.one_of(item, words)).collect()
    }

    pub(crate) fn list<'t>(&mut self, node: &'t Node, what: &str) -> Option<&'t [Node]> {
        let items = node.as_array();
        if items.is_none() {
            self.wrong_type(node, what);
        }
        items
    }

    pub(crate) fn texts(&mut self, node: &Node) -> Vec<String> {
        let items = self.list(node, "this must be a list of strings").unwrap_or_default();
        items.iter().filter_map(|item| self.text(item)).collect()
    }

    pub(crate) fn ints(&mut self, node: &Node) -> Option<Vec<u32>> {
        let items = self.list(node, "this must be a list of integers")?;
        items.iter().map(|item| self.small_int(item, 0, u32::MAX)).collect()
    }

    pub(crate) fn duration(&mut self, node: &Node) -> Option<Micros> {
        match &node.value {
            Val::Str(text) => match scalar::duration(text) {
                Ok(duration) => Some(duration),
                Err(message) => {
                    let finding = Diagnostic::error("scn::bad_duration", message).at(node.span, "");
                    self.report(
                        finding.help("write a number and a unit: us, ms, s, m, h or d, as in \"250ms\""),
                    );
                    None
                }
            },
            Val::Int(n) => {
                let finding = Diagnostic::error(
                    "scn::bare_number",
                    "a duration needs a unit, such as seconds or milliseconds",
                );
                self.report(finding.at(node.span, "").help(format!("write \"{n}s\" or \"{n}ms\"")));
                None
            }
            _ => {
                self.wrong_type(node, "a duration must be a string such as \"250ms\"");
                None
            }
        }
    }

    /// Reads a decimal number, scaled by `10^digits`.
    fn decimal(&mut self, node: &Node, digits: u32, what: &str) -> Option<u64> {
        let text = match &node.value {
            Val::Decimal(text) => text.clone(),
            Val::Int(n) => n.to_string(),
            _ => {
                self.wrong_type(node, what);
                return None;
            }
        };
        let scaled = scalar::decimal(&text, digits);
        if scaled.is_none() {
            let message = format!("`{text}` is not {what} with at most {digits} decimals");
            self.bad_value(node.span, message);
        }
        scaled
    }

    pub(crate) fn probability(&mut self, node: &Node) -> Option<Ppm> {
        let ppm = self.decimal(node, 6, "a probability")?;
        match u32::try_from(ppm) {
            Ok(ppm) if ppm <= Ppm::ONE.0 => Some(Ppm(ppm)),
            _ => {
                self.bad_value(node.span, "a probability must be between 0 and 1");
                None
            }
        }
    }

    pub(crate) fn factor(&mut self, node: &Node) -> Option<Milli> {
        let milli = self.decimal(node, 3, "a positive number")?;
        if milli == 0 {
            self.bad_value(node.span, "this must be greater than 0");
            return None;
        }
        Some(Milli(milli))
    }

    pub(crate) fn rate(&mut self, node: &Node) -> Option<Rate> {
        let rate = self.any_rate(node)?;
        if rate.millionths_per_day == 0 {
            self.bad_value(node.span, "a rate must be greater than 0");
            return None;
        }
        Some(rate)
    }

    fn any_rate(&mut self, node: &Node) -> Option<Rate> {
        match &node.value {
            Val::Str(text) => match scalar::rate(text) {
                Ok(rate) => Some(rate),
                Err(message) => {
                    self.report(
                        Diagnostic::error("scn::bad_rate", message)
                            .at(node.span, "")
                            .help("write it as \"50/s\""),
                    );
                    None
                }
            },
            Val::Int(_) | Val::Decimal(_) => self
                .decimal(node, 6, "a rate per second")
                .map(|millionths| Rate { millionths_per_day: millionths.saturating_mul(86_400) }),
            _ => {
                self.wrong_type(node, "a rate must be a string such as \"50/s\"");
                None
            }
        }
    }

    /// Reads a rate or a range of rates. Inside a range, plain numbers are per second.
    pub(crate) fn rate_draw(&mut self, node: &Node) -> Option<Value<Rate>> {
        if let Val::Int(n) = node.value {
            let finding = Diagnostic::error(
                "scn::bare_number",
                "a rate needs a unit, such as per second or per minute",
            );
            self.report(finding.at(node.span, "").help(format!("write \"{n}/s\"")));
            return None;
        }
        self.draw(node, Walk::rate)
    }

    /// Reads a fixed value, or a random one: `{ uniform = [a, b] }`, `{ log_uniform = [a, b] }` or `{ choice
    /// = [...] }`.
    pub(crate) fn draw<T: PartialOrd>(
        &mut self,
        node: &Node,
        read_value: impl Fn(&mut Self, &Node) -> Option<T>,
    ) -> Option<Value<T>> {
        let Val::Table(table) = &node.value else {
            return read_value(self, node).map(Value::Fixed);
        };
        let [entry] = table.entries.as_slice() else {
            let message = "a random value must have exactly one key: uniform, log_uniform or choice";
            self.report(Diagnostic::error("scn::bad_draw", message).at(node.span, ""));
            return None;
        };
        let items = self.list(&entry.node, "a random value needs a list of values")?;
        let values: Vec<T> = items.iter().filter_map(|item| read_value(self, item)).collect();
        if values.len() != items.len() {
            return None;
        }
        match entry.key.as_str() {
            "choice" if values.is_empty() => {
                self.bad_value(entry.node.span, "a choice needs at least one value")
            }
            "choice" => return Some(Value::Choice(values)),
            "uniform" | "log_uniform" => {
                let Ok([min, max]) = <[T; 2]>::try_from(values) else {
                    self.bad_value(
                        entry.node.span,
                        "a range needs exactly two values: the minimum and the maximum",
                    );
                    return None;
                };
                if min > max {
                    self.bad_value(entry.node.span, "the minimum must come before the maximum");
                    return None;
                }
                return Some(match entry.key.as_str() {
                    "uniform" => Value::Uniform { min, max },
                    _ => Value::LogUniform { min, max },
                });
            }
            word => {
                self.unknown_word(
                    "scn::bad_draw",
                    "draw",
                    word,
                    &["uniform", "log_uniform", "choice"],
                    entry.key_span,
                );
            }
        }
        None
    }

    pub(crate) fn int_draw(&mut self, node: &Node, min: u32, max: u32) -> Option<Value<u32>> {
        let value = self.draw(node, |walk, node| walk.small_int(node, min, max))?;
        if matches!(value, Value::LogUniform { min: 0, .. }) {
            self.bad_value(node.span, "a log_uniform range must start above 0");
            return None;
        }
        Some(value)
    }

    /// Reads weighted alternatives: `{ a = 3, b = 1 }`, `["a", "b"]` or `"a"`.
    pub(crate) fn weights<T>(
        &mut self,
        node: &Node,
        read_value: impl Fn(&mut Self, &Node) -> Option<T>,
    ) -> Option<Vec<(T, u32)>> {
        let mut pairs = Vec::new();
        match &node.value {
            Val::Table(table) => {
                for entry in &table.entries {
                    // Read the key as a string value with the key's span.
                    let key = Node { span: entry.key_span, value: Val::Str(entry.key.clone()) };
                    let weight = self.small_int(&entry.node, 0, 1_000_000);
                    pairs.extend(read_value(self, &key).zip(weight));
                }
            }
            Val::Array(items) => {
                pairs.extend(items.iter().filter_map(|item| read_value(self, item)).map(|value| (value, 1)))
            }
            _ => pairs.extend(read_value(self, node).map(|value| (value, 1))),
        }
        if pairs.is_empty() || pairs.iter().all(|(_, weight)| *weight == 0) {
            self.bad_value(
                self.first_line(node.span),
                "at least one valid alternative with a weight above 0 is needed",
            );
            return None;
        }
        Some(pairs)
    }

    /// Reads a comparison such as `">= 5"`, or a list of them.
    pub(crate) fn comparisons(&mut self, node: &Node) -> Option<Vec<Comparison>> {
        let nodes = match &node.value {
            Val::Array(items) => items.as_slice(),
            _ => std::slice::from_ref(node),
        };
        let mut found = Vec::new();
        for node in nodes {
            let comparison = match &node.value {
                Val::Str(text) => scalar::comparison(text),
                _ => None,
            };
            if comparison.is_none() {
                let finding =
                    Diagnostic::error("scn::bad_comparison", "invalid comparison").at(node.span, "");
                self.report(finding.help("write an operator and a number, as in \">= 5\""));
            }
            found.extend(comparison);
        }
        Some(found)
    }
}
