//! Tracks group assignments that stay in force although partitions have been added since.

use state::{Model, PartitionKey};
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::trace::Observation;

/// The partitions ever assigned in a group, and whether its leader has rejoined since the last assignment.
#[derive(Debug, Clone, Default)]
struct AssignedPartitions {
    partitions: VecSet<PartitionKey>,
    /// The partitions of the last assignment.
    last: VecSet<PartitionKey>,
    has_leader_rejoined: bool,
}

/// The last assignments of groups with static members. A static leader that rejoins is told to skip the
/// assignment, and assumes that it covers the current partitions (KIP-814,
/// `ConsumerCoordinator.onLeaderElected`). Partitions added meanwhile are not read until something else
/// triggers a rebalance.
#[derive(Debug, Clone, Default)]
pub struct StaleAssignments(VecMap<Arc<str>, AssignedPartitions>);

impl StaleAssignments {
    /// Applies a coordinator's event about a group with static members.
    pub fn observe(&mut self, observation: &Observation, model: &Model) {
        let (group, assignment, has_leader_rejoined) = match observation {
            Observation::GroupAssigned { group, assignment, .. } => (group, assignment, false),
            Observation::AssignmentStands { group, assignment } => (group, assignment, true),
            _ => return,
        };
        let assigned = self.0.entry(group.clone()).or_default();
        let now: VecSet<PartitionKey> = assignment
            .iter()
            .flat_map(|(_, partitions)| partitions)
            .map(|partition| model.key_of(partition))
            .collect();
        let mut existing = assigned.last.iter().filter(|key| model.existing(key).is_some());
        if has_leader_rejoined && !now.is_empty() && existing.any(|key| !now.contains(key)) {
            // The group's log has lost the later assignments.
            assigned.partitions.clear();
        }
        assigned.partitions.extend(now.iter().cloned());
        (assigned.last, assigned.has_leader_rejoined) = (now, has_leader_rejoined);
    }

    /// Returns whether the group may be unaware of this partition. A partition that was ever assigned is
    /// known.
    pub fn may_omit(&self, group: &str, partition: &PartitionKey) -> bool {
        self.0
            .get(group)
            .is_some_and(|assigned| assigned.has_leader_rejoined && !assigned.partitions.contains(partition))
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::TopicPartition;

    use super::*;
    use crate::fixture::{TraceBuilder, config};

    /// Applies an assignment of these partitions, and returns whether the partitions 0 and 1 may be omitted.
    fn assign(
        stale: &mut StaleAssignments,
        has_leader_rejoined: bool,
        numbers: &[i32],
        model: &Model,
    ) -> [bool; 2] {
        let (group, partition) = ("billing".into(), |number| TopicPartition::new("orders", number));
        let assignment = vec![("m".into(), numbers.iter().copied().map(partition).collect())];
        let observation = match has_leader_rejoined {
            true => Observation::AssignmentStands { group, assignment },
            false => Observation::GroupAssigned { group, generation: 1, assignment },
        };
        stale.observe(&observation, model);
        [0, 1].map(|number| stale.may_omit("billing", &model.key_of(&partition(number))))
    }

    #[test]
    fn kip_814_a_partition_added_before_the_leader_rejoins_is_missed_until_the_next_assignment() {
        let (mut stale, trace) = (StaleAssignments::default(), TraceBuilder::started(config()));
        let mut omitted =
            |has_rejoined, numbers: &[i32]| assign(&mut stale, has_rejoined, numbers, trace.model());
        assert_eq!(omitted(false, &[0]), [false, false], "the group leader will assign the partition");
        assert_eq!(omitted(true, &[0]), [false, true]);
        omitted(false, &[0, 1]);
        omitted(false, &[0]);
        assert_eq!(omitted(true, &[0]), [false, false], "the partition was only being revoked");
        omitted(false, &[0, 1]);
        assert_eq!(omitted(true, &[0]), [false, true], "an older assignment has come back");
    }

    #[test]
    fn a_topic_recreated_before_the_leader_rejoins_is_missed() {
        let (mut stale, mut trace) = (StaleAssignments::default(), TraceBuilder::started(config()));
        assign(&mut stale, false, &[0, 1], trace.model());
        assert_eq!(assign(&mut stale, true, &[], trace.model()), [false, false]);
        assert_eq!(assign(&mut stale, true, &[], trace.delete_topic().model()), [true, true]);
    }
}
