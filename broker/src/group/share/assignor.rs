//! The `simple` assignor of share groups (`SimpleAssignor`).
//!
//! Each partition gets the same number of members, the least with which every member has a partition. Members keep their
//! partitions as far as the balance allows.
//!
//! Differs from Kafka: where several assignments of a share group are equally balanced, each coordinator chooses by
//! its own order of the members. Kafka's hash table has the same order on every coordinator.

use std::cmp::Reverse;
use std::sync::Arc;

use crate::collections::{VecMap, VecSet, sort_by_key};
use crate::group::consumer::Assignment;
use crate::ids::TopicId;
use crate::timing::ProcessTiming;

type Targets = VecMap<Arc<str>, Assignment>;

/// Computes the target assignment of each member. If the subscriptions differ, each topic is balanced on its own.
pub(super) fn assign(
    subscriptions: &VecMap<Arc<str>, VecSet<TopicId>>,
    partitions: &Assignment,
    current: &Targets,
    timing: ProcessTiming,
) -> Targets {
    let mut targets: Targets =
        subscriptions.keys().map(|member| (member.clone(), Assignment::new())).collect();
    let is_homogeneous =
        subscriptions.values().zip(subscriptions.values().skip(1)).all(|(previous, next)| previous == next);
    let partitions: Vec<_> = partitions.iter().copied().collect();
    for pool in partitions.chunk_by(|previous, next| is_homogeneous || previous.0 == next.0) {
        let subscribed = subscriptions.iter().filter(|(_, topics)| topics.contains(&pool[0].0));
        let mut members: Vec<_> = subscribed.map(|(id, _)| id).collect();
        sort_by_key(&mut members, |id| timing.rank(id));
        let owned = |member: usize, partition: usize| {
            current.get(members[member]).is_some_and(|all| all.contains(&pool[partition]))
        };
        for (partition, holders) in pool.iter().zip(share(members.len(), pool.len(), owned)) {
            for member in holders {
                targets.entry(members[member].clone()).or_default().insert(*partition);
            }
        }
    }
    targets
}

/// Returns the indexes of the members of each partition.
fn share(members: usize, partitions: usize, is_owned: impl Fn(usize, usize) -> bool) -> Vec<Vec<usize>> {
    let sharing = members.div_ceil(partitions);
    let boundary = |member: usize| (member * sharing * partitions).div_ceil(members);
    let mut capacity: Vec<_> =
        (0..members).map(|member| (boundary(member + 1) - boundary(member)) as i64).collect();
    let mut holders = vec![Vec::new(); partitions];
    for (partition, holders) in holders.iter_mut().enumerate() {
        for (member, capacity) in capacity.iter_mut().enumerate() {
            if holders.len() < sharing && *capacity > 0 && is_owned(member, partition) {
                holders.push(member);
                *capacity -= 1;
            }
        }
    }
    for holders in &mut holders {
        while holders.len() < sharing
            && let Some(member) = (0..members)
                .filter(|member| !holders.contains(member))
                .min_by_key(|member| Reverse(capacity[*member]))
        {
            holders.push(member);
            capacity[member] -= 1;
        }
    }
    holders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_member_has_a_partition_and_every_partition_equally_many_members() {
        for partitions in 1..8 {
            let mut before: Vec<Vec<usize>> = vec![Vec::new(); partitions];
            for members in (1..12).chain((1..11).rev()) {
                let after =
                    share(members, partitions, |member, partition| before[partition].contains(&member));
                assert!(
                    after.iter().all(|holders| holders.len() == members.div_ceil(partitions)),
                    "{after:?}"
                );
                assert!(
                    (0..members).all(|member| after.iter().any(|holders| holders.contains(&member))),
                    "{after:?}"
                );
                before = after;
            }
        }
    }

    #[test]
    fn members_keep_their_partitions_when_another_one_joins() {
        let after = share(3, 6, |member, partition| partition % 2 == member);
        assert_eq!(after, [[0], [1], [0], [1], [2], [2]]);
    }

    #[test]
    fn the_seed_decides_which_member_gets_a_partition() {
        let topic = TopicId::from_u128(1);
        let subscriptions = ["x", "y"].into_iter().map(|id| (id.into(), [topic].into())).collect();
        let partitions = [(topic, 0), (topic, 1)].into();
        let x_has_first = |timing| {
            let targets = assign(&subscriptions, &partitions, &Targets::new(), timing);
            targets.get("x").is_some_and(|target| target.contains(&(topic, 0)))
        };
        assert!(x_has_first(ProcessTiming::REGULAR));
        let seen: VecSet<_> = (0..20).map(|seed| x_has_first(ProcessTiming::started(seed))).collect();
        assert_eq!(seen.len(), 2);
    }

    #[test]
    fn a_member_gets_only_the_topics_to_which_it_subscribes() {
        let a = TopicId::from_u128(1);
        let b = TopicId::from_u128(2);
        let subscriptions = [("x".into(), [a].into()), ("y".into(), [a, b].into())];
        let targets = assign(
            &subscriptions.into_iter().collect(),
            &[(a, 0), (b, 0)].into(),
            &Targets::new(),
            ProcessTiming::REGULAR,
        );
        let lists = targets.values().map(|target| target.iter().copied().collect::<Vec<_>>());
        assert_eq!(lists.into_iter().collect::<Vec<_>>(), [vec![(a, 0)], vec![(a, 0), (b, 0)]]);
    }
}
