//! The events that a member of a share group records in the history.

use std::sync::Arc;

use broker::ids::{LogId, Offset, TopicPartition};
use broker::wire::ClientError;

use super::Value;

/// One event of a member of a share group.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ShareMemberEvent {
    /// The member with this id fetches from these partitions from now on.
    Assigned { member: Arc<str>, partitions: Vec<TopicPartition> },
    /// A poll has returned these records.
    Polled { log: LogId, records: Vec<(Offset, Value)> },
    /// The application has finished with these records of a poll.
    Processed { log: LogId, records: Vec<(Offset, Value)>, outcome: ProcessingOutcome },
    /// The client has acquired these offsets, and does not return them while the application renews other records. Both
    /// ends are included.
    Hidden { log: LogId, offsets: (Offset, Offset) },
    /// A leader has responded with success to the ACCEPT or REJECT of these offsets.
    Acknowledged { log: LogId, offsets: Vec<Offset> },
    /// The acknowledgements for this many offsets have failed with this error of Kafka, and are not sent again.
    AcknowledgeFailed { log: LogId, count: u64, error: ClientError },
    /// The application calls `close()`.
    Closing,
}

impl ShareMemberEvent {
    /// Returns the partition that the event is about, if it is about one.
    pub fn log(&self) -> Option<&LogId> {
        match self {
            Self::Assigned { .. } | Self::Closing => None,
            Self::Polled { log, .. }
            | Self::Processed { log, .. }
            | Self::Hidden { log, .. }
            | Self::Acknowledged { log, .. }
            | Self::AcknowledgeFailed { log, .. } => Some(log),
        }
    }
}

/// The result of processing a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ProcessingOutcome {
    /// The application has processed it, and accepts it.
    Accepted,
    /// This attempt has failed, and the application releases it.
    Released,
    /// The application rejects it.
    Rejected,
    /// It is the poison record, which fails every time.
    Poison,
}
