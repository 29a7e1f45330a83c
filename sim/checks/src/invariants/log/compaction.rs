//! Checks of log compaction.
//!
//! - `compaction-keeps-latest` (D-8, D-9): the compacted log has the same latest value for each key as the
//!   uncompacted one.
//! - `compaction-lag` (CMP-1): no record is removed before `min.compaction.lag.ms`.
//! - `order-kept` (CMP-2): retained records keep their offsets, order and content.
//! - `tombstones-seen` (D-8): a consumer that reads within `delete.retention.ms` sees every tombstone.

use std::collections::{BTreeMap, BTreeSet};

use broker::collections::{VecMap, VecSet};
use broker::ids::{LogId, Offset, ProducerId};
use broker::time::Instant;
use broker::trace::{Observation, RecordKind};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent};
use state::ranges::RangeSet;
use state::{EndOfRun, Model, ModelStep, RecordStatus};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest, Problem, Violation};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum CompactionViolation {
    #[error("was removed by a cleaning pass that extends above the high watermark")]
    AboveHighWatermark,
    #[error("was removed, although it is the latest committed value of its key")]
    LatestValueRemoved,
    #[error("was removed, although it is a tombstone whose key still has an older value")]
    NeededTombstoneRemoved,
    #[error("was removed, although its transaction is still open")]
    OpenTransactionRemoved,
    #[error("was removed, although it is the marker of a transaction that still has records")]
    NeededMarkerRemoved,
    #[error("is out of order or differs from the original record")]
    RecordChanged,
    #[error(
        "is a tombstone that was removed {early_ms} ms earlier than delete.retention.ms={retention_ms} \
         allows"
    )]
    TombstoneRemovedEarly { early_ms: i64, retention_ms: i64 },
    #[error(
        "a consumer of {log} missed the deletion of a key: the tombstone at offset {offset} was compacted \
         away before it was read"
    )]
    DeletionMissed { log: LogId, offset: Offset },
    #[error("is removed at an age of {age_ms} ms, expected at least min.compaction.lag.ms={lag_ms}")]
    RemovedTooYoung { age_ms: i64, lag_ms: i64 },
}

/// Returns the violation of a log cleaner that mishandled the record at `offset`.
fn cleaner_violation(
    event: &TraceEvent,
    model: &Model,
    log: usize,
    offset: Offset,
    problem: CompactionViolation,
) -> Violation {
    let name = event.host.map_or_else(String::new, |host| model.name(host));
    let subject = format!("{name} compacted {}: offset {offset}", model.log(log).id);
    let problem = Problem::by(subject, problem);
    Violation::detected_at(event, model, Some(log), problem).with_offsets(offset, offset + 1)
}

/// Checks that a `read_committed` consumer that starts at offset 0 builds the same table of keys and values
/// before and after a cleaning pass. The last committed value of each key is retained, a tombstone as long as
/// an older value is, a marker as long as a record of its transaction is, and no record of an open
/// transaction is removed. Source: D-8, D-9, CMP-1 to CMP-3.
///
/// `reads-monotonic` checks that consumers receive all retained records.
#[derive(Debug, Default)]
pub struct CompactionKeepsLatest {
    /// What each pass has kept so far.
    kept: VecMap<(usize, HostId), Retained>,
}

#[derive(Debug, Default)]
struct Retained {
    keys: BTreeSet<u64>,
    /// Transactions whose markers are still to come.
    transactions: VecSet<Option<ProducerId>>,
}

impl Check for CompactionKeepsLatest {
    fn interest(&self) -> Interest {
        Interest::CLEANING
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((data, index, host)) = step.replica_event(event) else { return };
        if let Observation::CleaningBegan { .. } = data {
            self.kept.remove(&(index, host));
        }
        let log = model.log(index);
        let (Observation::SegmentCleaned { from, to, .. }, Some(pass)) =
            (data, log.compacted.active_passes.get(&host))
        else {
            return;
        };
        let kept = self.kept.entry((index, host)).or_default();
        let mut removed = step.removed.iter().peekable();
        for (record, status) in pass.between(*from, *to) {
            findings.count_comparison(1);
            let is_needed = *status == RecordStatus::Marker && kept.transactions.remove(&record.transaction);
            if removed.next_if(|(candidate, _)| candidate == record).is_none() {
                if *status != RecordStatus::Marker {
                    kept.transactions.insert(record.transaction);
                }
                if let RecordKind::Value { key } = record.kind {
                    kept.keys.insert(key);
                }
                continue;
            }
            let problem = if pass.to > log.max_high_watermark {
                CompactionViolation::AboveHighWatermark
            } else {
                match (status, record.kind) {
                    (RecordStatus::Latest, RecordKind::Value { .. }) => {
                        CompactionViolation::LatestValueRemoved
                    }
                    (RecordStatus::Latest, RecordKind::Tombstone { key }) if kept.keys.contains(&key) => {
                        CompactionViolation::NeededTombstoneRemoved
                    }
                    (RecordStatus::InOpenTransaction, _) => CompactionViolation::OpenTransactionRemoved,
                    _ => {
                        if is_needed {
                            CompactionViolation::NeededMarkerRemoved
                        } else {
                            continue;
                        }
                    }
                }
            };
            findings.violation(cleaner_violation(event, model, index, record.offset, problem));
        }
    }
}

/// Checks that the records of a cleaned segment are records of the original segments, with the same offset,
/// key, timestamp and value, in the same order. Source: CMP-2, D-8.
#[derive(Debug, Default)]
pub struct OrderKept;

impl Check for OrderKept {
    fn interest(&self) -> Interest {
        Interest::CLEANING
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((observation, index, host)) = step.replica_event(event) else { return };
        let Observation::SegmentCleaned { from, to, records, .. } = observation else { return };
        let Some(pass) = model.log(index).compacted.active_passes.get(&host) else { return };
        findings.count_comparison(records.len() as u64);
        let mut before = pass.between(*from, *to).iter();
        if let Some(unexpected) = records.iter().find(|record| !before.any(|(old, _)| old == *record)) {
            findings.violation(cleaner_violation(
                event,
                model,
                index,
                unexpected.offset,
                CompactionViolation::RecordChanged,
            ));
        }
    }
}

/// Checks that a tombstone that is the latest record of its key is retained for `delete.retention.ms` after a
/// cleaner first processed it. An application that has read the key's value and reaches the tombstone later
/// than that misses the deletion, which is an explained loss. Source: D-8, CMP-2, KIP-534.
#[derive(Debug, Default)]
pub struct TombstonesSeen {
    /// The time at which a cleaner first processed each tombstone, by log and offset.
    first_cleaned_at: BTreeMap<(usize, Offset), Instant>,
    /// Whether each record that a cleaner has processed is a value (and not a tombstone), by log, key and
    /// offset.
    history: BTreeMap<(usize, u64, Offset), bool>,
    /// The tombstones that were removed, by log, key and offset.
    expired: BTreeSet<(usize, u64, Offset)>,
    /// The offsets of each log that each application has read. An application is a group, or one incarnation
    /// of a consumer.
    read: VecMap<(usize, Reader), RangeSet>,
}

/// The identity of a reading application: its first host and that host's incarnation.
type Reader = (HostId, u32);

impl TombstonesSeen {
    fn reader(&self, host: HostId, model: &Model) -> Option<Reader> {
        let config = model.config();
        match config.group_of(host) {
            Some(group) => Some((*config.groups[group].members.first()?, 0)),
            None if config.consumers.iter().any(|consumer| consumer.host == host && consumer.is_verifier) => {
                None
            }
            None => Some((host, model.cluster().incarnation(host))),
        }
    }

    fn on_cleaner_event(
        &mut self,
        event: &TraceEvent,
        step: &ModelStep,
        model: &Model,
        findings: &mut Findings,
    ) {
        let (Some(index), Some(host)) = (step.log, event.host) else { return };
        let compacted = &model.log(index).compacted;
        let Some(pass) = compacted.active_passes.get(&host) else { return };
        if compacted.predates_run {
            return;
        }
        if let EventData::Node(Observation::CleaningBegan { .. }) = event.data {
            for (record, status) in &pass.records {
                let (RecordKind::Value { key } | RecordKind::Tombstone { key }) = record.kind else {
                    continue;
                };
                let is_value = record.kind == RecordKind::Value { key };
                if !model.config().has_external_clients {
                    self.history.insert((index, key, record.offset), is_value);
                }
                if !is_value && *status == RecordStatus::Latest {
                    findings.count_comparison(1);
                    self.first_cleaned_at.entry((index, record.offset)).or_insert(event.at);
                }
            }
        }
        for (record, status) in &step.removed {
            let (RecordKind::Tombstone { key }, RecordStatus::Latest) = (record.kind, status) else {
                continue;
            };
            let Some(cleaned_at) = self.first_cleaned_at.get(&(index, record.offset)) else { continue };
            // Any of these brokers may have set the delete horizon, by its own config and clock.
            let log = model.log(index);
            let cleaners = || model.leaders_since(log, *cleaned_at).chain([host]);
            let configs = cleaners()
                .flat_map(|host| model.topic_configs_on(host, &log.id.partition.topic, *cleaned_at));
            let retention_ms = match configs.map(|config| config.delete_retention_ms).min() {
                Some(planned) if !model.config().has_external_clients => planned,
                _ => pass.delete_retention_ms,
            };
            let start_ms = cleaners().map(|host| *model.wall_clock_since(host, *cleaned_at).start()).min();
            // Brokers count whole milliseconds.
            let early_ms = retention_ms
                .saturating_sub(model.wall_clock_since(host, pass.began).end() - start_ms.unwrap_or(0) + 1);
            if early_ms > 0 {
                let problem = CompactionViolation::TombstoneRemovedEarly { early_ms, retention_ms };
                findings.violation(cleaner_violation(event, model, index, record.offset, problem));
            } else if !model.config().has_external_clients {
                self.expired.insert((index, key, record.offset));
            }
        }
    }
}

impl Check for TombstonesSeen {
    fn interest(&self) -> Interest {
        Interest::CLEANING.and(Interest::POLLED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        match (&event.data, event.host) {
            (EventData::Client(HistoryEvent::Polled { partition, records, .. }), Some(host))
                if model.config().has_tombstones =>
            {
                let Some(of) = model.log_of(partition).zip(self.reader(host, model)) else { return };
                self.read.entry(of).or_default().insert_polled(records);
            }
            _ => self.on_cleaner_event(event, step, model, findings),
        }
    }

    fn finish(&mut self, _end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for &(index, key, offset) in &self.expired {
            let keeps_key = |read: &RangeSet| {
                let mut earlier = self.history.range((index, key, 0)..=(index, key, offset)).rev();
                offset < read.end()
                    && earlier.find(|((.., at), _)| read.contains(*at)).is_some_and(|(_, is_value)| *is_value)
            };
            if self.read.iter().any(|((log, _), read)| *log == index && keeps_key(read)) {
                let problem =
                    CompactionViolation::DeletionMissed { log: model.log(index).id.clone(), offset };
                let scope = Subject::Tombstones(index).at(offset);
                findings.anomaly(
                    ObservedAnomaly::new(AnomalyKind::Unread, [scope], problem).at(index, offset..offset + 1),
                );
            }
        }
    }
}

/// Checks that the log cleaner removes no record that is younger than `min.compaction.lag.ms`. Source: CMP-1,
/// KIP-58.
///
/// The age is that of the newest timestamp in the record's batch, by the checker's clock.
#[derive(Debug, Default)]
pub struct CompactionLag;

impl Check for CompactionLag {
    fn interest(&self) -> Interest {
        Interest::CLEANING
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((index, host)) = step.log.zip(event.host) else { return };
        if model.config().has_external_clients {
            return;
        }
        let log = model.log(index);
        let began = log.compacted.active_passes.get(&host).map_or(event.at, |pass| pass.began);
        let lag_ms = model
            .topic_configs_on(host, &log.id.partition.topic, began)
            .map(|config| config.min_compaction_lag_ms)
            .min();
        let Some((lag_ms, replica)) = lag_ms.filter(|ms| *ms > 0).zip(log.replica(host)) else { return };
        for (record, _) in &step.removed {
            let Some(batch) = log.batch_at(&replica.chain, record.offset) else {
                findings.skip(1, "the batch was written before the run");
                continue;
            };
            findings.count_comparison(1);
            let age_ms = model.max_wall_clock_ms(host).saturating_sub(batch.max_timestamp);
            if age_ms < lag_ms {
                let problem = CompactionViolation::RemovedTooYoung { age_ms, lag_ms };
                findings.violation(cleaner_violation(event, model, index, record.offset, problem));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::RecordKind::{Marker, Tombstone, Value};
    use broker::trace::{AppendRole, BatchSummary, RecordSummary};
    use state::CheckerConfig;

    use super::*;
    use crate::fixture::Outcome::{self, Held, UnknownHarm, Violated};
    use crate::fixture::{ConfigEdits, TraceBuilder, batch, config, log, values};

    const VALUE: (RecordKind, Option<ProducerId>) = (Value { key: 1 }, None);
    const OTHER: (RecordKind, Option<ProducerId>) = (Value { key: 2 }, None);
    const TOMBSTONE: (RecordKind, Option<ProducerId>) = (Tombstone { key: 1 }, None);
    const IN_TRANSACTION: (RecordKind, Option<ProducerId>) = (Value { key: 1 }, Some(9));

    /// Returns a trace in which brokers 0 and 1 have committed three batches of one record.
    fn written() -> TraceBuilder {
        written_with(config())
    }

    fn written_with(config: CheckerConfig) -> TraceBuilder {
        let config = config.with_setting("delete.retention.ms", "100");
        let mut trace =
            TraceBuilder::started(CheckerConfig { has_compaction: true, has_tombstones: true, ..config });
        for offset in 0..3 {
            trace.write(0, &[1], batch(offset, 1, 0, 7));
        }
        trace.commit(0, 0, 0, 3);
        trace
    }

    /// Adds a cleaning pass with `delete.retention.ms=100`.
    fn clean(
        mut trace: TraceBuilder,
        now_ms: i64,
        all: &[(RecordKind, Option<ProducerId>)],
        kept: &[usize],
    ) -> TraceBuilder {
        let record = |at: usize| RecordSummary {
            offset: at as Offset,
            kind: all[at].0,
            transaction: all[at].1,
            content: 0,
        };
        let to = all.len() as Offset;
        let records = (0..all.len()).map(record).collect();
        trace.node(
            0,
            Observation::CleaningBegan { log: log(), to, now_ms, delete_retention_ms: 100, records },
        );
        let batches = kept.iter().map(|at| batch(*at as Offset, 1, 0, 8)).collect();
        let records = kept.iter().copied().map(record).collect();
        trace.node(0, Observation::SegmentCleaned { log: log(), from: 0, to, batches, records });
        trace
    }

    #[test]
    fn only_records_that_no_consumer_needs_may_be_removed() {
        let end = |is_commit| (Marker { is_commit }, Some(9));
        let cases: [(&[_], &[usize], Outcome); 9] = [
            (&[VALUE, VALUE, OTHER], &[1, 2], Held),
            (&[VALUE, VALUE, OTHER], &[0, 2], Violated),
            (&[VALUE, VALUE, OTHER, OTHER], &[1, 3], Violated),
            (&[VALUE, TOMBSTONE, OTHER], &[2], Held),
            (&[VALUE, TOMBSTONE, OTHER], &[0, 2], Violated),
            (&[VALUE, IN_TRANSACTION, end(false)], &[0], Held),
            (&[VALUE, IN_TRANSACTION, end(false)], &[1, 2], Violated),
            (&[VALUE, IN_TRANSACTION, end(true)], &[1], Violated),
            (&[IN_TRANSACTION, IN_TRANSACTION], &[1], Violated),
        ];
        for (all, kept, result) in cases {
            assert_eq!(
                clean(written(), 0, all, kept).outcome("compaction-keeps-latest"),
                result,
                "{all:?} {kept:?}"
            );
        }
    }

    #[test]
    fn records_keep_their_order() {
        assert_eq!(clean(written(), 0, &[VALUE, OTHER], &[0, 1]).outcome("order-kept"), Held);
        assert_eq!(clean(written(), 0, &[VALUE, OTHER], &[1, 0]).outcome("order-kept"), Violated);
    }

    #[test]
    fn a_tombstone_is_kept_for_delete_retention_ms_and_a_missed_one_is_reported() {
        let outcome = |removed_at: u64, read: &[u64]| {
            let all = [VALUE, TOMBSTONE, OTHER];
            let mut trace = clean(written(), 0, &all, &[1, 2]);
            // The checker uses its own clock, whatever time the broker reports.
            trace.wait(removed_at - 4);
            let mut trace = clean(trace, i64::MAX / 2, &all, &[2]);
            for at in read.iter() {
                trace.poll(*at as Offset, values(*at..at + 1));
            }
            trace.outcome("tombstones-seen")
        };
        assert_eq!(outcome(99, &[]), Violated);
        assert_eq!(outcome(100, &[0, 1, 2]), Held);
        assert_eq!(outcome(100, &[2]), Held);
        assert_eq!(outcome(100, &[0, 2]), Outcome::Harm);
    }

    #[test]
    fn followers_and_consumers_skip_only_removed_records() {
        let copied = |batch: BatchSummary, check| {
            let mut trace = clean(written(), 0, &[VALUE, VALUE, OTHER], &[1, 2]);
            trace.append(2, AppendRole::Follower, batch);
            trace.outcome(check)
        };
        assert_eq!(copied(batch(1, 1, 0, 8), "log-bounds"), Held);
        assert_eq!(copied(batch(1, 1, 0, 8), "log-matching"), Held);
        assert_eq!(copied(batch(2, 1, 0, 8), "log-bounds"), Violated);
        assert_eq!(copied(batch(1, 1, 0, 9), "log-matching"), Violated);
        for (kept, result) in [(&[0, 2][..], Held), (&[0, 1, 2], UnknownHarm)] {
            let mut trace = clean(written(), 0, &[OTHER, VALUE, VALUE], kept);
            trace.poll(0, values(0..1)).poll(2, values(2..3));
            assert_eq!(trace.outcome("reads-monotonic"), result);
        }
    }

    #[test]
    fn a_leader_does_not_reuse_compacted_offsets() {
        for (offset, result) in [(3, Held), (2, Violated)] {
            let mut trace = clean(written(), 0, &[OTHER, VALUE, TOMBSTONE], &[0]);
            trace.append(0, AppendRole::Leader(0), batch(offset, 1, 0, 9));
            assert_eq!(trace.outcome("offsets-never-reused"), result);
        }
    }

    #[test]
    fn no_record_is_removed_before_min_compaction_lag_ms() {
        for (age_ms, expected) in [(1_000, Held), (900, Violated)] {
            let mut trace = written_with(config().with_setting("min.compaction.lag.ms", "1000"));
            trace.wait(age_ms);
            let trace = clean(trace, i64::MAX / 2, &[VALUE, VALUE, OTHER], &[1, 2]);
            assert_eq!(trace.outcome("compaction-lag"), expected, "{age_ms} ms");
        }
    }
}
