//! The events of share-partitions, for checkers and traces.

use std::fmt;
use std::sync::Arc;

use super::ShareKey;
use crate::ids::{LeaderEpoch, LogId, Offset, TopicPartition};
use crate::metadata::MetadataImage;
use crate::rpc::Outbox;
use crate::time::Duration;
use crate::trace::Observation;
use crate::wire::ErrorCode;
use crate::wire::share::{AcquiredRecords, StateBatch};

/// An event of one share-partition.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ShareEvent {
    /// The group id.
    pub group: Arc<str>,
    /// The partition that the group reads.
    pub log: LogId,
    /// What has happened.
    pub change: ShareChange,
}

/// A change of a share-partition. The partition leader reports all but the first. Offset pairs include both ends.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ShareChange {
    /// The share coordinator replaces the stored state. `start_offset` is -1 if `share.auto.offset.reset` will apply.
    Initialized { state_epoch: i32, start_offset: Offset },
    /// The leader has read the stored state, and has no locks. `is_reset`: no start offset was stored.
    Loaded { leader_epoch: LeaderEpoch, start_offset: Offset, is_reset: bool, batches: Vec<StateBatch> },
    /// A load has failed, because no start offset is stored and no record below `end` is young enough for `by_duration`.
    NoStartOffset { end: Offset },
    /// A member has acquired records under these settings.
    Acquired {
        member: Arc<str>,
        records: Vec<AcquiredRecords>,
        lock_duration: Duration,
        delivery_limit: i16,
        max_record_locks: i64,
        is_read_committed: bool,
    },
    /// A member has renewed its locks (KIP-1222).
    Renewed { member: Arc<str>, offsets: (Offset, Offset), lock_duration: Duration },
    /// Records have a new state. With a `write`, the change is undone unless that write succeeds.
    Changed {
        member: Option<Arc<str>>,
        write: Option<u64>,
        records: Vec<(Trigger, StateBatch)>,
        delivery_limit: i16,
    },
    /// The write of a change has ended.
    Written { write: u64, error: Option<WireError> },
    /// The start offset has moved. After a move to the log start offset, the records up to `complete_to` (exclusive) may be
    /// complete already. As in Kafka, it passes them only after the next write.
    StartAdvanced { to: Offset, complete_to: Offset },
    /// The attempt to write the dead letters of some records has ended (KIP-1191).
    DeadLettered { offsets: (Offset, Offset), dropped: Option<DeadLetterDrop> },
}

/// An error of Kafka's protocol, by its code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct WireError(pub i16);

impl WireError {
    /// Returns the error.
    pub fn error(self) -> ErrorCode {
        ErrorCode::try_from_code(self.0).unwrap_or(ErrorCode::UnknownServerError)
    }
}

/// The reason why records get a new state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Trigger {
    /// The holder has acknowledged them with ACCEPT.
    Accept,
    /// The holder has acknowledged them with RELEASE.
    Release,
    /// The holder has acknowledged them with REJECT.
    Reject,
    /// The holder has found no record at these offsets.
    Gap,
    /// The holder's session or connection has closed.
    SessionClosed,
    /// Their lock has expired.
    Expiry,
    /// The write of their last change has failed.
    FailedWrite,
}

/// The reason why a dead letter is not written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DeadLetterDrop {
    /// The topic is missing, has not opted in, or lacks the required prefix.
    InvalidTopic,
    /// The record is beyond the end of the leader's log.
    Truncated,
    /// The Produce request has failed.
    Failed(WireError),
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Trigger::Accept => "ACCEPT",
            Trigger::Release => "RELEASE",
            Trigger::Reject => "REJECT",
            Trigger::Gap => "GAP",
            Trigger::SessionClosed => "a closed share session",
            Trigger::Expiry => "lock expiry",
            Trigger::FailedWrite => "a failed write",
        })
    }
}

/// Emits an event of a share-partition, unless its topic was deleted.
pub(super) fn emit(key: &ShareKey, change: ShareChange, image: &MetadataImage, out: &mut Outbox) {
    let (topic_id, partition) = key.partition;
    if let Some(topic) = image.topic(&topic_id) {
        let log = LogId { partition: TopicPartition::new(topic.name.clone(), partition), topic_id };
        out.emit(Observation::Share(Box::new(ShareEvent { group: key.group.clone(), log, change })));
    }
}
