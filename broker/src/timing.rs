//! What a seed decides about one process: the phases of its periodic timers, and the orders that Kafka leaves open.
//!
//! A scenario describes a cluster that has been running for a while, so a process that exists from its start is
//! somewhere within each of its periods. Every periodic timer is a [`Periodic`], and is set with
//! [`ProcessTiming::next`]. Where Kafka iterates over a hash table, sort by [`ProcessTiming::rank`].
//! Source: this project's design.

use std::hash::{Hash, Hasher};

use crate::time::{Duration, Instant};

/// The time in which a process finds its peers and joins its group. That takes two `group.initial.rebalance.delay.ms`.
const STARTUP: Duration = Duration::from_secs(7);

macro_rules! periodic_timers {
    ($($(#[$doc:meta])* $name:ident $(= $($config:literal)|+)?,)+) => {
        /// A periodic timer of a broker, a controller, a ZooKeeper server or a client. Each has its own phase.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Periodic { $($(#[$doc])* $($(#[doc = concat!("`", $config, "`.")])+)? $name,)+ }

        impl Periodic {
            /// The names of the configs that set a period.
            pub const CONFIGS: &[&str] = &[$($($($config,)+)?)+];
        }
    };
}

// The position of a timer is part of its phase, so new ones go to the end.
periodic_timers! {
    BrokerHeartbeat = "broker.heartbeat.interval.ms",
    /// The check for followers that lag, twice per `replica.lag.time.max.ms`.
    IsrShrink,
    HighWatermarkCheckpoint = "replica.high.watermark.checkpoint.interval.ms",
    RecoveryPointCheckpoint = "log.flush.offset.checkpoint.interval.ms",
    LogStartCheckpoint = "log.flush.start.offset.checkpoint.interval.ms",
    /// The writeback of the page cache.
    Writeback,
    Retention = "log.retention.check.interval.ms",
    LogCleaner = "log.cleaner.backoff.ms",
    ProducerIdExpiration = "producer.id.expiration.check.interval.ms",
    RemoteLogTask = "remote.log.manager.task.interval.ms",
    OffsetsRetention = "offsets.retention.check.interval.ms",
    TransactionAbort = "transaction.abort.timed.out.transaction.cleanup.interval.ms",
    TransactionalIdExpiration = "transaction.remove.expired.transaction.cleanup.interval.ms",
    /// The share coordinator's pruning and snapshots.
    ShareStateMaintenance,
    /// The controller's check for expired broker sessions.
    BrokerSessionCheck,
    NoOpRecord = "metadata.max.idle.interval.ms",
    LeaderImbalanceCheck = "leader.imbalance.check.interval.seconds",
    UncleanElection = "unclean.leader.election.interval.ms",
    MetadataSnapshot = "metadata.log.max.snapshot.interval.ms",
    /// The ping of a ZooKeeper client.
    ZooKeeperPing,
    /// The tick to which a ZooKeeper server rounds the expiry of a session.
    ZooKeeperSessionTick,
    /// The tick at which a ZooKeeper leader pings and checks its followers.
    ZooKeeperLeaderTick,
    MetadataRefresh = "metadata.max.age.ms" | "topic.metadata.refresh.interval.ms",
    /// The sends of a producer, and the queries of a pull client.
    Send,
    /// The commits of a producer that writes in transactions.
    TransactionCommit,
    MemberHeartbeat = "heartbeat.interval.ms"
        | "group.consumer.heartbeat.interval.ms"
        | "group.share.heartbeat.interval.ms"
        | "group.streams.heartbeat.interval.ms",
    AutoCommit = "auto.commit.interval.ms",
    StreamCommit = "commit.interval.ms",
    MirrorOffsetFlush = "offset.flush.interval.ms",
    MirrorTopicRefresh = "refresh.topics.interval.seconds",
    MirrorGroupRefresh = "refresh.groups.interval.seconds",
    MirrorConfigSync = "sync.topic.configs.interval.seconds",
    MirrorCheckpoint = "emit.checkpoints.interval.seconds",
    MirrorGroupSync = "sync.group.offsets.interval.seconds",
    MirrorHeartbeat = "emit.heartbeats.interval.seconds",
    /// The liveness probe of a process.
    LivenessProbe,
    LogFlush = "log.flush.scheduler.interval.ms",
}

/// The timer phases and the open orders of one process. The default is [`ProcessTiming::REGULAR`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ProcessTiming {
    seed: Option<u64>,
    /// The end of its startup, if the process exists from the start of the scenario.
    steady_at: Option<Instant>,
}

impl ProcessTiming {
    /// Every period counts from the start of the process, and ties are broken by id.
    pub const REGULAR: ProcessTiming = ProcessTiming { seed: None, steady_at: None };

    /// Returns the timing of a process that starts during a scenario. Its periods count from its start, as in Kafka.
    pub fn started(seed: u64) -> ProcessTiming {
        ProcessTiming { seed: Some(seed), steady_at: None }
    }

    /// Returns the timing of a process that boots at `now`, and stands for one that has been running for a while.
    pub fn long_running(seed: u64, now: Instant) -> ProcessTiming {
        ProcessTiming { seed: Some(seed), steady_at: Some(now + STARTUP) }
    }

    /// Returns the timing of a process whose startup takes this much longer.
    pub fn with_longer_startup(self, time: Duration) -> ProcessTiming {
        ProcessTiming { steady_at: self.steady_at.map(|at| at + time), ..self }
    }

    /// Returns when a timer that is set at `now` fires: after `period`, or earlier during the startup of a
    /// long-running process.
    pub fn next(self, timer: Periodic, period: Duration, now: Instant) -> Instant {
        self.in_startup(timer, period, now).unwrap_or(now + period)
    }

    /// Returns the next run of a timer by its phase, during the startup of a long-running process. Use it for a timer
    /// whose first run after a start does not come after one period.
    pub fn in_startup(self, timer: Periodic, period: Duration, now: Instant) -> Option<Instant> {
        if now >= self.steady_at? {
            return None;
        }
        Some(self.next_tick(timer, period, now))
    }

    /// Like [`ProcessTiming::next`], for a timer that Kafka starts with the process and we start only when it has work.
    pub fn next_on_demand(self, timer: Periodic, period: Duration, now: Instant) -> Instant {
        if self.steady_at.is_some() { self.next_tick(timer, period, now) } else { now + period }
    }

    /// Returns the first multiple of `period` after `now`, on a clock whose origin the seed decides.
    pub fn next_tick(self, timer: Periodic, period: Duration, now: Instant) -> Instant {
        let period = u64::try_from(period.as_micros()).unwrap_or(u64::MAX);
        if period == 0 {
            return now;
        }
        // The same share of any period, so that a rerun with another period is comparable.
        let phase = ((u128::from(self.rank(timer as u8)) * u128::from(period)) >> 64) as u64;
        match now.0.checked_sub(phase) {
            Some(since) => now + Duration::from_micros(period - since % period),
            None => Instant(phase),
        }
    }

    /// Returns the position of a key in the hash tables of this process. With regular timing it is 0 for every key, so
    /// that a stable sort keeps the order of ids.
    pub fn rank(self, key: impl Hash) -> u64 {
        self.random(key).unwrap_or(0)
    }

    /// Returns a uniformly distributed number for each key, or `None` with regular timing.
    pub fn random(self, key: impl Hash) -> Option<u64> {
        let mut hasher = SplitMix(self.seed?);
        key.hash(&mut hasher);
        Some(hasher.finish())
    }
}

/// A hash whose values do not depend on the release of Rust. Source: SplitMix64.
struct SplitMix(u64);

impl Hasher for SplitMix {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.finish() ^ u64::from(*byte);
        }
    }

    fn finish(&self) -> u64 {
        let mut x = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ (x >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::collections::VecSet;

    const PERIOD: Duration = Duration::from_secs(15);

    #[test]
    fn the_first_run_is_in_any_second_of_the_period() {
        let mut seconds = VecSet::new();
        for seed in 0..200 {
            let timing = ProcessTiming::long_running(seed, Instant(40));
            let first = timing.next(Periodic::IsrShrink, PERIOD, Instant(40));
            seconds.insert((first - Instant(40)).as_secs());
        }
        assert_eq!(seconds, (0..15).collect());
    }

    #[test]
    fn a_timer_keeps_its_phase_during_the_startup_and_then_follows_events() {
        let timing = ProcessTiming::long_running(3, Instant::ZERO);
        let next = |now| timing.next(Periodic::MetadataRefresh, PERIOD, now);
        assert_eq!(next(Instant(0)).0 % 15_000_000, next(Instant(6_000_000)).0 % 15_000_000);
        assert_eq!(next(Instant(8_000_000)), Instant(23_000_000));
    }

    #[test]
    fn periods_count_from_a_restart_and_with_regular_timing() {
        for timing in [ProcessTiming::started(3), ProcessTiming::REGULAR] {
            assert_eq!(timing.next(Periodic::IsrShrink, PERIOD, Instant(7)), Instant(7) + PERIOD);
            assert_eq!(timing.next_on_demand(Periodic::LogCleaner, PERIOD, Instant(7)), Instant(7) + PERIOD);
        }
    }

    #[test]
    fn any_key_can_come_first() {
        let first = |timing: ProcessTiming| (0..3).min_by_key(|id| timing.rank(id));
        let seen: VecSet<_> = (0..20).filter_map(|seed| first(ProcessTiming::started(seed))).collect();
        assert_eq!(seen.len(), 3);
        assert_eq!(first(ProcessTiming::REGULAR), Some(0));
    }
}
