//! The replica manager's deadlines: periodic tasks, backoffs, and the expiry of delayed requests.

use super::ReplicaManager;
use crate::config::NodeConfig;
use crate::idle::IdleTimers;
use crate::ids::NodeId;
use crate::io::ConnectionId;
use crate::replica::Scope;
use crate::replica::flushing::write_log_starts;
use crate::replica::writeback::WRITEBACK_INTERVAL;
use crate::time::{Duration, Instant, TimerQueue, earliest};
use crate::timing::Periodic;

/// The replica manager's timers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// Resume fetching from this leader after a backoff.
    Fetcher(NodeId),
    /// Resend ISR proposals after a backoff.
    AlterPartition,
    /// Shrink ISRs by removing lagging followers.
    IsrShrink,
    /// Write the high watermark checkpoint.
    HighWatermarkCheckpoint,
    /// Write the recovery point checkpoint.
    RecoveryPointCheckpoint,
    /// Flush the logs that have been dirty for long, in place of the operating system.
    Writeback,
    /// Flush the logs whose `flush.ms` has passed.
    Flush,
    /// Write the log start offsets.
    LogStartCheckpoint,
    /// Apply retention.
    Retention,
    /// The broker has received its epoch: check whether the metadata is recent enough to apply.
    CatchUp,
}

/// Returns the first run of each periodic task of a broker that boots at `now`.
pub(super) fn periodic_tasks(node: &NodeConfig, now: Instant) -> TimerQueue<Timer> {
    let config = &node.broker;
    let mut timers = TimerQueue::default();
    for (timer, periodic, period) in [
        (Timer::IsrShrink, Periodic::IsrShrink, config.replica_lag_time_max / 2),
        (
            Timer::HighWatermarkCheckpoint,
            Periodic::HighWatermarkCheckpoint,
            config.high_watermark_checkpoint_interval,
        ),
        (
            Timer::RecoveryPointCheckpoint,
            Periodic::RecoveryPointCheckpoint,
            config.flush_offset_checkpoint_interval,
        ),
        (Timer::Writeback, Periodic::Writeback, WRITEBACK_INTERVAL),
    ] {
        timers.schedule(timer, node.timing.next(periodic, period, now));
    }
    let checkpoint =
        node.timing.in_startup(Periodic::LogStartCheckpoint, config.start_offset_checkpoint_interval, now);
    timers.schedule(Timer::LogStartCheckpoint, checkpoint.unwrap_or(now + config.initial_task_delay));
    if config.has_flush_scheduler() {
        let flush = node.timing.in_startup(Periodic::LogFlush, config.flush_scheduler_interval, now);
        timers.schedule(Timer::Flush, flush.unwrap_or(now + config.initial_task_delay));
    }
    let retention = node.timing.in_startup(Periodic::Retention, config.retention_check_interval, now);
    // A run begins in a cluster that has been up for a while, so only a restart waits for the whole delay.
    let delay = if node.is_restart {
        config.initial_task_delay
    } else {
        config.initial_task_delay.min(config.retention_check_interval)
    };
    timers.schedule(Timer::Retention, retention.unwrap_or(now + delay));
    timers
}

impl ReplicaManager {
    /// Returns when [`ReplicaManager::handle_timer`] must next be called.
    pub fn next_deadline(&self) -> Option<Instant> {
        let writes = earliest(self.produces.next_deadline(), self.deletes.next_deadline());
        let deadline = earliest(self.timers.next_deadline(), self.cleaner.next_deadline());
        let deadline =
            earliest(deadline, earliest(self.moves.next_deadline(), self.assignments.next_deadline()));
        earliest(earliest(deadline, self.remote_deadline()), earliest(writes, self.reads.next_deadline()))
    }

    fn remote_deadline(&self) -> Option<Instant> {
        if !self.is_caught_up || self.partitions.is_stopping() {
            return None;
        }
        let tasks = self.remote.as_ref()?.due;
        earliest(tasks, earliest(self.partitions.remote.calls.due, self.lookups.next_deadline()))
    }

    /// Notes that a simulation holds the records of steady load back until this time.
    pub fn assume_load_until(&mut self, until: Instant) {
        self.writeback.assume_load_until(until);
    }

    /// Sets the longest wait of a fetch that has nothing to return; zero lets every fetch return on time.
    pub fn let_fetches_sleep(&mut self, longest: Duration, now: Instant) {
        self.reads.let_sleep(longest, now);
    }

    /// Makes the fetch that waits on a connection, or else the next one, return on time.
    pub fn wake_fetch(&mut self, connection: ConnectionId, now: Instant) {
        self.reads.wake_fetch(connection, now);
    }

    /// Lists the fetches that wait in vain, and the periodic tasks that have nothing to do.
    pub fn idle_timers(&mut self, idle: &mut IdleTimers) {
        let partitions = &self.partitions;
        let flushing = &self.flushing;
        let writeback = &self.writeback;
        let config = partitions.config();
        let checkpoint = config.high_watermark_checkpoint_interval;
        let flush = config.flush_offset_checkpoint_interval;
        let shrink = partitions.rules().lag_time_max / 2;
        self.timers.reschedule_each(|timer, at| match timer {
            Timer::IsrShrink => idle.task(at, shrink, || !partitions.has_lagging_follower()),
            Timer::HighWatermarkCheckpoint => {
                idle.task(at, checkpoint, || flushing.has_written_high_watermarks(partitions))
            }
            Timer::RecoveryPointCheckpoint => {
                idle.task(at, flush, || flushing.has_written_recovery_points(partitions))
            }
            Timer::Writeback => idle.task(at, WRITEBACK_INTERVAL, || writeback.is_idle(partitions)),
            Timer::Flush => idle.task(at, config.flush_scheduler_interval, || {
                partitions.logs().all(|(_, log)| !log.is_dirty())
            }),
            Timer::LogStartCheckpoint => idle.task(at, config.start_offset_checkpoint_interval, || {
                partitions.logs().all(|(_, log)| !log.needs_start_checkpoint())
            }),
            Timer::Fetcher(_) | Timer::AlterPartition | Timer::Retention | Timer::CatchUp => {}
        });
        self.reads.idle_timers(partitions, idle);
    }

    /// Runs the timers that are due and expires delayed requests.
    pub fn handle_timer(&mut self, scope: &mut Scope<'_>) {
        while let Some(timer) = self.timers.pop_due(scope.now) {
            match timer {
                Timer::Fetcher(source) => self.send_fetch(source, scope.now, scope.out),
                Timer::AlterPartition => {} // `process_events` below sends the proposals
                Timer::IsrShrink => {
                    for (key, proposal) in self.partitions.shrink_isrs(scope) {
                        self.proposals.submit(key, proposal);
                    }
                    self.timers.schedule(timer, scope.now + self.partitions.rules().lag_time_max / 2);
                }
                Timer::HighWatermarkCheckpoint => {
                    self.cleaner.wake_if_needed(&self.partitions, &self.internal, scope.now);
                    self.flushing.write_high_watermarks(&self.partitions, scope.disk, scope.out);
                    self.timers.schedule(
                        timer,
                        scope.now + self.partitions.config().high_watermark_checkpoint_interval,
                    );
                }
                Timer::Writeback => {
                    self.writeback.run(scope.now, &mut self.partitions, scope.disk);
                    self.repeat(timer, WRITEBACK_INTERVAL, scope.now);
                }
                Timer::Flush => {
                    self.partitions.logs_mut().for_each(|(_, log)| log.flush_if_due(scope.now, scope.disk));
                    self.repeat(timer, self.partitions.config().flush_scheduler_interval, scope.now);
                }
                Timer::RecoveryPointCheckpoint => {
                    self.flushing.write_recovery_points(&self.partitions, scope.disk, scope.out);
                    self.repeat(timer, self.partitions.config().flush_offset_checkpoint_interval, scope.now);
                }
                Timer::LogStartCheckpoint => {
                    write_log_starts(&mut self.partitions, scope.disk, scope.out);
                    self.repeat(timer, self.partitions.config().start_offset_checkpoint_interval, scope.now);
                }
                Timer::Retention => {
                    let logs = self.partitions.logs().filter(|(_, log)| !self.partitions.is_cleanable(log));
                    let keys = logs.map(|(key, _)| *key).collect();
                    self.partitions.apply_retention(keys, scope);
                    self.timers
                        .schedule(timer, scope.now + self.partitions.config().retention_check_interval);
                }
                Timer::CatchUp => {
                    self.catch_up(scope);
                    self.send_fetches(scope.now, scope.out);
                }
            }
        }
        if self.cleaner.next_deadline().is_some_and(|at| at <= scope.now) {
            self.cleaner.run(&mut self.partitions, &mut self.flushing, scope);
        }
        if self.moves.run(&mut self.partitions, scope) {
            self.assignments.check_all(&self.partitions, scope);
        }
        self.assignments.send(&self.partitions, scope);
        if self.remote_deadline().is_some_and(|at| at <= scope.now) {
            self.poll_remote(scope);
        }
        self.deletes.expire(scope.now, scope.out);
        self.produces.expire(scope.now, scope.out);
        self.reads.expire(&mut self.partitions, scope);
        self.process_events(scope);
    }

    /// Schedules the next run of a periodic task. With a period of zero it runs only once (`KafkaScheduler.schedule`).
    fn repeat(&mut self, timer: Timer, period: Duration, now: Instant) {
        if !period.is_zero() {
            self.timers.schedule(timer, now + period);
        }
    }
}
