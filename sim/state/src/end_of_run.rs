//! How a run ended, and what its logs held then.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LogId, Offset, TopicPartition};
use broker::log::Batch;
use broker::trace::BatchSummary;
use plan::HostId;
use plan::history::{Value, key_number};
use plan::trace::{EventData, TraceEvent, WorldEvent};

use crate::Unsettled;
use crate::ranges::RangeSet;

/// A committed record in the leader's log at the end of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FinalRecord {
    /// The offset of the record.
    pub offset: Offset,
    /// The identity of the record.
    pub value: Value,
    /// The number of the record's key, if it has one.
    pub key: Option<u32>,
}

impl FinalRecord {
    /// Returns the record with the same key whose offset and value are higher by `distance`.
    fn plus(self, distance: u32) -> FinalRecord {
        let value = Value(self.value.0.wrapping_add(distance.into()));
        FinalRecord { offset: self.offset + Offset::from(distance), value, ..self }
    }
}

/// The committed records of one partition at the end of the run, in offset order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FinalLog {
    /// The first record and the length of each sequence with consecutive offsets and values, and with one key.
    runs: Vec<(FinalRecord, u32)>,
}

impl FinalLog {
    /// Adds the records of a batch that have an id. `key_format` returns the format of a record's key.
    pub fn add_batch<'a>(&mut self, batch: &Batch, key_format: impl Fn(Value) -> &'a str) {
        for (record, len) in batch.records().runs().map_while(Result::ok) {
            if let Some(value) = Value::of_record(&record) {
                let key = record.key.and_then(|key| key_number(key_format(value), key));
                self.add(FinalRecord { offset: record.offset, value, key }, len as u32);
            }
        }
    }

    fn add(&mut self, record: FinalRecord, count: u32) {
        match self.runs.last_mut() {
            Some((first, len)) if first.plus(*len) == record && *len <= u32::MAX - count => *len += count,
            _ => self.runs.push((record, count)),
        }
    }

    /// Returns the records in offset order.
    pub fn iter(&self) -> impl Iterator<Item = FinalRecord> {
        self.runs.iter().flat_map(|(first, len)| (0..*len).map(|distance| first.plus(distance)))
    }

    /// Returns the first offset and the identities of each sequence of consecutive records that overlaps these offsets.
    pub fn runs(&self, offsets: Range<Offset>) -> impl Iterator<Item = (Offset, Range<i64>)> {
        let start =
            self.runs.partition_point(|(first, len)| first.offset + Offset::from(*len) <= offsets.start);
        self.runs[start..].iter().take_while(move |(first, _)| first.offset < offsets.end).map(
            move |(first, len)| {
                let to = offsets.end.min(first.offset + Offset::from(*len));
                let from = first.offset.max(offsets.start);
                let id = (first.value.0 as i64).wrapping_add(from - first.offset);
                (from, id..id.saturating_add(to - from))
            },
        )
    }

    /// Returns whether the log has another record at the offset of one of these, which begin at `base`.
    pub fn has_other_than(&self, base: Offset, ids: &Range<i64>) -> bool {
        self.runs(base..base + (ids.end - ids.start))
            .any(|(offset, run)| run.start != ids.start + (offset - base))
    }

    /// Returns the value of the record at an offset.
    pub fn value_at(&self, offset: Offset) -> Option<Value> {
        let (first, len) =
            self.runs[..self.runs.partition_point(|(first, _)| first.offset <= offset)].last()?;
        let distance = u32::try_from(offset - first.offset).ok().filter(|distance| distance < len)?;
        Some(first.plus(distance).value)
    }
}

impl Extend<FinalRecord> for FinalLog {
    fn extend<I: IntoIterator<Item = FinalRecord>>(&mut self, records: I) {
        for record in records {
            self.add(record, 1);
        }
    }
}

impl FromIterator<FinalRecord> for FinalLog {
    fn from_iter<I: IntoIterator<Item = FinalRecord>>(records: I) -> FinalLog {
        let mut log = FinalLog::default();
        log.extend(records);
        log
    }
}

/// The contents of the leaders' logs at the end of the run. Partitions without a leader are omitted.
pub type FinalLogs = VecMap<TopicPartition, FinalLog>;

/// A replica's log as the next start of its broker would recover it.
#[derive(Debug, Clone)]
pub struct StoredLog {
    /// The identity of the log.
    pub id: LogId,
    /// The offsets from its local log start offset to its log end offset.
    pub offsets: Range<Offset>,
    /// Its local batches.
    pub batches: Vec<BatchSummary>,
    /// Its records, committed or not.
    pub records: FinalLog,
}

/// The logs of applications' topics on the disks that the events do not describe: those of the hosts that are down, and
/// all once the checks have stopped.
pub type FinalDisks = VecMap<HostId, Vec<StoredLog>>;

/// How the settle phase ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SettleEnd {
    /// The cluster had recovered, and every running client had finished its work.
    Settled,
    /// Work was left, and nothing had advanced for the settle timeout.
    Stuck,
    /// The run ended before either was known.
    #[default]
    CutShort,
}

/// How a run ended.
#[derive(Debug, Clone)]
pub struct EndOfRun {
    /// Number of the last event.
    pub event: u64,
    /// The simulated time at which the run ended.
    pub at: broker::time::Instant,
    /// The start of the settle phase; `None` if the run never reached it.
    pub settle_started: Option<broker::time::Instant>,
    /// How the settle phase ended.
    pub settle: SettleEnd,
    /// Whether the run ended for this cluster with the loss of its site.
    pub is_site_lost: bool,
    /// The ids of the records of which no site that is left has a copy, by the index of their log.
    pub lost_with_site: VecMap<usize, RangeSet>,
    /// What was [stuck](SettleEnd::Stuck).
    pub unsettled: Vec<Unsettled>,
    /// The records in the logs at the end of the run, whether acknowledged or not.
    pub logs: Arc<FinalLogs>,
    /// The disks that were read.
    pub disks: Arc<FinalDisks>,
    /// The final records, with keys and values, of the topics that stream applications use.
    pub contents: Arc<crate::StreamContents>,
    /// The model of all clusters, for the first of several.
    pub sites: Option<Arc<crate::SiteModel>>,
}

impl EndOfRun {
    /// Returns whether the run has lasted until nothing advanced any more, so that what is left undone stays undone.
    pub fn is_final(&self) -> bool {
        self.settle != SettleEnd::CutShort
    }

    /// Returns the end of the run as an event, at which the last anomalies are detected.
    pub fn as_event(&self) -> TraceEvent {
        let data = EventData::World(WorldEvent::PhaseStarted { name: "end".to_owned() });
        TraceEvent { event: self.event, at: self.at, host: None, data }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consecutive_records_with_one_key_share_an_entry() {
        let records = [(3, 10, None), (4, 11, None), (5, 12, Some(1)), (6, 14, Some(1)), (8, 15, Some(1))]
            .map(|(offset, value, key)| FinalRecord { offset, value: Value(value), key });
        let log: FinalLog = records.into_iter().collect();
        assert_eq!((log.runs.len(), log.iter().collect::<Vec<_>>()), (4, records.to_vec()));
        let values = [2, 4, 7, 8, 9].map(|offset| log.value_at(offset));
        assert_eq!(values, [None, Some(Value(11)), None, Some(Value(15)), None]);
    }
}
