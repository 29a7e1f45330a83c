//! Builds the dead letters of records that were rejected or have reached the delivery limit (KIP-1191).

use std::sync::Arc;

use bytes::Bytes;

use super::LeaderContext;
use super::fetch::read_while;
use super::window::{Discarded, Span};
use crate::config::{BrokerConfig, TopicConfig};
use crate::ids::Offset;
use crate::log::{Batch, BatchBuilder, HEADER_BYTES, batches};
use crate::share::{ShareGroupConfig, ShareKey};
use crate::tiered::StoreOperation;

/// An upper bound of the bytes that a record needs besides its key, its value and the texts of its headers.
const RECORD_OVERHEAD: usize = 64;

/// The key and the value of a record.
type Content = (Option<Vec<u8>>, Option<Vec<u8>>);

/// The topic to which a group's dead letters go.
pub(super) struct Destination {
    pub topic: Arc<str>,
    max_bytes: usize,
}

impl Destination {
    /// Returns a group's destination, or `None` if its dead letters are dropped: the name lacks the required prefix, the
    /// topic does not accept them, or it is missing and may not be created.
    pub fn of(
        config: &ShareGroupConfig,
        broker: &BrokerConfig,
        context: &LeaderContext<'_>,
    ) -> Option<Destination> {
        let topic = config.dead_letter_topic.clone()?;
        let broker = broker.with_overrides([context.image.broker_config(None)]);
        let configs = TopicConfig::resolve(&broker, context.image.topic_config(&topic)).ok()?;
        let accepts = match context.image.topic_id(&topic) {
            Some(_) => configs.accepts_dead_letters,
            None => broker.dead_letter_auto_create,
        };
        let max_bytes = usize::try_from(configs.max_message_bytes).ok()?;
        if accepts && topic.starts_with(&broker.dead_letter_prefix) {
            Some(Destination { topic, max_bytes })
        } else {
            None
        }
    }

    /// Builds the dead letters of some records. Returns batches that fit the topic, unless one record alone does not, each
    /// with the offsets that it covers.
    pub fn batches(
        &self,
        key: &ShareKey,
        discarded: &Discarded,
        config: &ShareGroupConfig,
        context: &LeaderContext<'_>,
    ) -> Vec<(Span, Bytes)> {
        let span = Span::from(&discarded.records);
        let source = if config.copies_dead_letters { read_source(key, span, context) } else { Vec::new() };
        let mut contents = source.iter().flat_map(|batch| self.contents(batch, span)).peekable();
        let mut batches = Vec::new();
        let mut batch = BatchBuilder::new();
        let mut first = span.first;
        let mut bytes = HEADER_BYTES;
        for offset in span.first..=span.last {
            let (record_key, value) = contents
                .next_if(|(content_offset, _)| *content_offset == offset)
                .map(|(_, content)| content)
                .unwrap_or_default();
            let headers = headers(key, offset, discarded, context);
            let texts = headers.iter().map(|(name, value)| name.len() + value.len());
            let size =
                RECORD_OVERHEAD + texts.chain(record_key.iter().chain(&value).map(Vec::len)).sum::<usize>();
            if bytes + size > self.max_bytes && !batch.is_empty() {
                let full = std::mem::replace(&mut batch, BatchBuilder::new());
                batches.push((Span::new(first, offset - 1), full.build()));
                first = offset;
                bytes = HEADER_BYTES;
            }
            let headers: Vec<_> =
                headers.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))).collect();
            batch.push(context.now.as_unix_ms(), record_key.as_deref(), value.as_deref(), &headers);
            bytes += size;
        }
        batches.push((Span::new(first, span.last), batch.build()));
        batches
    }

    /// Returns the keys and values of a batch's records within a span. A compressed batch gives none if it exceeds the
    /// topic's size limit when decompressed.
    fn contents(&self, batch: &Batch, span: Span) -> Vec<(Offset, Content)> {
        let copy = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
        let mut all = batch
            .map_records(|record| (record.offset, (copy(record.key), copy(record.value))))
            .unwrap_or_default();
        let bytes: usize =
            all.iter().flat_map(|(_, (key, value))| key.iter().chain(value)).map(Vec::len).sum();
        let is_copied =
            !batch.header.is_control() && (batch.header.compression() == 0 || bytes <= self.max_bytes);
        all.retain(|(offset, _)| is_copied && (span.first..=span.last).contains(offset));
        all
    }
}

/// Reads the batches with the records of a span, as far as they are still in the log.
///
/// Differs from Kafka: reading the source of a dead letter from the object store takes no time.
fn read_source(key: &ShareKey, span: Span, context: &LeaderContext<'_>) -> Vec<Batch> {
    let Ok(leader) = context.leader(&key.partition) else { return Vec::new() };
    let mut read = Vec::new();
    let mut next = span.first.max(leader.log.log_start_offset());
    while next <= span.last
        && leader.log.is_remote(next)
        && context.disk.object_store().is_some_and(|store| store.admit(StoreOperation::Read).is_ok())
        && let Some(remote) = context.replica.remote_log(&key.partition)
        && let Ok(found) = remote.read(next, 0, true, context.disk)
        && found.offsets.end > next
    {
        next = found.offsets.end;
        read.extend(batches(found.records).map_while(Result::ok));
    }
    let range = next.max(leader.log.local_log_start_offset())..leader.log.high_watermark();
    let local = read_while(&leader.log, range, context.disk, |_, next| next.header.base_offset <= span.last);
    read.extend(local.unwrap_or_default());
    read
}

/// Returns the headers of a dead letter. Those of the record are never copied.
fn headers(
    key: &ShareKey,
    offset: Offset,
    discarded: &Discarded,
    context: &LeaderContext<'_>,
) -> [(&'static str, String); 6] {
    let topic = context.image.topic(&key.partition.0).map(|topic| topic.name.to_string());
    let message = if discarded.is_rejected {
        "Offset rejected by client."
    } else {
        "Offset delivery count exceeded the threshold."
    };
    [
        ("__dlq.errors.topic", topic.unwrap_or_default()),
        ("__dlq.errors.partition", key.partition.1.to_string()),
        ("__dlq.errors.offset", offset.to_string()),
        ("__dlq.errors.group", key.group.to_string()),
        ("__dlq.errors.delivery.count", discarded.records.delivery_count.to_string()),
        ("__dlq.errors.message", message.to_owned()),
    ]
}
