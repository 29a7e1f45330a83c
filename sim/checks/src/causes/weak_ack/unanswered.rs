//! Which records with `acks=0` a fault can have lost.
//!
//! The producer gets no response, so after a disturbance it may write to a former leader until its metadata is
//! refreshed. It is known to have found the leader once a consumer receives a record that it sent afterwards.

use std::collections::VecDeque;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use broker::trace::Observation;
use plan::HostId;
use plan::history::{Acks, HistoryEvent, Value};
use plan::trace::EventData;
use state::{EndOfRun, Model};

use crate::anomaly::Subject;
use crate::causes::send_failed::can_be_rejected;
use crate::causes::{Observed, Taint, Taints};

/// A record that no consumer has received yet.
#[derive(Debug, Clone, Copy)]
struct Write {
    value: Value,
    event: u64,
    at: Instant,
    /// Whether it may have gone to a former leader or to a closed connection.
    may_be_misdirected: bool,
}

/// The writes of one producer to one partition.
#[derive(Debug, Default)]
struct Writes {
    undelivered: VecDeque<Write>,
    /// When the last record was sent that a consumer has received from the newest leader epoch.
    confirmed_at: Instant,
}

#[derive(Debug, Default)]
pub struct UnansweredWrites {
    writes: VecMap<(HostId, TopicPartition), Writes>,
    /// For each producer, the time until which it may write to a connection that a broker has closed. A broker does
    /// that in place of an error response (`KafkaApis.handleProduceRequest`).
    disconnected_until: VecMap<HostId, Instant>,
}

fn permit_loss(value: Value, event: u64, taints: &mut Taints) {
    taints.add(Taint::new(Acks::None, Subject::Records(None).at(value.0 as i64), event));
}

impl Write {
    /// Records that this record may be lost, unless nothing has disturbed it.
    fn note_missing(self, undisturbed_since: Option<Instant>, taints: &mut Taints) {
        if self.may_be_misdirected || undisturbed_since.is_none_or(|since| self.at <= since) {
            permit_loss(self.value, self.event, taints);
        }
    }
}

impl UnansweredWrites {
    pub fn observe(&mut self, observed: Observed<'_>, taints: &mut Taints) {
        let Observed { event, model, .. } = observed;
        match (&event.data, event.host) {
            (
                EventData::Client(HistoryEvent::Acked { acks: Acks::None, partition, values, .. }),
                Some(host),
            ) => self.on_write((host, partition.clone()), values, observed),
            (EventData::Node(Observation::ProduceRejected { log, .. }), _) => {
                self.on_rejection(&log.partition, model)
            }
            (EventData::Client(HistoryEvent::Polled { partition, records, .. }), _)
                if !self.writes.is_empty() =>
            {
                for record in records {
                    self.on_delivery(partition, *record, model, taints);
                }
            }
            _ => {}
        }
    }

    /// Records the causes for the records that were never received, and for those that were discarded afterwards.
    pub fn finish(&self, end: &EndOfRun, model: &Model, taints: &mut Taints) {
        for (key, writes) in &self.writes {
            let since = self.undisturbed_since(key, model);
            for write in &writes.undelivered {
                write.note_missing(since, taints);
            }
        }
        for (_, log) in model.all_logs() {
            for fork in &log.forks {
                for value in fork.offsets.clone().flat_map(|offset| log.delivered_at(offset)) {
                    if model.config().producer_of(value).is_some_and(|producer| producer.acks == Acks::None) {
                        permit_loss(value, end.event, taints);
                    }
                }
            }
        }
    }

    /// Returns since when a producer's writes to a partition have been undisturbed; `None` if they are not.
    fn undisturbed_since(
        &self,
        (host, partition): &(HostId, TopicPartition),
        model: &Model,
    ) -> Option<Instant> {
        let log = model.log(model.log_of(partition)?);
        if log.is_deleted || log.takeover.event == 0 || !model.is_running(model.leader_of(log)?) {
            return None;
        }
        if model.config().producers.iter().any(|own| own.host == *host && can_be_rejected(own, model)) {
            return None;
        }
        let mut since = model.fault_free_since(&[*host])?;
        // In ZooKeeper mode, the first leader rejects writes until UpdateMetadata has followed LeaderAndIsr.
        if log.newest_epoch > 0 || model.was_deleted(partition) || model.uses_zookeeper() {
            since = since.max(log.changed_at);
        }
        Some(since.max(model.client(*host).stopped_at.unwrap_or_default()))
    }

    fn on_write(
        &mut self,
        key: (HostId, TopicPartition),
        values: &[Value],
        Observed { event, model, .. }: Observed<'_>,
    ) {
        let (host, since) = (key.0, self.undisturbed_since(&key, model));
        let writes = self.writes.entry(key).or_default();
        if since.is_none_or(|since| writes.confirmed_at < since) {
            self.disconnected_until.insert(host, event.at + model.round_trips(1));
        }
        let may_be_misdirected = self.disconnected_until.get(&host).is_some_and(|until| event.at <= *until);
        for &value in values {
            writes.undelivered.push_back(Write {
                value,
                event: event.event,
                at: event.at,
                may_be_misdirected,
            });
        }
    }

    /// Notes that a broker closes the connection of a producer whose write may have gone to the wrong broker.
    fn on_rejection(&mut self, partition: &TopicPartition, model: &Model) {
        for ((host, written), writes) in &self.writes {
            if written == partition && writes.undelivered.iter().any(|write| write.may_be_misdirected) {
                self.disconnected_until.insert(*host, model.now() + model.round_trips(1));
            }
        }
    }

    fn on_delivery(
        &mut self,
        partition: &TopicPartition,
        (offset, value): (Offset, Value),
        model: &Model,
        taints: &mut Taints,
    ) -> Option<()> {
        let key = (model.config().producer_of(value)?.host, partition.clone());
        let writes = self.writes.get_mut(&key)?;
        let index = writes.undelivered.binary_search_by_key(&value, |write| write.value).ok()?;
        let missing = Vec::from_iter(writes.undelivered.drain(..index));
        let delivered = writes.undelivered.pop_front()?;
        // The former leader accepts records until it learns of its successor.
        if model.log(model.log_of(partition)?).epoch_start.is_some_and(|start| start <= offset) {
            writes.confirmed_at = delivered.at;
        }
        for write in missing {
            write.note_missing(self.undisturbed_since(&key, model), taints);
        }
        Some(())
    }
}
