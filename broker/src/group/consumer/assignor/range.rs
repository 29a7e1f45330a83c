//! Neighbours of each topic stay together.

use super::{Assignment, Candidate, topics};
use crate::collections::sort_by_key;

/// Topic by topic, the members that want it get equal ranges, the first ones a partition more; static members come first, by
/// their instance ids. What they had does not count. So topics with as many partitions and the same readers are shared out
/// alike: who joins them by key finds both sides with one member.
pub fn assign(members: &[Candidate<'_>]) -> Vec<Assignment> {
    let mut shares = vec![Assignment::new(); members.len()];
    for mut topic in topics(members) {
        sort_by_key(&mut topic.subscribers, |member| {
            (members[*member].instance_id.is_none(), members[*member].instance_id)
        });
        let (count, mut free) = (topic.subscribers.len(), 0..topic.partitions);
        let (smaller, larger) = (free.len() / count, free.len() % count);
        for (place, member) in topic.subscribers.iter().enumerate() {
            let range = free.by_ref().take(smaller + usize::from(place < larger));
            shares[*member].extend(range.map(|partition| (topic.id, partition)));
        }
    }
    shares
}
