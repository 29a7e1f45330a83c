//! `stream-results` (W-1): an application's output equals the result of its queries over the committed input.

use std::collections::BTreeSet;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::{EventData, TraceEvent};
use state::{CheckerConfig, EndOfRun, LogModel, Model, Step};
use streams::reference::{Difference, DifferenceCause, Entry, compare};
use streams::value::Position;

use super::history::ProcessingHistory;
use super::skips::{SkippedInput, Skips};
use super::{StreamSpec, committed_records, partitions};
use crate::anomaly::{Anomaly, AnomalyKind, QueryRule, Scope, Subject};
use crate::{Check, Findings, Interest, WHOLE_TOPIC};

/// Checks that at the end of a run each output stream or table equals the reference evaluation
/// ([`streams::reference`]) of its query. Source: W-1.
///
/// A relation whose input was deleted or compacted away cannot be checked, and the run proves nothing about
/// it.
#[derive(Debug, Default)]
pub struct StreamResults(VecMap<String, AppProgress>);

/// The progress of one stream application.
#[derive(Debug, Default)]
struct AppProgress {
    /// The offsets at which tasks started reading each partition.
    starts: VecMap<TopicPartition, BTreeSet<Offset>>,
    /// For each partition, the last committed offset reported to an instance.
    committed: VecMap<TopicPartition, Offset>,
    /// For each partition, the thread that last fetched that offset.
    owners: VecMap<TopicPartition, HostId>,
    /// Each log's start offset when the application first joined its group, or [`Offset::MAX`] if the log was
    /// already deleted and is not read. Earlier records are neither input nor output of the application.
    initial_log_start: Option<VecMap<usize, Offset>>,
    skips: Skips,
}

impl AppProgress {
    fn observe(&mut self, name: &str, host: HostId, data: &HistoryEvent, model: &Model) {
        let start = |log: &LogModel| match log.is_deleted {
            // A global table is read before the application joins its group.
            _ if model.config().streams[name].is_global(&log.id.partition.topic) => 0,
            true => Offset::MAX,
            false => log.start,
        };
        self.initial_log_start
            .get_or_insert_with(|| model.all_logs().map(|(index, log)| (index, start(log))).collect());
        match data {
            HistoryEvent::Positioned { partition, offset, reason } => {
                self.starts.entry(partition.clone()).or_default().insert(*offset);
                let group = &model.config().groups[name];
                if matches!(reason, PositionReason::Start | PositionReason::Reset)
                    && group.skipping_reset_policy.is_some()
                    && group.subscribes_to(&partition.topic)
                {
                    self.skips.on_reset(
                        partition,
                        self.committed.get(partition).copied().unwrap_or(0),
                        *offset,
                    );
                }
            }
            HistoryEvent::Polled { partition, records } => {
                if let Some(((first, _), (last, _))) = records.first().zip(records.last()) {
                    self.skips.on_poll(partition, *first, last + 1);
                }
                // Records below the highest log start offset can still be read from a replica that has not
                // deleted them, has undone the deletion in a power loss (RET-2), or has started again at
                // offset 0 on a new disk.
                let initial_log_start =
                    model.log_of(partition).and_then(|log| self.initial_log_start.as_mut()?.get_mut(&log));
                if let Some((initial_log_start, (first, _))) = initial_log_start
                    .zip(records.first())
                    .filter(|(initial_log_start, _)| **initial_log_start < Offset::MAX)
                {
                    *initial_log_start = (*initial_log_start).min(*first);
                }
            }
            HistoryEvent::OffsetsCommitted { offsets, .. } => {
                for (partition, offset) in offsets {
                    // An earlier owner can get the response to its last commit after its successor has committed.
                    let is_owner = self.owners.get(partition) == Some(&host);
                    let known = self.committed.entry(partition.clone()).or_default();
                    *known = if is_owner { *offset } else { *offset.max(known) };
                }
            }
            HistoryEvent::OffsetsFetched { offsets, .. } => {
                for (partition, offset) in offsets {
                    self.owners.insert(partition.clone(), host);
                    let known = self.committed.insert(partition.clone(), offset.unwrap_or(0));
                    let is_deleted = model.offset_moves_of(name, partition).any(|one| one.offset.is_none());
                    if let Some(known) = known.filter(|_| offset.is_none() && is_deleted) {
                        self.skips.on_offset_deleted(partition, known);
                    }
                }
            }
            _ => {}
        }
    }

    /// Records that the application read a partition after the deletion of its topic. A leader serves the log
    /// until it learns of the deletion.
    fn on_deleted_log_read(&mut self, partition: &TopicPartition, model: &Model) {
        let log = model.deleted_logs(partition).last().and_then(|log| model.index_of(&log.id));
        let start = log.and_then(|log| self.initial_log_start.as_mut()?.get_mut(&log));
        if let Some(start) = start.filter(|start| **start == Offset::MAX) {
            *start = 0;
        }
    }

    fn entries(
        &self,
        name: &str,
        (partition, skipped): (&TopicPartition, &SkippedInput),
        end: &EndOfRun,
        model: &Model,
    ) -> Vec<Entry> {
        // The first segment may still hold records that were deleted.
        let (start, mut next) = (model.log_of(partition).map_or(0, |log| model.log(log).start), 0);
        let entries = committed_records(name, partition, end, model)
            .filter(|(offset, ..)| {
                *offset >= start && !skipped.get(partition).is_some_and(|all| all.contains(*offset))
            })
            .map(|(offset, is_own, record)| {
                let since_last = std::mem::replace(&mut next, offset + 1)..=offset;
                let is_first = self
                    .starts
                    .get(partition)
                    .is_some_and(|starts| starts.range(since_last).next().is_some());
                let position = Position { partition: partition.partition, offset };
                Entry { record, position, is_from_application: is_own, follows_task_start: is_first }
            });
        let mut all = Vec::with_capacity(end.contents.get(partition).map_or(0, Vec::len));
        all.extend(entries);
        all
    }

    /// Reports the input that an application has not committed and the output that cannot be read. Returns
    /// whether there is none.
    fn check_finished(
        &self,
        name: &str,
        skipped: &SkippedInput,
        model: &Model,
        findings: &mut Findings,
    ) -> bool {
        let (spec, group) = (&model.config().streams[name], &model.config().groups[name]);
        let reported = findings.anomalies.len();
        for (index, log) in
            model.logs().filter(|(_, log)| spec.topology.find(&log.id.partition.topic).is_some())
        {
            let (partition, end) = (&log.id.partition, log.committed.end());
            let mut report = |kind, from: Offset, to: Offset, description: &str| {
                let Some(first) = log.first_readable(from, to, group.is_read_committed).filter(|_| from < to)
                else {
                    return;
                };
                let summary = format!(
                    "{name}: {partition} {description} from offset {first} on, although its high watermark is \
                         {end}"
                );
                let scopes = Scope::of_unread_by(name, index, first..to, true);
                findings.anomaly(
                    Anomaly::new(kind, scopes, summary)
                        .at(index, first..to)
                        .counting_readable(group.is_read_committed)
                        .since(0),
                );
            };
            if group.subscribes_to(&partition.topic) {
                // `group-reads-all` lists what was never delivered.
                let (committed, read) = (
                    self.committed.get(partition).copied().unwrap_or(0),
                    model.highest_read(name, index).min(end),
                );
                let mut skips = skipped.get(partition).into_iter().flat_map(|all| all.ranges());
                let committed =
                    skips.find(|skip| skip.contains(&committed)).map_or(committed, |skip| skip.end);
                report(AnomalyKind::Unread, committed, read, "is not processed");
                report(AnomalyKind::OutputNotProduced, committed.max(read), end, "is not processed");
            } else if let Some(first) =
                model.first_unstable_offset(log).or(model.leader_of(log).is_none().then_some(0))
            {
                report(AnomalyKind::Stalled, first, end, "cannot be read");
            }
        }
        findings.anomalies.len() == reported
    }
}

fn anomaly(name: &str, spec: &StreamSpec, difference: &Difference, history: &ProcessingHistory) -> Anomaly {
    let topic = &spec.topology.topics[difference.topic].name;
    let kind = match difference.surplus {
        1.. => AnomalyKind::Duplicate,
        _ if !difference.only_grows => AnomalyKind::ChangedResult,
        0 => AnomalyKind::StaleResult,
        _ => AnomalyKind::MissingResult,
    };
    let cause = difference.cause.filter(|cause| *cause != DifferenceCause::Expired || !spec.has_cache);
    let rows = cause.map(|cause| Subject::Rows(QueryRule::Row(cause)));
    let spans =
        history.spans(difference).into_iter().map(|events| Subject::Results(name.into()).over(events));
    let scopes = rows.into_iter().map(Subject::whole).chain(spans);
    let anomaly = Anomaly::new(kind, scopes, format!("{topic}: {}", difference.what));
    anomaly
        .reported_under(TopicPartition::new(topic.clone(), WHOLE_TOPIC))
        .with_record_count(difference.surplus.unsigned_abs().max(1))
}

/// Reports input records that do not match the declared columns. As in ksqlDB, the application skips them.
fn malformed(spec: &StreamSpec, end: &EndOfRun, findings: &mut Findings) {
    let topology = &spec.topology;
    let is_read = |id: &usize| topology.subtopology_of(*id).is_some() || topology.global_tables.contains(id);
    for (id, relation) in topology.script.relations.iter().enumerate().filter(|(id, _)| is_read(id)) {
        for partition in partitions(spec, id, end) {
            let malformed = end.contents[partition]
                .iter()
                .filter(|(.., raw)| topology.topics[id].codec.decode(raw).is_none());
            let offsets: Vec<Offset> = malformed.map(|(offset, ..)| *offset).collect();
            let Some((first, last)) = offsets.first().zip(offsets.last()) else { continue };
            let summary = format!(
                "{} records of {partition} do not fit the columns of {}",
                offsets.len(),
                relation.name
            );
            let scope = Subject::Rows(QueryRule::Malformed(relation.name.as_str().into())).whole();
            let anomaly = Anomaly::new(AnomalyKind::Unread, [scope], summary).at(None, *first..last + 1);
            findings
                .anomaly(anomaly.reported_under(partition.clone()).with_record_count(offsets.len() as u64));
        }
    }
}

/// Returns whether all input and output records of a relation still exist. Compaction preserves a table's
/// content but not its history.
fn has_all_records(spec: &StreamSpec, progress: &AppProgress, relation: usize, model: &Model) -> bool {
    let script = &spec.topology.script;
    let has_lost = |id: usize, is_table: bool| {
        let mut logs =
            model.all_logs().filter(|(_, log)| *log.id.partition.topic == *spec.topology.topics[id].name);
        logs.any(|(index, log)| {
            let initial_log_start = progress
                .initial_log_start
                .as_ref()
                .and_then(|initial_log_start| initial_log_start.get(&index))
                .copied()
                .unwrap_or(0);
            let has_history = log.compacted.end <= initial_log_start
                && (!log.is_deleted || initial_log_start == Offset::MAX);
            !log.is_deleted && log.start > initial_log_start || !is_table && !has_history
        })
    };
    // The store of a table keeps the rows that it read from a topic which was deleted since.
    let was_replaced = |id: usize| {
        let name = &spec.topology.topics[id].name;
        model.all_logs().any(|(index, log)| {
            let initial_log_start = progress
                .initial_log_start
                .as_ref()
                .and_then(|initial_log_start| initial_log_start.get(&index))
                .copied()
                .unwrap_or(0);
            *log.id.partition.topic == **name && log.is_deleted && log.max_high_watermark > initial_log_start
        })
    };
    let mut queries = script.queries.iter().filter(|query| query.into == relation);
    !has_lost(relation, script.relations[relation].is_table)
        && !(script.relations.len()..spec.topology.topics.len()).any(|internal| has_lost(internal, true))
        && queries.all(|query| {
            !query
                .inputs()
                .any(|input| has_lost(input, script.relations[query.from].is_table) || was_replaced(input))
        })
}

impl Check for StreamResults {
    fn interest(&self) -> Interest {
        if self.0.is_empty() {
            Interest::NOTHING
        } else {
            Interest::POSITIONED.and(Interest::POLLED).and(Interest::GROUP_CLIENT)
        }
    }

    fn new(config: &CheckerConfig) -> Self {
        StreamResults(config.streams.keys().map(|name| (name.clone(), AppProgress::default())).collect())
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, _findings: &mut Findings) {
        let Some(((name, _), host)) = model.config().stream_of(event).zip(event.host) else { return };
        if let (Some(progress), EventData::Client(data)) = (self.0.get_mut(name), &event.data) {
            progress.observe(name, host, data, model);
        }
    }

    fn observe_deleted_topic(&mut self, event: &TraceEvent, model: &Model, _findings: &mut Findings) {
        let progress = model.config().stream_of(event).and_then(|(name, _)| self.0.get_mut(name));
        if let (Some(progress), EventData::Client(HistoryEvent::Polled { partition, .. })) =
            (progress, &event.data)
        {
            progress.on_deleted_log_read(partition, model);
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (name, progress) in &self.0 {
            if !end.is_drained {
                findings.skip(1, "the run ended before the application had finished");
                continue;
            }
            let skipped = match progress.skips.input(name, model) {
                Ok(skipped) => skipped,
                Err(partition) => {
                    findings.skip(1, "the application skipped records that it had received or written");
                    findings.unverified.push(format!(
                        "the results of {name} cannot be checked, because auto.offset.reset or a reset of \
                         its offsets skipped records of {partition} that it had received or written"
                    ));
                    continue;
                }
            };
            if !progress.check_finished(name, &skipped, model, findings) {
                findings.skip(1, "the application did not process all its input");
                continue;
            }
            let spec = &model.config().streams[name];
            let log = |topic| {
                partitions(spec, topic, end)
                    .map(|one| progress.entries(name, (one, &skipped), end, model))
                    .collect()
            };
            let logs: Vec<Vec<_>> = (0..spec.topology.topics.len()).map(log).collect();
            let written: VecSet<usize> =
                spec.topology.script.queries.iter().map(|query| query.into).collect();
            malformed(spec, end, findings);
            let mut history = None;
            for relation in written {
                if !has_all_records(spec, progress, relation, model) {
                    let (topic, remedy) =
                        (&spec.topology.topics[relation].name, "cleanup.policy=delete with retention.ms=-1");
                    findings.skip(1, "input or output of the application was deleted");
                    findings.unverified.push(format!("{topic} cannot be checked, because some of its input or output records were deleted or compacted away: {remedy} keeps them"));
                    continue;
                }
                let comparison = compare(&spec.topology, &logs, relation);
                if comparison.examined > 0 {
                    findings.count_comparison(comparison.examined);
                }
                for difference in &comparison.differences {
                    let history = history.get_or_insert_with(|| ProcessingHistory::new(name, end, model));
                    findings.anomaly(anomaly(name, spec, difference, history));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::time::Duration;
    use streams::topology::Topology;

    use super::*;

    #[test]
    fn a_final_result_can_expire_only_without_a_cache() {
        let script = streams::sql::compile("CREATE STREAM s (n INT); SELECT n FROM s", &[]).unwrap();
        let topology = Topology::new("app", script);
        let (cause, what) = (Some(DifferenceCause::Expired), String::new());
        let missing =
            Difference { topic: 1, surplus: 0, only_grows: false, cause, key: None, timestamps: None, what };
        for has_cache in [false, true] {
            let spec = StreamSpec {
                topology: topology.clone(),
                is_exactly_once: true,
                probing_interval: Duration::ZERO,
                has_cache,
            };
            let scopes = anomaly("app", &spec, &missing, &ProcessingHistory::default()).scopes;
            assert_eq!(scopes.iter().any(|scope| matches!(scope.subject, Subject::Rows(_))), !has_cache);
        }
    }
}
