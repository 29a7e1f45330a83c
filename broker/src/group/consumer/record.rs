//! The `__consumer_offsets` records of a consumer group, in Kafka's formats.

use std::sync::Arc;

use super::member::{Assignment, CurrentAssignment, MemberState, Subscription};
use crate::collections::VecSet;
use crate::ids::{Offset, TopicId};
use crate::records::{Field, FieldReader, FieldWriter, Malformed, coded, coordinator_records, record};
use crate::time::{Duration, Instant};

coordinator_records! {
    /// A record of a consumer group. Every key starts with the group id. A value of `None` is a tombstone.
    pub enum ConsumerRecord {
        /// The group's epoch. Its tombstone deletes the group (`ConsumerGroupMetadataKey`).
        Group {} = 3 => GroupEpoch, flexible 0;
        /// A member's metadata and subscription (`ConsumerGroupMemberMetadataKey`).
        Member { member: Arc<str> } = 5 => Subscription, flexible 0;
        /// The group epoch for which the target assignment was computed
        /// (`ConsumerGroupTargetAssignmentMetadataKey`).
        TargetEpoch {} = 6 => TargetEpoch, flexible 0;
        /// A member's target assignment (`ConsumerGroupTargetAssignmentMemberKey`).
        Target { member: Arc<str> } = 7 => Assignment, flexible 0;
        /// A member's current assignment (`ConsumerGroupCurrentMemberAssignmentKey`).
        Current { member: Arc<str> } = 8 => CurrentAssignment, flexible 0;
        /// The topics that a regular expression matches (`ConsumerGroupRegularExpressionKey`).
        Regex { regex: Arc<str> } = 16 => ResolvedRegex, flexible 0;
    }
}

record! {
    /// A consumer group's epoch, with the hash of its subscribed topics' metadata in that epoch.
    #[derive(Copy, Default)]
    pub struct GroupEpoch {
        /// The group epoch, which is bumped when a subscription or a subscribed topic changes (CG-5).
        epoch: i32,
    } tagged {
        /// The hash of the subscribed topics' metadata, or 0 if there are none (KIP-1101).
        0 => metadata_hash: i64,
    }
}

record! {
    /// The group epoch for which the target assignment was computed, and the time of the computation.
    #[derive(Copy, Default)]
    pub struct TargetEpoch {
        /// The group epoch.
        epoch: i32,
    } tagged {
        /// The time of the computation in milliseconds since the Unix epoch, or 0 if unknown (KIP-1263).
        0 => timestamp_ms: i64,
    }
}

impl TargetEpoch {
    /// Returns whether the target assignment was computed less than `interval` before `now`.
    pub fn is_within(self, interval: Duration, now: Instant) -> bool {
        let age_ms = now.as_unix_ms() - self.timestamp_ms;
        self.timestamp_ms != 0 && (0..interval.as_millis() as i64).contains(&age_ms)
    }
}

record! {
    /// The result of resolving a subscribed regular expression.
    pub struct ResolvedRegex {
        /// The names of the matching topics.
        topics: VecSet<Arc<str>>,
        /// The offset of the metadata image against which the expression was resolved.
        version: Offset,
        /// The time of the resolution, in milliseconds since the Unix epoch.
        timestamp_ms: i64,
    }
}

coded!(MemberState, "a member in an unknown state");

record! {
    /// A member's partitions of one topic, with their assignment epochs.
    struct HeldOfTopic {
        topic: TopicId,
        partitions: Vec<i32>,
    } tagged {
        0 => assignment_epochs: Option<Vec<i32>>,
    }
}

/// Encodes a `ConsumerGroupCurrentMemberAssignmentValue`. Missing assignment epochs default to the member
/// epoch.
impl Field for CurrentAssignment {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.epoch).put(&self.previous_epoch).put(&self.state);
        for held in [&self.assigned, &self.revoking] {
            let all: Vec<_> = held.iter().collect();
            let topics = all.chunk_by(|a, b| a.0 == b.0).map(|topic| HeldOfTopic {
                topic: topic[0].0,
                partitions: topic.iter().map(|partition| partition.1).collect(),
                assignment_epochs: topic
                    .iter()
                    .map(|partition| self.assignment_epochs.get(*partition).copied())
                    .collect(),
            });
            out.put(&topics.collect::<Vec<_>>());
        }
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        let epoch: i32 = from.get()?;
        let previous_epoch = from.get()?;
        let state = from.get()?;
        let mut current = CurrentAssignment { epoch, previous_epoch, state, ..Default::default() };
        for held in [&mut current.assigned, &mut current.revoking] {
            for HeldOfTopic { topic, partitions, assignment_epochs } in from.get::<Vec<_>>()? {
                let mut epochs = assignment_epochs.into_iter().flatten();
                for partition in partitions {
                    held.insert((topic, partition));
                    current
                        .assignment_epochs
                        .insert((topic, partition), epochs.next().unwrap_or(epoch.max(0)));
                }
            }
        }
        Ok(current)
    }
}
