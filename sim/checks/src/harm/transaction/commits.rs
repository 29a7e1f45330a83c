//! `transactions-commit`: the transactions of a producer that is in no group are committed.

use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::Offset;
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{CheckerConfig, EndOfRun, Model, ModelStep};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum TransactionViolation {
    #[error("{failed} sends of {host} failed, and it cannot abort their transaction")]
    CannotAbort { failed: u64, host: String },
    #[error("a transaction of {host} with {records} records was aborted, expected it to commit")]
    Aborted { host: String, records: u64 },
}

#[derive(Debug, Default)]
struct Transaction {
    /// The identities of its records.
    records: Option<Range<i64>>,
    sent: u64,
    acked: u64,
    /// The records whose send has failed, until the producer ends the transaction or stops.
    failed: u64,
    /// The log and the first offset of the last acknowledged batch.
    location: Option<(usize, Offset)>,
    is_checkpointed: bool,
    /// Whether the transaction ended before its producer could have requested the commit.
    is_abandoned: bool,
}

impl Transaction {
    fn is_aborted(&self, model: &Model) -> bool {
        // At a forked offset the log may have a record of another transaction.
        self.is_abandoned
            || self.location.is_some_and(|(log, at)| {
                !model.log(log).is_forked_at(at) && model.log(log).aborted_between(at, at + 1) > 0
            })
    }
}

/// Checks that every transaction of a producer that is in no group is committed in the log. Such a producer has
/// no input in Kafka to read again. With checkpoints, only checkpointed transactions count, because the
/// application replays the others. Source: KIP-98, KIP-939.
#[derive(Debug, Default)]
pub struct TransactionsCommit(VecMap<HostId, Vec<Transaction>>);

impl Check for TransactionsCommit {
    fn new(config: &CheckerConfig) -> Self {
        let producers = config.producers.iter().filter(|producer| producer.transactions.is_some());
        TransactionsCommit(producers.map(|producer| (producer.host, Vec::new())).collect())
    }

    fn interest(&self) -> Interest {
        Interest::TRANSACTION
            .and(Interest::SENT)
            .and(Interest::ACKED)
            .and(Interest::FAILED)
            .and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let Some(all) = event.host.and_then(|host| self.0.get_mut(&host)) else { return };
        if matches!(event.data, EventData::Client(HistoryEvent::TransactionBegun)) {
            all.push(Transaction::default());
        }
        let Some(last) = all.last_mut() else { return };
        match &event.data {
            EventData::Client(HistoryEvent::Failed { values, .. }) => last.failed += values.len() as u64,
            EventData::Client(HistoryEvent::Sent { values, .. }) => {
                last.records.get_or_insert(values.ids()).end = values.ids().end;
                last.sent += values.count();
            }
            EventData::Client(HistoryEvent::Acked { partition, base_offset, values, .. }) => {
                last.acked += values.len() as u64;
                last.location = model.log_of(partition).zip(*base_offset);
            }
            EventData::Client(HistoryEvent::TransactionCheckpointed) => last.is_checkpointed = true,
            EventData::Client(HistoryEvent::TransactionEnded { is_committed: Some(false) }) => {
                last.is_abandoned = true;
                last.failed = 0;
            }
            EventData::Client(HistoryEvent::TransactionEnded { .. }) => {
                last.acked = last.sent;
                last.failed = 0;
            }
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                last.is_abandoned |= last.acked < last.sent;
                last.failed = 0;
            }
            _ => {}
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for producer in &model.config().producers {
            let last = self.0.get(&producer.host).and_then(|all| all.last());
            if let Some(stuck) = last.filter(|last| last.failed > 0 && !last.is_abandoned && end.is_final()) {
                let name = model.name(producer.host);
                let problem = TransactionViolation::CannotAbort { failed: stuck.failed, host: name };
                let anomaly = ObservedAnomaly::new(
                    AnomalyKind::Unresolved,
                    [Subject::Client(producer.host).whole()],
                    problem,
                );
                findings.anomaly(anomaly.in_topic(&producer.topic).with_record_count(stuck.failed));
            }
            let replays = producer.has_checkpoints();
            let all = self.0.get(&producer.host).into_iter().flatten();
            for commit in all.filter(|commit| commit.is_checkpointed || !replays) {
                findings.count_comparison(commit.sent);
                let Some(records) = commit.records.clone() else { continue };
                if !commit.is_aborted(model) {
                    continue;
                }
                let problem =
                    TransactionViolation::Aborted { host: model.name(producer.host), records: commit.sent };
                let mut scopes = vec![Subject::Records(None).over(records.clone())];
                scopes.extend(commit.location.map(|(log, at)| Subject::Transactions(log).at(at)));
                let anomaly = ObservedAnomaly::new(AnomalyKind::Uncommitted, scopes, problem)
                    .with_ids([records])
                    .with_record_count(commit.sent);
                findings.anomaly(anomaly.in_topic(&producer.topic).since(0));
            }
        }
    }
}
