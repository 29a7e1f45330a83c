//! The body of `POST /sent`.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use plan::history::{ContentDigest, ReportedSend};
use serde::Deserialize;

/// The most characters of an error that are kept.
const MAX_ERROR_LENGTH: usize = 120;

/// Sends that an application has completed.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SentRequest {
    producer: String,
    #[serde(default)]
    encoding: Encoding,
    records: Vec<SentRecord>,
}

/// The encoding of keys and values.
#[derive(Deserialize, Default, Clone, Copy)]
#[serde(rename_all = "lowercase")]
enum Encoding {
    #[default]
    Utf8,
    Base64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SentRecord {
    topic: String,
    key: Option<String>,
    value: Option<String>,
    sequence: Option<u64>,
    error: Option<String>,
}

impl SentRequest {
    /// Returns the sends, or a message if a key or a value is not in the request's encoding.
    pub(super) fn sends(self) -> Result<Vec<ReportedSend>, String> {
        let producer: Arc<str> = self.producer.into();
        let mut sends = Vec::new();
        for (index, SentRecord { topic, key, value, sequence, error }) in self.records.into_iter().enumerate()
        {
            let decode = |name: &str, text: Option<String>| match self.encoding {
                Encoding::Utf8 => Ok(text.unwrap_or_default().into_bytes()),
                Encoding::Base64 => BASE64_STANDARD.decode(text.unwrap_or_default()).map_err(|error| {
                    format!("invalid body: expected base64 in records[{index}].{name}: {error}")
                }),
            };
            let content = ContentDigest::of(&topic, &decode("key", key)?, &decode("value", value)?);
            let error =
                error.map(|text| text.chars().take_while(|c| *c != '\n').take(MAX_ERROR_LENGTH).collect());
            sends.push(ReportedSend {
                producer: producer.clone(),
                topic: topic.into(),
                content,
                sequence,
                error,
            });
        }
        Ok(sends)
    }
}
