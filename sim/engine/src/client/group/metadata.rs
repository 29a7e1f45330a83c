//! Who a member is to its group.

use std::sync::Arc;

/// What a member shows when somebody else commits offsets for it (`ConsumerGroupMetadata`, KIP-447).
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
