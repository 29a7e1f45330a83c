//! What the end of a run waits for from applications whose code a test supplies.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use plan::history::{ExternalEvent, HistoryEvent};
use plan::trace::{EventData, StopKind, WorldEvent};
use plan::{HostId, PlannedApplication};

use super::{ClusterState, StateChanges};
use crate::Unsettled;

/// The state of one instance of an application.
#[derive(Debug, Clone)]
pub(super) struct Instance {
    planned: PlannedApplication,
    /// Whether its last process has returned successfully without a request to shut down. A test runner may also fail.
    has_finished: bool,
    /// The error with which its last process has exited.
    error: Option<String>,
    /// The first group that has committed each input topic, if the scenario names none.
    committing_groups: VecMap<Arc<str>, Arc<str>>,
    /// The end of what it has ever fetched, processed and committed of each partition.
    farthest: VecMap<(u8, TopicPartition), Offset>,
}

impl Instance {
    pub(super) fn new(planned: &PlannedApplication) -> Instance {
        Instance {
            planned: planned.clone(),
            has_finished: false,
            error: None,
            committing_groups: VecMap::new(),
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
    /// Takes the first group that commits a topic for the group that reads it, unless the scenario names one.
    fn learn_group(&mut self, host: HostId, data: &EventData) {
        let EventData::Client(HistoryEvent::External(ExternalEvent::Committed { group, offsets, .. })) = data
        else {
            return;
        };
        let application = self.applications.iter().find(|instance| instance.planned.host == host);
        let Some(name) = application
            .filter(|instance| instance.planned.group == instance.planned.name)
            .map(|instance| instance.planned.name.clone())
        else {
            return;
        };
        for instance in self.applications.iter_mut().filter(|instance| instance.planned.name == name) {
            for (partition, _) in offsets {
                instance.committing_groups.entry(partition.topic.clone()).or_insert_with(|| group.clone());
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
                instance.has_finished = false;
                instance.error = None;
            }
            EventData::World(WorldEvent::Stopped { kind: StopKind::Halt { reason } }) => {
                instance.has_finished |= instance.planned.once;
                instance.error = reason.error().filter(|_| !instance.planned.once);
            }
            _ => return StateChanges::NONE,
        }
        StateChanges::CLIENTS
    }

    /// Returns whether a host's application has finished, so that healing does not start it again.
    pub fn has_finished(&self, host: HostId) -> bool {
        self.applications.iter().any(|instance| instance.planned.host == host && instance.has_finished)
    }

    /// Returns what the applications have left to do.
    pub fn unfinished_applications(&self) -> impl Iterator<Item = Unsettled> {
        let processes = self.applications.iter().filter_map(|instance| self.unfinished_process(instance));
        let tables = self.applications.chunk_by(|instance, next| instance.planned.name == next.planned.name);
        processes.chain(tables.flat_map(|instances| self.uncommitted_input(&instances[0])))
    }

    fn unfinished_process(&self, instance: &Instance) -> Option<Unsettled> {
        let host = self.name(instance.planned.host);
        if let Some(error) = &instance.error {
            return Some(Unsettled::ApplicationExited { host: host.to_owned(), error: error.to_string() });
        }
        let is_awaited = instance.planned.finishes && !instance.has_finished;
        is_awaited.then(|| Unsettled::ApplicationRunning { host: host.to_owned() })
    }

    /// Returns each partition that an application has not committed to its end.
    fn uncommitted_input(&self, instance: &Instance) -> impl Iterator<Item = Unsettled> {
        let planned = &instance.planned;
        let is_input =
            |partition: &&TopicPartition| planned.reads.iter().any(|topic| **topic == *partition.topic);
        self.expected.keys().filter(is_input).filter_map(move |partition| {
            let learned = instance.committing_groups.get(&partition.topic);
            let group = learned.map_or(planned.group.as_str(), |group| group);
            let lag = self.unread_offsets(group, partition).filter(|lag| *lag > 0)?;
            let partition = partition.clone();
            Some(if learned.is_none() && planned.group == planned.name {
                Unsettled::NoCommittedOffset { application: group.to_owned(), partition, lag }
            } else {
                Unsettled::UncommittedInput { group: group.to_owned(), partition, lag }
            })
        })
    }
}
