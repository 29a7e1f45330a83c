//! What error codes mean to a client.

use broker::wire::ErrorCode;

pub(super) use crate::history::error_name;

/// Does this error say that the client's view of the cluster is old (`InvalidMetadataException`)?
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

/// Will the same records be refused again until somebody changes a setting (`InvalidConfigurationException`, KIP-1050)?
///
/// Differs from Kafka: a batch with `MESSAGE_TOO_LARGE` is not split first.
pub fn asks_for_other_settings(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidRecord)
}

/// Was a produce request that was refused so refused before anything was appended, for certain?
///
/// NOT_LEADER_OR_FOLLOWER is not among them: a leader that is deposed while acks=all waits answers so after the append
/// (KAFKA-13574). Source: REP-10, IDM-2; ours for the list.
pub fn refused_before_append(error: ErrorCode) -> bool {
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
