//! Kafka frames: a 4-byte length, a request or response header, a message.
//!
//! Messages come from the `kafka-protocol` crate (Kafka 4.1 schemas); this module is the only place that knows how they
//! are framed and which of them this node speaks. Record batches are opaque bytes here: see [`crate::log`].
//!
//! | item | job |
//! |---|---|
//! | [`Request`], [`Response`] | one variant per API that exists here |
//! | [`decode_request`], [`encode_response`] | the server's side |
//! | [`encode_request`], [`decode_response`] | the client's side |
//! | `versioned.rs` | messages inside of messages: what the members of a group tell each other |
//! | [`streams`] | the messages of streams groups, which that crate lacks |
//! | `body.rs` | one way to read and write a message, wherever it comes from |
//! | `bounded.rs` | lengths that lie cost no memory |
//! | `apis!` | every API: its messages, its listeners, and which component answers |
//! | [`SUPPORTED`], [`versions`], [`answered_by`] | the same as values |
//! | [`Operations`] | what a client is told that it may do |

mod body;
mod bounded;
mod frame;
mod operations;
pub mod streams;
mod versioned;

pub use frame::{
    RequestHead, WireError, decode_request, decode_response, encode_body, encode_request, encode_response,
    frame_body, unsupported_version_response,
};
pub use kafka_protocol::error::ResponseError as ErrorCode;
pub use kafka_protocol::messages;
pub use kafka_protocol::protocol::StrBytes;
pub use operations::Operations;
pub use versioned::{decode_versioned, encode_versioned};

use crate::io::Listener;
use body::{Asks, Body};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Encodable;
use streams::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};

/// What an error code field holds when there is no error.
pub const NO_ERROR: i16 = 0;

/// How many bytes a message takes, without header and length; 0 if it does not fit the version.
pub fn size_of(message: &impl Encodable, version: i16) -> usize {
    message.compute_size(version).unwrap_or(0)
}

/// Who answers a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Component {
    /// The broker role, from its partitions and its metadata.
    Broker,
    /// The group coordinator.
    Groups,
    /// The transaction coordinator.
    Transactions,
    /// The active controller, to which the broker relays it.
    Relay,
    /// The metadata quorum.
    Quorum,
    /// The active controller.
    Controller,
}

/// Declares every API: its messages, and who answers it on which listener. Where none is named it is not offered (`listeners`
/// of Kafka's message schemas).
macro_rules! apis {
    ($($name:ident: $request:ident => $response:ident, [$($listener:ident => $component:ident),+];)+) => {
        /// An API, with Kafka's number for it.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[repr(i16)]
        pub enum ApiKey { $(#[doc = concat!("Kafka's `", stringify!($name), "`.")] $name = <$request as Asks>::KEY),+ }

        impl ApiKey {
            /// The API of this number, if it exists here.
            pub fn of_code(code: i16) -> Option<ApiKey> {
                match code { $(<$request as Asks>::KEY => Some(ApiKey::$name),)+ _ => None }
            }

            /// Which header a request of this version has.
            pub fn request_header_version(self, version: i16) -> i16 {
                match self { $(ApiKey::$name => <$request as Body>::header(version)),+ }
            }

            /// Which header its answer has.
            pub fn response_header_version(self, version: i16) -> i16 {
                match self { $(ApiKey::$name => <$response as Body>::header(version)),+ }
            }
        }

        /// A decoded request, one variant per API.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Request { $(#[doc = concat!("Kafka's `", stringify!($request), "`.")] $name(Box<$request>)),+ }

        /// A decoded response, one variant per API.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Response { $(#[doc = concat!("Kafka's `", stringify!($response), "`.")] $name(Box<$response>)),+ }

        $(
            impl From<$request> for Request { fn from(m: $request) -> Self { Request::$name(Box::new(m)) } }
            impl From<$response> for Response { fn from(m: $response) -> Self { Response::$name(Box::new(m)) } }
        )+

        /// Every API that exists here.
        pub const SUPPORTED: &[ApiKey] = &[$(ApiKey::$name),+];

        /// Who answers an API on a listener; `None` if it is not offered there.
        pub fn answered_by(listener: Listener, api_key: ApiKey) -> Option<Component> {
            match (listener, api_key) {
                $($((Listener::$listener, ApiKey::$name) => Some(Component::$component),)+)+
                _ => None,
            }
        }

        /// The oldest and the newest version of an API that are spoken.
        pub fn versions(api_key: ApiKey) -> (i16, i16) {
            let (asked, answered) = match api_key {
                $(ApiKey::$name => (<$request as Body>::SPOKEN, <$response as Body>::SPOKEN)),+
            };
            (asked.0.max(answered.0), asked.1.min(answered.1))
        }

        apis!(@bytes Request { $($name $request)+ });
        apis!(@bytes Response { $($name $response)+ });
    };
    (@bytes $either:ident { $($name:ident $message:ident)+ }) => {
        impl $either {
            /// Which API this is.
            pub fn api_key(&self) -> ApiKey { match self { $($either::$name(_) => ApiKey::$name),+ } }

            fn decode(api_key: ApiKey, version: i16, body: &mut bounded::BoundedBytes) -> Result<$either, WireError> {
                Ok(match api_key { $(ApiKey::$name => $either::$name(Box::new($message::take(body, version)?))),+ })
            }

            fn encode(&self, version: i16, out: &mut Vec<u8>) -> Result<(), WireError> {
                match self { $($either::$name(message) => message.put(out, version)),+ }
            }

            fn size(&self, version: i16) -> usize {
                match self { $($either::$name(message) => message.size(version)),+ }
            }
        }
    };
}

apis! {
    Produce: ProduceRequest => ProduceResponse, [Client => Broker];
    Fetch: FetchRequest => FetchResponse, [Client => Broker, Replication => Broker, Controller => Quorum];
    ListOffsets: ListOffsetsRequest => ListOffsetsResponse, [Client => Broker, Replication => Broker];
    Metadata: MetadataRequest => MetadataResponse, [Client => Broker];
    ApiVersions: ApiVersionsRequest => ApiVersionsResponse, [Client => Broker, Replication => Broker, Controller => Quorum];
    CreateTopics: CreateTopicsRequest => CreateTopicsResponse, [Client => Relay, Controller => Controller];
    DeleteTopics: DeleteTopicsRequest => DeleteTopicsResponse, [Client => Relay, Controller => Controller];
    InitProducerId: InitProducerIdRequest => InitProducerIdResponse, [Client => Transactions];
    OffsetForLeaderEpoch: OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse, [Client => Broker, Replication => Broker];
    Vote: VoteRequest => VoteResponse, [Controller => Quorum];
    BeginQuorumEpoch: BeginQuorumEpochRequest => BeginQuorumEpochResponse, [Controller => Quorum];
    EndQuorumEpoch: EndQuorumEpochRequest => EndQuorumEpochResponse, [Controller => Quorum];
    ElectLeaders: ElectLeadersRequest => ElectLeadersResponse, [Client => Relay, Controller => Controller];
    DescribeQuorum: DescribeQuorumRequest => DescribeQuorumResponse, [Client => Relay, Controller => Quorum];
    AddRaftVoter: AddRaftVoterRequest => AddRaftVoterResponse, [Client => Relay, Controller => Quorum];
    RemoveRaftVoter: RemoveRaftVoterRequest => RemoveRaftVoterResponse, [Client => Relay, Controller => Quorum];
    UpdateRaftVoter: UpdateRaftVoterRequest => UpdateRaftVoterResponse, [Controller => Quorum];
    FetchSnapshot: FetchSnapshotRequest => FetchSnapshotResponse, [Controller => Quorum];
    AlterPartition: AlterPartitionRequest => AlterPartitionResponse, [Controller => Controller];
    DescribeCluster: DescribeClusterRequest => DescribeClusterResponse, [Client => Broker];
    AlterPartitionReassignments: AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse, [Client => Relay, Controller => Controller];
    ListPartitionReassignments: ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse, [Client => Relay, Controller => Controller];
    DeleteRecords: DeleteRecordsRequest => DeleteRecordsResponse, [Client => Broker];
    CreatePartitions: CreatePartitionsRequest => CreatePartitionsResponse, [Client => Relay, Controller => Controller];
    UnregisterBroker: UnregisterBrokerRequest => UnregisterBrokerResponse, [Client => Relay, Controller => Controller];
    AlterConfigs: AlterConfigsRequest => AlterConfigsResponse, [Client => Relay, Controller => Controller];
    IncrementalAlterConfigs: IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse, [Client => Relay, Controller => Controller];
    DescribeConfigs: DescribeConfigsRequest => DescribeConfigsResponse, [Client => Broker];
    DescribeClientQuotas: DescribeClientQuotasRequest => DescribeClientQuotasResponse, [Client => Broker];
    AlterClientQuotas: AlterClientQuotasRequest => AlterClientQuotasResponse, [Client => Relay, Controller => Controller];
    UpdateFeatures: UpdateFeaturesRequest => UpdateFeaturesResponse, [Client => Relay, Controller => Controller];
    BrokerRegistration: BrokerRegistrationRequest => BrokerRegistrationResponse, [Controller => Controller];
    BrokerHeartbeat: BrokerHeartbeatRequest => BrokerHeartbeatResponse, [Controller => Controller];
    AllocateProducerIds: AllocateProducerIdsRequest => AllocateProducerIdsResponse, [Controller => Controller];
    FindCoordinator: FindCoordinatorRequest => FindCoordinatorResponse, [Client => Broker];
    JoinGroup: JoinGroupRequest => JoinGroupResponse, [Client => Groups];
    SyncGroup: SyncGroupRequest => SyncGroupResponse, [Client => Groups];
    Heartbeat: HeartbeatRequest => HeartbeatResponse, [Client => Groups];
    LeaveGroup: LeaveGroupRequest => LeaveGroupResponse, [Client => Groups];
    OffsetCommit: OffsetCommitRequest => OffsetCommitResponse, [Client => Groups];
    OffsetFetch: OffsetFetchRequest => OffsetFetchResponse, [Client => Groups];
    OffsetDelete: OffsetDeleteRequest => OffsetDeleteResponse, [Client => Groups];
    ListGroups: ListGroupsRequest => ListGroupsResponse, [Client => Groups];
    DescribeGroups: DescribeGroupsRequest => DescribeGroupsResponse, [Client => Groups];
    DeleteGroups: DeleteGroupsRequest => DeleteGroupsResponse, [Client => Groups];
    ConsumerGroupHeartbeat: ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse, [Client => Groups];
    ConsumerGroupDescribe: ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse, [Client => Groups];
    StreamsGroupHeartbeat: StreamsGroupHeartbeatRequest => StreamsGroupHeartbeatResponse, [Client => Groups];
    StreamsGroupDescribe: StreamsGroupDescribeRequest => StreamsGroupDescribeResponse, [Client => Groups];
    TxnOffsetCommit: TxnOffsetCommitRequest => TxnOffsetCommitResponse, [Client => Broker];
    AddPartitionsToTxn: AddPartitionsToTxnRequest => AddPartitionsToTxnResponse, [Client => Transactions, Replication => Transactions];
    AddOffsetsToTxn: AddOffsetsToTxnRequest => AddOffsetsToTxnResponse, [Client => Transactions];
    EndTxn: EndTxnRequest => EndTxnResponse, [Client => Transactions];
    WriteTxnMarkers: WriteTxnMarkersRequest => WriteTxnMarkersResponse, [Client => Broker, Replication => Broker];
    DescribeTransactions: DescribeTransactionsRequest => DescribeTransactionsResponse, [Client => Transactions];
    ListTransactions: ListTransactionsRequest => ListTransactionsResponse, [Client => Transactions];
    AssignReplicasToDirs: AssignReplicasToDirsRequest => AssignReplicasToDirsResponse, [Controller => Controller];
    AlterReplicaLogDirs: AlterReplicaLogDirsRequest => AlterReplicaLogDirsResponse, [Client => Broker];
    DescribeLogDirs: DescribeLogDirsRequest => DescribeLogDirsResponse, [Client => Broker];
    DescribeProducers: DescribeProducersRequest => DescribeProducersResponse, [Client => Broker];
    DescribeTopicPartitions: DescribeTopicPartitionsRequest => DescribeTopicPartitionsResponse, [Client => Broker];
    ListConfigResources: ListConfigResourcesRequest => ListConfigResourcesResponse, [Client => Broker];
    DescribeAcls: DescribeAclsRequest => DescribeAclsResponse, [Client => Broker];
    CreateAcls: CreateAclsRequest => CreateAclsResponse, [Client => Broker];
    DeleteAcls: DeleteAclsRequest => DeleteAclsResponse, [Client => Broker];
    DescribeUserScramCredentials: DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse, [Client => Broker];
}
