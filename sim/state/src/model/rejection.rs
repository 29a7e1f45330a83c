//! The errors with which a broker rejects the content of a batch.

/// An error with which a broker rejects the content of a batch.
#[derive(Debug, Clone, Copy)]
pub enum Rejection {
    MessageTooLarge,
    RecordListTooLarge,
    InvalidTimestamp,
    InvalidRecord,
}

impl Rejection {
    /// Every rejection.
    pub const ALL: [Rejection; 4] = [
        Rejection::MessageTooLarge,
        Rejection::RecordListTooLarge,
        Rejection::InvalidTimestamp,
        Rejection::InvalidRecord,
    ];

    /// Returns the rejection with this name in Kafka's protocol, if it is one.
    pub fn of(error: &str) -> Option<Rejection> {
        match error {
            "MESSAGE_TOO_LARGE" => Some(Rejection::MessageTooLarge),
            "RECORD_LIST_TOO_LARGE" => Some(Rejection::RecordListTooLarge),
            "INVALID_TIMESTAMP" => Some(Rejection::InvalidTimestamp),
            "INVALID_RECORD" => Some(Rejection::InvalidRecord),
            _ => None,
        }
    }
}
