//! Differential tests against the standard library's collections.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

/// An operation on a small map of numbers.
#[derive(Debug, Clone)]
enum Step {
    Insert(u8, u8),
    Remove(u8),
    Add(u8, u8),
    KeepBelow(u8),
    SplitOff(u8),
    Append(Vec<(u8, u8)>),
    Extend(Vec<(u8, u8)>),
    PopFirst,
    PopLast,
}

fn step() -> impl Strategy<Value = Step> {
    let key = || 0..12_u8;
    let pairs = || vec((key(), any::<u8>()), 0..24);
    prop_oneof![
        (key(), any::<u8>()).prop_map(|(key, value)| Step::Insert(key, value)),
        key().prop_map(Step::Remove),
        (key(), any::<u8>()).prop_map(|(key, value)| Step::Add(key, value)),
        any::<u8>().prop_map(Step::KeepBelow),
        key().prop_map(Step::SplitOff),
        pairs().prop_map(Step::Append),
        pairs().prop_map(Step::Extend),
        Just(Step::PopFirst),
        Just(Step::PopLast),
    ]
}

/// Applies one operation to a map and returns its result.
macro_rules! take {
    ($map:ident, $step:expr) => {
        match $step.clone() {
            Step::Insert(key, value) => format!("{:?}", $map.insert(key, value)),
            Step::Remove(key) => format!("{:?}", $map.remove(&key)),
            Step::Add(key, value) => {
                let sum = $map.entry(key).or_default();
                *sum = sum.wrapping_add(value);
                format!("{sum}")
            }
            Step::KeepBelow(bound) => {
                $map.retain(|_, value| *value < bound);
                String::new()
            }
            Step::SplitOff(key) => format!("{:?}", $map.split_off(&key)),
            Step::Append(pairs) => {
                $map.append(&mut pairs.into_iter().collect());
                String::new()
            }
            Step::Extend(pairs) => {
                $map.extend(pairs);
                String::new()
            }
            Step::PopFirst => format!("{:?}", $map.pop_first()),
            Step::PopLast => format!("{:?}", $map.pop_last()),
        }
    };
}

proptest! {
    #[test]
    fn equal_items_keep_their_order(mut ours in vec((0..6_u8, any::<u8>()), 0..40)) {
        let mut theirs = ours.clone();
        sort_by_key(&mut ours, |(key, _)| *key);
        theirs.sort_by_key(|(key, _)| *key);
        prop_assert_eq!(ours, theirs);
    }

    #[test]
    fn maps_behave_like_btree_maps(steps in vec(step(), 0..30), from in 0..12_u8, count in 0..6_u8) {
        let mut map = VecMap::<u8, u8>::new();
        let mut tree = BTreeMap::<u8, u8>::new();
        for step in &steps {
            prop_assert_eq!(take!(map, step), take!(tree, step), "{:?}", step);
            prop_assert!(map.iter().eq(tree.iter()), "{:?}: {:?} {:?}", step, &map, &tree);
            prop_assert!(map.iter().rev().eq(tree.iter().rev()));
            prop_assert!(map.range(from..from + count).eq(tree.range(from..from + count)));
            let open = (Bound::Excluded(from), Bound::Included(from + count));
            prop_assert!(map.range(open).eq(tree.range(open)));
            prop_assert_eq!((map.get(&from), map.len()), (tree.get(&from), tree.len()));
            prop_assert_eq!((map.first_key_value(), map.last_key_value()), (tree.first_key_value(), tree.last_key_value()));
        }
    }

    #[test]
    fn searching_from_the_end_finds_the_partition_point(len in 0..20_usize, point in 0..22_usize) {
        let items: Vec<_> = (0..len).collect();
        prop_assert_eq!(partition_point_from_end(&items, |item| *item < point), point.min(len));
    }

    #[test]
    fn sets_behave_like_btree_sets(left in vec(0..8_u8, 0..8), right in vec(0..8_u8, 0..8)) {
        let sets = [&left, &right].map(|all| all.iter().copied().collect::<VecSet<u8>>());
        let trees = [&left, &right].map(|all| all.iter().copied().collect::<BTreeSet<u8>>());
        let [a, b] = &sets;
        let [x, y] = &trees;
        prop_assert!(a.iter().eq(x.iter()));
        prop_assert!(a.union(b).eq(x.union(y)));
        prop_assert!(a.difference(b).eq(x.difference(y)));
        prop_assert!(a.intersection(b).eq(x.intersection(y)));
        prop_assert_eq!((a.is_disjoint(b), a.is_subset(b)), (x.is_disjoint(y), x.is_subset(y)));
        prop_assert_eq!((a == b, a < b), (x == y, x < y));
    }
}
