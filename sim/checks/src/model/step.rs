//! The parts of the picture that are not logs, and what one event meant for it.

use broker::ids::{LeaderEpoch, NodeId, Offset};
use broker::time::Instant;
use broker::trace::{Election, PartitionFact, QuorumRole, RecordFact};
use engine::plan::HostId;

use super::{Fork, Loss, Responsible, Standing, TopicGone};

/// What the judge notes of one machine.
#[derive(Debug, Clone, Default)]
pub struct Host {
    /// How often its disk was replaced by an empty one.
    pub lost_disks: u32,
    /// Its place in the metadata quorum, if it lives and has one.
    pub quorum_state: Option<QuorumState>,
    /// Whom it takes for the voters of the metadata quorum, as it says itself.
    pub voters: Vec<NodeId>,
    /// The voters that it knew when it last stopped.
    pub last_voters: Vec<NodeId>,
    /// It ended in order last time.
    pub(super) was_orderly: bool,
    pub(super) faults: Vec<Responsible>,
}

/// A node's place in the metadata quorum, as it says itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuorumState {
    /// The epoch that it is in.
    pub epoch: LeaderEpoch,
    /// Its role there.
    pub role: QuorumRole,
    /// Whom it takes for the leader.
    pub leader: Option<NodeId>,
    /// Since when.
    pub since: Instant,
}

/// A committed change of a partition, applied for the first time.
#[derive(Debug, Clone)]
pub struct PartitionStep {
    /// The log.
    pub log: usize,
    /// The registration before; `None`: it is new.
    pub before: Option<PartitionFact>,
    /// The last leader that there was before.
    pub last_leader: Option<NodeId>,
    /// How it got its leader.
    pub election: Election,
}

/// A log came back at boot.
#[derive(Debug, Clone)]
pub struct Reopened {
    /// Its end before.
    pub before_end: Offset,
    /// What was durable before.
    pub flushed: Offset,
    /// Everything below is the same as before.
    pub same_as_before: Offset,
    /// Everything below was in this log once, though it may have been cut since the last sync.
    pub common_end: Offset,
    /// Did power fail meanwhile?
    pub is_power: bool,
}

/// Records went from the beginning of a log: no replica had let them go before.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deletion {
    /// Where the log began.
    pub from: Offset,
    /// Where it begins.
    pub to: Offset,
    /// Whether the broker attributes it to retention.
    pub is_by_retention: bool,
}

/// What one event meant for the shared picture.
#[derive(Debug, Clone, Default)]
pub struct Step {
    /// The log that the event is about.
    pub log: Option<usize>,
    /// A metadata record was applied for the first time.
    pub is_first: bool,
    /// A partition changed.
    pub partition: Option<PartitionStep>,
    /// Where a log ended before an append, and in which epoch.
    pub appended_at: Option<(Offset, Option<LeaderEpoch>)>,
    /// The high watermark before a cut.
    pub cut_from_high_watermark: Option<Offset>,
    /// A log begins later than any replica of it did.
    pub deletion: Option<Deletion>,
    /// What a cleaner has removed.
    pub removed: Vec<(RecordFact, Standing)>,
    /// A log came back.
    pub reopened: Option<Reopened>,
    /// An append was compared with what the leader of its epoch wrote there; `false`: it differs.
    pub matches_leader: Option<bool>,
    /// Another host appended as leader of the same epoch.
    pub rival: Option<HostId>,
    /// High watermark of a leader that is not stale.
    pub is_current_leader: bool,
    /// That leader's log differs from what is committed, from this offset on.
    pub conflict: Option<Offset>,
    /// A node changed its role in the metadata quorum: what it was before, in this boot.
    pub quorum_state_before: Option<QuorumState>,
    /// A new leader lacks committed records, or was found to have them all.
    pub took_over: Option<Option<Loss>>,
    /// The log forked, or a stale leader extended an abandoned branch.
    pub fork: Option<Fork>,
    /// A new leader of the metadata quorum lacks committed records.
    pub is_quorum_incomplete: bool,
    /// When the first record of a failed or retried batch was sent.
    pub sent_at: Option<Instant>,
    /// How often that batch was retried before, if its producer has a limit on `retries`.
    pub retries: u32,
    /// For an acknowledgement without idempotence: the hash of the leader's log up to the end of the batch.
    pub acked_hash: Option<u64>,
    /// More of the log is summarised now.
    pub is_summarised: bool,
    /// A topic was deleted.
    pub topic_gone: Option<TopicGone>,
}
