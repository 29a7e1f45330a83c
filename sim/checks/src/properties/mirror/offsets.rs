//! The checks of offset syncs, checkpoints and the offsets that MirrorMaker commits for groups.

use broker::time::{Duration, Instant};
use plan::history::{HistoryEvent, MirrorEvent};
use plan::trace::EventData;
use state::ContributingEvent;
use state::sites::{CopiedPartition, Flow, FlowPartition, OffsetPair, SiteModel};

use super::{SiteCheck, of_records, violation};
use crate::Findings;
use crate::anomaly::{AnomalyKind, Subject};

/// The time that a flow gets to recover from a fault: two request timeouts. Source: ours.
const RECOVERY_TIME: Duration = Duration::from_secs(60);

/// Returns whether the clusters and nodes of a flow were free of faults from `since` to the end of the run, and for at
/// least this long.
fn had_time(sites: &SiteModel, flow: &Flow, since: Instant, needed: Duration) -> bool {
    let is_healthy = |cluster| {
        !sites.is_lost(cluster)
            && sites.clusters[cluster].impairment.is_none()
            && !sites.clusters[cluster].lacks_broker
    };
    let takeover = if flow.planned.nodes.len() > 1 { flow.config().rebalance_delay } else { Duration::ZERO };
    [0, flow.planned.from, flow.planned.to].into_iter().all(is_healthy)
        && !flow.running.is_empty()
        && sites.completed_at > Some(since.max(sites.disturbed_at) + RECOVERY_TIME + takeover + needed)
}

fn evidence(pair: &OffsetPair, copied: &CopiedPartition, what: &str) -> ContributingEvent {
    let description = format!("{what} {} -> {}", pair.upstream, pair.downstream);
    ContributingEvent {
        fault: None,
        event: pair.event,
        at: pair.at,
        partition: Some(copied.partition.clone()),
        description,
    }
}

/// Each offset sync names a record and its copy, and the last record of an idle partition gets one (KAFKA-15906).
#[derive(Debug, Default)]
pub struct OffsetSyncs;

impl SiteCheck for OffsetSyncs {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        for (_, copied, flow, history) in sites.mirrored() {
            let (name, partition) = (&flow.name, &copied.partition);
            let mut reads = Vec::from_iter(history.reads.iter().map(|read| (read.offset, read.value)));
            let mut copies =
                Vec::from_iter(history.copies.iter().map(|copy| (copy.record.downstream, copy.record.value)));
            reads.sort_unstable();
            copies.sort_unstable();
            for sync @ OffsetPair { upstream, downstream, .. } in &history.syncs {
                findings.count_comparison(1);
                let from = copies.partition_point(|(offset, _)| offset < downstream);
                let mut values = copies[from..].iter().take_while(|(offset, _)| offset == downstream);
                if !values.any(|(_, value)| reads.binary_search(&(*upstream, *value)).is_ok()) {
                    let summary = format!(
                        "{name} sent the offset sync {upstream} -> {downstream} for {partition}, but these offsets have different records"
                    );
                    findings.anomaly(violation(summary, [evidence(sync, copied, "offset sync")]));
                }
            }
            let Some((last, pass)) = history.copies.last().zip(history.passes.last()) else { continue };
            let is_due = pass.is_running()
                && pass.began.at < last.at
                && had_time(sites, flow, last.at, flow.config().offset_flush_interval * 2);
            // A replaced task may have made the last copy.
            let is_own = history
                .reads
                .last()
                .is_some_and(|read| read.pass + 1 == history.passes.len() && read.value == last.record.value);
            if is_due
                && is_own
                && !history.syncs.is_empty()
                && history.syncs.iter().all(|sync| sync.upstream != last.record.upstream)
            {
                let summary = format!(
                    "{name} sent no offset sync for offset {} of {partition}, its last record, expected one at the next offset flush",
                    last.record.upstream
                );
                findings.anomaly(violation(
                    summary,
                    history.syncs.last().map(|sync| evidence(sync, copied, "last offset sync")),
                ));
            }
        }
    }
}

/// A translated offset is within the copy and passes no record that the group has not read. Each group with an offset
/// after a sync gets one, and MirrorMaker commits nothing else and lowers no offset.
#[derive(Debug, Default)]
pub struct Translation;

impl SiteCheck for Translation {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        for (index, copied, flow, history) in sites.mirrored() {
            check_checkpoints(sites, (index, copied), flow, history, findings);
            check_missing_checkpoints(sites, copied, flow, history, findings);
        }
        sites.flows.iter().for_each(|flow| check_commits(flow, findings));
    }
}

fn check_checkpoints(
    sites: &SiteModel,
    (index, copied): (usize, &CopiedPartition),
    flow: &Flow,
    history: &FlowPartition,
    findings: &mut Findings,
) {
    // By source offset: the lowest offset of the last copy of any record from there on.
    let mut limits =
        Vec::from_iter(copied.records.iter().filter_map(|one| Some((one.offset, *one.copies.last()?))));
    limits.sort_unstable();
    (1..limits.len()).rev().for_each(|n| limits[n - 1].1 = limits[n - 1].1.min(limits[n].1));
    let end = history.copies.iter().map(|copy| copy.record.downstream + 1).max().unwrap_or(0);
    for (group, checkpoints) in &history.checkpoints {
        for checkpoint @ &OffsetPair { upstream, downstream, .. } in checkpoints {
            findings.count_comparison(1);
            let what = || {
                format!(
                    "{} translated offset {upstream} of group {group} on {} to {downstream}",
                    flow.name, copied.partition
                )
            };
            let shown = || [evidence(checkpoint, copied, &format!("checkpoint of group {group}:"))];
            let limit = limits.get(limits.partition_point(|(offset, _)| *offset < upstream));
            if downstream > end {
                let target = sites.name(flow.planned.to);
                findings.anomaly(violation(
                    format!("{}, but the copies on {target} end at {end}", what()),
                    shown(),
                ));
            } else if limit.is_some_and(|(_, limit)| downstream > *limit) {
                for skipped in copied.select(|_, one| {
                    one.offset >= upstream && one.copies.last().is_some_and(|last| *last < downstream)
                }) {
                    let describe = |records| format!("{}, which skips the copies of {records}", what());
                    findings.anomaly(
                        of_records(AnomalyKind::Skipped, (Subject::Copies(index), copied), skipped, describe)
                            .with_evidence(shown()),
                    );
                }
            }
        }
    }
}

fn check_missing_checkpoints(
    sites: &SiteModel,
    copied: &CopiedPartition,
    flow: &Flow,
    history: &FlowPartition,
    findings: &mut Findings,
) {
    let config = flow.config();
    // A lower sync replaces all earlier ones, and so does compaction. A task that has stopped may not have sent its own.
    let is_compacted = sites.logs.iter().any(|log| {
        log.id.partition.topic.starts_with("mm2-offset-syncs.") && (log.is_compacted || log.has_lost_commits)
    });
    let Some(pass) =
        history.passes.last().filter(|pass| pass.is_running() && config.emits_checkpoints && !is_compacted)
    else {
        return;
    };
    let Some(first) = history.syncs.iter().find(|sync| sync.event > pass.began.event) else { return };
    for ((cluster, group, partition), (offset, since)) in &sites.offsets {
        let is_listed = config.mirrors_group(group) && !sites.streams_groups.contains(&**group);
        let is_due = (*cluster, partition) == (copied.cluster, &copied.partition)
            && is_listed
            && *offset >= first.upstream;
        let needed = config.refresh_groups_interval + config.checkpoint_interval * 2;
        if is_due
            && had_time(sites, flow, first.at.max(*since), needed)
            && !history.checkpoints.contains_key(group)
        {
            let summary = format!(
                "{} wrote no checkpoint for offset {offset} of group {group} on {partition}, although it had an offset sync for it",
                flow.name
            );
            findings.anomaly(violation(summary, [evidence(first, copied, "offset sync")]));
        }
    }
}

fn check_commits(flow: &Flow, findings: &mut Findings) {
    for event in &flow.requests {
        let EventData::Client(HistoryEvent::Mirror(MirrorEvent::GroupOffsetSent {
            group,
            partition,
            downstream,
            current,
        })) = &event.data
        else {
            continue;
        };
        findings.count_comparison(1);
        let mut checkpoints =
            flow.partitions.get(partition).and_then(|own| own.checkpoints.get(group)).into_iter().flatten();
        let expected = match current {
            Some(current) if current > downstream => format!("it to keep the group's offset {current}"),
            _ if !checkpoints.any(|one| one.downstream == *downstream) => {
                "the offset of a checkpoint".to_owned()
            }
            _ => continue,
        };
        let what =
            format!("{} commits offset {downstream} for group {group} on the copy of {partition}", flow.name);
        findings.anomaly(violation(
            format!("{what}, expected {expected}"),
            [ContributingEvent::event(event, what)],
        ));
    }
}
