//! Ordered maps and sets for small collections (nodes, topics, partitions, clients, groups), and a shared
//! stable sort.
//!
//! They are sorted vectors with the methods of `BTreeMap` and `BTreeSet`, and are faster than those while
//! small. Inserting in the middle and removing take linear time, so collections with an entry per record or
//! batch should use a `BTreeMap`.
//!
//! They exist to reduce build time. The compiler instantiates a B-tree for each pair of types and a stable
//! sort for each closure, including inside every `collect` into a map. That was a third of all generated
//! code, and the available crates sort in the same way.
//!
//! | item | purpose |
//! |---|---|
//! | [`VecMap`], [`Entry`] (`map.rs`) | the map |
//! | [`VecSet`] (`set.rs`) | the set |
//! | [`sort_by_key`], [`sort`], [`btree_map`] (`order.rs`) | stable sorting that is compiled once |
//! | [`partition_point_from_end`] (`search.rs`) | search among the newest entries of a log |

mod map;
mod order;
mod search;
mod set;
#[cfg(test)]
mod tests;

pub use map::{Entry, VecMap};
pub use order::{btree_map, sort, sort_by, sort_by_key};
pub use search::partition_point_from_end;
pub use set::VecSet;
