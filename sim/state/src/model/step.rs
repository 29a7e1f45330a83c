//! The model's per-host state, and the effect of one event on the model.

use broker::ids::{LeaderEpoch, NodeId, Offset};
use broker::time::Instant;
use broker::trace::{Election, Observation, PartitionSnapshot, QuorumRole, RecordSummary};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};

use super::{Fork, RecordStatus, TopicDeletion};

/// The model's state of one host.
#[derive(Debug, Clone, Default)]
pub struct Host {
    /// The number of times that the host's disk was replaced by an empty one.
    pub lost_disks: u32,
    /// The number of times that the host, as a migrating broker, has deleted its metadata log.
    pub(super) deleted_metadata_logs: u32,
    /// The host's state in the metadata quorum, if it is up and has one.
    pub quorum_state: Option<QuorumState>,
    /// The voter set that the node last reported.
    pub voters: Vec<NodeId>,
    /// The voter set that the node knew when it last stopped.
    pub last_voters: Vec<NodeId>,
    /// Whether the host's last stop was a clean shutdown.
    pub(super) was_clean_shutdown: bool,
    /// Whether a log directory has failed since the host last started.
    pub(super) has_failed_dir: bool,
    /// A recent high watermark of the node's metadata log, with its time.
    pub(super) fetched_metadata: (Offset, Instant),
    /// The offset below which the node must have applied the metadata log.
    pub applied_metadata: Offset,
}

/// A node's state in the metadata quorum, as it reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuorumState {
    /// The node's quorum epoch.
    pub epoch: LeaderEpoch,
    /// The node's role in that epoch.
    pub role: QuorumRole,
    /// The leader that the node knows of.
    pub leader: Option<NodeId>,
    /// The time at which the node entered this state.
    pub since: Instant,
}

/// A committed change of a partition, applied for the first time.
#[derive(Debug, Clone)]
pub struct PartitionStep {
    /// The index of the partition's log.
    pub log: usize,
    /// The previous partition registration, or `None` for a new partition.
    pub before: Option<PartitionSnapshot>,
    /// The most recent leader before this change.
    pub last_leader: Option<NodeId>,
    /// The kind of election, if any, in this change.
    pub election: Election,
}

/// The result of reopening a log after a restart.
#[derive(Debug, Clone)]
pub struct RecoveredLog {
    /// The log end offset before the restart.
    pub previous_end: Offset,
    /// The offset below which the log was durable before the restart.
    pub flushed: Offset,
    /// The offset below which the log is unchanged.
    pub unchanged_end: Offset,
    /// The offset below which every batch was in this log at some time, though it may have been truncated
    /// since the last sync.
    pub common_end: Offset,
    /// Whether the host lost power since the log was last opened.
    pub is_power_loss: bool,
}

/// An advance of the log start offset beyond that of every other replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogStartAdvance {
    /// The previous log start offset.
    pub from: Offset,
    /// The new log start offset.
    pub to: Offset,
    /// Whether the broker attributes the deletion to retention.
    pub is_by_retention: bool,
}

/// The effect of one event on the model.
#[derive(Debug, Clone, Default)]
pub struct ModelStep {
    /// The log that the event is about.
    pub log: Option<usize>,
    /// What the event means, if it reports a committed metadata record.
    pub commit: crate::cluster::Commit,
    /// Whether the event is the first report of a change of the cluster's metadata.
    pub is_new_metadata: bool,
    /// The partition change that the event committed.
    pub partition: Option<PartitionStep>,
    /// The log end offset and the last leader epoch before an append.
    pub appended_at: Option<(Offset, Option<LeaderEpoch>)>,
    /// The replica's high watermark before a truncation.
    pub high_watermark_before_truncation: Option<Offset>,
    /// The end offset of the first batch that a truncation removed, and the hash of the log up to there.
    pub first_truncated: Option<(Offset, u64)>,
    /// The deletion, if the log start offset advanced beyond that of every replica.
    pub deletion: Option<LogStartAdvance>,
    /// The records that a log cleaner removed.
    pub removed: Vec<(RecordSummary, RecordStatus)>,
    /// The result of reopening a log after a restart.
    pub reopened: Option<RecoveredLog>,
    /// Whether an appended batch matches what the leader of its epoch wrote there, or `None` if it was not
    /// compared.
    pub matches_leader: Option<bool>,
    /// Another host that appended as leader of the same epoch.
    pub other_leader: Option<HostId>,
    /// Whether the event is a high watermark of a leader that is not stale.
    pub is_current_leader: bool,
    /// The offset from which the current leader's log diverges from what was committed earlier, if it does.
    pub conflict: Option<Offset>,
    /// The node's previous quorum state in this incarnation, if its role changed.
    pub quorum_state_before: Option<QuorumState>,
    /// The new leader that took over. `fork` has the committed records that it lacks.
    pub takeover: Option<HostId>,
    /// The committed offsets that the current leader turned out to lack at this event, including those that a
    /// stale leader has just committed.
    pub fork: Option<Fork>,
    /// The broker that starts to serve: it is unfenced, or in ZooKeeper mode the controller has noticed it.
    pub started_serving: Option<broker::ids::NodeId>,
    /// Whether a new leader of the metadata quorum lacks committed records.
    pub is_quorum_incomplete: bool,
    /// The offset from which a follower has just diverged from its leader for good, because a leader in ZooKeeper mode
    /// wrote it twice in one epoch.
    pub diverged_at: Option<broker::ids::Offset>,
    /// The send time of the first record of an acknowledged, failed or retried batch.
    pub sent_at: Option<Instant>,
    /// When a failed batch was created. The parts of a batch that was split keep its time.
    pub batch_created_at: Option<Instant>,
    /// The number of earlier retries of a failed or retried batch, if its producer has a limit on `retries`.
    pub retries: u32,
    /// For an acknowledgement without idempotence: the hash of the leader's log up to the end of the batch.
    pub acked_hash: Option<u64>,
    /// Whether this event made the model compress more old records of the log into ranges.
    pub is_summarised: bool,
    /// Whether the event is the first report that the deletion of a readable remote segment has started.
    pub is_remote_deletion: bool,
    /// The network, disk or clock fault that the event has started or healed.
    pub fault: Option<crate::Firing>,
    /// The acknowledged batches that have left their log at this event.
    pub departures: Vec<crate::ledger::Departure>,
    /// The topic that the event deleted.
    pub topic_deletion: Option<TopicDeletion>,
}

impl ModelStep {
    /// Returns what a node has reported about its replica of a log, the index of that log, and the node's host.
    pub fn replica_event<'a>(&self, event: &'a TraceEvent) -> Option<(&'a Observation, usize, HostId)> {
        let EventData::Node(observation) = &event.data else { return None };
        Some((observation, self.log?, event.host?))
    }
}
