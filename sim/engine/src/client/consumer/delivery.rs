//! What was fetched becomes what the application is given (`FetchCollector`).

use broker::defects::Defect;
use broker::ids::{LeaderEpoch, NO_EPOCH, Offset, TopicPartition};
use broker::time::Instant;

use super::fetcher::Consumer;
use super::position::Stage;
use super::reader::read;
use crate::history::HistoryEvent;
use crate::host::Outputs;

/// Records of one partition that one poll returned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Polled {
    /// Of which partition.
    pub partition: TopicPartition,
    /// The offset of the first of them.
    pub first: Offset,
    /// The offset after the last of them: what is committed when they are processed.
    pub next: Offset,
    /// The leader epoch of the last of them.
    pub leader_epoch: LeaderEpoch,
    /// How many they are.
    pub count: usize,
    /// The record batches among which they are.
    pub batches: bytes::Bytes,
}

impl Consumer {
    /// Delivers only when it is asked to ([`Consumer::poll`]), not at once. Before the first step.
    pub fn wait_for_polls(&mut self) {
        self.is_polled = true;
    }

    /// Asks for more: only an application that polls does (`sendFetches`), or the next fetch would go out without what it is
    /// about to take.
    pub fn fetch(&mut self, now: Instant, out: &mut Outputs) {
        self.pump(now, out);
        self.ask_records(now, out);
    }

    /// Delivers what was fetched, at most `limit` records, the partition first that was fetched first.
    pub fn poll(&mut self, limit: usize, now: Instant, out: &mut Outputs) -> Vec<Polled> {
        let (mut polled, mut left) = (Vec::new(), limit);
        let mut paused = Vec::new();
        while let Some(number) = self.fetched.front().copied().filter(|_| left > 0) {
            let is_paused = self.positions.get(&number).is_some_and(|position| position.is_paused);
            if !is_paused {
                let one = self.deliver(number, left, now, out);
                left -= one.as_ref().map_or(0, |one| one.count);
                polled.extend(one);
            }
            if self.positions.get(&number).is_none_or(|position| position.fetched.is_none() || is_paused) {
                self.fetched.pop_front();
            }
            paused.extend(is_paused.then_some(number));
        }
        paused.into_iter().rev().for_each(|number| self.fetched.push_front(number));
        polled
    }

    /// Has it delivered all that it was told the partition has?
    pub fn is_at_end(&self, number: i32) -> bool {
        self.positions.get(&number).is_some_and(|position| (0..=position.offset).contains(&position.end))
    }

    /// Delivers at most `limit` records of a partition. What is left of its fetch waits for the next poll.
    fn deliver(&mut self, number: i32, limit: usize, now: Instant, out: &mut Outputs) -> Option<Polled> {
        let (partition, known) = (self.name(number), self.cluster.metadata().last_id(&self.topic));
        let position = self.positions.get_mut(&number).filter(|position| position.stage == Stage::Fetch)?;
        let fetched = position.fetched.take()?;
        let (records, result) = read(position, &fetched, self.config.check_crcs, limit);
        if records.len() == limit && self.defects.has(Defect::RestOfFetchSkipped) {
            _ = read(position, &fetched, self.config.check_crcs, usize::MAX);
        }
        if self.defects.has(Defect::NoPositionValidation) {
            position.offset_epoch = NO_EPOCH;
        }
        let other_topic = fetched.topic_id.filter(|topic_id| Some(*topic_id) != known);
        let batches = fetched.records.clone();
        if records.len() == limit && result.is_ok() {
            position.fetched = Some(fetched);
        } else {
            self.changed.insert(number);
        }
        let polled = records.first().map(|(first, _)| Polled {
            partition: partition.clone(),
            first: *first,
            next: position.offset,
            leader_epoch: position.offset_epoch,
            count: records.len(),
            batches,
        });
        if polled.is_some() {
            if let Some(topic_id) = other_topic {
                out.history.push(HistoryEvent::FromOtherTopic { partition: partition.clone(), topic_id });
            }
            out.history.push(HistoryEvent::Polled { partition, records });
        }
        if result.is_err() {
            self.damaged += 1;
            self.back_off(number, now);
        } else {
            self.say_caught_up(number, out);
        }
        polled
    }
}
