//! Causes for losing records that were sent with `acks=1` (which only a leader change can lose) or with
//! `acks=0`.

use broker::collections::VecMap;
use broker::time::Instant;
use plan::HostId;
use plan::history::{Acks, HistoryEvent, Value};
use plan::trace::{EventData, WorldEvent};
use state::Model;

use super::cause::Cause;
use super::planned::records_of;
use super::taint::TaintId;
use super::{Observed, Taint, Taints, sends};
use crate::anomaly::Subject;

/// A leader change, tracked until a producer can get no more acknowledgements from the previous leaders.
#[derive(Debug)]
struct Failover {
    log: usize,
    producer: HostId,
    taint: TaintId,
    /// A time at which only the current leader was leading.
    settled: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct WeakAcks {
    failovers: Vec<Failover>,
    /// For each producer with `acks=0`, the time until which it may write to a connection that a broker has
    /// closed.
    disconnected_until: VecMap<HostId, Instant>,
    /// For each producer with `acks=0`, the time of its last write, and the records of that instant with
    /// their partition numbers.
    last_written: VecMap<HostId, (Instant, Vec<(i32, Value)>)>,
}

impl WeakAcks {
    pub(super) fn observe(&mut self, observed: Observed<'_>, taints: &mut Taints) {
        let Observed { event, step, model } = observed;
        if let EventData::Client(HistoryEvent::Acked { acks: Acks::Leader, .. }) = event.data {
            self.failovers.retain_mut(|failover| {
                let is_over = event.host == Some(failover.producer) && failover.is_over(observed);
                taints.get_mut(failover.taint).closed = is_over.then_some(event.event);
                !is_over
            });
        }
        self.observe_early_send(observed, taints);
        self.observe_dropped_connection(observed, taints);
        let Some((index, log)) = step.log.map(|index| (index, model.log(index))) else { return };
        let before = step.partition.as_ref().and_then(|change| change.before.as_ref());
        let has_new_epoch = before.is_some_and(|before| before.leader_epoch != log.newest_epoch);
        // A leader that loses power may be the only replica, and lead again in the same epoch.
        if has_new_epoch || step.reopened.is_some() {
            self.open(index, observed, taints);
        }
    }

    /// Records that a batch with `acks=0` may be lost because the first leader of a new partition has not
    /// started yet. The broker then closes the connection (`KafkaApis.handleProduceRequest`), which also
    /// loses the batches that the producer sends within the next round trip.
    fn observe_early_send(&mut self, Observed { event, model, .. }: Observed<'_>, taints: &mut Taints) {
        let (EventData::Client(HistoryEvent::Acked { acks: Acks::None, partition, values, .. }), Some(host)) =
            (&event.data, event.host)
        else {
            return;
        };
        if model.log_of(partition).is_none_or(|log| model.log(log).last_takeover_event == 0) {
            self.disconnected_until.insert(host, event.at + model.config().round_trip);
        }
        if self.disconnected_until.get(&host).is_some_and(|until| event.at <= *until) {
            for value in values {
                let scope = Subject::Records(None).at(value.0 as i64);
                taints.add(Taint::new(Cause::WeakAck(Acks::None), scope, event.event));
            }
        }
    }

    /// Records that the records in a request with `acks=0` are lost because the network had dropped its
    /// connection. The network reports that after the producer has reported the records, at the same instant.
    fn observe_dropped_connection(&mut self, Observed { event, .. }: Observed<'_>, taints: &mut Taints) {
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Client(HistoryEvent::Acked { acks: Acks::None, partition, values, .. }) => {
                let (at, records) = self.last_written.entry(host).or_insert((event.at, Vec::new()));
                if std::mem::replace(at, event.at) != event.at {
                    records.clear();
                }
                records.extend(values.iter().map(|value| (partition.partition, *value)));
            }
            EventData::World(WorldEvent::DroppedConnectionUsed { idle_timeout, partitions, .. }) => {
                let written = self.last_written.get(&host).filter(|(at, _)| *at == event.at);
                let records = written.into_iter().flat_map(|(_, records)| records);
                for (_, value) in records.filter(|(partition, _)| partitions.contains(partition)) {
                    let scope = Subject::Records(None).at(value.0 as i64);
                    // Like `acks=0` itself, it is open from the start, so that the more specific reason is
                    // reported.
                    taints.add(Taint::new(Cause::SentOnDroppedConnection(*idle_timeout), scope, 0));
                }
            }
            _ => {}
        }
    }

    fn open(&mut self, log: usize, Observed { event, model, .. }: Observed<'_>, taints: &mut Taints) {
        let partition = &model.log(log).id.partition;
        let producers = model.config().producers.iter();
        for producer in producers.filter(|one| one.acks == Acks::Leader && one.topic == *partition.topic) {
            if let Some(known) =
                self.failovers.iter_mut().find(|known| (known.log, known.producer) == (log, producer.host))
            {
                known.settled = None;
                continue;
            }
            let scope = Subject::Records(Some(partition.clone())).over(records_of(producer));
            let taint = taints.add(Taint::new(Cause::WeakAck(Acks::Leader), scope, event.event));
            self.failovers.extend(taint.map(|taint| Failover {
                log,
                producer: producer.host,
                taint,
                settled: None,
            }));
        }
    }
}

/// Records, for each producer with `acks=0`, that its records may be lost, unless nothing at all has happened
/// that could lose one.
pub(super) fn finish(model: &Model, taints: &mut Taints) {
    let config = model.config();
    let is_operated = !config.topic_deletions.is_empty()
        || !config.partition_additions.is_empty()
        || !config.settings.changes.is_empty();
    for producer in config.producers.iter().filter(|producer| producer.acks == Acks::None) {
        let is_first_incarnation = model
            .client(producer.host)
            .newest
            .is_none_or(|value| value.producer() % Value::INCARNATIONS == 0);
        let is_safe = model.has_had_no_fault(&[producer.host])
            && !is_operated
            && config.quotas_of(producer.host).next().is_none()
            && is_first_incarnation
            && model.is_running(producer.host)
            && !sends::can_be_rejected(producer, model);
        if !is_safe {
            taints.add(Taint::new(
                Cause::WeakAck(Acks::None),
                Subject::Records(None).over(records_of(producer)),
                0,
            ));
        }
    }
}

impl Failover {
    fn is_over(&mut self, Observed { event, model, .. }: Observed<'_>) -> bool {
        let log = model.log(self.log);
        let leader = model.leader_of(log).filter(|_| log.epoch_start.is_some());
        let mut leading = log.replicas.iter().filter(|(_, replica)| replica.led_until == u64::MAX);
        if leader.is_none() || leading.any(|(host, _)| Some(*host) != leader) {
            self.settled = None;
            return false;
        }
        let settled = *self.settled.get_or_insert(event.at);
        model.client(self.producer).pending(&log.id.partition).is_none_or(|[(_, sent), _]| sent > settled)
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::TopicPartition;
    use state::ProducerSpec;

    use super::*;
    use crate::CheckResult;
    use crate::fixture::{PRODUCER, TraceBuilder, config, partition, values};

    #[test]
    fn acks_0_explains_a_loss_only_after_a_fault() {
        for has_fault in [false, true] {
            let mut config = config().with_producer(|one| one.acks = Acks::None);
            config.topic_deletions.clear();
            config.settings.changes.clear();
            let (mut trace, mut taints) = (TraceBuilder::started(config), Taints::default());
            if has_fault {
                trace.crash(1, plan::trace::CrashMode::Process);
            }
            finish(trace.model(), &mut taints);
            assert_eq!(taints.all().len(), usize::from(has_fault));
        }
    }

    #[test]
    fn a_send_before_the_first_leader_explains_losses_for_one_round_trip() {
        for (ms, expected) in [(50, CheckResult::PermittedLoss), (150, CheckResult::Violated)] {
            let mut config = config().with_producer(|one| one.acks = Acks::None);
            config.topic_deletions.clear();
            config.settings.changes.clear();
            let mut trace = TraceBuilder::started(config);
            let sent = |number, values| HistoryEvent::Acked {
                partition: TopicPartition::new("orders", number),
                acks: Acks::None,
                is_idempotent: false,
                base_offset: None,
                values,
            };
            // Partition 1 has no leader yet. Partition 0 loses two records, of which the first is explained.
            trace.client(PRODUCER, sent(1, values(0..1))).client(PRODUCER, sent(0, values(1..2)));
            trace.wait(ms).client(PRODUCER, sent(0, values(2..3))).add_final_records(0, None, Vec::new());
            assert_eq!(trace.outcome("writes-succeed"), expected, "{ms} ms later");
        }
    }

    #[test]
    fn the_failovers_of_two_producers_are_separate_taints() {
        let (mut taints, first) = (Taints::default(), config().producers.remove(0));
        let [one, other] =
            [ProducerSpec { number: first.number + 1, ..first.clone() }, first].map(|producer| {
                let scope = Subject::Records(Some(partition())).over(records_of(&producer));
                Taint::new(Cause::WeakAck(Acks::Leader), scope, 1)
            });
        assert_ne!(taints.add(other), taints.add(one));
    }
}
