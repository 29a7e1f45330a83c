//! Replica placement for new partitions (KIP-36).
//!
//! Each coordination mode has its own algorithm. The tests compare their distributions with those of Kafka's
//! placers in `kafka.tsv`, which `sim/interop/run placement` measures.

mod shifted;
mod striped;
#[cfg(test)]
mod tests;

use rand::Rng;

use super::api_error::ApiError;
use crate::ids::NodeId;
use crate::metadata::{MetadataImage, TopicImage};
use crate::wire::ErrorCode;

/// An algorithm that places replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placer {
    /// That of a KRaft controller: `StripedReplicaPlacer`.
    KRaft,
    /// That of a broker in ZooKeeper mode: `AdminUtils.assignReplicasToBrokers`.
    ZooKeeper,
}

impl Placer {
    /// Returns the replicas, the preferred leader first, of each of `partitions` new partitions. `existing` is
    /// the topic to which they are added, if it is not new. Brokers that are shutting down or cordoned get no
    /// replicas.
    ///
    /// # Errors
    ///
    /// INVALID_REPLICATION_FACTOR if there are too few brokers. In ZooKeeper mode, UNKNOWN_SERVER_ERROR if only
    /// some brokers have a rack.
    pub(super) fn place(
        self,
        image: &MetadataImage,
        existing: Option<&TopicImage>,
        partitions: i32,
        replication_factor: i16,
        rng: &mut impl Rng,
    ) -> Result<Vec<Vec<NodeId>>, ApiError> {
        let brokers: Vec<_> = image
            .brokers
            .values()
            .filter(|broker| !broker.in_controlled_shutdown && !broker.is_cordoned())
            .collect();
        let partitions = usize::try_from(partitions).unwrap_or(0);
        let replicas = usize::try_from(replication_factor).unwrap_or(0);
        let reject = |reason: String| {
            let message = format!("Unable to replicate the partition {replication_factor} time(s): {reason}");
            Err(ApiError::new(ErrorCode::InvalidReplicationFactor, message))
        };
        if replicas > brokers.len() {
            let usable =
                if image.brokers.values().any(|b| b.is_cordoned()) { " and not cordoned" } else { "" };
            return reject(format!(
                "The target replication factor of {replication_factor} cannot be reached because only \
                 {} broker(s) are registered{usable}.",
                brokers.len()
            ));
        }
        if brokers.iter().all(|broker| broker.fenced) {
            return reject("All brokers are currently fenced.".into());
        }
        match self {
            Placer::KRaft => Ok(striped::place(&brokers, partitions, replicas, rng)),
            Placer::ZooKeeper => shifted::place(&brokers, existing, partitions, replicas, rng),
        }
    }
}
