//! Numbers the records of Produce requests, and matches responses with them.
//!
//! A record is a retry if an earlier one with the same timestamp, key and value has failed or got no response.
//! Most clients keep the timestamp when they retry, but may put the record into another batch. KafkaJS sets new
//! timestamps, so its retries are recognised only if they have a sequence number.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{ProducerEpoch, ProducerId, TopicPartition};
use broker::log::{Batch, Record};
use broker::wire::ErrorCode;
use broker::wire::messages::{ProduceRequest, ProduceResponse};

use super::TopicNames;
use crate::history::{Acks, ExternalEvent, ExternalProducer, SentBatch, error_name};

/// How many batches of an idempotent producer are remembered: more than the five that can be in flight.
const RECENT_BATCHES: usize = 16;

/// A batch without a response.
#[derive(Debug)]
pub(super) struct InFlightBatch {
    pub sent: Arc<SentBatch>,
    batch: Batch,
}

#[derive(Debug)]
struct Producer {
    identity: Arc<ExternalProducer>,
    next_record: i64,
    /// The numbers of the records that have failed and were not sent again, by digest.
    failed: BTreeMap<[u8; 16], VecDeque<i64>>,
    /// The last batches of an idempotent producer.
    recent: VecDeque<RecentBatch>,
}

#[derive(Debug)]
struct RecentBatch {
    /// The producer epoch and the base sequence.
    sequence: (ProducerEpoch, i32),
    sent: Arc<SentBatch>,
    /// The records, until they are acknowledged.
    unacknowledged: Option<Batch>,
}

impl RecentBatch {
    /// Returns whether a batch has the same keys and values.
    fn has_records_of(&self, batch: &Batch) -> bool {
        let contents = |batch: &Batch| batch.map_records(|record| digest(0, record));
        self.sent.crc == batch.header.crc
            || self.unacknowledged.as_ref().is_some_and(|own| contents(own) == contents(batch))
    }
}

#[derive(Debug, Default)]
pub(super) struct Producers {
    numbers: VecMap<(Arc<str>, TopicPartition, ProducerId, i16), usize>,
    all: Vec<Producer>,
}

fn digest(timestamp: i64, record: &Record<'_>) -> [u8; 16] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&timestamp.to_be_bytes());
    for part in [record.key, record.value] {
        hasher.update(&part.map_or(-1, |bytes| bytes.len() as i64).to_be_bytes());
        hasher.update(part.unwrap_or_default());
    }
    let mut digest = [0; 16];
    hasher.finalize_xof().fill(&mut digest);
    digest
}

fn digests(batch: &Batch) -> Option<Vec<[u8; 16]>> {
    batch.map_records(|record| digest(record.timestamp, record))
}

impl Producer {
    /// Returns the numbers of a batch's records, and whether any of them had failed before.
    fn number_records(&mut self, batch: &Batch) -> (Vec<Range<i64>>, bool) {
        let (first_new, count) = (self.next_record, i64::from(batch.header.record_count));
        let digests = if self.failed.is_empty() { None } else { digests(batch) };
        let Some(digests) = digests else {
            self.next_record += count;
            return (Vec::from_iter(std::iter::once(first_new..self.next_record)), false);
        };
        let mut runs: Vec<Range<i64>> = Vec::new();
        for digest in digests {
            let number = self.take_failed(digest).unwrap_or_else(|| {
                self.next_record += 1;
                self.next_record - 1
            });
            match runs.last_mut().filter(|run| run.end == number) {
                Some(run) => run.end += 1,
                None => runs.push(number..number + 1),
            }
        }
        (runs, self.next_record - first_new < count)
    }

    fn take_failed(&mut self, digest: [u8; 16]) -> Option<i64> {
        let numbers = self.failed.get_mut(&digest)?;
        let number = numbers.pop_front();
        if numbers.is_empty() {
            self.failed.remove(&digest);
        }
        number
    }

    fn send(&mut self, batch: &Batch, connection: u64) -> Arc<SentBatch> {
        let (sequence, crc) = ((batch.header.producer_epoch, batch.header.base_sequence), batch.header.crc);
        let earlier = self.recent.iter().rfind(|other| other.sequence == sequence);
        let is_new_sequence = earlier.is_none();
        if let Some(RecentBatch { sent: same, .. }) = earlier.filter(|other| other.has_records_of(batch)) {
            let is_retried = |number: &i64| same.records.iter().any(|run| run.contains(number));
            self.failed.values_mut().for_each(|numbers| numbers.retain(|number| !is_retried(number)));
            self.failed.retain(|_, numbers| !numbers.is_empty());
            return Arc::new(SentBatch { connection, crc, ..SentBatch::clone(same) });
        }
        let (records, is_retry) = self.number_records(batch);
        let is_renumbered = is_retry && self.identity.is_idempotent && is_new_sequence;
        let producer = self.identity.clone();
        let sent = Arc::new(SentBatch { producer, crc, records, is_renumbered, connection });
        if self.identity.is_idempotent {
            self.recent.drain(..self.recent.len().saturating_sub(RECENT_BATCHES - 1));
            self.recent.push_back(RecentBatch {
                sequence,
                sent: sent.clone(),
                unacknowledged: Some(batch.clone()),
            });
        }
        sent
    }
}

impl Producers {
    /// Returns the batches of a request. Those that a broker cannot append are left out.
    pub(super) fn on_request(
        &mut self,
        client: &Arc<str>,
        connection: u64,
        request: &ProduceRequest,
        topics: &TopicNames,
    ) -> Vec<InFlightBatch> {
        let data = request.topic_data.iter().flat_map(|topic| {
            topic.partition_data.iter().filter_map(|data| {
                let batch = Batch::parse(data.records.as_ref()?).ok()?;
                Some((topics.partition(&topic.name, topic.topic_id, data.index)?, batch))
            })
        });
        let data = data.filter(|(_, batch)| batch.header.record_count > 0);
        data.map(|(partition, batch)| {
            let producer = self.producer(client, partition, &batch, request.acks);
            InFlightBatch { sent: producer.send(&batch, connection), batch }
        })
        .collect()
    }

    fn producer(
        &mut self,
        client: &Arc<str>,
        partition: TopicPartition,
        batch: &Batch,
        acks: i16,
    ) -> &mut Producer {
        let key = (client.clone(), partition.clone(), batch.header.producer_id, acks);
        let number = *self.numbers.entry(key).or_insert(self.all.len());
        if number == self.all.len() {
            let acks = match acks {
                0 => Acks::None,
                1 => Acks::Leader,
                _ => Acks::All,
            };
            let (client, is_idempotent) = (client.clone(), batch.header.has_producer());
            let identity = ExternalProducer { number: number as u32, client, partition, acks, is_idempotent };
            let (failed, recent) = Default::default();
            self.all.push(Producer { identity: Arc::new(identity), next_record: 0, failed, recent });
        }
        &mut self.all[number]
    }

    /// Returns the result of each batch of a request.
    pub(super) fn on_response(
        &mut self,
        sent: Vec<InFlightBatch>,
        response: &ProduceResponse,
        topics: &TopicNames,
    ) -> Vec<ExternalEvent> {
        let results = response.responses.iter().flat_map(|topic| {
            topic
                .partition_responses
                .iter()
                .filter_map(|one| Some((topics.partition(&topic.name, topic.topic_id, one.index)?, one)))
        });
        let mut results: VecMap<_, _> = results.collect();
        let result_of = |batch: InFlightBatch| match results.remove(&batch.sent.producer.partition) {
            Some(one) if one.error_code == 0 => {
                let recent = self.all[batch.sent.producer.number as usize].recent.iter_mut();
                recent
                    .filter(|one| one.sent.records == batch.sent.records)
                    .for_each(|one| one.unacknowledged = None);
                ExternalEvent::Acked { batch: batch.sent, base_offset: one.base_offset }
            }
            other => self.fail(batch, other.and_then(|one| ErrorCode::try_from_code(one.error_code))),
        };
        sent.into_iter().map(result_of).collect()
    }

    /// Records that a batch got an error, or no response, so that its records may be sent again.
    pub(super) fn fail(&mut self, failed: InFlightBatch, error: Option<ErrorCode>) -> ExternalEvent {
        let InFlightBatch { sent, batch } = failed;
        // A transaction that is repeated after its abort writes new records.
        if !batch.header.is_transactional() {
            let producer = &mut self.all[sent.producer.number as usize];
            let numbers = sent.records.iter().cloned().flatten();
            for (digest, number) in digests(&batch).into_iter().flatten().zip(numbers) {
                producer.failed.entry(digest).or_default().push_back(number);
            }
        }
        ExternalEvent::Failed { batch: sent, error: error.map(error_name) }
    }
}
