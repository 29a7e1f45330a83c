//! Replication: a broker's partitions, their ISRs, and the produce and fetch paths.
//!
//! A [`ReplicaManager`] holds every [`Partition`] of the broker. The metadata determines which are leaders
//! and which are followers. Leaders handle Produce and Fetch requests and propose ISR changes to the
//! controller. Followers copy their leader's log. Sources: KIP-101, KIP-279, KIP-320 (divergence, fencing),
//! KIP-497 (ISR), KIP-903 (broker epochs).
//!
//! ```text
//!                       a follower fetched: at or above the high watermark and the epoch's start, and eligible
//!             ┌────────────────────────────────────────────────────────────────┐
//!             │                                                                ▼
//!      ┌──────┴──────┐   success: commit · ineligible: roll back       ┌────────────────┐
//!      │  Committed  │◀────────────────────────────────────────────────│ PendingExpand  │ M = I ∪ {joining}
//!      │    M = I    │◀──────────────────┐                             └────────────────┘
//!      └──────┬──────┘                   │                              any other error: resend the proposal,
//!             │ a member fell behind     │                              or wait until metadata resolves it
//!             ▼                          │
//!      ┌────────────────┐                │
//!      │ PendingShrink  │────────────────┘
//!      │     M = I      │                I = committed ISR, M = maximal ISR: the high watermark waits for M,
//!      └────────────────┘                acks=all is admitted by I
//! ```
//!
//! | item | responsibility |
//! |---|---|
//! | [`ReplicaManager`] (`manager.rs`) | entry point: dispatch, notifications |
//! | `manager/timers.rs` | periodic tasks, backoffs and the next deadline |
//! | [`Scope`] | the resources available to one call |
//! | `Partitions` (`partitions.rs`) | all partitions, with their configs and events |
//! | [`Partition`] (`partition.rs`) | role, epochs, ISR shrink and expansion, high watermark |
//! | `Isr` (`isr.rs`), `FollowerState` (`follower_state.rs`) | ISR state, and each follower's progress |
//! | `Reconciler` (`apply.rs`, `control_requests.rs`) | applies metadata changes, or the controller's requests, to roles, logs and fetchers |
//! | `AlterPartitions` (`alter_partition.rs`) | sends ISR proposals to the controller |
//! | `produce.rs`, `DelayedProduces` (`delayed_produce.rs`) | leader appends; waiting for replication |
//! | `verification.rs`, `markers.rs` | transaction verification and markers (KIP-890, KIP-98) |
//! | `Reads` (`reads.rs`), [`session`] | delayed fetches; incremental fetch sessions (KIP-227) |
//! | `fetch.rs`, `read.rs` | a read pass over a fetch's partitions; reading one partition |
//! | `sleep.rs` | idle fetches that a simulation keeps for several periods |
//! | `throttle.rs` | replication throttles (KIP-73) |
//! | `replica_selector.rs` | preferred read replica (KIP-392) |
//! | `leader_hint.rs` | leader hints in error responses (KIP-951) |
//! | `offsets.rs`, `DelayedDeletes` (`delete_records.rs`) | offset lookups; DeleteRecords |
//! | `Fetchers` ([`follower`]) | replica fetchers: one in-flight fetch per leader |
//! | `InternalTopics` (`internal.rs`) | change notifications for coordinators |
//! | `Flushing` (`flushing.rs`), `checkpoints.rs` | flushes, checkpoints, clean shutdown |
//! | `writeback.rs` | the operating system's writeback of the page cache |
//! | `Cleaner` (`cleaner.rs`) | compaction scheduling |
//! | `log_dirs/` | log placement and log directory failures (KIP-858) |
//! | `remote/` | uploads, remote retention and remote reads (KIP-405) |
//! | `purgatory.rs` | delayed requests, by deadline |
//!
//! *Invariant:* no record is read by a consumer or acknowledged under acks=all before the high watermark has
//! passed it, and the high watermark passes only records that every member of the maximal ISR has (P-9).

mod alter_partition;
mod apply;
mod checkpoints;
mod cleaner;
mod control_requests;
mod delayed_produce;
mod delete_records;
mod fetch;
mod flushing;
pub mod follower;
mod follower_state;
mod internal;
mod isr;
mod leader_hint;
mod log_dirs;
mod manager;
mod markers;
mod metrics;
mod offsets;
mod partition;
mod partitions;
mod produce;
mod purgatory;
mod read;
mod reads;
mod remote;
mod replica_selector;
pub mod session;
mod sleep;
mod throttle;
mod verification;
mod writeback;

pub use checkpoints::CLEAN_SHUTDOWN;
pub use internal::CoordinatorUpdate;
pub use log_dirs::LogDirIds;
pub use manager::ReplicaManager;
pub use partition::Partition;
pub use verification::{ADDING_PRODUCE_VERSION, Verification, VerificationResults};
pub use writeback::MAX_DIRTY_TIME;

use crate::ids::TopicId;
use crate::io::Disk;
use crate::metadata::MetadataImage;
use crate::rpc::Outbox;
use crate::time::Instant;

/// The resources available to one call into the replica manager.
pub struct Scope<'a> {
    /// The committed metadata.
    pub image: &'a MetadataImage,
    /// The current time.
    pub now: Instant,
    /// The disk that holds the logs.
    pub disk: &'a mut dyn Disk,
    /// The outbox for responses, outgoing requests and events.
    pub out: &'a mut Outbox,
}

/// A partition, identified by topic id and partition index.
pub type PartitionKey = (TopicId, i32);
