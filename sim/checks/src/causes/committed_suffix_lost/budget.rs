//! The fault budget: which losses of committed records the configuration allows (docs/internals/rules.md).
//!
//! | clause | allows |
//! |---|---|
//! | unclean election, where it is enabled or requested | loss of what the new leader lacks |
//! | lossy crash of the last member of the ISR, without eligible leader replicas (KIP-966) | loss of what it had not synced |
//! | as many overlapping lossy crashes as `min.insync.replicas`, or as there are replicas | loss of what they had not synced |
//! | as many overlapping crashes, some of them harmless, with eligible leader replicas | loss of what the last known leader had not synced |
//! | lossy crash of a replica that has been eligible since that feature was disabled | loss of what it had not synced |
//! | in ZooKeeper mode, a lossy crash that the controller does not notice, or that an ISR expansion overtakes | loss of what the replica had not synced |
//! | in ZooKeeper mode, the last steps of a reassignment | loss of what a removed replica lacks |
//! | a replaced disk | as a power loss with nothing synced; for a voter, loss of committed metadata (P18) |
//! | a damaged batch, or a power loss while syncs did nothing | as a replaced disk, from the damage on |
//! | a larger `min.insync.replicas` that had not reached the leader | loss of what it committed under the old value |
//! | process crashes, pauses, partitions, disks that are slow, stalled, full or failing | nothing |
//!
//! A crash is *lossy* if a log loses records in it. Two crashes overlap until the first replica has
//! re-fetched what it lost. The controller cannot distinguish a lossy crash from a harmless one: after an
//! unclean shutdown or an unregistration, a broker is not eligible until it is back in the ISR. When a config
//! change clears the eligible leader replicas, as many crashes as the ISR had members are enough.

use broker::collections::sort_by_key;
use broker::ids::{NodeId, Offset};
use broker::time::Duration;
use plan::HostId;
use plan::trace::TraceEvent;
use state::{ContributingEvent, LogModel, LostTail, Model, UncleanShutdown};

use crate::causes::committed_suffix_lost::{CopyLimit, CrashPattern, LossReason, StorageFailure};

/// The shortest time between two disk losses that count as one after another. Source: ours.
const SUCCESSIVE: Duration = Duration::from_secs(1);

/// The reason why the configuration allows a loss of committed records, with the events that led to it.
#[derive(Debug, Clone)]
pub struct LossAllowance {
    pub reason: LossReason,
    pub responsible: Vec<ContributingEvent>,
}

/// Returns why the unclean election that was just committed may lose records, if it is enabled or an operator
/// has requested it.
pub fn unclean_election_allowance(
    event: &TraceEvent,
    log: &LogModel,
    model: &Model,
) -> Option<LossAllowance> {
    let topic = &log.id.partition.topic;
    let state = log.partition.as_ref()?;
    let leader = state.leader?;
    if !model.may_elect_unclean(topic) {
        return None;
    }
    let others =
        state.replicas.iter().filter(|node| **node != leader).filter_map(|node| model.host_of(*node));
    let mut responsible: Vec<ContributingEvent> =
        others.filter_map(|host| model.fault_at(host, u64::MAX)).collect();
    sort_by_key(&mut responsible, |fault| fault.event);
    responsible.dedup();
    let description = format!("unclean election: broker {leader} leads epoch {}", state.leader_epoch);
    responsible.push(ContributingEvent::event(event, description));
    let cannot_lead = |node: &&NodeId| {
        let replica = model.replica_on(log, **node);
        !model.is_serving(**node) || replica.is_some_and(|replica| replica.unclean_shutdown.is_some())
    };
    let copies = state.replicas.iter().filter(cannot_lead).count() + 1;
    let reason = if let Some(reason) = all_copies_destroyed(log, model) {
        reason
    } else if model.enables_unclean(topic) {
        LossReason::UncleanElection
    } else {
        LossReason::RequestedElection { log: model.index_of(&log.id)?, copies }
    };
    Some(LossAllowance { reason, responsible })
}

/// Returns the reason for a loss if every replica that had all committed records has lost its disk. An election then only
/// reveals the loss.
fn all_copies_destroyed(log: &LogModel, model: &Model) -> Option<LossReason> {
    let mut replicas = 0;
    for (host, replica) in &log.replicas {
        let is_complete = replica.chain.contains(&log.committed);
        let has_lost_records = replica.lost.is_some() || is_complete && replica.power_loss.is_some();
        if has_lost_records && has_new_disk(log, *host, model) {
            replicas += 1;
        } else if is_complete {
            return None;
        }
    }
    if replicas < log.copies.guaranteed.max(1) {
        return None;
    }
    let crashes = CrashPattern::Copies { log: model.index_of(&log.id)?, failed: replicas };
    Some(LossReason::AllCopies {
        copies: copies(log, model),
        replicas,
        failure: StorageFailure::Disk,
        crashes,
    })
}

/// Returns the reason, other than an unclean election, why the replica on `host` may lack the committed
/// record at `from`.
pub fn replica_allowance(log: &LogModel, host: HostId, from: Offset, model: &Model) -> Option<LossAllowance> {
    let raised = || {
        let commit = log.copies.committed_under_old_min_isr.clone()?;
        let is_changed = model.has_changed_min_isr(&log.id.partition.topic);
        let reason = if is_changed { LossReason::MinIsrRaised } else { LossReason::LowerMinIsrOnLeader };
        Some(LossAllowance { reason, responsible: vec![commit] })
    };
    let released = || {
        let since = log.committed_without.get(&host)?.clone();
        Some(LossAllowance { reason: LossReason::Released, responsible: vec![since] })
    };
    crash_allowance(log, host, from, model).or_else(raised).or_else(released)
}

/// The replicas that do not count as copies of one record.
#[derive(Default)]
struct Crashes {
    /// The replicas that lost the record.
    lossy: Vec<(HostId, ContributingEvent)>,
    /// The replicas that the controller must assume to have lost the record.
    unclean: Vec<(HostId, ContributingEvent)>,
    has_unregistered: bool,
}

impl Crashes {
    fn of(log: &LogModel, offset: Offset, model: &Model) -> Crashes {
        let mut crashes = Crashes::default();
        for (&host, replica) in &log.replicas {
            let name = || model.name(host);
            if let Some(&LostTail { from, to, event, at, .. }) =
                replica.lost.as_ref().filter(|lost| lost.contains(offset))
            {
                let medium = if has_new_disk(log, host, model) { "disk" } else { "power" };
                let description = format!("{} lost offsets {from}..{to} in a {medium} loss", name());
                crashes.lossy.push((host, ContributingEvent::at(event, at, description)));
            } else if let Some(UncleanShutdown { event, at, is_unregistered }) = replica.unclean_shutdown {
                crashes.has_unregistered |= is_unregistered;
                let reason = if is_unregistered { "its unregistration" } else { "an unclean shutdown" };
                let description = format!("{} is not eligible for leadership after {reason}", name());
                crashes.unclean.push((host, ContributingEvent::at(event, at, description)));
            }
        }
        crashes
    }
}

fn crash_allowance(log: &LogModel, host: HostId, from: Offset, model: &Model) -> Option<LossAllowance> {
    let loss = log.replica(host)?.lost.as_ref().filter(|lost| lost.contains(from))?;
    let node = model.node_of(host)?;
    let has_elr = model.cluster().has_elr();
    let Crashes { mut lossy, unclean, has_unregistered } = Crashes::of(log, from, model);
    // No replica was in sync or eligible, so the last known leader leads again (KIP-966).
    let is_last_resort = log.unclean_election.as_ref().is_some_and(|election| election.leader == node);
    let damaged = lossy.iter().filter(|(host, _)| is_damaged(log, *host)).count();
    let disks = lossy.iter().filter(|(host, _)| has_new_disk(log, *host, model)).count();
    let failed = lossy.len() + unclean.len() * usize::from(is_last_resort);
    let crashes = match (damaged, disks) {
        (0, 0) => CrashPattern::Unsynced,
        (2.., _) => CrashPattern::UnreliableDisks,
        (0, _) if disks == lossy.len() && were_disks_replaced_in_turn(log, model) => {
            CrashPattern::WipedInTurn
        }
        _ => {
            if log.copies.elr_cleared_by.is_some() {
                CrashPattern::ClearedElr
            } else if is_reduced(log, model) {
                CrashPattern::Reduced { failed }
            } else {
                CrashPattern::Copies { log: model.index_of(&log.id)?, failed }
            }
        }
    };
    let reason = if !has_elr && loss.is_last_in_sync.unwrap_or_else(|| log.is_last_candidate(node)) {
        LossReason::LastInSync { has_lost_disk: has_new_disk(log, host, model), crashes }
    } else if lossy.len() >= log.copies.guaranteed || log.copies.stale_elr.contains(&node) {
        let medium = if damaged > 0 {
            StorageFailure::SyncedData
        } else {
            match disks {
                0 => StorageFailure::Power,
                all if all == lossy.len() => StorageFailure::Disk,
                _ => StorageFailure::DiskOrPower,
            }
        };
        // A replica that failed in the same way counts too, even if it has not started yet.
        let unopened = log.replicas.iter().filter(|(host, replica)| {
            replica.is_disk_replaced == (disks > 0)
                && replica.power_loss.is_some()
                && lossy.iter().all(|(counted, _)| counted != *host)
        });
        let replicas = lossy.len() + unopened.count();
        LossReason::AllCopies { copies: copies(log, model), replicas, failure: medium, crashes }
    } else if has_elr && is_last_resort && lossy.len() + unclean.len() >= log.copies.guaranteed {
        lossy.extend(unclean);
        let failure = if is_damaged(log, host) {
            StorageFailure::SyncedData
        } else if has_new_disk(log, host, model) {
            StorageFailure::Disk
        } else {
            StorageFailure::Power
        };
        LossReason::LastKnownLeader { has_unregistered, failure, crashes }
    } else {
        LossReason::Unnoticed { restart: model.unnoticed_restart(log, host)?, crashes }
    };
    let reason = if_no_disk_is_left(log, crashes, model).unwrap_or(reason);
    let with_fault = |(host, crash): (HostId, ContributingEvent)| {
        model.fault_at(host, crash.event).into_iter().chain([crash])
    };
    let mut responsible: Vec<ContributingEvent> = lossy.into_iter().flat_map(with_fault).collect();
    sort_by_key(&mut responsible, |step| step.event);
    Some(LossAllowance { reason, responsible })
}

/// Returns the plainer reason for an allowed loss if the partition has several replicas, and each has a new disk.
fn if_no_disk_is_left(log: &LogModel, crashes: CrashPattern, model: &Model) -> Option<LossReason> {
    let replicas = &log.partition.as_ref()?.replicas;
    let is_emptied = |host| {
        log.replica(host).is_some_and(|replica| replica.lost.is_some() || replica.power_loss.is_some())
            && has_new_disk(log, host, model)
    };
    if replicas.len() > 1 && replicas.iter().all(|node| model.host_of(*node).is_some_and(is_emptied)) {
        Some(LossReason::AllCopies {
            copies: CopyLimit::NoneLeft,
            replicas: replicas.len(),
            failure: StorageFailure::Disk,
            crashes,
        })
    } else {
        None
    }
}

/// Returns whether a replica lost its disk while another had not copied the log to its own new disk yet.
fn were_disks_replaced_in_turn(log: &LogModel, model: &Model) -> bool {
    let replaced = log.replicas.iter().filter(|(host, _)| has_new_disk(log, **host, model));
    let times: Vec<_> = replaced
        .filter_map(|(_, replica)| {
            replica.power_loss.map(|(_, at)| at).or(replica.lost.as_ref().map(|lost| lost.at))
        })
        .collect();
    times.iter().min().zip(times.iter().max()).is_some_and(|(first, last)| *last - *first >= SUCCESSIVE)
}

fn copies(log: &LogModel, model: &Model) -> CopyLimit {
    match log.copies.elr_cleared_by {
        Some(setting) => CopyLimit::ClearedBy(setting),
        None if is_reduced(log, model) => CopyLimit::Reassigned(log.copies.guaranteed),
        None => CopyLimit::Required(log.copies.guaranteed),
    }
}

/// Returns whether a reassignment left fewer replicas than both the original replication factor and
/// `min.insync.replicas`.
fn is_reduced(log: &LogModel, model: &Model) -> bool {
    let Some(partition) = &log.partition else { return false };
    let Some(topic) = model.config().plan.topic(&log.id.partition.topic) else { return false };
    let replicas = partition.replicas.len();
    let wanted = usize::try_from(partition.min_isr).unwrap_or(0);
    replicas < wanted
        && replicas < topic.replication_factor as usize
        && !model.is_auto_created(&log.id.partition.topic)
}

fn is_damaged(log: &LogModel, host: HostId) -> bool {
    log.replica(host).is_some_and(|replica| replica.is_damaged)
}

fn has_new_disk(log: &LogModel, host: HostId, model: &Model) -> bool {
    model.was_disk_replaced(host) || log.replica(host).is_some_and(|replica| replica.was_wiped)
}
