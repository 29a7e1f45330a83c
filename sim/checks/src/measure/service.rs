//! How well one partition serves its clients: who leads, who waits, and since when.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NO_EPOCH, Offset};
use broker::time::{Duration, Instant};
use broker::trace::PartitionFact;
use engine::history::{Acks, UnderWay, Value};
use engine::plan::HostId;
use reports::model::{Availability, Window};

use super::micros;

/// Something after which writes may have to wait, until the next success.
#[derive(Debug, Clone, Copy)]
struct Interruption {
    since: Instant,
    why: &'static str,
}

/// One partition, as its clients feel it.
#[derive(Debug, Clone)]
pub(super) struct Service {
    /// The sums so far.
    pub availability: Availability,
    /// Since when no running broker leads it.
    leaderless: Option<Instant>,
    interrupted: Option<Interruption>,
    /// The newest epoch of the registration, and the newest that a leader has begun, with its first offset.
    registered_epoch: LeaderEpoch,
    active_epoch: LeaderEpoch,
    epoch_start: Offset,
    /// Nobody led when the newest leader took over: whatever clients are told since then comes from it.
    is_alone: bool,
    has_min_isr: bool,
    /// Somebody writes with acks=all: then the word of a leader alone says nothing.
    needs_isr: bool,
    /// Records without an answer, by producer.
    waiting: VecMap<HostId, UnderWay>,
    /// When the first record was handed over that failed since the last success.
    failed: Option<Instant>,
    /// The last write that succeeded, and the last time that anybody got something.
    succeeded_at: Option<Instant>,
    read_at: Option<Instant>,
    /// When the first record was handed over since then.
    unread_since: Option<Instant>,
    /// The first record whose transaction is open, and since when; how long one was open since somebody got something.
    undecided: Option<(Offset, Instant)>,
    held_up: Duration,
}

/// Whoever leads has to refuse writes with acks=all.
const BELOW_MIN_ISR: &str = "ISR below min.insync.replicas";

/// A write that waits for so long has been stood up, whatever the reason. Source: ours.
const STANDSTILL: Duration = Duration::from_secs(1);

impl Default for Service {
    fn default() -> Service {
        Service {
            availability: Availability::default(),
            leaderless: None,
            interrupted: None,
            registered_epoch: NO_EPOCH,
            active_epoch: NO_EPOCH,
            epoch_start: 0,
            is_alone: false,
            has_min_isr: true,
            needs_isr: false,
            waiting: VecMap::new(),
            failed: None,
            succeeded_at: None,
            read_at: None,
            unread_since: None,
            undecided: None,
            held_up: Duration::ZERO,
        }
    }
}

impl Service {
    /// Writes may have to wait from here on; what began earlier goes on, for the reason that lasts.
    pub fn interrupt(&mut self, since: Instant, why: &'static str) {
        self.interrupted.get_or_insert(Interruption { since, why });
    }

    /// The leader stopped or froze, or there is none.
    pub fn lost_leader(&mut self, at: Instant) {
        self.leaderless.get_or_insert(at);
        self.interrupt(at, "leader down");
    }

    /// A broker that runs leads it.
    pub fn has_leader(&mut self, at: Instant) {
        if let Some(since) = self.leaderless.take() {
            self.availability.leaderless_us += micros(at - since);
        }
    }

    /// A change of the registration is committed. Who leaves the ISR may have held every write back until now, since its
    /// acknowledgement was needed.
    pub fn registered(&mut self, at: Instant, state: &PartitionFact, has_shrunk: bool) {
        self.registered_epoch = state.leader_epoch;
        let wanted = usize::try_from(state.min_isr).unwrap_or(0).min(state.replicas.len());
        self.has_min_isr = state.isr.len() >= wanted;
        let since = if has_shrunk { self.waits_since().unwrap_or(at) } else { at };
        if state.leader.is_none() {
            self.lost_leader(at);
        } else if !self.has_min_isr {
            self.interrupt(since, BELOW_MIN_ISR);
            self.interrupted.iter_mut().for_each(|now| now.why = BELOW_MIN_ISR);
        } else if has_shrunk {
            self.interrupt(since, "replica lost from the ISR");
        }
    }

    /// The leader of this epoch has applied its election.
    pub fn led(&mut self, at: Instant, epoch: LeaderEpoch, start: Offset) {
        (self.active_epoch, self.epoch_start, self.is_alone) = (epoch, start, self.leaderless.is_some());
        self.has_leader(at);
    }

    /// Up to which epoch a client that is told of `offset` knows that the partition serves it; `None` if it may be a late
    /// word of an old leader that lives, about a record of its own.
    pub fn serves(&self, offset: Offset) -> Option<LeaderEpoch> {
        let is_its_word = self.is_alone || offset >= self.epoch_start;
        (self.active_epoch > NO_EPOCH && is_its_word).then_some(self.active_epoch)
    }

    /// Whether an acknowledgement says that writes succeed again. That of a leader alone does if nobody asks for more, and no
    /// old leader lives who may have given it.
    pub fn believes(&mut self, acks: Acks) -> bool {
        self.needs_isr |= acks == Acks::All;
        acks == Acks::All || (acks == Acks::Leader && !self.needs_isr && self.is_alone)
    }

    /// A record was handed to a producer, whose application began to wait then.
    pub fn sent(&mut self, producer: HostId, value: Value, at: Instant) {
        self.waiting.entry(producer).or_default().insert(value, at);
        self.unread_since.get_or_insert(at);
    }

    /// Records were given up.
    pub fn failed(&mut self, producer: HostId, values: &[Value]) {
        let first = self.answered(producer, values);
        self.failed = self.failed.into_iter().chain(first).min();
        if self.waiting.values().all(UnderWay::is_empty) {
            self.unread_since = None;
        }
    }

    /// The transaction of the record at this offset is the first one that is open in the leader's log; `None`: none is.
    pub fn undecided(&mut self, at: Instant, first: Option<Offset>) {
        if self.undecided.map(|(offset, _)| offset) == first {
            return;
        }
        let before = std::mem::replace(&mut self.undecided, first.map(|offset| (offset, at)));
        self.held_up +=
            before.map_or(Duration::ZERO, |(_, since)| at - since.max(self.read_at.unwrap_or(since)));
    }

    /// Somebody who takes no time over it got records. `transactions`: what allows those of this topic to stay open.
    pub fn read(&mut self, at: Instant, transactions: impl FnOnce() -> Option<String>) {
        let last = self.read_at.replace(at);
        let held_up = std::mem::take(&mut self.held_up);
        let Some((last, since)) = last.zip(self.unread_since.take()) else { return };
        let pause = at - since.max(last);
        if micros(pause) > self.availability.unread_us {
            self.availability.unread_us = micros(pause);
            let is_for_one = pause >= STANDSTILL && held_up >= pause / 2;
            self.availability.unread_because = is_for_one.then(transactions).flatten();
        }
    }

    /// Records are no longer waited for; says when the first of them was handed over.
    pub fn answered(&mut self, producer: HostId, values: &[Value]) -> Option<Instant> {
        let waiting = self.waiting.get_mut(&producer)?;
        values.iter().filter_map(|value| waiting.remove(*value)).min()
    }

    /// The producer is gone: its records wait no longer.
    pub fn producer_gone(&mut self, producer: HostId) {
        self.waiting.remove(&producer);
    }

    /// When the first record was handed over that has had no success so far.
    pub fn waits_since(&self) -> Option<Instant> {
        self.waiting.values().filter_map(UnderWay::oldest).chain(self.failed).min()
    }

    /// A write that one [believes](Self::believes) succeeded, after records had waited since then.
    pub fn succeeded(&mut self, at: Instant, waited_since: Option<Instant>) {
        self.failed = None;
        let has_isr = self.has_min_isr || !self.needs_isr;
        let is_served = self.leaderless.is_none() && self.active_epoch == self.registered_epoch && has_isr;
        let last = self.succeeded_at.replace(at);
        if self.interrupted.is_none()
            && let (Some(last), Some(waited)) = (last, waited_since)
            && at - waited.max(last) >= STANDSTILL
        {
            self.interrupt(last, "no answer");
        }
        if is_served {
            self.close(at, waited_since);
        }
    }

    fn close(&mut self, to: Instant, waited_since: Option<Instant>) {
        let Some(Interruption { since, why }) = self.interrupted.take() else { return };
        let last = self.availability.windows.last().map_or(Instant::ZERO, |window| Instant(window.to_us));
        let from = waited_since.map(|waited| waited.max(since).max(last));
        let Some(from) = from.filter(|from| *from < to) else { return };
        self.availability.unwritable_us += micros(to - from);
        self.availability.windows.push(Window { from_us: from.0, to_us: to.0, why: why.to_owned() });
    }

    /// The topic is gone, or the run is over: what lasts, lasted until now.
    pub fn finish(&mut self, at: Instant) {
        self.has_leader(at);
        self.close(at, self.waits_since());
        (self.waiting, self.failed) = (VecMap::new(), None);
    }
}
