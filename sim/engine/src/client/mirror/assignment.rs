//! Decides which node runs which connector and task (KIP-415).
//!
//! Differs from Kafka: there are no config and status topics. What the connectors have found travels in
//! JoinGroup and SyncGroup.
//!
//! Differs from Kafka: tasks are dealt round robin to the nodes in an order that is fixed for a run, so more of
//! them may move.

use broker::collections::sort_by_key;
use broker::time::Duration;
use broker::timing::ProcessTiming;
use plan::config::MirrorConfig;
use serde::{Deserialize, Serialize};

use super::internal_topics::PartitionKey;

/// A node's name and incarnation.
pub(super) type NodeKey = (String, u32);

/// A connector or a task. `version` is that of the [`TaskInputs`] that it was started with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Job {
    SourceConnector,
    CheckpointConnector,
    HeartbeatTask,
    /// Fences the producers of all earlier source tasks, before partitions move between tasks (KIP-618).
    Fencing {
        version: i32,
    },
    SourceTask {
        task: usize,
        version: i32,
    },
    CheckpointTask {
        task: usize,
        version: i32,
    },
}

/// The partitions or groups that a connector deals to its tasks.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct TaskInputs<T> {
    items: Vec<T>,
    /// The version of the assignment in which they last changed.
    version: i32,
}

impl<T: Clone + PartialEq> TaskInputs<T> {
    pub fn of_task(&self, task: usize, config: &MirrorConfig) -> Vec<T> {
        self.items.iter().skip(task).step_by(config.max_tasks).cloned().collect()
    }

    fn tasks(&self, config: &MirrorConfig) -> impl Iterator<Item = (usize, i32)> {
        (0..self.items.len().min(config.max_tasks)).map(|task| (task, self.version))
    }

    /// Returns the items that were found, if they differ from these.
    fn change<'a>(&self, found: &'a Option<Vec<T>>) -> Option<&'a Vec<T>> {
        found.as_ref().filter(|found| **found != self.items)
    }

    fn update(&mut self, found: &Option<Vec<T>>, version: i32) {
        if let Some(items) = self.change(found) {
            *self = TaskInputs { items: items.clone(), version };
        }
    }
}

/// The results of the jobs of one node.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct JobResults {
    pub partitions: Option<Vec<PartitionKey>>,
    pub groups: Option<Vec<String>>,
    /// The version of the last [`Job::Fencing`] that has finished.
    pub fenced: Option<i32>,
}

/// What a node sends in JoinGroup.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Subscription {
    pub node: NodeKey,
    /// The node's last assignment, with the delay that remains.
    pub last: Assignment,
    pub running: Vec<Job>,
    pub results: JobResults,
}

/// What every node receives in SyncGroup.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Assignment {
    version: i32,
    /// The leader that computed it.
    leader: NodeKey,
    pub partitions: TaskInputs<PartitionKey>,
    pub groups: TaskInputs<String>,
    fenced: Option<i32>,
    /// The nodes that jobs are dealt to. During the delay they include the lost ones.
    nodes: Vec<NodeKey>,
    /// The versions in which `nodes` last changed, and changed before that.
    node_changes: [i32; 2],
    /// The time until the jobs of lost nodes are assigned again.
    pub delay: Option<Duration>,
    /// Whether a node must stop a job. No job starts until it has done so and joined again.
    pub is_revoking: bool,
}

impl Assignment {
    /// Computes the assignment of a generation from the newest one that any member has.
    ///
    /// Only the leader that assigned jobs to a node knows that they are lost. Another leader assigns them without a
    /// delay, as MirrorMaker 4.3.2 does.
    pub fn next(
        leader: &NodeKey,
        members: &[Subscription],
        generation: i32,
        config: &MirrorConfig,
        node_order: ProcessTiming,
    ) -> Assignment {
        let last = members.iter().map(|member| &member.last).max_by_key(|last| last.version);
        let mut next = last.cloned().unwrap_or_default();
        next.version = generation.max(next.version + 1);
        for member in members.iter() {
            next.apply_results(member, config);
        }
        let mut present: Vec<NodeKey> = members.iter().map(|member| member.node.clone()).collect();
        present.sort();
        present.dedup();
        sort_by_key(&mut present, |(name, _)| node_order.rank(name));
        let is_lost = |node| !present.contains(node) && !next.jobs_of(node, config).is_empty();
        let remaining = next.delay.unwrap_or(config.rebalance_delay);
        let waits = next.leader == *leader && next.nodes.iter().any(is_lost) && !remaining.is_zero();
        next.leader = leader.clone();
        next.delay = waits.then_some(remaining);
        if next.delay.is_none() && next.nodes != present {
            next.node_changes = [next.version, next.node_changes[0]];
            next.nodes = present;
        }
        next.is_revoking = members.iter().any(|member| {
            let assigned = next.jobs_of(&member.node, config);
            member.running.iter().any(|job| !assigned.contains(job))
        });
        next
    }

    /// Takes over the results of the jobs that are assigned to a member.
    fn apply_results(&mut self, Subscription { node, results, .. }: &Subscription, config: &MirrorConfig) {
        for job in self.jobs_of(node, config) {
            match job {
                Job::SourceConnector => self.partitions.update(&results.partitions, self.version),
                Job::CheckpointConnector => self.groups.update(&results.groups, self.version),
                Job::Fencing { .. } => self.fenced = results.fenced,
                _ => {}
            }
        }
    }

    /// Returns whether a node whose last assignment is `last` has missed one that may have given its jobs to others.
    pub fn has_gap_after(&self, last: &Assignment) -> bool {
        !self.node_changes.contains(&last.node_changes[0])
    }

    /// Returns whether a job has a result that is not part of this assignment.
    pub fn lacks_result(&self, job: Job, results: &JobResults) -> bool {
        match job {
            Job::SourceConnector => self.partitions.change(&results.partitions).is_some(),
            Job::CheckpointConnector => self.groups.change(&results.groups).is_some(),
            Job::Fencing { version } => results.fenced == Some(version),
            _ => false,
        }
    }

    /// Returns the jobs of a node. Source jobs are dealt from the first node on, checkpoint jobs from the second.
    pub fn jobs_of(&self, node: &NodeKey, config: &MirrorConfig) -> Vec<Job> {
        let Some(place) = self.nodes.iter().position(|other| other == node) else { return Vec::new() };
        let mut jobs = vec![(0, Job::SourceConnector)];
        if config.emits_heartbeats {
            jobs.push((0, Job::HeartbeatTask));
        }
        if config.emits_checkpoints {
            jobs.push((1, Job::CheckpointConnector));
        }
        jobs.extend(
            self.groups
                .tasks(config)
                .map(|(task, version)| (task + 1, Job::CheckpointTask { task, version })),
        );
        let tasks = self.partitions.tasks(config);
        // A single task fences its predecessor itself.
        if config.is_exactly_once && config.max_tasks > 1 && self.fenced != Some(self.partitions.version) {
            jobs.extend(tasks.take(1).map(|(_, version)| (0, Job::Fencing { version })));
        } else {
            jobs.extend(tasks.map(|(task, version)| (task, Job::SourceTask { task, version })));
        }
        jobs.into_iter().filter(|(turn, _)| turn % self.nodes.len() == place).map(|(_, job)| job).collect()
    }
}

#[cfg(test)]
mod tests {
    use broker::collections::VecSet;
    use plan::config::FromConfigMap;

    use super::*;

    #[test]
    fn the_seed_decides_which_node_runs_the_source_connector() {
        let config = MirrorConfig::from_config_map(&Default::default()).unwrap();
        let members = ["a", "b"].map(|name| Subscription {
            node: (name.to_owned(), 0),
            last: Assignment::default(),
            running: Vec::new(),
            results: JobResults::default(),
        });
        let first = &members[0].node;
        let runs_on_first = |order| {
            let next = Assignment::next(first, &members, 1, &config, order);
            next.jobs_of(first, &config).contains(&Job::SourceConnector)
        };
        assert!(runs_on_first(ProcessTiming::REGULAR));
        let seen: VecSet<_> = (0..20).map(|seed| runs_on_first(ProcessTiming::started(seed))).collect();
        assert_eq!(seen.len(), 2);
    }
}
