//! What consumers and groups have received, and how long they have waited.

use std::collections::{BTreeMap, BTreeSet};

use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use plan::history::{HistoryEvent, Value};
use plan::{HostId, Plan};
use reports::model::Quantity;

use super::Totals;
use super::writes::{LeaderLog, Writes};

/// A consumer, or a member of a group.
struct Consumer {
    /// The subject under which it is measured: itself or its group.
    reader: String,
    is_member: bool,
    /// Whether it finishes records later than it receives them.
    has_work: bool,
}

/// The progress of one reader in one partition.
struct Progress {
    /// Its first position.
    start: Offset,
    is_group: bool,
    position: Offset,
    /// When it last received a new record.
    advanced: Instant,
    deliveries: BTreeMap<Value, u32>,
    /// The records that it has received and never finished.
    unfinished: BTreeSet<(Offset, Value)>,
}

pub(super) struct Reads {
    consumers: BTreeMap<HostId, Consumer>,
    /// The progress of each reader, by partition.
    progress: BTreeMap<TopicPartition, BTreeMap<String, Progress>>,
}

impl Reads {
    pub fn new(plan: &Plan) -> Reads {
        let mut consumers = BTreeMap::new();
        for consumer in plan.consumers.iter().filter(|consumer| !consumer.is_verifier) {
            let reader = format!("consumer {}", plan.host_name(consumer.host));
            consumers.insert(consumer.host, Consumer { reader, is_member: false, has_work: false });
        }
        for member in &plan.members {
            let has_work = member.work().is_some() && member.transform.is_none();
            consumers.insert(
                member.host,
                Consumer { reader: format!("group {}", member.group), is_member: true, has_work },
            );
        }
        Reads { consumers, progress: BTreeMap::new() }
    }

    pub fn observe(
        &mut self,
        at: Instant,
        host: HostId,
        event: &HistoryEvent,
        writes: &Writes,
        totals: &mut Totals,
    ) {
        let Some(consumer) = self.consumers.get(&host) else { return };
        let (partition, offset) = match event {
            HistoryEvent::Polled { partition, records, .. } if !records.is_empty() => {
                (partition, records[0].0)
            }
            HistoryEvent::Positioned { partition, offset, .. }
            | HistoryEvent::Processed { partition, offsets: (offset, _) }
            | HistoryEvent::RecordProcessed { partition, offset } => (partition, *offset),
            _ => return,
        };
        let readers = self.progress.entry(partition.clone()).or_default();
        let progress = readers.entry(consumer.reader.clone()).or_insert_with(|| Progress {
            start: offset,
            is_group: consumer.is_member,
            position: offset,
            advanced: at,
            deliveries: BTreeMap::new(),
            unfinished: BTreeSet::new(),
        });
        match event {
            HistoryEvent::Polled { records, .. } => {
                for &(offset, value) in records {
                    progress.deliver(at, offset, value, consumer, writes, totals);
                }
            }
            HistoryEvent::Processed { offsets: (_, end), .. } => {
                progress.unfinished.retain(|(unfinished, _)| !(offset..*end).contains(unfinished))
            }
            HistoryEvent::RecordProcessed { .. } => {
                progress.unfinished.retain(|(unfinished, _)| *unfinished != offset)
            }
            _ => progress.position = offset,
        }
    }

    /// Forgets the progress of a consumer without a group, which starts again.
    pub fn on_started(&mut self, host: HostId) {
        if let Some(consumer) = self.consumers.get(&host).filter(|consumer| !consumer.is_member) {
            for readers in self.progress.values_mut() {
                readers.remove(&consumer.reader);
            }
        }
    }

    /// Counts those of a partition's records that its readers have not finished.
    pub fn finish(&self, log: &LeaderLog<'_>, readable: &[(Offset, Value)], totals: &mut Totals) {
        for (reader, progress) in self.progress.get(log.partition).into_iter().flatten() {
            // Only a group is meant to read what the log has before its first position.
            let start =
                if progress.is_group { progress.start.min(log.offsets.start) } else { progress.start };
            let has_finished = |record: &(Offset, Value)| {
                progress.deliveries.contains_key(&record.1) && !progress.unfinished.contains(record)
            };
            for (offset, _) in readable.iter().filter(|record| record.0 >= start && !has_finished(record)) {
                totals.count(
                    reader,
                    if *offset < progress.position { Quantity::Skipped } else { Quantity::Pending },
                );
            }
        }
    }
}

impl Progress {
    fn deliver(
        &mut self,
        at: Instant,
        offset: Offset,
        value: Value,
        consumer: &Consumer,
        writes: &Writes,
        totals: &mut Totals,
    ) {
        self.position = offset + 1;
        let deliveries = self.deliveries.entry(value).or_default();
        *deliveries += 1;
        if *deliveries == 1 {
            let since = writes.sent_at(value).unwrap_or(at).max(self.advanced);
            totals.waited(&consumer.reader, Quantity::NoReadsMs, since, at);
            self.advanced = at;
            if consumer.has_work {
                self.unfinished.insert((offset, value));
            }
        } else if *deliveries == 2 && consumer.is_member {
            totals.count(&consumer.reader, Quantity::Redelivered);
        }
    }
}
