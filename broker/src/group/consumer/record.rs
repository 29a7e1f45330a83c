//! What is remembered of a consumer group, in Kafka's own formats.

use std::sync::Arc;

use super::member::{Assignment, CurrentAssignment, MemberState, Subscription};
use crate::collections::VecSet;
use crate::ids::{Offset, TopicId};
use crate::records::{Field, Malformed, Reader, Writer, coded, coordinator_records, record};
use crate::time::{Duration, Instant};

coordinator_records! {
    /// One record about a consumer group, whose name comes first in each key. `None` as a value is a tombstone.
    pub enum ConsumerRecord {
        /// The group itself: without it nothing is left of the group (`ConsumerGroupMetadataKey`).
        Group {} = 3 => GroupEpoch, flexible 0;
        /// What a member says about itself (`ConsumerGroupMemberMetadataKey`).
        Member { member: Arc<str> } = 5 => Subscription, flexible 0;
        /// The group epoch for which the target assignment was made (`ConsumerGroupTargetAssignmentMetadataKey`).
        TargetEpoch {} = 6 => TargetEpoch, flexible 0;
        /// What a member is to have (`ConsumerGroupTargetAssignmentMemberKey`).
        Target { member: Arc<str> } = 7 => Assignment, flexible 0;
        /// What a member has (`ConsumerGroupCurrentMemberAssignmentKey`).
        Current { member: Arc<str> } = 8 => CurrentAssignment, flexible 0;
        /// What a pattern matches (`ConsumerGroupRegularExpressionKey`).
        Regex { regex: Arc<str> } = 16 => ResolvedRegex, flexible 0;
    }
}

record! {
    /// The epoch of a group, and the topics as they were when it began.
    #[derive(Copy, Default)]
    pub struct GroupEpoch {
        /// Rises whenever a subscription or a subscribed topic changes (CG-5).
        epoch: i32,
    } tagged {
        /// Stands for the subscribed topics; 0 if there are none (KIP-1101).
        0 => metadata_hash: i64,
    }
}

record! {
    /// For which group epoch the target assignment was made, and when.
    #[derive(Copy, Default)]
    pub struct TargetEpoch {
        /// The group epoch.
        epoch: i32,
    } tagged {
        /// Milliseconds since 1970; 0 if it is not known (KIP-1263).
        0 => timestamp_ms: i64,
    }
}

impl TargetEpoch {
    /// Was it made less than this long ago?
    pub fn is_within(self, interval: Duration, now: Instant) -> bool {
        let age_ms = now.as_unix_ms() - self.timestamp_ms;
        self.timestamp_ms != 0 && (0..interval.as_millis() as i64).contains(&age_ms)
    }
}

record! {
    /// What a pattern matches.
    pub struct ResolvedRegex {
        /// The topics.
        topics: VecSet<Arc<str>>,
        /// The offset of the metadata in which it was looked for.
        version: Offset,
        /// When, in milliseconds since 1970.
        timestamp_ms: i64,
    }
}

coded!(MemberState, "a member in an unknown state");

record! {
    /// What a member has of one topic.
    struct HeldOfTopic {
        topic: TopicId,
        partitions: Vec<i32>,
    } tagged {
        0 => assignment_epochs: Option<Vec<i32>>,
    }
}

/// `ConsumerGroupCurrentMemberAssignmentValue`. Where it has no assignment epochs they are the member's.
impl Field for CurrentAssignment {
    fn write(&self, out: &mut Writer) {
        out.put(&self.epoch).put(&self.previous_epoch).put(&self.state);
        for held in [&self.assigned, &self.revoking] {
            let all: Vec<_> = held.iter().collect();
            let topics = all.chunk_by(|a, b| a.0 == b.0).map(|topic| HeldOfTopic {
                topic: topic[0].0,
                partitions: topic.iter().map(|one| one.1).collect(),
                assignment_epochs: topic
                    .iter()
                    .map(|one| self.assignment_epochs.get(*one).copied())
                    .collect(),
            });
            out.put(&topics.collect::<Vec<_>>());
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let (epoch, previous_epoch, state): (i32, _, _) = (from.get()?, from.get()?, from.get()?);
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
