//! Finds and describes the longest periods in which writes or reads were unavailable.

use super::application;
use crate::model::{Report, Stall, StallKind, WITHIN_LIMITS, Window};
use crate::time::seconds;

/// A period in which one partition was unavailable to clients.
#[derive(Clone, Copy)]
pub(super) struct Outage<'a> {
    pub us: u64,
    from_us: u64,
    /// The partition.
    partition: &'a str,
    reason: Option<&'a str>,
    /// The period, if it is an outage of writes.
    window: Option<&'a Window>,
    /// Whether it is known to have ended, even if that was at the end of the run.
    is_resolved: bool,
}

impl Outage<'_> {
    fn subject(&self) -> String {
        self.window.map_or("reads".to_owned(), Window::subject)
    }

    /// Formats the outage: `writes were unavailable for 24.651s (ISR below min.insync.replicas)`.
    pub fn clause(&self) -> String {
        format!("{} were unavailable for {}", self.subject(), self.with_reason())
    }

    /// Formats the duration with its reason: `24.651s (ISR below min.insync.replicas)`.
    fn with_reason(&self) -> String {
        let reason = self.reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
        format!("{}{reason}", seconds(self.us))
    }
}

/// The shortest wait that is reported. Every producer waits briefly for its first metadata.
pub(super) const MIN_REPORTED_US: u64 = 1_000_000;

/// Returns the longest write outage of any partition.
pub(super) fn of_writes(report: &Report) -> Option<Outage<'_>> {
    let all = report.availability.iter().flat_map(|(partition, availability)| {
        availability.windows.iter().map(move |window| Outage {
            us: window.to_us - window.from_us,
            from_us: window.from_us,
            partition,
            reason: window.cause.map(crate::model::OutageCause::label),
            window: Some(window),
            is_resolved: false,
        })
    });
    all.max_by_key(|one| (one.us, std::cmp::Reverse(one.partition)))
}

/// Returns the longest read outage of any partition for consumers without a group.
pub(super) fn of_reads(report: &Report) -> Option<Outage<'_>> {
    let all = report.availability.iter().map(|(partition, availability)| Outage {
        us: availability.unreadable_us,
        from_us: availability.unreadable_from_us,
        partition,
        reason: availability.unreadable_reason.as_deref(),
        window: None,
        is_resolved: !availability.is_unreadable_at_end,
    });
    all.filter(|one| one.us >= MIN_REPORTED_US).max_by_key(|one| one.us)
}

/// Describes the longest write and read outages in one line.
pub(super) fn describe(report: &Report) -> Option<String> {
    // A group's longer stall has its own line, which a shorter read outage here would seem to contradict.
    let stall_us = report.groups.values().map(|group| group.longest_stall_us()).max().unwrap_or(0);
    let (writes, reads) = (of_writes(report), of_reads(report).filter(|reads| reads.us >= stall_us));
    let to = |writes: Outage<'_>| {
        format!("{} to {} unavailable for {}", writes.subject(), writes.partition, seconds(writes.us))
    };
    match (writes, reads) {
        (Some(writes), Some(reads))
            if reads.partition != writes.partition && reads.us >= writes.us + MIN_REPORTED_US =>
        {
            Some(format!("{}, reads of {} for {}", to(writes), reads.partition, reads.with_reason()))
        }
        // Reads are timed from the oldest record that is written in the end, so expired records shorten that time.
        (Some(writes), Some(reads)) if reads.us + LONG_US <= writes.us => Some(to(writes)),
        (Some(writes), Some(reads)) if writes.us * 10 < MIN_REPORTED_US => {
            Some(format!("reads of {} unavailable for {}", reads.partition, reads.with_reason()))
        }
        (Some(writes), Some(reads)) if reads.partition != writes.partition && reads.reason.is_some() => {
            Some(format!("{}, reads of {} for {}", to(writes), reads.partition, reads.with_reason()))
        }
        (Some(writes), Some(reads)) => Some(format!("{}, reads for {}", to(writes), reads.with_reason())),
        (None, Some(reads)) => {
            Some(format!("reads of {} unavailable for {}", reads.partition, reads.with_reason()))
        }
        (writes, None) => writes.map(to),
    }
}

/// The shortest outage that is mentioned in the verdict line: longer than a failover with Kafka's defaults.
pub(super) const LONG_US: u64 = 15_000_000;

/// An outage that the verdict line names and the timeline shows.
pub(super) struct NamedOutage<'a> {
    /// What stopped, as a plural noun.
    pub what: String,
    pub partition: &'a str,
    pub from_us: u64,
    /// The end of the outage, or of the run.
    pub to_us: u64,
    /// Whether it is known to have ended, even if that was at the end of the run.
    pub is_resolved: bool,
    /// The clause for the verdict line.
    pub text: String,
}

/// Returns the longest outage of writes, of reads and of any group, provided that one of them is long, never
/// ended or exceeds a limit. A read outage counts only if it outlasts the write outage, during which there is
/// nothing new to read. Long outages come first.
pub(super) fn named<'a>(report: &'a Report) -> Vec<NamedOutage<'a>> {
    let of_partition = |one: Outage<'a>| NamedOutage {
        what: one.subject(),
        partition: one.partition,
        from_us: one.from_us,
        to_us: one.from_us + one.us,
        is_resolved: one.is_resolved,
        text: one.clause(),
    };
    let writes = of_writes(report).filter(|writes| writes.us >= MIN_REPORTED_US);
    let reads = of_reads(report).filter(|reads| reads.us > writes.map_or(0, |one| one.us + MIN_REPORTED_US));
    let of_group = |(group, stall): (&str, &'a Stall)| NamedOutage {
        what: format!(
            "{} of group {group}",
            if stall.kind == StallKind::Commit { "commits" } else { "new reads" }
        ),
        partition: &stall.partition,
        from_us: stall.from_us,
        to_us: stall.to_us,
        is_resolved: stall.is_resolved,
        text: stall.describe(group),
    };
    let stall = application::worst_stall(report).map(of_group);
    let is_long = |one: &NamedOutage<'_>| one.to_us - one.from_us >= LONG_US;
    let unowned = report.groups.iter().filter_map(|(name, group)| application::without_consumer(name, group));
    let unowned = unowned.filter(is_long).max_by_key(|one| one.to_us - one.from_us);
    // A short stall would distract from a long time without a consumer.
    let stall = stall.filter(|one| unowned.is_none() || is_long(one) || one.to_us >= report.time.end_us);
    let second = application::second_stall(report).map(of_group);
    let all = [writes.map(of_partition), reads.map(of_partition), stall, second, unowned];
    let is_notable = all.iter().flatten().any(|one| is_long(one) || one.to_us >= report.time.end_us)
        || report.violated().any(|check| check.name == WITHIN_LIMITS);
    let mut named = Vec::from_iter(all.into_iter().flatten().filter(|_| is_notable));
    named.sort_by_key(|one| !is_long(one));
    named
}
