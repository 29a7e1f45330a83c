//! A workload that produces records with unique ids at a fixed rate.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use broker::IdleTimers;
use broker::defects::DefectSet;
use broker::io::{Address, Disk, Effect, ExitReason, Input};
use broker::time::{Duration, Instant, earliest};
use broker::timing::Periodic;
use broker::wire::ClientError;
use bytes::Bytes;
use plan::history::{HistoryEvent, Value};
use plan::seed::{ChaCha8Rng, Seed};
use plan::{PlannedTransactions, ProducerExit, random_json_value};
use rand::Rng;
use scenarios::model::{ClientLibrary, Field, Ppm, RecordTemplate, Timestamps};

use super::gauge::Gauge;
use super::keys::{KeySampler, Keys};
use super::text_records::TextRecord;
use super::transactions::{Checkpoint, Transactions, blocked_call};
use crate::client::{NewRecord, Producer, ProducerConfig, SendError, TransactionStage};
use crate::host::{Boot, Machine, Outputs, Program};
use crate::world::{Leaders, StartError};

/// The program of a producer machine.
///
/// A record's value is its id in eight bytes, big-endian, followed by zeros. `ShutdownRequested` stops the
/// workload: the records already sent complete, and then [`Gauge::is_done`] is true.
#[derive(Debug, Clone)]
pub struct ProduceLoad {
    /// The name of the client, which is its default `client.id`.
    pub name: String,
    /// The workload's number, unique among the producers of a run; part of its record ids.
    pub number: u32,
    /// `bootstrap.servers`.
    pub bootstrap: Vec<Address>,
    /// The client library to imitate.
    pub library: ClientLibrary,
    /// Settings of the producer.
    pub config: ProducerConfig,
    /// The known bugs that are deliberately enabled in the client.
    pub defects: DefectSet,
    /// The topic to write to.
    pub topic: Arc<str>,
    /// Whether the producer asks brokers to create the topic while it is missing.
    pub creates_topic: bool,
    /// Whether the scenario deletes the topic.
    pub is_topic_deleted: bool,
    /// The topic's number of partitions, unless the scenario changes it.
    pub partitions: Option<i32>,
    /// The interval between two records; zero means as fast as `max.in.flight.requests.per.connection` and
    /// `buffer.memory` allow.
    pub interval: Duration,
    /// The distribution of record keys.
    pub keys: Keys,
    /// The text of keys, with `{n}` for the number of the key; `None`: `k{n}`.
    pub key_format: Option<String>,
    /// The minimum and maximum value size, inclusive; at least 8 bytes, for the id.
    pub value_bytes: (u32, u32),
    /// If set, values are JSON objects with these fields instead.
    pub values: Option<BTreeMap<String, Field>>,
    /// The records to send in turn, if any. They have their ids as text.
    pub templates: Vec<RecordTemplate>,
    /// Whether other records have their ids as text too, because a real application reads them.
    pub has_text_ids: bool,
    /// The fraction of records that are tombstones.
    pub tombstones: Option<Ppm>,
    /// How timestamps differ from the machine's clock.
    pub timestamps: Option<Timestamps>,
    /// The number of records after which the producer stops, counted again after each restart; `None`: no
    /// limit.
    pub total: Option<u64>,
    /// Whether failed records are sent again as new records with the same key, like an application that
    /// treats a timeout as a failure.
    pub resends: bool,
    /// How the process ends; `None`: it flushes and stays idle.
    pub exit: Option<ProducerExit>,
    /// When transactions are committed, if the producer has a `transactional.id`.
    pub transactions: Option<PlannedTransactions>,
    /// The checkpoint that all incarnations share.
    pub checkpoint: Checkpoint,
    /// The earliest time of the first record, by the machine's own clock.
    pub start_at: Instant,
    /// The progress counters that the run reads.
    pub gauge: Gauge,
}

/// Above one record in this interval, the application sends the records of each interval together. Source: ours.
const BURST_INTERVAL: Duration = Duration::from_millis(1);

impl ProduceLoad {
    fn sends_bursts(&self) -> bool {
        !self.interval.is_zero() && self.interval < BURST_INTERVAL
    }

    /// Returns whether records that are sent together differ only in their ids.
    fn has_uniform_records(&self) -> bool {
        let has_fixed_size = self.value_bytes.0 >= self.value_bytes.1;
        let has_content = self.values.is_some() || !self.templates.is_empty() || self.has_text_ids;
        let has_timestamp_jitter =
            self.timestamps.as_ref().is_some_and(|timestamps| timestamps.jitter.0 != 0);
        self.keys == Keys::None
            && has_fixed_size
            && !has_content
            && self.tombstones.is_none()
            && !has_timestamp_jitter
    }

    /// Returns a record with its id as text, if the load has such records. `json` is its value, if it has `values`.
    fn text_record(&self, record: &Pending, json: Option<&[u8]>) -> Option<TextRecord> {
        if !self.templates.is_empty() {
            return Some(TextRecord::of_templates(record.id, &self.templates));
        }
        self.has_text_ids.then(|| match json {
            Some(object) => TextRecord::of_json(record.id, object),
            None => TextRecord::of_size(record.id, record.value_bytes),
        })
    }

    /// Returns the producer number for one incarnation, so that no two producers of a run send the same
    /// value. `None` if it does not fit into a [`Value`].
    pub fn producer_number(&self, incarnation: u32) -> Option<u32> {
        Value::producer_number(self.number, incarnation)
    }
}

impl Program for ProduceLoad {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let number = self.producer_number(boot.incarnation).ok_or_else(|| StartError::TooManyRestarts {
            client: self.name.clone(),
            incarnation: boot.incarnation,
        })?;
        let mut producer =
            Producer::new(self.config.clone(), &self.name, &self.bootstrap, boot.seed, boot.now);
        producer.set_library(self.library);
        producer.set_timing(boot.timing);
        if self.library.is_librdkafka() {
            producer.use_queue_limits();
            if let Some(count) = self.partitions {
                producer.assume_partitions(count);
            }
            if self.is_topic_deleted {
                producer.expect_deletion(&self.topic, boot.now);
            }
        }
        producer.enable_defects(&self.defects);
        producer.allow_topic_creation(self.creates_topic);
        producer.add_topic(&self.topic);
        self.gauge.set_done(false);
        if let (Some(id), Some(settings)) = (&self.config.transactional_id, self.transactions) {
            producer = producer.transactional(id, settings.version);
        }
        let start = |settings| {
            Transactions::start(settings, self.checkpoint.clone(), boot.timing, &mut producer, boot.out)
        };
        let first_send = boot.timing.in_startup(Periodic::Send, self.interval, boot.now).unwrap_or(boot.now);
        let mut machine = ProduceMachine {
            transactions: self.transactions.map(start),
            producer,
            number,
            keys: KeySampler::new(&self.keys).with_format(self.key_format.clone()),
            rng: Seed(boot.seed).stream("workload/produce"),
            count: 0,
            next_at: self.start_at.max(first_send),
            held: Range::default(),
            pending: None,
            keys_of: BTreeMap::new(),
            to_resend: VecDeque::new(),
            value: Vec::new(),
            is_stopped: false,
            wall_clock_lag: Duration::ZERO,
            load: self.clone(),
        };
        machine.advance(boot.now, boot.out);
        Ok(Box::new(machine))
    }
}

/// A record that the producer has not accepted yet.
struct Pending {
    id: Value,
    /// The failed record that this one replaces.
    original: Option<Value>,
    key: Option<Bytes>,
    value_bytes: usize,
    is_tombstone: bool,
    since: Instant,
    /// How long before `since` it would have been sent, if records are batched under steady load.
    held_for: Duration,
    /// Whether `send` has found no metadata for it.
    awaits_metadata: bool,
}

struct ProduceMachine {
    load: ProduceLoad,
    producer: Producer,
    transactions: Option<Transactions>,
    number: u32,
    keys: KeySampler,
    rng: ChaCha8Rng,
    count: u64,
    next_at: Instant,
    /// The records of this period are sent together at its end.
    held: Range<Instant>,
    /// The record on which the application is blocked in `send`, if any.
    pending: Option<Pending>,
    /// The key and tombstone flag of each record in flight, kept if failed records are resent.
    keys_of: BTreeMap<Value, (Option<Bytes>, bool)>,
    /// The failed records that must be resent.
    to_resend: VecDeque<Value>,
    /// The buffer for record values, reused for every record.
    value: Vec<u8>,
    is_stopped: bool,
    wall_clock_lag: Duration,
}

impl ProduceMachine {
    /// Passes the records that are due to the producer and lets it send them.
    fn advance(&mut self, now: Instant, out: &mut Outputs) {
        self.handle_transaction_outcome(now, out);
        // After a pause, the records that are due belong to the next transaction.
        if let Some(transactions) = &mut self.transactions {
            transactions.commit_if_due(false, &mut self.producer, now, out);
        }
        while self.may_send()
            && let Some(record) =
                self.pending.take().or_else(|| self.next_resend(now)).or_else(|| self.next_record(now))
        {
            if !self.try_send(record, now, out) {
                break;
            }
        }
        let is_at_end = self.is_at_end();
        if is_at_end && self.load.exit == Some(ProducerExit::WithoutFlush) {
            return self.exit(ExitReason::ControlledShutdown, out);
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.commit_if_due(is_at_end, &mut self.producer, now, out);
        }
        // An application that sends failed records again needs its producer until the last one is
        // acknowledged.
        let may_resend = self.load.resends && !self.is_stopped && !self.producer.is_idle();
        if self.is_at_end() && !may_resend {
            self.producer.close();
        }
        self.producer.pump(now, out);
        self.handle_transaction_outcome(now, out);
        let stage = self.producer.transaction();
        let is_done = is_at_end
            && self.producer.is_idle()
            && matches!(stage, None | Some(TransactionStage::Starting | TransactionStage::Ready));
        self.load.gauge.set_done(is_done);
        if self.producer.has_timed_out() {
            self.exit(blocked_call(), out);
        } else if stage == Some(TransactionStage::Fenced) {
            self.exit(ExitReason::client(self.producer.fatal_error()), out);
        } else if is_done && self.is_stopped && self.load.exit.is_some() {
            self.exit(ExitReason::ControlledShutdown, out);
        }
    }

    fn exit(&self, reason: ExitReason, out: &mut Outputs) {
        self.load.gauge.set_done(true);
        out.effects.push(Effect::Halt { reason });
    }

    fn handle_transaction_outcome(&mut self, now: Instant, out: &mut Outputs) {
        if let Some(transactions) = &mut self.transactions {
            transactions.handle_outcome(&mut self.producer, now, out);
        }
    }

    fn may_send(&self) -> bool {
        self.transactions.as_ref().is_none_or(|transactions| transactions.accepts_records(&self.producer))
    }

    fn is_at_end(&self) -> bool {
        let is_complete = self.load.total.is_some_and(|total| self.count >= total);
        self.pending.is_none() && (self.is_stopped || is_complete)
    }

    /// Takes the next failed record and returns its replacement.
    fn next_resend(&mut self, now: Instant) -> Option<Pending> {
        let original = self.to_resend.pop_front()?;
        let (key, is_tombstone) = self.keys_of.remove(&original).unwrap_or_default();
        let id = Value::new(self.number, self.count);
        self.count += 1;
        Some(Pending {
            awaits_metadata: false,
            id,
            original: Some(original),
            key,
            value_bytes: 8,
            is_tombstone,
            since: now,
            held_for: Duration::ZERO,
        })
    }

    /// Handles the producer's acknowledgements and failures.
    fn handle_outcomes(&mut self, events: &[HistoryEvent]) {
        for event in events {
            match event {
                HistoryEvent::Failed { values, .. } => self.to_resend.extend(values),
                HistoryEvent::Acked { values, .. } => {
                    for value in values.iter() {
                        self.keys_of.remove(value);
                    }
                }
                _ => {}
            }
        }
    }

    /// Returns when the application creates the next record.
    fn created_at(&self) -> Instant {
        let step = if self.load.sends_bursts() { BURST_INTERVAL.as_micros() as u64 } else { 1 };
        Instant(self.next_at.0.next_multiple_of(step))
    }

    /// Returns when the next record is sent.
    fn due_at(&self) -> Instant {
        let created_at = self.created_at();
        if self.held.contains(&created_at) { self.held.end } else { created_at }
    }

    /// Returns how many further records are due that can be sent as copies of the last one. Those of an application
    /// that tracks each record, for a transaction or to resend it, cannot.
    fn due_copies(&self, now: Instant) -> u64 {
        let load = &self.load;
        let is_tracked = load.resends || self.transactions.is_some();
        let can_copy = load.sends_bursts() && load.has_uniform_records() && !is_tracked;
        if !can_copy || self.is_at_end() || self.created_at() > now {
            return 0;
        }
        let burst_at = now.0 - now.0 % BURST_INTERVAL.as_micros() as u64;
        let due = (burst_at - self.next_at.0) / load.interval.as_micros() as u64 + 1;
        due.min(load.total.map_or(u64::MAX, |total| total - self.count))
    }

    /// Generates the next record, if one is due.
    fn next_record(&mut self, now: Instant) -> Option<Pending> {
        if self.is_at_end() || self.due_at() > now {
            return None;
        }
        let held_for =
            if self.created_at() < self.held.end { now - self.created_at() } else { Duration::ZERO };
        if self.load.interval.is_zero() {
            if self.producer.is_saturated(&self.load.topic) || self.producer.check_queue().is_err() {
                return None;
            }
        } else {
            self.next_at += self.load.interval;
        }
        let id = Value::new(self.number, self.count);
        self.count += 1;
        let (min, max) = self.load.value_bytes;
        let min = min.max(8);
        let value_bytes = self.rng.gen_range(min..=max.max(min)) as usize;
        let key = self.keys.next(&mut self.rng);
        let since = now;
        let is_tombstone =
            self.load.tombstones.is_some_and(|fraction| self.rng.gen_range(0..Ppm::ONE.0) < fraction.0);
        Some(Pending {
            id,
            original: None,
            key,
            value_bytes,
            is_tombstone,
            since,
            held_for,
            awaits_metadata: false,
        })
    }

    /// Returns a record timestamp in milliseconds since 1970; never negative, because producers reject that.
    fn timestamp_ms(&mut self, now: Instant) -> i64 {
        let Some(Timestamps { behind, ahead, jitter }) = self.load.timestamps else {
            return now.wall_clock_ms(self.wall_clock_lag);
        };
        let earlier = behind.0 / 1_000 + self.rng.gen_range(0..=jitter.0 / 1_000);
        (now.wall_clock_ms(self.wall_clock_lag) + (ahead.0 / 1_000) as i64 - earlier as i64).max(0)
    }

    /// Passes a record to the producer. Returns `false` if the application is now blocked.
    fn try_send(&mut self, mut record: Pending, now: Instant, out: &mut Outputs) -> bool {
        if let Some(transactions) = &mut self.transactions {
            transactions.begin(&mut self.producer, now, out);
        }
        let created_at = now.saturating_sub(record.held_for);
        let timestamp_ms = self.timestamp_ms(created_at);
        self.producer.held_for = record.held_for;
        // After the id the buffer only ever contains zeros.
        self.value.resize(record.value_bytes, 0);
        self.value[..8].copy_from_slice(&record.id.0.to_be_bytes());
        let history_len = out.history.len();
        let json =
            self.load.values.as_ref().map(|fields| random_json_value(fields, timestamp_ms, &mut self.rng));
        let value = Some(json.as_deref().unwrap_or(&self.value));
        let mut new =
            NewRecord { id: record.id, timestamp_ms, key: record.key.as_deref(), value, headers: None };
        let text = self.load.text_record(&record, json.as_deref());
        let mut headers = Vec::new();
        if let Some(text) = &text {
            headers
                .extend(text.headers.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))));
            new.key = text.key.as_deref().or(new.key);
            new.value = Some(&text.value);
            new.headers = Some(&headers);
        }
        if record.is_tombstone {
            new.value = None;
        }
        let sent = self
            .producer
            .check_queue()
            .and_then(|()| self.producer.send_record(now, &self.load.topic, new, out));
        let due = if sent.is_ok() && record.since == now { self.due_copies(created_at) } else { 0 };
        let copies = if due > 0 { self.producer.repeat_record(new, due, out) } else { 0 };
        self.count += copies;
        self.next_at += self.load.interval * copies as u32;
        let is_blocked = sent.as_ref().is_err_and(|refusal| refusal.would_block());
        if is_blocked && !self.is_stopped && now - record.since < self.load.config.max_block {
            if matches!(sent, Err(SendError::NoMetadata))
                && !std::mem::replace(&mut record.awaits_metadata, true)
            {
                out.history.push(HistoryEvent::AwaitsMetadata);
            }
            self.pending = Some(record);
            return false;
        }
        if record.since < now {
            out.history.insert(history_len, HistoryEvent::Blocked { time: now - record.since });
        }
        match sent {
            Ok(_) => {
                self.load.gauge.count_accepted(1 + copies);
                if let Some(original) = record.original {
                    out.history.push(HistoryEvent::SentAgain { value: record.id, original });
                }
                if self.load.resends {
                    self.keys_of.insert(record.id, (record.key, record.is_tombstone));
                }
            }
            Err(refusal) => {
                self.load.gauge.count_refused();
                // A stopping application does not wait for the outcome.
                if !is_blocked || !self.is_stopped {
                    out.history.push(self.refused(record.id, refusal));
                }
            }
        }
        // A blocked application does not make up for the time that it lost.
        if !self.load.interval.is_zero() && record.since < now {
            self.next_at = self.next_at.max(now);
        }
        true
    }
}

impl ProduceMachine {
    /// Returns the history event for a record that the producer rejected.
    fn refused(&self, value: Value, refusal: SendError) -> HistoryEvent {
        let config = &self.load.config;
        let blocked = || format!("max.block.ms={}", config.max_block.as_millis());
        let (error, setting) = match refusal {
            SendError::BufferFull => (ClientError::BufferExhausted, blocked()),
            SendError::QueueFull { .. } => (ClientError::QueueFull, refusal.to_string()),
            SendError::NoMetadata => (ClientError::Timeout, blocked()),
            SendError::RecordTooLarge { max, .. } if max < u64::from(config.max_request_size) => {
                (ClientError::RecordTooLarge, format!("buffer.memory={max}"))
            }
            SendError::RecordTooLarge { max, .. } => {
                (ClientError::RecordTooLarge, format!("max.request.size={max}"))
            }
            SendError::NoTransaction | SendError::Closed => (ClientError::IllegalState, refusal.to_string()),
        };
        let bytes =
            if let SendError::RecordTooLarge { size, .. } = refusal { Some(size as u64) } else { None };
        HistoryEvent::Refused { topic: self.load.topic.clone(), value, error, setting, bytes }
    }
}

impl Machine for ProduceMachine {
    fn buffered_records(&self) -> Vec<Value> {
        self.producer.unsent_records()
    }

    fn set_wall_clock_lag(&mut self, behind: Duration) {
        self.wall_clock_lag = behind;
    }

    fn step(&mut self, now: Instant, input: Input, _disk: &mut dyn Disk, out: &mut Outputs) {
        let history_len = out.history.len();
        match input {
            Input::ShutdownRequested => self.is_stopped = true,
            other => self.producer.step(now, other, out),
        }
        if self.load.resends && !self.is_stopped {
            self.handle_outcomes(&out.history[history_len..]);
        }
        self.advance(now, out);
    }

    fn next_deadline(&self) -> Option<Instant> {
        let send_at = if !self.may_send() {
            None
        } else {
            match &self.pending {
                Some(record) => Some(record.since + self.load.config.max_block),
                None if self.is_at_end() => None,
                // At full speed, responses drive the next records.
                None if self.load.interval.is_zero() => (self.count == 0).then_some(self.next_at),
                None => Some(self.due_at()),
            }
        };
        let commit =
            self.transactions.as_ref().and_then(|transactions| transactions.next_deadline(&self.producer));
        earliest(earliest(send_at, commit), self.producer.next_deadline())
    }

    fn idle_timers(&mut self, idle: &mut IdleTimers) {
        let remaining = self.load.total.map(|total| total.saturating_sub(self.count));
        let interval_us = self.load.interval.as_micros() as u64;
        let end =
            remaining.map(|count| Instant(self.next_at.0.saturating_add(count.saturating_mul(interval_us))));
        idle.change(end, || !self.is_at_end());
    }

    /// A producer with outdated metadata must find that out with one record, not with a batch.
    fn is_steady(&self, now: Instant, leaders: &Leaders) -> bool {
        let mut of_topic = leaders.iter().filter(|(partition, _)| partition.topic == self.load.topic);
        self.pending.is_none()
            && self.producer.is_answered(now)
            && (self.is_at_end()
                || of_topic.all(|(partition, leader)| self.producer.leader(partition) == Some(*leader)))
    }

    fn hold_records(&mut self, period: Range<Instant>) -> bool {
        self.held = period;
        !self.is_at_end()
    }
}

#[cfg(test)]
mod tests {
    use broker::MemoryDisk;
    use broker::wire::messages::ProduceResponse;
    use broker::wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
    use broker::wire::{ErrorCode, Request};

    use super::*;
    use crate::client::testing::{Client, FakeCluster, ReceivedRequest, TOPIC_ID, bootstrap, topic};

    /// A machine on a disk that it does not use.
    struct OnHost(Box<dyn Machine>);

    impl Client for OnHost {
        fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
            self.0.step(now, input, &mut MemoryDisk::new(), out);
        }
        fn next_deadline(&self) -> Option<Instant> {
            self.0.next_deadline()
        }
    }

    fn load(configs: &[(&str, &str)], interval_ms: u64) -> ProduceLoad {
        let configs: BTreeMap<_, _> = configs.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
        ProduceLoad {
            creates_topic: false,
            is_topic_deleted: false,
            partitions: None,
            library: ClientLibrary::Java,
            tombstones: None,
            values: None,
            templates: Vec::new(),
            has_text_ids: false,
            timestamps: None,
            name: "p-0".to_string(),
            number: 2,
            bootstrap: bootstrap(),
            config: ProducerConfig::from_map(&configs).unwrap(),
            defects: DefectSet::none(),
            topic: topic(),
            interval: Duration::from_millis(interval_ms),
            keys: Keys::None,
            key_format: None,
            value_bytes: (8, 40),
            total: None,
            resends: false,
            exit: None,
            transactions: None,
            checkpoint: Default::default(),
            start_at: Instant(2_000_000),
            gauge: Gauge::default(),
        }
    }

    fn boot_at(load: &ProduceLoad, is_topic_known: bool) -> FakeCluster<OnHost> {
        let mut disk = MemoryDisk::new();
        let mut out = Outputs::default();
        let now = Instant(1_000_000);
        let machine = load
            .boot(Boot {
                timing: Default::default(),
                wall_clock_lag: Default::default(),
                now,
                disk: &mut disk,
                seed: 9,
                incarnation: 1,
                out: &mut out,
            })
            .unwrap();
        let mut cluster = FakeCluster::unstarted(OnHost(machine));
        cluster.is_topic_known = is_topic_known;
        cluster.apply_outputs(out);
        cluster
    }

    fn boot(load: &ProduceLoad) -> FakeCluster<OnHost> {
        boot_at(load, true)
    }

    fn accept(cluster: &mut FakeCluster<OnHost>, received: &ReceivedRequest, error: i16) {
        assert!(matches!(received.request, Request::Produce(_)));
        let partition = PartitionProduceResponse::default().with_error_code(error).with_base_offset(0);
        let topic =
            TopicProduceResponse::default().with_topic_id(TOPIC_ID).with_partition_responses(vec![partition]);
        cluster.respond(received, ProduceResponse::default().with_responses(vec![topic]));
    }

    fn sent(cluster: &FakeCluster<OnHost>) -> Vec<Value> {
        let value = |event: &HistoryEvent| match event {
            HistoryEvent::Sent { values, .. } => Some(values.iter()),
            _ => None,
        };
        cluster.history.iter().filter_map(value).flatten().collect()
    }

    /// Returns the number of `Sent` events of 20 ms at 50,000 records/s, and the batches of the first requests.
    fn bursts(load: ProduceLoad) -> (usize, Vec<Value>, Vec<Option<Bytes>>) {
        let load = ProduceLoad {
            interval: Duration::from_micros(20),
            value_bytes: (100, 100),
            total: Some(990),
            ..load
        };
        let mut cluster = boot(&load);
        cluster.advance(Duration::from_millis(1_030));
        let events =
            cluster.history.iter().filter(|event| matches!(event, HistoryEvent::Sent { .. })).count();
        let batch = |received: &ReceivedRequest| match &received.request {
            Request::Produce(request) => request.topic_data[0].partition_data[0].records.clone(),
            _ => None,
        };
        (events, sent(&cluster), cluster.received.iter().map(batch).collect())
    }

    #[test]
    fn a_burst_is_recorded_as_ranges_and_has_the_same_batches_as_single_records() {
        let load = load(&[("enable.idempotence", "false")], 0);
        let (events, values, batches) = bursts(load.clone());
        assert_eq!(bursts(ProduceLoad { resends: true, ..load }), (990, values, batches.clone()));
        assert!(events < 50 && batches.iter().flatten().count() >= 3, "{events} {batches:?}");
    }

    #[test]
    fn records_come_at_their_rate_from_the_start_on() {
        let load = load(&[], 10);
        let mut cluster = boot(&load);
        cluster.advance_ms(999);
        assert!(sent(&cluster).is_empty());
        cluster.advance_ms(100);
        let values = sent(&cluster);
        assert_eq!(values.len(), 10);
        let number = load.producer_number(1).unwrap();
        assert_eq!((number, values[0], values[9]), (129, Value::new(129, 0), Value::new(129, 9)));
    }

    #[test]
    fn held_records_are_sent_together_with_their_own_timestamps() {
        let mut cluster = boot(&load(&[("enable.idempotence", "false")], 100));
        cluster.advance_ms(900);
        let unknown: Leaders =
            [(broker::ids::TopicPartition::new(topic(), 0), broker::ids::NodeId(9))].into();
        let period = Instant(1_900_000)..Instant(2_250_000);
        assert!(!cluster.client.0.is_steady(period.start, &unknown));
        assert!(cluster.client.0.is_steady(period.start, &Leaders::new()));
        assert!(cluster.client.0.hold_records(period));
        cluster.advance_ms(340);
        assert!(sent(&cluster).is_empty());
        cluster.advance_ms(30);
        let Request::Produce(request) = cluster.next().request else { panic!("expected a Produce request") };
        let batch =
            broker::log::Batch::parse(request.topic_data[0].partition_data[0].records.as_ref().unwrap())
                .unwrap();
        let timestamps: Vec<_> = batch.records().map(|record| record.unwrap().timestamp).collect();
        assert_eq!(timestamps, [2_000_000, 2_100_000, 2_200_000].map(|us| Instant(us).as_unix_ms()));
    }

    #[test]
    fn a_shutdown_drains() {
        let load = load(&[], 10);
        let mut cluster = boot(&load);
        cluster.advance_ms(1_004);
        cluster.input(Input::ShutdownRequested);
        assert!(!load.gauge.is_done());
        let received = cluster.next();
        accept(&mut cluster, &received, 0);
        assert!(load.gauge.is_done());
        cluster.advance_ms(1_000);
        assert_eq!((sent(&cluster).len(), load.gauge.accepted()), (1, 1));
    }

    #[test]
    fn full_speed_is_bounded_by_the_window() {
        let load = load(&[("batch.size", "1000")], 0);
        let mut cluster = boot(&load);
        cluster.advance_ms(1_010);
        let first = sent(&cluster).len();
        assert!((50..500).contains(&first), "{first}");
        assert_eq!(cluster.received.len(), 5);
        let received = cluster.next();
        accept(&mut cluster, &received, 0);
        assert!(sent(&cluster).len() > first);
    }

    #[test]
    fn a_total_ends_the_load() {
        let load = ProduceLoad { total: Some(3), ..load(&[], 0) };
        let mut cluster = boot(&load);
        cluster.advance_ms(1_010);
        let received = cluster.next();
        accept(&mut cluster, &received, ErrorCode::InvalidRecord.code());
        assert_eq!(sent(&cluster).len(), 3);
        assert!(load.gauge.is_done());
    }

    #[test]
    fn a_blocked_send_fails_after_max_block() {
        let load = load(&[("max.block.ms", "500")], 10);
        let mut cluster = boot_at(&load, false);
        cluster.advance_ms(3_100);
        assert!(sent(&cluster).is_empty());
        assert!((3..=5).contains(&load.gauge.refused()), "{}", load.gauge.refused());
        let history_len = |event: &HistoryEvent| match event {
            HistoryEvent::Refused { error, setting, .. } => Some((*error, setting.clone())),
            _ => None,
        };
        let history_len: Vec<_> = cluster.history.iter().filter_map(history_len).collect();
        assert_eq!(history_len.len() as u64, load.gauge.refused());
        assert_eq!(history_len[0], (ClientError::Timeout, "max.block.ms=500".to_owned()));
        let half = Duration::from_millis(500);
        let stood = |event: &&HistoryEvent| matches!(event, HistoryEvent::Blocked { time } if *time >= half);
        assert_eq!(
            cluster.history.iter().filter(stood).count(),
            history_len.len(),
            "without metadata it waits, too"
        );
    }

    #[test]
    fn a_full_buffer_keeps_the_application_waiting() {
        let small = [("buffer.memory", "1000"), ("batch.size", "1000"), ("linger.ms", "0")];
        let mut cluster = boot(&load(&small, 10));
        cluster.advance_ms(1_105);
        let received = cluster.next();
        accept(&mut cluster, &received, 0);
        let is_blocked =
            |event: &&HistoryEvent| matches!(event, HistoryEvent::Blocked { time } if !time.is_zero());
        assert_eq!(cluster.history.iter().filter(is_blocked).count(), 1);
    }

    #[test]
    fn a_record_that_fits_into_no_request_is_refused_at_once() {
        let load = ProduceLoad { value_bytes: (3_000, 3_000), ..load(&[("max.request.size", "2000")], 10) };
        let mut cluster = boot(&load);
        cluster.advance_ms(1_005);
        let is_it = |event: &&HistoryEvent| {
            matches!(event, HistoryEvent::Refused { error, setting, .. }
            if *error == ClientError::RecordTooLarge && setting == "max.request.size=2000")
        };
        assert_eq!(cluster.history.iter().filter(is_it).count(), 1);
    }

    #[test]
    fn every_incarnation_has_a_number_of_its_own() {
        let load = load(&[], 10);
        assert_eq!(load.producer_number(63), Some(191));
        assert_eq!(load.producer_number(64), None);
        assert_eq!(ProduceLoad { number: 1 << 20, ..load }.producer_number(0), None);
    }
}
