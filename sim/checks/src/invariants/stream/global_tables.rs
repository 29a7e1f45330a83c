//! `global-tables-restored`: an instance runs no task before it has restored its global tables.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::{HistoryEvent, StreamEvent, task_name};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::{CheckerConfig, EndOfRun, LogModel, Model, ModelStep};
use streams::assignor::TaskId;
use thiserror::Error;

use super::StaleStore;
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum GlobalTableViolation {
    #[error(
        "{thread} runs task {} while its global store lacks offset {missing} of {partition}, expected it to \
         be restored up to offset {end} first",
        task_name(*task)
    )]
    NotRestored { thread: String, task: TaskId, missing: Offset, partition: TopicPartition, end: Offset },
}

/// When an instance runs its first task, its global stores have every record that was committed when it started.
/// Otherwise a join would miss rows that had long existed. `store-restored` checks their contents. Source: KIP-99.
#[derive(Debug, Default)]
pub struct GlobalTablesRestored {
    /// The progress in each log, for each instance that has run no task yet.
    starting: VecMap<HostId, VecMap<usize, Restoration>>,
    stale: Vec<StaleStore>,
}

#[derive(Debug)]
struct Restoration {
    /// The highest offset that the store has reached. After a truncation it starts again.
    restored: Offset,
    /// The offset that it must reach.
    end: Offset,
    /// How often the log had lost committed records when the instance started.
    forks: usize,
}

impl GlobalTablesRestored {
    /// Returns whether a stream application has a global table.
    pub fn applies(config: &CheckerConfig) -> bool {
        config.streams.values().any(|spec| !spec.topology.global_tables.is_empty())
    }
}

impl Check for GlobalTablesRestored {
    fn interest(&self) -> Interest {
        Interest::STREAM.and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let config = model.config();
        let Some(((name, spec), thread)) = config.stream_of(event).zip(event.host) else { return };
        let instance = config.process_of(thread);
        match &event.data {
            EventData::World(WorldEvent::Started { .. }) => {
                let logs = model.logs().filter(|(_, log)| {
                    let partition = &log.id.partition;
                    spec.is_global(&partition.topic)
                        && config
                            .plan
                            .topic(&partition.topic)
                            .is_some_and(|topic| (partition.partition as u32) < topic.partitions)
                });
                let start = |log: &LogModel| Restoration {
                    restored: 0,
                    end: log.committed.end(),
                    forks: log.forks.len(),
                };
                self.starting.insert(instance, logs.map(|(index, log)| (index, start(log))).collect());
            }
            EventData::Client(HistoryEvent::Stream(StreamEvent::Holds { changelog, offset, .. })) => {
                let progress =
                    model.log_of(changelog).and_then(|log| self.starting.get_mut(&instance)?.get_mut(&log));
                if let Some(progress) = progress {
                    progress.restored = progress.restored.max(*offset);
                }
            }
            EventData::Client(HistoryEvent::Stream(StreamEvent::Running { task, .. })) => {
                for (index, Restoration { restored, end, forks }) in
                    self.starting.remove(&instance).into_iter().flatten()
                {
                    let log = model.log(index);
                    findings.count_comparison(1);
                    let missing = log.first_readable(
                        restored.max(log.start),
                        end,
                        config.groups[name].is_read_committed,
                    );
                    let Some(missing) = missing else { continue };
                    if log.is_deleted {
                        continue;
                    }
                    let problem = GlobalTableViolation::NotRestored {
                        thread: model.name(thread),
                        task: *task,
                        missing,
                        partition: log.id.partition.clone(),
                        end,
                    }
                    .into();
                    // Records that the log lost before the instance started cannot explain this.
                    if forks > 0 && log.forks.len() == forks {
                        findings.report(event, model, Some(index), problem);
                    } else {
                        self.stale.push(StaleStore {
                            log: index,
                            offset: missing,
                            seen: event.clone(),
                            problem,
                        });
                    }
                }
            }
            _ => {}
        }
    }

    fn finish(&mut self, _end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for store in &self.stale {
            store.report(model, findings);
        }
    }
}
