//! Finds a scenario's slow record in a poll, for consumer applications and stream threads.

use std::sync::{Arc, Mutex, PoisonError};

use broker::collections::VecSet;
use broker::ids::Offset;
use plan::history::{HistoryEvent, Value};
use scenarios::model::{Micros, Processing};

use super::Polled;

/// The slow records with `once` that each group has begun to process. All clients of a run share it, and it
/// survives their restarts.
#[derive(Debug, Clone, Default)]
pub struct SlowRecordsSeen(Arc<Mutex<VecSet<GroupRecord>>>);

/// A group, a producer's number, and the index of one of its records.
type GroupRecord = (Arc<str>, u32, u64);

impl SlowRecordsSeen {
    /// Returns the slow record if it delays this poll. With `once`, it then delays no other poll of the
    /// group. `events` are those of the poll.
    pub(crate) fn take(
        &self,
        group: &Arc<str>,
        work: &Processing,
        polled: &[Polled],
        events: &[HistoryEvent],
    ) -> Option<(u32, u64, Micros)> {
        let (producer, n, _) = work.slow_record?;
        polled.iter().find_map(|records| offset_of(producer, n, records, events))?;
        if work.is_slow_once && !self.insert((group.clone(), producer, n)) {
            return None;
        }
        work.slow_record
    }

    /// Returns whether a share group begins to process this record for the first time.
    pub(crate) fn is_first(&self, group: &Arc<str>, record: Value) -> bool {
        self.insert((group.clone(), record.load(), record.n()))
    }

    /// Adds a record, and returns whether it is new.
    fn insert(&self, record: GroupRecord) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(record)
    }
}

/// Returns the offset of a producer's `n`-th record, if it is among these. `events` are those of their poll.
pub(crate) fn offset_of(producer: u32, n: u64, polled: &Polled, events: &[HistoryEvent]) -> Option<Offset> {
    let id = Value::new(producer * Value::INCARNATIONS, n);
    records_of(polled, events).find(|(_, value)| *value == id).map(|(offset, _)| *offset)
}

/// Returns the offsets and ids of these records. `events` are those of their poll.
pub(crate) fn records_of<'a>(
    polled: &'a Polled,
    events: &'a [HistoryEvent],
) -> impl Iterator<Item = &'a (Offset, Value)> {
    events.iter().flat_map(|event| match event {
        HistoryEvent::Polled { partition, records, .. } if *partition == polled.partition => &records[..],
        _ => &[],
    })
}
