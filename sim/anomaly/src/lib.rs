//! Judges what the clients of any cluster were told, without a trace: [`read`] a file, then [`judge`] it.
//!
//! Model and names are those of Jepsen's Kafka workload: a *key* is a partition, a *value* is unique in its key, a *process* is a
//! client, and an operation ends `ok` (it happened), `fail` (it did not) or `info` (nobody knows). `docs/histories.md` has the formats.
//!
//! | file | what |
//! |---|---|
//! | `read/` | JSON lines or EDN to a [`History`] |
//! | `model.rs` | [`History`]: operations, with a number for each name |
//! | `catalogue.rs` | [`Anomaly`]: every name, its meaning, and which settings explain it |
//! | `order.rs` | the logs that follow from all offsets; who wrote and who read each record |
//! | `records.rs` | what is wrong with one record: lost, doubled, aborted, never sent |
//! | `sequence.rs` | what is wrong from one read or send of a client to its next |
//! | `realtime.rs` | what contradicts something that was over before |
//! | `groups.rs` | deliveries and commits of consumer groups |
//! | `cycles.rs`, `graph.rs` | operations that each come before the other |
//! | `findings.rs` | witnesses, and how much each finding weighs |
//! | `verdict.rs` | [`judge`]: all of them, to a report |
//!
//! *Invariant:* time and memory grow with the file, never with the size of an offset. Hash maps are looked into, never gone through.
//!
//! To add an anomaly: its row in `catalogue.rs`, its rule, a bad history and a near miss in `tests/pairs.rs`, its row in the docs.

mod catalogue;
mod cycles;
mod findings;
mod graph;
mod groups;
mod model;
mod order;
mod read;
mod realtime;
mod records;
mod sequence;
#[cfg(test)]
mod tests;
mod verdict;

pub use catalogue::Anomaly;
pub use model::{History, Options};
pub use read::{HistoryError, read};
pub use verdict::judge;
