//! Why the results of a stream application may be wrong.
//!
//! The checker does not know the keys in a lost batch. So when a cause touches records that an application has read or
//! written, the derived taint covers all its results. A cause that touches none of them covers none.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use engine::history::{HistoryEvent, StreamEvent, Value};
use engine::plan::HostId;
use engine::trace::{Fact, StopKind, WorldFact};
use streams::assignor::TaskId;

use super::cause::{Authority, Cause, ClientSetting, Expiry};
use super::forks::Forks;
use super::taint::TaintId;
use super::{Observed, Taint, Taints};
use crate::anomaly::Subject;
use crate::model::{Model, Responsible};
use crate::{EndOfRun, StreamFacts};

/// What happened to one application.
#[derive(Debug, Default)]
struct Application {
    /// The highest offset that it received of each partition.
    highest: VecMap<TopicPartition, Offset>,
    /// The first time that it read input again.
    read_again: Option<Responsible>,
    /// The partitions of each running instance, as far as the instance knows.
    assignments: VecMap<HostId, Vec<TopicPartition>>,
    /// Records that each instance has sent and that are not acknowledged.
    unacked: VecMap<HostId, usize>,
    /// Whether an instance may have written after it had lost a task.
    has_zombie: bool,
    /// For each task, in the order of time: the instance that opened it, and the last record that it had sent before.
    owners: VecMap<TaskId, Vec<(HostId, Option<Value>)>>,
}

#[derive(Debug, Default)]
pub(super) struct Streams(VecMap<String, Application>);

fn results(name: &str) -> crate::anomaly::Scope {
    Subject::Results(name.into()).whole()
}

impl Streams {
    pub(super) fn observe(
        &mut self,
        seen: Observed<'_>,
        branch: Option<TaintId>,
        forks: &Forks,
        taints: &mut Taints,
    ) {
        let Observed { event, step, model } = seen;
        if let Some((branch, log)) = branch.zip(step.log) {
            let affected =
                model.config().streams.iter().filter(|(name, facts)| uses_branch(name, facts, log, seen));
            affected.for_each(|(name, _)| _ = taints.add(taints.get(branch).derive(results(name))));
        }
        let Some(((name, _), host)) = model.config().stream_of(event).zip(event.host) else { return };
        match &event.fact {
            // The records may come from a stale leader.
            Fact::Client(HistoryEvent::Polled { partition, records }) => {
                for branch in model.log_of(partition).into_iter().flat_map(|log| forks.held(log)) {
                    if records.iter().any(|(offset, _)| taints.get(branch).scope.range.contains(offset)) {
                        taints.add(taints.get(branch).derive(results(name)));
                    }
                }
            }
            // Nothing tells a task that restores from a stale leader that rows are missing (`StoreChangelogReader`).
            Fact::Client(HistoryEvent::Stream(told @ StreamEvent::RestoredTo { changelog, end, by })) => {
                let Some(log) = model.log_of(changelog).map(|log| model.log(log)) else { return };
                if log.last_leader != Some(*by)
                    && log.first_readable(*end, log.committed.end(), true).is_some()
                {
                    let told = Responsible::event(event, format!("{} {told}", model.name(host)));
                    taints.add(Taint::caused_by(
                        Cause::StaleAuthority(Authority::ChangelogLeader),
                        results(name),
                        told,
                    ));
                }
            }
            _ => {}
        }
        match self.0.get_mut(name) {
            Some(application) => application.observe(host, seen),
            None => self.0.entry(name.clone()).or_default().observe(host, seen),
        }
    }

    pub(super) fn finish(&self, end: &EndOfRun, model: &Model, taints: &mut Taints) {
        for (name, application) in &self.0 {
            let facts = &model.config().streams[name];
            let affecting = taints.all().iter().filter(|taint| affects(taint, name, facts, model));
            let mut derived: Vec<Taint> = affecting.map(|taint| taint.derive(results(name))).collect();
            if let Some(again) = application.read_again.as_ref().filter(|_| !facts.is_exactly_once) {
                let is_in_changelog = application.has_overwritten_changelog(facts, end, model);
                let zombie = application.has_zombie.then_some(ClientSetting::ZombieWrite { is_in_changelog });
                let settings =
                    [ClientSetting::AtLeastOnce].into_iter().chain(zombie).map(Cause::ClientSetting);
                derived.extend(settings.map(|cause| Taint::caused_by(cause, results(name), again.clone())));
            }
            derived.into_iter().for_each(|taint| _ = taints.add(taint));
        }
    }
}

/// Returns whether an application has written to the branch that this event abandons, or has read it or may be reading it.
fn uses_branch(
    name: &str,
    facts: &StreamFacts,
    index: usize,
    Observed { step, model, .. }: Observed<'_>,
) -> bool {
    let log = model.log(index);
    let Some((topic, fork)) = facts.topology.find(&log.id.partition.topic).zip(step.fork.as_ref()) else {
        return false;
    };
    let members = model.config().groups[name].members.iter();
    let has_written = members.clone().any(|member| model.client(*member).newest.is_some());
    let mut reads = members.filter_map(|member| model.client(*member).reads.get(&index));
    facts.topology.topics[topic].is_written && has_written
        || reads.any(|read| read.position.is_some() || read.highest > fork.offsets.start)
}

/// Returns whether a taint concerns the transactions or the input offsets of an application.
fn affects(taint: &Taint, name: &str, facts: &StreamFacts, model: &Model) -> bool {
    let is_own = |log: usize| facts.topology.find(&model.log(log).id.partition.topic).is_some();
    let is_named = |group: &Arc<str>| **group == *name;
    match &taint.scope.subject {
        Subject::Transactions(log) => is_own(*log),
        Subject::Branch(log) => is_own(*log) && taint.cause == Cause::StateExpired(Expiry::EpochStart),
        Subject::Input(_, group) => is_named(group) && facts.is_exactly_once,
        Subject::Commits(group, None) => is_named(group) && taint.consequence.is_some(),
        _ => false,
    }
}

impl Application {
    fn observe(&mut self, host: HostId, Observed { event, model, .. }: Observed<'_>) {
        match &event.fact {
            Fact::Client(HistoryEvent::Sent { .. }) => *self.unacked.entry(host).or_default() += 1,
            Fact::Client(HistoryEvent::Acked { values, .. }) => {
                let unacked = self.unacked.entry(host).or_default();
                *unacked = unacked.saturating_sub(values.len());
            }
            Fact::Client(HistoryEvent::Polled { partition, records }) => {
                let Some(((first, _), (last, _))) = records.first().zip(records.last()) else { return };
                let highest = self.highest.entry(partition.clone()).or_insert(-1);
                if first <= highest && self.read_again.is_none() {
                    let what = format!("{} reads {partition} again from offset {first}", model.name(host));
                    self.read_again = Some(Responsible::event(event, what));
                }
                *highest = *last.max(highest);
            }
            Fact::Client(HistoryEvent::GroupAssigned { partitions, .. }) => {
                self.assignments.remove(&host);
                self.has_zombie |= self.assignments.values().flatten().any(|one| partitions.contains(one));
                self.assignments.insert(host, partitions.clone());
            }
            Fact::Client(HistoryEvent::Stream(StreamEvent::Opened { task })) => {
                self.owners.entry(*task).or_default().push((host, model.client(host).newest));
            }
            Fact::Client(HistoryEvent::Stream(StreamEvent::Closed { is_clean: false, .. })) => {
                self.has_zombie = true
            }
            Fact::World(WorldFact::Stopped { kind }) if *kind != StopKind::End => {
                self.has_zombie |= self.unacked.remove(&host).is_some_and(|unacked| unacked > 0);
                self.assignments.remove(&host);
            }
            _ => {}
        }
    }

    /// Returns whether a changelog holds a row of an earlier owner of its task after a row of a later owner, or may have held
    /// one before it was compacted.
    fn has_overwritten_changelog(&self, facts: &StreamFacts, end: &EndOfRun, model: &Model) -> bool {
        self.owners.iter().any(|(&(part, partition), owners)| {
            let owner_of = |value: Value| {
                let writer = model.config().writer_of(value)?.host;
                owners.iter().rposition(|(host, before)| *host == writer && *before < Some(value))
            };
            facts.topology.parts[part as usize].stores.iter().any(|store| {
                let changelog =
                    TopicPartition::new(facts.topology.topics[*store].name.clone(), partition as i32);
                let rows = end.contents.get(&changelog).into_iter().flatten();
                let is_compacted =
                    model.log_of(&changelog).is_some_and(|log| model.log(log).compacted.end > 0);
                is_compacted || !rows.filter_map(|(_, value, _)| owner_of((*value)?)).is_sorted()
            })
        })
    }
}
