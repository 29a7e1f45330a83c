//! What error codes mean to a client.

use broker::wire::ErrorCode;

pub(super) use plan::history::error_name;

/// Returns whether this error means that the client's metadata is stale (`InvalidMetadataException`).
pub fn means_stale_metadata(error: ErrorCode) -> bool {
    use ErrorCode::*;
    matches!(
        error,
        UnknownTopicOrPartition
            | LeaderNotAvailable
            | NotLeaderOrFollower
            | ReplicaNotAvailable
            | KafkaStorageError
            | FencedLeaderEpoch
            | ListenerNotFound
            | UnknownTopicId
            | InconsistentTopicId
            | NetworkException
    )
}

/// Returns whether the same records will be rejected again until a config changes
/// (`InvalidConfigurationException`, KIP-1050).
///
/// For `MESSAGE_TOO_LARGE` this applies once the batch cannot be split further.
pub fn is_config_error(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidRecord)
}

/// Returns whether a Produce request that failed with this error certainly appended nothing.
///
/// NOT_LEADER_OR_FOLLOWER does not qualify: a leader that loses leadership while acks=all is waiting returns
/// it after the append (KAFKA-13574). Source: REP-10, IDM-2; ours for the list.
pub fn is_rejected_before_append(error: ErrorCode) -> bool {
    use ErrorCode::*;
    matches!(
        error,
        CorruptMessage
            | MessageTooLarge
            | RecordListTooLarge
            | InvalidRecord
            | InvalidTimestamp
            | InvalidRequiredAcks
            | InvalidTopicException
            | NotEnoughReplicas
            | OutOfOrderSequenceNumber
            | InvalidProducerEpoch
            | UnknownProducerId
            | UnsupportedForMessageFormat
            | UnsupportedVersion
            | ConcurrentTransactions
            | InvalidTxnState
            | TransactionAbortable
            | TopicAuthorizationFailed
            | ClusterAuthorizationFailed
    )
}
