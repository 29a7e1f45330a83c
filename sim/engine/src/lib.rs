//! The simulation engine: runs one plan on a simulated network, disks and clocks, with clients and injected
//! faults.
//!
//! A scenario and a seed resolve to a plan. The engine runs every broker, controller and client of the plan
//! as a state machine without I/O, and takes all randomness from named streams of the seed, so a run is
//! reproducible. It records a client history and a trace of node events. It does not check them: the checkers
//! are in a separate crate.
//!
//! Each module may use only the modules to its left; `sim/tests/suite/repository/architecture.rs` enforces the order.
//!
//! `seed < config < plan < history < trace < world < host < client < workload < nemesis`
//!
//! | module | purpose |
//! |---|---|
//! | [`seed`] | named random streams derived from one `u64` |
//! | [`config`] | typed client configs, with Kafka's names and defaults |
//! | [`plan`] | the fully resolved description of a run (scenario + seed) |
//! | [`history`] | the operations and results that clients observed |
//! | [`trace`] | the events of all nodes, and the fingerprint of a run |
//! | [`world`] | simulated network, disks and clocks; start, stop, partition, heal |
//! | [`host`] | one task per machine, which executes effects and delivers inputs |
//! | [`client`] | producer, consumer and admin clients as state machines |
//! | [`workload`] | the applications that drive the clients |
//! | [`nemesis`] | fault injection: which fault fires, when, and on which target |
//!
//! # Example
//!
//! Each user of randomness has its own named stream, so a change to one does not affect the others. The top
//! page of the crate `kafkasim` shows a whole run.
//!
//! ```
//! use kafkasim_engine::seed::Seed;
//! use rand::RngCore;
//!
//! let first = |seed: Seed, name| seed.stream(name).next_u64();
//! assert_eq!(first(Seed(1), "network"), first(Seed(1), "network"));
//! assert_ne!(first(Seed(1), "network"), first(Seed(1), "disk"));
//! assert_ne!(first(Seed(1), "network"), first(Seed(2), "network"));
//! ```

#[cfg(not(madsim))]
compile_error!(
    "build with --cfg madsim: run cargo from inside the repository (its .cargo/config.toml sets it) and leave RUSTFLAGS unset"
);

pub mod client;
pub mod config;
pub mod history;
pub mod host;
pub mod nemesis;
pub mod plan;
pub mod seed;
pub mod trace;
pub mod workload;
pub mod world;
