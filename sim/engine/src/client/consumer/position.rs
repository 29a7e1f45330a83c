//! One partition: its position and what it needs next (`SubscriptionState.TopicPartitionState`).

use broker::ids::{LeaderEpoch, NO_EPOCH, NodeId, Offset};
use broker::time::Instant;

use super::reader::Fetched;
use crate::history::PositionReason;

/// Who leads a partition, and in which epoch.
pub(super) type Leader = (NodeId, LeaderEpoch);

/// What a partition needs next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// An offset by `auto.offset.reset` (ListOffsets).
    Reset(PositionReason),
    /// To know whether the new leader's log holds what was read (OffsetForLeaderEpoch, KIP-320).
    Validate,
    /// Records.
    Fetch,
    /// An offset, which only the application can give (`auto.offset.reset=none`): until then no poll returns anything
    /// (`NoOffsetForPartitionException`).
    Unset,
    /// Nothing: the application gave the partition up.
    Stopped,
}

/// One assigned partition.
#[derive(Debug)]
pub(super) struct Position {
    pub(super) stage: Stage,
    /// The next offset to deliver.
    pub(super) offset: Offset,
    /// The leader epoch of the last delivered record, or [`NO_EPOCH`].
    pub(super) offset_epoch: LeaderEpoch,
    /// The leader, and its epoch, under which the position is known to be good (`LeaderAndEpoch`).
    pub(super) leader: Option<Leader>,
    /// A request for an offset or an epoch's end is under way.
    pub(super) is_asked: bool,
    /// No record is young enough for `by_duration`.
    pub(super) is_all_too_old: bool,
    pub(super) failures: u32,
    pub(super) retry_at: Instant,
    pub(super) caught_up_at: Option<Offset>,
    /// The end of what can be read, as the node told it that is read from.
    pub(super) end: Offset,
    /// The replica that the leader wants it to be read from, and until when that holds (KIP-392).
    pub(super) preferred: Option<(NodeId, Instant)>,
    /// Whose fetch session it is in.
    pub(super) fetched_from: Option<NodeId>,
    /// What was fetched for this position and is not delivered yet.
    pub(super) fetched: Option<Fetched>,
    /// The application wants nothing of it at present (`pause`).
    pub(super) is_paused: bool,
}

impl Position {
    pub(super) fn new(stage: Stage) -> Self {
        Position {
            stage,
            offset: 0,
            offset_epoch: NO_EPOCH,
            leader: None,
            is_asked: false,
            is_all_too_old: false,
            failures: 0,
            retry_at: Instant::ZERO,
            caught_up_at: None,
            end: -1,
            preferred: None,
            fetched_from: None,
            fetched: None,
            is_paused: false,
        }
    }

    /// Is there an offset at which it goes on?
    pub(super) fn is_known(&self) -> bool {
        matches!(self.stage, Stage::Fetch | Stage::Validate)
    }

    fn wants_something(&self) -> bool {
        !matches!(self.stage, Stage::Unset | Stage::Stopped)
    }

    /// May something be asked for it now?
    pub(super) fn is_due(&self, now: Instant) -> bool {
        !self.is_asked && self.fetched.is_none() && self.wants_something() && self.retry_at <= now
    }

    /// The partition has this leader now: a position that was read under another one must be validated, if it is known in which
    /// epoch (`maybeValidatePositionForCurrentLeader`). A topic that is created again has the epochs of the old one.
    pub(super) fn on_leader(&mut self, leader: Leader) {
        if self.leader == Some(leader) {
            return;
        }
        match self.stage {
            Stage::Fetch if self.offset_epoch != NO_EPOCH => self.leave_for(Stage::Validate),
            Stage::Fetch => self.leader = Some(leader),
            Stage::Reset(_) | Stage::Validate | Stage::Unset | Stage::Stopped => {}
        }
    }

    /// Needs something else from now on: what was fetched before is of no use any more.
    pub(super) fn leave_for(&mut self, stage: Stage) {
        self.stage = stage;
        self.fetched = None;
    }

    /// Goes on at `offset`, which is known to be good under this leader.
    pub(super) fn move_to(&mut self, offset: Offset, offset_epoch: LeaderEpoch, leader: Option<Leader>) {
        self.offset = offset;
        self.offset_epoch = offset_epoch;
        self.leader = leader;
        self.leave_for(Stage::Fetch);
        self.caught_up_at = None;
    }
}
