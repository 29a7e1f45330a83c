//! What of a broker's partitions becomes durable, and when: flushes, checkpoints, the end in order.

use crate::collections::VecMap;
use crate::ids::Offset;
use crate::io::{Disk, DiskError, SyncToken};
use crate::log::{CLEANED_ENDS, LogDir, PartitionLog};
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
    files: FileSyncs,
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
            files: FileSyncs::default(),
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
        let of_file = self.files.0.remove(&token);
        let key = if of_file.is_some() { None } else { self.owner_of(partitions, token) };
        if let Err(error) = result
            && let Some(log_dir) = of_file.or_else(|| Some(partitions.log_mut(&key?)?.log_dir()))
        {
            scope.out.fail(log_dir, format!("failed to sync the log directory: {error}"));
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
            scope.out.fail(log.log_dir(), format!("failed to remove old segments of {}: {error}", log.id()));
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

    /// A log directory has failed: nobody waits for it any more.
    pub fn give_up(&mut self, log_dir: LogDir, partitions: &mut Partitions, scope: &mut Scope<'_>) {
        self.files.0.retain(|_, of| *of != log_dir);
        if !self.ends.is_empty() {
            self.flush_all(partitions, scope.disk, scope.out);
        }
    }

    fn flushed_all(&mut self, partitions: &Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        self.files.write(&mut self.recovery_points, |log| Some(log.recovery_point()), partitions, disk, out);
        if partitions.is_stopping() && !self.is_over {
            self.is_over = true;
            self.write_high_watermarks(partitions, disk, out);
            for dir in partitions.log_dirs().online() {
                self.files.note(
                    dir.place,
                    write_marker(dir.place, partitions.broker_epoch(), disk).map(Some),
                    out,
                );
            }
        }
    }

    /// Writes the high watermarks down, if one has moved.
    pub fn write_high_watermarks(&mut self, partitions: &Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        self.files.write(&mut self.high_watermarks, |log| Some(log.high_watermark()), partitions, disk, out);
    }

    /// Writes down how far logs are compacted, if that has changed.
    pub fn write_cleaned_ends(&mut self, partitions: &Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        let end = |log: &PartitionLog| log.has_gaps().then(|| log.first_dirty_offset());
        self.files.write(&mut self.cleaned_ends, end, partitions, disk, out);
    }

    /// After a shutdown: is everything, the marker included, durable?
    pub fn is_stopped(&self) -> bool {
        self.is_over && self.files.0.is_empty()
    }
}

/// Syncs under way, and in which log directory.
#[derive(Debug, Default)]
struct FileSyncs(VecMap<SyncToken, LogDir>);

impl FileSyncs {
    /// Writes a checkpoint in each log directory, of the logs that lie there.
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
                .logs_in(dir.place)
                .filter_map(|log| Some((log.id().partition.clone(), offset(log)?)));
            self.note(dir.place, checkpoint.write(dir.place, offsets.collect(), disk), out);
        }
    }

    fn note(&mut self, log_dir: LogDir, written: Result<Option<SyncToken>, DiskError>, out: &mut Outbox) {
        match written {
            Ok(token) => self.0.extend(token.map(|token| (token, log_dir))),
            Err(error) => out.fail(log_dir, format!("failed to write a checkpoint: {error}")),
        }
    }
}
