//! The offsets that external clients have fetched, and that their groups have committed and processed.
//!
//! A Fetch request names no group. A client counts as a reader of a partition for a group once it has fetched
//! or committed that group's offset of the partition.
//!
//! After a truncation or a re-creation an offset may stand for a second record, which the group must read too.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, Offset, TopicPartition};
use plan::HostId;
use plan::history::{ExternalEvent, FetchedRecords};
use plan::trace::TraceEvent;
use reports::model::ExternalGroup;

use crate::model::{ContributingEvent, LogModel, Model};
use crate::ranges::{RangeMap, RangeSet};

/// What one client has fetched from one log at one isolation level.
#[derive(Debug, Clone)]
pub struct ClientReads {
    /// The host from which it fetched.
    pub host: HostId,
    /// The offsets that its responses have moved it past.
    pub passed: RangeSet,
    /// The part of `passed` that the responses contained and did not list as aborted.
    pub delivered: RangeSet,
}

/// The progress of one group in one log.
#[derive(Debug, Clone, Default)]
pub struct GroupProgress {
    /// The `client.id`s that read for the group.
    pub readers: VecSet<Arc<str>>,
    /// The offset from which the group was to read when it first fetched: its committed offset, or the log start.
    pub start: Option<Offset>,
    /// The highest committed offset, and the event that showed it.
    pub committed: Option<(Offset, ContributingEvent)>,
    /// The offsets that a seek, `auto.offset.reset` or a commit from outside the group has jumped over.
    pub jumps: Vec<(Range<Offset>, ContributingEvent)>,
    /// The offsets that the application has reported as processed.
    pub processed: RangeSet,
    /// The group's position in the deleted topic of this name, if it read that.
    pub former_position: Option<Offset>,
    /// The high watermark at which a reader last asked for the deleted topic, unless one has fetched this log since.
    pub refused_to: Option<Offset>,
    /// The leader epoch of the record that the group last fetched at each offset.
    epochs: RangeMap<LeaderEpoch>,
    /// The numbers of first and of further reports of records.
    reports: ExternalGroup,
}

impl GroupProgress {
    /// Returns the highest committed offset.
    pub fn committed_offset(&self) -> Option<Offset> {
        self.committed.as_ref().map(|(offset, _)| *offset)
    }

    /// Removes the offsets at which the group has last fetched another record than the log has now.
    pub fn remove_truncated(&self, passed: &mut RangeSet, log: &LogModel) {
        for (offsets, fetched) in log.forks.iter().flat_map(|fork| self.epochs.parts(fork.offsets.clone())) {
            for offset in offsets {
                if fetched.zip(log.committed.epoch_at(offset)).is_some_and(|(fetched, kept)| fetched != kept)
                {
                    passed.remove_range(offset, offset + 1);
                }
            }
        }
    }

    fn commit(&mut self, offset: Offset, event: impl FnOnce() -> ContributingEvent) {
        // KafkaJS commits -2 and -1 to seek to the start and to the end.
        if offset >= 0 && self.committed_offset() < Some(offset) {
            self.committed = Some((offset, event()));
        }
    }

    /// Lowers the committed offset to one that a reader has gone back to, if it may count records that are gone.
    fn rewind(&mut self, to: Offset, log: usize, model: &Model) {
        let has_reused_offsets = self.former_position.is_some() || !model.log(log).forks.is_empty();
        if has_reused_offsets
            && to >= 0
            && let Some((committed, _)) = self.committed.as_mut()
        {
            *committed = to.min(*committed);
        }
    }

    fn on_fetched(&mut self, fetched: &FetchedRecords) {
        self.refused_to = None;
        for (offsets, epoch) in &fetched.epochs {
            for (part, before) in self.epochs.parts(offsets.clone()) {
                if before.is_some_and(|before| before != *epoch) {
                    self.processed.remove_range(part.start, part.end);
                }
            }
            // One entry for each epoch, instead of one for each response.
            let continued =
                self.epochs.entries().find(|(range, of)| range.end == offsets.start && *of == epoch);
            let from = continued.map_or(offsets.start, |(range, _)| range.start);
            self.epochs.set(from..offsets.end, Some(*epoch));
        }
    }

    fn jump(&mut self, to: Offset, event: impl FnOnce() -> ContributingEvent) {
        let from = self.committed_offset().or(self.start).filter(|from| *from < to);
        self.jumps.extend(from.map(|from| (from..to, event())));
    }
}

/// The reads of all external clients.
#[derive(Debug, Clone, Default)]
pub struct ExternalReads {
    /// By log, `client.id`, and whether the client reads with `isolation.level=read_committed`.
    pub clients: VecMap<(usize, Arc<str>, bool), ClientReads>,
    /// By log and group.
    pub groups: VecMap<(usize, Arc<str>), GroupProgress>,
    /// The groups that an external client has joined.
    pub joined_groups: VecSet<Arc<str>>,
    /// The groups that an external client has joined as a static member.
    pub static_groups: VecSet<Arc<str>>,
    /// The groups and topics for which an application reports the records that it has processed.
    pub reporting: VecSet<(Arc<str>, Arc<str>)>,
}

impl ExternalReads {
    /// Returns the groups for which a client reads a log.
    pub(super) fn groups_reading(&self, client: &Arc<str>, log: usize) -> impl Iterator<Item = &Arc<str>> {
        let of_client =
            self.groups.iter().filter(move |((of, _), group)| *of == log && group.readers.contains(client));
        of_client.map(|((_, id), _)| id)
    }

    pub(super) fn observe(&mut self, event: &TraceEvent, data: &ExternalEvent, model: &Model) {
        let describe = |description: String| ContributingEvent::event(event, description);
        match data {
            ExternalEvent::Fetched { client, fetched } => self.on_fetched(event, client, fetched, model),
            ExternalEvent::Positioned { client, partition, offset: offset @ 0.. } => {
                let Some(log) = model.log_of(partition) else { return };
                for group in self.groups_of(client, log) {
                    group.refused_to = None;
                    group.rewind(*offset, log, model);
                    let first_unread = group.committed_offset().unwrap_or(model.log(log).start);
                    group.start.get_or_insert(first_unread.min(*offset));
                    group.jump(*offset, || {
                        describe(format!("{client} fetches {partition} from offset {offset}"))
                    });
                }
            }
            ExternalEvent::TopicIdRefused { client, partition } => {
                let Some(log) = model.log_of(partition).filter(|log| !model.log(*log).is_deleted) else {
                    return;
                };
                for group in self.groups_of(client, log).filter(|group| group.former_position.is_some()) {
                    group.refused_to = Some(model.log(log).committed.end());
                }
            }
            ExternalEvent::OffsetsFetched { client, group, offsets } => {
                for (partition, offset) in offsets {
                    let Some(log) = model.log_of(partition) else { continue };
                    let progress = self.groups.entry((log, group.clone())).or_default();
                    progress.readers.insert(client.clone());
                    let Some(offset) = *offset else { continue };
                    progress.commit(offset, || {
                        describe(format!("{group} has committed offset {offset} of {partition}"))
                    });
                }
            }
            ExternalEvent::Committed { client, group, offsets, is_member } => {
                for (partition, offset) in offsets {
                    let Some(log) = model.log_of(partition) else { continue };
                    let progress = self.groups.entry((log, group.clone())).or_default();
                    progress.rewind(*offset, log, model);
                    let commit =
                        || describe(format!("{client} commits offset {offset} of {partition} for {group}"));
                    progress.readers.insert(client.clone());
                    if !is_member {
                        progress.jump(*offset, commit);
                    }
                    progress.commit(*offset, commit);
                }
            }
            ExternalEvent::Processed { group, partition, offset } => {
                self.on_processed(group, partition, *offset, model)
            }
            ExternalEvent::Joining { group, is_static, .. } => {
                self.joined_groups.insert(group.clone());
                if *is_static {
                    self.static_groups.insert(group.clone());
                }
            }
            _ => {}
        }
    }

    fn on_fetched(&mut self, event: &TraceEvent, client: &Arc<str>, fetched: &FetchedRecords, model: &Model) {
        let Some((log, host)) = model.log_of(&fetched.partition).zip(event.host) else { return };
        let reads =
            self.clients.entry((log, client.clone(), fetched.is_read_committed)).or_insert_with(|| {
                ClientReads { host, passed: RangeSet::default(), delivered: RangeSet::default() }
            });
        reads.passed.insert_range(fetched.offsets.start, fetched.offsets.end);
        reads.delivered.extend(fetched.delivered.iter().cloned());
        for group in self.groups_of(client, log) {
            group.on_fetched(fetched);
        }
    }

    /// Adds a report to the newest log from which the group has fetched that offset and not yet processed it. An
    /// application may still process the records of a deleted topic.
    fn on_processed(&mut self, id: &Arc<str>, partition: &TopicPartition, offset: Offset, model: &Model) {
        self.reporting.insert((id.clone(), partition.topic.clone()));
        let Some(newest) = model.log_of(partition) else { return };
        let is_awaited = |log: &usize| {
            self.groups.get(&(*log, id.clone())).is_some_and(|group| {
                !group.processed.contains(offset) && group.epochs.parts(offset..offset + 1)[0].1.is_some()
            })
        };
        let deleted = model.deleted_logs(partition).filter_map(|log| model.index_of(&log.id));
        let log = deleted.chain([newest]).filter(is_awaited).max().unwrap_or(newest);
        let progress = self.groups.entry((log, id.clone())).or_default();
        progress.start.get_or_insert(offset);
        if progress.processed.insert(offset) {
            progress.reports.processed += 1;
        } else {
            progress.reports.processed_again += 1;
        }
    }

    /// Makes the groups that read a deleted partition read its successor from the start.
    pub(super) fn on_recreated(&mut self, log: usize, model: &Model) {
        let mut successors = VecMap::new();
        for ((old, id), group) in self.groups.iter().filter(|((old, _), _)| *old < log) {
            if model.log(*old).id.partition == model.log(log).id.partition && group.start.is_some() {
                let former_position =
                    self.position_of(*old, id).max(group.committed_offset()).max(group.former_position);
                let readers = group.readers.clone();
                let successor =
                    GroupProgress { readers, start: Some(0), former_position, ..Default::default() };
                successors.insert(id.clone(), successor);
            }
        }
        for (id, successor) in successors {
            self.groups.entry((log, id)).or_insert(successor);
        }
    }

    /// Returns the progress in a log of each group for which a client reads it.
    fn groups_of(&mut self, client: &Arc<str>, log: usize) -> impl Iterator<Item = &mut GroupProgress> {
        let all = self.groups.range_mut((log, Arc::from(""))..(log + 1, Arc::from("")));
        all.map(|(_, group)| group).filter(move |group| group.readers.contains(client))
    }

    /// Returns the offsets of a log that the readers of a group have passed, and whether any of them reads with
    /// `isolation.level=read_committed`.
    pub fn passed_by(&self, log: usize, group: &GroupProgress) -> (RangeSet, bool) {
        let mut passed = RangeSet::default();
        let mut is_read_committed = false;
        for (client, level) in group.readers.iter().flat_map(|client| [(client, false), (client, true)]) {
            let Some(reads) = self.clients.get(&(log, client.clone(), level)) else { continue };
            passed.extend(reads.passed.ranges());
            is_read_committed |= level;
        }
        (passed, is_read_committed)
    }

    /// Returns the topics that a client has fetched whose application does not report what it has processed.
    pub(super) fn unreported_topics(&self, model: &Model) -> BTreeSet<String> {
        let mut topics = BTreeSet::new();
        for (log, client, _) in self.clients.keys() {
            let topic = &model.log(*log).id.partition.topic;
            let is_reported = self.groups.iter().any(|((of, id), group)| {
                of == log
                    && group.readers.contains(client)
                    && self.reporting.contains(&(id.clone(), topic.clone()))
            });
            if !is_reported {
                topics.insert(topic.to_string());
            }
        }
        topics
    }

    /// Returns the highest position that the external readers of a group have had in a log.
    pub fn position_of(&self, log: usize, id: &Arc<str>) -> Option<Offset> {
        let group = self.groups.get(&(log, id.clone()))?;
        let jumps = group.jumps.iter().map(|(offsets, _)| offsets.end);
        jumps.chain(group.start).chain([self.passed_by(log, group).0.end()]).max()
    }

    /// Returns how many records each group has reported as processed.
    pub(super) fn processing_totals(&self) -> BTreeMap<String, ExternalGroup> {
        let mut totals: BTreeMap<String, ExternalGroup> = BTreeMap::new();
        for ((_, id), progress) in self.groups.iter().filter(|(_, progress)| progress.reports.processed > 0) {
            let total = totals.entry(id.to_string()).or_default();
            total.processed += progress.reports.processed;
            total.processed_again += progress.reports.processed_again;
        }
        totals
    }
}
