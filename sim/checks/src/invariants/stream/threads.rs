//! `task-locked-once`, `stream-polls-in-time`: checks of the threads of a stream instance.

use broker::collections::VecMap;
use broker::time::Duration;
use plan::HostId;
use plan::history::{HistoryEvent, StreamEvent, task_name};
use plan::trace::{EventData, TraceEvent};
use state::{CheckerConfig, Model, ModelStep};
use streams::assignor::TaskId;
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum ThreadViolation {
    #[error(
        "{thread} runs task {} while {other} still does, expected it to wait for the lock of the state \
         directory",
        task_name(*task)
    )]
    TaskRunTwice { thread: String, task: TaskId, other: String },
    #[error(
        "{thread} processes further records {} ms after its last poll, expected a poll after half of \
         max.poll.interval.ms={}",
        since_poll.as_millis(),
        limit.as_millis()
    )]
    PollLate { thread: String, since_poll: Duration, limit: Duration },
}

/// Two threads of an instance never run the same stateful task, even if the group has given it to the second while
/// the first was busy. They would write to the same stores. Source: `StateDirectory.lock`.
#[derive(Debug, Default)]
pub struct TaskLockedOnce {
    /// The thread that runs each task of each instance.
    running: VecMap<(HostId, TaskId), HostId>,
}

impl TaskLockedOnce {
    /// Returns whether an instance has several stream threads.
    pub fn applies(config: &CheckerConfig) -> bool {
        config.plan.threads.keys().any(|thread| config.group_of(*thread).is_some())
    }
}

impl Check for TaskLockedOnce {
    fn interest(&self) -> Interest {
        Interest::STREAM.and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(((_, spec), thread)) = model.config().stream_of(event).zip(event.host) else { return };
        let instance = model.config().process_of(thread);
        match event.data {
            EventData::World(_) => self.running.retain(|_, owner| *owner != thread),
            EventData::Client(HistoryEvent::Stream(StreamEvent::Closed { task, .. })) => {
                self.running.retain(|(_, other), owner| (*other, *owner) != (task, thread))
            }
            EventData::Client(HistoryEvent::Stream(StreamEvent::Running { task, .. }))
                if !spec.topology.subtopologies[task.0 as usize].stores.is_empty() =>
            {
                findings.count_comparison(1);
                if let Some(other) = self.running.insert((instance, task), thread) {
                    let problem = ThreadViolation::TaskRunTwice {
                        thread: model.name(thread),
                        task,
                        other: model.name(other),
                    };
                    findings.report(event, model, None, problem);
                }
            }
            _ => {}
        }
    }
}

/// A thread polls before it begins another round over its tasks, once half of `max.poll.interval.ms` has passed. A
/// backlog alone therefore never removes it from its group: only a single long round does. Source:
/// `StreamThread.runOnceWithoutProcessingThreads`.
#[derive(Debug, Default)]
pub struct PollsInTime;

impl PollsInTime {
    /// Returns whether the records of a stream application take time.
    pub fn applies(config: &CheckerConfig) -> bool {
        config.streams.keys().any(|name| !config.groups[name].processing.max_time.is_zero())
    }
}

impl Check for PollsInTime {
    fn interest(&self) -> Interest {
        Interest::STREAM
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Client(HistoryEvent::Stream(StreamEvent::RoundStarted { since_poll })) = event.data
        else {
            return;
        };
        let Some(((name, _), thread)) = model.config().stream_of(event).zip(event.host) else { return };
        let limit = model.config().groups[name].rebalance_timeout;
        findings.count_comparison(1);
        if since_poll > limit / 2 {
            let problem = ThreadViolation::PollLate { thread: model.name(thread), since_poll, limit };
            findings.report_in_group(event, model, None, problem, name);
        }
    }
}
