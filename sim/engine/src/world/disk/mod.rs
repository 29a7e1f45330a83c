//! The simulated disk of one machine.
//!
//! | file | contents |
//! |---|---|
//! | `sim_disk.rs` | [`SimDisk`]: a [`broker::MemoryDisk`] with sync latency and faults |
//! | `damage.rs` | torn writes, misdirected writes and bit rot |
//! | `backend.rs` | [`DiskBackend`]: optional persistence beyond the simulator process |

mod backend;
mod damage;
mod object_store;
mod sim_disk;

pub use backend::{DiskBackend, StoredFiles};
pub use object_store::{Objects, SharedStore, StoreImpairment};
pub(crate) use sim_disk::SimDisk;
