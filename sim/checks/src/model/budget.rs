//! The fault budget: which losses the configuration allows, and who is responsible (docs/rules.md).
//!
//! | clause | allows |
//! |---|---|
//! | unclean election, where the topic enables it | loss of what the new leader lacks |
//! | lossy crash of the last member of the ISR, without eligible leader replicas (KIP-966) | loss of what it had not synced |
//! | as many overlapping lossy crashes as `min.insync.replicas`, or as there are replicas | loss of what they had not synced |
//! | the same with crashes that lost nothing among them, with eligible leader replicas | loss of what the last known leader had not synced |
//! | a replaced disk | as a power loss that had synced nothing; of a voter: loss of committed metadata (P18) |
//! | a damaged batch, a power loss while syncs did nothing | as a replaced disk, from the damage on |
//! | a larger `min.insync.replicas` of which the leader had not heard | loss of what it committed by the old one |
//! | process crashes, pauses, partitions, disks that are slow, stalled, full or failing | nothing |
//!
//! *Lossy* is a crash that costs a log records: a power loss, a replaced disk, a disk that had not synced what it said.
//! Two overlap as long as the first one has not fetched again what it lost. With eligible leader replicas the last member
//! leaves the ISR like everybody else, and whoever comes back without its tail is not eligible: one crash takes nothing.
//! But the controller cannot tell a crash that lost something from one that did not: whoever ends without an orderly shutdown
//! is not eligible until it is back in the ISR, and whoever was unregistered neither. Two such crashes overlap as long as neither is.
//! When a changed setting makes the controller forget who was eligible, as many are enough as there were members of the ISR.
//!
//! What `acks` 0 and 1 allow is decided by the check that follows acknowledgements.

use broker::collections::sort_by_key;
use broker::ids::{NodeId, Offset};
use engine::plan::{HostId, KeptBy};

use super::{LogModel, Lost, Mistrust, Permit};
use crate::{Model, Responsible};

/// May the replica on `host` lack committed records of `[from, to)`? `None`: nothing allows it.
pub fn permit(model: &Model, log: usize, host: HostId, from: Offset) -> Option<Permit> {
    let state = model.log(log);
    if state.id.is_metadata() {
        // Synced before it is promised: no number of power losses may take it (docs/rules.md).
        return by_wiped_voter(model, log);
    }
    let by_crash = by_unclean_election(model, log).or_else(|| by_power_loss(model, log, host, from));
    by_crash.or_else(|| state.committed_early.clone())
}

fn by_unclean_election(model: &Model, log: usize) -> Option<Permit> {
    let state = model.log(log);
    let unclean = state.unclean.as_ref()?;
    if !model.allows_unclean(&state.id.partition.topic) {
        return None;
    }
    let members = state.partition.iter().flat_map(|partition| partition.replicas.iter().copied());
    let mut responsible = faults_of(model, members.filter(|member| *member != unclean.leader));
    responsible.push(Responsible {
        fault: None,
        event: unclean.event,
        at: unclean.at,
        what: format!("unclean election: broker {} leads epoch {}", unclean.leader, unclean.epoch),
    });
    let (reason, prevented_by) = match model.enables_unclean(&state.id.partition.topic) {
        true => {
            ("unclean.leader.election.enable=true", Some("unclean.leader.election.enable=false".to_owned()))
        }
        false => ("an unclean election by request", None),
    };
    Some(Permit { reason: reason.to_owned(), prevented_by, responsible })
}

fn by_power_loss(model: &Model, log: usize, host: HostId, from: Offset) -> Option<Permit> {
    let state = model.log(log);
    let has_lost = |lost: &&Lost| lost.from <= from && from < lost.to;
    let own = state.replica(host)?.lost.as_ref().filter(has_lost)?;
    let partition = state.partition.as_ref()?;
    let node = model.node_of(host)?;
    let is_alone = partition.isr == [node];
    let needed = state.copies;
    let (mut lossy, mut mistrusted, mut has_unregistered) = (Vec::new(), Vec::new(), false);
    for (host, replica) in &state.replicas {
        let host = *host;
        match (replica.lost.as_ref().filter(has_lost), replica.mistrust) {
            (Some(lost), _) => lossy.push(lost_words(model, state, host, lost)),
            (None, Some(Mistrust { event, at, is_unregistered })) => {
                has_unregistered |= is_unregistered;
                let why = if is_unregistered { "its unregistration" } else { "an unclean shutdown" };
                let what = format!("{} is not trusted after {why}", model.name(host));
                mistrusted.push((host, Responsible { fault: None, event, at, what }));
            }
            (None, None) => {}
        }
    }
    // Nobody was in sync or eligible any more: the last known leader leads again, whatever it lost (KIP-966).
    let is_last_resort = state.unclean.as_ref().is_some_and(|unclean| unclean.leader == node);
    let is_damaged = |host: &HostId| state.replica(*host).is_some_and(|replica| replica.is_damaged);
    let has_lost_disk = lossy.iter().any(|(host, _)| has_new_disk(model, state, *host) || is_damaged(host));
    // With eligible leader replicas the last member of the ISR is not kept in it, and need not lead (KIP-966).
    let reason = if !model.cluster().has_elr() && own.is_last_in_sync.unwrap_or(is_alone) {
        match has_new_disk(model, state, host) {
            true => "the last in-sync replica lost its disk".to_owned(),
            false => "power loss of the last in-sync replica".to_owned(),
        }
    } else if lossy.len() >= needed {
        let enough = match (state.forgotten_by, needed) {
            (Some(setting), _) => format!("{setting} changed while replicas were out of sync"),
            (None, 1) if is_reduced(model, state) => "a reassignment left 1 copy".to_owned(),
            (None, _) if is_reduced(model, state) => format!("a reassignment left {needed} copies"),
            (None, 1) => "1 copy was enough for acks=all".to_owned(),
            (None, _) => format!("{needed} copies were enough for acks=all"),
        };
        let disks = lossy.iter().filter(|(host, _)| has_new_disk(model, state, *host)).count();
        let what = match (disks, lossy.len() - disks) {
            _ if lossy.iter().any(|(host, _)| is_damaged(host)) => {
                "power, with a disk that lost what was synced"
            }
            (_, 0) => "disk",
            (0, _) => "power",
            _ => "disk or power",
        };
        let who = match lossy.len() {
            1 => "1 replica lost its".to_owned(),
            many => format!("{many} replicas lost their"),
        };
        format!("{enough}, and {who} {what}")
    } else if model.cluster().has_elr() && is_last_resort && lossy.len() + mistrusted.len() >= needed {
        lossy.append(&mut mistrusted);
        let deeds =
            if has_unregistered { "unclean shutdowns and unregistrations" } else { "unclean shutdowns" };
        let lost = if is_damaged(&host) { "a disk that lost what was synced" } else { "lost something" };
        format!("as many {deeds} as min.insync.replicas, and the last known leader had {lost}")
    } else {
        return None;
    };
    let prevented_by = match lossy.iter().filter(|(host, _)| is_damaged(host)).count() > 1 {
        true => "flush.messages=1 on disks that keep what is synced".to_owned(),
        // Who is not trusted is as good as gone: the last known leader leads instead.
        false => what_prevents(
            model,
            state,
            lossy.len() + mistrusted.len() * usize::from(is_last_resort) + 1,
            has_lost_disk,
        ),
    };
    let mut responsible = Vec::new();
    for (host, exit) in lossy {
        responsible.extend(model.fault_at(host, exit.event));
        responsible.push(exit);
    }
    sort_by_key(&mut responsible, |cause| cause.event);
    Some(Permit { reason, prevented_by: Some(prevented_by), responsible })
}

/// What is synced before it is acknowledged outlives the power, but not the disk: one more must have it.
fn what_prevents(model: &Model, log: &LogModel, copies: usize, has_lost_disk: bool) -> String {
    let KeptBy { factor, min_isr } = KeptBy::of(&log.id.partition.topic);
    let replicas = log.partition.as_ref().map_or(0, |partition| partition.replicas.len());
    match has_lost_disk {
        false => "flush.messages=1".to_owned(),
        true if log.forgotten_by.is_some() => "changing it later".to_owned(),
        true if !model.cluster().has_elr() => {
            format!("eligible.leader.replicas.version=1 with {min_isr}={copies}")
        }
        true if is_reduced(model, log) => format!("a reassignment to {} replicas", copies + 1),
        true if copies <= replicas => format!("{min_isr}={copies}"),
        true if copies < model.broker_count() => format!("{factor}={} with {min_isr}={copies}", copies + 1),
        true => format!("{factor}={} with {min_isr}={copies} on more brokers", copies + 1),
    }
}

/// Did an operator leave a partition fewer replicas than it had, and than `min.insync.replicas` asks for?
fn is_reduced(model: &Model, log: &LogModel) -> bool {
    let Some(partition) = &log.partition else { return false };
    let Some(topic) = model.config().topics.get(&*log.id.partition.topic) else { return false };
    let (replicas, wanted) = (partition.replicas.len(), usize::try_from(partition.min_isr).unwrap_or(0));
    replicas < wanted && replicas < topic.replication_factor as usize
}

fn has_new_disk(model: &Model, log: &LogModel, host: HostId) -> bool {
    model.lost_disk(host) || log.replica(host).is_some_and(|replica| replica.was_wiped)
}

fn lost_words(model: &Model, log: &LogModel, host: HostId, lost: &Lost) -> (HostId, Responsible) {
    let with = if has_new_disk(model, log, host) { "disk" } else { "power" };
    let what = format!("{} lost offsets {}..{} with its {with}", model.name(host), lost.from, lost.to);
    (host, Responsible { fault: None, event: lost.event, at: lost.at, what })
}

/// A voter that forgot what it promised may help to elect a leader that lacks what was committed: Kafka wants such a voter
/// to be removed before its disk is replaced (KIP-853).
fn by_wiped_voter(model: &Model, log: usize) -> Option<Permit> {
    let has_forgotten = |host: &HostId| {
        let replica = model.log(log).replica(*host);
        let forgot = replica.is_some_and(|replica| replica.lost.is_some() || replica.power.is_some());
        forgot && model.lost_disk(*host)
    };
    let forgetful: Vec<HostId> = model.controllers().filter(has_forgotten).collect();
    let responsible: Vec<Responsible> =
        forgetful.iter().filter_map(|host| model.fault_at(*host, u64::MAX)).collect();
    let (lost, all) = (forgetful.len(), model.controllers().count());
    let reason = format!("new disks in {lost} of {all} controllers");
    let prevented_by = (all == 1).then(|| "a quorum of 3".to_owned());
    (!responsible.is_empty()).then_some(Permit { reason, prevented_by, responsible })
}

/// The last fault that named each of these nodes.
fn faults_of(model: &Model, nodes: impl Iterator<Item = NodeId>) -> Vec<Responsible> {
    let hosts = nodes.filter_map(|node| model.host_of(node));
    let mut faults: Vec<Responsible> = hosts.filter_map(|host| model.fault_at(host, u64::MAX)).collect();
    sort_by_key(&mut faults, |fault| fault.event);
    faults.dedup();
    faults
}
