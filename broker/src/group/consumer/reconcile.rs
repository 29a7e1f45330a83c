//! Reconciliation of one member's current assignment with its target assignment (CG-7).
//!
//! ```text
//!              new target, and it has partitions to revoke
//!   Stable ───────────────────────────────────────────────▶ Unrevoked
//!     ▲  │                                                      │ it acknowledges the revocation
//!     │  │ others still own some of its target                  │
//!     │  └───────────────▶ Unreleased ◀─────────────────────────┤
//!     │     they are released    │                              │
//!     └──────────────────────────┴──────────────────────────────┘ nothing is missing
//! ```
//!
//! Source: `CurrentAssignmentBuilder`.

use super::group::ConsumerGroup;
use super::member::{Assignment, ConsumerMember, CurrentAssignment, MemberState};
use crate::collections::VecSet;
use crate::metadata::MetadataImage;

impl ConsumerGroup {
    /// Returns a member's next assignment, or `None` if it does not change. `owned` holds the partitions that
    /// the member reports as owned, if it reports them. For `unsubscribed`, see
    /// [`ConsumerGroup::unsubscribed`].
    pub fn reconcile(
        &self,
        member: &str,
        owned: Option<&Assignment>,
        unsubscribed: &Assignment,
    ) -> Option<CurrentAssignment> {
        let current = &self.members.get(member)?.current;
        let owns_any = |partitions: &Assignment| owned.is_none_or(|owned| !owned.is_disjoint(partitions));
        let is_all_subscribed = current.assigned.is_disjoint(unsubscribed);
        match current.state {
            MemberState::Stable if current.epoch == self.target_epoch && is_all_subscribed => return None,
            MemberState::Unrevoked if owns_any(&current.revoking) => {
                if is_all_subscribed {
                    return None;
                }
                return Some(CurrentAssignment {
                    previous_epoch: current.epoch,
                    assigned: &current.assigned - unsubscribed,
                    revoking: &current.revoking | &(&current.assigned & unsubscribed),
                    ..current.clone()
                });
            }
            _ => {}
        }
        let target = &self.targets.get(member).map(|all| all - unsubscribed).unwrap_or_default();
        let kept: Assignment = current.assigned.intersection(target).copied().collect();
        let surplus: Assignment = current.assigned.difference(target).copied().collect();
        let next = if !surplus.is_empty() && owns_any(&surplus) {
            CurrentAssignment {
                epoch: current.epoch,
                previous_epoch: current.epoch,
                state: MemberState::Unrevoked,
                assigned: kept,
                revoking: surplus,
                ..Default::default()
            }
        } else {
            let is_free =
                |partition: &&(_, _)| !self.is_held(partition) || current.revoking.contains(partition);
            let free: Assignment = target.difference(&kept).filter(is_free).copied().collect();
            let is_complete = kept.len() + free.len() == target.len();
            CurrentAssignment {
                epoch: self.target_epoch,
                previous_epoch: current.epoch,
                state: if is_complete { MemberState::Stable } else { MemberState::Unreleased },
                assigned: &kept | &free,
                ..Default::default()
            }
        };
        let mut before = current.assignment_epochs.clone();
        for revoked in &current.revoking {
            before.remove(revoked);
        }
        Some(next.with_assignment_epochs(&before, self.target_epoch)).filter(|next| next != current)
    }

    /// Returns the partitions in a member's current or target assignment whose topics it no longer subscribes
    /// to. They are revoked without waiting for the next target assignment.
    pub fn unsubscribed(&self, id: &str, image: &MetadataImage) -> Assignment {
        let may_have = |member: &&ConsumerMember| {
            self.epoch.epoch != self.target_epoch || member.current.state == MemberState::Unrevoked
        };
        let Some(member) = self.members.get(id).filter(may_have) else { return Assignment::new() };
        let wanted: VecSet<_> =
            self.topics_of(&member.subscription).filter_map(|name| image.topic_id(name)).collect();
        let all = member.current.assigned.iter().chain(self.targets.get(id).into_iter().flatten());
        all.filter(|(topic, _)| !wanted.contains(topic)).copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::record::{ConsumerRecord, TargetEpoch};
    use super::*;
    use crate::defects::{Defect, DefectSet};
    use crate::ids::Uuid;

    fn parts(numbers: &[i32]) -> Assignment {
        numbers.iter().map(|number| (Uuid::from_u128(1), *number)).collect()
    }

    /// A group without a log, whose target assignments are set by the test.
    #[derive(Default)]
    struct Harness {
        group: ConsumerGroup,
        defects: DefectSet,
    }

    impl Harness {
        fn write(&mut self, record: ConsumerRecord) {
            self.group.replay(&record, &self.defects);
        }

        fn target(&mut self, epoch: i32, targets: &[(&str, &[i32])]) {
            for (member, numbers) in targets {
                let member: Arc<str> = Arc::from(*member);
                if !self.group.members.contains_key(&member) {
                    let value = Some(Default::default());
                    self.write(ConsumerRecord::Member { member: member.clone(), value });
                }
                self.write(ConsumerRecord::Target { member, value: Some(parts(numbers)) });
            }
            self.write(ConsumerRecord::TargetEpoch { value: Some(TargetEpoch { epoch, timestamp_ms: 0 }) });
        }

        /// Reports a member's owned partitions and returns its resulting epoch, state and assignment.
        fn heartbeat(&mut self, member: &str, owned: Option<&[i32]>) -> (i32, MemberState, Vec<i32>) {
            let owned = owned.map(parts);
            if let Some(next) = self.group.reconcile(member, owned.as_ref(), &parts(&[])) {
                self.write(ConsumerRecord::Current { member: member.into(), value: Some(next) });
            }
            let current = &self.group.members[member].current;
            (current.epoch, current.state, current.assigned.iter().map(|(_, number)| *number).collect())
        }
    }

    #[test]
    fn a_partition_is_revoked_before_it_is_reassigned() {
        let mut harness = Harness::default();
        harness.target(1, &[("a", &[0, 1, 2, 3])]);
        assert_eq!(harness.heartbeat("a", Some(&[])), (1, MemberState::Stable, vec![0, 1, 2, 3]));
        harness.target(2, &[("a", &[0, 1]), ("b", &[2, 3])]);
        assert_eq!(harness.heartbeat("b", Some(&[])), (2, MemberState::Unreleased, vec![]));
        assert_eq!(harness.heartbeat("a", None), (1, MemberState::Unrevoked, vec![0, 1]));
        assert_eq!(
            harness.heartbeat("a", Some(&[0, 1, 2])).1,
            MemberState::Unrevoked,
            "not all partitions are revoked yet"
        );
        assert!(harness.heartbeat("b", None).2.is_empty());
        assert_eq!(harness.heartbeat("a", Some(&[0, 1])), (2, MemberState::Stable, vec![0, 1]));
        assert_eq!(harness.heartbeat("b", None), (2, MemberState::Stable, vec![2, 3]));
    }

    #[test]
    fn a_slow_member_stays_in_its_epoch_until_it_has_revoked_its_partitions() {
        let mut harness = Harness::default();
        harness.target(1, &[("a", &[0, 1, 2])]);
        harness.heartbeat("a", Some(&[]));
        harness.target(2, &[("a", &[0, 1])]);
        assert_eq!(harness.heartbeat("a", None).1, MemberState::Unrevoked);
        harness.target(4, &[("a", &[0])]);
        assert_eq!(harness.heartbeat("a", Some(&[0, 1])), (1, MemberState::Unrevoked, vec![0]));
        assert_eq!(harness.heartbeat("a", Some(&[0])), (4, MemberState::Stable, vec![0]));
    }

    #[test]
    fn an_older_epoch_may_commit_partitions_owned_since_then() {
        let mut harness = Harness::default();
        for (epoch, target, owned) in [(1, &[0, 1][..], &[][..]), (2, &[0], &[0]), (3, &[0, 1], &[0])] {
            harness.target(epoch, &[("a", target)]);
            harness.heartbeat("a", Some(owned));
        }
        let may = |epoch, numbers: &[i32]| {
            harness.group.check_commit("a", epoch, 9, parts(numbers).into_iter()).is_ok()
        };
        assert_eq!([may(1, &[0]), may(3, &[0, 1, 2])], [true; 2]);
        assert_eq!([may(1, &[0, 1]), may(2, &[2]), may(4, &[0])], [false; 3]);
    }

    /// Runs the G01 case: the target takes a partition from `a`, returns it before `a` has revoked it, and
    /// then `c` joins.
    fn reassign_to_owner(defects: DefectSet) -> Vec<i32> {
        let mut harness = Harness { defects, ..Harness::default() };
        harness.target(1, &[("a", &[0, 1])]);
        harness.heartbeat("a", Some(&[]));
        harness.target(2, &[("a", &[0])]);
        harness.heartbeat("a", None);
        harness.target(3, &[("a", &[0, 1])]);
        assert_eq!(harness.heartbeat("a", Some(&[0])), (3, MemberState::Stable, vec![0, 1]));
        harness.target(4, &[("a", &[0]), ("c", &[1])]);
        harness.heartbeat("c", Some(&[])).2
    }

    #[test]
    fn a_partition_reassigned_to_its_owner_is_not_released() {
        assert!(reassign_to_owner(DefectSet::none()).is_empty());
        assert_eq!(reassign_to_owner(DefectSet::of([Defect::RemoveEpochsAfterAdd])), [1]);
    }
}
