//! The checks that follow each record to the other cluster, and to the groups that have moved there.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::time::Instant;
use plan::history::{CopiedRecord, Value};
use state::sites::{CopiedPartition, Record, RecordDigest, SiteModel};

use super::{Mirrored, SiteCheck, of_records, progress, violation};
use crate::Findings;
use crate::anomaly::{Anomaly, AnomalyKind, Subject};

/// Every record that a source cluster has acknowledged has a copy on the target, and every record of a lost site has
/// one somewhere.
#[derive(Debug, Default)]
pub struct CopiesAll;

impl SiteCheck for CopiesAll {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        // A record is lost with its site only once, however many flows it has.
        let mut accounted = if sites.lost.is_empty() { BTreeSet::new() } else { sites.survivors() };
        for (index, copied) in sites.copied.iter().enumerate() {
            let is_unmirrored = sites.flows_of(copied.cluster, &copied.partition).next().is_none();
            if copied.flow.is_some() || is_unmirrored && sites.is_lost(copied.cluster) {
                report_missing(sites, index, &mut accounted, findings);
            }
            findings
                .anomalies
                .extend(copied.flow.and_then(|flow| progress::stall(sites, &sites.flows[flow], copied)));
        }
        findings.anomalies.extend(Mirrored::all(sites).filter_map(Mirrored::early_position));
        findings
            .anomalies
            .extend(sites.flows.iter().filter_map(|flow| progress::missing_heartbeat(sites, flow)));
    }
}

/// Reports the records of the partition with this index that have no copy, each as of when the flow went past it.
fn report_missing(sites: &SiteModel, index: usize, accounted: &mut BTreeSet<Value>, findings: &mut Findings) {
    let copied = &sites.copied[index];
    let (flow, position) = (copied.flow.map(|flow| &sites.flows[flow]), copied.position());
    let (is_lost, is_target_lost) =
        (sites.is_lost(copied.cluster), flow.is_some_and(|flow| sites.is_lost(flow.planned.to)));
    let end = if is_lost || sites.completed_at.is_some() && !is_target_lost {
        copied.records.len()
    } else {
        position
    };
    findings.count_comparison(end as u64);
    findings.skip(
        (copied.records.len() - end) as u64,
        "the run ended, or the target was lost, before they were copied",
    );
    let mut next_copy = vec![Instant::NEVER; copied.records.len() + 1];
    for (n, record) in copied.records.iter().enumerate().rev() {
        next_copy[n] = match record.copied_at {
            Some(at) if record.is_durable => at,
            _ => next_copy[n + 1],
        };
    }
    let missing = copied.select(|n, record| {
        if n >= end
            || !record.is_durable
            || flow.is_none() && sites.log(record.log).removed_at(record.offset).is_some()
        {
            return None;
        }
        let is_missing =
            match is_lost && (n >= position || is_target_lost || sites.had_expired_at_loss(record)) {
                true => accounted.insert(record.value()),
                false => record.copies.is_empty(),
            };
        let is_passed = record.copies.is_empty() && record.lost_copies.is_empty();
        if !is_missing {
            return None;
        }
        Some(if is_passed { next_copy[n].max(record.last_handled_at) } else { Instant::NEVER })
    });
    let (source, target) =
        (sites.name(copied.cluster), flow.map_or("another cluster", |flow| sites.name(flow.planned.to)));
    let passes = flow
        .and_then(|flow| flow.partitions.get(&copied.partition))
        .map_or(&[][..], |history| &history.passes);
    for (range, at) in missing {
        let describe = |records| format!("{source} acknowledged {records}, but {target} has no copy");
        let anomaly = of_records(AnomalyKind::Lost, (Subject::Copies(index), copied), range, describe);
        let pass = passes.iter().rfind(|pass| pass.began.at <= at).map(|pass| pass.began.clone());
        findings.anomaly(anomaly.occurred_at(sites.event_at(at)).with_evidence(pass));
    }
}

/// A copy has the committed records that MirrorMaker has read, unchanged, once and in that order.
#[derive(Debug, Default)]
pub struct CopiesOnce;

impl SiteCheck for CopiesOnce {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        for (index, copied, flow, history) in sites.mirrored() {
            findings.count_comparison(copied.position() as u64);
            let (late, own) = (copied_late(copied), Mirrored { sites, flow, copied, history });
            let repeated = copied.select(|_, record| {
                if record.copies.len() <= 1 + record.other_offsets.len() {
                    return None;
                }
                Some(record.last_handled_at)
            });
            let reordered = copied.select(|n, record| late[n].then_some(record.last_handled_at));
            let aborted = copied.select(|_, record| {
                if record.copies.is_empty() || !sites.is_never_committed(record) {
                    return None;
                }
                Some(Instant::NEVER)
            });
            for (kind, what, ranges) in [
                (AnomalyKind::Duplicate, "more than once", repeated),
                (AnomalyKind::Reordered, "after records that it read later", reordered),
                (AnomalyKind::AbortedRead, "although their transaction was never committed", aborted),
            ] {
                for (range, at) in ranges {
                    let describe = |records| format!("{} copied {records} {what}", flow.name);
                    findings.anomaly(
                        of_records(kind, (Subject::Copies(index), copied), range, describe)
                            .occurred_at(sites.event_at(at)),
                    );
                }
            }
            let all = [
                own.unknown_copy(),
                own.misplaced_copy(),
                own.changed_copy(),
                own.late_position(),
                own.second_task(),
            ];
            findings.anomalies.extend(all.into_iter().flatten());
        }
        for flow in &sites.flows {
            for (partition, history) in
                flow.partitions.iter().filter(|(partition, _)| flow.copy_of(partition).is_none())
            {
                let Some(pass) = history.passes.first() else { continue };
                findings.anomaly(violation(
                    sites,
                    flow,
                    pass.began.at,
                    format!("copies {partition}, which it must exclude"),
                ));
            }
        }
    }
}

impl Mirrored<'_> {
    fn unknown_copy(self) -> Option<Anomaly> {
        // Under its original name, a copy may have other writers.
        if self.flow.config().is_identity_policy {
            return None;
        }
        let offset = *self.copied.unknown_copies.first()?;
        let at = self.sites.log(self.copied.target?).history.committed.passed_at(offset).unwrap_or_default();
        Some(self.violation(
            at,
            format!("never read the record at offset {offset} of the copy of {}", self.copied.partition),
        ))
    }

    /// Returns the first copy that is not where the flow takes it to be, although no leader has lost that offset.
    fn misplaced_copy(self) -> Option<Anomaly> {
        let copy = self.history.copies.iter().find(|copy| {
            let (log, offset) = (self.sites.log(copy.log), copy.record.downstream);
            !log.has_kept(offset, copy.record.value)
                && log.reused_at(offset).is_none()
                && !self.flow.interruptions.affect(copy.at)
        })?;
        let (CopiedRecord { upstream, downstream, .. }, partition) = (copy.record, &self.copied.partition);
        Some(self.violation(
            copy.at,
            format!(
                "copied offset {upstream} of {partition} to offset {downstream}, but that has another record"
            ),
        ))
    }

    /// Returns the first copy that differs from its original in the final logs.
    fn changed_copy(self) -> Option<Anomaly> {
        let Mirrored { sites, flow, copied, .. } = self;
        let target = sites.log(copied.target?);
        let is_restamped = sites
            .past_topic_configs(flow.planned.to, &target.id.partition.topic)
            .iter()
            .any(|config| config.log_append_time);
        copied.records.iter().find_map(|record| {
            let (log, offset) = (sites.log(record.log), record.offset);
            let original = log.digest_at(offset)?;
            if log.value_at(offset) != Some(record.value()) {
                return None;
            }
            // A record that its producer has written twice can have two timestamps.
            let keeps_timestamp =
                !is_restamped && record.other_offsets.is_empty() && !log.is_rewritten(offset);
            record.copies.iter().filter_map(|copy| target.digest_at(*copy)).find_map(|copy| {
                let part = match (0..RecordDigest::PARTS.len())
                    .find(|part| copy.hashes[*part] != original.hashes[*part])
                {
                    Some(part) => RecordDigest::PARTS[part],
                    None if keeps_timestamp && copy.timestamp != original.timestamp => "timestamp",
                    None => return None,
                };
                let what = format!(
                    "changed the {part} of offset {offset} of {} in its copy at offset {}",
                    copied.partition, copy.offset
                );
                Some(self.violation(record.last_handled_at, what))
            })
        })
    }
}

/// Returns for each record whether its first copy comes after that of a record that was read later.
fn copied_late(copied: &CopiedPartition) -> Vec<bool> {
    let firsts = copied
        .records
        .iter()
        .enumerate()
        .filter_map(|(n, record)| Some((*record.copies.first()?, record.first_read, n)));
    let mut firsts = Vec::from_iter(firsts);
    firsts.sort_unstable();
    let (mut late, mut newest) = (vec![false; copied.records.len()], None);
    for (_, read, n) in firsts {
        late[n] = read < newest;
        newest = newest.max(read);
    }
    late
}

/// After a failover, a group receives every record that it had not passed before, on one cluster or another.
///
/// Limit (several clusters): the backlog of a group that is lost with its site and does not move is no
/// anomaly. The summary says that it was not checked.
#[derive(Debug, Default)]
pub struct FailoverReadsAll;

impl SiteCheck for FailoverReadsAll {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        findings.skip(
            sites.lost_readers() as u64,
            "readers were lost with their site, and may have left records unconsumed",
        );
        if sites.failovers.is_empty() {
            return;
        }
        if sites.completed_at.is_none() {
            return findings.skip(sites.groups.len() as u64, "the run ended before the groups had caught up");
        }
        for (id, group) in &sites.groups {
            let delivered = group.delivered(..);
            for (index, input) in sites.inputs_of(group) {
                let is_unread = |record: &Record| {
                    sites.is_due(group, input, record)
                        && !delivered.contains(&record.value())
                        && !sites.is_ahead_of(id, input, record)
                };
                report_unread(sites, (id, sites.groups_at.unwrap_or(0)), index, is_unread, findings);
            }
        }
    }
}

/// Reports the records of the partition with this index that a group on a cluster has not received.
fn report_unread(
    sites: &SiteModel,
    (id, cluster): (&Arc<str>, usize),
    index: usize,
    is_unread: impl Fn(&Record) -> bool,
    findings: &mut Findings,
) {
    let input = &sites.copied[index];
    let (source, target) = (sites.name(input.cluster), sites.name(cluster));
    findings.count_comparison(input.records.len() as u64);
    // A record is skipped when the group starts beyond it, or when it arrives below the group's position.
    let skipped_at =
        |record: &Record| match sites.groups[id].first_positions.get(&input.target.unwrap_or(record.log)) {
            Some((_, at)) if !record.survives_elsewhere => {
                record.last_handled_at.max(record.acked_at.unwrap_or(*at)).max(*at)
            }
            _ => Instant::NEVER,
        };
    for (unread, at) in input.select(|_, record| is_unread(record).then(|| skipped_at(record))) {
        let describe = |records| format!("group {id} on {target} never received {records} of {source}");
        let anomaly = of_records(
            AnomalyKind::Unread,
            (Subject::MovedReads(index, id.clone()), input),
            unread,
            describe,
        );
        findings.anomaly(
            anomaly
                .occurred_at(sites.event_at(at))
                .in_group(id)
                .with_evidence(sites.failovers.last().map(|last| last.began.clone())),
        );
    }
}
