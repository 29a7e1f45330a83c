//! An in-memory disk for simulated machines, tests and models.
//!
//! Reads and writes act on a page cache immediately. Data becomes durable only when a sync completes, and
//! only as the cache held it when the sync was requested. A process crash loses nothing. A power loss keeps
//! each file's durable part, whatever the kernel happened to have written back, and any subset of the
//! unsynced directory entries. Not modelled here: a full disk and bit rot.
//!
//! | file | contents |
//! |---|---|
//! | `memory_disk.rs` | [`MemoryDisk`]: the disk implementation |
//! | `content.rs` | `Content`: a file's bytes as extents |
//! | `namespace.rs` | `Namespace`: cached and durable mappings from paths to files |
//! | `power_loss.rs` | [`UnsyncedData`]: what survives a power loss |

mod content;
mod memory_disk;
mod memory_store;
mod namespace;
mod power_loss;

pub use memory_disk::MemoryDisk;
pub use memory_store::MemoryStore;
pub use power_loss::{LostData, UnsyncedData};
