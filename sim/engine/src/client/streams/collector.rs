//! Buffers output records for the producer (`RecordCollector`, `StreamsProducer`).

use std::collections::VecDeque;

use broker::time::Instant;
use plan::config::KeyHash;
use plan::history::{StreamEvent, TaskOutput, Value};
use streams::assignor::TaskId;
use streams::format::{Codec, RawRecord, key_bytes};
use streams::{Record, TopicId};

use super::Application;
use super::tasks::record_event;
use crate::client::{NewRecord, Producer, SendError};
use crate::host::Outputs;

/// The first connection id, distinct from those of the instance's other clients.
const CONNECTIONS: u64 = 1 << 60;

pub(super) struct RecordCollector {
    pub producer: Producer,
    /// The buffered records, each with its partition unless the producer chooses it.
    waiting: VecDeque<(Option<i32>, TaskOutput)>,
    /// Since when the first buffered record has waited for metadata or for buffer space.
    pub blocked_since: Option<Instant>,
    next_id: Value,
}

impl RecordCollector {
    /// Creates a collector. `name` is also the `transactional.id`; `number` identifies the producer in record
    /// ids.
    pub fn new(
        application: &Application,
        name: &str,
        number: u32,
        seed: u64,
        now: Instant,
    ) -> RecordCollector {
        let mut producer =
            Producer::new(application.producer.clone(), name, &application.bootstrap, seed, now);
        if application.config.is_exactly_once {
            producer = producer.transactional(name, application.transaction_version);
        }
        producer.set_first_connection_id(CONNECTIONS);
        RecordCollector {
            producer,
            waiting: VecDeque::new(),
            blocked_since: None,
            next_id: Value::new(number, 0),
        }
    }

    /// Buffers a record emitted by a task and returns its encoded form.
    pub fn collect(
        &mut self,
        application: &Application,
        task: TaskId,
        topic: TopicId,
        record: &Record,
    ) -> &RawRecord {
        let codec = &application.topology.topics[topic].codec;
        let raw = codec.encode(record);
        let partition = match codec {
            Codec::Changelog => Some(task.1),
            // The producer would hash the encoded key, which may include a window or the quotes of JSON.
            _ => key_bytes(&record.key.value)
                .filter(|key| {
                    record.key.window.is_some() || raw.key.as_ref().is_some_and(|encoded| encoded != key)
                })
                .map(|key| KeyHash::Murmur2.of(&key) % application.partitions[topic]),
        };
        self.waiting
            .push_back((partition.map(|number| number as i32), TaskOutput { task, topic, content: raw }));
        &self.waiting[self.waiting.len() - 1].1.content
    }

    /// Drops the buffered records.
    pub fn clear(&mut self) {
        self.waiting.clear();
        self.blocked_since = None;
    }

    /// Passes the buffered records to the producer, beginning a transaction if needed.
    ///
    /// # Errors
    ///
    /// Returns the error of the first record that the producer rejects; it and later records stay buffered.
    pub fn send(
        &mut self,
        application: &Application,
        now: Instant,
        out: &mut Outputs,
    ) -> Result<(), SendError> {
        let mut written = Vec::new();
        let mut result = Ok(());
        while let Some((partition, TaskOutput { topic, content, .. })) = self.waiting.front() {
            let RawRecord { key, value, timestamp } = content;
            self.producer.begin(out);
            let record = NewRecord {
                headers: None,
                id: self.next_id,
                timestamp_ms: *timestamp,
                key: key.as_deref(),
                value: value.as_deref(),
            };
            let sent = self.producer.send_to_partition(
                now,
                &application.topology.topics[*topic].name,
                *partition,
                record,
                out,
            );
            let is_blocked = matches!(sent, Err(SendError::NoMetadata | SendError::BufferFull));
            self.blocked_since = is_blocked.then(|| self.blocked_since.unwrap_or(now));
            if let Err(error) = sent {
                result = Err(error);
                break;
            }
            written.extend(self.waiting.pop_front().map(|(_, output)| (self.next_id, output)));
            self.next_id.0 += 1;
        }
        if !written.is_empty() {
            record_event(StreamEvent::Written(written), out);
        }
        result
    }
}
