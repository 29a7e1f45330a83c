//! What rdkafka lacks for a simulation: an async form of its blocking calls, and a report of processed
//! records.
//!
//! With the real rdkafka, each `NAME_and_wait` calls `NAME`, in `tokio::task::block_in_place` if the runtime
//! has several threads. Its errors are those of `NAME`.

use std::time::Duration;

use crate::consumer::ConsumerGroupMetadata;
use crate::error::KafkaResult;
use crate::{Message, Offset, TopicPartitionList};

/// Further methods of `StreamConsumer`.
pub trait ConsumerExt: Sync {
    /// Reports that the application has finished a record. Once a group reports records, committing past one
    /// that was never reported fails the check `group-reads-all`. Does nothing outside of a simulation.
    fn processed(&self, message: &impl Message);

    /// Commits offsets and waits for the result, as `commit` does with `CommitMode::Sync`.
    fn commit_and_wait(&self, offsets: &TopicPartitionList) -> impl Future<Output = KafkaResult<()>> + Send;

    /// Commits the offset after a record and waits for the result.
    fn commit_message_and_wait(
        &self,
        message: &(impl Message + Sync),
    ) -> impl Future<Output = KafkaResult<()>> + Send {
        async move {
            let mut offsets = TopicPartitionList::new();
            let next = Offset::Offset(message.offset() + 1);
            offsets.add_partition_offset(message.topic(), message.partition(), next)?;
            self.commit_and_wait(&offsets).await
        }
    }

    /// Continues to read an assigned partition at this offset.
    fn seek_and_wait(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        timeout: Duration,
    ) -> impl Future<Output = KafkaResult<()>> + Send;
}

/// Further methods of `FutureProducer`.
pub trait ProducerExt {
    /// Waits until every record is acknowledged or has failed.
    fn flush_and_wait(&self, timeout: Duration) -> impl Future<Output = KafkaResult<()>> + Send;

    /// Gets a producer epoch for the `transactional.id`, which fences earlier producers (KIP-98).
    fn init_transactions_and_wait(&self, timeout: Duration) -> impl Future<Output = KafkaResult<()>> + Send;

    /// Adds a group's offsets to the open transaction (KIP-447).
    fn send_offsets_to_transaction_and_wait(
        &self,
        offsets: &TopicPartitionList,
        group: &ConsumerGroupMetadata,
        timeout: Duration,
    ) -> impl Future<Output = KafkaResult<()>> + Send;

    /// Sends the remaining records of the open transaction, and commits it.
    fn commit_transaction_and_wait(&self, timeout: Duration) -> impl Future<Output = KafkaResult<()>> + Send;

    /// Aborts the open transaction.
    fn abort_transaction_and_wait(&self, timeout: Duration) -> impl Future<Output = KafkaResult<()>> + Send;
}
