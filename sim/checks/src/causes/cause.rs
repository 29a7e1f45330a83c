//! The causes, with the details that their text needs.

use std::sync::Arc;

use broker::defects::TieringDefect;
use broker::ids::{Offset, TopicPartition};
use plan::history::Acks;
use plan::{KeyHash, MetadataQuorum, Misconfiguration};
use reports::model::{CauseKind, OutageCause};
use scenarios::model::{OnFailure, ResetTo};
use state::NotIdempotent;

use super::outages::RootCause;
pub(super) use crate::anomaly::QueryRule;

/// A documented behaviour of Kafka that can explain anomalies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// A leader lacks committed records, after more faults than the configuration protects against.
    CommittedSuffixLost(LossReason),
    /// A producer does not wait for replication.
    WeakAck(Acks),
    /// A producer with `acks=0` wrote to a connection that the network had dropped after this idle time.
    SentOnDroppedConnection(broker::time::Duration),
    /// Retention deleted segments.
    Retention(RetentionRule),
    /// An operator deleted records or a topic.
    DeletedByRequest(DeletionTarget),
    /// A topic was re-created under the same name (KIP-516, KAFKA-12257).
    TopicReplaced(Arc<str>, Carryover),
    /// A leader or coordinator responded after another had taken over its role.
    StaleAuthority(StaleRole),
    /// An idempotent producer renumbered the batches that it had in flight (KIP-360).
    SequenceReset(ResetTrigger),
    /// A client's configuration waives a guarantee.
    ClientSetting(ClientSetting),
    /// A send ran into a configured limit.
    SendFailed(SendFailure),
    /// State expired at the end of its retention period.
    StateExpired(Expiry),
    /// Partitions were added to this topic (KIP-195).
    Repartitioned(Arc<str>),
    /// No replica may lead a partition since `setting` changed (KIP-966).
    NoEligibleLeader { setting: &'static str, had_no_leader: bool },
    /// A client cannot make progress.
    Blocked(BlockReason),
    /// `lost` of `controllers` voters had their disks replaced; `lost` is 0 if an operator had left a single
    /// voter.
    MetadataLost { lost: usize, controllers: usize, quorum: MetadataQuorum },
    /// A migration to KRaft has left no metadata that all nodes follow.
    MigrationBrokeDown(plan::trace::MigrationBreakdown),
    /// A batch was damaged in a closed segment.
    DiskDamaged,
    /// Kafka Streams legitimately differs from the checker's reference evaluation of a SQL query.
    QuerySemantics(QueryRule),
    /// An operator changed the committed offsets of this group.
    OffsetsReset(Arc<str>, OffsetChange),
    /// The ZooKeeper controller treats its applied write of a partition's first state, or of an ISR, as
    /// failed.
    ResentWrite { is_first_state: bool },
    /// A behaviour of MirrorMaker 2 or of a failover to another cluster (KIP-382).
    Mirror(super::mirror::MirrorCause),
    /// A broker in ZooKeeper mode has listed too few partitions of this topic.
    PartialMetadata(Arc<str>),
    /// A behaviour of share groups (KIP-932).
    ShareGroup(ShareCause),
    /// A defect of tiered storage in Kafka 4.4.0.
    Tiering(TieringDefect),
    /// `__remote_log_metadata` has lost committed records about these remote segments.
    SegmentsForgotten,
}

/// A documented behaviour of share groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareCause {
    /// A leader applied this `share.auto.offset.reset`, for the first time or again, because no start offset was stored.
    StartReset { policy: String, is_first: bool },
    /// Records reached this `share.delivery.count.limit`.
    DeliveryLimit { limit: i16, attempts: FailedAttempts },
    /// The dead letters of records were not written to this topic. `None`: `share.version` was below 2.
    DeadLetterDropped { topic: String, drop: Option<broker::share::DeadLetterDrop> },
    /// `share.isolation.level=read_uncommitted`.
    ReadUncommitted,
    /// A replaced leader delivered records that its successor had completed.
    StaleLeader,
    /// A repeated request initialized the state a second time.
    Reinitialized,
    /// The share coordinator deleted records that later snapshots have replaced.
    StatePruned,
}

/// Why the deliveries of a record in a share group have failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailedAttempts {
    /// It is the poison record.
    Poison,
    /// It was in a poll that failed at the poison record.
    WithPoison,
    /// A client acquired it while it renewed other records, and did not return it (KIP-1222).
    Hidden,
    /// Its last lock expired.
    Expired,
    /// Its last holder released it.
    Released,
    /// The session or the connection of its last holder closed.
    Closed,
}

/// How an operator changed a group's committed offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OffsetChange {
    /// `kafka-consumer-groups --reset-offsets` (KIP-122).
    Reset(ResetTo),
    /// DeleteGroups (KIP-229). `reset_policy` is `auto.offset.reset` with its value, if that then skips
    /// records.
    GroupDeleted { reset_policy: Option<String> },
}

/// The reason why the configuration allows a leader to lack committed records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossReason {
    /// An unclean election that the configuration enables.
    UncleanElection,
    /// An unclean election that an operator requested. With `copies` of each record of the log with this
    /// index, a complete replica would have been available.
    RequestedElection { log: usize, copies: usize },
    /// The leader committed records under an old `min.insync.replicas` that had since been raised.
    MinIsrRaised,
    /// In ZooKeeper mode, the leader no longer waited for an ISR member that a reassignment was removing.
    Released,
    /// The last member of the ISR lost records, without eligible leader replicas.
    LastInSync { has_lost_disk: bool, remedy: LossRemedy },
    /// In ZooKeeper mode, a replica that had lost records was in the ISR after its restart.
    Unnoticed { restart: state::UnnoticedRestart, remedy: LossRemedy },
    /// Every replica that was required to have the records lost them.
    AllCopies { copies: CopyLimit, replicas: usize, failure: StorageFailure, remedy: LossRemedy },
    /// No replica was eligible, and the last known leader had lost records.
    LastKnownLeader { has_unregistered: bool, failure: StorageFailure, remedy: LossRemedy },
}

/// Why so few copies of committed records existed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyLimit {
    /// `min.insync.replicas` requires this many copies.
    Required(usize),
    /// No number of copies was enough: every replica lost its disk.
    NoneLeft,
    /// A reassignment left this many replicas.
    Reassigned(usize),
    /// A change of this setting cleared the eligible leader replicas.
    ClearedBy(&'static str),
}

/// The kind of failure in which the replicas lost records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StorageFailure {
    Power,
    Disk,
    DiskOrPower,
    SyncedData,
}

/// The change that would have prevented a loss through crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossRemedy {
    Flush,
    FlushOnReliableDisks,
    ChangeLater,
    Reassign(usize),
    /// Replacing a disk only when the replicas of the previous one are back in the ISR.
    AwaitIsr,
    /// Keeping `copies` copies of each committed record of the partition whose log index is `log`.
    Copies {
        log: usize,
        copies: usize,
    },
}

/// The retention rule that deleted segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetentionRule {
    /// `retention.bytes`.
    Bytes(i64),
    /// `retention.ms`. `is_backdated`: the run is shorter than that, and only the timestamps are old.
    Age { ms: i64, is_backdated: bool },
}

/// What was deleted on request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeletionTarget {
    /// The remote segments of a topic, by turning tiered storage off (KIP-950).
    RemoteSegments,
    /// `DeleteRecords` (KIP-107).
    Records,
    /// Records that an external client of `serve` deleted.
    External,
    /// The topic with this name.
    Topic(Arc<str>),
}

/// What a client carried over from a deleted topic to its successor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Carryover {
    Offset,
    LeaderEpoch,
    /// The client's assignment, under `group.protocol=consumer`.
    Assignment,
    /// The partition count by which a producer had placed keys, if the new topic has another.
    PartitionCount,
}

/// The role in which a replaced node responded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StaleRole {
    /// A stale leader returned an old end offset to a client that had just started (KIP-320).
    Leader,
    /// A stale leader returned an old changelog end offset to a restoring task (`StoreChangelogReader`).
    ChangelogLeader,
    /// A group coordinator returned old offsets.
    Coordinator,
    /// A group coordinator admitted a static member without persisting it (KIP-345).
    UnpersistedMember,
    /// A delayed JoinGroup of a static member's previous process replaced the running one (KIP-345).
    LateJoin,
}

/// Why a producer renumbered its batches, or a broker no longer recognised them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ResetTrigger {
    /// A stale leader rejected a sequence number.
    StaleLeader,
    /// More batches were in flight to two leaders than a broker remembers.
    TooManyInFlight,
    /// Compaction removed the producer's batches, so a broker no longer knew its sequence numbers.
    Compaction,
    /// Another cause removed or failed an earlier batch.
    After(Box<Cause>),
    /// An external client sent failed records again under other sequence numbers. Its frames do not show why.
    External,
}

/// A client setting that waives a guarantee.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientSetting {
    /// The producer is not idempotent. Only a retry duplicates a batch, and with one request in flight it
    /// reorders none.
    NotIdempotent { reason: NotIdempotent, may_duplicate: bool, may_reorder: bool },
    /// The application sends failed records again.
    Resend,
    /// `auto.offset.reset` skips records. `setting` is the config with its value.
    OffsetReset { setting: String, occasion: ResetOccasion },
    /// Automatic commits cover records that are still being processed.
    EarlyCommit,
    /// A concurrent worker commits its offsets while earlier records are still being processed.
    OutOfOrderCommit,
    /// `isolation.level=read_uncommitted`.
    ReadUncommitted,
    /// `processing.guarantee=at_least_once`, and input was processed again.
    AtLeastOnce,
    /// `processing.guarantee=at_least_once`, and a zombie instance may have written after its successor.
    /// `is_in_changelog` is set if it wrote to a changelog.
    ZombieWrite { is_in_changelog: bool },
    /// Two producers of one topic hash keys differently: the name and the hash of each.
    Partitioners([(String, KeyHash); 2]),
    /// A transaction was aborted, and its application does not send the records again.
    Aborted(AbortReason),
    /// `auto.offset.reset` moved a group back after an injected `OFFSET_OUT_OF_RANGE`.
    Rewound,
    /// The position of an external group moved forward other than by reading.
    PositionMoved,
}

/// Why a transaction was aborted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AbortReason {
    /// The process ended, and had not stored the transaction in a checkpoint.
    Exit,
    /// As `Exit`, and the process was still down when `transaction.timeout.ms` had passed.
    LongDowntime { ms: u128 },
    /// `transaction.timeout.ms` passed.
    Timeout { ms: u128, is_checkpointed: bool },
    /// The application got an error; with its cause if it was a failed send.
    Error(Option<Box<Cause>>),
    /// A fault answered the commit of a checkpointed transaction with this error.
    CommitRefused(String),
    /// An InitProducerId request ended the producer's epoch.
    Fenced { fencing: Fencing, is_checkpointed: bool },
}

/// An InitProducerId request has ended the epoch of a running producer (KIP-98).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fencing {
    pub transactional_id: String,
    /// The name of the producer whose epoch has ended.
    pub fenced: String,
    pub by: FencedBy,
}

/// The sender of the InitProducerId request that has fenced a producer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FencedBy {
    /// The producer of this name, which has the same `transactional.id`.
    Producer(String),
    /// The fenced process, whose retry had overtaken the request.
    TimedOutRequest,
    /// A process of the fenced producer that had stopped.
    EarlierProcess,
}

/// A failed send: the error that the application got, and the limit that the checker found to be reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendFailure {
    pub error: String,
    pub limit: Limit,
}

/// A limit that makes a send fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Limit {
    DeliveryTimeout {
        ms: u128,
        delay: Option<Delay>,
    },
    MaxBlock {
        ms: u128,
        delay: Option<Delay>,
    },
    Retries {
        retries: u32,
        delay: Option<Delay>,
    },
    /// A limit of librdkafka's queue, by its config name.
    Queue {
        name: &'static str,
        value: u64,
        delay: Option<Delay>,
    },
    RequestSize(u64),
    BufferMemory(u64),
    MessageSize {
        is_per_batch: bool,
    },
    SegmentSize,
    Timestamp,
    MissingKey,
    /// librdkafka fails the records of a partition that brokers no longer know.
    DeletedPartition,
    /// No limit: an `error` fault rejected the batch.
    Injected,
}

impl Limit {
    /// Returns the name and the value of the producer config that sets this limit, if there is one.
    pub fn producer_config(&self) -> Option<(&'static str, u128)> {
        Some(match *self {
            Limit::DeliveryTimeout { ms, .. } => ("delivery.timeout.ms", ms),
            Limit::MaxBlock { ms, .. } => ("max.block.ms", ms),
            Limit::Retries { retries, .. } => ("retries", retries.into()),
            Limit::Queue { name, value, .. } => (name, value.into()),
            Limit::RequestSize(bytes) => ("max.request.size", bytes.into()),
            Limit::BufferMemory(bytes) => ("buffer.memory", bytes.into()),
            Limit::MessageSize { .. }
            | Limit::SegmentSize
            | Limit::Timestamp
            | Limit::MissingKey
            | Limit::DeletedPartition
            | Limit::Injected => return None,
        })
    }

    /// Returns what kept brokers from accepting records until this limit was reached, if that is known.
    pub fn delay(&self) -> Option<Delay> {
        match self {
            Limit::DeliveryTimeout { delay, .. }
            | Limit::Queue { delay, .. }
            | Limit::MaxBlock { delay, .. }
            | Limit::Retries { delay, .. } => *delay,
            _ => None,
        }
    }
}

/// What kept brokers from accepting records until a limit was reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delay {
    Outage(RootCause),
    /// The topic was deleted, and does not exist again or lacks the partition.
    TopicDeleted,
}

/// State that expired at the end of its retention period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expiry {
    /// A group and its offsets (KIP-211).
    Offsets { minutes: u64 },
    /// A producer's sequence numbers (KIP-854).
    Producer { ms: u128 },
    /// A tombstone (KIP-534).
    Tombstone { ms: i64, is_clock_ahead: bool },
    /// A transaction marker that a replica had not copied yet.
    Marker,
    /// The first batch of a leader epoch, which a replica needed to detect divergence.
    EpochStart,
}

/// What follows when hosts stay out of service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HostLoss {
    /// The host itself stays down after this failure.
    Failed(plan::trace::HostFailure),
    /// The scenario removed the host with this name.
    Removed(String),
    /// A partition or the metadata quorum cannot recover.
    Outage(state::PermanentOutage),
    /// The topic of a coordinator cannot be created.
    InternalTopic,
}

/// What keeps a client or a follower from making progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BlockReason {
    /// A setting under which no progress is possible, and the change that would fix it.
    Setting(Misconfiguration),
    /// Hosts stay out of service, with this effect.
    OutOfService(HostLoss),
    /// This feature is at level 0.
    FeatureOff(&'static str),
    /// This quota, in bytes per second (KIP-13).
    Quota(&'static str, u64),
    /// This replication throttle, in bytes per second, keeps a follower from catching up (KIP-73). `is_new`
    /// is set if a reassignment adds the follower.
    ReplicationThrottle { config: &'static str, rate: i64, follower: String, is_new: bool },
    /// librdkafka kept a partition paused over a rebalance.
    LeftPaused,
    /// A static leader kept an assignment that lacks a newer partition (KIP-814).
    StaticAssignment,
    /// An operator deleted this topic, to which the application writes.
    OutputDeleted(Arc<str>),
    /// A broker rejects the timestamps of what a transactional application writes to this topic (KIP-937).
    InvalidTimestamps(Arc<str>),
    /// The application exited with this error.
    Exited(String),
    /// The producer exited because it was fenced.
    Fenced(Fencing),
    /// Every broker to which a client is limited is down. Holds the text to report.
    NoListedBroker(state::BrokerList, String),
    /// No running member of the group subscribes to the topic.
    NoSubscriber { group: String, topic: String },
    /// The group fails to process this record every time.
    PoisonRecord { group: Arc<str>, partition: TopicPartition, offset: Offset, reaction: OnFailure },
}

impl Cause {
    /// Returns the name of the producer config whose limit made a send fail, if this is such a failure.
    pub fn exceeded_config(&self) -> Option<&'static str> {
        let Cause::SendFailed(failure) = self else { return None };
        failure.limit.producer_config().map(|(name, _)| name)
    }

    /// Returns the group whose subscription or processing is the cause, if any.
    pub fn group(&self) -> Option<&str> {
        match self {
            Cause::Blocked(BlockReason::PoisonRecord { group, .. }) => Some(group),
            Cause::Blocked(BlockReason::NoSubscriber { group, .. }) => Some(group),
            _ => None,
        }
    }

    /// Returns whether this is the abort of an application's transaction.
    pub fn is_abort(&self) -> bool {
        matches!(self, Cause::ClientSetting(ClientSetting::Aborted(_)))
    }

    /// Returns the root cause, if this is a permanent outage or a send that failed in an outage.
    pub fn outage(&self) -> Option<OutageCause> {
        use state::PermanentOutage::{BelowMinIsr, ElectionBlocked, NoQuorum, Offline, ResentWrite};
        match self {
            Cause::SendFailed(failure) => match failure.limit.delay()? {
                Delay::Outage(root) => Some(root.kind()),
                Delay::TopicDeleted => None,
            },
            Cause::Blocked(BlockReason::OutOfService(HostLoss::Outage(outage))) => Some(match outage {
                NoQuorum(quorum) => super::outages::no_quorum(*quorum),
                Offline => OutageCause::NoEligibleReplica,
                BelowMinIsr(_) => OutageCause::BelowMinIsr,
                ResentWrite => OutageCause::ResentWrite,
                ElectionBlocked(block) => block.outage(),
            }),
            _ => None,
        }
    }

    /// Returns the kind of this cause, by which reports and scenarios refer to it.
    pub fn kind(&self) -> CauseKind {
        match self {
            Cause::CommittedSuffixLost(_) => CauseKind::CommittedSuffixLost,
            Cause::WeakAck(_) | Cause::SentOnDroppedConnection(_) => CauseKind::WeakAck,
            Cause::Retention(_) => CauseKind::Retention,
            Cause::DeletedByRequest(_) => CauseKind::DeletedByRequest,
            Cause::TopicReplaced(..) => CauseKind::TopicReplaced,
            Cause::StaleAuthority(_) => CauseKind::StaleAuthority,
            Cause::SequenceReset(_) => CauseKind::SequenceReset,
            Cause::ClientSetting(_) => CauseKind::ClientSetting,
            Cause::SendFailed(_) => CauseKind::SendFailed,
            Cause::StateExpired(_) => CauseKind::StateExpired,
            Cause::Repartitioned(_) => CauseKind::Repartitioned,
            Cause::NoEligibleLeader { .. } => CauseKind::NoEligibleLeader,
            Cause::Blocked(_) => CauseKind::Blocked,
            Cause::MetadataLost { .. } | Cause::MigrationBrokeDown(_) => CauseKind::MetadataLost,
            Cause::OffsetsReset(..) => CauseKind::OffsetsReset,
            Cause::ResentWrite { .. } => CauseKind::ResentWrite,
            Cause::Mirror(cause) => cause.kind(),
            Cause::PartialMetadata(_) => CauseKind::PartialMetadata,
            Cause::ShareGroup(cause) => match cause {
                ShareCause::StartReset { .. } => CauseKind::ShareStartReset,
                ShareCause::DeliveryLimit { .. } => CauseKind::DeliveryLimit,
                ShareCause::DeadLetterDropped { .. } => CauseKind::DeadLetterDropped,
                ShareCause::ReadUncommitted => CauseKind::ClientSetting,
                ShareCause::StaleLeader | ShareCause::Reinitialized => CauseKind::StaleAuthority,
                ShareCause::StatePruned => CauseKind::Retention,
            },
            Cause::Tiering(TieringDefect::Reenabled) => CauseKind::TieringReenabled,
            Cause::Tiering(TieringDefect::DivergentRead) => CauseKind::DivergentRemoteRead,
            Cause::Tiering(TieringDefect::StaleUploadOffset) => CauseKind::StaleUploadOffset,
            Cause::SegmentsForgotten => CauseKind::CommittedSuffixLost,
            Cause::DiskDamaged => CauseKind::DiskDamaged,
            Cause::QuerySemantics(_) => CauseKind::QuerySemantics,
        }
    }
}

/// Why `auto.offset.reset` applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResetOccasion {
    /// The group had no committed offset.
    NoCommit,
    /// The same, in a partition that was added to the topic.
    AddedPartition,
    /// The group's position was out of range.
    OutOfRange,
    /// The group's offsets had expired after this `offsets.retention.minutes`.
    Expiry { minutes: u64 },
}
