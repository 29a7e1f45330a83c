//! Property tests of both assignors, over changing groups.

use proptest::prelude::*;

use super::*;
use crate::ids::Uuid;

fn id(topic: usize) -> TopicId {
    Uuid::from_u128(topic as u128 + 1)
}

/// Each member's subscription as a bit mask of topics, and each topic's partition count.
type Group = (Vec<u8>, Vec<i32>);

fn run_assignor(assignor: &str, (subscriptions, topics): &Group, before: &[Assignment]) -> Vec<Assignment> {
    let empty = Assignment::new();
    let wanted = |bits: &u8| {
        let is_wanted = |(topic, _): &(usize, &i32)| bits & (1 << topic) != 0;
        topics.iter().enumerate().filter(is_wanted).map(|(topic, count)| (id(topic), *count)).collect()
    };
    let wanted: Vec<VecMap<TopicId, i32>> = subscriptions.iter().map(wanted).collect();
    let candidate = |(index, topics)| MemberSpec {
        topics,
        target: before.get(index).unwrap_or(&empty),
        instance_id: None,
    };
    let candidates: Vec<MemberSpec<'_>> = wanted.iter().enumerate().map(candidate).collect();
    let assignments = assign(assignor, &candidates);
    assert_eq!(assignments, assign(assignor, &candidates), "the assignor is deterministic");
    assignments.into_iter().map(Cow::into_owned).collect()
}

/// Checks G-2: each partition of a subscribed topic is assigned to exactly one member, which subscribes to
/// it.
fn check_legal((subscriptions, topics): &Group, assignments: &[Assignment]) -> Result<(), TestCaseError> {
    prop_assert_eq!(assignments.len(), subscriptions.len());
    for (topic, count) in topics.iter().enumerate() {
        let is_wanted = subscriptions.iter().any(|bits| bits & (1 << topic) != 0);
        for partition in 0..*count {
            let owners = (0..assignments.len())
                .filter(|member| assignments[*member].contains(&(id(topic), partition)));
            let owners: Vec<usize> = owners.collect();
            prop_assert_eq!(owners.len(), usize::from(is_wanted));
            prop_assert!(owners.iter().all(|member| subscriptions[*member] & (1 << topic) != 0));
        }
    }
    let all: usize = assignments.iter().map(Assignment::len).sum();
    let there = |topic: &usize| subscriptions.iter().any(|bits| bits & (1 << topic) != 0);
    let wanted: i32 = (0..topics.len()).filter(there).map(|topic| topics[topic]).sum();
    prop_assert_eq!(all, wanted as usize, "no partition is assigned that does not exist");
    Ok(())
}

/// Checks that no member could take a subscribed partition from a member with at least two more partitions.
fn check_uniform((subscriptions, topics): &Group, assignments: &[Assignment]) -> Result<(), TestCaseError> {
    for (rich, poor) in (0..assignments.len()).flat_map(|a| (0..assignments.len()).map(move |b| (a, b))) {
        for topic in (0..topics.len()).filter(|topic| subscriptions[poor] & (1 << topic) != 0) {
            let has_some = of_topic(&assignments[rich], id(topic)).next().is_some();
            prop_assert!(!has_some || assignments[rich].len() <= assignments[poor].len() + 1);
        }
    }
    Ok(())
}

/// Checks that the subscribers of each topic differ by at most one in their number of its partitions.
fn check_range((subscriptions, topics): &Group, assignments: &[Assignment]) -> Result<(), TestCaseError> {
    for topic in 0..topics.len() {
        let subscribers = (0..assignments.len()).filter(|member| subscriptions[*member] & (1 << topic) != 0);
        let counts: Vec<usize> =
            subscribers.map(|member| of_topic(&assignments[member], id(topic)).count()).collect();
        let least = counts.iter().min();
        let most = counts.iter().max();
        prop_assert!(most.copied().unwrap_or(0) <= least.copied().unwrap_or(0) + 1, "{counts:?}");
    }
    Ok(())
}

fn group() -> impl Strategy<Value = Group> {
    (prop::collection::vec(0..8_u8, 1..7), prop::collection::vec(0..12_i32, 3))
}

proptest! {
    #[test]
    fn every_partition_has_one_member_and_the_load_is_even(before in group(), after in group()) {
        for assignor in ASSIGNORS {
            let first = run_assignor(assignor, &before, &[]);
            let second = run_assignor(assignor, &after, &first);
            for (group, assignments) in [(&before, &first), (&after, &second)] {
                check_legal(group, assignments)?;
                match assignor {
                    "uniform" => check_uniform(group, assignments)?,
                    _ => check_range(group, assignments)?,
                }
            }
            prop_assert_eq!(&run_assignor(assignor, &after, &second), &second, "a balanced assignment does not change");
        }
    }

    /// With identical subscriptions, only the partitions above a member's quota move.
    #[test]
    fn uniform_moves_as_little_as_possible(members in 1..9_usize, joining in 0..4_usize, leaving in 0..4_usize, count in 0..40_i32) {
        let mut before = run_assignor("uniform", &(vec![1; members], vec![count]), &[]);
        before.truncate(members.saturating_sub(leaving));
        let size = before.len() + joining;
        if size == 0 {
            return Ok(());
        }
        let after = run_assignor("uniform", &(vec![1; size], vec![count]), &before);
        let kept: usize = before.iter().zip(&after).map(|(before, after)| before.intersection(after).count()).sum();
        // At most `count % size` members may keep one more than the others.
        let mut larger = count as usize % size;
        let may_keep = |had: &Assignment| {
            let smaller = count as usize / size;
            let is_larger = had.len() > smaller && larger > 0;
            larger -= usize::from(is_larger);
            had.len().min(smaller + usize::from(is_larger))
        };
        prop_assert_eq!(kept, before.iter().map(may_keep).sum::<usize>(), "{:?} {:?}", before, after);
    }
}

#[test]
fn range_assigns_equal_partition_indexes_of_two_topics_to_the_same_member() {
    let group = (vec![3; 3], vec![7, 7]);
    let assignments = run_assignor("range", &group, &[]);
    let numbers: Vec<Vec<i32>> =
        assignments.iter().map(|assignment| of_topic(assignment, id(0)).collect()).collect();
    assert_eq!(numbers, [vec![0, 1, 2], vec![3, 4], vec![5, 6]]);
    for assignment in &assignments {
        assert!(of_topic(assignment, id(0)).eq(of_topic(assignment, id(1))));
    }
}

#[test]
fn a_third_member_gets_the_same_assignment_as_in_kafka() {
    for (assignor, expected) in [("range", [[0, 1], [2, 3], [4, 5]]), ("uniform", [[0, 1], [3, 4], [2, 5]])] {
        let two = run_assignor(assignor, &(vec![1; 2], vec![6]), &[]);
        let three = run_assignor(assignor, &(vec![1; 3], vec![6]), &two);
        let numbers: Vec<Vec<i32>> =
            three.iter().map(|assignment| of_topic(assignment, id(0)).collect()).collect();
        assert_eq!(numbers, expected);
    }
}
