//! When a command has received, committed and written records, and so when it stalled.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::history::ExternalEvent;
use plan::trace::{StopKind, TraceEvent};
use reports::model::ApplicationStallKind;

use super::outputs::InputRecord;
use super::reads::ExternalReads;
use crate::{EndOfRun, Model};

/// The shortest wait that is a stall.
const SHORTEST: Duration = Duration::from_secs(1);
/// How much longer than two of its usual intervals an application must take to commit or write, to stall.
const INTERVAL_MARGIN: Duration = Duration::from_secs(10);

/// A time in which a group or the writers of a topic made no progress.
#[derive(Debug, Clone)]
pub struct CommandStall {
    /// What did not advance.
    pub kind: ApplicationStallKind,
    /// The group, or for writes the topic.
    pub subject: Arc<str>,
    /// The index of the log in which a record waited for the group.
    pub log: Option<usize>,
    /// Its start and its end.
    pub period: Range<Instant>,
    /// Whether it ended before the run did.
    pub has_ended: bool,
    /// The instance that had last advanced in that log.
    pub last_host: Option<HostId>,
}

/// The end of a process of a command.
#[derive(Debug, Clone)]
pub struct ProcessEnd {
    /// The instance.
    pub host: HostId,
    /// The number of the event.
    pub event: u64,
    /// The time.
    pub at: Instant,
    /// The error with which it has exited on its own, if it has.
    pub error: Option<String>,
}

/// A response that has taken a group further in a log than any before.
#[derive(Debug, Clone, Copy)]
struct Advance {
    to: Offset,
    at: Instant,
    host: Option<HostId>,
}

#[derive(Debug, Clone, Default)]
struct GroupHistory {
    fetches: Vec<Advance>,
    commits: Vec<Advance>,
}

/// The progress of the command of `kafkasim test`.
#[derive(Debug, Clone, Default)]
pub struct CommandProgress {
    /// The ends of its processes, in order.
    pub process_ends: Vec<ProcessEnd>,
    /// The base offset and the time of the batches of each input log.
    appends: VecMap<usize, Vec<(Offset, Instant)>>,
    groups: VecMap<(usize, Arc<str>), GroupHistory>,
    /// The times of the acknowledged writes to each topic of `writes` and `dead_letters`.
    writes: VecMap<Arc<str>, Vec<Instant>>,
}

fn advance(list: &mut Vec<Advance>, to: Offset, event: &TraceEvent) {
    if list.last().is_none_or(|last| last.to < to) {
        list.push(Advance { to, at: event.at, host: event.host });
    }
}

/// Returns the longest of these waits that is only the application's usual interval.
fn usual_limit(waits: &[CommandStall]) -> Duration {
    let mut lengths: Vec<Duration> =
        waits.iter().filter(|wait| wait.has_ended).map(CommandStall::length).collect();
    lengths.sort_unstable();
    lengths.get(lengths.len().saturating_sub(1) / 2).map_or(Duration::ZERO, |median| *median * 2)
        + INTERVAL_MARGIN
}

impl CommandStall {
    /// Returns how long it lasted.
    pub fn length(&self) -> Duration {
        self.period.end.saturating_since(self.period.start)
    }

    fn overlap(&self, other: &CommandStall) -> Duration {
        self.period.end.min(other.period.end).saturating_since(self.period.start.max(other.period.start))
    }
}

impl CommandProgress {
    pub(super) fn on_append(&mut self, log: usize, base: Offset, at: Instant) {
        let appends = self.appends.entry(log).or_default();
        appends.truncate(appends.partition_point(|(appended, _)| *appended < base));
        appends.push((base, at));
    }

    pub(super) fn on_stopped(&mut self, host: HostId, kind: &StopKind, event: &TraceEvent) {
        let error = match kind {
            StopKind::End => return,
            StopKind::Halt { reason } => reason.error(),
            _ => None,
        };
        self.process_ends.push(ProcessEnd { host, event: event.event, at: event.at, error });
    }

    pub(super) fn observe(
        &mut self,
        event: &TraceEvent,
        data: &ExternalEvent,
        reads: &ExternalReads,
        model: &Model,
    ) {
        match data {
            ExternalEvent::Fetched { client, fetched } => {
                let Some(log) = model.log_of(&fetched.partition) else { return };
                for group in reads.groups_reading(client, log) {
                    let history = self.groups.entry((log, group.clone())).or_default();
                    advance(&mut history.fetches, fetched.offsets.end, event);
                }
            }
            ExternalEvent::Committed { group, offsets, .. } => {
                for (partition, offset) in offsets {
                    self.on_commit(group, partition, *offset, event, model);
                }
            }
            // The response to the commit may have been lost.
            ExternalEvent::OffsetsFetched { group, offsets, .. } => {
                for (partition, offset) in
                    offsets.iter().filter_map(|(partition, offset)| Some((partition, (*offset)?)))
                {
                    self.on_commit(group, partition, offset, event, model);
                }
            }
            ExternalEvent::Acked { batch, .. } => {
                let topic = &batch.producer.partition.topic;
                let tables = &model.config().plan.applications;
                let mut declared =
                    tables.iter().flat_map(|table| table.writes.iter().chain(&table.dead_letters));
                if declared.any(|name| **name == **topic) {
                    self.writes.entry(topic.clone()).or_default().push(event.at);
                }
            }
            _ => {}
        }
    }

    fn on_commit(
        &mut self,
        group: &Arc<str>,
        partition: &TopicPartition,
        to: Offset,
        event: &TraceEvent,
        model: &Model,
    ) {
        if let Some(log) = model.log_of(partition) {
            advance(&mut self.groups.entry((log, group.clone())).or_default().commits, to, event);
        }
    }

    fn appended_at(&self, (log, offset): InputRecord) -> Option<Instant> {
        let appends = self.appends.get(&log)?;
        appends[..appends.partition_point(|(base, _)| *base <= offset)].last().map(|(_, at)| *at)
    }

    /// Returns when a group first committed an offset after an input record, if one has.
    pub fn committed_at(&self, (log, offset): InputRecord) -> Option<Instant> {
        let histories = self.groups.iter().filter(|((group_log, _), _)| *group_log == log);
        let commits =
            histories.filter_map(|(_, history)| history.commits.iter().find(|commit| commit.to > offset));
        commits.map(|commit| commit.at).min()
    }

    /// Returns the time from the append of an input record to its commit, or until now if it has not been committed.
    pub fn processing_period(&self, record: InputRecord, model: &Model) -> Range<Instant> {
        let end = self.committed_at(record).unwrap_or(model.now());
        self.appended_at(record).unwrap_or(end)..end
    }

    /// Returns the time before each advance, and before the end of the run, in which a record waited.
    fn waits(
        &self,
        kind: ApplicationStallKind,
        (log, group): &(usize, Arc<str>),
        advances: &[Advance],
        model: &Model,
    ) -> Vec<CommandStall> {
        let mut waits = Vec::new();
        let mut last = Advance { to: model.log(*log).start, at: Instant::ZERO, host: None };
        let end = Advance { to: model.log(*log).committed.end(), at: model.now(), host: None };
        for (index, next) in advances.iter().chain([&end]).enumerate() {
            let first = model.log(*log).first_readable(last.to.min(next.to), next.to, true);
            if let Some(appended_at) = first.and_then(|offset| self.appended_at((*log, offset))) {
                waits.push(CommandStall {
                    kind,
                    subject: group.clone(),
                    log: Some(*log),
                    period: appended_at.max(last.at)..next.at,
                    has_ended: index < advances.len(),
                    last_host: last.host,
                });
            }
            last = *next;
        }
        waits
    }

    /// Returns the time after each write to a topic, up to the next or to the end of the input.
    fn write_gaps(&self, topic: &Arc<str>, times: &[Instant], end: &EndOfRun) -> Vec<CommandStall> {
        let last_input = self.appends.values().filter_map(|appends| Some(appends.last()?.1)).max();
        let until = last_input.or(end.settle_started).unwrap_or(end.at);
        let mut gaps = Vec::new();
        for (index, from) in times.iter().enumerate() {
            let next = times.get(index + 1);
            gaps.push(CommandStall {
                kind: ApplicationStallKind::Writes,
                subject: topic.clone(),
                log: None,
                period: *from..next.copied().unwrap_or(until).max(*from),
                has_ended: true,
                last_host: None,
            });
        }
        gaps
    }

    /// Returns the stalls. A client library can fetch for an application that hangs, so commits and writes count too,
    /// but only if neither their usual interval nor a stall of fetches accounts for them.
    pub fn stalls(&self, end: &EndOfRun, model: &Model) -> Vec<CommandStall> {
        let mut of_fetches = Vec::new();
        let mut others = Vec::new();
        for (key, history) in self.groups.iter().filter(|(_, history)| !history.commits.is_empty()) {
            let mut waits = self.waits(ApplicationStallKind::Fetches, key, &history.fetches, model);
            waits.retain(|wait| wait.length() >= SHORTEST);
            of_fetches.extend(waits);
            others.push(self.waits(ApplicationStallKind::Commits, key, &history.commits, model));
        }
        others.extend(self.writes.iter().map(|(topic, times)| self.write_gaps(topic, times, end)));
        let mut all = of_fetches.clone();
        for waits in others {
            let limit = usual_limit(&waits);
            for wait in waits.into_iter().filter(|wait| wait.length() > limit) {
                let related = of_fetches.iter().filter(|other| wait.log.is_none() || other.log == wait.log);
                let explained = related.map(|other| wait.overlap(other)).max().unwrap_or_default();
                if wait.length() > explained + limit {
                    all.push(wait);
                }
            }
        }
        all
    }
}
