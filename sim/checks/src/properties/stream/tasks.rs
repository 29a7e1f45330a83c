//! `task-owned-once` (W-4), `tasks-balanced` (W-5): checks of the assignment of stream tasks.

use broker::collections::{VecMap, VecSet};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::history::{HistoryEvent, StreamEvent, task_name};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{EndOfRun, Model, ModelStep};
use streams::assignor::TaskId;

use crate::anomaly::{Anomaly, AnomalyKind, Subject};
use crate::{Check, Findings, Interest};

/// The running instances that have joined their group.
#[derive(Debug, Default)]
struct Instances(VecMap<HostId, Instance>);

#[derive(Debug, Default)]
struct Instance {
    generation: i32,
    /// The time at which the instance learned that tasks are still warming up before they move.
    warming_since: Option<Instant>,
    tasks: VecSet<TaskId>,
}

impl Instances {
    const INTEREST: Interest = Interest::STREAM.and(Interest::STOPPED);

    /// Returns whether no process of an application would still have more tasks per thread than another after giving up one.
    fn are_processes_balanced(&self, application: &str, model: &Model) -> bool {
        let mut loads: VecMap<HostId, (usize, usize)> = VecMap::new();
        for (host, thread) in
            self.0.iter().filter(|(host, _)| model.config().group_of(**host) == Some(application))
        {
            let (tasks, threads) = loads.entry(model.config().process_of(*host)).or_default();
            (*tasks, *threads) = (*tasks + thread.tasks.len(), *threads + 1);
        }
        loads.len() > 1
            && loads.values().all(|load| {
                loads.values().all(|other| load.0.saturating_sub(1) * other.1 <= other.0 * load.1)
            })
    }

    /// Updates the state with an event. Returns the instance if it joined a generation or opened a task.
    fn observe(&mut self, event: &TraceEvent) -> Option<&Instance> {
        let stream_event = match &event.data {
            EventData::Client(HistoryEvent::Stream(stream_event)) => stream_event,
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                return self.0.remove(&event.host?).and(None);
            }
            _ => return None,
        };
        let instance = self.0.entry(event.host?).or_default();
        match stream_event {
            StreamEvent::Joined { generation, is_warming } => {
                (instance.generation, instance.warming_since) = (*generation, is_warming.then_some(event.at));
            }
            StreamEvent::Opened { task } => _ = instance.tasks.insert(*task),
            StreamEvent::Closed { task, .. } => return instance.tasks.take(task).and(None),
            _ => return None,
        }
        Some(instance)
    }
}

/// No two instances own the same task in the same generation, not even during revocation. A zombie is in an
/// older generation and cannot commit. Source: W-4.
#[derive(Debug, Default)]
pub struct TaskOwnedOnce {
    instances: Instances,
    /// The owner of each task in each generation.
    owners: VecMap<(String, i32, TaskId), HostId>,
    /// The events at which a coordinator reported each generation of each application.
    reported: VecMap<(String, i32), Vec<u64>>,
}

impl TaskOwnedOnce {
    /// Forgets the owners of an empty group, which can expire or be deleted and then counts its generations from the
    /// start. Only an instance that is still in an earlier generation can conflict with those.
    fn forget_generations(&mut self, group: &str) {
        let is_in =
            |host, generation| self.instances.0.get(&host).is_some_and(|own| own.generation == generation);
        self.owners.retain(|(name, generation, _), host| name != group || is_in(*host, *generation));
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
        Instances::INTEREST.and(Interest::GROUP)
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
            self.forget_generations(group);
        }
        let Some(Instance { generation, tasks, .. }) = self.instances.observe(event) else { return };
        let Some(((name, _), host)) = model.config().stream_of(event).zip(event.host) else { return };
        for task in tasks {
            findings.count_comparison(1);
            let other = self.owners.insert((name.clone(), *generation, *task), host);
            if let Some(other) = other.filter(|other| *other != host) {
                let (previous_owner, owner, task) = (model.name(other), model.name(host), task_name(*task));
                let summary = format!(
                    "{previous_owner} and {owner} both own task {task} in generation {generation}, expected one \
                     owner"
                );
                // A coordinator that has lost a generation reuses its number.
                let reports = self.reported.get(&(name.clone(), *generation)).into_iter().flatten();
                let scopes = reports.map(|event| Subject::Membership(name.as_str().into()).at(*event as i64));
                findings.anomaly(Anomaly::new(AnomalyKind::Rewind, scopes, summary));
            }
        }
    }
}

/// Checks that at the end of a run the instances' task counts differ by at most one, unless a probing
/// rebalance is still due or a task is being handed over. Source: W-5.
#[derive(Debug, Default)]
pub struct TasksBalanced {
    instances: Instances,
    /// The tasks that were revoked and not yet opened by another instance, with the time of revocation.
    in_handover: VecMap<(String, TaskId), Instant>,
}

/// The longest time for a task handover. The new owner learns of it with its next heartbeat
/// (`group.streams.max.heartbeat.interval.ms`, KIP-1071).
const MAX_HANDOVER: Duration = Duration::from_secs(15);

impl Check for TasksBalanced {
    fn interest(&self) -> Interest {
        Instances::INTEREST
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, _findings: &mut Findings) {
        self.instances.observe(event);
        let (EventData::Client(HistoryEvent::Stream(stream_event)), Some((name, _))) =
            (&event.data, model.config().stream_of(event))
        else {
            return;
        };
        match stream_event {
            StreamEvent::Closed { task, is_clean: true } => {
                _ = self.in_handover.insert((name.clone(), *task), event.at)
            }
            StreamEvent::Opened { task } => _ = self.in_handover.remove(&(name.clone(), *task)),
            _ => {}
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        if !end.settled {
            return;
        }
        let config = model.config();
        for (name, spec) in &config.streams {
            let instances =
                || config.groups[name].members.iter().filter_map(|member| self.instances.0.get(member));
            let grace_period = spec.probing_interval + model.clock_loss() + Duration::from_secs(1);
            let waits = instances()
                .any(|instance| instance.warming_since.is_some_and(|since| end.at < since + grace_period))
                || self
                    .in_handover
                    .iter()
                    .any(|((of, _), since)| of == name && end.at < *since + MAX_HANDOVER);
            let counts: VecSet<usize> = instances().map(|instance| instance.tasks.len()).collect();
            let is_agreed = instances().map(|instance| instance.generation).collect::<VecSet<_>>().len() == 1;
            let Some((least, most)) = counts.first().zip(counts.last()) else { continue };
            if !is_agreed || waits {
                continue;
            }
            findings.count_comparison(instances().count() as u64);
            // `StickyTaskAssignor` breaks ties between processes without regard to their threads.
            let is_by_process = !config.groups[name].has_classic_members;
            let is_tie =
                is_by_process && most - least == 2 && self.instances.are_processes_balanced(name, model);
            if most - least > 1 && !is_tie {
                let summary = format!(
                    "one instance of {name} has {most} tasks and another has {least}, expected a \
                     difference of at most 1 when no rebalance is pending"
                );
                findings.anomaly(Anomaly::new(
                    AnomalyKind::Stalled,
                    [Subject::Group(name.as_str().into()).whole()],
                    summary,
                ));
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
    fn trace(assignments: [(i32, &[u32]); 2], is_warming: bool) -> TraceBuilder {
        let (mut config, members) = (config(), vec![HostId(PRODUCER), HostId(CONSUMER)]);
        config.groups = [("app".to_owned(), GroupSpec { members, ..GroupSpec::default() })].into();
        let spec = StreamSpec {
            topology: Default::default(),
            is_exactly_once: true,
            has_cache: true,
            probing_interval: Duration::from_secs(60),
        };
        config.streams.insert("app".to_owned(), spec);
        let mut trace = TraceBuilder::started(config);
        for (host, (generation, partitions)) in [PRODUCER, CONSUMER].into_iter().zip(assignments) {
            trace.client(host, HistoryEvent::Stream(StreamEvent::Joined { generation, is_warming }));
            for n in partitions.iter() {
                _ = trace.client(host, HistoryEvent::Stream(StreamEvent::Opened { task: (0, *n) }));
            }
        }
        trace
    }

    #[test]
    fn zombie_may_own_a_task_only_in_an_older_generation() {
        let zombie = || trace([(1, &[0]), (2, &[0])], false);
        assert_eq!(zombie().outcome("task-owned-once"), Outcome::Held);
        let mut back = zombie();
        back.client(PRODUCER, HistoryEvent::Stream(StreamEvent::Joined { generation: 2, is_warming: false }));
        assert_eq!(back.outcome("task-owned-once"), Outcome::Violated);
    }

    #[test]
    fn generation_is_reused_only_after_its_owner_has_stopped_and_the_group_was_empty() {
        let reuse = |is_stopped: bool, is_empty: bool| {
            let mut trace = trace([(2, &[0]), (1, &[0])], false);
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
        assert_eq!(reuse(true, true), Outcome::Held);
        assert_eq!([reuse(true, false), reuse(false, true)], [Outcome::Violated; 2]);
    }

    #[test]
    fn tasks_may_be_uneven_until_the_probing_rebalance() {
        let after = |tasks: &[u32], is_warming, ms| {
            let mut trace = trace([(1, tasks), (1, &[])], is_warming);
            let end = EndOfRun { settled: true, ..trace.wait(ms).end() };
            trace.verdict_at(&end, "tasks-balanced").outcome()
        };
        assert_eq!(after(&[0], false, 0), Outcome::Held);
        assert_eq!(after(&[0, 1], false, 0), Outcome::Violated);
        assert_eq!(after(&[0, 1], true, 59_000), Outcome::Vacuous);
        assert_eq!(after(&[0, 1], true, 62_000), Outcome::Violated);
    }

    #[test]
    fn tasks_may_be_uneven_until_the_new_owners_next_heartbeat() {
        for (ms, wanted) in [(14_000, Outcome::Vacuous), (16_000, Outcome::Violated)] {
            let mut trace = trace([(1, &[0, 1, 2]), (1, &[])], false);
            trace
                .client(PRODUCER, HistoryEvent::Stream(StreamEvent::Closed { task: (0, 2), is_clean: true }));
            let end = EndOfRun { settled: true, ..trace.wait(ms).end() };
            assert_eq!(trace.verdict_at(&end, "tasks-balanced").outcome(), wanted, "{ms}");
        }
    }
}
