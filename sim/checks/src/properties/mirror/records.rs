//! The checks that follow each record to the other cluster, and to the groups that have moved there.

use std::sync::Arc;

use state::sites::{CopiedPartition, Record, SiteModel};

use super::{SiteCheck, of_records, violation};
use crate::Findings;
use crate::anomaly::{AnomalyKind, Subject};

/// Every record that a source cluster has acknowledged has a copy on the target, and every record of a lost site has
/// one somewhere.
#[derive(Debug, Default)]
pub struct CopiesAll;

impl SiteCheck for CopiesAll {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        // A record is lost with its site only once, however many flows it has.
        let mut accounted = if sites.lost.is_empty() { Default::default() } else { sites.survivors() };
        for (index, copied) in sites.copied.iter().enumerate() {
            let position = copied.position();
            let (source, is_lost) = (sites.name(copied.cluster), sites.is_lost(copied.cluster));
            let flow = copied.flow.map(|flow| &sites.flows[flow]);
            if flow.is_none()
                && (!is_lost || sites.flows_of(copied.cluster, &copied.partition).next().is_some())
            {
                continue;
            }
            let is_target_lost = flow.is_some_and(|flow| sites.is_lost(flow.planned.to));
            let could_finish = is_lost || sites.completed_at.is_some() && !is_target_lost;
            let end = if could_finish { copied.records.len() } else { position };
            findings.count_comparison(end as u64);
            findings.skip(
                (copied.records.len() - end) as u64,
                "the run ended, or the target was lost, before they were copied",
            );
            let target = flow.map_or("another cluster", |flow| sites.name(flow.planned.to));
            let is_wanted = |log: usize, offset| flow.is_some() || !sites.logs[log].is_removed(offset);
            for missing in copied.select(|n, one| {
                n < end
                    && one.is_durable
                    && is_wanted(one.log, one.offset)
                    && if is_lost && (n >= position || is_target_lost || sites.had_expired_at_loss(one)) {
                        accounted.insert(one.value())
                    } else {
                        one.copies.is_empty()
                    }
            }) {
                let describe = |records| format!("{source} acknowledged {records}, but {target} has no copy");
                let history = flow.and_then(|flow| flow.partitions.get(&copied.partition));
                let anomaly =
                    of_records(AnomalyKind::Lost, (Subject::Copies(index), copied), missing, describe);
                findings.anomaly(
                    anomaly.with_evidence(history.and_then(|own| Some(own.passes.last()?.began.clone()))),
                );
            }
        }
    }
}

/// A copy has the committed records that MirrorMaker has read, once and in that order.
#[derive(Debug, Default)]
pub struct CopiesOnce;

impl SiteCheck for CopiesOnce {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        for (index, copied, flow, _) in sites.mirrored() {
            findings.count_comparison(copied.position() as u64);
            let late = copied_late(copied);
            for (kind, what, ranges) in [
                (
                    AnomalyKind::Duplicate,
                    "more than once",
                    copied.select(|_, one| one.copies.len() > 1 + one.other_offsets.len()),
                ),
                (AnomalyKind::Reordered, "after records that it read later", copied.select(|n, _| late[n])),
                (
                    AnomalyKind::AbortedRead,
                    "although their transaction was never committed",
                    copied.select(|_, one| !one.copies.is_empty() && sites.is_never_committed(one)),
                ),
            ] {
                for range in ranges {
                    let describe = |records| format!("{} copied {records} {what}", flow.name);
                    findings.anomaly(of_records(kind, (Subject::Copies(index), copied), range, describe));
                }
            }
            // Under its original name, a copy may have other writers.
            if let Some(offset) = copied.unknown_copies.first().filter(|_| !flow.config().is_identity_policy)
            {
                let summary = format!(
                    "offset {offset} of the copy of {} has a record that {} never read",
                    copied.partition, flow.name
                );
                findings.anomaly(violation(summary, []));
            }
        }
    }
}

/// Returns for each record whether its first copy comes after that of a record that was read later.
fn copied_late(copied: &CopiedPartition) -> Vec<bool> {
    let firsts = copied
        .records
        .iter()
        .enumerate()
        .filter_map(|(n, one)| Some((*one.copies.first()?, one.first_read, n)));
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
#[derive(Debug, Default)]
pub struct FailoverReadsAll;

impl SiteCheck for FailoverReadsAll {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        findings.skip(
            sites.lost_readers() as u64,
            "groups were lost with their site, and may have left records unconsumed",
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
                let is_unread =
                    |one: &Record| sites.is_due(group, input, one) && !delivered.contains(&one.value());
                report_unread(sites, (id, sites.groups_at.unwrap_or(0)), index, is_unread, findings);
            }
        }
        for (id, index, _) in sites.inputs_left_behind() {
            report_unread(
                sites,
                (id, 0),
                index,
                |one| one.is_durable && sites.is_of_moved_producer(one),
                findings,
            );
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
    for unread in input.select(|_, one| is_unread(one)) {
        let describe = |records| format!("group {id} on {target} never received {records} of {source}");
        let anomaly = of_records(
            AnomalyKind::Unread,
            (Subject::MovedReads(index, id.clone()), input),
            unread,
            describe,
        );
        findings.anomaly(
            anomaly.in_group(id).with_evidence(sites.failovers.last().map(|last| last.began.clone())),
        );
    }
}
