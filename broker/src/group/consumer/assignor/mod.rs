//! Who is to read what: the assignors of the coordinator (`group.consumer.assignors`).
//!
//! | file | assignor |
//! |---|---|
//! | `uniform.rs` | `uniform`: as many partitions for each, and as few as possible change hands |
//! | `range.rs` | `range`: neighbours of each topic stay together, the same numbers of several topics with the same member |
//!
//! *Invariant:* every partition of a topic that somebody wants has exactly one member, and one that wants it (G-2). The
//! same question has the same answer.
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

/// The names of the assignors that exist.
pub const ASSIGNORS: [&str; 2] = ["uniform", "range"];

/// One member, as an assignor sees it.
#[derive(Debug, Clone)]
pub struct Candidate<'a> {
    /// The topics that it wants, as far as they exist, each with the number of its partitions.
    pub topics: &'a VecMap<TopicId, i32>,
    /// What it was to have so far.
    pub target: &'a Assignment,
    /// `group.instance.id` of a static one.
    pub instance_id: Option<&'a str>,
}

/// A topic that somebody wants.
#[derive(Debug)]
struct Topic {
    id: TopicId,
    partitions: i32,
    /// Who wants it: indices, in order.
    subscribers: Vec<usize>,
}

/// What a member is to have: the very target that it had, if nothing of it changes.
pub type Share<'a> = Cow<'a, Assignment>;

/// What each of these members is to have, in their order. The first assignor decides if there is none of this name.
pub fn assign<'a>(assignor: &str, members: &[Candidate<'a>]) -> Vec<Share<'a>> {
    match assignor {
        "range" => range::assign(members).into_iter().map(Cow::Owned).collect(),
        _ => uniform::assign(members),
    }
}

fn topics(members: &[Candidate<'_>]) -> Vec<Topic> {
    let mut topics: VecMap<TopicId, Topic> = VecMap::new();
    for (index, member) in members.iter().enumerate() {
        for (id, partitions) in member.topics {
            let new = || Topic { id: *id, partitions: *partitions, subscribers: Vec::new() };
            topics.entry(*id).or_insert_with(new).subscribers.push(index);
        }
    }
    topics.into_values().collect()
}

/// The partitions of a topic in this assignment.
fn of_topic(assignment: &Assignment, topic: TopicId) -> impl DoubleEndedIterator<Item = i32> + '_ {
    assignment.range((topic, 0)..=(topic, i32::MAX)).map(|(_, partition)| *partition)
}
