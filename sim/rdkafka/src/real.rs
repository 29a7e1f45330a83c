//! The traits of [`crate::ext`] for the real rdkafka.

use std::time::Duration;

use rdkafka::consumer::{CommitMode, Consumer, ConsumerContext, ConsumerGroupMetadata, StreamConsumer};
use rdkafka::error::KafkaResult;
use rdkafka::producer::{FutureProducer, Producer};
use rdkafka::{ClientContext, Message, Offset, TopicPartitionList};
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::ext::{ConsumerExt, ProducerExt};

/// Makes a blocking call. Other tasks move to another thread meanwhile, if the runtime has one.
fn blocking<T>(call: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(call),
        _ => call(),
    }
}

impl<C: ConsumerContext + 'static> ConsumerExt for StreamConsumer<C> {
    fn processed(&self, _message: &impl Message) {}

    async fn commit_and_wait(&self, offsets: &TopicPartitionList) -> KafkaResult<()> {
        blocking(|| self.commit(offsets, CommitMode::Sync))
    }

    async fn seek_and_wait(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        timeout: Duration,
    ) -> KafkaResult<()> {
        blocking(|| self.seek(topic, partition, Offset::Offset(offset), timeout))
    }
}

impl<C: ClientContext + 'static> ProducerExt for FutureProducer<C> {
    async fn flush_and_wait(&self, timeout: Duration) -> KafkaResult<()> {
        blocking(|| self.flush(timeout))
    }

    async fn init_transactions_and_wait(&self, timeout: Duration) -> KafkaResult<()> {
        blocking(|| self.init_transactions(timeout))
    }

    async fn send_offsets_to_transaction_and_wait(
        &self,
        offsets: &TopicPartitionList,
        group: &ConsumerGroupMetadata,
        timeout: Duration,
    ) -> KafkaResult<()> {
        blocking(|| self.send_offsets_to_transaction(offsets, group, timeout))
    }

    async fn commit_transaction_and_wait(&self, timeout: Duration) -> KafkaResult<()> {
        blocking(|| self.commit_transaction(timeout))
    }

    async fn abort_transaction_and_wait(&self, timeout: Duration) -> KafkaResult<()> {
        blocking(|| self.abort_transaction(timeout))
    }
}
