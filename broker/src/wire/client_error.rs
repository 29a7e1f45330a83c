//! The errors that a client reports to its application.

use std::fmt;
use std::hash::{Hash, Hasher};

use super::ErrorCode;

/// An error of Kafka's protocol, or one that a client raises itself. It is displayed under its name in Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientError {
    /// An error code of the protocol.
    Code(ErrorCode),
    /// A call or a batch has reached its time limit.
    Timeout,
    /// The record fits into no request.
    RecordTooLarge,
    /// `buffer.memory` is used up.
    BufferExhausted,
    /// The queue of librdkafka is full.
    QueueFull,
    /// The producer is closed, or has no open transaction.
    IllegalState,
    /// The producer gave up the batch when it was fenced.
    Fenced,
    /// The producer was closed before the batch had an outcome.
    Closed,
    /// The transaction of the batch was aborted.
    TransactionAborted,
    /// The application must abort its transaction (KIP-1050).
    TransactionAbortable,
    /// A Java consumer cannot commit, because it is no longer a member of its group.
    CommitFailed,
    /// A Java consumer cannot commit, because it is rejoining its group.
    Rebalancing,
    /// A Java consumer has no position in a partition, and `auto.offset.reset` is `none`.
    NoOffset,
    /// Its position is outside the log, and `auto.offset.reset` is `none`.
    OffsetOutOfRange,
    /// The log was truncated below its position, and `auto.offset.reset` is `none` (KIP-320).
    LogTruncation,
    /// A Java consumer cannot read its next batch, such as one with a wrong checksum.
    CorruptRecord,
    /// A znode that a ZooKeeper client creates exists already.
    NodeExists,
    /// A ZooKeeper client cannot connect.
    ZooKeeperTimeout,
    /// Not an error of Kafka: a topic that has been deleted acknowledged the batch, so its outcome is unknown.
    AckedByDeletedTopic,
}

impl ClientError {
    /// Returns the error code, if this is one.
    pub fn code(self) -> Option<ErrorCode> {
        if let Self::Code(code) = self { Some(code) } else { None }
    }

    /// Returns whether every producer with retries left repeats a request after this error.
    pub fn is_retriable(self) -> bool {
        self.code().is_some_and(|code| code.is_retriable() || code == ErrorCode::ConcurrentTransactions)
    }

    /// Returns whether a broker has rejected the content of a batch.
    pub fn is_rejection(self) -> bool {
        self.code().is_some_and(|code| REJECTIONS.contains(&code))
    }
}

/// The errors with which a broker rejects the content of a batch.
pub const REJECTIONS: [ErrorCode; 4] = [
    ErrorCode::MessageTooLarge,
    ErrorCode::RecordListTooLarge,
    ErrorCode::InvalidTimestamp,
    ErrorCode::InvalidRecord,
];

impl From<ErrorCode> for ClientError {
    fn from(code: ErrorCode) -> Self {
        Self::Code(code)
    }
}

impl PartialEq<ErrorCode> for ClientError {
    fn eq(&self, code: &ErrorCode) -> bool {
        self.code() == Some(*code)
    }
}

// `ErrorCode` does not implement `Hash`.
impl Hash for ClientError {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.to_string().hash(state);
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Code(code) => return f.write_str(&error_name(*code)),
            Self::Timeout => "TimeoutException",
            Self::RecordTooLarge => "RecordTooLargeException",
            Self::BufferExhausted => "BufferExhaustedException",
            Self::QueueFull => "Local: Queue full",
            Self::IllegalState => "IllegalStateException",
            Self::Fenced => "ProducerFencedException",
            Self::Closed => "KafkaException",
            Self::TransactionAborted => "TransactionAbortedException",
            Self::TransactionAbortable => "TransactionAbortableException",
            Self::CommitFailed => "CommitFailedException",
            Self::Rebalancing => "RebalanceInProgressException",
            Self::NoOffset => "NoOffsetForPartitionException",
            Self::OffsetOutOfRange => "OffsetOutOfRangeException",
            Self::LogTruncation => "LogTruncationException",
            Self::CorruptRecord => "CorruptRecordException",
            Self::NodeExists => "NodeExistsException",
            Self::ZooKeeperTimeout => "ZooKeeperClientTimeoutException",
            Self::AckedByDeletedTopic => "acknowledged by a deleted topic",
        })
    }
}

/// Returns Kafka's name of an error, such as `ELECTION_NOT_NEEDED`.
pub fn error_name(error: ErrorCode) -> String {
    let mut name = String::new();
    for letter in format!("{error:?}").chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}
