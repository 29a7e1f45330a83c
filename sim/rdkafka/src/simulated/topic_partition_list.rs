//! Lists of partitions with offsets.

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use broker::ids::TopicPartition;

use super::error::{KafkaError, KafkaResult, RDKafkaErrorCode};

/// An offset, or a rule that gives one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Offset {
    /// The start of the log.
    Beginning,
    /// The end of the log.
    End,
    /// The committed offset.
    Stored,
    /// No offset.
    Invalid,
    /// This offset.
    Offset(i64),
    /// This many records before the end of the log.
    OffsetTail(i64),
}

impl Offset {
    /// Returns librdkafka's number for the offset; `None` if it holds a negative number.
    pub fn to_raw(self) -> Option<i64> {
        match self {
            Offset::Beginning => Some(-2),
            Offset::End => Some(-1),
            Offset::Stored => Some(-1000),
            Offset::Invalid => Some(-1001),
            Offset::Offset(offset) => (offset >= 0).then_some(offset),
            Offset::OffsetTail(count) => (count > 0).then(|| (-2000_i64).saturating_sub(count)),
        }
    }
}

/// A list of partitions, each with an offset.
#[derive(Default)]
pub struct TopicPartitionList(Vec<(TopicPartition, Mutex<Offset>)>);

/// One entry of a [`TopicPartitionList`].
pub struct TopicPartitionListElem<'a>(&'a (TopicPartition, Mutex<Offset>));

impl TopicPartitionListElem<'_> {
    /// Returns the topic.
    pub fn topic(&self) -> &str {
        &self.0.0.topic
    }

    /// Returns the number of the partition.
    pub fn partition(&self) -> i32 {
        self.0.0.partition
    }

    /// Returns the offset.
    pub fn offset(&self) -> Offset {
        *self.cell()
    }

    /// Sets the offset. Fails if it holds a negative number.
    pub fn set_offset(&mut self, offset: Offset) -> KafkaResult<()> {
        offset.to_raw().ok_or(KafkaError::SetPartitionOffset(RDKafkaErrorCode::InvalidArgument))?;
        *self.cell() = offset;
        Ok(())
    }

    fn cell(&self) -> MutexGuard<'_, Offset> {
        self.0.1.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TopicPartitionList {
    /// Creates an empty list.
    pub fn new() -> TopicPartitionList {
        TopicPartitionList::default()
    }

    /// Creates an empty list with capacity for this many entries.
    pub fn with_capacity(capacity: usize) -> TopicPartitionList {
        TopicPartitionList(Vec::with_capacity(capacity))
    }

    /// Returns the number of entries.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Adds a partition without an offset.
    pub fn add_partition<'a>(&'a mut self, topic: &str, partition: i32) -> TopicPartitionListElem<'a> {
        self.0.push((TopicPartition::new(topic, partition), Mutex::new(Offset::Invalid)));
        TopicPartitionListElem(&self.0[self.0.len() - 1])
    }

    /// Adds a partition with an offset. Fails if the offset holds a negative number.
    pub fn add_partition_offset(&mut self, topic: &str, partition: i32, offset: Offset) -> KafkaResult<()> {
        self.add_partition(topic, partition).set_offset(offset)
    }

    /// Sets the offset of a partition. Fails if the list lacks the partition.
    pub fn set_partition_offset(&mut self, topic: &str, partition: i32, offset: Offset) -> KafkaResult<()> {
        let unknown = KafkaError::SetPartitionOffset(RDKafkaErrorCode::UnknownPartition);
        self.find_partition(topic, partition).ok_or(unknown)?.set_offset(offset)
    }

    /// Returns the entry of a partition.
    pub fn find_partition(&self, topic: &str, partition: i32) -> Option<TopicPartitionListElem<'_>> {
        self.elements_for_topic(topic).into_iter().find(|entry| entry.partition() == partition)
    }

    /// Returns all entries.
    pub fn elements(&self) -> Vec<TopicPartitionListElem<'_>> {
        self.0.iter().map(TopicPartitionListElem).collect()
    }

    /// Returns the entries of a topic.
    pub fn elements_for_topic<'a>(&'a self, topic: &str) -> Vec<TopicPartitionListElem<'a>> {
        self.elements().into_iter().filter(|entry| entry.topic() == topic).collect()
    }

    pub(crate) fn of(entries: impl IntoIterator<Item = (TopicPartition, Offset)>) -> TopicPartitionList {
        TopicPartitionList(
            entries.into_iter().map(|(partition, offset)| (partition, Mutex::new(offset))).collect(),
        )
    }

    pub(crate) fn of_partitions<'a>(all: impl IntoIterator<Item = &'a TopicPartition>) -> TopicPartitionList {
        TopicPartitionList::of(all.into_iter().map(|partition| (partition.clone(), Offset::Invalid)))
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (TopicPartition, Offset)> {
        self.0.iter().map(|entry| (entry.0.clone(), TopicPartitionListElem(entry).offset()))
    }

    /// Returns the entries that have an absolute offset, without a leader epoch.
    pub(crate) fn positions(&self) -> Vec<(TopicPartition, super::member::Position)> {
        let position = |(partition, offset)| match offset {
            Offset::Offset(offset) => Some((partition, (offset, broker::ids::NO_EPOCH))),
            _ => None,
        };
        self.entries().filter_map(position).collect()
    }
}

impl Clone for TopicPartitionList {
    fn clone(&self) -> TopicPartitionList {
        TopicPartitionList::of(self.entries())
    }
}

impl PartialEq for TopicPartitionList {
    fn eq(&self, other: &TopicPartitionList) -> bool {
        self.count() == other.count() && self.entries().all(|own| other.entries().any(|entry| entry == own))
    }
}

impl fmt::Debug for TopicPartitionList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map()
            .entries(self.entries().map(|(partition, offset)| (partition.to_string(), offset)))
            .finish()
    }
}
