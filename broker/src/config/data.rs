//! The data that a broker is declared to hold, and the rates at which it reads data.

use crate::time::Duration;

/// The inputs for the durations of log recovery and coordinator loading. The declared bytes are added to the
/// real ones and are stored nowhere. Kafka has no such configs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DataVolumes {
    /// Declared bytes in the broker's segments at or beyond their recovery points.
    pub unflushed: u64,
    /// Declared bytes in each partition of `__consumer_offsets` that has records.
    pub offsets_partition: u64,
    /// Declared bytes in each partition of `__transaction_state` that has records.
    pub transactions_partition: u64,
    /// Bytes per second that one thread recovers.
    pub recovery_rate: u64,
    /// Bytes per second that a coordinator loads.
    pub load_rate: u64,
}

impl DataVolumes {
    /// Returns the time for reading `bytes` at `rate` bytes per second. Returns `None` below one second: the
    /// measured durations of a boot and a failover include that much work.
    pub(crate) fn read_time(bytes: u64, rate: u64) -> Option<Duration> {
        if bytes >= rate {
            Some(Duration::from_millis(bytes.saturating_mul(1_000) / rate.max(1)))
        } else {
            None
        }
    }
}
