//! One Kafka process: routes an input to one component and drains what comes back, in a fixed order.
//!
//! ```text
//! Input ──▶ Node ──▶ server (accepted connections)   ──▶ api · replica · controller · raft
//!            │  └──▶ channels (opened connections)   ──▶ the component that asked
//!            └─ drain: replies, calls, facts ─▶ Effects;  raft events ─▶ controller, then broker image ─▶ replica
//! ```
//!
//! | file | what |
//! |---|---|
//! | `node.rs` | [`Node`]: boot, step, drain |
//! | `route.rs` | hands a request to the component that answers it, which `apis!` of [`crate::wire`] names |
//! | `server.rs` | accepted connections: one request at a time, in order |
//! | `channels.rs` | opened connections: correlation ids, time-outs |
//! | `throttle.rs` | who is over its quota is not listened to for a while (QUO-1) |
//! | `broker_role.rs` | what a node with the broker role owns |
//! | `metadata_flow.rs` | committed metadata and snapshots, from the quorum to the roles |
//! | `lifecycle.rs` | registration and heartbeats (CTL-2, CTL-3) |
//! | `topic_maker.rs` | topics that come into being because somebody needs them |
//! | `producer_ids.rs` | producer-id blocks (IDM-5) |
//! | `forward.rs` | client requests that the active controller answers |
//! | `find_coordinator.rs` | who coordinates a group or a transactional id |
//! | `coordinators.rs` | the logs that coordinators write, and news of them |
//! | `verification.rs` | requests that open a transaction in a partition, until its coordinator agrees (KIP-890) |
//! | `groups.rs`, `transactions.rs` | requests on their way to a coordinator |
//! | `describe_configs.rs` | which config values are in force, and why |
//! | `describe_client_quotas.rs` | who has which quotas |
//! | `api.rs` | ApiVersions, Metadata, DescribeCluster |
//! | `metadata_answers.rs` | Metadata, written out once for all who ask the same |
//! | `describe_topics.rs`, `describe_logs.rs` | partitions page by page; sizes and producers of logs |
//! | `security.rs` | there are no ACLs and no users |
//!
//! *Invariant:* components never call each other sideways; what one component causes in another passes through here.

mod api;
mod broker_role;
mod channels;
mod coordinators;
mod describe_client_quotas;
mod describe_configs;
mod describe_logs;
mod describe_topics;
mod find_coordinator;
mod forward;
mod groups;
mod lifecycle;
mod metadata_answers;
mod metadata_flow;
#[expect(clippy::module_inception, reason = "the file is named for its main type")]
mod node;
mod producer_ids;
mod route;
mod security;
mod server;
mod throttle;
mod topic_maker;
mod transactions;
mod verification;

pub use lifecycle::{ASKS_TO_GO, SHUTTING_DOWN};
pub use node::{BootError, Node};
