//! writes-succeed (ours): what an application hands over is acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use broker::ids::TopicPartition;
use engine::history::{HistoryEvent, Value};
use engine::trace::{Fact, TraceEvent};
use reports::model::Anomaly;

use crate::model::{ACKED_BY_NOBODY, PRODUCER_RATE};
use crate::{Check, EndOfRun, Findings, Interest, Model, PermittedLoss, Responsible, Step, WHOLE_TOPIC};

/// Every record that an application hands to its producer is acknowledged. One that is not is permitted, by the setting that made
/// the client give up or by what the topic takes, and counted whether or not the application looks at the answer. Source: ours.
///
/// With `acks=0` nobody answers, and the application takes its records for written: those that no log holds in the end are lost.
///
/// Transactions are left out: their application does again what was aborted, and `exactly-once` looks at that.
#[derive(Debug, Default)]
pub struct WritesSucceed {
    /// What no broker answered for, with the event at which the client was done with the first.
    unanswered: BTreeMap<TopicPartition, (Responsible, BTreeSet<Value>)>,
}

/// What would have helped.
pub fn remedy(error: &str, setting: Option<&str>) -> Option<String> {
    let name = setting.and_then(|setting| setting.split('=').next());
    let words = match (error, name) {
        (_, Some("retries")) => "retries=2147483647",
        (_, Some("delivery.timeout.ms")) => "a longer delivery.timeout.ms",
        (_, Some("max.block.ms")) => "a longer max.block.ms",
        (_, Some("max.request.size")) => "a larger max.request.size",
        (_, Some("buffer.memory")) => "a larger buffer.memory",
        ("MESSAGE_TOO_LARGE", _) => "a larger max.message.bytes",
        ("RECORD_LIST_TOO_LARGE", _) => "a batch.size below segment.bytes",
        ("INVALID_TIMESTAMP", _) => "message.timestamp.type=LogAppendTime",
        ("INVALID_RECORD", _) => "a key in every record",
        _ => return None,
    };
    Some(words.to_owned())
}

/// What kept the brokers from taking these in time, and what would have helped: more than patience does.
fn holdup(event: &TraceEvent, partition: &TopicPartition, model: &Model) -> Option<(String, Option<String>)> {
    if let Some(quota) = event.host.and_then(|host| model.slowed(host, PRODUCER_RATE)) {
        return Some((quota.reason, quota.prevented_by));
    }
    let state = model.log_of(partition).and_then(|log| model.log(log).partition.as_ref())?;
    let wanted = usize::try_from(state.min_isr).unwrap_or(0).min(state.replicas.len());
    let in_sync = state.isr.len();
    (in_sync < wanted).then(|| (format!("min.insync.replicas={wanted}, {in_sync} in sync"), None))
}

/// The error with the setting that stands behind it: the client's own, or the topic's.
pub fn reason(error: &str, setting: Option<&str>) -> String {
    let setting = setting.or(match error {
        "MESSAGE_TOO_LARGE" => Some("max.message.bytes"),
        "RECORD_LIST_TOO_LARGE" => Some("segment.bytes"),
        "INVALID_TIMESTAMP" => Some("message.timestamp.after.max.ms or .before.max.ms"),
        // Nothing else is wrong with what our producers write.
        "INVALID_RECORD" => Some("cleanup.policy=compact, no key"),
        _ => None,
    });
    setting.map_or_else(|| error.to_owned(), |setting| format!("{error} ({setting})"))
}

impl Check for WritesSucceed {
    fn interest(&self) -> Interest {
        Interest::ACKED.and(Interest::FAILED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, found: &mut Findings) {
        let Fact::Client(fact) = &event.fact else { return };
        let (partition, error, setting, values): (_, _, _, &[Value]) = match fact {
            HistoryEvent::Failed { partition, error, setting, values, .. } => {
                (partition.clone(), error, setting.as_deref(), values)
            }
            HistoryEvent::Refused { topic, value, error, setting } => (
                TopicPartition::new(topic.clone(), WHOLE_TOPIC),
                error,
                Some(setting.as_str()),
                std::slice::from_ref(value),
            ),
            HistoryEvent::Acked { partition, base_offset, values, .. } => {
                found.compared(values.len() as u64);
                if base_offset.is_none() {
                    let first = || {
                        let what = format!("records of {partition} are sent, and nobody answers");
                        Responsible { fault: None, event: event.event, at: event.at, what }
                    };
                    let sent = self.unanswered.entry(partition.clone());
                    sent.or_insert_with(|| (first(), BTreeSet::new())).1.extend(values);
                }
                return;
            }
            _ => return,
        };
        let writer = values.first().and_then(|value| model.config().writer_of(*value));
        if error == ACKED_BY_NOBODY || writer.is_none_or(|writer| writer.transactional_id.is_some()) {
            return;
        }
        found.compared(values.len() as u64);
        // To wait longer is no use when the topic is gone.
        let is_gone = model.is_topic_deleted(&partition.topic);
        let is_late = setting.is_some_and(|setting| setting.starts_with("delivery.timeout.ms"));
        let holdup = holdup(event, &partition, model).filter(|_| is_late && !is_gone);
        let (reason, remedy) = match (reason(error, setting), holdup) {
            (reason, Some((cause, better))) => {
                (format!("{reason}; {cause}"), better.or_else(|| remedy(error, setting)))
            }
            (reason, None) => (reason, remedy(error, setting)),
        };
        found.permitted(PermittedLoss {
            anomaly: Anomaly::Failed,
            partition,
            offsets: (-1, -1),
            records: values.len() as u64,
            event: event.event,
            at: event.at,
            reason,
            prevented_by: remedy.filter(|_| !is_gone),
            responsible: Vec::new(),
        });
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        if !end.settled {
            return;
        }
        for (partition, (first, values)) in std::mem::take(&mut self.unanswered) {
            // What was deleted since then nobody can look for.
            let log = model.log_of(&partition).map(|log| model.log(log));
            if log.is_none_or(|log| log.is_deleted || log.start > 0 || log.compacted.end > 0) {
                continue;
            }
            let Some(held) = end.logs.get(&partition) else { continue };
            let held: BTreeSet<Value> = held.iter().map(|record| record.value).collect();
            let records = values.difference(&held).count() as u64;
            if records > 0 {
                found.permitted(PermittedLoss {
                    anomaly: Anomaly::Lost,
                    partition,
                    offsets: (-1, -1),
                    records,
                    event: end.event,
                    at: end.at,
                    reason: "acks=0".to_owned(),
                    prevented_by: Some("acks=all".to_owned()),
                    responsible: vec![first],
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CheckResult;
    use crate::fixture::*;
    use engine::history::Acks;

    const NAME: &str = "writes-succeed";

    fn failed(error: &str, setting: Option<&str>) -> HistoryEvent {
        let (error, setting) = (error.to_owned(), setting.map(str::to_owned));
        HistoryEvent::Failed {
            partition: partition(),
            is_definite: true,
            error,
            setting,
            values: values(3..5),
        }
    }

    #[test]
    fn what_is_acknowledged_is_accepted() {
        let mut trace = TraceBuilder::new();
        trace.ack(0, values(1..3));
        assert_eq!(trace.outcome(NAME), CheckResult::Held);
    }

    #[test]
    fn what_is_given_up_is_counted_with_its_error_and_the_setting_behind_it() {
        let mut trace = TraceBuilder::new();
        trace.ack(0, values(1..3));
        let limit = Some("delivery.timeout.ms=5000");
        trace.client(PRODUCER, failed("TimeoutException", limit));
        trace.client(PRODUCER, failed("TimeoutException", limit));
        trace.client(PRODUCER, failed("INVALID_RECORD", None));
        let result = trace.verdict(NAME);
        assert_eq!((result.result, result.examined), (CheckResult::PermittedLoss, 8));
        let told: Vec<_> = result.permitted.iter().map(|one| (one.records, one.reason.as_str())).collect();
        let (late, keyless) = (
            "TimeoutException (delivery.timeout.ms=5000)",
            "INVALID_RECORD (cleanup.policy=compact, no key)",
        );
        assert_eq!(told, [(4, late), (2, keyless)]);
        assert!(result.permitted.iter().all(|one| one.anomaly == Anomaly::Failed));
        assert_eq!(result.permitted[0].prevented_by.as_deref(), Some("a longer delivery.timeout.ms"));
    }

    #[test]
    fn to_wait_longer_for_a_deleted_topic_prevents_nothing() {
        let mut trace = TraceBuilder::started(config());
        trace.delete_topic().client(PRODUCER, failed("TimeoutException", Some("delivery.timeout.ms=5000")));
        assert_eq!(trace.verdict(NAME).permitted[0].prevented_by, None);
    }

    #[test]
    fn what_waited_for_replicas_says_so() {
        let mut trace = TraceBuilder::started(config());
        trace
            .elect(Some(0), 0, &[0])
            .client(PRODUCER, failed("TimeoutException", Some("delivery.timeout.ms=5000")));
        let told = trace.verdict(NAME).permitted[0].reason.clone();
        assert_eq!(told, "TimeoutException (delivery.timeout.ms=5000); min.insync.replicas=2, 1 in sync");
    }

    #[test]
    fn what_nobody_answers_for_is_looked_for_in_the_end() {
        let unanswered = || HistoryEvent::Acked {
            partition: partition(),
            acks: Acks::None,
            is_idempotent: false,
            base_offset: None,
            values: values(1..4),
        };
        for (held, lost) in [(1..4, None), (2..3, Some(2))] {
            let mut trace = TraceBuilder::started(config());
            trace.client(PRODUCER, unanswered()).hold(0, None, values(held));
            let result = trace.verdict(NAME);
            let told = result.permitted.first();
            assert_eq!(told.map(|one| (one.anomaly, one.records)), lost.map(|lost| (Anomaly::Lost, lost)));
        }
    }

    #[test]
    fn what_the_client_refuses_has_no_partition() {
        let mut trace = TraceBuilder::new();
        let (error, setting) = ("RecordTooLargeException".to_owned(), "max.request.size=1048576".to_owned());
        let value = values(3..4)[0];
        trace.client(PRODUCER, HistoryEvent::Refused { topic: "orders".into(), value, error, setting });
        assert_eq!(trace.verdict(NAME).permitted[0].place(), "orders");
    }

    #[test]
    fn what_was_aborted_is_done_again() {
        let mut config = config();
        config.producers[0].transactional_id = Some("copy".to_owned());
        let mut trace = TraceBuilder::with(config);
        trace.client(PRODUCER, failed("the transaction was aborted", None));
        assert_eq!(trace.outcome(NAME), CheckResult::Vacuous);
    }
}
