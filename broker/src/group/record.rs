//! The records of `__consumer_offsets`, in Kafka's formats. Records specific to the newer protocols are in
//! [`super::consumer`] and [`super::streams`].

use std::sync::Arc;

use bytes::Bytes;

use super::consumer::ConsumerRecord;
use super::share::ShareRecord;
use super::streams::StreamsRecord;
use crate::ids::{LeaderEpoch, Offset};
use crate::records::{coordinator_records, record};

coordinator_records! {
    /// A record of `__consumer_offsets`. A value of `None` is a tombstone, which deletes the key.
    pub enum GroupRecord {
        /// A group's committed offset for one partition (`OffsetCommitKey`).
        Offset { group: Arc<str>, topic: Arc<str>, partition: i32 } = 1 | 0 => CommittedOffset, plain 3;
        /// The metadata of a classic group (`GroupMetadataKey`).
        Group { group: Arc<str> } = 2 => StoredGroup, plain 3;
    } including {
        /// A record of a consumer group (KIP-848).
        Consumer { group: Arc<str>, record: ConsumerRecord }
        /// A record of a streams group (KIP-1071).
        Streams { group: Arc<str>, record: StreamsRecord }
        /// A record of a share group (KIP-932).
        Share { group: Arc<str>, record: ShareRecord }
    }
}

record! {
    /// A committed offset (`OffsetCommitValue`).
    pub struct CommittedOffset {
        /// The next offset to read.
        offset: Offset,
        /// The leader epoch of the last consumed record, or -1 if the client did not provide it (KIP-320).
        leader_epoch: LeaderEpoch,
        /// The metadata string that the client committed with the offset.
        metadata: Arc<str>,
        /// The commit time, in milliseconds since the Unix epoch.
        commit_timestamp_ms: i64,
    }
}

record! {
    /// The persisted state of a classic group: its last completed generation (`GroupMetadataValue`).
    pub struct StoredGroup {
        /// The protocol type: `consumer` for consumers.
        protocol_type: Arc<str>,
        /// The generation id, which each rebalance increments.
        generation: i32,
        /// The selected protocol (assignor), which all members support. `None` for an empty group.
        protocol: Option<Arc<str>>,
        /// The member id of the group leader, which computes the assignment. `None` for an empty group.
        leader: Option<Arc<str>>,
        /// The time when this state was stored, in milliseconds since the Unix epoch.
        state_timestamp_ms: i64,
        /// The members of the generation. Empty for an empty group.
        members: Vec<StoredMember>,
    }
}

record! {
    /// The persisted state of a classic group member.
    pub struct StoredMember {
        /// The `member.id`, assigned by the coordinator.
        member_id: Arc<str>,
        /// `group.instance.id` of a static member (KIP-345).
        instance_id: Option<Arc<str>>,
        /// The member's `client.id`.
        client_id: Arc<str>,
        // Client hosts are not modelled, so the client id is stored instead.
        [client_host: Arc<str> = |member| member.client_id.clone()],
        /// The member's rebalance timeout (`max.poll.interval.ms`).
        rebalance_timeout_ms: i32,
        /// The member's `session.timeout.ms`.
        session_timeout_ms: i32,
        /// The member's metadata for the selected protocol.
        subscription: Bytes,
        /// The assignment that the group leader computed for the member.
        assignment: Bytes,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{Malformed, decode, encode};

    #[test]
    fn unknown_record_types_are_skipped_and_unknown_versions_rejected() {
        assert_eq!(decode::<GroupRecord>(&[0, 99], None), Ok(None));
        let offset = GroupRecord::Offset { group: "g".into(), topic: "t".into(), partition: 3, value: None };
        let (mut key, _) = encode(&offset);
        let unknown = Err(Malformed("a value of an unknown version"));
        assert_eq!(decode::<GroupRecord>(&key, Some(&[0, 9])), unknown);
        // Key version 0 decodes to the same record.
        key = [&[0, 0], &key[2..]].concat().into();
        assert_eq!(decode(&key, None), Ok(Some(offset)));
    }
}
