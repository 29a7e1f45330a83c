//! One partition of one cluster, as far as the checks across clusters need it.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, LogId, Offset, ProducerId};
use broker::time::Instant;
use broker::trace::{AppendRole, BatchSummary, Observation, PartitionSnapshot};
use plan::HostId;
use plan::history::Value;

use crate::FinalLog;

/// A record that its cluster has acknowledged.
#[derive(Debug, Clone, Copy)]
pub struct Ack {
    pub offset: Offset,
    pub value: Value,
    pub at: Instant,
    pub is_transactional: bool,
    /// Whether MirrorMaker wrote the record.
    pub is_copy: bool,
}

/// What a copy must have in common with its original.
#[derive(Debug, Clone, Copy)]
pub struct RecordDigest {
    pub offset: Offset,
    /// Milliseconds since 1970.
    pub timestamp: i64,
    /// The hashes of [`RecordDigest::PARTS`].
    pub hashes: [u64; 3],
}

impl RecordDigest {
    /// The parts of a record that are hashed.
    pub const PARTS: [&str; 3] = ["key", "value", "headers"];

    /// Returns the digest of a record in a log.
    pub fn of(record: &broker::log::Record<'_>) -> RecordDigest {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        let hashes =
            [hasher.hash_one(record.key), hasher.hash_one(record.value), hasher.hash_one(&record.headers)];
        RecordDigest { offset: record.offset, timestamp: record.timestamp, hashes }
    }
}

/// The values of an offset that only grows, each with its time.
#[derive(Debug, Clone, Default)]
pub struct OffsetTimeline(Vec<(Offset, Instant)>);

impl OffsetTimeline {
    fn advance(&mut self, to: Offset, now: Instant) {
        if to > self.0.last().map_or(0, |(last, _)| *last) {
            self.0.push((to, now));
        }
    }

    /// Returns when it first exceeded this offset.
    pub fn passed_at(&self, offset: Offset) -> Option<Instant> {
        Some(self.0.get(self.0.partition_point(|(value, _)| *value <= offset))?.1)
    }

    /// Returns when it first grew after this time.
    pub fn next_after(&self, time: Instant) -> Option<Instant> {
        Some(self.0.get(self.0.partition_point(|(_, at)| *at <= time))?.1)
    }
}

#[derive(Debug, Clone)]
struct Batch {
    offsets: Range<Offset>,
    producer: ProducerId,
    is_aborted: bool,
}

/// The log of a partition, on the branch of its newest leader.
#[derive(Debug, Clone)]
pub struct SiteLog {
    pub cluster: usize,
    pub id: LogId,
    pub is_deleted: bool,
    pub deleted_at: Option<Instant>,
    pub is_compacted: bool,
    /// When a leader has started without committed records. The cluster's own checks decide whether it may.
    pub losses: Vec<Instant>,
    /// When the partition was created, and its number of replicas then.
    pub created: Option<(Instant, usize)>,
    /// The committed state of the partition.
    pub(super) state: Option<PartitionSnapshot>,
    /// The size of the largest batch, in bytes.
    pub largest_batch: u32,
    /// The content of each committed record at the end of the run.
    pub digests: Vec<RecordDigest>,
    /// The growth of the high watermark.
    pub committed: OffsetTimeline,
    /// The growth of the last stable offset.
    pub stable: OffsetTimeline,
    /// By replica, the first offset of an open transaction.
    undecided: VecMap<Option<HostId>, Option<Offset>>,
    /// The highest log start offset of any replica.
    pub start: Offset,
    /// Each value that `start` has had, with its time.
    starts: OffsetTimeline,
    /// The high watermark of the newest leader.
    pub high_watermark: Offset,
    pub acks: Vec<Ack>,
    /// The records that were sent with `acks=0`, and when. Those in the final log are added to `acks` at the end.
    pub(super) sent_without_acks: BTreeMap<Value, Instant>,
    /// The end of the last batch without a producer id.
    pub(super) non_idempotent_end: Offset,
    /// The offset at which each leader began, with its time. The deletion of the log has offset 0.
    truncations: Vec<(Offset, Instant)>,
    /// The committed records at the end of the run, if the partition had a leader then.
    pub contents: Option<FinalLog>,
    leader: Option<(LeaderEpoch, Option<HostId>)>,
    /// The periods from the stop of a leader to the start of the next one.
    leaderless: Vec<Range<Instant>>,
    /// For each change of the partition, its time and whether it left a leader with fewer than `min.insync.replicas`.
    below_min_isr: Vec<(Instant, bool)>,
    /// The offsets that the leader of each epoch has appended, by epoch and start time. In ZooKeeper mode, a restarted
    /// leader can begin its epoch again with a shorter log.
    epochs: VecMap<(LeaderEpoch, Instant), Range<Offset>>,
    /// The batches that have a producer id, without markers.
    batches: Vec<Batch>,
    last_markers: VecMap<ProducerId, Offset>,
    /// For each marker on any branch, its producer and the offsets from that producer's previous marker up to it.
    markers: Vec<(ProducerId, Range<Offset>)>,
}

impl SiteLog {
    pub(super) fn new(cluster: usize, id: LogId) -> SiteLog {
        SiteLog {
            cluster,
            id,
            is_deleted: false,
            deleted_at: None,
            is_compacted: false,
            losses: Vec::new(),
            created: None,
            state: None,
            largest_batch: 0,
            digests: Vec::new(),
            committed: OffsetTimeline::default(),
            stable: OffsetTimeline::default(),
            undecided: VecMap::new(),
            start: 0,
            starts: OffsetTimeline::default(),
            high_watermark: 0,
            acks: Vec::new(),
            sent_without_acks: BTreeMap::new(),
            non_idempotent_end: 0,
            truncations: Vec::new(),
            contents: None,
            leader: None,
            leaderless: Vec::new(),
            below_min_isr: Vec::new(),
            epochs: VecMap::new(),
            batches: Vec::new(),
            last_markers: VecMap::new(),
            markers: Vec::new(),
        }
    }

    /// Returns the log that an observation is about, if [`SiteLog::observe`] needs it.
    pub(super) fn subject(observation: &Observation) -> Option<&LogId> {
        match observation {
            Observation::BecameLeader { log, .. }
            | Observation::Appended { log, role: AppendRole::Leader(_), .. }
            | Observation::HighWatermark { log, leader: Some(_), .. }
            | Observation::TransactionAborted { log, .. }
            | Observation::FirstUndecided { log, .. }
            | Observation::LogStartAdvanced { log, .. }
            | Observation::CleaningBegan { log, .. } => Some(log).filter(|log| !log.is_metadata()),
            _ => None,
        }
    }

    pub(super) fn observe(&mut self, host: Option<HostId>, observation: &Observation, now: Instant) {
        let is_leader = self.leader.is_some_and(|(_, leader)| leader == host);
        match *observation {
            Observation::BecameLeader { leader_epoch, epoch_start: start, .. } => {
                self.leaderless.iter_mut().for_each(|period| period.end = period.end.min(now));
                self.epochs.insert((leader_epoch, now), start..start);
                if self.leader.is_none_or(|(newest, _)| newest <= leader_epoch) {
                    self.leader = Some((leader_epoch, host));
                    self.truncations.push((start, now));
                    if start < self.high_watermark {
                        self.losses.push(now);
                    }
                    self.high_watermark = self.high_watermark.min(start);
                    self.batches.truncate(self.batches.partition_point(|batch| batch.offsets.start < start));
                }
            }
            Observation::Appended { role: AppendRole::Leader(epoch), batch, .. } => {
                self.append(epoch, batch, is_leader)
            }
            Observation::HighWatermark { to, .. } if is_leader => {
                self.high_watermark = self.high_watermark.max(to)
            }
            Observation::HighWatermark { to, .. } if self.is_reused(to - 1) => self.losses.push(now),
            Observation::FirstUndecided { offset, .. } => _ = self.undecided.insert(host, offset),
            Observation::TransactionAborted { producer_id, first_offset, last_offset, .. } if is_leader => {
                let later =
                    self.batches.iter_mut().rev().take_while(|batch| batch.offsets.start >= first_offset);
                let own =
                    later.filter(|batch| batch.producer == producer_id && batch.offsets.start < last_offset);
                own.for_each(|batch| batch.is_aborted = true);
            }
            Observation::LogStartAdvanced { to, .. } if to > self.start => {
                self.start = to;
                self.starts.advance(to, now);
            }
            Observation::CleaningBegan { .. } => self.is_compacted = true,
            _ => {}
        }
        if is_leader {
            let undecided = self.undecided.get(&host).copied().flatten().unwrap_or(Offset::MAX);
            self.committed.advance(self.high_watermark, now);
            self.stable.advance(self.high_watermark.min(undecided), now);
        }
    }

    pub(super) fn on_deleted(&mut self, now: Instant) {
        (self.is_deleted, self.deleted_at) = (true, Some(now));
        self.truncations.push((0, now));
    }

    /// Treats a producer's open transaction as committed, although the log will never get its marker.
    pub(super) fn commit_without_marker(&mut self, producer: ProducerId) {
        self.last_markers.insert(producer, self.highest_end());
    }

    /// Sets the final records, which give the offsets of those that were sent with `acks=0`.
    pub(super) fn finish(&mut self, contents: Option<FinalLog>) {
        for record in contents.iter().flat_map(|log| log.iter()) {
            let (offset, value) = (record.offset, record.value);
            let sent = self.sent_without_acks.remove(&value);
            self.acks.extend(sent.map(|at| Ack {
                offset,
                value,
                at,
                is_transactional: false,
                is_copy: false,
            }));
        }
        self.contents = contents;
    }

    /// Returns when a new leader or the deletion of the log first removed this offset after `since`.
    pub fn truncated_at(&self, offset: Offset, since: Instant) -> Option<Instant> {
        self.truncations.iter().find(|(to, at)| *to <= offset && *at > since).map(|(_, at)| *at)
    }

    /// Notes that a process of the log's cluster has stopped.
    pub(super) fn on_host_stopped(&mut self, host: Option<HostId>, now: Instant) {
        if self.leader.is_some_and(|(_, leader)| leader == host) {
            self.leaderless.push(now..Instant::NEVER);
        }
    }

    pub(super) fn on_partition_changed(&mut self, state: &PartitionSnapshot, now: Instant) {
        self.created.get_or_insert((now, state.replicas.len()));
        self.state = Some(state.clone());
        self.below_min_isr.push((now, state.leader.is_some() && (state.isr.len() as i32) < state.min_isr));
    }

    /// Returns whether the partition had a leader but fewer than `min.insync.replicas` in its ISR at this time.
    pub fn was_below_min_isr(&self, time: Instant) -> bool {
        self.below_min_isr.iter().rfind(|(at, _)| *at <= time).is_some_and(|(_, is_below)| *is_below)
    }

    /// Returns since when the partition had had no running leader, if it had none at this time.
    pub fn leaderless_since(&self, time: Instant) -> Option<Instant> {
        self.leaderless.iter().find(|period| period.contains(&time)).map(|period| period.start)
    }

    fn append(&mut self, epoch: LeaderEpoch, batch: BatchSummary, is_leader: bool) {
        let offsets = batch.base_offset..batch.last_offset + 1;
        self.largest_batch = self.largest_batch.max(batch.bytes);
        let began = self.epochs.keys().rfind(|(own, _)| *own == epoch).copied();
        self.epochs.entry(began.unwrap_or((epoch, Instant::ZERO))).or_insert(offsets.clone()).end =
            offsets.end;
        if is_leader && batch.is_control {
            let previous = self.last_markers.insert(batch.producer_id, offsets.start);
            self.markers.push((batch.producer_id, previous.unwrap_or(0)..offsets.start));
        } else if is_leader && batch.producer_id >= 0 {
            self.batches.push(Batch { offsets, producer: batch.producer_id, is_aborted: false });
        } else if is_leader {
            self.non_idempotent_end = offsets.end;
        }
    }

    /// Returns the highest log end offset that any leader has had.
    pub fn highest_end(&self) -> Offset {
        self.epochs.values().map(|offsets| offsets.end).max().unwrap_or(0)
    }

    /// Returns whether a leader has appended a record at this offset that a later leader lacked.
    pub fn is_reused(&self, offset: Offset) -> bool {
        self.reused_at(offset).is_some()
    }

    /// Returns when that later leader began.
    pub fn reused_at(&self, offset: Offset) -> Option<Instant> {
        let mut later = self.epochs.iter().skip_while(|(_, offsets)| !offsets.contains(&offset)).skip(1);
        later.find(|(_, offsets)| offsets.start <= offset).map(|((_, began), _)| *began)
    }

    /// Returns the content that an offset has at the end of the run.
    pub fn digest_at(&self, offset: Offset) -> Option<&RecordDigest> {
        self.digests.get(self.digests.binary_search_by_key(&offset, |digest| digest.offset).ok()?)
    }

    /// Returns whether consumers may have read another record at this offset than the one that it has now.
    pub fn is_rewritten(&self, offset: Offset) -> bool {
        !self.losses.is_empty() && self.is_reused(offset)
    }

    /// Returns the record that an offset has at the end of the run.
    pub fn value_at(&self, offset: Offset) -> Option<Value> {
        self.contents.as_ref()?.value_at(offset)
    }

    /// Returns whether a record that was acknowledged at this offset has survived every leader change.
    pub fn has_kept(&self, offset: Offset, value: Value) -> bool {
        match self.value_at(offset) {
            Some(held) => held == value,
            None if offset < self.high_watermark => !self.is_rewritten(offset),
            None => offset < self.highest_end() && !self.is_reused(offset),
        }
    }

    /// Returns whether compaction has removed the record at this offset.
    pub fn is_compacted_at(&self, offset: Offset) -> bool {
        self.is_compacted && self.value_at(offset).is_none()
    }

    /// Returns whether retention or an operator has deleted the record at this offset.
    pub fn is_removed(&self, offset: Offset) -> bool {
        self.is_deleted || offset < self.start
    }

    /// Returns when the log start offset passed this offset, or else when the log was deleted.
    pub fn removed_at(&self, offset: Offset) -> Option<Instant> {
        self.starts.passed_at(offset).or(self.deleted_at)
    }

    fn batch_at(&self, offset: Offset) -> Option<&Batch> {
        let batch = self.batches.get(self.batches.partition_point(|batch| batch.offsets.end <= offset));
        batch.filter(|batch| batch.offsets.contains(&offset))
    }

    /// Returns whether the record at this offset is in an aborted transaction.
    pub fn is_aborted(&self, offset: Offset) -> bool {
        self.batch_at(offset).is_some_and(|batch| batch.is_aborted)
    }

    /// Returns the producer id of the record at this offset, if it has one.
    pub fn producer_at(&self, offset: Offset) -> Option<ProducerId> {
        self.batch_at(offset).map(|batch| batch.producer)
    }

    /// Returns whether consumers may have seen a marker for the record at this offset that the log has lost since.
    pub fn has_lost_marker(&self, offset: Offset) -> bool {
        !self.losses.is_empty()
            && self.batch_at(offset).is_some_and(|batch| {
                self.markers.iter().any(|(producer, decided)| {
                    *producer == batch.producer && decided.contains(&offset) && self.is_rewritten(decided.end)
                })
            })
    }

    /// Returns whether the record at this offset is in a committed transaction.
    pub fn is_committed(&self, offset: Offset) -> bool {
        self.batch_at(offset)
            .is_some_and(|batch| !batch.is_aborted && self.last_markers.get(&batch.producer) > Some(&offset))
    }
}
