//! What a log keeps: at its end all that was synced, at its beginning all that nobody wants gone.
//!
//! - `recovery-is-prefix` (D-1): a log that comes back is what it was, or the beginning of it.
//! - `deletion-legal` (D-7): what goes from the beginning of a log is committed, and somebody wants it gone.
//! - `retention-legal` (D-7): retention takes no segment earlier than the configuration allows.
//! - `recovery-finds-damage` (D-1): no log comes back with a damaged batch.
//! - `offsets-never-reused` (LOG-1): what is gone keeps its offsets.

use broker::ids::{LogId, Offset};
use broker::trace::{AppendRole, BatchFact, ExpiredSegment, Observation, TruncationReason};
use engine::plan::HostId;
use engine::trace::{Fact, TraceEvent, WorldFact};
use reports::model::Anomaly;

use crate::model::{LogModel, Permit};
use crate::{Check, EndOfRun, Findings, Interest, Model, PermittedLoss, Step, Violation};

/// After a power loss a log is a prefix of what it was (or of what it was before a cut that was not synced), and has
/// everything that was synced; after any other end it is exactly what it was: the page cache survives. What the metadata log
/// lacks may be in a snapshot, with which it begins anew at once. Source: D-1, LOG-4.
#[derive(Debug, Default)]
pub struct RecoveryIsPrefix {
    /// The metadata log that was opened just now, without this unless a snapshot has it.
    missing: Option<(HostId, Violation)>,
}

/// Does the metadata log begin anew with a snapshot that has this offset?
fn begins_behind(fact: &Fact, last: Offset) -> bool {
    let Fact::Node(Observation::Truncated { log, to, reason: TruncationReason::Snapshot, .. }) = fact else {
        return false;
    };
    log.is_metadata() && last < *to
}

impl Check for RecoveryIsPrefix {
    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, found: &mut Findings) {
        if let Some((host, violation)) = self.missing.take() {
            let last = violation.offsets.map_or(0, |(_, last)| last);
            if event.host != Some(host) || !begins_behind(&event.fact, last) {
                found.violation(violation);
            }
        }
        let (Some(reopened), Some(index), Some(host)) = (&step.reopened, step.log, event.host) else {
            return;
        };
        let log = model.log(index);
        let Some(replica) = log.replica(host).filter(|replica| replica.chain.is_anchored()) else { return };
        found.compared(replica.chain.batches() as u64);
        let end = replica.chain.end();
        let must_have = if reopened.is_power { reopened.flushed } else { reopened.before_end };
        let (what, from, to) = if reopened.common_end < end {
            ("comes back with other content", reopened.common_end, end)
        } else if reopened.same_as_before < must_have {
            let what =
                if reopened.is_power { "lost synced records" } else { "lost records without a power loss" };
            (what, reopened.same_as_before, must_have)
        } else {
            return;
        };
        let summary = format!("{} on {} {what}: offsets {from}..{to}", log.id, model.name(host));
        let violation = Violation::seen_at(event, model, Some(index), summary).with_offsets(from, to);
        match log.id.is_metadata() {
            true => self.missing = Some((host, violation)),
            false => found.violation(violation),
        }
    }

    fn finish(&mut self, _end: &EndOfRun, _model: &Model, found: &mut Findings) {
        self.missing.take().into_iter().for_each(|(_, violation)| found.violation(violation));
    }
}

/// A log begins later than before only where an operator asked for it or its retention allows it, and never above what is
/// committed; a follower jumps no further than its leader did, and a restart forgets nothing. Source: D-7, RET-1, RET-2,
/// KIP-107, KAFKA-5634.
///
/// Ages and sizes are for `retention-legal`. Acknowledged records that go
/// are counted by `acked-writes-durable`.
#[derive(Debug, Default)]
pub struct DeletionLegal;

/// The end of what is committed, if that is known: a new leader may not know yet what the one before it committed, and
/// after a loss replicas differ about it.
fn known_commit(log: &LogModel) -> Option<i64> {
    let committed = log.true_high_watermark();
    let is_known = log.epoch_start.is_some_and(|start| start <= committed) && !log.is_excused(committed);
    is_known.then_some(committed)
}

impl Check for DeletionLegal {
    fn interest(&self) -> Interest {
        Interest::LOG_START.and(Interest::LOG_OPENED).and(Interest::TRUNCATED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, found: &mut Findings) {
        let (Some(deletion), Some(index)) = (&step.deletion, step.log) else { return };
        found.compared((deletion.to - deletion.from) as u64);
        let log = model.log(index);
        let (from, to) = (deletion.from, deletion.to);
        let what = match known_commit(log).filter(|committed| *committed < to) {
            Some(committed) => format!("only offsets below {committed} are committed"),
            None if deletion.permit.is_none() => "nobody wants them gone".to_owned(),
            None => return,
        };
        let name = event.host.map_or_else(String::new, |host| model.name(host));
        let summary = format!("{name} lets offsets {from}..{to} of {} go, and {what}", log.id);
        found.violation(Violation::seen_at(event, model, Some(index), summary).with_offsets(from, to));
    }
}

/// Each segment that retention lets go is older than `retention.ms`, by its newest timestamp and the broker's clock, or leaves
/// `retention.bytes` behind. Source: D-7, RET-1.
#[derive(Debug, Default)]
pub struct RetentionLegal;

impl Check for RetentionLegal {
    fn interest(&self) -> Interest {
        Interest::LOG_START
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, found: &mut Findings) {
        let Fact::Node(Observation::SegmentsExpired { log, segments }) = &event.fact else { return };
        if model.config().is_open {
            return; // the plan does not know its topics
        }
        found.compared(segments.len() as u64);
        let may_go = |segment: &ExpiredSegment| {
            model.retentions(&log.partition.topic).any(|rule| {
                rule.ms.is_some_and(|ms| segment.age_ms > ms as i64)
                    || rule.bytes.is_some_and(|bytes| segment.bytes_left >= bytes)
            })
        };
        if let Some(ExpiredSegment { end, age_ms, bytes_left }) =
            segments.iter().find(|segment| !may_go(segment))
        {
            let summary = format!(
                "retention takes {log} up to {end} too early: that is {age_ms} ms old, and {bytes_left} bytes are left"
            );
            found.violation(Violation::seen_at(event, model, step.log, summary).with_offsets(end - 1, *end));
        }
    }
}

/// A log does not fall back because its records are gone: the leader appends above all that was deleted or compacted, unless committed
/// records were lost. Source: LOG-1, CMP-3, KAFKA-17076.
#[derive(Debug, Default)]
pub struct OffsetsNeverReused;

impl Check for OffsetsNeverReused {
    fn interest(&self) -> Interest {
        Interest::APPENDED
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, found: &mut Findings) {
        let Fact::Node(Observation::Appended { role: AppendRole::Leader(epoch), batch, .. }) = &event.fact
        else {
            return;
        };
        let Some(log) = step.log.map(|index| model.log(index)).filter(|log| *epoch == log.newest_epoch)
        else {
            return;
        };
        let compacted = if log.compacted.is_inherited { 0 } else { log.compacted.end };
        let (base, gone) = (batch.base_offset, log.start.max(compacted));
        if gone == 0 {
            return;
        }
        found.compared(1);
        if base < gone && !log.is_excused(base) {
            let summary = format!(
                "offset {base} of {} is given out again, after records up to {gone} were removed",
                log.id
            );
            found.violation(Violation::seen_at(event, model, step.log, summary).with_offsets(base, gone));
        }
    }
}

/// A log comes back without a batch that was damaged while its machine was off: nobody is served that. Source: D-1, LOG-4.
///
/// Kafka checks only the segments from its recovery point on. Damage in an older one it would keep and serve, and consumers would stop at
/// its checksum: that is told as permitted.
#[derive(Debug, Default)]
pub struct RecoveryFindsDamage {
    damaged: Vec<(Option<HostId>, LogId, BatchFact)>,
}

impl Check for RecoveryFindsDamage {
    fn interest(&self) -> Interest {
        Interest::OTHER_WORLD.and(Interest::LOG_OPENED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, found: &mut Findings) {
        match &event.fact {
            Fact::World(WorldFact::BatchDamaged { log, batch, is_in_open_segment }) => {
                self.damaged.push((event.host, log.clone(), *batch));
                if !is_in_open_segment {
                    let reason = "Kafka would serve this damaged batch, since it checks no closed segment; here it is cut off".to_owned();
                    let responsible =
                        event.host.and_then(|host| model.fault_at(host, u64::MAX)).into_iter().collect();
                    let (from, end, permit) = (
                        batch.base_offset,
                        batch.last_offset + 1,
                        Permit { reason, prevented_by: None, responsible },
                    );
                    let loss = PermittedLoss::seen_at(
                        event,
                        log.partition.clone(),
                        (from, end),
                        (end - from) as u64,
                        &permit,
                    );
                    found.permitted(PermittedLoss { anomaly: Anomaly::Damaged, ..loss });
                }
            }
            Fact::Node(Observation::LogCreated { log }) => {
                self.damaged.retain(|(host, of, _)| (*host, of) != (event.host, log))
            }
            Fact::Node(Observation::LogOpened { log, batches, .. }) => {
                for (.., batch) in
                    self.damaged.extract_if(.., |(host, of, _)| *host == event.host && of == log)
                {
                    found.compared(1);
                    if batches
                        .iter()
                        .any(|kept| (kept.base_offset, kept.crc) == (batch.base_offset, batch.crc))
                    {
                        let summary = format!(
                            "{log} comes back with its damaged batch at offset {}",
                            batch.base_offset
                        );
                        found.violation(
                            Violation::seen_at(event, model, step.log, summary)
                                .with_offsets(batch.base_offset, batch.last_offset + 1),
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
        use crate::CheckResult;
        use crate::fixture::{TraceBuilder, batch, config, log};

        #[test]
        fn a_damaged_batch_does_not_come_back() {
            let batches = [batch(0, 1, 0, 1), batch(1, 1, 0, 2)];
            for (kept, is_in_open_segment, result) in [
                (1, true, CheckResult::Held),
                (1, false, CheckResult::PermittedLoss),
                (2, true, CheckResult::Violated),
            ] {
                let mut trace = TraceBuilder::started(config());
                trace
                    .world(1, WorldFact::BatchDamaged { log: log(), batch: batches[1], is_in_open_segment })
                    .open(1, 1, &batches[..kept]);
                assert_eq!(trace.outcome("recovery-finds-damage"), result);
            }
        }
    }

    mod retention {
        use super::super::*;
        use crate::fixture::{TraceBuilder, config, log};
        use crate::{CheckResult, Retention};

        #[test]
        fn a_segment_goes_for_its_age_or_for_the_size_of_the_rest() {
            for (age_ms, bytes_left, result) in
                [(101, 0, CheckResult::Held), (-5, 50, CheckResult::Held), (100, 49, CheckResult::Violated)]
            {
                let mut config = config();
                config.topics.get_mut("orders").unwrap().retention =
                    Retention { ms: Some(100), bytes: Some(50) };
                let mut trace = TraceBuilder::started(config);
                trace.node(
                    0,
                    Observation::SegmentsExpired {
                        log: log(),
                        segments: vec![ExpiredSegment { end: 1, age_ms, bytes_left }],
                    },
                );
                assert_eq!(trace.outcome("retention-legal"), result);
            }
        }
    }

    use broker::ids::{LogId, Offset};
    use broker::trace::{AppendRole, BatchFact, Observation, TruncationReason};
    use engine::trace::{CrashMode, Fact, WorldFact};

    use crate::fixture::*;
    use crate::{CheckResult, JudgeConfig, RecordsDeletion, Retention};

    mod recovery {
        use super::*;

        fn outcome(mode: CrashMode, left: &[BatchFact]) -> CheckResult {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[], batch(0, 2, 0, 1)).node(0, Observation::Flushed { log: log(), up_to: 2 });
            trace.write(0, &[], batch(2, 2, 0, 2)).crash(0, mode).open(0, 1, left);
            trace.outcome("recovery-is-prefix")
        }

        #[test]
        fn d_1_a_prefix_with_everything_synced_is_accepted() {
            let all = [batch(0, 2, 0, 1), batch(2, 2, 0, 2)];
            assert_eq!(outcome(CrashMode::Process, &all), CheckResult::Held);
            assert_eq!(outcome(CrashMode::Power, &all), CheckResult::Held);
            assert_eq!(outcome(CrashMode::Power, &all[..1]), CheckResult::Held);
            assert_eq!(outcome(CrashMode::Wipe, &[]), CheckResult::Held, "a new disk is empty");
        }

        #[test]
        fn d_1_anything_else_is_rejected() {
            let all = [batch(0, 2, 0, 1), batch(2, 2, 0, 9)];
            assert_eq!(outcome(CrashMode::Process, &all), CheckResult::Violated, "other content");
            assert_eq!(
                outcome(CrashMode::Process, &all[..1]),
                CheckResult::Violated,
                "a process crash loses nothing"
            );
            assert_eq!(outcome(CrashMode::Power, &[]), CheckResult::Violated, "synced");
        }

        #[test]
        fn a_metadata_log_may_come_back_empty_if_a_snapshot_has_what_it_had() {
            let log = LogId::metadata;
            for (end, wanted) in [(5, CheckResult::Held), (4, CheckResult::Violated)] {
                let mut trace = TraceBuilder::with(quorum());
                trace.quorum_append(0, AppendRole::Follower, batch(0, 5, 1, 1)).quorum_flush(0, 5);
                trace.crash(0, CrashMode::Power).world(0, WorldFact::Started { incarnation: 1 });
                let batches = Vec::new();
                let opened = Observation::LogOpened {
                    log: log(),
                    log_start: 0,
                    log_end: 0,
                    high_watermark: 0,
                    batches,
                };
                trace.node(0, opened);
                let reason = TruncationReason::Snapshot;
                trace.node(0, Observation::Truncated { log: log(), from: 0, to: end, reason });
                assert_eq!(trace.outcome("recovery-is-prefix"), wanted, "{end}");
            }
        }

        #[test]
        fn a_cut_that_was_not_synced_may_come_back() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[], batch(0, 2, 0, 1)).write(0, &[], batch(2, 2, 0, 2)).cut(0, 4, 2);
            // A restart in between syncs nothing: museum/swarm-replication, seed 17029.
            trace.crash(0, CrashMode::Process).open(0, 1, &[batch(0, 2, 0, 1)]);
            trace.crash(0, CrashMode::Power).open(0, 2, &[batch(0, 2, 0, 1), batch(2, 2, 0, 2)]);
            assert_eq!(trace.outcome("recovery-is-prefix"), CheckResult::Held);
        }
    }

    mod deletion_legal {
        use super::*;

        const NAME: &str = "deletion-legal";

        /// Two of three batches are committed and acknowledged; an operator may ask for everything below `before` to go.
        fn written(retention: Retention, before: Option<Offset>) -> TraceBuilder {
            let mut config = config();
            config.topics.get_mut("orders").expect("it is there").retention = retention;
            let (topic, partition) = ("orders".to_owned(), Some(0));
            config.records_deletions.insert("trim".to_owned(), RecordsDeletion { topic, partition, before });
            let mut trace = TraceBuilder::started(config);
            for base in [0, 2, 4] {
                trace.write(0, &[1, 2], batch(base, 2, 0, base as u32));
            }
            trace.commit(0, 0, 0, 4).ack(0, values(1..3)).ack(2, values(3..5));
            trace
        }

        fn ask(trace: &mut TraceBuilder) {
            let (id, kind, what) = ("trim".to_owned(), "admin".to_owned(), "delete records".to_owned());
            let fired = WorldFact::FaultFired { id, n: 1, kind, what, targets: Vec::new() };
            trace.fact(None, Fact::World(fired));
        }

        fn begin(trace: &mut TraceBuilder, host: u32, from: Offset, to: Offset) {
            trace.node(host, Observation::LogStartAdvanced { log: log(), from, to });
        }

        #[test]
        fn ret_2_what_an_operator_asked_for_may_go_and_nothing_else() {
            for (asked, to, expected) in [
                (Some(3), 3, CheckResult::Held),
                (Some(3), 4, CheckResult::Violated),
                (None, 4, CheckResult::Held),
            ] {
                let mut trace = written(Retention::default(), asked);
                ask(&mut trace);
                begin(&mut trace, 0, 0, to);
                begin(&mut trace, 1, 0, to);
                let result = trace.verdict(NAME);
                assert_eq!((result.result, result.evaluations), (expected, 1), "{asked:?} {to}");
            }
            let mut trace = written(Retention::default(), None);
            begin(&mut trace, 0, 0, 2);
            assert_eq!(trace.outcome(NAME), CheckResult::Violated, "nobody asked");
        }

        #[test]
        fn ret_1_retention_lets_go_what_is_old_or_too_much() {
            for (ms, bytes, expected) in [
                (None, Some(100), CheckResult::Held),
                (Some(10), None, CheckResult::Held),
                (Some(604_800_000), None, CheckResult::Violated),
                (None, None, CheckResult::Violated),
            ] {
                let mut trace = written(Retention { ms, bytes }, None);
                begin(&mut trace, 2, 0, 2);
                assert_eq!(trace.outcome(NAME), expected, "{ms:?} {bytes:?}");
            }
        }

        #[test]
        fn a_retention_that_an_operator_sets_while_the_cluster_runs_counts() {
            for (resource, expected) in
                [("topic orders", CheckResult::Held), ("topic other", CheckResult::Violated)]
            {
                let mut trace = written(Retention::default(), None);
                let (resource, name) = (resource.to_owned(), "retention.bytes".to_owned());
                let value = Some("1000".to_owned());
                trace.meta(broker::trace::MetadataFact::ConfigChanged { resource, name, value });
                begin(&mut trace, 0, 0, 2);
                assert_eq!(trace.outcome(NAME), expected);
            }
        }

        #[test]
        fn d_7_what_is_not_committed_may_not_go_whoever_wants_it() {
            for (to, expected) in [(4, CheckResult::Held), (6, CheckResult::Violated)] {
                let mut trace = written(Retention { ms: None, bytes: Some(0) }, None);
                ask(&mut trace);
                begin(&mut trace, 0, 0, to);
                assert_eq!(trace.outcome(NAME), expected, "{to}");
            }
        }

        #[test]
        fn clients_from_outside_may_delete_what_is_committed_and_no_more() {
            for (to, expected) in [(4, CheckResult::Held), (6, CheckResult::Violated)] {
                let mut trace = TraceBuilder::started(JudgeConfig { is_open: true, ..config() });
                for base in [0, 2, 4] {
                    trace.write(0, &[1, 2], batch(base, 2, 0, base as u32));
                }
                trace.commit(0, 0, 0, 4);
                begin(&mut trace, 0, 0, to);
                assert_eq!(trace.outcome(NAME), expected, "{to}");
            }
        }

        #[test]
        fn a_follower_that_jumps_further_than_its_leader_did_is_rejected() {
            for (to, expected) in [(2, CheckResult::Held), (4, CheckResult::Violated)] {
                let mut trace = written(Retention::default(), Some(2));
                ask(&mut trace);
                begin(&mut trace, 0, 0, 2);
                trace.node(
                    1,
                    Observation::Truncated { log: log(), from: 0, to, reason: TruncationReason::OutOfRange },
                );
                assert_eq!(trace.outcome(NAME), expected, "{to}");
            }
        }

        #[test]
        fn a_log_that_comes_back_without_its_beginning_is_rejected() {
            for (log_start, expected) in [(2, CheckResult::Held), (4, CheckResult::Violated)] {
                let mut trace = written(Retention::default(), Some(2));
                ask(&mut trace);
                begin(&mut trace, 0, 0, 2);
                trace.crash(0, CrashMode::Process);
                let (high_watermark, batches) = (4, vec![batch(4, 2, 0, 4)]);
                trace.node(
                    0,
                    Observation::LogOpened { log: log(), log_start, log_end: 6, high_watermark, batches },
                );
                assert_eq!(trace.outcome(NAME), expected, "{log_start}");
            }
        }
    }
}
