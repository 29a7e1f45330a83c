//! Metadata records and the image that they fold into.
//!
//! The quorum stores bytes; this room says what they mean. Records are Kafka's own, in Kafka's own binary format.
//! [`MetadataImage`] is a pure fold of them, the same on every node that applied the same log, and [`MetadataDelta`]
//! names what a run of records touched. Nobody decides anything here: that is [`crate::controller`].
//!
//! | item | job |
//! |---|---|
//! | [`CommittedBatch`], [`MetadataLog`], [`NotLeader`] | the seam between the quorum and who reads or writes metadata |
//! | [`MetadataRecord`] | every record: a table of fields each, in `record.rs` |
//! | [`MetadataImage`], [`TopicImage`] | the state of the cluster |
//! | [`BrokerRegistration`], [`PartitionRegistration`] | one broker, one partition |
//! | [`ClientQuotas`] | how much clients may produce and fetch |
//! | [`MetadataDelta`] | what changed |
//! | [`FEATURES`] | the features whose levels a cluster agrees on |
//! | [`MetadataSnapshot`] | the image as records, and back (KIP-630) |
//! | [`ConfigLayers`] | which value of a config is in force, and where it comes from |

mod client_quotas;
mod committed;
mod delta;
mod features;
mod fields;
mod frame;
mod image;
mod layers;
mod record;
mod registration;
mod snapshot;

pub use client_quotas::{ClientQuotas, Quota, QuotaEntity, QuotaKey, QuotaLimit, QuotaName};
pub use committed::{CommittedBatch, MetadataLog, NotLeader};
pub use delta::MetadataDelta;
pub use features::{
    ELIGIBLE_LEADER_REPLICAS, FEATURES, Feature, GROUP_VERSION, KRAFT_VERSION, METADATA_VERSION,
    STREAMS_VERSION, find_feature,
};
pub use frame::RecordError;
pub use image::{MetadataImage, TopicImage};
pub use layers::{ConfigLayers, ConfigSource, InForce};
pub use record::*;
pub use registration::{
    BrokerRegistration, CORDONED_TAG, Endpoint, LOST_DIR, LeaderRecoveryState, PartitionRegistration,
    SupportedLevels, UNASSIGNED_DIR, listener_name,
};
pub use snapshot::MetadataSnapshot;
pub(crate) use snapshot::digest;
