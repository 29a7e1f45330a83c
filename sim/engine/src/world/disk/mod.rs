//! One machine's disk in the simulation.
//!
//! | file | what |
//! |---|---|
//! | `sim_disk.rs` | [`SimDisk`]: a [`broker::disk::MemoryDisk`] whose syncs take their time |
//! | `damage.rs` | a batch is torn, overwritten or rots |
//! | `keeper.rs` | [`Keeper`]: what outlives the process, if anything does |

mod damage;
mod keeper;
mod sim_disk;

pub use keeper::{Keeper, Kept};
pub(crate) use sim_disk::SimDisk;
