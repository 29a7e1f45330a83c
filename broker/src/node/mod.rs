//! One Kafka process. It routes each input to one component and processes the outputs in a fixed order.
//!
//! ```text
//! Input ──▶ Node ──▶ server (accepted connections)   ──▶ api · replica · control plane
//!            │  └──▶ channels (opened connections)   ──▶ the calling component
//!            └─ drain: replies, calls, events ─▶ Effects;  control plane ─▶ broker image ─▶ replica
//! ```
//!
//! | file | responsibility |
//! |---|---|
//! | `node.rs` | [`Node`]: boot, step, drain |
//! | `screen.rs` | authenticates and authorizes a request, and translates its topic ids |
//! | `route.rs` | dispatches a request to its handler, as listed by `apis!` in [`crate::wire`] |
//! | `server.rs` | incoming connections: one request at a time, in order |
//! | `channels.rs` | outgoing connections: correlation ids, timeouts |
//! | `controller_channels.rs` | which controller gets a request, and when the request is sent again |
//! | `throttle.rs` | mutes clients that exceed their quota (QUO-1) |
//! | `broker_role.rs` | the components of a node with the broker role |
//! | `control_plane.rs` | the interface to the control plane |
//! | `kraft/`, `zk_mode/` | the two control planes |
//! | `log_recovery.rs`, `coordinator_loads.rs`, `slow_appends.rs` | the time that reading and writing take |
//! | `auto_topic_creation.rs` | automatic topic creation |
//! | `producer_ids.rs` | producer id blocks (IDM-5) |
//! | `forward.rs` | forwards admin requests to the active controller |
//! | `find_coordinator.rs` | FindCoordinator |
//! | `coordinators.rs` | connects the coordinators to their internal topics |
//! | `verification.rs` | verifies transactional writes with the coordinator (KIP-890) |
//! | `groups.rs`, `transactions.rs`, `shares.rs` | pass requests to the coordinators, and to the share-partitions |
//! | `describe_configs.rs` | DescribeConfigs, ListConfigResources |
//! | `describe_client_quotas.rs` | DescribeClientQuotas |
//! | `api.rs` | ApiVersions, Metadata, DescribeCluster |
//! | `metadata_cache.rs` | the cache of the last Metadata response |
//! | `metrics.rs` | the node's metrics |
//! | `describe_topics.rs`, `describe_producers.rs` | DescribeTopicPartitions, DescribeProducers |
//! | `security.rs` | DescribeAcls, DescribeUserScramCredentials |
//!
//! *Invariant:* components never call each other directly. Every interaction passes through this module.

mod api;
mod auto_topic_creation;
mod broker_role;
mod channels;
mod control_plane;
mod controller_channels;
mod coordinator_loads;
mod coordinators;
mod describe_client_quotas;
mod describe_configs;
mod describe_producers;
mod describe_topics;
mod find_coordinator;
mod forward;
mod groups;
mod kraft;
mod log_recovery;
mod metadata_cache;
mod metrics;
#[expect(clippy::module_inception, reason = "the file is named for its main type")]
mod node;
mod producer_ids;
mod route;
mod screen;
mod security;
mod server;
mod shares;
mod slow_appends;
mod throttle;
mod transactions;
mod verification;
mod zk_mode;

pub use auto_topic_creation::auto_created_topic;
pub use kraft::{CONTROLLED_SHUTDOWN_TIMEOUT, SHUTTING_DOWN};
pub use node::{BootError, Node};
