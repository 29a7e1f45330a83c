//! The remote segments of one partition, as the metadata topic describes them (`RemoteLogMetadataCache`).

use std::sync::Arc;

use super::{RemoteSegment, SegmentState};
use crate::collections::VecMap;
use crate::ids::{LeaderEpoch, Offset, Uuid};

#[derive(Debug, Clone)]
struct Entry {
    segment: Arc<RemoteSegment>,
    state: SegmentState,
    /// Whether another upload has taken the segment's place in the index. Retention then never finds it.
    is_replaced: bool,
}

/// The remote segments of one partition that are not deleted.
#[derive(Debug, Clone, Default)]
pub struct RemoteSegments {
    /// In order of their first offsets.
    entries: Vec<Entry>,
    /// The highest offset that was ever uploaded in each leader epoch. Deletions do not lower it.
    highest: VecMap<LeaderEpoch, Offset>,
    /// The number of finished segments whose deletion has started.
    pub(crate) deletions: u64,
}

impl RemoteSegments {
    /// Applies a state of a segment. Returns `false` for a repeated or outdated one.
    pub fn apply(&mut self, segment: &Arc<RemoteSegment>, state: SegmentState) -> bool {
        let Some(at) = self.entries.iter().rposition(|entry| entry.segment.id == segment.id) else {
            if state == SegmentState::CopyStarted {
                let at = self
                    .entries
                    .partition_point(|entry| entry.segment.offsets.start <= segment.offsets.start);
                self.entries.insert(at, Entry { segment: segment.clone(), state, is_replaced: false });
            }
            return state == SegmentState::CopyStarted;
        };
        let before = self.entries[at].state;
        if state <= before {
            return false;
        }
        self.deletions += u64::from(before == SegmentState::CopyFinished);
        if state == SegmentState::CopyFinished {
            self.index(segment);
        }
        self.entries[at].state = state;
        if state == SegmentState::DeleteFinished {
            self.entries.remove(at);
        }
        true
    }

    /// Indexes a finished segment. If an epoch has later uploads, Kafka overwrites the entry of a segment with the
    /// same first offset, and that one stays in the store for good.
    fn index(&mut self, segment: &RemoteSegment) {
        for (epoch, offsets) in segment.epoch_ranges() {
            let highest = self.highest.entry(epoch).or_insert(-1);
            *highest = (offsets.end - 1).max(*highest);
            if *highest < offsets.end {
                continue;
            }
            for entry in self.entries.iter_mut().filter(|entry| entry.state == SegmentState::CopyFinished) {
                let is_superseded =
                    entry.segment.offsets.end <= offsets.end || offsets.end < segment.offsets.end;
                entry.is_replaced |= is_superseded && entry.segment.epochs == [(epoch, offsets.start)];
            }
        }
    }

    /// Returns the segment with this id.
    pub fn get(&self, id: Uuid) -> Option<&Arc<RemoteSegment>> {
        self.entries.iter().map(|entry| &entry.segment).rfind(|segment| segment.id == id)
    }

    /// Returns all segments in order of their first offsets.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.entries.iter().map(|entry| &entry.segment)
    }

    /// Returns the segments that retention sees, in order of their first offsets.
    pub fn listed(&self) -> impl Iterator<Item = (&Arc<RemoteSegment>, SegmentState)> {
        self.entries.iter().filter(|entry| !entry.is_replaced).map(|entry| (&entry.segment, entry.state))
    }

    /// Returns the [listed](Self::listed) segments that can be read.
    pub fn finished(&self) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.listed().filter(|(_, state)| *state == SegmentState::CopyFinished).map(|(segment, _)| segment)
    }

    /// Returns the last finished segment that has this offset in this leader epoch.
    pub fn find(&self, epoch: LeaderEpoch, offset: Offset) -> Option<&Arc<RemoteSegment>> {
        let below = self.entries.partition_point(|entry| entry.segment.offsets.start <= offset);
        let finished = self.entries[..below].iter().filter(|entry| entry.state == SegmentState::CopyFinished);
        finished.map(|entry| &entry.segment).rfind(|segment| {
            segment
                .epoch_ranges()
                .any(|(segment_epoch, offsets)| segment_epoch == epoch && offsets.contains(&offset))
        })
    }

    /// Returns the highest offset that was ever uploaded in a leader epoch.
    pub(crate) fn highest_in(&self, epoch: LeaderEpoch) -> Option<Offset> {
        self.highest.get(&epoch).copied()
    }
}
