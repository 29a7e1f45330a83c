//! The requests between the controller and brokers in ZooKeeper mode, which `kafka-protocol` no longer has.
//!
//! Differs from Kafka: only the latest versions of LeaderAndIsr, StopReplica, UpdateMetadata and
//! ControlledShutdown are supported, those of Kafka 3.9.

use std::sync::Arc;

use super::body::api_of_tables;
use crate::ids::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, TopicId};
use crate::records::record;

api_of_tables!(4 versions 7 to 7: LeaderAndIsrRequest => LeaderAndIsrResponse);
api_of_tables!(5 versions 4 to 4: StopReplicaRequest => StopReplicaResponse);
api_of_tables!(6 versions 8 to 8: UpdateMetadataRequest => UpdateMetadataResponse);
api_of_tables!(7 versions 3 to 3: ControlledShutdownRequest => ControlledShutdownResponse);

/// The leader of a partition whose topic is being deleted.
pub const LEADER_DURING_DELETE: NodeId = NodeId(-2);
/// The leader epoch in a StopReplica request for a topic that is being deleted. It overrides any other.
pub const EPOCH_DURING_DELETE: LeaderEpoch = -2;
/// The `request_type` of a request that describes all partitions (KIP-866).
pub const FULL_REQUEST: i8 = 2;

record! {
    /// The request that sets the roles of a broker's replicas.
    #[derive(Default)]
    pub struct LeaderAndIsrRequest {
        /// The controller's node id.
        controller_id: NodeId,
        /// Whether a KRaft controller sends it, during a migration (KIP-866).
        is_kraft_controller: bool,
        /// The controller epoch.
        controller_epoch: i32,
        /// The epoch of the registration that the request is addressed to (KIP-380).
        broker_epoch: BrokerEpoch,
        /// [`FULL_REQUEST`], or another value if only some partitions are described.
        request_type: i8,
        /// The partitions, by topic.
        topic_states: Vec<LeaderAndIsrTopic>,
        /// The addresses of their leaders.
        live_leaders: Vec<LiveLeader>,
    }
}

record! {
    /// The partitions of one topic in a [`LeaderAndIsrRequest`].
    #[derive(Default)]
    pub struct LeaderAndIsrTopic {
        /// The topic's name.
        topic_name: Arc<str>,
        /// The topic id.
        topic_id: TopicId,
        /// The partitions.
        partition_states: Vec<LeaderAndIsrPartition>,
    }
}

record! {
    /// The state of one partition in a [`LeaderAndIsrRequest`].
    #[derive(Default)]
    pub struct LeaderAndIsrPartition {
        /// The partition's number.
        partition_index: i32,
        /// The epoch of the controller that wrote this state.
        controller_epoch: i32,
        /// The leader, -1 if there is none, or [`LEADER_DURING_DELETE`].
        leader: NodeId,
        /// The leader epoch.
        leader_epoch: LeaderEpoch,
        /// The in-sync replicas.
        isr: Vec<NodeId>,
        /// The version of the partition's state znode.
        partition_epoch: PartitionEpoch,
        /// The assigned replicas.
        replicas: Vec<NodeId>,
        /// The replicas that a reassignment adds.
        adding_replicas: Vec<NodeId>,
        /// The replicas that a reassignment removes.
        removing_replicas: Vec<NodeId>,
        /// Whether the replica is new, so that it cannot be in a failed log directory (KIP-112).
        is_new: bool,
        /// 1 while the leader recovers from an unclean election (KIP-704), otherwise 0.
        leader_recovery_state: i8,
    }
}

record! {
    /// The inter-broker listener of a leader.
    #[derive(Default)]
    pub struct LiveLeader {
        /// The leader's id.
        broker_id: NodeId,
        /// The host name.
        host_name: Arc<str>,
        /// The port.
        port: i32,
    }
}

record! {
    /// The response to a [`LeaderAndIsrRequest`].
    #[derive(Default)]
    pub struct LeaderAndIsrResponse {
        /// The error code, or 0 if there was no error.
        error_code: i16,
        /// The result for each partition, by topic.
        topics: Vec<LeaderAndIsrTopicErrors>,
    }
}

record! {
    /// The results for one topic in a [`LeaderAndIsrResponse`].
    #[derive(Default)]
    pub struct LeaderAndIsrTopicErrors {
        /// The topic id.
        topic_id: TopicId,
        /// The result for each partition.
        partition_errors: Vec<LeaderAndIsrPartitionError>,
    }
}

record! {
    /// The result for one partition in a [`LeaderAndIsrResponse`].
    #[derive(Default)]
    pub struct LeaderAndIsrPartitionError {
        /// The partition's number.
        partition_index: i32,
        /// The error code, or 0 if there was no error.
        error_code: i16,
    }
}

record! {
    /// The request that stops a broker's replicas, and optionally deletes their logs.
    #[derive(Default)]
    pub struct StopReplicaRequest {
        /// The controller's node id.
        controller_id: NodeId,
        /// Whether a KRaft controller sends it, during a migration (KIP-866).
        is_kraft_controller: bool,
        /// The controller epoch.
        controller_epoch: i32,
        /// The epoch of the registration that the request is addressed to (KIP-380).
        broker_epoch: BrokerEpoch,
        /// The partitions, by topic.
        topic_states: Vec<StopReplicaTopic>,
    }
}

record! {
    /// The partitions of one topic in a [`StopReplicaRequest`].
    #[derive(Default)]
    pub struct StopReplicaTopic {
        /// The topic's name.
        topic_name: Arc<str>,
        /// The partitions.
        partition_states: Vec<StopReplicaPartition>,
    }
}

record! {
    /// One partition in a [`StopReplicaRequest`].
    #[derive(Default)]
    pub struct StopReplicaPartition {
        /// The partition's number.
        partition_index: i32,
        /// The leader epoch, -1 if unknown, or [`EPOCH_DURING_DELETE`].
        leader_epoch: LeaderEpoch,
        /// Whether the log is deleted.
        delete_partition: bool,
    }
}

record! {
    /// The response to a [`StopReplicaRequest`].
    #[derive(Default)]
    pub struct StopReplicaResponse {
        /// The error code, or 0 if there was no error.
        error_code: i16,
        /// The result for each partition.
        partition_errors: Vec<StopReplicaPartitionError>,
    }
}

record! {
    /// The result for one partition in a [`StopReplicaResponse`].
    #[derive(Default)]
    pub struct StopReplicaPartitionError {
        /// The topic's name.
        topic_name: Arc<str>,
        /// The partition's number.
        partition_index: i32,
        /// The error code, or 0 if there was no error.
        error_code: i16,
    }
}

record! {
    /// The request that sets what a broker tells clients.
    #[derive(Default)]
    pub struct UpdateMetadataRequest {
        /// The controller's node id.
        controller_id: NodeId,
        /// Whether a KRaft controller sends it, during a migration (KIP-866).
        is_kraft_controller: bool,
        /// The controller epoch.
        controller_epoch: i32,
        /// The epoch of the registration that the request is addressed to (KIP-380).
        broker_epoch: BrokerEpoch,
        /// The partitions that have changed, by topic.
        topic_states: Vec<UpdateMetadataTopic>,
        /// All registered brokers.
        live_brokers: Vec<LiveBroker>,
    } tagged {
        /// [`FULL_REQUEST`], or another value if only some partitions are described.
        0 => request_type: i8,
    }
}

record! {
    /// The partitions of one topic in an [`UpdateMetadataRequest`].
    #[derive(Default)]
    pub struct UpdateMetadataTopic {
        /// The topic's name.
        topic_name: Arc<str>,
        /// The topic id.
        topic_id: TopicId,
        /// The partitions.
        partition_states: Vec<UpdateMetadataPartition>,
    }
}

record! {
    /// The state of one partition in an [`UpdateMetadataRequest`].
    #[derive(Default)]
    pub struct UpdateMetadataPartition {
        /// The partition's number.
        partition_index: i32,
        /// The epoch of the controller that wrote this state.
        controller_epoch: i32,
        /// The leader, -1 if there is none, or [`LEADER_DURING_DELETE`].
        leader: NodeId,
        /// The leader epoch.
        leader_epoch: LeaderEpoch,
        /// The in-sync replicas.
        isr: Vec<NodeId>,
        /// The version of the partition's state znode.
        partition_epoch: PartitionEpoch,
        /// The assigned replicas.
        replicas: Vec<NodeId>,
        /// The replicas whose broker is down or whose log directory has failed.
        offline_replicas: Vec<NodeId>,
    }
}

record! {
    /// A registered broker in an [`UpdateMetadataRequest`].
    #[derive(Default)]
    pub struct LiveBroker {
        /// The broker's id.
        id: NodeId,
        /// The broker's listeners.
        endpoints: Vec<LiveEndpoint>,
        /// `broker.rack`.
        rack: Option<Arc<str>>,
    }
}

record! {
    /// One listener of a [`LiveBroker`].
    #[derive(Default)]
    pub struct LiveEndpoint {
        /// The port.
        port: i32,
        /// The host name.
        host: Arc<str>,
        /// The listener's name.
        listener: Arc<str>,
        /// Kafka's id of the security protocol; 0 is PLAINTEXT.
        security_protocol: i16,
    }
}

record! {
    /// The response to an [`UpdateMetadataRequest`].
    #[derive(Default)]
    pub struct UpdateMetadataResponse {
        /// The error code, or 0 if there was no error.
        error_code: i16,
    }
}

record! {
    /// The request with which a broker asks the controller to move its leaderships away.
    #[derive(Default)]
    pub struct ControlledShutdownRequest {
        /// The broker's id.
        broker_id: NodeId,
        /// The broker's epoch.
        broker_epoch: BrokerEpoch,
    }
}

record! {
    /// The response to a [`ControlledShutdownRequest`].
    #[derive(Default)]
    pub struct ControlledShutdownResponse {
        /// The error code, or 0 if there was no error.
        error_code: i16,
        /// The partitions that the broker still leads.
        remaining_partitions: Vec<RemainingPartition>,
    }
}

record! {
    /// A partition whose leadership could not be moved.
    #[derive(Default)]
    pub struct RemainingPartition {
        /// The topic's name.
        topic_name: Arc<str>,
        /// The partition's number.
        partition_index: i32,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{Field, FieldReader, FieldWriter};

    const TOPIC_ID: TopicId = TopicId::from_u128(0x0101_0101_0101_0101_0101_0101_0101_0102);

    /// Compares a message with the bytes that the message classes of Kafka 3.9.2 write for the same values.
    #[track_caller]
    fn assert_encoding<M: Field + PartialEq + std::fmt::Debug>(message: &M, hex: &str) {
        let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
        let mut reader = FieldReader::flexible(&bytes);
        assert_eq!(&reader.get::<M>().unwrap(), message);
        assert_eq!(reader.remaining(), 0);
        let mut writer = FieldWriter::flexible();
        writer.put(message);
        assert_eq!(writer.finish().to_vec(), bytes);
    }

    #[test]
    fn leader_and_isr_is_encoded_as_in_kafka() {
        let partition = LeaderAndIsrPartition {
            partition_index: 5,
            controller_epoch: 6,
            leader: NodeId(7),
            leader_epoch: 8,
            isr: vec![NodeId(9)],
            partition_epoch: 10,
            replicas: vec![NodeId(11)],
            adding_replicas: vec![NodeId(12)],
            removing_replicas: vec![NodeId(13)],
            is_new: true,
            leader_recovery_state: 14,
        };
        let request = LeaderAndIsrRequest {
            controller_id: NodeId(1),
            is_kraft_controller: true,
            controller_epoch: 3,
            broker_epoch: 4,
            request_type: FULL_REQUEST,
            topic_states: vec![LeaderAndIsrTopic {
                topic_name: "t".into(),
                topic_id: TOPIC_ID,
                partition_states: vec![partition],
            }],
            live_leaders: vec![LiveLeader { broker_id: NodeId(15), host_name: "h".into(), port: 16 }],
        };
        assert_encoding(
            &request,
            "0000000101000000030000000000000004020202740101010101010101010101010101010202000000050000000600\
            0000070000000802000000090000000a020000000b020000000c020000000d010e0000020000000f02680000001000\
            00",
        );
        let partition_errors = vec![LeaderAndIsrPartitionError { partition_index: 2, error_code: 3 }];
        let topics = vec![LeaderAndIsrTopicErrors { topic_id: TOPIC_ID, partition_errors }];
        assert_encoding(
            &LeaderAndIsrResponse { error_code: 1, topics },
            "0001020101010101010101010101010101010202000000020003000000",
        );
    }

    #[test]
    fn stop_replica_is_encoded_as_in_kafka() {
        let partition = StopReplicaPartition {
            partition_index: 5,
            leader_epoch: EPOCH_DURING_DELETE,
            delete_partition: true,
        };
        let request = StopReplicaRequest {
            controller_id: NodeId(1),
            is_kraft_controller: true,
            controller_epoch: 3,
            broker_epoch: 4,
            topic_states: vec![StopReplicaTopic {
                topic_name: "t".into(),
                partition_states: vec![partition],
            }],
        };
        assert_encoding(&request, "00000001010000000300000000000000040202740200000005fffffffe01000000");
        let partition_errors =
            vec![StopReplicaPartitionError { topic_name: "t".into(), partition_index: 2, error_code: 3 }];
        assert_encoding(
            &StopReplicaResponse { error_code: 1, partition_errors },
            "00010202740000000200030000",
        );
    }

    #[test]
    fn update_metadata_is_encoded_as_in_kafka() {
        let partition = UpdateMetadataPartition {
            partition_index: 5,
            controller_epoch: 6,
            leader: NodeId(7),
            leader_epoch: 8,
            isr: vec![NodeId(9)],
            partition_epoch: 10,
            replicas: vec![NodeId(11)],
            offline_replicas: vec![NodeId(12)],
        };
        let endpoint =
            LiveEndpoint { port: 14, host: "h".into(), listener: "l".into(), security_protocol: 15 };
        let request = UpdateMetadataRequest {
            controller_id: NodeId(1),
            is_kraft_controller: true,
            controller_epoch: 3,
            broker_epoch: 4,
            topic_states: vec![UpdateMetadataTopic {
                topic_name: "t".into(),
                topic_id: TOPIC_ID,
                partition_states: vec![partition],
            }],
            live_brokers: vec![LiveBroker {
                id: NodeId(13),
                endpoints: vec![endpoint],
                rack: Some("r".into()),
            }],
            request_type: FULL_REQUEST,
        };
        assert_encoding(
            &request,
            "0000000101000000030000000000000004020274010101010101010101010101010101020200000005000000060000\
            00070000000802000000090000000a020000000b020000000c0000020000000d020000000e0268026c000f00027200\
            01000102",
        );
        let without_rack_and_tag =
            UpdateMetadataRequest { live_brokers: vec![LiveBroker::default()], ..Default::default() };
        assert_encoding(&without_rack_and_tag, "000000000000000000000000000000000001020000000001000000");
        assert_encoding(&UpdateMetadataResponse { error_code: 1 }, "000100");
    }

    #[test]
    fn controlled_shutdown_is_encoded_as_in_kafka() {
        assert_encoding(
            &ControlledShutdownRequest { broker_id: NodeId(1), broker_epoch: 2 },
            "00000001000000000000000200",
        );
        let remaining_partitions = vec![RemainingPartition { topic_name: "t".into(), partition_index: 2 }];
        assert_encoding(
            &ControlledShutdownResponse { error_code: 1, remaining_partitions },
            "0001020274000000020000",
        );
    }
}
