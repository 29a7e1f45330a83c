//! The checks of offset syncs, checkpoints and the offsets that MirrorMaker commits for groups.
//!
//! Each step is compared with the one before it: a sync with the records, a checkpoint with the syncs and the source's
//! commits, and a commit on the target with the checkpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use broker::group::OFFSETS_TOPIC;
use broker::ids::Offset;
use broker::time::{Duration, Instant};
use reports::time::seconds;
use state::sites::{AckedCopy, GroupCommit, OffsetPair, SiteModel};

use super::{Mirrored, SiteCheck};
use crate::Findings;
use crate::anomaly::Anomaly;

/// The number of syncs of applications' topics that a task can certainly have in flight. `OffsetSyncWriter` allows
/// ten, those of heartbeats included.
const SYNCS_IN_FLIGHT: usize = 5;
/// `OffsetSyncStore` keeps a sync at most this many times as far before an offset as the newest is after it.
const SPARSENESS: i64 = 4;

/// Returns the syncs or checkpoints up to a time.
fn until(pairs: &[OffsetPair], time: Instant) -> &[OffsetPair] {
    &pairs[..pairs.partition_point(|pair| pair.at <= time)]
}

/// Returns the syncs or checkpoints of a period.
fn between(pairs: &[OffsetPair], from: Instant, to: Instant) -> &[OffsetPair] {
    until(&pairs[pairs.partition_point(|pair| pair.at < from)..], to)
}

/// Returns the commit that was in force at the start of a period, and those within it.
fn in_force(commits: &[GroupCommit], from: Instant, to: Instant) -> &[GroupCommit] {
    let [first, end] = [from, to].map(|time| commits.partition_point(|commit| commit.at <= time));
    &commits[first.saturating_sub(1)..end]
}

/// Returns the translation of an offset by a sync; `None` if the sync is later (KAFKA-12468).
fn translate(sync: &OffsetPair, offset: Offset) -> Option<Offset> {
    if sync.upstream > offset {
        return None;
    }
    Some(sync.downstream + i64::from(sync.upstream < offset))
}

/// Each offset sync names a record and its copy. One is sent after `offset.lag.max` records, after a gap, and at the
/// next offset flush (KAFKA-15906), and at no other time.
#[derive(Debug, Default)]
pub struct OffsetSyncs;

impl SiteCheck for OffsetSyncs {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        for partition in Mirrored::all(sites) {
            findings.count_comparison(partition.history.syncs.len() as u64);
            findings.anomalies.extend(
                [
                    partition.wrong_sync(),
                    partition.omitted_sync(),
                    partition.late_sync(),
                    partition.excess_sync(),
                ]
                .into_iter()
                .flatten(),
            );
        }
    }
}

impl Mirrored<'_> {
    fn wrong_sync(self) -> Option<Anomaly> {
        let reads = BTreeSet::from_iter(self.history.reads.iter().map(|read| (read.offset, read.value)));
        let copies = self
            .history
            .copies
            .iter()
            .map(|copy| copy.record)
            .filter(|copy| reads.contains(&(copy.upstream, copy.value)));
        let pairs = BTreeSet::from_iter(copies.map(|copy| (copy.upstream, copy.downstream)));
        let OffsetPair { upstream, downstream, at, .. } =
            self.history.syncs.iter().find(|sync| !pairs.contains(&(sync.upstream, sync.downstream)))?;
        let partition = &self.copied.partition;
        Some(self.violation(*at, format!("sent the offset sync {upstream} -> {downstream} for {partition}, but these offsets have different records")))
    }

    /// Returns the copies whose sync does not wait for an offset flush.
    fn copies_with_due_sync(self) -> Vec<AckedCopy> {
        let (mut previous, mut last_due, mut due) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for copy @ AckedCopy { record, pass, .. } in &self.history.copies {
            let is_next = previous.insert(pass, record).is_some_and(|last| {
                last.upstream + 1 == record.upstream && last.downstream <= record.downstream
            });
            if !is_next || record.downstream - last_due[pass] > self.flow.config().offset_lag_max {
                last_due.insert(pass, record.downstream);
                due.push(*copy);
            }
        }
        due
    }

    /// Returns the first sync beyond the due ones and one for each offset flush. In exactly-once mode each commit flushes.
    fn excess_sync(self) -> Option<Anomaly> {
        let (config, history) = (self.flow.config(), self.history);
        if config.is_exactly_once {
            return None;
        }
        let end = history.syncs.last()?.at;
        let mut most = self.copies_with_due_sync().len();
        for pass in &history.passes {
            // The node's clock may be fast.
            let time = pass.stopped_at.unwrap_or(end).saturating_since(pass.began.at) * 2;
            most += 1 + time.as_micros().checked_div(config.offset_flush_interval.as_micros())? as usize;
        }
        let (first, count, partition) =
            (history.syncs.get(most)?, history.syncs.len(), &self.copied.partition);
        let what = format!(
            "sent {count} offset syncs for {partition}, expected at most {most} by offset.lag.max and offset.flush.interval.ms"
        );
        Some(self.violation(first.at, what))
    }

    /// Returns the first sync that was due at once and was not sent, although few were in flight.
    fn omitted_sync(self) -> Option<Anomaly> {
        let Mirrored { flow, history, .. } = self;
        let (margin, max_lag) = (flow.interruptions.margin, flow.config().offset_lag_max);
        for copy in self.copies_with_due_sync() {
            let (offset, end) = (copy.record.upstream, copy.at + margin);
            let start = Instant(copy.at.0.saturating_sub(margin.as_micros() as u64));
            let recent = flow.partitions.values().map(|other| between(&other.syncs, start, end).len());
            if recent.sum::<usize>() < SYNCS_IN_FLIGHT
                && max_lag > 0
                && between(&history.syncs, copy.at, end).iter().all(|sync| sync.upstream != offset)
                && flow.interruptions.deadline(copy.at, Duration::ZERO).is_some()
                && !flow.interruptions.affect(copy.at)
                && self.ran_alone(copy.pass, copy.at..end)
            {
                let partition = &self.copied.partition;
                let expected =
                    format!("one for a task's first record, after a gap, and after offset.lag.max={max_lag}");
                return Some(self.violation(
                    copy.at,
                    format!("sent no offset sync for offset {offset} of {partition}, expected {expected}"),
                ));
            }
        }
        None
    }

    fn late_sync(self) -> Option<Anomaly> {
        let Mirrored { flow, history, .. } = self;
        let flushes = 2 + (flow.partitions.len() / SYNCS_IN_FLIGHT) as u32;
        history.copies.iter().find_map(|copy| {
            let deadline = flow.interruptions.deadline(copy.at, flow.config().offset_flush_interval.saturating_mul(flushes))?;
            let (offset, partition) = (copy.record.upstream, &self.copied.partition);
            if between(&history.syncs, copy.at, deadline).iter().any(|sync| sync.upstream >= offset) || !self.ran_alone(copy.pass, copy.at..deadline) {
                return None;
            }
            let what = format!("sent no offset sync for offset {offset} of {partition} or a later one, expected one at the next offset flush");
            Some(self.violation(deadline, what))
        })
    }
}

/// A checkpoint translates a committed offset by an earlier sync, and so skips no record. MirrorMaker writes and
/// commits checkpoints at its intervals, commits nothing else, and lowers no offset.
#[derive(Debug, Default)]
pub struct Translation;

impl SiteCheck for Translation {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        let groups = BTreeSet::from_iter(sites.commits.keys().map(|(_, group, _)| group));
        for partition @ Mirrored { flow, copied, history, .. } in Mirrored::all(sites) {
            let Some(copy) = flow.copy_of(&copied.partition) else { continue };
            for id in &groups {
                let group = GroupOffsets {
                    partition,
                    id,
                    source: sites.commits_of(copied.cluster, id, &copied.partition),
                    checkpoints: history.checkpoints.get(*id).map_or(&[], Vec::as_slice),
                    target: sites.commits_of(flow.planned.to, id, &copy),
                    intervals: groups.len() as u32,
                };
                if !group.checkpoints.is_empty() {
                    findings.count_comparison(group.checkpoints.len() as u64);
                }
                let all = [
                    group.wrong_checkpoint(),
                    group.stale_checkpoint(),
                    group.late_checkpoint(),
                    group.wrong_commit(),
                    group.late_commit(),
                ];
                findings.anomalies.extend(all.into_iter().flatten());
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
    /// The number of intervals that a step may take: each new group restarts the checkpoint tasks and their timers.
    intervals: u32,
}

impl GroupOffsets<'_> {
    fn subject(&self) -> String {
        format!("group {} on {}", self.id, self.partition.copied.partition)
    }

    fn is_listed(&self) -> bool {
        let config = self.partition.flow.config();
        config.emits_checkpoints
            && config.mirrors_group(self.id)
            && !self.partition.sites.is_streams_group(self.partition.flow, self.id)
    }

    fn wrong_checkpoint(&self) -> Option<Anomaly> {
        let Mirrored { sites, flow, history, .. } = self.partition;
        let log = sites.log_of_topic(flow, &flow.config().checkpoints_topic(sites.name(flow.planned.from)));
        self.checkpoints.iter().find_map(|&OffsetPair { upstream, downstream, at, .. }| {
            let is_written = log.is_some_and(|log| log.history.committed.next_after(at).is_some())
                || flow.interruptions.affect(at)
                || flow.interruptions.deadline(at, flow.config().checkpoint_interval).is_none();
            let reason = if !self.is_listed() {
                "the flow excludes the group"
            } else if in_force(self.source, Instant::ZERO, at)
                .iter()
                .rev()
                .all(|commit| commit.offset != Some(upstream))
            {
                "the group had not committed that offset"
            } else if until(&history.syncs, at)
                .iter()
                .rev()
                .all(|sync| translate(sync, upstream) != Some(downstream))
            {
                "no offset sync gives that offset, so it can skip records"
            } else if !is_written {
                "did not write the checkpoint"
            } else {
                return None;
            };
            Some(self.partition.violation(
                at,
                format!("translated offset {upstream} of {} to {downstream}, but {reason}", self.subject()),
            ))
        })
    }

    /// Returns the first checkpoint that is no higher than a stored one, although the group was not rewound (KAFKA-15905).
    fn stale_checkpoint(&self) -> Option<Anomaly> {
        let Mirrored { sites, flow, .. } = self.partition;
        let log =
            sites.log_of_topic(flow, &flow.config().checkpoints_topic(sites.name(flow.planned.from)))?;
        for (last, next) in self.checkpoints.iter().zip(self.checkpoints.iter().skip(1)) {
            if next.upstream < last.upstream || next.downstream > last.downstream {
                continue;
            }
            // A task that stops drops the checkpoints that it has not sent.
            let all = flow.partitions.values().flat_map(|history| history.checkpoints.values());
            let count: usize = all.map(|checkpoints| until(checkpoints, last.at).len()).sum();
            let stored = log.history.committed.passed_at(count as Offset - 1);
            if stored.is_some_and(|at| (last.at..last.at + flow.config().checkpoint_interval).contains(&at))
                && !flow.interruptions.affect(last.at)
                && !flow.interruptions.affect(next.at)
            {
                let what = format!(
                    "translated offset {} of {} to {}, expected more than its last checkpoint {}",
                    next.upstream,
                    self.subject(),
                    next.downstream,
                    last.downstream
                );
                return Some(self.partition.violation(next.at, what));
            }
        }
        None
    }

    /// Returns until when the source certainly keeps a committed offset (KIP-211).
    fn kept_until(&self, commit: &GroupCommit) -> Instant {
        let Mirrored { sites, flow, .. } = self.partition;
        let logs = sites.logs(flow.planned.from).filter(|log| *log.id.partition.topic == *OFFSETS_TOPIC);
        let mut losses = logs.flat_map(|log| &log.history.losses);
        if commit.offset.is_none() || losses.any(|loss| *loss >= commit.at) {
            return commit.at;
        }
        commit.at + sites.plans[flow.planned.from].first_broker_config().offsets_retention
    }

    /// Returns the last period in which the flow knew the group, or had to; `None` if the syncs can disappear.
    fn known_period(&self) -> Option<Range<Instant>> {
        let (Mirrored { sites, flow, .. }, config) = (self.partition, self.partition.flow.config());
        let syncs = config.syncs_topic(sites.name(flow.planned.from), sites.name(flow.planned.to));
        if !self.is_listed() || sites.log_of_topic(flow, &syncs).is_some_and(|log| log.compacted.end > 0) {
            return None;
        }
        let first =
            self.source.chunk_by(|last, next| next.at < self.kept_until(last)).next_back()?.first()?;
        let is_source_broker = |host| sites.plans[flow.planned.from].broker_id(host).is_some();
        let refreshed = if config.refreshes_groups {
            flow.interruptions.deadline_for_all(is_source_broker, first.at, config.refresh_groups_interval)
        } else {
            None
        };
        let is_new = first.at == self.source[0].at;
        let checkpointed = if is_new { self.checkpoints.first().map(|first| first.at) } else { None };
        Some(checkpointed.into_iter().chain(refreshed).min()?..self.kept_until(self.source.last()?))
    }

    /// Returns the lowest offset that the group had in a period, and the lowest translation that it can get in it.
    fn due_translation(&self, from: Instant, to: Instant) -> Option<(Offset, Offset)> {
        let Mirrored { flow, history, .. } = self.partition;
        let commits = in_force(self.source, from, to);
        let offset = commits.iter().map(|commit| commit.offset).min()??;
        let pass =
            history.passes.iter().rposition(|pass| pass.began.at <= from && pass.reset_to.is_none())?;
        let began = history.passes[pass].began.at;
        let syncs = between(&history.syncs, began, from);
        let newest_up_to = |offset| syncs.iter().rfind(|sync| sync.upstream <= offset);
        let mut lag = syncs.last()?.upstream - offset;
        for sync in between(&history.syncs, from, to) {
            lag = lag.max(sync.upstream - in_force(commits, sync.at, sync.at).first()?.offset?);
        }
        let nearest = newest_up_to(offset)?;
        let kept = if lag > 0 {
            newest_up_to(nearest.upstream - SPARSENESS * (offset + lag - nearest.upstream))
        } else {
            Some(nearest)
        };
        let may_be_lost = !commits[0].is_acknowledged && flow.interruptions.surround(commits[0].at)
            || flow.has_lost_sync(kept.unwrap_or(&syncs[0]).at..=to)
            || !syncs.is_sorted_by_key(|sync| sync.upstream);
        if may_be_lost || !self.partition.ran_alone(pass, began..to) {
            return None;
        }
        Some((offset, kept.and_then(|sync| translate(sync, offset)).unwrap_or(0)))
    }

    fn late_checkpoint(&self) -> Option<Anomaly> {
        let (Mirrored { sites, flow, history, .. }, known) = (self.partition, self.known_period()?);
        // The coordinator also accepts the offsets of a transaction that then aborts.
        if sites.plans[flow.planned.from]
            .members
            .iter()
            .any(|member| *member.group == **self.id && member.transactional_id().is_some())
        {
            return None;
        }
        let changes =
            self.source.iter().map(|commit| commit.at).chain(history.syncs.iter().map(|sync| sync.at));
        // Once a second is enough.
        let times =
            BTreeSet::from_iter(changes.map(|at| Instant(at.max(known.start).0.next_multiple_of(1_000_000))));
        times.into_iter().find_map(|since| {
            let allowed = flow.config().checkpoint_interval.saturating_mul(self.intervals);
            let deadline = flow.interruptions.deadline(since, allowed)?;
            let (offset, due) = self.due_translation(since, deadline)?;
            if deadline >= known.end {
                return None;
            }
            // After a rewind, the checkpoints of higher offsets no longer count.
            let highest = in_force(self.source, since, deadline).iter().filter_map(|commit| commit.offset).max()?;
            let last = until(self.checkpoints, deadline).last();
            if last.is_some_and(|last| last.downstream >= due && last.upstream <= highest) {
                return None;
            }
            let (subject, by) = (self.subject(), seconds(deadline.0));
            let what = format!("wrote no checkpoint for offset {offset} of {subject}, expected a translation to at least {due} by {by}");
            Some(self.partition.violation(deadline, what))
        })
    }

    fn wrong_commit(&self) -> Option<Anomaly> {
        let Mirrored { sites, flow, .. } = self.partition;
        self.target.iter().enumerate().filter(|(_, commit)| commit.is_by_mirror).find_map(
            |(index, commit)| {
                let (offset, at) = (commit.offset?, commit.at);
                let previous = self.target[..index].last().and_then(|previous| previous.offset).unwrap_or(0);
                let expected = if !flow.config().syncs_group_offsets {
                    "none, because sync.group.offsets.enabled=false".to_owned()
                } else if until(self.checkpoints, at)
                    .iter()
                    .rev()
                    .all(|checkpoint| checkpoint.downstream != offset)
                {
                    "the offset of a checkpoint".to_owned()
                } else if previous > offset
                    && !flow.interruptions.affect(at)
                    && !sites.has_members_on_target(flow, self.id, at..at)
                {
                    format!("it to keep the group's offset {previous}")
                } else {
                    return None;
                };
                Some(self.partition.violation(
                    at,
                    format!(
                        "committed offset {offset} on the target for {}, expected {expected}",
                        self.subject()
                    ),
                ))
            },
        )
    }

    fn late_commit(&self) -> Option<Anomaly> {
        let (Mirrored { sites, flow, .. }, config) = (self.partition, self.partition.flow.config());
        let known = self.known_period()?;
        if !config.syncs_group_offsets {
            return None;
        }
        let mut written = self
            .checkpoints
            .iter()
            .filter(|checkpoint| checkpoint.at >= known.start && !flow.interruptions.affect(checkpoint.at));
        written.find_map(|&OffsetPair { at, .. }| {
            let deadline =
                flow.interruptions.deadline(at, config.group_sync_interval.saturating_mul(self.intervals))?;
            let due = between(self.checkpoints, at, deadline)
                .iter()
                .map(|checkpoint| checkpoint.downstream)
                .min()?;
            if in_force(self.target, at, deadline).iter().any(|commit| commit.offset >= Some(due))
                || deadline >= known.end
                || sites.has_members_on_target(flow, self.id, at..deadline)
            {
                return None;
            }
            let (subject, by) = (self.subject(), seconds(deadline.0));
            let what = format!(
                "did not commit the checkpoint of {subject}, expected offset {due} on the target by {by}"
            );
            Some(self.partition.violation(deadline, what))
        })
    }
}
