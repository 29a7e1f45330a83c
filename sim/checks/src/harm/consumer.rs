//! `reads-monotonic` (H-3): a consumer neither re-reads nor skips records.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason, Value};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::{EndOfRun, LogModel, Model, ModelStep, PartitionKey};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Observer, Scope, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum ReadViolation {
    #[error("a consumer skipped offset {first} of {partition} and continued at offset {next}")]
    Skipped { first: Offset, partition: TopicPartition, next: Offset },
    #[error("a consumer received offset {offset} of {partition}, expected offset {next} or higher")]
    ReadAgain { offset: Offset, partition: TopicPartition, next: Offset },
    #[error(
        "{partition}: auto.offset.reset moved a consumer to offset {offset}, although its position \
         {position} was in range"
    )]
    ResetInRange { partition: TopicPartition, offset: Offset, position: Offset },
}

/// Checks that a consumer neither re-reads nor skips records. Source: H-3, Jepsen's `nonmonotonic-poll` and
/// `poll-skip`; KIP-232.
///
/// Between two position changes, delivered offsets increase strictly, and a gap contains no committed record,
/// except aborted ones for a `read_committed` consumer. `auto.offset.reset` never moves a consumer whose
/// position is valid. A consumer that switches to another topic of the same name has no position there yet. If it
/// continues there at its old offset, the records before that are unread.
///
/// Limit (checks): what clients read from a topic after its deletion is not compared.
#[derive(Debug, Default)]
pub struct ReadsMonotonic {
    /// The next offset that each consumer should read, by host and partition.
    positions: BTreeMap<(HostId, PartitionKey), Position>,
    /// The partitions in which a consumer without a group has the position that it had in a deleted topic.
    carried_over: BTreeSet<(HostId, TopicPartition)>,
}

/// The next offset that a consumer is to read, and the event since which the log has been known to reach it.
#[derive(Debug, Clone, Copy)]
struct Position {
    next: Offset,
    /// How far it has fetched. Markers and aborted records can put that beyond `next`.
    fetched: Offset,
    since: u64,
    /// The event that set the position.
    set_at: u64,
    /// Whether it is a committed offset that was beyond the end of the log when it was set.
    was_beyond_end: bool,
}

/// A move of a consumer's position other than by a poll.
struct PositionChange<'a> {
    partition: &'a TopicPartition,
    offset: Offset,
    reason: PositionReason,
}

/// Reports the committed records of `offsets` that a consumer's position has passed without delivering them.
fn report_skipped(
    reader: HostId,
    log: usize,
    offsets: Range<Offset>,
    since: u64,
    model: &Model,
    findings: &mut Findings,
) {
    let LogModel { id, committed, .. } = model.log(log);
    let is_read_committed = model.config().reads_transactions(reader, &id.partition.topic);
    let end = offsets.end.min(committed.end());
    let Some(first) = model.log(log).first_readable(offsets.start, end, is_read_committed) else { return };
    if offsets.start >= end {
        return;
    }
    let problem = ReadViolation::Skipped { first, partition: id.partition.clone(), next: offsets.end };
    // What was deleted later was there when the consumer passed it, so only the other scopes apply.
    let scopes = Scope::of_unread(log, first..end, is_read_committed)
        .into_iter()
        .filter(|scope| scope.subject != Subject::Log(log));
    findings.anomaly(
        ObservedAnomaly::new(AnomalyKind::Skipped, scopes, problem)
            .at(log, first..end)
            .counting_readable(is_read_committed)
            .since(since)
            .seen_by(Observer::Consumer(reader)),
    );
}

impl ReadsMonotonic {
    fn on_poll(
        &mut self,
        event: &TraceEvent,
        host: HostId,
        partition: &TopicPartition,
        records: &[(Offset, Value)],
        model: &Model,
        findings: &mut Findings,
    ) {
        let Some((first, _)) = records.first() else { return };
        if !self.carried_over.is_empty()
            && self.carried_over.remove(&(host, partition.clone()))
            && let Some(log) = model.log_of(partition)
        {
            let end = model.deleted_topic_end(partition).min(*first);
            report_skipped(host, log, model.log(log).start..end, 0, model, findings);
        }
        let position = self.positions.entry((host, model.key_of(partition))).or_insert(Position {
            next: *first,
            fetched: *first,
            since: event.event,
            set_at: event.event,
            was_beyond_end: false,
        });
        let Position { mut next, since, .. } = *position;
        for &(offset, _) in records {
            findings.count_comparison(1);
            if offset < next {
                let problem = ReadViolation::ReadAgain { offset, partition: partition.clone(), next };
                findings.report_offsets(event, model, model.log_of(partition), problem, offset..offset + 1);
            } else if offset > next
                && let Some(log) = model.log_of(partition)
            {
                report_skipped(host, log, next..offset, since, model, findings);
            }
            next = offset + 1;
        }
        *position =
            Position { next, fetched: next, since: event.event, set_at: event.event, was_beyond_end: false };
    }

    fn on_position_change(
        &mut self,
        event: &TraceEvent,
        host: HostId,
        change: PositionChange<'_>,
        model: &Model,
        findings: &mut Findings,
    ) {
        let PositionChange { partition, offset, reason } = change;
        if reason != PositionReason::TruncationDetected {
            self.carried_over.remove(&(host, partition.clone()));
        }
        // A committed offset may have been read at any earlier time.
        let since = if reason == PositionReason::Committed { 0 } else { event.event };
        let was_beyond_end = reason == PositionReason::Committed
            && model.log_of(partition).is_some_and(|log| offset > model.log(log).committed.end());
        let before = self.positions.insert(
            (host, model.key_of(partition)),
            Position { next: offset, fetched: offset, since, set_at: event.event, was_beyond_end },
        );
        let Some((index, log)) = model.log_of(partition).map(|index| (index, model.log(index))) else {
            return;
        };
        if matches!(reason, PositionReason::Start | PositionReason::Reset)
            && model.config().resets_to_earliest(host)
        {
            findings.evaluations += 1;
            report_skipped(
                host,
                index,
                log.start.max(model.deleted_topic_end(partition))..offset,
                0,
                model,
                findings,
            );
        }
        let Some(Position { next, fetched, since, set_at, was_beyond_end }) = before else { return };
        if reason != PositionReason::Reset {
            return;
        }
        findings.evaluations += 1;
        let injected = model.client(host).injected_out_of_range(&log.id);
        // A position at the log end offset is valid: the consumer waits for more records.
        if injected.is_none_or(|event| event < set_at)
            && !was_beyond_end
            && (log.start..=log.committed.end()).contains(&next)
        {
            let problem =
                ReadViolation::ResetInRange { partition: partition.clone(), offset, position: next };
            // It fetches the next record that it may read, after any markers.
            let wanted = log.first_readable(next, log.committed.end(), false).unwrap_or(next);
            let scopes = [Subject::Branch(index).at(fetched - 1), Subject::Remote(index).at(wanted)];
            let anomaly = ObservedAnomaly::new(AnomalyKind::Rewind, scopes, problem);
            findings
                .anomaly(anomaly.at(index, next..next + 1).since(since).seen_by(Observer::Consumer(host)));
        }
    }
}

impl Check for ReadsMonotonic {
    fn interest(&self) -> Interest {
        Interest::READS.and(Interest::OTHER_CLIENT).and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Client(HistoryEvent::Polled { partition, records, .. }) => {
                self.on_poll(event, host, partition, records, model, findings)
            }
            EventData::Client(HistoryEvent::Positioned { partition, offset, reason }) => {
                let change = PositionChange { partition, offset: *offset, reason: *reason };
                self.on_position_change(event, host, change, model, findings);
            }
            EventData::Client(HistoryEvent::CaughtUp { partition, offset }) => {
                if let Some(position) = self.positions.get_mut(&(host, model.key_of(partition))) {
                    position.fetched = position.next.max(*offset);
                }
            }
            // Stale metadata can also switch the consumer back to the deleted topic.
            EventData::Client(HistoryEvent::TopicReplaced { topic, .. }) => {
                let is_of_topic = |partition: &TopicPartition| *partition.topic == **topic;
                let old = self
                    .positions
                    .extract_if(.., |(reader, key), _| *reader == host && is_of_topic(&key.name));
                let old: Vec<_> = old.map(|((reader, key), _)| (reader, key.name)).collect();
                if model.config().is_application_consumer(host) {
                    self.carried_over.extend(old);
                }
            }
            EventData::World(WorldEvent::Started { .. }) => {
                self.carried_over.retain(|(reader, _)| *reader != host);
                self.positions.retain(|(reader, _), _| *reader != host)
            }
            _ => {}
        }
    }

    fn finish(&mut self, _end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let reads = model.clients().flat_map(|(_, client)| client.deleted_reads.values());
        for reads in reads.filter(|reads| reads.records > 0) {
            findings.skip(reads.records, "the records were read from a deleted topic");
        }
    }
}

/// Checks that a client that has read up to an offset, or received it as the end offset, never sees a lower
/// end later, either from ListOffsets or as a truncation below what it read. Also checks that no client reads
/// a record that no broker ever reported as committed. Source: KIP-207, museum `HWMONO`, P-7, P-14, REP-11.
///
#[cfg(test)]
mod tests {
    use broker::ids::TopicId;
    use broker::trace::BatchSummary;
    use plan::history::{HistoryEvent, PositionReason};

    use crate::fixture::*;

    const NAME: &str = "reads-monotonic";

    fn committed() -> TraceBuilder {
        let mut trace = TraceBuilder::started(config());
        trace.write(0, &[1, 2], batch(0, 2, 0, 1));
        trace.write(0, &[1, 2], BatchSummary { is_control: true, ..batch(2, 1, 0, 2) });
        trace.write(0, &[1, 2], batch(3, 2, 0, 3)).commit(0, 0, 0, 5);
        trace
    }

    #[test]
    fn skipping_a_control_batch_and_rewinding_after_a_seek_are_accepted() {
        let mut trace = committed();
        trace.poll(0, values(1..3)).poll(3, values(3..5));
        trace.move_to(0, PositionReason::TruncationDetected);
        trace.poll(0, values(1..3));
        assert_eq!(trace.outcome(NAME), Outcome::Held);
    }

    #[test]
    fn only_read_committed_consumers_may_skip_aborted_records() {
        for (is_read_committed, wanted) in [(true, Outcome::Held), (false, Outcome::UnknownHarm)] {
            let mut config = transform_config()
                .with_group(|group| group.transform.output_topic = Some("orders".to_owned()));
            config.consumers[0].is_read_committed = is_read_committed;
            let mut trace = TraceBuilder::started(config);
            trace.write(0, &[1, 2], batch(0, 1, 0, 1)).transaction(1, true).write(
                0,
                &[1, 2],
                batch(3, 1, 0, 2),
            );
            trace.commit(0, 0, 0, 4).poll(0, values(1..2)).poll(3, values(2..3));
            assert_eq!(trace.outcome(NAME), wanted, "{is_read_committed}");
        }
    }

    #[test]
    fn a_committed_offset_beyond_the_log_end_may_be_reset_although_the_log_has_grown() {
        for (due, wanted) in [(5, Outcome::UnknownHarm), (6, Outcome::Held)] {
            let mut trace = committed();
            trace.move_to(due, PositionReason::Committed);
            trace.write(0, &[1, 2], batch(5, 3, 0, 4)).commit(0, 0, 5, 8);
            trace.move_to(0, PositionReason::Reset);
            assert_eq!(trace.outcome(NAME), wanted, "{due}");
        }
    }

    #[test]
    fn kip_232_a_reset_from_a_valid_offset_is_rejected() {
        for (due, wanted) in [(3, Outcome::UnknownHarm), (5, Outcome::UnknownHarm), (6, Outcome::Held)] {
            let mut trace = committed();
            trace.move_to(due, PositionReason::Committed).move_to(0, PositionReason::Reset);
            assert_eq!(trace.outcome(NAME), wanted, "{due}");
        }
    }

    #[test]
    fn a_lost_marker_explains_the_reset_of_a_consumer_that_has_passed_it() {
        for (has_passed, wanted) in [(true, Outcome::Harm), (false, Outcome::UnknownHarm)] {
            let mut trace = TraceBuilder::started(config().with_unclean_elections());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).elect(Some(0), 0, &[0]);
            trace.write(0, &[], BatchSummary { is_control: true, ..batch(2, 1, 0, 2) }).commit(0, 0, 0, 3);
            trace.poll(0, values(1..3));
            if has_passed {
                trace.client(CONSUMER, HistoryEvent::CaughtUp { partition: partition(), offset: 3 });
            }
            trace.crash(0, scenarios::model::CrashMode::Process).elect(Some(1), 1, &[1]).lead(1, 1, 2);
            trace.move_to(0, PositionReason::Reset);
            assert_eq!(trace.outcome(NAME), wanted, "{has_passed}");
        }
    }

    #[test]
    fn switching_to_a_recreated_topic_and_back_clears_the_position() {
        for (turns, wanted) in [(true, Outcome::Held), (false, Outcome::UnknownHarm)] {
            let mut trace = committed();
            trace.poll(0, values(1..3));
            for topic_id in [TopicId::from_u128(9), log().topic_id] {
                let topic = "orders".to_owned();
                if turns {
                    trace.client(CONSUMER, HistoryEvent::TopicReplaced { topic, topic_id });
                }
            }
            trace.move_to(0, PositionReason::Reset);
            assert_eq!(trace.outcome(NAME), wanted, "{turns}");
        }
    }

    #[test]
    fn h_3_a_redelivered_record_is_rejected() {
        let mut trace = committed();
        trace.poll(0, values(1..3)).poll(1, values(2..3));
        assert_eq!(trace.outcome(NAME), Outcome::Violated);
    }

    #[test]
    fn h_3_a_skipped_record_is_rejected() {
        let mut trace = committed();
        trace.poll(0, values(1..3)).poll(4, values(4..5));
        let result = trace.verdict(NAME);
        let (_, seen) = result.unknown_harm();
        assert!(seen[0].contains("offset 3"), "{seen:?}");
    }
}
