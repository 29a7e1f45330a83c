//! Sticky assignment: members keep their partitions as far as the assignment stays balanced
//! (`AbstractStickyAssignor`, KIP-54, KIP-429).
//!
//! Limit (simulation): the sticky assignors use one algorithm for homogeneous and heterogeneous subscriptions,
//! and do not consider racks.

use std::sync::Arc;

use broker::collections::{VecMap, sort_by_key};
use broker::ids::TopicPartition;

use super::subscription::Subscriber;

/// The current owner of each partition, according to the members' subscriptions.
pub(super) struct Claims<'a> {
    members: &'a [Subscriber],
    /// For each partition, the latest generation in which it is claimed and the claimant; `None` if two
    /// members claim it.
    latest: VecMap<&'a TopicPartition, (i32, Option<usize>)>,
    /// Whether even stale ownership claims are accepted: the injected bug `Defect::OldClaimsBelieved`.
    accepts_stale_claims: bool,
}

impl<'a> Claims<'a> {
    /// Resolves the members' claims. If two members claim a partition, the later generation wins (KIP-792);
    /// in the same generation neither does (KAFKA-14639).
    pub fn of(members: &'a [Subscriber], accepts_stale_claims: bool) -> Self {
        let mut latest: VecMap<&TopicPartition, (i32, Option<usize>)> = VecMap::new();
        for (index, member) in members.iter().enumerate() {
            let claim = &member.claim;
            for partition in &claim.partitions {
                let newest = latest.entry(partition).or_insert((claim.generation, Some(index)));
                if newest.0 < claim.generation {
                    *newest = (claim.generation, Some(index));
                } else if newest.0 == claim.generation && newest.1 != Some(index) {
                    newest.1 = None;
                }
            }
        }
        Claims { members, latest, accepts_stale_claims }
    }

    fn has(&self, member: usize, partition: &TopicPartition) -> bool {
        if self.accepts_stale_claims {
            return self.members[member].claim.partitions.contains(partition);
        }
        self.latest.get(partition).is_some_and(|(_, owner)| *owner == Some(member))
    }

    /// Removes from new assignments the partitions that another member may still own. They stay unassigned
    /// for one round, until the owner has revoked them (`CooperativeStickyAssignor`).
    pub fn withhold(&self, assignments: &mut [Vec<TopicPartition>]) {
        for (member, assignment) in assignments.iter_mut().enumerate() {
            assignment
                .retain(|partition| self.has(member, partition) || !self.latest.contains_key(partition));
        }
    }
}

/// Returns each member's assignment, in member order: keeps owned partitions, distributes unowned ones, then
/// balances. In the result no partition's owner has two more partitions than another subscriber of its topic.
pub(super) fn assign(claims: &Claims<'_>, counts: &VecMap<Arc<str>, i32>) -> Vec<Vec<TopicPartition>> {
    let members = claims.members;
    let wants = |member: usize, partition: &TopicPartition| members[member].topics.contains(&partition.topic);
    let mut assignments: Vec<Vec<TopicPartition>> = vec![Vec::new(); members.len()];
    let mut free = Vec::new();
    for partition in
        counts.iter().flat_map(|(topic, n)| (0..*n).map(|n| TopicPartition::new(topic.clone(), n)))
    {
        let owners: Vec<usize> =
            (0..members.len()).filter(|m| claims.has(*m, &partition) && wants(*m, &partition)).collect();
        for owner in &owners {
            assignments[*owner].push(partition.clone());
        }
        if owners.is_empty() {
            free.push(partition);
        }
    }
    // Assign the partitions with the fewest subscribers first.
    sort_by_key(&mut free, |partition| (0..members.len()).filter(|member| wants(*member, partition)).count());
    for partition in free {
        let readers = (0..members.len()).filter(|member| wants(*member, &partition));
        if let Some(least) = readers.min_by_key(|member| assignments[*member].len()) {
            assignments[least].push(partition);
        }
    }
    while let Some((from, index, to)) = find_imbalance(members, &assignments) {
        let moved = assignments[from].remove(index);
        assignments[to].push(moved);
    }
    assignments
}

/// Finds a partition whose owner has at least two more than another subscriber, as (owner, index in its
/// assignment, new owner). The most recently added partition is preferred.
fn find_imbalance(
    members: &[Subscriber],
    assignments: &[Vec<TopicPartition>],
) -> Option<(usize, usize, usize)> {
    let mut order: Vec<usize> = (0..members.len()).collect();
    sort_by_key(&mut order, |member| assignments[*member].len());
    let pairs = order.iter().rev().flat_map(|from| {
        let is_smaller = |to: &&usize| assignments[**to].len() + 2 <= assignments[*from].len();
        order.iter().take_while(is_smaller).map(move |to| (*from, *to))
    });
    pairs.into_iter().find_map(|(from, to)| {
        let index =
            assignments[from].iter().rposition(|partition| members[to].topics.contains(&partition.topic))?;
        Some((from, index, to))
    })
}

#[cfg(test)]
mod tests {

    use super::super::subscription::MemberAssignment;
    use super::*;

    /// Members `a`, `b`, ... of topic `t`, each with its generation and what it claims.
    fn members(claims: &[(i32, &[i32])]) -> Vec<Subscriber> {
        let member = |(n, (generation, claimed)): (usize, &(i32, &[i32]))| {
            let id: Arc<str> = ["a", "b", "c", "d"][n].into();
            let partitions = claimed.iter().map(|n| TopicPartition::new("t", *n)).collect();
            let claim = MemberAssignment { generation: *generation, partitions };
            Subscriber { order: id.clone(), id, topics: ["t".into()].into(), claim }
        };
        claims.iter().enumerate().map(member).collect()
    }

    fn numbers(assignments: &[Vec<TopicPartition>]) -> Vec<Vec<i32>> {
        let of = |assignment: &Vec<TopicPartition>| {
            let mut numbers: Vec<i32> = assignment.iter().map(|partition| partition.partition).collect();
            numbers.sort_unstable();
            numbers
        };
        assignments.iter().map(of).collect()
    }

    fn assignments(claims: &[(i32, &[i32])], count: i32) -> Vec<Vec<i32>> {
        let members = members(claims);
        numbers(&assign(&Claims::of(&members, false), &VecMap::from([("t".into(), count)])))
    }

    #[test]
    fn members_keep_their_partitions_and_new_members_get_the_minimum() {
        assert_eq!(
            assignments(&[(1, &[0, 2, 4]), (1, &[1, 3, 5]), (-1, &[])], 6),
            [vec![0, 2], vec![1, 3], vec![4, 5]]
        );
        assert_eq!(assignments(&[(1, &[0, 2]), (1, &[1, 3])], 5), [vec![0, 2, 4], vec![1, 3]]);
        assert_eq!(assignments(&[(1, &[0, 9])], 1), [vec![0]], "partition 9 is gone");
    }

    #[test]
    fn kip_792_the_later_generation_wins_a_conflicting_claim() {
        assert_eq!(assignments(&[(4, &[0, 1]), (5, &[1, 2])], 4), [vec![0, 3], vec![1, 2]]);
        assert_eq!(assignments(&[(-1, &[0, 1, 2]), (5, &[0, 1])], 3), [vec![2], vec![0, 1]]);
    }

    #[test]
    fn kip_429_a_moving_partition_is_unassigned_for_one_round() {
        for (claims, wanted) in [
            (&[(5, &[0, 1, 2, 3][..]), (-1, &[][..])][..], [vec![0, 1], vec![]]),
            // Second round: the revoked partitions can be assigned.
            (&[(6, &[0, 1]), (6, &[])], [vec![0, 1], vec![2, 3]]),
            // Two members of one generation claim partition 1: both must revoke it first.
            (&[(5, &[0, 1]), (5, &[1, 2])], [vec![0], vec![2, 3]]),
            // A member that missed a generation still claims partitions; the later claim wins.
            (&[(4, &[0, 1]), (5, &[0, 1])], [vec![2, 3], vec![0, 1]]),
        ] {
            let members = members(claims);
            let claims = Claims::of(&members, false);
            let mut assignments = assign(&claims, &VecMap::from([("t".into(), 4)]));
            claims.withhold(&mut assignments);
            assert_eq!(numbers(&assignments), wanted);
        }
    }

    #[test]
    fn g09_accepting_stale_claims_assigns_a_partition_twice() {
        let members = members(&[(4, &[0, 1]), (5, &[0, 1])]);
        let claims = Claims::of(&members, true);
        let mut assignments = assign(&claims, &VecMap::from([("t".into(), 2)]));
        claims.withhold(&mut assignments);
        assert_eq!(numbers(&assignments), [vec![0, 1], vec![0, 1]]);
    }
}
