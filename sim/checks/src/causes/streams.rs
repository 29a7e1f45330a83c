//! Why the results of a stream application may be wrong.
//!
//! The checker does not know the keys in a lost batch. So when a cause touches records that an application
//! has read or written, the derived taint covers the events during which the application worked on those
//! records. A cause that touches none of them covers nothing.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::{HistoryEvent, StreamEvent, Value};
use plan::trace::{EventData, StopKind, WorldEvent};
use state::{ContributingEvent, EndOfRun, Model, StreamSpec};
use streams::assignor::TaskId;

use crate::anomaly::Subject;
use crate::causes::client_setting::ClientSetting;
use crate::causes::stale_authority::StaleRole;
use crate::causes::state_expired::Expiry;
use crate::causes::taint::TaintId;
use crate::causes::{Cause, Context, Detector, Observed, Taint, Taints};

/// The events in one stream application that can explain wrong results: re-reads, lost records and zombies.
#[derive(Debug, Default)]
struct Application {
    /// The highest offset that the application received from each partition.
    highest: VecMap<TopicPartition, Offset>,
    /// The event of the operator's last reset of each partition that `highest` accounts for.
    last_resets: VecMap<TopicPartition, u64>,
    /// The first event at which the application re-read input.
    first_reread: Option<ContributingEvent>,
    /// The events at which the application re-read input.
    rereads: Vec<u64>,
    /// The discarded branches that the application has read or written.
    branches: Vec<TaintId>,
    /// The partitions of each running instance, as far as the instance knows.
    assignments: VecMap<HostId, Vec<TopicPartition>>,
    /// The number of unacknowledged records that each instance has sent.
    unacked: VecMap<HostId, usize>,
    /// Whether an instance may have written after it had lost a task.
    has_zombie: bool,
    /// For each task, in the order of time: the instance that opened it, and the last record that it had sent
    /// before.
    owners: VecMap<TaskId, Vec<(HostId, Option<Value>)>>,
}

#[derive(Debug, Default)]
pub struct Streams(VecMap<String, Application>);

impl Detector for Streams {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, taints: &mut Taints) {
        let (branch, forks) = (context.branch, &context.forks);
        let Observed { event, step, model } = observed;
        if let Some((branch, log)) = branch.zip(step.log) {
            let affected =
                model.config().streams.iter().filter(|(name, spec)| uses_branch(name, spec, log, observed));
            affected.for_each(|(name, _)| self.of(name).use_branch(branch));
        }
        let Some(((name, _), host)) = model.config().stream_of(event).zip(event.host) else { return };
        let application = self.of(name);
        match &event.data {
            // The records may come from a stale leader.
            EventData::Client(HistoryEvent::Polled { partition, records }) => {
                for branch in
                    model.log_of(partition).into_iter().flat_map(|log| forks.untruncated_branches(log))
                {
                    if records.iter().any(|(offset, _)| taints.get(branch).scope.range.contains(offset)) {
                        application.use_branch(branch);
                    }
                }
            }
            EventData::Client(HistoryEvent::Stream(stream_event)) => {
                on_store_restored(name, host, stream_event, observed, taints)
            }
            _ => {}
        }
        application.observe(host, observed);
    }

    fn finish(&self, end: &EndOfRun, _: &Context, model: &Model, taints: &mut Taints) {
        for (name, application) in &self.0 {
            let mut derived = application.consequences(name, model, taints);
            derived.extend(application.at_least_once(name, end, model));
            derived.extend(retried_output(name, model, taints));
            derived.into_iter().for_each(|taint| _ = taints.add(taint));
        }
    }
}

impl Streams {
    fn of(&mut self, name: &str) -> &mut Application {
        if !self.0.contains_key(name) {
            self.0.insert(name.to_owned(), Application::default());
        }
        self.0.get_mut(name).expect("it has just been inserted")
    }
}

/// Records a cause if a task restored its store from a stale leader, in which case it cannot detect that rows
/// are missing (`StoreChangelogReader`).
fn on_store_restored(
    name: &str,
    host: HostId,
    stream_event: &StreamEvent,
    observed: Observed<'_>,
    taints: &mut Taints,
) {
    let (Observed { event, model, .. }, StreamEvent::RestoredTo { changelog, end, by }) =
        (observed, stream_event)
    else {
        return;
    };
    let Some((index, log)) = model.log_of(changelog).map(|index| (index, model.log(index))) else { return };
    let missed = *end..log.committed.end();
    if log.last_leader == Some(*by) || log.first_readable(missed.start, missed.end, true).is_none() {
        return;
    }
    let stream_event = ContributingEvent::event(event, format!("{} {stream_event}", model.name(host)));
    let store = Subject::Store(index).over(*end..Offset::MAX);
    let store = Taint::caused_by(Cause::StaleAuthority(StaleRole::ChangelogLeader), store, stream_event);
    taints.add(store.derive(Subject::Results(name.into()).over(span(name, index, &missed, &store, model))));
    taints.add(store);
}

/// Derives what it means for an application that its own producer may have duplicated or reordered records.
fn retried_output(name: &str, model: &Model, taints: &Taints) -> Vec<Taint> {
    let mut derived = Vec::new();
    for taint in taints.all() {
        let Subject::Records(Some(partition)) = &taint.scope.subject else { continue };
        let writer = model.config().producer_of(Value(taint.scope.range.start as u64));
        if writer.is_none_or(|writer| model.config().group_of(writer.host) != Some(name)) {
            continue;
        }
        let last = taint.extensions.last().map_or(taint.opened, |(event, _)| *event);
        derived.push(taint.derive(Subject::Results(name.into()).over(taint.opened as i64..last as i64 + 1)));
        derived.extend(model.log_of(partition).map(|log| taint.derive(Subject::Store(log).whole())));
    }
    derived
}

/// Returns the events during which an application worked on these offsets, extended to include the event at
/// which the cause occurred.
fn span(name: &str, log: usize, offsets: &Range<Offset>, taint: &Taint, model: &Model) -> Range<i64> {
    let opened = taint.opened as i64;
    let span = model.activity(name, log).and_then(|activity| activity.span(offsets));
    span.map_or(opened..opened + 1, |span| span.start.min(opened)..span.end.max(opened + 1))
}

/// Returns the log that a recorded cause affects, if its range is in offsets.
fn log_of(taint: &Taint) -> Option<usize> {
    match taint.scope.subject {
        Subject::Branch(log) | Subject::Transactions(log) | Subject::Input(log, _) => Some(log),
        _ => None,
    }
}

/// Returns whether an application has written to the branch that this event discards, or has read it or may
/// be reading it.
fn uses_branch(
    name: &str,
    spec: &StreamSpec,
    index: usize,
    Observed { step, model, .. }: Observed<'_>,
) -> bool {
    let log = model.log(index);
    let Some((topic, fork)) = spec.topology.find(&log.id.partition.topic).zip(step.fork.as_ref()) else {
        return false;
    };
    let members = model.config().groups[name].members.iter();
    let has_written = members.clone().any(|member| model.client(*member).newest.is_some());
    let mut reads = members.filter_map(|member| model.client(*member).reads.get(&index));
    spec.topology.topics[topic].is_written && has_written
        || spec.topology.global_tables.contains(&topic)
        || reads.any(|read| read.position.is_some() || read.highest > fork.offsets.start)
}

/// Returns whether a recorded cause concerns the transactions or the input offsets of an application.
fn affects(taint: &Taint, name: &str, spec: &StreamSpec, model: &Model) -> bool {
    let is_own = |log: usize| spec.topology.find(&model.log(log).id.partition.topic).is_some();
    let is_named = |group: &Arc<str>| **group == *name;
    match &taint.scope.subject {
        Subject::Transactions(log) => is_own(*log),
        Subject::Branch(log) => is_own(*log) && taint.cause == Cause::StateExpired(Expiry::EpochStart),
        Subject::Input(_, group) => {
            is_named(group) && (spec.is_exactly_once || matches!(taint.cause, Cause::OffsetsReset(_)))
        }
        Subject::Commits(group, None) => is_named(group) && taint.consequence.is_some(),
        _ => false,
    }
}

impl Application {
    fn use_branch(&mut self, branch: TaintId) {
        self.branches.extend((!self.branches.contains(&branch)).then_some(branch));
    }

    /// Derives what losses and lost transaction markers mean for the application's stores and results.
    fn consequences(&self, name: &str, model: &Model, taints: &Taints) -> Vec<Taint> {
        let (spec, group) = (&model.config().streams[name], &model.config().groups[name]);
        let others = taints.all().iter().filter(|taint| affects(taint, name, spec, model));
        let parents: Vec<&Taint> = self.branches.iter().map(|id| taints.get(*id)).chain(others).collect();
        let topic = |log: usize| &*model.log(log).id.partition.topic;
        // Lost input stays in a local store. If the rows that were written for it are lost too, or a zombie
        // writes them later, the next row of its key is the first to show it.
        let has_lost_output =
            parents.iter().filter_map(|taint| log_of(taint)).any(|log| !group.subscribes_to(topic(log)));
        let may_show_later = has_lost_output || self.has_zombie && !spec.is_exactly_once;
        let mut derived = Vec::new();
        for parent in parents {
            let range = &parent.scope.range;
            let mut events = range.clone();
            if let Some(log) = log_of(parent) {
                events = span(name, log, range, parent, model);
                let is_processed = model.activity(name, log).is_some_and(|one| one.committed() >= range.end);
                let is_changed = !matches!(parent.scope.subject, Subject::Input(..));
                // A global store keeps lost rows, with which any later record may be joined.
                let is_kept = spec.is_global(topic(log))
                    || group.subscribes_to(topic(log)) && (may_show_later || !is_processed);
                if is_changed && is_kept {
                    events.end = i64::MAX;
                }
                derived.extend(
                    is_changed.then(|| parent.derive(Subject::Store(log).over(range.start..Offset::MAX))),
                );
            }
            derived.push(parent.derive(Subject::Results(name.into()).over(events)));
        }
        derived
    }

    /// Returns the causes to record for input that was read again without `exactly_once_v2`.
    fn at_least_once(&self, name: &str, end: &EndOfRun, model: &Model) -> Vec<Taint> {
        let spec = &model.config().streams[name];
        let Some(first) = self.first_reread.as_ref().filter(|_| !spec.is_exactly_once) else {
            return Vec::new();
        };
        let is_in_changelog = self.has_overwritten_changelog(spec, end, model);
        let zombie = self.has_zombie.then_some(ClientSetting::ZombieWrite { is_in_changelog });
        let causes = [ClientSetting::AtLeastOnce].into_iter().chain(zombie).map(Cause::ClientSetting);
        let taints = causes.flat_map(|cause| {
            let scopes = self.rereads.iter().map(|event| Subject::Results(name.into()).at(*event as i64));
            scopes.map(move |scope| Taint::caused_by(cause.clone(), scope, first.clone()))
        });
        taints.collect()
    }

    fn observe(&mut self, host: HostId, Observed { event, model, .. }: Observed<'_>) {
        match &event.data {
            EventData::Client(HistoryEvent::Sent { values, .. }) => {
                *self.unacked.entry(host).or_default() += values.count() as usize
            }
            EventData::Client(HistoryEvent::Acked { values, .. }) => {
                let unacked = self.unacked.entry(host).or_default();
                *unacked = unacked.saturating_sub(values.len());
            }
            EventData::Client(HistoryEvent::Polled { partition, records }) => {
                let Some(((first, _), (last, _))) = records.first().zip(records.last()) else { return };
                let highest = self.highest.entry(partition.clone()).or_insert(-1);
                // The first delivery after an operator's reset is not due to the processing guarantee.
                let group = model.config().group_of(host).unwrap_or_default();
                if let Some(moved) = model.offset_moves_of(group, partition).next_back()
                    && self.last_resets.insert(partition.clone(), moved.event) != Some(moved.event)
                    && !moved.repeated.is_empty()
                {
                    *highest = (*highest).min(moved.repeated.start - 1);
                }
                if first <= highest {
                    let description =
                        || format!("{} reads {partition} again from offset {first}", model.name(host));
                    self.first_reread.get_or_insert_with(|| ContributingEvent::event(event, description()));
                    self.rereads.push(event.event);
                }
                *highest = *last.max(highest);
            }
            EventData::Client(HistoryEvent::GroupAssigned { partitions, .. }) => {
                self.assignments.remove(&host);
                self.has_zombie |= self.assignments.values().flatten().any(|one| partitions.contains(one));
                self.assignments.insert(host, partitions.clone());
            }
            EventData::Client(HistoryEvent::Stream(StreamEvent::Opened { task })) => {
                self.owners.entry(*task).or_default().push((host, model.client(host).newest));
            }
            EventData::Client(HistoryEvent::Stream(StreamEvent::Closed { is_clean: false, .. })) => {
                self.has_zombie = true
            }
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                self.has_zombie |= self.unacked.remove(&host).is_some_and(|unacked| unacked > 0);
                self.assignments.remove(&host);
            }
            _ => {}
        }
    }

    /// Returns whether a changelog holds a row of an earlier owner of its task after a row of a later owner,
    /// or may have held one before it was compacted.
    fn has_overwritten_changelog(&self, spec: &StreamSpec, end: &EndOfRun, model: &Model) -> bool {
        self.owners.iter().any(|(&(part, partition), owners)| {
            let owner_of = |value: Value| {
                let writer = model.config().producer_of(value)?.host;
                owners.iter().rposition(|(host, before)| *host == writer && *before < Some(value))
            };
            spec.topology.subtopologies[part as usize].stores.iter().any(|store| {
                let changelog =
                    TopicPartition::new(spec.topology.topics[*store].name.clone(), partition as i32);
                let rows = end.contents.get(&changelog).into_iter().flatten();
                let is_compacted =
                    model.log_of(&changelog).is_some_and(|log| model.log(log).compacted.end > 0);
                is_compacted || !rows.filter_map(|(_, value, _)| owner_of((*value)?)).is_sorted()
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use state::NotIdempotent;

    use super::*;
    use crate::anomaly::{Anomaly, AnomalyKind};
    use crate::fixture::{TraceBuilder, partition, transform_config, values};

    #[test]
    fn a_retry_explains_only_duplicates_of_its_own_application_at_that_time() {
        let (trace, mut taints) = (TraceBuilder::started(transform_config()), Taints::default());
        let setting = ClientSetting::NotIdempotent {
            reason: NotIdempotent::Disabled,
            may_duplicate: true,
            may_reorder: true,
        };
        let retried = Subject::Records(Some(partition())).at(values(1..2)[0].0 as i64);
        taints.add(Taint::new(Cause::ClientSetting(setting), retried, 50));
        assert_eq!(retried_output("other", trace.model(), &taints), []);
        retried_output("copy", trace.model(), &taints).into_iter().for_each(|taint| _ = taints.add(taint));
        for (kind, events, expected) in [
            (AnomalyKind::Duplicate, 40..60, true),
            (AnomalyKind::Duplicate, 40..50, false),
            (AnomalyKind::Duplicate, 51..60, false),
            (AnomalyKind::MissingResult, 40..60, false),
        ] {
            let anomaly = Anomaly::new(kind, [Subject::Results("copy".into()).over(events)], String::new());
            assert_eq!(taints.explain(&anomaly, 100).unexplained.is_empty(), expected, "{anomaly:?}");
        }
    }
}
