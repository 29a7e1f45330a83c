//! Consumer groups: who owns what, and how far a group has read.
//!
//! | file | checks |
//! |---|---|
//! | `absence.rs` | when a coordinator may forget a group |
//! | `assignment.rs` | `group-owners`, `group-subscribed`, `group-single-holder`, `group-epochs` |
//! | `beginnings.rs` | when a group may count from 0 again |
//! | `commits.rs` | `commit-fencing`, `committed-offsets-durable`, `commits-behind-reads` |
//! | `delivered.rs` | which offsets of a partition somebody was given |
//! | `due.rs` | what a group is expected to read |
//! | `fixture.rs` | traces of a group, for tests |
//! | `hand_over.rs` | `group-resumes`, `group-hands-over` |
//! | `reads_all.rs` | `group-reads-all` |

mod absence;
mod assignment;
mod beginnings;
mod commits;
mod delivered;
mod due;
#[cfg(test)]
pub mod fixture;
mod hand_over;
mod reads_all;

pub use absence::Absence;
pub use assignment::{GroupEpochs, GroupOwners, GroupSingleHolder, GroupSubscribed};
pub use commits::{CommitFencing, CommitsBehindReads, CommittedOffsetsDurable};
pub use delivered::Delivered;
pub use due::Due;
pub use hand_over::{GroupHandsOver, GroupResumes};
pub use reads_all::GroupReadsAll;

use std::sync::Arc;

use broker::collections::VecMap;
use broker::group::OFFSETS_TOPIC;
use broker::ids::TopicPartition;
use engine::plan::HostId;

use super::{Model, Step};

/// The epoch of a consumer group, and those of its members (KIP-848).
type Epochs = (i32, VecMap<Arc<str>, i32>);

/// What is kept for each partition that a group reads.
pub type GroupPartition = (Arc<str>, TopicPartition);

/// Does the broker on this host coordinate the group, as the metadata have it, and in the epoch that they have? One that was
/// deposed and does not know it may write what it likes: nobody will ever be told. If it leads again before it has heard of
/// either, it says what it knows by now when it does.
pub(crate) fn is_coordinator(model: &Model, host: HostId, group: &str) -> bool {
    let Some(log) = home_of(group, model).map(|index| model.log(index)) else { return false };
    let leader = log.partition.as_ref().and_then(|state| state.leader);
    leader.is_some() && leader == model.node_of(host) && log.epoch_start.is_some()
}

/// Has the log with this group lost records just now, and the configuration allows it? Then the group is what is left of it.
fn is_cut_short(group: &str, step: &Step, model: &Model) -> bool {
    let loss = step.took_over.as_ref().and_then(Option::as_ref).filter(|loss| loss.permit.is_some());
    loss.is_some_and(|loss| home_of(group, model) == Some(loss.log))
}

/// The log in which a group's offsets are written down.
pub fn home_of(group: &str, model: &Model) -> Option<usize> {
    model.home_of(OFFSETS_TOPIC, group)
}
