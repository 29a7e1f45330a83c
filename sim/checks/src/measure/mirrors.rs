//! Measures the stalls and the lag of flows between clusters, and the interruptions in failovers.

use std::collections::BTreeMap;
use std::ops::Range;

use broker::time::Instant;
use reports::model::{self as m, MirrorLag, Mirroring};
use state::sites::{CopiedPartition, Flow, MovableGroup, Record, SiteFailover, SiteModel};

pub fn durable(
    sites: &SiteModel,
    is_selected: impl Fn(&CopiedPartition) -> bool,
) -> impl Iterator<Item = &Record> {
    sites
        .copied
        .iter()
        .filter(move |copied| is_selected(copied))
        .flat_map(|copied| &copied.records)
        .filter(|record| record.is_durable)
}

/// Returns when each record of a partition began to wait for its copy and when it got it, in the order of the log. Records
/// from before the flow's first copy and first fault count only if it never made a copy. The loss of either site ends the flow.
fn waits(sites: &SiteModel, flow: &Flow, copied: &CopiedPartition) -> Vec<(Instant, Instant)> {
    let losses = [flow.planned.from, flow.planned.to].map(|cluster| sites.lost.get(&cluster));
    let end = losses.into_iter().flatten().map(|loss| loss.at).min().or(sites.completed_at);
    let firsts = flow.partitions.values().filter_map(|history| Some(history.copies.first()?.at));
    let first_fault = flow.interruptions.first_fault_at.unwrap_or(Instant::NEVER);
    let period = firsts.min().unwrap_or(Instant::ZERO).min(first_fault)..=end.unwrap_or(Instant::NEVER);
    // A record that never arrives has waited until the flow went past it.
    let mut next_copy = end;
    let mut waits = Vec::new();
    for record in copied.records.iter().rev().filter(|record| record.is_durable) {
        next_copy = record.copied_at.or(next_copy);
        waits.extend(record.waiting_since.filter(|since| period.contains(since)).zip(next_copy));
    }
    waits.reverse();
    waits
}

/// Returns the longest time for which records of a partition waited and a flow copied none, in microseconds.
fn longest_stall_us(sites: &SiteModel, flow: usize) -> u64 {
    let mut longest = 0;
    for copied in sites.copied.iter().filter(|copied| copied.flow == Some(flow)) {
        let mut progressed_at = Instant::ZERO;
        for (since, copied_at) in waits(sites, &sites.flows[flow], copied) {
            longest = longest.max(copied_at.0.saturating_sub(since.max(progressed_at).0));
            progressed_at = progressed_at.max(copied_at);
        }
    }
    longest
}

/// Returns the most records that were waiting for their copy at once, and the longest wait.
fn max_lag(sites: &SiteModel, flow: usize) -> MirrorLag {
    let partitions = sites.copied.iter().filter(|copied| copied.flow == Some(flow));
    let (mut acks, mut copies): (Vec<_>, Vec<_>) =
        partitions.flat_map(|copied| waits(sites, &sites.flows[flow], copied)).unzip();
    let age_us =
        acks.iter().zip(&copies).map(|(acked, copied)| copied.0.saturating_sub(acked.0)).max().unwrap_or(0);
    acks.sort_unstable();
    copies.sort_unstable();
    let waiting = acks
        .iter()
        .enumerate()
        .map(|(n, at)| (n + 1).saturating_sub(copies.partition_point(|copied| copied <= at)));
    MirrorLag { records: waiting.max().unwrap_or(0) as u64, age_us }
}

/// Returns the longest of these times, or `None` if one of them never ended.
fn longest(mut times: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    times.try_fold(0, |longest, time| Some(time?.max(longest)))
}

/// Returns for each producer that a failover has started the microseconds until its first acknowledgement, if it got one.
fn write_interruptions(sites: &SiteModel, index: usize, to: usize) -> Vec<Option<u64>> {
    let failover = &sites.failovers[index];
    let Some(started) = failover.producers_started else { return Vec::new() };
    let next = sites.failovers[index + 1..]
        .iter()
        .find_map(|later| later.producers_started)
        .unwrap_or(Instant::NEVER);
    let times =
        sites.plans[to].multi_cluster.moved_clients.iter().filter_map(|host| sites.producers.get(host)).map(
            |producer| {
                let first = producer.resumptions.iter().find(|at| (started..next).contains(at))?;
                Some(first.0 - failover.interrupted_at.0)
            },
        );
    times.collect()
}

/// Returns the microseconds until a group resumed in the period on its new cluster. They count from its last delivery,
/// without the time in which it had nothing to read and nothing had failed.
fn read_interruption(
    sites: &SiteModel,
    failover: &SiteFailover,
    group: &MovableGroup,
    period: Range<Instant>,
) -> Option<u64> {
    let resumed = group.resumptions.iter().find(|at| period.contains(at))?;
    let delivered = group.delivered(..=period.start);
    let is_passed = |record: &Record| {
        record.log.cluster == failover.from && group.passed.get(&record.log) > Some(&record.offset)
    };
    let unread = durable(sites, |copied| {
        copied.flow.is_none()
            && [failover.from, sites.sites.index_of(&failover.action.to)].contains(&copied.cluster)
            && group.topics.contains(&*copied.partition.topic)
            && !group.state_topics.contains(&*copied.partition.topic)
    })
    .filter(|record| !delivered.contains(&record.value()) && !is_passed(record));
    let waiting = unread.filter_map(|record| record.acked_at).fold(failover.interrupted_at, Instant::min);
    let deliveries = group.deliveries.iter().map(|delivery| delivery.at).filter(|at| *at <= period.start);
    Some(resumed.0 - deliveries.fold(waiting, Instant::max).0)
}

/// Measures the interruptions of the clients in one failover.
fn failover(sites: &SiteModel, index: usize) -> m::SiteFailover {
    let failover @ SiteFailover { action, from, began, .. } = &sites.failovers[index];
    let writes = write_interruptions(sites, index, sites.sites.index_of(&action.to));
    let mut groups = BTreeMap::new();
    if let Some(started) = failover.groups_started {
        let next = sites.failovers[index + 1..].iter().find_map(|later| later.groups_started);
        for (id, group) in &sites.groups {
            let unavailable_us =
                read_interruption(sites, failover, group, started..next.unwrap_or(Instant::NEVER));
            groups.insert(id.to_string(), m::MovedGroup { unavailable_us, ..Default::default() });
        }
    }
    m::SiteFailover {
        t_us: began.at.0,
        from: sites.name(*from).to_owned(),
        to: action.to.clone(),
        is_planned: action.planned,
        recovery_point: MirrorLag::default(),
        recovery_time_us: longest(groups.values().map(|group| group.unavailable_us).chain(writes.clone())),
        writes_unavailable_us: if writes.is_empty() { None } else { longest(writes.iter().copied()) },
        groups,
    }
}

/// Measures what the limits need of every flow and failover.
pub(super) fn measure(sites: &SiteModel) -> Mirroring {
    let flows = sites.flows.iter().enumerate().map(|(index, flow)| m::MirrorFlow {
        from: sites.name(flow.planned.from).to_owned(),
        to: sites.name(flow.planned.to).to_owned(),
        max_lag: max_lag(sites, index),
        longest_stall_us: longest_stall_us(sites, index),
        ..Default::default()
    });
    let failovers = (0..sites.failovers.len()).map(|index| failover(sites, index)).collect();
    Mirroring { flows: flows.collect(), lost_sites: Vec::new(), failovers }
}
