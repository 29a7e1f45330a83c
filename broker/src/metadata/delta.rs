//! The changes made by a sequence of metadata records, for the components that must react to them.

use std::sync::Arc;

use std::collections::BTreeSet;

use crate::collections::VecSet;
use crate::ids::{NodeId, TopicId};

/// What changed between two metadata images. The new values are in the newer image.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MetadataDelta {
    /// Partitions that were created or changed, except those whose topic was deleted afterwards.
    pub changed_partitions: BTreeSet<(TopicId, i32)>,
    /// Deleted topics, in order of deletion.
    pub deleted_topics: Vec<(TopicId, Arc<str>)>,
    /// Brokers registered, unregistered, fenced, unfenced or shutting down.
    pub changed_brokers: VecSet<NodeId>,
    /// Topics whose own configs changed.
    pub changed_configs: VecSet<Arc<str>>,
    /// Whether a dynamic broker or cluster config, a feature, a client quota or the next producer id changed.
    pub changed_cluster: bool,
}

impl MetadataDelta {
    /// Returns whether nothing changed.
    pub fn is_empty(&self) -> bool {
        *self == MetadataDelta::default()
    }
}
