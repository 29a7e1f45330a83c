//! Reads the configs of a client with `client = "librdkafka"`, and reports those that it refuses at start.
//!
//! Differs from Kafka: a librdkafka client also accepts the Java client's config names and values.

use super::Walk;
use crate::catalogue::Section;
use crate::catalogue::librdkafka::{is_known, java_name, java_value, number};
use crate::diagnostic::Diagnostic;
use crate::model::{CLASSIC_CONSUMER_CONFIGS, ConfigMap, Span};
use crate::syntax::tree::{Node, Val};

/// A config under Java's name, whether librdkafka refuses its value, and what it requires.
type Rule = (&'static str, bool, &'static str);

const MAX_AGE: &str = "metadata.max.age.ms";

impl Walk<'_> {
    /// Reads a config table and returns it under Java's names. If a config is set under both names, Java's
    /// takes precedence. `metadata.max.age.ms` is also a config of librdkafka, so there the shorter time does.
    pub(super) fn librdkafka_config(&mut self, node: &Node, section: Section) -> Option<ConfigMap> {
        let written = self.config_entries(node)?;
        let mut translated: Vec<(String, Span, Node)> = Vec::new();
        let mut ignored = Vec::new();
        let mut all = ConfigMap::new();
        for (name, span, node) in &written {
            if self.refuses_security(section, name, *span, node) {
                continue;
            }
            let java = java_name(name);
            let mut node = (*node).clone();
            match java_value(name, &node.to_text()) {
                Ok(_) if matches!(node.value, Val::Array(_) | Val::Table(_)) => {}
                Ok(text) => node.value = Val::Str(text),
                Err(invalid) => {
                    let message = format!("librdkafka refuses {name}={}", node.to_text());
                    let finding = Diagnostic::error("scn::bad_config_value", message).at(node.span, "");
                    self.report(finding.help(invalid.to_string()));
                    continue;
                }
            }
            all.insert(name.clone(), node.to_text());
            if java == MAX_AGE {
                let time = |node: &Node| node.to_text().parse::<u64>().ok();
                match translated.iter_mut().find(|(other, ..)| other == MAX_AGE) {
                    Some((_, _, other)) if time(&node) < time(other) => *other = node,
                    Some(_) => {}
                    None => translated.push((java.to_owned(), *span, node)),
                }
                continue;
            }
            let is_overridden = java != name && written.iter().any(|(other, ..)| other == java);
            // In librdkafka, only a producer has this config.
            let is_unused = section == Section::Consumer && name == "request.timeout.ms";
            if is_overridden
                || is_unused
                || is_known(name) && self.language.configs.find(section, java).is_none()
            {
                ignored.push((name.as_str(), *span));
            } else {
                translated.push((java.to_owned(), *span, node));
            }
        }
        self.warn_ignored(section, &ignored, "no effect yet");
        let entries: Vec<_> =
            translated.iter().map(|(name, span, node)| (name.clone(), *span, node)).collect();
        let config = self.config_values(&entries, section);
        all.extend(config.clone());
        for (name, _, requirement) in rules(&all, section).into_iter().filter(|(_, is_broken, _)| *is_broken)
        {
            let name = written
                .iter()
                .map(|(property, ..)| property.as_str())
                .find(|property| java_name(property) == name)
                .unwrap_or(name);
            let help = "librdkafka refuses to start this client".to_owned();
            self.report_conflict(node, name, &format!("`{name}` {requirement}"), help);
        }
        Some(config)
    }
}

/// Returns why librdkafka refuses to start a client with these configs, which have Java's names, if it does.
pub fn librdkafka_refusal(config: &ConfigMap, section: Section) -> Option<String> {
    let (name, _, requirement) = rules(config, section).into_iter().find(|(_, is_broken, _)| *is_broken)?;
    Some(format!("`{name}` {requirement}"))
}

/// Returns the constraints that librdkafka checks on a client's configs at startup. Source:
/// `sim/interop/librdkafka/starts.tsv`.
fn rules(config: &ConfigMap, section: Section) -> Vec<Rule> {
    let is_inverted = number(config, "reconnect.backoff.ms") > number(config, "reconnect.backoff.max.ms");
    let mut rules = vec![("reconnect.backoff.ms", is_inverted, "must not exceed `reconnect.backoff.max.ms`")];
    if section != Section::Consumer {
        rules.extend(producer_rules(
            config,
            section == Section::Transform || config.contains_key("transactional.id"),
        ));
    }
    if section != Section::Producer {
        rules.extend(consumer_rules(config));
    }
    rules
}

fn producer_rules(config: &ConfigMap, is_transactional: bool) -> Vec<Rule> {
    const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
    let text = |name: &str| config.get(name).map(String::as_str);
    let given = |name: &str| text(name).map(|_| number(config, name));
    let is_idempotent = is_transactional || text("enable.idempotence") == Some("true");
    let timeout = given("delivery.timeout.ms").filter(|ms| *ms < i32::MAX.into());
    let transaction = number(config, "transaction.timeout.ms");
    vec![
        (
            "acks",
            is_idempotent && text("acks").is_some_and(|acks| acks != "all"),
            "must be `all` with idempotence",
        ),
        ("retries", is_idempotent && given("retries") == Some(0), "must be at least 1 with idempotence"),
        (IN_FLIGHT, is_idempotent && given(IN_FLIGHT) > Some(5), "must be at most 5 with idempotence"),
        (
            "enable.idempotence",
            is_transactional && text("enable.idempotence") == Some("false"),
            "must be true with transactions",
        ),
        (
            "delivery.timeout.ms",
            timeout.is_some() && timeout <= given("linger.ms"),
            "must exceed `linger.ms`",
        ),
        (
            "delivery.timeout.ms",
            is_transactional && timeout > Some(transaction),
            "must not exceed `transaction.timeout.ms`",
        ),
        (
            "socket.timeout.ms",
            is_transactional && given("socket.timeout.ms") > Some(transaction + 100),
            "must not exceed `transaction.timeout.ms` + 100",
        ),
    ]
}

fn consumer_rules(config: &ConfigMap) -> Vec<Rule> {
    const STRATEGY: &str = "partition.assignment.strategy";
    let text = |name: &str| config.get(name).map_or("", String::as_str);
    let is_below = |name, other| number(config, name) < number(config, other);
    let is_classic = text("group.protocol") != "consumer";
    let assignors: Vec<&str> = text(STRATEGY).split(',').collect();
    let mut rules = vec![
        (
            "max.poll.interval.ms",
            is_classic && is_below("max.poll.interval.ms", "session.timeout.ms"),
            "must be at least `session.timeout.ms`",
        ),
        (
            "fetch.max.bytes",
            config.contains_key("fetch.max.bytes") && is_below("fetch.max.bytes", "message.max.bytes"),
            "must be at least `message.max.bytes`",
        ),
        (
            "auto.offset.reset",
            text("auto.offset.reset").starts_with("by_duration"),
            "cannot be `by_duration`",
        ),
        (STRATEGY, assignors.contains(&"sticky"), "cannot be `sticky`"),
        (
            STRATEGY,
            assignors.len() > 1 && assignors.contains(&"cooperative-sticky"),
            "cannot have both eager and cooperative assignors",
        ),
    ];
    rules.extend(CLASSIC_CONSUMER_CONFIGS.map(|name| {
        (name, !is_classic && config.contains_key(name), "cannot be set with `group.protocol = \"consumer\"`")
    }));
    rules
}
