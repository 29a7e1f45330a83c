//! What of a broker's partitions becomes durable, and when: flushes, checkpoints, the end in order.

use crate::collections::{VecMap, VecSet};
use crate::ids::{Offset, TopicPartition};
use crate::io::{Disk, DiskError, SyncToken};
use crate::log::PartitionLog;
use crate::replica::checkpoints::{Checkpoint, HIGH_WATERMARKS, RECOVERY_POINTS, write_marker};
use crate::replica::manager::ReplicaManager;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;

/// What is on its way to the disk.
#[derive(Debug)]
pub(super) struct Flushing {
    high_watermarks: Checkpoint,
    recovery_points: Checkpoint,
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
            files: VecSet::new(),
            ends: VecMap::new(),
            owners: VecMap::new(),
            is_over: false,
        }
    }
}

impl ReplicaManager {
    /// A sync finished; one that was not asked for here is passed over. A disk that cannot sync ends the broker, as the failure of
    /// Kafka's last log directory does.
    pub fn handle_synced(&mut self, token: SyncToken, result: &Result<(), DiskError>, scope: &mut Scope<'_>) {
        let is_file = self.flushing.files.remove(&token);
        let key = if is_file { None } else { self.owner_of(token) };
        if key.is_none() && !is_file {
            return;
        }
        if let Err(error) = result {
            scope.out.halt(format!("failed to sync the log directory: {error}"));
        }
        if let Some(key) = key {
            self.log_synced(key, token, result, scope);
        }
    }

    /// The log that asked for a sync. Logs ask in many places, so they are asked back, all at once: when many syncs are under
    /// way, the answer lasts for many.
    fn owner_of(&mut self, token: SyncToken) -> Option<PartitionKey> {
        if !self.flushing.owners.contains_key(&token) {
            let syncs =
                self.partitions.logs().flat_map(|(key, log)| log.expected_syncs().map(|sync| (sync, *key)));
            self.flushing.owners = syncs.collect();
        }
        self.flushing.owners.remove(&token)
    }

    fn log_synced(
        &mut self,
        key: PartitionKey,
        token: SyncToken,
        result: &Result<(), DiskError>,
        scope: &mut Scope<'_>,
    ) {
        let is_stopping = self.partitions.is_stopping();
        let Some(log) = self.partitions.log_mut(&key) else { return };
        let was_awaited = log.awaits_flush();
        log.on_synced(token, result, scope.out);
        if let Err(error) = log.remove_dead_segments(scope.disk) {
            scope.out.halt(format!("failed to remove old segments of {}: {error}", log.id()));
        }
        let target = self.flushing.ends.get(&key).map(|end| (*end).min(log.log_end_offset()));
        // A clean shutdown also waits for what moves no recovery point: truncations, directory entries.
        let is_done = target.is_some_and(|end| log.recovery_point() >= end)
            && (!is_stopping || log.flush(scope.disk).is_none());
        if is_done {
            self.flushing.ends.remove(&key);
            if self.flushing.ends.is_empty() {
                self.flushed_all(scope.disk, scope.out);
            }
        }
        if was_awaited {
            self.go_on(key, scope);
        }
    }

    /// What `flush.messages` asked for is durable: the leader counts on it, a follower fetches on.
    fn go_on(&mut self, key: PartitionKey, scope: &mut Scope<'_>) {
        self.fetchers.touch(&self.partitions, &key);
        if self.partitions.get(&key).is_none() {
            return;
        }
        if self.partitions.advance_high_watermark(&key, scope) {
            self.settle(scope);
        }
        self.send_fetches(scope.now, scope.out);
    }

    /// Asks for every log to be made durable; the recovery points are written down when that is done.
    pub(super) fn flush_all(&mut self, disk: &mut dyn Disk, out: &mut Outbox) {
        self.flushing.ends.clear();
        for (key, log) in self.partitions.logs_mut() {
            if log.flush(disk).is_some() {
                self.flushing.ends.insert(*key, log.log_end_offset());
            }
        }
        if self.flushing.ends.is_empty() {
            self.flushed_all(disk, out);
        }
    }

    fn flushed_all(&mut self, disk: &mut dyn Disk, out: &mut Outbox) {
        let points = self.offsets(PartitionLog::recovery_point);
        let written = self.flushing.recovery_points.write(points, disk);
        self.note_file(written, out);
        if self.partitions.is_stopping() && !self.flushing.is_over {
            self.flushing.is_over = true;
            self.write_high_watermarks(disk, out);
            let marker = write_marker(self.partitions.broker_epoch(), disk).map(Some);
            self.note_file(marker, out);
        }
    }

    pub(super) fn write_high_watermarks(&mut self, disk: &mut dyn Disk, out: &mut Outbox) {
        let offsets = self.offsets(PartitionLog::high_watermark);
        let written = self.flushing.high_watermarks.write(offsets, disk);
        self.note_file(written, out);
    }

    fn offsets(&self, of: impl Fn(&PartitionLog) -> Offset) -> VecMap<TopicPartition, Offset> {
        self.partitions.logs().map(|(_, log)| (log.id().partition.clone(), of(log))).collect()
    }

    fn note_file(&mut self, written: Result<Option<SyncToken>, DiskError>, out: &mut Outbox) {
        match written {
            Ok(token) => self.flushing.files.extend(token),
            Err(error) => out.halt(format!("failed to write a checkpoint: {error}")),
        }
    }

    /// Ends cleanly: takes and copies nothing more, flushes everything, and when that is durable writes the checkpoints
    /// and the marker. See [`ReplicaManager::is_stopped`].
    ///
    /// Differs from Kafka: the marker waits for the flush to be durable, since syncs are asynchronous here.
    pub fn shutdown(&mut self, disk: &mut dyn Disk, out: &mut Outbox) {
        if !self.partitions.is_stopping() {
            self.partitions.stop();
            self.fetchers.stop(&self.partitions, out);
            self.flush_all(disk, out);
        }
    }

    /// After [`ReplicaManager::shutdown`]: is everything, the marker included, durable?
    pub fn is_stopped(&self) -> bool {
        self.flushing.is_over && self.flushing.files.is_empty()
    }
}
