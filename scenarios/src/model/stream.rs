//! Stream applications, and the values of the records that they read.

use serde::{Deserialize, Serialize};

use super::{ConfigMap, Value};
use crate::catalogue::Section;
use crate::table::table;

const HANDLERS: &[&str] = &["shutdown_client", "replace_thread"];

table! {
    /// Kafka Streams applications, written in ksqlDB's SQL. Instance i of application s is the client s-i.
    STREAM "[[stream]]" => struct Stream {
        /// The `application.id`: the group id, and the prefix of instance and internal topic names.
        name: String = name() as Text;
        /// Number of instances.
        instances: Value<u32> = int_draw(1, 1_000) as IntDraw, "1", Value::Fixed(1);
        /// The SQL statements. Output topics are created unless the file declares them.
        sql: String = text() as Text;
        /// Whether instances are static, with their name as `group.instance.id`.
        /// They keep their tasks across a restart (KIP-345).
        is_static "static": bool = boolean() as Bool, "false", false;
        /// Whether an instance leaves its group on shutdown (KIP-812), instead of its session expiring.
        leaves_group: bool = boolean() as Bool, "false", false;
        /// What an instance does when its thread fails after timeouts (KIP-671): exit, or start a new thread.
        uncaught_exception_handler: ExceptionHandler = one_of(HANDLERS) as Word(HANDLERS),
            "shutdown_client", ExceptionHandler::ShutdownClient;
        /// Kafka configs of Kafka Streams and, without a prefix, of its consumers and producer.
        config: ConfigMap = stream_config() as Config(Section::Stream), "{}", ConfigMap::new();
        ..span
    }
}

/// The response of a `StreamsUncaughtExceptionHandler` (KIP-671).
///
/// Differs from Kafka: it applies only to timeouts. Any other error ends the instance, because a new thread
/// would get it again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExceptionHandler {
    /// The instance stops.
    #[default]
    ShutdownClient,
    /// A new thread joins the group.
    ReplaceThread,
}

impl ExceptionHandler {
    /// Returns whether the instance stops.
    pub fn shuts_down(&self) -> bool {
        *self == ExceptionHandler::ShutdownClient
    }
}

impl Stream {
    /// Returns whether the application uses transactions. If so, each instance's `transactional.id` is its
    /// name.
    pub fn is_exactly_once(&self) -> bool {
        is_exactly_once(&self.config)
    }
}

pub(crate) fn is_exactly_once(config: &ConfigMap) -> bool {
    config.get("processing.guarantee").is_some_and(|guarantee| guarantee == "exactly_once_v2")
}

/// One field of a producer's `values`, sampled for each record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Field {
    /// `"a"`, `["a", "b"]`: one of these values, chosen uniformly. A value in a list can be a list or a table.
    OneOf(Vec<serde_json::Value>),
    /// A sampled integer, such as `{ uniform = [1, 100] }`.
    Number(Value<u32>),
    /// `{ record = "timestamp" }`: the timestamp of the record, in milliseconds since the Unix epoch.
    Timestamp,
}
