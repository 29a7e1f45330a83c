//! The input and the output of a stream application, as the reference evaluation needs them.

use std::collections::{BTreeMap, BTreeSet};

use broker::ids::Offset;
use plan::history::Value;
use state::{EndOfRun, InputStage, Model, ReceivedRecord, StreamRecords, StreamSpec, WrittenRecord};
use streams::reference::{Entry, Lineage};
use streams::{Millis, Position, TopicId};

/// One stream application at the end of the run.
#[derive(Clone, Copy)]
pub(super) struct Application<'a> {
    pub name: &'a str,
    pub spec: &'a StreamSpec,
    pub records: &'a StreamRecords,
    pub end: &'a EndOfRun,
    pub model: &'a Model,
}

impl Application<'_> {
    /// Returns whether the results include an input record; `None` if they may include it, wholly or in part.
    pub fn is_processed(&self, record: &ReceivedRecord) -> Option<bool> {
        match record.stage {
            InputStage::Committed => Some(true),
            InputStage::Received if self.spec.is_exactly_once => Some(false),
            _ => None,
        }
    }

    /// Returns whether a record that was written at this position is committed output; `None` if that is not known.
    /// Retention, compaction and deletion do not change that.
    pub fn is_output(&self, id: Value, record: &WrittenRecord, log: usize, offset: Offset) -> Option<bool> {
        let log = self.model.log(log);
        let held = self.end.contents.get(&log.id.partition).map_or(&[][..], Vec::as_slice);
        if log.aborted_between(offset, offset + 1) > 0 {
            Some(false)
        } else if held.binary_search_by_key(&(offset, Some(id)), |(offset, id, _)| (*offset, *id)).is_ok() {
            Some(true)
        } else if log.is_forked_at(offset) {
            Some(false)
        } else if !self.spec.is_exactly_once || offset < log.compacted.end {
            Some(true)
        } else {
            record.is_committed
        }
    }

    /// Returns the processed input by topic and partition, with or without the records that may have been processed.
    pub fn input(&self, with_uncertain: bool) -> Vec<Vec<Vec<Entry>>> {
        let topology = &self.spec.topology;
        let mut logs = vec![Vec::new(); topology.topics.len()];
        for (partition, input) in &self.records.inputs {
            let Some(topic) = topology.find(&partition.topic) else { continue };
            let mut entries = Vec::new();
            let mut has_started = false;
            for received in input.in_applied_order() {
                has_started |= received.follows_task_start;
                if self.is_processed(received).unwrap_or(with_uncertain)
                    && let Some(content) = &received.content
                    && let Some(record) = topology.topics[topic].codec.decode(content)
                {
                    entries.push(Entry {
                        record,
                        position: Position { partition: partition.partition, offset: received.offset },
                        is_from_application: self.records.written.contains_key(&received.id),
                        follows_task_start: std::mem::take(&mut has_started),
                    });
                }
            }
            logs[topic].push(entries);
        }
        for (partition, rows) in &self.records.global_rows {
            let Some(topic) = topology.find(&partition.topic) else { continue };
            let entries = rows.iter().filter_map(|(offset, content)| {
                let record = topology.topics[topic].codec.decode(content)?;
                let position = Position { partition: partition.partition, offset: *offset };
                Some(Entry { record, position, is_from_application: false, follows_task_start: false })
            });
            logs[topic].push(entries.collect());
        }
        logs
    }

    /// Returns the committed output of each topic as one list, in the order of logs and offsets.
    pub fn output(&self) -> Vec<Vec<Vec<Entry>>> {
        let mut committed = BTreeMap::new();
        for (id, record) in &self.records.written {
            for &(log, offset) in &record.positions {
                if self.is_output(*id, record, log, offset) == Some(true) {
                    committed.insert(((log, offset), *id), &record.output);
                }
            }
        }
        let topics = &self.spec.topology.topics;
        let mut logs = vec![vec![Vec::new()]; topics.len()];
        for (((log, offset), _), output) in committed {
            let Some(record) = topics[output.topic].codec.decode(&output.content) else { continue };
            let position = Position { partition: self.model.log(log).id.partition.partition, offset };
            logs[output.topic][0].push(Entry {
                record,
                position,
                is_from_application: true,
                follows_task_start: false,
            });
        }
        logs
    }
}

/// The records of an application by topic and timestamp.
#[derive(Default)]
pub(super) struct RecordIndex<'a> {
    received: BTreeMap<(TopicId, Millis), Vec<&'a ReceivedRecord>>,
    written: BTreeMap<(TopicId, Millis), Vec<(Value, &'a WrittenRecord)>>,
    /// The identities of the input records that are committed.
    pub committed: BTreeSet<Value>,
}

impl<'a> RecordIndex<'a> {
    pub fn new(Application { spec, records, .. }: Application<'a>) -> RecordIndex<'a> {
        let mut index = RecordIndex::default();
        for (partition, input) in &records.inputs {
            let Some(topic) = spec.topology.find(&partition.topic) else { continue };
            for received in &input.records {
                if let Some(content) = &received.content
                    && let Some(record) = spec.topology.topics[topic].codec.decode(content)
                {
                    index.received.entry((topic, record.timestamp)).or_default().push(received);
                }
                if received.stage == InputStage::Committed {
                    index.committed.insert(received.id);
                }
            }
        }
        for (id, record) in &records.written {
            let key = (record.output.topic, record.output.content.timestamp);
            index.written.entry(key).or_default().push((*id, record));
        }
        index
    }

    /// Returns the input records of a lineage.
    pub fn received(&self, lineage: &Lineage) -> Vec<&'a ReceivedRecord> {
        select(&self.received, &lineage.read, lineage)
    }

    /// Returns the written records of a lineage, committed or not.
    pub fn written(&self, lineage: &Lineage) -> Vec<(Value, &'a WrittenRecord)> {
        select(&self.written, &lineage.written, lineage)
    }
}

fn select<T: Copy>(
    all: &BTreeMap<(TopicId, Millis), Vec<T>>,
    topics: &BTreeSet<TopicId>,
    lineage: &Lineage,
) -> Vec<T> {
    let mut selected = Vec::new();
    for topic in topics {
        for times in &lineage.timestamps {
            let found = all.range((*topic, *times.start())..=(*topic, *times.end()));
            selected.extend(found.flat_map(|(_, records)| records));
        }
    }
    selected
}
