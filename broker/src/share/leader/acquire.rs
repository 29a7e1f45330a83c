//! Decides which of the records that were read from the log a member acquires (`SharePartition.acquire`).

use super::window::{Lock, Run, Span, Window};
use crate::ids::Offset;
use crate::share::{ShareChange, ShareGroupConfig};
use crate::wire::share::{AcquiredRecords, RecordState};

/// What a member asks for in one partition.
#[derive(Debug)]
pub(super) struct Acquisition<'a> {
    pub lock: Lock,
    pub max_records: i64,
    /// The least number of new records that share an in-flight batch.
    pub batch_size: i64,
    /// Whether `max_records` is exact, instead of being rounded up to the end of a batch (KIP-1206).
    pub is_record_limit: bool,
    pub config: &'a ShareGroupConfig,
}

impl Acquisition<'_> {
    /// Returns the event for the records that the member has acquired.
    pub fn event(&self, records: &[AcquiredRecords]) -> ShareChange {
        let ShareGroupConfig { lock_duration, delivery_limit, max_record_locks, is_read_committed, .. } =
            *self.config;
        let member = self.lock.member.clone();
        let records = records.to_vec();
        ShareChange::Acquired {
            member,
            records,
            lock_duration,
            delivery_limit,
            max_record_locks,
            is_read_committed,
        }
    }

    /// Returns the delivery count from which records are delivered in ever smaller numbers, so that one which keeps
    /// failing does not take the others to the delivery limit.
    fn throttled_count(&self) -> i16 {
        (self.config.delivery_limit - self.config.delivery_limit / 2).max(2)
    }
}

/// Returns the number of offsets in some ranges.
pub(super) fn count(ranges: &[AcquiredRecords]) -> i64 {
    ranges.iter().map(|range| range.last_offset - range.first_offset + 1).sum()
}

impl Window {
    /// Returns the offset from which to read, or `None` if nothing can be acquired because the window is full.
    pub fn fetch_offset(&self, config: &ShareGroupConfig) -> Option<Offset> {
        let mut unread = self.unread.max(self.start);
        for run in self.runs.range(self.start..).map(|(_, run)| run) {
            if run.span.first > unread {
                return Some(unread);
            }
            if run.is_available() {
                return Some(run.span.first);
            }
            unread = unread.max(run.span.last + 1);
        }
        if self.end() - self.start < config.max_record_locks { Some(unread) } else { None }
    }

    /// Acquires records of the producer batches that a read from `fetch_offset` has returned.
    pub fn acquire(
        &mut self,
        fetch_offset: Offset,
        batches: &[Span],
        request: &Acquisition<'_>,
    ) -> Vec<AcquiredRecords> {
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return Vec::new() };
        self.drop_compacted(fetch_offset, batches);
        let free = request.config.max_record_locks - (self.end() - self.start);
        // A full window allows only the records within it.
        let (most, last) = match free {
            1.. => (request.max_records.min(free), last.last),
            _ => (request.max_records, last.last.min(self.end() - 1)),
        };
        // While deleted records are in flight, a batch is acquired from its base even below the start offset.
        let has_earlier_run = self.runs.range(..=first.first).next().is_some();
        let mut next = if has_earlier_run { first.first } else { first.first.max(self.start) };
        let mut acquired = Vec::new();
        while next <= last && count(&acquired) < most {
            let left = most - count(&acquired);
            let Some(batch) = self.run_at(next).map(|run| run.batch) else {
                let end = self.runs.range(next..).next().map_or(last, |(first, _)| last.min(first - 1));
                acquired.extend(self.acquire_new(
                    Span::new(next.max(self.unread), end),
                    left,
                    batches,
                    request,
                ));
                next = end + 1;
                continue;
            };
            let span = Span::new(next, batch.last.min(last));
            let is_throttled = self
                .overlapping(span)
                .any(|run| run.is_available() && run.delivery_count >= request.throttled_count());
            if !is_throttled || acquired.is_empty() {
                acquired.extend(self.acquire_again(span, left, request));
            }
            if is_throttled {
                break;
            }
            next = batch.last + 1;
        }
        acquired
    }

    /// Archives the available records that compaction has removed: those before and between the batches that were read.
    fn drop_compacted(&mut self, fetch_offset: Offset, batches: &[Span]) {
        if batches[0].first > fetch_offset {
            self.unread = self.unread.max(batches[0].first);
        }
        let mut next = fetch_offset;
        for batch in batches {
            if next < batch.first {
                self.archive_available(Span::new(next, batch.first - 1));
            }
            next = batch.last + 1;
        }
    }

    /// Acquires records that were never delivered, up to the end of the producer batch with the last of `most`.
    fn acquire_new(
        &mut self,
        span: Span,
        most: i64,
        batches: &[Span],
        request: &Acquisition<'_>,
    ) -> Vec<AcquiredRecords> {
        if span.len() <= 0 {
            return Vec::new();
        }
        let wanted = span.last.min(span.first + most - 1);
        let containing = batches.iter().find(|batch| (batch.first..=batch.last).contains(&wanted));
        let last = containing.map_or(wanted, |batch| batch.last.min(span.last));
        if self.runs.is_empty() {
            self.start = span.first;
        }
        self.unread = last + 1;
        let mut parts = Vec::new();
        let mut first = span.first;
        for batch in batches.iter().filter(|batch| !request.is_record_limit && batch.first <= last) {
            if batch.first - first >= request.batch_size.max(1) {
                parts.push(Span::new(std::mem::replace(&mut first, batch.first), batch.first - 1));
            }
        }
        parts.push(Span::new(first, last));
        let acquired = parts.into_iter().map(|part| {
            self.runs.insert(part.first, Run::new(part, RecordState::Available, 0));
            self.lock(if request.is_record_limit { Span::new(part.first, wanted) } else { part }, 0, request)
        });
        acquired.collect()
    }

    /// Acquires the available records in a part of one in-flight batch.
    fn acquire_again(&mut self, span: Span, most: i64, request: &Acquisition<'_>) -> Vec<AcquiredRecords> {
        let available = self.overlapping(span).filter(|run| run.is_available());
        let available: Vec<_> =
            available.map(|run| (run.span, run.batch.len(), run.delivery_count)).collect();
        let mut most = if request.is_record_limit { most } else { i64::MAX };
        let mut is_throttled = false;
        let mut acquired: Vec<AcquiredRecords> = Vec::new();
        for (run, batch_size, deliveries) in available {
            let limit = request.config.delivery_limit;
            if limit > 2 && deliveries >= limit - 1 {
                // The last delivery is of one record alone.
                most = 1;
            } else if deliveries >= request.throttled_count() && !std::mem::replace(&mut is_throttled, true) {
                let halvings = (deliveries - request.throttled_count() + 1).min(62);
                most = most.min((batch_size >> halvings).max(1));
            }
            let first = run.first.max(span.first);
            let left = most - count(&acquired);
            if left <= 0 {
                break;
            }
            let last = run.last.min(span.last).min(first.saturating_add(left - 1));
            let new = self.lock(Span::new(first, last), deliveries, request);
            match acquired.last_mut() {
                Some(before)
                    if (before.last_offset + 1, before.delivery_count) == (first, new.delivery_count) =>
                {
                    before.last_offset = last
                }
                _ => acquired.push(new),
            }
        }
        acquired
    }

    fn lock(&mut self, span: Span, deliveries: i16, request: &Acquisition<'_>) -> AcquiredRecords {
        let delivery_count = deliveries.saturating_add(1);
        for run in self.within(span) {
            run.state = RecordState::Acquired;
            run.delivery_count = delivery_count;
            run.lock = Some(request.lock.clone());
        }
        AcquiredRecords { first_offset: span.first, last_offset: span.last, delivery_count }
    }

    /// Archives the acquired records in the sorted batches of aborted transactions, and returns the others. This is not
    /// stored.
    pub fn archive_aborted(
        &mut self,
        acquired: Vec<AcquiredRecords>,
        aborted: &[Span],
    ) -> Vec<AcquiredRecords> {
        let mut rest = Vec::new();
        for mut range in acquired {
            let first = range.first_offset;
            let last = range.last_offset;
            for batch in aborted.iter().filter(|batch| batch.first <= last && first <= batch.last) {
                self.archive(Span::new(batch.first.max(first), batch.last.min(last)));
                rest.push(AcquiredRecords { last_offset: batch.first - 1, ..range });
                range.first_offset = batch.last + 1;
            }
            rest.push(range);
        }
        rest.retain(|range| range.first_offset <= range.last_offset);
        rest
    }
}
