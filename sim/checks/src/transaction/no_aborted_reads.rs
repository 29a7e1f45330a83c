//! no-aborted-reads (T-4): who reads only what is committed gets nothing of a transaction that was aborted.

use std::collections::{BTreeMap, BTreeSet};

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use engine::history::{HistoryEvent, Value};
use engine::plan::HostId;
use engine::trace::{Fact, TraceEvent, WorldFact};
use reports::model::Anomaly;

use crate::group::Delivered;
use crate::{Check, EndOfRun, Findings, Interest, Model, PermittedLoss, Step, TopicGone, Violation};

/// No record of which its producer knows that its transaction was aborted is delivered to a client with
/// `isolation.level=read_committed`, be it before the producer knows it or after. Source: T-4; KIP-98.
///
/// Applications that read everything get such records, and `isolation.level=read_uncommitted` permits it; so does a loss in the log
/// of transactions, after which a record may end with the next transaction of its producer.
#[derive(Debug, Default)]
pub struct NoAbortedReads {
    /// What was sent in transactions that are open.
    open: VecMap<HostId, Vec<Value>>,
    /// Who was given some of that already, and where it stands.
    early: BTreeMap<Value, (HostId, TopicPartition, Offset)>,
    aborted: BTreeSet<Value>,
    /// What applications got that read everything.
    uncommitted: BTreeMap<TopicPartition, Delivered>,
}

impl NoAbortedReads {
    fn ended(
        &mut self,
        event: &TraceEvent,
        host: HostId,
        is_aborted: bool,
        model: &Model,
        found: &mut Findings,
    ) {
        for value in self.open.remove(&host).unwrap_or_default() {
            let early = self.early.remove(&value);
            if !is_aborted {
                continue;
            }
            found.evaluations += 1;
            self.aborted.insert(value);
            if let Some((reader, partition, offset)) = early {
                given(event, value, reader, (&partition, offset), model, found);
            }
        }
    }

    /// What was given to somebody of a partition, and belongs to transactions that were aborted.
    fn permitted(
        (partition, got): (&TopicPartition, &Delivered),
        (event, at): (u64, Instant),
        model: &Model,
    ) -> Option<PermittedLoss> {
        let log = model.log(model.log_of(partition)?);
        let end = got.end();
        let missed = got.gaps(0, end).into_iter().map(|(from, to)| log.aborted_between(from, to));
        let records = log.aborted_between(0, end) - missed.sum::<u64>();
        let loss = PermittedLoss {
            anomaly: Anomaly::Aborted,
            partition: partition.clone(),
            offsets: (0, (end - 1).max(0)),
            records,
            event,
            at,
            reason: "isolation.level=read_uncommitted".to_owned(),
            prevented_by: Some("isolation.level=read_committed".to_owned()),
            responsible: Vec::new(),
        };
        (records > 0).then_some(loss)
    }

    /// Is it part of a transaction that is open?
    fn is_open(&self, value: Value) -> bool {
        self.open.values().any(|values| values.binary_search(&value).is_ok())
    }
}

/// Somebody who wants only what is committed has a record of an aborted transaction.
fn given(
    event: &TraceEvent,
    value: Value,
    reader: HostId,
    (partition, offset): (&TopicPartition, Offset),
    model: &Model,
    found: &mut Findings,
) {
    if let Some(permit) = model.mistaken(value).or_else(|| model.missed_marker(partition).cloned()) {
        let place = (offset, offset + 1);
        let permitted = PermittedLoss::seen_at(event, partition.clone(), place, 1, &permit);
        return found.permitted(PermittedLoss { anomaly: Anomaly::Aborted, ..permitted });
    }
    let writer =
        model.config().writer_of(value).map_or("somebody".to_owned(), |writer| model.name(writer.host));
    let summary = format!(
        "{} was given offset {offset} of {partition}: record {} of {writer}, whose transaction was aborted",
        model.name(reader),
        value.n()
    );
    let violation = Violation::seen_at(event, model, model.log_of(partition), summary);
    found.violation(violation.with_offsets(offset, offset + 1));
}

impl Check for NoAbortedReads {
    fn interest(&self) -> Interest {
        Interest::TRANSACTION.and(Interest::SENT).and(Interest::POLLED).and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, found: &mut Findings) {
        let Some(host) = event.host else { return };
        match &event.fact {
            // What became of the transaction of an earlier life nobody knows.
            Fact::Client(HistoryEvent::TransactionBegun) => {
                self.open.insert(host, Vec::new());
            }
            Fact::World(WorldFact::Started { .. }) => self.ended(event, host, false, model, found),
            Fact::Client(HistoryEvent::Sent { value, .. }) => {
                self.open.get_mut(&host).into_iter().for_each(|values| values.push(*value));
            }
            Fact::Client(HistoryEvent::TransactionEnded { is_committed }) => {
                self.ended(event, host, *is_committed == Some(false), model, found);
            }
            Fact::Client(HistoryEvent::Polled { partition, records })
                if model.config().reads_transactions(host, &partition.topic) =>
            {
                for (offset, value) in records {
                    found.examined += 1;
                    if self.aborted.contains(value) {
                        given(event, *value, host, (partition, *offset), model, found);
                    } else if self.is_open(*value) {
                        self.early.insert(*value, (host, partition.clone(), *offset));
                    }
                }
            }
            Fact::Client(HistoryEvent::Polled { partition, records })
                if model.config().reads_aborted(host, &partition.topic) =>
            {
                let got = self.uncommitted.entry(partition.clone()).or_default();
                records.iter().for_each(|(offset, _)| _ = got.add(*offset));
            }
            _ => {}
        }
    }

    fn topic_gone(&mut self, gone: &TopicGone, event: &TraceEvent, model: &Model, found: &mut Findings) {
        let of_it = self.uncommitted.extract_if(.., |partition, _| gone.had(partition));
        of_it
            .filter_map(|(partition, got)| {
                Self::permitted((&partition, &got), (event.event, event.at), model)
            })
            .for_each(|loss| found.permitted(loss));
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        let all = self.uncommitted.iter();
        all.filter_map(|one| Self::permitted(one, (end.event, end.at), model))
            .for_each(|loss| found.permitted(loss));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CheckResult;
    use crate::fixture::*;

    const NAME: &str = "no-aborted-reads";

    /// Records 1 and 2 are sent in a transaction that ends like this, after the first `early` of them were read.
    fn ended(is_committed: Option<bool>, early: u64) -> TraceBuilder {
        let mut trace = TraceBuilder::started(copying());
        trace.client(PRODUCER, HistoryEvent::TransactionBegun).send(values(1..3));
        trace.poll_copies(0, values(1..1 + early));
        trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed });
        trace
    }

    #[test]
    fn t_4_a_record_of_an_aborted_transaction_is_rejected_whenever_it_was_read() {
        assert_eq!(ended(Some(false), 0).outcome(NAME), CheckResult::Held);
        assert_eq!(ended(Some(false), 1).verdict(NAME).violations.len(), 1, "before it was aborted");
        let mut trace = ended(Some(false), 0);
        trace.poll_copies(0, values(1..3));
        assert_eq!(trace.verdict(NAME).violations.len(), 2, "after it was aborted");
    }

    #[test]
    fn who_reads_everything_is_permitted_to_get_what_was_aborted() {
        for (is_aborted, is_read, is_verifier, wanted) in [
            (true, true, false, vec![1]),
            (false, true, false, vec![]),
            (true, false, false, vec![]),
            (true, true, true, vec![]),
        ] {
            let mut config = copying();
            config.groups.values_mut().for_each(|group| group.transforms_to = Some("orders".to_owned()));
            let reader = &mut config.consumers[0];
            (reader.topic, reader.is_read_committed) = ("orders".to_owned(), false);
            reader.is_verifier = is_verifier;
            let mut trace = TraceBuilder::started(config);
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).transaction(2, is_aborted).commit(0, 0, 0, 4);
            trace.poll(0, values(1..3 + u64::from(is_read)));
            let permitted = trace.verdict(NAME).permitted;
            let records: Vec<u64> = permitted.iter().map(|loss| loss.records).collect();
            assert_eq!(records, wanted, "{is_aborted} {is_read} {is_verifier}");
        }
    }

    #[test]
    fn what_was_committed_or_may_have_been_is_accepted() {
        for is_committed in [Some(true), None] {
            let mut trace = ended(is_committed, 1);
            trace.poll_copies(1, values(2..3));
            assert_eq!(trace.outcome(NAME), CheckResult::Vacuous, "{is_committed:?}");
        }
    }
}
