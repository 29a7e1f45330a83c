//! Reports the records that external consumers have skipped, or have read although they were aborted.

use std::ops::Range;
use std::sync::Arc;

use broker::ids::{Offset, TopicPartition};
use reports::render::counted;
use state::ranges::RangeSet;
use state::{EndOfRun, EvidenceStep, GroupProgress, LogModel, Model};
use thiserror::Error;

use super::describe;
use crate::anomaly::{AnomalyKind, ObservedAnomaly, ReaderClass, Scope, Subject};
use crate::{Findings, Violation};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum ExternalReadViolation {
    #[error("{}: expected in a Fetch response to client {client}, but skipped", describe(partition, offsets))]
    SkippedInResponse { client: String, partition: TopicPartition, offsets: Range<Offset> },
    #[error(
        "{}: delivered to client {client}, but their transaction was aborted",
        describe(partition, offsets)
    )]
    AbortedRead { client: String, partition: TopicPartition, offsets: Range<Offset> },
    #[error(
        "group {group} committed offset {committed}, but never fetched these records: {}",
        describe(partition, offsets)
    )]
    NeverFetched { group: String, committed: Offset, partition: TopicPartition, offsets: Range<Offset> },
    #[error(
        "group {group} committed offset {committed}, but never processed {}: {}",
        counted(*count, "record"),
        describe(partition, offsets)
    )]
    NeverProcessed {
        group: String,
        committed: Offset,
        count: u64,
        partition: TopicPartition,
        offsets: Range<Offset>,
    },
}

/// Reports records that a Fetch response has moved a client past without delivering them. Source: H-3.
pub fn gaps_in_responses(_: &EndOfRun, model: &Model, findings: &mut Findings) {
    for (&(log, ref client, is_read_committed), reads) in &model.external().reads.clients {
        findings.count_comparison(reads.passed.count());
        for (from, to) in reads.passed.ranges().flat_map(|range| reads.delivered.gaps(range.start, range.end))
        {
            if model.log(log).first_readable(from, to, is_read_committed).is_some() {
                let problem = ExternalReadViolation::SkippedInResponse {
                    client: client.to_string(),
                    partition: model.log(log).id.partition.clone(),
                    offsets: from..to,
                };
                let anomaly = ObservedAnomaly::new(
                    AnomalyKind::Skipped,
                    Scope::of_unread(log, from..to, is_read_committed),
                    problem,
                );
                findings.anomaly(anomaly.at(log, from..to).counting_readable(is_read_committed).since(0));
            } else if is_read_committed {
                let unknown = model.log(log).inherited_transactions(from, to).count();
                findings
                    .skip(unknown as u64, "an earlier run wrote these batches, and may have aborted them");
            }
        }
    }
}

/// Reports records of aborted transactions that were delivered to a client, or that its group has processed.
/// Source: T-4.
pub fn aborted_reads(_: &EndOfRun, model: &Model, findings: &mut Findings) {
    for (&(log, ref client, is_read_committed), reads) in &model.external().reads.clients {
        let mut delivered = reads.delivered.clone();
        let groups = model.external().reads.groups.iter();
        for (_, group) in groups.filter(|((of, _), group)| *of == log && group.readers.contains(client)) {
            let processed =
                group.processed.ranges().flat_map(|range| reads.passed.overlaps(range.start, range.end));
            for (from, to) in processed {
                delivered.insert_range(from, to);
            }
        }
        let aborted = model.log(log).aborted_ranges(0, delivered.end());
        findings.evaluations += aborted.len() as u64;
        for (from, to) in aborted.into_iter().flat_map(|(from, to)| delivered.overlaps(from, to)) {
            let problem = ExternalReadViolation::AbortedRead {
                client: client.to_string(),
                partition: model.log(log).id.partition.clone(),
                offsets: from..to,
            };
            let scopes = if is_read_committed {
                [Subject::Transactions(log), Subject::Branch(log)]
                    .map(|subject| subject.over(from..to))
                    .to_vec()
            } else {
                vec![Subject::Client(reads.host).whole()]
            };
            let anomaly = ObservedAnomaly::new(AnomalyKind::AbortedRead, scopes, problem).at(log, from..to);
            findings.anomaly(anomaly.with_record_count((to - from) as u64).since(0));
        }
    }
}

/// Reports records below a group's committed offset that none of its clients has fetched or, if the application
/// reports them, processed. `GroupReadsAll` does so for the topics that simulated members read too. Source: G-9.
pub fn unread_by_groups(end: &EndOfRun, model: &Model, findings: &mut Findings) {
    findings.unverified.extend(applications_without_input(model));
    let plan = &model.config().plan;
    if plan.runs_command
        && !model.external().has_records()
        && !plan.applications.iter().any(|table| table.once)
    {
        let reason = "the command sent and fetched no records: does it use KAFKA_BOOTSTRAP_SERVERS?";
        findings.unverified.push(reason.to_owned());
    }
    let reads = &model.external().reads;
    for (&(log, ref id), progress) in &reads.groups {
        let (mut passed, is_read_committed) = reads.passed_by(log, progress);
        findings.unverified.extend(unfetched_report(id, model.log(log), progress, &passed, model));
        let topic = &model.log(log).id.partition.topic;
        if model.is_mixed_group(id) && model.config().groups[&**id].subscribes_to(topic) {
            continue;
        }
        let due = progress.committed_offset().max(progress.refused_to);
        let Some((start, due)) = progress.start.zip(due) else { continue };
        let committed = progress.committed_offset().unwrap_or(start);
        findings.count_comparison((due - start).max(0) as u64);
        progress.remove_truncated(&mut passed, model.log(log));
        let group = GroupInLog { id, log, progress, committed, is_read_committed, model };
        for (from, to) in passed.gaps(start, due) {
            group.report_unfetched(from..to, findings);
        }
        if reads.reporting.contains(&(id.clone(), topic.clone())) {
            for (from, to) in passed.overlaps(start, committed) {
                for (from, to) in progress.processed.gaps(from, to) {
                    group.report_unprocessed(from..to, end, findings);
                }
            }
        }
    }
}

/// Describes the applications that have nothing to read, so that an idle one would pass.
fn applications_without_input(model: &Model) -> impl Iterator<Item = String> {
    let has_records = |topic: &String| {
        model.logs().any(|(_, log)| *log.id.partition.topic == **topic && log.committed.end() > 0)
    };
    let inputs = model.config().plan.application_tables().map(|table| (&table.name, &table.reads));
    inputs.filter(move |(_, topics)| !topics.is_empty() && !topics.iter().any(has_records)).map(
        |(name, topics)| {
            format!(
                "application {name} reads {}, but no record was written there: add a [[producer]]",
                topics.join(", ")
            )
        },
    )
}

/// Describes the first records that a group reports as processed although it has not fetched them, which means
/// that its reports prove nothing. Those of a re-created topic may have been fetched from the deleted one.
fn unfetched_report(
    id: &str,
    log: &LogModel,
    progress: &GroupProgress,
    passed: &RangeSet,
    model: &Model,
) -> Option<String> {
    let (from, to) =
        progress.processed.ranges().flat_map(|range| passed.gaps(range.start, range.end)).next()?;
    let place = describe(&log.id.partition, &(from..to));
    if model.was_deleted(&log.id.partition) {
        return None;
    }

    Some(format!(
        "{place}: reported as processed by group {id}, but no client of that group has fetched them; \
             check the group id and the offsets in the reports"
    ))
}

struct GroupInLog<'a> {
    id: &'a Arc<str>,
    log: usize,
    progress: &'a GroupProgress,
    committed: Offset,
    is_read_committed: bool,
    model: &'a Model,
}

impl GroupInLog<'_> {
    fn report_unfetched(&self, offsets: Range<Offset>, findings: &mut Findings) {
        let first_kept = self.model.log(self.log).start.clamp(offsets.start, offsets.end);
        let deleted = offsets.start..first_kept;
        let kept = first_kept..offsets.end;
        let anomaly = |kind, offsets: &Range<Offset>| {
            let group_reads = Subject::Reads(self.log, ReaderClass::Group(self.id.clone()));
            let scopes = [Subject::Log(self.log), Subject::Branch(self.log), group_reads]
                .map(|subject| subject.over(offsets.clone()));
            let problem = ExternalReadViolation::NeverFetched {
                group: self.id.to_string(),
                committed: self.committed,
                partition: self.model.log(self.log).id.partition.clone(),
                offsets: offsets.clone(),
            };
            let anomaly = ObservedAnomaly::new(kind, scopes, problem);
            ObservedAnomaly {
                is_passed: true,
                ..anomaly.at(self.log, offsets.clone()).in_group(self.id).since(0)
            }
        };
        if !deleted.is_empty() {
            findings.anomaly(
                anomaly(AnomalyKind::Lost, &deleted).with_record_count((first_kept - offsets.start) as u64),
            );
        }
        if !kept.is_empty() {
            // The later deletion of the topic does not explain that the group has passed these records.
            let mut unread = anomaly(AnomalyKind::Unread, &kept).counting_readable(self.is_read_committed);
            unread.scopes.retain(|scope| {
                scope.subject != Subject::Log(self.log) || !self.model.log(self.log).is_deleted
            });
            findings.anomaly(unread);
        }
    }

    /// Reports a bug of the application, which no behaviour of Kafka explains.
    fn report_unprocessed(&self, offsets: Range<Offset>, end: &EndOfRun, findings: &mut Findings) {
        let log = self.model.log(self.log);
        let Some(first) = log.first_readable(offsets.start, offsets.end, self.is_read_committed) else {
            return;
        };
        let count = log.readable_between(first, offsets.end, self.is_read_committed);
        let problem = ExternalReadViolation::NeverProcessed {
            group: self.id.to_string(),
            committed: self.committed,
            count,
            partition: self.model.log(self.log).id.partition.clone(),
            offsets: first..offsets.end,
        };
        let mut violation = Violation::detected_at_end(end, self.model, Some(self.log), problem);
        let commit = self.progress.committed.iter().map(|(_, commit)| commit);
        violation.steps.extend(
            commit.map(|step| EvidenceStep::new(step.event, step.at, None, step.description.clone())),
        );
        broker::collections::sort_by_key(&mut violation.steps, |step| step.event);
        findings.violation_with_count(count, violation.in_group(self.id).with_offsets(first, offsets.end));
    }
}
