//! What was acknowledged is committed, and it stays.
//!
//! - `acked-writes-durable` (H-1, P-13): what was acknowledged with `acks=all` stays.
//! - `acked-when-committed` (REP-10): nobody is told that a write is safe before it is.

use std::collections::BTreeMap;

use broker::collections::{VecMap, sort_by_key};
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::time::Instant;
use engine::history::{Acks, HistoryEvent};
use engine::plan::HostId;
use engine::trace::{Fact, TraceEvent};

use crate::model::{Chain, LogModel, Permit, budget};
use crate::{
    Check, EndOfRun, EvidenceStep, Findings, Interest, Model, PermittedLoss, Responsible, Step, TopicGone,
    Violation,
};

/// One acknowledged batch.
#[derive(Debug, Clone)]
struct Run {
    end: Offset,
    /// Hash of the log up to its end, where somebody called it committed; `None`: nobody did.
    hash: Option<u64>,
    is_promised: bool,
    /// The event that told the producer: its number, when, on which machine.
    acked: (u64, Instant, Option<HostId>),
}

impl Run {
    fn is_in(&self, chain: &Chain) -> bool {
        match self.hash {
            Some(hash) if chain.is_anchored() => chain.holds(self.end, hash),
            _ => self.end <= chain.end(),
        }
    }

    fn evidence(&self, base: Offset, partition: &TopicPartition) -> EvidenceStep {
        let (event, at, host) = self.acked;
        let what = format!("offsets {base}..{} of {partition} are acknowledged", self.end);
        EvidenceStep::new(event, at, host, what)
    }
}

/// Every record acknowledged with `acks=all` is in the log of each later leader, at the offset that the producer was told,
/// and in the final leader's log. Source: H-1, P-13, KIP-101.
///
/// Seen first when a leader without it takes over, and again at the end of the run. That consumers get it follows from
/// `reads-monotonic` (nothing is skipped) and `offsets-consistent` (it is this record). What was acknowledged with `acks=1`
/// may be lost whenever the leader changes, and is reported as a permitted loss; so is what an operator or retention lets go.
/// Of a topic that applications have read retention costs nobody anything; `group-reads-all` counts what members of groups came too late
/// for.
#[derive(Debug, Default)]
pub struct AckedDurable {
    runs: VecMap<TopicPartition, BTreeMap<Offset, Run>>,
    /// How far applications without a group have read.
    read: VecMap<HostId, VecMap<TopicPartition, Offset>>,
}

impl AckedDurable {
    fn acked(
        &mut self,
        event: &TraceEvent,
        partition: &TopicPartition,
        acks: Acks,
        (base, n): (Offset, i64),
        model: &Model,
        found: &mut Findings,
    ) {
        let end = base + n;
        let log = model.log_of(partition).map(|log| model.log(log));
        let hash = log.and_then(|log| identity(model, log, end, acks));
        let run =
            Run { end, hash, is_promised: acks == Acks::All, acked: (event.event, event.at, event.host) };
        found.examined += n as u64;
        // The answer came later than the end of what it speaks of.
        if let Some(log) = log.filter(|log| end <= log.start) {
            return self.deleted(
                event,
                partition,
                vec![(base, run)],
                log.start_permit.as_ref(),
                model,
                found,
            );
        }
        self.runs.entry(partition.clone()).or_default().insert(base, run);
    }

    /// Has every application that wants it read this partition so far? Of groups `group-reads-all` knows more.
    fn was_read(&self, partition: &TopicPartition, to: Offset, model: &Model) -> bool {
        let read = |host| self.read.get(host).and_then(|read| read.get(partition)).copied().unwrap_or(0);
        let consumers = model.config().consumers.iter();
        let mut readers = consumers.filter(|one| !one.is_verifier && one.reads(partition)).peekable();
        let is_read = readers.peek().is_some() || model.config().is_read_by_groups(&partition.topic);
        is_read && readers.all(|one| read(&one.host) >= to)
    }

    /// These went with their topic, or from the beginning of their log.
    fn deleted(
        &mut self,
        event: &TraceEvent,
        partition: &TopicPartition,
        mut gone: Vec<(Offset, Run)>,
        permit: Option<&Permit>,
        model: &Model,
        found: &mut Findings,
    ) {
        gone.retain(|(_, run)| run.is_promised);
        found.evaluations += gone.len() as u64;
        let Some((from, to, records)) = extent(&gone) else { return };
        if permit.is_some_and(|permit| permit.is_retention() && self.was_read(partition, to, model)) {
            return;
        }
        if let Some(permit) = permit {
            found.permitted(PermittedLoss::seen_at(event, partition.clone(), (from, to), records, permit));
            return;
        }
        let summary =
            format!("{records} acknowledged records of {partition} are deleted, which nobody asked for");
        let violation = Violation::seen_at(event, model, model.log_of(partition), summary);
        found.violations_of(records, violation.with_offsets(from, to));
    }

    /// Takes out what `chain` lacks, looking from `from` on.
    fn take_lost(
        &mut self,
        partition: &TopicPartition,
        chain: &Chain,
        from: Offset,
        found: &mut Findings,
    ) -> Vec<(Offset, Run)> {
        let Some(runs) = self.runs.get_mut(partition) else { return Vec::new() };
        let looked_at: Vec<Offset> = runs.range(from..).map(|(base, _)| *base).collect();
        let mut lost = Vec::new();
        for base in looked_at {
            let Some(run) = runs.get(&base) else { continue };
            found.evaluations += 1;
            if !run.is_in(chain)
                && let Some(run) = runs.remove(&base)
            {
                lost.push((base, run));
            }
        }
        lost
    }

    fn report(
        event: &TraceEvent,
        model: &Model,
        index: usize,
        host: HostId,
        (lost, permit): (Vec<(Offset, Run)>, Option<Permit>),
        found: &mut Findings,
    ) {
        let log = model.log(index);
        let partition = &log.id.partition;
        let (promised, weak): (Vec<_>, Vec<_>) = lost.into_iter().partition(|(_, run)| run.is_promised);
        if let Some((from, to, records)) = extent(&weak) {
            let takeover = format!("{} leads epoch {}", model.name(host), log.newest_epoch);
            let cause = Responsible { fault: None, event: event.event, at: event.at, what: takeover };
            let (reason, prevented_by) = ("acks=1".to_owned(), Some("acks=all".to_owned()));
            let permit = Permit { reason, prevented_by, responsible: vec![cause] };
            found.permitted(PermittedLoss::seen_at(event, partition.clone(), (from, to), records, &permit));
        }
        let Some((from, to, records)) = extent(&promised) else { return };
        if let Some(permit) = permit {
            found.permitted(PermittedLoss::seen_at(event, partition.clone(), (from, to), records, &permit));
            return;
        }
        let name = model.name(host);
        let epoch = log.newest_epoch;
        let are = if records == 1 { "record is" } else { "records are" };
        let summary = format!(
            "{records} acknowledged {are} not in the log of {name}, the leader of epoch {epoch}: {partition}@{from}{}",
            if records == 1 { String::new() } else { format!(" to @{}", to - 1) }
        );
        let mut violation = Violation::seen_at(event, model, Some(index), summary).with_offsets(from, to);
        violation.steps.extend(promised.first().map(|(base, run)| run.evidence(*base, partition)));
        sort_by_key(&mut violation.steps, |step| step.event);
        found.violations_of(records, violation);
    }
}

/// What allows the loss: something new, the loss that began at or below it, or that nobody may lead any more.
fn permit(model: &Model, index: usize, host: HostId, from: Offset) -> Option<Permit> {
    let log = model.log(index);
    let earlier = || log.floor_permit.clone().filter(|_| log.is_excused(from));
    budget::permit(model, index, host, from).or_else(earlier).or_else(|| log.abandoned.clone())
}

fn extent(lost: &[(Offset, Run)]) -> Option<(Offset, Offset, u64)> {
    let (from, to) = (lost.first()?.0, lost.last()?.1.end);
    Some((from, to, lost.iter().map(|(base, run)| (run.end - base) as u64).sum()))
}

/// Whose log counts at the end of the run: the leader's. One that came back and has not registered again does not lead
/// any more, though the metadata still says so: the member of the ISR that would be elected counts in its place.
fn last_word(log: &LogModel, model: &Model) -> Option<NodeId> {
    let state = log.partition.as_ref();
    let leader = state.and_then(|state| state.leader).or(log.last_leader);
    let heirs = state.into_iter().flat_map(|state| state.isr.iter().copied());
    let mut candidates = leader.into_iter().chain(heirs);
    candidates.find(|node| model.is_serving(*node)).or(leader)
}

/// The content that was acknowledged: what is committed at this offset, or what a replica holds that calls it committed
/// (a stale leader may acknowledge too, and its ISR keeps that promise). For `acks=1`: what the leader holds, and only
/// if it holds nothing there (the answer of an earlier leader came late), what anybody holds.
fn identity(model: &Model, log: &LogModel, end: Offset, acks: Acks) -> Option<u64> {
    if log.committed.end() >= end {
        return log.committed.hash_at(end);
    }
    let replicas = || log.replicas.values().filter(|replica| replica.chain.is_anchored());
    let committed = replicas().filter(|replica| replica.high_watermark >= end);
    if acks != Acks::Leader {
        return committed.filter_map(|replica| replica.chain.hash_at(end)).next();
    }
    let leader = log.last_leader.and_then(|node| model.host_of(node)).and_then(|host| log.replica(host));
    let leaders = leader.filter(|replica| replica.chain.is_anchored());
    leaders.into_iter().chain(committed).chain(replicas()).find_map(|replica| replica.chain.hash_at(end))
}

impl Check for AckedDurable {
    fn interest(&self) -> Interest {
        Interest::ACKED
            .and(Interest::POLLED)
            .and(Interest::BECAME_LEADER)
            .and(Interest::LOG_OPENED)
            .and(Interest::TRUNCATED)
            .and(Interest::LOG_START)
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, found: &mut Findings) {
        if let Fact::Client(HistoryEvent::Acked {
            partition, acks, base_offset: Some(base), values, ..
        }) = &event.fact
        {
            self.acked(event, partition, *acks, (*base, values.len() as i64), model, found);
            return;
        }
        if let (Fact::Client(HistoryEvent::Polled { partition, records }), Some(host)) =
            (&event.fact, event.host)
        {
            let next = records.last().map_or(0, |(offset, _)| offset + 1);
            let read = self.read.entry(host).or_default();
            match read.get_mut(partition) {
                Some(known) => *known = next.max(*known),
                None => _ = read.insert(partition.clone(), next),
            }
            return;
        }
        if let (Some(deletion), Some(index)) = (&step.deletion, step.log) {
            let partition = &model.log(index).id.partition;
            let runs = self.runs.entry(partition.clone()).or_default();
            let below: Vec<Offset> = runs.range(..deletion.to).map(|(base, _)| *base).collect();
            let is_gone = |base: &Offset| runs.get(base).is_some_and(|run| run.end <= deletion.to);
            let bases: Vec<Offset> = below.into_iter().filter(is_gone).collect();
            let lost = bases.into_iter().filter_map(|base| Some((base, runs.remove(&base)?))).collect();
            self.deleted(event, partition, lost, deletion.permit.as_ref(), model, found);
        }
        let (Some(took_over), Some(index), Some(host)) = (&step.took_over, step.log, event.host) else {
            return;
        };
        let log = model.log(index);
        let Some(replica) = log.replica(host) else { return };
        // After the takeover `committed` ends where the new leader's log parts from it: all below is there.
        let from = log.committed.end();
        let lost = self.take_lost(&log.id.partition, &replica.chain, from, found);
        let has_runs = self.runs.get(&log.id.partition).is_some_and(|runs| !runs.is_empty());
        found.evaluations += u64::from(has_runs);
        if lost.is_empty() {
            return;
        }
        let permit = match took_over {
            Some(loss) => loss.permit.clone(),
            None => permit(model, index, host, from),
        };
        Self::report(event, model, index, host, (lost, permit), found);
    }

    fn topic_gone(&mut self, gone: &TopicGone, event: &TraceEvent, model: &Model, found: &mut Findings) {
        let of_it: Vec<TopicPartition> = self.runs.keys().filter(|one| gone.had(one)).cloned().collect();
        for partition in of_it {
            let runs = self.runs.remove(&partition).unwrap_or_default();
            self.deleted(event, &partition, runs.into_iter().collect(), gone.permit.as_ref(), model, found);
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, found: &mut Findings) {
        let event = TraceEvent { event: end.event, at: end.at, host: None, fact: Fact::World(end_of_run()) };
        let partitions: Vec<TopicPartition> = self.runs.keys().cloned().collect();
        for partition in partitions {
            let Some(index) = model.log_of(&partition) else { continue };
            let log = model.log(index);
            if log.is_deleted {
                continue;
            }
            let Some(host) = last_word(log, model).and_then(|node| model.host_of(node)) else { continue };
            let Some(replica) = log.replica(host) else { continue };
            let lost = self.take_lost(&partition, &replica.chain, 0, found);
            // Of a batch that was deleted in part only the rest can be lost.
            let first = lost.first().map_or(0, |(base, _)| *base).max(log.start);
            let permit = permit(model, index, host, first);
            Self::report(&event, model, index, host, (lost, permit), found);
        }
    }
}

fn end_of_run() -> engine::trace::WorldFact {
    engine::trace::WorldFact::PhaseStarted { name: "end".to_owned() }
}

/// When a producer is told that a batch is acknowledged with `acks=all`, some leader has called all of it committed before.
/// Source: REP-10, KIP-101.
///
/// An answer that comes too early loses a record only if the leader fails in that very moment: `acked-writes-durable` may
/// wait long for it.
#[derive(Debug, Default)]
pub struct AckedWhenCommitted;

impl Check for AckedWhenCommitted {
    fn interest(&self) -> Interest {
        Interest::ACKED
    }

    fn observe(&mut self, event: &TraceEvent, _step: &Step, model: &Model, found: &mut Findings) {
        let Fact::Client(HistoryEvent::Acked { partition, acks: Acks::All, base_offset, values, .. }) =
            &event.fact
        else {
            return;
        };
        found.examined += 1;
        let (Some(base), Some(index)) = (base_offset, model.log_of(partition)) else { return };
        found.evaluations += 1;
        let (end, stated) = (base + values.len() as i64, model.log(index).stated);
        if end > stated {
            let summary = format!(
                "{partition} is acknowledged up to {}, and only offsets below {stated} were ever committed",
                end - 1
            );
            let violation = Violation::seen_at(event, model, Some(index), summary);
            found.violation(violation.with_offsets(stated.max(*base), end));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CheckResult;
    use crate::fixture::*;
    use engine::trace::CrashMode;

    mod acked_durable {
        use super::*;

        const NAME: &str = "acked-writes-durable";

        fn acked() -> TraceBuilder {
            let mut trace = TraceBuilder::started(config());
            trace
                .write(0, &[1, 2], batch(0, 2, 0, 1))
                .write(0, &[1, 2], batch(2, 2, 0, 2))
                .commit(0, 0, 0, 4);
            trace.ack(0, values(1..3)).ack(2, values(3..5));
            trace
        }

        #[test]
        fn what_every_later_leader_has_is_accepted() {
            let mut trace = acked();
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 4);
            let result = trace.verdict(NAME);
            assert_eq!((result.result, result.examined), (CheckResult::Held, 4));
        }

        #[test]
        fn h_1_a_leader_that_lacks_acknowledged_records_is_rejected_when_it_takes_over() {
            let mut trace = acked();
            trace.cut(1, 4, 2).crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 2);
            let result = trace.verdict(NAME);
            assert_eq!((result.result, result.count), (CheckResult::Violated, 2));
            assert_eq!(result.violations[0].offsets, Some((2, 3)));
            let steps = &result.violations[0].steps;
            assert!(steps.iter().any(|step| step.what.contains("are acknowledged")), "{steps:?}");
        }

        #[test]
        fn p_13_another_record_at_the_acknowledged_offset_is_rejected() {
            let mut trace = acked();
            trace.cut(1, 4, 2).append(1, broker::trace::AppendRole::Leader(1), batch(2, 2, 1, 9));
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 4);
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn an_acknowledgement_of_a_record_that_nobody_has_is_rejected_at_the_end() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2).ack(2, values(3..5));
            assert_eq!(trace.verdict(NAME).count, 2);
        }

        #[test]
        fn under_acks_1_offsets_that_a_lost_history_had_committed_are_the_new_leader_s() {
            let mut trace = TraceBuilder::started(config());
            trace.elect(Some(0), 0, &[0]).write(0, &[], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1]).lead(1, 1, 0);
            trace.write(1, &[], batch(0, 2, 1, 2)).ack_as(Acks::Leader, 0, values(3..5));
            assert_eq!(trace.outcome(NAME), CheckResult::Held);
        }

        #[test]
        fn under_acks_1_each_record_is_lost_once_whatever_the_old_leader_holds() {
            let mut trace = TraceBuilder::started(config());
            // Broker 0 acknowledges alone and dies; broker 1 acknowledges others at the same offsets, and keeps them.
            trace.write(0, &[], batch(0, 2, 0, 1)).ack_as(Acks::Leader, 0, values(1..3));
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 0);
            trace.write(1, &[2], batch(0, 2, 1, 2)).ack_as(Acks::Leader, 0, values(3..5));
            let result = trace.verdict(NAME);
            assert_eq!(result.result, CheckResult::PermittedLoss);
            assert_eq!(result.permitted.iter().map(|loss| loss.records).sum::<u64>(), 2);
        }

        #[test]
        fn a_leader_that_came_back_and_is_not_registered_has_not_the_last_word() {
            let came_back = |isr: &[i32]| {
                let mut trace = acked();
                trace.crash(0, CrashMode::Power).elect(Some(0), 0, isr).open(0, 1, &[]);
                trace
            };
            assert_eq!(came_back(&[0, 1, 2]).outcome(NAME), CheckResult::Held);
            let mut trace = came_back(&[0, 1, 2]);
            trace.cut(1, 4, 2);
            assert_eq!(trace.verdict(NAME).count, 2, "the next leader must have it");
        }

        #[test]
        fn a_stale_leaders_acknowledgement_must_be_kept_too() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).elect(Some(1), 1, &[1, 2]).commit(0, 0, 0, 2);
            trace.ack(0, values(1..3)).cut(1, 2, 0).lead(1, 1, 0);
            assert_eq!(trace.outcome(NAME), CheckResult::Violated);
        }

        #[test]
        fn acks_1_may_be_lost_when_the_leader_changes() {
            let mut config = config();
            config.producers[0].acks = Acks::Leader;
            let mut trace = TraceBuilder::started(config.clone());
            trace.write(0, &[], batch(0, 2, 0, 1)).ack_as(Acks::Leader, 0, values(1..3));
            trace.crash(0, CrashMode::Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 0);
            let result = trace.verdict(NAME);
            assert_eq!((result.result, result.permitted[0].records), (CheckResult::PermittedLoss, 2));
            assert_eq!(result.permitted[0].prevented_by.as_deref(), Some("acks=all"));
            config.producers[0].acks = Acks::None;
            assert_eq!(TraceBuilder::started(config).outcome(NAME), CheckResult::NotApplicable);
        }

        #[test]
        fn an_unclean_election_permits_the_loss_only_where_the_topic_enables_it() {
            for (unclean, expected) in [(true, CheckResult::PermittedLoss), (false, CheckResult::Violated)] {
                let mut config = config();
                config.topics.get_mut("orders").expect("it is there").unclean_elections = unclean;
                let mut trace = TraceBuilder::started(config);
                trace.elect(Some(0), 0, &[0]).write(0, &[], batch(0, 3, 0, 1)).commit(0, 0, 0, 3);
                trace.ack(0, values(1..4)).crash(0, CrashMode::Process);
                trace.elect(Some(1), 1, &[1]).lead(1, 1, 0);
                assert_eq!(trace.outcome(NAME), expected);
            }
        }
    }

    mod acked_committed {
        use super::*;

        fn acked(acks: Acks, committed: i64) -> CheckResult {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 3, 0, 1)).commit(0, 0, 0, committed);
            trace.ack_as(acks, 0, values(0..3));
            trace.outcome("acked-when-committed")
        }

        #[test]
        fn rep_10_an_answer_before_the_high_watermark_has_passed_is_rejected() {
            assert_eq!(acked(Acks::All, 3), CheckResult::Held);
            assert_eq!(acked(Acks::All, 2), CheckResult::Violated);
        }

        #[test]
        fn acks_1_promises_nothing_of_the_kind() {
            assert_eq!(acked(Acks::Leader, 2), CheckResult::Vacuous);
        }
    }
}
