//! Scenario + seed = plan: every range resolved, every fault placed. The plan is a value: it can be printed, saved in the
//! report, edited and replayed.
//!
//! Each thing that is drawn has a stream of its own, named after the place where it stands (`plan/cluster/brokers`,
//! `plan/topic/orders/partitions`, `chaos/crash`, `fault/starve`), so that an edit in one place moves nothing elsewhere.
//! What a fault decides when it strikes (`random(...)`, the length of a jitter) it draws from its own stream then.
//!
//! | file | what |
//! |---|---|
//! | `hosts.rs` | who exists: brokers, controllers, clients |
//! | `model.rs` | [`Plan`] and its parts, lookups, digest |
//! | `fault.rs` | [`PlannedFault`]: one scripted fault or one random strike |
//! | `draw.rs` | [`Plan::draw`]: cluster, topics, clients, phases, faults |
//! | `kept_by.rs` | [`KeptBy`]: the names of the settings that decide how many copies a topic has |
//! | `stream.rs` | stream applications and their topics |
//! | `transform.rs` | those clients that read and write in transactions |
//! | `clocks.rs` | how wrong clocks and timestamps may be |
//! | `chaos.rs` | random strikes: swarm subset, rates, times |
//! | `open.rs` | [`Plan::opened`]: for clients from outside |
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
