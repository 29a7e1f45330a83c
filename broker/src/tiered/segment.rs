//! A remote segment: its metadata, its records in `__remote_log_metadata`, and its objects in the store.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::{ObjectStore, StoreError};
use crate::ids::{LeaderEpoch, LogId, NodeId, Offset, TopicId, TopicPartition, Uuid};
use crate::io::{Disk, DiskError};
use crate::log::{AbortedTransaction, LocalSegment, LogSnapshot, PartitionLog, encode_id};
use crate::records::{FieldReader, FieldWriter, Malformed, coded, record};

/// The state of a remote segment. It only moves forward (`RemoteLogSegmentState`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SegmentState {
    /// COPY_SEGMENT_STARTED: the objects may exist.
    CopyStarted,
    /// COPY_SEGMENT_FINISHED: the segment can be read.
    CopyFinished,
    /// DELETE_SEGMENT_STARTED: the segment is no longer read.
    DeleteStarted,
    /// DELETE_SEGMENT_FINISHED: the objects are gone.
    DeleteFinished,
}

impl SegmentState {
    fn code(&self) -> i8 {
        *self as i8
    }

    fn from_code(code: i8) -> Option<SegmentState> {
        use SegmentState::*;
        [CopyStarted, CopyFinished, DeleteStarted, DeleteFinished]
            .into_iter()
            .find(|state| state.code() == code)
    }
}

coded!(SegmentState, "unknown state of a remote segment");

/// One attempt to upload a segment (`RemoteLogSegmentMetadata`).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RemoteSegment {
    /// The partition's log.
    pub log: LogId,
    /// The random id of this attempt.
    pub id: Uuid,
    /// The offsets of the segment.
    pub offsets: Range<Offset>,
    /// The largest timestamp, in milliseconds since 1970.
    pub max_timestamp: i64,
    /// The size of the batches.
    pub bytes: u64,
    /// The leader epochs, each with its first offset in the segment.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
}

/// The content of a segment's two objects.
#[derive(Debug)]
pub(crate) struct SegmentObjects {
    records: Bytes,
    indexes: Bytes,
}

record! {
    /// What is uploaded beside the batches.
    ///
    /// Differs from Kafka: a remote segment has no offset and time indexes. Its producer snapshot is that of
    /// the segment's start, so that a follower can start at any of its batches.
    pub(crate) struct SegmentIndexes {
        /// The state of the log below the segment.
        before: LogSnapshot,
        /// The transactions whose abort marker is in the segment.
        aborted: Vec<AbortedTransaction>,
    }
}

impl RemoteSegment {
    /// Describes a local segment and reads its content. Fails on a disk error.
    pub(crate) fn of(
        log: &PartitionLog,
        local: &LocalSegment,
        id: Uuid,
        disk: &dyn Disk,
    ) -> Result<(RemoteSegment, SegmentObjects), DiskError> {
        let mut epochs = log.epochs().clone();
        epochs.truncate_from_end(local.end);
        epochs.truncate_from_start(local.start);
        let segment = RemoteSegment {
            log: log.id().clone(),
            id,
            offsets: local.start..local.end,
            max_timestamp: local.largest_timestamp,
            bytes: local.bytes,
            epochs: epochs.entries().iter().map(|entry| (entry.epoch, entry.start_offset)).collect(),
        };
        let mut aborted = log.transactions().aborted(local.start, local.end);
        aborted.retain(|transaction| transaction.last_offset < local.end);
        let mut indexes = FieldWriter::plain();
        indexes.put(&SegmentIndexes { before: log.snapshot_at(local.start, disk)?, aborted });
        Ok((segment, SegmentObjects { records: log.read_segment(local, disk)?, indexes: indexes.finish() }))
    }

    /// Returns each leader epoch with its offsets in the segment.
    pub fn epoch_ranges(&self) -> impl Iterator<Item = (LeaderEpoch, Range<Offset>)> {
        let ends = self.epochs.iter().skip(1).map(|(_, start)| *start).chain([self.offsets.end]);
        self.epochs.iter().zip(ends).map(|((epoch, start), end)| (*epoch, *start..end))
    }

    /// Returns the offset up to which the segment has the same leader epochs as `log`, from `from` on.
    pub(crate) fn agrees_until(&self, log: &PartitionLog, from: Offset) -> Offset {
        for (epoch, offsets) in self.epoch_ranges().filter(|(_, offsets)| offsets.end > from) {
            let first = offsets.start.max(from);
            let epoch_end =
                if log.epoch_of(first) == Some(epoch) { log.end_offset_for_epoch(epoch) } else { None };
            let end = epoch_end.map_or(first, |epoch_end| epoch_end.end_offset.max(first));
            if end < offsets.end {
                return end;
            }
        }
        self.offsets.end
    }

    /// Returns whether the segment is part of the history of `log` (`isRemoteSegmentWithinLeaderEpochs`).
    pub(crate) fn is_valid(&self, log: &PartitionLog) -> bool {
        let start = log.log_start_offset();
        self.offsets.end > start && self.agrees_until(log, start) == self.offsets.end
    }

    fn key(&self, extension: &str) -> String {
        let TopicPartition { topic, partition } = &self.log.partition;
        let start = self.offsets.start;
        format!(
            "{topic}-{partition}-{}/{start:020}-{}.{extension}",
            encode_id(self.log.topic_id),
            encode_id(self.id)
        )
    }

    pub(crate) fn upload(&self, objects: SegmentObjects, store: &dyn ObjectStore) -> Result<(), StoreError> {
        store.put(&self.key("log"), objects.records)?;
        store.put(&self.key("indexes"), objects.indexes)
    }

    pub(crate) fn delete(&self, store: &dyn ObjectStore) -> Result<(), StoreError> {
        store.delete(&self.key("log"))?;
        store.delete(&self.key("indexes"))
    }

    pub(crate) fn records(&self, disk: &dyn Disk) -> Result<Bytes, StoreError> {
        disk.object_store().ok_or(StoreError)?.get(&self.key("log"))
    }

    pub(crate) fn indexes(&self, disk: &dyn Disk) -> Result<SegmentIndexes, StoreError> {
        FieldReader::plain(&disk.object_store().ok_or(StoreError)?.get(&self.key("indexes"))?)
            .get()
            .map_err(|_| StoreError)
    }

    /// Encodes the record that announces a state of the segment.
    pub(super) fn to_record(&self, state: SegmentState, broker: NodeId, event_ms: i64) -> Bytes {
        let TopicPartition { topic, partition } = self.log.partition.clone();
        let id = (PartitionId { topic, topic_id: self.log.topic_id, partition }, self.id);
        let mut out = FieldWriter::flexible();
        if state == SegmentState::CopyStarted {
            out.raw(&ADDITION);
            out.put(&Addition {
                id,
                first: self.offsets.start,
                last: self.offsets.end - 1,
                broker,
                max_timestamp: self.max_timestamp,
                event_ms,
                epochs: self.epochs.clone(),
                bytes: i32::try_from(self.bytes).unwrap_or(i32::MAX),
                state,
            });
        } else {
            out.raw(&UPDATE);
            out.put(&Update { id, broker, event_ms, state });
        }
        out.finish()
    }
}

/// The frame version, type and version of the two records.
const ADDITION: [u8; 3] = [1, 0, 0];
const UPDATE: [u8; 3] = [1, 1, 0];

record! {
    struct PartitionId {
        topic: Arc<str>,
        topic_id: TopicId,
        partition: i32,
    }
}

record! {
    /// Kafka's `RemoteLogSegmentMetadataRecord`.
    struct Addition {
        id: (PartitionId, Uuid),
        first: Offset,
        last: Offset,
        broker: NodeId,
        max_timestamp: i64,
        event_ms: i64,
        epochs: Vec<(LeaderEpoch, Offset)>,
        bytes: i32,
        [custom_metadata: Option<Vec<i8>> = |_| None],
        state: SegmentState,
    }
}

record! {
    /// Kafka's `RemoteLogSegmentMetadataUpdateRecord`.
    struct Update {
        id: (PartitionId, Uuid),
        broker: NodeId,
        event_ms: i64,
        [custom_metadata: Option<Vec<i8>> = |_| None],
        state: SegmentState,
    }
}

/// A decoded record of `__remote_log_metadata`.
pub(super) enum SegmentRecord {
    Added(RemoteSegment),
    Updated { partition: (TopicId, i32), id: Uuid, state: SegmentState },
}

impl SegmentRecord {
    /// Returns the topic id and the number of the partition whose segment it describes.
    pub fn key(&self) -> (TopicId, i32) {
        match self {
            SegmentRecord::Added(segment) => (segment.log.topic_id, segment.log.partition.partition),
            SegmentRecord::Updated { partition, .. } => *partition,
        }
    }

    /// Decodes a record's value. Any client may write to the topic, so the offsets are validated too.
    pub fn decode(value: &[u8]) -> Result<SegmentRecord, Malformed> {
        let mut from = FieldReader::flexible(value);
        match from.array()? {
            UPDATE => {
                let Update { id: (of, id), state, .. } = from.get()?;
                Ok(SegmentRecord::Updated { partition: (of.topic_id, of.partition), id, state })
            }
            ADDITION => {
                let Addition { id: (of, id), first, last, max_timestamp, epochs, bytes, .. } = from.get()?;
                let starts = epochs.iter().map(|(_, start)| *start);
                if ![0, first].into_iter().chain(starts).chain([last, Offset::MAX - 1]).is_sorted() {
                    return Err(Malformed("offsets out of order"));
                }
                let log =
                    LogId { partition: TopicPartition::new(of.topic, of.partition), topic_id: of.topic_id };
                let offsets = first..last + 1;
                let bytes = bytes.unsigned_abs().into();
                Ok(SegmentRecord::Added(RemoteSegment { log, id, offsets, max_timestamp, bytes, epochs }))
            }
            _ => Err(Malformed("unknown type of remote log metadata")),
        }
    }
}
