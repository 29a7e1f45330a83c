//! What all instances of an application have in common.

use broker::config::{ConfigError, ConfigKind, INT, LONG, POSITIVE, ms};
use broker::defects::DefectSet;
use broker::ids::TopicPartition;
use broker::io::Address;
use broker::settings;
use broker::time::Duration;
use streams::assignor::TaskId;
use streams::topology::{TopicId, Topology};

use crate::client::config::group_protocol;
use crate::client::{ConsumerConfig, GroupProtocol, ProducerConfig};

settings! {
    /// Settings of Kafka Streams itself.
    StreamsConfig {
        /// Whether results, changelogs and offsets are committed in transactions.
        is_exactly_once: bool = guarantee("processing.guarantee", "at_least_once", "none", ConfigKind::OneOf(&["at_least_once", "exactly_once_v2"])),
        /// Who shares out tasks: an instance, or the coordinator (KIP-1071).
        protocol: GroupProtocol = group_protocol("group.protocol", "classic", "none", ConfigKind::OneOf(&["classic", "streams"])),
        /// How often caches are flushed and offsets committed; 100 with exactly_once_v2.
        commit_interval: Duration = ms("commit.interval.ms", "30000", "ms", LONG),
        /// Room for changes of a table that wait for the next commit; with 0 each comes out.
        cache_bytes: u64 = number("statestore.cache.max.bytes", "10485760", "bytes", LONG),
        /// Other instances that keep a copy of the stores of a task.
        standby_replicas: usize = number("num.standby.replicas", "0", "count", INT),
        /// Further copies, in all, for tasks that are to move.
        warmup_replicas: usize = number("max.warmup.replicas", "2", "count", POSITIVE),
        /// How far an instance may be behind the changelogs of a task to be given it at once.
        acceptable_recovery_lag: i64 = number("acceptable.recovery.lag", "10000", "count", LONG),
        /// After how long the group looks whether tasks can move.
        probing_interval: Duration = ms("probing.rebalance.interval.ms", "600000", "ms", ConfigKind::Long { min: 60_000 }),
        /// Records of a partition that may wait for their task before it is paused.
        buffered_records: usize = number("buffered.records.per.partition", "1000", "count", INT),
        /// Replicas of internal topics; -1: default.replication.factor of the cluster.
        replication_factor: i32 = number("replication.factor", "-1", "count", ConfigKind::Int { min: -1, max: 32_767 }),
        /// Threads of an instance. Only one is modelled: write more instances.
        threads: u32 = number("num.stream.threads", "1", "count", ConfigKind::Int { min: 1, max: 1 }),
    }
}

impl StreamsConfig {
    /// From Kafka's names. Errors: a value that cannot be used.
    pub fn from_map(values: &std::collections::BTreeMap<String, String>) -> Result<Self, ConfigError> {
        Self::over_defaults(values)
    }
}

fn guarantee(name: &str, value: &str) -> Result<bool, ConfigError> {
    match value {
        "at_least_once" => Ok(false),
        "exactly_once_v2" => Ok(true),
        _ => Err(ConfigError {
            name: name.into(),
            value: value.into(),
            expected: "at_least_once or exactly_once_v2",
        }),
    }
}

fn number<T: std::str::FromStr>(name: &str, value: &str) -> Result<T, ConfigError> {
    value.parse().map_err(|_| ConfigError {
        name: name.into(),
        value: value.into(),
        expected: "a whole number",
    })
}

/// An application as it is deployed.
#[derive(Debug)]
pub struct Application {
    pub topology: Topology,
    /// With how many partitions each of its topics was created.
    pub partitions: Vec<u32>,
    /// `bootstrap.servers`.
    pub bootstrap: Vec<Address>,
    pub config: StreamsConfig,
    pub consumer: ConsumerConfig,
    pub producer: ProducerConfig,
    /// The cluster's `transaction.version`.
    pub transaction_version: i16,
    /// An instance that ends tells its group (KIP-812).
    pub leaves_group: bool,
    /// Planted bugs.
    pub defects: DefectSet,
}

impl Application {
    /// The stores of a task, each with its changelog.
    pub(super) fn changelogs(&self, task: TaskId) -> impl Iterator<Item = (TopicId, TopicPartition)> {
        self.of_task(&self.topology.parts[task.0 as usize].stores, task)
    }

    /// What a task reads, as far as those topics have so many partitions.
    pub(super) fn sources(&self, task: TaskId) -> impl Iterator<Item = (TopicId, TopicPartition)> {
        self.of_task(&self.topology.parts[task.0 as usize].sources, task)
    }

    fn of_task(&self, topics: &[TopicId], task: TaskId) -> impl Iterator<Item = (TopicId, TopicPartition)> {
        topics
            .iter()
            .map(move |id| (*id, TopicPartition::new(self.topology.topics[*id].name.clone(), task.1 as i32)))
    }

    /// The task that reads a partition, or has it as a changelog.
    pub(super) fn task_of(&self, partition: &TopicPartition) -> Option<(TaskId, TopicId)> {
        let topic = self.topology.find(&partition.topic)?;
        Some(((self.topology.part_of(topic)? as u32, partition.partition as u32), topic))
    }

    /// All tasks, if topics have so many partitions.
    pub(super) fn tasks(&self, partitions: &[u32]) -> impl Iterator<Item = TaskId> {
        (0..)
            .zip(&self.topology.parts)
            .flat_map(|(n, part)| (0..part.tasks(partitions)).map(move |partition| (n, partition)))
    }
}
