//! Replica placement for new partitions.

use rand::Rng;

use crate::collections::VecMap;
use crate::ids::NodeId;
use crate::metadata::MetadataImage;
use crate::wire::ErrorCode;

/// The reason why a request, or a part of it, is rejected: an error code and an error message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ApiError {
    pub(super) code: ErrorCode,
    pub(super) message: String,
}

impl ApiError {
    /// Creates a rejection with the given error code and message.
    pub(super) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        ApiError { code, message: message.into() }
    }
}

/// The brokers of one rack, in id order.
#[derive(Debug, Default)]
struct Rack {
    live: Vec<NodeId>,
    fenced: Vec<NodeId>,
}

impl Rack {
    /// Returns the rack's live brokers followed by its fenced ones, each list rotated left by `by`.
    fn rotated(&self, by: usize) -> impl Iterator<Item = NodeId> + use<> {
        let rotate = |list: &Vec<NodeId>| {
            let mut list = list.clone();
            let by = by % list.len().max(1);
            list.rotate_left(by);
            list.into_iter()
        };
        rotate(&self.live).chain(rotate(&self.fenced))
    }
}

/// Chooses the replicas for each of `partitions` partitions. Fails with INVALID_REPLICATION_FACTOR. Source:
/// KIP-36, `StripedReplicaPlacer`.
///
/// Placement is round robin over the racks, from a random start that advances by one for each partition, and
/// round robin over the brokers of each rack. No two replicas of a partition share a rack while another rack
/// has none. Within a rack, fenced brokers are used only if there are too few others, and never as the
/// leader. Brokers that are shutting down or cordoned get no replicas. Brokers without a rack together count
/// as one rack.
///
/// Differs from Kafka: a single random number sets the start for both racks and brokers, and it is not
/// sampled again within one request.
pub(super) fn place(
    image: &MetadataImage,
    partitions: i32,
    replication_factor: i16,
    rng: &mut impl Rng,
) -> Result<Vec<Vec<NodeId>>, ApiError> {
    let mut by_name: VecMap<Option<&str>, Rack> = VecMap::new();
    for broker in image.brokers.values().filter(|b| !b.in_controlled_shutdown && !b.is_cordoned()) {
        let rack = by_name.entry(broker.rack.as_deref()).or_default();
        if broker.fenced { rack.fenced.push(broker.id) } else { rack.live.push(broker.id) }
    }
    let racks: Vec<Rack> = by_name.into_values().collect();
    let live: usize = racks.iter().map(|rack| rack.live.len()).sum();
    let registered = live + racks.iter().map(|rack| rack.fenced.len()).sum::<usize>();
    let wanted = usize::try_from(replication_factor).unwrap_or(0);
    let reject = |reason: String| {
        let message = format!("Unable to replicate the partition {replication_factor} time(s): {reason}");
        Err(ApiError::new(ErrorCode::InvalidReplicationFactor, message))
    };
    if wanted > registered {
        let usable = if image.brokers.values().any(|b| b.is_cordoned()) { " and not cordoned" } else { "" };
        return reject(format!(
            "The target replication factor of {replication_factor} cannot be reached because only \
             {registered} broker(s) are registered{usable}."
        ));
    }
    if live == 0 {
        return reject("All brokers are currently fenced.".into());
    }
    let start = rng.gen_range(0..live);
    let numbers = 0..usize::try_from(partitions).unwrap_or(0);
    Ok(numbers.map(|number| stripe(&racks, start, number, wanted)).collect())
}

/// Returns the replicas of one partition. Requires at least one live broker and at least `wanted` brokers in
/// total.
fn stripe(racks: &[Rack], start: usize, number: usize, wanted: usize) -> Vec<NodeId> {
    let count = racks.len();
    let mut brokers: Vec<_> = racks.iter().map(|rack| rack.rotated(start + number / count)).collect();
    let rack_order = (0..count).map(|i| (start + number + i) % count);
    let first = rack_order.clone().find(|rack| !racks[*rack].live.is_empty()).unwrap_or(0);
    let mut replicas = Vec::with_capacity(wanted);
    for rack in (first..).map(|i| i % count) {
        if replicas.len() == wanted {
            break;
        }
        replicas.extend(brokers[rack].next());
    }
    replicas
}

#[cfg(test)]
mod tests {
    use crate::collections::VecSet;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::ids::Uuid;
    use crate::metadata::{MetadataDelta, RegisterBrokerRecord};

    /// Returns an image with the given brokers, each as (id, rack, fenced).
    fn cluster(brokers: &[(i32, &str, bool)]) -> MetadataImage {
        let mut image = MetadataImage::default();
        for (id, rack, fenced) in brokers {
            let record = RegisterBrokerRecord {
                is_migrating_zk_broker: false,
                broker_id: NodeId(*id),
                incarnation_id: Uuid::from_u128(1),
                broker_epoch: 1,
                endpoints: vec![],
                features: VecMap::new(),
                rack: Some(rack.to_string()).filter(|rack| !rack.is_empty()),
                fenced: *fenced,
                in_controlled_shutdown: false,
                log_dirs: vec![],
                cordoned_log_dirs: Vec::new(),
            };
            image.apply(i64::from(*id), &record.into(), &mut MetadataDelta::default());
        }
        image
    }

    fn placed(image: &MetadataImage, partitions: i32, factor: i16, seed: u64) -> Vec<Vec<i32>> {
        let all = place(image, partitions, factor, &mut ChaCha8Rng::seed_from_u64(seed)).unwrap();
        all.into_iter().map(|replicas| replicas.into_iter().map(|n| n.0).collect()).collect()
    }

    #[test]
    fn kip_36_no_two_replicas_share_a_rack_while_racks_suffice() {
        let image =
            cluster(&[(1, "a", false), (2, "a", false), (3, "b", false), (4, "b", false), (5, "c", true)]);
        let rack = |id: &i32| image.broker(NodeId(*id)).and_then(|b| b.rack.clone());
        for seed in 0..20 {
            let all = placed(&image, 12, 3, seed);
            for replicas in &all {
                let racks: VecSet<_> = replicas.iter().map(rack).collect();
                assert_eq!(racks.len(), 3, "{replicas:?}");
                assert_ne!(replicas[0], 5, "a fenced broker does not lead");
            }
            let leaders: VecSet<i32> = all.iter().map(|replicas| replicas[0]).collect();
            assert_eq!(leaders, [1, 2, 3, 4].into_iter().collect(), "every live broker leads a partition");
        }
    }

    #[test]
    fn more_replicas_than_racks_are_spread_evenly() {
        let image = cluster(&[(1, "a", false), (2, "a", false), (3, "b", false), (4, "b", false)]);
        for replicas in placed(&image, 8, 4, 3) {
            assert_eq!(replicas.iter().collect::<VecSet<_>>().len(), 4);
            assert_ne!(replicas[0] <= 2, replicas[1] <= 2, "{replicas:?}: the first two are in two racks");
        }
    }

    #[test]
    fn without_racks_it_is_plain_round_robin() {
        let image = cluster(&[(1, "", false), (2, "", false), (3, "", false), (4, "", true)]);
        let all = placed(&image, 3, 4, 0);
        for (before, after) in all.iter().zip(&all[1..]) {
            assert_eq!(after[0], before[1], "each partition starts one broker further");
        }
        assert!(all.iter().all(|replicas| replicas[3] == 4), "the fenced broker is placed last");
    }
}
