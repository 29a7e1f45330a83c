//! Failed sends. The checker finds the limit that was reached from the plan and its own clock; which setting
//! the producer blames is not consulted.

use broker::collections::{VecMap, VecSet};
use broker::config::TopicConfig;
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::wire::{ClientError, ErrorCode, REJECTIONS};
use plan::history::{Acks, HistoryEvent, Value, ValueRange, full_queue};
use plan::trace::EventData;
use plan::{ClientNames, HostId};
use reports::model::CauseKind;
use scenarios::model::ClientLibrary;
use state::{Model, ProducerSpec, SendLimits};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, FAILED, NO_PROGRESS, same_variant};
use crate::causes::blocked::quotas::{PRODUCER_RATE, Quotas};
use crate::causes::outages::{Outages, idle_connection};
use crate::causes::write_wait::WriteWait;
use crate::causes::{Behaviour, Cause, CauseRow, Observed, Taint, Taints};

/// Finds and records the cause of each failed send.
#[derive(Debug, Default)]
pub struct Sends {
    /// By producer number and log: the send time and the failure time of the first batch that failed since
    /// the log's last commit.
    failing: VecMap<(u32, usize), (Instant, Instant)>,
    /// The clients whose timestamps a broker has legitimately rejected since their last committed transaction.
    pub invalid_timestamps: VecSet<HostId>,
}

impl Sends {
    /// Records the cause of the failure that this event reports, and returns it. Returns `None` if no limit
    /// was reached, or if nothing kept the producer from succeeding.
    pub fn observe(
        &mut self,
        observed: Observed<'_>,
        quotas: &Quotas,
        outages: &Outages,
        taints: &mut Taints,
    ) -> Option<Cause> {
        let Observed { event, model, .. } = observed;
        let (EventData::Client(data), Some(host)) = (&event.data, event.host) else { return None };
        let (error, limit) = match data {
            HistoryEvent::Failed { partition, error, values, .. } => {
                let batch = ValueRange { first: *values.first()?, last: *values.last()? };
                let producer = model.config().producer_of(batch.first)?;
                if let Some(limit) = refusal(host, *error, partition, batch.last, observed) {
                    (error, limit)
                } else {
                    let stall = self.stalled_for(batch.first, partition, observed).unwrap_or_default();
                    let is_stuck = stall > producer.limits.max_recovery_time
                        && !was_overtaken(batch.first, (host, partition), model, taints);
                    if error.is_rejection() || is_stuck {
                        return None;
                    }
                    let delay =
                        delay(producer, Some(partition), observed.step.sent_at?, (quotas, outages), model);
                    (error, exhausted_limit(host, *error, &producer.limits, delay, observed)?)
                }
            }
            HistoryEvent::Refused { value, error, bytes, .. } => {
                let (producer, since) =
                    (model.config().producer_of(*value)?, model.client(host).last_sent_at);
                let delay = delay(producer, None, since, (quotas, outages), model);
                (error, client_side_limit(host, (*value, *bytes), *error, delay, model)?)
            }
            HistoryEvent::TransactionEnded { is_committed: Some(true) } => {
                self.invalid_timestamps.remove(&host);
                return None;
            }
            _ => return None,
        };
        if matches!(limit, Limit::Timestamp) {
            self.invalid_timestamps.insert(host);
        }
        let cause = Cause::SendFailed(SendFailure { error: *error, limit, names: model.config().names });
        taints.add_for_current_event(Taint::new(cause.clone(), Subject::Response(host).whole(), event.event));
        Some(cause)
    }

    /// Returns how long a partition has committed nothing although it was writable, no fault was active, and
    /// this producer had records for it and could connect. Transactional producers are skipped, because they also depend on
    /// their coordinator.
    fn stalled_for(
        &mut self,
        record: Value,
        partition: &TopicPartition,
        Observed { event, step, model }: Observed<'_>,
    ) -> Option<Duration> {
        let (index, sent_at, config) = (model.log_of(partition)?, step.sent_at?, model.config());
        let log = model.log(index);
        let first = self.failing.entry((record.producer(), index)).or_insert((sent_at, event.at));
        if first.1 < log.progress.committed_at {
            *first = (sent_at, event.at);
        }
        let is_possible = model.is_writable(log)
            && !log.is_deleted
            && !model.was_deleted(partition)
            && model.cluster().controller().is_some()
            && model.unusable_list(event.host?, |_| false).is_none()
            && config.quotas_of(event.host?).next().is_none()
            && config.producer_of(record)?.transactional_id.is_none();
        let since = model
            .fault_free_since(event.host.as_slice())?
            .max(first.0)
            .max(log.progress.committed_at)
            .max(log.changed_at);
        if !is_possible {
            return None;
        }
        Some((event.at - since).saturating_sub(model.clock_loss()))
    }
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
    let (code, limits) = (error.code()?, &model.config().producer_of(last)?.limits);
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

/// Returns whether a later record was acknowledged before this one because the leader did not know the producer's
/// sequence numbers. The leader then rejects this record until it expires.
fn was_overtaken(
    record: Value,
    (host, partition): (HostId, &TopicPartition),
    model: &Model,
    taints: &Taints,
) -> bool {
    let taint = taints.at(&Subject::Records(Some(partition.clone())), record.0 as i64);
    taint.is_some_and(|taint| matches!(taint.cause, Cause::SequenceReset(_)))
        && model.client(host).acked.get(partition).is_some_and(|acked| acked.value > record)
}

/// Returns whether a record of this producer can exceed a limit of its topic.
pub fn can_be_rejected(producer: &ProducerSpec, model: &Model) -> bool {
    // Without a response, a batch that is too large is never split.
    let limits = SendLimits { splits_batches: false, ..producer.limits };
    REJECTIONS.iter().any(|rejection| {
        topic_limit(*rejection, &limits, model.past_topic_configs(&producer.topic)).is_some()
    })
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
fn topic_limit(rejection: ErrorCode, own: &SendLimits, configs: &[TopicConfig]) -> Option<Limit> {
    let exceeds = |bytes: u64, limit: i32| bytes > u64::try_from(limit).unwrap_or(0);
    let is_beyond = |time: Duration, limit: i64| time.as_millis() >= u128::try_from(limit).unwrap_or(0);
    configs.iter().find_map(|topic| match rejection {
        ErrorCode::MessageTooLarge if exceeds(own.max_record_bytes, topic.max_message_bytes) => {
            Some(Limit::MessageSize { is_per_batch: !own.splits_batches })
        }
        ErrorCode::MessageTooLarge => {
            if !own.splits_batches && exceeds(own.batch_size, topic.max_message_bytes) {
                Some(Limit::MessageSize { is_per_batch: true })
            } else {
                None
            }
        }
        ErrorCode::RecordListTooLarge => {
            if exceeds(own.max_record_bytes.max(own.batch_size), topic.segment_bytes) {
                Some(Limit::SegmentSize)
            } else {
                None
            }
        }
        ErrorCode::InvalidTimestamp => {
            let is_old = is_beyond(
                own.timestamps_behind.saturating_add(own.delivery_timeout),
                topic.timestamp_before_max_ms,
            );
            let is_off = is_old || is_beyond(own.timestamps_ahead, topic.timestamp_after_max_ms);
            (is_off && !topic.log_append_time).then_some(Limit::Timestamp)
        }
        ErrorCode::InvalidRecord => {
            if topic.cleanup_policy.compacts && !own.has_keys {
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
    own: &SendLimits,
    delay: Option<Delay>,
    Observed { step, model, .. }: Observed<'_>,
) -> Option<Limit> {
    let oldest = model.elapsed_on(host, step.batch_created_at?);
    if oldest >= own.delivery_timeout {
        return Some(Limit::DeliveryTimeout { ms: own.delivery_timeout.as_millis(), delay });
    }
    let spent_by = own.is_failed_connection(error).then_some(own.library);
    if step.retries >= own.retries && (error.is_retriable() || is_sequence_error(error)) {
        Some(Limit::Retries { retries: own.retries, delay, spent_by })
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
    (quotas, outages): (&Quotas, &Outages),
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
    let (period, needs_isr) = ((since, model.now()), producer.acks == Acks::All);
    let half = (model.now() - since) / 2;
    // Another broker in the list helps only if the partitions accept writes.
    let is_served =
        |log: &usize| outages.durations([*log], period, needs_isr).values().copied().sum::<Duration>() < half;
    if let Some(list) = outages.bootstrap_waits.longer_than(half, producer.host, period)
        && logs.iter().all(is_served)
    {
        return Some(Delay::Outage(WriteWait::from(list)));
    }
    let throttled = || {
        let (rate, _) = quotas.throttling(producer.host, PRODUCER_RATE, model)?;
        Some(WriteWait::throttled(*rate, model.config().producers_sharing_quota(producer.host).len()))
    };
    outages
        .main_reason(logs, period, needs_isr)
        .or_else(|| idle_connection(producer.host, period, (model.now() - since) / 2, model))
        .or_else(throttled)
        .map(Delay::Outage)
}

/// Returns the limit for which the producer itself may refuse a record.
fn client_side_limit(
    host: HostId,
    (value, bytes): (Value, Option<u64>),
    error: ClientError,
    delay: Option<Delay>,
    model: &Model,
) -> Option<Limit> {
    let own = &model.config().producer_of(value)?.limits;
    if error == ClientError::RecordTooLarge {
        return exceeded_size_limit(own, bytes.unwrap_or(own.max_record_bytes));
    }
    if error == ClientError::QueueFull {
        let records = model.client(host).in_flight;
        let queued = (records, records.saturating_mul(own.max_record_bytes));
        let (name, value) = full_queue(queued, (own.queue_max_messages, own.buffer_memory))?;
        return Some(Limit::Queue { name, value, delay });
    }
    // At worst, every record in flight has a batch of its own.
    let most_used =
        (model.client(host).in_flight + 1).saturating_mul(own.batch_size.max(own.max_record_bytes));
    if error == ClientError::BufferExhausted && most_used <= own.buffer_memory {
        return None;
    }
    let waited = model.elapsed_on(host, model.client(host).last_sent_at);
    if waited < own.max_block {
        return None;
    }
    Some(Limit::MaxBlock { ms: own.max_block.as_millis(), delay })
}

/// Returns the limit of the producer that a record of this size exceeds.
pub fn exceeded_size_limit(own: &SendLimits, bytes: u64) -> Option<Limit> {
    match own.buffer_memory < own.max_request_size {
        true => {
            if bytes > own.buffer_memory {
                Some(Limit::BufferMemory(own.buffer_memory))
            } else {
                None
            }
        }
        false => {
            if bytes > own.max_request_size {
                Some(Limit::RequestSize(own.max_request_size))
            } else {
                None
            }
        }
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
                compacted topic. Not if the partition was available and committed nothing for longer \
                than the producer needs to recover. Also when librdkafka fails records of a partition that \
                was deleted with `UNKNOWN_TOPIC_OR_PARTITION`, or a library that never resets its sequence numbers \
                gets `OUT_OF_ORDER_SEQUENCE_NUMBER` after its last acknowledged batch was discarded.",
        scope: "The failed send, and the application if it exits with the send's error.",
        closes: "Same event. Exit: when the application restarts.",
        explains: "The failed send; the exit and the input that stays unread",
        source: "KIP-91",
    }];

    const LIMITS: &[&str] =
        &["**Failed sends.** A producer that stays stuck after a fault is reported only once the \
        `writes-succeed` bound has passed."];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Failed, FAILED), (Rejected, None), (Exited, None)], NO_PROGRESS]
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

    fn is_similar_to(&self, other: &Self) -> bool {
        let has_same_delay = match (self.limit.delay(), other.limit.delay()) {
            (Some(Delay::Outage(a)), Some(Delay::Outage(b))) => a.reason() == b.reason(),
            (a, b) => a == b,
        };
        self.error == other.error && same_variant(&self.limit, &other.limit) && has_same_delay
    }
}
