//! The events of tiered partitions.

use std::ops::Range;
use std::sync::Arc;

use super::{RemoteSegment, SegmentState, StoreOperation};
use crate::ids::{LeaderEpoch, LogId, Offset, ProducerId};
use crate::rpc::Outbox;
use crate::time::Duration;
use crate::trace::Observation;

/// An event of a tiered partition on one broker.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TieredEvent {
    /// The partition's log.
    pub log: LogId,
    /// What has happened.
    pub change: TieredChange,
}

/// The size of a replica's local log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct LocalUsage {
    /// The bytes of all segments.
    pub bytes: u64,
    /// The bytes of the segments that breach local retention.
    pub excess_bytes: u64,
    /// The bytes of the segments that are due to be uploaded.
    pub pending_bytes: u64,
}

/// Where a replica got the state of the remote part of its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum PrefixSource {
    /// From its disk. The event precedes [`Observation::LogOpened`].
    Disk,
    /// From the object store. The event follows [`Observation::Truncated`].
    Store,
    /// From its state before it truncated all local records. The event follows [`Observation::Truncated`].
    Truncation,
}

/// What has happened to a tiered partition.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum TieredChange {
    /// The leader has chosen a segment to upload.
    UploadBegan(Arc<RemoteSegment>),
    /// The segment's objects are in the store.
    Stored(Arc<RemoteSegment>),
    /// The segment's objects are no longer in the store.
    Removed(Arc<RemoteSegment>),
    /// The broker has read a new state of a segment from the metadata topic.
    Recorded(Arc<RemoteSegment>, SegmentState),
    /// The replica takes all offsets up to this one to be uploaded.
    HighestUploaded { offset: Offset },
    /// Local retention has deleted these offsets from the replica's disk.
    LocalDeleted { offsets: Range<Offset> },
    /// Retention is about to advance the log start offset past remote segments.
    Expiring { to: Offset },
    /// The replica has applied `remote.storage.enable=false`.
    Disabled,
    /// The replica has these offsets only in the store. It knows their leader epochs, each with its first offset,
    /// and their producers, each with its last offset.
    PrefixLoaded {
        source: PrefixSource,
        offsets: Range<Offset>,
        epochs: Vec<(LeaderEpoch, Offset)>,
        producers: Vec<(ProducerId, Offset)>,
    },
    /// A fetch gets these offsets from a remote segment.
    Read { segment: Arc<RemoteSegment>, offsets: Range<Offset> },
    /// A client's fetch gets no records: the read has exceeded this `remote.fetch.max.wait.ms`, or else has failed.
    /// For a ShareFetch request, `client_id` is the id of the share group.
    ReadFailed { client_id: Arc<str>, offset: Offset, timeout: Option<Duration> },
    /// A call to the store has failed.
    CallFailed(StoreOperation),
    /// The size of the local log has changed. It is sampled at each run of the remote tasks, and at deletions.
    Usage(LocalUsage),
}

impl TieredChange {
    pub(crate) fn emit(self, log: &LogId, out: &mut Outbox) {
        out.emit(Observation::Tiered(Box::new(TieredEvent { log: log.clone(), change: self })));
    }
}
