//! The time that log recovery takes after an unclean stop (`LogManager.loadLogs`).
//!
//! With KRaft the broker registers first, and stays fenced until it has recovered. With ZooKeeper it registers
//! afterwards. Recovery does not advance the recovery points, so a broker that is stopped meanwhile starts again
//! from the beginning (`LogLoader.recoverLog`).
//!
//! A `num.recovery.threads.per.data.dir` that was set while the broker ran applies if it is in ZooKeeper, or, since Kafka
//! 4.1, in the broker's newest metadata snapshot (`DynamicBrokerConfig.readDynamicBrokerConfigsFromSnapshot`).
//!
//! Differs from Kafka: log recovery repairs the logs at boot, and the broker then waits for as long as it would
//! take.

use crate::config::{BrokerConfig, DataVolumes, NodeConfig};
use crate::log::LogDir;
use crate::replica::ReplicaManager;
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::trace::{Load, Observation};

/// A log recovery that has not finished.
pub(super) struct LogRecovery {
    data: DataVolumes,
    /// The bytes to recover in all log directories.
    bytes: u64,
    /// The bytes to recover in the fullest log directory.
    largest_dir: u64,
    /// The bytes to recover in the largest log, which one thread recovers.
    largest_log: u64,
    threads: u32,
    /// When the log recovery finishes; `None` until it has started.
    pub ends_at: Option<Instant>,
}

impl LogRecovery {
    /// Returns the recovery that a broker needs after this boot, if it takes any time.
    pub fn needed(config: &NodeConfig, replica: &ReplicaManager) -> Option<LogRecovery> {
        let is_unclean = replica.previous_broker_epoch() < 0 && replica.logs().next().is_some();
        if !is_unclean {
            return None;
        }
        let data = config.data?;
        let dirs = config.broker.effective_log_dirs().len() as u32;
        let written = |dir: LogDir| -> u64 {
            replica.logs().filter(|log| log.log_dir() == dir).map(|log| log.bytes_to_recover()).sum()
        };
        let sizes = || (0..dirs).map(LogDir).map(written);
        let recovery = LogRecovery {
            data,
            bytes: data.unflushed + sizes().sum::<u64>(),
            largest_dir: sizes().max()? + data.unflushed / u64::from(dirs),
            largest_log: replica.logs().map(|log| log.bytes_to_recover()).max()?,
            threads: config.broker.recovery_threads.unsigned_abs(),
            ends_at: None,
        };
        recovery.time().map(|_| recovery)
    }

    /// Sets the number of threads with which the recovery will start.
    pub fn configure(&mut self, config: &BrokerConfig) {
        self.threads = config.recovery_threads.unsigned_abs();
    }

    fn time(&self) -> Option<Duration> {
        let busiest_thread = self.largest_log.max(self.largest_dir / u64::from(self.threads));
        DataVolumes::read_time(busiest_thread, self.data.recovery_rate)
    }

    /// Starts the recovery, unless it has started.
    pub fn start(&mut self, now: Instant, out: &mut Outbox) {
        if self.ends_at.is_none() {
            let time = self.time().unwrap_or_default();
            self.ends_at = Some(now + time);
            out.emit(Observation::LoadStarted {
                load: Load::Logs,
                bytes: self.bytes,
                threads: self.threads,
                time,
            });
        }
    }
}
