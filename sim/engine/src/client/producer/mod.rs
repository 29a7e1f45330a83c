//! The producer: batches records, sends them and handles acknowledgements (`KafkaProducer`, `Sender`).
//!
//! | file | contents |
//! |---|---|
//! | `sender.rs` | [`Producer`]: the entry point and the send loop |
//! | `completion.rs` | completion, retry and expiry of batches |
//! | `accumulator.rs` | per-partition queues of batches, `buffer.memory` |
//! | `batch.rs` | one batch and its delivery state |
//! | `sequences.rs` | idempotence: producer id, epoch, sequences (`TransactionManager`) |
//! | `transaction/` | transactions: `transactional.id`, begin, commit, abort |
//! | `missing_topic.rs` | librdkafka's records for a topic without metadata |
//! | `partitioner.rs` | the choice of a record's partition |
//!
//! Differs from Kafka: where `KafkaProducer.send` blocks for `max.block.ms`, the simulated producer returns
//! an error, and the application retries for that long.

mod accumulator;
mod batch;
mod completion;
mod missing_topic;
mod partitioner;
mod sender;
mod sequences;
#[cfg(test)]
mod tests;
mod transaction;

pub use batch::NewRecord;
pub use sender::{Producer, SendError};
pub use transaction::TransactionStage;
