//! The plan of a run: a scenario resolved with a seed, so that every range has a value and every fault a
//! trigger. A plan is plain data that can be printed, saved in the report, edited and replayed.
//!
//! Each sampled value has its own random stream, named after its place in the scenario
//! (`plan/cluster/brokers`, `plan/topic/orders/partitions`, `chaos/crash`, `fault/starve`), so an edit in one
//! place does not change other values. Choices made when a fault fires (`random(...)`, jitter) are sampled
//! from that fault's own stream at that time.
//!
//! | file | contents |
//! |---|---|
//! | `hosts.rs` | host ids and kinds: brokers, controllers, clients |
//! | `model.rs` | [`Plan`] and its parts, lookups, digest |
//! | `fault.rs` | [`PlannedFault`]: one scripted or random fault |
//! | `draw.rs` | [`Plan::draw`]: cluster, topics, clients, phases, faults |
//! | `kept_by.rs` | [`KeptBy`]: the names of the configs that determine a topic's replication |
//! | `stream.rs` | streams applications and their topics |
//! | `transform.rs` | transactional read-process-write applications |
//! | `clocks.rs` | bounds on clock and timestamp errors |
//! | `chaos.rs` | random faults: swarm subset, rates, times |
//! | `open.rs` | [`Plan::opened`]: a plan for external clients |
//! | `sample.rs` | integer sampling of ranges and distributions |

mod chaos;
mod clocks;
mod draw;
mod fault;
mod hosts;
mod kept_by;
mod model;
mod open;
mod sample;
mod stream;
mod transform;

pub use clocks::{ClockErrors, apparent_age, clock_errors, clock_errors_of};
pub use draw::PlanError;
pub use fault::{FaultScope, PlannedFault, PlannedPoint, PlannedTrigger};
pub use hosts::{HostId, HostKind};
pub use kept_by::KeptBy;
pub use model::{
    ChaosLimits, Plan, PlannedConsumer, PlannedDisk, PlannedHost, PlannedLink, PlannedMember, PlannedNetwork,
    PlannedPhase, PlannedProducer, PlannedTopic, PlannedTransform,
};
pub use sample::{below, pareto_quantiles, sample, usual_range};
pub use stream::{PlannedStream, deploy, draw_value, topic_configs};

#[cfg(test)]
pub(crate) mod tests;
