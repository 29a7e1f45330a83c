//! Three services of a shop, each with and without a well-known bug. The same source runs in a simulation and
//! with the real rdkafka.
//!
//! | module | the bug | its result after a crash |
//! |---|---|---|
//! | [`billing`] | commits an order's offset before it has charged the order | an order is never charged |
//! | [`outbox`] | deletes a row before Kafka has acknowledged its event | an event is lost |
//! | [`invoices`] | commits offsets outside of the transaction that writes the output | an invoice is written twice |

pub mod audit;
pub mod billing;
pub mod invoices;
pub mod outbox;

use rdkafka::ClientConfig;

/// The result of a service. After an error its process exits, and is restarted.
pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Whether a service has its bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    Buggy,
    Fixed,
}

/// The shop's database. Tests implement it with the simulation's store.
pub trait Database: Send + Sync {
    /// Writes a row.
    fn put(&self, key: &str, value: &str) -> impl Future<Output = ()> + Send;

    /// Deletes a row.
    fn delete(&self, key: &str) -> impl Future<Output = ()> + Send;

    /// Returns the first row whose key starts with `prefix`.
    fn first(&self, prefix: &str) -> impl Future<Output = Option<(String, String)>> + Send;
}

/// Returns the configs of a member of `group`.
pub fn member_config(config: &ClientConfig, group: &str) -> ClientConfig {
    let mut config = config.clone();
    config.set("group.id", group).set("auto.offset.reset", "earliest").set("enable.auto.commit", "false");
    config.set("session.timeout.ms", "10000");
    config
}
