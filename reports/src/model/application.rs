//! What applications experienced although no guarantee of Kafka was broken: stalls and dropped records.

use serde::{Deserialize, Serialize};

use super::Offset;
use crate::time::seconds;

/// The name of the check that compares these measurements with the limits of `[expect]`.
pub const WITHIN_LIMITS: &str = "within-limits";

/// A period in which a consumer group made no progress in a partition although records were waiting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Stall {
    /// What did not advance.
    pub kind: StallKind,
    /// The partition, as `topic/index`.
    pub partition: super::PartitionName,
    /// The number of other partitions whose records waited for the same reason during at least half of the period,
    /// and for at least 10 s.
    #[serde(default)]
    pub other_partitions: u32,
    /// The number of further periods with the same reason that lasted at least half as long, and at least 10 s.
    #[serde(default)]
    pub recurrences: u32,
    /// The first offset that was waiting.
    pub offset: Offset,
    /// The start of the period.
    pub from_us: u64,
    /// The end of the period, or of the run.
    pub to_us: u64,
    /// Whether the group made progress again before the run ended.
    pub is_resolved: bool,
    /// The conditions that held for most of the period; null if none is known.
    pub reason: Option<String>,
    /// The condition that held longest, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<super::WaitReason>,
}

/// What did not advance during a stall.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum StallKind {
    /// The application finished no new record. A redelivery is not progress.
    Processing,
    /// The application had finished records, but its committed offset did not advance.
    Commit,
}

impl Stall {
    /// Returns the length of the stall, in microseconds.
    pub fn duration_us(&self) -> u64 {
        self.to_us.saturating_sub(self.from_us)
    }

    /// Describes the stall of a group with its reason: `group g made no progress on t/0 for 45.000s (...)`.
    pub fn describe(&self, group: &str) -> String {
        let what = match self.kind {
            StallKind::Processing => "made no progress on",
            StallKind::Commit => "committed no offset of",
        };
        let partition = &self.partition;
        let time = seconds(self.duration_us());
        let length = if self.is_resolved {
            time
        } else {
            format!("the last {time} and is stuck at offset {}", self.offset)
        };
        let reason = self.reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
        let others = match self.other_partitions {
            0 => String::new(),
            1 => ", nor on 1 other partition".to_owned(),
            count => format!(", nor on {count} other partitions"),
        };
        format!("group {group} {what} {partition} for {length}{others}{reason}")
    }
}

/// Records of one topic that are gone without an error to the application.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DroppedRecords {
    /// How the records were dropped.
    pub kind: DropKind,
    /// The topic.
    pub topic: String,
    /// The number of records.
    pub count: u64,
    /// The time at which the first records were dropped.
    pub t_us: u64,
    /// The id of the trace event at which the first records were dropped.
    pub event: u64,
    /// The host that dropped the first records.
    pub node: String,
    /// Why the first records were dropped.
    pub reason: String,
}

/// The way in which records were dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum DropKind {
    /// They were in a producer's buffer when its process ended, and no broker can have appended them.
    Unsent,
    /// Time-based retention deleted them less than half of `retention.ms` after they were written.
    ExpiredEarly,
}

/// An effect on an application that is neither an anomaly nor an outage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Notice {
    /// What happened.
    pub kind: NoticeKind,
    /// The effect in one clause.
    pub description: String,
    /// The reason.
    pub detail: String,
    /// How long the effect lasted, if a setting decides that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_us: Option<u64>,
}

/// What a [`Notice`] is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NoticeKind {
    /// Records were deleted before a reader needed them for its first start, a replay or the restoration of a store.
    DeletedBeforeStart,
    /// The inputs of a join are written with different partitioners, so that most keys cannot match.
    MisalignedJoin,
    /// A producer's transactions time out because it commits less often than `transaction.timeout.ms`.
    CommitsTooLate,
    /// A transaction of a running producer timed out for another reason.
    TransactionTimedOut,
    /// A transform created a new producer after a fatal error.
    ProducerReplaced,
    /// A partition has records that are much older than `retention.ms`.
    RetentionOverdue,
    /// An inner join of a stream with a table found no row for many records.
    UnmatchedRecords,
    /// The record cache delays the results that a consumer reads until the next commit (KIP-63).
    CachedResults,
    /// A stream instance waited for a probing rebalance before it got an active task (KIP-441).
    IdleInstance,
    /// A stream instance replaced a thread that had failed after timeouts (KIP-671).
    ThreadReplaced,
    /// A log directory failed, and its broker kept running (KIP-858).
    OfflineLogDirectory,
    /// No majority of the controllers was running, and no write outage has that cause.
    QuorumLost,
    /// The cluster lost its committed metadata, and with it topics.
    MetadataLost,
    /// A controlled shutdown of a broker took 30 s or more.
    SlowShutdown,
    /// All brokers were fenced although they were running.
    AllBrokersFenced,
    /// All replicas of some partitions of an internal topic are on brokers that stay out of service.
    OfflineInternalPartitions,
    /// Nothing in a compacted topic was compacted, because its active segments were not rolled.
    CompactionOverdue,
    /// Compaction removed records before a consumer group had read them.
    CompactedUnread,
    /// A disk became full although one `retention.bytes` fits on it, because the limit applies to each partition.
    RetentionPerPartition,
    /// A topic compresses simulated values, which shrink far more than real ones.
    CompressedValues,
    /// A Java producer with checkpoints waited for the end of its transaction for longer than `max.block.ms`.
    BlockedCommit,
    /// The migration driver of the active KRaft controller stopped writing to ZooKeeper (KIP-866).
    MigrationDriverFailed,
    /// After a rollback of the migration, the controller could not change some partitions (KAFKA-20488).
    ElectionsBlocked,
    /// A broker in ZooKeeper mode kept the log of a deleted topic, and refused a new topic of that name.
    InconsistentTopicId,
    /// A running broker could not register in ZooKeeper after its session had expired (KAFKA-14845).
    RegistrationBlocked,
    /// The replicas of a partition differ for good, because a leader in ZooKeeper mode wrote offsets twice in one epoch.
    ReplicasDiverged,
    /// Records that DeleteRecords had deleted became readable again, because a crash reverted the log start offset.
    DeletionUndone,
}

impl NoticeKind {
    /// Returns whether applications miss records or can read deleted ones, so that a run that passes begins with `WARNING`.
    pub fn is_harmful(self) -> bool {
        matches!(
            self,
            NoticeKind::DeletedBeforeStart
                | NoticeKind::MisalignedJoin
                | NoticeKind::ProducerReplaced
                | NoticeKind::CommitsTooLate
                | NoticeKind::MetadataLost
                | NoticeKind::ReplicasDiverged
                | NoticeKind::DeletionUndone
                | NoticeKind::OfflineInternalPartitions
        )
    }
}

/// The removal of records from the end of one replica, to follow a leader or in log recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Truncation {
    /// The time of the truncation.
    pub t_us: u64,
    /// The event id of the truncation.
    pub event: u64,
    /// The broker's host name.
    pub node: String,
    /// The partition, as `topic/index`.
    pub partition: String,
    /// The first and the last offset that were removed.
    pub offsets: [Offset; 2],
    /// Whether the records were missing or damaged on disk when the broker started.
    pub is_recovery: bool,
}
