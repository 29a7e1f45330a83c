//! Builds the timeline of a run: faults, elections, ISR changes and panics in chronological order.

use std::collections::BTreeSet;

use super::style::Tone;
use super::verdict::is_internal;
use super::{named_events, witness};
use crate::model::{Failover, Fault, IsrChange, Panic, Report};

/// One line of the timeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Entry {
    pub t_us: u64,
    /// The event id, which orders entries with the same time. Entries without one come last.
    pub event: Option<u64>,
    pub priority: Priority,
    /// The subject of the line: a node, a partition, `fault` or `operator`.
    pub node: String,
    pub description: String,
    pub tone: Tone,
}

/// The importance of an entry, lowest first. The lowest are omitted first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    IsrChange,
    ControllerElection,
    Election,
    Healing,
    Fault,
    /// An unclean election, an exit, or another event that has led to an anomaly.
    Evidence,
    /// The first fault of the run.
    FirstFault,
}

impl Entry {
    /// Returns the entry as one clause. A fault names its own targets.
    pub fn text(&self) -> String {
        match self.node.as_str() {
            "fault" | "world" | "" => self.description.clone(),
            node => format!("{node}: {}", self.description),
        }
    }
}

/// Returns the `limit` most important entries in chronological order, and the number omitted.
///
/// Events that appear in the witness of a violation are not repeated.
pub(crate) fn entries(report: &Report, limit: usize) -> (Vec<Entry>, usize) {
    let in_witnesses = witness::event_ids(report);
    let mut entries = cluster_events(report);
    entries.extend(panics(report));
    named_events::add(report, &mut entries);
    entries.retain(|entry| entry.event.is_none_or(|event| !in_witnesses.contains(&event)));
    entries.sort_by_key(|entry| (entry.t_us, entry.event.unwrap_or(u64::MAX)));
    if let Some(fault) = report.faults.first()
        && let Some(first) = entries.iter_mut().find(|entry| entry.event == Some(fault.event))
    {
        first.priority = Priority::FirstFault;
    }
    let mut entries = merged(entries);
    let omitted = truncate(&mut entries, limit);
    (entries, omitted)
}

/// The window, in microseconds, within which identical changes to several partitions share a line.
const SAME_TIME: u64 = 1_000_000;

/// The number of partitions that share a line, and how many of them belong to internal topics.
struct PartitionCount {
    all: usize,
    internal: usize,
}

/// Merges the changes of one partition in one metadata commit, then identical changes to several partitions.
fn merged(entries: Vec<Entry>) -> Vec<Entry> {
    let mut changes: Vec<Entry> = Vec::new();
    for entry in entries {
        match changes.last_mut() {
            Some(last) if last.event.is_some() && (last.event, &last.node) == (entry.event, &entry.node) => {
                last.description.push_str(&format!(", {}", entry.description));
                last.priority = last.priority.max(entry.priority);
            }
            _ => changes.push(entry),
        }
    }
    let mut out: Vec<(Entry, PartitionCount)> = Vec::new();
    for entry in changes {
        let is_same = |(known, _): &&mut (Entry, PartitionCount)| {
            matches!(known.priority, Priority::IsrChange | Priority::Election)
                && known.priority == entry.priority
                && (known.description == entry.description || entry.priority == Priority::Election)
        };
        let internal = usize::from(is_internal(&entry.node));
        let mut recent = out.iter_mut().rev().take_while(|(known, _)| known.t_us + SAME_TIME >= entry.t_us);
        match recent.find(is_same) {
            Some((known, count)) => {
                if known.description != entry.description {
                    known.description = "new leaders".to_owned();
                }
                count.all += 1;
                count.internal += internal;
            }
            None => out.push((entry, PartitionCount { all: 1, internal })),
        }
    }
    let named = |(entry, PartitionCount { all, internal }): (Entry, PartitionCount)| {
        if all == 1 {
            return entry;
        }
        let internal = if internal == 0 { String::new() } else { format!(" ({internal} internal)") };
        Entry { node: format!("{all} partitions{internal}"), ..entry }
    };
    out.into_iter().map(named).collect()
}

/// Drops entries until `limit` remain, lowest priority and latest first. Returns the
/// number dropped.
fn truncate(entries: &mut Vec<Entry>, limit: usize) -> usize {
    let excess = entries.len().saturating_sub(limit);
    let mut by_priority: Vec<usize> = (0..entries.len()).collect();
    by_priority.sort_by_key(|index| (entries[*index].priority, usize::MAX - index));
    let dropped: BTreeSet<usize> = by_priority.into_iter().take(excess).collect();
    let mut index = 0;
    entries.retain(|_| {
        index += 1;
        !dropped.contains(&(index - 1))
    });
    excess
}

/// Returns an entry for each panic.
fn panics(report: &Report) -> Vec<Entry> {
    let entry = |panic: &Panic| Entry {
        t_us: panic.t_us,
        event: Some(panic.event),
        priority: Priority::Evidence,
        node: panic.node.clone(),
        description: format!("PANIC {}", panic.message),
        tone: Tone::Bad,
    };
    report.panics.iter().map(entry).collect()
}

/// Returns the entries for faults, elections and ISR changes.
fn cluster_events(report: &Report) -> Vec<Entry> {
    let mut entries: Vec<Entry> = report.faults.iter().flat_map(of_fault).collect();
    // A `restart` fault has its own line, so omit the end of the crash or shutdown at the same time.
    let restarts: BTreeSet<u64> =
        report.faults.iter().filter(|fault| fault.kind == "restart").map(|fault| fault.fired_at_us).collect();
    entries.retain(|entry| entry.priority != Priority::Healing || !restarts.contains(&entry.t_us));
    // Skip the initial controller election.
    // Each of several clusters has a first election.
    let start = report.mirroring.as_ref().and(report.time.phases.first()).map_or(0, |phase| phase.end_us);
    let elections = report.elections.controller.iter().skip(1).filter(|election| election.t_us >= start);
    entries.extend(elections.map(|election| Entry {
        t_us: election.t_us,
        event: election.event,
        priority: Priority::ControllerElection,
        node: election.node.clone(),
        description: format!("becomes the active controller, epoch {}", election.epoch),
        tone: Tone::Plain,
    }));
    entries.extend(report.failovers.iter().filter_map(of_failover));
    entries.extend(report.isr_changes.iter().map(|change| Entry {
        t_us: change.t_us,
        event: change.event,
        priority: Priority::IsrChange,
        node: change.partition.clone(),
        description: format!("ISR {} -> {} ({})", ids(&change.from), ids(&change.to), isr_reason(change)),
        tone: Tone::Plain,
    }));
    entries
}

/// Returns the reason for an ISR change, with the brokers that were fenced.
fn isr_reason(change: &IsrChange) -> String {
    let removed: Vec<String> =
        change.from.iter().filter(|id| !change.to.contains(id)).map(i32::to_string).collect();
    match (change.reason.as_str(), &removed[..]) {
        ("fenced", [broker]) => format!("broker {broker} fenced"),
        ("fenced", [_, ..]) => format!("brokers {} fenced", removed.join(", ")),
        ("session expired", [broker]) => format!("session of broker {broker} expired"),
        (reason, _) => reason.to_owned(),
    }
}

/// The fault types that are operator actions, and are labelled `operator` instead of `fault`.
const OPERATORS: [&str; 12] = [
    "failover",
    "znode",
    "backup_zookeeper",
    "restore_zookeeper",
    "admin",
    "alter",
    "elect",
    "move_leader",
    "reassign",
    "restart",
    "rolling_restart",
    "shutdown",
];

/// Describes the end of a fault.
fn end_of(fault: &Fault) -> &'static str {
    let (singular, several) = match fault.kind.as_str() {
        "crash" | "shutdown" => ("restarts", "restart"),
        // An unregistered broker registers again only after a restart.
        "admin" => ("restarts and registers again", "restart and register again"),
        "pause" => ("resumes", "resume"),
        "partition" | "partition_sites" => return "network partition healed",
        "hold" => return "delayed messages delivered",
        "link" => return "network links back to normal",
        "metadata_lag" => return "metadata updates resume",
        "fence" => return "broker heartbeats resume",
        "disk" => return "disk fault ends",
        "object_store" => return "object store recovers",
        "clock" => return "clock fault ends",
        "rolling_restart" => return "rolling restart ends",
        _ => return "fault ends",
    };
    if fault.targets.len() > 1 { several } else { singular }
}

/// Returns an entry for the start of a fault, and one for its end if it ended.
fn of_fault(fault: &Fault) -> Vec<Entry> {
    let node = if OPERATORS.contains(&fault.kind.as_str()) { "operator" } else { "fault" };
    let description = match &fault.refused {
        Some(error) => format!("{}: refused with {error}", fault.description),
        None => fault.description.clone(),
    };
    let mut entries = vec![Entry {
        t_us: fault.fired_at_us,
        event: Some(fault.event),
        priority: Priority::Fault,
        node: node.to_owned(),
        description,
        tone: Tone::Warning,
    }];
    entries.extend(fault.healed_at_us.map(|t_us| Entry {
        t_us,
        event: None,
        priority: Priority::Healing,
        node: super::operations::list(&Vec::from_iter(fault.targets.iter().map(String::as_str))),
        description: end_of(fault).to_owned(),
        tone: Tone::Plain,
    }));
    entries
}

/// Returns the entry for the election that ended a failover, if there was one.
fn of_failover(failover: &Failover) -> Option<Entry> {
    let t_us = failover.elected_us?;
    let broker = |id: Option<i32>| id.map_or_else(|| "none".to_owned(), |id| id.to_string());
    let leaders = format!("{} -> {}", broker(failover.old_leader), broker(failover.new_leader));
    let (description, priority, tone) = if failover.unclean {
        (format!("UNCLEAN leader {leaders}"), Priority::Evidence, Tone::Bad)
    } else {
        (format!("leader {leaders}"), Priority::Election, Tone::Plain)
    };
    Some(Entry { t_us, event: failover.event, priority, node: failover.partition.clone(), description, tone })
}

/// Formats node ids as `[0,1,2]`.
pub(super) fn ids(ids: &[i32]) -> String {
    let ids: Vec<String> = ids.iter().map(i32::to_string).collect();
    format!("[{}]", ids.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(t_us: u64, priority: Priority) -> Entry {
        Entry {
            t_us,
            event: None,
            priority,
            node: String::new(),
            description: String::new(),
            tone: Tone::Plain,
        }
    }

    #[test]
    fn the_lowest_priority_is_omitted_first() {
        let mut entries = vec![
            entry(1, Priority::IsrChange),
            entry(2, Priority::Evidence),
            entry(3, Priority::IsrChange),
            entry(4, Priority::Fault),
        ];
        assert_eq!(truncate(&mut entries, 3), 1);
        let times: Vec<u64> = entries.iter().map(|entry| entry.t_us).collect();
        assert_eq!(times, [1, 2, 4]);
        assert_eq!(truncate(&mut entries, 1), 2);
        assert_eq!(entries[0].priority, Priority::Evidence);
        assert_eq!(truncate(&mut entries, 9), 0);
    }
}
