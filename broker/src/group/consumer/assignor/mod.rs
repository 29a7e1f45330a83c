//! The server-side partition assignors of consumer groups (`group.consumer.assignors`).
//!
//! | file | assignor |
//! |---|---|
//! | `uniform.rs` | `uniform`: balances the partitions across members and moves as few as possible |
//! | `range.rs` | `range`: assigns contiguous ranges per topic, so that co-partitioned topics stay on the same member |
//!
//! *Invariant:* every partition of a subscribed topic is assigned to exactly one member, which subscribes to
//! that topic (G-2). The assignors are deterministic.
//!
//! Source: `UniformAssignor`, `RangeAssignor` of the group coordinator (not those of the clients).

mod range;
#[cfg(test)]
mod tests;
mod uniform;

use std::borrow::Cow;

use super::member::Assignment;
use crate::collections::VecMap;
use crate::ids::TopicId;

/// The names of the supported assignors.
pub const ASSIGNORS: [&str; 2] = ["uniform", "range"];

/// The input to an assignor for one member.
#[derive(Debug, Clone)]
pub struct MemberSpec<'a> {
    /// The existing topics that the member subscribes to, with their partition counts.
    pub topics: &'a VecMap<TopicId, i32>,
    /// The member's previous target assignment.
    pub target: &'a Assignment,
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<&'a str>,
}

/// A topic with at least one subscriber.
#[derive(Debug)]
struct Topic {
    id: TopicId,
    partitions: i32,
    /// The indices of the subscribed members, in order.
    subscribers: Vec<usize>,
}

/// A member's new target assignment. It borrows the previous target if that is unchanged.
pub type MemberTarget<'a> = Cow<'a, Assignment>;

/// Computes the target assignment of each member, in the order of `members`. An unknown assignor name selects
/// `uniform`.
pub fn assign<'a>(assignor: &str, members: &[MemberSpec<'a>]) -> Vec<MemberTarget<'a>> {
    match assignor {
        "range" => range::assign(members).into_iter().map(Cow::Owned).collect(),
        _ => uniform::assign(members),
    }
}

fn topics(members: &[MemberSpec<'_>]) -> Vec<Topic> {
    let mut topics: VecMap<TopicId, Topic> = VecMap::new();
    for (index, member) in members.iter().enumerate() {
        for (id, partitions) in member.topics {
            let new = || Topic { id: *id, partitions: *partitions, subscribers: Vec::new() };
            topics.entry(*id).or_insert_with(new).subscribers.push(index);
        }
    }
    topics.into_values().collect()
}

/// Returns the partition indexes of one topic in an assignment.
fn of_topic(assignment: &Assignment, topic: TopicId) -> impl DoubleEndedIterator<Item = i32> + '_ {
    assignment.range((topic, 0)..=(topic, i32::MAX)).map(|(_, partition)| *partition)
}
