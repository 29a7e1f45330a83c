//! Metadata records and the image built from them.
//!
//! Raft stores opaque bytes, and this module interprets them. The records are Kafka's own, in Kafka's binary
//! format. [`MetadataImage`] is a pure function of the records, identical on every node that applied the same
//! log. [`MetadataDelta`] lists what a sequence of records changed. This module makes no decisions: those
//! belong to `crate::controller`.
//!
//! | item | purpose |
//! |---|---|
//! | [`CommittedBatch`], [`MetadataLog`], [`NotLeader`] | the interface between Raft and its users |
//! | [`MetadataRecord`] | all record types, declared in `record.rs` |
//! | [`MetadataImage`], [`TopicImage`] | the state of the cluster |
//! | [`BrokerRegistration`], [`PartitionRegistration`] | the state of one broker or partition |
//! | [`ClientQuotas`] | the client quotas |
//! | [`MetadataDelta`] | what changed between two images |
//! | [`METADATA_VERSION`] and others | the features whose levels are finalized cluster-wide |
//! | [`MetadataSnapshot`] | conversion of the image to and from a snapshot (KIP-630) |
//! | [`ZkMigrationState`] | the progress of a migration from ZooKeeper (KIP-866) |
//! | [`ConfigLayers`] | the effective value of a config and its source |

mod client_quotas;
mod committed;
mod delta;
mod features;
mod fields;
mod frame;
mod image;
mod layers;
mod migration;
mod record;
mod registration;
mod snapshot;

pub use client_quotas::{
    ClientQuotas, Quota, QuotaEntity, QuotaEntityError, QuotaKey, QuotaLimit, QuotaName,
};
pub use committed::{CommittedBatch, MetadataLog, NotLeader};
pub use delta::MetadataDelta;
pub use features::{
    ELIGIBLE_LEADER_REPLICAS, GROUP_VERSION, KRAFT_VERSION, METADATA_VERSION, SHARE_VERSION, STREAMS_VERSION,
    TRANSACTION_VERSION, required_metadata_version,
};
pub use frame::RecordError;
pub use image::{MetadataImage, TopicImage};
pub use layers::{ConfigLayers, ConfigSource, EffectiveConfig};
pub use migration::ZkMigrationState;
pub use record::*;
pub use registration::{
    BrokerRegistration, Endpoint, LOST_DIR, LeaderRecoveryState, PartitionRegistration, SupportedLevels,
    UNASSIGNED_DIR, listener_name,
};
pub use snapshot::MetadataSnapshot;
pub(crate) use snapshot::digest;
