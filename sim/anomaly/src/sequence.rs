//! Detects anomalies between a client's consecutive reads or sends: going backwards in the log, or skipping
//! records.

use ahash::AHashMap;
use broker::ids::Offset;
use reports::model::Severity;
use serde_json::json;

use super::Anomaly;
use super::findings::{Findings, tolerated_if, witness};
use super::model::{Function, Name, Observation, Op, OperationOutcome};
use super::order::{Access, VersionOrder};

/// The maximum number of skipped values listed in a finding.
const SKIPPED_MAX: usize = 100;

/// The read and send positions of one client process, by partition.
#[derive(Default)]
struct Cursors {
    read: AHashMap<usize, Access>,
    sent: AHashMap<usize, Access>,
    /// The first record that a failed operation read, which must be read again.
    aborted: AHashMap<usize, Access>,
    /// The offset that the process seeked to, until it next reads that partition.
    sought: AHashMap<usize, Offset>,
}

struct SequenceChecker<'a, 'b> {
    order: &'a VersionOrder<'a>,
    findings: &'a mut Findings<'b>,
    /// The severity of a consumer's position changing between two operations.
    jump_severity: Severity,
    /// For each partition, the last record sent or read so far in the current operation.
    last: Vec<Option<Observation>>,
}

pub fn check(order: &VersionOrder<'_>, findings: &mut Findings<'_>) {
    let history = order.history;
    let any_subscribes = || history.ops.iter().any(|op| op.function == Function::Subscribe);
    let jump_severity = tolerated_if(history.options.subscribes.unwrap_or_else(any_subscribes));
    let mut checker =
        SequenceChecker { order, findings, jump_severity, last: vec![None; history.keys.len()] };
    let mut processes: AHashMap<Name, Cursors> = AHashMap::new();
    for (number, op) in history.ops.iter().enumerate() {
        let cursors = processes.entry(op.process).or_default();
        if op.reassigns() {
            // Differs from Jepsen: a consumer that seeks to the beginning may re-read from there.
            let rewinds = op.seeks_to_beginning && !history.options.is_jepsen_compatible;
            cursors.read.retain(|key, _| op.has_key(*key) && !rewinds);
            cursors.aborted.retain(|key, _| op.has_key(*key) && !rewinds);
            cursors.sent.retain(|key, _| op.has_key(*key));
            cursors.sought = if rewinds && op.is_ok() {
                op.keys.iter().map(|key| (*key, 0)).collect()
            } else {
                Default::default()
            };
        } else if op.function == Function::Seek && op.outcome != OperationOutcome::Fail {
            for (key, offset) in &op.offsets {
                cursors.sought.insert(
                    *key,
                    if op.is_ok() && !history.options.is_jepsen_compatible { *offset } else { Offset::MAX },
                );
                cursors.read.remove(key);
                cursors.aborted.remove(key);
            }
        }
        checker.reads(number, op, cursors);
        checker.sends(number, op, cursors);
    }
}

impl SequenceChecker<'_, '_> {
    fn reads(&mut self, number: usize, op: &Op, cursors: &mut Cursors) {
        let ends = self.scan_operation(&op.reads, |checker, pair| {
            if !op.has_key(pair[0].key) {
                let pair = pair.map(|seen| Access::read(number, seen));
                checker.check_skip(Anomaly::IntPollSkip, Severity::Error, pair);
                checker.check_monotonic(Anomaly::IntNonmonotonicPoll, Severity::Error, pair);
            }
        });
        for [first, last] in ends.into_iter().map(|pair| pair.map(|seen| Access::read(number, seen))) {
            let key = first.seen.key;
            if let Some(&before) = cursors.read.get(&key) {
                self.check_skip(Anomaly::PollSkip, self.jump_severity, [before, first]);
                self.check_monotonic(Anomaly::NonmonotonicPoll, self.jump_severity, [before, first]);
            }
            if let Some(offset) = cursors.sought.remove(&key) {
                self.check_seek(offset, first);
            }
            if let Some(required) = cursors.aborted.remove(&key)
                && self.indices([required, first]).is_some_and(|(from, to)| from < to)
                && self.order.is_required(required.seen)
            {
                self.pair(Anomaly::PositionNotRestored, self.jump_severity, [required, first]);
            }
            match op.outcome {
                OperationOutcome::Ok => _ = cursors.read.insert(key, last),
                OperationOutcome::Fail => _ = cursors.aborted.insert(key, first),
                OperationOutcome::Info => {}
            }
        }
    }

    /// Checks that after a seek, a consumer gets the first record at or above that offset that other
    /// consumers got. This check is not part of Jepsen.
    fn check_seek(&mut self, sought: Offset, first: Access) {
        let order = self.order;
        let log = &self.order.logs[first.seen.key];
        let from = log[log.partition_point(|slot| slot.offset < sought)..].iter();
        let skipped =
            from.take_while(|slot| Some(slot.offset) < first.seen.offset).map(|slot| slot.claims[0].seen);
        if let Some(read) = skipped
            .filter(|seen| order.is_required(*seen))
            .find_map(|seen| order.record_infos[seen.record].reader)
        {
            self.findings.add(Anomaly::PollSkip, self.jump_severity, Some(first.seen.key), || {
                witness(
                    [read, first],
                    json!({"sought": sought, "skipped": [order.history.value(read.seen.record)]}),
                )
            });
        }
    }

    fn sends(&mut self, number: usize, op: &Op, cursors: &mut Cursors) {
        let ends = self.scan_operation(&op.sends, |checker, pair| {
            let pair = pair.map(|seen| Access::sent(number, seen));
            checker.check_skip(Anomaly::IntSendSkip, Severity::Tolerated, pair);
            checker.check_monotonic(Anomaly::IntNonmonotonicSend, Severity::Error, pair);
        });
        // A send that a live producer has abandoned may still be written at any later time.
        if op.outcome == OperationOutcome::Fail || (op.is_pipelined && !op.is_ok()) {
            return;
        }
        for [first, last] in ends.into_iter().map(|pair| pair.map(|seen| Access::sent(number, seen))) {
            let before = cursors.sent.insert(last.seen.key, last);
            // Differs from Jepsen: re-sending a value is not out of order with itself. If it is stored twice,
            // that is a duplicate.
            let is_other = |before: &Access| {
                before.seen.record != first.seen.record || self.order.history.options.is_jepsen_compatible
            };
            if let Some(before) = before.filter(is_other) {
                self.check_monotonic(Anomaly::NonmonotonicSend, Severity::Error, [before, first]);
            }
        }
    }

    /// Calls `on_gap` for consecutive records of one partition in `list` that are not adjacent in the log.
    /// Returns the first and last record of each key.
    fn scan_operation(
        &mut self,
        list: &[u32],
        on_gap: impl Fn(&mut Self, [Observation; 2]),
    ) -> Vec<[Observation; 2]> {
        let order = self.order;
        let mut ends = Vec::new();
        for seen in order.history.seen(list) {
            match self.last[seen.key].replace(seen) {
                None => ends.push([seen, seen]),
                Some(before)
                    if order.index[before.record].map(|index| index + 1) == order.index[seen.record] => {}
                Some(before) => on_gap(self, [before, seen]),
            }
        }
        for [first, last] in &mut ends {
            *last = self.last[first.key].take().unwrap_or(*first);
        }
        ends
    }

    /// Returns the positions of two records in their partition's reconstructed log, or `None` if either is
    /// unknown.
    fn indices(&self, [first, second]: [Access; 2]) -> Option<(usize, usize)> {
        self.order.index[first.seen.record].zip(self.order.index[second.seen.record])
    }

    fn check_monotonic(&mut self, anomaly: Anomaly, severity: Severity, pair: [Access; 2]) {
        if self.indices(pair).is_some_and(|(from, to)| to <= from) {
            self.pair(anomaly, severity, pair);
        }
    }

    fn pair(&mut self, anomaly: Anomaly, severity: Severity, pair: [Access; 2]) {
        let delta = self.indices(pair).map(|(from, to)| to as i64 - from as i64);
        self.findings.add(anomaly, severity, Some(pair[0].seen.key), || {
            witness(pair, json!({"delta": delta, "values": pair.map(|access| self.order.history.value(access.seen.record))}))
        });
    }

    fn check_skip(&mut self, anomaly: Anomaly, severity: Severity, pair: [Access; 2]) {
        let order = self.order;
        let key = pair[0].seen.key;
        let log = &order.logs[key];
        let skips = |(from, to): &(usize, usize)| {
            from + 1 < *to && log[from + 1].required_before < log[*to].required_before
        };
        let Some((from, to)) = self.indices(pair).filter(skips) else { return };
        self.findings.add(anomaly, severity, Some(key), || {
            let skipped = log[from + 1..to]
                .iter()
                .map(|slot| slot.claims[0])
                .filter(|claim| order.is_required(claim.seen));
            let value = |access: Access| order.history.value(access.seen.record);
            let values: Vec<_> = skipped.clone().take(SKIPPED_MAX).map(value).collect();
            let detail = json!({"delta": to - from, "skipped": values, "values": pair.map(value)});
            witness(pair.into_iter().chain(skipped.take(1)), detail)
        });
    }
}
