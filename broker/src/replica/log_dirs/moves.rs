//! AlterReplicaLogDirs: schedules and throttles log moves between directories (KIP-113). `log/future.rs` does
//! the copying.
//!
//! Differs from Kafka: the controller is notified when a move between log directories is complete, not just
//! before.

use crate::collections::VecMap;
use crate::ids::TopicPartition;
use crate::io::{Disk, DiskError, SyncToken};
use crate::log::{FutureLog, LogDir, MoveStatus, has_leftover, is_unfinished_copy, remove_leftover};
use crate::replica::partitions::Partitions;
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::trace::Observation;
use crate::wire::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use crate::wire::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use crate::wire::{ErrorCode, NO_ERROR};

/// How many times per second data is copied for logs that move between log directories. Not taken from Kafka.
const STEPS_PER_SECOND: u32 = 50;
/// The maximum number of bytes copied at a time between log directories. Not taken from Kafka.
const MAX_BYTES_PER_STEP: u64 = 4 << 20;

/// The old files of a moved log. They are deleted once the sync `after` has made the new location durable.
#[derive(Debug)]
struct Leftover {
    key: PartitionKey,
    partition: TopicPartition,
    log_dir: LogDir,
    after: SyncToken,
}

/// The log directory moves in progress on one broker.
#[derive(Debug, Default)]
pub(in crate::replica) struct LogDirMoves {
    futures: VecMap<PartitionKey, FutureLog>,
    leftovers: Vec<Leftover>,
    next: Instant,
}

impl LogDirMoves {
    /// Creates the state at boot, schedules the deletion of files left by moves before the restart, and resumes
    /// the moves that it has interrupted (`LogManager.loadLog`).
    pub fn boot(partitions: &mut Partitions, disk: &mut dyn Disk, out: &mut Outbox) -> LogDirMoves {
        let mut moves = LogDirMoves::default();
        let online: Vec<LogDir> = partitions.log_dirs().online().map(|dir| dir.log_dir).collect();
        for (key, log) in partitions.logs_mut() {
            for log_dir in online.iter().copied() {
                if log_dir == log.log_dir() || !has_leftover(log_dir, log.id(), disk) {
                    continue;
                }
                if is_unfinished_copy(log_dir, &log.id().partition, disk)
                    && let Ok(future) = FutureLog::resume(log, log_dir, disk)
                {
                    moves.futures.insert(*key, future);
                    continue;
                }
                match log.write_partition_metadata(disk) {
                    Ok(after) => moves.leftovers.push(Leftover {
                        key: *key,
                        partition: log.id().partition.clone(),
                        log_dir,
                        after,
                    }),
                    Err(error) => {
                        out.fail_log_dir(log.log_dir(), format!("failed to open {}", log.id()), error)
                    }
                }
            }
        }
        moves
    }

    pub fn future(&self, key: &PartitionKey) -> Option<&FutureLog> {
        self.futures.get(key)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        (!self.futures.is_empty()).then_some(self.next)
    }

    /// Handles AlterReplicaLogDirs: starts moving each requested replica to another log directory.
    ///
    /// Per-partition errors: LOG_DIR_NOT_FOUND, KAFKA_STORAGE_ERROR, INVALID_REPLICA_ASSIGNMENT (the
    /// directory is cordoned), UNKNOWN_TOPIC_OR_PARTITION, and REPLICA_NOT_AVAILABLE (the directory is used
    /// if the replica is created later). Source: `ReplicaManager.alterReplicaLogDirs`.
    pub fn alter(
        &mut self,
        partitions: &mut Partitions,
        request: &AlterReplicaLogDirsRequest,
        scope: &mut Scope<'_>,
    ) -> AlterReplicaLogDirsResponse {
        let mut wanted: VecMap<_, VecMap<i32, &str>> = VecMap::new();
        for (dir, topic) in
            request.dirs.iter().flat_map(|dir| dir.topics.iter().map(move |topic| (dir, topic)))
        {
            for number in &topic.partitions {
                wanted.entry(&topic.name).or_default().insert(*number, &dir.path);
            }
        }
        let results = wanted.into_iter().map(|(name, paths)| {
            let results = paths.into_iter().map(|(number, path)| {
                let error = self.begin(partitions, name, number, path, scope).err();
                AlterReplicaLogDirPartitionResult::default()
                    .with_partition_index(number)
                    .with_error_code(error.map_or(NO_ERROR, |error| error.code()))
            });
            AlterReplicaLogDirTopicResult::default()
                .with_topic_name(name.clone())
                .with_partitions(results.collect())
        });
        AlterReplicaLogDirsResponse::default().with_results(results.collect())
    }

    fn begin(
        &mut self,
        partitions: &mut Partitions,
        topic: &str,
        number: i32,
        path: &str,
        scope: &mut Scope<'_>,
    ) -> Result<(), ErrorCode> {
        let to = match partitions.log_dirs().all().iter().find(|dir| dir.path == path) {
            None => return Err(ErrorCode::LogDirNotFound),
            Some(dir) if !dir.is_online => return Err(ErrorCode::KafkaStorageError),
            Some(dir) if dir.is_cordoned(partitions.config()) => {
                return Err(ErrorCode::InvalidReplicaAssignment);
            }
            Some(dir) => dir.log_dir,
        };
        let topic = scope.image.topic_id(topic).filter(|id| scope.image.partition(id, number).is_some());
        let key = (topic.ok_or(ErrorCode::UnknownTopicOrPartition)?, number);
        if partitions.is_offline(&key) {
            return Err(ErrorCode::KafkaStorageError);
        }
        if self.future(&key).is_some_and(|future| future.log_dir() == to) {
            return Ok(());
        }
        self.cancel(partitions, &key, scope.disk, scope.out);
        let is_stopping = partitions.is_stopping();
        let running = if is_stopping { None } else { partitions.get_mut(&key) };
        let Some(partition) = running else {
            partitions.set_preferred_log_dir(key, to);
            return Err(ErrorCode::ReplicaNotAvailable);
        };
        let log = &mut partition.log;
        if log.log_dir() != to {
            let future = FutureLog::begin(log, to, scope.disk).map_err(|error| {
                scope.out.fail_log_dir(log.log_dir(), format!("failed to move {}", log.id()), error);
                ErrorCode::KafkaStorageError
            })?;
            self.futures.insert(key, future);
            self.next = self.next.max(scope.now);
        }
        Ok(())
    }

    /// Copies more data for each log that is moving to another log directory, if the throttle allows. Returns
    /// whether any move completed. A move waits until the files of the log's previous move are deleted.
    pub fn run(&mut self, partitions: &mut Partitions, scope: &mut Scope<'_>) -> bool {
        if self.next_deadline().is_none_or(|at| at > scope.now) {
            return false;
        }
        self.next = scope.now + Duration::from_secs(1) / STEPS_PER_SECOND;
        let mut budget = (partitions.config().move_bytes_per_second as u64)
            .div_ceil(STEPS_PER_SECOND.into())
            .min(MAX_BYTES_PER_STEP);
        let leftovers = &mut self.leftovers;
        let before = self.futures.len();
        self.futures.retain(|key, future| {
            let path = partitions.log_dirs().get(future.log_dir()).path.clone();
            let has_no_leftover = leftovers.iter().all(|leftover| leftover.key != *key);
            if !has_no_leftover {
                return true;
            }
            let Some(log) = partitions.log_mut(key) else { return true };
            let id = log.id().clone();
            let log_dir = log.log_dir();
            match future.step(log, &mut budget, scope.now, scope.disk) {
                Ok(MoveStatus::InProgress) => {}
                Ok(MoveStatus::CaughtUp) => scope.out.emit(Observation::LogCopied { log: id, path }),
                Ok(MoveStatus::Moved(after)) => {
                    leftovers.push(Leftover { key: *key, partition: id.partition.clone(), log_dir, after });
                    scope.out.emit(Observation::LogMoved { log: id, path });
                }
                Err(error) => scope.out.fail_log_dir(future.log_dir(), format!("failed to move {id}"), error),
            }
            log.is_moving()
        });
        self.futures.len() < before
    }

    /// Handles a completed sync, if a move between log directories is waiting for it.
    pub fn on_synced(&mut self, token: SyncToken, result: &Result<(), DiskError>, scope: &mut Scope<'_>) {
        for future in self.futures.values_mut() {
            if let (true, Err(error)) = (future.on_synced(token), result) {
                scope.out.fail_log_dir(future.log_dir(), "failed to sync the copy of a log", error);
            }
        }
        for leftover in self.leftovers.extract_if(.., |leftover| leftover.after == token && result.is_ok()) {
            delete_copy(leftover.log_dir, &leftover.partition, scope.disk, scope.out);
        }
    }

    /// Stops all moves for a shutdown. Their copies stay, so the next boot resumes them.
    pub fn suspend(&mut self, partitions: &mut Partitions, disk: &mut dyn Disk) {
        for (key, _) in std::mem::take(&mut self.futures) {
            if let Some(log) = partitions.log_mut(&key) {
                log.stop_moving(disk);
            }
        }
    }

    /// Cancels the moves from or to a log directory.
    pub fn cancel_in(
        &mut self,
        partitions: &mut Partitions,
        log_dir: LogDir,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        let mut concerned = Vec::new();
        for (key, log) in partitions.logs() {
            if self.future(key).is_some_and(|future| future.log_dir() == log_dir || log.log_dir() == log_dir)
            {
                concerned.push(*key);
            }
        }
        for key in concerned {
            self.cancel(partitions, &key, disk, out);
        }
    }

    /// Cancels the move of a log that is about to be deleted, and deletes its copies in other directories.
    pub fn remove_partition(
        &mut self,
        partitions: &mut Partitions,
        key: &PartitionKey,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        self.cancel(partitions, key, disk, out);
        for leftover in self.leftovers.extract_if(.., |leftover| leftover.key == *key) {
            delete_copy(leftover.log_dir, &leftover.partition, disk, out);
        }
    }

    fn cancel(
        &mut self,
        partitions: &mut Partitions,
        key: &PartitionKey,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        let Some((future, log)) = self.futures.remove(key).zip(partitions.log_mut(key)) else { return };
        log.stop_moving(disk);
        if self.leftovers.iter().all(|leftover| leftover.key != *key) {
            delete_copy(future.log_dir(), &log.id().partition, disk, out);
        }
    }
}

fn delete_copy(log_dir: LogDir, partition: &TopicPartition, disk: &mut dyn Disk, out: &mut Outbox) {
    if let Err(error) = remove_leftover(log_dir, partition, disk) {
        out.fail_log_dir(log_dir, format!("failed to remove a copy of {partition}"), error);
    }
}
