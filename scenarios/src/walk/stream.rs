//! Parsing of stream applications and of record values.

use std::collections::BTreeMap;

use super::Walk;
use crate::catalogue::Section;
use crate::diagnostic::Diagnostic;
use crate::model::tables::{STREAM, is_exactly_once};
use crate::model::{CLASSIC_STREAMS_CONFIGS, ConfigMap, Field, RecordTemplate, Span, Stream, Topic};
use crate::syntax::tree::{Node, Val};

impl Walk<'_> {
    /// Reads the stream applications. Also returns all topics that they read or write, each with its maximum
    /// partition count.
    pub(super) fn streams(
        &mut self,
        node: Option<&Node>,
        topics: &[Topic],
    ) -> (Vec<Stream>, BTreeMap<String, u32>) {
        let mut streams = Vec::new();
        let mut used = BTreeMap::new();
        for node in self.items(node, &STREAM.spec) {
            let Some(stream) = self.table(node, &STREAM) else { continue };
            let mut existing = used.clone();
            existing
                .extend(topics.iter().map(|topic| (topic.name.clone(), topic.partitions.max().unwrap_or(1))));
            match (self.language.sql.0)(&stream, &existing) {
                Ok(of_stream) => used.extend(of_stream),
                Err(findings) => {
                    let sql =
                        node.as_table().and_then(|table| table.get("sql")).map_or(node, |entry| &entry.node);
                    for finding in findings {
                        self.report_inside(finding, sql);
                    }
                    self.has_invalid_sql = true;
                }
            }
            streams.push(stream);
        }
        (streams, used)
    }

    /// Reports a diagnostic whose spans are relative to a string value. If the string has escapes, points at
    /// its first line instead.
    fn report_inside(&mut self, mut finding: Diagnostic, string: &Node) {
        let source = self.text.get(string.span.start..string.span.end).unwrap_or("");
        let start = source.find(string.as_str().unwrap_or("")).map(|at| string.span.start + at);
        for (span, _) in &mut finding.labels {
            *span = start.map_or(self.first_line(string.span), |start| {
                Span::new(start + span.start, start + span.end)
            });
        }
        self.report(finding);
    }

    pub(crate) fn stream_config(&mut self, node: &Node) -> Option<ConfigMap> {
        let config = self.config(node, Section::Stream)?;
        self.producer_rules(&config, node);
        self.member_rules(&config, node, 0);
        if config.get("group.protocol").is_some_and(|protocol| protocol == "streams") {
            for name in CLASSIC_STREAMS_CONFIGS.into_iter().filter(|name| config.contains_key(*name)) {
                let message = format!("`{name}` has no effect with `group.protocol = \"streams\"`");
                let help = "the coordinator assigns the tasks: there are no warm-up tasks, and standbys are set by \
                            `group.streams.num.standby.replicas` in `[broker.config]`";
                self.report_conflict(node, name, &message, help.to_owned());
            }
        }
        let millis = |name: &str| config.get(name).and_then(|text| text.parse::<u64>().ok());
        if millis("default.api.timeout.ms")
            .is_some_and(|ms| ms < millis("request.timeout.ms").unwrap_or(30_000))
        {
            let message = "`default.api.timeout.ms` is less than `request.timeout.ms`";
            let help = "the admin client refuses to start with these values: lower `request.timeout.ms` too";
            self.report_conflict(node, "default.api.timeout.ms", message, help.to_owned());
        }
        let mut fixed = vec![("partition.assignment.strategy", ""), ("partitioner.ignore.keys", "false")];
        if is_exactly_once(&config) {
            self.transform_rules(&config, node);
            fixed.push(("isolation.level", "read_committed"));
            if millis("transaction.timeout.ms").unwrap_or(10_000)
                < millis("commit.interval.ms").unwrap_or(100)
            {
                let message = "`transaction.timeout.ms` is less than `commit.interval.ms`";
                self.report_conflict(
                    node,
                    "processing.guarantee",
                    message,
                    "Kafka Streams refuses to start with these values: raise the timeout".to_owned(),
                );
            }
        } else {
            fixed.push(("enable.auto.commit", "false"));
        }
        for (name, _) in
            fixed.iter().filter(|(name, required)| config.get(*name).is_some_and(|value| value != required))
        {
            self.report_conflict(
                node,
                name,
                "a stream application sets this config itself",
                format!("leave `{name}` out"),
            );
        }
        Some(config)
    }

    pub(crate) fn fields(&mut self, node: &Node) -> Option<BTreeMap<String, Field>> {
        let Some(table) = node.as_table() else {
            self.wrong_type(node, "`values` must be a table of fields");
            return None;
        };
        Some(
            table
                .entries
                .iter()
                .filter_map(|entry| Some((entry.key.clone(), self.field(&entry.node)?)))
                .collect(),
        )
    }

    pub(crate) fn record_templates(&mut self, node: &Node) -> Option<Vec<RecordTemplate>> {
        let mut templates = Vec::new();
        for item in self.list(node, "expected a list of JSON texts")? {
            match RecordTemplate::parse(&self.text(item)?) {
                Ok(template) => templates.push(template),
                Err(message) => self.wrong_type(item, &message),
            }
        }
        Some(templates)
    }

    fn field(&mut self, node: &Node) -> Option<Field> {
        let all = match &node.value {
            Val::Table(table) => {
                return match &table.entries[..] {
                    [only] if only.key == "record" => {
                        self.word(&only.node, &["timestamp"]).map(|_| Field::Timestamp)
                    }
                    _ => self.int_draw(node, 0, u32::MAX).map(Field::Number),
                };
            }
            Val::Array(items) if items.is_empty() => None,
            Val::Array(items) => items.iter().map(json).collect(),
            _ => json(node).map(|value| vec![value]),
        };
        if all.is_none() {
            self.bad_value(
                node.span,
                "a field must be a string, a number, a boolean, a list of JSON values, `{ uniform = [1, 100] }` or \
                 `{ record = \"timestamp\" }`",
            );
        }
        all.map(Field::OneOf)
    }
}

/// Converts a value to JSON. Returns `None` for a date, or a number that JSON does not have.
fn json(node: &Node) -> Option<serde_json::Value> {
    match &node.value {
        Val::Str(text) => Some(text.as_str().into()),
        Val::Int(number) => i64::try_from(*number).ok().map(Into::into),
        Val::Decimal(digits) => digits.parse().ok(),
        Val::Bool(truth) => Some((*truth).into()),
        Val::Date => None,
        Val::Array(items) => items.iter().map(json).collect(),
        Val::Table(table) => {
            table.entries.iter().map(|entry| Some((entry.key.clone(), json(&entry.node)?))).collect()
        }
    }
}
