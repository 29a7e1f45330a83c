//! The specification of a world.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::config::{Delay, Delays, MeasuredDelay};
use broker::time::{Duration, Instant};
use broker::timing::ProcessTiming;
use plan::seed::Seed;
use plan::{HostId, Plan};
use scenarios::model::{MachineProfile, TimingMode};

use super::latency::LatencyDist;
use super::machine::Program;

/// The specification of a world, which together with the observer determines a run.
pub struct WorldSpec {
    /// The seed for scheduling, latencies, packet loss and the data lost in a power loss.
    pub seed: Seed,
    /// The simulated machines, indexed by `HostId`.
    pub hosts: Vec<HostSpec>,
    /// The network in the absence of faults.
    pub net: NetSpec,
    /// The boot, shutdown and TCP retransmission delays of all machines.
    pub timing: Timing,
    /// The latencies of every machine's disk.
    pub disk: DiskSpec,
    /// The run ends after this many inputs were delivered.
    pub event_budget: u64,
    /// The real-time limit of the run, so that a livelock in the system under test cannot hang a test suite.
    pub wall_watchdog: Duration,
    /// The hosts of each cluster, if metrics are sampled.
    pub sampled_clusters: Option<Vec<Vec<HostId>>>,
}

/// The delays that no Kafka config determines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The time from the start of a node's process until it runs. The first incarnations run at time 0
    /// without it.
    pub boot: Delay,
    /// The internal delays of a node.
    pub node: Delays,
    /// TCP's first retransmission timeout while it connects, in microseconds.
    pub syn_rto_us: u64,
    /// TCP's first retransmission timeout on an established connection. It doubles with each further loss.
    pub first_rto: Delay,
    /// TCP's longest retransmission timeout, in microseconds.
    pub rto_max_us: u64,
}

/// The least retransmission timeout. Source: Linux's TCP_RTO_MIN.
const RTO_MIN: Delay = Delay(200_000, 200_000);

impl Timing {
    /// The timing of a real Kafka node. Source: measured on Kafka 4.4.0 and Linux (`sim/interop/run confirm` and `delays`);
    /// Linux's TCP_TIMEOUT_INIT and TCP_RTO_MAX.
    pub const JVM: Timing = Timing {
        boot: Delay(4_000_000, 5_000_000),
        node: Delays {
            shutdown: Delay(1_000_000, 3_000_000),
            metadata: Delay(1_000, 30_000),
            role_change: MeasuredDelay([1, 3, 5, 6, 8, 12, 18, 19, 39, 54, 173]),
            session_checks: Some(8),
        },
        syn_rto_us: 1_000_000,
        // Linux adds the round-trip time to the minimum, and rounds long timers up.
        first_rto: Delay(209_000, 240_000),
        rto_max_us: 120_000_000,
    };

    /// A timing without boot and shutdown delays. Source: ours.
    pub const INSTANT: Timing = Timing {
        boot: Delay::NONE,
        node: Delays {
            shutdown: Delay::NONE,
            metadata: Delay::NONE,
            role_change: MeasuredDelay::NONE,
            session_checks: None,
        },
        syn_rto_us: 200_000,
        first_rto: RTO_MIN,
        rto_max_us: 10_000_000,
    };

    /// Returns the timing for a scenario's `machine` and `timing` settings.
    pub fn of(plan: &Plan) -> Timing {
        match (plan.infrastructure.machine, plan.infrastructure.timing) {
            (MachineProfile::Jvm, TimingMode::Seeded) => Timing::JVM,
            (MachineProfile::Jvm, TimingMode::Regular) => Timing { first_rto: RTO_MIN, ..Timing::JVM },
            (MachineProfile::Instant, _) => Timing::INSTANT,
        }
    }
}

/// The specification of one machine.
pub struct HostSpec {
    /// The machine's index in [`WorldSpec::hosts`].
    pub id: HostId,
    /// The display name, used in messages.
    pub name: String,
    /// The host name that resolves to the machine.
    pub address: Arc<str>,
    /// The program that boots each incarnation.
    pub program: Box<dyn Program>,
    /// Whether the machine boots at time 0.
    pub starts: bool,
    /// What the seed decides about the timing of its processes.
    pub timing: HostTiming,
    /// Whether the machine has the three Kafka listeners; other machines refuse connections.
    pub is_node: bool,
    /// The offset and drift of the machine's clock.
    pub clock: ClockSpec,
    /// The object store that the machine can reach (KIP-405).
    pub object_store: Option<super::SharedStore>,
}

/// What the seed decides about the timing of a machine's processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostTiming {
    /// Nothing.
    Regular,
    /// The orders that Kafka leaves open, on a machine that a fault starts.
    StartsLater,
    /// Those orders, and the phases of the timers of its first process.
    LongRunning,
}

impl HostTiming {
    /// Returns the timing of a host of a plan.
    pub fn of(plan: &Plan, host: HostId) -> HostTiming {
        let starts_later = plan.standby.contains(&host)
            || plan.multi_cluster.moved_clients.contains(&host)
            || plan.migration_controllers().contains(&host);
        if plan.infrastructure.timing == TimingMode::Regular {
            HostTiming::Regular
        } else if starts_later {
            HostTiming::StartsLater
        } else {
            HostTiming::LongRunning
        }
    }

    /// Returns the timing of the process that boots at `now` with this seed.
    pub fn of_process(self, incarnation: u32, seed: u64, now: Instant) -> ProcessTiming {
        match (self, incarnation) {
            (HostTiming::Regular, _) => ProcessTiming::REGULAR,
            (HostTiming::LongRunning, 0) => ProcessTiming::long_running(seed, now),
            _ => ProcessTiming::started(seed),
        }
    }
}

/// How a machine's clock differs from simulated time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ClockSpec {
    /// Ahead of simulated time by this many microseconds (behind if negative; a clock never reads less than
    /// 0).
    pub offset_us: i64,
    /// Gains this many microseconds per second of simulated time (loses if negative; above -1 000 000).
    pub drift_ppm: i32,
}

/// The network in the absence of faults.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetSpec {
    /// The one-way latency of each transmission.
    pub latency: LatencyDist,
    /// Probability of losing a transmission, in parts per million. The transport retransmits: loss shows as
    /// delay.
    pub loss_ppm: u32,
    /// Overrides for specific links; later ones take precedence.
    pub links: Vec<LinkSpec>,
    /// When idle client connections end.
    pub idle: IdleSpec,
}

/// The limits on idle connections from clients to brokers. By default there are none.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct IdleSpec {
    /// The idle time after which the network drops a connection without notifying its ends, in microseconds.
    pub drop_after_us: Option<u64>,
    /// The limits of each host. No limit applies to the connections of a client that is not listed.
    pub hosts: VecMap<HostId, IdleLimits>,
}

/// What one host does with its idle connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct IdleLimits {
    /// The idle time after which it closes a connection (`connections.max.idle.ms`), in microseconds.
    pub close_after_us: Option<u64>,
    /// The idle time after which it sends TCP keepalive probes, in microseconds.
    pub keepalive_us: Option<u64>,
}

/// An override for some links, in one direction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkSpec {
    /// The sending hosts.
    pub from: Vec<HostId>,
    /// The receiving hosts.
    pub to: Vec<HostId>,
    /// Overrides [`NetSpec::latency`].
    pub latency: Option<LatencyDist>,
    /// Overrides [`NetSpec::loss_ppm`].
    pub loss_ppm: Option<u32>,
}

/// The latencies of a disk. Writes go to the page cache immediately; a sync takes one sample of each
/// distribution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskSpec {
    /// The time to write dirty pages back.
    pub write: LatencyDist,
    /// The time for the fsync barrier itself.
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
