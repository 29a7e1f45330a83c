//! Publishes the rows of an outbox table in order, each at least once.

use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::producer::{FutureProducer, FutureRecord};

use crate::{Database, Result, Version};

const INTERVAL: Duration = Duration::from_millis(100);

/// Writes the events with the numbers below `count` to the outbox, as the shop's transactions would.
pub async fn fill(database: impl Database, count: usize) {
    for number in 0..count {
        database.put(&format!("outbox/{number:08}"), &number.to_string()).await;
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Moves rows from the outbox to the topic `events`.
pub async fn relay(mut config: ClientConfig, database: impl Database, version: Version) -> Result {
    let producer: FutureProducer = config.set("enable.idempotence", "true").create()?;
    loop {
        let Some((row, number)) = database.first("outbox/").await else {
            tokio::time::sleep(INTERVAL).await;
            continue;
        };
        let event = FutureRecord::to("events").key("shop").payload(&number);
        let delivery = producer.send_result(event).map_err(|(error, _)| error)?;
        // Until the acknowledgement, the event may exist only in the memory of this process.
        if version == Version::Fixed {
            delivery.await?.map_err(|(error, _)| error)?;
        }
        database.delete(&row).await;
    }
}
