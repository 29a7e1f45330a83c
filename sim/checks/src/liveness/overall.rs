//! liveness (L-P*, L-Q1): after everything is healed the cluster comes to rest, complete, within a bound.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use engine::history::HistoryEvent;
use engine::plan::HostId;
use engine::trace::{Fact, StopKind, TraceEvent, WorldFact};
use reports::model::Anomaly;

use super::{running, since_heal};
use crate::model::LogModel;
use crate::{Check, ConsumerFacts, EndOfRun, Findings, Interest, Model, PermittedLoss, Step, TopicGone};

/// At the end of the settle phase there is an active controller, every partition has a running leader, its ISR is all
/// replicas that run, their logs end alike, every record sent was acknowledged or given up, and consumers have read
/// everything, as far as their settings and quotas let them. What was appended just now may still be on its way. Source: L-Q1, L-P1
/// to L-P7. A run that never came to its settle phase is not judged.
#[derive(Debug, Default)]
pub struct Liveness {
    waiting: VecMap<HostId, i64>,
    read: VecMap<(HostId, TopicPartition), Offset>,
}

impl Liveness {
    /// What is not as it should be about one log.
    fn partition(&self, log: &LogModel, end: &EndOfRun, model: &Model) -> Option<String> {
        // `isr-full` says so.
        let state = log.partition.as_ref().filter(|_| log.abandoned.is_none())?;
        let id = &log.id;
        let leader = state.leader.and_then(|leader| running(model, leader));
        let Some(leader) = leader else { return Some(format!("{id} has no running leader")) };
        let members = state.replicas.iter().filter(|node| running(model, **node).is_some());
        let missing: Vec<i32> =
            members.clone().filter(|node| !state.isr.contains(node)).map(|node| node.0).collect();
        if !missing.is_empty() {
            return Some(format!("running replicas {missing:?} of {id} are not in its isr"));
        }
        let chain = log.replica(leader).map(|replica| &replica.chain)?;
        // Members of groups go on committing offsets; nobody waits until the last of them is everywhere.
        let is_under_way = log.is_under_way(end.at);
        let due = if is_under_way { &log.committed } else { chain };
        for member in members {
            let replica = model.host_of(*member).and_then(|host| log.replica(host));
            let ends_at = replica.map_or(0, |replica| replica.chain.end());
            let has_all = replica.map_or(due.end() == 0, |replica| replica.chain.contains(due));
            if !has_all || (!is_under_way && ends_at != chain.end()) {
                return Some(format!(
                    "the log of {id} ends at {ends_at} on broker {member}, and at {} on its leader",
                    chain.end()
                ));
            }
        }
        let committed = log.committed.end();
        if committed < chain.end() && !is_under_way {
            return Some(format!("{id} is committed to {committed} of {}", chain.end()));
        }
        let is_undecided = model.undecided(log).is_some();
        let mut behind = self.behind(log, committed, model);
        let behind = behind.find(|(consumer, _)| {
            !(is_undecided && consumer.is_read_committed) && model.held_back(consumer).is_none()
        });
        behind.map(|(consumer, _)| {
            format!("the consumer on {} has not read {id} to its end {committed}", model.name(consumer.host))
        })
    }

    fn read_by(&self, consumer: HostId, partition: &TopicPartition) -> Offset {
        self.read.get(&(consumer, partition.clone())).copied().unwrap_or(0)
    }

    /// Who runs and has not read the partition up to `end`, and how far he has.
    fn behind<'a>(
        &'a self,
        log: &'a LogModel,
        end: Offset,
        model: &'a Model,
    ) -> impl Iterator<Item = (&'a ConsumerFacts, Offset)> {
        let partition = &log.id.partition;
        let readers = model.config().consumers.iter();
        let readers = readers.filter(move |one| one.reads(partition) && model.runs(one.host));
        readers.map(move |one| (one, self.read_by(one.host, partition))).filter(move |(_, read)| *read < end)
    }

    /// What nobody who reads only what is committed gets to see, because a transaction before it stays open for a reason.
    fn undecided(&self, log: &LogModel, model: &Model, end: &EndOfRun) -> Option<PermittedLoss> {
        let permit = model.undecided(log)?;
        let last = log.committed.end();
        let held_up = self.behind(log, last, model).filter(|(consumer, _)| consumer.is_read_committed);
        let first = held_up.map(|(_, read)| read).min()?;
        Some(PermittedLoss::at_end(
            end,
            Anomaly::Unread,
            log.id.partition.clone(),
            (first, last - 1),
            log.committed.data_between(first, last),
            permit,
        ))
    }

    /// What applications have not read because a setting of theirs or a quota holds them back.
    fn held_back(&self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        for consumer in model.config().consumers.iter().filter(|consumer| !consumer.is_verifier) {
            let Some(permit) = model.held_back(consumer) else { continue };
            for (_, log) in model.logs().filter(|(_, log)| consumer.reads(&log.id.partition)) {
                let (next, last) = (self.read_by(consumer.host, &log.id.partition), log.committed.end());
                let records = log.committed.data_between(next.max(log.start), last);
                if records == 0 {
                    continue;
                }
                found.permitted(PermittedLoss::at_end(
                    end,
                    Anomaly::Unread,
                    log.id.partition.clone(),
                    (next, last - 1),
                    records,
                    permit.clone(),
                ));
            }
        }
    }

    fn all(&self, end: &EndOfRun, model: &Model) -> Vec<(Option<usize>, String)> {
        let mut wrong = Vec::new();
        if model.config().has_controllers() && model.cluster().controller().is_none() {
            wrong.push((None, "no controller is active".to_owned()));
        }
        let logs = model.logs().filter(|(_, log)| !log.id.is_metadata());
        wrong.extend(logs.filter_map(|(index, log)| Some((Some(index), self.partition(log, end, model)?))));
        let facts = &model.config().topics;
        for (topic, wanted) in facts {
            let exist =
                model.logs().filter(|(_, log)| *log.id.partition.topic == **topic && log.partition.is_some());
            let exist = exist.count() as u64;
            if model.is_topic_deleted(topic) {
                continue;
            }
            if exist < u64::from(wanted.partitions) {
                wrong.push((None, format!("{exist} of {} partitions of {topic} exist", wanted.partitions)));
            }
        }
        let is_excused = |host| end.is_excused || model.restless(host).is_some();
        let waiting = self.waiting.iter().filter(|(host, records)| **records > 0 && !is_excused(**host));
        wrong.extend(waiting.map(|(host, records)| {
            (
                None,
                format!("{records} records on {} are neither acknowledged nor given up", model.name(*host)),
            )
        }));
        wrong
    }
}

impl Check for Liveness {
    fn interest(&self) -> Interest {
        Interest::SENT
            .and(Interest::ACKED)
            .and(Interest::FAILED)
            .and(Interest::POLLED)
            .and(Interest::OTHER_CLIENT)
            .and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, _model: &Model, _found: &mut Findings) {
        let Some(host) = event.host else { return };
        match &event.fact {
            Fact::Client(HistoryEvent::Sent { .. }) => *self.waiting.entry(host).or_default() += 1,
            Fact::Client(HistoryEvent::Acked { values, .. } | HistoryEvent::Failed { values, .. }) => {
                *self.waiting.entry(host).or_default() -= values.len() as i64;
            }
            Fact::Client(HistoryEvent::CaughtUp { partition, offset }) => {
                self.read.insert((host, partition.clone()), *offset);
            }
            Fact::Client(HistoryEvent::Polled { partition, records }) => {
                let next = records.last().map_or(0, |(offset, _)| offset + 1);
                self.read.insert((host, partition.clone()), next);
            }
            Fact::World(WorldFact::Stopped { kind }) if *kind != StopKind::End => {
                self.waiting.remove(&host);
                self.read.retain(|(reader, _), _| *reader != host);
            }
            _ => {}
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        let Some(started) = end.settle_started else { return };
        let logs = model.logs().filter(|(_, log)| !log.id.is_metadata() && !log.is_deleted);
        let undecided = logs.filter_map(|(_, log)| self.undecided(log, model, end));
        undecided.filter(|loss| loss.records > 0).for_each(|loss| found.permitted(loss));
        self.held_back(end, model, found);
        let wrong = self.all(end, model);
        found.examined = model.logs().count() as u64 + 1;
        found.evaluations = found.examined;
        let passed_ms = end.at.saturating_since(started).as_millis();
        let mut report = |log: Option<usize>, what: String| {
            found.violation(since_heal(end, started, model, log, format!("{passed_ms} ms"), &what));
        };
        if wrong.is_empty() && !end.settled && !end.is_excused {
            report(None, format!("the settle phase did not reach its goal ({})", end.reason));
        }
        for (log, what) in wrong {
            report(log, what);
        }
    }

    fn topic_gone(&mut self, gone: &TopicGone, _event: &TraceEvent, _model: &Model, _found: &mut Findings) {
        self.read.retain(|(_, partition), _| !gone.had(partition));
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::LeaderView;
    use engine::history::Value;
    use engine::trace::CrashMode;

    use super::*;
    use crate::CheckResult;
    use crate::fixture::*;

    fn rested() -> TraceBuilder {
        let mut trace = TraceBuilder::started(config());
        for value in values(1..3) {
            trace.client(PRODUCER, HistoryEvent::Sent { partition: partition(), value });
        }
        trace
            .write(0, &[1, 2], batch(0, 2, 0, 1))
            .commit(0, 0, 0, 2)
            .ack(0, values(1..3))
            .poll(0, values(1..3));
        trace.client(CONSUMER, HistoryEvent::CaughtUp { partition: partition(), offset: 2 });
        trace
    }

    #[test]
    fn a_cluster_at_rest_is_accepted() {
        let result = rested().verdict("liveness");
        assert_eq!(result.result, CheckResult::Held, "{:?}", result.violations);
    }

    #[test]
    fn what_a_stale_leader_committed_last_is_committed_to_its_successor() {
        let mut trace = rested();
        trace.elect(None, 1, &[0, 1]).write(0, &[1, 2], batch(2, 2, 0, 5));
        let stale = LeaderView {
            leader_epoch: 0,
            isr: nodes(&[0, 1, 2]),
            maximal_isr: nodes(&[0, 1, 2]),
            min_isr: 2,
        };
        trace.high_watermark(0, 2, 4, 4, Some(stale)).high_watermark(1, 2, 4, 4, None);
        trace.client(CONSUMER, HistoryEvent::CaughtUp { partition: partition(), offset: 4 });
        trace.elect(Some(1), 2, &[0, 1, 2]).lead(1, 2, 4);
        let result = trace.verdict("liveness");
        assert_eq!(result.result, CheckResult::Held, "{:?}", result.violations);
    }

    /// A member of a group commits its offset when nobody waits for anything any more: the random plan safe-670005620.
    #[test]
    fn what_was_appended_just_now_may_still_be_on_its_way() {
        let mut trace = rested();
        trace.write(0, &[1], batch(2, 1, 0, 5)).wait(900);
        let result = trace.verdict("liveness");
        assert_eq!(result.result, CheckResult::Held, "{:?}", result.violations);
    }

    #[test]
    fn the_end_of_the_run_itself_stops_nobody() {
        let mut trace = rested();
        for host in 0..=CONSUMER {
            trace.world(host, WorldFact::Stopped { kind: StopKind::End });
        }
        assert_eq!(trace.outcome("liveness"), CheckResult::Held);
    }

    #[test]
    fn l_everything_left_open_is_rejected() {
        type Breaks = fn(&mut TraceBuilder);
        let broken: [(&str, Breaks); 8] = [
            ("no running leader", |trace| {
                trace.elect(None, 1, &[0]);
            }),
            ("not in its isr", |trace| {
                trace.elect(Some(0), 0, &[0, 1]);
            }),
            ("ends at 2 on broker", |trace| {
                trace.write(0, &[1], batch(2, 1, 0, 5)).wait(1_000);
            }),
            ("ends at 2 on broker", |trace| {
                trace.write(0, &[1], batch(2, 1, 0, 5)).commit(0, 0, 2, 3);
            }),
            ("is committed to 2 of 3", |trace| {
                trace.write(0, &[1, 2], batch(2, 1, 0, 5)).wait(1_000);
            }),
            ("neither acknowledged", |trace| {
                trace
                    .client(PRODUCER, HistoryEvent::Sent { partition: partition(), value: Value::new(1, 9) });
            }),
            ("has not read", |trace| {
                trace.write(0, &[1, 2], batch(2, 1, 0, 5)).commit(0, 0, 2, 3);
            }),
            ("no controller", |trace| {
                trace.crash(CONTROLLER, CrashMode::Process);
            }),
        ];
        for (expected, breaks) in broken {
            let mut trace = rested();
            breaks(&mut trace);
            let result = trace.verdict("liveness");
            let said: Vec<&str> =
                result.violations.iter().map(|violation| violation.summary.as_str()).collect();
            assert!(said.iter().any(|summary| summary.contains(expected)), "{expected}: {said:?}");
        }
    }

    #[test]
    fn a_run_that_never_settled_says_nothing() {
        let trace = rested();
        let end = EndOfRun { settle_started: None, ..trace.end() };
        assert_eq!(trace.verdict_at(&end, "liveness").result, CheckResult::Vacuous);
        let trace = rested();
        let end = EndOfRun { settled: false, ..trace.end() };
        assert_eq!(trace.verdict_at(&end, "liveness").result, CheckResult::Violated);
    }
}
