//! What the clients do: machines that hosts run, made of the clients of [`crate::client`].
//!
//! | file | what |
//! |---|---|
//! | `operator.rs` | [`OperatorDesk`]: where the operator of cluster verbs sits |
//! | `setup.rs` | [`Setup`]: creates the scenario's topics |
//! | `produce.rs` | [`ProduceLoad`]: records at a rate, each with an identity |
//! | `consume.rs` | [`ConsumeLoad`]: reads partitions to the end and on |
//! | `subscribe.rs` | [`SubscribeLoad`]: reads what its group gives it |
//! | `transform.rs` | [`TransformLoad`]: makes records of records, exactly once |
//! | `stream.rs` | [`StreamLoad`]: counts, joins and windows what it reads |
//! | `application.rs` | what an application does with what it reads: works on it, commits |
//! | `obstacle.rs` | [`obstacle`]: settings with which a group never gets a record done |
//! | `reach.rs` | [`reader_obstacle`], [`quorum_obstacle`]: time-outs that are over before any answer can be there |
//! | `keys.rs` | [`Keys`]: none, even or skewed keys |
//! | `gauge.rs` | [`Gauge`]: what a run can read from outside while a load runs |
//! | `end_to_end.rs` | a test: loads against real nodes that crash and come back |
//!
//! Loads start at once and try until the cluster lets them. A load that is killed comes back as a new client: new
//! connections, a new producer id, a new number in its values.
//!
//! To add a workload: one file with a `Program`, and one row here.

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
pub use operator::OperatorDesk;
pub use produce::ProduceLoad;
pub use reach::{quorum_obstacle, reader_obstacle};
pub use setup::Setup;
pub use stream::StreamLoad;
pub use subscribe::SubscribeLoad;
pub use transform::TransformLoad;
