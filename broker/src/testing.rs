//! Test fixtures: a node configuration, metadata and a response destination. A test overrides only what
//! matters to it: `NodeConfig { defects, ..node_config(id) }`.
//!
//! It also exports the components of private modules that tests drive without a node.
//!
//! *Invariant:* production code does not use this module. It is public for the harness of the tests in `tests/`.

use crate::collections::VecMap;
use crate::config::{BrokerConfig, NodeConfig};
use crate::defects::DefectSet;
use crate::ids::{BrokerEpoch, NodeId, TopicId, Uuid};
use crate::io::{Address, ConnectionId, Listener};
use crate::metadata::{
    BrokerRegistration, LeaderRecoveryState, MetadataDelta, MetadataImage, MetadataRecord, PartitionRecord,
    PartitionRegistration, TopicRecord,
};
use crate::wire::{ApiKey, StrBytes};

pub use crate::controller::Controller;
pub use crate::coordinator::Shard;
pub use crate::disk::MemoryStore;
pub use crate::raft::{Raft, RaftEvent};
pub use crate::records::decode as decode_record;
pub use crate::replica::{ReplicaManager, Scope, VerificationResults};
pub use crate::rpc::{Call, CallError, CallResult, Caller, ControllerCall, Outgoing, ReplyTo};
pub use crate::transaction::{TransactionMetadata, TransactionRecord, TransactionShard};

/// The cluster id used by [`node_config`].
pub const CLUSTER_ID: &str = "test-cluster";

/// Returns the configuration of a broker with Kafka's defaults, no defects and no known voters.
pub fn node_config(node_id: NodeId) -> NodeConfig {
    NodeConfig {
        node_id,
        cluster_id: CLUSTER_ID.into(),
        is_broker: true,
        is_controller: false,
        host: format!("broker-{node_id}").into(),
        advertised: None,
        voters: VecMap::new(),
        zookeeper: Vec::new(),
        rack: None,
        features: VecMap::new(),
        broker: BrokerConfig::default(),
        security: None,
        delays: Default::default(),
        data: None,
        defects: DefectSet::none(),
        wall_clock_lag: Default::default(),
        is_restart: false,
        timing: Default::default(),
    }
}

/// Returns the configuration of a node that knows these voters. It is a controller if it is one of them, and
/// a broker otherwise.
pub fn quorum_config(node_id: NodeId, voters: &[NodeId]) -> NodeConfig {
    let is_controller = voters.contains(&node_id);
    let address = |id: &NodeId| (*id, Address::new(node_config(*id).host, Listener::Controller.port()));
    NodeConfig {
        is_broker: !is_controller,
        is_controller,
        voters: voters.iter().map(address).collect(),
        ..node_config(node_id)
    }
}

/// Returns the response destination for the first request on the first connection.
pub fn reply_to(api_key: ApiKey, api_version: i16, listener: Listener) -> ReplyTo {
    ReplyTo { connection: ConnectionId::incoming(1), correlation_id: 1, api_key, api_version, listener }
}

/// Converts a string to the string type of protocol messages.
pub fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

/// Returns the registration of an unfenced broker without endpoints.
pub fn broker_registration(id: NodeId, broker_epoch: BrokerEpoch) -> BrokerRegistration {
    BrokerRegistration {
        is_migrating_zk_broker: false,
        id,
        broker_epoch,
        registration_offset: broker_epoch,
        incarnation_id: Uuid::nil(),
        fenced: false,
        in_controlled_shutdown: false,
        rack: None,
        endpoints: Vec::new(),
        features: Default::default(),
        log_dirs: Vec::new(),
        cordoned_log_dirs: Vec::new(),
    }
}

/// Returns the registration of a recovered partition in its first epoch, with an empty ELR.
pub fn partition_registration(
    replicas: Vec<NodeId>,
    isr: Vec<NodeId>,
    leader: Option<NodeId>,
) -> PartitionRegistration {
    PartitionRegistration::new(&PartitionRecord { replicas, isr, ..partition_record(Uuid::nil(), 0, leader) })
}

/// Returns the metadata records of a topic with one partition for each of `leaders`.
pub fn topic_records(
    name: &str,
    id: u128,
    leaders: impl IntoIterator<Item = Option<NodeId>>,
) -> Vec<MetadataRecord> {
    let topic_id = Uuid::from_u128(id);
    let partitions =
        (0..).zip(leaders).map(|(number, leader)| partition_record(topic_id, number, leader).into());
    std::iter::once(TopicRecord { name: name.to_owned(), topic_id }.into()).chain(partitions).collect()
}

/// Returns the metadata image that results from replaying these records.
pub fn image_of(records: &[MetadataRecord]) -> MetadataImage {
    let mut image = MetadataImage::default();
    for (offset, record) in (0..).zip(records) {
        image.apply(offset, record, &mut MetadataDelta::default());
    }
    image
}

fn partition_record(topic_id: TopicId, partition: i32, leader: Option<NodeId>) -> PartitionRecord {
    PartitionRecord {
        directories: Vec::new(),
        partition,
        topic_id,
        replicas: vec![],
        isr: vec![],
        leader,
        leader_epoch: 0,
        partition_epoch: 0,
        leader_recovery_state: LeaderRecoveryState::Recovered,
        adding: vec![],
        removing: vec![],
        elr: vec![],
        last_known_elr: vec![],
    }
}
