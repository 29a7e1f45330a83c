//! The model of one log: its replicas, its committed records and its leaders.

use std::collections::BTreeSet;
use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, LogId, NO_EPOCH, NodeId, Offset, ProducerEpoch, ProducerId};
use broker::time::Instant;
use broker::trace::{LeaderView, PartitionSnapshot};
use plan::HostId;
use plan::history::Value;
use plan::trace::TraceEvent;

use super::aborted::{AbortedTransaction, InheritedBatches};
use super::acks::AckedBatches;
use super::leadership::{CommitProgress, Copies, Takeover};
use super::{Compacted, ContributingEvent, HashChain, Summary};

/// One replica's log.
#[derive(Debug, Clone, Default)]
pub struct Replica {
    /// The replica's batches.
    pub chain: HashChain,
    /// The log start offset.
    pub start: Offset,
    /// The replica's high watermark.
    pub high_watermark: Offset,
    /// The leader epoch in which the replica fetches, as known to it.
    pub fetch_epoch: Option<LeaderEpoch>,
    /// The first offset of the oldest transaction whose outcome the replica does not know for certain.
    pub first_unstable_offset: Option<Offset>,
    /// The offset below which the log is durable.
    pub flushed: Offset,
    /// The event and time of a power loss since the log was last opened, if there was one.
    pub power_loss: Option<(u64, Instant)>,
    /// The unclean shutdown or unregistration after which the broker has not yet rejoined the committed ISR.
    /// Until it does, the controller treats the replica as if it had lost its log tail (KIP-966).
    pub unclean_shutdown: Option<UncleanShutdown>,
    /// Whether the last power loss also destroyed synced data, because the disk ignored syncs or was
    /// corrupted.
    pub is_damaged: bool,
    /// Whether the records that the replica lacks, if any, were lost with its host's disk.
    pub is_disk_replaced: bool,
    /// Whether the replica's log directory has failed since the log was last opened.
    pub is_offline: bool,
    /// Whether the host has stopped since the log was last opened.
    pub is_closed: bool,
    /// Whether the disk of the replica's log directory alone was ever replaced.
    pub was_wiped: bool,
    /// Whether the metadata may still place the replica on a disk that was replaced. The controller does not
    /// elect it until its broker has reported the new log directory, even if it is in the ISR (KIP-858,
    /// `LeaderAcceptor`).
    pub has_stale_directory: bool,
    /// The replica's content before each truncation since its last power loss.
    pub before_truncations: Vec<HashChain>,
    /// The records lost in the last power loss, until they are re-fetched.
    pub lost: Option<LostTail>,
    /// The last event at which the broker acted as the leader; `u64::MAX` while it still does.
    pub led_until: u64,
    /// The time of that event; `None` while the broker leads, and if this replica never has.
    pub resigned_at: Option<Instant>,
    /// The size of the last ISR that the replica, as leader, knew to be committed.
    pub known_isr_size: usize,
    /// When the replica last looked for expired producers.
    pub producer_expiry: ProducerExpiry,
    /// The local log start offset if it is above the log start offset, and otherwise at most that (KIP-405).
    pub local_start: Offset,
}

impl Replica {
    /// The number of pre-truncation contents that are kept. Further truncations between two power losses are
    /// not tracked.
    pub const MAX_TRUNCATIONS: usize = 8;

    /// Records that the broker no longer acts as the leader, if it did.
    pub(super) fn resign(&mut self, event: &TraceEvent) {
        if self.led_until == u64::MAX {
            self.led_until = event.event;
            self.resigned_at = Some(event.at);
        }
    }

    /// Keeps the content from before a truncation, which a power loss may bring back.
    pub fn remember_truncation(&mut self, before: HashChain) {
        if self.before_truncations.len() < Replica::MAX_TRUNCATIONS {
            self.before_truncations.push(before);
        }
    }
}

/// An unclean shutdown or an unregistration, after which the controller must assume that a broker has lost
/// records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UncleanShutdown {
    /// The event of the shutdown or unregistration.
    pub event: u64,
    /// The simulated time at which the broker shut down or was unregistered.
    pub at: Instant,
    /// Whether an operator unregistered the broker, so that the controller cannot tell at its next
    /// registration how it had shut down (`ClusterControlManager.registerBroker`). Otherwise the broker shut
    /// down uncleanly.
    pub is_unregistered: bool,
}

/// The records that one replica lost in a power loss.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostTail {
    /// The first lost offset.
    pub from: Offset,
    /// The offset after the last lost record.
    pub to: Offset,
    /// The event of the power loss.
    pub event: u64,
    /// The simulated time of the power loss.
    pub at: Instant,
    /// Whether the broker was the only member of the ISR when it registered again; `None` before that.
    pub is_last_in_sync: Option<bool>,
}

impl LostTail {
    /// Returns whether the record at this offset was lost.
    pub fn contains(&self, offset: Offset) -> bool {
        (self.from..self.to).contains(&offset)
    }
}

/// One batch that a leader appended, or several old ones that were merged and have no producer id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendedBatch {
    /// The base offset of the batch.
    pub base: Offset,
    /// The hash of the log up to the end of the batch.
    pub hash: u64,
    /// The number of offsets in the batch.
    pub records: u32,
    /// The producer id, or -1 if there is none.
    pub producer_id: ProducerId,
    /// The producer epoch, or -1 if there is none.
    pub producer_epoch: ProducerEpoch,
    /// Whether this is a control batch, such as a transaction marker.
    pub is_control: bool,
    /// The size of the batch in bytes before any compaction.
    pub bytes: u32,
    /// The largest timestamp in the batch, in milliseconds since 1970.
    pub max_timestamp: i64,
}

impl AppendedBatch {
    /// Returns the offset after the batch's last record.
    pub fn end(&self) -> Offset {
        self.base + Offset::from(self.records)
    }
}

/// Offsets that a leader committed and that a later leader does not have. Each of them may refer to two
/// different records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fork {
    /// The offsets from the divergence offset to the high watermark of the discarded branch.
    pub offsets: Range<Offset>,
    /// The newest leader epoch on the discarded branch.
    pub epoch: LeaderEpoch,
}

impl Fork {
    /// Returns whether the batch of this leader epoch at this offset is on the discarded branch.
    pub fn contains_batch(&self, offset: Offset, epoch: LeaderEpoch) -> bool {
        self.offsets.contains(&offset) && epoch <= self.epoch
    }
}

/// The configuration change after which the controller knows no replica that may lead a partition (ELR-5,
/// KIP-966).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leaderless {
    /// The setting that changed.
    pub setting: &'static str,
    /// Whether the partition had no leader when the setting changed. Otherwise its ISR was empty.
    pub had_no_leader: bool,
    /// The event of the configuration change.
    pub since: ContributingEvent,
}

/// The batches that the leader of one epoch appended.
#[derive(Debug, Clone)]
pub struct EpochAppends {
    /// The host of the leader.
    pub leader: HostId,
    /// The batches, in offset order.
    pub batches: Vec<AppendedBatch>,
    /// The lowest offset from which the leader has continued the epoch after losing its later batches. The
    /// ZooKeeper controller starts no new epoch for a restart that it has not noticed.
    pub rewritten_from: Option<Offset>,
    /// The offset at which the leader continues, until it appends. The lost batches are kept until then.
    pub(super) resumes_at: Option<Offset>,
}

impl EpochAppends {
    /// Returns the batch with this base offset.
    pub fn at(&self, base: Offset) -> Option<&AppendedBatch> {
        let index = self.batches.binary_search_by_key(&base, |batch| batch.base);
        index.ok().and_then(|at| self.batches.get(at))
    }

    /// Returns the batch that ends at this offset.
    pub fn ending_at(&self, end: Offset) -> Option<&AppendedBatch> {
        let last = self.batches.last().filter(|last| last.end() == end);
        last.or_else(|| self.batches.get(self.batches.binary_search_by_key(&end, AppendedBatch::end).ok()?))
    }
}

/// An unclean election whose leader has not yet advanced the high watermark.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UncleanElection {
    /// The leader epoch of the election.
    pub epoch: LeaderEpoch,
    /// The elected broker.
    pub leader: NodeId,
}

/// The model of one log, across all its replicas.
#[derive(Debug, Clone)]
pub struct LogModel {
    /// The identity of the log.
    pub id: LogId,
    /// The existing replicas, by host.
    pub replicas: VecMap<HostId, Replica>,
    /// The committed log: everything below the true high watermark, which is the highest one of any leader
    /// that is not stale (P-7).
    pub committed: HashChain,
    /// The highest high watermark that any replica ever reported. No client can have read beyond it.
    pub max_high_watermark: Offset,
    /// The highest log start offset of any replica. Below it, replicas may differ.
    pub start: Offset,
    /// The newest committed partition registration; `None` for the metadata log.
    pub partition: Option<PartitionSnapshot>,
    /// Whether the controller has changed the partition while it had no leader, and has unfenced no broker since.
    pub has_changed_without_leader: bool,
    /// Whether a coordinator has ended a transaction without writing its marker to this log (KAFKA-20734).
    pub has_skipped_marker: bool,
    /// How many copies of the committed records there must be.
    pub copies: Copies,
    /// How the newest leader took over.
    pub takeover: Takeover,
    /// The most recent committed leader.
    pub last_leader: Option<NodeId>,
    /// The newest committed leader epoch.
    pub newest_epoch: LeaderEpoch,
    /// The start offset of the newest epoch, once its leader has taken over.
    pub epoch_start: Option<Offset>,
    /// When the high watermark has moved.
    pub progress: CommitProgress,
    /// Whether any epoch has [`EpochAppends::rewritten_from`].
    pub(super) has_rewritten_epoch: bool,
    /// The time at which the partition registration last changed.
    pub changed_at: Instant,
    /// The committed leader of each epoch.
    pub leaders: VecMap<LeaderEpoch, NodeId>,
    /// The batches that each epoch's leader appended.
    pub appends_by_epoch: VecMap<LeaderEpoch, EpochAppends>,
    /// Transactions that a leader aborted.
    pub(super) aborted: Vec<AbortedTransaction>,
    pub(super) inherited: InheritedBatches,
    /// Whether a replica that an earlier run has left begins above offset 0.
    pub(super) has_unknown_prefix: bool,
    /// Whether eligible leader replicas were enabled while the partition had no leader, so that the
    /// controller never recorded a last known leader (KIP-966).
    pub lacks_last_leader: bool,
    /// Set while only an unclean election can give the partition a leader. Kafka 4.4.0 reaches this state
    /// too.
    pub leaderless: Option<Leaderless>,
    /// Set while ZooKeeper has a state that the controller believes not to have written.
    pub resent_write: Option<super::ResentWrite>,
    /// The ISR members that the leader has committed records without, as
    /// [released](super::Model::released_replicas) replicas, each with the first such event.
    pub committed_without: VecMap<HostId, ContributingEvent>,
    /// The unclean election whose leader has not yet advanced the high watermark.
    pub unclean_election: Option<UncleanElection>,
    /// The points at which the log's history has diverged, oldest first.
    pub forks: Vec<Fork>,
    /// The delivered records of producers that may write duplicates, with their offsets.
    pub delivered: BTreeSet<(Offset, Value)>,
    /// The acknowledged batches of producers without idempotence.
    pub(super) acked: AckedBatches,
    /// The former contents of replicas that recovered with different content or were deleted. A consumer that
    /// fetched from them may still deliver those records.
    pub former_chains: Vec<HashChain>,
    /// The effects of compaction on the log.
    pub compacted: Compacted,
    /// The progress of merging old records into offset ranges, to save memory.
    pub summary: Summary,
    /// The remote segments, if the log is or was tiered.
    pub remote: super::tiers::RemoteTier,
    /// Whether the topic was deleted.
    pub is_deleted: bool,
}

impl LogModel {
    /// Creates the model of a log of which nothing is known yet.
    pub fn new(id: LogId) -> LogModel {
        LogModel {
            id,
            replicas: VecMap::new(),
            committed: HashChain::default(),
            max_high_watermark: 0,
            start: 0,
            has_changed_without_leader: false,
            has_skipped_marker: false,

            partition: None,
            copies: Copies::default(),
            takeover: Takeover::default(),
            last_leader: None,
            newest_epoch: NO_EPOCH,
            epoch_start: None,
            progress: CommitProgress::default(),
            has_rewritten_epoch: false,
            changed_at: Instant::ZERO,
            leaders: VecMap::new(),
            appends_by_epoch: VecMap::new(),
            aborted: Vec::new(),
            inherited: InheritedBatches::default(),
            has_unknown_prefix: false,
            lacks_last_leader: false,
            leaderless: None,
            resent_write: None,
            committed_without: VecMap::new(),
            unclean_election: None,
            forks: Vec::new(),
            delivered: BTreeSet::new(),
            acked: AckedBatches::default(),
            former_chains: Vec::new(),
            compacted: Compacted::default(),
            summary: Summary::default(),
            remote: Default::default(),
            is_deleted: false,
        }
    }

    /// Replaces the committed partition registration and returns the previous one.
    pub fn update_registration(&mut self, state: PartitionSnapshot) -> Option<PartitionSnapshot> {
        self.copies.update(&state);
        self.partition.replace(state)
    }

    /// Returns whether a leader with this view commits with fewer in-sync replicas than the current
    /// `min.insync.replicas` requires.
    pub fn uses_old_min_isr(&self, view: &LeaderView) -> bool {
        let required =
            self.partition.as_ref().map_or(0, |state| state.min_isr.min(state.replicas.len() as i32));
        view.min_isr < required && (view.isr.len() as i32) < required
    }

    /// Records that a change of `setting` cleared the eligible leader replicas (ELR-5, KIP-966). While the
    /// ISR is too small, only its members can lead without data loss.
    pub fn clear_elr(&mut self, setting: &'static str) {
        let in_sync = self.partition.as_ref().map_or(0, |state| state.isr.len());
        if (1..self.copies.guaranteed).contains(&in_sync) {
            self.copies.guaranteed = in_sync;
            self.copies.elr_cleared_by = Some(setting);
        }
    }

    /// Records that no replica is eligible to lead any more since `setting` changed: `min.insync.replicas`
    /// (ELR-5), or the feature that keeps eligible leader replicas (KIP-966).
    pub fn mark_no_eligible_leader(&mut self, event: &TraceEvent, setting: &'static str) {
        let since = ContributingEvent::event(
            event,
            format!("{setting} changes, and {} has no eligible leader", self.id),
        );
        self.leaderless.get_or_insert(Leaderless { setting, had_no_leader: self.lacks_last_leader, since });
    }

    /// Returns whether the controller would elect this broker because no other one is in sync: it is the only
    /// ISR member, or the ISR is empty and it is an eligible leader replica.
    pub fn is_last_candidate(&self, broker: NodeId) -> bool {
        self.partition
            .as_ref()
            .is_some_and(|state| state.isr == [broker] || state.isr.is_empty() && state.elr.contains(&broker))
    }

    /// Returns the replica on a host.
    pub fn replica(&self, host: HostId) -> Option<&Replica> {
        self.replicas.get(&host)
    }

    /// Records the time if the newest epoch's leader on this host has just reached the start of its epoch
    /// with its high watermark.
    pub fn update_caught_up_at(&mut self, host: HostId, now: Instant) {
        let high_watermark = self.replica(host).map_or(0, |replica| replica.high_watermark);
        if self.takeover.caught_up_at.is_none()
            && self.epoch_start.is_some_and(|start| start <= high_watermark)
        {
            self.takeover.caught_up_at = Some(now);
        }
    }

    /// Returns the replica on a host, creating an empty one if necessary.
    pub fn replica_mut(&mut self, host: HostId) -> &mut Replica {
        self.replicas.entry(host).or_default()
    }

    /// Aligns a follower whose log ends at or below the log start offset with its leader's history, before it
    /// appends, raises its high watermark or joins the ISR. No client can read what it held there, and its
    /// leader has nothing to compare that with. Source: KIP-107, `LeaderEpochFileCache.endOffsetFor`;
    /// `findings/in-sync-without-records.sh`.
    pub fn align_below_log_start(&mut self, host: HostId) {
        if self.start == 0 {
            return;
        }
        let Some(replica) = self.replicas.get(&host).filter(|replica| replica.chain.end() <= self.start)
        else {
            return;
        };
        let end = replica.chain.end();
        // A follower of a stale leader continues that leader's history.
        if replica.fetch_epoch.is_some_and(|epoch| Some(epoch) < self.committed.epoch_at(end - 1)) {
            return;
        }
        let leader =
            if replica.fetch_epoch == Some(self.newest_epoch) { self.takeover.newest_leader } else { None };
        let leader = leader.and_then(|leader| self.replicas.get(&leader)).map(|leader| &leader.chain);
        let history = [&self.committed].into_iter().chain(leader).find(|chain| chain.hash_at(end).is_some());
        if let Some(history) = history.filter(|history| !history.has_hash_at(end, replica.chain.hash())) {
            let chain = HashChain::starting_at(end, [history]);
            let replica = self.replica_mut(host);
            let before = std::mem::replace(&mut replica.chain, chain);
            replica.remember_truncation(before);
        }
    }

    /// Records that a replica may have lost what it had synced from this offset on.
    pub fn damage(&mut self, host: HostId, from: Offset) {
        if let Some(replica) = self.replicas.get_mut(&host) {
            let from = if from <= replica.start { 0 } else { replica.chain.batch_boundary(from) };
            replica.flushed = replica.flushed.min(from);
            replica.is_damaged = true;
        }
    }

    /// Keeps contents that a replica no longer has. Only the newest are retained.
    pub fn keep_former_chains(&mut self, former_chains: impl IntoIterator<Item = HashChain>) {
        self.former_chains.extend(former_chains);
        self.former_chains.drain(..self.former_chains.len().saturating_sub(2 * Replica::MAX_TRUNCATIONS));
    }

    /// Discards the batches that every replica has deleted, keeping only their hash.
    pub fn prune_deleted(&mut self) {
        let Some(from) = self.replicas.values().map(|replica| replica.start).min() else { return };
        for replica in self.replicas.values_mut() {
            replica.chain.prune_below(from);
            for before in &mut replica.before_truncations {
                before.prune_below(from);
            }
        }
        for chain in &mut self.former_chains {
            chain.prune_below(from);
        }
        self.committed.prune_below(from);
        let start = self.committed.start();
        self.acked.prune_below(start);
        for appends in self.appends_by_epoch.values_mut() {
            appends.batches.drain(..appends.batches.partition_point(|batch| batch.base < start));
        }
    }

    /// Records a fork, joined with the last one if it continues the same branch.
    pub(super) fn fork(&mut self, fork: Fork) -> Fork {
        let continues =
            |last: &&mut Fork| last.epoch == fork.epoch && last.offsets.start == fork.offsets.start;
        match self.forks.last_mut().filter(continues) {
            Some(last) => last.offsets.end = last.offsets.end.max(fork.offsets.end),
            None => self.forks.push(fork.clone()),
        }
        fork
    }

    /// Returns whether two histories of the log have a committed record at this offset.
    pub fn is_forked_at(&self, offset: Offset) -> bool {
        self.forks.iter().any(|fork| fork.offsets.contains(&offset))
    }

    /// Returns the batch of `chain` that holds `offset`, as its leader appended it.
    pub fn batch_at(&self, chain: &HashChain, offset: Offset) -> Option<&AppendedBatch> {
        let batches = &self.appends_by_epoch.get(&chain.epoch_at(offset)?)?.batches;
        batches.get(batches.partition_point(|batch| batch.end() <= offset))
    }

    /// Returns whether a replica may lack a transaction marker, because it was skipped or compacted away.
    pub fn misses_markers(&self) -> bool {
        self.has_skipped_marker || !self.compacted.missed_markers.is_empty()
    }

    /// Returns the batches of `chain` that overlap `offsets`, in order, as their leaders appended them.
    pub fn batches<'a>(
        &'a self,
        chain: &'a HashChain,
        offsets: Range<Offset>,
    ) -> impl Iterator<Item = &'a AppendedBatch> {
        let at = move |offset: Offset| if offset < offsets.end { self.batch_at(chain, offset) } else { None };
        std::iter::successors(at(offsets.start), move |last| at(last.end()))
    }

    /// Returns the batches that leaders appended at the offsets of `fork` and that a later leader discarded.
    pub fn discarded_batches(&self, fork: &Fork) -> impl Iterator<Item = &AppendedBatch> {
        self.appends_by_epoch.range(..=fork.epoch).flat_map(|(_, appends)| {
            let first = appends.batches.partition_point(|batch| batch.end() <= fork.offsets.start);
            appends.batches[first..].iter().take_while(|batch| batch.base < fork.offsets.end)
        })
    }
}

/// When a replica last looked for expired producers: periodically, or when it rebuilt their state (KIP-854).
#[derive(Debug, Clone, Copy, Default)]
pub struct ProducerExpiry {
    /// The trace event.
    pub event: u64,
    /// The highest time that the broker's clock can have shown then, in milliseconds since 1970.
    pub clock_ms: i64,
}
