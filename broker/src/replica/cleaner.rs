//! Schedules log compaction (`LogCleaner`): one log at a time, dirtiest first, with a backoff when none is
//! dirty.
//!
//! Limit (simulation): `log.cleaner.threads` is always 1.

use crate::collections::VecSet;
use crate::io::Disk;
use crate::log::{CleaningStatus, LogError, PartitionLog};
use crate::replica::flushing::FlushManager;
use crate::replica::internal::InternalTopics;
use crate::replica::partitions::Partitions;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::timing::Periodic;
use crate::trace::Observation;

/// Minimum backoff, so that time advances even with `log.cleaner.backoff.ms=0`. Not taken from Kafka.
const MIN_BACKOFF: Duration = Duration::from_millis(10);

/// The scheduler of log compaction on one broker.
#[derive(Debug, Default)]
pub(super) struct LogCleaner {
    /// The partition being cleaned.
    current: Option<PartitionKey>,
    /// Partitions marked uncleanable because their logs could not be read (KIP-346).
    uncleanable: VecSet<PartitionKey>,
    /// The time at which the log cleaner next runs, or `None` while no log needs the cleaner.
    next: Option<Instant>,
}

impl LogCleaner {
    /// Returns when [`run`](LogCleaner::run) must next be called.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.next
    }

    /// Returns whether a cleaning pass is in progress, which a completed sync may advance.
    pub fn is_busy(&self) -> bool {
        self.current.is_some()
    }

    /// Starts the cleaner once the broker has a compacted log. Logs of internal topics, which nearly every
    /// cluster has, count only after they have rolled.
    pub fn wake_if_needed(&mut self, partitions: &Partitions, internal: &InternalTopics, now: Instant) {
        let needs_cleaner = |(key, log): (&PartitionKey, &PartitionLog)| {
            partitions.is_cleanable(log) && (!internal.contains(&key.0) || log.has_rolled())
        };
        if self.next.is_none() && !partitions.is_stopping() && partitions.logs().any(needs_cleaner) {
            let backoff = partitions.config().cleaner_backoff;
            self.next = Some(partitions.timing.next_on_demand(Periodic::LogCleaner, backoff, now));
        }
    }

    /// Cleans logs until it has to wait. As in Kafka, the cleaner also applies retention to compacted logs.
    pub fn run(&mut self, partitions: &mut Partitions, flushing: &mut FlushManager, scope: &mut Scope<'_>) {
        self.next = Some(scope.now + partitions.config().cleaner_backoff.max(MIN_BACKOFF));
        loop {
            let key = self.current.or_else(|| self.dirtiest(partitions, scope.now));
            match key.map(|key| self.clean(key, partitions, scope)) {
                Some(CleaningStatus::Syncing) => return,
                Some(CleaningStatus::Throttled(until)) => return self.next = Some(until),
                Some(CleaningStatus::Finished) | None => self.current = None,
            }
            flushing.write_cleaner_offsets(partitions, scope.disk, scope.out);
            let is_cleanable = |(key, log): &(&PartitionKey, &PartitionLog)| {
                partitions.is_cleanable(log) && !self.uncleanable.contains(key)
            };
            let cleanable = partitions.logs().filter(is_cleanable).map(|(key, _)| *key).collect();
            partitions.apply_retention(cleanable, scope);
            if key.is_none() {
                return;
            }
        }
    }

    /// Stops the cleaner for broker shutdown, aborting any pass in progress.
    pub fn stop(&mut self, partitions: &mut Partitions, disk: &mut dyn Disk, out: &mut Outbox) {
        self.next = None;
        let log = self.current.take().and_then(|key| partitions.log_mut(&key));
        if let Some(log) = log
            && let Err(error) = log.abort_cleaning(disk)
        {
            out.fail_log_dir(log.log_dir(), "failed to stop the cleaner", error);
        }
    }

    /// Returns the log with the highest dirty ratio. Skips logs that were found at boot but are not hosted
    /// yet, because their configs are unknown.
    fn dirtiest(&self, partitions: &Partitions, now: Instant) -> Option<PartitionKey> {
        let logs = partitions.logs().filter(|(key, log)| {
            partitions.get(key).is_some() && !log.is_moving() && !self.uncleanable.contains(key)
        });
        logs.filter_map(|(key, log)| Some((log.dirty_range(now)?.ratio_ppm, *key))).max().map(|(_, key)| key)
    }

    fn clean(
        &mut self,
        key: PartitionKey,
        partitions: &mut Partitions,
        scope: &mut Scope<'_>,
    ) -> CleaningStatus {
        let Some(log) = partitions.log_mut(&key) else { return CleaningStatus::Finished };
        let dirty_range = if self.current.replace(key).is_none() { log.dirty_range(scope.now) } else { None };
        let begun = dirty_range
            .map_or(Ok(()), |dirty_range| log.begin_cleaning(dirty_range, scope.now, scope.disk, scope.out));
        match begun.and_then(|()| log.clean(scope.now, scope.disk, scope.out)) {
            Ok(cleaning) => return cleaning,
            Err(LogError::Disk(error)) => {
                scope.out.fail_log_dir(log.log_dir(), format!("failed to clean {}", log.id()), error)
            }
            Err(error) => {
                tracing::warn!("{} cannot be compacted, and is left as it is: {error}", log.id());
                scope.out.emit(Observation::Uncleanable { log: log.id().clone(), reason: error.to_string() });
            }
        }
        self.uncleanable.insert(key);
        CleaningStatus::Finished
    }
}
