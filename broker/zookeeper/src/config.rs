//! The settings of a server (`zoo.cfg`).

use broker::collections::VecMap;
use broker::defects::DefectSet;
use broker::io::Address;
use broker::time::Duration;
use broker::timing::ProcessTiming;

/// The settings of a server.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    /// The server's id (`myid`).
    pub id: u32,
    /// The peer address of every server, including this one (`server.N`).
    pub peers: VecMap<u32, Address>,
    /// The unit of all timeouts (`tickTime`). It must not be zero.
    pub tick_time: Duration,
    /// The ticks that each step of joining a leader may take (`initLimit`).
    pub init_limit: u32,
    /// The ticks after which a leader and a follower treat each other as failed (`syncLimit`).
    pub sync_limit: u32,
    /// The number of transactions between two snapshots (`snapCount`).
    pub snap_count: u32,
    /// The known bugs that are enabled.
    pub defects: DefectSet,
    /// The phases of its timers, and the orders that Kafka leaves open.
    pub timing: ProcessTiming,
}

impl ServerConfig {
    /// Returns the settings of ZooKeeper's `zoo_sample.cfg`.
    pub fn new(id: u32, peers: VecMap<u32, Address>) -> ServerConfig {
        ServerConfig {
            id,
            peers,
            tick_time: Duration::from_secs(2),
            init_limit: 10,
            sync_limit: 5,
            snap_count: 100_000,
            defects: DefectSet::none(),
            timing: ProcessTiming::REGULAR,
        }
    }

    pub(crate) fn is_standalone(&self) -> bool {
        self.peers.len() <= 1
    }

    pub(crate) fn quorum(&self) -> usize {
        self.peers.len() / 2 + 1
    }

    pub(crate) fn init_timeout(&self) -> Duration {
        self.tick_time * self.init_limit
    }

    pub(crate) fn sync_timeout(&self) -> Duration {
        self.tick_time * self.sync_limit
    }

    /// Limits a requested session timeout to between 2 and 20 ticks.
    pub(crate) fn negotiate_timeout_ms(&self, requested_ms: i32) -> i32 {
        let tick_ms = self.tick_time.as_millis() as i32;
        requested_ms.clamp(tick_ms.saturating_mul(2), tick_ms.saturating_mul(20))
    }
}
