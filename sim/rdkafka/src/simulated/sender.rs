//! A producer as librdkafka's application sees it: a result for each record, and for each call of a
//! transaction.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use application::client::Client;
use broker::ids::TopicPartition;
use broker::io::Input;
use broker::time::{Duration, Instant, earliest};
use broker::timing::ProcessTiming;
use engine::client::{
    GroupMetadata, NewRecord, Producer, ProducerConfig, SendError, TransactionStage as Stage,
};
use engine::world::Outputs;
use plan::history::{HistoryEvent, RetryLimit, Value};
use scenarios::catalogue::Section;
use scenarios::model::ClientLibrary;
use tokio::sync::oneshot;

use super::config::invalid;
use super::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code, Recovery};
use super::member::Position;
use super::message::{Headers, OwnedMessage};
use super::producer::future_producer::{Delivery, OwnedDeliveryResult};
use super::results::ResultReporter;
use super::{ClientConfig, Message};

/// The offset of a record that was sent with `acks=0` (`RD_KAFKA_OFFSET_INVALID`).
pub(crate) const NO_OFFSET: i64 = -1001;

/// The state of a `FutureProducer`.
pub(crate) struct Sender {
    producer: Producer,
    config: ProducerConfig,
    /// The records without a result.
    pending: BTreeMap<Value, (OwnedMessage, oneshot::Sender<OwnedDeliveryResult>)>,
    /// Those of them that wait for the metadata of their topic, each with the time of its `send`.
    unpartitioned: VecDeque<(Value, Instant)>,
    next_id: u64,
    /// Whether the producer makes requests. A transactional one begins with `init_transactions`.
    is_started: bool,
    fatal: Option<Code>,
    /// Whether the application has asked to commit (`true`) or abort, and has not got the result.
    ending: Option<bool>,
    /// The first error of a record in the current transaction.
    transaction_error: Option<Code>,
    /// `None` for a transactional producer.
    reporter: Option<ResultReporter>,
}

impl Sender {
    pub fn new(config: &ClientConfig, name: &str, seed: u64, now: Instant) -> KafkaResult<Sender> {
        let (given, bootstrap) = config.translate(Section::Producer)?;
        let library = ClientLibrary::Librdkafka;
        let mut config = ProducerConfig::from_map(&library.producer_config(&given)).map_err(invalid)?;
        // Each call of the application has its own timeout.
        config.max_block = Duration::from_millis(i32::MAX as u64);
        let mut producer = Producer::new(config.clone(), name, &bootstrap, seed, now);
        if let Some(id) = &config.transactional_id {
            // librdkafka does not implement KIP-890.
            producer = producer.transactional(id, 0);
        }
        producer.set_library(library);
        producer.use_queue_limits();
        producer.allow_topic_creation(given.get("allow.auto.create.topics").is_none_or(|on| on == "true"));
        Ok(Sender {
            is_started: config.transactional_id.is_none(),
            reporter: config.transactional_id.is_none().then(ResultReporter::default),
            producer,
            config,
            pending: BTreeMap::new(),
            unpartitioned: VecDeque::new(),
            next_id: 0,
            fatal: None,
            ending: None,
            transaction_error: None,
        })
    }

    /// Returns the number of records without a result.
    pub fn pending_count(&self) -> usize {
        self.pending.len()
    }

    /// Returns the error with which a record is refused at once, if any.
    pub fn refusal(&self, message: &OwnedMessage) -> Option<Code> {
        let size = message.key().map_or(0, <[u8]>::len) + message.payload().map_or(0, <[u8]>::len);
        let is_full = (1..=self.pending.len()).contains(&(self.config.queue_max_messages as usize));
        if self.fatal.is_some() {
            return Some(Code::Fatal);
        }
        match self.producer.transaction() {
            Some(stage) if stage != Stage::Open || self.ending.is_some() => Some(Code::State),
            _ => {
                if size > self.config.max_request_size as usize {
                    Some(Code::MessageSizeTooLarge)
                } else if is_full || self.producer.check_queue().is_err() {
                    Some(Code::QueueFull)
                } else {
                    None
                }
            }
        }
    }

    /// Notes that the application gets this error for a [refused](Sender::refusal) record.
    pub fn on_refused(&mut self, message: &OwnedMessage, code: Code, now: Instant, out: &mut Outputs) {
        if let Some(reporter) = &mut self.reporter {
            reporter.on_refused(message, code, now, out);
        }
    }

    /// Queues a record that is not [refused](Sender::refusal).
    pub fn send(
        &mut self,
        message: OwnedMessage,
        now: Instant,
        out: &mut Outputs,
    ) -> oneshot::Receiver<OwnedDeliveryResult> {
        let (result, receiver) = oneshot::channel();
        let id = Value(self.next_id);
        self.next_id += 1;
        if let Some(reporter) = &mut self.reporter {
            reporter.on_queued(&message);
        }
        self.pending.insert(id, (message, result));
        self.unpartitioned.push_back((id, now));
        self.pump(now, out);
        receiver
    }

    /// Sends what is due, and completes the records that have a result.
    fn pump(&mut self, now: Instant, out: &mut Outputs) {
        self.read_results(out);
        if self.is_started && self.fatal.is_none() {
            self.partition_records(now, out);
            self.producer.pump(now, out);
            self.read_results(out);
        }
    }

    /// Passes the records of the topics with metadata to the producer, in order.
    fn partition_records(&mut self, now: Instant, out: &mut Outputs) {
        let mut unknown = BTreeSet::new();
        for (id, sent_at) in std::mem::take(&mut self.unpartitioned) {
            let Some((message, _)) = self.pending.get(&id) else { continue };
            let topic = message.place.topic.clone();
            let result = if unknown.contains(&topic) {
                Err(None)
            } else {
                append(&mut self.producer, id, message, now, out)
            };
            match result {
                Ok(()) => {}
                Err(Some(code)) => self.complete(id, Err(code), out),
                Err(None) => match self.expiry(sent_at) {
                    (at, code) if at <= now => self.complete(id, Err(code), out),
                    _ => {
                        unknown.insert(topic);
                        self.unpartitioned.push_back((id, sent_at));
                    }
                },
            }
        }
    }

    /// Returns when and how a record fails if its topic stays unknown.
    fn expiry(&self, sent_at: Instant) -> (Instant, Code) {
        let delivery = self.config.delivery_timeout;
        let propagation = self.config.metadata_propagation_max;
        if self.producer.knows_brokers() && propagation < delivery {
            (sent_at + propagation, Code::UnknownTopicOrPartition)
        } else {
            (sent_at + delivery, Code::MessageTimedOut)
        }
    }

    fn read_results(&mut self, out: &mut Outputs) {
        for event in std::mem::take(&mut out.history) {
            match event {
                HistoryEvent::Acked { partition, base_offset, values, .. } => {
                    for (id, index) in values.into_iter().zip(0..) {
                        let offset = base_offset.map_or(NO_OFFSET, |base| base + index);
                        self.complete(id, Ok((partition.partition, offset)), out);
                    }
                }
                HistoryEvent::Failed { error, setting, values, .. } => {
                    let has_expired = matches!(setting, Some(RetryLimit::DeliveryTimeout(_)));
                    // An error that is not Kafka's belongs to the end of a transaction.
                    let code = Code::of_error(error).unwrap_or(Code::PurgeQueue);
                    let code = if has_expired { Code::MessageTimedOut } else { code };
                    for id in values {
                        self.complete(id, Err(code), out);
                    }
                }
                HistoryEvent::External(_) => out.history.push(event),
                _ => {}
            }
        }
        let is_fenced = self.producer.transaction() == Some(Stage::Fenced);
        self.fatal = self.fatal.or(Code::fatal_in(out));
        if is_fenced && self.fatal.is_none() {
            self.fatal = Some(Code::Fenced);
        }
        if self.fatal.is_some() {
            self.purge(out);
        }
    }

    fn complete(&mut self, id: Value, result: Result<(i32, i64), Code>, out: &mut Outputs) {
        let Some((message, receiver)) = self.pending.remove(&id) else { return };
        if let Some(reporter) = &self.reporter {
            reporter.on_completed(&message, result.err(), out);
        }
        self.transaction_error = self.transaction_error.or(result.err());
        let timestamp = message.timestamp();
        let result = result.map(|(partition, offset)| Delivery { partition, offset, timestamp });
        // The application may have dropped its future.
        _ = receiver.send(result.map_err(|code| (KafkaError::MessageProduction(code), message)));
    }

    /// Fails all records without a result.
    fn purge(&mut self, out: &mut Outputs) {
        self.unpartitioned.clear();
        while let Some(id) = self.pending.keys().next().copied() {
            self.complete(id, Err(Code::PurgeQueue), out);
        }
    }

    /// Sets whether the application waits for all records, so that batches do not linger.
    pub fn flush(&mut self, is_flushing: bool, now: Instant, out: &mut Outputs) {
        if self.is_started && self.fatal.is_none() {
            self.producer.flush(is_flushing, now, out);
            self.read_results(out);
        }
    }

    /// Returns the stage of the transaction, or the error that every call of the transactional API has.
    fn stage(&self) -> KafkaResult<Stage> {
        match (self.fatal, self.producer.transaction()) {
            (Some(code), _) => Err(Recovery::NewProducer.after(code)),
            (None, None) => Err(Recovery::None.after(Code::NotConfigured)),
            (None, Some(_)) if !self.is_started => Err(Recovery::None.after(Code::State)),
            // A record that never reached the producer fails the transaction too.
            (None, Some(Stage::Open)) if self.transaction_error.is_some() => Ok(Stage::Failed),
            (None, Some(stage)) => Ok(stage),
        }
    }

    /// Returns the error of a call that is not possible in this stage.
    fn refuse(&self, stage: Stage) -> KafkaError {
        match stage {
            Stage::Failed => Recovery::Abort.after(self.transaction_error.unwrap_or(Code::State)),
            _ => Recovery::None.after(Code::State),
        }
    }

    /// Advances `init_transactions`, and returns whether it has finished.
    pub fn init_transactions(&mut self, now: Instant, out: &mut Outputs) -> KafkaResult<bool> {
        if !std::mem::replace(&mut self.is_started, true) {
            self.pump(now, out);
        }
        match self.stage()? {
            Stage::Starting => Ok(false),
            Stage::Ready => Ok(true),
            _ => Err(Recovery::None.after(Code::State)),
        }
    }

    pub fn begin_transaction(&mut self, out: &mut Outputs) -> KafkaResult<()> {
        match self.stage()? {
            Stage::Ready => {
                self.ending = None;
                self.transaction_error = None;
                self.producer.begin(out);
                Ok(())
            }
            stage => Err(self.refuse(stage)),
        }
    }

    /// Advances `send_offsets_to_transaction`, and returns whether it has finished. Takes the `offsets`.
    pub fn send_offsets(
        &mut self,
        offsets: &mut Vec<(TopicPartition, Position)>,
        member: &GroupMetadata,
        now: Instant,
        out: &mut Outputs,
    ) -> KafkaResult<bool> {
        if self.stage()? == Stage::Open && !offsets.is_empty() {
            self.producer.send_offsets(now, std::mem::take(offsets), member.clone());
            self.pump(now, out);
        }
        match self.stage()? {
            Stage::Open => Ok(!self.producer.is_sending_offsets()),
            stage => Err(self.refuse(stage)),
        }
    }

    /// Advances `commit_transaction` or `abort_transaction`, and returns whether it has finished.
    pub fn end_transaction(&mut self, is_commit: bool, now: Instant, out: &mut Outputs) -> KafkaResult<bool> {
        match (self.stage()?, is_commit) {
            (Stage::Open, true) => {
                self.ending = Some(true);
                if self.unpartitioned.is_empty() {
                    self.producer.commit(now, out);
                }
            }
            (Stage::Open | Stage::Failed, false) => {
                self.ending = Some(false);
                for (id, _) in &std::mem::take(&mut self.unpartitioned) {
                    self.complete(*id, Err(Code::PurgeQueue), out);
                }
                self.producer.abort(now, out);
            }
            _ => {}
        }
        self.read_results(out);
        match self.stage()? {
            stage if stage == Stage::Failed || self.ending != Some(is_commit) => Err(self.refuse(stage)),
            Stage::Ready => {
                self.ending = None;
                Ok(true)
            }
            _ => Ok(false),
        }
    }
}

/// Appends a record to a batch of the producer. The error is `None` if the topic is not known yet.
fn append(
    producer: &mut Producer,
    id: Value,
    message: &OwnedMessage,
    now: Instant,
    out: &mut Outputs,
) -> Result<(), Option<Code>> {
    let TopicPartition { topic, partition } = &message.place;
    if producer.partition_count(topic).is_some_and(|count| *partition >= count) {
        return Err(Some(Code::UnknownPartition));
    }
    let headers = message.headers().into_iter().flat_map(|all| all.iter());
    let headers: Vec<_> = headers.map(|header| (header.key.as_bytes(), header.value)).collect();
    let timestamp_ms = message.timestamp().to_millis().unwrap_or(now.as_unix_ms());
    let record =
        NewRecord { id, timestamp_ms, key: message.key(), value: message.payload(), headers: Some(&headers) };
    match producer.send_to_partition(now, topic, (*partition >= 0).then_some(*partition), record, out) {
        Ok(_) => Ok(()),
        Err(SendError::NoMetadata) => Err(None),
        Err(SendError::RecordTooLarge { .. }) => Err(Some(Code::MessageSizeTooLarge)),
        Err(_) => Err(Some(Code::PurgeQueue)),
    }
}

impl Client for Sender {
    fn set_timing(&mut self, timing: ProcessTiming) {
        self.producer.set_timing(timing);
    }

    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        if let Some(reporter) = &mut self.reporter {
            reporter.expire(now, out);
        }
        if self.fatal.is_none() {
            self.producer.step(now, input, out);
            self.read_results(out);
        }
        if !self.unpartitioned.is_empty() {
            self.pump(now, out);
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        let expiry = self.unpartitioned.front().map(|(_, sent_at)| self.expiry(*sent_at).0);
        let next = earliest(expiry, self.producer.next_deadline());
        let sending = if self.is_started && self.fatal.is_none() { next } else { None };
        earliest(sending, self.reporter.as_ref().and_then(ResultReporter::next_deadline))
    }

    fn close(&mut self, _now: Instant, out: &mut Outputs) {
        if let Some(reporter) = &mut self.reporter {
            reporter.expire(Instant::NEVER, out);
        }
        self.purge(out);
    }
}
