//! Workloads: the programs that client hosts run, built from the clients of [`crate::client`].
//!
//! | file | contents |
//! |---|---|
//! | `operator.rs` | [`OperatorProgram`]: runs the operator that executes administrative actions |
//! | `setup.rs` | [`Setup`]: creates the scenario's topics |
//! | `produce.rs` | [`ProduceLoad`]: produces records with unique ids at a fixed rate |
//! | `consume.rs` | [`ConsumeLoad`]: reads partitions continuously |
//! | `subscribe.rs` | [`SubscribeLoad`]: reads as a member of a group |
//! | `transform.rs` | [`TransformLoad`]: transforms records exactly once |
//! | `stream.rs` | [`StreamLoad`]: runs a streams application |
//! | `application.rs` | processes and commits polled records |
//! | `obstacle.rs` | [`obstacle`]: configs with which a group can never process a record |
//! | `reach.rs` | [`reader_obstacle`], [`quorum_obstacle`]: timeouts that expire before any response can arrive |
//! | `keys.rs` | [`Keys`]: no, uniform or skewed keys |
//! | `gauge.rs` | [`Gauge`]: the progress of a workload, as the run observes it |
//! | `end_to_end.rs` | a test of workloads against real nodes that crash and restart |
//!
//! Workloads start immediately and retry until the cluster is available. A workload that is killed restarts
//! as a new client, with new connections, a new producer id and a new producer number in its values.
//!
//! To add a workload, add one file with a `Program` and one row to this table.

mod application;
mod consume;
#[cfg(test)]
mod end_to_end;
mod gauge;
mod keys;
mod obstacle;
mod operator;
mod produce;
mod reach;
mod setup;
mod stream;
mod subscribe;
mod transform;

pub use consume::ConsumeLoad;
pub use gauge::Gauge;
pub use keys::{Keys, key_number};
pub use obstacle::obstacle;
pub use operator::OperatorProgram;
pub use produce::ProduceLoad;
pub use reach::{quorum_obstacle, reader_obstacle};
pub use setup::Setup;
pub use stream::StreamLoad;
pub use subscribe::SubscribeLoad;
pub use transform::TransformLoad;
