//! Per-partition queues of batches (`RecordAccumulator`).
//!
//! A batch is either queued or in flight; it counts against `buffer.memory` until it completes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, TopicPartition};
use broker::log::HEADER_BYTES;
use broker::time::{Duration, Instant, earliest};
use plan::history::Value;

use super::batch::{BATCH_ID_STEP, BatchId, NewRecord, ProducerBatch};

#[derive(Debug, Default)]
struct PartitionQueue {
    queued: VecDeque<BatchId>,
    in_flight: usize,
}

impl PartitionQueue {
    /// Returns how many batches are due by this time, if the queue is in that order.
    fn due_until(&self, time: Instant, batches: &BTreeMap<BatchId, ProducerBatch>) -> usize {
        let is_due = |batch: &ProducerBatch| batch.retry_at.unwrap_or(batch.created_at) <= time;
        self.queued.partition_point(|id| batches.get(id).is_some_and(is_due))
    }
}

/// All unfinished batches of one producer.
#[derive(Debug)]
pub(super) struct Accumulator {
    /// Whether each queue is in the order in which its batches are due, so that none waits for the retry of another.
    pub(super) is_ordered_by_due_time: bool,
    batch_size: usize,
    linger: Duration,
    buffer_memory: u64,
    used_memory: u64,
    is_exhausted: bool,
    is_closing: bool,
    is_flushing: bool,
    next_id: BatchId,
    queues: VecMap<TopicPartition, PartitionQueue>,
    batches: BTreeMap<BatchId, ProducerBatch>,
    /// The creation time and the id of each batch.
    by_age: BTreeSet<(Instant, BatchId)>,
}

impl Accumulator {
    pub(super) fn new(batch_size: usize, linger: Duration, buffer_memory: u64) -> Self {
        Accumulator {
            is_ordered_by_due_time: false,
            batch_size,
            linger,
            buffer_memory,
            used_memory: 0,
            is_exhausted: false,
            is_closing: false,
            is_flushing: false,
            next_id: 0,
            queues: VecMap::new(),
            batches: BTreeMap::new(),
            by_age: BTreeSet::new(),
        }
    }

    /// Returns the records of the queued batches that were never sent, or were rejected at every attempt.
    pub(super) fn unsent(&self) -> impl Iterator<Item = Value> {
        let unsent = self.batches.values().filter(|batch| !batch.is_in_flight && !batch.is_uncertain);
        unsent.flat_map(|batch| batch.values.iter().copied())
    }

    /// Appends a record to its partition's last batch, or to a new one. Returns whether that batch is now
    /// full, or `None` if `buffer.memory` is exhausted.
    pub(super) fn append(
        &mut self,
        partition: &TopicPartition,
        record: NewRecord,
        now: Instant,
    ) -> Option<bool> {
        let size = record.size_bound();
        if !self.queues.contains_key(partition) {
            self.queues.insert(partition.clone(), PartitionQueue::default());
        }
        let queue = self.queues.get_mut(partition)?;
        let last = queue.queued.back().and_then(|id| self.batches.get_mut(id));
        if let Some(batch) = last.filter(|batch| batch.can_fit(size, self.batch_size)) {
            batch.append(record, now);
            return Some(batch.size_bytes >= self.batch_size);
        }
        let memory = self.batch_size.max(HEADER_BYTES + size) as u64;
        if self.used_memory + memory > self.buffer_memory {
            self.is_exhausted = true;
            return None;
        }
        self.used_memory += memory;
        let mut batch = ProducerBatch::new(self.next_id, partition.clone(), memory, now);
        self.next_id += BATCH_ID_STEP;
        batch.append(record, now);
        let is_full = batch.size_bytes >= self.batch_size;
        let at = if self.is_ordered_by_due_time {
            queue.due_until(now, &self.batches)
        } else {
            queue.queued.len()
        };
        queue.queued.insert(at, batch.id);
        self.insert(batch);
        Some(is_full)
    }

    /// Appends up to `limit` copies of the last record of a partition, without filling its batch. Returns their number.
    pub(super) fn repeat(&mut self, partition: &TopicPartition, record: NewRecord, limit: u64) -> u64 {
        let last = self.queues.get(partition).and_then(|queue| self.batches.get_mut(queue.queued.back()?));
        let Some(batch) = last else { return 0 };
        let capacity = self.batch_size.saturating_sub(batch.size_bytes + 1) / record.size_bound();
        let count = limit.min(capacity as u64);
        batch.repeat(record, count as usize);
        count
    }

    fn insert(&mut self, batch: ProducerBatch) {
        self.by_age.insert((batch.created_at, batch.id));
        self.batches.insert(batch.id, batch);
    }

    /// Disables lingering permanently, so that queued batches are sent at once.
    pub(super) fn close(&mut self) {
        self.is_closing = true;
    }

    /// Starts or ends a flush, during which batches do not linger (`beginFlush`).
    pub(super) fn flush(&mut self, is_flushing: bool) {
        self.is_flushing = is_flushing;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns the number of unfinished records, and their size in bytes.
    pub(super) fn queued(&self) -> (usize, usize) {
        self.batches.values().fold((0, 0), |(records, bytes), batch| {
            (records + batch.values.len(), bytes + batch.size_bytes.saturating_sub(HEADER_BYTES))
        })
    }

    /// Stops reserving `batch.size` bytes of `buffer.memory` for each batch.
    pub(super) fn remove_memory_limit(&mut self) {
        self.buffer_memory = u64::MAX;
    }

    /// Returns the number of unfinished batches.
    pub(super) fn len(&self) -> usize {
        self.batches.len()
    }

    pub(super) fn get(&self, id: BatchId) -> Option<&ProducerBatch> {
        self.batches.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: BatchId) -> Option<&mut ProducerBatch> {
        self.batches.get_mut(&id)
    }

    /// Returns the number of a partition's batches that wait to be sent.
    pub(super) fn queue_len(&self, partition: &TopicPartition) -> usize {
        self.queues.get(partition).map_or(0, |queue| queue.queued.len())
    }

    /// Returns the first queued batch of a partition.
    pub(super) fn head(&self, partition: &TopicPartition) -> Option<&ProducerBatch> {
        self.batches.get(self.queues.get(partition)?.queued.front()?)
    }

    /// Returns the partitions whose first batch can be sent now.
    pub(super) fn ready(&self, now: Instant) -> Vec<TopicPartition> {
        let is_ready = |queue: &PartitionQueue| self.ready_at(queue).is_some_and(|at| at <= now);
        self.queues
            .iter()
            .filter(|(_, queue)| is_ready(queue))
            .map(|(partition, _)| partition.clone())
            .collect()
    }

    fn ready_at(&self, queue: &PartitionQueue) -> Option<Instant> {
        let head = self.batches.get(queue.queued.front()?)?;
        if let Some(retry_at) = head.retry_at {
            return Some(retry_at);
        }
        let is_full = queue.queued.len() > 1 || head.size_bytes >= self.batch_size;
        let is_at_once =
            is_full || self.is_closing || self.is_flushing || self.is_exhausted || head.attempts > 0;
        Some(if is_at_once { head.created_at } else { head.created_at + self.linger })
    }

    /// Returns whether a batch of this partition is in flight.
    pub(super) fn is_in_flight(&self, partition: &TopicPartition) -> bool {
        self.queues.get(partition).is_some_and(|queue| queue.in_flight > 0)
    }

    /// Dequeues the first batch of a partition and marks it as in flight.
    pub(super) fn take(&mut self, partition: &TopicPartition) -> Option<&mut ProducerBatch> {
        let queue = self.queues.get_mut(partition)?;
        let batch = self.batches.get_mut(&queue.queued.pop_front()?)?;
        queue.in_flight += 1;
        batch.is_in_flight = true;
        batch.attempts += 1;
        batch.retry_at = None;
        // The broker now sees the new sequences, so a gap reported from here on is real.
        batch.is_sequence_reset = false;
        Some(batch)
    }

    /// Re-enqueues a batch. Unless the queue is ordered by due time, it goes in the order of creation if it has a
    /// sequence or with `keeps_order`, otherwise at the front.
    pub(super) fn reenqueue(&mut self, id: BatchId, keeps_order: bool, retry_at: Instant) {
        let Some(batch) = self.batches.get_mut(&id) else { return };
        let Some(queue) = self.queues.get_mut(&batch.partition) else { return };
        batch.retry_at = Some(retry_at);
        if batch.is_in_flight {
            batch.is_in_flight = false;
            queue.in_flight -= 1;
        }
        // Ids increase with sequences, even across a sequence reset: both follow the order of creation.
        let is_ordered = keeps_order || batch.identity.is_some();
        let at = if self.is_ordered_by_due_time {
            queue.due_until(retry_at, &self.batches)
        } else {
            queue.queued.iter().take_while(|queued| is_ordered && **queued < id).count()
        };
        queue.queued.insert(at, id);
    }

    /// Splits a batch that is too large for its topic, re-enqueues the parts and returns their ids.
    pub(super) fn split(&mut self, id: BatchId, now: Instant) -> Vec<BatchId> {
        let Some(whole) = self.remove(id) else { return Vec::new() };
        let parts = whole.split(self.batch_size);
        let ids: Vec<BatchId> = parts.iter().map(|part| part.id).collect();
        for part in parts.into_iter().rev() {
            self.used_memory += part.memory;
            let id = part.id;
            self.insert(part);
            self.reenqueue(id, false, now);
        }
        ids
    }

    /// Ends the retry backoff of batches whose partition has a newer leader epoch than at their last attempt.
    /// `epoch_of` returns the known epoch (KIP-951, `hasLeaderChangedForTheOngoingRetry`).
    pub(super) fn leaders_changed(
        &mut self,
        epoch_of: impl Fn(&TopicPartition) -> Option<LeaderEpoch>,
        now: Instant,
    ) {
        for batch in self.batches.values_mut() {
            let is_waiting = batch.retry_at.is_some_and(|at| at > now);
            if is_waiting && epoch_of(&batch.partition).is_some_and(|epoch| epoch > batch.leader_epoch) {
                batch.retry_at = Some(now);
            }
        }
    }

    /// Removes a batch, whether it is queued or in flight.
    pub(super) fn remove(&mut self, id: BatchId) -> Option<ProducerBatch> {
        let batch = self.batches.remove(&id)?;
        self.by_age.remove(&(batch.created_at, id));
        if let Some(queue) = self.queues.get_mut(&batch.partition) {
            if batch.is_in_flight {
                queue.in_flight -= 1;
            } else {
                queue.queued.retain(|queued| *queued != id);
            }
        }
        self.used_memory -= batch.memory;
        self.is_exhausted = false;
        Some(batch)
    }

    /// Removes and returns the oldest batch, if it has at least this age. With `is_by_record`, the younger records of a
    /// batch that was never sent stay queued.
    pub(super) fn take_expired(
        &mut self,
        age: Duration,
        is_by_record: bool,
        now: Instant,
    ) -> Option<ProducerBatch> {
        let (_, id) = *self.by_age.first().filter(|(created_at, _)| now - *created_at >= age)?;
        let batch = self.batches.get_mut(&id)?;
        let oldest = if is_by_record { batch.take_oldest() } else { None };
        let Some(oldest) = oldest else {
            return self.remove(id);
        };
        self.by_age.pop_first();
        self.by_age.insert((batch.created_at, id));
        Some(oldest)
    }

    /// Returns all unfinished batches if `includes_sent`, otherwise only those never sent.
    pub(super) fn unfinished(&self, includes_sent: bool) -> Vec<BatchId> {
        self.batches
            .values()
            .filter(|batch| includes_sent || batch.attempts == 0)
            .map(|batch| batch.id)
            .collect()
    }

    /// Returns the batches of the matching partitions that are not in flight.
    pub(super) fn queued_for(&self, matches: impl Fn(&TopicPartition) -> bool) -> Vec<BatchId> {
        let queues = self.queues.iter().filter(|(partition, _)| matches(partition));
        queues.flat_map(|(_, queue)| queue.queued.iter().copied()).collect()
    }

    /// Returns the creation time of the oldest batch.
    pub(super) fn oldest(&self) -> Option<Instant> {
        self.by_age.first().map(|(created_at, _)| *created_at)
    }

    /// Returns the earliest time after `now` at which a batch becomes ready.
    pub(super) fn next_ready(&self, now: Instant) -> Option<Instant> {
        self.queues
            .values()
            .filter_map(|queue| self.ready_at(queue).filter(|at| *at > now))
            .fold(None, |soonest, at| earliest(soonest, Some(at)))
    }
}
