//! Filters that select the messages a fault applies to.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Target;
use crate::spec::{KeySpec, Kind, TableSpec, optional};
use crate::table::{Table, table};

/// A kind of message: the requests or responses of one Kafka API, such as `"AlterPartition response"`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The API's name ([`crate::Language::apis`]).
    pub api: String,
    /// The API's key.
    pub key: i16,
    /// Whether responses are meant, rather than requests.
    pub is_response: bool,
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.api, if self.is_response { "response" } else { "request" })
    }
}

table! {
    /// Holds matching messages, and those behind them on the connection, then delivers them in order.
    /// The type is the filter of [`super::FaultAction::Hold`] and [`super::FaultAction::Drop`]. Senders and receivers are
    /// those of the message itself: a response comes from the node that received the request.
    HOLD "hold" => struct MessageFilter {
        /// The kind of message, such as "AlterPartition response" or "Fetch request".
        message: Message = message() as Message;
        /// Senders of the message.
        from: Option<Target> = target() else None as Target, "any host";
        /// Receivers of the message.
        to: Option<Target> = target() else None as Target, "any host";
        /// Only the n-th matching message after the fault fires, counted from 1.
        nth: Option<u32> = small_int(1, u32::MAX) as Int, "every one";
        also AS;
    }
}

impl From<Message> for MessageFilter {
    /// Creates a filter that matches every message of this kind.
    fn from(message: Message) -> MessageFilter {
        MessageFilter { message, from: None, to: None, nth: None }
    }
}

/// The `as` key, which binds a name to the senders or receivers.
const AS: KeySpec = optional(
    "as",
    Kind::Text,
    "none",
    "A name by which later faults can refer to the senders (the receivers if no `from` is given): $name.",
);

/// The `drop` table, which has the same keys as [`HOLD`].
pub(crate) static DROP: Table<MessageFilter> = Table {
    spec: TableSpec {
        name: "drop",
        about: "The connection is reset instead of delivering a message of this kind.",
        keys: HOLD.spec.keys,
    },
    read: HOLD.read,
};

/// A Kafka error code.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KafkaError {
    /// Kafka's name of the error, such as `NOT_COORDINATOR`.
    pub name: String,
    /// The error's number in the protocol.
    pub code: i16,
}

table! {
    /// Answers requests of clients with an error code.
    ERROR_FAULT "error" => struct ErrorFault {
        /// The API of the requests, such as "Produce" or "OffsetCommit".
        request: Message = rejectable_request() as Text;
        /// Kafka's name of the error, such as NOT_COORDINATOR. Every partition of the request gets it.
        code: KafkaError = kafka_error() as Text;
        /// The clients that send the requests.
        from: Option<Target> = target() else None as Target, "any client";
        /// The brokers that receive the requests.
        to: Option<Target> = target() else None as Target, "any broker";
        /// Only requests with this client.id, which tells the external clients of `serve` apart.
        client_id: Option<String> = text() as Text, "any";
        /// Only the n-th matching request after the fault fires, counted from 1.
        nth: Option<u32> = small_int(1, u32::MAX) as Int, "every one";
        /// Whether the broker carries out the request before the client gets the error.
        applied: bool = boolean() as Bool, "false", false;
        rule error_fault_rules(&code, &applied);
    }
}

impl ErrorFault {
    /// Returns the filter for the requests that get the error, apart from their `client.id`.
    pub fn filter(&self) -> MessageFilter {
        MessageFilter {
            message: self.request.clone(),
            from: self.from.clone(),
            to: self.to.clone(),
            nth: self.nth,
        }
    }
}
