//! What checks found.

use broker::collections::sort;
use broker::ids::{LeaderEpoch, Offset, PartitionEpoch, TopicPartition};
use broker::time::Instant;
use engine::plan::HostId;
use engine::trace::TraceEvent;
use reports::model::{Anomaly, CheckResult};
use scenarios::model::Level;

use super::model::Permit;
use super::{EndOfRun, Model, Waiver};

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

/// Something that must not be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The event at which it became visible to the check.
    pub event: u64,
    /// World time of that event.
    pub at: Instant,
    /// Where.
    pub host: Option<HostId>,
    /// The partition concerned.
    pub partition: Option<TopicPartition>,
    /// First and last offset concerned.
    pub offsets: Option<(Offset, Offset)>,
    /// One sentence.
    pub summary: String,
    /// The evidence, oldest first.
    pub steps: Vec<EvidenceStep>,
}

impl Violation {
    /// Events shown as evidence unless a check says otherwise.
    const STEPS: usize = 12;

    /// Something that must not be, seen at `event`, about the log with this index.
    pub fn seen_at(event: &TraceEvent, model: &Model, log: Option<usize>, summary: String) -> Violation {
        let mut steps = model.evidence(log, Self::STEPS);
        if steps.last().is_none_or(|last| last.event < event.event) {
            let (at, host, what) = (event.at, event.host, summary.clone());
            steps.push(EvidenceStep::new(event.event, at, host, what));
        }
        Violation {
            event: event.event,
            at: event.at,
            host: event.host,
            partition: log.map(|log| model.log(log).id.partition.clone()),
            offsets: None,
            summary,
            steps,
        }
    }

    /// Something that must not be, seen when the run was over.
    pub fn seen_at_end(end: &EndOfRun, model: &Model, log: Option<usize>, summary: String) -> Violation {
        Violation {
            event: end.event,
            at: end.at,
            host: None,
            partition: log.map(|log| model.log(log).id.partition.clone()),
            offsets: None,
            summary,
            steps: model.evidence(log, Self::STEPS),
        }
    }

    /// With the first offset and the end of the offsets concerned.
    pub fn with_offsets(self, from: Offset, end: Offset) -> Violation {
        Violation { offsets: Some((from, (end - 1).max(from))), ..self }
    }
}

/// A fault, or an event that followed from one, without which something would not have been lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Responsible {
    /// The firing, as `id#n`; `None`: not a fault itself.
    pub fault: Option<String>,
    /// Its number in the run.
    pub event: u64,
    /// When.
    pub at: Instant,
    /// What happened.
    pub what: String,
}

/// Stands for a partition where a topic as a whole is meant, or nobody knows which one: Kafka's own number for that
/// (`RecordMetadata.UNKNOWN_PARTITION`).
pub const WHOLE_TOPIC: i32 = -1;

/// An anomaly that the configuration allows (docs/rules.md): acknowledged records that are gone, or records that are there
/// twice, out of order, never read, never written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PermittedLoss {
    /// What happened to the records.
    pub anomaly: Anomaly,
    /// The partition; [`WHOLE_TOPIC`] if it is none.
    pub partition: TopicPartition,
    /// First and last offset concerned; -1 where the records have none.
    pub offsets: (Offset, Offset),
    /// Number of records concerned.
    pub records: u64,
    /// The event at which the check saw it.
    pub event: u64,
    /// World time of that event.
    pub at: Instant,
    /// The clause that allows it.
    pub reason: String,
    /// What would have prevented it, if a setting would.
    pub prevented_by: Option<String>,
    /// Who is responsible, oldest first.
    pub responsible: Vec<Responsible>,
}

impl PermittedLoss {
    /// Records from the first of these offsets to the last, seen when the run is over.
    pub fn at_end(
        end: &EndOfRun,
        anomaly: Anomaly,
        partition: TopicPartition,
        offsets: (Offset, Offset),
        records: u64,
        permit: Permit,
    ) -> Self {
        let Permit { reason, prevented_by, responsible } = permit;
        let (event, at) = (end.event, end.at);
        PermittedLoss { anomaly, partition, offsets, records, event, at, reason, prevented_by, responsible }
    }

    /// One record at `offset`, seen when the run is over.
    pub fn seen_at_end(
        end: &EndOfRun,
        anomaly: Anomaly,
        partition: TopicPartition,
        offset: Offset,
        waiver: &Waiver,
    ) -> Self {
        let Waiver { reason, prevented_by } = waiver.clone();
        let permit = Permit { reason, prevented_by, responsible: Vec::new() };
        PermittedLoss::at_end(end, anomaly, partition, (offset, offset), 1, permit)
    }

    /// One record at `offset`, seen while the run goes on.
    pub fn seen_now(
        event: &TraceEvent,
        anomaly: Anomaly,
        partition: &TopicPartition,
        offset: Offset,
        waiver: &Waiver,
    ) -> Self {
        PermittedLoss {
            anomaly,
            partition: partition.clone(),
            offsets: (offset, offset),
            records: 1,
            event: event.event,
            at: event.at,
            reason: waiver.reason.clone(),
            prevented_by: waiver.prevented_by.clone(),
            responsible: Vec::new(),
        }
    }

    /// Where, as `topic/index`, or the topic alone.
    pub fn place(&self) -> String {
        match self.partition.partition {
            WHOLE_TOPIC => self.partition.topic.to_string(),
            _ => self.partition.to_string(),
        }
    }

    /// Is there more to tell than the configuration? Records go because something happened to them; that some stand twice, or
    /// were refused, the setting explains.
    pub fn has_story(&self) -> bool {
        matches!(self.anomaly, Anomaly::Lost | Anomaly::Unread)
    }

    /// `records` acknowledged records of `[from, end)`, found to be gone at `event`.
    pub fn seen_at(
        event: &TraceEvent,
        partition: TopicPartition,
        (from, end): (Offset, Offset),
        records: u64,
        permit: &Permit,
    ) -> Self {
        let offsets = (from, (end - 1).max(from));
        PermittedLoss {
            anomaly: Anomaly::Lost,
            partition,
            offsets,
            records,
            event: event.event,
            at: event.at,
            reason: permit.reason.clone(),
            prevented_by: permit.prevented_by.clone(),
            responsible: permit.responsible.clone(),
        }
    }
}

/// What one check did and found. Counts are complete; details are kept of the first few.
#[derive(Debug, Clone, Default)]
pub struct Findings {
    /// How often it compared something.
    pub evaluations: u64,
    /// How many things it looked at.
    pub examined: u64,
    /// Things that violate it (records, elections, ...).
    pub count: u64,
    /// The first violations.
    pub violations: Vec<Violation>,
    /// The first permitted losses.
    pub permitted: Vec<PermittedLoss>,
    /// What it was to judge and could not, one sentence each: a run with any is no pass.
    pub doubts: Vec<String>,
}

impl Findings {
    /// Violations and permitted losses kept in full.
    pub const KEPT: usize = 16;

    /// It compared once, and looked at so many things for it.
    pub fn compared(&mut self, things: u64) {
        self.evaluations += 1;
        self.examined += things;
    }

    /// One violation.
    pub fn violation(&mut self, violation: Violation) {
        self.violations_of(1, violation);
    }

    /// A violation that concerns `count` things.
    pub fn violations_of(&mut self, count: u64, violation: Violation) {
        self.count += count;
        if self.violations.len() < Self::KEPT {
            self.violations.push(violation);
        }
    }

    /// A permitted loss; joined with an earlier one of the same cause, and when there is no room for more, with one of the same
    /// reason elsewhere, so that the number of records is complete.
    pub fn permitted(&mut self, loss: PermittedLoss) {
        let is_of_reason =
            |known: &&mut PermittedLoss| known.anomaly == loss.anomaly && known.reason == loss.reason;
        let is_same = |known: &&mut PermittedLoss| {
            is_of_reason(known) && known.partition == loss.partition && known.responsible == loss.responsible
        };
        if let Some(known) = self.permitted.iter_mut().rev().find(is_same) {
            known.offsets = (known.offsets.0.min(loss.offsets.0), known.offsets.1.max(loss.offsets.1));
            known.records += loss.records;
            (known.event, known.at) = (loss.event, loss.at);
        } else if self.permitted.len() < Self::KEPT {
            self.permitted.push(loss);
        } else if let Some(known) = self.permitted.iter_mut().find(is_of_reason) {
            known.records += loss.records;
        }
    }
}

/// What one check says at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// Its name in [`super::CHECKS`].
    pub check: &'static str,
    /// How much a violation weighs.
    pub level: Level,
    /// What it found.
    pub result: CheckResult,
    /// How often it compared something. 0 is never [`CheckResult::Held`].
    pub evaluations: u64,
    /// How many things it looked at.
    pub examined: u64,
    /// How many things violate it, or how many records something happened to that the configuration permits.
    pub count: u64,
    /// The first violations, at most [`Findings::KEPT`].
    pub violations: Vec<Violation>,
    /// Losses that the configuration allows, at most [`Findings::KEPT`].
    pub permitted: Vec<PermittedLoss>,
    /// See [`Findings::doubts`].
    pub doubts: Vec<String>,
}

impl Finding {
    /// Does it decide the verdict?
    pub fn is_violated(&self) -> bool {
        self.result == CheckResult::Violated && self.level == Level::Error
    }

    /// Where, as `topic/index`, sorted.
    pub fn partitions(&self) -> Vec<String> {
        let violated = self.violations.iter().filter_map(|violation| violation.partition.as_ref());
        let lost = self.permitted.iter().map(PermittedLoss::place);
        let mut partitions: Vec<String> = violated.map(ToString::to_string).chain(lost).collect();
        sort(&mut partitions);
        partitions.dedup();
        partitions
    }

    /// One sentence; `None`: there is nothing to say.
    pub fn summary(&self) -> Option<String> {
        let violation = self.violations.first().map(|violation| violation.summary.clone());
        let loss = self.permitted.first();
        violation.or(loss.map(|loss| {
            let records: u64 = self.permitted.iter().map(|loss| loss.records).sum();
            format!("{records} records {}: {}", loss.anomaly, loss.reason)
        }))
    }

    /// The last event that the evidence needs.
    pub fn last_event(&self) -> Option<u64> {
        let of_violation = |one: &Violation| one.steps.iter().map(|step| step.event).chain([one.event]).max();
        let stories = self.permitted.iter().filter(|loss| loss.has_story()).map(|loss| loss.event);
        self.violations.iter().filter_map(of_violation).chain(stories).max()
    }
}
