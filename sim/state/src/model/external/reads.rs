//! The offsets that external clients have fetched, and that their groups have committed and processed.
//!
//! A Fetch request names no group. A client counts as a reader of a partition for a group once it has fetched
//! or committed that group's offset of the partition.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::{ExternalEvent, FetchedRecords};
use plan::trace::TraceEvent;
use reports::model::ExternalGroup;

use crate::model::{ContributingEvent, Model};
use crate::ranges::RangeSet;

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
    /// The number of such reports.
    reports: u64,
}

impl GroupProgress {
    /// Returns the highest committed offset.
    pub fn committed_offset(&self) -> Option<Offset> {
        self.committed.as_ref().map(|(offset, _)| *offset)
    }

    fn commit(&mut self, offset: Offset, event: impl FnOnce() -> ContributingEvent) {
        // KafkaJS commits -2 and -1 to seek to the start and to the end.
        if offset >= 0 && self.committed_offset() < Some(offset) {
            self.committed = Some((offset, event()));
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
    pub(super) fn observe(&mut self, event: &TraceEvent, data: &ExternalEvent, model: &Model) {
        let describe = |description: String| ContributingEvent::event(event, description);
        match data {
            ExternalEvent::Fetched { client, fetched } => self.on_fetched(event, client, fetched, model),
            ExternalEvent::Positioned { client, partition, offset: offset @ 0.. } => {
                let Some(log) = model.log_of(partition) else { return };
                let all = self.groups.range_mut((log, Arc::from(""))..(log + 1, Arc::from("")));
                for (_, group) in all.filter(|(_, group)| group.readers.contains(client)) {
                    let first_unread = group.committed_offset().unwrap_or(model.log(log).start);
                    group.start.get_or_insert(first_unread.min(*offset));
                    group.jump(*offset, || {
                        describe(format!("{client} fetches {partition} from offset {offset}"))
                    });
                }
            }
            ExternalEvent::OffsetsFetched { client, group, offsets } => {
                for (partition, offset) in offsets {
                    let Some(progress) = self.progress(group, partition, model) else { continue };
                    progress.readers.insert(client.clone());
                    let Some(offset) = *offset else { continue };
                    progress.commit(offset, || {
                        describe(format!("{group} has committed offset {offset} of {partition}"))
                    });
                }
            }
            ExternalEvent::Committed { client, group, offsets, is_member } => {
                for (partition, offset) in offsets {
                    let Some(progress) = self.progress(group, partition, model) else { continue };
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
                self.reporting.insert((group.clone(), partition.topic.clone()));
                let Some(progress) = self.progress(group, partition, model) else { return };
                progress.start.get_or_insert(*offset);
                progress.processed.insert(*offset);
                progress.reports += 1;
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
        fetched.delivered.iter().for_each(|range| reads.delivered.insert_range(range.start, range.end));
    }

    fn progress(
        &mut self,
        group: &Arc<str>,
        partition: &TopicPartition,
        model: &Model,
    ) -> Option<&mut GroupProgress> {
        Some(self.groups.entry((model.log_of(partition)?, group.clone())).or_default())
    }

    /// Returns the offsets of a log that the readers of a group have passed, and whether any of them reads with
    /// `isolation.level=read_committed`.
    pub fn passed_by(&self, log: usize, group: &GroupProgress) -> (RangeSet, bool) {
        let (mut passed, mut is_read_committed) = (RangeSet::default(), false);
        for (client, level) in group.readers.iter().flat_map(|client| [(client, false), (client, true)]) {
            let Some(reads) = self.clients.get(&(log, client.clone(), level)) else { continue };
            reads.passed.ranges().for_each(|range| passed.insert_range(range.start, range.end));
            is_read_committed |= level;
        }
        (passed, is_read_committed)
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
        for ((_, id), progress) in self.groups.iter().filter(|(_, progress)| progress.reports > 0) {
            let total = totals.entry(id.to_string()).or_default();
            total.processed += progress.processed.count();
            total.processed_again += progress.reports - progress.processed.count();
        }
        totals
    }
}
