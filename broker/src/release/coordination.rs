//! The APIs and configs that exist only with KRaft, or only with ZooKeeper.
//!
//! Source: the message schemas and config definitions of Kafka 3.9.2 and 4.4.0.

use crate::io::Listener;
use crate::wire::{self, ApiKey, Component};

/// The system that keeps the metadata of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coordination {
    /// A quorum of controllers (KIP-500).
    KRaft,
    /// A ZooKeeper ensemble.
    ZooKeeper,
}

/// The APIs that brokers in ZooKeeper mode do not handle.
const KRAFT_APIS: &[ApiKey] = &[
    ApiKey::StreamsGroupHeartbeat,
    ApiKey::StreamsGroupDescribe,
    ApiKey::ShareGroupHeartbeat,
    ApiKey::ShareGroupDescribe,
    ApiKey::DescribeShareGroupOffsets,
    ApiKey::AlterShareGroupOffsets,
    ApiKey::DeleteShareGroupOffsets,
    ApiKey::ShareFetch,
    ApiKey::ShareAcknowledge,
    ApiKey::InitializeShareGroupState,
    ApiKey::ReadShareGroupState,
    ApiKey::WriteShareGroupState,
    ApiKey::DeleteShareGroupState,
    ApiKey::ReadShareGroupStateSummary,
    ApiKey::ListConfigResources,
    ApiKey::DescribeTopicPartitions,
    ApiKey::DescribeQuorum,
    ApiKey::AddRaftVoter,
    ApiKey::RemoveRaftVoter,
    ApiKey::UnregisterBroker,
    // Differs from Kafka: UpdateFeatures is not offered in ZooKeeper mode. Kafka 3.9 offers it, but has no
    // feature that it could change.
    ApiKey::UpdateFeatures,
    // Differs from Kafka: AlterUserScramCredentials is not offered in ZooKeeper mode. Kafka 3.9 stores SCRAM
    // credentials in ZooKeeper.
    ApiKey::AlterUserScramCredentials,
];

/// The configs that only one coordination has: a name or, if it ends with a dot, a prefix; its owner; and what
/// applies in the other one.
const OWN_CONFIGS: &[(&str, Coordination, &str)] = &[
    ("broker.heartbeat.interval.ms", Coordination::KRaft, "brokers keep a ZooKeeper session instead"),
    ("broker.session.timeout.ms", Coordination::KRaft, "zookeeper.session.timeout.ms detects failed brokers"),
    ("controller.quorum.", Coordination::KRaft, "there is no KRaft quorum"),
    ("metadata.log.", Coordination::KRaft, "there is no metadata log"),
    ("metadata.max.idle.interval.ms", Coordination::KRaft, "there is no metadata log"),
    ("unclean.leader.election.interval.ms", Coordination::KRaft, "unclean elections happen at once"),
    (
        "log.dir.failure.timeout.ms",
        Coordination::KRaft,
        "a failed log directory is reported through ZooKeeper",
    ),
    ("cordoned.log.dirs", Coordination::KRaft, "log directories cannot be cordoned (KIP-1066)"),
    (
        "add.partitions.to.txn.",
        Coordination::KRaft,
        "producers add partitions to their transactions themselves",
    ),
    ("group.consumer.", Coordination::KRaft, "only the classic group protocol exists"),
    ("group.streams.", Coordination::KRaft, "only the classic group protocol exists"),
    ("group.share.", Coordination::KRaft, "there are no share groups"),
    ("errors.deadletterqueue.", Coordination::KRaft, "there are no share groups"),
    (
        "follower.fetch.last.tiered.offset.enable",
        Coordination::KRaft,
        "a new follower copies the whole local log",
    ),
    ("zookeeper.", Coordination::ZooKeeper, "broker.session.timeout.ms detects failed brokers"),
    ("controlled.shutdown.max.retries", Coordination::ZooKeeper, "a broker waits up to 5 minutes instead"),
    (
        "controlled.shutdown.retry.backoff.ms",
        Coordination::ZooKeeper,
        "a broker waits up to 5 minutes instead",
    ),
    ("leader.imbalance.per.broker.percentage", Coordination::ZooKeeper, "any imbalance is corrected"),
];

impl Coordination {
    /// Returns why a broker config does not apply with this coordination, or `None` if it does.
    pub fn lacks_config(self, name: &str) -> Option<&'static str> {
        let matches = |pattern: &str| pattern == name || pattern.ends_with('.') && name.starts_with(pattern);
        OWN_CONFIGS.iter().find(|(pattern, owner, _)| *owner != self && matches(pattern)).map(|row| row.2)
    }

    /// Returns whether nodes with this coordination handle an API.
    pub fn offers(self, api: ApiKey) -> bool {
        match self {
            Coordination::KRaft => {
                wire::handled_by(Listener::Controller, api) != Some(Component::ZooKeeperMode)
            }
            Coordination::ZooKeeper => !KRAFT_APIS.contains(&api),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_coordination_lacks_the_configs_of_the_other() {
        assert!(Coordination::ZooKeeper.lacks_config("controller.quorum.fetch.timeout.ms").is_some());
        assert!(Coordination::KRaft.lacks_config("zookeeper.session.timeout.ms").is_some());
        assert_eq!(Coordination::ZooKeeper.lacks_config("zookeeper.session.timeout.ms"), None);
        assert_eq!(Coordination::ZooKeeper.lacks_config("min.insync.replicas"), None);
    }
}
