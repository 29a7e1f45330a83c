//! The checks of offset syncs, checkpoints and the offsets that MirrorMaker commits for groups.
//!
//! Each step is compared with the one before it: a sync with the records, a checkpoint with the syncs and the source's
//! commits, and a commit on the target with the checkpoints.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use state::sites::{GroupCommit, OffsetPair, SiteModel};
use thiserror::Error;

use super::{Mirrored, SiteCheck};
use crate::Findings;
use crate::anomaly::ObservedAnomaly;

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum TranslationViolation {
    #[error(
        "sent the offset sync {upstream} -> {downstream} for {partition}, but these offsets have different \
         records"
    )]
    WrongSync { upstream: Offset, downstream: Offset, partition: TopicPartition },
    #[error(
        "sent no offset sync for offset {offset} of {partition} or a later one, expected one at the next \
         offset flush"
    )]
    SyncLate { offset: Offset, partition: TopicPartition },
    #[error(
        "translated offset {upstream} of group {group} on {partition} to {downstream}, but the flow \
         excludes the group"
    )]
    GroupExcluded { upstream: Offset, group: String, partition: TopicPartition, downstream: Offset },
    #[error(
        "translated offset {upstream} of group {group} on {partition} to {downstream}, but the group had \
         not committed that offset"
    )]
    OffsetNotCommitted { upstream: Offset, group: String, partition: TopicPartition, downstream: Offset },
    #[error(
        "translated offset {upstream} of group {group} on {partition} to {downstream}, but no offset sync \
         gives that offset, so it can skip records"
    )]
    NoMatchingSync { upstream: Offset, group: String, partition: TopicPartition, downstream: Offset },
    #[error(
        "committed offset {offset} on the target for group {group} on {partition}, expected none, because \
         sync.group.offsets.enabled=false"
    )]
    CommitWithoutSyncing { offset: Offset, group: String, partition: TopicPartition },
    #[error(
        "committed offset {offset} on the target for group {group} on {partition}, expected the offset of a \
         checkpoint"
    )]
    CommitWithoutCheckpoint { offset: Offset, group: String, partition: TopicPartition },
    #[error(
        "committed offset {offset} on the target for group {group} on {partition}, expected it to keep the \
         group's offset {previous}"
    )]
    CommitLowersOffset { offset: Offset, group: String, partition: TopicPartition, previous: Offset },
}

/// The number of syncs of applications' topics that a task can certainly have in flight. `OffsetSyncWriter` allows
/// ten, those of heartbeats included.
const SYNCS_IN_FLIGHT: usize = 5;

/// Returns the syncs or checkpoints up to a time.
fn until(pairs: &[OffsetPair], time: Instant) -> &[OffsetPair] {
    &pairs[..pairs.partition_point(|pair| pair.at <= time)]
}

/// Returns the syncs or checkpoints of a period.
fn between(pairs: &[OffsetPair], from: Instant, to: Instant) -> &[OffsetPair] {
    until(&pairs[pairs.partition_point(|pair| pair.at < from)..], to)
}

/// Returns the translation of an offset by a sync; `None` if the sync is later (KAFKA-12468).
fn translate(sync: &OffsetPair, offset: Offset) -> Option<Offset> {
    if sync.upstream > offset {
        return None;
    }
    Some(sync.downstream + i64::from(sync.upstream < offset))
}

/// Each offset sync names a record and its copy. The last record of an idle partition gets one at the next offset flush
/// (KAFKA-15906).
#[derive(Debug, Default)]
pub struct OffsetSyncs;

impl SiteCheck for OffsetSyncs {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        for partition in Mirrored::all(sites) {
            findings.count_comparison(partition.history.syncs.len() as u64);
            findings.anomalies.extend(partition.wrong_sync());
            partition.check_delay(findings);
        }
    }
}

impl Mirrored<'_> {
    fn wrong_sync(self) -> Option<ObservedAnomaly> {
        let reads: BTreeSet<_> = self.history.reads.iter().map(|read| (read.offset, read.value)).collect();
        let copies = self
            .history
            .copies
            .iter()
            .map(|copy| copy.record)
            .filter(|copy| reads.contains(&(copy.upstream, copy.value)));
        let pairs: BTreeSet<_> = copies.map(|copy| (copy.upstream, copy.downstream)).collect();
        let OffsetPair { upstream, downstream, at, .. } =
            self.history.syncs.iter().find(|sync| !pairs.contains(&(sync.upstream, sync.downstream)))?;
        let partition = &self.copied.partition;
        Some(self.violation(
            *at,
            TranslationViolation::WrongSync {
                upstream: *upstream,
                downstream: *downstream,
                partition: partition.clone(),
            },
        ))
    }

    /// Reports the first copy whose sync is late. The bound applies until the flow is first interrupted.
    fn check_delay(self, findings: &mut Findings) {
        let Mirrored { flow, history, copied, .. } = self;
        let flushes = 2 + (flow.partitions.len() / SYNCS_IN_FLIGHT) as u32;
        let needed = flow.config().offset_flush_interval.saturating_mul(flushes);
        for (index, copy) in history.copies.iter().enumerate() {
            let Some(deadline) = flow.interruptions.deadline(copy.at, needed) else {
                if index == 0 {
                    findings.not_checked = Some("its time bound never ran");
                }
                return;
            };
            let offset = copy.record.upstream;
            let is_synced =
                between(&history.syncs, copy.at, deadline).iter().any(|sync| sync.upstream >= offset);
            if !is_synced && self.ran_alone(copy.pass, copy.at..deadline) {
                let problem = TranslationViolation::SyncLate { offset, partition: copied.partition.clone() };
                return findings.anomaly(self.violation(deadline, problem));
            }
        }
    }
}

/// A checkpoint translates a committed offset by an earlier sync, and so skips no record. MirrorMaker commits
/// nothing but checkpoints, and lowers no offset.
#[derive(Debug, Default)]
pub struct Translation;

impl SiteCheck for Translation {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        let groups: BTreeSet<_> = sites.commits.keys().map(|(_, group, _)| group).collect();
        for partition @ Mirrored { flow, copied, history, .. } in Mirrored::all(sites) {
            let Some(copy) = flow.copy_of(&copied.partition) else { continue };
            for id in &groups {
                let group = GroupOffsets {
                    partition,
                    id,
                    source: sites.commits_of(copied.cluster, id, &copied.partition),
                    checkpoints: history.checkpoints.get(*id).map_or(&[], Vec::as_slice),
                    target: sites.commits_of(flow.planned.to, id, &copy),
                };
                if !group.checkpoints.is_empty() {
                    findings.count_comparison(group.checkpoints.len() as u64);
                }
                findings.anomalies.extend(group.wrong_checkpoint());
                findings.anomalies.extend(group.wrong_commit());
            }
        }
    }
}

/// The offsets of one group in a partition and its copy.
struct GroupOffsets<'a> {
    partition: Mirrored<'a>,
    id: &'a Arc<str>,
    source: &'a [GroupCommit],
    checkpoints: &'a [OffsetPair],
    target: &'a [GroupCommit],
}

impl GroupOffsets<'_> {
    fn is_listed(&self) -> bool {
        let config = self.partition.flow.config();
        config.emits_checkpoints
            && config.mirrors_group(self.id)
            && !self.partition.sites.is_streams_group(self.partition.flow, self.id)
    }

    fn wrong_checkpoint(&self) -> Option<ObservedAnomaly> {
        for &OffsetPair { upstream, downstream, at } in self.checkpoints {
            let mut commits = self.source.iter().take_while(|commit| commit.at <= at);
            let mut syncs = until(&self.partition.history.syncs, at).iter().rev();
            let problem = if !self.is_listed() {
                TranslationViolation::GroupExcluded {
                    upstream,
                    group: self.id.to_string(),
                    partition: self.partition.copied.partition.clone(),
                    downstream,
                }
            } else if commits.all(|commit| commit.offset != Some(upstream)) {
                TranslationViolation::OffsetNotCommitted {
                    upstream,
                    group: self.id.to_string(),
                    partition: self.partition.copied.partition.clone(),
                    downstream,
                }
            } else if syncs.all(|sync| translate(sync, upstream) != Some(downstream)) {
                TranslationViolation::NoMatchingSync {
                    upstream,
                    group: self.id.to_string(),
                    partition: self.partition.copied.partition.clone(),
                    downstream,
                }
            } else {
                continue;
            };
            return Some(self.partition.violation(at, problem));
        }
        None
    }

    fn wrong_commit(&self) -> Option<ObservedAnomaly> {
        let Mirrored { sites, flow, .. } = self.partition;
        self.target.iter().enumerate().filter(|(_, commit)| commit.is_by_mirror).find_map(
            |(index, commit)| {
                let offset = commit.offset?;
                let at = commit.at;
                let previous = self.target[..index].last().and_then(|previous| previous.offset).unwrap_or(0);
                let problem = if !flow.config().syncs_group_offsets {
                    TranslationViolation::CommitWithoutSyncing {
                        offset,
                        group: self.id.to_string(),
                        partition: self.partition.copied.partition.clone(),
                    }
                } else if until(self.checkpoints, at)
                    .iter()
                    .rev()
                    .all(|checkpoint| checkpoint.downstream != offset)
                {
                    TranslationViolation::CommitWithoutCheckpoint {
                        offset,
                        group: self.id.to_string(),
                        partition: self.partition.copied.partition.clone(),
                    }
                } else if previous > offset
                    && !flow.interruptions.affect(at)
                    && !sites.has_run_on_target(flow, self.id, at)
                {
                    TranslationViolation::CommitLowersOffset {
                        offset,
                        group: self.id.to_string(),
                        partition: self.partition.copied.partition.clone(),
                        previous,
                    }
                } else {
                    return None;
                };
                Some(self.partition.violation(at, problem))
            },
        )
    }
}
