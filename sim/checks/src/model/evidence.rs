//! References to events, for counterexamples and explanations.

use broker::ids::{LeaderEpoch, Offset, PartitionEpoch};
use broker::time::Instant;
use engine::plan::HostId;
use engine::trace::TraceEvent;

/// One event that a finding needs as evidence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EvidenceStep {
    /// Its number in the run.
    pub event: u64,
    /// When.
    pub at: Instant,
    /// Where; `None`: the whole world.
    pub host: Option<HostId>,
    /// What happened, in Kafka's words.
    pub what: String,
    /// Epochs and offsets of that moment.
    pub facts: StepFacts,
    /// The firing, as `id#n`, if a fault did it.
    pub fault: Option<String>,
}

impl EvidenceStep {
    /// A step of which no more is known than what happened.
    pub fn new(event: u64, at: Instant, host: Option<HostId>, what: String) -> EvidenceStep {
        EvidenceStep { event, at, host, what, facts: StepFacts::default(), fault: None }
    }
}

/// What is known of a partition at the moment of a step, on the node of the step (for a client: on the leader).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StepFacts {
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
pub struct Responsible {
    /// The firing, as `id#n`; `None` if the event is not a fault.
    pub fault: Option<String>,
    /// The number of the event in the run.
    pub event: u64,
    /// The world time of the event.
    pub at: Instant,
    /// What happened.
    pub what: String,
}

impl Responsible {
    /// Refers to an event that is not a fault.
    pub fn event(event: &TraceEvent, what: String) -> Responsible {
        Responsible { fault: None, event: event.event, at: event.at, what }
    }

    /// Refers to the `n`-th firing of the fault `id`.
    pub fn fault(event: &TraceEvent, id: &str, n: u32, what: &str) -> Responsible {
        Responsible { fault: Some(format!("{id}#{n}")), ..Responsible::event(event, what.to_owned()) }
    }
}
