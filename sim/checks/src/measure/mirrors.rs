//! Measures the flows between clusters, the loss of sites, and failovers.

use std::collections::BTreeMap;
use std::ops::Range;

use broker::time::Instant;
use broker::wire::ErrorCode;
use plan::history::{HistoryEvent, MirrorEvent};
use plan::trace::EventData;
use reports::model::{self as m, ConfigDifference, MirrorLag, Mirroring, TranslatedOffset};
use state::sites::{CopiedPartition, Flow, MovableGroup, Record, SiteFailover, SiteModel};

const NEVER: Instant = Instant(u64::MAX);

/// Returns the measurements across clusters.
pub(super) fn measure(sites: &SiteModel) -> Mirroring {
    let lost = sites.lost.iter().map(|(cluster, loss)| {
        let is_only = |one: &CopiedPartition| one.flow == sites.flows_of(one.cluster, &one.partition).next();
        let own = durable(sites, |one| one.cluster == *cluster && is_only(one));
        let copied = sites.copied_by(|flow| {
            flow.planned.from == *cluster
                && sites.lost.get(&flow.planned.to).is_none_or(|other| other.at > loss.at)
        });
        let recovery_point = lag(own.filter(|one| !copied.contains(&one.value())), loss.at);
        m::LostSite { cluster: sites.name(*cluster).to_owned(), t_us: loss.at.0, recovery_point }
    });
    Mirroring {
        flows: (0..sites.flows.len()).map(|index| flow(sites, index)).collect(),
        lost_sites: lost.collect(),
        failovers: (0..sites.failovers.len()).map(|index| failover(sites, index)).collect(),
    }
}

fn durable(
    sites: &SiteModel,
    is_selected: impl Fn(&CopiedPartition) -> bool,
) -> impl Iterator<Item = &Record> {
    sites
        .copied
        .iter()
        .filter(move |one| is_selected(one))
        .flat_map(|one| &one.records)
        .filter(|one| one.is_durable)
}

/// Returns the number of these records, and the age of the oldest at a time.
fn lag<'a>(records: impl Iterator<Item = &'a Record>, at: Instant) -> MirrorLag {
    let ages = records.filter_map(|one| Some(at.0.saturating_sub(one.waiting_since?.0)));
    ages.fold(MirrorLag::default(), |lag, age| MirrorLag {
        records: lag.records + 1,
        age_us: lag.age_us.max(age),
    })
}

/// Returns when each record of a partition began to wait for its copy and when it got it, in the order of the log. Records
/// from before the flow's first copy count only if it never made one. The loss of either site ends the flow.
fn waits(sites: &SiteModel, flow: &Flow, copied: &CopiedPartition) -> Vec<(Instant, Instant)> {
    let losses = [flow.planned.from, flow.planned.to].map(|cluster| sites.lost.get(&cluster));
    let end = losses.into_iter().flatten().map(|loss| loss.at).min().or(sites.completed_at);
    let firsts = flow.partitions.values().filter_map(|own| Some(own.copies.first()?.at));
    let period = firsts.min().unwrap_or(Instant::ZERO)..=end.unwrap_or(NEVER);
    // A record that never arrives has waited until the flow went past it.
    let (mut next_copy, mut waits) = (end, Vec::new());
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
    let own = sites.copied.iter().filter(|copied| copied.flow == Some(flow));
    let (mut acks, mut copies): (Vec<_>, Vec<_>) =
        own.flat_map(|copied| waits(sites, &sites.flows[flow], copied)).unzip();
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

fn flow(sites: &SiteModel, index: usize) -> m::MirrorFlow {
    let flow = &sites.flows[index];
    let records = || sites.copied.iter().filter(|one| one.flow == Some(index)).flat_map(|one| &one.records);
    let passes = flow.partitions.values().flat_map(|own| &own.passes);
    let mut errors =
        Vec::from_iter(passes.filter_map(|pass| Some(pass.failure.as_ref()?.1.description.clone())));
    errors.extend(flow.requests.iter().filter_map(|event| match &event.data {
        EventData::Client(HistoryEvent::Mirror(MirrorEvent::TopicConfigsRefused { topic, error }))
            if *error == ErrorCode::InvalidConfig =>
        {
            Some(format!("{} refuses the configs of {topic} with {error}", sites.name(flow.planned.to)))
        }
        _ => None,
    }));
    errors.sort();
    errors.dedup();
    let mut offsets = translations(sites, index, NEVER);
    let has_moved = |group: &str| sites.groups_at.is_some() && sites.groups.contains_key(group);
    offsets.retain(|group, _| !has_moved(group) && !sites.is_lost(flow.planned.to));
    m::MirrorFlow {
        from: sites.name(flow.planned.from).to_owned(),
        to: sites.name(flow.planned.to).to_owned(),
        copied: records().filter(|one| !one.copies.is_empty()).count() as u64,
        duplicates: records()
            .map(|one| one.copies.len().saturating_sub(1 + one.other_offsets.len()) as u64)
            .sum(),
        max_lag: max_lag(sites, index),
        longest_stall_us: longest_stall_us(sites, index),
        offsets,
        config_differences: config_differences(sites, flow),
        errors,
    }
}

/// Returns the offsets of each group on the source of a flow, with those on the target.
fn translations(sites: &SiteModel, index: usize, at: Instant) -> BTreeMap<String, Vec<TranslatedOffset>> {
    let (flow, mut all) = (&sites.flows[index], BTreeMap::<_, Vec<_>>::new());
    let delivered = BTreeMap::from_iter(sites.groups.iter().map(|(id, group)| (id, group.delivered(..=at))));
    for (cluster, group, partition) in sites.commits.keys() {
        let Some(committed) = sites.offset_at(*cluster, group, partition, at) else { continue };
        let is_own = |one: &&CopiedPartition| {
            (one.flow, one.cluster, &one.partition) == (Some(index), *cluster, partition)
        };
        let Some((copied, copy)) = sites.copied.iter().find(is_own).zip(flow.copy_of(partition)) else {
            continue;
        };
        let translated = sites.offset_at(flow.planned.to, group, &copy, at);
        let is_repeated = |one: &&Record| {
            (one.offset < committed || delivered.get(group).is_some_and(|all| all.contains(&one.value())))
                && translated.is_some()
                && one.copies.last().copied() >= translated
        };
        all.entry(group.to_string()).or_default().push(TranslatedOffset {
            partition: partition.to_string(),
            committed: m::Offset(committed),
            translated: translated.map(m::Offset),
            reason: translated.is_none().then(|| sites.why_no_offset(flow, group, partition, at).to_string()),
            repeats: copied.records.iter().filter(is_repeated).count() as u64,
        });
    }
    all
}

fn config_differences(sites: &SiteModel, flow: &Flow) -> Vec<ConfigDifference> {
    let mut all = Vec::new();
    for (topic, copy) in
        flow.topics.iter().filter(|(topic, _)| flow.partitions.keys().any(|one| one.topic == **topic))
    {
        let configs = |cluster, name: &str| sites.configs.get(&(cluster, name.to_owned()));
        let Some((source, target)) = configs(flow.planned.from, topic).zip(configs(flow.planned.to, copy))
        else {
            continue;
        };
        for name in std::collections::BTreeSet::from_iter(
            source.current.keys().chain(target.current.keys()).chain(target.deleted.keys()),
        ) {
            let [source, target, deleted] =
                [&source.current, &target.current, &target.deleted].map(|values| values.get(name).cloned());
            let deleted = deleted.filter(|_| target.is_none());
            if source != target || deleted.is_some() {
                all.push(ConfigDifference {
                    topic: copy.to_string(),
                    name: name.clone(),
                    source,
                    target,
                    deleted,
                });
            }
        }
        let is_listed = |name| all.iter().any(|one| *one.topic == **copy && one.name == name);
        if let Some(retention) = sites.shorter_retention(flow, topic).filter(|one| !is_listed(one.name)) {
            let [source, target] = [retention.source, retention.copy].map(|value| Some(value.to_string()));
            let (topic, name) = (copy.to_string(), retention.name.to_owned());
            all.push(ConfigDifference { topic, name, source, target, deleted: None });
        }
    }
    all
}

/// Returns the longest of these times, or `None` if one of them never ended.
fn longest(mut times: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    times.try_fold(0, |longest, time| Some(time?.max(longest)))
}

/// Returns for each producer that a failover has started the microseconds until its first acknowledgement, if it got one.
fn write_interruptions(sites: &SiteModel, index: usize, to: usize) -> Vec<Option<u64>> {
    let failover = &sites.failovers[index];
    let Some(started) = failover.producers_started else { return Vec::new() };
    let next = sites.failovers[index + 1..].iter().find_map(|one| one.producers_started).unwrap_or(NEVER);
    let times =
        sites.plans[to].moved_clients.iter().filter_map(|host| sites.producers.get(host)).map(|producer| {
            let first = producer.resumptions.iter().find(|at| (started..next).contains(at))?;
            Some(first.0 - failover.interrupted_at.0)
        });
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
    let unread = durable(sites, |one| {
        one.flow.is_none()
            && one.cluster == failover.from
            && group.topics.contains(&*one.partition.topic)
            && !group.state_topics.contains(&*one.partition.topic)
    })
    .filter(|one| !delivered.contains(&one.value()) && group.passed.get(&one.log) <= Some(&one.offset));
    let waiting = unread.filter_map(|one| one.acked_at).fold(failover.interrupted_at, Instant::min);
    let deliveries = group.deliveries.iter().map(|one| one.at).filter(|at| *at <= period.start);
    Some(resumed.0 - deliveries.fold(waiting, Instant::max).0)
}

fn failover(sites: &SiteModel, index: usize) -> m::SiteFailover {
    let SiteFailover { action, from, began, producers_started, groups_started, .. } = &sites.failovers[index];
    let to = sites.sites.index_of(&action.to);
    let flow = sites.flows.iter().position(|flow| (flow.planned.from, flow.planned.to) == (*from, to));
    let switched = producers_started.or(*groups_started).unwrap_or(began.at);
    let is_missing = |one: &&Record| {
        one.acked_at <= Some(switched)
            && !one.lost_copies.iter().any(|held| held.contains(&switched))
            && (one.copies.is_empty() || one.copied_at > Some(switched) || one.has_expired_by(switched))
    };
    let flow_of =
        |one: &CopiedPartition| sites.flows_of(*from, &one.partition).find(|own| Some(*own) == flow);
    let missing = durable(sites, |one| (one.cluster, one.flow) == (*from, flow_of(one))).filter(is_missing);
    let (writes, groups) = (write_interruptions(sites, index, to), moved_groups(sites, index, flow));
    m::SiteFailover {
        t_us: began.at.0,
        from: sites.name(*from).to_owned(),
        to: action.to.clone(),
        is_planned: action.planned,
        recovery_point: lag(missing, sites.lost.get(from).map_or(switched, |loss| loss.at.min(switched))),
        recovery_time_us: longest(groups.values().map(|group| group.unavailable_us).chain(writes.clone())),
        writes_unavailable_us: longest(writes.iter().copied()).filter(|_| !writes.is_empty()),
        groups,
    }
}

fn moved_groups(sites: &SiteModel, index: usize, flow: Option<usize>) -> BTreeMap<String, m::MovedGroup> {
    let failover = &sites.failovers[index];
    let Some(started) = failover.groups_started else { return BTreeMap::new() };
    let next = sites.failovers[index + 1..].iter().find_map(|later| later.groups_started).unwrap_or(NEVER);
    let mut offsets = flow.map(|flow| translations(sites, flow, started)).unwrap_or_default();
    let groups = sites.groups.iter().map(|(id, group)| {
        let (before, after) = (group.delivered(..=started), group.delivered(Instant(started.0 + 1)..=next));
        let is_unread = |one: &&Record| !before.contains(&one.value()) && !after.contains(&one.value());
        let due = sites
            .inputs_of(group)
            .flat_map(|(_, input)| input.records.iter().filter(|one| sites.is_due(group, input, one)));
        let measured = m::MovedGroup {
            read_again: after.intersection(&before).count() as u64,
            skipped: (next == NEVER).then(|| due.filter(is_unread).count() as u64),
            unavailable_us: read_interruption(sites, failover, group, started..next),
            offsets: offsets.remove(&**id).unwrap_or_default(),
        };
        (id.to_string(), measured)
    });
    groups.collect()
}

/// Corrects the groups of a first cluster that was lost, whose checker has seen neither the loss nor a later failover.
pub fn end_groups_of_lost_site(sites: &SiteModel, measured: &mut super::Measurements) {
    let Some(loss) = sites.lost.get(&0) else { return };
    for (id, group) in &mut measured.groups {
        let has_moved = sites.groups_at.is_some() && sites.groups.contains_key(id.as_str());
        for stall in &mut group.stalls {
            stall.is_resolved = has_moved || stall.is_resolved && stall.to_us < loss.at.as_micros();
        }
    }
}
