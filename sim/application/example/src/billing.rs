//! Charges every order at least once.

use rdkafka::consumer::{CommitMode, Consumer, StreamConsumer};
use rdkafka::ext::ConsumerExt;
use rdkafka::{ClientConfig, Message};

use crate::{Database, Result, Version, member_config};

/// Reads `orders`, and writes a row for each order.
pub async fn run(config: ClientConfig, database: impl Database, version: Version) -> Result {
    let consumer: StreamConsumer = member_config(&config, "billing").create()?;
    consumer.subscribe(&["orders"])?;
    loop {
        let order = consumer.recv().await?;
        if version == Version::Buggy {
            consumer.commit_message(&order, CommitMode::Async)?;
        }
        database.put(&format!("charge/{}/{}", order.partition(), order.offset()), "charged").await;
        consumer.processed(&order);
        if version == Version::Fixed {
            consumer.commit_message(&order, CommitMode::Async)?;
        }
    }
}
