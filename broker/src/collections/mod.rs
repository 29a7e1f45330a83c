//! Ordered maps and sets for what a cluster has few of: nodes, topics, partitions, clients, groups. And one sort for all.
//!
//! They are sorted vectors with the methods of `BTreeMap` and `BTreeSet`, and faster than those while small; inserting in the middle and
//! removing take time in proportion to their size. So what there is one of for each record or batch stays in a `BTreeMap`.
//!
//! They are ours for the sake of the build. The compiler makes a tree anew for each pair of types, and a stable sort for each closure,
//! also inside of every `collect` into a map: that was a third of all code, and the packages that there are sort in that way too.
//!
//! | item | job |
//! |---|---|
//! | [`VecMap`], [`Entry`] (`map.rs`) | the map |
//! | [`VecSet`] (`set.rs`) | the set |
//! | [`sort_by_key`], [`sort`], [`tree`] (`order.rs`) | stable sorting that is compiled once |

mod map;
mod order;
mod set;
#[cfg(test)]
mod tests;

pub use map::{Entry, VecMap};
pub use order::{sort, sort_by, sort_by_key, tree};
pub use set::VecSet;
