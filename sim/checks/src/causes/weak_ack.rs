//! Causes for losing records that were sent with `acks=1` (which only a leader change can lose) or with
//! `acks=0`.

mod unanswered;

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::history::{Acks, HistoryEvent, Value};
use plan::trace::{EventData, WorldEvent};
use reports::model::CauseKind;
use state::{EndOfRun, Model};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, LOST};
use crate::causes::scopes::records_of;
use crate::causes::taint::TaintId;
use crate::causes::weak_ack::unanswered::UnansweredWrites;
use crate::causes::write_wait::WriteWait;
use crate::causes::{Behaviour, CauseRow, Context, Detector, Observed, Taint, Taints};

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
pub struct WeakAcks {
    failovers: Vec<Failover>,
    unanswered: UnansweredWrites,
    /// For each producer with `acks=0`, the time of its last write, and the records of that instant with
    /// their partition numbers.
    last_written: VecMap<HostId, (Instant, Vec<(i32, Value)>)>,
}

impl Detector for WeakAcks {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, taints: &mut Taints) {
        let Observed { event, step, model } = observed;
        if let EventData::Client(HistoryEvent::Acked { acks: Acks::Leader, .. }) = event.data {
            self.failovers.retain_mut(|failover| {
                let is_over = event.host == Some(failover.producer) && failover.is_over(observed);
                taints.get_mut(failover.taint).closed = is_over.then_some(event.event);
                !is_over
            });
        }
        self.unanswered.observe(observed, taints);
        self.observe_dropped_connection(observed, taints);
        let Some((index, log)) = step.log.map(|index| (index, model.log(index))) else { return };
        let before = step.partition.as_ref().and_then(|change| change.before.as_ref());
        let has_new_epoch = before.is_some_and(|before| before.leader_epoch != log.newest_epoch);
        // A leader that loses power may be the only replica, and lead again in the same epoch.
        if has_new_epoch || step.reopened.is_some() {
            self.open(index, observed, taints);
        }
    }

    fn finish(&self, end: &EndOfRun, _: &Context, model: &Model, taints: &mut Taints) {
        self.unanswered.finish(end, model, taints);
    }
}

impl WeakAcks {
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
                    // It is open from the start, so that this more specific reason is reported.
                    taints.add(Taint::new(DroppedConnection(*idle_timeout), scope, 0));
                }
            }
            _ => {}
        }
    }

    fn open(&mut self, log: usize, Observed { event, model, .. }: Observed<'_>, taints: &mut Taints) {
        let partition = &model.log(log).id.partition;
        let producers = model.config().producers.iter();
        for producer in
            producers.filter(|producer| producer.acks == Acks::Leader && producer.topic == *partition.topic)
        {
            if let Some(known) =
                self.failovers.iter_mut().find(|known| (known.log, known.producer) == (log, producer.host))
            {
                known.settled = None;
                continue;
            }
            let scope = Subject::Records(Some(partition.clone())).over(records_of(producer));
            let taint = taints.add(Taint::new(Acks::Leader, scope, event.event));
            self.failovers.extend(taint.map(|taint| Failover {
                log,
                producer: producer.host,
                taint,
                settled: None,
            }));
        }
    }
}

impl Failover {
    fn is_over(&mut self, Observed { event, model, .. }: Observed<'_>) -> bool {
        let log = model.log(self.log);
        let leader = if log.epoch_start.is_some() { model.leader_of(log) } else { None };
        let mut leading = log.replicas.iter().filter(|(_, replica)| replica.led_until == u64::MAX);
        if leader.is_none() || leading.any(|(host, _)| Some(*host) != leader) {
            self.settled = None;
            return false;
        }
        let settled = *self.settled.get_or_insert(event.at);
        model.client(self.producer).pending(&log.id.partition).is_none_or(|[(_, sent), _]| sent > settled)
    }
}

impl Behaviour for Acks {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::WeakAck,
        recorded_when: "With `acks=0`: a fault, a change of the partition, a rejected batch or a stop of the \
                producer may have affected a record, or the producer sends before a partition's first leader has \
                started, or on a connection that `idle_timeout` has dropped. With `acks=1`: the leader of a \
                partition changes, or a replica restarts.",
        scope: "With `acks=0`, the records from the last one that a consumer received before that to the first \
                one that it receives afterwards, and those of one more round trip. On a dropped connection, only \
                those of the lost request. With `acks=1`, the producer's records in the affected partition.",
        closes: "`acks=1`: when the producer can get no more responses from earlier leaders.",
        explains: "Lost records",
        source: "`acks`",
    }];

    const LIMITS: &[&str] = &[
        "**`acks=0`.** If a producer's records can exceed a limit of their topic, or lack the key that it needs, \
        any of them may be lost.",
        "**`acks=1`.** If an unclean election loses records of such a producer, the loss has two causes, and only \
        the older one is named. That can be `acks=1`, although `acks=all` alone does not prevent the loss.",
    ];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Lost, LOST)]]
    }

    fn text(&self) -> String {
        format!("acks={}", acks_value(*self))
    }
}

/// Returns the value of `acks` as a config has it.
pub fn acks_value(acks: Acks) -> &'static str {
    match acks {
        Acks::None => "0",
        Acks::Leader => "1",
        Acks::All => "all",
    }
}

/// A producer with `acks=0` wrote to a connection that the network had dropped after this idle time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DroppedConnection(pub Duration);

impl Behaviour for DroppedConnection {
    const SITUATIONS: &[CauseRow] = &[];

    fn kind(&self) -> CauseKind {
        CauseKind::WeakAck
    }

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Lost, LOST)]]
    }

    fn text(&self) -> String {
        format!("{}, and acks=0 does not notice", WriteWait::idle_connection(self.0))
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::TopicPartition;
    use state::ProducerSpec;

    use super::*;
    use crate::fixture::Outcome;
    use crate::fixture::{ConfigEdits, PRODUCER, TraceBuilder, config, partition, values};
    use crate::properties::zk_mode;

    /// Sends eight records with `acks=0`, of which one is lost. Record 3 is in flight when a follower crashes, record 5 is
    /// the first that arrives afterwards, and at the end the leader stays down.
    fn outcome_of_loss(mut trace: TraceBuilder, lost: u64) -> Outcome {
        for n in 0..8 {
            let record = values(n..n + 1);
            let written = HistoryEvent::Acked {
                partition: partition(),
                acks: Acks::None,
                is_idempotent: false,
                base_offset: None,
                values: record.clone(),
            };
            trace.wait(1_000).client(PRODUCER, written);
            if n != lost {
                trace.poll(n as i64, record.clone()).add_final_records(0, None, record);
            }
            if n == 3 {
                trace.crash(1, plan::trace::CrashMode::Process);
            }
        }
        trace.crash(0, plan::trace::CrashMode::Power);
        trace.outcome("writes-succeed")
    }

    #[test]
    fn acks_0_explains_only_the_losses_around_a_fault() {
        use Outcome::{Harm, UnknownHarm};
        let config = || config().with_producer(|producer| producer.acks = Acks::None);
        for (lost, expected) in [(1, UnknownHarm), (3, Harm), (4, Harm), (6, UnknownHarm)] {
            for start in [TraceBuilder::started, zk_mode::tests::started_with] {
                assert_eq!(outcome_of_loss(start(config()), lost), expected, "record {lost}");
            }
        }
        // Only in ZooKeeper mode can the first leader reject a write.
        assert_eq!(outcome_of_loss(TraceBuilder::started(config()), 0), UnknownHarm);
        assert_eq!(outcome_of_loss(zk_mode::tests::started_with(config()), 0), Harm);
    }

    #[test]
    fn a_send_before_the_first_leader_explains_losses_for_one_round_trip() {
        for (ms, expected) in [(50, Outcome::Harm), (150, Outcome::UnknownHarm)] {
            let mut config = config().with_producer(|producer| producer.acks = Acks::None);
            config.plan.faults.clear();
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
        let [left, right] =
            [ProducerSpec { number: first.number + 1, ..first.clone() }, first].map(|producer| {
                let scope = Subject::Records(Some(partition())).over(records_of(&producer));
                Taint::new(Acks::Leader, scope, 1)
            });
        assert_ne!(taints.add(right), taints.add(left));
    }
}
