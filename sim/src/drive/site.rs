//! The cluster, and the topics that the run makes there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use broker::io::Address;
use broker::wire::Response;
use broker::wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use broker::wire::messages::delete_topics_request::DeleteTopicState;
use broker::wire::messages::{
    BrokerId, CreateTopicsRequest, DeleteGroupsRequest, DeleteTopicsRequest, GroupId, TopicName,
};
use scenarios::model::{ConfigMap, CrashMode, Verb};
use serde_json::{Value, json};

use super::DriveError;
use crate::client::{ConsumerConfig, ProducerConfig};
use crate::history::Acks;
use crate::plan::{Plan, PlannedTopic};
use crate::remote::{Remote, RemoteError, Resource, address_of, in_scenario_order, refusal, text};

const ADMIN_TIMEOUT_MS: i32 = 10_000;

/// Where a plan is driven.
pub struct Site {
    /// Before the name of each topic, group and `transactional.id`; no other run has it.
    pub prefix: String,
    pub(super) plan: Plan,
    /// `broker(k)` is the k-th.
    pub(super) brokers: Vec<i32>,
    pub(super) voters: BTreeSet<i32>,
    pub(super) addresses: BTreeMap<i32, Address>,
    pub(super) features: BTreeMap<String, i16>,
    /// The topics that were created, by their name in the plan, with the settings that the cluster says they have.
    configs: BTreeMap<String, ConfigMap>,
}

impl Site {
    /// Asks who is there; changes nothing. Errors: the cluster does not answer.
    pub fn find(plan: Plan, bootstrap: Vec<Address>) -> Result<Site, DriveError> {
        let mut remote = Remote::new(bootstrap, Remote::PATIENCE);
        let metadata = remote.metadata(Some(&[]))?;
        let addresses: BTreeMap<_, _> =
            metadata.brokers.iter().map(|one| (one.node_id.0, address_of(one))).collect();
        let voters = remote.quorum().map(|(_, voters)| voters).unwrap_or_default();
        Ok(Site {
            prefix: format!(
                "kafkasim-{}-{}-",
                UNIX_EPOCH.elapsed().unwrap_or_default().as_secs(),
                std::process::id()
            ),
            plan,
            brokers: in_scenario_order(addresses.keys().copied(), &voters),
            voters,
            addresses,
            features: remote.features()?,
            configs: BTreeMap::new(),
        })
    }

    /// Creates the plan's topics. Errors: the cluster has too few brokers, or refuses.
    pub fn create_topics(&mut self) -> Result<(), DriveError> {
        let mut remote = self.admin()?;
        for topic in &self.plan.topics {
            let request = CreateTopicsRequest::default().with_topics(vec![self.creatable(topic)?]);
            let Response::CreateTopics(mut answer) = remote.ask(request.with_timeout_ms(ADMIN_TIMEOUT_MS))?
            else {
                continue;
            };
            let made = answer.topics.pop().unwrap_or_default();
            refusal(&format!("to create {}", self.real(&topic.name)), made.error_code, made.error_message)?;
            self.configs.insert(topic.name.clone(), topic.config.clone());
        }
        Ok(())
    }

    /// Deletes the topics that were created, and the run's groups. Errors: a topic is left.
    pub fn clean(&self) -> Result<(), RemoteError> {
        if self.configs.is_empty() {
            return Ok(());
        }
        let groups: BTreeSet<_> =
            self.plan.members.iter().map(|member| GroupId(text(&self.real(&member.group)))).collect();
        for address in self.addresses.values().filter(|_| !groups.is_empty()) {
            let request = DeleteGroupsRequest::default().with_groups_names(groups.iter().cloned().collect());
            // Only its coordinator can, and only when its members are gone. Without its topics a group expires by itself.
            let _ = Remote::new(vec![address.clone()], Remote::PATIENCE).ask(request);
        }
        let topics = self
            .configs
            .keys()
            .map(|name| DeleteTopicState::default().with_name(Some(TopicName(text(&self.real(name))))));
        let request =
            DeleteTopicsRequest::default().with_topics(topics.collect()).with_timeout_ms(ADMIN_TIMEOUT_MS);
        let Response::DeleteTopics(answer) = self.admin()?.ask(request)? else { return Ok(()) };
        answer
            .responses
            .into_iter()
            .try_for_each(|one| refusal("to delete a topic", one.error_code, one.error_message))
    }

    /// What a topic, a group or a `transactional.id` of the plan is called in the cluster.
    pub(super) fn real(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    pub(super) fn remote(&self, patience: Duration) -> Remote {
        Remote::new(self.addresses.values().cloned().collect(), patience)
    }

    /// Beside ZooKeeper only one broker makes and deletes topics.
    fn admin(&self) -> Result<Remote, RemoteError> {
        let controller = self.remote(Remote::PATIENCE).metadata(Some(&[]))?.controller_id.0;
        let addresses = self.addresses.get(&controller).into_iter().chain(self.addresses.values());
        Ok(Remote::new(addresses.cloned().collect(), Remote::PATIENCE))
    }

    fn creatable(&self, topic: &PlannedTopic) -> Result<CreatableTopic, DriveError> {
        let config = |(name, value): (&String, &String)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
        };
        let new = CreatableTopic::default().with_name(TopicName(text(&self.real(&topic.name))));
        let new = new.with_configs(topic.config.iter().map(config).collect());
        let needed = topic
            .assignment
            .iter()
            .flatten()
            .flatten()
            .map(|k| k + 1)
            .fold(topic.replication_factor, u32::max);
        if needed as usize > self.brokers.len() {
            let (name, running) = (&topic.name, self.brokers.len());
            return Err(DriveError::Misfit(format!(
                "topic {name} needs {needed} brokers, and the cluster has {running}; change its replication_factor or assignment with --set"
            )));
        }
        let Some(lists) = &topic.assignment else {
            return Ok(new
                .with_num_partitions(topic.partitions as i32)
                .with_replication_factor(topic.replication_factor as i16));
        };
        let assignments = (0..).zip(lists).map(|(partition, list)| {
            let ids = list.iter().map(|k| BrokerId(self.brokers[*k as usize]));
            CreatableReplicaAssignment::default()
                .with_partition_index(partition)
                .with_broker_ids(ids.collect())
        });
        Ok(new.with_num_partitions(-1).with_replication_factor(-1).with_assignments(assignments.collect()))
    }

    /// Asks what the topics have of the cluster's defaults. Where it does not tell, the plan's settings are all that is known.
    pub(super) fn learn_configs(&mut self) {
        let mut remote = self.remote(Remote::PATIENCE);
        for (name, config) in &mut self.configs {
            let told = remote.configs(Resource::Topic, &format!("{}{name}", self.prefix)).unwrap_or_default();
            config.extend(
                told.into_iter().filter_map(|one| Some((one.name.to_string(), one.value?.to_string()))),
            );
        }
    }

    fn setting(&self, topic: &str, name: &str) -> &str {
        self.configs.get(topic).and_then(|config| config.get(name)).map_or("", String::as_str)
    }

    /// May retention have deleted records of a topic of this age?
    pub(super) fn may_delete(&self, topic: &str, age: Duration) -> bool {
        let limit = |name| self.setting(topic, name).parse::<u64>().ok();
        limit("retention.bytes").is_some()
            || limit("retention.ms").is_some_and(|ms| Duration::from_millis(ms) < age)
    }

    pub(super) fn is_transactional(&self, topic: &str) -> bool {
        self.plan.members.iter().flat_map(|member| &member.transform).any(|transform| transform.to == topic)
    }

    /// The first line of the history.
    pub(super) fn header(&self) -> Value {
        let mut keys = BTreeMap::new();
        for topic in &self.plan.topics {
            let (name, permits) = (&topic.name, self.permits(topic));
            let is_compacted = self.setting(name, "cleanup.policy").contains("compact");
            keys.extend((0..topic.partitions).map(|partition| {
                let about = json!({"topic": self.real(name), "partition": partition, "compacted": is_compacted, "permits": permits});
                (format!("{name}/{partition}"), about)
            }));
        }
        let members =
            self.plan.members.iter().flat_map(|one| one.topics.iter().map(|topic| (topic, &one.config)));
        let mut readers = self.plan.consumers.iter().map(|one| (&one.topic, &one.config)).chain(members);
        let is_early = readers.any(|(topic, config)| {
            self.is_transactional(topic)
                && ConsumerConfig::from_map(config).is_ok_and(|config| !config.is_read_committed)
        });
        // Members of groups tell each move as a seek, so that they can be held to as much as those that assign.
        let options = json!({"sub_via": "assign", "isolation": if is_early { "read_uncommitted" } else { "read_committed" }});
        json!({"v": 1, "kind": "header", "source": "client", "time_unit": "ns", "has_end": true, "seed": self.plan.seed.0, "options": options, "keys": keys})
    }

    /// What the settings of a topic and of its producers allow.
    fn permits(&self, topic: &PlannedTopic) -> BTreeMap<&'static str, &'static str> {
        let loses_data =
            |verb: &Verb| matches!(verb, Verb::Crash { mode: CrashMode::Power | CrashMode::Wipe, .. });
        let is_copy_lost = self.plan.faults.iter().any(|fault| loses_data(&fault.verb));
        let setting = |name| self.setting(&topic.name, name);
        let mut rules = vec![
            (is_copy_lost && setting("min.insync.replicas") == "1", "lost", "min.insync.replicas=1"),
            (is_copy_lost && topic.replication_factor == 1, "lost", "replication_factor=1"),
            (
                setting("unclean.leader.election.enable") == "true",
                "lost",
                "unclean.leader.election.enable=true",
            ),
        ];
        let producers = self.plan.producers.iter().filter(|producer| producer.topic == topic.name);
        for config in producers.filter_map(|producer| ProducerConfig::from_map(&producer.config).ok()) {
            let repeats = !config.enable_idempotence && config.retries > 0;
            rules.extend([
                (config.acks == Acks::Leader, "lost", "acks=1"),
                (repeats, "doubled", "enable.idempotence=false"),
                (
                    repeats && config.max_in_flight_requests_per_connection > 1,
                    "reordered",
                    "enable.idempotence=false",
                ),
            ]);
        }
        rules.into_iter().filter(|rule| rule.0).map(|(_, what, why)| (what, why)).collect()
    }
}
