//! Detects readers that need records which are deleted, whether or not they have read them before.
//!
//! The checks report the records that are deleted before a running reader first gets to them. The counts here are
//! offsets, so they include transaction markers and compacted records.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::config::OffsetReset;
use plan::history::{HistoryEvent, PositionReason, StreamEvent};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use reports::model::{Notice, NoticeKind};
use scenarios::model::ResetTo;
use state::Model;
use state::commit_times::CommitTimes;
use state::ledger::LedgerReader;
use state::ranges::RangeSet;

/// Why a reader needs old records.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    /// It starts for the first time, at the earliest offset.
    FirstStart,
    /// It has lost its position, and starts at the earliest offset again.
    Restart,
    /// An operator has moved its offsets back.
    Replay,
    /// It restores a store from this topic.
    Restore(Arc<str>),
}

/// The collector of the deleted records that readers have needed.
#[derive(Debug, Clone, Default)]
pub(super) struct DeletedRecords {
    /// The offsets that were needed and deleted, by log.
    missed: VecMap<(LedgerReader, Need), VecMap<usize, RangeSet>>,
    started_groups: VecSet<String>,
    /// The logs in which each reader has had a position.
    positioned: VecSet<(LedgerReader, usize)>,
    /// The time and the log start offset at each of [`Model::offset_moves`].
    moves: Vec<(Instant, Offset)>,
    /// The offsets of a log that a rewound group has yet to read again.
    replays: VecMap<(LedgerReader, usize), Range<Offset>>,
}

impl DeletedRecords {
    /// Processes one event.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        for moved in &model.offset_moves()[self.moves.len()..] {
            self.moves.push((event.at, model.log(moved.log).start));
            if moved.offset.is_some() {
                self.replays.insert(
                    (LedgerReader::Group(moved.request.group.clone()), moved.log),
                    moved.repeated.clone(),
                );
            }
        }
        match (&event.data, event.host) {
            (EventData::World(WorldEvent::Started { .. }), Some(host)) => self.on_start(host, model),
            (EventData::Client(event), Some(host)) => _ = self.on_client_event(host, event, model),
            _ => {}
        }
    }

    fn on_start(&mut self, host: HostId, model: &Model) {
        let Some(group) = model.config().group_of(host) else { return };
        let spec = &model.config().groups[group];
        // `failover-reads-all` reports what a moved group misses.
        let is_moved = model.config().plan.multi_cluster.moved_clients.contains(&host);
        if !self.started_groups.insert(group.to_owned()) || is_moved || spec.skipping_reset_policy.is_some() {
            return;
        }
        for (index, log) in model.logs() {
            if spec.topics.iter().any(|topic| **topic == *log.id.partition.topic) {
                self.miss(LedgerReader::Group(group.into()), index, Need::FirstStart, 0..log.start);
            }
        }
    }

    fn on_client_event(&mut self, host: HostId, event: &HistoryEvent, model: &Model) -> Option<()> {
        let key = |partition: &TopicPartition| {
            Some((LedgerReader::of(model.config().plan.process_of(host), model)?, model.log_of(partition)?))
        };
        match event {
            HistoryEvent::Stream(StreamEvent::RestoreSkipped { changelog, log_start }) => {
                let (reader, log) = key(changelog)?;
                self.miss(reader, log, Need::Restore(changelog.topic.clone()), 0..*log_start);
            }
            HistoryEvent::Polled { partition, records, .. } if !self.replays.is_empty() => {
                self.replays.get_mut(&key(partition)?)?.start = records.last()?.0 + 1;
            }
            HistoryEvent::Positioned { partition, reason: PositionReason::Reset, .. } => {
                let key = key(partition)?;
                let left = self.replays.get(&key)?.clone();
                let (reader, log) = key;
                let log_start = model.log(log).start;
                self.miss(reader, log, Need::Replay, left.start..left.end.min(log_start));
            }
            HistoryEvent::Positioned { partition, offset, reason } => {
                let key = key(partition)?;
                let is_first = self.positioned.insert(key.clone());
                if !is_first && *reason == PositionReason::Start && starts_at_beginning(host, model) {
                    let (reader, log) = key;
                    self.miss(reader, log, Need::Restart, 0..*offset);
                }
            }
            _ => {}
        }
        Some(())
    }

    fn miss(&mut self, reader: LedgerReader, log: usize, need: Need, offsets: Range<Offset>) {
        if !offsets.is_empty() {
            let logs = self.missed.entry((reader, need)).or_default();
            logs.entry(log).or_default().insert_range(offsets.start, offsets.end);
        }
    }

    /// Ends the run, and returns one notice for each reader and need.
    pub fn finish(mut self, times: &CommitTimes, model: &Model) -> Vec<Notice> {
        self.add_shortened_rewinds(times, model);
        let mut notices = Vec::new();
        for ((reader, need), logs) in &self.missed {
            notices.push(notice(reader, need, logs.values().map(RangeSet::count).sum(), model));
        }
        notices
    }

    /// Adds the offsets below the log start offset that an operator wanted a group to read again.
    fn add_shortened_rewinds(&mut self, times: &CommitTimes, model: &Model) {
        for (moved, (at, log_start)) in model.offset_moves().iter().zip(std::mem::take(&mut self.moves)) {
            let previous = moved.repeated.end;
            let now = model.now();
            let wanted = match moved.request.to {
                None | Some(ResetTo::Latest) => continue,
                Some(ResetTo::Earliest) => 0,
                Some(ResetTo::Offset(offset)) => offset,
                Some(ResetTo::ShiftBy(count)) => previous.saturating_add(count),
                Some(ResetTo::ByDuration(age)) => {
                    let age = Duration::from_micros(age.0) + (now - at);
                    let first = times.get(&moved.log).and_then(|times| times.first_younger_than(age, now));
                    first.map_or(log_start, |(offset, _)| offset)
                }
            };
            let reader = LedgerReader::Group(moved.request.group.clone());
            self.miss(reader, moved.log, Need::Replay, wanted.max(0)..log_start.min(previous));
        }
    }
}

/// Returns whether a consumer without a position wants every record.
fn starts_at_beginning(host: HostId, model: &Model) -> bool {
    let mut configs = model.config().plan.consumer_configs();
    configs.any(|(consumer, config)| consumer == host && config.auto_offset_reset == OffsetReset::Earliest)
}

fn notice(reader: &LedgerReader, need: &Need, count: u64, model: &Model) -> Notice {
    const EARLIEST: &str = "auto.offset.reset=earliest begins at the log start offset";
    let (action, reason) = match need {
        Need::FirstStart => ("started".to_owned(), EARLIEST),
        Need::Restart => ("restarted from the beginning".to_owned(), EARLIEST),
        Need::Replay => ("could replay".to_owned(), "a replay cannot go below the log start offset"),
        Need::Restore(topic) => {
            (format!("restored {topic}"), "the store lacks the keys that have no later record")
        }
    };
    let reader = match reader {
        LedgerReader::Consumer(host) => format!("consumer {}", model.name(*host)),
        LedgerReader::Group(id) | LedgerReader::ShareGroup(id) => format!("group {id}"),
    };
    let records = if count == 1 { "record was" } else { "records were" };
    let description = format!("{count} {records} deleted before {reader} {action}");
    let detail = format!(
        "{reason}; with `delete` in cleanup.policy, retention also removes the latest record of a key"
    );
    super::notice(NoticeKind::DeletedBeforeStart, description, detail)
}
