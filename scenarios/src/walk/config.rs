//! Reads tables of Kafka configs. TOML parses `min.insync.replicas = 2` as nested tables, so the names are
//! joined again, checked against the catalogue, and their values canonicalized.

use super::{Fields, Walk};
use crate::catalogue::{ConfigKind, Effect, Section, is_security_config};
use crate::diagnostic::Diagnostic;
use crate::model::{ConfigMap, Span};
use crate::syntax::tree::{Node, Table, Val};

/// The configs whose values Kafka reads in any case (`CaseInsensitiveValidString`).
const ANY_CASE: [&str; 3] =
    ["group.consumer.migration.policy", "group.protocol", "metadata.recovery.strategy"];

/// Returns a hint with the valid range if Kafka 4.4 rejects this value, which the simulator accepts. Source:
/// KIP-1030, `KafkaConfig.validateValues`.
///
/// Limit (releases): configs are validated as in the newest release. Those that Kafka 4.0 has removed, such
/// as `message.timestamp.difference.max.ms`, are refused. A value that only a newer release refuses, such as
/// a small `log.segment.bytes`, gives a warning, and the upgraded node still starts.
fn refused_by_brokers(name: &str, value: &str) -> Option<&'static str> {
    const MIN_SEGMENT_BYTES: i64 = 1 << 20;
    let number: i64 = value.parse().ok()?;
    match name {
        "segment.bytes" if number < MIN_SEGMENT_BYTES => Some("since 4.1, the minimum is 1048576"),
        "log.segment.bytes" if number < MIN_SEGMENT_BYTES => Some("since 4.0, the minimum is 1048576"),
        "metadata.log.segment.bytes" if number < 8 * MIN_SEGMENT_BYTES => Some("the minimum is 8388608"),
        "log.retention.ms" | "log.retention.minutes" | "log.retention.hours" if number == 0 => {
            Some("the minimum is 1, and -1 keeps records forever")
        }
        _ => None,
    }
}

impl Walk<'_> {
    /// Reads the configs under the key `config`. Returns an empty map if it is absent.
    pub(super) fn config_of(&mut self, fields: &Fields<'_>, section: Section) -> ConfigMap {
        fields.node("config").and_then(|node| self.config(node, section)).unwrap_or_default()
    }

    pub(crate) fn config(&mut self, node: &Node, section: Section) -> Option<ConfigMap> {
        let entries = self.config_entries(node)?;
        Some(self.config_values(&entries, section))
    }

    /// Returns the name, its span and the value of each config of a table, in file order.
    pub(super) fn config_entries<'t>(&mut self, node: &'t Node) -> Option<Vec<(String, Span, &'t Node)>> {
        let Some(table) = node.as_table() else {
            self.wrong_type(node, "configs are a table of Kafka config names");
            return None;
        };
        let mut flat = Vec::new();
        self.flatten(table, "", &mut flat);
        flat.sort_by_key(|(_, span, _)| *span);
        Some(flat)
    }

    /// Checks configs against the catalogue, and returns the valid ones with canonical values.
    pub(super) fn config_values(&mut self, flat: &[(String, Span, &Node)], section: Section) -> ConfigMap {
        let mut seen: Vec<(&str, Span)> = Vec::new();
        let mut configs = ConfigMap::new();
        for (name, span, node) in flat {
            if let Some((_, first)) = seen.iter().find(|(other, _)| other == name) {
                let finding = Diagnostic::error(
                    "scn::duplicate_config",
                    format!("`{name}` is set twice in one config table"),
                );
                self.report(finding.at(*first, "first set here").at(*span, "set again here").help(
                    "a quoted key and a dotted key with the same name are the same Kafka config; keep one",
                ));
                continue;
            }
            seen.push((name, *span));
            if let Some(value) = self.config_value(section, name, *span, node) {
                self.configs.push((section, name.clone(), value.clone(), *span));
                configs.insert(name.clone(), value);
            }
        }
        let accepted = flat.iter().filter(|(name, ..)| configs.contains_key(name));
        let accepted: Vec<(&str, Span)> = accepted.map(|(name, span, _)| (name.as_str(), *span)).collect();
        self.warn_no_effect(section, &accepted, Effect::Served, "an effect in `kafkasim serve` only");
        self.warn_no_effect(section, &accepted, Effect::NoEffect, "no effect yet");
        for (name, span) in accepted {
            if let Some(reason) = refused_by_brokers(name, &configs[name]) {
                let message = format!("Kafka's brokers refuse {name}={}: {reason}", configs[name]);
                self.report(Diagnostic::warning("scn::refused_by_brokers", message).at(span, ""));
            }
        }
        configs
    }

    /// Like [`Walk::config`], but also validates that a topic or broker can be created with these configs.
    pub(crate) fn initial_config(&mut self, node: &Node, section: Section) -> Option<ConfigMap> {
        let configs = self.config(node, section)?;
        if let Some(Err(why)) = self.language.config_rule.map(|rule| rule.0(section, &configs)) {
            let why = why.to_string();
            let named = configs.keys().filter(|name| why.contains(*name)).max_by_key(|name| name.len());
            let place = named.and_then(|name| self.config_span(Some(node), name)).unwrap_or(node.span);
            let message = format!("brokers refuse these {} configs", section.name());
            self.report(Diagnostic::error("scn::bad_config_value", message).at(place, "").help(why));
        }
        Some(configs)
    }

    /// Emits a single warning for all configs in a table that have no effect, since a pasted
    /// `server.properties` has dozens.
    fn warn_no_effect(&mut self, section: Section, accepted: &[(&str, Span)], effect: Effect, what: &str) {
        let has_effect = |name: &str| {
            self.language.configs.find(section, name).is_some_and(|config| config.effect == effect)
                && !super::startup::is_bound(name)
        };
        let ignored: Vec<(&str, Span)> =
            accepted.iter().copied().filter(|(name, _)| has_effect(name)).collect();
        self.warn_ignored(section, &ignored, what);
    }

    /// Records configs that the simulator ignores, and warns about them. `what` completes the warning "... is
    /// accepted and has".
    pub(super) fn warn_ignored(&mut self, section: Section, ignored: &[(&str, Span)], what: &str) {
        self.unmodelled_configs.extend(ignored.iter().map(|(name, _)| format!("{}: {name}", section.name())));
        let [(first, span), others @ ..] = ignored else { return };
        let message = match others {
            [] => format!("`{first}` is accepted and has {what}"),
            [(second, _)] => format!("`{first}` and `{second}` are accepted and have {what}"),
            _ => format!("`{first}` and {} other configs are accepted and have {what}", others.len()),
        };
        self.report(Diagnostic::warning("scn::unmodelled_config", message).at(*span, ""));
    }

    /// Returns the source span at which a config table sets `name`.
    pub(super) fn config_span(&self, config: Option<&Node>, name: &str) -> Option<Span> {
        let mut flat = Vec::new();
        self.flatten(config?.as_table()?, "", &mut flat);
        flat.into_iter().find(|(other, ..)| other == name).map(|(_, span, _)| span)
    }

    pub(super) fn flatten<'t>(
        &self,
        table: &'t Table,
        prefix: &str,
        flat: &mut Vec<(String, Span, &'t Node)>,
    ) {
        for entry in &table.entries {
            let name = format!("{prefix}{}", entry.key);
            match &entry.node.value {
                Val::Table(inner) if !inner.entries.is_empty() => {
                    self.flatten(inner, &format!("{name}."), flat)
                }
                _ => {
                    let span = if prefix.is_empty() { entry.key_span } else { self.widen(entry.key_span) };
                    flat.push((name, span, &entry.node));
                }
            }
        }
    }

    /// Extends the span of a dotted key's last segment back to its first.
    fn widen(&self, span: Span) -> Span {
        let before = self.text.get(..span.start).unwrap_or("");
        let is_key = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.' | ' ' | '"' | '\'');
        let start = before.rfind(|c: char| !is_key(c)).map_or(0, |at| at + 1);
        let spaces = before[start..].len() - before[start..].trim_start().len();
        Span::new(start + spaces, span.end)
    }

    /// Reports a security config that does not have its default value, and returns whether it is one. The
    /// message omits the value, which may be a secret.
    pub(super) fn refuses_security(&mut self, section: Section, name: &str, span: Span, node: &Node) -> bool {
        let is_default = |default: &str| default.eq_ignore_ascii_case(&node.to_text());
        if !is_security_config(name) || self.language.configs.default(section, name).is_some_and(is_default) {
            return false;
        }
        let message = format!("`{name}` is a security config, which a scenario cannot enforce");
        let help = "remove it: simulated clients and nodes trust each other. To secure a cluster for real \
                    clients, use `kafkasim serve --security FILE`";
        self.report(Diagnostic::error("scn::security_config", message).at(span, "").help(help));
        true
    }

    fn config_value(&mut self, section: Section, name: &str, span: Span, node: &Node) -> Option<String> {
        if self.refuses_security(section, name, span, node) {
            return None;
        }
        let Some(spec) = self.language.configs.find(section, name) else {
            let message = format!("unknown {} config `{name}`", section.name());
            let finding = Diagnostic::error("scn::unknown_config", message).at(span, "");
            self.report(finding.help(self.language.configs.help_for_unknown(section, name)));
            return None;
        };
        match spec.effect {
            Effect::Modelled | Effect::Served | Effect::NoEffect | Effect::Security => {}
            Effect::OwnedByLayout(key) => {
                let message = format!("`{name}` is determined by the scenario's cluster layout");
                self.report(
                    Diagnostic::error("scn::owned_by_layout", message)
                        .at(span, "")
                        .help(format!("use {key}")),
                );
                return None;
            }
        }
        let text = match &node.value {
            Val::Str(text) if ANY_CASE.contains(&name) => text.to_ascii_lowercase(),
            Val::Str(text) | Val::Decimal(text) => text.clone(),
            Val::Int(n) => n.to_string(),
            Val::Bool(b) => b.to_string(),
            Val::Array(items) if spec.kind == ConfigKind::List => {
                items.iter().map(Node::to_text).collect::<Vec<_>>().join(",")
            }
            _ => {
                self.wrong_type(node, &format!("`{name}` takes a single value"));
                return None;
            }
        };
        match spec.kind.canonical(&text) {
            Ok(canonical) => Some(canonical),
            Err(crate::catalogue::InvalidValue { expected: wanted }) => {
                let finding =
                    Diagnostic::error("scn::bad_config_value", format!("`{name}` cannot be `{text}`"));
                let finding = finding
                    .at(node.span, "")
                    .help(format!("expected {wanted}; Kafka's default is {}", spec.default));
                self.report(finding);
                None
            }
        }
    }
}
