//! Finds and describes the longest periods in which writes or reads were unavailable.

use crate::model::Report;
use crate::time::seconds;

/// A period in which one partition was unavailable to clients.
#[derive(Clone, Copy)]
pub(super) struct Outage<'a> {
    pub us: u64,
    /// The partition.
    partition: &'a str,
    reason: Option<&'a str>,
}

impl Outage<'_> {
    /// Formats the duration with its reason: `24.651s (ISR below min.insync.replicas)`.
    pub fn with_reason(&self) -> String {
        let reason = self.reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
        format!("{}{reason}", seconds(self.us))
    }
}

/// The shortest wait that is reported. Every producer waits briefly for its first metadata.
pub(super) const MIN_REPORTED_US: u64 = 1_000_000;

/// Returns the longest write outage of any partition. Its reason is given only for an ISR below
/// `min.insync.replicas`, because any other condition at the start of the outage may not explain its length.
pub(super) fn of_writes(report: &Report) -> Option<Outage<'_>> {
    let all = report.availability.iter().flat_map(|(partition, availability)| {
        availability.windows.iter().map(move |window| Outage {
            us: window.to_us - window.from_us,
            partition,
            reason: Some(window.reason.as_str()).filter(|reason| reason.contains("min.insync.replicas")),
        })
    });
    all.max_by_key(|one| (one.us, std::cmp::Reverse(one.partition)))
}

/// Returns the longest read outage of any partition for consumers without a group.
pub(super) fn of_reads(report: &Report) -> Option<Outage<'_>> {
    let all = report.availability.iter().map(|(partition, availability)| Outage {
        us: availability.unreadable_us,
        partition,
        reason: availability.unreadable_reason.as_deref(),
    });
    all.filter(|one| one.us >= MIN_REPORTED_US).max_by_key(|one| one.us)
}

/// Returns the longest time for which a group had no consumer on a partition.
fn of_groups(report: &Report) -> Option<Outage<'_>> {
    let all = report.groups.values().flat_map(|group| {
        let reason = group.unconsumed_reason.as_deref();
        group.unconsumed_us.iter().map(move |(partition, us)| Outage { us: *us, partition, reason })
    });
    all.max_by_key(|one| one.us)
}

/// Describes the longest write and read outages in one line.
pub(super) fn describe(report: &Report) -> Option<String> {
    let (writes, reads) = (of_writes(report), of_reads(report));
    let to =
        |writes: Outage<'_>| format!("writes to {} unavailable for {}", writes.partition, seconds(writes.us));
    match (writes, reads) {
        (Some(writes), Some(reads)) => Some(format!("{}, reads for {}", to(writes), reads.with_reason())),
        (None, Some(reads)) => {
            Some(format!("reads of {} unavailable for {}", reads.partition, reads.with_reason()))
        }
        (writes, None) => writes.map(to),
    }
}

/// The shortest outage that is mentioned in the verdict line: longer than a failover with Kafka's defaults.
const LONG_US: u64 = 15_000_000;

/// Describes the longest outage if it is long enough for the verdict line. A read outage counts only if it
/// outlasts the write outage, during which there is nothing new to read.
pub(super) fn long(report: &Report) -> Option<String> {
    let reads = [of_reads(report), of_groups(report)].into_iter().flatten().max_by_key(|one| one.us);
    let writes = of_writes(report);
    let follow = writes.map_or(0, |writes| writes.us + MIN_REPORTED_US);
    let (description, longest) = match reads.filter(|reads| reads.us > follow) {
        Some(reads) => ("reads", reads),
        None => ("writes", writes?),
    };
    (longest.us >= LONG_US).then(|| format!("{description} were unavailable for {}", longest.with_reason()))
}
