//! A scenario's clients against a real cluster, in real time: what they are told becomes a history for [`crate::anomaly`].
//!
//! The clients are the machines of [`crate::workload`], as in a simulation. One thread steps them all; whatever waits (a socket, the
//! user's command, a question to the cluster) has a thread of its own and sends it an `Arrival`.
//!
//! | file | what |
//! |---|---|
//! | `site.rs` | [`Site`]: the cluster, and the topics that the run makes there |
//! | `refusals.rs` | [`refusals`]: what of a plan cannot be done from outside |
//! | `run.rs` | [`drive`]: phases, healing, the last read |
//! | `clients.rs`, `connection.rs` | the machines, and their sockets |
//! | `recorder.rs` | what they are told, as lines |
//! | `progress.rs` | how far they have written and read |
//! | `sight.rs` | who leads and who is in sync, asked again and again |
//! | `eyes.rs` | targets and conditions, by that |
//! | `faults.rs`, `hook.rs` | when each fault is due, and the user's command that carries it out |
//!
//! *Invariant:* nothing that the cluster had before is written or deleted: every topic, group and `transactional.id` has the run's prefix.

mod clients;
mod connection;
mod eyes;
mod faults;
mod hook;
mod progress;
mod recorder;
mod refusals;
mod run;
mod sight;
mod site;

pub use refusals::{needs_hook, refusals};
pub use run::{DriveError, drive};
pub use site::Site;
