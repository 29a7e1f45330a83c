//! Replication: the partitions of one broker, their ISR, and who may read and write them.
//!
//! A [`ReplicaManager`] holds every [`Partition`] of the broker. The metadata says which of them lead and which follow;
//! leaders take produces and answer fetches, followers copy their leader's log, and a leader tells the controller who is
//! in sync. Sources: KIP-101, KIP-279, KIP-320 (divergence, fencing), KIP-497 (ISR), KIP-903 (broker epochs).
//!
//! ```text
//!                       a follower fetched: at or above the high watermark and the epoch's start, and eligible
//!             ┌────────────────────────────────────────────────────────────────┐
//!             │                                                                ▼
//!      ┌──────┴──────┐   success: commit · ineligible: roll back       ┌────────────────┐
//!      │  Committed  │◀────────────────────────────────────────────────│ PendingExpand  │ M = I ∪ {joining}
//!      │    M = I    │◀──────────────────┐                             └────────────────┘
//!      └──────┬──────┘                   │                              any other error: ask the same again,
//!             │ a member fell behind     │                              or stay until metadata settles it
//!             ▼                          │
//!      ┌────────────────┐                │
//!      │ PendingShrink  │────────────────┘
//!      │     M = I      │                I = committed ISR, M = maximal ISR: the high watermark waits for M,
//!      └────────────────┘                acks=all is admitted by I
//! ```
//!
//! | item | job |
//! |---|---|
//! | [`ReplicaManager`] (`manager.rs`) | the door: which part gets an input, who hears of what happened, timers |
//! | [`Scope`] | what one call of it may use |
//! | `Partitions` (`partitions.rs`) | all partitions, their settings and their events: what the other parts are handed |
//! | [`Partition`] (`partition.rs`) | leader or follower, epochs, ISR changes, the high watermark |
//! | [`Isr`] (`isr.rs`), [`Remote`] (`remote.rs`) | who is in sync, and how far each follower is |
//! | `Reconciler` (`apply.rs`) | metadata changes become roles, logs and fetchers |
//! | `AlterPartitions` (`alter_partition.rs`) | proposals on their way to the controller |
//! | `produce.rs`, `DelayedProduces` (`delayed_produce.rs`) | appending as the leader; waiting for the replicas |
//! | `verification.rs`, `markers.rs` | where a transaction opens in a partition, and ends (KIP-890, KIP-98) |
//! | `Reads` (`reads.rs`), [`session`] | fetches that wait; who fetches on and on is told only what is new (KIP-227) |
//! | `fetch.rs`, `read.rs` | one pass over the partitions of a fetch; who may read what of one |
//! | `closest.rs` | which replica a consumer should read from (KIP-392) |
//! | `leader_hint.rs` | who leads instead, told with a refusal (KIP-951) |
//! | `offsets.rs`, `DelayedDeletes` (`delete_records.rs`) | where things are in a log; moving its start |
//! | `Fetchers` ([`follower`]) | the follower's side: one fetch at a time per leader |
//! | `InternalTopics` (`internal.rs`) | the topics that a coordinator writes, and news for it |
//! | `Flushing` (`flushing.rs`), `checkpoints.rs` | what becomes durable when; what survives a restart |
//! | `Cleaner` (`cleaner.rs`) | which log is compacted when |
//! | `log_dirs/` | which log lies in which directory, and which have failed (KIP-858) |
//! | `purgatory.rs` | requests that wait, by deadline |
//!
//! *Invariant:* no record is read by a consumer and none is acknowledged under acks=all before the high watermark has
//! passed it, and the high watermark passes only what every member of the maximal ISR has (P-9).
//!
//! Deliberately absent: replication quotas.

mod alter_partition;
mod apply;
mod checkpoints;
mod cleaner;
mod closest;
mod delayed_produce;
mod delete_records;
mod fetch;
mod flushing;
pub mod follower;
mod internal;
mod isr;
mod leader_hint;
mod log_dirs;
mod manager;
mod markers;
mod offsets;
mod partition;
mod partitions;
mod produce;
mod purgatory;
mod read;
mod reads;
mod remote;
pub mod session;
mod verification;

pub use checkpoints::CLEAN_SHUTDOWN;
pub use isr::Isr;
pub use log_dirs::LogDirIds;
pub use manager::ReplicaManager;
pub use partition::{IsrAnswer, IsrProposal, Leadership, Partition, Role, Rules, Settled};
pub use remote::Remote;
pub use verification::{Guard, Verification, VerificationResults};

use crate::ids::TopicId;
use crate::io::Disk;
use crate::metadata::MetadataImage;
use crate::rpc::Outbox;
use crate::time::Instant;

/// What one call of a broker's partitions may use.
pub struct Scope<'a> {
    /// The committed metadata.
    pub image: &'a MetadataImage,
    /// Now.
    pub now: Instant,
    /// Where logs lie.
    pub disk: &'a mut dyn Disk,
    /// Answers, calls and facts go here.
    pub out: &'a mut Outbox,
}

/// Names a partition of one incarnation of a topic.
pub type PartitionKey = (TopicId, i32);
