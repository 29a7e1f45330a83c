//! Delivers fetched records to the application (`FetchCollector`).

use broker::defects::Defect;
use broker::ids::{LeaderEpoch, NO_EPOCH, Offset, TopicPartition};
use broker::time::Instant;
use broker::wire::ClientError;
use plan::history::HistoryEvent;

use super::fetcher::Consumer;
use super::position::Position;
use super::reader::read;
use crate::host::Outputs;

/// Records of one partition that one poll returned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Polled {
    /// The partition that the records come from.
    pub partition: TopicPartition,
    /// The offset of the first record.
    pub first: Offset,
    /// The offset after the last record, which is committed once the records are processed.
    pub next: Offset,
    /// The leader epoch of the last record.
    pub leader_epoch: LeaderEpoch,
    /// The number of records.
    pub count: usize,
    /// The record batches that contain the records; with librdkafka, only those of the first fetch.
    pub batches: bytes::Bytes,
    /// The batches of the further fetches.
    pub later_batches: Vec<bytes::Bytes>,
}

/// Adds records to the result of a poll, which has one entry for each partition.
fn add(polled: &mut Vec<Polled>, more: Polled) {
    match polled.iter_mut().find(|earlier| earlier.partition == more.partition) {
        Some(earlier) => {
            earlier.next = more.next;
            earlier.leader_epoch = more.leader_epoch;
            earlier.count += more.count;
            earlier.later_batches.push(more.batches);
        }
        None => polled.push(more),
    }
}

impl Consumer {
    /// Delivers records only on [`Consumer::poll`] instead of on arrival. Call it before the first step.
    pub fn deliver_on_poll(&mut self) {
        self.is_polled = true;
    }

    /// Sends Fetch requests (`sendFetches`). Call it only when the application polls; otherwise the next
    /// fetch would omit the partitions that are about to be drained.
    pub fn fetch(&mut self, now: Instant, out: &mut Outputs) {
        self.pump(now, out);
        self.send_fetches(now, out);
    }

    /// Delivers at most `limit` fetched records, taking partitions in the order in which they were fetched.
    pub fn poll(&mut self, limit: usize, now: Instant, out: &mut Outputs) -> Vec<Polled> {
        let mut polled = Vec::new();
        let mut left = limit;
        let mut paused = Vec::new();
        while left > 0
            && let Some(number) = self.fetched.front().copied()
        {
            let waiting = self.waiting_fetches(number);
            let is_paused = self.positions.get(&number).is_some_and(|position| position.is_paused);
            if !is_paused {
                let delivered = self.deliver(number, left, now, out);
                left -= delivered.as_ref().map_or(0, |delivered| delivered.count);
                if let Some(delivered) = delivered {
                    add(&mut polled, delivered);
                }
            }
            if is_paused || self.waiting_fetches(number) < waiting.max(1) {
                self.fetched.pop_front();
            }
            if is_paused {
                paused.push(number);
            }
        }
        for number in paused.into_iter().rev() {
            self.fetched.push_front(number);
        }
        polled
    }

    /// Returns the partitions whose fetched records wait for a poll.
    pub fn partitions_with_records(&self) -> impl Iterator<Item = TopicPartition> {
        let numbers = self.fetched.iter().filter(|number| self.waiting_fetches(**number) > 0);
        numbers.map(|number| self.topic_partition(*number))
    }

    /// Returns the number of a partition's fetches that have undelivered records.
    fn waiting_fetches(&self, number: i32) -> usize {
        self.positions.get(&number).map_or(0, |position| position.fetched.len())
    }

    /// Returns whether all records up to the partition's last known end offset have been delivered.
    pub fn is_at_end(&self, number: i32) -> bool {
        self.positions.get(&number).is_some_and(Position::is_at_end)
    }

    /// Delivers at most `limit` records of a partition. The rest of the fetched data is kept for the next
    /// poll.
    fn deliver(&mut self, number: i32, limit: usize, now: Instant, out: &mut Outputs) -> Option<Polled> {
        let partition = self.topic_partition(number);
        let position = self.positions.get_mut(&number).filter(|position| position.is_known())?;
        let fetched = position.fetched.pop_front()?;
        let (records, result) = read(position, &fetched, self.config.check_crcs, limit);
        if records.len() == limit && self.defects.has(Defect::RestOfFetchSkipped) {
            _ = read(position, &fetched, self.config.check_crcs, usize::MAX);
        }
        if !self.library.behaviour().validates_position || self.defects.has(Defect::NoPositionValidation) {
            position.offset_epoch = NO_EPOCH;
        }
        let topic_id = fetched.topic_id;
        let batches = fetched.records.clone();
        let is_exhausted =
            records.len() < limit || fetched.end.is_some_and(|end| end.offset <= position.offset);
        if result.is_err() {
            position.fetched.clear();
        } else if !is_exhausted {
            position.fetched.push_front(fetched);
        }
        if position.fetched.is_empty() {
            self.changed.insert(number);
        }
        self.fetch_lag = self.fetch_lag.max(Some((position.end - position.offset).max(0)));
        let polled = records.first().map(|(first, _)| Polled {
            partition: partition.clone(),
            first: *first,
            next: position.offset,
            leader_epoch: position.offset_epoch,
            count: records.len(),
            batches,
            later_batches: Vec::new(),
        });
        self.update_prefetching(number);
        if polled.is_some() {
            out.history.push(HistoryEvent::Polled { partition, topic_id, records });
        }
        if result.is_err() {
            self.corrupt_responses += 1;
            // The records before the batch are returned first.
            if polled.is_none() {
                self.exception.get_or_insert(ClientError::CorruptRecord);
            }
            self.back_off(number, now);
        } else {
            self.record_caught_up(number, out);
        }
        polled
    }
}
