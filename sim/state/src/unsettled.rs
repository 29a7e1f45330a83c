//! What keeps a run from settling.

use broker::ids::{NodeId, Offset, TopicPartition};
use scenarios::model::NodeState;
use thiserror::Error;

/// One reason why a cluster is not healthy and drained. Hosts are given by their names.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Unsettled {
    #[error("{partition} does not exist")]
    MissingPartition { partition: TopicPartition },
    #[error("{partition} has no leader")]
    NoLeader { partition: TopicPartition },
    #[error("{partition}: {in_sync} of {replicas} replicas are in the ISR")]
    UnderReplicated { partition: TopicPartition, in_sync: usize, replicas: usize },
    #[error("the elected leader of {partition} has not become leader yet")]
    LeaderNotStarted { partition: TopicPartition },
    #[error("{partition}: the high watermark is {high_watermark}, the log ends at {log_end}")]
    UncommittedRecords { partition: TopicPartition, high_watermark: Offset, log_end: Offset },
    #[error("a follower of {partition} has a longer log than its leader")]
    PendingTruncation { partition: TopicPartition },
    #[error("{partition}: a transaction is open at offset {offset}")]
    OpenTransaction { partition: TopicPartition, offset: Offset },
    #[error("transaction {id} is not complete")]
    IncompleteTransaction { id: String },

    #[error("{host} has exited: {error}")]
    ApplicationExited { host: String, error: String },
    #[error("{host} has not finished")]
    ApplicationRunning { host: String },
    #[error("application {application} has committed no offset of {partition}, which has {lag} to read")]
    NoCommittedOffset { application: String, partition: TopicPartition, lag: u64 },
    #[error("group {group} has not committed {partition} to its end: its lag is {lag}")]
    UncommittedInput { group: String, partition: TopicPartition, lag: u64 },
    #[error("share group {group}: {partition} is not acknowledged to its end")]
    UnacknowledgedRecords { group: String, partition: TopicPartition },
    #[error("{host} still has records to process")]
    UnprocessedRecords { host: String },
    #[error("{host} still has writes in flight")]
    WritesInFlight { host: String },
    #[error("{host}: {partition} is not read to its end")]
    UnreadByConsumer { host: String, partition: TopicPartition },
    #[error("group {group}: {partition} is not read to its end")]
    UnreadByGroup { group: String, partition: TopicPartition },
    #[error("{reader} is stuck on {partition}")]
    ReaderStalled { reader: String, partition: String },

    #[error("node {node} is {}", state.name())]
    NodeNotRunning { node: NodeId, state: NodeState },
    #[error("node {node} has not registered since it booted")]
    NodeUnregistered { node: NodeId },
    #[error("{host} neither leads nor follows")]
    OutsideZooKeeperQuorum { host: String },
    #[error("there is no active controller")]
    NoController,
    #[error("{host} lacks committed metadata")]
    MetadataBehind { host: String },

    #[error("the admin operation of {fault} is still in progress")]
    AdminOperation { fault: String },
    #[error("the operator waits for {awaited}, at the step: {step}")]
    MigrationStep { awaited: String, step: String },
}
