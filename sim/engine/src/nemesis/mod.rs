//! Which fault strikes when and whom.
//!
//! The [`Director`] is told after every event that something changed, looks at the [`ClusterView`], and uses a
//! [`crate::world::Control`] to break and mend things. Roles (`leader(orders/0)`) are resolved when a fault strikes and
//! pinned. A fault that never struck is reported with the reason, never passed over.
//!
//! | file | what |
//! |---|---|
//! | `view.rs` | [`ClusterView`]: what conditions and targets can see, folded from facts |
//! | `change.rs` | [`Change`]: what kind of thing changed |
//! | `target.rs` | who a target expression means at this moment |
//! | `condition.rs` | whether a condition holds at this moment |
//! | `director.rs` | [`Director`]: phases, and what is due |
//! | `record.rs` | [`PhaseRecord`]: what the nemesis says of phases afterwards |
//! | `points.rs` | facts at which `on` lets a fault strike |
//! | `trigger.rs` | when one fault is due |
//! | `held.rs` | [`Held`]: what faults still hold, and how it is undone |
//! | `strike.rs` | what each verb does; limits of random strikes |
//! | `rolling.rs` | `Rolling`: a restart that goes from machine to machine |
//! | `process.rs`, `hardware.rs`, `network.rs`, `message.rs`, `cluster.rs`, `heal.rs` | the fault families |
//!
//! To add a fault: a variant of [`scenarios::model::Verb`] with its row, a function here, and an arm in `strike.rs`; the compiler
//! names each place.

mod change;
mod cluster;
mod condition;
mod director;
mod hardware;
mod heal;
mod held;
mod message;
mod network;
mod points;
mod process;
mod record;
mod rolling;
mod strike;
mod target;
mod trigger;
mod view;

#[cfg(test)]
mod fake;
#[cfg(test)]
mod tests;

pub use change::Change;
pub use condition::Eyes;
pub use director::Director;
pub use held::Held;
pub use network::sides_drawn;
pub use points::{POINTS, TURNING_POINTS, point_of, target_of};
pub use record::PhaseRecord;
pub use strike::LeftOut;
pub use target::{Bindings, resolve};
pub use view::ClusterView;
