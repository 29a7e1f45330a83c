//! What consumers are given to read.
//!
//! - `reads-monotonic` (H-3): a consumer reads on, and skips nothing.
//! - `high-watermark-visible` (HWMONO, P-14): clients read what is committed, and no partition ends before what they have read.
//! - `offsets-consistent` (H-4, P-14): one offset, one record, for everybody and for ever.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use engine::history::{Acks, HistoryEvent, PositionReason, Value};
use engine::plan::HostId;
use engine::trace::{Fact, TraceEvent, WorldFact};
use reports::model::Anomaly;

use crate::model::LogModel;
use crate::table::Table;
use crate::{Check, Findings, Interest, Model, PermittedLoss, Step, TopicGone, Violation};

/// Between two changes of position, offsets delivered to a consumer rise strictly, and every gap holds no committed record, or
/// only such of aborted transactions for who wants nothing of them; and no consumer is sent elsewhere by `auto.offset.reset`
/// while what is due next is there. Who turns to another topic of the same name has no place there yet. Source: H-3, Jepsen's
/// `nonmonotonic-poll` and `poll-skip`; KIP-232.
#[derive(Debug, Default)]
pub struct ReadsMonotonic {
    /// The next offset to be read.
    positions: VecMap<(HostId, TopicPartition), Offset>,
}

impl ReadsMonotonic {
    fn wrong(
        reader: HostId,
        partition: &TopicPartition,
        next: Offset,
        offset: Offset,
        model: &Model,
    ) -> Option<String> {
        if offset == next {
            return None; // nearly every record: no log has to be searched
        }
        if offset < next {
            return Some(format!(
                "offset {offset} of {partition} is delivered where {next} or higher is due"
            ));
        }
        let log = model.log(model.log_of(partition)?);
        let end = offset.min(log.committed.end());
        let is_read_committed = model.config().reads_transactions(reader, &partition.topic);
        let skipped = log.first_readable(next, end, is_read_committed).filter(|_| next < end)?;
        (!log.is_excused(skipped))
            .then(|| format!("offset {skipped} of {partition} is skipped: {offset} comes next"))
    }
}

/// Can a consumer at this offset read on? At the very end it can: it waits.
fn is_there(offset: Offset, log: &LogModel) -> bool {
    (log.start..=log.committed.end()).contains(&offset) && !log.is_excused(offset)
}

impl Check for ReadsMonotonic {
    fn interest(&self) -> Interest {
        Interest::POLLED.and(Interest::POSITIONED).and(Interest::OTHER_CLIENT).and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, found: &mut Findings) {
        let Some(host) = event.host else { return };
        match &event.fact {
            Fact::Client(HistoryEvent::Polled { partition, records }) => {
                let mut next = self.positions.get(&(host, partition.clone())).copied();
                for (offset, _) in records {
                    found.examined += 1;
                    if let Some(next) = next {
                        found.evaluations += 1;
                        if let Some(summary) = Self::wrong(host, partition, next, *offset, model) {
                            let log = model.log_of(partition);
                            let violation = Violation::seen_at(event, model, log, summary);
                            found.violation(violation.with_offsets(next.min(*offset), *offset + 1));
                        }
                    }
                    next = Some(offset + 1);
                }
                if let Some(next) = next {
                    self.positions.insert((host, partition.clone()), next);
                }
            }
            Fact::Client(HistoryEvent::Positioned { partition, offset, reason }) => {
                let before = self.positions.insert((host, partition.clone()), *offset);
                let Some(before) = before.filter(|_| *reason == PositionReason::Reset) else { return };
                found.evaluations += 1;
                let Some(log) = model.log_of(partition).filter(|log| is_there(before, model.log(*log)))
                else {
                    return;
                };
                let summary = format!(
                    "{partition} is read from {offset} on by auto.offset.reset, and {before}, which was due, is there"
                );
                let violation = Violation::seen_at(event, model, Some(log), summary);
                found.violation(violation.with_offsets(before, before + 1));
            }
            // With metadata of a broker that is behind, back to the old one.
            Fact::Client(HistoryEvent::TopicReplaced { topic, .. }) => {
                let is_its = |partition: &TopicPartition| *partition.topic == **topic;
                self.positions.retain(|(reader, partition), _| *reader != host || !is_its(partition));
            }
            Fact::World(WorldFact::Started { .. }) => self.positions.retain(|(reader, _), _| *reader != host),
            _ => {}
        }
    }

    fn topic_gone(&mut self, gone: &TopicGone, _event: &TraceEvent, _model: &Model, _found: &mut Findings) {
        self.positions.retain(|(_, partition), _| !gone.had(partition));
    }
}

/// Whoever has read up to an offset, or was told that a partition ends there, is never told later that it ends before: not
/// by ListOffsets, nor by a truncation below what was read. And nobody reads what no broker ever called committed.
/// Source: KIP-207, museum `HWMONO`, P-7, P-14, REP-11.
///
/// High watermarks in the answers to fetches are not judged: a new leader may tell an older one there (Kafka protects
/// ListOffsets alone). What was lost with permission may be missing. Whoever goes on at an offset that may have been committed or read in a
/// deleted topic of this name asks for the end of an epoch that was that one's: the answer says nothing of what it has read since.
#[derive(Debug, Default)]
pub struct HighWatermarkVisible {
    seen: VecMap<(HostId, TopicPartition), Seen>,
}

/// What a client knows of a partition.
#[derive(Debug, Default)]
struct Seen {
    /// The furthest end.
    end: Offset,
    /// All of that was before its last start: it knows no leader epoch of then.
    is_forgotten: bool,
    /// It goes on at this offset, which was committed or is one of a deleted topic, and has read nothing there yet.
    goes_on_at: Option<Offset>,
}

impl HighWatermarkVisible {
    fn seen(&mut self, host: HostId, partition: &TopicPartition) -> &mut Seen {
        self.seen.entry((host, partition.clone())).or_default()
    }
}

/// Is this the high watermark of a deposed leader? A client that has just started cannot tell it from the real one (KIP-320).
fn is_end_of_deposed(log: usize, end: Offset, model: &Model) -> bool {
    let log = model.log(log);
    let deposed = log.leaders.values().filter(|node| log.leaders.get(&log.newest_epoch) != Some(node));
    deposed.filter_map(|node| log.replica(model.host_of(*node)?)).any(|replica| replica.high_watermark == end)
}

impl Check for HighWatermarkVisible {
    fn interest(&self) -> Interest {
        Interest::POLLED.and(Interest::POSITIONED).and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, found: &mut Findings) {
        if let Fact::World(WorldFact::Started { .. }) = event.fact {
            let own = self.seen.iter_mut().filter(|((host, _), _)| Some(*host) == event.host);
            own.for_each(|(_, seen)| seen.is_forgotten = true);
        }
        let (Fact::Client(fact), Some(host)) = (&event.fact, event.host) else { return };
        let (partition, end, is_committed) = match fact {
            HistoryEvent::Polled { partition, records } => {
                let Some((last, _)) = records.last() else { return };
                let seen = self.seen(host, partition);
                *seen = Seen { end: seen.end.max(last + 1), is_forgotten: false, goes_on_at: None };
                let Some(log) = model.log_of(partition) else { return };
                found.compared(1);
                let stated = model.log(log).stated;
                if *last >= stated {
                    let name = model.name(host);
                    let summary = format!(
                        "{name} reads {partition} up to {last}, and only offsets below {stated} were ever committed"
                    );
                    let violation = Violation::seen_at(event, model, Some(log), summary);
                    found.violation(violation.with_offsets(stated, last + 1));
                }
                return;
            }
            HistoryEvent::Positioned { partition, offset, reason: PositionReason::Committed } => {
                self.seen(host, partition).goes_on_at = Some(*offset);
                return;
            }
            HistoryEvent::EndOffset { partition, offset } => (partition, *offset, true),
            // OffsetsForLeaderEpoch tells where the leader's log ends, committed or not.
            HistoryEvent::Positioned { partition, offset, reason: PositionReason::TruncationDetected } => {
                (partition, *offset, false)
            }
            _ => return,
        };
        found.compared(1);
        let log = model.log_of(partition);
        // ListOffsets names a topic and not its id: a broker that has not heard of the new one speaks of the old one.
        let is_beyond = log.is_some_and(|log| model.log(log).stated < end);
        if is_committed && is_beyond && end <= model.end_of_old(partition) {
            return;
        }
        let known = self.seen(host, partition);
        let seen = known.end;
        if is_committed {
            known.end = end.max(seen);
            known.is_forgotten &= end < seen;
        } else if known.goes_on_at.take().is_some_and(|offset| offset <= model.end_of_old(partition)) {
            return;
        }
        let is_misled = |log| is_committed && known.is_forgotten && is_end_of_deposed(log, end, model);
        if end >= seen || log.is_some_and(|log| model.log(log).is_excused(end) || is_misled(log)) {
            return;
        }
        let name = model.name(host);
        let summary =
            format!("{name} is told that {partition} ends at {end}, after it saw offset {}", seen - 1);
        found.violation(Violation::seen_at(event, model, log, summary).with_offsets(end, seen));
    }

    fn told_of_old(&mut self, event: &TraceEvent, _model: &Model, _found: &mut Findings) {
        let (Fact::Client(HistoryEvent::Polled { partition, records }), Some(host)) =
            (&event.fact, event.host)
        else {
            return;
        };
        self.seen(host, partition).goes_on_at = records.last().map(|(last, _)| last + 1);
    }

    fn topic_gone(&mut self, gone: &TopicGone, _event: &TraceEvent, _model: &Model, _found: &mut Findings) {
        self.seen.retain(|(_, partition), _| !gone.had(partition));
    }
}

/// Whatever clients were told about an offset of a partition (by an `acks=all` acknowledgement or a delivery) names the
/// same record. Source: H-4, P-14, Jepsen's `inconsistent-offsets`.
///
/// Above the lowest offset of a loss that was reported or permitted, two histories exist legally, and both may still be
/// told; there the newest word counts.
#[derive(Debug, Default)]
pub struct OffsetsConsistent {
    values: VecMap<TopicPartition, Table>,
}

impl OffsetsConsistent {
    fn told(
        &mut self,
        event: &TraceEvent,
        partition: &TopicPartition,
        records: impl Iterator<Item = (Offset, Value)>,
        model: &Model,
        found: &mut Findings,
    ) {
        if !self.values.contains_key(partition) {
            self.values.insert(partition.clone(), Table::default());
        }
        let Some(table) = self.values.get_mut(partition) else { return };
        let log = model.log_of(partition);
        for (offset, value) in records {
            found.examined += 1;
            let Some(old) = table.set(offset as u64, value.0) else { continue };
            found.evaluations += 1;
            let stale =
                log.filter(|_| old != value.0).and_then(|log| model.log(log).compacted.stale.as_ref());
            if let Some((_, permit)) = stale.filter(|(offsets, _)| offsets.contains(&offset)) {
                let read = PermittedLoss::seen_at(event, partition.clone(), (offset, offset + 1), 1, permit);
                found.permitted(PermittedLoss { anomaly: Anomaly::Aborted, ..read });
            }
            if old == value.0 || log.is_some_and(|log| model.log(log).is_excused(offset)) {
                continue;
            }
            let old = Value(old);
            if let Some(permit) = model.mistaken(value).filter(|_| old.load() == value.load()) {
                // The older one is there.
                table.set(offset as u64, old.min(value).0);
                let place = (offset, offset + 1);
                found.permitted(PermittedLoss::seen_at(event, partition.clone(), place, 1, &permit));
                continue;
            }
            let summary = format!(
                "offset {offset} of {partition} is record {} of producer {} and record {} of producer {}",
                old.n(),
                old.producer(),
                value.n(),
                value.producer()
            );
            found.violation(Violation::seen_at(event, model, log, summary).with_offsets(offset, offset + 1));
        }
    }
}

impl Check for OffsetsConsistent {
    fn interest(&self) -> Interest {
        Interest::ACKED.and(Interest::POLLED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, found: &mut Findings) {
        match &event.fact {
            Fact::Client(HistoryEvent::Acked {
                partition,
                acks: Acks::All,
                base_offset: Some(base),
                values,
                ..
            }) => {
                let records = values.iter().enumerate().map(|(i, value)| (base + i as Offset, *value));
                self.told(event, partition, records, model, found);
            }
            Fact::Client(HistoryEvent::Polled { partition, records }) => {
                self.told(event, partition, records.iter().copied(), model, found);
            }
            _ => {}
        }
    }

    fn topic_gone(&mut self, gone: &TopicGone, _event: &TraceEvent, _model: &Model, _found: &mut Findings) {
        self.values.retain(|partition, _| !gone.had(partition));
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::TopicId;
    use broker::trace::BatchFact;
    use engine::history::{HistoryEvent, PositionReason};
    use engine::trace::CrashMode;

    use super::*;
    use crate::CheckResult;
    use crate::fixture::*;

    mod reads_monotonic {
        use super::*;

        const NAME: &str = "reads-monotonic";

        fn committed() -> TraceBuilder {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1));
            trace.write(0, &[1, 2], BatchFact { is_control: true, ..batch(2, 1, 0, 2) });
            trace.write(0, &[1, 2], batch(3, 2, 0, 3)).commit(0, 0, 0, 5);
            trace
        }

        #[test]
        fn reading_on_over_a_control_batch_and_back_after_a_change_of_position_is_accepted() {
            let mut trace = committed();
            trace.poll(0, values(1..3)).poll(3, values(3..5));
            let reason = PositionReason::TruncationDetected;
            trace.client(CONSUMER, HistoryEvent::Positioned { partition: partition(), offset: 0, reason });
            trace.poll(0, values(1..3));
            assert_eq!(trace.outcome(NAME), CheckResult::Held);
        }

        #[test]
        fn only_who_wants_nothing_of_aborted_transactions_may_skip_them() {
            for (is_read_committed, wanted) in [(true, CheckResult::Held), (false, CheckResult::Violated)] {
                let mut config = copying();
                config.groups.values_mut().for_each(|group| group.transforms_to = Some("orders".to_owned()));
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
        fn kip_232_a_reset_from_an_offset_that_is_there_is_rejected() {
            for (due, wanted) in
                [(3, CheckResult::Violated), (5, CheckResult::Violated), (6, CheckResult::Held)]
            {
                let mut trace = committed();
                for (offset, reason) in [(due, PositionReason::Committed), (0, PositionReason::Reset)] {
                    trace.client(
                        CONSUMER,
                        HistoryEvent::Positioned { partition: partition(), offset, reason },
                    );
                }
                assert_eq!(trace.outcome(NAME), wanted, "{due}");
            }
        }

        #[test]
        fn who_turns_to_another_topic_and_back_has_no_place_there() {
            for (turns, wanted) in [(true, CheckResult::Held), (false, CheckResult::Violated)] {
                let mut trace = committed();
                trace.poll(0, values(1..3));
                for topic_id in [TopicId::from_u128(9), log().topic_id] {
                    let topic = "orders".to_owned();
                    turns.then(|| trace.client(CONSUMER, HistoryEvent::TopicReplaced { topic, topic_id }));
                }
                let reason = PositionReason::Reset;
                trace
                    .client(CONSUMER, HistoryEvent::Positioned { partition: partition(), offset: 0, reason });
                assert_eq!(trace.outcome(NAME), wanted, "{turns}");
            }
        }

        #[test]
        fn h_3_the_same_record_again_is_rejected() {
            let mut trace = committed();
            trace.poll(0, values(1..3)).poll(1, values(2..3));
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn h_3_a_record_that_is_passed_over_is_rejected() {
            let mut trace = committed();
            trace.poll(0, values(1..3)).poll(4, values(4..5));
            let result = trace.verdict(NAME);
            assert!(result.violations[0].summary.contains("offset 3"), "{}", result.violations[0].summary);
        }
    }

    mod visible {
        use super::*;

        const NAME: &str = "high-watermark-visible";

        fn told(offset: Offset) -> HistoryEvent {
            HistoryEvent::EndOffset { partition: partition(), offset }
        }

        #[test]
        fn ends_that_only_grow_are_accepted() {
            let mut trace = TraceBuilder::new();
            trace
                .client(CONSUMER, told(2))
                .poll(0, values(1..4))
                .client(CONSUMER, told(3))
                .client(PRODUCER, told(1));
            assert_eq!(trace.outcome(NAME), CheckResult::Held, "each client for itself");
        }

        #[test]
        fn r17_an_end_below_what_was_read_or_told_is_rejected() {
            let mut trace = TraceBuilder::new();
            trace.poll(0, values(1..4)).client(CONSUMER, told(2));
            assert_eq!(trace.verdict(NAME).violations[0].offsets, Some((2, 2)));
            let mut trace = TraceBuilder::new();
            trace.client(CONSUMER, told(5)).client(CONSUMER, told(4));
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn p_14_reading_what_nobody_called_committed_is_rejected() {
            for (read, expected) in [(1..3, CheckResult::Held), (1..4, CheckResult::Violated)] {
                let mut trace = TraceBuilder::started(config());
                trace
                    .write(0, &[1, 2], batch(0, 2, 0, 1))
                    .write(0, &[], batch(2, 1, 0, 2))
                    .commit(0, 0, 0, 2);
                trace.crash(0, engine::trace::CrashMode::Process).poll(0, values(read));
                assert_eq!(trace.outcome(NAME), expected);
            }
        }

        #[test]
        fn a_truncation_below_what_was_read_is_rejected() {
            let mut trace = TraceBuilder::new();
            let reason = PositionReason::TruncationDetected;
            trace.poll(0, values(1..4));
            trace.client(CONSUMER, HistoryEvent::Positioned { partition: partition(), offset: 1, reason });
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn a_truncation_at_an_offset_of_a_deleted_topic_says_nothing_of_the_new_one() {
            for (committed, expected) in [(5, CheckResult::Held), (6, CheckResult::Violated)] {
                let mut trace = TraceBuilder::started(config());
                trace.write(0, &[1, 2], batch(0, 5, 0, 1)).commit(0, 0, 0, 5).delete_topic();
                let (topic, topic_id) = ("orders".to_owned(), TopicId::from_u128(7));
                trace.create(&topic, topic_id, 3);
                trace.client(CONSUMER, HistoryEvent::TopicFound { topic, topic_id }).poll(0, values(1..4));
                for (offset, reason) in
                    [(committed, PositionReason::Committed), (0, PositionReason::TruncationDetected)]
                {
                    trace.client(
                        CONSUMER,
                        HistoryEvent::Positioned { partition: partition(), offset, reason },
                    );
                }
                assert_eq!(trace.outcome(NAME), expected, "{committed}");
            }
        }

        #[test]
        fn who_was_led_back_to_a_deleted_topic_has_an_epoch_of_that_one() {
            for (is_led_back, expected) in [(true, CheckResult::Held), (false, CheckResult::Violated)] {
                let mut trace = TraceBuilder::started(config());
                trace.write(0, &[1, 2], batch(0, 5, 0, 1)).commit(0, 0, 0, 5).delete_topic();
                let (old, new) = (TopicId::from_u128(6), TopicId::from_u128(7));
                let means = |topic_id| HistoryEvent::TopicReplaced { topic: "orders".to_owned(), topic_id };
                trace.create("orders", new, 3).client(CONSUMER, means(new)).poll(0, values(7..9));
                if is_led_back {
                    trace.client(CONSUMER, means(old)).poll(0, values(1..6)).client(CONSUMER, means(new));
                }
                let reason = PositionReason::TruncationDetected;
                trace
                    .client(CONSUMER, HistoryEvent::Positioned { partition: partition(), offset: 0, reason });
                assert_eq!(trace.outcome(NAME), expected, "{is_led_back}");
            }
        }

        #[test]
        fn a_broker_with_old_metadata_tells_where_a_deleted_topic_ended() {
            for (end, expected) in [(5, CheckResult::Held), (6, CheckResult::Violated)] {
                let mut trace = TraceBuilder::started(config());
                trace.write(0, &[1, 2], batch(0, 5, 0, 1)).commit(0, 0, 0, 5).delete_topic();
                let (topic, topic_id) = ("orders".to_owned(), TopicId::from_u128(7));
                trace
                    .create(&topic, topic_id, 3)
                    .client(CONSUMER, HistoryEvent::TopicFound { topic, topic_id });
                trace.client(CONSUMER, told(end)).client(CONSUMER, told(3));
                assert_eq!(trace.outcome(NAME), expected, "{end}");
            }
        }

        #[test]
        fn a_truncation_tells_where_a_log_ends_and_not_what_of_it_is_committed() {
            let mut trace = TraceBuilder::new();
            let reason = PositionReason::TruncationDetected;
            trace.client(CONSUMER, HistoryEvent::Positioned { partition: partition(), offset: 4, reason });
            trace.client(CONSUMER, told(3));
            assert_eq!(trace.outcome(NAME), CheckResult::Held);
        }
    }

    mod offsets_consistent {
        use super::*;

        #[test]
        fn what_was_acknowledged_is_what_is_read() {
            let mut trace = TraceBuilder::new();
            trace.ack(0, values(1..4)).poll(0, values(1..4));
            let result = trace.verdict("offsets-consistent");
            assert_eq!((result.result, result.evaluations), (CheckResult::Held, 3));
        }

        #[test]
        fn h_4_two_records_at_one_offset_are_rejected() {
            let mut trace = TraceBuilder::new();
            trace.ack(0, values(1..4)).poll(1, values(7..8));
            assert_eq!(trace.verdict("offsets-consistent").violations[0].offsets, Some((1, 1)));
        }

        #[test]
        fn what_a_leader_committed_that_nobody_had_succeeded_may_be_lost_with_its_power() {
            for (mode, check, wanted) in [
                (CrashMode::Power, "offsets-consistent", CheckResult::Held),
                (CrashMode::Process, "leader-complete", CheckResult::Violated),
            ] {
                let mut trace = TraceBuilder::started(config());
                trace.write(0, &[1], batch(0, 2, 0, 1)).elect(None, 1, &[0]).commit(0, 0, 0, 2);
                trace
                    .ack(0, values(1..3))
                    .crash(0, mode)
                    .open(0, 1, &[])
                    .elect(Some(0), 2, &[0])
                    .lead(0, 2, 0);
                trace.write(0, &[], batch(0, 2, 2, 7)).ack(0, values(7..9));
                assert_eq!(trace.outcome(check), wanted, "{mode:?}");
            }
        }

        #[test]
        fn without_two_words_about_one_offset_nothing_is_said() {
            let mut trace = TraceBuilder::new();
            trace.ack(0, values(1..4));
            assert_eq!(trace.outcome("offsets-consistent"), CheckResult::Vacuous);
        }
    }
}
