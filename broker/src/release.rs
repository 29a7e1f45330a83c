//! The differences between the two Kafka releases that are simulated, apart from their control planes:
//! features, API versions, defaults and configs.
//!
//! Source: the message schemas and config definitions of Kafka 3.9.2 and 4.4.0.

use crate::io::Listener;
use crate::metadata::{ELIGIBLE_LEADER_REPLICAS, GROUP_VERSION, STREAMS_VERSION};
use crate::wire::{self, ApiKey, Component};

/// A Kafka release, named after its control plane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    /// Kafka 4.4 with KRaft.
    KRaft,
    /// Kafka 3.9 with ZooKeeper.
    ZooKeeper,
}

/// The APIs whose highest version is lower in ZooKeeper mode, or (`None`) that the mode does not offer.
const ZOOKEEPER_APIS: &[(ApiKey, Option<i16>)] = &[
    (ApiKey::Produce, Some(11)),
    (ApiKey::Fetch, Some(17)),
    (ApiKey::ListOffsets, Some(9)),
    (ApiKey::Metadata, Some(12)),
    (ApiKey::ApiVersions, Some(4)),
    (ApiKey::OffsetCommit, Some(9)),
    (ApiKey::OffsetFetch, Some(9)),
    (ApiKey::DeleteGroups, Some(2)),
    (ApiKey::WriteTxnMarkers, Some(1)),
    (ApiKey::DescribeLogDirs, Some(4)),
    (ApiKey::DescribeCluster, Some(1)),
    (ApiKey::AlterPartitionReassignments, Some(0)),
    (ApiKey::DescribeGroups, Some(5)),
    (ApiKey::TxnOffsetCommit, Some(4)),
    (ApiKey::EndTxn, Some(4)),
    (ApiKey::ListTransactions, Some(1)),
    (ApiKey::ConsumerGroupHeartbeat, Some(0)),
    (ApiKey::ConsumerGroupDescribe, Some(0)),
    (ApiKey::StreamsGroupHeartbeat, None),
    (ApiKey::StreamsGroupDescribe, None),
    (ApiKey::ShareGroupHeartbeat, None),
    (ApiKey::ShareGroupDescribe, None),
    (ApiKey::DescribeShareGroupOffsets, None),
    (ApiKey::AlterShareGroupOffsets, None),
    (ApiKey::DeleteShareGroupOffsets, None),
    (ApiKey::ShareFetch, None),
    (ApiKey::ShareAcknowledge, None),
    (ApiKey::InitializeShareGroupState, None),
    (ApiKey::ReadShareGroupState, None),
    (ApiKey::WriteShareGroupState, None),
    (ApiKey::DeleteShareGroupState, None),
    (ApiKey::ReadShareGroupStateSummary, None),
    (ApiKey::DescribeTopicPartitions, None),
    (ApiKey::ListConfigResources, None),
    (ApiKey::DescribeQuorum, None),
    (ApiKey::AddRaftVoter, None),
    (ApiKey::RemoveRaftVoter, None),
    (ApiKey::UnregisterBroker, None),
    // Differs from Kafka: UpdateFeatures is not offered in ZooKeeper mode. Kafka 3.9 offers it, but has no
    // feature that it could change.
    (ApiKey::UpdateFeatures, None),
    // Differs from Kafka: AlterUserScramCredentials is not offered in ZooKeeper mode. Kafka 3.9 stores SCRAM
    // credentials in ZooKeeper.
    (ApiKey::AlterUserScramCredentials, None),
];

/// The configs that only one release has: a name or, if it ends with a dot, a prefix; the release; and what
/// applies in the other one.
const OWN_CONFIGS: &[(&str, Release, &str)] = &[
    ("broker.heartbeat.interval.ms", Release::KRaft, "brokers keep a ZooKeeper session instead"),
    ("broker.session.timeout.ms", Release::KRaft, "zookeeper.session.timeout.ms detects failed brokers"),
    ("controller.quorum.", Release::KRaft, "there is no KRaft quorum"),
    ("metadata.log.", Release::KRaft, "there is no metadata log"),
    ("metadata.max.idle.interval.ms", Release::KRaft, "there is no metadata log"),
    ("unclean.leader.election.interval.ms", Release::KRaft, "unclean elections happen at once"),
    ("log.dir.failure.timeout.ms", Release::KRaft, "a failed log directory is reported through ZooKeeper"),
    ("cordoned.log.dirs", Release::KRaft, "log directories cannot be cordoned (KIP-1066)"),
    ("add.partitions.to.txn.", Release::KRaft, "producers add partitions to their transactions themselves"),
    ("group.consumer.", Release::KRaft, "only the classic group protocol exists"),
    ("group.streams.", Release::KRaft, "only the classic group protocol exists"),
    ("group.share.", Release::KRaft, "there are no share groups"),
    ("errors.deadletterqueue.", Release::KRaft, "there are no share groups"),
    ("follower.fetch.last.tiered.offset.enable", Release::KRaft, "a new follower copies the whole local log"),
    ("zookeeper.", Release::ZooKeeper, "broker.session.timeout.ms detects failed brokers"),
    ("controlled.shutdown.max.retries", Release::ZooKeeper, "a broker waits up to 5 minutes instead"),
    ("controlled.shutdown.retry.backoff.ms", Release::ZooKeeper, "a broker waits up to 5 minutes instead"),
    ("leader.imbalance.per.broker.percentage", Release::ZooKeeper, "any imbalance is corrected"),
];

impl Release {
    /// Returns the name of the release, for messages.
    pub fn name(self) -> &'static str {
        match self {
            Release::KRaft => "Kafka 4.4 with KRaft",
            Release::ZooKeeper => "Kafka 3.9 with ZooKeeper",
        }
    }

    /// Returns the feature levels that the release behaves like, and that cannot be changed. With KRaft all
    /// levels can: see [`crate::metadata::FEATURES`].
    pub fn fixed_features(self) -> &'static [(&'static str, i16)] {
        match self {
            Release::KRaft => &[],
            Release::ZooKeeper => &[
                ("transaction.version", 1),
                (GROUP_VERSION, 0),
                (ELIGIBLE_LEADER_REPLICAS, 0),
                (STREAMS_VERSION, 0),
            ],
        }
    }

    /// Returns the broker configs whose default is not that of [`crate::config::BrokerConfig`].
    pub fn broker_defaults(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Release::KRaft => &[],
            Release::ZooKeeper => &[
                ("log.message.timestamp.after.max.ms", "9223372036854775807"),
                ("num.recovery.threads.per.data.dir", "1"),
            ],
        }
    }

    /// Returns why a broker config does not apply in this release, or `None` if it does.
    pub fn lacks_config(self, name: &str) -> Option<&'static str> {
        let matches = |own: &str| own == name || own.ends_with('.') && name.starts_with(own);
        OWN_CONFIGS.iter().find(|(own, release, _)| *release != self && matches(own)).map(|row| row.2)
    }

    /// Returns the highest version of an API that brokers advertise, or `None` if they do not offer it.
    ///
    /// Differs from Kafka (affects results): brokers in ZooKeeper mode also accept the newer request versions
    /// of Kafka 4.4, which the simulated clients and brokers send because they do not negotiate versions.
    pub fn max_version(self, api: ApiKey) -> Option<i16> {
        let latest = Some(wire::versions(api).1);
        match self {
            Release::KRaft => latest
                .filter(|_| wire::handled_by(Listener::Controller, api) != Some(Component::ZooKeeperMode)),
            Release::ZooKeeper => ZOOKEEPER_APIS.iter().find(|row| row.0 == api).map_or(latest, |row| row.1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerConfig;

    #[test]
    fn each_release_lacks_the_configs_of_the_other() {
        assert!(Release::ZooKeeper.lacks_config("controller.quorum.fetch.timeout.ms").is_some());
        assert!(Release::KRaft.lacks_config("zookeeper.session.timeout.ms").is_some());
        assert_eq!(Release::ZooKeeper.lacks_config("zookeeper.session.timeout.ms"), None);
        assert_eq!(Release::ZooKeeper.lacks_config("min.insync.replicas"), None);
    }

    #[test]
    fn the_table_names_only_real_differences() {
        for (name, value) in Release::ZooKeeper.broker_defaults() {
            assert!(
                BrokerConfig::ROWS.iter().any(|row| row.name == *name && row.default != *value),
                "{name}"
            );
        }
        for (api, version) in ZOOKEEPER_APIS {
            assert!(*version < Release::KRaft.max_version(*api), "{api:?}");
        }
    }
}
