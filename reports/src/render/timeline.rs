//! The moments that mattered, merged by time: faults, elections, ISR changes, panics.

use std::collections::BTreeSet;

use super::story;
use super::style::Tone;
use crate::model::{Failover, Fault, Panic, Report};

/// One line of the timeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Moment {
    pub t_us: u64,
    /// Orders moments of one time; unknown ids come last.
    pub event: Option<u64>,
    pub weight: Weight,
    /// The node, or what stands for it.
    pub node: String,
    pub what: String,
    pub tone: Tone,
}

/// How much a moment matters, least first: the order in which lines are left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Weight {
    IsrChange,
    Healing,
    Election,
    Fault,
    Unclean,
    Evidence,
}

/// All moments of a report in order of time, at most `limit`, and how many were left out.
///
/// What the story of a violation tells is not told again.
pub(crate) fn of(report: &Report, limit: usize) -> (Vec<Moment>, usize) {
    let told = story::told(report);
    let mut moments = general(report);
    moments.extend(panics(report));
    moments.retain(|moment| moment.event.is_none_or(|event| !told.contains(&event)));
    moments.sort_by_key(|moment| (moment.t_us, moment.event.unwrap_or(u64::MAX)));
    let mut moments = together(moments);
    let omitted = leave_out(&mut moments, limit);
    (moments, omitted)
}

/// Partitions that share a fate within this time share a line, in microseconds.
const SAME_TIME: u64 = 1_000_000;

/// What one commit changes of a partition is one moment, and so is what happens to several partitions at once.
fn together(moments: Vec<Moment>) -> Vec<Moment> {
    let mut changes: Vec<Moment> = Vec::new();
    for moment in moments {
        match changes.last_mut() {
            Some(last)
                if last.event.is_some() && (last.event, &last.node) == (moment.event, &moment.node) =>
            {
                last.what.push_str(&format!(", {}", moment.what));
                last.weight = last.weight.max(moment.weight);
            }
            _ => changes.push(moment),
        }
    }
    let mut out: Vec<(Moment, usize)> = Vec::new();
    for moment in changes {
        let is_same = |(known, _): &&mut (Moment, usize)| {
            matches!(known.weight, Weight::IsrChange | Weight::Election)
                && known.weight == moment.weight
                && known.what == moment.what
        };
        let mut recent = out.iter_mut().rev().take_while(|(known, _)| known.t_us + SAME_TIME >= moment.t_us);
        match recent.find(is_same) {
            Some((_, partitions)) => *partitions += 1,
            None => out.push((moment, 1)),
        }
    }
    let named = |(moment, partitions): (Moment, usize)| match partitions {
        1 => moment,
        _ => Moment { node: format!("{partitions} partitions"), ..moment },
    };
    out.into_iter().map(named).collect()
}

/// Drops the least weighty moments, the latest of equal weight first, until `limit` are left.
fn leave_out(moments: &mut Vec<Moment>, limit: usize) -> usize {
    let excess = moments.len().saturating_sub(limit);
    let mut by_weight: Vec<usize> = (0..moments.len()).collect();
    by_weight.sort_by_key(|index| (moments[*index].weight, usize::MAX - index));
    let dropped: BTreeSet<usize> = by_weight.into_iter().take(excess).collect();
    let mut index = 0;
    moments.retain(|_| {
        index += 1;
        !dropped.contains(&(index - 1))
    });
    excess
}

/// Panics. The steps of witnesses have a place of their own, see `story.rs`.
fn panics(report: &Report) -> Vec<Moment> {
    let moment = |panic: &Panic| Moment {
        t_us: panic.t_us,
        event: Some(panic.event),
        weight: Weight::Evidence,
        node: panic.node.clone(),
        what: format!("PANIC {}", panic.message),
        tone: Tone::Bad,
    };
    report.panics.iter().map(moment).collect()
}

/// Faults, elections and ISR changes.
fn general(report: &Report) -> Vec<Moment> {
    let mut moments: Vec<Moment> = report.faults.iter().flat_map(of_fault).collect();
    // Who is started by an operator needs no second line.
    let restarts: BTreeSet<u64> =
        report.faults.iter().filter(|fault| fault.kind == "restart").map(|fault| fault.fired_at_us).collect();
    moments.retain(|moment| moment.weight != Weight::Healing || !restarts.contains(&moment.t_us));
    // That there is a first one is no news.
    moments.extend(report.elections.controller.iter().skip(1).map(|election| Moment {
        t_us: election.t_us,
        event: election.event,
        weight: Weight::Election,
        node: election.node.clone(),
        what: format!("becomes the active controller, epoch {}", election.epoch),
        tone: Tone::Plain,
    }));
    moments.extend(report.failovers.iter().filter_map(of_failover));
    moments.extend(report.isr_changes.iter().map(|change| Moment {
        t_us: change.t_us,
        event: change.event,
        weight: Weight::IsrChange,
        node: change.partition.clone(),
        what: format!("isr {} -> {} ({})", ids(&change.from), ids(&change.to), change.reason),
        tone: Tone::Plain,
    }));
    moments
}

/// Verbs of people who run a cluster; the others are faults.
const OPERATORS: [&str; 8] =
    ["admin", "alter", "elect", "move_leader", "reassign", "restart", "rolling_restart", "shutdown"];

/// The end of a fault, for those of which it is an event of its own.
fn end_of(fault: &Fault) -> &'static str {
    let (one, several) = match fault.kind.as_str() {
        "crash" | "shutdown" => ("starts again", "start again"),
        // It was unregistered: nothing else brings it back.
        "admin" => ("is restarted, and registers again", "are restarted, and register again"),
        "pause" => ("goes on", "go on"),
        "partition" => ("is connected again", "are connected again"),
        "hold" => ("gets what was held back", "get what was held back"),
        _ => ("is left alone again", "are left alone again"),
    };
    if fault.targets.len() > 1 { several } else { one }
}

/// The moment a fault struck and, if it has one, the moment it ended.
fn of_fault(fault: &Fault) -> Vec<Moment> {
    let node = if OPERATORS.contains(&fault.kind.as_str()) { "operator" } else { "fault" };
    // Reports of earlier versions do not have the words.
    let what = match fault.what.as_str() {
        "" => format!("{} of {}", fault.kind, fault.targets.join(", ")),
        what => what.to_owned(),
    };
    let mut moments = vec![Moment {
        t_us: fault.fired_at_us,
        event: Some(fault.event),
        weight: Weight::Fault,
        node: node.to_owned(),
        what,
        tone: Tone::Doubt,
    }];
    moments.extend(fault.healed_at_us.map(|t_us| Moment {
        t_us,
        event: None,
        weight: Weight::Healing,
        node: fault.targets.join(" "),
        what: end_of(fault).to_owned(),
        tone: Tone::Plain,
    }));
    moments
}

/// The election that ended a failover; a failover without one has no moment.
fn of_failover(failover: &Failover) -> Option<Moment> {
    let t_us = failover.elected_us?;
    let broker = |id: Option<i32>| id.map_or_else(|| "none".to_owned(), |id| id.to_string());
    let leaders = format!("{} -> {}", broker(failover.old_leader), broker(failover.new_leader));
    let (what, weight, tone) = if failover.unclean {
        (format!("UNCLEAN leader {leaders}"), Weight::Unclean, Tone::Bad)
    } else {
        (format!("leader {leaders}"), Weight::Election, Tone::Plain)
    };
    Some(Moment { t_us, event: failover.event, weight, node: failover.partition.clone(), what, tone })
}

/// `[0,1,2]`.
pub(super) fn ids(ids: &[i32]) -> String {
    let ids: Vec<String> = ids.iter().map(i32::to_string).collect();
    format!("[{}]", ids.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moment(t_us: u64, weight: Weight) -> Moment {
        Moment { t_us, event: None, weight, node: String::new(), what: String::new(), tone: Tone::Plain }
    }

    #[test]
    fn what_matters_least_is_left_out_first_and_counted() {
        let mut moments = vec![
            moment(1, Weight::IsrChange),
            moment(2, Weight::Evidence),
            moment(3, Weight::IsrChange),
            moment(4, Weight::Fault),
        ];
        assert_eq!(leave_out(&mut moments, 3), 1);
        let times: Vec<u64> = moments.iter().map(|moment| moment.t_us).collect();
        assert_eq!(times, [1, 2, 4]);
        assert_eq!(leave_out(&mut moments, 1), 2);
        assert_eq!(moments[0].weight, Weight::Evidence);
        assert_eq!(leave_out(&mut moments, 9), 0);
    }
}
