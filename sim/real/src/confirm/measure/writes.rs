//! What has become of the records that were sent, and how long producers have waited.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use plan::HostId;
use plan::history::{HistoryEvent, Value};
use reports::model::Quantity;
use state::{FinalLog, FinalLogs};

use super::{Totals, topic_subject};

/// The log of a partition at the end of a run.
pub(super) struct LeaderLog<'a> {
    pub partition: &'a TopicPartition,
    pub records: &'a FinalLog,
    /// From the first record to the high watermark.
    pub offsets: Range<Offset>,
    pub is_compacted: bool,
    /// Whether too small an ISR may keep records above the high watermark.
    pub may_have_more: bool,
}

impl LeaderLog<'_> {
    /// Returns whether a record that is not among `records` should be. With `acks=0` its offset is unknown.
    fn has_lost(&self, offset: Option<Offset>) -> bool {
        match offset {
            None => self.offsets.start == 0 && !self.is_compacted && !self.may_have_more,
            Some(offset) if offset >= self.offsets.end => !self.may_have_more,
            Some(offset) if self.is_compacted => self.records.value_at(offset).is_some(),
            Some(offset) => offset >= self.offsets.start,
        }
    }
}

/// What a record stands for. Two records with the same content are duplicates.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Content {
    Original(Value),
    /// The result of a transform for this input.
    Derived(TopicPartition, Offset),
}

struct SentRecord {
    partition: TopicPartition,
    at: Instant,
    /// `None` without an acknowledgement, and `Some(None)` with `acks=0`.
    acked: Option<Option<Offset>>,
    /// Whether it is of no transaction, or of a committed one.
    is_committed: bool,
}

/// The state of one producer's process.
#[derive(Default)]
struct Producer {
    transaction: Option<Vec<Value>>,
    /// The number of records in flight to each partition, and since when an acknowledgement is awaited.
    waits: BTreeMap<TopicPartition, (usize, Instant)>,
}

#[derive(Default)]
pub(super) struct Writes {
    sent: BTreeMap<Value, SentRecord>,
    /// The content of the records that were resent or derived.
    contents: BTreeMap<Value, Content>,
    producers: BTreeMap<HostId, Producer>,
    /// The contents that were found in the logs, by topic.
    found: BTreeMap<String, BTreeSet<Content>>,
}

impl Writes {
    pub fn sent_at(&self, value: Value) -> Option<Instant> {
        self.sent.get(&value).map(|record| record.at)
    }

    fn content(&self, value: Value) -> Content {
        self.contents.get(&value).cloned().unwrap_or(Content::Original(value))
    }

    /// Counts records that their application has given up. A transform reads its input again instead.
    fn give_up(&self, values: &[Value], quantity: Quantity, totals: &mut Totals) {
        for value in values {
            if let (Some(record), Content::Original(_)) = (self.sent.get(value), self.content(*value)) {
                totals.count(&topic_subject(&record.partition.topic), quantity);
            }
        }
    }

    pub fn observe(&mut self, at: Instant, host: HostId, event: &HistoryEvent, totals: &mut Totals) {
        let producer = self.producers.entry(host).or_default();
        match event {
            HistoryEvent::Sent { partition, values } => {
                producer.waits.entry(partition.clone()).or_insert((0, at)).0 += values.count() as usize;
                let is_committed = producer.transaction.is_none();
                for value in values.iter() {
                    self.sent.insert(
                        value,
                        SentRecord { partition: partition.clone(), at, acked: None, is_committed },
                    );
                }
                if let Some(transaction) = &mut producer.transaction {
                    transaction.extend(values.iter());
                }
            }
            HistoryEvent::Acked { partition, base_offset, values, .. } => {
                match producer.resolve(at, partition, values.len(), totals) {
                    0 => producer.waits.remove(partition),
                    in_flight => producer.waits.insert(partition.clone(), (in_flight, at)),
                };
                for (distance, value) in (0..).zip(values) {
                    let offset = base_offset.filter(|base| *base >= 0).map(|base| base + distance);
                    self.sent.entry(*value).and_modify(|record| record.acked = Some(offset));
                }
            }
            HistoryEvent::Failed { partition, values, .. } => {
                producer.resolve(at, partition, values.len(), totals);
                self.give_up(values, Quantity::Failed, totals);
            }
            HistoryEvent::Refused { topic, .. } => totals.count(&topic_subject(topic), Quantity::Failed),
            HistoryEvent::SentAgain { value, original } => {
                _ = self.contents.insert(*value, self.content(*original))
            }
            HistoryEvent::Derived { value, from, offset } => {
                self.contents.insert(*value, Content::Derived(from.clone(), *offset));
            }
            HistoryEvent::TransactionBegun => producer.transaction = Some(Vec::new()),
            HistoryEvent::TransactionEnded { is_committed } => {
                for value in producer.transaction.take().unwrap_or_default() {
                    self.sent
                        .entry(value)
                        .and_modify(|record| record.is_committed = *is_committed == Some(true));
                }
                producer.end_waits(at, totals);
            }
            _ => {}
        }
    }

    pub fn on_stopped(&mut self, at: Instant, host: HostId, totals: &mut Totals) {
        self.producers.remove(&host).unwrap_or_default().end_waits(at, totals);
    }

    pub fn on_buffer_lost(&self, values: &[Value], totals: &mut Totals) {
        self.give_up(values, Quantity::Unsent, totals);
    }

    pub fn on_topic_deleted(&mut self, topic: &str) {
        self.sent.retain(|_, record| *record.partition.topic != *topic || record.acked.is_none());
    }

    /// Compares a log with what was sent to it. Returns the acknowledged records that a reader should have got.
    pub fn finish(&mut self, log: &LeaderLog<'_>, totals: &mut Totals) -> Vec<(Offset, Value)> {
        let subject = topic_subject(&log.partition.topic);
        let mut offsets = BTreeMap::new();
        let mut latest = BTreeMap::new();
        for record in log.records.iter() {
            if !self.sent.get(&record.value).is_some_and(|sent| sent.is_committed) {
                continue;
            }
            offsets.entry(record.value).or_insert(record.offset);
            let content = self.content(record.value);
            let latest = latest.entry(record.value.producer()).or_insert(record.value);
            if !self.found.entry(subject.clone()).or_default().insert(content) {
                totals.count(&subject, Quantity::Duplicated);
            } else if record.value < *latest {
                totals.count(&subject, Quantity::Reordered);
            }
            *latest = record.value.max(*latest);
        }
        let mut readable = Vec::new();
        for (value, sent) in
            self.sent.iter().filter(|(_, sent)| sent.partition == *log.partition && sent.is_committed)
        {
            match (sent.acked, offsets.get(value)) {
                (Some(_), Some(offset)) => readable.push((*offset, *value)),
                (Some(offset), None) if log.has_lost(offset) => totals.count(&subject, Quantity::Lost),
                (Some(Some(offset)), None) if !log.is_compacted => readable.push((offset, *value)),
                _ => {}
            }
        }
        readable
    }

    /// Counts the records of a topic that are in another partition than the first one of their key and producer.
    pub fn count_moved_keys(&self, topic: &str, logs: &FinalLogs, totals: &mut Totals) {
        let mut in_send_order = BTreeMap::new();
        for (partition, log) in logs.iter().filter(|(partition, _)| *partition.topic == *topic) {
            for record in log.iter() {
                if let Some(key) = record.key
                    && self.sent.get(&record.value).is_some_and(|sent| sent.is_committed)
                {
                    in_send_order.insert(record.value, (key, partition.partition));
                }
            }
        }
        let mut first_partitions = BTreeMap::new();
        for (value, (key, partition)) in in_send_order {
            if *first_partitions.entry((value.producer(), key)).or_insert(partition) != partition {
                totals.count(&topic_subject(topic), Quantity::KeyMoved);
            }
        }
    }
}

impl Producer {
    /// Notes that records have got a result, and returns how many are still in flight to the partition.
    fn resolve(
        &mut self,
        at: Instant,
        partition: &TopicPartition,
        count: usize,
        totals: &mut Totals,
    ) -> usize {
        let Some((in_flight, since)) = self.waits.get_mut(partition) else { return 0 };
        totals.waited(&topic_subject(&partition.topic), Quantity::NoWritesMs, *since, at);
        *in_flight = in_flight.saturating_sub(count);
        *in_flight
    }

    fn end_waits(&mut self, at: Instant, totals: &mut Totals) {
        for (partition, (in_flight, since)) in std::mem::take(&mut self.waits) {
            if in_flight > 0 {
                totals.waited(&topic_subject(&partition.topic), Quantity::NoWritesMs, since, at);
            }
        }
    }
}
