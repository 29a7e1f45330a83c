//! The relevant settings of a scenario and their alternative values.

use broker::config::TopicConfig;
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::time::Duration;
use reports::model::WITHIN_LIMITS;
use scenarios::Parsed;
use scenarios::draft::Draft;
use scenarios::model::{CORRECTIONS, ConfigMap, Producer, Scenario};

use crate::client::{ConsumerConfig, ProducerConfig};
use crate::history::Acks;
use crate::plan::{Plan, PlannedTopic};
use crate::remedies::cluster::{ClusterTables, quoted};

/// One config change, applied everywhere it is relevant.
pub(super) struct ConfigChange {
    /// A description, such as `with min.insync.replicas=2`.
    pub description: String,
    /// Paths and values, as for `--set`.
    pub values: Vec<(String, String)>,
}

impl ConfigChange {
    /// Adds the names of the changed topics to the description, if the file also has others.
    fn name_topics(&mut self, draft: &Draft) {
        let text = |n: usize, key| Some(draft.get(&format!("topic.{n}.{key}"))?.value.replace('"', ""));
        let count = (0..).map_while(|n| text(n, "name")).count();
        let is_changed =
            |n: &usize| self.values.iter().any(|(path, _)| path.starts_with(&format!("topic.{n}.")));
        let label = |n| Vec::from_iter(text(n, "name").into_iter().chain(text(n, "cluster"))).join("@");
        let changed = Vec::from_iter((0..count).filter(is_changed).map(label));
        if (1..count).contains(&changed.len()) {
            self.description += &format!(" ({})", changed.join(", "));
        }
    }
}

/// Returns the changes to try: a safer value for each setting (or a weaker one if it cannot tolerate one
/// failure), each timeout shorter and longer, and the other group protocol. `check` is the check that
/// reported the symptom.
pub(super) fn alternatives(parsed: &Parsed, plan: &Plan, check: &str) -> Vec<ConfigChange> {
    let (draft, mut all) = (Draft::of(parsed), ConfigChanges::default());
    for cluster in ClusterTables::all(&draft, &parsed.scenario, plan) {
        for ConfigChange { description, values } in alternatives_in(cluster.scenario, cluster.plan, check) {
            values.into_iter().for_each(|(path, value)| all.add(&description, cluster.path(path), value));
        }
        all.of_copies(&cluster, plan);
    }
    all.0.iter_mut().for_each(|change| change.name_topics(&draft));
    all.0
}

/// Returns the changes to try in one cluster, with the paths of a file that has no other.
fn alternatives_in(scenario: &Scenario, plan: &Plan, check: &str) -> Vec<ConfigChange> {
    let mut all = ConfigChanges::default();
    if !plan.defects.is_empty() {
        all.add(format!("without the planted defect {}", plan.defects.join(", ")), "defects", "[]");
    }
    for (n, producer) in scenario.producers.iter().enumerate() {
        all.of_producer(&format!("producer.{n}"), &producer.client.producer_config(&producer.config));
        all.of_application(&format!("producer.{n}"), producer, check);
    }
    for (n, topic) in plan.topics.iter().take(scenario.topics.len()).enumerate() {
        all.of_topic(&format!("topic.{n}"), topic, plan);
    }
    for (n, group) in scenario.groups.iter().enumerate() {
        all.of_group(&format!("group.{n}"), &group.config);
        if group.is_static {
            all.add("without group.instance.id", format!("group.{n}.static"), false);
        }
    }
    for (n, group) in scenario.share_groups.iter().enumerate() {
        all.of_share_group(&format!("share_group.{n}"), group, plan);
    }
    for (n, transform) in scenario.transforms.iter().enumerate() {
        all.of_group(&format!("transform.{n}"), &transform.config);
    }
    for (n, stream) in scenario.streams.iter().enumerate() {
        all.of_stream(&format!("stream.{n}"), stream);
        if stream.is_static {
            all.add("without group.instance.id", format!("stream.{n}.static"), false);
        }
    }
    for (n, mirror) in plan.sites.iter().flat_map(|sites| &sites.mirrors).enumerate() {
        all.of_mirror(&format!("mirror.{n}"), mirror);
    }
    all.of_tiered_storage(plan);
    all.of_restarts(plan);
    all.of_idle_timeout(scenario);
    all.of_cluster(plan, check);
    all.0
}

#[derive(Default)]
struct ConfigChanges(Vec<ConfigChange>);

impl ConfigChanges {
    fn of_idle_timeout(&mut self, scenario: &Scenario) {
        let Some(timeout) = scenario.network.idle_timeout else { return };
        let ms = timeout.0 / 1_000 * 3 / 4;
        for (table, count) in [
            ("producer", scenario.producers.len()),
            ("consumer", scenario.consumers.len()),
            ("group", scenario.groups.len()),
            ("share_group", scenario.share_groups.len()),
            ("transform", scenario.transforms.len()),
            ("stream", scenario.streams.len()),
        ] {
            (0..count).for_each(|n| self.config(&format!("{table}.{n}"), "connections.max.idle.ms", ms));
        }
    }

    fn of_producer(&mut self, table: &str, config: &ConfigMap) {
        let Ok(current) = ProducerConfig::from_map(config) else { return };
        if current.acks != Acks::All {
            self.config(table, "acks", quoted("all"));
        }
        if !current.enable_idempotence {
            // Kafka's client rejects idempotence without acks=all.
            let description = "with enable.idempotence=true and acks=all";
            self.add(description, format!("{table}.config.enable.idempotence"), true);
            self.add(description, format!("{table}.config.acks"), quoted("all"));
        }
        if !current.enable_idempotence && current.max_in_flight_requests_per_connection > 1 {
            self.config(table, "max.in.flight.requests.per.connection", 1);
        }
        if config.contains_key("delivery.timeout.ms") {
            self.config(table, "delivery.timeout.ms", current.delivery_timeout.as_millis() * 10);
        }
    }

    fn of_application(&mut self, table: &str, producer: &Producer, check: &str) {
        let Ok(current) = ProducerConfig::from_map(&producer.client.producer_config(&producer.config)) else {
            return;
        };
        if current.transactional_id.is_some() {
            self.config(table, "transaction.timeout.ms", current.transaction_timeout.as_millis() * 10);
        }
        if check == WITHIN_LIMITS && producer.config.contains_key("linger.ms") {
            self.config(table, "linger.ms", 0);
        }
        if !producer.client.is_java() {
            self.config(table, "partitioner", quoted("murmur2_random"));
        }
    }

    fn of_mirror(&mut self, table: &str, mirror: &crate::plan::PlannedMirror) {
        let config = mirror.config.typed();
        if !config.is_exactly_once {
            self.config(table, "exactly.once.source.support", quoted("enabled"));
        }
        if mirror.nodes.len() > 1 && !config.rebalance_delay.is_zero() {
            self.config(table, "scheduled.rebalance.max.delay.ms", 0);
        }
        if config.replication_factor < 3 {
            self.config(table, "replication.factor", 3);
        }
        if !config.syncs_group_offsets {
            self.config(table, "sync.group.offsets.enabled", true);
        }
        if !config.consumer.is_read_committed {
            self.config(table, "consumer.isolation.level", quoted("read_committed"));
        }
    }

    /// Adds safer topic defaults if a cluster is the target of a flow. MirrorMaker does not copy these configs.
    fn of_copies(&mut self, cluster: &ClusterTables<'_>, first: &Plan) {
        let (Some(sites), Some(name)) = (&first.sites, &cluster.scenario.cluster.name) else { return };
        let Some(flow) = sites.mirrors.iter().find(|flow| flow.to == sites.index_of(name)) else { return };
        let Ok(current) = TopicConfig::resolve(cluster.plan.first_controller_config(), &ConfigMap::new())
        else {
            return;
        };
        // Isolated controllers do not read the config of their `[[cluster]]`.
        let is_isolated =
            cluster.plan.controllers().iter().any(|host| !cluster.plan.brokers().contains(host));
        let table = if is_isolated { "controller" } else { "cluster" };
        let mut set = |config: &str, value: &str| {
            let path = cluster.path(format!("{table}.config.{config}"));
            self.add(format!("with {config}={value} as the default on {name}"), path, value);
        };
        if current.min_insync_replicas == 1 && flow.config.typed().replication_factor > 1 {
            set("min.insync.replicas", "2");
        }
        if current.unclean_leader_election {
            set("unclean.leader.election.enable", "false");
        }
    }

    fn of_tiered_storage(&mut self, plan: &Plan) {
        if plan.has_tiered_storage() && plan.tiered_storage.corrected.len() < CORRECTIONS.len() {
            self.add(
                "without the defects of tiered storage in Kafka 4.4.0",
                "tiered_storage.corrected",
                format!("{CORRECTIONS:?}"),
            );
        }
    }

    fn of_restarts(&mut self, plan: &Plan) {
        for (n, policy) in plan.restart_policies.iter().enumerate() {
            if !policy.restart {
                self.add("with restart = true", format!("restart_policy.{n}.restart"), true);
            }
            if let Some(grace) = policy.grace_period.filter(|grace| grace.0 > 0) {
                let grace = quoted(grace.saturating_mul(10));
                self.add(
                    format!("with grace_period = {grace}"),
                    format!("restart_policy.{n}.grace_period"),
                    grace,
                );
            }
            if policy.probe.is_some() {
                let delay = quoted(policy.startup_limit().saturating_mul(10));
                self.add(
                    format!("with probe.initial_delay = {delay}"),
                    format!("restart_policy.{n}.probe.initial_delay"),
                    delay,
                );
            }
        }
        if plan.data.unflushed > 0 {
            let threads = plan.first_broker_config().recovery_threads.saturating_mul(4);
            self.config("broker", "num.recovery.threads.per.data.dir", threads);
        }
    }

    fn of_topic(&mut self, table: &str, topic: &PlannedTopic, plan: &Plan) {
        let Ok(current) = TopicConfig::resolve(plan.first_controller_config(), &topic.config) else { return };
        if i64::from(current.min_insync_replicas) < i64::from(topic.replication_factor) {
            self.config(table, "min.insync.replicas", current.min_insync_replicas + 1);
        } else if current.min_insync_replicas > 1 {
            self.config(table, "min.insync.replicas", current.min_insync_replicas - 1);
        }
        if current.unclean_leader_election {
            self.config(table, "unclean.leader.election.enable", false);
        }
        if topic.config.get("flush.messages").is_none_or(|messages| messages != "1") {
            self.config(table, "flush.messages", 1);
        }
        let replicas = topic.replication_factor + 1;
        let mut description = format!("with replication_factor={replicas}");
        if replicas as usize > plan.initial_broker_count() {
            description += ", on a new broker that no fault targets";
            self.add(&description, "cluster.brokers", replicas);
            self.add(&description, plan.quorum().size_key(), plan.quorum_members().len());
        }
        if let Some(mut assignment) = topic.assignment.clone() {
            for brokers in &mut assignment {
                brokers.extend((plan.first_broker_id()..).find(|broker| !brokers.contains(broker)));
            }
            self.add(&description, format!("{table}.assignment"), format!("{assignment:?}"));
        } else {
            self.add(&description, format!("{table}.replication_factor"), replicas);
        }
    }

    fn of_group(&mut self, table: &str, config: &ConfigMap) {
        let Ok(current) = ConsumerConfig::from_map(config) else { return };
        self.config(
            table,
            "group.protocol",
            quoted(if current.is_assigned_by_broker() { "classic" } else { "consumer" }),
        );
        if config.get("auto.offset.reset").is_none_or(|reset| reset != "earliest") {
            self.config(table, "auto.offset.reset", quoted("earliest"));
        }
        if !current.is_assigned_by_broker() {
            self.halve_and_double(table, "session.timeout.ms", current.session_timeout);
        }
        self.config(table, "max.poll.interval.ms", current.max_poll_interval.as_millis() * 10);
    }

    fn of_share_group(&mut self, table: &str, group: &scenarios::model::ShareGroup, plan: &Plan) {
        let Some(planned) = plan.share_groups.get(&group.id) else { return };
        if planned.reset_policy() != "earliest" {
            self.config(table, "share.auto.offset.reset", quoted("earliest"));
        }
        // These two are the highest values that brokers accept by default.
        for (name, highest) in
            [("share.delivery.count.limit", "10"), ("share.record.lock.duration.ms", "60000")]
        {
            if planned.config.get(name).is_none_or(|value| value != highest) {
                self.config(table, name, highest);
            }
        }
        if !group.commit_sync {
            self.add("with commitSync() before each poll", format!("{table}.commit_sync"), true);
        }
    }

    fn of_stream(&mut self, table: &str, stream: &scenarios::model::Stream) {
        let Ok(current) = ConsumerConfig::from_map(&stream.config) else { return };
        if !stream.is_exactly_once() {
            self.config(table, "processing.guarantee", quoted("exactly_once_v2"));
        }
        if !current.is_assigned_by_broker() {
            self.halve_and_double(table, "session.timeout.ms", current.session_timeout);
        }
        if stream.processing().is_some() {
            self.halve_and_double(table, "max.poll.interval.ms", current.max_poll_interval);
        }
        if stream.pull_queries.as_ref().is_some_and(|queries| !queries.standby_reads) {
            let description = "with standby replicas and standby reads";
            self.add(description, format!("{table}.pull_queries.standby_reads"), true);
            let name = match current.is_assigned_by_broker() {
                true => "broker.config.group.streams.num.standby.replicas".to_owned(),
                false => format!("{table}.config.num.standby.replicas"),
            };
            self.add(description, name, 1);
        }
    }

    fn of_cluster(&mut self, plan: &Plan, check: &str) {
        let table = if plan.is_zookeeper_mode() {
            self.add("with KRaft", "cluster.coordination", quoted("kraft"));
            "broker"
        } else {
            self.toggle_elr(plan);
            "controller"
        };
        for (table, name, current) in [
            (table, plan.quorum().session_config(), plan.broker_session_timeout()),
            ("broker", "replica.lag.time.max.ms", plan.first_broker_config().replica_lag_time_max),
        ] {
            // Do not try a longer timeout against a bound on outage length: detecting the outage later would
            // meet it only nominally.
            match plan.bounds.contains_key(check) {
                true => self.config(table, name, current.as_millis() / 2),
                false => self.halve_and_double(table, name, current),
            }
        }
    }

    fn toggle_elr(&mut self, plan: &Plan) {
        let mut features = plan.features.clone();
        let level = i16::from(features.get(ELIGIBLE_LEADER_REPLICAS) == Some(&0));
        features.insert(ELIGIBLE_LEADER_REPLICAS.to_owned(), level);
        let features: Vec<String> =
            features.iter().map(|(name, level)| format!("{name} = {level}")).collect();
        let description = format!("with {ELIGIBLE_LEADER_REPLICAS}={level}");
        self.add(description, "cluster.features", format!("{{ {} }}", features.join(", ")));
    }

    fn halve_and_double(&mut self, table: &str, name: &str, current: Duration) {
        self.config(table, name, current.as_millis() / 2);
        self.config(table, name, current.as_millis() * 2);
    }

    fn config(&mut self, table: &str, name: &str, value: impl ToString) {
        let value = value.to_string();
        self.add(format!("with {name}={}", value.trim_matches('"')), format!("{table}.config.{name}"), value);
    }

    /// Adds a value to the change with this description, creating the change if necessary.
    fn add(&mut self, description: impl ToString, path: impl ToString, value: impl ToString) {
        let (description, value) = (description.to_string(), (path.to_string(), value.to_string()));
        match self.0.iter_mut().find(|known| known.description == description) {
            Some(known) if known.values.contains(&value) => {}
            Some(known) => known.values.push(value),
            None => self.0.push(ConfigChange { description, values: vec![value] }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::language::LANGUAGE;
    use crate::seed::Seed;

    #[test]
    fn the_settings_of_a_flow_and_of_its_target_are_tried() {
        let text = "format = 1
            name = 'a'
            cluster = [{ name = 'a', brokers = 3 }, { name = 'b', brokers = 3, mode = 'combined' }]
            topic = [{ name = 't' }]
            mirror = [{ from = 'a', to = 'b', nodes = 2 }]";
        let parsed = LANGUAGE.parse("a.toml", text).unwrap_or_else(|report| panic!("{report}"));
        let changes = alternatives(&parsed, &Plan::build(&parsed, Seed(1)).unwrap(), "mirror-copies-all");
        let values = changes.iter().flat_map(|change| &change.values);
        let tried = Vec::from_iter(values.map(|(path, value)| format!("{path}={value}")));
        for expected in [
            "mirror.0.config.replication.factor=3",
            "mirror.0.config.scheduled.rebalance.max.delay.ms=0",
            "cluster.1.config.min.insync.replicas=2",
        ] {
            assert!(tried.iter().any(|one| one == expected), "{expected} is not in {tried:?}");
        }
    }
}
