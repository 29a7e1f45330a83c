//! What a world is made of.

use std::sync::Arc;

use broker::config::{Delay, Delays};
use broker::time::Duration;
use scenarios::model::MachineProfile;

use super::latency::LatencyDist;
use super::machine::Program;
use crate::plan::HostId;
use crate::seed::Seed;

/// Everything that decides a run, together with the observer.
pub struct WorldSpec {
    /// Decides schedule, latencies, losses and what a power loss takes.
    pub seed: Seed,
    /// Machine i has `HostId(i)`.
    pub hosts: Vec<HostSpec>,
    /// The network when nothing is wrong.
    pub net: NetSpec,
    /// How long machines take.
    pub timing: Timing,
    /// Every machine's disk.
    pub disk: DiskSpec,
    /// The run ends after this many inputs were delivered.
    pub event_budget: u64,
    /// The run ends after this much time on the wall: a livelock of the subject must not hang a suite.
    pub wall_watchdog: Duration,
}

/// How long machines take for what no config of Kafka decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// From the start of a node's process until it runs. Time 0 is when the first ones do.
    pub boot: Delay,
    /// A node's own work.
    pub node: Delays,
    /// TCP's first retransmission timeout while it connects, in microseconds.
    pub syn_rto_us: u64,
    /// TCP's longest retransmission timeout, in microseconds.
    pub rto_max_us: u64,
}

impl Timing {
    /// Source: measured on Kafka 4.4.0 (`sim/interop/run failover`); Linux's TCP_TIMEOUT_INIT and TCP_RTO_MAX.
    pub const JVM: Timing = Timing {
        boot: Delay(4_000_000, 5_000_000),
        node: Delays {
            shutdown: Delay(1_000_000, 3_000_000),
            metadata: Delay(1_000, 30_000),
            session_checks: Some(8),
        },
        syn_rto_us: 1_000_000,
        rto_max_us: 120_000_000,
    };

    /// Source: ours.
    pub const INSTANT: Timing = Timing {
        boot: Delay::NONE,
        node: Delays { shutdown: Delay::NONE, metadata: Delay::NONE, session_checks: None },
        syn_rto_us: 200_000,
        rto_max_us: 10_000_000,
    };

    /// What a scenario means by `[cluster] machine`.
    pub fn of(profile: MachineProfile) -> Timing {
        match profile {
            MachineProfile::Jvm => Timing::JVM,
            MachineProfile::Instant => Timing::INSTANT,
        }
    }
}

/// One machine.
pub struct HostSpec {
    /// Its position in [`WorldSpec::hosts`].
    pub id: HostId,
    /// For people and panics.
    pub name: String,
    /// The host name that resolves to it.
    pub address: Arc<str>,
    /// What it runs, once per incarnation.
    pub program: Box<dyn Program>,
    /// Does it boot at time 0?
    pub starts: bool,
    /// Does it have the three listeners? Others refuse connections.
    pub is_node: bool,
    /// Its clock.
    pub clock: ClockSpec,
}

/// How a machine's clock differs from world time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ClockSpec {
    /// Ahead of world time by this many microseconds (behind if negative; a clock never reads less than 0).
    pub offset_us: i64,
    /// Gains this many microseconds per second of world time (loses if negative; above -1 000 000).
    pub drift_ppm: i32,
}

/// The network when nothing is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetSpec {
    /// One way, per transmission.
    pub latency: LatencyDist,
    /// Probability of losing a transmission, in parts per million. The transport retransmits: loss shows as delay.
    pub loss_ppm: u32,
    /// Exceptions; a later one wins.
    pub links: Vec<LinkSpec>,
}

/// An exception for some links, in one direction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkSpec {
    /// Senders.
    pub from: Vec<HostId>,
    /// Receivers.
    pub to: Vec<HostId>,
    /// Instead of [`NetSpec::latency`].
    pub latency: Option<LatencyDist>,
    /// Instead of [`NetSpec::loss_ppm`].
    pub loss_ppm: Option<u32>,
}

/// How fast disks are. Writes go to the page cache at once; a sync takes one draw of each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskSpec {
    /// Writing dirty pages back.
    pub write: LatencyDist,
    /// The barrier itself.
    pub fsync: LatencyDist,
}

impl std::fmt::Debug for WorldSpec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WorldSpec")
            .field("seed", &self.seed)
            .field("hosts", &self.hosts)
            .finish_non_exhaustive()
    }
}

impl std::fmt::Debug for HostSpec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HostSpec").field("id", &self.id).field("name", &self.name).finish_non_exhaustive()
    }
}
