//! The `uniform` assignor, which balances partitions across members and moves as few as possible.

use std::borrow::Cow;
use std::cmp::Reverse;

use super::{MemberSpec, MemberTarget, Topic, of_topic, topics};
use crate::collections::sort_by_key;
use crate::replica::PartitionKey;

/// Computes a balanced, sticky assignment. Each member keeps its partitions, unassigned ones go to the member
/// with the fewest, and then overloaded members give partitions to underloaded ones. In the result no member
/// could take a subscribed partition from a member with at least two more, and members with identical
/// subscriptions differ by at most one.
///
/// Differs from Kafka: the `uniform` assignor visits members and topics in a random order of its own, not in
/// hash table order. With different subscriptions the assignment is equally balanced but not identical to
/// Kafka's.
pub fn assign<'a>(members: &[MemberSpec<'a>]) -> Vec<MemberTarget<'a>> {
    let mut builder = AssignmentBuilder::retained(members);
    let mut topics = topics(members);
    if !topics.is_empty() && topics.iter().all(|topic| topic.subscribers.len() == members.len()) {
        builder.fill_quotas(&topics);
        return builder.assignments;
    }
    // Assign the topics with the fewest subscribers first, so that the other members take the rest.
    sort_by_key(&mut topics, |topic| (topic.subscribers.len(), topic.id));
    for topic in &topics {
        builder.assign_unassigned(topic);
    }
    while topics.iter().filter(|topic| builder.balance(topic)).count() > 0 {}
    builder.assignments
}

/// The assignments under construction. Unchanged ones are borrowed, since in a large group most members keep
/// theirs.
struct AssignmentBuilder<'a> {
    assignments: Vec<MemberTarget<'a>>,
    /// The number of partitions of each member.
    sizes: Vec<usize>,
}

impl<'a> AssignmentBuilder<'a> {
    /// Starts from each member's previous target, without the partitions that are gone or no longer
    /// subscribed.
    fn retained(members: &[MemberSpec<'a>]) -> Self {
        let retained = |member: &MemberSpec<'a>| {
            let is_subscribed = |(topic, partition): &PartitionKey| {
                member.topics.get(topic).is_some_and(|partitions| partition < partitions)
            };
            if member.target.iter().all(is_subscribed) {
                Cow::Borrowed(member.target)
            } else {
                Cow::Owned(
                    member.target.iter().filter(|partition| is_subscribed(partition)).copied().collect(),
                )
            }
        };
        let assignments: Vec<MemberTarget<'a>> = members.iter().map(retained).collect();
        AssignmentBuilder {
            sizes: assignments.iter().map(|assignment| assignment.len()).collect(),
            assignments,
        }
    }

    fn add(&mut self, member: usize, partition: PartitionKey) {
        self.assignments[member].to_mut().insert(partition);
        self.sizes[member] += 1;
    }

    fn remove(&mut self, member: usize, partition: &PartitionKey) {
        self.assignments[member].to_mut().remove(partition);
        self.sizes[member] -= 1;
    }

    /// Returns the member of `members` that has the fewest partitions.
    fn least_loaded(&self, members: &[usize]) -> usize {
        members.iter().copied().min_by_key(|member| self.sizes[*member]).unwrap_or_default()
    }

    /// Returns the unassigned partitions of a topic.
    fn free(&self, topic: &Topic) -> Vec<PartitionKey> {
        let mut is_taken = vec![false; topic.partitions as usize];
        for member in &topic.subscribers {
            for partition in of_topic(&self.assignments[*member], topic.id) {
                is_taken[partition as usize] = true;
            }
        }
        (0..topic.partitions)
            .filter(|number| !is_taken[*number as usize])
            .map(|number| (topic.id, number))
            .collect()
    }

    /// Balances a group with identical subscriptions. The larger quotas go to members that already have that
    /// many partitions, and otherwise to the last members. Each member keeps its lowest partitions and is
    /// filled up with consecutive free ones. Source: `UniformHomogeneousAssignmentBuilder`.
    fn fill_quotas(&mut self, topics: &[Topic]) {
        let count = self.assignments.len();
        let total = topics.iter().map(|topic| topic.partitions as usize).sum::<usize>();
        let mut free: Vec<_> = topics.iter().flat_map(|topic| self.free(topic)).collect();
        let mut larger = total % count;
        let mut quotas = vec![total / count; count];
        for (member, quota) in quotas.iter_mut().enumerate() {
            if larger > 0 && (self.sizes[member] > *quota || count - member <= larger) {
                *quota += 1;
                larger -= 1;
            }
            let surplus: Vec<_> = self.assignments[member].iter().skip(*quota).copied().collect();
            for partition in surplus.iter().rev() {
                self.remove(member, partition);
            }
            free.extend(surplus);
        }
        let mut free = free.into_iter();
        for (member, quota) in quotas.into_iter().enumerate() {
            for partition in free.by_ref().take(quota - self.sizes[member]) {
                self.add(member, partition);
            }
        }
    }

    /// Gives each unassigned partition of a topic to the subscriber with the fewest partitions.
    fn assign_unassigned(&mut self, topic: &Topic) {
        for partition in self.free(topic) {
            self.add(self.least_loaded(&topic.subscribers), partition);
        }
    }

    /// Moves partitions of a topic from the most to the least loaded members, and returns whether any moved.
    /// It terminates because each move reduces the difference between two members.
    fn balance(&mut self, topic: &Topic) -> bool {
        let sizes = || topic.subscribers.iter().map(|member| self.sizes[*member]);
        if sizes().max() <= sizes().min().map(|least| least + 1) {
            return false;
        }
        let count = |member: &usize| (*member, of_topic(&self.assignments[*member], topic.id).count());
        let mut owners: Vec<(usize, usize)> = topic.subscribers.iter().map(count).collect();
        let mut has_moved = false;
        loop {
            let least_loaded = self.least_loaded(&topic.subscribers);
            let owned = owners.iter_mut().filter(|(_, count)| *count > 0);
            let Some((most_loaded, count)) =
                owned.max_by_key(|(member, _)| (self.sizes[*member], Reverse(*member)))
            else {
                return has_moved;
            };
            if self.sizes[*most_loaded] <= self.sizes[least_loaded] + 1 {
                return has_moved;
            }
            let Some(partition) = of_topic(&self.assignments[*most_loaded], topic.id).next_back() else {
                return has_moved;
            };
            *count -= 1;
            self.remove(*most_loaded, &(topic.id, partition));
            self.add(least_loaded, (topic.id, partition));
            for (_, count) in owners.iter_mut().filter(|(member, _)| *member == least_loaded) {
                *count += 1;
            }
            has_moved = true;
        }
    }
}
