//! The consumer with assigned partitions: finds a position, reads on, notices when the log was cut below it
//! (`KafkaConsumer.assign`, `Fetcher`).
//!
//! | file | what |
//! |---|---|
//! | `fetcher.rs` | [`Consumer`]: the door, and what is asked of whom |
//! | `fetches.rs` | a fetch session with every node that is read from (KIP-227) |
//! | `answers.rs` | what answers do to positions |
//! | `delivery.rs` | [`Polled`]: what was fetched becomes what the application is given |
//! | `assignment.rs` | what is read when a group decides it |
//! | `position.rs` | one partition: its position and what it needs next |
//! | `reader.rs` | record batches to delivered records |
//! | `aborted.rs` | which of them belong to aborted transactions |
//!
//! Differs from Kafka:
//! - `auto.offset.reset=none` raises an exception in Java and the application decides. One that has assigned partitions itself
//!   starts at offset 0 here, goes on at the diverging offset after a truncation, and stops reading a partition whose position
//!   is out of range. In a group that has committed nothing no poll returns anything, as in Java.
//! - A batch with a wrong checksum raises an exception at each poll; here it is asked for again after the back-off.
//! - The Java client sends no `last_fetched_epoch`; this one does, so that a leader can point out a divergence at once.
//! - Fetched records are delivered at once, unless the application polls for them (in groups it does).

mod aborted;
mod answers;
mod assignment;
mod delivery;
mod fetcher;
mod fetches;
mod position;
mod reader;
#[cfg(test)]
mod tests;

pub use delivery::Polled;
pub use fetcher::Consumer;
