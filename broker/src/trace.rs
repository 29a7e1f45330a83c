//! Typed facts that a node emits for observers. They never influence the run.
//!
//! A fact is emitted where Kafka would log a state change. Checkers live outside of this crate and see only these.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::ids::*;

/// One batch of a log, without its payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchFact {
    /// Offset of the first record.
    pub base_offset: Offset,
    /// Offset of the last record (inclusive).
    pub last_offset: Offset,
    /// Epoch of the leader that appended it first.
    pub leader_epoch: LeaderEpoch,
    /// Producer id, -1 if the producer is not idempotent.
    pub producer_id: ProducerId,
    /// Producer epoch, -1 if none.
    pub producer_epoch: ProducerEpoch,
    /// Sequence of the first record, -1 if none.
    pub base_sequence: i32,
    /// CRC32C of the batch: stands for its content.
    pub crc: u32,
    /// Is it a control batch (LeaderChange, markers)?
    pub is_control: bool,
    /// Size on disk in bytes, header included.
    pub bytes: u32,
    /// Largest timestamp of its records, in milliseconds since 1970.
    pub max_timestamp: i64,
}

/// Leaves out size and timestamp, which the checksum already covers.
impl Hash for BatchFact {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.base_offset, self.last_offset, self.leader_epoch).hash(state);
        (self.producer_id, self.producer_epoch, self.base_sequence, self.crc, self.is_control).hash(state);
    }
}

/// One record of a compacted log, without its payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct RecordFact {
    /// Where it stands.
    pub offset: Offset,
    /// What it is.
    pub kind: RecordKind,
    /// The producer in whose transaction it was written.
    pub transaction: Option<ProducerId>,
    /// Stands for its timestamp and its value.
    pub content: u32,
}

/// What a record is to compaction; `key` stands for its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RecordKind {
    /// The key has this value from here on.
    Value { key: u64 },
    /// The key is deleted.
    Tombstone { key: u64 },
    /// It is from before its topic was compacted.
    Keyless,
    /// The end of a transaction.
    Marker { is_commit: bool },
}

/// How far a pass of the cleaner is with the copy that it has written (CMP-4).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CleaningStep {
    /// The copy is durable, and called `.swap`.
    Swapping,
    /// It has taken the place of the old segments.
    Swapped,
    /// That is durable, and it was the last one.
    Done,
}

/// A segment that retention lets go.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ExpiredSegment {
    /// The offset after it.
    pub end: Offset,
    /// Of its newest record, by the broker's clock; negative for one from the future.
    pub age_ms: i64,
    /// The size of the segments after it.
    pub bytes_left: u64,
}

/// What a log says about one idempotent producer (IDM-1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ProducerFact {
    /// Its id.
    pub producer_id: ProducerId,
    /// Its epoch.
    pub producer_epoch: ProducerEpoch,
    /// Sequence of its last record.
    pub last_sequence: i32,
    /// Offset of its last record.
    pub last_offset: Offset,
}

/// One partition of a fetch session (KIP-227).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct FetchSessionPartition {
    /// Which log.
    pub log: LogId,
    /// Where it is fetched.
    pub fetch_offset: Offset,
    /// The leader epoch that the follower is in.
    pub leader_epoch: LeaderEpoch,
}

/// Who appended: the leader itself, or a follower copying its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum AppendRole {
    /// Appended as the leader in this epoch.
    Leader(LeaderEpoch),
    /// Copied by a follower.
    Follower,
}

/// What a leader knew when it moved its high watermark.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LeaderView {
    /// The epoch in which it leads.
    pub leader_epoch: LeaderEpoch,
    /// The committed ISR (for the metadata log: the voters).
    pub isr: Vec<NodeId>,
    /// The committed ISR and every member of an ISR proposed but not yet answered (REP-4 of KIP-497's maximal ISR).
    pub maximal_isr: Vec<NodeId>,
    /// Effective `min.insync.replicas` (for the metadata log: the majority).
    pub min_isr: i32,
}

/// Why a log was cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TruncationReason {
    /// The leader's history differs (KIP-101, KIP-595 diverging epoch).
    DivergingEpoch,
    /// The own high watermark: only the R01 defect does that.
    HighWatermark,
    /// The offset is out of the leader's range: the log starts anew there.
    OutOfRange,
    /// A truncation on recovery: the torn tail of a crash (LOG-4).
    Recovery,
    /// A snapshot of the leader took the place of the whole log (KIP-630).
    Snapshot,
}

/// How a partition got its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Election {
    /// The leader did not change.
    None,
    /// From the ISR.
    Clean,
    /// From outside of the ISR (`unclean.leader.election.enable`).
    Unclean,
}

/// The state of one partition in the metadata.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct PartitionFact {
    /// `None`: no leader.
    pub leader: Option<NodeId>,
    /// Epoch of the leader.
    pub leader_epoch: LeaderEpoch,
    /// Version of the registration.
    pub partition_epoch: PartitionEpoch,
    /// Assigned replicas, preferred leader first.
    pub replicas: Vec<NodeId>,
    /// In-sync replicas.
    pub isr: Vec<NodeId>,
    /// Effective `min.insync.replicas`.
    pub min_isr: i32,
    /// Eligible leader replicas (KIP-966); empty without the feature.
    pub elr: Vec<NodeId>,
    /// The last known leader, when ISR and ELR are empty (KIP-966).
    pub last_known_elr: Vec<NodeId>,
    /// Replicas that a reassignment adds (KIP-455).
    pub adding: Vec<NodeId>,
    /// Replicas that a reassignment removes (KIP-455).
    pub removing: Vec<NodeId>,
    /// Elected uncleanly, and the leader has not yet reported that it is done (KIP-704).
    pub is_recovering: bool,
}

impl PartitionFact {
    /// Is there nobody who may ever lead it, unless somebody asks for an unclean election (KIP-966)? Without eligible leader
    /// replicas (`has_elr`) the last known leader may not.
    pub fn knows_nobody(&self, has_elr: bool) -> bool {
        self.isr.is_empty() && self.elr.is_empty() && (!has_elr || self.last_known_elr.is_empty())
    }
}

/// A metadata record that became committed, in terms of what it means.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum MetadataFact {
    /// A broker registered; it starts fenced.
    BrokerRegistered { broker: NodeId, broker_epoch: BrokerEpoch },
    /// A broker was unregistered.
    BrokerUnregistered { broker: NodeId },
    /// The controller takes the broker for dead or not yet ready.
    BrokerFenced { broker: NodeId },
    /// The broker may lead again.
    BrokerUnfenced { broker: NodeId },
    /// The broker is on its way out: it may not lead or join an ISR (CTL-3).
    BrokerShuttingDown { broker: NodeId },
    /// A config of a topic or a broker, or a client's quota, was set (`None`: taken away). `resource` is `topic NAME` or
    /// `broker ID`, the default of all brokers is `broker`; quotas are of `user NAME, client-id NAME` or of one of them.
    ConfigChanged { resource: String, name: String, value: Option<String> },
    /// A feature's finalized level (KIP-584).
    FeatureChanged { name: String, level: i16 },
    /// A topic exists.
    TopicCreated { topic: String, topic_id: TopicId },
    /// A topic is gone.
    TopicDeleted { topic: String, topic_id: TopicId },
    /// A partition was created or changed.
    PartitionChanged { log: LogId, election: Election, state: PartitionFact },
    /// A block of producer ids `[first, first + size)` was handed to a broker.
    ProducerIdsAllocated { broker: NodeId, first: ProducerId, size: i32 },
}

/// Where a transaction stands (TXN-1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TransactionState {
    /// A producer has the transactional id and has not used it.
    Empty,
    /// Open.
    Ongoing,
    /// Committed; not every partition knows it yet.
    PrepareCommit,
    /// Aborted; not every partition knows it yet.
    PrepareAbort,
    /// Committed everywhere.
    CompleteCommit,
    /// Aborted everywhere.
    CompleteAbort,
    /// The transactional id is forgotten.
    Dead,
}

/// The role of a node in the metadata quorum (KIP-595).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum QuorumRole {
    /// Knows no leader.
    Unattached,
    /// Follows a leader (voters and observers).
    Follower,
    /// Asks whether it would be elected, in the same epoch (KIP-996).
    Prospective,
    /// Asks for votes.
    Candidate,
    /// Leads.
    Leader,
    /// Led, and gives up within the epoch.
    Resigned,
}

/// What a member of a consumer group has (KIP-848).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct MemberFact {
    /// Its id.
    pub member: Arc<str>,
    /// Its epoch; `None`: it is out.
    pub epoch: Option<i32>,
    /// What it may read and what it has yet to give up, as far as the topics exist. A task of a streams group stays its member's
    /// whatever becomes of the topics: there the topic id is nil.
    pub partitions: Vec<LogId>,
}

/// The error with which a replica refused a batch, and the property of the request that it depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ProduceRejection {
    /// `NOT_LEADER_OR_FOLLOWER`.
    NotLeader,
    /// `NOT_ENOUGH_REPLICAS` (REP-10). A failed transaction verification returns the same error code and is not reported.
    NotEnoughReplicas { acks: i16 },
    /// `MESSAGE_TOO_LARGE`, with the size of the batch.
    TooLarge { bytes: usize },
    /// `INVALID_TIMESTAMP`, with the first rejected timestamp in milliseconds since 1970 (KIP-937).
    InvalidTimestamp { timestamp: i64 },
}

impl ProduceRejection {
    /// Returns the name of the error in Kafka's protocol.
    pub fn error_name(self) -> &'static str {
        match self {
            ProduceRejection::NotLeader => "NOT_LEADER_OR_FOLLOWER",
            ProduceRejection::NotEnoughReplicas { .. } => "NOT_ENOUGH_REPLICAS",
            ProduceRejection::TooLarge { .. } => "MESSAGE_TOO_LARGE",
            ProduceRejection::InvalidTimestamp { .. } => "INVALID_TIMESTAMP",
        }
    }
}

/// One fact.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Observation {
    // ---- logs (partitions and the metadata log) ----
    /// A log was opened at boot, after recovery; all its batches in order.
    LogOpened {
        log: LogId,
        log_start: Offset,
        log_end: Offset,
        high_watermark: Offset,
        batches: Vec<BatchFact>,
    },
    /// A new, empty log was created.
    LogCreated { log: LogId },
    /// A log was deleted with its topic or replica.
    LogDeleted { log: LogId },
    /// A batch was appended.
    Appended { log: LogId, role: AppendRole, batch: BatchFact },
    /// The log was cut: `to` is the new end, `from` the old one.
    Truncated { log: LogId, from: Offset, to: Offset, reason: TruncationReason },
    /// The log's start moved up: retention, DeleteRecords (RET-1, RET-2), a snapshot (KIP-630), or a follower that
    /// adopts its leader's start.
    LogStartAdvanced { log: LogId, from: Offset, to: Offset },
    /// What the node remembers about idempotent producers after it rebuilt it (boot, truncation) or began to lead:
    /// last state of each producer of the log below `log_end`, in order of id (IDM-4).
    ProducerStates { log: LogId, log_end: Offset, states: Vec<ProducerFact> },
    /// Everything below `up_to` is durable on this node's disk.
    Flushed { log: LogId, up_to: Offset },
    /// The node's high watermark moved; `leader` is set if it moved it as the leader.
    HighWatermark {
        log: LogId,
        from: Offset,
        to: Offset,
        log_start: Offset,
        log_end: Offset,
        leader: Option<LeaderView>,
    },
    /// The first record of a transaction that is open, or whose marker may still be lost, is another one now; `None`: there is
    /// none. The last stable offset is there, or at the high watermark if that is lower (TXN-7).
    FirstUndecided { log: LogId, offset: Option<Offset> },
    // ---- partitions ----
    /// The broker applied metadata and leads the partition.
    BecameLeader {
        log: LogId,
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
        epoch_start: Offset,
    },
    /// The broker applied metadata and follows.
    BecameFollower { log: LogId, leader_epoch: LeaderEpoch, leader: Option<NodeId> },
    /// The broker fetches the partition from `leader` in this epoch, or (`None`) no longer fetches it (P-17).
    FetcherChanged { log: LogId, leader_epoch: LeaderEpoch, leader: Option<NodeId> },
    /// The leader asked the controller for another ISR.
    IsrProposed { log: LogId, leader_epoch: LeaderEpoch, from: Vec<NodeId>, to: Vec<NodeId> },
    /// The leader learned that an ISR is committed.
    IsrCommitted { log: LogId, leader_epoch: LeaderEpoch, partition_epoch: PartitionEpoch, isr: Vec<NodeId> },
    // ---- metadata quorum ----
    /// Role and epoch of the node in the quorum changed.
    QuorumRoleChanged { epoch: LeaderEpoch, role: QuorumRole, leader: Option<NodeId> },
    /// `quorum-state` is durable with this content.
    QuorumStatePersisted { epoch: LeaderEpoch, voted_for: Option<NodeId>, leader: Option<NodeId> },
    /// The node answered a vote request with yes.
    VoteGranted { epoch: LeaderEpoch, candidate: NodeId },
    /// The node answered a pre-vote request with yes; that is not recorded and binds nobody (KIP-996).
    PreVoteGranted { epoch: LeaderEpoch, candidate: NodeId },
    /// The node fetches the metadata log at `offset`: it promises that it has everything below (KIP-595).
    QuorumFetched { epoch: LeaderEpoch, offset: Offset },
    /// Whom the node takes for the voters when it boots: what its log and snapshots name, or the configured ones (`offset`
    /// -1).
    VotersKnown { offset: Offset, voters: Vec<NodeId> },
    /// The node's view of who votes changed: a record in its log, possibly uncommitted, or its truncation (KIP-853).
    VotersChanged { offset: Offset, voters: Vec<NodeId> },
    /// A snapshot of the metadata below `offset` is on disk; `digest` stands for its content (KIP-630).
    SnapshotWritten { offset: Offset, epoch: LeaderEpoch, digest: u64 },
    /// The node's metadata were replaced by a snapshot.
    SnapshotLoaded { offset: Offset, epoch: LeaderEpoch, digest: u64 },
    /// The node has applied the committed metadata below `offset`; `digest` stands for the whole image. Stated
    /// now and then, at offsets that are the same on every node.
    MetadataApplied { offset: Offset, digest: u64 },
    // ---- controller and brokers ----
    /// The node became (or ceased to be) the active controller.
    ControllerActive { epoch: LeaderEpoch, active: bool },
    /// A committed metadata record was applied by this node's controller.
    MetadataCommitted { offset: Offset, fact: MetadataFact },
    /// The broker's own view of its state changed ("starting", "recovery", "running", "fenced", "shutting-down").
    BrokerState { state: &'static str },
    /// What a follower would ask for without a fetch session when it sends the fetch with this session epoch, or
    /// (`is_leader`) what the leader takes the session's partitions for by then; in order of their logs. Stated now and then,
    /// at epochs that are the same on both sides (KIP-227, P-18).
    FetchSessionPartitions {
        peer: NodeId,
        session_id: i32,
        session_epoch: i32,
        is_leader: bool,
        partitions: Vec<FetchSessionPartition>,
    },
    // ---- groups ----
    /// The assignment of a group's generation is committed: each member with the partitions that it may read from now on
    /// (CG-2).
    GroupAssigned { group: Arc<str>, generation: i32, assignment: Vec<(Arc<str>, Vec<TopicPartition>)> },
    /// The static member that leads the group has come back, and is told to leave the assignment as it is (KIP-814).
    AssignmentStands { group: Arc<str>, assignment: Vec<(Arc<str>, Vec<TopicPartition>)> },
    /// The target assignment of a consumer group's epoch is committed: what each member is to have in the end (KIP-848,
    /// CG-5).
    GroupTarget { group: Arc<str>, group_epoch: i32, assignment: Vec<(Arc<str>, Vec<TopicPartition>)> },
    /// It is committed what these members of a consumer group have; `is_all`: and that there are no others. Epoch 0: the
    /// group begins anew, whatever it was before (CG-7). One that changes its protocol while it has members goes on instead: its
    /// epochs continue the generations, and the other way round.
    GroupMembers { group: Arc<str>, group_epoch: i32, is_all: bool, members: Vec<MemberFact> },
    /// The coordinator found that this client may commit this offset, and writes it down (OFF-1). Member and generation are
    /// empty and -1 for a client that is in no group; in a consumer group the generation is the member's epoch.
    OffsetCommitAccepted {
        group: Arc<str>,
        partition: TopicPartition,
        offset: Offset,
        member: Arc<str>,
        generation: i32,
    },
    /// The coordinator has heard that the topic is deleted, and forgets what the group had committed of this partition of it.
    OffsetForgotten { group: Arc<str>, partition: TopicPartition },
    // ---- transactions ----
    /// A change of a transaction is committed (TXN-1, TXN-2). A new coordinator begins with every transaction as it found it:
    /// an earlier one may have made several changes since it last stated one.
    TransactionChanged {
        transactional_id: Arc<str>,
        producer_id: ProducerId,
        producer_epoch: ProducerEpoch,
        state: TransactionState,
        coordinator_epoch: LeaderEpoch,
        partitions: Vec<TopicPartition>,
    },
    /// The leader of this log appended the marker, at `last_offset`, that aborts a producer's transaction: who reads only what is
    /// committed gets nothing of it (TXN-6).
    TransactionAborted { log: LogId, producer_id: ProducerId, first_offset: Offset, last_offset: Offset },
    /// The controller answers that the broker's registration is another one now, or gone: it stays fenced until it is restarted
    /// (STALE_BROKER_EPOCH). Stated once.
    BrokerReplaced,

    // ---- retention and compaction ----
    /// Retention is about to move the log's start past these segments, oldest first (RET-1).
    SegmentsExpired { log: LogId, segments: Vec<ExpiredSegment> },
    /// A pass of the cleaner takes on everything below `to`, at `now_ms` since 1970 by the broker's clock. `records`: those, and the
    /// markers above them.
    CleaningBegan { log: LogId, to: Offset, now_ms: i64, delete_retention_ms: i64, records: Vec<RecordFact> },
    /// The pass has written a copy with what stays of `from..to`: from now on the rest may be gone.
    SegmentCleaned { log: LogId, from: Offset, to: Offset, batches: Vec<BatchFact>, records: Vec<RecordFact> },
    /// The pass is a step further.
    Cleaning { log: LogId, step: CleaningStep },
    /// The cleaner cannot read the log, and leaves it alone until the broker restarts (KIP-346).
    Uncleanable { log: LogId, reason: String },
    /// The log that is opened next has been compacted, here or where it was copied from.
    FoundCompacted { log: LogId, log_end: Offset },

    // ---- log directories ----
    /// A log directory is offline until the broker restarts, and so are these logs (KIP-858).
    LogDirFailed { path: String, reason: String, logs: Vec<LogId> },
    /// The copy of a log in this directory has caught up, and is being synced (KIP-113).
    LogCopied { log: LogId, path: String },
    /// It has taken the log's place.
    LogMoved { log: LogId, path: String },

    // ---- expiry of groups ----
    /// The last member of a classic group has left, or was not heard of: `offsets.retention.minutes` count from now (KIP-211).
    GroupEmpty { group: Arc<str> },

    // ---- heartbeats ----
    /// The coordinator of a consumer or streams group accepted a heartbeat whose member epoch is neither 0 nor the member's
    /// current one (CG-6). Reported in commit order with [`Observation::GroupMembers`], before the heartbeat's own effect.
    HeartbeatInOtherEpoch { group: Arc<str>, member: Arc<str>, epoch: i32 },

    // ---- limits that a broker enforces ----
    /// A replica refused to append a client's batch.
    ProduceRejected { log: LogId, rejection: ProduceRejection },
    /// The coordinator removes a member of this group because its session has expired.
    SessionExpired { group: Arc<str> },
    /// The coordinator starts to abort a transaction because it has passed `transaction.timeout.ms`.
    TransactionTimedOut { transactional_id: Arc<str> },
}
