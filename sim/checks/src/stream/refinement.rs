//! stream-results (W-1): what an application has written is what its queries give over the committed input.

use std::collections::BTreeSet;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use engine::history::{HistoryEvent, StreamEvent};
use engine::plan::HostId;
use engine::trace::{Fact, StopKind, TraceEvent, WorldFact};
use reports::model::Anomaly;
use streams::plain::{Difference, Entry, Excuse, compare};

use super::{StreamFacts, committed, lost_ground, partitions, unrestored};
use crate::model::Permit;
use crate::{
    Check, EndOfRun, Findings, Interest, JudgeConfig, Model, PermittedLoss, Responsible, Step, Violation,
    WHOLE_TOPIC,
};

/// When a run has settled each relation is compared with the plain evaluation ([`streams::plain`]). Source: W-1.
///
/// Exactly once only an [`Excuse`] permits a difference. At least once contributions may be doubled if something was read again;
/// they may be missing too if the query has windows or reads a table, or if an instance may have written after its successor.
/// A relation of whose input something was deleted or compacted away cannot be judged, and the run proves nothing about it.
#[derive(Debug, Default)]
pub struct Refinement(VecMap<String, Course>);

/// What happened to one application.
#[derive(Debug, Default)]
struct Course {
    /// Where tasks began to read.
    starts: VecMap<TopicPartition, BTreeSet<Offset>>,
    farthest: VecMap<TopicPartition, Offset>,
    committed: VecMap<TopicPartition, Offset>,
    read_again: Option<Responsible>,
    /// Records of each instance that wait for their answer.
    under_way: VecMap<HostId, usize>,
    /// Who may read each partition as far as he knows, and lives.
    readers: VecMap<HostId, Vec<TopicPartition>>,
    has_zombie: bool,
}

impl Course {
    fn observe(&mut self, host: HostId, event: &TraceEvent, model: &Model) {
        let under_way = self.under_way.entry(host).or_default();
        match &event.fact {
            Fact::Client(HistoryEvent::Sent { .. }) => *under_way += 1,
            Fact::Client(HistoryEvent::Acked { values, .. }) => {
                *under_way = under_way.saturating_sub(values.len())
            }
            Fact::Client(HistoryEvent::Positioned { partition, offset, .. }) => {
                self.starts.entry(partition.clone()).or_default().insert(*offset);
            }
            Fact::Client(HistoryEvent::Polled { partition, records }) => {
                let (Some((first, _)), Some((last, _))) = (records.first(), records.last()) else { return };
                let farthest = self.farthest.entry(partition.clone()).or_insert(-1);
                if *first <= *farthest && self.read_again.is_none() {
                    let what = format!("{} reads {partition} again from offset {first}", model.name(host));
                    self.read_again =
                        Some(Responsible { fault: None, event: event.event, at: event.at, what });
                }
                *farthest = (*last).max(*farthest);
            }
            Fact::Client(HistoryEvent::OffsetsCommitted { offsets, .. }) => {
                self.committed.extend(offsets.iter().cloned())
            }
            Fact::Client(HistoryEvent::GroupAssigned { partitions, .. }) => {
                self.readers.remove(&host);
                self.has_zombie |= self.readers.values().flatten().any(|one| partitions.contains(one));
                self.readers.insert(host, partitions.clone());
            }
            Fact::Client(HistoryEvent::Stream(StreamEvent::Closed { is_clean: false, .. })) => {
                self.has_zombie = true
            }
            Fact::World(WorldFact::Stopped { kind }) if *kind != StopKind::End => {
                self.has_zombie |= std::mem::take(under_way) > 0;
                self.readers.remove(&host);
            }
            _ => {}
        }
    }

    fn entries(&self, name: &str, partition: &TopicPartition, end: &EndOfRun, model: &Model) -> Vec<Entry> {
        let mut next = 0;
        let entries = committed(name, partition, end, model).into_iter().map(|(offset, is_own, record)| {
            let since_last = std::mem::replace(&mut next, offset + 1)..=offset;
            let is_first =
                self.starts.get(partition).is_some_and(|starts| starts.range(since_last).next().is_some());
            Entry { record, is_own, is_first }
        });
        entries.collect()
    }

    /// What an application that gets nothing more done has not committed, up to these offsets.
    fn give_up(
        &self,
        why: &Permit,
        lasts: &VecMap<TopicPartition, Offset>,
        end: &EndOfRun,
        model: &Model,
        found: &mut Findings,
    ) {
        for (partition, &last) in lasts {
            let first = self.committed.get(partition).copied().unwrap_or(0);
            let log = model.log_of(partition).filter(|_| first <= last);
            if let Some(count @ 1..) = log.map(|log| model.log(log).readable_between(first, last + 1, true)) {
                found.compared(count);
                found.permitted(PermittedLoss::at_end(
                    end,
                    Anomaly::Unread,
                    partition.clone(),
                    (first, last),
                    count,
                    why.clone(),
                ));
            }
        }
    }

    fn permit(&self, facts: &StreamFacts, difference: &Difference) -> Option<Permit> {
        const GRACE: &str = "a longer GRACE PERIOD";
        let is_possible = difference.surplus > 0 || !difference.only_grows || self.has_zombie;
        let again = self
            .read_again
            .clone()
            .filter(|_| !facts.is_exactly_once && is_possible && difference.excuse.is_none());
        let (reason, remedy) = match difference.excuse {
            Some(Excuse::Late) => ("they came when their windows were closed", Some(GRACE)),
            Some(Excuse::Reopened) => {
                ("a task that starts anew opens closed windows again (KAFKA-9368)", Some(GRACE))
            }
            Some(Excuse::Overtaken) => (
                "an inner join by foreign key misses a deletion when a row changes meanwhile",
                Some("LEFT JOIN"),
            ),
            Some(Excuse::Scattered) => ("the records of a key are in several partitions", None),
            None => again.as_ref().map(|_| {
                ("processing.guarantee=at_least_once", Some("processing.guarantee=exactly_once_v2"))
            })?,
        };
        Some(Permit {
            reason: reason.to_owned(),
            prevented_by: remedy.map(str::to_owned),
            responsible: Vec::from_iter(again),
        })
    }

    fn judge(
        &self,
        name: &str,
        difference: &Difference,
        end: &EndOfRun,
        model: &Model,
        found: &mut Findings,
    ) {
        let (facts, count) = (&model.config().streams[name], difference.surplus.unsigned_abs().max(1));
        let topic = &facts.topology.topics[difference.topic].name;
        if let Some(mut permit) = self
            .permit(facts, difference)
            .or_else(|| lost_ground(name, model))
            .or_else(|| grown(facts, model))
        {
            // It takes no fault to be late.
            if permit.responsible.is_empty() {
                let what = format!("{topic} is not what its query gives: {}", permit.reason);
                permit.responsible.push(Responsible { fault: None, event: end.event, at: end.at, what });
            }
            let anomaly = if difference.surplus > 0 { Anomaly::Doubled } else { Anomaly::Lost };
            let place = TopicPartition::new(topic.clone(), WHOLE_TOPIC);
            return found.permitted(PermittedLoss::at_end(end, anomaly, place, (-1, -1), count, permit));
        }
        let violation = Violation::seen_at_end(end, model, None, format!("in {topic} {}", difference.what));
        found.violations_of(count, violation);
    }
}

/// As ksqlDB does, an application passes over records that are not what its statements declare.
fn misfits(facts: &StreamFacts, end: &EndOfRun, found: &mut Findings) {
    let topology = &facts.topology;
    for (id, relation) in
        topology.script.relations.iter().enumerate().filter(|(id, _)| topology.part_of(*id).is_some())
    {
        for partition in partitions(facts, id, end) {
            let misfits = end.contents[partition]
                .iter()
                .filter(|(.., raw)| topology.topics[id].codec.decode(raw).is_none());
            let offsets: Vec<Offset> = misfits.map(|(offset, ..)| *offset).collect();
            let Some((first, last)) = offsets.first().zip(offsets.last()) else { continue };
            let permit = Permit {
                reason: format!("they do not fit the columns of {}, and are skipped", relation.name),
                prevented_by: Some("a producer with `values` of the declared types".to_owned()),
                responsible: Vec::new(),
            };
            let count = offsets.len() as u64;
            found.permitted(PermittedLoss::at_end(
                end,
                Anomaly::Unread,
                partition.clone(),
                (*first, *last),
                count,
                permit,
            ));
        }
    }
}

/// Keys move when a topic gets more partitions, and stores stay where they are.
fn grown(facts: &StreamFacts, model: &Model) -> Option<Permit> {
    let mut own = model.config().topics.iter().filter(|(name, _)| facts.topology.find(name).is_some());
    let (name, _) = own.find(|(name, topic)| {
        model.log_of(&TopicPartition::new(name.as_str(), topic.partitions as i32)).is_some()
    })?;
    Some(Permit {
        reason: format!("{name} was given more partitions"),
        prevented_by: None,
        responsible: Vec::new(),
    })
}

/// Is all still there that went into a relation, and came out? Compaction leaves a table as it is, but not its history.
fn is_whole(facts: &StreamFacts, relation: usize, model: &Model) -> bool {
    let script = &facts.topology.script;
    let has_lost = |id: usize, is_table: bool| {
        let topic = &facts.topology.topics[id].name;
        let mut logs = model.logs().filter(|(_, log)| *log.id.partition.topic == **topic);
        if is_table { logs.any(|(_, log)| log.is_deleted || log.start > 0) } else { model.has_let_go(topic) }
    };
    let mut queries = script.queries.iter().filter(|query| query.into == relation);
    !has_lost(relation, script.relations[relation].is_table)
        && !(script.relations.len()..facts.topology.topics.len()).any(|internal| has_lost(internal, true))
        && queries.all(|query| {
            let mut inputs = [query.from].into_iter().chain(query.join.as_ref().map(|join| join.with));
            !inputs.any(|input| has_lost(input, script.relations[query.from].is_table))
        })
}

impl Check for Refinement {
    fn interest(&self) -> Interest {
        let reads = Interest::POLLED.and(Interest::POSITIONED).and(Interest::GROUP_CLIENT);
        let all = reads.and(Interest::SENT).and(Interest::ACKED).and(Interest::STREAM).and(Interest::STOPPED);
        if self.0.is_empty() { Interest::NOTHING } else { all }
    }

    fn new(config: &JudgeConfig) -> Self {
        Refinement(config.streams.keys().map(|name| (name.clone(), Course::default())).collect())
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, _found: &mut Findings) {
        let course = model.config().stream_of(event).and_then(|(name, _)| self.0.get_mut(name));
        if let Some((course, host)) = course.zip(event.host) {
            course.observe(host, event, model);
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        for (name, course) in self.0.iter().filter(|_| end.is_excused) {
            let Some(why) = unrestored(name, model) else { continue };
            let last =
                |one: &TopicPartition| Some((one.clone(), model.log(model.log_of(one)?).committed.end() - 1));
            course.give_up(&why, &course.starts.keys().filter_map(last).collect(), end, model, found);
        }
        for (name, course) in self.0.iter().filter(|_| end.settled) {
            // Of what a group skips `group-reads-all` tells.
            if model.config().groups[name].skips.is_some() {
                let remedy = "auto.offset.reset=earliest";
                found.doubts.push(format!(
                    "the results of {name} cannot be judged, since it may skip input: {remedy} reads all"
                ));
                continue;
            }
            if let Some(why) = model.obstacle(name) {
                // It has read that in vain. Of the rest `group-reads-all` tells.
                course.give_up(&why, &course.farthest, end, model, found);
                continue;
            }
            let facts = &model.config().streams[name];
            let log = |topic| {
                partitions(facts, topic, end).map(|one| course.entries(name, one, end, model)).collect()
            };
            let logs: Vec<Vec<_>> = (0..facts.topology.topics.len()).map(log).collect();
            let written: VecSet<usize> =
                facts.topology.script.queries.iter().map(|query| query.into).collect();
            misfits(facts, end, found);
            for relation in written {
                if !is_whole(facts, relation, model) {
                    let (topic, remedy) =
                        (&facts.topology.topics[relation].name, "cleanup.policy=delete with retention.ms=-1");
                    found.doubts.push(format!("{topic} cannot be judged, since records that went into it or came out are gone: {remedy} keeps them"));
                    continue;
                }
                let comparison = compare(&facts.topology, &logs, relation);
                if comparison.examined > 0 {
                    found.compared(comparison.examined);
                }
                comparison
                    .differences
                    .iter()
                    .for_each(|difference| course.judge(name, difference, end, model, found));
            }
        }
    }
}
