//! Failed sends. The checker finds the limit that was reached from the plan and its own clock; which setting the producer
//! blames is not consulted.

use broker::config::TopicConfig;
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::wire::ErrorCode;
use engine::history::{HistoryEvent, Value, error_name};
use engine::plan::HostId;
use engine::trace::Fact;

use super::cause::{Cause, Delay, Limit, SendFailure};
use super::quotas::{PRODUCER_RATE, Quotas};
use super::{Observed, Taint, Taints};
use crate::SendLimits;
use crate::anomaly::Subject;
use crate::model::{Model, Rejection};

/// Records the cause of the failure that this event reports, and returns it. Returns `None` if no limit was reached.
pub(super) fn observe(seen: Observed<'_>, quotas: &Quotas, taints: &mut Taints) -> Option<Cause> {
    let Observed { event, model, .. } = seen;
    let (Fact::Client(fact), Some(host)) = (&event.fact, event.host) else { return None };
    let (error, limit) = match fact {
        HistoryEvent::Failed { partition, error, values, .. } => {
            let first = *values.first()?;
            let limits = &model.config().writer_of(first)?.limits;
            let limit = match Rejection::of(error) {
                Some(rejection) => rejection.limit(limits, model.past_topic_configs(&partition.topic)),
                None => exhausted((host, partition), error, limits, quotas, seen),
            };
            (error, limit?)
        }
        HistoryEvent::Refused { value, error, .. } => (error, refused(host, *value, error, model)?),
        _ => return None,
    };
    let cause = Cause::SendFailed(SendFailure { error: error.clone(), limit });
    taints.add_momentary(Taint::new(cause.clone(), Subject::Response(host).whole(), event.event));
    Some(cause)
}

impl Rejection {
    /// Returns the limit of the topic that this producer's records can exceed.
    fn limit(self, own: &SendLimits, configs: &[TopicConfig]) -> Option<Limit> {
        let exceeds = |bytes: u64, limit: i32| bytes > u64::try_from(limit).unwrap_or(0);
        let is_beyond = |time: Duration, limit: i64| time.as_millis() >= u128::try_from(limit).unwrap_or(0);
        configs.iter().find_map(|topic| match self {
            Rejection::MessageTooLarge => {
                exceeds(own.largest_record, topic.max_message_bytes).then_some(Limit::MessageSize)
            }
            Rejection::RecordListTooLarge => {
                exceeds(own.largest_record.max(own.batch_size), topic.segment_bytes)
                    .then_some(Limit::SegmentSize)
            }
            Rejection::InvalidTimestamp => {
                let is_old = is_beyond(
                    own.timestamps_behind.saturating_add(own.delivery_timeout),
                    topic.timestamp_before_max_ms,
                );
                let is_off = is_old || is_beyond(own.timestamps_ahead, topic.timestamp_after_max_ms);
                (is_off && !topic.log_append_time).then_some(Limit::Timestamp)
            }
            Rejection::InvalidRecord => {
                (topic.cleanup_policy.compacts && !own.has_keys).then_some(Limit::MissingKey)
            }
        })
    }
}

/// Returns the limit on time or attempts that a batch has reached.
fn exhausted(
    (host, partition): (HostId, &TopicPartition),
    error: &str,
    own: &SendLimits,
    quotas: &Quotas,
    Observed { step, model, .. }: Observed<'_>,
) -> Option<Limit> {
    let age = model.elapsed_on(host, step.sent_at?);
    // The parts of a batch that was split expire together, whenever their own records were sent.
    let mut limits = model.past_topic_configs(&partition.topic).iter().map(|config| config.max_message_bytes);
    let may_be_split = limits.any(|limit| u64::try_from(limit).is_ok_and(|limit| limit < own.batch_size));
    let oldest = if may_be_split { model.elapsed_on(host, Instant::ZERO) } else { age };
    if oldest >= own.delivery_timeout {
        let delay = delay(host, partition, quotas, model);
        return Some(Limit::DeliveryTimeout { ms: own.delivery_timeout.as_millis(), delay });
    }
    (step.retries >= own.retries && is_retriable(error)).then_some(Limit::Retries(own.retries))
}

/// Returns whether a producer with retries left would have sent the batch again after this error.
fn is_retriable(error: &str) -> bool {
    use ErrorCode::{ConcurrentTransactions, OutOfOrderSequenceNumber, UnknownProducerId};
    let mut codes = (1..=i16::from(u8::MAX)).filter_map(ErrorCode::try_from_code);
    codes.find(|code| error_name(*code) == error).is_some_and(|code| {
        code.is_retriable()
            || matches!(code, OutOfOrderSequenceNumber | UnknownProducerId | ConcurrentTransactions)
    })
}

fn delay(host: HostId, partition: &TopicPartition, quotas: &Quotas, model: &Model) -> Option<Delay> {
    if model.is_topic_deleted(&partition.topic) {
        return Some(Delay::TopicDeleted);
    }
    if let Some((rate, _)) = quotas.throttling(host, PRODUCER_RATE, model) {
        return Some(Delay::Quota(PRODUCER_RATE, *rate));
    }
    let state = model.log(model.log_of(partition)?).partition.as_ref()?;
    let (wanted, in_sync) =
        (usize::try_from(state.min_isr).unwrap_or(0).min(state.replicas.len()), state.isr.len());
    (in_sync < wanted).then_some(Delay::UnderMinIsr { wanted, in_sync })
}

/// Returns the limit for which the producer itself may refuse a record.
fn refused(host: HostId, value: Value, error: &str, model: &Model) -> Option<Limit> {
    let own = &model.config().writer_of(value)?.limits;
    if error == RECORD_TOO_LARGE {
        return too_large(own);
    }
    let waited = model.elapsed_on(host, model.client(host).sent_last);
    (waited >= own.max_block).then_some(Limit::MaxBlock { ms: own.max_block.as_millis() })
}

/// The exception with which a producer refuses a record that fits into no request.
pub(super) const RECORD_TOO_LARGE: &str = "RecordTooLargeException";

/// Returns the limit of the producer that its largest record exceeds.
pub(super) fn too_large(own: &SendLimits) -> Option<Limit> {
    match own.buffer_memory < own.max_request_size {
        true => (own.largest_record > own.buffer_memory).then_some(Limit::BufferMemory(own.buffer_memory)),
        false => {
            (own.largest_record > own.max_request_size).then_some(Limit::RequestSize(own.max_request_size))
        }
    }
}
