//! Tiered storage (KIP-405): remote segments, their metadata, and the object store that holds them.
//!
//! `log/tiering.rs` has local retention. `replica/remote/` has the tasks that use this module.
//!
//! | file | contents |
//! |---|---|
//! | `store.rs` | the interface of the object store, and the calls in flight |
//! | `segment.rs` | a remote segment: its metadata, its records in the metadata topic, and its objects |
//! | `cache.rs` | the remote segments of one partition |
//! | `topic.rs` | the producer and the consumer of `__remote_log_metadata` |
//! | `read.rs` | reads by offset and by time |
//! | `events.rs` | the events for checkers |

mod cache;
mod events;
mod read;
mod segment;
mod store;
mod topic;

pub use cache::RemoteSegments;
pub use events::{LocalUsage, PrefixSource, TieredChange, TieredEvent};
pub use read::{RemoteLog, RemoteRecords};
pub(crate) use segment::SegmentObjects;
pub use segment::{RemoteSegment, SegmentState};
pub(crate) use store::{CallId, Pool, StoreCalls};
pub use store::{ObjectStore, StoreError, StoreOperation};
pub(crate) use topic::{MetadataTopic, WriteId};
pub use topic::{REMOTE_METADATA_TOPIC, metadata_partition, metadata_topic_configs};
