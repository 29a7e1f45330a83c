//! Client-side partition assignors, run by the group leader (`ConsumerPartitionAssignor`).

use std::sync::Arc;

use broker::collections::{VecMap, VecSet, sort_by};
use broker::ids::TopicPartition;

use super::sticky::{self, Claims};
use super::subscription::Subscriber;
pub use plan::config::Assignor;

/// The assignment of each member, by `member.id`.
pub type MemberAssignments = VecMap<Arc<str>, VecSet<TopicPartition>>;

/// Assigns all partitions of the subscribed topics; `partitions` has each topic's partition count. Every
/// member gets an entry, with partitions only from topics that it subscribes to. `accepts_stale_claims`
/// enables an injected bug: sticky assignors accept ownership claims from old generations.
pub fn assign(
    assignor: Assignor,
    members: &[Subscriber],
    partitions: &VecMap<Arc<str>, i32>,
    accepts_stale_claims: bool,
) -> MemberAssignments {
    let mut members = members.to_vec();
    sort_by(&mut members, |member, other| (&member.order, &member.id).cmp(&(&other.order, &other.id)));
    let assignments = match assignor {
        Assignor::Range | Assignor::RoundRobin => assign_stateless(assignor, &members, partitions),
        Assignor::Sticky => sticky::assign(&Claims::of(&members, accepts_stale_claims), partitions),
        Assignor::CooperativeSticky => {
            let claims = Claims::of(&members, accepts_stale_claims);
            let mut assignments = sticky::assign(&claims, partitions);
            claims.withhold(&mut assignments);
            assignments
        }
    };
    let assignments = members.iter().zip(assignments);
    assignments.map(|(member, assignment)| (member.id.clone(), assignment.into_iter().collect())).collect()
}

/// Assigns without regard to current ownership. The result is in member order.
fn assign_stateless(
    assignor: Assignor,
    members: &[Subscriber],
    partitions: &VecMap<Arc<str>, i32>,
) -> Vec<Vec<TopicPartition>> {
    let mut assignments = vec![Vec::new(); members.len()];
    let mut turn = 0;
    for (topic, count) in partitions {
        let readers: Vec<usize> =
            (0..members.len()).filter(|member| members[*member].topics.contains(topic)).collect();
        for partition in 0..*count {
            let reader = if readers.is_empty() {
                break;
            } else {
                match assignor {
                    Assignor::RoundRobin => next_reader(members, topic, &mut turn),
                    _ => readers[range_owner(partition as usize, *count as usize, readers.len())],
                }
            };
            assignments[reader].push(TopicPartition::new(topic.clone(), partition));
        }
    }
    assignments
}

/// Returns the index of the reader that gets `partition` when `count` partitions are split into consecutive
/// ranges, larger ranges first.
fn range_owner(partition: usize, count: usize, readers: usize) -> usize {
    let least = count / readers;
    let larger = count % readers;
    let in_larger = larger * (least + 1);
    if partition < in_larger { partition / (least + 1) } else { larger + (partition - in_larger) / least }
}

/// Returns the next member, in round-robin order, that subscribes to the topic. At least one must.
fn next_reader(members: &[Subscriber], topic: &Arc<str>, turn: &mut usize) -> usize {
    loop {
        let member = *turn % members.len();
        *turn += 1;
        if members[member].topics.contains(topic) {
            return member;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::super::subscription::MemberAssignment;
    use super::*;

    const TOPICS: [&str; 3] = ["a", "b", "c"];

    fn members(topics: &[&[&str]]) -> Vec<Subscriber> {
        let member = |(n, topics): (usize, &&[&str])| Subscriber {
            order: format!("m{n}").into(),
            id: format!("m{n}").into(),
            topics: topics.iter().map(|topic| Arc::from(*topic)).collect(),
            claim: MemberAssignment::empty(),
        };
        topics.iter().enumerate().map(member).collect()
    }

    fn counts(partitions: &[(&str, i32)]) -> VecMap<Arc<str>, i32> {
        partitions.iter().map(|(topic, count)| (Arc::from(*topic), *count)).collect()
    }

    fn assignments(assignor: Assignor, topics: &[&[&str]], partitions: &[(&str, i32)]) -> Vec<String> {
        let assignments = super::assign(assignor, &members(topics), &counts(partitions), false);
        let message = |assignment: &VecSet<TopicPartition>| {
            assignment.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
        };
        assignments.values().map(message).collect()
    }

    #[test]
    fn range_takes_each_topic_by_itself() {
        let got = assignments(Assignor::Range, &[&["a", "b"], &["a", "b"]], &[("a", 3), ("b", 3)]);
        assert_eq!(got, ["a/0 a/1 b/0 b/1", "a/2 b/2"]);
        assert_eq!(assignments(Assignor::Range, &[&["a"], &["a"], &["a"]], &[("a", 2)]), ["a/0", "a/1", ""]);
    }

    #[test]
    fn round_robin_continues_across_topics_and_skips_non_subscribers() {
        let got = assignments(Assignor::RoundRobin, &[&["a", "b"], &["a", "b"]], &[("a", 3), ("b", 3)]);
        assert_eq!(got, ["a/0 a/2 b/1", "a/1 b/0 b/2"]);
        assert_eq!(
            assignments(Assignor::RoundRobin, &[&["a"], &["b"]], &[("a", 2), ("b", 1)]),
            ["a/0 a/1", "b/0"]
        );
    }

    #[test]
    fn an_assignor_is_found_by_name_or_class() {
        for assignor in Assignor::ALL {
            let class = format!("org.apache.kafka.clients.consumer.{}", assignor.class());
            assert_eq!([Assignor::find(assignor.name()), Assignor::find(&class)], [Some(assignor); 2]);
        }
        assert_eq!(Assignor::find("RangeAssignor"), None);
    }

    /// Generates members that subscribe to some of three topics, with possibly conflicting claims, and the
    /// partition counts.
    fn group() -> impl Strategy<Value = (Vec<Subscriber>, VecMap<Arc<str>, i32>)> {
        let wants = prop::collection::btree_set(0..3_usize, 0..=3);
        let claims = prop::collection::btree_set((0..3_usize, 0..9_i32), 0..8);
        let member = (wants, -1..3_i32, claims);
        let topic = |n: usize| -> Arc<str> { Arc::from(TOPICS[n]) };
        (prop::collection::vec(member, 1..6), prop::collection::vec(0..9_i32, 3)).prop_map(
            move |(claimed, sizes)| {
                let member =
                    |(n, (wants, generation, claims)): (usize, (BTreeSet<usize>, i32, BTreeSet<_>))| {
                        let partitions =
                            claims.into_iter().map(|(t, n)| TopicPartition::new(topic(t), n)).collect();
                        let id: Arc<str> = format!("m{n}").into();
                        let topics = wants.into_iter().map(topic).collect();
                        Subscriber {
                            order: id.clone(),
                            id,
                            topics,
                            claim: MemberAssignment { generation, partitions },
                        }
                    };
                let counts = sizes.into_iter().enumerate().map(|(n, count)| (topic(n), count)).collect();
                (claimed.into_iter().enumerate().map(member).collect(), counts)
            },
        )
    }

    /// Returns the group after every member has applied its assignment.
    fn after(members: &[Subscriber], assignments: &MemberAssignments) -> Vec<Subscriber> {
        let with = |member: &Subscriber| {
            let claim = MemberAssignment { generation: 9, partitions: assignments[&member.id].clone() };
            Subscriber { claim, ..member.clone() }
        };
        members.iter().map(with).collect()
    }

    proptest! {
            #[test]
            fn every_subscribed_partition_goes_to_exactly_one_subscriber((members, counts) in group()) {
                let is_wanted = |topic: &Arc<str>| members.iter().any(|member| member.topics.contains(topic));
                let wanted: Vec<TopicPartition> = counts
                    .iter()
                    .filter(|(topic, _)| is_wanted(topic))
                    .flat_map(|(topic, count)| (0..*count).map(|n| TopicPartition::new(topic.clone(), n)))
                    .collect();
                for assignor in Assignor::ALL {
                    let mut rounds = vec![super::assign(assignor, &members, &counts, false)];
                    // A cooperative group needs further rounds for partitions that change owner.
                    while assignor == Assignor::CooperativeSticky && rounds.len() < 8 {
                        rounds.push(super::assign(assignor, &after(&members, &rounds[rounds.len() - 1]), &counts, false));
                    }
                    for (round, assignments) in rounds.iter().enumerate() {
                        let is_last = round + 1 == rounds.len();
                        let mut given: Vec<TopicPartition> = assignments.values().flatten().cloned().collect();
                        given.sort();
                        prop_assert!(given.windows(2).all(|two| two[0] != two[1]), "{assignor:?} assigns twice");
                        prop_assert!(!is_last || given == wanted, "{assignor:?}: {given:?} of {wanted:?}");
                        for member in &members {
                            let topics = &member.topics;
                            prop_assert!(assignments[&member.id].iter().all(|partition| topics.contains(&partition.topic)));
                        }
                    }
                }
            }

            #[test]
            fn no_partition_is_assigned_while_another_member_may_own_it((members, counts) in group()) {
                let assignments = super::assign(Assignor::CooperativeSticky, &members, &counts, false);
                for member in &members {
                    let new = assignments[&member.id].difference(&member.claim.partitions);
                    let others = || members.iter().filter(|other| other.id != member.id);
                    for partition in new {
                        prop_assert!(others().all(|other| !other.claim.partitions.contains(partition)), "{partition}");
                    }
                }
            }

            #[test]
            fn assignments_are_balanced_with_minimal_movement(
                owners in prop::collection::vec(prop::option::of(0..5_usize), 1..40),
                size in 1..5_usize,
            ) {
                let mut members = members(&vec![&["a"][..]; size]);
                for (n, owner) in owners.iter().enumerate().filter_map(|(n, owner)| Some((n, (*owner)?))) {
                    if let Some(member) = members.get_mut(owner) {
                        member.claim.generation = 1;
                        member.claim.partitions.insert(TopicPartition::new("a", n as i32));
                    }
                }
                let assignments = super::assign(Assignor::Sticky, &members, &counts(&[("a", owners.len() as i32)]), false);
                let least = owners.len() / size;
    let most = owners.len().div_ceil(size);
                prop_assert!(assignments.values().all(|assignment| (least..=most).contains(&assignment.len())), "{assignments:?}");
                // Partitions above the largest quota must move, as must those needed beyond the unowned ones to
                // fill the smallest.
                let had = || members.iter().map(|member| member.claim.partitions.len());
                let free = owners.len() - had().sum::<usize>();
                let missing = had().map(|had| least.saturating_sub(had)).sum::<usize>();
                let above = had().map(|had| had.saturating_sub(most)).sum::<usize>();
                let lost = |member: &Subscriber| member.claim.partitions.difference(&assignments[&member.id]).count();
                let moved: usize = members.iter().map(lost).sum();
                prop_assert_eq!(moved, above.max(missing.saturating_sub(free)));
            }

            #[test]
            fn the_order_of_the_members_does_not_matter((members, counts) in group()) {
                let mut reversed = members.clone();
                reversed.reverse();
                for assignor in Assignor::ALL {
                    let assignments = super::assign(assignor, &members, &counts, false);
                    prop_assert_eq!(&assignments, &super::assign(assignor, &reversed, &counts, false));
                }
            }
        }
}
