//! The records that each stream application has received and written, whether or not a log still has them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use broker::collections::{VecMap, sort_by_key};
use broker::ids::{Offset, TopicPartition};
use broker::trace::Observation;
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason, StreamEvent, TaskOutput, Value};
use plan::trace::{EventData, TraceEvent};
use streams::assignor::TaskId;
use streams::format::RawRecord;

use super::{EventView, Model};
use crate::EndOfRun;

/// How far an application has got with an input record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum InputStage {
    Received,
    /// Its offset was added to a transaction that is not known to have committed.
    InTransaction,
    /// A thread that had received it has committed its offset.
    Committed,
}

/// One input record, however often it was delivered.
#[derive(Debug, Clone)]
pub struct ReceivedRecord {
    pub log: usize,
    pub offset: Offset,
    pub id: Value,
    /// What the task was given; `None` if the record never reached one.
    pub content: Option<RawRecord>,
    pub stage: InputStage,
    pub deliveries: u32,
    /// Whether a task began to read at this record.
    pub follows_task_start: bool,
    /// The event of the first delivery that was committed, or else of its first delivery.
    pub applied_at: u64,
    /// The events from its first delivery to its last delivery or commit.
    pub events: RangeInclusive<u64>,
    /// Whether a thread has learned that its commit of this record has succeeded.
    is_acknowledged: bool,
    /// The first event at which a thread has learned the same about another delivery of the record.
    pub committed_again_at: Option<u64>,
}

/// What one thread has received from one partition since it last started at the committed offset.
#[derive(Debug, Clone)]
struct Reading {
    thread: HostId,
    /// Indexes into [`StreamInput::records`], in the order of delivery.
    records: Vec<usize>,
    /// The event of each of these deliveries.
    events: Vec<u64>,
    /// How many of them a coordinator has accepted a commit for.
    accepted: usize,
    /// How many of them are committed.
    committed: usize,
    /// How many of them the thread knows to be committed.
    acknowledged: usize,
}

/// The input of an application from one partition, and from those of deleted topics with its name.
#[derive(Debug, Clone, Default)]
pub struct StreamInput {
    /// The records in the order of their first delivery.
    pub records: Vec<ReceivedRecord>,
    index: BTreeMap<(Offset, Value), usize>,
    readings: Vec<Reading>,
}

impl StreamInput {
    /// Returns the record that was delivered with this offset and identity.
    pub fn get(&self, delivered: &(Offset, Value)) -> Option<&ReceivedRecord> {
        self.index.get(delivered).map(|index| &self.records[*index])
    }

    /// Returns the records in the order in which they have changed the application's state. A thread that starts
    /// again below its first record has received the later ones first.
    pub fn in_applied_order(&self) -> Vec<&ReceivedRecord> {
        let mut records: Vec<_> = self.records.iter().collect();
        sort_by_key(&mut records, |record| (record.applied_at, record.offset));
        records
    }

    fn start_reading(&mut self, thread: HostId) -> usize {
        self.readings.push(Reading {
            thread,
            records: Vec::new(),
            events: Vec::new(),
            accepted: 0,
            committed: 0,
            acknowledged: 0,
        });
        self.readings.len() - 1
    }

    fn deliver(&mut self, thread: HostId, log: usize, records: &[(Offset, Value)], event: u64) {
        let current = self.readings.iter().rposition(|reading| reading.thread == thread);
        let current = current.unwrap_or_else(|| self.start_reading(thread));
        let reading = &mut self.readings[current];
        for &(offset, id) in records {
            let index = *self.index.entry((offset, id)).or_insert(self.records.len());
            if index == self.records.len() {
                self.records.push(ReceivedRecord {
                    log,
                    offset,
                    id,
                    content: None,
                    stage: InputStage::Received,
                    deliveries: 0,
                    follows_task_start: false,
                    applied_at: event,
                    events: event..=event,
                    is_acknowledged: false,
                    committed_again_at: None,
                });
            }
            let record = &mut self.records[index];
            record.deliveries += 1;
            record.follows_task_start |= reading.records.is_empty();
            record.events = *record.events.start()..=event;
            reading.records.push(index);
            reading.events.push(event);
        }
    }

    /// Adds the contents of a thread's last delivery.
    fn add_contents(&mut self, thread: HostId, contents: &[(Offset, RawRecord)]) {
        let Some(reading) = self.readings.iter().rfind(|reading| reading.thread == thread) else { return };
        let mut delivered = reading.records.iter().rev();
        for (offset, content) in contents.iter().rev() {
            if let Some(index) = delivered.find(|index| self.records[**index].offset == *offset) {
                self.records[*index].content = Some(content.clone());
            }
        }
    }

    /// Notes that a thread's commit of this offset has succeeded.
    fn acknowledge(&mut self, thread: HostId, offset: Offset, event: u64) {
        let Some(reading) = self.readings.iter_mut().rfind(|reading| reading.thread == thread) else {
            return;
        };
        for &index in &reading.records[reading.acknowledged..] {
            let record = &mut self.records[index];
            if record.offset >= offset {
                break;
            }
            if record.is_acknowledged {
                record.committed_again_at.get_or_insert(event);
            }
            record.is_acknowledged = true;
            reading.acknowledged += 1;
        }
    }

    /// Advances the records that a commit of this offset covers. Threads commit the offset after their last record.
    /// `is_fetched`: the offset is the result of OffsetFetch, which only confirms an earlier commit.
    fn commit(&mut self, offset: Offset, stage: InputStage, is_fetched: bool, event: u64) {
        for reading in self.readings.iter_mut().rev() {
            let candidates = if is_fetched { &reading.records[..reading.accepted] } else { &reading.records };
            let Some(last) = candidates.iter().rposition(|index| self.records[*index].offset + 1 == offset)
            else {
                continue;
            };
            for delivery in reading.committed..=last {
                let record = &mut self.records[reading.records[delivery]];
                if stage == InputStage::Committed && record.stage < stage {
                    record.applied_at = reading.events[delivery];
                }
                record.stage = record.stage.max(stage);
                record.events = *record.events.start()..=event;
            }
            reading.accepted = reading.accepted.max(last + 1);
            if stage == InputStage::Committed {
                reading.committed = reading.committed.max(last + 1);
            }
            return;
        }
    }
}

/// A record that an application has passed to a producer.
#[derive(Debug, Clone)]
pub struct WrittenRecord {
    pub output: TaskOutput,
    /// The event at which its thread had opened the task. A later owner of the task has a higher one.
    pub owner: u64,
    pub is_acked: bool,
    /// The logs and offsets at which it was acknowledged, or found at the end of the run.
    pub positions: Vec<(usize, Offset)>,
    /// The outcome of its transaction, if the producer has learned it.
    pub is_committed: Option<bool>,
    /// The events from the send to the last response.
    pub events: RangeInclusive<u64>,
}

/// The records of one stream application.
#[derive(Debug, Clone, Default)]
pub struct StreamRecords {
    pub inputs: VecMap<TopicPartition, StreamInput>,
    /// The records of global tables that any instance has received.
    pub global_rows: VecMap<TopicPartition, BTreeSet<(Offset, RawRecord)>>,
    pub written: BTreeMap<Value, WrittenRecord>,
    opened: VecMap<(HostId, TaskId), u64>,
    /// The records of each thread's open transaction.
    transactions: VecMap<HostId, Vec<Value>>,
}

impl StreamRecords {
    fn input(&mut self, partition: &TopicPartition) -> &mut StreamInput {
        self.inputs.entry(partition.clone()).or_default()
    }

    fn on_consumer_event(&mut self, name: &str, thread: HostId, event: &TraceEvent, model: &Model) {
        use PositionReason::{Committed, Sought, Start};
        let EventData::Client(data) = &event.data else { return };
        match data {
            HistoryEvent::Positioned { partition, reason: Start | Committed | Sought, .. } => {
                self.input(partition).start_reading(thread);
            }
            HistoryEvent::Polled { partition, records, .. } => {
                if let Some(log) = model.log_named_by(event, partition) {
                    self.input(partition).deliver(thread, log, records, event.event);
                }
            }
            HistoryEvent::Stream(StreamEvent::Received { partition, records }) => {
                if model.config.streams[name].is_global(&partition.topic) {
                    self.global_rows.entry(partition.clone()).or_default().extend(records.iter().cloned());
                } else {
                    self.input(partition).add_contents(thread, records);
                }
            }
            HistoryEvent::OffsetsCommitted { offsets, .. } => {
                for (partition, offset) in offsets {
                    self.input(partition).commit(*offset, InputStage::Committed, false, event.event);
                    self.input(partition).acknowledge(thread, *offset, event.event);
                }
            }
            HistoryEvent::OffsetsFetched { offsets, .. } => {
                for (partition, offset) in offsets {
                    let reset = model.offset_moves_of(name, partition).next_back();
                    if let Some(offset) = *offset
                        && reset.is_none_or(|reset| reset.offset != Some(offset))
                    {
                        self.input(partition).commit(offset, InputStage::Committed, true, event.event);
                    }
                }
            }
            _ => {}
        }
    }

    fn on_producer_event(&mut self, thread: HostId, event: &TraceEvent, model: &Model) {
        let EventData::Client(data) = &event.data else { return };
        match data {
            HistoryEvent::Stream(StreamEvent::Opened { task }) => {
                self.opened.insert((thread, *task), event.event);
            }
            HistoryEvent::Stream(StreamEvent::Written(outputs)) => {
                for (id, output) in outputs {
                    let record = WrittenRecord {
                        output: output.clone(),
                        owner: self.opened.get(&(thread, output.task)).copied().unwrap_or(0),
                        is_acked: false,
                        positions: Vec::new(),
                        is_committed: None,
                        events: event.event..=event.event,
                    };
                    self.written.insert(*id, record);
                    if let Some(transaction) = self.transactions.get_mut(&thread) {
                        transaction.push(*id);
                    }
                }
            }
            HistoryEvent::Acked { partition, base_offset, values, .. } => {
                let first = model.log_named_by(event, partition).zip(*base_offset);
                for (id, distance) in values.iter().zip(0..) {
                    let Some(record) = self.written.get_mut(id) else { continue };
                    record.is_acked = true;
                    record.positions.extend(first.map(|(log, base)| (log, base + distance)));
                    record.events = *record.events.start()..=event.event;
                }
            }
            HistoryEvent::TransactionBegun => _ = self.transactions.insert(thread, Vec::new()),
            HistoryEvent::TransactionEnded { is_committed } => {
                for id in self.transactions.remove(&thread).unwrap_or_default() {
                    self.written.entry(id).and_modify(|record| record.is_committed = *is_committed);
                }
            }
            _ => {}
        }
    }
}

impl Model {
    /// Returns what a stream application has received and written.
    pub fn stream_records(&self, application: &str) -> Option<&StreamRecords> {
        self.stream_records.get(application)
    }

    /// Returns the log that a client's event means by a partition, which may be that of a deleted topic.
    fn log_named_by(&self, event: &TraceEvent, partition: &TopicPartition) -> Option<usize> {
        match self.event_view(event) {
            EventView::Unchanged => self.log_of(partition),
            _ => self
                .deleted_logs(partition)
                .last()
                .map_or(self.log_of(partition), |log| self.index_of(&log.id)),
        }
    }

    pub(super) fn track_stream_records(&mut self, event: &TraceEvent) {
        let mut all = std::mem::take(&mut self.stream_records);
        if let EventData::Node(Observation::OffsetCommitAccepted { group, partition, offset, .. }) =
            &event.data
            && let Some(records) = all.get_mut(&**group)
            && self.offset_moves().last().is_none_or(|reset| reset.event != event.event)
        {
            // Without a transaction, a thread sends the commit once all its output is acknowledged.
            let is_exactly_once = self.config.streams[&**group].is_exactly_once;
            let stage = if is_exactly_once { InputStage::InTransaction } else { InputStage::Committed };
            records.input(partition).commit(*offset, stage, false, event.event);
        } else if let Some(((name, _), thread)) = self.config.stream_of(event).zip(event.host) {
            let records = all.entry(name.clone()).or_default();
            records.on_consumer_event(name, thread, event, self);
            records.on_producer_event(thread, event, self);
        }
        self.stream_records = all;
    }

    /// Completes the records of stream applications from the final logs, which take precedence over what an
    /// application says that it has received or written.
    pub fn finish_stream_records(&mut self, end: &EndOfRun) {
        for (partition, contents) in end.contents.iter() {
            let Some(log) = self.log_of(partition) else { continue };
            for records in self.stream_records.values_mut() {
                for (offset, id, content) in contents {
                    let Some(id) = id else { continue };
                    if let Some(input) = records.inputs.get_mut(partition)
                        && let Some(index) = input.index.get(&(*offset, *id))
                    {
                        input.records[*index].content = Some(content.clone());
                    }
                    if let Some(record) = records.written.get_mut(id) {
                        record.output.content.clone_from(content);
                        if record.positions.iter().all(|(_, recorded)| recorded != offset) {
                            record.positions.push((log, *offset));
                        }
                    }
                }
            }
        }
    }
}
