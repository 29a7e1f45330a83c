//! Errors of log operations.

use super::batch::BatchError;
use crate::ids::*;
use crate::io::DiskError;
use crate::wire::ErrorCode;

/// An error in opening, reading or truncating a log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The offset is not in `[start, end]`.
    #[error("offset {offset} is outside of [{start}, {end}]")]
    OutOfRange { offset: Offset, start: Offset, end: Offset },
    /// The directory belongs to another incarnation of the topic (KIP-516).
    #[error("the log in {dir} belongs to topic id {found}")]
    InconsistentTopicId { dir: String, found: TopicId },
    /// `partition.metadata` cannot be parsed.
    #[error("unreadable {0}")]
    Metadata(String),
    /// A batch in the middle of the log is corrupt.
    #[error(transparent)]
    Corrupt(#[from] BatchError),
}

impl LogError {
    /// Returns the Kafka error code for this error.
    pub fn code(&self) -> ErrorCode {
        match self {
            LogError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            LogError::InconsistentTopicId { .. } => ErrorCode::InconsistentTopicId,
            LogError::Disk(_) | LogError::Metadata(_) => ErrorCode::KafkaStorageError,
            LogError::Corrupt(_) => ErrorCode::CorruptMessage,
        }
    }
}

/// An error in appending batches. Nothing was appended, except that a follower keeps the batches before the
/// invalid one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The batch is incomplete or corrupt.
    #[error(transparent)]
    Corrupt(#[from] BatchError),
    /// The batch exceeds `max.message.bytes`.
    #[error("batch of {size} bytes is above max.message.bytes {max}")]
    TooLarge { size: usize, max: i32 },
    /// The records exceed `segment.bytes`.
    #[error("batch of {size} bytes is above segment.bytes {max}")]
    LargerThanSegment { size: usize, max: i32 },
    /// The log has seen a newer epoch of this producer (IDM-2).
    #[error("producer epoch {found} is older than {known}")]
    InvalidProducerEpoch { known: ProducerEpoch, found: ProducerEpoch },
    /// The sequence number is not the next expected one (IDM-2).
    #[error("out-of-order sequence number: expected {expected}, found {found}")]
    OutOfOrderSequence { expected: i32, found: i32 },
    /// A fetched batch does not continue the follower's log (LOG-1).
    #[error("offset {found} instead of {expected}")]
    UnexpectedOffset { expected: Offset, found: Offset },
    /// The batch is not transactional, but its producer has an open transaction.
    #[error("non-transactional batch from a producer that has an open transaction")]
    OutsideOfTransaction,
    /// A coordinator with a newer epoch has written a transaction marker for this producer (TXN-6).
    #[error("coordinator epoch {found} is older than {known}")]
    CoordinatorFenced { known: LeaderEpoch, found: LeaderEpoch },
    /// The compression codec id is unknown.
    #[error("unknown compression codec {0}")]
    UnknownCompression(i16),
    /// The batch is well-formed but not allowed, for the given reason.
    #[error("invalid record: {0}")]
    InvalidRecord(&'static str),
    /// Records that failed validation, each with its index in the batch (KIP-467).
    #[error("{} record(s) failed validation", .0.len())]
    Records(Vec<(i32, RecordValidationError)>),
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// The reason why a record failed validation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RecordValidationError {
    /// The record has no key, and the topic is compacted.
    #[error("a compacted topic cannot accept a record without a key")]
    NoKey,
    /// The timestamp is too far from the broker's time (KIP-937).
    #[error("timestamp {timestamp} is outside the allowed range [{earliest}, {latest}]")]
    Timestamp { timestamp: i64, earliest: i64, latest: i64 },
}

impl AppendError {
    /// Returns the Kafka error code: CORRUPT_MESSAGE for corruption, INVALID_RECORD for an incomplete batch
    /// or an intact one with disallowed content. Source: `ProduceRequest.validateRecords`,
    /// `LogValidator.validateBatch`.
    pub fn code(&self) -> ErrorCode {
        match self {
            AppendError::Corrupt(
                BatchError::Incomplete { .. }
                | BatchError::Magic(0 | 1)
                | BatchError::Count { .. }
                | BatchError::BaseOffset(_),
            ) => ErrorCode::InvalidRecord,
            AppendError::OutsideOfTransaction => ErrorCode::InvalidTxnState,
            AppendError::CoordinatorFenced { .. } => ErrorCode::TransactionCoordinatorFenced,
            AppendError::UnknownCompression(_) => ErrorCode::UnsupportedCompressionType,
            AppendError::Corrupt(_) => ErrorCode::CorruptMessage,
            AppendError::TooLarge { .. } => ErrorCode::MessageTooLarge,
            AppendError::LargerThanSegment { .. } => ErrorCode::RecordListTooLarge,
            AppendError::InvalidProducerEpoch { .. } => ErrorCode::InvalidProducerEpoch,
            AppendError::OutOfOrderSequence { .. } => ErrorCode::OutOfOrderSequenceNumber,
            AppendError::UnexpectedOffset { .. } => ErrorCode::UnknownServerError,
            AppendError::Records(errors)
                if errors.iter().any(|(_, error)| *error != RecordValidationError::NoKey) =>
            {
                ErrorCode::InvalidTimestamp
            }
            AppendError::InvalidRecord(_) | AppendError::Records(_) => ErrorCode::InvalidRecord,
            AppendError::Disk(_) => ErrorCode::KafkaStorageError,
        }
    }
}
