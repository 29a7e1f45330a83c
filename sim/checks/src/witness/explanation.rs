//! Selects the steps of an explanation.

use broker::collections::{VecSet, sort, sort_by_key};
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use broker::trace::{Observation, PartitionFact, TruncationReason};
use engine::history::{HistoryEvent, StreamEvent};
use engine::plan::{HostId, Plan};
use engine::trace::{Fact, StopKind, TraceEvent, WorldFact};

use super::describe::{StepFormatter, record_name};
use super::faults::{Firing, firings};
use super::kind::Kind;
use super::query::ExplainQuery;
use super::state::{PartitionState, log_of};
use super::window::{self, Window, acks};
use crate::{CHECKS, EvidenceStep, StepFacts};

/// The few events that explain a finding.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Explanation {
    /// The steps, oldest first. The last one is the finding itself.
    pub steps: Vec<EvidenceStep>,
    /// Some of the records concerned, as `producer#number`.
    pub records: Vec<String>,
}

/// Maximum number of steps in an explanation. The least important are dropped first.
const STEPS: usize = 24;
/// Maximum number of records named in an explanation.
const RECORDS: usize = 5;

/// Selects the events that explain a finding. `trace` must extend to the finding. Returns `None` if the check
/// supplies its own complete explanation.
pub fn explain(plan: &Plan, trace: &[TraceEvent], query: &ExplainQuery<'_>) -> Option<Explanation> {
    let mut picked = evidence(plan, trace, query)?;
    // The finding replaces any other step for the same event.
    picked.retain(|(kind, step)| *kind == Kind::Finding || step.event != query.event);
    leave_out(&mut picked);
    let steps = picked.into_iter().map(|(_, step)| step).collect();
    Some(Explanation { steps, records: records(plan, up_to(trace, query), query) })
}

/// Returns every candidate step of the explanation with its kind, oldest first. Returns `None` in the same
/// case as [`explain`].
pub fn evidence(
    plan: &Plan,
    trace: &[TraceEvent],
    query: &ExplainQuery<'_>,
) -> Option<Vec<(Kind, EvidenceStep)>> {
    let row = CHECKS.iter().find(|row| row.name == query.check)?;
    let evidence_kinds = Some(row.evidence).filter(|evidence_kinds| !evidence_kinds.is_empty())?;
    let trace = up_to(trace, query);
    let window = window::of(query, evidence_kinds, trace);
    let mut selector = Selector::new(plan, trace, query, evidence_kinds, window);
    selector.walk();
    selector.finding();
    sort_by_key(&mut selector.picked, |(_, step)| step.event);
    Some(selector.picked)
}

fn up_to<'a>(trace: &'a [TraceEvent], query: &ExplainQuery<'_>) -> &'a [TraceEvent] {
    &trace[..trace.partition_point(|event| event.event <= query.event)]
}

/// Drops the least important steps, earliest first, until at most [`STEPS`] remain.
fn leave_out(picked: &mut Vec<(Kind, EvidenceStep)>) {
    while picked.len() > STEPS {
        let least = picked.iter().enumerate().min_by_key(|(_, (kind, _))| *kind).map(|(at, _)| at);
        picked.remove(least.unwrap_or(0));
    }
}

/// Returns the names of the first affected records whose producers are known from the trace.
fn records(plan: &Plan, trace: &[TraceEvent], query: &ExplainQuery<'_>) -> Vec<String> {
    let (Some(partition), Some((first, last))) = (query.partition, query.offsets) else {
        return Vec::new();
    };
    let mut known: Vec<(Offset, String)> = Vec::new();
    for event in trace {
        let records: Vec<_> = match &event.fact {
            Fact::Client(HistoryEvent::Acked { partition: of, base_offset: Some(base), values, .. })
                if of == partition =>
            {
                values.iter().enumerate().map(|(i, value)| (base + i as Offset, *value)).collect()
            }
            Fact::Client(HistoryEvent::Polled { partition: of, records }) if of == partition => {
                records.clone()
            }
            _ => continue,
        };
        for (offset, value) in records.into_iter().filter(|(offset, _)| (first..=last).contains(offset)) {
            known.push((offset, record_name(plan, value)));
        }
    }
    sort(&mut known);
    known.dedup();
    known.into_iter().take(RECORDS).map(|(_, name)| name).collect()
}

struct Selector<'a> {
    describe: StepFormatter<'a>,
    plan: &'a Plan,
    trace: &'a [TraceEvent],
    query: &'a ExplainQuery<'a>,
    evidence_kinds: &'static [Kind],
    window: Window,
    firings: Vec<Firing<'a>>,
    /// The relevant machines: those with a replica of the partition or, without a partition, the controllers
    /// or all machines.
    hosts: VecSet<HostId>,
    /// The machines that lead the partition within the window, and the one on which the finding was detected.
    key_hosts: VecSet<HostId>,
    /// The trace index of the last leader or ISR change.
    last_change: usize,
    state: PartitionState,
    /// The trace indexes of the fault firings included so far.
    told: VecSet<usize>,
    picked: Vec<(Kind, EvidenceStep)>,
}

impl<'a> Selector<'a> {
    fn new(
        plan: &'a Plan,
        trace: &'a [TraceEvent],
        query: &'a ExplainQuery<'a>,
        evidence_kinds: &'static [Kind],
        window: Window,
    ) -> Selector<'a> {
        let mut hosts = VecSet::new();
        let mut key_hosts: VecSet<HostId> = query.host.into_iter().collect();
        let mut last_change = 0;
        if let Some(partition) = query.partition {
            let mut state = PartitionState::default();
            for (at, event) in trace.iter().enumerate() {
                if !state.observe(partition, event) {
                    continue;
                }
                let Some(PartitionFact { leader, replicas, .. }) = &state.registration else { continue };
                last_change = at;
                hosts.extend(replicas.iter().filter_map(|node| plan.node(*node)));
                if at >= window.start {
                    key_hosts.extend(leader.and_then(|leader| plan.node(leader)));
                }
            }
        }
        if hosts.is_empty() && evidence_kinds.contains(&Kind::Quorum) {
            hosts.extend(plan.controllers());
        } else if hosts.is_empty() {
            hosts.extend(plan.hosts().map(|(host, _)| host));
        }
        Selector {
            describe: StepFormatter { plan },
            plan,
            trace,
            query,
            evidence_kinds,
            window,
            firings: firings(trace),
            hosts,
            key_hosts,
            last_change,
            state: PartitionState::default(),
            told: VecSet::new(),
            picked: Vec::new(),
        }
    }

    fn wants(&self, kind: Kind) -> bool {
        self.evidence_kinds.contains(&kind)
    }

    fn pick(&mut self, kind: Kind, at: usize, what: String, facts: StepFacts, fault: Option<String>) {
        let TraceEvent { event, at, host, .. } = &self.trace[at];
        let step = EvidenceStep { event: *event, at: *at, host: *host, what, facts, fault };
        self.picked.push((kind, step));
    }

    /// Scans the trace once and selects the events that belong to the explanation.
    fn walk(&mut self) {
        let trace = self.trace;
        for (at, event) in trace.iter().enumerate() {
            let before = self.state.registration.clone();
            let is_change = match self.query.partition {
                Some(partition) => {
                    self.reopened(at, partition);
                    self.state.observe(partition, event)
                }
                None => false,
            };
            if is_change && at >= self.window.start && self.wants(Kind::Change) {
                self.changed(at, before.as_ref());
            }
            match &event.fact {
                Fact::World(fact) => self.world(at, fact),
                Fact::Node(observation) => self.node(at, observation),
                Fact::Client(HistoryEvent::Stream(told)) => self.task(at, told),
                Fact::Client(fact) => self.client(at, fact),
            }
        }
    }

    /// Selects a task start or unclean close, except before any other step, where it is routine.
    fn task(&mut self, at: usize, told: &StreamEvent) {
        let is_turn =
            matches!(told, StreamEvent::Running { .. } | StreamEvent::Closed { is_clean: false, .. });
        if is_turn && self.wants(Kind::Task) && !self.picked.is_empty() {
            self.pick(Kind::Task, at, told.to_string(), StepFacts::default(), None);
        }
    }

    fn changed(&mut self, at: usize, before: Option<&PartitionFact>) {
        let Fact::Node(Observation::MetadataCommitted { fact, .. }) = &self.trace[at].fact else { return };
        let Some(what) = self.describe.change(fact, before) else { return };
        let facts = self.state.registration.as_ref().map_or_else(StepFacts::default, |state| StepFacts {
            leader_epoch: Some(state.leader_epoch),
            partition_epoch: Some(state.partition_epoch),
            ..StepFacts::default()
        });
        let leader = self.state.registration.as_ref().and_then(|state| state.leader);
        let is_election = leader.is_some() && before.is_some_and(|before| before.leader != leader);
        self.pick(if is_election { Kind::Election } else { Kind::Change }, at, what, facts, None);
    }

    fn world(&mut self, at: usize, fact: &WorldFact) {
        match fact {
            WorldFact::FaultFired { what, id, n, .. } => self.fault_fired(at, what, id, *n),
            WorldFact::FaultHealed { id, n } => self.healed(at, id, *n),
            WorldFact::Stopped { kind } if at >= self.window.start => self.stopped(at, kind),
            WorldFact::Started { incarnation } if at >= self.window.start && *incarnation > 0 => {
                let is_key_host = self.trace[at].host.is_some_and(|host| self.key_hosts.contains(&host));
                if is_key_host && self.wants(Kind::Return) && !self.coincides_with_fault(at) {
                    self.pick(Kind::Return, at, "restarts".to_owned(), StepFacts::default(), None);
                }
            }
            WorldFact::DiskLost { bytes, .. }
                if at >= self.window.start && self.wants(Kind::Lost) && self.is_on_relevant_host(at) =>
            {
                let what = format!("the disk loses {bytes} unsynced bytes");
                self.pick(Kind::Lost, at, what, StepFacts::default(), None);
            }
            _ => {}
        }
    }

    fn fault_fired(&mut self, at: usize, what: &str, id: &str, n: u32) {
        if !self.wants(Kind::Fault) {
            return;
        }
        let Some(firing) = self.firings.iter().find(|firing| firing.at == at) else { return };
        let is_there = at >= self.window.start || firing.is_in_effect(self.window.start);
        // A heal or restart matters only if a leader or ISR change followed it.
        let is_idle = firing.is_return() && at > self.last_change;
        if !is_there || is_idle || !firing.touches(&self.hosts) {
            return;
        }
        let (text, fault) = (self.describe.fault(what, id, n), format!("{id}#{n}"));
        self.told.insert(at);
        self.pick(Kind::Fault, at, text, StepFacts::default(), Some(fault));
    }

    fn healed(&mut self, at: usize, id: &str, n: u32) {
        let ended =
            self.firings.iter().find(|firing| firing.end == Some(at) && firing.id == id && firing.n == n);
        let Some(firing) = ended.filter(|firing| firing.has_reportable_end()) else { return };
        if !self.wants(Kind::Heal) || !self.told.contains(&firing.at) || self.coincides_with_fault(at) {
            return;
        }
        if at > self.last_change && self.query.partition.is_some() && self.query.check != "reads-monotonic" {
            return;
        }
        let text = self.describe.healed(id, n);
        self.pick(Kind::Heal, at, text, StepFacts::default(), Some(format!("{id}#{n}")));
    }

    /// Returns whether a fault fired at the same time as this event, and so already accounts for it.
    fn coincides_with_fault(&self, at: usize) -> bool {
        let now = self.trace[at].at;
        self.firings.iter().any(|firing| self.trace[firing.at].at == now)
    }

    /// Returns whether the event happened on a relevant machine.
    fn is_on_relevant_host(&self, at: usize) -> bool {
        self.trace[at].host.is_some_and(|host| self.hosts.contains(&host))
    }

    fn stopped(&mut self, at: usize, kind: &StopKind) {
        let what = match kind {
            StopKind::Halt { reason } => format!("halts: {reason}"),
            StopKind::Panic { message } => format!("PANIC {message}"),
            // The fault's own step covers this.
            StopKind::Crash(_) | StopKind::End => return,
        };
        if self.is_on_relevant_host(at) && self.wants(Kind::Fault) {
            self.pick(Kind::Fault, at, what, StepFacts::default(), None);
        }
    }

    fn node(&mut self, at: usize, observation: &Observation) {
        let Some(host) = self.trace[at].host else { return };
        if self.window.others.contains(&at) {
            if let Some((what, epoch)) = self.describe.quorum(observation) {
                let facts = StepFacts { leader_epoch: Some(epoch), ..StepFacts::default() };
                self.pick(Kind::Quorum, at, what, facts, None);
            }
            return;
        }
        if self.query.partition.is_none() || log_of(observation) != self.query.partition {
            return;
        }
        let first = self.query.offsets.map(|(first, _)| first);
        let facts = StepFacts { offset: first, ..self.state.facts(host) };
        let place = Some(at);
        if place == self.window.append || place == self.window.overwrite || place == self.window.commit {
            self.of_record(at, observation, facts);
            return;
        }
        if at < self.window.start {
            return;
        }
        match observation {
            Observation::Truncated { from, to, reason, .. } if *reason != TruncationReason::Recovery => {
                let reaches = self.query.offsets.is_none_or(|(_, last)| *to <= last)
                    && first.is_none_or(|first| *from > first);
                if reaches && self.wants(Kind::Cut) {
                    let facts = StepFacts { offset: Some(*to), ..facts };
                    self.pick(Kind::Cut, at, self.describe.cut(*from, *to, *reason), facts, None);
                }
            }
            Observation::SegmentCleaned { from, to, records, .. } if self.wants(Kind::Cleaning) => {
                let Some(offset) = first.filter(|first| (from..to).contains(&first)) else { return };
                let fate =
                    if records.iter().any(|record| record.offset == offset) { "stays" } else { "is removed" };
                self.pick(
                    Kind::Cleaning,
                    at,
                    format!("compacts {from}..{to}: offset {offset} {fate}"),
                    facts,
                    None,
                );
            }
            Observation::IsrProposed { from, to, .. } if self.wants(Kind::Proposal) => {
                let what = self.describe.proposal(from, to);
                self.pick(Kind::Proposal, at, what, StepFacts { offset: None, ..facts }, None);
            }
            Observation::BecameLeader { .. } | Observation::BecameFollower { .. }
                if self.wants(Kind::Role) =>
            {
                let what = self.describe.role(observation);
                self.pick(Kind::Role, at, what, StepFacts { offset: None, ..facts }, None);
            }
            _ => {}
        }
    }

    fn of_record(&mut self, at: usize, observation: &Observation, facts: StepFacts) {
        let partition = self.query.partition;
        let kind = match Some(at) {
            place if place == self.window.append => Kind::Append,
            place if place == self.window.commit => Kind::Commit,
            _ => Kind::Overwrite,
        };
        if !self.wants(kind) {
            return;
        }
        let (Some(partition), Some(offset)) = (partition, facts.offset) else { return };
        let what = match (kind, observation) {
            (Kind::Append, _) => format!("appends {partition}@{offset} as the leader"),
            (Kind::Commit, _) => format!("the high watermark passes {partition}@{offset}: it is committed"),
            _ => format!("appends a different record at {partition}@{offset}"),
        };
        let epoch = match observation {
            Observation::Appended { batch, .. } => Some(batch.leader_epoch),
            _ => facts.leader_epoch,
        };
        self.pick(kind, at, what, StepFacts { leader_epoch: epoch, ..facts }, None);
    }

    /// Selects a replica's restart without a record that it had. Must run before `state` observes the event,
    /// which overwrites the old log end offset.
    fn reopened(&mut self, at: usize, partition: &TopicPartition) {
        let TraceEvent { host: Some(host), fact: Fact::Node(observation), .. } = &self.trace[at] else {
            return;
        };
        let Observation::LogOpened { log, log_end, high_watermark, .. } = observation else { return };
        let Some((first, last)) = self.query.offsets else { return };
        let had = self.state.replicas.get(host).map_or(0, |replica| replica.log_end);
        let is_lost = log.partition == *partition && had > first && *log_end <= last;
        if !is_lost || at < self.window.start || !self.wants(Kind::Lost) {
            return;
        }
        let what = format!("reopens its log of {partition} with log end offset {log_end}, down from {had}");
        let facts = StepFacts {
            high_watermark: Some(*high_watermark),
            log_end: Some(*log_end),
            ..StepFacts::default()
        };
        self.pick(Kind::Lost, at, what, facts, None);
    }

    fn client(&mut self, at: usize, fact: &HistoryEvent) {
        if self.window.others.contains(&at) && self.wants(Kind::Read) {
            let (what, offset) = self.describe.read(fact);
            let facts = StepFacts { offset, ..StepFacts::default() };
            self.pick(Kind::Read, at, what, facts, None);
            return;
        }
        if Some(at) != self.window.ack || !self.wants(Kind::Ack) {
            return;
        }
        let (Some(partition), Some((offset, _))) = (self.query.partition, self.query.offsets) else {
            return;
        };
        if !acks(&self.trace[at], partition, offset) {
            return;
        }
        let leader = self.state.registration.as_ref().and_then(|state| state.leader);
        let facts = leader.and_then(|leader| self.plan.node(leader)).map(|host| self.state.facts(host));
        let holders = self.state.replicas.iter().filter(|(_, replica)| replica.log_end > offset);
        let holders: Vec<&str> = holders.map(|(host, _)| self.plan.host_name(*host)).collect();
        let what = self.describe.ack(fact, offset, &holders);
        self.pick(Kind::Ack, at, what, StepFacts { offset: Some(offset), ..facts.unwrap_or_default() }, None);
    }

    /// Adds the last step, which is the finding itself.
    fn finding(&mut self) {
        let ExplainQuery { event, at, host, summary, offsets, .. } = self.query;
        let (event, at, host): (u64, Instant, Option<HostId>) = (*event, *at, *host);
        let facts = host.map(|host| self.state.facts(host)).unwrap_or_default();
        let facts = StepFacts { offset: offsets.map(|(first, _)| first), ..facts };
        let step = EvidenceStep { event, at, host, what: (*summary).to_owned(), facts, fault: None };
        self.picked.push((Kind::Finding, step));
    }
}
