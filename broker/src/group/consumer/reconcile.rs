//! One member on its way from what it has to what it is to have (CG-7).
//!
//! ```text
//!              its target has changed, and it has too much
//!   Stable ───────────────────────────────────────────────▶ Unrevoked
//!     ▲  │                                                      │ it says that it gave them up
//!     │  │ it lacks some that others still have                 │
//!     │  └───────────────▶ Unreleased ◀─────────────────────────┤
//!     │     they are free        │                              │
//!     └──────────────────────────┴──────────────────────────────┘ nothing is missing
//! ```
//!
//! Source: `CurrentAssignmentBuilder`.

use super::group::ConsumerGroup;
use super::member::{Assignment, CurrentAssignment, MemberState};
use crate::collections::VecSet;

impl ConsumerGroup {
    /// What a member has next. `owned`: what it says that it reads, if it does; `None`: nothing changes.
    ///
    /// Differs from Kafka: what the member itself has just given up and is to have after all it gets back at once. Kafka
    /// gives it back with the next heartbeat.
    pub fn reconcile(&self, member: &str, owned: Option<&Assignment>) -> Option<CurrentAssignment> {
        let now = &self.members.get(member)?.current;
        let owns_any = |partitions: &Assignment| owned.is_none_or(|owned| !owned.is_disjoint(partitions));
        let epoch = match now.state {
            MemberState::Stable if now.epoch == self.target_epoch => return None,
            MemberState::Unrevoked if owns_any(&now.revoking) => return None,
            MemberState::Unrevoked => self.target_epoch.min(now.epoch + 1),
            MemberState::Stable | MemberState::Unreleased => now.epoch,
        };
        let nothing = VecSet::new();
        let target = self.targets.get(member).unwrap_or(&nothing);
        let kept: Assignment = now.assigned.intersection(target).copied().collect();
        let surplus: Assignment = now.assigned.difference(target).copied().collect();
        let next = if !surplus.is_empty() && owns_any(&surplus) {
            CurrentAssignment {
                epoch,
                previous_epoch: now.epoch,
                state: MemberState::Unrevoked,
                assigned: kept,
                revoking: surplus,
            }
        } else {
            let is_free = |one: &&(_, _)| !self.is_held(one) || now.revoking.contains(one);
            let free: Assignment = target.difference(&kept).filter(is_free).copied().collect();
            let is_complete = kept.len() + free.len() == target.len();
            CurrentAssignment {
                epoch: self.target_epoch,
                previous_epoch: now.epoch,
                state: if is_complete { MemberState::Stable } else { MemberState::Unreleased },
                assigned: &kept | &free,
                revoking: Assignment::new(),
            }
        };
        (next != *now).then_some(next)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::record::ConsumerRecord;
    use super::*;
    use crate::defects::{Defect, DefectSet};
    use crate::ids::Uuid;

    fn parts(numbers: &[i32]) -> Assignment {
        numbers.iter().map(|number| (Uuid::from_u128(1), *number)).collect()
    }

    /// A group without a log whose target assignments the test makes up.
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
            self.write(ConsumerRecord::TargetEpoch { value: Some(epoch) });
        }

        /// The member says what it reads; returns its epoch, its state, and what it may read then.
        fn beat(&mut self, member: &str, owned: Option<&[i32]>) -> (i32, MemberState, Vec<i32>) {
            let owned = owned.map(parts);
            if let Some(next) = self.group.reconcile(member, owned.as_ref()) {
                self.write(ConsumerRecord::Current { member: member.into(), value: Some(next) });
            }
            let current = &self.group.members[member].current;
            (current.epoch, current.state, current.assigned.iter().map(|(_, number)| *number).collect())
        }
    }

    #[test]
    fn a_partition_is_given_up_before_it_is_given_away() {
        let mut harness = Harness::default();
        harness.target(1, &[("a", &[0, 1, 2, 3])]);
        assert_eq!(harness.beat("a", Some(&[])), (1, MemberState::Stable, vec![0, 1, 2, 3]));
        harness.target(2, &[("a", &[0, 1]), ("b", &[2, 3])]);
        assert_eq!(harness.beat("b", Some(&[])), (2, MemberState::Unreleased, vec![]));
        assert_eq!(harness.beat("a", None), (1, MemberState::Unrevoked, vec![0, 1]));
        assert_eq!(harness.beat("a", Some(&[0, 1, 2])).1, MemberState::Unrevoked, "not all yet");
        assert!(harness.beat("b", None).2.is_empty());
        assert_eq!(harness.beat("a", Some(&[0, 1])), (2, MemberState::Stable, vec![0, 1]));
        assert_eq!(harness.beat("b", None), (2, MemberState::Stable, vec![2, 3]));
    }

    #[test]
    fn whoever_is_late_goes_from_epoch_to_epoch() {
        let mut harness = Harness::default();
        harness.target(1, &[("a", &[0, 1, 2])]);
        harness.beat("a", Some(&[]));
        harness.target(2, &[("a", &[0, 1])]);
        assert_eq!(harness.beat("a", None).1, MemberState::Unrevoked);
        harness.target(4, &[("a", &[0])]);
        assert_eq!(harness.beat("a", Some(&[0, 1])), (2, MemberState::Unrevoked, vec![0]));
        assert_eq!(harness.beat("a", Some(&[0])), (4, MemberState::Stable, vec![0]));
    }

    /// G01: the target takes a partition from `a`, gives it back before `a` has let go, and then `c` comes.
    fn takes_it_back(defects: DefectSet) -> Vec<i32> {
        let mut harness = Harness { defects, ..Harness::default() };
        harness.target(1, &[("a", &[0, 1])]);
        harness.beat("a", Some(&[]));
        harness.target(2, &[("a", &[0])]);
        harness.beat("a", None);
        harness.target(3, &[("a", &[0, 1])]);
        assert_eq!(harness.beat("a", Some(&[0])), (3, MemberState::Stable, vec![0, 1]));
        harness.target(4, &[("a", &[0]), ("c", &[1])]);
        harness.beat("c", Some(&[])).2
    }

    #[test]
    fn what_comes_back_to_its_member_is_not_free() {
        assert!(takes_it_back(DefectSet::none()).is_empty());
        assert_eq!(takes_it_back(DefectSet::of([Defect::RemoveEpochsAfterAdd])), [1]);
    }
}
