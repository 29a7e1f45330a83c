//! Detects anomalies of a single record: lost, duplicated, aborted or never sent.

use ahash::AHashMap;
use serde_json::json;

use super::Anomaly;
use super::findings::{EvidenceStep, Findings, tolerated_if, unsure_if, witness};
use super::model::{Function, Name, OperationOutcome};
use super::order::{Access, VersionOrder};

pub fn check(order: &VersionOrder<'_>, findings: &mut Findings<'_>) {
    inconsistent_offsets(order, findings);
    duplicates(order, findings);
    let is_lost = lost_writes(order, findings);
    unseen(order, findings);
    torn_transactions(order, &is_lost, findings);
    uncommitted_reads(order, findings);
    phantoms(order, findings);
}

fn inconsistent_offsets(order: &VersionOrder<'_>, findings: &mut Findings<'_>) {
    for (key, log) in order.logs.iter().enumerate() {
        for (index, slot) in log.iter().enumerate().filter(|(_, slot)| slot.claims.len() > 1) {
            let claims = || slot.claims.iter().copied();
            let detail = || {
                let values: Vec<_> = claims().map(|claim| order.history.value(claim.seen.record)).collect();
                json!({"index": index, "offset": slot.offset, "values": values})
            };
            findings.error(Anomaly::InconsistentOffsets, key, || witness(claims().take(2), detail()));
            let was_sent = |claim: &Access| order.record_infos[claim.seen.record].writer.is_some();
            if let (Some(sent), Some(other)) =
                (claims().find(was_sent), claims().find(|claim| !was_sent(claim)))
            {
                findings.error(Anomaly::ValueCorruption, key, || witness([sent, other], detail()));
            }
        }
    }
}

fn duplicates(order: &VersionOrder<'_>, findings: &mut Findings<'_>) {
    for (record, info) in order.record_infos.iter().enumerate().filter(|(_, info)| info.positions.len() > 1) {
        let key = order.history.records[record].key;
        findings.error(Anomaly::Duplicate, key, || {
            let claims =
                info.positions.iter().map(|(index, position)| order.logs[key][*index].claims[*position]);
            let offsets: Vec<_> = claims.clone().map(|claim| claim.seen.offset).collect();
            witness(
                claims.take(2),
                json!({"count": offsets.len(), "offsets": offsets, "value": order.history.value(record)}),
            )
        });
    }
}

/// Reports lost writes and returns for each record whether it is lost. A consumer that read a record has
/// passed all earlier ones. A duplicated record is treated leniently: as read at its first offset, and as
/// missed at its last.
fn lost_writes(order: &VersionOrder<'_>, findings: &mut Findings<'_>) -> Vec<bool> {
    let history = order.history;
    let mut farthest = vec![None; history.keys.len()];
    for (record, info) in order.record_infos.iter().enumerate().filter(|(record, _)| order.is_read[*record]) {
        let of_key = &mut farthest[history.records[record].key];
        *of_key = info.positions.first().map(|(index, _)| (*index, record)).max(*of_key);
    }
    // A consumer that seeks beyond a record does not pass it.
    let mut sought = vec![0; history.keys.len()];
    let seeks = history
        .ops
        .iter()
        .filter(|op| op.function == Function::Seek && !history.options.is_jepsen_compatible);
    for &(key, offset) in
        seeks.flat_map(|op| &op.offsets).filter(|(key, _)| history.keys[*key].log_end.is_none())
    {
        sought[key] = sought[key].max(offset);
    }
    let mut is_lost = vec![false; order.record_infos.len()];
    for (record, info) in order.record_infos.iter().enumerate() {
        let (Some(writer), Some(&(last, _))) = (order.committed_writer(record), info.positions.last()) else {
            continue;
        };
        let key = writer.seen.key;
        let first = info.positions[0].0;
        let offset = order.logs[key][last].offset;
        let is_missed = !order.is_read[record]
            && sought[key] <= offset
            && !history.keys[key].may_be_deleted(Some(offset));
        if let Some((bound, beyond)) = farthest[key].filter(|(bound, _)| is_missed && last <= *bound) {
            is_lost[record] = true;
            findings.error(Anomaly::LostWrite, key, || {
                let accesses = [Some(writer), proof(order, writer.op), order.record_infos[beyond].reader];
                witness(
                    accesses.into_iter().flatten(),
                    json!({"index": first, "max-read-index": bound, "value": history.value(record)}),
                )
            });
        } else if let Some(end) =
            history.keys[key].log_end.filter(|end| *end <= order.logs[key][first].offset)
        {
            is_lost[record] = true;
            findings.error(Anomaly::LostWrite, key, || {
                let description = format!(
                    "produced {}, but the final log end offset was {end}",
                    history.describe(writer.seen)
                );
                (
                    vec![EvidenceStep::Described(writer.op, description)],
                    json!({"index": first, "log-end": end, "value": history.value(record)}),
                )
            });
        }
    }
    is_lost
}

/// Returns the read that proves that an operation took effect, if it did not end `ok`.
fn proof(order: &VersionOrder<'_>, op: usize) -> Option<Access> {
    let op = Some(&order.history.ops[op]).filter(|op| !op.is_ok())?;
    let read = order.history.seen(&op.sends).find(|seen| order.is_read[seen.record])?;
    order.record_infos[read.record].reader
}

/// Returns whether a record was written, retained and never read. A write proven only by another record of
/// its transaction counts only if the final log end offset is known.
fn is_unseen(order: &VersionOrder<'_>, writer: Access) -> bool {
    let op = &order.history.ops[writer.op];
    let key = &order.history.keys[writer.seen.key];
    let is_written = op.is_ok()
        || (key.log_end.is_some() && order.is_committed[writer.op] && order.history.is_transaction(op));
    // A record with an unknown offset is at or above the log start offset at the time it was sent.
    let lowest =
        || key.log_starts.iter().rfind(|(since, _)| Some(*since) <= op.invoked).map(|(_, start)| *start);
    !order.is_read[writer.seen.record]
        && is_written
        && !key.may_be_deleted(writer.seen.offset.or_else(lowest))
}

fn unseen(order: &VersionOrder<'_>, findings: &mut Findings<'_>) {
    let history = order.history;
    for writer in order.record_infos.iter().filter_map(|info| info.writer) {
        let key = &history.keys[writer.seen.key];
        let record = writer.seen.record;
        if is_unseen(order, writer) {
            let severity = unsure_if(history.reports_log_ends && key.log_end.is_none());
            findings.add(Anomaly::Unseen, severity, Some(writer.seen.key), || {
                witness([writer], json!({"value": history.value(record)}))
            });
        }
    }
}

fn torn_transactions(order: &VersionOrder<'_>, is_lost: &[bool], findings: &mut Findings<'_>) {
    let history = order.history;
    for (number, op) in history.ops.iter().enumerate().filter(|(_, op)| history.is_transaction(op)) {
        let is_aborted = op.outcome == OperationOutcome::Fail && !history.is_visible_uncommitted(op);
        let is_absent =
            |writer: Access| history.keys[writer.seen.key].log_end.is_some() && is_unseen(order, writer);
        let is_missing = |record: usize| {
            is_lost[record]
                || order.record_infos[record].writer.is_some_and(is_absent)
                || (is_aborted && order.record_infos[record].reader.is_none())
        };
        let is_own =
            |record: usize| order.record_infos[record].writer.is_some_and(|writer| writer.op == number);
        let sends = || history.seen(&op.sends).filter(|seen| is_own(seen.record));
        let Some(missing) = sends().find(|seen| is_missing(seen.record)) else { continue };
        let mut visible = sends().filter(|seen| !is_missing(seen.record));
        let Some(read) = visible.find_map(|seen| order.record_infos[seen.record].reader) else { continue };
        findings.error(Anomaly::TornTransaction, missing.key, || {
            let detail =
                json!({"missing": history.value(missing.record), "visible": history.value(read.seen.record)});
            witness([Access::sent(number, read.seen), Access::sent(number, missing), read], detail)
        });
    }
}

/// Reports reads of aborted or not yet committed records.
///
/// Differs from Jepsen: the records that a poll returned count even if its operation fails afterwards.
fn uncommitted_reads(order: &VersionOrder<'_>, findings: &mut Findings<'_>) {
    let history = order.history;
    let has_failed = |writer: Access| history.ops[writer.op].outcome == OperationOutcome::Fail;
    let is_aborted: Vec<bool> =
        order.record_infos.iter().map(|info| info.writer.is_some_and(has_failed)).collect();
    let mut last_sender = vec![usize::MAX; order.record_infos.len()];
    for (number, op) in history.ops.iter().enumerate() {
        for seen in history.seen(&op.sends) {
            last_sender[seen.record] = number;
        }
        let counts = op.is_ok() || !history.options.is_jepsen_compatible;
        for seen in history.seen(&op.reads) {
            let anomaly = if last_sender[seen.record] == number {
                Anomaly::PrecommittedRead
            } else if counts && is_aborted[seen.record] {
                Anomaly::AbortedRead
            } else {
                continue;
            };
            let Some(writer) = order.record_infos[seen.record].writer else { continue };
            let severity = tolerated_if(history.is_visible_uncommitted(&history.ops[writer.op]));
            findings.add(anomaly, severity, Some(seen.key), || {
                witness([writer, Access::read(number, seen)], json!({"value": history.value(seen.record)}))
            });
        }
    }
}

fn phantoms(order: &VersionOrder<'_>, findings: &mut Findings<'_>) {
    let history = order.history;
    let mut senders = None;
    for read in order.record_infos.iter().filter(|info| info.writer.is_none()).filter_map(|info| info.reader)
    {
        let key = read.seen.key;
        let record = read.seen.record;
        let detail = || json!({"offset": read.seen.offset, "value": history.value(record)});
        findings.add(Anomaly::PhantomRead, unsure_if(history.is_truncated), Some(key), || {
            witness([read], detail())
        });
        if let Some(Some(writer)) =
            senders.get_or_insert_with(|| only_senders(order)).get(&history.records[record].value)
        {
            findings.error(Anomaly::MisroutedRead, key, || witness([*writer, read], detail()));
        }
    }
}

/// Returns the send of each value. It is `None` for a value sent to several partitions, whose origin is
/// ambiguous.
fn only_senders(order: &VersionOrder<'_>) -> AHashMap<Name, Option<Access>> {
    let mut senders = AHashMap::new();
    for writer in order.record_infos.iter().filter_map(|info| info.writer) {
        let value = order.history.records[writer.seen.record].value;
        senders.entry(value).and_modify(|sender| *sender = None).or_insert(Some(writer));
    }
    senders
}
