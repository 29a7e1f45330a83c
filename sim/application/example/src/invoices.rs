//! Writes exactly one invoice for each order: consume, transform, produce.

use std::time::Duration;

use rdkafka::consumer::{CommitMode, Consumer, StreamConsumer};
use rdkafka::ext::ProducerExt;
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use rdkafka::{ClientConfig, Message, Offset, TopicPartitionList};

use crate::{Result, Version, member_config};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Reads `orders` and writes `invoices`. `instance` is a name that a restart does not change.
///
/// Any error ends the process. The next one aborts the open transaction and reads its order again.
pub async fn run(mut config: ClientConfig, instance: String, version: Version) -> Result {
    let consumer: StreamConsumer = member_config(&config, "invoices").create()?;
    let producer: FutureProducer = config.set("transactional.id", instance).create()?;
    producer.init_transactions_and_wait(TIMEOUT).await?;
    consumer.subscribe(&["orders"])?;
    loop {
        let order = consumer.recv().await?;
        let mut offsets = TopicPartitionList::new();
        offsets.add_partition_offset(order.topic(), order.partition(), Offset::Offset(order.offset() + 1))?;
        let invoice = format!("order {}/{}", order.partition(), order.offset());

        producer.begin_transaction()?;
        let record = FutureRecord::to("invoices").key(&invoice).payload(&invoice);
        producer.send(record, TIMEOUT).await.map_err(|(error, _)| error)?;
        if version == Version::Fixed {
            let member = consumer.group_metadata().ok_or("the consumer has no group")?;
            producer.send_offsets_to_transaction_and_wait(&offsets, &member, TIMEOUT).await?;
        }
        producer.commit_transaction_and_wait(TIMEOUT).await?;
        if version == Version::Buggy {
            consumer.commit(&offsets, CommitMode::Async)?;
        }
    }
}
