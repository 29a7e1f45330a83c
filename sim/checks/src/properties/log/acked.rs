//! Checks that acknowledged writes are committed and durable.
//!
//! - `acked-writes-durable` (H-1, P-13): records acknowledged with `acks=all` are not lost.
//! - `acked-when-committed` (REP-10): a write with `acks=all` is acknowledged only after it is committed.

use std::collections::BTreeMap;

use broker::ids::Offset;
use broker::time::Instant;
use plan::HostId;
use plan::history::{Acks, HistoryEvent, Value};
use plan::trace::{EventData, TraceEvent};
use state::{ContributingEvent, EndOfRun, FinalLog, HashChain, LogModel, Model, Step, TopicDeletion};

use crate::anomaly::{Anomaly, AnomalyKind, Observer, Scope, Subject};
use crate::{Check, Findings, Interest, Violation};

/// One acknowledged batch, or several old adjacent ones that were merged to save memory.
#[derive(Debug, Clone)]
struct AckedRange {
    end: Offset,
    /// The hash of the log up to the end of the batch, on a replica that reported it as committed.
    hash: Option<u64>,
    /// Whether the batch was acknowledged with `acks=all`.
    is_acks_all: bool,
    /// Whether this is a summarised range of committed batches. It is split where only a part is lost or
    /// deleted.
    is_summarised: bool,
    /// Whether other records had replaced the batch when its offsets were summarised. Its hash cannot be compared
    /// afterwards.
    is_overwritten: bool,
    /// Whether the first records of the batch were deleted.
    is_partly_deleted: bool,
    /// The event of the (first) acknowledgement, and its time.
    acked: (u64, Instant),
}

/// The base offset of a batch and its first record. Two leaders may acknowledge different batches at one
/// offset.
type BatchKey = (Offset, Value);

impl AckedRange {
    /// Returns whether this is one whole batch, whose key names the record at its offset.
    fn is_whole_batch(&self) -> bool {
        !self.is_summarised && !self.is_partly_deleted
    }

    fn is_in(&self, chain: &HashChain, log: &LogModel) -> bool {
        match self.hash {
            _ if self.is_overwritten => false,
            _ if self.is_summarised && chain.is_anchored() => {
                self.end <= chain.divergence_offset(&log.committed)
            }
            Some(hash) if chain.is_anchored() && self.end >= chain.merged_end() => {
                chain.has_hash_at(self.end, hash)
            }
            _ => self.end <= chain.end(),
        }
    }
}

/// Checks that every acknowledged record is in the log of each later leader, at the acknowledged offset, and
/// in the final leader's log. Source: H-1, P-13, KIP-101.
///
/// It is evaluated when a leader takes over, when records are deleted, and at the end of the run. That
/// consumers receive the record follows from `reads-monotonic` and `offsets-consistent`.
#[derive(Debug, Default)]
pub struct AckedDurable {
    /// The acknowledged batches, by log.
    acked_ranges: BTreeMap<usize, BTreeMap<BatchKey, AckedRange>>,
}

/// Returns the first offset, the end and the number of records of some batches.
fn extent(lost: &[(BatchKey, AckedRange)]) -> Option<(Offset, Offset, u64)> {
    let (from, to) = (lost.first()?.0.0, lost.iter().map(|(_, range)| range.end).max()?);
    Some((from, to, lost.iter().map(|((base, _), range)| (range.end - base) as u64).sum()))
}

/// Returns whether every application that reads a log has read it up to `to`. `group-reads-all` checks
/// groups.
fn was_read(log: usize, to: Offset, model: &Model) -> bool {
    let partition = &model.log(log).id.partition;
    let consumers = model.config().consumers.iter();
    let mut readers = consumers.filter(|one| !one.is_verifier && one.reads(partition)).peekable();
    let is_read = readers.peek().is_some() || model.config().is_read_by_groups(&partition.topic);
    is_read
        && readers.all(|one| model.client(one.host).reads.get(&log).is_some_and(|read| read.highest >= to))
}

/// Reports batches that were deleted with their topic, or from the start of their log.
fn report_deleted(log: usize, batches: &[(BatchKey, AckedRange)], model: &Model, findings: &mut Findings) {
    findings.evaluations += batches.len() as u64;
    let Some((from, to, records)) = extent(batches) else { return };
    let kind = if was_read(log, to, model) { AnomalyKind::LostAfterRead } else { AnomalyKind::Lost };
    let partition = &model.log(log).id.partition;
    let summary = format!(
        "{records} acknowledged records of {partition} were deleted, but no request or retention rule covers them"
    );
    findings.anomaly(
        Anomaly::new(kind, [Subject::Log(log).over(from..to)], summary)
            .at(log, from..to)
            .with_record_count(records),
    );
}

/// Returns whether a batch had already been lost from its log before its offsets were deleted.
fn was_lost_earlier(key: &BatchKey, range: &AckedRange, log: &LogModel, leader: &HashChain) -> bool {
    let is_absent = match range.end <= log.committed.end() {
        true => range.end >= log.committed.start() && !range.is_in(&log.committed, log),
        false => !range.is_acks_all && !range.is_in(leader, log),
    };
    is_absent && !is_confirmed(key, range, None, log) || is_read_as_other(key, range, log)
}

/// Reports batches whose offsets were deleted. The deletion does not account for those that were lost before.
fn report_removed(
    event: &TraceEvent,
    index: usize,
    mut batches: Vec<(BatchKey, AckedRange)>,
    model: &Model,
    findings: &mut Findings,
) {
    let log = model.log(index);
    if let Some(host) = log.last_leader.and_then(|node| model.host_of(node)) {
        let leader = log.replica(host).map_or(&log.committed, |replica| &replica.chain);
        let lost = batches.extract_if(.., |(key, range)| was_lost_earlier(key, range, log, leader));
        for mut anomaly in report_missing(event, (index, host), lost.collect(), model) {
            anomaly.scopes.retain(|scope| scope.subject != Subject::Log(index));
            findings.anomaly(anomaly);
        }
    }
    report_deleted(index, &batches, model, findings);
}

/// Returns the anomalies for batches that the leader on `host` does not have.
fn report_missing(
    event: &TraceEvent,
    (log, host): (usize, HostId),
    lost: Vec<(BatchKey, AckedRange)>,
    model: &Model,
) -> Vec<Anomaly> {
    let mut anomalies = Vec::new();
    let (name, LogModel { id, newest_epoch: epoch, .. }) = (model.name(host), model.log(log));
    let (acks_all, weak): (Vec<_>, Vec<_>) = lost.into_iter().partition(|(_, range)| range.is_acks_all);
    // One anomaly for each stretch that has one explanation: weak batches by producer, the others by offset.
    let weak = weak.chunk_by(|one, next| one.0.1.load() == next.0.1.load());
    for lost in
        weak.chain(acks_all.chunk_by(|one, next| {
            model.log(log).is_forked_at(one.0.0) == model.log(log).is_forked_at(next.0.0)
        }))
    {
        let Some((from, to, records)) = extent(lost) else { continue };
        let ((base, value), AckedRange { end, is_acks_all, acked: (acked, at), .. }) = lost[0].clone();
        let (are, last) = if records == 1 {
            ("record is", String::new())
        } else {
            ("records are", format!(" to @{}", to - 1))
        };
        let partition = &id.partition;
        let summary = format!(
            "{records} acknowledged {are} not in the log of {name}, the leader of epoch {epoch}: {partition}@{from}{last}"
        );
        let subjects = [Subject::Branch(log), Subject::Log(log), Subject::Replica(log, host)];
        let mut scopes: Vec<Scope> =
            subjects.into_iter().filter(|_| is_acks_all).map(|one| one.over(from..to)).collect();
        let newest = lost.iter().map(|((_, value), _)| value.0).fold(value.0, u64::max);
        let records_of = |partition| Subject::Records(partition).over(value.0 as i64..newest as i64 + 1);
        scopes.extend(
            [None].into_iter().chain((!is_acks_all).then(|| Some(partition.clone()))).map(records_of),
        );
        let evidence = match is_acks_all {
            true => ContributingEvent {
                fault: None,
                event: acked,
                at,
                partition: None,
                description: format!("offsets {base}..{end} of {partition} are acknowledged"),
            },
            false => ContributingEvent::event(event, format!("{name} leads epoch {epoch}")),
        };
        let anomaly =
            Anomaly::new(AnomalyKind::Lost, scopes, summary).at(log, from..to).with_record_count(records);
        let producer = model.config().producer_of(value).map(|writer| Observer::Producer(writer.host));
        anomalies.push(anomaly.since(acked).seen_by(producer).with_evidence([evidence]));
    }
    anomalies
}

/// Returns the hash of the acknowledged content up to `end`: that of the committed log, or of a replica whose
/// high watermark covers it (a stale leader may also acknowledge, and its ISR upholds that guarantee). For
/// `acks=1` it is that of the leader's log, or of any replica if the leader has nothing there, as after a
/// late response from an earlier leader.
fn acked_content_hash(model: &Model, log: &LogModel, end: Offset, acks: Acks) -> Option<u64> {
    if log.committed.end() >= end {
        return log.committed.hash_at(end);
    }
    let replicas = || log.replicas.values().filter(|replica| replica.chain.is_anchored());
    let committed = replicas().filter(|replica| replica.high_watermark >= end);
    if acks != Acks::Leader {
        return committed.filter_map(|replica| replica.chain.hash_at(end)).next();
    }
    let leader = log.last_leader.and_then(|node| model.host_of(node)).and_then(|host| log.replica(host));
    let leaders = leader.filter(|replica| replica.chain.is_anchored());
    leaders.into_iter().chain(committed).chain(replicas()).find_map(|replica| replica.chain.hash_at(end))
}

/// Returns whether the final log holds another record at the offset of an acknowledged one.
fn is_replaced((base, value): &BatchKey, final_log: Option<&FinalLog>) -> bool {
    final_log.and_then(|log| log.value_at(*base)).is_some_and(|other| other != *value)
}

/// Returns whether a record that was acknowledged with `acks=1` is known to be at its offset. Its hash may
/// then be that of another leader's batch of equal size.
fn is_confirmed(
    (base, value): &BatchKey,
    range: &AckedRange,
    final_log: Option<&FinalLog>,
    log: &LogModel,
) -> bool {
    let is_in_final_log = || final_log.and_then(|log| log.value_at(*base)) == Some(*value);
    let is_read = || !log.is_forked_at(*base) && log.delivered_at(*base).any(|read| read == *value);
    !range.is_acks_all && range.is_whole_batch() && (is_in_final_log() || is_read())
}

/// Returns whether consumers received another record at an offset that was acknowledged with `acks=1`. This
/// tells apart two batches of equal size that two leaders appended there.
fn is_read_as_other((base, value): &BatchKey, range: &AckedRange, log: &LogModel) -> bool {
    !range.is_acks_all
        && range.is_whole_batch()
        && !log.is_forked_at(*base)
        && log.delivered_at(*base).any(|read| read != *value)
}

impl AckedDurable {
    /// Splits an entry that merges several old batches in two, if `at` lies inside it.
    fn split(&mut self, log: usize, at: Offset) {
        let acked_ranges = self.acked_ranges.entry(log).or_default();
        let last = acked_ranges.range_mut(..(at, Value(0))).rfind(|(_, range)| range.is_summarised);
        if let Some((&(_, value), range)) = last.filter(|(_, range)| at < range.end) {
            let rest = range.clone();
            range.end = at;
            acked_ranges.insert((at, value), rest);
        }
    }

    /// Splits a committed batch at a new log start offset. DeleteRecords can move it into a batch.
    fn split_deleted_batch(&mut self, index: usize, start: Offset, log: &LogModel) {
        let acked_ranges = self.acked_ranges.entry(index).or_default();
        let inside = acked_ranges.range_mut(..(start, Value(0))).find(|(key, range)| {
            start < range.end && range.is_in(&log.committed, log) && !is_read_as_other(key, range, log)
        });
        if let Some((&(_, value), range)) = inside {
            let rest = AckedRange { is_partly_deleted: true, ..range.clone() };
            // The log has no hash inside a batch.
            (range.end, range.hash) = (start, None);
            acked_ranges.insert((start, value), rest);
        }
    }

    /// Removes and returns the acknowledged batches of a log, from this offset on, for which `should_take` is
    /// true.
    fn take(
        &mut self,
        log: usize,
        from: Offset,
        mut should_take: impl FnMut(&BatchKey, &AckedRange) -> bool,
    ) -> Vec<(BatchKey, AckedRange)> {
        self.split(log, from);
        let acked_ranges = self.acked_ranges.entry(log).or_default();
        acked_ranges.extract_if((from, Value(0)).., |key, range| should_take(key, range)).collect()
    }
}

impl Check for AckedDurable {
    fn interest(&self) -> Interest {
        let deletions = Interest::LOG_OPENED.and(Interest::TRUNCATED).and(Interest::LOG_START);
        Interest::ACKED.and(Interest::BECAME_LEADER).and(deletions)
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, findings: &mut Findings) {
        if let EventData::Client(HistoryEvent::Acked {
            partition,
            acks,
            base_offset: Some(base),
            values,
            ..
        }) = &event.data
        {
            let Some((log, first)) = model.log_of(partition).zip(values.first()) else { return };
            findings.examined += values.len() as u64;
            let end = base + values.len() as Offset;
            let state = model.log(log);
            let appended = step.acked_hash.filter(|_| *acks == Acks::Leader);
            let hash = appended.or_else(|| acked_content_hash(model, state, end, *acks));
            let range = AckedRange {
                end,
                hash,
                is_acks_all: *acks == Acks::All,
                is_summarised: false,
                is_overwritten: false,
                is_partly_deleted: false,
                acked: (event.event, event.at),
            };
            // After an unclean election a leader can write again at offsets that its predecessor had deleted.
            match end <= state.start.min(state.committed.end()) && !state.is_forked_at(*base) {
                true => report_removed(event, log, vec![((*base, *first), range)], model, findings),
                false => _ = self.acked_ranges.entry(log).or_default().insert((*base, *first), range),
            }
        }
        let Some((log, host)) = step.log.zip(event.host) else { return };
        if let Some(deletion) = &step.deletion {
            self.split(log, deletion.to);
            self.split_deleted_batch(log, deletion.to, model.log(log));
            let acked_ranges = self.acked_ranges.entry(log).or_default();
            // A stale leader can delete offsets at which the fate of a batch with `acks=1` is still open.
            let decided = deletion.to.min(model.log(log).committed.end());
            let batches = acked_ranges.extract_if(..(deletion.to, Value(0)), |_, range| {
                range.end <= if range.is_acks_all { deletion.to } else { decided }
            });
            report_removed(event, log, batches.collect(), model, findings);
        }
        if let Some(replica) = model.log(log).replica(host).filter(|_| step.takeover.is_some()) {
            // The new leader has everything below the end of what is committed now.
            let lost = self.take(log, model.log(log).committed.end(), |_, range| {
                findings.evaluations += 1;
                !range.is_in(&replica.chain, model.log(log))
            });
            findings.evaluations += u64::from(!self.acked_ranges[&log].is_empty());
            report_missing(event, (log, host), lost, model).into_iter().for_each(|one| findings.anomaly(one));
        }
    }

    fn on_topic_deleted(
        &mut self,
        deletion: &TopicDeletion,
        event: &TraceEvent,
        model: &Model,
        findings: &mut Findings,
    ) {
        for (log, acked_ranges) in
            self.acked_ranges.extract_if(.., |log, _| deletion.includes(&model.log(*log).id.partition))
        {
            report_removed(event, log, acked_ranges.into_iter().collect(), model, findings);
        }
    }

    fn summarise(&mut self, index: usize, model: &Model) {
        let log = model.log(index);
        // The end of the run shows which of two batches at one offset is in the log.
        let is_certain = |key: &BatchKey, range: &AckedRange| {
            let is_ambiguous = log.is_forked_at(key.0)
                || model.config().producer_of(key.1).is_none_or(|one| one.transactional_id.is_some());
            range.is_summarised || range.hash.is_some() && !is_ambiguous && !is_read_as_other(key, range, log)
        };
        let acked_ranges = self.acked_ranges.entry(index).or_default();
        for (key, range) in acked_ranges.range_mut(..(log.summary.end, Value(0))) {
            range.is_overwritten |=
                range.end <= log.summary.end && was_lost_earlier(key, range, log, &log.committed);
        }
        let old = acked_ranges.extract_if(..(log.summary.end, Value(0)), |key, range| {
            range.end <= log.summary.end && is_certain(key, range) && range.is_in(&log.committed, log)
        });
        let mut ranges: Vec<(BatchKey, AckedRange)> = Vec::new();
        for (key, range) in old {
            match ranges
                .last_mut()
                .filter(|(_, last)| (last.end, last.is_acks_all) == (key.0, range.is_acks_all))
            {
                Some((_, last)) => last.end = range.end,
                None => ranges.push((key, AckedRange { hash: None, is_summarised: true, ..range })),
            }
        }
        acked_ranges.extend(ranges);
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (index, log) in model.logs() {
            let host = model.final_leader(log).and_then(|node| model.host_of(node));
            // A site can be lost before the election after a restart. `mirror-copies-all` reports its records.
            let leader = host.and_then(|host| Some((host, log.replica(host)?)));
            let Some((host, replica)) =
                leader.filter(|(_, own)| !end.is_site_lost || own.led_until == u64::MAX)
            else {
                findings.skip(
                    self.acked_ranges.get(&index).map_or(0, BTreeMap::len) as u64,
                    "the partition has no leader at the end",
                );
                continue;
            };
            if let Some(stopped) =
                model.leader_of(log).filter(|leader| *leader != host).and_then(|leader| log.replica(leader))
            {
                // Until the election, the leader may return with the uncommitted `acks=1` records that only it has.
                let undecided = self.take(index, log.committed.end(), |_, range| {
                    !range.is_acks_all
                        && range.is_in(&stopped.chain, log)
                        && !range.is_in(&replica.chain, log)
                });
                findings.skip(undecided.len() as u64, "the run ended before a stopped leader was replaced");
            }
            // Two leaders, or one that took a batch for a retry, may have acknowledged different records at
            // one offset.
            let is_ambiguous = log.appends_by_epoch.len() > 1
                || model.config().has_transactions()
                || model.config().has_standalone_transactions();
            let final_log = end.logs.get(&log.id.partition).filter(|_| is_ambiguous);
            self.split(index, replica.chain.divergence_offset(&log.committed));
            let lost = self.take(index, 0, |key, range| {
                findings.evaluations += 1;
                !range.is_in(&replica.chain, log) && !is_confirmed(key, range, final_log, log)
                    || range.is_whole_batch() && is_replaced(key, final_log)
                    || is_read_as_other(key, range, log)
            });
            report_missing(&end.as_event(), (index, host), lost, model)
                .into_iter()
                .for_each(|one| findings.anomaly(one));
        }
    }
}

/// Checks that when a batch is acknowledged with `acks=all`, some leader has already committed all of it.
/// Source: REP-10, KIP-101.
///
/// An early response loses a record only if the leader fails at that moment, so `acked-writes-durable` would
/// rarely detect it.
#[derive(Debug, Default)]
pub struct AckedWhenCommitted;

impl Check for AckedWhenCommitted {
    fn interest(&self) -> Interest {
        Interest::ACKED
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, findings: &mut Findings) {
        let EventData::Client(HistoryEvent::Acked {
            partition, acks: Acks::All, base_offset, values, ..
        }) = &event.data
        else {
            return;
        };
        findings.examined += 1;
        let (Some(base), Some(index)) = (base_offset, model.log_of(partition)) else { return };
        findings.evaluations += 1;
        let (end, max_high_watermark) = (base + values.len() as i64, model.log(index).max_high_watermark);
        if end > max_high_watermark {
            let summary = format!(
                "{partition}: an acks=all write was acknowledged up to offset {}, but only offsets below {max_high_watermark} were ever committed",
                end - 1
            );
            let violation = Violation::detected_at(event, model, Some(index), summary);
            findings.violation(violation.with_offsets(max_high_watermark.max(*base), end));
        }
    }
}

#[cfg(test)]
mod tests {
    use plan::trace::CrashMode;

    use super::*;
    use crate::CheckResult;
    use crate::fixture::*;

    mod acked_durable {
        use super::*;

        const NAME: &str = "acked-writes-durable";

        fn acked() -> TraceBuilder {
            let mut trace = TraceBuilder::started(config());
            trace
                .write(0, &[1, 2], batch(0, 2, 0, 1))
                .write(0, &[1, 2], batch(2, 2, 0, 2))
                .commit(0, 0, 0, 4);
            trace.ack(0, values(1..3)).ack(2, values(3..5));
            trace
        }

        #[test]
        fn records_that_every_later_leader_has_are_accepted() {
            let mut trace = acked();
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 4);
            let result = trace.verdict(NAME);
            assert_eq!((result.result, result.examined), (CheckResult::Held, 4));
        }

        #[test]
        fn h_1_a_leader_that_lacks_acknowledged_records_is_rejected_when_it_takes_over() {
            let mut trace = acked();
            trace.truncate(1, 4, 2).crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 2);
            let result = trace.verdict(NAME);
            assert_eq!((result.result, result.count), (CheckResult::Violated, 2));
            assert_eq!(result.violations[0].offsets, Some((2, 3)));
            let steps = &result.violations[0].steps;
            assert!(steps.iter().any(|step| step.description.contains("are acknowledged")), "{steps:?}");
        }

        #[test]
        fn p_13_another_record_at_the_acknowledged_offset_is_rejected() {
            let mut trace = acked();
            trace.truncate(1, 4, 2).append(1, broker::trace::AppendRole::Leader(1), batch(2, 2, 1, 9));
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 4);
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn an_acknowledged_record_that_no_replica_has_is_rejected_at_the_end() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2).ack(2, values(3..5));
            assert_eq!(trace.verdict(NAME).count, 2);
        }

        #[test]
        fn only_uncommitted_acks_1_records_of_a_stopped_leader_are_undecided_before_the_election() {
            for (acks, is_committed, is_truncated, is_violated) in [
                (Acks::Leader, false, false, false),
                (Acks::Leader, true, false, true),
                (Acks::Leader, false, true, true),
                (Acks::All, false, false, true),
            ] {
                let mut trace =
                    TraceBuilder::started(config().with_producer(|producer| producer.acks = acks));
                trace.write(0, &[], batch(0, 2, 0, 1)).ack_as(acks, 0, values(1..3));
                if is_committed {
                    trace.commit(0, 0, 0, 2);
                }
                if is_truncated {
                    trace.truncate(0, 2, 0);
                }
                trace.crash(0, CrashMode::Process);
                let case = format!("{acks:?}, committed: {is_committed}, truncated: {is_truncated}");
                assert_eq!(trace.outcome(NAME) == CheckResult::Violated, is_violated, "{case}");
            }
        }

        #[test]
        fn under_acks_1_offsets_committed_on_a_lost_branch_belong_to_the_new_leader() {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0]).write(0, &[], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1]).lead(1, 1, 0);
            trace.write(1, &[], batch(0, 2, 1, 2)).ack_as(Acks::Leader, 0, values(3..5));
            assert_eq!(trace.outcome(NAME), CheckResult::Held);
        }

        #[test]
        fn a_read_confirms_only_the_record_that_was_acknowledged_with_acks_1() {
            for (acks, read, expected) in [
                (Acks::Leader, 1..3, CheckResult::Held),
                (Acks::Leader, 3..5, CheckResult::Violated),
                (Acks::Leader, 0..0, CheckResult::Violated),
                (Acks::All, 1..3, CheckResult::Violated),
            ] {
                let not_idempotent = Some(state::NotIdempotent::Disabled);
                let config =
                    config().with_producer(|one| (one.acks, one.not_idempotent) = (acks, not_idempotent));
                let mut trace = TraceBuilder::started(config);
                trace.write(0, &[], batch(0, 2, 0, 1));
                if acks == Acks::All {
                    trace.commit(0, 0, 0, 2);
                }
                trace.ack_as(acks, 0, values(1..3));
                trace.truncate(0, 2, 0).write(0, &[1, 2], batch(0, 2, 0, 2)).commit(0, 0, 0, 2);
                trace.poll(0, values(read.clone()));
                assert_eq!(trace.outcome(NAME), expected, "{acks:?} {read:?}");
            }
        }

        #[test]
        fn under_acks_1_each_record_is_lost_once_whatever_the_old_leader_holds() {
            let mut trace = TraceBuilder::started(config().with_producer(|one| one.acks = Acks::Leader));
            // Broker 0 acknowledges without replication and crashes. Broker 1 acknowledges other records at
            // the same offsets, and keeps them.
            trace.write(0, &[], batch(0, 2, 0, 1)).ack_as(Acks::Leader, 0, values(1..3));
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 0);
            trace.write(1, &[2], batch(0, 2, 1, 2)).ack_as(Acks::Leader, 0, values(3..5));
            let result = trace.verdict(NAME);
            assert_eq!(result.result, CheckResult::PermittedLoss);
            assert_eq!(result.permitted.iter().map(|loss| loss.records).sum::<u64>(), 2);
        }

        #[test]
        fn a_restarted_unregistered_leader_is_not_the_final_leader() {
            let came_back = |isr: &[i32]| {
                let mut trace = acked();
                trace.crash(0, CrashMode::Power).elect(Some(0), 0, isr).open(0, 1, &[]);
                trace
            };
            assert_eq!(came_back(&[0, 1, 2]).outcome(NAME), CheckResult::Held);
            let mut trace = came_back(&[0, 1, 2]);
            trace.truncate(1, 4, 2);
            assert_eq!(trace.verdict(NAME).count, 2, "the next leader must have it");
        }

        #[test]
        fn only_a_lost_site_ends_before_the_election_after_a_restart() {
            let is_reported = |is_site_lost, is_elected| {
                let mut trace = acked();
                (0..3).for_each(|host| _ = trace.crash(host, CrashMode::Power));
                trace.open(0, 1, &[]);
                if is_elected {
                    trace.register(0).elect(Some(0), 1, &[0, 1]).lead(0, 1, 0);
                }
                let end = EndOfRun { is_site_lost, settle_started: None, ..trace.end() };
                trace.verdict_at(&end, NAME).count > 0
            };
            assert_eq!(
                [is_reported(true, false), is_reported(false, false), is_reported(true, true)],
                [false, true, true]
            );
        }

        #[test]
        fn an_offline_partition_keeps_what_its_eligible_leader_replica_has() {
            let offline = || {
                let mut trace = acked();
                trace.crash(0, CrashMode::Power).elect(None, 1, &[]).open(0, 1, &[]);
                trace.register_partition(|state| state.elr = vec![broker::ids::NodeId(1)]);
                trace
            };
            assert_eq!(offline().outcome(NAME), CheckResult::Held);
            let mut trace = offline();
            trace.truncate(1, 4, 2);
            assert_eq!(trace.verdict(NAME).count, 2, "the next leader must have it");
        }

        #[test]
        fn a_stale_leaders_acknowledgement_must_be_kept_too() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).elect(Some(1), 1, &[1, 2]).commit(0, 0, 0, 2);
            trace.ack(0, values(1..3)).truncate(1, 2, 0).lead(1, 1, 0);
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn acks_1_may_be_lost_when_the_leader_changes() {
            let mut config = config();
            config.producers[0].acks = Acks::Leader;
            let mut trace = TraceBuilder::started(config.clone());
            trace.write(0, &[], batch(0, 2, 0, 1)).ack_as(Acks::Leader, 0, values(1..3));
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 0);
            let result = trace.verdict(NAME);
            assert_eq!((result.result, result.permitted[0].records), (CheckResult::PermittedLoss, 2));
            config.producers[0].acks = Acks::None;
            assert_eq!(TraceBuilder::started(config).outcome(NAME), CheckResult::NotApplicable);
        }

        #[test]
        fn retention_does_not_explain_a_record_that_was_lost_earlier() {
            let mut trace = TraceBuilder::started(config().with_setting("retention.ms", "1"));
            trace.elect(Some(1), 1, &[1, 2]).lead(1, 1, 0);
            // The stale leader acknowledges a batch, and the new one commits another at the same offsets.
            trace.append(0, broker::trace::AppendRole::Leader(0), batch(0, 3, 0, 1));
            trace.commit(0, 0, 0, 3).ack(0, values(1..4));
            trace.write(1, &[2], batch(0, 3, 1, 2)).commit(1, 1, 0, 3).wait(1_000).advance_start(1, 0, 3);
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn an_unclean_election_permits_the_loss_only_where_the_topic_enables_it() {
            for (unclean, expected) in [(true, CheckResult::PermittedLoss), (false, CheckResult::Violated)] {
                let mut config = config();
                config.topics.get_mut("orders").expect("the fixture has the topic").unclean_elections =
                    unclean;
                let mut trace = TraceBuilder::started(config);
                trace.elect(Some(0), 0, &[0]).write(0, &[], batch(0, 3, 0, 1)).commit(0, 0, 0, 3);
                trace.ack(0, values(1..4)).crash(0, CrashMode::Process);
                trace.elect(Some(1), 1, &[1]).lead(1, 1, 0);
                assert_eq!(trace.outcome(NAME), expected);
            }
        }
    }

    mod acked_committed {
        use super::*;

        fn acked(acks: Acks, committed: i64) -> CheckResult {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 3, 0, 1)).commit(0, 0, 0, committed);
            trace.ack_as(acks, 0, values(0..3));
            trace.outcome("acked-when-committed")
        }

        #[test]
        fn rep_10_an_acknowledgement_above_the_high_watermark_is_rejected() {
            assert_eq!(acked(Acks::All, 3), CheckResult::Held);
            assert_eq!(acked(Acks::All, 2), CheckResult::Violated);
        }

        #[test]
        fn acks_1_may_be_acknowledged_before_the_commit() {
            assert_eq!(acked(Acks::Leader, 2), CheckResult::Vacuous);
        }
    }
}
