//! The simulation engine: runs one plan on a simulated network, disks and clocks, with clients and injected
//! faults.
//!
//! A scenario and a seed resolve to a plan. The engine runs every broker, controller and client of the plan
//! as a state machine without I/O, and takes all randomness from named streams of the seed, so a run is
//! reproducible. It records a client history and a trace of node events. It does not check them: the checkers
//! are in a separate crate.
//!
//! Each module may use only the modules to its left; `sim/cli/tests/suite/repository/architecture.rs` enforces the order.
//!
//! `world < host < client < workload < nemesis`
//!
//! | module | purpose |
//! |---|---|
//! | [`world`] | simulated network, disks and clocks; start, stop, partition, heal |
//! | [`host`] | one task per machine, which executes effects and delivers inputs |
//! | [`client`] | producer, consumer and admin clients as state machines |
//! | [`workload`] | the applications that drive the clients |
//! | [`nemesis`] | fault injection: which fault fires, when, and on which target |

pub mod client;
pub mod host;
pub mod nemesis;
pub mod workload;
pub mod world;
