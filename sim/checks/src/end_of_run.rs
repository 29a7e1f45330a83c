//! How a run ended, and what its logs held then.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use engine::history::Value;
use engine::trace::{EventData, TraceEvent, WorldEvent};

/// A committed record in the leader's log at the end of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FinalRecord {
    /// The offset of the record.
    pub offset: Offset,
    /// The identity of the record.
    pub value: Value,
    /// The number of the record's key, if it has one.
    pub key: Option<u32>,
}

/// The contents of the leaders' logs at the end of the run, in offset order. Partitions without a leader are
/// omitted.
pub type FinalLogs = VecMap<TopicPartition, Vec<FinalRecord>>;

/// How a run ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndOfRun {
    /// Number of the last event.
    pub event: u64,
    /// The simulated time at which the run ended.
    pub at: broker::time::Instant,
    /// The start of the settle phase, in which all faults are healed and the cluster recovers. `None` if the
    /// run never reached it, ended while a client was still making progress, or was stopped.
    pub settle_started: Option<broker::time::Instant>,
    /// Whether the cluster recovered fully within the time limit after all faults were healed.
    pub settled: bool,
    /// Whether a failure to recover after the faults is not a violation: a documented behaviour of Kafka
    /// explains it, or the run ended too early.
    pub is_unsettled_by_cause: bool,
    /// Whether every client that is not blocked had finished writing and reading.
    pub is_drained: bool,
    /// A description of what kept the cluster from settling, or else of why the run ended.
    pub reason: String,
    /// The records in the logs at the end of the run, whether acknowledged or not.
    pub logs: Arc<FinalLogs>,
    /// The final records, with keys and values, of the topics that stream applications use.
    pub contents: Arc<crate::StreamContents>,
}

impl EndOfRun {
    /// Returns the end of the run as an event, at which the last anomalies are detected.
    pub(crate) fn as_event(&self) -> TraceEvent {
        let data = EventData::World(WorldEvent::PhaseStarted { name: "end".to_owned() });
        TraceEvent { event: self.event, at: self.at, host: None, data }
    }
}
