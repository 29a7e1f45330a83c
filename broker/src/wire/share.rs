//! The messages of share groups (KIP-932), in the versions of Kafka 4.4: with acquire modes (KIP-1206),
//! renewal (KIP-1222) and lag (KIP-1226). The share coordinator also writes some of these structs to its log.
//! The admin APIs use the messages of `kafka-protocol`.
//!
//! Differs from Kafka: the responses of share groups have no error messages, so tools print the standard text
//! of an error.

use std::sync::Arc;

use bytes::Bytes;

use super::body::api_of_tables;
use crate::collections::VecSet;
use crate::ids::{LeaderEpoch, NodeId, Offset, TopicId};
use crate::records::{Field, FieldReader, FieldWriter, InVersion, Malformed, coded, record};

api_of_tables!(76 versions 1 to 1: ShareGroupHeartbeatRequest => ShareGroupHeartbeatResponse);
api_of_tables!(78 versions 1 to 2: ShareFetchRequest => ShareFetchResponse);
api_of_tables!(79 versions 1 to 2: ShareAcknowledgeRequest => ShareAcknowledgeResponse);
api_of_tables!(83 versions 0 to 0: InitializeShareGroupStateRequest => InitializeShareGroupStateResponse);
api_of_tables!(84 versions 0 to 0: ReadShareGroupStateRequest => ReadShareGroupStateResponse);
api_of_tables!(85 versions 0 to 1: WriteShareGroupStateRequest => WriteShareGroupStateResponse);
api_of_tables!(86 versions 0 to 0: DeleteShareGroupStateRequest => DeleteShareGroupStateResponse);
api_of_tables!(87 versions 0 to 1: ReadShareGroupStateSummaryRequest => ReadShareGroupStateSummaryResponse);

/// The type of a field with an error message.
type Message = Option<Arc<str>>;

/// The entries of partitions, grouped by topic id.
pub type ByTopic<P> = Vec<(TopicId, Vec<P>)>;

/// Groups the entries of partitions by topic. The topics are in the order of their first entries.
pub fn by_topic<P>(entries: impl IntoIterator<Item = (TopicId, P)>) -> ByTopic<P> {
    let mut topics: ByTopic<P> = Vec::new();
    for (topic, entry) in entries {
        match topics.iter_mut().rfind(|(id, _)| *id == topic) {
            Some((_, partitions)) => partitions.push(entry),
            None => topics.push((topic, vec![entry])),
        }
    }
    topics
}

/// Returns the entries of all partitions, each with its topic.
pub fn each_partition<P>(topics: &ByTopic<P>) -> impl Iterator<Item = (TopicId, &P)> {
    topics.iter().flat_map(|(topic, partitions)| partitions.iter().map(|entry| (*topic, entry)))
}

/// The values of `acknowledge_types`. Source: Kafka's `AcknowledgeType`.
pub mod acknowledge_type {
    /// There is no record at the offset.
    pub const GAP: i8 = 0;
    /// The record was processed.
    pub const ACCEPT: i8 = 1;
    /// The record was not processed, and is to be delivered again.
    pub const RELEASE: i8 = 2;
    /// The record cannot be processed, and is not to be delivered again.
    pub const REJECT: i8 = 3;
    /// The record is still being processed, and its lock is to start again (KIP-1222).
    pub const RENEW: i8 = 4;
}

/// The state of a record in a share-partition, with Kafka's code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RecordState {
    /// A member may acquire it.
    Available = 0,
    /// A member holds its lock. This state is never stored.
    Acquired = 1,
    /// A member has accepted it.
    Acknowledged = 2,
    /// It is not delivered again, and its dead letter is being written (KIP-1191).
    Archiving = 3,
    /// It is not delivered again.
    Archived = 4,
}

impl RecordState {
    fn code(self) -> i8 {
        self as i8
    }

    fn from_code(code: i8) -> Option<RecordState> {
        use RecordState::*;
        [Available, Acquired, Acknowledged, Archiving, Archived].get(usize::try_from(code).ok()?).copied()
    }

    /// Returns whether the delivery is complete, so that the start offset may pass the record.
    pub fn is_terminal(self) -> bool {
        matches!(self, RecordState::Acknowledged | RecordState::Archived)
    }
}

coded!(RecordState, "a record in an unknown delivery state");

/// The number of records from the start offset on whose delivery is complete, or -1 if unknown (KIP-1226).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CompleteCount(pub i32);

impl Default for CompleteCount {
    fn default() -> Self {
        CompleteCount(-1)
    }
}

impl Field for CompleteCount {
    fn write(&self, out: &mut FieldWriter) {
        out.put(&self.0);
    }

    fn read(from: &mut FieldReader<'_>) -> Result<Self, Malformed> {
        from.get().map(CompleteCount)
    }
}

record! {
    /// The request with which a share group member joins, renews its session, or leaves.
    #[derive(Default)]
    pub struct ShareGroupHeartbeatRequest {
        /// The group id.
        group_id: Arc<str>,
        /// The member id, which the member generates and keeps for its lifetime.
        member_id: Arc<str>,
        /// The member epoch: 0 to join, -1 to leave.
        member_epoch: i32,
        /// The member's `client.rack`, or `None` if unchanged.
        rack_id: Option<Arc<str>>,
        /// The subscription, or `None` if unchanged.
        subscribed_topic_names: Option<Vec<Arc<str>>>,
    }
}

record! {
    /// The response to a share group heartbeat.
    #[derive(Default)]
    pub struct ShareGroupHeartbeatResponse {
        /// The time for which the request was throttled by a quota, in milliseconds.
        throttle_time_ms: i32,
        /// The error code, or 0 if there was no error.
        error_code: i16,
        [error_message: Message = |_| None],
        /// The member id from the request.
        member_id: Option<Arc<str>>,
        /// The member epoch to use from now on.
        member_epoch: i32,
        /// The interval at which the member should send heartbeats.
        heartbeat_interval_ms: i32,
        /// The member's partitions, or `None` if unchanged.
        assignment: Option<Assignment>,
    }
}

record! {
    /// The partitions from which a member should fetch.
    pub struct Assignment {
        /// The topic ids and partition numbers.
        partitions: VecSet<(TopicId, i32)>,
    }
}

record! {
    /// The acknowledgement of a range of offsets.
    pub struct AcknowledgementBatch {
        /// The first offset.
        first_offset: Offset,
        /// The last offset, inclusive.
        last_offset: Offset,
        /// One [`acknowledge_type`] for all offsets, or one for each.
        acknowledge_types: Vec<i8>,
    }
}

/// A partition number with the acknowledgements for it.
pub type Acknowledgements = (i32, Vec<AcknowledgementBatch>);

record! {
    /// The request with which a member acquires records, and may acknowledge earlier ones.
    #[derive(Default)]
    pub struct ShareFetchRequest {
        /// The group id.
        group_id: Option<Arc<str>>,
        /// The member id.
        member_id: Option<Arc<str>>,
        /// The share session epoch: 0 opens a session, -1 closes it, and each other request adds 1.
        share_session_epoch: i32,
        /// How long to wait for `min_bytes`.
        max_wait_ms: i32,
        /// The size of the records for which to wait.
        min_bytes: i32,
        /// The size limit of the response.
        max_bytes: i32,
        /// The number of records to acquire.
        max_records: i32,
        /// The preferred number of records that share a lock.
        batch_size: i32,
        /// 0 rounds `max_records` up to the end of a producer batch, 1 does not (KIP-1206).
        share_acquire_mode: InVersion<2, i8>,
        /// Whether the request may renew locks. It then acquires nothing (KIP-1222).
        is_renew_ack: InVersion<2, bool>,
        /// The partitions to add to the session, and acknowledgements.
        topics: ByTopic<Acknowledgements>,
        /// The partitions to remove from the session.
        forgotten_topics: ByTopic<i32>,
    }
}

record! {
    /// The response with the acquired records.
    #[derive(Default)]
    pub struct ShareFetchResponse {
        /// The time for which the request was throttled by a quota, in milliseconds.
        throttle_time_ms: i32,
        /// The error code of the whole request, or 0 if there was no error.
        error_code: i16,
        [error_message: Message = |_| None],
        /// The duration of the locks.
        acquisition_lock_timeout_ms: i32,
        /// The partitions that have records, errors or acknowledgements.
        responses: ByTopic<FetchedPartition>,
        /// The addresses of the leaders that `responses` names.
        node_endpoints: Vec<NodeEndpoint>,
    }
}

record! {
    /// The result of a ShareFetch request for one partition.
    #[derive(Default)]
    pub struct FetchedPartition {
        /// The partition number.
        partition: i32,
        /// The error code of the fetch, or 0 if there was no error.
        error_code: i16,
        [error_message: Message = |_| None],
        /// The error code of the acknowledgements, or 0 if there was no error.
        acknowledge_error_code: i16,
        [acknowledge_error_message: Message = |_| None],
        /// The id and epoch of the leader, after NOT_LEADER_OR_FOLLOWER (KIP-951).
        current_leader: (i32, LeaderEpoch),
        /// Whole producer batches, which may also have records that were not acquired.
        records: Bytes,
        /// The offsets that the member now holds.
        acquired_records: Vec<AcquiredRecords>,
    }
}

record! {
    /// A range of acquired offsets.
    #[derive(Copy, Hash)]
    pub struct AcquiredRecords {
        /// The first offset.
        first_offset: Offset,
        /// The last offset, inclusive.
        last_offset: Offset,
        /// The number of this delivery, from 1.
        delivery_count: i16,
    }
}

record! {
    /// The address of a partition leader.
    pub struct NodeEndpoint {
        /// The broker id.
        node_id: NodeId,
        /// The host name.
        host: Arc<str>,
        /// The port.
        port: i32,
        /// The `broker.rack`.
        rack: Option<String>,
    }
}

record! {
    /// The request with which a member acknowledges records without acquiring others.
    #[derive(Default)]
    pub struct ShareAcknowledgeRequest {
        /// The group id.
        group_id: Option<Arc<str>>,
        /// The member id.
        member_id: Option<Arc<str>>,
        /// The share session epoch. It cannot be 0.
        share_session_epoch: i32,
        /// Whether the request may renew locks (KIP-1222).
        is_renew_ack: InVersion<2, bool>,
        /// The acknowledgements.
        topics: ByTopic<Acknowledgements>,
    }
}

record! {
    /// The response to a ShareAcknowledge request.
    #[derive(Default)]
    pub struct ShareAcknowledgeResponse {
        /// The time for which the request was throttled by a quota, in milliseconds.
        throttle_time_ms: i32,
        /// The error code of the whole request, or 0 if there was no error.
        error_code: i16,
        [error_message: Message = |_| None],
        /// The duration of the locks.
        acquisition_lock_timeout_ms: InVersion<2, i32>,
        /// The result for each partition.
        responses: ByTopic<AcknowledgedPartition>,
        /// The addresses of the leaders that `responses` names.
        node_endpoints: Vec<NodeEndpoint>,
    }
}

record! {
    /// The result of a ShareAcknowledge request for one partition.
    pub struct AcknowledgedPartition {
        /// The partition number.
        partition: i32,
        /// The error code, or 0 if there was no error.
        error_code: i16,
        [error_message: Message = |_| None],
        /// The id and epoch of the leader, after NOT_LEADER_OR_FOLLOWER (KIP-951).
        current_leader: (i32, LeaderEpoch),
    }
}

record! {
    /// The stored state of a range of offsets.
    #[derive(Copy, Hash)]
    pub struct StateBatch {
        /// The first offset.
        first_offset: Offset,
        /// The last offset, inclusive.
        last_offset: Offset,
        /// The state of the records.
        state: RecordState,
        /// How often they were delivered.
        delivery_count: i16,
    }
}

/// Declares a request to the share coordinator and its response, which list the partitions of one group.
macro_rules! state_api {
    ($(#[$doc:meta])* $request:ident of $entry:ty => $response:ident of $result:ty) => {
        record! {
            $(#[$doc])*
            #[derive(Default)]
            pub struct $request {
                /// The group id.
                group_id: Arc<str>,
                /// The partitions.
                topics: ByTopic<$entry>,
            }
        }

        record! {
            #[doc = concat!("The response to [`", stringify!($request), "`].")]
            pub struct $response {
                /// The result for each partition.
                results: ByTopic<$result>,
            }
        }
    };
}

state_api! {
    /// The request with which the group coordinator sets the start offsets of share-partitions and discards their states.
    InitializeShareGroupStateRequest of InitializedPartition => InitializeShareGroupStateResponse of PartitionResult
}

state_api! {
    /// The request with which a leader loads share-partitions. An entry is a partition number and a leader epoch.
    ReadShareGroupStateRequest of (i32, LeaderEpoch) => ReadShareGroupStateResponse of ReadPartition
}

state_api! {
    /// The request with which a leader stores changes of share-partitions.
    WriteShareGroupStateRequest of WrittenPartition => WriteShareGroupStateResponse of PartitionResult
}

state_api! {
    /// The request with which the group coordinator deletes share-partitions.
    DeleteShareGroupStateRequest of DeletedPartition => DeleteShareGroupStateResponse of PartitionResult
}

state_api! {
    /// The request for the start offsets of share-partitions. An entry is a partition number and a leader epoch.
    ReadShareGroupStateSummaryRequest of (i32, LeaderEpoch) => ReadShareGroupStateSummaryResponse of PartitionSummary
}

record! {
    /// The initial state of a share-partition.
    pub struct InitializedPartition {
        /// The partition number.
        partition: i32,
        /// The epoch that fences leaders which loaded an earlier state.
        state_epoch: i32,
        /// The start offset, or -1 to apply `share.auto.offset.reset`.
        start_offset: Offset,
    }
}

record! {
    /// The changes of a share-partition.
    pub struct WrittenPartition {
        /// The partition number.
        partition: i32,
        /// The state epoch that the leader loaded.
        state_epoch: i32,
        /// The leader epoch in which it did.
        leader_epoch: LeaderEpoch,
        /// The leader's start offset, or -1 if unchanged.
        start_offset: Offset,
        /// The number of complete deliveries from the start offset on.
        complete_count: InVersion<1, CompleteCount>,
        /// The records whose state has changed.
        state_batches: Vec<StateBatch>,
    }
}

record! {
    /// A share-partition to delete.
    pub struct DeletedPartition {
        /// The partition number.
        partition: i32,
    }
}

record! {
    /// The result of a request for one partition.
    pub struct PartitionResult {
        /// The partition number.
        partition: i32,
        /// The error code, or 0 if there was no error.
        error_code: i16,
        [error_message: Message = |_| None],
    }
}

record! {
    /// The stored state of a share-partition.
    pub struct ReadPartition {
        /// The partition number.
        partition: i32,
        /// The error code, or 0 if there was no error.
        error_code: i16,
        [error_message: Message = |_| None],
        /// The epoch of the last initialization.
        state_epoch: i32,
        /// The start offset, or -1 if none is stored.
        start_offset: Offset,
        /// The states of the records from the start offset on.
        state_batches: Vec<StateBatch>,
    }
}

record! {
    /// The stored state of a share-partition, without that of its records.
    pub struct PartitionSummary {
        /// The partition number.
        partition: i32,
        /// The error code, or 0 if there was no error.
        error_code: i16,
        [error_message: Message = |_| None],
        /// The epoch of the last initialization.
        state_epoch: i32,
        /// The epoch of the last leader that read or wrote the state.
        leader_epoch: LeaderEpoch,
        /// The start offset, or -1 if none is stored.
        start_offset: Offset,
        /// The number of complete deliveries from the start offset on.
        complete_count: InVersion<1, CompleteCount>,
    }
}
