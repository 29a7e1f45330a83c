//! The state replayed from one partition of `__consumer_offsets`.

use std::sync::Arc;

use bytes::Bytes;

use super::consumer::{ConsumerGroup, ConsumerRecord};
use super::record::{CommittedOffset, GroupRecord, StoredGroup};
use super::share::{ShareGroup, ShareRecord};
use super::streams::{StreamsGroup, StreamsRecord};
use super::transactional_offsets::PendingOffsets;
use crate::collections::VecMap;
use crate::coordinator::{Shard, ShardLoadError};
use crate::defects::DefectSet;
use crate::ids::ProducerId;
use crate::records;
use crate::rpc::Outbox;
use crate::trace::Observation;

/// The offsets of one group, by topic and partition.
pub type GroupOffsets = VecMap<(Arc<str>, i32), CommittedOffset>;

/// The groups and committed offsets stored in one `__consumer_offsets` partition.
#[derive(Debug, Default, Clone)]
pub struct GroupShard {
    /// The committed offsets by group. A group without offsets has no entry.
    pub offsets: VecMap<Arc<str>, GroupOffsets>,
    /// The offsets of open transactions.
    pub pending: PendingOffsets,
    /// The classic groups, as of their last completed generation.
    pub groups: VecMap<Arc<str>, StoredGroup>,
    /// The consumer groups (KIP-848).
    pub consumers: VecMap<Arc<str>, ConsumerGroup>,
    /// The streams groups (KIP-1071).
    pub streams: VecMap<Arc<str>, StreamsGroup>,
    /// The share groups (KIP-932).
    pub shares: VecMap<Arc<str>, ShareGroup>,
    defects: DefectSet,
}

impl GroupShard {
    /// Creates the state of an empty partition.
    pub fn initial(defects: DefectSet) -> Self {
        GroupShard { defects, ..GroupShard::default() }
    }

    /// Returns the ids of the groups with server-side assignment: consumer and streams groups.
    pub fn assigned_groups(&self) -> impl Iterator<Item = &Arc<str>> {
        self.consumers.keys().chain(self.streams.keys())
    }

    /// Returns the ids, possibly repeated, that have committed or pending offsets but no record of a group.
    pub fn groups_with_only_offsets(&self) -> impl Iterator<Item = &Arc<str>> {
        self.offsets.keys().chain(self.pending.groups()).filter(|id| {
            !self.groups.contains_key(*id)
                && !self.consumers.contains_key(*id)
                && !self.streams.contains_key(*id)
                && !self.shares.contains_key(*id)
        })
    }

    /// Returns a group's committed offset for a partition.
    pub fn offset(&self, group: &str, topic: &str, partition: i32) -> Option<&CommittedOffset> {
        self.offsets.get(group)?.get(&(Arc::from(topic), partition))
    }
}

impl Shard for GroupShard {
    type Record = GroupRecord;

    fn encode(record: &GroupRecord) -> (Bytes, Option<Bytes>) {
        records::encode(record)
    }

    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<GroupRecord>, ShardLoadError> {
        Ok(records::decode(key, value)?)
    }

    fn report_too_large(first: &GroupRecord, bytes: usize, out: &mut Outbox) {
        let (GroupRecord::Offset { group, .. }
        | GroupRecord::Group { group, .. }
        | GroupRecord::Consumer { group, .. }
        | GroupRecord::Share { group, .. }
        | GroupRecord::Streams { group, .. }) = first;
        out.emit(Observation::GroupBatchTooLarge { group: group.clone(), bytes });
    }

    fn replay(&mut self, record: &GroupRecord) {
        match record {
            GroupRecord::Offset { group, topic, partition, value: Some(value) } => {
                self.pending.supersede(group, topic, *partition);
                let offsets = self.offsets.entry(group.clone()).or_default();
                offsets.insert((topic.clone(), *partition), value.clone());
            }
            GroupRecord::Offset { group, topic, partition, value: None } => {
                if let Some(offsets) = self.offsets.get_mut(group) {
                    offsets.remove(&(topic.clone(), *partition));
                    if offsets.is_empty() {
                        self.offsets.remove(group);
                    }
                }
            }
            GroupRecord::Group { group, value: Some(value) } => {
                self.groups.insert(group.clone(), value.clone());
            }
            GroupRecord::Group { group, value: None } => {
                self.groups.remove(group);
            }
            GroupRecord::Consumer { group, record: ConsumerRecord::Group { value: None } } => {
                self.consumers.remove(group);
            }
            GroupRecord::Consumer { group, record } => {
                self.consumers
                    .entry(group.clone())
                    .or_insert_with(ConsumerGroup::initial)
                    .replay(record, &self.defects);
            }
            GroupRecord::Streams { group, record: StreamsRecord::Group { value: None } } => {
                self.streams.remove(group);
            }
            GroupRecord::Streams { group, record } => {
                self.streams.entry(group.clone()).or_insert_with(StreamsGroup::initial).replay(record);
            }
            GroupRecord::Share { group, record: ShareRecord::Group { value: None } } => {
                _ = self.shares.remove(group)
            }
            GroupRecord::Share { group, record } => {
                self.shares.entry(group.clone()).or_insert_with(ShareGroup::initial).replay(record);
            }
        }
    }

    fn replay_in_transaction(&mut self, producer: ProducerId, record: &GroupRecord) {
        self.pending.add(producer, record);
    }

    fn end_transaction(&mut self, producer: ProducerId, is_commit: bool) {
        let ended = self.pending.take(producer);
        if is_commit {
            for record in ended {
                self.replay(&record);
            }
        }
    }
}
