//! The configs that determine a topic's durability.

use broker::TRANSACTION_STATE_TOPIC;
use broker::group::OFFSETS_TOPIC;
use broker::share::SHARE_STATE_TOPIC;

use super::Plan;

/// The names of the configs that determine a topic's replication. Internal topics use dedicated broker
/// configs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicationKeys {
    /// The config for the replication factor.
    pub factor: &'static str,
    /// The config for the minimum number of in-sync replicas.
    pub min_isr: &'static str,
}

impl ReplicationKeys {
    /// Returns the config names that apply to a topic.
    pub fn of(topic: &str) -> ReplicationKeys {
        let (factor, min_isr) = match topic {
            OFFSETS_TOPIC => ("offsets.topic.replication.factor", "the cluster-wide min.insync.replicas"),
            TRANSACTION_STATE_TOPIC => {
                ("transaction.state.log.replication.factor", "transaction.state.log.min.isr")
            }
            SHARE_STATE_TOPIC => {
                ("share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr")
            }
            broker::tiered::REMOTE_METADATA_TOPIC => (
                "rlmm.config.remote.log.metadata.topic.replication.factor",
                "rlmm.config.remote.log.metadata.topic.min.isr",
            ),
            _ => ("replication.factor", "min.insync.replicas"),
        };
        ReplicationKeys { factor, min_isr }
    }
}

impl Plan {
    /// Returns the remedy if the cluster has too few brokers to create `topic` with this replication factor.
    pub(super) fn excess_replicas(&self, topic: &str, factor: impl Into<i64>) -> Option<String> {
        let key = ReplicationKeys::of(topic).factor;
        let factor = factor.into();
        let brokers = self.initial_broker_count();
        if factor <= brokers as i64 {
            return None;
        }
        Some(format!("lower {key}={factor} to the number of brokers, {brokers}"))
    }
}
