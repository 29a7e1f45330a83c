//! Stream applications, and the values of the records that they read.

use serde::{Deserialize, Serialize};

use super::{ConfigMap, Value};
use crate::catalogue::Section;
use crate::table::table;

table! {
    /// Kafka Streams applications, written in ksqlDB's SQL. Instance number i of one called s is the client s-i.
    STREAM "[[stream]]" => struct Stream {
        /// `application.id`: its group, the name of its instances, and the beginning of the names of its internal topics.
        name: String = name() as Text;
        /// How many.
        instances: Value<u32> = int_draw(1, 1_000) as IntDraw, "1", Value::Fixed(1);
        /// Its statements. Topics that they write are created unless the file has them.
        sql: String = text() as Text;
        /// An instance that is shut down leaves its group (KIP-812); otherwise its tasks wait until its session is over.
        leaves_group: bool = boolean() as Bool, "false", false;
        /// Kafka configs: of Kafka Streams, and without a prefix of its consumers and its producer.
        config: ConfigMap = stream_config() as Config(Section::Stream), "{}", ConfigMap::new();
        ..span
    }
}

impl Stream {
    /// Does it work in transactions? Each instance's `transactional.id` is its name then.
    pub fn is_exactly_once(&self) -> bool {
        is_exactly_once(&self.config)
    }
}

pub(crate) fn is_exactly_once(config: &ConfigMap) -> bool {
    config.get("processing.guarantee").is_some_and(|guarantee| guarantee == "exactly_once_v2")
}

/// One field of a producer's `values`, drawn for each record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Field {
    /// `"a"`, `["a", "b"]`: texts, numbers or booleans, each as likely as the next.
    OneOf(Vec<serde_json::Value>),
    /// `{ uniform = [1, 100] }`.
    Number(Value<u32>),
}
