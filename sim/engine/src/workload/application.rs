//! What an application does with the records that its consumer gives it.

use std::collections::VecDeque;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};
use scenarios::model::{Ppm, Processing};

use crate::client::{GroupConsumer, Polled};
use crate::history::HistoryEvent;
use crate::host::Outputs;
use crate::plan::{below, sample};
use crate::seed::ChaCha8Rng;

/// Records of one partition that are being worked on.
#[derive(Debug)]
struct Work {
    done_at: Instant,
    records: Polled,
    /// Work on the record with this offset fails.
    fails_at: Option<Offset>,
}

/// Polls, works on what it gets, and commits that if the consumer does not do so by itself (`enable.auto.commit=false`).
/// When a record fails it goes back there, and does again what comes after it.
#[derive(Debug)]
pub(super) struct Application {
    /// `None`: it is done with records as soon as it has them.
    processing: Option<Processing>,
    commits: bool,
    rng: ChaCha8Rng,
    /// What it works on, in the order in which it will be done.
    at_work: VecDeque<Work>,
    /// Of these it wants nothing more before it has done some of what it has.
    paused: Vec<TopicPartition>,
    is_stopping: bool,
}

impl Application {
    /// `commits`: it commits itself what it has done.
    pub fn new(processing: Option<Processing>, commits: bool, rng: ChaCha8Rng) -> Self {
        Application {
            processing,
            commits,
            rng,
            at_work: VecDeque::new(),
            paused: Vec::new(),
            is_stopping: false,
        }
    }

    /// It is to end: it polls no more, and closes its consumer when its work is done.
    pub fn stop(&mut self) {
        self.is_stopping = true;
    }

    /// Does what can be done now.
    pub fn run(&mut self, consumer: &mut GroupConsumer, now: Instant, out: &mut Outputs) {
        self.finish_work(consumer, now, out);
        while self.may_poll(consumer) {
            self.hold_back(consumer);
            let polled = consumer.poll(now, out);
            if polled.is_empty() {
                break;
            }
            self.begin_work(polled, now);
            self.finish_work(consumer, now, out);
        }
        if self.is_stopping && self.at_work.is_empty() && !consumer.is_committing() {
            consumer.close(now, out);
        }
    }

    /// An application that works in the foreground polls when it is done with everything and that is committed.
    fn may_poll(&self, consumer: &GroupConsumer) -> bool {
        let is_free = self.at_work.is_empty() && !(self.commits && consumer.is_committing());
        let polls_on = self.processing.as_ref().is_some_and(|processing| processing.in_background);
        !self.is_stopping && (is_free || polls_on)
    }

    fn begin_work(&mut self, polled: Vec<Polled>, now: Instant) {
        let time = match &self.processing {
            Some(processing) => Duration::from_micros(sample(&processing.time, &mut self.rng)),
            None => Duration::ZERO,
        };
        let before = self.at_work.back().map_or(now, |work| work.done_at);
        for records in polled {
            let fails_at = self.failure(&records);
            self.at_work.push_back(Work { done_at: before.max(now + time), records, fails_at });
        }
    }

    /// The first record on which work will fail.
    fn failure(&mut self, records: &Polled) -> Option<Offset> {
        let Ppm(failures) = self.processing.as_ref().map_or(Ppm(0), |processing| processing.failures);
        if failures == 0 {
            return None;
        }
        let all = u64::from(Ppm::ONE.0);
        let fails = |_: &Offset| below(all, &mut self.rng) < u64::from(failures);
        (records.first..records.first + records.count as Offset).find(fails)
    }

    /// Pauses partitions of which too much is being worked on, and no others.
    fn hold_back(&mut self, consumer: &mut GroupConsumer) {
        let Some(limit) = self.processing.as_ref().and_then(|processing| processing.backlog) else { return };
        let mut waiting: VecMap<&TopicPartition, usize> = VecMap::new();
        for work in &self.at_work {
            *waiting.entry(&work.records.partition).or_default() += work.records.count;
        }
        let is_too_much = |(_, count): &(&TopicPartition, usize)| *count >= limit as usize;
        let paused: Vec<_> = waiting.into_iter().filter(is_too_much).map(|(one, _)| one.clone()).collect();
        self.paused.iter().filter(|one| !paused.contains(one)).for_each(|one| consumer.pause(one, false));
        paused.iter().for_each(|one| consumer.pause(one, true));
        self.paused = paused;
    }

    fn finish_work(&mut self, consumer: &mut GroupConsumer, now: Instant, out: &mut Outputs) {
        let mut done = Vec::new();
        while let Some(Work { records, fails_at, .. }) = self.at_work.pop_front_if(|work| work.done_at <= now)
        {
            let partition = records.partition;
            let place = (fails_at.unwrap_or(records.next), records.leader_epoch);
            if self.processing.is_some() && place.0 > records.first {
                let (partition, offsets) = (partition.clone(), (records.first, place.0));
                out.history.push(HistoryEvent::Processed { partition, offsets });
            }
            if fails_at.is_some() {
                consumer.seek(&partition, place, out);
                self.at_work.retain(|work| work.records.partition != partition);
            }
            done.push((partition, place));
        }
        if self.commits && !done.is_empty() {
            consumer.commit(done, now, out);
        }
    }

    /// When it is done with something.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.at_work.front().map(|work| work.done_at)
    }
}
