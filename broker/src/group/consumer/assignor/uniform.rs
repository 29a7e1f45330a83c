//! As many partitions for each member, and as few as possible change hands.

use std::borrow::Cow;
use std::cmp::Reverse;

use super::{Candidate, Share, Topic, of_topic, topics};
use crate::collections::sort_by_key;
use crate::replica::PartitionKey;

/// Each member keeps what it had, partitions of nobody go to whoever has the fewest, and then those with too many give to
/// those with too few. In the end nobody could take a partition that it wants from a member that has two more than itself;
/// members that want the same topics differ by at most one.
///
/// Differs from Kafka: members and topics are taken by their ids, not in the order of a hash table; and where members want
/// different topics the shares are as even, but not the same.
pub fn assign<'a>(members: &[Candidate<'a>]) -> Vec<Share<'a>> {
    let mut shares = Shares::kept(members);
    let mut topics = topics(members);
    if !topics.is_empty() && topics.iter().all(|topic| topic.subscribers.len() == members.len()) {
        shares.fill_quotas(&topics);
        return shares.of;
    }
    // Whoever reads a topic that few can read is busy: the others then take the rest.
    sort_by_key(&mut topics, |topic| (topic.subscribers.len(), topic.id));
    topics.iter().for_each(|topic| shares.hand_out(topic));
    while topics.iter().filter(|topic| shares.level(topic)).count() > 0 {}
    shares.of
}

/// In a large group most members keep what they had, and it is not copied.
struct Shares<'a> {
    of: Vec<Share<'a>>,
    /// How many partitions each has.
    sizes: Vec<usize>,
}

impl<'a> Shares<'a> {
    /// What each member had and may keep.
    fn kept(members: &[Candidate<'a>]) -> Self {
        let kept = |member: &Candidate<'a>| {
            let is_there = |(topic, partition): &PartitionKey| {
                member.topics.get(topic).is_some_and(|partitions| partition < partitions)
            };
            match member.target.iter().all(is_there) {
                true => Cow::Borrowed(member.target),
                false => Cow::Owned(member.target.iter().filter(|one| is_there(one)).copied().collect()),
            }
        };
        let of: Vec<Share<'a>> = members.iter().map(kept).collect();
        Shares { sizes: of.iter().map(|share| share.len()).collect(), of }
    }

    fn give(&mut self, member: usize, partition: PartitionKey) {
        self.of[member].to_mut().insert(partition);
        self.sizes[member] += 1;
    }

    fn take(&mut self, member: usize, partition: &PartitionKey) {
        self.of[member].to_mut().remove(partition);
        self.sizes[member] -= 1;
    }

    /// The one of these members that has the fewest partitions.
    fn poorest(&self, members: &[usize]) -> usize {
        members.iter().copied().min_by_key(|member| self.sizes[*member]).unwrap_or_default()
    }

    /// The partitions of a topic that nobody has.
    fn free(&self, topic: &Topic) -> Vec<PartitionKey> {
        let mut is_taken = vec![false; topic.partitions as usize];
        for member in &topic.subscribers {
            of_topic(&self.of[*member], topic.id).for_each(|partition| is_taken[partition as usize] = true);
        }
        (0..topic.partitions)
            .filter(|number| !is_taken[*number as usize])
            .map(|number| (topic.id, number))
            .collect()
    }

    /// Where all want the same: a larger share is for who has one, and else for the last. Each keeps its lowest numbers, and is
    /// filled up with neighbours. Source: `UniformHomogeneousAssignmentBuilder`.
    fn fill_quotas(&mut self, topics: &[Topic]) {
        let (count, total) =
            (self.of.len(), topics.iter().map(|topic| topic.partitions as usize).sum::<usize>());
        let mut free: Vec<_> = topics.iter().flat_map(|topic| self.free(topic)).collect();
        let (mut larger, mut quotas) = (total % count, vec![total / count; count]);
        for (member, quota) in quotas.iter_mut().enumerate() {
            if larger > 0 && (self.sizes[member] > *quota || count - member <= larger) {
                (*quota, larger) = (*quota + 1, larger - 1);
            }
            let surplus: Vec<_> = self.of[member].iter().skip(*quota).copied().collect();
            surplus.iter().rev().for_each(|partition| self.take(member, partition));
            free.extend(surplus);
        }
        let mut free = free.into_iter();
        for (member, quota) in quotas.into_iter().enumerate() {
            free.by_ref().take(quota - self.sizes[member]).for_each(|partition| self.give(member, partition));
        }
    }

    /// Partitions that nobody has get a member.
    fn hand_out(&mut self, topic: &Topic) {
        for partition in self.free(topic) {
            self.give(self.poorest(&topic.subscribers), partition);
        }
    }

    /// Moves partitions of a topic from members with many to members with few. Was there anything to do? Each move brings
    /// two members closer together, so this ends.
    fn level(&mut self, topic: &Topic) -> bool {
        let sizes = || topic.subscribers.iter().map(|member| self.sizes[*member]);
        if sizes().max() <= sizes().min().map(|least| least + 1) {
            return false;
        }
        let count = |member: &usize| (*member, of_topic(&self.of[*member], topic.id).count());
        let mut owners: Vec<(usize, usize)> = topic.subscribers.iter().map(count).collect();
        let mut has_moved = false;
        loop {
            let poorest = self.poorest(&topic.subscribers);
            let owned = owners.iter_mut().filter(|(_, count)| *count > 0);
            let Some((richest, count)) =
                owned.max_by_key(|(member, _)| (self.sizes[*member], Reverse(*member)))
            else {
                return has_moved;
            };
            if self.sizes[*richest] <= self.sizes[poorest] + 1 {
                return has_moved;
            }
            let Some(partition) = of_topic(&self.of[*richest], topic.id).next_back() else {
                return has_moved;
            };
            *count -= 1;
            self.take(*richest, &(topic.id, partition));
            self.give(poorest, (topic.id, partition));
            owners.iter_mut().filter(|(member, _)| *member == poorest).for_each(|(_, count)| *count += 1);
            has_moved = true;
        }
    }
}
