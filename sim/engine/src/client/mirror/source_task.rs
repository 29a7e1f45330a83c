//! Copies the records of some partitions, and stores the last copied offsets (`MirrorSourceTask` within
//! `WorkerSourceTask` or `ExactlyOnceWorkerSourceTask`).
//!
//! Differs from Kafka: a source task has one consumer for each topic, and `max.poll.records` applies to each.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::defects::Defect;
use broker::ids::{NO_EPOCH, Offset, TopicPartition};
use broker::log::readable_batches;
use broker::time::{Instant, earliest};
use broker::timing::Periodic;
use broker::wire::ClientError;
use bytes::Bytes;
use plan::config::MirrorConfig;
use plan::history::{CopiedRecord, HistoryEvent, MirrorEvent, TaskError, Value};

use super::admin::MAX_BACKOFF;
use super::internal_topics::{
    self, PartitionKey, TopicReader, TopicWriter, encode, key_of, partition_of, worker_producer,
};
use super::node::{Client, Context};
use super::syncs::SyncWriter;
use super::translation::OffsetPair;
use super::worker::WorkerHandle;
use crate::client::{Consumer, NewRecord, Producer, SendError, TransactionStage};

type TaskResult<T = ()> = Result<T, TaskError>;

/// A record that was passed to the producer.
struct Submitted {
    upstream: Offset,
    value: Value,
    is_acknowledged: bool,
}

/// The progress of one partition (`SubmittedRecords`).
struct Progress {
    source: TopicPartition,
    copy: TopicPartition,
    /// The records from the first unacknowledged one on. The producer knows them by consecutive ids.
    submitted: VecDeque<Submitted>,
    first_id: u64,
    /// The offset up to which all records are acknowledged, if it has not been stored yet.
    unstored: Option<Offset>,
}

impl Progress {
    fn record(&mut self, id: Value) -> &mut Submitted {
        &mut self.submitted[(id.0 - self.first_id) as usize]
    }
}

/// The records of one partition that a poll has returned, and the batches that contain them.
struct Fetched {
    index: usize,
    records: Vec<(Offset, Value)>,
    batches: Bytes,
}

struct SourceTask<'a> {
    context: &'a Context,
    partitions: Vec<Progress>,
    /// The index in `partitions` of each source partition, and of each copy.
    by_source: VecMap<TopicPartition, usize>,
    by_copy: VecMap<TopicPartition, usize>,
    /// Each consumer, and whether it must be polled even without input.
    consumers: Vec<(Client<Consumer>, bool)>,
    producer: Client<Producer>,
    syncs: SyncWriter,
    positions_topic: Arc<str>,
    /// The writer of positions; `None` if they are part of the transactions.
    positions: Option<TopicWriter<PartitionKey, Offset>>,
    flush_at: Instant,
    /// The acknowledged records of the open transaction.
    uncommitted: Vec<(usize, OffsetPair)>,
    /// The last offset of each partition in the open transaction.
    uncommitted_positions: Vec<(usize, Offset)>,
    error: Option<TaskError>,
}

/// Runs a task until it fails or is stopped.
pub(super) async fn run(
    context: &Context,
    worker: &WorkerHandle,
    task: usize,
    partitions: &[TopicPartition],
) {
    let error = match context.until_stopped(SourceTask::start(context, worker, task, partitions)).await {
        None => return,
        Some(Err(error)) => Some(error),
        Some(Ok(mut running)) => {
            let result = context.until_stopped(running.copy()).await;
            running.close().await;
            result.and_then(Result::err)
        }
    };
    context.report(MirrorEvent::TaskStopped { task: task as u32, error });
}

/// Fences the producers of all tasks that may have run before.
pub(super) async fn fence_all(context: &Context) {
    for task in 0..context.config.max_tasks {
        while create_producer(context, task).await.is_err() {
            context.sleep(MAX_BACKOFF).await;
        }
    }
}

/// Creates a task's producer. In exactly-once mode that fences the last one and ends its transaction.
async fn create_producer(context: &Context, task: usize) -> TaskResult<Client<Producer>> {
    let id = if context.config.is_exactly_once {
        Some(MirrorConfig::transactional_id(&context.source.alias, task))
    } else {
        None
    };
    let mut producer = context.producer(&context.target, context.config.producer.clone(), id.as_deref());
    producer.call(Producer::pump);
    while producer.inner.transaction() == Some(TransactionStage::Starting) {
        context.wait(producer.inner.next_deadline()).await;
        producer.handle_input(Producer::next_deadline, Producer::step);
        error_of(&producer).map_or(Ok(()), Err)?;
    }
    Ok(producer)
}

fn error_of(producer: &Client<Producer>) -> Option<TaskError> {
    let text = match producer.inner.transaction() {
        Some(TransactionStage::Fenced) => Some(producer.inner.fatal_error().to_string()),
        Some(TransactionStage::Failed) => Some("TransactionAbortableException".to_owned()),
        _ => producer.fatal_error.clone(),
    };
    text.map(TaskError::from)
}

impl<'a> SourceTask<'a> {
    async fn start(
        context: &'a Context,
        worker: &WorkerHandle,
        task: usize,
        partitions: &[TopicPartition],
    ) -> TaskResult<Self> {
        let config = &context.config;
        let producer = create_producer(context, task).await?;
        if config.is_exactly_once {
            // A task that was replaced before it had a producer has not been fenced.
            worker.confirm_assignment(context).await;
        }
        let topic = config.positions_topic(&context.source.alias);
        let mut stored: VecMap<PartitionKey, Offset> = VecMap::new();
        for (partition, offset) in TopicReader::new(context, topic.clone()).read_to_end().await {
            stored.insert(partition, offset);
        }
        let has_writer = !config.is_exactly_once || context.defects.has(Defect::PositionOutsideTransaction);
        let mut source_task = SourceTask {
            context,
            partitions: Vec::new(),
            by_source: VecMap::new(),
            by_copy: VecMap::new(),
            consumers: Vec::new(),
            producer,
            syncs: SyncWriter::new(context, partitions),
            positions_topic: topic.name.as_str().into(),
            positions: has_writer.then(|| TopicWriter::new(context, topic, worker_producer())),
            flush_at: context.next_run(Periodic::MirrorOffsetFlush, config.offset_flush_interval),
            uncommitted: Vec::new(),
            uncommitted_positions: Vec::new(),
            error: None,
        };
        let mut partitions: Vec<_> = partitions
            .iter()
            .map(|partition| (partition.clone(), stored.get(&key_of(partition)).copied()))
            .collect();
        for topic in partitions.chunk_by(|left, right| left.0.topic == right.0.topic) {
            source_task.add_topic(topic);
        }
        partitions.retain(|(partition, _)| !config.is_heartbeats_topic(&partition.topic));
        context.report(MirrorEvent::TaskStarted { task: task as u32, partitions });
        Ok(source_task)
    }

    /// Adds the partitions of one topic, each with its stored offset.
    fn add_topic(&mut self, partitions: &[(TopicPartition, Option<Offset>)]) {
        let context = self.context;
        let topic = &partitions[0].0.topic;
        let mut consumer = context.consumer(&context.source, context.config.consumer.clone(), topic.clone());
        let remote_topic: Arc<str> = context.remote_topic(topic).into();
        for (source, stored) in partitions.iter().cloned() {
            let next = stored.map(|offset| (offset + 1, NO_EPOCH));
            consumer.call(|consumer, _, out| consumer.assign(source.partition, next, out));
            let copy = TopicPartition::new(remote_topic.clone(), source.partition);
            self.by_source.insert(source.clone(), self.partitions.len());
            self.by_copy.insert(copy.clone(), self.partitions.len());
            self.partitions.push(Progress {
                source,
                copy,
                submitted: VecDeque::new(),
                first_id: 0,
                unstored: None,
            });
        }
        self.consumers.push((consumer, true));
    }

    /// Copies records until an error occurs. In exactly-once mode each poll is one transaction.
    async fn copy(&mut self) -> TaskResult {
        self.handle_producers();
        loop {
            let polled = self.poll()?;
            if polled.is_empty() {
                let deadline =
                    self.consumers.iter().filter_map(|(consumer, _)| consumer.inner.next_deadline()).min();
                self.wait(deadline).await?;
                continue;
            }
            self.producer.call(|producer, _, out| producer.begin(out));
            for fetched in &polled {
                self.submit(fetched).await?;
            }
            if self.context.config.is_exactly_once {
                self.commit(&polled).await?;
            } else {
                self.producer.call(Producer::pump);
                self.handle_producers();
            }
        }
    }

    fn poll(&mut self) -> TaskResult<Vec<Fetched>> {
        self.error.clone().map_or(Ok(()), Err)?;
        let limit = self.context.config.consumer.max_poll_records as usize;
        let mut all = Vec::new();
        for (consumer, has_more) in &mut self.consumers {
            if !consumer.handle_input(Consumer::next_deadline, Consumer::step) && !*has_more {
                continue;
            }
            let polled = consumer.call(|consumer, now, out| consumer.poll(limit, now, out));
            consumer.call(Consumer::fetch);
            consumer.fatal_error.take().map_or(Ok(()), Err)?;
            *has_more = polled.iter().map(|records| records.count).sum::<usize>() == limit;
            // Each fetch of a partition has its own event.
            let mut fetches: VecMap<_, _> = polled
                .into_iter()
                .map(|records| {
                    (records.partition, [records.batches].into_iter().chain(records.later_batches))
                })
                .collect();
            for event in consumer.out.history.drain(..) {
                match event {
                    HistoryEvent::Positioned { partition, offset, reason } => {
                        let topic = partition.topic.clone();
                        self.context
                            .report_about(&topic, MirrorEvent::Positioned { partition, offset, reason });
                    }
                    HistoryEvent::Polled { partition, records, .. } => {
                        let index = self.by_source[&partition];
                        let batches = fetches.get_mut(&partition).and_then(Iterator::next);
                        all.extend(batches.map(|batches| Fetched { index, records, batches }));
                    }
                    _ => {}
                }
            }
        }
        Ok(all)
    }

    /// Passes records to the producer, with their keys, values, headers and timestamps.
    async fn submit(&mut self, Fetched { index, records, batches: bytes }: &Fetched) -> TaskResult {
        let Progress { source, copy, .. } = &self.partitions[*index];
        let with_ids: Vec<_> = records.iter().copied().filter(|(_, value)| *value != Value::NONE).collect();
        if !with_ids.is_empty() {
            self.context.report_about(
                &source.topic,
                MirrorEvent::Read { partition: source.clone(), records: with_ids },
            );
        }
        let copy = copy.clone();
        let mut rest = &records[..];
        let mut now = self.context.now();
        for batch in readable_batches(bytes.clone()) {
            let Some((first, _)) = rest.first() else { break };
            if batch.header.next_offset() <= *first {
                continue;
            }
            for record in batch.records() {
                let (Ok(record), Some(&(upstream, value))) = (record, rest.first()) else { break };
                if record.offset != upstream {
                    continue;
                }
                let source = &mut self.partitions[*index];
                let id = Value(source.first_id + source.submitted.len() as u64);
                source.submitted.push_back(Submitted { upstream, value, is_acknowledged: false });
                let timestamp_ms = record.timestamp;
                let headers = Some(&record.headers[..]);
                let record = NewRecord { id, timestamp_ms, key: record.key, value: record.value, headers };
                now = self.send(&copy, record, now).await?;
                rest = &rest[1..];
            }
        }
        Ok(())
    }

    /// Sends a record, waiting up to `max.block.ms` for metadata or memory. Returns the time afterwards.
    async fn send(
        &mut self,
        to: &TopicPartition,
        record: NewRecord<'_>,
        start: Instant,
    ) -> TaskResult<Instant> {
        let mut now = start;
        loop {
            let Client { inner, out, .. } = &mut self.producer;
            match inner.send_to_partition(now, &to.topic, Some(to.partition), record, out) {
                Ok(_) => return Ok(now),
                Err(SendError::RecordTooLarge { .. }) => return Err(ClientError::RecordTooLarge.into()),
                Err(error) if !error.would_block() => return Err(error.to_string().into()),
                Err(_) => self.producer.call(Producer::pump),
            }
            let end = start + self.context.config.producer.max_block;
            if now >= end {
                return Err(ClientError::Timeout.into());
            }
            self.wait(Some(end)).await?;
            now = self.context.now();
        }
    }

    /// Adds the positions after a poll to its transaction, and commits it.
    async fn commit(&mut self, polled: &[Fetched]) -> TaskResult {
        let to = TopicPartition::new(self.positions_topic.clone(), 0);
        for Fetched { index, records, .. } in polled {
            let Some(&(offset, _)) = records.last() else { continue };
            self.uncommitted_positions.push((*index, offset));
            if self.positions.is_none() {
                let key = encode(&key_of(&self.partitions[*index].source));
                let value = encode(&offset);
                let now = self.context.now();
                self.send(&to, internal_topics::record(0, &key, &value, now), now).await?;
            }
        }
        self.producer.call(Producer::commit);
        while self.producer.inner.transaction() != Some(TransactionStage::Ready) {
            self.wait(None).await?;
        }
        Ok(())
    }

    /// Waits for input or `deadline`, and does what Kafka's background threads do.
    async fn wait(&mut self, deadline: Option<Instant>) -> TaskResult {
        let positions = self.positions.as_ref().and_then(TopicWriter::next_deadline);
        let deadlines = [
            self.producer.inner.next_deadline(),
            self.syncs.writer.next_deadline(),
            positions,
            Some(self.flush_at),
        ];
        self.context.wait(deadlines.into_iter().fold(deadline, earliest)).await;
        self.handle_producers();
        self.error.clone().map_or(Ok(()), Err)
    }

    fn handle_producers(&mut self) {
        self.producer.handle_input(Producer::next_deadline, Producer::step);
        let mut events = std::mem::take(&mut self.producer.out.history);
        for event in events.drain(..) {
            self.on_producer_event(event);
        }
        self.producer.out.history = events;
        self.error = self.error.take().or_else(|| error_of(&self.producer));
        if self.flush_at <= self.context.now() {
            self.flush();
        }
        self.syncs.poll();
        for (key, offset) in self.positions.iter_mut().flat_map(TopicWriter::poll) {
            self.context
                .report_about(&key.0, MirrorEvent::PositionStored { partition: partition_of(&key), offset });
        }
    }

    fn on_producer_event(&mut self, event: HistoryEvent) {
        match event {
            HistoryEvent::Acked { partition, base_offset, values, .. } => {
                let Some(&index) = self.by_copy.get(&partition) else { return };
                self.on_acknowledged(index, base_offset, &values);
            }
            HistoryEvent::Retried { partition, records: (first, last), error } => {
                let Some(&index) = self.by_copy.get(&partition) else { return };
                let source = &mut self.partitions[index];
                let upstream = (source.record(first).upstream, source.record(last).upstream);
                let event = MirrorEvent::Retried { partition: source.source.clone(), upstream, error };
                self.context.report_about(&source.source.topic, event);
            }
            HistoryEvent::Failed { partition, error, setting, values, .. } => {
                let text =
                    error.to_string() + &setting.map(|setting| format!(" ({setting})")).unwrap_or_default();
                let error = TaskError { of_send: Some(error), text };
                self.error.get_or_insert_with(|| error.clone());
                let Some((&index, ends)) =
                    self.by_copy.get(&partition).zip(values.first().zip(values.last()))
                else {
                    return;
                };
                let source = &mut self.partitions[index];
                let upstream = (source.record(*ends.0).upstream, source.record(*ends.1).upstream);
                let event = MirrorEvent::BatchFailed { partition: source.source.clone(), upstream, error };
                self.context.report_about(&source.source.topic, event);
            }
            HistoryEvent::TransactionEnded { is_committed: Some(true) } => self.on_committed(),
            HistoryEvent::TransactionEnded { .. } => {
                self.error.get_or_insert_with(|| {
                    error_of(&self.producer).unwrap_or("TransactionAbortedException".to_owned().into())
                });
            }
            _ => {}
        }
    }

    /// Handles an acknowledged batch. Without a base offset (`acks=0`) it gives no offset syncs.
    fn on_acknowledged(&mut self, index: usize, base_offset: Option<Offset>, ids: &[Value]) {
        let source = &mut self.partitions[index];
        let is_exactly_once = self.context.config.is_exactly_once;
        let mut copied = Vec::with_capacity(ids.len());
        for (id, place) in ids.iter().zip(0..) {
            let record = source.record(*id);
            record.is_acknowledged = true;
            let Submitted { upstream, value, .. } = *record;
            copied.extend(base_offset.map(|base| CopiedRecord { upstream, downstream: base + place, value }));
        }
        while let Some(first) = source.submitted.front().filter(|first| first.is_acknowledged) {
            if !is_exactly_once {
                source.unstored = Some(first.upstream);
            }
            source.submitted.pop_front();
            source.first_id += 1;
        }
        let records: Vec<_> = copied.iter().copied().filter(|record| record.value != Value::NONE).collect();
        if !records.is_empty() {
            self.context.report_about(
                &source.source.topic,
                MirrorEvent::Copied { partition: source.source.clone(), records },
            );
        }
        for CopiedRecord { upstream, downstream, .. } in copied {
            let pair = OffsetPair { upstream, downstream };
            if is_exactly_once {
                self.uncommitted.push((index, pair))
            } else {
                self.syncs.on_copied(index, pair)
            }
        }
    }

    /// Handles a committed transaction, which counts as an offset flush.
    fn on_committed(&mut self) {
        for (index, offset) in self.uncommitted_positions.drain(..) {
            let Progress { source, unstored, .. } = &mut self.partitions[index];
            match self.positions {
                Some(_) => *unstored = Some(offset),
                None => self.context.report_about(
                    &source.topic,
                    MirrorEvent::PositionStored { partition: source.clone(), offset },
                ),
            }
        }
        for (index, pair) in self.uncommitted.drain(..) {
            self.syncs.on_copied(index, pair);
        }
        self.syncs.flush();
    }

    /// Queues the positions that have changed and the delayed offset syncs.
    fn flush(&mut self) {
        self.flush_at =
            self.context.next_run(Periodic::MirrorOffsetFlush, self.context.config.offset_flush_interval);
        self.syncs.flush();
        let Some(writer) = &mut self.positions else { return };
        for source in &mut self.partitions {
            let unacknowledged = if self.context.defects.has(Defect::PositionBeforeAcknowledgement) {
                source.submitted.back()
            } else {
                None
            };
            if let Some(offset) = unacknowledged.map(|last| last.upstream).or(source.unstored.take()) {
                writer.write(key_of(&source.source), offset);
            }
        }
    }

    /// Waits for the submitted records or the end of the transaction, and then flushes a last time.
    async fn close(&mut self) {
        use TransactionStage::{Aborting, Committing};
        self.consumers.clear();
        self.producer.inner.close();
        self.producer.call(Producer::abort);
        self.wait_while(|task| {
            !task.producer.inner.is_idle()
                || matches!(task.producer.inner.transaction(), Some(Aborting | Committing))
        })
        .await;
        self.flush();
        self.wait_while(|task| {
            task.syncs.writer.pending() + task.positions.as_ref().map_or(0, TopicWriter::pending) > 0
        })
        .await;
    }

    /// Waits while a condition holds, for at most `offset.flush.timeout.ms`, and despite errors.
    async fn wait_while(&mut self, is_busy: fn(&Self) -> bool) {
        let end = self.context.now() + self.context.config.offset_flush_timeout;
        self.handle_producers();
        while is_busy(self) && self.context.now() < end {
            _ = self.wait(Some(end)).await;
        }
    }
}
