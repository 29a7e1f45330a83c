//! The task events that a streams application instance records in the history.

use std::fmt;

use broker::ids::{NodeId, Offset, TopicPartition};
use broker::io::ExitReason;
use broker::log::Record;
use broker::time::Duration;
use broker::wire::ClientError;
use serde::{Deserialize, Serialize};
use streams::assignor::TaskId;
use streams::format::RawRecord;
use streams::{TopicId, Value};

use crate::HostId;

/// One event of a thread of a streams application, or of the client that queries the application.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum StreamEvent {
    /// Whether the instance has anything to do: joining, restoring, processing or committing.
    Busy(bool),
    /// The instance got its assignment for this generation. `is_warming`: a task is still waiting to move to
    /// a warm-up replica (KIP-441).
    Joined { generation: i32, is_warming: bool },
    /// A task became active on the instance and is being restored.
    Opened { task: TaskId },
    /// Restoration of a changelog stopped at the end offset that the broker `by` reported.
    RestoredTo { changelog: TopicPartition, end: Offset, by: NodeId },
    /// The task started processing, after restoring this many records.
    Running { task: TaskId, restored: u64 },
    /// The task is no longer active on the instance. `is_clean`: all its work is committed.
    Closed { task: TaskId, is_clean: bool },
    /// A state store, having applied its changelog below `offset`, has contents with this hash
    /// ([`streams::Store::digest`]).
    Holds { changelog: TopicPartition, offset: Offset, digest: u64, is_standby: bool },
    /// An active task has this many bytes of `[data] task_state` left to restore. Reported once a second.
    Restoring { task: TaskId, bytes: u64 },
    /// A call timed out. If it names a task, it counts towards that task's `task.timeout.ms`.
    TimedOut { task: Option<TaskId>, call: BlockingCall },
    /// The thread failed after that timeout. Unless it is replaced, the instance exits.
    ThreadFailed { task: Option<TaskId>, call: BlockingCall, is_replaced: bool },
    /// The task cannot start, because another thread of the instance has locked its state directory.
    Locked { task: TaskId },
    /// A thread whose records take time begins a round over its tasks, this long after its last poll.
    RoundStarted { since_poll: Duration },
    /// The round has processed this many records.
    RoundEnded { records: u32, took: Duration },
    /// The thread has read a store for a pull query.
    PullServed(Box<ServedQuery>),
    /// The client has the result of a pull query, for each partition from this instance. `query` is the index among
    /// the script's pull queries, and `waited` the time since it was sent.
    PullAnswered { id: u64, query: usize, waited: Duration, from: Vec<(u32, HostId)> },
    /// The client has no result of a pull query for a partition.
    PullFailed { query: usize, waited: Duration, partition: u32, failure: PullFailure },
    /// The contents of the records that the thread has just polled, or has read for a global table.
    Received { partition: TopicPartition, records: Vec<(Offset, RawRecord)> },
    /// The contents of the records that the thread has just passed to its producer, with their identities.
    Written(Vec<(super::Value, TaskOutput)>),
    /// A store is restored from `log_start`, because the records below that offset are deleted.
    RestoreSkipped { changelog: TopicPartition, log_start: Offset },
    /// The thread requests the deletion of a repartition topic's records below its committed offset.
    Purging { partition: TopicPartition, before: Offset },
    /// The thread failed with an error other than a timeout, and a new one takes its place (KIP-671).
    ThreadReplaced(ExitReason),
    /// The task restores its stores from the beginning, because its position in a changelog is invalid
    /// (`TaskCorruptedException`). It keeps their contents unless it has exactly-once.
    Corrupted { task: TaskId },
}

/// A record that a task emits.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TaskOutput {
    pub task: TaskId,
    /// The index of the sink, repartition topic or changelog in the topology.
    pub topic: TopicId,
    pub content: RawRecord,
}

/// The rows that one store has for a pull query.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ServedQuery {
    /// The id of the request.
    pub id: u64,
    /// The index among the script's pull queries.
    pub query: usize,
    pub task: TaskId,
    pub changelog: TopicPartition,
    pub role: StoreRole,
    /// The store has the changelog below this offset. That of a running task is the one of its last commit.
    pub offset: Offset,
    pub rows: Vec<Value>,
    /// The first offset of each input partition that the task has received and not processed, if there is one.
    pub buffered: Vec<(TopicPartition, Offset)>,
    /// Whether the task has changed one of the queried keys since that commit.
    pub is_uncommitted: bool,
}

/// The state of the task whose store responds to a pull query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum StoreRole {
    Active,
    Standby,
    /// The task is active, and not running yet.
    Restoring,
}

/// Why a pull query has no result for a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum PullFailure {
    /// The thread with the active task is not in the state `RUNNING` (`InvalidStateStoreException`).
    ThreadNotRunning,
    /// No instance that responded has the active task.
    NoOwner,
}

impl fmt::Display for PullFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ThreadNotRunning => "the thread that had the task was restoring tasks",
            Self::NoOwner => "no reachable instance had the task",
        })
    }
}

/// A call of a stream thread that can time out (KIP-572).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum BlockingCall {
    /// `Consumer.commitSync`.
    Commit,
    /// `Consumer.committed`.
    CommittedOffsets,
    /// `Admin.listOffsets` for a task's changelogs.
    EndOffsets,
    /// `Producer.initTransactions`.
    InitTransactions,
    /// `Producer.send`, while it waits for metadata or for buffer space.
    Metadata,
    /// The delivery of a record that was sent.
    Delivery,
}

impl BlockingCall {
    /// Returns the cause of the `StreamsException` with which a thread fails after this call.
    pub fn exception(self) -> ClientError {
        match self {
            Self::Metadata | Self::Delivery => ClientError::TransactionAbortable,
            _ => ClientError::Timeout,
        }
    }
}

impl fmt::Display for BlockingCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Commit => "the offset commit",
            Self::CommittedOffsets => "the lookup of committed offsets",
            Self::EndOffsets => "the lookup of changelog end offsets",
            Self::InitTransactions => "initTransactions",
            Self::Metadata => "a send without metadata",
            Self::Delivery => "a send",
        })
    }
}

/// Formats a task id as Kafka does: `1_0`.
pub fn task_name((part, partition): TaskId) -> String {
    format!("{part}_{partition}")
}

impl fmt::Display for StreamEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Busy(true) => write!(f, "has work to do"),
            Self::Busy(false) => write!(f, "has committed all its work"),
            Self::Joined { generation, is_warming } => {
                write!(
                    f,
                    "receives its task assignment for generation {generation}{}",
                    if *is_warming { "; another assignment will follow" } else { "" }
                )
            }
            Self::Opened { task } => write!(f, "is assigned task {}", task_name(*task)),
            Self::Running { task, restored } => {
                write!(f, "runs task {}, records restored: {restored}", task_name(*task))
            }
            Self::Closed { task, is_clean: true } => write!(f, "closes task {} cleanly", task_name(*task)),
            Self::Closed { task, is_clean: false } => write!(f, "loses task {}", task_name(*task)),
            Self::RestoredTo { changelog, end, by } => {
                write!(f, "gets end offset {end} of {changelog} from node {by}")
            }
            Self::RestoreSkipped { changelog, log_start } => {
                write!(f, "restores {changelog} without the deleted records below offset {log_start}")
            }
            Self::Restoring { task, bytes } => {
                write!(f, "has {bytes} bytes of task {} left to restore", task_name(*task))
            }
            Self::TimedOut { task: None, call } => write!(f, "times out in {call}"),
            Self::TimedOut { task: Some(task), call } => {
                write!(f, "times out in {call} of task {}", task_name(*task))
            }
            Self::ThreadFailed { call, is_replaced, .. } => {
                write!(
                    f,
                    "{} its thread after a {}",
                    if *is_replaced { "replaces" } else { "ends" },
                    call.exception()
                )
            }
            Self::Purging { partition, before } => write!(f, "purges {partition} below offset {before}"),
            Self::ThreadReplaced(reason) => write!(f, "replaces its thread after {reason}"),
            Self::Corrupted { task } => {
                write!(
                    f,
                    "restores task {} from the beginning: its changelog offset is invalid",
                    task_name(*task)
                )
            }
            Self::Locked { task } => {
                write!(
                    f,
                    "cannot start task {}: another thread has locked its state directory",
                    task_name(*task)
                )
            }
            Self::RoundStarted { since_poll } => {
                write!(f, "starts to process records {} ms after its last poll", since_poll.as_millis())
            }
            Self::RoundEnded { records, took } => {
                write!(f, "records processed in {} ms: {records}", took.as_millis())
            }
            Self::PullServed(served) => {
                let ServedQuery { query, changelog, role, offset, rows, .. } = &**served;
                write!(
                    f,
                    "runs pull query {} on {changelog} below {offset} ({role:?}), rows: {}",
                    query + 1,
                    rows.len()
                )
            }
            Self::PullAnswered { query, waited, .. } => {
                write!(f, "gets the result of pull query {} after {} ms", query + 1, waited.as_millis())
            }
            Self::PullFailed { query, partition, failure, .. } => {
                write!(f, "gets no result of pull query {} for partition {partition}: {failure}", query + 1)
            }
            Self::Received { partition, records } => {
                write!(f, "records decoded from {partition}: {}", records.len())
            }
            Self::Written(records) => write!(f, "records emitted by tasks: {}", records.len()),
            Self::Holds { changelog, offset, .. } => write!(f, "has restored {changelog} below {offset}"),
        }
    }
}

/// Returns the key, value and timestamp of a record in a batch.
pub fn raw(record: &Record<'_>) -> RawRecord {
    RawRecord {
        key: record.key.map(Vec::from),
        value: record.value.map(Vec::from),
        timestamp: record.timestamp,
    }
}
