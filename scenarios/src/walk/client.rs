//! Reads and validates a scenario's producers, consumers, groups and read-process-write applications.

use super::{Fields, Walk};
use crate::catalogue::Section;
use crate::catalogue::librdkafka::{OWN_CONSUMER_CONFIGS, OWN_PRODUCER_CONFIGS};
use crate::diagnostic::Diagnostic;
use crate::model::{CLASSIC_CONSUMER_CONFIGS, ClientLibrary, ConfigMap, Keys, SizeRange, Value};
use crate::syntax::tree::{Node, Val};

/// The largest record value in bytes that a scenario may specify. Kafka's own limits are set by configs.
const VALUE_BYTES_MAX: u32 = 100 * 1024 * 1024;

impl Walk<'_> {
    /// Reads a topic name, which must refer to a topic of the scenario.
    pub(crate) fn topic_name(&mut self, node: &Node) -> Option<String> {
        let topic = self.name(node)?;
        self.refer_topic(&topic, node);
        Some(topic)
    }

    /// Reads an output topic name, which must differ from the input topic `from`.
    pub(crate) fn another_topic(&mut self, node: &Node, from: &Option<String>) -> Option<String> {
        let to = self.topic_name(node);
        if from.is_some() && *from == to {
            self.bad_value(
                node.span,
                "`to` must differ from `from`, or the application would read its own output",
            );
        }
        to
    }

    pub(crate) fn partitions_of(&mut self, node: &Node, topic: &Option<String>) -> Option<Vec<u32>> {
        let partitions = self.ints(node)?;
        for (index, item) in partitions.iter().zip(node.as_array().unwrap_or_default()) {
            self.refer_partition(topic.as_deref().unwrap_or_default(), *index, item);
        }
        Some(partitions)
    }

    pub(crate) fn transactional_id(&mut self, node: &Node, members: &Option<Value<u32>>) -> Option<String> {
        if members.as_ref().and_then(Value::max).is_some_and(|members| members > 1) {
            let message = "members with the same `transactional_id` fence each other";
            let finding = Diagnostic::error("scn::config_conflict", message).at(node.span, "");
            self.report(finding.help("remove it: each member then uses its name as its transactional id"));
        }
        self.name(node)
    }

    pub(crate) fn producer_config(
        &mut self,
        node: &Node,
        client: &Option<ClientLibrary>,
    ) -> Option<ConfigMap> {
        if *client == Some(ClientLibrary::Librdkafka) {
            return self.librdkafka_config(node, Section::Producer);
        }
        let config = match client.and_then(ClientLibrary::row) {
            Some(row) => self.row_config(node, row, Section::Producer)?,
            None => self.config(node, Section::Producer)?,
        };
        self.producer_rules(&config, node);
        if config.contains_key("transactional.id") {
            self.transform_rules(&config, node);
        }
        Some(config)
    }

    /// Reports a producer's keys that conflict with its `transactional.id`, or require one.
    pub(crate) fn producer_table_rules(
        &mut self,
        fields: &Fields<'_>,
        config: &Option<ConfigMap>,
        checkpoints: &Option<bool>,
        resends: &Option<bool>,
        keys: &Option<Keys>,
    ) {
        let is_transactional = config.as_ref().is_some_and(|config| config.contains_key("transactional.id"));
        for (key, is_broken, message) in [
            ("key_format", *keys == Some(Keys::None), "requires `keys`"),
            ("commit_interval", !is_transactional, "requires `transactional.id` in `config`"),
            ("checkpoints", !is_transactional, "requires `transactional.id` in `config`"),
            ("commit_delay", *checkpoints != Some(true), "requires `checkpoints = true`"),
            (
                "resends",
                is_transactional && *resends == Some(true),
                "cannot be combined with `transactional.id`",
            ),
        ] {
            if let Some(node) = fields.node(key)
                && is_broken
            {
                self.bad_value(node.span, format!("`{key}` {message}"));
            }
        }
    }

    pub(crate) fn member_config(
        &mut self,
        node: &Node,
        client: &Option<ClientLibrary>,
        classic_members: &Option<u32>,
    ) -> Option<ConfigMap> {
        if *client == Some(ClientLibrary::Librdkafka) {
            return self.librdkafka_config(node, Section::Consumer);
        }
        if let Some(library) = *client
            && let Some(row) = library.row()
        {
            let config = self.row_config(node, row, Section::Consumer)?;
            let mut effective = library.member_config(&config);
            effective.retain(|name, value| row.covers(false, name, value));
            self.member_rules(&effective, node, 0);
            return Some(config);
        }
        let config = self.config(node, Section::Consumer)?;
        self.member_rules(&config, node, classic_members.unwrap_or(0));
        Some(config)
    }

    pub(crate) fn consumer_config(&mut self, node: &Node) -> Option<ConfigMap> {
        let config = self.config(node, Section::Consumer)?;
        self.reject_in_java(OWN_CONSUMER_CONFIGS, &config, node);
        if config.get("enable.auto.commit").is_some_and(|on| on == "true") {
            let message = "a consumer without a group cannot commit offsets";
            let help = "Kafka refuses to start this consumer: remove the config, or use a [[group]]";
            self.report_conflict(node, "enable.auto.commit", message, help.to_owned());
        }
        Some(config)
    }

    pub(crate) fn transform_config(
        &mut self,
        node: &Node,
        client: &Option<ClientLibrary>,
    ) -> Option<ConfigMap> {
        if *client == Some(ClientLibrary::Librdkafka) {
            return self
                .librdkafka_config(node, Section::Transform)
                .inspect(|config| self.transform_rules(config, node));
        }
        let config = self.config(node, Section::Transform)?;
        self.producer_rules(&config, node);
        self.member_rules(&config, node, 0);
        self.transform_rules(&config, node);
        Some(config)
    }

    /// Reports those of librdkafka's configs `names` that are set for a Java client.
    fn reject_in_java(&mut self, names: &[&str], config: &ConfigMap, node: &Node) {
        for name in names.iter().filter(|name| config.contains_key(**name)) {
            let help = "set `client = \"librdkafka\"`, or leave it out".to_owned();
            let message = format!("the Java client has no config `{name}`");
            // A table with both a producer and a consumer is checked twice.
            let span = self.config_span(Some(node), name).unwrap_or(node.span);
            if !self
                .findings
                .iter()
                .any(|finding| finding.message == message && finding.start() == span.start)
            {
                self.report_conflict(node, name, &message, help);
            }
        }
    }

    /// Reports the producer configs that Kafka rejects at startup (`ConfigException`). Idempotence that is
    /// only on by default is disabled by conflicting `acks` or `retries`, but since Kafka 4.0 not by
    /// `max.in.flight.requests.per.connection`.
    pub(super) fn producer_rules(&mut self, config: &ConfigMap, node: &Node) {
        let defaults = &self.language.configs;
        let number = |name: &str| -> i64 {
            let text = config.get(name).map(String::as_str).or(defaults.default(Section::Producer, name));
            text.and_then(|text| text.parse().ok()).unwrap_or(0)
        };
        let idempotence = config.get("enable.idempotence").map(String::as_str);
        let is_explicit = idempotence == Some("true");
        let min_delivery_timeout = number("linger.ms").saturating_add(number("request.timeout.ms"));
        let rules = [
            (
                "acks",
                is_explicit && config.get("acks").is_some_and(|acks| acks != "all"),
                "an idempotent producer needs `acks = \"all\"`",
                "",
            ),
            ("retries", is_explicit && number("retries") == 0, "an idempotent producer needs retries", ""),
            (
                "max.in.flight.requests.per.connection",
                idempotence != Some("false") && number("max.in.flight.requests.per.connection") > 5,
                "an idempotent producer allows at most 5 requests in flight",
                ": without `enable.idempotence = false` every producer is idempotent",
            ),
            (
                "delivery.timeout.ms",
                config.contains_key("delivery.timeout.ms")
                    && number("delivery.timeout.ms") < min_delivery_timeout,
                "`delivery.timeout.ms` must be at least `linger.ms` + `request.timeout.ms`",
                ": lower `request.timeout.ms` too",
            ),
        ];
        self.reject_in_java(OWN_PRODUCER_CONFIGS, config, node);
        for (name, is_broken, message, remedy) in rules {
            if is_broken {
                self.report_conflict(
                    node,
                    name,
                    message,
                    format!("Kafka refuses to start this producer{remedy}"),
                );
            }
        }
    }

    /// Reports the configs that Kafka's consumer rejects at startup as a group member. `classic_members`
    /// members use the classic protocol regardless of the config.
    pub(super) fn member_rules(&mut self, config: &ConfigMap, node: &Node, classic_members: u32) {
        self.reject_in_java(OWN_CONSUMER_CONFIGS, config, node);
        let protocol = config.get("group.protocol").map_or("classic", String::as_str);
        let is_classic = protocol == "classic";
        let defaults = &self.language.configs;
        let ms = |name: &str| -> i64 {
            let text = config.get(name).map(String::as_str).or(defaults.default(Section::Consumer, name));
            text.and_then(|text| text.parse().ok()).unwrap_or(0)
        };
        if (is_classic || classic_members > 0) && ms("heartbeat.interval.ms") >= ms("session.timeout.ms") {
            let set = ["heartbeat.interval.ms", "session.timeout.ms"];
            let name = set.into_iter().find(|name| config.contains_key(*name)).unwrap_or(set[0]);
            let message = "`heartbeat.interval.ms` must be lower than `session.timeout.ms`";
            let help = "Kafka refuses to start this consumer: use a third of the timeout as the interval";
            self.report_conflict(node, name, message, help.to_owned());
        }
        for name in CLASSIC_CONSUMER_CONFIGS
            .into_iter()
            .filter(|name| !is_classic && classic_members == 0 && config.contains_key(*name))
        {
            let message = format!("a consumer cannot set `{name}` with `group.protocol = \"{protocol}\"`");
            let help = format!(
                "Kafka refuses to start this consumer: use the broker configs `group.{protocol}.*` instead"
            );
            self.report_conflict(node, name, &message, help);
        }
        if is_classic && config.contains_key("group.remote.assignor") {
            let message = "`group.remote.assignor` cannot be used with the classic protocol";
            let help = "Kafka refuses to start this consumer: set `group.protocol = \"consumer\"`";
            self.report_conflict(node, "group.remote.assignor", message, help.to_owned());
        }
    }

    /// Reports that the config `name` conflicts with other configs.
    pub(super) fn report_conflict(&mut self, node: &Node, name: &str, message: &str, help: String) {
        let span = self.config_span(Some(node), name).unwrap_or(node.span);
        self.report(Diagnostic::error("scn::config_conflict", message).at(span, "").help(help));
    }

    pub(crate) fn keys(&mut self, node: &Node) -> Option<Keys> {
        let Val::Table(table) = &node.value else {
            return self.word(node, &["none"]).map(|_| Keys::None);
        };
        let dist = match table.get("dist") {
            Some(entry) => self.word(&entry.node, &["uniform", "zipf", "none"])?,
            None => {
                let finding =
                    Diagnostic::error("scn::bad_distribution", "`keys` needs a `dist`").at(node.span, "");
                self.report(finding.help("as in { dist = \"uniform\", n = 100 }"));
                return None;
            }
        };
        let known: &[&str] = match dist {
            "uniform" => &["dist", "n"],
            "zipf" => &["dist", "n", "s"],
            _ => &["dist"],
        };
        for entry in table.entries.iter().filter(|entry| !known.contains(&entry.key.as_str())) {
            self.unknown_word(
                "scn::bad_distribution",
                &format!("key of `{dist}`"),
                &entry.key,
                known,
                entry.key_span,
            );
        }
        for key in known.iter().filter(|key| table.get(key).is_none()) {
            self.report(
                Diagnostic::error("scn::bad_distribution", format!("`{dist}` needs the key `{key}`"))
                    .at(node.span, ""),
            );
        }
        let n = table.get("n").and_then(|entry| self.small_int(&entry.node, 1, 10_000_000));
        match dist {
            "uniform" => Some(Keys::Uniform { n: n? }),
            "zipf" => {
                let s = table.get("s").and_then(|entry| self.factor(&entry.node));
                Some(Keys::Zipf { n: n?, s: s? })
            }
            _ => Some(Keys::None),
        }
    }

    pub(crate) fn size(&mut self, node: &Node) -> Option<SizeRange> {
        let Val::Array(items) = &node.value else {
            let size = self.small_int(node, 0, VALUE_BYTES_MAX)?;
            return Some(SizeRange { min: size, max: size });
        };
        let [min, max] = items.as_slice() else {
            self.bad_value(node.span, "a size range must have two values: the minimum and the maximum");
            return None;
        };
        let min = self.small_int(min, 0, VALUE_BYTES_MAX)?;
        let max = self.small_int(max, 0, VALUE_BYTES_MAX)?;
        if min > max {
            self.bad_value(node.span, "the minimum size must come first");
            return None;
        }
        Some(SizeRange { min, max })
    }

    /// Reads the topics of a subscription, which cannot be empty.
    pub(crate) fn subscription(&mut self, node: &Node) -> Option<Vec<String>> {
        if self.list(node, "`topics` is a list of names")?.is_empty() {
            self.bad_value(node.span, "a group must subscribe to at least one topic");
        }
        self.topic_names(node)
    }

    pub(crate) fn topic_names(&mut self, node: &Node) -> Option<Vec<String>> {
        let items = self.list(node, "expected a list of topic names")?;
        let mut topics: Vec<String> = Vec::new();
        for topic in items.iter().filter_map(|item| self.topic_name(item)) {
            if !topics.contains(&topic) {
                topics.push(topic);
            }
        }
        Some(topics)
    }

    /// Reads names of SQL tables, which are checked when their script is compiled.
    pub(crate) fn table_names(&mut self, node: &Node) -> Option<Vec<String>> {
        let items = self.list(node, "expected a list of table names")?;
        items.iter().map(|item| self.text(item)).collect()
    }

    /// Reads the subscriptions of single members, each a subset of the group's `topics`.
    pub(crate) fn subscriptions(
        &mut self,
        node: &Node,
        topics: &Option<Vec<String>>,
    ) -> Option<Vec<Vec<String>>> {
        let mut lists = Vec::new();
        for row in self.list(node, "`subscriptions` has one list of topics for each member")? {
            let subscribed = self.subscription(row)?;
            if let Some(other) =
                subscribed.iter().find(|topic| topics.as_ref().is_some_and(|all| !all.contains(topic)))
            {
                self.bad_value(row.span, format!("`{other}` is not among the group's `topics`"));
            }
            lists.push(subscribed);
        }
        Some(lists)
    }

    /// Reports a group's keys that conflict with its group protocol, or that require `processing` or
    /// `in_background`.
    pub(crate) fn group_rules(
        &mut self,
        fields: &Fields<'_>,
        config: &Option<ConfigMap>,
        in_background: &Option<bool>,
        client: &Option<ClientLibrary>,
    ) {
        self.row_group_keys(fields, client);
        let protocol = config.as_ref().and_then(|config| config.get("group.protocol"));
        for (key, message) in [
            ("pattern", "`pattern` is not supported with the classic protocol"),
            (
                "classic_members",
                "`classic_members` has no effect: all members already use the classic protocol",
            ),
        ] {
            if let (Some(node), true) = (fields.node(key), protocol.is_none_or(|word| word != "consumer")) {
                let finding = Diagnostic::error("scn::config_conflict", message).at(node.span, "");
                self.report(finding.help("set `group.protocol = \"consumer\"`"));
            }
        }
        let other = ["pattern", "classic_members"].into_iter().find(|key| fields.node(key).is_some());
        if let (Some(node), Some(other)) = (fields.node("subscriptions"), other) {
            self.bad_value(node.span, format!("`subscriptions` cannot be combined with `{other}`"));
        }

        let work = ["in_background", "backlog", "failures"].into_iter().find_map(|key| fields.node(key));
        let time = ["processing", "processing_per_record", "slow_record"]
            .into_iter()
            .find_map(|key| fields.node(key));
        if let (Some(node), None) = (work, time) {
            self.bad_value(node.span, "this key requires `processing`");
        } else if let (Some(node), None | Some(false)) = (fields.node("backlog"), in_background) {
            self.bad_value(node.span, "`backlog` requires `in_background = true`");
        }
    }

    /// Reports the configs that a transactional producer rejects at startup, and those that would commit
    /// offsets outside its transactions.
    pub(super) fn transform_rules(&mut self, config: &ConfigMap, node: &Node) {
        let rules = [
            ("acks", "all", "a transactional producer needs `acks = \"all\"`"),
            ("enable.idempotence", "true", "a transactional producer must be idempotent"),
            (
                "enable.auto.commit",
                "false",
                "offsets are committed in the transactions, so auto-commit must be off",
            ),
        ];
        for (name, needed, message) in rules {
            if config.get(name).is_some_and(|value| value != needed) {
                self.report_conflict(node, name, message, format!("leave `{name}` out"));
            }
        }
        if config.get("retries").is_some_and(|retries| retries == "0") {
            self.report_conflict(
                node,
                "retries",
                "a transactional producer needs retries",
                "leave `retries` out".to_owned(),
            );
        }
    }
}
