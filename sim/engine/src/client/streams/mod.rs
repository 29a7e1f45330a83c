//! An instance of a Kafka Streams application: the tasks of the crate [`streams`] between a consumer and a producer.
//!
//! | file | what |
//! |---|---|
//! | `config.rs` | [`StreamsConfig`], [`Application`]: what all instances have in common |
//! | `thread.rs` | [`StreamThread`]: the loop of polling, processing and committing |
//! | `tasks.rs` | which tasks it has in which role, and how they change roles |
//! | `inputs.rs` | records that wait for their task, which takes them by their timestamps |
//! | `collector.rs` | records that wait for the producer |
//! | `state.rs` | the stores of a task on the instance's disk, and their checkpoint |
//! | `changelogs.rs`, `ends.rs` | reading changelogs, and asking where they end |
//! | `assignment.rs` | what members tell the leader, and what it decides |
//! | `protocol.rs` | what they tell a coordinator that decides instead (`group.protocol=streams`) |
//!
//! Differs from Kafka: an instance has one thread, and work takes it no time. Internal topics are created with the scenario's,
//! changelogs of windows are only compacted, and repartition topics are not purged. Whatever fails, all tasks are given up and
//! the instance joins anew, as after a `TaskMigratedException`. Checkpoints are those of the releases before KIP-1035.

mod assignment;
mod changelogs;
mod collector;
mod config;
mod ends;
mod inputs;
mod protocol;
mod state;
mod tasks;
mod thread;

pub use config::{Application, StreamsConfig};
pub use thread::StreamThread;
