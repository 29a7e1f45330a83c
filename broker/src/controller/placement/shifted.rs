//! Replica placement in ZooKeeper mode (`AdminUtils.assignReplicasToBrokers`).
//!
//! The brokers form a list in which the racks alternate, and lead the partitions in that order. The followers
//! come at a distance from the leader, the shift, which grows after each pass through the list. A rack gets a
//! second replica only when every rack has one.

use rand::Rng;

use crate::collections::{VecMap, VecSet};
use crate::controller::api_error::ApiError;
use crate::ids::NodeId;
use crate::metadata::{BrokerRegistration, TopicImage};
use crate::wire::ErrorCode;

/// Places `partitions` partitions on `brokers`, which are sorted by id and number at least `replicas`.
pub(super) fn place(
    brokers: &[&BrokerRegistration],
    existing: Option<&TopicImage>,
    partitions: usize,
    replicas: usize,
    rng: &mut impl Rng,
) -> Result<Vec<Vec<NodeId>>, ApiError> {
    let mut racks: VecMap<Option<&str>, Vec<&BrokerRegistration>> = VecMap::new();
    for broker in brokers {
        racks.entry(broker.rack.as_deref()).or_default().push(broker);
    }
    if racks.len() > 1 && racks.contains_key(&None) {
        let message = "Replicas cannot be placed while only some brokers have a broker.rack.";
        return Err(ApiError::new(ErrorCode::UnknownServerError, message));
    }
    let count = brokers.len();
    let mut alternating = Vec::new();
    for turn in 0..count {
        alternating.extend(racks.values().filter_map(|rack| rack.get(turn).copied()));
    }
    let (first, start, mut shift) = match existing {
        None => (0, rng.gen_range(0..count), rng.gen_range(0..count)),
        // Source: `AdminZkClient.createNewPartitionsAssignment`.
        Some(topic) => {
            let leader = topic.partitions.get(&0).and_then(|partition| partition.replicas.first());
            let start = brokers.iter().position(|broker| Some(&broker.id) >= leader).unwrap_or(0);
            (topic.partitions.len(), start, start)
        }
    };
    let mut placed = Vec::with_capacity(partitions);
    for number in first..first + partitions {
        if number > 0 && number % count == 0 {
            shift += 1;
        }
        placed.push(place_partition(&alternating, racks.len(), (start + number) % count, shift, replicas));
    }
    Ok(placed)
}

/// Returns the replicas of the partition that the broker at the index `leader` leads.
fn place_partition(
    brokers: &[&BrokerRegistration],
    rack_count: usize,
    leader: usize,
    shift: usize,
    replicas: usize,
) -> Vec<NodeId> {
    let mut placed = vec![brokers[leader].id];
    let mut used_racks = VecSet::from([&brokers[leader].rack]);
    let mut distance = shift * rack_count;
    while placed.len() < replicas {
        let broker = brokers[(leader + 1 + distance % (brokers.len() - 1)) % brokers.len()];
        let is_rack_allowed = used_racks.insert(&broker.rack) || used_racks.len() == rack_count;
        if is_rack_allowed && !placed.contains(&broker.id) {
            placed.push(broker.id);
        }
        distance += 1;
    }
    placed
}
