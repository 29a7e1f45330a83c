//! A member's identity in its group.

use std::sync::Arc;

/// The identity that a producer presents when it commits offsets for a member (`ConsumerGroupMetadata`,
/// KIP-447).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMetadata {
    /// `group.id`.
    pub group: Arc<str>,
    /// The generation, or the member epoch (KIP-848); -1: none yet.
    pub generation: i32,
    /// `member.id`.
    pub member_id: Arc<str>,
    /// `group.instance.id`.
    pub instance_id: Option<Arc<str>>,
}
