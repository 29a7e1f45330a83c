//! `share-reads-committed`: a share group gets only committed records.

use broker::ids::{Offset, TopicPartition};
use broker::share::ShareChange;
use plan::PlannedShareGroup;
use plan::trace::TraceEvent;
use state::{EndOfRun, Model, ModelStep};
use thiserror::Error;

use super::Changed;
use crate::anomaly::{AnomalyKind, ObservedAnomaly, ReaderClass, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum DeliveryViolation {
    #[error("{member} acquires offset {offset}, expected only offsets below the {bound} {end}")]
    AcquiredUncommitted { member: String, offset: Offset, bound: &'static str, end: Offset },
    #[error(
        "{member} acquires offset {offset} of an aborted transaction, expected read_committed to skip it"
    )]
    AcquiredAborted { member: String, offset: Offset },
    #[error("share group {group} processed offset {from} of {partition}, which is aborted")]
    ProcessedAborted { group: String, from: Offset, partition: TopicPartition },
}

/// A member acquires nothing at or above the high watermark. With `read_committed` it acquires no aborted record, and nothing
/// at or above the last stable offset. Source: KIP-932, KIP-98.
#[derive(Debug, Default)]
pub struct ReadsCommitted;

impl Check for ReadsCommitted {
    fn interest(&self) -> Interest {
        Interest::SHARE
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(changed @ Changed { key: (_, index), .. }) = &Changed::of(event, model) else { return };
        let ShareChange::Acquired { member, records, is_read_committed, .. } = changed.change else { return };
        let log = model.log(*index);
        let Some(replica) = log.replica(changed.broker) else { return };
        let (name, end) = match replica.first_unstable_offset {
            Some(unstable) if *is_read_committed => {
                ("last stable offset", unstable.min(replica.high_watermark))
            }
            _ => ("high watermark", replica.high_watermark),
        };
        for (first, next) in records.iter().map(|range| (range.first_offset, range.last_offset + 1)) {
            findings.count_comparison((next - first) as u64);
            if next > end {
                let problem = DeliveryViolation::AcquiredUncommitted {
                    member: member.to_string(),
                    offset: next - 1,
                    bound: name,
                    end,
                };
                findings.violation(changed.violation(first.max(end)..next, problem));
            }
            let aborted = if *is_read_committed { log.aborted_ranges(first, next) } else { Vec::new() };
            for offsets in aborted.into_iter().map(|(from, to)| from.max(first)..to.min(next)) {
                // A range can span records that compaction has removed.
                let Some(offset) = log.first_readable(offsets.start, offsets.end, false) else { continue };
                let problem = DeliveryViolation::AcquiredAborted { member: member.to_string(), offset };
                let scopes = [Subject::Transactions(*index), Subject::Branch(*index)]
                    .map(|subject| subject.over(offsets.clone()));
                findings.anomaly(
                    changed
                        .anomaly(AnomalyKind::AbortedRead, scopes.into(), offsets, problem)
                        .counting_readable(false),
                );
            }
        }
    }

    fn finish(&mut self, _end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for ((group, index), partition) in model.shares().partitions.iter() {
            let log = model.log(*index);
            let spec = model.config().share_groups.get(group);
            if spec.is_none_or(PlannedShareGroup::is_read_committed) {
                continue;
            }
            let aborted = log.aborted_ranges(0, partition.processed.end());
            for (from, to) in
                aborted.into_iter().flat_map(|(from, to)| partition.processed.overlaps(from, to))
            {
                let problem = DeliveryViolation::ProcessedAborted {
                    group: group.to_string(),
                    from,
                    partition: log.id.partition.clone(),
                };
                let scope = Subject::Reads(*index, ReaderClass::Group(group.clone())).over(from..to);
                let anomaly =
                    ObservedAnomaly::new(AnomalyKind::AbortedRead, [scope], problem).at(*index, from..to);
                findings.anomaly(anomaly.in_group(group).counting_readable(false));
            }
        }
    }
}
