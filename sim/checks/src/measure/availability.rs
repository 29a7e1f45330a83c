//! Measures the availability of one partition: time without a leader, and time during which writes or reads
//! wait.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NO_EPOCH, Offset, TopicPartition};
use broker::time::{Duration, Instant, earliest};
use broker::trace::PartitionSnapshot;
use plan::HostId;
use plan::history::{Acks, InFlightRecords, Value, ValueRange};
use reports::model::{Availability, Window};
use state::{Model, effective_min_isr};

use super::micros;
use super::producer_waits::ProducerWaits;

/// An event that may delay writes, lasting until the next successful write.
#[derive(Debug, Clone, Copy)]
struct Interruption {
    since: Instant,
    reason: &'static str,
}

/// The availability of one partition, as its clients experience it.
#[derive(Debug, Clone, Default)]
pub(super) struct AvailabilityTracker {
    /// The totals so far.
    pub availability: Availability,
    /// The time since which the partition has had no running leader.
    leaderless: Option<Instant>,
    interrupted: Option<Interruption>,
    /// The newest leader epoch that the controller has committed.
    registered_epoch: Option<LeaderEpoch>,
    /// The newest epoch in which a leader has taken over.
    active_epoch: Option<LeaderEpoch>,
    /// The first offset of `active_epoch`.
    epoch_start: Offset,
    /// Whether there was no running leader when the newest one took over, so that every response since comes
    /// from it.
    is_sole_leader: bool,
    is_below_min_isr: bool,
    /// Whether any producer uses `acks=all`, in which case an `acks=1` response does not prove availability.
    needs_isr: bool,
    /// The records that await a response, by producer.
    waiting: VecMap<HostId, InFlightRecords>,
    pub producer_waits: ProducerWaits,
    /// When the partition last regained a running leader or `min.insync.replicas` in-sync replicas.
    recovered_at: Instant,
    /// The send time of the first record that failed, or stalled at a stale leader, since the last successful
    /// write.
    failed: Option<Instant>,
    /// The time at which a record last failed.
    failed_at: Instant,
    /// When the outage of that record's producer ended, if another partition or a stale leader has acknowledged its
    /// records since, or it has aborted its transaction.
    producer_recovered_at: Option<Instant>,
    /// The highest `linger.ms` of the partition's producers. A wait that it explains is not an outage.
    linger: Duration,
    /// The time of the last successful write.
    succeeded_at: Option<Instant>,
    /// The time of the last delivery to a consumer.
    read_at: Option<Instant>,
    /// The send time of the first record since the last delivery to a consumer.
    unread_since: Option<Instant>,
    /// The first offset of an open transaction, and since when it has been the oldest.
    first_unstable: Option<(Offset, Instant)>,
    /// How long transactions were open since the last delivery to a consumer.
    open_transaction_time: Duration,
    /// How long the longest of those transactions was the oldest open one, and its first offset.
    longest_transaction: Option<(Duration, Offset)>,
    /// The first offset of a transaction that has just ended after blocking reads, if no record is being sent.
    pub ended_transaction: Option<Offset>,
}

/// The reason for an interruption during which the leader must reject `acks=all` writes.
const BELOW_MIN_ISR: &str = "ISR below min.insync.replicas";

/// A write that waits this long counts as a stall, whatever the reason. Source: ours.
const STALL_THRESHOLD: Duration = Duration::from_secs(1);

/// The same for the first write of a partition, which also waits for the start of its producer. Source: ours.
const LONG_START: Duration = Duration::from_secs(10);

/// The time from which the first transaction of a partition counts as a read outage. Source: ours.
const LONG_TRANSACTION: Duration = Duration::from_secs(10);

/// The time without a send after which an outage no longer counts as continuing. Source: ours.
const IDLE_TIME: Duration = Duration::from_secs(30);

impl AvailabilityTracker {
    /// Starts an interruption of writes. An earlier one that is still open keeps its start and reason.
    pub fn interrupt(&mut self, since: Instant, reason: &'static str) {
        self.interrupted.get_or_insert(Interruption { since, reason });
    }

    /// Records that the leader stopped or paused, or that there is none.
    pub fn on_leader_lost(&mut self, at: Instant) {
        self.leaderless.get_or_insert(at);
        self.interrupt(at, "leader down");
    }

    /// Records that the partition has a running leader.
    pub fn on_leader_available(&mut self, at: Instant) {
        if let Some(since) = self.leaderless.take() {
            self.availability.leaderless_us += micros(at - since);
            self.recovered_at = at;
        }
    }

    /// Records a committed change of the partition's state. A replica that leaves the ISR may have delayed
    /// every write until now, because its acknowledgement was needed.
    pub fn on_partition_changed(&mut self, at: Instant, state: &PartitionSnapshot, has_shrunk: bool) {
        self.registered_epoch = Some(state.leader_epoch).filter(|epoch| *epoch != NO_EPOCH);
        let wanted = effective_min_isr(state);
        if self.is_below_min_isr {
            self.recovered_at = at;
        }
        self.is_below_min_isr = state.isr.len() < wanted;
        let since = if has_shrunk { self.oldest_pending_send().unwrap_or(at) } else { at };
        if state.leader.is_none() {
            self.on_leader_lost(at);
        } else if self.is_below_min_isr {
            self.interrupt(since, BELOW_MIN_ISR);
            if let Some(now) = &mut self.interrupted {
                now.reason = BELOW_MIN_ISR;
            }
        } else if has_shrunk {
            self.interrupt(since, "replica lost from the ISR");
        }
    }

    /// Records that the leader of this epoch has taken over.
    pub fn on_become_leader(&mut self, at: Instant, epoch: LeaderEpoch, start: Offset) {
        self.active_epoch = Some(epoch);
        self.epoch_start = start;
        self.is_sole_leader = self.leaderless.is_some();
        self.on_leader_available(at);
    }

    /// Returns the leader epoch that a response with `offset` proves to be serving clients. Returns `None` if
    /// it may be a late response from a running stale leader about one of its own records.
    pub fn serving_epoch(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.active_epoch.filter(|_| self.is_sole_leader || offset >= self.epoch_start)
    }

    /// Returns whether an acknowledgement proves that writes succeed again. One with `acks=1` does only if no
    /// producer uses `acks=all` and the current leader, rather than only a stale one, has its offset.
    pub fn proves_availability(&mut self, acks: Acks, is_on_leader: impl FnOnce() -> bool) -> bool {
        self.needs_isr |= acks == Acks::All;
        acks == Acks::All
            || (acks == Acks::Leader && !self.needs_isr && (self.is_sole_leader || is_on_leader()))
    }

    /// Records that an application sent records, and has been waiting since `at`.
    pub fn sent(
        &mut self,
        producer: HostId,
        values: ValueRange,
        at: Instant,
        linger: impl FnOnce() -> Duration,
    ) {
        let waiting = self.waiting.entry(producer).or_insert_with(|| {
            self.linger = self.linger.max(linger());
            InFlightRecords::default()
        });
        waiting.insert(values, at);
        self.unread_since.get_or_insert(at);
    }

    /// Ends an outage in which every record failed, if the partition has recovered and nothing was sent for long.
    /// The producer or its transaction coordinator may have been unavailable until `blocked_until`.
    pub fn close_if_idle(&mut self, now: Instant, blocked_until: Instant) {
        let end = self.recovery().max(blocked_until);
        if self.failed.is_some() && now >= end + IDLE_TIME && self.is_served_and_idle() {
            self.detect_stall(self.failed_at, self.failed);
            self.close(end, self.failed);
            self.failed = None;
        }
    }

    /// Records the first acknowledgement, by any partition, of a producer whose sends to this one have failed. Unless
    /// the acknowledged records have waited since `sent_at`, the producer may have recovered at its last failure, or
    /// when its last fault was healed.
    pub fn on_producer_recovered(
        &mut self,
        at: Instant,
        sent_at: Option<Instant>,
        healed_at: Option<Instant>,
    ) {
        let has_waited = sent_at.is_some_and(|sent| at - sent >= STALL_THRESHOLD + self.linger);
        self.producer_recovered_at =
            Some(if has_waited { at } else { self.failed_at.max(healed_at.unwrap_or_default()) });
    }

    /// Records that a producer has aborted the transaction in which its sends had failed, so that it can write again.
    pub fn on_transaction_aborted(&mut self, at: Instant) {
        self.producer_recovered_at.get_or_insert(at);
    }

    /// Returns the earliest time at which an outage can have ended in which every record failed.
    fn recovery(&self) -> Instant {
        self.producer_recovered_at.unwrap_or(self.failed_at).max(self.recovered_at)
    }

    /// Records that these sends failed. `is_unrelated` is set if that says nothing about the partition.
    pub fn failed(&mut self, producer: HostId, values: &[Value], at: Instant, is_unrelated: bool) {
        let first = self.complete(producer, values, at);
        if !is_unrelated {
            self.failed_at = at;
            self.failed = self.failed.into_iter().chain(first).min();
            self.producer_recovered_at = None;
        }
        if self.waiting.values().all(InFlightRecords::is_empty) {
            self.unread_since = None;
        }
    }

    /// Records that these records failed because their transaction was aborted. That says nothing about the
    /// partition, unless they had stalled.
    pub fn aborted(&mut self, producer: HostId, values: &[Value], at: Instant) {
        let oldest = self.waiting.get(&producer).and_then(InFlightRecords::oldest);
        let has_stalled = oldest.is_some_and(|sent| at - sent >= STALL_THRESHOLD + self.linger);
        self.failed(producer, values, at, !has_stalled);
    }

    /// Records that a broker rejected these records, or their producer. Like an acknowledgement, that ends an outage.
    pub fn rejected(&mut self, producer: HostId, values: &[Value], at: Instant) {
        let waited_since = self.oldest_pending_send();
        self.failed(producer, values, at, true);
        self.succeeded(at, waited_since);
    }

    /// Records the first offset of the oldest open transaction in the leader's log, or `None` if there is
    /// none.
    pub fn set_first_unstable_offset(&mut self, at: Instant, first: Option<Offset>) {
        if self.first_unstable.map(|(offset, _)| offset) == first {
            return;
        }
        if first.is_some() {
            // Its records may have been sent before the last delivery.
            self.unread_since.get_or_insert(at);
        }
        let before = std::mem::replace(&mut self.first_unstable, first.map(|offset| (offset, at)));
        if let Some((offset, since)) = before {
            let time = at - since.max(self.read_at.unwrap_or(since));
            self.open_transaction_time += time;
            self.longest_transaction = self.longest_transaction.max(Some((time, offset)));
        }
        let is_idle = first.is_none() && self.waiting.values().all(InFlightRecords::is_empty);
        self.ended_transaction = if is_idle && self.open_transaction_time >= STALL_THRESHOLD {
            before.map(|(offset, _)| offset)
        } else {
            None
        };
    }

    /// Records a delivery to a consumer that takes no processing time.
    pub fn read(&mut self, at: Instant, partition: &TopicPartition, model: &Model) {
        let last = self.read_at.replace(at);
        let transaction = self.longest_transaction.take();
        let open_transaction_time = std::mem::take(&mut self.open_transaction_time);
        let Some(since) = self.unread_since.take().map(|since| since.max(last.unwrap_or(since))) else {
            return;
        };
        // Before its first delivery, a consumer may not have been running. Only a transaction has surely delayed it.
        let pause = match transaction {
            Some((time, _)) if last.is_none() => time.min(at - since),
            _ => at - since,
        };
        let is_due_to_transaction = pause >= STALL_THRESHOLD && open_transaction_time >= pause / 2;
        if last.is_none() && !(is_due_to_transaction && pause >= LONG_TRANSACTION) {
            return;
        }
        let is_lingering = (STALL_THRESHOLD..STALL_THRESHOLD + self.linger).contains(&pause);
        if micros(pause) > self.availability.unreadable_us && !is_lingering {
            self.availability.unreadable_from_us = at.0 - micros(pause);
            self.availability.unreadable_us = micros(pause);
            self.availability.unreadable_reason = if is_due_to_transaction {
                let located = model.log_of(partition).zip(transaction);
                let owner =
                    located.and_then(|(log, (_, offset))| model.transaction_owner(model.log(log), offset));
                Some(model.config().describe_open_transaction(owner, pause))
            } else {
                None
            };
        }
    }

    /// Records an acknowledgement that may come from a stale leader. If its records had waited long, their
    /// outage lasts until the current leader acknowledges a write, or ends here if nothing more is written.
    pub fn on_unproven_ack(&mut self, at: Instant, sent_at: Option<Instant>) {
        let stalled = sent_at.filter(|sent| at - *sent >= STALL_THRESHOLD + self.linger);
        self.failed = self.failed.into_iter().chain(stalled).min();
        self.producer_recovered_at = stalled.map(|_| at).or(self.producer_recovered_at);
    }

    /// Stops waiting for these records. Returns the send time of the earliest.
    pub fn complete(&mut self, producer: HostId, values: &[Value], at: Instant) -> Option<Instant> {
        let mut first = None;
        self.waiting.get_mut(&producer)?.remove(values, &mut |sent, _| first = earliest(first, Some(sent)));
        let sent = first?;
        self.producer_waits.waited(producer, sent, at, self.succeeded_at);
        Some(sent)
    }

    /// Ends the wait of a producer that has stopped. If its `send` was blocked, that record has waited for each partition
    /// that the producer wrote to and that has no leader.
    pub fn on_producer_stopped(&mut self, producer: HostId, blocked_since: Option<Instant>, at: Instant) {
        let blocked_since = blocked_since.filter(|_| self.leaderless.is_some());
        let oldest =
            self.waiting.remove(&producer).and_then(|records| earliest(records.oldest(), blocked_since));
        if let Some(sent) = oldest {
            self.producer_waits.waited(producer, sent, at, self.succeeded_at);
            if at - sent >= STALL_THRESHOLD + self.linger {
                self.abandon_stalled(sent, at);
            }
        }
        if oldest.is_some() && oldest <= self.unread_since {
            self.unread_since = self.waiting.values().filter_map(InFlightRecords::oldest).min();
        }
    }

    /// Counts the outage of records that get no response any more. It ends now, unless others still wait.
    fn abandon_stalled(&mut self, sent: Instant, at: Instant) {
        if self.oldest_pending_send().is_some() {
            self.failed = earliest(self.failed, Some(sent));
            self.failed_at = at;
            return;
        }
        let interrupted = self.interrupted;
        self.detect_stall(at, Some(sent));
        self.close(at, Some(sent));
        self.interrupted = interrupted;
    }

    /// Returns the send time of the oldest record that has not succeeded yet.
    pub fn oldest_pending_send(&self) -> Option<Instant> {
        self.waiting.values().filter_map(InFlightRecords::oldest).chain(self.failed).min()
    }

    /// Records a successful write that [proves availability](Self::proves_availability). Records had been
    /// waiting since `waited_since`.
    pub fn succeeded(&mut self, at: Instant, waited_since: Option<Instant>) {
        self.failed = None;
        self.detect_stall(at, waited_since);
        self.succeeded_at = Some(at);
        if self.is_served() {
            self.close(at, waited_since);
        }
    }

    /// Returns whether the partition has the leader and the ISR that its producers need.
    fn is_served(&self) -> bool {
        let has_isr = !self.is_below_min_isr || !self.needs_isr;
        self.leaderless.is_none() && self.active_epoch == self.registered_epoch && has_isr
    }

    /// Returns whether the partition can accept writes, and no record waits for a response.
    pub fn is_served_and_idle(&self) -> bool {
        self.is_served() && self.waiting.values().all(InFlightRecords::is_empty)
    }

    /// Starts an interruption at the last successful write, if records have waited too long since then. One that
    /// is open keeps its start, unless they had waited too long even before it.
    fn detect_stall(&mut self, at: Instant, waited_since: Option<Instant>) {
        let Some(waited) = waited_since else { return };
        let last = self.succeeded_at.unwrap_or(waited);
        let is_starting = self.succeeded_at.is_none() && self.interrupted.is_none();
        let threshold = if is_starting { LONG_START } else { STALL_THRESHOLD };
        let until = self.interrupted.map_or(at, |open| open.since);
        if until.saturating_since(waited.max(last)) >= threshold + self.linger {
            self.interrupted = Some(Interruption { since: last, reason: "no answer" });
        }
    }

    fn close(&mut self, to: Instant, waited_since: Option<Instant>) {
        let Some(Interruption { since, reason }) = self.interrupted.take() else { return };
        let last = self.availability.windows.last().map_or(Instant::ZERO, |window| Instant(window.to_us));
        let from = waited_since.map(|waited| waited.max(since).max(last));
        let Some(from) = from.filter(|from| *from < to) else { return };
        self.availability.unwritable_us += micros(to - from);
        self.availability.windows.push(Window {
            from_us: from.0,
            to_us: to.0,
            reason: reason.to_owned(),
            ..Window::default()
        });
    }

    /// Closes any open interruption, when the topic is deleted or the run ends.
    pub fn finish(&mut self, at: Instant, model: &Model) {
        if let Some(last) = self.availability.windows.last_mut() {
            last.is_resolved_at_end = last.to_us == at.0;
        }
        self.on_leader_available(at);
        let is_waiting = self.waiting.values().any(|records| !records.is_empty());
        self.detect_stall(if is_waiting { at } else { self.failed_at }, self.oldest_pending_send());
        // If every record expired before the recovery, no acknowledgement marks the end of the outage.
        let has_producer_recovered = self.producer_recovered_at.is_some() && !model.has_active_fault();
        let has_recovered =
            !is_waiting && self.is_served() && (self.recovered_at > self.failed_at || has_producer_recovered);
        self.close(if has_recovered { self.recovery() } else { at }, self.oldest_pending_send());
        for (producer, records) in &self.waiting {
            if let Some(sent) = records.oldest() {
                self.producer_waits.waited(*producer, sent, at, self.succeeded_at);
            }
        }
        let of_producers = self.producer_waits.windows(&self.availability.windows, self.linger, model);
        self.availability.windows.extend(of_producers);
        self.waiting = VecMap::new();
        self.failed = None;
    }
}
