//! The thread that keeps an instance's copy of the global tables (`GlobalStreamThread`, KIP-99).
//!
//! Limit (simulation): the store of a global table is in memory, and has the partitions with which the run began.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::io::{Effect, ExitReason, Input};
use broker::time::Instant;
use broker::wire::ClientError;
use plan::history::{HistoryEvent, StreamEvent};
use streams::format::RawRecord;
use streams::{GlobalStores, Position, Store, TopicId};

use super::Application;
use super::changelogs::ChangelogReader;
use super::inputs::received;
use super::tasks::{REPORT_INTERVAL, record_event};
use crate::host::Outputs;

/// The progress in one partition of a global table.
struct Progress {
    topic: TopicId,
    /// The offset after the last record in the store.
    applied: Offset,
    /// The position that was last reported; `None` until the partition is restored.
    reported: Option<Offset>,
}

pub(super) struct GlobalThread {
    application: Arc<Application>,
    reader: ChangelogReader,
    partitions: VecMap<TopicPartition, Progress>,
    /// The earliest time of the next report of the stores' contents.
    report_at: Instant,
}

impl GlobalThread {
    /// Begins to restore all partitions, and adds their empty stores to `stores`.
    pub fn new(
        application: Arc<Application>,
        name: &str,
        seed: u64,
        stores: &mut GlobalStores,
    ) -> GlobalThread {
        let topology = &application.topology;
        let mut reader =
            ChangelogReader::new(&application, topology.global_tables.iter().copied(), name, seed);
        let mut partitions = VecMap::new();
        for &topic in &topology.global_tables {
            stores.insert(topic, vec![Store::default(); application.partitions[topic] as usize]);
            for number in 0..application.partitions[topic] as i32 {
                let partition = TopicPartition::new(topology.topics[topic].name.clone(), number);
                reader.follow(topic, number, Some(0));
                reader.ends.look_up(partition.clone());
                partitions.insert(partition, Progress { topic, applied: 0, reported: None });
            }
        }
        GlobalThread { application, reader, partitions, report_at: Instant::ZERO }
    }

    /// Returns whether the stores have all records that their topics had when the instance started.
    pub fn is_restored(&self) -> bool {
        self.partitions.values().all(|global| global.reported.is_some())
    }

    pub fn step(&mut self, now: Instant, input: &Input, stores: &mut GlobalStores, out: &mut Outputs) {
        let (read, moved) = self.reader.step(now, input, out);
        // An `InvalidOffsetException` ends the instance, whatever its uncaught exception handler says.
        if moved
            .iter()
            .any(|partition| self.partitions.get(partition).is_some_and(|global| global.applied > 0))
        {
            let detail = Some("the position in a global table is invalid");
            let reason = ExitReason::Client { error: ClientError::OffsetOutOfRange, detail };
            return out.effects.push(Effect::Halt { reason });
        }
        for delivery in read {
            record_event(received(&delivery), out);
            let (partition, rows) = delivery;
            for ((next, _), row) in rows.iter() {
                self.apply(&partition, *next, row, stores);
            }
        }
        self.report(now, stores, out);
        self.reader.pump(now, out);
    }

    fn apply(
        &mut self,
        partition: &TopicPartition,
        next: Offset,
        row: &RawRecord,
        stores: &mut GlobalStores,
    ) {
        let Some(global) = self.partitions.get_mut(partition) else { return };
        global.applied = next;
        let topology = &self.application.topology;
        if let Some(record) =
            topology.topics[global.topic].codec.decode(row).filter(|record| !record.key.value.is_null())
        {
            let position = Position { partition: partition.partition, offset: next - 1 };
            store_of(stores, global.topic, partition)
                .put(&topology.script.relations[global.topic].schema.widen(record, position));
        }
    }

    /// Reports the end of each restoration, and after it the changes of the position and of the contents.
    fn report(&mut self, now: Instant, stores: &mut GlobalStores, out: &mut Outputs) {
        let is_due = self.report_at <= now;
        for (partition, global) in &mut self.partitions {
            let position = self.reader.position(global.topic, partition.partition);
            let Some((offset, (end, by))) = position.zip(self.reader.ends.get(partition)) else { continue };
            let is_restoring = global.reported.is_none();
            if global.reported == Some(offset) || is_restoring && offset < end {
                continue;
            }
            global.reported = Some(offset);
            out.history.push(HistoryEvent::CaughtUp { partition: partition.clone(), offset });
            if is_restoring {
                record_event(StreamEvent::RestoredTo { changelog: partition.clone(), end, by }, out);
            }
            if is_restoring || is_due {
                self.report_at = now + REPORT_INTERVAL;
                let changelog = partition.clone();
                let digest = store_of(stores, global.topic, partition).digest();
                record_event(
                    StreamEvent::Holds { changelog, offset: global.applied, digest, is_standby: false },
                    out,
                );
            }
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.reader.next_deadline()
    }
}

fn store_of<'a>(stores: &'a mut GlobalStores, topic: TopicId, partition: &TopicPartition) -> &'a mut Store {
    &mut stores.entry(topic).or_default()[partition.partition as usize]
}
