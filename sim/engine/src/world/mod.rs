//! The simulated world: network, disks and clocks, and the faults that can be injected into them. madsim
//! provides scheduling, virtual time and node lifecycle; the rest is implemented here.
//!
//! | file | contents |
//! |---|---|
//! | `spec.rs` | [`WorldSpec`]: the specification of a world |
//! | `machine.rs` | [`Machine`], [`Program`]: the interface of what a host runs |
//! | `control.rs` | [`Control`], [`Observer`]: how a run controls and observes the world |
//! | `core.rs` | `Core`: the complete state; implements [`Control`] |
//! | `host_slot.rs` | `HostSlot`: one machine with mailbox, timer, clock and disk |
//! | `event_queue.rs` | `EventQueue`: one heap of future events for the whole world |
//! | `net/` | `SimNet`: connections over links that can lose frames or be partitioned |
//! | `disk/` | `SimDisk`: page cache, syncs, power loss |
//! | `clock.rs` | `NodeClock`: offset and drift |
//! | `latency.rs` | [`LatencyDist`]: latency distributions, integers only |
//! | `skip.rs` | skips steady state, and batches the records of steady load |
//! | `metrics/` | samples Kafka's metrics on request |
//! | `panics.rs` | converts panics of machines to values |
//! | `task_waker.rs` | `TaskWaker`: wakes the task of a machine or of the event queue |
//! | `plugin.rs` | the world as a madsim plugin |

mod clock;
mod cluster_control;
mod control;
pub(crate) mod core;
mod disk;
mod event_queue;
mod host_slot;
mod latency;
mod machine;
mod metrics;
mod net;
pub(crate) mod panics;
pub(crate) mod plugin;
mod skip;
mod spec;
mod task_waker;

pub use self::cluster_control::ClusterControl;
pub use self::control::{
    Control, DiskImpairment, EffectId, ErrorRule, InFlightMessage, Intercept, InterceptAction, LinkEffect,
    NetworkPartition, Observer, PartitionPeriod, TrafficClass,
};
pub use self::core::EndReason;
pub use self::disk::{DiskBackend, Objects, SharedStore, StoreImpairment, StoredFiles};
pub use self::latency::LatencyDist;
pub use self::machine::{Boot, Machine, Outputs, Program, StartError};
pub use self::spec::{
    ClockSpec, DiskSpec, HostSpec, HostTiming, IdleLimits, IdleSpec, LinkSpec, NetSpec, Timing, WorldSpec,
};
pub use metrics::{FetchLag, SAMPLE_INTERVAL, SampledMetrics, ScrapeTarget};
pub use net::Traffic;
pub use plan::trace::HostState;
pub use skip::{Leaders, SkipWindow};
