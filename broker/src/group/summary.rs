//! A protocol-independent summary of a group, used to delete and expire its offsets.

use std::sync::Arc;

use crate::collections::VecSet;

/// A summary of a group's membership and subscriptions.
#[derive(Debug)]
pub(super) struct GroupSummary {
    /// The group's `__consumer_offsets` partition.
    pub coordinator_partition: i32,
    /// Whether the group has no members.
    pub is_empty: bool,
    /// Whether this is a classic group in a rebalance, so that its membership is undecided.
    pub is_rebalancing: bool,
    /// The topics that the members subscribe to, or `None` if their subscriptions cannot be decoded.
    pub topics: Option<VecSet<Arc<str>>>,
}

impl GroupSummary {
    /// Returns whether a member subscribes to the topic, or might because the subscriptions are unknown.
    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        !self.is_empty && self.topics.as_ref().is_none_or(|topics| topics.contains(topic))
    }
}
