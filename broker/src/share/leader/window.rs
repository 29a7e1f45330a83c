//! The in-flight records of a share-partition, with their states, locks and delivery counts (`SharePartition`).
//!
//! ```text
//!            acquire               ACCEPT
//! AVAILABLE ─────────▶ ACQUIRED ───────────▶ ACKNOWLEDGED
//!     ▲                 │  │  └── GAP ─────────────────────────────────────────▶ ARCHIVED
//!     └─ RELEASE, lock ─┘  └── REJECT, or the delivery limit ──▶ ARCHIVING ─────────▲
//!        expiry                                     (only with a dead-letter topic)
//! ```
//!
//! *Invariant:* a record whose change is being written is not acquired, does not expire, and holds the start offset, so
//! that the change can be undone (KAFKA-18084, KAFKA-19436, KAFKA-19476).

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::defects::{Defect, DefectSet};
use crate::ids::Offset;
use crate::share::{ShareGroupConfig, Trigger};
use crate::time::Instant;
use crate::wire::ErrorCode;
use crate::wire::share::acknowledge_type::{ACCEPT, GAP, REJECT, RELEASE, RENEW};
use crate::wire::share::{CompleteCount, RecordState, StateBatch};

/// A range of offsets with both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Span {
    pub first: Offset,
    pub last: Offset,
}

impl Span {
    pub fn new(first: Offset, last: Offset) -> Span {
        Span { first, last }
    }

    pub fn len(self) -> i64 {
        self.last - self.first + 1
    }
}

impl From<&StateBatch> for Span {
    fn from(batch: &StateBatch) -> Span {
        Span::new(batch.first_offset, batch.last_offset)
    }
}

/// The id of a write to the share coordinator.
pub(super) type WriteId = u64;

/// An acquisition lock. It belongs to a member, whichever session or delivery acquired it.
#[derive(Debug, Clone)]
pub(super) struct Lock {
    pub member: Arc<str>,
    pub expires_at: Instant,
}

/// Consecutive records in the same state.
#[derive(Debug, Clone)]
pub(super) struct Run {
    pub span: Span,
    /// The in-flight batch: the records that were first acquired or loaded together.
    pub batch: Span,
    pub state: RecordState,
    pub delivery_count: i16,
    /// The lock of acquired records. It is kept during `write`.
    pub lock: Option<Lock>,
    /// The write that must succeed for `state` to stay.
    pub write: Option<WriteId>,
    /// Whether the last acknowledgement was a REJECT.
    is_rejected: bool,
}

/// Records that need dead letters.
#[derive(Debug, Clone, Copy)]
pub(super) struct Discarded {
    pub records: StateBatch,
    /// Whether a member has rejected them. Otherwise they have reached the delivery limit.
    pub is_rejected: bool,
}

impl Run {
    pub fn new(span: Span, state: RecordState, delivery_count: i16) -> Run {
        Run { span, batch: span, state, delivery_count, lock: None, write: None, is_rejected: false }
    }

    pub fn is_available(&self) -> bool {
        self.state == RecordState::Available && self.write.is_none()
    }

    fn is_held_by(&self, member: &str) -> bool {
        self.state == RecordState::Acquired && self.lock.as_ref().is_some_and(|lock| *lock.member == *member)
    }

    fn to_stored(&self) -> StateBatch {
        let state = self.state;
        let delivery_count = self.delivery_count;
        StateBatch { first_offset: self.span.first, last_offset: self.span.last, state, delivery_count }
    }

    /// Returns the parts that Kafka handles one by one: a whole batch, or each record of one that was split.
    fn units(&self) -> impl Iterator<Item = StateBatch> + use<> {
        let all = self.to_stored();
        let length = if self.span == self.batch { self.span.len() } else { 1 };
        let firsts = (self.span.first..=self.span.last).step_by(length as usize);
        firsts.map(move |first_offset| StateBatch {
            first_offset,
            last_offset: first_offset + length - 1,
            ..all
        })
    }

    /// Returns the state after a delivery that has not succeeded. Records below the start offset were deleted.
    fn state_after_release(&self, start: Offset, config: &ShareGroupConfig) -> RecordState {
        if self.span.first < start {
            return RecordState::Archived;
        }
        if self.delivery_count >= config.delivery_limit { discarded(config) } else { RecordState::Available }
    }

    fn is_complete(&self) -> bool {
        self.state.is_terminal() && self.write.is_none()
    }
}

fn discarded(config: &ShareGroupConfig) -> RecordState {
    if config.dead_letter_topic.is_some() { RecordState::Archiving } else { RecordState::Archived }
}

/// The records from a share-partition's start offset to the highest one that was acquired.
#[derive(Debug)]
pub(super) struct Window {
    /// The share-partition start offset (SPSO).
    pub start: Offset,
    /// The offset from which those without a run were never delivered. Below it they are not in the log. After a load it
    /// is the start offset, so that the offsets between stored batches are delivered (KAFKA-18494).
    pub unread: Offset,
    /// The runs by first offset. Those below `start` were deleted from the log while in flight.
    pub runs: BTreeMap<Offset, Run>,
    defects: DefectSet,
}

impl Window {
    /// Creates the window of a stored state.
    ///
    /// Differs from Kafka: after a share-partition was loaded with a gap in its stored state, its start offset
    /// passes completed records at once. Kafka's stays at the last acquired batch until the gap has been
    /// acquired.
    pub fn load(start: Offset, stored: &[StateBatch], defects: &DefectSet) -> Window {
        let mut window = Window { start, unread: start, runs: BTreeMap::new(), defects: defects.clone() };
        for batch in stored.iter().filter(|batch| batch.last_offset >= start) {
            let span = Span::new(batch.first_offset.max(start), batch.last_offset);
            window.runs.insert(span.first, Run::new(span, batch.state, batch.delivery_count));
        }
        if defects.has(Defect::StoredGapsSkipped) {
            window.unread = window.end();
        }
        window
    }

    /// Returns the offset after the last in-flight record.
    pub fn end(&self) -> Offset {
        self.runs.last_key_value().map_or(self.start, |(_, run)| self.start.max(run.span.last + 1))
    }

    /// Returns the run that contains an offset.
    pub fn run_at(&self, offset: Offset) -> Option<&Run> {
        self.runs.range(..=offset).next_back().map(|(_, run)| run).filter(|run| run.span.last >= offset)
    }

    /// Returns the runs that overlap a span.
    pub fn overlapping(&self, span: Span) -> impl Iterator<Item = &Run> {
        let first = self.run_at(span.first).map_or(span.first, |run| run.span.first);
        self.runs.range(first..=span.last).map(|(_, run)| run)
    }

    /// Splits the run that contains an offset, so that one begins there.
    fn split_at(&mut self, offset: Offset) {
        let before = self.runs.range_mut(..offset).next_back().map(|(_, run)| run);
        if let Some(run) = before.filter(|run| run.span.last >= offset) {
            let rest = Run { span: Span::new(offset, run.span.last), ..run.clone() };
            run.span.last = offset - 1;
            self.runs.insert(offset, rest);
        }
    }

    /// Returns the runs within a span, after splitting those at its ends.
    pub fn within(&mut self, span: Span) -> impl Iterator<Item = &mut Run> {
        self.split_at(span.first);
        self.split_at(span.last + 1);
        self.runs.range_mut(span.first..=span.last).map(|(_, run)| run)
    }

    /// Returns the number of records from the start offset on whose delivery is complete.
    pub fn complete_count(&self) -> CompleteCount {
        let complete = self.runs.range(self.start..).filter(|(_, run)| run.state.is_terminal());
        CompleteCount(i32::try_from(complete.map(|(_, run)| run.span.len()).sum::<i64>()).unwrap_or(i32::MAX))
    }

    /// Moves the start offset past the records whose delivery is complete, and returns whether it has moved.
    pub fn advance(&mut self) -> bool {
        let before = self.start;
        self.start = self.complete_to();
        if self.start > before {
            self.unread = self.unread.max(self.start);
            self.runs = self.runs.split_off(&self.start);
        }
        self.start > before
    }

    /// Returns the offset to which [`Window::advance`] would move the start offset.
    pub fn complete_to(&self) -> Offset {
        let mut to = self.start;
        // As in Kafka, a deleted record holds the start offset until its lock ends.
        if !self.runs.range(..to).all(|(_, run)| run.is_complete()) {
            return to;
        }
        for run in self.runs.range(to..).map(|(_, run)| run) {
            if run.span.first > self.unread.max(to) {
                break;
            } else if run.is_complete() {
                to = run.span.last + 1;
            } else {
                return run.span.first;
            }
        }
        to
    }

    /// Moves the start offset to the log start offset. Acquired records below it stay until their locks end.
    pub fn on_log_start(&mut self, log_start: Offset) {
        if log_start <= self.start {
            return;
        }
        self.archive_available(Span::new(self.start, log_start - 1));
        self.split_at(log_start);
        self.start = log_start;
    }

    /// Archives the available records of a span, which are no longer in the log. This is not stored.
    pub fn archive_available(&mut self, span: Span) {
        let available: Vec<_> =
            self.overlapping(span).filter(|run| run.is_available()).map(|run| run.span).collect();
        for run in available {
            self.archive(Span::new(run.first.max(span.first), run.last.min(span.last)));
        }
    }

    /// Archives the records of a span at once, and returns their new states.
    pub fn archive(&mut self, span: Span) -> Vec<StateBatch> {
        let archived = self.within(span).map(|run| {
            run.state = RecordState::Archived;
            run.lock = None;
            run.to_stored()
        });
        archived.collect()
    }

    /// Applies a member's acknowledgements, all or none, and returns the states that `write` must store. The spans are
    /// sorted, and each has an acknowledge type. Offsets below the start offset are ignored.
    ///
    /// # Errors
    ///
    /// INVALID_RECORD_STATE if the member does not hold a record; INVALID_REQUEST if a span ends beyond the window.
    pub fn acknowledge(
        &mut self,
        member: &str,
        acknowledgements: &[(Span, i8)],
        write: WriteId,
        config: &ShareGroupConfig,
        now: Instant,
    ) -> Result<Vec<(Trigger, StateBatch)>, ErrorCode> {
        let start = self.start;
        let in_flight = acknowledgements.iter().filter(|(span, _)| span.last >= start);
        let in_flight: Vec<_> =
            in_flight.map(|(span, kind)| (Span::new(span.first.max(start), span.last), *kind)).collect();
        for (n, (span, kind)) in in_flight.iter().enumerate() {
            self.check_held(member, *span)?;
            let is_repeated = n > 0 && in_flight[n - 1].0.last >= span.first;
            if is_repeated || *kind == RENEW && !config.allows_renewal {
                return Err(ErrorCode::InvalidRecordState);
            }
        }
        let mut changed = Vec::new();
        for (span, kind) in in_flight {
            let is_unguarded = self.defects.has(match kind {
                RELEASE => Defect::AcquiredDuringRelease,
                _ => Defect::StartPassesUnwrittenState,
            });
            for run in self.within(span) {
                let (trigger, state) = match kind {
                    RENEW => {
                        if let Some(lock) = &mut run.lock {
                            lock.expires_at = now + config.lock_duration;
                        }
                        continue;
                    }
                    ACCEPT => (Trigger::Accept, RecordState::Acknowledged),
                    GAP => (Trigger::Gap, RecordState::Archived),
                    REJECT => (Trigger::Reject, discarded(config)),
                    _ => (Trigger::Release, run.state_after_release(start, config)),
                };
                run.state = state;
                run.write = Some(write);
                run.is_rejected = kind == REJECT;
                if is_unguarded {
                    run.write = None;
                    run.lock = None;
                }
                changed.push((trigger, run.to_stored()));
            }
        }
        Ok(changed)
    }

    fn check_held(&self, member: &str, span: Span) -> Result<(), ErrorCode> {
        if self.runs.range(..=span.first).next().is_none() {
            return Err(ErrorCode::InvalidRecordState);
        }
        self.run_at(span.last).ok_or(ErrorCode::InvalidRequest)?;
        if self.overlapping(span).all(|run| run.is_held_by(member)) {
            Ok(())
        } else {
            Err(ErrorCode::InvalidRecordState)
        }
    }

    /// Releases all records of a member, and returns the states that `write` must store.
    pub fn release(&mut self, member: &str, write: WriteId, config: &ShareGroupConfig) -> Vec<StateBatch> {
        let start = self.start;
        let held = self.runs.values_mut().filter(|run| run.is_held_by(member));
        let released = held.map(|run| {
            run.state = run.state_after_release(start, config);
            run.write = Some(write);
            run.is_rejected = false;
            run.to_stored()
        });
        released.collect()
    }

    /// Keeps or undoes the changes of a write. Returns the new states of the records if it has failed, and the records
    /// that now need dead letters. A lock that has expired during a failed write ends without another one.
    pub fn complete(
        &mut self,
        write: WriteId,
        is_stored: bool,
        config: &ShareGroupConfig,
        now: Instant,
    ) -> (Vec<StateBatch>, Vec<Discarded>) {
        let mut undone = Vec::new();
        let mut archiving = Vec::new();
        let start = self.start;
        for run in self.runs.values_mut().filter(|run| run.write == Some(write)) {
            run.write = None;
            run.lock.take_if(|lock| is_stored || lock.expires_at <= now);
            if !is_stored {
                let is_held = run.lock.is_some();
                run.state =
                    if is_held { RecordState::Acquired } else { run.state_after_release(start, config) };
                undone.push(run.to_stored());
            } else if run.span.first < start && run.state == RecordState::Available {
                run.state = RecordState::Archived;
            }
            if run.state == RecordState::Archiving {
                let is_rejected = run.is_rejected && is_stored;
                archiving.extend(run.units().map(|records| Discarded { records, is_rejected }));
            }
        }
        (undone, archiving)
    }

    /// Returns the loaded records that wait for their dead letters. The reason is not stored, so their count decides it.
    pub fn archiving(&self, config: &ShareGroupConfig) -> Vec<Discarded> {
        let units = self.runs.values().filter(|run| run.state == RecordState::Archiving).flat_map(Run::units);
        units
            .map(|records| Discarded { records, is_rejected: records.delivery_count < config.delivery_limit })
            .collect()
    }

    /// Returns when the lock of a run expires, unless it has none or is being written.
    fn expiry_of(&self, run: &Run) -> Option<Instant> {
        let may_expire = run.write.is_none() || self.defects.has(Defect::ExpiryDuringWrite);
        if may_expire { run.lock.as_ref().map(|lock| lock.expires_at) } else { None }
    }

    /// Returns when the first lock expires.
    pub fn next_expiry(&self) -> Option<Instant> {
        self.runs.values().filter_map(|run| self.expiry_of(run)).min()
    }

    /// Returns the records whose locks have expired. Kafka stores each entry with a write of its own.
    pub fn expired(&self, now: Instant) -> Vec<Span> {
        let expired = self.runs.values().filter(|run| self.expiry_of(run).is_some_and(|at| at <= now));
        expired.flat_map(Run::units).map(|unit| Span::from(&unit)).collect()
    }

    /// Ends an expired lock, and returns the state to store. It holds even if the write fails.
    pub fn expire(&mut self, span: Span, config: &ShareGroupConfig) -> Vec<StateBatch> {
        let start = self.start;
        let expired = self.within(span).map(|run| {
            run.state = run.state_after_release(start, config);
            run.lock = None;
            run.to_stored()
        });
        expired.collect()
    }
}
