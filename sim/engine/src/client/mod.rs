//! Producer, consumer and admin clients as sans-IO state machines, with the behaviour, config names and
//! defaults of the Java client 4.1. They are part of the system under test, because many well-known Kafka
//! bugs are in the interaction between client and broker.
//!
//! | file | contents |
//! |---|---|
//! | `network.rs` | [`Network`]: connections, correlation ids, timeouts |
//! | `metadata.rs` | [`Metadata`]: brokers, topics, leaders; epochs never decrease (KIP-320) |
//! | `cluster.rs` | [`ClusterClient`]: connections plus metadata, used by all clients |
//! | `errors.rs` | classification of error codes |
//! | `reactions/` | each library's measured reaction to each error code |
//! | `producer/` | [`Producer`]: batching, ordered retries, idempotence, transactions |
//! | `consumer/` | [`Consumer`]: positions, long polling, truncation detection (KIP-320) |
//! | `group/` | [`GroupConsumer`]: a consumer that gets its assignment from a group |
//! | `share/` | [`ShareConsumer`]: a member of a share group |
//! | `streams/` | [`StreamInstance`]: an instance of a Kafka Streams application |
//! | `mirror/` | [`MirrorNode`]: a MirrorMaker 2 node |
//! | `slow_records.rs` | [`SlowRecordsSeen`]: finds a scenario's slow record in a poll |
//! | `admin/` | [`Admin`]: creates topics; [`Operator`]: executes administrative tasks |
//! | `znodes.rs` | [`ZooKeeperShell`]: edits znodes for the operator |
//!
//! *Invariant:* no code here reads a clock, opens a socket or depends on the simulator. Deliberately absent:
//! the choice of versions by ApiVersions, and compression in the producer.

mod admin;
#[cfg(test)]
pub(crate) mod bench;
mod cluster;
mod consumer;
mod errors;
mod group;
mod metadata;
mod mirror;
mod network;
mod producer;
mod reactions;
mod share;
mod slow_records;
mod streams;
#[cfg(test)]
pub(crate) mod testing;
mod znodes;

pub use admin::{
    Admin, AdminStep, AdminTask, ConfigTarget, GroupAction, NewTopic, Operator,
    commit as offset_commit_request,
};
pub use cluster::{ClientResponse, ClusterClient, ClusterSettings};
pub use consumer::{Consumer, Polled};
pub use errors::{is_rejected_before_append, means_stale_metadata};
pub use group::{Assignor, GroupConsumer, GroupMember, GroupMetadata};
pub use metadata::{Metadata, PartitionMetadata, TopicMetadata};
pub use mirror::{MirrorEndpoint, MirrorLoad, MirrorNode};
pub use network::{Network, NetworkEvent, NetworkSettings, RequestFailure};
pub use plan::config::{AdminConfig, ConsumerConfig, GroupProtocol, OffsetReset, ProducerConfig};
pub use producer::{NewRecord, Producer, SendError, TransactionStage};
pub use reactions::measured_errors;
pub use share::{ShareConsumer, ShareRecords};
pub use slow_records::SlowRecordsSeen;
pub(crate) use slow_records::{offset_of, records_of};
pub(crate) use streams::decode_polled;
pub use streams::{
    Application, PullClient, PullClientConfig, QueryAccess, StreamInstance, StreamsConfig, ThreadSpec,
};
pub use znodes::{ZnodeTask, ZooKeeperShell};
