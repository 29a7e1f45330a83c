//! The history of a MirrorMaker 2 node (KIP-382).
//!
//! Every `partition` is one of the source cluster. The node reports no other kind of history event.

use std::fmt;
use std::sync::Arc;

use broker::ids::{Offset, TopicPartition};
use broker::wire::ClientError;
use scenarios::model::ConfigMap;

use super::{PositionReason, Value};

/// A record that the target cluster has acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct CopiedRecord {
    /// The record's offset on the source.
    pub upstream: Offset,
    /// The offset of its copy.
    pub downstream: Offset,
    /// The record's id.
    pub value: Value,
}

/// The error with which a source task or one of its batches has failed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TaskError {
    /// The error of the send, if a send has failed.
    pub of_send: Option<ClientError>,
    /// The name of the exception or the error code, with the config that stopped the retries.
    pub text: String,
}

impl From<String> for TaskError {
    fn from(text: String) -> TaskError {
        TaskError { of_send: None, text }
    }
}

impl From<ClientError> for TaskError {
    fn from(error: ClientError) -> TaskError {
        TaskError { of_send: Some(error), text: error.to_string() }
    }
}

impl fmt::Display for TaskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// One event of a MirrorMaker node.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum MirrorEvent {
    /// A source task starts on this node with these partitions, each with the last offset that is stored as copied.
    TaskStarted { task: u32, partitions: Vec<(TopicPartition, Option<Offset>)> },
    /// A source task has stopped. With an `error` it is FAILED until its node restarts or its partitions change.
    TaskStopped { task: u32, error: Option<TaskError> },
    /// The consumer of a source task continues at `offset`.
    Positioned { partition: TopicPartition, offset: Offset, reason: PositionReason },
    /// A source task has read these records, and passes them to its producer.
    Read { partition: TopicPartition, records: Vec<(Offset, Value)> },
    /// The producer of a source task sends the batch with this first and last upstream offset again.
    Retried { partition: TopicPartition, upstream: (Offset, Offset), error: ClientError },
    /// The batch with this first and last upstream offset has failed. Later batches are still sent until the task stops.
    BatchFailed { partition: TopicPartition, upstream: (Offset, Offset), error: TaskError },
    /// The target has acknowledged these records. In exactly-once mode their transaction may still abort.
    Copied { partition: TopicPartition, records: Vec<CopiedRecord> },
    /// The last copied offset of a partition is stored: by an offset flush, or by a committed transaction.
    PositionStored { partition: TopicPartition, offset: Offset },
    /// An offset sync was passed to its producer.
    SyncSent { partition: TopicPartition, upstream: Offset, downstream: Offset },
    /// A checkpoint was passed to its producer: the group's committed offset, and its translation.
    Checkpointed { group: Arc<str>, partition: TopicPartition, upstream: Offset, downstream: Offset },
    /// The node sends an OffsetCommit to the target. `current` is the offset that it has seen there, if the group
    /// was empty.
    GroupOffsetSent {
        group: Arc<str>,
        partition: TopicPartition,
        downstream: Offset,
        current: Option<Offset>,
    },
    /// The node sends CreateTopics or IncrementalAlterConfigs for the copy of this source topic.
    TopicConfigsSent { topic: Arc<str>, is_creation: bool, set: ConfigMap, deleted: Vec<String> },
    /// The target has refused such a request.
    TopicConfigsRefused { topic: Arc<str>, error: ClientError },
    /// The node sends CreatePartitions. `copy` is the topic's name on the target, and `count` the new total.
    PartitionsRequested { copy: Arc<str>, count: i32 },
}

/// Returns the first and the last of some offsets as text.
fn span(mut offsets: impl DoubleEndedIterator<Item = Offset>) -> String {
    match (offsets.next(), offsets.next_back()) {
        (Some(first), Some(last)) => format!("offsets {first} to {last}"),
        (Some(only), None) => format!("offset {only}"),
        (None, _) => "no offsets".to_owned(),
    }
}

impl fmt::Display for MirrorEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use MirrorEvent::*;
        match self {
            TaskStarted { task, partitions } => {
                write!(f, "starts source task {task}")?;
                partitions.iter().try_for_each(|(partition, stored)| match stored {
                    Some(offset) => write!(f, ", {partition} after offset {offset}"),
                    None => write!(f, ", {partition} without a stored position"),
                })
            }
            TaskStopped { task, error: None } => write!(f, "stopped source task {task}"),
            TaskStopped { task, error: Some(error) } => write!(f, "source task {task} failed: {error}"),
            Positioned { partition, offset, reason } => {
                let why = match reason {
                    PositionReason::Reset => ", because its position was out of range",
                    PositionReason::TruncationDetected => ", where the log was truncated",
                    _ => "",
                };
                write!(f, "reads {partition} from offset {offset}{why}")
            }
            Read { partition, records } => {
                write!(f, "read {} of {partition}", span(records.iter().map(|(offset, _)| *offset)))
            }
            Retried { partition, upstream: (first, last), error } => {
                write!(f, "sends {} of {partition} again after {error}", span(*first..=*last))
            }
            BatchFailed { partition, upstream: (first, last), error } => {
                write!(f, "failed to copy {} of {partition}: {error}", span(*first..=*last))
            }
            Copied { partition, records } => {
                let upstream = span(records.iter().map(|record| record.upstream));
                let downstream = span(records.iter().map(|record| record.downstream));
                write!(f, "copied {upstream} of {partition} as {downstream}")
            }
            PositionStored { partition, offset } => {
                write!(f, "stored that {partition} is copied up to offset {offset}")
            }
            SyncSent { partition, upstream, downstream } => {
                write!(f, "sends the offset sync {upstream} -> {downstream} of {partition}")
            }
            Checkpointed { group, partition, upstream, downstream } => {
                write!(f, "translates offset {upstream} of group {group}, {partition}, to {downstream}")
            }
            GroupOffsetSent { group, partition, downstream, .. } => {
                write!(f, "commits offset {downstream} for group {group} on the copy of {partition}")
            }
            TopicConfigsSent { topic, is_creation, set, .. } => {
                let action = if *is_creation { "creates" } else { "syncs the configs of" };
                write!(f, "{action} the copy of {topic}")?;
                set.iter().try_for_each(|(name, value)| write!(f, ", {name}={value}"))
            }
            TopicConfigsRefused { topic, error } => {
                write!(f, "cannot create or configure the copy of {topic}: {error}")
            }
            PartitionsRequested { copy, count } => write!(f, "expands the copy {copy} to {count} partitions"),
        }
    }
}
