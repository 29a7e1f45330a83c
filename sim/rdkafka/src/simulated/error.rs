//! Errors.

use super::types::RDKafkaConfRes;
pub use super::types::RDKafkaErrorCode;

/// The result of a call.
pub type KafkaResult<T> = Result<T, KafkaError>;

/// The error of a call. The simulated clients never return some of these, which exist so that patterns
/// compile.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KafkaError {
    /// An admin request got no response.
    #[error("Admin operation error: {0}")]
    AdminOp(RDKafkaErrorCode),
    /// The client was dropped before the call had a result.
    #[error("KafkaError (Client dropped)")]
    Canceled,
    /// A config is refused: the kind of problem, its description, the name and the value.
    #[error("Client config error: {1} {2} {3}")]
    ClientConfig(RDKafkaConfRes, String, String, String),
    /// The configs do not allow a client.
    #[error("Client creation error: {0}")]
    ClientCreation(String),
    /// Offsets were not committed.
    #[error("Consumer commit error: {0}")]
    ConsumerCommit(RDKafkaErrorCode),
    /// Records were still pending at the timeout.
    #[error("Flush error: {0}")]
    Flush(RDKafkaErrorCode),
    /// The consumer has an error, and can continue.
    #[error("Message consumption error: {0}")]
    MessageConsumption(RDKafkaErrorCode),
    /// The consumer cannot continue.
    #[error("(Fatal) Message consumption error: {0}")]
    MessageConsumptionFatal(RDKafkaErrorCode),
    /// A record was refused, or has failed.
    #[error("Message production error: {0}")]
    MessageProduction(RDKafkaErrorCode),
    /// The consumer is at the end of this partition.
    #[error("Partition EOF: {0}")]
    PartitionEOF(i32),
    /// A rebalance has failed.
    #[error("Rebalance error: {0}")]
    Rebalance(RDKafkaErrorCode),
    /// The position was not changed.
    #[error("Seek error: {0}")]
    Seek(String),
    /// An offset of a list was not set.
    #[error("Set partition offset error: {0}")]
    SetPartitionOffset(RDKafkaErrorCode),
    /// An offset was not stored.
    #[error("Store offset error: {0}")]
    StoreOffset(RDKafkaErrorCode),
    /// The consumer has not subscribed.
    #[error("Subscription error: {0}")]
    Subscription(String),
    /// A call of the transactional API has failed.
    #[error("Transaction error: {0}")]
    Transaction(RDKafkaError),
}

impl KafkaError {
    /// Returns the error code, if this kind of error has one.
    pub fn rdkafka_error_code(&self) -> Option<RDKafkaErrorCode> {
        use KafkaError::*;
        match self {
            ConsumerCommit(code)
            | Flush(code)
            | MessageConsumption(code)
            | MessageConsumptionFatal(code)
            | MessageProduction(code)
            | Rebalance(code)
            | SetPartitionOffset(code)
            | StoreOffset(code) => Some(*code),
            Transaction(error) => Some(error.code),
            _ => None,
        }
    }
}

/// An error of the transactional API, which says how to continue.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code}")]
pub struct RDKafkaError {
    code: RDKafkaErrorCode,
    recovery: Recovery,
}

/// How an application can continue after an error of the transactional API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recovery {
    Retry,
    Abort,
    NewProducer,
    /// The call was made in the wrong state.
    None,
}

impl Recovery {
    pub(crate) fn after(self, code: RDKafkaErrorCode) -> KafkaError {
        KafkaError::Transaction(RDKafkaError { code, recovery: self })
    }
}

impl RDKafkaError {
    /// Returns the error code.
    pub fn code(&self) -> RDKafkaErrorCode {
        self.code
    }

    /// Returns a description.
    pub fn string(&self) -> String {
        self.to_string()
    }

    /// Returns whether the producer cannot be used any more.
    pub fn is_fatal(&self) -> bool {
        self.recovery == Recovery::NewProducer
    }

    /// Returns whether the same call may be repeated.
    pub fn is_retriable(&self) -> bool {
        self.recovery == Recovery::Retry
    }

    /// Returns whether the transaction must be aborted.
    pub fn txn_requires_abort(&self) -> bool {
        self.recovery == Recovery::Abort
    }
}
