//! The `group-reads-all` check (G-9): a group receives every record that it is expected to read.

use std::ops::Range;

use broker::ids::{Offset, TopicPartition};
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent};
use state::ledger::{LedgerReader, ReaderProgress};
use state::{EndOfRun, LogModel, Model, ModelStep};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Scope, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum GroupReadViolation {
    #[error(
        "group {group} advanced to offset {advanced_to} of {partition}, but no member processed offset \
         {first}"
    )]
    Skipped { group: String, advanced_to: Offset, partition: TopicPartition, first: Offset },
    #[error(
        "group {group} stopped reading {partition} at offset {first}, expected it to reach the high \
         watermark {high_watermark}"
    )]
    Stopped { group: String, partition: TopicPartition, first: Offset, high_watermark: Offset },
    #[error("group {group} needed offset {offset} of {partition}, but compaction removed it")]
    CompactedUnread { group: String, offset: Offset, partition: TopicPartition },
}

/// Every committed record from where a group began was delivered to one of its members
/// and processed, at least once: up to the end of the log if the run has settled, and otherwise up to the
/// group's committed offset. Source: G-9.
///
/// A transactional application has processed a record when the transaction that it was read for has not
/// aborted, and the group is known to have committed a later offset.
#[derive(Debug, Default)]
pub struct GroupReadsAll;

impl GroupReadsAll {
    /// Reports what a group has not received of one log.
    fn check(
        group: &str,
        log: usize,
        read: &ReaderProgress,
        end: &EndOfRun,
        model: &Model,
        findings: &mut Findings,
    ) {
        let partition = &model.log(log).id.partition;
        let committed = model.log(log).committed.end();
        let spec = &model.config().groups[group];
        let is_read_committed = spec.is_read_committed;
        let state = model.log(log);
        // `failover-reads-all` covers what a moved group had not passed.
        let to = if model.group_moves.departures.contains_key(group) {
            committed.min(read.advanced_to)
        } else if end.is_final() {
            committed
        } else {
            committed.min(state.start.max(read.advanced_to))
        };
        let from = read.start;
        findings.evaluations += u64::from(read.has_started || from < to);
        for (gap, jump) in read.gaps(from, to) {
            // `acked-writes-durable` reports what the deletion of a topic has taken from its readers.
            let is_first_topic =
                model.deleted_logs(partition).next().is_some_and(|first| first.id == state.id);
            if state.is_deleted && !(jump.is_some() && is_first_topic) {
                continue;
            }
            if needs_every_record(group, &partition.topic, model) && gap.end <= read.advanced_to {
                findings.anomalies.extend(compacted_before_read(group, log, gap.clone(), model));
            }
            let Some(first) = state.first_readable(gap.start, gap.end, is_read_committed) else { continue };
            let problem = if first < read.advanced_to || jump.is_some() {
                GroupReadViolation::Skipped {
                    group: group.to_owned(),
                    advanced_to: read.advanced_to.max(gap.end),
                    partition: partition.clone(),
                    first,
                }
            } else {
                GroupReadViolation::Stopped {
                    group: group.to_owned(),
                    partition: partition.clone(),
                    first,
                    high_watermark: committed,
                }
            };
            let scopes = Scope::of_unread_by(group, log, first..gap.end, is_read_committed);
            let anomaly = ObservedAnomaly::new(AnomalyKind::Unread, scopes, problem)
                .in_group(group)
                .at(log, first..gap.end);
            // A member may still be retrying records that an automatic commit has passed.
            let is_passed = jump.is_some() || first < read.advanced_to && !spec.auto_commits;
            let anomaly = ObservedAnomaly { is_passed, ..anomaly.counting_readable(is_read_committed) };
            findings.anomaly(with_skip_event(anomaly, jump, state));
        }
    }
}

/// Returns whether a group reads a topic as a stream of events. Any other reader of a compacted topic reads it as a table,
/// and needs only the last record of each key.
fn needs_every_record(group: &str, topic: &str, model: &Model) -> bool {
    let Some(stream) = model.config().streams.get(group) else { return false };
    stream.topology.topics.iter().any(|used| *used.name == *topic && !used.is_compacted)
}

/// Returns the anomaly of the records in a gap that the log cleaner has removed, if there are any.
fn compacted_before_read(
    group: &str,
    log: usize,
    gap: Range<Offset>,
    model: &Model,
) -> Option<ObservedAnomaly> {
    let state = model.log(log);
    let is_read_committed = model.config().groups[group].is_read_committed;
    let written = state.written_between(gap.start, gap.end, is_read_committed);
    let removed = written - state.readable_between(gap.start, gap.end, is_read_committed);
    if removed == 0 {
        return None;
    }
    let problem = GroupReadViolation::CompactedUnread {
        group: group.to_owned(),
        offset: gap.start,
        partition: state.id.partition.clone(),
    };
    let offsets = gap.start..gap.end.min(state.compacted.end);
    let anomaly = ObservedAnomaly::of_offsets(AnomalyKind::Unread, Subject::Compacted, log, offsets, problem);
    Some(ObservedAnomaly { is_passed: true, ..anomaly.in_group(group).with_record_count(removed) })
}

/// Dates the anomaly of a gap by the event at which the group jumped over it, so that no later cause explains
/// it.
fn with_skip_event(anomaly: ObservedAnomaly, jump: Option<u64>, log: &LogModel) -> ObservedAnomaly {
    let Some(event) = jump else { return anomaly.since(0) };
    // A later fork or a lost marker can make an offset readable after the group has passed it.
    let is_same_branch = log.forks.is_empty() || log.takeover.event < event;
    if is_same_branch && !log.misses_markers() && log.compacted.stale.is_empty() {
        anomaly.occurred_at(event)
    } else {
        anomaly.since(event)
    }
}

impl Check for GroupReadsAll {
    fn interest(&self) -> Interest {
        Interest::POLLED
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let (EventData::Client(HistoryEvent::Polled { records, .. }), Some(host)) =
            (&event.data, event.host)
            && model.config().group_of(host).is_some()
        {
            findings.examined += records.len() as u64;
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (group, spec) in model.config().groups.iter().filter(|(group, _)| !model.awaits_failover(group)) {
            let mut has_failed = false;
            for (log, read) in model.ledger().reads_of(&LedgerReader::Group(group.as_str().into())) {
                has_failed |= read.poison.is_some();
                if spec.subscribes_to(&model.log(log).id.partition.topic) {
                    Self::check(group, log, read, end, model, findings);
                }
            }
            if !has_failed && spec.has_poison_record {
                findings.skip(1, "no member processed the poison record: change `poison.at`, or run longer");
            }
        }
    }
}

#[cfg(test)]
mod tests {

    use broker::trace::Observation;
    use plan::HostId;
    use plan::history::PositionReason;
    use plan::trace::{CrashMode, StopKind, WorldEvent};
    use reports::model::Anomaly;
    use state::CheckerConfig;

    use super::*;
    use crate::fixture::Outcome;
    use crate::fixture::{CONSUMER, ConfigEdits, TraceBuilder, batch, log, partition, values};
    use crate::invariants::group::fixture::group_config;

    const NAME: &str = "group-reads-all";

    fn started(config: CheckerConfig) -> TraceBuilder {
        let mut trace = TraceBuilder::started(config);
        trace.write(0, &[1, 2], batch(0, 10, 0, 1)).commit(0, 0, 0, 10);
        trace
    }

    /// Runs a trace of ten records, delivered in these runs to a group that has read the first two and has
    /// committed offset 8.
    fn outcome(runs: &[(i64, u64)]) -> Outcome {
        let mut trace = started(group_config());
        trace.positioned(0).poll(0, values(0..2));
        for (from, count) in runs {
            trace.poll(*from, values(0..*count));
        }
        trace.commit_acked(8);
        trace.verdict_undrained(NAME).outcome()
    }

    const NO_OFFSET: &str = "the group had no committed offset, and auto.offset.reset=latest";

    fn latest() -> Option<String> {
        Some("auto.offset.reset=latest".to_owned())
    }

    #[test]
    fn everything_at_least_once_is_accepted() {
        assert_eq!(outcome(&[(2, 6)]), Outcome::Held);
        assert_eq!(outcome(&[(2, 3), (4, 5), (2, 1)]), Outcome::Held);
    }

    #[test]
    fn g_9_an_undelivered_record_is_rejected() {
        assert_eq!(outcome(&[(2, 2), (5, 4)]), Outcome::UnknownHarm);
        assert_eq!(outcome(&[(2, 5)]), Outcome::UnknownHarm);
    }

    #[test]
    fn g_9_a_group_has_read_to_the_end_once_the_run_has_drained() {
        for (read, expected) in [(10, Outcome::Held), (9, Outcome::UnknownHarm)] {
            let mut trace = started(group_config());
            trace.positioned(0).poll(0, values(0..read)).commit_acked(8);
            assert_eq!(trace.outcome(NAME), expected, "{read}");
        }
    }

    /// Runs a trace in which eight records are polled and committed, three of them are processed, and the
    /// member may then crash.
    fn half_done(in_background: bool, dies: bool) -> Outcome {
        let mut trace = started(group_config().with_group(|group| {
            group.processing.takes_time = true;
            group.processing.may_commit_early = in_background;
            group.auto_commits = true;
        }));
        trace.positioned(0).poll(0, values(0..3)).poll(3, values(3..8));
        trace
            .client(CONSUMER, HistoryEvent::Processed { partition: partition(), offsets: (0, 3) })
            .commit_acked(8);
        if dies {
            trace.world(CONSUMER, WorldEvent::Stopped { kind: StopKind::Crash(CrashMode::Process) });
        }
        trace.verdict_undrained(NAME).outcome()
    }

    #[test]
    fn the_records_after_a_failed_one_are_not_done() {
        for (processed, expected) in [(8, Outcome::Held), (3, Outcome::UnknownHarm)] {
            let mut trace = started(group_config().with_group(|group| group.processing.takes_time = true));
            trace.positioned(0).poll(0, values(0..8));
            trace
                .client(CONSUMER, HistoryEvent::Processed { partition: partition(), offsets: (0, processed) })
                .commit_acked(8);
            assert_eq!(trace.verdict_undrained(NAME).outcome(), expected, "{processed}");
        }
    }

    #[test]
    fn records_still_being_processed_are_not_lost() {
        assert_eq!(half_done(true, false), Outcome::Held);
    }

    #[test]
    fn g_9_losing_unprocessed_records_in_a_crash_is_explained_only_with_background_processing() {
        assert_eq!(half_done(true, true), Outcome::Harm);
        assert_eq!(half_done(false, true), Outcome::UnknownHarm);
    }

    /// Returns the explained losses: the kind of harm, the number of records and the reason.
    fn labeled(trace: TraceBuilder) -> Vec<(Anomaly, u64, String)> {
        let result = trace.verdict(NAME);
        assert!(!result.is_unexplained(), "{result:?}");
        result.harms.into_iter().map(|loss| (loss.anomaly, loss.records, loss.reason)).collect()
    }

    fn unread(records: u64, reason: &str) -> (Anomaly, u64, String) {
        (Anomaly::Unread, records, reason.to_owned())
    }

    #[test]
    fn records_skipped_after_offset_expiry_name_both_settings() {
        for (away_s, reason) in
            [(61, "offsets.retention.minutes=1 and auto.offset.reset=latest"), (59, NO_OFFSET)]
        {
            let mut trace =
                started(group_config().with_group(|group| group.skipping_reset_policy = latest()));
            trace.coordinate(0).positioned(0).poll(0, values(0..2)).accepted("a", 1, 2).commit_acked(2);
            trace.crash(CONSUMER, CrashMode::Process).wait(away_s * 1_000);
            trace
                .world(CONSUMER, WorldEvent::Started { incarnation: 1 })
                .positioned(8)
                .poll(8, values(8..10));
            assert_eq!(labeled(trace), [unread(6, reason)], "{away_s} s");
        }
    }

    #[test]
    fn records_written_before_the_first_member_started_are_not_expected() {
        const LATE: u32 = CONSUMER + 1;
        let mut config = group_config().with_group(|group| {
            group.skipping_reset_policy = latest();
            group.members = vec![HostId(LATE)];
        });
        config.plan.hosts.push(config.plan.hosts[CONSUMER as usize].clone());
        let mut trace = started(config);
        trace.world(LATE, WorldEvent::Started { incarnation: 0 });
        trace.write(0, &[1, 2], batch(10, 3, 0, 2)).commit(0, 0, 10, 13);
        let partition = partition();
        let reason = PositionReason::Start;
        trace.client(LATE, HistoryEvent::Positioned { partition, offset: 13, reason });
        assert_eq!(labeled(trace), [unread(3, NO_OFFSET)]);
    }

    #[test]
    fn records_deleted_by_retention_and_skipped_records_are_counted_separately() {
        let config = group_config()
            .with_group(|group| group.skipping_reset_policy = latest())
            .with_setting("retention.ms", "1");
        let mut trace = started(config);
        trace.positioned(0).poll(0, values(0..2)).commit_acked(2);
        trace.node(0, Observation::LogStartAdvanced { log: log(), from: 0, to: 5 });
        trace.move_to(9, PositionReason::Reset);
        trace.poll(9, values(0..1)).commit_acked(10);
        let deleted = (Anomaly::Lost, 3, "retention.ms=1".to_owned());
        assert_eq!(
            labeled(trace),
            [deleted, unread(4, "OFFSET_OUT_OF_RANGE, then auto.offset.reset=latest")]
        );
    }

    #[test]
    fn later_retention_does_not_explain_a_skip_in_a_log_that_forked_earlier() {
        let mut trace = started(group_config().with_unclean_elections().with_setting("retention.ms", "1"));
        trace.write(0, &[], batch(10, 1, 0, 7)).commit(0, 0, 10, 11);
        trace.change(broker::trace::Election::Unclean, Some(1), 1, &[1]).lead(1, 1, 10);
        assert!(trace.model().logs().any(|(_, log)| log.is_forked_at(10)));
        trace
            .positioned(0)
            .poll(0, values(0..2))
            .poll(5, values(5..10))
            .commit_acked(10)
            .advance_start(1, 0, 5);
        assert_eq!(trace.outcome(NAME), Outcome::UnknownHarm);
    }

    #[test]
    fn retention_loses_only_unread_records() {
        let config = group_config().with_setting("retention.ms", "1");
        let mut trace = started(config);
        trace.positioned(0).poll(0, values(0..2)).commit_acked(2);
        trace.node(0, Observation::LogStartAdvanced { log: log(), from: 0, to: 5 });
        let result = trace.verdict_undrained(NAME);
        let [loss] = &result.harms[..] else { panic!("{result:?}") };
        assert_eq!(result.outcome(), Outcome::Harm);
        assert_eq!((loss.anomaly, loss.records, loss.reason.as_str()), (Anomaly::Lost, 3, "retention.ms=1"));
    }
}
