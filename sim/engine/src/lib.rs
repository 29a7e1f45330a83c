//! One simulated run: its plan, network, disks and clocks, its clients and its faults. Nothing here judges.
//!
//! Each room may use only what stands to its left; `sim/tests/architecture.rs` holds the order.
//!
//! `seed < plan < history < trace < world < host < client < workload < nemesis`
//!
//! | room | job |
//! |---|---|
//! | [`seed`] | one `u64`, any number of named random streams |
//! | [`plan`] | scenario + seed = plan, a value |
//! | [`history`] | what clients were told |
//! | [`trace`] | what nodes did, and the fingerprint of a run |
//! | [`world`] | simulated network, disks, clocks; start, stop, cut, heal |
//! | [`host`] | one task per machine: carries effects out, brings inputs in |
//! | [`client`] | producer, consumer and admin as state machines |
//! | [`workload`] | what the clients do |
//! | [`nemesis`] | which fault strikes when and whom |

#[cfg(not(madsim))]
compile_error!(
    "build with --cfg madsim: run cargo from inside the repository (its .cargo/config.toml sets it) and leave RUSTFLAGS unset"
);

pub mod client;
pub mod history;
pub mod host;
pub mod nemesis;
pub mod plan;
pub mod seed;
pub mod trace;
pub mod workload;
pub mod world;
