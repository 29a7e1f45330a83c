//! Tracks group assignments that stay in force although partitions have been added since.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::trace::Observation;

/// The partitions ever assigned in a group, and whether its leader has rejoined since the last assignment.
#[derive(Debug, Clone, Default)]
struct Shared {
    partitions: VecSet<TopicPartition>,
    /// The partitions of the last assignment.
    last: VecSet<TopicPartition>,
    is_back: bool,
}

/// The last assignments of groups with static members. A static leader that rejoins is told to skip the
/// assignment, and assumes that it covers the current partitions (KIP-814,
/// `ConsumerCoordinator.onLeaderElected`). Partitions added meanwhile are not read until something else
/// triggers a rebalance.
#[derive(Debug, Clone, Default)]
pub struct Standing(VecMap<Arc<str>, Shared>);

/// The (cause, remedy) text reported when static membership leaves new partitions unassigned (KIP-814).
pub const STANDING: (&str, &str) =
    ("group.instance.id keeps an assignment that is older than the partition", "group.protocol=consumer");

impl Standing {
    /// Applies a coordinator's event about a group with static members.
    pub fn observe(&mut self, observation: &Observation) {
        let (group, assignment, is_back) = match observation {
            Observation::GroupAssigned { group, assignment, .. } => (group, assignment, false),
            Observation::AssignmentStands { group, assignment } => (group, assignment, true),
            _ => return,
        };
        let shared = self.0.entry(group.clone()).or_default();
        let now: VecSet<TopicPartition> =
            assignment.iter().flat_map(|(_, share)| share.iter().cloned()).collect();
        if is_back && !now.is_empty() && !shared.last.is_subset(&now) {
            // The group's log has lost the later assignments.
            shared.partitions.clear();
        }
        shared.partitions.extend(now.iter().cloned());
        (shared.last, shared.is_back) = (now, is_back);
    }

    /// Forgets the partitions of a deleted topic; a re-created topic's partitions are new to the group.
    pub fn topic_gone(&mut self, topic: &str) {
        let known = self.0.values_mut().flat_map(|shared| [&mut shared.partitions, &mut shared.last]);
        known.for_each(|known| known.retain(|partition| *partition.topic != *topic));
    }

    /// Returns whether the group may be unaware of this partition. A partition that was ever assigned is
    /// known.
    pub fn misses(&self, group: &str, partition: &TopicPartition) -> bool {
        self.0.get(group).is_some_and(|shared| shared.is_back && !shared.partitions.contains(partition))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kip_814_a_partition_added_before_the_leader_rejoins_is_missed_until_the_next_assignment() {
        let (group, partition): (Arc<str>, _) = ("billing".into(), |n| TopicPartition::new("orders", n));
        let mut standing = Standing::default();
        let mut hears = |is_back, numbers: &[i32]| {
            let (group, share) = (group.clone(), numbers.iter().copied().map(partition).collect());
            let assignment = vec![("m".into(), share)];
            standing.observe(&match is_back {
                true => Observation::AssignmentStands { group, assignment },
                false => Observation::GroupAssigned { group, generation: 1, assignment },
            });
            [0, 1].map(|number| standing.misses("billing", &partition(number)))
        };
        assert_eq!(hears(false, &[0]), [false, false], "the group leader will assign the partition");
        assert_eq!(hears(true, &[0]), [false, true]);
        hears(false, &[0, 1]);
        hears(false, &[0]);
        assert_eq!(hears(true, &[0]), [false, false], "the partition was only being revoked");
        hears(false, &[0, 1]);
        assert_eq!(hears(true, &[0]), [false, true], "an older assignment has come back");
    }

    #[test]
    fn a_topic_recreated_before_the_leader_rejoins_is_missed() {
        let (group, partition): (Arc<str>, _) = ("billing".into(), TopicPartition::new("orders", 0));
        let mut standing = Standing::default();
        let had = vec![("m".into(), [partition.clone()].into())];
        standing.observe(&Observation::GroupAssigned {
            group: group.clone(),
            generation: 1,
            assignment: had,
        });
        standing.topic_gone("payments");
        let nothing = || vec![("m".into(), Default::default())];
        standing.observe(&Observation::AssignmentStands { group: group.clone(), assignment: nothing() });
        assert!(!standing.misses("billing", &partition));
        standing.topic_gone("orders");
        assert!(standing.misses("billing", &partition));
    }
}
