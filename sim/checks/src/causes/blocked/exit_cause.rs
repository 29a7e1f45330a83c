//! The reasons for which a client may get an error that ends it.

/// Why a client has got the error with which it exits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExitCause {
    /// A fault has answered with the error.
    Injected,
    /// The coordinator refuses a config of the member.
    RefusedConfig,
    /// An earlier session of a static member is still open (KIP-848).
    OldSession,
    /// The producer has asked for a new epoch after an injected `INVALID_PRODUCER_ID_MAPPING`.
    AbandonedTransaction,
    /// Another cause has removed the producer's earlier batches.
    SequenceGap,
    /// A classic group could not be upgraded (`ConsumerGroup.fromClassicGroup`).
    FailedUpgrade,
    /// The producer has retried an epoch bump (KIP-360), and the epoch before it is not persisted (`TransactionLogValue`).
    RetriedBump,
    /// A transaction has lasted for `transaction.timeout.ms`.
    TransactionTimeout,
    /// A topic of a stream application was deleted or has grown.
    TopicChange,
    /// A call of a stream thread has timed out; with a description of the wait.
    StreamTimeout(String),
    /// The application exits when an offset commit fails.
    FailedCommit(CommitFailure),
}

/// Why an offset commit could fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitFailure {
    Injected,
    TopicDeleted,
    Rebalance,
}

impl ExitCause {
    /// Returns the reason, unless the error itself gives it.
    pub fn reason(&self) -> Option<&str> {
        Some(match self {
            Self::Injected | Self::FailedCommit(CommitFailure::Injected) => "injected by a fault",
            Self::FailedCommit(CommitFailure::TopicDeleted) => "its topic was deleted",
            Self::FailedCommit(CommitFailure::Rebalance) => "its group rebalanced",
            Self::RefusedConfig => "the coordinator refuses the member's configs",
            Self::OldSession => "an earlier session of the member has not expired",
            Self::AbandonedTransaction => "after an injected INVALID_PRODUCER_ID_MAPPING",
            Self::SequenceGap => "the leader lacks earlier batches",
            Self::FailedUpgrade => {
                "with group.protocol=consumer, it cannot join a classic group during that group's first rebalance"
            }
            Self::RetriedBump => {
                "its coordinator failed after granting a new epoch, and the next one did not recognise the retry"
            }
            Self::StreamTimeout(wait) => wait,
            Self::TransactionTimeout | Self::TopicChange => return None,
        })
    }

    /// Describes an exit with this error.
    pub fn describe(&self, error: &str) -> String {
        match (self, self.reason()) {
            (Self::FailedCommit(_), Some(why)) => {
                format!("the application exits when an offset commit fails: {error} ({why})")
            }
            (Self::StreamTimeout(wait), _) => format!("{error}: {wait}"),
            (_, Some(why)) => format!("{error} ({why})"),
            (_, None) => error.to_owned(),
        }
    }
}
