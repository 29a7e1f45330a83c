//! What the judge knows of one log: each replica, what is committed, who led.

use std::collections::BTreeSet;
use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, LogId, NO_EPOCH, NodeId, Offset, ProducerEpoch, ProducerId};
use broker::time::{Duration, Instant};
use broker::trace::{LeaderView, PartitionFact};
use engine::history::Value;
use engine::plan::HostId;
use engine::trace::TraceEvent;

use super::aborted::Aborted;
use super::acks::AckedBatches;
use super::{Chain, Compacted, Responsible, Summary};

/// One replica's log.
#[derive(Debug, Clone, Default)]
pub struct Replica {
    /// Its content.
    pub chain: Chain,
    /// Where it begins.
    pub start: Offset,
    /// Its high watermark.
    pub high_watermark: Offset,
    /// The leader epoch in which it fetches, as far as it knows.
    pub fetches_in: Option<LeaderEpoch>,
    /// The first record of a transaction of which it does not know for certain how it ended.
    pub undecided: Option<Offset>,
    /// Everything below is durable.
    pub flushed: Offset,
    /// Power failed since the log was last opened.
    pub power: Option<(u64, Instant)>,
    /// Its broker was not in a committed ISR since this: the controller trusts it no more than one that lost its tail (KIP-966).
    pub mistrust: Option<Mistrust>,
    /// Its last power loss took what was synced, too: the disk had lied, or was damaged.
    pub is_damaged: bool,
    /// What it lacks, if anything, was lost with its machine's disk.
    pub is_disk_replaced: bool,
    /// Its log directory has failed since it was last opened.
    pub is_offline: bool,
    /// Its log directory alone got a new disk, at some time.
    pub was_wiped: bool,
    /// What it held before each cut since its power last failed.
    pub before_cuts: Vec<Chain>,
    /// What the last power loss took, until it is fetched again.
    pub lost: Option<Lost>,
    /// The last event at which its broker acted as the leader; `u64::MAX` while it still does.
    pub led_until: u64,
    /// The size of the last ISR that it knew to be committed while it was the leader.
    pub known_isr_size: usize,
}

impl Replica {
    /// Contents remembered from before cuts; more cuts than this between two power losses are not told apart.
    pub const CUTS: usize = 8;

    /// Power may bring this content back.
    pub fn remember_cut(&mut self, before: Chain) {
        if self.before_cuts.len() < Replica::CUTS {
            self.before_cuts.push(before);
        }
    }
}

/// Why the controller trusts nothing that a broker says of its logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mistrust {
    /// When it began.
    pub event: u64,
    /// When it began.
    pub at: Instant,
    /// An operator unregistered it, and when it registered again nobody knew how it had ended before
    /// (`ClusterControlManager.registerBroker`); otherwise it ended without an orderly shutdown.
    pub is_unregistered: bool,
}

/// Records that one replica lost with its power.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lost {
    /// First offset.
    pub from: Offset,
    /// First offset that was never there.
    pub to: Offset,
    /// The power loss.
    pub event: u64,
    /// When.
    pub at: Instant,
    /// Whether the broker was the only member of the ISR when it registered again; `None` before that.
    pub is_last_in_sync: Option<bool>,
}

impl Lost {
    /// Returns whether the record at this offset is among them.
    pub fn has(&self, offset: Offset) -> bool {
        (self.from..self.to).contains(&offset)
    }
}

/// One batch that a leader appended, or several old ones that were merged and have no producer id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placed {
    /// Its first offset.
    pub base: Offset,
    /// Hash of the log up to its end.
    pub hash: u64,
    /// Number of offsets.
    pub records: u32,
    /// Its producer, -1 if none.
    pub producer_id: ProducerId,
    /// Its producer epoch, -1 if none.
    pub producer_epoch: ProducerEpoch,
    /// Whether it is a control batch, such as a transaction marker.
    pub is_control: bool,
    /// Its size in bytes before any compaction.
    pub bytes: u32,
    /// Its largest timestamp, in milliseconds since 1970.
    pub max_timestamp: i64,
}

impl Placed {
    /// Returns the offset after its last record.
    pub fn end(&self) -> Offset {
        self.base + Offset::from(self.records)
    }
}

/// Offsets that a leader declared committed and that a later leader does not have: each of them may name two records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fork {
    /// From the divergence offset to the high watermark of the abandoned branch.
    pub offsets: Range<Offset>,
    /// The newest leader epoch on the abandoned branch.
    pub epoch: LeaderEpoch,
}

impl Fork {
    /// Returns whether the batch of this leader epoch at this offset is on the abandoned branch.
    pub fn holds(&self, offset: Offset, epoch: LeaderEpoch) -> bool {
        self.offsets.contains(&offset) && epoch <= self.epoch
    }
}

/// The configuration change after which the controller knows no replica that may lead a partition (ELR-5, KIP-966).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leaderless {
    /// The setting that changed.
    pub setting: &'static str,
    /// Whether the partition had no leader then. Otherwise its ISR was empty.
    pub had_no_leader: bool,
    /// The change.
    pub since: Responsible,
}

/// What the leader of one epoch appended.
#[derive(Debug, Clone)]
pub struct Line {
    /// Who.
    pub leader: HostId,
    /// Its first append.
    pub event: u64,
    /// When.
    pub at: Instant,
    /// In order of offsets.
    pub batches: Vec<Placed>,
}

impl Line {
    /// The batch that begins at `base`.
    pub fn at(&self, base: Offset) -> Option<&Placed> {
        let found = self.batches.binary_search_by_key(&base, |placed| placed.base);
        found.ok().and_then(|at| self.batches.get(at))
    }

    /// Returns the batch that ends at this offset.
    pub fn ending_at(&self, end: Offset) -> Option<&Placed> {
        self.batches.get(self.batches.binary_search_by_key(&end, Placed::end).ok()?)
    }
}

/// An unclean election whose consequences are not over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unclean {
    /// Its epoch.
    pub epoch: LeaderEpoch,
    /// The commit of the election.
    pub event: u64,
    /// When.
    pub at: Instant,
    /// Who leads.
    pub leader: NodeId,
}

/// Committed records that a new leader does not have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loss {
    /// The log.
    pub log: usize,
    /// The new leader.
    pub host: HostId,
    /// Its epoch.
    pub epoch: LeaderEpoch,
    /// First offset that differs.
    pub from: Offset,
    /// End of what was committed.
    pub to: Offset,
    /// The leader epoch of the last missing batch.
    pub last_epoch: LeaderEpoch,
}

/// What the judge knows of one log.
#[derive(Debug, Clone)]
pub struct LogModel {
    /// Which log.
    pub id: LogId,
    /// Those that exist: few, however many machines there are.
    pub replicas: VecMap<HostId, Replica>,
    /// What is committed: everything below the true high watermark, the largest one of a leader that is not stale
    /// (P-7).
    pub committed: Chain,
    /// The highest offset below which any replica ever called everything committed: no client can have read more.
    pub stated: Offset,
    /// Where it begins on the replica that has let go the most; below, replicas may differ.
    pub start: Offset,
    /// Newest committed registration; `None` for the metadata log.
    pub partition: Option<PartitionFact>,
    /// On how many replicas everything committed is, or was until they lost it: `min.insync.replicas` while the ISR is that large,
    /// and no more than there are replicas.
    pub copies: usize,
    /// Why those who are eligible may lack what was committed: a leader that had not heard of a larger `min.insync.replicas` went by the
    /// old one. Until enough are in sync again.
    pub committed_early: Option<Responsible>,
    /// The setting whose change made the controller forget who was eligible besides the ISR, as long as that is too small.
    pub forgotten_by: Option<&'static str>,
    /// The host that last began to lead in the newest epoch.
    pub(super) newest_leader: Option<HostId>,
    /// The last leader that there was.
    pub last_leader: Option<NodeId>,
    /// Newest committed leader epoch.
    pub newest_epoch: LeaderEpoch,
    /// The newest epoch that a leader has begun.
    pub begun_epoch: LeaderEpoch,
    /// Where the newest epoch's leader began it, once it leads.
    pub epoch_start: Option<Offset>,
    /// The event at which a replica last became its leader.
    pub taken_over: u64,
    /// Since when that leader knows that everything before its epoch is committed.
    pub caught_up_at: Option<Instant>,
    /// Since when a leader has something that is not committed.
    waits_since: Option<Instant>,
    /// When something was committed last that had waited for a second or more: until then nobody could write anything down there.
    pub resumed_at: Instant,
    /// When the current leader last moved the high watermark.
    pub committed_at: Instant,
    /// When its registration last changed.
    pub changed_at: Instant,
    /// Committed leader of each epoch.
    pub leaders: VecMap<LeaderEpoch, NodeId>,
    /// Who appended what as leader, by epoch.
    pub lines: VecMap<LeaderEpoch, Line>,
    /// Transactions that a leader aborted.
    pub(super) aborted: Vec<Aborted>,
    /// Eligible leader replicas are kept since a moment at which nobody led: the controller never noted the last leader (KIP-966).
    pub lacks_last_leader: bool,
    /// Set while only an unclean election can give the partition a leader. Kafka 4.4.0 reaches this state too.
    pub leaderless: Option<Leaderless>,
    /// Pending unclean election.
    pub unclean: Option<Unclean>,
    /// Where its history has diverged, oldest first.
    pub forks: Vec<Fork>,
    /// The fewest replicas that the partition ever had.
    pub fewest_replicas: usize,
    /// The most replicas that it ever had.
    pub most_replicas: usize,
    /// The delivered records of producers that may write duplicates, with their offsets.
    pub delivered: BTreeSet<(Offset, Value)>,
    /// The acknowledged batches of producers without idempotence.
    pub(super) acked: AckedBatches,
    /// What replicas held that came back with something else, or are gone: who fetched that may still deliver it.
    pub former: Vec<Chain>,
    /// What cleaners have done to it.
    pub compacted: Compacted,
    /// How far its old records are summarised.
    pub summary: Summary,
    /// The topic is gone.
    pub is_deleted: bool,
}

impl LogModel {
    /// A log of which nothing is known yet.
    pub fn new(id: LogId) -> LogModel {
        LogModel {
            id,
            replicas: VecMap::new(),
            committed: Chain::default(),
            stated: 0,
            start: 0,

            partition: None,
            copies: usize::MAX,
            committed_early: None,
            forgotten_by: None,
            newest_leader: None,
            last_leader: None,
            newest_epoch: NO_EPOCH,
            begun_epoch: NO_EPOCH,
            epoch_start: None,
            taken_over: 0,
            caught_up_at: None,
            waits_since: None,
            resumed_at: Instant::ZERO,
            committed_at: Instant::ZERO,
            changed_at: Instant::ZERO,
            leaders: VecMap::new(),
            lines: VecMap::new(),
            aborted: Vec::new(),
            lacks_last_leader: false,
            leaderless: None,
            unclean: None,
            forks: Vec::new(),
            fewest_replicas: usize::MAX,
            most_replicas: 0,
            delivered: BTreeSet::new(),
            acked: AckedBatches::default(),
            former: Vec::new(),
            compacted: Compacted::default(),
            summary: Summary::default(),
            is_deleted: false,
        }
    }

    /// The committed registration is another one now. Who enlarges a partition that has few copies has no more until they are in
    /// sync.
    pub fn registered(&mut self, state: PartitionFact) -> Option<PartitionFact> {
        let enough = usize::try_from(state.min_isr).unwrap_or(0).min(state.replicas.len()).max(1);
        if state.isr.len() >= enough {
            (self.copies, self.forgotten_by, self.committed_early) = (enough, None, None);
        }
        self.copies = self.copies.min(enough);
        self.fewest_replicas = self.fewest_replicas.min(state.replicas.len());
        self.most_replicas = self.most_replicas.max(state.replicas.len());
        self.partition.replace(state)
    }

    /// Does a leader with this view commit what fewer have than `min.insync.replicas` wants by now?
    pub fn is_early(&self, view: &LeaderView) -> bool {
        let wanted =
            self.partition.as_ref().map_or(0, |state| state.min_isr.min(state.replicas.len() as i32));
        view.min_isr < wanted && (view.isr.len() as i32) < wanted
    }

    /// The eligible leader replicas are forgotten since `setting` changed (ELR-5, KIP-966): as long as the ISR is too small, only its
    /// members may lead without a loss.
    pub fn forget_eligible(&mut self, setting: &'static str) {
        let in_sync = self.partition.as_ref().map_or(0, |state| state.isr.len());
        if (1..self.copies).contains(&in_sync) {
            (self.copies, self.forgotten_by) = (in_sync, Some(setting));
        }
    }

    /// Records that no replica is eligible to lead any more since `setting` changed: `min.insync.replicas` (ELR-5), or the
    /// feature that keeps eligible leader replicas (KIP-966).
    pub fn abandon(&mut self, event: &TraceEvent, setting: &'static str) {
        let since =
            Responsible::event(event, format!("{setting} changes, and {} has no eligible leader", self.id));
        self.leaderless.get_or_insert(Leaderless { setting, had_no_leader: self.lacks_last_leader, since });
    }

    /// Returns whether some replica holds an open transaction.
    pub fn has_open_transaction(&self) -> bool {
        self.replicas.values().any(|replica| replica.undecided.is_some())
    }

    /// End of what is committed.
    pub fn true_high_watermark(&self) -> Offset {
        self.committed.end()
    }

    /// The replica on a host.
    pub fn replica(&self, host: HostId) -> Option<&Replica> {
        self.replicas.get(&host)
    }

    /// What is not committed after so long is stuck; until then it is on its way.
    const UNDER_WAY: Duration = Duration::from_secs(1);

    /// Is what a leader has and nobody has committed only on its way?
    pub fn is_under_way(&self, now: Instant) -> bool {
        self.waits_since.is_some_and(|since| now - since < LogModel::UNDER_WAY)
    }

    /// Returns since when a leader has had records above the high watermark without moving it.
    pub fn waits_since(&self) -> Option<Instant> {
        self.waits_since
    }

    /// A leader has something new.
    pub fn waits(&mut self, now: Instant) {
        self.waits_since.get_or_insert(now);
    }

    /// The newest epoch's leader has committed everything below `high_watermark`.
    pub fn commits(&mut self, high_watermark: Offset, leader_end: Offset, now: Instant) {
        self.committed_at = now;
        let since = self.waits_since.take();
        if since.is_some_and(|since| now - since >= LogModel::UNDER_WAY) {
            self.resumed_at = now;
        }
        self.waits_since = (high_watermark < leader_end).then_some(now);
    }

    /// The newest epoch's leader on this host has another high watermark, or has just begun its epoch.
    pub fn look_at_leader(&mut self, host: HostId, now: Instant) {
        let high_watermark = self.replica(host).map_or(0, |replica| replica.high_watermark);
        if self.caught_up_at.is_none() && self.epoch_start.is_some_and(|start| start <= high_watermark) {
            self.caught_up_at = Some(now);
        }
    }

    /// The replica on a host, created empty if the log was not known there.
    pub fn replica_mut(&mut self, host: HostId) -> &mut Replica {
        self.replicas.entry(host).or_default()
    }

    /// A follower whose log ends at or below the log start offset is about to append, raise its high watermark or join the ISR.
    /// No client can read what it held there, and its leader has nothing to compare that with, so it counts as the leader's
    /// history. Source: KIP-107, `LeaderEpochFileCache.endOffsetFor`; `findings/in-sync-without-records.sh`.
    pub fn pass_over_start(&mut self, host: HostId) {
        let Some(replica) = self.replicas.get(&host).filter(|replica| replica.chain.end() <= self.start)
        else {
            return;
        };
        let end = replica.chain.end();
        // A follower of a stale leader continues that leader's history.
        if replica.fetches_in.is_some_and(|epoch| Some(epoch) < self.committed.epoch_at(end - 1)) {
            return;
        }
        let leader = self.newest_leader.filter(|_| replica.fetches_in == Some(self.newest_epoch));
        let leader = leader.and_then(|leader| self.replicas.get(&leader)).map(|leader| &leader.chain);
        let history = [&self.committed].into_iter().chain(leader).find(|chain| chain.hash_at(end).is_some());
        if let Some(history) = history.filter(|history| !history.holds(end, replica.chain.hash())) {
            let chain = Chain::starting_at(end, [history]);
            let replica = self.replica_mut(host);
            let before = std::mem::replace(&mut replica.chain, chain);
            replica.remember_cut(before);
        }
    }

    /// What a replica had synced from this offset on may be gone.
    pub fn damage(&mut self, host: HostId, from: Offset) {
        if let Some(replica) = self.replicas.get_mut(&host) {
            let from = if from <= replica.start { 0 } else { replica.chain.border(from) };
            (replica.flushed, replica.is_damaged) = (replica.flushed.min(from), true);
        }
    }

    /// A replica holds this no more. Only the newest of such contents are kept.
    pub fn remember(&mut self, former: impl IntoIterator<Item = Chain>) {
        self.former.extend(former);
        self.former.drain(..self.former.len().saturating_sub(2 * Replica::CUTS));
    }

    /// Keeps of what is gone from every replica only that it was there.
    pub fn forget(&mut self) {
        let Some(from) = self.replicas.values().map(|replica| replica.start).min() else { return };
        for replica in self.replicas.values_mut() {
            replica.chain.forget(from);
            replica.before_cuts.iter_mut().for_each(|before| before.forget(from));
        }
        self.former.iter_mut().for_each(|former| former.forget(from));
        self.committed.forget(from);
        let known = self.committed.start();
        self.acked.forget(known);
        for line in self.lines.values_mut() {
            line.batches.drain(..line.batches.partition_point(|placed| placed.base < known));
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
    pub fn batch_at(&self, chain: &Chain, offset: Offset) -> Option<&Placed> {
        let batches = &self.lines.get(&chain.epoch_at(offset)?)?.batches;
        batches.get(batches.partition_point(|placed| placed.end() <= offset))
    }

    /// Returns the batches of `chain` that overlap `offsets`, in order, as their leaders appended them.
    pub fn batches<'a>(
        &'a self,
        chain: &'a Chain,
        offsets: Range<Offset>,
    ) -> impl Iterator<Item = &'a Placed> {
        let at = move |offset: Offset| self.batch_at(chain, offset).filter(|_| offset < offsets.end);
        std::iter::successors(at(offsets.start), move |last| at(last.end()))
    }

    /// Returns the batches that any leader appended on the abandoned branch.
    pub fn abandoned_batches(&self, fork: &Fork) -> impl Iterator<Item = &Placed> {
        self.lines.range(..=fork.epoch).flat_map(|(_, line)| {
            let first = line.batches.partition_point(|placed| placed.end() <= fork.offsets.start);
            line.batches[first..].iter().take_while(|placed| placed.base < fork.offsets.end)
        })
    }
}
