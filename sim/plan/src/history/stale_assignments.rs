//! Tracks group assignments that stay in force although partitions have been added since.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::trace::Observation;

/// The partitions ever assigned in a group, and whether its leader has rejoined since the last assignment.
#[derive(Debug, Clone, Default)]
struct AssignedPartitions {
    partitions: VecSet<TopicPartition>,
    /// The partitions of the last assignment.
    last: VecSet<TopicPartition>,
    has_leader_rejoined: bool,
}

/// The last assignments of groups with static members. A static leader that rejoins is told to skip the
/// assignment, and assumes that it covers the current partitions (KIP-814,
/// `ConsumerCoordinator.onLeaderElected`). Partitions added meanwhile are not read until something else
/// triggers a rebalance.
#[derive(Debug, Clone, Default)]
pub struct StaleAssignments(VecMap<Arc<str>, AssignedPartitions>);

/// The reason that is reported when static membership leaves new partitions unassigned (KIP-814).
pub const STALE_ASSIGNMENT: &str =
    "group.instance.id keeps an assignment that is older than the partition or the subscription";

impl StaleAssignments {
    /// Applies a coordinator's event about a group with static members.
    pub fn observe(&mut self, observation: &Observation) {
        let (group, assignment, has_leader_rejoined) = match observation {
            Observation::GroupAssigned { group, assignment, .. } => (group, assignment, false),
            Observation::AssignmentStands { group, assignment } => (group, assignment, true),
            _ => return,
        };
        let assigned = self.0.entry(group.clone()).or_default();
        let now: VecSet<TopicPartition> =
            assignment.iter().flat_map(|(_, partitions)| partitions.iter().cloned()).collect();
        if has_leader_rejoined && !now.is_empty() && !assigned.last.is_subset(&now) {
            // The group's log has lost the later assignments.
            assigned.partitions.clear();
        }
        assigned.partitions.extend(now.iter().cloned());
        (assigned.last, assigned.has_leader_rejoined) = (now, has_leader_rejoined);
    }

    /// Forgets the partitions of a deleted topic; a re-created topic's partitions are new to the group.
    pub fn on_topic_deleted(&mut self, topic: &str) {
        let known = self.0.values_mut().flat_map(|assigned| [&mut assigned.partitions, &mut assigned.last]);
        known.for_each(|known| known.retain(|partition| *partition.topic != *topic));
    }

    /// Returns whether the group may be unaware of this partition. A partition that was ever assigned is
    /// known.
    pub fn may_omit(&self, group: &str, partition: &TopicPartition) -> bool {
        self.0
            .get(group)
            .is_some_and(|assigned| assigned.has_leader_rejoined && !assigned.partitions.contains(partition))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kip_814_a_partition_added_before_the_leader_rejoins_is_missed_until_the_next_assignment() {
        let (group, partition): (Arc<str>, _) = ("billing".into(), |n| TopicPartition::new("orders", n));
        let mut standing = StaleAssignments::default();
        let mut hears = |has_leader_rejoined, numbers: &[i32]| {
            let (group, partitions) = (group.clone(), numbers.iter().copied().map(partition).collect());
            let assignment = vec![("m".into(), partitions)];
            standing.observe(&match has_leader_rejoined {
                true => Observation::AssignmentStands { group, assignment },
                false => Observation::GroupAssigned { group, generation: 1, assignment },
            });
            [0, 1].map(|number| standing.may_omit("billing", &partition(number)))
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
        let mut standing = StaleAssignments::default();
        let had = vec![("m".into(), [partition.clone()].into())];
        standing.observe(&Observation::GroupAssigned {
            group: group.clone(),
            generation: 1,
            assignment: had,
        });
        standing.on_topic_deleted("payments");
        let nothing = || vec![("m".into(), Default::default())];
        standing.observe(&Observation::AssignmentStands { group: group.clone(), assignment: nothing() });
        assert!(!standing.may_omit("billing", &partition));
        standing.on_topic_deleted("orders");
        assert!(standing.may_omit("billing", &partition));
    }
}
