//! Checks that the errors that a producer sees are legitimate. A cause may explain their consequences,
//! so the errors themselves must be checked first.
//!
//! - `rejections-legal` (REP-10): a broker rejects a batch only if the condition of the error holds, and
//!   always if it exceeds a limit of its topic.
//! - `retries-legal` (KIP-91): a producer retries within `retries`.

use broker::collections::VecSet;
use broker::ids::TopicPartition;
use broker::trace::{AppendRole, BatchSummary, Observation, ProduceRejection};
use broker::wire::{ClientError, ErrorCode};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent};
use state::{LogModel, Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum ProduceViolation {
    #[error("although it is the leader")]
    RejectedByLeader,
    #[error("with {isr_size} replicas in sync, expected that error only with fewer than {needed}")]
    RejectedWithEnoughReplicas { isr_size: usize, needed: usize },
    #[error("for acks={acks}, expected it only for acks=all")]
    RejectedWithoutAcksAll { acks: i16 },
    #[error("for {bytes} bytes, expected it only above max.message.bytes={limit}")]
    RejectedWithinSizeLimit { bytes: usize, limit: i32 },
    #[error("for a record that is {age_ms} ms old, which the topic's limits allow")]
    RejectedWithValidTimestamp { age_ms: i64 },
    #[error("appends a batch of {bytes} bytes, expected at most max.message.bytes={max_message_bytes}")]
    BatchTooLarge { bytes: u32, max_message_bytes: i32 },
    #[error(
        "appends a batch that is {age_ms} ms old, expected at most \
         message.timestamp.before.max.ms={timestamp_before_max_ms}"
    )]
    BatchTooOld { age_ms: i64, timestamp_before_max_ms: i64 },
    #[error(
        "appends a batch that is {ahead_ms} ms ahead, expected at most \
         message.timestamp.after.max.ms={timestamp_after_max_ms}"
    )]
    BatchInFuture { ahead_ms: i64, timestamp_after_max_ms: i64 },
    #[error(
        "{host}: a batch for {partition} was sent {attempts} times, last after {error}, which is more than \
         retries={retries} allows"
    )]
    TooManyRetries {
        host: String,
        partition: TopicPartition,
        attempts: u32,
        error: ClientError,
        retries: u32,
    },
}

/// Returns whether a batch has records of the scenario's producers, and the plan knows the limits of its topic.
fn is_planned_write(batch: &BatchSummary, topic: &str, model: &Model) -> bool {
    let config = model.config();
    !batch.is_control
        && !config.has_external_clients
        && config.producers.iter().any(|producer| producer.topic == *topic)
}

/// A broker returns `NOT_LEADER_OR_FOLLOWER` only if it does not lead or is shutting down;
/// `NOT_ENOUGH_REPLICAS` only for `acks=all` and while the last ISR that it knows to be committed is too
/// small; `MESSAGE_TOO_LARGE` and `INVALID_TIMESTAMP` exactly beyond the topic's limits. Source: REP-10;
/// KIP-937, `Partition.appendRecordsToLeader`.
#[derive(Debug, Default)]
pub struct RejectionsLegal {
    reported: VecSet<usize>,
}

impl RejectionsLegal {
    /// Returns the reason why a rejection is illegitimate, or `None` if it is legitimate.
    fn check_rejection(
        &self,
        host: HostId,
        log: &LogModel,
        rejection: ProduceRejection,
        model: &Model,
    ) -> Option<ProduceViolation> {
        let replica = log.replica(host)?;
        // Outside clients may change settings that the plan does not know.
        let configs = if model.config().has_external_clients {
            &[]
        } else {
            model.topic_configs(&log.id.partition.topic)
        };
        let mut configs = configs.iter().peekable();
        match rejection {
            ProduceRejection::NotLeader => {
                if replica.led_until == u64::MAX
                    && !replica.is_offline
                    && !model.cluster().is_shutting_down(host)
                {
                    Some(ProduceViolation::RejectedByLeader)
                } else {
                    None
                }
            }
            ProduceRejection::NotEnoughReplicas { acks: -1 } => {
                let needed = configs
                    .map(|config| config.min_insync_replicas as usize)
                    .max()?
                    .min(log.copies.most_replicas);
                if replica.known_isr_size >= needed {
                    Some(ProduceViolation::RejectedWithEnoughReplicas {
                        isr_size: replica.known_isr_size,
                        needed,
                    })
                } else {
                    None
                }
            }
            ProduceRejection::NotEnoughReplicas { acks } => {
                Some(ProduceViolation::RejectedWithoutAcksAll { acks })
            }
            ProduceRejection::TooLarge { bytes } => {
                let limit = configs.map(|config| config.max_message_bytes).min()?;
                if bytes as i64 <= limit.into() {
                    Some(ProduceViolation::RejectedWithinSizeLimit { bytes, limit })
                } else {
                    None
                }
            }
            ProduceRejection::InvalidTimestamp { timestamp } => {
                configs.peek()?;
                let age = model.wall_clock_ms(host).saturating_sub(timestamp);
                let is_valid = configs.all(|config| {
                    age < config.timestamp_before_max_ms
                        && age.saturating_neg() < config.timestamp_after_max_ms
                });
                if is_valid {
                    Some(ProduceViolation::RejectedWithValidTimestamp { age_ms: age })
                } else {
                    None
                }
            }
        }
    }
}

/// Returns the limit of its topic that an appended batch exceeds, whichever config the leader has.
fn exceeded_limit(
    batch: &BatchSummary,
    topic: &str,
    host: HostId,
    model: &Model,
) -> Option<ProduceViolation> {
    let age = model.wall_clock_ms(host).saturating_sub(batch.max_timestamp);
    let mut exceeded = None;
    for config in model.topic_configs(topic) {
        let has_timestamp = !config.log_append_time && batch.max_timestamp >= 0;
        exceeded = Some(if i64::from(batch.bytes) > config.max_message_bytes.into() {
            ProduceViolation::BatchTooLarge {
                bytes: batch.bytes,
                max_message_bytes: config.max_message_bytes,
            }
        } else if has_timestamp && age - 1 > config.timestamp_before_max_ms {
            ProduceViolation::BatchTooOld {
                age_ms: age,
                timestamp_before_max_ms: config.timestamp_before_max_ms,
            }
        } else if has_timestamp && -age - 1 > config.timestamp_after_max_ms {
            ProduceViolation::BatchInFuture {
                ahead_ms: -age,
                timestamp_after_max_ms: config.timestamp_after_max_ms,
            }
        } else {
            return None;
        });
    }
    exceeded
}

impl Check for RejectionsLegal {
    fn interest(&self) -> Interest {
        Interest::OTHER_NODE.and(Interest::APPENDED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((data, index, host)) = step.replica_event(event) else { return };
        if let Observation::Appended { log, role: AppendRole::Leader(_), batch } = data
            && is_planned_write(batch, &log.partition.topic, model)
            && let Some(problem) = exceeded_limit(batch, &log.partition.topic, host, model)
            && self.reported.insert(index)
        {
            let problem = Problem::by(format!("{log}: {}", model.name(host)), problem);
            findings.report(event, model, Some(index), problem);
        }
        if let Observation::ProduceRejected { log, rejection } = data {
            findings.count_comparison(1);
            if let Some(problem) = self.check_rejection(host, model.log(index), *rejection, model)
                && self.reported.insert(index)
            {
                let subject = format!("{log}: {} returns {}", model.name(host), rejection.error_name());
                let problem = Problem::by(subject, problem);
                findings.report(event, model, Some(index), problem);
            }
        }
    }
}

/// A producer retries a batch at most `retries` times. Source: KIP-91.
///
/// Retries are in the history only if they can matter to the application: without idempotence, or with a
/// limit on `retries`.
#[derive(Debug, Default)]
pub struct RetriesLegal {
    reported: VecSet<HostId>,
}

impl Check for RetriesLegal {
    fn interest(&self) -> Interest {
        Interest::FAILED
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Client(HistoryEvent::Retried { partition, records, error }), Some(host)) =
            (&event.data, event.host)
        else {
            return;
        };
        let Some(writer) = model.config().producer_of(records.0) else { return };
        let limits = &writer.limits;
        findings.count_comparison(1);
        // The parts of a batch that is split are new batches.
        let is_counted = limits.counts_retry(*error) && *error != ErrorCode::MessageTooLarge;
        if is_counted && step.retries >= limits.retries && self.reported.insert(host) {
            let problem = ProduceViolation::TooManyRetries {
                host: model.name(host),
                partition: partition.clone(),
                attempts: step.retries + 2,
                error: *error,
                retries: limits.retries,
            };
            findings.report(event, model, model.log_of(partition), problem);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Outcome::{Held, Violated};
    use crate::fixture::*;
    use broker::time::Instant;

    #[test]
    fn a_batch_beyond_a_limit_must_be_rejected() {
        let ahead =
            |ms: i64| BatchSummary { max_timestamp: Instant::ZERO.as_unix_ms() + ms, ..batch(0, 1, 0, 1) };
        for (limit, within, beyond) in [
            ("max.message.bytes", batch(0, 10, 0, 1), batch(0, 11, 0, 1)),
            ("message.timestamp.before.max.ms", ahead(-900), ahead(-1_100)),
            ("message.timestamp.after.max.ms", ahead(900), ahead(1_100)),
        ] {
            for (batch, is_violated) in [(within, false), (beyond, true)] {
                let mut trace = TraceBuilder::started(config().with_setting(limit, "1000"));
                trace.write(0, &[], batch);
                assert_eq!(trace.outcome("rejections-legal") == Violated, is_violated, "{limit}");
            }
        }
    }

    #[test]
    fn a_rejection_needs_its_condition() {
        use ProduceRejection::*;
        let aged = |ms: i64| InvalidTimestamp { timestamp: Instant::ZERO.as_unix_ms() - ms };
        for (host, isr, rejection, expected) in [
            (0, &[0][..], NotEnoughReplicas { acks: -1 }, Held),
            (0, &[0, 1], NotEnoughReplicas { acks: -1 }, Violated),
            (0, &[0], NotEnoughReplicas { acks: 1 }, Violated),
            (1, &[0, 1], NotLeader, Held),
            (0, &[0, 1], NotLeader, Violated),
            (0, &[0, 1], TooLarge { bytes: 1_048_589 }, Held),
            (0, &[0, 1], TooLarge { bytes: 1_048_588 }, Violated),
            (0, &[0, 1], aged(60_000), Held),
            (0, &[0, 1], aged(59_000), Violated),
        ] {
            let mut trace =
                TraceBuilder::started(config().with_setting("message.timestamp.before.max.ms", "60000"));
            trace
                .elect(Some(0), 0, isr)
                .isr_committed(0, 0, isr)
                .node(host, Observation::ProduceRejected { log: log(), rejection });
            assert_eq!(trace.outcome("rejections-legal"), expected, "{rejection:?} from {host} with {isr:?}");
        }
    }

    fn retried(error: ErrorCode) -> HistoryEvent {
        let records = (values(0..1)[0], values(0..1)[0]);
        HistoryEvent::Retried { partition: partition(), records, error: error.into() }
    }

    #[test]
    fn a_batch_is_retried_at_most_retries_times() {
        for (retries, expected) in [(2, Held), (3, Violated)] {
            let mut trace =
                TraceBuilder::started(config().with_producer(|producer| producer.limits.retries = 2));
            trace.send(values(0..1));
            for _ in 0..retries {
                trace.client(PRODUCER, retried(ErrorCode::NetworkException));
            }
            assert_eq!(trace.outcome("retries-legal"), expected, "{retries} retries");
        }
    }
}
