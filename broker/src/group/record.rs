//! What the coordinator writes into `__consumer_offsets`, in Kafka's own formats. The kinds that only a newer protocol
//! has are in [`super::consumer`] and [`super::streams`].

use std::sync::Arc;

use bytes::Bytes;

use super::consumer::ConsumerRecord;
use super::streams::StreamsRecord;
use crate::ids::{LeaderEpoch, Offset};
use crate::records::{coordinator_records, record};

coordinator_records! {
    /// One record. `None` as a value is a tombstone: what it names is gone.
    pub enum GroupRecord {
        /// A group's offset of one partition (`OffsetCommitKey`).
        Offset { group: Arc<str>, topic: Arc<str>, partition: i32 } = 1 | 0 => CommittedOffset, plain 3;
        /// A group of the classic protocol (`GroupMetadataKey`).
        Group { group: Arc<str> } = 2 => StoredGroup, plain 3;
    } including {
        /// Something about a group of the consumer protocol.
        Consumer { group: Arc<str>, record: ConsumerRecord }
        /// Something about a group of the streams protocol.
        Streams { group: Arc<str>, record: StreamsRecord }
    }
}

record! {
    /// A committed offset (`OffsetCommitValue`).
    pub struct CommittedOffset {
        /// The next offset to read.
        offset: Offset,
        /// The leader epoch of the last record that was read, -1 if the client did not say (KIP-320).
        leader_epoch: LeaderEpoch,
        /// Whatever the client wanted to remember.
        metadata: Arc<str>,
        /// When it was committed, in milliseconds since 1970.
        commit_timestamp_ms: i64,
    }
}

record! {
    /// A group of the classic protocol as the log remembers it: its last complete generation (`GroupMetadataValue`).
    pub struct StoredGroup {
        /// `consumer` for consumers.
        protocol_type: Arc<str>,
        /// Counts the rebalances.
        generation: i32,
        /// The assignor that all members know; none in an empty group.
        protocol: Option<Arc<str>>,
        /// The member that assigns; none in an empty group.
        leader: Option<Arc<str>>,
        /// Since when, in milliseconds since 1970.
        state_timestamp_ms: i64,
        /// Nobody: the group is empty.
        members: Vec<StoredMember>,
    }
}

record! {
    /// A member as the log remembers it.
    pub struct StoredMember {
        /// `member.id`, given by the coordinator.
        member_id: Arc<str>,
        /// `group.instance.id` of a static member (KIP-345).
        instance_id: Option<Arc<str>>,
        /// `client.id`.
        client_id: Arc<str>,
        // Not told apart from the client here.
        [client_host: Arc<str> = |member| member.client_id.clone()],
        /// `max.poll.interval.ms`.
        rebalance_timeout_ms: i32,
        /// `session.timeout.ms`.
        session_timeout_ms: i32,
        /// What it told about itself under the protocol that was chosen.
        subscription: Bytes,
        /// What the group's leader gave it.
        assignment: Bytes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{Malformed, decode, encode};

    #[test]
    fn unknown_kinds_are_passed_over_and_unknown_versions_refused() {
        assert_eq!(decode::<GroupRecord>(&[0, 99], None), Ok(None));
        let offset = GroupRecord::Offset { group: "g".into(), topic: "t".into(), partition: 3, value: None };
        let (mut key, _) = encode(&offset);
        let unknown = Err(Malformed("a value of an unknown version"));
        assert_eq!(decode::<GroupRecord>(&key, Some(&[0, 9])), unknown);
        // The older kind of key means the same.
        key = [&[0, 0], &key[2..]].concat().into();
        assert_eq!(decode(&key, None), Ok(Some(offset)));
    }
}
