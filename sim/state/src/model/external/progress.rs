//! When a command has received, committed and written records, and so when it stalled.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::history::{Acks, ExternalEvent, SentBatch, Value};
use plan::trace::{StopKind, TraceEvent};
use reports::model::{ApplicationStallKind, WARNING_US};

use super::outputs::InputRecord;
use super::reads::ExternalReads;
use crate::ranges::RangeSet;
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

/// The output that a command has sent for one id.
#[derive(Debug, Clone)]
struct SentOutput {
    /// From its first request to its last.
    period: Range<Instant>,
    /// The topics to which it was written outside of a transaction, as far as the command can know.
    written: Vec<Arc<str>>,
}

/// The progress of the command of `kafkasim test`.
#[derive(Debug, Clone, Default)]
pub struct CommandProgress {
    /// The ends of its processes, in order.
    pub process_ends: Vec<ProcessEnd>,
    /// The base offset and the time of the batches of each input log.
    appends: VecMap<usize, Vec<(Offset, Instant)>>,
    groups: VecMap<(usize, Arc<str>), GroupHistory>,
    /// The time and the instance of each acknowledged write to a topic of `writes` or `dead_letters`.
    writes: VecMap<Arc<str>, Vec<(Instant, Option<HostId>)>>,
    outputs: BTreeMap<Value, SentOutput>,
    /// When each instance that has not begun to read or write was started.
    starting: VecMap<HostId, Instant>,
    /// The times from the start of a process until it began to read or write.
    starts: Vec<(HostId, Range<Instant>)>,
    /// Since when each instance that is down or paused has been so.
    halted: VecMap<HostId, Instant>,
    /// The times in which every instance was down or paused, and after which one ran again.
    outages: Vec<Range<Instant>>,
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

    pub(super) fn on_started(&mut self, host: HostId, at: Instant) {
        self.starting.insert(host, at);
    }

    pub(super) fn on_halted(&mut self, host: HostId, at: Instant) {
        self.halted.entry(host).or_insert(at);
    }

    /// Notes that one of this many instances has been started or resumed.
    pub(super) fn on_running(&mut self, host: HostId, instances: usize, at: Instant) {
        if self.halted.len() == instances {
            self.outages.extend(self.halted.values().max().map(|since| *since..at));
        }
        self.halted.remove(&host);
    }

    fn on_output(&mut self, batch: &SentBatch, is_written: bool, at: Instant, model: &Model) {
        let topic = &batch.producer.partition.topic;
        if !model.config().plan.is_command_output(topic) {
            return;
        }
        for id in &batch.ids {
            let output =
                self.outputs.entry(*id).or_insert(SentOutput { period: at..at, written: Vec::new() });
            output.period.end = at;
            output.written.extend((is_written && !batch.is_transactional).then(|| topic.clone()));
        }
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
        use ExternalEvent::{Fetched, Joining, OffsetsFetched, Positioned, Sent};
        if matches!(
            data,
            Joining { .. } | OffsetsFetched { .. } | Positioned { .. } | Fetched { .. } | Sent(_)
        ) && let Some(host) = event.host
            && let Some(started) = self.starting.remove(&host)
        {
            self.starts.push((host, started..event.at));
        }
        match data {
            Sent(batch) => self.on_output(batch, batch.producer.acks == Acks::None, event.at, model),
            Fetched { client, fetched } => {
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
            OffsetsFetched { group, offsets, .. } => {
                for (partition, offset) in
                    offsets.iter().filter_map(|(partition, offset)| Some((partition, (*offset)?)))
                {
                    self.on_commit(group, partition, offset, event, model);
                }
            }
            ExternalEvent::Acked { batch, .. } => {
                self.on_output(batch, true, event.at, model);
                let topic = &batch.producer.partition.topic;
                let tables = &model.config().plan.applications;
                let mut declared =
                    tables.iter().flat_map(|table| table.writes.iter().chain(&table.dead_letters));
                if declared.any(|name| **name == **topic) {
                    self.writes.entry(topic.clone()).or_default().push((event.at, event.host));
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

    /// Returns when a group first got past an input record in one kind of advance, if one has.
    fn passed_at(
        &self,
        (log, offset): InputRecord,
        kind: fn(&GroupHistory) -> &[Advance],
    ) -> Option<Instant> {
        let histories = self.groups.iter().filter(|((group_log, _), _)| *group_log == log);
        let firsts = histories.map(|(_, history)| kind(history));
        firsts.filter_map(|all| Some(all.get(all.partition_point(|advance| advance.to <= offset))?.at)).min()
    }

    /// Returns when a group first committed an offset after an input record, if one has.
    pub fn committed_at(&self, record: InputRecord) -> Option<Instant> {
        self.passed_at(record, |history| &history.commits)
    }

    /// Returns the time from when a group received an input record, or else from its append, until `end`.
    pub fn period_until(&self, record: InputRecord, end: Instant) -> Range<Instant> {
        let received = self.passed_at(record, |history| &history.fetches).or(self.appended_at(record));
        received.unwrap_or(end).min(end)..end
    }

    /// Returns the time from the first request with output for an id to the last request or acknowledgement.
    pub(super) fn sending_period(&self, id: Value) -> Option<Range<Instant>> {
        self.outputs.get(&id).map(|output| output.period.clone())
    }

    /// Returns whether output for an id was acknowledged, or sent with `acks=0`, outside of a transaction.
    pub(super) fn is_written(&self, id: Value, topic: &str) -> bool {
        self.outputs.get(&id).is_some_and(|output| output.written.iter().any(|name| **name == *topic))
    }

    /// Returns the longest part of a wait in which some instance ran, and the one that it `awaited` was not starting.
    /// If those parts are a long stall together, it returns the whole wait.
    fn while_running(&self, awaited: Option<HostId>, wait: CommandStall) -> CommandStall {
        let own = self.starts.iter().filter(|(host, _)| awaited == Some(*host));
        let excused = own.map(|(_, period)| period).chain(&self.outages);
        let excused: RangeSet = excused.map(|period| period.start.0 as i64..period.end.0 as i64).collect();
        let end = wait.period.end.0 as i64;
        let parts = excused.gaps(wait.period.start.0 as i64, end);
        if parts.iter().map(|(from, to)| (to - from) as u64).sum::<u64>() > WARNING_US {
            return wait;
        }
        let (from, to) = parts.into_iter().max_by_key(|(from, to)| to - from).unwrap_or((end, end));
        let period = Instant(from as u64)..Instant(to as u64);
        CommandStall { period, has_ended: wait.has_ended || to < end, ..wait }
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
                waits.push(self.while_running(
                    last.host.or(next.host),
                    CommandStall {
                        kind,
                        subject: group.clone(),
                        log: Some(*log),
                        period: appended_at.max(last.at)..next.at,
                        has_ended: index < advances.len(),
                        last_host: last.host,
                    },
                ));
            }
            last = *next;
        }
        waits
    }

    /// Returns the time after each write to a topic, up to the next or to the end of the input.
    fn write_gaps(
        &self,
        topic: &Arc<str>,
        writes: &[(Instant, Option<HostId>)],
        end: &EndOfRun,
    ) -> Vec<CommandStall> {
        let last_input = self.appends.values().filter_map(|appends| Some(appends.last()?.1)).max();
        let until = last_input.or(end.settle_started).unwrap_or(end.at);
        let mut gaps = Vec::new();
        for (index, (from, writer)) in writes.iter().enumerate() {
            let next = writes.get(index + 1).map_or(until, |(at, _)| *at);
            gaps.push(self.while_running(
                *writer,
                CommandStall {
                    kind: ApplicationStallKind::Writes,
                    subject: topic.clone(),
                    log: None,
                    period: *from..next.max(*from),
                    has_ended: true,
                    last_host: None,
                },
            ));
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
        others.extend(self.writes.iter().map(|(topic, writes)| self.write_gaps(topic, writes, end)));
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
