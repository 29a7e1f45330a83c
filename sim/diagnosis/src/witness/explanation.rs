//! Selects the steps of an explanation.

use broker::collections::{VecSet, sort};
use broker::ids::{Offset, TopicPartition};
use broker::share::{ShareChange, ShareEvent};
use broker::tiered::{TieredChange, TieredEvent};
use broker::trace::{Observation, PartitionSnapshot, TruncationReason};
use checks::{CHECKS, EvidenceKind};
use plan::history::{HistoryEvent, StreamEvent};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent, describe_share, describe_tiered};
use plan::{HostId, Plan};
use scenarios::model::FaultType;
use state::{EvidenceStep, Firing, Firings, StepState};

use super::cluster_state::{PartitionState, log_of};
use super::describe::{StepFormatter, record_name};
use super::query::ExplainQuery;
use super::window::{self, Window};

/// The few events that explain a finding.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Explanation {
    /// The steps, oldest first. The last one is the finding itself.
    pub steps: Vec<EvidenceStep>,
    /// Some of the records concerned, as `producer#number`.
    pub records: Vec<String>,
}

/// The fault types whose effect lasts until they are healed. The others act once.
const LASTING_FAULTS: [FaultType; 7] = [
    FaultType::Partition,
    FaultType::Link,
    FaultType::Pause,
    FaultType::Crash,
    FaultType::Disk,
    FaultType::Clock,
    FaultType::ObjectStore,
];

/// Maximum number of steps in an explanation. The least important are dropped first.
const MAX_STEPS: usize = 24;
/// Maximum number of records named in an explanation.
const MAX_RECORDS: usize = 5;

/// Selects the events that explain a finding. `trace` must extend to the finding. Returns `None` if the check
/// supplies its own complete explanation.
pub fn explain(plan: &Plan, trace: &[TraceEvent], query: &ExplainQuery<'_>) -> Option<Explanation> {
    let row = CHECKS.iter().find(|row| row.name == query.check && !row.evidence.is_empty())?;
    let trace = &trace[..trace.partition_point(|event| event.event <= query.event)];
    let window = window::find(query, row.evidence, trace);
    let mut selector = Selector::new(plan, trace, query, row.evidence, window);
    selector.scan();
    let finding = selector.finding();
    let mut picked = selector.picked;
    // The finding replaces any other step for the same event.
    picked.retain(|(_, step)| step.event != query.event);
    picked.push((EvidenceKind::Finding, finding));
    drop_least_important(&mut picked);
    let steps = picked.into_iter().map(|(_, step)| step).collect();
    Some(Explanation { steps, records: records(plan, trace, query) })
}

/// Drops the least important steps, earliest first, until at most [`MAX_STEPS`] remain.
fn drop_least_important(picked: &mut Vec<(EvidenceKind, EvidenceStep)>) {
    while picked.len() > MAX_STEPS {
        let least = picked.iter().enumerate().min_by_key(|(_, (kind, _))| *kind).map(|(at, _)| at);
        picked.remove(least.unwrap_or(0));
    }
}

/// Returns the names of the first affected records whose producers are known from the trace.
fn records(plan: &Plan, trace: &[TraceEvent], query: &ExplainQuery<'_>) -> Vec<String> {
    let (Some(partition), Some((first, last))) = (query.partition.as_ref(), query.offsets) else {
        return Vec::new();
    };
    let mut named: Vec<(Offset, String)> = Vec::new();
    for event in trace {
        let records: Vec<_> = match &event.data {
            EventData::Client(HistoryEvent::Acked {
                partition: of, base_offset: Some(base), values, ..
            }) if of == partition => {
                values.iter().enumerate().map(|(i, value)| (base + i as Offset, *value)).collect()
            }
            EventData::Client(HistoryEvent::Polled { partition: of, records, .. }) if of == partition => {
                records.clone()
            }
            _ => continue,
        };
        for (offset, value) in records.into_iter().filter(|(offset, _)| (first..=last).contains(offset)) {
            named.push((offset, record_name(plan, value)));
        }
    }
    sort(&mut named);
    named.dedup();
    named.into_iter().take(MAX_RECORDS).map(|(_, name)| name).collect()
}

struct Selector<'a> {
    describe: StepFormatter<'a>,
    plan: &'a Plan,
    trace: &'a [TraceEvent],
    query: &'a ExplainQuery<'a>,
    evidence_kinds: &'static [EvidenceKind],
    window: Window,
    firings: Vec<Firing>,
    /// The relevant machines: those with a replica of the partition or, without a partition, the controllers
    /// or all machines; and those of the external clients that take part.
    hosts: VecSet<HostId>,
    /// The machines that lead the partition within the window, and the one on which the finding was detected.
    key_hosts: VecSet<HostId>,
    /// The trace index of the last leader or ISR change.
    last_change: usize,
    state: PartitionState,
    /// The events of the fault firings included so far.
    included_firings: VecSet<u64>,
    picked: Vec<(EvidenceKind, EvidenceStep)>,
}

impl<'a> Selector<'a> {
    fn new(
        plan: &'a Plan,
        trace: &'a [TraceEvent],
        query: &'a ExplainQuery<'a>,
        evidence_kinds: &'static [EvidenceKind],
        window: Window,
    ) -> Selector<'a> {
        let mut hosts = VecSet::new();
        let mut key_hosts: VecSet<HostId> = query.host.into_iter().collect();
        let mut last_change = 0;
        if let Some(partition) = query.partition.as_ref() {
            let mut state = PartitionState::default();
            for (at, event) in trace.iter().enumerate() {
                if !state.observe(partition, event) {
                    continue;
                }
                let Some(PartitionSnapshot { leader, replicas, .. }) = &state.registration else { continue };
                last_change = at;
                hosts.extend(replicas.iter().filter_map(|node| plan.node(*node)));
                if at >= window.start {
                    key_hosts.extend(leader.and_then(|leader| plan.node(leader)));
                }
            }
        }
        if hosts.is_empty() && evidence_kinds.contains(&EvidenceKind::Quorum) {
            hosts.extend(plan.quorum_hosts());
        } else if hosts.is_empty() {
            hosts.extend(plan.hosts().map(|(host, _)| host));
        }
        let reads = window.others.iter().map(|at| &trace[*at]);
        let external =
            reads.filter(|event| matches!(event.data, EventData::Client(HistoryEvent::External(_))));
        hosts.extend(external.filter_map(|event| event.host));
        let mut firings = Firings::default();
        for event in trace {
            firings.observe(event, plan);
        }
        Selector {
            describe: StepFormatter { plan },
            plan,
            trace,
            query,
            evidence_kinds,
            window,
            firings: firings.0,
            hosts,
            key_hosts,
            last_change,
            state: PartitionState::default(),
            included_firings: VecSet::new(),
            picked: Vec::new(),
        }
    }

    fn wants(&self, kind: EvidenceKind) -> bool {
        let listed = if kind == EvidenceKind::Election { EvidenceKind::Change } else { kind };
        self.evidence_kinds.contains(&listed)
    }

    /// Selects the event at this trace index, if the check wants its kind.
    fn pick(&mut self, kind: EvidenceKind, at: usize, description: String, state: StepState) {
        if self.wants(kind) {
            self.picked.push((kind, EvidenceStep { state, ..self.step(at, description) }));
        }
    }

    fn step(&self, at: usize, description: String) -> EvidenceStep {
        let event = &self.trace[at];
        EvidenceStep::new(event.event, event.at, event.host, description)
    }

    /// Scans the trace once and selects the events that belong to the explanation.
    fn scan(&mut self) {
        let trace = self.trace;
        for (at, event) in trace.iter().enumerate() {
            let before = self.state.registration.clone();
            let is_change = match self.query.partition.as_ref() {
                Some(partition) => {
                    self.reopened(at, partition);
                    self.state.observe(partition, event)
                }
                None => false,
            };
            if is_change && at >= self.window.start {
                self.changed(at, before.as_ref());
            }
            match &event.data {
                EventData::World(data) => self.world(at, data),
                EventData::Node(Observation::Share(event)) => self.share(at, event),
                EventData::Node(Observation::Tiered(event)) => self.tiering(at, event),
                EventData::Node(observation) => self.node(at, observation),
                EventData::Client(HistoryEvent::Stream(stream_event)) => self.task(at, stream_event),
                EventData::Client(data) => self.client(at, data),
            }
        }
    }

    /// Selects an event of a share-partition if it concerns the finding's first record, or all records.
    fn share(&mut self, at: usize, event: &ShareEvent) {
        let Some((offset, _)) = self.query.offsets else { return };
        let has = |first, last| (first..=last).contains(&offset);
        let is_relevant = match &event.change {
            ShareChange::Loaded { .. } | ShareChange::Written { error: Some(_), .. } => true,
            ShareChange::Acquired { records, .. } => {
                records.iter().any(|batch| has(batch.first_offset, batch.last_offset))
            }
            ShareChange::Changed { records, .. } => {
                records.iter().any(|(_, batch)| has(batch.first_offset, batch.last_offset))
            }
            ShareChange::DeadLettered { offsets: (first, last), .. } => has(*first, *last),
            _ => false,
        };
        let is_of_group = self.query.group.is_none_or(|group| *group == *event.group);
        if is_relevant && is_of_group && self.query.partition.as_ref() == Some(&event.log.partition) {
            self.pick(EvidenceKind::Share, at, describe_share(event), StepState::default());
        }
    }

    /// Selects an event of a tiered partition if it concerns the finding's first record.
    fn tiering(&mut self, at: usize, event: &TieredEvent) {
        let offsets = match &event.change {
            TieredChange::Stored(segment) | TieredChange::Removed(segment) => &segment.offsets,
            TieredChange::LocalDeleted { offsets } | TieredChange::Read { offsets, .. } => offsets,
            _ => return,
        };
        let is_relevant = self.query.offsets.is_some_and(|(first, _)| offsets.contains(&first));
        if is_relevant && self.query.partition.as_ref() == Some(&event.log.partition) {
            self.pick(EvidenceKind::Tiering, at, describe_tiered(event), StepState::default());
        }
    }

    /// Selects a task start or unclean close, except before any other step, where it is routine.
    fn task(&mut self, at: usize, stream_event: &StreamEvent) {
        let is_transition = matches!(
            stream_event,
            StreamEvent::Running { .. }
                | StreamEvent::Locked { .. }
                | StreamEvent::Closed { is_clean: false, .. }
        );
        if is_transition && !self.picked.is_empty() {
            self.pick(EvidenceKind::Task, at, stream_event.to_string(), StepState::default());
        }
    }

    fn changed(&mut self, at: usize, before: Option<&PartitionSnapshot>) {
        let EventData::Node(Observation::MetadataCommitted { record, .. }) = &self.trace[at].data else {
            return;
        };
        let Some(description) = self.describe.change(record, before) else { return };
        let step_state =
            self.state.registration.as_ref().map_or_else(StepState::default, |state| StepState {
                leader_epoch: Some(state.leader_epoch),
                partition_epoch: Some(state.partition_epoch),
                ..StepState::default()
            });
        let leader = self.state.registration.as_ref().and_then(|state| state.leader);
        let is_election = leader.is_some() && before.is_some_and(|before| before.leader != leader);
        let kind = if is_election { EvidenceKind::Election } else { EvidenceKind::Change };
        self.pick(kind, at, description, step_state);
    }

    fn world(&mut self, at: usize, data: &WorldEvent) {
        match data {
            WorldEvent::FaultFired { what: description, id, n, .. } => {
                self.fault_fired(at, description, id, *n)
            }
            WorldEvent::Stopped { kind } if at >= self.window.start => self.stopped(at, kind),
            WorldEvent::Started { incarnation } if at >= self.window.start && *incarnation > 0 => {
                let is_key_host = self.trace[at].host.is_some_and(|host| self.key_hosts.contains(&host));
                if is_key_host && !self.coincides_with_fault(at) {
                    self.pick(EvidenceKind::Restart, at, "restarts".to_owned(), StepState::default());
                }
            }
            WorldEvent::DiskLost { bytes, .. } if at >= self.window.start && self.is_on_relevant_host(at) => {
                let description = format!("the disk loses {bytes} unsynced bytes");
                self.pick(EvidenceKind::Lost, at, description, StepState::default());
            }
            _ => self.healed(at),
        }
    }

    fn fault_fired(&mut self, at: usize, description: &str, id: &str, n: u32) {
        if !self.wants(EvidenceKind::Fault) {
            return;
        }
        let event = &self.trace[at];
        let Some(firing) = self.firings.iter().find(|firing| firing.start.event == event.event) else {
            return;
        };
        let start = self.trace.get(self.window.start).map_or(u64::MAX, |first| first.event);
        let is_in_window = event.event >= start
            || LASTING_FAULTS.contains(&firing.kind) && firing.end.is_none_or(|end| end > start);
        let is_hit = firing.targets.is_empty() || firing.targets.iter().any(|host| self.hosts.contains(host));
        // A heal or restart matters only if a leader or ISR change followed it.
        let is_irrelevant =
            matches!(firing.kind, FaultType::Heal | FaultType::Restart) && at > self.last_change;
        if !is_in_window || is_irrelevant || !is_hit {
            return;
        }
        self.included_firings.insert(event.event);
        let step = EvidenceStep {
            fault: Some(format!("{id}#{n}")),
            label: Some(super::describe::firing(id, n)),
            ..self.step(at, description.to_owned())
        };
        self.picked.push((EvidenceKind::Fault, step));
    }

    /// Selects the end of a fault, unless it is a crash, whose restart is a step already.
    fn healed(&mut self, at: usize) {
        let ended = self.firings.iter().find(|firing| firing.end == Some(self.trace[at].event));
        let Some(firing) =
            ended.filter(|firing| LASTING_FAULTS.contains(&firing.kind) && firing.kind != FaultType::Crash)
        else {
            return;
        };
        if !self.wants(EvidenceKind::Heal)
            || !self.included_firings.contains(&firing.start.event)
            || self.coincides_with_fault(at)
        {
            return;
        }
        let has_subject = self.query.partition.is_some() || self.query.is_harm;
        if at > self.last_change && has_subject && self.query.check != "reads-monotonic" {
            return;
        }
        let step = self.step(at, format!("{} is over", super::describe::firing(&firing.id, firing.n)));
        self.picked.push((EvidenceKind::Heal, EvidenceStep { fault: firing.start.fault.clone(), ..step }));
    }

    /// Returns whether a fault fired at the same time as this event, and so already accounts for it.
    fn coincides_with_fault(&self, at: usize) -> bool {
        let now = self.trace[at].at;
        self.firings.iter().any(|firing| firing.start.at == now)
    }

    /// Returns whether the event happened on a relevant machine.
    fn is_on_relevant_host(&self, at: usize) -> bool {
        self.trace[at].host.is_some_and(|host| self.hosts.contains(&host))
    }

    fn stopped(&mut self, at: usize, kind: &StopKind) {
        let description = match kind {
            StopKind::Halt { reason } => format!("halts: {reason}"),
            StopKind::Panic { message } => format!("PANIC {message}"),
            // The step of the fault or of the other thread covers this.
            StopKind::Crash(_) | StopKind::End | StopKind::OtherThreadFailed => return,
        };
        if self.is_on_relevant_host(at) {
            self.pick(EvidenceKind::Fault, at, description, StepState::default());
        }
    }

    fn node(&mut self, at: usize, observation: &Observation) {
        let Some(host) = self.trace[at].host else { return };
        if self.window.others.contains(&at) {
            if let Some((description, epoch)) = self.describe.quorum(observation) {
                let step_state = StepState { leader_epoch: Some(epoch), ..StepState::default() };
                self.pick(EvidenceKind::Quorum, at, description, step_state);
            }
            return;
        }
        if self.query.partition.is_none() || log_of(observation) != self.query.partition.as_ref() {
            return;
        }
        let first = self.query.offsets.map(|(first, _)| first);
        let step_state = StepState { offset: first, ..self.state.step_state(host) };
        if [self.window.append, self.window.commit, self.window.overwrite].contains(&Some(at)) {
            return self.pick_record_event(at, observation, step_state);
        }
        if at < self.window.start {
            return;
        }
        match observation {
            Observation::Truncated { from, to, reason, .. } if *reason != TruncationReason::Recovery => {
                let reaches = self.query.offsets.is_none_or(|(_, last)| *to <= last)
                    && first.is_none_or(|first| *from > first);
                if reaches {
                    let step_state = StepState { offset: Some(*to), ..step_state };
                    let description = self.describe.truncation(*from, *to, *reason);
                    self.pick(EvidenceKind::Truncation, at, description, step_state);
                }
            }
            Observation::SegmentCleaned { from, to, records, .. } => {
                let Some(offset) = first.filter(|first| (from..to).contains(&first)) else { return };
                let outcome =
                    if records.iter().any(|record| record.offset == offset) { "stays" } else { "is removed" };
                let description = format!("compacts {from}..{to}: offset {offset} {outcome}");
                self.pick(EvidenceKind::Cleaning, at, description, step_state);
            }
            Observation::IsrProposed { from, to, .. } => {
                let description = self.describe.proposal(from, to);
                self.pick(EvidenceKind::Proposal, at, description, StepState { offset: None, ..step_state });
            }
            Observation::BecameLeader { .. } | Observation::BecameFollower { .. } => {
                let description = self.describe.role(observation);
                self.pick(EvidenceKind::Role, at, description, StepState { offset: None, ..step_state });
            }
            _ => {}
        }
    }

    fn pick_record_event(&mut self, at: usize, observation: &Observation, mut step_state: StepState) {
        let (Some(partition), Some(offset)) = (self.query.partition.as_ref(), step_state.offset) else {
            return;
        };
        let (kind, description) = if Some(at) == self.window.append {
            (EvidenceKind::Append, format!("appends {partition}@{offset} as the leader"))
        } else if Some(at) == self.window.commit {
            (EvidenceKind::Commit, format!("the high watermark passes {partition}@{offset}: it is committed"))
        } else {
            (EvidenceKind::Overwrite, format!("appends a different record at {partition}@{offset}"))
        };
        if let Observation::Appended { batch, .. } = observation {
            step_state.leader_epoch = Some(batch.leader_epoch);
        }
        self.pick(kind, at, description, step_state);
    }

    /// Selects a replica's restart without a record that it had. Must run before `state` observes the event,
    /// which overwrites the old log end offset.
    fn reopened(&mut self, at: usize, partition: &TopicPartition) {
        let TraceEvent { host: Some(host), data: EventData::Node(observation), .. } = &self.trace[at] else {
            return;
        };
        let Observation::LogOpened { log, log_end, high_watermark, .. } = observation else { return };
        let Some((first, last)) = self.query.offsets else { return };
        let previous_end = self.state.replicas.get(host).map_or(0, |replica| replica.offsets.log_end);
        let is_shorter = log.partition == *partition && *log_end < previous_end;
        let is_lost = is_shorter && previous_end > first && *log_end <= last;
        if !is_lost || at < self.window.start {
            return;
        }
        let description =
            format!("reopens its log of {partition} with log end offset {log_end}, down from {previous_end}");
        let step_state = StepState {
            high_watermark: Some(*high_watermark),
            log_end: Some(*log_end),
            ..StepState::default()
        };
        self.pick(EvidenceKind::Lost, at, description, step_state);
    }

    fn client(&mut self, at: usize, data: &HistoryEvent) {
        if self.window.others.contains(&at) {
            let (description, offset) = self.describe.read(data);
            let step_state = StepState { offset, ..StepState::default() };
            self.pick(EvidenceKind::Read, at, description, step_state);
            return;
        }
        if Some(at) != self.window.ack {
            return;
        }
        let Some((offset, _)) = self.query.offsets else { return };
        let leader = self.state.registration.as_ref().and_then(|state| state.leader);
        let step_state =
            leader.and_then(|leader| self.plan.node(leader)).map(|host| self.state.step_state(host));
        let holders = self.state.replicas.iter().filter(|(_, replica)| replica.offsets.log_end > offset);
        let holders: Vec<&str> = holders.map(|(host, _)| self.plan.host_name(*host)).collect();
        let description = self.describe.ack(data, offset, &holders);
        let step_state = StepState { offset: Some(offset), ..step_state.unwrap_or_default() };
        self.pick(EvidenceKind::Ack, at, description, step_state);
    }

    /// Returns the last step, which is the finding itself.
    fn finding(&self) -> EvidenceStep {
        let ExplainQuery { event, at, host, summary, offsets, .. } = *self.query;
        let mut state = host.map(|host| self.state.step_state(host)).unwrap_or_default();
        state.offset = offsets.map(|(first, _)| first);
        EvidenceStep { state, ..EvidenceStep::new(event, at, host, summary.to_owned()) }
    }
}
