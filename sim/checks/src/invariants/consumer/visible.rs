//! `high-watermark-visible` (HWMONO, P-14): clients read only committed records, and never get an end offset below
//! what they have read.

use std::collections::BTreeMap;
use std::ops::Range;

use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::{EventData, TraceEvent};
use state::{LogModel, Model, ModelStep, PartitionKey};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Observer, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum ReadViolation {
    #[error(
        "{host} read {partition} up to offset {last}, but only offsets below {max_high_watermark} were ever \
         committed"
    )]
    ReadUncommitted { host: String, partition: TopicPartition, last: Offset, max_high_watermark: Offset },
    #[error(
        "{host} received end offset {end} for {partition}, but only offsets below {highest} were ever \
         committed"
    )]
    EndOffsetUncommitted { host: String, end: Offset, partition: TopicPartition, highest: Offset },
    #[error(
        "{host} received end offset {end} for {partition}, expected at least {seen}, which it had seen \
         before"
    )]
    EndOffsetDecreased { host: String, end: Offset, partition: TopicPartition, seen: Offset },
    #[error("{host} reset {partition} to offset {offset}, but ListOffsets returned {end}")]
    ResetToOtherOffset { host: String, partition: TopicPartition, offset: Offset, end: Offset },
}

/// ListOffsets returns no end offset above the high watermark, and a reset to `latest` continues exactly at
/// the returned offset. Otherwise `auto.offset.reset` would be blamed for the skipped records.
///
/// High watermarks in Fetch responses are not checked: a new leader may return an older one there (Kafka
/// protects only ListOffsets). A consumer that resumes at an offset that may have been committed or read in a
/// deleted topic of the same name asks for the end of one of that topic's epochs, so the response says
/// nothing about what it has read since.
#[derive(Debug, Default)]
pub struct HighWatermarkVisible {
    seen: BTreeMap<(HostId, PartitionKey), ClientView>,
}

/// What a client knows of a partition.
#[derive(Debug, Default)]
struct ClientView {
    /// The highest end offset that the client has seen, and the event at which it saw it.
    end: (Offset, u64),
    /// Whether the client has restarted since, and so knows no leader epoch from that time.
    has_restarted: bool,
    /// The offset at which the client resumes, if it is a committed offset or one of a deleted topic and
    /// nothing has been read there yet.
    resume_offset: Option<Offset>,
    /// The last poll of a deleted topic that `resume_offset` has taken into account.
    deleted_poll: Option<(u64, Offset)>,
    /// The client's position.
    position: Option<Offset>,
    /// The end offset that ListOffsets returned, until the client has moved there.
    reset_offset: Option<Offset>,
}

impl HighWatermarkVisible {
    fn seen(&mut self, host: HostId, partition: &TopicPartition, model: &Model) -> &mut ClientView {
        let seen = self.seen.entry((host, model.key_of(partition))).or_default();
        let poll = model.client(host).deleted_reads.get(partition).and_then(|reads| reads.last_poll);
        if poll != seen.deleted_poll {
            seen.deleted_poll = poll;
            seen.resume_offset = poll.map(|(_, position)| position);
        }
        seen
    }

    fn on_poll(
        &mut self,
        event: &TraceEvent,
        host: HostId,
        log: usize,
        last: Offset,
        model: &Model,
        findings: &mut Findings,
    ) {
        let LogModel { id, max_high_watermark, .. } = model.log(log);
        let seen = self.seen(host, &id.partition, model);
        let end = if last >= seen.end.0 { (last + 1, event.event) } else { seen.end };
        *seen = ClientView {
            end,
            position: Some(last + 1),
            deleted_poll: seen.deleted_poll,
            ..ClientView::default()
        };
        if last >= *max_high_watermark {
            let name = model.name(host);
            let partition = &id.partition;
            let problem = ReadViolation::ReadUncommitted {
                host: name,
                partition: partition.clone(),
                last,
                max_high_watermark: *max_high_watermark,
            };
            findings.report_offsets(event, model, Some(log), problem, *max_high_watermark..last + 1);
        }
    }

    /// Checks that the end offset `end` of a ListOffsets response is not below one that the client has seen.
    fn end_offset(
        &mut self,
        event: &TraceEvent,
        host: HostId,
        log: usize,
        end: Offset,
        model: &Model,
    ) -> Option<ObservedAnomaly> {
        let LogModel { id, max_high_watermark, .. } = model.log(log);
        // ListOffsets identifies a topic by name, so a broker with stale metadata returns the end of the
        // deleted topic.
        if *max_high_watermark < end && end <= model.deleted_topic_end(&id.partition) {
            return None;
        }
        let view = self.seen(host, &id.partition, model);
        let (seen, since) = view.end;
        if end >= seen {
            view.end = (end, event.event);
            view.has_restarted = false;
            return None;
        }
        let mut anomaly = rewind(host, log, end..seen, seen, model).since(since);
        if view.has_restarted {
            anomaly.scopes.push(Subject::Response(host).whole());
        }
        // The last stable offset returns to the start of a transaction whose marker was lost.
        let is_stable_offset = model.config().reads_transactions(host, &id.partition.topic);
        if is_stable_offset {
            anomaly.scopes.push(Subject::Transactions(log).over(end..seen));
        }
        Some(anomaly)
    }

    /// Records that an OffsetsForLeaderEpoch response moved the position back to `end`, where the leader's
    /// log diverges. Returns an anomaly if the client had seen a higher end offset.
    fn on_truncation(
        &mut self,
        event: &TraceEvent,
        host: HostId,
        log: usize,
        end: Offset,
        model: &Model,
    ) -> Option<ObservedAnomaly> {
        let partition = &model.log(log).id.partition;
        let view = self.seen(host, partition, model);
        let position = view.position.replace(end);
        let resume_offset = view.resume_offset.take();
        let (seen, since) = view.end;
        let is_of_deleted_topic =
            resume_offset.is_some_and(|offset| offset <= model.deleted_topic_end(partition));
        if end >= seen || is_of_deleted_topic {
            return None;
        }
        view.end = (end, event.event);
        let anomaly = rewind(
            host,
            log,
            end..position.map_or(seen, |position| position.clamp(end + 1, seen)),
            seen,
            model,
        );
        Some(anomaly.since(if position == Some(seen) && resume_offset.is_none() { since } else { 0 }))
    }
}

/// Reports an end offset that no replica's high watermark has ever reached.
fn check_end_is_committed(
    event: &TraceEvent,
    host: HostId,
    index: usize,
    end: Offset,
    model: &Model,
    findings: &mut Findings,
) {
    let log = model.log(index);
    let partition = &log.id.partition;
    // A replica does not report the high watermark that it recovers from disk as a change.
    let current = log.replicas.values().map(|replica| replica.high_watermark);
    let highest = current.fold(log.max_high_watermark.max(log.start), Offset::max);
    // A broker with stale metadata may respond for a deleted topic of the same name.
    if end > highest && !model.was_deleted(partition) {
        let problem = ReadViolation::EndOffsetUncommitted {
            host: model.name(host),
            end,
            partition: partition.clone(),
            highest,
        };
        findings.report_offsets(event, model, Some(index), problem, highest..end);
    }
}

/// Returns the anomaly of a client that learns that `offsets` do not exist, after it saw every offset below
/// `seen`.
fn rewind(host: HostId, log: usize, offsets: Range<Offset>, seen: Offset, model: &Model) -> ObservedAnomaly {
    let name = model.name(host);
    let partition = &model.log(log).id.partition;
    let end = offsets.start;
    let problem = ReadViolation::EndOffsetDecreased { host: name, end, partition: partition.clone(), seen };
    ObservedAnomaly::new(AnomalyKind::Rewind, [Subject::Branch(log).over(offsets)], problem)
        .at(log, end..seen)
        .seen_by(Observer::Consumer(host))
}

impl Check for HighWatermarkVisible {
    fn interest(&self) -> Interest {
        Interest::READS.and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        let EventData::Client(
            data @ (HistoryEvent::Polled { partition, .. }
            | HistoryEvent::Positioned { partition, .. }
            | HistoryEvent::EndOffset { partition, .. }),
        ) = &event.data
        else {
            let views = self.seen.iter_mut().filter(|((reader, _), _)| *reader == host);
            for (_, seen) in views {
                seen.has_restarted = true;
            }
            return;
        };
        let Some(log) = model.log_of(partition) else { return };
        let anomaly = match *data {
            HistoryEvent::Polled { ref records, .. } => {
                if let Some((last, _)) = records.last() {
                    self.on_poll(event, host, log, *last, model, findings);
                }
                None
            }
            HistoryEvent::EndOffset { offset, .. } => {
                self.seen(host, partition, model).reset_offset = Some(offset);
                check_end_is_committed(event, host, log, offset, model, findings);
                self.end_offset(event, host, log, offset, model)
            }
            HistoryEvent::Positioned { offset, reason: PositionReason::TruncationDetected, .. } => {
                self.on_truncation(event, host, log, offset, model)
            }
            HistoryEvent::Positioned { offset, reason, .. } => {
                let seen = self.seen(host, partition, model);
                if let Some(end) = seen.reset_offset.take()
                    && end != offset
                    && matches!(reason, PositionReason::Start | PositionReason::Reset)
                {
                    let problem = ReadViolation::ResetToOtherOffset {
                        host: model.name(host),
                        partition: partition.clone(),
                        offset,
                        end,
                    };
                    findings.report(event, model, Some(log), problem);
                }
                seen.position = Some(offset);
                if reason == PositionReason::Committed {
                    seen.resume_offset = Some(offset);
                }
                return;
            }
            _ => return,
        };
        findings.count_comparison(1);
        findings.anomalies.extend(anomaly);
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::TopicId;

    use plan::history::{HistoryEvent, PositionReason};

    use super::*;
    use crate::fixture::*;

    const NAME: &str = "high-watermark-visible";

    fn committed() -> TraceBuilder {
        let mut trace = TraceBuilder::started(config());
        trace.write(0, &[1, 2], batch(0, 5, 0, 1)).commit(0, 0, 0, 5);
        trace
    }

    fn observe_offsets(offset: Offset) -> HistoryEvent {
        HistoryEvent::EndOffset { partition: partition(), offset }
    }

    #[test]
    fn increasing_end_offsets_are_accepted() {
        let mut trace = committed();
        trace
            .client(CONSUMER, observe_offsets(2))
            .poll(0, values(1..4))
            .client(CONSUMER, observe_offsets(3))
            .client(PRODUCER, observe_offsets(1));
        assert_eq!(trace.outcome(NAME), Outcome::Held, "each client is tracked separately");
    }

    #[test]
    fn an_end_offset_above_the_high_watermark_is_rejected() {
        for (end, expected) in [(5, Outcome::Held), (7, Outcome::Violated)] {
            let mut trace = committed();
            trace.write(0, &[], batch(5, 2, 0, 2)).client(CONSUMER, observe_offsets(end));
            assert_eq!(trace.outcome(NAME), expected, "{end}");
        }
    }

    #[test]
    fn a_reset_continues_at_the_returned_end_offset() {
        for (offset, expected) in [(3, Outcome::Held), (4, Outcome::Violated)] {
            let mut trace = committed();
            trace.client(CONSUMER, observe_offsets(3)).move_to(offset, PositionReason::Reset);
            assert_eq!(trace.outcome(NAME), expected, "{offset}");
        }
    }

    #[test]
    fn r17_an_end_offset_below_one_already_seen_is_rejected() {
        let mut trace = committed();
        trace.poll(0, values(1..4)).client(CONSUMER, observe_offsets(2));
        assert_eq!(trace.verdict(NAME).violations[0].offsets, Some((2, 2)));
        let mut trace = committed();
        trace.client(CONSUMER, observe_offsets(5)).client(CONSUMER, observe_offsets(4));
        assert_eq!(trace.outcome(NAME), Outcome::Violated);
    }

    #[test]
    fn p_14_reading_uncommitted_records_is_rejected() {
        for (read, expected) in [(1..3, Outcome::Held), (1..4, Outcome::Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).write(0, &[], batch(2, 1, 0, 2)).commit(0, 0, 0, 2);
            trace.crash(0, plan::trace::CrashMode::Process).poll(0, values(read));
            assert_eq!(trace.outcome(NAME), expected);
        }
    }

    #[test]
    fn a_truncation_below_what_was_read_is_rejected() {
        let mut trace = committed();
        trace.poll(0, values(1..4));
        trace.move_to(1, PositionReason::TruncationDetected);
        assert_eq!(trace.outcome(NAME), Outcome::Violated);
    }

    #[test]
    fn a_truncation_at_an_offset_of_a_deleted_topic_does_not_apply_to_the_new_one() {
        for (committed, expected) in [(5, Outcome::Held), (6, Outcome::Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 5, 0, 1)).commit(0, 0, 0, 5).delete_topic();
            let topic = "orders".to_owned();
            let topic_id = TopicId::from_u128(7);
            trace.create(&topic, topic_id, 3);
            trace.client(CONSUMER, HistoryEvent::TopicFound { topic, topic_id }).poll(0, values(1..4));
            trace
                .move_to(committed, PositionReason::Committed)
                .move_to(0, PositionReason::TruncationDetected);
            assert_eq!(trace.outcome(NAME), expected, "{committed}");
        }
    }

    #[test]
    fn a_consumer_sent_back_to_a_deleted_topic_has_its_leader_epoch() {
        for (is_led_back, expected) in [(true, Outcome::Held), (false, Outcome::Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 5, 0, 1)).commit(0, 0, 0, 5).delete_topic();
            let old = TopicId::from_u128(6);
            let new = TopicId::from_u128(7);
            let means = |topic_id| HistoryEvent::TopicReplaced { topic: "orders".to_owned(), topic_id };
            trace.create("orders", new, 3).client(CONSUMER, means(new)).poll(0, values(7..9));
            if is_led_back {
                trace.client(CONSUMER, means(old)).poll(0, values(1..6)).client(CONSUMER, means(new));
            }
            trace.move_to(0, PositionReason::TruncationDetected);
            assert_eq!(trace.outcome(NAME), expected, "{is_led_back}");
        }
    }

    #[test]
    fn a_broker_with_stale_metadata_may_return_the_end_of_a_deleted_topic() {
        for (end, expected) in [(5, Outcome::Held), (6, Outcome::Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 5, 0, 1)).commit(0, 0, 0, 5).delete_topic();
            let topic = "orders".to_owned();
            let topic_id = TopicId::from_u128(7);
            trace.create(&topic, topic_id, 3).client(CONSUMER, HistoryEvent::TopicFound { topic, topic_id });
            trace.client(CONSUMER, observe_offsets(end)).client(CONSUMER, observe_offsets(3));
            assert_eq!(trace.outcome(NAME), expected, "{end}");
        }
    }

    #[test]
    fn a_truncation_offset_is_not_a_high_watermark() {
        let mut trace = committed();
        trace.move_to(4, PositionReason::TruncationDetected);
        trace.client(CONSUMER, observe_offsets(3));
        assert_eq!(trace.outcome(NAME), Outcome::Held);
    }
}
