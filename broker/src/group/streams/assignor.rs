//! The sticky task assignor of streams groups (`StickyTaskAssignor`). A task stays on its current member, or
//! moves to a member that has its state, as long as that member is below its quota. The remaining tasks go to
//! the least loaded processes. No process gets a task twice.
//!
//! Differs from Kafka: in the assignment of a streams group, ties go to the process that least recently
//! received a task. Kafka's order comes from a hash table and a heap.

use std::cmp::{Ordering, Reverse};

use crate::collections::{VecMap, sort, sort_by_key};
use crate::timing::ProcessTiming;
use crate::wire::streams::{Task, TaskAssignment, TaskOffset};

/// The input to the assignor for one member.
#[derive(Debug)]
pub struct MemberSpec<'a> {
    /// The id of the process (application instance) that this stream thread belongs to.
    pub process: &'a str,
    /// The member's current tasks.
    pub assigned: &'a TaskAssignment,
    /// The offsets of its state stores that the member has reported, by task.
    pub offsets: &'a [TaskOffset],
}

/// Computes the tasks of each member, in the order of `members`. `tasks` pairs each task with whether it is
/// stateful. Each stateful task gets `standbys` standby replicas, as far as there are enough processes.
pub fn assign(
    tasks: &[(Task, bool)],
    members: &[MemberSpec<'_>],
    standbys: usize,
    timing: ProcessTiming,
) -> Vec<TaskAssignment> {
    let mut by_partition: Vec<_> = tasks.iter().collect();
    sort_by_key(&mut by_partition, |((id, partition), _)| (*partition, id));
    let stateful = by_partition.iter().rev().filter(|(_, has_stores)| *has_stores);
    let stateful: Vec<&Task> = stateful.map(|(task, _)| task).collect();
    let mut assignor = StickyAssignor::new(members, tasks.len(), stateful.len().saturating_mul(standbys));
    // Kafka starts from a hash table of random process ids. Ours are the names of the instances.
    sort_by_key(&mut assignor.queue, |process| timing.rank(process));
    assignor.assign_active(by_partition.into_iter().map(|(task, _)| task).collect());
    assignor.assign_standbys(&stateful, standbys);
    assignor.assignments
}

/// The per-member quota: the remaining tasks divided evenly among the members that have not reached their
/// quota.
struct Quota {
    tasks: usize,
    members: usize,
}

impl Quota {
    fn per_member(&self) -> usize {
        if self.members == 0 { 0 } else { self.tasks.div_ceil(self.members) }
    }

    /// Records that a member now has `count` tasks, and updates the quota if the member has reached it.
    fn record(&mut self, count: usize) {
        if count == self.per_member() {
            self.tasks -= count;
            self.members -= 1;
        }
    }
}

struct StickyAssignor<'a> {
    members: &'a [MemberSpec<'a>],
    assignments: Vec<TaskAssignment>,
    /// The indices of the members (stream threads) of each application process.
    threads: VecMap<&'a str, Vec<usize>>,
    /// The processes, ordered from least to most recently given a task.
    queue: Vec<&'a str>,
    active: Quota,
    all: Quota,
}

impl<'a> StickyAssignor<'a> {
    fn new(members: &'a [MemberSpec<'a>], active: usize, standbys: usize) -> Self {
        let mut threads: VecMap<&str, Vec<usize>> = VecMap::new();
        for (n, member) in members.iter().enumerate() {
            threads.entry(member.process).or_default().push(n);
        }
        StickyAssignor {
            members,
            assignments: vec![TaskAssignment::default(); members.len()],
            queue: threads.keys().copied().collect(),
            threads,
            active: Quota { tasks: active, members: members.len() },
            all: Quota { tasks: active.saturating_add(standbys), members: members.len() },
        }
    }

    fn assign_active(&mut self, mut unassigned: Vec<&Task>) {
        for find in [Self::previous_active, Self::previous_standby] {
            unassigned.retain(|task| {
                let found = find(self, task).filter(|n| self.count(*n) < self.active.per_member());
                found.map(|n| self.assign_task(n, task, true)).is_none()
            });
        }
        sort(&mut unassigned);
        for task in unassigned {
            self.assign_to_least_loaded(task, true);
        }
    }

    fn assign_standbys(&mut self, tasks: &[&Task], copies: usize) {
        let mut unassigned = Vec::new();
        for task in tasks {
            let mut left = copies;
            while left > 0
                && let Some(n) = [self.previous_active(task), self.previous_standby(task)]
                    .into_iter()
                    .flatten()
                    .find(|n| self.count(*n) < self.all.per_member())
            {
                self.assign_task(n, task, false);
                left -= 1;
            }
            unassigned.push((*task, left));
        }
        sort(&mut unassigned);
        for (task, left) in unassigned.into_iter().rev() {
            (0..left).all(|_| self.assign_to_least_loaded(task, false));
        }
    }

    /// Returns the member that currently runs the task, unless the task is already assigned to that member's
    /// process.
    fn previous_active(&self, task: &Task) -> Option<usize> {
        let runs = self.members.iter().position(|member| member.assigned.active.contains(task));
        runs.filter(|n| !self.has_task(self.members[*n].process, task))
    }

    /// Returns the member with the most up-to-date state for the task, or a less loaded member that also has
    /// state for it.
    fn previous_standby(&self, task: &Task) -> Option<usize> {
        let candidates = self.members.iter().enumerate().filter_map(|(n, member)| {
            let reported = member
                .offsets
                .iter()
                .find(|position| (&position.subtopology_id, position.partition) == (&task.0, task.1));
            let is_standby = member.assigned.standby.contains(task);
            let has_stores = (is_standby || reported.is_some()) && !self.has_task(member.process, task);
            if has_stores {
                Some((Reverse((is_standby, reported.map(|position| position.offset))), n))
            } else {
                None
            }
        });
        let mut candidates: Vec<_> = candidates.collect();
        sort(&mut candidates);
        candidates.into_iter().map(|(_, n)| n).reduce(|best, next| {
            let is_less_loaded = self.by_load(self.members[next].process, self.members[best].process).is_lt();
            if is_less_loaded && self.count(next) < self.count(best) { next } else { best }
        })
    }

    /// Assigns the task to the least loaded process that does not have it. Returns whether there was such a
    /// process.
    fn assign_to_least_loaded(&mut self, task: &Task, is_active: bool) -> bool {
        let free = (0..self.queue.len()).filter(|index| !self.has_task(self.queue[*index], task));
        let Some(index) = free.min_by(|a, b| self.by_load(self.queue[*a], self.queue[*b])) else {
            return false;
        };
        let process = self.queue.remove(index);
        self.queue.push(process);
        let thread = self.threads[&process].iter().copied().min_by_key(|n| self.count(*n));
        thread.map(|n| self.assign_task(n, task, is_active)).is_some()
    }

    fn assign_task(&mut self, member: usize, task: &Task, is_active: bool) {
        let assignment = &mut self.assignments[member];
        if is_active {
            assignment.active.insert(task.clone());
            self.active.record(assignment.active.len());
        } else {
            assignment.standby.insert(task.clone());
        }
        self.all.record(self.count(member));
    }

    fn count(&self, member: usize) -> usize {
        self.assignments[member].active.len() + self.assignments[member].standby.len()
    }

    fn has_task(&self, process: &'a str, task: &Task) -> bool {
        let mut assignments = self.threads[&process].iter().map(|n| &self.assignments[*n]);
        assignments.any(|assignment| assignment.active.contains(task) || assignment.standby.contains(task))
    }

    /// Compares two processes by their number of tasks per thread.
    fn by_load(&self, left: &'a str, right: &'a str) -> Ordering {
        let [left, right] = [left, right].map(|process| &self.threads[&process]);
        let tasks = |threads: &[usize]| threads.iter().map(|n| self.count(*n)).sum::<usize>();
        (tasks(left) * right.len()).cmp(&(tasks(right) * left.len()))
    }
}
