//! Reconciliation of a member's current tasks with its target assignment (`CurrentAssignmentBuilder`). The
//! member first revokes tasks, then receives those that no other member holds.

use super::group::{StreamsGroup, StreamsMember};
use super::record::CurrentTasks;
use crate::group::consumer::MemberState;
use crate::wire::streams::{Task, TaskAssignment, Tasks};

/// Returns whether a member that reports `owned` might still own any of the tasks in `some`. Without a
/// report, it might.
fn may_have(owned: Option<&TaskAssignment>, some: &TaskAssignment) -> bool {
    let meet = |left: &Tasks, right: &Tasks| left.intersection(right).next().is_some();
    owned.is_none_or(|owned| meet(&owned.active, &some.active) || meet(&owned.standby, &some.standby))
}

impl StreamsGroup {
    /// Returns a member's next assignment, or `None` if it does not change. `owned` holds the tasks that the
    /// member reports as owned.
    pub fn reconcile(&self, id: &str, owned: Option<&TaskAssignment>) -> Option<CurrentTasks> {
        let member = self.members.get(id)?;
        let empty = TaskAssignment::default();
        let now = &member.current;
        let target = self.targets.get(id).unwrap_or(&empty);
        let epoch = match now.state {
            MemberState::Stable if now.epoch == self.target.epoch => return None,
            MemberState::Unrevoked if may_have(owned, &now.revoking) => return None,
            MemberState::Unrevoked => now.epoch + 1,
            MemberState::Stable | MemberState::Unreleased => now.epoch,
        };
        let current_tasks = &now.assigned;
        let (free, is_complete) = self.free_for(member, target);
        // A task that changes its role keeps its stores: it stays a standby until it may become active, and
        // becomes a standby as soon as it must stop being active.
        let standby = &(&current_tasks.standby & &(&target.standby | &target.active))
            | &(&free.standby & &current_tasks.active);
        let kept = TaskAssignment { active: &current_tasks.active & &target.active, standby };
        let revoking = TaskAssignment {
            active: &current_tasks.active - &kept.active,
            standby: &current_tasks.standby - &kept.standby,
        };
        let mut next = if revoking != empty && may_have(owned, &revoking) {
            CurrentTasks {
                epoch,
                state: MemberState::Unrevoked,
                assigned: kept,
                revoking,
                ..Default::default()
            }
        } else {
            let active = &kept.active | &free.active;
            let assigned = TaskAssignment { standby: &(&kept.standby | &free.standby) - &active, active };
            let state = if is_complete { MemberState::Stable } else { MemberState::Unreleased };
            CurrentTasks { epoch: self.target.epoch, state, assigned, ..Default::default() }
        };
        let since = |task: &Task| {
            if current_tasks.active.contains(task) { now.assignment_epochs.get(task).copied() } else { None }
        };
        let held = next.assigned.active.iter().chain(&next.revoking.active);
        next.assignment_epochs =
            held.map(|task| (task.clone(), since(task).unwrap_or(self.target.epoch))).collect();
        next.previous_epoch = now.epoch;
        Some(next).filter(|next| next != now)
    }

    /// Returns the missing target tasks that the member can be given now, and whether these are all of them.
    /// An active task must not be running on any member, and no task may be held by another thread of the
    /// same process.
    fn free_for(&self, member: &StreamsMember, target: &TaskAssignment) -> (TaskAssignment, bool) {
        let current_tasks = &member.current.assigned;
        let copies = |peer: &StreamsMember, task: &Task| {
            peer.current.assigned.standby.contains(task) || peer.current.revoking.standby.contains(task)
        };
        let runs = |peer: &StreamsMember, task: &Task| peer.current.assignment_epochs.contains_key(task);
        let threads =
            || self.members.values().filter(|peer| peer.metadata.process_id == member.metadata.process_id);
        let may_run = |task: &&Task| {
            !self.members.values().any(|peer| runs(peer, task))
                && (current_tasks.standby.contains(*task) || !threads().any(|peer| copies(peer, task)))
        };
        let may_copy = |task: &&Task| {
            !threads()
                .any(|peer| copies(peer, task) || runs(peer, task) && !current_tasks.active.contains(*task))
        };
        let lacks = TaskAssignment {
            active: &target.active - &current_tasks.active,
            standby: &target.standby - &current_tasks.standby,
        };
        let free = TaskAssignment {
            active: lacks.active.iter().filter(may_run).cloned().collect(),
            standby: lacks.standby.iter().filter(may_copy).cloned().collect(),
        };
        let is_complete = free == lacks;
        (free, is_complete)
    }
}
