//! The `liveness` check: the cluster settles within the time limit.

use std::ops::Range;

use broker::TRANSACTION_STATE_TOPIC;
use broker::ids::{LogId, Offset};
use reports::model::HarmSubject;
use state::ledger::LedgerReader;
use state::{ConsumerSpec, EndOfRun, LogModel, Model, partition_name};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, ReaderClass, Subject};
use crate::invariants::liveness::partitions;
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum LivenessViolation {
    #[error("the consumer on {host} has not read {log} from offset {first} up to {end}")]
    Unread { host: String, log: LogId, first: Offset, end: Offset },
    #[error("{subject} stays unavailable")]
    Unavailable { subject: String },
}

/// Reports what has not recovered when the run ends: processes, the quorum, partitions, and consumers without a group.
/// Source: L-Q1, L-P1 to L-P7.
#[derive(Debug, Default)]
pub struct Liveness;

/// Reports the records that a consumer without a group has not received, and that the log still has.
fn check_consumer(consumer: &ConsumerSpec, model: &Model, findings: &mut Findings) {
    let host = consumer.host;
    for (index, read) in model.ledger().reads_of(&LedgerReader::Consumer(host)) {
        let log = model.log(index);
        // `isr-full` reports the records of a partition without an eligible leader.
        if log.is_deleted || log.leaderless.is_some() {
            continue;
        }
        let position = read.done.end().max(read.advanced_to).max(read.start).max(log.start);
        let subjects = [
            Subject::Log(index),
            Subject::Reads(index, ReaderClass::ReadCommitted),
            Subject::Reads(index, ReaderClass::Standalone),
            Subject::Client(host),
        ];
        findings.anomalies.extend(unread(consumer, index, position..log.committed.end(), &subjects, model));
        // `reads-monotonic` reports what any other consumer skips. This one needs nothing before its first record.
        let Some(first) = read.done.ranges().next().filter(|_| consumer.resets_to_latest) else { continue };
        for (from, to) in read.done.gaps(first.start.max(log.start), position) {
            let subjects = [Subject::Reads(index, ReaderClass::Consumer(host))];
            if let Some(anomaly) = unread(consumer, index, from..to, &subjects, model) {
                findings.anomaly(ObservedAnomaly { is_passed: true, ..anomaly });
            }
        }
    }
}

/// Reports the records behind a hanging transaction. No application depends on the verifier, but no reader with
/// `read_committed` can get them.
fn check_verifier(verifier: &ConsumerSpec, model: &Model, findings: &mut Findings) {
    for (index, log) in model.logs().filter(|(_, log)| verifier.reads(&log.id.partition)) {
        let Some(first) = model.first_unstable_offset(log) else { continue };
        if verifier.is_read_committed && log.leaderless.is_none() && is_hanging(log, first, model) {
            let subjects = [Subject::Log(index), Subject::Reads(index, ReaderClass::ReadCommitted)];
            let offsets = first.max(log.start)..log.committed.end();
            findings.anomalies.extend(unread(verifier, index, offsets, &subjects, model));
        }
    }
}

/// Returns the anomaly of offsets that a consumer has not received, if they have a record for it.
fn unread(
    consumer: &ConsumerSpec,
    log: usize,
    offsets: Range<Offset>,
    subjects: &[Subject],
    model: &Model,
) -> Option<ObservedAnomaly> {
    let first = model.log(log).first_readable(offsets.start, offsets.end, consumer.is_read_committed)?;
    let problem = LivenessViolation::Unread {
        host: model.name(consumer.host),
        log: model.log(log).id.clone(),
        first,
        end: offsets.end,
    };
    let scopes = subjects.iter().map(|subject| subject.clone().over(first..offsets.end));
    let anomaly = ObservedAnomaly::new(AnomalyKind::Unread, scopes, problem).at(log, first..offsets.end);
    Some(anomaly.counting_readable(consumer.is_read_committed))
}

/// Returns whether the transaction at `first` is open although its coordinator is available, and the timeout has passed.
fn is_hanging(log: &LogModel, first: Offset, model: &Model) -> bool {
    let Some(batch) = log.batch_at(&log.committed, first) else { return true };
    let age_ms = model.now().as_unix_ms().saturating_sub(batch.max_timestamp);
    let timeout =
        model.transaction_owner(log, first).map(|owner| owner.transaction_timeout).unwrap_or_default();
    let is_served = model.logs_of(TRANSACTION_STATE_TOPIC).chain([log]).all(|log| model.is_writable(log));
    is_served && age_ms > (timeout + model.config().broker().transaction_abort_interval).as_millis() as i64
}

/// Reports a lost quorum, each process that failed and stays down, and each partition in use that accepts no writes.
fn report_unavailable(model: &Model, findings: &mut Findings) {
    let mut report = |subject: Subject, harmed: HarmSubject| {
        let name = harmed.topic().map_or_else(|| harmed.to_string(), str::to_owned);
        let problem = LivenessViolation::Unavailable { subject: name };
        findings.anomaly(
            ObservedAnomaly::new(AnomalyKind::Unavailable, [subject.at(Offset::MAX - 1)], problem)
                .harming(harmed),
        );
    };
    if model.lost_quorum().is_some() {
        report(Subject::Quorum, HarmSubject::Quorum);
    }
    for (host, _) in model.out_of_service().filter(|(_, state)| state.failure.is_some()) {
        report(Subject::Client(host), HarmSubject::Host(model.name(host)));
    }
    for (index, log) in partitions(model) {
        let is_used = !log.id.partition.topic.starts_with("__") || has_coordinator_in_use(index, model);
        if is_used && !model.is_writable(log) && log.leaderless.is_none() {
            report(Subject::Log(index), HarmSubject::Partition(partition_name(&log.id.partition)));
        } else if is_used && log.resent_write.is_some() {
            report(Subject::Isr(index), HarmSubject::IsrChanges(partition_name(&log.id.partition)));
        }
    }
}

/// Returns whether a group or a transactional id of the scenario is stored in this log.
fn has_coordinator_in_use(log: usize, model: &Model) -> bool {
    let config = model.config();
    let mut ids = config.producers.iter().filter_map(|producer| producer.transactional_id.as_ref());
    config.groups.keys().any(|group| model.offsets_log(group) == Some(log))
        || ids.any(|id| model.transaction_log(id) == Some(log))
}

impl Check for Liveness {
    fn interest(&self) -> Interest {
        Interest::NOTHING
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        if !end.is_final() {
            findings.not_checked = Some("the run ended before the cluster had settled");
            return;
        }
        findings.count_comparison(model.logs().count() as u64 + 1);
        report_unavailable(model, findings);
        for consumer in &model.config().consumers {
            if consumer.is_verifier {
                check_verifier(consumer, model, findings);
            } else {
                check_consumer(consumer, model, findings);
            }
        }
        for stuck in &end.unsettled {
            findings.anomaly(ObservedAnomaly::new(AnomalyKind::Stalled, [], stuck.clone()));
        }
    }
}
