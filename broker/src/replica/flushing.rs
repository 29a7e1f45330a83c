//! What of a broker's partitions becomes durable, and when: flushes, checkpoints, the end in order.

use crate::collections::{VecMap, VecSet};
use crate::ids::{Offset, TopicPartition};
use crate::io::{Disk, DiskError, SyncToken};
use crate::log::{CLEANED_ENDS, PartitionLog};
use crate::replica::checkpoints::{Checkpoint, HIGH_WATERMARKS, RECOVERY_POINTS, write_marker};
use crate::replica::partitions::Partitions;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;

/// What is on its way to the disk.
#[derive(Debug)]
pub(super) struct Flushing {
    high_watermarks: Checkpoint,
    recovery_points: Checkpoint,
    cleaned_ends: Checkpoint,
    /// Syncs of checkpoints and of the marker.
    files: VecSet<SyncToken>,
    /// Logs being flushed, and the end that must become durable before the recovery points are written down.
    ends: VecMap<PartitionKey, Offset>,
    /// Which log has asked for which sync, as of the last time when a sync came that nobody here knew.
    owners: VecMap<SyncToken, PartitionKey>,
    /// After a shutdown: everything is flushed, and the marker written.
    is_over: bool,
}

impl Default for Flushing {
    fn default() -> Self {
        Flushing {
            high_watermarks: Checkpoint::new(HIGH_WATERMARKS),
            recovery_points: Checkpoint::new(RECOVERY_POINTS),
            cleaned_ends: Checkpoint::new(CLEANED_ENDS),
            files: VecSet::new(),
            ends: VecMap::new(),
            owners: VecMap::new(),
            is_over: false,
        }
    }
}

impl Flushing {
    /// A sync finished. Returns the partition whose log was waiting for it (`flush.messages`).
    pub fn synced(
        &mut self,
        partitions: &mut Partitions,
        token: SyncToken,
        result: &Result<(), DiskError>,
        scope: &mut Scope<'_>,
    ) -> Option<PartitionKey> {
        let is_file = self.files.remove(&token);
        let key = if is_file { None } else { self.owner_of(partitions, token) };
        if key.is_none() && !is_file {
            return None;
        }
        if let Err(error) = result {
            scope.out.halt(format!("failed to sync the log directory: {error}"));
        }
        key.filter(|key| self.log_synced(partitions, *key, token, result, scope))
    }

    /// The log that asked for a sync. Logs ask in many places, so they are asked back, all at once: when many syncs are under
    /// way, the answer lasts for many.
    fn owner_of(&mut self, partitions: &Partitions, token: SyncToken) -> Option<PartitionKey> {
        if !self.owners.contains_key(&token) {
            let syncs =
                partitions.logs().flat_map(|(key, log)| log.expected_syncs().map(|sync| (sync, *key)));
            self.owners = syncs.collect();
        }
        self.owners.remove(&token)
    }

    /// Tells a log of its sync; was it waiting for a flush?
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
        if let Err(error) = log.remove_dead_segments(scope.disk) {
            scope.out.halt(format!("failed to remove old segments of {}: {error}", log.id()));
        }
        let target = self.ends.get(&key).map(|end| (*end).min(log.log_end_offset()));
        // A clean shutdown also waits for what moves no recovery point: truncations, directory entries.
        let is_done = target.is_some_and(|end| log.recovery_point() >= end)
            && (!is_stopping || log.flush(scope.disk).is_none());
        if is_done {
            self.ends.remove(&key);
            if self.ends.is_empty() {
                self.flushed_all(partitions, scope.disk, scope.out);
            }
        }
        was_awaited
    }

    /// Asks for every log to be made durable; the recovery points are written down when that is done.
    pub fn flush_all(&mut self, partitions: &mut Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        self.ends.clear();
        for (key, log) in partitions.logs_mut() {
            if log.flush(disk).is_some() {
                self.ends.insert(*key, log.log_end_offset());
            }
        }
        if self.ends.is_empty() {
            self.flushed_all(partitions, disk, out);
        }
    }

    fn flushed_all(&mut self, partitions: &Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        let points = offsets(partitions, PartitionLog::recovery_point);
        let written = self.recovery_points.write(points, disk);
        self.note_file(written, out);
        if partitions.is_stopping() && !self.is_over {
            self.is_over = true;
            self.write_high_watermarks(partitions, disk, out);
            let marker = write_marker(partitions.broker_epoch(), disk).map(Some);
            self.note_file(marker, out);
        }
    }

    /// Writes the high watermarks down, if one has moved.
    pub fn write_high_watermarks(&mut self, partitions: &Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        let offsets = offsets(partitions, PartitionLog::high_watermark);
        let written = self.high_watermarks.write(offsets, disk);
        self.note_file(written, out);
    }

    /// Writes down how far logs are compacted, if that has changed.
    pub fn write_cleaned_ends(&mut self, partitions: &Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        let ends = partitions
            .logs()
            .filter(|(_, log)| log.has_gaps())
            .map(|(_, log)| (log.id().partition.clone(), log.first_dirty_offset()));
        let written = self.cleaned_ends.write(ends.collect(), disk);
        self.note_file(written, out);
    }

    fn note_file(&mut self, written: Result<Option<SyncToken>, DiskError>, out: &mut Outbox) {
        match written {
            Ok(token) => self.files.extend(token),
            Err(error) => out.halt(format!("failed to write a checkpoint: {error}")),
        }
    }

    /// After a shutdown: is everything, the marker included, durable?
    pub fn is_stopped(&self) -> bool {
        self.is_over && self.files.is_empty()
    }
}

fn offsets(partitions: &Partitions, of: impl Fn(&PartitionLog) -> Offset) -> VecMap<TopicPartition, Offset> {
    partitions.logs().map(|(_, log)| (log.id().partition.clone(), of(log))).collect()
}
