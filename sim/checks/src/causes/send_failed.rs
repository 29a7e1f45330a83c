//! Failed sends. The checker finds the limit that was reached from the plan and its own clock; which setting
//! the producer blames is not consulted.

use broker::config::TopicConfig;
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::wire::{ClientError, ErrorCode};
use plan::history::{Acks, HistoryEvent, Value, full_queue};
use plan::trace::EventData;
use plan::{ClientNames, HostId};
use reports::model::{CauseKind, WaitReason};
use scenarios::model::ClientLibrary;
use state::{Model, ProducerSpec, SendLimits};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, FAILED};
use crate::causes::outages::{Outages, idle_connection};
use crate::causes::write_wait::WriteWait;
use crate::causes::{Behaviour, Cause, CauseRow, Label, Labels, Observed};

/// Records the cause of the failure that this event reports, and returns it. Returns `None` if no limit was reached.
pub fn observe(observed: Observed<'_>, outages: &Outages, labels: &mut Labels) -> Option<Cause> {
    let Observed { event, model, .. } = observed;
    let (EventData::Client(data), Some(host)) = (&event.data, event.host) else { return None };
    let (error, limit) = match data {
        HistoryEvent::Failed { partition, error, values, .. } => {
            let last = *values.last()?;
            let producer = model.config().producer_of(last)?;
            if let Some(limit) = refusal(host, *error, partition, last, observed) {
                (error, limit)
            } else if error.is_rejection() {
                return None;
            } else {
                let delay = if model.client(host).overtaken.contains_key(&(partition.clone(), values[0])) {
                    Some(Delay::Outage(WriteWait::OVERTAKEN))
                } else {
                    delay(producer, Some(partition), observed.step.sent_at?, outages, model)
                };
                (error, exhausted_limit(host, *error, &producer.limits, delay, observed)?)
            }
        }
        HistoryEvent::Refused { value, error, bytes, .. } => {
            let producer = model.config().producer_of(*value)?;
            let delay = delay(producer, None, model.client(host).last_sent_at, outages, model);
            (error, client_side_limit(host, *value, *bytes, *error, delay, model)?)
        }
        _ => return None,
    };
    let cause = Cause::SendFailed(SendFailure { error: *error, limit, names: model.config().names });
    labels.add_for_current_event(Label::new(cause.clone(), Subject::Response(host).whole(), event.event));
    Some(cause)
}

/// Returns why the batch that ends with the record `last` may fail with this error at once.
fn refusal(
    host: HostId,
    error: ClientError,
    partition: &TopicPartition,
    last: Value,
    observed: Observed<'_>,
) -> Option<Limit> {
    let model = observed.model;
    let code = error.code()?;
    let limits = &model.config().producer_of(last)?.limits;
    if !error.is_retriable() && model.client(host).was_injected_into(code, last) {
        return Some(Limit::Injected);
    }
    if code == ErrorCode::OutOfOrderSequenceNumber && limits.library.behaviour().reuses_sequences {
        let acked = model.client(host).acked.get(partition)?;
        let log = model.log(acked.log?);
        return if log.is_deleted || log.is_forked_at(acked.offset) {
            Some(Limit::SequenceGap(limits.library))
        } else {
            None
        };
    }
    if code == ErrorCode::UnknownTopicOrPartition && limits.library.is_librdkafka() {
        return model.deleted_logs(partition).next().map(|_| Limit::DeletedPartition);
    }
    topic_limit(code, limits, &leader_configs(partition, observed))
}

/// Returns the configs that the leaders of a partition, deleted or not, may have used since a failed batch was sent.
fn leader_configs(
    partition: &TopicPartition,
    Observed { step, model, .. }: Observed<'_>,
) -> Vec<TopicConfig> {
    let since = step.sent_at.unwrap_or_default();
    let logs = model.deleted_logs(partition).chain(model.log_of(partition).map(|log| model.log(log)));
    let leaders = logs.flat_map(|log| model.leaders_since(log, since));
    leaders.flat_map(|host| model.topic_configs_on(host, &partition.topic, since)).cloned().collect()
}

/// Returns the limit of the topic that this producer's records can exceed.
fn topic_limit(rejection: ErrorCode, limits: &SendLimits, configs: &[TopicConfig]) -> Option<Limit> {
    let exceeds = |bytes: u64, limit: i32| bytes > u64::try_from(limit).unwrap_or(0);
    let is_beyond = |time: Duration, limit: i64| time.as_millis() >= u128::try_from(limit).unwrap_or(0);
    configs.iter().find_map(|topic| match rejection {
        ErrorCode::MessageTooLarge if exceeds(limits.max_record_bytes, topic.max_message_bytes) => {
            Some(Limit::MessageSize { is_per_batch: !limits.splits_batches })
        }
        ErrorCode::MessageTooLarge => {
            if !limits.splits_batches && exceeds(limits.batch_size, topic.max_message_bytes) {
                Some(Limit::MessageSize { is_per_batch: true })
            } else {
                None
            }
        }
        ErrorCode::RecordListTooLarge => {
            if exceeds(limits.max_record_bytes.max(limits.batch_size), topic.segment_bytes) {
                Some(Limit::SegmentSize)
            } else {
                None
            }
        }
        ErrorCode::InvalidTimestamp => {
            let is_old = is_beyond(
                limits.timestamps_behind.saturating_add(limits.delivery_timeout),
                topic.timestamp_before_max_ms,
            );
            let is_off = is_old || is_beyond(limits.timestamps_ahead, topic.timestamp_after_max_ms);
            (is_off && !topic.log_append_time).then_some(Limit::Timestamp)
        }
        ErrorCode::InvalidRecord => {
            if topic.cleanup_policy.compacts && !limits.has_keys {
                Some(Limit::MissingKey)
            } else {
                None
            }
        }
        _ => None,
    })
}

/// Returns the limit on time or attempts that a batch has reached.
fn exhausted_limit(
    host: HostId,
    error: ClientError,
    limits: &SendLimits,
    delay: Option<Delay>,
    Observed { step, model, .. }: Observed<'_>,
) -> Option<Limit> {
    let oldest = model.elapsed_on(host, step.batch_created_at?);
    if oldest >= limits.delivery_timeout {
        return Some(Limit::DeliveryTimeout { ms: limits.delivery_timeout.as_millis(), delay });
    }
    let spent_by = limits.is_failed_connection(error).then_some(limits.library);
    if step.retries >= limits.retries && (error.is_retriable() || is_sequence_error(error)) {
        Some(Limit::Retries { retries: limits.retries, delay, spent_by })
    } else {
        None
    }
}

/// Returns whether the leader has rejected a batch's sequence number. Only some producers retry that (KIP-360).
pub fn is_sequence_error(error: ClientError) -> bool {
    error == ErrorCode::OutOfOrderSequenceNumber || error == ErrorCode::UnknownProducerId
}

/// Returns what has kept a producer from writing since an instant: to one partition, or else to its topic.
fn delay(
    producer: &ProducerSpec,
    partition: Option<&TopicPartition>,
    since: Instant,
    outages: &Outages,
    model: &Model,
) -> Option<Delay> {
    let topic = partition.map_or(&*producer.topic, |partition| &*partition.topic);
    let logs: Vec<usize> = match partition {
        Some(partition) => model.log_of(partition).into_iter().collect(),
        None => model.logs_of(topic).filter_map(|log| model.index_of(&log.id)).collect(),
    };
    if !logs.is_empty() && logs.iter().all(|log| model.log(*log).is_deleted) {
        return Some(Delay::TopicDeleted);
    }
    let period = (since, model.now());
    let needs_isr = producer.acks == Acks::All;
    let half = (model.now() - since) / 2;
    // Another broker in the list helps only if the partitions accept writes.
    let is_served =
        |log: &usize| outages.durations([*log], period, needs_isr).values().copied().sum::<Duration>() < half;
    if let Some(list) = outages.bootstrap_waits.longer_than(half, producer.host, period)
        && logs.iter().all(is_served)
    {
        return Some(Delay::Outage(WriteWait::from(list)));
    }
    let throttled = model.was_throttled_recently(producer.host).then_some(WaitReason::Throttled.into());
    outages
        .main_reason(logs, period, needs_isr)
        .or_else(|| idle_connection(producer.host, period, (model.now() - since) / 2, model))
        .or(throttled)
        .map(Delay::Outage)
}

/// Returns the limit for which the producer itself may refuse a record.
fn client_side_limit(
    host: HostId,
    value: Value,
    bytes: Option<u64>,
    error: ClientError,
    delay: Option<Delay>,
    model: &Model,
) -> Option<Limit> {
    let limits = &model.config().producer_of(value)?.limits;
    if error == ClientError::RecordTooLarge {
        return exceeded_size_limit(limits, bytes.unwrap_or(limits.max_record_bytes));
    }
    if error == ClientError::QueueFull {
        let records = model.client(host).in_flight;
        let bytes = records.saturating_mul(limits.max_record_bytes);
        let (name, value) = full_queue(records, bytes, limits.queue_max_messages, limits.buffer_memory)?;
        return Some(Limit::Queue { name, value, delay });
    }
    // At worst, every record in flight has a batch of its own.
    let most_used =
        (model.client(host).in_flight + 1).saturating_mul(limits.batch_size.max(limits.max_record_bytes));
    if error == ClientError::BufferExhausted && most_used <= limits.buffer_memory {
        return None;
    }
    let waited = model.elapsed_on(host, model.client(host).last_sent_at);
    if waited < limits.max_block {
        return None;
    }
    Some(Limit::MaxBlock { ms: limits.max_block.as_millis(), delay })
}

/// Returns the cause of an application's exit with `RecordTooLargeException`.
pub fn oversized_record(host: HostId, model: &Model) -> Option<Cause> {
    let limits = &model.config().producers.iter().find(|producer| producer.host == host)?.limits;
    let limit = exceeded_size_limit(limits, limits.max_record_bytes)?;
    Some(SendFailure { error: ClientError::RecordTooLarge, limit, names: model.config().names }.into())
}

/// Returns the limit of the producer that a record of this size exceeds.
fn exceeded_size_limit(limits: &SendLimits, bytes: u64) -> Option<Limit> {
    if bytes <= limits.buffer_memory.min(limits.max_request_size) {
        None
    } else if limits.buffer_memory < limits.max_request_size {
        Some(Limit::BufferMemory(limits.buffer_memory))
    } else {
        Some(Limit::RequestSize(limits.max_request_size))
    }
}

/// A failed send: the error that the application got, and the limit that the checker found to be reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendFailure {
    pub error: ClientError,
    pub limit: Limit,
    pub names: ClientNames,
}

impl SendFailure {
    /// Returns the name and the value of the producer config whose limit was reached, if there is one.
    pub fn exceeded(&self) -> Option<(&'static str, u128)> {
        self.limit.producer_config().map(|(name, value)| self.names.setting(name, value))
    }
}

/// A limit that makes a send fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Limit {
    DeliveryTimeout {
        ms: u128,
        delay: Option<Delay>,
    },
    MaxBlock {
        ms: u128,
        delay: Option<Delay>,
    },
    Retries {
        retries: u32,
        delay: Option<Delay>,
        /// The library, if its last attempt was a failed connection.
        spent_by: Option<ClientLibrary>,
    },
    /// A limit of librdkafka's queue, by its config name.
    Queue {
        name: &'static str,
        value: u64,
        delay: Option<Delay>,
    },
    RequestSize(u64),
    BufferMemory(u64),
    MessageSize {
        is_per_batch: bool,
    },
    SegmentSize,
    Timestamp,
    MissingKey,
    /// librdkafka fails the records of a partition that brokers no longer know.
    DeletedPartition,
    /// The leader has lost the last acknowledged batch, and this library never resets its sequence numbers.
    SequenceGap(ClientLibrary),
    /// No limit: an `error` fault rejected the batch.
    Injected,
}

impl Limit {
    /// Returns the name and the value of the producer config that sets this limit, if there is one.
    fn producer_config(&self) -> Option<(&'static str, u128)> {
        Some(match *self {
            Limit::DeliveryTimeout { ms, .. } => ("delivery.timeout.ms", ms),
            Limit::MaxBlock { ms, .. } => ("max.block.ms", ms),
            Limit::Retries { retries, .. } => ("retries", retries.into()),
            Limit::Queue { name, value, .. } => (name, value.into()),
            Limit::RequestSize(bytes) => ("max.request.size", bytes.into()),
            Limit::BufferMemory(bytes) => ("buffer.memory", bytes.into()),
            Limit::MessageSize { .. }
            | Limit::SegmentSize
            | Limit::Timestamp
            | Limit::MissingKey
            | Limit::DeletedPartition
            | Limit::SequenceGap(_)
            | Limit::Injected => return None,
        })
    }

    /// Returns what kept brokers from accepting records until this limit was reached, if that is known.
    pub fn delay(&self) -> Option<Delay> {
        match self {
            Limit::DeliveryTimeout { delay, .. }
            | Limit::Queue { delay, .. }
            | Limit::MaxBlock { delay, .. }
            | Limit::Retries { delay, .. } => *delay,
            _ => None,
        }
    }
}

/// What kept brokers from accepting records until a limit was reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delay {
    Outage(WriteWait),
    /// The topic was deleted, and does not exist again or lacks the partition.
    TopicDeleted,
}

impl Behaviour for SendFailure {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::SendFailed,
        recorded_when: "A send fails, and a configured limit was reached: `delivery.timeout.ms`, \
                `max.block.ms`, `retries`, a size or timestamp limit, or a missing key in a \
                compacted topic. Also when librdkafka fails records of a partition that \
                was deleted with `UNKNOWN_TOPIC_OR_PARTITION`, or a library that never resets its sequence numbers \
                gets `OUT_OF_ORDER_SEQUENCE_NUMBER` after its last acknowledged batch was discarded.",
        source: "KIP-91",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Failed, FAILED), (Rejected, None)]]
    }

    fn text(&self) -> String {
        let SendFailure { error, limit, .. } = self;
        let setting = match limit {
            Limit::MessageSize { is_per_batch: false } => "max.message.bytes".to_owned(),
            Limit::MessageSize { is_per_batch: true } => {
                "max.message.bytes; the client fails the whole batch, small records included".to_owned()
            }
            Limit::SegmentSize => "segment.bytes".to_owned(),
            Limit::Timestamp => "message.timestamp.after.max.ms or .before.max.ms".to_owned(),
            Limit::MissingKey => {
                return format!("{error} (cleanup.policy=compact, no key)");
            }
            Limit::DeletedPartition => {
                return format!(
                    "the partition was deleted, so librdkafka failed its queued records with {error}"
                );
            }
            Limit::SequenceGap(library) => {
                format!("{} keeps its sequence numbers after a loss", library.name())
            }
            Limit::Retries { retries, spent_by: Some(library), .. } => {
                format!("retries={retries}; {} spends one on each failed connection", library.name())
            }
            Limit::Injected => "injected by a fault".to_owned(),
            Limit::Queue { name, value, .. } => format!("{name}={value}, which all partitions share"),
            _ => self.exceeded().map(|(name, value)| ClientNames::describe(name, value)).unwrap_or_default(),
        };
        match limit.delay() {
            Some(Delay::TopicDeleted) => {
                format!("the partition was deleted, then {error} ({setting})")
            }
            Some(Delay::Outage(root)) => format!("{root}, then {error} ({setting})"),
            None => format!("{error} ({setting})"),
        }
    }
}
