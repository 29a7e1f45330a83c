//! What the nodes of one MirrorMaker flow have done.

use std::ops::RangeInclusive;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use plan::history::{CopiedRecord, MirrorEvent, PositionReason, TaskError, Value};
use plan::trace::TraceEvent;
use plan::{HostId, MirrorConfig, PlannedMirror};

use super::LogKey;
use super::interruptions::Interruptions;
use crate::ContributingEvent;

/// One uninterrupted pass of a source task over a partition.
#[derive(Debug, Clone)]
pub struct Pass {
    pub host: Option<HostId>,
    pub task: u32,
    pub began: ContributingEvent,
    /// The last offset that the flow had stored as copied when the pass began.
    pub stored: Option<Offset>,
    /// The offset to which the consumer was reset, if it did not continue after a stored offset.
    pub reset_to: Option<Offset>,
    /// When the task or its node stopped.
    pub stopped_at: Option<Instant>,
    /// The error with which the task has failed.
    pub failure: Option<(TaskError, ContributingEvent)>,
}

impl Pass {
    /// Returns whether the task has not stopped.
    pub fn is_running(&self) -> bool {
        self.stopped_at.is_none()
    }
}

/// A record that a source task has read.
#[derive(Debug, Clone, Copy)]
pub struct Read {
    pub offset: Offset,
    pub value: Value,
    /// The source log.
    pub log: LogKey,
    /// The index of the pass.
    pub pass: usize,
    pub at: Instant,
}

/// A copy that the target has acknowledged.
#[derive(Debug, Clone, Copy)]
pub struct AckedCopy {
    pub record: CopiedRecord,
    /// The target log.
    pub log: LogKey,
    /// The index of the pass with which its task started.
    pub pass: usize,
    pub at: Instant,
}

/// An offset of the source and its counterpart on the target: an offset sync or a checkpoint.
#[derive(Debug, Clone, Copy)]
pub struct OffsetPair {
    pub upstream: Offset,
    pub downstream: Offset,

    pub at: Instant,
}

/// The history of one source partition in one flow. Every list is in the order of the run.
#[derive(Debug, Clone, Default)]
pub struct FlowPartition {
    pub passes: Vec<Pass>,
    pub reads: Vec<Read>,
    /// The highest offset that `auto.offset.reset` has chosen.
    pub reset_end: Offset,
    /// The source offsets of the batches that were sent again, each with its time.
    pub retries: Vec<(RangeInclusive<Offset>, Instant)>,
    /// The source offsets of the batches that have failed, each with its error and event.
    pub failed_batches: Vec<(RangeInclusive<Offset>, TaskError, ContributingEvent)>,
    pub copies: Vec<AckedCopy>,
    /// The offsets that were stored as copied, each with its time.
    pub stored: Vec<(Offset, Instant)>,
    pub syncs: Vec<OffsetPair>,
    /// The checkpoints of each group.
    pub checkpoints: VecMap<Arc<str>, Vec<OffsetPair>>,
}

impl FlowPartition {
    /// Returns the stored offset after which a new task must start. It may have `found` an older one if a task on
    /// another node was still running then, or when its predecessor started.
    fn start_position(&self, found: Option<Offset>, node: Option<HostId>) -> Option<Offset> {
        let (stored, stored_at) = *self.stored.last()?;
        let last_node = self.passes.last()?.host;
        let is_contested = self.passes.iter().any(|pass| match pass.stopped_at {
            None => pass.host != node,
            Some(stopped) => pass.host != last_node && stopped >= stored_at,
        });
        if is_contested { found.min(Some(stored)) } else { Some(stored) }
    }

    /// Returns the error and the event with which the partition's task has failed, unless another task has taken over.
    pub fn failure(&self) -> Option<&(TaskError, ContributingEvent)> {
        if self.passes.iter().any(|pass| pass.is_running()) {
            return None;
        }
        self.passes.last()?.failure.as_ref()
    }
}

/// What could keep a flow from copying a partition when its source was lost.
#[derive(Debug, Clone, Copy)]
pub struct StateAtLoss {
    /// Whether a running node had its task, or could get the first one.
    pub has_task: bool,
    /// Whether the copy had a running leader.
    pub has_leader: bool,
    /// Whether that leader had fewer than `min.insync.replicas` in its ISR.
    pub is_below_min_isr: bool,
}

/// One flow.
#[derive(Debug, Clone)]
pub struct Flow {
    /// The name, as in `primary->backup`.
    pub name: String,
    pub planned: PlannedMirror,
    /// The name of the copy of each topic of the source that the flow includes.
    pub topics: VecMap<Arc<str>, Arc<str>>,
    pub partitions: VecMap<TopicPartition, FlowPartition>,
    /// The events about the configs of topics that were sent to the target.
    pub requests: Vec<TraceEvent>,
    /// When its time bounds apply.
    pub interruptions: Interruptions,
    /// The state of each source partition when its site was lost.
    pub at_loss: VecMap<TopicPartition, StateAtLoss>,
}

impl Flow {
    /// Returns MirrorMaker's configs.
    pub fn config(&self) -> &MirrorConfig {
        self.planned.config.typed()
    }

    /// Returns the partition of the target that holds the copies of a source partition.
    pub fn copy_of(&self, partition: &TopicPartition) -> Option<TopicPartition> {
        Some(TopicPartition {
            topic: self.topics.get(&partition.topic)?.clone(),
            partition: partition.partition,
        })
    }

    pub(super) fn partition(&mut self, partition: &TopicPartition) -> &mut FlowPartition {
        self.partitions.get_or_insert_with(partition, FlowPartition::default)
    }

    /// Ends the passes of a node, or of one of its tasks.
    pub(super) fn stop(&mut self, event: &TraceEvent, task: Option<u32>, error: Option<&TaskError>) {
        let passes = self.partitions.values_mut().flat_map(|partition| &mut partition.passes);
        for pass in passes.filter(|pass| {
            pass.is_running() && pass.host == event.host && task.is_none_or(|task| task == pass.task)
        }) {
            let describe = |error| format!("source task {} of {} fails with {error}", pass.task, self.name);
            pass.failure =
                error.map(|error| (error.clone(), ContributingEvent::event(event, describe(error))));
            pass.stopped_at = Some(event.at);
        }
    }

    /// Processes an event other than [`MirrorEvent::Read`] and [`MirrorEvent::Copied`].
    pub(super) fn observe(&mut self, event: &TraceEvent, data: &MirrorEvent) {
        let pair = |upstream: &Offset, downstream: &Offset| OffsetPair {
            upstream: *upstream,
            downstream: *downstream,

            at: event.at,
        };
        if let MirrorEvent::Positioned {
            partition,
            offset,
            reason: PositionReason::Start | PositionReason::Reset,
        } = data
        {
            let end = &mut self.partition(partition).reset_end;
            *end = (*end).max(*offset);
        }
        match data {
            MirrorEvent::TaskStarted { task, partitions } => {
                for (partition, stored) in partitions {
                    let from = stored.map_or("without a stored position".to_owned(), |last| {
                        format!("after offset {last}")
                    });
                    let began = ContributingEvent::event(
                        event,
                        format!("{} starts to copy {partition} {from}", self.name),
                    );
                    let mirrored = self.partition(partition);
                    let host = event.host;
                    let task = *task;
                    let stored = mirrored.start_position(*stored, event.host);
                    mirrored.passes.push(Pass {
                        host,
                        task,
                        began,
                        stored,
                        reset_to: None,
                        stopped_at: None,
                        failure: None,
                    });
                }
            }
            MirrorEvent::TaskStopped { task, error } => {
                self.stop(event, Some(*task), error.as_ref());
                if error.is_some() {
                    self.interruptions.interrupt(event.at);
                }
            }
            MirrorEvent::Positioned {
                partition,
                offset,
                reason: PositionReason::Reset | PositionReason::TruncationDetected,
            } => {
                let began = ContributingEvent::event(
                    event,
                    format!("{} is reset to offset {offset} of {partition}", self.name),
                );
                let passes = &mut self.partition(partition).passes;
                let last = passes.iter().rfind(|pass| pass.host == event.host).cloned();
                passes.extend(last.map(|last| Pass { began, reset_to: Some(*offset), ..last }));
            }
            MirrorEvent::Retried { partition, upstream: (first, last), .. } => {
                self.partition(partition).retries.push((*first..=*last, event.at))
            }
            MirrorEvent::BatchFailed { partition, upstream: (first, last), error } => {
                let failed = ContributingEvent::event(event, format!("{} {data}", self.name));
                self.partition(partition).failed_batches.push((*first..=*last, error.clone(), failed))
            }
            MirrorEvent::PositionStored { partition, offset } => {
                self.partition(partition).stored.push((*offset, event.at))
            }
            MirrorEvent::SyncSent { partition, upstream, downstream } => {
                self.partition(partition).syncs.push(pair(upstream, downstream))
            }
            MirrorEvent::Checkpointed { group, partition, upstream, downstream } => self
                .partition(partition)
                .checkpoints
                .entry(group.clone())
                .or_default()
                .push(pair(upstream, downstream)),
            MirrorEvent::TopicConfigsSent { .. } | MirrorEvent::TopicConfigsRefused { .. } => {
                self.requests.push(event.clone())
            }
            MirrorEvent::GroupOffsetSent { .. }
            | MirrorEvent::PartitionsRequested { .. }
            | MirrorEvent::Positioned { .. }
            | MirrorEvent::Read { .. }
            | MirrorEvent::Copied { .. } => {}
        }
    }
}
