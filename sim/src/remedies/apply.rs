//! Applies the changes of a remedy to a scenario file.

use broker::group::OFFSETS_TOPIC;
use scenarios::Parsed;
use scenarios::catalogue::librdkafka::JAVA_NAMES;
use scenarios::draft::{Draft, DraftValue};
use scenarios::model::Producer;

use crate::diagnosis::Change;
use crate::language::{LANGUAGE, ScenarioError};
use crate::plan::{Plan, PlannedTopic, ReplicationKeys};
use crate::remedies::cluster::ClusterTables;

/// The tables of a scenario that describe clients.
const CLIENT_TABLES: [&str; 6] = ["producer", "consumer", "group", "share_group", "transform", "stream"];

/// For each topic config that a remedy can set, the broker config that provides its default.
const BROKER_DEFAULTS: [(&str, &str); 10] = [
    ("delete.retention.ms", "log.cleaner.delete.retention.ms"),
    ("flush.messages", "log.flush.interval.messages"),
    ("max.message.bytes", "message.max.bytes"),
    ("message.timestamp.type", "log.message.timestamp.type"),
    ("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"),
    ("retention.bytes", "log.retention.bytes"),
    ("retention.ms", "log.retention.ms"),
    ("segment.bytes", "log.segment.bytes"),
    ("segment.ms", "log.roll.ms"),
    ("unclean.leader.election.enable", "unclean.leader.election.enable"),
];

/// Returns a scenario and its plan after these changes. `plan` is the plan before them.
///
/// # Errors
///
/// Fails if the changed scenario is invalid.
pub fn apply(parsed: &Parsed, plan: &Plan, changes: &[Change]) -> Result<(Parsed, Plan), ScenarioError> {
    let original = Draft::of(parsed);
    let mut draft = original.clone();
    draft.remove("sweep");
    for cluster in ClusterTables::all(&original, &parsed.scenario, plan) {
        let mut editor = Editor { draft, plan: cluster.plan, cluster };
        let changes = Vec::from_iter(changes.iter().filter(|change| editor.is_concerned(change)));
        let is_undeclared = |name: &String| editor.has_topic(name) && editor.topic(name).is_none();
        if changes
            .iter()
            .any(|change| matches!(change, Change::Replicas { topic, .. } if is_undeclared(topic)))
        {
            editor.declare_topics();
        }
        // A change may be valid only after the ones that follow it, as idempotence needs acks=all.
        changes.iter().rev().for_each(|change| editor.apply(change));
        draft = editor.draft;
    }
    // A remedy must be valid as an edit of the user's file, so the result is validated as a file.
    let changed = LANGUAGE.parse("remedy.toml", &draft.to_string()).map_err(ScenarioError::File)?;
    let plan = Plan::build(&changed, plan.seed)?;
    Ok((changed, plan))
}

/// Converts the value of a Kafka config, which is always a string, to the type that a scenario uses.
fn typed(value: &str) -> DraftValue {
    match (value.parse::<i64>(), value.parse::<bool>()) {
        (Ok(number), _) => number.into(),
        (_, Ok(flag)) => flag.into(),
        _ => value.into(),
    }
}

struct Editor<'a> {
    draft: Draft,
    plan: &'a Plan,
    cluster: ClusterTables<'a>,
}

impl<'a> Editor<'a> {
    fn has_topic(&self, name: &str) -> bool {
        self.plan.topics.iter().any(|topic| topic.name == name)
    }

    /// Returns whether a change applies to this cluster. One of the whole file is made with the first.
    fn is_concerned(&self, change: &Change) -> bool {
        let plan = self.plan;
        match change {
            Change::SizeLimit { topic, .. }
            | Change::MinIsr { topic, .. }
            | Change::Replicas { topic, .. } => {
                topic.starts_with("__") || self.has_topic(topic) || plan.copies.contains(topic)
            }
            Change::Reassign(removed) => removed.len() < plan.initial_broker_count(),
            Change::Controllers(count) => *count > plan.quorum_members().len(),
            Change::Feature(_) => !plan.is_zookeeper_mode() || plan.migrates(),
            Change::RestartPolicy(group) => self.cluster.scenario.group_ids().any(|id| id == group),
            Change::OwnTransactionalIds => true,
            _ => self.cluster.key().is_none(),
        }
    }

    /// Appends a table of this cluster to a list.
    fn push<'k>(&mut self, list: &str, keys: impl IntoIterator<Item = (&'k str, DraftValue)>) {
        let name = self.cluster.key().and(self.cluster.scenario.cluster.name.as_deref());
        let keys = keys.into_iter().chain(name.map(|name| ("cluster", name.into())));
        self.draft.push_value(list, DraftValue::table(keys));
    }

    fn apply(&mut self, change: &Change) {
        match change {
            Change::Clients("request.timeout.ms" | "socket.timeout.ms", value) => {
                // librdkafka waits for a response for `socket.timeout.ms`.
                ["request.timeout.ms", "socket.timeout.ms"]
                    .iter()
                    .for_each(|one| self.set_in_all(&CLIENT_TABLES, one, &typed(value)))
            }
            Change::Clients(name, value) => self.set_in_all(&CLIENT_TABLES, name, &typed(value)),
            Change::Mirrors(name, value) => self.set_in_all(&["mirror"], name, &typed(value)),
            Change::Topics(name, value) => {
                self.set_in_all(&["topic"], name, &typed(value));
                self.overwrite(&format!(".config.{name}"), &typed(value));
                if let Some((_, default)) = BROKER_DEFAULTS.iter().find(|(known, _)| known == name) {
                    self.apply(&Change::Brokers(default, value.clone()));
                }
            }
            Change::Brokers(name, value) => {
                self.set(&format!("broker.config.{name}"), typed(value));
                self.set_on_nodes(name, &typed(value));
                self.overwrite(&format!(".config.{name}"), &typed(value));
            }
            Change::SizeLimit { topic, bytes } => {
                let Some((table, _)) = self.topic(topic) else { return };
                self.set(&format!("{table}.config.retention.bytes"), *bytes);
                self.set(&format!("{table}.config.segment.bytes"), *bytes);
            }
            Change::MinIsr { topic, count } => match self.topic(topic) {
                Some((table, _)) => self.set(&format!("{table}.config.min.insync.replicas"), *count),
                None if topic == OFFSETS_TOPIC => self.set_on_nodes("min.insync.replicas", &(*count).into()),
                None => self.set_on_nodes(ReplicationKeys::of(topic).min_isr, &(*count).into()),
            },
            Change::Replicas { topic, count, .. } => self.set_replicas(topic, *count),
            Change::Reassign(removed) => self.reassign(removed),
            Change::Controllers(count) => {
                if self.plan.voters().iter().any(|voter| self.plan.brokers().contains(voter)) {
                    self.grow_to(*count);
                }
                self.set_in_cluster(self.plan.quorum().size_key(), *count);
            }
            Change::Feature(name) => self.enable_feature(name),
            Change::NoQuota(name) => self.overwrite(&format!(".quota.{name}"), &0.into()),
            Change::Quota(name, rate) => self.raise_quotas(name, *rate),
            Change::OrderedCommits => self.remove_all(".out_of_order"),
            Change::LeaveGroup => self.set_in_streams("leaves_group", true.into()),
            Change::ReplaceThread => {
                self.set_in_streams("uncaught_exception_handler", "replace_thread".into())
            }
            Change::RestartPolicy(group) => {
                let target = format!("members({group})");
                self.push("restart_policy", [("target", target.as_str().into())]);
            }
            Change::AwaitReady | Change::AwaitReadyAfterWipe => self.await_ready(),
            Change::NoThrottle => {
                self.overwrite(".throttled.rate", &i64::MAX.into());
                self.remove_all(".reassign.throttle");
            }
            Change::DynamicMembers => {
                self.overwrite(".static", &false.into());
                self.remove_all(".instances_of");
            }
            Change::AllBootstrapServers => {
                self.remove_all(".config.bootstrap.servers");
                self.remove_all(".config.metadata.broker.list");
            }
            Change::OwnTransactionalIds => self.separate_transactional_ids(),
        }
    }

    /// Raises every quota of this name that is below `rate`. A rate of 0 means no quota.
    fn raise_quotas(&mut self, name: &str, rate: u64) {
        for part in self.draft.parts().iter().filter(|part| part.path.ends_with(&format!(".quota.{name}"))) {
            if part.value.parse().ok().is_none_or(|own: u64| (1..rate).contains(&own)) {
                self.set(&part.path, rate);
            }
        }
    }

    fn set_in_streams(&mut self, key: &str, value: DraftValue) {
        let parts = self.draft.parts();
        for table in parts.iter().filter(|part| part.depth() == 2 && part.path.starts_with("stream.")) {
            self.set(&format!("{}.{key}", table.path), value.clone());
        }
    }

    fn await_ready(&mut self) {
        for part in self.draft.parts().iter().filter(|part| part.path.ends_with(".rolling_restart")) {
            if part.is_leaf {
                let target = DraftValue::table([("target", part.value.trim_matches(['"', '\'']).into())]);
                self.set(&part.path, target);
            }
            self.set(&format!("{}.await_ready", part.path), true);
        }
    }

    /// Appends the name of each producer to its `transactional.id`, if another producer has that id too.
    fn separate_transactional_ids(&mut self) {
        let plan = self.plan;
        let shared =
            Vec::from_iter(plan.producers.iter().filter_map(|one| plan.shared_transactional_id(one)));
        for part in self.draft.parts() {
            let is_id = part.path.starts_with("producer.") && part.path.ends_with(".config.transactional.id");
            if let Some(id) = shared.iter().find(|id| is_id && part.value == format!("{id:?}")) {
                self.set(&part.path, format!("{id}-{}", Producer::OWN_NAME).as_str());
            }
        }
    }

    fn set(&mut self, path: &str, value: impl Into<DraftValue>) {
        self.draft.set_value(path, value.into());
    }

    fn set_in_cluster(&mut self, path: &str, value: impl Into<DraftValue>) {
        self.set(&self.cluster.path(path.to_owned()), value);
    }

    /// Sets a config in these tables, unless the result is invalid. Returns whether it was set.
    fn set_if_valid(&mut self, tables: &[&str], name: &str, value: &DraftValue) -> bool {
        let mut changed = self.draft.clone();
        for table in tables {
            let path = format!("{table}.config.{name}");
            let aliases = JAVA_NAMES.iter().filter(|(_, java)| *java == name);
            aliases.for_each(|(alias, _)| changed.remove(&format!("{table}.config.{alias}")));
            // Adding a config, unlike replacing it, also removes the configs that it excludes.
            changed.remove(&path);
            changed.set_value(&path, value.clone());
        }
        let is_valid = LANGUAGE.parse("remedy.toml", &changed.to_string()).is_ok();
        if is_valid {
            self.draft = changed;
        }
        is_valid
    }

    /// Returns whether the clients of a table use the Java client.
    fn is_java(&self, table: &str) -> bool {
        let path = format!("{table}.client");
        !self.draft.parts().iter().any(|part| part.path == path && part.value.contains("librdkafka"))
    }

    /// Sets a config in every element of these top-level lists that accepts it.
    fn set_in_all(&mut self, lists: &[&str], name: &str, value: &DraftValue) {
        let parts = self.draft.parts().into_iter().filter(|part| part.depth() == 2);
        let paths: Vec<String> = parts.map(|part| part.path).collect();
        for list in lists {
            let all = paths.iter().map(String::as_str);
            let all = all.filter(|path| path.split('.').next() == Some(*list));
            let tables: Vec<&str> =
                all.filter(|table| name != "request.timeout.ms" || self.is_java(table)).collect();
            // The tables of one group must agree on some configs, so they can only change together.
            if tables.len() < 2 || !self.set_if_valid(&tables, name, value) {
                for table in tables {
                    self.set_if_valid(&[table], name, value);
                }
            }
        }
    }

    fn set_on_nodes(&mut self, name: &str, value: &DraftValue) {
        self.set_in_cluster(&format!("broker.config.{name}"), value.clone());
        self.set_if_valid(&["controller"], name, value);
    }

    /// Replaces every value whose path has this ending, so that no override or operator undoes a change.
    fn overwrite(&mut self, ending: &str, value: &DraftValue) {
        for part in self.draft.parts().into_iter().filter(|part| part.path.ends_with(ending)) {
            self.set(&part.path, value.clone());
        }
    }

    /// Removes every value whose path has this ending.
    fn remove_all(&mut self, ending: &str) {
        for part in self.draft.parts().iter().filter(|part| part.path.ends_with(ending)) {
            self.draft.remove(&part.path);
        }
    }

    /// Returns the path and the plan of a topic, if the file declares it.
    fn topic(&self, name: &str) -> Option<(String, &'a PlannedTopic)> {
        let (index, topic) = self.plan.topics.iter().enumerate().find(|(_, topic)| topic.name == name)?;
        let index = self.cluster.in_draft(&self.draft).indexes("topic").nth(index)?;
        Some((format!("topic.{index}"), topic))
    }

    /// Adds a table for each topic that an application would create, so that its replicas can be changed.
    fn declare_topics(&mut self) {
        let undeclared =
            Vec::from_iter(self.plan.topics.iter().filter(|topic| self.topic(&topic.name).is_none()));
        for topic in undeclared {
            let config = topic.config.iter().map(|(name, value)| (name.as_str(), typed(value)));
            self.push(
                "topic",
                [
                    ("name", topic.name.as_str().into()),
                    ("partitions", topic.partitions.into()),
                    ("replication_factor", topic.replication_factor.into()),
                    ("config", DraftValue::table(config)),
                ],
            );
        }
    }

    fn grow_to(&mut self, brokers: usize) {
        if brokers > self.plan.initial_broker_count() {
            self.set_in_cluster("cluster.brokers", brokers);
            self.set_in_cluster(self.plan.quorum().size_key(), self.plan.quorum_members().len());
        }
    }

    fn set_replicas(&mut self, name: &str, count: usize) {
        self.grow_to(count);
        let Some((table, topic)) = self.topic(name) else {
            if self.plan.is_written_by_mirror(name) {
                return self.set_in_all(&["mirror"], "replication.factor", &count.into());
            }
            return self.set_on_nodes(ReplicationKeys::of(name).factor, &count.into());
        };
        let Some(mut assignment) = topic.assignment.clone() else {
            return self.set(&format!("{table}.replication_factor"), count);
        };
        for replicas in &mut assignment {
            let others: Vec<u32> =
                (self.plan.first_broker_id()..).take(count).filter(|id| !replicas.contains(id)).collect();
            replicas.extend(others);
            replicas.truncate(count);
        }
        self.set(&format!("{table}.assignment"), assignment);
    }

    /// Places the replicas of all declared topics on the remaining brokers.
    fn reassign(&mut self, removed: &[u32]) {
        let remaining = (self.plan.first_broker_id()..)
            .take(self.plan.initial_broker_count())
            .filter(|id| !removed.contains(id));
        for topic in &self.plan.topics {
            let Some((table, _)) = self.topic(&topic.name) else { continue };
            let count = remaining.clone().count().min(topic.replication_factor as usize);
            let replicas = |partition| remaining.clone().cycle().skip(partition).take(count).collect();
            let assignment: Vec<Vec<u32>> = (0..topic.partitions as usize).map(replicas).collect();
            self.draft.remove(&format!("{table}.replication_factor"));
            self.draft.remove(&format!("{table}.partitions"));
            self.set(&format!("{table}.assignment"), assignment);
        }
    }

    fn enable_feature(&mut self, name: &str) {
        let mut features = self.plan.features.clone();
        features.insert(name.to_owned(), 1);
        let levels = features.iter().map(|(name, level)| (name.as_str(), DraftValue::from(*level)));
        self.set_in_cluster("cluster.features", DraftValue::table(levels));
        for part in self.draft.parts().into_iter().filter(|part| part.value == format!("{name:?}")) {
            if let Some(fault) = part.path.strip_suffix(".update_feature.name") {
                self.set(&format!("{fault}.update_feature.level"), 1);
            }
        }
    }
}
