//! Records stand in the order in which they were sent.
//!
//! - `key-order` (H-5): records of one key are read in the order in which they were sent, also when the key moves.
//! - `producer-order` (H-5): a producer's records stand in the order in which they were sent.

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use engine::history::{Acks, HistoryEvent, Value};
use engine::plan::HostId;
use engine::trace::{Fact, TraceEvent, WorldFact};
use reports::model::Anomaly;

use crate::table::Table;
use crate::{
    Check, EndOfRun, Findings, HeldRecord, Interest, JudgeConfig, Model, PermittedLoss, Responsible, Step,
    TopicGone, Violation, WHOLE_TOPIC,
};

/// A topic gets more partitions, and with them its keys move: the newer records of a key stand in another partition than the
/// older ones, and an application that reads both may get the newer ones first, now or later. That is permitted: counted are the
/// records that stand apart from earlier ones of their key and producer; named are the keys, and the readers that did get some
/// of them too early. Source: H-5, KIP-195.
#[derive(Debug, Default)]
pub struct KeyOrder {
    /// Who gave which topic more partitions.
    grown: VecMap<String, Responsible>,
    /// By reader and producer: when each record was delivered first. Only of topics that grow.
    delivered: VecMap<String, VecMap<u32, Table>>,
    deliveries: u64,
}

/// One record of a topic that has grown: its key and producer, itself, and its partition.
type Keyed = (u32, Value, i32);

impl KeyOrder {
    fn polled(&mut self, reader: String, records: &[(i64, Value)]) {
        let seen = self.delivered.entry(reader).or_default();
        for (_, value) in records {
            self.deliveries += 1;
            let table = seen.entry(value.producer()).or_default();
            if table.get(value.n()).is_none() {
                table.set(value.n(), self.deliveries);
            }
        }
    }

    /// How many records of a key a reader got, for the first time, before an earlier one that stands elsewhere. `sent`: of one
    /// key and producer, in the order of sending.
    fn early(&self, sent: &[Keyed], reader: &str) -> u64 {
        let Some(seen) = self.delivered.get(reader) else { return 0 };
        let mut early = 0;
        // When the latest delivery so far was, and from where.
        let mut newest: Option<(u64, i32)> = None;
        for (_, value, partition) in sent {
            let Some(at) = seen.get(&value.producer()).and_then(|table| table.get(value.n())) else {
                continue;
            };
            match newest {
                Some((last, elsewhere)) if at < last => early += u64::from(elsewhere != *partition),
                _ => newest = Some((at, *partition)),
            }
        }
        early
    }

    /// What has become of a topic that has grown.
    fn moved(&mut self, sent: &[Keyed], found: &mut Findings) -> Moved {
        let mut moved = Moved::default();
        for of_one_key in sent.chunk_by(|a, b| a.0 == b.0 && a.1.producer() == b.1.producer()) {
            let (key, _, home) = of_one_key[0];
            let apart = of_one_key.iter().filter(|(_, _, partition)| *partition != home).count() as u64;
            found.evaluations += 1;
            if apart == 0 {
                continue;
            }
            moved.records += apart;
            moved.keys.insert(key);
            for reader in self.delivered.keys() {
                let early = self.early(of_one_key, reader);
                if early > 0 {
                    *moved.early.entry(reader.clone()).or_default() += early;
                }
            }
        }
        moved
    }
}

/// What no longer stands in one order.
#[derive(Debug, Default)]
struct Moved {
    /// Records that stand in another partition than the first of their key and producer.
    records: u64,
    keys: VecSet<u32>,
    /// By reader: records that it got before an earlier one of their key.
    early: VecMap<String, u64>,
}

impl Moved {
    /// Of `orders`: `partitions were added to orders, and keys k3, k7 moved; group-0 got 2 records too early`.
    fn reason(&self, topic: &str) -> String {
        const NAMED: usize = 5;
        let named: Vec<String> = self.keys.iter().take(NAMED).map(|key| format!("k{key}")).collect();
        let keys = match self.keys.len() {
            1 => format!("key {}", named[0]),
            few if few <= NAMED => format!("keys {}", named.join(", ")),
            many => format!("{many} keys ({}, …)", named.join(", ")),
        };
        let early = self.early.iter().map(|(reader, records)| {
            let noun = if *records == 1 { "record" } else { "records" };
            format!("; {reader} got {records} {noun} too early")
        });
        format!("partitions were added to {topic}, and {keys} moved{}", early.collect::<String>())
    }
}

/// Every record of a topic that has a key.
fn keyed(end: &EndOfRun, topic: &str) -> Vec<Keyed> {
    let of_it = end.logs.iter().filter(|(partition, _)| *partition.topic == *topic);
    let records = of_it.flat_map(|(partition, records)| {
        records.iter().filter_map(move |record| Some((record.key?, record.value, partition.partition)))
    });
    let mut keyed: Vec<Keyed> = records.collect();
    keyed.sort_unstable();
    keyed
}

impl Check for KeyOrder {
    fn interest(&self) -> Interest {
        Interest::POLLED.and(Interest::FAULT)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, _found: &mut Findings) {
        let config = model.config();
        match (&event.fact, event.host) {
            (Fact::World(WorldFact::FaultFired { id, n, what, .. }), _) => {
                let Some(topic) = config.growths.get(id) else { return };
                let (fault, what) = (Some(format!("{id}#{n}")), what.clone());
                let cause = Responsible { fault, event: event.event, at: event.at, what };
                self.grown.insert(topic.clone(), cause);
            }
            (Fact::Client(HistoryEvent::Polled { partition, records }), Some(host))
                if config.growths.values().any(|topic| *partition.topic == **topic) =>
            {
                let reader = config.group_of(host).map_or_else(|| model.name(host), str::to_owned);
                self.polled(reader, records);
            }
            _ => {}
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        for (topic, cause) in self.grown.clone() {
            let sent = keyed(end, &topic);
            found.examined += sent.len() as u64;
            let moved = self.moved(&sent, found);
            if moved.records == 0 || !model.config().is_read(&topic) {
                continue;
            }
            found.permitted(PermittedLoss {
                anomaly: Anomaly::Reordered,
                partition: TopicPartition::new(topic.as_str(), WHOLE_TOPIC),
                offsets: (-1, -1),
                records: moved.records,
                event: end.event,
                at: end.at,
                reason: moved.reason(&topic),
                prevented_by: None,
                responsible: vec![cause],
            });
        }
    }
}

/// Producer number to its highest offset and the record there.
type Newest = VecMap<u32, (Offset, u64)>;

/// Per partition and idempotent producer, higher offsets hold later records, in what was acknowledged (`acks=all`) and in
/// what each consumer reads. Source: H-5, KIP-98, `max.in.flight.requests.per.connection` <= 5.
///
/// Records of other producers may overtake each other when one is sent again: those are counted in what the logs hold in the end.
#[derive(Debug, Default)]
pub struct ProducerOrder {
    idempotent: VecSet<u32>,
    /// The highest offset known of a producer, from acknowledgements (`None`) or from one consumer's reading.
    last: VecMap<(Option<HostId>, TopicPartition), Newest>,
}

impl ProducerOrder {
    /// Records of producers that are not idempotent, or of all, in the order in which they were sent, each where it stands first.
    fn sent_order(&self, records: &[HeldRecord], of_all: bool) -> Vec<(Value, Offset)> {
        let is_loose = |record: &&HeldRecord| of_all || !self.idempotent.contains(&record.value.load());
        let mut places: Vec<(Value, Offset)> =
            records.iter().filter(is_loose).map(|record| (record.value, record.offset)).collect();
        places.sort_unstable();
        places.dedup_by_key(|(value, _)| *value);
        places
    }

    fn told(
        &mut self,
        event: &TraceEvent,
        reader: Option<HostId>,
        partition: &TopicPartition,
        records: impl Iterator<Item = (Offset, Value)>,
        model: &Model,
        found: &mut Findings,
    ) {
        let log = model.log_of(partition);
        let last = self.last.entry((reader, partition.clone())).or_default();
        for (offset, value) in records {
            if !self.idempotent.contains(&value.load()) {
                continue;
            }
            found.examined += 1;
            let Some(known) = last.get_mut(&value.producer()) else {
                last.insert(value.producer(), (offset, value.n()));
                continue;
            };
            found.evaluations += 1;
            let (old_offset, old_n) = *known;
            let is_in_order = (offset > old_offset) == (value.n() > old_n);
            let is_excused = log.is_some_and(|log| model.log(log).is_excused(offset.max(old_offset)));
            if offset > old_offset || is_excused {
                *known = (offset, value.n());
            }
            // `offsets-consistent` says so.
            let is_mistaken = || reader.is_none() && offset <= old_offset && model.mistaken(value).is_some();
            if is_in_order || is_excused || is_mistaken() {
                continue;
            }
            if let Some(waiver) = model.renumbered(value, partition) {
                found.permitted(PermittedLoss::seen_now(
                    event,
                    Anomaly::Reordered,
                    partition,
                    offset,
                    waiver,
                ));
                continue;
            }
            let (n, producer) = (value.n(), value.producer());
            let summary = format!(
                "{partition}: record {n} of producer {producer} is at {offset}, record {old_n} at {old_offset}"
            );
            let (low, high) = (offset.min(old_offset), offset.max(old_offset));
            found.violation(Violation::seen_at(event, model, log, summary).with_offsets(low, high + 1));
        }
    }
}

impl Check for ProducerOrder {
    fn new(config: &JudgeConfig) -> Self {
        let idempotent = config.producers.iter().filter(|producer| producer.is_idempotent);
        let idempotent = idempotent.map(|producer| producer.number).collect();
        ProducerOrder { idempotent, ..ProducerOrder::default() }
    }

    fn interest(&self) -> Interest {
        Interest::ACKED.and(Interest::POLLED).and(Interest::POSITIONED).and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, found: &mut Findings) {
        match &event.fact {
            Fact::Client(HistoryEvent::Acked {
                partition,
                acks: Acks::All,
                is_idempotent: true,
                base_offset: Some(base),
                values,
            }) => {
                let records = values.iter().enumerate().map(|(i, value)| (base + i as Offset, *value));
                self.told(event, None, partition, records, model, found);
            }
            Fact::Client(HistoryEvent::Polled { partition, records }) => {
                self.told(event, event.host, partition, records.iter().copied(), model, found);
            }
            Fact::Client(HistoryEvent::Positioned { partition, .. }) => {
                self.last.remove(&(event.host, partition.clone()));
            }
            Fact::World(WorldFact::Started { .. }) => {
                self.last.retain(|(reader, _), _| reader.is_none() || *reader != event.host);
            }
            _ => {}
        }
    }

    fn topic_gone(&mut self, gone: &TopicGone, _event: &TraceEvent, _model: &Model, _found: &mut Findings) {
        self.last.retain(|(_, partition), _| !gone.had(partition));
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        for (partition, records) in end.logs.iter() {
            // The last place of what one producer has sent so far.
            let mut newest: Option<(u32, Offset)> = None;
            for (value, offset) in self.sent_order(records, model.has_forked(partition)) {
                found.compared(1);
                let is_overtaken =
                    newest.is_some_and(|(producer, last)| producer == value.producer() && offset < last);
                if !is_overtaken {
                    newest = Some((value.producer(), offset));
                } else if let Some(writer) = model.config().writer_of(value) {
                    let waiver = match newest.filter(|_| writer.is_idempotent) {
                        Some((_, last)) => model.renumbered_after_loss(value, partition, last),
                        None => Some(writer.not_idempotent.clone()),
                    };
                    let Some(waiver) = waiver else { continue };
                    found.permitted(PermittedLoss::seen_at_end(
                        end,
                        Anomaly::Reordered,
                        partition.clone(),
                        offset,
                        &waiver,
                    ));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::{CheckResult, JudgeConfig};

    mod key_order {
        use super::*;

        const NAME: &str = "key-order";

        /// Records 1 and 2 have one key and stand in partition 0; record 3 has it too and stands in `partition`.
        fn growing(partition: i32) -> TraceBuilder {
            growing_with(config(), partition)
        }

        fn growing_with(mut config: JudgeConfig, partition: i32) -> TraceBuilder {
            config.growths.insert("grow".to_owned(), "orders".to_owned());
            let mut trace = TraceBuilder::with(config);
            let fired = WorldFact::FaultFired {
                id: "grow".to_owned(),
                n: 1,
                kind: "admin".to_owned(),
                what: "orders gets 2 partitions".to_owned(),
                targets: Vec::new(),
            };
            trace.fact(None, Fact::World(fired));
            trace.hold(0, Some(7), values(1..3)).hold(partition, Some(7), values(3..4));
            trace
        }

        #[test]
        fn a_newer_record_of_a_key_that_moved_may_be_read_first() {
            let mut trace = growing(1);
            trace.poll(0, values(1..2)).poll(0, values(3..4)).poll(1, values(2..3));
            let result = trace.verdict(NAME);
            let early = &result.permitted[0];
            assert_eq!((result.result, early.anomaly), (CheckResult::PermittedLoss, Anomaly::Reordered));
            assert_eq!((early.records, early.place()), (1, "orders".to_owned()));
            let reason = "partitions were added to orders, and key k7 moved; host 5 got 1 record too early";
            assert_eq!(early.reason, reason);
            assert_eq!(early.responsible[0].fault.as_deref(), Some("grow#1"));
        }

        #[test]
        fn what_was_read_in_order_may_be_read_otherwise_next_time() {
            let mut trace = growing(1);
            trace.poll(0, values(1..3)).poll(1, values(3..4)).poll(0, values(1..3));
            let result = trace.verdict(NAME);
            assert_eq!(result.permitted[0].reason, "partitions were added to orders, and key k7 moved");
        }

        #[test]
        fn where_nobody_reads_nobody_gets_anything_too_early() {
            let mut config = config();
            config.consumers.iter_mut().for_each(|consumer| consumer.is_verifier = true);
            assert_eq!(growing_with(config, 1).outcome(NAME), CheckResult::Held);
        }

        #[test]
        fn within_one_partition_other_checks_look_at_the_order() {
            let mut trace = growing(0);
            trace.poll(0, values(3..4)).poll(0, values(1..3));
            assert_eq!(trace.outcome(NAME), CheckResult::Held);
        }
    }

    mod order {
        use super::*;

        const NAME: &str = "producer-order";

        #[test]
        fn acknowledgements_may_come_late_but_in_their_place() {
            let mut trace = TraceBuilder::new();
            trace.ack(2, values(3..5)).ack(0, values(1..3)).poll(0, values(1..5));
            assert_eq!(trace.outcome(NAME), CheckResult::Held);
        }

        #[test]
        fn h_5_a_later_record_below_an_earlier_one_is_rejected() {
            let mut trace = TraceBuilder::new();
            trace.ack(0, values(3..5)).ack(2, values(1..3));
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
            let mut trace = TraceBuilder::new();
            trace.poll(0, values(3..5)).poll(2, values(1..3));
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn what_others_have_written_out_of_order_is_permitted() {
            let mut loose = config();
            loose.producers[0].is_idempotent = false;
            let outcome = |held: &[std::ops::Range<u64>]| {
                let mut trace = TraceBuilder::with(loose.clone());
                held.iter().for_each(|held| _ = trace.hold(0, None, values(held.clone())));
                trace.verdict(NAME)
            };
            let overtaken = outcome(&[3..5, 1..3, 5..6]);
            assert_eq!((overtaken.result, overtaken.permitted[0].records), (CheckResult::PermittedLoss, 2));
            // A second copy does not change where the first one stands.
            assert_eq!(outcome(&[1..3, 1..2, 3..5]).result, CheckResult::Held);
        }
    }
}
