//! Sends AssignReplicasToDirs to the controller when a replica's actual log directory differs from the
//! metadata (`AssignmentsManager`).

use crate::collections::VecMap;
use crate::ids::{NodeId, TopicId, Uuid};
use crate::io::Listener;
use crate::metadata::MetadataImage;
use crate::release::Coordination;
use crate::replica::Scope;
use crate::replica::partitions::Partitions;
use crate::rpc::{Call, Caller};
use crate::time::{Duration, Instant};
use crate::wire::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use crate::wire::messages::{AssignReplicasToDirsRequest, BrokerId};

/// Time to wait after a response for the metadata to catch up before checking again. Not taken from Kafka.
const RECHECK_DELAY: Duration = Duration::from_millis(250);

/// The sender of AssignReplicasToDirs requests. It sends one at a time until the metadata is correct.
#[derive(Debug, Default)]
pub(in crate::replica) struct AssignmentsManager {
    pub controller: Option<NodeId>,
    /// Whether the metadata records log directories, which it does only with KRaft.
    is_enabled: bool,
    is_in_flight: bool,
    next: Option<Instant>,
}

impl AssignmentsManager {
    pub fn new(coordination: Coordination) -> Self {
        AssignmentsManager { is_enabled: coordination == Coordination::KRaft, ..Self::default() }
    }

    /// Schedules a comparison of the replicas' actual log directories with those in the metadata.
    pub fn schedule_check(&mut self, partitions: &Partitions, now: Instant) {
        if self.is_enabled && partitions.log_dirs().is_jbod() {
            self.next.get_or_insert(now);
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        if !self.is_in_flight && self.controller.is_some() { self.next } else { None }
    }

    /// Sends the assignments that differ from the metadata, if a check is due.
    pub fn send(&mut self, partitions: &Partitions, scope: &mut Scope<'_>) {
        let is_due = self.next_deadline().is_some_and(|at| at <= scope.now);
        if !is_due {
            return;
        }
        let Some(to) = self.controller else { return };
        let directories = corrections(partitions, scope.image);
        (self.next, self.is_in_flight) = (None, !directories.is_empty());
        if self.is_in_flight {
            let request = AssignReplicasToDirsRequest::default()
                .with_broker_id(BrokerId(partitions.rules().me.0))
                .with_broker_epoch(partitions.broker_epoch())
                .with_directories(directories)
                .into();
            let timeout = partitions.config().session_timeout / 2;
            scope.out.call(Call {
                caller: Caller::DirAssignments,
                id: 0,
                to,
                listener: Listener::Controller,
                request,
                timeout,
            });
        }
    }

    /// Handles the completion of the AssignReplicasToDirs request, successful or not, and schedules another
    /// check.
    pub fn on_response(&mut self, now: Instant) {
        (self.is_in_flight, self.next) = (false, Some(now + RECHECK_DELAY));
    }
}

fn corrections(partitions: &Partitions, image: &MetadataImage) -> Vec<DirectoryData> {
    let mut wrong: VecMap<Uuid, VecMap<TopicId, Vec<PartitionData>>> = VecMap::new();
    for (topic, number, registration) in image.partitions() {
        let known = registration.directory(partitions.rules().me);
        if let Some(actual) = partitions.directory_id(&(topic.id, number)).filter(|id| *id != known) {
            wrong
                .entry(actual)
                .or_default()
                .entry(topic.id)
                .or_default()
                .push(PartitionData::default().with_partition_index(number));
        }
    }
    let topic = |(id, partitions)| TopicData::default().with_topic_id(id).with_partitions(partitions);
    wrong
        .into_iter()
        .map(|(id, topics)| {
            DirectoryData::default().with_id(id).with_topics(topics.into_iter().map(topic).collect())
        })
        .collect()
}
