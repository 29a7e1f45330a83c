//! The table of the permissions that each API needs. Source: `KafkaApis` and `ControllerApis` of Kafka 4.4.0;
//! `sim/interop/run security` compares the result with Kafka.

use super::acl::{Operation, ResourceKind};
use crate::wire::ApiKey;

/// An operation that a client must be allowed on each resource of one type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Permission {
    /// The operation that is needed.
    pub operation: Operation,
    /// The type of the resources on which it is needed.
    pub resource: ResourceKind,
    /// The operations on the cluster that suffice too.
    pub or_on_cluster: &'static [Operation],
}

macro_rules! needs {
    ($($operation:ident on $resource:ident $(or $instead:ident on Cluster)?),*) => {
        &[$(Permission {
            operation: Operation::$operation,
            resource: ResourceKind::$resource,
            or_on_cluster: &[$(Operation::$instead)?],
        }),*]
    };
}

/// Returns the permissions that an API needs, in the order in which they are checked. A resource that the
/// request names gets an error without them; any other is left out of the response.
pub fn permissions(api: ApiKey) -> &'static [Permission] {
    use ApiKey::*;
    match api {
        // DescribeCluster reports the authorized operations only with Describe on the cluster.
        ApiVersions | SaslHandshake | SaslAuthenticate | DescribeCluster => needs![],
        // The transactional id counts only for transactional records.
        Produce => needs![Write on TransactionalId, Write on Topic],
        // A follower needs the first, a consumer the second.
        Fetch => needs![ClusterAction on Cluster, Read on Topic],
        // Automatic topic creation also needs the permission of CreateTopics.
        Metadata | DescribeTopicPartitions | ListOffsets => needs![Describe on Topic],
        OffsetForLeaderEpoch => needs![Describe on Topic or ClusterAction on Cluster],
        DescribeProducers => needs![Read on Topic],
        DeleteRecords => needs![Delete on Topic],
        // The response has the topic's configs only with the permission of DescribeConfigs.
        CreateTopics => needs![Create on Topic or Create on Cluster],
        DeleteTopics => needs![Describe on Topic or Delete on Cluster, Delete on Topic or Delete on Cluster],
        CreatePartitions => needs![Alter on Topic],
        // The cluster stands for brokers, their loggers and client metrics.
        DescribeConfigs => {
            needs![DescribeConfigs on Topic, DescribeConfigs on Group, DescribeConfigs on Cluster]
        }
        AlterConfigs | IncrementalAlterConfigs => {
            needs![AlterConfigs on Topic, AlterConfigs on Group, AlterConfigs on Cluster]
        }

        // The last is for share coordinators.
        FindCoordinator => needs![Describe on Group, Describe on TransactionalId, ClusterAction on Cluster],
        JoinGroup | SyncGroup | Heartbeat | LeaveGroup => needs![Read on Group],
        // The internal topics of a streams group are created only with the permission of CreateTopics.
        ConsumerGroupHeartbeat | StreamsGroupHeartbeat | ShareGroupHeartbeat => {
            needs![Read on Group, Describe on Topic]
        }
        OffsetCommit | ShareFetch | ShareAcknowledge | AlterShareGroupOffsets => {
            needs![Read on Group, Read on Topic]
        }
        OffsetFetch
        | ConsumerGroupDescribe
        | StreamsGroupDescribe
        | ShareGroupDescribe
        | DescribeShareGroupOffsets => {
            needs![Describe on Group, Describe on Topic]
        }
        OffsetDelete | DeleteShareGroupOffsets => needs![Delete on Group, Read on Topic],
        ListGroups => needs![Describe on Group or Describe on Cluster],
        DescribeGroups => needs![Describe on Group],
        DeleteGroups => needs![Delete on Group],
        InitializeShareGroupState
        | ReadShareGroupState
        | WriteShareGroupState
        | DeleteShareGroupState
        | ReadShareGroupStateSummary => {
            needs![ClusterAction on Cluster]
        }

        // A transactional producer needs the first. Others need the second, or Write on some topic (KIP-679).
        InitProducerId => needs![Write on TransactionalId, IdempotentWrite on Cluster],
        // Brokers, which send version 4 and later, need the first; producers need the others.
        AddPartitionsToTxn => needs![ClusterAction on Cluster, Write on TransactionalId, Write on Topic],
        AddOffsetsToTxn => needs![Write on TransactionalId, Read on Group],
        TxnOffsetCommit => needs![Write on TransactionalId, Read on Group, Read on Topic],
        EndTxn => needs![Write on TransactionalId],
        DescribeTransactions => needs![Describe on TransactionalId, Describe on Topic],
        ListTransactions => needs![Describe on TransactionalId],
        WriteTxnMarkers => needs![Alter on Cluster or ClusterAction on Cluster],

        DescribeAcls
        | DescribeUserScramCredentials
        | DescribeLogDirs
        | DescribeQuorum
        | ListPartitionReassignments => needs![Describe on Cluster],
        CreateAcls
        | DeleteAcls
        | AlterUserScramCredentials
        | AlterReplicaLogDirs
        | AlterPartitionReassignments
        | ElectLeaders
        | UnregisterBroker
        | UpdateFeatures
        | AddRaftVoter
        | RemoveRaftVoter => {
            needs![Alter on Cluster]
        }
        DescribeClientQuotas | ListConfigResources => needs![DescribeConfigs on Cluster],
        AlterClientQuotas => needs![AlterConfigs on Cluster],

        // The client listener does not offer these.
        Vote | BeginQuorumEpoch | EndQuorumEpoch | UpdateRaftVoter | FetchSnapshot | AlterPartition
        | BrokerRegistration | BrokerHeartbeat | AllocateProducerIds | AssignReplicasToDirs
        | LeaderAndIsr | StopReplica | UpdateMetadata | ControlledShutdown => {
            needs![ClusterAction on Cluster]
        }
    }
}
