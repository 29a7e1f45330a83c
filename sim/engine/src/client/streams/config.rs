//! The configuration shared by all instances of a streams application.

use broker::defects::DefectSet;
use broker::ids::TopicPartition;
use broker::io::Address;
use broker::timing::ProcessTiming;
use plan::config::{ConsumerConfig, ProducerConfig, StreamsConfig};
use streams::assignor::TaskId;
use streams::{TopicId, Topology};

/// A deployed streams application: its topology and configs.
#[derive(Debug)]
pub struct Application {
    pub topology: Topology,
    /// The initial partition count of each of its topics.
    pub partitions: Vec<u32>,
    /// `bootstrap.servers`.
    pub bootstrap: Vec<Address>,
    /// All brokers, through which the clients that restore state connect.
    ///
    /// Differs from Kafka: the clients that restore state know all brokers. In Kafka they use
    /// `bootstrap.servers` too.
    pub brokers: Vec<Address>,
    pub config: StreamsConfig,
    pub consumer: ConsumerConfig,
    pub producer: ProducerConfig,
    /// The cluster's `transaction.version`.
    pub transaction_version: i16,
    /// Whether an instance leaves its group when it closes (KIP-812).
    pub leaves_group: bool,
    /// What an instance does when its thread fails after a timeout (KIP-671).
    pub handler: scenarios::model::ExceptionHandler,
    /// Whether the instances have a `group.instance.id`.
    pub is_static: bool,
    /// Ranks the names of the instances, in place of their random process ids. It is the same on all instances.
    ///
    /// Differs from Kafka: an instance keeps its place among the instances when it restarts without a state
    /// directory. In Kafka it gets a new random process id.
    pub instance_order: ProcessTiming,
    /// The time that records take; `None`: none.
    pub processing: Option<scenarios::model::Processing>,
    /// The slow records that have already delayed a thread.
    pub slow_records_seen: crate::client::SlowRecordsSeen,
    /// The stores that respond to pull queries; `None` if no client sends any.
    pub queries: Option<QueryAccess>,
    /// The declared state of each stateful task, and how fast it is restored.
    pub data: scenarios::model::Data,
    /// The known bugs that are deliberately enabled in the client.
    pub defects: DefectSet,
}

/// The stores that respond to pull queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryAccess {
    /// Those of active tasks, while their thread is in the state `RUNNING`.
    ActiveStores,
    /// Also those of standby and restoring tasks, in any state of their thread (KIP-535).
    AllStores,
}

impl Application {
    /// Returns a task's stores, each with its changelog partition.
    pub(super) fn changelogs(&self, task: TaskId) -> impl Iterator<Item = (TopicId, TopicPartition)> {
        self.of_task(&self.topology.subtopologies[task.0 as usize].stores, task)
    }

    /// Returns a task's source partitions. A source topic with fewer partitions may lack the one returned.
    pub(super) fn sources(&self, task: TaskId) -> impl Iterator<Item = (TopicId, TopicPartition)> {
        self.of_task(&self.topology.subtopologies[task.0 as usize].sources, task)
    }

    fn of_task(&self, topics: &[TopicId], task: TaskId) -> impl Iterator<Item = (TopicId, TopicPartition)> {
        topics
            .iter()
            .map(move |id| (*id, TopicPartition::new(self.topology.topics[*id].name.clone(), task.1 as i32)))
    }

    /// Returns the task that has this partition as a source or changelog.
    pub(super) fn task_of(&self, partition: &TopicPartition) -> Option<(TaskId, TopicId)> {
        let topic = self.topology.find(&partition.topic)?;
        Some(((self.topology.subtopology_of(topic)? as u32, partition.partition as u32), topic))
    }

    /// Returns all tasks for the given partition counts.
    pub(super) fn tasks(&self, partitions: &[u32]) -> impl Iterator<Item = TaskId> {
        (0..)
            .zip(&self.topology.subtopologies)
            .flat_map(|(n, part)| (0..part.tasks(partitions)).map(move |partition| (n, partition)))
    }
}
