//! exactly-once (T-9): of each record that an application transforms, one record is ever delivered.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{NodeId, Offset, TopicPartition};
use engine::history::{HistoryEvent, PositionReason, Value};
use engine::plan::HostId;
use engine::trace::{Fact, StopKind, TraceEvent, WorldFact};
use reports::model::Anomaly;

use crate::group::{Absence, Delivered, home_of, is_coordinator};
use crate::model::{ACKED_BY_NOBODY, LogModel, Permit};
use crate::producer::writes_succeed;
use crate::{
    Check, EndOfRun, Findings, GroupFacts, Interest, JudgeConfig, Model, PermittedLoss, Responsible, Step,
    TopicGone, Violation,
};

/// What a group reads, by partition.
type Source = (Arc<str>, TopicPartition);

/// An application that reads, writes and commits its offsets in transactions: no two records that it made of one record are ever
/// delivered to a client that reads only what is committed (KIP-98, KIP-447); and when the run has settled every record that was
/// there to be read has become another one. Source: T-9.
///
/// What Kafka does too is permitted:
///
/// - the log with the group's offsets, its transactions or the records has lost something by configuration, or the offsets have expired;
/// - a coordinator that was deposed and does not know it tells an old offset (`findings/deposed-coordinator-doubles.sh`);
/// - who reads a topic that is created again goes on in the new one at any place of the old one (KAFKA-12257), to which a broker that
///   still leads that may send it back: what lies below its end need not be copied, and may be twice;
/// - under `group.protocol=consumer` it goes on although the coordinator gives the new topic, which has another id, to somebody else:
///   until it hears of its next assignment both copy the same records.
///
/// Where copies go with their topic, by retention or by request, it is enough that one was written.
#[derive(Debug, Default)]
pub struct ExactlyOnce {
    sources: Vec<Source>,
    /// Of which source and offset a record was made.
    made_of: BTreeMap<Value, (usize, Offset)>,
    /// What of each source was delivered: the first record that was made of it.
    delivered: BTreeMap<(usize, Offset), Value>,
    /// What was made in the last transaction of each application.
    open: VecMap<HostId, Vec<Value>>,
    /// What was acknowledged in a transaction of which nobody knows that it was aborted.
    written: BTreeSet<Value>,
    /// The generation that each member is in, and what was deleted since it came to it.
    terms: VecMap<HostId, (i32, Vec<TopicGone>)>,
    /// What may be made once more, and why.
    may_come_again: BTreeMap<Value, Permit>,
    absence: Absence,
    /// Topics that were deleted by request.
    gone: VecMap<String, Vec<Responsible>>,
    /// Who may wait in a topic that was created again for as many leaders as the old one had: `group-reads-all` says so.
    waiting: VecSet<(HostId, TopicPartition)>,
    /// Applications that have ended themselves, and the error for which they did.
    gave_up: VecMap<HostId, (String, Responsible)>,
}

impl ExactlyOnce {
    fn source(&mut self, group: &str, partition: &TopicPartition) -> usize {
        let is_it = |(other, known): &Source| **other == *group && known == partition;
        self.sources.iter().position(is_it).unwrap_or_else(|| {
            self.sources.push((Arc::from(group), partition.clone()));
            self.sources.len() - 1
        })
    }

    /// An application was misled to go on at `offset`: what it has made from there on it may make again.
    fn send_back(&mut self, (group, partition): (&str, &TopicPartition), offset: Offset, permit: &Permit) {
        let source = self.source(group, partition);
        let again = self.made_of.iter().filter(|(_, (of, at))| *of == source && *at >= offset);
        self.may_come_again.extend(again.map(|(value, _)| (*value, permit.clone())));
    }

    /// A broker has told an application the offsets of its group: old ones, if it coordinates that no more.
    fn hear_offsets(
        &mut self,
        (group, by): (&str, NodeId),
        offsets: &[(TopicPartition, Option<Offset>)],
        event: &TraceEvent,
        model: &Model,
    ) {
        let Some(broker) = model.host_of(by).filter(|broker| !is_coordinator(model, *broker, group)) else {
            return;
        };
        let what =
            format!("{} tells the offsets of {group}, which it coordinates no more", model.name(broker));
        let told = Responsible { fault: None, event: event.event, at: event.at, what };
        let permit = Permit {
            reason: "a coordinator that was deposed and did not know it told an old offset".to_owned(),
            prevented_by: None,
            responsible: model.fault_at(broker, event.event).into_iter().chain([told]).collect(),
        };
        for (partition, offset) in offsets {
            self.send_back((group, partition), offset.unwrap_or(0), &permit);
        }
    }

    /// A group is back after as long as offsets are kept (KIP-211).
    fn hear_of_return(&mut self, group: &str, event: &TraceEvent, model: &Model) {
        let what = format!("group {group} is back, and its offsets may have expired");
        let permit = Permit {
            reason: format!("offsets.retention.minutes={}", model.config().offsets_retention.as_secs() / 60),
            prevented_by: Some("a longer offsets.retention.minutes".to_owned()),
            responsible: vec![Responsible { fault: None, event: event.event, at: event.at, what }],
        };
        let is_old =
            |source: &&Source| *source.0 == *group && !self.absence.is_fresh(source, event.at, model);
        let old: Vec<Source> = self.sources.iter().filter(is_old).cloned().collect();
        old.iter().for_each(|(_, partition)| self.send_back((group, partition), 0, &permit));
    }

    fn written(&mut self, values: &[Value]) {
        self.written.extend(values.iter().filter(|value| self.made_of.contains_key(value)));
    }

    fn read(
        &mut self,
        event: &TraceEvent,
        partition: &TopicPartition,
        (at, value): (Offset, Value),
        model: &Model,
        found: &mut Findings,
    ) {
        let Some(&(source, offset)) = self.made_of.get(&value) else { return };
        found.compared(1);
        let first = *self.delivered.entry((source, offset)).or_insert(value);
        if first == value {
            return;
        }
        let (group, from) = &self.sources[source];
        // Where the source has lost records others have their offsets.
        if model.log_of(from).is_some_and(|log| model.log(log).is_excused(offset)) {
            return;
        }
        let of_offsets = home_of(group, model).and_then(|log| model.log(log).floor_permit.clone());
        if let Some(permit) = of_offsets.or_else(|| model.stranded_group(group)) {
            found.permitted(PermittedLoss::seen_at(event, from.clone(), (offset, offset), 1, &permit));
            return;
        }
        if let Some(permit) = [first, value]
            .iter()
            .find_map(|value| self.may_come_again.get(value))
            .or(model.missed_marker(partition))
        {
            let permitted = PermittedLoss::seen_at(event, from.clone(), (offset, offset + 1), 1, permit);
            found.permitted(PermittedLoss { anomaly: Anomaly::Doubled, ..permitted });
            return;
        }
        let summary = format!(
            "offset {offset} of {from} was transformed twice by {group}, and both are committed: the second is at {partition}:{at}"
        );
        let violation = Violation::seen_at(event, model, model.log_of(partition), summary);
        found.violation(violation.with_offsets(at, at + 1));
    }

    /// Why somebody else may read this topic too, whoever gives out its partitions: it was created again since this member was given them.
    fn shared(&self, host: HostId, topic: &str, group: &GroupFacts) -> Option<Permit> {
        let (_, deleted) = self.terms.get(&host).filter(|_| group.feature.is_some())?;
        let permit = deleted.iter().rev().find(|gone| gone.topic == topic)?.permit.as_ref()?;
        Some(Permit {
            reason: format!("{topic} was created again"),
            prevented_by: Some("group.protocol=classic".to_owned()),
            responsible: permit.responsible.clone(),
        })
    }

    /// Why nobody copies any more: every member has ended itself, because what it wrote was refused for a setting (KIP-1050).
    fn end_of_work(&self, group: &GroupFacts) -> Option<Permit> {
        let ends: Option<Vec<_>> = group.members.iter().map(|member| self.gave_up.get(member)).collect();
        let ends = ends?;
        let (error, _) = ends.iter().min_by_key(|(_, cause)| cause.event)?;
        Some(Permit {
            reason: writes_succeed::reason(error, None),
            prevented_by: writes_succeed::remedy(error, None),
            responsible: ends.iter().map(|(_, cause)| cause.clone()).collect(),
        })
    }

    /// What nobody copies from `first` on.
    fn not_copied(
        &self,
        (source, group): (usize, &GroupFacts),
        (log, first): (&LogModel, Offset),
        why: Permit,
        end: &EndOfRun,
    ) -> PermittedLoss {
        let log_end = log.committed.end();
        let next = |from: Offset| log.first_readable(from, log_end, group.is_read_committed);
        let readable = std::iter::successors(next(first), |offset| next(offset + 1));
        let missing = readable.filter(|offset| !self.delivered.contains_key(&(source, *offset)));
        PermittedLoss::at_end(
            end,
            Anomaly::Unread,
            log.id.partition.clone(),
            (first, log_end - 1),
            missing.count() as u64,
            why,
        )
    }

    /// Does somebody read everything that this group writes, and nothing but what is committed?
    fn is_read(group: &GroupFacts, config: &JudgeConfig) -> bool {
        config.consumers.iter().any(|consumer| {
            let is_whole = consumer.partitions.is_none() && !consumer.begins_at_end;
            is_whole && consumer.is_read_committed && Some(&consumer.topic) == group.transforms_to.as_ref()
        })
    }

    /// The first record of a source of which nothing was delivered, if there should be something.
    fn missing(&self, source: usize, model: &Model) -> Option<(usize, Offset)> {
        let (group, partition) = &self.sources[source];
        let is_read_committed = model.config().groups[&**group].is_read_committed;
        let index = model.log_of(partition)?;
        // What nobody can read any more is lost: `isr-full` says so.
        let log = Some(model.log(index)).filter(|log| log.abandoned.is_none())?;
        let mut there = Delivered::default();
        let own = self.delivered.range((source, Offset::MIN)..(source + 1, Offset::MIN));
        own.for_each(|((_, offset), _)| _ = there.add(*offset));
        if model.config().groups[&**group].transforms_to.as_ref().is_some_and(|to| model.has_let_go(to)) {
            let made = self.written.iter().filter_map(|value| self.made_of.get(value));
            made.filter(|(of, _)| *of == source).for_each(|(_, offset)| _ = there.add(*offset));
        }
        let gaps = there.gaps(log.start.max(model.end_of_old(partition)), log.committed.end());
        let mut missing =
            gaps.into_iter().filter_map(|(from, to)| log.first_readable(from, to, is_read_committed));
        missing.find(|offset| !log.is_excused(*offset)).map(|offset| (index, offset))
    }
}

impl Check for ExactlyOnce {
    fn interest(&self) -> Interest {
        Interest::TRANSACTION
            .and(Interest::GROUP_CLIENT)
            .and(Interest::POLLED)
            .and(Interest::POSITIONED)
            .and(Interest::ACKED)
            .and(Interest::FAILED)
            .and(Absence::INTEREST)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, found: &mut Findings) {
        if let Some(group) = self.absence.observe(event, model) {
            self.hear_of_return(&group, event, model);
        }
        let Some(host) = event.host else { return };
        if let Fact::Client(HistoryEvent::Polled { partition, .. }) = &event.fact {
            self.waiting.remove(&(host, partition.clone()));
        }
        match &event.fact {
            Fact::Client(HistoryEvent::Positioned {
                partition, reason: PositionReason::Committed, ..
            }) if model.is_below_old_epoch(partition) => {
                self.waiting.insert((host, partition.clone()));
            }
            Fact::Client(HistoryEvent::Derived { value, from, offset }) => {
                let Some(group) = model.config().group_of(host) else { return };
                let source = self.source(group, from);
                self.made_of.insert(*value, (source, *offset));
                if let Some(permit) = self.shared(host, &from.topic, &model.config().groups[group]) {
                    self.may_come_again.insert(*value, permit);
                }
                self.open.entry(host).or_default().push(*value);
            }
            Fact::Client(HistoryEvent::GroupAssigned { generation, .. }) => {
                let term = self.terms.entry(host).or_default();
                if term.0 != *generation {
                    *term = (*generation, Vec::new());
                }
            }
            Fact::Client(HistoryEvent::OffsetsFetched { group, by, offsets, .. }) => {
                self.hear_offsets((group, *by), offsets, event, model);
            }
            Fact::Client(HistoryEvent::TransactionBegun) => {
                self.open.insert(host, Vec::new());
            }
            Fact::Client(HistoryEvent::TransactionEnded { is_committed: Some(false) }) => {
                let aborted = self.open.remove(&host).unwrap_or_default();
                aborted.iter().for_each(|value| _ = self.written.remove(value));
            }
            Fact::Client(HistoryEvent::Acked { values, .. }) => self.written(values),
            Fact::Client(HistoryEvent::Failed { values, error, .. }) if error == ACKED_BY_NOBODY => {
                self.written(values);
            }
            Fact::World(WorldFact::Started { .. }) => _ = self.gave_up.remove(&host),
            Fact::World(WorldFact::Stopped { kind: kind @ StopKind::Halt { reason } })
                if !kind.is_orderly() =>
            {
                let what = format!("{} ends itself: {reason}", model.name(host));
                let cause = Responsible { fault: None, event: event.event, at: event.at, what };
                self.gave_up.insert(host, (reason.clone(), cause));
            }
            Fact::Client(HistoryEvent::Polled { partition, records })
                if model.config().reads_transactions(host, &partition.topic) =>
            {
                records.iter().for_each(|record| self.read(event, partition, *record, model, found));
            }
            _ => {}
        }
    }

    fn told_of_old(&mut self, event: &TraceEvent, model: &Model, _found: &mut Findings) {
        let Fact::Client(HistoryEvent::Positioned { partition, offset, .. }) = &event.fact else { return };
        let Some(host) = event.host else { return };
        let (Some(group), Some(asked)) = (model.config().group_of(host), self.gone.get(&*partition.topic))
        else {
            return;
        };
        let what =
            format!("{} takes {partition} for the deleted one, and goes back to {offset}", model.name(host));
        let cause = Responsible { fault: None, event: event.event, at: event.at, what };
        let permit = Permit {
            reason: format!("{} was created again", partition.topic),
            prevented_by: None,
            responsible: asked.iter().cloned().chain([cause]).collect(),
        };
        self.send_back((group, partition), *offset, &permit);
    }

    fn topic_gone(&mut self, gone: &TopicGone, _event: &TraceEvent, _model: &Model, _found: &mut Findings) {
        self.gone.extend(gone.permit.iter().map(|permit| (gone.topic.clone(), permit.responsible.clone())));
        self.terms.values_mut().for_each(|(_, deleted)| deleted.push(gone.clone()));
        // Its namesake has offsets of its own; the places in the list stay.
        let is_gone: Vec<bool> = self.sources.iter().map(|(_, partition)| gone.had(partition)).collect();
        self.made_of.retain(|_, (source, _)| !is_gone[*source]);
        self.delivered.retain(|(source, _), _| !is_gone[*source]);
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        if !end.settled {
            return;
        }
        for (id, group) in &model.config().groups {
            let Some(to) = &group.transforms_to else { continue };
            let has_lost = model.logs().any(|(_, log)| {
                *log.id.partition.topic == **to && (log.floor.is_some() || log.abandoned.is_some())
            });
            // Who cannot get anything done: `group-reads-all` says so.
            let is_stuck = model.obstacle(id).is_some();
            if has_lost || is_stuck || group.skips.is_some() || !Self::is_read(group, model.config()) {
                continue;
            }
            let topics = group.topics.iter().filter_map(|topic| model.config().topics.get_key_value(topic));
            let partitions = topics
                .flat_map(|(topic, facts)| (0..facts.partitions).map(move |n| (topic.as_str(), n as i32)));
            for (topic, number) in partitions {
                let partition = TopicPartition::new(topic, number);
                let waits = |member: &HostId| self.waiting.contains(&(*member, partition.clone()));
                if group.members.iter().any(waits) && model.is_below_old_epoch(&partition) {
                    continue;
                }
                let source = self.source(id, &partition);
                found.evaluations += 1;
                if let Some((log, offset)) = self.missing(source, model) {
                    if let Some(why) = self.end_of_work(group) {
                        found.permitted(self.not_copied((source, group), (model.log(log), offset), why, end));
                        continue;
                    }
                    let summary = format!(
                        "nothing that {id} made of offset {offset} of {topic}-{number} was ever delivered"
                    );
                    let violation = Violation::seen_at_end(end, model, Some(log), summary);
                    found.violation(violation.with_offsets(offset, offset + 1));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::{NodeId, TopicId};
    use broker::trace::{AppendRole, Election, MetadataFact};
    use engine::history::{HistoryEvent, PositionReason};
    use engine::trace::{CrashMode, Fact, StopKind, WorldFact};
    use reports::model::Anomaly;

    use crate::fixture::*;
    use crate::{CheckResult, JudgeConfig};

    const NAME: &str = "exactly-once";
    const OLD: TopicId = TopicId::from_u128(78);
    const NEW: TopicId = TopicId::from_u128(79);

    /// Three records are committed, and somebody has made copies 1 to 3 of them.
    fn copied(config: JudgeConfig) -> TraceBuilder {
        let mut trace = TraceBuilder::started(config);
        trace.write(0, &[1, 2], batch(0, 3, 0, 1)).commit(0, 0, 0, 3);
        (0..3).for_each(|offset| derive(&mut trace, offset as u64 + 1, offset));
        trace
    }

    fn derive(trace: &mut TraceBuilder, n: u64, offset: i64) {
        let value = values(n..n + 1)[0];
        trace.client(PRODUCER, HistoryEvent::Derived { value, from: partition(), offset });
    }

    #[test]
    fn one_copy_of_each_record_is_accepted_however_often_it_is_read() {
        let mut trace = copied(copying());
        derive(&mut trace, 9, 1);
        trace.poll_copies(0, values(1..4)).poll_copies(0, values(1..4));
        assert_eq!(trace.outcome(NAME), CheckResult::Held, "copy 9 was aborted");
    }

    #[test]
    fn t_9_two_copies_of_one_record_are_rejected() {
        let mut trace = copied(copying());
        derive(&mut trace, 9, 1);
        trace.poll_copies(0, values(1..4)).poll_copies(5, values(9..10));
        let result = trace.verdict(NAME);
        assert_eq!((result.result, result.violations.len()), (CheckResult::Violated, 1));
        assert!(result.violations[0].summary.starts_with("offset 1 of orders"), "{result:?}");
        assert_eq!(result.violations[0].offsets, Some((5, 5)));
    }

    /// What keeps a group from reading is no leave to copy twice.
    #[test]
    fn an_obstacle_permits_no_second_copy() {
        let mut config = copying();
        let obstacle = Some(("a setting".to_owned(), "another".to_owned()));
        config.groups.values_mut().for_each(|group| group.obstacle = obstacle.clone());
        let mut trace = copied(config);
        derive(&mut trace, 9, 1);
        trace.poll_copies(0, values(1..4)).poll_copies(5, values(9..10));
        assert_eq!(trace.outcome(NAME), CheckResult::Violated);
    }

    #[test]
    fn a_record_in_the_place_of_one_that_was_lost_has_a_copy_of_its_own() {
        for (offset, wanted) in [(3, CheckResult::Held), (2, CheckResult::Violated)] {
            let mut trace = copied(copying());
            // Broker 1 does not have the fourth one.
            trace.append(0, AppendRole::Leader(0), batch(3, 1, 0, 2)).commit(0, 0, 3, 4);
            derive(&mut trace, 4, 3);
            trace.poll_copies(0, values(1..5)).crash(0, CrashMode::Process);
            trace.change(Election::Unclean, Some(1), 1, &[1, 2]).lead(1, 1, 3);
            derive(&mut trace, 9, offset);
            trace.poll_copies(4, values(9..10));
            assert_eq!(trace.outcome(NAME), wanted, "{offset}");
        }
    }

    #[test]
    fn t_9_a_record_without_a_copy_is_rejected_when_everybody_has_read_everything() {
        let outcome = |config: JudgeConfig, is_settled: bool| {
            let mut trace = copied(config);
            trace.poll_copies(0, values(1..3));
            let mut end = trace.end();
            end.settled = is_settled;
            trace.verdict_at(&end, NAME).result
        };
        assert_eq!(outcome(copying(), true), CheckResult::Violated);
        assert_eq!(outcome(copying(), false), CheckResult::Held, "it may still come");
        let mut late = copying();
        late.consumers[0].begins_at_end = true;
        assert_eq!(outcome(late, true), CheckResult::Held, "nobody has read all of them");
    }

    #[test]
    fn t_9_in_a_deleted_topic_a_copy_must_have_been_written() {
        for (is_written, is_committed, wanted) in [
            (true, Some(true), CheckResult::Held),
            (true, None, CheckResult::Held),
            (true, Some(false), CheckResult::Violated),
            (false, Some(true), CheckResult::Violated),
        ] {
            let mut trace = copied(copying());
            trace.poll_copies(0, values(1..3));
            if is_written {
                trace.ack(2, values(3..4));
            }
            trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed }).create("copies", NEW, 3);
            trace.meta(MetadataFact::TopicDeleted { topic: "copies".to_owned(), topic_id: NEW });
            assert_eq!(trace.outcome(NAME), wanted, "{is_written} {is_committed:?}");
        }
    }

    #[test]
    fn kafka_12257_of_a_topic_that_was_created_again_what_is_above_the_old_end_must_be_copied() {
        for (is_copied, wanted) in [(true, CheckResult::Held), (false, CheckResult::Violated)] {
            let mut trace = copied(copying());
            trace.poll_copies(0, values(1..4)).delete_topic().create("orders", NEW, 5);
            let topic = "orders".to_owned();
            // One of the old records is still in the application's hands, and it is given another one when it knows better.
            derive(&mut trace, 8, 3);
            trace.client(PRODUCER, HistoryEvent::TopicReplaced { topic, topic_id: NEW });
            derive(&mut trace, 9, 4);
            trace.client(PRODUCER, HistoryEvent::FromOtherTopic { partition: partition(), topic_id: OLD });
            let records = vec![(4, values(0..1)[0])];
            let given = HistoryEvent::Polled { partition: partition(), records };
            trace.client(PRODUCER, given.clone()).client(PRODUCER, HistoryEvent::TransactionBegun);
            derive(&mut trace, 10, 4);
            trace.poll_copies(10, values(8..11)).client(PRODUCER, given);
            for offset in 3..5 {
                derive(&mut trace, offset as u64 + 10, offset);
            }
            if is_copied {
                trace.poll_copies(3, values(13..15));
            }
            assert_eq!(trace.outcome(NAME), wanted, "{is_copied}");
        }
    }

    #[test]
    fn kip_848_two_members_may_copy_what_was_created_again_until_both_have_heard_of_it() {
        for (is_assigned_by_broker, generation, wanted) in [
            (true, 1, CheckResult::PermittedLoss),
            (true, 2, CheckResult::Violated),
            (false, 1, CheckResult::Violated),
        ] {
            let mut config = copying();
            config.deletions.insert("drop".to_owned(), "orders".to_owned());
            config.groups.values_mut().for_each(|group| {
                group.feature = is_assigned_by_broker.then_some(broker::metadata::GROUP_VERSION)
            });
            let mut trace = copied(config);
            let assigned = |generation| {
                let (group, partitions) = ("copy".into(), vec![partition()]);
                HistoryEvent::GroupAssigned { group, generation, partitions }
            };
            let (id, kind, what) = ("drop".to_owned(), "admin".to_owned(), "delete topic orders".to_owned());
            let fired = WorldFact::FaultFired { id, n: 1, kind, what, targets: Vec::new() };
            trace.client(PRODUCER, assigned(1)).fact(None, Fact::World(fired));
            trace.delete_topic().create("orders", NEW, 3);
            let replaced = HistoryEvent::TopicReplaced { topic: "orders".to_owned(), topic_id: NEW };
            let given = HistoryEvent::Polled { partition: partition(), records: vec![(1, values(0..1)[0])] };
            trace.client(PRODUCER, replaced).client(PRODUCER, assigned(generation)).client(PRODUCER, given);
            (8..10).for_each(|n| derive(&mut trace, n, 1));
            trace.poll_copies(3, values(8..10));
            let result = trace.verdict(NAME);
            assert_eq!(result.result, wanted, "{is_assigned_by_broker} {generation}");
            assert!(result.permitted.iter().all(|found| found.anomaly == Anomaly::Doubled));
        }
    }

    #[test]
    fn the_leader_of_a_deleted_topic_may_send_an_application_back_in_the_new_one() {
        for (back_to, wanted) in [(1, CheckResult::PermittedLoss), (2, CheckResult::Violated)] {
            let mut config = copying();
            config.deletions.insert("drop".to_owned(), "orders".to_owned());
            let mut trace = copied(config);
            let (id, kind, what) = ("drop".to_owned(), "admin".to_owned(), "delete topic orders".to_owned());
            let fired = WorldFact::FaultFired { id, n: 1, kind, what, targets: Vec::new() };
            trace.fact(None, Fact::World(fired)).delete_topic().create("orders", NEW, 3);
            let replaced = |topic_id| HistoryEvent::TopicReplaced { topic: "orders".to_owned(), topic_id };
            let given = HistoryEvent::Polled { partition: partition(), records: vec![(1, values(0..1)[0])] };
            trace.client(PRODUCER, replaced(NEW)).client(PRODUCER, given.clone());
            derive(&mut trace, 8, 1);
            let reason = PositionReason::TruncationDetected;
            let back = HistoryEvent::Positioned { partition: partition(), offset: back_to, reason };
            trace.client(PRODUCER, replaced(OLD)).client(PRODUCER, back);
            trace.client(PRODUCER, replaced(NEW)).client(PRODUCER, given);
            derive(&mut trace, 9, 1);
            trace.poll_copies(3, values(8..10));
            assert_eq!(trace.outcome(NAME), wanted, "{back_to}");
        }
    }

    #[test]
    fn only_a_deposed_coordinator_may_tell_an_offset_from_which_records_are_copied_again() {
        for (by, offset, wanted) in
            [(0, 1, CheckResult::PermittedLoss), (0, 2, CheckResult::Violated), (1, 1, CheckResult::Violated)]
        {
            let mut trace = copied(copying());
            trace.coordinate(0).coordinate(1);
            let (group, by, offsets) = ("copy".into(), NodeId(by), vec![(partition(), Some(offset))]);
            let asked_at = broker::time::Instant::ZERO;
            trace.client(PRODUCER, HistoryEvent::OffsetsFetched { group, by, asked_at, offsets });
            derive(&mut trace, 4, 1);
            trace.poll_copies(0, values(1..5));
            assert_eq!(trace.outcome(NAME), wanted, "{by:?} {offset}");
        }
    }

    #[test]
    fn who_waits_for_as_many_leaders_as_the_old_topic_had_copies_nothing() {
        for (waits, wanted) in [(true, CheckResult::Vacuous), (false, CheckResult::Violated)] {
            let mut trace = TraceBuilder::started(copying());
            trace.elect(Some(0), 1, &[0, 1, 2]).lead(0, 1, 0);
            trace.delete_topic().create("orders", NEW, 5);
            let replaced = HistoryEvent::TopicReplaced { topic: "orders".to_owned(), topic_id: NEW };
            let reason = PositionReason::Committed;
            let positioned = HistoryEvent::Positioned { partition: partition(), offset: 0, reason };
            trace.client(PRODUCER, replaced).client(PRODUCER, positioned);
            if !waits {
                let records = vec![(0, values(0..1)[0])];
                trace.client(PRODUCER, HistoryEvent::Polled { partition: partition(), records });
            }
            assert_eq!(trace.outcome(NAME), wanted);
        }
    }

    #[test]
    fn kip_1050_an_application_may_end_when_what_it_writes_is_never_taken() {
        for (reason, wanted) in [
            ("RECORD_LIST_TOO_LARGE", CheckResult::PermittedLoss),
            ("controlled shutdown", CheckResult::Violated),
        ] {
            let mut trace = copied(copying());
            trace.poll_copies(0, values(1..2));
            let kind = StopKind::Halt { reason: reason.to_owned() };
            trace.world(PRODUCER, WorldFact::Stopped { kind });
            let result = trace.verdict(NAME);
            assert_eq!(result.result, wanted, "{reason}");
            let unread: Vec<u64> = result.permitted.iter().map(|loss| loss.records).collect();
            assert_eq!(unread, if wanted == CheckResult::PermittedLoss { vec![2] } else { vec![] });
        }
    }

    #[test]
    fn only_who_reads_everything_copies_what_was_aborted() {
        for (is_read_committed, wanted) in [(true, CheckResult::Held), (false, CheckResult::Violated)] {
            let mut config = copying();
            config.groups.values_mut().for_each(|group| group.is_read_committed = is_read_committed);
            let mut trace = copied(config);
            trace.transaction(3, true).commit(0, 0, 3, 5).poll_copies(0, values(1..4));
            let mut end = trace.end();
            end.settled = true;
            assert_eq!(trace.verdict_at(&end, NAME).result, wanted, "{is_read_committed}");
        }
    }

    #[test]
    fn who_reads_everything_may_see_what_was_aborted() {
        let mut config = copying();
        config.consumers[0].is_read_committed = false;
        let mut trace = copied(config);
        derive(&mut trace, 9, 1);
        trace.poll_copies(0, values(1..4)).poll_copies(5, values(9..10));
        assert_eq!(trace.outcome(NAME), CheckResult::Vacuous);
    }
}
