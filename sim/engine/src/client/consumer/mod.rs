//! A consumer with assigned partitions: finds a position, fetches from it, and detects log truncation below
//! it (`KafkaConsumer.assign`, `Fetcher`).
//!
//! | file | contents |
//! |---|---|
//! | `fetcher.rs` | [`Consumer`]: the entry point; decides what to request from which broker |
//! | `fetches.rs` | one fetch session per node (KIP-227) |
//! | `responses.rs` | updates positions from responses |
//! | `delivery.rs` | [`Polled`]: delivers fetched records to the application |
//! | `assignment.rs` | assignment changes made by a group |
//! | `position.rs` | the position and fetch state of one partition |
//! | `prefetch.rs` | librdkafka's queue of fetched records |
//! | `reader.rs` | decodes record batches into delivered records |
//!
//! Differs from Kafka: fetched records are delivered on arrival unless the application polls for them, as it
//! does in groups.

mod assignment;
mod delivery;
mod fetcher;
mod fetches;
mod position;
mod prefetch;
mod reader;
mod responses;
#[cfg(test)]
mod tests;

pub use delivery::Polled;
pub use fetcher::Consumer;
