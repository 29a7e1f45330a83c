//! The settings that decide which failures the records of a plan survive.

use broker::TRANSACTION_STATE_TOPIC;
use broker::group::OFFSETS_TOPIC;
use broker::share::SHARE_STATE_TOPIC;
use broker::tiered::REMOTE_METADATA_TOPIC;
use scenarios::model::{AlterTarget, FaultAction, Operation, Replicas};
use serde::{Deserialize, Serialize};

use crate::config::ProducerConfig;
use crate::{Plan, PlannedMirror, PlannedTopic, Sites};

const REPLICATION_FACTOR: &str = "replication.factor";
const MIN_ISR: &str = "min.insync.replicas";
const UNCLEAN_ELECTIONS: &str = "unclean.leader.election.enable";

/// The effective replication factor, `min.insync.replicas` and unclean elections of each topic that a plan uses,
/// and the `acks` and idempotence of each writer, in the order of the plan. It includes the values that admin operations
/// set later.
///
/// It says nothing about which values are safer. It only tells whether two plans have the same ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Durability(Vec<(Subject, Vec<Setting>)>);

/// A topic or its writers, in the cluster with this name. A single cluster has no name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Subject {
    cluster: Option<String>,
    topic: String,
}

/// The name and the value of a config.
type Setting = (String, String);

fn setting(name: &str, value: impl ToString) -> Setting {
    (name.to_owned(), value.to_string())
}

impl Durability {
    /// Collects the settings of all clusters of a plan. `has_fired` selects the admin operations that count, by their ids.
    pub fn of(plan: &Plan, has_fired: impl Fn(&str) -> bool) -> Durability {
        let mut all = Vec::new();
        for (index, cluster) in plan.clusters().enumerate() {
            let name = plan.sites.as_ref().map(|sites| sites.all[index].name.clone());
            for (topic, settings) in cluster.durability_settings(&has_fired) {
                all.push((Subject { cluster: name.clone(), topic }, settings));
            }
        }
        if let Some(sites) = &plan.sites {
            all.extend(sites.mirrors.iter().map(|mirror| of_mirror(sites, mirror)));
        }
        Durability(all)
    }

    /// Counts consecutive writers with the same topic and settings as one, so that their number does not matter.
    pub fn without_repeats(mut self) -> Durability {
        self.0.dedup();
        self
    }

    /// Returns whether these settings result from `original` by only removing topics and writers.
    pub fn is_kept_from(&self, original: &Durability) -> bool {
        let mut remaining = original.0.iter();
        self.0.iter().all(|(subject, settings)| {
            remaining.any(|(old, old_settings)| subject.is_same(old) && settings == old_settings)
        })
    }
}

impl Subject {
    /// Compares the clusters only if both have a name, so that the last remaining cluster still matches.
    fn is_same(&self, other: &Subject) -> bool {
        self.topic == other.topic && (self.cluster.is_none() || self.cluster == other.cluster)
    }
}

fn of_writer(config: &ProducerConfig) -> Vec<Setting> {
    vec![
        setting("acks", format!("{:?}", config.acks)),
        setting("enable.idempotence", config.enable_idempotence),
    ]
}

/// Returns the settings of the copies that a MirrorMaker flow writes, under the name of the flow.
fn of_mirror(sites: &Sites, mirror: &PlannedMirror) -> (Subject, Vec<Setting>) {
    let config = mirror.config.typed();
    let mut settings = of_writer(&config.producer);
    settings.push(setting(REPLICATION_FACTOR, config.replication_factor));
    (Subject { cluster: None, topic: sites.flow_name(mirror) }, settings)
}

impl Plan {
    /// Returns the settings of each topic and of each writer of one cluster, with the name of the topic.
    fn durability_settings(&self, has_fired: &dyn Fn(&str) -> bool) -> Vec<(String, Vec<Setting>)> {
        let mut all = Vec::new();
        for topic in self.topics.iter().chain(&self.implicit_topics()) {
            let config = self.topic_config(topic);
            let mut settings = vec![
                setting(REPLICATION_FACTOR, topic.replication_factor),
                setting(MIN_ISR, config.min_insync_replicas),
                setting(UNCLEAN_ELECTIONS, config.unclean_leader_election),
            ];
            settings.extend(self.later_settings(topic, has_fired));
            all.push((topic.name.clone(), settings));
        }
        for producer in &self.producers {
            all.push((producer.topic.clone(), of_writer(producer.config.typed())));
        }
        for member in &self.members {
            for topic in member.writes() {
                all.push((topic.clone(), of_writer(&member.config.typed().producer)));
            }
        }
        all
    }

    /// Returns the topics that take their settings from the brokers' configs: the internal ones that the plan
    /// needs, and those that clients create again after a deletion.
    fn implicit_topics(&self) -> Vec<PlannedTopic> {
        let broker = self.first_broker_config();
        let mut topics = Vec::new();
        let mut add = |name: &str, replicas: i32, min_isr: Option<i32>| {
            topics.push(PlannedTopic {
                name: name.to_owned(),
                partitions: 1,
                replication_factor: replicas as u32,
                assignment: None,
                config: min_isr.map(|value| setting(MIN_ISR, value)).into_iter().collect(),
            });
        };
        if !self.members.is_empty() || !self.share_groups.is_empty() {
            add(OFFSETS_TOPIC, broker.offsets_topic_replication_factor, None);
        }
        if self.producers.iter().any(|producer| producer.transactions.is_some())
            || self.members.iter().any(|member| member.transactional_id().is_some())
        {
            let min_isr = Some(broker.transaction_topic_min_isr);
            add(TRANSACTION_STATE_TOPIC, broker.transaction_topic_replication_factor, min_isr);
        }
        if !self.share_groups.is_empty() {
            add(SHARE_STATE_TOPIC, broker.share_topic_replication_factor, Some(broker.share_topic_min_isr));
        }
        if self.has_tiered_storage() {
            add(
                REMOTE_METADATA_TOPIC,
                broker.remote_topic_replication_factor,
                Some(broker.remote_topic_min_isr),
            );
        }
        for topic in &self.topics {
            if self.deletes_topic(&topic.name) && self.is_recreated_by_clients(&topic.name) {
                add(&topic.name, broker.default_replication_factor, None);
            }
        }
        topics
    }

    /// Returns the settings that admin operations change for a topic or for the brokers, in the order of the file.
    fn later_settings(&self, topic: &PlannedTopic, has_fired: &dyn Fn(&str) -> bool) -> Vec<Setting> {
        let mut settings = Vec::new();
        for fault in self.faults.iter().filter(|fault| has_fired(&fault.id)) {
            let FaultAction::Operate { operation, refused: None } = &fault.action else { continue };
            match operation {
                Operation::Alter { whose: AlterTarget::Topic(name), .. } if *name != topic.name => {}
                Operation::Alter { config, .. } => {
                    for name in [MIN_ISR, UNCLEAN_ELECTIONS] {
                        settings.extend(config.get(name).map(|value| setting(name, value)));
                    }
                }
                Operation::Reassign { partition, replicas, .. } if partition.topic == topic.name => {
                    match replicas {
                        Replicas::Listed(brokers) if brokers.len() == topic.replication_factor as usize => {}
                        Replicas::Listed(brokers) => {
                            settings.push(setting(REPLICATION_FACTOR, brokers.len()))
                        }
                        Replicas::Target(target) => settings.push(setting(REPLICATION_FACTOR, target)),
                    }
                }
                _ => {}
            }
        }
        settings
    }
}
