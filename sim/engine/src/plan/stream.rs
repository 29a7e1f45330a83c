//! Plans streams applications: their instances, which are both group members and producers, and their topics.

use std::collections::BTreeMap;

use broker::collections::{VecMap, btree_map};
use scenarios::model::{ConfigMap, ExceptionHandler, Field, Scenario, Stream};
use serde::{Deserialize, Serialize};
use streams::format::Codec;
use streams::topology::{Topic, Topology};

use super::build::{PlanError, parse_configs, push_client, random_index};
use super::sample::sample_value;
use super::{Plan, PlannedHost, PlannedMember, PlannedTopic};
use crate::seed::{ChaCha8Rng, Seed};

/// The streams-specific part of a group member. The `application.id` is the member's group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedStream {
    /// The instance's number among all producers of the run; part of its record ids.
    pub number: u32,
    /// The application's SQL script.
    pub sql: String,
    /// The topics that it writes: sinks, repartition topics and changelogs.
    pub writes: Vec<String>,
    /// Whether the instance leaves its group when it closes.
    pub leaves_group: bool,
    /// What the instance does when its thread fails.
    #[serde(default, skip_serializing_if = "ExceptionHandler::shuts_down")]
    pub handler: ExceptionHandler,
    /// The `transactional.id`, set with `exactly_once_v2`.
    pub transactional_id: Option<String>,
}

impl PlannedMember {
    /// Returns the member's `transactional.id`, if it writes in transactions.
    pub fn transactional_id(&self) -> Option<&str> {
        let of_stream = self.stream.as_ref().and_then(|stream| stream.transactional_id.as_deref());
        self.transform.as_ref().map(|transform| transform.transactional_id.as_str()).or(of_stream)
    }

    /// Returns the member's producer number, if it writes.
    pub fn number(&self) -> Option<u32> {
        self.transform.as_ref().map(|one| one.number).or(self.stream.as_ref().map(|one| one.number))
    }

    /// Returns the topics that the member writes.
    pub fn writes(&self) -> impl Iterator<Item = &String> {
        self.transform.iter().map(|one| &one.to).chain(self.stream.iter().flat_map(|one| &one.writes))
    }
}

impl Plan {
    /// Returns whether a streams application reads or writes this topic.
    pub fn is_streamed(&self, topic: &str) -> bool {
        let mut instances = self.members.iter().filter(|member| member.stream.is_some());
        instances.any(|member| member.topics.iter().chain(member.writes()).any(|own| own == topic))
    }

    /// Returns whether every streams application that uses this topic also reads its open transactions.
    pub fn is_streamed_uncommitted(&self, topic: &str) -> bool {
        let mut users = self.members.iter().filter(|member| {
            member.stream.is_some() && member.topics.iter().chain(member.writes()).any(|own| own == topic)
        });
        users.all(|member| !member.config.typed().consumer.is_read_committed)
    }
}

/// Compiles a script against these topics. Returns its topology and the partition count of each of its
/// topics.
///
/// # Errors
///
/// Fails if the script does not compile or does not fit the topics.
pub fn deploy(name: &str, sql: &str, topics: &[PlannedTopic]) -> Result<(Topology, Vec<u32>), PlanError> {
    let refuse = |reason: String| PlanError::Stream { name: name.to_owned(), reason };
    let script = streams::sql::compile(sql, &[]).map_err(|mut errors| refuse(errors.remove(0).message))?;
    let topology = Topology::new(name, script);
    let existing = |name: &str| topics.iter().find(|topic| topic.name == name).map(|topic| topic.partitions);
    let partitions = topology.partitions(existing).map_err(|(_, reason)| refuse(reason))?;
    Ok((topology, partitions))
}

/// The parts of a plan under construction that streams applications are added to.
pub(super) struct StreamPlanner<'a> {
    pub hosts: &'a mut Vec<PlannedHost>,
    pub topics: &'a mut Vec<PlannedTopic>,
    pub members: &'a mut Vec<PlannedMember>,
    pub producers: u32,
    pub brokers: u32,
}

impl StreamPlanner<'_> {
    /// Adds the instances and topics of every application.
    pub fn add(mut self, scenario: &Scenario, seed: Seed) -> Result<(), PlanError> {
        for table in &scenario.streams {
            let (topology, partitions) = deploy(&table.name, &table.sql, self.topics)?;
            self.add_topics(&topology, &partitions, replication_factor(scenario, table))?;
            let sources = topology.subtopologies.iter().flat_map(|part| &part.sources);
            let written = topology.topics.iter().filter(|topic| topic.is_written);
            for n in 0..sample_value(
                &table.instances,
                &mut seed.stream(&format!("plan/client/{}/count", table.name)),
            ) {
                let name = format!("{}-{n}", table.name);
                let stream = PlannedStream {
                    number: self
                        .members
                        .iter()
                        .filter_map(PlannedMember::number)
                        .max()
                        .unwrap_or(self.producers)
                        + 1,
                    sql: table.sql.clone(),
                    leaves_group: table.leaves_group,
                    handler: table.uncaught_exception_handler,
                    writes: written.clone().map(|topic| topic.name.to_string()).collect(),
                    transactional_id: table.is_exactly_once().then(|| name.clone()),
                };
                self.members.push(PlannedMember {
                    client: Default::default(),
                    host: push_client(self.hosts, name),
                    group: table.name.clone(),
                    topics: sources.clone().map(|source| topology.topics[*source].name.to_string()).collect(),
                    pattern: None,
                    is_static: table.is_static,
                    instance_id: None,
                    processing: None,
                    transform: None,
                    stream: Some(stream),
                    config: parse_configs(&table.name, config(table))?,
                });
            }
        }
        Ok(())
    }

    /// Adds the topics that the scenario does not declare. As in ksqlDB, a sink has as many replicas as its
    /// query's source unless it sets `REPLICAS`.
    fn add_topics(
        &mut self,
        topology: &Topology,
        partitions: &[u32],
        replicas: u32,
    ) -> Result<(), PlanError> {
        for (id, topic) in topology.topics.iter().enumerate() {
            let planned = |id: usize| self.topics.iter().find(|one| *one.name == *topology.topics[id].name);
            if planned(id).is_some() {
                continue;
            }
            let source = topology
                .script
                .queries
                .iter()
                .find(|query| query.into == id)
                .and_then(|query| planned(query.from));
            let own = topology.script.relations.get(id).and_then(|relation| relation.replicas);
            let (name, wanted) = (
                topic.name.to_string(),
                own.or(source.map(|source| source.replication_factor)).unwrap_or(replicas),
            );
            if wanted == 0 || wanted > self.brokers {
                return Err(PlanError::ReplicationFactor { topic: name, wanted, brokers: self.brokers });
            }
            let (partitions, config) = (partitions[id], owned(&topic_configs(topic)));
            self.topics.push(PlannedTopic {
                name,
                partitions,
                replication_factor: wanted,
                assignment: None,
                config,
            });
        }
        Ok(())
    }
}

/// Returns the configs with which an application creates one of its topics.
pub fn topic_configs(topic: &Topic) -> Vec<(&'static str, &'static str)> {
    let mut configs = vec![("cleanup.policy", if topic.is_compacted { "compact" } else { "delete" })];
    if !matches!(topic.codec, Codec::Declared(_)) {
        configs.extend([("message.timestamp.type", "CreateTime"), ("retention.ms", "-1")]);
    }
    configs
}

fn replication_factor(scenario: &Scenario, table: &Stream) -> u32 {
    let defaults = [&scenario.controller_config, &scenario.broker_config]
        .map(|one| one.get("default.replication.factor"));
    table
        .config
        .get("replication.factor")
        .into_iter()
        .chain(defaults.into_iter().flatten())
        .find_map(|text| text.parse().ok())
        .unwrap_or(1)
}

/// Returns the scenario's config on top of the client defaults of Kafka Streams (`StreamsConfig`).
fn config(table: &Stream) -> ConfigMap {
    let mut config = owned(&[
        ("auto.offset.reset", "earliest"),
        ("enable.auto.commit", "false"),
        ("linger.ms", "100"),
        ("max.poll.records", "1000"),
        ("partition.assignment.strategy", "cooperative-sticky"),
    ]);
    if table.is_exactly_once() {
        config.extend(owned(&[
            ("commit.interval.ms", "100"),
            ("delivery.timeout.ms", "2147483647"),
            ("isolation.level", "read_committed"),
            ("transaction.timeout.ms", "10000"),
        ]));
    }
    config.extend(table.config.clone());
    config
}

/// Returns how long results may wait in the caches of all streams applications, in microseconds: one commit
/// interval for each source topic.
pub(super) fn commits_us(members: &[PlannedMember]) -> u64 {
    let of_groups = members.iter().filter(|member| member.stream.is_some()).map(|member| {
        let interval_ms: u64 =
            member.config.get("commit.interval.ms").and_then(|text| text.parse().ok()).unwrap_or(30_000);
        (&member.group, interval_ms.saturating_mul(member.topics.len() as u64 * 1_000))
    });
    of_groups.collect::<VecMap<_, _>>().into_values().fold(0, u64::saturating_add)
}

fn owned(pairs: &[(&str, &str)]) -> ConfigMap {
    btree_map(pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())))
}

/// Generates a record value for a producer with `values`: a JSON object.
pub fn random_json_value(
    fields: &BTreeMap<String, Field>,
    timestamp_ms: i64,
    rng: &mut ChaCha8Rng,
) -> Vec<u8> {
    let mut one = |field: &Field| match field {
        Field::OneOf(all) => random_index(all.len(), rng).map(|n| all[n].clone()).unwrap_or_default(),
        Field::Number(range) => sample_value(range, rng).into(),
        Field::Timestamp => timestamp_ms.into(),
    };
    let object: BTreeMap<&String, serde_json::Value> =
        btree_map(fields.iter().map(|(name, field)| (name, one(field))));
    serde_json::to_vec(&object).unwrap_or_default()
}
