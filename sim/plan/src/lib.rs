//! The plan of a run: a scenario resolved with a seed, so that every range has a value and every fault a
//! trigger. A plan is plain data that can be printed, saved in the report, edited and replayed.
//!
//! Each sampled value has its own random stream, named after its place in the scenario
//! (`plan/cluster/brokers`, `plan/topic/orders/partitions`, `chaos/crash`, `fault/starve`), so an edit in one
//! place does not change other values. Choices made when a fault fires (`random(...)`, jitter) are sampled
//! from that fault's own stream at that time.
//!
//! The crate also has what the engine and the checker share besides the plan:
//!
//! | module | purpose |
//! |---|---|
//! | [`seed`] | named random streams derived from one `u64` |
//! | [`config`] | typed client configs, with Kafka's names and defaults |
//! | [`history`] | the operations and results that clients observed |
//! | [`trace`] | the events of all nodes, and the fingerprint of a run |
//!
//! | file | contents |
//! |---|---|
//! | `hosts.rs` | host ids and kinds: brokers, controllers, ZooKeeper servers, clients; [`MetadataQuorum`] |
//! | `zookeeper.rs` | the hosts of a cluster in ZooKeeper mode, and of its migration |
//! | `release.rs` | the Kafka releases and feature levels |
//! | `model.rs` | [`Plan`] and its parts, lookups, digest |
//! | `fault.rs` | [`PlannedFault`]: one scripted or random fault |
//! | `build.rs` | [`Plan::build`]: cluster, topics, clients, phases, faults |
//! | `time_limits.rs` | the settle timeout and the time limit |
//! | `error.rs` | [`PlanError`] |
//! | `replication_keys.rs` | [`ReplicationKeys`]: the names of the configs that determine a topic's replication |
//! | `durability.rs` | [`Durability`]: the values of these configs, and the `acks` and idempotence of writers |
//! | `stream.rs` | streams applications and their topics |
//! | `initial_offsets.rs` | the committed offsets with which groups start |
//! | `share.rs` | share groups and their members |
//! | `transform.rs` | transactional read-process-write applications |
//! | `own_code.rs` | [`PlannedApplication`]: an application whose code a test supplies |
//! | `clocks.rs` | bounds on clock and timestamp errors |
//! | `application.rs` | transactions and exits of producers, and poison records |
//! | `batching.rs` | [`Batching`]: whether records may travel in large batches under steady load |
//! | `bootstrap.rs` | the brokers in each client's `bootstrap.servers` |
//! | `misconfiguration.rs` | [`Misconfiguration`]: a config that prevents progress, and its remedy |
//! | `auto_creation.rs` | the deleted topics that clients create again |
//! | `sites.rs` | [`Sites`]: several clusters, MirrorMaker flows, and the clients that a failover starts |
//! | `chaos.rs` | random faults: swarm subset, rates, times |
//! | `external_clients.rs` | [`Plan::with_external_clients`]: a plan for external clients |
//! | `sample.rs` | integer sampling of ranges and distributions |
//!
//! # Example
//!
//! Each user of randomness has its own named stream, so a change to one does not affect the others. The top
//! page of the crate `kafkasim` shows a whole run.
//!
//! ```
//! use kafkasim_plan::seed::Seed;
//! use rand::RngCore;
//!
//! let first = |seed: Seed, name| seed.stream(name).next_u64();
//! assert_eq!(first(Seed(1), "network"), first(Seed(1), "network"));
//! assert_ne!(first(Seed(1), "network"), first(Seed(1), "disk"));
//! assert_ne!(first(Seed(1), "network"), first(Seed(2), "network"));
//! ```

mod application;
mod auto_creation;
mod batching;
mod bootstrap;
mod build;
mod chaos;
mod client_ids;
mod client_names;
mod clocks;
pub mod config;
mod durability;
mod error;
mod external_clients;
mod fault;
pub mod fixture;
pub mod history;
mod hosts;
mod initial_offsets;
mod misconfiguration;
mod model;
mod own_code;
mod release;
mod replication_keys;
mod sample;
pub mod seed;
mod share;
mod sites;
mod stream;
mod tiered;
mod time_limits;
pub mod trace;
mod transform;
mod waits;
mod zookeeper;

pub use crate::config::{GroupProtocol, KeyHash, MirrorConfig, OffsetReset, ShorterRetention};
pub use crate::seed::Seed;
pub use application::{PlannedTransactions, ProducerExit};
pub use batching::Batching;
pub use client_names::{ClientNames, ClientRole};
pub use clocks::{ClockErrors, clock_errors, max_timestamp_age};
pub use durability::Durability;
pub use error::PlanError;
pub use external_clients::{NoSpareHost, ServedHosts};
pub use fault::{FaultScope, PlannedFault, PlannedPoint, PlannedTrigger};
pub use hosts::{HostId, HostKind, MetadataQuorum, NodeMode};
pub use misconfiguration::{Misconfiguration, Suggestion};
pub use model::{
    ChaosLimits, Infrastructure, Plan, PlanSource, PlannedChecks, PlannedConsumer, PlannedDisk, PlannedHost,
    PlannedLink, PlannedMember, PlannedNetwork, PlannedPhase, PlannedProducer, PlannedTopic,
    PlannedTransform, SlowPoll,
};
pub use own_code::PlannedApplication;
pub use release::initial_release;
pub use replication_keys::ReplicationKeys;
pub use sample::{below, pareto_quantiles, sample, usual_range};
pub use share::{PlannedShareGroup, PlannedShareMember, ShareWork};
pub use sites::{MultiCluster, PlannedMirror, Site, Sites};
pub use stream::{
    PlannedGlobalTables, PlannedPullClient, PlannedStream, PlannedStreamProcessing, random_json_value,
    topic_configs,
};
pub use zookeeper::ZOOKEEPER_TICK;

#[cfg(test)]
mod tests;
