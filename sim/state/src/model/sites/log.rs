//! One partition of one cluster, as far as the checks across clusters need it.

use std::collections::BTreeMap;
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
    pub is_compacted: bool,
    /// Whether a leader has started without committed records. The cluster's own checks decide whether it may.
    pub has_lost_commits: bool,
    /// The highest log start offset of any replica.
    pub start: Offset,
    /// Each value that `start` has had, with its time.
    starts: Vec<(Offset, Instant)>,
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
            is_compacted: false,
            has_lost_commits: false,
            start: 0,
            starts: Vec::new(),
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
                    self.has_lost_commits |= start < self.high_watermark;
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
            Observation::HighWatermark { to, .. } => self.has_lost_commits |= self.is_reused(to - 1),
            Observation::TransactionAborted { producer_id, first_offset, last_offset, .. } if is_leader => {
                let later =
                    self.batches.iter_mut().rev().take_while(|batch| batch.offsets.start >= first_offset);
                let own =
                    later.filter(|batch| batch.producer == producer_id && batch.offsets.start < last_offset);
                own.for_each(|batch| batch.is_aborted = true);
            }
            Observation::LogStartAdvanced { to, .. } if to > self.start => {
                self.start = to;
                self.starts.push((to, now));
            }
            Observation::CleaningBegan { .. } => self.is_compacted = true,
            _ => {}
        }
    }

    pub(super) fn on_deleted(&mut self, now: Instant) {
        self.is_deleted = true;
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
    fn is_reused(&self, offset: Offset) -> bool {
        let mut later = self.epochs.values().skip_while(|offsets| !offsets.contains(&offset)).skip(1);
        later.any(|offsets| offsets.start <= offset)
    }

    /// Returns whether consumers may have read another record at this offset than the one that it has now.
    pub fn is_rewritten(&self, offset: Offset) -> bool {
        self.has_lost_commits && self.is_reused(offset)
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

    /// Returns when the log start offset passed this offset, if it has.
    pub fn removed_at(&self, offset: Offset) -> Option<Instant> {
        Some(self.starts.get(self.starts.partition_point(|(start, _)| *start <= offset))?.1)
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
        self.has_lost_commits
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
