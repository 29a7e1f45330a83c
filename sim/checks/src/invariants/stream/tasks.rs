//! `task-owned-once` (W-4): the check of the assignment of stream tasks.

use broker::collections::{VecMap, VecSet};
use broker::trace::Observation;
use plan::HostId;
use plan::history::{HistoryEvent, StreamEvent, task_name};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{Model, ModelStep};
use streams::assignor::TaskId;
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum OwnershipViolation {
    #[error(
        "{previous_owner} and {owner} both own task {} in generation {generation}, expected one owner",
        task_name(*task)
    )]
    TwoOwners { previous_owner: String, owner: String, task: TaskId, generation: i32 },
}

/// A running instance that has joined its group.
#[derive(Debug, Default)]
struct Instance {
    generation: Generation,
    tasks: VecSet<TaskId>,
}

/// A generation of a group. An empty group can expire or be deleted, and then reuses the numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Generation {
    /// How often the group had been empty before.
    times_empty: u32,
    number: i32,
}

/// No two instances own the same task in the same generation, not even during revocation. A zombie is in an
/// older generation and cannot commit. Source: W-4.
#[derive(Debug, Default)]
pub struct TaskOwnedOnce {
    instances: VecMap<HostId, Instance>,
    /// The owner of each task in each generation.
    owners: VecMap<(String, Generation, TaskId), HostId>,
    /// How often each group has been empty.
    times_empty: VecMap<String, u32>,
    /// The events at which a coordinator reported each generation of each application.
    reported: VecMap<(String, i32), Vec<u64>>,
}

impl TaskOwnedOnce {
    /// Updates the instances with an event. Returns whether one has joined a generation or opened a task.
    fn track_instance(&mut self, host: HostId, data: &EventData, group: &str) -> bool {
        if matches!(data, EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End) {
            self.instances.remove(&host);
        }
        let EventData::Client(HistoryEvent::Stream(stream_event)) = data else { return false };
        let instance = self.instances.entry(host).or_default();
        match stream_event {
            StreamEvent::Joined { generation, .. } => {
                let times_empty = self.times_empty.get(group).copied().unwrap_or(0);
                instance.generation = Generation { times_empty, number: *generation };
            }
            StreamEvent::Opened { task } => _ = instance.tasks.insert(*task),
            StreamEvent::Closed { task, .. } => _ = instance.tasks.remove(task),
            _ => {}
        }
        matches!(stream_event, StreamEvent::Joined { .. } | StreamEvent::Opened { .. })
    }
}

/// Returns the group that this event reports as having no members.
fn emptied_group(event: &TraceEvent) -> Option<&str> {
    match &event.data {
        EventData::Node(Observation::GroupEmpty { group }) => Some(group),
        EventData::Node(Observation::GroupMembers { group, is_all: true, members, .. })
            if members.is_empty() =>
        {
            Some(group)
        }
        _ => None,
    }
}

impl Check for TaskOwnedOnce {
    fn interest(&self) -> Interest {
        Interest::STREAM.and(Interest::STOPPED).and(Interest::GROUP)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let EventData::Node(
            Observation::GroupAssigned { group, generation, .. }
            | Observation::GroupMembers { group, group_epoch: generation, .. },
        ) = &event.data
            && model.config().streams.contains_key(&**group)
        {
            self.reported.entry((group.to_string(), *generation)).or_default().push(event.event);
        }
        if let Some(group) = emptied_group(event) {
            *self.times_empty.entry(group.to_owned()).or_default() += 1;
        }
        let (Some(host), Some((name, _))) = (event.host, model.config().stream_of(event)) else { return };
        if !self.track_instance(host, &event.data, name) {
            return;
        }
        let Instance { generation, tasks } = &self.instances[&host];
        for task in tasks {
            findings.count_comparison(1);
            let other = self.owners.insert((name.clone(), *generation, *task), host);
            if let Some(other) = other.filter(|other| *other != host) {
                let previous_owner = model.name(other);
                let owner = model.name(host);
                let problem = OwnershipViolation::TwoOwners {
                    previous_owner,
                    owner,
                    task: *task,
                    generation: generation.number,
                };
                // A coordinator that has lost a generation reuses its number.
                let reports = self.reported.get(&(name.clone(), generation.number)).into_iter().flatten();
                let scopes = reports.map(|event| Subject::Membership(name.as_str().into()).at(*event as i64));
                findings.anomaly(ObservedAnomaly::new(AnomalyKind::Rewind, scopes, problem));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use state::{GroupSpec, StreamSpec};

    use super::*;
    use crate::fixture::Outcome;
    use crate::fixture::{CONSUMER, PRODUCER, TraceBuilder, config};

    /// Two instances, each in a generation with tasks of these partitions.
    fn trace(assignments: [(i32, &[u32]); 2]) -> TraceBuilder {
        let mut config = config();
        let members = vec![HostId(PRODUCER), HostId(CONSUMER)];
        let group = GroupSpec { members, ..GroupSpec::default() };
        config.groups = state::GroupSpecs::new([("app".to_owned(), group)].into());
        let spec = StreamSpec {
            topology: Default::default(),
            is_exactly_once: true,
            has_cache: true,
            probing_interval: Default::default(),
        };
        config.streams.insert("app".to_owned(), spec);
        let mut trace = TraceBuilder::started(config);
        for (host, (generation, partitions)) in [PRODUCER, CONSUMER].into_iter().zip(assignments) {
            trace.client(host, HistoryEvent::Stream(StreamEvent::Joined { generation, is_warming: false }));
            for n in partitions.iter() {
                _ = trace.client(host, HistoryEvent::Stream(StreamEvent::Opened { task: (0, *n) }));
            }
        }
        trace
    }

    #[test]
    fn zombie_may_own_a_task_only_in_an_older_generation() {
        let zombie = || trace([(1, &[0]), (2, &[0])]);
        assert_eq!(zombie().outcome("task-owned-once"), Outcome::Held);
        let mut back = zombie();
        back.client(PRODUCER, HistoryEvent::Stream(StreamEvent::Joined { generation: 2, is_warming: false }));
        assert_eq!(back.outcome("task-owned-once"), Outcome::Violated);
    }

    #[test]
    fn generation_is_reused_only_after_the_group_was_empty() {
        let reuse = |is_stopped: bool, is_empty: bool| {
            let mut trace = trace([(2, &[0]), (1, &[0])]);
            if is_stopped {
                trace.crash(PRODUCER, plan::trace::CrashMode::Process);
            }
            if is_empty {
                trace.node(0, Observation::GroupEmpty { group: "app".into() });
            }
            trace.client(
                CONSUMER,
                HistoryEvent::Stream(StreamEvent::Joined { generation: 2, is_warming: false }),
            );
            trace.outcome("task-owned-once")
        };
        assert_eq!([reuse(true, true), reuse(false, true)], [Outcome::Held; 2]);
        assert_eq!([reuse(true, false), reuse(false, false)], [Outcome::Violated; 2]);
    }
}
