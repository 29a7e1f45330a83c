//! Counts the records that compaction has removed before a group read them. A table does not need those, but a queue does.

use broker::collections::VecMap;
use broker::ids::Offset;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent};
use reports::model::{Notice, NoticeKind};
use reports::render::counted;
use state::Model;

/// The collector of the gaps between the records that consumer groups receive.
#[derive(Debug, Clone, Default)]
pub(super) struct CompactedRecords {
    /// The highest position of each group in each log.
    positions: VecMap<(String, usize), Offset>,
    counts: VecMap<String, u64>,
}

impl CompactedRecords {
    /// Processes one event.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) -> Option<()> {
        let (partition, start, records) = if !model.config().has_compaction {
            return None;
        } else {
            match &event.data {
                EventData::Client(HistoryEvent::Positioned { partition, offset, .. }) => {
                    (partition, *offset, &[][..])
                }
                EventData::Client(HistoryEvent::Polled { partition, records, .. }) => {
                    (partition, 0, &records[..])
                }
                _ => return None,
            }
        };
        let group =
            model.config().group_of(event.host?).filter(|id| !model.config().streams.contains_key(*id))?;
        let index = model.log_of(partition)?;
        let log = model.log(index);
        let next = self.positions.entry((group.to_owned(), index)).or_default();
        *next = start.max(*next);
        for record in records {
            if *next < record.0.min(log.compacted.end) {
                *self.counts.entry(group.to_owned()).or_default() +=
                    log.written_between(*next, record.0, true);
            }
            *next = (record.0 + 1).max(*next);
        }
        Some(())
    }

    /// Ends the run, and returns one notice for each group that has missed records.
    pub fn finish(self) -> impl Iterator<Item = Notice> {
        self.counts.into_iter().filter(|(_, count)| *count > 0).map(|(group, count)| {
            let description = format!("group {group} missed {} to compaction", counted(count, "record"));
            let detail = "cleanup.policy=compact keeps only the latest record of each key";
            super::notice(NoticeKind::CompactedUnread, description, detail)
        })
    }
}
