//! Admin clients: one creates the topics of a scenario, and the operator executes its administrative actions.
//!
//! | file | contents |
//! |---|---|
//! | `topics.rs` | [`Admin`]: creates topics and waits until they have leaders |
//! | `task.rs` | [`AdminTask`], [`AdminStep`]: a sequence of admin requests |
//! | `step.rs` | the request of each step, its destination, and the interpretation of its response |
//! | `groups.rs` | the requests of the steps that reset a group's offsets or delete it |
//! | `operator.rs` | [`Operator`]: executes tasks one at a time until each succeeds or is rejected |

mod groups;
mod operator;
mod step;
mod task;
mod topics;

pub(super) use groups::{LATEST, commit, list_offsets};
pub use operator::Operator;
pub(super) use step::set_configs;
pub use task::{AdminStep, AdminTask, ConfigTarget, GroupAction};
pub use topics::{Admin, NewTopic};
