//! The `__consumer_offsets` records of a share group, in Kafka's formats.

use std::sync::Arc;

use crate::collections::VecSet;
use crate::group::consumer::{Assignment, TargetEpoch};
use crate::ids::TopicId;
use crate::records::{coordinator_records, record};

coordinator_records! {
    /// A record of a share group. Every key starts with the group id. A value of `None` is a tombstone.
    pub enum ShareRecord {
        /// A member's metadata and subscription (`ShareGroupMemberMetadataKey`).
        Member { member: Arc<str> } = 10 => ShareSubscription, flexible 0;
        /// The group's epoch. Its tombstone deletes the group (`ShareGroupMetadataKey`).
        Group {} = 11 => ShareGroupEpoch, flexible 0;
        /// The group epoch for which the target assignment was computed (`ShareGroupTargetAssignmentMetadataKey`).
        TargetEpoch {} = 12 => TargetEpoch, flexible 0;
        /// A member's target assignment (`ShareGroupTargetAssignmentMemberKey`).
        Target { member: Arc<str> } = 13 => Assignment, flexible 0;
        /// A member's current assignment (`ShareGroupCurrentMemberAssignmentKey`).
        Current { member: Arc<str> } = 14 => ShareAssignment, flexible 0;
        /// The partitions that have state at the share coordinator (`ShareGroupStatePartitionMetadataKey`).
        State {} = 15 => StatePartitions, flexible 0;
    }
}

record! {
    /// Some partitions of a topic.
    pub struct NamedPartitions {
        /// The topic id.
        topic_id: TopicId,
        /// The topic name.
        topic_name: Arc<str>,
        /// The partition numbers.
        partitions: Vec<i32>,
    }
}

record! {
    /// A member's metadata and subscription.
    #[derive(Default)]
    pub struct ShareSubscription {
        /// The member's `client.rack`.
        rack_id: Option<Arc<str>>,
        /// The member's `client.id`.
        client_id: Arc<str>,
        // Client hosts are not modelled, so the client id is stored instead.
        [client_host: Arc<str> = |member| member.client_id.clone()],
        /// The names of the subscribed topics.
        topics: VecSet<Arc<str>>,
    }
}

record! {
    /// A share group's epoch, with the hash of its subscribed topics' metadata in that epoch.
    #[derive(Copy, Default)]
    pub struct ShareGroupEpoch {
        /// The group epoch. It is also the state epoch with which partitions are initialized.
        epoch: i32,
        /// The hash of the subscribed topics' metadata, or 0 if there are none (KIP-1101).
        metadata_hash: i64,
    }
}

record! {
    /// The assignment that a member was last sent.
    #[derive(Default)]
    pub struct ShareAssignment {
        /// The member epoch.
        epoch: i32,
        /// The member epoch before it, which is still accepted in case the response was lost.
        previous_epoch: i32,
        // A member of a share group is always stable.
        [state: i8 = |_| 0],
        /// The assigned partitions.
        partitions: Assignment,
    }
}

record! {
    /// The partitions of a group that have, or may have, state at the share coordinator.
    #[derive(Default)]
    pub struct StatePartitions {
        /// Those whose initialization has begun.
        initializing: Vec<NamedPartitions>,
        /// Those that can be assigned.
        initialized: Vec<NamedPartitions>,
        /// The ids and names of the topics whose deletion has begun.
        deleting: Vec<(TopicId, Arc<str>)>,
    }
}
