//! One partition of one cluster: its [`LogModel`], and the times at which that has changed.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::{Deref, Range};

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, Offset, ProducerId};
use broker::time::Instant;
use broker::trace::{AppendRole, Observation};
use plan::history::Value;
use plan::trace::{EventData, TraceEvent};

use crate::{AppendedBatch, FinalLog, FinalRecord, LogModel, ModelStep};

/// A record that its cluster has acknowledged.
#[derive(Debug, Clone, Copy)]
pub struct Ack {
    pub offset: Offset,
    pub value: Value,
    pub at: Instant,
    pub is_transactional: bool,
    /// Whether only the leader had the record, as with `acks=1`.
    pub is_weak: bool,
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
}

/// When the records of a log were acknowledged, committed, lost and deleted.
#[derive(Debug, Clone, Default)]
pub struct LogHistory {
    /// When the partition was created, and its number of replicas then.
    pub created: Option<(Instant, usize)>,
    pub deleted_at: Option<Instant>,
    /// When it has lost committed records. The cluster's own checks decide whether it may.
    pub losses: Vec<Instant>,
    /// The growth of the high watermark.
    pub committed: OffsetTimeline,
    /// The growth of the log start offset.
    starts: OffsetTimeline,
    /// The offsets that each leader has appended, by epoch and start time. In ZooKeeper mode, a restarted leader can begin
    /// its epoch again with a shorter log.
    leaders: VecMap<(LeaderEpoch, Instant), Range<Offset>>,
    pub(super) acks: Vec<Ack>,
    /// The records that were sent with `acks=0`, and when. Those in the final log are added to `acks` at the end.
    pub(super) sent_without_acks: BTreeMap<Value, Instant>,
    /// The producers whose commit was decided when the site was lost, so that it will never get its marker.
    pub(super) committing: Vec<ProducerId>,
    /// The committed records at the end of the run, if the partition had a leader then.
    pub(super) contents: Option<FinalLog>,
    /// The content of each of them.
    pub(super) digests: Vec<RecordDigest>,
}

impl LogHistory {
    /// Notes what an event has changed in the log.
    pub(super) fn observe(&mut self, event: &TraceEvent, step: &ModelStep, log: &LogModel) {
        match event.data {
            EventData::Node(Observation::BecameLeader { leader_epoch, epoch_start, .. }) => {
                self.leaders.insert((leader_epoch, event.at), epoch_start..epoch_start);
            }
            EventData::Node(Observation::Appended { role: AppendRole::Leader(epoch), batch, .. }) => {
                if let Some((_, offsets)) =
                    self.leaders.iter_mut().filter(|((leader_epoch, _), _)| *leader_epoch == epoch).last()
                {
                    offsets.end = batch.last_offset + 1;
                }
            }
            _ => {}
        }
        if let Some(state) = &log.partition {
            self.created.get_or_insert((event.at, state.replicas.len()));
        }
        if step.fork.is_some() {
            self.losses.push(event.at);
        }
        self.starts.advance(log.start, event.at);
        self.committed.advance(log.committed.end(), event.at);
    }

    /// Sets the final records, which give the offsets of those that were sent with `acks=0`.
    pub(super) fn finish(&mut self, contents: Option<FinalLog>) {
        for FinalRecord { offset, value, .. } in contents.iter().flat_map(|log| log.iter()) {
            if let Some(at) = self.sent_without_acks.remove(&value) {
                self.acks.push(Ack {
                    offset,
                    value,
                    at,
                    is_transactional: false,
                    is_weak: true,
                    is_copy: false,
                });
            }
        }
        self.contents = contents;
    }
}

/// Identifies a log among those of all clusters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogKey {
    pub cluster: usize,
    /// The index of the log in the cluster's model.
    pub(super) index: usize,
}

/// The model of a log, with its history.
#[derive(Debug, Clone, Copy)]
pub struct SiteLog<'a> {
    pub key: LogKey,
    pub(super) model: &'a LogModel,
    pub history: &'a LogHistory,
}

impl Deref for SiteLog<'_> {
    type Target = LogModel;

    fn deref(&self) -> &LogModel {
        self.model
    }
}

impl<'a> SiteLog<'a> {
    /// Returns the batches that any leader has appended and that end after this offset, by leader epoch and offset.
    pub fn batches_from(self, offset: Offset) -> impl DoubleEndedIterator<Item = &'a AppendedBatch> {
        let epochs = self.model.appends_by_epoch.values().map(|appends| &appends.batches);
        epochs.flat_map(move |all| &all[all.partition_point(|batch| batch.end() <= offset)..])
    }

    /// Returns when a new leader or the deletion of the log first removed this offset after `since`.
    pub fn truncated_at(self, offset: Offset, since: Instant) -> Option<Instant> {
        let leaders = self.history.leaders.iter().filter(|(_, offsets)| offsets.start <= offset);
        leaders.map(|((_, at), _)| *at).chain(self.history.deleted_at).find(|at| *at > since)
    }

    /// Returns when a leader began without a record that an earlier one had appended at this offset.
    pub fn reused_at(self, offset: Offset) -> Option<Instant> {
        let mut later =
            self.history.leaders.iter().skip_while(|(_, offsets)| !offsets.contains(&offset)).skip(1);
        later.find(|(_, offsets)| offsets.start <= offset).map(|((_, began), _)| *began)
    }

    /// Returns the content that an offset has at the end of the run.
    pub fn digest_at(self, offset: Offset) -> Option<&'a RecordDigest> {
        let digests = &self.history.digests;
        digests.get(digests.binary_search_by_key(&offset, |digest| digest.offset).ok()?)
    }

    /// Returns whether consumers may have read another record at this offset than the one that it has now.
    pub fn is_rewritten(self, offset: Offset) -> bool {
        !self.forks.is_empty() && self.reused_at(offset).is_some()
    }

    /// Returns the record that an offset has at the end of the run.
    pub fn value_at(self, offset: Offset) -> Option<Value> {
        self.history.contents.as_ref()?.value_at(offset)
    }

    /// Returns whether a record that was acknowledged at this offset has survived every leader change.
    pub fn has_kept(self, offset: Offset, value: Value) -> bool {
        match self.value_at(offset) {
            Some(held) => held == value,
            None if offset < self.committed.end() => !self.is_rewritten(offset),
            None => self.batches_from(offset).next().is_some() && self.reused_at(offset).is_none(),
        }
    }

    /// Like [`Self::has_kept`]. A record that only its leader had is not known to have survived if its offset was
    /// reused, and has been deleted since.
    pub fn has_kept_acked(self, ack: &Ack) -> bool {
        self.has_kept(ack.offset, ack.value)
            && !(ack.is_weak && self.value_at(ack.offset).is_none() && self.reused_at(ack.offset).is_some())
    }

    /// Returns whether compaction has removed the record at this offset from any replica. Each replica has its
    /// own cleaner, so the last leader may still have a record that an earlier one did not serve.
    pub fn is_compacted_at(self, offset: Offset) -> bool {
        let is_gone_at_end = offset < self.compacted.end && self.value_at(offset).is_none();
        is_gone_at_end || self.compacted.next_retained(offset) > offset
    }

    /// Returns when the log start offset passed this offset, or else when the log was deleted.
    pub fn removed_at(self, offset: Offset) -> Option<Instant> {
        self.history.starts.passed_at(offset).or(self.history.deleted_at)
    }

    /// Returns whether the record at this offset is in an aborted transaction.
    pub fn is_aborted(self, offset: Offset) -> bool {
        self.aborted_between(offset, offset + 1) > 0
    }

    /// Returns the producer id of the newest record at this offset, if it has one.
    pub fn producer_at(self, offset: Offset) -> Option<ProducerId> {
        let mut epochs = self.appends_by_epoch.values().rev().map(|appends| &appends.batches);
        let batch = epochs.find_map(|all| {
            all.get(all.partition_point(|batch| batch.end() <= offset)).filter(|batch| batch.base <= offset)
        })?;
        Some(batch.producer_id).filter(|id| *id >= 0 && !batch.is_control)
    }

    /// Returns the later markers of the producer of the record at this offset, on any branch.
    fn markers_after(self, offset: Offset) -> impl Iterator<Item = &'a AppendedBatch> {
        let producer = self.producer_at(offset);
        self.batches_from(offset).filter(move |batch| batch.is_control && Some(batch.producer_id) == producer)
    }

    /// Returns whether consumers may have seen a marker for the record at this offset that the log has lost since.
    pub fn has_lost_marker(self, offset: Offset) -> bool {
        self.markers_after(offset).next().is_some_and(|marker| self.is_rewritten(marker.base))
    }

    /// Returns whether the record at this offset is in a committed transaction.
    pub fn is_committed(self, offset: Offset) -> bool {
        let is_decided = self
            .markers_after(offset)
            .any(|marker| self.committed.has_hash_at(marker.end(), marker.hash))
            || self.producer_at(offset).is_some_and(|producer| self.history.committing.contains(&producer));
        is_decided && !self.is_aborted(offset)
    }
}
