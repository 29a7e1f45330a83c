//! Follows the pull queries of a run: which of them failed, and how stale the other results were.

use std::collections::BTreeMap;

use broker::collections::{VecMap, sort_by_key};
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::history::{HistoryEvent, PullFailure, ServedQuery, StoreRole, StreamEvent};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use reports::model::{PullQueries, PullQueryOutage};
use streams::assignor::TaskId;

use crate::{Model, StreamSpec};

type Offsets = VecMap<TopicPartition, Offset>;

/// What a task had done up to one of its commits.
#[derive(Debug, Clone, Default)]
struct Commit {
    /// The offset after its last record in each changelog.
    changelog_ends: Offsets,
    /// The offset of its next record in each input partition.
    inputs: Offsets,
}

/// What a thread has done with its active tasks.
#[derive(Debug, Clone, Default)]
struct Thread {
    /// The end of its acknowledged writes to each partition.
    written: Offsets,
    /// Its position in each input partition.
    positions: Offsets,
    /// Its responses with uncommitted rows since its last commit.
    uncommitted: Vec<ResponseId>,
}

/// The id of a request, and the instance and partition of a response.
type ResponseId = (u64, HostId, u32);

/// The response of one store.
#[derive(Debug, Clone)]
struct Response {
    at: Instant,
    role: StoreRole,
    /// The offset of the first record of each input partition that the rows do not reflect.
    inputs: Offsets,
    is_uncommitted: bool,
    is_rolled_back: bool,
}

/// A query that has ended.
#[derive(Debug, Clone)]
struct Query {
    /// The index among the script's pull queries.
    index: usize,
    sent_at: Instant,
    result: Result<Vec<ResponseId>, PullFailure>,
}

/// The pull queries of all stream applications.
#[derive(Debug, Clone, Default)]
pub struct PullTracker {
    /// For each input partition, the values of its high watermark and when it reached them.
    high_watermarks: VecMap<TopicPartition, Vec<(Offset, Instant)>>,
    commits: VecMap<(String, TaskId), Vec<Commit>>,
    threads: VecMap<HostId, Thread>,
    responses: BTreeMap<ResponseId, Response>,
    queries: VecMap<String, Vec<Query>>,
    first_fault_at: Option<Instant>,
}

impl PullTracker {
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        let config = model.config();
        if let EventData::World(WorldEvent::FaultFired { .. }) = event.data {
            self.first_fault_at.get_or_insert(event.at);
        }
        if config.plan.pull_clients.is_empty() {
            return;
        }
        let Some(host) = event.host else { return };
        let is_input = |partition: &TopicPartition| {
            config
                .plan
                .pull_clients
                .iter()
                .any(|client| config.groups[&client.application].subscribes_to(&partition.topic))
        };
        match (&event.data, config.stream_of(event)) {
            (EventData::Node(Observation::HighWatermark { log, to, leader: Some(_), .. }), _)
                if is_input(&log.partition) =>
            {
                let highest = self.high_watermarks.entry(log.partition.clone()).or_default();
                if highest.last().is_none_or(|(last, _)| last < to) {
                    highest.push((*to, event.at));
                }
            }
            (EventData::World(WorldEvent::Stopped { kind }), Some((_, spec))) if *kind != StopKind::End => {
                self.on_tasks_lost(host, spec)
            }
            (EventData::Client(data), Some((name, spec))) => {
                self.on_thread_event(host, event.at, data, name, spec, model)
            }
            (EventData::Client(HistoryEvent::Stream(data)), None) => {
                self.on_client_event(host, event.at, data, model)
            }
            _ => {}
        }
    }

    fn on_thread_event(
        &mut self,
        host: HostId,
        at: Instant,
        data: &HistoryEvent,
        name: &str,
        spec: &StreamSpec,
        model: &Model,
    ) {
        let thread = self.threads.entry(host).or_default();
        match data {
            HistoryEvent::Acked { partition, base_offset: Some(base), values, .. }
                if spec.is_changelog(&partition.topic) =>
            {
                thread.written.insert(partition.clone(), base + values.len() as Offset);
            }
            HistoryEvent::Positioned { partition, offset, .. } => {
                _ = thread.positions.insert(partition.clone(), *offset)
            }
            HistoryEvent::Polled { partition, records, .. } => {
                thread.positions.extend(records.last().map(|(offset, _)| (partition.clone(), offset + 1)))
            }
            HistoryEvent::OffsetsCommitted { offsets, .. } => self.on_commit(host, offsets, name, spec),
            HistoryEvent::Stream(StreamEvent::Opened { task }) => {
                thread.positions.retain(|partition, _| spec.task_of(partition) != Some(*task))
            }
            HistoryEvent::Stream(StreamEvent::Closed { is_clean: false, .. }) => {
                self.on_tasks_lost(host, spec)
            }
            HistoryEvent::Stream(StreamEvent::PullServed(served)) => {
                let id = (served.id, model.config().process_of(host), served.task.1);
                if served.is_uncommitted {
                    thread.uncommitted.push(id);
                }
                let inputs = self.inputs(host, served, name, spec);
                let role = served.role;
                let is_uncommitted = served.is_uncommitted;
                self.responses
                    .insert(id, Response { at, role, inputs, is_uncommitted, is_rolled_back: false });
            }
            _ => {}
        }
    }

    fn on_client_event(&mut self, host: HostId, at: Instant, data: &StreamEvent, model: &Model) {
        let (index, waited, result) = match data {
            StreamEvent::PullAnswered { id, query, waited, from } => (
                *query,
                *waited,
                Ok(from.iter().map(|(partition, instance)| (*id, *instance, *partition)).collect()),
            ),
            StreamEvent::PullFailed { query, waited, failure, .. } => (*query, *waited, Err(*failure)),
            _ => return,
        };
        let sent_at = Instant::ZERO + (at - Instant::ZERO).saturating_sub(waited);
        if let Some(client) = model.config().plan.pull_clients.iter().find(|client| client.host == host) {
            self.queries.entry(client.application.clone()).or_default().push(Query {
                index,
                sent_at,
                result,
            });
        }
    }

    fn on_commit(
        &mut self,
        host: HostId,
        offsets: &[(TopicPartition, Offset)],
        name: &str,
        spec: &StreamSpec,
    ) {
        let thread = self.threads.entry(host).or_default();
        thread.uncommitted.clear();
        for (partition, offset) in offsets {
            let Some(task) = spec.task_of(partition) else { continue };
            let commits = self.commits.entry((name.to_owned(), task)).or_default();
            let mut commit = commits.last().cloned().unwrap_or_default();
            let written =
                thread.written.iter().filter(|(changelog, _)| spec.task_of(changelog) == Some(task));
            for (changelog, end) in written {
                raise(&mut commit.changelog_ends, changelog, *end);
            }
            raise(&mut commit.inputs, partition, *offset);
            commits.push(commit);
        }
    }

    fn on_tasks_lost(&mut self, host: HostId, spec: &StreamSpec) {
        let lost = self.threads.remove(&host).unwrap_or_default().uncommitted;
        if spec.is_exactly_once {
            for id in &lost {
                if let Some(response) = self.responses.get_mut(id) {
                    response.is_rolled_back = true;
                }
            }
        }
    }

    /// Returns the end of what a task has committed to each of its changelogs.
    pub fn committed_ends(&self, name: &str, task: TaskId) -> Offsets {
        let last = self.commits.get(&(name.to_owned(), task)).and_then(|commits| commits.last());
        last.map(|commit| commit.changelog_ends.clone()).unwrap_or_default()
    }

    /// Returns the first offset of each input partition that a store does not reflect. A store that follows its
    /// changelog reflects the input of the last commit that it has completely.
    fn inputs(&self, host: HostId, served: &ServedQuery, name: &str, spec: &StreamSpec) -> Offsets {
        let commits = self.commits.get(&(name.to_owned(), served.task)).map_or(&[][..], Vec::as_slice);
        let is_applied = |commit: &Commit| {
            commit.changelog_ends.get(&served.changelog).is_none_or(|end| *end <= served.offset)
        };
        let applied = commits[..commits.partition_point(is_applied)].last().map(|commit| &commit.inputs);
        let active_positions = if served.role == StoreRole::Active {
            self.threads.get(&host).map(|thread| &thread.positions)
        } else {
            None
        };
        let sources = spec.topology.subtopologies[served.task.0 as usize].sources.iter().map(|topic| {
            let partition =
                TopicPartition::new(spec.topology.topics[*topic].name.clone(), served.task.1 as i32);
            let buffered =
                served.buffered.iter().find(|(other, _)| *other == partition).map(|(_, offset)| offset);
            let next =
                buffered.or_else(|| active_positions?.get(&partition)).or_else(|| applied?.get(&partition));
            let next = next.copied().unwrap_or(0);
            (partition, next)
        });
        sources.collect()
    }

    /// Returns how long the oldest input record that a response does not reflect had been committed.
    fn staleness(&self, response: &Response, is_read_committed: bool, model: &Model) -> Duration {
        let committed = response.inputs.iter().filter_map(|(partition, next)| {
            let log = model.log(model.log_of(partition)?);
            let high_watermark = self.high_watermarks.get(partition)?;
            let first = log.first_readable(log.start.max(*next), log.committed.end(), is_read_committed)?;
            high_watermark.get(high_watermark.partition_point(|(end, _)| *end <= first)).map(|(_, at)| *at)
        });
        committed.min().map_or(Duration::ZERO, |at| response.at.saturating_since(at))
    }

    /// Returns the measurements of each application that is queried.
    pub fn finish(&mut self, model: &Model) -> BTreeMap<String, PullQueries> {
        let mut all = BTreeMap::new();
        for (name, mut queries) in std::mem::take(&mut self.queries) {
            sort_by_key(&mut queries, |query| (query.index, query.sent_at));
            let mut measured = PullQueries::default();
            for series in queries.chunk_by(|query, next| query.index == next.index) {
                // The startup is no outage. It ends with the first result or the first fault, if there is either.
                let is_after_startup = |query: &Query| {
                    query.result.is_ok() || self.first_fault_at.is_some_and(|at| at <= query.sent_at)
                };
                let series = &series[series.iter().position(is_after_startup).unwrap_or(0)..];
                for query in series.iter() {
                    self.count(query, &name, &mut measured, model);
                }
                let text = &model.config().streams[&name].topology.script.pulls[series[0].index].text;
                measured.outages.extend(outages(series, text));
            }
            sort_by_key(&mut measured.outages, |outage| outage.t_us);
            all.insert(name, measured);
        }
        all
    }

    fn count(&self, query: &Query, name: &str, measured: &mut PullQueries, model: &Model) {
        let responses = || query.result.iter().flatten().filter_map(|id| self.responses.get(id));
        measured.sent += 1;
        measured.failed += u64::from(query.result.is_err());
        measured.from_standby += u64::from(responses().any(|response| response.role != StoreRole::Active));
        measured.uncommitted += u64::from(responses().any(|response| response.is_uncommitted));
        measured.rolled_back += u64::from(responses().any(|response| response.is_rolled_back));
        let is_read_committed = model.config().groups[name].is_read_committed;
        let staleness =
            responses().map(|response| self.staleness(response, is_read_committed, model).as_micros() as u64);
        measured.max_staleness_us = staleness.fold(measured.max_staleness_us, u64::max);
    }
}

fn raise(offsets: &mut Offsets, partition: &TopicPartition, to: Offset) {
    let offset = offsets.entry(partition.clone()).or_default();
    *offset = to.max(*offset);
}

/// Returns the periods in which every attempt of one query failed. `series` is in the order of sending. A period ends
/// with the next successful query, or else with the last query.
fn outages(series: &[Query], text: &str) -> Vec<PullQueryOutage> {
    let runs: Vec<_> = series.chunk_by(|query, next| query.result.is_ok() == next.result.is_ok()).collect();
    let outages = runs.iter().enumerate().filter_map(|(n, run)| {
        let reasons = run.iter().filter_map(|query| query.result.as_ref().err());
        let mut reasons: Vec<_> = reasons.map(PullFailure::to_string).collect();
        reasons.dedup();
        reasons.truncate(2);
        let since = run[0].sent_at;
        let until = runs.get(n + 1).map_or(&run[run.len() - 1], |next| &next[0]).sent_at;
        let query = text.to_owned();
        let reason = reasons.join(", and then ");
        if run[0].result.is_ok() {
            return None;
        }
        Some(PullQueryOutage { query, t_us: since.0, duration_us: until.0.saturating_sub(since.0), reason })
    });
    outages.collect()
}
