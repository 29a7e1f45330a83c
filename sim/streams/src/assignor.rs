//! The client-side assignment of tasks to application instances (`HighAvailabilityTaskAssignor`, KIP-441).
//!
//! Tasks are first assigned round-robin, ignoring existing state. If a task's instance would have much state
//! to restore, the task stays on an instance that has the state while the other warms up, and a later
//! rebalance moves it.
//!
//! Limit (simulation): an instance has no rack, and a standby task is placed directly on its final instance.

use std::collections::{BTreeMap, BTreeSet};

/// A task id: the number of a sub-topology and a partition. Kafka prints it as `1_0`.
pub type TaskId = (u32, u32);

/// An instance's local state by task: the sum of the task's changelog offsets, or [`RUNNING`].
pub type TaskOffsetSums = BTreeMap<TaskId, i64>;

/// The sentinel that an instance reports instead of a changelog offset sum for a task that it is running, and
/// so has no lag for.
pub const RUNNING: i64 = i64::MAX;

/// The task assignor, with the configs that affect it.
#[derive(Debug, Clone, Copy)]
pub struct Assignor {
    /// The value of `num.standby.replicas`.
    pub standbys: usize,
    /// The value of `max.warmup.replicas`.
    pub warmups: usize,
    /// The value of `acceptable.recovery.lag`, in offsets.
    pub acceptable_lag: i64,
}

/// The tasks assigned to one instance.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InstanceTasks {
    pub active: BTreeSet<TaskId>,
    /// The standby tasks, including warm-up tasks.
    pub standby: BTreeSet<TaskId>,
}

impl Assignor {
    /// Computes the assignment of each instance. Also returns whether a task is not yet on its final
    /// instance, so that a probing rebalance must follow. `tasks` maps each task to the sum of its changelog
    /// end offsets, or `None` if it is stateless. `threads` has the number of threads of each instance.
    pub fn assign(
        &self,
        tasks: &BTreeMap<TaskId, Option<i64>>,
        instances: &[TaskOffsetSums],
        threads: &[usize],
    ) -> (Vec<InstanceTasks>, bool) {
        let count = instances.len();
        let mut moves = 0;
        let mut assignments = vec![InstanceTasks::default(); count];
        let stateful = tasks.iter().filter_map(|(task, end)| Some((*task, (*end)?)));
        let turns = (0..threads.iter().copied().max().unwrap_or(0))
            .flat_map(|thread| (0..count).filter(move |n| thread < threads[*n]));
        for ((task, end), target) in stateful.zip(turns.cycle()) {
            let lag = |n: usize| (end - instances[n].get(&task).unwrap_or(&0)).max(self.acceptable_lag);
            let runs = |n: usize| instances[n].get(&task) == Some(&RUNNING);
            let rank = |n: &usize| (lag(*n), *n != target, assignments[*n].active.len(), !runs(*n));
            let owner = (0..count).min_by_key(rank).unwrap_or(target);
            let mut standbys: Vec<usize> =
                (1..count).map(|n| (target + n) % count).take(self.standbys).collect();
            if owner != target {
                moves += 1;
                match standbys.iter_mut().find(|n| **n == owner) {
                    Some(standby) => *standby = target,
                    None if moves <= self.warmups => standbys.push(target),
                    None => {}
                }
            }
            assignments[owner].active.insert(task);
            for n in standbys {
                assignments[n].standby.insert(task);
            }
        }
        for (task, _) in tasks.iter().filter(|(_, end)| end.is_none()) {
            let load = |n: &usize| (assignments[*n].active.len() / threads[*n], assignments[*n].active.len());
            if let Some(least) = (0..count).min_by_key(load) {
                assignments[least].active.insert(*task);
            }
        }
        (assignments, moves > 0)
    }
}

impl InstanceTasks {
    /// Divides the tasks of an instance between its threads (`StreamsPartitionAssignor.assignTasksToThreads`). The
    /// numbers of their active tasks differ by at most one. Within that limit, a task stays with the thread that has
    /// it according to `held`.
    pub fn divide(&self, held: &[BTreeSet<TaskId>]) -> Vec<InstanceTasks> {
        let mut threads = vec![InstanceTasks::default(); held.len()];
        let holder = |task: &TaskId| held.iter().position(|tasks| tasks.contains(task));
        let quota = self.active.len() / held.len();
        let mut extra = self.active.len() % held.len();
        let mut moving = Vec::new();
        for task in &self.active {
            match holder(task).map(|n| &mut threads[n].active) {
                Some(assigned) if assigned.len() < quota + usize::from(extra > 0) => {
                    extra -= usize::from(assigned.len() == quota);
                    assigned.insert(*task);
                }
                _ => moving.push(*task),
            }
        }
        for task in moving {
            threads
                .iter_mut()
                .min_by_key(|thread| thread.active.len())
                .map(|least| least.active.insert(task));
        }
        for task in &self.standby {
            let least = (0..held.len()).min_by_key(|n| threads[*n].active.len() + threads[*n].standby.len());
            threads[holder(task).or(least).unwrap_or(0)].standby.insert(*task);
        }
        threads
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: TaskId = (0, 0);
    const TWO: TaskId = (0, 1);

    fn assign(standbys: usize, instances: &[&[(TaskId, i64)]]) -> (Vec<InstanceTasks>, bool) {
        let instances: Vec<TaskOffsetSums> =
            instances.iter().map(|instance| instance.iter().copied().collect()).collect();
        let tasks = [(ONE, Some(500)), (TWO, Some(500))].into();
        Assignor { standbys, warmups: 2, acceptable_lag: 100 }.assign(
            &tasks,
            &instances,
            &vec![1; instances.len()],
        )
    }

    fn assignment(active: &[TaskId], standby: &[TaskId]) -> InstanceTasks {
        InstanceTasks { active: active.iter().copied().collect(), standby: standby.iter().copied().collect() }
    }

    #[test]
    fn a_new_instance_warms_up_before_it_gets_a_task() {
        let old = [(ONE, RUNNING), (TWO, RUNNING)];
        assert_eq!(
            assign(0, &[&old, &[(TWO, 399)]]),
            (vec![assignment(&[ONE, TWO], &[]), assignment(&[], &[TWO])], true)
        );
        assert_eq!(
            assign(0, &[&old, &[(TWO, 400)]]),
            (vec![assignment(&[ONE], &[]), assignment(&[TWO], &[])], false)
        );
    }

    #[test]
    fn instances_get_tasks_in_proportion_to_their_threads() {
        for end in [None, Some(0)] {
            let tasks = (0..8).map(|n| ((0, n), end)).collect();
            let assignor = Assignor { standbys: 0, warmups: 2, acceptable_lag: 100 };
            let (assignments, _) = assignor.assign(&tasks, &[[].into(), [].into()], &[3, 1]);
            assert_eq!([assignments[0].active.len(), assignments[1].active.len()], [6, 2]);
        }
    }

    #[test]
    fn a_task_stays_with_its_thread_unless_that_has_too_many() {
        let [a, b, c, d, standby] = [0, 1, 2, 3, 4].map(|n| (0, n));
        let threads =
            assignment(&[a, b, c, d], &[standby]).divide(&[[].into(), [a, b, c].into(), [standby].into()]);
        assert_eq!(threads, [assignment(&[c], &[]), assignment(&[a, b], &[]), assignment(&[d], &[standby])]);
    }

    #[test]
    fn the_task_of_a_lost_instance_goes_to_its_standby() {
        let (assignments, _) = assign(1, &[&[], &[(ONE, 490), (TWO, RUNNING)]]);
        assert_eq!(assignments, [assignment(&[], &[ONE, TWO]), assignment(&[ONE, TWO], &[])]);
    }
}
