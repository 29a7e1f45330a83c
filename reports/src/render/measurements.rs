//! Describes the measurements of clients, flows and delays, for `-v` and the page.

use super::style::counted;
use super::{delays, external, mirroring, operations, tiered};
use crate::model::MIN_REPORTED_US;
use crate::model::{Group, PullQueries, QueryResult, Report, ShareGroup, Stream};
use crate::time::seconds;

/// Returns one sentence for each measurement.
pub(crate) fn lines(report: &Report) -> Vec<String> {
    let mut lines: Vec<_> = written_records(report).into_iter().collect();
    for (group, stall) in report.stalls() {
        lines.push(match stall.recurrences {
            0 => stall.describe(group),
            count => format!("{}; {} like it", stall.describe(group), counted(count.into(), "more stall")),
        });
    }
    lines.extend(report.clients.groups.iter().flat_map(|(name, group)| group_lines(name, group)));
    for (name, stream) in &report.clients.streams {
        lines.extend(task_migrations(name, stream));
        lines.extend(stream.pull_queries.as_ref().map(|queries| pull_queries(name, queries)));
    }
    if let Some(latency) = &report.clients.ack_latency_us {
        let [p50, p99, max] = [latency.p50, latency.p99, latency.max].map(seconds);
        lines.push(format!("produce latency: {p50} (p50), {p99} (p99), {max} (max)"));
    }
    for (name, latency) in &report.clients.delivery_latency_us {
        let [p50, p99] = [latency.p50, latency.p99].map(seconds);
        lines.push(format!("end-to-end latency of {name}: {p50} (p50), {p99} (p99), without processing"));
    }
    lines.extend(delays::summary(report));
    lines
}

/// Returns what a scenario with these features asks about, although it is no harm: the results of queries, and the
/// state of flows, share groups, tiered topics, external clients and a migration.
pub(crate) fn results(report: &Report) -> Vec<String> {
    let mut lines: Vec<_> =
        report.clients.streams.values().flat_map(|stream| &stream.query_results).map(query_result).collect();
    lines.extend(mirroring::lines(report).into_iter().map(|(label, text)| format!("{label} {text}")));
    lines.extend(report.clients.share_groups.iter().map(|(id, group)| share_group(id, group)));
    lines.extend(tiered::lines(report));
    lines.extend(external::lines(&report.clients.external));
    lines.extend(operations::migration(report));
    lines
}

fn group_lines(name: &str, group: &Group) -> Vec<String> {
    let mut lines: Vec<_> = rebalances(name, group).into_iter().collect();
    if group.max_lag.records > 0 {
        let most = counted(group.max_lag.records, "record");
        let at = seconds(group.max_lag.t_us);
        let mut line = format!("group {name} lag: at most {most} (at {at}), {} at the end", group.final_lag);
        if let Some(count) = group.final_lag_without_records {
            line += &format!(
                " (kafka-consumer-groups shows {count} more: transaction markers and other offsets without a record to read)"
            );
        }
        lines.push(line);
    }
    for (error, count) in &group.failed_commits {
        lines.push(format!("group {name} had failed offset commits: {count} {error}"));
    }
    if group.duplicates > 0 {
        lines.push(format!(
            "group {name} consumed {} more than once{}",
            counted(group.duplicates, "record"),
            because(&group.duplicates_reason)
        ));
    }
    lines
}

/// Formats a reason as a suffix in parentheses.
fn because(reason: &Option<String>) -> String {
    reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default()
}

/// Describes the rebalances of a group, if they stopped several members.
fn rebalances(name: &str, group: &Group) -> Option<String> {
    let total =
        group.stopped_us.values().max().filter(|us| **us >= MIN_REPORTED_US && group.stopped_us.len() > 1)?;
    Some(format!(
        "group {name} had {}, in which {} members gave up all their partitions and waited, one for {} in total",
        counted(group.rebalances, "rebalance"),
        group.stopped_us.len(),
        seconds(*total)
    ))
}

/// Describes what became of the records of a share group.
fn share_group(id: &str, group: &ShareGroup) -> String {
    let mut text = format!(
        "share group {id}: {} accepted, {} redelivered, {} processed by two members at once, {}, {} dropped without a \
         dead letter; the longest wait of a record was {}",
        counted(group.accepted, "record"),
        group.redeliveries,
        group.processed_concurrently,
        counted(group.dead_letters, "dead letter"),
        group.dropped,
        seconds(group.longest_wait_us),
    );
    if group.expired_locks > 0 {
        text +=
            &format!("; {} expired (share.record.lock.duration.ms)", counted(group.expired_locks, "lock"));
    }
    if group.failed_acknowledgements > 0 {
        text += &format!("; {} failed", counted(group.failed_acknowledgements, "acknowledgement"));
    }
    if group.lag_at_end > 0 {
        text += &format!("; {} left at the end", counted(group.lag_at_end, "record"));
    }
    if group.skipped_at_start > 0 {
        text += &format!(
            "; share.auto.offset.reset skipped {} from before the group's start",
            counted(group.skipped_at_start, "record")
        );
    }
    text
}

/// Describes the task migrations of a stream application: the longest unavailability and the state restored.
fn task_migrations(name: &str, stream: &Stream) -> Option<String> {
    let all = || stream.task_migrations.iter();
    let longest = all().max_by_key(|migration| migration.unavailable_us)?;
    Some(format!(
        "{} in {name}: task {} unavailable for {}; {} restored in up to {}",
        counted(
            all().count() as u64,
            if all().all(|migration| migration.from == migration.to) {
                "task restart"
            } else {
                "task migration"
            }
        ),
        longest.task,
        seconds(longest.unavailable_us),
        counted(all().map(|migration| migration.restored_records).sum(), "record"),
        seconds(all().map(|migration| migration.restore_us).max()?),
    ))
}

/// Describes what the client of an application's pull queries saw.
fn pull_queries(name: &str, measured: &PullQueries) -> String {
    let PullQueries { sent, failed, from_standby, rolled_back, max_staleness_us, .. } = *measured;
    let mut text = format!("pull queries of {name}: {failed} of {sent} failed");
    if let Some(outage) = measured.longest_outage() {
        text += &format!(", for up to {} ({})", seconds(outage.duration_us), outage.reason);
    }
    if failed < sent {
        text += &format!("; results were stale by up to {}", seconds(max_staleness_us));
    }
    if from_standby > 0 {
        text += &format!("; {from_standby} came from a standby or restoring store");
    }
    if rolled_back > 0 {
        text += &format!("; {rolled_back} had uncommitted rows of a task that then failed");
    }
    text
}

fn query_result(query_result: &QueryResult) -> String {
    match &query_result.rows[..] {
        [only] => format!("{}: {}", query_result.query, only.join(", ")),
        rows => format!("{}: {} in report.json", query_result.query, counted(rows.len() as u64, "row")),
    }
}

fn written_records(report: &Report) -> Option<String> {
    let clients = &report.clients;
    let mut text = match clients.acked {
        acked if acked == clients.produced => {
            format!("{} written, all acknowledged", counted(acked, "record"))
        }
        acked => format!("{} written, {acked} acknowledged", counted(clients.produced, "record")),
    };
    if clients.failed > 0 {
        text.push_str(&format!(", {} failed", clients.failed));
    }
    if clients.unsent > 0 {
        text.push_str(&format!(", {} unsent", clients.unsent));
    }
    if clients.indeterminate > 0 {
        text.push_str(&format!(", {} with unknown outcome", clients.indeterminate));
        if clients.indeterminate_in_log > 0 {
            text.push_str(&format!(" ({} of them in the log)", clients.indeterminate_in_log));
        }
    }
    if clients.blocked_us >= MIN_REPORTED_US {
        text.push_str(&format!(
            "; send() blocked for {}, summed over all producers, which held up the records of all partitions",
            seconds(clients.blocked_us)
        ));
    }
    if clients.produced == 0 {
        return None;
    }
    Some(text)
}
