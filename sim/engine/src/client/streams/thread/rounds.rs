//! The time that a thread spends on processing (`StreamThread.runOnceWithoutProcessingThreads`).
//!
//! After a poll the thread works in rounds. In a round each task processes up to a number of records, and between two
//! rounds the thread commits if that is due. It polls again once its buffers are empty, or half of
//! `max.poll.interval.ms` has passed. The number grows by one with each round, and is halved after a commit or when that
//! time is up.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::defects::Defect;
use broker::time::{Duration, Instant};
use plan::history::{HistoryEvent, StreamEvent};
use streams::assignor::TaskId;
use streams::{Position, TopicId};

use super::super::Application;
use super::super::instance::Shared;
use super::super::tasks::record_event;
use super::{Stage, StreamThread};
use crate::client::{Polled, offset_of};
use crate::host::Outputs;

/// The state of a thread's processing loop.
pub(super) struct Rounds {
    group: Arc<str>,
    /// The most records of one task in a round (`numIterations`).
    records_per_task: u32,
    polled_at: Instant,
    current: Option<Round>,
    /// Whether a round has ended, and the thread has not yet decided between another one and a poll.
    has_ended: bool,
    /// Whether the thread has committed since the last round began.
    pub has_committed: bool,
    /// The topic and position of the slow record with its extra time, from its poll until it is processed.
    slow_record: Option<((TopicId, Position), Duration)>,
}

struct Round {
    started_at: Instant,
    /// The tasks that have not had their full turn, each with the number of records that it may still process.
    turns: VecDeque<(TaskId, u32)>,
    records: u32,
}

impl Rounds {
    pub fn new(group: Arc<str>) -> Rounds {
        let (current, has_ended, has_committed, slow_record) = Default::default();
        Rounds {
            group,
            records_per_task: 1,
            polled_at: Instant::ZERO,
            current,
            has_ended,
            has_committed,
            slow_record,
        }
    }

    /// Notes a poll. `events` are its history events.
    pub fn on_poll(
        &mut self,
        application: &Application,
        polled: &[Polled],
        events: &[HistoryEvent],
        now: Instant,
    ) {
        self.polled_at = now;
        let Some(work) = &application.processing else { return };
        let Some((producer, n, time)) = application.slow_records_seen.take(&self.group, work, polled, events)
        else {
            return;
        };
        self.slow_record = polled.iter().find_map(|records| {
            let position = Position {
                partition: records.partition.partition,
                offset: offset_of(producer, n, records, events)?,
            };
            Some((
                (application.topology.find(&records.partition.topic)?, position),
                Duration::from_micros(time.0),
            ))
        });
    }
}

impl StreamThread {
    /// Returns whether the thread is in the middle of a record, and notices nothing else.
    pub(super) fn is_processing(&self) -> bool {
        matches!(self.stage, Stage::Processing(_))
    }

    /// Begins a round, and returns whether there was a record to process.
    pub(super) fn begin_round(&mut self, shared: &Shared<'_>, out: &mut Outputs) -> bool {
        let turns = self.tasks.active().map(|task| (task, self.rounds.records_per_task)).collect();
        self.rounds.current = Some(Round { started_at: self.now, turns, records: 0 });
        if !self.continue_round(shared, out) {
            return false;
        }
        self.rounds.has_committed = false;
        self.consumer.set_busy_since(self.rounds.polled_at);
        record_event(StreamEvent::RoundStarted { since_poll: self.now - self.rounds.polled_at }, out);
        true
    }

    /// Begins another round if one has just ended and no poll is due. Returns whether it has.
    pub(super) fn begin_round_without_poll(&mut self, shared: &Shared<'_>, out: &mut Outputs) -> bool {
        let rounds = &mut self.rounds;
        if !std::mem::take(&mut rounds.has_ended) {
            return false;
        }
        let must_poll = self.now - rounds.polled_at > self.application.consumer.max_poll_interval / 2
            && !self.application.defects.has(Defect::BufferDrainedBeforePoll);
        rounds.records_per_task = if must_poll || rounds.has_committed {
            (rounds.records_per_task / 2).max(1)
        } else {
            rounds.records_per_task.saturating_add(1)
        };
        self.tasks.resume(&mut self.consumer, out);
        !must_poll && self.begin_round(shared, out)
    }

    /// Starts on the next record of the current round, or ends the round. Returns whether there was a record.
    pub(super) fn continue_round(&mut self, shared: &Shared<'_>, out: &mut Outputs) -> bool {
        let Some(round) = &mut self.rounds.current else { return false };
        while let Some((task, left)) = round.turns.pop_front() {
            let Some(source) = self.tasks.process_next(task, &self.consumer, shared.global_stores, self.now)
            else {
                continue;
            };
            if left > 1 {
                round.turns.push_front((task, left - 1));
            }
            round.records += 1;
            let usual = self
                .application
                .processing
                .as_ref()
                .and_then(|work| work.per_record)
                .map_or(0, |time| time.0);
            let extra = self.rounds.slow_record.take_if(|(slow, _)| *slow == source).map(|(_, time)| time);
            self.stage =
                Stage::Processing(self.now + Duration::from_micros(usual) + extra.unwrap_or_default());
            return true;
        }
        if let Some(Round { started_at, records: records @ 1.., .. }) = self.rounds.current.take() {
            self.rounds.has_ended = true;
            record_event(StreamEvent::RoundEnded { records, took: self.now - started_at }, out);
        }
        false
    }
}
