//! Typed client configs with Kafka's names and defaults, and [`Configs`], which holds them in a plan.

mod assignor;
mod backoff;
mod client;
mod mirror;
mod parsed;
mod partitioning;
mod recovery;
mod share;
mod streams;

pub use assignor::Assignor;
pub use backoff::Backoff;
pub use client::{Acks, AdminConfig, ConsumerConfig, GroupProtocol, OffsetReset, ProducerConfig};
pub use mirror::{MirrorConfig, MirrorSettings, MirrorTopic, NameFilter, ShorterRetention};
pub use parsed::{Configs, FromConfigMap, MemberConfig};
pub use partitioning::{KeyHash, Partitioning, murmur2};
pub use recovery::Rebootstrap;
pub use share::{ShareConsumerConfig, ShareModes};
pub use streams::StreamsConfig;

/// The name of the config with which clients and brokers close idle connections.
pub const MAX_IDLE: &str = "connections.max.idle.ms";
