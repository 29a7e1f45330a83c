//! Durability of a broker's partitions: log flushes, checkpoints and clean shutdown.

use crate::collections::VecMap;
use crate::ids::Offset;
use crate::io::{Disk, DiskError, SyncToken};
use crate::log::{CLEANER_OFFSETS, LogDir, PartitionLog};
use crate::replica::checkpoints::{Checkpoint, HIGH_WATERMARKS, RECOVERY_POINTS, write_marker};
use crate::replica::partitions::Partitions;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;

/// The broker's in-flight log flushes and checkpoint writes.
#[derive(Debug)]
pub(super) struct FlushManager {
    high_watermarks: Checkpoint,
    recovery_points: Checkpoint,
    cleaner_offsets: Checkpoint,
    /// In-flight syncs of checkpoints and of the clean shutdown marker.
    files: FileSyncs,
    /// The logs being flushed, each with the offset that must be durable before the recovery point checkpoint
    /// is written.
    ends: VecMap<PartitionKey, Offset>,
    /// A cache of which log requested which sync, rebuilt whenever an unknown sync completes.
    owners: VecMap<SyncToken, PartitionKey>,
    /// Whether the final flush of a shutdown has completed and the clean shutdown marker was written.
    is_marker_written: bool,
    /// The [`sum`] of the high watermarks at their last checkpoint.
    checkpointed_sum: Offset,
    /// The [`sum`] of the recovery points at their last checkpoint.
    recovery_point_sum: Offset,
}

/// Returns the sum of an offset over all logs. Offsets only grow in steady state, so an equal sum means that none
/// has changed.
fn sum(partitions: &Partitions, offset: impl Fn(&PartitionLog) -> Offset) -> Offset {
    partitions.logs().map(|(_, log)| offset(log)).fold(0, Offset::wrapping_add)
}

/// Writes the log start offsets that have advanced.
pub(super) fn write_log_starts(partitions: &mut Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
    for (_, log) in partitions.logs_mut() {
        if let Err(error) = log.checkpoint_log_start(disk) {
            out.fail_log_dir(
                log.log_dir(),
                format!("failed to write the log start offset of {}", log.id()),
                error,
            );
        }
    }
}

impl Default for FlushManager {
    fn default() -> Self {
        FlushManager {
            high_watermarks: Checkpoint::new(HIGH_WATERMARKS),
            recovery_points: Checkpoint::new(RECOVERY_POINTS),
            cleaner_offsets: Checkpoint::new(CLEANER_OFFSETS),
            files: FileSyncs::default(),
            ends: VecMap::new(),
            owners: VecMap::new(),
            is_marker_written: false,
            checkpointed_sum: -1,
            recovery_point_sum: -1,
        }
    }
}

impl FlushManager {
    /// Handles a completed sync. Returns its partition if that log was waiting for a flush required by
    /// `flush.messages`.
    pub fn on_synced(
        &mut self,
        partitions: &mut Partitions,
        token: SyncToken,
        result: &Result<(), DiskError>,
        scope: &mut Scope<'_>,
    ) -> Option<PartitionKey> {
        let of_file = self.files.0.remove(&token);
        let key = if of_file.is_some() { None } else { self.owner_of(partitions, token) };
        if let Err(error) = result
            && let Some(log_dir) = of_file.or_else(|| Some(partitions.log_mut(&key?)?.log_dir()))
        {
            scope.out.fail_log_dir(log_dir, "failed to sync the log directory", error);
        }
        key.filter(|key| self.log_synced(partitions, *key, token, result, scope))
    }

    /// Returns the partition whose log requested a sync. Logs request syncs in many places, so on a cache
    /// miss all logs are queried at once, which serves all syncs then in flight.
    fn owner_of(&mut self, partitions: &Partitions, token: SyncToken) -> Option<PartitionKey> {
        if !self.owners.contains_key(&token) {
            let syncs = partitions.logs().flat_map(|(key, log)| log.pending_syncs().map(|sync| (sync, *key)));
            self.owners = syncs.collect();
        }
        self.owners.remove(&token)
    }

    /// Passes a completed sync to its log. Returns whether the log was waiting for a flush required by
    /// `flush.messages`.
    fn log_synced(
        &mut self,
        partitions: &mut Partitions,
        key: PartitionKey,
        token: SyncToken,
        result: &Result<(), DiskError>,
        scope: &mut Scope<'_>,
    ) -> bool {
        let is_stopping = partitions.is_stopping();
        let Some(log) = partitions.log_mut(&key) else { return false };
        let was_awaited = log.awaits_flush();
        log.on_synced(token, result, scope.out);
        if let Err(error) = log.delete_obsolete_segments(scope.disk, scope.out) {
            scope.out.fail_log_dir(
                log.log_dir(),
                format!("failed to remove old segments of {}", log.id()),
                error,
            );
        }
        let target = self.ends.get(&key).map(|end| (*end).min(log.log_end_offset()));
        // A clean shutdown also waits for changes that do not advance the recovery point: truncations and
        // directory entries.
        let is_done = target.is_some_and(|end| log.recovery_point() >= end)
            && (!is_stopping || log.flush(scope.disk).is_none());
        if is_done {
            self.ends.remove(&key);
            if self.ends.is_empty() {
                self.on_all_flushed(partitions, scope.disk, scope.out);
            }
        }
        was_awaited
    }

    /// Flushes every log. The recovery point checkpoint is written when all flushes have completed.
    pub fn flush_all(&mut self, partitions: &mut Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        self.ends.clear();
        for (key, log) in partitions.logs_mut() {
            if log.flush(disk).is_some() {
                self.ends.insert(*key, log.log_end_offset());
            }
        }
        if self.ends.is_empty() {
            self.on_all_flushed(partitions, disk, out);
        }
    }

    /// Stops waiting for the syncs of a failed log directory.
    pub fn on_log_dir_failed(&mut self, log_dir: LogDir, partitions: &mut Partitions, scope: &mut Scope<'_>) {
        self.files.0.retain(|_, of| *of != log_dir);
        if !self.ends.is_empty() {
            self.flush_all(partitions, scope.disk, scope.out);
        }
    }

    fn on_all_flushed(&mut self, partitions: &Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        self.write_recovery_points(partitions, disk, out);
        if partitions.is_stopping() && !self.is_marker_written {
            self.is_marker_written = true;
            self.write_high_watermarks(partitions, disk, out);
            for dir in partitions.log_dirs().online() {
                self.files.note(
                    dir.log_dir,
                    write_marker(dir.log_dir, partitions.broker_epoch(), disk).map(Some),
                    out,
                );
            }
        }
    }

    /// Writes the recovery point checkpoint if any recovery point has changed.
    pub fn write_recovery_points(&mut self, partitions: &Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        self.recovery_point_sum = sum(partitions, PartitionLog::recovery_point);
        self.files.write(&mut self.recovery_points, |log| Some(log.recovery_point()), partitions, disk, out);
    }

    /// Returns whether no recovery point has advanced since the last checkpoint.
    pub fn has_written_recovery_points(&self, partitions: &Partitions) -> bool {
        self.recovery_point_sum == sum(partitions, PartitionLog::recovery_point)
    }

    /// Writes the high watermark checkpoint if any high watermark has changed.
    pub fn write_high_watermarks(&mut self, partitions: &Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        self.checkpointed_sum = sum(partitions, PartitionLog::high_watermark);
        self.files.write(&mut self.high_watermarks, |log| Some(log.high_watermark()), partitions, disk, out);
    }

    /// Returns whether no high watermark has advanced since the last checkpoint.
    pub fn has_written_high_watermarks(&self, partitions: &Partitions) -> bool {
        self.checkpointed_sum == sum(partitions, PartitionLog::high_watermark)
    }

    /// Writes the cleaner offset checkpoint if it has changed.
    pub fn write_cleaner_offsets(&mut self, partitions: &Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        let end = |log: &PartitionLog| log.has_gaps().then(|| log.first_dirty_offset());
        self.files.write(&mut self.cleaner_offsets, end, partitions, disk, out);
    }

    /// Returns whether shutdown is complete, meaning that everything, including the clean shutdown marker, is
    /// durable.
    pub fn is_stopped(&self) -> bool {
        self.is_marker_written && self.files.0.is_empty()
    }
}

/// In-flight syncs, each with its log directory.
#[derive(Debug, Default)]
struct FileSyncs(VecMap<SyncToken, LogDir>);

impl FileSyncs {
    /// Writes a checkpoint file in each online log directory, covering the logs in that directory.
    fn write(
        &mut self,
        checkpoint: &mut Checkpoint,
        offset: impl Fn(&PartitionLog) -> Option<Offset>,
        partitions: &Partitions,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        for dir in partitions.log_dirs().online() {
            let offsets = partitions
                .logs_in(dir.log_dir)
                .filter_map(|log| Some((log.id().partition.clone(), offset(log)?)));
            self.note(dir.log_dir, checkpoint.write(dir.log_dir, offsets.collect(), disk), out);
        }
    }

    fn note(&mut self, log_dir: LogDir, written: Result<Option<SyncToken>, DiskError>, out: &mut Outbox) {
        match written {
            Ok(token) => self.0.extend(token.map(|token| (token, log_dir))),
            Err(error) => out.fail_log_dir(log_dir, "failed to write a checkpoint", error),
        }
    }
}
