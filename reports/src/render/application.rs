//! Describes what applications experienced: stalls and lag of groups, dropped records and open windows.

use std::ops::RangeBounds;

use super::outage::{LONG_US, MIN_REPORTED_US, NamedOutage};
use super::style::counted;
use crate::model::{Anomaly, CauseKind, DropKind, DroppedRecords, Group, Report, Stall, StallKind};
use crate::time::seconds;

/// Formats a reason as a suffix in parentheses.
fn because(reason: &Option<String>) -> String {
    reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default()
}

/// Formats `1 record was` or `2 records were`.
pub(super) fn records_were(count: u64) -> String {
    format!("{} {}", counted(count, "record"), if count == 1 { "was" } else { "were" })
}

fn fate(kind: DropKind) -> &'static str {
    match kind {
        DropKind::Unsent => "lost unsent in a producer's buffer",
        DropKind::ExpiredEarly => "deleted early by retention",
    }
}

/// Describes dropped records with their reason.
pub(super) fn dropped(records: &DroppedRecords) -> String {
    let DroppedRecords { kind, topic, count, reason, .. } = records;
    format!("{} of {topic} {}: {reason}", counted(*count, "record"), fate(*kind))
}

/// Returns the longest stall of any group, with the group's id. One that never ended takes precedence.
///
/// Stalled processing also takes precedence over stalled commits that lasted up to a third longer.
pub(super) fn worst_stall(report: &Report) -> Option<(&str, &Stall)> {
    let weight = |stall: &Stall| if stall.kind == StallKind::Commit { 3 } else { 4 };
    report.stalls().max_by_key(|(_, stall)| (!stall.is_resolved, stall.duration_us() * weight(stall)))
}

/// Describes the harm that remains at the end of a run and that no check reports: dropped records, harmful
/// notices, and a group that is stuck.
pub(super) fn lasting_harm(report: &Report) -> Vec<String> {
    let totals = [DropKind::Unsent, DropKind::ExpiredEarly].into_iter().filter_map(|kind| {
        let count = report.dropped_records.iter().filter(|one| one.kind == kind).map(|one| one.count).sum();
        (count > 0).then(|| format!("{} {}", records_were(count), fate(kind)))
    });
    let stuck = worst_stall(report).filter(|(_, stall)| !stall.is_resolved);
    totals.chain(notices(report, true)).chain(stuck.map(|(group, stall)| stall.describe(group))).collect()
}

/// Describes the first notice of each kind that is harmful, or of each kind that is not.
pub(super) fn notices(report: &Report, are_harmful: bool) -> impl Iterator<Item = String> {
    let firsts = report.notices.chunk_by(|one, next| one.kind == next.kind).map(|all| &all[0]);
    firsts.filter(move |one| one.kind.is_harmful() == are_harmful).map(|one| one.description.clone())
}

/// Describes the records whose windows have not emitted their final result.
pub(super) fn open_windows(report: &Report) -> Option<String> {
    let held: u64 = report.streams.values().map(|stream| stream.records_in_open_windows).sum();
    (held > 0).then(|| {
        format!(
            "{} held in windows that never closed (EMIT FINAL waits for a later record in the partition)",
            records_were(held)
        )
    })
}

/// The median latency from which the summary reports it: far above that of a healthy cluster.
pub(super) const HIGH_LATENCY_US: u64 = 100_000;

/// Describes the end-to-end latency of each group or consumer whose median is in this range.
pub(super) fn latencies(report: &Report, median_us: impl RangeBounds<u64>) -> Vec<String> {
    let all = report.clients.delivery_latency_us.iter().filter(|(_, one)| median_us.contains(&one.p50));
    all.map(|(name, one)| {
        format!(
            "end-to-end latency of {name}: {} (p50), {} (p99), without processing",
            seconds(one.p50),
            seconds(one.p99)
        )
    })
    .collect()
}

/// Describes how far a group fell behind, if that was long and no single stall accounts for it.
pub(super) fn fell_behind(name: &str, group: &Group) -> Option<String> {
    let is_notable = group.max_delay_us >= group.longest_stall_us() + LONG_US;
    is_notable.then(|| {
        format!(
            "group {name} fell {} behind{}",
            seconds(group.max_delay_us),
            because(&group.max_delay_reason)
        )
    })
}

/// Describes the running members that could not join their group.
pub(super) fn refused(name: &str, group: &Group) -> Option<String> {
    let error = group.refused.values().next()?;
    let members = group.refused.values().filter(|other| *other == error).count();
    Some(format!("group {name} refused {} with {error}", counted(members as u64, "member")))
}

/// Returns the number of records that groups consumed more than once. A transactional application is left out: it
/// commits its results once.
pub(super) fn consumed_again(report: &Report) -> u64 {
    let simulated =
        report.groups.values().filter(|group| !group.is_transactional).map(|group| group.duplicates);
    let simulated = simulated.chain(report.share_groups.values().map(|group| group.processed_again));
    simulated.chain(report.external.groups.values().map(|group| group.processed_again)).sum()
}

/// The number from which redeliveries are notable. A few follow any failure of a member.
const MANY_RECORDS: u64 = 100;

/// Describes the records of [`consumed_again`], with the reason if they are many and all of one group.
pub(super) fn redeliveries(report: &Report) -> Option<String> {
    let count = consumed_again(report);
    let group = report.groups.values().find(|group| group.duplicates == count && count >= MANY_RECORDS);
    let reason = group.map(|group| because(&group.duplicates_reason)).unwrap_or_default();
    (count > 0).then(|| format!("{} consumed more than once{reason}", records_were(count)))
}

/// Like [`refused`], with what the error means.
fn refused_with_advice(name: &str, group: &Group) -> Option<String> {
    let advice = super::operations::error_advice(group.refused.values().next()?);
    Some(refused(name, group)? + &advice.map(|text| format!("; {text}")).unwrap_or_default())
}

/// Describes the effects of a run with permitted anomalies that those do not already give: a long write outage, a
/// long stall, and many redeliveries.
pub(super) fn other_effects(report: &Report) -> Vec<String> {
    let is_permanent = report.permitted_anomalies.iter().any(|one| one.anomaly == Anomaly::Unavailable);
    let writes = super::outage::of_writes(report).filter(|writes| writes.us >= LONG_US && !is_permanent);
    let effects = [
        writes.map(|writes| writes.clause()),
        long_stall(report),
        redeliveries(report).filter(|_| consumed_again(report) >= MANY_RECORDS),
    ];
    effects.into_iter().flatten().chain(notices(report, true)).collect()
}

/// Returns another long stall like the worst one, if it has a different reason and affected as many partitions.
pub(super) fn second_stall(report: &Report) -> Option<(&str, &Stall)> {
    let (id, worst) = worst_stall(report)?;
    let second = report.groups.get(id)?.stalls.iter().find(|stall| {
        stall.duration_us() >= LONG_US.max(worst.duration_us() / 2)
            && (stall.kind, stall.is_resolved) == (worst.kind, worst.is_resolved)
            && stall.reason != worst.reason
            && stall.other_partitions >= worst.other_partitions
    });
    Some((id, second?))
}

/// Describes a stall that ended, if it was much longer than any write outage, or one that never ended and that no
/// anomaly accounts for.
fn long_stall(report: &Report) -> Option<String> {
    let (group, stall) = worst_stall(report)?;
    let writes_us = super::outage::of_writes(report).map_or(0, |outage| outage.us);
    let is_reported = report.permitted_anomalies.iter().any(|one| match one.anomaly {
        // Input that a transactional application has read and never committed is not counted as unread.
        Anomaly::Unread if report.groups.get(group).is_some_and(|group| group.is_transactional) => false,
        Anomaly::Unread => stall.kind == StallKind::Processing || stall.reason.as_ref() == Some(&one.reason),
        other => other == Anomaly::Unavailable,
    });
    // Commits that are delayed for one request timeout do no harm by themselves.
    let margin_us = if stall.kind == StallKind::Commit { 4 * LONG_US } else { LONG_US };
    let is_notable =
        if stall.is_resolved { stall.duration_us() >= writes_us + margin_us } else { !is_reported };
    is_notable.then(|| stall.describe(group))
}

/// Describes a stall, with its suggestion if it is long.
pub(super) fn stall_line(name: &str, stall: &Stall) -> String {
    let mut parts = vec![stall.describe(name)];
    parts.extend(
        (stall.recurrences > 0)
            .then(|| format!("{} like it", counted(stall.recurrences.into(), "more stall"))),
    );
    let suggestion = stall.suggestion.as_ref().filter(|_| stall.duration_us() >= LONG_US);
    parts.extend(suggestion.map(|text| format!("to shorten it, try {text}")));
    parts.join("; ")
}

/// Describes the rebalances of a group, if they stopped several members and one of them for long.
fn rebalances(name: &str, group: &Group) -> Option<String> {
    let total = group.stopped_us.values().max().filter(|us| **us >= LONG_US && group.stopped_us.len() > 1)?;
    Some(format!(
        "group {name} had {}, in which {} members gave up all their partitions and waited, one for {} in total",
        counted(group.rebalances, "rebalance"),
        group.stopped_us.len(),
        seconds(*total)
    ))
}

/// Counts the failed offset commits of a group by their error.
fn failed_commits(name: &str, group: &Group) -> Option<String> {
    let total: u64 = group.failed_commits.values().sum();
    let errors = Vec::from_iter(group.failed_commits.iter().map(|(error, count)| format!("{count} {error}")));
    (total > 0).then(|| {
        format!("group {name} had {}: {}", counted(total, "failed offset commit"), errors.join(", "))
    })
}

/// Returns the summary lines of one group.
pub(super) fn group_lines(name: &str, group: &Group, report: &Report) -> Vec<String> {
    let mut lines: Vec<String> = group.stalls.iter().map(|stall| stall_line(name, stall)).collect();
    lines.extend(rebalances(name, group));
    lines.extend(without_consumer(name, group).map(|outage| outage.text));
    lines.extend(fell_behind(name, group));
    lines.extend(refused_with_advice(name, group));
    lines.extend(failed_commits(name, group));
    if group.max_lag.records > 0 {
        let (most, at) = (counted(group.max_lag.records, "record"), seconds(group.max_lag.t_us));
        let others = group.final_lag_without_records.map(|count| {
            format!(" (kafka-consumer-groups shows {count} more: transaction markers and other offsets without a record to read)")
        });
        let (last, others) = (group.final_lag, others.unwrap_or_default());
        lines.push(format!("group {name} lag: at most {most} (at {at}), {last} at the end{others}"));
    }
    let mut parts = Vec::new();
    if group.duplicates > 0 {
        parts.push(format!(
            "consumed {} more than once{}",
            counted(group.duplicates, "record"),
            because(&group.duplicates_reason)
        ));
    }
    // An anomaly gives the complete count, which includes the records after the last one that the group received.
    let mut anomalies = report.permitted_anomalies.iter();
    if group.lost > 0 && !anomalies.clone().any(|loss| loss.anomaly == Anomaly::Unread) {
        parts.push(match anomalies.any(|loss| loss.cause == Some(CauseKind::Retention)) {
            true => "skipped records that retention had deleted".to_owned(),
            false => format!("never consumed {}", counted(group.lost, "record")),
        });
    }
    if !parts.is_empty() {
        lines.push(format!("group {name} {}", parts.join(" and ")));
    }
    lines
}

/// Describes the longest time for which a group had no consumer on a partition, unless a stall covers it.
pub(super) fn without_consumer<'a>(name: &str, group: &'a Group) -> Option<NamedOutage<'a>> {
    let (partition, time) = group.unconsumed_us.iter().max_by_key(|(_, time)| **time)?;
    let stall_us = group.longest_stall_us();
    let is_covered = !group.stalls.is_empty() && *time < stall_us + MIN_REPORTED_US.max(stall_us / 10);
    let reason = because(&group.unconsumed_reason);
    (!is_covered).then(|| NamedOutage {
        what: format!("fetches of group {name}"),
        partition,
        from_us: group.unconsumed_from_us,
        to_us: group.unconsumed_from_us + time,
        is_resolved: false,
        text: format!("group {name} had no consumer on {partition} for {}{reason}", seconds(*time)),
    })
}
