//! The `group-keeps-partitions` check (CG-7): a rebalance revokes only the partitions that leave a member's
//! target assignment.

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::group::OFFSETS_TOPIC;
use broker::ids::TopicPartition;
use broker::trace::{MemberSnapshot, Observation};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum RetentionViolation {
    #[error("group {group}: {member} lost {partition}, which is still in its target assignment")]
    PartitionLost { group: String, member: String, partition: TopicPartition },
}

/// Checks that a member of a consumer group that has reached the epoch of a target assignment keeps each of
/// its partitions until a later target assignment removes it, or the member leaves.
///
/// Only what one broker commits without a change of coordinator is compared, so the property also holds for a
/// stale coordinator and after lost state. Topics that an operator deletes are skipped, as are streams groups
/// and external clients, which may change their subscription. Source: CG-7; KIP-848,
/// `CurrentAssignmentBuilder`.
#[derive(Debug, Default)]
pub struct GroupKeepsPartitions(VecMap<(HostId, Arc<str>), Group>);

/// A group, as one broker has reported it.
#[derive(Debug, Default)]
struct Group {
    target_epoch: i32,
    /// The partitions that each member must still have.
    kept: VecMap<Arc<str>, Vec<TopicPartition>>,
}

impl Group {
    fn set_target(&mut self, epoch: i32, assignment: &[(Arc<str>, Vec<TopicPartition>)]) {
        self.target_epoch = epoch;
        for (member, target) in assignment {
            if let Some(kept) = self.kept.get_mut(member).filter(|kept| *kept != target) {
                let target: VecSet<&TopicPartition> = target.iter().collect();
                kept.retain(|partition| target.contains(&partition));
            }
        }
    }

    /// Records a member's current partitions. Returns a partition that it lost but should have kept.
    fn update(
        &mut self,
        member: &MemberSnapshot,
        model: &Model,
        findings: &mut Findings,
    ) -> Option<TopicPartition> {
        let Some(epoch) = member.epoch.filter(|epoch| *epoch > 0) else {
            self.kept.remove(&member.member);
            return None;
        };
        let kept = self.kept.entry(member.member.clone()).or_default();
        let held = || member.partitions.iter().map(|log| &log.partition);
        if !kept.is_empty() {
            findings.count_comparison(kept.len() as u64);
        }
        if held().eq(kept.iter()) {
            return None;
        }
        let has: VecSet<&TopicPartition> = held().collect();
        let is_deleted = |topic: &str| model.config().deleted_topics().any(|other| other == topic);
        let revoked =
            kept.iter().find(|partition| !has.contains(partition) && !is_deleted(&partition.topic)).cloned();
        if epoch == self.target_epoch {
            *kept = held().cloned().collect();
        } else {
            kept.retain(|partition| has.contains(&partition));
        }
        revoked
    }
}

impl Check for GroupKeepsPartitions {
    fn interest(&self) -> Interest {
        Interest::GROUP.and(Interest::BECAME_LEADER)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (Some(host), EventData::Node(data)) = (event.host, &event.data) else { return };
        match data {
            Observation::BecameLeader { log, .. } if *log.partition.topic == *OFFSETS_TOPIC => {
                self.0.retain(|(other, _), _| *other != host);
            }
            // The group was loaded, has restarted, or uses the classic protocol.
            Observation::GroupMembers { group, is_all: true, .. }
            | Observation::GroupAssigned { group, .. } => {
                self.0.remove(&(host, group.clone()));
            }
            Observation::GroupTarget { group, group_epoch, assignment } => {
                let config = model.config();
                if !config.has_external_clients && !config.streams.contains_key(&**group) {
                    self.0.entry((host, group.clone())).or_default().set_target(*group_epoch, assignment);
                }
            }
            Observation::GroupMembers { group, members, .. } => {
                let Some(state) = self.0.get_mut(&(host, group.clone())) else { return };
                for member in members {
                    let Some(revoked) = state.update(member, model, findings) else { continue };
                    let problem = RetentionViolation::PartitionLost {
                        group: group.to_string(),
                        member: member.member.to_string(),
                        partition: revoked.clone(),
                    };
                    findings.report_in_group(event, model, model.log_of(&revoked), problem, group);
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Outcome::{Held, Violated};
    use crate::fixture::TraceBuilder;
    use crate::invariants::group::fixture::{GROUP, group_config};

    fn target(trace: &mut TraceBuilder, group_epoch: i32, numbers: &[i32]) {
        let assigned = numbers.iter().map(|number| TopicPartition::new("orders", *number)).collect();
        let assignment = vec![("a".into(), assigned)];
        trace.node(0, Observation::GroupTarget { group: GROUP.into(), group_epoch, assignment });
    }

    /// Returns a trace in which member `a` has partitions 0 and 1, and must revoke 1.
    fn revoking() -> TraceBuilder {
        let mut config = group_config();
        config.plan.faults.clear();
        let mut trace = TraceBuilder::with(config);
        target(&mut trace, 1, &[0, 1]);
        trace.update_members(1, &[("a", Some(1), &[0, 1])]);
        target(&mut trace, 2, &[0]);
        trace.update_members(2, &[("a", Some(1), &[0, 1])]);
        trace
    }

    #[test]
    fn cg_7_a_member_keeps_what_stays_in_its_target() {
        for (epoch, has, expected) in
            [(Some(2), &[0][..], Held), (None, &[], Held), (Some(1), &[1], Violated)]
        {
            let mut trace = revoking();
            trace.update_members(2, &[("a", epoch, has)]);
            assert_eq!(trace.outcome("group-keeps-partitions"), expected, "{epoch:?} {has:?}");
        }
    }

    #[test]
    fn cg_7_a_revocation_may_complete_after_the_partition_has_returned_to_the_target() {
        let mut trace = revoking();
        target(&mut trace, 3, &[1]);
        trace.update_members(3, &[("a", Some(1), &[0])]);
        assert_eq!(trace.outcome("group-keeps-partitions"), Held);
    }

    #[test]
    fn a_coordinator_may_load_an_older_assignment() {
        let mut trace = revoking();
        trace.load_members(1, &[("a", Some(1), &[])]).update_members(1, &[("a", Some(1), &[1])]);
        assert_eq!(trace.outcome("group-keeps-partitions"), Held);
    }
}
