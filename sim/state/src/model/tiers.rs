//! The remote segments of tiered logs, and which offsets they cover (KIP-405).

use std::ops::Range;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet, sort_by_key};
use broker::config::{Tiering, TopicConfig};
use broker::ids::{Offset, Uuid};
use broker::tiered::{PrefixSource, RemoteSegment, SegmentState, TieredChange, TieredEvent};
use plan::HostId;
use plan::trace::{TraceEvent, describe_tiered};

use super::{HashChain, LogModel, Model, ModelStep};
use crate::ranges::RangeSet;

/// Returns the limits of a topic whose segments are uploaded (KIP-405, KIP-950, KIP-1241). This does not use
/// [`TopicConfig::tiering`], which is under test.
pub fn upload_settings(config: &TopicConfig) -> Option<Tiering> {
    if !config.is_tiered || config.is_copy_disabled || config.cleanup_policy.compacts {
        return None;
    }
    let ms = if config.local_retention_ms == -2 { config.retention_ms } else { config.local_retention_ms };
    let bytes = if config.local_retention_bytes == -2 {
        config.retention_bytes
    } else {
        config.local_retention_bytes
    };
    Some(Tiering {
        copies: true,
        local_retention_ms: ms,
        local_retention_bytes: bytes,
        copy_lag_ms: if config.copy_lag_ms == -1 { ms } else { config.copy_lag_ms },
        copy_lag_bytes: if config.copy_lag_bytes == -1 { bytes } else { config.copy_lag_bytes },
    })
}

/// A remote segment, in the latest state that any broker has read.
#[derive(Debug, Clone)]
pub struct KnownSegment {
    pub segment: Arc<RemoteSegment>,
    pub state: SegmentState,
    /// Whether its objects are in the store.
    pub is_stored: bool,
    /// The event at which its upload began; `None` if that was before the run.
    pub began: Option<u64>,
}

/// The remote segments of one log.
#[derive(Debug, Clone, Default)]
pub struct RemoteTier {
    /// The segments that are not deleted, by id.
    pub segments: VecMap<Uuid, KnownSegment>,
    deleted: VecSet<Uuid>,
    /// The local log start offset of the replica that is about to be reported as opened.
    pub(super) recovered_start: Option<Offset>,
}

impl KnownSegment {
    /// Returns whether brokers can find and read it.
    pub fn is_readable(&self) -> bool {
        self.state == SegmentState::CopyFinished && self.is_stored
    }
}

impl RemoteTier {
    fn entry(&mut self, segment: &Arc<RemoteSegment>) -> &mut KnownSegment {
        let new = KnownSegment {
            segment: segment.clone(),
            state: SegmentState::CopyStarted,
            is_stored: false,
            began: None,
        };
        self.segments.entry(segment.id).or_insert(new)
    }

    /// Applies a state, and returns whether it ends the time in which the segment could be read.
    fn record(&mut self, segment: &Arc<RemoteSegment>, state: SegmentState) -> bool {
        let has_objects =
            self.segments.get(&segment.id).is_some_and(|remote| remote.is_stored && remote.began.is_some());
        if state == SegmentState::DeleteFinished && !has_objects || self.deleted.contains(&segment.id) {
            self.deleted.insert(segment.id);
            self.segments.remove(&segment.id);
            return false;
        }
        let remote = self.entry(segment);
        let was_readable = remote.state == SegmentState::CopyFinished;
        remote.state = remote.state.max(state);
        remote.is_stored |= remote.began.is_none() && remote.state == SegmentState::CopyFinished;
        was_readable && state == SegmentState::DeleteStarted
    }
}

/// Returns the offsets at which a segment has the same leader epoch, and so the same records, as a log. Offsets
/// below what is known of the log count as the same.
pub fn agreeing(segment: &RemoteSegment, chain: &HashChain) -> Range<Offset> {
    let start = segment.epochs.first().map_or(segment.offsets.end, |(_, start)| *start);
    let divergence = segment.epoch_ranges().filter(|(_, offsets)| offsets.end > chain.start()).find_map(
        |(epoch, offsets)| {
            let first = offsets.start.max(chain.start());
            let end =
                if chain.epoch_end(epoch - 1) <= first { chain.epoch_end(epoch).max(first) } else { first };
            if end < offsets.end { Some(end) } else { None }
        },
    );
    start..divergence.unwrap_or(segment.offsets.end)
}

impl LogModel {
    /// Returns the offsets of `chain` that a readable segment shares with an earlier one, once for each such segment.
    /// Segments that end at or below `from` are left out.
    pub fn uploaded_twice(&self, chain: &HashChain, from: Offset) -> Vec<Range<Offset>> {
        let readable = self.remote.segments.values().filter(|remote| remote.is_readable());
        let ranges = readable.map(|remote| agreeing(&remote.segment, chain));
        let mut ranges: Vec<_> = ranges.filter(|offsets| offsets.end > from).collect();
        sort_by_key(&mut ranges, |offsets| offsets.start);
        let mut shared = Vec::new();
        let mut end = Offset::MIN;
        for offsets in ranges {
            if offsets.start < end {
                shared.push(offsets.start..offsets.end.min(end));
            }
            end = end.max(offsets.end);
        }
        shared
    }

    /// Returns the parts of `offsets` above the log start offset whose records in `chain` no readable segment has.
    pub fn not_uploaded(&self, chain: &HashChain, offsets: Range<Offset>) -> Vec<Range<Offset>> {
        let readable = self.remote.segments.values().filter(|remote| remote.is_readable());
        let covered: RangeSet = readable.map(|remote| agreeing(&remote.segment, chain)).collect();
        let first = offsets.start.max(self.start).max(chain.start());
        covered.iter_gaps(first, offsets.end).map(|(from, to)| from..to).collect()
    }
}

impl Model {
    /// Returns the offsets that a partition's leader has neither on its disk nor in the object store.
    pub fn offsets_in_no_tier(&self, log: &LogModel) -> Vec<Range<Offset>> {
        let leader =
            if log.is_deleted { None } else { self.leader_of(log).and_then(|host| log.replica(host)) };
        leader
            .map(|leader| log.not_uploaded(&leader.chain, leader.start..leader.local_start))
            .unwrap_or_default()
    }

    pub(super) fn on_tiered_event(
        &mut self,
        event: &TraceEvent,
        host: HostId,
        tiered: &TieredEvent,
        step: &mut ModelStep,
    ) {
        // The metadata topic also has the segments of topics that were deleted before the run.
        if matches!(tiered.change, TieredChange::Recorded(..)) && self.index_of(&tiered.log).is_none() {
            return;
        }
        let index = self.event_log(&tiered.log, step);
        let log = &mut self.logs[index];
        match &tiered.change {
            TieredChange::UploadBegan(segment) => log.remote.entry(segment).began = Some(event.event),
            TieredChange::Stored(segment) => log.remote.entry(segment).is_stored = true,
            TieredChange::Removed(segment) => log.remote.entry(segment).is_stored = false,
            TieredChange::Recorded(segment, state) => {
                step.is_remote_deletion = log.remote.record(segment, *state)
            }
            TieredChange::LocalDeleted { offsets } => log.replica_mut(host).local_start = offsets.end,
            TieredChange::Expiring { .. } => self.expiring = Some((index, host)),
            TieredChange::PrefixLoaded { source: PrefixSource::Disk, offsets, .. } => {
                log.remote.recovered_start = Some(offsets.end)
            }
            TieredChange::PrefixLoaded { offsets, .. } => {
                let replica = log.replica_mut(host);
                replica.start = offsets.start;
                replica.local_start = offsets.end;
                replica.lost.take_if(|lost| offsets.end >= lost.to);
            }
            TieredChange::Disabled => self.record_evidence(
                event,
                Some(index),
                format!("{} {}", self.name(host), describe_tiered(tiered)),
            ),
            TieredChange::HighestUploaded { .. }
            | TieredChange::Read { .. }
            | TieredChange::ReadFailed { .. }
            | TieredChange::CallFailed(_)
            | TieredChange::Usage(_) => {}
        }
    }
}
