//! Replica placement with KRaft (`StripedReplicaPlacer`).
//!
//! A partition takes one broker from each rack in turn, and the next partition starts one rack, and within each
//! rack one broker, further. A round has one partition for each unfenced broker. Between rounds the racks and
//! their brokers are shuffled, so that a broker shares its partitions with many others.
//!
//! A fenced broker is used when its rack has no other left, and never as the leader. Brokers without a rack
//! together count as one rack.

use rand::Rng;
use rand::seq::SliceRandom;

use crate::collections::VecMap;
use crate::ids::NodeId;
use crate::metadata::BrokerRegistration;

/// Brokers that are used in turn.
#[derive(Debug, Default)]
struct Rotation {
    /// The brokers, in the order for the partition that last asked for one.
    brokers: Vec<NodeId>,
    /// The position of that partition in its round.
    position: usize,
    /// The number of brokers that it took.
    taken: usize,
}

impl Rotation {
    /// Returns a further broker for the partition at this position of a round.
    ///
    /// As in Kafka, only the position tells partitions apart. A rack that was last used at the same position of an
    /// earlier round can therefore be skipped.
    fn take(&mut self, position: usize) -> Option<NodeId> {
        if self.position != position && !self.brokers.is_empty() {
            self.brokers.rotate_left(1);
            self.position = position;
            self.taken = 0;
        }
        let broker = *self.brokers.get(self.taken)?;
        self.taken += 1;
        Some(broker)
    }
}

#[derive(Debug, Default)]
struct Rack {
    unfenced: Rotation,
    fenced: Rotation,
}

/// Places `partitions` partitions. Requires at least `replicas` brokers, one of them unfenced.
pub(super) fn place(
    brokers: &[&BrokerRegistration],
    partitions: usize,
    replicas: usize,
    rng: &mut impl Rng,
) -> Vec<Vec<NodeId>> {
    let mut racks = racks_from_random_start(brokers, rng);
    let round = brokers.iter().filter(|broker| !broker.fenced).count();
    let mut placed = Vec::with_capacity(partitions);
    let mut position = 0;
    for _ in 0..partitions {
        // Consecutive partitions need different positions, so there are no rounds of one.
        if position == round && round > 1 {
            position = 0;
            racks.shuffle(rng);
            for rack in &mut racks {
                rack.unfenced.brokers.shuffle(rng);
                rack.fenced.brokers.shuffle(rng);
            }
        }
        placed.push(place_partition(&mut racks, position, replicas));
        racks.rotate_left(1);
        position += 1;
    }
    placed
}

/// Returns the racks by name with their brokers by id, each list rotated by a random amount.
fn racks_from_random_start(brokers: &[&BrokerRegistration], rng: &mut impl Rng) -> Vec<Rack> {
    let mut by_name: VecMap<Option<&str>, Rack> = VecMap::new();
    for broker in brokers {
        let rack = by_name.entry(broker.rack.as_deref()).or_default();
        let rotation = if broker.fenced { &mut rack.fenced } else { &mut rack.unfenced };
        rotation.brokers.push(broker.id);
    }
    let mut racks: Vec<_> = by_name.into_values().collect();
    if racks.len() > 1 {
        rotate_randomly(&mut racks, rng);
    }
    for rack in &mut racks {
        rotate_randomly(&mut rack.unfenced.brokers, rng);
        rotate_randomly(&mut rack.fenced.brokers, rng);
    }
    racks
}

fn rotate_randomly<T>(items: &mut [T], rng: &mut impl Rng) {
    if !items.is_empty() {
        items.rotate_left(rng.gen_range(0..items.len()));
    }
}

/// Returns the replicas of one partition. It finds enough, because the brokers of the previous partition are
/// available again.
fn place_partition(racks: &mut [Rack], position: usize, replicas: usize) -> Vec<NodeId> {
    let (leader_rack, leader) = (0..racks.len())
        .find_map(|index| Some((index, racks[index].unfenced.take(position)?)))
        .expect("a broker is unfenced");
    let mut placed = vec![leader];
    let mut turn = 0;
    while placed.len() < replicas {
        if turn != leader_rack {
            let rack = &mut racks[turn % racks.len()];
            placed.extend(rack.unfenced.take(position).or_else(|| rack.fenced.take(position)));
        }
        turn += 1;
    }
    placed
}
