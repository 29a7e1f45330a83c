//! group-reads-all (G-9): nothing is skipped that is committed as read.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use engine::history::{HistoryEvent, PositionReason, STAYS_PAUSED, Value};
use engine::plan::HostId;
use engine::trace::{Fact, StopKind, TraceEvent, WorldFact};
use reports::model::Anomaly;

use super::GroupPartition;
use super::absence::Absence;
use super::delivered::Delivered;
use super::due::Due;
use crate::model::Permit;
use crate::{
    Check, EndOfRun, Findings, GroupFacts, Interest, Model, PermittedLoss, Responsible, Step, TopicGone,
    Violation,
};

/// Why a group does not get records.
#[derive(Debug, Clone)]
struct Why {
    anomaly: Anomaly,
    reason: String,
    prevented_by: Option<String>,
    responsible: Vec<Responsible>,
}

impl Why {
    /// They are there, and nobody reads them.
    fn unread(reason: &str, prevented_by: Option<&str>, responsible: Vec<Responsible>) -> Why {
        let (reason, prevented_by) = (reason.to_owned(), prevented_by.map(str::to_owned));
        Why { anomaly: Anomaly::Unread, reason, prevented_by, responsible }
    }

    /// Retention took them before anybody came for them.
    fn deleted(permit: &Permit) -> Why {
        let prevented_by = permit.prevented_by.as_deref();
        let why = Why::unread(&permit.reason, prevented_by, permit.responsible.clone());
        Why { anomaly: Anomaly::Lost, ..why }
    }
}

/// What the members of a group were given of one partition.
#[derive(Debug, Default)]
struct Read {
    /// From here on it is expected to read.
    start: Option<Offset>,
    /// What they are done with: at once, unless the application takes its time.
    done: Delivered,
    /// The highest offset that a client was told to be committed.
    committed: Offset,
    /// Since that commit the group was away for as long as offsets are kept.
    is_forgotten: bool,
    /// A member has begun at a committed offset that may have an epoch of an old topic, and has read nothing since.
    waits: Option<Responsible>,
    /// Who has it leaves it paused.
    paused: Option<Responsible>,
    /// What was passed over with permission: from, to, and why; `None`: that is for others to tell.
    passed: Vec<(Offset, Offset, Option<Why>)>,
}

/// Every committed record between where a group began to read and what it has committed was delivered to one of its members,
/// and the application is done with it if it takes its time: at least once. Source: G-9.
///
/// What the configuration, or an event that was asked for, leaves unread is permitted:
///
/// - automatic commits of what is still being worked on;
/// - a partition that librdkafka keeps paused;
/// - `auto.offset.reset=latest` wherever a group has no offset any more, or not yet ([`Due`]);
/// - what retention deletes before the group has read it (this is lost);
/// - a setting with which the group never gets a record done;
/// - what lies below the end of the old topic in one that was created again: members go on there at any place that they had in
///   the old one, or that one of them commits late (KAFKA-12257);
/// - everything in such a topic, if the offset was committed with a leader epoch that the new one has not reached yet.
#[derive(Debug, Default)]
pub struct GroupReadsAll {
    due: Due,
    read: VecMap<GroupPartition, Read>,
    /// What members were given and are not done with: partition, first offset and end.
    at_work: VecMap<HostId, Vec<(TopicPartition, Offset, Offset)>>,
    absence: Absence,
    /// Members that ended with work in their hands.
    deaths: VecMap<Arc<str>, Vec<Responsible>>,
    /// How it shows that a group never gets a record done.
    stuck: VecMap<Arc<str>, Responsible>,
    /// Topics that were deleted, and who asked for it.
    gone: VecMap<String, Vec<Responsible>>,
}

impl GroupReadsAll {
    fn of(&mut self, group: &str, partition: &TopicPartition) -> &mut Read {
        self.read.entry((Arc::from(group), partition.clone())).or_default()
    }

    /// A member goes on at `offset` by `auto.offset.reset`: what is due below is passed over, as far as it is still there.
    fn begins(
        &mut self,
        (group, partition, offset): (&str, &TopicPartition, Offset),
        reason: PositionReason,
        event: &TraceEvent,
        model: &Model,
    ) {
        let due = self.due.from(group, partition).min(offset);
        let read = self.of(group, partition);
        let is_forgotten = read.is_forgotten && read.start.is_some();
        let next = read.done.end().max(*read.start.get_or_insert(due));
        if next >= offset {
            return;
        }
        let log = model.log_of(partition).map(|log| model.log(log));
        let first = log.map_or(next, |log| log.start.clamp(next, offset));
        let permit = log.and_then(|log| log.start_permit.as_ref()).filter(|permit| permit.is_retention());
        read.passed.push((next, first, permit.map(Why::deleted)));
        let what = match reason {
            PositionReason::Reset => format!(
                "{partition} ends or begins beyond {next}, where group {group} was: it goes on at {offset}"
            ),
            _ => format!("group {group} has no offset of {partition}: it begins to read at {offset}"),
        };
        let cause = Responsible { fault: None, event: event.event, at: event.at, what };
        let Some(reset) = &model.config().groups[group].skips else {
            return read.passed.push((first, offset, None));
        };
        let why = if is_forgotten {
            // It had an offset there (KIP-211).
            let minutes = model.config().offsets_retention.as_secs() / 60;
            let both = format!("offsets.retention.minutes={minutes} and {reset}");
            Why::unread(&both, Some("a longer offsets.retention.minutes"), vec![cause])
        } else {
            Why::unread(reset, Some("auto.offset.reset=earliest"), vec![cause])
        };
        read.passed.push((first, offset, Some(why)));
    }

    /// Members were given records.
    fn polled(
        &mut self,
        (host, group, partition): (HostId, &str, &TopicPartition),
        records: &[(Offset, Value)],
        event: &TraceEvent,
        model: &Model,
        found: &mut Findings,
    ) {
        found.examined += records.len() as u64;
        let (Some((first, _)), Some((last, _))) = (records.first(), records.last()) else { return };
        let facts = &model.config().groups[group];
        if self.gone.contains_key(&*partition.topic) {
            self.of(group, partition).start.get_or_insert(0);
        }
        let read = self.of(group, partition);
        (read.waits, read.paused) = (None, None);
        let done = &mut read.done;
        let is_again = facts.obstacle.is_some() && done.gaps(*first, first + 1).is_empty();
        if facts.takes_time || (facts.obstacle.is_some() && facts.transforms_to.is_some()) {
            self.at_work.entry(host).or_default().push((partition.clone(), *first, last + 1));
        } else {
            records.iter().for_each(|(offset, _)| _ = done.add(*offset));
        }
        if is_again {
            let what =
                format!("{} gets {partition} from {first} on again, and again in vain", model.name(host));
            self.is_stuck(group, event, what);
        }
    }

    /// Who copies is done with what it was given when its transaction is committed; after an aborted one all of it comes again.
    fn ended(&mut self, host: HostId, group: &str, is_committed: bool) {
        let given = self.at_work.remove(&host).unwrap_or_default();
        for (partition, from, to) in given.into_iter().filter(|_| is_committed) {
            self.of(group, &partition).done.fill(from, to);
        }
    }

    fn is_stuck(&mut self, group: &str, event: &TraceEvent, what: String) {
        let seen = Responsible { fault: None, event: event.event, at: event.at, what };
        self.stuck.entry(Arc::from(group)).or_insert(seen);
    }

    /// Of those that never get a record done nobody will read more.
    fn give_up(&mut self, model: &Model) {
        for (group, facts) in &model.config().groups {
            let Some(permit) = model.obstacle(group) else { continue };
            let seen: Vec<Responsible> =
                permit.responsible.iter().chain(self.stuck.get(&**group)).cloned().collect();
            for (_, log) in model.logs().filter(|(_, log)| facts.wants(&log.id.partition.topic)) {
                let due = self.due.from(group, &log.id.partition);
                let read = self.of(group, &log.id.partition);
                let next = *read.start.get_or_insert(due);
                let why = Why::unread(&permit.reason, permit.prevented_by.as_deref(), seen.clone());
                read.passed.push((next, log.committed.end(), Some(why)));
            }
        }
    }

    /// A machine has ended, and with it what it was working on.
    fn stopped(&mut self, host: HostId, group: &str, event: &TraceEvent, model: &Model) {
        let lost = self.at_work.remove(&host).unwrap_or_default();
        if let Some((partition, from, _)) = lost.first() {
            let what = format!("{} ends while it works on {partition} from {from}", model.name(host));
            let own = Responsible { fault: None, event: event.event, at: event.at, what };
            let cause = model.fault_at(host, event.event).unwrap_or(own);
            self.deaths.entry(Arc::from(group)).or_default().push(cause);
        }
    }

    /// Says what a group did not get of a partition.
    fn judge(
        &mut self,
        (group, partition): &GroupPartition,
        mut read: Read,
        end: &EndOfRun,
        model: &Model,
        found: &mut Findings,
    ) {
        let Some(facts) = model.config().groups.get(&**group) else { return };
        let (Some(index), Some(start)) = (model.log_of(partition), read.start) else { return };
        // What belongs to aborted transactions is not delivered: `no-aborted-reads` and `exactly-once` judge there.
        let reader = facts.members.first();
        if reader.is_some_and(|reader| model.config().reads_transactions(*reader, &partition.topic)) {
            return;
        }
        found.evaluations += 1;
        let log = model.log(index);
        let loss = |(from, to): (Offset, Offset), why: &Why| PermittedLoss {
            anomaly: why.anomaly,
            partition: partition.clone(),
            offsets: (from, (to - 1).max(from)),
            records: log.readable_between(from, to, false),
            event: end.event,
            at: end.at,
            reason: why.reason.clone(),
            prevented_by: why.prevented_by.clone(),
            responsible: why.responsible.clone(),
        };
        if let Some(permit) = log.start_permit.as_ref().filter(|permit| permit.is_retention()) {
            // Nobody came for these at all.
            let last = read.passed.iter().map(|(_, to, _)| *to).max().unwrap_or(start);
            let next = last.max(start).max(read.done.end()).max(read.committed);
            read.passed.push((next, log.start, Some(Why::deleted(permit))));
        }
        if let Some(seen) = read.waits.take().filter(|_| model.is_below_old_epoch(partition)) {
            let reason = format!("an old leader epoch of {}, which was created again", partition.topic);
            read.passed.push((start, log.committed.end(), Some(Why::unread(&reason, None, vec![seen]))));
        }
        if let Some(seen) = read.paused.take() {
            let why = Why::unread(STAYS_PAUSED.0, Some(STAYS_PAUSED.1), vec![seen]);
            read.passed.push((read.committed.max(start), log.committed.end(), Some(why)));
        }
        if let Some(who) = self.gone.get(&*partition.topic) {
            let reason = format!("{} was created again", partition.topic);
            let why = Why::unread(&reason, None, who.clone());
            read.passed.push((start, model.end_of_old(partition), Some(why)));
        }
        for (from, to, why) in &read.passed {
            let to = *to.min(&log.committed.end());
            let gaps = read.done.gaps(*from, to);
            if let Some(why) = why {
                let losses = gaps.into_iter().map(|gap| loss(gap, why));
                losses.filter(|loss| loss.records > 0).for_each(|loss| found.permitted(loss));
            }
            read.done.fill(*from, to);
        }
        let skipped = |(from, to): &(Offset, Offset)| {
            log.first_readable(*from, *to, false).filter(|offset| !log.is_excused(*offset))
        };
        let gaps = read.done.gaps(start, read.committed.min(log.committed.end()));
        let gaps: Vec<((Offset, Offset), Offset)> =
            gaps.into_iter().filter_map(|gap| Some((gap, skipped(&gap)?))).collect();
        let deaths = self.deaths.get(group).cloned().unwrap_or_default();
        if commits_too_early(facts) && !deaths.is_empty() {
            let (reason, prevented_by) = WORK_IN_BACKGROUND;
            let why = Why::unread(reason, Some(prevented_by), deaths);
            gaps.iter().for_each(|(gap, _)| found.permitted(loss(*gap, &why)));
        } else if let Some((_, offset)) = gaps.first() {
            let summary = format!(
                "group {group} has committed {} of {partition}, and no member is done with offset {offset}",
                read.committed
            );
            let violation = Violation::seen_at_end(end, model, Some(index), summary);
            found.violation(violation.with_offsets(*offset, offset + 1));
        }
    }
}

impl Check for GroupReadsAll {
    fn interest(&self) -> Interest {
        let client = Interest::GROUP_CLIENT.and(Interest::POLLED).and(Interest::POSITIONED);
        client.and(Interest::TRANSACTION).and(Absence::INTEREST)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, found: &mut Findings) {
        if let Some(away) = self.absence.observe(event, model) {
            let own = self.read.iter_mut().filter(|((group, _), _)| *group == away);
            own.for_each(|(_, read)| read.is_forgotten = true);
        }
        let Some(host) = event.host else { return };
        let Some(group) = model.config().group_of(host) else { return };
        self.due.observe(event, model);
        match &event.fact {
            Fact::World(WorldFact::Stopped { kind }) if *kind != StopKind::End => {
                self.stopped(host, group, event, model);
            }
            Fact::Client(HistoryEvent::Polled { partition, records }) => {
                self.polled((host, group, partition), records, event, model, found);
            }
            Fact::Client(HistoryEvent::Processed { partition, offsets: (from, to) }) => {
                let at_work = self.at_work.entry(host).or_default();
                at_work.retain(|(other, first, _)| (other, first) != (partition, from));
                self.of(group, partition).done.fill(*from, *to);
            }
            Fact::Client(HistoryEvent::LeftPaused { partition }) => {
                let what = format!("{} has {partition} again, still paused", model.name(host));
                self.of(group, partition).paused =
                    Some(Responsible { fault: None, event: event.event, at: event.at, what });
            }
            Fact::Client(HistoryEvent::TransactionEnded { is_committed }) => {
                self.ended(host, group, *is_committed != Some(false));
            }
            Fact::Client(HistoryEvent::Positioned { partition, offset, reason }) => match reason {
                PositionReason::Start | PositionReason::Reset => {
                    self.begins((group, partition, *offset), *reason, event, model);
                }
                PositionReason::Committed if model.is_below_old_epoch(partition) => {
                    let name = model.name(host);
                    let what =
                        format!("{name} begins at {offset}, committed with a leader epoch of the old topic");
                    let read = self.of(group, partition);
                    read.start.get_or_insert(0);
                    read.waits = Some(Responsible { fault: None, event: event.event, at: event.at, what });
                }
                PositionReason::TruncationDetected | PositionReason::Committed | PositionReason::Sought => {}
            },
            Fact::Client(HistoryEvent::OffsetsFetched { offsets, .. })
                if model.config().groups[group].obstacle.is_some() =>
            {
                if let Some((partition, _)) = offsets.iter().find(|(_, offset)| offset.is_none()) {
                    let what =
                        format!("{} is told that {group} has no offset of {partition}", model.name(host));
                    self.is_stuck(group, event, what);
                }
            }
            Fact::Client(HistoryEvent::OffsetsCommitted { offsets, .. }) => {
                for (partition, offset) in offsets {
                    let read = self.of(group, partition);
                    (read.committed, read.is_forgotten) = (read.committed.max(*offset), false);
                }
            }
            _ => {}
        }
    }

    /// Offsets are told by name: who asks where a topic begins or ends that was created again without its knowledge is told so of the
    /// new one.
    fn told_of_old(&mut self, event: &TraceEvent, model: &Model, _found: &mut Findings) {
        let Fact::Client(HistoryEvent::Positioned { partition, offset, reason }) = &event.fact else {
            return;
        };
        let Some(group) = event.host.and_then(|host| model.config().group_of(host)) else { return };
        if !matches!(reason, PositionReason::Start | PositionReason::Reset) {
            return;
        }
        // Who begins at the start of the new one passes over what is not there any more.
        let start = model.log_of(partition).map_or(0, |log| model.log(log).start);
        let is_latest = model.config().groups[group].skips.is_some();
        let offset = if is_latest { *offset } else { start.min(*offset) };
        self.begins((group, partition, offset), *reason, event, model);
    }

    fn topic_gone(&mut self, gone: &TopicGone, _event: &TraceEvent, _model: &Model, _found: &mut Findings) {
        self.read.retain(|(_, partition), _| !gone.had(partition));
        let at_work = self.at_work.values_mut();
        at_work.for_each(|at_work| at_work.retain(|(partition, ..)| !gone.had(partition)));
        self.due.topic_gone(&gone.topic);
        let who = gone.permit.iter().flat_map(|permit| permit.responsible.clone()).collect();
        self.gone.insert(gone.topic.clone(), who);
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        // Who lives will be done with what it has.
        for (host, at_work) in std::mem::take(&mut self.at_work) {
            let Some(group) = model.config().group_of(host) else { continue };
            at_work
                .into_iter()
                .for_each(|(partition, from, to)| self.of(group, &partition).done.fill(from, to));
        }
        self.give_up(model);
        for (of, read) in std::mem::take(&mut self.read) {
            self.judge(&of, read, end, model, found);
        }
    }
}

/// The setting that allows it, and what would have prevented it.
const WORK_IN_BACKGROUND: (&str, &str) = (
    "enable.auto.commit=true commits what was polled, and the application was not done with it",
    "enable.auto.commit=false",
);

/// Is polled what is committed, whether the application is done with it or not?
fn commits_too_early(facts: &GroupFacts) -> bool {
    facts.takes_time && facts.works_in_background && facts.commits_by_itself
}

#[cfg(test)]
mod tests {
    use broker::ids::TopicId;
    use broker::trace::Observation;
    use engine::trace::CrashMode;

    use super::super::fixture::{GROUP, group_config};
    use super::*;
    use crate::fixture::{CONSUMER, TraceBuilder, batch, log, partition, values};
    use crate::{CheckResult, JudgeConfig};

    const NAME: &str = "group-reads-all";

    fn config(change: impl Fn(&mut GroupFacts)) -> JudgeConfig {
        let mut config = group_config();
        change(config.groups.get_mut(GROUP).expect("it is there"));
        config
    }

    fn started(config: JudgeConfig) -> TraceBuilder {
        let mut trace = TraceBuilder::started(config);
        trace.write(0, &[1, 2], batch(0, 10, 0, 1)).commit(0, 0, 0, 10);
        trace
    }

    /// Ten records, delivered in these runs to a group that began at 2 and has committed 8.
    fn outcome(runs: &[(i64, u64)]) -> CheckResult {
        let mut trace = started(group_config());
        trace.positioned(2);
        for (from, count) in runs {
            trace.poll(*from, values(0..*count));
        }
        trace.saved(8);
        trace.outcome(NAME)
    }

    fn latest(is_so: bool) -> Option<String> {
        is_so.then(|| "auto.offset.reset=latest".to_owned())
    }

    #[test]
    fn everything_at_least_once_is_accepted() {
        assert_eq!(outcome(&[(2, 6)]), CheckResult::Held);
        assert_eq!(outcome(&[(2, 3), (4, 5), (2, 1)]), CheckResult::Held);
    }

    #[test]
    fn g_9_a_record_that_nobody_got_is_rejected() {
        assert_eq!(outcome(&[(2, 2), (5, 4)]), CheckResult::Violated);
        assert_eq!(outcome(&[(2, 5)]), CheckResult::Violated);
    }

    /// Eight records are polled and committed, three of them processed; then the member may die.
    fn half_done(in_background: bool, dies: bool) -> CheckResult {
        let mut trace = started(config(|group| {
            (group.takes_time, group.works_in_background, group.commits_by_itself) =
                (true, in_background, true);
        }));
        trace.positioned(0).poll(0, values(0..3)).poll(3, values(3..8));
        trace.client(CONSUMER, HistoryEvent::Processed { partition: partition(), offsets: (0, 3) }).saved(8);
        if dies {
            trace.world(CONSUMER, WorldFact::Stopped { kind: StopKind::Crash(CrashMode::Process) });
        }
        trace.outcome(NAME)
    }

    #[test]
    fn what_a_member_still_works_on_is_no_loss() {
        assert_eq!(half_done(true, false), CheckResult::Held);
    }

    #[test]
    fn g_9_what_dies_with_a_member_is_lost_and_only_work_in_the_background_permits_it() {
        assert_eq!(half_done(true, true), CheckResult::PermittedLoss);
        assert_eq!(half_done(false, true), CheckResult::Violated);
    }

    /// What is permitted: anomaly, number of records, reason.
    fn permitted(trace: TraceBuilder) -> Vec<(Anomaly, u64, String)> {
        let result = trace.verdict(NAME);
        assert!(result.violations.is_empty(), "{:?}", result.violations);
        result.permitted.into_iter().map(|loss| (loss.anomaly, loss.records, loss.reason)).collect()
    }

    fn unread(records: u64, reason: &str) -> (Anomaly, u64, String) {
        (Anomaly::Unread, records, reason.to_owned())
    }

    #[test]
    fn a_group_that_begins_at_the_end_passes_over_records_each_time() {
        for (resets_to_latest, wanted) in [(true, 2 + 4), (false, 0)] {
            let mut trace = started(config(|group| group.skips = latest(resets_to_latest)));
            trace.positioned(2).poll(2, values(0..2)).saved(4).positioned(8).poll(8, values(0..2)).saved(10);
            let found = permitted(trace);
            assert!(found.iter().all(|one| one.2 == "auto.offset.reset=latest"), "{found:?}");
            assert_eq!(found.iter().map(|one| one.1).sum::<u64>(), wanted);
        }
    }

    #[test]
    fn what_a_group_skips_whose_offsets_were_forgotten_has_two_reasons() {
        for (away_s, reason) in [
            (61, "offsets.retention.minutes=1 and auto.offset.reset=latest"),
            (59, "auto.offset.reset=latest"),
        ] {
            let mut trace = started(config(|group| group.skips = latest(true)));
            trace.positioned(0).poll(0, values(0..2)).saved(2);
            trace.crash(CONSUMER, CrashMode::Process).wait(away_s * 1_000);
            trace.world(CONSUMER, WorldFact::Started { incarnation: 1 }).positioned(8);
            assert_eq!(permitted(trace), [unread(6, reason)], "{away_s} s");
        }
    }

    #[test]
    fn what_was_written_before_the_first_member_started_is_not_due() {
        const LATE: u32 = CONSUMER + 1;
        let mut config = config(|group| (group.skips, group.members) = (latest(true), vec![HostId(LATE)]));
        config.hosts.push(config.hosts[CONSUMER as usize].clone());
        let mut trace = started(config);
        trace.world(LATE, WorldFact::Started { incarnation: 0 });
        trace.write(0, &[1, 2], batch(10, 3, 0, 2)).commit(0, 0, 10, 13);
        let (partition, reason) = (partition(), PositionReason::Start);
        trace.client(LATE, HistoryEvent::Positioned { partition, offset: 13, reason });
        assert_eq!(permitted(trace), [unread(3, "auto.offset.reset=latest")]);
    }

    #[test]
    fn what_retention_took_and_what_was_skipped_are_two_numbers() {
        let mut config = config(|group| group.skips = latest(true));
        config.topics.get_mut("orders").expect("it is there").retention.ms = Some(1);
        let mut trace = started(config);
        trace.positioned(0).poll(0, values(0..2)).saved(2);
        trace.node(0, Observation::LogStartAdvanced { log: log(), from: 0, to: 5 });
        let (partition, reason) = (partition(), PositionReason::Reset);
        trace.client(CONSUMER, HistoryEvent::Positioned { partition, offset: 9, reason });
        trace.poll(9, values(0..1)).saved(10);
        let deleted = (Anomaly::Lost, 3, "retention.ms=1".to_owned());
        assert_eq!(permitted(trace), [deleted, unread(4, "auto.offset.reset=latest")]);
    }

    #[test]
    fn what_goes_while_nobody_comes_is_lost_and_what_was_read_is_not() {
        let mut config = group_config();
        config.topics.get_mut("orders").expect("it is there").retention.ms = Some(1);
        let mut trace = started(config);
        trace.positioned(0).poll(0, values(0..2)).saved(2);
        trace.node(0, Observation::LogStartAdvanced { log: log(), from: 0, to: 5 });
        assert_eq!(permitted(trace), [(Anomaly::Lost, 3, "retention.ms=1".to_owned())]);
    }

    #[test]
    fn a_group_with_an_obstacle_gets_nothing_more() {
        let reason = "max.poll.interval.ms=300000 is less than the work on one poll (420s)";
        let mut trace = started(config(|group| {
            (group.takes_time, group.obstacle) = (true, Some((reason.to_owned(), String::new())));
        }));
        let processed = HistoryEvent::Processed { partition: partition(), offsets: (0, 1) };
        trace.positioned(0).poll(0, values(0..1)).client(CONSUMER, processed).poll(0, values(0..1));
        let result = trace.verdict(NAME);
        let [loss] = &result.permitted[..] else { panic!("{:?}", result.permitted) };
        assert_eq!((loss.anomaly, loss.offsets, loss.reason.as_str()), (Anomaly::Unread, (1, 9), reason));
        assert!(loss.responsible[0].what.contains("again"), "{:?}", loss.responsible);
    }

    #[test]
    fn a_copy_with_an_obstacle_has_read_only_what_it_committed() {
        for (is_committed, wanted) in [(Some(true), 6), (Some(false), 10)] {
            let mut trace = started(config(|group| {
                group.transforms_to = Some("copies".to_owned());
                group.obstacle = Some(("a setting".to_owned(), String::new()));
            }));
            trace.positioned(0).poll(0, values(0..4));
            trace.client(CONSUMER, HistoryEvent::TransactionEnded { is_committed });
            assert_eq!(permitted(trace), [unread(wanted, "a setting")], "{is_committed:?}");
        }
    }

    #[test]
    fn who_begins_with_an_old_leader_epoch_reads_nothing_in_a_new_topic() {
        for (reads_on, wanted) in [(false, 3), (true, 0)] {
            let mut trace = TraceBuilder::started(group_config());
            let (topic, topic_id) = ("orders".to_owned(), TopicId::from_u128(9));
            trace.elect(Some(0), 2, &[0, 1, 2]).delete_topic().create(&topic, topic_id, 3);
            trace.client(CONSUMER, HistoryEvent::TopicReplaced { topic, topic_id });
            let (partition, reason) = (partition(), PositionReason::Committed);
            trace.client(CONSUMER, HistoryEvent::Positioned { partition, offset: 5, reason });
            if reads_on {
                trace.poll(0, values(0..3));
            }
            assert_eq!(permitted(trace).iter().map(|one| one.1).sum::<u64>(), wanted);
        }
    }

    #[test]
    fn kafka_12257_an_old_offset_in_a_new_topic_passes_over_its_beginning() {
        let mut trace = started(group_config());
        trace.positioned(0).poll(0, values(0..4)).saved(4).replace_topic(true);
        // In this trace the ten records stand for those of the new topic.
        trace.poll(4, values(20..26)).saved(10);
        assert_eq!(permitted(trace), [unread(4, "orders was created again")]);
    }

    #[test]
    fn who_takes_a_new_topic_for_the_old_one_may_begin_at_its_end_if_he_wants_that() {
        for (is_latest, wanted) in [(true, CheckResult::PermittedLoss), (false, CheckResult::Violated)] {
            let mut trace = TraceBuilder::started(config(|group| group.skips = latest(is_latest)));
            let (topic, topic_id) = ("orders".to_owned(), TopicId::from_u128(9));
            trace.delete_topic().create("orders", topic_id, 8).positioned(5);
            trace.client(CONSUMER, HistoryEvent::TopicReplaced { topic, topic_id });
            trace.poll(5, values(20..23)).saved(8);
            assert_eq!(trace.outcome(NAME), wanted, "{is_latest}");
        }
    }
}
