//! A MirrorMaker 2 node in dedicated mode (KIP-382), with the behaviour of version 4.3.
//!
//! | file | contents |
//! |---|---|
//! | `node.rs` | [`MirrorNode`]: runs each of MirrorMaker's threads as an `async fn` |
//! | `worker.rs` | the main thread: group membership; starts and stops connectors and tasks |
//! | `assignment.rs` | which node runs which connector and task |
//! | `source_connector.rs` | finds topics, creates their copies, copies their configs |
//! | `source_task.rs` | copies records, and stores its positions |
//! | `syncs.rs` | when an offset sync is sent |
//! | `translation.rs` | which offset syncs are kept, and how they translate an offset |
//! | `checkpoints.rs` | finds groups, translates their offsets, commits them on the target |
//! | `internal_topics.rs` | reads and writes MirrorMaker's own topics |
//! | `admin.rs` | admin requests and their retries |
//!
//! Limit (simulation): a node runs one flow, and copies no ACLs.

mod admin;
mod assignment;
mod checkpoints;
mod internal_topics;
mod node;
mod source_connector;
mod source_task;
mod syncs;
#[cfg(test)]
mod tests;
mod translation;
mod worker;

use broker::defects::DefectSet;
use broker::io::Address;
use broker::timing::ProcessTiming;

pub use node::MirrorNode;

use plan::config::{MirrorConfig, MirrorTopic};

/// One of the two clusters of a flow.
#[derive(Debug, Clone)]
pub struct MirrorEndpoint {
    /// The cluster's name in topic names.
    pub alias: String,
    /// `bootstrap.servers`.
    pub bootstrap: Vec<Address>,
    /// The cluster's `transaction.version`.
    pub transaction_version: i16,
}

/// The program of one node of one flow.
#[derive(Debug, Clone)]
pub struct MirrorLoad {
    /// The node's name, which is the default `client.id` of its clients.
    pub name: String,
    /// The cluster that records are read from.
    pub source: MirrorEndpoint,
    /// The cluster that records are written to.
    pub target: MirrorEndpoint,
    /// The configs of the flow.
    pub config: MirrorConfig,
    /// Whether another node joins the group first, so that a scenario knows the initial leader.
    pub joins_late: bool,
    /// Ranks the names of the nodes, in place of their random member ids. It is the same on all nodes.
    pub node_order: ProcessTiming,
    /// The enabled bugs.
    pub defects: DefectSet,
    /// The phases of the timers of the running process.
    pub timing: ProcessTiming,
}

impl MirrorLoad {
    /// Returns the id of the group on the target in which the nodes share the tasks.
    fn group_id(&self) -> String {
        MirrorConfig::group_id(&self.source.alias)
    }

    fn remote_topic(&self, topic: &str) -> String {
        self.config.remote_topic(&self.source.alias, topic)
    }

    fn syncs_topic(&self) -> MirrorTopic {
        self.config.syncs_topic(&self.source.alias, &self.target.alias)
    }

    fn cluster_of(&self, topic: &MirrorTopic) -> &MirrorEndpoint {
        if topic.is_on_source { &self.source } else { &self.target }
    }
}
