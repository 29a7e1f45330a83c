//! What the end of a run waits for from applications whose code a test supplies.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use plan::history::{ExternalEvent, HistoryEvent};
use plan::trace::{EventData, StopKind, WorldEvent};
use plan::{HostId, PlannedApplication};

use super::{ClusterState, StateChanges};

/// The state of one instance of an application.
#[derive(Debug, Clone)]
pub(super) struct Instance {
    planned: PlannedApplication,
    /// Whether its last process has returned successfully without a request to shut down.
    has_finished: bool,
    /// The error with which its last process has exited.
    error: Option<String>,
    /// The group that has committed its input, if the scenario names none.
    committing_group: Option<Arc<str>>,
    /// The end of what it has ever fetched, processed and committed of each partition.
    farthest: VecMap<(u8, TopicPartition), Offset>,
}

impl Instance {
    pub(super) fn new(planned: &PlannedApplication) -> Instance {
        Instance {
            planned: planned.clone(),
            has_finished: false,
            error: None,
            committing_group: None,
            farthest: VecMap::new(),
        }
    }

    /// Notes an event, and returns whether the instance gets further with it than ever before.
    fn advances(&mut self, event: &ExternalEvent) -> bool {
        let mut reach = |kind: u8, partition: &TopicPartition, end: Offset| {
            let farthest = self.farthest.entry((kind, partition.clone())).or_default();
            std::mem::replace(farthest, end.max(*farthest)) < end
        };
        match event {
            ExternalEvent::Fetched { fetched, .. } => reach(0, &fetched.partition, fetched.offsets.end),
            ExternalEvent::Processed { partition, offset, .. } => {
                reach(1, partition, offset.saturating_add(1))
            }
            ExternalEvent::Committed { offsets, .. } => {
                offsets.iter().filter(|(partition, offset)| reach(2, partition, *offset)).count() > 0
            }
            _ => false,
        }
    }
}

impl ClusterState {
    /// Takes the first group that commits an input of an application for its group, unless the scenario names one.
    fn learn_group(&mut self, host: HostId, data: &EventData) {
        let EventData::Client(HistoryEvent::External(ExternalEvent::Committed { group, offsets, .. })) = data
        else {
            return;
        };
        let Some(own) = self.applications.iter().find(|instance| instance.planned.host == host) else {
            return;
        };
        let is_input =
            |partition: &TopicPartition| own.planned.reads.iter().any(|topic| **topic == *partition.topic);
        if own.planned.group == own.planned.name && offsets.iter().any(|(partition, _)| is_input(partition)) {
            let name = own.planned.name.clone();
            for instance in self.applications.iter_mut().filter(|instance| instance.planned.name == name) {
                instance.committing_group.get_or_insert_with(|| group.clone());
            }
        }
    }

    pub(super) fn observe_application(&mut self, host: HostId, data: &EventData) -> StateChanges {
        self.learn_group(host, data);
        let Some(instance) = self.applications.iter_mut().find(|instance| instance.planned.host == host)
        else {
            return StateChanges::NONE;
        };
        match data {
            EventData::Client(HistoryEvent::External(ExternalEvent::Finished)) => {
                instance.has_finished = true
            }
            EventData::Client(HistoryEvent::External(event)) => {
                self.progress_count += u64::from(instance.advances(event));
            }
            EventData::World(WorldEvent::Started { .. }) => {
                (instance.has_finished, instance.error) = (false, None)
            }
            EventData::World(WorldEvent::Stopped { kind: StopKind::Halt { reason } }) => {
                instance.error = reason.error();
            }
            _ => return StateChanges::NONE,
        }
        StateChanges::CLIENTS
    }

    /// Returns whether a host's application has finished, so that healing does not start it again.
    pub fn has_finished(&self, host: HostId) -> bool {
        self.applications.iter().any(|instance| instance.planned.host == host && instance.has_finished)
    }

    /// Returns what the applications have left to do, one line each.
    pub fn unfinished_applications(&self) -> impl Iterator<Item = String> {
        let processes = self.applications.iter().filter_map(|instance| {
            let name = &self.names[instance.planned.host.0 as usize];
            let exit = instance.error.as_ref().map(|error| format!("{name} has exited: {error}"));
            exit.or_else(|| {
                if instance.planned.finishes && !instance.has_finished {
                    Some(format!("{name} has not finished"))
                } else {
                    None
                }
            })
        });
        let tables = self.applications.chunk_by(|instance, next| instance.planned.name == next.planned.name);
        let reads = tables.map(|instances| &instances[0]).flat_map(
            move |Instance { planned, committing_group, .. }| {
                let (group, reads) = (committing_group.as_deref().unwrap_or(&planned.group), &planned.reads);
                let partitions =
                    self.expected.keys().filter(|partition| reads.iter().any(|topic| **topic == *partition.topic));
                partitions.filter_map(move |partition| {
                    let lag = self.unread_offsets(group, partition).filter(|lag| *lag > 0)?;
                    Some(match committing_group.is_none() && planned.group == planned.name {
                        true => format!(
                            "application {group} has committed no offset of {partition}, which has {lag} to read"
                        ),
                        false => {
                            format!("group {group} has not committed {partition} to its end: its lag is {lag}")
                        }
                    })
                })
            },
        );
        processes.chain(reads)
    }
}
