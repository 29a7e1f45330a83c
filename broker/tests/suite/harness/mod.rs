//! Shared infrastructure of the integration tests. Configs and metadata come from [`kafkasim_broker::testing`], as in
//! the unit tests.
//!
//! | item | purpose |
//! |---|---|
//! | [`Machine`] | a disk, and a process that boots, crashes and loses power |
//! | [`Calls`] | messages between components, delivered in any order the test chooses |
//! | [`net`] | frames between whole nodes, delivered in order with a fixed latency |
//! | [`scripts`], [`Args`] | test scripts in text files |

mod calls;
mod machine;
pub mod net;
mod script;

pub use calls::{CallOrigin, Calls, InFlight};
pub use machine::Machine;
pub(crate) use script::scripts;
pub use script::{Args, run_script};
