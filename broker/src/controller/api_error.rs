//! The rejection of an admin request.

use crate::wire::ErrorCode;

/// The reason why a request, or a part of it, is rejected: an error code and an error message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ApiError {
    pub(super) code: ErrorCode,
    pub(super) message: String,
}

impl ApiError {
    /// Creates a rejection with the given error code and message.
    pub(super) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        ApiError { code, message: message.into() }
    }
}
