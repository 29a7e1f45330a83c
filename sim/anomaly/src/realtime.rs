//! Detects operations that contradict one that completed before they began. These checks are not part of
//! Jepsen.

use ahash::AHashMap;
use broker::ids::Offset;
use reports::model::Severity;
use serde_json::json;

use super::Anomaly;
use super::findings::{EvidenceStep, Findings, witness};
use super::model::{Function, Name, Op};
use super::order::{Access, VersionOrder};

/// The state established by the operations completed before an event.
struct CompletedState<'a> {
    order: &'a VersionOrder<'a>,
    /// For each partition, the acknowledged record with the highest offset.
    highest: Vec<Option<(Offset, Access)>>,
    /// For each client process, the partitions that it is assigned or subscribed to.
    assigned: AHashMap<Name, &'a [usize]>,
    /// For each client process and partition, the next offset to read.
    positions: AHashMap<(Name, usize), Offset>,
}

pub fn check(order: &VersionOrder<'_>, findings: &mut Findings<'_>) {
    let history = order.history;
    let mut state = CompletedState {
        order,
        highest: vec![None; history.keys.len()],
        assigned: AHashMap::new(),
        positions: AHashMap::new(),
    };
    for (at, event) in history.events.iter().enumerate() {
        let op = &history.ops[event.op];
        if op.is_ok() && op.invoked == Some(at) {
            state.check_sends(event.op, at, findings);
            state.check_empty_poll(event.op, findings);
        } else if op.is_ok() {
            state.add(event.op, op);
        }
    }
}

impl<'a> CompletedState<'a> {
    fn add(&mut self, number: usize, op: &'a Op) {
        let order = self.order;
        let history = self.order.history;
        for seen in history.seen(&op.sends) {
            let highest = &mut self.highest[seen.key];
            if let Some(offset) =
                order.offset(seen).filter(|offset| highest.is_none_or(|(top, _)| top < *offset))
            {
                *highest = Some((offset, Access::sent(number, seen)));
            }
        }
        let seen = |number: &u32| history.observations[*number as usize];
        for last in op.reads.chunk_by(|a, b| seen(a).key == seen(b).key).filter_map(<[u32]>::last).map(seen) {
            self.positions
                .insert((op.process, last.key), order.offset(last).unwrap_or(Offset::MAX).saturating_add(1));
        }
        if op.reassigns() {
            self.assigned.insert(op.process, &op.keys);
        } else if op.function == Function::Seek {
            self.positions.extend(op.offsets.iter().map(|(key, offset)| ((op.process, *key), *offset)));
        }
    }

    fn check_sends(&self, number: usize, at: usize, findings: &mut Findings<'_>) {
        let history = self.order.history;
        for seen in history.seen(&history.ops[number].sends) {
            let Some(offset) = self.order.offset(seen) else { continue };
            if let Some((top, earlier)) = self.highest[seen.key].filter(|(top, _)| offset < *top) {
                findings.error(Anomaly::NonrealtimeAppend, seen.key, || {
                    let values = [earlier.seen, seen].map(|seen| history.value(seen.record));
                    witness(
                        [earlier, Access::sent(number, seen)],
                        json!({"offsets": [top, offset], "values": values}),
                    )
                });
            }
            let starts = &history.keys[seen.key].log_starts;
            let start = starts[..starts.partition_point(|(since, _)| *since <= at)].last();
            if let Some((_, start)) = start.filter(|(_, start)| offset < *start) {
                findings.error(Anomaly::AckedBelowLogStart, seen.key, || {
                    let description =
                        format!("produced {} when the log start offset was {start}", history.describe(seen));
                    (
                        vec![EvidenceStep::Described(number, description)],
                        json!({"log-start": start, "offset": offset}),
                    )
                });
            }
        }
    }

    /// Reports an empty poll although an acknowledged record was unread. This is not an error: a poll may
    /// return before its fetch completes, and the high watermark may lag.
    fn check_empty_poll(&self, number: usize, findings: &mut Findings<'_>) {
        let op = &self.order.history.ops[number];
        if op.function != Function::Poll || !op.reads.is_empty() {
            return;
        }
        let waiting = |key: &usize| {
            self.highest[*key]
                .filter(|(top, _)| self.positions.get(&(op.process, *key)).is_none_or(|next| next <= top))
        };
        // If there is only one key, processes need not declare what they read.
        let only: &[usize] = if self.highest.len() == 1 { &[0] } else { &[] };
        if let Some((offset, sent)) = self.assigned.get(&op.process).unwrap_or(&only).iter().find_map(waiting)
        {
            findings.add(Anomaly::StaleRead, Severity::Info, Some(sent.seen.key), || {
                (
                    vec![
                        EvidenceStep::Access(sent),
                        EvidenceStep::Described(number, "polled later and received no records".into()),
                    ],
                    json!({"offset": offset}),
                )
            });
        }
    }
}
