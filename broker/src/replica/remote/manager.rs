//! The periodic tasks of tiered partitions: copy and expiration on a leader, and the refresh of the highest uploaded
//! offset on a follower.

use std::sync::Arc;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::job::Job;
use super::rules;
use crate::collections::VecMap;
use crate::defects::{Defect, TieringDefect};
use crate::ids::{LeaderEpoch, Offset, Uuid};
use crate::io::ExitReason;
use crate::replica::partitions::{PartitionEvent, Partitions};
use crate::replica::{PartitionKey, Scope};
use crate::rpc::Outgoing;
use crate::tiered::{LocalUsage, REMOTE_METADATA_TOPIC, RemoteSegment, TieredChange};
use crate::time::{Duration, Instant, earliest};
use crate::timing::Periodic;

/// The pause between two attempts to create the metadata topic.
const CREATION_BACKOFF: Duration = Duration::from_millis(500);

/// A task that runs again `remote.log.manager.task.interval.ms` after it has ended.
#[derive(Debug)]
enum Task {
    Due(Instant),
    /// The job, and the end offset of what it uploads or deletes.
    Running(Job, Offset),
}

/// The tasks of a leader in one epoch.
#[derive(Debug)]
struct LeaderTasks {
    epoch: LeaderEpoch,
    copy: Task,
    expiration: Task,
    /// The offset after which uploads continue, once it is known.
    copied: Option<Offset>,
    /// The number of deleted segments when the log start offset was last compared with the remote segments.
    known_deletions: Option<u64>,
}

#[derive(Debug)]
struct TieredReplica {
    leader: Option<LeaderTasks>,
    refresh_at: Instant,
    usage: LocalUsage,
}

/// Runs the tasks of a broker's tiered partitions.
#[derive(Debug)]
pub(in crate::replica) struct RemoteLogManager {
    replicas: VecMap<PartitionKey, TieredReplica>,
    /// The deletions of all segments of a partition. Each gets one attempt, once the metadata is loaded.
    purges: VecMap<PartitionKey, Option<Job>>,
    /// While the metadata topic is missing: since when, and the time of the next attempt to create it.
    creation: Option<(Instant, Instant)>,
    segment_ids: ChaCha8Rng,
    /// When [`RemoteLogManager::poll`] must next be called.
    pub due: Option<Instant>,
}

impl RemoteLogManager {
    /// Creates a manager without partitions. `seed` generates the ids of segments.
    pub fn new(seed: u64) -> RemoteLogManager {
        let mut segment_ids = ChaCha8Rng::seed_from_u64(seed);
        segment_ids.set_stream(405);
        RemoteLogManager {
            replicas: VecMap::new(),
            purges: VecMap::new(),
            creation: None,
            segment_ids,
            due: None,
        }
    }

    /// Starts and stops tasks after the roles or configs of partitions have changed.
    pub fn reconcile(&mut self, partitions: &mut Partitions, scope: &mut Scope<'_>) {
        let hosted = partitions.logs().filter(|(key, log)| {
            partitions.get(key).is_some()
                && (log.settings().tiering.is_some() || log.is_remote(log.log_start_offset()))
        });
        let new = hosted.map(|(key, _)| key).filter(|key| !self.replicas.contains_key(key));
        for key in new.chain(self.replicas.keys()).copied().collect::<Vec<_>>() {
            match partitions.get(&key).filter(|partition| partition.log.settings().tiering.is_some()) {
                Some(partition) => {
                    let epoch = partition.is_leader().then(|| partition.leader_epoch());
                    self.start(key, epoch, partitions, scope);
                }
                None => self.stop(key, partitions, scope),
            }
        }
        self.due = Some(scope.now);
    }

    /// Gives a partition the tasks of a leader in this epoch, or those of a follower.
    fn start(
        &mut self,
        key: PartitionKey,
        epoch: Option<LeaderEpoch>,
        partitions: &mut Partitions,
        scope: &Scope<'_>,
    ) {
        // In ZooKeeper mode a broker may know only some of the topic's partitions.
        if let Some(topic) = scope.image.topic_by_name(REMOTE_METADATA_TOPIC)
            && topic.partitions.len() >= partitions.config().remote_topic_partitions as usize
        {
            partitions.remote.metadata.subscribe(key, topic);
        }
        let new = TieredReplica { leader: None, refresh_at: scope.now, usage: LocalUsage::default() };
        let replica = self.replicas.entry(key).or_insert(new);
        if replica.leader.as_ref().map(|tasks| tasks.epoch) != epoch {
            if let Some(tasks) = replica.leader.take() {
                tasks.cancel(partitions);
            }
            let copy = Task::Due(scope.now);
            let expiration = Task::Due(scope.now);
            replica.leader = epoch.map(|epoch| LeaderTasks {
                epoch,
                copy,
                expiration,
                copied: None,
                known_deletions: None,
            });
            replica.refresh_at = scope.now;
        }
    }

    /// Ends the tasks of a partition that has left this broker or is no longer tiered (KIP-950).
    fn stop(&mut self, key: PartitionKey, partitions: &mut Partitions, scope: &mut Scope<'_>) {
        if let Some(tasks) = self.replicas.remove(&key).and_then(|replica| replica.leader) {
            tasks.cancel(partitions);
            if partitions.get(&key).is_some() || scope.image.topic(&key.0).is_none() {
                self.purges.entry(key).or_default();
            }
        }
        let Some(log) = partitions.log_mut(&key) else { return };
        TieredChange::Disabled.emit(log.id(), scope.out);
        let start = log.local_log_start_offset();
        note_uploaded(key, -1, partitions, scope);
        advance_log_start(key, start, partitions, scope);
    }

    /// Runs all tasks until they have to wait.
    pub fn poll(&mut self, partitions: &mut Partitions, scope: &mut Scope<'_>) {
        self.create_topic(partitions, scope);
        let me = partitions.rules().me;
        self.purges.retain(|key, job| {
            let Some(segments) = partitions.remote.metadata.segments(key) else { return true };
            let job = job.get_or_insert_with(|| Job::purge(&segments.all().cloned().collect::<Vec<_>>()));
            job.poll(&mut partitions.remote, me, scope).is_none()
        });
        self.due = self.creation.map(|(_, next)| next);
        for (key, replica) in self.replicas.iter_mut().filter(|(key, _)| !self.purges.contains_key(key)) {
            if let Some(tasks) = &mut replica.leader {
                self.due = earliest(self.due, tasks.expire(*key, partitions, scope));
                self.due = earliest(self.due, tasks.copy(*key, &mut self.segment_ids, partitions, scope));
            }
            if replica.refresh_at <= scope.now {
                replica.refresh(*key, partitions, scope);
            }
            self.due = earliest(self.due, Some(replica.refresh_at));
        }
        partitions.remote.metadata.send(
            scope.image.topic_by_name(REMOTE_METADATA_TOPIC),
            scope.now,
            scope.out,
        );
        self.due = earliest(self.due, partitions.remote.metadata.next_deadline());
    }

    /// Requests the metadata topic while it is missing, and halts the broker if that takes too long.
    fn create_topic(&mut self, partitions: &Partitions, scope: &mut Scope<'_>) {
        if scope.image.topic_id(REMOTE_METADATA_TOPIC).is_some() {
            self.creation = None;
            return;
        }
        let (since, next) = self.creation.get_or_insert((scope.now, scope.now));
        if scope.now > *since + partitions.config().remote_topic_timeout {
            scope
                .out
                .halt(ExitReason::failed(format!("failed to create {REMOTE_METADATA_TOPIC}"), "timed out"));
        } else if *next <= scope.now {
            *next = scope.now + CREATION_BACKOFF;
            scope.out.list.push(Outgoing::CreateRemoteMetadataTopic);
        }
    }
}

impl TieredReplica {
    /// Updates a follower's highest uploaded offset (`RLMFollowerTask`), and reports the size of the local log.
    fn refresh(&mut self, key: PartitionKey, partitions: &mut Partitions, scope: &mut Scope<'_>) {
        self.refresh_at = next_run(partitions, scope);
        if let (None, Ok(remote)) = (&self.leader, partitions.remote_log(&key)) {
            note_uploaded(key, rules::highest_uploaded(remote), partitions, scope);
        }
        let Some(log) = partitions.get(&key).map(|partition| &partition.log) else { return };
        let mut usage =
            log.settings().tiering.map(|tiering| log.local_usage(tiering, scope.now)).unwrap_or_default();
        if partitions.remote_log(&key).is_err() {
            usage.pending_bytes = 0;
        }
        if std::mem::replace(&mut self.usage, usage) != usage {
            TieredChange::Usage(usage).emit(log.id(), scope.out);
        }
    }
}

impl LeaderTasks {
    fn cancel(self, partitions: &mut Partitions) {
        for task in [self.copy, self.expiration] {
            if let Task::Running(job, _) = task {
                job.cancel(&mut partitions.remote);
            }
        }
    }

    /// Runs the copy task (`RLMCopyTask`). Returns when it is next due, or `None` while it waits for its job.
    fn copy(
        &mut self,
        key: PartitionKey,
        ids: &mut ChaCha8Rng,
        partitions: &mut Partitions,
        scope: &mut Scope<'_>,
    ) -> Option<Instant> {
        let me = partitions.rules().me;
        loop {
            let continues = match &mut self.copy {
                Task::Due(at) if scope.now < *at => return Some(*at),
                Task::Due(_) => true,
                Task::Running(job, end) => job
                    .poll(&mut partitions.remote, me, scope)?
                    .map(|()| self.copied = Some(*end - 1))
                    .is_ok(),
            };
            let next = if continues { self.next_upload(key, ids, partitions, scope) } else { None };
            self.copy = next.unwrap_or(Task::Due(next_run(partitions, scope)));
        }
    }

    fn next_upload(
        &mut self,
        key: PartitionKey,
        ids: &mut ChaCha8Rng,
        partitions: &mut Partitions,
        scope: &mut Scope<'_>,
    ) -> Option<Task> {
        let remote = partitions.remote_log(&key).ok()?;
        let copied = *self.copied.get_or_insert_with(|| rules::highest_uploaded(remote));
        note_uploaded(key, copied, partitions, scope);
        let log = &partitions[&key].log;
        let local = log.upload_candidates(copied, scope.now).next()?;
        let (segment, objects) =
            RemoteSegment::of(log, &local, Uuid::from_bytes(ids.r#gen()), scope.disk).ok()?;
        let segment = Arc::new(segment);
        TieredChange::UploadBegan(segment.clone()).emit(log.id(), scope.out);
        Some(Task::Running(Job::upload(&segment, objects), local.end))
    }

    /// Runs the expiration task (`RLMExpirationTask`). Returns when it is next due, or `None` while it waits.
    fn expire(
        &mut self,
        key: PartitionKey,
        partitions: &mut Partitions,
        scope: &mut Scope<'_>,
    ) -> Option<Instant> {
        let me = partitions.rules().me;
        loop {
            let next = match &mut self.expiration {
                Task::Due(at) if scope.now < *at => return Some(*at),
                Task::Due(_) => self.next_deletion(key, partitions, scope),
                Task::Running(job, start) => {
                    if job.poll(&mut partitions.remote, me, scope)?.is_ok() {
                        expire_below(key, *start, partitions, scope);
                    }
                    None
                }
            };
            self.expiration = next.unwrap_or(Task::Due(next_run(partitions, scope)));
        }
    }

    /// Advances the log start offset, and returns the job that deletes the segments below it.
    ///
    /// Differs from Kafka: the leader of a tiered partition looks for its first remote segment not only at its
    /// election, but also after deletions, which a stale leader may have made.
    fn next_deletion(
        &mut self,
        key: PartitionKey,
        partitions: &mut Partitions,
        scope: &mut Scope<'_>,
    ) -> Option<Task> {
        let remote = partitions.remote_log(&key).ok()?;
        if self.known_deletions.replace(remote.segments.deletions) != Some(remote.segments.deletions) {
            advance_log_start(key, rules::first_available(remote), partitions, scope);
        }
        let remote = partitions.remote_log(&key).ok()?;
        let start = rules::retained_from(remote, scope.now);
        let job = Job::delete(&rules::obsolete(remote, start));
        let may_delete = partitions.rules().defects.has(Defect::DeletedBeforeLogStartMoves)
            || expire_below(key, start, partitions, scope);
        if may_delete { Some(Task::Running(job, start)) } else { None }
    }
}

fn next_run(partitions: &Partitions, scope: &Scope<'_>) -> Instant {
    let period = partitions.config().remote_task_interval.max(Duration::from_millis(1));
    partitions.timing.next(Periodic::RemoteLogTask, period, scope.now)
}

/// Updates a replica's highest uploaded offset, which in Kafka 4.4.0 only rises.
fn note_uploaded(key: PartitionKey, offset: Offset, partitions: &mut Partitions, scope: &mut Scope<'_>) {
    let may_fall = partitions.rules().defects.corrects(TieringDefect::Reenabled);
    if let Some(log) =
        partitions.log_mut(&key).filter(|log| may_fall || log.highest_uploaded_offset() < offset)
    {
        log.set_highest_uploaded_offset(offset, scope.out);
    }
}

/// Like [`advance_log_start`], on behalf of retention.
fn expire_below(key: PartitionKey, to: Offset, partitions: &mut Partitions, scope: &mut Scope<'_>) -> bool {
    if let Some(log) = partitions.log_mut(&key).filter(|log| log.log_start_offset() < to) {
        TieredChange::Expiring { to }.emit(log.id(), scope.out);
    }
    advance_log_start(key, to, partitions, scope)
}

/// Advances the log start offset if it is below `to`. Returns `false` if the disk fails.
fn advance_log_start(
    key: PartitionKey,
    to: Offset,
    partitions: &mut Partitions,
    scope: &mut Scope<'_>,
) -> bool {
    let Some(log) = partitions.log_mut(&key).filter(|log| log.log_start_offset() < to) else { return true };
    let result = log.advance_log_start(to, scope.disk, scope.out);
    if let Err(error) = &result {
        scope.out.fail_log_dir(log.log_dir(), format!("failed to move the start of {}", log.id()), error);
    }
    partitions.push_event(key, PartitionEvent::LogStart);
    result.is_ok()
}
