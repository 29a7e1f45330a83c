//! Sends AssignReplicasToDirs to the controller when a replica's actual log directory differs from the
//! metadata (`AssignmentsManager`).

use crate::collections::VecMap;
use crate::ids::{TopicId, Uuid};
use crate::metadata::MetadataImage;
use crate::release::Coordination;
use crate::replica::PartitionKey;
use crate::replica::Scope;
use crate::replica::partitions::Partitions;
use crate::rpc::Caller;
use crate::time::{Duration, Instant};
use crate::wire::messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
use crate::wire::messages::{AssignReplicasToDirsRequest, BrokerId};

/// The time for which a broker collects assignments before it sends them (`AssignmentsManager.STANDARD_BACKOFF`).
const LINGER: Duration = Duration::from_millis(100);
/// The longest time by which a slow start lets the assignments come first. Kafka's start does not wait for them.
const SLOW_START: Duration = Duration::from_secs(1);
/// Time to wait after a response for the metadata to catch up before checking again. Not taken from Kafka.
const RECHECK_DELAY: Duration = Duration::from_millis(250);

/// The sender of AssignReplicasToDirs requests. It sends one at a time until the metadata is correct.
#[derive(Debug, Default)]
pub(in crate::replica) struct AssignmentsManager {
    /// Whether the metadata records log directories, which it does only with KRaft.
    is_enabled: bool,
    is_in_flight: bool,
    /// The time until which the start of the broker waits for the next response.
    pub start_waits_until: Option<Instant>,
    next: Option<Instant>,
}

impl AssignmentsManager {
    pub fn new(coordination: Coordination) -> Self {
        AssignmentsManager { is_enabled: coordination == Coordination::KRaft, ..Self::default() }
    }

    /// Schedules a request if the log directory of one of these replicas differs from that in the metadata.
    pub fn check(
        &mut self,
        keys: impl IntoIterator<Item = PartitionKey>,
        partitions: &Partitions,
        scope: &Scope<'_>,
    ) {
        if self.is_enabled
            && self.next.is_none()
            && keys.into_iter().any(|key| correction(&key, partitions, scope.image).is_some())
        {
            self.next = Some(scope.now + LINGER);
        }
    }

    /// Like [`AssignmentsManager::check`], for all replicas.
    pub fn check_all(&mut self, partitions: &Partitions, scope: &Scope<'_>) {
        self.check(scope.image.partitions().map(|(topic, number, _)| (topic.id, number)), partitions, scope);
    }

    /// Like [`AssignmentsManager::check_all`], for a broker that is about to ask for its unfencing.
    ///
    /// Whether the rest of its start takes longer than [`LINGER`] is a race, which the seed decides. If it does not, a
    /// replica on a new disk is unfenced before it can lead, and waits for the next periodic election. Source: Kafka
    /// 4.4.0, where the unfencing came first in 7 of 7 starts on an idle machine, and in 1 of 5 other runs.
    pub fn check_at_start(&mut self, partitions: &Partitions, scope: &Scope<'_>) {
        self.check_all(partitions, scope);
        let is_start_slow = partitions.timing.random("directory assignment").is_none_or(|coin| coin % 2 == 0);
        if is_start_slow && self.next.is_some() {
            self.next = Some(scope.now);
            self.start_waits_until = Some(scope.now + SLOW_START);
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        if self.is_in_flight { self.start_waits_until } else { self.next }
    }

    /// Sends the assignments that differ from the metadata, if a check is due.
    pub fn send(&mut self, partitions: &Partitions, scope: &mut Scope<'_>) {
        self.start_waits_until.take_if(|until| *until <= scope.now);
        if self.is_in_flight || self.next.is_none_or(|at| at > scope.now) {
            return;
        }
        let directories = corrections(partitions, scope.image);
        self.next = None;
        self.is_in_flight = !directories.is_empty();
        self.start_waits_until.take_if(|_| directories.is_empty());
        if self.is_in_flight {
            // The epoch is that of the previous process until this one has registered.
            let registration = scope.image.broker(partitions.rules().me);
            let request = AssignReplicasToDirsRequest::default()
                .with_broker_id(BrokerId(partitions.rules().me.0))
                .with_broker_epoch(registration.map_or(-1, |broker| broker.broker_epoch))
                .with_directories(directories);
            scope.out.call_controller(Caller::DirAssignments, 0, request);
        }
    }

    /// Handles the completion of the AssignReplicasToDirs request, successful or not, and schedules another
    /// check.
    pub fn on_response(&mut self, now: Instant) {
        self.is_in_flight = false;
        self.start_waits_until = None;
        self.next = Some(now + RECHECK_DELAY);
    }
}

/// Returns the log directory of a replica on this broker, if the metadata has another.
fn correction(key: &PartitionKey, partitions: &Partitions, image: &MetadataImage) -> Option<Uuid> {
    let me = partitions.rules().me;
    let registration = image.partition(&key.0, key.1).filter(|state| state.replicas.contains(&me))?;
    partitions.directory_id(key).filter(|id| *id != registration.directory(me) && image.assigns_directories())
}

fn corrections(partitions: &Partitions, image: &MetadataImage) -> Vec<DirectoryData> {
    let mut wrong: VecMap<Uuid, VecMap<TopicId, Vec<PartitionData>>> = VecMap::new();
    for (topic, number, _) in image.partitions() {
        if let Some(actual) = correction(&(topic.id, number), partitions, image) {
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
