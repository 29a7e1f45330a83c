//! The checks that follow each record to the other cluster, and to the groups that have moved there.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use plan::history::Value;
use reports::model::HarmSubject;
use state::partition_name;
use state::sites::{CopiedPartition, Record, SiteModel};
use thiserror::Error;

use super::external::describe;
use crate::anomaly::{AnomalyKind, ObservedAnomaly, RecordCount, Subject};
use crate::invariants::mirror::SiteCheck;
use crate::{Findings, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum RecordViolation {
    #[error("{origin} acknowledged {}, but {target} has no copy", describe(partition, offsets))]
    NotCopied { origin: String, target: String, partition: TopicPartition, offsets: Range<Offset> },
    #[error("{flow} copied {} more than once", describe(partition, offsets))]
    Duplicated { flow: String, partition: TopicPartition, offsets: Range<Offset> },
    #[error("{flow} copied {} after records that it read later", describe(partition, offsets))]
    Reordered { flow: String, partition: TopicPartition, offsets: Range<Offset> },
    #[error("{flow} copied {} although their transaction was never committed", describe(partition, offsets))]
    AbortedCopied { flow: String, partition: TopicPartition, offsets: Range<Offset> },
    #[error("group {group} on {target} never received {} of {origin}", describe(partition, offsets))]
    Unread {
        group: String,
        target: String,
        origin: String,
        partition: TopicPartition,
        offsets: Range<Offset>,
    },
}

/// Returns the anomaly of the records with these indexes. `describe` gets their partition and offsets.
fn of_records<P: Into<Problem>>(
    kind: AnomalyKind,
    subject: Subject,
    copied: &CopiedPartition,
    records: Range<usize>,
    describe: impl Fn(TopicPartition, Range<Offset>) -> P,
) -> ObservedAnomaly {
    let first = copied.records[records.start].offset;
    let offsets = first..first + records.len() as i64;
    let problem = describe(copied.partition.clone(), offsets.clone());
    let anomaly =
        ObservedAnomaly::new(kind, [subject.over(records.start as i64..records.end as i64)], problem);
    let partition = partition_name(&copied.partition).in_cluster(copied.label.as_deref());
    ObservedAnomaly {
        record_count: RecordCount::Each,
        ..anomaly.at(None, offsets).harming(HarmSubject::Partition(partition))
    }
}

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
        }
    }
}

/// Reports the records of the partition with this index that have no copy, each as of when the flow went past it.
fn report_missing(sites: &SiteModel, index: usize, accounted: &mut BTreeSet<Value>, findings: &mut Findings) {
    let copied = &sites.copied[index];
    let flow = copied.flow.map(|flow| &sites.flows[flow]);
    let position = copied.position();
    let is_lost = sites.is_lost(copied.cluster);
    let is_target_lost = flow.is_some_and(|flow| sites.is_lost(flow.planned.to));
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
        let is_missing = if is_lost && (n >= position || is_target_lost || sites.had_expired_at_loss(record))
        {
            accounted.insert(record.value())
        } else {
            record.copies.is_empty()
        };
        let is_passed = record.copies.is_empty() && record.lost_copies.is_empty();
        if !is_missing {
            return None;
        }
        Some(if is_passed { next_copy[n].max(record.last_handled_at) } else { Instant::NEVER })
    });
    let source = sites.name(copied.cluster);
    let target = flow.map_or("another cluster", |flow| sites.name(flow.planned.to));
    let passes = flow
        .and_then(|flow| flow.partitions.get(&copied.partition))
        .map_or(&[][..], |history| &history.passes);
    for (range, at) in missing {
        let problem = |partition, offsets| RecordViolation::NotCopied {
            origin: source.to_owned(),
            target: target.to_owned(),
            partition,
            offsets,
        };
        let ids = copied.records[range.clone()].iter().map(|record| record.value().0 as i64);
        let anomaly = of_records(AnomalyKind::Lost, Subject::Copies(index), copied, range, problem)
            .with_ids(ids.map(|id| id..id + 1));
        let pass = passes.iter().rfind(|pass| pass.began.at <= at).map(|pass| pass.began.clone());
        findings.anomaly(anomaly.occurred_at(sites.event_at(at)).with_evidence(pass));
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
            for (kind, ranges) in [
                (AnomalyKind::Duplicate, repeated),
                (AnomalyKind::Reordered, reordered),
                (AnomalyKind::AbortedRead, aborted),
            ] {
                for (range, at) in ranges {
                    let problem = |partition, offsets| match kind {
                        AnomalyKind::Duplicate => {
                            RecordViolation::Duplicated { flow: flow.name.to_string(), partition, offsets }
                        }
                        AnomalyKind::Reordered => {
                            RecordViolation::Reordered { flow: flow.name.to_string(), partition, offsets }
                        }
                        _ => {
                            RecordViolation::AbortedCopied { flow: flow.name.to_string(), partition, offsets }
                        }
                    };
                    findings.anomaly(
                        of_records(kind, Subject::Copies(index), copied, range, problem)
                            .occurred_at(sites.event_at(at)),
                    );
                }
            }
        }
    }
}

/// Returns for each record whether its first copy comes after that of a record that was read later, and that
/// follows it in the source. Neither order is enough: two tasks can read at once, and a truncation reuses offsets.
fn copied_late(copied: &CopiedPartition) -> Vec<bool> {
    let firsts = copied
        .records
        .iter()
        .enumerate()
        .filter_map(|(n, record)| Some((*record.copies.first()?, record.first_read, n)));
    let mut firsts: Vec<_> = firsts.into_iter().collect();
    firsts.sort_unstable();
    let mut late = vec![false; copied.records.len()];
    let mut last_read = None;
    let mut last_in_source = 0;
    for (_, read, n) in firsts {
        late[n] = read < last_read && n < last_in_source;
        last_read = last_read.max(read);
        last_in_source = last_in_source.max(n);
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
                report_unread(sites, id, sites.groups_at.unwrap_or(0), index, is_unread, findings);
            }
        }
    }
}

/// Reports the records of the partition with this index that a group on a cluster has not received.
fn report_unread(
    sites: &SiteModel,
    id: &Arc<str>,
    cluster: usize,
    index: usize,
    is_unread: impl Fn(&Record) -> bool,
    findings: &mut Findings,
) {
    let input = &sites.copied[index];
    let source = sites.name(input.cluster);
    let target = sites.name(cluster);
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
        let problem = |partition, offsets| RecordViolation::Unread {
            group: id.to_string(),
            target: target.to_owned(),
            origin: source.to_owned(),
            partition,
            offsets,
        };
        let anomaly =
            of_records(AnomalyKind::Unread, Subject::MovedReads(index, id.clone()), input, unread, problem);
        findings.anomaly(
            anomaly
                .occurred_at(sites.event_at(at))
                .in_group(id)
                .with_evidence(sites.failovers.last().map(|last| last.began.clone())),
        );
    }
}
