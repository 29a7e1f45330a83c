//! Readers that assert what the shop's output must be, and finish when they have seen all of it.

use std::collections::BTreeMap;

use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::{ClientConfig, Message};

use crate::{Result, member_config};

fn subscribe(config: &ClientConfig, topic: &str) -> Result<StreamConsumer> {
    let consumer: StreamConsumer = member_config(config, &format!("audit-{topic}")).create()?;
    consumer.subscribe(&[topic])?;
    Ok(consumer)
}

/// Returns the offset and the value of the next record. After a rebalance, records arrive again.
async fn next_record(consumer: &StreamConsumer) -> Result<(i64, String)> {
    let record = consumer.recv().await?;
    Ok((record.offset(), record.payload_view::<str>().ok_or("a record has no value")??.to_owned()))
}

/// Asserts that `events` has the numbers below `count` in order. Repeats are allowed.
pub async fn events(config: ClientConfig, count: usize) -> Result {
    let consumer = subscribe(&config, "events")?;
    let mut next = 0;
    while next < count {
        let number: usize = next_record(&consumer).await?.1.parse()?;
        assert!(number <= next, "event {next} is missing: the next event is {number}");
        next = next.max(number + 1);
    }
    Ok(())
}

/// Asserts that `invoices` has `count` committed invoices, and none of them twice.
pub async fn invoices(config: ClientConfig, count: usize) -> Result {
    let consumer = subscribe(&config, "invoices")?;
    let mut seen = BTreeMap::new();
    while seen.len() < count {
        let (offset, invoice) = next_record(&consumer).await?;
        assert!(*seen.entry(invoice.clone()).or_insert(offset) == offset, "{invoice} has a second invoice");
    }
    Ok(())
}
