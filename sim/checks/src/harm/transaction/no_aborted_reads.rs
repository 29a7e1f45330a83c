//! no-aborted-reads (T-4): applications receive no record of an aborted transaction.

use std::collections::BTreeMap;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::{HistoryEvent, Value};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::ranges::RangeSet;
use state::{EndOfRun, Model, ModelStep};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum AbortedReadViolation {
    #[error("{host} received offset {offset} of {partition}, whose transaction was aborted")]
    Received { host: String, offset: Offset, partition: TopicPartition },
}

/// No application receives a record of an aborted transaction. Source: T-4; KIP-98.
///
/// A transaction is aborted if its producer was told so, before or after the read, or if the log ends it with
/// an abort marker.
#[derive(Debug, Default)]
pub struct NoAbortedReads {
    /// The first and the last record of each open transaction.
    open: VecMap<HostId, Option<(Value, Value)>>,
    /// The records of open transactions that a `read_committed` client has received, with the client, log and
    /// offset.
    read_while_open: BTreeMap<Value, (HostId, usize, Offset)>,
    /// The records whose producers were told that they are aborted.
    aborted: RangeSet,
    /// By log and whether the readers are `read_committed`: the first reader, and the offsets received and
    /// not yet reported.
    received: VecMap<(usize, bool), (HostId, RangeSet)>,
}

/// Returns the anomaly of a reader that has received these offsets of an aborted transaction.
fn aborted_read(reader: HostId, log: usize, from: Offset, to: Offset, model: &Model) -> ObservedAnomaly {
    let name = model.name(reader);
    let partition = &model.log(log).id.partition;
    let problem = AbortedReadViolation::Received { host: name, offset: from, partition: partition.clone() };
    let scopes = [Subject::Transactions(log).over(from..to), Subject::Client(reader).whole()];
    ObservedAnomaly::new(AnomalyKind::AbortedRead, scopes, problem)
        .at(log, from..to)
        .with_record_count((to - from) as u64)
}

/// Like [`aborted_read`], for one record whose producer was notified of the abort.
fn aborted_record(
    value: Value,
    reader: HostId,
    log: usize,
    offset: Offset,
    model: &Model,
) -> ObservedAnomaly {
    let mut anomaly = aborted_read(reader, log, offset, offset + 1, model);
    anomaly.scopes.push(Subject::Records(None).at(value.0 as i64));
    anomaly
}

impl NoAbortedReads {
    fn ended(&mut self, host: HostId, is_aborted: bool, model: &Model, findings: &mut Findings) {
        let Some((first, last)) = self.open.remove(&host).flatten() else { return };
        let read_while_open: Vec<_> = self.read_while_open.extract_if(first..=last, |_, _| true).collect();
        if is_aborted {
            findings.evaluations += last.0 - first.0 + 1;
            self.aborted.insert_range(first.0 as i64, last.0 as i64 + 1);
            for (value, (reader, log, offset)) in read_while_open {
                findings.anomaly(aborted_record(value, reader, log, offset, model));
            }
        }
    }

    fn on_poll(
        &mut self,
        host: HostId,
        log: usize,
        records: &[(Offset, Value)],
        model: &Model,
        findings: &mut Findings,
    ) {
        let topic = &model.log(log).id.partition.topic;
        let config = model.config();
        if !config.reads_transactions(host, topic) && !config.reads_aborted(host, topic) {
            return;
        }
        let drops_aborted = config.groups.values().all(|group| group.behaviour(host).drops_aborted);
        let is_read_committed = config.reads_transactions(host, topic) && drops_aborted;
        findings.examined += records.len() as u64;
        let (_, received) =
            self.received.entry((log, is_read_committed)).or_insert_with(|| (host, RangeSet::default()));
        let is_aborted = |value: Value| is_read_committed && self.aborted.contains(value.0 as i64);
        for run in records.chunk_by(|previous, next| is_aborted(previous.1) == is_aborted(next.1)) {
            if is_aborted(run[0].1) {
                for (offset, value) in run.iter() {
                    findings.anomaly(aborted_record(*value, host, log, *offset, model));
                }
            } else {
                received.insert_polled(run)
            }
        }
        let is_open =
            |value: &Value| self.open.values().flatten().any(|(first, last)| (first..=last).contains(&value));
        let read_while_open = records.iter().filter(|(_, value)| is_read_committed && is_open(value));
        self.read_while_open.extend(read_while_open.map(|(offset, value)| (*value, (host, log, *offset))));
    }
}

impl Check for NoAbortedReads {
    fn interest(&self) -> Interest {
        Interest::TRANSACTION.and(Interest::SENT).and(Interest::POLLED).and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Client(HistoryEvent::TransactionBegun) => _ = self.open.insert(host, None),
            // The outcome of an earlier incarnation's transaction is unknown.
            EventData::World(WorldEvent::Started { .. }) => self.ended(host, false, model, findings),
            EventData::Client(HistoryEvent::Sent { values, .. }) => {
                if let Some(records) = self.open.get_mut(&host) {
                    *records = Some((records.map_or(values.first, |(first, _)| first), values.last));
                }
            }
            EventData::Client(HistoryEvent::TransactionEnded { is_committed }) => {
                self.ended(host, *is_committed == Some(false), model, findings)
            }
            EventData::Client(HistoryEvent::Polled { partition, records, .. }) => {
                if let Some(log) = model.log_of(partition) {
                    self.on_poll(host, log, records, model, findings);
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, _end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (&(index, _), (reader, received)) in &self.received {
            let log = model.log(index);
            for (from, to) in log.aborted_ranges(0, log.committed.end()) {
                findings.evaluations += 1;
                // At a forked offset the reader may have received another record.
                findings.skip(
                    (from..to).filter(|at| log.is_forked_at(*at)).count() as u64,
                    "the log diverged, so the consumer may have read other records at the aborted offsets",
                );
                let read = (from..to).filter(|at| received.contains(*at) && !log.is_forked_at(*at));
                for at in read {
                    findings.anomaly(aborted_read(*reader, index, at, at + 1, model));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    const NAME: &str = "no-aborted-reads";

    /// Records 1 and 2 are sent in a transaction that ends like this, after the first `read_while_open` of
    /// them were read.
    fn ended(is_committed: Option<bool>, read_while_open: u64) -> TraceBuilder {
        let mut trace = TraceBuilder::started(transform_config());
        trace.create("copies", broker::ids::TopicId::from_u128(9), 2);
        trace.client(PRODUCER, HistoryEvent::TransactionBegun).send(values(1..3));
        trace.poll_output(0, values(1..1 + read_while_open));
        trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed });
        trace
    }

    #[test]
    fn t_4_a_record_of_an_aborted_transaction_is_rejected_whenever_it_was_read() {
        assert_eq!(ended(Some(false), 0).outcome(NAME), Outcome::Held);
        assert_eq!(ended(Some(false), 1).verdict(NAME).unknown_harm().0, 1, "before it was aborted");
        let mut trace = ended(Some(false), 0);
        trace.poll_output(0, values(1..3));
        assert_eq!(trace.verdict(NAME).unknown_harm().0, 2, "after it was aborted");
    }

    #[test]
    fn read_uncommitted_consumer_may_receive_aborted_records() {
        for (is_aborted, is_read, is_verifier, wanted) in [
            (true, true, false, vec![1]),
            (false, true, false, vec![]),
            (true, false, false, vec![]),
            (true, true, true, vec![]),
        ] {
            let mut config = transform_config()
                .with_group(|group| group.transform.output_topic = Some("orders".to_owned()));
            let reader = &mut config.consumers[0];
            reader.topic = "orders".to_owned();
            reader.is_read_committed = false;
            reader.is_verifier = is_verifier;
            let mut trace = TraceBuilder::started(config);
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).transaction(2, is_aborted).commit(0, 0, 0, 4);
            trace.poll(0, values(1..3 + u64::from(is_read)));
            let labeled = trace.verdict(NAME).harms;
            let records: Vec<u64> = labeled.iter().map(|loss| loss.records).collect();
            assert_eq!(records, wanted, "{is_aborted} {is_read} {is_verifier}");
        }
    }

    #[test]
    fn what_was_committed_or_may_have_been_is_accepted() {
        for is_committed in [Some(true), None] {
            let mut trace = ended(is_committed, 1);
            trace.poll_output(1, values(2..3));
            assert_eq!(trace.outcome(NAME), Outcome::Vacuous, "{is_committed:?}");
        }
    }
}
