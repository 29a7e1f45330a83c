//! Measurements of stream applications: task migrations, open windows, and pull queries.

use std::collections::BTreeMap;

use broker::collections::VecMap;
use broker::ids::TopicPartition;
use broker::time::Instant;
use checks::invariants::stream::{committed_records, partitions};
use plan::HostId;
use plan::history::{HistoryEvent, StreamEvent, task_name};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use reports::model::{QueryResult, Stream, TaskMigration};
use state::{EndOfRun, Model, PullTracker, StreamSpec};
use streams::Position;
use streams::assignor::TaskId;
use streams::format::cells;
use streams::reference::{Entry, compare};

#[derive(Debug, Clone, Default)]
pub struct StreamMeter {
    measured: BTreeMap<String, Stream>,
    opened: VecMap<(HostId, TaskId), Instant>,
    /// The instance that last ran each task of an application, and the time at which it stopped, if it has.
    owners: VecMap<(String, TaskId), (HostId, Option<Instant>)>,
    paused: VecMap<HostId, Instant>,
    pull_queries: PullTracker,
}

impl StreamMeter {
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        self.pull_queries.observe(event, model);
        let Some(((name, _), host)) = model.config().stream_of(event).zip(event.host) else { return };
        let mut stop = |only: Option<TaskId>| {
            let of_host = self.owners.iter_mut().filter(|((_, task), (owner, _))| {
                *owner == host && only.is_none_or(|selected| selected == *task)
            });
            for (_, (_, since)) in of_host {
                since.get_or_insert(event.at);
            }
        };
        match event.data {
            EventData::World(WorldEvent::Stopped { .. }) => stop(None),
            EventData::World(WorldEvent::Paused) => _ = self.paused.insert(host, event.at),
            EventData::World(WorldEvent::Started { .. })
            | EventData::Client(HistoryEvent::OffsetsCommitted { .. }) => _ = self.paused.remove(&host),
            EventData::Client(HistoryEvent::Stream(StreamEvent::Closed { task, .. })) => stop(Some(task)),
            EventData::Client(HistoryEvent::Stream(StreamEvent::Opened { task })) => {
                _ = self.opened.insert((host, task), event.at)
            }
            EventData::Client(HistoryEvent::Stream(StreamEvent::Running { task, restored })) => {
                let Some((before, stopped)) = self.owners.insert((name.clone(), task), (host, None)) else {
                    return;
                };
                let opened = self.opened.remove(&(host, task)).unwrap_or(event.at);
                let since = stopped
                    .iter()
                    .chain(self.paused.get(&before))
                    .fold(opened, |first, since| first.min(*since));
                self.measured.entry(name.clone()).or_default().task_migrations.push(TaskMigration {
                    task: task_name(task),
                    from: model.name(before).to_owned(),
                    to: model.name(host).to_owned(),
                    t_us: event.at.0,
                    unavailable_us: event.at.0 - since.0,
                    restore_us: event.at.0 - opened.0,
                    restored_records: restored,
                });
            }
            _ => {}
        }
    }

    pub fn finish(mut self, end: &EndOfRun, model: &Model) -> BTreeMap<String, Stream> {
        let mut pull_queries = self.pull_queries.finish(model);
        for (name, spec) in &model.config().streams {
            let script = &spec.topology.script;
            let results = script.pulls.iter().map(|pull| {
                let changes = partitions(spec, pull.from, end)
                    .flat_map(|partition| committed_records(name, partition, end, model));
                let rows = pull.evaluate(script, changes.map(|(.., record)| record));
                let columns = pull.columns.iter().map(|column| column.name.clone()).collect();
                let rows = rows.iter();
                let rows = rows.map(|row| cells(&pull.columns, row.fields().to_vec()).collect());
                QueryResult { query: pull.text.clone(), columns, rows: rows.collect() }
            });
            let measured = self.measured.entry(name.clone()).or_default();
            measured.query_results = results.collect();
            measured.pull_queries = pull_queries.remove(name);
            measured.records_in_open_windows = records_in_open_windows(name, spec, end, model);
        }
        self.measured
    }
}

/// Returns the number of input records of `EMIT FINAL` queries whose windows are open at the end of the run.
fn records_in_open_windows(name: &str, spec: &StreamSpec, end: &EndOfRun, model: &Model) -> u64 {
    let queries = spec.topology.script.queries.iter();
    let mut finals =
        queries.filter(|query| query.grouping.as_ref().is_some_and(|grouping| grouping.is_final)).peekable();
    if finals.peek().is_none() {
        return 0;
    }
    let entries = |partition: &TopicPartition| {
        let entry = |(offset, is_from_application, record)| {
            let position = Position { partition: partition.partition, offset };
            Entry { record, position, is_from_application, follows_task_start: false }
        };
        committed_records(name, partition, end, model).map(entry).collect()
    };
    let logs: Vec<Vec<Vec<Entry>>> = (0..spec.topology.topics.len())
        .map(|topic| partitions(spec, topic, end).map(entries).collect())
        .collect();
    finals.map(|query| compare(&spec.topology, &logs, &logs, query.into).in_open_windows).sum()
}
