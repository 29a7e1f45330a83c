//! Checks of log recovery and deletion.
//!
//! - `recovery-is-prefix` (D-1): a recovered log is a prefix of the previous log.
//! - `deletion-legal` (D-7): only committed records are deleted, and only by request or by retention.
//! - `retention-legal` (D-7): retention deletes no segment earlier than the configuration allows.
//! - `recovery-finds-damage` (D-1): no recovered log contains a corrupt batch.
//! - `offsets-never-reused` (LOG-1): the offsets of removed records are not reused.

use broker::ids::{LogId, Offset};
use broker::trace::{AppendRole, BatchSummary, Observation, TruncationReason};
use plan::HostId;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::{EndOfRun, LogStartAdvance, Model, ModelStep};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest, Problem, Violation};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum RetentionViolation {
    #[error("{log} on {host} has different content after recovery: offsets {from}..{to}")]
    ChangedByRecovery { log: LogId, host: String, from: Offset, to: Offset },
    #[error("{log} on {host} lost synced records: offsets {from}..{to}")]
    SyncedRecordsLost { log: LogId, host: String, from: Offset, to: Offset },
    #[error("{log} on {host} lost records without a power loss: offsets {from}..{to}")]
    LostWithoutPowerLoss { log: LogId, host: String, from: Offset, to: Offset },
    #[error("but only offsets below {committed} are committed")]
    UncommittedDeleted { committed: Offset },
    #[error("which no request or retention rule covers")]
    DeletedWithoutRule,
    #[error("earlier than retention.ms and retention.bytes allow")]
    DeletedEarly,
    #[error("offset {base} of {log} was reused after the records below offset {removed_end} were removed")]
    OffsetReused { base: Offset, log: LogId, removed_end: Offset },
    #[error("{log} still has the corrupt batch at offset {offset} after recovery")]
    CorruptBatchKept { log: LogId, offset: Offset },
}

/// Checks that after a power loss a log is a prefix of the previous log (or of the log before an unsynced
/// truncation) and has everything that was synced. After any other stop it is unchanged, because the page
/// cache survives. The metadata log may lack records that are in a snapshot, if it immediately restarts from
/// that snapshot. Source: D-1, LOG-4.
#[derive(Debug, Default)]
pub struct RecoveryIsPrefix {
    /// The pending violation of a metadata log that was just opened with records missing. It is dropped if a
    /// snapshot covers them.
    missing: Option<(HostId, Violation)>,
}

/// Returns whether this event restarts the metadata log from a snapshot that covers offset `last`.
fn is_covered_by_snapshot(data: &EventData, last: Offset) -> bool {
    let EventData::Node(Observation::Truncated { log, to, reason: TruncationReason::Snapshot, .. }) = data
    else {
        return false;
    };
    log.is_metadata() && last < *to
}

impl Check for RecoveryIsPrefix {
    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let Some((host, violation)) = self.missing.take() {
            let last = violation.offsets.map_or(0, |(_, last)| last);
            if event.host != Some(host) || !is_covered_by_snapshot(&event.data, last) {
                findings.violation(violation);
            }
        }
        let (Some(reopened), Some(index), Some(host)) = (&step.reopened, step.log, event.host) else {
            return;
        };
        let log = model.log(index);
        let Some(replica) = log.replica(host).filter(|replica| replica.chain.is_anchored()) else { return };
        findings.count_comparison(replica.chain.batch_count() as u64);
        let end = replica.chain.end();
        let must_have = if reopened.is_power_loss { reopened.flushed } else { reopened.previous_end };
        let is_changed = reopened.common_end < end;
        let (from, to) = if is_changed {
            (reopened.common_end, end)
        } else if reopened.unchanged_end < must_have {
            (reopened.unchanged_end, must_have)
        } else {
            return;
        };
        let problem = if is_changed {
            RetentionViolation::ChangedByRecovery { log: log.id.clone(), host: model.name(host), from, to }
        } else if reopened.is_power_loss {
            RetentionViolation::SyncedRecordsLost { log: log.id.clone(), host: model.name(host), from, to }
        } else {
            RetentionViolation::LostWithoutPowerLoss { log: log.id.clone(), host: model.name(host), from, to }
        };
        let violation = Violation::detected_at(event, model, Some(index), problem).with_offsets(from, to);
        if log.id.is_metadata() {
            self.missing = Some((host, violation));
        } else {
            findings.violation(violation);
        }
    }

    fn finish(&mut self, _end: &EndOfRun, _model: &Model, findings: &mut Findings) {
        if let Some((_, violation)) = self.missing.take() {
            findings.violation(violation);
        }
    }
}

/// Checks that a log start offset advances only over committed records, and only as far as an operator has
/// requested unless retention moves it. A follower advances no further than its leader did. Source: D-7,
/// RET-2, KIP-107, KAFKA-5634.
///
/// `acked-writes-durable` counts the acknowledged records that are deleted.
#[derive(Debug, Default)]
pub struct DeletionLegal;

/// Returns the anomaly of records that left the start of a log, which only a request or a retention rule
/// explains.
fn removal(
    event: &TraceEvent,
    log: usize,
    &LogStartAdvance { from, to, .. }: &LogStartAdvance,
    problem: RetentionViolation,
    model: &Model,
) -> ObservedAnomaly {
    let name = event.host.map_or_else(String::new, |host| model.name(host));
    let subject = format!("{name} deletes offsets {from}..{to} of {},", model.log(log).id);
    let problem = Problem::by(subject, problem);
    ObservedAnomaly::of_offsets(AnomalyKind::Removed, Subject::Log, log, from..to, problem)
        .with_record_count((to - from) as u64)
}

impl Check for DeletionLegal {
    fn interest(&self) -> Interest {
        Interest::LOG_START.and(Interest::LOG_OPENED).and(Interest::TRUNCATED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (Some(deletion), Some(index)) = (&step.deletion, step.log) else { return };
        findings.count_comparison((deletion.to - deletion.from) as u64);
        let log = model.log(index);
        // A new leader may not know yet what its predecessor committed.
        let is_known = log.epoch_start.is_some_and(|start| start <= log.committed.end());
        if !is_known && model.config().has_external_clients {
            return findings.skip(1, "the log was written before the run");
        }
        let committed = if is_known { log.committed.end() } else { log.max_high_watermark };
        if committed < deletion.to {
            let problem = RetentionViolation::UncommittedDeleted { committed };
            let scopes = vec![Subject::Branch(index).over(committed..deletion.to)];
            findings.anomaly(ObservedAnomaly {
                kind: AnomalyKind::Conflict,
                scopes,
                ..removal(event, index, deletion, problem, model).with_record_count(1)
            });
        } else if !deletion.is_by_retention {
            findings.anomaly(removal(event, index, deletion, RetentionViolation::DeletedWithoutRule, model));
        }
    }
}

/// Checks that retention deletes only batches that are older than `retention.ms`, or without which the log
/// still holds `retention.bytes`. Source: D-7, RET-1.
#[derive(Debug, Default)]
pub struct RetentionLegal;

impl Check for RetentionLegal {
    fn interest(&self) -> Interest {
        Interest::LOG_START
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((deletion, log)) =
            step.deletion.as_ref().filter(|deletion| deletion.is_by_retention).zip(step.log)
        else {
            return;
        };
        findings.count_comparison((deletion.to - deletion.from) as u64);
        findings.anomaly(removal(event, log, deletion, RetentionViolation::DeletedEarly, model));
    }
}

/// Checks that a leader appends above every offset that was deleted or compacted away, unless committed
/// records were lost. Source: LOG-1, CMP-3, KAFKA-17076.
#[derive(Debug, Default)]
pub struct OffsetsNeverReused;

impl Check for OffsetsNeverReused {
    fn interest(&self) -> Interest {
        Interest::LEADER_APPENDED
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((observation, index, _)) = step.replica_event(event) else { return };
        let Observation::Appended { role: AppendRole::Leader(epoch), batch, .. } = observation else {
            return;
        };
        let log = model.log(index);
        let compacted = if log.compacted.predates_run { 0 } else { log.compacted.end };
        let base = batch.base_offset;
        let removed_end = log.start.max(compacted);
        if *epoch != log.newest_epoch || removed_end == 0 {
            return;
        }
        findings.count_comparison(1);
        if base < removed_end {
            let problem = RetentionViolation::OffsetReused { base, log: log.id.clone(), removed_end };
            findings.anomaly(
                ObservedAnomaly::new(AnomalyKind::Conflict, [Subject::Branch(index).at(base)], problem)
                    .at(index, base..removed_end),
            );
        }
    }
}

/// Checks that recovery removes a batch that was corrupted while its host was down. Source: D-1, LOG-4.
///
/// Kafka verifies only the segments from its recovery point on, so a cause explains a batch in a closed segment.
#[derive(Debug, Default)]
pub struct RecoveryFindsDamage {
    damaged: Vec<(Option<HostId>, LogId, BatchSummary)>,
}

impl Check for RecoveryFindsDamage {
    fn interest(&self) -> Interest {
        Interest::OTHER_WORLD.and(Interest::LOG_OPENED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, _model: &Model, findings: &mut Findings) {
        match (&event.data, step.log.zip(event.host)) {
            (EventData::World(WorldEvent::BatchDamaged { log, batch, .. }), _) => {
                self.damaged.push((event.host, log.clone(), *batch))
            }
            (EventData::Node(Observation::LogCreated { log }), _) => {
                self.damaged.retain(|(host, of, _)| (*host, of) != (event.host, log))
            }
            (EventData::Node(Observation::LogOpened { log, batches, .. }), Some((index, host))) => {
                for (.., batch) in self.damaged.extract_if(.., |(at, of, _)| *at == event.host && of == log) {
                    findings.count_comparison(1);
                    if batches
                        .iter()
                        .any(|kept| (kept.base_offset, kept.crc) == (batch.base_offset, batch.crc))
                    {
                        let offsets = batch.base_offset..batch.last_offset + 1;
                        let problem =
                            RetentionViolation::CorruptBatchKept { log: log.clone(), offset: offsets.start };
                        let scope = Subject::Replica(index, host).over(offsets.clone());
                        let anomaly = ObservedAnomaly::new(AnomalyKind::Damaged, [scope], problem);
                        findings.anomaly(
                            anomaly.with_record_count(offsets.clone().count() as u64).at(index, offsets),
                        );
                    }
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    mod damage {
        use super::super::*;
        use crate::fixture::Outcome;
        use crate::fixture::*;

        #[test]
        fn recovery_removes_a_corrupt_batch() {
            let batches = [batch(0, 1, 0, 1), batch(1, 1, 0, 2)];
            for (kept, is_in_active_segment, result) in [
                (1, true, Outcome::Held),
                (1, false, Outcome::Held),
                (2, false, Outcome::Harm),
                (2, true, Outcome::Violated),
            ] {
                let mut trace = TraceBuilder::started(config());
                trace
                    .world(
                        1,
                        WorldEvent::BatchDamaged { log: log(), batch: batches[1], is_in_active_segment },
                    )
                    .open(1, 1, &batches[..kept]);
                assert_eq!(trace.outcome("recovery-finds-damage"), result);
            }
        }
    }

    mod retention {
        use broker::trace::{BatchSummary, Observation, RecordKind, RecordSummary};

        use crate::fixture::Outcome::{Held, Violated};
        use crate::fixture::*;

        #[test]
        fn retention_follows_the_observed_ages_and_sizes_and_ignores_what_the_broker_claims() {
            for (name, value, to, expected) in [
                ("retention.ms", "1000", 2, Held),
                ("retention.ms", "1000", 4, Violated),
                ("retention.ms", "3000", 2, Violated),
                ("retention.bytes", "400", 2, Held),
                ("retention.bytes", "401", 2, Violated),
                ("retention.bytes", "400", 4, Violated),
            ] {
                // Three batches of 200 bytes; the first is two seconds old.
                let mut trace = TraceBuilder::started(config().with_setting(name, value));
                let max_timestamp = trace.write(0, &[1, 2], batch(0, 2, 0, 1)).wait(2_000).at().as_unix_ms();
                for base in [2, 4] {
                    trace.write(0, &[1, 2], BatchSummary { max_timestamp, ..batch(base, 2, 0, 2) });
                }
                trace.commit(0, 0, 0, 6).expire(0, to);
                assert_eq!(trace.outcome("retention-legal"), expected, "{name}={value}, to {to}");
            }
        }

        #[test]
        fn a_partly_compacted_batch_is_as_old_as_its_newest_retained_record() {
            for (retained_age_ms, expected) in [(2_000, Held), (500, Violated)] {
                let config = config().with_setting("retention.ms", "1000");
                let mut trace =
                    TraceBuilder::started(config.with_setting("cleanup.policy", "compact,delete"));
                let now_ms = trace.wait(2_000).at().as_unix_ms();
                let written = BatchSummary { max_timestamp: now_ms, ..batch(0, 2, 0, 1) };
                trace.write(0, &[1, 2], written).commit(0, 0, 0, 2);

                let kind = RecordKind::Value { key: 1 };
                let record = |offset| RecordSummary { offset, kind, transaction: None, content: 0 };
                let records = vec![record(0), record(1)];
                trace.node(
                    0,
                    Observation::CleaningBegan { log: log(), to: 2, now_ms, delete_retention_ms: 0, records },
                );
                let batches = vec![BatchSummary { max_timestamp: now_ms - retained_age_ms, ..written }];
                let records = vec![record(1)];
                trace.node(0, Observation::SegmentCleaned { log: log(), from: 0, to: 2, batches, records });

                trace.expire(0, 2);
                assert_eq!(trace.outcome("retention-legal"), expected, "{retained_age_ms} ms");
            }
        }

        #[test]
        fn retention_does_not_apply_to_a_topic_that_is_only_compacted() {
            for (policy, expected) in [("compact,delete", Held), ("compact", Violated)] {
                let config =
                    config().with_setting("retention.ms", "1").with_setting("cleanup.policy", policy);
                let mut trace = TraceBuilder::started(config);
                trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2).expire(0, 2);
                assert_eq!(trace.outcome("retention-legal"), expected, "{policy}");
            }
        }
    }

    use broker::ids::{LogId, Offset};
    use broker::trace::{AppendRole, BatchSummary, Observation, TruncationReason};
    use plan::trace::CrashMode;
    use scenarios::model::AlterTarget;
    use state::CheckerConfig;

    use crate::fixture::Outcome;
    use crate::fixture::*;

    mod recovery {
        use super::*;

        fn outcome(mode: CrashMode, left: &[BatchSummary]) -> Outcome {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[], batch(0, 2, 0, 1)).node(0, Observation::Flushed { log: log(), up_to: 2 });
            trace.write(0, &[], batch(2, 2, 0, 2)).crash(0, mode).open(0, 1, left);
            trace.outcome("recovery-is-prefix")
        }

        #[test]
        fn d_1_a_prefix_with_everything_synced_is_accepted() {
            let all = [batch(0, 2, 0, 1), batch(2, 2, 0, 2)];
            assert_eq!(outcome(CrashMode::Process, &all), Outcome::Held);
            assert_eq!(outcome(CrashMode::Power, &all), Outcome::Held);
            assert_eq!(outcome(CrashMode::Power, &all[..1]), Outcome::Held);
            assert_eq!(outcome(CrashMode::Wipe, &[]), Outcome::Held, "a new disk is empty");
        }

        #[test]
        fn d_1_anything_else_is_rejected() {
            let all = [batch(0, 2, 0, 1), batch(2, 2, 0, 9)];
            assert_eq!(outcome(CrashMode::Process, &all), Outcome::Violated, "other content");
            assert_eq!(
                outcome(CrashMode::Process, &all[..1]),
                Outcome::Violated,
                "a process crash loses nothing"
            );
            assert_eq!(outcome(CrashMode::Power, &[]), Outcome::Violated, "synced");
        }

        #[test]
        fn a_metadata_log_may_recover_empty_if_a_snapshot_covers_it() {
            let log = LogId::metadata;
            for (end, wanted) in [(5, Outcome::Held), (4, Outcome::Violated)] {
                let mut trace = TraceBuilder::with(quorum());
                trace.quorum_append(0, AppendRole::Follower, batch(0, 5, 1, 1)).quorum_flush(0, 5);
                trace.crash(0, CrashMode::Power).open_log(0, 1, log(), &[]);
                let reason = TruncationReason::Snapshot;
                trace.node(0, Observation::Truncated { log: log(), from: 0, to: end, reason });
                assert_eq!(trace.outcome("recovery-is-prefix"), wanted, "{end}");
            }
        }

        #[test]
        fn a_log_that_restarts_at_a_higher_offset_may_recover_empty() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[], batch(0, 2, 0, 1)).node(0, Observation::Flushed { log: log(), up_to: 2 });
            let reason = TruncationReason::OutOfRange;
            trace.node(0, Observation::Truncated { log: log(), from: 2, to: 5, reason });
            trace.crash(0, CrashMode::Power).open(0, 1, &[]);
            assert_eq!(trace.outcome("recovery-is-prefix"), Outcome::Held);
        }

        #[test]
        fn an_unsynced_truncation_may_be_undone() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[], batch(0, 2, 0, 1)).write(0, &[], batch(2, 2, 0, 2)).truncate(0, 4, 2);
            // A restart in between syncs nothing. Found by museum/swarm-replication, seed 17029.
            trace.crash(0, CrashMode::Process).open(0, 1, &[batch(0, 2, 0, 1)]);
            trace.crash(0, CrashMode::Power).open(0, 2, &[batch(0, 2, 0, 1), batch(2, 2, 0, 2)]);
            assert_eq!(trace.outcome("recovery-is-prefix"), Outcome::Held);
        }
    }

    mod deletion_legal {
        use super::*;

        const NAME: &str = "deletion-legal";

        /// Returns a trace in which two of three batches are committed and acknowledged. An operator may
        /// request the deletion of the records below `before`.
        fn written(config: CheckerConfig, before: Option<Offset>) -> TraceBuilder {
            let mut trace = TraceBuilder::started(config.with_records_deletion(before));
            for base in [0, 2, 4] {
                trace.write(0, &[1, 2], batch(base, 2, 0, base as u32));
            }
            trace.commit(0, 0, 0, 4).ack(0, values(1..3)).ack(2, values(3..5));
            trace
        }

        #[test]
        fn ret_2_only_requested_records_may_be_deleted() {
            for (requested, to, expected) in
                [(Some(3), 3, Outcome::Held), (Some(3), 4, Outcome::Violated), (None, 4, Outcome::Held)]
            {
                let mut trace = written(config(), requested);
                trace.fire_admin_fault(DELETE_RECORDS);
                trace.advance_start(0, 0, to);
                trace.advance_start(1, 0, to);
                let result = trace.verdict(NAME);
                assert_eq!((result.outcome(), result.evaluations), (expected, 1), "{requested:?} {to}");
            }
            let mut trace = written(config(), None);
            trace.advance_start(0, 0, 2);
            assert_eq!(trace.outcome(NAME), Outcome::Violated, "no deletion was requested");
        }

        #[test]
        fn ret_1_retention_deletes_what_is_too_old_or_too_large() {
            for (name, value, expected) in [
                ("retention.bytes", "100", Outcome::Held),
                ("retention.ms", "10", Outcome::Held),
                ("retention.ms", "604800000", Outcome::Violated),
                ("retention.ms", "-1", Outcome::Violated),
            ] {
                let mut trace = written(config().with_setting(name, value), None);
                trace.advance_start(2, 0, 2);
                assert_eq!(trace.outcome(NAME), expected, "{name}={value}");
            }
        }

        #[test]
        fn a_retention_setting_counts_once_an_operator_has_requested_it() {
            for (topic, is_requested, expected) in [
                ("orders", true, Outcome::Held),
                ("other", true, Outcome::Violated),
                ("orders", false, Outcome::Violated),
            ] {
                let config =
                    config().with_change(AlterTarget::Topic(topic.to_owned()), "retention.bytes", "100");
                let mut trace = written(config, None);
                if is_requested {
                    trace.fire_admin_fault(CONFIGURE);
                }
                let resource = broker::trace::ConfigResource::Topic(String::from(topic));
                let name = "retention.bytes".to_owned();
                let value = Some("100".to_owned());
                trace.commit_metadata(broker::trace::MetadataEvent::ConfigChanged { resource, name, value });
                trace.advance_start(0, 0, 2);
                assert_eq!(trace.outcome(NAME), expected, "{topic} {is_requested}");
            }
        }

        #[test]
        fn d_7_uncommitted_records_may_never_be_deleted() {
            for (to, expected) in [(4, Outcome::Held), (6, Outcome::Violated)] {
                let mut trace = written(config().with_setting("retention.bytes", "0"), None);
                trace.fire_admin_fault(DELETE_RECORDS);
                trace.advance_start(0, 0, to);
                assert_eq!(trace.outcome(NAME), expected, "{to}");
            }
        }

        #[test]
        fn external_clients_may_delete_only_committed_records() {
            for (to, expected) in [(4, Outcome::Held), (6, Outcome::Violated)] {
                let mut trace =
                    TraceBuilder::started(CheckerConfig { has_external_clients: true, ..config() });
                for base in [0, 2, 4] {
                    trace.write(0, &[1, 2], batch(base, 2, 0, base as u32));
                }
                trace.commit(0, 0, 0, 4);
                trace.advance_start(0, 0, to);
                assert_eq!(trace.outcome(NAME), expected, "{to}");
            }
        }

        #[test]
        fn a_follower_that_jumps_further_than_its_leader_did_is_rejected() {
            for (to, expected) in [(2, Outcome::Held), (4, Outcome::Violated)] {
                let mut trace = written(config(), Some(2));
                trace.fire_admin_fault(DELETE_RECORDS);
                trace.advance_start(0, 0, 2);
                trace.node(
                    1,
                    Observation::Truncated { log: log(), from: 0, to, reason: TruncationReason::OutOfRange },
                );
                assert_eq!(trace.outcome(NAME), expected, "{to}");
            }
        }

        #[test]
        fn a_log_that_recovers_without_its_first_records_is_rejected() {
            for (log_start, expected) in [(2, Outcome::Held), (4, Outcome::Violated)] {
                let mut trace = written(config(), Some(2));
                trace.fire_admin_fault(DELETE_RECORDS);
                trace.advance_start(0, 0, 2);
                trace.crash(0, CrashMode::Process);
                let high_watermark = 4;
                let batches = vec![batch(4, 2, 0, 4)];
                trace.node(
                    0,
                    Observation::LogOpened { log: log(), log_start, log_end: 6, high_watermark, batches },
                );
                assert_eq!(trace.outcome(NAME), expected, "{log_start}");
            }
        }
    }
}
