//! What flows have copied and translated, and what was missing when a site was lost or a failover began.

use std::collections::BTreeMap;

use broker::time::Instant;
use broker::wire::ErrorCode;
use checks::Measurements;
use checks::measure::mirrors::durable;
use plan::history::{HistoryEvent, MirrorEvent};
use plan::trace::EventData;
use reports::model as m;
use reports::model::{ConfigDifference, MirrorLag, Mirroring, TranslatedOffset};
use state::sites::{CopiedPartition, Flow, Record, SiteFailover, SiteModel};

/// Adds what no limit needs to the measurements across clusters.
pub fn add_details(sites: &SiteModel, measured: &mut Mirroring) {
    let lost = sites.lost.iter().map(|(cluster, loss)| {
        let is_only = |copied: &CopiedPartition| {
            copied.flow == sites.flows_of(copied.cluster, &copied.partition).next()
        };
        let only_here = durable(sites, |partition| partition.cluster == *cluster && is_only(partition));
        let copied = sites.copied_by(|flow| {
            flow.planned.from == *cluster
                && sites.lost.get(&flow.planned.to).is_none_or(|other| other.at > loss.at)
        });
        let recovery_point = lag(only_here.filter(|record| !copied.contains(&record.value())), loss.at);
        m::LostSite { cluster: sites.name(*cluster).to_owned(), t_us: loss.at.0, recovery_point }
    });
    measured.lost_sites = lost.collect();
    for (index, flow) in measured.flows.iter_mut().enumerate() {
        add_to_flow(sites, index, flow);
    }
    for (index, failover) in measured.failovers.iter_mut().enumerate() {
        add_to_failover(sites, index, failover);
    }
}

/// Returns the number of these records, and the age of the oldest at a time.
fn lag<'a>(records: impl Iterator<Item = &'a Record>, at: Instant) -> MirrorLag {
    let ages = records.filter_map(|record| Some(at.0.saturating_sub(record.waiting_since?.0)));
    ages.fold(MirrorLag::default(), |lag, age| MirrorLag {
        records: lag.records + 1,
        age_us: lag.age_us.max(age),
    })
}

fn add_to_flow(sites: &SiteModel, index: usize, measured: &mut m::MirrorFlow) {
    let flow = &sites.flows[index];
    let records =
        || sites.copied.iter().filter(|copied| copied.flow == Some(index)).flat_map(|copied| &copied.records);
    let passes = flow.partitions.values().flat_map(|partition| &partition.passes);
    let mut errors: Vec<_> =
        passes.filter_map(|pass| Some(pass.failure.as_ref()?.1.description.clone())).collect();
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
    let mut offsets = translations(sites, index, Instant::NEVER);
    let has_moved = |group: &str| sites.groups_at.is_some() && sites.groups.contains_key(group);
    offsets.retain(|group, _| !has_moved(group) && !sites.is_lost(flow.planned.to));
    measured.copied = records().filter(|record| !record.copies.is_empty()).count() as u64;
    measured.duplicates = records()
        .map(|record| record.copies.len().saturating_sub(1 + record.other_offsets.len()) as u64)
        .sum();
    measured.offsets = offsets;
    measured.config_differences = config_differences(sites, flow);
    measured.errors = errors;
}

/// Returns the offsets of each group on the source of a flow, with those on the target.
fn translations(sites: &SiteModel, index: usize, at: Instant) -> BTreeMap<String, Vec<TranslatedOffset>> {
    let flow = &sites.flows[index];
    let mut all = BTreeMap::<_, Vec<_>>::new();
    let delivered: BTreeMap<_, _> =
        sites.groups.iter().map(|(id, group)| (id, group.delivered(..=at))).collect();
    for (cluster, group, partition) in sites.commits.keys() {
        let Some(committed) = sites.offset_at(*cluster, group, partition, at) else { continue };
        let is_own = |copied: &&CopiedPartition| {
            (copied.flow, copied.cluster, &copied.partition) == (Some(index), *cluster, partition)
        };
        let Some((copied, copy)) = sites.copied.iter().find(is_own).zip(flow.copy_of(partition)) else {
            continue;
        };
        let translated = sites.offset_at(flow.planned.to, group, &copy, at);
        let is_repeated = |record: &&Record| {
            (record.offset < committed
                || delivered.get(group).is_some_and(|all| all.contains(&record.value())))
                && translated.is_some()
                && record.copies.last().copied() >= translated
        };
        all.entry(group.to_string()).or_default().push(TranslatedOffset {
            partition: partition.to_string(),
            committed: m::Offset(committed),
            translated: translated.map(m::Offset),
            reason: if translated.is_none() {
                Some(sites.why_no_offset(flow, group, partition, at).to_string())
            } else {
                None
            },
            repeats: copied.records.iter().filter(is_repeated).count() as u64,
        });
    }
    all
}

fn config_differences(sites: &SiteModel, flow: &Flow) -> Vec<ConfigDifference> {
    let mut all = Vec::new();
    for (topic, copy) in flow
        .topics
        .iter()
        .filter(|(topic, _)| flow.partitions.keys().any(|partition| partition.topic == **topic))
    {
        let configs = |cluster, name: &str| sites.configs.get(&(cluster, name.to_owned()));
        let Some((source, target)) = configs(flow.planned.from, topic).zip(configs(flow.planned.to, copy))
        else {
            continue;
        };
        for name in source
            .current
            .keys()
            .chain(target.current.keys())
            .chain(target.deleted.keys())
            .collect::<std::collections::BTreeSet<_>>()
        {
            let [source, target, deleted] =
                [&source.current, &target.current, &target.deleted].map(|values| values.get(name).cloned());
            let deleted = if target.is_none() { deleted } else { None };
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
        let is_listed = |name| all.iter().any(|listed| *listed.topic == **copy && listed.name == name);
        if let Some(retention) =
            sites.shorter_retention(flow, topic).filter(|retention| !is_listed(retention.name))
        {
            let [source, target] = [retention.source, retention.copy].map(|value| Some(value.to_string()));
            let topic = copy.to_string();
            let name = retention.name.to_owned();
            all.push(ConfigDifference { topic, name, source, target, deleted: None });
        }
    }
    all
}

fn add_to_failover(sites: &SiteModel, index: usize, measured: &mut m::SiteFailover) {
    let SiteFailover { action, from, began, producers_started, groups_started, .. } = &sites.failovers[index];
    let to = sites.sites.index_of(&action.to);
    let flow = sites.flows.iter().position(|flow| (flow.planned.from, flow.planned.to) == (*from, to));
    let switched = producers_started.or(*groups_started).unwrap_or(began.at);
    let is_missing = |record: &&Record| {
        let was_acknowledged = record.acked_at <= Some(switched);
        let had_copy_lost_later = record.lost_copies.iter().any(|held| held.contains(&switched));
        let was_uncopied = record.copies.is_empty() || record.copied_at > Some(switched);
        was_acknowledged && !had_copy_lost_later && (was_uncopied || record.has_expired_by(switched))
    };
    let flow_of = |copied: &CopiedPartition| {
        sites.flows_of(*from, &copied.partition).find(|flow_index| Some(*flow_index) == flow)
    };
    let missing =
        durable(sites, |copied| (copied.cluster, copied.flow) == (*from, flow_of(copied))).filter(is_missing);
    measured.recovery_point =
        lag(missing, sites.lost.get(from).map_or(switched, |loss| loss.at.min(switched)));
    add_to_groups(sites, index, flow, measured);
}

fn add_to_groups(sites: &SiteModel, index: usize, flow: Option<usize>, moved: &mut m::SiteFailover) {
    let failover = &sites.failovers[index];
    let Some(started) = failover.groups_started else { return };
    let next =
        sites.failovers[index + 1..].iter().find_map(|later| later.groups_started).unwrap_or(Instant::NEVER);
    let mut offsets = flow.map(|flow| translations(sites, flow, started)).unwrap_or_default();
    for (id, group) in &sites.groups {
        let before = group.delivered(..=started);
        let after = group.delivered(Instant(started.0 + 1)..=next);
        let is_unread =
            |record: &&Record| !before.contains(&record.value()) && !after.contains(&record.value());
        let due = sites
            .inputs_of(group)
            .flat_map(|(_, input)| input.records.iter().filter(|record| sites.is_due(group, input, record)));
        let measured = moved.groups.entry(id.to_string()).or_default();
        measured.read_again = after.intersection(&before).count() as u64;
        measured.skipped = (next == Instant::NEVER).then(|| due.filter(is_unread).count() as u64);
        measured.offsets = offsets.remove(&**id).unwrap_or_default();
    }
}

/// Corrects the groups of a first cluster that was lost, whose checker has seen neither the loss nor a later failover.
pub fn end_groups_of_lost_site(sites: &SiteModel, measured: &mut Measurements) {
    let Some(loss) = sites.lost.get(&0) else { return };
    for (id, group) in &mut measured.groups {
        let has_moved = sites.groups_at.is_some() && sites.groups.contains_key(id.as_str());
        for stall in &mut group.stalls {
            stall.is_resolved = has_moved || stall.is_resolved && stall.to_us < loss.at.as_micros();
        }
    }
}
