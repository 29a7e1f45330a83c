//! One machine's disk in the simulation.
//!
//! | file | what |
//! |---|---|
//! | `sim_disk.rs` | [`SimDisk`]: a [`broker::disk::MemoryDisk`] whose syncs take their time |
//! | `damage.rs` | a batch is torn, overwritten or rots |
//! | `backend.rs` | [`DiskBackend`]: what outlives the process, if anything does |

mod backend;
mod damage;
mod sim_disk;

pub use backend::{DiskBackend, Kept};
pub(crate) use sim_disk::SimDisk;
