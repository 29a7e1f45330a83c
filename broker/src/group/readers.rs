//! Groups of any protocol, as far as their offsets care.

use std::sync::Arc;

use crate::collections::VecSet;

/// Who reads with the offsets of a group.
#[derive(Debug)]
pub(super) struct Readers {
    /// The partition on which the group falls.
    pub home: i32,
    /// Nobody.
    pub is_empty: bool,
    /// It is a classic group between two generations: who is in it is not known.
    pub is_rebalancing: bool,
    /// What the members want to read; `None`: they did not say it in a way that is understood here.
    pub topics: Option<VecSet<Arc<str>>>,
}

impl Readers {
    /// May some member read this topic?
    pub fn read(&self, topic: &str) -> bool {
        !self.is_empty && self.topics.as_ref().is_none_or(|topics| topics.contains(topic))
    }
}
