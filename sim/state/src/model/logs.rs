//! Updates the model for log events: recovery, appends, truncations, commits and leader changes.

use std::ops::Range;

use broker::ids::{LeaderEpoch, Offset};
use broker::trace::{AppendRole, BatchSummary, LeaderView, TruncationReason};
use plan::HostId;
use plan::trace::TraceEvent;

use super::aborted::InheritedBatches;
use super::{
    AppendedBatch, EpochAppends, Fork, HashChain, LogModel, LogStartAdvance, LostTail, RecoveredLog, Replica,
};
use crate::{Model, ModelStep};

impl LogModel {
    /// Notes that an earlier run has deleted the start of a replica, so that the hashes of the replicas cover different
    /// offsets.
    fn unanchor(&mut self) {
        self.has_unknown_prefix = true;
        self.committed.unanchor();
        for replica in self.replicas.values_mut() {
            replica.chain.unanchor();
        }
    }

    /// Notes a replica that an earlier run has left, whose local log begins at `local_start`.
    fn inherit(&mut self, local_start: Offset, batches: &[BatchSummary]) {
        // Only committed records are deleted from a disk.
        self.max_high_watermark = self.max_high_watermark.max(local_start);
        let end = batches.last().map_or(local_start, |last| last.last_offset + 1);
        if self.appends_by_epoch.is_empty() && self.replicas.values().all(|other| other.chain.end() < end) {
            self.inherited = InheritedBatches::new(batches);
        }
    }
}

impl Model {
    /// Finds out what the replicas have kept that lost their power or their disk, and have not been opened since.
    pub(crate) fn open_stopped_disks(&mut self, end: &crate::EndOfRun) {
        for (&host, stored) in end.disks.iter().filter(|_| !end.is_site_lost) {
            for index in 0..self.logs.len() {
                let log = &self.logs[index];
                let Some(replica) = log.replica(host).filter(|replica| replica.power_loss.is_some()) else {
                    continue;
                };
                if log.is_deleted || log.id.partition.topic.starts_with("__") {
                    continue;
                }
                let stored = stored.iter().find(|stored| stored.id == log.id);
                let offsets = stored.map_or(0..0, |stored| stored.offsets.clone());
                let batches = stored.map_or(&[][..], |stored| &stored.batches);
                let high_watermark = replica.high_watermark.min(offsets.end);
                self.on_log_opened(index, host, offsets, high_watermark, batches, &mut ModelStep::default());
                self.logs[index].replica_mut(host).is_closed = true;
            }
        }
    }

    pub(super) fn on_log_opened(
        &mut self,
        index: usize,
        host: HostId,
        offsets: Range<Offset>,
        high_watermark: Offset,
        batches: &[BatchSummary],
        step: &mut ModelStep,
    ) {
        let Range { start: log_start, end: log_end } = offsets;
        let was_orderly = self.hosts[host.0 as usize].was_clean_shutdown;
        let log = &mut self.logs[index];
        // Batches below the log start offset are not part of the log, even if they are still in its files.
        let batches = &batches[batches.partition_point(|batch| batch.last_offset < log_start)..];
        let local_start = log.remote.recovered_start.take().unwrap_or(log_start);
        let first = batches.first().map_or(local_start, |batch| batch.base_offset);
        let previous_chain = log.replica(host).map(|replica| &replica.chain);
        let mut chain = HashChain::starting_at(first, previous_chain.into_iter().chain([&log.committed]));
        let has_replica = log.replicas.contains_key(&host);
        if !has_replica && self.config.has_external_clients && !chain.is_anchored() {
            log.unanchor();
        }
        if log.compacted.predates_run || log.has_unknown_prefix {
            chain.unanchor();
        }
        chain.reserve_for(batches.len());
        for batch in batches {
            log.append_original(&mut chain, batch);
        }
        if let Some(replica) = log.replica(host).filter(|previous| {
            log.is_removed(chain.end(), log_end) && previous.chain.has_hash_at(chain.end(), chain.hash())
        }) {
            chain.extend_from(&replica.chain, log_end);
        }
        if chain.hash_at(log.committed.merged_end()).is_some() {
            chain.merge(log.committed.merged_end());
        }
        if !has_replica && self.config.has_external_clients {
            log.inherit(local_start, batches);
            self.has_inherited_logs |= log_end > 0;
        }
        let replica = log.replica_mut(host);
        if !has_replica {
            *replica = Replica {
                chain,
                start: log_start,
                local_start,
                high_watermark,
                flushed: log_end,
                ..Replica::default()
            };
            return;
        }
        replica.start = log_start;
        replica.is_offline = false;
        replica.is_closed = false;
        replica.local_start = local_start;
        let before_end = replica.chain.end();
        let flushed = replica.flushed;
        let power_loss = replica.power_loss.take();
        let unchanged_end = chain.divergence_offset(&replica.chain);
        // A truncation is durable only once it is synced. A power loss may bring back the truncated records,
        // even if the broker has restarted since.
        let former =
            if power_loss.is_some() { std::mem::take(&mut replica.before_truncations) } else { Vec::new() };
        let common_end =
            former.iter().map(|before| chain.divergence_offset(before)).fold(unchanged_end, Offset::max);
        step.reopened = Some(RecoveredLog {
            previous_end: before_end,
            flushed,
            unchanged_end,
            common_end,
            is_power_loss: power_loss.is_some(),
        });
        if let Some((event, at)) = power_loss
            && unchanged_end < before_end
        {
            // Merge with what the replica lost earlier and has not re-fetched.
            let before =
                replica.lost.as_ref().map_or((unchanged_end, before_end), |lost| (lost.from, lost.to));
            let from = before.0.min(unchanged_end);
            let to = before.1.max(before_end);
            replica.lost = Some(LostTail { from, to, event, at, is_last_in_sync: None });
        }
        // Whatever is there after a power loss or a clean shutdown is durable.
        replica.flushed = if power_loss.is_some() || was_orderly { log_end } else { flushed.min(log_end) };
        replica.high_watermark = high_watermark;
        replica.first_unstable_offset = None;
        let before = std::mem::replace(&mut replica.chain, chain);
        if unchanged_end < before_end {
            log.keep_former_chains(former.into_iter().chain([before]));
        }
    }

    pub(super) fn on_append(
        &mut self,
        event: &TraceEvent,
        index: usize,
        host: HostId,
        role: AppendRole,
        batch: &BatchSummary,
        step: &mut ModelStep,
    ) {
        let log = &mut self.logs[index];
        match role {
            AppendRole::Follower => log.align_below_log_start(host),
            AppendRole::Leader(_) => log.progress.record_leader_append(event.at),
        }
        let mut chain = std::mem::take(&mut log.replica_mut(host).chain);
        let mut before = chain.end();
        let epoch = chain.last_epoch();
        if role == AppendRole::Follower {
            log.record_missed_markers(host, before, batch);
            let gap_from = before;
            before = log.append_original(&mut chain, batch);
            if gap_from < batch.base_offset {
                log.compacted
                    .replication_gaps
                    .entry(host)
                    .or_default()
                    .insert_range(gap_from, batch.base_offset);
            }
        } else {
            chain.push(batch);
        }
        step.appended_at = Some((before, epoch));
        let hash = chain.hash();
        let replica = log.replica_mut(host);
        replica.chain = chain;
        let end = replica.chain.end();
        let is_anchored = replica.chain.is_anchored();
        replica.lost.take_if(|lost| end >= lost.to);
        match role {
            AppendRole::Leader(epoch) => {
                let appends = log.appends_by_epoch.entry(epoch).or_insert_with(|| EpochAppends {
                    leader: host,
                    batches: Vec::new(),
                    rewritten_from: None,
                    resumes_at: None,
                });
                if appends.leader != host {
                    step.other_leader = Some(appends.leader);
                    return;
                }
                let base = batch.base_offset;
                let producer_id = batch.producer_id;
                let above = appends.batches.partition_point(|appended| appended.end() <= base);
                if let Some(appended) = appends.batches.get(above) {
                    let is_resumed = appends.resumes_at.take() == Some(base);
                    step.matches_leader =
                        if is_resumed { None } else { Some(appended.base == base && appended.hash == hash) };
                    appends.batches.truncate(above);
                }
                let records = u32::try_from(batch.last_offset + 1 - base).unwrap_or(0);
                let BatchSummary { producer_epoch, is_control, bytes, max_timestamp, .. } = *batch;
                appends.batches.push(AppendedBatch {
                    base,
                    hash,
                    records,
                    producer_id,
                    producer_epoch,
                    is_control,
                    bytes,
                    max_timestamp,
                });
            }
            AppendRole::Follower => {
                if is_anchored && let Some(appends) = log.appends_by_epoch.get(&batch.leader_epoch) {
                    // Merged batches are compared where the last of them ends.
                    let matches = appends.ending_at(end).map(|appended| appended.hash == hash);
                    step.matches_leader = matches.or((end > log.summary.end).then_some(false));
                }
            }
        }
    }

    pub(super) fn on_truncation(&mut self, index: usize, host: HostId, to: Offset, reason: TruncationReason) {
        let log = &mut self.logs[index];
        // A log that ends at an offset that was no batch boundary has been reset to start there (KIP-107).
        let is_merged = log
            .replica(host)
            .is_some_and(|replica| to < replica.chain.merged_end() && replica.chain.batch_boundary(to) < to);
        let is_at_boundary =
            is_merged || log.replica(host).is_none_or(|replica| replica.chain.batch_boundary(to) == to);
        let is_reset = matches!(
            reason,
            TruncationReason::OutOfRange
                | TruncationReason::MovedToTieredStorage
                | TruncationReason::Snapshot
        ) || !is_at_boundary;
        let rebuilt =
            if is_reset || is_merged { Some(HashChain::starting_at(to, [&log.committed])) } else { None };
        let replica = log.replica_mut(host);
        replica.remember_truncation(replica.chain.clone());
        match rebuilt {
            Some(chain) => replica.chain = chain,
            None => replica.chain.truncate(to),
        }
        if is_reset {
            // The deletion of the old segments can be durable before the new one is.
            replica.flushed = replica.flushed.min(replica.start);
            replica.start = to;
        }
        replica.local_start = replica.local_start.min(to);
        // A snapshot is on disk and committed before it takes the log's place.
        let is_snapshot = reason == TruncationReason::Snapshot;
        replica.flushed = if is_snapshot { to } else { replica.flushed.min(to) };
        replica.high_watermark = if is_snapshot { to } else { replica.high_watermark.min(to) };
        replica.lost.take_if(|lost| is_snapshot && to >= lost.to);
    }

    pub(super) fn committed(
        &mut self,
        index: usize,
        host: HostId,
        to: Offset,
        view: &LeaderView,
        step: &mut ModelStep,
    ) {
        let log = &mut self.logs[index];
        let is_metadata = log.id.is_metadata();
        let is_current = if is_metadata {
            view.leader_epoch >= log.newest_epoch
        } else {
            view.leader_epoch == log.newest_epoch
        };
        if !is_current {
            return self.on_stale_leader_high_watermark(index, host, to, view.leader_epoch, step);
        }
        if is_metadata {
            log.newest_epoch = view.leader_epoch;
        }
        step.is_current_leader = true;
        let LogModel { replicas, committed, .. } = log;
        let Some(replica) = replicas.get(&host) else { return };
        let below = committed.batch_boundary(to.min(committed.end()));
        let is_comparable = replica.chain.is_anchored() && committed.is_anchored();
        let mut fork = None;
        if is_comparable && replica.chain.hash_at(below) != committed.hash_at(below) {
            let common = replica.chain.divergence_offset(committed);
            step.conflict = Some(common);
            fork = committed.last_epoch().map(|epoch| Fork { offsets: common..committed.end(), epoch });
            committed.truncate(common);
        }
        committed.extend_from(&replica.chain, to);
        step.fork = fork.map(|fork| log.fork(fork));
        if log.unclean_election.as_ref().is_some_and(|unclean| view.leader_epoch >= unclean.epoch) {
            log.unclean_election = None;
        }
    }

    /// Records that a stale leader advanced its high watermark, which clients can still observe. The records
    /// are committed if the successor has them or has yet to take over after a clean election. Otherwise they
    /// are on a discarded branch.
    fn on_stale_leader_high_watermark(
        &mut self,
        index: usize,
        host: HostId,
        to: Offset,
        epoch: LeaderEpoch,
        step: &mut ModelStep,
    ) {
        let log = &mut self.logs[index];
        let is_last = epoch == log.takeover.started_epoch && log.unclean_election.is_none();
        // The partition may have lost its next leader already.
        let successor = log.last_leader.and_then(|leader| self.cluster.host_of(leader));
        let LogModel { replicas, committed, .. } = log;
        let Some(Replica { chain, .. }) = replicas.get(&host) else { return };
        let shared = successor
            .and_then(|host| replicas.get(&host))
            .map_or(0, |replica| replica.chain.divergence_offset(chain));
        if chain.contains(committed) && (is_last || shared >= to) {
            committed.extend_from(chain, to);
        }
        let common = chain.divergence_offset(committed);
        let end = chain.batch_boundary(to);
        if common < end && chain.is_anchored() && committed.is_anchored() && !log.id.is_metadata() {
            step.fork = Some(log.fork(Fork { offsets: common..end, epoch }));
        }
    }

    /// Records in `step` whether a new leader of the metadata quorum lacks committed records.
    pub(super) fn on_quorum_leader(&mut self, host: HostId, epoch: LeaderEpoch, step: &mut ModelStep) {
        let Some((_, log)) = self.metadata_log() else { return };
        let lacks = log.replica(host).is_none_or(|replica| !replica.chain.contains(&log.committed));
        let is_elected = epoch >= log.newest_epoch || self.cluster.may_elect_again(epoch);
        step.is_quorum_incomplete = is_elected && log.committed.end() > 0 && lacks;
    }

    /// Records the loss of any committed records that a new partition leader lacks. Its log is the reference
    /// from here on, so that each loss is reported once.
    pub(super) fn on_become_leader(
        &mut self,
        index: usize,
        host: HostId,
        epoch: LeaderEpoch,
        step: &mut ModelStep,
    ) {
        let node = self.node_of(host);
        let log = &mut self.logs[index];
        if self.cluster.is_zookeeper_broker(host) {
            log.resume_epoch(host, epoch);
        }
        // A new ZooKeeper controller first sends the state that it has read, and then a new epoch for each dead
        // follower. The leader of all these epochs takes over with the first.
        let is_newest = (epoch == log.newest_epoch
            || epoch < log.newest_epoch && self.cluster.is_zookeeper_broker(host))
            && (epoch..=log.newest_epoch).all(|epoch| log.leaders.get(&epoch).copied() == node);
        let LogModel { replicas, committed, .. } = log;
        if !is_newest {
            return;
        }
        let Some(replica) = replicas.get(&host) else { return };
        let mut loss = None;
        if !replica.chain.contains(committed) {
            let from = replica.chain.divergence_offset(committed);
            loss = Some(Fork {
                offsets: from..committed.end(),
                epoch: committed.last_epoch().unwrap_or(epoch - 1),
            });
            let is_merged = from < committed.merged_end();
            committed.truncate(from);
            if committed.end() < from {
                // The new leader's log begins within a batch of the old one, or ends within merged batches.
                *committed = HashChain::starting_at(from, is_merged.then_some(&replica.chain));
            }
        }
        // The new leader may never report again what it learned to be committed as a follower.
        committed.extend_from(&replica.chain, replica.high_watermark);
        step.fork = loss.map(|fork| log.fork(fork));
        step.takeover = Some(host);
    }

    /// Records that the log start offset on `host` advanced to `to`, and whether retention caused it.
    pub(super) fn on_log_start_advanced(
        &mut self,
        event: &TraceEvent,
        index: usize,
        host: HostId,
        to: Offset,
        step: &mut ModelStep,
    ) {
        let is_by_retention = self.expiring.take() == Some((index, host));
        let log = &mut self.logs[index];
        if log.id.is_metadata() || to <= log.start {
            return;
        }
        step.deletion =
            Some(LogStartAdvance { from: std::mem::replace(&mut log.start, to), to, is_by_retention });
        let description =
            format!("{} on {}: the log start offset advances to {to}", self.logs[index].id, self.name(host));
        self.record_evidence(event, Some(index), description);
    }
}
