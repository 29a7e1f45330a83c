//! The `range` assignor, which assigns a contiguous range of each topic's partitions to each member.

use super::{Assignment, MemberSpec, topics};
use crate::collections::sort_by_key;

/// Splits each topic into equal ranges among its subscribers, giving the first ones an extra partition if
/// needed. Static members come first, ordered by instance id. Previous assignments are ignored. Topics with
/// the same partition count and subscribers are therefore assigned alike, so that a join by key finds both
/// sides on one member.
pub fn assign(members: &[MemberSpec<'_>]) -> Vec<Assignment> {
    let mut assignments = vec![Assignment::new(); members.len()];
    for mut topic in topics(members) {
        sort_by_key(&mut topic.subscribers, |member| {
            (members[*member].instance_id.is_none(), members[*member].instance_id)
        });
        let count = topic.subscribers.len();
        let mut free = 0..topic.partitions;
        let smaller = free.len() / count;
        let larger = free.len() % count;
        for (index, member) in topic.subscribers.iter().enumerate() {
            let range = free.by_ref().take(smaller + usize::from(index < larger));
            assignments[*member].extend(range.map(|partition| (topic.id, partition)));
        }
    }
    assignments
}
