//! `stream-results` (W-1): an application's output equals the result of its queries over the input that it has
//! received and committed.

use broker::collections::VecSet;
use broker::ids::{Offset, TopicPartition};
use plan::history::Value;
use plan::trace::TraceEvent;
use state::{CheckerConfig, EndOfRun, InputStage, Model, ModelStep, ReceivedRecord, WrittenRecord};
use streams::reference::{Difference, compare};
use thiserror::Error;

use super::records::{Application, RecordIndex};
use crate::anomaly::{AnomalyKind, ObservedAnomaly, QueryRule, Scope, Subject};
use crate::{Check, Findings, Interest, Problem};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum ResultViolation {
    #[error(
        "{application} received offsets {first} to {last} of {partition}, and no thread that had them \
         committed them"
    )]
    InputUncommitted { application: String, first: Offset, last: Offset, partition: TopicPartition },
    #[error(
        "{application}: {partition} cannot be read from offset {first} on, although its high watermark is \
         {high_watermark}"
    )]
    OutputUnreadable { application: String, partition: TopicPartition, first: Offset, high_watermark: Offset },
    #[error("{count} records of {partition} do not fit the columns of {relation}")]
    MalformedInput { count: u64, partition: TopicPartition, relation: String },
}

/// Checks that each output stream or table equals the reference evaluation ([`streams::reference`]) of its query, and
/// that the application commits every record that it receives. `group-reads-all` checks that it receives them all.
/// Source: W-1.
#[derive(Debug, Default)]
pub struct StreamResults {
    has_streams: bool,
    /// The last event at which output may have changed after it was written: a log of an application or a coordinator
    /// discarded committed records, or had a replica without some of its transaction markers.
    rewritten_at: u64,
}

impl Check for StreamResults {
    fn new(config: &CheckerConfig) -> Self {
        StreamResults { has_streams: config.has_streams(), rewritten_at: 0 }
    }

    fn interest(&self) -> Interest {
        if self.has_streams { Interest::ALL } else { Interest::NOTHING }
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let Some(log) = step.log.map(|log| model.log(log)) else { return };
        if step.fork.is_some() || log.misses_markers() {
            let name = &log.id.partition.topic;
            let mut topics = model.config().streams.values().flat_map(|spec| &spec.topology.topics);
            if **name == *broker::TRANSACTION_STATE_TOPIC
                || topics.any(|topic| topic.is_written && topic.name == *name)
            {
                self.rewritten_at = event.event;
            }
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (name, spec) in &model.config().streams {
            let Some(records) = model.stream_records(name) else { continue };
            let application = Application { name, spec, records, end, model };
            report_uncommitted_input(application, findings);
            report_malformed_input(application, findings);
            if end.is_final() {
                report_unreadable_output(application, findings);
            }
            self.compare_results(application, findings);
        }
    }
}

impl StreamResults {
    fn compare_results(&self, application: Application<'_>, findings: &mut Findings) {
        let topology = &application.spec.topology;
        let input = application.input(true);
        let output = application.output();
        let mut index = None;
        for relation in topology.script.queries.iter().map(|query| query.into).collect::<VecSet<_>>() {
            let comparison = compare(topology, &input, &output, relation);
            if comparison.examined > 0 {
                findings.count_comparison(comparison.examined);
            }
            if comparison.differences.is_empty()
                || compare(topology, &application.input(false), &output, relation).differences.is_empty()
            {
                continue;
            }
            let index = index.get_or_insert_with(|| RecordIndex::new(application));
            let mut reasons = VecSet::new();
            for difference in &comparison.differences {
                let result = WrongResult::new(application, difference, index);
                if result.lacks_only_pending_records() {
                    continue;
                }
                match result.why_not_comparable() {
                    Some(reason) => {
                        findings.skip(1, reason);
                        reasons.insert(reason);
                    }
                    None => findings.anomaly(result.anomaly(self.rewritten_at)),
                }
            }
            for reason in reasons {
                let topic = &topology.topics[relation].name;
                findings
                    .unverified
                    .push(format!("some results of {topic} cannot be checked, because {reason}"));
            }
        }
    }
}

/// A result that differs from the reference, with the records that it is computed from.
struct WrongResult<'a> {
    application: Application<'a>,
    difference: &'a Difference,
    received: Vec<&'a ReceivedRecord>,
    written: Vec<(Value, &'a WrittenRecord)>,
    /// How many of these may not have reached the result: they are not committed, or wait in a repartition topic.
    pending: i64,
}

impl<'a> WrongResult<'a> {
    fn new(application: Application<'a>, difference: &'a Difference, index: &RecordIndex<'a>) -> Self {
        let lineage = &difference.lineage;
        let received = index.received(lineage);
        let written = index.written(lineage);
        let uncertain = received.iter().filter(|record| application.is_processed(record).is_none());
        let waiting = written.iter().filter(|(id, record)| {
            lineage.read.contains(&record.output.topic)
                && !index.committed.contains(id)
                && record
                    .positions
                    .iter()
                    .any(|&(log, offset)| application.is_output(*id, record, log, offset) != Some(false))
        });
        let pending = (uncertain.count() + waiting.count()) as i64;
        WrongResult { application, difference, received, written, pending }
    }

    /// Returns whether the result is between that of the committed input and that of all received input.
    fn lacks_only_pending_records(&self) -> bool {
        let Difference { surplus, only_grows, lineage, .. } = self.difference;
        let is_bounded = if lineage.counts_records { surplus.abs() <= self.pending } else { *only_grows };
        self.pending > 0 && (*surplus <= 0 || !only_grows) && is_bounded
    }

    /// Returns why it is not known what the result should be, or what it is.
    ///
    /// Limit (several clusters): results that a moved stream application computes from mirrored changelogs
    /// cannot be checked, so such a run is inconclusive.
    fn why_not_comparable(&self) -> Option<&'static str> {
        let Difference { only_grows, lineage, .. } = self.difference;
        let application = self.application;
        if application.model.has_mirrored_state(application.name) {
            return Some("the application continued with state that MirrorMaker had copied");
        }
        if self.pending > 0 && !lineage.counts_records && !only_grows {
            return Some("the application did not finish a change of their tables or windows");
        }
        for (id, record) in &self.written {
            let is_open =
                |&(log, offset): &(usize, _)| application.is_output(*id, record, log, offset).is_none();
            let is_unplaced =
                record.is_acked && record.positions.is_empty() && record.is_committed != Some(false);
            if self.difference.surplus <= 0 && (is_unplaced || record.positions.iter().any(is_open)) {
                return Some("neither the logs nor the producer show whether their output was committed");
            }
            for (log, offset) in &record.positions {
                let log = application.model.log(*log);
                if (log.is_deleted || *offset < log.start)
                    && application.spec.is_changelog(&log.id.partition.topic)
                {
                    return Some("their rows were deleted from a changelog");
                }
            }
        }
        None
    }

    /// Returns whether the input was delivered often enough to account for the result.
    fn may_repeat_input(&self) -> bool {
        let repetitions: i64 = self.received.iter().map(|record| i64::from(record.deliveries - 1)).sum();
        !self.difference.lineage.counts_records || self.difference.surplus <= repetitions + self.pending
    }

    /// Returns the event at which the result's input was first committed twice, if that accounts for a duplicate.
    /// A cause that repeats the same input later does not explain it.
    fn duplicated_at(&self) -> Option<u64> {
        if self.difference.surplus <= 0 || !self.may_repeat_input() {
            return None;
        }
        self.received.iter().filter_map(|record| record.committed_again_at).min()
    }

    /// Returns the ways in which a cause can have changed the result: input was delivered again, or something
    /// happened to a record that was written for it. What happens to input after its only delivery has no effect.
    fn scopes(&self) -> Vec<Scope> {
        let Application { name, spec, model, .. } = self.application;
        let difference = self.difference;
        let mut scopes = Vec::new();
        if let Some(cause) = difference.cause.filter(|cause| cause.is_possible(spec.has_cache)) {
            scopes.push(Subject::Rows(QueryRule::Row(cause)).whole());
        }
        if self.may_repeat_input() {
            for &ReceivedRecord { log, offset, .. } in
                self.received.iter().copied().filter(|record| record.deliveries > 1)
            {
                let subjects = [
                    Subject::Results(log, name.into()),
                    Subject::Input(log, name.into()),
                    Subject::Branch(log),
                ];
                scopes.extend(subjects.map(|subject| subject.at(offset)));
            }
        }
        for (id, record) in &self.written {
            scopes.push(Subject::Records(None).at(id.0 as i64));
            for &(log, offset) in &record.positions {
                scopes.push(Subject::Records(Some(model.log(log).id.partition.clone())).at(id.0 as i64));
                scopes.extend([Subject::Branch(log).at(offset), Subject::Transactions(log).at(offset)]);
                if spec.is_changelog(&model.log(log).id.partition.topic) {
                    scopes.push(Subject::Results(log, name.into()).at(offset));
                }
            }
        }
        scopes
    }

    fn anomaly(&self, rewritten_at: u64) -> ObservedAnomaly {
        let difference = self.difference;
        let topic = &self.application.spec.topology.topics[difference.topic].name;
        let kind = if difference.surplus > 0 {
            AnomalyKind::Duplicate
        } else if !difference.only_grows {
            AnomalyKind::ChangedResult
        } else if difference.surplus == 0 {
            AnomalyKind::StaleResult
        } else {
            AnomalyKind::MissingResult
        };
        let received = self.received.iter().map(|record| &record.events);
        let events = received.chain(self.written.iter().map(|(_, record)| &record.events));
        let last_change = events.clone().map(|events| *events.end()).fold(rewritten_at, u64::max);
        ObservedAnomaly::new(kind, self.scopes(), Problem::about(topic, difference.mismatch.clone()))
            .in_topic(topic)
            .with_record_count(difference.surplus.unsigned_abs().max(1))
            .since(events.map(|events| *events.start()).min().unwrap_or(0))
            .occurred_at(self.duplicated_at().unwrap_or(last_change))
    }
}

/// Reports the records that the application has received and never committed. Other checks report those that were
/// lost, or deleted with their topic.
fn report_uncommitted_input(application: Application<'_>, findings: &mut Findings) {
    let Application { name, records, end, model, .. } = application;
    for (partition, input) in &records.inputs {
        // After a reset, nothing shows the outcome of the last transaction.
        let is_reset = model.offset_moves_of(name, partition).next().is_some();
        let required = if is_reset { InputStage::InTransaction } else { InputStage::Committed };
        let is_due = |record: &ReceivedRecord| {
            let log = model.log(record.log);
            record.stage < required && !log.is_deleted && !log.is_forked_at(record.offset)
        };
        let mut rest = &input.records[..];
        for run in input.records.chunk_by(|a, b| is_due(a) == is_due(b) && a.offset + 1 == b.offset) {
            rest = &rest[run.len()..];
            let first = &run[0];
            let last = &run[run.len() - 1];
            let passing = rest.iter().find(|later| later.stage == InputStage::Committed);
            if !is_due(first) || passing.is_none() && !end.is_final() {
                continue;
            }
            let offsets = first.offset..last.offset + 1;
            let problem = ResultViolation::InputUncommitted {
                application: name.to_owned(),
                first: first.offset,
                last: last.offset,
                partition: partition.clone(),
            };
            let scopes = Scope::of_unread_by(name, first.log, offsets.clone(), true);
            let anomaly = ObservedAnomaly::new(AnomalyKind::Unread, scopes, problem)
                .at(first.log, offsets)
                .in_group(name)
                .counting_readable(model.config().groups[name].is_read_committed)
                .since(*first.events.start())
                .occurred_at(passing.map_or(end.event, |later| *later.events.end()));
            findings.anomaly(ObservedAnomaly { is_passed: passing.is_some(), ..anomaly });
        }
    }
}

/// Reports the output that is behind an open transaction, or in a partition without a leader.
fn report_unreadable_output(Application { name, spec, model, .. }: Application<'_>, findings: &mut Findings) {
    let group = &model.config().groups[name];
    for (index, log) in model.logs() {
        let partition = &log.id.partition;
        let end = log.committed.end();
        let from = if model.leader_of(log).is_some() { model.first_unstable_offset(log) } else { Some(0) };
        if spec.topology.find(&partition.topic).is_some()
            && !group.subscribes_to(&partition.topic)
            && let Some(from) = from.filter(|from| *from < end)
            && let Some(first) = log.first_readable(from, end, group.is_read_committed)
        {
            let problem = ResultViolation::OutputUnreadable {
                application: name.to_owned(),
                partition: partition.clone(),
                first,
                high_watermark: end,
            };
            let anomaly = ObservedAnomaly::new(
                AnomalyKind::Stalled,
                Scope::of_unread_by(name, index, first..end, true),
                problem,
            );
            findings
                .anomaly(anomaly.at(index, first..end).counting_readable(group.is_read_committed).since(0));
        }
    }
}

/// Reports input records that do not match the declared columns. As in ksqlDB, the application skips them.
fn report_malformed_input(Application { spec, records, .. }: Application<'_>, findings: &mut Findings) {
    for partition in records.inputs.keys().chain(records.global_rows.keys()) {
        let Some(topic) = spec.topology.find(&partition.topic) else { continue };
        let Some(relation) = spec.topology.script.relations.get(topic) else { continue };
        let input = records.inputs.get(partition).into_iter().flat_map(|input| &input.records);
        let input = input.filter_map(|record| Some((record.offset, record.content.as_ref()?)));
        let global = records.global_rows.get(partition).into_iter().flatten();
        let mut malformed: Vec<_> = input.chain(global.map(|(offset, content)| (*offset, content))).collect();
        malformed.retain(|(_, content)| spec.topology.topics[topic].codec.decode(content).is_none());
        let Some(((first, _), (last, _))) = malformed.iter().min().zip(malformed.iter().max()) else {
            continue;
        };
        let count = malformed.len() as u64;
        let problem = ResultViolation::MalformedInput {
            count,
            partition: partition.clone(),
            relation: relation.name.clone(),
        };
        let scope = Subject::Rows(QueryRule::Malformed(relation.name.as_str().into())).whole();
        let anomaly = ObservedAnomaly::new(AnomalyKind::Unread, [scope], problem).at(None, *first..last + 1);
        findings.anomaly(anomaly.in_partition(partition).with_record_count(count));
    }
}
