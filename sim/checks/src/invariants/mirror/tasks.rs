//! The `mirror-tasks` check: what a source task reads, writes and stores.

use std::collections::BTreeMap;

use broker::ids::{Offset, TopicPartition};
use plan::history::{Acks, CopiedRecord};
use state::sites::{FlowPartition, RecordDigest, SiteModel};
use thiserror::Error;

use super::{Mirrored, SiteCheck, violation};
use crate::Findings;
use crate::anomaly::ObservedAnomaly;

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum TaskViolation {
    #[error("copies {partition}, which it must exclude")]
    ExcludedPartitionCopied { partition: TopicPartition },
    #[error("never read the record at offset {offset} of the copy of {partition}")]
    UnknownCopy { offset: Offset, partition: TopicPartition },
    #[error("copied offset {upstream} of {partition} to offset {downstream}, but that has another record")]
    MisplacedCopy { upstream: Offset, partition: TopicPartition, downstream: Offset },
    #[error("changed the {part} of offset {offset} of {partition} in its copy at offset {copy_offset}")]
    ChangedCopy { part: &'static str, offset: Offset, partition: TopicPartition, copy_offset: Offset },
    #[error("stored position {position} of {partition}, but the target had not acknowledged offset {open}")]
    EarlyPosition { position: Offset, partition: TopicPartition, open: Offset },
}

/// A flow copies only the topics that it selects, and changes no record. It stores a position after the target has
/// acknowledged the records up to it.
#[derive(Debug, Default)]
pub struct SourceTasks;

impl SiteCheck for SourceTasks {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        for mirrored in Mirrored::all(sites) {
            findings.count_comparison(mirrored.history.copies.len() as u64);
            let all = [
                mirrored.unknown_copy(),
                mirrored.misplaced_copy(),
                mirrored.changed_copy(),
                mirrored.early_position(),
            ];
            findings.anomalies.extend(all.into_iter().flatten());
        }
        for flow in &sites.flows {
            for (partition, history) in &flow.partitions {
                if let Some(pass) = history.passes.first()
                    && flow.copy_of(partition).is_none()
                {
                    let problem = TaskViolation::ExcludedPartitionCopied { partition: partition.clone() };
                    findings.anomaly(violation(sites, flow, pass.began.at, problem));
                }
            }
        }
    }
}

impl Mirrored<'_> {
    fn unknown_copy(self) -> Option<ObservedAnomaly> {
        // Under its original name, a copy may have other writers.
        if self.flow.config().is_identity_policy {
            return None;
        }
        let offset = *self.copied.unknown_copies.first()?;
        let at = self.sites.log(self.copied.target?).history.committed.passed_at(offset).unwrap_or_default();
        Some(
            self.violation(
                at,
                TaskViolation::UnknownCopy { offset, partition: self.copied.partition.clone() },
            ),
        )
    }

    /// Returns the first copy that is not where the flow takes it to be, although no leader has lost that offset.
    fn misplaced_copy(self) -> Option<ObservedAnomaly> {
        let copy = self.history.copies.iter().find(|copy| {
            let log = self.sites.log(copy.log);
            let offset = copy.record.downstream;
            !log.has_kept(offset, copy.record.value)
                && log.reused_at(offset).is_none()
                && !self.flow.interruptions.affect(copy.at)
        })?;
        let CopiedRecord { upstream, downstream, .. } = copy.record;
        let partition = &self.copied.partition;
        Some(self.violation(
            copy.at,
            TaskViolation::MisplacedCopy { upstream, partition: partition.clone(), downstream },
        ))
    }

    /// Returns the first copy that differs from its original in the final logs.
    fn changed_copy(self) -> Option<ObservedAnomaly> {
        let Mirrored { sites, flow, copied, .. } = self;
        let target = sites.log(copied.target?);
        let is_restamped = sites
            .past_topic_configs(flow.planned.to, &target.id.partition.topic)
            .iter()
            .any(|config| config.log_append_time);
        copied.records.iter().find_map(|record| {
            let log = sites.log(record.log);
            let offset = record.offset;
            let original = log.digest_at(offset)?;
            if log.value_at(offset) != Some(record.value()) {
                return None;
            }
            // A record that its producer has written twice can have two timestamps.
            let keeps_timestamp =
                !is_restamped && record.other_offsets.is_empty() && !log.is_rewritten(offset);
            record.copies.iter().filter_map(|copy| target.digest_at(*copy)).find_map(|copy| {
                let part = match (0..RecordDigest::PARTS.len())
                    .find(|part| copy.hashes[*part] != original.hashes[*part])
                {
                    Some(part) => RecordDigest::PARTS[part],
                    None if keeps_timestamp && copy.timestamp != original.timestamp => "timestamp",
                    None => return None,
                };
                let problem = TaskViolation::ChangedCopy {
                    part,
                    offset,
                    partition: copied.partition.clone(),
                    copy_offset: copy.offset,
                };
                Some(self.violation(record.last_handled_at, problem))
            })
        })
    }

    /// Returns the first position that was stored before the target had acknowledged every record up to it.
    fn early_position(self) -> Option<ObservedAnomaly> {
        let FlowPartition { copies, stored, failed_batches, .. } = self.history;
        if self.flow.config().producer.acks == Acks::None
            || !self.sites.plans[self.copied.cluster].external_hosts.is_empty()
        {
            return None;
        }
        let mut acked = BTreeMap::new();
        for copy in copies {
            acked.entry(copy.record.upstream).or_insert(copy.at);
        }
        let is_kept = |offset| {
            self.sites
                .logs_of(self.copied.cluster, &self.copied.partition)
                .all(|log| log.value_at(offset).is_some())
        };
        stored.iter().find_map(|&(position, at)| {
            let failed = failed_batches
                .iter()
                .map(|(batch, ..)| *batch.start())
                .filter(|first| *first < position && is_kept(*first));
            let open =
                failed.chain([position]).find(|offset| acked.get(offset).is_none_or(|acked| *acked > at))?;
            let partition = &self.copied.partition;
            Some(
                self.violation(
                    at,
                    TaskViolation::EarlyPosition { position, partition: partition.clone(), open },
                ),
            )
        })
    }
}
