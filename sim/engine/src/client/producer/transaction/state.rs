//! The transaction state of a producer.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::wire::ErrorCode;
use broker::wire::messages::TransactionalId;
use plan::config::Backoff;
use plan::seed::ChaCha8Rng;

use crate::client::group::GroupMetadata;
use crate::client::network::LEADERS_ADD_VERSION;
use crate::client::producer::sender::text;

/// The state of a transactional producer, as its application sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionStage {
    /// The producer has no producer id yet, or needs a new epoch (`initTransactions`).
    Starting,
    /// A transaction may begin.
    Ready,
    /// A transaction is open and accepts records and offsets.
    Open,
    /// The transaction is being committed.
    Committing,
    /// The transaction is being aborted.
    Aborting,
    /// An abortable error occurred: the application must abort the transaction.
    Failed,
    /// A fatal state: another producer has the transactional id, the coordinator fenced this one, or a call
    /// timed out.
    Fenced,
}

/// The coordinator of a transactional id or group, if known.
#[derive(Debug)]
pub(in crate::client::producer) struct Coordinator {
    /// The transactional id or the group.
    pub key: Arc<str>,
    pub node: Option<NodeId>,
}

/// A group id and offsets for that group.
type GroupOffsets = (Arc<str>, Vec<(TopicPartition, Offset)>);

/// Offsets that are to be committed with the transaction.
#[derive(Debug)]
pub(super) struct PendingOffsets {
    pub coordinator: Coordinator,
    pub member: GroupMetadata,
    pub positions: VecMap<TopicPartition, (Offset, LeaderEpoch)>,
    /// Whether AddOffsetsToTxn was sent; the coordinator may not have received it.
    pub is_group_requested: bool,
    /// Whether the group has been added to the transaction.
    pub is_group_added: bool,
    /// When the application submitted the offsets; it blocks until they are accepted.
    pub since: Instant,
}

/// A coordinator request of the transaction protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Find the transaction coordinator.
    FindTransactionCoordinator,
    /// Find the coordinator of the group whose offsets are to be committed.
    FindGroupCoordinator,
    InitProducerId,
    AddPartitions,
    AddOffsets,
    CommitOffsets,
    End {
        is_committed: bool,
    },
}

/// The tag of a request in flight. Responses for an earlier incarnation (`incarnation`) of the producer are
/// ignored.
#[derive(Debug, Clone, Copy)]
pub(in crate::client::producer) struct TransactionTag {
    pub(super) step: Step,
    pub(super) incarnation: u32,
}

/// The transactions of one producer.
#[derive(Debug)]
pub(in crate::client::producer) struct TransactionManager {
    /// The error that led to [`TransactionStage::Fenced`], unless that was a timeout.
    pub(super) fenced_by: Option<ErrorCode>,
    /// The cluster's `transaction.version`.
    version: i16,
    pub(super) stage: TransactionStage,
    pub(super) coordinator: Coordinator,
    /// Partitions that are not in the transaction yet; `true` once AddPartitionsToTxn was sent for them.
    pub(super) pending_partitions: VecMap<TopicPartition, bool>,
    /// Partitions that are in the transaction.
    pub(super) added: Vec<TopicPartition>,
    pub(super) offsets: Option<PendingOffsets>,
    /// The offsets that the group coordinator has accepted.
    pub(super) accepted: Option<GroupOffsets>,
    /// Whether the coordinator may know of the transaction, so that it needs EndTxn.
    pub(super) is_begun: bool,
    /// Whether EndTxn(commit) was sent, after which only its response reveals the outcome.
    pub(super) is_commit_sent: bool,
    /// Whether a partition has a sequence gap, so that the next transaction needs a new epoch (KIP-360).
    pub(super) needs_epoch: bool,
    /// The error of a batch that will be rejected until a config changes.
    pub config_error: Option<ErrorCode>,
    pub(super) is_in_flight: bool,
    pub(super) incarnation: u32,
    pub(super) failures: u32,
    pub(super) not_before: Instant,
    /// Whether the application gives up when `initTransactions`, a commit or an abort has blocked for `max.block.ms`.
    pub(super) limits_calls: bool,
    /// The stage in which such a call blocks, and since when.
    blocked: Option<(TransactionStage, Instant)>,
}

impl TransactionManager {
    /// Creates the state for this `transactional.id` and the cluster's `transaction.version`.
    pub fn new(id: &str, version: i16) -> Self {
        TransactionManager {
            version,
            stage: TransactionStage::Starting,
            coordinator: Coordinator { key: Arc::from(id), node: None },
            pending_partitions: VecMap::new(),
            added: Vec::new(),
            offsets: None,
            accepted: None,
            is_begun: false,
            is_commit_sent: false,
            needs_epoch: false,
            config_error: None,
            is_in_flight: false,
            incarnation: 0,
            fenced_by: None,
            failures: 0,
            not_before: Instant::ZERO,
            limits_calls: false,
            blocked: None,
        }
    }

    /// Returns the `transactional.id`.
    pub fn id(&self) -> TransactionalId {
        TransactionalId(text(&self.coordinator.key))
    }

    /// Returns the initial state of a new producer with the same transactional id.
    pub(super) fn restarted(&self) -> Self {
        TransactionManager {
            incarnation: self.incarnation + 1,
            limits_calls: self.limits_calls,
            ..TransactionManager::new(&self.coordinator.key, self.version)
        }
    }

    /// Returns whether partition leaders add partitions to the transaction (KIP-890).
    pub fn is_added_by_leaders(&self) -> bool {
        self.version >= LEADERS_ADD_VERSION
    }

    /// Records that the transaction writes to this partition.
    pub fn add_partition(&mut self, partition: &TopicPartition) {
        if self.is_added_by_leaders() {
            self.is_begun = true;
        } else if !self.added.contains(partition) && !self.pending_partitions.contains_key(partition) {
            self.pending_partitions.insert(partition.clone(), false);
        }
    }

    /// Returns whether batches of this partition can be sent.
    pub fn may_send(&self, partition: &TopicPartition) -> bool {
        self.stage != TransactionStage::Fenced
            && (self.is_added_by_leaders() || self.added.contains(partition))
    }

    /// Returns whether unsent batches must be dropped (`abortUndrainedBatches`).
    pub fn drops_unsent(&self) -> bool {
        matches!(self.stage, TransactionStage::Failed | TransactionStage::Aborting)
    }

    /// Records an error that requires aborting the transaction (`transitionToAbortableError`).
    pub fn fail(&mut self) {
        if matches!(self.stage, TransactionStage::Open | TransactionStage::Committing) {
            self.stage = TransactionStage::Failed;
        }
    }

    /// Like [`TransactionManager::fail`], for a failed batch whose sequence may or may not have been used.
    pub fn fail_batch(&mut self) {
        self.needs_epoch = true;
        self.fail();
    }

    /// Returns the next request to send. `is_flushed`: all batches have completed.
    pub(super) fn next_step(&self, is_flushed: bool) -> Option<Step> {
        let step = self.next_required_step(is_flushed)?;
        let group = self.offsets.as_ref().map(|offsets| &offsets.coordinator);
        match step {
            Step::CommitOffsets if group.is_some_and(|group| group.node.is_none()) => {
                Some(Step::FindGroupCoordinator)
            }
            Step::CommitOffsets => Some(step),
            _ => {
                if self.coordinator.node.is_none() {
                    Some(Step::FindTransactionCoordinator)
                } else {
                    Some(step)
                }
            }
        }
    }

    fn next_required_step(&self, is_flushed: bool) -> Option<Step> {
        use TransactionStage::*;
        match self.stage {
            Starting => return Some(Step::InitProducerId),
            Ready | Failed | Fenced => return None,
            Open | Committing | Aborting => {}
        }
        if !self.pending_partitions.is_empty() {
            return Some(Step::AddPartitions);
        }
        match &self.offsets {
            Some(offsets) if !offsets.is_group_added => return Some(Step::AddOffsets),
            Some(_) => return Some(Step::CommitOffsets),
            None => {}
        }
        let is_ending = self.stage != Open && is_flushed;
        if !is_ending {
            return None;
        }
        Some(Step::End { is_committed: self.stage == Committing })
    }

    /// Returns the outcome to assume without a response: aborted, or unknown if a commit was requested.
    pub(super) fn likely_outcome(&self) -> Option<bool> {
        (!self.is_commit_sent).then_some(false)
    }

    /// Handles an abortable rejection: drops the pending partitions and offsets and fails the transaction.
    pub(super) fn on_abortable_error(&mut self) {
        self.pending_partitions.clear();
        self.offsets = None;
        self.fail();
    }

    /// Delays the next request by the retry backoff.
    ///
    /// Differs from Kafka: the backoff between the requests of a transaction, or between attempts to join a group, grows
    /// to `retry.backoff.max.ms`. In Java it stays at `retry.backoff.ms`, so a retry succeeds up to 0.9 s sooner.
    pub(super) fn back_off(&mut self, retry: Backoff, now: Instant, rng: &mut ChaCha8Rng) {
        self.failures = self.failures.saturating_add(1);
        self.not_before = now + retry.after(self.failures, rng);
    }

    /// Notes the start of the call that blocks the application in the current stage, if one does.
    pub(super) fn track_call(&mut self, now: Instant) {
        use TransactionStage::*;
        if !self.limits_calls || self.offsets.is_some() && self.stage == Committing {
            self.blocked = None;
        } else if self.blocked.is_none_or(|(stage, _)| stage != self.stage) {
            self.blocked =
                matches!(self.stage, Starting | Committing | Aborting).then_some((self.stage, now));
        }
    }

    /// Returns when the call that blocks the application times out.
    pub fn call_deadline(&self, max_block: Duration) -> Option<Instant> {
        let since = match (self.stage, &self.offsets) {
            (TransactionStage::Open | TransactionStage::Committing, Some(offsets)) => offsets.since,
            _ => self.blocked.filter(|(stage, _)| *stage == self.stage)?.1,
        };
        Some(since + max_block)
    }

    /// Returns the end of the current backoff, if any.
    pub fn next_deadline(&self, now: Instant) -> Option<Instant> {
        Some(self.not_before).filter(|at| !self.is_in_flight && *at > now)
    }

    /// Starts aborting; nothing more is added to the transaction. Additions that were already requested are
    /// retried, because otherwise it is unknown whether there is anything to abort.
    pub(super) fn begin_abort(&mut self) {
        self.stage = TransactionStage::Aborting;
        self.pending_partitions.retain(|_, is_requested| *is_requested);
        self.offsets.take_if(|offsets| offsets.is_group_added || !offsets.is_group_requested);
    }

    /// Ends the transaction and returns the group and offsets that were part of it.
    pub(super) fn finish(&mut self) -> Option<GroupOffsets> {
        self.stage = if self.needs_epoch { TransactionStage::Starting } else { TransactionStage::Ready };
        self.pending_partitions.clear();
        self.added.clear();
        self.is_begun = false;
        self.is_commit_sent = false;
        self.offsets = None;
        self.blocked = None;
        self.accepted.take()
    }
}
