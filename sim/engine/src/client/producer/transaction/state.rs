//! How far a producer is with its transaction.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};

use broker::wire::ErrorCode;
use broker::wire::messages::TransactionalId;

use crate::client::backoff::Backoff;
use crate::client::group::GroupMetadata;
use crate::client::network::LEADERS_ADD_VERSION;
use crate::client::producer::sender::text;
use crate::seed::ChaCha8Rng;

/// How far a transactional producer is, as its application sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionStage {
    /// It has no producer id and epoch yet, or needs a new epoch (`initTransactions`).
    Starting,
    /// A transaction may begin.
    Ready,
    /// One is open: records and offsets may be handed over.
    Open,
    /// It is being committed.
    Committing,
    /// It is being aborted.
    Aborting,
    /// Something of it has failed: the application must abort it.
    Failed,
    /// For good: another producer has its transactional id, it was taken for dead, or it could not get rid of offsets.
    Fenced,
}

/// Who coordinates something, as far as it is known.
#[derive(Debug)]
pub(in crate::client::producer) struct Coordinator {
    /// The transactional id or the group.
    pub key: Arc<str>,
    pub node: Option<NodeId>,
}

/// A group, and offsets of it.
type GroupOffsets = (Arc<str>, Vec<(TopicPartition, Offset)>);

/// Offsets that are to be committed with the transaction.
#[derive(Debug)]
pub(super) struct PendingOffsets {
    pub coordinator: Coordinator,
    pub member: GroupMetadata,
    pub places: VecMap<TopicPartition, (Offset, LeaderEpoch)>,
    /// The transaction's coordinator was told of the group, but has perhaps not heard it.
    pub is_group_asked: bool,
    /// The transaction's coordinator knows of the group.
    pub is_group_added: bool,
    /// When the application handed them over: it waits until they are taken.
    pub since: Instant,
}

/// What is asked next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Who coordinates transactions of this id.
    FindOwn,
    /// Who coordinates the group whose offsets are to be committed.
    FindGroup,
    InitProducerId,
    AddPartitions,
    AddOffsets,
    CommitOffsets,
    End {
        is_committed: bool,
    },
}

/// A question that was asked. `life`: an answer to an earlier life of the producer says nothing.
#[derive(Debug, Clone, Copy)]
pub(in crate::client::producer) struct Asked {
    pub(super) step: Step,
    pub(super) life: u32,
}

/// The transactions of one producer.
#[derive(Debug)]
pub(in crate::client::producer) struct Transactions {
    /// The cluster's `transaction.version`.
    version: i16,
    pub(super) stage: TransactionStage,
    pub(super) own: Coordinator,
    /// Partitions that are not in the transaction yet; true: its coordinator was asked to add them.
    pub(super) wanted: VecMap<TopicPartition, bool>,
    /// Partitions that are in it.
    pub(super) added: Vec<TopicPartition>,
    pub(super) offsets: Option<PendingOffsets>,
    /// The offsets that the group's coordinator has taken.
    pub(super) accepted: Option<GroupOffsets>,
    /// The coordinator knows that there is a transaction.
    pub(super) is_begun: bool,
    /// The coordinator was asked to commit: only its answer says what came of it.
    pub(super) is_commit_asked: bool,
    /// The sequence of some partition is broken: the next transaction needs another epoch (KIP-360).
    pub(super) needs_epoch: bool,
    /// Why a batch was refused that will be refused as long as no setting changes.
    pub misfit: Option<ErrorCode>,
    pub(super) is_asking: bool,
    pub(super) life: u32,
    pub(super) failures: u32,
    pub(super) not_before: Instant,
}

impl Transactions {
    /// Of a producer with this `transactional.id`, in a cluster with this `transaction.version`.
    pub fn new(id: &str, version: i16) -> Self {
        Transactions {
            version,
            stage: TransactionStage::Starting,
            own: Coordinator { key: Arc::from(id), node: None },
            wanted: VecMap::new(),
            added: Vec::new(),
            offsets: None,
            accepted: None,
            is_begun: false,
            is_commit_asked: false,
            needs_epoch: false,
            misfit: None,
            is_asking: false,
            life: 0,
            failures: 0,
            not_before: Instant::ZERO,
        }
    }

    /// `transactional.id`.
    pub fn id(&self) -> TransactionalId {
        TransactionalId(text(&self.own.key))
    }

    /// Begins anew, as a new producer with the same transactional id does.
    pub(super) fn reborn(&self) -> Self {
        Transactions { life: self.life + 1, ..Transactions::new(&self.own.key, self.version) }
    }

    /// Do leaders add partitions to the transaction?
    pub fn is_added_by_leaders(&self) -> bool {
        self.version >= LEADERS_ADD_VERSION
    }

    /// A record for this partition was handed over.
    pub fn want(&mut self, partition: &TopicPartition) {
        if self.is_added_by_leaders() {
            self.is_begun = true;
        } else if !self.added.contains(partition) && !self.wanted.contains_key(partition) {
            self.wanted.insert(partition.clone(), false);
        }
    }

    /// May batches of this partition be sent?
    pub fn may_send(&self, partition: &TopicPartition) -> bool {
        self.stage != TransactionStage::Fenced
            && (self.is_added_by_leaders() || self.added.contains(partition))
    }

    /// Is what was not sent yet never to be sent (`abortUndrainedBatches`)?
    pub fn drops_unsent(&self) -> bool {
        matches!(self.stage, TransactionStage::Failed | TransactionStage::Aborting)
    }

    /// Something failed for which the transaction must be aborted (`transitionToAbortableError`).
    pub fn fail(&mut self) {
        if matches!(self.stage, TransactionStage::Open | TransactionStage::Committing) {
            self.stage = TransactionStage::Failed;
        }
    }

    /// As [`Transactions::fail`], for a batch: whether its sequence was used is not known for certain.
    pub fn fail_batch(&mut self) {
        self.needs_epoch = true;
        self.fail();
    }

    /// What must be asked next; `is_flushed`: every batch has come to its end.
    pub(super) fn next_step(&self, is_flushed: bool) -> Option<Step> {
        let step = self.next_wish(is_flushed)?;
        let group = self.offsets.as_ref().map(|offsets| &offsets.coordinator);
        match step {
            Step::CommitOffsets if group.is_some_and(|group| group.node.is_none()) => Some(Step::FindGroup),
            Step::CommitOffsets => Some(step),
            _ if self.own.node.is_none() => Some(Step::FindOwn),
            _ => Some(step),
        }
    }

    fn next_wish(&self, is_flushed: bool) -> Option<Step> {
        use TransactionStage::*;
        match self.stage {
            Starting => return Some(Step::InitProducerId),
            Ready | Failed | Fenced => return None,
            Open | Committing | Aborting => {}
        }
        if !self.wanted.is_empty() {
            return Some(Step::AddPartitions);
        }
        match &self.offsets {
            Some(offsets) if !offsets.is_group_added => return Some(Step::AddOffsets),
            Some(_) => return Some(Step::CommitOffsets),
            None => {}
        }
        let is_ending = self.stage != Open && is_flushed;
        is_ending.then_some(Step::End { is_committed: self.stage == Committing })
    }

    /// Nobody says how the transaction has ended: it was not committed, unless that was asked for.
    pub(super) fn likely_outcome(&self) -> Option<bool> {
        (!self.is_commit_asked).then_some(false)
    }

    /// What was asked for is refused for good.
    pub(super) fn refused(&mut self) {
        self.wanted.clear();
        self.offsets = None;
        self.fail();
    }

    /// The next question waits a little.
    pub(super) fn back_off(&mut self, retry: Backoff, now: Instant, rng: &mut ChaCha8Rng) {
        self.failures = self.failures.saturating_add(1);
        self.not_before = now + retry.after(self.failures, rng);
    }

    /// When the application has waited long enough for its offsets to be taken.
    pub fn gives_up_at(&self, max_block: Duration) -> Option<Instant> {
        let is_waiting = matches!(self.stage, TransactionStage::Open | TransactionStage::Committing);
        self.offsets.as_ref().filter(|_| is_waiting).map(|offsets| offsets.since + max_block)
    }

    /// When the next question may be asked, if it waits.
    pub fn next_deadline(&self, now: Instant) -> Option<Instant> {
        Some(self.not_before).filter(|at| !self.is_asking && *at > now)
    }

    /// Nothing more is to be part of the transaction. What its coordinator was asked to add it may have added: it is asked
    /// again, or it would not be known whether there is something to abort.
    pub(super) fn begin_abort(&mut self) {
        self.stage = TransactionStage::Aborting;
        self.wanted.retain(|_, is_asked| *is_asked);
        self.offsets.take_if(|offsets| offsets.is_group_added || !offsets.is_group_asked);
    }

    /// The transaction is over. Returns the offsets that were part of it, and whose they are.
    pub(super) fn finish(&mut self) -> Option<GroupOffsets> {
        self.stage = if self.needs_epoch { TransactionStage::Starting } else { TransactionStage::Ready };
        self.wanted.clear();
        self.added.clear();
        (self.is_begun, self.is_commit_asked) = (false, false);
        self.offsets = None;
        self.accepted.take()
    }
}
