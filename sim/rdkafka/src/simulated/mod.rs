//! The modules of rdkafka, on top of the simulated clients.
//!
//! The public modules hold rdkafka's types. Behind them, `member.rs` (a group consumer) and `sender.rs` (a
//! producer) adapt the clients of the engine to the calls of an application. `results.rs` reports sends to the checks.

pub mod admin;
mod codes;
pub mod config;
pub mod consumer;
pub mod error;
mod member;
pub mod message;
pub mod producer;
mod results;
mod sender;
pub mod topic_partition_list;

pub use client::ClientContext;
pub use config::ClientConfig;
pub use message::{Message, Timestamp};
pub use topic_partition_list::{Offset, TopicPartitionList};

/// What all clients have in common.
pub mod client {
    /// The callbacks of a client. Those for logs, statistics and OAuth tokens are not simulated.
    pub trait ClientContext: Send + Sync {}

    /// A context without callbacks.
    #[derive(Debug, Clone, Default)]
    pub struct DefaultClientContext;

    impl ClientContext for DefaultClientContext {}
}

/// The codes of librdkafka.
pub mod types {
    pub use super::codes::RDKafkaErrorCode;

    /// The reason why a config is refused.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    #[expect(non_camel_case_types, reason = "the names are rdkafka's")]
    pub enum RDKafkaConfRes {
        /// The name is unknown.
        RD_KAFKA_CONF_UNKNOWN,
        /// The value is invalid, or not simulated.
        RD_KAFKA_CONF_INVALID,
    }
}

/// Timeouts.
pub mod util {
    use std::time::Duration;

    /// The time that a call may take.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Timeout {
        /// At most this long.
        After(Duration),
        /// No limit.
        Never,
    }

    impl Timeout {
        pub(crate) fn limit(self) -> Option<Duration> {
            if let Timeout::After(time) = self { Some(time) } else { None }
        }
    }

    impl From<Duration> for Timeout {
        fn from(time: Duration) -> Timeout {
            Timeout::After(time)
        }
    }

    impl From<Option<Duration>> for Timeout {
        fn from(time: Option<Duration>) -> Timeout {
            time.map_or(Timeout::Never, Timeout::After)
        }
    }
}
