//! The position and fetch state of one partition (`SubscriptionState.TopicPartitionState`).

use std::collections::VecDeque;

use broker::ids::{LeaderEpoch, NO_EPOCH, NodeId, Offset};
use broker::time::Instant;
use plan::history::PositionReason;

use super::reader::CompletedFetch;

/// A partition's leader and leader epoch.
pub(super) type Leader = (NodeId, LeaderEpoch);

/// The fetch state of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// Needs an offset according to `auto.offset.reset` (ListOffsets).
    Reset(PositionReason),
    /// Needs to check that the new leader's log contains what was read (OffsetForLeaderEpoch, KIP-320).
    Validate,
    /// Has a valid position and fetches records.
    Fetch,
    /// Needs an offset from the application (`auto.offset.reset=none`); until then polls return nothing
    /// (`NoOffsetForPartitionException`).
    Unset,
    /// The application has stopped reading the partition.
    Stopped,
}

/// The consumer's position and fetch state in one assigned partition.
#[derive(Debug)]
pub(super) struct Position {
    pub(super) stage: Stage,
    /// The next offset to deliver.
    pub(super) offset: Offset,
    /// The leader epoch of the last delivered record, or [`NO_EPOCH`].
    pub(super) offset_epoch: LeaderEpoch,
    /// The leader and epoch under which the position is known to be valid (`LeaderAndEpoch`).
    pub(super) leader: Option<Leader>,
    /// Whether a ListOffsets or OffsetForLeaderEpoch request is in flight.
    pub(super) is_in_flight: bool,
    /// Whether ListOffsets found no record recent enough for `auto.offset.reset=by_duration`.
    pub(super) is_all_too_old: bool,
    pub(super) failures: u32,
    pub(super) retry_at: Instant,
    pub(super) caught_up_at: Option<Offset>,
    /// The end of the readable log, as last reported by the node that is fetched from.
    pub(super) end: Offset,
    /// The preferred read replica and the time at which that preference expires (KIP-392).
    pub(super) preferred: Option<(NodeId, Instant)>,
    /// The node whose fetch session contains the partition.
    pub(super) fetched_from: Option<NodeId>,
    /// Records fetched at this position and not yet delivered.
    pub(super) fetched: VecDeque<CompletedFetch>,
    /// Whether more is fetched before those are delivered.
    pub(super) prefetches: bool,
    /// Whether the application has paused the partition (`pause`).
    pub(super) is_paused: bool,
}

impl Position {
    /// Returns whether all records up to the last known end offset have been delivered.
    pub(super) fn is_at_end(&self) -> bool {
        (0..=self.offset).contains(&self.end)
    }

    pub(super) fn new(stage: Stage) -> Self {
        Position {
            stage,
            offset: 0,
            offset_epoch: NO_EPOCH,
            leader: None,
            is_in_flight: false,
            is_all_too_old: false,
            failures: 0,
            retry_at: Instant::ZERO,
            caught_up_at: None,
            end: -1,
            preferred: None,
            fetched_from: None,
            fetched: VecDeque::new(),
            prefetches: false,
            is_paused: false,
        }
    }

    /// Returns whether the partition has an offset to continue from.
    pub(super) fn is_known(&self) -> bool {
        matches!(self.stage, Stage::Fetch | Stage::Validate)
    }

    fn is_active(&self) -> bool {
        !matches!(self.stage, Stage::Unset | Stage::Stopped)
    }

    /// Returns whether a request can be sent for this partition now.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        let has_room = self.fetched.is_empty() || self.prefetches;
        !self.is_in_flight && has_room && self.is_active() && self.retry_at <= now
    }

    /// Handles the partition's current leader. A position reached under a different leader must be validated
    /// if its epoch is known (`maybeValidatePositionForCurrentLeader`). The node is compared too, because a
    /// re-created topic reuses the epochs of the old one. The preferred read replica is forgotten.
    pub(super) fn on_leader(&mut self, leader: Leader) {
        if self.leader == Some(leader) {
            return;
        }
        self.preferred = None;
        match self.stage {
            // librdkafka keeps its queue, and validates the position at its end (`rd_kafka_toppar_leader_update`).
            Stage::Fetch if self.offset_epoch != NO_EPOCH && self.queue_end().is_some() => {
                self.stage = Stage::Validate;
            }
            Stage::Fetch if self.offset_epoch != NO_EPOCH => self.transition_to(Stage::Validate),
            Stage::Fetch => self.leader = Some(leader),
            Stage::Reset(_) | Stage::Validate | Stage::Unset | Stage::Stopped => {}
        }
    }

    /// Changes the stage and discards the fetched records.
    pub(super) fn transition_to(&mut self, stage: Stage) {
        self.stage = stage;
        self.fetched.clear();
    }

    /// Moves the position to `offset`, which is known to be valid under this leader.
    pub(super) fn move_to(&mut self, offset: Offset, offset_epoch: LeaderEpoch, leader: Option<Leader>) {
        self.offset = offset;
        self.offset_epoch = offset_epoch;
        self.leader = leader;
        self.transition_to(Stage::Fetch);
        self.caught_up_at = None;
    }
}
