//! The time that log recovery takes after an unclean stop (`LogManager.loadLogs`).
//!
//! With KRaft the broker registers first, and stays fenced until it has recovered. With ZooKeeper it registers
//! afterwards. Recovery does not advance the recovery points, so a broker that is stopped meanwhile starts again
//! from the beginning (`LogLoader.recoverLog`).
//!
//! Differs from Kafka: log recovery repairs the logs at boot, and the broker then waits for as long as it would
//! take.
//!
//! Differs from Kafka (affects results): log recovery ignores a `num.recovery.threads.per.data.dir` that was set while
//! the broker ran. Kafka reads it from ZooKeeper, or from its newest metadata snapshot.

use crate::config::{DataVolumes, NodeConfig};
use crate::log::LogDir;
use crate::replica::ReplicaManager;
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::trace::{Load, Observation};

/// A log recovery that has not finished.
pub(super) struct LogRecovery {
    bytes: u64,
    time: Duration,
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
        let threads = u64::from(config.broker.recovery_threads.unsigned_abs());
        let mut bytes = data.unflushed;
        let mut busiest_thread = 0;
        for dir in (0..dirs).map(LogDir) {
            let sizes =
                || replica.logs().filter(|log| log.log_dir() == dir).map(|log| log.bytes_to_recover());
            let written: u64 = sizes().sum();
            let share = (written + data.unflushed / u64::from(dirs)) / threads;
            // One log is recovered by one thread.
            busiest_thread = sizes().fold(busiest_thread.max(share), u64::max);
            bytes += written;
        }
        let time = DataVolumes::read_time(busiest_thread, data.recovery_rate)?;
        Some(LogRecovery { bytes, time, ends_at: None })
    }

    /// Starts the recovery.
    pub fn start(&mut self, now: Instant, out: &mut Outbox) {
        self.ends_at = Some(now + self.time);
        out.emit(Observation::LoadStarted { load: Load::Logs, bytes: self.bytes, time: self.time });
    }
}
