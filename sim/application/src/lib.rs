//! Runs your async Rust code as a host of a simulated Kafka cluster, with its crashes and its clock.
//!
//! A [`Test`] pairs a scenario with a function for each of its `[[application]]` tables, and runs many seeds.
//! The function uses tokio as usual. It reaches the brokers through the crate `kafkasim-rdkafka` or through a
//! [`Connection`], and keeps what must survive a crash in the [`Store`]. `docs/guides/rust-applications.md`
//! has the steps and the limits.
//!
//! ```ignore
//! #[test]
//! fn billing_charges_every_order() {
//!     Test::new("scenarios/billing.toml")
//!         .application("billing", |app| billing::run(app.bootstrap_servers(), app.store()))
//!         .seeds(1..=100)
//!         .run();
//! }
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `test.rs` | [`Test`]: runs seeds, or a command of `kafkasim` |
//! | `divergence.rs` | finds the application that makes two runs of a seed differ |
//! | `application.rs` | [`Application`]: what an instance gets from its host |
//! | `store.rs`, `connection.rs` | [`Store`], [`Connection`] |
//! | `programs.rs` | the functions of a test as programs of hosts |
//! | `machine.rs` | one process of an application, from its start to its exit |
//! | `executor.rs` | runs a tokio runtime until all its tasks wait |
//! | `process.rs` | the state that a process shares with its tasks: time, clients, connections |
//! | `client.rs` | [`client`]: the interface for crates that offer a Kafka client |

mod application;
pub mod client;
mod connection;
mod divergence;
mod executor;
mod machine;
mod process;
mod programs;
mod store;
mod test;

pub use application::{Application, ExitStatus};
pub use connection::Connection;
pub use store::Store;
pub use test::{Failure, Test};
