//! The configs of replication throttles (KIP-73).

use super::{BrokerConfig, ConfigError, TopicConfig, fail, split_list};
use crate::ids::NodeId;

/// The broker that enforces a replication throttle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ThrottleSide {
    /// The leader, which limits what it sends.
    Leader,
    /// The follower, which limits what it fetches.
    Follower,
}

impl ThrottleSide {
    /// Both sides.
    pub const ALL: [ThrottleSide; 2] = [ThrottleSide::Leader, ThrottleSide::Follower];

    /// Returns the name of the broker config that sets this side's rate.
    pub fn rate_config(self) -> &'static str {
        match self {
            ThrottleSide::Leader => "leader.replication.throttled.rate",
            ThrottleSide::Follower => "follower.replication.throttled.rate",
        }
    }

    /// Returns the name of the topic config that lists this side's replicas.
    pub fn replicas_config(self) -> &'static str {
        match self {
            ThrottleSide::Leader => "leader.replication.throttled.replicas",
            ThrottleSide::Follower => "follower.replication.throttled.replicas",
        }
    }

    /// Returns this side's rate in bytes per second, or `None` if it is unlimited.
    pub fn rate(self, config: &BrokerConfig) -> Option<i64> {
        let rate = match self {
            ThrottleSide::Leader => config.leader_throttled_rate,
            ThrottleSide::Follower => config.follower_throttled_rate,
        };
        (rate < i64::MAX).then_some(rate)
    }

    /// Returns whether a topic's config throttles this side for the replica of a partition on `broker`.
    pub fn applies_to(self, config: &TopicConfig, partition: i32, broker: NodeId) -> bool {
        let replicas = match self {
            ThrottleSide::Leader => &config.leader_throttled_replicas,
            ThrottleSide::Follower => &config.follower_throttled_replicas,
        };
        match replicas {
            ThrottledReplicas::All => true,
            ThrottledReplicas::Listed(pairs) => pairs.contains(&(partition, broker)),
        }
    }
}

/// The replicas of a topic to which a throttle applies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ThrottledReplicas {
    /// Every replica (`*`).
    All,
    /// These pairs of partition and broker.
    Listed(Vec<(i32, NodeId)>),
}

pub(super) fn throttled_replicas(name: &str, value: &str) -> Result<ThrottledReplicas, ConfigError> {
    let pair = |text: &str| {
        let (partition, broker) = text.split_once(':')?;
        Some((partition.parse().ok()?, NodeId(broker.parse().ok()?)))
    };
    match split_list(value).map(pair).collect() {
        Some(pairs) => Ok(ThrottledReplicas::Listed(pairs)),
        None if value.trim() == "*" => Ok(ThrottledReplicas::All),
        None => fail(name, value, "PARTITION:BROKER pairs with commas, or *"),
    }
}
