//! References to events, for counterexamples and explanations.

use std::collections::VecDeque;

use broker::ids::{LeaderEpoch, Offset, PartitionEpoch};
use broker::time::Instant;
use plan::HostId;
use plan::trace::TraceEvent;

use super::Model;

/// One event that a finding needs as evidence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EvidenceStep {
    /// The number of the event in the run.
    pub event: u64,
    /// The simulated time of the event.
    pub at: Instant,
    /// The host on which the event happened, or `None` for a cluster-wide event.
    pub host: Option<HostId>,
    /// A description of the event, in Kafka's terms.
    pub description: String,
    /// The partition's epochs and offsets at the time of the event.
    pub state: StepState,
    /// The fault firing, as `id#n`, if a fault caused the event.
    pub fault: Option<String>,
    /// The name of the fault that this step injects, which a witness shows after the description.
    pub label: Option<String>,
}

impl EvidenceStep {
    /// Returns a step that has only a description, without epochs, offsets or a fault.
    pub fn new(event: u64, at: Instant, host: Option<HostId>, description: String) -> EvidenceStep {
        EvidenceStep { event, at, host, description, state: StepState::default(), fault: None, label: None }
    }
}

/// The state of a partition at the time of a step, on the step's node (for a client, on the leader).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StepState {
    /// The leader epoch.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The partition epoch.
    pub partition_epoch: Option<PartitionEpoch>,
    /// The offset that the step is about.
    pub offset: Option<Offset>,
    /// The high watermark.
    pub high_watermark: Option<Offset>,
    /// The log end offset.
    pub log_end: Option<Offset>,
}

/// A fault, or an event that followed from one, that contributed to an anomaly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContributingEvent {
    /// The fault's id and injection number, as `id#n`; `None` if the event is not a fault.
    pub fault: Option<String>,
    /// The number of the event in the run.
    pub event: u64,
    /// The simulated time of the event.
    pub at: Instant,
    /// The partition that the event is about, if the description does not name it.
    pub partition: Option<broker::ids::TopicPartition>,
    /// A description of the event.
    pub description: String,
}

impl ContributingEvent {
    /// Refers to an event that is not a fault.
    pub fn event(event: &TraceEvent, description: String) -> ContributingEvent {
        ContributingEvent::at(event.event, event.at, description)
    }

    /// Refers to the `n`-th firing of the fault `id`.
    pub fn fault(event: &TraceEvent, id: &str, n: u32, description: &str) -> ContributingEvent {
        ContributingEvent {
            fault: Some(format!("{id}#{n}")),
            ..ContributingEvent::event(event, description.to_owned())
        }
    }

    /// Refers to an event that is not a fault, by its number and time.
    pub fn at(event: u64, at: Instant, description: String) -> ContributingEvent {
        ContributingEvent { fault: None, event, at, partition: None, description }
    }
}

/// The most recent notable events, which findings cite as evidence.
#[derive(Debug, Clone, Default)]
pub(super) struct RecentEvents {
    /// The events, oldest first, each with the index of its log unless it concerns the cluster.
    steps: VecDeque<(Option<usize>, EvidenceStep)>,
    /// Whether the workload has started or a fault has fired.
    is_past_startup: bool,
}

impl RecentEvents {
    /// The number of events that are kept.
    const CAPACITY: usize = 256;

    fn last(&self, log: Option<usize>, count: usize) -> Vec<EvidenceStep> {
        let is_about = |of: &Option<usize>| of.is_none() || *of == log;
        let about = self.steps.iter().rev().filter(|(of, _)| is_about(of)).take(count);
        let mut steps: Vec<EvidenceStep> = about.map(|(_, step)| step.clone()).collect();
        steps.reverse();
        steps
    }

    /// Discards the routine events of the cluster's startup, which explain no later finding.
    pub(super) fn end_startup(&mut self) {
        if !std::mem::replace(&mut self.is_past_startup, true) {
            self.steps.retain(|(log, _)| log.is_some());
        }
    }

    fn push(&mut self, log: Option<usize>, step: EvidenceStep) {
        if self.steps.len() == Self::CAPACITY {
            self.steps.pop_front();
        }
        self.steps.push_back((log, step));
    }
}

impl Model {
    /// Returns at most `count` recent notable events of a log and of the cluster, oldest first.
    pub fn evidence(&self, log: Option<usize>, count: usize) -> Vec<EvidenceStep> {
        self.recent_events.last(log, count)
    }

    pub(super) fn record_evidence(&mut self, event: &TraceEvent, log: Option<usize>, description: String) {
        self.recent_events.push(log, EvidenceStep::new(event.event, event.at, event.host, description));
    }
}
